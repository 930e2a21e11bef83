//! A replica's part in the isolation of tests. It acts when a statement arrives, so the writer need not reach it.

use node_error_codes::ER_TABLE_DEF_CHANGED;
use node_sql_catalog::context::ReaderKind;
use node_sql_catalog::plan::Statement;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{ReadMode, StoreTxn};

use super::Session;
use super::plan_cache::CachedPlan;
use crate::ddl::StoredDatabase;

impl Session {
    /// Gives up the snapshots from before the current test, and records the use of a stale reader.
    pub(super) fn follow_tests(&mut self, plan: &CachedPlan) -> SqlResult<()> {
        let instance = &self.context.instance;
        if !instance.is_temporary || !plan.uses_stored_objects || !instance.is_replica() {
            return Ok(());
        }
        let view = self.schema_view();
        for database in &plan.validity.databases.names {
            let is_outdated = |txn: &mut dyn StoreTxn| {
                let earlier =
                    StoredDatabase::read(txn, database, ReadMode::Snapshot)?.and_then(|it| it.tests);
                Ok(earlier.unwrap_or_default().reader_version != view.test_state(database)?.reader_version)
            };
            self.background.stale_views.remove_if(database, is_outdated)?;
            if self.transaction.catalog_at_begin != self.catalog_at_plan {
                let has_local_tables = self.has_local_tables();
                let txn = &mut self.slot.lock().txn;
                if txn.as_mut().map_or(Ok(false), |txn| is_outdated(&mut **txn))? {
                    // The transaction may have changed temporary tables, which a new one would lose.
                    if has_local_tables {
                        let text = "The transaction's snapshot is from an earlier test. Roll it back";
                        return Err(SqlError::new(ER_TABLE_DEF_CHANGED, text));
                    }
                    *txn = None;
                    self.transaction.forget_savepoint_positions();
                }
            }
        }
        if instance.reader == ReaderKind::Stale
            && self.context.session.lock().is_users_client()
            && reads_rows(&plan.translated.statement)
            && !self.fault_rule_store().read()?.has_stale_read
            && let Err(error) = self.record_stale_read_on_writer()
        {
            tracing::warn!(%error, "cannot record the use of the stale reader; the next read tries again");
        }
        Ok(())
    }
}

fn reads_rows(statement: &Statement) -> bool {
    matches!(statement, Statement::CallProcedure(_))
        || !statement.is_update() && statement.used_tables().iter().any(|(table, _)| table.id != 0)
}

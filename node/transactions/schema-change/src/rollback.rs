//! Rolling back unfinished changes: by their own session after an error, or by any session once their owner is gone.
//!
//! A rollback is always safe, even of a change that is still running, because that change can then commit nothing.

use std::sync::Arc;

use node_core::liveness::InstanceHealth;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{ReadMode, TxnOptions};
use node_tables::catalog_rows::{
    CatalogRowOwner, PendingDdl, catalog_row_owner, decode, pending_ddl_key, pending_ddl_range, scan_all,
    write_table,
};
use node_tables::definition::{TableDef, TableState};

use crate::definitions::remove_table;
use crate::garbage_collection::queue_for_deletion;
use crate::identity::is_from_instance;
use crate::{CatalogSession, RunningChange};

/// What an attempt to roll back a table's change has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollbackOutcome {
    /// No change has the table.
    NoChange,
    /// Another session is still working on the change.
    Running,
    /// The change is rolled back, and has left garbage to collect.
    RolledBack,
}

impl CatalogSession<'_> {
    /// Rolls back this session's own change. Returns true if another session had already rolled back a part of it.
    pub fn cancel(&self, change: &RunningChange, tables: impl Iterator<Item = u32>) -> bool {
        // The KILL that has stopped the change must not stop its rollback too.
        let options = TxnOptions { killed: Arc::default(), ..self.options.clone() };
        let session = CatalogSession { options, ..self.clone() };
        let mut was_lost = false;
        for table in tables {
            match session.roll_back_if(table, |pending| change.owns(pending)) {
                Ok(outcome) => was_lost |= outcome != RollbackOutcome::RolledBack,
                Err(error) => {
                    tracing::warn!(%error, table, "cannot roll back a failed schema change; the table stays read-only until a later attempt succeeds");
                }
            }
        }
        was_lost
    }

    /// Rolls back a table's change if its owner is gone. Unlike [`Self::poll_change`], it also waits for a commit of
    /// this instance that begins a change and is still undecided.
    pub fn roll_back_orphan(&self, table: u32) -> SqlResult<RollbackOutcome> {
        // The caller's own open transaction may depend on the definition, which no deadlock detector would notice.
        let session = CatalogSession { definition_wait: self.wait, ..self.clone() };
        session.roll_back_if(table, |pending| self.is_orphaned(table, pending))
    }

    /// Like [`Self::roll_back_orphan`], but takes no lock while the change is running. A statement that waits for the
    /// table calls this repeatedly.
    pub fn poll_change(&self, table: u32) -> SqlResult<RollbackOutcome> {
        match self.transaction(|txn| Ok(txn.get(&pending_ddl_key(table), ReadMode::Latest)?))? {
            None => Ok(RollbackOutcome::NoChange),
            Some(row) if self.is_orphaned(table, &decode(&row)?) => self.roll_back_orphan(table),
            Some(_) => Ok(RollbackOutcome::Running),
        }
    }

    /// Rolls back every change whose owner is gone. Returns true if there was one.
    pub fn roll_back_all_orphans(&self) -> SqlResult<bool> {
        let mut has_garbage = false;
        for (key, _) in self.transaction(|txn| scan_all(txn, &pending_ddl_range(), ReadMode::Latest))? {
            if let Some(CatalogRowOwner::Id(table)) = catalog_row_owner(&key) {
                has_garbage |= self.poll_change(table)? == RollbackOutcome::RolledBack;
            }
        }
        Ok(has_garbage)
    }

    /// Returns whether a change's instance is no longer a writer, or its session on this instance has ended.
    fn is_orphaned(&self, table: u32, pending: &PendingDdl) -> bool {
        self.instance.host.writer_health(&pending.owner, pending.writer_term) >= InstanceHealth::Failed
            || is_from_instance(pending, self.instance)
                && !self.instance.running_schema_changes.lock().contains(&(table, pending.change_id))
    }

    fn roll_back_if(
        &self,
        id: u32,
        may_roll_back: impl Fn(&PendingDdl) -> bool,
    ) -> SqlResult<RollbackOutcome> {
        self.transaction(|txn| {
            let key = pending_ddl_key(id);
            let Some(row) = txn.lock(&key, self.wait)? else { return Ok(RollbackOutcome::NoChange) };
            let pending: PendingDdl = decode(&row)?;
            if !may_roll_back(&pending) {
                return Ok(RollbackOutcome::Running);
            }
            tracing::info!(pending.database, pending.table, "rolling back an unfinished schema change");
            pending.unfinished().try_for_each(|keys| queue_for_deletion(txn, keys))?;
            txn.delete(key)?;
            let table = self.lock_definition(txn, &pending.database, &pending.table)?;
            match table.filter(|table| table.id == id) {
                Some(table) if pending.created_table => remove_table(txn, &table)?,
                // Skip the version that the new definition would have had, because plans may be cached under it.
                Some(table) => write_table(
                    txn,
                    &TableDef { state: TableState::Public, version: table.version + 2, ..table },
                )?,
                None => {}
            }
            Ok(RollbackOutcome::RolledBack)
        })
    }
}

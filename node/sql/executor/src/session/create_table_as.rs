//! CREATE TABLE ... SELECT, which creates the table and its rows atomically.
//!
//! The definition is written first to reserve the name, in the *unfilled* state: other instances do not see
//! the table, and sessions on this one wait for it. The transaction that inserts the rows also publishes it.
//! If that never commits, the next writer, or the next session that needs the name, drops the table.

use std::sync::Arc;

use node_schema_change::RunningChange;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::plan::{CreateTableSelect, Insert, InsertSource, Statement};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_tables::definition::TableDef;

use super::Session;
use crate::binary_log::LoggedDdl;
use crate::connection::BindValues;
use crate::dml::DmlResult;

/// Makes a table that CREATE TABLE ... SELECT is still filling visible to this instance's sessions, until the
/// guard is dropped.
pub(super) struct CreateTableSelectGuard {
    instance: Arc<InstanceState>,
    name: (String, String),
    pub(super) change: Arc<RunningChange>,
}

impl Drop for CreateTableSelectGuard {
    fn drop(&mut self) {
        self.instance.tables_being_filled.lock().remove(&self.name);
    }
}

impl Session {
    pub(super) fn register_unfilled_table(&self, table: &TableDef) -> CreateTableSelectGuard {
        let (instance, name) = (self.context.instance.clone(), (table.database.clone(), table.name.clone()));
        instance.tables_being_filled.lock().insert(name.clone());
        CreateTableSelectGuard {
            change: Arc::new(RunningChange::new(&instance.coordination)),
            instance,
            name,
        }
    }

    /// Inserts the selected rows into the new table. The table is dropped if that fails. `permanent` is `None` for
    /// a temporary table.
    pub(super) fn populate_table(
        &mut self,
        table: &TableDef,
        select: &CreateTableSelect,
        permanent: Option<(LoggedDdl, CreateTableSelectGuard)>,
        values: BindValues<'_>,
    ) -> SqlResult<DmlResult> {
        let (database, name) = (table.database.clone(), table.name.clone());
        self.catalog_at_plan = self.store.catalog_version();
        let view = if permanent.is_none() {
            self.schema_view()
        } else {
            self.schema_view().without_temporary_tables()
        };
        let created = view.table(&database, &name)?;
        let created = created.ok_or_else(|| SqlError::no_such_table(&database, &name))?;
        let insert = Statement::Insert(Insert {
            table: created.clone(),
            kind: select.kind,
            columns: select.columns.clone(),
            source: InsertSource::Select(select.query.clone()),
            on_duplicate: None,
            replace_filter: None,
            write_filter: None,
        });
        let Some((logged, guard)) = permanent else {
            let filled = self.execute_dml(&insert, values);
            if filled.is_err() {
                self.drop_temporary_tables(&[TableName { database, table: name }], true, true)?;
            }
            return filled;
        };
        // One transaction inserts the rows and makes the table visible.
        self.start_transaction(Some(false));
        let filled = self.execute_dml(&insert, values).and_then(|changed| {
            self.publish_filled_table(&created, &logged, &guard.change)?;
            self.commit()?;
            Ok(changed)
        });
        if filled.is_err() {
            self.reset_transaction();
            return self.with_ddl_executor(|executor| {
                executor.drop_unfilled_table(&guard.change, created.id);
                filled
            });
        }
        filled
    }

    fn publish_filled_table(
        &mut self,
        table: &TableDef,
        logged: &LoggedDdl,
        change: &RunningChange,
    ) -> SqlResult<()> {
        self.with_ddl_executor(|executor| {
            let mut slot = executor.engine.slot.lock();
            let txn = slot.txn.as_mut().ok_or_else(|| SqlError::internal("no open transaction"))?;
            executor.catalog_session().publish_filled_table(&mut **txn, change, table)?;
            logged.log(&mut **txn, executor.engine)
        })
    }
}

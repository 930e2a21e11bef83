//! The `Catalog` trait, through which statements look up definitions.

use std::sync::Arc;

use node_sql_parser::stored_program::StoredProgram;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::ForeignKey;
use node_sql_types::schema::programs::Routine;
use node_sql_types::types::Value;
use node_store_api::row_store::{Key, OpenTransaction, WriteConflict};
use node_tables::definition::{DatabaseDef, TableDef};

use crate::accounts::{Accounts, EffectivePrivileges};
use crate::schema::event_schedule::EventDef;
use crate::schema::statistics::TableStatistics;
use crate::schema::stored_program::CompiledRoutine;

/// Row statistics and counters of a table.
#[derive(Clone, Debug, Default)]
pub struct TableStats {
    /// Estimated row count and index cardinalities.
    pub statistics: Arc<TableStatistics>,
    /// The next AUTO_INCREMENT value, if any value has been allocated.
    pub next_auto_increment: Option<u64>,
    /// When this instance last modified the table, in Unix microseconds.
    pub last_modified_micros: Option<i64>,
}

/// Schema lookups available while a statement is planned. Includes `information_schema` and the virtual
/// tables of `mysql` and `performance_schema`.
pub trait Catalog {
    /// Returns a table's row statistics.
    fn table_stats(&self, table: &TableDef) -> SqlResult<TableStats>;
    /// Returns the statistics with which scans of a stored table are planned.
    fn planner_statistics(&self, table: &TableDef) -> Arc<TableStatistics>;
    /// Looks up a table. Database and table names are case-sensitive, except in `information_schema`.
    fn table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>>;
    /// Looks up a table, ignoring temporary tables. Views resolve names this way.
    fn permanent_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>>;
    /// Returns the tables of a database, sorted by name.
    fn tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// Like `tables`, but omits temporary tables and includes the tables that they shadow.
    fn permanent_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// Returns the table with this ID, if [`Catalog::permanent_tables`] lists it.
    fn visible_table_by_id(&self, id: u32) -> SqlResult<Option<Arc<TableDef>>>;
    /// Returns the stored tables of a database, regardless of the session's privileges.
    fn all_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// Returns the stored routines of a database, regardless of the session's privileges.
    fn all_routines(&self, database: &str) -> SqlResult<Vec<Routine>>;
    /// Returns the accounts that are the DEFINER of some object, each with the kind of one such object, such
    /// as "a view".
    fn definers(&self) -> SqlResult<std::collections::HashMap<AccountName, &'static str>>;
    /// Returns the transactions on this instance that have a snapshot or locks.
    fn open_transactions(&self) -> Vec<OpenTransaction>;
    /// Returns this instance's recent write conflicts with a number above `after`.
    fn write_conflicts(&self, after: u64) -> Vec<WriteConflict>;
    /// Returns the committed row that has the given key or index entry.
    fn committed_row(&self, table: &TableDef, key: &Key) -> SqlResult<Option<Vec<Value>>>;
    fn accounts(&self) -> SqlResult<Arc<Accounts>>;
    /// Returns the privileges of an account with the given roles active.
    fn effective_privileges(
        &self,
        account: &AccountName,
        roles: &[AccountName],
    ) -> SqlResult<Arc<EffectivePrivileges>>;
    /// Looks up a stored procedure or function without parsing its body, which a later engine version may reject.
    fn routine_definition(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Routine>>;
    /// Looks up and compiles a stored procedure or function.
    fn routine(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Arc<CompiledRoutine>>>;
    /// Returns the routines visible to the session, sorted by database and name.
    fn routines(&self) -> SqlResult<Vec<Routine>>;
    /// Returns all scheduled events.
    fn events(&self) -> SqlResult<Arc<Vec<EventDef>>>;
    /// Returns when an event last ran, in Unix seconds.
    fn last_run(&self, event: &EventDef) -> SqlResult<Option<i64>>;
    /// Returns the compiled bodies of a table's triggers, in execution order.
    fn triggers(&self, table: &TableDef) -> SqlResult<Arc<Vec<StoredProgram>>>;
    /// Returns the foreign keys that reference a table.
    fn referencing_foreign_keys(&self, table: &TableDef) -> SqlResult<Arc<Vec<ReferencingForeignKey>>>;
    /// Returns all databases, sorted by name.
    fn databases(&self) -> SqlResult<Vec<DatabaseDef>>;
    /// Looks up a database by name.
    fn database(&self, name: &str) -> SqlResult<Option<DatabaseDef>>;
}

/// A foreign key together with its child table, which may also be the parent table.
#[derive(Clone)]
pub struct ReferencingForeignKey {
    pub table: Arc<TableDef>,
    /// Index into the child table's `foreign_keys`.
    pub key: usize,
}

impl ReferencingForeignKey {
    pub fn key(&self) -> &ForeignKey {
        &self.table.foreign_keys[self.key]
    }
    /// Returns whether changes to the parent propagate to the child (CASCADE or SET NULL).
    pub fn cascades(&self) -> bool {
        [&self.key().on_delete, &self.key().on_update]
            .iter()
            .any(|it| matches!(&***it, "CASCADE" | "SET NULL"))
    }
}

//! Upgrades tables that an earlier release stored in an older format.
//!
//! The only such format is the sort order of strings in keys. Each table records its version in `weights`,
//! and is upgraded by a rebuild.
//!
//! Until a table is upgraded, query plans ignore the indexes that use the old order, and writes and full-text
//! searches on the table wait. A crash leaves the table unchanged, and the next writer starts the upgrade
//! again.

use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::plan::TableName;
use node_sql_catalog::storage::catalog_rows::{all_tables_range, decode, scan_all};
use node_sql_catalog::storage::row_store::ReadMode;
use node_sql_types::error::{RetryReason, SqlResult};

use super::DdlExecutor;

impl DdlExecutor<'_> {
    /// Returns the tables that are stored in an older format.
    pub(crate) fn outdated_tables(&mut self) -> SqlResult<Vec<TableDef>> {
        let rows = self.transaction(|_, txn| scan_all(txn, &all_tables_range(), ReadMode::Latest))?;
        let all = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<Vec<TableDef>>>()?;
        Ok(all.into_iter().filter(TableDef::needs_index_rebuild).collect())
    }

    /// Rebuilds a table in the current format. Returns false if another session is already changing it.
    pub(crate) fn upgrade_table(&mut self, table: &TableDef) -> SqlResult<bool> {
        let name = TableName { database: table.database.clone(), table: table.stored_name().to_owned() };
        match self.rebuild_table(&name) {
            Err(error) if matches!(error.retry_reason(), Some(RetryReason::TableInDdl(_))) => Ok(false),
            done => done.map(|()| true),
        }
    }
}

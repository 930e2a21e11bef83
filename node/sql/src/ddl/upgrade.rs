//! Upgrades tables that an earlier release stored in an older format.
//!
//! The only such format is the sort order of strings in keys ([`node_sql_catalog::schema::sort_order`]). A
//! table is upgraded by a rebuild. A crash leaves it unchanged, and the next writer starts again.

use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::plan::TableName;
use node_sql_catalog::storage::catalog_rows::{all_tables_range, decode, scan_all};
use node_sql_catalog::storage::format_versions::UNICODE_WEIGHTS;
use node_sql_catalog::storage::row_store::ReadMode;
use node_sql_types::error::{RetryReason, SqlResult};

use super::DdlExecutor;

impl DdlExecutor<'_> {
    pub(crate) fn supports_unicode_weights(&self) -> SqlResult<bool> {
        self.host.all_instances_support_format(UNICODE_WEIGHTS)
    }

    /// Returns the tables that are stored in an older format.
    pub(crate) fn outdated_tables(&mut self) -> SqlResult<Vec<TableDef>> {
        let rows = self.transaction(|_, txn| scan_all(txn, &all_tables_range(), ReadMode::Latest))?;
        let all = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<Vec<TableDef>>>()?;
        Ok(all
            .into_iter()
            .filter(|table| table.needs_index_rebuild() || table.has_legacy_weights())
            .collect())
    }

    /// Rebuilds a table in the current format. Returns false if another session is already changing it.
    pub(crate) fn upgrade_table(&mut self, table: &TableDef) -> SqlResult<bool> {
        let name = TableName { database: table.database.clone(), table: table.stored_name().to_owned() };

        if self.read_definition(&name)?.id != table.id {
            // Another writer has rebuilt it.
            return Ok(false);
        }
        match self.rebuild_tables(&[name]) {
            Err(error) if matches!(error.retry_reason(), Some(RetryReason::TableInDdl(_))) => Ok(false),
            done => done.map(|()| true),
        }
    }
}

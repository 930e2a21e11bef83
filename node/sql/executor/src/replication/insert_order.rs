//! Tracks the tables without a primary key whose rows are known to be in the source's order.
//!
//! InnoDB keeps such rows in the order of their inserts, and numbers them in that order for a new AUTO_INCREMENT
//! column. The log has the order of the commits, which is the same only if the transactions did not overlap. An update
//! or a delete may also find another one of several equal rows. The order is therefore known only if the applier has
//! seen one connection insert all rows.

use std::collections::HashMap;

use node_sql_types::error::SqlResult;
use node_store_api::keys::{ROW_INDEX, index_range};
use node_store_api::row_store::ReadMode;
use node_tables::catalog_rows::table_version_stamp;
use node_tables::definition::TableDef;

use crate::rows::with_txn;
use crate::virtual_table::SharedTxnState;

const TABLES_MAX: usize = 4096;

#[derive(Clone, Default)]
pub(crate) struct InsertOrder {
    /// The source's connection that has inserted all rows, if there is one. The key is the definition's version stamp,
    /// because a schema change may reorder the rows on the source.
    connections: HashMap<u64, Option<u32>>,
}

impl InsertOrder {
    /// Call this before a row event is applied. `inserted_by` is `None` for an update or a delete.
    pub(crate) fn record_change(
        &mut self,
        slot: &SharedTxnState,
        table: &TableDef,
        inserted_by: Option<u32>,
    ) -> SqlResult<()> {
        if table.primary().is_some() {
            return Ok(());
        }
        let stamp = table_version_stamp(table);
        let has_one_writer = if let Some(connection) = self.connections.get(&stamp) {
            *connection == inserted_by
        } else {
            if self.connections.len() >= TABLES_MAX {
                self.connections.clear();
            }
            let rows = index_range(table.id, ROW_INDEX);
            with_txn(slot, |txn| txn.scan(&rows, false, 1, ReadMode::Latest))?.is_empty()
        };
        self.connections.insert(stamp, inserted_by.filter(|_| has_one_writer));
        Ok(())
    }

    /// Returns whether the table with this version stamp has its rows in the source's order.
    pub(crate) fn is_known(&self, stamp: u64) -> bool {
        self.connections.get(&stamp).is_some_and(Option::is_some)
    }
}

//! Chooses between two indexes when a locking read with ORDER BY and LIMIT starts on a small table.
//!
//! The choice decides which rows are locked. Like MySQL, the scan first counts the rows in its ranges. If there is at
//! most one, it reads those ranges. Otherwise it reads the index that gives the order until LIMIT is reached.

use node_sql_catalog::storage::encoding::{decode_row, index_entry};
use node_sql_catalog::storage::row_store::ReadMode;
use node_sql_types::error::SqlResult;

use super::TableScan;
use crate::access_path::{AccessPath, KeyOrRange, OrderingIndex};
use crate::rows::with_txn;

impl TableScan {
    pub(super) fn start_with_index_dive(&mut self, ordering: OrderingIndex) -> SqlResult<()> {
        if self.has_several_rows()? {
            let OrderingIndex { index, descending } = ordering;
            let reports_matches = self.path.reports_matches;
            return self
                .start(AccessPath { index, descending, reports_matches, ..AccessPath::default() }, &[]);
        }
        // More rows can enter the range before it is locked, so they must be sorted.
        let table = self.module.table.clone();
        let (index, mut sorted) = (&table.indexes[usize::from(ordering.index)], Vec::new());
        while !self.spans.is_empty() {
            self.fetch_batch()?;
            for (key, row) in self.rows.drain(..) {
                let position = match index.primary {
                    true => key.clone(),
                    false => index_entry(&table, index, &decode_row(&table, &row)?, &key).key,
                };
                sorted.push((position, key, row));
            }
        }
        sorted.sort_unstable();
        self.rows.extend(sorted.into_iter().map(|(_, key, row)| (key, row)));
        if ordering.descending {
            self.rows.reverse();
        }
        Ok(())
    }

    /// As in InnoDB's estimate, each range counts as at least one row.
    fn has_several_rows(&self) -> SqlResult<bool> {
        match self.spans.front() {
            Some(KeyOrRange::Range(range)) if self.spans.len() == 1 => {
                with_txn(&self.module.slot, |txn| Ok(txn.scan(range, false, 2, ReadMode::Latest)?.len() > 1))
            }
            _ => Ok(self.spans.len() > 1),
        }
    }
}

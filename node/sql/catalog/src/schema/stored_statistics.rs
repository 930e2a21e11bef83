//! The statistics that the volume keeps for a table, so that they survive a restart and reach every instance.
//!
//! They are JSON under the key `table id ‖ 0`. That key precedes the table's indexes, so earlier releases never read
//! it, but delete it with the table.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::{KEY_PREFIX_LEN, ROW_INDEX, index_range, key_after};
use node_store_api::row_store::{Key, ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::key_parts::key_column_end_offset;
use serde::{Deserialize, Serialize};

/// A smaller table has no stored statistics, because counting its rows is cheap.
pub const MIN_STORED_ROWS: u64 = 1000;
/// The target size of a batch of counted rows.
const BATCH_BYTES: usize = 256 << 10;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredStatistics {
    pub rows: u64,
    /// By index ID, the number of distinct values of the first column, of the first two, and so on.
    distinct: BTreeMap<u32, Vec<u64>>,
}

fn statistics_key(table: u32) -> Key {
    [&table.to_be_bytes()[..], &[0]].concat().into()
}

impl StoredStatistics {
    pub fn load(table: u32, store: &dyn RowStore) -> SqlResult<Option<Self>> {
        let mut txn = store.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        txn.begin_statement()?;
        let stored = txn.get(&statistics_key(table), ReadMode::Snapshot)?;
        stored.map(|json| serde_json::from_slice(&json).map_err(SqlError::internal)).transpose()
    }

    pub fn save(&self, table: u32, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        let (key, json) = (statistics_key(table), serde_json::to_vec(self).map_err(SqlError::internal)?);
        let value = (self.rows >= MIN_STORED_ROWS).then(|| json.into());
        if txn.get(&key, ReadMode::Latest)? == value {
            return Ok(());
        }
        Ok(match value {
            Some(value) => txn.put(key, value),
            None => txn.delete(key),
        }?)
    }

    /// Counts a table's rows and the distinct values of its indexes.
    pub fn measure(table: &TableDef, txn: &mut dyn StoreTxn, killed: &AtomicBool) -> SqlResult<Self> {
        let (mut rows, mut distinct) = (None, BTreeMap::new());
        let is_informative = |index: &&IndexDef| {
            index.is_ordered()
                && table.has_current_sort_order(index)
                && !(index.primary && index.columns.len() == 1)
        };
        for index in table.indexes.iter().filter(is_informative) {
            let (mut counts, mut previous) = (vec![0; index.columns.len()], Key::new());
            rows = Some(visit_keys(
                table.id,
                if index.primary { ROW_INDEX } else { index.id },
                txn,
                killed,
                |key| {
                    let mut end = KEY_PREFIX_LEN;
                    for (count, column) in counts.iter_mut().zip(&index.columns) {
                        end =
                            key_column_end_offset(key, end, &table.columns[*column].ty).unwrap_or(key.len());
                        *count += u64::from(!previous.starts_with(&key[..end]));
                    }
                    previous = key.clone();
                    true
                },
            )?);
            distinct.insert(index.id, counts);
        }
        let rows = rows.map_or_else(|| visit_keys(table.id, ROW_INDEX, txn, killed, |_| true), Ok)?;
        Ok(Self { rows, distinct })
    }

    pub(super) fn rows_per_key(&self, index: &IndexDef) -> Option<Vec<f64>> {
        Some(
            self.distinct
                .get(&index.id)?
                .iter()
                .map(|count| self.rows as f64 / (*count).max(1) as f64)
                .collect(),
        )
    }
}

/// Counts a table's rows, up to [`MIN_STORED_ROWS`].
pub fn count_small_table(table: u32, txn: &mut dyn StoreTxn, killed: &AtomicBool) -> SqlResult<u64> {
    let mut remaining = 1..MIN_STORED_ROWS;
    visit_keys(table, ROW_INDEX, txn, killed, |_| remaining.next().is_some())
}

/// Visits the keys of an index until `visit` returns false, and returns how many it visited.
fn visit_keys(
    table: u32,
    index: u32,
    txn: &mut dyn StoreTxn,
    killed: &AtomicBool,
    mut visit: impl FnMut(&Key) -> bool,
) -> SqlResult<u64> {
    let (mut rest, mut batch, mut count) = (index_range(table, index), 1, 0);
    while !killed.load(Ordering::Relaxed) {
        let entries = txn.scan(&rest, false, batch, ReadMode::Snapshot)?;
        let wants_more = entries.iter().all(|(key, _)| {
            count += 1;
            visit(key)
        });
        let Some((last, value)) = entries.last().filter(|_| wants_more) else { return Ok(count) };
        rest.start = key_after(last);
        batch = (BATCH_BYTES / value.len().max(1)).clamp(1, 256);
    }
    Err(SqlError::interrupted())
}

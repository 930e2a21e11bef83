//! Table and index statistics, used by the planner and shown as CARDINALITY in `information_schema`. They are
//! sampled from the cache if it holds the whole table, and otherwise read from its [`StoredStatistics`].

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use node_locks::Mutex;
use node_store_api::keys::{KEY_PREFIX_LEN, ROW_INDEX, index_range, prefix_range};
use node_store_api::row_store::RowStore;
use node_tables::catalog_rows::table_version_stamp;
use node_tables::definition::{IndexDef, TableDef};
use node_tables::key_parts::key_column_end_offset;

use super::stored_statistics::StoredStatistics;

/// Statistics are refreshed after this time, or when the table's size changes by a factor of two.
const MAX_AGE: Duration = Duration::from_secs(10);

/// Estimated statistics for one table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TableStatistics {
    /// The estimated row count, if known.
    rows: Option<u64>,
    /// Estimated rows per distinct key prefix, indexed by index position and then by prefix length minus one.
    /// Empty for an index without samples.
    rows_per_key: Vec<Vec<f64>>,
    /// The table is so new that MySQL would not have computed its cardinalities yet.
    too_new: bool,
    /// Whether the row count is known to describe rows that are not cached.
    is_from_storage: bool,
}

impl TableStatistics {
    /// Returns the estimated row count.
    pub fn rows(&self) -> u64 {
        self.rows.unwrap_or(0)
    }
    /// Returns the row count for the planner, which never assumes an empty table.
    pub fn rows_for_planning(&self) -> f64 {
        self.rows.unwrap_or(1000).max(10) as f64
    }
    pub fn is_from_storage(&self) -> bool {
        self.is_from_storage
    }
    /// Returns the estimated rows per distinct value of an index's first `columns` columns, if known.
    pub fn rows_per_key(&self, index: usize, columns: usize) -> Option<f64> {
        self.rows_per_key.get(index)?.get(columns.checked_sub(1)?).copied()
    }
    /// Returns the number of distinct values in an index's first `columns` columns, as reported to clients.
    pub fn cardinality(&self, index: usize, columns: usize) -> u64 {
        if self.too_new {
            return self.rows().min(1);
        }
        let each = self.rows_per_key(index, columns).unwrap_or(1.0);
        (self.rows() as f64 / each.max(1.0)).round() as u64
    }

    /// Returns these statistics with an updated row count.
    pub fn with_rows(self: Arc<Self>, rows: Option<u64>) -> Arc<Self> {
        if rows.is_none() || rows == self.rows || self.is_from_storage && rows < self.rows {
            self
        } else {
            Arc::new(Self { rows, ..(*self).clone() })
        }
    }

    fn new(
        table: &TableDef,
        cached_rows: Option<u64>,
        stored: Option<&StoredStatistics>,
        store: &dyn RowStore,
    ) -> Self {
        let rows_per_key = table.indexes.iter().map(|index| {
            stored
                .and_then(|stored| stored.rows_per_key(index))
                .or_else(|| sample_rows_per_key(table, index, store))
                .unwrap_or_default()
        });
        let age = SystemTime::UNIX_EPOCH + Duration::from_secs(table.created);
        let too_new = age.elapsed().is_ok_and(|age| age < MAX_AGE);
        let rows = cached_rows.max(stored.map(|stored| stored.rows));
        Self { rows, rows_per_key: rows_per_key.collect(), too_new, is_from_storage: stored.is_some() }
    }
}

fn sample_rows_per_key(table: &TableDef, index: &IndexDef, store: &dyn RowStore) -> Option<Vec<f64>> {
    if !index.is_ordered() || !table.has_current_sort_order(index) {
        return None;
    }
    let id = if index.primary { ROW_INDEX } else { index.id };
    let keys = store.sample_keys(&index_range(table.id, id));
    // Estimate the number of distinct values: a sampled row whose value occurs in n rows counts as 1/n of a
    // distinct value.
    let mut parts = vec![0.0; index.columns.len()];
    for key in &keys {
        let mut end = KEY_PREFIX_LEN;
        for (part, column) in parts.iter_mut().zip(&index.columns) {
            end = key_column_end_offset(key, end, &table.columns[*column].ty)?;
            let rows = store.estimate_rows(&prefix_range(key[..end].to_vec())).unwrap_or(1);
            *part += 1.0 / rows.max(1) as f64;
        }
    }
    (!keys.is_empty()).then(|| parts.into_iter().map(|part| keys.len() as f64 / part).collect())
}

struct CachedStatistics {
    stamp: u64,
    sampled_at: Instant,
    cached_rows: u64,
    statistics: Arc<TableStatistics>,
}

/// Cached statistics for the tables that this instance's sessions use.
#[derive(Default)]
pub struct StatisticsCache {
    entries: Mutex<HashMap<u32, CachedStatistics>>,
    /// Tables on which ANALYZE TABLE has run.
    analyzed: Mutex<HashSet<u32>>,
}

impl StatisticsCache {
    /// Handles ANALYZE TABLE: discards cached statistics, and reports cardinalities even if the table is new.
    pub fn analyze(&self, table: u32) {
        self.entries.lock().remove(&table);
        self.analyzed.lock().insert(table);
    }
    pub fn get(&self, table: &TableDef, store: &dyn RowStore) -> Arc<TableStatistics> {
        let rows = store.estimate_rows(&index_range(table.id, ROW_INDEX));
        let stamp = table_version_stamp(table);
        if let Some(cached) = self.entries.lock().get(&table.id) {
            let (before, rows) = (cached.cached_rows, rows.unwrap_or(0));
            let similar_size = rows <= before.saturating_mul(2) && before <= rows.saturating_mul(2);
            if cached.stamp == stamp && similar_size && cached.sampled_at.elapsed() < MAX_AGE {
                return cached.statistics.clone();
            }
        }
        let is_cached = |index: u32| store.is_cached(&index_range(table.id, index));
        let has_all_rows = is_cached(ROW_INDEX);
        let mut stored = None;
        if !has_all_rows || !table.indexes.iter().all(|index| index.primary || is_cached(index.id)) {
            // If storage is unavailable, the statement's own reads report that.
            stored = StoredStatistics::load(table.id, store).ok().flatten();
        }
        let mut statistics = TableStatistics::new(table, rows, stored.as_ref(), store);
        if has_all_rows {
            (statistics.rows, statistics.is_from_storage) = (rows, false);
        }
        statistics.too_new &= !self.analyzed.lock().contains(&table.id);
        let statistics = Arc::new(statistics);
        let cached = CachedStatistics {
            stamp,
            sampled_at: Instant::now(),
            cached_rows: rows.unwrap_or(0),
            statistics: statistics.clone(),
        };
        let mut all = self.entries.lock();
        // Evict entries that have not been used recently, which also removes dropped tables.
        if all.len() == all.capacity() {
            all.retain(|_, cached| cached.sampled_at.elapsed() < MAX_AGE * 60);
            let kept = all.len();
            all.reserve(kept);
        }
        all.insert(table.id, cached);
        statistics
    }
}

#[cfg(test)]
mod tests {
    use node_sql_types::types::ColumnType;

    use super::*;
    use node_sql_types::types::Value;
    use node_tables::encoding::push_key;

    #[test]
    fn column_end_finds_key_column_boundaries() {
        let decimal = ColumnType::Decimal { precision: 20, scale: 5, unsigned: false, zerofill: false };
        let cases = [
            (
                ColumnType::BIGINT,
                vec![Value::Null, Value::Int(0), Value::Int(-1), Value::Text(u64::MAX.to_string())],
            ),
            (ColumnType::DOUBLE, vec![Value::Double(0.0), Value::Double(-1.5)]),
            (decimal, ["0", "1.5", "-1.5", "100", "-99999.99999"].map(Value::from).to_vec()),
            (
                ColumnType::VarBinary(9),
                [&b""[..], b"a", b"\0", b"\0\xff\0\0"].map(|b| Value::Bytes(b.to_vec())).to_vec(),
            ),
            (ColumnType::long_text(), ["", "text", "a\0b"].map(Value::from).to_vec()),
            (ColumnType::Time(0), ["00:00:00", "-838:59:59"].map(Value::from).to_vec()),
        ];
        for (ty, values) in cases {
            for value in values {
                let mut key = vec![7; KEY_PREFIX_LEN];
                push_key(&value, &ty, None, &mut key);
                let end = key.len();
                key.extend_from_slice(&[1, 0xff, 0]);
                assert_eq!(key_column_end_offset(&key, KEY_PREFIX_LEN, &ty), Some(end), "{value:?}");
            }
        }
    }
}

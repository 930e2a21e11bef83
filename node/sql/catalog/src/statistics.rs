//! How many rows a table has with equal values in the first columns of an index: what plans go by, and what
//! information_schema shows as CARDINALITY. Taken from what the instance has cached, a few places of each index, by
//! whoever asks for it when it has become old.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use node_locks::Mutex;
use node_sql_types::types::{ColumnType, Storage};

use crate::catalog::{IndexDef, TableDef};
use crate::catalog_rows::stamp_of;
use crate::encoding::{PREFIX, ROW_INDEX, index_range, prefix_range};
use crate::store::Store;

/// What is known of a table is looked at again after this time, or when the table has doubled.
const AGE: Duration = Duration::from_secs(10);

/// Of one table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Statistics {
    /// About how many rows it has, if anything is known of it.
    rows: Option<u64>,
    /// By index and number of columns, less one: about how many rows there are for each value of those columns. Empty for an
    /// index of which nothing is known.
    per_value: Vec<Vec<f64>>,
    /// The table is so new that MySQL would not have counted its values yet.
    uncounted: bool,
}

impl Statistics {
    /// About how many rows there are.
    pub fn rows(&self) -> u64 {
        self.rows.unwrap_or(0)
    }
    /// The same for plans, which are made for more than none.
    pub fn rows_planned(&self) -> f64 {
        self.rows.unwrap_or(1000).max(10) as f64
    }
    /// About how many rows there are for each value of the first columns of an index, if that is known.
    pub fn per_value(&self, index: usize, columns: usize) -> Option<f64> {
        self.per_value.get(index)?.get(columns.checked_sub(1)?).copied()
    }
    /// How many values the first columns of an index have, as clients are told.
    pub fn values(&self, index: usize, columns: usize) -> u64 {
        if self.uncounted {
            return self.rows().min(1);
        }
        let each = self.per_value(index, columns).unwrap_or(1.0);
        (self.rows() as f64 / each.max(1.0)).round() as u64
    }

    /// The same where there are so many rows by now.
    pub fn with_rows(self: Arc<Self>, rows: Option<u64>) -> Arc<Self> {
        if rows.is_none() || rows == self.rows { self } else { Arc::new(Self { rows, ..(*self).clone() }) }
    }

    fn take(table: &TableDef, rows: Option<u64>, store: &dyn Store) -> Self {
        let per_value = table.indexes.iter().map(|index| per_value(table, index, store).unwrap_or_default());
        let age = SystemTime::UNIX_EPOCH + Duration::from_secs(table.created);
        let uncounted = age.elapsed().is_ok_and(|age| age < AGE);
        Self { rows, per_value: per_value.collect(), uncounted }
    }
}

fn per_value(table: &TableDef, index: &IndexDef, store: &dyn Store) -> Option<Vec<f64>> {
    if !index.is_ordered() || !table.is_current(index) {
        return None;
    }
    let id = if index.primary { ROW_INDEX } else { index.id };
    let keys = store.some_keys(&index_range(table.id, id));
    // One of n rows with the same value stands for an nth of a value.
    let mut parts = vec![0.0; index.columns.len()];
    for key in &keys {
        let mut end = PREFIX;
        for (part, column) in parts.iter_mut().zip(&index.columns) {
            end = column_end(key, end, &table.columns[*column].ty)?;
            let rows = store.estimate_rows(&prefix_range(key[..end].to_vec())).unwrap_or(1);
            *part += 1.0 / rows.max(1) as f64;
        }
    }
    (!keys.is_empty()).then(|| parts.into_iter().map(|part| keys.len() as f64 / part).collect())
}

/// Where the column of a key ends that begins there: see [`crate::encoding::push_key`].
fn column_end(key: &[u8], at: usize, ty: &ColumnType) -> Option<usize> {
    let (null, body) = (*key.get(at)? == 0, at + 1);
    let ended_by =
        |end: u8, from: usize| Some(from + key.get(from..)?.iter().position(|byte| *byte == end)? + 1);
    let end = match ty.storage() {
        _ if null => body,
        Storage::Integer | Storage::Real => body + 8,
        Storage::Text if matches!(ty, ColumnType::Time(_)) => body + 8,
        Storage::Decimal => match key.get(body)? {
            0 => ended_by(0xff, body + 3)?,
            1 => body + 1,
            _ => ended_by(0, body + 3)?,
        },
        Storage::Text | Storage::Blob => {
            let mut end = ended_by(0, body)?;
            while key.get(end) == Some(&0xff) {
                end = ended_by(0, end + 1)?;
            }
            end + 1
        }
    };
    (end <= key.len()).then_some(end)
}

struct Known {
    stamp: u64,
    taken: Instant,
    statistics: Arc<Statistics>,
}

/// Of the tables that an instance's sessions ask for.
#[derive(Default)]
pub struct AllStatistics {
    known: Mutex<HashMap<u32, Known>>,
    /// Tables that ANALYZE has named.
    analyzed: Mutex<HashSet<u32>>,
}

impl AllStatistics {
    /// ANALYZE TABLE: they are taken anew, and shown whatever the table's age.
    pub fn analyze(&self, table: u32) {
        self.known.lock().remove(&table);
        self.analyzed.lock().insert(table);
    }
    pub fn of(&self, table: &TableDef, store: &dyn Store) -> Arc<Statistics> {
        let rows = store.estimate_rows(&index_range(table.id, ROW_INDEX));
        let stamp = stamp_of(table);
        if let Some(known) = self.known.lock().get(&table.id) {
            let (before, rows) = (known.statistics.rows(), rows.unwrap_or(0));
            let alike = rows <= before.saturating_mul(2) && before <= rows.saturating_mul(2);
            if known.stamp == stamp && alike && known.taken.elapsed() < AGE {
                return known.statistics.clone();
            }
        }
        let mut statistics = Statistics::take(table, rows, store);
        statistics.uncounted &= !self.analyzed.lock().contains(&table.id);
        let statistics = Arc::new(statistics);
        let known = Known { stamp, taken: Instant::now(), statistics: statistics.clone() };
        let mut all = self.known.lock();
        // Tables that are gone leave with those that nobody has asked for.
        all.retain(|_, known| known.taken.elapsed() < AGE * 60);
        all.insert(table.id, known);
        statistics
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::push_key;
    use node_sql_types::types::Value;

    #[test]
    fn columns_of_a_key_end_where_the_next_ones_begin() {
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
                let mut key = vec![7; PREFIX];
                push_key(&value, &ty, None, &mut key);
                let end = key.len();
                key.extend_from_slice(&[1, 0xff, 0]);
                assert_eq!(column_end(&key, PREFIX, &ty), Some(end), "{value:?}");
            }
        }
    }
}

//! Finds where a keyset page, such as `a > 1 OR a = 1 AND b > 2`, begins and ends in an index.

use node_sql_catalog::plan::scan_hints::KeysetComparison;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;
use node_store_api::keys::{prefix_range, prefix_successor};
use node_store_api::row_store::KeyRange;
use node_tables::definition::{IndexDef, TableDef};

use super::{ScanConstraintValue, push_equality_key};

/// The smallest range that contains all branches of a condition, as suffixes of the scan's equality prefix.
pub(super) struct KeysetBounds {
    start: Vec<u8>,
    /// Exclusive, and `None` if there is no upper bound.
    end: Option<Vec<u8>>,
}

impl KeysetBounds {
    /// Computes the bounds on the key parts that follow the first `equal` ones.
    pub(super) fn new(
        table: &TableDef,
        index: &IndexDef,
        equal: usize,
        hint: &ScanConstraintValue,
        zone: SqlTimeZone,
    ) -> Option<Self> {
        let ScanConstraintValue::One(Value::Bytes(hint)) = hint else { return None };
        let comparisons = KeysetComparison::unpack(hint)?;
        // Returns the leading key parts that a branch limits on one side, and whether they are themselves excluded.
        let limit = |branch: &[KeysetComparison], excluded: &str| {
            let mut key = Vec::new();
            for column in table.sorted_key_parts(index).skip(equal) {
                let limits =
                    branch.iter().filter(|it| it.column == column && !it.operator.contains(excluded));
                let Some(comparison) = limits.max_by_key(|it| it.is_strict()) else { break };
                if !push_equality_key(&comparison.value, (&table.columns[column].ty, zone), false, &mut key) {
                    break;
                }
                if comparison.is_strict() {
                    return (key, true);
                }
            }
            (key, false)
        };
        let branches = || comparisons.chunk_by(|a, b| a.branch == b.branch);
        let starts = branches().map(|branch| match limit(branch, "<") {
            (key, true) => prefix_successor(&key).unwrap_or(key),
            (key, false) => key,
        });
        let ends = branches().map(|branch| match limit(branch, ">") {
            (key, true) => Some(key),
            (key, false) => prefix_successor(&key),
        });
        Some(Self { start: starts.min()?, end: ends.reduce(|a, b| Some(a?.max(b?)))? })
    }

    /// Limits a range whose keys share their first `prefix_len` bytes. Returns `None` if no key is left.
    pub(super) fn narrow(&self, range: &KeyRange, prefix_len: usize) -> Option<KeyRange> {
        let with = |suffix: &[u8]| [&range.start[..prefix_len], suffix].concat();
        let end = self.end.as_ref().map(|end| with(end).into()).or_else(|| prefix_range(with(&[])).end);
        range.intersection(&KeyRange { start: with(&self.start).into(), end })
    }
}

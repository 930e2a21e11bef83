//! Hash join keys: the equality conditions of a join, including those that the chosen index does not cover.
//!
//! SQLite restarts the scan of an inner table for every outer row. A scan that restarts often enough builds a
//! hash table on these columns and probes it; see [`crate::cursor`]. Until then only the index is used and
//! SQLite filters the rows, so a scan that runs once has no extra cost.

use node_sql_catalog::schema::statistics::TableStatistics;
use node_tables::definition::{IndexDef, TableDef};

use super::{AccessPlan, Constraint, ConstraintOp};

/// Number of scan restarts over which the planner amortizes building the hash table.
const ASSUMED_PROBES: f64 = 100.0;
/// Assumed selectivity of an equality on an unindexed column: one row in this many matches.
const ROWS_PER_VALUE: f64 = 10.0;

/// The columns on which a hash table for a join can be built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HashJoinKey {
    /// Key columns, each with the position of its value among the scan's arguments.
    pub(crate) key_columns: Vec<(usize, usize)>,
    /// SQLite's bit mask of the columns that the statement reads. The last bit covers the 64th and all later
    /// columns.
    pub(crate) used_columns: u64,
}

impl HashJoinKey {
    /// Extends an access plan so that SQLite also passes the scan those equality constraints that the index
    /// does not cover, for use as the hash join key.
    pub(crate) fn extend_plan(
        table: &TableDef,
        statistics: &TableStatistics,
        offered: &[Constraint],
        used: u64,
        choice: &mut AccessPlan,
    ) {
        let path = choice.path;
        let equal = usize::from(path.equal);
        if path.by_key
            || path.offset
            || path.null_mask | path.list_mask != 0
            || path.reversed_parts != 0
            || path.loose.is_some()
            || path.searches_array
            || table
                .columns
                .iter()
                .enumerate()
                .any(|(at, column)| column.is_computed_on_read && used >> at.min(63) & 1 == 1)
        {
            return;
        }
        let index = table.indexes.get(usize::from(path.index));
        if !index.is_none_or(|index| preserves_row_order(table, index, equal)) {
            return;
        }
        let columns = index.map(|index| index.columns.as_slice()).unwrap_or_default();
        let mut by: Vec<(usize, usize)> = columns.iter().copied().take(equal).zip(0..).collect();
        if !choice.single && !path.limit {
            for (position, one) in offered.iter().enumerate() {
                let compares = one.usable && one.op == ConstraintOp::Eq && one.same_collation && !one.is_in;
                if compares
                    && one.column < table.columns.len()
                    && by.iter().all(|(column, _)| *column != one.column)
                {
                    by.push((one.column, choice.arguments.len()));
                    choice.arguments.push(position);
                }
            }
        }
        let more = by.len() - equal;
        let ranges = path.low != 0 || path.high != 0;
        if by.is_empty() || ranges && more == 0 {
            return;
        }
        if more > 0 {
            // Hash table probes ignore index range bounds, so SQLite must check them.
            choice.enforced = choice.enforced.min(equal);
            choice.rows = (choice.rows / ROWS_PER_VALUE.powi(more as i32)).max(1.0);
            choice.cost =
                choice.cost.min(statistics.rows_for_planning() / ASSUMED_PROBES + choice.rows + 10.0);
        }
        choice.label.push_str(&Self { key_columns: by, used_columns: used }.to_plan_label());
    }

    fn to_plan_label(&self) -> String {
        let by: Vec<String> =
            self.key_columns.iter().map(|(column, position)| format!("{column}:{position}")).collect();
        format!(" by={} used={:x}", by.join(","), self.used_columns)
    }

    /// Parses the join key from an access plan's label, the string that SQLite stores with the plan.
    pub(crate) fn from_plan_label(label: &str) -> Option<Self> {
        let (by, used) = label.rsplit_once(" by=")?.1.split_once(" used=")?;
        let pair = |pair: &str| {
            let (column, position) = pair.split_once(':')?;
            Some((column.parse().ok()?, position.parse().ok()?))
        };
        Some(Self {
            key_columns: by.split(',').map(pair).collect::<Option<_>>()?,
            used_columns: u64::from_str_radix(used, 16).ok()?,
        })
    }

    /// Returns whether the statement reads the column.
    pub(crate) fn uses_column(&self, column: usize) -> bool {
        self.used_columns >> column.min(63) & 1 == 1
    }
}

/// Returns whether index entries with equal values in the first `equal` columns are in primary key order.
fn preserves_row_order(table: &TableDef, index: &IndexDef, equal: usize) -> bool {
    if index.primary {
        return true;
    }
    let (same, rest) = index.columns.split_at(equal.min(index.columns.len()));
    let rows = table.primary().map(|primary| primary.columns.as_slice()).unwrap_or_default();
    let mut rows = rows.iter().filter(|column| !same.contains(column));
    index.prefixes.iter().all(Option::is_none) && rest.iter().all(|column| rows.next() == Some(column))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_join_key_round_trips_through_the_label() {
        let joined = HashJoinKey { key_columns: vec![(3, 0), (12, 2)], used_columns: 1 << 63 | 5 };
        let label = format!("PRIMARY equal=1 rows=3{}", joined.to_plan_label());
        assert_eq!(HashJoinKey::from_plan_label(&label), Some(joined));
        assert_eq!(HashJoinKey::from_plan_label("PRIMARY equal=1 rows=3"), None);
    }
}

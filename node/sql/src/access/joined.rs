//! What a join compares a table with, beyond what the index answers that its rows are read by.
//!
//! SQLite starts the scan of an inner table anew for every row of the tables around it. A scan that is started often
//! enough gathers the table's rows by these columns, and then looks them up: see [`crate::cursor`]. Until then the index
//! is used alone, and SQLite throws away what does not fit, so that a scan that is started once costs what it always did.

use node_sql_catalog::catalog::{IndexDef, TableDef};
use node_sql_catalog::statistics::Statistics;

use super::{Choice, Constraint, Op};

/// How many starts share the cost of gathering, as plans have it.
const STARTS: f64 = 100.0;
/// One row of so many has a value in a column without an index, for all that is known.
const ROWS_PER_VALUE: f64 = 10.0;

/// By what rows can be gathered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Joined {
    /// Columns, each with the place of its value among the arguments of the scan.
    pub(crate) by: Vec<(usize, usize)>,
    /// The columns that the statement reads, as SQLite tells them: the last bit is for all from the 64th.
    pub(crate) used: u64,
}

impl Joined {
    /// Has SQLite pass more comparisons to the scan, and the choice say so.
    pub(crate) fn add(
        table: &TableDef,
        statistics: &Statistics,
        offered: &[Constraint],
        used: u64,
        choice: &mut Choice,
    ) {
        let path = choice.path;
        let equal = usize::from(path.equal);
        let lists = choice.arguments.iter().take(equal).any(|&taken| offered[taken].is_in);
        if path.by_key || path.offset || path.null_mask != 0 || lists {
            return;
        }
        let index = table.indexes.get(usize::from(path.index));
        if !index.is_none_or(|index| sorts_as_rows(table, index, equal)) {
            return;
        }
        let columns = index.map(|index| index.columns.as_slice()).unwrap_or_default();
        let mut by: Vec<(usize, usize)> = columns.iter().copied().take(equal).zip(0..).collect();
        if !choice.single && !path.limit {
            for (place, one) in offered.iter().enumerate() {
                let compares = one.usable && one.op == Op::Eq && one.same_collation && !one.is_in;
                if compares
                    && one.column < table.columns.len()
                    && by.iter().all(|(column, _)| *column != one.column)
                {
                    by.push((one.column, choice.arguments.len()));
                    choice.arguments.push(place);
                }
            }
        }
        let more = by.len() - equal;
        let ranges = path.low != 0 || path.high != 0;
        if by.is_empty() || ranges && more == 0 {
            return;
        }
        if more > 0 {
            // A range of the index is not looked at among gathered rows.
            choice.taken = equal;
            choice.rows = (choice.rows / ROWS_PER_VALUE.powi(more as i32)).max(1.0);
            choice.cost = choice.cost.min(statistics.rows_planned() / STARTS + choice.rows + 10.0);
        }
        choice.label.push_str(&Self { by, used }.written());
    }

    fn written(&self) -> String {
        let by: Vec<String> = self.by.iter().map(|(column, place)| format!("{column}:{place}")).collect();
        format!(" by={} used={:x}", by.join(","), self.used)
    }

    /// From the label of a choice.
    pub(crate) fn read(label: &str) -> Option<Self> {
        let (by, used) = label.rsplit_once(" by=")?.1.split_once(" used=")?;
        let pair = |pair: &str| {
            let (column, place) = pair.split_once(':')?;
            Some((column.parse().ok()?, place.parse().ok()?))
        };
        Some(Self {
            by: by.split(',').map(pair).collect::<Option<_>>()?,
            used: u64::from_str_radix(used, 16).ok()?,
        })
    }

    /// Whether the statement reads a column.
    pub(crate) fn uses(&self, column: usize) -> bool {
        self.used >> column.min(63) & 1 == 1
    }
}

/// Whether the index has entries that begin with the same columns in the order of their rows.
fn sorts_as_rows(table: &TableDef, index: &IndexDef, equal: usize) -> bool {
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
    fn what_a_join_compares_survives_the_label() {
        let joined = Joined { by: vec![(3, 0), (12, 2)], used: 1 << 63 | 5 };
        let label = format!("PRIMARY equal=1 rows=3{}", joined.written());
        assert_eq!(Joined::read(&label), Some(joined));
        assert_eq!(Joined::read("PRIMARY equal=1 rows=3"), None);
    }
}

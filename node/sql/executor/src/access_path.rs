//! Access path selection. Chooses the index for a table's constraints (once per prepared statement) and
//! computes the key ranges to read (once per execution). Independent of SQLite's API.

mod hash_join;
mod hinted_ranges;
mod index_order;
mod key_ranges;
mod keyset;
mod prefix_keys;

use node_sql_catalog::plan::TableAccess;
use node_sql_catalog::plan::scan_hints::GroupHint;
use node_sql_catalog::schema::statistics::TableStatistics;
use node_tables::definition::{IndexDef, TableDef};
use node_tables::key_parts::is_decodable;

use self::index_order::{ScanDirection, direction_for_order};
use self::prefix_keys::prefixes_keep_order;

pub(crate) use self::hash_join::HashJoinKey;
pub(crate) use self::hinted_ranges::{HintedRanges, hinted_ranges};
pub(crate) use self::key_ranges::{
    KeyOrRange, ScanConstraintValue, keys_and_ranges_to_read, push_equality_key,
};

/// The comparison operator of a WHERE or join condition that SQLite's planner passes to a virtual table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConstraintOp {
    Eq,
    /// `IS value`: NULL equals NULL.
    Is,
    IsNull,
    IsNot,
    Ne,
    Gt,
    Ge,
    Lt,
    Le,
    Limit,
    Offset,
    Other,
}

/// A WHERE or join condition on one column, which SQLite's planner passes to a virtual table so that it can
/// choose an index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Constraint {
    /// The column's position in the table. The hidden row key column `_k` comes after the last column.
    pub(crate) column: usize,
    pub(crate) op: ConstraintOp,
    pub(crate) usable: bool,
    /// The comparison uses the column's own collation.
    pub(crate) same_collation: bool,
    /// The constraint is an IN list whose values can be fetched all at once.
    pub(crate) is_in: bool,
}

/// A term of ORDER BY.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OrderTerm {
    pub(crate) column: usize,
    pub(crate) descending: bool,
}

/// The chosen access path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AccessPath {
    /// The position of the index in the table's list of indexes, or `ROWS_BY_HIDDEN_KEY` to scan a table
    /// without a primary key.
    pub(crate) index: u8,
    /// Number of leading index columns with an equality constraint.
    pub(crate) equal: u8,
    /// Kind of the lower and upper bound: 0 none, 1 inclusive, 2 exclusive.
    pub(crate) low: u8,
    pub(crate) high: u8,
    pub(crate) descending: bool,
    pub(crate) limit: bool,
    pub(crate) offset: bool,
    /// Whether the path looks up one row by its row key, which SQLite sees as the hidden column `_k`.
    pub(crate) by_key: bool,
    /// Whether the index is multi-valued. The argument for its array part is a JSON array of the elements to find.
    pub(crate) searches_array: bool,
    /// Bit mask of the equality columns that are compared with an IN list.
    pub(crate) list_mask: u8,
    /// Bit mask of the equality columns that may match NULL.
    pub(crate) null_mask: u8,
    /// Bit mask of the scan's arguments that are TIMESTAMP values in UTC instead of local times.
    pub(crate) utc_arguments: u64,
    /// Whether SQLite reads the key of each row that satisfies the query's conditions.
    pub(crate) reports_matches: bool,
    /// Whether the index entries determine all columns that the query reads.
    pub(crate) is_covering: bool,
    /// Whether the cells that the query reads can be decoded from the index entries, so that no row is fetched.
    pub(crate) is_index_only: bool,
    /// Bit mask of the key parts that are read in the direction opposite to `descending`.
    pub(crate) reversed_parts: u32,
    pub(crate) loose: Option<LooseScan>,
    /// The position of the keyset hint among the scan's arguments.
    pub(crate) keyset_argument: Option<u8>,
    /// Whether the first argument is a range hint. The path is then a full scan.
    pub(crate) has_range_hint: bool,
    /// Whether SQLite relies on the order of the rows.
    pub(crate) is_ordered: bool,
    /// Whether SQLite sorts the rows that the scan returns.
    pub(crate) needs_sort: bool,
    /// An index that has the order of ORDER BY. In `WHERE a > 0 ORDER BY b LIMIT 1 FOR UPDATE`, the scan reads the
    /// index on `b`, unless it finds at its start that the index on `a` has very few matching rows.
    pub(crate) ordering_index: Option<OrderingIndex>,
}

/// An index that gives the order of ORDER BY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrderingIndex {
    pub(crate) index: u8,
    pub(crate) descending: bool,
}

/// A scan that skips from one group of index entries to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LooseScan {
    /// The number of leading key parts that are equal within a group.
    pub(crate) group_parts: usize,
    /// Whether the scan returns the rows with the smallest and the largest value of the next part.
    pub(crate) needs_extremes: bool,
    /// Whether the first row of the scan answers the query.
    pub(crate) needs_only_first_row: bool,
}

/// Pseudo index number for scanning the rows of a table without a primary key.
pub(crate) const ROWS_BY_HIDDEN_KEY: u8 = u8::MAX;
const EQUALITY_COLUMNS_MAX: usize = 7;
/// The cost of reading a row through a secondary index, and of a loose scan's seek, in scanned rows.
const INDEXED_ROW_COST: f64 = 3.0;
const SEEK_COST: f64 = 8.0;
/// The size from which a table's rows are counted in its smallest index.
const COUNT_IN_INDEX_ROWS: u64 = 1000;
/// The assumed result size of a search in a multi-valued index, which has no statistics.
const ROWS_PER_ELEMENT: f64 = 100.0;

impl AccessPath {
    pub(crate) fn is_full_scan(self) -> bool {
        self.equal + self.low + self.high == 0 && !self.by_key
    }

    /// Returns whether the scan's argument at this position is an IN list.
    pub(crate) fn is_list(self, argument: usize) -> bool {
        argument < usize::from(self.equal) && self.list_mask >> argument & 1 == 1
    }

    pub(crate) fn is_utc(self, argument: usize) -> bool {
        argument < u64::BITS as usize && self.utc_arguments >> argument & 1 == 1
    }

    /// Returns whether the path matches at most one entry of `index`.
    pub(crate) fn is_unique_lookup(self, index: &IndexDef) -> bool {
        index.unique && usize::from(self.equal) == index.columns.len() && self.null_mask == 0
    }
}

/// The access path and cost estimate reported to SQLite's planner.
#[derive(Clone, Debug)]
pub(crate) struct AccessPlan {
    pub(crate) path: AccessPath,
    /// The constraints whose values are passed to the scan, in argument order.
    pub(crate) arguments: Vec<usize>,
    /// The number of leading arguments whose constraints the scan enforces, so that SQLite need not check
    /// them again.
    pub(crate) enforced: usize,
    /// The constraint that carries a hint, which SQLite need not evaluate.
    pub(crate) hint: Option<usize>,
    /// Rows are returned in the requested order.
    pub(crate) ordered: bool,
    /// The scan returns at most one row.
    pub(crate) single: bool,
    pub(crate) cost: f64,
    pub(crate) rows: f64,
    /// For EXPLAIN: the index's name and how it is used.
    pub(crate) label: String,
}

#[derive(Default)]
struct IndexCandidate {
    index: u8,
    equal: Vec<usize>,
    low: Option<usize>,
    high: Option<usize>,
    null_mask: u8,
    rows: f64,
    unique: bool,
    ordered: bool,
    direction: ScanDirection,
    /// The number of leading constraints that the key ranges enforce exactly.
    enforced: usize,
    is_index_only: bool,
    loose: Option<LooseScan>,
    cost: f64,
}

impl IndexCandidate {
    /// Creates a candidate for a full scan of the index.
    fn new(index: u8, rows: f64) -> Self {
        Self { index, rows, ..Self::default() }
    }
    fn has_range(&self) -> bool {
        self.low.is_some() || self.high.is_some()
    }
    fn narrows(&self) -> bool {
        !self.equal.is_empty() || self.has_range()
    }
    /// Returns the constraints that select the key ranges.
    fn constraints(&self) -> impl Iterator<Item = usize> {
        self.equal.iter().copied().chain(self.low).chain(self.high)
    }
    /// Adds the cost of reading the rows at `cost_per_row` each, and of sorting them if necessary.
    fn with_cost(self, cost_per_row: f64, order: &[OrderTerm]) -> Self {
        let sorted = self.ordered || order.is_empty();
        let sort = if sorted { 0.0 } else { self.rows * self.rows.max(2.0).log2() * 0.5 };
        Self { cost: self.rows * cost_per_row + 4.0 + sort, ..self }
    }
}

/// What a statement does with the rows of a table.
#[derive(Clone, Copy)]
pub(crate) struct ScanPurpose<'a> {
    pub(crate) access: TableAccess,
    pub(crate) has_limit: bool,
    pub(crate) is_dml_target: bool,
    /// SQLite's bit mask of the columns that the statement reads. The last bit covers all later columns.
    pub(crate) used_columns: u64,
    pub(crate) group_hint: Option<&'a GroupHint>,
}

/// Chooses the cheapest access path for the constraints and the ORDER BY. A locking read locks each row that it
/// examines, so it prefers a secondary index to a full scan even if the index excludes few rows.
pub(crate) fn choose_access_plan(
    table: &TableDef,
    statistics: &TableStatistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
    purpose: ScanPurpose<'_>,
) -> AccessPlan {
    let ScanPurpose { access, has_limit, is_dml_target, used_columns, .. } = purpose;
    let planner = ScanPlanner { table, statistics, constraints, order, purpose };
    let table_rows = statistics.rows_for_planning();
    let key_column = table.columns.len();
    let by_key =
        constraints.iter().position(|c| c.usable && c.op == ConstraintOp::Eq && c.column == key_column);
    if let Some(position) = by_key {
        return AccessPlan {
            path: AccessPath { by_key: true, index: ROWS_BY_HIDDEN_KEY, ..AccessPath::default() },
            arguments: vec![position],
            enforced: 1,
            hint: None,
            ordered: !constraints[position].is_in,
            single: !constraints[position].is_in,
            cost: 1.0,
            rows: 1.0,
            label: "row key".to_owned(),
        };
    }
    // Start with a scan of the rows, using the primary key if there is one.
    let mut best = match table.primary() {
        Some(primary) if table.has_current_sort_order(primary) => planner.evaluate_index(primary, 0),
        Some(_) => IndexCandidate::new(0, table_rows).with_cost(1.0, order),
        None => IndexCandidate::new(ROWS_BY_HIDDEN_KEY, table_rows).with_cost(1.0, order),
    };
    let is_small = (statistics.rows() as f64) < table_rows;
    // A plain read locks too at SERIALIZABLE, and on a small table the index costs it nothing.
    let is_locking = access != TableAccess::Snapshot || is_small;
    let is_known_small = is_small && statistics.rows() > 0;
    // On a small table, MySQL's UPDATE and DELETE prefer any range to an index that only gives the order.
    let prefers_range = is_known_small && is_dml_target;
    let may_stop_early = has_limit && access != TableAccess::Snapshot && !order.is_empty();
    // On a small table, MySQL's SELECT prefers an index that gives the order to a wide range of another index.
    let prefers_order = may_stop_early && is_known_small && !prefers_range;
    if prefers_order && let Some(plan) = planner.plan_index_dive() {
        return plan;
    }
    let rank = |it: &IndexCandidate| {
        let is_primary = it.index == 0 && table.primary().is_some();
        let is_narrow = it.equal.iter().any(|&at| is_primary || !constraints[at].is_in)
            || is_primary && it.low.is_some() && it.high.is_some();
        (prefers_order && !is_narrow && !it.ordered || prefers_range && !it.narrows(), it.cost)
    };
    let avoids_full_scan = is_locking && !best.narrows();

    let avoids_hiding_rows = access.skips_locked_rows() && !best.unique;
    for (position, index) in usable_indexes(table).filter(|(_, index)| !index.primary) {
        let mut candidate = planner.evaluate_index(index, position);
        let narrows = candidate.narrows();

        if avoids_full_scan && (!candidate.equal.is_empty() || may_stop_early && candidate.ordered)
            || avoids_hiding_rows && narrows
        {
            candidate = candidate.with_cost(0.9, order);
        }
        let counts_rows = used_columns == 0 && !is_locking && statistics.rows() >= COUNT_IN_INDEX_ROWS;
        if counts_rows {
            let width: f64 =
                index.columns.iter().map(|at| f64::from(table.columns[*at].ty.protocol_length())).sum();
            candidate = candidate.with_cost(width / (width + 100.0), order);
        }
        let helps = counts_rows
            || candidate.loose.is_some()
            || narrows
            || candidate.ordered && !order.is_empty() && (has_limit || !prefers_range);
        if helps && rank(&candidate) < rank(&best) {
            best = candidate;
        }
    }
    for candidate in planner.array_searches() {
        if rank(&candidate) < rank(&best) {
            best = candidate;
        }
    }
    planner.build_access_plan(best)
}

/// Returns the indexes that can serve a scan, with their positions.
fn usable_indexes(table: &TableDef) -> impl Iterator<Item = (u8, &IndexDef)> {
    searchable_indexes(table).filter(|(_, index)| index.is_ordered())
}

/// Like [`usable_indexes`], but also returns those that do not have one entry for each row.
fn searchable_indexes(table: &TableDef) -> impl Iterator<Item = (u8, &IndexDef)> {
    (0..ROWS_BY_HIDDEN_KEY)
        .zip(&table.indexes)
        .filter(|(_, index)| !index.invisible && table.has_current_sort_order(index))
}

/// Returns the primary key's first column if it sorts the equal entries of an index. It is searched only for a range.
fn primary_key_extension(table: &TableDef, index: &IndexDef) -> Option<usize> {
    table.sorted_key_parts(index).nth(index.columns.len()).filter(|column| !index.columns.contains(column))
}

/// Returns whether a change of any column in SQLite's bit mask `used` also changes the row's entry in `index`.
pub(crate) fn is_covering_index(table: &TableDef, index: &IndexDef, used: u64) -> bool {
    let is_in_key = |position: &usize| {
        [index]
            .into_iter()
            .chain(table.primary())
            .any(|key| key.columns.contains(position) && key.prefixes.iter().all(Option::is_none))
    };
    // A key does not distinguish strings that are equal in their collation.
    table.columns.iter().enumerate().all(|(position, column)| {
        used >> position.min(63) & 1 == 0 || is_in_key(&position) && column.ty.collation().is_none()
    })
}

/// What is known about one scan while its indexes are compared.
#[derive(Clone, Copy)]
struct ScanPlanner<'a> {
    table: &'a TableDef,
    statistics: &'a TableStatistics,
    constraints: &'a [Constraint],
    order: &'a [OrderTerm],
    purpose: ScanPurpose<'a>,
}

impl ScanPlanner<'_> {
    /// Returns the position of a constraint on the hidden row key.
    fn row_key_constraint(self, op: ConstraintOp) -> Option<usize> {
        self.constraints.iter().position(|c| c.usable && c.op == op && c.column == self.table.columns.len())
    }

    fn has_keyset_hint(self) -> bool {
        self.purpose.group_hint.is_none() && self.row_key_constraint(ConstraintOp::Ne).is_some()
    }

    /// Returns the multi-valued indexes with conditions on all parts up to the array. A row with an empty array has no
    /// entry, so the earlier parts alone are not enough.
    fn array_searches(self) -> impl Iterator<Item = IndexCandidate> {
        searchable_indexes(self.table)
            .filter(|(_, index)| index.indexes_array)
            .map(move |(position, index)| self.match_constraints(index, position))
            .filter(move |it| {
                it.equal.last().is_some_and(|at| self.constraints[*at].op == ConstraintOp::IsNot)
            })
            .map(move |it| IndexCandidate { enforced: 0, ..it }.with_cost(INDEXED_ROW_COST, self.order))
    }

    /// If one index selects a locking read's rows and another gives their order, leaves the choice to the execution.
    fn plan_index_dive(self) -> Option<AccessPlan> {
        if !matches!(self.purpose.access, TableAccess::Update | TableAccess::Share)
            || self.row_key_constraint(ConstraintOp::Ne).is_some()
        {
            return None;
        }
        let (selecting, others): (Vec<_>, Vec<_>) = usable_indexes(self.table)
            .map(|(position, index)| self.evaluate_index(index, position))
            .partition(IndexCandidate::narrows);
        if selecting.iter().any(|it| it.ordered || it.equal.iter().any(|at| !self.constraints[*at].is_in)) {
            return None;
        }
        let ordering = others.iter().find(|it| it.ordered && it.direction.reversed_parts == 0)?;
        let selecting = selecting.into_iter().min_by(|one, other| one.cost.total_cmp(&other.cost))?;
        let mut plan = self.build_access_plan(IndexCandidate { ordered: true, enforced: 0, ..selecting });
        plan.path.ordering_index =
            Some(OrderingIndex { index: ordering.index, descending: ordering.direction.descending });
        Some(plan)
    }

    /// Finds the constraints that select ranges of an index, and estimates the rows in those ranges.
    fn match_constraints(self, index: &IndexDef, position: u8) -> IndexCandidate {
        let Self { table, statistics, constraints, .. } = self;
        let mut candidate = IndexCandidate::new(position, statistics.rows_for_planning());
        let (mut is_exact, mut lists) = (true, 0);
        let extension = std::iter::once_with(|| primary_key_extension(table, index)).flatten();
        let parts = index.columns.iter().copied().chain(extension);
        for (k, column) in parts.enumerate().take(EQUALITY_COLUMNS_MAX) {
            let usable = || {
                constraints
                    .iter()
                    .enumerate()
                    .filter(|(_, c)| c.usable && c.column == column && c.same_collation)
            };
            let is_whole = index.prefix_length(k).is_none();
            is_exact &= is_whole;
            if table.columns[column].array_element.is_some() {
                let Some((found, _)) = usable().find(|(_, c)| c.op == ConstraintOp::IsNot) else { break };
                candidate.equal.push(found);
                candidate.rows = (candidate.rows / 50.0).clamp(1.0, ROWS_PER_ELEMENT);
                return candidate;
            }
            if let Some((found, equal)) = usable()
                .find(|(_, c)| matches!(c.op, ConstraintOp::Eq | ConstraintOp::Is | ConstraintOp::IsNull))
                .filter(|_| k < index.columns.len())
            {
                // The scan ignores a second list if there are too many combinations.
                lists += usize::from(equal.is_in);
                is_exact &= lists < 2;
                candidate.null_mask |= u8::from(equal.op != ConstraintOp::Eq) << k;
                candidate.equal.push(found);
                candidate.enforced += usize::from(is_exact);
                let guessed = candidate.rows / if k == 0 { 50.0 } else { 10.0 };
                candidate.rows =
                    statistics.rows_per_key(usize::from(position), k + 1).unwrap_or(guessed).max(1.0);
                continue;
            }
            for (i, c) in usable().filter(|_| is_whole || prefixes_keep_order(&table.columns[column].ty)) {
                match c.op {
                    ConstraintOp::Gt | ConstraintOp::Ge if candidate.low.is_none() => candidate.low = Some(i),
                    ConstraintOp::Lt | ConstraintOp::Le if candidate.high.is_none() => {
                        candidate.high = Some(i)
                    }
                    _ => continue,
                }
                candidate.enforced += usize::from(is_exact);
                candidate.rows = (candidate.rows / 4.0).max(1.0);
            }
            break;
        }
        if index.unique && candidate.equal.len() == index.columns.len() && candidate.null_mask == 0 {
            candidate.unique = index.prefixes.iter().all(Option::is_none);
            candidate.rows = 1.0;
        }
        candidate
    }

    fn evaluate_index(self, index: &IndexDef, position: u8) -> IndexCandidate {
        let Self { table, statistics, constraints, order, .. } = self;
        let mut candidate = self.match_constraints(index, position);
        let equalities: Vec<Constraint> = candidate.equal.iter().map(|at| constraints[*at]).collect();
        let has_list = equalities.iter().any(|it| it.is_in);
        let direction = direction_for_order(table, index, &equalities, order);
        candidate.ordered = direction.is_some() || candidate.unique && !has_list;
        candidate.direction = direction.unwrap_or_default();
        candidate.is_index_only = !index.primary && self.reads_only_keys(index, &candidate);
        if self.has_keyset_hint() && candidate.ordered && !order.is_empty() && !candidate.has_range() {
            candidate.rows = (candidate.rows / 4.0).max(1.0);
        }
        let row_cost = match index.primary {
            true => 1.0,
            false if candidate.is_index_only => 1.1,
            false => INDEXED_ROW_COST,
        };
        if let Some((loose, rows)) = self.loose_scan(index, &candidate)
            && (loose.needs_only_first_row || rows * SEEK_COST < candidate.rows * row_cost)
        {
            return IndexCandidate { loose: Some(loose), rows, ..candidate }.with_cost(SEEK_COST, order);
        }
        // An average says little about one value, which may be rare. As in MySQL, a lookup beats a table scan.
        let is_lookup = !index.primary && !equalities.is_empty();
        let limit = if is_lookup { 0.9 * statistics.rows_for_planning() / candidate.rows } else { f64::MAX };
        candidate.with_cost(row_cost.min(limit), order)
    }

    /// Returns whether each column that the query uses is either in the index's keys or probably only searched for.
    fn reads_only_keys(self, index: &IndexDef, candidate: &IndexCandidate) -> bool {
        let Self { table, constraints, purpose, .. } = self;
        let is_available = |column: usize| {
            let mut keys = [index].into_iter().chain(table.primary());
            is_decodable(&table.columns[column].ty) && keys.any(|key| key.columns.contains(&column))
                || candidate.constraints().take(candidate.enforced).any(|at| constraints[at].column == column)
        };
        purpose.access == TableAccess::Snapshot
            && table.primary().is_none_or(|primary| table.has_current_sort_order(primary))
            && (0..table.columns.len())
                .all(|column| purpose.used_columns >> column.min(63) & 1 == 0 || is_available(column))
    }

    /// Returns the loose scan that answers the query, if there is one, and the number of rows that it reads.
    fn loose_scan(self, index: &IndexDef, candidate: &IndexCandidate) -> Option<(LooseScan, f64)> {
        let hint = self.purpose.group_hint?;
        if candidate.enforced != hint.comparisons || candidate.direction.reversed_parts != 0 {
            return None;
        }
        let part_of = |column: usize| self.table.sorted_key_parts(index).position(|it| it == column);
        let mut group_parts =
            hint.group_columns.iter().try_fold(0, |parts, column| Some(parts.max(part_of(*column)? + 1)))?;
        let mut needs_extremes = false;
        if let Some(column) = hint.extreme_column {
            let part = part_of(column)?;
            (group_parts, needs_extremes) = (group_parts.max(part), part >= group_parts);
        }
        let needs_only_first_row = hint.is_only_minimum
            && group_parts == candidate.equal.len()
            && candidate.equal.iter().all(|at| !self.constraints[*at].is_in)
            && !candidate.direction.descending
            && hint
                .extreme_column
                .is_some_and(|column| candidate.has_range() || !self.table.columns[column].nullable);
        let groups = match group_parts <= candidate.equal.len() {
            true => 1.0,
            false => candidate.rows / self.statistics.rows_per_key(candidate.index.into(), group_parts)?,
        };
        Some((
            LooseScan { group_parts, needs_extremes, needs_only_first_row },
            groups.max(1.0) * if needs_extremes && !needs_only_first_row { 2.0 } else { 1.0 },
        ))
    }

    fn build_access_plan(self, candidate: IndexCandidate) -> AccessPlan {
        let Self { table, statistics, constraints, order, .. } = self;
        let index = table.indexes.get(usize::from(candidate.index));
        // Values on both sides of a bound can share its prefix.
        let is_prefix = index.is_some_and(|index| index.prefix_length(candidate.equal.len()).is_some());
        let bound_kind = |bound: Option<usize>| match bound.map(|at| constraints[at].op) {
            None => 0,
            Some(ConstraintOp::Gt | ConstraintOp::Lt) if !is_prefix => 2,
            Some(_) => 1,
        };
        let mut arguments: Vec<usize> = candidate.constraints().collect();
        let mut enforced = candidate.enforced;
        let mut path = AccessPath {
            index: candidate.index,
            equal: candidate.equal.len() as u8,
            low: bound_kind(candidate.low),
            high: bound_kind(candidate.high),
            descending: candidate.direction.descending,
            reversed_parts: candidate.direction.reversed_parts,
            list_mask: candidate
                .equal
                .iter()
                .enumerate()
                .map(|(k, at)| u8::from(constraints[*at].is_in) << k)
                .sum(),
            null_mask: candidate.null_mask,
            searches_array: index.is_some_and(|index| index.indexes_array),
            is_index_only: candidate.is_index_only,
            loose: candidate.loose,
            keyset_argument: self.has_keyset_hint().then_some(arguments.len() as u8),
            needs_sort: !candidate.ordered && !order.is_empty(),
            is_ordered: candidate.ordered && !order.is_empty(),
            ..AccessPath::default()
        };
        let other_hint = self.row_key_constraint(ConstraintOp::Ne);
        let hint = other_hint.or_else(|| self.row_key_constraint(ConstraintOp::Gt));
        path.has_range_hint = hint != other_hint && path.is_full_scan() && path.reversed_parts == 0;
        arguments.extend(hint);
        let ordered = candidate.ordered;
        let match_marker = self.row_key_constraint(ConstraintOp::IsNot);
        path.reports_matches = match_marker.is_some();
        // Push LIMIT down only if SQLite neither filters nor sorts the rows afterwards.
        let all_taken = constraints.iter().enumerate().all(|(i, c)| {
            matches!(c.op, ConstraintOp::Limit | ConstraintOp::Offset)
                || arguments[..enforced].contains(&i)
                || match_marker == Some(i)
        });
        if let Some(limit) = constraints.iter().position(|c| c.usable && c.op == ConstraintOp::Limit)
            && all_taken
            && (order.is_empty() || ordered)
        {
            // Every row that the scan returns matches, so SQLite need not report that.
            arguments.extend(match_marker);
            path.reports_matches = false;
            arguments.push(limit);
            path.limit = true;
            if let Some(offset) = constraints.iter().position(|c| c.usable && c.op == ConstraintOp::Offset) {
                arguments.push(offset);
                path.offset = true;
            }
            enforced = arguments.len();
        }
        let single = candidate.unique && !candidate.equal.iter().any(|&i| constraints[i].is_in);
        let name = index.map_or("rows", |i| i.name.as_str());
        // Small tables are planned as if they were larger, but EXPLAIN shows their real size.
        let rows = match statistics.rows() {
            known @ 1.. if candidate.rows == statistics.rows_for_planning() => known as f64,
            _ => candidate.rows,
        };
        let label = format!(
            "{name} equal={}{}{}{}{}{} rows={:.0}",
            path.equal,
            if candidate.has_range() || path.loose.is_some() || ordered && path.keyset_argument.is_some() {
                " range"
            } else if path.has_range_hint {
                " hinted"
            } else {
                ""
            },
            if path.list_mask != 0 { " in" } else { "" },
            if path.is_ordered { " ordered" } else { "" },
            if path.limit { " limit" } else { "" },
            if single { " single" } else { "" },
            rows,
        );
        AccessPlan {
            single,
            ordered: path.is_ordered,
            cost: candidate.cost,
            rows: candidate.rows,
            path,
            enforced,
            hint,
            arguments,
            label,
        }
    }
}

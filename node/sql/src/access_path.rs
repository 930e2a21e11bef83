//! Access path selection. Chooses the index for a table's constraints (once per prepared statement) and
//! computes the key ranges to read (once per execution). Independent of SQLite's API.

mod hash_join;

use node_sql_catalog::catalog::{IndexDef, TableDef};
use node_sql_catalog::column_conversion::{integer_value, rounded_integer};
use node_sql_catalog::plan::TableAccess;
use node_sql_catalog::schema::statistics::TableStatistics;
use node_sql_catalog::storage::encoding::{
    ROW_INDEX, index_prefix, index_range, prefix_range, prefix_successor, push_key,
};
use node_sql_catalog::storage::row_store::{Key, KeyRange};
use node_sql_types::numeric_order::decimal_parts;
use node_sql_types::temporal::parse_datetime;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, StorageClass, Value};

pub(crate) use self::hash_join::HashJoinKey;

/// The comparison operator of a WHERE or join condition that SQLite's planner passes to a virtual table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConstraintOp {
    Eq,
    /// `IS value`: NULL equals NULL.
    Is,
    IsNull,
    IsNot,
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

/// The chosen access path, which SQLite stores for us as a 31-bit integer.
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
    /// 1-based position of the IN list among the equality columns; 0 if there is none.
    pub(crate) in_position: u8,
    /// Bit mask of the equality columns that may match NULL.
    pub(crate) null_mask: u8,
    /// Whether SQLite reads the key of each row that satisfies the query's conditions.
    pub(crate) reports_matches: bool,
    /// Whether the index entries determine all columns that the query reads.
    pub(crate) is_covering: bool,
}

/// Pseudo index number for scanning the rows of a table without a primary key.
pub(crate) const ROWS_BY_HIDDEN_KEY: u8 = u8::MAX;
const EQUALITY_COLUMNS_MAX: usize = 7;

impl AccessPath {
    pub(crate) fn to_sqlite_idx_num(self) -> i32 {
        i32::from(self.index)
            | i32::from(self.equal) << 8
            | i32::from(self.reports_matches) << 11
            | i32::from(self.low) << 12
            | i32::from(self.high) << 14
            | i32::from(self.descending) << 16
            | i32::from(self.limit) << 17
            | i32::from(self.offset) << 18
            | i32::from(self.by_key) << 19
            | i32::from(self.in_position) << 20
            | i32::from(self.is_covering) << 23
            | i32::from(self.null_mask & 0x7f) << 24
    }
    pub(crate) fn from_sqlite_idx_num(bits: i32) -> Self {
        let field = |shift: i32, mask: i32| (bits >> shift & mask) as u8;
        Self {
            index: field(0, 255),
            equal: field(8, 7),
            reports_matches: field(11, 1) == 1,
            low: field(12, 3),
            high: field(14, 3),
            descending: field(16, 1) == 1,
            limit: field(17, 1) == 1,
            offset: field(18, 1) == 1,
            by_key: field(19, 1) == 1,
            in_position: field(20, 7),
            is_covering: field(23, 1) == 1,
            null_mask: field(24, 127),
        }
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
    /// Rows are returned in the requested order.
    pub(crate) ordered: bool,
    /// The scan returns at most one row.
    pub(crate) single: bool,
    pub(crate) cost: f64,
    pub(crate) rows: f64,
    /// For EXPLAIN: the index's name and how it is used.
    pub(crate) label: String,
}

struct IndexCandidate {
    index: u8,
    equal: Vec<usize>,
    low: Option<usize>,
    high: Option<usize>,
    null_mask: u8,
    rows: f64,
    unique: bool,
    ordered: bool,
    descending: bool,
    cost: f64,
}

impl IndexCandidate {
    /// Creates a candidate for a full scan of the index.
    fn new(index: u8, rows: f64) -> Self {
        Self {
            index,
            equal: Vec::new(),
            low: None,
            high: None,
            null_mask: 0,
            rows,
            unique: false,
            ordered: false,
            descending: false,
            cost: 0.0,
        }
    }
    fn has_range(&self) -> bool {
        self.low.is_some() || self.high.is_some()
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
pub(crate) struct ScanPurpose {
    pub(crate) access: TableAccess,
    pub(crate) has_limit: bool,
    pub(crate) is_dml_target: bool,
}

/// Chooses the cheapest access path for the constraints and the ORDER BY. A locking read locks each row that it
/// examines, so it prefers a secondary index to a full scan even if the index excludes few rows.
pub(crate) fn choose_access_plan(
    table: &TableDef,
    statistics: &TableStatistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
    ScanPurpose { access, has_limit, is_dml_target }: ScanPurpose,
) -> AccessPlan {
    let table_rows = statistics.rows_for_planning();
    let key_column = table.columns.len();
    let by_key =
        constraints.iter().position(|c| c.usable && c.op == ConstraintOp::Eq && c.column == key_column);
    if let Some(position) = by_key {
        return AccessPlan {
            path: AccessPath { by_key: true, index: ROWS_BY_HIDDEN_KEY, ..AccessPath::default() },
            arguments: vec![position],
            enforced: 1,
            ordered: !constraints[position].is_in,
            single: !constraints[position].is_in,
            cost: 1.0,
            rows: 1.0,
            label: "row key".to_owned(),
        };
    }
    // Start with a scan of the rows, using the primary key if there is one.
    let mut best = match table.primary() {
        Some(primary) if table.has_current_sort_order(primary) => {
            evaluate_index(table, primary, 0, statistics, constraints, order)
        }
        Some(_) => IndexCandidate::new(0, table_rows).with_cost(1.0, order),
        None => IndexCandidate::new(ROWS_BY_HIDDEN_KEY, table_rows).with_cost(1.0, order),
    };
    let is_small = (statistics.rows() as f64) < table_rows;
    // A plain read locks too at SERIALIZABLE, and on a small table the index costs it nothing.
    let is_locking = access != TableAccess::Snapshot || is_small;
    let may_stop_early = has_limit && access != TableAccess::Snapshot && !order.is_empty();
    // On a small table, MySQL's SELECT prefers an index that gives the order to any range of another index.
    let prefers_order = may_stop_early && is_small && statistics.rows() > 0 && !is_dml_target;
    let rank = |it: &IndexCandidate| {
        let is_lookup = it.equal.iter().any(|&at| !constraints[at].is_in);

        (prefers_order && !is_lookup && !it.ordered, it.cost)
    };
    let avoids_full_scan = is_locking && best.equal.is_empty() && !best.has_range();

    let avoids_hiding_rows = access.skips_locked_rows() && !best.unique;
    for (position, index) in table
        .indexes
        .iter()
        .enumerate()
        .take(usize::from(ROWS_BY_HIDDEN_KEY))
        .filter(|(_, i)| !i.primary && i.is_ordered() && !i.invisible && table.has_current_sort_order(i))
    {
        let mut candidate = evaluate_index(table, index, position as u8, statistics, constraints, order);
        let narrows = !candidate.equal.is_empty() || candidate.has_range();

        if avoids_full_scan && (!candidate.equal.is_empty() || may_stop_early && candidate.ordered)
            || avoids_hiding_rows && narrows
        {
            candidate = candidate.with_cost(0.9, order);
        }
        let helps = narrows || candidate.ordered && !order.is_empty();
        if helps && rank(&candidate) < rank(&best) {
            best = candidate;
        }
    }
    build_access_plan(table, best, statistics, constraints, order)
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

fn evaluate_index(
    table: &TableDef,
    index: &IndexDef,
    position: u8,
    statistics: &TableStatistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
) -> IndexCandidate {
    let mut candidate = IndexCandidate::new(position, statistics.rows_for_planning());
    let usable = |c: &Constraint, column: usize| c.usable && c.column == column && c.same_collation;
    for (k, &column) in index.columns.iter().enumerate().take(EQUALITY_COLUMNS_MAX) {
        if index.prefixes.get(k).copied().flatten().is_some() {
            break;
        }
        let equal = constraints.iter().position(|c| {
            usable(c, column) && matches!(c.op, ConstraintOp::Eq | ConstraintOp::Is | ConstraintOp::IsNull)
        });
        // Use at most one IN list in an index lookup, because SQLite would try every combination of the
        // values of several lists.
        let another_list = equal.is_some_and(|found| constraints[found].is_in)
            && candidate.equal.iter().any(|&i| constraints[i].is_in);
        if let Some(found) = equal.filter(|_| !another_list) {
            if constraints[found].op != ConstraintOp::Eq {
                candidate.null_mask |= 1 << k;
            }
            candidate.equal.push(found);
            let guessed = candidate.rows / if k == 0 { 50.0 } else { 10.0 };
            candidate.rows =
                statistics.rows_per_key(usize::from(position), k + 1).unwrap_or(guessed).max(1.0);
            continue;
        }
        for (i, c) in constraints.iter().enumerate().filter(|(_, c)| usable(c, column)) {
            match c.op {
                ConstraintOp::Gt | ConstraintOp::Ge if candidate.low.is_none() => candidate.low = Some(i),
                ConstraintOp::Lt | ConstraintOp::Le if candidate.high.is_none() => candidate.high = Some(i),
                _ => continue,
            }
            candidate.rows = (candidate.rows / 4.0).max(1.0);
        }
        break;
    }
    let all_columns_equal = candidate.equal.len() == index.columns.len();
    if index.unique && all_columns_equal && candidate.null_mask == 0 {
        candidate.unique = true;
        candidate.rows = 1.0;
    }
    let any_in = candidate.equal.iter().any(|&i| constraints[i].is_in);
    let (ordered, descending) = index_satisfies_order(table, index, &candidate, constraints, order);
    candidate.ordered = ordered || candidate.unique && !any_in;
    candidate.descending = descending;
    candidate.with_cost(if index.primary { 1.0 } else { 3.0 }, order)
}

/// Returns whether the index provides the requested order, and whether it must be scanned backwards. A column
/// compared with an IN list has several values, so unlike an equality column it still affects the order.
fn index_satisfies_order(
    table: &TableDef,
    index: &IndexDef,
    candidate: &IndexCandidate,
    constraints: &[Constraint],
    order: &[OrderTerm],
) -> (bool, bool) {
    if order.is_empty() {
        return (true, false);
    }
    if index.prefixes.iter().any(Option::is_some) {
        return (false, false);
    }
    let constant: Vec<usize> =
        candidate.equal.iter().filter(|&&i| !constraints[i].is_in).map(|&i| constraints[i].column).collect();
    let mut sequence = index.columns.clone();
    // Entries of a non-unique index end with the primary key, which orders equal values. Entries of a unique
    // index do not contain it in their key, and need no tiebreaker.
    if !index.primary
        && !index.unique
        && let Some(primary) = table.primary().filter(|primary| table.has_current_sort_order(primary))
    {
        sequence.extend(&primary.columns);
    }
    let (mut at, mut direction) = (0, None);
    for term in order {
        if constant.contains(&term.column) {
            continue;
        }
        while at < sequence.len() && constant.contains(&sequence[at]) {
            at += 1;
        }
        let expected = *direction.get_or_insert(term.descending);
        if sequence.get(at) != Some(&term.column) || expected != term.descending {
            return (false, false);
        }
        at += 1;
    }
    (true, direction.unwrap_or(false))
}

fn build_access_plan(
    table: &TableDef,
    candidate: IndexCandidate,
    statistics: &TableStatistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
) -> AccessPlan {
    let mut path = AccessPath {
        index: candidate.index,
        equal: candidate.equal.len() as u8,
        descending: candidate.descending && candidate.ordered,
        null_mask: candidate.null_mask,
        ..AccessPath::default()
    };
    if let Some(&last) = candidate.equal.last()
        && constraints[last].is_in
        && !candidate.has_range()
    {
        path.in_position = path.equal;
    }
    let mut arguments = candidate.equal.clone();
    if let Some(low) = candidate.low {
        arguments.push(low);
        path.low = if constraints[low].op == ConstraintOp::Ge { 1 } else { 2 };
    }
    if let Some(high) = candidate.high {
        arguments.push(high);
        path.high = if constraints[high].op == ConstraintOp::Le { 1 } else { 2 };
    }
    let ordered = candidate.ordered;
    let match_marker = constraints
        .iter()
        .position(|c| c.usable && c.op == ConstraintOp::IsNot && c.column == table.columns.len());
    path.reports_matches = match_marker.is_some();
    // Push LIMIT down only if SQLite neither filters nor sorts the rows afterwards.
    let all_taken = constraints.iter().enumerate().all(|(i, c)| {
        matches!(c.op, ConstraintOp::Limit | ConstraintOp::Offset)
            || arguments.contains(&i)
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
    }
    let single = candidate.unique && !candidate.equal.iter().any(|&i| constraints[i].is_in);
    let name = table.indexes.get(usize::from(path.index)).map_or("rows", |i| i.name.as_str());
    // Small tables are planned as if they were larger, but EXPLAIN shows their real size.
    let rows = match statistics.rows() {
        known @ 1.. if candidate.rows == statistics.rows_for_planning() => known as f64,
        _ => candidate.rows,
    };
    let label = format!(
        "{name} equal={}{}{}{}{}{} rows={:.0}",
        path.equal,
        if candidate.has_range() { " range" } else { "" },
        if path.in_position > 0 { " in" } else { "" },
        if ordered && !order.is_empty() { " ordered" } else { "" },
        if path.limit { " limit" } else { "" },
        if single { " single" } else { "" },
        rows,
    );
    AccessPlan {
        single,
        ordered: ordered && !order.is_empty(),
        cost: candidate.cost,
        rows: candidate.rows,
        path,
        enforced: arguments.len(),
        arguments,
        label,
    }
}

/// A key or key range to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyOrRange {
    /// One row.
    Point(Key),
    /// A range of row keys or index entries.
    Range(KeyRange),
}

/// A comparison value converted to the column's type.
#[derive(Clone, Debug, PartialEq)]
enum CoercedValue {
    Null,
    Exact(Value),
    /// The column cannot hold the comparison value exactly. It lies between this value and the next one that
    /// the column can hold.
    Above(Value),
    BelowAll,
    AboveAll,
}

/// The value of a constraint passed to a scan: a single value or an IN list.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ScanConstraintValue {
    One(Value),
    Many(Vec<Value>),
}

/// Converts a value for an integer column. If `wide` is set, the column's range extends to `u64::MAX`.
fn coerce_to_integer(value: &Value, wide: bool) -> CoercedValue {
    let parts = match value {
        Value::Null => return CoercedValue::Null,
        Value::Int(_) => return CoercedValue::Exact(value.clone()),
        Value::Double(v) if v.is_nan() => return CoercedValue::Null,
        Value::Double(v) => decimal_parts(format!("{v:e}").as_bytes()).0,
        other => decimal_parts(other.display().unwrap_or_default().as_bytes()).0,
    };
    let integer_digits = parts.exponent.max(0) as usize;
    let exact = parts.digits.len() <= integer_digits;
    let mut floor = parts.clone();
    floor.digits.truncate(integer_digits);
    let mut integer = if parts.exponent > 37 { i128::MAX } else { rounded_integer(&floor) };
    if parts.exponent > 37 && parts.negative {
        integer = i128::MIN;
    } else if parts.negative && !exact {
        integer -= 1;
    }
    let max = if wide { i128::from(u64::MAX) } else { i128::from(i64::MAX) };
    match integer {
        ..=-1 if i64::try_from(integer).is_err() => CoercedValue::BelowAll,
        _ if integer > max => CoercedValue::AboveAll,
        _ if exact => CoercedValue::Exact(integer_value(integer)),
        _ => CoercedValue::Above(integer_value(integer)),
    }
}

fn coerce_to_column(value: &Value, ty: &ColumnType, zone: SqlTimeZone) -> CoercedValue {
    if value.is_null() {
        return CoercedValue::Null;
    }
    match ty.storage_class() {
        StorageClass::Integer => coerce_to_integer(value, ty.can_exceed_i64()),
        StorageClass::Real => match value {
            Value::Text(text) => {
                let number = decimal_parts(text.as_bytes()).0;
                let digits: String = number.digits.iter().map(|d| char::from(b'0' + d)).collect();
                let sign = if number.negative { "-" } else { "" };
                CoercedValue::Exact(Value::Double(
                    format!("{sign}0.{digits}0e{}", number.exponent).parse().unwrap_or(0.0),
                ))
            }
            other => CoercedValue::Exact(other.clone()),
        },
        StorageClass::Decimal | StorageClass::Blob => CoercedValue::Exact(value.clone()),
        StorageClass::Text => match (ty, value) {
            (ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_), Value::Text(text)) => {
                CoercedValue::Exact(Value::Text(canonical_datetime(text, ty, zone)))
            }
            _ => CoercedValue::Exact(value.clone()),
        },
    }
}

/// Formats a datetime in the form that a column of type `ty` stores. If that form would lose precision, uses
/// one that still sorts correctly among the column's values.
fn canonical_datetime(text: &str, ty: &ColumnType, zone: SqlTimeZone) -> String {
    let Some(parsed) = parse_datetime(text) else { return text.to_owned() };
    let parsed = if matches!(ty, ColumnType::Timestamp(_)) { zone.local_to_utc(parsed) } else { parsed };
    let midnight = parsed.hour == 0 && parsed.minute == 0 && parsed.second == 0 && parsed.micros == 0;
    match ty {
        ColumnType::Date if midnight => parsed.format_date(),
        ColumnType::DateTime(fsp) | ColumnType::Timestamp(fsp) if parsed.round(*fsp) == parsed => {
            parsed.format(*fsp)
        }
        _ => parsed.format(if parsed.micros == 0 { 0 } else { 6 }),
    }
}

/// Returns the keys and key ranges to read for an access path and its arguments (without LIMIT and OFFSET),
/// in scan order. `zone` is the time zone of the arguments.
pub(crate) fn keys_and_ranges_to_read(
    table: &TableDef,
    path: AccessPath,
    arguments: &[ScanConstraintValue],
    zone: SqlTimeZone,
) -> Vec<KeyOrRange> {
    if path.by_key {
        return match arguments.first() {
            Some(ScanConstraintValue::One(Value::Bytes(key))) => {
                vec![KeyOrRange::Point(Key::copy_from_slice(key))]
            }
            _ => Vec::new(),
        };
    }
    let Some(index) = table.indexes.get(usize::from(path.index)) else {
        return vec![KeyOrRange::Range(index_range(table.id, ROW_INDEX))];
    };
    let id = if index.primary { ROW_INDEX } else { index.id };
    let equal = usize::from(path.equal);
    let mut prefixes = vec![index_prefix(table.id, id)];
    for position in 0..equal {
        let ty = &table.columns[index.columns[position]].ty;
        let nullable = path.null_mask >> position & 1 == 1;
        match arguments.get(position) {
            Some(ScanConstraintValue::One(value)) => {
                if !push_equality_key(value, (ty, zone), nullable, &mut prefixes[0]) {
                    return Vec::new();
                }
            }
            Some(ScanConstraintValue::Many(values)) => {
                let base = prefixes.swap_remove(0);
                for value in values {
                    let mut one = base.clone();
                    if push_equality_key(value, (ty, zone), false, &mut one) {
                        prefixes.push(one);
                    }
                }
                prefixes.sort();
                prefixes.dedup();
            }
            None => return Vec::new(),
        }
    }
    if path.low == 0 && path.high == 0 {
        let point = index.primary && equal == index.columns.len();
        let span = |prefix: Vec<u8>| match point {
            true => KeyOrRange::Point(prefix.into()),
            false => KeyOrRange::Range(prefix_range(prefix)),
        };
        let mut all: Vec<KeyOrRange> = prefixes.into_iter().map(span).collect();
        if path.descending {
            all.reverse();
        }
        return all;
    }
    let ty = &table.columns[index.columns[equal]].ty;
    range_from_bounds(&prefixes[0], (ty, zone), path, &arguments[equal..]).into_iter().collect()
}

/// Appends the encoding of `value` to `key`. Returns false if no column value can equal it.
pub(crate) fn push_equality_key(
    value: &Value,
    (ty, zone): (&ColumnType, SqlTimeZone),
    nullable: bool,
    key: &mut Vec<u8>,
) -> bool {
    match coerce_to_column(value, ty, zone) {
        CoercedValue::Null if nullable => push_key(&Value::Null, ty, None, key),
        CoercedValue::Exact(value) => push_key(&value, ty, None, key),
        CoercedValue::Null | CoercedValue::Above(_) | CoercedValue::BelowAll | CoercedValue::AboveAll => {
            return false;
        }
    }
    true
}

fn range_from_bounds(
    prefix: &[u8],
    (ty, zone): (&ColumnType, SqlTimeZone),
    path: AccessPath,
    arguments: &[ScanConstraintValue],
) -> Option<KeyOrRange> {
    let with = |value: &Value| {
        let mut key = prefix.to_vec();
        push_key(value, ty, None, &mut key);
        key
    };
    let one = |position: usize| match arguments.get(position) {
        Some(ScanConstraintValue::One(value)) => coerce_to_column(value, ty, zone),
        _ => CoercedValue::Null,
    };
    let mut not_null = prefix.to_vec();
    not_null.push(1);
    let start = match path.low {
        0 => not_null,
        included => match one(0) {
            CoercedValue::Null | CoercedValue::AboveAll => return None,
            CoercedValue::BelowAll => not_null,
            CoercedValue::Exact(value) if included == 1 => with(&value),
            CoercedValue::Exact(value) | CoercedValue::Above(value) => prefix_successor(&with(&value))?,
        },
    };
    let end = match path.high {
        0 => prefix_successor(prefix),
        included => match one(usize::from(path.low != 0)) {
            CoercedValue::Null | CoercedValue::BelowAll => return None,
            CoercedValue::AboveAll => prefix_successor(prefix),
            CoercedValue::Exact(value) if included != 1 => Some(with(&value)),
            CoercedValue::Exact(value) | CoercedValue::Above(value) => prefix_successor(&with(&value)),
        },
    };
    if end.as_ref().is_some_and(|end| *end <= start) {
        return None;
    }
    Some(KeyOrRange::Range(KeyRange { start: start.into(), end: end.map(Key::from) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_path_round_trips_through_bits() {
        let path = AccessPath {
            is_covering: true,
            reports_matches: true,
            index: 3,
            equal: 2,
            low: 1,
            high: 2,
            descending: true,
            limit: true,
            offset: true,
            by_key: false,
            in_position: 2,
            null_mask: 5,
        };
        assert_eq!(AccessPath::from_sqlite_idx_num(path.to_sqlite_idx_num()), path);
    }

    #[test]
    fn non_integer_bounds_round_in_the_correct_direction() {
        assert_eq!(coerce_to_integer(&Value::Double(1.5), false), CoercedValue::Above(Value::Int(1)));
        assert_eq!(coerce_to_integer(&Value::Double(-1.5), false), CoercedValue::Above(Value::Int(-2)));
        assert_eq!(coerce_to_integer(&Value::Double(-0.5), false), CoercedValue::Above(Value::Int(-1)));
        assert_eq!(
            coerce_to_integer(&Value::Text("15e2".into()), false),
            CoercedValue::Exact(Value::Int(1500))
        );
        assert_eq!(coerce_to_integer(&Value::Double(1e30), false), CoercedValue::AboveAll);
        assert_eq!(coerce_to_integer(&Value::Double(-1e30), false), CoercedValue::BelowAll);
        assert_eq!(coerce_to_integer(&Value::Double(0.0), false), CoercedValue::Exact(Value::Int(0)));
        let large = Value::Text(u64::MAX.to_string());
        assert_eq!(coerce_to_integer(&large, false), CoercedValue::AboveAll);
        assert_eq!(coerce_to_integer(&large, true), CoercedValue::Exact(large.clone()));
    }
}

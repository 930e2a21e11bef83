//! How a table is read: which index answers which constraints (decided once per prepared statement), and the
//! key ranges that come of it (made once per execution). No SQLite in here.

mod joined;

use node_sql_catalog::catalog::{IndexDef, TableDef};
use node_sql_catalog::convert::{integer_value, rounded_integer};
use node_sql_catalog::encoding::{ROW_INDEX, index_prefix, index_range, prefix_range, push_key, successor};
use node_sql_catalog::statistics::Statistics;
use node_sql_catalog::store::{Key, KeyRange};
use node_sql_types::numeric_order::decimal_parts;
use node_sql_types::temporal::parse_datetime;
use node_sql_types::types::{ColumnType, Storage, Value};
use node_sql_types::zone::Zone;

pub(crate) use self::joined::Joined;

/// A comparison that SQLite offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Eq,
    /// `IS value`: NULL equals NULL.
    Is,
    IsNull,
    Gt,
    Ge,
    Lt,
    Le,
    Limit,
    Offset,
    Other,
}

/// A constraint that SQLite offers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Constraint {
    /// Ordinal of the column; the number of columns for `_k`.
    pub(crate) column: usize,
    pub(crate) op: Op,
    pub(crate) usable: bool,
    /// It compares with the column's own collation.
    pub(crate) same_collation: bool,
    /// It is an IN whose values can be had at once.
    pub(crate) is_in: bool,
}

/// A term of ORDER BY.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OrderTerm {
    pub(crate) column: usize,
    pub(crate) descending: bool,
}

/// What was decided, as 31 bits that SQLite keeps for us.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AccessPath {
    /// Ordinal into the table's indexes; `ROWS` for a table with a hidden key.
    pub(crate) index: u8,
    /// How many leading columns are equal to something.
    pub(crate) equal: u8,
    /// 0 none, 1 included, 2 excluded.
    pub(crate) low: u8,
    pub(crate) high: u8,
    pub(crate) descending: bool,
    pub(crate) limit: bool,
    pub(crate) offset: bool,
    /// By `_k`.
    pub(crate) by_key: bool,
    /// The place of the IN among the equal columns, from 1.
    pub(crate) in_place: u8,
    /// Which equal columns may be NULL.
    pub(crate) null_mask: u8,
}

/// The index number of the rows of a table without a primary key.
pub(crate) const ROWS: u8 = u8::MAX;
const MAX_EQUAL: usize = 7;

impl AccessPath {
    pub(crate) fn to_bits(self) -> i32 {
        i32::from(self.index)
            | i32::from(self.equal) << 8
            | i32::from(self.low) << 12
            | i32::from(self.high) << 14
            | i32::from(self.descending) << 16
            | i32::from(self.limit) << 17
            | i32::from(self.offset) << 18
            | i32::from(self.by_key) << 19
            | i32::from(self.in_place) << 20
            | i32::from(self.null_mask & 0x7f) << 24
    }
    pub(crate) fn from_bits(bits: i32) -> Self {
        let field = |shift: i32, mask: i32| (bits >> shift & mask) as u8;
        Self {
            index: field(0, 255),
            equal: field(8, 15),
            low: field(12, 3),
            high: field(14, 3),
            descending: field(16, 1) == 1,
            limit: field(17, 1) == 1,
            offset: field(18, 1) == 1,
            by_key: field(19, 1) == 1,
            in_place: field(20, 15),
            null_mask: field(24, 127),
        }
    }
    /// Whether it leads to one entry of the index, if to any.
    pub(crate) fn is_one_of(self, index: &IndexDef) -> bool {
        index.unique && usize::from(self.equal) == index.columns.len() && self.null_mask == 0
    }
}

/// A decision for SQLite.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) path: AccessPath,
    /// Which constraints are passed to the scan, in this order.
    pub(crate) arguments: Vec<usize>,
    /// How many of them SQLite need not look at again.
    pub(crate) taken: usize,
    /// The rows come in the order asked for.
    pub(crate) ordered: bool,
    /// At most one row.
    pub(crate) single: bool,
    pub(crate) cost: f64,
    pub(crate) rows: f64,
    /// For EXPLAIN: the index's name and how it is used.
    pub(crate) label: String,
}

struct Candidate {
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

impl Candidate {
    /// Every row, by an index that answers nothing.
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
    /// With the cost of reading the rows, each in so many steps, and of sorting them where that is needed.
    fn costing(self, reach: f64, order: &[OrderTerm]) -> Self {
        let sorted = self.ordered || order.is_empty();
        let sort = if sorted { 0.0 } else { self.rows * self.rows.max(2.0).log2() * 0.5 };
        Self { cost: self.rows * reach + 4.0 + sort, ..self }
    }
}

/// Chooses the cheapest way for the constraints and the order.
pub(crate) fn choose(
    table: &TableDef,
    statistics: &Statistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
) -> Choice {
    let table_rows = statistics.rows_planned();
    let key_column = table.columns.len();
    let by_key = constraints.iter().position(|c| c.usable && c.op == Op::Eq && c.column == key_column);
    if let Some(place) = by_key {
        return Choice {
            path: AccessPath { by_key: true, index: ROWS, ..AccessPath::default() },
            arguments: vec![place],
            taken: 1,
            ordered: !constraints[place].is_in,
            single: !constraints[place].is_in,
            cost: 1.0,
            rows: 1.0,
            label: "row key".to_owned(),
        };
    }
    // The rows as they are: by the primary key, if there is one.
    let mut best = match table.primary() {
        Some(primary) if table.is_current(primary) => {
            consider(table, primary, 0, statistics, constraints, order)
        }
        Some(_) => Candidate::new(0, table_rows).costing(1.0, order),
        None => Candidate::new(ROWS, table_rows).costing(1.0, order),
    };
    for (place, index) in table
        .indexes
        .iter()
        .enumerate()
        .take(usize::from(ROWS))
        .filter(|(_, i)| !i.primary && i.is_ordered() && !i.invisible && table.is_current(i))
    {
        let candidate = consider(table, index, place as u8, statistics, constraints, order);
        let helps =
            !candidate.equal.is_empty() || candidate.has_range() || candidate.ordered && !order.is_empty();
        if helps && candidate.cost < best.cost {
            best = candidate;
        }
    }
    finish(table, best, statistics, constraints, order)
}

fn consider(
    table: &TableDef,
    index: &IndexDef,
    place: u8,
    statistics: &Statistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
) -> Candidate {
    let mut candidate = Candidate::new(place, statistics.rows_planned());
    let usable = |c: &Constraint, column: usize| c.usable && c.column == column && c.same_collation;
    for (k, &column) in index.columns.iter().enumerate().take(MAX_EQUAL) {
        if index.prefixes.get(k).copied().flatten().is_some() {
            break;
        }
        let equal = constraints
            .iter()
            .position(|c| usable(c, column) && matches!(c.op, Op::Eq | Op::Is | Op::IsNull));
        // SQLite would try every combination of what several lists have.
        let another_list = equal.is_some_and(|found| constraints[found].is_in)
            && candidate.equal.iter().any(|&i| constraints[i].is_in);
        if let Some(found) = equal.filter(|_| !another_list) {
            if constraints[found].op != Op::Eq {
                candidate.null_mask |= 1 << k;
            }
            candidate.equal.push(found);
            let guessed = candidate.rows / if k == 0 { 50.0 } else { 10.0 };
            candidate.rows = statistics.per_value(usize::from(place), k + 1).unwrap_or(guessed).max(1.0);
            continue;
        }
        for (i, c) in constraints.iter().enumerate().filter(|(_, c)| usable(c, column)) {
            match c.op {
                Op::Gt | Op::Ge if candidate.low.is_none() => candidate.low = Some(i),
                Op::Lt | Op::Le if candidate.high.is_none() => candidate.high = Some(i),
                _ => continue,
            }
            candidate.rows = (candidate.rows / 4.0).max(1.0);
        }
        break;
    }
    let whole = candidate.equal.len() == index.columns.len();
    if index.unique && whole && candidate.null_mask == 0 {
        candidate.unique = true;
        candidate.rows = 1.0;
    }
    let any_in = candidate.equal.iter().any(|&i| constraints[i].is_in);
    let (ordered, descending) = order_of(table, index, &candidate, constraints, order);
    candidate.ordered = ordered || candidate.unique && !any_in;
    candidate.descending = descending;
    candidate.costing(if index.primary { 1.0 } else { 3.0 }, order)
}

/// Whether the index gives the order asked for, and whether backwards. A column with an IN is not constant.
fn order_of(
    table: &TableDef,
    index: &IndexDef,
    candidate: &Candidate,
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
    // Entries of a unique index without NULLs do not go on with the primary key, but then they need not.
    if !index.primary
        && !index.unique
        && let Some(primary) = table.primary().filter(|primary| table.is_current(primary))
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

fn finish(
    table: &TableDef,
    candidate: Candidate,
    statistics: &Statistics,
    constraints: &[Constraint],
    order: &[OrderTerm],
) -> Choice {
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
        path.in_place = path.equal;
    }
    let mut arguments = candidate.equal.clone();
    if let Some(low) = candidate.low {
        arguments.push(low);
        path.low = if constraints[low].op == Op::Ge { 1 } else { 2 };
    }
    if let Some(high) = candidate.high {
        arguments.push(high);
        path.high = if constraints[high].op == Op::Le { 1 } else { 2 };
    }
    let ordered = candidate.ordered;
    // A LIMIT may be taken only if nothing else throws rows away or sorts them afterwards.
    let all_taken = constraints
        .iter()
        .enumerate()
        .all(|(i, c)| matches!(c.op, Op::Limit | Op::Offset) || arguments.contains(&i));
    if let Some(limit) = constraints.iter().position(|c| c.usable && c.op == Op::Limit)
        && all_taken
        && (order.is_empty() || ordered)
    {
        arguments.push(limit);
        path.limit = true;
        if let Some(offset) = constraints.iter().position(|c| c.usable && c.op == Op::Offset) {
            arguments.push(offset);
            path.offset = true;
        }
    }
    let single = candidate.unique && !candidate.equal.iter().any(|&i| constraints[i].is_in);
    let name = table.indexes.get(usize::from(path.index)).map_or("rows", |i| i.name.as_str());
    // Small tables are planned for as if they were larger, and shown as they are.
    let rows = match statistics.rows() {
        known @ 1.. if candidate.rows == statistics.rows_planned() => known as f64,
        _ => candidate.rows,
    };
    let label = format!(
        "{name} equal={}{}{}{}{}{} rows={:.0}",
        path.equal,
        if candidate.has_range() { " range" } else { "" },
        if path.in_place > 0 { " in" } else { "" },
        if ordered && !order.is_empty() { " ordered" } else { "" },
        if path.limit { " limit" } else { "" },
        if single { " single" } else { "" },
        rows,
    );
    Choice {
        single,
        ordered: ordered && !order.is_empty(),
        cost: candidate.cost,
        rows: candidate.rows,
        path,
        taken: arguments.len(),
        arguments,
        label,
    }
}

/// What to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Span {
    /// One row.
    Point(Key),
    /// Keys of rows or of index entries.
    Range(KeyRange),
}

/// A value of a comparison as the column's type has it.
#[derive(Clone, Debug, PartialEq)]
enum Fit {
    Null,
    Exact(Value),
    /// Between this value and the next.
    Above(Value),
    BelowAll,
    AboveAll,
}

/// An argument of a scan.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Argument {
    One(Value),
    Many(Vec<Value>),
}

/// `wide`: as far as `u64` goes.
fn fit_integer(value: &Value, wide: bool) -> Fit {
    let parts = match value {
        Value::Null => return Fit::Null,
        Value::Int(_) => return Fit::Exact(value.clone()),
        Value::Double(v) if v.is_nan() => return Fit::Null,
        Value::Double(v) => decimal_parts(format!("{v:e}").as_bytes()).0,
        other => decimal_parts(other.display().unwrap_or_default().as_bytes()).0,
    };
    let whole = parts.exponent.max(0) as usize;
    let exact = parts.digits.len() <= whole;
    let mut floor = parts.clone();
    floor.digits.truncate(whole);
    let mut integer = if parts.exponent > 37 { i128::MAX } else { rounded_integer(&floor) };
    if parts.exponent > 37 && parts.negative {
        integer = i128::MIN;
    } else if parts.negative && !exact {
        integer -= 1;
    }
    let most = if wide { i128::from(u64::MAX) } else { i128::from(i64::MAX) };
    match integer {
        ..=-1 if i64::try_from(integer).is_err() => Fit::BelowAll,
        _ if integer > most => Fit::AboveAll,
        _ if exact => Fit::Exact(integer_value(integer)),
        _ => Fit::Above(integer_value(integer)),
    }
}

fn fit(value: &Value, ty: &ColumnType, zone: Zone) -> Fit {
    if value.is_null() {
        return Fit::Null;
    }
    match ty.storage() {
        Storage::Integer => fit_integer(value, ty.is_wide()),
        Storage::Real => match value {
            Value::Text(text) => {
                let number = decimal_parts(text.as_bytes()).0;
                let digits: String = number.digits.iter().map(|d| char::from(b'0' + d)).collect();
                let sign = if number.negative { "-" } else { "" };
                Fit::Exact(Value::Double(
                    format!("{sign}0.{digits}0e{}", number.exponent).parse().unwrap_or(0.0),
                ))
            }
            other => Fit::Exact(other.clone()),
        },
        Storage::Decimal | Storage::Blob => Fit::Exact(value.clone()),
        Storage::Text => match (ty, value) {
            (ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_), Value::Text(text)) => {
                Fit::Exact(Value::Text(canonical_datetime(text, ty, zone)))
            }
            _ => Fit::Exact(value.clone()),
        },
    }
}

/// A date as a column of the type would have it, where it can; otherwise as it sorts among the column's.
fn canonical_datetime(text: &str, ty: &ColumnType, zone: Zone) -> String {
    let Some(parsed) = parse_datetime(text) else { return text.to_owned() };
    let parsed = if matches!(ty, ColumnType::Timestamp(_)) { zone.to_utc(parsed) } else { parsed };
    let midnight = parsed.hour == 0 && parsed.minute == 0 && parsed.second == 0 && parsed.micros == 0;
    match ty {
        ColumnType::Date if midnight => parsed.date_text(),
        ColumnType::DateTime(fsp) | ColumnType::Timestamp(fsp) if parsed.round(*fsp) == parsed => {
            parsed.text(*fsp)
        }
        _ => parsed.text(if parsed.micros == 0 { 0 } else { 6 }),
    }
}

/// The spans that a path and its arguments (without LIMIT and OFFSET) stand for, in the order to read them. `zone`: the
/// time zone of the arguments.
pub(crate) fn spans(table: &TableDef, path: AccessPath, arguments: &[Argument], zone: Zone) -> Vec<Span> {
    if path.by_key {
        return match arguments.first() {
            Some(Argument::One(Value::Bytes(key))) => vec![Span::Point(Key::copy_from_slice(key))],
            _ => Vec::new(),
        };
    }
    let Some(index) = table.indexes.get(usize::from(path.index)) else {
        return vec![Span::Range(index_range(table.id, ROW_INDEX))];
    };
    let id = if index.primary { ROW_INDEX } else { index.id };
    let equal = usize::from(path.equal);
    let mut prefixes = vec![index_prefix(table.id, id)];
    for place in 0..equal {
        let ty = &table.columns[index.columns[place]].ty;
        let nullable = path.null_mask >> place & 1 == 1;
        match arguments.get(place) {
            Some(Argument::One(value)) => {
                if !push_equal(value, (ty, zone), nullable, &mut prefixes[0]) {
                    return Vec::new();
                }
            }
            Some(Argument::Many(values)) => {
                let base = prefixes.swap_remove(0);
                for value in values {
                    let mut one = base.clone();
                    if push_equal(value, (ty, zone), false, &mut one) {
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
            true => Span::Point(prefix.into()),
            false => Span::Range(prefix_range(prefix)),
        };
        let mut all: Vec<Span> = prefixes.into_iter().map(span).collect();
        if path.descending {
            all.reverse();
        }
        return all;
    }
    let ty = &table.columns[index.columns[equal]].ty;
    bounded(&prefixes[0], (ty, zone), path, &arguments[equal..]).into_iter().collect()
}

/// Appends what equals the value to a key; false: nothing does.
pub(crate) fn push_equal(
    value: &Value,
    (ty, zone): (&ColumnType, Zone),
    nullable: bool,
    key: &mut Vec<u8>,
) -> bool {
    match fit(value, ty, zone) {
        Fit::Null if nullable => push_key(&Value::Null, ty, None, key),
        Fit::Exact(value) => push_key(&value, ty, None, key),
        Fit::Null | Fit::Above(_) | Fit::BelowAll | Fit::AboveAll => return false,
    }
    true
}

fn bounded(
    prefix: &[u8],
    (ty, zone): (&ColumnType, Zone),
    path: AccessPath,
    arguments: &[Argument],
) -> Option<Span> {
    let with = |value: &Value| {
        let mut key = prefix.to_vec();
        push_key(value, ty, None, &mut key);
        key
    };
    let one = |place: usize| match arguments.get(place) {
        Some(Argument::One(value)) => fit(value, ty, zone),
        _ => Fit::Null,
    };
    let mut not_null = prefix.to_vec();
    not_null.push(1);
    let start = match path.low {
        0 => not_null,
        included => match one(0) {
            Fit::Null | Fit::AboveAll => return None,
            Fit::BelowAll => not_null,
            Fit::Exact(value) if included == 1 => with(&value),
            Fit::Exact(value) | Fit::Above(value) => successor(&with(&value))?,
        },
    };
    let end = match path.high {
        0 => successor(prefix),
        included => match one(usize::from(path.low != 0)) {
            Fit::Null | Fit::BelowAll => return None,
            Fit::AboveAll => successor(prefix),
            Fit::Exact(value) if included != 1 => Some(with(&value)),
            Fit::Exact(value) | Fit::Above(value) => successor(&with(&value)),
        },
    };
    if end.as_ref().is_some_and(|end| *end <= start) {
        return None;
    }
    Some(Span::Range(KeyRange { start: start.into(), end: end.map(Key::from) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_survives_its_bits() {
        let path = AccessPath {
            index: 3,
            equal: 2,
            low: 1,
            high: 2,
            descending: true,
            limit: true,
            offset: true,
            by_key: false,
            in_place: 2,
            null_mask: 5,
        };
        assert_eq!(AccessPath::from_bits(path.to_bits()), path);
    }

    #[test]
    fn numbers_that_no_integer_equals_bound_a_range_from_the_right_side() {
        assert_eq!(fit_integer(&Value::Double(1.5), false), Fit::Above(Value::Int(1)));
        assert_eq!(fit_integer(&Value::Double(-1.5), false), Fit::Above(Value::Int(-2)));
        assert_eq!(fit_integer(&Value::Double(-0.5), false), Fit::Above(Value::Int(-1)));
        assert_eq!(fit_integer(&Value::Text("15e2".into()), false), Fit::Exact(Value::Int(1500)));
        assert_eq!(fit_integer(&Value::Double(1e30), false), Fit::AboveAll);
        assert_eq!(fit_integer(&Value::Double(-1e30), false), Fit::BelowAll);
        assert_eq!(fit_integer(&Value::Double(0.0), false), Fit::Exact(Value::Int(0)));
        let large = Value::Text(u64::MAX.to_string());
        assert_eq!(fit_integer(&large, false), Fit::AboveAll);
        assert_eq!(fit_integer(&large, true), Fit::Exact(large.clone()));
    }
}

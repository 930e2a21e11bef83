//! Computes the keys and key ranges that an access path reads for the values of one execution.

use node_sql_types::numeric_order::decimal_parts;
use node_sql_types::temporal::{DateTime, parse_datetime};
use node_sql_types::time_zone::{SqlTimeZone, parse_with_offset};
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_store_api::keys::{ROW_INDEX, index_prefix, index_range, prefix_range, prefix_successor};
use node_store_api::row_store::{Key, KeyRange};
use node_tables::column_conversion::{integer_value, rounded_integer};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::push_key;
use node_tables::multi_valued::search_keys;

use super::keyset::KeysetBounds;
use super::prefix_keys::possible_keys;
use super::{AccessPath, ROWS_BY_HIDDEN_KEY, primary_key_extension};

/// An IN list is left to SQLite if its combinations with the earlier lists would be more than this.
const COMBINATIONS_MAX: usize = 10_000;

/// A key or key range to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyOrRange {
    /// One row.
    Point(Key),
    /// A range of row keys or index entries.
    Range(KeyRange),
    /// A range that is read one group of equal leading key parts at a time, with the first part that can vary.
    Groups(KeyRange, usize),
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
    let parsed = match ty {
        ColumnType::Timestamp(_) => {
            let instant = parse_with_offset(text).map(|(utc, _)| utc);
            instant.or_else(|| parse_datetime(text).map(|local| zone.local_to_utc(local)))
        }
        _ => parse_datetime(text),
    };
    let Some(parsed) = parsed else { return text.to_owned() };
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
/// in scan order. `zone` is the time zone of the arguments. Shortens the path if it cannot use all of them.
pub(crate) fn keys_and_ranges_to_read(
    table: &TableDef,
    path: &mut AccessPath,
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
    let element_keys = array_element_keys(table, index, *path, arguments);
    if path.searches_array && element_keys.is_none() {
        *path = AccessPath { index: ROWS_BY_HIDDEN_KEY, equal: 0, searches_array: false, ..*path };
        return vec![KeyOrRange::Range(index_range(table.id, ROW_INDEX))];
    }

    let column_at =
        |position| index.columns.get(position).copied().or_else(|| primary_key_extension(table, index));
    let part_at = |position: usize| KeyPart {
        ty: &table.columns[column_at(position).expect("the path has no more parts than its index")].ty,
        length: index.prefix_length(position),
        zone,
    };
    let mut prefixes = vec![index_prefix(table.id, if index.primary { ROW_INDEX } else { index.id })];
    for (position, argument) in (0..path.equal).zip(arguments) {
        let (part, nullable) = (part_at(position.into()), path.null_mask >> position & 1 == 1);
        if let Some(keys) = element_keys.as_ref().filter(|_| position + 1 == path.equal) {
            if prefixes.len() > 1 && prefixes.len() * keys.len() > COMBINATIONS_MAX {
                path.equal = position;
                break;
            }
            prefixes = prefixes
                .iter()
                .flat_map(|prefix| keys.iter().map(move |key| [&prefix[..], key].concat()))
                .collect();
            continue;
        }
        let values = match argument {
            ScanConstraintValue::One(value) if part.length.is_none() => {
                prefixes.retain_mut(|prefix| push_equality_key(value, (part.ty, zone), nullable, prefix));
                continue;
            }
            ScanConstraintValue::One(value) => std::slice::from_ref(value),
            ScanConstraintValue::Many(values) => values,
        };
        if prefixes.len() > 1 && prefixes.len() * values.len() > COMBINATIONS_MAX {
            (path.equal, path.low, path.high) = (position, 0, 0);
            break;
        }
        let keys = part.keys_equal_to(values, nullable);
        let combinations =
            prefixes.iter().flat_map(|prefix| keys.iter().map(move |keys| (&prefix[..], keys)));
        if keys.iter().any(|[first, last]| first != last) {
            (path.equal, path.low, path.high) = (position, 1, 1);
            let ranges = combinations.map(|(prefix, [first, last])| KeyRange {
                start: [prefix, first].concat().into(),
                ..prefix_range([prefix, last].concat())
            });
            return ranges.map(KeyOrRange::Range).collect();
        }
        prefixes = combinations.map(|(prefix, [key, _])| [prefix, key].concat()).collect();
    }
    if path.descending {
        prefixes.reverse();
    }
    let equal = usize::from(path.equal);
    if index.primary && equal == index.columns.len() {
        return prefixes.into_iter().map(|key| KeyOrRange::Point(key.into())).collect();
    }
    let keyset = path
        .keyset_argument
        .and_then(|at| KeysetBounds::new(table, index, equal, arguments.get(usize::from(at))?, zone));
    let mut ranges = Vec::with_capacity(prefixes.len());
    let has_groups = path.loose.is_some() || path.reversed_parts != 0;
    for prefix in prefixes {
        let prefix_len = prefix.len();
        let mut parts = match path.low + path.high {
            0 => [Some(prefix_range(prefix)), None],
            _ => ranges_from_bounds(&prefix, part_at(equal), *path, &arguments[equal..]),
        };
        // With mixed directions, the first part that varies decides the order of the ranges.
        if path.descending != (path.reversed_parts >> equal & 1 == 1) {
            parts.reverse();
        }
        let narrow = |range| match &keyset {
            Some(keyset) => keyset.narrow(&range, prefix_len),
            None => Some(range),
        };
        let span = |range| if has_groups { KeyOrRange::Groups(range, 0) } else { KeyOrRange::Range(range) };
        ranges.extend(parts.into_iter().flatten().filter_map(narrow).map(span));
    }
    ranges
}

/// Returns the key parts that a search in a multi-valued index looks for, unless it has to scan the table.
fn array_element_keys(
    table: &TableDef,
    index: &IndexDef,
    path: AccessPath,
    arguments: &[ScanConstraintValue],
) -> Option<Vec<Vec<u8>>> {
    let part = path.searches_array.then(|| usize::from(path.equal) - 1)?;
    let ScanConstraintValue::One(candidates) = &arguments[part] else { return None };
    search_keys(candidates, table.columns[index.columns[part]].array_element.as_ref()?)
}

/// A column of an index, and the time zone of the values that it is compared with.
#[derive(Clone, Copy)]
struct KeyPart<'a> {
    ty: &'a ColumnType,
    /// The prefix length, if the index holds only a prefix of the column.
    length: Option<u32>,
    zone: SqlTimeZone,
}

impl KeyPart<'_> {
    /// Returns the sorted, disjoint intervals of encoded values in which rows that equal one of `values` are.
    fn keys_equal_to(self, values: &[Value], nullable: bool) -> Vec<[Vec<u8>; 2]> {
        let interval = |value| match coerce_to_column(value, self.ty, self.zone) {
            CoercedValue::Null if nullable => Some(possible_keys(&Value::Null, self.ty, None)),
            CoercedValue::Exact(value) => Some(possible_keys(&value, self.ty, self.length)),
            _ => None,
        };
        let mut intervals: Vec<_> = values.iter().filter_map(interval).collect();
        intervals.sort();
        intervals.dedup_by(|[first, last], [_, earlier_last]| {
            let overlaps = first <= earlier_last;
            if overlaps && last > earlier_last {
                std::mem::swap(last, earlier_last);
            }
            overlaps
        });
        intervals
    }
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

/// Returns the ranges between the bounds, in ascending order. There are two if the lower bound of a TIMESTAMP is in a
/// repeated hour, whose second occurrence starts with smaller local times.
fn ranges_from_bounds(
    prefix: &[u8],
    part: KeyPart<'_>,
    path: AccessPath,
    arguments: &[ScanConstraintValue],
) -> [Option<KeyRange>; 2] {
    let Some(whole) = range_from_bounds(prefix, part, path, arguments) else { return [None, None] };
    let repetition = match (part.ty, arguments.first()) {
        (ColumnType::Timestamp(_), Some(ScanConstraintValue::One(Value::Text(low))))
            if path.low != 0 && part.zone.is_named() =>
        {
            parse_datetime(low).and_then(|low| part.zone.repetition(low))
        }
        _ => None,
    };
    let Some((change, again)) = repetition else { return [Some(whole), None] };
    let start_at = |utc: DateTime, low| {
        let (part, path) = (KeyPart { zone: SqlTimeZone::UTC, ..part }, AccessPath { low, high: 0, ..path });
        let bound = ScanConstraintValue::One(Value::Text(utc.format(6)));
        let start = range_from_bounds(prefix, part, path, &[bound])?.start;
        whole.end.as_ref().is_none_or(|end| start < *end).then_some(start)
    };
    [
        Some(KeyRange { start: whole.start.clone(), end: start_at(change, 1).or_else(|| whole.end.clone()) }),
        start_at(again, path.low).map(|start| KeyRange { start, end: whole.end.clone() }),
    ]
}

fn range_from_bounds(
    prefix: &[u8],
    KeyPart { ty, length, zone }: KeyPart<'_>,
    path: AccessPath,
    arguments: &[ScanConstraintValue],
) -> Option<KeyRange> {
    let [first_key, last_key] =
        [0, 1].map(|end| move |value: &Value| [prefix, &possible_keys(value, ty, length)[end]].concat());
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
            CoercedValue::Exact(value) if included == 1 => first_key(&value),
            CoercedValue::Exact(value) | CoercedValue::Above(value) => prefix_successor(&last_key(&value))?,
        },
    };
    let end = match path.high {
        0 => prefix_successor(prefix),
        included => match one(usize::from(path.low != 0)) {
            CoercedValue::Null | CoercedValue::BelowAll => return None,
            CoercedValue::AboveAll => prefix_successor(prefix),
            CoercedValue::Exact(value) if included != 1 => Some(first_key(&value)),
            CoercedValue::Exact(value) | CoercedValue::Above(value) => prefix_successor(&last_key(&value)),
        },
    };
    if end.as_ref().is_some_and(|end| *end <= start) {
        return None;
    }
    Some(KeyRange { start: start.into(), end: end.map(Key::from) })
}

#[cfg(test)]
mod tests {
    use super::*;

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

//! Keys and row values as bytes.
//!
//! A key is `table id (4, big-endian) ‖ index id (2) ‖ columns`; each column is one byte (0 NULL, 1 not, 2 an integer above
//! `i64::MAX`) and then bytes that sort as the column's values do. Keys are not read back: a row's value holds every column,
//! with the text that was written even where the key holds only its weights.
//!
//! An entry of a unique index without a NULL has the row's key as its value. Of any other index the key goes
//! on with the row's own columns (its key after the index id), or with their hash where it would be longer than the store
//! takes, and the value is the row's key too.
//!
//! A row's value is a version byte, then `(column id, tagged value)` in the order of the columns: a column that
//! is not there was added later (see [`ColumnDef::added_with`]), one that is not in the definition was dropped.

use std::borrow::Cow;

use bytes::Bytes;
use node_core::storable::KEY_BYTES_MAX;
use node_sql_types::collation::{Comparison, push_weights};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::numeric_order::{leading_double, push_decimal_key, time_micros};
use node_sql_types::types::{ColumnType, Storage, Value, format_double};
use sha2::{Digest, Sha256};

use crate::catalog::{ColumnDef, IndexDef, TableDef};
use crate::convert::integer_value;
use crate::fulltext;
use crate::store::{Key, KeyRange};

/// The index id of the rows themselves.
pub const ROW_INDEX: u32 = 1;
const ROW_VERSION: u8 = 1;
/// The length of what tables and indexes are told apart by.
pub const PREFIX: usize = 6;

const TAG_NULL: u8 = 0;
const TAG_INT: u8 = 1;
const TAG_DOUBLE: u8 = 3;
const TAG_TEXT: u8 = 4;
const TAG_BYTES: u8 = 5;
/// Not in stored rows.
const TAG_UNSIGNED: u8 = 6;

/// Begins a key.
pub fn index_prefix(table: u32, index: u32) -> Vec<u8> {
    let mut key = Vec::with_capacity(32);
    key.extend_from_slice(&table.to_be_bytes());
    // Index ids are given out below 2^16 (`ddl` refuses more).
    key.extend_from_slice(&(index as u16).to_be_bytes());
    key
}

/// The smallest byte string above every one that begins with `prefix`; `None` if there is none.
pub fn successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut next = prefix.to_vec();
    while let Some(last) = next.last_mut() {
        if *last == u8::MAX {
            next.pop();
        } else {
            *last += 1;
            return Some(next);
        }
    }
    None
}

/// Every key that begins with `prefix`.
pub fn prefix_range(prefix: Vec<u8>) -> KeyRange {
    let end = successor(&prefix).map(Key::from);
    KeyRange { start: Key::from(prefix), end }
}

/// Every key of an index.
pub fn index_range(table: u32, index: u32) -> KeyRange {
    prefix_range(index_prefix(table, index))
}

/// Every key of a table.
pub fn table_range(table: u32) -> KeyRange {
    prefix_range(table.to_be_bytes().to_vec())
}

pub(crate) fn push_escaped(bytes: &[u8], out: &mut Vec<u8>) {
    for &byte in bytes {
        out.push(byte);
        if byte == 0 {
            out.push(0xff);
        }
    }
    out.extend_from_slice(&[0, 0]);
}

fn push_integer(value: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(&((value as u64) ^ (1 << 63)).to_be_bytes());
}

fn cut(text: &str, prefix: Option<u32>) -> &str {
    let Some(characters) = prefix else { return text };
    text.char_indices().nth(characters as usize).map_or(text, |(at, _)| &text[..at])
}

/// Appends a column's value to a key. The value has the storage class of the type (see [`node_sql_types::types`]), or
/// is text where a comparison has it so.
pub fn push_key(value: &Value, ty: &ColumnType, prefix: Option<u32>, out: &mut Vec<u8>) {
    if value.is_null() {
        out.push(0);
        return;
    }
    out.push(1);
    match ty.storage() {
        Storage::Integer => {
            let integer = match value {
                Value::Int(v) => *v,
                Value::UInt(v) => i64::try_from(*v).unwrap_or(i64::MAX),
                Value::Double(v) => *v as i64,
                Value::Text(digits) => {
                    out.pop();
                    out.push(2);
                    out.extend_from_slice(&digits.parse::<u64>().unwrap_or(u64::MAX).to_be_bytes());
                    return;
                }
                Value::Bytes(_) | Value::Null => 0,
            };
            push_integer(integer, out);
        }
        Storage::Real => {
            let number = match value {
                Value::Double(v) => *v,
                Value::Int(v) => *v as f64,
                Value::UInt(v) => *v as f64,
                Value::Text(_) | Value::Bytes(_) | Value::Null => 0.0,
            };
            // Both zeros are equal.
            let bits = if number == 0.0 { 0 } else { number.to_bits() };
            let ordered = if bits >> 63 == 1 { !bits } else { bits ^ (1 << 63) };
            out.extend_from_slice(&ordered.to_be_bytes());
        }
        Storage::Decimal => push_decimal_key(value.text().as_bytes(), out),
        Storage::Blob => match value {
            Value::Bytes(bytes) => {
                push_escaped(&bytes[..bytes.len().min(prefix.map_or(usize::MAX, |p| p as usize))], out)
            }
            other => push_escaped(other.text().as_bytes(), out),
        },
        Storage::Text => {
            let text = value.text();
            if matches!(ty, ColumnType::Time(_)) {
                return push_integer(time_micros(text.as_bytes()), out);
            }
            let comparison = ty.collation().map_or(Comparison::Binary, |c| c.info().comparison);
            let text = cut(&text, prefix);
            if comparison == Comparison::Binary {
                push_escaped(text.as_bytes(), out);
            } else {
                let mut weights = Vec::with_capacity(text.len() + 2);
                push_weights(comparison, text.as_bytes(), &mut weights);
                push_escaped(&weights, out);
            }
        }
    }
}

/// The columns of an index of a row; true if one of them is NULL.
pub(crate) fn push_index_columns(
    table: &TableDef,
    index: &IndexDef,
    row: &[Value],
    out: &mut Vec<u8>,
) -> bool {
    let mut null = false;
    for (place, &column) in index.columns.iter().enumerate() {
        null |= row[column].is_null();
        let prefix = index.prefixes.get(place).copied().flatten();
        push_key(&row[column], &table.columns[column].ty, prefix, out);
    }
    null
}

/// The key of a row of a table with a primary key.
pub fn row_key(table: &TableDef, primary: &IndexDef, row: &[Value]) -> Key {
    let mut key = index_prefix(table.id, ROW_INDEX);
    push_index_columns(table, primary, row, &mut key);
    key.into()
}

/// The key of a row of a table without one.
pub fn hidden_row_key(table: u32, number: u64) -> Key {
    let mut key = index_prefix(table, ROW_INDEX);
    key.extend_from_slice(&number.to_be_bytes());
    key.into()
}

/// The number in a hidden key.
pub fn hidden_row_number(key: &[u8]) -> Option<u64> {
    key.get(PREFIX..).and_then(|rest| rest.try_into().ok()).map(u64::from_be_bytes)
}

/// An index entry of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: Key,
    /// True if the key may be there once only: another row's entry with it is a duplicate.
    pub unique: bool,
}

/// All entries of a row in a secondary index.
pub fn index_entries(table: &TableDef, index: &IndexDef, row: &[Value], row_key: &Key) -> Vec<Entry> {
    match (index.fulltext, index.spatial) {
        (true, _) => fulltext::entries(table, index, row, row_key),
        (_, true) => Vec::new(),
        _ => vec![index_entry(table, index, row, row_key)],
    }
}

/// A row's entry in a secondary index, other than of its words.
pub fn index_entry(table: &TableDef, index: &IndexDef, row: &[Value], row_key: &Key) -> Entry {
    let mut key = index_prefix(table.id, index.id);
    let null = push_index_columns(table, index, row, &mut key);
    let unique = index.unique && !null;
    if !unique {
        let tail = row_key.get(PREFIX..).unwrap_or_default();
        // What would be too long with it ends with its hash: then equal values are not in the order of the rows' keys.
        match key.len() + tail.len() > KEY_BYTES_MAX {
            true => key.extend_from_slice(&Sha256::digest(tail)),
            false => key.extend_from_slice(tail),
        }
    }
    Entry { key: key.into(), unique }
}

fn push_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push((value as u8) | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn take_varint(bytes: &[u8], at: &mut usize) -> Option<u64> {
    // Nearly all are that short.
    if let Some(&byte) = bytes.get(*at)
        && byte < 0x80
    {
        *at += 1;
        return Some(u64::from(byte));
    }
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.get(*at)?;
        *at += 1;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn push_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(TAG_NULL),
        Value::Int(v) => {
            out.push(TAG_INT);
            push_varint(((v << 1) ^ (v >> 63)) as u64, out);
        }
        Value::UInt(v) => {
            // Larger ones are text.
            out.push(TAG_INT);
            push_varint(v << 1, out);
        }
        Value::Double(v) => {
            out.push(TAG_DOUBLE);
            out.extend_from_slice(&v.to_be_bytes());
        }
        Value::Text(v) => {
            out.push(TAG_TEXT);
            push_varint(v.len() as u64, out);
            out.extend_from_slice(v.as_bytes());
        }
        Value::Bytes(v) => {
            out.push(TAG_BYTES);
            push_varint(v.len() as u64, out);
            out.extend_from_slice(v);
        }
    }
}

/// Values as they are, one after the other.
pub fn push_values<'a>(values: impl IntoIterator<Item = &'a Value>, out: &mut Vec<u8>) {
    for value in values {
        if let Value::UInt(number) = value {
            out.push(TAG_UNSIGNED);
            push_varint(*number, out);
        } else {
            push_value(value, out);
        }
    }
}

/// What [`push_values`] has written; `None` if it is damaged.
pub fn take_values(bytes: &[u8]) -> Option<Vec<Value>> {
    let (mut at, mut values) = (0, Vec::new());
    while at < bytes.len() {
        values.push(if bytes[at] == TAG_UNSIGNED {
            at += 1;
            Value::UInt(take_varint(bytes, &mut at)?)
        } else {
            take_cell(bytes, &mut at)?.value()
        });
    }
    Some(values)
}

/// A row's value.
pub fn encode_row(table: &TableDef, row: &[Value]) -> Bytes {
    let mut out = Vec::with_capacity(16 + row.len() * 12);
    out.push(ROW_VERSION);
    for (column, value) in table.columns.iter().zip(row) {
        push_varint(u64::from(column.id), &mut out);
        push_value(value, &mut out);
    }
    out.into()
}

/// A value that is not copied: one inside a row, or an argument of a function.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cell<'a> {
    Null,
    Int(i64),
    Double(f64),
    /// UTF-8 unless the row is damaged.
    Text(&'a [u8]),
    Bytes(&'a [u8]),
}

impl Cell<'_> {
    /// A copy.
    pub fn value(self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Int(v) => Value::Int(v),
            Self::Double(v) => Value::Double(v),
            Self::Text(v) => Value::Text(String::from_utf8_lossy(v).into_owned()),
            Self::Bytes(v) => Value::Bytes(v.to_vec()),
        }
    }
}

fn damaged() -> SqlError {
    SqlError::internal("a stored row is damaged")
}

fn take_cell<'a>(bytes: &'a [u8], at: &mut usize) -> Option<Cell<'a>> {
    let tag = *bytes.get(*at)?;
    *at += 1;
    Some(match tag {
        TAG_NULL => Cell::Null,
        TAG_INT => {
            let zigzag = take_varint(bytes, at)?;
            Cell::Int(((zigzag >> 1) as i64) ^ -((zigzag & 1) as i64))
        }
        TAG_DOUBLE => {
            let raw = bytes.get(*at..*at + 8)?.try_into().ok()?;
            *at += 8;
            Cell::Double(f64::from_be_bytes(raw))
        }
        TAG_TEXT | TAG_BYTES => {
            let length = usize::try_from(take_varint(bytes, at)?).ok()?;
            let end = at.checked_add(length)?;
            let body = bytes.get(*at..end)?;
            *at = end;
            if tag == TAG_TEXT { Cell::Text(body) } else { Cell::Bytes(body) }
        }
        _ => return None,
    })
}

fn skip_cell(bytes: &[u8], at: &mut usize) -> Option<()> {
    let tag = *bytes.get(*at)?;
    *at += 1;
    let length = match tag {
        TAG_NULL => 0,
        TAG_INT => take_varint(bytes, at).map(|_| 0)?,
        TAG_DOUBLE => 8,
        TAG_TEXT | TAG_BYTES => usize::try_from(take_varint(bytes, at)?).ok()?,
        _ => return None,
    };
    *at = at.checked_add(length).filter(|end| *end <= bytes.len())?;
    Some(())
}

/// A stored row without the values of dropped columns.
pub(crate) fn retain_columns(table: &TableDef, row: &[u8]) -> SqlResult<Bytes> {
    if row.first() != Some(&ROW_VERSION) {
        return Err(damaged());
    }
    let (mut out, mut at) = (Vec::with_capacity(row.len()), 1);
    out.push(ROW_VERSION);
    while at < row.len() {
        let start = at;
        let id = take_varint(row, &mut at).ok_or_else(damaged)?;
        skip_cell(row, &mut at).ok_or_else(damaged)?;
        if table.columns.iter().any(|column| u64::from(column.id) == id) {
            out.extend_from_slice(&row[start..at]);
        }
    }
    Ok(out.into())
}

/// Where the columns of a row begin, as far as anybody has asked.
#[derive(Default)]
pub struct Located {
    /// 0: not stored, or further on.
    offsets: Vec<u32>,
    at: usize,
    next: usize,
}

impl Located {
    /// Goes on to another row of a table with so many columns.
    pub fn begin(&mut self, columns: usize) {
        self.offsets.clear();
        self.offsets.resize(columns, 0);
        (self.at, self.next) = (0, 0);
    }

    /// Where a column begins; 0: it is not stored.
    pub fn find(&mut self, columns: &[ColumnDef], bytes: &[u8], column: usize) -> SqlResult<u32> {
        if self.at == 0 {
            if bytes.first() != Some(&ROW_VERSION) {
                return Err(damaged());
            }
            self.at = 1;
        }
        while self.offsets[column] == 0 && self.at < bytes.len() {
            self.step(columns, bytes).ok_or_else(damaged)?;
        }
        Ok(self.offsets[column])
    }

    fn step(&mut self, columns: &[ColumnDef], bytes: &[u8]) -> Option<()> {
        let id = take_varint(bytes, &mut self.at)?;
        let here = u32::try_from(self.at).ok()?;
        skip_cell(bytes, &mut self.at)?;
        let is_it = |i: usize| columns.get(i).is_some_and(|c| u64::from(c.id) == id);
        let place = if is_it(self.next) { Some(self.next) } else { (0..columns.len()).find(|&i| is_it(i)) };
        if let Some(place) = place {
            self.offsets[place] = here;
            self.next = place + 1;
        }
        Some(())
    }
}

/// The cell at an offset of [`Located`].
pub fn cell_at(bytes: &[u8], offset: u32) -> Option<Cell<'_>> {
    let mut at = offset as usize;
    take_cell(bytes, &mut at)
}

/// The same as it is stored.
pub fn cell_bytes(bytes: &[u8], offset: u32) -> Option<&[u8]> {
    let mut end = offset as usize;
    take_cell(bytes, &mut end)?;
    bytes.get(offset as usize..end)
}

/// The value of a column in rows older than it.
pub fn value_before(column: &ColumnDef) -> Value {
    let Some(text) = &column.added_with else { return Value::Null };
    match column.ty.storage() {
        Storage::Integer => integer_value(text.parse().unwrap_or(0)),
        Storage::Real => Value::Double(text.parse().unwrap_or(0.0)),
        Storage::Decimal | Storage::Text => Value::Text(text.clone()),
        Storage::Blob => Value::Bytes(text.clone().into_bytes()),
    }
}

/// A row as values.
///
/// # Errors
///
/// 1105 for bytes that are no row.
pub fn decode_row(table: &TableDef, bytes: &[u8]) -> SqlResult<Vec<Value>> {
    let mut located = Located::default();
    located.begin(table.columns.len());
    let cell = |(place, column)| match located.find(&table.columns, bytes, place)? {
        0 => Ok(value_before(column)),
        offset => cell_at(bytes, offset).map(Cell::value).ok_or_else(damaged),
    };
    table.columns.iter().enumerate().map(cell).collect()
}

/// What they are in the form that a function wants, `None` for NULL.
impl<'a> Cell<'a> {
    pub fn bytes(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Text(bytes) | Self::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
            other => other.text().map(|text| Cow::Owned(text.into_owned().into_bytes())),
        }
    }
    pub fn text(self) -> Option<Cow<'a, str>> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => Cow::Owned(value.to_string()),
            Self::Double(value) => Cow::Owned(format_double(value)),
            Self::Text(bytes) | Self::Bytes(bytes) => String::from_utf8_lossy(bytes),
        })
    }
    pub fn double(self) -> Option<f64> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => value as f64,
            Self::Double(value) => value,
            Self::Text(bytes) | Self::Bytes(bytes) => leading_double(&String::from_utf8_lossy(bytes)),
        })
    }
    /// As an integer: rounded if it is a number, the leading digits of a string.
    pub fn int(self) -> Option<i64> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => value,
            Self::Double(value) => value.round_ties_even() as i64,
            Self::Text(bytes) | Self::Bytes(bytes) => {
                let text = String::from_utf8_lossy(bytes);
                let whole = text.trim().parse::<i64>();
                whole.unwrap_or_else(|_| leading_double(&text).round() as i64)
            }
        })
    }
}

impl<'a> From<&'a Value> for Cell<'a> {
    fn from(value: &'a Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Int(v) => Self::Int(*v),
            Value::UInt(v) => Self::Int(i64::try_from(*v).unwrap_or(i64::MAX)),
            Value::Double(v) => Self::Double(*v),
            Value::Text(v) => Self::Text(v.as_bytes()),
            Value::Bytes(v) => Self::Bytes(v),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use node_sql_types::collation::Collation;

    fn key(value: &Value, ty: &ColumnType) -> Vec<u8> {
        let mut out = Vec::new();
        push_key(value, ty, None, &mut out);
        out
    }

    /// A table without indexes, its columns numbered.
    fn table(name: &str, mut columns: Vec<ColumnDef>) -> TableDef {
        for (column, id) in columns.iter_mut().zip(1..) {
            column.id = id;
        }
        TableDef {
            id: 1,
            database: "test".to_owned(),
            name: name.to_owned(),
            engine: "InnoDB".to_owned(),
            version: 1,
            next_column_id: columns.len() as u32 + 1,
            next_index_id: 2,
            columns,
            ..TableDef::default()
        }
    }

    proptest! {
        #[test]
        fn integer_keys_sort_as_integers(a: i64, b: i64) {
            let ty = ColumnType::BIGINT;
            prop_assert_eq!(key(&Value::Int(a), &ty).cmp(&key(&Value::Int(b), &ty)), a.cmp(&b));
        }
        #[test]
        fn double_keys_sort_as_doubles(a in -1e300..1e300_f64, b in -1e300..1e300_f64) {
            let ty = ColumnType::DOUBLE;
            prop_assert_eq!(Some(key(&Value::Double(a), &ty).cmp(&key(&Value::Double(b), &ty))), a.partial_cmp(&b));
        }
        #[test]
        fn composite_text_keys_sort_column_by_column(a: (String, String), b: (String, String)) {
            let ty = ColumnType::VarChar { length: 100, collation: Collation::by_name("utf8mb4_0900_bin").expect("known") };
            let both = |p: &(String, String)| {
                let mut out = key(&Value::Text(p.0.clone()), &ty);
                out.extend(key(&Value::Text(p.1.clone()), &ty));
                out
            };
            prop_assert_eq!(both(&a).cmp(&both(&b)), a.cmp(&b));
        }
        #[test]
        fn rows_come_back_as_they_were(i: i64, t: String, b: Vec<u8>, d in -1e300..1e300_f64) {
            let mut table = table("t", vec![
                ColumnDef::new("i", ColumnType::BIGINT),
                ColumnDef::new("t", ColumnType::long_text()),
                ColumnDef::new("b", ColumnType::VarBinary(100)),
                ColumnDef::new("d", ColumnType::DOUBLE),
                ColumnDef::new("n", ColumnType::BIGINT),
            ]);
            let row = vec![Value::Int(i), Value::Text(t), Value::Bytes(b), Value::Double(d), Value::Null];
            let bytes = encode_row(&table, &row);
            prop_assert_eq!(&decode_row(&table, &bytes).expect("a row"), &row);
            // A column dropped, another added.
            table.columns.remove(1);
            let mut added = ColumnDef::required("x", ColumnType::INT);
            added.id = 77;
            added.added_with = Some("5".to_owned());
            table.columns.push(added);
            let seen = decode_row(&table, &bytes).expect("a row");
            prop_assert_eq!(&seen[0], &row[0]);
            prop_assert_eq!(&seen[1], &row[2]);
            prop_assert_eq!(&seen[4], &Value::Int(5));
        }
        #[test]
        fn damaged_rows_are_errors_and_no_panics(bytes: Vec<u8>) {
            let table = table("t", vec![ColumnDef::new("i", ColumnType::BIGINT)]);
            let _ = decode_row(&table, &bytes);
        }
    }
}

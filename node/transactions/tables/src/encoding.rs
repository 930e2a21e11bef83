//! Binary encoding of keys and rows. [`node_store_api::keys`] builds the start of a key.
//!
//! A key is `table id (4, big-endian) ‖ index id (2) ‖ columns`. Each column is a marker byte (0 for NULL, 1
//! for a value, 2 for an integer above `i64::MAX`) followed by bytes that sort like the column's values. The
//! row's value holds every column, including the original string where the key holds
//! only its collation weights.
//!
//! The value of a secondary index entry is the row key. In a unique index, an entry without NULLs is keyed by
//! the indexed columns alone. Any other entry appends the row key without its prefix, or a hash of it if the
//! key would exceed the row store's limit.
//!
//! A row's value is a version byte followed by `(column id, tagged value)` pairs in column order. A column
//! missing from the row was added later (see [`ColumnDef::backfill_value`]); a column missing from the
//! definition was dropped.

use std::borrow::Cow;

use bytes::Bytes;
use node_core::storable::KEY_BYTES_MAX;
use node_sql_types::collation::{CollationRule, push_weights};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::numeric_order::{decimal_parts, parse_leading_double, push_decimal_key, time_micros};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnType, StorageClass, Value, format_double};
use node_store_api::keys::{KEY_PREFIX_LEN, ROW_INDEX, index_prefix};
use node_store_api::row_store::Key;
use sha2::{Digest, Sha256};

use crate::column_conversion::{integer_value, rounded_integer};
use crate::definition::{IndexDef, TableDef};
use crate::{fulltext, multi_valued};

const ROW_VERSION: u8 = 1;
const TAG_NULL: u8 = 0;
const TAG_INT: u8 = 1;
const TAG_DOUBLE: u8 = 3;
const TAG_TEXT: u8 = 4;
const TAG_BYTES: u8 = 5;
/// The type tag of an unsigned integer. Only `push_values` writes it; it never appears in stored rows.
const TAG_UNSIGNED: u8 = 6;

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

fn truncate_to_prefix(text: &str, prefix: Option<u32>) -> &str {
    let Some(characters) = prefix else { return text };
    text.char_indices().nth(characters as usize).map_or(text, |(at, _)| &text[..at])
}

/// Appends a column value to a key, encoded so that keys sort like the values. The value must have the
/// storage class of `ty` (see [`node_sql_types::types`]), or be the string that represents such a value in
/// comparisons.
pub fn push_key(value: &Value, ty: &ColumnType, prefix: Option<u32>, out: &mut Vec<u8>) {
    if value.is_null() {
        out.push(0);
        return;
    }
    out.push(1);
    match ty.storage_class() {
        StorageClass::Integer => {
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
        StorageClass::Real => {
            let number = match value {
                Value::Double(v) => *v,
                Value::Int(v) => *v as f64,
                Value::UInt(v) => *v as f64,
                Value::Text(_) | Value::Bytes(_) | Value::Null => 0.0,
            };
            // Encode -0.0 and 0.0 identically.
            let bits = if number == 0.0 { 0 } else { number.to_bits() };
            let ordered = if bits >> 63 == 1 { !bits } else { bits ^ (1 << 63) };
            out.extend_from_slice(&ordered.to_be_bytes());
        }
        StorageClass::Decimal => push_decimal_key(value.text().as_bytes(), out),
        StorageClass::Blob => match value {
            Value::Bytes(bytes) => {
                push_escaped(&bytes[..bytes.len().min(prefix.map_or(usize::MAX, |p| p as usize))], out)
            }
            other => push_escaped(other.text().as_bytes(), out),
        },
        StorageClass::Text => {
            let text = value.text();
            if matches!(ty, ColumnType::Time(_)) {
                return push_integer(time_micros(text.as_bytes()), out);
            }
            let comparison = ty.collation().map_or(CollationRule::Binary, |c| c.rule());
            let text = truncate_to_prefix(&text, prefix);
            if comparison == CollationRule::Binary {
                push_escaped(text.as_bytes(), out);
            } else {
                let mut weights = Vec::with_capacity(text.len() + 2);
                push_weights(comparison, text.as_bytes(), &mut weights);
                push_escaped(&weights, out);
            }
        }
    }
}

/// Appends a row's indexed columns to a key. Returns true if any of them is NULL.
pub(crate) fn push_index_columns(
    table: &TableDef,
    index: &IndexDef,
    row: &[Value],
    out: &mut Vec<u8>,
) -> bool {
    let mut null = false;
    for (ordinal, &column) in index.columns.iter().enumerate() {
        null |= row[column].is_null();
        let prefix = index.prefixes.get(ordinal).copied().flatten();
        push_key(&row[column], &table.columns[column].ty, prefix, out);
    }
    null
}

/// Returns the row key for a table with a primary key.
pub fn row_key(table: &TableDef, primary: &IndexDef, row: &[Value]) -> Key {
    let mut key = index_prefix(table.id, ROW_INDEX);
    push_index_columns(table, primary, row, &mut key);
    key.into()
}

/// Returns the row key for a table without a primary key, built from the row's hidden row number.
pub fn hidden_row_key(table: u32, number: u64) -> Key {
    let mut key = index_prefix(table, ROW_INDEX);
    key.extend_from_slice(&number.to_be_bytes());
    key.into()
}

/// Extracts the hidden row number from the row key of a table without a primary key.
pub fn hidden_row_number(key: &[u8]) -> Option<u64> {
    key.get(KEY_PREFIX_LEN..).and_then(|rest| rest.try_into().ok()).map(u64::from_be_bytes)
}

/// A row's entry in a secondary index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    pub key: Key,
    /// The key must be unique: an existing entry for another row is a duplicate-key error.
    pub unique: bool,
}

/// Returns all of a row's entries in a secondary index.
pub fn index_entries(table: &TableDef, index: &IndexDef, row: &[Value], row_key: &Key) -> Vec<IndexEntry> {
    match (index.fulltext, index.spatial) {
        (true, _) => fulltext::entries(table, index, row, row_key),
        (_, true) => Vec::new(),
        // The elements were validated when the row was written.
        _ if index.indexes_array => multi_valued::entries(table, index, row, row_key).unwrap_or_default(),
        _ => vec![index_entry(table, index, row, row_key)],
    }
}

/// Returns a row's entry in an ordered (not FULLTEXT or SPATIAL) secondary index.
pub fn index_entry(table: &TableDef, index: &IndexDef, row: &[Value], row_key: &Key) -> IndexEntry {
    let mut key = index_prefix(table.id, index.id);
    let null = push_index_columns(table, index, row, &mut key);
    finish_index_entry(key, index.unique && !null, row_key)
}

/// Completes an index entry whose key contains the indexed columns.
pub(crate) fn finish_index_entry(mut key: Vec<u8>, unique: bool, row_key: &Key) -> IndexEntry {
    if !unique {
        let tail = row_key.get(KEY_PREFIX_LEN..).unwrap_or_default();
        // If appending the row key would make the index key too long, append the row key's hash instead.
        // Entries with equal column values are then not sorted by row key.
        match key.len() + tail.len() > KEY_BYTES_MAX {
            true => key.extend_from_slice(&Sha256::digest(tail)),
            false => key.extend_from_slice(tail),
        }
    }
    IndexEntry { key: key.into(), unique }
}

fn push_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push((value as u8) | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn read_varint(bytes: &[u8], at: &mut usize) -> Option<u64> {
    // Fast path: almost all varints are one byte.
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
            // Unsigned values above `i64::MAX` are represented as strings, so this value fits in a signed
            // integer.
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

/// Appends a sequence of values, preserving their exact types.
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

/// Decodes the output of [`push_values`]. Returns `None` if it is corrupt.
pub fn read_values(bytes: &[u8]) -> Option<Vec<Value>> {
    let (mut at, mut values) = (0, Vec::new());
    while at < bytes.len() {
        values.push(if bytes[at] == TAG_UNSIGNED {
            at += 1;
            Value::UInt(read_varint(bytes, &mut at)?)
        } else {
            read_cell(bytes, &mut at)?.to_value()
        });
    }
    Some(values)
}

/// Encodes a row for storage.
pub fn encode_row(table: &TableDef, row: &[Value]) -> Bytes {
    let mut out = Vec::with_capacity(16 + row.len() * 12);
    out.push(ROW_VERSION);
    for (column, value) in table.columns.iter().zip(row) {
        push_varint(u64::from(column.id), &mut out);
        push_value(value, &mut out);
    }
    out.into()
}

/// A borrowed SQL value, from a stored row or a function argument.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cell<'a> {
    Null,
    Int(i64),
    Double(f64),
    /// Valid UTF-8 unless the row is corrupt.
    Text(&'a [u8]),
    Bytes(&'a [u8]),
}

impl Cell<'_> {
    pub fn to_value(self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Int(v) => Value::Int(v),
            Self::Double(v) => Value::Double(v),
            Self::Text(_) => self.text().map_or(Value::Null, |text| Value::Text(text.into_owned())),
            Self::Bytes(v) => Value::Bytes(v.to_vec()),
        }
    }
}

fn corrupt_row_error() -> SqlError {
    SqlError::internal("a stored row is corrupt")
}

fn read_cell<'a>(bytes: &'a [u8], at: &mut usize) -> Option<Cell<'a>> {
    let tag = *bytes.get(*at)?;
    *at += 1;
    Some(match tag {
        TAG_NULL => Cell::Null,
        TAG_INT => {
            let zigzag = read_varint(bytes, at)?;
            Cell::Int(((zigzag >> 1) as i64) ^ -((zigzag & 1) as i64))
        }
        TAG_DOUBLE => {
            let raw = bytes.get(*at..*at + 8)?.try_into().ok()?;
            *at += 8;
            Cell::Double(f64::from_be_bytes(raw))
        }
        TAG_TEXT | TAG_BYTES => {
            let length = usize::try_from(read_varint(bytes, at)?).ok()?;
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
        TAG_INT => read_varint(bytes, at).map(|_| 0)?,
        TAG_DOUBLE => 8,
        TAG_TEXT | TAG_BYTES => usize::try_from(read_varint(bytes, at)?).ok()?,
        _ => return None,
    };
    *at = at.checked_add(length).filter(|end| *end <= bytes.len())?;
    Some(())
}

/// Re-encodes a stored row without the values of dropped columns.
pub(crate) fn strip_dropped_columns(table: &TableDef, row: &[u8]) -> SqlResult<Bytes> {
    if row.first() != Some(&ROW_VERSION) {
        return Err(corrupt_row_error());
    }
    let (mut out, mut at) = (Vec::with_capacity(row.len()), 1);
    out.push(ROW_VERSION);
    while at < row.len() {
        let start = at;
        let id = read_varint(row, &mut at).ok_or_else(corrupt_row_error)?;
        skip_cell(row, &mut at).ok_or_else(corrupt_row_error)?;
        if table.columns.iter().any(|column| u64::from(column.id) == id) {
            out.extend_from_slice(&row[start..at]);
        }
    }
    Ok(out.into())
}

/// Lazily computed byte offsets of the columns in an encoded row.
#[derive(Default)]
pub struct ColumnOffsets {
    /// The byte offset of each column; 0 if the row does not store the column or has not been parsed that
    /// far.
    offsets: Vec<u32>,
    position: usize,
    next_column: usize,
}

impl ColumnOffsets {
    /// Clears the offsets before reading another row of a table with `columns` columns.
    pub fn reset(&mut self, columns: usize) {
        self.offsets.clear();
        self.offsets.resize(columns, 0);
        (self.position, self.next_column) = (0, 0);
    }

    /// Returns a column's byte offset, or 0 if the row does not store the column.
    pub fn find(&mut self, columns: &[ColumnDef], bytes: &[u8], column: usize) -> SqlResult<u32> {
        if self.position == 0 {
            if bytes.first() != Some(&ROW_VERSION) {
                return Err(corrupt_row_error());
            }
            self.position = 1;
        }
        while self.offsets[column] == 0 && self.position < bytes.len() {
            self.locate_next_column(columns, bytes).ok_or_else(corrupt_row_error)?;
        }
        Ok(self.offsets[column])
    }

    fn locate_next_column(&mut self, columns: &[ColumnDef], bytes: &[u8]) -> Option<()> {
        let id = read_varint(bytes, &mut self.position)?;
        let here = u32::try_from(self.position).ok()?;
        skip_cell(bytes, &mut self.position)?;
        let has_id = |i: usize| columns.get(i).is_some_and(|c| u64::from(c.id) == id);
        let ordinal = if has_id(self.next_column) {
            Some(self.next_column)
        } else {
            (0..columns.len()).find(|&i| has_id(i))
        };
        if let Some(ordinal) = ordinal {
            self.offsets[ordinal] = here;
            self.next_column = ordinal + 1;
        }
        Some(())
    }
}

/// Decodes the column value at a byte offset from [`ColumnOffsets`].
pub fn cell_at(bytes: &[u8], offset: u32) -> Option<Cell<'_>> {
    let mut at = offset as usize;
    read_cell(bytes, &mut at)
}

/// Returns the encoded bytes of the column value at a byte offset in a row.
pub fn cell_bytes(bytes: &[u8], offset: u32) -> Option<&[u8]> {
    let mut end = offset as usize;
    read_cell(bytes, &mut end)?;
    bytes.get(offset as usize..end)
}

/// Returns a column's value for rows stored before the column was added.
pub fn backfilled_value(column: &ColumnDef) -> Value {
    let Some(text) = &column.backfill_value else { return Value::Null };
    match column.ty.storage_class() {
        StorageClass::Integer => integer_value(text.parse().unwrap_or(0)),
        StorageClass::Real => Value::Double(text.parse().unwrap_or(0.0)),
        StorageClass::Decimal | StorageClass::Text => Value::Text(text.clone()),
        StorageClass::Blob => Value::Bytes(text.clone().into_bytes()),
    }
}

/// Decodes a stored row.
///
/// # Errors
///
/// Error 1105 if the row is corrupt.
pub fn decode_row(table: &TableDef, bytes: &[u8]) -> SqlResult<Vec<Value>> {
    let mut offsets = ColumnOffsets::default();
    offsets.reset(table.columns.len());
    let cell = |(ordinal, column)| match offsets.find(&table.columns, bytes, ordinal)? {
        0 => Ok(backfilled_value(column)),
        offset => cell_at(bytes, offset).map(Cell::to_value).ok_or_else(corrupt_row_error),
    };
    table.columns.iter().enumerate().map(cell).collect()
}

/// Conversions of function arguments. Each returns `None` for NULL.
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
            // Strict validation is several times faster than the lossy one.
            Self::Text(bytes) | Self::Bytes(bytes) => {
                str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
            }
        })
    }
    pub fn double(self) -> Option<f64> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => value as f64,
            Self::Double(value) => value,
            Self::Text(bytes) | Self::Bytes(bytes) => parse_leading_double(&String::from_utf8_lossy(bytes)),
        })
    }
    /// Converts to an integer by rounding a number or parsing the numeric prefix of a string.
    pub fn int(self) -> Option<i64> {
        Some(match self {
            Self::Null => return None,
            Self::Int(value) => value,
            Self::Double(value) => value.round_ties_even() as i64,
            Self::Text(bytes) | Self::Bytes(bytes) => {
                let text = String::from_utf8_lossy(bytes);
                let integer = text.trim().parse::<i64>();
                integer.unwrap_or_else(|_| {
                    rounded_integer(&decimal_parts(bytes).0).clamp(i64::MIN.into(), i64::MAX.into()) as i64
                })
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

    /// Builds a table definition without indexes and assigns column IDs.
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
        fn rows_round_trip(i: i64, t: String, b: Vec<u8>, d in -1e300..1e300_f64) {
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
            // Drop one column and add another.
            table.columns.remove(1);
            let mut added = ColumnDef::not_null("x", ColumnType::INT);
            added.id = 77;
            added.backfill_value = Some("5".to_owned());
            table.columns.push(added);
            let seen = decode_row(&table, &bytes).expect("a row");
            prop_assert_eq!(&seen[0], &row[0]);
            prop_assert_eq!(&seen[1], &row[2]);
            prop_assert_eq!(&seen[4], &Value::Int(5));
        }
        #[test]
        fn corrupt_rows_return_errors_without_panicking(bytes: Vec<u8>) {
            let table = table("t", vec![ColumnDef::new("i", ColumnType::BIGINT)]);
            let _ = decode_row(&table, &bytes);
        }
    }
}

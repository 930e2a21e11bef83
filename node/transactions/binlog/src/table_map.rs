//! Table map events, and the row images whose layout they describe.

use bytes::BufMut;
use node_error_codes::ER_DATA_TOO_LONG;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::Json;
use node_sql_types::types::{ColumnType, GeometryKind, LobKind, Value};

use crate::event::{bitmap, put_length, put_with_length};
use crate::json::encode_document;
use crate::record_format::{encode_text, encode_value, encode_zero_value, string_bytes, width};

// The column types that differ from those of the client protocol.
const VARCHAR: u8 = 15;
const TIMESTAMP2: u8 = 17;
const DATETIME2: u8 = 18;
const TIME2: u8 = 19;
const ENUM: u8 = 247;
const SET: u8 = 248;
const BLOB: u8 = 252;
const STRING: u8 = 254;

// The kinds of optional metadata.
const SIGNEDNESS: u8 = 1;
const COLUMN_CHARSET: u8 = 3;
const COLUMN_NAME: u8 = 4;
const SET_MEMBERS: u8 = 5;
const ENUM_MEMBERS: u8 = 6;
const GEOMETRY_TYPE: u8 = 7;
const SIMPLE_PRIMARY_KEY: u8 = 8;
const PRIMARY_KEY_WITH_PREFIX: u8 = 9;
const ENUM_AND_SET_CHARSET: u8 = 11;
const VISIBILITY: u8 = 12;

pub struct Column<'a> {
    pub name: &'a str,
    pub ty: &'a ColumnType,
    pub nullable: bool,
    pub visible: bool,
}

pub struct TableMap<'a> {
    /// Only the low 48 bits are used.
    pub id: u64,
    pub database: &'a str,
    pub name: &'a str,
    pub columns: Vec<Column<'a>>,
    /// Each column's position, and the length of its prefix or 0.
    pub primary_key: Vec<[usize; 2]>,
    /// Whether the first column is a generated invisible primary key. Otherwise a replica whose table has one takes it
    /// for its own addition, and shifts the other columns.
    pub has_generated_key: bool,
}

impl TableMap<'_> {
    /// Returns the event's body. `is_full` means `binlog_row_metadata = FULL`.
    pub fn encode(&self, is_full: bool) -> Vec<u8> {
        const EXACT_BIT_LENGTHS: u16 = 1;
        const GENERATED_INVISIBLE_KEY: u16 = 4;
        let mut out = Vec::with_capacity(128);
        out.put_uint_le(self.id, 6);
        out.put_u16_le(EXACT_BIT_LENGTHS | if self.has_generated_key { GENERATED_INVISIBLE_KEY } else { 0 });
        for name in [self.database, self.name] {
            put_with_length(&mut out, name.as_bytes());
            out.push(0);
        }
        put_length(&mut out, self.columns.len());
        let mut metadata = Vec::new();
        out.extend(self.columns.iter().map(|column| type_and_metadata(column.ty, &mut metadata)));
        put_with_length(&mut out, &metadata);
        out.extend(bitmap(self.columns.iter().map(|column| column.nullable)));
        for (kind, field) in (0..).zip(self.optional_metadata(is_full)).filter(|(_, field)| !field.is_empty())
        {
            out.push(kind);
            put_with_length(&mut out, &field);
        }
        out
    }

    /// Returns the fields by kind.
    fn optional_metadata(&self, is_full: bool) -> [Vec<u8>; 13] {
        use ColumnType as T;
        let high_bit_first = |bytes: Vec<u8>| bytes.into_iter().map(u8::reverse_bits).collect();
        let mut fields: [Vec<u8>; 13] = Default::default();
        let mut unsigned = Vec::new();
        for Column { name, ty, .. } in &self.columns {
            let collation = || ty.collation().unwrap_or_else(Collation::binary).info().id.into();
            match ty {
                T::Int { .. } | T::Decimal { .. } | T::Float { .. } | T::Double { .. } => {
                    unsigned.push(ty.is_unsigned())
                }
                T::Year => unsigned.push(true),
                T::Char { .. }
                | T::VarChar { .. }
                | T::Text { .. }
                | T::Binary(_)
                | T::VarBinary(_)
                | T::Blob(_) => {
                    put_length(&mut fields[COLUMN_CHARSET as usize], collation());
                }
                T::Geometry { kind, .. } => {
                    let code = (1..=7).find(|code| GeometryKind::from_wkb_type(*code) == Some(*kind));
                    fields[GEOMETRY_TYPE as usize].push(code.unwrap_or(0) as u8);
                }
                T::Enum { labels, .. } | T::Set { labels, .. } if is_full => {
                    put_length(&mut fields[ENUM_AND_SET_CHARSET as usize], collation());
                    let members = &mut fields
                        [if matches!(ty, T::Set { .. }) { SET_MEMBERS } else { ENUM_MEMBERS } as usize];
                    put_length(members, labels.len());
                    labels.iter().for_each(|label| put_with_length(members, &encode_text(ty, label)));
                }
                _ => {}
            }
            if is_full {
                put_with_length(&mut fields[COLUMN_NAME as usize], name.as_bytes());
            }
        }
        fields[SIGNEDNESS as usize] = high_bit_first(bitmap(unsigned.into_iter()));
        if is_full {
            let has_prefix = self.primary_key.iter().any(|[_, prefix]| *prefix > 0);
            let (kind, numbers) =
                if has_prefix { (PRIMARY_KEY_WITH_PREFIX, 2) } else { (SIMPLE_PRIMARY_KEY, 1) };
            let parts = self.primary_key.iter().flat_map(|part| &part[..numbers]);
            parts.for_each(|number| put_length(&mut fields[kind as usize], *number));
            fields[VISIBILITY as usize] =
                high_bit_first(bitmap(self.columns.iter().map(|column| column.visible)));
        }
        fields
    }
}

/// Returns the capacity in bytes of a type whose values are preceded by their length.
fn max_bytes(ty: &ColumnType) -> Option<usize> {
    Some(match ty {
        // Earlier releases accepted longer columns in some character sets. A table map has 16 bits for the capacity.
        ColumnType::Char { length, collation } | ColumnType::VarChar { length, collation } => {
            (length * collation.max_char_bytes()).min(u16::MAX.into()) as usize
        }
        ColumnType::Binary(length) | ColumnType::VarBinary(length) => *length as usize,
        ColumnType::Text { kind, .. } | ColumnType::Blob(kind) => kind.max_bytes(),
        ColumnType::Json | ColumnType::Geometry { .. } => LobKind::Long.max_bytes(),
        _ => return None,
    })
}

fn length_bytes(max_bytes: usize) -> usize {
    max_bytes.max(1).ilog(256) as usize + 1
}

/// Returns the type and the metadata that a table map has for a column.
pub fn column_layout(ty: &ColumnType) -> (u8, Vec<u8>) {
    let mut metadata = Vec::new();
    (type_and_metadata(ty, &mut metadata), metadata)
}

fn type_and_metadata(ty: &ColumnType, out: &mut Vec<u8>) -> u8 {
    use ColumnType as T;
    let capacity = max_bytes(ty).unwrap_or(0);
    let [low, high] = (capacity as u16).to_le_bytes();
    let width = || encode_zero_value(ty).len() as u8;
    let (code, metadata): (u8, &[u8]) = match ty {
        T::Null => (STRING, &[STRING, 0]),
        T::Int { .. } | T::Date | T::Year => (ty.protocol_type(), &[]),
        T::Float { .. } | T::Double { .. } => (ty.protocol_type(), &[width()]),
        T::Decimal { precision, scale, .. } => (ty.protocol_type(), &[*precision, *scale]),
        T::Bit(bits) => (ty.protocol_type(), &[bits % 8, bits / 8]),
        T::Json | T::Geometry { .. } => (ty.protocol_type(), &[4]),
        T::Char { .. } | T::Binary(_) => (STRING, &[STRING ^ (high << 4), low]),
        T::Enum { .. } => (STRING, &[ENUM, width()]),
        T::Set { .. } => (STRING, &[SET, width()]),
        T::VarChar { .. } | T::VarBinary(_) => (VARCHAR, &[low, high]),
        T::Text { .. } | T::Blob(_) => (BLOB, &[length_bytes(capacity) as u8]),
        T::Time(digits) => (TIME2, &[*digits]),
        T::DateTime(digits) => (DATETIME2, &[*digits]),
        T::Timestamp(digits) => (TIMESTAMP2, &[*digits]),
    };
    out.extend(metadata);
    code
}

/// Appends a row, given as its columns store it. Fails if a value exceeds its column's capacity.
pub fn put_row_image<'a>(
    out: &mut Vec<u8>,
    row: impl Iterator<Item = (&'a Column<'a>, &'a Value)> + Clone,
) -> SqlResult<()> {
    out.extend(bitmap(row.clone().map(|(_, value)| value.is_null())));
    for (Column { name, ty, .. }, value) in row.filter(|(_, value)| !value.is_null()) {
        if let (ColumnType::Int { kind, .. }, Value::Int(number)) = (ty, value) {
            out.put_int_le(*number, width(*kind));
            continue;
        }
        let Some(capacity) = max_bytes(ty) else {
            out.extend(encode_value(ty, value));
            continue;
        };
        let bytes = match ty {
            ColumnType::Json => {
                let document = Json::parse_internal(&value.text());
                encode_document(&document.map_err(|_| SqlError::internal("a stored JSON value is invalid"))?)
                    .into()
            }
            _ => string_bytes(ty, value),
        };
        if bytes.len() > capacity {
            let text = format!(
                "Data too long for column '{name}': the binary log allows {capacity} bytes, but the value has {}. \
                 Change the column to a larger TEXT type",
                bytes.len()
            );
            return Err(SqlError::new(ER_DATA_TOO_LONG, text));
        }
        let padding =
            bytes.iter().rev().take_while(|byte| **byte == 0 && matches!(ty, ColumnType::Binary(_))).count();
        out.put_uint_le((bytes.len() - padding) as u64, length_bytes(capacity));
        out.extend(&bytes[..bytes.len() - padding]);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a column's metadata in a table map, and the image of a row with only that column.
    fn encode(ty: &ColumnType, text: &str) -> (Vec<u8>, Result<Vec<u8>, u16>) {
        let (mut metadata, mut image) = (Vec::new(), Vec::new());
        type_and_metadata(ty, &mut metadata);
        let column = Column { name: "v", ty, nullable: true, visible: true };
        let result = put_row_image(&mut image, [(&column, &Value::from(text))].into_iter());
        (metadata, result.map(|()| image).map_err(|error| error.code))
    }

    fn varchar(length: u32, charset: &str) -> ColumnType {
        ColumnType::VarChar { length, collation: Collation::default_for_charset(charset).unwrap() }
    }

    #[test]
    fn multibyte_columns_have_their_capacity_in_bytes() {
        for (charsets, capacity) in [
            (&["gbk", "gb2312", "big5", "sjis", "cp932", "euckr", "ucs2"][..], 400_u16),
            (&["ujis", "eucjpms"], 600),
            (&["gb18030", "utf16", "utf16le"], 800),
        ] {
            for charset in charsets {
                let (metadata, image) = encode(&varchar(200, charset), &"日".repeat(150));
                let image = image.unwrap();
                assert_eq!(metadata, capacity.to_le_bytes(), "{charset}");
                assert_eq!((&image[1..3], image.len()), (&300_u16.to_le_bytes()[..], 303), "{charset}");
            }
        }
    }

    /// Earlier releases have stored such columns and values.
    #[test]
    fn value_beyond_the_capacity_is_refused() {
        let wide = varchar(40_000, "gbk");
        assert_eq!(encode(&wide, "a"), (vec![0xff, 0xff], Ok(vec![0, 1, 0, b'a'])));
        assert_eq!(encode(&wide, &"日".repeat(32_768)).1, Err(1406));
        let tiny = ColumnType::Text { kind: LobKind::Tiny, collation: wide.collation().unwrap() };
        assert_eq!(encode(&tiny, &"日".repeat(127)).1.unwrap()[1], 254);
        assert_eq!(encode(&tiny, &"日".repeat(128)).1, Err(1406));
    }
}

//! CHECKSUM TABLE. The result equals InnoDB's for the same rows, so a copy can be compared with its source.
//!
//! A row's checksum is the CRC-32 of its NULL bitmap and its columns in MySQL's in-memory format. The row
//! checksums are summed, so row order does not matter.

use std::sync::Arc;

use node_sql_catalog::catalog::{ColumnDef, ColumnDefault, TableDef};
use node_sql_catalog::plan::ChecksumTable;
use node_sql_catalog::storage::catalog_rows::key_after;
use node_sql_catalog::storage::encoding::{ROW_INDEX, decode_row, index_range};
use node_sql_catalog::storage::row_store::ReadMode;
use node_sql_functions::Crc;
use node_sql_types::charset::Charset;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::{parse_datetime, parse_time};
use node_sql_types::types::{ColumnMeta, ColumnType, IntKind, Value};

use super::{ResultSink, Session};
use crate::rows::with_txn;
use crate::virtual_columns::VirtualColumns;

const BATCH: usize = 256;

impl Session {
    pub(super) fn checksum(&mut self, request: &ChecksumTable, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let columns = [("Table", ColumnType::varchar(256)), ("Checksum", ColumnType::BIGINT)];
        sink.columns(&columns.map(|(name, ty)| ColumnMeta::expression(name, ty)))?;
        for (name, table) in &request.tables {
            let sum = match table.as_ref().filter(|table| table.view.is_none() && table.id != 0) {
                Some(table) if !request.quick => Value::Int(self.table_checksum(table)?.into()),
                _ => Value::Null,
            };
            sink.row(&[name.as_str().into(), sum])?;
        }
        sink.done(&self.completion())
    }

    fn table_checksum(&mut self, table: &Arc<TableDef>) -> SqlResult<u32> {
        let virtual_columns = VirtualColumns::new(table, &self.engine)?;
        self.begin_statement()?;
        let mut range = index_range(table.id, ROW_INDEX);
        let mut sum = 0_u32;
        loop {
            let rows = with_txn(&self.slot, |txn| txn.scan(&range, false, BATCH, ReadMode::Snapshot));
            let rows = rows.map_err(|error| self.abort_statement(error))?;
            for (_, row) in &rows {
                let mut row = decode_row(table, row)?;
                virtual_columns
                    .compute_all(&self.engine, &mut row)
                    .map_err(|error| self.abort_statement(error))?;
                sum = sum.wrapping_add(row_checksum(table, &row));
            }
            match rows.last() {
                Some((last, _)) if rows.len() == BATCH => range.start = key_after(last),
                _ => break,
            }
        }
        self.end_statement()?;
        Ok(sum)
    }
}

/// Returns whether MySQL treats the type as variable-length.
fn is_variable_length(ty: &ColumnType) -> bool {
    matches!(
        ty,
        ColumnType::VarChar { .. }
            | ColumnType::VarBinary(_)
            | ColumnType::Text { .. }
            | ColumnType::Blob(_)
            | ColumnType::Json
    )
}

fn row_checksum(table: &TableDef, row: &[Value]) -> u32 {
    // Fixed-length rows reserve one extra bit in the NULL bitmap.
    let own = usize::from(!table.columns.iter().any(|column| is_variable_length(&column.ty)));
    let nullable = table.columns.iter().zip(row).filter(|(column, _)| column.nullable);
    let bits: Vec<bool> =
        std::iter::repeat_n(true, own).chain(nullable.map(|(_, value)| value.is_null())).collect();
    let byte = |bits: &[bool]| {
        // The unused bits of the NULL bitmap are set to 1.
        (0..8).fold(0, |byte, position| {
            byte | u8::from(bits.get(position).copied().unwrap_or(true)) << position
        })
    };
    let mut crc = Crc::new();
    crc.update(&bits.chunks(8).map(byte).collect::<Vec<_>>());
    table.columns.iter().zip(row).for_each(|(column, value)| crc.update(&encode_value(column, value)));
    crc.sum()
}

/// Encodes a value in MySQL's in-memory format. NULL is encoded as the column's default.
fn encode_value(column: &ColumnDef, value: &Value) -> Vec<u8> {
    let default = match &column.default {
        Some(ColumnDefault::Literal(text)) if matches!(column.ty, ColumnType::Timestamp(_)) => {
            Some(text.trim_end_matches("+00:00"))
        }
        Some(ColumnDefault::Literal(text)) => Some(text.as_str()),
        _ => None,
    };
    let written = if value.is_null() { None } else { Some(value.text()) };
    let Some(text) = written.as_deref().or(default) else { return encode_zero_value(&column.ty) };
    let encoded = |text: &str| match column.ty.collation().map(|collation| collation.info().charset) {
        Some(charset) => {
            Charset::by_name(charset).map_or(text.as_bytes().to_vec(), |it| it.encode(text).into_owned())
        }
        None => text.as_bytes().to_vec(),
    };
    let raw = || match value {
        Value::Bytes(bytes) => bytes.clone(),
        _ => encoded(text),
    };
    let padded = |mut bytes: Vec<u8>, length: usize, with: u8| {
        bytes.resize(length.max(bytes.len()), with);
        bytes
    };
    match &column.ty {
        ColumnType::Int { kind, .. } => encode_integer(text, width(*kind)),
        ColumnType::Year => vec![text.parse::<u16>().unwrap_or(0).saturating_sub(1900) as u8],
        ColumnType::Float { .. } => text.parse::<f32>().unwrap_or(0.0).to_le_bytes().to_vec(),
        ColumnType::Double { .. } => text.parse::<f64>().unwrap_or(0.0).to_le_bytes().to_vec(),
        ColumnType::Decimal { precision, scale, .. } => {
            encode_decimal(text, usize::from(*precision), usize::from(*scale))
        }
        ColumnType::Date => {
            let [year, month, day, ..] = datetime_fields(text);
            (day + month * 32 + year * 512).to_le_bytes()[..3].to_vec()
        }
        ColumnType::DateTime(digits) => {
            let [year, month, day, hour, minute, second, micros] = datetime_fields(text);
            let date = (year * 13 + month) << 5 | day;
            let packed = date << 17 | hour << 12 | minute << 6 | second;
            append_fractional_seconds(&(packed + (1 << 39)).to_be_bytes()[3..], micros, *digits)
        }
        ColumnType::Timestamp(digits) => {
            let unix_time = parse_datetime(text).map_or(0, |unix_time| unix_time.to_micros());
            let seconds = u32::try_from(unix_time.div_euclid(1_000_000)).unwrap_or(0);
            append_fractional_seconds(
                &seconds.to_be_bytes(),
                unix_time.rem_euclid(1_000_000).unsigned_abs(),
                *digits,
            )
        }
        ColumnType::Time(digits) => encode_time(parse_time(text).unwrap_or(0), *digits),
        ColumnType::Enum { labels, .. } => {
            let position = labels.iter().position(|label| label == text).map_or(0, |position| position + 1);
            position.to_le_bytes()[..if labels.len() < 256 { 1 } else { 2 }].to_vec()
        }
        ColumnType::Set { labels, .. } => {
            let chosen = |(position, label): (usize, &String)| {
                u64::from(text.split(',').any(|one| one == label)) << position
            };
            let bits: u64 = labels.iter().enumerate().map(chosen).sum();
            bits.to_le_bytes()[..byte_width_of_set_type(labels.len())].to_vec()
        }
        ColumnType::Char { length, collation } => {
            padded(encoded(text), *length as usize * collation.max_char_bytes() as usize, b' ')
        }
        ColumnType::Binary(length) => padded(raw(), *length as usize, 0),
        ColumnType::Bit(bits) => {
            let bytes = text.parse::<u64>().unwrap_or(0).to_be_bytes();
            bytes[8 - usize::from(*bits).div_ceil(8)..].to_vec()
        }
        _ => raw(),
    }
}

fn encode_zero_value(ty: &ColumnType) -> Vec<u8> {
    match ty {
        ColumnType::Int { kind, .. } => vec![0; width(*kind)],
        ColumnType::Year => vec![0],
        ColumnType::Float { .. } => vec![0; 4],
        ColumnType::Double { .. } => vec![0; 8],
        ColumnType::Decimal { precision, scale, .. } => {
            encode_decimal("0", usize::from(*precision), usize::from(*scale))
        }
        ColumnType::Date => vec![0; 3],
        ColumnType::DateTime(digits) => append_fractional_seconds(&[0x80, 0, 0, 0, 0], 0, *digits),
        ColumnType::Timestamp(digits) => append_fractional_seconds(&[0; 4], 0, *digits),
        ColumnType::Time(digits) => encode_time(0, *digits),
        ColumnType::Enum { labels, .. } => vec![0; if labels.len() < 256 { 1 } else { 2 }],
        ColumnType::Set { labels, .. } => vec![0; byte_width_of_set_type(labels.len())],
        ColumnType::Char { length, collation } => {
            vec![b' '; *length as usize * collation.max_char_bytes() as usize]
        }
        ColumnType::Binary(length) => vec![0; *length as usize],
        ColumnType::Bit(bits) => vec![0; usize::from(*bits).div_ceil(8)],
        _ => Vec::new(),
    }
}

fn width(kind: IntKind) -> usize {
    match kind {
        IntKind::Tiny => 1,
        IntKind::Small => 2,
        IntKind::Medium => 3,
        IntKind::Int => 4,
        IntKind::Big => 8,
    }
}

fn byte_width_of_set_type(labels: usize) -> usize {
    let bytes = labels.div_ceil(8);
    if bytes > 4 { 8 } else { bytes }
}

fn encode_integer(text: &str, width: usize) -> Vec<u8> {
    text.parse::<i128>().unwrap_or(0).to_le_bytes()[..width].to_vec()
}

/// Splits a datetime into year, month, day, hour, minute, second and microseconds. Missing parts are 0.
fn datetime_fields(text: &str) -> [u64; 7] {
    let mut all = [0; 7];
    for (position, digits) in text.split(|letter: char| !letter.is_ascii_digit()).take(7).enumerate() {
        let digits = if position == 6 { format!("{digits:0<6}") } else { digits.to_owned() };
        all[position] = digits.parse().unwrap_or(0);
    }
    all
}

/// Appends fractional seconds, using one byte per two digits.
fn append_fractional_seconds(whole: &[u8], micros: u64, digits: u8) -> Vec<u8> {
    let bytes = usize::from(digits).div_ceil(2);
    let part = micros / 10_u64.pow(6 - 2 * bytes as u32);
    [whole, &part.to_be_bytes()[8 - bytes..]].concat()
}

/// Encodes a TIME given in microseconds, as a signed offset from the middle of the range.
fn encode_time(micros: i64, digits: u8) -> Vec<u8> {
    let bytes = usize::from(digits).div_ceil(2);
    let (seconds, part) = (micros.unsigned_abs() / 1_000_000, micros.unsigned_abs() % 1_000_000);
    let packed = ((seconds / 3600) << 12) | ((seconds / 60 % 60) << 6) | (seconds % 60);
    let whole = ((packed << (8 * bytes)) | (part / 10_u64.pow(6 - 2 * bytes as u32))) as i64;
    let middle = 1_i64 << (23 + 8 * bytes);
    (middle + if micros < 0 { -whole } else { whole }).to_be_bytes()[5 - bytes..].to_vec()
}

/// Encodes a DECIMAL: four bytes per nine digits, fewer for the remainder. The first bit is set for
/// non-negative numbers.
fn encode_decimal(text: &str, precision: usize, scale: usize) -> Vec<u8> {
    const BYTES: [usize; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];
    let (negative, digits) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
    let (whole, part) = digits.split_once('.').unwrap_or((digits, ""));
    let (whole, part) = (format!("{whole:0>0$}", precision - scale), format!("{part:0<scale$}"));
    let whole = &whole[whole.len().saturating_sub(precision - scale)..];
    let mut bytes = Vec::new();
    let mut push = |digits: &str| {
        let number = digits.parse::<u32>().unwrap_or(0).to_be_bytes();
        bytes.extend_from_slice(&number[4 - BYTES[digits.len()]..]);
    };
    let (first, rest) = whole.split_at(whole.len() % 9);
    push(first);
    let nines = |digits: &str| {
        (0..digits.len()).step_by(9).map(|at| at..(at + 9).min(digits.len())).collect::<Vec<_>>()
    };
    nines(rest).into_iter().for_each(|range| push(&rest[range]));
    nines(&part[..scale]).into_iter().for_each(|range| push(&part[range]));
    if let Some(first) = bytes.first_mut() {
        *first ^= 0x80;
    }
    if negative {
        bytes.iter_mut().for_each(|byte| *byte = !*byte);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_encoded_like_innodb() {
        assert_eq!(encode_decimal("-12.50", 12, 2), [0x7f, 0xff, 0xff, 0xff, 0xf3, 0xcd]);
        assert_eq!(encode_decimal("0", 12, 2), [0x80, 0, 0, 0, 0, 0]);
        assert_eq!(encode_time(0, 2), [0x80, 0, 0, 0]);
        assert_eq!(encode_time(-1_000_000, 0), [0x7f, 0xff, 0xff]);
        assert_eq!(datetime_fields("2024-02-29 12:00:01.5"), [2024, 2, 29, 12, 0, 1, 500_000]);
    }
}

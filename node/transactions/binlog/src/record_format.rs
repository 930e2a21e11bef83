//! MySQL's in-memory format of column values, on which row images and CHECKSUM TABLE are based.

use std::borrow::Cow;

use node_sql_types::charset::Charset;
use node_sql_types::temporal::{parse_datetime, parse_time};
use node_sql_types::types::{ColumnType, IntKind, Value};

/// Converts text to a column's character set.
pub(crate) fn encode_text<'t>(ty: &ColumnType, text: &'t str) -> Cow<'t, [u8]> {
    let charset = ty.collation().and_then(|collation| Charset::by_name(collation.info().charset));
    charset.map_or(text.as_bytes().into(), |charset| charset.encode(text))
}

pub(crate) fn string_bytes<'v>(ty: &ColumnType, value: &'v Value) -> Cow<'v, [u8]> {
    match value {
        Value::Bytes(bytes) => bytes.into(),
        Value::Text(text) => encode_text(ty, text),
        number => encode_text(ty, &number.text()).into_owned().into(),
    }
}

/// Encodes a value that is not NULL.
pub fn encode_value(ty: &ColumnType, value: &Value) -> Vec<u8> {
    let text = &*value.text();
    let raw = || string_bytes(ty, value).into_owned();
    let padded = |mut bytes: Vec<u8>, length: usize, with: u8| {
        bytes.resize(length.max(bytes.len()), with);
        bytes
    };
    match ty {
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
                u64::from(!text.is_empty() && text.split(',').any(|one| one == label)) << position
            };
            let bits: u64 = labels.iter().enumerate().map(chosen).sum();
            bits.to_le_bytes()[..byte_width_of_set_type(labels.len())].to_vec()
        }
        ColumnType::Char { length, collation } => {
            padded(raw(), *length as usize * collation.max_char_bytes() as usize, b' ')
        }
        ColumnType::Binary(length) => padded(raw(), *length as usize, 0),
        ColumnType::Bit(bits) => {
            let bytes = text.parse::<u64>().unwrap_or(0).to_be_bytes();
            bytes[8 - usize::from(*bits).div_ceil(8)..].to_vec()
        }
        _ => raw(),
    }
}

pub fn encode_zero_value(ty: &ColumnType) -> Vec<u8> {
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

pub(crate) fn width(kind: IntKind) -> usize {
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
pub(crate) fn encode_decimal(text: &str, precision: usize, scale: usize) -> Vec<u8> {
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

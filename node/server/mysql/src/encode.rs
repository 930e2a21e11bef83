//! Encoding of OK, ERR and EOF packets, column definitions and rows.

use std::io::Write;

use node_sql_types::length_encoding::put_lenenc;
use node_sql_types::types::{format_double, format_float};

use crate::codec::put_lenenc_bytes;
use crate::constants::status;
use crate::constants::{capability, column_flag, column_type};
use crate::error::MysqlError;
use crate::handler::SessionChange;
use crate::handler::StatementOutcome;
use crate::packet::PacketWriter;
use crate::temporal;
use crate::value::{Column, Value};

/// Header bytes of an OK packet: `OK` normally, `EOF` when it replaces an EOF packet.
const OK: u8 = 0x00;
const EOF: u8 = 0xfe;

/// Writes an OK packet. `extra` holds status flags to add to the session's flags.
pub(crate) fn write_ok(out: &mut PacketWriter, outcome: &StatementOutcome, extra: u16) {
    write_outcome(out, OK, outcome, extra);
}

fn write_outcome(out: &mut PacketWriter, header: u8, outcome: &StatementOutcome, extra: u16) {
    let has_changes = !outcome.changes.is_empty();
    let extra = if has_changes { extra | status::SESSION_STATE_CHANGED } else { extra };
    out.packet(|payload| {
        payload.push(header);
        put_lenenc(payload, outcome.affected_rows);
        put_lenenc(payload, outcome.last_insert_id);
        payload.extend_from_slice(&(outcome.status.flags() | extra).to_le_bytes());
        payload.extend_from_slice(&outcome.warnings.to_le_bytes());
        if has_changes || !outcome.info.is_empty() {
            // The specification requires the length prefix only with session tracking. MySQL always sends it,
            // and clients without session tracking print the message only if the prefix is present.
            put_lenenc_bytes(payload, outcome.info.as_bytes());
        }
        if has_changes {
            put_lenenc_bytes(payload, &encode_changes(&outcome.changes));
        }
    });
}

fn encode_changes(changes: &[SessionChange]) -> Vec<u8> {
    let mut encoded = Vec::new();
    for change in changes {
        let mut data = Vec::new();
        let tracker = match change {
            SessionChange::Variable(name, value) => {
                put_lenenc_bytes(&mut data, name.as_bytes());
                put_lenenc_bytes(&mut data, value.as_bytes());
                0
            }
            SessionChange::Schema(name) => {
                put_lenenc_bytes(&mut data, name.as_bytes());
                1
            }
            SessionChange::State => {
                data.push(b'1');
                2
            }
        };
        encoded.push(tracker);
        put_lenenc_bytes(&mut encoded, &data);
    }
    encoded
}

pub(crate) fn write_error(out: &mut PacketWriter, error: &MysqlError) {
    out.packet(|payload| {
        payload.push(0xff);
        payload.extend_from_slice(&error.code.to_le_bytes());
        payload.push(b'#');
        payload.extend_from_slice(&error.state);
        payload.extend_from_slice(error.message.as_bytes());
    });
}

/// Writes the packet that ends a list of columns, a list of rows or a command's response: EOF, or OK if the
/// client set `DEPRECATE_EOF`.
pub(crate) fn write_end(out: &mut PacketWriter, capabilities: u32, outcome: &StatementOutcome, extra: u16) {
    if capabilities & capability::DEPRECATE_EOF != 0 {
        return write_outcome(out, EOF, outcome, extra);
    }
    out.packet(|payload| {
        payload.push(EOF);
        payload.extend_from_slice(&outcome.warnings.to_le_bytes());
        payload.extend_from_slice(&(outcome.status.flags() | extra).to_le_bytes());
    });
}

pub(crate) fn write_column(out: &mut PacketWriter, column: &Column<'_>, with_default: bool) {
    out.packet(|payload| {
        for text in ["def", column.schema, column.table, column.org_table, column.name, column.org_name] {
            put_lenenc_bytes(payload, text.as_bytes());
        }
        payload.push(0x0c);
        payload.extend_from_slice(&column.collation.to_le_bytes());
        payload.extend_from_slice(&column.length.to_le_bytes());
        payload.push(column.kind);
        payload.extend_from_slice(&column.flags.to_le_bytes());
        payload.extend_from_slice(&[column.decimals, 0, 0]);
        if with_default {
            payload.push(0xfb);
        }
    });
}

/// The column metadata needed to encode a value.
#[derive(Clone, Copy)]
pub(crate) struct ColumnFormat {
    kind: u8,
    unsigned: bool,
    /// Width of a BIT column.
    bits: u32,
    /// Number of fractional digits; 31 means not fixed.
    decimals: u8,
    /// Minimum width of a ZEROFILL number, or 0.
    zerofill_width: usize,
}

impl ColumnFormat {
    pub(crate) fn from_column(column: &Column<'_>) -> Self {
        let unsigned = column.flags & column_flag::UNSIGNED != 0;
        let zeros = column.flags & column_flag::ZEROFILL != 0;
        let digits = if zeros { column.length.min(200) as usize } else { 0 };
        Self {
            kind: column.kind,
            unsigned,
            bits: column.length,
            decimals: column.decimals,
            zerofill_width: digits,
        }
    }
}

pub(crate) fn put_text_row(out: &mut Vec<u8>, shapes: &[ColumnFormat], values: &[Value<'_>]) {
    for (shape, value) in shapes.iter().zip(values) {
        put_text(out, *shape, value);
    }
}

fn put_text(out: &mut Vec<u8>, shape: ColumnFormat, value: &Value<'_>) {
    match *value {
        Value::Null => out.push(0xfb),
        Value::Bytes(bytes) if bytes.len() < shape.zerofill_width => {
            put_lenenc_bytes(out, &[&vec![b'0'; shape.zerofill_width - bytes.len()], bytes].concat());
        }
        Value::Bytes(bytes) => put_lenenc_bytes(out, bytes),
        _ => {
            // The text of a number is always shorter than 251 bytes, so its length prefix is one byte, which
            // is filled in afterwards.
            let at = out.len();
            out.push(0);
            put_number(out, shape, value).expect("writing to memory cannot fail");
            let missing = shape.zerofill_width.saturating_sub(out.len() - at - 1);
            if missing > 0 {
                drop(out.splice(at + 1..at + 1, std::iter::repeat_n(b'0', missing)));
            }
            out[at] = (out.len() - at - 1) as u8;
        }
    }
}

fn put_number(out: &mut Vec<u8>, shape: ColumnFormat, value: &Value<'_>) -> std::io::Result<()> {
    match *value {
        // BIT values are sent as big-endian bytes in both the text and the binary protocol.
        Value::Int(_) | Value::UInt(_) if shape.kind == column_type::BIT => {
            let width = (shape.bits.div_ceil(8) as usize).clamp(1, 8);
            out.write_all(&to_integer(shape, value).to_be_bytes()[8 - width..])
        }
        Value::Int(number) if shape.kind == column_type::YEAR => write!(out, "{number:04}"),
        Value::UInt(number) if shape.kind == column_type::YEAR => write!(out, "{number:04}"),
        Value::Int(number) => write!(out, "{number}"),
        Value::UInt(number) => write!(out, "{number}"),
        Value::Double(number)
            if shape.decimals < 31 && matches!(shape.kind, column_type::FLOAT | column_type::DOUBLE) =>
        {
            write!(out, "{number:.*}", usize::from(shape.decimals))
        }
        Value::Double(number) if shape.kind == column_type::FLOAT => {
            out.write_all(format_float(number as f32).as_bytes())
        }
        Value::Double(number) => out.write_all(format_double(number).as_bytes()),
        Value::Null | Value::Bytes(_) => Ok(()),
    }
}

pub(crate) fn put_binary_row(out: &mut Vec<u8>, shapes: &[ColumnFormat], values: &[Value<'_>]) {
    out.push(0);
    let bitmap = out.len();
    out.resize(bitmap + (shapes.len() + 9) / 8, 0);
    for (at, (shape, value)) in shapes.iter().zip(values).enumerate() {
        if matches!(value, Value::Null) {
            out[bitmap + (at + 2) / 8] |= 1 << ((at + 2) % 8);
        } else {
            put_binary(out, *shape, value);
        }
    }
}

fn put_binary(out: &mut Vec<u8>, shape: ColumnFormat, value: &Value<'_>) {
    let text = || match value {
        Value::Bytes(bytes) => str::from_utf8(bytes).unwrap_or(""),
        _ => "",
    };
    match shape.kind {
        column_type::TINY => out.extend_from_slice(&to_integer(shape, value).to_le_bytes()[..1]),
        column_type::SHORT | column_type::YEAR => {
            out.extend_from_slice(&to_integer(shape, value).to_le_bytes()[..2])
        }
        column_type::LONG | column_type::INT_24 => {
            out.extend_from_slice(&to_integer(shape, value).to_le_bytes()[..4])
        }
        column_type::LONG_LONG => out.extend_from_slice(&to_integer(shape, value).to_le_bytes()),
        column_type::FLOAT => out.extend_from_slice(&(to_double(value) as f32).to_le_bytes()),
        column_type::DOUBLE => out.extend_from_slice(&to_double(value).to_le_bytes()),
        // Drop the time of day, if any.
        column_type::DATE => temporal::put_datetime(text().get(..10).unwrap_or(text()), out),
        column_type::DATETIME | column_type::TIMESTAMP => temporal::put_datetime(text(), out),
        column_type::TIME => temporal::put_time(text(), out),
        _ => put_text(out, shape, value),
    }
}

/// Converts a value to the 64-bit pattern that is sent for an integer column. Non-numeric values become 0.
fn to_integer(shape: ColumnFormat, value: &Value<'_>) -> u64 {
    match *value {
        Value::Null => 0,
        Value::Int(number) => number as u64,
        Value::UInt(number) => number,
        // The cast saturates, so an out-of-range value becomes the nearest valid one.
        Value::Double(number) if shape.unsigned => number.round() as u64,
        Value::Double(number) => number.round() as i64 as u64,
        Value::Bytes(bytes) => {
            let text = str::from_utf8(bytes).unwrap_or("").trim();
            match text.parse::<i64>() {
                Ok(number) => number as u64,
                Err(_) => {
                    text.parse::<u64>().unwrap_or_else(|_| text.parse::<f64>().unwrap_or(0.0) as i64 as u64)
                }
            }
        }
    }
}

fn to_double(value: &Value<'_>) -> f64 {
    match *value {
        Value::Null => 0.0,
        Value::Int(number) => number as f64,
        Value::UInt(number) => number as f64,
        Value::Double(number) => number,
        Value::Bytes(bytes) => str::from_utf8(bytes).unwrap_or("").trim().parse().unwrap_or(0.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::constants::status;
    use crate::handler::SessionStatus;

    fn shape(kind: u8) -> ColumnFormat {
        ColumnFormat { kind, unsigned: false, bits: 10, decimals: 31, zerofill_width: 0 }
    }

    fn text(kind: u8, value: Value<'_>) -> Vec<u8> {
        let mut out = Vec::new();
        put_text_row(&mut out, &[shape(kind)], &[value]);
        assert_eq!(usize::from(out.remove(0)), out.len());
        out
    }

    fn binary(kind: u8, value: Value<'_>) -> Vec<u8> {
        let mut out = Vec::new();
        put_binary(&mut out, shape(kind), &value);
        out
    }

    #[test]
    fn numbers_print_as_in_mysql() {
        for (kind, number, printed) in [
            (column_type::DOUBLE, Value::Double(0.0), "0"),
            (column_type::DOUBLE, Value::Double(-0.0), "-0"),
            (column_type::DOUBLE, Value::Double(1.5), "1.5"),
            (column_type::DOUBLE, Value::Double(1e14), "100000000000000"),
            (column_type::DOUBLE, Value::Double(1e15), "1e15"),
            (column_type::DOUBLE, Value::Double(4_115_226_300_411_522.5), "4115226300411522.5"),
            (column_type::DOUBLE, Value::Double(-2.5e-20), "-2.5e-20"),
            (column_type::FLOAT, Value::Double(f64::from(0.1f32)), "0.1"),
            (column_type::YEAR, Value::Int(79), "0079"),
            (column_type::LONG_LONG, Value::UInt(u64::MAX), "18446744073709551615"),
        ] {
            assert_eq!(String::from_utf8_lossy(&text(kind, number)), printed);
        }
    }

    #[test]
    fn binary_rows_coerce_text_to_the_column_type() {
        assert_eq!(binary(column_type::LONG, Value::Bytes(b"-2")), (-2i32).to_le_bytes());
        assert_eq!(binary(column_type::DATE, Value::Bytes(b"2026-02-03")), [4, 0xea, 0x07, 2, 3]);
        assert_eq!(binary(column_type::VAR_STRING, Value::Int(17)), [2, b'1', b'7']);
    }

    #[test]
    fn bit_values_are_sent_big_endian() {
        assert_eq!(text(column_type::BIT, Value::Int(0x203)), [2, 3]);
        assert_eq!(binary(column_type::BIT, Value::UInt(0x203)), [2, 2, 3]);
    }

    #[test]
    fn binary_row_null_bitmap_starts_at_bit_two() {
        let mut values = [Value::Int(1); 8];
        values[0] = Value::Null;
        values[7] = Value::Null;
        let mut out = Vec::new();
        put_binary_row(&mut out, &[shape(column_type::TINY); 8], &values);
        assert_eq!(out, [0, 0b100, 0b10, 1, 1, 1, 1, 1, 1]);
    }

    #[test]
    fn packet_encoding_is_stable() {
        let status = SessionStatus { in_transaction: true, ..Default::default() };
        let outcome = StatementOutcome {
            affected_rows: 2,
            last_insert_id: 300,
            warnings: 1,
            info: "abc".to_owned(),
            status,
            changes: Vec::new(),
        };
        let column = Column {
            schema: "d",
            table: "t",
            org_table: "o",
            name: "n",
            kind: 8,
            collation: 63,
            length: 20,
            ..Column::default()
        };
        let mut out = PacketWriter::default();
        write_ok(&mut out, &outcome, status::MORE_RESULTS);
        write_error(&mut out, &MysqlError::new(1146, "no"));
        write_end(&mut out, 0, &outcome, 0);
        write_column(&mut out, &column, false);
        let packets: [&[u8]; 4] = [
            b"\x0d\0\0\0\0\x02\xfc\x2c\x01\x0b\0\x01\0\x03abc",
            b"\x0b\0\0\x01\xff\x7a\x04#42S02no",
            b"\x05\0\0\x02\xfe\x01\0\x03\0",
            b"\x1a\0\0\x03\x03def\x01d\x01t\x01o\x01n\0\x0c\x3f\0\x14\0\0\0\x08\0\0\0\0\0",
        ];
        assert_eq!(*out.pending(), packets.concat());
    }
}

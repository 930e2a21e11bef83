//! MySQL's binary JSON format.

use bytes::BufMut;
use node_sql_types::json::{Json, JsonNumber, sorted_members};

use crate::record_format::encode_decimal;

const SMALL_OBJECT: u8 = 0;
const SMALL_ARRAY: u8 = 2;
const LITERAL: u8 = 4;
const INT16: u8 = 5;
const INT32: u8 = 7;
const INT64: u8 = 9;
const UINT64: u8 = 10;
const DOUBLE: u8 = 11;
const STRING: u8 = 12;
const OPAQUE: u8 = 15;
const DECIMAL_COLUMN: u8 = 246;

/// A type and the data that follows it.
type Encoded = (u8, Vec<u8>);

pub fn encode_document(document: &Json) -> Vec<u8> {
    let (kind, mut data) = encode(document);
    data.insert(0, kind);
    data
}

fn encode(value: &Json) -> Encoded {
    match value {
        Json::Null => (LITERAL, vec![0]),
        Json::Bool(value) => (LITERAL, vec![if *value { 1 } else { 2 }]),
        Json::Numeric(JsonNumber::Int(number)) => match (i16::try_from(*number), i32::try_from(*number)) {
            (Ok(number), _) => (INT16, number.to_le_bytes().into()),
            (_, Ok(number)) => (INT32, number.to_le_bytes().into()),
            // MySQL parses a number that needs more than 32 bits as unsigned.
            _ => (if *number > u32::MAX.into() { UINT64 } else { INT64 }, number.to_le_bytes().into()),
        },
        Json::Numeric(JsonNumber::UInt(number)) => (UINT64, number.to_le_bytes().into()),
        Json::Numeric(JsonNumber::Double(number)) => (DOUBLE, number.to_le_bytes().into()),
        Json::Numeric(JsonNumber::Decimal(text)) => {
            let precision = text.bytes().filter(u8::is_ascii_digit).count();
            let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            let data = [vec![precision as u8, scale as u8], encode_decimal(text, precision, scale)].concat();
            (OPAQUE, [vec![DECIMAL_COLUMN], with_length(&data)].concat())
        }
        Json::String(text) => (STRING, with_length(text.as_bytes())),
        Json::Array(items) => container(SMALL_ARRAY, &[], &items.iter().map(encode).collect::<Vec<_>>()),
        Json::Object(members) => {
            let (keys, values): (Vec<_>, Vec<_>) =
                sorted_members(members).into_iter().map(|(key, value)| (key.as_str(), encode(value))).unzip();
            container(SMALL_OBJECT, &keys, &values)
        }
    }
}

fn with_length(data: &[u8]) -> Vec<u8> {
    let (mut out, mut length) = (Vec::with_capacity(data.len() + 5), data.len());
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    out.extend(data);
    out
}

/// Encodes an object or array, with offsets of two bytes if they suffice.
fn container(small_kind: u8, keys: &[&str], values: &[Encoded]) -> Encoded {
    let is_inline = |kind: u8, width| matches!((kind, width), (LITERAL | INT16, _) | (INT32, 4));
    let header = |width: usize| 2 * width + keys.len() * (width + 2) + values.len() * (width + 1);
    let data = |width| {
        let values = values.iter().filter(move |(kind, _)| !is_inline(*kind, width));
        keys.iter().map(|key| key.as_bytes()).chain(values.map(|(_, data)| &data[..]))
    };
    let size = |width| header(width) + data(width).map(<[u8]>::len).sum::<usize>();
    let (kind, width) = if size(2) <= u16::MAX.into() { (small_kind, 2) } else { (small_kind + 1, 4) };

    let (mut out, mut offset) = (Vec::new(), header(width));
    out.put_uint_le(values.len() as u64, width);
    out.put_uint_le(size(width) as u64, width);
    for key in keys {
        out.put_uint_le(offset as u64, width);
        out.put_u16_le(key.len() as u16);
        offset += key.len();
    }
    for (kind, data) in values {
        out.push(*kind);
        if is_inline(*kind, width) {
            out.extend(data);
            out.put_bytes(if data[data.len() - 1] >= 0x80 { 0xff } else { 0 }, width - data.len());
        } else {
            out.put_uint_le(offset as u64, width);
            offset += data.len();
        }
    }
    data(width).for_each(|bytes| out.extend(bytes));
    (kind, out)
}

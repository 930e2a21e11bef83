//! Converts the values of row images to stored values. A value that would change is an error.

use mysql::Value as WireValue;
use mysql_common::binlog::jsonb::{JsonContainer, JsonDom, JsonNumber as WireNumber, JsonScalar};
use mysql_common::binlog::value::BinlogValue;
use mysql_common::constants::ColumnType as WireType;
use mysql_common::io::ParseBuf;
use node_error_codes::ER_INVALID_CHARACTER_STRING;
use node_sql_types::charset::decode_exactly;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{INTERNAL_JSON_PREFIX, Json, JsonNumber};
use node_sql_types::schema::ColumnDef;
use node_sql_types::temporal::{AllowedZeroDates, DateTime, format_time};
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, Value};
use node_tables::column_conversion::{ColumnConverter, invalid_enum_value};

use super::source::damaged_event;

/// A column as a table map describes it.
pub(super) struct SourceColumn {
    pub(super) ty: WireType,
    pub(super) metadata: Vec<u8>,
    pub(super) is_unsigned: bool,
    pub(super) collation: Option<Collation>,
}

impl SourceColumn {
    /// Reads a value that is not NULL. Without a local column, it is only skipped.
    pub(super) fn read(&self, data: &mut ParseBuf<'_>, local: Option<&ColumnDef>) -> SqlResult<Value> {
        let value = self.read_value(data)?;
        let Some(column) = local else { return Ok(Value::Null) };
        let value = match (value, &column.ty) {
            (Value::Int(0), ColumnType::Enum { labels, .. }) => return Ok(invalid_enum_value(labels).into()),
            (
                Value::Bytes(bytes),
                ColumnType::Char { collation, .. }
                | ColumnType::VarChar { collation, .. }
                | ColumnType::Text { collation, .. },
            ) => {
                let collation = self.collation.filter(|it| *it != Collation::binary()).unwrap_or(*collation);
                let charset = collation.info().charset;
                let invalid = || {
                    SqlError::new(
                        ER_INVALID_CHARACTER_STRING,
                        format!("Invalid {charset} character string for column '{}'", column.name),
                    )
                };
                Value::Text(decode_exactly(charset, &bytes).ok_or_else(invalid)?)
            }
            (value, _) => value,
        };
        let (zone, zero_dates) = (SqlTimeZone::UTC, AllowedZeroDates::ALL);
        ColumnConverter { strict: true, row: 1, zone, zero_dates, warn: &mut |_, _| {} }
            .convert(value, column)
    }

    fn read_value(&self, data: &mut ParseBuf<'_>) -> SqlResult<Value> {
        use WireType as T;
        match self.ty {
            T::MYSQL_TYPE_TIME2 => return read_time(data, self.metadata.first().copied().unwrap_or(0)),
            // MySQL reads an empty document as null.
            T::MYSQL_TYPE_JSON if data.0.starts_with(&[0; 4]) => {
                data.skip(4);
                return Ok("null".into());
            }
            _ => {}
        }
        let context = (self.ty, &self.metadata[..], self.is_unsigned, false);
        // The decoder ties the data's lifetime to the metadata's.
        let mut rest = ParseBuf(data.0);
        let parsed = rest.parse::<BinlogValue<'_>>(context).map_err(damaged_event)?;
        data.skip(data.len() - rest.len());
        let value = match parsed {
            BinlogValue::Value(value) => value,
            BinlogValue::Jsonb(document) => {
                let document = to_json(document.parse().map_err(damaged_event)?);
                return Ok(format!("{INTERNAL_JSON_PREFIX}{document}").into());
            }
            BinlogValue::JsonDiff(_) => return Err(damaged_event("a complete row has a partial JSON value")),
        };
        let number =
            |bytes: &mut dyn Iterator<Item = &u8>| bytes.fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(match (self.ty, value) {
            // The decoder does not extend the sign of three bytes, and reads the year 0000 as 1900.
            (T::MYSQL_TYPE_INT24, WireValue::Int(number)) if !self.is_unsigned => {
                Value::Int(number << 40 >> 40)
            }
            (T::MYSQL_TYPE_YEAR, WireValue::Bytes(year)) if year == b"1900" => Value::Int(0),
            (T::MYSQL_TYPE_YEAR | T::MYSQL_TYPE_NEWDECIMAL, WireValue::Bytes(digits)) => text(&digits).into(),
            (T::MYSQL_TYPE_TIMESTAMP2, WireValue::Bytes(digits)) => format_timestamp(&text(&digits))?.into(),
            (T::MYSQL_TYPE_BIT, WireValue::Bytes(bytes)) => Value::UInt(number(&mut bytes.iter())),
            (T::MYSQL_TYPE_SET, WireValue::Bytes(bytes)) => Value::UInt(number(&mut bytes.iter().rev())),
            (T::MYSQL_TYPE_NEWDATE, WireValue::Date(year, month, day, ..)) => {
                format!("{year:04}-{month:02}-{day:02}").into()
            }
            (_, WireValue::Date(year, month, day, hour, minute, second, micros)) => {
                format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{micros:06}").into()
            }
            (_, WireValue::Bytes(bytes)) => Value::Bytes(bytes),
            (_, WireValue::Int(number)) => Value::Int(number),
            (_, WireValue::UInt(number)) => Value::UInt(number),
            (_, WireValue::Float(number)) => Value::Double(number.into()),
            (_, WireValue::Double(number)) => Value::Double(number),
            (_, WireValue::NULL | WireValue::Time(..)) => {
                return Err(damaged_event("a column has an outdated type"));
            }
        })
    }
}

/// The decoder misreads negative times with one or two fractional digits.
fn read_time(data: &mut ParseBuf<'_>, digits: u8) -> SqlResult<Value> {
    let fraction_bytes = u32::from(digits.min(6)).div_ceil(2);
    let bytes =
        data.checked_eat(3 + fraction_bytes as usize).ok_or_else(|| damaged_event("a time is cut short"))?;
    let signed =
        bytes.iter().fold(0, |sum, byte| sum << 8 | i64::from(*byte)) - (1 << (23 + 8 * fraction_bytes));
    let (packed, fraction) =
        (signed.abs() >> (8 * fraction_bytes), signed.abs() % (1 << (8 * fraction_bytes)));
    let seconds = (packed >> 12) * 3600 + (packed >> 6 & 63) * 60 + (packed & 63);
    let micros = seconds * 1_000_000 + fraction * 10_i64.pow(6 - 2 * fraction_bytes);
    Ok(format_time(micros * signed.signum(), 6).into())
}

/// Formats Unix seconds, which may have six decimals, in UTC.
fn format_timestamp(unix_time: &str) -> SqlResult<String> {
    let (seconds, micros) = unix_time.split_once('.').unwrap_or((unix_time, "0"));
    let parse = |digits: &str| digits.parse::<i64>().map_err(damaged_event);
    Ok(match parse(seconds)? * 1_000_000 + parse(micros)? {
        0 => "0000-00-00 00:00:00".to_owned(),
        micros => DateTime::from_micros(micros).format(6),
    })
}

fn to_json(document: JsonDom) -> Json {
    let scalar = match document {
        JsonDom::Container(JsonContainer::Array(items)) => {
            return Json::Array(items.into_iter().map(to_json).collect());
        }
        JsonDom::Container(JsonContainer::Object(members)) => {
            return Json::Object(members.into_iter().map(|(key, value)| (key, to_json(value))).collect());
        }
        JsonDom::Scalar(scalar) => scalar,
    };
    match scalar {
        JsonScalar::Null => Json::Null,
        JsonScalar::Boolean(value) => Json::Bool(value),
        JsonScalar::String(text) => Json::String(text),
        JsonScalar::Number(number) => Json::Numeric(match number {
            WireNumber::Int(number) => JsonNumber::Int(number),
            WireNumber::Uint(number) => {
                i64::try_from(number).map_or(JsonNumber::UInt(number), JsonNumber::Int)
            }
            WireNumber::Double(number) => JsonNumber::Double(number),
            WireNumber::Decimal(number) => JsonNumber::Decimal(number.to_string()),
        }),
        // A stored document has no types for dates and binary strings, and keeps the text that MySQL prints.
        JsonScalar::DateTime(time) => Json::String(format!("{time:.6}")),
        JsonScalar::Opaque(bytes) => Json::String(bytes.to_string()),
    }
}

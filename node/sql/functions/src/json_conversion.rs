//! Converts JSON values to SQL types.

use node_error_codes::ER_INVALID_JSON_VALUE_FOR_CAST;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::json::{Json, JsonNumber};
use node_sql_types::numeric_order::{decimal_parts, parse_leading_double};
use node_sql_types::schema::ColumnDef;
use node_sql_types::temporal::{AllowedZeroDates, parse_datetime_prefix, parse_time_prefix};
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, Value};
use node_tables::column_conversion::{ColumnConverter, integer_value, rounded_integer};

use super::json::document;
use super::json_path::{find_by_path, parse_path};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("json_for_column", json_for_column),
    // Prepares a conversion to an integer, which rounds numbers but truncates strings.
    ("json_integer", |args, _| {
        Ok(match document(args, 0)? {
            Json::Numeric(JsonNumber::Double(number)) => Value::Double(number),
            Json::Numeric(JsonNumber::Decimal(digits)) => {
                integer_value(rounded_integer(&decimal_parts(digits.as_bytes()).0))
            }
            other => numeric_text(other),
        })
    }),
    ("json_scalar", |args, _| Ok(numeric_text(document(args, 0)?))),
    ("json_value_as", json_value_as),
];

/// Returns a string that can be converted to a number. Null, arrays and objects yield `0`.
fn numeric_text(value: Json) -> Value {
    match value {
        Json::Bool(truth) => u8::from(truth).to_string().into(),
        Json::String(text) => text.into(),
        number @ Json::Numeric(_) => number.to_string().into(),
        _ => "0".into(),
    }
}

const TEMPORAL: &str = "DATE/TIME/DATETIME/TIMESTAMP";

/// Returns MySQL's name for the conversion of a JSON scalar to a type, or `None` if it is converted as text.
pub fn json_conversion_kind(ty: &ColumnType) -> Option<&'static str> {
    match ty {
        ColumnType::Int { .. } | ColumnType::Year | ColumnType::Bit(_) => Some("INTEGER"),
        ColumnType::Decimal { .. } => Some("DECIMAL"),
        ColumnType::Float { .. } | ColumnType::Double { .. } => Some("DOUBLE"),
        ColumnType::Date | ColumnType::Time(_) | ColumnType::DateTime(_) | ColumnType::Timestamp(_) => {
            Some(TEMPORAL)
        }
        _ => None,
    }
}

/// Returns the value for a numeric or temporal column, and whether it is valid.
fn convert_scalar(value: Json, kind: &str) -> (Value, bool) {
    let is_number = matches!(kind, "INTEGER" | "DECIMAL" | "DOUBLE");
    match value {
        Json::String(text) if kind == "DOUBLE" && text.is_empty() => (Value::Double(0.0), true),
        Json::Bool(truth) if is_number => (truth.into(), true),
        Json::Numeric(JsonNumber::Double(number)) if is_number => (Value::Double(number), true),
        number @ Json::Numeric(_) if is_number => (number.to_string().into(), true),
        Json::String(text) if kind == "INTEGER" => match text.trim_start().parse::<i128>() {
            Ok(_) => (text.into(), true),
            Err(_) => (Value::Double(parse_leading_double(&text).trunc()), false),
        },
        Json::String(text) if is_number => match text.trim_start().parse::<f64>() {
            Ok(_) => (text.into(), true),
            Err(_) => (Value::Double(parse_leading_double(&text)), false),
        },
        Json::String(text)
            if parse_datetime_prefix(&text).is_some() || parse_time_prefix(&text).is_some() =>
        {
            (text.into(), true)
        }
        _ => (Value::Int(0), false),
    }
}

/// `json_for_column(document, kind)`: converts a JSON scalar for a numeric or temporal column.
fn json_for_column(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let kind = args.text(1)?;
    let (value, is_valid) = convert_scalar(document(args, 0)?, &kind);
    if !is_valid {
        ctx.session.lock().warn(
            WarningLevel::Warning,
            ER_INVALID_JSON_VALUE_FOR_CAST,
            format!("Invalid JSON value for CAST to {kind}"),
        );
    }
    Ok(value)
}

/// Converts a value for JSON_TABLE or JSON_VALUE, and fails unless it fits the type.
pub(super) fn convert_json(value: &Json, name: &str, ty: &ColumnType) -> SqlResult<Value> {
    let kind = match (json_conversion_kind(ty), value) {
        (_, Json::Null) => return Ok(Value::Null),
        _ if *ty == ColumnType::Json => return Ok(value.to_string().into()),
        (None | Some(TEMPORAL), Json::String(text)) => {
            return convert_strictly(text.as_str().into(), name, ty);
        }
        (Some(kind), _) => kind,
        _ => return convert_strictly(value.to_string().into(), name, ty),
    };
    match convert_scalar(value.clone(), kind) {
        (value, true) => convert_strictly(value, name, ty),
        (_, false) => Err(SqlError::invalid_json_value_for_cast(kind, name)),
    }
}

pub(super) fn convert_strictly(value: Value, name: &str, ty: &ColumnType) -> SqlResult<Value> {
    let (zone, zero_dates) = (SqlTimeZone::UTC, AllowedZeroDates::default());
    ColumnConverter { strict: true, row: 1, zone, zero_dates, warn: &mut |_, _| {} }
        .convert(value, &ColumnDef::new(name, ty.clone()))
}

/// Implements JSON_VALUE as `json_value_as(document, path, type)`. An invalid document or value yields NULL.
fn json_value_as(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let ty = args
        .parsed_constant(2, |json| serde_json::from_slice::<ColumnType>(json).map_err(SqlError::internal))?;
    let (path, document) = (parse_path(&args.text(1)?)?, document(args, 0));
    args.kill_signal().check()?;
    let document = document.map_err(|_| NullOrError::Null)?;
    let [value] = find_by_path(&document, &path, args.kill_signal())?[..] else {
        return Err(NullOrError::Null);
    };
    // Unlike a column, JSON_VALUE truncates fractional seconds.
    let exact = match *ty {
        ColumnType::Date | ColumnType::DateTime(_) => &ColumnType::DateTime(6),
        ColumnType::Time(_) => &ColumnType::Time(6),
        _ => &ty,
    };
    match (convert_json(value, "", exact).map_err(|_| NullOrError::Null)?, value) {
        (Value::Text(text), _) if *ty == ColumnType::Date => Ok(text.split(' ').next().into()),
        (Value::Text(text), _) if *ty != *exact => {
            Ok(text[..text.len() - 6 + usize::from(ty.decimals())].trim_end_matches('.').into())
        }
        (Value::UInt(number), _) => Ok(integer_value(number.into())),
        // Unlike a column, JSON_VALUE does not drop trailing spaces to make a string fit.
        (Value::Text(text), Json::String(whole))
            if matches!(*ty, ColumnType::VarChar { .. }) && text != *whole =>
        {
            Err(NullOrError::Null)
        }
        (converted, _) => Ok(converted),
    }
}

//! JSON_TABLE, which converts a JSON document to rows.

use std::iter::repeat_n;

use node_error_codes::{
    ER_DATA_TOO_LONG, ER_INVALID_JSON_TEXT_IN_PARAM, ER_TRUNCATED_WRONG_VALUE, ER_WARN_DATA_OUT_OF_RANGE,
    WARN_DATA_TRUNCATED,
};
use node_sql_catalog::context::{KillSignal, SessionContext};
use node_sql_parser::ast::{JsonTableColumn, JsonTableFallback, JsonTableSpec};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::Json;
use node_sql_types::types::{ColumnType, Value};

use super::json::document;
use super::json_conversion::{convert_json, convert_strictly};
use super::json_path::{find_by_path, parse_path};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};

fn evaluate_rows(spec: &JsonTableSpec, document: &Json, kill: &KillSignal) -> FunctionResult<Vec<Vec<Json>>> {
    let mut all = Vec::new();
    for (item, number) in find_by_path(document, &parse_path(&spec.path)?, kill)?.into_iter().zip(1_i64..) {
        let (mut row, mut nested) = (Vec::new(), Vec::new());
        for column in &spec.columns {
            row.push(match column {
                JsonTableColumn::Ordinality(_) => Json::from(number),
                JsonTableColumn::Exists { name, ty, path } => {
                    let exists = !find_by_path(item, &parse_path(path)?, kill)?.is_empty();
                    encode_cell(convert_strictly(exists.into(), name, ty)?)
                }
                JsonTableColumn::Value { name, ty, path, on_empty, on_error } => {
                    match find_by_path(item, &parse_path(path)?, kill)?.as_slice() {
                        [] => apply_on_empty_or_error(on_empty, name, ty, || {
                            SqlError::missing_json_table_value(name)
                        })?,
                        values => column_value(values, name, ty).or_else(|error| {
                            apply_on_empty_or_error(on_error, name, ty, || map_conversion_error(error, name))
                        })?,
                    }
                }
                JsonTableColumn::Nested(rows) => {
                    nested.push((row.len(), evaluate_rows(rows, item, kill)?));
                    row.extend(repeat_n(Json::Null, rows.columns().len()));
                    continue;
                }
            });
        }
        if nested.iter().all(|(_, rows)| rows.is_empty()) {
            all.push(row);
            continue;
        }
        for (at, rows) in nested {
            for inner in rows {
                let mut one = row.clone();
                one[at..at + inner.len()].clone_from_slice(&inner);
                all.push(one);
            }
        }
    }
    Ok(all)
}

/// Converts the JSON values that a column's path matched to the value of that JSON_TABLE column.
fn column_value(values: &[&Json], name: &str, ty: &ColumnType) -> SqlResult<Json> {
    let value = match values {
        [_, _, ..] if *ty == ColumnType::Json => {
            Value::Text(Json::Array(values.iter().copied().cloned().collect()).to_string())
        }
        [one] if *ty == ColumnType::Json || !matches!(one, Json::Array(_) | Json::Object(_)) => {
            convert_json(one, name, ty)?
        }
        _ => {
            let message = "Can't store an array or an object in the scalar JSON_TABLE column";
            return Err(SqlError::wrong_json_table_value(message, name));
        }
    };
    Ok(encode_cell(value))
}

/// Maps a conversion error to the error that MySQL reports for JSON_TABLE.
fn map_conversion_error(error: SqlError, name: &str) -> SqlError {
    match error.code {
        ER_WARN_DATA_OUT_OF_RANGE | WARN_DATA_TRUNCATED | ER_TRUNCATED_WRONG_VALUE | ER_DATA_TOO_LONG => {
            SqlError::jt_value_out_of_range(name)
        }
        _ => error,
    }
}

/// Encodes a value as JSON for SQLite to read back.
fn encode_cell(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Int(value) => value.into(),
        Value::UInt(value) => value.into(),
        Value::Double(value) => value.into(),
        other => Json::from(&*other.text()),
    }
}

fn apply_on_empty_or_error(
    fallback: &JsonTableFallback,
    name: &str,
    ty: &ColumnType,
    error: impl FnOnce() -> SqlError,
) -> FunctionResult<Json> {
    match fallback {
        JsonTableFallback::Null => Ok(Json::Null),
        JsonTableFallback::Error => Err(NullOrError::Error(error())),
        JsonTableFallback::Default(text) => {
            let value = Json::parse(text).map_err(|_| {
                let reason = "\"Invalid value.\" at position 0.";
                SqlError::new(
                    ER_INVALID_JSON_TEXT_IN_PARAM,
                    format!("Invalid JSON text in argument 1 to function JSON_TABLE: {reason}"),
                )
            })?;
            column_value(&[&value], name, ty)
                .map_err(|error| NullOrError::Error(map_conversion_error(error, name)))
        }
    }
}

/// Implements JSON_TABLE as `json_rows(document, spec)`, which returns the table's rows as a JSON array of
/// arrays.
fn json_rows(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let document = document(args, 0)?;
    let rows: JsonTableSpec = serde_json::from_str(&args.text(1)?).map_err(SqlError::internal)?;
    let rows = evaluate_rows(&rows, &document, args.kill_signal())?;
    Ok(Json::Array(rows.into_iter().map(Json::Array).collect()).to_string().into())
}

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[("json_rows", json_rows)];

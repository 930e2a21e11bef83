//! JSON_TABLE: a document as rows.

use std::iter::repeat_n;

use node_sql_catalog::catalog::ColumnDef;
use node_sql_catalog::context::{Context, Kill};
use node_sql_catalog::convert::Conversion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::Json;
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::{ColumnType, Value};
use node_sql_types::zone::Zone;
use serde::{Deserialize, Serialize};

use super::json::{document, found, parse_path};
use super::raw::{Args, Outcome, Scalar, Stop};

/// `path COLUMNS (…)`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JsonRows {
    pub path: String,
    pub columns: Vec<JsonColumn>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonColumn {
    /// FOR ORDINALITY.
    Number(String),
    /// EXISTS PATH.
    Exists {
        name: String,
        ty: ColumnType,
        path: String,
    },
    Value {
        name: String,
        ty: ColumnType,
        path: String,
        on_empty: Instead,
        on_error: Instead,
    },
    Nested(JsonRows),
}

/// What a column is where there is no value for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Instead {
    Null,
    /// The text of a document.
    Default(String),
    Error,
}

impl JsonRows {
    /// Every column, with those of nested rows in their places.
    pub fn columns(&self) -> Vec<(&str, &ColumnType)> {
        let mut all = Vec::new();
        for column in &self.columns {
            match column {
                JsonColumn::Number(name) => all.push((name.as_str(), &ColumnType::INT)),
                JsonColumn::Exists { name, ty, .. } | JsonColumn::Value { name, ty, .. } => {
                    all.push((name.as_str(), ty));
                }
                JsonColumn::Nested(rows) => all.extend(rows.columns()),
            }
        }
        all
    }

    fn of(&self, document: &Json, kill: &Kill) -> Outcome<Vec<Vec<Json>>> {
        let mut all = Vec::new();
        for (item, number) in found(document, &parse_path(&self.path)?, kill)?.into_iter().zip(1_i64..) {
            let (mut row, mut below) = (Vec::new(), Vec::new());
            for column in &self.columns {
                row.push(match column {
                    JsonColumn::Number(_) => Json::from(number),
                    JsonColumn::Exists { name, ty, path } => {
                        let there = !found(item, &parse_path(path)?, kill)?.is_empty();
                        fitted(Value::from(there), name, ty).map_err(Stop::Error)?
                    }
                    JsonColumn::Value { name, ty, path, on_empty, on_error } => {
                        match found(item, &parse_path(path)?, kill)?.as_slice() {
                            [] => instead(on_empty, name, ty, || SqlError::missing_json_table_value(name))?,
                            values => cell(values, name, ty)
                                .or_else(|error| instead(on_error, name, ty, || refused(error, name, ty)))?,
                        }
                    }
                    JsonColumn::Nested(rows) => {
                        below.push((row.len(), rows.of(item, kill)?));
                        row.extend(repeat_n(Json::Null, rows.columns().len()));
                        continue;
                    }
                });
            }
            if below.iter().all(|(_, rows)| rows.is_empty()) {
                all.push(row);
                continue;
            }
            for (at, rows) in below {
                for inner in rows {
                    let mut one = row.clone();
                    one[at..at + inner.len()].clone_from_slice(&inner);
                    all.push(one);
                }
            }
        }
        Ok(all)
    }
}

/// A column's value.
fn cell(values: &[&Json], name: &str, ty: &ColumnType) -> SqlResult<Json> {
    let value = match values {
        [one] if *ty == ColumnType::Json => Value::Text(one.to_string()),
        many if *ty == ColumnType::Json => {
            Value::Text(Json::Array(many.iter().copied().cloned().collect()).to_string())
        }
        [Json::Null] => return Ok(Json::Null),
        [Json::Bool(value)] if ty.collation().is_none() => Value::from(*value),
        [Json::String(text)] => Value::from(text.as_str()),
        [scalar @ (Json::Bool(_) | Json::Number(_))] => Value::Text(scalar.to_string()),
        _ => {
            let what = "Can't store an array or an object in the scalar JSON_TABLE column";
            return Err(SqlError::wrong_json_table_value(what, name));
        }
    };
    fitted(value, name, ty)
}

/// What MySQL says of a value that the column does not take.
fn refused(error: SqlError, name: &str, ty: &ColumnType) -> SqlError {
    match error.code {
        1366 if ty.collation().is_none() => {
            let kind = match ty {
                ColumnType::Int { .. } => "INTEGER",
                ColumnType::Decimal { .. } => "DECIMAL",
                _ => "DOUBLE",
            };
            SqlError::invalid_json_value_for_cast(kind, name)
        }
        1264 | 1265 | 1292 | 1406 => SqlError::jt_value_out_of_range(name),
        _ => error,
    }
}

/// A value in the column's type, in a form that SQLite reads back.
fn fitted(value: Value, name: &str, ty: &ColumnType) -> SqlResult<Json> {
    let column = ColumnDef::new(name, ty.clone());
    let zeros = ZeroDates::default();
    let fitted = Conversion { strict: true, row: 1, zone: Zone::UTC, zeros, warn: &mut |_, _| {} }
        .convert(value, &column)?;
    Ok(match fitted {
        Value::Null => Json::Null,
        Value::Int(value) => value.into(),
        Value::UInt(value) => value.into(),
        Value::Double(value) => value.into(),
        other => Json::from(&*other.text()),
    })
}

fn instead(what: &Instead, name: &str, ty: &ColumnType, error: impl FnOnce() -> SqlError) -> Outcome<Json> {
    match what {
        Instead::Null => Ok(Json::Null),
        Instead::Error => Err(Stop::Error(error())),
        Instead::Default(text) => {
            let value = Json::parse(text).map_err(|_| {
                let why = "\"Invalid value.\" at position 0.";
                SqlError::new(3141, format!("Invalid JSON text in argument 1 to function JSON_TABLE: {why}"))
            })?;
            cell(&[&value], name, ty).map_err(|error| Stop::Error(refused(error, name, ty)))
        }
    }
}

/// `json_rows(document, rows)`: an array with an array for each row.
fn json_rows(args: &Args<'_>, _: &Context) -> Outcome {
    let document = document(args, 0)?;
    let rows: JsonRows = serde_json::from_str(&args.text(1)?).map_err(SqlError::internal)?;
    let rows = rows.of(&document, args.kill())?;
    Ok(Json::Array(rows.into_iter().map(Json::Array).collect()).to_string().into())
}

pub(super) const HELPERS: &[(&str, Scalar)] = &[("json_rows", json_rows)];

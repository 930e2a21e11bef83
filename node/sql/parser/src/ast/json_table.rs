//! The COLUMNS clause of JSON_TABLE.

use node_sql_types::types::ColumnType;
use serde::{Deserialize, Serialize};

/// A `path COLUMNS (…)` clause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JsonTableSpec {
    pub path: String,
    pub columns: Vec<JsonTableColumn>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonTableColumn {
    /// FOR ORDINALITY.
    #[serde(rename = "Number")]
    Ordinality(String),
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
        on_empty: JsonTableFallback,
        on_error: JsonTableFallback,
    },
    Nested(JsonTableSpec),
}

/// The action of an ON EMPTY or ON ERROR clause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JsonTableFallback {
    Null,
    /// The default value, as JSON text.
    Default(String),
    Error,
}

impl JsonTableSpec {
    /// Returns all columns in order, including those of nested paths.
    pub fn columns(&self) -> Vec<(&str, &ColumnType)> {
        let mut all = Vec::new();
        for column in &self.columns {
            match column {
                JsonTableColumn::Ordinality(name) => all.push((name.as_str(), &ColumnType::INT)),
                JsonTableColumn::Exists { name, ty, .. } | JsonTableColumn::Value { name, ty, .. } => {
                    all.push((name.as_str(), ty));
                }
                JsonTableColumn::Nested(rows) => all.extend(rows.columns()),
            }
        }
        all
    }
}

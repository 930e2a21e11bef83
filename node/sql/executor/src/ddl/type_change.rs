//! Prepares the values of a column whose type ALTER TABLE changes, where the new type cannot take them as stored.

use std::sync::Arc;

use node_sql_catalog::plan::Query;
use node_sql_frontend::{translate_for_column, type_class};
use node_sql_types::error::SqlResult;
use node_sql_types::literals::quote_identifier;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::ColumnType;
use node_tables::definition::TableDef;

use super::DdlExecutor;
use crate::connection::with_translate_context;

fn conversion_expression(before: &ColumnDef, to: &ColumnType) -> Option<String> {
    let name = quote_identifier(&before.name);
    let (old, new) = (type_class(&before.ty), type_class(to));
    Some(match (&before.ty, to) {
        (ColumnType::Bit(_), _) => return None,
        // A string gets the number as it is displayed. An ENUM or a SET prefers a member with that name to a position.
        _ if old.is_number() && !new.is_number() && !new.is_temporal() => {
            format!("CONCAT({name})")
        }
        (ColumnType::Enum { .. } | ColumnType::Set { .. }, _) if new.is_number() => name,
        _ if old.is_temporal() && new.is_number() && *to != ColumnType::Year => name,
        (ColumnType::Date, ColumnType::Time(_))
        | (ColumnType::Time(_), ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_)) => {
            name
        }
        (ColumnType::Json, ColumnType::Decimal { .. } | ColumnType::Bit(_)) => {
            format!("CASE JSON_TYPE({name}) WHEN 'BOOLEAN' THEN {name} + 0 ELSE JSON_UNQUOTE({name}) END")
        }
        _ => return None,
    })
}

impl DdlExecutor<'_> {
    /// Returns a query that reads the value for `column` from a row of `old`, if one is needed.
    pub(super) fn plan_type_change(
        &self,
        old: &Arc<TableDef>,
        column: &ColumnDef,
    ) -> SqlResult<Option<Query>> {
        let before = old.columns.iter().find(|before| before.id == column.id && column.generated.is_none());
        let Some(text) = before.and_then(|before| conversion_expression(before, &column.ty)) else {
            return Ok(None);
        };
        with_translate_context(&self.engine.context, self.catalog, |ctx| {
            translate_for_column(&text, old, Some(column), ctx).map(Some)
        })
    }
}

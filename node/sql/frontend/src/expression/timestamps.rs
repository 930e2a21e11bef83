//! Access to TIMESTAMP columns as instants.
//!
//! Expressions see a TIMESTAMP as a local time, which is ambiguous if the session's time zone repeats an hour. Where
//! MySQL uses the stored value instead, the column's hidden UTC counterpart is read. Triggers and upserts get a
//! value with a UTC offset in that hour.

use node_sql_catalog::plan::utc_column_name;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::ColumnType;

use super::type_rules::fsp;
use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::sql::{Sql, quote_identifier, sql};

impl Binder<'_> {
    fn is_ambiguous_timestamp(&self, value: &TypedExpr) -> bool {
        matches!(
            (&value.ty, self.ctx.session.variables.zone()),
            (ColumnType::Timestamp(_), SqlTimeZone::Named(_))
        )
    }

    /// Returns the UTC value of a TIMESTAMP column if its local value can be ambiguous.
    pub(crate) fn utc_column(&self, value: &TypedExpr) -> Option<Sql> {
        if !self.is_ambiguous_timestamp(value) {
            return None;
        }
        if let TypedExprKind::RowTimestamp(sql) = &value.node {
            return Some(sql!("timestamp_to_utc({},{})", sql, fsp(&value.ty)));
        }
        let (scope, local) = (self.scope(), value.sql());
        if let Some((_, utc)) = scope.sorted_timestamps.iter().find(|(sorted, _)| *sorted == local) {
            return Some(utc.clone());
        }
        if !value.is_table_column() || scope.has_nested_join {
            return None;
        }
        scope.tables.iter().filter(|it| it.partitions.is_empty()).find_map(|scope_table| {
            let table = scope_table.stored_table()?;
            let column = scope_table.columns.iter().find(|column| column.sql == local)?;
            Some(sql!(
                "{}.{}",
                &scope_table.sql,
                quote_identifier(&utc_column_name(table.column(&column.name)?))
            ))
        })
    }

    /// Like [`Self::utc_column`], but with a time zone offset, so that another TIMESTAMP column stores the same instant.
    pub(crate) fn timestamp_with_offset(&self, value: &TypedExpr) -> Option<Sql> {
        // The zero date has no offset.
        self.utc_column(value).map(|utc| sql!("iif({} < '1',{},{} || '+00:00')", &utc, &utc, &utc))
    }

    /// Returns the value to assign if MySQL copies the stored value, which it does between columns of one type.
    pub(crate) fn copy_timestamp(&self, value: &TypedExpr, target: &ColumnType) -> Option<TypedExpr> {
        let instant = self.timestamp_with_offset(value).filter(|_| value.ty == *target)?;
        Some(TypedExpr::new(instant, ColumnType::varchar(32)))
    }

    /// Converts a query's column, which may be a [`Self::timestamp_with_offset`], to local time.
    pub(crate) fn timestamp_without_offset(&self, column: TypedExpr) -> TypedExpr {
        if !self.is_ambiguous_timestamp(&column) {
            return column;
        }
        let local = sql!("timestamp_to_local({})", column.sql());
        TypedExpr { node: TypedExprKind::DerivedColumn(local), ..column }
    }
}

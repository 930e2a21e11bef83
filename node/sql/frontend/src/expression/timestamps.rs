//! Access to TIMESTAMP columns as instants.
//!
//! Expressions see a TIMESTAMP as a local time, which is ambiguous if the session's time zone repeats an hour. Where
//! MySQL uses the stored value instead, the column's hidden UTC counterpart is read. Triggers and upserts get a
//! value with a UTC offset in that hour.

use node_sql_catalog::plan::utc_column_name;
use node_sql_types::types::ColumnType;

use super::type_rules::fsp;
use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::query::select::BoundSelectItem;
use crate::scope::{Scope, ScopeColumn, ScopeTable};
use crate::sql::{Sql, quote_identifier, sql};

/// The UTC counterpart of a TIMESTAMP column.
#[derive(Clone, Debug)]
pub(crate) struct UtcColumn {
    sql: Sql,
    is_indexed: bool,
}

/// A result column `cN` whose UTC value the query also selects, as `uN`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SelectedUtcColumn {
    pub(crate) ordinal: usize,
    is_indexed: bool,
}

impl SelectedUtcColumn {
    pub(crate) fn in_query(self, alias: &str) -> UtcColumn {
        UtcColumn { sql: sql!("{}.u{}", alias, self.ordinal), is_indexed: self.is_indexed }
    }
}

impl UtcColumn {
    /// Returns the operands of an equality if MySQL compares their instants, which it does in an index.
    pub(crate) fn join_with(self, other: Self) -> Option<(Sql, Sql)> {
        (self.is_indexed || other.is_indexed).then_some((self.sql, other.sql))
    }
}

impl ScopeTable {
    pub(crate) fn with_utc_columns(mut self, selected: &[SelectedUtcColumn]) -> Self {
        for column in selected {
            self.columns[column.ordinal].utc = Some(column.in_query(&self.sql));
        }
        self
    }

    fn utc_column(&self, column: &ScopeColumn) -> Option<UtcColumn> {
        let Some(table) = self.stored_table() else { return column.utc.clone() };
        let position = table.column(&column.name).filter(|_| self.partitions.is_empty())?;
        Some(UtcColumn {
            sql: sql!("{}.{}", &self.sql, quote_identifier(&utc_column_name(position))),
            is_indexed: table
                .indexes
                .iter()
                .any(|index| !index.invisible && index.columns.contains(&position)),
        })
    }
}

impl Binder<'_> {
    fn is_ambiguous_timestamp(&self, value: &TypedExpr) -> bool {
        matches!(value.ty, ColumnType::Timestamp(_)) && self.ctx.session.variables.zone().is_named()
    }

    /// Returns the UTC value of a table's TIMESTAMP column, also through merged views and derived tables, if its local
    /// value can be ambiguous.
    pub(crate) fn merged_utc_column(&self, value: &TypedExpr) -> Option<UtcColumn> {
        let local = (self.is_ambiguous_timestamp(value) && value.is_column()).then(|| value.sql())?;
        let in_scope = |scope: &Scope| {
            let mut tables =
                scope.tables.iter().filter(|table| !scope.has_nested_join || table.stored_table().is_none());
            tables
                .find_map(|table| table.utc_column(table.columns.iter().find(|column| column.sql == local)?))
        };
        self.scopes.iter().rev().find_map(in_scope)
    }

    /// Returns the UTC value of a TIMESTAMP column if its local value can be ambiguous. Except to sort and join, MySQL
    /// reads the column of a view as a local time.
    pub(crate) fn utc_column(&self, value: &TypedExpr) -> Option<Sql> {
        if !self.is_ambiguous_timestamp(value) {
            return None;
        }
        if let TypedExprKind::RowTimestamp(sql) = &value.node {
            return Some(sql!("timestamp_to_utc({},{})", sql, fsp(&value.ty)));
        }
        let local = value.sql();
        if let Some((_, utc)) = self.scope().sorted_timestamps.iter().find(|(sorted, _)| *sorted == local) {
            return Some(utc.clone());
        }
        self.merged_utc_column(value).filter(|_| value.is_table_column()).map(|utc| utc.sql)
    }

    /// Returns the UTC value by which a TIMESTAMP column is sorted.
    pub(crate) fn utc_sort_key(&self, value: &TypedExpr) -> Option<Sql> {
        self.utc_column(value).or_else(|| Some(self.merged_utc_column(value)?.sql))
    }

    /// Returns the UTC values of two TIMESTAMP columns, if a join tests them for equality.
    pub(crate) fn utc_join_keys(&self, left: &TypedExpr, right: &TypedExpr) -> Option<(Sql, Sql)> {
        let left = self
            .merged_utc_column(left)
            .filter(|_| left.ty == right.ty && self.scope().clause.selects_rows())?;
        left.join_with(self.merged_utc_column(right)?)
    }

    /// Appends the UTC values of the selected TIMESTAMP columns to a select list.
    pub(crate) fn select_utc_columns(
        &self,
        items: &[BoundSelectItem],
        list: &mut Vec<Sql>,
    ) -> Vec<SelectedUtcColumn> {
        let select = |(ordinal, item): (usize, &BoundSelectItem)| {
            let UtcColumn { sql, is_indexed } = self.merged_utc_column(&item.value)?;
            list.push(sql!("{} AS u{}", sql, ordinal));
            Some(SelectedUtcColumn { ordinal, is_indexed })
        };
        items.iter().enumerate().filter_map(select).collect()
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

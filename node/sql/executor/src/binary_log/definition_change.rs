//! The definitions before and after CREATE TABLE or ALTER TABLE, which decide how the statement is logged.

use std::sync::Arc;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::Ddl;
use node_sql_parser::ast::{ExprKind, FunctionCall};
use node_sql_parser::parse_expression_text;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault, TableName};
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, table_key};
use node_tables::definition::TableDef;

use super::LoggedDdl;
use crate::connection::QueryEngine;

pub(super) struct DefinitionChange {
    /// `None` for a new table.
    pub(super) old: Option<Arc<TableDef>>,
    pub(super) new: TableDef,
}

impl DefinitionChange {
    /// Returns `None` for other statements. `txn` must have written the new definition.
    pub(super) fn read(
        statement: &LoggedDdl,
        txn: &mut dyn StoreTxn,
        engine: &QueryEngine,
    ) -> SqlResult<Option<Self>> {
        let missing = |name: &TableName| SqlError::no_such_table(&name.database, &name.table);
        let old = match &statement.ddl {
            Ddl::CreateTable { .. } | Ddl::CreateTableLike { .. } => None,
            Ddl::Alter { table: name, .. } => {
                let committed = engine.schema_view().permanent_table(&name.database, &name.table)?;
                Some(committed.ok_or_else(|| missing(name))?)
            }
            _ => return Ok(None),
        };
        let Some(name) = statement.targets.last() else { return Ok(None) };
        let row = txn.get(&table_key(&name.database, &name.table), ReadMode::Latest)?;
        Ok(Some(Self { old, new: decode(&row.ok_or_else(|| missing(name))?)? }))
    }

    /// Returns each column of the new definition, after its old definition if it has one.
    pub(super) fn columns(&self) -> impl Iterator<Item = (Option<&ColumnDef>, &ColumnDef)> {
        let before = |id| self.old.as_ref()?.columns.iter().find(|column| column.id == id);
        self.new.columns.iter().map(move |column| (before(column.id), column))
    }

    /// Returns the default expressions that the statement sets.
    pub(super) fn new_defaults(&self) -> impl Iterator<Item = &str> {
        self.columns().filter_map(|(before, column)| match &column.default {
            Some(ColumnDefault::Expression(text)) if before.is_none_or(|it| it.default != column.default) => {
                Some(text.as_str())
            }
            _ => None,
        })
    }

    /// Returns the expressions of the defaults, generated columns and constraints that the statement sets.
    pub(super) fn new_expressions(&self) -> impl Iterator<Item = &str> {
        let generated = self.columns().filter_map(|(before, column)| {
            column.generated.as_ref().filter(|_| before.is_none_or(|it| it.generated != column.generated))
        });
        let checks = self.new.checks.iter();
        let checks = checks.filter(|check| self.old.as_ref().is_none_or(|old| !old.checks.contains(check)));
        self.new_defaults()
            .chain(generated.map(|by| by.expression.as_str()))
            .chain(checks.map(|check| check.expression.as_str()))
    }
}

/// Returns the name of a function for which `predicate` holds, if one of the expressions calls it.
pub(super) fn find_call<'e>(
    expressions: impl Iterator<Item = &'e str>,
    predicate: impl Fn(&FunctionCall) -> bool,
) -> SqlResult<Option<String>> {
    for text in expressions {
        for part in parse_expression_text(text)?.subexpressions() {
            if let ExprKind::Function(call) = &part.kind
                && predicate(call)
            {
                return Ok(Some(call.name.to_string()));
            }
        }
    }
    Ok(None)
}

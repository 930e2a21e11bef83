//! Binding of ON DUPLICATE KEY UPDATE.

use std::sync::Arc;

use node_sql_catalog::plan::{BindParameterSource, OnDuplicateKeyUpdate};
use node_sql_parser::ast::{
    Assignment, Expr, ExprKind, InsertStatement, InsertValues, QueryBody, SelectListItem,
};
use node_sql_types::accounts::Privileges;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType};
use node_tables::definition::TableDef;

use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::aggregates::has_aggregate;
use crate::expression::coerce::integer_literal;
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::scope::{Scope, qualified_name};
use crate::sql::{Sql, sql};

/// Resolves column names and VALUES() in ON DUPLICATE KEY UPDATE.
#[derive(Default)]
pub(crate) struct OnDuplicateKeyContext {
    pub table: Arc<TableDef>,
    alias: Option<String>,
    alias_columns: Vec<String>,
    /// The ordinals of the inserted columns, in the order of `alias_columns`.
    insert_columns: Vec<usize>,
    /// The new values of the columns that earlier assignments have set.
    assigned: Vec<(usize, TypedExpr)>,
    /// The columns of the INSERT's source SELECT that ON DUPLICATE KEY UPDATE references. Their values are
    /// passed after the columns of the new row.
    selected: Vec<Expr>,
    source: Scope,
    /// Set for an expression of the table's definition, which may still have an earlier name of the table.
    ignores_qualifiers: bool,
}

impl OnDuplicateKeyContext {
    /// Creates a context in which names refer only to an existing row.
    pub(crate) fn for_row_of(table: &Arc<TableDef>) -> Self {
        Self { table: table.clone(), ignores_qualifiers: true, ..Self::default() }
    }
}

impl Binder<'_> {
    /// Returns the tables of INSERT … SELECT that the assignments may read. A grouped query or a UNION has none.
    fn resolve_source_scope(&mut self, source: &InsertValues) -> SqlResult<Scope> {
        let InsertValues::Query(query) = source else { return Ok(Scope::new()) };
        let query = query.without_parentheses();
        let QueryBody::Select(select) = &query.body else { return Ok(Scope::new()) };
        let is_grouped = !select.group_by.is_empty()
            || select.items.iter().filter_map(SelectListItem::expr).any(has_aggregate);
        let Some(from) = select.from.as_ref().filter(|_| !is_grouped) else { return Ok(Scope::new()) };
        let (tables, cte_count) = (self.output.tables.clone(), self.ctes.len());
        self.with_mode(self.mode().for_metadata(), |binder| binder.bind_with_clause(&query.with))?;
        let scope = self.resolve_table_scope(from)?;
        self.ctes.truncate(cte_count);
        self.output.tables = tables;
        Ok(Scope { clause: Clause::SelectList, ..scope })
    }

    /// Binds the assignments. Also returns the columns that they read from the tables of INSERT … SELECT.
    pub(super) fn bind_on_duplicate(
        &mut self,
        insert: &InsertStatement,
        table: &Arc<TableDef>,
        columns: &[usize],
    ) -> SqlResult<(Option<Box<OnDuplicateKeyUpdate>>, Vec<Expr>)> {
        if insert.on_duplicate.is_empty() {
            return Ok((None, Vec::new()));
        }
        let (alias, alias_columns) = insert.row_alias.clone().unzip();
        self.row_scope = Some(OnDuplicateKeyContext {
            table: table.clone(),
            alias,
            alias_columns: alias_columns.unwrap_or_default(),
            insert_columns: columns.to_vec(),
            assigned: Vec::new(),
            selected: Vec::new(),
            source: self.resolve_source_scope(&insert.source)?,
            ignores_qualifiers: false,
        });
        self.scopes.push(Scope::new());
        let (mut ordinals, mut list, mut metas) = (Vec::new(), Vec::new(), Vec::new());
        for Assignment { column: name, value, .. } in &insert.on_duplicate {
            let ordinal =
                table.column(name).ok_or_else(|| SqlError::unknown_column(name, Clause::SelectList))?;
            let target = self.output.accesses.insert_target();
            self.output.accesses.require(target.as_ref(), &table.columns[ordinal].name, Privileges::UPDATE);
            // Assigning DEFAULT to a generated column has no effect.
            if table.columns[ordinal].generated.is_some() && value.kind == ExprKind::Default(None) {
                continue;
            }
            // For an AUTO_INCREMENT column, NULL generates a value in a new row but becomes 0 in an existing
            // one.
            let is_auto_increment = table.columns[ordinal].auto_increment;
            let assigned = match value.kind {
                ExprKind::Default(None) if is_auto_increment => integer_literal(0),
                _ => self.bind_assigned_value(table, ordinal, value)?,
            };
            let assigned = match is_auto_increment && assigned.nullable {
                true => TypedExpr::new(sql!("ifnull({},0)", assigned.sql()), assigned.ty),
                false => assigned,
            };
            let (assigned, saved) = self.split_assigned_value(assigned);
            list.push(assigned.sql());
            metas.push(ColumnMeta::expression(name.clone(), assigned.ty.clone()));
            ordinals.push(ordinal);
            let ty = &table.columns[ordinal].ty;
            let column = TypedExpr::from_node(
                TypedExprKind::DerivedColumn(saved.as_stored_in_column(&table.columns[ordinal])),
                ty.clone(),
            );
            if let Some(row) = &mut self.row_scope {
                row.assigned.push((ordinal, column.with_coercibility(Coercibility::Implicit)));
            }
        }
        self.scopes.pop();
        let selected = self.row_scope.take().map(|row| row.selected).unwrap_or_default();
        if list.is_empty() {
            list.push(Sql::from(1));
            metas.push(ColumnMeta::expression("1", ColumnType::BIGINT));
        }
        let values = self.finish_query(&sql!("SELECT {}", Sql::join(list, ",")), metas);
        Ok((Some(Box::new(OnDuplicateKeyUpdate { columns: ordinals, values })), selected))
    }

    /// Resolves a name in ON DUPLICATE KEY UPDATE to a column of the source tables, of the existing row or, through
    /// its alias, of the new row.
    pub(crate) fn resolve_duplicate_key_column(
        &mut self,
        qualifier: &[String],
        name: &str,
    ) -> SqlResult<Option<TypedExpr>> {
        let Some(row) = &mut self.row_scope else { return Ok(None) };
        if let Some((table, column)) = row.source.find_column(qualifier, name)? {
            if qualifier
                .iter()
                .rev()
                .zip([&row.table.name, &row.table.database])
                .all(|(written, own)| written == own)
                && row.table.column(name).is_some()
            {
                return Err(SqlError::ambiguous_column(qualified_name(qualifier, name), Clause::SelectList));
            }
            let bind = BindParameterSource::New(row.table.columns.len() + row.selected.len());
            row.selected.push(Expr::synthetic(ExprKind::Column {
                qualifier: qualifier.to_vec(),
                name: name.to_owned(),
            }));
            return Ok(Some(TypedExpr::row_column(
                bind,
                row.source.tables[table].columns[column].ty.clone(),
            )));
        }
        let is_new_row =
            matches!((qualifier, &row.alias), ([q], Some(alias)) if q.eq_ignore_ascii_case(alias));
        if is_new_row || qualifier.is_empty() {
            let renamed = row.alias_columns.iter().position(|c| c.eq_ignore_ascii_case(name));
            if let Some(position) = renamed.and_then(|n| row.insert_columns.get(n).copied()) {
                return Ok(Some(self.duplicate_key_row_value(position, true)));
            }
        }
        let Some(ordinal) = row.table.column(name) else { return Ok(None) };
        if is_new_row {
            // The row alias exposes only the columns that the INSERT lists.
            let given = row.insert_columns.contains(&ordinal);
            return Ok(given.then(|| self.duplicate_key_row_value(ordinal, true)));
        }
        if !row.ignores_qualifiers && qualifier.last().is_some_and(|q| *q != row.table.name) {
            return Ok(None);
        }
        Ok(Some(self.duplicate_key_row_value(ordinal, false)))
    }

    /// Returns a column of the existing row or of the new row in ON DUPLICATE KEY UPDATE.
    pub(crate) fn duplicate_key_row_value(&mut self, ordinal: usize, new: bool) -> TypedExpr {
        let Some(row) = &self.row_scope else { return TypedExpr::null(ColumnType::Null) };
        self.output.accesses.record_column_read(
            self.output.accesses.insert_target().as_ref(),
            &row.table.columns[ordinal].name,
        );
        if !new && let Some((_, value)) = row.assigned.iter().rev().find(|a| a.0 == ordinal) {
            return value.clone();
        }
        let bind = if new { BindParameterSource::New(ordinal) } else { BindParameterSource::Old(ordinal) };
        TypedExpr::row_column(bind, row.table.columns[ordinal].ty.clone())
    }
}

//! Binding of the select list.

use node_sql_functions::Property;
use node_sql_parser::ast::{Expr, ExprKind, IntoTarget, Select, SelectListItem};
use node_sql_parser::lexer::{TokenKind, replace_non_bmp, tokenize};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::ColumnMeta;

use super::SelectContext;
use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::functions::CallSignature;
use crate::expression::typed_expr::TypedExpr;
use crate::expression::windows::find_window_function;
use crate::privileges::ColumnSource;
use crate::query::grouping::first_value_in_group;
use crate::scope::ColumnRef;
use crate::scope::SelectAliasPriority;
use crate::sql::Sql;

/// One result column of a SELECT: an expression, or a column that `*` expanded to.
pub(crate) struct BoundSelectItem {
    /// The item's syntax tree, or `None` if it comes from `*`.
    pub(crate) expr: Option<Expr>,
    pub(super) alias: Option<String>,
    pub(crate) value: TypedExpr,
    pub(super) meta: ColumnMeta,
    /// The referenced column, if the item is a plain column.
    pub(crate) column_ref: Option<ColumnRef>,
}

impl BoundSelectItem {
    pub(super) fn has_window_function(&self) -> bool {
        self.expr.as_ref().and_then(find_window_function).is_some()
    }
}

impl Binder<'_> {
    /// Binds the select list. Columns that can have several values in a group take the first row's value.
    pub(super) fn bind_grouped_select_list(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
    ) -> SqlResult<Vec<BoundSelectItem>> {
        let order_by = context.query.map_or(&[][..], |query| &query.order_by);
        let items = self.bind_select_list(select, context.sort_key_count, &[])?;
        let arbitrary = self.nondeterministic_columns(select, order_by, &items);
        if arbitrary.is_empty() {
            return Ok(items);
        }
        self.scope_mut().nondeterministic_columns = arbitrary;
        self.bind_select_list(select, context.sort_key_count, &[])
    }

    /// Binds the select items. Each item sees the values that the earlier ones assign to `targets`.
    pub(super) fn bind_select_list(
        &mut self,
        select: &Select,
        sort_key_count: usize,
        targets: &[IntoTarget],
    ) -> SqlResult<Vec<BoundSelectItem>> {
        let mut items = Vec::new();
        let scope = self.scope_mut();
        scope.aliases.clear();
        scope.column_uses.clear();
        scope.all_aliases = select.items.iter().filter_map(SelectListItem::alias).collect();
        // In a view that is merged into the outer query, a plain column counts as read, for privilege checks,
        // only if the outer statement uses it.
        let defers = self.output.accesses.defers_column_reads_of(select);
        for (position, item) in select.items.iter().enumerate() {
            let is_sort_key = position + sort_key_count >= select.items.len();
            self.scope_mut().alias_lookup =
                if is_sort_key { SelectAliasPriority::AfterColumns } else { SelectAliasPriority::No };
            self.scope_mut().item_number = items.len() + 1;
            let deferred = defers && item.expr().is_none_or(|expr| self.find_column_ref(expr).is_some());
            let muted = self
                .output
                .accesses
                .set_recording_disabled(deferred || self.output.accesses.is_recording_disabled());
            let first = items.len();
            match item {
                SelectListItem::Star(qualifier) => self.bind_star(qualifier, &mut items)?,
                SelectListItem::Expr(expr, alias) => {
                    let item = self.bind_select_item(select, expr, alias.as_ref())?;
                    items.push(item);
                }
            }
            self.output.accesses.set_recording_disabled(muted);
            for (target, item) in targets.iter().zip(&mut items).skip(first) {
                self.assign_before_later_items(target, item);
            }
        }
        if defers {
            let sources = items.iter().map(|item| self.column_source(item.column_ref?)).collect();
            self.output.accesses.set_column_sources(sources);
        }
        Ok(items)
    }

    /// Makes HAVING and the select list share one value of each volatile alias in a group. Returns the SQL that saves
    /// the values, which HAVING must evaluate first.
    pub(super) fn save_volatile_aliases(
        &mut self,
        select: &Select,
        items: &mut [BoundSelectItem],
    ) -> SqlResult<Vec<Sql>> {
        let mut saving = Vec::new();
        let Some(having) = &select.having else { return Ok(saving) };
        if select.group_by.is_empty() || items.iter().any(BoundSelectItem::has_window_function) {
            return Ok(saving);
        }
        let mut grouped = Vec::new();
        for term in &select.group_by {
            grouped.extend(self.find_select_item_position(&term.expr, items, Clause::GroupBy)?);
        }
        let is_name = |expr: &Expr, alias: &str| match &expr.kind {
            ExprKind::Column { name, .. } => name.eq_ignore_ascii_case(alias),
            _ => false,
        };
        for (position, item) in (1..).zip(items) {
            if let Some(alias) = &item.alias
                && item.value.is_volatile()
                && !grouped.contains(&position)
                && having.contains(|part| is_name(part, alias))
            {
                let (value, saved) = self.split_assigned_value(item.value.clone());
                saving.push(value.sql());
                self.scope_mut().saved_aliases.push((alias.clone(), saved.clone()));
                item.value = saved;
            }
        }
        Ok(saving)
    }

    fn column_source(&self, column_ref: ColumnRef) -> Option<ColumnSource> {
        Some((
            self.scope().tables[column_ref.0].source.clone()?,
            self.scope().column_name(column_ref).to_owned(),
        ))
    }

    /// Binds a select item other than `*`.
    fn bind_select_item(
        &mut self,
        select: &Select,
        expr: &Expr,
        alias: Option<&String>,
    ) -> SqlResult<BoundSelectItem> {
        let use_count = self.scope().column_uses.len();
        let value = self.bind_groupable_expr(expr)?;
        if self.is_grouped_by(select, expr) {
            self.scope_mut().column_uses.truncate(use_count);
        }
        let column_ref = self.find_column_ref(expr);
        let mut meta =
            value.result_metadata(replace_non_bmp(self.result_column_name(expr, alias, &value, column_ref)));
        if !value.is_table_column()
            && let ExprKind::Column { qualifier, name } = &expr.kind
            && let Ok(Some((table, column))) = self.scope().find_column(qualifier, name)
        {
            self.scope().tables[table].set_origin_metadata(column, &mut meta);
        }
        self.scope_mut().aliases.extend(alias.cloned().zip(Some(expr.clone())));
        Ok(BoundSelectItem { expr: Some(expr.clone()), alias: alias.cloned(), value, meta, column_ref })
    }

    fn result_column_name(
        &self,
        expr: &Expr,
        alias: Option<&String>,
        value: &TypedExpr,
        column_ref: Option<ColumnRef>,
    ) -> String {
        match (alias, &expr.kind) {
            // MySQL strips leading whitespace from aliases.
            (Some(alias), _) => alias.trim_start_matches(|c: char| c <= ' ').to_owned(),

            (None, ExprKind::Column { name, .. }) => match (value.table_column(), column_ref) {
                (Some(column), _) => column.name.clone(),
                // A merged view or derived table supplies its declared column names.
                (None, Some(column_ref)) if self.scope().tables[column_ref.0].uses_declared_names => {
                    self.scope().column_name(column_ref).to_owned()
                }
                _ => name.clone(),
            },
            (None, _) => self.expression_name(expr),
        }
    }

    /// Returns the name of a select item that has no alias and is not a column.
    pub(crate) fn expression_name(&self, expr: &Expr) -> String {
        let literal = match &expr.kind {
            ExprKind::Introduced(inner, _) => &inner.kind,
            kind => kind,
        };
        match literal {
            ExprKind::Null => "NULL".to_owned(),
            // A result column made of adjacent string literals (`'a' 'b'`) is named after the first literal.
            ExprKind::Str(text) => match tokenize(&self.source_text(expr), SqlMode::default()) {
                Ok(parts) if parts.len() > 2 => match &parts[0].tok {
                    TokenKind::Str(first) => first.clone(),
                    _ => text.clone(),
                },
                _ => text.clone(),
            },
            _ => self.source_text(expr),
        }
    }

    pub(super) fn bind_star(
        &mut self,
        qualifier: &[String],
        items: &mut Vec<BoundSelectItem>,
    ) -> SqlResult<()> {
        let scope = self.scopes.last().unwrap_or(&self.root_scope);
        if scope.tables.is_empty() {
            return Err(SqlError::no_tables_used());
        }
        let column_refs = scope.expand_star(qualifier);
        if column_refs.is_empty() {
            return Err(SqlError::unknown_table(qualifier.join(".")));
        }
        for (t, c) in column_refs.iter().copied() {
            let column = &scope.tables[t].columns[c];
            self.output.accesses.record_column_read(scope.tables[t].source.as_ref(), &column.name);
            let mut value = scope.tables[t].column(c);
            if self
                .mode()
                .rollup
                .iter()
                .flat_map(|rolled| &rolled.rolled_up)
                .any(|(_, sql)| *sql == column.sql)
            {
                value = TypedExpr::null(value.ty);
            }
            let mut meta = value.result_metadata(column.name.clone());
            if scope.nondeterministic_columns.contains(&(t, c)) {
                value = first_value_in_group(value);
            }
            scope.tables[t].set_origin_metadata(c, &mut meta);
            items.push(BoundSelectItem { expr: None, alias: None, value, meta, column_ref: Some((t, c)) });
        }
        let first = items.len() - column_refs.len();
        for (n, column_ref) in column_refs.into_iter().enumerate() {
            self.scope_mut().item_number = first + n + 1;
            self.scope_mut().record_column_use(column_ref, false);
        }
        Ok(())
    }

    /// Returns the 1-based position of the select item that an ORDER BY or GROUP BY term refers to.
    pub(super) fn find_select_item_position(
        &self,
        expr: &Expr,
        items: &[BoundSelectItem],
        clause: Clause,
    ) -> SqlResult<Option<usize>> {
        match &expr.kind {
            ExprKind::Int(n) => match usize::try_from(*n) {
                Ok(n) if (1..=items.len()).contains(&n) => return Ok(Some(n)),
                _ => return Err(SqlError::unknown_column(n.to_string(), clause)),
            },
            ExprKind::Column { qualifier, name }
                if qualifier.is_empty() && self.find_local_variable(qualifier, name).is_none() =>
            {
                // Match an aliased expression first, then a column with that result name.
                let expression = |item: &BoundSelectItem| {
                    item.column_ref.is_none()
                        && item.alias.as_ref().is_some_and(|a| a.eq_ignore_ascii_case(name))
                };
                if let Some(n) = items.iter().position(expression) {
                    return Ok(Some(n + 1));
                }
                let is_named_column = |item: &BoundSelectItem| {
                    item.column_ref.is_some() && item.meta.name.eq_ignore_ascii_case(name)
                };
                if let Some(first) = items.iter().position(is_named_column) {
                    let sql = items[first].value.sql();
                    if items[first..].iter().any(|item| is_named_column(item) && item.value.sql() != sql) {
                        return Err(SqlError::ambiguous_column(name, clause));
                    }
                    return Ok(Some(first + 1));
                }
            }
            _ => {}
        }
        Ok(items.iter().position(|i| i.expr.as_ref() == Some(expr)).map(|n| n + 1))
    }

    /// Returns whether MySQL would use a temporary table for the result: for DISTINCT, window functions, and
    /// grouping by an expression unless an aggregate needs sorted input.
    pub(super) fn uses_temporary_table(&self, select: &Select, items: &[BoundSelectItem]) -> SqlResult<bool> {
        let (mut windows, mut sorted) = (false, false);
        for expr in items.iter().filter_map(|item| item.expr.as_ref()) {
            expr.walk(&mut |part| {
                if let ExprKind::Function(call) = &part.kind {
                    windows |= call.over.is_some();
                    sorted |= call.distinct || call.has(Property::NeedsSortedRows);
                }
            });
        }
        if select.distinct || windows {
            return Ok(true);
        }
        for term in select.group_by.iter().filter(|_| !sorted) {
            let position = self.find_select_item_position(&term.expr, items, Clause::GroupBy)?;
            if position.is_some_and(|position| !items[position - 1].value.is_table_column()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

//! Binding of GROUP BY … WITH ROLLUP.

use node_sql_parser::ast::{Expr, ExprKind, Query, Select, SelectListItem};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, flags};

use super::order::{order_clause, order_term};
use super::{BoundQuery, SelectContext};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::type_rules::{collate_clause, is_enum_or_set};
use crate::expression::typed_expr::TypedExpr;
use crate::expression::windows::find_window_function;
use crate::mode::{BindMode, RollupLevel};
use crate::sql::{Sql, sql};

impl Binder<'_> {
    /// Binds ROLLUP as a UNION ALL of one SELECT for each prefix of the GROUP BY terms. The remaining terms
    /// are NULL in that SELECT.
    pub(super) fn bind_rollup(&mut self, select: &Select, query: Option<&Query>) -> SqlResult<BoundQuery> {
        let terms = select.group_by.len();
        let order_by = query.map(|query| query.order_by.as_slice()).unwrap_or_default();
        let items = select.items.iter().filter_map(SelectListItem::expr);
        if items.chain(order_by.iter().map(|item| &item.expr)).find_map(find_window_function).is_some() {
            return self.bind_rollup_with_windows(select, query);
        }
        let name =
            |item: &SelectListItem| item.alias().or_else(|| Some(item.expr()?.column_name()?.to_owned()));
        let aliases: Vec<String> = select.items.iter().filter_map(name).collect();
        let position_of = |term: &Expr, columns: &[ColumnMeta]| match &term.kind {
            ExprKind::Int(n) => Some(usize::try_from(*n).unwrap_or(0).wrapping_sub(1)),
            ExprKind::Column { qualifier, name }
                if qualifier.is_empty() && aliases.iter().any(|alias| alias.eq_ignore_ascii_case(name)) =>
            {
                Some(columns.iter().position(|column| column.name.eq_ignore_ascii_case(name)).unwrap_or(0))
            }
            _ => None,
        };
        // ORDER BY expressions that are not result columns are computed as extra select items.
        let extra_sort_keys = order_by.iter().filter(|item| position_of(&item.expr, &[]).is_none());
        let extra_sort_keys: Vec<SelectListItem> =
            extra_sort_keys.map(|item| SelectListItem::Expr(item.expr.clone(), None)).collect();
        let count = extra_sort_keys.len();
        let mut select = select.clone();
        select.items.extend(extra_sort_keys);
        let select = &select;
        let (mut parts, mut columns) = (Vec::new(), Vec::new());
        for grouped in (0..=terms).rev() {
            let part = self.bind_select(
                select,
                SelectContext {
                    rollup_level: Some(grouped),
                    sort_key_count: count,
                    locking: query.map_or(&[], |query| &query.locking),
                    ..SelectContext::default()
                },
            )?;
            parts.push(part.sql);
            if columns.is_empty() {
                columns = part.columns;
            }
        }
        let keys = columns.split_off(columns.len() - terms);
        let extra_sort_keys = columns.split_off(columns.len() - count);
        for column in &mut columns {
            column.flags &= !flags::NOT_NULL;
        }
        let alias = self.new_alias("u");
        let suffix =
            |column: &ColumnMeta| if select.distinct { collate_clause(&column.ty) } else { Sql::default() };
        let name = |(n, column): (usize, &ColumnMeta)| sql!("{}.c{}{} AS c{}", &alias, n, suffix(column), n);
        let names = Sql::join(columns.iter().enumerate().map(name), ",");
        let word = if select.distinct { "SELECT DISTINCT" } else { "SELECT" };
        let rows = sql!("{} {} FROM ({}) AS {}", word, names, Sql::join(parts, " UNION ALL "), &alias);
        let Some(query) = query else { return Ok(BoundQuery::new(rows, columns)) };
        // Without ORDER BY, each super-aggregate row follows the rows that it summarizes.
        let term = |(n, key): (usize, &ColumnMeta)| {
            sql!("{}.g{},{}.k{}{}", &alias, n, &alias, n, collate_clause(&key.ty))
        };
        let keys = keys.iter().enumerate().filter(|_| order_by.is_empty());
        let (mut order, mut next) = (keys.map(term).collect::<Vec<_>>(), columns.len());
        for item in order_by {
            let position = position_of(&item.expr, &columns).unwrap_or_else(|| {
                next += 1;
                next - 1
            });
            let Some(column) = columns.iter().chain(&extra_sort_keys).nth(position) else {
                return Err(SqlError::unknown_column(self.source_text(&item.expr), Clause::OrderBy));
            };
            order.push(order_term(&TypedExpr::derived_column(&alias, position, column), item));
        }
        let limit = self.bind_limit(query.limit.as_ref())?.clause();
        Ok(BoundQuery::new(sql!("{}{}{}", rows, order_clause(order), limit), columns))
    }

    /// Resolves each GROUP BY term to its expression and bound value.
    fn resolve_rollup_terms(&mut self, select: &Select) -> SqlResult<Vec<(Expr, TypedExpr)>> {
        let mut terms = Vec::new();
        for term in &select.group_by {
            let expr = self.resolve_group_term(select, &term.expr);
            let expr = expr.ok_or_else(|| {
                SqlError::unsupported("WITH ROLLUP with a GROUP BY position that refers to *")
            })?;
            terms.push((expr.clone(), self.bind_expr(expr)?));
        }
        Ok(terms)
    }

    /// Returns the mode of the ROLLUP level that groups by the first `grouped` terms, and the final sort keys: each
    /// term, and whether it is rolled up.
    pub(super) fn plan_rollup_level(
        &mut self,
        select: &Select,
        grouped: usize,
    ) -> SqlResult<(BindMode, Vec<(TypedExpr, bool)>)> {
        let mut terms = self.resolve_rollup_terms(select)?;
        let rolled_up = terms.split_off(grouped);
        let grouped = terms.iter().map(|(expr, _)| expr.clone()).collect();
        let mut keys: Vec<(TypedExpr, bool)> = terms
            .into_iter()
            .map(|(_, value)| (if is_enum_or_set(&value.ty) { value.as_number() } else { value }, false))
            .collect();
        keys.extend(rolled_up.iter().map(|(_, value)| (TypedExpr::null(value.ty.clone()), true)));
        let rolled_up = rolled_up.into_iter().map(|(expr, value)| (expr, value.sql())).collect();
        let level = RollupLevel { rolled_up, grouped, depth: self.scopes.len() };
        Ok((BindMode { rollup: Some(level.into()), ..self.mode().clone() }, keys))
    }
}

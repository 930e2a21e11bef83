//! Window functions over GROUP BY … WITH ROLLUP.
//!
//! They see the rows of all levels together, so the grouping moves into a derived table.

use std::mem::{replace, take};

use node_sql_parser::ast::{
    Expr, ExprKind, Limit, Query, QueryBody, Select, SelectListItem, TableRef, Window,
};
use node_sql_types::error::SqlResult;

use super::{BoundQuery, SelectOptions};
use crate::binder::Binder;
use crate::expression::aggregates::reads_rows;
use crate::expression::windows::find_window_function;
use crate::scope::Scope;

fn column_name(position: usize) -> String {
    format!("rollup column {position}")
}

/// Moves the largest parts of an expression that read the groups to the derived table's select list.
fn move_operands(expr: &mut Expr, items: &mut Vec<SelectListItem>) {
    if find_window_function(expr).is_some() || matches!(expr.kind, ExprKind::Row(_)) {
        if let ExprKind::Function(call) = &mut expr.kind
            && let Some(window) = &mut call.over
        {
            move_window_terms(window, items);
        }
        expr.operands_mut().into_iter().for_each(|operand| move_operands(operand, items));
    } else if reads_rows(expr) {
        items.push(SelectListItem::Expr(replace(expr, Expr::column(&column_name(items.len()))), None));
    }
}

fn move_window_terms(window: &mut Window, items: &mut Vec<SelectListItem>) {
    window
        .partition_by
        .iter_mut()
        .chain(&mut window.order_by)
        .for_each(|term| move_operands(&mut term.expr, items));
}

impl Binder<'_> {
    /// Returns the expressions and aliases of the select list, with each `*` expanded.
    fn expand_select_list(&mut self, select: &Select) -> SqlResult<Vec<(Expr, Option<String>)>> {
        self.scopes.push(Scope::new());
        if let Some(from) = &select.from
            && select.items.iter().any(|item| item.expr().is_none())
        {
            self.bind_from_with_locking(from, &[])?;
        }
        let mut expanded = Vec::new();
        for item in &select.items {
            match item {
                SelectListItem::Expr(expr, alias) => expanded.push((expr.clone(), alias.clone())),
                SelectListItem::Star(qualifier) => {
                    let mut columns = Vec::new();
                    self.bind_star(qualifier, &mut columns)?;
                    for column in columns.iter().filter_map(|item| item.column_ref) {
                        let qualifier = vec![self.scope().tables[column.0].alias.clone()];
                        let name = self.scope().column_name(column).to_owned();
                        expanded.push((Expr::synthetic(ExprKind::Column { qualifier, name }), None));
                    }
                }
            }
        }
        self.scopes.pop();
        Ok(expanded)
    }

    pub(super) fn bind_rollup_with_windows(
        &mut self,
        select: &Select,
        query: Option<&Query>,
    ) -> SqlResult<BoundQuery> {
        let expanded = self.expand_select_list(select)?;
        let items = expanded.iter().cloned().map(|(expr, alias)| SelectListItem::Expr(expr, alias)).collect();
        let mut groups = Select { items, ..select.clone() };
        let mut outer = Select {
            distinct: take(&mut groups.distinct),
            windows: take(&mut groups.windows),
            ..Select::default()
        };
        // The original items keep their positions and aliases, for GROUP BY and HAVING.
        for (position, (mut expr, alias)) in expanded.into_iter().enumerate() {
            let name = alias.or_else(|| expr.column_name()).unwrap_or_else(|| self.source_text(&expr));
            if find_window_function(&expr).is_some() {
                groups.items[position] = SelectListItem::Expr(Expr::synthetic(ExprKind::Null), None);
                move_operands(&mut expr, &mut groups.items);
            } else {
                expr = Expr::column(&column_name(position));
            }
            outer.items.push(SelectListItem::Expr(expr, Some(name)));
        }
        outer.windows.iter_mut().for_each(|(_, window)| move_window_terms(window, &mut groups.items));
        let (mut order_by, limit) =
            query.map(|query| (query.order_by.clone(), query.limit.clone())).unwrap_or_default();
        let is_alias = |name: String| {
            select
                .items
                .iter()
                .filter_map(SelectListItem::alias)
                .any(|alias| alias.eq_ignore_ascii_case(&name))
        };
        for term in order_by.iter_mut().filter(|term| !term.expr.column_name().is_some_and(is_alias)) {
            move_operands(&mut term.expr, &mut groups.items);
        }
        let columns = (0..groups.items.len()).map(column_name).collect();
        // With a LIMIT, the derived table keeps the order of its rows.
        let all = Limit { count: Expr::synthetic(ExprKind::Int(u64::MAX)), offset: None };
        let locking = query.map(|query| query.locking.clone()).unwrap_or_default();
        let groups =
            Query { limit: Some(all), locking, ..Query::from_body(QueryBody::Select(groups.into())) };
        outer.from =
            Some(TableRef::Derived { query: groups.into(), alias: String::new(), columns, lateral: false });
        self.bind_query(
            &Query { order_by, limit, ..Query::from_body(QueryBody::Select(outer.into())) },
            SelectOptions::default(),
        )
    }
}

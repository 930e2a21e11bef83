//! Binding of GROUP BY and ORDER BY.

use node_error_codes::ER_AGGREGATE_ORDER_NON_AGG_QUERY;
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, OrderItem, Select};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::{BoundSelectItem, SelectContext};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::aggregates::{collate_suffix, has_aggregate};
use crate::expression::type_rules::is_enum_or_set;
use crate::expression::typed_expr::TypedExpr;
use crate::sql::{Sql, sql};

/// Builds error 3028 or 3029 for an aggregate in ORDER BY. `term` is 0-based.
pub(super) fn order_by_aggregate_error(code: u16, term: usize, applies_to: &str) -> SqlError {
    let term = term + 1;
    SqlError::new(
        code,
        format!("Expression #{term} of ORDER BY contains aggregate function and applies to {applies_to}"),
    )
}

pub(super) fn direction(item: &OrderItem) -> &'static str {
    if item.descending { " DESC" } else { "" }
}

pub(super) fn order_clause(terms: Vec<Sql>) -> Sql {
    if terms.is_empty() { Sql::default() } else { sql!(" ORDER BY {}", Sql::join(terms, ",")) }
}

/// Returns a value with its collation, for use as a grouping or sort key.
fn collated_term(value: &TypedExpr) -> Sql {
    sql!("{}{}", value.sql(), collate_suffix(value))
}

pub(super) fn order_term(value: &TypedExpr, item: &OrderItem) -> Sql {
    let term = match &value.ty {
        ColumnType::Json => value.json_sort_key(),
        ty if is_enum_or_set(ty) => value.as_number().sql(),
        _ => collated_term(value),
    };
    sql!("{}{}", term, direction(item))
}

impl Binder<'_> {
    /// Binds ORDER BY, or returns the order that MySQL has without it. `by_position` is as for [`Self::bind_order_by`].
    pub(super) fn bind_select_order(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        items: &[BoundSelectItem],
        (grouped, is_plain_scan): (bool, bool),
        by_position: bool,
    ) -> SqlResult<Sql> {
        let order_by = context.query.map(|q| q.order_by.as_slice()).unwrap_or_default();
        let grouped = grouped || self.has_aggregates();
        let order = self.bind_order_by(order_by, items, by_position, select.distinct)?;
        if !grouped && self.has_aggregates() {
            let position = order_by.iter().position(|item| has_aggregate(&item.expr)).unwrap_or(0);
            return Err(order_by_aggregate_error(
                ER_AGGREGATE_ORDER_NON_AGG_QUERY,
                position,
                "the result of a non-aggregated query",
            ));
        }
        if order.is_empty() && is_plain_scan && context.query.is_some() && self.scopes.len() == 1 {
            let reads_all =
                context.query.is_some_and(|query| query.limit.is_none() && query.locking.is_empty());
            let may_sort = |_: &Sql| {
                reads_all && !items.iter().any(|item| item.has_side_effects() || item.has_window_function())
            };
            return self
                .index_union_order(select)
                .filter(may_sort)
                .map_or_else(|| self.order_by_relevance(select), Ok);
        }
        Ok(order)
    }

    /// For `WHERE a = 1 OR b = 2` on indexed columns, returns the order of the primary key. MySQL merges the indexes in
    /// that order, and applications depend on it, whereas SQLite reads one index after the other.
    fn index_union_order(&self, select: &Select) -> Option<Sql> {
        let filter = select
            .filter
            .as_ref()
            .filter(|filter| matches!(filter.kind, ExprKind::Binary(BinaryOp::Or, ..)))?;
        let [source] = self.scope().tables.as_slice() else { return None };
        let table = source.table.as_ref().filter(|table| table.view.is_none())?;
        let searched_column = |branch: &Expr| {
            let column_ref = match &branch.kind {
                ExprKind::Binary(BinaryOp::Equal, left, right) => {
                    self.find_column_ref(left).or_else(|| self.find_column_ref(right))
                }
                ExprKind::In(value, _, false) => self.find_column_ref(value),
                _ => None,
            };
            let ordinal = table.column(self.scope().column_name(column_ref?))?;
            table.indexes.iter().any(|index| index.columns.first() == Some(&ordinal)).then_some(ordinal)
        };
        let searched: Vec<usize> =
            filter.split_operands(BinaryOp::Or).into_iter().map(searched_column).collect::<Option<_>>()?;
        searched.iter().find(|column| **column != searched[0])?;
        let term = |ordinal: &usize| {
            let position =
                source.columns.iter().position(|column| column.name == table.columns[*ordinal].name)?;
            Some(collated_term(&source.column(position)))
        };
        table.primary()?.columns.iter().map(term).collect::<Option<_>>().map(order_clause)
    }

    /// Binds GROUP BY. With `single_group`, an empty list puts all rows in one group, and yields no group if
    /// there are no rows.
    pub(super) fn bind_group_by(
        &mut self,
        group_by: &[OrderItem],
        single_group: bool,
        items: &[BoundSelectItem],
    ) -> SqlResult<Sql> {
        // A column in GROUP BY evaluates to each row's own value, so suspend the rule that replaces ungrouped
        // columns by the group's first value.
        let nondeterministic = std::mem::take(&mut self.scope_mut().nondeterministic_columns);
        let group = self.bind_group_terms(group_by, single_group, items, !nondeterministic.is_empty());
        self.scope_mut().nondeterministic_columns = nondeterministic;
        group
    }

    /// Binds the GROUP BY terms. `nondeterministic` means that some selected columns can have several values
    /// in a group.
    fn bind_group_terms(
        &mut self,
        group_by: &[OrderItem],
        single_group: bool,
        items: &[BoundSelectItem],
        nondeterministic: bool,
    ) -> SqlResult<Sql> {
        let mut terms = Vec::new();
        for term in group_by {
            // In GROUP BY, a column takes precedence over an alias with the same name.
            let alias_only = match &term.expr.kind {
                ExprKind::Column { qualifier, name } if qualifier.is_empty() => {
                    !self.is_unambiguous_column(name)
                }
                _ => true,
            };
            let position = if alias_only {
                self.find_select_item_position(&term.expr, items, Clause::GroupBy)?
            } else {
                None
            };
            if let Some(position) = position {
                let BoundSelectItem { value, expr, .. } = &items[position - 1];
                match expr {
                    _ if value.is_literal() || value.is_parameter() => {}
                    // The bound select item has one value per group, but GROUP BY needs one per row, so bind
                    // the expression again.
                    Some(expr) if nondeterministic => terms.push(group_key(&self.bind_expr(expr)?)),
                    _ if value.ty == ColumnType::Json && !value.is_volatile() => terms.push(group_key(value)),
                    _ => terms.push(sql!("{}{}", position, collate_suffix(value))),
                }
                continue;
            }
            terms.push(group_key(&self.bind_expr(&term.expr)?));
        }
        if terms.is_empty() && (single_group || !group_by.is_empty()) {
            terms.push(Sql::null());
        }
        Ok(Sql::join(terms, ","))
    }

    /// Sorts a TIMESTAMP column by its instants. Groups, GROUP_CONCAT and windows over a join compare local times, as in MySQL.
    fn utc_order_term(&self, value: &TypedExpr, item: &OrderItem) -> Option<Sql> {
        let is_joined_window = self.scope().window_clause.is_some() && self.scope().tables.len() > 1;
        let utc = self
            .utc_sort_key(value)
            .filter(|_| !self.has_aggregates() && !self.mode().in_aggregate && !is_joined_window)?;
        Some(sql!("{}{}", utc, direction(item)))
    }

    /// Binds ORDER BY terms that cannot refer to select items.
    pub(crate) fn bind_order_terms(&mut self, items: &[OrderItem]) -> SqlResult<Sql> {
        let mut terms = Vec::new();
        for item in items {
            let value = self.bind_groupable_expr(&item.expr)?;
            terms.push(self.utc_order_term(&value, item).unwrap_or_else(|| order_term(&value, item)));
        }
        Ok(Sql::join(terms, ","))
    }

    /// Binds the ORDER BY of a SELECT. With `by_position`, the generated SQL refers to select items by their
    /// position.
    fn bind_order_by(
        &mut self,
        order_by: &[OrderItem],
        items: &[BoundSelectItem],
        by_position: bool,
        is_distinct: bool,
    ) -> SqlResult<Sql> {
        let mut terms = Vec::new();
        for (n, item) in order_by.iter().enumerate() {
            self.scope_mut().item_number = n + 1;
            let position = self.find_select_item_position(&item.expr, items, Clause::OrderBy)?;
            let value = match position {
                Some(position) => items[position - 1].value.clone(),
                None => self.bind_groupable_expr(&item.expr)?,
            };
            if value.is_literal() {
                continue;
            }
            if let Some(term) = self.utc_order_term(&value, item).filter(|_| !is_distinct) {
                terms.push(term);
                continue;
            }
            terms.push(match position {
                Some(position)
                    if by_position && value.ty != ColumnType::Json && !is_enum_or_set(&value.ty) =>
                {
                    sql!("{}{}{}", position, collate_suffix(&value), direction(item))
                }
                Some(_) | None => order_term(&value, item),
            });
        }
        Ok(order_clause(terms))
    }
}

/// JSON values such as `1` and `1.0` are equal although their texts differ.
fn group_key(value: &TypedExpr) -> Sql {
    if value.ty == ColumnType::Json { value.json_sort_key() } else { collated_term(value) }
}

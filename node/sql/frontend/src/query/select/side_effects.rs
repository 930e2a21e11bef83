//! Evaluates a select list with side effects for the same rows as MySQL does.
//!
//! SQLite evaluates a select list before it sorts, but skips the rows that are already known to lie beyond the LIMIT.
//! MySQL evaluates it either only for the rows that it returns, or for all rows that it sorts in a temporary table.

use node_sql_functions::Property;
use node_sql_parser::ast::{Expr, ExprKind, IntoTarget, OrderItem, Select};
use node_sql_parser::functions::AggregateOrWindowKind;
use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnMeta;

use super::{BoundClauses, BoundSelectItem, LimitClause, SORTED_ROWS_ALIAS, SelectContext};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::aggregates::has_aggregate;
use crate::expression::functions::CallSignature;
use crate::expression::typed_expr::TypedExpr;
use crate::expression::volatility::sets_last_insert_id;
use crate::query::grouping::first_value_in_group;
use crate::scope::{ColumnOrigin, SelectAliasPriority};
use crate::sql::{Sql, sql};

/// The rows for which a select list is evaluated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EvaluatedRows {
    /// Whichever SQLite chooses, because that cannot be observed or is what MySQL does.
    Any,
    /// The rows that remain after ORDER BY and LIMIT, in their final order.
    Returned,
    /// All rows that enter the sort.
    Sorted,
}

/// The select list of a subquery that sorts rows.
struct SortedColumns {
    alias: String,
    list: Vec<Sql>,
}

impl SortedColumns {
    /// Selects a value, and returns the SQL by which the outer query reads it.
    fn add(&mut self, value: &Sql) -> Sql {
        self.list.push(sql!("{} AS k{}", value, self.list.len()));
        sql!("{}.k{}", &self.alias, self.list.len() - 1)
    }

    /// Returns the subquery. Its OFFSET prevents SQLite from flattening it.
    fn query(&self, read: &Sql, rows: &LimitClause) -> Sql {
        let list = if self.list.is_empty() { Sql::null() } else { Sql::join(self.list.clone(), ",") };
        sql!("SELECT {}{} LIMIT {} OFFSET {}", list, read, rows.count_or_all(), rows.offset_or_zero())
    }
}

impl BoundSelectItem {
    pub(super) fn has_side_effects(&self) -> bool {
        let is_effect = |part: &Expr| match &part.kind {
            ExprKind::Function(call) => !call.is_builtin() || call.has(Property::HasSideEffects),
            ExprKind::Assign(..) => true,
            _ => part.subquery().is_some() && self.value.is_volatile(),
        };
        self.expr.as_ref().is_some_and(|expr| expr.contains(is_effect) || sets_last_insert_id(expr))
    }
}

/// Returns the expression that reads a target of SELECT … INTO.
fn target_reference(target: &IntoTarget) -> Option<Expr> {
    Some(Expr::synthetic(match target {
        IntoTarget::User(name) => ExprKind::UserVar(name.clone()),
        IntoTarget::Local(qualifier, name) => {
            ExprKind::Column { qualifier: qualifier.clone(), name: name.clone() }
        }
        IntoTarget::File | IntoTarget::S3 => return None,
    }))
}

/// Returns whether an item of SELECT … INTO reads the variable that an earlier item assigns.
fn reads_earlier_target(targets: &[IntoTarget], items: &[BoundSelectItem]) -> bool {
    targets.iter().filter_map(target_reference).enumerate().any(|(position, variable)| {
        let mut later = items.iter().skip(position + 1).filter_map(|item| item.expr.as_ref());
        later.any(|expr| expr.contains(|part| *part == variable))
    })
}

/// Returns whether an expression needs more than the columns of one sorted row.
fn needs_unsorted_rows(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Function(call) => AggregateOrWindowKind::by_name(&call.name).is_some(),
        ExprKind::Match(..) => true,
        _ => false,
    }
}

impl Binder<'_> {
    /// Decides for which rows the select list is evaluated. GROUP BY and HAVING must have been bound.
    pub(super) fn choose_evaluated_rows(
        &self,
        select: &Select,
        context: SelectContext<'_>,
        items: &[BoundSelectItem],
        is_plain_scan: bool,
    ) -> SqlResult<EvaluatedRows> {
        let Some(query) = context.query else { return Ok(EvaluatedRows::Any) };
        let has_side_effects =
            select.assigns_variables || items.iter().any(BoundSelectItem::has_side_effects);
        let reads_target = select.group_by.is_empty() && reads_earlier_target(&query.into, items);
        if !has_side_effects && !reads_target
            || context.options.expose_bases
            || context.recursion.is_some()
            || context.rollup_level.is_some()
        {
            return Ok(EvaluatedRows::Any);
        }
        let is_paged = select.calc_found_rows && self.input.page.is_some();
        let is_sorted = !query.order_by.is_empty() && select.from.is_some();
        let is_limited = is_sorted && query.limit.is_some();
        let mut keys = Vec::new();
        for term in &query.order_by {
            keys.extend(self.find_select_item_position(&term.expr, items, Clause::OrderBy)?);
        }
        let uses_temporary_table = if select.assigns_variables && is_plain_scan {
            let is_assignment = |part: &Expr| matches!(part.kind, ExprKind::Assign(..));
            let sorted_items = keys.iter().filter_map(|position| items[position - 1].expr.as_ref());
            query
                .order_by
                .iter()
                .map(|term| &term.expr)
                .chain(sorted_items)
                .any(|expr| expr.contains(is_assignment))
        } else {
            self.evaluates_before_sorting(select, &query.order_by, items)?
        };
        Ok(if uses_temporary_table {
            // SQLite computes the sort keys of all rows anyway.
            let may_skip = (1..).zip(items).any(|(at, item)| item.has_side_effects() && !keys.contains(&at));
            if is_limited && may_skip { EvaluatedRows::Sorted } else { EvaluatedRows::Any }
        } else if reads_target || is_paged || is_limited || is_sorted && select.group_by.is_empty() {
            EvaluatedRows::Returned
        } else {
            EvaluatedRows::Any
        })
    }

    /// Returns whether MySQL writes the items that have side effects to a temporary table, and then sorts that.
    fn evaluates_before_sorting(
        &self,
        select: &Select,
        order_by: &[OrderItem],
        items: &[BoundSelectItem],
    ) -> SqlResult<bool> {
        if select.distinct || items.iter().any(BoundSelectItem::has_window_function) {
            return Ok(true);
        }
        let mut tables = Vec::new();
        for term in order_by.iter().chain(&select.group_by) {
            let item = self.find_select_item_position(&term.expr, items, Clause::OrderBy)?;
            let item = item.map(|position| &items[position - 1]);
            let is_volatile = term.expr.contains_call(|call| !call.is_builtin() || call.name == "rand");
            if item.map_or(is_volatile, |item| item.value.is_volatile()) {
                return Ok(true);
            }
            tables.extend(item.and_then(|item| item.column_ref).map(|(table, _)| table));
            let expr = item.and_then(|item| item.expr.as_ref()).unwrap_or(&term.expr);
            expr.walk(&mut |part| tables.extend(self.find_column_ref(part).map(|(table, _)| table)));
        }
        if !select.group_by.is_empty() {
            // Only an expression over aggregates waits until the groups have been sorted.
            let is_late = |item: &BoundSelectItem| item.expr.as_ref().is_some_and(has_aggregate);
            return Ok(!self.scope().saved_aliases.is_empty()
                || !items.iter().any(|item| item.has_side_effects() && is_late(item)));
        }
        // Without a temporary table, only the first table of a join can be sorted.
        Ok(tables.iter().any(|table| *table != tables[0] || self.scope().tables[*table].is_optional))
    }

    /// Builds a SELECT that applies its LIMIT only after it has evaluated and sorted all rows.
    pub(super) fn limit_after_full_sort(&mut self, head: &Sql, clauses: &BoundClauses) -> Sql {
        let (alias, limit) = (self.new_alias(SORTED_ROWS_ALIAS), &clauses.limit);
        let rows = sql!("{}{} LIMIT -1 OFFSET {}", head, clauses.without_limit(), limit.offset_or_zero());
        sql!("SELECT * FROM ({}) AS {} LIMIT {}", rows, alias, limit.count_or_all())
    }

    /// Builds a SELECT that sorts and limits its rows in a subquery, and then evaluates its select list. Returns `None`
    /// if a subquery of that list aggregates the rows.
    pub(super) fn select_from_sorted_rows(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        (items, clauses): (&[BoundSelectItem], &BoundClauses),
        columns: &mut [ColumnMeta],
    ) -> SqlResult<Option<(Sql, bool)>> {
        let unsorted_scope = self.scope().clone();
        self.enter_clause(Clause::SelectList, SelectAliasPriority::No);
        let mut sorted = self.select_unsorted_values(select, items)?;
        self.move_columns_to(&mut sorted);
        let mut rows = sorted.query(&clauses.without_limit(), &clauses.limit);
        self.scope_mut().has_aggregates = false;
        let targets = context.query.map_or(&[][..], |query| &query.into);
        let items = self.bind_select_list(select, 0, targets)?;
        if std::mem::replace(&mut self.scope_mut().has_aggregates, unsorted_scope.has_aggregates) {
            *self.scope_mut() = unsorted_scope;
            return Ok(None);
        }
        let (mut list, unrounded) = self.select_list_sql(select, context, &items, clauses, columns);
        // SQL_CALC_FOUND_ROWS counts the rows outside its page without evaluating them.
        if let Some(page) = self.input.page.clone().filter(|_| select.calc_found_rows) {
            let page = self.bind_limit(Some(&page))?;
            let alias = self.new_alias(SORTED_ROWS_ALIAS);
            rows = sql!("SELECT *,row_number() OVER () AS number FROM ({}) AS {}", rows, alias);
            let position = sql!("{}.number - {}", &sorted.alias, page.offset_or_zero());
            for value in &mut list {
                *value = sql!("iif({} BETWEEN 1 AND {},{},NULL)", &position, page.count_or_all(), &*value);
            }
        }
        let list = Sql::join(super::name_columns(list), ",");
        Ok(Some((sql!("SELECT {} FROM ({}) AS {}", list, rows, sorted.alias), unrounded)))
    }

    /// Starts the select list of a sorting subquery with the values that cannot be computed from a sorted row.
    fn select_unsorted_values(
        &mut self,
        select: &Select,
        items: &[BoundSelectItem],
    ) -> SqlResult<SortedColumns> {
        let mut sorted = SortedColumns { alias: self.new_alias(SORTED_ROWS_ALIAS), list: Vec::new() };
        // GROUP BY refers to select items by their positions.
        let mut grouped = Vec::new();
        for term in &select.group_by {
            grouped.extend(self.find_select_item_position(&term.expr, items, Clause::GroupBy)?);
        }
        for (position, item) in (1..).zip(items).take(grouped.iter().max().copied().unwrap_or(0)) {
            sorted.add(&if grouped.contains(&position) { item.value.sql() } else { Sql::null() });
        }
        let mut needed = Vec::new();
        for expr in items.iter().filter_map(|item| item.expr.as_ref()) {
            expr.walk(&mut |part| needed.extend(needs_unsorted_rows(part).then_some(part)));
        }
        let substitute = |expr: &Expr| Ok((expr.clone(), self.bind_expr(expr)?.wrap(|sql| sorted.add(&sql))));
        let substitutes = needed.into_iter().map(substitute).collect::<SqlResult<_>>()?;
        self.scope_mut().substitutes = substitutes;
        if select.group_by.is_empty() && self.has_aggregates() {
            // SQLite aggregates a query without GROUP BY only if its select list has an aggregate.
            sorted.add(&Sql::text("count(*)"));
        }
        Ok(sorted)
    }

    /// Selects all columns in a sorting subquery, and makes their names refer to its result.
    fn move_columns_to(&mut self, sorted: &mut SortedColumns) {
        self.scope_mut().reads_sorted_rows = true;
        let nondeterministic = std::mem::take(&mut self.scope_mut().nondeterministic_columns);
        for table in 0..self.scope().tables.len() {
            for position in 0..self.scope().tables[table].columns.len() {
                let value = self.scope().tables[table].column(position);
                let utc = self.utc_column(&value);
                let scope = self.scope_mut();
                let column = &mut scope.tables[table].columns[position];
                if nondeterministic.contains(&(table, position)) {
                    column.sql = first_value_in_group(value).sql();
                }
                // Mark the column as computed, so that every comparison states its collation explicitly.
                (column.sql, column.source) = (sorted.add(&column.sql), ColumnOrigin::Computed);
                scope.sorted_timestamps.extend(utc.map(|utc| (column.sql.clone(), sorted.add(&utc))));
            }
        }
    }

    /// Moves the sorted rows of an UPDATE into a subquery, so that its values are evaluated in that order.
    pub(crate) fn wrap_in_ordered_subquery(&mut self, read: &Sql, rows: &LimitClause) -> Sql {
        let mut sorted = SortedColumns { alias: self.new_alias(SORTED_ROWS_ALIAS), list: Vec::new() };
        self.move_columns_to(&mut sorted);
        sql!(" FROM ({}) AS {}", sorted.query(read, rows), &sorted.alias)
    }

    /// Makes the later items of SELECT … INTO read the value that `item` assigns to its target.
    pub(super) fn assign_before_later_items(&mut self, target: &IntoTarget, item: &mut BoundSelectItem) {
        let Some(variable) = target_reference(target) else { return };
        let (value, mut saved) = self.split_assigned_value(item.value.clone());
        item.value = value;
        if let IntoTarget::Local(qualifier, name) = target
            && let Some(local) = self.find_local_variable(qualifier, name)
        {
            let stored = saved.coerce_for_assignment(&local.column.ty).as_stored_in_column(&local.column);
            saved = TypedExpr::new(stored, local.column.ty.clone());
        }
        self.scope_mut().substitutes.insert(0, (variable, saved));
    }
}

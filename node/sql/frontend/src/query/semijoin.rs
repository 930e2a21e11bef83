//! Lets a selective EXISTS subquery drive its outer query.
//!
//! SQLite runs `EXISTS (SELECT … WHERE inner = outer AND rest)` for each outer row. It runs the equivalent
//! `outer IN (SELECT inner … WHERE rest)` once, and looks the outer rows up. The statistics decide which reads fewer rows.

use node_sql_parser::ast::{
    BinaryOp, Expr, ExprKind, JoinKind, Query, QueryBody, Select, SelectListItem, TableRef,
};
use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnType;

use super::or_factoring::combine_all;
use super::scan_hints::is_literal_or_parameter;
use crate::binder::Binder;
use crate::scope::{ColumnRef, Scope};
use crate::sql::Sql;

/// An outer query with fewer rows gains nothing from the rewrite.
const OUTER_ROWS_MIN: f64 = 50.0;
/// The assumed value of a LIMIT.
const PAGE_ROWS: f64 = 20.0;
/// The assumed fraction of rows on one side of a bound.
const BOUND_SELECTIVITY: f64 = 0.25;

/// An EXISTS subquery without its correlation.
struct Decorrelated<'e> {
    select: Select,
    outer: &'e Expr,
    ty: ColumnType,
    rows: f64,
}

/// Returns the SELECT of a subquery that has a result exactly if some row satisfies its WHERE clause.
fn plain_select(query: &Query) -> Option<&Select> {
    let QueryBody::Select(select) = &query.body else { return None };
    let is_plain = |item: &SelectListItem| match item {
        SelectListItem::Star(_) => true,
        SelectListItem::Expr(expr, _) => {
            matches!(expr.kind, ExprKind::Column { .. }) || is_literal_or_parameter(expr)
        }
    };
    let keeps_a_row = query
        .limit
        .as_ref()
        .is_none_or(|limit| limit.offset.is_none() && matches!(limit.count.kind, ExprKind::Int(1..)));
    (keeps_a_row
        && query.with.queries.is_empty()
        && query.locking.is_empty()
        && query.order_by.is_empty()
        && select.group_by.is_empty()
        && select.having.is_none()
        && select.items.iter().all(is_plain)
        && select.from.as_ref().is_some_and(is_inner_join))
    .then_some(select)
}

fn is_inner_join(from: &TableRef) -> bool {
    match from {
        TableRef::Table { .. } => true,
        TableRef::Join { left, right, kind: JoinKind::Inner, .. } => {
            is_inner_join(left) && is_inner_join(right)
        }
        _ => false,
    }
}

impl Binder<'_> {
    /// Binds the WHERE clause of the current query.
    pub(crate) fn bind_where_condition(&mut self, filter: &Expr, has_limit: bool) -> SqlResult<Sql> {
        // Errors and required privileges are those of the condition as it is written.
        let side_effects = (self.volatility.calls, self.assignments.uses);
        let written = self.bind_filter(filter)?;
        if side_effects != (self.volatility.calls, self.assignments.uses) {
            return Ok(written);
        }
        let mut conditions = filter.split_operands(BinaryOp::And);
        for at in 0..conditions.len() {
            let ExprKind::Exists(query) = &conditions[at].kind else { continue };
            let Some(kind) = self.rewrite_as_in(query, &conditions, has_limit)? else { continue };
            let rewritten = Expr { kind, ..*conditions[at] };
            conditions[at] = &rewritten;
            return combine_all(BinaryOp::And, conditions.into_iter().cloned())
                .map_or(Ok(written), |filter| self.bind_filter(&filter));
        }
        Ok(written)
    }

    fn rewrite_as_in(
        &mut self,
        query: &Query,
        outer_conditions: &[&Expr],
        has_limit: bool,
    ) -> SqlResult<Option<ExprKind>> {
        let Some(select @ Select { from: Some(from), .. }) = plain_select(query) else { return Ok(None) };
        self.scopes.push(Scope::new());
        self.bind_from(from, &[])?;
        let found = self.decorrelate(select);
        self.scopes.pop();
        let found = found.filter(|found| self.should_drive(found, outer_conditions, has_limit) == Some(true));
        Ok(found.map(|found| {
            let query = Query::from_body(QueryBody::Select(found.select.into()));
            ExprKind::InQuery(Box::new(found.outer.clone()), Box::new(query), false)
        }))
    }

    /// Removes the only condition that refers to the outer query, if an index answers the others.
    fn decorrelate<'e>(&self, select: &'e Select) -> Option<Decorrelated<'e>> {
        let is_outer = |part: &Expr| match &part.kind {
            ExprKind::Column { qualifier, name } => {
                self.find_column_ref(part).is_none() && self.find_local_variable(qualifier, name).is_none()
            }
            _ => part.subquery().is_some(),
        };
        let conditions = select.filter.as_ref()?.split_operands(BinaryOp::And);
        let (correlated, rest): (Vec<_>, Vec<_>) =
            conditions.into_iter().partition(|it| it.contains(is_outer));
        let [Expr { kind: ExprKind::Binary(BinaryOp::Equal, left, right), .. }] = correlated[..] else {
            return None;
        };
        let (inner, outer) = if is_outer(left) { (right, left) } else { (left, right) };
        let (table, column) = self.find_column_ref(inner)?;
        Some(Decorrelated {
            outer,
            ty: self.scope().tables[table].columns[column].ty.clone(),
            rows: self.rows_in_best_index(&rest)?,
            select: Select {
                items: vec![SelectListItem::Expr((**inner).clone(), None)],
                from: select.from.clone(),
                filter: combine_all(BinaryOp::And, rest.into_iter().cloned()),
                ..Select::default()
            },
        })
    }

    fn should_drive(
        &self,
        subquery: &Decorrelated<'_>,
        conditions: &[&Expr],
        has_limit: bool,
    ) -> Option<bool> {
        let (source, column) = self.find_column_ref(subquery.outer)?;
        let table =
            self.scope().tables[source].table.as_ref().filter(|it| it.id != 0 && it.view.is_none())?;
        table.indexes.iter().find(|index| index.is_ordered() && index.columns[0] == column)?;
        let is_same_type = match (&table.columns[column].ty, &subquery.ty) {
            (ColumnType::Int { .. }, ColumnType::Int { .. }) => true,
            (outer, inner) => outer == inner,
        };
        let table_rows = self.ctx.catalog.planner_statistics(table).rows() as f64;
        let rows_for_page = has_limit.then_some(PAGE_ROWS * table_rows / subquery.rows);
        let mut outer_rows = self.rows_in_best_index(conditions).into_iter().chain(rows_for_page);
        Some(is_same_type && table_rows >= OUTER_ROWS_MIN && outer_rows.all(|rows| subquery.rows < rows))
    }

    /// Estimates how many rows the most selective index of the current query's tables finds, if any index helps.
    fn rows_in_best_index(&self, conditions: &[&Expr]) -> Option<f64> {
        let restrictions: Vec<_> = conditions.iter().filter_map(|it| self.restriction(it)).collect();
        let mut estimates = Vec::new();
        for (source, table) in self.scope().tables.iter().enumerate() {
            let Some(table) = table.table.as_ref().filter(|it| it.id != 0 && it.view.is_none()) else {
                continue;
            };
            let statistics = self.ctx.catalog.planner_statistics(table);
            for (position, index) in
                table.indexes.iter().enumerate().filter(|(_, it)| it.is_ordered() && !it.invisible)
            {
                let (mut rows, mut lookups) = (statistics.rows_for_planning(), 1.0);
                for (parts, column) in (1..).zip(&index.columns) {
                    let Some((_, values)) = restrictions.iter().find(|(it, _)| *it == (source, *column))
                    else {
                        break;
                    };
                    let Some(values) = values else {
                        estimates.push(lookups * rows * BOUND_SELECTIVITY);
                        break;
                    };
                    lookups *= *values as f64;
                    rows = match index.unique && parts == index.columns.len() {
                        true => 1.0,
                        false => statistics.rows_per_key(position, parts).unwrap_or(rows.sqrt()),
                    };
                    estimates.push(lookups * rows);
                }
            }
        }
        estimates.into_iter().min_by(f64::total_cmp)
    }

    /// Returns the column that a condition compares with constants, and their number unless they bound a range.
    fn restriction(&self, condition: &Expr) -> Option<(ColumnRef, Option<usize>)> {
        use BinaryOp::{Equal, Greater, GreaterEqual, Less, LessEqual};
        let is_constant = |value: &Expr| !value.contains(|part| self.find_column_ref(part).is_some());
        let (column, values) = match &condition.kind {
            ExprKind::Binary(op @ (Equal | Less | LessEqual | Greater | GreaterEqual), left, right) => {
                let (column, _) =
                    [(left, right), (right, left)].into_iter().find(|(_, value)| is_constant(value))?;
                (column, (*op == Equal).then_some(1))
            }
            ExprKind::In(column, values, false) if values.iter().all(is_constant) => {
                (column, Some(values.len()))
            }
            ExprKind::Between(column, low, high, false) if is_constant(low) && is_constant(high) => {
                (column, None)
            }
            ExprKind::IsNull(column, false) => (column, Some(1)),
            _ => return None,
        };
        Some((self.find_column_ref(column)?, values))
    }
}

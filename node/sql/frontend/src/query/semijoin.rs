//! Chooses whether a subquery in EXISTS or IN drives its outer query.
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
/// The cost of an index lookup, in scanned rows.
const LOOKUP_COST: f64 = 5.0;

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

fn is_same_key_type(one: &ColumnType, other: &ColumnType) -> bool {
    one == other && one.sqlite_collation() == other.sqlite_collation()
        || matches!((one, other), (ColumnType::Int { .. }, ColumnType::Int { .. }))
}

impl Binder<'_> {
    /// Binds the WHERE clause of the current query.
    pub(crate) fn bind_where_condition(&mut self, filter: &Expr, has_limit: bool) -> SqlResult<Sql> {
        let bound = self.bind_semijoins(filter, has_limit)?;
        self.add_range_hints(filter, bound)
    }

    /// Binds conditions in the order in which MySQL tests them, unless that is the given one. A column's equality with
    /// a constant comes first, so `GET_LOCK(id, 0) AND state = 'new'` locks only the new rows.
    fn bind_equalities_first(&mut self, conditions: &[&Expr]) -> SqlResult<Option<Sql>> {
        let is_column = |operand: &Expr| self.find_column_ref(operand).is_some();
        let is_constant = |operand: &Expr| {
            is_literal_or_parameter(operand) || operand.column_name().is_some() && !is_column(operand)
        };
        let is_later = |condition: &&Expr| {
            !matches!(&condition.kind, ExprKind::Binary(BinaryOp::Equal, left, right)
                if is_column(left) && is_constant(right) || is_constant(left) && is_column(right))
        };
        if conditions.is_sorted_by_key(is_later) {
            return Ok(None);
        }
        let mut sorted = conditions.to_vec();
        sorted.sort_by_key(is_later);
        combine_all(BinaryOp::And, sorted.into_iter().cloned()).map(|all| self.bind_filter(&all)).transpose()
    }

    fn bind_semijoins(&mut self, filter: &Expr, has_limit: bool) -> SqlResult<Sql> {
        // Errors and required privileges are those of the condition as it is written.
        let side_effects = (self.volatility.calls, self.assignments.uses);
        let written = self.bind_filter(filter)?;
        let conditions = filter.split_operands(BinaryOp::And);
        if side_effects != (self.volatility.calls, self.assignments.uses) {
            return Ok(self.bind_equalities_first(&conditions)?.unwrap_or(written));
        }
        let (mut rewritten, mut has_driver) = (Vec::new(), false);
        for (at, condition) in conditions.iter().enumerate() {
            let kind = match &condition.kind {
                ExprKind::Exists(query) if !has_driver => {
                    self.rewrite_as_in(query, &conditions, has_limit)?.inspect(|_| has_driver = true)
                }
                ExprKind::InQuery(outer, query, not) => {
                    self.rewrite_as_exists(outer, query, *not, &conditions)?
                }
                _ => None,
            };
            rewritten.extend(kind.map(|kind| (at, kind)));
        }
        if rewritten.is_empty() {
            return Ok(written);
        }
        let mut conditions: Vec<Expr> = conditions.into_iter().cloned().collect();
        rewritten.into_iter().for_each(|(at, kind)| conditions[at].kind = kind);
        combine_all(BinaryOp::And, conditions.into_iter())
            .map_or(Ok(written), |filter| self.bind_filter(&filter))
    }

    /// Turns `outer [NOT] IN (query)` into a lookup for each outer row, if an index finds fewer of those than the query has rows.
    fn rewrite_as_exists(
        &mut self,
        outer: &Expr,
        query: &Query,
        not: bool,
        outer_conditions: &[&Expr],
    ) -> SqlResult<Option<ExprKind>> {
        let select = plain_select(query)
            .filter(|select| query.limit.is_none() && !select.exprs().any(Expr::has_subquery));
        let (Some(select @ Select { from: Some(from), .. }), Some((table, column))) =
            (select, self.find_column_ref(outer))
        else {
            return Ok(None);
        };
        let Some(rows) =
            self.rows_in_best_index(outer_conditions).filter(|_| !not || self.is_never_null((table, column)))
        else {
            return Ok(None);
        };
        let table = &self.scope().tables[table];
        let (alias, name, ty) =
            (table.alias.clone(), table.columns[column].name.clone(), table.columns[column].ty.clone());
        self.scopes.push(Scope::new());
        self.bind_from(from, &[])?;
        let hides_outer = self.scope().tables.iter().any(|table| table.alias.eq_ignore_ascii_case(&alias));
        let inner = self.lookup_column(select, &ty, rows, not).filter(|_| !hides_outer);
        self.scopes.pop();
        let expr = |kind| Expr { kind, ..*outer };
        let qualified = expr(ExprKind::Column { qualifier: vec![alias], name });
        // Tables of two databases can have the same name.
        let Some(inner) = inner.filter(|_| self.find_column_ref(&qualified) == self.find_column_ref(outer))
        else {
            return Ok(None);
        };
        let equality = expr(ExprKind::Binary(BinaryOp::Equal, inner.clone().into(), qualified.into()));
        let filter = combine_all(BinaryOp::And, [equality].into_iter().chain(select.filter.clone()));
        let exists = ExprKind::Exists(
            Query::from_body(QueryBody::Select(Select { filter, ..select.clone() }.into())).into(),
        );
        Ok(Some(if not { ExprKind::Not(expr(exists).into()) } else { exists }))
    }

    /// Returns the column that a subquery selects, if `lookups` searches for values of type `ty` are cheaper than running it.
    fn lookup_column<'e>(
        &self,
        select: &'e Select,
        ty: &ColumnType,
        lookups: f64,
        not: bool,
    ) -> Option<&'e Expr> {
        let [SelectListItem::Expr(item, _)] = &select.items[..] else { return None };
        let (source, column) = self
            .find_column_ref(item)
            .filter(|column| self.leads_index(*column) && (!not || self.is_never_null(*column)))?;
        let table = self.scope().tables[source].table.as_ref()?;
        let conditions: Vec<_> =
            select.filter.iter().flat_map(|it| it.split_operands(BinaryOp::And)).collect();
        let rows = self
            .rows_in_best_index(&conditions)
            .unwrap_or_else(|| self.ctx.catalog.planner_statistics(table).rows_for_planning());
        (is_same_key_type(ty, &table.columns[column].ty) && lookups * LOOKUP_COST < rows).then_some(item)
    }

    fn is_never_null(&self, (source, column): ColumnRef) -> bool {
        let source = &self.scope().tables[source];
        !source.is_optional && source.stored_table().is_some_and(|table| !table.columns[column].nullable)
    }

    /// Returns whether a column is the first part of a visible index of a stored table.
    pub(super) fn leads_index(&self, (source, column): ColumnRef) -> bool {
        let mut indexes =
            self.scope().tables[source].stored_table().into_iter().flat_map(|table| &table.indexes);
        indexes.any(|index| index.is_ordered() && !index.invisible && index.columns[0] == column)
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
        let (source, column) =
            self.find_column_ref(subquery.outer).filter(|column| self.leads_index(*column))?;
        let table = self.scope().tables[source].stored_table()?;
        let is_same_type = is_same_key_type(&table.columns[column].ty, &subquery.ty);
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
            let Some(table) = table.stored_table() else {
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
    pub(super) fn restriction(&self, condition: &Expr) -> Option<(ColumnRef, Option<usize>)> {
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

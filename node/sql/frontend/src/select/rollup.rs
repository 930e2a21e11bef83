//! GROUP BY … WITH ROLLUP.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, flags};

use super::super::ast::{Expr, ExprKind, Item, Query, Select};
use super::super::binder::{Binder, Rolled};
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::collate;
use super::order::{order_clause, order_term};
use super::{Around, Selected};

impl Binder<'_> {
    /// GROUP BY … WITH ROLLUP: a SELECT for each number of terms that rows are grouped by; the others are NULL in it.
    pub(super) fn with_rollup(&mut self, select: &Select, query: Option<&Query>) -> SqlResult<Selected> {
        let terms = select.group_by.len();
        let order_by = query.map(|query| query.order_by.as_slice()).unwrap_or_default();
        let aliases: Vec<String> = select.items.iter().filter_map(Item::alias).collect();
        let place_of = |term: &Expr, columns: &[ColumnMeta]| match &term.kind {
            ExprKind::Int(n) => Some(usize::try_from(*n).unwrap_or(0).wrapping_sub(1)),
            ExprKind::Column { qualifier, name }
                if qualifier.is_empty() && aliases.iter().any(|alias| alias.eq_ignore_ascii_case(name)) =>
            {
                Some(columns.iter().position(|column| column.name.eq_ignore_ascii_case(name)).unwrap_or(0))
            }
            _ => None,
        };
        // What rows are ordered by beside their columns is computed where those are.
        let beside = order_by.iter().filter(|item| place_of(&item.expr, &[]).is_none());
        let beside: Vec<Item> = beside.map(|item| Item::Expr(item.expr.clone(), None)).collect();
        let count = beside.len();
        let mut select = select.clone();
        select.items.extend(beside);
        let select = &select;
        let (mut parts, mut columns) = (Vec::new(), Vec::new());
        for kept in (0..=terms).rev() {
            let part = self.select(select, Around { kept: Some(kept), ..Around::default() })?;
            parts.push(part.sql);
            if columns.is_empty() {
                columns = part.columns;
            }
        }
        let keys = columns.split_off(columns.len() - terms);
        let beside = columns.split_off(columns.len() - count);
        for column in &mut columns {
            column.flags &= !flags::NOT_NULL;
        }
        let alias = self.new_alias("u");
        let suffix = |column: &ColumnMeta| if select.distinct { collate(&column.ty) } else { Sql::default() };
        let name = |(n, column): (usize, &ColumnMeta)| sql!("{}.c{}{} AS c{}", &alias, n, suffix(column), n);
        let names = Sql::join(columns.iter().enumerate().map(name), ",");
        let word = if select.distinct { "SELECT DISTINCT" } else { "SELECT" };
        let rows = sql!("{} {} FROM ({}) AS {}", word, names, Sql::join(parts, " UNION ALL "), &alias);
        let Some(query) = query else { return Ok(Selected::of(rows, columns)) };
        // What sums rows up comes after them, unless another order is asked for.
        let term =
            |(n, key): (usize, &ColumnMeta)| sql!("{}.g{},{}.k{}{}", &alias, n, &alias, n, collate(&key.ty));
        let keys = keys.iter().enumerate().filter(|_| order_by.is_empty());
        let (mut order, mut next) = (keys.map(term).collect::<Vec<_>>(), columns.len());
        for item in order_by {
            let place = place_of(&item.expr, &columns).unwrap_or_else(|| {
                next += 1;
                next - 1
            });
            let Some(column) = columns.iter().chain(&beside).nth(place) else {
                return Err(SqlError::unknown_column(self.written(&item.expr), "order clause"));
            };
            order.push(order_term(&Typed::column(&alias, place, column), item));
        }
        let limit = self.limit(query.limit.as_ref())?.clause();
        Ok(Selected::of(sql!("{}{}{}", rows, order_clause(order), limit), columns))
    }

    /// The terms of GROUP BY as expressions, with their SQL.
    fn group_terms(&mut self, select: &Select) -> SqlResult<Vec<(Expr, Typed)>> {
        let mut terms = Vec::new();
        for term in &select.group_by {
            let expr = self.grouped_by(select, &term.expr);
            let expr = expr.ok_or_else(|| SqlError::unsupported("WITH ROLLUP by a column's number and *"))?;
            terms.push((expr.clone(), self.expr(expr)?));
        }
        Ok(terms)
    }

    /// Begins the SELECT of a ROLLUP that groups rows by so many of its terms. Gives what they are sorted by afterwards: the
    /// terms, and whether each is gone.
    pub(super) fn roll_up(&mut self, select: &Select, kept: usize) -> SqlResult<Vec<(Typed, bool)>> {
        let mut terms = self.group_terms(select)?;
        let gone = terms.split_off(kept);
        let kept = terms.iter().map(|(expr, _)| expr.clone()).collect();
        let mut keys: Vec<(Typed, bool)> = terms.into_iter().map(|(_, value)| (value, false)).collect();
        keys.extend(gone.iter().map(|(_, value)| (Typed::null(value.ty.clone()), true)));
        let gone = gone.into_iter().map(|(expr, value)| (expr, value.sql())).collect();
        self.rolled = Some(Rolled { gone, kept });
        Ok(keys)
    }
}

//! GROUP BY and ORDER BY.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::super::aggregates::{collate_suffix, has_aggregate};
use super::super::ast::{ExprKind, OrderItem, Select};
use super::super::binder::Binder;
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::is_numbered;
use super::{Around, SelectItem};

/// 3028 and 3029; terms are counted from 0 here.
pub(super) fn misplaced_aggregate(code: u16, term: usize, of: &str) -> SqlError {
    let term = term + 1;
    SqlError::new(
        code,
        format!("Expression #{term} of ORDER BY contains aggregate function and applies to {of}"),
    )
}

pub(super) fn direction(item: &OrderItem) -> &'static str {
    if item.descending { " DESC" } else { "" }
}

pub(super) fn order_clause(terms: Vec<Sql>) -> Sql {
    if terms.is_empty() { Sql::default() } else { sql!(" ORDER BY {}", Sql::join(terms, ",")) }
}

/// By what rows are grouped.
fn term_of(value: &Typed) -> Sql {
    sql!("{}{}", value.sql(), collate_suffix(value))
}

pub(super) fn order_term(value: &Typed, item: &OrderItem) -> Sql {
    let term = match &value.ty {
        ColumnType::Json => value.json_weight(),
        ty if is_numbered(ty) => value.number().sql(),
        _ => term_of(value),
    };
    sql!("{}{}", term, direction(item))
}

impl Binder<'_> {
    /// ORDER BY, and whether rows are to be read in its order before the list assigns variables.
    pub(super) fn select_order(
        &mut self,
        select: &Select,
        around: Around<'_>,
        items: &[SelectItem],
        grouped: bool,
        rows_as_read: bool,
    ) -> SqlResult<(Sql, bool)> {
        let order_by = around.query.map(|q| q.order_by.as_slice()).unwrap_or_default();
        let in_order = select.assigns && rows_as_read && select.from.is_some() && !order_by.is_empty();
        let grouped = grouped || self.has_aggregates();
        let order = self.order_by(order_by, items, !in_order)?;
        if !grouped && self.has_aggregates() {
            let place = order_by.iter().position(|item| has_aggregate(&item.expr)).unwrap_or(0);
            return Err(misplaced_aggregate(3029, place, "the result of a non-aggregated query"));
        }
        let assigns = |item: &OrderItem| item.expr.has(|part| matches!(part.kind, ExprKind::Assign(..)));
        if in_order && order_by.iter().any(assigns) {
            return Ok((self.order_by(order_by, items, true)?, false));
        }
        if order.is_empty() && rows_as_read && around.query.is_some() && self.scopes.len() == 1 {
            return Ok((self.match_order(select)?, in_order));
        }
        Ok((order, in_order))
    }

    /// `all`: rows are one group, if there are any.
    pub(super) fn group_by(&mut self, by: &[OrderItem], all: bool, items: &[SelectItem]) -> SqlResult<Sql> {
        // Here a column is that of each row.
        let arbitrary = std::mem::take(&mut self.scope_mut().arbitrary);
        let group = self.grouped_rows(by, all, items, !arbitrary.is_empty());
        self.scope_mut().arbitrary = arbitrary;
        group
    }

    /// `arbitrary`: some columns of the list have several values in a group.
    fn grouped_rows(
        &mut self,
        by: &[OrderItem],
        all: bool,
        items: &[SelectItem],
        arbitrary: bool,
    ) -> SqlResult<Sql> {
        let mut terms = Vec::new();
        for term in by {
            // A column comes before an alias of the same name here.
            let alias_only = match &term.expr.kind {
                ExprKind::Column { qualifier, name } if qualifier.is_empty() => !self.is_column(name),
                _ => true,
            };
            let place =
                if alias_only { self.item_place(&term.expr, items, "group statement")? } else { None };
            if let Some(place) = place {
                let SelectItem { value, expr, .. } = &items[place - 1];
                match expr {
                    _ if value.is_literal() || value.is_parameter() => {}
                    // The list has a value of the group there.
                    Some(expr) if arbitrary => terms.push(term_of(&self.expr(expr)?)),
                    _ => terms.push(sql!("{}{}", place, collate_suffix(value))),
                }
                continue;
            }
            terms.push(term_of(&self.expr(&term.expr)?));
        }
        if terms.is_empty() && (all || !by.is_empty()) {
            terms.push(Sql::null());
        }
        Ok(Sql::join(terms, ","))
    }

    /// Terms of ORDER BY where no select item can be meant.
    pub(crate) fn order_terms(&mut self, items: &[OrderItem]) -> SqlResult<Sql> {
        let mut terms = Vec::new();
        for item in items {
            terms.push(order_term(&self.grouped_or_not(&item.expr)?, item));
        }
        Ok(Sql::join(terms, ","))
    }

    /// ORDER BY; `by_place`: select items may be meant by their numbers.
    fn order_by(&mut self, order_by: &[OrderItem], items: &[SelectItem], by_place: bool) -> SqlResult<Sql> {
        let mut terms = Vec::new();
        for (n, item) in order_by.iter().enumerate() {
            self.scope_mut().number = n + 1;
            let place = self.item_place(&item.expr, items, "order clause")?;
            let value = match place {
                Some(place) => items[place - 1].value.clone(),
                None => self.grouped_or_not(&item.expr)?,
            };
            if value.is_literal() {
                continue;
            }
            terms.push(match place {
                Some(place) if by_place && value.ty != ColumnType::Json && !is_numbered(&value.ty) => {
                    sql!("{}{}{}", place, collate_suffix(&value), direction(item))
                }
                Some(_) | None => order_term(&value, item),
            });
        }
        Ok(order_clause(terms))
    }
}

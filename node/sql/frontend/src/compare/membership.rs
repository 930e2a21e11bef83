//! IN, ANY and ALL, with lists and queries.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::super::aggregates::collate_suffix;
use super::super::ast::{BinaryOp, Body, Expr, ExprKind, Item, Query};
use super::super::binder::Binder;
use super::super::forms::overlooked;
use super::super::sql::{Sql, sql};
use super::super::typed::{Node, Typed};
use super::super::typing::{Class, class, is_numbered};
use super::dates::{beside_date, is_date, read_as_days};
use super::joined;
use super::numbers::is_long;
use super::rows::operands;

fn no_limit(query: &Query) -> SqlResult<()> {
    match query.limit {
        Some(_) => Err(SqlError::unsupported("LIMIT & IN/ALL/ANY/SOME subquery")),
        None => Ok(()),
    }
}

fn is_plain_text(value: &Typed) -> bool {
    class(&value.ty) == Class::Text && !is_numbered(&value.ty) && value.ty != ColumnType::Json
}

/// A text beside a number of a subquery: nobody is told if it is none.
fn quietly(text: &Typed, beside: &Typed) -> Typed {
    let known = !text.is_literal() && !text.is_parameter() && !beside.is_parameter();
    if !(known && is_plain_text(text) && class(&beside.ty).is_number()) || text.has_own_number() {
        return text.clone();
    }
    let ours = if is_long(beside) { "whole_num" } else { "my_num" };
    Typed::new(sql!("{}({},'all')", ours, text.sql()), ColumnType::DOUBLE)
}

/// Whether an operand may have several columns, as far as its text says.
pub(super) fn gives_a_row(operand: &Expr) -> bool {
    match &operand.kind {
        ExprKind::Row(_) => true,
        ExprKind::Subquery(query) => match &query.body {
            Body::Select(select) => {
                select.items.len() > 1 || matches!(select.items.first(), Some(Item::Star(_)))
            }
            _ => false,
        },
        _ => false,
    }
}

impl Binder<'_> {
    /// `x IN (a, b, …)`.
    pub(crate) fn in_list(&mut self, value: &Expr, items: &[Expr], not: bool) -> SqlResult<Typed> {
        let prefix = if not { "NOT " } else { "" };
        if let ExprKind::Row(row) = &value.kind {
            let width = |item: &Expr| if let ExprKind::Row(row) = &item.kind { row.len() } else { 0 };
            let parts = match items.len() > 1 && items.iter().all(|item| width(item) == row.len()) {
                true => self.row_in_rows(row, items)?,
                false => {
                    let same = |item| self.comparison(BinaryOp::Equal, value, item).map(|test| test.sql());
                    items.iter().map(same).collect::<SqlResult<Vec<_>>>()?
                }
            };
            return Ok(Typed::new(sql!("({}({}))", prefix, joined(parts, " OR ")), ColumnType::BIGINT));
        }
        let mut all = vec![self.operand_beside(value, &items.iter().collect::<Vec<_>>())?];
        for item in items {
            all.push(self.operand_beside(item, &[value])?);
        }
        let several = items.len() > 1;
        if several {
            self.read_bytes(&mut all);
        } else if is_date(&all[0]) {
            all[1] = self.known(&all[1]);
        }
        if let ([one, other], [item]) = (all.as_slice(), items) {
            let (one, other) = read_as_days([value, item], one.clone(), other.clone());
            all = vec![one, other];
        }
        if several && is_date(&all[0]) && !all.iter().any(|item| class(&item.ty).is_number()) {
            self.agreed_collation(&all, " IN ", true)?;
        }
        self.hold_to_one(&mut all, " IN ")?;
        if all[0].is_null_literal() && !self.has_aggregates() {
            return Ok(Typed::null(ColumnType::BIGINT));
        }
        // Beside a number the value stays what it is, whatever else is in the list.
        let value = all[0].clone();
        if several {
            self.hold_to_dates(&mut all);
            all = all.iter().map(|item| beside_date(item, &all[0])).collect();
        }
        let (left, items) = (all.remove(0), all);
        let pairs = self.pairs(&value, &left, &items)?;
        // SQLite asks only what stands before IN for a collation.
        let plain = left.is_literal() || left.is_parameter();
        let known = pairs.iter().zip(&items).filter(|(_, item)| !item.is_null_literal());
        let same = !plain && known.into_iter().all(|(pair, _)| pair.0 == pairs[0].0);
        let sql = if same {
            let list = Sql::join(pairs.iter().map(|pair| pair.1.clone()), ",");
            sql!("({} {}IN ({}))", &pairs[0].0, prefix, list)
        } else {
            let list = pairs.iter().map(|(l, r)| sql!("({} = {})", l, r)).collect();
            sql!("({}({}))", prefix, joined(list, " OR "))
        };
        Ok(Typed::new(sql, ColumnType::BIGINT))
    }

    /// The value and each item of a list, ready to be compared. `left`: the value beside what are no numbers.
    fn pairs(&mut self, value: &Typed, left: &Typed, items: &[Typed]) -> SqlResult<Vec<(Sql, Sql)>> {
        // Of integers that differ from row to row the bits are compared, with a sign or without.
        let varies = items.len() > 1 && items.iter().any(|item| !item.constant);
        let mut pairs = Vec::with_capacity(items.len());
        for item in items {
            let left = if class(&item.ty).is_number() { value } else { left };
            let integers = class(&left.ty) == Class::Int && class(&item.ty) == Class::Int;
            pairs.push(match varies && integers && (left.ty.is_wide() || item.ty.is_wide()) {
                true => (left.bits(), item.bits()),
                false => self.comparable(left, item)?,
            });
        }
        Ok(pairs)
    }

    /// A row and several others, which are compared as the first one is.
    fn row_in_rows(&mut self, row: &[Expr], items: &[Expr]) -> SqlResult<Vec<Sql>> {
        let mut columns = Vec::new();
        for (at, value) in row.iter().enumerate() {
            let others = items.iter().map(|item| &operands(item)[at]);
            let mut column = Vec::new();
            for part in std::iter::once(value).chain(others) {
                column.push(self.operand(part)?);
            }
            column = column.iter().map(|item| beside_date(item, &column[0])).collect();
            columns.push(column);
        }
        let mut parts = Vec::new();
        for item in 1..=items.len() {
            let of_left = &mut |binder: &mut Self, op, at: usize| {
                let left: &Typed = &columns[at][0];
                let right = binder.like_left(left, columns[at][item].clone());
                binder.compare_values(op, left, &right).map(|test| test.sql())
            };
            parts.push(self.compare_rows(BinaryOp::Equal, row.len(), of_left)?.sql());
        }
        Ok(parts)
    }

    /// `x IN (SELECT …)`, `(a, b) IN (SELECT …)`.
    pub(crate) fn in_query(&mut self, value: &Expr, query: &Query, not: bool) -> SqlResult<Typed> {
        no_limit(query)?;
        // A row that is a subquery's is read first.
        let mut row = None;
        let values: Vec<Typed> = match &value.kind {
            ExprKind::Subquery(query) if gives_a_row(value) => {
                let selected = self.subquery(query)?;
                let alias = self.new_alias("s");
                let column = |(n, meta)| Typed::column(&alias, n, meta);
                let values = selected.columns.iter().enumerate().map(column).collect();
                row = Some(sql!("({}) AS {}", selected.sql, &alias));
                values
            }
            _ => operands(value).iter().map(|item| self.operand(item)).collect::<SqlResult<Vec<_>>>()?,
        };
        let selected = self.subquery(query)?;
        if selected.columns.len() != values.len() {
            return Err(SqlError::operand_columns(values.len()));
        }
        let alias = self.new_alias("s");
        let (mut left, mut right, mut as_they_are) = (Vec::new(), Vec::new(), true);
        for (n, (value, column)) in values.iter().zip(&selected.columns).enumerate() {
            let is_column = !column.org_name.is_empty();
            let mut other = Typed::column(&alias, n, column);
            self.check_texts(&[value, &other], "=")?;
            let one = quietly(value, &other);
            if is_column && is_plain_text(&other) && class(&value.ty).is_number() {
                let ours = if is_long(value) { "whole_num" } else { "my_num" };
                let number = sql!("{}({}{})", ours, other.sql(), overlooked(&other.ty, is_column));
                other = Typed::new(number, ColumnType::DOUBLE);
            }
            let own = other.sql();
            let (mut l, r) = self.comparable(&one, &other)?;
            if selected.sql.collates() && l.last_collation().is_none() {
                // One that is named within the query would count here.
                l = l.collate(one.implied_collation().unwrap_or("BINARY"));
            }
            as_they_are &= n == 0 && other.is_column() && r == own;
            left.push(l);
            right.push(r);
        }
        let not = if not { "NOT " } else { "" };
        let list = match as_they_are {
            true => selected.sql,
            false => sql!("SELECT {} FROM ({}) AS {}", Sql::join(right, ","), selected.sql, alias),
        };
        let test = sql!("(({}) {}IN ({}))", Sql::join(left, ","), not, list);
        let test = match row {
            Some(row) => sql!("(SELECT only_row({}) FROM {})", test, row),
            None => test,
        };
        Ok(Typed::new(test, ColumnType::BIGINT))
    }

    /// `x op ALL (SELECT …)`, `x op ANY (SELECT …)`.
    pub(crate) fn quantified(
        &mut self,
        op: BinaryOp,
        value: &Expr,
        all: bool,
        query: &Query,
    ) -> SqlResult<Typed> {
        match (op, all) {
            (BinaryOp::Equal, false) => return self.in_query(value, query, false),
            (BinaryOp::NotEqual, true) => return self.in_query(value, query, true),
            _ => {}
        }
        no_limit(query)?;
        let left = self.operand(value)?;
        let selected = self.subquery(query)?;
        let [column] = selected.columns.as_slice() else { return Err(SqlError::operand_columns(1)) };
        let alias = self.new_alias("s");
        let mut other = Typed::column(&alias, 0, column);
        let held = other.coercibility;
        if class(&left.ty).is_number() && !class(&other.ty).is_number() {
            other = quietly(&other, &left).number();
        }
        // The least or the greatest decides, so that `x` stays outside: it may be an aggregate of the query around.
        let collation = match (class(&left.ty), class(&other.ty)) {
            (Class::Text, Class::Text) => {
                Sql::collation(self.common_collation(&[&left, &other]).sqlite_name())
            }
            _ => collate_suffix(&other),
        };
        let rows = sql!("FROM ({}) AS {}", selected.sql, &alias);
        let mut compare = |op: BinaryOp, extreme: &'static str| {
            let sql = sql!("(SELECT {}({}{}) {})", extreme, other.sql(), &collation, &rows);
            let extreme =
                Typed::of(Node::Query { sql, reads: true }, other.ty.clone()).with_coercibility(held);
            self.compare_values(op, &left, &extreme).map(|test| test.sql())
        };
        let test = match op {
            BinaryOp::Less | BinaryOp::LessEqual => compare(op, if all { "min" } else { "max" })?,
            BinaryOp::Greater | BinaryOp::GreaterEqual => compare(op, if all { "max" } else { "min" })?,
            BinaryOp::Equal => sql!("({} AND {})", compare(op, "min")?, compare(op, "max")?),
            BinaryOp::NotEqual => sql!("({} OR {})", compare(op, "min")?, compare(op, "max")?),
            _ => return Err(SqlError::syntax(if all { "ALL" } else { "ANY" }, 1)),
        };
        let count = sql!("SELECT CASE count(*) WHEN 0 THEN 0 WHEN count({}.c0) THEN 1 END {}", alias, rows);
        let sql = sql!("quantified({},{},({}))", u8::from(all), test, count);
        Ok(Typed::new(sql, ColumnType::BIGINT))
    }
}

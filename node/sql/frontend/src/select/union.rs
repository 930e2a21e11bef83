//! UNION, INTERSECT and EXCEPT, and VALUES.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, LobKind, flags};

use super::super::aggregates::looks_at_rows;
use super::super::ast::{Body, Expr, ExprKind, OrderItem, Query, SetOp};
use super::super::binder::Binder;
use super::super::scope::{Scope, ScopeTable};
use super::super::sql::{Sql, sql};
use super::super::typed::{Typed, coercibility_of};
use super::super::typing::{Class, class, collate};
use super::order::{direction, misplaced_aggregate, order_clause, order_term};
use super::{Around, Selected, Wanted};

/// Most queries that SQLite takes in one (500), but for those around it.
const COMPOUND_MAX: usize = 400;

/// A query of several.
struct Part {
    sql: Sql,
    columns: Vec<ColumnMeta>,
    /// What they are in it: quotients have all digits there, which only a text shows.
    own: Vec<ColumnMeta>,
}

/// The columns of a query, each in the collation in which it is compared, and with its name if `named`.
fn own_columns(alias: &str, columns: &[ColumnMeta], named: bool) -> Sql {
    let column = |(n, column): (usize, &ColumnMeta)| {
        let own = sql!("{}.c{}{}", alias, n, collate(&column.ty));
        if named { sql!("{} AS c{}", own, n) } else { own }
    };
    Sql::join(columns.iter().enumerate().map(column), ",")
}

fn value_of(column: &ColumnMeta) -> Typed {
    Typed::new(Sql::default(), column.ty.clone()).with_coercibility(coercibility_of(column))
}

impl Binder<'_> {
    pub(crate) fn body(&mut self, body: &Body, compared: bool, wanted: Wanted) -> SqlResult<Selected> {
        match body {
            Body::Select(select) => self.select(select, Around { compared, wanted, ..Around::default() }),
            Body::Nested(query) => {
                let selected = self.query(query, wanted)?;
                let sql = sql!("SELECT * FROM ({}) AS {}", selected.sql, self.new_alias("u"));
                Ok(Selected { sql, ..selected })
            }
            Body::Values(rows) => self.values(rows),
            Body::Set { op: SetOp::Union, all: false, .. } => {
                // SQLite's own UNION sorts, where MySQL gives rows as they come.
                let Selected { sql, columns, .. } = self.union(body, true)?;
                let alias = self.new_alias("u");
                let own = own_columns(&alias, &columns, true);
                Ok(Selected::of(sql!("SELECT DISTINCT {} FROM ({}) AS {}", own, sql, alias), columns))
            }
            Body::Set { op: SetOp::Union, all: true, .. } => self.union(body, compared),
            Body::Set { op, all, left, right } => {
                let parts = vec![self.part(left, true, false)?, self.part(right, true, true)?];
                let (sides, columns) = self.alike(parts)?;
                let word = if *op == SetOp::Intersect { " INTERSECT " } else { " EXCEPT " };
                if !*all {
                    return Ok(Selected::of(Sql::join(sides, word), columns));
                }
                let sides = sides.iter().map(|side| self.numbered(side, &columns)).collect::<Vec<_>>();
                let names = Sql::join((0..columns.len()).map(|n| sql!("c{}", n)), ",");
                let alias = self.new_alias("u");
                let sql = sql!("SELECT {} FROM ({}) AS {}", names, Sql::join(sides, word), alias);
                Ok(Selected::of(sql, columns))
            }
        }
    }

    /// The rows of all that UNION puts together. `distinct`: equal ones will be one, so those within need not be.
    fn union(&mut self, body: &Body, distinct: bool) -> SqlResult<Selected> {
        let (mut first, mut others) = (body, Vec::new());
        while let Body::Set { op: SetOp::Union, all, left, right } = first
            && (others.is_empty() || distinct || *all)
        {
            others.push(&**right);
            first = left;
        }
        let mut parts = vec![self.part(first, distinct, false)?];
        for other in others.into_iter().rev() {
            parts.push(self.part(other, distinct, true)?);
        }
        let (typed, columns) = self.alike(parts)?;
        Ok(Selected::of(self.all_of(typed), columns))
    }

    /// One of the queries.
    fn part(&mut self, body: &Body, compared: bool, nested: bool) -> SqlResult<Part> {
        let wanted = Wanted { all_digits: matches!(body, Body::Select(_)), ..Wanted::default() };
        let uses = self.assignments.uses;
        let mut selected = match nested {
            true => self.in_parentheses(body, compared, wanted)?,
            false => self.body(body, compared, wanted)?,
        };
        if self.assignments.uses > uses {
            selected.sql = self.materialized(&selected.sql);
        }
        let mut own = selected.columns.clone();
        for column in own.iter_mut().filter(|_| selected.all_digits) {
            if let ColumnType::Decimal { scale, .. } = &mut column.ty {
                *scale = u8::MAX;
            }
        }
        Ok(Part { sql: selected.sql, columns: selected.columns, own })
    }

    /// 1271 if texts of the same column hold to different collations.
    fn check_union(&self, columns: &[ColumnMeta], others: &[ColumnMeta]) -> SqlResult<()> {
        for (one, other) in columns.iter().zip(others) {
            self.agreed_collation(&[value_of(one), value_of(other)], "UNION", true)
                .map_err(|_| SqlError::cant_aggregate_ncollations())?;
        }
        Ok(())
    }

    /// The rows of all queries.
    fn all_of(&mut self, mut queries: Vec<Sql>) -> Sql {
        while queries.len() > COMPOUND_MAX {
            let part = |part: &[Sql]| {
                let all = Sql::join(part.iter().cloned(), " UNION ALL ");
                sql!("SELECT * FROM ({}) AS {}", all, self.new_alias("u"))
            };
            queries = queries.chunks(COMPOUND_MAX).map(part).collect();
        }
        Sql::join(queries, " UNION ALL ")
    }

    /// What stands to the right of UNION and the like.
    fn in_parentheses(&mut self, body: &Body, compared: bool, wanted: Wanted) -> SqlResult<Selected> {
        let selected = self.body(body, compared, wanted)?;
        if !matches!(body, Body::Set { .. }) {
            return Ok(selected);
        }
        let sql = sql!("SELECT * FROM ({}) AS {}", selected.sql, self.new_alias("u"));
        Ok(Selected { sql, ..selected })
    }

    /// The queries with their columns in the same types, and those.
    fn alike(&mut self, parts: Vec<Part>) -> SqlResult<(Vec<Sql>, Vec<ColumnMeta>)> {
        let mut columns = parts[0].columns.clone();
        for Part { columns: others, .. } in &parts[1..] {
            if others.len() != columns.len() {
                return Err(SqlError::wrong_number_of_columns_in_select());
            }
            self.check_union(&columns, others)?;
            columns = self.union_columns(&columns, others);
        }
        let typed = parts.into_iter().map(|part| self.in_types(part.sql, &part.own, &columns)).collect();
        Ok((typed, columns))
    }

    /// Rows with the number of each among its equals: so none is equal to another.
    fn numbered(&mut self, rows: &Sql, columns: &[ColumnMeta]) -> Sql {
        let alias = self.new_alias("u");
        let (shown, own) = (own_columns(&alias, columns, true), own_columns(&alias, columns, false));
        let number = sql!("row_number() OVER (PARTITION BY {}) AS number", own);
        sql!("SELECT {},{} FROM ({}) AS {}", shown, number, rows, alias)
    }

    fn union_columns(&self, left: &[ColumnMeta], right: &[ColumnMeta]) -> Vec<ColumnMeta> {
        let column = |(l, r): (&ColumnMeta, &ColumnMeta)| {
            let [a, b] = [l, r].map(value_of);
            let mut meta = ColumnMeta::expression(l.name.clone(), self.unify(&[&a, &b]));
            match &mut meta.ty {
                ColumnType::Int { width: width @ Some(_), unsigned: false, .. } => *width = None,
                // A column made of it has room for the longest, whatever its characters.
                ColumnType::Text { collation, .. } if l.ty != r.ty => {
                    let length = u64::from(a.characters().max(b.characters()));
                    let kind = LobKind::of_bytes(length * u64::from(collation.character_bytes()));
                    meta.stored_type = Some(ColumnType::Text { kind, collation: *collation });
                }
                ColumnType::Blob(_) if l.ty != r.ty => {
                    let length = a.characters().max(b.characters());
                    meta.stored_type = Some(ColumnType::Blob(LobKind::of_bytes(length.into())));
                }
                _ => {}
            }
            let held = Typed::new(Sql::default(), meta.ty.clone()).with_coercibility_of(&[a, b]);
            meta.coercibility = Some(held.coercibility);
            meta.flags |= l.flags & r.flags & flags::NOT_NULL;
            meta
        };
        left.iter().zip(right).map(column).collect()
    }

    /// A query with its columns brought into the form that others have.
    pub(crate) fn in_types(&mut self, rows: Sql, columns: &[ColumnMeta], wanted: &[ColumnMeta]) -> Sql {
        let alias = self.new_alias("u");
        let mut same = true;
        let mut forms = Vec::new();
        for (n, (column, ty)) in columns.iter().zip(wanted.iter().map(|w| &w.ty)).enumerate() {
            let mut value = Typed::column(&alias, n, column);
            if let ColumnType::Bit(_) = column.ty {
                // Of a BIT a text beside it makes a number.
                value.ty = ColumnType::BIGINT_UNSIGNED;
            }
            let mut form = value.in_type(ty);
            let from = class(&column.ty);
            same &= form == value.sql() && (from == class(ty) || from == Class::Null);
            if let (ColumnType::Decimal { scale: u8::MAX, .. }, Class::Text) = (&column.ty, class(ty)) {
                // As much as there would be room for with the digits that are shown.
                (form, same) = (sql!("substr({},1,{})", form, column.ty.protocol_length()), false);
            }
            forms.push(sql!("{}{} AS c{}", form, collate(ty), n));
        }
        match same {
            true => rows,
            false => sql!("SELECT {} FROM ({}) AS {}", Sql::join(forms, ","), rows, alias),
        }
    }

    fn values(&mut self, rows: &[Vec<Expr>]) -> SqlResult<Selected> {
        let mut typed_rows = Vec::new();
        for (n, row) in rows.iter().enumerate() {
            if row.len() != rows[0].len() {
                return Err(SqlError::column_count(n + 1));
            }
            typed_rows.push(row.iter().map(|e| self.expr(e)).collect::<SqlResult<Vec<_>>>()?);
        }
        let mut columns = Vec::new();
        for at in 0..rows[0].len() {
            let cells: Vec<&Typed> = typed_rows.iter().map(|r| &r[at]).collect();
            columns.push(ColumnMeta::expression(format!("column_{at}"), self.unify(&cells)));
        }
        let mut selects = Vec::new();
        for row in &typed_rows {
            let cell = |(n, (cell, column)): (usize, (&Typed, &ColumnMeta))| {
                sql!("{} AS c{}", cell.in_type(&column.ty), n)
            };
            selects.push(sql!("SELECT {}", Sql::join(row.iter().zip(&columns).enumerate().map(cell), ",")));
        }
        Ok(Selected::of(self.all_of(selects), columns))
    }

    /// ORDER BY and LIMIT around a UNION, or around what stands in parentheses.
    pub(super) fn ordered_union(&mut self, union: Selected, query: &Query) -> SqlResult<Selected> {
        let Selected { sql: rows, columns, .. } = union;
        let place_of = |item: &OrderItem| match &item.expr.kind {
            ExprKind::Int(n) => usize::try_from(*n).ok().filter(|n| (1..=columns.len()).contains(n)),
            ExprKind::Column { qualifier, name } if qualifier.is_empty() => {
                columns.iter().position(|c| c.name.eq_ignore_ascii_case(name)).map(|n| n + 1)
            }
            _ => None,
        };
        for item in &query.order_by {
            match &item.expr.kind {
                ExprKind::Int(n) if place_of(item).is_none() => {
                    return Err(SqlError::unknown_column(n.to_string(), "order clause"));
                }
                ExprKind::Column { qualifier, .. }
                    if !qualifier.is_empty() && !matches!(query.body, Body::Select(_)) =>
                {
                    let table = qualifier.join(".");
                    let why = "from one of the SELECTs cannot be used in global ORDER clause";
                    return Err(SqlError::tablename_not_allowed_here(&table, why));
                }
                _ => {}
            }
        }
        let nested = matches!(query.body, Body::Nested(_) | Body::Values(_));
        let places: Option<Vec<usize>> = query.order_by.iter().map(place_of).collect();
        if let Some(places) = places.filter(|_| !nested) {
            let term = |(place, item): (&usize, &OrderItem)| {
                sql!("{}{}{}", *place, collate(&columns[place - 1].ty), direction(item))
            };
            let order = order_clause(places.iter().zip(&query.order_by).map(term).collect());
            let limit = self.limit(query.limit.as_ref())?.clause();
            return Ok(Selected::of(sql!("{}{}{}", rows, order, limit), columns));
        }
        let alias = self.new_alias("u");
        let mut scope = Scope::new();
        scope.place = "order clause";
        scope.push(ScopeTable::derived("", &alias, &columns));
        self.scopes.push(scope);
        let mut terms = Vec::new();
        for item in &query.order_by {
            let value = match &item.expr.kind {
                ExprKind::Int(n) if (1..=columns.len() as u64).contains(n) => {
                    let at = *n as usize - 1;
                    Typed::column(&alias, at, &columns[at])
                }
                _ => self.expr(&item.expr)?,
            };
            if self.has_aggregates() || looks_at_rows(&item.expr) {
                return Err(misplaced_aggregate(3028, terms.len(), "a UNION, EXCEPT or INTERSECT"));
            }
            terms.push(order_term(&value, item));
        }
        self.scopes.pop();
        let limit = self.limit(query.limit.as_ref())?.clause();
        let sql = sql!("SELECT * FROM ({}) AS {}{}{}", rows, alias, order_clause(terms), limit);
        Ok(Selected::of(sql, columns))
    }
}

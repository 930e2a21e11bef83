//! WITH: common table expressions, and those that name themselves.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, IntKind, flags};

use super::aggregates::looks_at_rows;
use super::ast::{Body, Cte, Item, JoinKind, Query, Select, SetOp, TableRef, With};
use super::binder::{Binder, NamedQuery};
use super::columns::rename;
use super::select::{Around, Depends, Recursion, Selected, Wanted, simple};
use super::sql::{Sql, quote_text, sql};
use super::typed::Typed;
use super::typing::text_length;

impl Binder<'_> {
    /// `WITH name(c0, …) AS (…), `.
    pub(crate) fn with_clause(&mut self, with: &With) -> SqlResult<Sql> {
        if with.queries.is_empty() {
            return Ok(Sql::default());
        }
        let mut parts = Vec::new();
        for cte in &with.queries {
            let alias = self.new_alias("w");
            let scopes = std::mem::take(&mut self.scopes);
            let recursive = with.recursive && reads(&cte.query.body, &cte.name);
            let uses = self.assignments.uses;
            let selected = match recursive {
                true => self.nested_query(false, |binder| binder.recursive(cte, &alias))?,
                false if with.recursive && is_in_subquery(&cte.query.body, &cte.name) => {
                    return Err(read_twice(&cte.name));
                }
                false => self.derived_query(&cte.query, Wanted::default())?,
            };
            self.scopes = scopes;
            let columns = rename(selected.columns, &cte.columns)?;
            let names = Sql::join((0..columns.len()).map(|n| sql!("c{}", n)), ",");
            let level = if recursive { ",level" } else { "" };
            // All references share one evaluation of its assignments.
            let once = if self.assignments.uses > uses { "MATERIALIZED " } else { "" };
            parts.push(sql!("{}({}{}) AS {}({})", &alias, names, level, once, selected.sql));
            self.named.retain(|n| n.sql != alias);
            let (name, depends) = (cte.name.clone(), selected.depends);
            self.named.push(NamedQuery { name, sql: alias, columns, depends, read: 0 });
        }
        let word = if with.recursive { "WITH RECURSIVE" } else { "WITH" };
        Ok(sql!("{} {} ", word, Sql::join(parts, ", ")))
    }

    /// A recursive common table expression. Its last column, `level`, counts the steps, so that one without an
    /// end has one: see `next_level`. All levels are equal to SQLite, or UNION would find no row twice.
    fn recursive(&mut self, cte: &Cte, alias: &str) -> SqlResult<Selected> {
        let name = &cte.name;
        // What comes first does not name it.
        let (mut first, mut steps) = (&cte.query.body, Vec::new());
        while let Body::Set { op: SetOp::Union, all, left, right } = first
            && (reads(left, name) || reads(right, name))
        {
            steps.push((*all, &**right));
            first = left;
        }
        if !matches!(cte.query.body, Body::Set { .. }) {
            return Err(refused(3573, name, "should contain a UNION"));
        }
        if steps.is_empty() || reads(first, name) {
            let why =
                "should have one or more non-recursive query blocks followed by one or more recursive ones";
            return Err(refused(3574, name, why));
        }
        if !cte.query.order_by.is_empty() {
            return Err(SqlError::unsupported("ORDER BY over UNION in recursive Common Table Expression"));
        }
        let own = self.with_clause(&cte.query.with)?;
        let first = self.body(first, false, Wanted::default())?;
        let mut columns = rename(first.columns, &cte.columns)?;
        for column in &mut columns {
            column.flags &= !flags::NOT_NULL;
        }
        let (sql, depends) = (alias.to_owned(), Depends::new());
        self.named.push(NamedQuery { name: name.clone(), sql, columns: columns.clone(), depends, read: 0 });
        let mut parts = vec![self.first_level(first.sql, &columns)];
        for (all, step) in steps.into_iter().rev() {
            let step = self.step(step, name, alias, &columns)?;
            parts.push(sql!(" UNION {}{}", if all { "ALL " } else { "" }, step));
        }
        let limit = self.limit(cte.query.limit.as_ref())?.clause();
        Ok(Selected::of(sql!("{}{}{}", own, Sql::join(parts, ""), limit), columns))
    }

    /// The rows that follow from those of the step before.
    fn step(&mut self, body: &Body, name: &str, alias: &str, columns: &[ColumnMeta]) -> SqlResult<Sql> {
        check_step(body, name)?;
        let times_read = |binder: &Self| binder.named.iter().find(|n| n.sql == alias).map_or(0, |n| n.read);
        let before = times_read(self);
        let recursion = Some(Recursion { named_query: alias, columns });
        let selected = match simple(body) {
            Some(select) => self.select(select, Around { recursion, ..Around::default() })?,
            // SQLite takes no recursion within anything else.
            None => {
                let selected = self.body(body, false, Wanted::default())?;
                let rows = self.in_types(selected.sql.clone(), &selected.columns, columns);
                Selected { sql: self.first_level(rows, columns), follows: false, ..selected }
            }
        };
        if selected.columns.len() != columns.len() {
            return Err(SqlError::wrong_number_of_columns_in_select());
        }
        if times_read(self) - before > usize::from(selected.follows) {
            return Err(read_twice(name));
        }
        Ok(selected.sql)
    }

    /// Rows that a recursion begins with.
    fn first_level(&mut self, rows: Sql, columns: &[ColumnMeta]) -> Sql {
        let alias = self.new_alias("u");
        let column = |(n, column): (usize, &ColumnMeta)| {
            sql!("{}.c{}{} AS c{},", &alias, n, Sql::collation(column.ty.sqlite_collation()), n)
        };
        let columns = Sql::join(columns.iter().enumerate().map(column), "");
        sql!("SELECT {}'1'{} AS level FROM ({}) AS {}", columns, Sql::collation("same"), rows, alias)
    }

    /// The level of a row that is made from one of the common table expression; `None` if none is read.
    pub(super) fn next_level(&self, named_query: &str) -> Option<Sql> {
        let mut from =
            self.scope().tables.iter().filter(|table| table.named_query.as_deref() == Some(named_query));
        from.next().map(|table| sql!("next_level({}.level) AS level", &table.sql))
    }
}

impl Typed {
    /// What a step gives a column: that is as long as the first part has made it.
    pub(super) fn in_column(&self, column: &ColumnMeta) -> Sql {
        let sql = self.in_type(&column.ty);
        match column.ty {
            ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. }
                if text_length(&self.ty) > length =>
            {
                sql!("in_length({},{},{})", sql, length, quote_text(&column.name))
            }
            ColumnType::Int { kind, unsigned, .. } if kind != IntKind::Big && self.ty != column.ty => {
                let (low, high) = kind.range(unsigned);
                sql!("in_range({},{},{},{})", sql, low, high, quote_text(&column.name))
            }
            _ => sql,
        }
    }
}

/// 3577.
fn read_twice(name: &str) -> SqlError {
    of_step(3577, name, "must be referenced only once, and not in any subquery")
}

fn of_step(code: u16, name: &str, why: &str) -> SqlError {
    let of = format!("In recursive query block of Recursive Common Table Expression '{name}'");
    SqlError::new(code, format!("{of}, the recursive table {why}"))
}

/// Refuses what MySQL has in no step of a recursion.
fn check_step(body: &Body, name: &str) -> SqlResult<()> {
    let select = match body {
        Body::Select(select) if !select.distinct => select,
        Body::Nested(query) if query.is_bare() => return check_step(&query.body, name),
        Body::Set { left, right, .. } => {
            return check_step(left, name).and_then(|()| check_step(right, name));
        }
        Body::Values(_) => return Ok(()),
        Body::Select(_) | Body::Nested(_) => {
            let what =
                "ORDER BY / LIMIT / SELECT DISTINCT in recursive query block of Common Table Expression";
            return Err(SqlError::unsupported(what));
        }
    };
    let items = select.items.iter().filter_map(Item::expr);
    if !select.group_by.is_empty() || items.chain(&select.having).any(looks_at_rows) {
        let why = "can contain neither aggregation nor window functions in recursive query block";
        return Err(refused(3575, name, why));
    }
    if select.from.as_ref().is_some_and(|from| is_optional(from, name)) {
        let why = "must neither be in the right argument of a LEFT JOIN, nor be forced to be non-first with join order hints";
        return Err(of_step(3576, name, why));
    }
    Ok(())
}

/// Whether a join may have no row of what has this name.
fn is_optional(from: &TableRef, name: &str) -> bool {
    let TableRef::Join { left, right, kind, .. } = from else { return false };
    let optional = match kind {
        JoinKind::Left => is_in(right, name),
        JoinKind::Right => is_in(left, name),
        JoinKind::Inner => false,
    };
    optional || is_optional(left, name) || is_optional(right, name)
}

fn refused(code: u16, name: &str, why: &str) -> SqlError {
    SqlError::new(code, format!("Recursive Common Table Expression '{name}' {why}"))
}

/// Whether one of the SELECTs that a query is put together of is that.
fn any_select(body: &Body, is: &dyn Fn(&Select) -> bool) -> bool {
    match body {
        Body::Select(select) => is(select),
        Body::Nested(query) => any_select(&query.body, is),
        Body::Set { left, right, .. } => any_select(left, is) || any_select(right, is),
        Body::Values(_) => false,
    }
}

/// Whether a query reads from what has this name.
fn reads(body: &Body, name: &str) -> bool {
    any_select(body, &|select| select.from.as_ref().is_some_and(|from| is_in(from, name)))
}

/// Whether a subquery in an expression reads from what has this name.
fn is_in_subquery(body: &Body, name: &str) -> bool {
    let found = |query: &Query| reads(&query.body, name) || is_in_subquery(&query.body, name);
    any_select(body, &|select| select.exprs().any(|expr| expr.has(|part| part.query().is_some_and(found))))
}

fn is_in(from: &TableRef, name: &str) -> bool {
    match from {
        TableRef::Table { name: table, .. } => {
            table.database.is_none() && table.name.eq_ignore_ascii_case(name)
        }
        TableRef::Derived { query, .. } => reads(&query.body, name),
        TableRef::Join { left, right, .. } => is_in(left, name) || is_in(right, name),
        TableRef::JsonTable { .. } => false,
    }
}

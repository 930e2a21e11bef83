//! Binding of WITH clauses, including recursive common table expressions.

use node_error_codes::{
    ER_CTE_RECURSIVE_FORBIDDEN_JOIN_ORDER, ER_CTE_RECURSIVE_FORBIDS_AGGREGATION,
    ER_CTE_RECURSIVE_REQUIRES_NONRECURSIVE_FIRST, ER_CTE_RECURSIVE_REQUIRES_SINGLE_REFERENCE,
    ER_CTE_RECURSIVE_REQUIRES_UNION,
};
use node_sql_parser::ast::{
    Cte, JoinKind, QualifiedName, Query, QueryBody, Select, SelectListItem, SetOp, TableRef, WithClause,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnMeta, ColumnType, IntKind, flags};

use super::select::{
    BoundQuery, ColumnDependencies, RecursiveMember, SelectContext, SelectOptions, as_simple_select,
};
use crate::binder::{Binder, BoundCte};
use crate::ddl::columns::apply_column_names;
use crate::dml::assignment::column_argument;
use crate::expression::aggregates::has_aggregate_or_window;
use crate::expression::type_rules::{TypeClass, max_char_length, type_class};
use crate::expression::typed_expr::TypedExpr;
use crate::scope::is_boolean_column;
use crate::sql::{Sql, quote_text, sql};

impl Binder<'_> {
    /// Binds a WITH clause, brings its CTEs into scope, and returns `WITH name(c0, …) AS (…) `.
    pub(crate) fn bind_with_clause(&mut self, with: &WithClause) -> SqlResult<Sql> {
        if with.queries.is_empty() {
            return Ok(Sql::default());
        }
        let mut parts = Vec::new();
        for cte in &with.queries {
            let alias = self.new_alias("w");
            let scopes = self.scopes.clone();
            let recursive = with.recursive && self.reads_table(&cte.query.body, &cte.name);
            let (uses, calls) = (self.assignments.uses, self.volatility.builtin_calls);
            let outer_tables = std::mem::take(&mut self.output.tables);
            let selected = match recursive {
                true => self.bind_nested_query(false, |binder| binder.bind_recursive_cte(cte, &alias))?,
                false if with.recursive && self.subquery_reads_table(&cte.query.body, &cte.name) => {
                    return Err(multiple_references_error(&cte.name));
                }
                false => self.bind_derived_query(&cte.query, SelectOptions::default())?,
            };
            let tables = std::mem::replace(&mut self.output.tables, outer_tables);
            self.scopes = scopes;
            let columns = apply_column_names(selected.columns, &cte.columns)?;
            let utc_names = selected.utc_columns.iter().map(|column| sql!("u{}", column.ordinal));
            let names = Sql::join((0..columns.len()).map(|n| sql!("c{}", n)).chain(utc_names), ",");
            let level = if recursive { ",level" } else { "" };
            // Materialize a CTE that assigns variables or calls RAND() or UUID(), so that all references
            // share one evaluation.
            let materialized = if self.assignments.uses > uses || self.volatility.builtin_calls > calls {
                "MATERIALIZED "
            } else {
                ""
            };
            parts.push(sql!("{}({}{}) AS {}({})", &alias, names, level, materialized, selected.sql));
            self.ctes.retain(|n| n.sql != alias);
            let (name, depends) = (cte.name.clone(), selected.column_dependencies);
            self.ctes.push(BoundCte {
                name,
                sql: alias,
                columns,
                dependencies: depends,
                utc_columns: selected.utc_columns,
                tables,
                reference_count: 0,
            });
        }
        let word = if with.recursive { "WITH RECURSIVE" } else { "WITH" };
        Ok(sql!("{} {} ", word, Sql::join(parts, ", ")))
    }

    /// Returns the position of the CTE that a table name refers to.
    pub(crate) fn find_cte(&self, name: &QualifiedName) -> Option<usize> {
        self.ctes.iter().rposition(|cte| self.refers_to_cte(name, &cte.name))
    }

    /// Unlike in MySQL, the name may differ in case, unless it is exactly that of a table or another CTE.
    fn refers_to_cte(&self, table: &QualifiedName, cte: &str) -> bool {
        let is_exactly = |cte: &str| table.name == fold_name(cte.to_owned());
        let is_taken =
            || self.ctes.iter().any(|other| is_exactly(&other.name)) || self.resolve_table(table).is_ok();
        table.database.is_none() && (is_exactly(cte) || table.name.eq_ignore_ascii_case(cte) && !is_taken())
    }

    /// Binds a recursive CTE. An extra last column, `level`, counts iterations so that runaway recursion can
    /// be stopped; see `next_level`. That column has a collation under which all values are equal, so that
    /// UNION still removes duplicate rows from different iterations.
    fn bind_recursive_cte(&mut self, cte: &Cte, alias: &str) -> SqlResult<BoundQuery> {
        let (name, query) = (&cte.name, cte.query.without_parentheses());
        // Separate the anchor, which does not reference the CTE, from the recursive members.
        let (mut first, mut steps) = (&query.body, Vec::new());
        while let QueryBody::Set { op: SetOp::Union, all, left, right } = first
            && (self.reads_table(left, name) || self.reads_table(right, name))
        {
            // A UNION DISTINCT also applies to the members before it.
            let last_is_all = steps.first().map_or(*all, |(all, _)| *all);
            if last_is_all && !all {
                return Err(SqlError::unsupported(
                    "recursive query blocks with UNION DISTINCT then UNION ALL, in recursive Common Table Expression",
                ));
            }
            steps.push((last_is_all, &**right));
            first = left;
        }
        if !matches!(query.body, QueryBody::Set { .. }) {
            return Err(recursive_cte_error(ER_CTE_RECURSIVE_REQUIRES_UNION, name, "should contain a UNION"));
        }
        if steps.is_empty() || self.reads_table(first, name) {
            let reason =
                "should have one or more non-recursive query blocks followed by one or more recursive ones";
            return Err(recursive_cte_error(ER_CTE_RECURSIVE_REQUIRES_NONRECURSIVE_FIRST, name, reason));
        }
        if !query.order_by.is_empty() {
            return Err(SqlError::unsupported("ORDER BY over UNION in recursive Common Table Expression"));
        }
        let own = self.bind_with_clause(&query.with)?;
        let first = self.bind_query_body(first, false, SelectOptions::default())?;
        let mut columns = apply_column_names(first.columns, &cte.columns)?;
        for column in &mut columns {
            column.flags &= !flags::NOT_NULL;
            column.is_constant = false;
            // As in any UNION, a TINYINT(1) column loses its display width.
            if is_boolean_column(column) {
                let ty =
                    ColumnType::Int { kind: IntKind::Tiny, unsigned: column.ty.is_unsigned(), width: None };
                *column = ColumnMeta::expression(column.name.clone(), ty);
            }
        }
        let (sql, depends) = (alias.to_owned(), ColumnDependencies::new());
        self.ctes.push(BoundCte {
            name: name.clone(),
            sql,
            columns: columns.clone(),
            dependencies: depends,
            utc_columns: Vec::new(),
            tables: Vec::new(),
            reference_count: 0,
        });
        let mut parts = vec![self.with_initial_recursion_level(first.sql, &columns)];
        for (all, step) in steps.into_iter().rev() {
            let step = self.bind_recursive_member(step, name, alias, &columns)?;
            parts.push(sql!(" UNION {}{}", if all { "ALL " } else { "" }, step));
        }
        let limit = self.bind_limit(query.limit.as_ref())?.clause();
        Ok(BoundQuery::new(sql!("{}{}{}", own, Sql::join(parts, ""), limit), columns))
    }

    /// Binds a recursive member, which computes rows from those of the previous iteration.
    fn bind_recursive_member(
        &mut self,
        body: &QueryBody,
        name: &str,
        alias: &str,
        columns: &[ColumnMeta],
    ) -> SqlResult<Sql> {
        self.check_recursive_member(body, name)?;
        let reference_count =
            |binder: &Self| binder.ctes.iter().find(|n| n.sql == alias).map_or(0, |n| n.reference_count);
        let before = reference_count(self);
        let recursion = Some(RecursiveMember { cte_name: alias, columns });
        let selected = match as_simple_select(body) {
            Some(select) => {
                self.bind_select(select, SelectContext { recursion, ..SelectContext::default() })?
            }
            // SQLite allows the recursive reference only in a simple SELECT.
            None => {
                let selected = self.bind_query_body(body, false, SelectOptions::default())?;
                let rows = self.coerce_query_columns(selected.sql.clone(), &selected.columns, columns);
                BoundQuery {
                    sql: self.with_initial_recursion_level(rows, columns),
                    reads_recursive_cte: false,
                    ..selected
                }
            }
        };
        if selected.columns.len() != columns.len() {
            return Err(SqlError::wrong_number_of_columns_in_select());
        }
        if reference_count(self) - before > usize::from(selected.reads_recursive_cte) {
            return Err(multiple_references_error(name));
        }
        Ok(selected.sql)
    }

    /// Adds the iteration counter column `level`, with value 1, to the rows of a recursive CTE's anchor.
    fn with_initial_recursion_level(&mut self, rows: Sql, columns: &[ColumnMeta]) -> Sql {
        let alias = self.new_alias("u");
        let column = |(n, column): (usize, &ColumnMeta)| {
            let collation = if column.ty == ColumnType::Json { "json" } else { column.ty.sqlite_collation() };
            sql!("{}.c{}{} AS c{},", &alias, n, Sql::collation(collation), n)
        };
        let columns = Sql::join(columns.iter().enumerate().map(column), "");
        sql!("SELECT {}'1'{} AS level FROM ({}) AS {}", columns, Sql::collation("same"), rows, alias)
    }

    /// Returns the SQL of the iteration counter `level` for a recursive member of a CTE, or `None` if the
    /// current query does not read the CTE.
    pub(crate) fn next_level(&self, cte_name: &str) -> Option<Sql> {
        let mut from = self.scope().tables.iter().filter(|table| table.cte_name.as_deref() == Some(cte_name));
        from.next().map(|table| sql!("next_level({}.level) AS level", &table.sql))
    }

    /// Rejects the constructs that MySQL does not allow in a recursive member.
    fn check_recursive_member(&self, body: &QueryBody, name: &str) -> SqlResult<()> {
        let select = match body {
            QueryBody::Select(select) if !select.distinct => select,
            QueryBody::Nested(query) if query.has_no_order_or_limit() => {
                return self.check_recursive_member(&query.body, name);
            }
            QueryBody::Set { left, right, .. } => {
                return self
                    .check_recursive_member(left, name)
                    .and_then(|()| self.check_recursive_member(right, name));
            }
            QueryBody::Values(_) => return Ok(()),
            QueryBody::Select(_) | QueryBody::Nested(_) => {
                let feature =
                    "ORDER BY / LIMIT / SELECT DISTINCT in recursive query block of Common Table Expression";
                return Err(SqlError::unsupported(feature));
            }
        };
        let items = select.items.iter().filter_map(SelectListItem::expr);
        if !select.group_by.is_empty() || items.chain(&select.having).any(has_aggregate_or_window) {
            let reason = "can contain neither aggregation nor window functions in recursive query block";
            return Err(recursive_cte_error(ER_CTE_RECURSIVE_FORBIDS_AGGREGATION, name, reason));
        }
        if select.from.as_ref().is_some_and(|from| self.is_on_nullable_side(from, name)) {
            let reason = "must neither be in the right argument of a LEFT JOIN, nor be forced to be non-first with join order hints";
            return Err(recursive_member_error(ER_CTE_RECURSIVE_FORBIDDEN_JOIN_ORDER, name, reason));
        }
        Ok(())
    }

    /// Returns whether the named table is on the nullable side of an outer join.
    fn is_on_nullable_side(&self, from: &TableRef, name: &str) -> bool {
        let TableRef::Join { left, right, kind, .. } = from else { return false };
        let optional = match kind {
            JoinKind::Left => self.contains_table(right, name),
            JoinKind::Right => self.contains_table(left, name),
            JoinKind::Inner => false,
        };
        optional || self.is_on_nullable_side(left, name) || self.is_on_nullable_side(right, name)
    }

    /// Returns whether the named table is in a FROM clause of the query.
    fn reads_table(&self, body: &QueryBody, name: &str) -> bool {
        any_select(body, &|select| select.from.as_ref().is_some_and(|from| self.contains_table(from, name)))
    }

    /// Returns whether a subquery in one of the query's expressions reads the named table.
    fn subquery_reads_table(&self, body: &QueryBody, name: &str) -> bool {
        let found = |query: &Query| {
            self.reads_table(&query.body, name) || self.subquery_reads_table(&query.body, name)
        };
        any_select(body, &|select| {
            select.exprs().any(|expr| expr.contains(|part| part.subquery().is_some_and(found)))
        })
    }

    fn contains_table(&self, from: &TableRef, name: &str) -> bool {
        match from {
            TableRef::Table { name: table, .. } => self.refers_to_cte(table, name),
            TableRef::Derived { query, .. } => self.reads_table(&query.body, name),
            TableRef::Join { left, right, .. } => {
                self.contains_table(left, name) || self.contains_table(right, name)
            }
            TableRef::JsonTable { .. } => false,
        }
    }
}

impl TypedExpr {
    /// Coerces a recursive member's value to the column type set by the anchor, checking its length or range.
    pub(crate) fn coerce_to_anchor_column(&self, column: &ColumnMeta) -> Sql {
        let (from, to) = (type_class(&self.ty), type_class(&column.ty));
        let definition = || ColumnDef::new(&column.name, column.ty.clone());
        let assigned = || self.clone().coerce_for_assignment(&column.ty);
        let sql = match to {
            _ if from == TypeClass::Null || self.ty == column.ty => self.coerce_to(&column.ty),
            _ if matches!(column.ty, ColumnType::Int { .. } | ColumnType::Decimal { .. }) => {
                sql!("store_number({},{})", assigned().sql(), column_argument(&definition()))
            }
            TypeClass::Null => sql!("in_length({},0,{})", self.as_string(), quote_text(&column.name)),
            _ if from == to || matches!(to, TypeClass::Text | TypeClass::Blob) => self.coerce_to(&column.ty),
            _ => assigned().as_stored_in_column(&definition()),
        };
        match column.ty {
            ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. }
                if max_char_length(&self.ty) > length =>
            {
                sql!("in_length({},{},{})", sql, length, quote_text(&column.name))
            }
            _ => sql,
        }
    }
}

/// Builds error 3577, for a recursive table that is referenced more than once or in a subquery.
fn multiple_references_error(name: &str) -> SqlError {
    recursive_member_error(
        ER_CTE_RECURSIVE_REQUIRES_SINGLE_REFERENCE,
        name,
        "must be referenced only once, and not in any subquery",
    )
}

fn recursive_member_error(code: u16, name: &str, reason: &str) -> SqlError {
    let of = format!("In recursive query block of Recursive Common Table Expression '{name}'");
    SqlError::new(code, format!("{of}, the recursive table {reason}"))
}

fn recursive_cte_error(code: u16, name: &str, reason: &str) -> SqlError {
    SqlError::new(code, format!("Recursive Common Table Expression '{name}' {reason}"))
}

/// Returns whether any SELECT in a query body satisfies the predicate.
fn any_select(body: &QueryBody, predicate: &dyn Fn(&Select) -> bool) -> bool {
    match body {
        QueryBody::Select(select) => predicate(select),
        QueryBody::Nested(query) => any_select(&query.body, predicate),
        QueryBody::Set { left, right, .. } => any_select(left, predicate) || any_select(right, predicate),
        QueryBody::Values(_) => false,
    }
}

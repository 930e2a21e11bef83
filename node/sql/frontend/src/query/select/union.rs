//! Binding of UNION, INTERSECT, EXCEPT and VALUES.

use node_error_codes::ER_AGGREGATE_ORDER_FOR_UNION;
use node_sql_parser::ast::{Expr, ExprKind, OrderItem, Query, QueryBody, SetOp};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, LobKind, flags};

use super::order::{direction, order_by_aggregate_error, order_clause, order_term};
use super::{BoundQuery, SelectContext, SelectOptions};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::aggregates::has_aggregate_or_window;
use crate::expression::result_types::MAX_VARCHAR_COLUMN_CHARS;
use crate::expression::type_rules::{TypeClass, as_query_column, collate_clause, type_class};
use crate::expression::typed_expr::{TypedExpr, column_coercibility};
use crate::scope::{Scope, ScopeTable};
use crate::sql::{Sql, sql};

/// The maximum number of terms in one compound SELECT. It is below SQLite's limit of 500, to leave some terms
/// for enclosing queries.
const MAX_COMPOUND_TERMS: usize = 400;

/// One operand of a set operation.
struct SetOperand {
    sql: Sql,
    columns: Vec<ColumnMeta>,
    /// The column types that the operand's SQL actually produces. Division results keep their extra decimal
    /// digits, which become visible only if they are converted to strings.
    actual_columns: Vec<ColumnMeta>,
    /// The positions of the columns that are parameters.
    parameter_columns: Vec<usize>,
}

/// How set operators combine their operands. All operands are converted to common types first.
enum SetExpression {
    /// An operand, by its position.
    Operand(usize),
    Union {
        is_distinct: bool,
        parts: Vec<SetExpression>,
    },
    IntersectOrExcept {
        keyword: &'static str,
        all: bool,
        sides: Box<[SetExpression; 2]>,
    },
}

/// Lists a query's columns, each with its comparison collation and, if `named`, its alias.
fn collated_column_list(alias: &str, columns: &[ColumnMeta], named: bool) -> Sql {
    let column = |(n, column): (usize, &ColumnMeta)| {
        let own = sql!("{}.c{}{}", alias, n, collate_clause(&column.ty));
        if named { sql!("{} AS c{}", own, n) } else { own }
    };
    Sql::join(columns.iter().enumerate().map(column), ",")
}

fn placeholder_for_column(column: &ColumnMeta) -> TypedExpr {
    TypedExpr::new(Sql::default(), column.ty.clone()).with_coercibility(column_coercibility(column))
}

impl Binder<'_> {
    pub(crate) fn bind_query_body(
        &mut self,
        body: &QueryBody,
        compared: bool,
        options: SelectOptions,
    ) -> SqlResult<BoundQuery> {
        match body {
            QueryBody::Select(select) => {
                self.bind_select(select, SelectContext { compared, options, ..SelectContext::default() })
            }
            QueryBody::Nested(query) => {
                let selected = self.bind_query(query, options)?;
                let sql = sql!("SELECT * FROM ({}) AS {}", selected.sql, self.new_alias("u"));
                Ok(BoundQuery { sql, ..selected })
            }
            QueryBody::Values(rows) => self.bind_values(rows),
            QueryBody::Set { .. } => {
                let mut operands = Vec::new();
                let expression = self.bind_set_operands(body, compared, &mut operands)?;
                let (operands, columns) = self.unify_operand_types(operands)?;
                Ok(BoundQuery::new(self.set_expression_sql(&expression, &operands, &columns), columns))
            }
        }
    }

    /// Binds the operands and appends them to `operands`. If `compared` is true, the caller compares the rows.
    fn bind_set_operands(
        &mut self,
        body: &QueryBody,
        compared: bool,
        operands: &mut Vec<SetOperand>,
    ) -> SqlResult<SetExpression> {
        // Parentheses only group operands, which still get the types of the whole set operation.
        if let QueryBody::Nested(query) = body
            && query.is_only_body()
            && query.into.is_empty()
        {
            return self.bind_set_operands(&query.body, compared, operands);
        }
        let QueryBody::Set { op, all, left, right } = body else {
            operands.push(self.bind_set_operand(body, compared)?);
            return Ok(SetExpression::Operand(operands.len() - 1));
        };
        if *op != SetOp::Union {
            let keyword = if *op == SetOp::Intersect { " INTERSECT " } else { " EXCEPT " };
            let sides = [
                self.bind_set_operands(left, true, operands)?,
                self.bind_set_operands(right, true, operands)?,
            ];
            return Ok(SetExpression::IntersectOrExcept { keyword, all: *all, sides: Box::new(sides) });
        }
        // If the last UNION of a chain removes duplicate rows, the earlier ones need not remove them.
        let (is_distinct, mut first, mut chain) = (!*all, body, Vec::new());
        while let QueryBody::Set { op: SetOp::Union, all, left, right } = first
            && (is_distinct || *all)
        {
            chain.push(&**right);
            first = left;
        }
        chain.push(first);
        let bind = |part| self.bind_set_operands(part, compared || is_distinct, operands);
        Ok(SetExpression::Union {
            is_distinct,
            parts: chain.into_iter().rev().map(bind).collect::<SqlResult<_>>()?,
        })
    }

    fn set_expression_sql(
        &mut self,
        expression: &SetExpression,
        operands: &[Sql],
        columns: &[ColumnMeta],
    ) -> Sql {
        let mut sql_of = |parts: &[SetExpression]| -> Vec<Sql> {
            let part_sql = |(position, part)| {
                let sql = self.set_expression_sql(part, operands, columns);
                // SQLite applies all set operators from left to right.
                match position == 0 || matches!(part, SetExpression::Operand(_)) {
                    true => sql,
                    false => sql!("SELECT * FROM ({}) AS {}", sql, self.new_alias("u")),
                }
            };
            parts.iter().enumerate().map(part_sql).collect()
        };
        match expression {
            SetExpression::Operand(position) => operands[*position].clone(),
            SetExpression::Union { is_distinct, parts } => {
                let parts = sql_of(parts);
                let rows = self.build_union_all(parts);
                if !is_distinct {
                    return rows;
                }
                // SQLite's UNION sorts its result, whereas MySQL keeps the input order.
                let alias = self.new_alias("u");
                sql!(
                    "SELECT DISTINCT {} FROM ({}) AS {}",
                    collated_column_list(&alias, columns, true),
                    rows,
                    alias
                )
            }
            SetExpression::IntersectOrExcept { keyword, all: false, sides } => {
                Sql::join(sql_of(&**sides), keyword)
            }
            SetExpression::IntersectOrExcept { keyword, all: true, sides } => {
                let sides: Vec<Sql> =
                    sql_of(&**sides).iter().map(|side| self.number_duplicate_rows(side, columns)).collect();
                let names = Sql::join((0..columns.len()).map(|n| sql!("c{}", n)), ",");
                sql!("SELECT {} FROM ({}) AS {}", names, Sql::join(sides, keyword), self.new_alias("u"))
            }
        }
    }

    fn bind_set_operand(&mut self, body: &QueryBody, compared: bool) -> SqlResult<SetOperand> {
        let options =
            SelectOptions { unrounded: matches!(body, QueryBody::Select(_)), ..SelectOptions::default() };
        let uses = self.assignments.uses;
        let mut selected = self.bind_query_body(body, compared, options)?;
        if self.assignments.uses > uses {
            selected.sql =
                sql!("SELECT * FROM ({}) AS {}", self.materialize(&selected.sql), self.new_alias("u"));
        }
        let mut own = selected.columns.clone();
        for column in own.iter_mut().filter(|_| selected.unrounded) {
            if let ColumnType::Decimal { scale, .. } = &mut column.ty {
                *scale = u8::MAX;
            }
        }
        let is_parameter = |position: &usize| match body {
            QueryBody::Select(select) if select.items.len() == own.len() => {
                select.items[*position].expr().is_some_and(|expr| matches!(expr.kind, ExprKind::Param(_)))
            }
            _ => false,
        };
        let parameter_columns = (0..own.len()).filter(is_parameter).collect();
        Ok(SetOperand {
            sql: selected.sql,
            columns: selected.columns,
            actual_columns: own,
            parameter_columns,
        })
    }

    /// Fails with 1271 if corresponding string columns have incompatible collations.
    fn check_union_collations(&self, columns: &[ColumnMeta], others: &[ColumnMeta]) -> SqlResult<()> {
        for (one, other) in columns.iter().zip(others) {
            self.require_common_collation(
                &[placeholder_for_column(one), placeholder_for_column(other)],
                "UNION",
                true,
            )
            .map_err(|_| SqlError::cant_aggregate_ncollations())?;
        }
        Ok(())
    }

    /// Combines queries with UNION ALL, nesting them to stay within SQLite's limit.
    fn build_union_all(&mut self, mut queries: Vec<Sql>) -> Sql {
        while queries.len() > MAX_COMPOUND_TERMS {
            let part = |part: &[Sql]| {
                let all = Sql::join(part.iter().cloned(), " UNION ALL ");
                sql!("SELECT * FROM ({}) AS {}", all, self.new_alias("u"))
            };
            queries = queries.chunks(MAX_COMPOUND_TERMS).map(part).collect();
        }
        Sql::join(queries, " UNION ALL ")
    }

    /// Coerces all operands to common column types. Returns their SQL and the resulting columns.
    fn unify_operand_types(&mut self, parts: Vec<SetOperand>) -> SqlResult<(Vec<Sql>, Vec<ColumnMeta>)> {
        let mut columns = parts[0].columns.clone();
        for SetOperand { columns: others, .. } in &parts[1..] {
            if others.len() != columns.len() {
                return Err(SqlError::wrong_number_of_columns_in_select());
            }
            self.check_union_collations(&columns, others)?;
            columns = self.union_columns(&columns, others);
        }
        Ok((parts.into_iter().map(|part| self.coerce_set_operand(part, &columns)).collect(), columns))
    }

    fn coerce_set_operand(&mut self, operand: SetOperand, targets: &[ColumnMeta]) -> Sql {
        let SetOperand { mut sql, actual_columns, parameter_columns, .. } = operand;
        let mut columns = actual_columns.clone();
        // A bound time loses its fractional seconds when it is stored as a string.
        for position in parameter_columns.into_iter().filter(|at| !type_class(&targets[*at].ty).is_temporal())
        {
            if let ColumnType::Time(digits) | ColumnType::DateTime(digits) = &mut columns[position].ty {
                *digits = 0;
            }
        }
        if columns != actual_columns {
            sql = self.coerce_query_columns(sql, &actual_columns, &columns);
        }
        self.coerce_query_columns(sql, &columns, targets)
    }

    /// Numbers each row among its duplicates, which makes all rows distinct, for INTERSECT ALL and EXCEPT
    /// ALL.
    fn number_duplicate_rows(&mut self, rows: &Sql, columns: &[ColumnMeta]) -> Sql {
        let alias = self.new_alias("u");
        let (shown, own) =
            (collated_column_list(&alias, columns, true), collated_column_list(&alias, columns, false));
        let number = sql!("row_number() OVER (PARTITION BY {}) AS number", own);
        sql!("SELECT {},{} FROM ({}) AS {}", shown, number, rows, alias)
    }

    fn union_columns(&self, left: &[ColumnMeta], right: &[ColumnMeta]) -> Vec<ColumnMeta> {
        let column = |(l, r): (&ColumnMeta, &ColumnMeta)| {
            let [a, b] = [l, r].map(placeholder_for_column);
            let mut meta = ColumnMeta::expression(l.name.clone(), self.unify_types(&[&a, &b]));
            if let (ColumnType::Binary(one), ColumnType::Binary(other)) = (&l.ty, &r.ty) {
                meta.ty = ColumnType::Binary(*one.max(other));
            }
            match &mut meta.ty {
                ColumnType::Int { width: width @ Some(_), unsigned: false, .. } => *width = None,
                // A column created from the result must fit the longest value at the maximum bytes per
                // character.
                ColumnType::Text { collation, .. } if l.ty != r.ty => {
                    let length = u64::from(a.max_chars().max(b.max_chars()));
                    let kind = LobKind::for_length(length * u64::from(collation.max_char_bytes()));
                    meta.stored_type = Some(ColumnType::Text { kind, collation: *collation });
                }
                ColumnType::Blob(_) if l.ty != r.ty => {
                    let length = a.max_chars().max(b.max_chars());
                    meta.stored_type = Some(ColumnType::Blob(LobKind::for_length(length.into())));
                }
                _ => {}
            }
            let combined =
                TypedExpr::new(Sql::default(), meta.ty.clone()).with_combined_coercibility(&[a, b]);
            meta.coercibility = Some(combined.coercibility);
            meta.flags |= l.flags & r.flags & flags::NOT_NULL;
            meta
        };
        left.iter().zip(right).map(column).collect()
    }

    /// Converts the columns of a query to the types of `targets`.
    pub(crate) fn coerce_query_columns(
        &mut self,
        rows: Sql,
        columns: &[ColumnMeta],
        targets: &[ColumnMeta],
    ) -> Sql {
        let alias = self.new_alias("u");
        let mut same = true;
        let mut forms = Vec::new();
        for (n, (column, ty)) in columns.iter().zip(targets.iter().map(|w| &w.ty)).enumerate() {
            let mut value = TypedExpr::derived_column(&alias, n, column);
            if matches!(column.ty, ColumnType::Bit(_))
                && !ty.is_lob()
                && ty.protocol_length() <= MAX_VARCHAR_COLUMN_CHARS
            {
                // In a set operation, a BIT value that is converted to a short string becomes its decimal digits
                // instead of its bytes.
                value.ty = ColumnType::BIGINT_UNSIGNED;
            }
            let mut form = match (&column.ty, ty) {
                (ColumnType::Binary(own), ColumnType::Binary(length)) if own < length => value.cast(ty).sql(),
                _ => value.coerce_to(ty),
            };
            let from = type_class(&column.ty);
            same &= form == value.sql() && (from == type_class(ty) || from == TypeClass::Null);
            same &= from != TypeClass::Text
                || column.ty.collation() == ty.collation()
                    && column.ty.sqlite_collation() == ty.sqlite_collation();
            if let (ColumnType::Decimal { scale: u8::MAX, .. }, TypeClass::Text) =
                (&column.ty, type_class(ty))
            {
                // Truncate to the display length of the column type.
                (form, same) = (sql!("substr({},1,{})", form, column.ty.protocol_length()), false);
            }
            forms.push(sql!("{}{} AS c{}", form, collate_clause(ty), n));
        }
        match same {
            true => rows,
            false => sql!("SELECT {} FROM ({}) AS {}", Sql::join(forms, ","), rows, alias),
        }
    }

    fn bind_values(&mut self, rows: &[Vec<Expr>]) -> SqlResult<BoundQuery> {
        let mut typed_rows = Vec::new();
        for (n, row) in rows.iter().enumerate() {
            if row.len() != rows[0].len() {
                return Err(SqlError::column_count(n + 1));
            }
            typed_rows.push(row.iter().map(|e| self.bind_expr(e)).collect::<SqlResult<Vec<_>>>()?);
        }
        let mut columns = Vec::new();
        for at in 0..rows[0].len() {
            let cells: Vec<&TypedExpr> = typed_rows.iter().map(|r| &r[at]).collect();
            columns.push(ColumnMeta::expression(format!("column_{at}"), self.unify_types(&cells)));
        }
        let mut selects = Vec::new();
        for row in &typed_rows {
            let cell = |(n, (cell, column)): (usize, (&TypedExpr, &ColumnMeta))| {
                sql!("{} AS c{}", as_query_column(cell.coerce_to(&column.ty), &column.ty), n)
            };
            selects.push(sql!("SELECT {}", Sql::join(row.iter().zip(&columns).enumerate().map(cell), ",")));
        }
        Ok(BoundQuery::new(self.build_union_all(selects), columns))
    }

    /// Binds the ORDER BY and LIMIT that follow a set operation or a parenthesized query.
    pub(super) fn bind_outer_order_and_limit(
        &mut self,
        union: BoundQuery,
        query: &Query,
    ) -> SqlResult<BoundQuery> {
        let BoundQuery { sql: rows, columns, .. } = union;
        let position_of = |item: &OrderItem| match &item.expr.kind {
            ExprKind::Int(n) => usize::try_from(*n).ok().filter(|n| (1..=columns.len()).contains(n)),
            ExprKind::Column { qualifier, name } if qualifier.is_empty() => {
                columns.iter().position(|c| c.name.eq_ignore_ascii_case(name)).map(|n| n + 1)
            }
            _ => None,
        };
        for item in &query.order_by {
            match &item.expr.kind {
                ExprKind::Int(n) if position_of(item).is_none() => {
                    return Err(SqlError::unknown_column(n.to_string(), Clause::OrderBy));
                }
                ExprKind::Column { qualifier, .. }
                    if !qualifier.is_empty() && !matches!(query.body, QueryBody::Select(_)) =>
                {
                    let table = qualifier.join(".");
                    let reason = "from one of the SELECTs cannot be used in global ORDER clause";
                    return Err(SqlError::tablename_not_allowed_here(&table, reason));
                }
                _ => {}
            }
        }
        let nested = matches!(query.body, QueryBody::Nested(_) | QueryBody::Values(_));
        let positions: Option<Vec<usize>> = query.order_by.iter().map(position_of).collect();
        // JSON is sorted by a computed key.
        let positions =
            positions.filter(|all| all.iter().all(|position| columns[position - 1].ty != ColumnType::Json));
        if let Some(positions) = positions.filter(|_| !nested) {
            let term = |(position, item): (&usize, &OrderItem)| {
                sql!("{}{}{}", *position, collate_clause(&columns[position - 1].ty), direction(item))
            };
            let order = order_clause(positions.iter().zip(&query.order_by).map(term).collect());
            let limit = self.bind_limit(query.limit.as_ref())?.clause();
            return Ok(BoundQuery::new(sql!("{}{}{}", rows, order, limit), columns));
        }
        let alias = self.new_alias("u");
        let mut scope = Scope::new();
        scope.clause = Clause::OrderBy;
        scope.push(ScopeTable::derived("", &alias, &columns));
        self.scopes.push(scope);
        let mut terms = Vec::new();
        for item in &query.order_by {
            let value = match &item.expr.kind {
                ExprKind::Int(n) if (1..=columns.len() as u64).contains(n) => {
                    let at = *n as usize - 1;
                    TypedExpr::derived_column(&alias, at, &columns[at])
                }
                _ => self.bind_expr(&item.expr)?,
            };
            if self.has_aggregates() || has_aggregate_or_window(&item.expr) {
                return Err(order_by_aggregate_error(
                    ER_AGGREGATE_ORDER_FOR_UNION,
                    terms.len(),
                    "a UNION, EXCEPT or INTERSECT",
                ));
            }
            terms.push(order_term(&value, item));
        }
        self.scopes.pop();
        let limit = self.bind_limit(query.limit.as_ref())?.clause();
        let sql = sql!("SELECT * FROM ({}) AS {}{}{}", rows, alias, order_clause(terms), limit);
        Ok(BoundQuery::new(sql, columns))
    }
}

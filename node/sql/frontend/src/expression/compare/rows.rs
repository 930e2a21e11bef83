//! Comparison of row constructors with each other and with multi-column subqueries.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::in_predicates::may_be_row_valued;
use crate::binder::Binder;
use crate::expression::conditions::evaluate_only_if_needed;
use crate::expression::type_rules::{TypeClass, max_char_length, type_class, varchar};
use crate::expression::typed_expr::TypedExpr;
use crate::mode::Usage;
use crate::sql::{Sql, sql};

/// A callback that builds the SQL comparison of the nth columns of two rows.
type ColumnComparator<'c, 'a> = &'c mut dyn FnMut(&mut Binder<'a>, BinaryOp, usize) -> SqlResult<Sql>;

/// Returns the elements of a row constructor. A scalar is a row of one element.
pub(super) fn row_elements(value: &Expr) -> &[Expr] {
    match &value.kind {
        ExprKind::Row(items) => items,
        _ => std::slice::from_ref(value),
    }
}

impl<'a> Binder<'a> {
    /// Binds the comparison of two row constructors of equal width.
    pub(super) fn bind_row_comparison(
        &mut self,
        op: BinaryOp,
        left: &[Expr],
        right: &[Expr],
        usage: Usage,
    ) -> SqlResult<TypedExpr> {
        // An inequality compares a column several times. Its volatile operands must be bound, and evaluated, only once.
        let mut scalars = vec![None; left.len()];
        self.compare_rows(op, left.len(), usage, &mut |binder, op, at| {
            let (left, right) = (&left[at], &right[at]);
            if may_be_row_valued(left) || may_be_row_valued(right) {
                return Ok(binder.bind_comparison(op, left, right, usage)?.sql());
            }
            let (one, other) = match &mut scalars[at] {
                Some(bound) => bound,
                unbound => unbound.insert(binder.bind_compared_scalars(left, right)?),
            };
            Ok(binder.compare_bound_scalars(op, [(left, one), (right, other)])?.sql())
        })
    }

    /// Binds a row comparison in which one or both operands are subqueries.
    pub(super) fn bind_row_subquery_comparison(
        &mut self,
        op: BinaryOp,
        left: &Expr,
        right: &Expr,
    ) -> SqlResult<TypedExpr> {
        let mut tables = Vec::new();
        let mut side = |binder: &mut Self, expr: &Expr| -> SqlResult<Vec<TypedExpr>> {
            let ExprKind::Subquery(query) = &expr.kind else {
                return row_elements(expr).iter().map(|item| binder.bind_expr(item)).collect();
            };
            let selected = binder.bind_subquery(query)?;
            let alias = binder.new_alias("s");
            tables.push(sql!("({}) AS {}", selected.sql, &alias));
            let column = |(n, meta)| TypedExpr::derived_column(&alias, n, meta);
            Ok(selected.columns.iter().enumerate().map(column).collect())
        };
        let (l, r) = (side(self, left)?, side(self, right)?);
        if l.len() != r.len() {
            return Err(SqlError::operand_columns(l.len()));
        }
        let test = self.compare_rows(op, l.len(), Usage::Value, &mut |binder, op, at| {
            binder.compare_values(op, &l[at], &r[at]).map(|test| test.sql())
        })?;
        let sql = sql!("(SELECT only_row({}) FROM {})", test.sql(), Sql::join(tables, ","));
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }

    /// Builds the comparison of two rows of `width` columns from the comparisons of their columns.
    pub(super) fn compare_rows(
        &mut self,
        op: BinaryOp,
        width: usize,
        usage: Usage,
        compare: ColumnComparator<'_, 'a>,
    ) -> SqlResult<TypedExpr> {
        let strict = match op {
            BinaryOp::LessEqual => BinaryOp::Less,
            BinaryOp::GreaterEqual => BinaryOp::Greater,
            other => other,
        };
        // MySQL stops at the first column that decides. In a filter, SQLite does so too.
        let is_filter = usage == Usage::Filter;
        let join = |operands: Vec<Sql>, connective| {
            let guard = |(at, sql): (usize, Sql)| {
                if at > 0 && !is_filter && sql.is_volatile() { evaluate_only_if_needed(&sql) } else { sql }
            };
            sql!("({})", Sql::join(operands.into_iter().enumerate().map(guard), connective))
        };
        let mut parts = Vec::new();
        for at in 0..width {
            if matches!(op, BinaryOp::Equal | BinaryOp::NullSafeEqual | BinaryOp::NotEqual) {
                parts.push(compare(self, op, at)?);
                continue;
            }
            // (a, b) < (c, d)  is  a < c OR (a = c AND b < d)
            let mut terms = Vec::new();
            for before in 0..at {
                terms.push(compare(self, BinaryOp::Equal, before)?);
            }
            terms.push(compare(self, if at + 1 == width { op } else { strict }, at)?);
            parts.push(join(terms, " AND "));
        }
        let connective =
            if matches!(op, BinaryOp::Equal | BinaryOp::NullSafeEqual) { " AND " } else { " OR " };
        Ok(TypedExpr::new(join(parts, connective), ColumnType::BIGINT))
    }

    /// For `(a, b) IN ((…), …)`: converts a value in the list to an integer or a string, to match the type of
    /// the corresponding column on the left.
    pub(super) fn coerce_to_left_type(&self, left: &TypedExpr, right: TypedExpr) -> TypedExpr {
        match (type_class(&left.ty), type_class(&right.ty)) {
            (TypeClass::Int, TypeClass::Double) => {
                TypedExpr::new(right.as_bitwise_operand(), ColumnType::BIGINT)
            }
            (TypeClass::Int, TypeClass::Text) if right.has_own_numeric_value() => {
                TypedExpr::new(right.as_bitwise_operand(), ColumnType::BIGINT)
            }
            (TypeClass::Int, TypeClass::Decimal | TypeClass::Text) => right.cast(&ColumnType::BIGINT),
            (TypeClass::Time, TypeClass::Text) if !right.is_literal() => {
                TypedExpr::new(sql!("time_or_zero({},6)", right.sql()), ColumnType::Time(6))
            }
            (TypeClass::Date | TypeClass::DateTime, TypeClass::Text) if right.has_own_temporal_value() => {
                right.clone().with_sql(right.sql())
            }
            (TypeClass::Text | TypeClass::Blob, r) if r.is_number() || r.is_temporal() => {
                let text = sql!("my_text({})", right.as_string());
                TypedExpr::new(text, varchar(max_char_length(&right.ty), self.input.collation))
            }
            _ => right,
        }
    }
}

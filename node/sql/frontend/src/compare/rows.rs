//! Rows beside rows, and beside subqueries of several columns.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::super::ast::{BinaryOp, Expr, ExprKind};
use super::super::binder::Binder;
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class, text_length, varchar};

/// Compares two columns of rows, by their place.
type Compare<'c, 'a> = &'c mut dyn FnMut(&mut Binder<'a>, BinaryOp, usize) -> SqlResult<Sql>;

/// The columns that an operand has.
pub(super) fn operands(value: &Expr) -> &[Expr] {
    match &value.kind {
        ExprKind::Row(items) => items,
        _ => std::slice::from_ref(value),
    }
}

impl<'a> Binder<'a> {
    /// Rows of which one is a subquery's, or both are.
    pub(super) fn compare_with_row_query(
        &mut self,
        op: BinaryOp,
        left: &Expr,
        right: &Expr,
    ) -> SqlResult<Typed> {
        let mut tables = Vec::new();
        let mut side = |binder: &mut Self, expr: &Expr| -> SqlResult<Vec<Typed>> {
            let ExprKind::Subquery(query) = &expr.kind else {
                return operands(expr).iter().map(|item| binder.operand(item)).collect();
            };
            let selected = binder.subquery(query)?;
            let alias = binder.new_alias("s");
            tables.push(sql!("({}) AS {}", selected.sql, &alias));
            let column = |(n, meta)| Typed::column(&alias, n, meta);
            Ok(selected.columns.iter().enumerate().map(column).collect())
        };
        let (l, r) = (side(self, left)?, side(self, right)?);
        if l.len() != r.len() {
            return Err(SqlError::operand_columns(l.len()));
        }
        let test = self.compare_rows(op, l.len(), &mut |binder, op, at| {
            binder.compare_values(op, &l[at], &r[at]).map(|test| test.sql())
        })?;
        let sql = sql!("(SELECT only_row({}) FROM {})", test.sql(), Sql::join(tables, ","));
        Ok(Typed::new(sql, ColumnType::BIGINT))
    }

    /// Rows of so many columns, each two of which `compare` compares.
    pub(super) fn compare_rows(
        &mut self,
        op: BinaryOp,
        width: usize,
        compare: Compare<'_, 'a>,
    ) -> SqlResult<Typed> {
        let strict = match op {
            BinaryOp::LessEqual => BinaryOp::Less,
            BinaryOp::GreaterEqual => BinaryOp::Greater,
            other => other,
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
            parts.push(sql!("({})", Sql::join(terms, " AND ")));
        }
        let word = if matches!(op, BinaryOp::Equal | BinaryOp::NullSafeEqual) { " AND " } else { " OR " };
        Ok(Typed::new(sql!("({})", Sql::join(parts, word)), ColumnType::BIGINT))
    }

    /// Among several rows the columns of the first one say how all are compared: with an integer as integers, with a text
    /// as texts.
    pub(super) fn like_left(&self, left: &Typed, right: Typed) -> Typed {
        if left.is_parameter() || right.is_parameter() {
            return right;
        }
        match (class(&left.ty), class(&right.ty)) {
            (Class::Int, Class::Double) => Typed::new(right.bits(), ColumnType::BIGINT),
            (Class::Int, Class::Text) if right.has_own_number() => {
                Typed::new(right.bits(), ColumnType::BIGINT)
            }
            (Class::Int, Class::Decimal | Class::Text) => right.cast(&ColumnType::BIGINT),
            (Class::Text | Class::Blob, r) if r.is_number() || r.is_temporal() => {
                let text = sql!("my_text({})", right.text());
                Typed::new(text, varchar(text_length(&right.ty), self.collation))
            }
            _ => right,
        }
    }
}

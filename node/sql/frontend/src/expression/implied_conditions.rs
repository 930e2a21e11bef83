//! Conditions on an indexed column that follow from a condition which no index can answer.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_parser::parse_expression_text;
use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnType;

use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::clause::Clause;
use crate::query::scan_hints::is_literal_or_parameter;
use crate::sql::{Sql, sql};

/// Returns whether a column holds any Unicode string unchanged, up to its length.
fn is_unicode_varchar(ty: &ColumnType) -> bool {
    matches!(ty, ColumnType::VarChar { collation, .. } if collation.info().charset == "utf8mb4")
}

impl Binder<'_> {
    /// Handles searches in arrays, `column = BINARY 'text'`, and `expression = constant` if a generated column indexes the expression.
    pub(super) fn implied_index_condition(&mut self, condition: &Expr) -> SqlResult<Option<Sql>> {
        let ExprKind::Binary(BinaryOp::Equal, left, right) = &condition.kind else {
            return self.array_index_hint(condition);
        };
        let (column, value) = match (&left.kind, &right.kind) {
            (ExprKind::Column { .. }, ExprKind::Using(text, charset))
                if charset == "binary" && matches!(&text.kind, ExprKind::Str(text) if text.is_ascii()) =>
            {
                let column =
                    self.find_column_ref(left).map(|(table, at)| self.scope().tables[table].column(at));
                (column.filter(|it| it.is_table_column() && is_unicode_varchar(&it.ty)), text)
            }
            (ExprKind::Column { .. }, _) => return Ok(None),
            _ if is_literal_or_parameter(right) => (self.indexed_generated_column(left)?, right),
            _ => return Ok(None),
        };
        let Some(column) = column else { return Ok(None) };
        let value = self.bind_expr(value)?;
        Ok(Some(self.compare_values(BinaryOp::Equal, &column, &value)?.sql()))
    }

    /// If WHERE compares a column of an outer-joined table with a constant, returns `column IS NOT NULL`. SQLite
    /// does not infer that for a virtual table, and needs it to start the join with that table.
    pub(super) fn implied_inner_join(&self, condition: &Expr) -> Option<Sql> {
        let ExprKind::Binary(BinaryOp::Equal, column, value) = &condition.kind else { return None };
        let scope = self.scope();
        if scope.tables.len() < 2 || scope.clause != Clause::Where || !is_literal_or_parameter(value) {
            return None;
        }
        let (table, column) =
            self.find_column_ref(column).filter(|(table, _)| scope.tables[*table].is_optional)?;
        let column = Some(scope.tables[table].column(column)).filter(TypedExpr::is_table_column)?;
        Some(sql!("{} IS NOT NULL", column.sql()))
    }

    /// In a condition or in ORDER BY, returns the hidden column of a functional index that has the value of `expr`.
    pub(super) fn functional_index_column(&self, expr: &Expr, value: &TypedExpr) -> Option<TypedExpr> {
        let scope = self.scope();
        self.indexed_expressions.iter().filter(|(indexed, ..)| indexed == expr).find_map(
            |(_, alias, position)| {
                let source = scope.tables.iter().position(|table| table.sql == *alias)?;
                // The same text may name another table's columns, or variables.
                let is_usable = matches!(scope.clause, Clause::Where | Clause::On | Clause::OrderBy)
                    && !value.has_extended_scale()
                    && self.reads_only_tables(expr, source..source + 1);
                // The column keeps its type when ALTER TABLE changes those that the expression reads.
                let kind = |ty: &ColumnType| {
                    (ty.storage_class(), ty.decimals(), ty.collation().map(|it| (it, it.rule())))
                };
                Some(scope.tables[source].column(*position))
                    .filter(|column| is_usable && kind(&column.ty) == kind(&value.ty))
            },
        )
    }

    /// Returns an indexed generated column that can be searched in place of `expr`. With `g INT AS (a + 1)`,
    /// `WHERE a + 1 = 5` implies `g = 5`. A column that could store another value than `expr` has does not qualify.
    fn indexed_generated_column(&mut self, expr: &Expr) -> SqlResult<Option<TypedExpr>> {
        // In an outer join, the column could be NULL although the expression is not.
        let [source] = &self.scope().tables[..] else { return Ok(None) };
        let Some(table) = &source.table else { return Ok(None) };
        let is_match = |position: &&usize| {
            let column = &table.columns[**position];
            let generated =
                column.generated.as_ref().filter(|_| column.functional_index_expression().is_none());
            generated
                .is_some_and(|it| parse_expression_text(&it.expression).is_ok_and(|indexed| indexed == *expr))
        };
        let Some(position) = table.indexes.iter().flat_map(|index| &index.columns).find(is_match) else {
            return Ok(None);
        };
        // A name may refer to a local variable, and a TIMESTAMP depends on the session's time zone.
        let is_stored_input = |part: &Expr| {
            self.find_column_ref(part)
                .is_some_and(|(_, at)| !matches!(source.columns[at].ty, ColumnType::Timestamp(_)))
        };
        if expr.contains(|part| matches!(part.kind, ExprKind::Column { .. }) && !is_stored_input(part)) {
            return Ok(None);
        }
        let column = source.column(*position);
        let computed = self.bind_expr(expr)?;
        let is_lossless = match (&column.ty, &computed.ty) {
            (ColumnType::Int { .. }, ColumnType::Int { .. }) | (ColumnType::Date, ColumnType::Date) => true,
            (stored, ColumnType::VarChar { collation, .. } | ColumnType::Text { collation, .. }) => {
                is_unicode_varchar(stored)
                    && (stored
                        .collation()
                        .is_some_and(|own| own == *collation && own.rule() == collation.rule())
                        || collation.info().name.ends_with("_bin"))
            }
            _ => false,
        };
        Ok(is_lossless.then_some(column))
    }
}

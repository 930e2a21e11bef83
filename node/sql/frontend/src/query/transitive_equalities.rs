//! Infers transitive equalities: `a.id = b.of` and `b.of = c.id` imply `a.id = c.id`.
//!
//! SQLite joins tables only on explicit conditions. If a large table links two others, all its matches for
//! the first are read before the second filters most of them out. Implied equalities are therefore added
//! wherever they allow a unique key lookup.

use node_sql_functions::Volatility;
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, JoinCondition, JoinKind, TableRef};
use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnType;

use super::grouping::unique_keys;
use crate::binder::Binder;
use crate::expression::functions::CallSignature;
use crate::expression::typed_expr::TypedExpr;
use crate::scope::ColumnRef;
use crate::sql::Sql;

impl Binder<'_> {
    /// Returns the equalities implied by a SELECT's WHERE clause and its inner join conditions.
    pub(crate) fn infer_equalities(&mut self, from: &TableRef, filter: Option<&Expr>) -> SqlResult<Vec<Sql>> {
        let mut conditions = Vec::from_iter(filter);
        self.collect_join_conditions(from, 0, &mut conditions);
        let (mut explicit, mut computed) = (Vec::new(), Vec::new());
        for part in conditions.into_iter().flat_map(|condition| condition.split_operands(BinaryOp::And)) {
            let ExprKind::Binary(BinaryOp::Equal, left, right) = &part.kind else { continue };
            match (self.find_column_ref(left), self.find_column_ref(right)) {
                (Some(one), Some(other)) if self.is_equality_transitive(one, other) => {
                    explicit.push((one, other))
                }
                (Some(column), None) if self.is_deterministic_row_expr(right) => {
                    computed.push((column, &**right))
                }
                (None, Some(column)) if self.is_deterministic_row_expr(left) => {
                    computed.push((column, &**left))
                }
                _ => {}
            }
        }
        let mut found = Vec::new();
        for equal in equivalence_classes(&explicit) {
            let keys: Vec<ColumnRef> =
                equal.iter().copied().filter(|column| self.is_unique_key(*column)).collect();
            for (n, &key) in keys.iter().enumerate() {
                for &other in equal.iter().filter(|other| other.0 != key.0 && !keys[..n].contains(other)) {
                    if !explicit.contains(&(key, other)) && !explicit.contains(&(other, key)) {
                        let other = self.column_expr_at(other);
                        found.push(self.build_equality(key, &other)?);
                    }
                }
                for (_, value) in computed.iter().filter(|(of, _)| *of != key && equal.contains(of)) {
                    if !value
                        .contains(|part| self.find_column_ref(part).is_some_and(|column| column.0 == key.0))
                    {
                        let value = self.bind_expr(value)?;
                        let column = self.column_expr_at(key);
                        // Strings that are equal in the column's collation may differ in another one.
                        if column.collation().is_none_or(|own| {
                            let common = self.common_collation(&[&column, &value]);
                            value.collation().is_some() && own == common && own.rule() == common.rule()
                        }) {
                            found.push(self.build_equality(key, &value)?);
                        }
                    }
                }
            }
        }
        Ok(found)
    }

    /// Collects the ON conditions that hold for every result row of a join, and whose names have the same meaning in
    /// WHERE. `first` is the position of the join's first table.
    fn collect_join_conditions<'e>(&self, from: &'e TableRef, first: usize, found: &mut Vec<&'e Expr>) {
        let TableRef::Join { left, right, kind, condition } = from else { return };
        if *kind != JoinKind::Right {
            self.collect_join_conditions(left, first, found);
        }
        if *kind != JoinKind::Left {
            self.collect_join_conditions(right, first + table_count(left), found);
        }
        if let (JoinKind::Inner, JoinCondition::On(condition)) = (kind, condition) {
            let tables = first..first + table_count(from);
            found.extend(
                condition
                    .split_operands(BinaryOp::And)
                    .into_iter()
                    .filter(|term| self.reads_only_tables(term, tables.clone())),
            );
        }
    }

    fn build_equality(&mut self, column: ColumnRef, value: &TypedExpr) -> SqlResult<Sql> {
        self.compare_values(BinaryOp::Equal, &self.column_expr_at(column), value).map(|test| test.sql())
    }

    fn column_expr_at(&self, (table, column): ColumnRef) -> TypedExpr {
        self.scopes[self.scopes.len() - 1].tables[table].column(column)
    }

    /// Returns whether the column alone is a unique key of its table.
    fn is_unique_key(&self, (table, column): ColumnRef) -> bool {
        self.scopes.last().is_some_and(|scope| unique_keys(&scope.tables[table]).any(|key| key == [column]))
    }

    /// Returns whether the types of two columns make equality transitive, so that `one = other` and `other =
    /// x` imply `one = x`.
    fn is_equality_transitive(&self, one: ColumnRef, other: ColumnRef) -> bool {
        let (one, other) = (self.column_expr_at(one).ty, self.column_expr_at(other).ty);
        let number = |ty: &ColumnType| matches!(ty, ColumnType::Int { .. });
        number(&one) && number(&other) || one == other && one.sqlite_collation() == other.sqlite_collation()
    }

    /// Returns whether the expression is a deterministic function of at least one column. Constants are
    /// excluded because SQLite propagates them itself.
    fn is_deterministic_row_expr(&self, value: &Expr) -> bool {
        let mut has_column = false;
        let mut deterministic = true;
        value.walk(&mut |part| match &part.kind {
            ExprKind::Column { .. } => has_column = true,
            ExprKind::Int(_) | ExprKind::Decimal(_) | ExprKind::Str(_) | ExprKind::Negate(_) => {}
            ExprKind::Binary(op, ..) => deterministic &= !op.is_comparison() && !op.is_logical(),
            ExprKind::Function(call) => deterministic &= call.volatility() == Some(Volatility::Immutable),
            _ => deterministic = false,
        });
        has_column && deterministic
    }
}

/// Groups columns into sets whose members are equal in every row.
fn equivalence_classes(explicit: &[(ColumnRef, ColumnRef)]) -> Vec<Vec<ColumnRef>> {
    let mut all: Vec<Vec<ColumnRef>> = Vec::new();
    for (one, other) in explicit {
        let overlaps = |class: &Vec<ColumnRef>| class.contains(one) || class.contains(other);
        let (joined, others): (Vec<_>, Vec<_>) = all.into_iter().partition(overlaps);
        all = others;
        let mut class: Vec<ColumnRef> = joined.concat();
        class.extend([one, other].into_iter().filter(|column| !class.contains(column)).collect::<Vec<_>>());
        all.push(class);
    }
    all
}

fn table_count(from: &TableRef) -> usize {
    match from {
        TableRef::Join { left, right, .. } => table_count(left) + table_count(right),
        _ => 1,
    }
}

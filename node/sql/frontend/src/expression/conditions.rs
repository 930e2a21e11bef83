//! Binding of conditions and of AND, OR and XOR.
//!
//! MySQL evaluates the operands of AND and OR from left to right, and stops when the result is known. Applications
//! rely on that to guard side effects and operations that can fail. SQLite does so only in a filter, and even there it
//! postpones an operand that has a subquery. It keeps MySQL's order if the right operand has a subquery too, so that
//! operand gets a dummy one where needed.

use node_sql_catalog::parameters::ParameterType;
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnType, Value, flags};

use super::compare::join_as_balanced_tree;
use super::result_types::is_constant;
use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::clause::Clause;
use crate::mode::Usage;
use crate::sql::{Sql, sql};

/// One of the terms that AND joins in a WHERE or ON condition.
struct Conjunct<'e> {
    expr: &'e Expr,
    sql: Sql,
    /// Whether it uses a variable that the statement assigns, or has a nondeterministic call and no subquery.
    depends_on_order: bool,
}

/// Keeps SQLite from evaluating the right operand of AND or OR if the left one decides.
pub(super) fn evaluate_only_if_needed(operand: &Sql) -> Sql {
    sql!("CASE WHEN (SELECT 1) THEN {} END", operand)
}

impl Binder<'_> {
    /// Binds a WHERE or ON condition.
    pub(crate) fn bind_filter(&mut self, expr: &Expr) -> SqlResult<Sql> {
        let mut conjuncts = Vec::new();
        for expr in expr.split_operands(BinaryOp::And) {
            let (calls, uses) = (self.volatility.nondeterministic_calls(), self.assignments.uses);
            let sql = self.bind_conjunct(expr)?;
            let depends_on_order = self.assignments.uses > uses
                || self.volatility.nondeterministic_calls() > calls && !expr.has_subquery();
            conjuncts.push(Conjunct { expr, sql, depends_on_order });
        }
        Ok(sql!("({})", join_as_balanced_tree(self.keep_after_subqueries(conjuncts), " AND ")))
    }

    /// Returns the SQL of the conjuncts such that, in WHERE, those that depend on their order are tested after the
    /// subqueries before them. The others may still be tested earlier, or be answered by an index.
    fn keep_after_subqueries(&self, conjuncts: Vec<Conjunct<'_>>) -> Vec<Sql> {
        let last = conjuncts.iter().rposition(|conjunct| conjunct.depends_on_order);
        let Some(last) = last.filter(|_| self.scope().clause == Clause::Where) else {
            return conjuncts.into_iter().map(|conjunct| conjunct.sql).collect();
        };
        let rows = self.current_row_arguments();
        let first_subquery = conjuncts.iter().position(|conjunct| conjunct.expr.has_subquery());
        let order = |(at, conjunct): (usize, Conjunct<'_>)| match conjunct.expr.kind {
            // SQLite tests the conjuncts with correlated subqueries last.
            _ if conjunct.depends_on_order && first_subquery.is_some_and(|first| first < at) => {
                sql!("last_of((SELECT last_of(1{})),{})", &rows, conjunct.sql)
            }
            // SQLite would turn a plain EXISTS into a join, and test the other conjuncts before it.
            ExprKind::Exists(_) if at < last => sql!("last_of(1,{})", conjunct.sql),
            _ => conjunct.sql,
        };
        conjuncts.into_iter().enumerate().map(order).collect()
    }

    fn bind_conjunct(&mut self, expr: &Expr) -> SqlResult<Sql> {
        match &expr.kind {
            // In a NOT NULL date column, IS NULL matches `0000-00-00`.
            ExprKind::IsNull(inner, false) => {
                let value = self.bind_expr(inner)?;
                let never_null =
                    value.table_column().is_some_and(|column| column.flags & flags::NOT_NULL != 0);
                Ok(match value.ty {
                    ColumnType::Date | ColumnType::DateTime(_) if never_null => {
                        sql!("({} IS NULL OR {} < '0000-00-01')", value.sql(), value.sql())
                    }
                    _ => sql!("({} IS NULL)", value.sql()),
                })
            }
            _ => {
                let mut written = self.bind_condition(expr)?;
                if let Some(implied) = self.implied_inner_join(expr) {
                    written = sql!("({} AND {})", implied, written);
                }
                Ok(match self.implied_index_condition(expr)? {
                    Some(implied) => sql!("({} AND {})", written, implied),
                    None => written,
                })
            }
        }
    }

    /// Binds a condition that selects rows or groups.
    pub(crate) fn bind_condition(&mut self, expr: &Expr) -> SqlResult<Sql> {
        self.bind_boolean(expr, Usage::Filter)
    }

    pub(super) fn bind_boolean(&mut self, expr: &Expr, usage: Usage) -> SqlResult<Sql> {
        self.expect_type(expr, ParameterType::Int);
        if let Some(found) = self.bind_match_condition(expr)? {
            return Ok(found);
        }
        Ok(self.bind_expr_as(expr, usage)?.as_boolean())
    }

    /// Binds the condition of IF or CASE. A JSON value is converted to a number before it is tested.
    pub(crate) fn bind_branch_condition(&mut self, expr: &Expr) -> SqlResult<Sql> {
        self.expect_type(expr, ParameterType::Int);
        if let Some(found) = self.bind_match_condition(expr)? {
            return Ok(found);
        }
        let value = self.bind_expr(expr)?;
        Ok(if value.ty == ColumnType::Json { value.as_number().as_boolean() } else { value.as_boolean() })
    }

    /// Binds AND, OR or XOR.
    pub(super) fn bind_logical_op(
        &mut self,
        op: BinaryOp,
        left: &Expr,
        right: &Expr,
        usage: Usage,
    ) -> SqlResult<TypedExpr> {
        let usage = if op == BinaryOp::Xor { Usage::Value } else { usage };
        let (was_valid, earlier_calls) = (self.output.invalid_number.is_none(), self.volatility.calls);
        let (l, r) = (self.bind_boolean(left, usage)?, self.bind_boolean(right, usage)?);
        if was_valid
            && self.output.invalid_number.is_some()
            && op == BinaryOp::Or
            && (self.is_always_true(left, &l) || self.is_always_true(right, &r))
        {
            // MySQL removes the other operand of an optional filter, as in `'all' = 'all' OR id = 'all'`.
            self.output.invalid_number = None;
            return Ok(TypedExpr::new(Sql::from(1), ColumnType::BIGINT));
        }
        // In a filter, the dummy subquery would hide the operand from the indexes.
        let needs_order =
            usage == Usage::Value || self.volatility.calls > earlier_calls && left.has_subquery();
        let guard = |operand| if needs_order { evaluate_only_if_needed(&operand) } else { operand };
        let sql = match op {
            BinaryOp::And => sql!("({} AND {})", l, guard(r)),
            BinaryOp::Or => sql!("({} OR {})", l, guard(r)),
            _ => sql!("((NOT {}) <> (NOT {}))", l, r),
        };
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }

    fn is_always_true(&self, condition: &Expr, sql: &Sql) -> bool {
        !condition.contains(|part| !is_constant(part, &[]))
            && !sql.is_volatile()
            && self.evaluate_constant(sql) == Some(Value::Int(1))
    }
}

//! Support for very deep expressions, such as a sum of thousands of terms.
//!
//! SQLite limits the depth of what it parses, so a long operator chain is split into segments, each of which
//! reads the saved value of the previous one.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_parser::stack_guard::with_stack_for_statement;
use node_sql_types::error::SqlResult;

use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::sql::{Sql, sql};

/// The maximum number of nested operators passed to SQLite at once. Each may expand to several function
/// calls.
const MAX_OPERATORS_PER_SEGMENT: usize = 64;

/// The state of the operator chain being bound.
#[derive(Default)]
pub(crate) struct OperatorChain {
    /// Whether the current expression is an operand of an operator that always evaluates both operands.
    in_chain: bool,
    /// The depth of nested operators below the current expression.
    height: usize,
    /// The `keep(number, value)` calls that save intermediate values, in evaluation order.
    saved_values: Vec<Sql>,
}

/// Returns whether the expression is a binary operator other than AND, OR and XOR, so that both operands are
/// always evaluated.
fn evaluates_both_operands(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Binary(op, ..) if !matches!(op, BinaryOp::And | BinaryOp::Or | BinaryOp::Xor))
}

impl Binder<'_> {
    /// Binds an expression, splitting it into segments if it is the root of a long operator chain.
    pub(crate) fn bind_splitting_long_chain(
        &mut self,
        expr: &Expr,
        translate: impl FnOnce(&mut Self) -> SqlResult<TypedExpr>,
    ) -> SqlResult<TypedExpr> {
        let is_link = evaluates_both_operands(expr);
        let outer = (self.chain.in_chain, self.chain.height);
        let top = is_link && !outer.0;
        let saved_values = if top { std::mem::take(&mut self.chain.saved_values) } else { Vec::new() };
        (self.chain.in_chain, self.chain.height) = (is_link, 0);
        let statement_len = self.input.text.len();
        let value = with_stack_for_statement(statement_len, || translate(self));
        self.chain.in_chain = outer.0;
        let mut value = value?;
        self.chain.height += usize::from(is_link);
        if is_link && !top && self.chain.height >= MAX_OPERATORS_PER_SEGMENT && !value.is_literal() {
            value = self.save_intermediate_value(value);
            self.chain.height = 0;
        }
        if top {
            let steps = std::mem::replace(&mut self.chain.saved_values, saved_values);
            if !steps.is_empty() {
                let last = sql!("last_of({},{})", Sql::join(steps, ","), value.unrounded().sql());
                value = TypedExpr { node: TypedExprKind::Computed(last), ..value };
            }
        }
        // The height of an operator chain is that of its deepest operand.
        self.chain.height = if is_link { self.chain.height.max(outer.1) } else { outer.1 };
        Ok(value)
    }

    /// Saves an intermediate result of a long operator chain under a new number, and returns an expression
    /// that reads it back.
    fn save_intermediate_value(&mut self, value: TypedExpr) -> TypedExpr {
        let slot = self.volatility.new_slot();
        self.chain.saved_values.push(sql!("keep({},{})", slot, value.unrounded().sql()));
        TypedExpr { node: TypedExprKind::Computed(sql!("kept({})", slot)), ..value }
    }
}

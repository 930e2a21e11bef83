//! Support for very deep expressions, such as a sum of thousands of terms.
//!
//! Recursive traversals grow the stack on demand. SQLite limits the depth of what it parses, so a long
//! operator chain is split into segments, each of which reads the saved value of the previous one.

use node_sql_types::error::SqlResult;

use super::ast::{BinaryOp, Expr, ExprKind};
use super::binder::Binder;
use super::parser::MAX_EXPRESSION_HEIGHT;
use super::sql::{Sql, sql};
use super::typed_expr::{TypedExpr, TypedNode};

/// The stack that one recursion step may use before the next check. With less left, the stack grows by
/// `STACK_GROWTH_BYTES`.
const STACK_RED_ZONE_BYTES: usize = 512 << 10;
const STACK_GROWTH_BYTES: usize = 8 << 20;

/// The stack that a lightweight traversal uses for each level of an expression.
const STACK_PER_LEVEL_BYTES: usize = 2 << 10;

/// The maximum number of nested operators passed to SQLite at once. Each may expand to several function
/// calls.
const MAX_OPERATORS_PER_SEGMENT: usize = 64;

/// Runs one recursion step, growing the stack first if little is left.
pub(crate) fn with_stack<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_RED_ZONE_BYTES, STACK_GROWTH_BYTES, step)
}

/// Runs one recursion step for a statement of the given length. Reserves enough stack for the unguarded
/// traversals that search, clone or drop its expressions. Most statements are short, and the thread's own
/// stack is enough.
pub(crate) fn with_stack_for_statement<T>(statement_len: usize, step: impl FnOnce() -> T) -> T {
    // An operator and its operand take at least two characters.
    let bytes = STACK_RED_ZONE_BYTES + (statement_len / 2).min(MAX_EXPRESSION_HEIGHT) * STACK_PER_LEVEL_BYTES;
    stacker::maybe_grow(bytes, bytes.max(STACK_GROWTH_BYTES / 2) * 2, step)
}

/// The state of the operator chain being bound.
#[derive(Default)]
pub(crate) struct OperatorChain {
    /// Whether the current expression is an operand of an operator that always evaluates both operands.
    in_chain: bool,
    /// The depth of nested operators below the current expression.
    height: usize,
    /// The `keep(number, value)` calls that save intermediate values, in evaluation order.
    saved_values: Vec<Sql>,
    /// The number of intermediate values saved so far, used to number the next one.
    saved_count: usize,
}

/// Returns whether the expression is a binary operator other than AND, OR and XOR, so that both operands are
/// always evaluated.
fn evaluates_both_operands(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Binary(op, ..) if !matches!(op, BinaryOp::And | BinaryOp::Or | BinaryOp::Xor))
}

impl Binder<'_> {
    /// Binds an expression, splitting it into segments if it is the root of a long operator chain.
    pub(crate) fn bind_in_segments(
        &mut self,
        expr: &Expr,
        translate: impl FnOnce(&mut Self) -> SqlResult<TypedExpr>,
    ) -> SqlResult<TypedExpr> {
        let is_link = evaluates_both_operands(expr);
        let outer = (self.chain.in_chain, self.chain.height);
        let top = is_link && !outer.0;
        let saved_values = if top { std::mem::take(&mut self.chain.saved_values) } else { Vec::new() };
        (self.chain.in_chain, self.chain.height) = (is_link, 0);
        let statement_len = self.text.len();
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
                value = TypedExpr { node: TypedNode::Computed(last), ..value };
            }
        }
        // The deepest operand determines the height.
        self.chain.height = if is_link { self.chain.height.max(outer.1) } else { outer.1 };
        Ok(value)
    }

    /// Saves a value under a new number and returns an expression that reads it back.
    fn save_intermediate_value(&mut self, value: TypedExpr) -> TypedExpr {
        let chain = &mut self.chain;
        chain.saved_count += 1;
        chain.saved_values.push(sql!("keep({},{})", chain.saved_count, value.unrounded().sql()));
        TypedExpr { node: TypedNode::Computed(sql!("kept({})", chain.saved_count)), ..value }
    }
}

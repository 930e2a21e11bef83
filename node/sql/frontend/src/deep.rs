//! Expressions that stand on thousands of others, such as a sum of as many terms.
//!
//! Whoever goes through one gets more stack as it needs it. SQLite has limits of its own for what it parses: of a chain of
//! operators it is given some at a time, each with the value of those before it.

use node_sql_types::error::SqlResult;

use super::ast::{BinaryOp, Expr, ExprKind};
use super::binder::Binder;
use super::parser::MAX_HEIGHT;
use super::sql::{Sql, sql};
use super::typed::{Node, Typed};

/// What a step of a recursion may take of the stack before the next one asks again, and how much there is more of then.
const ROOM_BYTES_MIN: usize = 512 << 10;
const ROOM_BYTES: usize = 8 << 20;

/// What a recursion without much in it takes of the stack for each step.
const STEP_BYTES: usize = 2 << 10;

/// Most operators that SQLite gets one upon the other: each may be some functions to it.
const STEPS: usize = 64;

/// Goes a step deeper, on more stack if little is left of it.
pub(crate) fn with_room<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(ROOM_BYTES_MIN, ROOM_BYTES, step)
}

/// Goes a step deeper into a statement of so many letters. There is always room left for going through its expressions with
/// little in hand, as whoever looks for something in them does, copies them or drops them. Most statements are short, and
/// the stack of their thread does.
pub(crate) fn with_room_for<T>(letters: usize, step: impl FnOnce() -> T) -> T {
    // An operator and what it is for have two letters at least.
    let bytes = ROOM_BYTES_MIN + (letters / 2).min(MAX_HEIGHT) * STEP_BYTES;
    stacker::maybe_grow(bytes, bytes.max(ROOM_BYTES / 2) * 2, step)
}

/// What is known of the chain of operators that is being translated.
#[derive(Default)]
pub(crate) struct Chain {
    /// The expression under way is an operand of another operator, whose operands all count whatever their values are.
    within: bool,
    /// How many operators stand on each other below it.
    height: usize,
    /// `keep(number, value)`, in the order in which they are to be evaluated.
    kept: Vec<Sql>,
    /// Numbers that are taken.
    numbers: usize,
}

/// Whether an operator looks at both of its operands in any case.
fn takes_both(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Binary(op, ..) if !matches!(op, BinaryOp::And | BinaryOp::Or | BinaryOp::Xor))
}

impl Binder<'_> {
    /// Translates an expression, in parts if it is the top of a long chain.
    pub(crate) fn in_steps(
        &mut self,
        expr: &Expr,
        translate: impl FnOnce(&mut Self) -> SqlResult<Typed>,
    ) -> SqlResult<Typed> {
        let links = takes_both(expr);
        let outer = (self.chain.within, self.chain.height);
        let top = links && !outer.0;
        let kept = if top { std::mem::take(&mut self.chain.kept) } else { Vec::new() };
        (self.chain.within, self.chain.height) = (links, 0);
        let letters = self.text.len();
        let value = with_room_for(letters, || translate(self));
        self.chain.within = outer.0;
        let mut value = value?;
        self.chain.height += usize::from(links);
        if links && !top && self.chain.height >= STEPS && !value.is_literal() {
            value = self.set_aside(value);
            self.chain.height = 0;
        }
        if top {
            let steps = std::mem::replace(&mut self.chain.kept, kept);
            if !steps.is_empty() {
                let last = sql!("last_of({},{})", Sql::join(steps, ","), value.exact().sql());
                value = Typed { node: Node::Computed(last), ..value };
            }
        }
        // Of several operands the highest counts.
        self.chain.height = if links { self.chain.height.max(outer.1) } else { outer.1 };
        Ok(value)
    }

    /// What comes next reads the value under a number.
    fn set_aside(&mut self, value: Typed) -> Typed {
        let chain = &mut self.chain;
        chain.numbers += 1;
        chain.kept.push(sql!("keep({},{})", chain.numbers, value.exact().sql()));
        Typed { node: Node::Computed(sql!("kept({})", chain.numbers)), ..value }
    }
}

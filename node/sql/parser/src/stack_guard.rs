//! Grows the stack on demand during recursive traversals of very deep expressions.

use crate::parser::MAX_EXPRESSION_HEIGHT;

/// The stack space that one recursion step may use before the next check. If less than this remains, the
/// stack grows by `STACK_GROWTH_BYTES`.
const STACK_RED_ZONE_BYTES: usize = 512 << 10;
const STACK_GROWTH_BYTES: usize = 8 << 20;

/// The stack space that a simple traversal, such as cloning or dropping, uses for each level of an
/// expression. The development build is unoptimized, so its stack frames are several times as large.
const STACK_PER_LEVEL_BYTES: usize = if cfg!(debug_assertions) { 16 << 10 } else { 2 << 10 };

/// Runs one recursion step, growing the stack first if little is left.
pub fn with_stack_growth<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_RED_ZONE_BYTES, STACK_GROWTH_BYTES, step)
}

/// Runs one recursion step for a statement of the given length. First reserves enough stack to search, clone
/// or drop the statement's expressions, because those traversals do not grow the stack themselves. Most
/// statements are short enough for the thread's own stack.
pub fn with_stack_for_statement<T>(statement_len: usize, step: impl FnOnce() -> T) -> T {
    // The expression height is at most half the statement's length, because an operator and its operand take
    // at least two characters.
    let bytes = STACK_RED_ZONE_BYTES + (statement_len / 2).min(MAX_EXPRESSION_HEIGHT) * STACK_PER_LEVEL_BYTES;
    stacker::maybe_grow(bytes, bytes.max(STACK_GROWTH_BYTES / 2) * 2, step)
}

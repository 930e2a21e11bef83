//! Assertions of the invariants in `ARCHITECTURE.md`, which stop a process before it acts on a violation.
//!
//! An assertion must hold under every legal schedule, because the playground runs the development build. Unlike a
//! plain `assert!`, it lets a run with an injected bug continue, so that the simulation's own checks are tested too.

use std::fmt;

use crate::injected_bugs;

/// Asserts an invariant in every build. The condition must be cheap, and must hold for any bytes from the network or
/// the disk. Use it only on the threads that run the state machines, where a panic ends the process.
macro_rules! assert_invariant {
    ($holds:expr, $($invariant:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            $crate::invariants::report_violation(format_args!($($invariant)+));
        }
    }};
}

/// Like [`assert_invariant`], but only in the development build, and without its restrictions.
macro_rules! debug_assert_invariant {
    ($($arguments:tt)+) => {
        if cfg!(debug_assertions) {
            $crate::invariants::assert_invariant!($($arguments)+);
        }
    };
}

pub(crate) use {assert_invariant, debug_assert_invariant};

/// The panic message of a failed assertion starts with this text.
pub const VIOLATION_PREFIX: &str = "protocol invariant violated: ";

#[cold]
#[track_caller]
pub(crate) fn report_violation(invariant: fmt::Arguments<'_>) {
    if !injected_bugs::record_violation(invariant) {
        panic!("{VIOLATION_PREFIX}{invariant}");
    }
}

#[cfg(test)]
mod tests {
    use crate::fixtures::txn;

    #[test]
    #[should_panic(expected = "protocol invariant violated: 0/1:2 is the first transaction")]
    fn violation_panics_and_names_the_invariant() {
        let second = txn(0, 2);
        assert_invariant!(second == txn(0, 1), "{second} is the first transaction");
    }
}

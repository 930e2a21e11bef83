//! MySQL's error codes under MySQL's names, with the SQLSTATE and the class of each.
//!
//! The server, its tools and the operator all classify an error by this one table.

mod table;

pub use table::*;

/// What an error says about running the statement again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ErrorClass {
    /// The cause is the statement, the data or a setting, so the statement would fail again.
    Permanent,
    /// The statement had no effect, because of another transaction or a change of the writer.
    Refused,
    /// An outage or a kill ended the statement, which may have taken effect.
    Interrupted,
}

/// Returns whether the same statement may succeed later.
pub fn is_transient(code: u16) -> bool {
    class(code) != ErrorClass::Permanent
}

/// Returns whether the statement may have taken effect although it failed.
pub fn has_unknown_outcome(code: u16) -> bool {
    class(code) == ErrorClass::Interrupted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outages_and_conflicts_are_transient() {
        let matching = |rule: fn(u16) -> bool| (0..=u16::MAX).filter(|code| rule(*code)).collect::<Vec<_>>();
        assert_eq!(matching(has_unknown_outcome), [1030, 1053, 1180, 1317, 2013, 3024]);
        assert_eq!(
            matching(is_transient),
            [1030, 1053, 1180, 1205, 1213, 1290, 1317, 1412, 1836, 2013, 3024]
        );
    }

    #[test]
    fn code_without_its_own_sqlstate_has_the_general_one() {
        assert_eq!([ER_LOCK_DEADLOCK, ER_GET_ERRNO, 9].map(sqlstate), ["40001", "HY000", "HY000"]);
    }
}

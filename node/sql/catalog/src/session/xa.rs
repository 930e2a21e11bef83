//! XA transactions: branches of a global transaction that an external manager commits with two-phase commit.

use node_error_codes::{ER_LOCK_DEADLOCK, ER_XA_RBDEADLOCK, ER_XA_RBROLLBACK, ER_XAER_NOTA, ER_XAER_RMFAIL};
use node_sql_parser::ast::Xid;
use node_sql_types::error::SqlError;

/// The state of a session's XA branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XaState {
    Active,
    /// The IDLE state, which a branch enters with XA END.
    Idle,
    RollbackOnly,
}

/// The XA branch attached to a session.
pub struct XaBranch {
    pub xid: Xid,
    pub state: XaState,
    /// The code of the error that rolled the branch back.
    pub rollback_cause: Option<u16>,
}

impl XaBranch {
    /// Returns error 1399: the operation is not allowed in the branch's current state.
    pub fn state_error(&self) -> SqlError {
        wrong_state_error(match self.state {
            XaState::Active => "ACTIVE",
            XaState::Idle => "IDLE",
            XaState::RollbackOnly => "ROLLBACK ONLY",
        })
    }
    /// If the branch was rolled back, marks it rollback-only and returns the error to report.
    pub fn check_rolled_back(&mut self) -> Option<SqlError> {
        let rollback_cause = self.rollback_cause?;
        self.state = XaState::RollbackOnly;
        Some(match rollback_cause {
            ER_LOCK_DEADLOCK => SqlError::new(
                ER_XA_RBDEADLOCK,
                "XA_RBDEADLOCK: Transaction branch was rolled back because deadlock was detected",
            ),
            _ => rolled_back_error(),
        })
    }
}

pub fn wrong_state_error(state: &str) -> SqlError {
    let text = "XAER_RMFAIL: The command cannot be executed when global transaction is in the";
    SqlError::new(ER_XAER_RMFAIL, format!("{text}  {state} state"))
}

pub fn unknown_xid_error() -> SqlError {
    SqlError::new(ER_XAER_NOTA, "XAER_NOTA: Unknown XID")
}

pub fn rolled_back_error() -> SqlError {
    SqlError::new(ER_XA_RBROLLBACK, "XA_RBROLLBACK: Transaction branch was rolled back")
}

//! XA: a transaction is the branch of one that a manager outside commits in two steps.

use node_sql_types::error::SqlError;

/// The longest part of a name, in bytes.
pub const PART_BYTES_MAX: usize = 64;

/// The name of a branch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Xid {
    /// What its manager counts it among.
    pub format: u32,
    /// The whole transaction.
    pub global: Vec<u8>,
    /// This part of it.
    pub branch: Vec<u8>,
}

impl Xid {
    /// As the store has it.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.format.to_be_bytes().to_vec();
        // At most `PART_BYTES_MAX`.
        bytes.push(self.global.len() as u8);
        bytes.extend_from_slice(&self.global);
        bytes.extend_from_slice(&self.branch);
        bytes
    }
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (format, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first()?;
        let (global, branch) = rest.split_at_checked(usize::from(*length))?;
        Some(Self { format: u32::from_be_bytes(*format), global: global.to_vec(), branch: branch.to_vec() })
    }
}

/// A statement of XA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Xa {
    /// XA START, XA BEGIN.
    Start(Xid, Joining),
    /// XA END; `suspend`: with SUSPEND.
    End { xid: Xid, suspend: bool },
    /// XA PREPARE.
    Prepare(Xid),
    /// XA COMMIT.
    Commit { xid: Xid, one_phase: bool },
    /// XA ROLLBACK.
    Rollback(Xid),
    /// XA RECOVER; `hex`: with CONVERT XID.
    Recover { hex: bool },
}

/// What XA START does with a branch that is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joining {
    New,
    Join,
    Resume,
}

/// Where a session's branch is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Active,
    /// After XA END.
    Idle,
    RollbackOnly,
}

/// The branch that a session works on.
pub struct Branch {
    pub xid: Xid,
    pub state: State,
    /// The error that has rolled it back.
    pub lost: Option<u16>,
}

impl Branch {
    /// 1399: the branch is not where this may be done.
    pub fn refuses(&self) -> SqlError {
        wrong_state(match self.state {
            State::Active => "ACTIVE",
            State::Idle => "IDLE",
            State::RollbackOnly => "ROLLBACK ONLY",
        })
    }
    /// The error of whoever goes on with a branch that was rolled back.
    pub fn rolled_back(&mut self) -> Option<SqlError> {
        let lost = self.lost?;
        self.state = State::RollbackOnly;
        Some(match lost {
            1213 => SqlError::new(
                1614,
                "XA_RBDEADLOCK: Transaction branch was rolled back because deadlock was detected",
            ),
            _ => rolled_back(),
        })
    }
}

pub fn wrong_state(state: &str) -> SqlError {
    let text = "XAER_RMFAIL: The command cannot be executed when global transaction is in the";
    SqlError::new(1399, format!("{text}  {state} state"))
}

pub fn unknown_xid() -> SqlError {
    SqlError::new(1397, "XAER_NOTA: Unknown XID")
}

pub fn rolled_back() -> SqlError {
    SqlError::new(1402, "XA_RBROLLBACK: Transaction branch was rolled back")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_survives_its_bytes_and_a_part_of_them_is_none() {
        let xid = Xid { format: 7, global: b"global".to_vec(), branch: b"\0b".to_vec() };
        let bytes = xid.to_bytes();
        assert_eq!(Xid::from_bytes(&bytes), Some(xid));
        assert!((0..11).all(|length| Xid::from_bytes(&bytes[..length]).is_none()));
    }
}

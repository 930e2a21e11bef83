//! The order in which a program's sessions take turns.

use super::trace::{ProgramPoint, SessionId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// Only delays some statements, to count the sessions that are active at the same time.
    Probe,
    OldestFirst,
    NewestFirst,
    Random(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Preemption {
    /// After a commit, the session is suspended at its next step.
    pub(crate) place: ProgramPoint,
    /// A session that waits here goes first, so that the others have not finished when it reaches `place`.
    pub(crate) entry: Option<ProgramPoint>,
}

/// What the scheduler has seen in a run.
#[derive(Default)]
pub(crate) struct Schedule {
    /// The largest number of sessions that have waited at the same time.
    pub(crate) threads: usize,
    /// Whether a session lost its turn in the middle of its work, apart from a preemption.
    pub(crate) has_overlap: bool,
    /// Whether a client gave up a held statement.
    pub(crate) has_timeout: bool,
    /// Whether a session waited for a lock of a suspended one.
    pub(crate) was_blocked: bool,
    /// The places between a session's first statement and its commit, while another session was waiting.
    pub(crate) race_places: Vec<Preemption>,
    /// The held steps that were resumed after another session had run.
    pub(crate) preempted: Vec<(SessionId, u64)>,
}

//! Checks whether a history of client operations satisfies the database's consistency guarantees. The crate
//! does no I/O and reads no clock. It has these checks:
//!
//! - [`list_append`]: transactions append unique elements to lists and read whole lists, as in Elle. A list records
//!   the order of its writes, so the order of transactions can be inferred from the reads.
//! - [`bank`]: transfers preserve a total, which every snapshot must show.
//! - [`unique_inserts`]: at the end, every acknowledged row exists once and no rejected row exists.
//! - [`mutual_exclusion`]: the holders of a named lock extend a log one at a time.
//! - [`counter`]: the increments and reads of one row are linearizable.
//! - [`job_queue`]: workers that use `SKIP LOCKED` complete each job at most once, and lose no job.
//!
//! Each check returns the [`Anomaly`] values that it finds. A valid history has none.

pub mod bank;
pub mod counter;
mod graph;
pub mod job_queue;
pub mod list_append;
pub mod mutual_exclusion;
#[cfg(test)]
mod tests;
pub mod unique_inserts;

use std::fmt;

use serde::{Deserialize, Serialize};

/// Time since the test run began, in microseconds. All clients of a test run share one clock.
pub type Micros = u64;

/// The outcome of a transaction as its client saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientOutcome {
    /// The commit was acknowledged, so its writes must exist.
    Committed,
    /// The transaction was rejected or rolled back, so none of its writes may ever be visible.
    Refused,
    /// The COMMIT got no response, so either all of its writes exist or none do.
    Unknown,
}

/// A violation of the database's consistency guarantees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The class of the violation.
    pub kind: AnomalyKind,
    /// What happened, followed by the transactions involved, one per line.
    pub description: String,
}

/// The classes of anomalies that the checks detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnomalyKind {
    /// An acknowledged write is missing.
    LostWrite,
    /// A write is present in the database although its transaction was rejected.
    RefusedPresent,
    /// A value exists that no client wrote.
    Garbage,
    /// A value that was written once occurs twice.
    Duplicate,
    /// Two reads, or a read and the final state, disagree about the order of a list.
    IncompatibleOrder,
    /// A read saw a rejected write (G1a).
    DirtyRead,
    /// A read saw only some of one transaction's appends to a list (G1b).
    IntermediateRead,
    /// A transaction did not see its own appends, or saw them at the wrong position in the list.
    OwnWriteNotSeen,
    /// Writes of transactions are interleaved (G0).
    DirtyWrite,
    /// The write-write and write-read dependencies of several transactions form a cycle (G1c).
    CircularFlow,
    /// A read saw one write of a transaction and missed another (fractured read).
    FracturedRead,
    /// A snapshot does not correspond to a single point in time (G-single).
    ReadSkew,
    /// Two transactions overwrote the same version.
    LostUpdate,
    /// Two read snapshots disagree about the order of two writes, although the consistency model requires
    /// them to agree (long fork).
    LongFork,
    /// The result of a locking read had changed by the time its transaction committed.
    StaleLockingRead,
    /// A read missed a write that was acknowledged before it began, or that its connection had already seen.
    StaleRead,
    /// The account balances do not add up to the expected total.
    WrongTotal,
    /// Two clients acted as the holder of the same lock at the same time.
    LockNotExclusive,
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            AnomalyKind::LostWrite => "lost write",
            AnomalyKind::RefusedPresent => "refused write present",
            AnomalyKind::Garbage => "garbage",
            AnomalyKind::Duplicate => "duplicate",
            AnomalyKind::IncompatibleOrder => "contradictory order",
            AnomalyKind::DirtyRead => "dirty read (G1a)",
            AnomalyKind::IntermediateRead => "intermediate read (G1b)",
            AnomalyKind::OwnWriteNotSeen => "own write not seen",
            AnomalyKind::DirtyWrite => "dirty write (G0)",
            AnomalyKind::CircularFlow => "circular information flow (G1c)",
            AnomalyKind::FracturedRead => "fractured read",
            AnomalyKind::ReadSkew => "read skew (G-single)",
            AnomalyKind::LostUpdate => "lost update",
            AnomalyKind::LongFork => "long fork",
            AnomalyKind::StaleLockingRead => "stale locking read",
            AnomalyKind::StaleRead => "stale read",
            AnomalyKind::WrongTotal => "wrong total",
            AnomalyKind::LockNotExclusive => "lock not exclusive",
        })
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.kind, self.description)
    }
}

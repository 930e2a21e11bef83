//! The messages between an instance and a lock server (`docs/rfcs/0019-lock-server.md`).
//!
//! The messages use a dedicated connection, which delivers them in order.

use super::{LockMode, RecordGap};
use crate::ids::{Key, VersionVector};
use crate::wire::{wire_enum, wire_struct};

/// The approximate memory that a lock server needs for one lock, excluding the key.
const LOCK_BYTES: usize = 200;

wire_enum!(LockMode { 1 => Shared, 2 => Exclusive, 3 => Insert });

/// One lock in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockTarget {
    /// A row or an index entry.
    Key { key: Key, mode: LockMode },
    /// A half-open key range. The request waits for uncommitted inserts into the range. With `lock_gap`, the
    /// request also blocks later inserts.
    Range { start: Key, end: Option<Key>, lock_gap: bool },
    /// The gap between two index records. The request blocks later inserts, and never waits.
    Gap(RecordGap),
}
wire_enum!(LockTarget { 1 => Key { key, mode }, 2 => Range { start, end, lock_gap }, 3 => Gap(gap) });
wire_struct!(RecordGap { start, inside, end });

impl LockTarget {
    /// Returns the approximate memory that a lock server needs while the lock is held.
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            LockTarget::Key { key, .. } => LOCK_BYTES + key.len(),
            LockTarget::Range { start, lock_gap: true, .. } | LockTarget::Gap(RecordGap { start, .. }) => {
                LOCK_BYTES + 2 * start.len()
            }
            LockTarget::Range { lock_gap: false, .. } => 0,
        }
    }
}

/// Identifies a transaction to a lock server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LockingTxn {
    /// The transaction's number, which is unique within its instance.
    pub number: u64,
    /// The connection ID of the session that runs the transaction.
    pub connection: u64,
    /// When the transaction requested its first lock, in Unix milliseconds.
    pub started_ms: u64,
    /// The isolation level, from 0 for READ UNCOMMITTED to 3 for SERIALIZABLE.
    pub isolation: u8,
    /// How much work a rollback would undo, for choosing a deadlock victim.
    pub weight: Option<u64>,
}
wire_struct!(LockingTxn { number, connection, started_ms, isolation, weight });

/// How a lock request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockOutcome {
    /// The transaction holds all requested locks.
    Granted,
    /// Another transaction holds a lock, and the request was not allowed to wait any longer.
    Busy,
    /// The transaction was chosen as a deadlock victim and must roll back.
    Deadlock,
    /// The locks would exceed a memory limit. The transaction continues with its instance's locks only.
    OverLimit,
    /// No lock server responds. The transaction continues with its instance's locks only.
    NoServer,
}
wire_enum!(LockOutcome { 1 => Granted, 2 => Busy, 3 => Deadlock, 4 => OverLimit, 5 => NoServer });

/// A held or requested lock in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedLock {
    pub key: Key,
    pub mode: LockMode,
    pub is_granted: bool,
    /// Whether the entry describes a conflict between an insert and a locked range, not a lock on a row.
    pub is_gap: bool,
}
wire_struct!(ListedLock { key, mode, is_granted, is_gap });

/// A transaction and its locks in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTxn {
    /// The ordinal of the instance that runs the transaction.
    pub ordinal: u16,
    pub txn: LockingTxn,
    pub locks: Vec<ListedLock>,
}
wire_struct!(ListedTxn { ordinal, txn, locks });

/// A message from an instance to a lock server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockRequest {
    /// Requests a heartbeat reply. `is_attached` says whether the instance still uses this lock server.
    Heartbeat { is_attached: bool },
    /// Makes this server the instance's lock server, and restores the locks that its transactions hold.
    Attach {
        /// The number of instances that used the previous lock server, or 0 if there was none.
        instance_count: u32,
        /// Covers the commits of all transactions that have released their locks on this instance.
        committed: VersionVector,
        held: Vec<(LockingTxn, Vec<LockTarget>)>,
    },
    /// Requests locks in the given order. It replaces the transaction's previous request.
    Acquire { id: u64, txn: LockingTxn, targets: Vec<LockTarget>, may_wait: bool },
    /// Makes the transaction's request end with [`LockOutcome::Busy`] instead of waiting.
    StopWaiting { txn: u64 },
    /// Releases the transaction's lock on the key, if that is one of its recent locks.
    ReleaseKey { txn: u64, key: Key },
    /// Releases all locks of the transaction. `committed` covers the transaction's commit, if it committed.
    Release { txn: u64, committed: VersionVector },
    /// Requests a listing of all transactions.
    List { id: u64 },
}
wire_enum!(LockRequest {
    1 => Heartbeat { is_attached },
    2 => Attach { instance_count, committed, held },
    3 => Acquire { id, txn, targets, may_wait },
    4 => StopWaiting { txn },
    5 => ReleaseKey { txn, key },
    6 => Release { txn, committed },
    7 => List { id },
});

/// A message from a lock server to an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockReply {
    /// Shows that the server is running, and reports how many instances are attached to it.
    Heartbeat { instance_count: u32 },
    /// The server has released the instance's locks, because the instance's heartbeats stopped.
    Detached,
    /// The reply to `Acquire`.
    Acquired {
        id: u64,
        outcome: LockOutcome,
        /// How many of the requested locks the transaction holds, counted from the first.
        granted_count: u32,
        /// Covers the commits of all previous lock holders. The instance must apply them before it reads.
        committed: VersionVector,
    },
    /// The reply to `List`.
    Listing { id: u64, txns: Vec<ListedTxn> },
}
wire_enum!(LockReply {
    1 => Heartbeat { instance_count },
    2 => Detached,
    3 => Acquired { id, outcome, granted_count, committed },
    4 => Listing { id, txns },
});

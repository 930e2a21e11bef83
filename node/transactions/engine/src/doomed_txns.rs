//! Doomed transactions: open transactions that cannot commit, because another instance has committed a
//! conflicting change.
//!
//! Applications expect error 1213 from a write, a locking read or `COMMIT`, but not from a plain `SELECT`. A
//! doomed transaction therefore keeps its writes and locks, and its snapshot reads still succeed.
//!
//! A doomed transaction never reads the commit that doomed it. Merging its own writes with a conflicting
//! commit could show one row under two index entries, or two rows with one unique key. If the transaction
//! has no snapshot, it gets one from just before that commit, and keeps it even under READ COMMITTED.

use node_store_api::row_store::{ReadMode, StoreError};

use super::conflicts::ConflictCause;
use super::snapshots::OpenSnapshot;
use super::txn::EngineTxn;

impl EngineTxn {
    pub fn is_doomed(&self) -> bool {
        self.doomed.is_some()
    }

    /// Makes the transaction's next write, locking read or commit fail with a conflict.
    pub(super) fn doom(&mut self, cause: ConflictCause) {
        self.doomed.get_or_insert(cause);
    }

    /// Makes a snapshot from before the conflicting commit that of a doomed transaction, or else releases it.
    pub(super) fn keep_snapshot_if_doomed(&mut self, before: OpenSnapshot) {
        if self.doomed.is_some() && self.snapshot.is_none() {
            self.snapshot = Some(before);
        } else {
            self.engine.snapshots.release(before);
        }
    }

    /// Returns an error if the transaction is aborted, and aborts it if it is doomed. Call this before every
    /// operation except a snapshot read, and after every read of the newest version.
    pub(super) fn ensure_active(&mut self) -> Result<(), StoreError> {
        self.ensure_readable()?;
        if self.is_check_due() {
            self.check_suspects()?;
        }
        self.abort_if_doomed()
    }

    /// Like [`EngineTxn::ensure_active`], but considers every commit that this instance has applied.
    pub(super) fn ensure_no_conflict(&mut self) -> Result<(), StoreError> {
        self.ensure_readable()?;
        self.check_suspects()?;
        self.abort_if_doomed()
    }

    fn abort_if_doomed(&mut self) -> Result<(), StoreError> {
        self.doomed.take().map_or(Ok(()), |cause| Err(self.lose_conflict(cause)))
    }

    /// Returns an error if the transaction may no longer read in this mode.
    pub(super) fn ensure_can_read(&mut self, mode: ReadMode) -> Result<(), StoreError> {
        if mode == ReadMode::Snapshot { self.ensure_readable() } else { self.ensure_active() }
    }
}

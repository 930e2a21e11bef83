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

use super::txn::EngineTxn;

impl EngineTxn {
    pub fn is_doomed(&self) -> bool {
        self.doomed.is_some()
    }

    /// Makes the transaction's next write, locking read or commit fail with a conflict.
    pub(super) fn doom(&mut self, detail: String) {
        self.doomed.get_or_insert(detail);
    }

    /// Returns an error if the transaction is aborted, and aborts it if it is doomed. Call this before every
    /// operation except a snapshot read, and after every read of the newest version.
    pub(super) fn ensure_active(&mut self) -> Result<(), StoreError> {
        self.ensure_readable()?;
        match self.doomed.take() {
            Some(detail) => Err(self.abort_with_conflict(detail)),
            None => Ok(()),
        }
    }

    /// Returns an error if the transaction may no longer read in this mode.
    pub(super) fn ensure_can_read(&mut self, mode: ReadMode) -> Result<(), StoreError> {
        if mode == ReadMode::Snapshot { self.ensure_readable() } else { self.ensure_active() }
    }
}

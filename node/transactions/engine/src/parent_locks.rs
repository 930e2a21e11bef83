//! Locks on the parent rows of foreign keys in multi-master mode (`docs/rfcs/0009-foreign-keys.md`).
//!
//! A child row needs its parent to exist, but does not depend on the parent's other columns. When another instance
//! updates a parent row, the child's transaction therefore moves its lock to the new version, and its proposal has
//! a [parent check](node_core::parent_checks), which later updates do not invalidate.
//!
//! While a storage node runs an earlier release, the proposal checks the exact version instead. If the storage
//! nodes reject the commit because of an update, the transaction is proposed again. The same holds for an
//! update that the read checks of undecided children have blocked.
//!
//! A storage node also rejects a seal or a read range if it lacks the details of an unseen commit. Such a
//! transaction waits for those commits, and is proposed again unless one of them has doomed it.

use std::sync::atomic::Ordering;
use std::time::Instant;

use foldhash::HashSet;
use node_core::ids::{Height, Key, KeyVersion, StreamPosition, TxnId, VersionVector};
use node_core::locks::LockMode;
use node_core::parent_checks;
use node_core::txn::ReadCheck;
use node_locks::runtime;
use node_store_api::row_store::{ReadMode, StoreError, StoreTxn};

use super::txn::EngineTxn;
use super::write_set::WriteSet;

/// How often a rejected update of a parent row is proposed again if no parent lock explains the rejection.
const UPDATE_RETRIES_MAX: u32 = 16;

/// The rows that a transaction has locked only as parents, and the state of its commit retries.
#[derive(Debug, Default)]
pub(super) struct ParentRowLocks {
    /// A key leaves this set when the transaction locks the row for any other purpose.
    pub(super) keys: HashSet<Key>,
    /// How often a read check has moved to a newer version.
    updates: u64,
    /// The remaining retries of a transaction that updates a parent row. It is 0 for other transactions.
    update_retries: u32,
    /// When the storage nodes first rejected the transaction.
    first_rejection: Option<Instant>,
}

/// A copy of the transaction state that building a proposal consumes.
pub(super) struct CommitRetryState {
    write_set: WriteSet,
    parent_updates: u64,
}

impl EngineTxn {
    /// Implements [`StoreTxn::lock_parent`].
    pub(super) fn lock_parent_row(&mut self, key: &Key) -> Result<bool, StoreError> {
        self.ensure_active()?;
        if self.parents.keys.contains(key) {
            return Ok(true);
        }
        if !self.has_other_writers() || self.locked.contains_key(key) {
            return Ok(self.get(key, ReadMode::Share)?.is_some());
        }
        self.prepare_to_lock()?;
        self.acquire(key, LockMode::Shared, self.options.lock_wait)?;
        // The transaction does not depend on the row yet, so a concurrent change only needs another read.
        let version = loop {
            self.notified_versions.remove(key);
            let version = self.read_newest(key)?;
            if let Some(version) = &version {
                self.wait_until_applied(version.ver.txn)?;
            }
            let height = version.as_ref().map_or(Height(0), |version| version.ver.height);
            if self.notified_versions.get(key).is_none_or(|notified| notified.height <= height) {
                break version;
            }
        };
        self.record_lock(key, LockMode::Shared, true, version.as_ref())?;
        if version.is_none_or(|version| version.value.is_none()) {
            return self.lock_absent_key(key).map(|()| false);
        }
        self.lock_groups.add_record(key, LockMode::Shared);
        self.parents.keys.insert(key.clone());
        Ok(true)
    }

    /// Implements [`StoreTxn::note_parent_update`].
    pub(super) fn allow_update_retries(&mut self) {
        if self.has_other_writers() {
            self.parents.update_retries = UPDATE_RETRIES_MAX;
        }
    }

    /// Moves the read check of a parent row to the version that an update has written. Does nothing if the
    /// transaction depends on the row's columns.
    pub(super) fn follow_parent_update(&mut self, key: &Key, version: KeyVersion) {
        if self.parents.keys.contains(key)
            && let Some(locked) = self.locked.get_mut(key).filter(|locked| locked.height() < version.height)
        {
            locked.base = Some(version);
            self.read_positions.advance(version.txn.writer_slot, version.txn.position());
            self.parents.updates += 1;
        }
    }

    /// Turns the read checks of the rows that are locked only as parents into parent checks.
    pub(super) fn use_parent_checks(&self, checks: &mut [ReadCheck]) {
        if !self.parents.keys.is_empty() && self.volume.supports_parent_checks() {
            for check in checks.iter_mut().filter(|check| self.parents.keys.contains(&check.key)) {
                check.base = Some(parent_checks::base());
            }
        }
    }

    /// Returns whether a storage node can reject the transaction without a conflict.
    fn depends_on_unseen_commits(&self) -> bool {
        !self.seals.is_empty() || self.gap_lock_count > 0 && self.has_cluster_gap_locks()
    }

    /// Copies the state for another proposal, if a rejection need not be final.
    pub(super) fn save_for_retry(&self) -> Option<CommitRetryState> {
        let has_parents = !self.parents.keys.is_empty() || self.parents.update_retries > 0;
        (has_parents || self.depends_on_unseen_commits()).then(|| CommitRetryState {
            write_set: self.write_set.clone(),
            parent_updates: self.parents.updates,
        })
    }

    /// Restores a rejected transaction, and returns whether to propose it again, which it may be until the lock
    /// wait timeout expires. Fails if a commit has doomed the transaction.
    pub(super) fn prepare_retry(
        &mut self,
        saved: CommitRetryState,
        deps: &VersionVector,
    ) -> Result<bool, StoreError> {
        self.write_set = saved.write_set;
        self.ensure_no_conflict()?;
        let rejected = *self.parents.first_rejection.get_or_insert_with(runtime::now);
        if runtime::elapsed(rejected) >= self.options.lock_wait || self.options.killed.load(Ordering::Relaxed)
        {
            return Ok(false);
        }
        // The commit that caused the rejection may not have reached this instance yet.
        if self.parents.updates == saved.parent_updates && self.volume.barrier(&self.options.killed).is_ok() {
            self.ensure_no_conflict()?;
        }
        // Unless another writer has made progress, the next proposal would only be rejected again.
        let applied = self.engine.snapshots.latest_vector();
        let has_new_commits = applied.iter().any(|(writer_slot, StreamPosition { epoch, seq })| {
            let txn = TxnId { writer_slot, epoch, seq };
            !deps.sees(txn) && self.engine.other_writer(txn).is_some()
        });
        if self.parents.updates > saved.parent_updates || self.depends_on_unseen_commits() && has_new_commits
        {
            return Ok(true);
        }
        let retries = self.parents.update_retries;
        self.parents.update_retries = retries.saturating_sub(1);
        Ok(retries > 0)
    }
}

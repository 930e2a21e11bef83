//! Locks on the parent rows of foreign keys in multi-master mode (`docs/rfcs/0009-foreign-keys.md`).
//!
//! A child row needs its parent to exist, but does not depend on the parent's other columns. When another instance
//! may have updated a parent row, the child's transaction only notes the key, so that no rate of updates can hold it
//! up. Its commit reads those rows again, and its proposal has [parent checks](node_core::parent_checks), which later
//! updates do not invalidate.
//!
//! Until the volume purges, the proposal checks the exact version instead. If the storage nodes reject the commit
//! because of an update, the transaction is proposed again. The same holds for an update that the read checks of
//! undecided children have blocked.
//!
//! A storage node also rejects a seal or a read range if it lacks the details of an unseen commit. Such a
//! transaction waits for those commits, and is proposed again unless one of them has doomed it.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Instant;

use foldhash::HashSet;
use node_core::cache::ReadView;
use node_core::ids::{Height, Key, StreamPosition, TxnId, VersionVector};
use node_core::locks::LockMode;
use node_core::parent_checks;
use node_core::txn::ReadCheck;
use node_core::wire::RowVersion;
use node_locks::runtime;
use node_store_api::row_store::{ConflictKind, ReadMode, StoreError, StoreTxn};

use super::conflicts::ConflictCause;
use super::large_commits::BATCH_KEYS;
use super::txn::EngineTxn;
use super::write_set::WriteSet;

/// How often a rejected update of a parent row is proposed again if no parent lock explains the rejection.
const UPDATE_RETRIES_MAX: u32 = 16;

/// The rows that a transaction has locked only as parents, and the state of its commit retries.
#[derive(Debug, Default)]
pub(super) struct ParentRowLocks {
    /// A key leaves this set when the transaction locks the row for any other purpose.
    pub(super) keys: HashSet<Key>,
    /// The rows that may have changed while they were locked only as parents. Every proposal reads them again.
    unverified: BTreeSet<Key>,
    /// The remaining retries of a transaction that updates a parent row. It is 0 for other transactions.
    update_retries: u32,
    /// When the storage nodes first rejected the transaction.
    first_rejection: Option<Instant>,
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
        self.parents.keys.insert(key.clone());
        let version = self.read_parent(key);
        self.parents.keys.remove(key);
        let mut version = version?;
        if version.as_ref().is_none_or(|version| version.value.is_none()) {
            // The lock on a missing row is an ordinary one, so no change of the row may go unnoticed.
            self.parents.unverified.remove(key);
            version = self.read_parent(key)?;
        }
        self.record_lock(key, LockMode::Shared, true, version.as_ref())?;
        if version.is_none_or(|version| version.value.is_none()) {
            return self.lock_absent_key(key).map(|()| false);
        }
        self.lock_groups.add_record(key, LockMode::Shared);
        self.parents.keys.insert(key.clone());
        Ok(true)
    }

    /// Reads a newly locked row. The transaction does not depend on it yet, so a reported change only needs another read.
    fn read_parent(&mut self, key: &Key) -> Result<Option<RowVersion>, StoreError> {
        loop {
            self.notified_versions.remove(key);
            let version = self.read_newest(key)?;
            if let Some(version) = &version {
                self.wait_until_applied(version.ver.txn)?;
            }
            let height = version.as_ref().map_or(Height(0), |version| version.ver.height);
            if self.notified_versions.get(key).is_none_or(|notified| notified.height <= height) {
                return Ok(version);
            }
        }
    }

    /// Implements [`StoreTxn::note_parent_update`].
    pub(super) fn allow_update_retries(&mut self) {
        if self.has_other_writers() {
            self.parents.update_retries = UPDATE_RETRIES_MAX;
        }
    }

    /// Returns whether the transaction has locked a row only as a parent, or has yet to verify such a row.
    pub(super) fn has_parent_rows(&self) -> bool {
        !self.parents.keys.is_empty() || !self.parents.unverified.is_empty()
    }

    /// Leaves a possible change of a row to the commit, and returns true, if the row is locked only as a parent.
    pub(super) fn defer_parent_change(&mut self, key: &Key) -> bool {
        let Some(parent) = self.parents.keys.get(key) else { return false };
        self.parents.unverified.insert(parent.clone());
        true
    }

    /// Makes a parent row an ordinary locked row, on whose newly read `version` the transaction depends.
    pub(super) fn end_parent_lock(&mut self, key: &Key, version: Option<&RowVersion>) {
        if self.parents.keys.remove(key)
            && let Some(RowVersion { ver, value: Some(_) }) = version
            && let Some(locked) = self.locked.get_mut(key).filter(|locked| locked.height() < ver.height)
        {
            locked.base = Some(*ver);
        }
    }

    /// Like [`EngineTxn::compute_dependencies`], but also moves the locks on parent rows to their versions as of the
    /// result. Fails if one of those rows is gone.
    pub(super) fn compute_dependencies_with_parents(&mut self) -> Result<VersionVector, StoreError> {
        let deps = self.compute_dependencies()?;
        if self.parents.unverified.is_empty() {
            return Ok(deps);
        }
        let snapshot = self.engine.snapshots.take();
        let deps = (*snapshot.vector).clone();
        let verified = self.ensure_no_conflict().and_then(|()| self.verify_parents(&deps));
        self.engine.snapshots.release(snapshot);
        verified?;
        self.ensure_readable().map(|()| deps)
    }

    fn verify_parents(&mut self, deps: &VersionVector) -> Result<(), StoreError> {
        let keys: Vec<Key> =
            self.parents.unverified.iter().filter(|key| self.locked.contains_key(*key)).cloned().collect();
        for batch in keys.chunks(BATCH_KEYS) {
            self.engine.prefetch(self.read_context(), &mut batch.iter())?;
            for key in batch {
                let found = self.engine.read_point(self.read_context(), key, ReadView::Snapshot(deps))?;
                let live = found.as_ref().filter(|found| found.value.is_some()).map(|found| found.ver);
                let locked = self.locked.get_mut(key).expect("the key is locked");
                // After a large commit, the row may have been deleted and inserted again. The child then follows the
                // insert. A referenced secondary key has its own lock.
                if live.is_some() && self.parents.keys.contains(key) {
                    locked.base = live;
                } else if live != locked.base {
                    let winner = found.and_then(|found| self.engine.other_writer(found.ver.txn));
                    return Err(self.lose_conflict(ConflictCause::new(ConflictKind::Row, key, winner)));
                }
            }
        }
        Ok(())
    }

    /// Turns the read checks of the rows that are locked only as parents into parent checks.
    pub(super) fn use_parent_checks(&self, checks: &mut [ReadCheck]) {
        if !self.parents.keys.is_empty() {
            for check in checks.iter_mut().filter(|check| self.parents.keys.contains(&check.key)) {
                check.base = Some(parent_checks::base());
            }
        }
    }

    /// Returns whether a storage node can reject the transaction without a conflict.
    fn depends_on_unseen_commits(&self) -> bool {
        self.has_parent_rows() || !self.seals.is_empty() || self.has_read_ranges()
    }

    /// Copies the write set, which building a proposal consumes, if a rejection need not be final.
    pub(super) fn save_for_retry(&self) -> Option<WriteSet> {
        (self.parents.update_retries > 0 || self.depends_on_unseen_commits()).then(|| self.write_set.clone())
    }

    /// Restores a rejected transaction, and returns whether to propose it again, which it may be until the lock
    /// wait timeout expires. Fails if a commit has doomed the transaction.
    pub(super) fn prepare_retry(
        &mut self,
        saved: WriteSet,
        deps: &VersionVector,
    ) -> Result<bool, StoreError> {
        self.write_set = saved;
        self.ensure_no_conflict()?;
        let rejected = *self.parents.first_rejection.get_or_insert_with(runtime::now);
        if runtime::elapsed(rejected) >= self.options.lock_wait || self.options.killed.load(Ordering::Relaxed)
        {
            return Ok(false);
        }
        // The commit that caused the rejection may not have reached this instance yet.
        if self.volume.barrier(&self.options.killed).is_ok() {
            self.ensure_no_conflict()?;
        }
        // Unless another writer has made progress, the next proposal would only be rejected again.
        let applied = self.engine.snapshots.latest_vector();
        let has_new_commits = applied.iter().any(|(writer_slot, StreamPosition { epoch, seq })| {
            let txn = TxnId { writer_slot, epoch, seq };
            !deps.sees(txn) && self.engine.other_writer(txn).is_some()
        });
        if self.depends_on_unseen_commits() && has_new_commits {
            return Ok(true);
        }
        let retries = self.parents.update_retries;
        self.parents.update_retries = retries.saturating_sub(1);
        Ok(retries > 0)
    }
}

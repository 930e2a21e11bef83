//! Locks that end before their transaction: those of rows that do not match at READ COMMITTED, and those of
//! undone inserts.

use std::collections::HashMap;

use node_core::ids::Key;
use node_store_api::log_rows::is_log_key;
use node_store_api::row_store::{GapLockKind, StoreTxn};

use super::is_catalog_key;
use super::txn::EngineTxn;

/// The locks that a scan may release again, because nothing else in the transaction relies on them.
#[derive(Debug, Default)]
pub(super) struct ProvisionalLocks {
    is_enabled: bool,
    /// Counts the changes of `is_enabled`, so that it identifies one read.
    read_number: u64,
    /// The read that has locked each key.
    keys: HashMap<Key, u64>,
}

impl ProvisionalLocks {
    pub(super) fn set_enabled(&mut self, is_enabled: bool) {
        self.is_enabled = is_enabled;
        self.read_number += 1;
    }

    /// Keeps a lock that an earlier read has taken, because the current one needs it too.
    pub(super) fn confirm(&mut self, key: &Key) {
        if self.keys.get(key).is_some_and(|read| *read != self.read_number) {
            self.keys.remove(key);
        }
    }

    pub(super) fn confirm_all(&mut self) {
        self.keys.clear();
    }
}

impl EngineTxn {
    pub(super) fn holds_lock(&self, key: &Key) -> bool {
        self.locked.contains_key(key) || self.unread_locks.contains_key(key)
    }

    /// Call this after a lock is granted, and before it is recorded.
    pub(super) fn note_new_lock(&mut self, key: &Key) {
        if self.provisional_locks.is_enabled && !self.holds_lock(key) {
            self.provisional_locks.keys.insert(key.clone(), self.provisional_locks.read_number);
        }
    }

    pub(super) fn release_if_provisional(&mut self, key: &Key) {
        if self.provisional_locks.keys.remove(key).is_some() && self.write_set.get(key).is_none() {
            self.release_lock(key);
        }
    }

    /// Releases the lock on a key that the transaction has not written. Returns false if the lock is too old.
    pub(super) fn release_lock(&mut self, key: &Key) -> bool {
        if !self.owner.as_ref().is_some_and(|(owner, _)| self.engine.lock_manager.release_recent(*owner, key))
        {
            return false;
        }
        self.forget_lock(key);
        self.unread_locks.remove(key);
        self.forget_unlocked_row(key);
        self.release_key_in_cluster(key);
        true
    }

    /// Unlocks the inserts among the undone writes. As in InnoDB, each leaves a gap lock at REPEATABLE READ.
    pub(super) fn release_undone_inserts(&mut self, undone: &[Key]) {
        for key in undone.iter().filter(|key| !is_catalog_key(key) && !is_log_key(key)) {
            let Some(held) = self.locked.get(key).filter(|held| !held.live) else { continue };
            // If the commit must verify that the key is absent, the key stays locked or gets a verified gap lock.
            let may_continue = match self.validates_all_reads() {
                true => self.lock_absent_key(key).is_ok(),
                false => self.has_other_writers() && held.check || self.release_lock(key),
            };
            // An error recurs at the transaction's next operation, which can report it.
            if !may_continue || self.lock_record_gap(key, GapLockKind::SearchEnd).is_err() {
                return;
            }
        }
    }
}

//! Locking reads and writes. A transaction takes the lock and then reads the newest committed version, which
//! becomes its *base*.
//!
//! No other transaction on this instance can then change the key. A commit on another instance can, and this
//! transaction must then abort, because the storage nodes would reject it. The thread that applies such
//! commits does not know which version was read. It therefore posts the key and its new version number to the
//! transaction's inbox, and the transaction compares them with its base. With `borealis_row_locks = CLUSTER`,
//! such a commit happens only if the lock server has failed (`cluster_row_locks`).

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use node_core::ids::{Height, Key, TxnId, VersionVector};
use node_core::locked_keys;
use node_core::locks::messages::LockTarget;
use node_core::locks::{KeySpan, LockMode, LockOwner};
use node_core::quorum::ClusterMode;
use node_core::wire::RowVersion;
use node_locks::runtime;
use node_store_api::row_store::{ConflictKind, Isolation, KeyRange, StoreError};

use super::conflicts::ConflictCause;
use super::is_catalog_key;
use super::lock_manager::{FENCED, LockWaitResult, LockedKeyChange, RESET, TxnInbox, TxnNotifications};
use super::reads::next_key;
use super::txn::{EngineTxn, live_version};

/// Memory per lock, excluding the key: its entries in the transaction, the lock table and the owner's list.
const LOCK_BYTES: usize = 320;
/// Memory per uncommitted write, excluding key and value: the lock, the write, its undo entry, and its copies
/// for the storage nodes.
const CHANGE_BYTES: usize = 700;
/// The total memory of all transactions is checked whenever one transaction has grown by this much.
const MEMORY_STEP_BYTES: usize = 256 << 10;

/// A callback that requests a lock for an owner, with a timeout.
type LockRequestFn<'a> = &'a mut dyn FnMut(&EngineTxn, (LockOwner, &TxnInbox), Duration) -> LockWaitResult;

impl EngineTxn {
    /// Processes the notifications in the transaction's inbox. A conflicting commit dooms the transaction.
    /// The loss of the writer role or of row versions aborts it.
    pub(super) fn process_notifications(&mut self) -> Result<(), StoreError> {
        let Some((_, inbox)) = self.owner.as_ref().filter(|(_, inbox)| inbox.has_notifications()) else {
            return Ok(());
        };
        let mut notifications = inbox.take_notifications();
        let (flags, mut snapshot) = (notifications.flags, notifications.snapshot.take());
        let suspects = std::mem::take(&mut notifications.suspects);
        if self.doomed.is_none() {
            self.doom_if_conflicted(notifications, snapshot.as_ref().map(|snapshot| &*snapshot.vector));
        }
        if self.doomed.is_some() {
            // An earlier large commit may conflict too.
            self.unchecked
                .take()
                .into_iter()
                .for_each(|earlier| self.keep_snapshot_if_doomed(earlier.before));
        } else if !suspects.is_empty() {
            snapshot = snapshot.and_then(|before| self.add_suspects(suspects, before));
        }
        snapshot.into_iter().for_each(|before| self.keep_snapshot_if_doomed(before));
        if flags & FENCED != 0 {
            return Err(self.abort(StoreError::ReadOnly));
        }
        if flags & RESET != 0 {
            return Err(self.abort_with_conflict("changes to locked rows may have been missed".into()));
        }
        Ok(())
    }

    /// Dooms the transaction if one of the reported commits conflicts with it. The snapshot `before` includes
    /// none of these commits.
    fn doom_if_conflicted(&mut self, notifications: TxnNotifications, before: Option<&VersionVector>) {
        let TxnNotifications { changes, checked, phantom, gap_writes, .. } = notifications;
        self.doom_if_overwritten(changes);
        // Another transaction's read check conflicts with a sealed key only while this transaction still
        // writes that key. If the write was rolled back, other transactions may reference the row.
        if let Some((key, writer)) = checked.iter().find(|(key, _)| self.write_set.get(key).is_some()) {
            self.doom(ConflictCause::new(ConflictKind::Reference, key, Some(*writer)));
        }
        if self.doomed.is_none() && self.has_cluster_gap_locks() {
            let insert = || before.map_or(gap_writes.first(), |before| self.find_insert(&gap_writes, before));
            if let Some(write) = phantom.as_ref().or_else(insert) {
                self.doom(ConflictCause::new(ConflictKind::Range, &write.key, Some(write.writer)));
            }
        }
    }

    /// Dooms the transaction if it has read an older version of one of the keys.
    pub(super) fn doom_if_overwritten(&mut self, changes: Vec<LockedKeyChange>) {
        for LockedKeyChange { key, ver, is_update } in changes {
            if is_update && self.defer_parent_change(&key) {
                continue;
            }
            match self.locked.get(&key) {
                Some(held) if held.height() < ver.height => {
                    self.doom(ConflictCause::new(ConflictKind::Row, &key, Some(ver.txn.writer_slot)));
                }
                Some(_) => {}
                // The key is locked, but the version read under the lock is not recorded yet. Save the new
                // version for `record_lock` to compare.
                None => {
                    let notified = self.notified_versions.entry(key).or_insert(ver);
                    *notified = ver.max(*notified);
                }
            }
        }
    }

    /// Locks a key and returns its newest committed version, including tombstones. `scanned` is a version
    /// that a scan just found, with the cache's change count; it saves a second read if nothing has changed.
    pub(super) fn lock_and_read(
        &mut self,
        key: &Key,
        mode: LockMode,
        check: bool,
        wait: Duration,
        scanned: Option<(Option<RowVersion>, u64)>,
    ) -> Result<Option<RowVersion>, StoreError> {
        self.prepare_to_lock()?;
        let waited = self.acquire(key, mode, wait)?;
        let changes = self.engine.cache_change_count.load(Ordering::Acquire);
        let version = match scanned {
            Some((version, then)) if !waited && then == changes => {
                self.after_current_read(key, version.as_ref())?;
                self.ensure_active()?;
                version
            }
            _ => self.read_newest(key)?,
        };
        if let Some(version) = &version {
            self.wait_until_applied(version.ver.txn)?;
        }
        self.record_lock(key, mode, check, version.as_ref())?;
        Ok(version)
    }

    /// Waits until this instance has applied `txn`, which wrote a row version that was just read from
    /// storage. Storage can be ahead of the instance, and the same commit may have changed a row that this
    /// transaction has locked. Only applying the commit reveals that.
    pub(super) fn wait_until_applied(&mut self, txn: TxnId) -> Result<(), StoreError> {
        let engine = &self.engine;
        if !engine.snapshots.wait_until_visible(txn, engine.config.lease_wait, &self.options.killed) {
            if self.options.killed.load(Ordering::Relaxed) {
                return Err(StoreError::Killed);
            }
            let reason = "timed out waiting for this instance to receive the commit that wrote a row".into();
            return Err(StoreError::Unavailable { reason });
        }
        self.ensure_active()
    }

    /// Locks a key that may be inserted. If the row already exists, this does not wait for gap locks, because
    /// the statement only needs to know that it exists.
    pub(super) fn lock_for_insert(
        &mut self,
        key: &Key,
        wait: Duration,
    ) -> Result<Option<RowVersion>, StoreError> {
        let exists = |version: &Option<RowVersion>| version.as_ref().is_some_and(|it| it.value.is_some());
        if (self.is_locked_in_cluster(key) || self.engine.lock_manager.is_gap_locked(key))
            && !self.locked.contains_key(key)
            && exists(&self.read_newest(key)?)
        {
            let version = self.lock_and_read(key, LockMode::Exclusive, false, wait, None)?;
            if exists(&version) {
                return Ok(version);
            }
            self.forget_lock(key);
        }
        self.lock_and_read(key, LockMode::Insert, false, wait, None)
    }

    /// Implements [`node_store_api::row_store::StoreTxn::lock_or_share`].
    pub(super) fn lock_for_duplicate_check(
        &mut self,
        key: &Key,
        wait: Duration,
    ) -> Result<Option<RowVersion>, StoreError> {
        let exists = |version: &Option<RowVersion>| version.as_ref().is_some_and(|it| it.value.is_some());
        self.lock_groups.add_request(key, LockMode::Insert);
        let was_locked = self.holds_lock(key);
        if was_locked && self.write_set.get(key).is_some() {
            return self.lock_for_insert(key, wait);
        }
        self.prepare_to_lock()?;
        let changes = self.engine.cache_change_count.load(Ordering::Acquire);
        let newest = self.read_newest(key)?;
        if !exists(&newest) {
            match self.lock_and_read(key, LockMode::Insert, false, Duration::ZERO, Some((newest, changes))) {
                Err(StoreError::LockTimeout) => {}
                result => return result,
            }
        }
        let (version, has_waited) =
            match self.lock_and_read(key, LockMode::Shared, false, Duration::ZERO, None) {
                Err(StoreError::LockTimeout) => {
                    (self.lock_and_read(key, LockMode::Shared, false, wait, None)?, true)
                }
                result => (result?, false),
            };
        if exists(&version) {
            if !was_locked {
                self.lock_groups.add_record(key, LockMode::Shared);
            }
            return Ok(version);
        }
        // As in InnoDB, the shared lock outlasts a row that disappears during the wait, so two such waiters deadlock.
        if !has_waited && !was_locked {
            self.release_lock(key);
        }
        self.lock_and_read(key, LockMode::Insert, false, wait, None)
    }

    /// Replaces the row lock on a key that turned out not to exist. Under REPEATABLE READ it becomes a gap
    /// lock, which blocks inserts until the transaction ends. In multi-master mode the key stays locked
    /// instead, and the commit verifies it with one read check. With the lock server, a gap lock is used if the
    /// commit verifies gap locks, so that two transactions can both find the key absent, as in InnoDB.
    pub(super) fn lock_absent_key(&mut self, key: &Key) -> Result<(), StoreError> {
        if is_catalog_key(key) {
            return Ok(());
        }
        if self.uses_gap_locks() {
            let is_gap_verified = self.is_locked_in_cluster(key)
                && self.has_cluster_gap_locks()
                && self.engine.are_read_ranges_enabled();
            if self.engine.config.mode == ClusterMode::MultiMaster && !is_gap_verified {
                return Ok(());
            }
            self.lock_range((key, Some(&next_key(key))), self.options.lock_wait)?;
            // An insert that committed before the gap lock is reported only as a change of the locked key.
            self.ensure_active()?;
        }
        self.release_lock(key);
        Ok(())
    }

    pub(super) fn forget_lock(&mut self, key: &Key) {
        if self.locked.remove(key).is_some() {
            self.locked_key_bytes -= key.len();
        }
    }

    /// Returns whether locking reads take gap locks on the ranges that they scan.
    pub(super) fn uses_gap_locks(&self) -> bool {
        self.options.isolation == Isolation::RepeatableRead
    }

    /// Waits for uncommitted inserts in the range, and takes a gap lock if the isolation level requires one.
    pub(super) fn lock_range(&mut self, range: KeySpan<'_>, wait: Duration) -> Result<(), StoreError> {
        self.request_range((range, self.uses_gap_locks()), wait)
    }

    /// Waits for uncommitted inserts in the range, and takes a gap lock if the flag is set.
    pub(super) fn request_range(
        &mut self,
        range: (KeySpan<'_>, bool),
        wait: Duration,
    ) -> Result<(), StoreError> {
        self.prepare_to_lock()?;
        self.lock_range_in_cluster(range, wait)?;
        let mut gap_count = 0;
        let ((start, end), lock_gap) = range;
        let target = || LockTarget::Range { start: start.clone(), end: end.cloned(), lock_gap };
        self.wait_for_lock(wait, &target, &mut |txn, owner_and_inbox, left| {
            let waited;
            (waited, gap_count) =
                txn.engine.lock_manager.lock_range(owner_and_inbox, range, left, &txn.options.killed);
            waited
        })?;
        self.gap_lock_count = gap_count;
        self.enforce_size_limits(0)
    }

    /// Locks a key for writing. It is read only if it was not already locked exclusively.
    pub(super) fn lock_for_write(&mut self, key: &Key, mode: LockMode) -> Result<(), StoreError> {
        if self.locked.get(key).is_some_and(|held| held.mode == LockMode::Exclusive)
            && !self.needs_insert_lock(key, mode)
        {
            return match self.engine.is_writer() {
                true => Ok(()),
                false => Err(StoreError::ReadOnly),
            };
        }
        self.lock_and_read(key, mode, false, self.options.lock_wait, None).map(|_| ())
    }

    /// Locks the index entry of a new row, without reading it. If another instance writes the key
    /// concurrently, this transaction is notified when that commit is applied.
    pub(super) fn lock_new_key(&mut self, key: &Key) -> Result<(), StoreError> {
        self.prepare_to_lock()?;
        self.acquire(key, LockMode::Insert, self.options.lock_wait)?;
        self.record_lock(key, LockMode::Insert, false, None)?;
        self.locked.entry(key.clone()).and_modify(|held| held.follows_row = true);
        Ok(())
    }

    /// Requires the key to still be at the version that the transaction has read when it commits.
    pub(super) fn add_read_check(&mut self, key: &Key) -> Result<(), StoreError> {
        if self.locked.get(key).is_some_and(|held| held.check) && !self.parents.keys.contains(key) {
            return Ok(());
        }
        let read = match is_catalog_key(key) {
            true => self.catalog_reads.get(key).copied(),
            false if self.has_snapshot() => Some(self.read_snapshot(key)?.as_ref().and_then(live_version)),
            false => None,
        };
        let current = self.lock_and_read(key, LockMode::Shared, true, self.options.lock_wait, None)?;
        if read.is_some_and(|read| read != current.as_ref().and_then(live_version)) {
            return Err(self.lose_row(key, current.map(|current| current.ver.txn)));
        }
        Ok(())
    }

    /// Seals a key that the transaction writes: the transaction fails if another instance first commits one
    /// that depends on that key, such as an insert whose foreign key references it.
    pub(super) fn seal_key(&mut self, key: &Key, children: Option<KeyRange>) -> Result<(), StoreError> {
        if self.engine.config.mode == ClusterMode::SingleMaster {
            return Ok(());
        }
        self.lock_for_write(key, LockMode::Exclusive)?;
        if let (Some(held), Some((owner, _))) = (self.locked.get_mut(key), &self.owner) {
            held.sealed = true;
            self.engine.lock_manager.seal(*owner, key);
            self.seals.push((key.clone(), children));
        }
        Ok(())
    }

    /// Rewrites, with their current values, the rows that were locked for update but not modified. Otherwise
    /// such a lock would be only a read check at commit, and two instances' read checks of one row do not
    /// conflict.
    pub(super) fn rewrite_locked_rows(&mut self) -> Result<(), StoreError> {
        let unwritten = |(key, held): &(&Key, &locked_keys::LockedKey)| {
            held.for_update && self.write_set.get(key).is_none()
        };
        let keys: BTreeSet<Key> = self.locked.iter().filter(unwritten).map(|(key, _)| key.clone()).collect();
        for key in keys {
            if let Some(value) = self.read_newest(&key)?.and_then(|version| version.value) {
                self.write(key, Some(value), LockMode::Exclusive)?;
            }
        }
        Ok(())
    }

    pub(super) fn prepare_to_lock(&mut self) -> Result<(), StoreError> {
        if !self.engine.is_writer() {
            return Err(StoreError::ReadOnly);
        }
        if !self.are_prepared_locks_current() {
            self.restore_prepared_locks()?;
        }
        self.before_current_read()
    }

    /// Acquires the lock and returns whether it had to wait.
    pub(super) fn acquire(&mut self, key: &Key, mode: LockMode, wait: Duration) -> Result<bool, StoreError> {
        self.provisional_locks.confirm(key);
        if self.locked.get(key).is_some_and(|held| held.covers(mode)) && !self.needs_insert_lock(key, mode) {
            return Ok(false);
        }
        let waited = self.request_key(key, mode, wait)?;
        let waited = self.resolve_uncommitted_row((key, mode), wait, waited)?;
        // The row's commit group may have timed out.
        self.engine.wait_for_undecided_commits(&self.options.killed)?;
        Ok(waited)
    }

    /// Requests a lock from the lock server and the lock table, and returns whether it had to wait.
    pub(super) fn request_key(
        &mut self,
        key: &Key,
        mode: LockMode,
        wait: Duration,
    ) -> Result<bool, StoreError> {
        self.lock_groups.add_request(key, mode);
        self.lock_key_in_cluster(key, mode, wait)?;
        let target = || LockTarget::Key { key: key.clone(), mode };
        let waited = self.wait_for_lock(wait, &target, &mut |txn, owner_and_inbox, left| {
            txn.engine.lock_manager.acquire(owner_and_inbox, key, mode, left, &txn.options.killed)
        })?;
        if !waited {
            self.note_new_lock(key);
        }
        Ok(waited)
    }

    /// Returns whether the transaction is about to insert a key that a locking read found absent. The lock of
    /// that read has not waited for the gap locks of other transactions.
    fn needs_insert_lock(&self, key: &Key, mode: LockMode) -> bool {
        mode == LockMode::Insert
            && self.locked.get(key).is_some_and(|held| held.check && !held.live)
            && self.write_set.get(key).is_none()
    }

    /// Runs a lock request until it is granted or fails. Returns whether it had to wait.
    fn wait_for_lock(
        &mut self,
        wait: Duration,
        target: &dyn Fn() -> LockTarget,
        request: LockRequestFn<'_>,
    ) -> Result<bool, StoreError> {
        let (owner, inbox) =
            self.owner.get_or_insert_with(|| self.engine.lock_manager.register(&self.options));
        let (owner, inbox) = (*owner, inbox.clone());
        inbox.weight.store(self.weight(), Ordering::Relaxed);
        let mut left = wait;
        loop {
            let began = runtime::now();
            match request(self, (owner, &inbox), left) {
                LockWaitResult::Granted(waited) => {
                    self.engine.wait_for_undecided_commits(&self.options.killed)?;
                    return Ok(waited);
                }
                LockWaitResult::Deadlock => return Err(self.abort_as_deadlock_victim(Some(target()))),
                LockWaitResult::Killed => return Err(StoreError::Killed),
                LockWaitResult::Timeout => return Err(StoreError::LockTimeout),
                // Keep waiting unless the notification dooms the transaction.
                LockWaitResult::Notified => self.ensure_active()?,
            }
            left = left.saturating_sub(runtime::elapsed(began));
        }
    }

    /// Records a lock and its base version. Aborts the transaction if the key has changed under the lock.
    pub(super) fn record_lock(
        &mut self,
        key: &Key,
        mode: LockMode,
        check: bool,
        version: Option<&RowVersion>,
    ) -> Result<(), StoreError> {
        let mode = if mode == LockMode::Insert { LockMode::Exclusive } else { mode };
        let base = version.map(|version| version.ver);
        if self.options.snapshot_isolation
            && let Some(base) = base
            && !self.snapshot()?.sees(base.txn)
        {
            return Err(self.lose_row(key, Some(base.txn)));
        }
        let read = base.map_or(Height(0), |base| base.height);
        if let Some(notified) = self.notified_versions.remove(key).filter(|notified| read < notified.height) {
            return Err(self.lose_row(key, Some(notified.txn)));
        }
        self.end_parent_lock(key, version);
        let before = self.locked.len();
        if !locked_keys::record_lock(&mut self.locked, key, mode, check, version) {
            return Err(self.lose_row(key, base.map(|base| base.txn)));
        }
        if self.locked.len() > before {
            self.locked_key_bytes += key.len();
            self.enforce_size_limits(0)?;
        }
        Ok(())
    }

    /// Rolls the transaction back, because `writer` has changed a key since the transaction read it.
    fn lose_row(&mut self, key: &Key, writer: Option<TxnId>) -> StoreError {
        match writer.and_then(|txn| self.engine.other_writer(txn)) {
            Some(winner) if self.engine.config.mode == ClusterMode::MultiMaster => {
                self.lose_conflict(ConflictCause::new(ConflictKind::Row, key, Some(winner)))
            }
            _ => self.abort_with_conflict("a row has changed since the transaction read it".into()),
        }
    }

    /// Returns an error if `more` additional bytes would exceed the transaction's size limit or the
    /// instance's memory.
    ///
    /// The size of a write is the key and value bytes of its rows and index entries, as a client would
    /// measure it. The size of a key that is only locked is the memory that the lock uses.
    pub(super) fn enforce_size_limits(&mut self, more: usize) -> Result<(), StoreError> {
        let more = more + self.journal.bytes();
        let (changed, changed_bytes) = self.write_set.key_count_and_bytes();
        // Changed keys are locked too, so subtract them to count the keys that are only locked.
        let locked = (self.locked.len() - changed + self.gap_lock_count) * LOCK_BYTES + self.locked_key_bytes
            - changed_bytes;
        let limit = self.options.limit.bytes();
        if self.write_set.bytes() + locked + more > limit {
            return Err(StoreError::TooLarge { limit });
        }
        let memory = self.write_set.bytes()
            + changed * CHANGE_BYTES
            + self.unread_locks.len() * LOCK_BYTES
            + locked
            + more;
        if memory <= self.charged_bytes + MEMORY_STEP_BYTES {
            return Ok(());
        }
        let step = memory - std::mem::replace(&mut self.charged_bytes, memory);
        if self.engine.reserve_transaction_memory(step) {
            return Ok(());
        }
        Err(StoreError::OutOfMemory { limit: self.engine.config.transactions_bytes })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use node_core::ids::{Epoch, KeyVersion, Seq, WriterSlot};
    use node_core::txn::{Txn, Write};
    use node_core::wire::{BlockRequest, RowBlock};
    use node_store_api::row_store::TxnOptions;

    use super::*;
    use crate::{CommitError, Proposal, Volume};
    use crate::{Engine, EngineConfig};

    /// A volume that the tests never call.
    pub(crate) struct UnusedVolume;

    impl Volume for UnusedVolume {
        fn read_blocks(&self, _: BlockRequest) -> Result<Vec<RowBlock>, StoreError> {
            Err(StoreError::Killed)
        }
        fn commit(&self, _: Proposal) -> Result<TxnId, CommitError> {
            Err(CommitError::Fenced)
        }
        fn read_index(&self, _: &AtomicBool) -> Result<(), StoreError> {
            Err(StoreError::Killed)
        }
        fn barrier(&self, _: &AtomicBool) -> Result<(), StoreError> {
            Err(StoreError::Killed)
        }
        fn is_lease_valid(&self) -> bool {
            false
        }
    }

    fn at(height: u64) -> RowVersion {
        let txn = TxnId { writer_slot: WriterSlot(1), epoch: Epoch(1), seq: Seq(height) };
        RowVersion { ver: KeyVersion { height: Height(height), txn }, value: Some(Key::from_static(b"row")) }
    }

    /// Simulates a transaction that has locked a key and read height `read`. The feed then raises the key to
    /// height 2, and the notification arrives before the base is recorded.
    fn overwritten_while_locking(read: u64) -> Result<(), StoreError> {
        let engine = Arc::new(Engine::new(EngineConfig::new(ClusterMode::MultiMaster, 0, 1 << 20)));
        let options = TxnOptions { lock_wait: Duration::from_secs(1), ..TxnOptions::default() };
        let mut txn = EngineTxn::new(engine.clone(), Arc::new(UnusedVolume), options);
        let key = Key::from_static(b"key");
        assert_eq!(txn.acquire(&key, LockMode::Shared, Duration::ZERO), Ok(false));
        let write = Write { key: key.clone(), base: Some(at(1).ver), value: at(2).value };
        engine.lock_manager.notify_commit(&Txn { writes: vec![write], ..Txn::default() });
        assert_eq!(txn.ensure_active(), Ok(()));
        txn.record_lock(&key, LockMode::Shared, true, Some(&at(read)))
    }

    #[test]
    fn commit_between_reading_and_recording_a_lock_dooms_the_txn() {
        assert!(matches!(overwritten_while_locking(1), Err(StoreError::Conflict { .. })));
        assert_eq!(overwritten_while_locking(2), Ok(()));
    }
}

//! The cache, snapshots and row locks of a simulated instance. This is a single-threaded equivalent of
//! `node/instance/src/engine`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use node_core::cache::{ActiveSnapshots, BlockFetchId, BlockInstallError, Cache, CacheApplyOutcome};
use node_core::commit_groups::CommitGroups;
use node_core::coordinator::Millis;
use node_core::ids::{Height, Key, TxnId, VersionVector, WriterSlot};
use node_core::instance::CommitError;
use node_core::locks::{LockOwner, LockTable};
use node_core::quorum::ClusterMode;
use node_core::txn::Txn;
use node_core::wire::{ChangeFeedItem, RowBlock};

/// Number of decided transactions from storage that are applied per batch.
const APPLY_BATCH_ITEMS: usize = 32;

/// Notifications for a transaction that holds or waits for locks.
#[derive(Debug, Default)]
pub(super) struct LockOwnerInbox {
    pub(super) session: usize,
    pub(super) granted: bool,
    /// Keys whose changes other transactions committed while this transaction had them locked, with their new
    /// version numbers.
    pub(super) changes: Vec<(Key, Height)>,
    sealed: Vec<Key>,
    /// Keys that this transaction seals (protects against new references), but that other transactions have
    /// referenced through a committed read check.
    pub(super) checked: Vec<Key>,
    pub(super) fenced: bool,
    pub(super) reset: bool,
    /// Whether a commit has written into a range that this transaction has gap-locked.
    pub(super) phantom: bool,
}

impl LockOwnerInbox {
    pub(super) fn has_notifications(&self) -> bool {
        self.fenced || self.reset || self.phantom || !self.changes.is_empty() || !self.checked.is_empty()
    }
}

pub(crate) struct SimEngine {
    pub(super) mode: ClusterMode,
    pub(super) cache: Cache,
    pub(super) cache_bytes: usize,
    /// The version vector that new read snapshots use. It only ever advances.
    published: Arc<VersionVector>,
    /// Earlier snapshots, oldest first. A snapshot is open while a transaction references it.
    older: Vec<Weak<VersionVector>>,
    pub(super) locks: LockTable,
    /// A session is woken by its number.
    pub(super) groups: CommitGroups<usize>,
    pub(super) inboxes: BTreeMap<LockOwner, LockOwnerInbox>,
    next_owner: u64,
    pub(crate) writer: bool,
    /// The instance's own writer slot in multi-master mode.
    writer_slot: Option<WriterSlot>,
    /// Number of times that the cache was reset in a way that may have skipped changes.
    pub(super) resets: u64,
}

impl SimEngine {
    pub(super) fn new(mode: ClusterMode, writer_slot: WriterSlot, cache_bytes: usize) -> SimEngine {
        SimEngine {
            writer_slot: Some(writer_slot).filter(|_| mode == ClusterMode::MultiMaster),
            mode,
            cache: Cache::new(VersionVector::new()),
            cache_bytes,
            published: Arc::default(),
            older: Vec::new(),
            locks: LockTable::new(),
            groups: CommitGroups::new(mode),
            inboxes: BTreeMap::new(),
            next_owner: 1,
            writer: false,
            resets: 0,
        }
    }
    pub(crate) fn applied(&self) -> &VersionVector {
        &self.published
    }
    /// Returns the transaction's writer slot, unless the slot is this instance's own.
    pub(super) fn other_writer(&self, txn: TxnId) -> Option<WriterSlot> {
        self.writer_slot.filter(|own| *own != txn.writer_slot).map(|_| txn.writer_slot)
    }
    pub(super) fn snapshot(&self) -> Arc<VersionVector> {
        self.published.clone()
    }
    fn open_snapshots(&self) -> impl Iterator<Item = Arc<VersionVector>> {
        self.older.iter().filter_map(Weak::upgrade).chain([self.published.clone()])
    }
    /// Returns the oldest open snapshot, or the current one if none is older.
    pub(super) fn low_water_mark(&self) -> VersionVector {
        self.open_snapshots().next().map(|oldest| (*oldest).clone()).unwrap_or_default()
    }
    /// Returns the open read snapshots. The returned value keeps all of them open, so drop it before checking
    /// again which snapshots are open.
    fn snapshot_horizon(&self) -> ActiveSnapshots {
        ActiveSnapshots::new(self.open_snapshots().collect())
    }
    pub(super) fn install_block(
        &mut self,
        id: BlockFetchId,
        block: RowBlock,
    ) -> Result<(), BlockInstallError> {
        let horizon = self.snapshot_horizon();
        self.cache.install(id, block, &horizon)
    }
    /// Makes everything applied so far visible to new snapshots.
    fn publish_snapshot(&mut self) {
        let applied = self.cache.applied();
        if *self.published != *applied {
            self.older.retain(|snapshot| snapshot.strong_count() > 0);
            self.older.push(Arc::downgrade(&self.published));
            self.published = Arc::new(applied.clone());
        }
    }

    /// Applies decided transactions. Returns the sessions that have new notifications.
    pub(super) fn apply(&mut self, items: &[ChangeFeedItem], now: Millis) -> Vec<usize> {
        let mut woken = Vec::new();
        for batch in items.chunks(APPLY_BATCH_ITEMS) {
            let horizon = self.snapshot_horizon();
            let mut new = Vec::new();
            for item in batch {
                if let (CacheApplyOutcome::Applied, ChangeFeedItem::Commit(txn)) =
                    (self.cache.apply_feed_item(item, &horizon), item)
                {
                    new.push(txn);
                }
            }
            self.cache.evict(self.cache_bytes);
            for (txn, write) in new.iter().flat_map(|txn| txn.writes.iter().map(move |write| (txn, write))) {
                if self.other_writer(txn.id).is_none() && self.groups.is_proposed(&write.key) {
                    continue; // The lock's holder has inherited this value, or waits for it.
                }
                for (owner, _) in self.locks.holders(&write.key) {
                    if let Some(inbox) = self.inboxes.get_mut(&owner) {
                        inbox.changes.push((write.key.clone(), write.height()));
                        woken.push(inbox.session);
                    }
                }
            }
            for inbox in self.inboxes.values_mut().filter(|inbox| !inbox.sealed.is_empty()) {
                let checks =
                    |txn: &Txn, key: &Key| txn.bulk.is_some() || txn.checks.iter().any(|it| it.key == *key);
                let checked = |key: &&Key| new.iter().any(|txn| checks(txn, key));
                inbox.checked.extend(inbox.sealed.iter().filter(checked).cloned());
                woken.push(inbox.session);
            }
            for (owner, inbox) in &mut self.inboxes {
                // Unlike the real engine, this does not track which local transactions released their locks
                // before they committed, so every local commit counts too.
                if new.iter().any(|txn| self.locks.is_gap_written_by(*owner, txn)) {
                    inbox.phantom = true;
                    woken.push(inbox.session);
                }
            }
            // For another instance's large transaction, only the key ranges that it wrote are known, not the
            // individual keys.
            let foreign = new.iter().filter(|txn| {
                self.mode == ClusterMode::MultiMaster && Some(txn.id.writer_slot) != self.writer_slot
            });
            for (key, owner) in foreign
                .filter_map(|txn| txn.bulk.as_ref())
                .flat_map(|bulk| self.locks.holders_within(&bulk.ranges))
            {
                if let Some(inbox) = self.inboxes.get_mut(&owner) {
                    inbox.changes.push((key.clone(), Height(u64::MAX)));
                    woken.push(inbox.session);
                }
            }
            for txn in new {
                self.groups.on_commit(txn, self.other_writer(txn.id), now);
            }
            self.publish_snapshot();
        }
        woken.extend(self.groups.take_wakeups());
        woken
    }

    /// Resets the cache to the version vector `at`, because storage can no longer send the transactions
    /// before it.
    pub(super) fn reset(&mut self, at: &VersionVector) -> Vec<usize> {
        let missed = !self.published.covers(at);
        self.cache.reset(at);
        self.publish_snapshot();
        if !missed {
            return Vec::new();
        }
        self.resets += 1;
        self.groups.fail_unproposed(&CommitError::Conflict("the cache was reset".to_owned()));
        // Storage no longer has versions for the old snapshots, so reads that include them would always be
        // rejected.
        self.older.clear();
        self.inboxes.values_mut().for_each(|inbox| inbox.reset = true);
        self.inboxes.values().map(|inbox| inbox.session).collect()
    }

    /// Notifies all transactions that hold or wait for locks that the instance is no longer a writer. Returns
    /// their sessions.
    pub(super) fn fence(&mut self) -> Vec<usize> {
        self.writer = false;
        self.groups.fail_unproposed(&CommitError::Fenced);
        self.inboxes.values_mut().for_each(|inbox| inbox.fenced = true);
        self.inboxes.values().map(|inbox| inbox.session).collect()
    }

    /// Arranges for the lock owner to be notified when another transaction commits with a read check on the
    /// key.
    pub(super) fn seal(&mut self, owner: LockOwner, key: Key) {
        if let Some(inbox) = self.inboxes.get_mut(&owner).filter(|inbox| !inbox.sealed.contains(&key)) {
            inbox.sealed.push(key);
        }
    }
    pub(super) fn register_lock_owner(&mut self, session: usize) -> LockOwner {
        let owner = LockOwner(self.next_owner);
        self.next_owner += 1;
        self.inboxes.insert(owner, LockOwnerInbox { session, ..LockOwnerInbox::default() });
        owner
    }
    /// Releases all of the owner's locks and unregisters it. Returns the sessions that can continue.
    pub(super) fn release_locks(&mut self, owner: LockOwner) -> Vec<usize> {
        let woken = self.locks.release_all(owner);
        self.inboxes.remove(&owner);
        self.notify_locks_granted(&woken)
    }
    /// Notifies these transactions that their lock requests were granted. Returns their sessions.
    pub(super) fn notify_locks_granted(&mut self, owners: &[LockOwner]) -> Vec<usize> {
        let mut sessions = Vec::new();
        for owner in owners {
            if let Some(inbox) = self.inboxes.get_mut(owner) {
                inbox.granted = true;
                sessions.push(inbox.session);
            }
        }
        sessions
    }
    /// Asserts that no finished transaction holds a lock.
    pub(super) fn assert_no_leaked_locks(&self, keys: &[Key]) {
        for key in keys {
            for (owner, _) in self.locks.holders(key) {
                assert!(self.inboxes.contains_key(&owner), "a finished transaction holds a lock on {key:?}");
            }
        }
        if self.inboxes.is_empty() {
            assert!(
                self.locks.is_empty() && self.locks.waiting() == 0,
                "locks remain although no transaction is open"
            );
        }
    }
}

//! The cache, snapshots and row locks of a simulated instance. This is a single-threaded equivalent of
//! `node/instance/src/engine`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use node_core::cache::{ApplyOutcome, Cache, FetchId, InstallError, SnapshotHorizon};
use node_core::ids::{Height, Key, VersionVector, WriterSlot};
use node_core::locks::{LockOwner, LockTable};
use node_core::quorum::ClusterMode;
use node_core::txn::Txn;
use node_core::wire::{FeedItem, RowBlock};

/// Number of feed items applied per batch.
const APPLY_BATCH_ITEMS: usize = 32;

/// Notifications for a transaction that holds or waits for locks.
#[derive(Debug, Default)]
pub(super) struct LockOwnerInbox {
    pub(super) session: usize,
    pub(super) granted: bool,
    /// Keys that other transactions committed while this one had them locked.
    pub(super) changes: Vec<(Key, Height)>,
    sealed: Vec<Key>,
    /// Sealed keys on which other transactions have committed a read check.
    pub(super) checked: Vec<Key>,
    pub(super) fenced: bool,
    pub(super) reset: bool,
}

impl LockOwnerInbox {
    pub(super) fn has_notifications(&self) -> bool {
        self.fenced || self.reset || !self.changes.is_empty() || !self.checked.is_empty()
    }
}

pub(crate) struct SimEngine {
    pub(super) mode: ClusterMode,
    pub(super) cache: Cache,
    pub(super) cache_bytes: usize,
    /// The version vector for new snapshots. Each one covers all earlier ones.
    published: Arc<VersionVector>,
    /// Earlier snapshots, oldest first. A snapshot is open while a transaction references it.
    older: Vec<Weak<VersionVector>>,
    pub(super) locks: LockTable,
    pub(super) inboxes: BTreeMap<LockOwner, LockOwnerInbox>,
    next_owner: u64,
    pub(crate) writer: bool,
    /// The instance's own writer slot in multi-master mode.
    writer_slot: Option<WriterSlot>,
    /// Number of cache resets that may have skipped changes.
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
            inboxes: BTreeMap::new(),
            next_owner: 1,
            writer: false,
            resets: 0,
        }
    }
    pub(crate) fn applied(&self) -> &VersionVector {
        &self.published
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
    /// Returns the open snapshots. The result keeps all of them open, so drop it before querying them again.
    fn horizon(&self) -> SnapshotHorizon {
        SnapshotHorizon::new(self.open_snapshots().collect())
    }
    pub(super) fn install(&mut self, id: FetchId, block: RowBlock) -> Result<(), InstallError> {
        let horizon = self.horizon();
        self.cache.install(id, block, &horizon)
    }
    /// Makes everything applied so far visible to new snapshots.
    fn publish(&mut self) {
        let applied = self.cache.applied();
        if *self.published != *applied {
            self.older.retain(|snapshot| snapshot.strong_count() > 0);
            self.older.push(Arc::downgrade(&self.published));
            self.published = Arc::new(applied.clone());
        }
    }

    /// Applies decided transactions. Returns the sessions that have new notifications.
    pub(super) fn apply(&mut self, items: &[FeedItem]) -> Vec<usize> {
        let mut woken = Vec::new();
        for batch in items.chunks(APPLY_BATCH_ITEMS) {
            let horizon = self.horizon();
            let mut new = Vec::new();
            for item in batch {
                if let (ApplyOutcome::Applied, FeedItem::Commit(txn)) =
                    (self.cache.apply_feed_item(item, &horizon), item)
                {
                    new.push(txn);
                }
            }
            self.cache.evict(self.cache_bytes);
            for write in new.iter().flat_map(|txn| &txn.writes) {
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
            // Only the key ranges of another instance's large transaction are known.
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
            self.publish();
        }
        woken
    }

    /// Resets the cache to `at`, because the history before it is no longer available.
    pub(super) fn reset(&mut self, at: &VersionVector) -> Vec<usize> {
        let missed = !self.published.covers(at);
        self.cache.reset(at);
        self.publish();
        if !missed {
            return Vec::new();
        }
        self.resets += 1;
        // Storage no longer has versions for the old snapshots, so reads that include them would always be
        // rejected.
        self.older.clear();
        self.inboxes.values_mut().for_each(|inbox| inbox.reset = true);
        self.inboxes.values().map(|inbox| inbox.session).collect()
    }

    /// Notifies all lock owners that the writer slot is lost. Returns their sessions.
    pub(super) fn fence(&mut self) -> Vec<usize> {
        self.writer = false;
        self.inboxes.values_mut().for_each(|inbox| inbox.fenced = true);
        self.inboxes.values().map(|inbox| inbox.session).collect()
    }

    /// Subscribes the owner to commits that have a read check on the key.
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
    pub(super) fn release(&mut self, owner: LockOwner) -> Vec<usize> {
        let woken = self.locks.release_all(owner);
        self.inboxes.remove(&owner);
        self.grant(&woken)
    }
    /// Marks the owners as granted. Returns their sessions.
    pub(super) fn grant(&mut self, owners: &[LockOwner]) -> Vec<usize> {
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
    pub(super) fn check_locks(&self, keys: &[Key]) {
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

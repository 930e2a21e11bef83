//! The cache, the locks and the transactions of an instance.
//!
//! [`Engine`] is what the volume thread feeds; [`EngineStore`] is what `node-sql` reads and writes through.
//! The store knows the volume, the engine does not: so the volume thread may own the engine.
//!
//! Locks are taken in this order, and none is held across a fetch, a wait for a row lock or a call to the
//! volume: fetches under way, cache, then one of snapshots, row locks, one transaction's cell. Only the table of prepared
//! transactions is held meanwhile, and comes before all of them.

mod conflicts;
mod fetches;
mod locking;
mod overlay;
mod prepared;
mod reads;
mod sequences;
mod snapshots;
mod store;
mod surveys;
mod txn;
mod waits;

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use node_core::cache::{Cache, CacheStats, Fed};
use node_core::ids::{Key, Seat, Vector};
use node_core::quorum::Mode;
use node_core::txn::Txn;
use node_core::wire::FeedItem;
use node_locks::{Mutex, RwLock, large};

pub use self::conflicts::Conflict;
use self::conflicts::Conflicts;
use self::fetches::Fetches;
use self::prepared::Prepared;
use self::sequences::Sequences;
use self::snapshots::Snapshots;
use self::surveys::Surveys;
use self::waits::{FENCED, RESET, Waits};

pub use self::store::EngineStore;

/// The feed is applied this many transactions at a time, so that readers get in between.
const BATCH: usize = 32;
/// So many halves of what it counted takes a transaction when it commits: it is there as it was changed, and as it goes to
/// the storage nodes. Measured with rows of a kilobyte.
pub(crate) const COMMIT_HALVES: usize = 5;
/// How often a waiter looks at its kill flag, which nobody announces.
pub(crate) const KILL_POLL: Duration = Duration::from_millis(50);

/// What an engine is told at its start.
#[derive(Clone, Copy, Debug)]
pub struct EngineConfig {
    pub mode: Mode,
    /// The instance's ordinal: fixes its AUTO_INCREMENT values in multi-master mode.
    pub ordinal: u16,
    pub cache_bytes: usize,
    /// Memory for cached rows, open transactions and large values together: the cache gives up what the others take.
    pub memory_bytes: usize,
    /// Memory for what all open transactions have changed and locked: beyond it a statement fails.
    pub transactions_bytes: usize,
    /// How long a read waits for a writer's lapsed lease, or for the feed to reach what it has read from storage.
    pub lease_wait: Duration,
}

impl EngineConfig {
    /// A configuration with usual limits.
    pub fn new(mode: Mode, ordinal: u16, cache_bytes: usize) -> EngineConfig {
        let lease_wait = Duration::from_secs(5);
        let (memory_bytes, transactions_bytes) = (usize::MAX, usize::MAX);
        EngineConfig { mode, ordinal, cache_bytes, memory_bytes, transactions_bytes, lease_wait }
    }
}

/// What an engine is doing, for metrics and status pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    pub cache: CacheStats,
    pub snapshots: usize,
    pub locked_keys: usize,
    pub lock_waiters: usize,
    pub fetches: u64,
}

/// The rows, locks and snapshots of an instance.
#[derive(Debug)]
pub struct Engine {
    config: EngineConfig,
    cache: RwLock<Cache>,
    /// [`Cache::changes`], for those who do not hold the cache.
    changes: AtomicU64,
    fetches: Fetches,
    snapshots: Snapshots,
    waits: Waits,
    sequences: Sequences,
    /// The seat + 1; 0 without one.
    seat: AtomicU32,
    /// How often the instance has got one.
    term: AtomicU64,
    prepared: Prepared,
    /// Resets that may have lost changes, since the start.
    resets: AtomicU64,
    catalog_version: AtomicU64,
    /// A change of the catalog is being published, and `catalog_version` does not count it yet.
    publishing_catalog: AtomicBool,
    /// One thread at a time changes what is applied.
    applying: Mutex<()>,
    /// First and last keys of own transactions whose outcome was unknown when they gave up their locks.
    unawaited: Mutex<HashSet<(Key, Key)>>,
    /// About what open transactions take in memory.
    transactions_bytes: AtomicUsize,
    fetched: AtomicU64,
    conflicts: Conflicts,
    surveys: Surveys,
}

impl Engine {
    /// An engine with an empty cache; a reader until told otherwise.
    pub fn new(config: EngineConfig) -> Engine {
        let (increment, offset) = match config.mode {
            Mode::SingleMaster => (1, 1),
            Mode::MultiMaster => (16, u64::from(config.ordinal) + 1),
        };
        Engine {
            config,
            cache: RwLock::new(Cache::new(Vector::new())),
            changes: AtomicU64::new(0),
            fetches: Fetches::default(),
            snapshots: Snapshots::default(),
            waits: Waits::default(),
            sequences: Sequences::new(increment, offset),
            seat: AtomicU32::new(0),
            term: AtomicU64::new(0),
            prepared: Prepared::default(),
            resets: AtomicU64::new(0),
            catalog_version: AtomicU64::new(1),
            publishing_catalog: AtomicBool::new(false),
            applying: Mutex::new(()),
            unawaited: Mutex::default(),
            transactions_bytes: AtomicUsize::new(0),
            fetched: AtomicU64::new(0),
            conflicts: Conflicts::default(),
            surveys: Surveys::default(),
        }
    }

    /// Applies decided history, in an order in which it can be applied, this instance's own commits
    /// included. What has been applied before is skipped.
    pub fn apply(&self, items: &[FeedItem]) {
        let _one = self.applying.lock();
        for batch in items.chunks(BATCH) {
            self.apply_batch(batch);
        }
    }

    /// Grows whenever a row of the catalog has changed. A caller that has seen the new row in a snapshot gets the new version.
    pub(crate) fn catalog_version(&self) -> u64 {
        while self.publishing_catalog.load(Ordering::Acquire) {
            std::thread::yield_now();
        }
        self.catalog_version.load(Ordering::Acquire)
    }

    /// What open transactions take, and will while they commit.
    fn transactions(&self) -> usize {
        self.transactions_bytes.load(Ordering::Relaxed).saturating_mul(COMMIT_HALVES) / 2
    }

    /// How much the cache may take at present.
    fn cache_room(&self) -> usize {
        self.cache_room_beside(large::held())
    }

    fn cache_room_beside(&self, large_values: usize) -> usize {
        let others = self.transactions().saturating_add(large_values);
        self.config.cache_bytes.min(self.config.memory_bytes.saturating_sub(others))
    }

    /// Open transactions have grown by so much: has the cache make room for it, and says whether there is enough.
    fn transactions_grow(&self, by: usize) -> bool {
        let all = self.transactions_bytes.fetch_add(by, Ordering::Relaxed) + by;
        self.shrink_cache(self.cache_room());
        let values = large::held();
        let beside = || self.transactions().saturating_add(values) <= self.config.memory_bytes;
        all <= self.config.transactions_bytes && (values == 0 || beside())
    }

    /// Has the cache make room for large values that take so much, and says how much they may take.
    pub(crate) fn room_for_large_values(&self, wanted: usize) -> usize {
        // The cache keeps an eighth.
        let room = (self.config.memory_bytes / 8 * 7).saturating_sub(self.transactions());
        if wanted <= room {
            self.shrink_cache(self.cache_room_beside(wanted));
        }
        room
    }

    fn shrink_cache(&self, room: usize) {
        if room < self.config.cache_bytes && self.cache.read().stats().bytes > room {
            self.change_cache(|cache| cache.evict(room));
        }
    }

    fn apply_batch(&self, batch: &[FeedItem]) {
        let horizon = self.snapshots.horizon();
        let mut new = Vec::with_capacity(batch.len());
        let applied = self.change_cache(|cache| {
            for item in batch {
                if let (Fed::New, FeedItem::Commit(txn)) = (cache.feed(item, &horizon), item) {
                    new.push(txn);
                }
            }
            cache.evict(self.cache_room());
            // Before anybody can read the new rows: who holds one row and then reads another of the same
            // commit must learn of its doom with that read.
            for txn in new.iter().filter(|txn| self.is_foreign(txn) || self.was_unawaited(txn)) {
                self.waits.changed(txn.writes.iter().map(|write| (&write.key, write.height())));
                txn.bulk.iter().for_each(|bulk| self.waits.changed_within(&bulk.ranges));
                self.waits.checked(txn);
            }
            cache.applied().clone()
        });
        let mut writes = new.iter().flat_map(|txn| &txn.writes);
        let mut ranges = new.iter().filter_map(|txn| txn.bulk.as_ref()).flat_map(|bulk| &bulk.ranges);
        if !writes.any(|write| is_catalog(&write.key)) && !ranges.any(|of| is_catalog(&of.first)) {
            return self.snapshots.publish(&applied);
        }
        self.publishing_catalog.store(true, Ordering::SeqCst);
        self.snapshots.publish(&applied);
        // After publication: who sees the new version also sees the new rows.
        self.catalog_version.fetch_add(1, Ordering::Release);
        self.publishing_catalog.store(false, Ordering::Release);
    }

    /// The history between what has been applied and the vector is not to be had any more: drops every
    /// cached row and goes on from there. Open transactions that may have missed a change are doomed.
    pub fn reset(&self, at: &Vector) {
        let _one = self.applying.lock();
        let missed = !self.snapshots.published().covers(at);
        if missed {
            // Before the cache changes: a read that finds new rows under an old snapshot must see this.
            self.resets.fetch_add(1, Ordering::SeqCst);
        }
        let applied = self.change_cache(|cache| {
            cache.reset(at);
            cache.applied().clone()
        });
        if missed {
            self.waits.tell_all(RESET);
            self.snapshots.restart(&applied);
            // Once more, for whoever has looked at the count since and still got a snapshot of before.
            self.resets.fetch_add(1, Ordering::SeqCst);
        } else {
            self.snapshots.publish(&applied);
        }
        self.catalog_version.fetch_add(1, Ordering::Release);
    }

    /// The volume purges tombstones, and the cache may.
    pub fn begin_purging(&self) {
        if !self.cache.read().is_purging() {
            self.cache.write().begin_purging();
        }
    }

    /// Removes some of the cached rows that are deleted for every snapshot. `low` is [`Engine::low`].
    pub fn purge(&self, low: &Vector) {
        if self.cache.read().may_purge(low) {
            self.cache.write().purge(low);
        }
    }

    /// What has been applied; a snapshot taken now.
    pub fn applied(&self) -> Vector {
        (*self.snapshots.published()).clone()
    }

    /// The oldest open snapshot, or what has been applied: storage must keep what it sees.
    pub fn low(&self) -> Vector {
        (*self.snapshots.low()).clone()
    }

    /// From which seat the instance may write; without one it follows. A new writer begins with AUTO_INCREMENT values
    /// read anew.
    pub fn set_seat(&self, seat: Option<Seat>) {
        self.sequences.clear();
        self.term.fetch_add(u64::from(seat.is_some()), Ordering::SeqCst);
        self.seat.store(seat.map_or(0, |seat| u32::from(seat.0) + 1), Ordering::SeqCst);
    }

    /// The seat is lost: the instance is a reader, every open transaction with locks or changes is doomed,
    /// and who waits for a lock wakes up.
    pub fn fence(&self) {
        self.set_seat(None);
        self.waits.tell_all(FENCED);
    }

    pub fn stats(&self) -> EngineStats {
        let (locked_keys, lock_waiters) = self.waits.counts();
        EngineStats {
            cache: self.cache.read().stats(),
            snapshots: self.snapshots.len(),
            locked_keys,
            lock_waiters,
            fetches: self.fetched.load(Ordering::Relaxed),
        }
    }

    /// Whether another instance may have written it while transactions here had locks. Of what an own one writes it has
    /// the locks itself.
    fn is_foreign(&self, txn: &Txn) -> bool {
        self.config.mode == Mode::MultiMaster
            && self.seat.load(Ordering::SeqCst) != u32::from(txn.id.seat.0) + 1
    }

    /// Whether it is an own transaction that had given up its locks before it was committed.
    fn was_unawaited(&self, txn: &Txn) -> bool {
        let mut unawaited = self.unawaited.lock();
        if unawaited.is_empty() {
            return false;
        }
        let (first, last) = match &txn.bulk {
            Some(bulk) => (bulk.ranges.first().map(|of| &of.first), bulk.ranges.last().map(|of| &of.last)),
            None => (txn.writes.first().map(|of| &of.key), txn.writes.last().map(|of| &of.key)),
        };
        first.zip(last).is_some_and(|(first, last)| unawaited.remove(&(first.clone(), last.clone())))
    }

    fn is_writer(&self) -> bool {
        self.seat.load(Ordering::Acquire) != 0
    }

    /// Changes the cache and says so to those who look at `changes`.
    fn change_cache<R>(&self, change: impl FnOnce(&mut Cache) -> R) -> R {
        let mut cache = self.cache.write();
        let result = change(&mut cache);
        self.changes.store(cache.changes(), Ordering::Release);
        result
    }
}

/// Table id 0 is the catalog's.
fn is_catalog(key: &[u8]) -> bool {
    key.starts_with(&[0; 4])
}

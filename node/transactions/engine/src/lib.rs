//! An instance's transaction engine: its cache, locks and transactions.
//!
//! The thread that communicates with the storage nodes (the volume thread) applies committed transactions to
//! the [`Engine`], and `node-sql` reads and writes through [`EngineStore`]. Only `EngineStore` references the
//! volume, so the volume thread can own the engine without a reference cycle.
//!
//! The crate performs no I/O. It reaches storage through [`Volume`], and takes its clock and its waits from
//! [`node_locks::runtime`], so the simulation runs the same code as the server. `clippy.toml` enforces that.
//!
//! Lock order: in-flight fetches, the cache, commit groups, row locks, a transaction's inbox, and then snapshots.
//! None of these is held across a fetch, a row lock wait or a call to the volume. The lock on the table of
//! prepared transactions may be held across those, and is taken before all the others.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod auto_increment;
mod cache_miss_fetch;
mod cluster_row_locks;
mod commit;
mod conflicts;
mod deadlocks;
mod doomed_txns;
mod early_release;
mod exact_conflicts;
mod grouping;
mod large_commits;
mod lock_manager;
mod lock_server_client;
mod lock_wait_stats;
mod locking;
mod next_key_locks;
mod outbox;
mod parent_locks;
mod prefetch;
mod read_validation;
mod reads;
mod row_estimates;
mod snapshots;
mod store;
mod txn;
mod undecided_commits;
mod volume;
mod write_set;
mod xa_transactions;

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_core::cache::{Cache, CacheApplyOutcome, CacheStats};
use node_core::ids::{Key, VersionVector, WriterSlot};
use node_core::quorum::ClusterMode;
use node_core::txn::{KeyRange, SharedTxn, Txn};
use node_core::wire::ChangeFeedItem;
use node_locks::runtime;
use node_locks::{Condvar, Mutex, RwLock, memory_budget};
use node_store_api::changes::ChangeTracker;
use node_store_api::lock_watch::LockRowWatches;

use self::auto_increment::AutoIncrementCounters;
use self::cache_miss_fetch::InFlightFetches;
use self::conflicts::ConflictLog;
use self::grouping::SharedCommitGroups;
use self::lock_manager::{FENCED, LockManager, RESET};
use self::row_estimates::RangeSampleCache;
use self::snapshots::SnapshotRegistry;
use self::undecided_commits::UndecidedCommits;
use self::xa_transactions::PreparedTxns;

pub use self::lock_server_client::{LockRequestSender, LockServerClient};
pub use self::lock_wait_stats::LockWaitStats;
pub use self::store::EngineStore;
pub use self::txn::EngineTxn;
pub use self::volume::{CommitError, Proposal, Volume};

/// How long a commit waits for its outcome. For a large transaction, upload progress restarts the timeout.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Committed transactions are applied to the cache in batches of this size, so that readers can run in
/// between.
const APPLY_BATCH_TXNS: usize = 32;
/// A transaction's peak memory during commit, in halves of its accounted size: 5 means 2.5 times. The write
/// set and its encoded copy exist at the same time. Measured with 1 kB rows.
pub const COMMIT_MEMORY_HALVES: usize = 5;
/// How often a waiting session checks whether it was killed. Setting the kill flag does not wake the session.
pub const KILL_POLL: Duration = Duration::from_millis(50);

/// The engine's startup configuration.
#[derive(Clone, Copy, Debug)]
pub struct EngineConfig {
    pub mode: ClusterMode,
    /// The instance's ordinal, which determines its AUTO_INCREMENT offset in multi-master mode.
    pub ordinal: u16,
    pub cache_bytes: usize,
    /// Total memory for cached rows, open transactions and large values. The cache shrinks as the others
    /// grow.
    pub memory_bytes: usize,
    /// Memory for the writes and locks of all open transactions. A statement that exceeds it fails.
    pub transactions_bytes: usize,
    /// How long a read waits for the writer lease to be renewed, or for the instance to apply the commit that
    /// wrote a row read from storage.
    pub lease_wait: Duration,
    /// For this long after the instance first becomes a writer, a transaction that needs read ranges waits for
    /// the volume to enable them.
    pub activation_wait: Duration,
    /// How long a session waits for an earlier commit whose outcome is unknown.
    pub commit_timeout: Duration,
}

impl EngineConfig {
    /// Creates a configuration with default limits.
    pub fn new(mode: ClusterMode, ordinal: u16, cache_bytes: usize) -> EngineConfig {
        let (lease_wait, activation_wait) = (Duration::from_secs(5), Duration::from_secs(5));
        let (memory_bytes, transactions_bytes) = (usize::MAX, usize::MAX);
        EngineConfig {
            mode,
            ordinal,
            cache_bytes,
            memory_bytes,
            transactions_bytes,
            lease_wait,
            activation_wait,
            commit_timeout: COMMIT_TIMEOUT,
        }
    }
}

/// Engine statistics for metrics and status pages.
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
    /// A copy of [`Cache::change_count`] that can be read without locking the cache.
    cache_change_count: AtomicU64,
    fetches: InFlightFetches,
    snapshots: Arc<SnapshotRegistry>,
    lock_manager: LockManager,
    groups: SharedCommitGroups,
    auto_increment: AutoIncrementCounters,
    /// The number of the writer slot that this instance holds, plus 1. It is 0 if the instance holds none.
    writer_slot: AtomicU32,
    /// How many times this instance has acquired a writer slot.
    term: AtomicU64,
    /// When this instance first acquired a writer slot.
    writer_since: OnceLock<Instant>,
    /// Wakes the sessions that wait for the storage nodes to start purging.
    purging_started: (Mutex<()>, Condvar),
    prepared: PreparedTxns,
    outbox: Mutex<outbox::OutboxCounter>,
    /// Increases whenever the cache is reset and changes may have been skipped.
    reset_count: AtomicU64,
    catalog_version: AtomicU64,
    /// Set while a catalog change is being published and `catalog_version` does not include it yet.
    publishing_catalog: AtomicBool,
    changes: ChangeTracker,
    /// Serializes changes to the applied position.
    applying: Mutex<()>,
    undecided: UndecidedCommits,
    /// Approximate memory used by open transactions.
    transactions_bytes: AtomicUsize,
    fetch_count: AtomicU64,
    conflicts: ConflictLog,
    row_estimates: RangeSampleCache,
    /// The size of the row cache in bytes, which `innodb_buffer_pool_size` changes.
    pub cache_size: Arc<AtomicUsize>,
    /// Wakes the sessions that wait for cluster locks.
    pub lock_rows: Arc<LockRowWatches>,
    /// Set at startup, and only in multi-master mode.
    pub lock_server: OnceLock<Arc<LockServerClient>>,
}

impl Engine {
    /// Creates an engine with an empty cache. It is read-only until it is given a writer slot.
    pub fn new(config: EngineConfig) -> Engine {
        let (increment, offset) = match config.mode {
            ClusterMode::SingleMaster => (1, 1),
            ClusterMode::MultiMaster => (16, u64::from(config.ordinal) + 1),
        };
        let snapshots = Arc::new(SnapshotRegistry::default());
        Engine {
            cache_size: Arc::new(AtomicUsize::new(config.cache_bytes)),
            config,
            cache: RwLock::new(Cache::new(VersionVector::new())),
            cache_change_count: AtomicU64::new(0),
            fetches: InFlightFetches::default(),
            lock_manager: LockManager::new(snapshots.clone()),
            groups: SharedCommitGroups::new(config.mode),
            snapshots,
            auto_increment: AutoIncrementCounters::new(increment, offset),
            writer_slot: AtomicU32::new(0),
            term: AtomicU64::new(0),
            writer_since: OnceLock::new(),
            purging_started: (Mutex::new(()), Condvar::new()),
            prepared: PreparedTxns::default(),
            outbox: Mutex::default(),
            reset_count: AtomicU64::new(0),
            catalog_version: AtomicU64::new(1),
            publishing_catalog: AtomicBool::new(false),
            changes: ChangeTracker::default(),
            applying: Mutex::new(()),
            undecided: UndecidedCommits::new(),
            transactions_bytes: AtomicUsize::new(0),
            fetch_count: AtomicU64::new(0),
            conflicts: ConflictLog::default(),
            row_estimates: RangeSampleCache::default(),
            lock_rows: Arc::default(),
            lock_server: OnceLock::new(),
        }
    }

    /// Applies decided transactions to the cache in order, including this instance's own commits. Those that
    /// were already applied are skipped.
    pub fn apply(&self, items: &[ChangeFeedItem]) {
        let _one = self.applying.lock();
        for batch in items.chunks(APPLY_BATCH_TXNS) {
            self.apply_batch(batch);
        }
        self.find_winners();
    }

    /// Returns a counter that increases with every catalog change. A caller whose snapshot already shows a
    /// catalog change always gets a value that includes it.
    pub fn catalog_version(&self) -> u64 {
        while self.publishing_catalog.load(Ordering::Acquire) {
            std::thread::yield_now();
        }
        self.catalog_version.load(Ordering::Acquire)
    }

    /// Returns the memory that open transactions will use at their peak, during commit.
    fn transaction_memory(&self) -> usize {
        self.transactions_bytes.load(Ordering::Relaxed).saturating_mul(COMMIT_MEMORY_HALVES) / 2
    }

    fn cache_size(&self) -> usize {
        self.cache_size.load(Ordering::Relaxed)
    }

    /// Returns how much memory the cache may use now.
    fn cache_budget(&self) -> usize {
        self.cache_budget_given_large_values(memory_budget::reserved_bytes())
    }

    fn cache_budget_given_large_values(&self, large_values: usize) -> usize {
        let others = self.transaction_memory().saturating_add(large_values);
        self.cache_size().min(self.config.memory_bytes.saturating_sub(others))
    }

    /// Accounts for `by` more bytes of transaction memory and shrinks the cache. Returns whether the total is
    /// within the limits.
    fn reserve_transaction_memory(&self, by: usize) -> bool {
        let all = self.transactions_bytes.fetch_add(by, Ordering::Relaxed) + by;
        self.shrink_cache(self.cache_budget());
        let values = memory_budget::reserved_bytes();
        let beside = || self.transaction_memory().saturating_add(values) <= self.config.memory_bytes;
        all <= self.config.transactions_bytes && (values == 0 || beside())
    }

    /// Shrinks the cache to fit `needed` bytes of large values, and returns the memory limit for large
    /// values.
    pub fn free_memory_for_large_values(&self, needed: usize) -> usize {
        // Leave an eighth of the memory for the cache.
        let budget = (self.config.memory_bytes / 8 * 7).saturating_sub(self.transaction_memory());
        if needed <= budget {
            self.shrink_cache(self.cache_budget_given_large_values(needed));
        }
        budget
    }

    fn shrink_cache(&self, budget: usize) {
        if budget < self.cache_size() && self.cache.read().stats().bytes > budget {
            self.update_cache(|cache| cache.evict(budget));
        }
    }

    fn apply_batch(&self, batch: &[ChangeFeedItem]) {
        let horizon = self.snapshots.horizon();
        let mut new = Vec::with_capacity(batch.len());
        let applied = self.update_cache(|cache| {
            for item in batch {
                if let (CacheApplyOutcome::Applied, ChangeFeedItem::Commit(txn)) =
                    (cache.apply_feed_item(item, &horizon), item)
                {
                    new.push(txn);
                }
            }
            cache.evict(self.cache_budget());
            // Publish the change count first. A scan that takes its lock too late to be notified then finds a
            // new count, and reads the rows again.
            self.cache_change_count.store(cache.change_count(), Ordering::Release);
            self.count_changes(&new);
            // Notify lock holders before the new rows become readable. If a commit changed a row that a
            // transaction has locked, that transaction must learn that it has to abort no later than when it
            // reads another row of the same commit.
            for txn in new.iter().filter(|txn| self.is_from_other_writer(txn)) {
                self.lock_manager.notify_commit(txn);
            }
            cache.applied().clone()
        });
        self.groups.update(|groups, now| {
            new.iter().for_each(|txn| groups.on_commit(txn, self.other_writer(txn.id), now));
        });
        let _lock_rows = self.lock_rows.begin_publishing(new.iter().map(|txn| -> &Txn { txn }));
        // The guard is kept until the commits are visible, so that a rank includes both or neither.
        let mut outbox = self.outbox.lock();
        outbox.on_commits(&new);
        self.publish(&new, &applied);
        self.count_changes(&new);
    }

    fn count_changes(&self, commits: &[&SharedTxn]) {
        for txn in commits {
            self.changes.count_writes(txn.writes.iter().map(|write| &write.key));
            unloaded_ranges(txn).for_each(|range| self.changes.count_range(&range.first..=&range.last));
        }
    }

    /// Makes applied commits visible to new snapshots.
    fn publish(&self, commits: &[&SharedTxn], applied: &VersionVector) {
        // The catalog's keys sort first.
        let catalog_keys = commits
            .iter()
            .flat_map(|txn| txn.writes.iter().map(|write| &write.key).take_while(|key| is_catalog_key(key)));
        let has_unknown_keys =
            commits.iter().flat_map(|txn| unloaded_ranges(txn)).any(|range| is_catalog_key(&range.first));
        if !has_unknown_keys && catalog_keys.clone().next().is_none() {
            return self.snapshots.publish(applied);
        }
        let version = self.catalog_version.load(Ordering::Acquire) + 1;
        self.changes.record_catalog_change(version, (!has_unknown_keys).then_some(catalog_keys));
        self.publishing_catalog.store(true, Ordering::SeqCst);
        self.snapshots.publish(applied);
        // Increment the catalog version after publishing the rows, so that a session that sees the new
        // version also sees the new rows.
        self.catalog_version.fetch_add(1, Ordering::Release);
        self.publishing_catalog.store(false, Ordering::Release);
    }

    /// Drops all cached rows and skips ahead to `at`, because the transactions up to there are no longer
    /// available. Open transactions that may have missed a change will be aborted.
    pub fn reset(&self, at: &VersionVector) {
        let _one = self.applying.lock();
        let _lock_rows = self.lock_rows.begin_reset();
        let missed = !self.snapshots.latest_vector().covers(at);
        if missed {
            // Increment the reset counter before the cache changes, so that a read that finds new rows under
            // an old snapshot detects the reset.
            self.reset_count.fetch_add(1, Ordering::SeqCst);
        }
        let applied = self.update_cache(|cache| {
            cache.reset(at);
            self.changes.count_unknown_writes();
            cache.applied().clone()
        });
        if missed {
            self.lock_manager.notify_all(RESET);
            let error = CommitError::Conflict(cache_miss_fetch::HISTORY_GONE.to_owned());
            self.groups.update(|groups, _| groups.fail_unproposed(&error));
            self.snapshots.reset(&applied);
            // Increment the reset counter again, for transactions that read it during the reset and still got
            // an old snapshot.
            self.reset_count.fetch_add(1, Ordering::SeqCst);
        } else {
            self.snapshots.publish(&applied);
        }
        self.changes.count_unknown_writes();
        let version = self.catalog_version.load(Ordering::Acquire) + 1;
        self.changes.record_catalog_change(version, None::<std::iter::Empty<&Key>>);
        self.catalog_version.fetch_add(1, Ordering::Release);
    }

    /// Ends the snapshots that `through` covers. Their transactions are aborted at their next operation.
    pub fn expire_snapshots(&self, through: &VersionVector) {
        self.snapshots.expire(through);
    }

    /// Enables tombstone purging in the cache. Called once the storage nodes have started purging.
    pub fn begin_purging(&self) {
        if !self.cache.read().is_purging() {
            self.cache.write().begin_purging();
        }
        let (mutex, started) = &self.purging_started;
        let _guard = mutex.lock();
        started.notify_all();
    }

    /// Removes some of the cached rows that are deleted in every snapshot. `low` is
    /// [`Engine::low_water_mark`].
    pub fn purge(&self, low: &VersionVector) {
        if self.cache.read().may_purge(low) {
            self.cache.write().purge(low);
        }
    }

    /// Returns the version vector of the applied transactions, which is what a new snapshot would see.
    pub fn applied(&self) -> VersionVector {
        (*self.snapshots.latest_vector()).clone()
    }

    /// Returns the oldest open snapshot, or the applied position if none is open. The storage nodes must keep
    /// the row versions that it can see.
    pub fn low_water_mark(&self) -> VersionVector {
        (*self.snapshots.low_water_mark()).clone()
    }

    /// Sets the writer slot, or makes the instance read-only with `None`. AUTO_INCREMENT counters are
    /// reloaded afterwards.
    pub fn set_writer_slot(&self, writer_slot: Option<WriterSlot>) {
        self.auto_increment.clear();
        if writer_slot.is_some() {
            self.writer_since.get_or_init(runtime::now);
        }
        self.term.fetch_add(u64::from(writer_slot.is_some()), Ordering::SeqCst);
        self.writer_slot
            .store(writer_slot.map_or(0, |writer_slot| u32::from(writer_slot.0) + 1), Ordering::SeqCst);
    }

    /// Makes the instance read-only after it has lost its writer slot. Open transactions with locks or writes
    /// will be aborted, and lock waiters are woken.
    pub fn fence(&self) {
        self.set_writer_slot(None);
        self.lock_manager.notify_all(FENCED);
        self.groups.update(|groups, _| groups.fail_unproposed(&CommitError::Fenced));
    }

    pub fn lock_waits(&self) -> &LockWaitStats {
        &self.lock_manager.waits
    }

    pub fn stats(&self) -> EngineStats {
        let (locked_keys, lock_waiters) = self.lock_manager.counts();
        EngineStats {
            cache: self.cache.read().stats(),
            snapshots: self.snapshots.len(),
            locked_keys,
            lock_waiters: lock_waiters + self.lock_server.get().map_or(0, |link| link.waiter_count()),
            fetches: self.fetch_count.load(Ordering::Relaxed),
        }
    }

    /// Returns whether the transaction comes from another instance, and so may have written keys that are
    /// locked here. This instance's own transactions hold the locks on what they write, or pass them on in a
    /// commit group.
    fn is_from_other_writer(&self, txn: &Txn) -> bool {
        self.config.mode == ClusterMode::MultiMaster && self.other_writer(txn.id).is_some()
    }

    fn is_writer(&self) -> bool {
        self.writer_slot.load(Ordering::Acquire) != 0
    }

    /// Modifies the cache and publishes its new change count.
    fn update_cache<R>(&self, change: impl FnOnce(&mut Cache) -> R) -> R {
        let mut cache = self.cache.write();
        let result = change(&mut cache);
        self.cache_change_count.store(cache.change_count(), Ordering::Release);
        result
    }
}

/// Returns ranges that contain the written keys of a large commit, if this instance does not have the keys.
fn unloaded_ranges(txn: &Txn) -> impl Iterator<Item = &KeyRange> {
    txn.bulk.iter().filter(|_| txn.writes.is_empty()).flat_map(|bulk| &bulk.ranges)
}

/// Returns whether the key belongs to the catalog, which has table id 0.
fn is_catalog_key(key: &[u8]) -> bool {
    key.starts_with(&[0; 4])
}

//! A small in-memory row store for this crate's tests, with versions, snapshots, row locks (including
//! deadlocks and timeouts), commit-time checks and savepoints. It is single-process and not durable.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_binlog::{Change, Origin};
use node_core::dead_ranges::DeadRanges;
use node_core::locks::{AcquireResult, LockMode, LockOwner, LockTable};
use node_core::storable::{KEY_BYTES_MAX, is_key_storable};
use node_locks::{Condvar, Mutex, RwLock};
use node_store_api::changes::ChangeTracker;
use node_store_api::keys::key_after;
use node_store_api::row_store::{
    Isolation, Key, KeyRange, LockWait, ReadMode, RowStore, Savepoint, StoreError, StoreTxn, TxnOptions,
};

type Versions = BTreeMap<Key, Vec<(u64, Option<Bytes>)>>;

fn bounds(range: &KeyRange) -> (Bound<Key>, Bound<Key>) {
    (Bound::Included(range.start.clone()), range.end.clone().map_or(Bound::Unbounded, Bound::Excluded))
}

#[derive(Default)]
struct MemoryStoreState {
    versions: RwLock<Versions>,
    now: AtomicU64,
    commits: Mutex<()>,
    next_txn: AtomicU64,
    locks: Mutex<LockTable>,
    prepared: Mutex<BTreeMap<Bytes, MemoryTxn>>,
    freed: Condvar,
    counters: Mutex<HashMap<u32, u64>>,
    renumbered: Mutex<HashMap<u32, Option<u64>>>,
    catalog_version: AtomicU64,
    changes: ChangeTracker,
    read_only: AtomicBool,
    /// Whether the store behaves like a cluster that includes a release without SERIALIZABLE.
    is_upgrading: AtomicBool,
    /// Number of `get` and `scan` calls of each thread.
    reads: Mutex<HashMap<ThreadId, u64>>,
    /// Errors to inject into the next commits, last one first. The flag means that the commit succeeds before
    /// the error is returned.
    failures: Mutex<Vec<(StoreError, bool)>>,
    /// Number of commits left before the simulated writer crashes.
    commits_until_crash: Mutex<Option<usize>>,
}

/// How many transactions to let begin first, and what to run before the next one.
type Interruption = (usize, Box<dyn FnOnce()>);

thread_local! {
    static INTERRUPTION: RefCell<Option<Interruption>> = const { RefCell::new(None) };
}

/// Runs `statement`, and `interruption` before one of its transactions, at a point where no row is locked. Returns
/// `None` if the statement has no more than `skipped` such points.
pub(crate) fn interrupt<T>(
    skipped: usize,
    interruption: impl FnOnce() + 'static,
    statement: impl FnOnce() -> T,
) -> Option<T> {
    INTERRUPTION.set(Some((skipped, Box::new(interruption))));
    let result = statement();
    INTERRUPTION.take().is_none().then_some(result)
}

/// An in-memory implementation of the row store.
#[derive(Clone, Default)]
pub(crate) struct MemoryStore(Arc<MemoryStoreState>);

impl MemoryStore {
    pub(crate) fn set_writable(&self, writable: bool) {
        self.0.read_only.store(!writable, Ordering::SeqCst);
    }
    pub(crate) fn set_upgrading(&self, upgrading: bool) {
        self.0.is_upgrading.store(upgrading, Ordering::SeqCst);
    }
    /// Makes the next `count` writing commits fail with a conflict.
    pub(crate) fn inject_conflicts(&self, count: usize) {
        let lost = StoreError::conflict("a lost vote");
        self.0.failures.lock().extend(std::iter::repeat_n((lost, false), count));
    }
    /// Makes the next commit fail with `error`. With `done`, its writes are applied first.
    pub(crate) fn fail_next_commit(&self, error: StoreError, done: bool) {
        self.0.failures.lock().push((error, done));
    }
    /// Clears the AUTO_INCREMENT counters, as on a new writer.
    pub(crate) fn reset_auto_increment(&self) {
        self.0.counters.lock().clear();
    }
    /// Simulates a writer crash after this many commits; all later commits fail. `None` simulates a new
    /// writer.
    pub(crate) fn crash_after(&self, commits: Option<usize>) {
        *self.0.commits_until_crash.lock() = commits;
    }
    /// Returns the number of this thread's `get` and `scan` calls. Statistics are collected by another one.
    pub(crate) fn reads(&self) -> u64 {
        self.0.reads.lock().get(&std::thread::current().id()).copied().unwrap_or(0)
    }
    /// Returns the number of live keys in a range.
    pub(crate) fn count(&self, range: &KeyRange) -> usize {
        let versions = self.0.versions.read();
        let mut dead = DeadRanges::default();
        versions.keys().for_each(|key| dead.add(key));
        versions
            .range(bounds(range))
            .filter(|(key, _)| !dead.contains(key))
            .filter(|(_, chain)| chain.last().is_some_and(|(_, value)| value.is_some()))
            .count()
    }
    /// Waits until a range has `count` live keys. Dropped data is deleted in the background.
    pub(crate) fn wait_for(&self, range: &KeyRange, count: usize) {
        let end = Instant::now() + Duration::from_secs(20);
        while self.count(range) != count {
            assert!(Instant::now() < end, "{} keys instead of {count}", self.count(range));
            std::thread::yield_now();
        }
    }
    /// Returns whether any transaction is waiting for a lock.
    pub(crate) fn has_lock_waiters(&self) -> bool {
        self.0.locks.lock().waiting() > 0
    }
}

impl RowStore for MemoryStore {
    fn begin(&self, options: TxnOptions) -> Box<dyn StoreTxn> {
        match INTERRUPTION.take() {
            Some(later) if !self.0.locks.lock().is_empty() => INTERRUPTION.set(Some(later)),
            Some((0, interruption)) => interruption(),
            Some((skipped, interruption)) => INTERRUPTION.set(Some((skipped - 1, interruption))),
            None => {}
        }
        Box::new(MemoryTxn::new(&self.0, options))
    }
    fn prepared_transactions(&self, _: TxnOptions) -> Result<Vec<Bytes>, StoreError> {
        Ok(self.0.prepared.lock().keys().cloned().collect())
    }
    fn finish_prepared(&self, name: &[u8], commit: bool, _: TxnOptions) -> Result<bool, StoreError> {
        let Some(txn) = self.0.prepared.lock().remove(name) else { return Ok(false) };
        if commit {
            Box::new(txn).commit()?
        } else {
            drop(txn)
        }
        Ok(true)
    }
    fn supports_serializable(&self) -> bool {
        !self.0.is_upgrading.load(Ordering::SeqCst)
    }
    fn is_writable(&self) -> bool {
        !self.0.read_only.load(Ordering::SeqCst)
    }
    fn reserve_auto_increment(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> Result<u64, StoreError> {
        let known = self.0.counters.lock().get(&table).copied();
        let start = match known {
            Some(next) => next,
            None => last_used()?.saturating_add(1),
        };
        let mut counters = self.0.counters.lock();
        let next = counters.entry(table).or_insert(start);
        let first = *next;
        *next = next.saturating_add(count);
        Ok(first)
    }
    fn reserve_consecutive_auto_increment(&self, table: u32, count: u64, used: u64) -> u64 {
        let mut counters = self.0.counters.lock();
        let next = counters.entry(table).or_default();
        let first = used.saturating_add(1).max(*next);
        *next = first.saturating_add(count);
        first
    }
    fn advance_auto_increment(&self, table: u32, value: u64) {
        if let Some(next) = self.0.counters.lock().get_mut(&table) {
            *next = (*next).max(value.saturating_add(1));
        }
    }
    fn reset_auto_increment_if_altered(&self, table: u32, renumbered: Option<u64>) {
        if self.0.renumbered.lock().insert(table, renumbered).is_some_and(|known| known < renumbered) {
            self.0.counters.lock().remove(&table);
        }
    }
    fn release_auto_increment(&self, table: u32, first: u64, count: u64) {
        if let Some(next) = self.0.counters.lock().get_mut(&table)
            && *next == first.saturating_add(count)
        {
            *next = first;
        }
    }
    fn last_auto_increment(&self, table: u32) -> Option<u64> {
        self.0.counters.lock().get(&table).map(|next| next - 1)
    }
    fn auto_increment_step(&self) -> (u64, u64) {
        (1, 1)
    }
    fn catalog_version(&self) -> u64 {
        self.0.catalog_version.load(Ordering::SeqCst)
    }
    fn changes(&self) -> &ChangeTracker {
        &self.0.changes
    }
    fn estimate_rows(&self, range: &KeyRange) -> Option<u64> {
        Some(self.count(range) as u64)
    }
    fn sample_keys(&self, range: &KeyRange) -> Vec<Key> {
        let step = self.count(range).div_ceil(16).max(1);
        let versions = self.0.versions.read();
        let is_there = |(_, chain): &(&Key, &Vec<(u64, Option<Bytes>)>)| {
            chain.last().is_some_and(|last| last.1.is_some())
        };
        versions.range(bounds(range)).filter(is_there).step_by(step).map(|(key, _)| key.clone()).collect()
    }
}

struct MemoryTxn {
    store: Arc<MemoryStoreState>,
    owner: LockOwner,
    options: TxnOptions,
    snapshot: Option<u64>,
    own: BTreeMap<Key, Option<Bytes>>,
    undo: Vec<(Key, Option<Option<Bytes>>)>,
    checks: HashMap<Key, u64>,
}

fn at(chain: &[(u64, Option<Bytes>)], snapshot: u64) -> Option<&(u64, Option<Bytes>)> {
    chain.iter().rev().find(|(time, _)| *time <= snapshot)
}

impl MemoryTxn {
    fn new(store: &Arc<MemoryStoreState>, options: TxnOptions) -> Self {
        Self {
            store: store.clone(),
            owner: LockOwner(store.next_txn.fetch_add(1, Ordering::SeqCst)),
            options,
            snapshot: None,
            own: BTreeMap::new(),
            undo: Vec::new(),
            checks: HashMap::new(),
        }
    }

    fn read_timestamp(&mut self, mode: ReadMode) -> u64 {
        match mode {
            ReadMode::Snapshot => {
                let now = self.store.now.load(Ordering::SeqCst);
                *self.snapshot.get_or_insert(now)
            }
            _ => u64::MAX,
        }
    }

    fn version(&self, key: &Key, time: u64) -> u64 {
        let versions = self.store.versions.read();
        versions.get(key).and_then(|chain| at(chain, time)).map_or(0, |(time, _)| *time)
    }

    fn read(&self, key: &Key, time: u64) -> Option<Bytes> {
        if let Some(own) = self.own.get(key) {
            return own.clone();
        }
        let versions = self.store.versions.read();
        versions.get(key).and_then(|chain| at(chain, time)).and_then(|(_, value)| value.clone())
    }

    /// Repeats a lock request until it is granted or fails.
    fn wait_for_lock(
        &self,
        wait: LockWait,
        request: &mut dyn FnMut(&mut LockTable) -> AcquireResult,
    ) -> Result<(), StoreError> {
        let until = Instant::now() + wait.timeout();
        let mut locks = self.store.locks.lock();
        loop {
            match request(&mut locks) {
                AcquireResult::Granted => return Ok(()),
                AcquireResult::Deadlock => return Err(StoreError::Deadlock),
                AcquireResult::Waiting => {}
            }
            let killed = self.options.killed.load(Ordering::SeqCst);
            let over = killed || Instant::now() >= until;
            if !over {
                // Wake up periodically, because a kill does not notify this condition variable.
                let turn = until.min(Instant::now() + Duration::from_millis(20));
                locks = self.store.freed.wait_until(locks, turn).0;
            }
            if locks.cancel(self.owner).is_some_and(|woken| !woken.is_empty()) {
                self.store.freed.notify_all();
            }
            if over {
                return Err(if killed { StoreError::Killed } else { StoreError::LockTimeout });
            }
        }
    }

    fn enter(&self, start: &Key, end: Option<&Key>, wait: LockWait) -> Result<(), StoreError> {
        if *start < catalog_end() {
            return Ok(());
        }
        let keep = self.options.isolation == Isolation::RepeatableRead;
        self.wait_for_lock(wait, &mut |locks| locks.lock_range(self.owner, (start, end), keep))
    }

    fn acquire(&self, key: &Key, mode: LockMode, wait: LockWait) -> Result<(), StoreError> {
        self.wait_for_lock(wait, &mut |locks| locks.acquire(self.owner, key, mode))?;
        let newest = self.version(key, u64::MAX);
        if self.options.snapshot_isolation && self.snapshot.is_some_and(|snapshot| newest > snapshot) {
            return Err(StoreError::conflict("a newer version"));
        }
        Ok(())
    }

    fn lock_wait_policy(&self) -> LockWait {
        LockWait::UpTo(self.options.lock_wait)
    }

    /// Locks a key that must not change until the commit.
    fn check_at_commit(&mut self, key: &Key, mode: LockMode) -> Result<(), StoreError> {
        self.acquire(key, mode, self.lock_wait_policy())?;
        let version = self.version(key, u64::MAX);
        self.checks.entry(key.clone()).or_insert(version);
        Ok(())
    }

    fn lock_for(&mut self, key: &Key, mode: ReadMode) -> Result<(), StoreError> {
        match mode {
            ReadMode::Update => self.check_at_commit(key, LockMode::Exclusive),
            ReadMode::Share => self.check_at_commit(key, LockMode::Shared),
            _ => Ok(()),
        }
    }

    fn write(&mut self, key: Key, value: Option<Bytes>) -> Result<(), StoreError> {
        if self.store.read_only.load(Ordering::SeqCst) {
            return Err(StoreError::ReadOnly);
        }
        if !is_key_storable(&key) {
            return value.map_or(Ok(()), |_| Err(StoreError::KeyTooLong { limit: KEY_BYTES_MAX }));
        }
        let mode = if value.is_some() { LockMode::Insert } else { LockMode::Exclusive };
        if !self.own.contains_key(&key) && self.read(&key, u64::MAX).is_none() {
            self.acquire(&key, mode, self.lock_wait_policy())?;
        }
        self.acquire(&key, LockMode::Exclusive, self.lock_wait_policy())?;
        let before = self.own.insert(key.clone(), value);
        self.undo.push((key, before));
        Ok(())
    }

    fn release(&mut self) {
        self.store.locks.lock().release_up_to(self.owner, usize::MAX);
        self.store.freed.notify_all();
        self.own.clear();
        self.undo.clear();
    }

    fn apply(&mut self) -> Result<(), StoreError> {
        let store = self.store.clone();
        let _turn = store.commits.lock();
        match &mut *store.commits_until_crash.lock() {
            Some(0) => return Err(StoreError::Unavailable { reason: "the writer is dead".to_owned() }),
            Some(left) => *left -= 1,
            None => {}
        }
        let failure = store.failures.lock().pop();
        if let Some((error, false)) = failure {
            return Err(error);
        }
        for (key, version) in &self.checks {
            if !self.own.contains_key(key) && self.version(key, u64::MAX) != *version {
                return Err(StoreError::conflict("a check failed"));
            }
        }
        let time = store.now.load(Ordering::SeqCst) + 1;
        let mut versions = store.versions.write();
        let keys: Vec<Key> = self.own.keys().cloned().collect();
        for (key, value) in std::mem::take(&mut self.own) {
            versions.entry(key).or_default().push((time, value));
        }
        store.changes.count_writes(keys.iter());
        drop(versions);
        store.now.store(time, Ordering::SeqCst);
        store.changes.count_writes(keys.iter());
        let catalog_keys = &keys[..keys.partition_point(|key| *key < catalog_end())];
        if !catalog_keys.is_empty() {
            let version = store.catalog_version.load(Ordering::SeqCst) + 1;
            store.changes.record_catalog_change(version, Some(catalog_keys.iter()));
            store.catalog_version.store(version, Ordering::SeqCst);
        }
        failure.map_or(Ok(()), |(error, _)| Err(error))
    }
}

impl Drop for MemoryTxn {
    fn drop(&mut self) {
        self.release();
    }
}

impl StoreTxn for MemoryTxn {
    fn begin_statement(&mut self) -> Result<(), StoreError> {
        if self.options.isolation == Isolation::ReadCommitted {
            self.snapshot = None;
        }
        Ok(())
    }
    fn take_snapshot(&mut self) -> Result<(), StoreError> {
        self.read_timestamp(ReadMode::Snapshot);
        Ok(())
    }
    fn begin_at_snapshot(&mut self, options: TxnOptions) -> Result<Box<dyn StoreTxn>, StoreError> {
        let mut txn = MemoryTxn::new(&self.store, options);
        txn.snapshot = Some(self.read_timestamp(ReadMode::Snapshot));
        Ok(Box::new(txn))
    }
    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError> {
        *self.store.reads.lock().entry(std::thread::current().id()).or_default() += 1;
        self.lock_for(key, mode)?;
        let time = self.read_timestamp(mode);
        let row = self.read(key, time);
        if row.is_none() && matches!(mode, ReadMode::Share | ReadMode::Update) && *key >= catalog_end() {
            self.enter(key, Some(&key_after(key)), self.lock_wait_policy())?;
            self.store.locks.lock().release_recent(self.owner, key);
            self.checks.remove(key);
        }
        Ok(row)
    }
    fn scan(
        &mut self,
        range: &KeyRange,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Vec<(Key, Bytes)>, StoreError> {
        *self.store.reads.lock().entry(std::thread::current().id()).or_default() += 1;
        if !matches!(mode, ReadMode::Snapshot | ReadMode::Latest) {
            let found = self.scan(range, reverse, limit, ReadMode::Latest)?;
            let last = found.last().filter(|_| found.len() == limit).map(|(key, _)| key);
            let wait =
                if mode == ReadMode::GapLockNoWait { LockWait::NoWait } else { self.lock_wait_policy() };
            match last {
                Some(last) if reverse => self.enter(last, range.end.as_ref(), wait)?,
                Some(last) => self.enter(&range.start, Some(&key_after(last)), wait)?,
                None => self.enter(&range.start, range.end.as_ref(), wait)?,
            }
        }
        let time = self.read_timestamp(mode);
        if range.end.as_ref().is_some_and(|end| *end <= range.start) {
            return Ok(Vec::new());
        }
        let mut keys: Vec<Key> =
            self.store.versions.read().range(bounds(range)).map(|(k, _)| k.clone()).collect();
        keys.extend(self.own.range(bounds(range)).map(|(k, _)| k.clone()));
        keys.sort();
        keys.dedup();
        if reverse {
            keys.reverse();
        }
        let mut found = Vec::new();
        for key in keys {
            if found.len() == limit {
                break;
            }
            if self.read(&key, time).is_none() {
                continue;
            }
            self.lock_for(&key, mode)?;
            if let Some(value) = self.read(&key, time) {
                found.push((key, value));
            }
        }
        Ok(found)
    }
    fn lock(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        let mode = if self.read(key, u64::MAX).is_some() { LockMode::Exclusive } else { LockMode::Insert };
        self.acquire(key, mode, wait)?;
        Ok(self.read(key, u64::MAX))
    }
    fn writes_over_newer_versions(
        &mut self,
        range: &KeyRange,
    ) -> Result<Vec<(Key, Option<Bytes>)>, StoreError> {
        let Some(snapshot) = self.snapshot else { return Ok(Vec::new()) };
        let keys = self
            .own
            .range(bounds(range))
            .map(|(key, _)| key)
            .filter(|key| self.version(key, u64::MAX) > snapshot);
        let in_snapshot = |key: &Key| at(self.store.versions.read().get(key)?, snapshot)?.1.clone();
        Ok(keys.map(|key| (key.clone(), in_snapshot(key))).collect())
    }
    fn try_lock_row(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError> {
        let mode = if is_exclusive { LockMode::Exclusive } else { LockMode::Shared };
        self.acquire(key, mode, LockWait::NoWait)
    }
    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        self.write(key, Some(value))
    }
    fn delete(&mut self, key: Key) -> Result<(), StoreError> {
        self.write(key, None)
    }
    fn add_read_check(&mut self, key: &Key) -> Result<(), StoreError> {
        self.check_at_commit(key, LockMode::Shared)
    }
    fn log(&mut self, _: Origin, _: &Change<'_>) -> Result<(), StoreError> {
        Err(StoreError::Unavailable { reason: "the test store has no binary log".to_owned() })
    }

    fn has_written(&self, key: &Key) -> bool {
        self.own.contains_key(key)
    }
    fn has_written_table(&self, table: u32) -> bool {
        self.own.keys().any(|key| key.starts_with(&table.to_be_bytes()))
    }
    fn savepoint(&self) -> Savepoint {
        Savepoint(self.undo.len())
    }
    fn rollback_to(&mut self, mark: Savepoint) {
        while self.undo.len() > mark.0 {
            let Some((key, before)) = self.undo.pop() else { break };
            match before {
                Some(value) => self.own.insert(key, value),
                None => self.own.remove(&key),
            };
        }
    }
    fn has_writes(&self) -> bool {
        !self.own.is_empty()
    }
    fn commit(mut self: Box<Self>) -> Result<(), StoreError> {
        let result = if self.own.is_empty() { Ok(()) } else { self.apply() };
        self.release();
        result
    }
    fn rollback(mut self: Box<Self>) {
        self.release();
    }
    fn prepare(self: Box<Self>, name: &[u8]) -> Result<(), StoreError> {
        self.store.clone().prepared.lock().insert(Bytes::copy_from_slice(name), *self);
        Ok(())
    }
}

/// Returns the first key after the catalog, whose keys have table id 0.
fn catalog_end() -> Key {
    Key::from_static(&[0, 0, 0, 1])
}

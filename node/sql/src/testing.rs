//! A small row store in memory, for this crate's tests: versions, snapshots, row locks with deadlocks and
//! timeouts, checks at commit, marks. One process, nothing durable.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::locks::{Acquired, LockMode, LockTable, Owner};
use node_core::storable::{KEY_BYTES_MAX, takes_key};
use node_locks::{Condvar, Mutex, RwLock};
use node_sql_catalog::catalog_rows::after;
use node_sql_catalog::store::{
    Isolation, Key, KeyRange, LockWait, Mark, ReadMode, Store, StoreError, StoreTxn, TxnOptions,
};

type Versions = BTreeMap<Key, Vec<(u64, Option<Bytes>)>>;

fn bounds(range: &KeyRange) -> (Bound<Key>, Bound<Key>) {
    (Bound::Included(range.start.clone()), range.end.clone().map_or(Bound::Unbounded, Bound::Excluded))
}

#[derive(Default)]
struct Inner {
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
    read_only: AtomicBool,
    /// How often transactions have asked for rows.
    reads: AtomicU64,
    /// What the next commits say, the last one first, and whether they say so after having committed.
    failures: Mutex<Vec<(StoreError, bool)>>,
    /// How many more commits there are before the writer is dead.
    lives: Mutex<Option<usize>>,
}

/// The store.
#[derive(Clone, Default)]
pub(crate) struct MemoryStore(Arc<Inner>);

impl MemoryStore {
    pub(crate) fn set_writable(&self, writable: bool) {
        self.0.read_only.store(!writable, Ordering::SeqCst);
    }
    /// The next so many commits with writes lose their votes.
    pub(crate) fn lose_votes(&self, count: usize) {
        let lost = StoreError::Conflict { detail: "a lost vote".to_owned() };
        self.0.failures.lock().extend(std::iter::repeat_n((lost, false), count));
    }
    /// The next commit fails with this, `done` after all has been written.
    pub(crate) fn fail_next_commit(&self, error: StoreError, done: bool) {
        self.0.failures.lock().push((error, done));
    }
    /// Another instance writes, which has given out no AUTO_INCREMENT values yet.
    pub(crate) fn forget_numbers(&self) {
        self.0.counters.lock().clear();
    }
    /// The writer dies after so many commits: none that follows succeeds. `None`: another one has come.
    pub(crate) fn die_after(&self, commits: Option<usize>) {
        *self.0.lives.lock() = commits;
    }
    /// How often transactions have asked for rows.
    pub(crate) fn reads(&self) -> u64 {
        self.0.reads.load(Ordering::SeqCst)
    }
    /// How many keys of a range have a value now.
    pub(crate) fn count(&self, range: &KeyRange) -> usize {
        let versions = self.0.versions.read();
        versions
            .range(bounds(range))
            .filter(|(_, chain)| chain.last().is_some_and(|(_, value)| value.is_some()))
            .count()
    }
    /// Waits until so many keys of a range have a value: what is dropped goes in the background.
    pub(crate) fn wait_for(&self, range: &KeyRange, count: usize) {
        let end = Instant::now() + Duration::from_secs(20);
        while self.count(range) != count {
            assert!(Instant::now() < end, "{} keys instead of {count}", self.count(range));
            std::thread::yield_now();
        }
    }
    /// True if some transaction waits for a lock.
    pub(crate) fn somebody_waits(&self) -> bool {
        self.0.locks.lock().waiting() > 0
    }
}

impl Store for MemoryStore {
    fn begin(&self, options: TxnOptions) -> Box<dyn StoreTxn> {
        Box::new(MemoryTxn {
            store: self.0.clone(),
            owner: Owner(self.0.next_txn.fetch_add(1, Ordering::SeqCst)),
            options,
            snapshot: None,
            peeked: None,
            own: BTreeMap::new(),
            undo: Vec::new(),
            checks: HashMap::new(),
        })
    }
    fn prepared(&self, _: TxnOptions) -> Result<Vec<Bytes>, StoreError> {
        Ok(self.0.prepared.lock().keys().cloned().collect())
    }
    fn end_prepared(&self, name: &[u8], commit: bool, _: TxnOptions) -> Result<bool, StoreError> {
        let Some(txn) = self.0.prepared.lock().remove(name) else { return Ok(false) };
        if commit {
            Box::new(txn).commit()?
        } else {
            drop(txn)
        }
        Ok(true)
    }
    fn writable(&self) -> bool {
        !self.0.read_only.load(Ordering::SeqCst)
    }
    fn auto_increment(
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
    fn auto_increment_at_least(&self, table: u32, value: u64) {
        if let Some(next) = self.0.counters.lock().get_mut(&table) {
            *next = (*next).max(value.saturating_add(1));
        }
    }
    fn auto_increment_since(&self, table: u32, renumbered: Option<u64>) {
        if self.0.renumbered.lock().insert(table, renumbered).is_some_and(|known| known < renumbered) {
            self.0.counters.lock().remove(&table);
        }
    }
    fn auto_increment_back(&self, table: u32, first: u64, count: u64) {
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
    fn estimate_rows(&self, range: &KeyRange) -> Option<u64> {
        Some(self.count(range) as u64)
    }
    fn some_keys(&self, range: &KeyRange) -> Vec<Key> {
        let step = self.count(range).div_ceil(16).max(1);
        let versions = self.0.versions.read();
        let is_there = |(_, chain): &(&Key, &Vec<(u64, Option<Bytes>)>)| {
            chain.last().is_some_and(|last| last.1.is_some())
        };
        versions.range(bounds(range)).filter(is_there).step_by(step).map(|(key, _)| key.clone()).collect()
    }
}

struct MemoryTxn {
    store: Arc<Inner>,
    owner: Owner,
    options: TxnOptions,
    snapshot: Option<u64>,
    peeked: Option<u64>,
    own: BTreeMap<Key, Option<Bytes>>,
    undo: Vec<(Key, Option<Option<Bytes>>)>,
    checks: HashMap<Key, u64>,
}

fn at(chain: &[(u64, Option<Bytes>)], snapshot: u64) -> Option<&(u64, Option<Bytes>)> {
    chain.iter().rev().find(|(time, _)| *time <= snapshot)
}

impl MemoryTxn {
    fn time(&mut self, mode: ReadMode) -> u64 {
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

    /// Asks for locks until they are granted.
    fn ask(
        &self,
        wait: LockWait,
        request: &mut dyn FnMut(&mut LockTable) -> Acquired,
    ) -> Result<(), StoreError> {
        let wait = match wait {
            LockWait::Up(length) => length,
            LockWait::No => Duration::ZERO,
        };
        let until = Instant::now() + wait;
        let mut locks = self.store.locks.lock();
        loop {
            match request(&mut locks) {
                Acquired::Granted => return Ok(()),
                Acquired::Deadlock => return Err(StoreError::Deadlock),
                Acquired::Waiting => {}
            }
            let killed = self.options.killed.load(Ordering::SeqCst);
            let over = killed || Instant::now() >= until;
            if !over {
                // Short turns, so that a kill is seen: nobody notifies this condition for it.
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
        self.ask(wait, &mut |locks| locks.enter(self.owner, (start, end), keep))
    }

    fn acquire(&self, key: &Key, mode: LockMode, wait: LockWait) -> Result<(), StoreError> {
        self.ask(wait, &mut |locks| locks.acquire(self.owner, key, mode))?;
        let newest = self.version(key, u64::MAX);
        if self.options.snapshot_isolation && self.snapshot.is_some_and(|snapshot| newest > snapshot) {
            return Err(StoreError::Conflict { detail: "a newer version".to_owned() });
        }
        Ok(())
    }

    fn note_peek(&mut self, mode: ReadMode) {
        if mode == ReadMode::Peek {
            self.peeked.get_or_insert(self.store.now.load(Ordering::SeqCst));
        }
    }

    fn wait(&self) -> LockWait {
        LockWait::Up(self.options.lock_wait)
    }

    /// Locks a key that must not change until the commit.
    fn check_at_commit(&mut self, key: &Key, mode: LockMode) -> Result<(), StoreError> {
        self.acquire(key, mode, self.wait())?;
        let version = self.version(key, u64::MAX);
        self.checks.entry(key.clone()).or_insert(version);
        Ok(())
    }

    fn lock_for(&mut self, key: &Key, mode: ReadMode) -> Result<(), StoreError> {
        match mode {
            ReadMode::Update | ReadMode::Peeked => self.check_at_commit(key, LockMode::Exclusive),
            ReadMode::Share => self.check_at_commit(key, LockMode::Shared),
            _ => Ok(()),
        }
    }

    fn write(&mut self, key: Key, value: Option<Bytes>) -> Result<(), StoreError> {
        if self.store.read_only.load(Ordering::SeqCst) {
            return Err(StoreError::ReadOnly);
        }
        if !takes_key(&key) {
            return value.map_or(Ok(()), |_| Err(StoreError::KeyTooLong { limit: KEY_BYTES_MAX }));
        }
        let mode = if value.is_some() { LockMode::Insert } else { LockMode::Exclusive };
        if !self.own.contains_key(&key) && self.read(&key, u64::MAX).is_none() {
            self.acquire(&key, mode, self.wait())?;
        }
        self.acquire(&key, LockMode::Exclusive, self.wait())?;
        let before = self.own.insert(key.clone(), value);
        self.undo.push((key, before));
        Ok(())
    }

    fn release(&mut self) {
        self.store.locks.lock().release_some(self.owner, usize::MAX);
        self.store.freed.notify_all();
        self.own.clear();
        self.undo.clear();
    }

    fn apply(&mut self) -> Result<(), StoreError> {
        let store = self.store.clone();
        let _turn = store.commits.lock();
        match &mut *store.lives.lock() {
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
                return Err(StoreError::Conflict { detail: "a check failed".to_owned() });
            }
        }
        let time = store.now.load(Ordering::SeqCst) + 1;
        let mut versions = store.versions.write();
        let mut catalog = false;
        for (key, value) in std::mem::take(&mut self.own) {
            catalog |= key < catalog_end();
            versions.entry(key).or_default().push((time, value));
        }
        drop(versions);
        store.now.store(time, Ordering::SeqCst);
        if catalog {
            store.catalog_version.fetch_add(1, Ordering::SeqCst);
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
        self.peeked = None;
        if self.options.isolation == Isolation::ReadCommitted {
            self.snapshot = None;
        }
        Ok(())
    }
    fn take_snapshot(&mut self) -> Result<(), StoreError> {
        self.time(ReadMode::Snapshot);
        Ok(())
    }
    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError> {
        self.note_peek(mode);
        self.store.reads.fetch_add(1, Ordering::SeqCst);
        self.lock_for(key, mode)?;
        let time = self.time(mode);
        let row = self.read(key, time);
        let newest = self.version(key, u64::MAX);
        if mode == ReadMode::Peeked && self.peeked.is_some_and(|peeked| newest > peeked) {
            return Err(StoreError::Moved);
        }
        if row.is_none() && matches!(mode, ReadMode::Share | ReadMode::Update) && *key >= catalog_end() {
            self.enter(key, Some(&after(key)), self.wait())?;
            self.store.locks.lock().release_last(self.owner, key);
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
        self.note_peek(mode);
        self.store.reads.fetch_add(1, Ordering::SeqCst);
        if !matches!(mode, ReadMode::Snapshot | ReadMode::Present | ReadMode::Peek) {
            let found = self.scan(range, reverse, limit, ReadMode::Present)?;
            let last = found.last().filter(|_| found.len() == limit).map(|(key, _)| key);
            let wait = if mode == ReadMode::KeepAtOnce { LockWait::No } else { self.wait() };
            match last {
                Some(last) if reverse => self.enter(last, range.end.as_ref(), wait)?,
                Some(last) => self.enter(&range.start, Some(&after(last)), wait)?,
                None => self.enter(&range.start, range.end.as_ref(), wait)?,
            }
        }
        let time = self.time(mode);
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
    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        self.write(key, Some(value))
    }
    fn delete(&mut self, key: Key) -> Result<(), StoreError> {
        self.write(key, None)
    }
    fn check(&mut self, key: &Key) -> Result<(), StoreError> {
        self.check_at_commit(key, LockMode::Shared)
    }
    fn mark(&self) -> Mark {
        Mark(self.undo.len())
    }
    fn rollback_to(&mut self, mark: Mark) {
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

/// The first key above the catalog's: keys of table id 0 are below it.
fn catalog_end() -> Key {
    Key::from_static(&[0, 0, 0, 1])
}

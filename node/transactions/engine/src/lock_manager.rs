//! The lock manager: a thread-safe wrapper around `node-core`'s lock table that blocks and wakes waiters.
//!
//! One mutex guards the table, because a deadlock can involve any keys. A waiter sleeps on the condition
//! variable of its transaction's *inbox*. The thread that applies other instances' commits also uses the
//! inbox, to notify a transaction that it may have to abort.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use foldhash::{HashMap, HashSet};
use node_core::ids::{Key, KeyVersion, WriterSlot};
use node_core::locks::{AcquireResult, KeySpan, LockMode, LockOwner, LockTable, RecordGap};
use node_core::read_ranges;
use node_core::txn::{KeyRange, ReadCheck, Txn};
use node_locks::runtime;
use node_locks::{Condvar, Mutex};
use node_sql_types::isolation::IsolationLevel;
use node_store_api::row_store::{OpenTransaction, RowLock, TxnOptions};

use super::KILL_POLL;
use super::LockWaitStats;
use super::cluster_row_locks::to_row_lock;
use super::exact_conflicts::GapWrite;
use super::large_commits::Suspects;
use super::reads::next_key;
use super::snapshots::{OpenSnapshot, SnapshotRegistry};

/// Notification flags. `CHANGED`: a commit changed keys that the transaction has locked, or has read checks
/// on keys that the transaction has sealed against new references. `FENCED`: the instance lost its writer
/// role. `RESET`: the instance skipped ahead in the change feed, and may have missed changes.
const CHANGED: u8 = 1;
pub(super) const FENCED: u8 = 2;
pub(super) const RESET: u8 = 4;
/// Maximum number of locked keys in a listing.
const LISTED_MAX: usize = 10_000;
/// Maximum number of unprocessed writes into a transaction's gap locks. Further writes count as phantoms.
const GAP_WRITES_MAX: usize = 4096;
/// Number of locks released before yielding the lock table to other threads.
const RELEASE_BATCH_LOCKS: usize = 256;

/// Another transaction's committed write of a locked key.
#[derive(Debug)]
pub(super) struct LockedKeyChange {
    pub(super) key: Key,
    pub(super) ver: KeyVersion,
    /// Whether the write is known to neither delete nor seal the key.
    pub(super) is_update: bool,
}

#[derive(Debug, Default)]
struct TxnInboxState {
    granted: bool,
    /// Whether another transaction has cancelled this one's wait to break a deadlock.
    is_deadlock_victim: bool,
    changes: Vec<LockedKeyChange>,
    checked: Vec<(Key, WriterSlot)>,
    suspects: Suspects,
    phantom: Option<GapWrite>,
    gap_writes: Vec<GapWrite>,
    snapshot: Option<OpenSnapshot>,
    /// Whether the locks belong to a prepared transaction, which reads no more rows and needs no snapshot.
    detached: bool,
}

/// The events that affected a transaction while it held locks.
#[derive(Debug, Default)]
pub(super) struct TxnNotifications {
    /// The notification flags. `FENCED` and `RESET` are never cleared.
    pub(super) flags: u8,
    /// Locked keys that another commit overwrote, in commit order. Each change is reported once.
    pub(super) changes: Vec<LockedKeyChange>,
    /// Keys that this transaction has sealed against new references, and on which another committed
    /// transaction has a read check. Each is reported once.
    pub(super) checked: Vec<(Key, WriterSlot)>,
    /// What large commits may have changed. This is reported once.
    pub(super) suspects: Suspects,
    /// A write into a range that the transaction has gap-locked. This is reported once.
    pub(super) phantom: Option<GapWrite>,
    /// For a transaction that allows updates in its gap locks, the writes into them, in commit order. They are
    /// reported once, and instead of `phantom`.
    pub(super) gap_writes: Vec<GapWrite>,
    /// A snapshot that includes none of the reported commits. The receiver must release it.
    pub(super) snapshot: Option<OpenSnapshot>,
}

/// Delivers lock grants and notifications from other threads to one transaction.
#[derive(Debug)]
pub(super) struct TxnInbox {
    /// The session's connection id.
    connection: u64,
    isolation: IsolationLevel,
    /// Whether only inserts into the gap locks are phantoms. Such a transaction often waits for another instance's
    /// update of a row in its range: for the lock server, or as an autocommit statement for its turn.
    allows_gap_updates: bool,
    /// When the transaction first requested a lock.
    begun: Option<Instant>,
    /// The transaction's weight at its latest lock request, for choosing a deadlock victim.
    pub(super) weight: AtomicU64,
    flags: AtomicU8,
    state: Mutex<TxnInboxState>,
    wake: Condvar,
    snapshots: Arc<SnapshotRegistry>,
}

impl Drop for TxnInbox {
    fn drop(&mut self) {
        self.detach();
    }
}

impl TxnInbox {
    fn notify(&self, flag: u8, update: impl FnOnce(&mut TxnInboxState)) {
        let mut state = self.state.lock();
        update(&mut state);
        // A commit is reported before it becomes visible, so this snapshot does not include the commit.
        if flag == CHANGED && state.snapshot.is_none() && !state.detached {
            state.snapshot = Some(self.snapshots.take());
        }
        self.flags.fetch_or(flag, Ordering::Release);
        self.wake.notify_one();
    }
    /// Stops keeping a snapshot for the transaction, which will not read again.
    pub(super) fn detach(&self) {
        let mut state = self.state.lock();
        state.detached = true;
        if let Some(snapshot) = state.snapshot.take() {
            self.snapshots.release(snapshot);
        }
    }
    pub(super) fn has_notifications(&self) -> bool {
        self.flags.load(Ordering::Acquire) != 0
    }
    pub(super) fn take_notifications(&self) -> TxnNotifications {
        let mut state = self.state.lock();
        let flags = self.flags.fetch_and(!CHANGED, Ordering::AcqRel);
        TxnNotifications {
            flags,
            changes: std::mem::take(&mut state.changes),
            checked: std::mem::take(&mut state.checked),
            suspects: std::mem::take(&mut state.suspects),
            phantom: std::mem::take(&mut state.phantom),
            gap_writes: std::mem::take(&mut state.gap_writes),
            snapshot: state.snapshot.take(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockWaitResult {
    /// The lock was granted. The value is true if the request had to wait.
    Granted(bool),
    /// The request was refused because it would deadlock.
    Deadlock,
    /// The lock wait timed out.
    Timeout,
    /// The kill flag was set.
    Killed,
    /// The wait was interrupted by a notification in the inbox.
    Notified,
}

#[derive(Debug, Default)]
struct LockManagerState {
    table: LockTable,
    inboxes: HashMap<LockOwner, Arc<TxnInbox>>,
    sealed: HashMap<LockOwner, HashSet<Key>>,
}

impl LockManagerState {
    /// Runs a request. If it would deadlock and another owner is the victim, ends that owner's wait and repeats it.
    fn request_breaking_deadlocks(
        &mut self,
        owner: LockOwner,
        request: &mut dyn FnMut(&mut LockTable) -> AcquireResult,
    ) -> AcquireResult {
        loop {
            let result = request(&mut self.table);
            if result != AcquireResult::Deadlock {
                return result;
            }
            let weight = |member| Some(self.inboxes.get(&member)?.weight.load(Ordering::Relaxed));
            let victim = self.table.deadlock_victim(owner, weight);
            let Some(inbox) = self.inboxes.get(&victim).filter(|_| victim != owner) else { return result };
            inbox.state.lock().is_deadlock_victim = true;
            let mut woken = self.table.cancel(victim).unwrap_or_default();
            woken.push(victim);
            self.wake(&woken);
        }
    }

    /// Notifies the transactions that hold locks on the keys that the committed `txn` has written.
    fn notify_changes(&self, txn: &Txn) {
        for write in &txn.writes {
            for inbox in self.table.holders(&write.key).filter_map(|(owner, _)| self.inboxes.get(&owner)) {
                let sealed = txn.checks.binary_search_by(|check| check.key.cmp(&write.key)).is_ok();
                let (ver, is_update) = (write.version(txn.id), write.value.is_some() && !sealed);
                inbox.notify(CHANGED, |state| {
                    state.changes.push(LockedKeyChange { key: write.key.clone(), ver, is_update })
                });
            }
        }
    }

    /// Notifies the transactions that have sealed a key on which the committed `txn` has a read check.
    fn notify_read_checks(&self, txn: &Txn) {
        for (owner, sealed) in &self.sealed {
            let Some(inbox) = self.inboxes.get(owner) else { continue };
            for check in txn.checks.iter().filter(|check| sealed.contains(&check.key)) {
                inbox.notify(CHANGED, |state| state.checked.push((check.key.clone(), txn.id.writer_slot)));
            }
        }
    }

    /// Notifies the transactions into whose gap locks the committed `txn` has written.
    fn notify_gap_writes(&self, txn: &Txn) {
        for (owner, inbox) in self.table.gap_owners().filter_map(|owner| self.inboxes.get_key_value(&owner)) {
            for write in
                txn.writes.iter().filter(|it| self.table.has_gap_lock_within(*owner, &it.key, &it.key))
            {
                let (writer, is_deletion) = (txn.id.writer_slot, write.value.is_none());
                let write = GapWrite { key: write.key.clone(), writer, is_deletion };
                inbox.notify(CHANGED, |state| {
                    if inbox.allows_gap_updates && state.gap_writes.len() < GAP_WRITES_MAX {
                        state.gap_writes.push(write);
                    } else {
                        state.phantom.get_or_insert(write);
                    }
                });
            }
        }
    }

    /// Notifies the transactions that have locks within the ranges that summarize a large commit. Its read checks
    /// are unknown, so those that have sealed any key are notified too.
    fn notify_suspects(&self, ranges: &[KeyRange]) {
        for (owner, inbox) in &self.inboxes {
            let mut gaps = Vec::new();
            for (from, to) in self.table.gap_ranges(*owner) {
                let overlapping = ranges[ranges.partition_point(|range| range.last < *from)..].iter();
                gaps.extend(overlapping.take_while(|range| to.is_none_or(|to| range.first < *to)).map(
                    |range| {
                        let after = next_key(&range.last);
                        (
                            Key::copy_from_slice(from.max(&range.first)),
                            to.map_or(&after, |to| to.min(&after)).clone(),
                        )
                    },
                ));
            }
            let has_keys = || self.table.keys_within(*owner, ranges).next().is_some();
            if !gaps.is_empty() || self.sealed.contains_key(owner) || has_keys() {
                inbox.notify(CHANGED, |state| {
                    ranges.iter().for_each(|range| state.suspects.add_range(range));
                    state.suspects.gaps.extend(gaps);
                });
            }
        }
    }

    fn wake(&self, owners: &[LockOwner]) {
        for inbox in owners.iter().filter_map(|owner| self.inboxes.get(owner)) {
            inbox.state.lock().granted = true;
            inbox.wake.notify_one();
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct LockManager {
    inner: Mutex<LockManagerState>,
    next: AtomicU64,
    /// The clients' transactions that have taken a snapshot, and when they did.
    readers: Mutex<HashMap<LockOwner, (OpenTransaction, Instant)>>,
    /// Whether any transaction holds a gap lock.
    any_gap_locks: AtomicBool,
    pub(super) waits: LockWaitStats,
    snapshots: Arc<SnapshotRegistry>,
}

impl LockManager {
    pub(super) fn new(snapshots: Arc<SnapshotRegistry>) -> LockManager {
        LockManager { snapshots, ..LockManager::default() }
    }

    /// Registers a new lock owner and its inbox. The owner must be passed to [`LockManager::release`].
    pub(super) fn register(&self, options: &TxnOptions) -> (LockOwner, Arc<TxnInbox>) {
        let owner = LockOwner(self.next.fetch_add(1, Ordering::Relaxed));
        let inbox = Arc::new(TxnInbox {
            connection: options.connection,
            isolation: options.requested_isolation,
            allows_gap_updates: options.cluster_row_locks || options.single_statement,
            begun: Some(runtime::now()),
            weight: AtomicU64::new(0),
            flags: AtomicU8::new(0),
            state: Mutex::default(),
            wake: Condvar::new(),
            snapshots: self.snapshots.clone(),
        });
        self.inner.lock().inboxes.insert(owner, inbox.clone());
        (owner, inbox)
    }

    /// Lists a transaction even while it has no lock, until the result is passed to [`LockManager::remove_reader`].
    pub(super) fn add_reader(&self, options: &TxnOptions) -> LockOwner {
        let reader = LockOwner(self.next.fetch_add(1, Ordering::Relaxed));
        let (connection, isolation) = (options.connection, options.requested_isolation);
        let listed =
            OpenTransaction { id: reader.0 + 1, connection, isolation, ..OpenTransaction::default() };
        self.readers.lock().insert(reader, (listed, runtime::now()));
        reader
    }

    pub(super) fn remove_reader(&self, reader: LockOwner) {
        self.readers.lock().remove(&reader);
    }

    /// Acquires a lock, waiting at most `wait`.
    pub(super) fn acquire(
        &self,
        requester: (LockOwner, &TxnInbox),
        key: &Key,
        mode: LockMode,
        wait: Duration,
        killed: &AtomicBool,
    ) -> LockWaitResult {
        self.request_and_wait(requester, wait, killed, &mut |table| table.acquire(requester.0, key, mode))
    }

    /// Waits at most `wait` for uncommitted inserts in the range, and optionally takes a gap lock. Also
    /// returns the owner's number of gap locks.
    pub(super) fn lock_range(
        &self,
        requester: (LockOwner, &TxnInbox),
        (range, lock_gap): (KeySpan<'_>, bool),
        wait: Duration,
        killed: &AtomicBool,
    ) -> (LockWaitResult, usize) {
        let mut ranges = 0;
        let waited = self.request_and_wait(requester, wait, killed, &mut |table| {
            let entered = table.lock_range(requester.0, range, lock_gap);
            ranges = table.gap_locks(requester.0);
            self.any_gap_locks.fetch_or(lock_gap, Ordering::Relaxed);
            entered
        });
        (waited, ranges)
    }

    /// Repeats the request until it is granted or fails, because a woken owner does not always hold the lock.
    fn request_and_wait(
        &self,
        (owner, inbox): (LockOwner, &TxnInbox),
        wait: Duration,
        killed: &AtomicBool,
        request: &mut dyn FnMut(&mut LockTable) -> AcquireResult,
    ) -> LockWaitResult {
        let (mut deadline, mut recorded_wait) = (None, None);
        loop {
            let mut inner = self.inner.lock();
            if wait.is_zero() {
                if request(&mut inner.table) == AcquireResult::Granted {
                    return LockWaitResult::Granted(false);
                }
                // The request is withdrawn before others can see it, so it cannot be part of a deadlock.
                let woken = inner.table.cancel(owner).unwrap_or_default();
                inner.wake(&woken);
                return LockWaitResult::Timeout;
            }
            match inner.request_breaking_deadlocks(owner, request) {
                AcquireResult::Granted => return LockWaitResult::Granted(deadline.is_some()),
                AcquireResult::Deadlock => return LockWaitResult::Deadlock,
                AcquireResult::Waiting => drop(inner),
            }
            recorded_wait.get_or_insert_with(|| self.waits.begin(runtime::now()));
            let deadline = *deadline.get_or_insert_with(|| runtime::now() + wait);
            if let Some(reason) = self.wait_for_grant((owner, inbox), deadline, killed) {
                return reason;
            }
            if inbox.state.lock().is_deadlock_victim {
                return LockWaitResult::Deadlock;
            }
        }
    }

    /// Sleeps until the owner is woken, and returns `None`. If the wait ends otherwise, cancels the request
    /// and returns the reason.
    fn wait_for_grant(
        &self,
        (owner, inbox): (LockOwner, &TxnInbox),
        deadline: Instant,
        killed: &AtomicBool,
    ) -> Option<LockWaitResult> {
        let reason = loop {
            let mut state = inbox.state.lock();
            if std::mem::take(&mut state.granted) {
                return None;
            }
            if inbox.has_notifications() {
                break LockWaitResult::Notified;
            }
            if killed.load(Ordering::Relaxed) {
                break LockWaitResult::Killed;
            }
            let now = runtime::now();
            if now >= deadline {
                break LockWaitResult::Timeout;
            }
            drop(inbox.wake.wait_until(state, deadline.min(now + KILL_POLL)));
        };
        let mut inner = self.inner.lock();
        match inner.table.cancel(owner) {
            Some(woken) => {
                inner.wake(&woken);
                Some(reason)
            }
            // The lock was granted after the last check.
            None => {
                inbox.state.lock().granted = false;
                None
            }
        }
    }

    pub(super) fn lock_record_gap(&self, owner: LockOwner, gap: &RecordGap) {
        let mut inner = self.inner.lock();
        inner.table.lock_record_gap(owner, gap);
        self.any_gap_locks.store(true, Ordering::Relaxed);
    }

    /// Releases the lock on `key` if it is one of the owner's recent locks. Returns whether it was released.
    pub(super) fn release_recent(&self, owner: LockOwner, key: &Key) -> bool {
        let mut inner = self.inner.lock();
        let woken = inner.table.release_recent(owner, key);
        inner.wake(woken.as_deref().unwrap_or_default());
        woken.is_some()
    }

    /// Releases the owner's locks on the sorted `keys`. Returns whether another owner was waiting for one.
    pub(super) fn release_keys(&self, owner: LockOwner, keys: &[Key]) -> bool {
        let mut inner = self.inner.lock();
        let woken = inner.table.release_keys(owner, keys);
        inner.wake(&woken);
        !woken.is_empty()
    }

    /// Returns whether a gap lock covers the key. The table is not locked if no gap lock is known to exist.
    pub(super) fn is_gap_locked(&self, key: &Key) -> bool {
        self.any_gap_locks.load(Ordering::Relaxed) && self.inner.lock().table.is_gap_locked(key)
    }

    /// Releases all of the owner's locks and unregisters it.
    pub(super) fn release(&self, owner: LockOwner) {
        let mut inner = self.inner.lock();
        loop {
            let (woken, more) = inner.table.release_up_to(owner, RELEASE_BATCH_LOCKS);
            inner.wake(&woken);
            if !more {
                break;
            }
            inner = self.inner.yield_to_waiters(inner);
        }
        inner.inboxes.remove(&owner);
        inner.sealed.remove(&owner);
        if self.any_gap_locks.load(Ordering::Relaxed) {
            self.any_gap_locks.store(inner.table.has_gap_locks(), Ordering::Relaxed);
        }
    }

    /// Notifies the transactions with which another instance's commit may conflict.
    pub(super) fn notify_commit(&self, txn: &Txn) {
        let inner = self.inner.lock();
        if inner.table.is_empty() {
            return;
        }
        if let Some(bulk) = &txn.bulk {
            return inner.notify_suspects(&bulk.ranges);
        }
        inner.notify_changes(txn);
        inner.notify_read_checks(txn);
        inner.notify_gap_writes(txn);
    }

    /// Returns the keys that the owner has locked within the sorted ranges.
    pub(super) fn keys_within(&self, owner: LockOwner, ranges: &[KeyRange]) -> Vec<Key> {
        self.inner.lock().table.keys_within(owner, ranges).cloned().collect()
    }

    /// Returns the owner's gap locks, encoded as the read ranges of a proposal.
    pub(super) fn read_ranges(&self, owner: LockOwner) -> Vec<ReadCheck> {
        read_ranges::encode(self.inner.lock().table.gap_ranges(owner))
    }

    /// Registers the lock owner to be notified when another transaction commits with a read check on the key.
    pub(super) fn seal(&self, owner: LockOwner, key: &Key) {
        self.inner.lock().sealed.entry(owner).or_default().insert(key.clone());
    }

    /// Sets a notification flag for every registered owner.
    pub(super) fn notify_all(&self, flag: u8) {
        for inbox in self.inner.lock().inboxes.values() {
            inbox.notify(flag, |_| {});
        }
    }

    /// Lists the open transactions with their held and requested locks.
    pub(super) fn list(&self) -> Vec<OpenTransaction> {
        let inner = self.inner.lock();
        let mut locks: HashMap<LockOwner, Vec<RowLock>> = HashMap::default();
        for (owner, lock) in inner.table.list(LISTED_MAX) {
            locks.entry(owner).or_default().push(to_row_lock(lock));
        }
        let transaction = |(owner, inbox): (&LockOwner, &Arc<TxnInbox>)| OpenTransaction {
            // MySQL has no transaction 0.
            id: owner.0 + 1,
            connection: inbox.connection,
            isolation: inbox.isolation,
            age: inbox.begun.map_or(Duration::ZERO, runtime::elapsed),
            locks: locks.remove(owner).unwrap_or_default(),
        };
        let mut all: Vec<OpenTransaction> = inner.inboxes.iter().map(transaction).collect();
        drop(inner);
        for (reader, begun) in self.readers.lock().values() {
            let age = runtime::elapsed(*begun);
            match all.iter_mut().find(|other| other.connection == reader.connection) {
                Some(locking) => locking.age = locking.age.max(age),
                None => all.push(OpenTransaction { age, ..reader.clone() }),
            }
        }
        all.sort_by_key(|transaction| transaction.id);
        all
    }

    /// Returns the numbers of locked keys and of waiting transactions.
    pub(super) fn counts(&self) -> (usize, usize) {
        let inner = self.inner.lock();
        (inner.table.len(), inner.table.waiting())
    }
}

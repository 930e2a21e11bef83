//! An instance's row and gap locks, with wait queues and deadlock detection.
//!
//! A gap lock prevents other owners from inserting into a range. It never waits for other gap locks, only for
//! owners that have inserted into the range. An insert waits for all gap locks that cover its key. These
//! waits last until another owner finishes or undoes an insert, and the woken owner must repeat its request.
//!
//! InnoDB locks whole gaps between index records, which are wider than the range that a statement reads. Such
//! *record gaps* block inserts too, but a commit is not validated against them.
//!
//! Queues are FIFO. An upgrade from shared to exclusive goes before all other waiters, because none of them
//! could be granted first anyway. Each owner waits for at most one key. If a wait would close a cycle, the
//! request is refused, and the caller rolls back the owner that [`LockTable::deadlock_victim`] selects.
//!
//! This module does not block. It returns the owners that may proceed, and the caller wakes them.
//!
//! With `borealis_row_locks = CLUSTER`, a [`server`] runs one more lock table for all instances, and each
//! instance is its [`client`].

use std::collections::{BTreeMap, BTreeSet, VecDeque, hash_map};
use std::hash::BuildHasher;

use foldhash::HashMap;
use smallvec::SmallVec;

use self::messages::ListedLock;
pub(crate) use self::ranges::GapLocks;
use self::ranges::InsertedKeys;
use crate::ids::{Key, KeyMap};
use crate::invariants::debug_assert_invariant;
use crate::txn::KeyRange;

pub mod client;
pub mod messages;
mod ranges;
pub mod server;

pub use self::ranges::{KeySpan, RecordGap};

/// Identifies the transaction that holds or requests a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockOwner(pub u64);

/// The modes of a lock on a key, from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LockMode {
    /// Compatible with other shared locks.
    Shared,
    /// Incompatible with every other lock.
    Exclusive,
    /// An exclusive lock for inserting the key, which also waits for other owners' gap locks.
    Insert,
}

impl LockMode {
    /// Returns whether different owners may hold both modes at once.
    fn is_compatible_with(self, other: LockMode) -> bool {
        self == LockMode::Shared && other == LockMode::Shared
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireResult {
    /// The owner holds the lock.
    Granted,
    /// The owner is queued. A later release or cancellation returns it among the owners to wake.
    Waiting,
    /// Waiting would deadlock. The request is dropped, and the owner keeps its other locks.
    Deadlock,
}

#[derive(Debug)]
struct LockWaiter {
    owner: LockOwner,
    mode: LockMode,
    /// Whether the owner is upgrading from a shared lock to an exclusive one.
    upgrade: bool,
}

#[derive(Debug, Default)]
struct KeyLock {
    holders: SmallVec<(LockOwner, LockMode), 1>,
    queue: VecDeque<LockWaiter>,
}

impl KeyLock {
    fn can_grant(&self, mode: LockMode) -> bool {
        self.holders.iter().all(|(_, held)| held.is_compatible_with(mode))
    }
    fn assert_holders_compatible(&self) {
        debug_assert_invariant!(
            self.holders.len() <= 1 || self.holders.iter().all(|(_, mode)| *mode == LockMode::Shared),
            "an exclusive lock has one holder: {:?}",
            self.holders
        );
    }
    /// Grants the lock to as many waiters as possible, from the front of the queue.
    fn grant_waiters(&mut self, woken: &mut Vec<(LockOwner, bool)>) {
        while let Some(front) = self.queue.front() {
            if front.upgrade {
                if self.holders.len() != 1 {
                    return;
                }
                self.holders[0].1 = LockMode::Exclusive;
            } else if self.can_grant(front.mode) {
                self.holders.push((front.owner, front.mode));
            } else {
                return;
            }
            woken.push((front.owner, front.upgrade));
            self.queue.pop_front();
        }
    }
}

/// Locked keys, sharded over many small hash maps. Resizing one large map would stall the thread that sends
/// heartbeats. A tree is ten times slower with millions of keys, because comparisons touch scattered memory.
#[derive(Debug)]
struct ShardedKeyLocks {
    hasher: foldhash::fast::FixedState,
    shards: Vec<KeyMap<KeyLock>>,
}

impl Default for ShardedKeyLocks {
    fn default() -> ShardedKeyLocks {
        ShardedKeyLocks {
            hasher: Default::default(),
            shards: (0..SHARDS).map(|_| KeyMap::default()).collect(),
        }
    }
}

impl ShardedKeyLocks {
    fn shard(&self, key: &[u8]) -> &KeyMap<KeyLock> {
        &self.shards[self.hasher.hash_one(key) as usize % SHARDS]
    }
    fn shard_mut(&mut self, key: &[u8]) -> &mut KeyMap<KeyLock> {
        let index = self.hasher.hash_one(key) as usize % SHARDS;
        &mut self.shards[index]
    }
}

const SHARDS: usize = 1024;
/// Only this many of an owner's most recent locks can be released singly, which bounds the search for one.
const RECENT_LOCKS_MAX: usize = 1024;

/// The keys that an owner has locked or inserted.
#[derive(Debug, Default)]
struct OwnedLocks {
    keys: VecDeque<Key>,
    inserted: InsertedKeys,
}

#[derive(Debug, Default)]
pub struct LockTable {
    keys: ShardedKeyLocks,
    held: HashMap<LockOwner, OwnedLocks>,
    waiting: HashMap<LockOwner, Key>,
    gap_locks: HashMap<LockOwner, GapLocks>,
    record_gaps: HashMap<LockOwner, GapLocks>,
    /// For each transaction that is blocked by a gap lock or an uncommitted insert, the key at which it
    /// waits and the transactions that must finish first.
    waiting_for_owners: HashMap<LockOwner, (Key, Vec<LockOwner>)>,
    /// The owners in the cycle of the most recent deadlock.
    last_deadlock: Vec<LockOwner>,
}

impl LockTable {
    pub fn new() -> LockTable {
        LockTable::default()
    }

    /// Requests a lock. An owner that is waiting must not request another one.
    pub fn acquire(&mut self, owner: LockOwner, key: &Key, mode: LockMode) -> AcquireResult {
        if mode != LockMode::Insert {
            return self.acquire_key(owner, key, mode);
        }
        if self.has_gap_locks() {
            let gap_holder = |(other, gap_locks): (&LockOwner, &GapLocks)| {
                (*other != owner && gap_locks.contains(key)).then_some(*other)
            };
            let gap_holders: Vec<LockOwner> =
                self.gap_locks.iter().chain(&self.record_gaps).filter_map(gap_holder).collect();
            if !gap_holders.is_empty() {
                return self.wait_for_owners(owner, key, gap_holders);
            }
        }
        let acquired = self.acquire_key(owner, key, LockMode::Exclusive);
        if acquired == AcquireResult::Granted {
            self.held.entry(owner).or_default().inserted.add(key);
        }
        acquired
    }

    /// Waits for transactions that have inserted into the range and may still roll back. With `lock_gap`,
    /// also takes a gap lock that lasts until the owner releases its locks. While the request waits, that lock
    /// ends at the first uncommitted insert.
    pub fn lock_range(&mut self, owner: LockOwner, range: KeySpan<'_>, lock_gap: bool) -> AcquireResult {
        let others = self.held.iter().filter(|(other, _)| **other != owner);
        let first_insert = others
            .filter_map(|(other, held)| Some((held.inserted.first_within(range)?.clone(), *other)))
            .min();
        if lock_gap {
            let end = first_insert.as_ref().map(|(key, _)| key).or(range.1);
            self.gap_locks.entry(owner).or_default().add((range.0, end));
        }
        match first_insert {
            Some((key, inserter)) => self.wait_for_owners(owner, &key, vec![inserter]),
            None => AcquireResult::Granted,
        }
    }

    /// Blocks inserts into a gap between two committed records. Uncommitted inserts divide the gap, and only the
    /// part around [`RecordGap::inside`] is locked. The request never waits.
    pub fn lock_record_gap(&mut self, owner: LockOwner, gap: &RecordGap) {
        let mut gap = gap.clone();
        self.held.values().for_each(|held| held.inserted.narrow(&mut gap));
        self.record_gaps.entry(owner).or_default().add((&gap.start, Some(&gap.end)));
    }

    /// Returns the number of ranges that the owner has gap-locked.
    pub fn gap_locks(&self, owner: LockOwner) -> usize {
        self.gap_locks.get(&owner).map_or(0, GapLocks::len)
    }

    /// Returns the owner's gap locks as sorted, disjoint ranges.
    pub fn gap_ranges(&self, owner: LockOwner) -> impl Iterator<Item = KeySpan<'_>> {
        self.gap_locks.get(&owner).into_iter().flat_map(GapLocks::iter)
    }

    /// Returns the owners that hold gap locks, in no particular order.
    pub fn gap_owners(&self) -> impl Iterator<Item = LockOwner> {
        self.gap_locks.keys().copied()
    }

    /// Returns whether the owner has a gap lock on any key from `first` up to and including `last`.
    pub fn has_gap_lock_within(&self, owner: LockOwner, first: &Key, last: &Key) -> bool {
        self.gap_locks.get(&owner).is_some_and(|gaps| gaps.overlaps(first, last))
    }

    fn wait_for_owners(&mut self, owner: LockOwner, key: &Key, mut others: Vec<LockOwner>) -> AcquireResult {
        // Sort, so that the cycle that deadlock detection finds does not depend on the order of a hash map.
        others.sort_unstable();
        others.dedup();
        self.waiting_for_owners.insert(owner, (key.clone(), others));
        if self.would_deadlock(owner) {
            self.waiting_for_owners.remove(&owner);
            return AcquireResult::Deadlock;
        }
        AcquireResult::Waiting
    }

    fn acquire_key(&mut self, owner: LockOwner, key: &Key, mode: LockMode) -> AcquireResult {
        debug_assert!(!self.waiting.contains_key(&owner), "an owner waits for one key at a time");
        let entry = self.keys.shard_mut(key).entry(key.clone()).or_default();
        let mine = entry.holders.iter().position(|(holder, _)| *holder == owner);
        let upgrade = match mine {
            Some(index) if entry.holders[index].1 == LockMode::Exclusive || mode == LockMode::Shared => {
                return AcquireResult::Granted;
            }
            Some(index) if entry.holders.len() == 1 => {
                entry.holders[index].1 = LockMode::Exclusive;
                return AcquireResult::Granted;
            }
            Some(_) => true,
            None if entry.queue.is_empty() && entry.can_grant(mode) => {
                entry.holders.push((owner, mode));
                entry.assert_holders_compatible();
                self.held.entry(owner).or_default().keys.push_back(key.clone());
                return AcquireResult::Granted;
            }
            None => false,
        };
        let position = match upgrade {
            true => entry.queue.iter().take_while(|waiter| waiter.upgrade).count(),
            false => entry.queue.len(),
        };
        entry.queue.insert(position, LockWaiter { owner, mode, upgrade });
        self.waiting.insert(owner, key.clone());
        if self.would_deadlock(owner) {
            // Removing the request cannot unblock any other waiter, so there is none to wake.
            self.leave_queue(owner);
            return AcquireResult::Deadlock;
        }
        AcquireResult::Waiting
    }

    /// Cancels a wait and returns the owners to wake. Returns `None` if the owner is not waiting, for example
    /// because it was just granted the lock.
    pub fn cancel(&mut self, owner: LockOwner) -> Option<Vec<LockOwner>> {
        if self.waiting_for_owners.remove(&owner).is_some() {
            return Some(Vec::new());
        }
        let key = self.leave_queue(owner)?;
        let mut woken = Vec::new();
        self.release_and_grant(key, None, &mut woken);
        Some(woken)
    }

    /// Releases all of the owner's locks and cancels its wait. Returns the owners to wake.
    pub fn release_all(&mut self, owner: LockOwner) -> Vec<LockOwner> {
        self.release_up_to(owner, usize::MAX).0
    }

    /// Like [`LockTable::release_all`], but releases at most `at_most` locks. Also returns whether any
    /// remain.
    pub fn release_up_to(&mut self, owner: LockOwner, at_most: usize) -> (Vec<LockOwner>, bool) {
        let mut woken = self.cancel(owner).unwrap_or_default();
        let mut held = self.held.remove(&owner).unwrap_or_default();
        for key in held.keys.drain(..held.keys.len().min(at_most)) {
            self.release_and_grant(key, Some(owner), &mut woken);
        }
        let more = !held.keys.is_empty();
        if more {
            self.held.insert(owner, held);
        } else {
            self.gap_locks.remove(&owner);
            self.record_gaps.remove(&owner);
            self.wake_range_waiters(owner, &mut woken);
        }
        (woken, more)
    }

    /// Releases the lock on `key` if it is one of the owner's recent locks, and returns the owners to wake.
    pub fn release_recent(&mut self, owner: LockOwner, key: &Key) -> Option<Vec<LockOwner>> {
        let held = self.held.get_mut(&owner)?;
        let age = held.keys.iter().rev().take(RECENT_LOCKS_MAX).position(|own| own == key)?;
        held.keys.remove(held.keys.len() - 1 - age);
        let mut woken = Vec::new();
        if held.inserted.remove(key) {
            self.wake_range_waiters(owner, &mut woken);
        }
        self.release_and_grant(key.clone(), Some(owner), &mut woken);
        Some(woken)
    }

    fn wake_range_waiters(&mut self, blocker: LockOwner, woken: &mut Vec<LockOwner>) {
        let waiters = self.waiting_for_owners.extract_if(|_, (_, blockers)| blockers.contains(&blocker));
        woken.extend(waiters.map(|(waiter, _)| waiter));
    }

    /// Releases the owner's locks on the sorted `keys`, and returns the owners to wake. Scans still wait for the
    /// owner's inserts until it releases all of its locks.
    pub fn release_keys(&mut self, owner: LockOwner, keys: &[Key]) -> Vec<LockOwner> {
        let mut woken = Vec::new();
        if let Some(held) = self.held.get_mut(&owner) {
            held.keys.retain(|key| keys.binary_search(key).is_err());
        }
        for key in keys {
            self.release_and_grant(key.clone(), Some(owner), &mut woken);
        }
        woken
    }

    /// Returns whether any gap lock is held.
    pub fn has_gap_locks(&self) -> bool {
        !self.gap_locks.is_empty() || !self.record_gaps.is_empty()
    }

    /// Returns whether any gap lock covers the key.
    pub fn is_gap_locked(&self, key: &Key) -> bool {
        self.gap_locks.values().chain(self.record_gaps.values()).any(|gap_locks| gap_locks.contains(key))
    }

    pub fn holders(&self, key: &[u8]) -> impl Iterator<Item = (LockOwner, LockMode)> + '_ {
        self.keys.shard(key).get(key).into_iter().flat_map(|entry| entry.holders.iter().copied())
    }

    /// Returns the keys that the owner has locked within the sorted `ranges`.
    pub fn keys_within<'a>(
        &'a self,
        owner: LockOwner,
        ranges: &'a [KeyRange],
    ) -> impl Iterator<Item = &'a Key> {
        self.held.get(&owner).into_iter().flat_map(|held| &held.keys).filter(|key| {
            let next = ranges.partition_point(|range| range.last < **key);
            ranges.get(next).is_some_and(|range| range.first <= **key)
        })
    }

    /// Lists every wait with the locks that block it, and the holders of at most `limit` other keys.
    pub fn list(&self, limit: usize) -> Vec<(LockOwner, ListedLock)> {
        let awaited: BTreeMap<&Key, &KeyLock> =
            self.waiting.values().filter_map(|key| self.keys.shard(key).get_key_value(key)).collect();
        let others = self.keys.shards.iter().flatten().filter(|(_, entry)| entry.queue.is_empty());
        let mut listed = Vec::new();
        for (key, entry) in awaited.into_iter().chain(others.take(limit)) {
            let lock = |mode, is_granted| ListedLock { key: key.clone(), mode, is_granted, is_gap: false };
            listed.extend(entry.holders.iter().map(|(owner, mode)| (*owner, lock(*mode, true))));
            listed.extend(entry.queue.iter().map(|waiter| (waiter.owner, lock(waiter.mode, false))));
        }
        // A conflict between an insert and a range is listed under the inserted key.
        let mut gaps = BTreeSet::new();
        for (waiter, (key, blockers)) in &self.waiting_for_owners {
            gaps.extend(blockers.iter().chain([waiter]).map(|owner| (*owner, key, owner != waiter)));
        }
        listed.extend(gaps.into_iter().map(|(owner, key, is_granted)| {
            (owner, ListedLock { key: key.clone(), mode: LockMode::Exclusive, is_granted, is_gap: true })
        }));
        listed
    }

    /// Returns the number of locked keys.
    pub fn len(&self) -> usize {
        self.keys.shards.iter().map(KeyMap::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty() && self.waiting.is_empty() && !self.has_gap_locks()
    }

    /// Returns the number of waiting owners.
    pub fn waiting(&self) -> usize {
        self.waiting.len() + self.waiting_for_owners.len()
    }

    fn leave_queue(&mut self, owner: LockOwner) -> Option<Key> {
        let key = self.waiting.remove(&owner)?;
        if let Some(entry) = self.keys.shard_mut(&key).get_mut(&key) {
            entry.queue.retain(|waiter| waiter.owner != owner);
        }
        Some(key)
    }

    /// Removes `holder`, if given, from the key's lock and grants it to waiters. The key is looked up only
    /// once, because a large transaction releases millions.
    fn release_and_grant(&mut self, key: Key, holder: Option<LockOwner>, woken: &mut Vec<LockOwner>) {
        let hash_map::Entry::Occupied(mut entry) = self.keys.shard_mut(&key).entry(key) else { return };
        let locks = entry.get_mut();
        locks.holders.retain(|(other, _)| Some(*other) != holder);
        let mut served = Vec::new();
        locks.grant_waiters(&mut served);
        locks.assert_holders_compatible();
        for (owner, upgrade) in served {
            self.waiting.remove(&owner);
            if !upgrade {
                self.held.entry(owner).or_default().keys.push_back(entry.key().clone());
            }
            woken.push(owner);
        }
        if entry.get().holders.is_empty() && entry.get().queue.is_empty() {
            entry.remove();
        }
    }

    /// Returns whether the waiting owner transitively waits for itself, and records the cycle if so.
    fn would_deadlock(&mut self, start: LockOwner) -> bool {
        self.find_cycle(start).map(|cycle| self.last_deadlock = cycle).is_some()
    }

    /// Returns the owners in a cycle of waits that includes `start`.
    ///
    /// A waiter waits for incompatible holders and for all earlier waiters in its queue. Each queue is walked
    /// once, however many of its waiters are reached, so the search takes linear time. The search is breadth
    /// first, so that the cycle omits owners that merely queue between its members.
    fn find_cycle(&self, start: LockOwner) -> Option<Vec<LockOwner>> {
        // For each reached owner, the owner that waits for it.
        let mut reached_from: HashMap<LockOwner, LockOwner> = HashMap::default();
        let mut todo = VecDeque::from([start]);
        let mut walked: HashMap<&Key, usize> = HashMap::default();
        while let Some(owner) = todo.pop_front() {
            let mut blockers =
                self.waiting_for_owners.get(&owner).map_or_else(Vec::new, |(_, others)| others.clone());
            if let Some((key, entry)) =
                self.waiting.get(&owner).and_then(|key| self.keys.shard(key).get_key_value(key))
                && let Some(position) = entry.queue.iter().position(|waiter| waiter.owner == owner)
            {
                let mode = entry.queue[position].mode;
                let from = walked.get(key).copied().unwrap_or(0);
                walked.insert(key, from.max(position));
                let holders = entry.holders.iter().filter(|(_, held)| !held.is_compatible_with(mode));
                let before = entry.queue.range(from.min(position)..position).map(|waiter| waiter.owner);
                blockers.extend(holders.map(|(holder, _)| *holder).chain(before));
            }
            for next in blockers.into_iter().filter(|next| *next != owner) {
                if next == start {
                    let cycle =
                        std::iter::successors(Some(owner), |member| reached_from.get(member).copied());
                    return Some(cycle.collect());
                }
                if let hash_map::Entry::Vacant(entry) = reached_from.entry(next) {
                    entry.insert(owner);
                    todo.push_back(next);
                }
            }
        }
        None
    }

    /// Selects the owner to roll back after `requester` has received [`AcquireResult::Deadlock`]. As in InnoDB, it
    /// is the lightest owner in the cycle, so short transactions cannot make a long one fail repeatedly. A tie goes
    /// against `requester`. An owner without a `weight` weighs as much as it has locks.
    pub fn deadlock_victim(
        &self,
        requester: LockOwner,
        weight: impl Fn(LockOwner) -> Option<u64>,
    ) -> LockOwner {
        let rank = |owner: &LockOwner| {
            (weight(*owner).unwrap_or_else(|| self.lock_count(*owner) as u64), *owner != requester)
        };
        self.last_deadlock.iter().copied().min_by_key(rank).unwrap_or(requester)
    }

    /// Returns the number of keys and ranges that the owner has locked.
    fn lock_count(&self, owner: LockOwner) -> usize {
        self.held.get(&owner).map_or(0, |held| held.keys.len()) + self.gap_locks(owner)
    }
}

#[cfg(test)]
mod tests;

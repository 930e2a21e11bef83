//! Locking reads and writes: the lock first, then the newest committed version, which becomes the *base*.
//!
//! From then on nobody on this instance changes the key. A commit of another instance may; it dooms this
//! transaction, whose proposal could only lose. The feed's thread cannot know which base a transaction has
//! read, so it leaves key and height in the transaction's cell, and the transaction compares.

use std::sync::atomic::Ordering;
use std::time::Duration;

use node_core::held;
use node_core::ids::{Height, Key, TxnId};
use node_core::locks::{LockMode, Owner, Span};
use node_core::quorum::Mode;
use node_core::wire::RowVersion;
use node_sql::store::{Isolation, StoreError};

use super::is_catalog;
use super::reads::successor;
use super::txn::{EngineTxn, live};
use super::waits::{Cell, FENCED, News, RESET, Waited};

/// What a lock takes in memory beside the key's bytes: its entries here, in the lock table and in its owner's list.
const LOCK_BYTES: usize = 320;
/// What a change takes beside key and value until it is committed: the lock, the change, what undoes it, and its copies on
/// the way to the storage nodes.
const CHANGE_BYTES: usize = 700;
/// What all transactions take together is looked at whenever one has grown by so much.
const MEMORY_STEP: usize = 256 << 10;

/// Asks for a lock for an owner, waiting at most so long.
type Ask<'a> = &'a mut dyn FnMut(&EngineTxn, (Owner, &Cell), Duration) -> Waited;

impl EngineTxn {
    /// Takes in what other threads have left in the cell.
    pub(super) fn hear_news(&mut self) -> Result<(), StoreError> {
        let Some((_, cell)) = &self.owner else { return Ok(()) };
        let News { flags, changes, checked, any_checked } = cell.take_news();
        if flags & FENCED != 0 {
            return Err(self.end(StoreError::ReadOnly));
        }
        if flags & RESET != 0 {
            return Err(self.conflict("changes to locked rows may have been missed".into()));
        }
        // Unless the change was undone: then whoever comes later may refer to the row.
        let mut sealed = self.held.iter().filter(|(_, held)| any_checked && held.sealed).map(|(key, _)| key);
        if checked.iter().chain(&mut sealed).any(|key| self.overlay.get(key).is_some()) {
            return Err(self
                .conflict("another instance may have committed a row that refers to a deleted one".into()));
        }
        let mut overtaken = None;
        for (key, height) in changes {
            match self.held.get(&key) {
                Some(held) if held.height() < height => {
                    self.engine.conflicts.note(vec![(key, held.height())], self.options.alone);
                    overtaken = Some(height);
                }
                Some(_) => {}
                // Its lock is there already; what the transaction has read under it is compared when that is known.
                None => _ = self.ahead.insert(key, height),
            }
        }
        overtaken.map_or(Ok(()), |height| Err(self.overtaken(height)))
    }

    fn overtaken(&mut self, height: Height) -> StoreError {
        self.conflict(format!("another instance has committed version {} of a locked row", height.0))
    }

    /// Locks a key and returns its newest committed version, tombstones included. `known` is what a scan
    /// has just found there, and when: it saves reading the key again if nothing has changed since.
    pub(super) fn hold(
        &mut self,
        key: &Key,
        mode: LockMode,
        check: bool,
        wait: Duration,
        known: Option<(RowVersion, u64)>,
    ) -> Result<Option<RowVersion>, StoreError> {
        self.before_lock()?;
        let waited = self.acquire(key, mode, wait)?;
        let changes = self.engine.changes.load(Ordering::Acquire);
        let version = match known {
            Some((version, then)) if !waited && then == changes => {
                self.after_present(key, Some(&version))?;
                self.alive()?;
                Some(version)
            }
            _ => self.read_newest(key)?,
        };
        if let Some(version) = &version {
            self.await_feed(version.ver.txn)?;
        }
        self.record(key, mode, check, version.as_ref())?;
        Ok(version)
    }

    /// Returns once the feed has reached a version that was read. Storage may be ahead of it: the same commit may
    /// have changed a row that the transaction has locked, and the news of that come with the feed.
    pub(super) fn await_feed(&mut self, txn: TxnId) -> Result<(), StoreError> {
        let engine = &self.engine;
        if !engine.snapshots.wait_to_see(txn, engine.config.lease_wait, &self.options.killed) {
            if self.options.killed.load(Ordering::Relaxed) {
                return Err(StoreError::Killed);
            }
            let reason = "a row is newer than all that this instance has heard of the others' commits".into();
            return Err(StoreError::Unavailable { reason });
        }
        self.alive()
    }

    /// Locks a key that may have to be inserted. Where it is there already, nobody has to be waited for who keeps others from
    /// inserting: that it is there is all that the statement wants to know.
    pub(super) fn hold_for_insert(
        &mut self,
        key: &Key,
        wait: Duration,
    ) -> Result<Option<RowVersion>, StoreError> {
        let is_there = |version: &Option<RowVersion>| version.as_ref().is_some_and(|it| it.value.is_some());
        if self.engine.waits.is_kept(key) && !self.held.contains_key(key) && is_there(&self.read_newest(key)?)
        {
            let version = self.hold(key, LockMode::Exclusive, false, wait, None)?;
            if is_there(&version) {
                return Ok(version);
            }
            self.forget(key);
        }
        self.hold(key, LockMode::Insert, false, wait, None)
    }

    /// A key is not there: there is nothing to lock. Under REPEATABLE READ others do not insert it until the transaction ends.
    /// Another instance might, so in multi-master mode it stays locked, and is checked by the commit.
    pub(super) fn leave_gap(&mut self, key: &Key) -> Result<(), StoreError> {
        if is_catalog(key) || self.engine.config.mode == Mode::MultiMaster && self.keeps_ranges() {
            return Ok(());
        }
        if self.keeps_ranges() {
            self.enter((key, Some(&successor(key))), self.options.lock_wait)?;
        }
        if self.owner.as_ref().is_some_and(|(owner, _)| self.engine.waits.release_last(*owner, key)) {
            self.forget(key);
        }
        Ok(())
    }

    fn forget(&mut self, key: &Key) {
        if self.held.remove(key).is_some() {
            self.held_bytes -= key.len();
        }
    }

    /// Whether a locking read keeps others from inserting where it has looked.
    fn keeps_ranges(&self) -> bool {
        self.options.isolation == Isolation::RepeatableRead
    }

    /// Waits for those who have inserted into a range, and keeps others from it if the isolation level says so.
    pub(super) fn enter(&mut self, range: Span<'_>, wait: Duration) -> Result<(), StoreError> {
        self.before_lock()?;
        let range = (range, self.keeps_ranges());
        let mut kept = 0;
        self.wait_for_lock(wait, &mut |txn, who, left| {
            let waited;
            (waited, kept) = txn.engine.waits.enter(who, range, left, &txn.options.killed);
            waited
        })?;
        self.ranges = kept;
        self.refuse_beyond_limit(0)
    }

    /// Locks a key for a change of it; reads it only if it was not locked before.
    pub(super) fn hold_for_write(&mut self, key: &Key, mode: LockMode) -> Result<(), StoreError> {
        if self.held.get(key).is_some_and(|held| held.mode == LockMode::Exclusive) {
            return match self.engine.is_writer() {
                true => Ok(()),
                false => Err(StoreError::ReadOnly),
            };
        }
        self.hold(key, mode, false, self.options.lock_wait, None).map(|_| ())
    }

    /// Locks a key that has never been written, without reading it. Should somebody write it meanwhile, the feed says so.
    pub(super) fn hold_new(&mut self, key: &Key) -> Result<(), StoreError> {
        self.before_lock()?;
        self.acquire(key, LockMode::Insert, self.options.lock_wait)?;
        self.record(key, LockMode::Insert, false, None)
    }

    /// Makes a key a check of the transaction at the version it has read.
    pub(super) fn check_key(&mut self, key: &Key) -> Result<(), StoreError> {
        if self.held.get(key).is_some_and(|held| held.check) {
            return Ok(());
        }
        let read = match is_catalog(key) {
            true => self.catalog_reads.get(key).copied(),
            false if self.has_snapshot() => Some(self.read_snapshot(key)?.as_ref().and_then(live)),
            false => None,
        };
        let present = self.hold(key, LockMode::Shared, true, self.options.lock_wait, None)?;
        let present = present.as_ref().and_then(live);
        if read.is_some_and(|read| read != present) {
            return Err(self.conflict("a row to be checked has changed since it was read".into()));
        }
        Ok(())
    }

    /// Has the transaction fail if another instance commits a check of the key, which it changes, before it does.
    pub(super) fn seal_key(&mut self, key: &Key) -> Result<(), StoreError> {
        if self.engine.config.mode == Mode::SingleMaster {
            return Ok(());
        }
        self.hold_for_write(key, LockMode::Exclusive)?;
        if let (Some(held), Some((owner, _))) = (self.held.get_mut(key), &self.owner) {
            held.sealed = true;
            self.engine.waits.seal(*owner, key);
        }
        Ok(())
    }

    /// Writes, unchanged, the rows that were locked with the intent to write and have not been written. A lock is otherwise
    /// only a check in the vote, and two checks of one row do not conflict.
    pub(super) fn rewrite_locked_rows(&mut self) -> Result<(), StoreError> {
        let unwritten =
            |(key, held): &(&Key, &held::Held)| held.write_intent && self.overlay.get(key).is_none();
        let keys: Vec<Key> = self.held.iter().filter(unwritten).map(|(key, _)| key.clone()).collect();
        for key in keys {
            if let Some(value) = self.read_newest(&key)?.and_then(|version| version.value) {
                self.write(key, Some(value), LockMode::Exclusive)?;
            }
        }
        Ok(())
    }

    pub(super) fn before_lock(&mut self) -> Result<(), StoreError> {
        if !self.engine.is_writer() {
            return Err(StoreError::ReadOnly);
        }
        if !self.knows_prepared() {
            self.lock_prepared()?;
        }
        self.before_present()
    }

    /// Gets the lock; true if it had to be waited for.
    pub(super) fn acquire(&mut self, key: &Key, mode: LockMode, wait: Duration) -> Result<bool, StoreError> {
        if self.held.get(key).is_some_and(|held| held.covers(mode)) {
            return Ok(false);
        }
        self.wait_for_lock(wait, &mut |txn, who, left| {
            txn.engine.waits.acquire(who, key, mode, left, &txn.options.killed)
        })
    }

    /// Asks for something that others may have locked; true if it had to be waited for.
    fn wait_for_lock(&mut self, wait: Duration, ask: Ask<'_>) -> Result<bool, StoreError> {
        let (owner, cell) =
            self.owner.get_or_insert_with(|| self.engine.waits.register(self.options.connection));
        let (owner, cell) = (*owner, cell.clone());
        let mut left = wait;
        loop {
            let began = std::time::Instant::now();
            match ask(self, (owner, &cell), left) {
                Waited::Granted(waited) => return Ok(waited),
                Waited::Deadlock => return Err(self.end(StoreError::Deadlock)),
                Waited::Killed => return Err(StoreError::Killed),
                Waited::Timeout => return Err(StoreError::LockTimeout),
                // News that does not doom the transaction: it goes on waiting.
                Waited::News => self.hear_news()?,
            }
            left = left.saturating_sub(began.elapsed());
        }
    }

    /// Remembers what was locked, unless the key has changed under the lock.
    fn record(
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
            return Err(self.conflict("the row has changed since the snapshot".into()));
        }
        let read = base.map_or(Height(0), |base| base.height);
        if let Some(height) = self.ahead.remove(key).filter(|height| read < *height) {
            return Err(self.overtaken(height));
        }
        let before = self.held.len();
        if !held::note(&mut self.held, key, mode, check, version) {
            return Err(self.conflict("another instance has committed a locked row".into()));
        }
        if self.held.len() > before {
            self.held_bytes += key.len();
            self.refuse_beyond_limit(0)?;
        }
        Ok(())
    }

    /// An error if the transaction would be too large with so many bytes more.
    ///
    /// Changes count as a client counts them: the bytes of their keys and values, of rows and of index entries.
    /// What is only locked has no bytes of its own and counts with the memory it takes.
    pub(super) fn refuse_beyond_limit(&mut self, more: usize) -> Result<(), StoreError> {
        let (changed, changed_bytes) = self.overlay.keys();
        // Every changed key is locked.
        let locked = (self.held.len() - changed + self.ranges) * LOCK_BYTES + self.held_bytes - changed_bytes;
        let limit = self.options.limit.bytes();
        if self.overlay.bytes() + locked + more > limit {
            return Err(StoreError::TooLarge { limit });
        }
        let memory = self.overlay.bytes() + changed * CHANGE_BYTES + locked + more;
        if memory <= self.memory + MEMORY_STEP {
            return Ok(());
        }
        let step = memory - std::mem::replace(&mut self.memory, memory);
        if self.engine.transactions_grow(step) {
            return Ok(());
        }
        Err(StoreError::NoMemory { limit: self.engine.config.transactions_bytes })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use node_core::ids::{Epoch, Seat, Seq, Ver};
    use node_core::wire::{Block, ReadBlock};
    use node_sql::store::TxnOptions;

    use super::*;
    use crate::engine::{Engine, EngineConfig};
    use crate::volume_api::{CommitError, Proposal, Volume};

    /// Nothing here is asked for.
    struct Unused;

    impl Volume for Unused {
        fn read_block(&self, _: ReadBlock) -> Result<Block, StoreError> {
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
        fn lease_valid(&self) -> bool {
            false
        }
    }

    fn at(height: u64) -> RowVersion {
        let txn = TxnId { seat: Seat(1), epoch: Epoch(1), seq: Seq(height) };
        RowVersion { ver: Ver { height: Height(height), txn }, value: Some(Key::from_static(b"row")) }
    }

    /// A transaction that has got the lock of a key and read it; the feed brings the key to height 2, and the
    /// transaction hears of it before it has noted what it read.
    fn overtaken_while_locking(read: u64) -> Result<(), StoreError> {
        let engine = Arc::new(Engine::new(EngineConfig::new(Mode::MultiMaster, 0, 1 << 20)));
        let options = TxnOptions { lock_wait: Duration::from_secs(1), ..TxnOptions::default() };
        let mut txn = EngineTxn::new(engine.clone(), Arc::new(Unused), options);
        let key = Key::from_static(b"key");
        assert_eq!(txn.acquire(&key, LockMode::Shared, Duration::ZERO), Ok(false));
        engine.waits.changed([(&key, Height(2))].into_iter());
        assert_eq!(txn.alive(), Ok(()));
        txn.record(&key, LockMode::Shared, true, Some(&at(read)))
    }

    #[test]
    fn a_commit_between_the_reading_of_a_locked_key_and_its_being_noted_dooms_the_transaction() {
        assert!(matches!(overtaken_while_locking(1), Err(StoreError::Conflict { .. })));
        assert_eq!(overtaken_while_locking(2), Ok(()));
    }
}

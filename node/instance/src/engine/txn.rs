//! A transaction: its snapshot, its own changes, and how it ends.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use node_core::cache::View;
use node_core::held::{self, Held};
use node_core::ids::{Height, Key, KeyMap, Position, TxnId, Vector, Ver};
use node_core::locks::{LockMode, Owner, Span};
use node_core::purge;
use node_core::quorum::Mode;
use node_core::storable::{KEY_BYTES_MAX, ROW_BYTES_MAX, takes_key};
use node_core::txn::Write;
use node_core::wire::RowVersion;
use node_sql::store::{
    Freshness, Isolation, KeyRange, LockWait, Mark, ReadMode, StoreError, StoreTxn, TxnOptions,
};

use super::conflicts::built_upon;
use super::fetches::{HISTORY_GONE, Io};
use super::overlay::{Overlay, cost};
use super::reads::{Found, SCAN_BYTES, Wanted, successor};
use super::snapshots::Snapshot;
use super::waits::Cell;
use super::{Engine, is_catalog};
use crate::volume_api::{CommitError, Proposal, Volume};

/// What a transaction that only reads the present or a snapshot never pays for is made on demand: its
/// entry among the lock owners, its maps' memory.
pub(super) struct EngineTxn {
    pub(super) engine: Arc<Engine>,
    pub(super) volume: Arc<dyn Volume>,
    pub(super) options: TxnOptions,
    snapshot: Option<Snapshot>,
    /// What was there when the statement began to look for rows without locking them.
    /// It is an open snapshot, so that the tombstone of a row that has moved since is not purged.
    peeked: Option<Snapshot>,
    /// The statement has made sure that everything acknowledged before it is applied.
    fresh: bool,
    pub(super) overlay: Overlay,
    /// Keys locked whose base version is known.
    pub(super) held: KeyMap<Held>,
    /// Heights that keys have been brought to that are locked and not among `held` yet.
    pub(super) ahead: HashMap<Key, Height>,
    pub(super) owner: Option<(Owner, Arc<Cell>)>,
    /// Positions of all versions used: they may be ahead of what has been applied here.
    pub(super) observed: Vector,
    /// Versions of catalog rows as they were read: a check refers to them.
    pub(super) catalog_reads: HashMap<Key, Option<Ver>>,
    /// Some key of `held` has [`Held::write_intent`].
    has_write_intents: bool,
    /// Bytes of the keys of `held`.
    pub(super) held_bytes: usize,
    /// How many ranges others are kept from inserting into.
    pub(super) ranges: usize,
    /// Its part of `Engine::transactions_bytes`.
    pub(super) memory: usize,
    /// `Engine::resets` before anything was read.
    resets: u64,
    prefetch: u32,
    /// Why the transaction is over: everything of it has been rolled back.
    ended: Option<StoreError>,
}

/// A row of a scan: the transaction's own, or a committed version.
enum Source {
    Own(Bytes),
    Committed(RowVersion),
}

struct Batch {
    rows: Vec<(Key, Source)>,
    /// Where the scan goes on: its new start, or its new end if it is reversed. `None`: nothing is left.
    next: Option<Key>,
    /// [`Found::changes`].
    changes: u64,
}

impl EngineTxn {
    pub(super) fn new(engine: Arc<Engine>, volume: Arc<dyn Volume>, options: TxnOptions) -> EngineTxn {
        let resets = engine.resets.load(Ordering::SeqCst);
        EngineTxn {
            engine,
            volume,
            options,
            snapshot: None,
            peeked: None,
            fresh: false,
            overlay: Overlay::default(),
            held: KeyMap::default(),
            ahead: HashMap::new(),
            owner: None,
            observed: Vector::new(),
            catalog_reads: HashMap::new(),
            has_write_intents: false,
            held_bytes: 0,
            ranges: 0,
            memory: 0,
            resets,
            prefetch: SCAN_BYTES,
            ended: None,
        }
    }

    /// An error unless the transaction may go on. To be asked before it does anything, and after it has
    /// read: rows read during a reset may be those of another time.
    pub(super) fn alive(&mut self) -> Result<(), StoreError> {
        if let Some(why) = &self.ended {
            return Err(why.clone());
        }
        if self.owner.as_ref().is_some_and(|(_, cell)| cell.news()) {
            self.hear_news()?;
        }
        if self.resets != self.engine.resets.load(Ordering::SeqCst) {
            if self.snapshot.is_some() || self.owner.is_some() {
                return Err(self.conflict(HISTORY_GONE.into()));
            }
            self.resets = self.engine.resets.load(Ordering::SeqCst);
        }
        Ok(())
    }

    /// Rolls the transaction back for good.
    pub(super) fn end(&mut self, why: StoreError) -> StoreError {
        self.let_go();
        self.ended = Some(why.clone());
        why
    }

    pub(super) fn conflict(&mut self, detail: String) -> StoreError {
        self.end(StoreError::Conflict { detail })
    }

    /// Gives up changes, locks and snapshot.
    fn let_go(&mut self) {
        self.overlay.take();
        self.held.clear();
        (self.held_bytes, self.ranges) = (0, 0);
        self.ahead.clear();
        self.end_peek();
        if let Some(snapshot) = self.snapshot.take() {
            self.engine.snapshots.release(snapshot);
        }
        if let Some((owner, _)) = self.owner.take() {
            self.engine.waits.release(owner);
        }
        self.engine.transactions_bytes.fetch_sub(std::mem::take(&mut self.memory), Ordering::Relaxed);
    }

    pub(super) fn io(&self) -> Io<'_> {
        let bound = self.snapshot.is_some() || self.owner.is_some();
        let resets = bound.then_some(self.resets);
        Io { volume: &*self.volume, killed: &self.options.killed, resets }
    }

    /// What was read, unless the transaction ended meanwhile: that is then the error.
    fn unless_doomed<T>(&mut self, read: Result<T, StoreError>) -> Result<T, StoreError> {
        self.alive()?;
        read
    }

    /// Once per statement, with global freshness: everything acknowledged before is applied.
    fn refresh(&mut self) -> Result<(), StoreError> {
        if self.fresh {
            return Ok(());
        }
        if self.options.freshness == Freshness::Global {
            self.volume.read_index(&self.options.killed)?;
        }
        self.fresh = true;
        Ok(())
    }

    /// The snapshot, taken now if there is none yet.
    pub(super) fn snapshot(&mut self) -> Result<Arc<Vector>, StoreError> {
        if let Some(snapshot) = &self.snapshot {
            return Ok(snapshot.vector.clone());
        }
        self.refresh()?;
        let snapshot = self.engine.snapshots.take();
        let vector = snapshot.vector.clone();
        self.snapshot = Some(snapshot);
        // Only then: it is the present if nobody else could write until now.
        if let Err(error) = self.engine.await_lease(self.io()) {
            self.snapshot.take().into_iter().for_each(|snapshot| self.engine.snapshots.release(snapshot));
            return Err(error);
        }
        Ok(vector)
    }

    pub(super) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Before a read of the present.
    pub(super) fn before_present(&mut self) -> Result<(), StoreError> {
        self.refresh()?;
        if self.options.snapshot_isolation {
            self.snapshot()?;
        }
        Ok(())
    }

    /// After a read of the present.
    pub(super) fn after_present(
        &mut self,
        key: &Key,
        version: Option<&RowVersion>,
    ) -> Result<(), StoreError> {
        if let Some(version) = version {
            self.observed.advance(version.ver.txn.seat, version.ver.txn.position());
        }
        self.note_catalog(key, version);
        self.engine.await_lease(self.io())
    }

    fn note_catalog(&mut self, key: &Key, version: Option<&RowVersion>) {
        if is_catalog(key) {
            self.catalog_reads.insert(key.clone(), version.and_then(live));
        }
    }

    pub(super) fn read_newest(&mut self, key: &Key) -> Result<Option<RowVersion>, StoreError> {
        let version = self.engine.read_point(self.io(), key, View::Newest);
        let version = self.unless_doomed(version)?;
        self.after_present(key, version.as_ref())?;
        self.alive()?;
        Ok(version)
    }

    pub(super) fn read_snapshot(&mut self, key: &Key) -> Result<Option<RowVersion>, StoreError> {
        let snapshot = self.snapshot()?;
        let version = self.engine.read_point(self.io(), key, View::Snapshot(&snapshot));
        let version = self.unless_doomed(version)?;
        self.note_catalog(key, version.as_ref());
        Ok(version)
    }

    /// Live rows between the positions, the transaction's own changes among them, in scan order: what
    /// comes of at most `limit` committed rows.
    fn batch(
        &mut self,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Batch, StoreError> {
        let snapshot = match mode {
            ReadMode::Snapshot => Some(self.snapshot()?),
            _ => None,
        };
        let seen = snapshot.as_deref().map_or(View::Newest, View::Snapshot);
        let wanted = Wanted { start, end, reverse, limit, seen };
        let mut prefetch = self.prefetch;
        let found = self.engine.read_range(self.io(), wanted, &mut prefetch);
        self.prefetch = prefetch;
        let Found { rows, exhausted, changes } = self.unless_doomed(found)?;
        let next = match rows.last() {
            Some((last, _)) if !exhausted => Some(if reverse { last.clone() } else { successor(last) }),
            _ => None,
        };
        let committed = rows.into_iter().map(|(key, version)| (key, Source::Committed(version)));
        if self.overlay.is_empty() {
            return Ok(Batch { rows: committed.collect(), next, changes });
        }
        // Own changes count as far as the committed rows reach.
        let (from, to) = reached((start, end), reverse, next.as_ref());
        let own = self.overlay.range(from, to.map(|to| &to[..]));
        let own = own.map(|(key, value)| (key.clone(), value.clone().map(Source::Own)));
        let rows = match reverse {
            false => merge(committed, own, |a, b| a < b),
            true => merge(committed, own.rev(), |a, b| a > b),
        };
        Ok(Batch { rows, next, changes })
    }

    /// The same for a read that locks: without what others have inserted and may roll back, and where the isolation level
    /// says so nobody else inserts there until the transaction ends.
    fn locking_batch(
        &mut self,
        range: Span<'_>,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Batch, StoreError> {
        // How far it reaches is known only then.
        let batch = self.batch(range, reverse, limit, mode)?;
        // What is in the catalog hangs on rows that are locked one by one.
        if is_catalog(range.0) {
            return Ok(batch);
        }
        let range = reached(range, reverse, batch.next.as_ref());
        let wait = if mode == ReadMode::KeepAtOnce { Duration::ZERO } else { self.options.lock_wait };
        self.enter(range, wait)?;
        if self.engine.changes.load(Ordering::Acquire) == batch.changes {
            return Ok(batch);
        }
        let again = self.batch(range, reverse, limit, mode)?;
        Ok(Batch { next: again.next.or(batch.next), ..again })
    }

    /// The value of a row that a scan found, after locking it if the mode says so; `None`: it is gone.
    fn scanned(
        &mut self,
        key: &Key,
        source: Source,
        mode: ReadMode,
        changes: u64,
    ) -> Result<Option<Bytes>, StoreError> {
        let lock = match mode {
            ReadMode::Share => Some(LockMode::Shared),
            ReadMode::Update => Some(LockMode::Exclusive),
            _ => None,
        };
        let version = match source {
            Source::Own(value) => {
                if let Some(lock) = lock {
                    self.hold(key, lock, true, self.options.lock_wait, None)?;
                }
                return Ok(Some(value));
            }
            Source::Committed(version) => version,
        };
        match (lock, mode) {
            (Some(lock), _) => {
                let known = Some((version, changes));
                // The cache has it in one buffer with the whole block, which a lock must not keep.
                let key = &Key::copy_from_slice(key);
                let held = self.hold(key, lock, true, self.options.lock_wait, known)?;
                Ok(held.and_then(|version| version.value))
            }
            (None, ReadMode::Snapshot) => {
                self.note_catalog(key, Some(&version));
                Ok(version.value)
            }
            (None, _) => {
                self.after_present(key, Some(&version))?;
                Ok(version.value)
            }
        }
    }

    fn note_peek(&mut self, mode: ReadMode) {
        if mode == ReadMode::Peek && self.peeked.is_none() {
            self.peeked = Some(self.engine.snapshots.take());
        }
    }

    fn end_peek(&mut self) {
        if let Some(peeked) = self.peeked.take() {
            self.engine.snapshots.release(peeked);
        }
    }

    fn change(&mut self, key: Key, value: Option<Bytes>) -> Result<(), StoreError> {
        let mode = if value.is_some() { LockMode::Insert } else { LockMode::Exclusive };
        self.write(key, value, mode)
    }

    pub(super) fn write(&mut self, key: Key, value: Option<Bytes>, mode: LockMode) -> Result<(), StoreError> {
        self.alive()?;
        if self.options.read_only {
            return Err(StoreError::ReadOnly);
        }
        if !takes_key(&key) {
            // Nothing can be there that would have to go.
            return value.map_or(Ok(()), |_| Err(StoreError::KeyTooLong { limit: KEY_BYTES_MAX }));
        }
        if value.as_ref().is_some_and(|value| value.len() > ROW_BYTES_MAX) {
            return Err(StoreError::RowTooLarge { limit: ROW_BYTES_MAX });
        }
        self.hold_for_write(&key, mode)?;
        self.refuse_beyond_limit(cost(&key, &value))?;
        self.overlay.set(key, value);
        Ok(())
    }

    /// A vector that covers every version that the transaction has used, and as of which those it has locked are the
    /// newest: storage nodes rely on it, and look only for later ones.
    fn depends_on(&mut self) -> Result<Vector, StoreError> {
        let observed = std::mem::take(&mut self.observed);
        for (seat, Position { epoch, seq }) in observed.iter() {
            self.await_feed(TxnId { seat, epoch, seq })?;
        }
        let deps = (*self.engine.snapshots.published()).clone();
        // Only then: whoever changes a locked row says so before the change is published.
        self.alive()?;
        Ok(deps)
    }

    fn proposal(&mut self, deps: Vector) -> Proposal {
        let mode = self.engine.config.mode;
        let (mut writes, mut checks) = held::proposal(&mut self.held, self.overlay.take(), mode);
        if self.engine.cache.read().is_purging() {
            purge::base_on_floor(&mut writes, &mut checks, &deps);
        }
        Proposal { ticket: 0, deps, writes, checks, bulk: None }
    }

    pub(super) fn try_commit(&mut self) -> Result<(), StoreError> {
        self.alive()?;
        if self.overlay.is_empty() {
            return Ok(());
        }
        if self.has_write_intents {
            self.rewrite_locked_rows()?;
        }
        let deps = self.depends_on()?;
        let proposal = self.proposal(deps);
        if proposal.writes.is_empty() {
            return Ok(());
        }
        if !self.engine.is_writer() {
            return Err(StoreError::ReadOnly);
        }
        // Nothing is read any more: what the snapshot kept alive may go. The locks stay until the outcome
        // is known.
        if let Some(snapshot) = self.snapshot.take() {
            self.engine.snapshots.release(snapshot);
        }
        let span = span(&proposal.writes);
        let built = match self.engine.config.mode {
            Mode::MultiMaster => built_upon(&proposal.writes),
            Mode::SingleMaster => Vec::new(),
        };
        match self.volume.commit(proposal) {
            Ok(_) => Ok(()),
            Err(CommitError::Conflict(detail)) => {
                self.engine.conflicts.note(built, self.options.alone);
                Err(self.conflict(detail))
            }
            Err(CommitError::Unavailable(reason)) => Err(StoreError::Unavailable { reason }),
            Err(CommitError::Unknown(reason)) => {
                // Its locks are free from here on, and it may commit yet.
                self.engine.unawaited.lock().extend(span);
                Err(StoreError::OutcomeUnknown { reason })
            }
            Err(CommitError::Fenced) => Err(StoreError::ReadOnly),
        }
    }
}

/// The version of a row that exists. Tombstones are not compared: one may be purged between two reads.
pub(super) fn live(version: &RowVersion) -> Option<Ver> {
    version.value.is_some().then_some(version.ver)
}

/// The first and the last key written.
fn span(writes: &[Write]) -> Option<(Key, Key)> {
    Some((writes.first()?.key.clone(), writes.last()?.key.clone()))
}

/// The part of a range that a scan has read, if it goes on from `next`.
fn reached<'a>((start, end): Span<'a>, reverse: bool, next: Option<&'a Key>) -> Span<'a> {
    match next {
        Some(next) if reverse => (next, end),
        Some(next) => (start, Some(next)),
        None => (start, end),
    }
}

/// Merges committed rows with own changes, which win; own deletions remove.
fn merge(
    committed: impl Iterator<Item = (Key, Source)>,
    own: impl Iterator<Item = (Key, Option<Source>)>,
    before: impl Fn(&Key, &Key) -> bool,
) -> Vec<(Key, Source)> {
    let mut committed = committed.peekable();
    let mut rows = Vec::new();
    for (key, value) in own {
        while let Some(row) = committed.next_if(|(other, _)| before(other, &key)) {
            rows.push(row);
        }
        committed.next_if(|(other, _)| *other == key);
        rows.extend(value.map(|value| (key, value)));
    }
    rows.extend(committed);
    rows
}

impl StoreTxn for EngineTxn {
    fn begin_statement(&mut self) -> Result<(), StoreError> {
        self.alive()?;
        self.fresh = false;
        self.end_peek();
        self.prefetch = SCAN_BYTES;
        if self.options.isolation == Isolation::ReadCommitted
            && let Some(snapshot) = self.snapshot.take()
        {
            self.engine.snapshots.release(snapshot);
        }
        Ok(())
    }

    fn assume_present(&mut self) {
        self.fresh = true;
    }

    fn require_present(&mut self) -> Result<(), StoreError> {
        if self.has_other_writers() {
            self.volume.read_index(&self.options.killed)?;
            self.fresh = true;
        }
        Ok(())
    }

    fn has_other_writers(&self) -> bool {
        self.engine.config.mode == Mode::MultiMaster
    }

    fn take_snapshot(&mut self) -> Result<(), StoreError> {
        self.alive()?;
        self.snapshot().map(|_| ())
    }

    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError> {
        self.alive()?;
        let lock = match mode {
            ReadMode::Share => LockMode::Shared,
            ReadMode::Update | ReadMode::Peeked => LockMode::Exclusive,
            _ => {
                if mode == ReadMode::Snapshot {
                    // Also where the answer does not depend on it: what is read later is of the same time.
                    self.snapshot()?;
                }
                if let Some(own) = self.overlay.get(key) {
                    return Ok(own.clone());
                }
                let version = match mode {
                    ReadMode::Snapshot => self.read_snapshot(key)?,
                    _ => {
                        self.refresh()?;
                        self.note_peek(mode);
                        self.read_newest(key)?
                    }
                };
                return Ok(version.and_then(|version| version.value));
            }
        };
        let version = self.hold(key, lock, true, self.options.lock_wait, None)?;
        if let Some(own) = self.overlay.get(key) {
            return Ok(own.clone());
        }
        if mode == ReadMode::Peeked
            && let (Some(peeked), Some(version)) = (&self.peeked, &version)
            && !peeked.vector.sees(version.ver.txn)
        {
            return Err(StoreError::Moved);
        }
        let row = version.and_then(|version| version.value);
        if row.is_none() {
            self.leave_gap(key)?;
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
        self.alive()?;
        match mode {
            ReadMode::Snapshot => {}
            ReadMode::Present | ReadMode::Peek => self.refresh()?,
            _ => self.before_present()?,
        }
        self.note_peek(mode);
        let locks = !matches!(mode, ReadMode::Snapshot | ReadMode::Present | ReadMode::Peek);
        let mut rows = Vec::new();
        let (mut start, mut end) = (range.start.clone(), range.end.clone());
        while rows.len() < limit {
            let want = limit - rows.len();
            let rest = (&start, end.as_ref());
            let batch = match locks {
                true => self.locking_batch(rest, reverse, want, mode)?,
                false => self.batch(rest, reverse, want, mode)?,
            };
            for (key, source) in batch.rows {
                if let Some(value) = self.scanned(&key, source, mode, batch.changes)? {
                    rows.push((key, value));
                }
                if rows.len() == limit {
                    return Ok(rows);
                }
            }
            match batch.next {
                // It may become the border of a locked range: as in `scanned`.
                Some(next) if reverse => end = Some(Key::copy_from_slice(&next)),
                Some(next) => start = next,
                None => break,
            }
        }
        Ok(rows)
    }

    fn lock(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        self.alive()?;
        let wait = match wait {
            LockWait::Up(wait) => wait,
            LockWait::No => Duration::ZERO,
        };
        let version = self.hold_for_insert(key, wait)?;
        match self.overlay.get(key) {
            Some(own) => Ok(own.clone()),
            None => Ok(version.and_then(|version| version.value)),
        }
    }

    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        self.change(key, Some(value))
    }

    fn put_entry(&mut self, key: Key, row: Key) -> Result<(), StoreError> {
        self.alive()?;
        // A row that was deleted has a version until it is purged; then the entry is based on the floor, as the row is.
        if self.held.get(&row).is_some_and(|row| row.base.is_none()) && !self.held.contains_key(&key) {
            self.hold_new(&key)?;
        }
        self.change(key, Some(row))
    }

    fn delete(&mut self, key: Key) -> Result<(), StoreError> {
        self.change(key, None)
    }

    fn check(&mut self, key: &Key) -> Result<(), StoreError> {
        self.alive()?;
        self.check_key(key)
    }

    fn seal(&mut self, key: &Key) -> Result<(), StoreError> {
        self.alive()?;
        self.seal_key(key)
    }

    fn intend_write(&mut self, key: &Key) {
        if self.has_other_writers()
            && let Some(held) = self.held.get_mut(key)
        {
            held.write_intent = true;
            self.has_write_intents = true;
        }
    }

    fn mark(&self) -> Mark {
        self.overlay.mark()
    }

    fn rollback_to(&mut self, mark: Mark) {
        self.overlay.undo_to(mark);
    }

    fn has_writes(&self) -> bool {
        !self.overlay.is_empty() || self.ended.is_some()
    }

    fn commit(mut self: Box<Self>) -> Result<(), StoreError> {
        self.try_commit()
    }

    /// By dropping it.
    fn rollback(self: Box<Self>) {}

    fn prepare(mut self: Box<Self>, name: &[u8]) -> Result<(), StoreError> {
        self.prepare_as(name)
    }
}

impl Drop for EngineTxn {
    fn drop(&mut self) {
        self.let_go();
    }
}

//! The one writer of the rows.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use bytes::BytesMut;
use fjall::{OwnedWriteBatch, UserKey};
use node_core::ids::{Height, Key, Position, Seat, TxnId, Vector, Ver};
use node_core::instances::is_read;
use node_core::purge::{Stage, is_above_floor, is_floor};
use node_core::storable;
use node_core::txn::{SharedTxn, Write};
use node_core::wire::{FeedItem, RowVersion, RowVersions, Wire, Writer};

use crate::formats::{ROWS_FORMAT, UNPURGED_ROWS_FORMAT};

use super::compaction::Compaction;
use super::memory::{Frozen, Table};
use super::purge::{Garbage, TOMBSTONE_BYTES};
use super::retention::{Retained, as_vector};
use super::search::Search;
use super::{
    APPLIED, ASIDE, Aside, COMPLETE_FROM, FORMAT, GARBAGE, HEAD_BYTES_MAX, Left, PURGED, REACHED,
    RETAINED_BYTES, RETAINED_FROM, RowStore, RowsError, decode, encode, keys, version_bytes,
};

/// The store is written to when so much has come since the last time.
pub(crate) const FLUSH_BYTES: usize = 16 << 20;
/// Or so many epochs have begun: they are forgotten once the rows are written behind them, and until then every instance that
/// takes a seat has to hear of all.
const FLUSH_EPOCHS: usize = 256;
/// Versions that one transaction superseded are listed if they are no more.
const LISTED_MAX: usize = 65_536;
/// One table of a huge transaction has about so much: whoever begins to wait for all of it has the next one written quicker.
const HUGE_TABLE_BYTES: usize = 32 << 20;
/// Superseded versions are removed so many at a time.
const REMOVED_AT_ONCE: usize = 4_096;

/// How far a transaction has come that goes to the store past the memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Huge {
    /// There is more.
    Part,
    /// All of it is in the store.
    Whole,
    /// Something of it had to be set aside, and it is to be written again from its beginning.
    Again,
}

/// A superseded version that waits until nobody can read it.
struct Superseded {
    by: TxnId,
    /// `None`: all that the transaction superseded, which are too many to be listed.
    key: Option<Vec<u8>>,
}

/// One row that is not what most storage nodes have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fix {
    pub(crate) key: Key,
    /// What is here; `None`: nothing.
    pub(crate) found: Option<RowVersion>,
    /// What should be.
    pub(crate) right: Option<RowVersion>,
}

/// Applies decided transactions; there is one.
pub(crate) struct RowWriter {
    /// First, so that it ends before the store is closed.
    pub(super) compaction: Option<Compaction>,
    pub(super) store: RowStore,
    pub(super) applied: Vector,
    /// Epochs that have begun since the store was last written to.
    epochs: usize,
    /// Nobody reads older snapshots.
    low: Vector,
    /// What the rows in the store include.
    pub(super) durable: Vector,
    /// What they may include: a flush that did not end, a huge transaction.
    reached: Vector,
    /// What the store says of itself: versions that older snapshots may see are gone.
    complete_from: Vector,
    /// In the store.
    superseded: VecDeque<Superseded>,
    pub(super) retained: VecDeque<Retained>,
    pub(super) retained_bytes: u64,
    pub(super) retained_limit: u64,
    pub(super) retained_from: Vec<(Seat, Position)>,
    /// Bytes of records dropped since files of such were last deleted.
    pub(super) untrimmed: u64,
    pub(super) garbage: Garbage,
    /// The flush that has begun waits until no snapshot is older than this.
    deferred: Option<Vector>,
    dirty: bool,
    /// How much of what was set aside the store names.
    aside: usize,
}

impl RowWriter {
    pub(super) fn new(store: RowStore) -> Result<RowWriter, RowsError> {
        let (applied, retained_from) = (store.memory.applied(), store.memory.retained_from());
        let (durable, reached) = (store.stored()?, store.note(REACHED, "reached vector")?);
        let mut garbage = Garbage::default();
        garbage.add(&durable, store.note(GARBAGE, "amount of garbage")?);
        let noted: Vec<(Seat, Position)> = store.note(RETAINED_FROM, "retention")?;
        *store.purged.records.write() = as_vector(&noted);
        let mut writer = RowWriter {
            compaction: None,
            garbage,
            deferred: None,
            low: Vector::new(),
            reached,
            complete_from: store.memory.complete_from(),
            aside: store.note::<Vec<Left>>(ASIDE, "list of what was set aside")?.len(),
            store,
            durable,
            applied,
            epochs: 0,
            superseded: VecDeque::new(),
            retained: VecDeque::new(),
            retained_bytes: 0,
            retained_limit: RETAINED_BYTES,
            retained_from,
            untrimmed: 0,
            dirty: false,
        };
        writer.load()?;
        Ok(writer)
    }

    /// Finds what is superseded and what is retained after a restart.
    fn load(&mut self) -> Result<(), RowsError> {
        let mut found: HashMap<TxnId, Option<Vec<Vec<u8>>>> = HashMap::new();
        for guard in self.store.history.iter() {
            let (key, value) = guard.into_inner().map_err(self.store.failed("read"))?;
            let keys = found.entry(decode("old row", &value)?).or_insert_with(|| Some(Vec::new()));
            match keys {
                Some(listed) if listed.len() < LISTED_MAX => listed.push(key.to_vec()),
                Some(_) | None => *keys = None,
            }
        }
        let mut superseded: Vec<Superseded> = Vec::new();
        for (by, keys) in found {
            match keys {
                Some(keys) => {
                    superseded.extend(keys.into_iter().map(|key| Superseded { by, key: Some(key) }));
                }
                None => superseded.push(Superseded { by, key: None }),
            }
        }
        superseded.sort_by_key(|entry| entry.by.position());
        self.superseded = superseded.into();
        let (mut records, dropped) = (Vec::new(), as_vector(&self.retained_from));
        for guard in self.store.txns.iter() {
            let (_, value) = guard.into_inner().map_err(self.store.failed("read"))?;
            let head = &value[..value.len().min(HEAD_BYTES_MAX)];
            let txn = decode::<TxnId>("transaction", head)?;
            if !dropped.sees(txn) {
                records.push((txn, value.len() as u64));
            }
        }
        for (txn, bytes) in records {
            self.retain(txn, bytes);
        }
        Ok(())
    }

    /// Everything up to here has been applied.
    pub(crate) fn applied(&self) -> &Vector {
        &self.applied
    }

    /// What was decided and the rows do not take.
    pub(crate) fn aside(&self) -> Aside {
        self.store.aside()
    }

    /// The rows on disk include everything up to here.
    pub(crate) fn durable(&self) -> &Vector {
        &self.durable
    }

    /// The rows on disk may include something of everything up to here.
    pub(crate) fn reached(&self) -> &Vector {
        &self.reached
    }

    /// Applies what was decided, in order. What was applied before is skipped. `low`: no snapshot older than this is read
    /// any more.
    pub(crate) fn take(&mut self, items: &[FeedItem], low: &Vector) {
        let mut new = Vec::new();
        for item in items {
            match item {
                FeedItem::Commit(txn) if self.applied.sees(txn.id) => {}
                FeedItem::Commit(txn) => {
                    self.advance(txn.id.seat, txn.id.position());
                    new.push(txn);
                }
                FeedItem::Advance { seat, to } => self.advance(*seat, *to),
            }
        }
        self.low.join(low);
        self.store.memory.apply(&new, &self.applied, low);
    }

    fn advance(&mut self, seat: Seat, to: Position) {
        self.epochs += usize::from(to.epoch > self.applied.get(seat).epoch);
        self.applied.advance(seat, to);
    }

    /// Takes a large transaction's changes: `next_part` gives them in the order of their keys, and none at the end.
    /// Nobody sees them before [`RowWriter::take`] gets the transaction itself. After an error, here and below, the call
    /// may be repeated.
    pub(crate) fn take_changes(
        &mut self,
        txn: TxnId,
        next_part: &mut dyn FnMut() -> Result<Vec<Write>, RowsError>,
        low: &Vector,
    ) -> Result<(), RowsError> {
        loop {
            let part = next_part()?;
            if part.is_empty() {
                return Ok(());
            }
            self.store.memory.put_unseen(txn, &part, low);
        }
    }

    /// The same for one that would fill memory: it goes to the store at once, as further sorted tables. Each call writes about one.
    /// `last`: the key that the call before it came to; empty for the first one.
    pub(crate) fn write_huge(
        &mut self,
        txn: TxnId,
        last: &mut Key,
        next_part: &mut dyn FnMut() -> Result<Vec<Write>, RowsError>,
    ) -> Result<Huge, RowsError> {
        if last.is_empty() {
            // What it replaces is then in the store.
            self.persist()?;
            self.reached.advance(txn.seat, txn.position());
            self.note_reached()?;
            self.store.memory.set_stored(txn);
        }
        let (latest, aside) = (self.store.latest.clone(), self.store.aside());
        let mut ingestion = latest.start_ingestion().map_err(self.store.failed("change"))?;
        let (mut bytes, mut deleted, mut whole) = (0, 0, false);
        while bytes < HUGE_TABLE_BYTES && !whole {
            let part = next_part()?;
            whole = part.is_empty();
            let mut batch = self.store.db.batch();
            for write in part {
                if !storable::takes(&write) || write.key <= *last {
                    aside.leave(txn, &write.key);
                    continue;
                }
                *last = write.key.clone();
                let version = RowVersion { ver: write.version(txn), value: write.value };
                let stored =
                    if write.base.is_some() && !is_floor(write.base) || self.store.memory.is_copying() {
                        self.read_latest(&write.key)?
                    } else {
                        None
                    };
                match stored {
                    // It was there already, or is copied in a newer version.
                    Some(stored) if stored.ver.height >= version.ver.height => continue,
                    Some(stored) => {
                        self.keep(&mut batch, &write.key, &stored, txn);
                        if version.value.is_none() {
                            deleted += 2 * write.key.len() + version_bytes(&stored) + TOMBSTONE_BYTES;
                        }
                    }
                    None => {}
                }
                let value = encode(&version);
                if !self.ingest(txn, &write.key, || ingestion.write(&write.key[..], &value[..]))? {
                    return Ok(Huge::Again);
                }
                bytes += write.key.len() + value.len();
            }
            batch.commit().map_err(self.store.failed("change"))?;
        }
        ingestion.finish().map_err(self.store.failed("change"))?;
        if self.stage() == Stage::Active {
            self.garbage.add(&self.reached, deleted as u64);
        }
        self.dirty = true;
        if !whole {
            return Ok(Huge::Part);
        }
        self.superseded.push_back(Superseded { by: txn, key: None });
        Ok(Huge::Whole)
    }

    /// Writes to the store if that is due, or was begun and failed.
    pub(crate) fn write_if_due(&mut self) -> Result<(), RowsError> {
        let due = self.store.memory.bytes() >= FLUSH_BYTES || self.epochs >= FLUSH_EPOCHS;
        let waits = self.deferred.as_ref().is_some_and(|until| !self.low.covers(until));
        if self.store.memory.is_flushing() && (due || !waits) {
            self.flush_oldest()?;
        }
        if due { self.flush_soon() } else { Ok(()) }
    }

    /// Flushes what is in memory. If that is mostly deletions the flush waits for the low-water mark, or for the next flush:
    /// every deleted row that a snapshot may still read would be written once more, as a superseded version.
    pub(crate) fn flush_soon(&mut self) -> Result<(), RowsError> {
        let deletes = |table: &Table| {
            2 * table.rows.values().filter(|chain| chain[0].value.is_none()).count() > table.rows.len()
        };
        let memory = &self.store.memory;
        if memory.is_flushing() || self.low.covers(&self.applied) || !memory.with_young(deletes) {
            return self.persist();
        }
        self.deferred = Some(memory.freeze().0.applied);
        Ok(())
    }

    /// About how many bytes are in memory only.
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        let frozen = if self.store.memory.is_flushing() { FLUSH_BYTES } else { 0 };
        (self.store.memory.bytes() + frozen) as u64
    }

    /// Makes everything applied so far durable: writes to the store what came since the last time.
    pub(crate) fn persist(&mut self) -> Result<(), RowsError> {
        while !self.flush_oldest()? {}
        Ok(())
    }

    /// Ends the flush that has begun, or else flushes everything: true.
    fn flush_oldest(&mut self) -> Result<bool, RowsError> {
        self.finish_dropping()?;
        self.deferred = None;
        let (Frozen { table, applied }, all) = self.store.memory.freeze();
        let same = applied == self.durable && self.store.memory.complete_from() == self.complete_from;
        if !same || !table.txns.is_empty() || !table.rows.is_empty() {
            self.flush(&table, &applied)?;
        } else if self.dirty {
            self.store.sync()?;
        }
        self.store.memory.thaw();
        (self.dirty, self.epochs) = (false, 0);
        self.durable = applied;
        Ok(all)
    }

    fn flush(&mut self, table: &Table, applied: &Vector) -> Result<(), RowsError> {
        self.reached.join(applied);
        self.note_reached()?;
        let deleted = if self.stage() == Stage::Active { self.store.deleted_bytes(table)? } else { 0 };
        let (superseded, overtaken) = self.write_history(table)?;
        let mut records = Vec::with_capacity(table.txns.len());
        let mut ingestion = self.store.txns.start_ingestion().map_err(self.store.failed("change"))?;
        for (id, txn) in &table.txns {
            let record = encode(txn);
            records.push((*id, record.len() as u64));
            ingestion.write(&keys::txn(*id)[..], &record[..]).map_err(self.store.failed("change"))?;
        }
        ingestion.finish().map_err(self.store.failed("change"))?;
        // Again without what the store has failed on.
        while !self.write_latest(table, &overtaken)? {}

        for (txn, bytes) in records {
            self.retain(txn, bytes);
        }
        let mut batch = self.store.db.batch();
        self.garbage.add(applied, deleted);
        batch.insert(&self.store.meta, GARBAGE, &encode(&self.garbage.total())[..]);
        batch.insert(&self.store.meta, APPLIED, &encode(applied)[..]);
        let complete_from = self.store.memory.complete_from();
        batch.insert(&self.store.meta, COMPLETE_FROM, &encode(&complete_from)[..]);
        let aside = self.store.aside().list();
        if aside.len() != self.aside {
            batch.insert(&self.store.meta, ASIDE, &encode(&aside)[..]);
            self.aside = aside.len();
        }
        batch.commit().map_err(self.store.failed("change"))?;
        self.store.sync()?;
        self.superseded.extend(superseded);
        (self.durable, self.complete_from) = (applied.clone(), complete_from);
        self.drop_excess()
    }

    /// Writes the newest version of each row. False: the store has failed on one, which is set aside now.
    fn write_latest(&self, table: &Table, overtaken: &HashSet<Key>) -> Result<bool, RowsError> {
        let failed: HashSet<Key> = self.store.aside().failed().collect();
        let mut ingestion = self.store.latest.start_ingestion().map_err(self.store.failed("change"))?;
        let mut value = BytesMut::new();
        let left_out = |key: &Key| overtaken.contains(key) || failed.contains(key);
        for (key, chain) in table.rows.iter().filter(|(key, _)| !left_out(key)) {
            value.clear();
            chain[0].put(&mut Writer::new(&mut value));
            if !self.ingest(chain[0].ver.txn, key, || ingestion.write(&key[..], &value[..]))? {
                return Ok(false);
            }
        }
        ingestion.finish().map_err(self.store.failed("change"))?;
        Ok(true)
    }

    /// Writes a row of a sorted table. False: the store panics at it, for a reason that nobody has foreseen, and so would
    /// every other storage node's. The row is set aside, and the table has to be begun anew. The store is as it was: what
    /// is ingested touches nothing of it before the end.
    fn ingest(
        &self,
        by: TxnId,
        key: &Key,
        write: impl FnOnce() -> fjall::Result<()>,
    ) -> Result<bool, RowsError> {
        match catch_unwind(AssertUnwindSafe(write)) {
            Ok(written) => written.map(|()| true).map_err(self.store.failed("change")),
            Err(_) if self.store.aside().fail(by, key) => Ok(false),
            Err(panic) => resume_unwind(panic),
        }
    }

    /// Before anything else is written: whoever opens these rows must not take them for older than they are.
    fn note_reached(&self) -> Result<(), RowsError> {
        self.store.meta.insert(REACHED, &encode(&self.reached)[..]).map_err(self.store.failed("change"))?;
        self.store.sync()
    }

    /// Has the batch keep a superseded version.
    fn keep(&self, batch: &mut OwnedWriteBatch, key: &Key, old: &RowVersion, by: TxnId) -> Superseded {
        let place = keys::history(key, old.ver.height);
        batch.insert(&self.store.history, &place[..], &encode(&(by, old.clone()))[..]);
        Superseded { by, key: Some(place) }
    }

    /// Keeps what the table supersedes for as long as a snapshot may read it, and removes what none does any more. Also
    /// tells which rows the store has in a newer version already.
    fn write_history(&mut self, table: &Table) -> Result<(Vec<Superseded>, HashSet<Key>), RowsError> {
        let (mut superseded, mut overtaken) = (Vec::new(), HashSet::new());
        let copying = self.store.memory.is_copying();
        let (mut batch, mut stored) = (self.store.db.batch(), Search::new(&self.store));
        for (key, chain) in &table.rows {
            for pair in chain.windows(2).filter(|pair| is_read(&self.low, pair[0].ver.txn)) {
                superseded.push(self.keep(&mut batch, key, &pair[1], pair[0].ver.txn));
            }
            let oldest = &chain[chain.len() - 1];
            let seen = !is_read(&self.low, oldest.ver.txn);
            if seen && !copying || oldest.ver.height == Height(1) {
                continue;
            }
            // At most a tombstone came before a floor, and readers conclude that from the version which it deleted.
            let on_floor = |txn: &SharedTxn| is_above_floor(oldest.ver.height, &txn.deps);
            if !copying && table.txns.get(&oldest.ver.txn).is_some_and(on_floor) {
                continue;
            }
            let Some(stored) = stored.find(key)? else { continue };
            if stored.ver.height > chain[0].ver.height {
                overtaken.insert(key.clone());
            } else if !seen && stored.ver.height < oldest.ver.height {
                superseded.push(self.keep(&mut batch, key, &stored, oldest.ver.txn));
            }
        }
        batch.commit().map_err(self.store.failed("change"))?;
        self.forget_history()?;
        Ok((superseded, overtaken))
    }

    /// Whether the store has superseded versions.
    pub(super) fn keeps_history(&self) -> bool {
        !self.superseded.is_empty()
    }

    /// Removes the superseded versions that no snapshot reads any more.
    pub(crate) fn forget_history(&mut self) -> Result<(), RowsError> {
        if self.superseded.front().is_none_or(|entry| is_read(&self.low, entry.by)) {
            return Ok(());
        }
        // First, so that no restart serves the snapshots that would miss them.
        let complete_from = encode(&self.store.memory.complete_from());
        self.store.meta.insert(COMPLETE_FROM, &complete_from[..]).map_err(self.store.failed("change"))?;
        let mut batch = self.store.db.batch();
        while let Some(entry) = self.superseded.pop_front_if(|entry| !is_read(&self.low, entry.by)) {
            match entry.key {
                Some(key) => batch.remove(&self.store.history, key),
                None => self.remove_superseded(entry.by)?,
            }
        }
        batch.commit().map_err(self.store.failed("change"))
    }

    /// Removes every version that the transaction superseded.
    fn remove_superseded(&self, by: TxnId) -> Result<(), RowsError> {
        let mut keys = Vec::new();
        let remove = |keys: &mut Vec<_>| {
            let mut batch = self.store.db.batch();
            keys.drain(..).for_each(|key| batch.remove(&self.store.history, key));
            batch.commit().map_err(self.store.failed("change"))
        };
        for guard in self.store.history.iter() {
            let (key, value) = guard.into_inner().map_err(self.store.failed("read"))?;
            if decode::<TxnId>("old row", &value)? == by {
                keys.push(key);
            }
            if keys.len() >= REMOVED_AT_ONCE {
                remove(&mut keys)?;
            }
        }
        remove(&mut keys)
    }

    /// Forgets everything: what follows is a copy of another node's rows, as of `base` and later.
    pub(crate) fn begin_copy(&mut self, base: &Vector) -> Result<(), RowsError> {
        self.await_compaction()?;
        // Nothing is purged until the copy is complete: a copied row may be older than a tombstone that is here.
        *self.store.purged.tombstones.write() = Vector::new();
        *self.store.purged.records.write() = base.clone();
        (self.garbage, self.deferred) = (Garbage::default(), None);
        for keyspace in [&self.store.latest, &self.store.history, &self.store.txns, &self.store.meta] {
            keyspace.clear().map_err(self.store.failed("clear"))?;
        }
        self.superseded.clear();
        self.retained.clear();
        self.retained_bytes = 0;
        // Records of what came before are elsewhere.
        self.retained_from = base.iter().collect();
        let mut batch = self.store.db.batch();
        let format = if self.stage() == Stage::Inactive { UNPURGED_ROWS_FORMAT } else { ROWS_FORMAT };
        batch.insert(&self.store.meta, FORMAT, &encode(&format)[..]);
        if self.stage() == Stage::Active {
            batch.insert(&self.store.meta, PURGED, &encode(&Vector::new())[..]);
        }
        batch.insert(&self.store.meta, APPLIED, &encode(base)[..]);
        batch.insert(&self.store.meta, RETAINED_FROM, &encode(&self.retained_from)[..]);
        batch.commit().map_err(self.store.failed("change"))?;
        self.store.memory.begin(base.clone(), Vector::new(), self.retained_from.clone());
        self.store.memory.set_copying(true);
        self.store.aside().begin(Vec::new());
        self.aside = 0;
        (self.applied, self.durable, self.reached) = (base.clone(), base.clone(), base.clone());
        self.dirty = true;
        Ok(())
    }

    /// The copy includes everything up to `reach`, and older snapshots are not read here; makes it durable.
    pub(crate) fn end_copy(&mut self, reach: &Vector) -> Result<(), RowsError> {
        self.store.memory.complete(reach);
        let complete = encode(&self.store.memory.complete_from());
        self.store.meta.insert(COMPLETE_FROM, &complete[..]).map_err(self.store.failed("change"))?;
        self.dirty = true;
        self.persist()?;
        // The copy lacks the tombstones that its sources had purged.
        self.raise_horizon(&self.durable.clone())?;
        self.store.memory.set_copying(false);
        Ok(())
    }

    /// Takes copied rows, in the order of their keys: the newest version of each, unless a newer one is here.
    pub(crate) fn copy(&mut self, rows: &[RowVersions]) -> Result<(), RowsError> {
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return Ok(()) };
        // There is little here of what is copied: one pass over that, in place of a search for every row.
        let mut here = self.store.latest.range(&first.key[..]..=&last.key[..]);
        let mut next_here = || -> Result<Option<(UserKey, Height)>, RowsError> {
            let Some(row) = here.next() else { return Ok(None) };
            let (key, value) = row.into_inner().map_err(self.store.failed("read"))?;
            let ver: Ver = decode("row version", &value[..value.len().min(HEAD_BYTES_MAX)])?;
            Ok(Some((key, ver.height)))
        };
        let mut have = next_here()?;
        let mut batch = self.store.db.batch();
        for row in rows {
            let Some(newest) = row.versions.first() else { continue };
            while have.as_ref().is_some_and(|(key, _)| key[..] < row.key[..]) {
                have = next_here()?;
            }
            let newer =
                |(key, height): &(UserKey, Height)| key[..] == row.key[..] && *height >= newest.ver.height;
            if !have.as_ref().is_some_and(newer) {
                batch.insert(&self.store.latest, &row.key[..], &encode(newest)[..]);
            }
        }
        batch.commit().map_err(self.store.failed("change"))?;
        self.dirty = true;
        Ok(())
    }

    /// Replaces rows that are not what most storage nodes have, durably. A row that has changed meanwhile is
    /// left as it is, but for the version that was wrong. How many were replaced.
    pub(crate) fn repair(&mut self, fixes: &[Fix]) -> Result<usize, RowsError> {
        // Then the store alone says what there is.
        self.persist()?;
        let mut batch = self.store.db.batch();
        let (mut count, mut replaced) = (0, BTreeMap::new());
        for fix in fixes {
            let current = self.read_latest(&fix.key)?;
            // A node that purges compares live rows only. A deletion that follows the right version is no mistake.
            let hidden = |current: &RowVersion| {
                let older = fix.right.as_ref().is_some_and(|right| current.ver.height <= right.ver.height);
                self.stage() == Stage::Active && fix.found.is_none() && current.value.is_none() && older
            };
            if current == fix.found || current.as_ref().is_some_and(hidden) {
                replaced.insert(&fix.key, fix.right.as_ref());
                count += 1;
            } else if let (Some(found), Some(right)) = (&fix.found, &fix.right) {
                let key = keys::history(&fix.key, found.ver.height);
                let old: Option<(TxnId, RowVersion)> =
                    self.store.get(&self.store.history, &key, "old row")?;
                if let Some((by, version)) = old
                    && version == *found
                    && found.ver.height == right.ver.height
                {
                    batch.insert(&self.store.history, &key[..], &encode(&(by, right.clone()))[..]);
                    count += 1;
                }
            }
        }
        batch.commit().map_err(self.store.failed("change"))?;
        self.store.sync()?;
        if replaced.values().any(Option::is_none) {
            // The right version may be a tombstone that nobody sent.
            self.raise_horizon(&self.durable.clone())?;
        }
        // Past the journal: see `filter::ANCHOR`.
        let mut ingestion = self.store.latest.start_ingestion().map_err(self.store.failed("change"))?;
        for (key, right) in replaced {
            let written = match right {
                Some(right) => ingestion.write(&key[..], &encode(right)[..]),
                None => ingestion.write_tombstone(&key[..]),
            };
            written.map_err(self.store.failed("change"))?;
        }
        ingestion.finish().map_err(self.store.failed("change"))?;
        Ok(count)
    }

    pub(super) fn read_latest(&self, key: &Key) -> Result<Option<RowVersion>, RowsError> {
        self.store.get(&self.store.latest, key, "row")
    }
}

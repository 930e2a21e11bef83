//! The memtable: the rows that decided transactions have written since the last flush.
//!
//! Values share memory with the transaction records that carried them. A flush writes the newest version of
//! each key once, in key order, however often the key changed. After a crash, the accept log restores the
//! memtable. Reads consult both the memtable and the LSM tree and use the higher version, so they do not
//! depend on the progress of a flush.

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use fjall::{Database, Snapshot};
use node_core::connected_instances::is_version_needed;
use node_core::ids::{Epoch, Key, KeyVersion, Seq, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::storable;
use node_core::txn::{SharedTxn, Txn, Write};
use node_core::wire::RowVersion;
use node_locks::RwLock;
use smallvec::SmallVec;

use super::memtable_key::MemtableKey;
use super::quarantine::Quarantine;
use super::trees::DroppedRange;
use super::version_bytes;
use crate::disk_budget::stored_txn_bytes;

/// Number of writes applied before the lock is released to waiting readers.
const WRITES_PER_LOCK: usize = 4096;
/// Estimated memory overhead per row.
const ROW_OVERHEAD_BYTES: usize = 224;

/// Consecutive versions of one key, newest first.
pub(super) type VersionChain = SmallVec<RowVersion, 1>;

/// The rows and transaction records of one memtable, either the active one or the one being flushed.
#[derive(Default)]
pub(super) struct MemtableData {
    rows: BTreeMap<MemtableKey, VersionChain>,
    /// The records of committed transactions. A large transaction's record omits its writes and refers to the
    /// separate file that holds them.
    pub(super) txns: BTreeMap<TxnId, SharedTxn>,
    /// The disk space that a flush needs, apart from the rows of bulk payloads.
    stored_bytes: u64,
    /// The number of rows whose newest version is a tombstone.
    deleted_rows: usize,
}

impl MemtableData {
    pub(super) fn deleted_rows(&self) -> usize {
        self.deleted_rows
    }
    /// Returns the rows in key order.
    pub(super) fn rows(&self) -> impl ExactSizeIterator<Item = (&Key, &VersionChain)> {
        self.rows.iter().map(|(entry, chain)| (&entry.key, chain))
    }
}

/// An immutable memtable that is being flushed.
#[derive(Clone)]
pub(super) struct FrozenMemtable {
    pub(super) table: Arc<MemtableData>,
    /// The version vector of the transactions that will be on disk once this memtable has been flushed.
    pub(super) applied: VersionVector,
}

#[derive(Default)]
struct MemtableState {
    applied: VersionVector,
    /// The LSM tree has nothing newer than this vector, except for data from the running flush.
    stored: VersionVector,
    complete_from: VersionVector,
    retained_from: Vec<(WriterSlot, StreamPosition)>,
    active: MemtableData,
    /// The memtable being flushed. It is older than the active one.
    flushing: Option<FrozenMemtable>,
    bytes: usize,
    copying: bool,
    /// A range in which everything in one LSM tree is garbage and must be ignored.
    dropping: Option<DroppedRange>,
    quarantine: Quarantine,
}

impl MemtableState {
    fn tables(&self) -> impl Iterator<Item = &MemtableData> {
        std::iter::once(&self.active).chain(self.flushing.as_ref().map(|frozen| &*frozen.table))
    }
}

/// The result of looking up a key's newest version in the memtable.
pub(super) enum MemtableLookup {
    /// The newest version is in the memtable.
    Hit(KeyVersion),
    /// The newest version, if there is one, is visible to the given snapshot, so no further lookup is needed.
    CoveredBySnapshot,
    /// The LSM tree must be checked.
    Miss,
}

/// The memtable's rows in a key range, with a matching snapshot of the LSM tree.
pub(super) struct MemtableRange {
    pub(super) at: VersionVector,
    pub(super) complete_from: VersionVector,
    pub(super) copying: bool,
    pub(super) dropping: Option<DroppedRange>,
    pub(super) snapshot: Snapshot,
    /// The rows, in scan order.
    pub(super) rows: Vec<(Key, VersionChain)>,
    /// Set if the size limit ended the range early: the first excluded key, or in a reverse scan the last
    /// included key.
    pub(super) limit_key: Option<Key>,
}

/// A shared handle to the memtable.
#[derive(Clone, Default)]
pub(super) struct Memtable(Arc<RwLock<MemtableState>>);

impl Memtable {
    /// Empties the memtable and initializes it from the row store's metadata.
    pub(super) fn reset(
        &self,
        applied: VersionVector,
        complete_from: VersionVector,
        retained_from: Vec<(WriterSlot, StreamPosition)>,
    ) {
        let (stored, mut inner) = (applied.clone(), self.0.write());
        let quarantine = inner.quarantine.clone();
        *inner = MemtableState {
            applied,
            stored,
            complete_from,
            retained_from,
            quarantine,
            ..MemtableState::default()
        };
    }
    /// Returns the list of committed writes that could not be stored.
    pub(super) fn quarantine(&self) -> Quarantine {
        self.0.read().quarantine.clone()
    }
    pub(super) fn applied(&self) -> VersionVector {
        self.0.read().applied.clone()
    }
    pub(super) fn complete_from(&self) -> VersionVector {
        self.0.read().complete_from.clone()
    }
    pub(super) fn retained_from(&self) -> Vec<(WriterSlot, StreamPosition)> {
        self.0.read().retained_from.clone()
    }
    /// Returns the approximate size of the data added since the last flush started.
    pub(super) fn bytes(&self) -> usize {
        self.0.read().bytes
    }
    /// Returns the disk space that flushing needs, apart from the rows of bulk payloads.
    pub(super) fn stored_bytes(&self) -> u64 {
        self.0.read().tables().map(|table| table.stored_bytes).sum()
    }

    // ---- writes ----

    /// Inserts transactions and advances the version vector of applied transactions to `applied`. `low` is
    /// the low-water mark: the oldest snapshot still in use.
    pub(super) fn apply(&self, txns: &[&SharedTxn], applied: &VersionVector, low: &VersionVector) {
        let mut inner = self.0.write();
        let mut writes = 0;
        for txn in txns {
            // A large transaction's writes were already inserted by `stage_writes`.
            for write in txn.writes.iter().filter(|_| txn.bulk.is_none()) {
                inner.put(write.clone(), txn.id, low);
                writes += 1;
                if writes % WRITES_PER_LOCK == 0 {
                    inner = self.0.yield_to_waiters(inner);
                }
            }
            inner.active.stored_bytes += stored_txn_bytes(txn);
            inner.active.txns.insert(txn.id, retained_record(txn));
        }
        inner.applied.join(applied);
        inner.complete_from.join(low);
    }
    /// Inserts some of a transaction's writes without making them visible. Call [`Memtable::apply`] once all
    /// are inserted.
    pub(super) fn stage_writes(&self, txn: TxnId, writes: Vec<Write>, low: &VersionVector) {
        let mut writes = writes.into_iter();
        while writes.len() > 0 {
            let mut inner = self.0.write();
            writes.by_ref().take(WRITES_PER_LOCK).for_each(|write| inner.put(write, txn, low));
        }
    }
    /// Inserts a row without checking whether the row store can store it.
    #[cfg(test)]
    pub(super) fn insert_unchecked(&self, key: Key, version: RowVersion) {
        self.0.write().active.rows.entry(MemtableKey::new(key)).or_default().insert(0, version);
    }
    /// Sets whether all rows are being copied from another storage node. During such a copy, the LSM tree may
    /// hold newer row versions than the memtable.
    pub(super) fn set_copying(&self, copying: bool) {
        self.0.write().copying = copying;
    }
    pub(super) fn is_copying(&self) -> bool {
        self.0.read().copying
    }
    pub(super) fn set_range_being_dropped(&self, range: Option<DroppedRange>) {
        self.0.write().dropping = range;
    }
    pub(super) fn dropping(&self) -> Option<DroppedRange> {
        self.0.read().dropping.clone()
    }
    /// Runs `inspect` on the active memtable under the read lock. Only the writer thread may call this, so
    /// that it blocks no other thread.
    pub(super) fn with_active_memtable<T>(&self, inspect: impl FnOnce(&MemtableData) -> T) -> T {
        inspect(&self.0.read().active)
    }
    pub(super) fn set_retained_from(&self, retained_from: Vec<(WriterSlot, StreamPosition)>) {
        self.0.write().retained_from = retained_from;
    }
    pub(super) fn advance_complete_from(&self, from: &VersionVector) {
        self.0.write().complete_from.join(from);
    }

    // ---- flushes ----

    /// Freezes the active memtable for flushing and returns `(memtable, true)`. If an earlier flush is
    /// unfinished, returns that flush's memtable and `false` instead.
    pub(super) fn freeze(&self) -> (FrozenMemtable, bool) {
        let mut inner = self.0.write();
        if let Some(frozen) = &inner.flushing {
            return (frozen.clone(), false);
        }
        let frozen = FrozenMemtable {
            table: Arc::new(std::mem::take(&mut inner.active)),
            applied: inner.applied.clone(),
        };
        inner.flushing = Some(frozen.clone());
        inner.bytes = 0;
        (frozen, true)
    }
    /// Returns whether a flush has started and not finished.
    pub(super) fn is_flushing(&self) -> bool {
        self.0.read().flushing.is_some()
    }
    /// Drops the frozen memtable after it has been written to the LSM tree.
    pub(super) fn finish_flush(&self) {
        let mut inner = self.0.write();
        if let Some(frozen) = inner.flushing.take() {
            inner.stored.join(&frozen.applied);
        }
    }
    /// Records that a transaction is written directly to the LSM tree, bypassing the memtable.
    pub(super) fn mark_written_directly(&self, txn: TxnId) {
        self.0.write().stored.advance(txn.writer_slot, txn.position());
    }

    // ---- reads ----

    /// Looks up the newest version of a key in the memtable.
    pub(super) fn latest(&self, key: &Key, known: &VersionVector) -> MemtableLookup {
        let inner = self.0.read();
        let sees_stored = !known.is_empty() && known.covers(&inner.stored) && !inner.copying;
        // Transactions are applied in delayed batches, so a proposal has usually seen all of them.
        if sees_stored && known.covers(&inner.applied) {
            return MemtableLookup::CoveredBySnapshot;
        }
        let key = MemtableKey::new(key.clone());
        let mut versions =
            inner.tables().filter_map(|table| table.rows.get(&key)).flatten().map(|have| have.ver);
        match versions.find(|ver| inner.applied.sees(ver.txn)) {
            Some(ver) => MemtableLookup::Hit(ver),
            None if sees_stored => MemtableLookup::CoveredBySnapshot,
            None => MemtableLookup::Miss,
        }
    }
    pub(super) fn txn(&self, txn: TxnId) -> Option<SharedTxn> {
        self.0.read().tables().find_map(|table| table.txns.get(&txn)).cloned()
    }
    /// Returns the transactions committed after `known`, if all of them are in the memtable with their
    /// writes.
    pub(super) fn committed_since(&self, known: &VersionVector) -> Option<Vec<SharedTxn>> {
        let inner = self.0.read();
        if inner.copying || !known.covers(&inner.stored) {
            return None;
        }
        let writer_slots: SmallVec<WriterSlot, 8> =
            inner.applied.iter().map(|(writer_slot, _)| writer_slot).collect();
        let after = |writer_slot: &WriterSlot| {
            let StreamPosition { epoch, seq } = known.get(*writer_slot);
            let last = TxnId { writer_slot: *writer_slot, epoch: Epoch(u64::MAX), seq: Seq(u64::MAX) };
            (Bound::Excluded(TxnId { writer_slot: *writer_slot, epoch, seq }), Bound::Included(last))
        };
        let new = inner.tables().flat_map(|table| {
            writer_slots.iter().flat_map(|writer_slot| table.txns.range(after(writer_slot)))
        });
        new.map(|(_, txn)| txn).map(|txn| txn.bulk.is_none().then(|| txn.clone())).collect()
    }
    /// Returns a writer slot's transaction records after `after`, up to and including `to`.
    pub(super) fn txns(
        &self,
        writer_slot: WriterSlot,
        after: StreamPosition,
        to: StreamPosition,
    ) -> Vec<SharedTxn> {
        let id = |position: StreamPosition| TxnId { writer_slot, epoch: position.epoch, seq: position.seq };
        let range = (Bound::Excluded(id(after)), Bound::Included(id(to)));
        let inner = self.0.read();
        let mut tables: Vec<&MemtableData> = inner.tables().collect();
        tables.reverse();
        tables.into_iter().flat_map(|table| table.txns.range(range)).map(|(_, txn)| txn.clone()).collect()
    }
    /// Returns about `bytes_max` of the memtable's rows in a key range.
    pub(super) fn read_range(
        &self,
        db: &Database,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        bytes_max: usize,
    ) -> MemtableRange {
        let inner = self.0.read();
        let mut part = MemtableRange {
            at: inner.applied.clone(),
            complete_from: inner.complete_from.clone(),
            copying: inner.copying,
            dropping: inner.dropping.clone(),
            snapshot: db.snapshot(),
            rows: Vec::new(),
            limit_key: None,
        };
        let (start, end) = (MemtableKey::new(start.clone()), end.cloned().map(MemtableKey::new));
        let bounds = (Bound::Included(&start), end.as_ref().map_or(Bound::Unbounded, Bound::Excluded));
        // One cursor per memtable, newest first, each with its next row.
        let mut tables: SmallVec<_, 2> = inner
            .tables()
            .map(|table| {
                let mut rows = table.rows.range::<MemtableKey, _>(bounds);
                (next_in_direction(&mut rows, reverse), rows)
            })
            .collect();
        let mut bytes = 0;
        loop {
            let next = tables.iter().filter_map(|(next, _)| next.map(|(key, _)| key));
            let Some(first) = (if reverse { next.max() } else { next.min() }) else { return part };
            if bytes >= bytes_max && !part.rows.is_empty() {
                part.limit_key = match reverse {
                    false => Some(first.clone()),
                    true => part.rows.last().map(|(key, _)| key.clone()),
                };
                return part;
            }
            let mut chain = VersionChain::new();
            for (next, rows) in &mut tables {
                if let Some((_, versions)) = next.filter(|(key, _)| *key == first) {
                    chain.extend(versions.iter().filter(|version| part.at.sees(version.ver.txn)).cloned());
                    *next = next_in_direction(rows, reverse);
                }
            }
            if !chain.is_empty() {
                bytes += first.len() + chain.iter().map(version_bytes).sum::<usize>();
                part.rows.push((first.clone(), chain));
            }
        }
    }
}

fn next_in_direction<'a>(
    rows: &mut btree_map::Range<'a, MemtableKey, VersionChain>,
    reverse: bool,
) -> Option<(&'a Key, &'a VersionChain)> {
    let (entry, chain) = if reverse { rows.next_back() } else { rows.next() }?;
    Some((&entry.key, chain))
}

/// Returns the transaction record to keep for peers and subscribers. A large transaction's record omits its
/// writes, which are stored in a separate file.
fn retained_record(txn: &SharedTxn) -> SharedTxn {
    if txn.bulk.is_none() || txn.writes.is_empty() {
        return txn.clone();
    }
    let (writes, checks) = (Vec::new(), Vec::new());
    Arc::new(Txn { id: txn.id, deps: txn.deps.clone(), writes, checks, bulk: txn.bulk.clone() })
}

impl MemtableState {
    fn put(&mut self, write: Write, txn: TxnId, low: &VersionVector) {
        if !storable::is_storable(&write) {
            return self.quarantine.add_unstorable_write(txn, &write.key);
        }
        self.bytes += write.key.len() + write.value.as_ref().map_or(0, Bytes::len) + ROW_OVERHEAD_BYTES;
        let version = RowVersion { ver: write.version(txn), value: write.value };
        let chain = self.active.rows.entry(MemtableKey::new(write.key)).or_default();
        if chain.first().is_some_and(|have| have.ver.height >= version.ver.height) {
            return;
        }
        self.active.deleted_rows += usize::from(version.value.is_none());
        self.active.deleted_rows -= usize::from(chain.first().is_some_and(|have| have.value.is_none()));
        if !is_version_needed(low, txn) {
            chain.clear();
        } else if let Some(oldest) = chain.iter().position(|have| low.sees(have.ver.txn)) {
            chain.truncate(oldest + 1);
        }
        chain.insert(0, version);
    }
}

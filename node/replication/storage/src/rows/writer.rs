//! The row store's single writer: applies transactions, flushes the memtable, and writes transactions
//! that are too large for it. `copy` has its full copies and repairs, and `history` the superseded versions.

mod copy;
mod history;

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use bytes::BytesMut;
use node_core::ids::{Key, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::purge::{PurgeStage, is_purge_floor_version};
use node_core::storable;
use node_core::txn::Write;
use node_core::wire::{ChangeFeedItem, RowVersion, Wire, WireWriter};

use crate::disk_budget::{DiskBudget, DiskClaim, stored_row_bytes};
use crate::format_versions::ROWS_FORMAT;

use self::history::{HistoryBatch, SupersededVersion};
use super::compaction::Compaction;
use super::memtable::{FrozenMemtable, MemtableData};
use super::purge::{GarbageEstimate, TOMBSTONE_BYTES};
use super::retention::{RetainedTxnRecordGroup, to_version_vector};
use super::sorted_lookup::SortedLookup;
use super::tree_moves::SharedIndexes;
use super::trees::{SortedRow, split_by_index};
use super::{
    META_APPLIED, META_COMPLETE_FROM, META_FORMAT, META_QUARANTINE, META_REACHED, META_RETAINED_FROM,
    Quarantine, QuarantinedWrite, RETAINED_BYTES, RowStore, RowStoreError, TreeId, VALUE_HEADER_BYTES_MAX,
    VERSION_BYTES, decode, encode, keys, version_bytes,
};

/// The memtable is flushed once it reaches this size.
pub(crate) const FLUSH_BYTES: usize = 16 << 20;
/// The memtable is also flushed after this many new writer epochs. A storage node can discard old epochs only
/// after a flush, and until then must send all of them to every instance that becomes a writer.
const FLUSH_EPOCHS: usize = 256;
/// Approximate size of each SSTable written for a transaction that is too large for the memtable. The writing
/// thread's priority is reconsidered after each SSTable.
const HUGE_TABLE_BYTES: usize = 32 << 20;

/// The progress of writing a transaction that is too large for the memtable directly to SSTables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SstableWriteProgress {
    /// More writes remain.
    Partial,
    /// All writes are in the LSM tree.
    Complete,
    /// One of the writes could not be stored and was quarantined. The rest of the transaction must be written
    /// again from the start.
    Restart,
}

/// A correction for one row that differs from the majority of storage nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RowRepair {
    pub(crate) key: Key,
    /// The local version, or `None` if the row is absent.
    pub(crate) found: Option<RowVersion>,
    /// The majority's version, or `None` if the row should be absent.
    pub(crate) expected: Option<RowVersion>,
}

/// Applies decided transactions to the row store. Each row store has exactly one writer.
pub(crate) struct RowWriter {
    /// Declared first, so that the compaction is dropped before the row store is closed.
    pub(super) compaction: Option<Compaction>,
    pub(super) store: RowStore,
    pub(super) applied: VersionVector,
    /// Number of epochs started since the last flush.
    epochs: usize,
    /// The low-water mark: no reader uses an older snapshot.
    low: VersionVector,
    /// The version vector of the transactions whose rows are durable on disk.
    pub(super) durable: VersionVector,
    /// The version vector up to which data may be on disk, including that of an unfinished flush or a partly
    /// written transaction.
    reached: VersionVector,
    /// The oldest readable snapshot, as stored in the metadata.
    complete_from: VersionVector,
    /// The superseded versions in the LSM tree that await deletion.
    superseded: VecDeque<SupersededVersion>,
    pub(super) retained: VecDeque<RetainedTxnRecordGroup>,
    pub(super) retained_bytes: u64,
    pub(super) retained_limit: u64,
    pub(super) retained_from: Vec<(WriterSlot, StreamPosition)>,
    /// Bytes of transaction records that have been dropped since obsolete record files were last deleted.
    pub(super) untrimmed: u64,
    pub(super) garbage: GarbageEstimate,
    pub(super) shared_indexes: SharedIndexes,
    /// If set, a flush has been deferred until every snapshot in use includes this version vector.
    deferred: Option<VersionVector>,
    dirty: bool,
    /// Whether an earlier attempt may have stored some rows of the transaction that is written directly to SSTables.
    is_rewriting: bool,
    /// Number of quarantine entries stored in the metadata.
    quarantine: usize,
}

impl RowWriter {
    pub(super) fn new(store: RowStore) -> Result<RowWriter, RowStoreError> {
        let (applied, retained_from) = (store.memtable.applied(), store.memtable.retained_from());
        let (durable, reached) =
            (store.durable_version_vector()?, store.read_meta(META_REACHED, "reached vector")?);
        let (garbage, mut shared_indexes) =
            (GarbageEstimate::load(&store, &durable)?, SharedIndexes::default());
        shared_indexes.may_separate = store.read_meta::<u32>(META_FORMAT, "format")? >= ROWS_FORMAT;
        let noted: Vec<(WriterSlot, StreamPosition)> = store.read_meta(META_RETAINED_FROM, "retention")?;
        *store.purged.records.write() = to_version_vector(&noted);
        let mut writer = RowWriter {
            compaction: None,
            garbage,
            shared_indexes,
            deferred: None,
            low: VersionVector::new(),
            reached,
            complete_from: store.memtable.complete_from(),
            quarantine: store.read_meta::<Vec<QuarantinedWrite>>(META_QUARANTINE, "quarantine list")?.len(),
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
            is_rewriting: false,
        };
        writer.load_superseded_versions()?;
        writer.load_retention_state()?;
        Ok(writer)
    }

    /// Rebuilds the list of retained records after a restart.
    fn load_retention_state(&mut self) -> Result<(), RowStoreError> {
        let (mut records, dropped) = (Vec::new(), to_version_vector(&self.retained_from));
        for guard in self.store.txns.iter() {
            let (_, value) = guard.into_inner().map_err(self.store.store_error("read"))?;
            let head = &value[..value.len().min(VALUE_HEADER_BYTES_MAX)];
            let txn = decode::<TxnId>("transaction", head)?;
            if !dropped.sees(txn) {
                records.push((txn, value.len() as u64));
            }
        }
        for (txn, bytes) in records {
            self.track_retained_record(txn, bytes);
        }
        Ok(())
    }

    /// Returns the version vector up to which transactions have been applied.
    pub(crate) fn applied(&self) -> &VersionVector {
        &self.applied
    }

    /// Returns the list of committed writes that could not be stored.
    pub(crate) fn quarantine(&self) -> Quarantine {
        self.store.quarantine()
    }

    /// Returns the version vector up to which the rows are durable.
    pub(crate) fn durable(&self) -> &VersionVector {
        &self.durable
    }

    /// Returns the version vector up to which data may be on disk, including partial writes.
    pub(crate) fn reached(&self) -> &VersionVector {
        &self.reached
    }

    /// Applies decided transactions to the memtable in order, skipping those already applied. `low` is the
    /// low-water mark: the oldest snapshot still in use.
    pub(crate) fn apply(&mut self, items: &[ChangeFeedItem], low: &VersionVector) {
        let mut new = Vec::new();
        for item in items {
            match item {
                ChangeFeedItem::Commit(txn) if self.applied.sees(txn.id) => {}
                ChangeFeedItem::Commit(txn) => {
                    self.advance(txn.id.writer_slot, txn.id.position());
                    new.push(txn);
                }
                ChangeFeedItem::Advance { writer_slot, to } => self.advance(*writer_slot, *to),
            }
        }
        self.low.join(low);
        self.store.memtable.apply(&new, &self.applied, low);
        self.claim_memtable_space();
    }

    fn claim_memtable_space(&self) {
        self.store.budget.set_claim(DiskClaim::Memtable, self.store.memtable.stored_bytes());
    }

    pub(crate) fn budget(&self) -> Arc<DiskBudget> {
        self.store.budget()
    }

    fn advance(&mut self, writer_slot: WriterSlot, to: StreamPosition) {
        self.epochs += usize::from(to.epoch > self.applied.get(writer_slot).epoch);
        self.applied.advance(writer_slot, to);
    }

    /// Inserts a large transaction's writes into the memtable. `next_batch` returns them in key order, then
    /// an empty list. They stay invisible until the transaction is passed to [`RowWriter::apply`]. This and
    /// the following methods may be retried after an error.
    pub(crate) fn stage_bulk_writes(
        &mut self,
        txn: TxnId,
        next_batch: &mut dyn FnMut() -> Result<Vec<Write>, RowStoreError>,
        low: &VersionVector,
    ) -> Result<(), RowStoreError> {
        loop {
            let part = next_batch()?;
            if part.is_empty() {
                return Ok(());
            }
            self.store.memtable.stage_writes(txn, part, low);
        }
    }

    /// Writes about one SSTable of a transaction that is too large for the memtable. `last` is the last key
    /// written by the previous call, and is empty for the first call.
    pub(crate) fn write_to_sstables(
        &mut self,
        txn: TxnId,
        last: &mut Key,
        next_batch: &mut dyn FnMut() -> Result<Vec<Write>, RowStoreError>,
    ) -> Result<SstableWriteProgress, RowStoreError> {
        if last.is_empty() {
            // Flush first, so that the versions this transaction replaces are in the LSM tree.
            self.persist()?;
            self.is_rewriting = self.reached.sees(txn);
            self.reached.advance(txn.writer_slot, txn.position());
            self.persist_max_written_position()?;
            self.store.memtable.mark_written_directly(txn);
        }
        let (quarantine, mut deletions) = (self.store.quarantine(), Vec::new());
        // Untouched capacity uses no memory, whereas growing the list would copy it several times.
        let mut rows: Vec<(Key, RowVersion)> = Vec::with_capacity(HUGE_TABLE_BYTES / (2 * VERSION_BYTES));
        let (mut bytes, mut complete) = (0, false);
        while bytes < HUGE_TABLE_BYTES && !complete {
            let part = next_batch()?;
            complete = part.is_empty();
            let (mut batch, mut lookup) = (HistoryBatch::default(), SortedLookup::new(&self.store));
            for write in part {
                if !storable::is_storable(&write) || write.key <= *last {
                    quarantine.add_unstorable_write(txn, &write.key);
                    continue;
                }
                *last = write.key.clone();
                let version = RowVersion { ver: write.version(txn), value: write.value };
                let may_replace = write.base.is_some() && !is_purge_floor_version(write.base)
                    || self.store.memtable.is_copying();
                // The disk may have no room for a second copy of the rows that an earlier attempt has stored.
                let stored = if may_replace || self.is_rewriting { lookup.find(&write.key)? } else { None };
                match stored {
                    // The write was already applied, or a newer version has been copied from a peer.
                    Some(stored) if stored.ver.height >= version.ver.height => continue,
                    Some(stored) if may_replace => {
                        batch.add(&write.key, &stored, txn);
                        if version.value.is_none() {
                            let garbage = 2 * write.key.len() + version_bytes(&stored) + TOMBSTONE_BYTES;
                            deletions.push((rows.len(), garbage as u64));
                        }
                    }
                    Some(_) | None => {}
                }
                bytes += write.key.len() + version_bytes(&version);
                rows.push((write.key, version));
            }
            drop(lookup);
            self.store_history(batch, &self.reached.clone())?;
        }
        let newest: Vec<SortedRow<'_>> = rows.iter().map(|(key, version)| (key, Some(version))).collect();
        self.separate_large_indexes(&newest)?;
        if !self.write_rows(&newest)? {
            return Ok(SstableWriteProgress::Restart);
        }
        let mut deleted: BTreeMap<TreeId, u64> = BTreeMap::new();
        for (position, bytes) in deletions.into_iter().filter(|_| self.purge_stage() == PurgeStage::Active) {
            *deleted.entry(self.store.tree_id_of(&rows[position].0)).or_default() += bytes;
        }
        deleted.into_iter().for_each(|(tree, bytes)| self.garbage.add(&self.reached, tree, bytes));
        self.dirty = true;
        if !complete {
            return Ok(SstableWriteProgress::Partial);
        }
        self.superseded.push_back(SupersededVersion { by: txn, key: None });
        Ok(SstableWriteProgress::Complete)
    }

    /// Flushes the memtable if a flush is due or an earlier one is unfinished.
    pub(crate) fn flush_if_due(&mut self) -> Result<(), RowStoreError> {
        let due = self.store.memtable.bytes() >= FLUSH_BYTES || self.epochs >= FLUSH_EPOCHS;
        let waits = self.deferred.as_ref().is_some_and(|until| !self.low.covers(until));
        if self.store.memtable.is_flushing() && (due || !waits) {
            self.flush_oldest_memtable()?;
        }
        if due { self.flush_or_defer() } else { Ok(()) }
    }

    /// Flushes the memtable, unless it holds mostly deletions. In that case the flush is deferred until every
    /// snapshot in use sees those deletions, or until the next flush is due. Flushing at once would rewrite,
    /// as a superseded version, every deleted row that a snapshot may still read.
    pub(crate) fn flush_or_defer(&mut self) -> Result<(), RowStoreError> {
        let deletes = |table: &MemtableData| 2 * table.deleted_rows() > table.rows().len();
        let memory = &self.store.memtable;
        if memory.is_flushing() || self.low.covers(&self.applied) || !memory.with_active_memtable(deletes) {
            return self.persist();
        }
        self.deferred = Some(memory.freeze().0.applied);
        Ok(())
    }

    /// Returns the disk space that flushing needs, apart from the rows of bulk payloads.
    pub(crate) fn flush_bytes(&self) -> u64 {
        self.store.memtable.stored_bytes()
    }

    /// Returns the approximate size of the data that is only in memory.
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        let frozen = if self.store.memtable.is_flushing() { FLUSH_BYTES } else { 0 };
        (self.store.memtable.bytes() + frozen) as u64
    }

    /// Flushes all memtables, making everything applied so far durable.
    pub(crate) fn persist(&mut self) -> Result<(), RowStoreError> {
        while !self.flush_oldest_memtable()? {}
        Ok(())
    }

    /// Completes an unfinished flush and returns false, or else flushes the active memtable and returns true.
    fn flush_oldest_memtable(&mut self) -> Result<bool, RowStoreError> {
        self.finish_range_drop()?;
        self.deferred = None;
        let (FrozenMemtable { table, applied }, all) = self.store.memtable.freeze();
        let same = applied == self.durable && self.store.memtable.complete_from() == self.complete_from;
        if !same || !table.txns.is_empty() || table.rows().len() > 0 {
            self.flush(&table, &applied)?;
        } else if self.dirty {
            self.store.sync()?;
        }
        self.store.memtable.finish_flush();
        self.claim_memtable_space();
        (self.dirty, self.epochs) = (false, 0);
        self.durable = applied;
        Ok(all)
    }

    fn flush(&mut self, table: &MemtableData, applied: &VersionVector) -> Result<(), RowStoreError> {
        self.reached.join(applied);
        self.persist_max_written_position()?;
        let mut newest: Vec<SortedRow<'_>> =
            table.rows().map(|(key, chain)| (key, Some(&chain[0]))).collect();
        self.separate_large_indexes(&newest)?;
        let deleted = if self.purge_stage() == PurgeStage::Active {
            self.store.estimate_deleted_bytes(table)?
        } else {
            BTreeMap::new()
        };
        let (superseded, overtaken) = self.write_history(table, applied)?;
        let mut records = Vec::with_capacity(table.txns.len());
        self.store.ingest(&self.store.txns, self.flush_bytes() / 2, |write| {
            for (id, txn) in &table.txns {
                let record = encode(txn);
                records.push((*id, record.len() as u64));
                write(&keys::txn_key(*id), Some(&record)).map_err(self.store.store_error("change"))?;
                self.store.budget.record_written(record.len() as u64);
            }
            Ok(true)
        })?;
        newest.retain(|(key, _)| !overtaken.contains(*key));
        self.write_storable_rows(newest)?;

        for (txn, bytes) in records {
            self.track_retained_record(txn, bytes);
        }
        let mut batch = self.store.db.batch();
        deleted.into_iter().for_each(|(tree, bytes)| self.garbage.add(applied, tree, bytes));
        self.garbage.store(&mut batch, &self.store.meta);
        batch.insert(&self.store.meta, META_APPLIED, &encode(applied)[..]);
        let complete_from = self.store.memtable.complete_from();
        batch.insert(&self.store.meta, META_COMPLETE_FROM, &encode(&complete_from)[..]);
        let quarantine = self.store.quarantine().list();
        if quarantine.len() != self.quarantine {
            batch.insert(&self.store.meta, META_QUARANTINE, &encode(&quarantine)[..]);
            self.quarantine = quarantine.len();
        }
        batch.commit().map_err(self.store.store_error("change"))?;
        self.store.sync()?;
        self.superseded.extend(superseded);
        (self.durable, self.complete_from) = (applied.clone(), complete_from);
        self.enforce_retention_limit()
    }

    /// Like [`RowWriter::write_rows`]. If a row cannot be written, it is quarantined and all others are written again.
    fn write_storable_rows(&self, mut rows: Vec<SortedRow<'_>>) -> Result<(), RowStoreError> {
        loop {
            let failed: HashSet<Key> = self.store.quarantine().failed_keys().collect();
            rows.retain(|(key, _)| !failed.contains(*key));
            if self.write_rows(&rows)? {
                return Ok(());
            }
        }
    }

    /// Writes sorted rows as one SSTable for each tree. Returns false if a tree failed on a row, which is now
    /// quarantined. Some of the other rows may have been written.
    fn write_rows(&self, rows: &[SortedRow<'_>]) -> Result<bool, RowStoreError> {
        let mut by_tree: BTreeMap<TreeId, Vec<_>> = BTreeMap::new();
        for index in split_by_index(rows) {
            by_tree.entry(self.store.tree_id_of(index[0].0)).or_default().push(index);
        }
        let (failed, mut value) = (self.store.store_error("change"), BytesMut::new());
        for indexes in by_tree.into_values() {
            let tree = self.store.with_tree_of(indexes[0][0].0, Clone::clone);
            let rows = indexes.into_iter().flatten();
            let row_bytes = |(key, version): &SortedRow<'_>| {
                stored_row_bytes(
                    key.len(),
                    version.and_then(|it| it.value.as_ref()).map_or(0, |it| it.len() as u64),
                )
            };
            let is_written = self.store.ingest(&tree, rows.clone().map(row_bytes).sum(), |write| {
                for row @ (key, version) in rows {
                    let Some(version) = version else {
                        write(key, None).map_err(&failed)?;
                        continue;
                    };
                    value.clear();
                    version.put(&mut WireWriter::new(&mut value));
                    if !self.write_or_quarantine(version.ver.txn, key, || write(key, Some(&value)))? {
                        return Ok(false);
                    }
                    self.store.budget.record_written(row_bytes(row));
                }
                Ok(true)
            })?;
            if !is_written {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Writes one row to an SSTable being ingested. If fjall panics on the row, as it would on every storage
    /// node, quarantines the row and returns false. The SSTable must then be restarted. The LSM tree is
    /// unaffected, because ingestion changes nothing until it finishes.
    fn write_or_quarantine(
        &self,
        by: TxnId,
        key: &Key,
        write: impl FnOnce() -> fjall::Result<()>,
    ) -> Result<bool, RowStoreError> {
        match catch_unwind(AssertUnwindSafe(write)) {
            Ok(written) => written.map(|()| true).map_err(self.store.store_error("change")),
            Err(_) if self.store.quarantine().add_failed_write(by, key) => Ok(false),
            Err(panic) => resume_unwind(panic),
        }
    }

    /// Durably stores `reached`, the version vector up to which data may be on disk. It must be stored before
    /// that data, so that after a crash the rows are not assumed to be older than they are.
    fn persist_max_written_position(&self) -> Result<(), RowStoreError> {
        self.store
            .meta
            .insert(META_REACHED, &encode(&self.reached)[..])
            .map_err(self.store.store_error("change"))?;
        self.store.sync()
    }

    pub(super) fn read_latest(&self, key: &Key) -> Result<Option<RowVersion>, RowStoreError> {
        self.store.with_tree_of(key, |tree| self.store.get(tree, key, "row"))
    }
}

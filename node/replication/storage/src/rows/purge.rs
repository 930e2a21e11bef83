//! The row writer's part in purging (`docs/rfcs/0016-purge.md`): the purge stage, the horizon and the garbage
//! estimate.
//!
//! Invariants:
//! - The horizon is durable before anything below it is removed.
//! - The horizon never exceeds the durable applied vector, so replaying the accept log cannot resurrect a
//!   deleted row.
//! - No snapshot older than the horizon is read.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use fjall::{AbstractTree, Keyspace, OwnedWriteBatch};
use node_core::ids::{Key, KeyVersion, VersionVector};
use node_core::purge::PurgeStage;
use node_core::wire::RowVersion;

use super::compaction_filter::{ANCHOR_KEY, is_garbage};
use super::ingestion::WriteEntry;
use super::memtable::MemtableData;
use super::trees::{DroppedRange, IndexId};
use super::{
    META_COMPLETE_FROM, META_DROPPING, META_FORMAT, META_GARBAGE, META_INDEX_GARBAGE, META_PURGED, RowStore,
    RowStoreError, RowWriter, TreeId, encode,
};
use crate::format_versions::{self, DEAD_RANGES_ROWS_FORMAT, PURGED_ROWS_FORMAT};

/// Approximate size of a stored tombstone, excluding its key.
pub(super) const TOMBSTONE_BYTES: usize = 24;
/// Number of deleted rows that are sampled to estimate how many bytes a flush deletes in a tree. Sampling stops earlier
/// once the samples total [`SAMPLED_BYTES_MAX`].
const SAMPLES: usize = 64;
const SAMPLED_BYTES_MAX: u64 = 16 << 20;
/// A key range is not searched for live rows if the SSTables that overlap it exceed this size, because no
/// transactions are applied during the search.
const SEARCHED_BYTES_MAX: u64 = 256 << 20;

/// An estimate of the bytes of deleted rows in each tree.
#[derive(Default)]
pub(super) struct GarbageEstimate {
    /// Sizes of deleted rows that cannot be purged yet, oldest first. Each becomes purgeable once the purge
    /// horizon covers its version vector.
    pending: VecDeque<(VersionVector, TreeId, u64)>,
    /// Bytes of rows deleted before the purge horizon, which a compaction would remove.
    purgeable: BTreeMap<TreeId, u64>,
}

impl GarbageEstimate {
    /// Reads the stored estimate, all of which is purgeable from `durable` on.
    pub(super) fn load(store: &RowStore, durable: &VersionVector) -> Result<GarbageEstimate, RowStoreError> {
        let mut garbage = GarbageEstimate::default();
        garbage.add(durable, None, store.read_meta(META_GARBAGE, "amount of garbage")?);
        for (index, bytes) in
            store.read_meta::<Vec<(IndexId, u64)>>(META_INDEX_GARBAGE, "amount of garbage")?
        {
            garbage.add(durable, Some(index), bytes);
        }
        garbage.retain_trees(|index| store.tree(Some(index)).is_some());
        Ok(garbage)
    }
    pub(super) fn store(&self, batch: &mut OwnedWriteBatch, meta: &Keyspace) {
        let mut totals = self.purgeable.clone();
        self.pending.iter().for_each(|(_, tree, bytes)| *totals.entry(*tree).or_default() += bytes);
        batch.insert(meta, META_GARBAGE, &encode(&totals.remove(&None).unwrap_or(0))[..]);
        let of_indexes: Vec<_> =
            totals.into_iter().filter_map(|(tree, bytes)| Some((tree?, bytes))).collect();
        batch.insert(meta, META_INDEX_GARBAGE, &encode(&of_indexes)[..]);
    }
    pub(super) fn add(&mut self, at: &VersionVector, tree: TreeId, bytes: u64) {
        if bytes > 0 {
            self.pending.push_back((at.clone(), tree, bytes));
        }
    }
    pub(super) fn purgeable(&self, tree: TreeId) -> u64 {
        self.purgeable.get(&tree).copied().unwrap_or(0)
    }
    pub(super) fn remove(&mut self, tree: TreeId, bytes: u64) {
        self.purgeable.entry(tree).and_modify(|left| *left = left.saturating_sub(bytes));
    }
    /// Forgets the purgeable garbage of the indexes that no longer have a tree.
    pub(super) fn retain_trees(&mut self, has_tree: impl Fn(IndexId) -> bool) {
        self.purgeable.retain(|tree, _| tree.is_none_or(&has_tree));
        // The rest still makes the horizon advance.
        self.pending.iter_mut().for_each(|(_, tree, _)| *tree = tree.filter(|index| has_tree(*index)));
    }
}

impl RowStore {
    pub(crate) fn purge_stage(&self) -> PurgeStage {
        *self.purged.stage.read()
    }
    /// Returns the purge horizon: the version vector up to which tombstones may have been removed.
    pub(crate) fn horizon(&self) -> VersionVector {
        self.purged.tombstones.read().clone()
    }
    /// Loads the purge stage and horizon from the metadata. `format` is the row store's format version.
    pub(super) fn load_purge_state(&self, format: u32) -> Result<(), RowStoreError> {
        let horizon: Option<VersionVector> = self.get(&self.meta, META_PURGED, "purge horizon")?;
        *self.purged.stage.write() = match horizon {
            Some(_) => PurgeStage::Active,
            None if format >= PURGED_ROWS_FORMAT => PurgeStage::Prepared,
            None => PurgeStage::Inactive,
        };
        let horizon = horizon.unwrap_or_default();
        self.memtable.advance_complete_from(&horizon);
        self.memtable.set_range_being_dropped(self.get(&self.meta, META_DROPPING, "dropped range")?);
        if format >= DEAD_RANGES_ROWS_FORMAT {
            *self.purged.dead_ranges.write() = self.read_dead_ranges(&horizon)?.into();
        }
        *self.purged.tombstones.write() = horizon;
        Ok(())
    }
    /// Estimates how many bytes of each tree become garbage through the deletions and markers in a memtable.
    pub(super) fn estimate_deleted_bytes(
        &self,
        table: &MemtableData,
    ) -> Result<BTreeMap<TreeId, u64>, RowStoreError> {
        let mut deleted: BTreeMap<TreeId, Vec<&Key>> = BTreeMap::new();
        for (key, _) in table.rows().filter(|(_, chain)| chain[0].value.is_none()).take(table.deleted_rows())
        {
            deleted.entry(self.tree_id_of(key)).or_default().push(key);
        }
        let mut garbage = BTreeMap::new();
        for (tree, keys) in deleted {
            let (mut samples, mut bytes) = (0, 0);
            for key in keys.iter().step_by(keys.len().div_ceil(SAMPLES)) {
                let stored =
                    self.with_tree_of(key, |tree| tree.size_of(key)).map_err(self.store_error("read"))?;
                bytes += stored.map_or(0, |size| key.len() as u64 + u64::from(size));
                bytes += (key.len() + TOMBSTONE_BYTES) as u64;
                samples += 1;
                if bytes >= SAMPLED_BYTES_MAX {
                    break;
                }
            }
            garbage.insert(tree, bytes / samples * keys.len() as u64);
        }
        self.estimate_dead_bytes(table, &mut garbage)?;
        Ok(garbage)
    }
    /// Deletes those of a tree's `rows` that `is_deleted` selects by key and value.
    pub(super) fn delete_rows(
        &self,
        tree: &Keyspace,
        rows: fjall::Iter,
        is_deleted: impl Fn(&[u8], &[u8]) -> bool,
    ) -> Result<(), RowStoreError> {
        let fill = |write: &mut WriteEntry<'_>| {
            for guard in rows {
                let (key, value) = guard.into_inner().map_err(self.store_error("read"))?;
                if is_deleted(&key, &value) {
                    write(&key, None).map_err(self.store_error("change"))?;
                }
            }
            Ok(true)
        };
        self.ingest(tree, 0, fill).map(drop)
    }
}

impl RowWriter {
    pub(crate) fn purge_stage(&self) -> PurgeStage {
        self.store.purge_stage()
    }

    /// Durably advances the row store to `stage`, one of the steps by which tombstone purging is enabled.
    pub(crate) fn advance_purge_stage(&mut self, stage: PurgeStage) -> Result<(), RowStoreError> {
        if stage <= self.purge_stage() {
            return Ok(());
        }
        let mut batch = self.store.db.batch();
        batch.insert(&self.store.meta, META_FORMAT, &encode(&PURGED_ROWS_FORMAT)[..]);
        if stage == PurgeStage::Active {
            // Deletions were not counted before purging became active, so assume that everything may be
            // garbage.
            self.garbage.add(&self.durable, None, self.store.latest.disk_space());
            self.garbage.store(&mut batch, &self.store.meta);
            batch.insert(&self.store.meta, META_PURGED, &encode(&VersionVector::new())[..]);
        }
        batch.commit().map_err(self.store.store_error("change"))?;
        self.store.sync()?;
        *self.store.purged.stage.write() = stage;
        self.update_format_file(PURGED_ROWS_FORMAT);
        Ok(())
    }

    pub(super) fn update_format_file(&self, format: u32) {
        if let Err(error) = format_versions::write_rows_format(&self.store.path, format) {
            tracing::warn!(%error, "failed to update the file that records the data format version; retrying at the next start");
        }
    }

    /// Raises the purge horizon towards `low`, the oldest snapshot still in use, if that allows any deleted
    /// rows to be purged.
    pub(crate) fn purge_up_to(&mut self, low: &VersionVector) -> Result<(), RowStoreError> {
        let horizon = low.meet(&self.durable);
        let useful = self.garbage.pending.front().is_some_and(|(at, ..)| horizon.covers(at));
        if useful && !self.store.memtable.is_copying() { self.raise_horizon(&horizon) } else { Ok(()) }
    }

    /// Durably raises the purge horizon to the version vector `to`. All transactions up to `to` must already
    /// be durable in the row store.
    pub(super) fn raise_horizon(&mut self, to: &VersionVector) -> Result<(), RowStoreError> {
        if self.purge_stage() != PurgeStage::Active {
            return Ok(());
        }
        assert!(
            self.durable.covers(to),
            "cannot purge up to {to}: the row store is durable only up to {}",
            self.durable
        );
        let mut horizon = self.store.horizon();
        if horizon.is_empty() {
            self.write_anchor_key()?;
        }
        horizon.join(to);
        self.store.memtable.advance_complete_from(&horizon);
        let mut batch = self.store.db.batch();
        let dead = self.store.read_dead_ranges(&horizon)?;
        let is_new_format =
            !dead.is_empty() && self.store.read_meta::<u32>(META_FORMAT, "format")? < DEAD_RANGES_ROWS_FORMAT;
        if is_new_format {
            batch.insert(&self.store.meta, META_FORMAT, &encode(&DEAD_RANGES_ROWS_FORMAT)[..]);
        }
        batch.insert(&self.store.meta, META_PURGED, &encode(&horizon)[..]);
        batch.insert(&self.store.meta, META_COMPLETE_FROM, &encode(&self.store.memtable.complete_from())[..]);
        batch.commit().map_err(self.store.store_error("change"))?;
        self.store.sync()?;
        if is_new_format {
            self.update_format_file(DEAD_RANGES_ROWS_FORMAT);
        }
        *self.store.purged.dead_ranges.write() = dead.into();
        while let Some((_, tree, bytes)) = self.garbage.pending.pop_front_if(|(at, ..)| horizon.covers(at)) {
            *self.garbage.purgeable.entry(tree).or_default() += bytes;
        }
        *self.store.purged.tombstones.write() = horizon;
        Ok(())
    }

    /// Writes [`ANCHOR_KEY`] directly to an SSTable, so that fjall does not replay older journal entries and
    /// bring back purged rows.
    fn write_anchor_key(&self) -> Result<(), RowStoreError> {
        let tombstone = RowVersion { ver: KeyVersion::default(), value: None };
        let version = self.read_latest(&Key::from_static(ANCHOR_KEY))?.unwrap_or(tombstone);
        self.store.ingest_entries(&self.store.latest, vec![(ANCHOR_KEY.to_vec(), Some(encode(&version)))])
    }

    /// Estimates how many bytes of garbage the deletions in the memtable will create.
    pub(crate) fn unflushed_garbage(&self) -> Result<u64, RowStoreError> {
        let garbage =
            self.store.memtable.with_active_memtable(|table| self.store.estimate_deleted_bytes(table))?;
        Ok(garbage.values().sum())
    }

    /// Returns whether a tree's live rows take at most `bytes_max` bytes.
    pub(crate) fn live_rows_fit(&self, tree: TreeId, bytes_max: u64) -> Result<bool, RowStoreError> {
        self.store.tree(tree).map_or(Ok(false), |tree| self.live_rows_fit_within(tree.iter(), bytes_max))
    }

    fn live_rows_fit_within(&self, rows: fjall::Iter, bytes_max: u64) -> Result<bool, RowStoreError> {
        let (horizon, dead, mut bytes) = (self.store.horizon(), self.store.dead_ranges(), 0);
        for guard in rows {
            let (key, value) = guard.into_inner().map_err(self.store.store_error("read"))?;
            if !is_garbage(&key, &value, &horizon, &dead) {
                bytes += (key.len() + value.len()) as u64;
                if bytes > bytes_max {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns the key range of each of a tree's files. The oldest files, which hold most of the data, come last.
    pub(crate) fn file_ranges(&self, tree: TreeId) -> Vec<RangeInclusive<Key>> {
        let Some(version) = self.store.tree(tree).map(|it| it.tree.current_version()) else {
            return Vec::new();
        };
        let ranges = version.iter_tables().map(|table| &table.metadata.key_range);
        ranges.map(|range| Key::copy_from_slice(range.min())..=Key::copy_from_slice(range.max())).collect()
    }

    /// Deletes the SSTables within a key range if the range has no live rows. Unlike a compaction, this needs
    /// almost no free space.
    pub(crate) fn drop_range_if_all_garbage(
        &mut self,
        tree: TreeId,
        range: &RangeInclusive<Key>,
    ) -> Result<(), RowStoreError> {
        self.finish_range_drop()?;
        let Some(keyspace) = self.store.tree(tree) else { return Ok(()) };
        let (first, last) = (&range.start()[..], &range.end()[..]);
        let (mut overlapping, mut within) = (0, false);
        for table in keyspace.tree.current_version().iter_tables() {
            let (min, max) = (&table.metadata.key_range.min()[..], &table.metadata.key_range.max()[..]);
            within |= first <= min && max <= last;
            overlapping += if min <= last && first <= max { table.metadata.file_size } else { 0 };
        }
        if !within
            || overlapping > SEARCHED_BYTES_MAX
            || !self.live_rows_fit_within(keyspace.range(first..=last), 0)?
        {
            return Ok(());
        }
        self.drop_files(tree, range)?;
        self.finish_range_drop()
    }

    /// Deletes the SSTables that lie within a key range. This may remove a tombstone while the row that it
    /// hides survives in a file that extends beyond the range. The range is therefore recorded, and reads
    /// ignore the LSM tree within it until [`RowWriter::finish_range_drop`] has run.
    pub(super) fn drop_files(&self, tree: TreeId, range: &RangeInclusive<Key>) -> Result<(), RowStoreError> {
        let Some(keyspace) = self.store.tree(tree) else { return Ok(()) };
        let bounds = DroppedRange { tree, first: range.start().clone(), last: range.end().clone() };
        self.store
            .meta
            .insert(META_DROPPING, &encode(&bounds)[..])
            .map_err(self.store.store_error("change"))?;
        self.store.sync()?;
        self.store.memtable.set_range_being_dropped(Some(bounds));
        let dropped = keyspace.tree.drop_range(&range.start()[..]..=&range.end()[..]);
        dropped.map_err(|error| self.store.store_error("trim")(error.into()))
    }

    /// Deletes the rows that reappeared because [`RowWriter::drop_files`] removed their tombstones. Must run
    /// before any other row is written to the LSM tree.
    pub(super) fn finish_range_drop(&self) -> Result<(), RowStoreError> {
        let Some(DroppedRange { tree, first, last }) = self.store.memtable.dropping() else { return Ok(()) };
        let (horizon, dead, failed) =
            (self.store.horizon(), self.store.dead_ranges(), self.store.store_error("change"));
        if let Some(tree) = self.store.tree(tree) {
            let rows = tree.range(&first[..]..=&last[..]);
            self.store.delete_rows(&tree, rows, |key, value| !is_garbage(key, value, &horizon, &dead))?;
        }
        self.store.meta.remove(META_DROPPING).map_err(&failed)?;
        self.store.sync()?;
        self.store.memtable.set_range_being_dropped(None);
        Ok(())
    }
}

//! Replaces rows with those of other storage nodes: all of them for a new disk, or single ones for the scrubber.

use std::collections::BTreeMap;

use fjall::UserKey;
use node_core::ids::{Height, KeyVersion, TxnId, VersionVector};
use node_core::purge::PurgeStage;
use node_core::wire::{RowVersion, RowVersions};

use super::{HistoryBatch, RowRepair, RowWriter};
use crate::format_versions::{PURGED_ROWS_FORMAT, UNPURGED_ROWS_FORMAT};
use crate::rows::purge::GarbageEstimate;
use crate::rows::{
    META_APPLIED, META_COMPLETE_FROM, META_FORMAT, META_PURGED, META_RETAINED_FROM, RowStoreError,
    VALUE_HEADER_BYTES_MAX, decode, encode, keys,
};

impl RowWriter {
    /// Discards all data in order to copy all rows from another storage node, as of the version vector `base`
    /// or later.
    pub(crate) fn begin_copy(&mut self, base: &VersionVector) -> Result<(), RowStoreError> {
        self.await_compaction()?;
        // Suspend purging until the copy is complete, because a copied row may be older than a local
        // tombstone.
        *self.store.purged.tombstones.write() = VersionVector::new();
        *self.store.purged.dead_ranges.write() = Default::default();
        *self.store.purged.records.write() = base.clone();
        *self.store.purged.unstored_history.write() = VersionVector::new();
        (self.garbage, self.deferred) = (GarbageEstimate::default(), None);
        for keyspace in [&self.store.latest, &self.store.history, &self.store.txns, &self.store.meta] {
            keyspace.clear().map_err(self.store.store_error("clear"))?;
        }
        self.store.index_trees.write().clear();
        self.empty_unused_keyspaces()?;
        self.shared_indexes.forget_sizes();
        self.superseded.clear();
        self.retained.clear();
        self.retained_bytes = 0;
        // This node has no transaction records from before `base`.
        self.retained_from = base.iter().collect();
        let mut batch = self.store.db.batch();
        let format = if self.purge_stage() == PurgeStage::Inactive {
            UNPURGED_ROWS_FORMAT
        } else {
            PURGED_ROWS_FORMAT
        };
        batch.insert(&self.store.meta, META_FORMAT, &encode(&format)[..]);
        if self.purge_stage() == PurgeStage::Active {
            batch.insert(&self.store.meta, META_PURGED, &encode(&VersionVector::new())[..]);
        }
        batch.insert(&self.store.meta, META_APPLIED, &encode(base)[..]);
        batch.insert(&self.store.meta, META_RETAINED_FROM, &encode(&self.retained_from)[..]);
        batch.commit().map_err(self.store.store_error("change"))?;
        self.store.memtable.reset(base.clone(), VersionVector::new(), self.retained_from.clone());
        self.claim_memtable_space();
        self.store.memtable.set_copying(true);
        self.store.quarantine().reset(Vec::new());
        self.quarantine = 0;
        (self.applied, self.durable, self.reached) = (base.clone(), base.clone(), base.clone());
        self.dirty = true;
        // The copy may need the space of the discarded rows.
        self.delete_unused_files()
    }

    /// Finishes copying all rows from another storage node and makes them durable. Snapshots older than
    /// `reach`, the version vector that the copy covers, cannot be read on this node.
    pub(crate) fn finish_copy(&mut self, reach: &VersionVector) -> Result<(), RowStoreError> {
        self.store.memtable.advance_complete_from(reach);
        let complete = encode(&self.store.memtable.complete_from());
        self.store
            .meta
            .insert(META_COMPLETE_FROM, &complete[..])
            .map_err(self.store.store_error("change"))?;
        self.dirty = true;
        self.persist()?;
        // Raise the purge horizon, because the copied rows lack the tombstones that the source nodes had
        // purged.
        self.raise_horizon(&self.durable.clone())?;
        self.store.memtable.set_copying(false);
        Ok(())
    }

    /// Inserts copied rows, given in key order. Stores the newest version of each, unless a newer one is
    /// already present.
    pub(crate) fn insert_copied_rows(&mut self, rows: &[RowVersions]) -> Result<(), RowStoreError> {
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return Ok(()) };
        self.separate_large_indexes(
            &rows.iter().map(|row| (&row.key, row.versions.first())).collect::<Vec<_>>(),
        )?;
        // Few of the copied keys exist locally, so one range scan is cheaper than a lookup per row.
        let mut here = self.store.stored_rows(&first.key, Some(&[&last.key[..], &[0]].concat().into()));
        let mut next_here = || -> Result<Option<(UserKey, Height)>, RowStoreError> {
            let Some((key, value)) = here.next_row().map_err(self.store.store_error("read"))? else {
                return Ok(None);
            };
            let ver: KeyVersion = decode("row version", &value[..value.len().min(VALUE_HEADER_BYTES_MAX)])?;
            Ok(Some((key, ver.height)))
        };
        let (mut have, can_journal) = (next_here()?, self.store.can_write_through_journal());
        let (mut batch, mut sorted) = (self.store.db.batch(), Vec::new());
        for row in rows {
            let Some(newest) = row.versions.first() else { continue };
            while have.as_ref().is_some_and(|(key, _)| key[..] < row.key[..]) {
                have = next_here()?;
            }
            let newer =
                |(key, height): &(UserKey, Height)| key[..] == row.key[..] && *height >= newest.ver.height;
            match self.store.tree_id_of(&row.key) {
                _ if have.as_ref().is_some_and(newer) => {}
                None if can_journal => batch.insert(&self.store.latest, &row.key[..], &encode(newest)[..]),
                Some(_) | None => sorted.push((&row.key, Some(newest))),
            }
        }
        batch.commit().map_err(self.store.store_error("change"))?;
        self.write_storable_rows(sorted)?;
        self.dirty = true;
        Ok(())
    }

    /// Durably replaces rows that differ from those of the majority of storage nodes, and returns how many
    /// were replaced. If a row has changed since the comparison, only the incorrect old version is replaced.
    pub(crate) fn repair(&mut self, fixes: &[RowRepair]) -> Result<usize, RowStoreError> {
        // Flush first, so that only the LSM tree has to be checked.
        self.persist()?;
        let mut batch = HistoryBatch::default();
        let (mut count, mut replaced) = (0, BTreeMap::new());
        for fix in fixes {
            let current = self.read_latest(&fix.key)?;
            // A node that purges tombstones compares only live rows with its peers, so an incorrect tombstone
            // appears as a missing row. A tombstone newer than the expected version is a later deletion, and
            // is correct.
            let hidden = |current: &RowVersion| {
                let older =
                    fix.expected.as_ref().is_some_and(|expected| current.ver.height <= expected.ver.height);
                self.purge_stage() == PurgeStage::Active
                    && fix.found.is_none()
                    && current.value.is_none()
                    && older
            };
            if current == fix.found || current.as_ref().is_some_and(hidden) {
                replaced.insert(&fix.key, fix.expected.as_ref());
                count += 1;
            } else if let (Some(found), Some(expected)) = (&fix.found, &fix.expected) {
                let key = keys::history_key(&fix.key, found.ver.height);
                let old: Option<(TxnId, RowVersion)> =
                    self.store.get(&self.store.history, &key, "old row")?;
                if let Some((by, version)) = old
                    && version == *found
                    && found.ver.height == expected.ver.height
                {
                    batch.add(&fix.key, expected, by);
                    count += 1;
                }
            }
        }
        self.store.ingest_entries(&self.store.history, batch.entries)?;
        if replaced.values().any(Option::is_none) {
            // A row that the peers lack may have a tombstone that they did not send, so raise the purge
            // horizon as if that tombstone had been purged.
            self.raise_horizon(&self.durable.clone())?;
        }
        // Write directly to an SSTable, because fjall could replay journal entries after a restart and bring
        // back purged rows. See `compaction_filter::ANCHOR_KEY`.
        self.write_storable_rows(replaced.into_iter().collect())?;
        Ok(count)
    }
}

//! Gives an index its own LSM tree when it grows, and takes the tree away when the index is dropped or has shrunk
//! (RFC 28). Each storage node decides that on its own.
//!
//! A keyspace is emptied and used again, but never deleted. That respects the files which a scan or a base backup has
//! pinned. An index tree gets its rows only as finished SSTables, so fjall's journal has nothing to replay into it.

use std::collections::{HashMap, HashSet};

use fjall::{AbstractTree, Keyspace};
use node_core::purge::PurgeStage;

use super::trees::{IndexId, IndexTrees, KEYSPACE_PREFIX, SortedRow, split_by_index};
use super::{META_FORMAT, META_INDEX_TREES, RowStoreError, RowWriter, encode, version_bytes};
use crate::format_versions::ROWS_FORMAT;

/// An index gets its own tree at this size, and loses it when its files have less than [`SMALL_BYTES`].
pub(super) const LARGE_BYTES: u64 = 2 << 20;
const SMALL_BYTES: u64 = 128 << 10;
/// An index that gets this much in one flush is probably being loaded, and gets its tree before it has rows to move.
/// That applies only while there are few trees, so that most of them remain for indexes that are known to be large.
const GROWING_BYTES: u64 = 384 << 10;
const GROWING_TREES_MAX: usize = TREES_MAX / 8;
/// No transactions are applied while rows move, so a larger index stays in the shared tree.
const MOVED_BYTES_MAX: u64 = 64 << 20;
/// Every flush writes a file for each tree that has changed.
const TREES_MAX: usize = 256;
/// The counts of written bytes start again when there are this many.
const COUNTED_INDEXES_MAX: usize = 100_000;

/// What the writer knows about the indexes in the shared tree.
#[derive(Default)]
pub(super) struct SharedIndexes {
    /// Whether the row store may get the format with index trees.
    pub(super) may_separate: bool,
    /// The bytes that were written to each index since it was last measured.
    written: HashMap<IndexId, u64>,
    immovable: HashSet<IndexId>,
}

impl SharedIndexes {
    pub(super) fn forget_sizes(&mut self) {
        *self = SharedIndexes { may_separate: self.may_separate, ..SharedIndexes::default() };
    }
}

impl RowWriter {
    /// Allows index trees from now on.
    pub(crate) fn allow_index_trees(&mut self) {
        self.shared_indexes.may_separate = true;
    }

    /// Creates trees for the indexes that are large once these rows are written, or soon will be.
    pub(super) fn separate_large_indexes(&mut self, rows: &[SortedRow<'_>]) -> Result<(), RowStoreError> {
        if !self.shared_indexes.may_separate || self.purge_stage() != PurgeStage::Active {
            return Ok(());
        }
        if self.shared_indexes.written.len() >= COUNTED_INDEXES_MAX {
            self.shared_indexes.written.clear();
        }
        for rows in split_by_index(rows) {
            let bytes =
                rows.iter().map(|(key, version)| (key.len() + version.map_or(0, version_bytes)) as u64);
            if let Some(index) = IndexId::of(rows[0].0)
                && self.store.tree(Some(index)).is_none()
                && self.has_outgrown_shared_tree(index, bytes.sum())?
            {
                self.create_tree(index)?;
            }
        }
        Ok(())
    }

    fn has_outgrown_shared_tree(&mut self, index: IndexId, added_bytes: u64) -> Result<bool, RowStoreError> {
        let trees = self.store.index_trees.read().len();
        let is_growing = added_bytes >= GROWING_BYTES && trees < GROWING_TREES_MAX;
        let SharedIndexes { written, immovable, .. } = &mut self.shared_indexes;
        let count = written.entry(index).or_default();
        *count += added_bytes;
        if *count < LARGE_BYTES && !is_growing {
            return Ok(false);
        }
        written.remove(&index);
        let (start, end) = index.bounds();
        if immovable.contains(&index) || trees >= TREES_MAX || self.store.dead_ranges().contains(&start) {
            return Ok(false);
        }
        let Some(stored) = self.store.measure_shared_rows(&start, &end, MOVED_BYTES_MAX)? else {
            immovable.insert(index);
            return Ok(false);
        };
        let headroom = self.store.budget.measure();
        let has_space = headroom.available > 2 * stored + headroom.deletion_floor();
        Ok((is_growing || stored + added_bytes >= LARGE_BYTES) && has_space)
    }

    pub(super) fn create_tree(&mut self, index: IndexId) -> Result<(), RowStoreError> {
        self.finish_range_drop()?;
        let keyspace = self.empty_keyspace()?;
        self.store.sync_keyspace_names()?;
        let moved_bytes = self.copy_rows(index, &self.store.latest, &keyspace)?;
        self.change_trees(|trees| _ = trees.insert(index, keyspace))?;
        self.delete_shared_rows(index)?;
        self.garbage.add(&self.durable, None, moved_bytes);
        Ok(())
    }

    /// Returns a keyspace that no index uses, and that has no files.
    fn empty_keyspace(&self) -> Result<Keyspace, RowStoreError> {
        match self.unused_keyspaces()?.into_iter().find(|keyspace| keyspace.tree.table_count() == 0) {
            Some(keyspace) => Ok(keyspace),
            None => {
                self.store.index_keyspace(&format!("{KEYSPACE_PREFIX}{}", self.store.db.keyspace_count()))
            }
        }
    }

    fn unused_keyspaces(&self) -> Result<Vec<Keyspace>, RowStoreError> {
        let (mut keyspaces, trees) = (self.store.index_keyspaces()?, self.store.index_trees.read());
        keyspaces.retain(|keyspace| trees.values().all(|used| used.id() != keyspace.id()));
        Ok(keyspaces)
    }

    /// Copies an index's rows and returns their size.
    fn copy_rows(&self, index: IndexId, from: &Keyspace, to: &Keyspace) -> Result<u64, RowStoreError> {
        let ((start, end), mut bytes) = (index.bounds(), 0);
        self.store.ingest(to, 0, |write| {
            for guard in from.range(&start[..]..&end[..]) {
                let (key, value) = guard.into_inner().map_err(self.store.store_error("read"))?;
                bytes += (key.len() + value.len()) as u64;
                write(&key, Some(&value)).map_err(self.store.store_error("change"))?;
            }
            Ok(true)
        })?;
        Ok(bytes)
    }

    /// Deletes the rows that the shared tree has of an index with its own tree.
    fn delete_shared_rows(&self, index: IndexId) -> Result<(), RowStoreError> {
        let (start, end) = index.bounds();
        self.store.delete_rows(&self.store.latest, self.store.latest.range(&start[..]..&end[..]), |_, _| true)
    }

    /// Durably changes the map of trees, and then lets the readers use it.
    fn change_trees(&mut self, change: impl FnOnce(&mut IndexTrees)) -> Result<(), RowStoreError> {
        let mut trees = self.store.index_trees.read().clone();
        change(&mut trees);
        let names: Vec<_> =
            trees.iter().map(|(index, keyspace)| (*index, keyspace.name().to_string())).collect();
        let mut batch = self.store.db.batch();
        batch.insert(&self.store.meta, META_INDEX_TREES, &encode(&names)[..]);
        batch.insert(&self.store.meta, META_FORMAT, &encode(&ROWS_FORMAT)[..]);
        batch.commit().map_err(self.store.store_error("change"))?;
        self.store.sync()?;
        self.update_format_file(ROWS_FORMAT);
        self.garbage.retain_trees(|index| trees.contains_key(&index));
        *self.store.index_trees.write() = trees;
        Ok(())
    }

    /// Deletes the files of dropped indexes, and moves the rows of small trees back to the shared tree. No full
    /// compaction may be running.
    pub(crate) fn release_trees(&mut self) -> Result<(), RowStoreError> {
        let (dead, trees) = (self.store.dead_ranges(), self.store.index_trees.read().clone());
        let mut released = Vec::new();
        for (index, keyspace) in trees {
            if dead.contains_prefix(&index.bounds().0) {
                released.push(index);
            } else if keyspace.disk_space() < SMALL_BYTES {
                self.finish_range_drop()?;
                // A crash may have left the rows that were moved out, and some of them may have been purged since.
                self.delete_shared_rows(index)?;
                self.copy_rows(index, &keyspace, &self.store.latest)?;
                released.push(index);
            }
        }
        if !released.is_empty() {
            self.finish_range_drop()?;
            self.change_trees(|trees| trees.retain(|index, _| !released.contains(index)))?;
        }
        self.empty_unused_keyspaces()
    }

    pub(super) fn empty_unused_keyspaces(&self) -> Result<(), RowStoreError> {
        for keyspace in self.unused_keyspaces()?.iter().filter(|keyspace| keyspace.tree.table_count() > 0) {
            keyspace
                .tree
                .drop_range::<&[u8], _>(..)
                .map_err(|error| self.store.store_error("trim")(error.into()))?;
        }
        Ok(())
    }
}

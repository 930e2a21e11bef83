//! Finds the row store's dead key ranges ([`node_core::dead_ranges`]), estimates their size and deletes their files.
//!
//! Invariant: a range is published before any of its rows is removed. A reader that fetches the ranges after it has
//! started a scan therefore knows every range in which that scan may miss rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use fjall::AbstractTree;
use node_core::dead_ranges::{DeadRanges, MARKER_PREFIX, marked_range};
use node_core::ids::{Key, VersionVector};

use super::memtable::MemtableData;
use super::{RowStore, RowStoreError, RowWriter, TreeId, decode, version_bytes};

/// A range is measured row by row up to this size. A larger one counts as all files that overlap it.
const MEASURED_BYTES_MAX: u64 = 2 << 20;

impl RowStore {
    /// Returns the ranges whose rows may have been removed.
    pub(super) fn dead_ranges(&self) -> Arc<DeadRanges> {
        self.purged.dead_ranges.read().clone()
    }

    /// Starts a scan, and returns it with the ranges that were dead at that time. A range that dies later may still be
    /// alive in the scan's snapshot.
    pub(super) fn with_stable_dead_ranges<T>(
        &self,
        mut start_scan: impl FnMut() -> Result<T, RowStoreError>,
    ) -> Result<(T, Arc<DeadRanges>), RowStoreError> {
        loop {
            let dead = self.dead_ranges();
            let scan = start_scan()?;
            if dead == self.dead_ranges() {
                return Ok((scan, dead));
            }
        }
    }

    /// Reads the markers that a horizon covers. They are in the LSM tree, because a horizon is durable.
    pub(super) fn read_dead_ranges(&self, horizon: &VersionVector) -> Result<DeadRanges, RowStoreError> {
        let mut dead = DeadRanges::default();
        for guard in self.latest.prefix(MARKER_PREFIX) {
            let (key, value) = guard.into_inner().map_err(self.store_error("read"))?;
            dead.add_if_purgeable(&key, &decode("row", &value)?, horizon);
        }
        Ok(dead)
    }

    /// Adds to `garbage` how many bytes of each tree become garbage through the markers in a memtable.
    pub(super) fn estimate_dead_bytes(
        &self,
        table: &MemtableData,
        garbage: &mut BTreeMap<TreeId, u64>,
    ) -> Result<(), RowStoreError> {
        let (mut dead, mut stored) = (DeadRanges::default(), 0);
        // Markers sort before the rows of all tables.
        for (key, chain) in table.rows() {
            if let Some((start, end)) = marked_range(key) {
                dead.add(key);
                stored += self.estimate_shared_bytes(&start, &end)?;
            } else if dead.contains(key) {
                *garbage.entry(self.tree_id_of(key)).or_default() +=
                    (key.len() + version_bytes(&chain[0])) as u64;
            } else if dead.is_empty() && key[..] > MARKER_PREFIX[..] {
                return Ok(());
            }
        }
        *garbage.entry(None).or_default() += stored.min(self.latest.disk_space());
        for (index, keyspace) in self.index_trees.read().iter() {
            if dead.contains_prefix(&index.bounds().0) {
                *garbage.entry(Some(*index)).or_default() += keyspace.disk_space();
            }
        }
        Ok(())
    }

    fn estimate_shared_bytes(&self, start: &Key, end: &Key) -> Result<u64, RowStoreError> {
        Ok(self.measure_shared_rows(start, end, MEASURED_BYTES_MAX)?.unwrap_or_else(|| {
            let version = self.latest.tree.current_version();
            let files = version.iter_tables().map(|table| &table.metadata);
            files
                .filter(|file| file.key_range.min()[..] < end[..] && start[..] <= file.key_range.max()[..])
                .map(|file| file.file_size)
                .sum()
        }))
    }

    /// Returns the size of the shared tree's rows in a range, or `None` if it exceeds `bytes_max`.
    pub(super) fn measure_shared_rows(
        &self,
        start: &Key,
        end: &Key,
        bytes_max: u64,
    ) -> Result<Option<u64>, RowStoreError> {
        let mut bytes = 0;
        for guard in self.latest.range(&start[..]..&end[..]) {
            let (key, value) = guard.into_inner().map_err(self.store_error("read"))?;
            bytes += (key.len() + value.len()) as u64;
            if bytes > bytes_max {
                return Ok(None);
            }
        }
        Ok(Some(bytes))
    }
}

impl RowWriter {
    /// Deletes the shared tree's SSTables that lie within a dead range. Unlike a compaction, this reads and writes no rows. An older
    /// version that reappears from another file is dead too.
    pub(crate) fn drop_dead_files(&mut self) -> Result<(), RowStoreError> {
        let (dead, tree) = (self.store.dead_ranges(), &self.store.latest.tree);
        for table in tree.current_version().iter_tables() {
            let (first, last) = (table.metadata.key_range.min(), table.metadata.key_range.max());
            if dead.covers(first, last) {
                tree.drop_range(&first[..]..=&last[..])
                    .map_err(|error| self.store.store_error("trim")(error.into()))?;
                self.garbage.remove(None, table.metadata.file_size);
            }
        }
        Ok(())
    }
}

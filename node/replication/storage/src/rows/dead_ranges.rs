//! Finds the row store's dead key ranges ([`node_core::dead_ranges`]), estimates their size and deletes their files.
//!
//! Invariant: a range is published before any of its rows is removed. A reader that fetches the ranges after it has
//! started a scan therefore knows every range in which that scan may miss rows.

use std::sync::Arc;

use fjall::AbstractTree;
use node_core::dead_ranges::{DeadRanges, MARKER_PREFIX, marked_range};
use node_core::ids::{Key, VersionVector};

use super::memtable::MemtableData;
use super::{RowStore, RowStoreError, RowWriter, decode, version_bytes};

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

    /// Estimates how many bytes become garbage through the markers in a memtable.
    pub(super) fn estimate_dead_bytes(&self, table: &MemtableData) -> Result<u64, RowStoreError> {
        let (mut dead, mut stored, mut unflushed) = (DeadRanges::default(), 0, 0);
        // Markers sort before the rows of all tables.
        for (key, chain) in table.rows() {
            if let Some((start, end)) = marked_range(key) {
                dead.add(key);
                stored += self.estimate_stored_bytes(&start, &end)?;
            } else if dead.contains(key) {
                unflushed += (key.len() + version_bytes(&chain[0])) as u64;
            } else if dead.is_empty() && key[..] > MARKER_PREFIX[..] {
                break;
            }
        }
        Ok(stored.min(self.latest.disk_space()) + unflushed)
    }

    fn estimate_stored_bytes(&self, start: &Key, end: &Key) -> Result<u64, RowStoreError> {
        let mut bytes = 0;
        for guard in self.latest.range(&start[..]..&end[..]) {
            let (key, value) = guard.into_inner().map_err(self.store_error("read"))?;
            bytes += (key.len() + value.len()) as u64;
            if bytes > MEASURED_BYTES_MAX {
                let version = self.latest.tree.current_version();
                let files = version.iter_tables().map(|table| &table.metadata);
                return Ok(files
                    .filter(|file| {
                        file.key_range.min()[..] < end[..] && start[..] <= file.key_range.max()[..]
                    })
                    .map(|file| file.file_size)
                    .sum());
            }
        }
        Ok(bytes)
    }
}

impl RowWriter {
    /// Deletes the SSTables that lie within a dead range. Unlike a compaction, this reads and writes no rows. An older
    /// version that reappears from another file is dead too.
    pub(crate) fn drop_dead_files(&mut self) -> Result<(), RowStoreError> {
        let (dead, tree) = (self.store.dead_ranges(), &self.store.latest.tree);
        for table in tree.current_version().iter_tables() {
            let (first, last) = (table.metadata.key_range.min(), table.metadata.key_range.max());
            if dead.covers(first, last) {
                tree.drop_range(&first[..]..=&last[..])
                    .map_err(|error| self.store.store_error("trim")(error.into()))?;
                self.garbage.purgeable = self.garbage.purgeable.saturating_sub(table.metadata.file_size);
            }
        }
        Ok(())
    }
}

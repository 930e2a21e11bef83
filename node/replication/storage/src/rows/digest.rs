//! Reads a key range as of a version vector and hashes it, so that storage nodes at different positions can
//! compare their rows.

use node_core::ids::{Height, Key, VersionVector};
use node_core::purge::PurgeStage;
use node_core::wire::{BlockRequest, RowBlock, RowVersions};
use xxhash_rust::xxh3::Xxh3Default;

use super::{RowStore, RowStoreError, encode, row_bytes};

/// A 128-bit hash, as two halves.
pub(crate) type RangeDigest = (u64, u64);

/// Hashes a list of rows.
pub(crate) fn digest(rows: &[RowVersions]) -> RangeDigest {
    let mut hasher = Xxh3Default::new();
    for row in rows {
        hasher.update(&encode(row));
    }
    let digest = hasher.digest128();
    ((digest >> 64) as u64, digest as u64)
}

impl RowStore {
    /// Reads about `bytes_max` of the newest rows from `start` on. Each node removes dead ranges on its own schedule, so
    /// the block lies between two of them.
    pub(crate) fn read_block_to_compare(
        &self,
        start: &Key,
        bytes_max: u32,
    ) -> Result<RowBlock, RowStoreError> {
        loop {
            let (start, end) = self.dead_ranges().next_live_range(start);
            let block = self.read_block(&BlockRequest {
                start,
                end,
                bytes_max,
                newest: true,
                ..BlockRequest::default()
            })?;
            if !self.dead_ranges().overlaps(&block.start, block.end.as_ref()) {
                return Ok(block);
            }
        }
    }

    /// Returns the rows from `start` to `end` as of the version vector `at`, stopping once they exceed
    /// `bytes_max`. Returns `None` if this node has not reached `at` yet, or has removed the row versions
    /// that `at` needs. If `live` is set, tombstones are omitted; a node that purges tombstones requires it.
    pub(crate) fn read_range_at(
        &self,
        start: &Key,
        end: Option<&Key>,
        at: &VersionVector,
        bytes_max: usize,
        live: bool,
    ) -> Result<Option<Vec<RowVersions>>, RowStoreError> {
        // Do not limit the scan: the memtable holds little of such a range, and the result is limited below.
        let mut scan = self.scan((start, end), false, usize::MAX)?;
        let (stage, complete) = (self.purge_stage(), at.covers(&scan.complete_from));
        if !scan.at.covers(at)
            || self.dead_ranges().overlaps(start, end)
            || stage == PurgeStage::Active && !live
            || stage != PurgeStage::Inactive && !complete
        {
            return Ok(None);
        }
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(next) = scan.next_row()? {
            let mut row = scan.load_versions(next, at)?;
            let visible = row.versions.iter().position(|version| at.sees(version.ver.txn));
            let Some(visible) = visible else {
                let oldest = row.versions.last().map_or(Height(0), |version| version.ver.height);
                if oldest > Height(1) && stage == PurgeStage::Inactive {
                    return Ok(None);
                }
                continue; // the row did not exist yet at `at`
            };
            if live && row.versions[visible].value.is_none() {
                continue;
            }
            row.versions = [row.versions.swap_remove(visible)].into();
            bytes += row_bytes(&row);
            rows.push(row);
            if bytes > bytes_max {
                break;
            }
        }
        Ok(Some(rows))
    }
}

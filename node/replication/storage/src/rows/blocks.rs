//! Reads blocks of rows for instances and peers.

use node_core::ids::Key;
use node_core::purge::{PurgeStage, is_purgeable};
use node_core::wire::{BlockRequest, BlockRowsBuilder, RowBlock};

use super::{RowStore, RowStoreError, row_bytes};

/// Maximum size of the rows that one read returns, regardless of the size requested.
const BLOCK_BYTES_MAX: usize = 8 << 20;

impl RowStore {
    /// Reads a block for each of the request's ranges, until the response is full.
    pub(crate) fn read_blocks(&self, request: &BlockRequest) -> Result<Vec<RowBlock>, RowStoreError> {
        let (mut blocks, mut total) = (Vec::new(), 0);
        for part in request.parts() {
            let (block, bytes) = self.read_block_with_size(&part)?;
            blocks.push(block);
            total += bytes;
            if total >= BLOCK_BYTES_MAX {
                break;
            }
        }
        Ok(blocks)
    }

    /// Reads a key range with every version that a snapshot at or after `request.from` may see. Once purging
    /// is active, rows that are deleted in all those snapshots are omitted, and so are dead ranges.
    pub(crate) fn read_block(&self, request: &BlockRequest) -> Result<RowBlock, RowStoreError> {
        self.read_block_with_size(request).map(|(block, _)| block)
    }

    fn read_block_with_size(&self, request: &BlockRequest) -> Result<(RowBlock, usize), RowStoreError> {
        let (mut start, mut end) = (request.start.clone(), request.end.clone());
        let limit = (request.bytes_max as usize).clamp(1, BLOCK_BYTES_MAX);
        let (mut scan, dead) =
            self.with_stable_dead_ranges(|| self.scan((&start, end.as_ref()), request.reverse, limit))?;
        let is_complete = match request.newest {
            true => scan.at.covers(&self.purged.unstored_history.read()),
            false => request.from.covers(&scan.complete_from),
        };
        if !is_complete {
            return Err(RowStoreError::SnapshotTooOld);
        }
        // Check whether purging is active only after starting the scan, so that the result accounts for any
        // tombstone that was purged before the scan could see it.
        let purged = self.purge_stage() == PurgeStage::Active;

        let oldest = if request.newest { scan.at.clone() } else { request.from.clone() };
        let packs_directly = !request.reverse && !dead.overlaps(&start, end.as_ref());
        let (mut rows, mut descending) = (BlockRowsBuilder::default(), Vec::new());
        let (mut bytes, mut last) = (0, Key::new());
        loop {
            while packs_directly
                && bytes < limit
                && let Some(size) = scan.pack_settled_row(&oldest, &mut rows)?
            {
                bytes += size;
            }
            let Some(found) = scan.next_row()? else { break };
            if bytes >= limit {
                // In a reverse scan, the last row visited is the first key that the block covers.
                scan.limit_key = Some(if request.reverse { last } else { found.key });
                break;
            }
            last = found.key.clone();
            if purged && is_purgeable(found.newest_version(), &oldest) || dead.contains(&found.key) {
                // Count one byte per skipped row, so that a read of a long deleted range still ends in
                // bounded time.
                bytes += 1;
                continue;
            }
            let row = match request.newest {
                true => found.into_newest(),
                false => scan.load_versions(found, &request.from)?,
            };
            bytes += row_bytes(&row);
            if request.reverse { descending.push(row) } else { rows.push(row) }
        }
        if let Some(border) = scan.limit_key {
            *(if request.reverse { &mut start } else { end.get_or_insert_default() }) = border;
        }
        descending.into_iter().rev().for_each(|row| rows.push(row));
        Ok((RowBlock { id: request.id, start, end, rows: rows.finish(), at: scan.at, purged }, bytes))
    }
}

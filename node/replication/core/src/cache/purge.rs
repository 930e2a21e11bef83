//! Removes deleted rows from the cache once every snapshot of the instance sees the deletion, so that scans do not visit
//! them. The cache does not wait for the storage nodes to purge the same rows ([`crate::purge`]).

use std::collections::BTreeMap;

use super::Cache;
use crate::ids::{Key, TxnId, VersionVector};

/// Maximum number of blocks purged per call, because the cache is locked meanwhile.
const PURGE_BATCH_BLOCKS: usize = 64;

/// The cached blocks that contain tombstones.
#[derive(Debug, Default)]
pub(super) struct TombstoneIndex {
    /// Maps a block's first key to one of the transactions that deleted a row in it.
    blocks: BTreeMap<Key, TxnId>,
    /// The oldest open snapshot at the time of the last complete purge. There is nothing to purge until it
    /// changes.
    completed_for: Option<VersionVector>,
}

impl TombstoneIndex {
    pub(super) fn track_block(&mut self, start: &Key, deleted_by: Option<TxnId>) {
        let Some(txn) = deleted_by else { return };
        if !self.blocks.contains_key(start) {
            self.blocks.insert(start.clone(), txn);
        }
        self.completed_for.take_if(|oldest| oldest.sees(txn));
    }
    pub(super) fn untrack_block(&mut self, start: &Key) {
        self.blocks.remove(start);
    }
}

impl Cache {
    /// Returns whether tombstone purging is enabled, so that a key absent from the cache may have existed
    /// before. If so, proposals must call [`crate::purge::use_purge_floor_as_base`].
    pub fn is_purging(&self) -> bool {
        self.tombstones.is_some()
    }

    /// Enables tombstone purging in the cache. Called once the storage nodes have started purging, and never
    /// undone.
    pub fn begin_purging(&mut self) {
        // Mark every existing block with the default transaction id. Every snapshot sees that id, so each
        // block is scanned for tombstones once.
        let all = || self.blocks.keys().map(|start| (start.clone(), TxnId::default())).collect();
        self.tombstones.get_or_insert_with(|| TombstoneIndex { blocks: all(), completed_for: None });
    }

    /// Returns whether [`Cache::purge`] may have work to do.
    pub fn may_purge(&self, oldest: &VersionVector) -> bool {
        self.tombstones
            .as_ref()
            .is_some_and(|it| !it.blocks.is_empty() && it.completed_for.as_ref() != Some(oldest))
    }

    /// Purges one batch of blocks. No snapshot older than `oldest` may be open or be taken later.
    pub fn purge(&mut self, oldest: &VersionVector) {
        let Some(tombstones) = &mut self.tombstones else { return };
        let due = tombstones.blocks.iter().filter(|(_, txn)| oldest.sees(**txn));
        let due: Vec<Key> = due.take(PURGE_BATCH_BLOCKS).map(|(start, _)| start.clone()).collect();
        tombstones.completed_for = (due.len() < PURGE_BATCH_BLOCKS).then(|| oldest.clone());
        for start in due {
            // The block may have been merged into its predecessor.
            let Some(mut block) = self.remove(&start) else { continue };
            block.purge(oldest);
            self.add(start.clone(), block);
            self.merge_with_next(&start);
            self.merge_with_previous(&start);
        }
    }
}

//! Removes deleted rows from the cache once every snapshot of the instance sees the deletion, so that scans do not visit
//! them. The cache does not wait for the storage nodes to purge the same rows ([`crate::purge`]).

use std::collections::BTreeMap;

use super::Cache;
use crate::ids::{Key, TxnId, Vector};

/// Blocks that one call purges: the cache is locked meanwhile.
const BLOCKS_AT_ONCE: usize = 64;

/// The blocks that have tombstones.
#[derive(Debug, Default)]
pub(super) struct Tombstones {
    /// By the block's first key: one of the transactions that deleted a row there.
    blocks: BTreeMap<Key, TxnId>,
    /// Nothing is left to purge while this is the oldest snapshot.
    done_for: Option<Vector>,
}

impl Tombstones {
    pub(super) fn note(&mut self, start: &Key, deleted_by: Option<TxnId>) {
        let Some(txn) = deleted_by else { return };
        if !self.blocks.contains_key(start) {
            self.blocks.insert(start.clone(), txn);
        }
        self.done_for.take_if(|oldest| oldest.sees(txn));
    }
    pub(super) fn forget(&mut self, start: &Key) {
        self.blocks.remove(start);
    }
}

impl Cache {
    /// Whether a key without a version may have had one. Proposals then need [`crate::purge::base_on_floor`].
    pub fn is_purging(&self) -> bool {
        self.tombstones.is_some()
    }

    /// The volume purges tombstones. It never stops doing so.
    pub fn begin_purging(&mut self) {
        // Every snapshot sees the default id, so each block is looked at once.
        let all = || self.blocks.keys().map(|start| (start.clone(), TxnId::default())).collect();
        self.tombstones.get_or_insert_with(|| Tombstones { blocks: all(), done_for: None });
    }

    /// Whether [`Cache::purge`] may have something to do.
    pub fn may_purge(&self, oldest: &Vector) -> bool {
        self.tombstones
            .as_ref()
            .is_some_and(|it| !it.blocks.is_empty() && it.done_for.as_ref() != Some(oldest))
    }

    /// Purges some of the blocks. No snapshot older than `oldest` is open or will be taken.
    pub fn purge(&mut self, oldest: &Vector) {
        let Some(tombstones) = &mut self.tombstones else { return };
        let due = tombstones.blocks.iter().filter(|(_, txn)| oldest.sees(**txn));
        let due: Vec<Key> = due.take(BLOCKS_AT_ONCE).map(|(start, _)| start.clone()).collect();
        tombstones.done_for = (due.len() < BLOCKS_AT_ONCE).then(|| oldest.clone());
        for start in due {
            // It may have been merged into the block before it.
            let Some(mut block) = self.remove(&start) else { continue };
            block.purge(oldest);
            self.add(start.clone(), block);
            self.merge_after(&start);
            if let Some(before) =
                self.blocks.range::<Key, _>(..&start).next_back().map(|(key, _)| key.clone())
            {
                self.merge_after(&before);
            }
        }
    }
}

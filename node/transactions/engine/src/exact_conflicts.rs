//! Decides whether another instance's commit really conflicts with a transaction that uses the lock server.
//!
//! With the default setting, any write into a locked range dooms a transaction. So does a large transaction
//! whose key ranges include a locked key. With the lock server, such commits are routine: a transaction locks
//! a range, and then waits for the holder of a row in that range. This module therefore reads the rows to
//! find out what the commit has changed. An error during such a read counts as a conflict.

use std::collections::HashSet;

use node_core::cache::ReadView;
use node_core::ids::{Height, Key, VersionVector};
use node_core::txn::Txn;
use node_store_api::row_store::StoreError;

use super::reads::{ReadAhead, ScanRequest, next_key};
use super::txn::EngineTxn;

/// A committed write of a key, or of unknown keys from `first` up to and including `last`.
#[derive(Debug)]
pub(super) struct WrittenSpan {
    pub(super) first: Key,
    pub(super) last: Key,
    may_insert: bool,
    may_delete: bool,
}

impl WrittenSpan {
    /// Returns the writes of a committed transaction.
    pub(super) fn all_of(txn: &Txn) -> impl Iterator<Item = WrittenSpan> {
        let keys = txn.writes.iter().map(|write| WrittenSpan {
            first: write.key.clone(),
            last: write.key.clone(),
            may_insert: write.value.is_some(),
            may_delete: write.value.is_none(),
        });
        keys.chain(txn.bulk.iter().flat_map(|bulk| &bulk.ranges).map(|range| WrittenSpan {
            first: range.first.clone(),
            last: range.last.clone(),
            may_insert: true,
            may_delete: true,
        }))
    }

    fn overlaps(&self, other: &WrittenSpan) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

impl EngineTxn {
    /// Returns whether one of the writes, which are in commit order, has inserted a key into a locked range.
    /// The snapshot `before` includes none of the writes.
    ///
    /// Updates and deletions do not count. The transaction locks each row that it finds in a range, and a
    /// later change of a locked row dooms the transaction anyway.
    pub(super) fn has_phantom(&self, writes: &[WrittenSpan], before: &VersionVector) -> bool {
        writes.iter().enumerate().filter(|(_, write)| write.may_insert).any(|(position, write)| {
            // If a key was deleted and inserted again, the transaction may have found it absent in between.
            writes[..position].iter().any(|earlier| earlier.may_delete && earlier.overlaps(write))
                || self.has_new_key(write, before).unwrap_or(true)
        })
    }

    fn has_new_key(&self, write: &WrittenSpan, before: &VersionVector) -> Result<bool, StoreError> {
        let Some((owner, _)) = &self.owner else { return Ok(false) };
        for (start, end) in
            self.engine.lock_manager.gap_locks_within(*owner, &write.first, &next_key(&write.last))
        {
            let old: HashSet<Key> = self.live_keys(&start, &end, ReadView::Snapshot(before))?.collect();
            if self.live_keys(&start, &end, ReadView::Newest)?.any(|key| !old.contains(&key)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn live_keys(
        &self,
        start: &Key,
        end: &Key,
        view: ReadView<'_>,
    ) -> Result<impl Iterator<Item = Key> + use<>, StoreError> {
        let request = ScanRequest { start, end: Some(end), reverse: false, limit: usize::MAX, view };
        let found = self.engine.read_range(self.read_context(), request, &mut ReadAhead::default())?;
        Ok(found.rows.into_iter().map(|(key, _)| key))
    }

    /// Returns the current version number of a locked key that a large transaction may have written, or
    /// `None` if the number is unknown.
    pub(super) fn current_height(&self, key: &Key) -> Option<Height> {
        match self.engine.read_point(self.read_context(), key, ReadView::Newest).ok()? {
            Some(version) => Some(version.ver.height),
            // The key may have been deleted and purged, unless the transaction has already found it absent.
            None => self.locked.get(key).filter(|held| !held.live).map(|held| held.height()),
        }
    }
}

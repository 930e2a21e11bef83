//! Finds out whether another instance's large commit conflicts with an open transaction.
//!
//! The feed summarizes a large commit by key ranges, which also contain keys that it has not written. A lock within
//! those ranges is therefore only a *suspect*. The transaction reads the suspects again, and is doomed if one has a
//! version that the snapshot from before the commit does not see. That snapshot also keeps the tombstones.
//!
//! A transaction with many locks would never finish if it repeated this for every commit of an import. Until it reads
//! something newer than the snapshot, it behaves as if those commits had not arrived, so the check can wait.

use std::collections::{BTreeMap, BTreeSet};

use node_core::cache::ReadView;
use node_core::ids::{Key, VersionVector};
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::txn::KeyRange;
use node_core::wire::RowVersion;
use node_store_api::keys::KEY_PREFIX_LEN;
use node_store_api::row_store::{ConflictKind, StoreError};

use super::cache_miss_fetch::HISTORY_GONE;
use super::conflicts::ConflictCause;
use super::lock_manager::LockedKeyChange;
use super::reads::{ReadAhead, ScanRequest, next_key};
use super::snapshots::OpenSnapshot;
use super::txn::EngineTxn;

/// A transaction with at most this many locked keys checks its suspects before its next write or locking read.
const PROMPT_CHECK_LOCKS_MAX: usize = 256;
/// The number of suspects that are read at a time.
pub(super) const BATCH_KEYS: usize = 256;

/// What large commits may have changed.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    /// For each index, one range that contains all written keys.
    spans: BTreeMap<Key, KeyRange>,
    /// The parts of the transaction's gap locks that may have been written, each with its exclusive end.
    pub(super) gaps: BTreeSet<(Key, Key)>,
}

impl Suspects {
    pub(super) fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    pub(super) fn add_range(&mut self, range: &KeyRange) {
        let index = &range.first[..range.first.len().min(KEY_PREFIX_LEN)];
        // Copy the keys, which would keep a network frame alive.
        match self.spans.get_mut(index) {
            Some(span) if range.first < span.first || range.last > span.last => {
                span.first = Key::copy_from_slice((&span.first).min(&range.first));
                span.last = Key::copy_from_slice((&span.last).max(&range.last));
            }
            Some(_) => {}
            None => {
                let (first, last) = (Key::copy_from_slice(&range.first), Key::copy_from_slice(&range.last));
                self.spans.insert(Key::copy_from_slice(index), KeyRange { first, last });
            }
        }
    }
}

/// The suspects that a transaction has yet to check.
#[derive(Debug)]
pub(super) struct UncheckedCommits {
    suspects: Suspects,
    /// A snapshot that includes none of the commits.
    pub(super) before: OpenSnapshot,
}

impl EngineTxn {
    /// Remembers suspects. Returns the snapshot `before` unless it is kept for them.
    pub(super) fn add_suspects(&mut self, suspects: Suspects, before: OpenSnapshot) -> Option<OpenSnapshot> {
        let Some(unchecked) = &mut self.unchecked else {
            self.unchecked = Some(UncheckedCommits { suspects, before });
            return None;
        };
        suspects.spans.values().for_each(|span| unchecked.suspects.add_range(span));
        unchecked.suspects.gaps.extend(suspects.gaps);
        Some(before)
    }

    /// Returns whether the transaction must check its suspects before it continues.
    pub(super) fn is_check_due(&self) -> bool {
        self.unchecked.as_ref().is_some_and(|unchecked| {
            self.locked.len() <= PROMPT_CHECK_LOCKS_MAX
                || !unchecked.before.vector.covers(&self.read_positions)
        })
    }

    /// Dooms the transaction if one of its suspects has changed. A failed read aborts it, because it may have conflicted.
    pub(super) fn check_suspects(&mut self) -> Result<(), StoreError> {
        let Some(UncheckedCommits { suspects, before }) = self.unchecked.take() else { return Ok(()) };
        let mut checked = match () {
            () if is_injected(InjectedBug::SummaryIgnored) => Ok(()),
            () if is_injected(InjectedBug::SummaryAborts) => Err(StoreError::conflict("a summary overlaps")),
            () => self.doom_if_changed(&suspects, &before.vector),
        };
        if self.engine.snapshots.has_expired(Some(&before)) {
            checked = Err(StoreError::conflict(HISTORY_GONE));
        }
        self.keep_snapshot_if_doomed(before);
        checked.map_err(|error| match error {
            StoreError::Conflict { .. } => self.abort(error),
            error => self.abort(StoreError::conflict(format!("cannot read the locked rows again: {error}"))),
        })
    }

    fn doom_if_changed(&mut self, suspects: &Suspects, before: &VersionVector) -> Result<(), StoreError> {
        let Some((owner, _)) = &self.owner else { return Ok(()) };
        let spans: Vec<KeyRange> = suspects.spans.values().cloned().collect();
        let mut keys = self.engine.lock_manager.keys_within(*owner, &spans);
        keys.retain(|key| {
            !self.locked.get(key).is_some_and(|held| held.follows_row) && !self.defer_parent_change(key)
        });
        keys.sort_unstable();
        let mut changes = Vec::new();
        for batch in keys.chunks(BATCH_KEYS) {
            self.engine.prefetch(self.read_context(), &mut batch.iter())?;
            for key in batch {
                let newest = self.engine.read_point(self.read_context(), key, ReadView::Newest)?;
                if let Some(RowVersion { ver, .. }) = newest.filter(|newest| !before.sees(newest.ver.txn)) {
                    changes.push(LockedKeyChange { key: key.clone(), ver, is_update: false });
                }
            }
        }
        self.doom_if_overwritten(changes);
        for (start, end) in suspects.gaps.iter().filter(|_| self.has_cluster_gap_locks()) {
            if let Some(cause) = self.find_phantom((start, end), before)? {
                self.doom(cause);
                return Ok(());
            }
        }
        if let Some(cause) = self.find_new_child(&spans, before)? {
            self.doom(cause);
        }
        Ok(())
    }

    /// Returns a write into a gap lock that conflicts with it.
    fn find_phantom(
        &self,
        range: (&Key, &Key),
        before: &VersionVector,
    ) -> Result<Option<ConflictCause>, StoreError> {
        self.find_newer_version(range, before, ConflictKind::Range, |key, newest| {
            if !self.options.cluster_row_locks && self.engine.other_writer(newest.ver.txn).is_some() {
                return Ok(true);
            }
            // As in `exact_conflicts`, only an insert counts. It may have followed a deletion.
            let old = self.engine.read_point(self.read_context(), key, ReadView::Snapshot(before))?;
            let is_update =
                |old: RowVersion| old.value.is_some() && old.ver.height.0 + 1 == newest.ver.height.0;
            Ok(newest.value.is_some() && !old.is_some_and(is_update))
        })
    }

    /// Returns a row that may refer to a key which the transaction seals.
    fn find_new_child(
        &self,
        spans: &[KeyRange],
        before: &VersionVector,
    ) -> Result<Option<ConflictCause>, StoreError> {
        for (parent, children) in self.seals.iter().filter(|(key, _)| self.write_set.get(key).is_some()) {
            let Some(children) = children else {
                return Ok(Some(ConflictCause::new(ConflictKind::Reference, parent, None)));
            };
            for span in spans {
                let after = next_key(&span.last);
                let range = ((&children.start).max(&span.first), children.end.iter().fold(&after, Ord::min));
                let is_new = |key: &Key, newest: &RowVersion| {
                    Ok(newest.value.is_some() && self.write_set.get(key).is_none())
                };
                if let Some(child) =
                    self.find_newer_version(range, before, ConflictKind::Reference, is_new)?
                {
                    return Ok(Some(ConflictCause { key: parent.clone(), ..child }));
                }
            }
        }
        Ok(None)
    }

    /// Returns the first key in a range whose newest version `before` does not see, and `is_conflict` accepts.
    fn find_newer_version(
        &self,
        (start, end): (&Key, &Key),
        before: &VersionVector,
        kind: ConflictKind,
        is_conflict: impl Fn(&Key, &RowVersion) -> Result<bool, StoreError>,
    ) -> Result<Option<ConflictCause>, StoreError> {
        let (mut start, mut read_ahead) = (start.clone(), ReadAhead::default());
        loop {
            let view = ReadView::Newest;
            let request = ScanRequest {
                start: &start,
                end: Some(end),
                reverse: false,
                limit: BATCH_KEYS,
                view,
                has_tombstones: true,
            };
            let found = self.engine.read_range(self.read_context(), request, &mut read_ahead)?;
            for (key, newest) in found.rows.iter().filter(|(_, newest)| !before.sees(newest.ver.txn)) {
                if is_conflict(key, newest)? {
                    return Ok(Some(ConflictCause::new(kind, key, Some(newest.ver.txn.writer_slot))));
                }
            }
            match found.rows.last() {
                Some((last, _)) if !found.exhausted => start = next_key(last),
                _ => return Ok(None),
            }
        }
    }
}

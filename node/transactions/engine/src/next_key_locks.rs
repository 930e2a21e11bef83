//! The locks that InnoDB takes beyond the rows that a statement reads: index entries, whole gaps between records,
//! and the record that ends a range.
//!
//! They reproduce InnoDB's waits and deadlocks. No result depends on them, so they are not validated at commit
//! and cause no conflicts between instances.

use bytes::Bytes;
use node_core::cache::ReadView;
use node_core::ids::Key;
use node_core::locks::messages::LockTarget;
use node_core::locks::{LockMode, RecordGap};
use node_store_api::keys::{index_of_key, index_range};
use node_store_api::row_store::{GapLockKind, StoreError};

use super::reads::{ReadAhead, ScanRequest, next_key};
use super::txn::EngineTxn;

/// The record next to a key, and the bound of the gap on that side of the key.
type Neighbor = (Option<(Key, Bytes)>, Key);

/// Returns the bounds of the index that contains a key, or `None` if the key is itself such a bound.
fn enclosing_index(key: &Key) -> Option<(Key, Key)> {
    let (table, index) = index_of_key(key)?;
    let range = index_range(table, index);
    (range.start != *key).then_some(range.start).zip(range.end)
}

impl EngineTxn {
    /// Implements [`node_store_api::row_store::StoreTxn::lock_unread`].
    pub(super) fn lock_unread_key(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError> {
        self.ensure_active()?;
        let mode = if is_exclusive { LockMode::Exclusive } else { LockMode::Shared };
        self.provisional_locks.confirm(key);
        if self.locked.get(key).is_some_and(|held| held.covers(mode))
            || self.unread_locks.get(key).is_some_and(|held| *held >= mode)
        {
            return Ok(());
        }
        self.prepare_to_lock()?;
        // Copy the key so that the lock does not keep the block's shared buffer alive.
        let key = Key::copy_from_slice(key);
        let waited = self.request_key(&key, mode, self.options.lock_wait)?;
        self.grouping.is_contended |= waited && is_exclusive && self.grouping.is_allowed;
        self.lock_groups.add_record(&key, mode);
        self.unread_locks.insert(key, mode);
        self.enforce_size_limits(0)
    }

    /// Implements [`node_store_api::row_store::StoreTxn::lock_neighbor`].
    pub(super) fn lock_adjacent_record(
        &mut self,
        bound: &Key,
        reverse: bool,
        is_exclusive: bool,
    ) -> Result<Option<(Key, Bytes)>, StoreError> {
        let Some((first, end)) = enclosing_index(bound) else { return Ok(None) };
        let range = if reverse { (&first, bound) } else { (bound, &end) };
        let (_, limit) = self.find_neighbor(range, reverse)?;
        let gap = if reverse { (&limit, Some(bound)) } else { (bound, Some(&limit)) };
        self.request_range((gap, false), self.options.lock_wait)?;
        // An insert may have committed during the wait.
        let (record, _) = self.find_neighbor(range, reverse)?;
        if let Some((key, _)) = &record {
            self.lock_record_gap(key, GapLockKind::NextKey)?;
            self.lock_unread_key(key, is_exclusive)?;
        }
        Ok(record)
    }

    /// Implements [`node_store_api::row_store::StoreTxn::lock_gap`].
    pub(super) fn lock_record_gap(&mut self, key: &Key, kind: GapLockKind) -> Result<(), StoreError> {
        // The gap locks of an autocommit statement would keep others out of its commit group.
        let is_needed =
            (self.uses_gap_locks() || kind == GapLockKind::DuplicateCheck) && !self.grouping.is_allowed;
        let Some((first, last)) = is_needed.then(|| enclosing_index(key)).flatten() else { return Ok(()) };
        self.ensure_readable()?;
        self.prepare_to_lock()?;
        let (next, end) = self.find_neighbor((key, &last), false)?;
        if kind == GapLockKind::IndexEnd && next.is_some() {
            return Ok(());
        }
        let (_, start) = self.find_neighbor((&first, key), true)?;
        if kind == GapLockKind::SearchEnd || next.is_none() {
            self.lock_groups.add_gap(key, next.is_none());
        }
        let gap = RecordGap { start, inside: key.clone(), end };
        // Only the lock server knows all uncommitted inserts that divide the gap.
        if self.is_locked_in_cluster(key) {
            return self.lock_in_cluster(vec![LockTarget::Gap(gap)], self.options.lock_wait);
        }
        let (owner, _) = self.owner.get_or_insert_with(|| self.engine.lock_manager.register(&self.options));
        self.engine.lock_manager.lock_record_gap(*owner, &gap);
        Ok(())
    }

    /// Finds the first record of a range, or the last one if `reverse`. As in InnoDB, a record that this
    /// transaction has deleted still counts.
    fn find_neighbor(&self, (start, end): (&Key, &Key), reverse: bool) -> Result<Neighbor, StoreError> {
        let request = ScanRequest {
            start,
            end: Some(end),
            reverse,
            limit: 1,
            view: ReadView::Newest,
            has_tombstones: false,
        };
        let mut found = self.engine.read_range(self.read_context(), request, &mut ReadAhead::default())?;
        let committed =
            found.rows.pop().and_then(|(key, version)| Some((Key::copy_from_slice(&key), version.value?)));
        let mut written = self.write_set.range(start, Some(end));
        let own = if reverse { written.next_back() } else { written.next() };
        let records =
            committed.into_iter().chain(own.and_then(|(key, value)| Some((key.clone(), value.clone()?))));
        let record = if reverse { records.max() } else { records.min() };
        let bound = match (&record, reverse) {
            (Some((key, _)), true) => next_key(key),
            (Some((key, _)), false) => key.clone(),
            (None, true) => start.clone(),
            (None, false) => end.clone(),
        };
        Ok((record, bound))
    }
}

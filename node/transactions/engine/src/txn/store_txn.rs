//! The operations that the SQL layer performs on a transaction.

use std::time::Duration;

use bytes::Bytes;
use node_binlog::{Change, Origin};
use node_core::ids::Key;
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::locks::LockMode;
use node_core::quorum::ClusterMode;
use node_core::storable::{KEY_BYTES_MAX, is_key_storable};
use node_core::txn::Write;
use node_store_api::accesses::AccessKind;
use node_store_api::row_store::{
    GapLockKind, Isolation, KeyRange, LockWait, ReadMode, RowLockIntent, Savepoint, StoreError, StoreTxn,
    TxnOptions,
};

use super::{EngineTxn, live_version};
use crate::deadlocks::LockGroup;
use crate::reads::{ReadAhead, next_key};

impl StoreTxn for EngineTxn {
    fn begin_statement(&mut self) -> Result<(), StoreError> {
        self.is_caught_up = false;
        self.provisional_locks.confirm_all();
        self.journal.begin_statement();
        self.read_ahead = ReadAhead::default();
        if self.options.isolation == Isolation::ReadCommitted
            && self.doomed.is_none()
            && let Some(snapshot) = self.snapshot.take()
        {
            self.engine.snapshots.release(snapshot);
            self.newer_than_snapshot.clear();
        }
        self.ensure_readable()
    }

    fn mark_caught_up(&mut self) {
        self.is_caught_up = true;
    }

    fn allow_commit_groups(&mut self) {
        self.enable_grouping();
    }

    fn confirm_reads_and_roll_back(&mut self) -> Result<(), StoreError> {
        if self.depends_on_groups() {
            self.release_resources();
        }
        self.await_groups()
    }

    fn require_linearizable_reads(&mut self) -> Result<(), StoreError> {
        if self.has_other_writers() {
            self.volume.read_index(&self.options.killed)?;
            self.is_caught_up = true;
        }
        Ok(())
    }

    fn has_other_writers(&self) -> bool {
        self.engine.config.mode == ClusterMode::MultiMaster
    }

    fn has_locks_on_all_writers(&self) -> bool {
        self.options.cluster_row_locks || !self.has_other_writers()
    }

    fn validates_gap_locks(&self) -> bool {
        self.has_cluster_gap_locks()
    }

    fn validates_reads(&self) -> bool {
        self.validates_all_reads()
    }

    fn take_snapshot(&mut self) -> Result<(), StoreError> {
        self.ensure_readable()?;
        self.snapshot().map(|_| ())
    }

    fn begin_at_snapshot(&mut self, options: TxnOptions) -> Result<Box<dyn StoreTxn>, StoreError> {
        self.take_snapshot()?;
        let mut txn = EngineTxn::new(self.engine.clone(), self.volume.clone(), options);
        txn.snapshot = self.snapshot.as_ref().map(|snapshot| self.engine.snapshots.share(snapshot));
        txn.reset_count = self.reset_count;
        Ok(Box::new(txn))
    }

    fn prefetch(&mut self, keys: &mut dyn Iterator<Item = &Key>) -> Result<(), StoreError> {
        self.ensure_readable()?;
        self.engine.prefetch(self.read_context(), &mut keys.filter(|key| self.write_set.get(key).is_none()))
    }

    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError> {
        self.ensure_can_read(mode)?;
        self.record_access(AccessKind::Read, key);
        let lock = match mode {
            ReadMode::Share => LockMode::Shared,
            ReadMode::Update => LockMode::Exclusive,
            _ => {
                if mode == ReadMode::Snapshot {
                    // Take the snapshot even if this read does not need it, so that later reads see the same
                    // point in time.
                    self.snapshot()?;
                }
                if let Some(own) = self.write_set.get(key) {
                    return Ok(own.clone());
                }
                if is_injected(InjectedBug::PlainReadSeesGroup)
                    && let Some(value) =
                        self.engine.groups.update(|all, _| all.uncommitted_value(key).cloned())
                {
                    return Ok(value);
                }
                let version = match mode {
                    ReadMode::Snapshot => self.read_snapshot(key)?,
                    _ => {
                        self.wait_for_acknowledged_commits()?;
                        if self.depends_on_groups() && self.grouping.inherited(key).is_none() {
                            self.await_group_writes_within((key, Some(&next_key(key))))?;
                        }
                        self.read_newest(key)?
                    }
                };
                return Ok(version.and_then(|version| version.value));
            }
        };
        let is_new = !self.locked.get(key).is_some_and(|held| held.covers(lock));
        let version = self.lock_and_read(key, lock, true, self.options.lock_wait, None)?;
        if let Some(own) = self.write_set.get(key) {
            return Ok(own.clone());
        }
        let row = version.and_then(|version| version.value);
        if row.is_none() {
            self.lock_absent_key(key)?;
        } else if is_new && !self.unread_locks.contains_key(key) {
            self.lock_groups.add(key, LockGroup::Record, lock);
        }
        Ok(row)
    }

    fn scan(
        &mut self,
        range: &KeyRange,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Vec<(Key, Bytes)>, StoreError> {
        self.ensure_can_read(mode)?;
        self.options.access_log.iter().for_each(|log| log.record_range(AccessKind::Read, range));
        match mode {
            ReadMode::Snapshot => {}
            ReadMode::Latest => self.wait_for_acknowledged_commits()?,
            _ => self.before_current_read()?,
        }
        let locks = !matches!(mode, ReadMode::Snapshot | ReadMode::Latest);
        let mut rows = Vec::new();
        let (mut start, mut end) = (range.start.clone(), range.end.clone());
        while rows.len() < limit {
            let remaining = limit - rows.len();
            let rest = (&start, end.as_ref());
            let batch = match locks {
                true => self.locking_scan_batch(rest, reverse, remaining, mode)?,
                false => self.scan_batch(rest, reverse, remaining, mode)?,
            };
            if let Some(intent) = mode.lock_intent() {
                self.lock_keys_in_cluster(
                    &mut batch.rows.iter().take(remaining).map(|(key, _)| (key, intent)),
                )?;
            }
            for (key, source) in batch.rows {
                if let Some(value) = self.resolve_scanned_row(&key, source, mode, batch.changes)? {
                    rows.push((key, value));
                }
                if rows.len() == limit {
                    return Ok(rows);
                }
            }
            match batch.next {
                // Copy the key, because it may become a gap lock's bound and must not keep the block's buffer
                // alive.
                Some(next) if reverse => end = Some(Key::copy_from_slice(&next)),
                Some(next) => start = next,
                None => break,
            }
        }
        Ok(rows)
    }

    fn lock(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        self.ensure_active()?;
        let is_new = !self.locked.get(key).is_some_and(|held| held.covers(LockMode::Exclusive));
        let version = self.lock_for_insert(key, wait.timeout())?;
        if is_new && version.as_ref().and_then(live_version).is_some() {
            self.lock_groups.add_record(key, LockMode::Exclusive);
        }
        Ok(self.own_or_committed_value(key, version))
    }

    fn lock_or_share(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        self.ensure_active()?;
        self.record_access(AccessKind::Read, key);
        let version = self.lock_for_duplicate_check(key, wait.timeout())?;
        Ok(self.own_or_committed_value(key, version))
    }

    fn lock_unread(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError> {
        self.lock_unread_key(key, is_exclusive)
    }

    fn lock_neighbor(
        &mut self,
        bound: &Key,
        reverse: bool,
        is_exclusive: bool,
    ) -> Result<Option<(Key, Bytes)>, StoreError> {
        self.lock_adjacent_record(bound, reverse, is_exclusive)
    }

    fn lock_gap(&mut self, key: &Key, kind: GapLockKind) -> Result<(), StoreError> {
        self.lock_record_gap(key, kind)
    }

    fn note_locking_read(&mut self, table: u32, is_exclusive: bool) {
        self.lock_groups.add_intention(table, is_exclusive);
    }

    fn set_provisional_locking(&mut self, is_enabled: bool) {
        self.provisional_locks.set_enabled(is_enabled);
    }

    fn release_provisional_lock(&mut self, key: &Key) {
        self.release_if_provisional(key);
    }

    fn writes_over_newer_versions(
        &mut self,
        range: &KeyRange,
    ) -> Result<Vec<(Key, Option<Bytes>)>, StoreError> {
        let keys = self.newer_than_snapshot.range::<Key, _>(&range.start..);
        let keys: Vec<Key> =
            keys.take_while(|key| range.end.as_ref().is_none_or(|end| *key < end)).cloned().collect();
        keys.into_iter()
            .map(|key| self.read_snapshot(&key).map(|version| (key, version.and_then(|it| it.value))))
            .collect()
    }

    fn try_lock_row(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError> {
        self.ensure_active()?;
        let mode = if is_exclusive { LockMode::Exclusive } else { LockMode::Shared };
        self.lock_and_read(key, mode, true, Duration::ZERO, None).map(|_| ())
    }

    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        self.put_or_delete(key, Some(value))
    }

    fn put_index_entry(&mut self, key: Key, row: Key) -> Result<(), StoreError> {
        self.ensure_active()?;
        // A deleted row keeps a version until it is purged. So a row without a version is new or purged, and
        // its index entry can be treated in the same way: lock it as a new key, without reading it.
        if self.locked.get(&row).is_some_and(|row| row.base.is_none()) && !self.locked.contains_key(&key) {
            self.lock_new_key(&key)?;
        }
        self.put_or_delete(key, Some(row))
    }

    fn load(&mut self, entries: &mut dyn Iterator<Item = (Key, Bytes)>) -> Result<(), StoreError> {
        self.ensure_active()?;
        for (key, value) in entries {
            if !is_key_storable(&key) {
                return Err(StoreError::KeyTooLong { limit: KEY_BYTES_MAX });
            }
            self.write_set.loaded.push(Write { key, base: None, value: Some(value) });
        }
        Ok(())
    }

    fn raise_at_commit(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        let raised = self.raised_at_commit.entry(key).or_default();
        *raised = value.max(raised.clone());
        Ok(())
    }

    fn delete(&mut self, key: Key) -> Result<(), StoreError> {
        self.put_or_delete(key, None)
    }

    fn add_read_check(&mut self, key: &Key) -> Result<(), StoreError> {
        self.ensure_active()?;
        self.add_read_check(key)
    }

    fn lock_parent(&mut self, key: &Key) -> Result<bool, StoreError> {
        self.record_access(AccessKind::Read, key);
        self.lock_parent_row(key)
    }

    fn request_locks(
        &mut self,
        keys: &mut dyn Iterator<Item = (&Key, RowLockIntent)>,
    ) -> Result<(), StoreError> {
        self.lock_keys_in_cluster(keys)
    }

    fn take_lock_warning(&mut self) -> Option<&'static str> {
        self.cluster_locks.as_mut()?.warning.take()
    }

    fn note_parent_update(&mut self) {
        self.allow_update_retries();
    }

    fn seal(&mut self, key: &Key, children: Option<KeyRange>) -> Result<(), StoreError> {
        self.ensure_active()?;
        self.seal_key(key, children)
    }

    fn intend_write(&mut self, key: &Key) {
        if self.has_other_writers()
            && let Some(locked) = self.locked.get_mut(key)
        {
            locked.for_update = true;
            self.has_for_update_locks = true;
        }
    }

    fn log(&mut self, origin: Origin, change: &Change<'_>) -> Result<(), StoreError> {
        self.add_to_journal(origin, change)
    }

    fn has_written(&self, key: &Key) -> bool {
        self.write_set.get(key).is_some()
    }

    fn has_written_table(&self, table: u32) -> bool {
        let prefix = table.to_be_bytes();
        self.write_set.range(&prefix, None).next().is_some_and(|(key, _)| key.starts_with(&prefix))
    }
    fn savepoint(&self) -> Savepoint {
        self.write_set.savepoint()
    }

    fn rollback_to(&mut self, mark: Savepoint) {
        let undone = self.write_set.undo_to(mark);
        self.journal.rollback_to(mark.0);
        self.release_undone_inserts(&undone);
    }

    fn may_hold_locks(&self) -> bool {
        self.owner.is_some() || self.has_writes() || self.validates_reads()
    }

    fn has_writes(&self) -> bool {
        self.write_set.has_changes() || self.doomed.is_some() || self.abort_reason.is_some()
    }

    fn commit(mut self: Box<Self>) -> Result<(), StoreError> {
        self.try_commit()
    }

    /// Dropping the transaction rolls it back.
    fn rollback(self: Box<Self>) {}

    fn prepare(mut self: Box<Self>, name: &[u8]) -> Result<(), StoreError> {
        self.prepare_with_name(name)
    }
}

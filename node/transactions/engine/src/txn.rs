//! A transaction's snapshot, reads and writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use node_binlog::{Change, Journal, Origin};
use node_core::cache::ReadView;
use node_core::ids::{Height, Key, KeyMap, KeyVersion, VersionVector};
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::locked_keys::LockedKey;
use node_core::locks::{KeySpan, LockMode, LockOwner};
use node_core::quorum::ClusterMode;
use node_core::storable::{KEY_BYTES_MAX, ROW_BYTES_MAX, is_key_storable};
use node_core::wire::RowVersion;
use node_store_api::row_store::{
    GapLockKind, Isolation, KeyRange, LockWait, ReadFreshness, ReadMode, RowLockIntent, Savepoint,
    StoreError, StoreTxn, TxnOptions,
};

use super::Volume;
use super::cache_miss_fetch::{HISTORY_GONE, ReadContext};
use super::cluster_row_locks::ClusterRowLocks;
use super::deadlocks::{LockGroup, LockGroups};
use super::early_release::ProvisionalLocks;
use super::grouping::GroupParticipation;
use super::lock_manager::TxnInbox;
use super::parent_locks::ParentRowLocks;
use super::reads::{ReadAhead, ScanRequest, ScanResult, next_key};
use super::snapshots::OpenSnapshot;
use super::write_set::{WriteSet, write_bytes};
use super::{Engine, is_catalog_key};

/// A transaction on the engine. Its lock owner and maps are allocated lazily, so that read-only transactions
/// do not pay for them.
pub struct EngineTxn {
    pub(super) engine: Arc<Engine>,
    pub(super) volume: Arc<dyn Volume>,
    pub(super) options: TxnOptions,
    pub(super) snapshot: Option<OpenSnapshot>,
    /// Whether this statement has already waited for all previously acknowledged commits to be applied.
    is_caught_up: bool,
    pub(super) write_set: WriteSet,
    pub(super) journal: Journal,
    /// The locked keys for which the committed version that a write would replace is known.
    pub(super) locked: KeyMap<LockedKey>,
    /// New version numbers reported for keys that are locked but not yet recorded in `locked`.
    pub(super) notified_heights: KeyMap<Height>,
    /// The keys that are locked although no result depends on their values.
    pub(super) unread_locks: KeyMap<LockMode>,
    pub(super) provisional_locks: ProvisionalLocks,
    pub(super) lock_groups: LockGroups,
    /// The keys that were written over a version that the snapshot does not see.
    newer_than_snapshot: BTreeSet<Key>,
    pub(super) parents: ParentRowLocks,
    pub(super) cluster_locks: Option<ClusterRowLocks>,
    pub(super) grouping: GroupParticipation,
    pub(super) owner: Option<(LockOwner, Arc<TxnInbox>)>,
    /// The log positions of the transactions that wrote the row versions read so far. They may be ahead of
    /// what this instance has applied.
    pub(super) read_positions: VersionVector,
    /// The versions of the catalog rows that were read, so that the commit can verify that they are
    /// unchanged.
    pub(super) catalog_reads: KeyMap<Option<KeyVersion>>,
    /// Whether some key in `locked` has [`LockedKey::for_update`] set.
    pub(super) has_for_update_locks: bool,
    /// Total length of the keys in `locked`.
    pub(super) locked_key_bytes: usize,
    /// Number of gap-locked ranges.
    pub(super) gap_lock_count: usize,
    /// The memory that this transaction has charged to `Engine::transactions_bytes`, in bytes.
    pub(super) charged_bytes: usize,
    /// How often replication from storage had restarted (`Engine::reset_count`) before the transaction's first
    /// read.
    reset_count: u64,
    read_ahead: ReadAhead,
    /// Describes the conflict that has doomed the transaction, until the conflict is reported to the session.
    pub(super) doomed: Option<String>,
    /// The error that aborted the transaction, after which it is fully rolled back.
    abort_reason: Option<StoreError>,
}

/// A scanned row: either this transaction's uncommitted value or a committed version.
enum ScannedRowValue {
    Uncommitted(Bytes),
    Committed(RowVersion),
}

struct ScanBatch {
    rows: Vec<(Key, ScannedRowValue)>,
    /// Where the scan continues: its new start, or its new end if reversed. `None` if the range is exhausted.
    next: Option<Key>,
    /// The cache's change counter when the scan started.
    changes: u64,
}

impl EngineTxn {
    pub(super) fn new(engine: Arc<Engine>, volume: Arc<dyn Volume>, options: TxnOptions) -> EngineTxn {
        let reset_count = engine.reset_count.load(Ordering::SeqCst);
        EngineTxn {
            engine,
            volume,
            options,
            snapshot: None,
            is_caught_up: false,
            write_set: WriteSet::default(),
            journal: Journal::default(),
            locked: KeyMap::default(),
            notified_heights: KeyMap::default(),
            unread_locks: KeyMap::default(),
            provisional_locks: ProvisionalLocks::default(),
            lock_groups: LockGroups::default(),
            newer_than_snapshot: BTreeSet::new(),
            parents: ParentRowLocks::default(),
            cluster_locks: None,
            grouping: GroupParticipation::default(),
            owner: None,
            read_positions: VersionVector::new(),
            catalog_reads: KeyMap::default(),
            has_for_update_locks: false,
            locked_key_bytes: 0,
            gap_lock_count: 0,
            charged_bytes: 0,
            reset_count,
            read_ahead: ReadAhead::default(),
            doomed: None,
            abort_reason: None,
        }
    }

    /// Returns an error if the transaction is aborted, but not if it is only doomed. Call this before and
    /// after every read, because rows read while replication from storage restarts may be inconsistent.
    pub(super) fn ensure_readable(&mut self) -> Result<(), StoreError> {
        if let Some(reason) = &self.abort_reason {
            return Err(reason.clone());
        }
        self.process_notifications()?;
        if self.engine.snapshots.has_expired(self.snapshot.as_ref()) {
            return Err(self.abort_with_conflict(HISTORY_GONE.into()));
        }
        if self.reset_count != self.engine.reset_count.load(Ordering::SeqCst) {
            if self.snapshot.is_some() || self.owner.is_some() {
                return Err(self.abort_with_conflict(HISTORY_GONE.into()));
            }
            self.reset_count = self.engine.reset_count.load(Ordering::SeqCst);
        }
        Ok(())
    }

    /// Rolls the transaction back and makes all further operations fail with `reason`.
    pub(super) fn abort(&mut self, reason: StoreError) -> StoreError {
        self.release_resources();
        self.abort_reason = Some(reason.clone());
        reason
    }

    pub(super) fn abort_with_conflict(&mut self, detail: String) -> StoreError {
        self.request_turn();
        self.abort(StoreError::Conflict { detail })
    }

    /// Discards the writes and releases the locks and snapshots.
    fn release_resources(&mut self) {
        self.write_set.take();
        self.journal = Journal::default();
        self.locked.clear();
        self.unread_locks.clear();
        (self.locked_key_bytes, self.gap_lock_count) = (0, 0);
        self.notified_heights.clear();
        if let Some(snapshot) = self.snapshot.take() {
            self.engine.snapshots.release(snapshot);
        }
        if let Some((owner, _)) = self.owner.take() {
            self.engine.lock_manager.release(owner);
        }
        self.release_cluster_locks();
        self.engine.transactions_bytes.fetch_sub(std::mem::take(&mut self.charged_bytes), Ordering::Relaxed);
    }

    pub(super) fn read_context(&self) -> ReadContext<'_> {
        let bound = self.snapshot.is_some() || self.owner.is_some();
        let reset_count = bound.then_some(self.reset_count);
        ReadContext { volume: &*self.volume, killed: &self.options.killed, reset_count }
    }

    /// Returns the result of a read, or an error if the transaction lost the right to read in this mode
    /// during the read.
    fn validate_read<T>(&mut self, read: Result<T, StoreError>, mode: ReadMode) -> Result<T, StoreError> {
        self.ensure_can_read(mode)?;
        read
    }

    /// If the session's reads must see the commits of all instances, waits once per statement until all
    /// previously acknowledged commits are applied.
    fn wait_for_acknowledged_commits(&mut self) -> Result<(), StoreError> {
        if self.is_caught_up {
            return Ok(());
        }
        if self.options.freshness == ReadFreshness::Global {
            self.volume.read_index(&self.options.killed)?;
        }
        self.is_caught_up = true;
        Ok(())
    }

    /// Returns the transaction's snapshot, taking it on first use.
    pub fn snapshot(&mut self) -> Result<Arc<VersionVector>, StoreError> {
        if let Some(snapshot) = &self.snapshot {
            return Ok(snapshot.vector.clone());
        }
        self.wait_for_acknowledged_commits()?;
        self.await_groups()?;
        let snapshot = self.engine.snapshots.take();
        // The new snapshot may include a commit that dooms the transaction. Processing the notification then
        // gives the transaction an earlier snapshot instead.
        if let Err(error) = self.process_notifications() {
            self.engine.snapshots.release(snapshot);
            return Err(error);
        }
        let vector = self.snapshot.as_ref().unwrap_or(&snapshot).vector.clone();
        match self.snapshot {
            Some(_) => self.engine.snapshots.release(snapshot),
            None => self.snapshot = Some(snapshot),
        }
        // Check the writer lease after taking the snapshot: the snapshot is up to date only if no other
        // instance could have become the writer before it was taken.
        if let Err(error) = self.engine.wait_for_writer_lease(self.read_context()) {
            self.snapshot.take().into_iter().for_each(|snapshot| self.engine.snapshots.release(snapshot));
            return Err(error);
        }
        Ok(vector)
    }

    pub(super) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Prepares a current read, which returns the newest committed version.
    pub(super) fn before_current_read(&mut self) -> Result<(), StoreError> {
        self.wait_for_acknowledged_commits()?;
        if self.options.snapshot_isolation {
            self.snapshot()?;
        }
        Ok(())
    }

    /// Records the version that a current read returned, and checks the writer lease.
    pub(super) fn after_current_read(
        &mut self,
        key: &Key,
        version: Option<&RowVersion>,
    ) -> Result<(), StoreError> {
        if let Some(version) = version {
            self.read_positions.advance(version.ver.txn.writer_slot, version.ver.txn.position());
        }
        self.record_catalog_read(key, version);
        self.engine.wait_for_writer_lease(self.read_context())
    }

    fn record_catalog_read(&mut self, key: &Key, version: Option<&RowVersion>) {
        if is_catalog_key(key) {
            self.catalog_reads.insert(key.clone(), version.and_then(live_version));
        }
    }

    pub(super) fn read_newest(&mut self, key: &Key) -> Result<Option<RowVersion>, StoreError> {
        let version = match self.grouping.inherited(key) {
            Some(inherited) => Ok(Some(inherited.clone())),
            None => self.engine.read_point(self.read_context(), key, ReadView::Newest),
        };
        let version = self.validate_read(version, ReadMode::Latest)?;
        self.after_current_read(key, version.as_ref())?;
        self.ensure_active()?;
        Ok(version)
    }

    pub(super) fn read_snapshot(&mut self, key: &Key) -> Result<Option<RowVersion>, StoreError> {
        let snapshot = self.snapshot()?;
        let version = self.engine.read_point(self.read_context(), key, ReadView::Snapshot(&snapshot));
        let version = self.validate_read(version, ReadMode::Snapshot)?;
        self.record_catalog_read(key, version.as_ref());
        Ok(version)
    }

    /// Scans up to `limit` committed, non-deleted rows and merges in the transaction's uncommitted writes, in
    /// scan order.
    fn scan_batch(
        &mut self,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<ScanBatch, StoreError> {
        let snapshot = match mode {
            ReadMode::Snapshot => Some(self.snapshot()?),
            _ => self.await_group_writes_within((start, end)).map(|()| None)?,
        };
        let view = snapshot.as_deref().map_or(ReadView::Newest, ReadView::Snapshot);
        let request = ScanRequest { start, end, reverse, limit, view };
        let mut read_ahead = self.read_ahead;
        let found = self.engine.read_range(self.read_context(), request, &mut read_ahead);
        self.read_ahead = read_ahead;
        let ScanResult { rows, exhausted, changes, deletions } = self.validate_read(found, mode)?;
        // Deleting a parent row depends on the deletion of its children, which may not be applied yet.
        self.read_positions.join(&deletions);
        let next = match rows.last() {
            Some((last, _)) if !exhausted => Some(if reverse { last.clone() } else { next_key(last) }),
            _ => None,
        };
        let committed = rows.into_iter().map(|(key, version)| (key, ScannedRowValue::Committed(version)));
        if self.write_set.is_empty() {
            return Ok(ScanBatch { rows: committed.collect(), next, changes });
        }
        // Merge uncommitted writes only within the range that the committed rows cover.
        let (from, to) = scanned_span((start, end), reverse, next.as_ref());
        let own = self.write_set.range(from, to.map(|to| &to[..]));
        let own = own.map(|(key, value)| (key.clone(), value.clone().map(ScannedRowValue::Uncommitted)));
        let rows = match reverse {
            false => merge_uncommitted(committed, own, |a, b| a < b),
            true => merge_uncommitted(committed, own.rev(), |a, b| a > b),
        };
        Ok(ScanBatch { rows, next, changes })
    }

    /// Like `scan_batch`, for a locking read. It waits for other transactions' uncommitted inserts, and takes
    /// a gap lock if the isolation level requires one.
    fn locking_scan_batch(
        &mut self,
        range: KeySpan<'_>,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<ScanBatch, StoreError> {
        // Scan first, because that determines the range to lock.
        let batch = self.scan_batch(range, reverse, limit, mode)?;
        // The catalog is protected by individual row locks and needs no gap locks.
        if is_catalog_key(range.0) {
            return Ok(batch);
        }
        let range = scanned_span(range, reverse, batch.next.as_ref());
        let wait = if mode == ReadMode::GapLockNoWait { Duration::ZERO } else { self.options.lock_wait };
        self.lock_range(range, wait)?;
        if self.engine.cache_change_count.load(Ordering::Acquire) == batch.changes {
            return Ok(batch);
        }
        let rescanned = self.scan_batch(range, reverse, limit, mode)?;
        Ok(ScanBatch { next: rescanned.next.or(batch.next), ..rescanned })
    }

    /// Returns a scanned row's value, locking the row first if the mode requires it. Returns `None` if it has
    /// been deleted.
    fn resolve_scanned_row(
        &mut self,
        key: &Key,
        source: ScannedRowValue,
        mode: ReadMode,
        changes: u64,
    ) -> Result<Option<Bytes>, StoreError> {
        let lock = match mode {
            ReadMode::Share => Some(LockMode::Shared),
            ReadMode::Update => Some(LockMode::Exclusive),
            _ => None,
        };
        let version = match source {
            ScannedRowValue::Uncommitted(value) => {
                if let Some(lock) = lock {
                    self.lock_and_read(key, lock, true, self.options.lock_wait, None)?;
                }
                return Ok(Some(value));
            }
            ScannedRowValue::Committed(version) => version,
        };
        match (lock, mode) {
            (Some(lock), _) => {
                let known = self.grouping.inherited(key).is_none().then_some((Some(version), changes));
                // Copy the key so that the lock does not keep the block's shared buffer alive.
                let key = &Key::copy_from_slice(key);
                let locked = self.lock_and_read(key, lock, true, self.options.lock_wait, known)?;
                let group = if self.uses_gap_locks() { LockGroup::NextKey } else { LockGroup::Record };
                self.lock_groups.add(key, group, lock);
                Ok(locked.and_then(|version| version.value))
            }
            (None, ReadMode::Snapshot) => {
                self.record_catalog_read(key, Some(&version));
                Ok(version.value)
            }
            (None, _) => {
                self.after_current_read(key, Some(&version))?;
                Ok(version.value)
            }
        }
    }

    fn own_or_committed_value(&self, key: &Key, committed: Option<RowVersion>) -> Option<Bytes> {
        self.write_set.get(key).map_or_else(|| committed?.value, Clone::clone)
    }

    fn put_or_delete(&mut self, key: Key, value: Option<Bytes>) -> Result<(), StoreError> {
        let mode = if value.is_some() { LockMode::Insert } else { LockMode::Exclusive };
        self.write(key, value, mode)
    }

    pub(super) fn write(&mut self, key: Key, value: Option<Bytes>, mode: LockMode) -> Result<(), StoreError> {
        self.ensure_active()?;
        if self.options.read_only {
            return Err(StoreError::ReadOnly);
        }
        if !is_key_storable(&key) {
            // A key that exceeds the length limit cannot exist, so deleting it is a no-op.
            return value.map_or(Ok(()), |_| Err(StoreError::KeyTooLong { limit: KEY_BYTES_MAX }));
        }
        if value.as_ref().is_some_and(|value| value.len() > ROW_BYTES_MAX) {
            return Err(StoreError::RowTooLarge { limit: ROW_BYTES_MAX });
        }
        self.lock_for_write(&key, mode)?;
        self.enforce_size_limits(write_bytes(&key, &value))?;
        if let Some(snapshot) = &self.snapshot
            && let Some(base) = self.locked.get(&key).and_then(|held| held.base)
            && !snapshot.vector.sees(base.txn)
        {
            self.newer_than_snapshot.insert(key.clone());
        }
        self.write_set.set(key, value);
        Ok(())
    }
}

/// Returns the version unless it is a tombstone. Tombstones are not compared, because one may be purged
/// between two reads.
pub(super) fn live_version(version: &RowVersion) -> Option<KeyVersion> {
    version.value.is_some().then_some(version.ver)
}

/// Returns the part of a key range that a scan has already read. `next` is the key at which the scan will
/// continue.
fn scanned_span<'a>((start, end): KeySpan<'a>, reverse: bool, next: Option<&'a Key>) -> KeySpan<'a> {
    match next {
        Some(next) if reverse => (next, end),
        Some(next) => (start, Some(next)),
        None => (start, end),
    }
}

/// Merges committed rows with uncommitted writes, which replace or delete them.
fn merge_uncommitted(
    committed: impl Iterator<Item = (Key, ScannedRowValue)>,
    own: impl Iterator<Item = (Key, Option<ScannedRowValue>)>,
    before: impl Fn(&Key, &Key) -> bool,
) -> Vec<(Key, ScannedRowValue)> {
    let mut committed = committed.peekable();
    let mut rows = Vec::new();
    for (key, value) in own {
        while let Some(row) = committed.next_if(|(other, _)| before(other, &key)) {
            rows.push(row);
        }
        committed.next_if(|(other, _)| *other == key);
        rows.extend(value.map(|value| (key, value)));
    }
    rows.extend(committed);
    rows
}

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

    fn prefetch(&mut self, keys: &mut dyn Iterator<Item = &Key>) -> Result<(), StoreError> {
        self.ensure_readable()?;
        self.engine.prefetch(self.read_context(), &mut keys.filter(|key| self.write_set.get(key).is_none()))
    }

    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError> {
        self.ensure_can_read(mode)?;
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

    fn delete(&mut self, key: Key) -> Result<(), StoreError> {
        self.put_or_delete(key, None)
    }

    fn add_read_check(&mut self, key: &Key) -> Result<(), StoreError> {
        self.ensure_active()?;
        self.add_read_check(key)
    }

    fn lock_parent(&mut self, key: &Key) -> Result<bool, StoreError> {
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

    fn seal(&mut self, key: &Key) -> Result<(), StoreError> {
        self.ensure_active()?;
        self.seal_key(key)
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
        !self.write_set.is_empty() || self.doomed.is_some() || self.abort_reason.is_some()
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

impl Drop for EngineTxn {
    fn drop(&mut self) {
        self.release_resources();
        self.leave_groups();
    }
}

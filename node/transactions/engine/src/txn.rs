//! A transaction's snapshot, reads and writes.

mod store_txn;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use node_binlog::Journal;
use node_core::cache::ReadView;
use node_core::ids::{Key, KeyMap, KeyVersion, VersionVector};
use node_core::locked_keys::LockedKey;
use node_core::locks::{KeySpan, LockMode, LockOwner};
use node_core::storable::{KEY_BYTES_MAX, ROW_BYTES_MAX, is_key_storable};
use node_core::wire::RowVersion;
use node_store_api::accesses::AccessKind;
use node_store_api::row_store::{KeyRange, ReadFreshness, ReadMode, StoreError, TxnOptions};

use super::Volume;
use super::cache_miss_fetch::{HISTORY_GONE, ReadContext};
use super::cluster_row_locks::ClusterRowLocks;
use super::conflicts::ConflictCause;
use super::deadlocks::{LockGroup, LockGroups};
use super::early_release::ProvisionalLocks;
use super::grouping::GroupParticipation;
use super::large_commits::UncheckedCommits;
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
    /// New versions reported for keys that are locked but not yet recorded in `locked`.
    pub(super) notified_versions: KeyMap<KeyVersion>,
    pub(super) unchecked: Option<UncheckedCommits>,
    /// The arguments of [`node_store_api::row_store::StoreTxn::seal`].
    pub(super) seals: Vec<(Key, Option<KeyRange>)>,
    pub(super) raised_at_commit: BTreeMap<Key, Bytes>,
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
    /// The entry that lists the transaction once it has taken a snapshot.
    reader: Option<LockOwner>,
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
    /// The conflict that has doomed the transaction, until the conflict is reported to the session.
    pub(super) doomed: Option<ConflictCause>,
    /// The error that aborted the transaction, after which it is fully rolled back.
    pub(super) abort_reason: Option<StoreError>,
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
            notified_versions: KeyMap::default(),
            unchecked: None,
            seals: Vec::new(),
            raised_at_commit: BTreeMap::new(),
            unread_locks: KeyMap::default(),
            provisional_locks: ProvisionalLocks::default(),
            lock_groups: LockGroups::default(),
            newer_than_snapshot: BTreeSet::new(),
            parents: ParentRowLocks::default(),
            cluster_locks: None,
            grouping: GroupParticipation::default(),
            owner: None,
            reader: None,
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
        self.count_conflict(&reason);
        self.release_resources();
        self.abort_reason = Some(reason.clone());
        reason
    }

    pub(super) fn abort_with_conflict(&mut self, detail: String) -> StoreError {
        self.request_turn();
        self.abort(StoreError::conflict(detail))
    }

    /// Discards the writes and releases the locks and snapshots.
    fn release_resources(&mut self) {
        self.write_set.take();
        self.journal = Journal::default();
        self.locked.clear();
        self.unread_locks.clear();
        (self.locked_key_bytes, self.gap_lock_count) = (0, 0);
        self.notified_versions.clear();
        for snapshot in self.snapshot.take().into_iter().chain(self.unchecked.take().map(|it| it.before)) {
            self.engine.snapshots.release(snapshot);
        }
        if let Some((owner, _)) = self.owner.take() {
            self.engine.lock_manager.release(owner);
        }
        if let Some(reader) = self.reader.take() {
            self.engine.lock_manager.remove_reader(reader);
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
        if let Err(error) = self.process_notifications().and_then(|()| self.check_suspects()) {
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
        if self.options.is_listed && self.reader.is_none() {
            self.reader = Some(self.engine.lock_manager.add_reader(&self.options));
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
        let request = ScanRequest { start, end, reverse, limit, view, has_tombstones: false };
        let mut read_ahead = self.read_ahead;
        let found = self.engine.read_range(self.read_context(), request, &mut read_ahead);
        self.read_ahead = read_ahead;
        let ScanResult { rows, exhausted, changes, deletions } = self.validate_read(found, mode)?;
        // Deleting a parent row depends on the deletion of its children, which may not be applied yet.
        self.read_positions.join(&deletions);
        if self.unchecked.is_some() && mode != ReadMode::Snapshot {
            for (_, RowVersion { ver, .. }) in &rows {
                self.read_positions.advance(ver.txn.writer_slot, ver.txn.position());
            }
            self.ensure_active()?;
        }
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
        self.record_access(AccessKind::Write, &key);
        let mode = if value.is_some() { LockMode::Insert } else { LockMode::Exclusive };
        self.write(key, value, mode)
    }

    fn record_access(&self, kind: AccessKind, key: &Key) {
        if let Some(log) = &self.options.access_log {
            log.record_key(kind, key);
        }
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

impl Drop for EngineTxn {
    fn drop(&mut self) {
        self.release_resources();
        self.leave_groups();
    }
}

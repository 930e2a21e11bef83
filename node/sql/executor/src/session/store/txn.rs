//! A transaction that spans the volume and a session's local tables.

use std::sync::Arc;

use bytes::Bytes;
use node_binlog::{Change, Origin};
use node_locks::Mutex;
use node_store_api::row_store::{
    GapLockKind, Key, KeyRange, LockWait, ReadMode, RowLockIntent, Savepoint, StoreError, StoreTxn,
    TransactionSizeLimit, TxnOptions,
};

use super::is_local_key;
use super::local_rows::{LocalRows, UndoRecord};

/// A savepoint has the volume's position in its low bits, so savepoints that were set before the session had
/// local tables stay valid.
const VOLUME_SAVEPOINT_BITS: u32 = usize::BITS / 2;

/// The uncommitted changes to local tables. Dropping the log reverts them.
struct UndoLog {
    rows: Arc<Mutex<LocalRows>>,
    records: Vec<UndoRecord>,
}

impl UndoLog {
    fn undo_to(&mut self, length: usize) {
        if length < self.records.len() {
            self.rows.lock().undo(self.records.drain(length..));
        }
    }
    fn commit(&mut self) {
        self.rows.lock().discard(self.records.drain(..));
    }
}

impl Drop for UndoLog {
    fn drop(&mut self) {
        self.undo_to(0);
    }
}

/// The transaction does not pass on `allow_commit_groups`, which relies on the vote on
/// a commit to validate reads, and there is no vote on changes to local tables.
pub(super) struct SessionTxn {
    volume: Box<dyn StoreTxn>,
    local: UndoLog,
    limit: TransactionSizeLimit,
    is_replica: bool,
}

impl SessionTxn {
    pub(super) fn new(
        volume: Box<dyn StoreTxn>,
        rows: Arc<Mutex<LocalRows>>,
        limit: TransactionSizeLimit,
        is_replica: bool,
    ) -> Self {
        Self { volume, local: UndoLog { rows, records: Vec::new() }, limit, is_replica }
    }
    fn read_local(&self, key: &Key) -> Option<Bytes> {
        self.local.rows.lock().get(key)
    }
    fn write_local(&mut self, key: Key, value: Option<Bytes>) -> Result<(), StoreError> {
        let record = self.local.rows.lock().write(key, value, self.limit.bytes())?;
        self.local.records.push(record);
        Ok(())
    }
}

impl StoreTxn for SessionTxn {
    fn begin_statement(&mut self) -> Result<(), StoreError> {
        self.volume.begin_statement()
    }
    fn require_linearizable_reads(&mut self) -> Result<(), StoreError> {
        self.volume.require_linearizable_reads()
    }
    fn has_other_writers(&self) -> bool {
        self.volume.has_other_writers()
    }
    fn has_locks_on_all_writers(&self) -> bool {
        self.volume.has_locks_on_all_writers()
    }
    fn validates_gap_locks(&self) -> bool {
        self.volume.validates_gap_locks()
    }
    fn validates_reads(&self) -> bool {
        self.volume.validates_reads()
    }
    fn take_snapshot(&mut self) -> Result<(), StoreError> {
        self.volume.take_snapshot()
    }
    fn begin_at_snapshot(&mut self, options: TxnOptions) -> Result<Box<dyn StoreTxn>, StoreError> {
        self.volume.begin_at_snapshot(options)
    }
    fn prefetch(&mut self, keys: &mut dyn Iterator<Item = &Key>) -> Result<(), StoreError> {
        self.volume.prefetch(&mut keys.filter(|key| !is_local_key(key)))
    }
    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError> {
        if is_local_key(key) {
            return Ok(self.read_local(key));
        }
        // DDL locks the catalog row of a table's database. A replica cannot lock, and a local table does not
        // depend on that row.
        let skips_lock = self.is_replica && mode == ReadMode::Share && key.starts_with(&[0; 4]);
        self.volume.get(key, if skips_lock { ReadMode::Latest } else { mode })
    }

    fn scan(
        &mut self,
        range: &KeyRange,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Vec<(Key, Bytes)>, StoreError> {
        if is_local_key(&range.start) {
            return Ok(self.local.rows.lock().scan(range, reverse, limit));
        }
        self.volume.scan(range, reverse, limit, mode)
    }
    fn lock(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        if is_local_key(key) { Ok(self.read_local(key)) } else { self.volume.lock(key, wait) }
    }
    fn lock_or_share(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        if is_local_key(key) { Ok(self.read_local(key)) } else { self.volume.lock_or_share(key, wait) }
    }
    fn lock_unread(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError> {
        if is_local_key(key) { Ok(()) } else { self.volume.lock_unread(key, is_exclusive) }
    }
    fn lock_neighbor(
        &mut self,
        bound: &Key,
        reverse: bool,
        is_exclusive: bool,
    ) -> Result<Option<(Key, Bytes)>, StoreError> {
        if is_local_key(bound) { Ok(None) } else { self.volume.lock_neighbor(bound, reverse, is_exclusive) }
    }
    fn lock_gap(&mut self, key: &Key, kind: GapLockKind) -> Result<(), StoreError> {
        if is_local_key(key) { Ok(()) } else { self.volume.lock_gap(key, kind) }
    }
    fn note_locking_read(&mut self, table: u32, is_exclusive: bool) {
        self.volume.note_locking_read(table, is_exclusive);
    }
    fn set_provisional_locking(&mut self, is_enabled: bool) {
        self.volume.set_provisional_locking(is_enabled);
    }
    fn release_provisional_lock(&mut self, key: &Key) {
        self.volume.release_provisional_lock(key);
    }
    fn writes_over_newer_versions(
        &mut self,
        range: &KeyRange,
    ) -> Result<Vec<(Key, Option<Bytes>)>, StoreError> {
        self.volume.writes_over_newer_versions(range)
    }
    fn try_lock_row(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError> {
        if is_local_key(key) { Ok(()) } else { self.volume.try_lock_row(key, is_exclusive) }
    }
    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        if is_local_key(&key) { self.write_local(key, Some(value)) } else { self.volume.put(key, value) }
    }
    fn put_index_entry(&mut self, key: Key, row: Key) -> Result<(), StoreError> {
        if is_local_key(&key) {
            self.write_local(key, Some(row))
        } else {
            self.volume.put_index_entry(key, row)
        }
    }
    fn load(&mut self, entries: &mut dyn Iterator<Item = (Key, Bytes)>) -> Result<(), StoreError> {
        let mut entries = entries.peekable();
        if entries.peek().is_some_and(|(key, _)| is_local_key(key)) {
            return entries.try_for_each(|(key, value)| self.write_local(key, Some(value)));
        }
        self.volume.load(&mut entries)
    }
    fn raise_at_commit(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        if !is_local_key(&key) {
            return self.volume.raise_at_commit(key, value);
        }
        let old = self.get(&key, ReadMode::Latest)?;
        self.write_local(key, old.max(Some(value)))
    }
    fn delete(&mut self, key: Key) -> Result<(), StoreError> {
        if is_local_key(&key) { self.write_local(key, None) } else { self.volume.delete(key) }
    }
    fn add_read_check(&mut self, key: &Key) -> Result<(), StoreError> {
        if is_local_key(key) { Ok(()) } else { self.volume.add_read_check(key) }
    }
    fn lock_parent(&mut self, key: &Key) -> Result<bool, StoreError> {
        // Temporary tables have no foreign keys.
        self.volume.lock_parent(key)
    }
    fn request_locks(
        &mut self,
        keys: &mut dyn Iterator<Item = (&Key, RowLockIntent)>,
    ) -> Result<(), StoreError> {
        self.volume.request_locks(&mut keys.filter(|(key, _)| !is_local_key(key)))
    }
    fn take_lock_warning(&mut self) -> Option<&'static str> {
        self.volume.take_lock_warning()
    }
    fn note_parent_update(&mut self) {
        self.volume.note_parent_update();
    }
    fn seal(&mut self, key: &Key, children: Option<KeyRange>) -> Result<(), StoreError> {
        if is_local_key(key) { Ok(()) } else { self.volume.seal(key, children) }
    }
    fn intend_write(&mut self, key: &Key) {
        if !is_local_key(key) {
            self.volume.intend_write(key);
        }
    }
    fn log(&mut self, origin: Origin, change: &Change<'_>) -> Result<(), StoreError> {
        self.volume.log(origin, change)
    }

    fn has_written(&self, key: &Key) -> bool {
        self.volume.has_written(key)
    }
    fn has_written_table(&self, table: u32) -> bool {
        self.volume.has_written_table(table)
    }
    fn savepoint(&self) -> Savepoint {
        Savepoint((self.local.records.len() << VOLUME_SAVEPOINT_BITS) | self.volume.savepoint().0)
    }
    fn rollback_to(&mut self, Savepoint(position): Savepoint) {
        self.local.undo_to(position >> VOLUME_SAVEPOINT_BITS);
        self.volume.rollback_to(Savepoint(position & ((1 << VOLUME_SAVEPOINT_BITS) - 1)));
    }
    fn may_hold_locks(&self) -> bool {
        self.volume.may_hold_locks()
    }

    fn has_writes(&self) -> bool {
        !self.local.records.is_empty() || self.volume.has_writes()
    }
    fn commit_local_changes(&mut self) {
        self.local.commit();
    }
    fn commit(self: Box<Self>) -> Result<(), StoreError> {
        let Self { volume, mut local, .. } = *self;
        if volume.has_writes() || volume.validates_reads() {
            volume.commit()?;
        }
        local.commit();
        Ok(())
    }
    fn rollback(self: Box<Self>) {
        self.volume.rollback();
    }
    fn prepare(self: Box<Self>, name: &[u8]) -> Result<(), StoreError> {
        // An XA transaction cannot change temporary tables.
        self.volume.prepare(name)
    }
}

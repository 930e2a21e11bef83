//! The row store interface, through which all SQL statements access the volume.
//!
//! Keys and values are opaque bytes: the SQL layer encodes rows and index entries (see `node_tables::encoding`),
//! and the row store versions them. Rows and index entries are treated alike, so a unique index is just a key
//! that two transactions cannot both write. Each session runs on its own thread, and any call may block it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use node_binlog::{Change, Origin};
use node_core::ids::{Incarnation, WriterSlot};
use node_core::wire::{ReservedIds, UsedIds};
use node_error_codes::{
    ER_CAPACITY_EXCEEDED, ER_RECORD_FILE_FULL, ER_TOO_BIG_ROWSIZE, ER_TOO_LONG_KEY, ER_TRANS_CACHE_FULL,
};
use node_sql_types::error::SqlError;
use node_sql_types::isolation::IsolationLevel;

use crate::changes::ChangeTracker;

/// The encoded key of a row or index entry. It starts as [`crate::keys`] describes.
pub type Key = Bytes;

/// A row store error. Converts to a MySQL error from [`node_sql_types::error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The transaction conflicted with another: the storage nodes rejected its commit, another instance
    /// changed its rows, or it met a newer row version under `innodb_snapshot_isolation`. Error 1213; the
    /// whole transaction has been rolled back.
    #[error("write conflict: {detail}")]
    Conflict {
        /// A description of the conflict, for logging.
        detail: String,
        /// The number of the [`WriteConflict`] that has the cause, if it was logged.
        number: Option<u64>,
    },
    /// Row locks form a cycle. Error 1213; the whole transaction has been rolled back.
    #[error("deadlock among row locks")]
    Deadlock,
    /// A row lock was not granted in time. Error 1205; only the statement is rolled back.
    #[error("lock wait timeout")]
    LockTimeout,
    /// This instance cannot write: it is a replica, or a former writer that has been fenced off. Error 1290.
    #[error("this instance is read-only")]
    ReadOnly,
    /// The session or statement was killed. Error 1317.
    #[error("interrupted")]
    Killed,
    /// The transaction's writes and locks exceed the size limit. Error 1197; only the statement is rolled
    /// back.
    #[error("the transaction is larger than {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// A row key or index key exceeds the maximum length. Error 1071; only the statement is rolled back.
    #[error("a key is longer than {limit} bytes")]
    KeyTooLong {
        /// The limit in bytes.
        limit: usize,
    },
    /// A row exceeds the maximum size that can be read back. Error 1118; only the statement is rolled back.
    #[error("a row is larger than {limit} bytes")]
    RowTooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The writes and locks of all open transactions exceed the instance's memory budget. Error 3170; only
    /// the statement is rolled back.
    #[error("open transactions use more than {limit} bytes of memory")]
    OutOfMemory {
        /// The memory budget in bytes.
        limit: usize,
    },
    /// The temporary tables that a replica's session keeps in memory exceed the size limit or the instance's
    /// memory budget. Error 1114; only the statement is rolled back.
    #[error("the session's temporary tables are full")]
    TemporaryTablesFull,
    /// The volume has no quorum, or storage refused the request, for example because a disk is full. Error
    /// 1030.
    #[error("the volume is not available: {reason}")]
    Unavailable {
        /// A human-readable explanation.
        reason: String,
    },
    /// The commit's outcome could not be determined in time, so it may or may not have committed. Error 3024;
    /// the connection is closed.
    #[error("the outcome of the commit is unknown: {reason}")]
    OutcomeUnknown {
        /// A human-readable explanation.
        reason: String,
    },
}

impl StoreError {
    /// Returns a conflict without a logged cause.
    pub fn conflict(detail: impl Into<String>) -> Self {
        Self::Conflict { detail: detail.into(), number: None }
    }
}

/// What a transaction had in common with the commit of another instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConflictKind {
    /// The other transaction has changed a row or an index entry that this one had locked.
    Row,
    /// It has written into a range that this one had locked.
    Range,
    /// It has added a reference to a row that this one removed.
    Reference,
    /// It has changed a table definition, or another row of the catalog, on which this one depended.
    Definition,
}

impl ConflictKind {
    /// Returns the name that users see.
    pub fn name(self) -> &'static str {
        match self {
            Self::Row => "row",
            Self::Range => "range",
            Self::Reference => "reference",
            Self::Definition => "definition",
        }
    }
}

/// A transaction of this instance that lost a conflict with another instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteConflict {
    /// Sequence number of the conflict, starting at 1.
    pub number: u64,
    pub at: SystemTime,
    /// The connection ID of the transaction's session.
    pub connection: u64,
    /// Whether the transaction was a single statement, which is retried automatically.
    pub single_statement: bool,
    pub kind: ConflictKind,
    pub key: Key,
    /// The ordinal of the other instance, if it is known.
    pub winner: Option<u16>,
}

/// Another writer's response to a reservation of AUTO_INCREMENT values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriterIds {
    pub instance: Incarnation,
    pub writer_slot: WriterSlot,
    pub used: UsedIds,
}

/// Added to a table ID to select its hidden row number counter instead of its AUTO_INCREMENT counter.
pub const HIDDEN_ROW_COUNTER_FLAG: u32 = 1 << 31;

/// The version that a read returns and the locks that it takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// Reads the transaction's snapshot plus its own changes.
    Snapshot,
    /// Reads the latest committed version plus the transaction's own changes, without locking.
    Latest,
    /// For scans: like `Latest`, but first waits for uncommitted inserts in the range. Under REPEATABLE READ
    /// it blocks other inserts into the scanned range until the transaction ends.
    GapLock,
    /// Like `GapLock`, but fails immediately with [`StoreError::LockTimeout`] if the range has an uncommitted
    /// insert.
    GapLockNoWait,
    /// Takes a shared lock (`LOCK IN SHARE MODE`) and reads the latest committed version. The commit fails if
    /// that version is no longer current.
    Share,
    /// Takes an exclusive lock (`FOR UPDATE`, UPDATE, DELETE) and reads the latest committed version. Even if
    /// the transaction does not write the key, the commit fails if that version is no longer current.
    Update,
}

impl ReadMode {
    /// Returns the lock that a read in this mode takes on each key that it returns.
    pub fn lock_intent(self) -> Option<RowLockIntent> {
        match self {
            Self::Share => Some(RowLockIntent::Share),
            Self::Update => Some(RowLockIntent::Update),
            Self::Snapshot | Self::Latest | Self::GapLock | Self::GapLockNoWait => None,
        }
    }
}

/// The purpose for which a transaction is about to lock a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowLockIntent {
    /// Reading the key with a shared lock.
    Share,
    /// Updating or deleting the key, or reading it with an exclusive lock.
    Update,
    /// Inserting the key, which also waits for gap locks.
    Insert,
}

/// Why a statement locks the gap between two index records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapLockKind {
    /// The gap belongs to a next-key lock, whose record is locked too.
    NextKey,
    /// A search has ended in the gap.
    SearchEnd,
    /// A search has ended at a record. InnoDB locks the gap after it only if it is the last record of the index.
    IndexEnd,
    /// A unique index was checked for a duplicate. This is the only gap lock of READ COMMITTED.
    DuplicateCheck,
}

/// What to do when another transaction holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockWait {
    /// Wait up to this long (`innodb_lock_wait_timeout`).
    UpTo(Duration),
    /// Fail immediately with [`StoreError::LockTimeout`] (`NOWAIT`).
    NoWait,
}

impl LockWait {
    pub fn timeout(self) -> Duration {
        match self {
            Self::UpTo(timeout) => timeout,
            Self::NoWait => Duration::ZERO,
        }
    }
}

/// A half-open range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The inclusive lower bound.
    pub start: Key,
    /// The exclusive upper bound; `None` means unbounded.
    pub end: Option<Key>,
}

impl KeyRange {
    /// Returns the keys that are in both ranges, or `None` if there are none.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        let start = (&self.start).max(&other.start).clone();
        let end = self.end.iter().chain(&other.end).min().cloned();
        end.as_ref().is_none_or(|end| start < *end).then_some(Self { start, end })
    }
}

/// The isolation levels that the row store implements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Each statement sees the transactions committed before it started.
    ReadCommitted,
    /// All statements see the transactions committed before the first read. Locking reads also take gap
    /// locks, as in InnoDB.
    #[default]
    RepeatableRead,
}

/// Which commits a snapshot must include.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadFreshness {
    /// Every commit that this instance has applied. Used by replicas and by the consistency level
    /// `INSTANCE_RAW` (read-after-write on one instance).
    #[default]
    Local,
    /// Every commit that any instance has acknowledged. Used by the consistency level `REGIONAL_RAW`
    /// (read-after-write across the cluster) and by `aurora_replica_read_consistency=GLOBAL`.
    Global,
}

/// Session settings, captured when a transaction begins.
#[derive(Clone, Debug, Default)]
pub struct TxnOptions {
    pub isolation: Isolation,
    /// The isolation level that the session requested. Snapshots and local locks follow `isolation`. In
    /// multi-master mode, SERIALIZABLE also makes the commit validate every locking read.
    pub requested_isolation: IsolationLevel,
    /// Which commits the transaction's reads must see, both in snapshots and in reads of the latest version.
    pub freshness: ReadFreshness,
    /// `innodb_snapshot_isolation`: locking or writing a row that changed after the snapshot is a conflict.
    pub snapshot_isolation: bool,
    /// START TRANSACTION READ ONLY.
    pub read_only: bool,
    /// The transaction is a single statement, which is retried if it loses a conflict with another instance.
    pub single_statement: bool,
    /// [`RowStore::open_transactions`] includes the transaction from its first snapshot, not only from its first lock.
    pub is_listed: bool,
    /// `borealis_row_locks = CLUSTER`: the transaction's row locks also block other instances.
    pub cluster_row_locks: bool,
    /// `innodb_lock_wait_timeout`.
    pub lock_wait: Duration,
    /// Set by KILL and checked during every wait.
    pub killed: Arc<AtomicBool>,
    /// The maximum transaction size.
    pub limit: TransactionSizeLimit,
    /// The session's connection ID, reported in lock diagnostics.
    pub connection: u64,
    /// Receives a report if the transaction becomes a deadlock victim.
    pub deadlock_log: Option<Arc<dyn DeadlockRecorder>>,
    /// Receives the keys that the transaction reads and writes, while a test asks for them.
    pub access_log: Option<Arc<crate::accesses::AccessLog>>,
}

/// Receives the deadlocks that the row store has resolved.
pub trait DeadlockRecorder: std::fmt::Debug + Send + Sync {
    /// Records a deadlock. `open` is listed while the victim still holds its locks, and `refused` is its request.
    fn record(&self, open: Vec<OpenTransaction>, victim_connection: u64, refused: RowLock);
}

/// A transaction that has a snapshot, or that holds or is waiting for a lock.
#[derive(Clone, Debug, Default)]
pub struct OpenTransaction {
    /// The transaction's ID, unique within this instance.
    pub id: u64,
    /// The connection ID of the session that runs the transaction.
    pub connection: u64,
    /// The isolation level that the session requested.
    pub isolation: IsolationLevel,
    /// Time since the transaction took its first snapshot or lock.
    pub age: Duration,
    /// The transaction's locks, truncated for display.
    pub locks: Vec<RowLock>,
}

/// A lock on a key.
#[derive(Clone, Debug)]
pub struct RowLock {
    /// The key of a row or index entry.
    pub key: Key,
    pub exclusive: bool,
    /// False while the transaction is waiting for the lock.
    pub granted: bool,
    /// Whether the lock describes a conflict between an insert and a locked range, not a lock on a row.
    pub gap: bool,
}

/// `@@borealis_max_transaction_bytes`, shared by all open transactions. Raising it therefore lets a
/// transaction that hit the limit continue.
#[derive(Clone, Debug)]
pub struct TransactionSizeLimit(Arc<AtomicUsize>);

impl TransactionSizeLimit {
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(AtomicUsize::new(bytes)))
    }
    /// Returns the current limit.
    pub fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
    /// Changes the limit for all transactions that share it.
    pub fn set(&self, bytes: usize) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}

impl Default for TransactionSizeLimit {
    /// Defaults to 1 GiB.
    fn default() -> Self {
        Self::new(1 << 30)
    }
}

/// A point to which a transaction can be rolled back: the start of a statement or a SAVEPOINT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Savepoint(pub usize);

/// Transactional access to an instance's rows.
pub trait RowStore: Send + Sync + 'static {
    /// Begins a transaction. No snapshot is taken before the first read.
    fn begin(&self, options: TxnOptions) -> Box<dyn StoreTxn>;
    /// Returns the transactions that hold locks, ordered by ID.
    fn open_transactions(&self) -> Vec<OpenTransaction> {
        Vec::new()
    }
    /// Like [`RowStore::open_transactions`], but includes the transactions that other instances have registered
    /// with the lock server. The IDs are unique in the cluster.
    fn open_transactions_in_cluster(&self) -> Vec<OpenTransaction> {
        self.open_transactions()
    }
    /// Returns the recent conflicts with a number above `after`.
    fn conflicts(&self, _after: u64) -> Vec<WriteConflict> {
        Vec::new()
    }
    /// Returns whether this instance may write (the inverse of `@@innodb_read_only`).
    fn is_writable(&self) -> bool;
    /// Returns whether transactions can be SERIALIZABLE. In multi-master mode they cannot while the cluster
    /// includes a release that does not validate read ranges. Once true, the result stays true.
    fn supports_serializable(&self) -> bool {
        true
    }
    /// Blocks until this instance has applied every acknowledged commit. With a read lease, it returns at once.
    fn wait_for_acknowledged_commits(&self, _killed: &AtomicBool) -> Result<(), StoreError> {
        Ok(())
    }
    /// Blocks until this instance has applied every transaction that other writers have committed so far,
    /// including those not yet acknowledged. Schema changes use this as a barrier
    /// (`docs/rfcs/0015-schema-changes.md`). A single writer applies its commits in order and never has to
    /// wait.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`], [`StoreError::Killed`].
    fn wait_for_other_writers(&self, _killed: &AtomicBool) -> Result<(), StoreError> {
        Ok(())
    }
    /// Reserves `count` AUTO_INCREMENT values for a table and returns the first. Values are
    /// `auto_increment_step().0` apart. `last_used` returns the largest value in use; it is called once after
    /// startup in single-master mode, and every time in multi-master mode.
    ///
    /// # Errors
    ///
    /// Any error from `last_used`, or [`StoreError::ReadOnly`].
    fn reserve_auto_increment(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> Result<u64, StoreError>;
    /// Takes `count` values with a step of 1 from this instance's counter, all above `used`, and returns the
    /// first. In multi-master mode, the caller must keep the other writers from generating these values.
    fn reserve_consecutive_auto_increment(&self, table: u32, count: u64, used: u64) -> u64;
    /// Makes the other writers generate only values above a reservation, and returns the reports of those that answer.
    fn announce_reserved_ids(&self, _reserved: ReservedIds) -> Vec<WriterIds> {
        Vec::new()
    }
    /// Ensures that future AUTO_INCREMENT values are above an explicitly inserted `value`.
    fn advance_auto_increment(&self, table: u32, value: u64);
    /// Discards a table's AUTO_INCREMENT counter if the `auto_increment_resets` of its definition have changed.
    fn reset_auto_increment_if_altered(&self, table: u32, reset_count: Option<u64>);
    /// Gives unused reserved AUTO_INCREMENT values back to the table's counter, if no later values have been
    /// reserved.
    fn release_auto_increment(&self, table: u32, first: u64, count: u64);
    /// Returns the largest AUTO_INCREMENT value allocated or seen for a table, or `None` if none was
    /// requested.
    fn last_auto_increment(&self, table: u32) -> Option<u64>;
    /// Like [`RowStore::last_auto_increment`], but also if the counter has only seen explicit values.
    fn peek_auto_increment(&self, table: u32) -> Option<u64> {
        self.last_auto_increment(table)
    }
    /// Returns `(auto_increment_increment, auto_increment_offset)`: `(1, 1)`, or `(16, ordinal + 1)` in
    /// multi-master mode.
    fn auto_increment_step(&self) -> (u64, u64);
    /// Returns the names of prepared transactions (see [`StoreTxn::prepare`]).
    ///
    /// # Errors
    ///
    /// Any read error.
    fn prepared_transactions(&self, options: TxnOptions) -> Result<Vec<Bytes>, StoreError>;
    /// Commits or rolls back a prepared transaction. Returns false if none has that name. After an error the
    /// transaction is still prepared, or its outcome is unknown.
    ///
    /// # Errors
    ///
    /// The same as [`StoreTxn::commit`].
    fn finish_prepared(&self, name: &[u8], commit: bool, options: TxnOptions) -> Result<bool, StoreError>;
    /// Returns a counter that increases whenever this instance applies a change to a catalog key.
    /// Caches of table definitions and plans use it for invalidation.
    fn catalog_version(&self) -> u64;
    /// Returns which tables and catalog rows the applied commits have written.
    fn changes(&self) -> &ChangeTracker;
    /// Returns a rough estimate of the rows in a range, for query planning.
    fn estimate_rows(&self, range: &KeyRange) -> Option<u64>;
    /// Returns whether all of a range is cached. If not, estimates and samples describe only the cached part.
    fn is_cached(&self, _range: &KeyRange) -> bool {
        true
    }
    /// Returns a few evenly spaced keys from a range, or none if nothing is known about it.
    fn sample_keys(&self, _range: &KeyRange) -> Vec<Key> {
        Vec::new()
    }
}

/// A row store transaction. Dropping it rolls it back. Any method that reads or locks may fail with a
/// [`StoreError`].
pub trait StoreTxn: Send {
    /// Starts a statement. Under READ COMMITTED the next read takes a new snapshot. With
    /// [`ReadFreshness::Global`], the statement's reads include every commit acknowledged by any instance so far.
    ///
    /// # Errors
    ///
    /// The error that has rolled back the transaction. A conflict with another instance is not reported here
    /// or by a [`ReadMode::Snapshot`] read, but by the next write, other read or commit.
    fn begin_statement(&mut self) -> Result<(), StoreError>;
    /// Records that the current statement has already called [`RowStore::wait_for_acknowledged_commits`].
    fn mark_caught_up(&mut self) {}
    /// Lets a single statement lock and read the uncommitted rows of other such statements, and share a proposal
    /// with them (`docs/rfcs/0020-hot-rows.md`). The caller must retry the statement after a conflict. No result
    /// may reach the client before [`StoreTxn::commit`] or [`StoreTxn::confirm_reads_and_roll_back`] succeeds.
    fn allow_commit_groups(&mut self) {}
    /// If the transaction has read uncommitted rows, rolls it back and waits until those rows are committed.
    ///
    /// # Errors
    ///
    /// The error of the commit that failed, or [`StoreError::Killed`]. The transaction's reads are then invalid.
    fn confirm_reads_and_roll_back(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
    /// Makes the statement's reads of the latest version include every commit acknowledged by other writers,
    /// regardless of [`ReadFreshness`].
    fn require_linearizable_reads(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
    /// Returns whether other instances write concurrently (multi-master mode). They do not see this
    /// instance's locks.
    fn has_other_writers(&self) -> bool {
        false
    }
    /// Returns whether the transaction's row locks block the transactions of every writer.
    fn has_locks_on_all_writers(&self) -> bool {
        true
    }
    /// Returns whether the commit fails if another instance has written into a gap lock of this transaction.
    fn validates_gap_locks(&self) -> bool {
        false
    }
    /// Returns whether the transaction's reads are valid only if it commits, even if it has no changes. This
    /// holds for SERIALIZABLE in multi-master mode.
    fn validates_reads(&self) -> bool {
        false
    }
    /// Takes the snapshot now (START TRANSACTION WITH CONSISTENT SNAPSHOT).
    fn take_snapshot(&mut self) -> Result<(), StoreError>;
    /// Begins another transaction that reads this one's snapshot. Its isolation must be REPEATABLE READ.
    fn begin_at_snapshot(&mut self, options: TxnOptions) -> Result<Box<dyn StoreTxn>, StoreError>;
    /// Loads keys that the transaction is about to read into the cache, in one round trip.
    fn prefetch(&mut self, _keys: &mut dyn Iterator<Item = &Key>) -> Result<(), StoreError> {
        Ok(())
    }
    /// Reads one key.
    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError>;
    /// Returns up to `limit` rows of the range in key order (descending if `reverse`). Fewer than `limit`
    /// rows means that the range is exhausted. `Share` and `Update` behave like `GapLock` and also lock every
    /// returned key.
    fn scan(
        &mut self,
        range: &KeyRange,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Vec<(Key, Bytes)>, StoreError>;
    /// Locks a key for insertion, whether or not it exists, and returns its latest value, including the
    /// transaction's own change.
    fn lock(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError>;
    /// Like [`StoreTxn::lock`], but takes only a shared lock if the key exists.
    fn lock_or_share(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError> {
        self.lock(key, wait)
    }
    /// Locks a key because InnoDB would, although no result depends on its value. Other transactions wait for
    /// the lock, but the commit does not validate it.
    fn lock_unread(&mut self, _key: &Key, _is_exclusive: bool) -> Result<(), StoreError> {
        Ok(())
    }
    /// Like [`StoreTxn::lock_unread`], for the first record of an index at or after `bound`, or the last one
    /// before it if `reverse`. Returns that record.
    fn lock_neighbor(
        &mut self,
        _bound: &Key,
        _reverse: bool,
        _is_exclusive: bool,
    ) -> Result<Option<(Key, Bytes)>, StoreError> {
        Ok(None)
    }
    /// Blocks inserts between the last record of an index before `key` and the first one at or after it. Like
    /// [`StoreTxn::lock_unread`], the lock is not validated.
    fn lock_gap(&mut self, _key: &Key, _kind: GapLockKind) -> Result<(), StoreError> {
        Ok(())
    }
    /// Counts InnoDB's intention lock on a table in the transaction's weight as a deadlock victim.
    fn note_locking_read(&mut self, _table: u32, _is_exclusive: bool) {}
    /// Starts or stops taking provisional locks. A new lock that is granted without a wait stays provisional
    /// until the statement ends or another read locks the same key.
    fn set_provisional_locking(&mut self, _is_enabled: bool) {}
    /// Releases the lock on a key if it is provisional.
    fn release_provisional_lock(&mut self, _key: &Key) {}
    /// Returns the keys in a range that the transaction has written over a version that its snapshot does not
    /// see, each with its value in the snapshot.
    fn writes_over_newer_versions(
        &mut self,
        range: &KeyRange,
    ) -> Result<Vec<(Key, Option<Bytes>)>, StoreError>;
    /// Takes the row lock that a following [`StoreTxn::get`] needs, without waiting.
    ///
    /// # Errors
    ///
    /// [`StoreError::LockTimeout`] if another transaction holds a conflicting lock.
    fn try_lock_row(&mut self, key: &Key, is_exclusive: bool) -> Result<(), StoreError>;
    /// Writes a key, locking it first if necessary.
    ///
    /// # Errors
    ///
    /// Locking errors, and [`StoreError::ReadOnly`], [`StoreError::KeyTooLong`], [`StoreError::RowTooLarge`],
    /// [`StoreError::TooLarge`], [`StoreError::OutOfMemory`].
    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError>;
    /// Like [`StoreTxn::put`], for an index entry whose key contains its row's key. If the row has never
    /// existed, neither has the entry, so the entry's previous version need not be read.
    fn put_index_entry(&mut self, key: Key, row: Key) -> Result<(), StoreError> {
        self.put(key, row)
    }
    /// Writes sorted keys that have never existed, and that no other transaction can read or write, such as the entries
    /// of a new index. They are not locked, and neither later reads nor a savepoint's rollback see them.
    fn load(&mut self, entries: &mut dyn Iterator<Item = (Key, Bytes)>) -> Result<(), StoreError> {
        for (key, value) in entries {
            self.put(key, value)?;
        }
        Ok(())
    }
    /// Raises the key's value to at least `value` when the transaction commits. The key is locked only from then on,
    /// so it blocks no other open transaction. A savepoint's rollback does not undo this.
    fn raise_at_commit(&mut self, key: Key, value: Bytes) -> Result<(), StoreError> {
        let old = self.get(&key, ReadMode::Update)?;
        self.put(key, old.unwrap_or_default().max(value))
    }
    /// Deletes a key, locking it as [`StoreTxn::put`] does. An over-long key cannot exist and is ignored.
    fn delete(&mut self, key: Key) -> Result<(), StoreError>;
    /// Makes the commit fail if the key changes from the version that the transaction read (or the latest
    /// version, if it has not read the key). Takes a shared local lock. Writes use this on their tables'
    /// catalog rows to conflict with concurrent DDL.
    fn add_read_check(&mut self, key: &Key) -> Result<(), StoreError>;
    /// Takes a shared lock on the parent row of a foreign key, and returns whether the row exists. The commit
    /// fails if another instance deletes or seals the row, but not if it only updates the row.
    fn lock_parent(&mut self, key: &Key) -> Result<bool, StoreError> {
        Ok(self.get(key, ReadMode::Share)?.is_some())
    }
    /// Requests, in one round trip to the lock server, the locks that the transaction is about to take one at a
    /// time. Does nothing without [`TxnOptions::cluster_row_locks`].
    fn request_locks(
        &mut self,
        _keys: &mut dyn Iterator<Item = (&Key, RowLockIntent)>,
    ) -> Result<(), StoreError> {
        Ok(())
    }
    /// Returns a warning if locks taken since the last call block only this instance, despite
    /// [`TxnOptions::cluster_row_locks`].
    fn take_lock_warning(&mut self) -> Option<&'static str> {
        None
    }
    /// Declares that the transaction updates a foreign key's parent row and keeps its referenced key. The
    /// commit is then retried if inserts of child rows on other instances block it.
    fn note_parent_update(&mut self) {}
    /// Protects the change of a key against concurrent transactions that depend on it. The commit then fails if a
    /// transaction on another instance, not yet visible here, has committed with a read check on the key. With a
    /// single writer, local locks are sufficient.
    ///
    /// Write the key first. Until it is written, a dependent commit that becomes visible is ignored.
    ///
    /// For the parent row of a foreign key, call this before searching for its children, and pass the range that
    /// will be searched. Without `children`, every large commit of another instance counts as dependent.
    fn seal(&mut self, _key: &Key, _children: Option<KeyRange>) -> Result<(), StoreError> {
        Ok(())
    }
    /// Extends an exclusive row lock, which is local to this instance, to other instances. If the transaction
    /// writes anything, it also rewrites this row unchanged, so that only one of two concurrent transactions
    /// that locked the row can commit.
    fn intend_write(&mut self, _key: &Key) {}
    /// Records a change for the binary log. It commits and rolls back with the preceding write.
    fn log(&mut self, origin: Origin, change: &Change<'_>) -> Result<(), StoreError>;

    /// Returns whether the transaction has written or deleted a key.
    fn has_written(&self, key: &Key) -> bool;
    fn has_written_table(&self, table: u32) -> bool;
    /// Returns a savepoint at the transaction's current state.
    fn savepoint(&self) -> Savepoint;
    /// Undoes every change made since the savepoint. Locks are kept, except those of undone inserts.
    fn rollback_to(&mut self, savepoint: Savepoint);
    /// Returns true if the transaction has changes, or was aborted externally. In the latter case committing
    /// fails, because its changes are lost.
    fn has_writes(&self) -> bool;
    /// Returns false if the transaction has done nothing but read from its snapshot.
    fn may_hold_locks(&self) -> bool {
        true
    }
    /// Commits the changes to the temporary tables that the session keeps in memory. The transaction stays open.
    fn commit_local_changes(&mut self) {}
    /// Commits, and returns once the transaction is durable and visible on this instance.
    ///
    /// # Errors
    ///
    /// [`StoreError::Conflict`] or [`StoreError::Unavailable`] if nothing was committed;
    /// [`StoreError::OutcomeUnknown`] if the outcome is in doubt.
    fn commit(self: Box<Self>) -> Result<(), StoreError>;
    fn rollback(self: Box<Self>);
    /// Makes the changes durable under a name without committing them. Their locks are held until
    /// [`RowStore::finish_prepared`], even across a failover. Single-master mode only.
    ///
    /// # Errors
    ///
    /// The same as [`StoreTxn::commit`]. The transaction is rolled back unless the error is
    /// [`StoreError::OutcomeUnknown`].
    fn prepare(self: Box<Self>, name: &[u8]) -> Result<(), StoreError>;
}

impl From<StoreError> for SqlError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Conflict { number, .. } => Self { conflict_number: number, ..Self::deadlock() },
            StoreError::Deadlock => Self::deadlock(),
            StoreError::LockTimeout => Self::lock_timeout(),
            StoreError::ReadOnly => Self::read_only_server(),
            StoreError::Killed => Self::interrupted(),
            StoreError::TooLarge { limit } => Self::new(
                ER_TRANS_CACHE_FULL,
                format!(
                    "Multi-statement transaction required more than 'borealis_max_transaction_bytes' ({limit}) bytes of storage; increase this variable and try again"
                ),
            ),
            StoreError::KeyTooLong { limit } => Self::new(
                ER_TOO_LONG_KEY,
                format!("Specified key was too long; max key length is {limit} bytes"),
            ),
            StoreError::RowTooLarge { limit } => Self::new(
                ER_TOO_BIG_ROWSIZE,
                format!("Row size too large. The maximum row size, counting BLOBs, is {limit}"),
            ),
            StoreError::OutOfMemory { limit } => Self::new(
                ER_CAPACITY_EXCEEDED,
                format!(
                    "Memory capacity of {limit} bytes for 'open transactions' exceeded. Commit in smaller parts, or give the instance more memory"
                ),
            ),
            StoreError::TemporaryTablesFull => Self::new(
                ER_RECORD_FILE_FULL,
                "The temporary table is full. A read replica keeps a session's temporary tables in memory, up to 'borealis_max_transaction_bytes'; drop some of them, or use the writer",
            ),
            StoreError::Unavailable { reason } => Self::volume_unavailable(&reason),
            StoreError::OutcomeUnknown { reason } => Self::commit_outcome_unknown(&reason),
        }
    }
}

/// The maximum number of instances. Connection IDs advance in steps of this size, starting at the instance's
/// ordinal plus 1, so they are unique in the cluster.
pub const CONNECTION_ID_STEP: u32 = 16;

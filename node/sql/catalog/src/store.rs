//! What SQL needs of a row store: the only way from a statement to the volume.
//!
//! Keys and values are bytes here: the SQL layer encodes rows and index entries (see [`crate::encoding`]),
//! the store versions them. Rows and index entries are alike: a unique index is a key that two transactions
//! cannot both write. A session runs on a thread of its own; every call may block that thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use node_sql_types::error::{Again, SqlError, Then};

/// A key: see `encoding`.
pub type Key = Bytes;

/// What can go wrong in the store; [`node_sql_types::error`] turns it into MySQL's codes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// Another transaction won (a lost vote, a doomed transaction, a newer version under
    /// `innodb_snapshot_isolation`): 1213. The whole transaction has been rolled back.
    #[error("write conflict: {detail}")]
    Conflict {
        /// What met what, for a log.
        detail: String,
    },
    /// A cycle of local row locks: 1213. The whole transaction has been rolled back.
    #[error("deadlock among local transactions")]
    Deadlock,
    /// A row has changed since the statement has looked at it without a lock: see [`ReadMode::Peeked`].
    #[error("a row has changed since it was read")]
    Moved,
    /// A row lock was not granted in time: 1205. Only the statement is undone.
    #[error("lock wait timeout")]
    LockTimeout,
    /// This instance may not write (a replica, or a writer that was fenced): 1290.
    #[error("this instance is read-only")]
    ReadOnly,
    /// The session or the statement was killed: 1317.
    #[error("interrupted")]
    Killed,
    /// The transaction changes or locks more than the limit: 1197. Only the statement is undone.
    #[error("the transaction is larger than {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// A row's or an index entry's key is longer than the volume takes: 1071. Only the statement is undone.
    #[error("a key is longer than {limit} bytes")]
    KeyTooLong {
        /// The limit in bytes.
        limit: usize,
    },
    /// A row is larger than can be read back: 1118. Only the statement is undone.
    #[error("a row is larger than {limit} bytes")]
    RowTooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// What all open transactions have changed and locked is more than the instance has memory for: 3170. Only the
    /// statement is undone.
    #[error("open transactions take more than {limit} bytes of memory")]
    NoMemory {
        /// How much there is for them.
        limit: usize,
    },
    /// The volume has no quorum, or storage refused for a reason of its own (a full disk): 1030.
    #[error("the volume is not available: {reason}")]
    Unavailable {
        /// A sentence for a person.
        reason: String,
    },
    /// The outcome of a commit could not be learnt in time; it may be either: 3024-like, connection closed.
    #[error("the outcome of the commit is unknown: {reason}")]
    OutcomeUnknown {
        /// A sentence for a person.
        reason: String,
    },
}

/// Added to a table's number: hidden row numbers are counted apart from its AUTO_INCREMENT column.
pub const HIDDEN_COUNTER: u32 = 1 << 31;

/// How a key is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// As of the transaction's snapshot, with its own changes.
    Snapshot,
    /// The newest committed version, with the transaction's own changes; no lock.
    Present,
    /// Of a scan: as `Present` after waiting for those who have inserted there and not committed yet. Under REPEATABLE READ
    /// nobody else inserts into what was read until the transaction ends.
    Keep,
    /// The same, failing at once with [`StoreError::LockTimeout`] where somebody has inserted and not committed yet.
    KeepAtOnce,
    /// As `Present`, for rows of which some are going to be locked with `Peeked`.
    Peek,
    /// Of a key: as `Update`, but an error if it has changed since the statement began to `Peek`.
    Peeked,
    /// The newest committed version after locking the key for others' writes and checks
    /// (`LOCK IN SHARE MODE`); the key becomes a check of the transaction.
    Share,
    /// The newest committed version after locking the key (`FOR UPDATE`, UPDATE, DELETE); the key
    /// becomes a check of the transaction unless the transaction goes on to write it.
    Update,
}

/// What to do when a lock is not free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockWait {
    /// Wait up to this long (`innodb_lock_wait_timeout`).
    Up(Duration),
    /// Fail at once with [`StoreError::LockTimeout`] (`NOWAIT`).
    No,
}

/// A range of keys: `start` included, `end` excluded (`None`: to the end).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// First key included.
    pub start: Key,
    /// First key excluded.
    pub end: Option<Key>,
}

/// How a transaction reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Every statement sees what was committed before it began.
    ReadCommitted,
    /// Every statement sees what was committed before the first one read, and what locks rows locks the gaps between them
    /// (InnoDB's).
    #[default]
    RepeatableRead,
}

/// Which commits a snapshot must include.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Freshness {
    /// Whatever has been applied on this instance (`INSTANCE_RAW`, replicas).
    #[default]
    Local,
    /// Everything acknowledged anywhere before now (`REGIONAL_RAW`, `aurora_replica_read_consistency=GLOBAL`).
    Global,
}

/// How a session's transactions behave; read when a transaction begins.
#[derive(Clone, Debug, Default)]
pub struct TxnOptions {
    /// Isolation level.
    pub isolation: Isolation,
    /// Freshness of snapshots and of present reads.
    pub freshness: Freshness,
    /// `innodb_snapshot_isolation`: touching a row changed since the snapshot is a conflict.
    pub snapshot_isolation: bool,
    /// START TRANSACTION READ ONLY.
    pub read_only: bool,
    /// It is a single statement, which is carried out again if another instance wins.
    pub alone: bool,
    /// `innodb_lock_wait_timeout`.
    pub lock_wait: Duration,
    /// Set from outside by KILL; looked at in every wait.
    pub killed: Arc<AtomicBool>,
    /// How large the transaction may become.
    pub limit: TransactionLimit,
    /// Whose session it is of: for those who look for what is in their way.
    pub connection: u64,
}

/// A transaction that has locked something, or waits to.
#[derive(Clone, Debug, Default)]
pub struct OpenTransaction {
    /// No other one of this instance has it.
    pub number: u64,
    /// [`TxnOptions::connection`].
    pub connection: u64,
    /// How long ago it locked something for the first time.
    pub age: Duration,
    /// Not more than can be shown.
    pub locks: Vec<RowLock>,
}

/// A locked key.
#[derive(Clone, Debug)]
pub struct RowLock {
    /// Of a row or of an index entry.
    pub key: Key,
    /// Nobody else can lock it.
    pub exclusive: bool,
    /// False: somebody else has it, and is waited for.
    pub granted: bool,
}

/// `@@borealis_max_transaction_bytes`: what all open transactions are measured against, so that whoever is told
/// to increase it can go on with the transaction that was refused.
#[derive(Clone, Debug)]
pub struct TransactionLimit(Arc<AtomicUsize>);

impl TransactionLimit {
    /// A limit in bytes.
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(AtomicUsize::new(bytes)))
    }
    /// The limit now.
    pub fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
    /// Changes it for everybody who has it.
    pub fn set(&self, bytes: usize) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}

impl Default for TransactionLimit {
    /// 1 GiB.
    fn default() -> Self {
        Self::new(1 << 30)
    }
}

/// A point within a transaction to which its changes can be undone: a statement's beginning or a SAVEPOINT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark(pub usize);

/// An instance's rows.
pub trait Store: Send + Sync + 'static {
    /// Begins a transaction. No snapshot is taken before the first read.
    fn begin(&self, options: TxnOptions) -> Box<dyn StoreTxn>;
    /// Transactions that have locked something, by number.
    fn open_transactions(&self) -> Vec<OpenTransaction> {
        Vec::new()
    }
    /// Whether this instance may write (`@@innodb_read_only` is its opposite).
    fn writable(&self) -> bool;
    /// The barrier of a schema change (`docs/rfcs/0015-schema-changes.md`): returns once this instance has applied every
    /// transaction that other writers have committed so far, including those that are not acknowledged yet. A single
    /// writer applies its commits in order, and does not have to wait.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unavailable`], [`StoreError::Killed`].
    fn barrier(&self, _killed: &AtomicBool) -> Result<(), StoreError> {
        Ok(())
    }
    /// Reserves `count` consecutive AUTO_INCREMENT values of the table and returns the first. `last_used` gives the
    /// largest value in use: a single writer asks it once after a start, one of several writers every time. Values step by
    /// `auto_increment_step().0`.
    ///
    /// # Errors
    ///
    /// Those of `last_used`; [`StoreError::ReadOnly`].
    fn auto_increment(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> Result<u64, StoreError>;
    /// Makes sure that later AUTO_INCREMENT values of the table are above `value` (explicitly inserted).
    fn auto_increment_at_least(&self, table: u32, value: u64);
    /// Forgets which values of the table were given out, if it has been [`renumbered`] since.
    ///
    /// [`renumbered`]: crate::catalog::TableDef::renumbered
    fn auto_increment_since(&self, table: u32, renumbered: Option<u64>);
    /// Values that were reserved are given out again, if they were the last ones.
    fn auto_increment_back(&self, table: u32, first: u64, count: u64);
    /// The largest AUTO_INCREMENT value of the table that was given out or seen; `None` if nobody has asked for one.
    fn last_auto_increment(&self, table: u32) -> Option<u64>;
    /// `(auto_increment_increment, auto_increment_offset)`: `(1, 1)`, or `(16, ordinal + 1)` in multi-master.
    fn auto_increment_step(&self) -> (u64, u64);
    /// The names of prepared transactions (see [`StoreTxn::prepare`]).
    ///
    /// # Errors
    ///
    /// Those of reading.
    fn prepared(&self, options: TxnOptions) -> Result<Vec<Bytes>, StoreError>;
    /// Commits or rolls back a prepared transaction; false if there is none of that name. After an error it is there as
    /// before, or its outcome is unknown.
    ///
    /// # Errors
    ///
    /// Those of [`StoreTxn::commit`].
    fn end_prepared(&self, name: &[u8], commit: bool, options: TxnOptions) -> Result<bool, StoreError>;
    /// Grows by one whenever a key below `catalog_end` (see [`crate::catalog`]) has changed on this
    /// instance, by anybody: caches of table definitions and of translated statements compare it.
    fn catalog_version(&self) -> u64;
    /// A rough count of bytes or rows is enough for plans: estimated rows in the range, if known.
    fn estimate_rows(&self, range: &KeyRange) -> Option<u64>;
    /// A few keys of the range, with about as many others between them; none if nothing is known of it.
    fn some_keys(&self, _range: &KeyRange) -> Vec<Key> {
        Vec::new()
    }
}

/// A transaction. Dropping it rolls it back. What reads or locks may fail with any [`StoreError`] of waiting, locking
/// or reading.
pub trait StoreTxn: Send {
    /// A statement begins: under READ COMMITTED the next read takes a new snapshot; with
    /// [`Freshness::Global`] the snapshot and present reads of this statement include every commit
    /// acknowledged anywhere before now.
    ///
    /// # Errors
    ///
    /// [`StoreError::Conflict`] if the transaction has been doomed by a remote commit (it is rolled back).
    fn begin_statement(&mut self) -> Result<(), StoreError>;
    /// The statement that has begun may take what this instance knows for the present: all that it does with
    /// what it reads is to write upon it, and a write upon something older is refused by the vote. A conflict
    /// or a key that is there already may then be due to that, and means something only if the statement fails
    /// without this as well.
    fn assume_present(&mut self) {}
    /// Makes the statement's reads of the present include every commit that other writers have acknowledged, whatever
    /// the [`Freshness`] and despite [`StoreTxn::assume_present`].
    fn require_present(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
    /// Whether other instances write at the same time (multi-master mode). They do not know this instance's locks.
    fn has_other_writers(&self) -> bool {
        false
    }
    /// Takes the snapshot now (START TRANSACTION WITH CONSISTENT SNAPSHOT).
    fn take_snapshot(&mut self) -> Result<(), StoreError>;
    /// One key.
    fn get(&mut self, key: &Key, mode: ReadMode) -> Result<Option<Bytes>, StoreError>;
    /// Up to `limit` rows of the range in key order (descending if `reverse`). Fewer than `limit` rows
    /// means the range is exhausted. `Share` and `Update` do as `Keep`, and lock every key returned.
    fn scan(
        &mut self,
        range: &KeyRange,
        reverse: bool,
        limit: usize,
        mode: ReadMode,
    ) -> Result<Vec<(Key, Bytes)>, StoreError>;
    /// Locks a key that may not exist, for inserting it, and returns its newest committed value or own change.
    fn lock(&mut self, key: &Key, wait: LockWait) -> Result<Option<Bytes>, StoreError>;
    /// Writes a key. It is locked first if it is not yet (waiting as `lock` does).
    ///
    /// # Errors
    ///
    /// Also [`StoreError::ReadOnly`], [`StoreError::KeyTooLong`], [`StoreError::RowTooLarge`], [`StoreError::TooLarge`],
    /// [`StoreError::NoMemory`].
    fn put(&mut self, key: Key, value: Bytes) -> Result<(), StoreError>;
    /// Writes an index entry whose key holds that of its row, and which leads to it; as [`StoreTxn::put`]. Where there has
    /// never been such a row, there has been no such entry, and nothing need be read.
    fn put_entry(&mut self, key: Key, row: Key) -> Result<(), StoreError> {
        self.put(key, row)
    }
    /// Deletes a key; as [`StoreTxn::put`]. One that is too long has never been there, and nothing happens.
    fn delete(&mut self, key: Key) -> Result<(), StoreError>;
    /// The commit fails if the key is no longer at the version that the transaction has read (its
    /// snapshot's, or the present one if it was not read before). For the catalog rows of the tables used
    /// by a write: keeps DDL and DML apart. Takes a shared local lock.
    fn check(&mut self, key: &Key) -> Result<(), StoreError>;
    /// Of a row that the transaction has deleted, or given another key, before it looks for rows that refer to it: the
    /// commit fails if another instance has committed a [`StoreTxn::check`] of it that could not be seen then. Local locks
    /// are enough where there is one writer.
    fn seal(&mut self, _key: &Key) -> Result<(), StoreError> {
        Ok(())
    }
    /// Makes the exclusive lock on a row exclude other instances too: if the transaction writes anything, it also writes
    /// this row, unchanged, so that only one of two such transactions commits.
    fn intend_write(&mut self, _key: &Key) {}
    /// Where the transaction is now.
    fn mark(&self) -> Mark;
    /// Undoes every change since the mark. Locks stay.
    fn rollback_to(&mut self, mark: Mark);
    /// True if the transaction has changes, or was ended from outside: then committing it is an error, since what
    /// it changed is lost.
    fn has_writes(&self) -> bool;
    /// Commits: returns once the transaction is durable and visible here, or has failed.
    ///
    /// # Errors
    ///
    /// [`StoreError::Conflict`] (nothing happened), [`StoreError::Unavailable`] (nothing happened),
    /// [`StoreError::OutcomeUnknown`].
    fn commit(self: Box<Self>) -> Result<(), StoreError>;
    /// Rolls back.
    fn rollback(self: Box<Self>);
    /// Makes the changes durable under a name without committing them, and keeps what they have locked until
    /// [`Store::end_prepared`], whoever writes then. Single-master mode only.
    ///
    /// # Errors
    ///
    /// Those of [`StoreTxn::commit`]; but for [`StoreError::OutcomeUnknown`] the transaction is rolled back.
    fn prepare(self: Box<Self>, name: &[u8]) -> Result<(), StoreError>;
}

impl From<StoreError> for SqlError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Conflict { .. } | StoreError::Deadlock => Self::deadlock(),
            StoreError::Moved => Self { then: Then::Again(Again::Locking), ..Self::deadlock() },
            StoreError::LockTimeout => Self::lock_timeout(),
            StoreError::ReadOnly => Self::read_only_server(),
            StoreError::Killed => Self::interrupted(),
            StoreError::TooLarge { limit } => Self::new(
                1197,
                format!(
                    "Multi-statement transaction required more than 'borealis_max_transaction_bytes' ({limit}) bytes of storage; increase this variable and try again"
                ),
            ),
            StoreError::KeyTooLong { limit } => {
                Self::new(1071, format!("Specified key was too long; max key length is {limit} bytes"))
            }
            StoreError::RowTooLarge { limit } => Self::new(
                1118,
                format!("Row size too large. The maximum row size, counting BLOBs, is {limit}"),
            ),
            StoreError::NoMemory { limit } => Self::new(
                3170,
                format!(
                    "Memory capacity of {limit} bytes for 'open transactions' exceeded. Commit in smaller parts, or give the instance more memory"
                ),
            ),
            StoreError::Unavailable { reason } => Self::new(
                1030,
                format!("Got error 168 - 'the volume is not available: {reason}' from storage engine"),
            ),
            StoreError::OutcomeUnknown { reason } => {
                let text = "Query execution was interrupted: the outcome of the commit is unknown";
                Self { then: Then::OutcomeUnknown, ..Self::new(3024, format!("{text}: {reason}")) }
            }
        }
    }
}

//! A session's transactions on the catalog, and on the rows of the tables that it changes.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_coordination::CoordinationState;
use node_coordination::table_locks::{DefinitionWaitGuard, MetadataLockKey};
use node_error_codes::ER_LOCK_DEADLOCK;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::{ROW_INDEX, index_range, key_after};
use node_store_api::row_store::{Key, KeyRange, LockWait, ReadMode, RowStore, StoreTxn, TxnOptions};

use crate::ChangeClaim;

/// Maximum number of retries of a transaction after a conflict.
const RETRIES_MAX: u32 = 20;
/// Target size of a batch of rows.
const BATCH_BYTES: usize = 4 << 20;
/// The first batch is small, because the size of the rows is not known yet.
const FIRST_BATCH_ROWS: usize = 16;

/// The metadata locks and cluster locks that a session holds.
pub trait SessionLocks {
    /// Commits a transaction that has writes, subject to those locks.
    fn commit(&self, txn: Box<dyn StoreTxn>) -> SqlResult<()>;
    /// Reports that the session waits for the transactions which use a table, in case one waits for its metadata locks.
    fn register_definition_wait(&self, _table: MetadataLockKey) -> Option<DefinitionWaitGuard> {
        None
    }
}

/// The sizes at which work is divided. The simulation lowers them to suit its small tables.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimits {
    /// Number of keys read, deleted or written per transaction.
    pub batch_keys: usize,
    /// Size of the sorted entries of a new index that one transaction writes.
    pub index_load_bytes: usize,
    /// A dropped table or index with this many keys becomes a dead range.
    pub dead_range_keys_min: usize,
}

impl Default for BatchLimits {
    fn default() -> Self {
        Self { batch_keys: 2_000, index_load_bytes: 32 << 20, dead_range_keys_min: 1_000 }
    }
}

/// A session's access to the catalog.
#[derive(Clone)]
pub struct CatalogSession<'a> {
    /// The volume, and the temporary tables that the session keeps in memory.
    pub store: &'a dyn RowStore,
    /// The instance that runs the session.
    pub instance: &'a Arc<CoordinationState>,
    /// The session's other locks.
    pub locks: &'a dyn SessionLocks,
    /// The options of each transaction.
    pub options: TxnOptions,
    /// How long to wait for a row lock.
    pub wait: LockWait,
    /// How long to wait for the transactions that depend on a table's definition.
    pub definition_wait: LockWait,
    /// The sizes of batches.
    pub limits: BatchLimits,
    /// The change that the session is preparing. Every transaction fails once that change has been rolled back.
    pub claim: Option<ChangeClaim>,
}

/// A position in the rows of a table, for [`CatalogSession::read_batch`].
pub struct RowBatches {
    rest: KeyRange,
    batch_rows: usize,
    /// Whether `rest` has index entries, whose values are row keys.
    is_index: bool,
}

impl RowBatches {
    /// Returns the position before the first row of a table.
    pub fn of_table(table: u32) -> Self {
        Self::in_range(index_range(table, ROW_INDEX))
    }

    /// Returns the position before the first key of a range.
    pub fn in_range(range: KeyRange) -> Self {
        Self { rest: range, batch_rows: FIRST_BATCH_ROWS, is_index: false }
    }

    /// Returns the position before a table's first row in the order of a secondary index.
    pub fn in_index_order(table: u32, index: u32) -> Self {
        Self { is_index: true, ..Self::in_range(index_range(table, index)) }
    }
}

impl CatalogSession<'_> {
    /// Runs a transaction, retrying on conflict.
    pub fn transaction<T>(&self, mut body: impl FnMut(&mut dyn StoreTxn) -> SqlResult<T>) -> SqlResult<T> {
        self.owned_transaction(|mut txn| body(&mut *txn).map(|value| (txn, value)))
    }

    /// Like [`Self::transaction`], for a body that must own the transaction until it returns.
    pub fn owned_transaction<T>(
        &self,
        mut body: impl FnMut(Box<dyn StoreTxn>) -> SqlResult<(Box<dyn StoreTxn>, T)>,
    ) -> SqlResult<T> {
        let mut attempt = || {
            let mut txn = self.store.begin(self.options.clone());
            txn.begin_statement()?;
            if let Some(claim) = &self.claim {
                claim.verify(&mut *txn, self.instance)?;
            }
            let (txn, value) = body(txn)?;
            if txn.has_writes() {
                self.locks.commit(txn)?;
            }
            Ok::<T, SqlError>(value)
        };
        for _ in 0..RETRIES_MAX {
            match attempt() {
                Err(error) if error.code == ER_LOCK_DEADLOCK => {}
                result => return result,
            }
        }
        attempt()
    }

    /// Waits until every transaction that committed under a table's old definition is visible on this instance.
    /// Call this after committing a new definition.
    pub(crate) fn wait_for_earlier_commits(&self) -> SqlResult<()> {
        Ok(self.store.wait_for_other_writers(&self.options.killed)?)
    }

    /// Lets KILL stop a statement between two batches of rows.
    pub fn check_not_killed(&self) -> SqlResult<()> {
        if self.options.killed.load(Ordering::Relaxed) { Err(SqlError::interrupted()) } else { Ok(()) }
    }

    /// Reads the next batch of rows, which is smaller if the rows are wide. Returns `None` after the last row.
    pub fn read_batch(&self, position: &mut RowBatches) -> SqlResult<Option<Vec<(Key, Bytes)>>> {
        self.check_not_killed()?;
        let limit = position.batch_rows.min(self.limits.batch_keys);
        let rows = self.transaction(|txn| {
            let mut rows = txn.scan(&position.rest, false, limit, ReadMode::Latest)?;
            for (_, value) in rows.iter_mut().filter(|_| position.is_index) {
                let missing = || SqlError::internal("an index entry refers to a row that does not exist");
                *value = txn.get(value, ReadMode::Latest)?.ok_or_else(missing)?;
            }
            Ok(rows)
        })?;
        let Some((last, _)) = rows.last() else { return Ok(None) };
        position.rest.start = key_after(last);
        let bytes: usize = rows.iter().map(|(_, row)| row.len()).sum();
        position.batch_rows = (limit * 4).min(BATCH_BYTES * rows.len() / bytes.max(1)).max(1);
        Ok(Some(rows))
    }
}

//! Statements on a small table with a primary key and a unique column, whose keys are taken and freed all the time.

use bytes::Bytes;
use node_core::ids::Key;
use node_store_api::row_store::{LockWait, ReadMode, StoreError, StoreTxn};

use super::binary_log::log_change;
use super::replica::RowEvent;
use super::session::LOCK_WAIT_TIMEOUT;
use super::workload::key;
use crate::Random;

pub(super) const ROWS: u64 = 4;
const VALUES: u64 = 4;

/// A change of one row. The fields are its primary key and its unique value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UniqueRowOp {
    /// Inserts the row or changes its value, unless another row has that value.
    Upsert(u64, u64),
    /// Deletes the rows that have the primary key or the value, and inserts the row.
    Replace(u64, u64),
    Delete(u64),
}

/// Returns changes of one row, which often take a key and free it again.
pub(super) fn random_ops(random: &mut Random) -> Vec<UniqueRowOp> {
    use UniqueRowOp::{Delete, Replace, Upsert};
    let (row, value) = (random.below(ROWS), random.below(VALUES));
    match random.below(6) {
        0 => vec![Upsert(row, value)],
        1 => vec![Replace(row, value)],
        2 => vec![Delete(row)],
        3 => vec![Upsert(row, value), Upsert(row, random.below(VALUES))],
        4 => vec![Replace(row, value), Replace(random.below(ROWS), value)],
        _ => vec![Upsert(row, value), Delete(row)],
    }
}

/// Returns the key of a row, whose value is its unique value.
pub(super) fn row_key(row: u64) -> Key {
    key(b'K', row)
}

/// Returns the key of an entry of the unique index, whose value is the number of its row.
fn entry_key(value: u64) -> Key {
    key(b'U', value)
}

pub(super) fn keys() -> impl Iterator<Item = Key> {
    (0..ROWS).map(row_key).chain((0..VALUES).map(entry_key))
}

/// Checks for a duplicate, as the SQL layer does before an insert.
fn lock(txn: &mut dyn StoreTxn, key: &Key) -> Result<Option<u64>, StoreError> {
    Ok(txn.lock(key, LockWait::UpTo(LOCK_WAIT_TIMEOUT))?.map(|value| value[0].into()))
}

fn insert(txn: &mut dyn StoreTxn, row: u64, value: u64) -> Result<(), StoreError> {
    txn.put(row_key(row), Bytes::from(vec![value as u8]))?;
    txn.put(entry_key(value), Bytes::from(vec![row as u8]))?;
    log_change(txn, RowEvent::InsertUnique(row, value))
}

fn delete(txn: &mut dyn StoreTxn, row: u64) -> Result<(), StoreError> {
    let Some(old) = txn.get(&row_key(row), ReadMode::Update)? else { return Ok(()) };
    txn.delete(row_key(row))?;
    txn.delete(entry_key(old[0].into()))?;
    log_change(txn, RowEvent::DeleteUnique(row, old[0].into()))
}

pub(super) fn run(op: UniqueRowOp, txn: &mut dyn StoreTxn) -> Result<(), StoreError> {
    let (row, value) = match op {
        UniqueRowOp::Delete(row) => return delete(txn, row),
        UniqueRowOp::Upsert(row, value) | UniqueRowOp::Replace(row, value) => (row, value),
    };
    let savepoint = txn.savepoint();
    if lock(txn, &row_key(row))?.is_some() {
        delete(txn, row)?;
    }
    match (lock(txn, &entry_key(value))?, op) {
        (None, _) => {}
        (Some(owner), UniqueRowOp::Replace(..)) => delete(txn, owner)?,
        (Some(_), _) => {
            txn.rollback_to(savepoint);
            return Ok(());
        }
    }
    insert(txn, row, value)
}

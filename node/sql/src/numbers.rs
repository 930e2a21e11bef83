//! AUTO_INCREMENT values that outlive their rows.
//!
//! The next value is above the largest one in the table, so nothing has to be kept as long as that row is there. Whoever
//! removes it writes its number beside the table's rows, in the same transaction: then no writer gives it out again, after a
//! restart or a failover either.

use bytes::Bytes;
use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::convert::counted;
use node_sql_catalog::encoding::{ROW_INDEX, decode_row, index_prefix, index_range};
use node_sql_catalog::store::{Isolation, Key, LockWait, ReadMode, Store, StoreError, StoreTxn, TxnOptions};

/// Where the numbers are, as if they were an index of the table.
const NUMBERS_INDEX: u32 = 0;
/// Numbers that differ in this do not write one key: they are of different instances in multi-master mode.
const KEYS: u64 = 16;

fn key_of(table: u32, number: u64) -> Key {
    let mut key = index_prefix(table, NUMBERS_INDEX);
    key.push((number % KEYS) as u8);
    key.into()
}

/// Writes that all numbers up to this one have been used.
pub(crate) fn keep(txn: &mut dyn StoreTxn, table: u32, number: u64) -> Result<(), StoreError> {
    let value = Bytes::copy_from_slice(&number.to_be_bytes());
    // Any key will do, so an open transaction that has the usual one is not waited for.
    for other in 0..KEYS {
        let key = key_of(table, number.wrapping_add(other));
        match txn.lock(&key, LockWait::No) {
            // The bytes sort as the numbers do.
            Ok(kept) => return txn.put(key, kept.map_or(value.clone(), |kept| kept.max(value))),
            Err(StoreError::LockTimeout) => {}
            Err(error) => return Err(error),
        }
    }
    txn.put(key_of(table, number), value)
}

/// Forgets those that were kept.
pub(crate) fn forget(txn: &mut dyn StoreTxn, table: u32) -> Result<(), StoreError> {
    for (key, _) in txn.scan(&index_range(table, NUMBERS_INDEX), false, KEYS as usize, ReadMode::Present)? {
        txn.delete(key)?;
    }
    Ok(())
}

/// A row loses its number. `known`: a number of the table that is certain not to be given out again, with all below it;
/// this function finds larger ones.
pub(crate) fn lose(
    store: &dyn Store,
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    (column, number): (usize, u64),
    known: &mut u64,
) -> Result<(), StoreError> {
    if number < *known {
        return Ok(());
    }
    // What this transaction has written itself may still be undone.
    let options =
        TxnOptions { isolation: Isolation::ReadCommitted, read_only: true, ..TxnOptions::default() };
    let mut committed = store.begin(options);
    committed.begin_statement()?;
    *known = largest(table, column, &mut *committed, ReadMode::Present)?;
    if number < *known { Ok(()) } else { keep(txn, table.id, number) }
}

/// The largest value of a table's AUTO_INCREMENT column that is or was in use, or the one before that with which it begins.
pub(crate) fn largest(
    table: &TableDef,
    column: usize,
    txn: &mut dyn StoreTxn,
    mode: ReadMode,
) -> Result<u64, StoreError> {
    let unreadable = || StoreError::Unavailable { reason: "a stored row is damaged".to_owned() };
    let mut largest = table.auto_increment.map_or(0, |next| next.saturating_sub(1));
    for (_, kept) in txn.scan(&index_range(table.id, NUMBERS_INDEX), false, KEYS as usize, mode)? {
        let kept = <[u8; 8]>::try_from(&kept[..]).map_err(|_| unreadable())?;
        largest = largest.max(u64::from_be_bytes(kept));
    }
    let Some(index) = table.indexes.iter().find(|i| i.columns.first() == Some(&column)) else {
        return Ok(largest);
    };
    let id = if index.primary { ROW_INDEX } else { index.id };
    let last = txn.scan(&index_range(table.id, id), true, 1, mode)?;
    let row = match last.into_iter().next() {
        Some((_, row_key)) if !index.primary => txn.get(&row_key, mode)?,
        last => last.map(|(_, row)| row),
    };
    let Some(row) = row else { return Ok(largest) };
    let values = decode_row(table, &row).map_err(|_| unreadable())?;
    Ok(largest.max(values.get(column).and_then(counted).unwrap_or(0)))
}

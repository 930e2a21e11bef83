//! Persists AUTO_INCREMENT values whose rows have been removed.
//!
//! A table's next value is above the largest value in its rows, so nothing needs to be stored while the row
//! with the largest value exists. A transaction that removes that row also records the value under a separate
//! key of the table. No writer then reuses the value, even after a restart or failover.

use bytes::Bytes;
use node_store_api::keys::{ROW_INDEX, index_prefix, index_range};
use node_store_api::row_store::{
    Isolation, Key, LockWait, ReadMode, RowStore, StoreError, StoreTxn, TxnOptions,
};
use node_tables::column_conversion::auto_increment_value;
use node_tables::definition::TableDef;
use node_tables::encoding::decode_row;

/// The pseudo index id under which a table's used AUTO_INCREMENT values are recorded.
const AUTO_INCREMENT_INDEX: u32 = 0;
/// The number of keys over which a table's used AUTO_INCREMENT values are recorded. In multi-master mode, each writer
/// has its own. A single writer spreads its transactions over all of them.
const KEY_COUNT: u64 = 16;
/// The number of keys that record used values: the counter keys, followed by the reservation key.
const RECORDS_MAX: usize = KEY_COUNT as usize + 1;

fn auto_increment_key(table: u32, number: u64) -> Key {
    let mut key = index_prefix(table, AUTO_INCREMENT_INDEX);
    key.push(number as u8);
    key.into()
}

fn counter_key(table: u32, number: u64) -> Key {
    auto_increment_key(table, number % KEY_COUNT)
}

/// Returns the key that holds the end of the table's latest range of consecutive values in multi-master mode.
pub(crate) fn reservation_key(table: u32) -> Key {
    auto_increment_key(table, KEY_COUNT)
}

/// Returns the key through which reservations conflict with the inserts of the writer that has this
/// `auto_increment_offset`. Its value is an eight-byte zero, because earlier releases read it as a used value.
pub(crate) fn reservation_conflict_key(table: u32, offset: u64) -> Key {
    auto_increment_key(table, KEY_COUNT + offset)
}

fn counter_value(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// Returns the counter key that no other writer changes.
fn own_counter_key(store: &dyn RowStore, table: u32) -> Key {
    counter_key(table, store.auto_increment_step().1 - 1)
}

/// Records that all AUTO_INCREMENT values of a table up to `number` have been used.
pub(crate) fn record_used_value(
    store: &dyn RowStore,
    txn: &mut dyn StoreTxn,
    table: u32,
    number: u64,
) -> Result<(), StoreError> {
    let value = counter_value(number);
    if txn.has_other_writers() {
        let key = own_counter_key(store, table);
        let recorded = txn.get(&key, ReadMode::Update)?;
        return txn.put(key, recorded.unwrap_or_default().max(value));
    }
    // The value may be recorded under any of the table's counter keys, so try the next key instead of waiting
    // for a locked one.
    for other in 0..KEY_COUNT {
        let key = counter_key(table, number.wrapping_add(other));
        match txn.lock(&key, LockWait::NoWait) {
            // The values are stored big-endian, so comparing their bytes compares the numbers.
            Ok(recorded) => {
                return txn.put(key, recorded.map_or(value.clone(), |recorded| recorded.max(value)));
            }
            Err(StoreError::LockTimeout) => {}
            Err(error) => return Err(error),
        }
    }
    txn.put(counter_key(table, number), value)
}

/// Deletes the records of a table's used AUTO_INCREMENT values.
pub(crate) fn clear_used_values(txn: &mut dyn StoreTxn, table: u32) -> Result<(), StoreError> {
    for (key, _) in
        txn.scan(&index_range(table, AUTO_INCREMENT_INDEX), false, RECORDS_MAX, ReadMode::Latest)?
    {
        txn.delete(key)?;
    }
    Ok(())
}

/// Records an AUTO_INCREMENT value that a deleted or updated row no longer holds, so that it is not reused.
/// Does nothing if a larger value is committed. `high_water` caches the largest value that is known never to
/// be reused, and is updated.
pub(crate) fn record_removed_value(
    store: &dyn RowStore,
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    (column, number): (usize, u64),
    high_water: &mut u64,
) -> Result<(), StoreError> {
    if number < *high_water {
        return Ok(());
    }
    // Read committed data only: this transaction's own writes may still be rolled back.
    let options =
        TxnOptions { isolation: Isolation::ReadCommitted, read_only: true, ..TxnOptions::default() };
    let mut committed = store.begin(options);
    committed.begin_statement()?;
    *high_water = largest_used_value(table, column, &mut *committed, ReadMode::Latest)?;
    if number < *high_water {
        return Ok(());
    }
    if !txn.has_other_writers() {
        return record_used_value(store, txn, table.id, number);
    }
    // All transactions of this writer share one key, so none of them may lock it while it is open.
    store.advance_auto_increment(table.id, number);
    txn.raise_at_commit(own_counter_key(store, table.id), counter_value(number))
}

/// Returns the largest AUTO_INCREMENT value that a table has ever used, or its start value minus one.
pub(crate) fn largest_used_value(
    table: &TableDef,
    column: usize,
    txn: &mut dyn StoreTxn,
    mode: ReadMode,
) -> Result<u64, StoreError> {
    let unreadable = || StoreError::Unavailable { reason: "a stored row is corrupt".to_owned() };
    let mut largest_used_value = table.auto_increment.map_or(0, |next| next.saturating_sub(1));
    for (_, recorded) in txn.scan(&index_range(table.id, AUTO_INCREMENT_INDEX), false, RECORDS_MAX, mode)? {
        let recorded = <[u8; 8]>::try_from(&recorded[..]).map_err(|_| unreadable())?;
        largest_used_value = largest_used_value.max(u64::from_be_bytes(recorded));
    }
    let Some(index) = table.indexes.iter().find(|i| i.columns.first() == Some(&column)) else {
        return Ok(largest_used_value);
    };
    let id = if index.primary { ROW_INDEX } else { index.id };
    let last = txn.scan(&index_range(table.id, id), true, 1, mode)?;
    let row = match last.into_iter().next() {
        Some((_, row_key)) if !index.primary => txn.get(&row_key, mode)?,
        last => last.map(|(_, row)| row),
    };
    let Some(row) = row else { return Ok(largest_used_value) };
    let values = decode_row(table, &row).map_err(|_| unreadable())?;
    Ok(largest_used_value.max(values.get(column).and_then(auto_increment_value).unwrap_or(0)))
}

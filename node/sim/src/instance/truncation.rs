//! Simulates a table that is repeatedly replaced by one with a new ID, which leaves a dead key range each time.

use bytes::Bytes;
use node_core::dead_ranges::marker_key;
use node_core::ids::Key;
use node_sql_catalog::storage::row_store::{ReadMode, StoreError, StoreTxn};

use super::workload::key;

const FIRST_TABLE_ID: u32 = 250;

fn definition_key() -> Key {
    key(b't', 0)
}

fn table_id(txn: &mut dyn StoreTxn, mode: ReadMode) -> Result<u32, StoreError> {
    let definition = txn.get(&definition_key(), mode)?;
    Ok(definition.and_then(|id| id.first_chunk().copied()).map_or(FIRST_TABLE_ID, u32::from_be_bytes))
}

fn row_keys(table: u32) -> impl Iterator<Item = Key> {
    (0..3).map(move |row| [&table.to_be_bytes()[..], &[0, 1, row]].concat().into())
}

pub(super) fn replace_table(txn: &mut dyn StoreTxn) -> Result<(), StoreError> {
    let old = table_id(txn, ReadMode::Update)?;
    let new = Bytes::copy_from_slice(&(old + 1).to_be_bytes());
    row_keys(old + 1).chain([definition_key()]).try_for_each(|key| txn.put(key, new.clone()))?;
    txn.put(marker_key(&old.to_be_bytes()), Bytes::new())
}

/// Reads the table that the transaction's snapshot sees.
pub(super) fn read_table(txn: &mut dyn StoreTxn) -> Result<Vec<(Key, Option<Bytes>)>, StoreError> {
    let keys = row_keys(table_id(txn, ReadMode::Snapshot)?);
    keys.map(|key| txn.get(&key, ReadMode::Snapshot).map(|value| (key, value))).collect()
}

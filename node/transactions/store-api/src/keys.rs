//! The start of every key, `table id (4, big-endian) ‖ index id (2)`, and the ranges of tables and indexes.

use crate::row_store::{Key, KeyRange};

/// The ID of the clustered index, which holds the rows.
pub const ROW_INDEX: u32 = 1;
/// Length of the table ID and index ID at the start of every key.
pub const KEY_PREFIX_LEN: usize = 6;

/// Returns the prefix shared by all keys of an index.
pub fn index_prefix(table: u32, index: u32) -> Vec<u8> {
    let mut key = Vec::with_capacity(32);
    key.extend_from_slice(&table.to_be_bytes());
    // Index IDs fit in 16 bits, because `ddl` refuses to allocate larger ones.
    key.extend_from_slice(&(index as u16).to_be_bytes());
    key
}

/// Returns the smallest byte string greater than every string that starts with `prefix`, if one exists.
pub fn prefix_successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut next = prefix.to_vec();
    while let Some(last) = next.last_mut() {
        if *last == u8::MAX {
            next.pop();
        } else {
            *last += 1;
            return Some(next);
        }
    }
    None
}

/// Returns the range of all keys that start with `prefix`.
pub fn prefix_range(prefix: Vec<u8>) -> KeyRange {
    let end = prefix_successor(&prefix).map(Key::from);
    KeyRange { start: Key::from(prefix), end }
}

/// Returns the key range of an index.
pub fn index_range(table: u32, index: u32) -> KeyRange {
    prefix_range(index_prefix(table, index))
}

/// Returns the IDs of the table and the index to which a key belongs, or `None` for a key of the catalog.
pub fn index_of_key(key: &[u8]) -> Option<(u32, u32)> {
    let (table, rest) = key.split_first_chunk()?;
    Some((u32::from_be_bytes(*table), u16::from_be_bytes(*rest.first_chunk()?).into()))
        .filter(|(table, _)| *table != 0)
}

/// Returns whether a key belongs to a table's row.
pub fn is_row_key(key: &[u8]) -> bool {
    matches!(index_of_key(key), Some((_, ROW_INDEX)))
}

/// Returns the key range of a table, including all its indexes.
pub fn table_range(table: u32) -> KeyRange {
    prefix_range(table.to_be_bytes().to_vec())
}

/// Returns the smallest key greater than `key`.
pub fn key_after(key: &Key) -> Key {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    next.into()
}

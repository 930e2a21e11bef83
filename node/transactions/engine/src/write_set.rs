//! A transaction's uncommitted writes and their undo log.

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;

use bytes::Bytes;
use node_core::ids::Key;
use node_core::txn::Write;
use node_store_api::keys::is_row_key;
use node_store_api::row_store::Savepoint;

/// The transaction's latest uncommitted value for each key. `None` is a deletion.
#[derive(Clone, Debug, Default)]
pub(super) struct WriteSet {
    rows: BTreeMap<Key, Option<Bytes>>,
    /// The value that each write replaced, in order. The outer `None` means that the transaction had not
    /// written the key.
    undo: Vec<(Key, Option<Option<Bytes>>)>,
    bytes: usize,
    /// Total size of the keys in `rows`, in bytes.
    key_bytes: usize,
    /// The number of entries in `undo` that belong to rows rather than index entries.
    row_changes: u64,
    /// The writes of [`node_store_api::row_store::StoreTxn::load`], which only the commit reads.
    pub(super) loaded: Vec<Write>,
}

impl WriteSet {
    pub(super) fn set(&mut self, key: Key, value: Option<Bytes>) {
        self.bytes += write_bytes(&key, &value);
        self.row_changes += u64::from(is_row_key(&key));
        let before = self.rows.insert(key.clone(), value);
        if before.is_none() {
            self.key_bytes += key.len();
        }
        self.undo.push((key, before));
    }
    pub(super) fn rows(&self) -> &BTreeMap<Key, Option<Bytes>> {
        &self.rows
    }
    /// Returns the number of written keys and their total length.
    pub(super) fn key_count_and_bytes(&self) -> (usize, usize) {
        (self.rows.len(), self.key_bytes)
    }
    /// Returns the key's uncommitted value, or `None` if the transaction has not written it.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        if self.rows.is_empty() { None } else { self.rows.get(key) }
    }
    /// Returns the uncommitted values in a key range.
    pub(super) fn range(&self, start: &[u8], end: Option<&[u8]>) -> btree_map::Range<'_, Key, Option<Bytes>> {
        let end = match end {
            // `BTreeMap::range` panics if the range ends before it starts.
            Some(end) if end <= start => Bound::Excluded(start),
            Some(end) => Bound::Excluded(end),
            None => Bound::Unbounded,
        };
        self.rows.range::<[u8], _>((Bound::Included(start), end))
    }
    /// Returns the total size of all written keys and values. Overwritten values count too, because they are
    /// kept for savepoints.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
    pub(super) fn row_changes(&self) -> u64 {
        self.row_changes
    }
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
    pub(super) fn has_changes(&self) -> bool {
        !self.rows.is_empty() || !self.loaded.is_empty()
    }
    /// Returns the keys whose uncommitted value a later write has replaced or deleted, possibly several times each.
    pub(super) fn overwritten_keys(&self) -> impl Iterator<Item = &Key> {
        self.undo.iter().filter(|(_, before)| matches!(before, Some(Some(_)))).map(|(key, _)| key)
    }
    /// Returns the current position in the undo log.
    pub(super) fn savepoint(&self) -> Savepoint {
        Savepoint(self.undo.len())
    }
    /// Undoes all writes made after the savepoint. Returns the keys that are no longer written, newest first.
    pub(super) fn undo_to(&mut self, savepoint: Savepoint) -> Vec<Key> {
        let mut removed = Vec::new();
        while self.undo.len() > savepoint.0 {
            let Some((key, before)) = self.undo.pop() else { break };
            self.row_changes -= u64::from(is_row_key(&key));
            let after = match before {
                Some(value) => self.rows.insert(key.clone(), value),
                None => {
                    self.key_bytes -= key.len();
                    removed.push(key.clone());
                    self.rows.remove(&key)
                }
            };
            self.bytes -= after.map_or(0, |value| write_bytes(&key, &value));
        }
        removed
    }
    /// Removes and returns all writes, in key order.
    pub(super) fn take(&mut self) -> BTreeMap<Key, Option<Bytes>> {
        self.undo.clear();
        (self.bytes, self.key_bytes, self.row_changes) = (0, 0, 0);
        self.loaded = Vec::new();
        std::mem::take(&mut self.rows)
    }
    pub(super) fn take_with_loaded(&mut self) -> (BTreeMap<Key, Option<Bytes>>, Vec<Write>) {
        let loaded = std::mem::take(&mut self.loaded);
        (self.take(), loaded)
    }
}

/// Returns the size that a write adds to [`WriteSet::bytes`].
pub(super) fn write_bytes(key: &Key, value: &Option<Bytes>) -> usize {
    key.len() + value.as_ref().map_or(0, Bytes::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_to_a_savepoint_restores_values_and_size() {
        let mut overlay = WriteSet::default();
        let (a, b) = (Key::from_static(b"a"), Key::from_static(b"b"));
        overlay.set(a.clone(), Some(Bytes::from_static(b"1")));
        let (savepoint, bytes, key_count_and_bytes) =
            (overlay.savepoint(), overlay.bytes(), overlay.key_count_and_bytes());
        assert_eq!((bytes, key_count_and_bytes), (2, (1, 1)));
        overlay.set(a.clone(), Some(Bytes::from_static(b"22")));
        overlay.set(b.clone(), None);
        overlay.set(a.clone(), None);
        assert_eq!(overlay.get(b"b"), Some(&None));
        assert_eq!((overlay.bytes(), overlay.key_count_and_bytes()), (7, (2, 2)));
        overlay.undo_to(savepoint);
        assert_eq!(overlay.get(b"a"), Some(&Some(Bytes::from_static(b"1"))));
        assert_eq!(overlay.get(b"b"), None);
        assert_eq!((overlay.bytes(), overlay.key_count_and_bytes()), (bytes, key_count_and_bytes));
        overlay.undo_to(Savepoint(0));
        assert!(overlay.is_empty() && overlay.bytes() == 0);
        assert_eq!(overlay.range(b"b", Some(b"a")).count(), 0);
    }
}

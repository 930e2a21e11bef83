//! The keys and counters of a session's local tables, and the memory that they use.

use std::collections::{BTreeMap, HashMap, btree_map};
use std::ops::Bound;

use bytes::Bytes;
use node_locks::memory_budget::MemoryReservation;
use node_store_api::keys::KEY_PREFIX_LEN;
use node_store_api::row_store::{Key, KeyRange, StoreError};

/// The approximate memory use of a map entry or an undo record, apart from its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 128;
/// The maximum number of keys that an estimate for a part of an index counts.
const COUNTED_KEYS_MAX: usize = 10_000;

/// A changed key with its previous value.
pub(super) type UndoRecord = (Key, Option<Bytes>);

#[derive(Default)]
pub(super) struct LocalRows {
    rows: BTreeMap<Key, Bytes>,
    /// The number of keys in each index, by key prefix.
    index_sizes: HashMap<[u8; KEY_PREFIX_LEN], usize>,
    /// The size of `rows` and of all undo records.
    bytes: usize,
    memory: MemoryReservation,
    /// The next value of each AUTO_INCREMENT counter and hidden row number counter.
    pub(super) next_values: HashMap<u32, u64>,
    /// Each table's `auto_increment_resets` when its counter was last used.
    pub(super) counter_resets: HashMap<u32, Option<u64>>,
}

fn entry_bytes(key: &Key, value: Option<&Bytes>) -> usize {
    ENTRY_OVERHEAD_BYTES + key.len() + value.map_or(0, Bytes::len)
}

impl LocalRows {
    pub(super) fn get(&self, key: &Key) -> Option<Bytes> {
        self.rows.get(key).cloned()
    }
    pub(super) fn range<'a>(&'a self, range: &KeyRange) -> btree_map::Range<'a, Key, Bytes> {
        // `BTreeMap::range` panics if the range ends before it starts.
        let end = range.end.as_ref().map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(&range.start)));
        self.rows.range::<Key, _>((Bound::Included(&range.start), end))
    }
    pub(super) fn scan(&self, range: &KeyRange, reverse: bool, limit: usize) -> Vec<(Key, Bytes)> {
        let rows = self.range(range).map(|(key, value)| (key.clone(), value.clone()));
        if reverse { rows.rev().take(limit).collect() } else { rows.take(limit).collect() }
    }
    pub(super) fn estimate_count(&self, range: &KeyRange) -> usize {
        let is_whole_index = range.end.as_ref().is_some_and(|end| end.len() <= KEY_PREFIX_LEN);
        match <[u8; KEY_PREFIX_LEN]>::try_from(&range.start[..]) {
            Ok(prefix) if is_whole_index => self.index_sizes.get(&prefix).copied().unwrap_or(0),
            _ => self.range(range).take(COUNTED_KEYS_MAX).count(),
        }
    }
    /// Writes or deletes a key. The caller must pass the result to [`Self::undo`] or [`Self::discard`]. A deletion
    /// never fails, so that a session at its limit can free memory.
    pub(super) fn write(
        &mut self,
        key: Key,
        value: Option<Bytes>,
        limit: usize,
    ) -> Result<UndoRecord, StoreError> {
        if value.is_some() {
            let needed = self.bytes + entry_bytes(&key, value.as_ref()) + entry_bytes(&key, None);
            if needed > limit || !self.memory.resize(needed) {
                return Err(StoreError::TemporaryTablesFull);
            }
        }
        let before = self.replace(&key, value);
        self.bytes += entry_bytes(&key, before.as_ref());
        Ok((key, before))
    }
    /// Reverts changes, last one first.
    pub(super) fn undo(&mut self, records: impl DoubleEndedIterator<Item = UndoRecord>) {
        for (key, before) in records.rev() {
            self.bytes -= entry_bytes(&key, before.as_ref());
            self.replace(&key, before);
        }
        self.release_unused_memory();
    }
    /// Makes changes permanent by discarding their undo records.
    pub(super) fn discard(&mut self, records: impl Iterator<Item = UndoRecord>) {
        self.bytes -= records.map(|(key, before)| entry_bytes(&key, before.as_ref())).sum::<usize>();
        self.release_unused_memory();
    }
    pub(super) fn remove_range(&mut self, range: &KeyRange) {
        loop {
            let Some(key) = self.range(range).next().map(|(key, _)| key.clone()) else { break };
            self.replace(&key, None);
        }
        self.release_unused_memory();
    }
    fn replace(&mut self, key: &Key, value: Option<Bytes>) -> Option<Bytes> {
        let exists = value.is_some();
        let before = match value {
            Some(value) => {
                self.bytes += entry_bytes(key, Some(&value));
                self.rows.insert(key.clone(), value)
            }
            None => self.rows.remove(key),
        };
        self.bytes -= before.as_ref().map_or(0, |before| entry_bytes(key, Some(before)));
        if exists != before.is_some()
            && let Some(prefix) = key.first_chunk::<KEY_PREFIX_LEN>()
        {
            let size = self.index_sizes.entry(*prefix).or_default();
            *size = if exists { *size + 1 } else { *size - 1 };
            if *size == 0 {
                self.index_sizes.remove(prefix);
            }
        }
        before
    }
    fn release_unused_memory(&mut self) {
        // Shrinking a reservation cannot fail.
        let _ = self.memory.resize(self.bytes);
    }
}

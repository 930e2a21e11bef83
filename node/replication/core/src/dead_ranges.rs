//! Dead key ranges: the keys of a dropped table or index, which storage nodes discard without a deletion for each
//! (`docs/rfcs/0016-purge.md`).
//!
//! A *marker* is an ordinary catalog row whose key names the range's prefix. It is written only once, and the prefix is
//! never used again. A snapshot that sees the marker may find any subset of the range's rows, and must not read them.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use crate::ids::{Key, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::txn::CATALOG_PREFIX;
use crate::wire::RowVersion;

/// The keys of all markers begin with these bytes. The last one is the kind of the catalog row.
pub const MARKER_PREFIX: [u8; 5] = [0, 0, 0, 0, 23];

/// Returns the key of the marker for all keys that begin with `prefix`.
pub fn marker_key(prefix: &[u8]) -> Key {
    [&MARKER_PREFIX, prefix].concat().into()
}

/// Returns the first key of a marker's range and the first key after it, or `None` if `key` is not a marker.
/// A range cannot contain catalog rows, or the rows of more than one table.
pub fn marked_range(key: &[u8]) -> Option<(Key, Key)> {
    let prefix = key.strip_prefix(&MARKER_PREFIX)?;
    prefix.first_chunk().filter(|table| **table != CATALOG_PREFIX)?;
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some((Key::copy_from_slice(prefix), [&prefix[..last], &[prefix[last] + 1]].concat().into()))
}

/// Disjoint ranges that are not adjacent, as a map from start to end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeadRanges(BTreeMap<Key, Key>);

impl DeadRanges {
    /// Adds the range of a row if it is a marker. Rows must be added in key order.
    pub fn add(&mut self, key: &[u8]) {
        let Some((start, end)) = marked_range(key) else { return };
        match self.0.values_mut().next_back() {
            Some(last_end) if *last_end >= start => *last_end = end.max(last_end.clone()),
            _ => _ = self.0.insert(start, end),
        }
    }

    /// Like [`Self::add`], but only if every snapshot from `horizon` on sees the marker.
    pub fn add_if_purgeable(&mut self, key: &[u8], version: &RowVersion, horizon: &VersionVector) {
        let is_covered = horizon.sees(version.ver.txn) || is_injected(InjectedBug::DeadRangePurgedEarly);
        if is_covered && version.value.is_some() {
            self.add(key);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.end_of_range_at(key).is_some()
    }

    /// Returns whether all keys that begin with `prefix` are dead.
    pub fn contains_prefix(&self, prefix: &[u8]) -> bool {
        self.end_of_range_at(prefix).is_some_and(|end| !end.starts_with(prefix))
    }

    /// Returns whether all keys from `first` to `last` are dead.
    pub fn covers(&self, first: &[u8], last: &[u8]) -> bool {
        self.end_of_range_at(first).is_some_and(|end| *last < **end)
    }

    /// Returns the first range of keys from `start` on that contains no dead key.
    pub fn next_live_range(&self, start: &Key) -> (Key, Option<Key>) {
        let start = self.end_of_range_at(start).unwrap_or(start);
        let next = self.0.range::<Key, _>((Excluded(start), Unbounded)).next();
        (start.clone(), next.map(|(start, _)| start.clone()))
    }

    pub fn overlaps(&self, start: &Key, end: Option<&Key>) -> bool {
        self.contains(start)
            || self.next_live_range(start).1.is_some_and(|next| end.is_none_or(|end| next < *end))
    }

    fn end_of_range_at(&self, key: &[u8]) -> Option<&Key> {
        let (_, end) = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (*key < **end).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_contain_exactly_the_keys_with_a_marked_prefix() {
        let prefixes: [&[u8]; 6] = [
            &[0, 0, 0, 7],
            &[0, 0, 0, 7, 0, 2],
            &[0, 0, 0, 8],
            &[0, 0, 0, 9, 0, 255],
            &[0, 0, 0, 255],
            &[0, 0, 1, 0, 0, 2],
        ];
        let key = |table: u32, index: u16| {
            Key::from([&table.to_be_bytes()[..], &index.to_be_bytes(), b"k"].concat())
        };
        for subset in 0..1 << prefixes.len() {
            let marked =
                || (0..).zip(prefixes).filter(|(bit, _)| subset >> bit & 1 == 1).map(|(_, prefix)| prefix);
            let mut dead = DeadRanges::default();
            marked().for_each(|prefix| dead.add(&marker_key(prefix)));
            for key in (0..258).flat_map(|table| [1, 2, 3, 255, 256].map(|index| key(table, index))) {
                assert_eq!(dead.contains(&key), marked().any(|prefix| key.starts_with(prefix)), "{key:?}");
                let (start, end) = dead.next_live_range(&key);
                assert!(!dead.overlaps(&start, end.as_ref()));
                assert_eq!(dead.overlaps(&start, None), end.is_some());
            }
        }
    }

    #[test]
    fn marker_cannot_name_the_catalog_or_several_tables() {
        for prefix in [&[][..], &[0, 0, 1], &[0, 0, 0, 0], &[0, 0, 0, 0, 3], &[255; 4]] {
            assert_eq!(marked_range(&marker_key(prefix)), None);
        }
    }
}

//! Key ranges for gap locking: the gaps that an owner has locked, and the keys that it has inserted.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::ids::Key;

/// Beyond this many inserted keys, only the first and last key of each index are kept. A large transaction
/// has millions, and every range lock scans them.
const KEYS_MAX: usize = 256;
/// Length of the key prefix that identifies the table and index.
const PREFIX_BYTES: usize = 6;

/// A half-open key range. An end of `None` means unbounded.
pub type KeySpan<'a> = (&'a Key, Option<&'a Key>);

fn contains((start, end): KeySpan<'_>, key: &Key) -> bool {
    start <= key && end.is_none_or(|end| key < end)
}

/// The half-open range of keys between two adjacent records of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordGap {
    pub start: Key,
    /// The key at which the gap was looked up. A record with this key ends the gap.
    pub inside: Key,
    pub end: Key,
}

/// An owner's gap locks, as disjoint ranges indexed by start key.
#[derive(Debug, Default)]
pub(crate) struct GapLocks(BTreeMap<Key, Option<Key>>);

impl GapLocks {
    /// Adds a range, merging it with overlapping and adjacent ones.
    pub(crate) fn add(&mut self, (start, end): KeySpan<'_>) {
        if end.is_some_and(|end| end <= start) {
            return;
        }
        let (mut start, mut end) = (start.clone(), end.cloned());
        loop {
            let up_to = end.as_deref().map_or(Bound::Unbounded, Bound::Included);
            let last = self.0.range::<[u8], _>((Bound::Unbounded, up_to)).next_back();
            let Some((from, to)) = last.filter(|(_, to)| to.as_ref().is_none_or(|to| *to >= start)) else {
                break;
            };
            let (from, to) = (from.clone(), to.clone());
            self.0.remove(&from);
            start = start.min(from);
            end = end.zip(to).map(|(end, to)| end.max(to));
        }
        self.0.insert(start, end);
    }
    pub(super) fn contains(&self, key: &Key) -> bool {
        self.overlaps(key, key)
    }
    /// Returns whether a range contains any key from `first` up to and including `last`.
    pub(crate) fn overlaps(&self, first: &Key, last: &Key) -> bool {
        let nearest = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(&last[..]))).next_back();
        nearest.is_some_and(|(_, end)| end.as_ref().is_none_or(|end| first < end))
    }
    /// Returns whether one range contains all of the given range.
    pub(super) fn covers(&self, (start, end): KeySpan<'_>) -> bool {
        let nearest = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(&start[..]))).next_back();
        nearest.is_some_and(|(_, own)| own.as_ref().is_none_or(|own| end.is_some_and(|end| end <= own)))
    }
    pub(crate) fn iter(&self) -> impl Iterator<Item = KeySpan<'_>> {
        self.0.iter().map(|(start, end)| (start, end.as_ref()))
    }
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

/// The keys that an owner has inserted.
#[derive(Debug, Default)]
pub(super) struct InsertedKeys {
    /// The exact keys, until there are more than `KEYS_MAX`.
    keys: Vec<Key>,
    /// The first and last inserted key of each index, once `keys` has overflowed.
    spans: BTreeMap<Key, (Key, Key)>,
}

impl InsertedKeys {
    pub(super) fn add(&mut self, key: &Key) {
        if self.spans.is_empty() && self.keys.len() < KEYS_MAX {
            return self.keys.push(key.clone());
        }
        for key in std::mem::take(&mut self.keys) {
            self.widen(&key);
        }
        self.widen(key);
    }
    fn widen(&mut self, key: &Key) {
        let prefix = &key[..key.len().min(PREFIX_BYTES)];
        match self.spans.get_mut(prefix) {
            Some((first, _)) if key < first => *first = key.clone(),
            Some((_, last)) if key > last => *last = key.clone(),
            Some(_) => {}
            None => _ = self.spans.insert(Key::copy_from_slice(prefix), (key.clone(), key.clone())),
        }
    }
    /// Forgets an undone insert, and returns whether it was known.
    pub(super) fn remove(&mut self, key: &Key) -> bool {
        self.keys.extract_if(.., |own| own == key).count() > 0
    }

    /// Returns the first key in the range that may have been inserted.
    pub(super) fn first_within<'a>(&'a self, range: KeySpan<'a>) -> Option<&'a Key> {
        let spans =
            self.spans.values().filter(|(_, last)| range.0 <= last).map(|(first, _)| first.max(range.0));
        self.keys.iter().chain(spans).filter(|key| contains(range, key)).min()
    }

    /// Moves the bounds of a gap to the nearest inserted keys.
    pub(super) fn narrow(&self, gap: &mut RecordGap) {
        for key in self.keys.iter().chain(self.spans.values().flat_map(|(first, last)| [first, last])) {
            if contains((&gap.start, Some(&gap.inside)), key) {
                gap.start = [&key[..], &[0]].concat().into();
            } else if contains((&gap.inside, Some(&gap.end)), key) {
                gap.end = key.clone();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(n: u16) -> Key {
        Key::copy_from_slice(&[&[0; PREFIX_BYTES][..], &n.to_be_bytes()].concat())
    }

    proptest! {
        #[test]
        fn merged_ranges_cover_the_same_keys(
            ranges in proptest::collection::vec((0..40_u16, 1..9_u16, proptest::bool::weighted(0.05)), 0..12)
        ) {
            let mut kept = GapLocks::default();
            for &(start, length, endless) in &ranges {
                kept.add((&key(start), (!endless).then_some(&key(start + length))));
            }
            for n in 0..60 {
                let within = |&(start, length, endless): &(u16, u16, bool)| n >= start && (endless || n < start + length);
                prop_assert_eq!(kept.contains(&key(n)), ranges.iter().any(within), "{}", n);
            }
            let ends: Vec<_> = kept.0.iter().collect();
            prop_assert!(ends.windows(2).all(|two| two[0].1.as_ref().is_some_and(|end| end < two[1].0)));
        }
    }

    #[test]
    fn many_inserted_keys_collapse_to_their_first_and_last() {
        let mut inserted = InsertedKeys::default();
        for n in [9, 5] {
            inserted.add(&key(n));
        }
        assert!(
            inserted.first_within((&key(5), Some(&key(6)))).is_some()
                && inserted.first_within((&key(6), Some(&key(9)))).is_none()
        );
        (100..500).for_each(|n| inserted.add(&key(n)));
        assert!(
            inserted.first_within((&key(6), Some(&key(9)))).is_some(),
            "it is between the first and the last"
        );
        assert!(
            inserted.first_within((&key(500), None)).is_none()
                && inserted.first_within((&key(0), Some(&key(5)))).is_none()
        );
        assert_eq!(inserted.keys.len(), 0);
    }
}

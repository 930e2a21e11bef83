//! Read ranges: key ranges in which a transaction requires that nothing it has not seen is written. They
//! carry gap locks to the storage nodes (`docs/rfcs/0018-range-validation.md`).
//!
//! A read range needs no message or record format of its own. Its two bounds are read checks on reserved
//! keys, which sort after all rows. The ranges of a transaction are disjoint, so its sorted bounds alternate
//! between a start and an end. A commit group therefore merges its members' ranges, never their bounds.

use crate::ids::Key;
use crate::locks::KeySpan;
use crate::txn::{ReadCheck, Txn};

/// The prefix of the reserved keys: a table id and an index id that no row has. The bound follows the prefix.
const BOUND_PREFIX: [u8; 6] = [u8::MAX; 6];

/// The read ranges of one transaction. Each range includes its start and excludes its end. The last range is
/// unbounded if the number of bounds is odd.
#[derive(Clone, Copy, Debug)]
pub struct ReadRanges<'a> {
    bounds: &'a [ReadCheck],
}

impl<'a> ReadRanges<'a> {
    /// Returns the read ranges among a transaction's sorted read checks.
    pub fn of(checks: &'a [ReadCheck]) -> ReadRanges<'a> {
        ReadRanges { bounds: &checks[checks.partition_point(|check| !is_bound(&check.key))..] }
    }

    pub fn is_empty(self) -> bool {
        self.bounds.is_empty()
    }

    pub fn contains(self, key: &[u8]) -> bool {
        self.count_bounds_up_to(key) % 2 == 1
    }

    /// Returns whether `writer` may write a key in these ranges. If the writes of a large transaction are not
    /// loaded, the key ranges that summarize the writes are compared instead.
    pub fn is_written_by(self, writer: &Txn) -> bool {
        let writes = &writer.writes;
        match &writer.bulk {
            Some(bulk) if writes.is_empty() => bulk.ranges.iter().any(|written| {
                let before = self.count_bounds_up_to(&written.first);
                before % 2 == 1 || before != self.count_bounds_up_to(&written.last)
            }),
            _ if writes.len() < self.bounds.len() => writes.iter().any(|write| self.contains(&write.key)),
            _ => self.bounds.chunks(2).any(|range| {
                let first = writes.get(writes.partition_point(|write| &write.key[..] < bound(&range[0])));
                first.is_some_and(|write| range.get(1).is_none_or(|end| &write.key[..] < bound(end)))
            }),
        }
    }

    /// Returns the start and the end of each range.
    pub(crate) fn spans(self) -> impl Iterator<Item = (Key, Option<Key>)> {
        let key = |check: &ReadCheck| Key::copy_from_slice(bound(check));
        self.bounds.chunks(2).map(move |range| (key(&range[0]), range.get(1).map(key)))
    }

    fn count_bounds_up_to(self, key: &[u8]) -> usize {
        self.bounds.partition_point(|check| bound(check) <= key)
    }
}

fn bound(check: &ReadCheck) -> &[u8] {
    check.key.get(BOUND_PREFIX.len()..).unwrap_or_default()
}

/// Returns whether a read check with this key is a bound of a read range, and not a check of a row.
pub(crate) fn is_bound(key: &[u8]) -> bool {
    key.starts_with(&BOUND_PREFIX)
}

/// Encodes sorted, disjoint ranges as read checks, which belong after the transaction's other read checks.
pub fn encode<'a>(ranges: impl Iterator<Item = KeySpan<'a>>) -> Vec<ReadCheck> {
    let bounds = ranges.flat_map(|(start, end)| std::iter::once(start).chain(end));
    bounds.map(|key| ReadCheck { key: [&BOUND_PREFIX[..], key].concat().into(), base: None }).collect()
}

/// Returns whether `writer` writes into a read range of `reader`, and neither has seen the other. The reader
/// then must not commit after the writer.
pub fn is_phantom_for(writer: &Txn, reader: &Txn) -> bool {
    let ranges = ReadRanges::of(&reader.checks);
    !ranges.is_empty()
        && writer.id != reader.id
        && !reader.deps.sees(writer.id)
        && !writer.deps.sees(reader.id)
        && ranges.is_written_by(writer)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;
    use crate::ids::{BulkPayloadId, Incarnation};
    use crate::locks::{LockOwner, LockTable};
    use crate::txn::{BulkPayloadRef, KeyRange, Write};

    fn key(number: u8) -> Key {
        Key::copy_from_slice(&[number])
    }

    proptest! {
        #[test]
        fn encoded_gap_locks_cover_exactly_the_locked_keys(
            spans in proptest::collection::vec((0..40_u8, proptest::option::weighted(0.95, 0..40_u8)), 0..6),
            written in proptest::collection::btree_set(0..45_u8, 1..8),
        ) {
            let (mut table, owner) = (LockTable::new(), LockOwner(1));
            for (start, end) in &spans {
                table.lock_range(owner, (&key(*start), end.map(key).as_ref()), true);
            }
            let mut checks = vec![ReadCheck { key: key(7), base: None }];
            checks.extend(encode(table.gap_ranges(owner)));
            prop_assert!(checks.is_sorted_by(|a, b| a.key < b.key));
            let ranges = ReadRanges::of(&checks);
            let is_locked = |n: u8| spans.iter().any(|(start, end)| *start <= n && end.is_none_or(|end| n < end));
            prop_assert!((0..45).all(|n| ranges.contains(&[n]) == is_locked(n)));

            let writes = written.iter().map(|n| Write { key: key(*n), base: None, value: None }).collect();
            let small = Txn { writes, ..Txn::default() };
            prop_assert_eq!(ranges.is_written_by(&small), written.iter().any(|n| is_locked(*n)));
            let is_in_gap = |write: &Write| table.has_gap_lock_within(owner, &write.key, &write.key);
            prop_assert_eq!(small.writes.iter().any(is_in_gap), ranges.is_written_by(&small));

            let (first, last) = (*written.first().expect("not empty"), *written.last().expect("not empty"));
            let record = BulkPayloadId { incarnation: Incarnation(1), number: 1 };
            let summary = vec![KeyRange { first: key(first), last: key(last) }];
            let bulk = Some(Arc::new(BulkPayloadRef { record, bytes: 0, ranges: summary }));
            let large = Txn { bulk, ..Txn::default() };
            prop_assert_eq!(ranges.is_written_by(&large), (first..=last).any(is_locked));
            let mut summary = large.bulk.iter().flat_map(|bulk| &bulk.ranges);
            let overlaps = summary.any(|range| table.has_gap_lock_within(owner, &range.first, &range.last));
            prop_assert_eq!(overlaps, ranges.is_written_by(&large));
        }
    }
}

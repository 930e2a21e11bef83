//! The keys that a session's transactions read and write, for a test that looks for races.

use std::collections::{BTreeMap, BTreeSet};

use node_locks::Mutex;

use crate::keys::{index_of_key, key_after, table_range};
use crate::row_store::{Key, KeyRange};

/// More reads or writes of one table count as an access to all of it.
const RANGES_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessKind {
    Read,
    Write,
}

/// The start and the end of each range, by table ID.
pub type AccessedRanges = BTreeMap<(u32, AccessKind), BTreeSet<(Key, Option<Key>)>>;

#[derive(Debug, Default)]
pub struct AccessLog(Mutex<AccessedRanges>);

impl AccessLog {
    pub fn record_key(&self, kind: AccessKind, key: &Key) {
        self.record_range(kind, &KeyRange { start: key.clone(), end: Some(key_after(key)) });
    }

    /// Ignores the catalog.
    pub fn record_range(&self, kind: AccessKind, range: &KeyRange) {
        let Some((table, _)) = index_of_key(&range.start) else { return };
        let (mut all, KeyRange { start, end }) = (self.0.lock(), table_range(table));
        let ranges = all.entry((table, kind)).or_default();
        if ranges.len() >= RANGES_MAX {
            *ranges = BTreeSet::from([(start, end)]);
        } else if !ranges.contains(&(start, end)) {
            ranges.insert((range.start.clone(), range.end.clone()));
        }
    }

    pub fn take(&self) -> AccessedRanges {
        std::mem::take(&mut self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::{ROW_INDEX, index_prefix};

    #[test]
    fn many_keys_of_a_table_become_its_whole_range() {
        let (log, key) = (AccessLog::default(), |table, row: usize| {
            Key::from([index_prefix(table, ROW_INDEX), row.to_be_bytes().to_vec()].concat())
        });
        (0..3 * RANGES_MAX).for_each(|row| log.record_key(AccessKind::Write, &key(7, row)));
        log.record_key(AccessKind::Read, &key(7, 1));
        log.record_key(AccessKind::Read, &key(0, 1));
        let KeyRange { start, end } = table_range(7);
        let expected = [
            ((7, AccessKind::Read), [(key(7, 1), Some(key_after(&key(7, 1))))].into()),
            ((7, AccessKind::Write), [(start, end)].into()),
        ];
        assert_eq!(log.take(), expected.into());
        assert!(log.take().is_empty());
    }
}

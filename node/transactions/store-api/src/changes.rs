//! What an instance has applied, summarized for the caches above the row store.
//!
//! Both summaries have a fixed size. They may report a change that has not happened, but never omit one.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

use node_locks::Mutex;

use crate::row_store::Key;

/// The number of change counters. Tables whose IDs differ by a multiple of it share one.
const TABLE_COUNTERS: u32 = 1 << 14;
/// The number of changed catalog keys that are remembered.
const CATALOG_KEYS_MAX: usize = 4096;

/// A count of the commits that have written a table. If it is the same at two times, so are the table's keys.
///
/// A commit counts twice: as it becomes the latest version, and again once snapshots include it. A count that was
/// read before a snapshot was taken therefore stays current only if that snapshot has all counted commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableChanges(u64);

impl TableChanges {
    /// Returns the count after exactly one more commit.
    pub fn after_commit(self) -> Self {
        Self(self.0 + 2)
    }
}

#[derive(Debug, Default)]
struct CatalogLog {
    /// The changed keys, each with the catalog version that first included the change.
    keys: VecDeque<(u64, Key)>,
    /// The log has all changes after this version.
    complete_after: u64,
}

/// The tables and the catalog rows that an instance's applied commits have written.
#[derive(Debug)]
pub struct ChangeTracker {
    tables: Box<[AtomicU64]>,
    catalog: Mutex<CatalogLog>,
}

impl Default for ChangeTracker {
    fn default() -> Self {
        Self { tables: (0..TABLE_COUNTERS).map(|_| AtomicU64::new(0)).collect(), catalog: Mutex::default() }
    }
}

fn table_of(key: &[u8]) -> u32 {
    key.first_chunk().map_or(0, |id| u32::from_be_bytes(*id))
}

impl ChangeTracker {
    fn counter(&self, table: u32) -> &AtomicU64 {
        &self.tables[(table % TABLE_COUNTERS) as usize]
    }

    pub fn table_changes(&self, table: u32) -> TableChanges {
        TableChanges(self.counter(table).load(Ordering::SeqCst))
    }

    /// Counts a commit, given its sorted keys. Call this twice, as [`TableChanges`] describes.
    pub fn count_writes<'k>(&self, keys: impl Iterator<Item = &'k Key>) {
        let mut previous = None;
        for table in keys.map(|key| table_of(key)) {
            if previous.replace(table) != Some(table) {
                self.counter(table).fetch_add(1, Ordering::SeqCst);
            }
        }
    }

    /// Like [`Self::count_writes`], for a commit that has written unknown keys in a range.
    pub fn count_range(&self, keys: RangeInclusive<&Key>) {
        for table in (table_of(keys.start())..=table_of(keys.end())).take(TABLE_COUNTERS as usize) {
            self.counter(table).fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Records that any number of commits may have written any table.
    pub fn count_unknown_writes(&self) {
        self.tables.iter().for_each(|counter| _ = counter.fetch_add(1 << 32, Ordering::SeqCst));
    }

    /// Records the keys that a new catalog version changes, or `None` if they are unknown. Call this before the
    /// version is published.
    pub fn record_catalog_change<'k>(&self, version: u64, keys: Option<impl Iterator<Item = &'k Key>>) {
        let keys = keys.map(|keys| keys.take(CATALOG_KEYS_MAX + 1).collect::<Vec<_>>());
        let mut log = self.catalog.lock();
        let Some(keys) = keys.filter(|keys| keys.len() <= CATALOG_KEYS_MAX) else {
            log.complete_after = version;
            return log.keys.clear();
        };
        // A copy does not keep the buffer of the whole commit alive.
        log.keys.extend(keys.into_iter().map(|key| (version, Key::copy_from_slice(key))));
        while log.keys.len() > CATALOG_KEYS_MAX {
            log.complete_after = log.keys.pop_front().map_or(version, |(oldest, _)| oldest);
        }
    }

    /// Returns the catalog keys that have changed after one version and up to another, or `None` if they are unknown.
    pub fn changed_catalog_keys(&self, after: u64, through: u64) -> Option<Vec<Key>> {
        let log = self.catalog.lock();
        let newer = log.keys.iter().rev().take_while(|(version, _)| *version > after);
        let keys = newer.filter(|(version, _)| *version <= through).map(|(_, key)| key.clone());
        (after >= log.complete_after).then(|| keys.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(table: u32, rest: u32) -> Key {
        [table.to_be_bytes(), rest.to_be_bytes()].concat().into()
    }

    #[test]
    fn a_commit_changes_the_counts_of_its_tables_only() {
        let tracker = ChangeTracker::default();
        let counts = || [20, 21, 22].map(|table| tracker.table_changes(table));
        let before = counts();
        for _ in 0..2 {
            tracker.count_writes([key(20, 1), key(20, 2), key(22, 1)].iter());
        }
        assert_eq!(counts(), [before[0].after_commit(), before[1], before[2].after_commit()]);
        tracker.count_range(&key(20, 9)..=&key(22, 0));
        assert_ne!(counts()[1], before[1]);
    }

    #[test]
    fn catalog_changes_are_complete_or_unknown() {
        let tracker = ChangeTracker::default();
        let keys: Vec<Key> = (0..CATALOG_KEYS_MAX as u32).map(|number| key(0, number)).collect();
        tracker.record_catalog_change(2, Some(keys[..2].iter()));
        tracker.record_catalog_change(3, Some(keys[2..3].iter()));
        assert_eq!(tracker.changed_catalog_keys(1, 2).map(|keys| keys.len()), Some(2));
        assert_eq!(tracker.changed_catalog_keys(2, 3), Some(keys[2..3].to_vec()));
        tracker.record_catalog_change(4, Some(keys[2..].iter()));
        assert_eq!(tracker.changed_catalog_keys(1, 4), None);
        assert_eq!(tracker.changed_catalog_keys(2, 4).map(|keys| keys.len()), Some(CATALOG_KEYS_MAX - 1));
        tracker.record_catalog_change(5, None::<std::slice::Iter<'_, Key>>);
        assert_eq!(tracker.changed_catalog_keys(4, 5), None);
        assert_eq!(tracker.changed_catalog_keys(5, 5), Some(Vec::new()));
    }
}

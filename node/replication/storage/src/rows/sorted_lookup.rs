//! Efficient lookup of many rows in key order.

use fjall::UserKey;
use node_core::ids::Key;
use node_core::wire::RowVersion;

use super::trees::StoredRows;
use super::{RowStore, RowStoreError, decode};

/// Maximum number of rows that a sequential scan skips to reach a key. This costs about as much as one point
/// lookup.
const SKIPPED_ROWS_MAX: usize = 16;
/// A scan that has been useful skips more, because restarting it means a seek in every SSTable.
const USEFUL_SCAN_SKIPPED_ROWS_MAX: usize = 64;
/// Maximum number of point lookups between attempts at a sequential scan, when the keys are far apart.
const POINT_LOOKUPS_MAX: u32 = 1024;

/// Looks up keys in ascending order. Uses a sequential scan where the keys are close together, as in a bulk
/// change, and point lookups elsewhere. A point lookup reads a filter and an index per SSTable, which may not
/// fit into the cache.
pub(super) struct SortedLookup<'a> {
    store: &'a RowStore,
    scan: Option<SequentialScan>,
    /// Point lookups left until the next attempt at a sequential scan. The countdown starts at `backoff`.
    point_lookups_left: u32,
    backoff: u32,
}

struct SequentialScan {
    rows: StoredRows,
    ahead: Option<(UserKey, UserKey)>,
    /// Whether the scan has served any lookup besides the one that started it.
    useful: bool,
}

impl<'a> SortedLookup<'a> {
    pub(super) fn new(store: &'a RowStore) -> Self {
        SortedLookup { store, scan: None, point_lookups_left: 0, backoff: 1 }
    }

    /// Returns a row's newest version in the LSM tree. Keys must be passed in ascending order.
    pub(super) fn find(&mut self, key: &Key) -> Result<Option<RowVersion>, RowStoreError> {
        if let Some(mut scan) = self.scan.take() {
            if scan.seek(self.store, key)? {
                scan.useful = true;
                return self.scan.insert(scan).row(key);
            }
            self.backoff = if scan.useful { 1 } else { (self.backoff * 2).min(POINT_LOOKUPS_MAX) };
            self.point_lookups_left = self.backoff;
        }
        if self.point_lookups_left > 0 {
            self.point_lookups_left -= 1;
            return self.store.with_tree_of(key, |tree| self.store.get(tree, key, "row"));
        }
        let mut scan = SequentialScan { rows: self.store.stored_rows(key, None), ahead: None, useful: false };
        scan.advance(self.store)?;
        self.scan.insert(scan).row(key)
    }
}

impl SequentialScan {
    fn advance(&mut self, store: &RowStore) -> Result<(), RowStoreError> {
        self.ahead = self.rows.next_row().map_err(store.store_error("read"))?;
        Ok(())
    }
    /// Advances to the first row at or after `key`. Returns false if that is too far ahead.
    fn seek(&mut self, store: &RowStore, key: &Key) -> Result<bool, RowStoreError> {
        for _ in 0..if self.useful { USEFUL_SCAN_SKIPPED_ROWS_MAX } else { SKIPPED_ROWS_MAX } {
            match &self.ahead {
                Some((ahead, _)) if ahead[..] < key[..] => self.advance(store)?,
                _ => return Ok(true),
            }
        }
        Ok(false)
    }
    fn row(&self, key: &Key) -> Result<Option<RowVersion>, RowStoreError> {
        let here = self.ahead.as_ref().filter(|(ahead, _)| ahead[..] == key[..]);
        here.map(|(_, value)| decode("row", value)).transpose()
    }
}

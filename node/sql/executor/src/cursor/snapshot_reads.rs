//! Consistent reads, which see the transaction's snapshot and its own changes.

use std::collections::{BTreeSet, HashSet};

use bytes::Bytes;
use node_sql_catalog::plan::TableAccess;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::{ROW_INDEX, index_range};
use node_store_api::row_store::{Key, KeyRange, ReadMode, StoreTxn};
use node_tables::catalog_rows::{definition_key, matches_table_version};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::{decode_row, index_entries};

use super::{TableScan, range_after};
use crate::access_path::KeyOrRange;

/// Corrections to the snapshot of a secondary index.
///
/// A write starts from a row's latest version, and changes only the index entries that differ from that version's.
/// If the snapshot has an older version, its entries no longer match the row that the transaction sees.
pub(super) struct IndexOverlay {
    index: u32,
    /// The rows whose stored entries must be ignored.
    rows: HashSet<Key>,
    /// The entries that those rows have for this transaction, each with its row key.
    entries: BTreeSet<(Key, Key)>,
}

impl IndexOverlay {
    fn new(table: &TableDef, index: &IndexDef, txn: &mut dyn StoreTxn) -> SqlResult<Self> {
        let written = txn.writes_over_newer_versions(&index_range(table.id, ROW_INDEX))?;
        let mut rows: HashSet<Key> = written.into_iter().map(|(key, _)| key).collect();
        if index.unique {
            // In the snapshot, a unique value may still belong to a row that this transaction has not changed.
            let written = txn.writes_over_newer_versions(&index_range(table.id, index.id))?;
            rows.extend(written.into_iter().filter_map(|(_, row_key)| row_key));
        }
        let mut entries = BTreeSet::new();
        for row_key in &rows {
            if let Some(row) = txn.get(row_key, ReadMode::Snapshot)? {
                let own = index_entries(table, index, &decode_row(table, &row)?, row_key);
                entries.extend(own.into_iter().map(|entry| (entry.key, row_key.clone())));
            }
        }
        Ok(Self { index: index.id, rows, entries })
    }

    /// Corrects the entries that a scan of `range` has found. `last` is the key at which it stopped early.
    fn apply(&self, found: &mut Vec<(Key, Key)>, range: &KeyRange, last: Option<&Key>, descending: bool) {
        found.retain(|(_, row_key)| !self.rows.contains(row_key));
        let start = last.filter(|_| descending).unwrap_or(&range.start);
        let is_scanned = |key: &Key| match last {
            Some(last) if !descending => key <= last,
            _ => range.end.as_ref().is_none_or(|end| key < end),
        };
        found.extend(
            self.entries.range((start.clone(), Key::new())..).take_while(|(key, _)| is_scanned(key)).cloned(),
        );
        found.sort();
        if descending {
            found.reverse();
        }
    }
}

/// The keys and values that one step of a scan has found.
struct EntryBatch {
    entries: Vec<(Key, Bytes)>,
    /// The key at which the scan stopped before the end of its range.
    last: Option<Key>,
}

impl TableScan {
    pub(super) fn verify_definition_in_snapshot(&self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        let table = &self.module.table;
        if table.temporary.is_some()
            || table.is_substitute
            || txn
                .get(&definition_key(table), ReadMode::Snapshot)?
                .is_some_and(|row| matches_table_version(&row, table))
        {
            return Ok(());
        }
        // A query may already have sent a part of its result.
        let error = SqlError::stale_definition();
        Err(if self.module.access == TableAccess::DmlSource { error } else { error.without_retry() })
    }

    pub(super) fn read_snapshot(
        &mut self,
        table: &TableDef,
        span: KeyOrRange,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<()> {
        let limit =
            self.batch.min(if self.skipped_rows > 0 { self.skipped_rows } else { self.remaining_rows });
        match span {
            KeyOrRange::Point(key) => {
                let mut more = Vec::new();
                while more.len() + 1 < limit
                    && let Some(KeyOrRange::Point(next)) =
                        self.spans.pop_front_if(|it| matches!(it, KeyOrRange::Point(_)))
                {
                    more.push(next);
                }
                if !more.is_empty() {
                    txn.prefetch(&mut more.iter().chain([&key]))?;
                }
                [key].into_iter().chain(more).try_for_each(|key| self.read_snapshot_row(key, txn))
            }
            KeyOrRange::Range(range) => {
                let EntryBatch { entries, last } =
                    self.scan_snapshot(table, &range, self.path.descending, limit, txn)?;
                if let Some(last) = last {
                    self.continue_after(range, &last);
                }
                self.set_batch(table, entries, txn)
            }
            KeyOrRange::Groups(range, part) => self.read_next_group(table, &range, part, txn),
        }
    }

    fn scan_snapshot(
        &mut self,
        table: &TableDef,
        range: &KeyRange,
        descending: bool,
        limit: usize,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<EntryBatch> {
        let mut entries = txn.scan(range, descending, limit, ReadMode::Snapshot)?;
        let last = entries.get(limit - 1).map(|(key, _)| key.clone());
        if let Some(index) = self.secondary_index(table) {
            let overlay = match &mut self.overlay {
                Some(overlay) if overlay.index == index.id => overlay,
                other => other.insert(IndexOverlay::new(table, index, txn)?),
            };
            if !overlay.rows.is_empty() {
                overlay.apply(&mut entries, range, last.as_ref(), descending);
            }
        }
        Ok(EntryBatch { entries, last })
    }

    /// Returns the first key of a range with its value.
    pub(super) fn seek_in_snapshot(
        &mut self,
        table: &TableDef,
        mut range: KeyRange,
        descending: bool,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<Option<(Key, Bytes)>> {
        loop {
            let EntryBatch { entries, last } = self.scan_snapshot(table, &range, descending, 1, txn)?;
            match last {
                Some(last) if entries.is_empty() => range = range_after(range, &last, descending),
                _ => return Ok(entries.into_iter().next()),
            }
        }
    }

    /// Makes the rows of these entries of the scanned index the current batch.
    pub(super) fn set_batch(
        &mut self,
        table: &TableDef,
        entries: Vec<(Key, Bytes)>,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<()> {
        if self.secondary_index(table).is_none() {
            self.rows = entries;
        } else if self.path.is_index_only && !self.needs_rows || entries.len() <= self.skipped_rows {
            for (entry, row_key) in entries {
                self.index_keys.push(entry);
                self.rows.push((row_key, Bytes::new()));
            }
        } else {
            if entries.len() > 1 {
                txn.prefetch(&mut entries.iter().map(|(_, row_key)| row_key))?;
            }
            entries.into_iter().try_for_each(|(_, row_key)| self.read_snapshot_row(row_key, txn))?;
        }
        Ok(())
    }

    fn read_snapshot_row(&mut self, key: Key, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        self.rows.extend(txn.get(&key, ReadMode::Snapshot)?.map(|row| (key, row)));
        Ok(())
    }
}

//! Disposes of the keys of dropped tables and indexes, in the background.
//!
//! A large range gets a marker, and the storage nodes discard its rows ([`node_core::dead_ranges`]). Markers are
//! permanent, so the keys of a small range are deleted instead. A test suite can then truncate tables endlessly.

use bytes::Bytes;
use node_core::dead_ranges::marker_key;
use node_core::liveness::InstanceHealth;
use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::storage::catalog_rows::{
    KeysPendingDeletion, PendingDdl, decode, key_after, pending_deletions_range, scan_all, table_key,
    temporary_tables_range,
};
use node_sql_catalog::storage::encoding::{index_range, table_range};
use node_sql_catalog::storage::format_versions::DEAD_RANGES;
use node_sql_catalog::storage::row_store::{Key, KeyRange, ReadMode};
use node_sql_types::error::SqlResult;

use super::{BATCH_KEYS, DdlExecutor, mark_keys_for_garbage_collection};

/// A range with this many keys gets a marker.
const MARKED_KEYS_MIN: usize = 1_000;
/// Maximum total size of the keys deleted in one garbage collection transaction. It is small because storage
/// nodes with a full disk refuse large transactions, even those that only delete.
const GC_BATCH_MAX_BYTES: usize = 128 << 10;

impl DdlExecutor<'_> {
    /// Several threads or instances may run this concurrently.
    pub(crate) fn collect_garbage(&mut self) -> SqlResult<()> {
        self.drop_abandoned_temporary_tables()?;
        let rows = self.transaction(|_, txn| scan_all(txn, &pending_deletions_range(), ReadMode::Latest))?;
        if !rows.is_empty() {
            // Keys that were committed just before the table or index was dropped have to be deleted too.
            self.wait_for_earlier_commits()?;
        }
        for (key, row) in rows {
            let garbage: KeysPendingDeletion = decode(&row)?;
            let range = garbage
                .index
                .map_or_else(|| table_range(garbage.table), |index| index_range(garbage.table, index));
            let key_count = self.transaction(|_, txn| {
                Ok(txn.scan(&range, false, MARKED_KEYS_MIN, ReadMode::Latest)?.len())
            })?;
            let needs_marker =
                key_count == MARKED_KEYS_MIN && self.host.all_instances_support_format(DEAD_RANGES)?;
            if key_count > 0 && !needs_marker {
                self.delete_keys(range.clone())?;
            }
            self.transaction(|executor, txn| {
                // Another collector may have finished first. A second version would move the marker above the horizon again.
                let marker = marker_key(&range.start);
                if needs_marker && txn.lock(&marker, executor.wait)?.is_none() {
                    txn.put(marker, Bytes::new())?;
                }
                Ok(txn.delete(key.clone())?)
            })?;
        }
        Ok(())
    }

    /// Drops the temporary tables of instances that have died.
    fn drop_abandoned_temporary_tables(&mut self) -> SqlResult<()> {
        let rows = self.transaction(|_, txn| scan_all(txn, &temporary_tables_range(), ReadMode::Latest))?;
        for (key, row) in rows {
            let owned: PendingDdl = decode(&row)?;
            if self.host.writer_health(&owned.owner, owned.writer_term) != InstanceHealth::Gone {
                continue;
            }
            self.transaction(|executor, txn| {
                let definition = table_key(&owned.database, &owned.table);
                if let Some(row) = txn.lock(&definition, executor.wait)? {
                    mark_keys_for_garbage_collection(txn, decode::<TableDef>(&row)?.id, None)?;
                    txn.delete(definition)?;
                }
                Ok(txn.delete(key.clone())?)
            })?;
        }
        Ok(())
    }

    fn delete_keys(&mut self, mut range: KeyRange) -> SqlResult<()> {
        while let Some(next) = self.delete_batch(&range)? {
            range.start = next;
        }
        Ok(())
    }

    /// Deletes the first keys of a range. Returns where to continue, if more may be left.
    fn delete_batch(&mut self, range: &KeyRange) -> SqlResult<Option<Key>> {
        self.transaction(|_, txn| {
            let rows = txn.scan(range, false, BATCH_KEYS, ReadMode::Latest)?;
            let mut bytes = 0;
            for (key, _) in &rows {
                txn.delete(key.clone())?;
                bytes += key.len();
                if bytes >= GC_BATCH_MAX_BYTES {
                    return Ok(Some(key_after(key)));
                }
            }
            Ok(rows.last().filter(|_| rows.len() == BATCH_KEYS).map(|(last, _)| key_after(last)))
        })
    }
}

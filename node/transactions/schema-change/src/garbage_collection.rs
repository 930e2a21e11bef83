//! Disposes of the keys of dropped tables and indexes.
//!
//! A large range gets a marker, and the storage nodes discard its rows ([`node_core::dead_ranges`]). Markers are
//! permanent, so the keys of a small range are deleted instead. A test suite can then truncate tables endlessly.

use bytes::Bytes;
use node_core::dead_ranges::marker_key;
use node_core::liveness::InstanceHealth;
use node_error_codes::ER_GET_ERRNO;
use node_sql_types::error::SqlResult;
use node_store_api::keys::{index_range, key_after, table_range};
use node_store_api::row_store::{Key, KeyRange, ReadMode, StoreTxn};
use node_tables::catalog_rows::{
    KeysPendingDeletion, PendingDdl, all_tables_range, decode, encode, pending_deletion_key,
    pending_deletions_range, scan_all, stored_table_id, table_key, temporary_tables_range,
};
use node_tables::definition::TableDef;

use crate::CatalogSession;
use crate::definitions::remove_table;

/// Maximum total size of the keys deleted in one garbage collection transaction. It is small because storage
/// nodes with a full disk refuse large transactions, even those that only delete.
const GC_BATCH_MAX_BYTES: usize = 128 << 10;
/// A range of this size gets a marker however few keys it has, because a marker frees its files without a compaction.
const DEAD_RANGE_BYTES_MIN: usize = 2 << 20;

/// Queues the keys of a table, or of one of its indexes, for [`CatalogSession::collect_garbage`].
pub(crate) fn queue_for_deletion(txn: &mut dyn StoreTxn, keys: &KeysPendingDeletion) -> SqlResult<()> {
    Ok(txn.put(pending_deletion_key(keys.table, keys.index), encode(1, keys)?)?)
}

/// Returns whether one of the stored definitions uses the keys.
fn is_in_use(keys: &KeysPendingDeletion, definitions: &[(Key, Bytes)]) -> SqlResult<bool> {
    let Some((_, row)) = definitions.iter().find(|(_, row)| stored_table_id(row) == keys.table) else {
        return Ok(false);
    };
    let Some(index) = keys.index else { return Ok(true) };
    Ok(decode::<TableDef>(row)?.indexes.iter().any(|other| other.id == index))
}

impl CatalogSession<'_> {
    /// Disposes of all queued keys. Several threads or instances may run this concurrently.
    pub fn collect_garbage(&self) -> SqlResult<()> {
        self.drop_abandoned_temporary_tables()?;
        let queued = self.transaction(|txn| scan_all(txn, &pending_deletions_range(), ReadMode::Latest))?;
        if queued.is_empty() {
            return Ok(());
        }
        // Keys that were committed just before the table or index was dropped have to be deleted too.
        self.wait_for_earlier_commits()?;
        let definitions = self.transaction(|txn| scan_all(txn, &all_tables_range(), ReadMode::Snapshot))?;
        for (key, row) in queued {
            let keys: KeysPendingDeletion = decode(&row)?;
            // Earlier releases could publish a change after its rollback. Its keys stay queued until a rebuild.
            if !is_in_use(&keys, &definitions)? {
                self.dispose_of(&keys, &key)?;
            }
        }
        Ok(())
    }

    fn dispose_of(&self, keys: &KeysPendingDeletion, queue_entry: &Key) -> SqlResult<()> {
        let range =
            keys.index.map_or_else(|| table_range(keys.table), |index| index_range(keys.table, index));
        let marked_min = self.limits.dead_range_keys_min;
        let (key_count, bytes) = self.transaction(|txn| {
            let rows = txn.scan(&range, false, marked_min, ReadMode::Latest)?;
            Ok((rows.len(), rows.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>()))
        })?;
        let mut needs_marker = key_count == marked_min || bytes >= DEAD_RANGE_BYTES_MIN;
        if key_count > 0 && !needs_marker {
            match self.delete_range(range.clone()) {
                // A disk that is too full for deletions still has room for a marker.
                Err(error) if error.code == ER_GET_ERRNO => needs_marker = true,
                deleted => deleted?,
            }
        }
        self.transaction(|txn| {
            // Another collector may have finished first. A second version would move the marker above the horizon again.
            let marker = marker_key(&range.start);
            if needs_marker && txn.lock(&marker, self.wait)?.is_none() {
                txn.put(marker, Bytes::new())?;
            }
            Ok(txn.delete(queue_entry.clone())?)
        })
    }

    /// Drops the temporary tables of instances that have died.
    fn drop_abandoned_temporary_tables(&self) -> SqlResult<()> {
        let rows = self.transaction(|txn| scan_all(txn, &temporary_tables_range(), ReadMode::Latest))?;
        for (key, row) in rows {
            let owned: PendingDdl = decode(&row)?;
            if self.instance.host.writer_health(&owned.owner, owned.writer_term) != InstanceHealth::Gone {
                continue;
            }
            self.transaction(|txn| {
                match txn.lock(&table_key(&owned.database, &owned.table), self.wait)? {
                    Some(row) => remove_table(txn, &decode(&row)?),
                    None => Ok(txn.delete(key.clone())?),
                }
            })?;
        }
        Ok(())
    }

    fn delete_range(&self, mut rest: KeyRange) -> SqlResult<()> {
        while let Some(next) = self.delete_batch(&rest)? {
            rest.start = next;
        }
        Ok(())
    }

    /// Deletes the first keys of a range. Returns where to continue, if more may be left.
    fn delete_batch(&self, range: &KeyRange) -> SqlResult<Option<Key>> {
        let limit = self.limits.batch_keys;
        self.transaction(|txn| {
            let rows = txn.scan(range, false, limit, ReadMode::Latest)?;
            let mut bytes = 0;
            for (key, _) in &rows {
                txn.delete(key.clone())?;
                bytes += key.len();
                if bytes >= GC_BATCH_MAX_BYTES {
                    return Ok(Some(key_after(key)));
                }
            }
            Ok(rows.last().filter(|_| rows.len() == limit).map(|(last, _)| key_after(last)))
        })
    }
}

//! Filters data that SQL can no longer reach out of exported snapshots.
//!
//! The row store keeps the rows of a dropped table or index until garbage collection, and the values of a
//! dropped column until their row is rewritten. The filter removes only what the catalog proves to be
//! unreachable; all other keys are kept.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use node_core::dead_ranges::{DeadRanges, MARKER_PREFIX};
use node_sql_types::error::SqlResult;
use node_store_api::keys::{ROW_INDEX, index_prefix};
use node_store_api::log_rows::{Index, is_log_key};
use node_store_api::outbox::without_events;
use node_store_api::row_store::KeyRange;

use crate::catalog_rows::{
    KeysPendingDeletion, all_tables_range, decode, forwarding_endpoint_key, pending_deletions_range,
    replication_source_key,
};
use crate::definition::TableDef;
use crate::encoding::strip_dropped_columns;

/// Removes the data of dropped tables, indexes and columns from a snapshot export. Rows must arrive in key
/// order, so that the catalog is read first.
#[derive(Default)]
pub struct DroppedDataFilter {
    /// Permanent tables by ID.
    tables: HashMap<u32, TableDef>,
    /// Dropped objects as (table ID, index ID); `None` means the whole table.
    dropped: HashSet<(u32, Option<u32>)>,
    dead: DeadRanges,
}

impl DroppedDataFilter {
    /// Returns the value to export for a key, or `None` to omit the key.
    ///
    /// # Errors
    ///
    /// Fails if a row is corrupt or has an unsupported format version.
    pub fn filter(&mut self, key: &[u8], value: Bytes) -> SqlResult<Option<Bytes>> {
        let &[a, b, c, d, e, ref rest @ ..] = key else { return Ok(Some(value)) };
        self.dead.add(key);
        if let Some(prefix) = key.strip_prefix(&MARKER_PREFIX) {
            // A marker over live keys is the only sign that an earlier release has damaged the table.
            return Ok(self.is_live(prefix).then_some(value));
        }
        if self.dead.contains(key) {
            return Ok(None);
        }
        // The binary log's events have deleted rows too. A restored cluster needs only to know its transactions.
        if is_log_key(key) {
            let is_in = |index: Index| key.starts_with(&index.key(&[]));
            if is_in(Index::Outbox) {
                return without_events(Bytes::copy_from_slice(key), value).map(Some);
            }
            return Ok([Index::Origin, Index::ClosedFiles, Index::Head]
                .into_iter()
                .any(is_in)
                .then_some(value));
        }
        let id = u32::from_be_bytes([a, b, c, d]);
        if id == 0 {
            self.read_catalog(key, &value)?;
            // Omit the write-forwarding secret, and the password for a replication source.
            let is_secret = *key == forwarding_endpoint_key()[..] || *key == replication_source_key()[..];
            return Ok((!is_secret).then_some(value));
        }
        let Some(index) = rest.first().map(|low| u32::from(u16::from_be_bytes([e, *low]))) else {
            return Ok(Some(value));
        };
        match self.tables.get(&id) {
            Some(table) if index == ROW_INDEX => strip_dropped_columns(table, &value).map(Some),
            Some(table) if table.indexes.iter().any(|one| one.id == index) => Ok(Some(value)),
            _ if self.dropped.contains(&(id, None)) || self.dropped.contains(&(id, Some(index))) => Ok(None),
            _ => Ok(Some(value)),
        }
    }

    /// Returns whether `prefix` is that of an existing table or index.
    fn is_live(&self, prefix: &[u8]) -> bool {
        let Some((id, index)) = prefix.split_first_chunk() else { return false };
        self.tables.get(&u32::from_be_bytes(*id)).is_some_and(|table| {
            index.is_empty() || table.indexes.iter().any(|one| index_prefix(table.id, one.id) == prefix)
        })
    }

    fn read_catalog(&mut self, key: &[u8], value: &[u8]) -> SqlResult<()> {
        if contains(&all_tables_range(), key) {
            let table: TableDef = decode(value)?;
            if table.temporary.is_some() {
                // Omit temporary tables, because their sessions do not exist in a cluster that is restored
                // from the export.
                self.dropped.insert((table.id, None));
            } else {
                self.tables.insert(table.id, table);
            }
        } else if contains(&pending_deletions_range(), key) {
            let KeysPendingDeletion { table, index } = decode(value)?;
            self.dropped.insert((table, index));
        }
        Ok(())
    }
}

fn contains(range: &KeyRange, key: &[u8]) -> bool {
    range.start[..] <= *key && range.end.as_ref().is_none_or(|end| *key < end[..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog_rows::{encode, pending_deletion_key};

    #[test]
    fn filter_drops_garbage_keys_and_keeps_unknown_keys() {
        let mut live = DroppedDataFilter::default();
        for (table, index) in [(7, None), (8, Some(3))] {
            let row = encode(1, &KeysPendingDeletion { table, index }).expect("it encodes");
            assert!(live.filter(&pending_deletion_key(table, index), row).expect("it decodes").is_some());
        }
        let mut stays = |key: &[u8]| live.filter(key, Bytes::new()).expect("it is not read").is_some();
        assert!(!stays(&forwarding_endpoint_key()));
        assert!(!stays(&node_core::dead_ranges::marker_key(&index_prefix(9, 2))));
        for (table, index, expected) in [
            (7, 1, false),
            (7, 2, false),
            (8, 2, true),
            (8, 3, false),
            (9, 1, true),
            (9, 2, false),
            (u32::MAX - 1, 1, true),
        ] {
            assert_eq!(stays(&index_prefix(table, index)), expected, "{table} {index}");
        }
    }
}

//! Builds the new indexes of a read-only table.

use node_locks::memory_budget::MemoryReservation;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{Key, ReadMode, StoreTxn};
use node_tables::definition::{IndexDef, TableDef, duplicate_entry};
use node_tables::encoding::{IndexEntry, decode_row, index_entries};

use crate::change::indexes_only_in;
use crate::{CatalogSession, RowBatches};

/// The size of the sort buffer for the entries of a new index, which grows while memory is available. They are written
/// in key order, because random order would thrash the block cache.
const SORT_BUFFER_BYTES_MIN: usize = 8 << 20;
const SORT_BUFFER_BYTES_MAX: usize = 128 << 20;

impl CatalogSession<'_> {
    /// Builds the indexes that `new` adds to `old`, which has the same table ID.
    pub fn build_added_indexes(&self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        indexes_only_in(new, old).try_for_each(|index| self.build_index(new, index))
    }

    /// Sorts and writes the entries for one chunk of the table at a time.
    fn build_index(&self, table: &TableDef, index: &IndexDef) -> SqlResult<()> {
        let mut position = RowBatches::of_table(table.id);
        let mut has_more = true;
        while has_more {
            let mut entries = Vec::new();
            let (mut bytes, mut memory) = (0, MemoryReservation::default());
            // The list is copied when it grows, so reserve twice its size.
            while has_more
                && (bytes < SORT_BUFFER_BYTES_MIN
                    || bytes < SORT_BUFFER_BYTES_MAX && memory.try_reserve_optional(2 * bytes))
            {
                let rows = self.read_batch(&mut position)?;
                has_more = rows.is_some();
                for (key, row) in rows.into_iter().flatten() {
                    for entry in index_entries(table, index, &decode_row(table, &row)?, &key) {
                        bytes += entry.key.len() + key.len() + std::mem::size_of::<(IndexEntry, Key)>();
                        // A clone of the key would keep its whole cache block in memory.
                        entries.push((entry, Key::copy_from_slice(&key)));
                    }
                }
            }
            entries.sort_unstable_by(|(one, _), (other, _)| one.key.cmp(&other.key));
            for batch in entries.chunks(self.limits.batch_keys) {
                self.check_not_killed()?;
                self.transaction(|txn| self.write_index_entries(txn, table, index, batch))?;
            }
        }
        Ok(())
    }

    fn write_index_entries(
        &self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        index: &IndexDef,
        entries: &[(IndexEntry, Key)],
    ) -> SqlResult<()> {
        for (entry, key) in entries {
            if entry.unique && txn.lock(&entry.key, self.wait)?.is_some_and(|other| other != *key) {
                let row = txn.get(key, ReadMode::Latest)?;
                let row = row.ok_or_else(|| {
                    SqlError::internal("an index entry refers to a row that does not exist")
                })?;
                return Err(duplicate_entry(table, index, &decode_row(table, &row)?));
            }
            txn.put(entry.key.clone(), key.clone())?;
        }
        Ok(())
    }
}

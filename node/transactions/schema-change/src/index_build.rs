//! Builds the new indexes of a read-only table.

use node_locks::memory_budget::MemoryReservation;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{Key, ReadMode, StoreTxn};
use node_tables::definition::{IndexDef, TableDef, duplicate_entry};
use node_tables::encoding::{IndexEntry, decode_row, index_entries};

use crate::change::indexes_only_in;
use crate::{CatalogSession, RowBatches};

/// The size of the sort buffer for the entries of a new index, which grows while memory is available. A storage node
/// writes a large, sorted commit directly as a file (RFC 28).
const SORT_BUFFER_BYTES_MIN: usize = 8 << 20;
const SORT_BUFFER_BYTES_MAX: usize = 128 << 20;
/// In multi-master mode, a storage node keeps the keys of a commit in memory while it votes.
const VOTED_KEYS_MAX: usize = 100_000;

impl CatalogSession<'_> {
    /// Builds the indexes that `new` adds to `old`, which has the same table ID.
    pub fn build_added_indexes(&self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        indexes_only_in(new, old).try_for_each(|index| self.build_index(new, index))
    }

    /// Sorts and writes the entries for one chunk of the table at a time.
    fn build_index(&self, table: &TableDef, index: &IndexDef) -> SqlResult<()> {
        let mut position = RowBatches::of_table(table.id);
        let (mut has_more, mut is_first_chunk) = (true, true);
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
                        bytes += entry_bytes(&entry, &key);
                        // A clone of the key would keep its whole cache block in memory.
                        entries.push((entry, Key::copy_from_slice(&key)));
                    }
                }
            }
            entries.sort_unstable_by(|(one, _), (other, _)| one.key.cmp(&other.key));
            if let Some(pair) =
                entries.windows(2).find(|pair| pair[0].0.key == pair[1].0.key && pair[0].1 != pair[1].1)
            {
                return self.transaction(|txn| Err(duplicate_error(txn, table, index, &pair[1].1)?));
            }
            // A row can have the same entry twice in a multi-valued index.
            entries.dedup_by(|(one, _), (other, _)| one.key == other.key);
            if !std::mem::take(&mut is_first_chunk) {
                self.check_unique_among_earlier_chunks(table, index, &entries)?;
            }
            self.load_entries(&entries)?;
        }
        Ok(())
    }

    fn check_unique_among_earlier_chunks(
        &self,
        table: &TableDef,
        index: &IndexDef,
        entries: &[(IndexEntry, Key)],
    ) -> SqlResult<()> {
        for batch in entries.chunks(self.limits.batch_keys) {
            self.check_not_killed()?;
            let unique = || batch.iter().filter(|(entry, _)| entry.unique);
            if unique().next().is_none() {
                continue;
            }
            self.transaction(|txn| {
                txn.prefetch(&mut unique().map(|(entry, _)| &entry.key))?;
                for (entry, row_key) in unique() {
                    if txn.get(&entry.key, ReadMode::Latest)?.is_some() {
                        return Err(duplicate_error(txn, table, index, row_key)?);
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Commits sorted entries in as few transactions as the limits allow.
    fn load_entries(&self, mut entries: &[(IndexEntry, Key)]) -> SqlResult<()> {
        let keys_max =
            if self.transaction(|txn| Ok(txn.has_other_writers()))? { VOTED_KEYS_MAX } else { usize::MAX };
        while !entries.is_empty() {
            self.check_not_killed()?;
            let mut bytes = 0;
            let is_full = |(entry, row_key): &(IndexEntry, Key)| {
                bytes += entry.key.len() + row_key.len();
                bytes >= self.limits.index_load_bytes
            };
            let count = entries.iter().position(is_full).map_or(entries.len(), |last| last + 1);
            let (batch, rest) = entries.split_at(count.min(keys_max));
            self.transaction(|txn| {
                Ok(txn.load(&mut batch.iter().map(|(entry, row_key)| (entry.key.clone(), row_key.clone())))?)
            })?;
            entries = rest;
        }
        Ok(())
    }
}

fn entry_bytes(entry: &IndexEntry, row_key: &Key) -> usize {
    entry.key.len() + row_key.len() + size_of::<(IndexEntry, Key)>()
}

/// Returns the error for a row whose value in a unique index is not unique.
fn duplicate_error(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    index: &IndexDef,
    row_key: &Key,
) -> SqlResult<SqlError> {
    let row = txn.get(row_key, ReadMode::Latest)?;
    let row = row.ok_or_else(|| SqlError::internal("an index entry refers to a row that does not exist"))?;
    Ok(duplicate_entry(table, index, &decode_row(table, &row)?))
}

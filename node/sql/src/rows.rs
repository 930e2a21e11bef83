//! Applies single-row changes to a table's rows and index entries within a transaction.

use node_sql_catalog::catalog::{IndexDef, TableDef};
use node_sql_catalog::column_conversion::auto_increment_value;
use node_sql_catalog::performance_schema::RowIoCounts;
use node_sql_catalog::schema::multi_valued;
use node_sql_catalog::storage::encoding::{
    IndexEntry, ROW_INDEX, decode_row, encode_row, hidden_row_key, hidden_row_number, index_entries,
    index_entry, index_range, row_key,
};
use node_sql_catalog::storage::row_store::{
    HIDDEN_ROW_COUNTER_FLAG, Key, LockWait, ReadMode, RowLockIntent, RowStore, StoreError, StoreTxn,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::access_path::ROWS_BY_HIDDEN_KEY;
use crate::auto_increment::{largest_used_value, record_removed_value};
use crate::virtual_table::SharedTxnState;

/// A duplicate key violation.
#[derive(Clone, Debug)]
pub(crate) struct DuplicateKey {
    /// Key of the existing row.
    pub(crate) row_key: Key,
    /// The error for the client.
    pub(crate) error: SqlError,
    /// Whether the violated index contains the AUTO_INCREMENT column.
    pub(crate) includes_auto_increment: bool,
}

/// Writes the rows of one table. The mutex around the session's transaction is locked for each operation
/// separately, because a statement may run queries between two operations.
pub(crate) struct RowWriter<'a> {
    pub(crate) store: &'a dyn RowStore,
    pub(crate) slot: &'a SharedTxnState,
    pub(crate) table: &'a TableDef,
    pub(crate) wait: LockWait,
}

/// Runs `body` with the open transaction.
pub(crate) fn with_txn<T>(
    slot: &SharedTxnState,
    body: impl FnOnce(&mut dyn StoreTxn) -> Result<T, StoreError>,
) -> SqlResult<T> {
    let mut slot = slot.lock();
    let txn = slot.txn.as_mut().ok_or_else(|| SqlError::internal("no open transaction"))?;
    Ok(body(&mut **txn)?)
}

/// Returns error 1062 for a row that duplicates a key of `index`.
pub(crate) fn duplicate_entry(table: &TableDef, index: &IndexDef, row: &[Value]) -> SqlError {
    let parts: Vec<String> =
        index.columns.iter().map(|&c| row[c].display().unwrap_or_else(|| "NULL".to_owned())).collect();
    SqlError::duplicate_entry(parts.join("-"), format!("{}.{}", table.name, index.name))
}

/// Deletes a row and its index entries.
pub(crate) fn delete_row(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    key: &Key,
    old: &[Value],
) -> Result<(), StoreError> {
    for index in table.indexes.iter().filter(|index| !index.primary) {
        for entry in index_entries(table, index, old, key) {
            txn.delete(entry.key)?;
        }
    }
    txn.delete(key.clone())
}

impl RowWriter<'_> {
    /// Records a row change in the statement's table I/O statistics. Updates and deletes are attributed to
    /// the primary key, and inserts to no index.
    fn record_row_io(&self, change: RowIoCounts) {
        let by_key = self.table.primary().is_some() && change.inserted == 0;
        self.slot.lock().touched.record(self.table.id, if by_key { 0 } else { ROWS_BY_HIDDEN_KEY }, change);
    }

    /// Returns the indexes whose entries are stored separately from the table's rows.
    fn secondary_indexes(&self) -> impl Iterator<Item = &IndexDef> {
        self.table.indexes.iter().filter(|i| !i.primary && !i.spatial)
    }

    fn duplicate(&self, index: &IndexDef, row: &[Value], row_key: Key) -> DuplicateKey {
        let includes_auto_increment =
            index.columns.iter().any(|column| self.table.columns[*column].auto_increment);
        DuplicateKey { row_key, error: duplicate_entry(self.table, index, row), includes_auto_increment }
    }

    fn lock(&self, key: &Key) -> SqlResult<Option<bytes::Bytes>> {
        with_txn(self.slot, |txn| txn.lock(key, self.wait))
    }

    /// Returns a row's entries in a FULLTEXT or multi-valued index, sorted by key.
    fn multiple_entries(&self, index: &IndexDef, row: &[Value], key: &Key) -> SqlResult<Vec<IndexEntry>> {
        match index.indexes_array {
            true => multi_valued::entries(self.table, index, row, key),
            false => Ok(index_entries(self.table, index, row, key)),
        }
    }

    /// Locks the unique ones among a row's new entries. Returns the key of the first row that already has one.
    fn find_owner<'e>(&self, entries: impl Iterator<Item = &'e IndexEntry>) -> SqlResult<Option<Key>> {
        let mut owners = entries.filter(|entry| entry.unique).map(|entry| self.lock(&entry.key));
        owners.find_map(Result::transpose).transpose()
    }

    /// Inserts a complete row and returns its key. All unique keys are checked before anything is written.
    pub(crate) fn insert(&self, row: &[Value]) -> SqlResult<Result<Key, DuplicateKey>> {
        let key = match self.table.primary() {
            Some(primary) => {
                let key = row_key(self.table, primary, row);
                if self.lock(&key)?.is_some() {
                    return Ok(Err(self.duplicate(primary, row, key)));
                }
                key
            }
            None => hidden_row_key(self.table.id, self.next_hidden_row_id()?),
        };
        let mut entries = Vec::with_capacity(self.table.indexes.len());
        for index in self.secondary_indexes() {
            if !index.is_ordered() {
                let all = self.multiple_entries(index, row, &key)?;
                if let Some(other) = self.find_owner(all.iter())? {
                    return Ok(Err(self.duplicate(index, row, other)));
                }
                entries.extend(all);
                continue;
            }
            let entry = index_entry(self.table, index, row, &key);
            if entry.unique
                && let Some(other) = self.lock(&entry.key)?
            {
                return Ok(Err(self.duplicate(index, row, other)));
            }
            entries.push(entry);
        }
        let value = encode_row(self.table, row);
        with_txn(self.slot, |txn| {
            txn.put(key.clone(), value)?;
            txn.request_locks(&mut entries.iter().map(|entry| (&entry.key, RowLockIntent::Insert)))?;
            for entry in entries {
                match entry.unique {
                    true => txn.put(entry.key, key.clone())?,
                    false => txn.put_index_entry(entry.key, key.clone())?,
                }
            }
            Ok(())
        })?;
        self.record_row_io(RowIoCounts { inserted: 1, ..RowIoCounts::default() });
        Ok(Ok(key))
    }

    fn next_hidden_row_id(&self) -> SqlResult<u64> {
        let range = index_range(self.table.id, ROW_INDEX);
        let slot = self.slot;
        let mut last_used = || {
            let mut slot = slot.lock();
            let Some(txn) = slot.txn.as_mut() else { return Ok(0) };
            let last = txn.scan(&range, true, 1, ReadMode::Latest)?;
            Ok(last.first().and_then(|(key, _)| hidden_row_number(key)).unwrap_or(0))
        };
        Ok(self.store.reserve_auto_increment(self.table.id | HIDDEN_ROW_COUNTER_FLAG, 1, &mut last_used)?)
    }

    /// Locks a row and returns its latest version.
    pub(crate) fn read(&self, key: &Key) -> SqlResult<Option<Vec<Value>>> {
        self.read_with_mode(key, ReadMode::Update)
    }

    pub(crate) fn read_with_mode(&self, key: &Key, mode: ReadMode) -> SqlResult<Option<Vec<Value>>> {
        let row = with_txn(self.slot, |txn| {
            let row = txn.get(key, mode)?;
            // Declare the write even if the row stays unchanged: `SET n = n` is a common way to lock a row.
            txn.intend_write(key);
            Ok(row)
        })?;
        row.map(|bytes| decode_row(self.table, &bytes)).transpose()
    }

    /// Replaces the row at `key` and returns its new key.
    pub(crate) fn update(
        &self,
        key: &Key,
        old: &[Value],
        new: &[Value],
    ) -> SqlResult<Result<Key, DuplicateKey>> {
        let new_key = match self.table.primary() {
            Some(primary) => {
                let new_key = row_key(self.table, primary, new);
                if new_key != *key && self.lock(&new_key)?.is_some() {
                    return Ok(Err(self.duplicate(primary, new, new_key)));
                }
                new_key
            }
            None => key.clone(),
        };
        self.prevent_auto_increment_reuse(old, Some(new))?;
        let moved = new_key != *key;
        let mut changes: Vec<(IndexEntry, IndexEntry)> = Vec::new();
        let (mut removed, mut added) = (Vec::new(), Vec::new());
        for index in self.secondary_indexes() {
            if !index.is_ordered() {
                if moved || index.columns.iter().any(|column| old[*column] != new[*column]) {
                    let before = index_entries(self.table, index, old, key);
                    let after = self.multiple_entries(index, new, &new_key)?;
                    // The old and the new list of index entries are both sorted.
                    let is_in = |all: &[IndexEntry], one: &IndexEntry| {
                        all.binary_search_by(|it| it.key.cmp(&one.key)).is_ok()
                    };
                    removed
                        .extend(before.iter().filter(|one| !is_in(&after, one)).map(|one| one.key.clone()));
                    if let Some(other) = self.find_owner(after.iter().filter(|one| !is_in(&before, one)))? {
                        return Ok(Err(self.duplicate(index, new, other)));
                    }
                    // A unique entry keeps its key when the row moves, but must refer to the new row key.
                    let written = after.iter().filter(|one| moved || !is_in(&before, one));
                    added.extend(written.map(|one| one.key.clone()));
                }
                continue;
            }
            let before = index_entry(self.table, index, old, key);
            let after = index_entry(self.table, index, new, &new_key);
            if before == after && !moved {
                continue;
            }
            if after.unique
                && after.key != before.key
                && let Some(other) = self.lock(&after.key)?
            {
                return Ok(Err(self.duplicate(index, new, other)));
            }
            changes.push((before, after));
        }
        let value = encode_row(self.table, new);
        with_txn(self.slot, |txn| {
            let rekeyed = || changes.iter().filter(|(before, after)| before.key != after.key);
            let deleted = removed.iter().chain(rekeyed().map(|(before, _)| &before.key));
            let inserted = added.iter().chain(rekeyed().map(|(_, after)| &after.key));
            let deleted = deleted.map(|entry| (entry, RowLockIntent::Update));
            txn.request_locks(&mut deleted.chain(inserted.map(|entry| (entry, RowLockIntent::Insert))))?;
            removed.into_iter().try_for_each(|entry| txn.delete(entry))?;
            added.into_iter().try_for_each(|entry| txn.put(entry, new_key.clone()))?;
            for (before, after) in changes {
                if before.key != after.key {
                    txn.delete(before.key)?;
                }
                txn.put(after.key, new_key.clone())?;
            }
            if moved {
                txn.delete(key.clone())?;
            }
            txn.put(new_key.clone(), value)
        })?;
        self.record_row_io(RowIoCounts { updated: 1, ..RowIoCounts::default() });
        Ok(Ok(new_key))
    }

    pub(crate) fn delete(&self, key: &Key, old: &[Value]) -> SqlResult<()> {
        self.prevent_auto_increment_reuse(old, None)?;
        with_txn(self.slot, |txn| delete_row(txn, self.table, key, old))?;
        self.record_row_io(RowIoCounts { deleted: 1, ..RowIoCounts::default() });
        Ok(())
    }

    /// Ensures that the AUTO_INCREMENT value of a deleted or renumbered row is never reused.
    fn prevent_auto_increment_reuse(&self, old: &[Value], new: Option<&[Value]>) -> SqlResult<()> {
        let Some(column) = self.table.auto_increment_column() else { return Ok(()) };
        if new.is_some_and(|new| new[column] == old[column]) {
            return Ok(());
        }
        let Some(number) = auto_increment_value(&old[column]) else { return Ok(()) };
        let mut slot = self.slot.lock();
        let mut high_water = slot.auto_increment_high_water.get(&self.table.id).copied().unwrap_or(0);
        if number < high_water {
            return Ok(());
        }
        let txn = slot.txn.as_mut().ok_or_else(|| SqlError::internal("no open transaction"))?;
        record_removed_value(self.store, &mut **txn, self.table, (column, number), &mut high_water)?;
        slot.auto_increment_high_water.insert(self.table.id, high_water);
        Ok(())
    }

    /// Returns the largest value used by the AUTO_INCREMENT column.
    pub(crate) fn largest_auto_increment(&self, column: usize) -> Result<u64, StoreError> {
        match self.slot.lock().txn.as_mut() {
            Some(txn) => {
                txn.require_linearizable_reads()?;
                largest_used_value(self.table, column, &mut **txn, ReadMode::Latest)
            }
            None => Ok(0),
        }
    }
}

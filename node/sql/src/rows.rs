//! One table's rows and index entries in the transaction: what a change of one row does to the store.

use node_sql_catalog::catalog::{IndexDef, TableDef};
use node_sql_catalog::convert::counted;
use node_sql_catalog::encoding::{
    Entry, ROW_INDEX, decode_row, encode_row, hidden_row_key, hidden_row_number, index_entries, index_entry,
    index_range, row_key,
};
use node_sql_catalog::performance::Reads;
use node_sql_catalog::store::{HIDDEN_COUNTER, Key, LockWait, ReadMode, Store, StoreError, StoreTxn};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::access::ROWS;
use crate::numbers::{largest, lose};
use crate::table::SharedSlot;

/// A key that is already there.
#[derive(Clone, Debug)]
pub(crate) struct Duplicate {
    /// The row that has it.
    pub(crate) row_key: Key,
    /// What the client is told.
    pub(crate) error: SqlError,
}

/// Changes rows of a table. The slot is locked for each operation, not across them: a statement may have to
/// run queries in between.
pub(crate) struct RowWriter<'a> {
    pub(crate) store: &'a dyn Store,
    pub(crate) slot: &'a SharedSlot,
    pub(crate) table: &'a TableDef,
    pub(crate) wait: LockWait,
}

/// Runs something in the open transaction.
pub(crate) fn with_txn<T>(
    slot: &SharedSlot,
    body: impl FnOnce(&mut dyn StoreTxn) -> Result<T, StoreError>,
) -> SqlResult<T> {
    let mut slot = slot.lock();
    let txn = slot.txn.as_mut().ok_or_else(|| SqlError::internal("no open transaction"))?;
    Ok(body(&mut **txn)?)
}

/// 1062: another row has this one's key in an index.
pub(crate) fn duplicate_entry(table: &TableDef, index: &IndexDef, row: &[Value]) -> SqlError {
    let parts: Vec<String> =
        index.columns.iter().map(|&c| row[c].display().unwrap_or_else(|| "NULL".to_owned())).collect();
    SqlError::duplicate_entry(parts.join("-"), format!("{}.{}", table.name, index.name))
}

/// Deletes a row and all that leads to it.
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
    /// Counts a change of a row, which goes by its own key; a new one goes by none.
    fn count(&self, change: Reads) {
        let by_key = self.table.primary().is_some() && change.inserted == 0;
        self.slot.lock().touched.count(self.table.id, if by_key { 0 } else { ROWS }, change);
    }

    /// Indexes with entries of their own.
    fn secondary(&self) -> impl Iterator<Item = &IndexDef> {
        self.table.indexes.iter().filter(|i| !i.primary && !i.spatial)
    }

    fn duplicate(&self, index: &IndexDef, row: &[Value], row_key: Key) -> Duplicate {
        Duplicate { row_key, error: duplicate_entry(self.table, index, row) }
    }

    fn lock(&self, key: &Key) -> SqlResult<Option<bytes::Bytes>> {
        with_txn(self.slot, |txn| txn.lock(key, self.wait))
    }

    /// Inserts a row that has every column, and gives its key. Looks at all unique keys before anything is written.
    pub(crate) fn insert(&self, row: &[Value]) -> SqlResult<Result<Key, Duplicate>> {
        let key = match self.table.primary() {
            Some(primary) => {
                let key = row_key(self.table, primary, row);
                if self.lock(&key)?.is_some() {
                    return Ok(Err(self.duplicate(primary, row, key)));
                }
                key
            }
            None => hidden_row_key(self.table.id, self.next_hidden()?),
        };
        let mut entries = Vec::with_capacity(self.table.indexes.len());
        for index in self.secondary() {
            if index.fulltext {
                entries.extend(index_entries(self.table, index, row, &key));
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
            for entry in entries {
                match entry.unique {
                    true => txn.put(entry.key, key.clone())?,
                    false => txn.put_entry(entry.key, key.clone())?,
                }
            }
            Ok(())
        })?;
        self.count(Reads { inserted: 1, ..Reads::default() });
        Ok(Ok(key))
    }

    fn next_hidden(&self) -> SqlResult<u64> {
        let range = index_range(self.table.id, ROW_INDEX);
        let slot = self.slot;
        let mut last_used = || {
            let mut slot = slot.lock();
            let Some(txn) = slot.txn.as_mut() else { return Ok(0) };
            let last = txn.scan(&range, true, 1, ReadMode::Present)?;
            Ok(last.first().and_then(|(key, _)| hidden_row_number(key)).unwrap_or(0))
        };
        Ok(self.store.auto_increment(self.table.id | HIDDEN_COUNTER, 1, &mut last_used)?)
    }

    /// The newest version of a row, locked.
    pub(crate) fn read(&self, key: &Key) -> SqlResult<Option<Vec<Value>>> {
        self.read_as(key, ReadMode::Update)
    }

    pub(crate) fn read_as(&self, key: &Key, mode: ReadMode) -> SqlResult<Option<Vec<Value>>> {
        let row = with_txn(self.slot, |txn| {
            let row = txn.get(key, mode)?;
            // Also if the statement leaves the row as it is: `SET n = n` is a common way to lock one.
            txn.intend_write(key);
            Ok(row)
        })?;
        row.map(|bytes| decode_row(self.table, &bytes)).transpose()
    }

    /// Puts a row in place of another, whose key is `key`; gives the new one.
    pub(crate) fn update(
        &self,
        key: &Key,
        old: &[Value],
        new: &[Value],
    ) -> SqlResult<Result<Key, Duplicate>> {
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
        self.lose_number(old, Some(new))?;
        let moved = new_key != *key;
        let mut changes: Vec<(Entry, Entry)> = Vec::new();
        let (mut gone, mut made) = (Vec::new(), Vec::new());
        for index in self.secondary() {
            if index.fulltext {
                if moved || index.columns.iter().any(|column| old[*column] != new[*column]) {
                    let before = index_entries(self.table, index, old, key);
                    let after = index_entries(self.table, index, new, &new_key);
                    // Both are sorted.
                    let is_in =
                        |all: &[Entry], one: &Entry| all.binary_search_by(|it| it.key.cmp(&one.key)).is_ok();
                    gone.extend(before.iter().filter(|one| !is_in(&after, one)).map(|one| one.key.clone()));
                    made.extend(after.iter().filter(|one| !is_in(&before, one)).map(|one| one.key.clone()));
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
            gone.into_iter().try_for_each(|entry| txn.delete(entry))?;
            made.into_iter().try_for_each(|entry| txn.put(entry, new_key.clone()))?;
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
        self.count(Reads { updated: 1, ..Reads::default() });
        Ok(Ok(new_key))
    }

    /// Deletes a row.
    pub(crate) fn delete(&self, key: &Key, old: &[Value]) -> SqlResult<()> {
        self.lose_number(old, None)?;
        with_txn(self.slot, |txn| delete_row(txn, self.table, key, old))?;
        self.count(Reads { deleted: 1, ..Reads::default() });
        Ok(())
    }

    /// The AUTO_INCREMENT value of a row that goes, or gets another one, is not given out again.
    fn lose_number(&self, old: &[Value], new: Option<&[Value]>) -> SqlResult<()> {
        let Some(column) = self.table.auto_increment_column() else { return Ok(()) };
        if new.is_some_and(|new| new[column] == old[column]) {
            return Ok(());
        }
        let Some(number) = counted(&old[column]) else { return Ok(()) };
        let mut slot = self.slot.lock();
        let mut known = slot.numbers.get(&self.table.id).copied().unwrap_or(0);
        if number < known {
            return Ok(());
        }
        let txn = slot.txn.as_mut().ok_or_else(|| SqlError::internal("no open transaction"))?;
        lose(self.store, &mut **txn, self.table, (column, number), &mut known)?;
        slot.numbers.insert(self.table.id, known);
        Ok(())
    }

    /// The largest value in use of the AUTO_INCREMENT column.
    pub(crate) fn largest(&self, column: usize) -> Result<u64, StoreError> {
        match self.slot.lock().txn.as_mut() {
            Some(txn) => {
                txn.require_present()?;
                largest(self.table, column, &mut **txn, ReadMode::Present)
            }
            None => Ok(0),
        }
    }
}

//! Applies single-row changes to a table's rows and index entries within a transaction.

use bytes::Bytes;
use node_sql_catalog::performance_schema::RowIoCounts;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_store_api::keys::{ROW_INDEX, index_range, key_after};
use node_store_api::row_store::{
    GapLockKind, HIDDEN_ROW_COUNTER_FLAG, Key, LockWait, ReadMode, RowLockIntent, RowStore, Savepoint,
    StoreError, StoreTxn,
};
use node_tables::column_conversion::auto_increment_value;
use node_tables::definition::{IndexDef, TableDef, duplicate_entry};
use node_tables::encoding::{
    IndexEntry, decode_row, encode_row, hidden_row_key, hidden_row_number, index_entries, row_key,
};
use node_tables::multi_valued;

use crate::access_path::ROWS_BY_HIDDEN_KEY;
use crate::auto_increment::{largest_used_value, record_removed_value};
use crate::binary_log::log_row;
use crate::connection::QueryEngine;
use crate::fulltext_search::row_entry_key;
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
    pub(crate) is_last_unique_index: bool,
}

/// Writes the rows of one table. The mutex around the session's transaction is locked for each operation
/// separately, because a statement may run queries between two operations.
pub(crate) struct RowWriter<'a> {
    pub(crate) store: &'a dyn RowStore,
    pub(crate) slot: &'a SharedTxnState,
    pub(crate) table: &'a TableDef,
    pub(crate) wait: LockWait,
    /// Whether the statement changes the row that it duplicates, and therefore locks it exclusively.
    pub(crate) is_upsert: bool,
    /// The session whose changes go to the binary log, if they do.
    pub(crate) logged_by: Option<&'a QueryEngine>,
}

/// The work on foreign keys that InnoDB does in the middle of writing a row.
#[derive(Clone, Copy)]
pub(crate) struct ForeignKeySteps<'a> {
    /// Runs if an update changes the primary key, before the new key is locked.
    pub(crate) after_key_removal: &'a dyn Fn() -> SqlResult<()>,
    /// Runs after the unique indexes are written.
    pub(crate) check_parents: &'a dyn Fn() -> SqlResult<()>,
}

impl ForeignKeySteps<'_> {
    const NONE: Self = Self { after_key_removal: &|| Ok(()), check_parents: &|| Ok(()) };
}

/// The index entries that a row change deletes and inserts.
#[derive(Default)]
struct EntryChanges {
    removed: Vec<IndexEntry>,
    added: Vec<IndexEntry>,
}

impl EntryChanges {
    /// Compares two sorted lists of entries. All entries change with the row's key, because they refer to it.
    fn between(before: Vec<IndexEntry>, after: Vec<IndexEntry>, is_new_key: bool) -> Self {
        if is_new_key || matches!((&before[..], &after[..]), ([old], [new]) if old.key != new.key) {
            return Self { removed: before, added: after };
        }
        let only_in = |all: &[IndexEntry], others: &[IndexEntry]| {
            all.iter()
                .filter(|entry| others.binary_search_by(|other| other.key.cmp(&entry.key)).is_err())
                .cloned()
                .collect()
        };
        Self { removed: only_in(&before, &after), added: only_in(&after, &before) }
    }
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

/// Deletes a row and its index entries.
pub(crate) fn delete_row(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    key: &Key,
    old: &[Value],
) -> Result<(), StoreError> {
    txn.delete(key.clone())?;
    for index in table.indexes.iter().filter(|index| !index.primary) {
        for entry in index_entries(table, index, old, key) {
            txn.delete(entry.key)?;
        }
    }
    Ok(())
}

impl RowWriter<'_> {
    fn log(&self, old: Option<&[Value]>, new: Option<&[Value]>) -> SqlResult<()> {
        self.logged_by.map_or(Ok(()), |engine| log_row(engine, self.table, old, new))
    }

    /// Records a row change in the statement's table I/O statistics. Updates and deletes are attributed to
    /// the primary key, and inserts to no index.
    fn record_row_io(&self, change: RowIoCounts) {
        let by_key = self.table.primary().is_some() && change.inserted == 0;
        self.slot.lock().touched.record(self.table.id, if by_key { 0 } else { ROWS_BY_HIDDEN_KEY }, change);
    }

    /// Returns the indexes whose entries are stored separately from the table's rows, in the order in which MySQL
    /// maintains them. The order decides which of several duplicates a statement finds.
    fn secondary_indexes(&self) -> Vec<&IndexDef> {
        let mut indexes: Vec<&IndexDef> =
            self.table.indexes.iter().filter(|i| !i.primary && !i.spatial).collect();
        indexes.sort_by_key(|index| match index.unique {
            true => (
                false,
                index.columns.iter().any(|column| self.table.columns[*column].nullable),
                index.prefixes.iter().any(Option::is_some),
            ),
            false => (true, false, false),
        });
        indexes
    }

    fn duplicate(&self, index: &IndexDef, row: &[Value], row_key: Key) -> DuplicateKey {
        let includes_auto_increment =
            index.columns.iter().any(|column| self.table.columns[*column].auto_increment);
        let is_last_unique_index = self
            .secondary_indexes()
            .iter()
            .rfind(|other| other.unique)
            .is_none_or(|last| std::ptr::eq(*last, index));
        DuplicateKey {
            row_key,
            error: duplicate_entry(self.table, index, row),
            includes_auto_increment,
            is_last_unique_index,
        }
    }

    /// Locks a key that must be unique, and returns its value if it exists.
    fn check_duplicate(&self, txn: &mut dyn StoreTxn, key: &Key) -> Result<Option<Bytes>, StoreError> {
        if self.is_upsert { txn.lock(key, self.wait) } else { txn.lock_or_share(key, self.wait) }
    }

    /// Returns a row's entries in an index, sorted by key.
    fn entries(&self, index: &IndexDef, row: &[Value], key: &Key) -> SqlResult<Vec<IndexEntry>> {
        match index.indexes_array {
            true => multi_valued::entries(self.table, index, row, key),
            false => Ok(index_entries(self.table, index, row, key)),
        }
    }

    /// Writes a row and its index entries in InnoDB's order, which determines the locks that a waiting or failing
    /// statement holds. A duplicate undoes the writes.
    fn write(
        &self,
        old: Option<(&Key, &[Value])>,
        (key, row): (Key, &[Value]),
        foreign_keys: ForeignKeySteps<'_>,
    ) -> SqlResult<Result<Key, DuplicateKey>> {
        let is_new_key = old.is_none_or(|(old_key, _)| *old_key != key);
        let mark = with_txn(self.slot, |txn| Ok(txn.savepoint()))?;
        if let Some((old_key, _)) = old.filter(|_| is_new_key) {
            with_txn(self.slot, |txn| txn.delete(old_key.clone()))?;
            (foreign_keys.after_key_removal)()?;
        }
        let duplicate = with_txn(self.slot, |txn| {
            if let Some(primary) = self.table.primary().filter(|_| is_new_key)
                && self.check_duplicate(txn, &key)?.is_some()
            {
                txn.rollback_to(mark);
                return Ok(Some(primary));
            }
            txn.put(key.clone(), encode_row(self.table, row)).map(|()| None)
        })?;
        if let Some(primary) = duplicate {
            return Ok(Err(self.duplicate(primary, row, key)));
        }
        let mut non_unique = EntryChanges::default();
        for index in self.secondary_indexes() {
            if !is_new_key
                && old.is_some_and(|(_, old)| index.columns.iter().all(|column| old[*column] == row[*column]))
            {
                continue;
            }
            let before =
                old.map_or_else(Vec::new, |(old_key, old)| index_entries(self.table, index, old, old_key));
            let changes = EntryChanges::between(before, self.entries(index, row, &key)?, is_new_key);
            if index.fulltext && !is_new_key {
                // This write tells the transaction's searches that the row's text is not committed.
                non_unique
                    .added
                    .push(IndexEntry { key: row_entry_key(self.table, index, &key), unique: false });
            }
            if !index.unique {
                non_unique.removed.extend(changes.removed);
                non_unique.added.extend(changes.added);
            } else if let Some(owner) =
                with_txn(self.slot, |txn| self.write_entries(txn, changes, &key, mark))?
            {
                return Ok(Err(self.duplicate(index, row, owner)));
            }
        }
        (foreign_keys.check_parents)()?;
        self.log(old.map(|(_, old)| old), Some(row))?;
        if non_unique.removed.is_empty() && non_unique.added.is_empty() {
            return Ok(Ok(key));
        }
        with_txn(self.slot, |txn| {
            let removed = non_unique.removed.iter().map(|entry| (&entry.key, RowLockIntent::Update));
            txn.request_locks(
                &mut removed.chain(non_unique.added.iter().map(|entry| (&entry.key, RowLockIntent::Insert))),
            )?;
            self.write_entries(txn, non_unique, &key, mark)
        })?;
        Ok(Ok(key))
    }

    /// Applies changes to a row's index entries. If another row has one of them, rolls back to `mark` and returns
    /// that row's key.
    fn write_entries(
        &self,
        txn: &mut dyn StoreTxn,
        changes: EntryChanges,
        row_key: &Key,
        mark: Savepoint,
    ) -> Result<Option<Key>, StoreError> {
        changes.removed.iter().try_for_each(|entry| txn.delete(entry.key.clone()))?;
        for entry in changes.added {
            if !entry.unique {
                txn.put_index_entry(entry.key, row_key.clone())?;
                continue;
            }
            let was_deleted = txn.has_written(&entry.key);
            let owner = self.check_duplicate(txn, &entry.key)?;
            if owner.is_some() || was_deleted {
                txn.lock_gap(&entry.key, GapLockKind::DuplicateCheck)?;
            }
            if owner.is_some() {
                txn.rollback_to(mark);
                return Ok(owner);
            }
            // InnoDB's duplicate check continues past a deleted entry.
            if was_deleted {
                let next = key_after(&entry.key);
                txn.lock_gap(&next, GapLockKind::DuplicateCheck)?;
                if self.is_upsert {
                    txn.lock_neighbor(&next, false, true)?;
                }
            }
            txn.put(entry.key, row_key.clone())?;
        }
        Ok(None)
    }

    /// Inserts a complete row and returns its key.
    pub(crate) fn insert(
        &self,
        row: &[Value],
        check_parents: &dyn Fn() -> SqlResult<()>,
    ) -> SqlResult<Result<Key, DuplicateKey>> {
        let key = match self.table.primary() {
            Some(primary) => row_key(self.table, primary, row),
            None => hidden_row_key(self.table.id, self.next_hidden_row_id()?),
        };
        let written =
            self.write(None, (key, row), ForeignKeySteps { check_parents, ..ForeignKeySteps::NONE })?;
        Ok(written.inspect(|_| self.record_row_io(RowIoCounts { inserted: 1, ..RowIoCounts::default() })))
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
        let row = with_txn(self.slot, |txn| {
            let row = txn.get(key, ReadMode::Update)?;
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
        self.update_with_foreign_keys(key, old, new, ForeignKeySteps::NONE)
    }

    pub(crate) fn update_with_foreign_keys(
        &self,
        key: &Key,
        old: &[Value],
        new: &[Value],
        foreign_keys: ForeignKeySteps<'_>,
    ) -> SqlResult<Result<Key, DuplicateKey>> {
        let new_key =
            self.table.primary().map_or_else(|| key.clone(), |primary| row_key(self.table, primary, new));
        self.prevent_auto_increment_reuse(old, Some(new))?;
        let written = self.write(Some((key, old)), (new_key, new), foreign_keys)?;
        Ok(written.inspect(|_| self.record_row_io(RowIoCounts { updated: 1, ..RowIoCounts::default() })))
    }

    pub(crate) fn delete(&self, key: &Key, old: &[Value]) -> SqlResult<()> {
        self.prevent_auto_increment_reuse(old, None)?;
        with_txn(self.slot, |txn| delete_row(txn, self.table, key, old))?;
        self.log(Some(old), None)?;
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

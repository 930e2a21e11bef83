//! Locking reads, which see the latest committed rows and take the locks that InnoDB would take.

use node_sql_catalog::plan::TableAccess;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::prefix_successor;
use node_store_api::row_store::{GapLockKind, Key, KeyRange, ReadMode, StoreError, StoreTxn};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::{decode_row, index_entries};

use super::TableScan;
use super::semi_consistent_reads::SemiConsistentRow;
use crate::access_path::{AccessPath, KeyOrRange};
use crate::virtual_table::{SessionTxnState, VirtualTableModule};

/// A scan locks this many rows one at a time, so that it holds no locks beyond a row that it waits for.
const UNBATCHED_ROWS: usize = 8;
/// With a lock server, a scan that a LIMIT may end locks one row ahead for this many rows that it has examined.
const EXAMINED_ROWS_PER_ROW_AHEAD: usize = 16;

/// The state of a scan that locks rows.
#[derive(Default)]
pub(super) struct LockingScan {
    /// Whether an UPDATE or DELETE is searching its own table.
    pub(super) is_dml_target: bool,
    /// Whether an UPDATE locks only the rows that match, like InnoDB's semi-consistent read.
    is_semi_consistent: bool,
    pub(super) row_state: SemiConsistentRow,
    is_read_committed: bool,
    /// Whether the scan unlocks the rows that do not satisfy the query's conditions.
    releases_rows: bool,
    /// Whether SQLite has read the current row's key, which it does after the row has passed the other conditions.
    pub(super) is_row_matched: bool,
    /// The last key that the scan has found in its current range.
    last_key: Option<Key>,
}

impl LockingScan {
    pub(super) fn new(state: &mut SessionTxnState, module: &VirtualTableModule, path: AccessPath) -> Self {
        let is_read_committed = state.is_read_committed();
        let is_dml_target =
            module.access == TableAccess::Update && state.search.tables.contains(&module.table.id);
        if is_dml_target {
            state.search.index = path.index;
        }
        // A SELECT reads the row of a unique lookup before it evaluates any condition, and keeps it locked.
        let keeps_row = || {
            !is_dml_target
                && path.list_mask == 0
                && module
                    .table
                    .indexes
                    .get(usize::from(path.index))
                    .is_some_and(|index| path.is_unique_lookup(index))
        };
        Self {
            is_dml_target,
            is_semi_consistent: is_dml_target
                && is_read_committed
                && state.search.is_update
                && !path.needs_sort,
            is_read_committed,
            releases_rows: is_read_committed
                && path.reports_matches
                && state.mode(module.access) != ReadMode::Snapshot
                && !keeps_row(),
            ..Self::default()
        }
    }
}

impl TableScan {
    pub(super) fn read_with_locks(
        &mut self,
        table: &TableDef,
        span: KeyOrRange,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<()> {
        self.locking.row_state = SemiConsistentRow::NotApplicable;
        txn.note_locking_read(table.id, self.mode == ReadMode::Update);
        txn.set_provisional_locking(self.locking.is_read_committed);
        let result = match span {
            KeyOrRange::Point(key) => self.lock_row(key, txn),
            KeyOrRange::Range(range) => self.lock_batch(table, range, txn),
            KeyOrRange::Groups(range, part) => self.read_next_group(table, &range, part, txn),
        };
        txn.set_provisional_locking(false);
        result
    }

    fn may_wait(&self) -> bool {
        !self.module.access.is_nowait() && !self.module.access.skips_locked_rows()
    }

    /// Finds the first key of a range. Locks the gap before it, but not its row.
    pub(super) fn seek_with_locks(
        &self,
        range: &KeyRange,
        descending: bool,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<Option<(Key, Key)>> {
        let access = self.module.access;
        Ok(txn
            .scan(range, descending, 1, gap_lock_mode(access))
            .map_err(|error| map_lock_error(error, access))?
            .pop())
    }

    pub(super) fn lock_row(&mut self, key: Key, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        if self.may_wait() || try_lock_row(txn, &key, self.module.access)? {
            match txn.get(&key, self.mode)? {
                Some(row) => self.rows.push((key, row)),
                None => txn.lock_gap(&key, GapLockKind::SearchEnd)?,
            }
        }
        Ok(())
    }

    /// Returns the size of the next batch, which locks all of its rows and gaps before SQLite examines the first.
    fn locking_batch_rows(&self, txn: &dyn StoreTxn) -> usize {
        // SKIP LOCKED must not hide unused rows from other workers.
        if self.examined_rows < UNBATCHED_ROWS || self.module.access.skips_locked_rows() {
            1
        } else if !self.may_end_early {
            self.examined_rows.min(self.batch)
        } else if txn.has_other_writers() && txn.has_locks_on_all_writers() {
            // Each batch takes a round trip to the lock server.
            (self.examined_rows / EXAMINED_ROWS_PER_ROW_AHEAD).clamp(1, self.batch)
        } else {
            1
        }
    }

    fn lock_batch(&mut self, table: &TableDef, range: KeyRange, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        let (access, index) = (self.module.access, self.secondary_index(table));
        if let Some(index) = index.filter(|index| self.path.is_unique_lookup(index))
            && let Some((entry, row_key)) = txn.scan(&range, false, 1, ReadMode::Latest)?.pop()
        {
            // An existing unique key blocks inserts, so a gap lock is needed only if the row has lost that key.
            self.lock_indexed_row(table, index, &entry, row_key, txn)?;
            if !self.rows.is_empty() || access.skips_locked_rows() {
                return Ok(());
            }
        }
        let scan_mode = match index {
            None if self.may_wait() && self.locking.is_semi_consistent => ReadMode::Latest,
            None if self.may_wait() => self.mode,
            _ => gap_lock_mode(access),
        };
        if self.locking.last_key.is_none() && !access.skips_locked_rows() {
            self.lock_range_start(&range, index.is_some(), txn)?;
        }
        let limit = self.locking_batch_rows(txn).min(self.remaining_rows);
        let found = txn
            .scan(&range, self.path.descending, limit, scan_mode)
            .map_err(|error| map_lock_error(error, access))?;
        let Some((last, _)) = found.last() else {
            if access.skips_locked_rows() && !self.path.descending && self.path.high == 0 {
                txn.lock_gap(&range.start, GapLockKind::SearchEnd)?;
            }
            return Ok(self.lock_range_end(&range, index.is_some(), txn)?);
        };
        self.locking.last_key = Some(last.clone());
        self.continue_after(range, last);
        if scan_mode == ReadMode::Latest && self.locking.is_semi_consistent {
            return self.start_semi_consistent_batch(found, txn);
        }
        // A backward scan of one record has not reached the gap before it.
        let is_gap_unlocked = self.path.descending && limit == 1;
        if index.is_none() && self.may_wait() {
            if is_gap_unlocked {
                txn.lock_gap(last, GapLockKind::NextKey)?;
            }
            self.rows = found;
            return Ok(());
        }
        if let Some(intent) = self.mode.lock_intent().filter(|_| self.may_wait() && found.len() > 1) {
            txn.request_locks(
                &mut found.iter().flat_map(|(entry, row_key)| [(entry, intent), (row_key, intent)]),
            )?;
        }
        if index.is_some() {
            txn.prefetch(&mut found.iter().map(|(_, row_key)| row_key))?;
        }
        for (key, value) in found {
            match index {
                Some(index) => self.lock_indexed_row(table, index, &key, value, txn)?,
                None => self.lock_row(key.clone(), txn)?,
            }
            // A scan that skips locked rows takes no range lock.
            if (access.skips_locked_rows() || is_gap_unlocked) && !self.rows.is_empty() {
                txn.lock_gap(&key, GapLockKind::NextKey)?;
            }
        }
        Ok(())
    }

    /// Locks the gap in which the scan of a range starts.
    fn lock_range_start(
        &self,
        range: &KeyRange,
        is_secondary: bool,
        txn: &mut dyn StoreTxn,
    ) -> Result<(), StoreError> {
        if self.path.descending {
            return range.end.iter().try_for_each(|end| txn.lock_gap(end, GapLockKind::SearchEnd));
        }
        let starts_at_row =
            !is_secondary && self.path.low == 1 && txn.get(&range.start, ReadMode::Latest)?.is_some();
        if starts_at_row { Ok(()) } else { txn.lock_gap(&range.start, GapLockKind::NextKey) }
    }

    /// Locks what InnoDB examines to find that a range has ended: the following gap and, unless the storage engine
    /// itself can see the end, the following record.
    fn lock_range_end(
        &mut self,
        range: &KeyRange,
        is_secondary: bool,
        txn: &mut dyn StoreTxn,
    ) -> Result<(), StoreError> {
        let (path, last_key) = (self.path, self.locking.last_key.take());
        let bound = if path.descending { Some(&range.start) } else { range.end.as_ref() };
        let Some(bound) = bound else { return Ok(()) };
        let ends_at_row =
            || last_key.as_ref().and_then(|key| prefix_successor(key)).is_some_and(|next| next == *bound);
        // InnoDB compares the range's end before locking only where that can save a gap lock.
        let sees_end = !is_secondary && !self.locking.is_read_committed;
        if !is_secondary && self.locking.is_semi_consistent {
            return Ok(());
        }
        if sees_end && path.high == 1 && ends_at_row() {
            return txn.lock_gap(bound, GapLockKind::IndexEnd);
        }
        // An equality is read backwards as a range, except that a SELECT stops at once if nothing matches.
        let is_range = path.low + path.high > 0
            || path.descending && path.equal > 0 && (self.locking.is_dml_target || last_key.is_some());
        if !self.may_wait() || !is_range || !path.descending && sees_end {
            return txn.lock_gap(bound, GapLockKind::SearchEnd);
        }
        txn.lock_gap(bound, GapLockKind::NextKey)?;
        self.lock_record_after_range(bound, is_secondary, txn)
    }

    /// Locks the first record beyond `bound` in the direction of the scan, and its row if InnoDB reads that.
    fn lock_record_after_range(
        &self,
        bound: &Key,
        is_secondary: bool,
        txn: &mut dyn StoreTxn,
    ) -> Result<(), StoreError> {
        let (path, is_exclusive) = (self.path, self.mode == ReadMode::Update);
        let Some((key, row_key)) = txn.lock_neighbor(bound, path.descending, is_exclusive)? else {
            return Ok(());
        };
        // With index condition pushdown, a SELECT finds the end of its range without reading the row.
        let pushes_condition =
            is_secondary && path.low + path.high > 0 && !path.is_covering && !self.locking.is_dml_target;
        let locks_row = is_secondary && !pushes_condition && (is_exclusive || !path.is_covering);
        if locks_row {
            txn.lock_unread(&row_key, is_exclusive)?;
        }
        // Otherwise a backward scan keeps these locks even at READ COMMITTED.
        if pushes_condition || !path.descending {
            if locks_row {
                txn.release_provisional_lock(&row_key);
            }
            txn.release_provisional_lock(&key);
        }
        Ok(())
    }

    /// Locks an index entry and its row. Skips the row if its latest version no longer has that entry.
    fn lock_indexed_row(
        &mut self,
        table: &TableDef,
        index: &IndexDef,
        entry: &Key,
        mut row_key: Key,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<()> {
        let mut row_mode = self.mode;
        if self.may_wait() {
            txn.lock_unread(entry, self.mode == ReadMode::Update)?;
            // A shared read that needs only the index does not lock the row. With other writers, FOR SHARE does,
            // because FOR UPDATE on another instance conflicts with it only on the row.
            let needs_row_lock = txn.has_other_writers() && self.module.access == TableAccess::Share;
            let is_index_only = self.mode == ReadMode::Share && self.path.is_covering && !needs_row_lock;
            let entry_mode = if is_index_only {
                std::mem::replace(&mut row_mode, ReadMode::Latest)
            } else {
                ReadMode::Latest
            };
            let Some(current) = txn.get(entry, entry_mode)? else { return Ok(()) };
            row_key = current;
        }
        while self.may_wait() || try_lock_row(txn, &row_key, self.module.access)? {
            if let Some(row) = txn.get(&row_key, row_mode)?
                && index_entries(table, index, &decode_row(table, &row)?, &row_key)
                    .iter()
                    .any(|own| own.key == *entry)
            {
                self.rows.push((row_key, row));
                break;
            }
            // The transaction that removed the row may have given its unique value to another row. That is not
            // an insert into the index, so no gap lock has prevented it.
            match txn.get(entry, ReadMode::Latest)? {
                Some(successor) if successor != row_key => row_key = successor,
                _ => break,
            }
        }
        Ok(())
    }

    /// At READ COMMITTED, unlocks the current row if it has not satisfied the query's conditions.
    pub(super) fn release_row_unless_matched(&mut self) {
        if self.locking.releases_rows && !std::mem::take(&mut self.locking.is_row_matched) {
            self.release_rows(self.at..self.at + 1);
        }
    }

    /// At READ COMMITTED, unlocks the rows that a scan has read ahead when it ends early.
    pub(crate) fn release_unexamined_rows(&self) {
        if self.locking.releases_rows {
            self.release_rows(self.at + 1..self.rows.len());
        }
    }

    fn release_rows(&self, positions: std::ops::Range<usize>) {
        let (table, mut state) = (&*self.module.table, self.module.slot.lock());
        let Some(txn) = state.txn.as_mut() else { return };
        for (key, row) in self.rows.get(positions).unwrap_or_default() {
            txn.release_provisional_lock(key);
            if let Some(index) = self.secondary_index(table)
                && let Ok(values) = decode_row(table, row)
            {
                for entry in index_entries(table, index, &values, key) {
                    txn.release_provisional_lock(&entry.key);
                }
            }
        }
    }
}

/// Locks a row without waiting. Returns false if the row is locked and SKIP LOCKED skips it.
fn try_lock_row(txn: &mut dyn StoreTxn, key: &Key, access: TableAccess) -> SqlResult<bool> {
    match txn.try_lock_row(key, access.is_exclusive()) {
        Ok(()) => Ok(true),
        Err(StoreError::LockTimeout) if access.skips_locked_rows() => Ok(false),
        Err(error) => Err(map_lock_error(error, access)),
    }
}

/// Converts a row store error to a SQL error. For a NOWAIT read, a lock timeout becomes MySQL's NOWAIT error.
fn map_lock_error(error: StoreError, access: TableAccess) -> SqlError {
    match error {
        StoreError::LockTimeout if access.is_nowait() => SqlError::lock_nowait(),
        error => error.into(),
    }
}

/// Returns the mode of a scan that leaves the locking of rows to its caller.
fn gap_lock_mode(access: TableAccess) -> ReadMode {
    // SKIP LOCKED does not wait for the rows that other transactions are inserting.
    if access.skips_locked_rows() {
        ReadMode::Latest
    } else if access.is_nowait() {
        ReadMode::GapLockNoWait
    } else {
        ReadMode::GapLock
    }
}

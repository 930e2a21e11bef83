//! Table scans: read batches of rows from the transaction, directly or through an index, and return their
//! cells to SQLite.

mod adaptive_hash_join;
mod group_scans;
mod hash_table;
mod index_dives;
mod locking_reads;
mod semi_consistent_reads;
mod snapshot_reads;
mod system_tables;

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use node_sql_catalog::performance_schema::RowIoCounts;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::format_timestamp_in_zone;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::key_after;
use node_store_api::row_store::{Key, KeyRange, ReadMode};
use node_tables::catalog_rows::definition_key;
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::{Cell, ColumnOffsets, cell_at, decode_row};
use node_tables::key_parts::decode_column;

use self::adaptive_hash_join::AdaptiveHashJoinState;
use self::hash_table::JoinHashTable;
use self::locking_reads::LockingScan;
use self::snapshot_reads::IndexOverlay;
use self::system_tables::SystemTableRows;
use crate::access_path::{
    AccessPath, KeyOrRange, ROWS_BY_HIDDEN_KEY, ScanConstraintValue, keys_and_ranges_to_read,
};
use crate::connection::with_current_engine;
use crate::virtual_columns::VirtualColumns;
use crate::virtual_table::{VirtualTableModule, utc_column_source};

/// Number of rows in the first batch. Each later batch is four times as large.
const FIRST_BATCH_ROWS: usize = 8;
const MAX_BATCH_ROWS: usize = 256;
/// Target size of a batch; wide rows are read in smaller batches.
const BATCH_BYTES: usize = 1 << 20;

/// The state of one table scan.
pub(crate) struct TableScan {
    pub(crate) module: Arc<VirtualTableModule>,
    path: AccessPath,
    /// The key spans still to be read. The first one shrinks as the scan advances.
    spans: VecDeque<KeyOrRange>,
    /// The current batch. A row is empty if only its index entry has been read.
    rows: Vec<(Key, Bytes)>,
    /// The index entries of a batch whose rows have not been read.
    index_keys: Vec<Key>,
    /// Whether SQLite has asked an index-only scan for a cell that is not in the index.
    needs_rows: bool,
    /// Number of rows that OFFSET has yet to skip.
    skipped_rows: usize,
    at: usize,
    batch: usize,
    /// Number of rows still needed to satisfy the LIMIT.
    remaining_rows: usize,
    /// Whether the query has a LIMIT that `remaining_rows` does not reflect, because SQLite filters the rows.
    may_end_early: bool,
    /// Number of rows that the current scan has fetched.
    examined_rows: usize,
    located: ColumnOffsets,
    is_located: bool,
    computed: SystemTableRows,
    /// The session's time zone.
    zone: SqlTimeZone,
    mode: ReadMode,
    locking: LockingScan,
    /// The corrections to the snapshot of a secondary index, once they have been computed.
    overlay: Option<IndexOverlay>,
    /// Buffer for a TIMESTAMP converted to the session's time zone.
    in_zone: String,
    started: bool,
    /// Number of rows read so far.
    read: usize,
    adaptive_hash_join: Option<Box<AdaptiveHashJoinState>>,
    /// Whether the scan probes a join's hash table instead of reading the row store.
    uses_hash_table: bool,
    virtual_columns: Option<VirtualColumns>,
    /// Buffer for the row in which a virtual column is computed.
    decoded_row: Vec<Value>,
    /// The rows that a scan of a multi-valued index has found, which may have several matching entries.
    found_rows: HashSet<Key>,
}

impl TableScan {
    pub(crate) fn new(module: Arc<VirtualTableModule>) -> Self {
        Self {
            module,
            path: AccessPath::default(),
            spans: VecDeque::new(),
            rows: Vec::new(),
            index_keys: Vec::new(),
            needs_rows: false,
            skipped_rows: 0,
            at: 0,
            batch: FIRST_BATCH_ROWS,
            remaining_rows: usize::MAX,
            may_end_early: false,
            examined_rows: 0,
            located: ColumnOffsets::default(),
            is_located: false,
            computed: SystemTableRows::default(),
            zone: SqlTimeZone::UTC,
            mode: ReadMode::Snapshot,
            locking: LockingScan::default(),
            overlay: None,
            in_zone: String::new(),
            started: false,
            read: 0,
            adaptive_hash_join: None,
            uses_hash_table: false,
            virtual_columns: None,
            decoded_row: Vec::new(),
            found_rows: HashSet::new(),
        }
    }

    /// Starts a scan. `arguments` holds the values of the access path's constraints, followed by LIMIT and
    /// OFFSET.
    pub(crate) fn start(&mut self, path: AccessPath, arguments: &[ScanConstraintValue]) -> SqlResult<()> {
        self.release_unexamined_rows();
        self.at = 0;
        self.rows.clear();
        self.is_located = false;
        let paging = usize::from(path.limit) + usize::from(path.offset);
        let (conditions, paging) = arguments.split_at(arguments.len().saturating_sub(paging));
        let count = |position: usize| match paging.get(position) {
            Some(ScanConstraintValue::One(Value::Int(v))) => usize::try_from(*v).ok(),
            _ => None,
        };
        let skip = count(1).unwrap_or(0);
        self.remaining_rows = count(0).map_or(usize::MAX, |limit| limit.saturating_add(skip));
        self.path = path;
        self.batch = FIRST_BATCH_ROWS;
        self.examined_rows = 0;
        self.found_rows.clear();
        (self.zone, self.mode, self.locking) = {
            let mut slot = self.module.slot.lock();
            slot.touched.full_scans += u64::from(path.is_full_scan());
            self.may_end_early = slot.has_limit && !path.limit;
            (slot.zone, slot.mode(self.module.access), LockingScan::new(&mut slot, &self.module, path))
        };
        // A locking read must lock the rows that a loose scan would skip.
        let loose = self.path.loose.take_if(|_| self.mode != ReadMode::Snapshot);
        if loose.is_some_and(|loose| loose.needs_only_first_row) {
            self.remaining_rows = 1;
        }
        self.spans =
            keys_and_ranges_to_read(&self.module.table, &mut self.path, conditions, self.zone).into();
        self.skipped_rows = skip;
        if let Some(ordering) = path.ordering_index {
            return self.start_with_index_dive(ordering);
        }
        // A scan that a join repeats is left to the hash join.
        if path.has_range_hint && self.read == 0 {
            if let Some(found) = self.choose_hinted_ranges(conditions)? {
                return self.start_in_ranges(found);
            }
            if self.locking.is_dml_target && self.module.slot.lock().search.requires_index {
                return Err(SqlError::safe_update());
            }
        }
        self.fetch_batch()?;
        while self.skipped_rows > 0 && !self.at_end() {
            self.skipped_rows -= 1;
            if self.skipped_rows == 0 {
                self.batch = FIRST_BATCH_ROWS;
            }
            self.locking.is_row_matched = true;
            self.advance()?;
        }
        Ok(())
    }

    pub(crate) fn at_end(&self) -> bool {
        if self.uses_hash_table {
            return self.is_probe_exhausted();
        }
        // A scan has either stored rows or system table rows, never both, so their counts can be added.
        self.at >= self.rows.len() + self.computed.found.len()
    }

    pub(crate) fn advance(&mut self) -> SqlResult<()> {
        if self.uses_hash_table {
            self.hash_table_mut().into_iter().for_each(JoinHashTable::advance);
            return Ok(());
        }
        self.is_located = false;
        if self.revisit_changed_row() {
            return Ok(());
        }
        self.release_row_unless_matched();
        self.at += 1;
        if self.module.computed.is_none() && self.at >= self.rows.len() {
            return self.fetch_batch();
        }
        Ok(())
    }

    /// Returns a cell of the current row. The column after the last one is the row key.
    pub(crate) fn cell(&mut self, column: usize) -> SqlResult<Cell<'_>> {
        let module = &self.module;
        if let Some(provider) = &module.computed {
            let cell = self.computed.cell(self.at, column, &provider.context);
            return Ok(cell.map_or(Cell::Null, Cell::from));
        }
        if self.uses_hash_table {
            return self.hash_table_cell(column);
        }
        self.stored_cell(column)
    }

    fn stored_cell(&mut self, column: usize) -> SqlResult<Cell<'_>> {
        let table = &*self.module.table;
        if self.at >= self.rows.len() {
            return Ok(Cell::Null);
        }
        let (column, zone) =
            utc_column_source(table, column).map_or((column, self.zone), |source| (source, SqlTimeZone::UTC));
        if column >= self.module.missing_column_values.len() {
            // An empty key fails the test with which SQLite reports a match.
            self.locking.is_row_matched = self.lock_matched_row()?;
            return Ok(Cell::Bytes(if self.locking.is_row_matched { &self.rows[self.at].0 } else { &[] }));
        }
        let (ty, before) = (&table.columns[column].ty, &self.module.missing_column_values[column]);
        let index = self.secondary_index(table);
        let (key, row) = &mut self.rows[self.at];
        if row.is_empty() {
            let mut keys =
                index.zip(self.index_keys.get(self.at)).into_iter().chain(table.primary().zip(Some(&*key)));
            if let Some(cell) = keys.find_map(|(index, key)| decode_column(table, index, key, column)) {
                return Ok(cell_in_time_zone(cell, ty, zone, &mut self.in_zone));
            }
            *row = fetch_row(&self.module, key, self.mode)?;
            (self.needs_rows, self.batch) = (true, FIRST_BATCH_ROWS);
        }
        if table.columns[column].is_computed_on_read {
            self.decoded_row = decode_row(table, row)?;
            let computed = with_current_engine(|engine| {
                let columns = match &mut self.virtual_columns {
                    Some(columns) => columns,
                    none => none.insert(VirtualColumns::new(&self.module.table, engine)?),
                };
                columns.compute(engine, column, &mut self.decoded_row)
            });
            computed.ok_or_else(|| SqlError::internal("a virtual column was read outside a query"))??;
            return Ok(cell_in_time_zone(Cell::from(&self.decoded_row[column]), ty, zone, &mut self.in_zone));
        }
        if !self.is_located {
            self.located.reset(table.columns.len());
            self.is_located = true;
        }
        let cell = match self.located.find(&table.columns, row, column)? {
            0 => Cell::from(before),
            offset => cell_at(row, offset).unwrap_or(Cell::Null),
        };
        Ok(cell_in_time_zone(cell, ty, zone, &mut self.in_zone))
    }

    /// Reads the next batch of rows, which is empty at the end of the scan.
    fn fetch_batch(&mut self) -> SqlResult<()> {
        self.rows.clear();
        self.index_keys.clear();
        self.at = 0;
        let module = self.module.clone();
        let mut slot = module.slot.lock();
        let verifies_definition =
            slot.scans_verify_definitions && self.mode == ReadMode::Snapshot && self.read == 0;
        let for_update = self.mode == ReadMode::Update && !self.locking.is_dml_target;
        let txn =
            slot.txn.as_mut().ok_or_else(|| SqlError::internal("a table was read outside a transaction"))?;
        if verifies_definition {
            self.verify_definition_in_snapshot(&mut **txn)?;
        }
        while self.rows.is_empty() && self.remaining_rows > 0 {
            let Some(span) = self.spans.pop_front() else { break };
            match self.mode {
                ReadMode::Snapshot => self.read_snapshot(&module.table, span, &mut **txn)?,
                _ => self.read_with_locks(&module.table, span, &mut **txn)?,
            }
            if self.path.searches_array {
                self.rows.retain(|(key, _)| self.found_rows.insert(key.clone()));
            }
        }
        self.rows.truncate(self.remaining_rows);
        let rewrites_rows = for_update && txn.has_other_writers() && !self.rows.is_empty();
        if rewrites_rows || self.mode != ReadMode::Snapshot && txn.validates_gap_locks() {
            // A table rebuild changes the row keys, so also require at commit that the table's definition is
            // unchanged.
            txn.add_read_check(&definition_key(&module.table))?;
        }
        if rewrites_rows {
            self.rows.iter().for_each(|(key, _)| txn.intend_write(key));
        }
        let fetched = RowIoCounts { fetched: self.rows.len() as u64, ..RowIoCounts::default() };
        slot.touched.record(module.table.id, self.path.index, fetched);
        if self.remaining_rows != usize::MAX {
            self.remaining_rows -= self.rows.len();
        }
        self.read += self.rows.len();
        self.examined_rows += self.rows.len();
        self.batch = next_batch_size(self.batch, &self.rows);
        Ok(())
    }

    /// Returns the secondary index that the scan reads, or `None` if it reads the rows directly.
    fn secondary_index<'t>(&self, table: &'t TableDef) -> Option<&'t IndexDef> {
        let position = (self.path.index != ROWS_BY_HIDDEN_KEY).then_some(self.path.index)?;
        table.indexes.get(usize::from(position)).filter(|index| !index.primary)
    }

    /// Queues the part of a range that follows the key `last` in scan order.
    fn continue_after(&mut self, range: KeyRange, last: &Key) {
        self.spans.push_front(KeyOrRange::Range(range_after(range, last, self.path.descending)));
    }
}

/// Returns the size of the batch that follows `rows`.
fn next_batch_size(batch: usize, rows: &[(Key, Bytes)]) -> usize {
    let bytes: usize = rows.iter().map(|(_, row)| row.len()).sum();
    let fit = BATCH_BYTES * rows.len() / bytes.max(1);
    (batch * 4).min(MAX_BATCH_ROWS).min(fit.max(1))
}

/// Converts a TIMESTAMP cell to the session's time zone, using `text` as the buffer. Other cells are
/// unchanged.
fn cell_in_time_zone<'a>(
    cell: Cell<'a>,
    ty: &ColumnType,
    zone: SqlTimeZone,
    text: &'a mut String,
) -> Cell<'a> {
    match (cell, ty) {
        (Cell::Text(stored), ColumnType::Timestamp(fsp)) if zone != SqlTimeZone::UTC => {
            *text = format_timestamp_in_zone(&String::from_utf8_lossy(stored), *fsp, zone);
            Cell::Text(text.as_bytes())
        }
        (cell, _) => cell,
    }
}

/// Reads a row that the scan has found in an index or in a join's hash table.
fn fetch_row(module: &VirtualTableModule, key: &Key, mode: ReadMode) -> SqlResult<Bytes> {
    let row = module.slot.lock().txn.as_mut().map(|txn| txn.get(key, mode)).transpose()?;
    row.flatten().ok_or_else(|| SqlError::internal("a scan found the key of a row that does not exist"))
}

fn range_after(range: KeyRange, last: &Key, descending: bool) -> KeyRange {
    if descending {
        KeyRange { end: Some(last.clone()), ..range }
    } else {
        KeyRange { start: key_after(last), ..range }
    }
}

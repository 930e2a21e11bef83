//! A scan of a table: reads batches of rows from the transaction, through an index or not, and hands out cells.

mod gathered;
mod repeated;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use node_sql_catalog::catalog::{IndexDef, TableDef};
use node_sql_catalog::catalog_rows::{after, definition_key};
use node_sql_catalog::encoding::{Cell, Located, cell_at, decode_row, index_entry, push_key};
use node_sql_catalog::performance::Reads;
use node_sql_catalog::plan::Access;
use node_sql_catalog::store::{Key, LockWait, ReadMode, StoreError, StoreTxn};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::in_zone;
use node_sql_types::types::{ColumnType, Value};
use node_sql_types::zone::Zone;

use self::gathered::Gathered;
use self::repeated::Repeated;
use crate::access::{AccessPath, Argument, ROWS, Span, spans};
use crate::table::Module;

/// Rows read at first; each further batch is four times as large.
const FIRST_BATCH: usize = 8;
const LARGEST_BATCH: usize = 256;
/// Long rows come in smaller batches, of about so many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// A scan.
pub(crate) struct Cursor {
    pub(crate) module: Arc<Module>,
    path: AccessPath,
    /// What is still to be read; the first shrinks.
    spans: VecDeque<Span>,
    rows: Vec<(Key, Bytes)>,
    at: usize,
    batch: usize,
    /// How many more rows anybody wants.
    wanted: usize,
    located: Located,
    is_located: bool,
    computed: ComputedRows,
    /// The session's time zone.
    zone: Zone,
    mode: ReadMode,
    /// [`crate::table::TxnSlot::peeks`].
    peeks: bool,
    /// A TIMESTAMP in that zone.
    in_zone: String,
    started: bool,
    /// Rows read until now.
    read: usize,
    repeated: Option<Box<Repeated>>,
    /// The scan is at a gathered row.
    gathers: bool,
}

/// The rows of a computed table, and where those are that a scan gives.
#[derive(Default)]
struct ComputedRows {
    rows: Option<Vec<Vec<Value>>>,
    /// They are only those of tables that a query with these texts is about.
    only: Option<Vec<Value>>,
    found: Vec<usize>,
    /// By the values of the columns that `by` has bits of.
    index: HashMap<Vec<u8>, Vec<usize>>,
    by: i32,
}

impl ComputedRows {
    fn row(&self, place: usize) -> Option<&Vec<Value>> {
        self.rows.as_ref()?.get(*self.found.get(place)?)
    }

    fn find(&mut self, table: &TableDef, by: i32, texts: &[Value]) {
        let rows = self.rows.as_deref().unwrap_or_default();
        self.found.clear();
        if by == 0 || !texts.iter().all(|value| matches!(value, Value::Text(_))) {
            self.found.extend(0..rows.len());
            return;
        }
        let columns: Vec<usize> =
            (0..table.columns.len().min(31)).filter(|place| by >> place & 1 == 1).collect();
        let key_of = |values: &mut dyn Iterator<Item = &Value>| {
            let mut key = Vec::new();
            for (value, column) in values.zip(&columns) {
                push_key(value, &table.columns[*column].ty, None, &mut key);
            }
            key
        };
        if self.by != by {
            self.by = by;
            self.index.clear();
            for (place, row) in rows.iter().enumerate() {
                let key = key_of(&mut columns.iter().map(|column| &row[*column]));
                self.index.entry(key).or_default().push(place);
            }
        }
        self.found.extend(self.index.get(&key_of(&mut texts.iter())).into_iter().flatten());
    }
}

/// Whether a computed table can have rows with these texts that are about a database, or about a table in it.
fn is_about(table: &TableDef, by: i32, texts: &[Value], database: &str, name: Option<&str>) -> bool {
    let asked = table.columns.iter().take(31).enumerate().filter(|(place, _)| by >> place & 1 == 1);
    asked.zip(texts).all(|((_, column), text)| {
        let known = match column.name.as_str() {
            "TABLE_SCHEMA" => Some(database),
            "TABLE_NAME" => name,
            _ => None,
        };
        let key_of = |value: &Value| {
            let mut key = Vec::new();
            push_key(value, &column.ty, None, &mut key);
            key
        };
        known.is_none_or(|known| !matches!(text, Value::Text(_)) || key_of(&known.into()) == key_of(text))
    })
}

impl Cursor {
    pub(crate) fn new(module: Arc<Module>) -> Self {
        Self {
            module,
            path: AccessPath::default(),
            spans: VecDeque::new(),
            rows: Vec::new(),
            at: 0,
            batch: FIRST_BATCH,
            wanted: usize::MAX,
            located: Located::default(),
            is_located: false,
            computed: ComputedRows::default(),
            zone: Zone::UTC,
            mode: ReadMode::Snapshot,
            peeks: false,
            in_zone: String::new(),
            started: false,
            read: 0,
            repeated: None,
            gathers: false,
        }
    }

    /// Begins a scan: the arguments are the path's, LIMIT and OFFSET at their end.
    pub(crate) fn start(&mut self, path: AccessPath, arguments: &[Argument]) -> SqlResult<()> {
        self.at = 0;
        self.rows.clear();
        self.is_located = false;
        let paging = usize::from(path.limit) + usize::from(path.offset);
        let (conditions, paging) = arguments.split_at(arguments.len().saturating_sub(paging));
        let count = |place: usize| match paging.get(place) {
            Some(Argument::One(Value::Int(v))) => usize::try_from(*v).ok(),
            _ => None,
        };
        let skip = count(1).unwrap_or(0);
        self.wanted = count(0).map_or(usize::MAX, |limit| limit.saturating_add(skip));
        self.path = path;
        self.batch = FIRST_BATCH;
        let whole = path.equal + path.low + path.high == 0 && !path.by_key;
        (self.zone, self.mode, self.peeks) = {
            let mut slot = self.module.slot.lock();
            slot.touched.scans += u64::from(whole);
            (slot.zone, slot.mode(self.module.access), slot.peeks)
        };
        self.spans = spans(&self.module.table, path, conditions, self.zone).into();
        self.fill()?;
        for _ in 0..skip {
            if self.at_end() {
                break;
            }
            self.advance()?;
        }
        Ok(())
    }

    /// The same in a table that is computed: its rows with these texts in the columns that `by` has bits of.
    pub(crate) fn start_computed(&mut self, by: i32, texts: &[Value]) -> SqlResult<()> {
        self.at = 0;
        let Some(computed) = &self.module.computed else { return Ok(()) };
        // A join begins its inner table again for every row of the outer one.
        let other = |only: &Vec<Value>| *only != texts;
        if self.computed.rows.is_none() || self.computed.only.as_ref().is_some_and(other) {
            // The first question is about a table as a rule, and most have no second one: a join has, and gets them all.
            let first = self.computed.rows.is_none() && by != 0;
            let table = &*self.module.table;
            let rows = computed
                .rows(table, &|database, name| !first || is_about(table, by, texts, database, name))?;
            let only = first.then(|| texts.to_vec());
            self.computed = ComputedRows { rows: Some(rows), only, ..ComputedRows::default() };
        }
        self.computed.find(&self.module.table, by, texts);
        Ok(())
    }

    pub(crate) fn at_end(&self) -> bool {
        if self.gathers {
            return self.is_past_gathered();
        }
        // One of them is always empty.
        self.at >= self.rows.len() + self.computed.found.len()
    }

    pub(crate) fn advance(&mut self) -> SqlResult<()> {
        if self.gathers {
            self.gathered().into_iter().for_each(Gathered::advance);
            return Ok(());
        }
        self.at += 1;
        self.is_located = false;
        if self.module.computed.is_none() && self.at >= self.rows.len() {
            return self.fill();
        }
        Ok(())
    }

    /// A cell of the row that the scan is at; the column after the last is the row's key.
    pub(crate) fn cell(&mut self, column: usize) -> SqlResult<Cell<'_>> {
        let module = &self.module;
        if module.computed.is_some() {
            let cell = self.computed.row(self.at).and_then(|row| row.get(column));
            return Ok(cell.map_or(Cell::Null, Cell::from));
        }
        if self.gathers {
            return self.gathered_cell(column);
        }
        self.stored_cell(column)
    }

    fn stored_cell(&mut self, column: usize) -> SqlResult<Cell<'_>> {
        let module = &self.module;
        let Some((key, bytes)) = self.rows.get(self.at) else { return Ok(Cell::Null) };
        let Some(before) = module.before.get(column) else { return Ok(Cell::Bytes(key)) };
        if !self.is_located {
            self.located.begin(module.table.columns.len());
            self.is_located = true;
        }
        let cell = match self.located.find(&module.table.columns, bytes, column)? {
            0 => Cell::from(before),
            offset => cell_at(bytes, offset).unwrap_or(Cell::Null),
        };
        Ok(in_session(cell, &module.table.columns[column].ty, self.zone, &mut self.in_zone))
    }

    /// Reads the next batch; leaves none if the scan is at its end.
    fn fill(&mut self) -> SqlResult<()> {
        self.rows.clear();
        self.at = 0;
        let module = self.module.clone();
        let mut slot = module.slot.lock();
        let for_update = self.mode == ReadMode::Update && !slot.searched.contains(&module.table.id);
        let txn =
            slot.txn.as_mut().ok_or_else(|| SqlError::internal("a table is read outside a transaction"))?;
        while self.rows.is_empty() && self.wanted > 0 {
            let Some(span) = self.spans.pop_front() else { break };
            self.read(&module, span, &mut **txn)?;
        }
        self.rows.truncate(self.wanted);
        if for_update && txn.has_other_writers() && !self.rows.is_empty() {
            // A rebuild of the table gives its rows other keys.
            txn.check(&definition_key(&module.table))?;
            self.rows.iter().for_each(|(key, _)| txn.intend_write(key));
        }
        let fetched = Reads { fetched: self.rows.len() as u64, ..Reads::default() };
        slot.touched.count(module.table.id, self.path.index, fetched);
        if self.wanted != usize::MAX {
            self.wanted -= self.rows.len();
        }
        self.read += self.rows.len();
        self.batch = next_batch(self.batch, &self.rows);
        Ok(())
    }

    fn read(&mut self, module: &Module, span: Span, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        let mode = self.mode;
        let at_once = matches!(module.access, Access::NoWait | Access::SkipLocked);
        let index = match self.path.index {
            ROWS => None,
            place => module.table.indexes.get(usize::from(place)).filter(|i| !i.primary),
        };
        let mut range = match span {
            Span::Point(key) => {
                if at_once && !lock_at_once(txn, &key, module.access)? {
                    return Ok(());
                }
                if let Some(row) = txn.get(&key, mode)? {
                    self.rows.push((key, row));
                }
                return Ok(());
            }
            Span::Range(range) => range,
        };
        let mode = if module.access == Access::Update && self.peeks { ReadMode::Peek } else { mode };
        let wanted = self.batch.min(self.wanted);
        // Entries are read without a lock: the rows are locked, and then looked at again.
        let scan_mode = match module.access {
            // What others insert may be skipped as well.
            Access::SkipLocked => ReadMode::Present,
            Access::NoWait => ReadMode::KeepAtOnce,
            _ if mode == ReadMode::Peek => mode,
            _ if index.is_some() && mode != ReadMode::Snapshot => ReadMode::Keep,
            _ => mode,
        };
        let mut found = Vec::new();
        if mode != ReadMode::Snapshot && index.is_some_and(|index| self.path.is_one_of(index)) {
            // A unique key that is there keeps others out by itself.
            found = txn.scan(&range, false, wanted, ReadMode::Present)?;
        }
        if found.is_empty() {
            let scanned = txn.scan(&range, self.path.descending, wanted, scan_mode);
            found = scanned.map_err(|error| refused(error, module.access))?;
        }
        if found.len() >= wanted
            && let Some((last, _)) = found.last()
        {
            if self.path.descending {
                range.end = Some(last.clone());
            } else {
                range.start = after(last);
            }
            self.spans.push_front(Span::Range(range));
        }
        match index {
            None if at_once => {
                for (key, _) in found {
                    if lock_at_once(txn, &key, module.access)?
                        && let Some(row) = txn.get(&key, mode)?
                    {
                        self.rows.push((key, row));
                    }
                }
            }
            None => self.rows = found,
            Some(index) => {
                for (entry, row_key) in found {
                    if at_once && !lock_at_once(txn, &row_key, module.access)? {
                        continue;
                    }
                    if let Some(row) = follow(module, index, txn, &entry, &row_key, mode)? {
                        self.rows.push((row_key, row));
                    }
                }
            }
        }
        Ok(())
    }
}

/// How many rows to read after these.
fn next_batch(batch: usize, rows: &[(Key, Bytes)]) -> usize {
    let bytes: usize = rows.iter().map(|(_, row)| row.len()).sum();
    let fit = BATCH_BYTES * rows.len() / bytes.max(1);
    (batch * 4).min(LARGEST_BATCH).min(fit.max(1))
}

/// A cell as the session sees it; `text` keeps it where that is another one.
fn in_session<'a>(cell: Cell<'a>, ty: &ColumnType, zone: Zone, text: &'a mut String) -> Cell<'a> {
    match (cell, ty) {
        (Cell::Text(stored), ColumnType::Timestamp(fsp)) if zone != Zone::UTC => {
            *text = in_zone(&String::from_utf8_lossy(stored), *fsp, zone);
            Cell::Text(text.as_bytes())
        }
        (cell, _) => cell,
    }
}

/// Locks a row without waiting; false: somebody else has it, and it is skipped.
fn lock_at_once(txn: &mut dyn StoreTxn, key: &Key, access: Access) -> SqlResult<bool> {
    match txn.lock(key, LockWait::No) {
        Ok(_) => Ok(true),
        Err(StoreError::LockTimeout) if access == Access::SkipLocked => Ok(false),
        Err(error) => Err(refused(error, access)),
    }
}

/// Who does not want to wait gets another error.
fn refused(error: StoreError, access: Access) -> SqlError {
    match error {
        StoreError::LockTimeout if access == Access::NoWait => SqlError::no_wait(),
        error => error.into(),
    }
}

/// The row of an index entry. A row that was locked is the newest, and may no longer be what the entry says.
fn follow(
    module: &Module,
    index: &IndexDef,
    txn: &mut dyn StoreTxn,
    entry: &Key,
    row_key: &Key,
    mode: ReadMode,
) -> SqlResult<Option<Bytes>> {
    let Some(row) = txn.get(row_key, mode)? else { return Ok(None) };
    if mode == ReadMode::Snapshot {
        return Ok(Some(row));
    }
    let values = decode_row(&module.table, &row)?;
    let now = index_entry(&module.table, index, &values, row_key);
    Ok((now.key == *entry).then_some(row))
}

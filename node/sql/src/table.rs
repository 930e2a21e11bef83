//! The virtual table module through which SQLite reads our rows: read-only, one module per table and way of
//! locking, usable without CREATE VIRTUAL TABLE (eponymous), registered when a statement first needs it.
//!
//! Written against SQLite's C interface because rusqlite's wrapper allocates an index string and copies values
//! for every scan; the cost of a point read is mostly that of this layer.
#![allow(unsafe_code)] // C callbacks: each states what SQLite guarantees.

use std::collections::HashMap;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use libsqlite3_sys as ffi;
use node_locks::Mutex;
use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::context::{Context, Instance};
use node_sql_catalog::encoding::{Cell, ROW_INDEX, index_range, value_before};
use node_sql_catalog::performance::Touched;
use node_sql_catalog::plan::{Access, IsolationLevel};
use node_sql_catalog::store::{ReadMode, Store, StoreTxn};
use node_sql_functions::{SHARED_BYTES_MIN, set_large_result};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{Storage, Value};
use node_sql_types::zone::Zone;

use crate::access::{AccessPath, Argument, Choice, Constraint, Joined, Op, OrderTerm, choose};
use crate::cursor::Cursor;
use crate::information_schema::{self, Asked};
use crate::schema::SchemaCache;

/// The transaction that a connection's tables read, and the error of a read that failed.
#[derive(Default)]
pub(crate) struct TxnSlot {
    pub(crate) txn: Option<Box<dyn StoreTxn>>,
    /// What went wrong in a callback: SQLite only learns that something did.
    pub(crate) error: Option<SqlError>,
    /// The session's time zone.
    pub(crate) zone: Zone,
    /// Of the open transaction; SERIALIZABLE only where plain reads lock.
    pub(crate) isolation: IsolationLevel,
    /// An UPDATE under READ COMMITTED looks for its rows, and waits only for those that it changes.
    pub(crate) peeks: bool,
    /// The tables in which an UPDATE or DELETE is looking for its rows. It locks more rows there than it matches.
    pub(crate) searched: Vec<u32>,
    /// It is READ ONLY: functions change nothing either.
    pub(crate) read_only: bool,
    /// The transaction is a branch of XA, and may outlive its session.
    pub(crate) is_branch: bool,
    /// Of tables, AUTO_INCREMENT values that are certain not to be given out again: see [`crate::numbers`].
    pub(crate) numbers: HashMap<u32, u64>,
    /// What the statement under way has read and written.
    pub(crate) touched: Touched,
}

impl TxnSlot {
    /// How rows are read.
    pub(crate) fn mode(&self, access: Access) -> ReadMode {
        use IsolationLevel::{RepeatableRead, Serializable};
        match (access, self.isolation) {
            (Access::Share, _) | (Access::Snapshot, Serializable) => ReadMode::Share,
            (Access::Source, RepeatableRead | Serializable) => ReadMode::Share,
            (Access::Snapshot | Access::Source, _) => ReadMode::Snapshot,
            (Access::Update | Access::NoWait | Access::SkipLocked, _) => ReadMode::Update,
        }
    }
}

/// Shared between a session and its virtual tables; one thread at a time uses it.
pub(crate) type SharedSlot = Arc<Mutex<TxnSlot>>;

/// Gives the rows of tables that are computed.
#[derive(Clone)]
pub(crate) struct Computed {
    pub(crate) schema: Arc<SchemaCache>,
    pub(crate) context: Context,
}

impl Computed {
    pub(crate) fn rows(&self, table: &TableDef, asked: &Asked<'_>) -> SqlResult<Vec<Vec<Value>>> {
        information_schema::rows(table, &self.schema.view(&self.context), &self.context, asked)
    }
}

/// What a module knows.
pub(crate) struct Module {
    pub(crate) table: Arc<TableDef>,
    pub(crate) access: Access,
    pub(crate) slot: SharedSlot,
    store: Arc<dyn Store>,
    instance: Arc<Instance>,
    pub(crate) computed: Option<Computed>,
    /// What each column is in rows that are older than it.
    pub(crate) before: Vec<Value>,
    declaration: CString,
}

impl Module {
    pub(crate) fn new(
        table: Arc<TableDef>,
        access: Access,
        slot: SharedSlot,
        (store, instance): (Arc<dyn Store>, Arc<Instance>),
        computed: Option<Computed>,
    ) -> SqlResult<Self> {
        let before = table.columns.iter().map(value_before).collect();
        let declaration = CString::new(declaration(&table)).map_err(SqlError::internal)?;
        Ok(Self { table, access, slot, store, instance, computed, before, declaration })
    }
    /// About how many rows the table has.
    pub(crate) fn table_rows(&self) -> usize {
        let rows = self.store.estimate_rows(&index_range(self.table.id, ROW_INDEX));
        rows.map_or(1000, |rows| usize::try_from(rows).unwrap_or(usize::MAX))
    }
}

fn declaration(table: &TableDef) -> String {
    let mut sql = "CREATE TABLE x(".to_owned();
    for column in &table.columns {
        sql.push('"');
        sql.push_str(&column.name.replace('"', "\"\""));
        sql.push_str("\" ");
        sql.push_str(column.ty.sqlite_declaration());
        let collation = column.ty.sqlite_collation();
        if collation != "BINARY" {
            sql.push_str(" COLLATE ");
            sql.push_str(collation);
        }
        sql.push_str(", ");
    }
    sql.push_str("_k BLOB HIDDEN PRIMARY KEY) WITHOUT ROWID");
    sql
}

#[repr(C)]
struct Table {
    base: ffi::sqlite3_vtab,
    module: Arc<Module>,
    db: *mut ffi::sqlite3,
}

#[repr(C)]
struct TableCursor {
    base: ffi::sqlite3_vtab_cursor,
    cursor: Cursor,
}

/// Registers a module under a name; replaces one of that name.
///
/// # Safety
///
/// `db` is an open connection that is used by the calling thread only, now.
pub(crate) unsafe fn register(db: *mut ffi::sqlite3, name: &str, module: Module) -> SqlResult<()> {
    let name = CString::new(name).map_err(SqlError::internal)?;
    let client = Arc::into_raw(Arc::new(module)).cast_mut().cast::<c_void>();
    // SAFETY: the connection is valid; `client` is owned by SQLite from here on (also if this fails) and
    // freed by `destroy_module`.
    let code =
        unsafe { ffi::sqlite3_create_module_v2(db, name.as_ptr(), &MODULE, client, Some(destroy_module)) };
    if code == ffi::SQLITE_OK {
        Ok(())
    } else {
        Err(SqlError::internal(format!("cannot register a table with SQLite: {code}")))
    }
}

unsafe extern "C" fn destroy_module(client: *mut c_void) {
    // SAFETY: made by `Arc::into_raw` in `register`; SQLite calls this once.
    drop(unsafe { Arc::from_raw(client.cast::<Module>()) });
}

static MODULE: ffi::sqlite3_module = ffi::sqlite3_module {
    iVersion: 2,
    xCreate: Some(connect),
    xConnect: Some(connect),
    xBestIndex: Some(best_index),
    xDisconnect: Some(disconnect),
    xDestroy: Some(disconnect),
    xOpen: Some(open),
    xClose: Some(close),
    xFilter: Some(filter),
    xNext: Some(next),
    xEof: Some(eof),
    xColumn: Some(column),
    xRowid: Some(rowid),
    xUpdate: None,
    xBegin: None,
    xSync: None,
    xCommit: None,
    xRollback: None,
    xFindFunction: None,
    xRename: None,
    xSavepoint: None,
    xRelease: None,
    xRollbackTo: None,
    xShadowName: None,
    xIntegrity: None,
};

/// Runs a callback's body; a panic must not unwind into C.
pub(crate) fn guarded(body: impl FnOnce() -> c_int) -> c_int {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or(ffi::SQLITE_INTERNAL)
}

unsafe extern "C" fn connect(
    db: *mut ffi::sqlite3,
    client: *mut c_void,
    _argc: c_int,
    _argv: *const *const c_char,
    out: *mut *mut ffi::sqlite3_vtab,
    _message: *mut *mut c_char,
) -> c_int {
    guarded(|| {
        let client = client.cast_const().cast::<Module>();
        // SAFETY: SQLite passes what `register` gave it, still alive: `destroy_module` comes after.
        let module = unsafe {
            Arc::increment_strong_count(client);
            Arc::from_raw(client)
        };
        // SAFETY: `db` is the connection being used; the declaration ends with NUL.
        let code = unsafe { ffi::sqlite3_declare_vtab(db, module.declaration.as_ptr()) };
        if code != ffi::SQLITE_OK {
            return code;
        }
        let base = ffi::sqlite3_vtab { pModule: std::ptr::null(), nRef: 0, zErrMsg: std::ptr::null_mut() };
        // SAFETY: `out` is SQLite's; the box is freed in `disconnect`. `Table` begins with the base (repr C).
        unsafe { *out = Box::into_raw(Box::new(Table { base, module, db })).cast() };
        ffi::SQLITE_OK
    })
}

unsafe extern "C" fn disconnect(table: *mut ffi::sqlite3_vtab) -> c_int {
    // SAFETY: made in `connect`; SQLite calls this once, after every cursor is closed.
    drop(unsafe { Box::from_raw(table.cast::<Table>()) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn open(table: *mut ffi::sqlite3_vtab, out: *mut *mut ffi::sqlite3_vtab_cursor) -> c_int {
    guarded(|| {
        // SAFETY: a table made in `connect`.
        let module = unsafe { (*table.cast::<Table>()).module.clone() };
        let base = ffi::sqlite3_vtab_cursor { pVtab: table };
        let cursor = TableCursor { base, cursor: Cursor::new(module) };
        // SAFETY: `out` is SQLite's; the box is freed in `close`. `TableCursor` begins with the base (repr C).
        unsafe { *out = Box::into_raw(Box::new(cursor)).cast() };
        ffi::SQLITE_OK
    })
}

unsafe extern "C" fn close(cursor: *mut ffi::sqlite3_vtab_cursor) -> c_int {
    // SAFETY: made in `open`; SQLite calls this once.
    drop(unsafe { Box::from_raw(cursor.cast::<TableCursor>()) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn best_index(table: *mut ffi::sqlite3_vtab, info: *mut ffi::sqlite3_index_info) -> c_int {
    guarded(|| {
        // SAFETY: a table made in `connect`; `info` is SQLite's for the length of this call.
        let (module, info) = unsafe { (&(*table.cast::<Table>()).module, &mut *info) };
        // SAFETY: as above.
        unsafe { decide(module, info) }
    })
}

unsafe fn slice<'a, T>(start: *const T, length: c_int) -> &'a [T] {
    let length = usize::try_from(length).unwrap_or(0);
    if length == 0 || start.is_null() {
        return &[];
    }
    // SAFETY: the caller passes an array of SQLite's with its length.
    unsafe { std::slice::from_raw_parts(start, length) }
}

fn op_of(code: u8) -> Op {
    match c_int::from(code) {
        ffi::SQLITE_INDEX_CONSTRAINT_EQ => Op::Eq,
        ffi::SQLITE_INDEX_CONSTRAINT_IS => Op::Is,
        ffi::SQLITE_INDEX_CONSTRAINT_ISNULL => Op::IsNull,
        ffi::SQLITE_INDEX_CONSTRAINT_GT => Op::Gt,
        ffi::SQLITE_INDEX_CONSTRAINT_GE => Op::Ge,
        ffi::SQLITE_INDEX_CONSTRAINT_LT => Op::Lt,
        ffi::SQLITE_INDEX_CONSTRAINT_LE => Op::Le,
        ffi::SQLITE_INDEX_CONSTRAINT_LIMIT => Op::Limit,
        ffi::SQLITE_INDEX_CONSTRAINT_OFFSET => Op::Offset,
        _ => Op::Other,
    }
}

unsafe fn decide(module: &Module, info: &mut ffi::sqlite3_index_info) -> c_int {
    let table = &module.table;
    let column_of = |column: c_int| usize::try_from(column).unwrap_or(usize::MAX);
    // SAFETY: arrays of SQLite's with their lengths.
    let (offered, asked) =
        unsafe { (slice(info.aConstraint, info.nConstraint), slice(info.aOrderBy, info.nOrderBy)) };
    let raw: *mut ffi::sqlite3_index_info = info;
    let constraints: Vec<Constraint> = offered
        .iter()
        .zip(0..)
        .map(|(c, place)| {
            let column = column_of(c.iColumn);
            let op = op_of(c.op);
            let comparison = matches!(op, Op::Eq | Op::Is | Op::Gt | Op::Ge | Op::Lt | Op::Le);
            let same_collation = match table.columns.get(column) {
                Some(definition) if comparison && c.usable != 0 => {
                    // SAFETY: `place` is below the number of constraints; the name is valid during this call.
                    let name = unsafe { CStr::from_ptr(ffi::sqlite3_vtab_collation(raw, place)) };
                    // Integers have one order whoever compares them.
                    definition.ty.storage() == Storage::Integer
                        || name.to_bytes().eq_ignore_ascii_case(definition.ty.sqlite_collation().as_bytes())
                }
                _ => true,
            };
            // SAFETY: as above; -1 only asks.
            let is_in = op == Op::Eq && unsafe { ffi::sqlite3_vtab_in(raw, place, -1) } != 0;
            Constraint { column, op, usable: c.usable != 0, same_collation, is_in }
        })
        .collect();
    if module.computed.is_some() {
        return find_texts(info, table, &constraints);
    }
    let order: Vec<OrderTerm> =
        asked.iter().map(|o| OrderTerm { column: column_of(o.iColumn), descending: o.desc != 0 }).collect();
    let statistics = module.instance.statistics.of(table, &*module.store);
    let mut choice = choose(table, &statistics, &constraints, &order);
    if matches!(module.access, Access::Snapshot | Access::Source) {
        Joined::add(table, &statistics, &constraints, info.colUsed, &mut choice);
    }
    // SAFETY: `info` and its arrays are valid during this call.
    unsafe { tell(info, &choice) }
}

/// A computed table finds its rows by texts that columns are equal to. SQLite compares them once more.
fn find_texts(info: &mut ffi::sqlite3_index_info, table: &TableDef, constraints: &[Constraint]) -> c_int {
    let mut by = 0;
    let is_text = |column: usize| {
        table.columns.get(column).is_some_and(|column| column.ty.collation().is_some()) && column < 31
    };
    let mut wanted: Vec<(usize, usize)> = Vec::new();
    for (place, constraint) in constraints.iter().enumerate() {
        let equal = constraint.usable && constraint.op == Op::Eq && constraint.same_collation;
        if equal && is_text(constraint.column) && by >> constraint.column & 1 == 0 {
            by |= 1 << constraint.column;
            wanted.push((constraint.column, place));
        }
    }
    wanted.sort_unstable();
    for ((_, place), argument) in wanted.iter().zip(1..) {
        // SAFETY: `place` is below `nConstraint`, the length of this array.
        unsafe { (*info.aConstraintUsage.add(*place)).argvIndex = argument };
    }
    let rows = if by == 0 { 1000 } else { 10 };
    info.idxNum = by;
    info.estimatedCost = rows as f64;
    info.estimatedRows = rows;
    ffi::SQLITE_OK
}

unsafe fn tell(info: &mut ffi::sqlite3_index_info, choice: &Choice) -> c_int {
    let raw: *mut ffi::sqlite3_index_info = info;
    for (&constraint, argument) in choice.arguments.iter().zip(1..) {
        // SAFETY: `constraint` is below `nConstraint`, the length of this array.
        let usage = unsafe { &mut *info.aConstraintUsage.add(constraint) };
        usage.argvIndex = argument;
        usage.omit = u8::from(argument as usize <= choice.taken);
    }
    if choice.path.in_place > 0 {
        let constraint = choice.arguments[usize::from(choice.path.in_place) - 1];
        // SAFETY: as above; asks for the whole list in one call of `filter`.
        unsafe { ffi::sqlite3_vtab_in(raw, constraint as c_int, 1) };
    }
    info.idxNum = choice.path.to_bits();
    info.orderByConsumed = c_int::from(choice.ordered);
    info.estimatedCost = choice.cost;
    info.estimatedRows = choice.rows as i64;
    if choice.single {
        info.idxFlags |= ffi::SQLITE_INDEX_SCAN_UNIQUE;
    }
    // SAFETY: a text with its length, copied into memory of SQLite's as it asks for.
    info.idxStr =
        unsafe { ffi::sqlite3_mprintf(c"%.*s".as_ptr(), choice.label.len() as c_int, choice.label.as_ptr()) };
    if info.idxStr.is_null() {
        return ffi::SQLITE_NOMEM;
    }
    info.needToFreeIdxStr = 1;
    ffi::SQLITE_OK
}

/// A SQLite value, copied.
///
/// # Safety
///
/// `value` is valid during the call.
unsafe fn value_of(value: *mut ffi::sqlite3_value) -> Value {
    // SAFETY: as the caller promises; text and blob pointers are read before anything else is asked of it.
    unsafe {
        match ffi::sqlite3_value_type(value) {
            ffi::SQLITE_INTEGER => Value::Int(ffi::sqlite3_value_int64(value)),
            ffi::SQLITE_FLOAT => Value::Double(ffi::sqlite3_value_double(value)),
            ffi::SQLITE_TEXT => {
                let start = ffi::sqlite3_value_text(value);
                let bytes = slice(start, ffi::sqlite3_value_bytes(value));
                Value::Text(String::from_utf8_lossy(bytes).into_owned())
            }
            ffi::SQLITE_BLOB => {
                let start = ffi::sqlite3_value_blob(value).cast::<u8>();
                Value::Bytes(slice(start, ffi::sqlite3_value_bytes(value)).to_vec())
            }
            _ => Value::Null,
        }
    }
}

/// # Safety
///
/// `value` is an argument of `filter` for which `sqlite3_vtab_in(…, 1)` was called.
unsafe fn values_of(value: *mut ffi::sqlite3_value) -> Vec<Value> {
    let mut all = Vec::new();
    let mut item = std::ptr::null_mut();
    // SAFETY: as the caller promises.
    unsafe {
        let mut code = ffi::sqlite3_vtab_in_first(value, &mut item);
        while code == ffi::SQLITE_OK && !item.is_null() {
            all.push(value_of(item));
            code = ffi::sqlite3_vtab_in_next(value, &mut item);
        }
    }
    all
}

unsafe extern "C" fn filter(
    cursor: *mut ffi::sqlite3_vtab_cursor,
    bits: c_int,
    label_at: *const c_char,
    argc: c_int,
    argv: *mut *mut ffi::sqlite3_value,
) -> c_int {
    guarded(|| {
        // SAFETY: a cursor made in `open`, used by one thread.
        let (cursor_table, cursor) =
            unsafe { ((*cursor).pVtab, &mut (*cursor.cast::<TableCursor>()).cursor) };
        // SAFETY: SQLite's array with its length.
        let values = unsafe { slice(argv, argc) };
        if cursor.module.computed.is_some() {
            // SAFETY: arguments of this call.
            let texts: Vec<Value> = values.iter().map(|&value| unsafe { value_of(value) }).collect();
            return outcome(cursor.start_computed(bits, &texts), cursor);
        }
        // SAFETY: the plan's label, which `tell` has made; a table made in `connect`, whose connection is the one in use.
        let label = || unsafe { CStr::from_ptr(label_at) }.to_string_lossy().into_owned();
        let table = cursor_table.cast::<Table>();
        // SAFETY: as above.
        let stopped = || unsafe { ffi::sqlite3_is_interrupted((*table).db) != 0 };
        match cursor.looks_up((bits, label_at as usize), &label, &stopped) {
            Ok(false) => {}
            Ok(true) => {
                // SAFETY: arguments of this call.
                cursor.look_up(&|place| unsafe { value_of(values[place]) });
                return ffi::SQLITE_OK;
            }
            Err(error) => return outcome(Err(error), cursor),
        }
        let path = AccessPath::from_bits(bits);
        let mut arguments: Vec<Argument> = Vec::with_capacity(values.len());
        for (place, &value) in values.iter().enumerate() {
            // SAFETY: arguments of this call; `in_place` was asked for in `tell`.
            arguments.push(unsafe {
                if path.in_place > 0 && place + 1 == usize::from(path.in_place) {
                    Argument::Many(values_of(value))
                } else {
                    Argument::One(value_of(value))
                }
            });
        }
        outcome(cursor.start(path, &arguments), cursor)
    })
}

/// Keeps an error for the session and tells SQLite that there is one.
fn outcome(result: SqlResult<()>, cursor: &Cursor) -> c_int {
    match result {
        Ok(()) => ffi::SQLITE_OK,
        Err(error) => {
            cursor.module.slot.lock().error = Some(error);
            ffi::SQLITE_ERROR
        }
    }
}

unsafe extern "C" fn next(cursor: *mut ffi::sqlite3_vtab_cursor) -> c_int {
    guarded(|| {
        // SAFETY: a cursor made in `open`, used by one thread.
        let cursor = unsafe { &mut (*cursor.cast::<TableCursor>()).cursor };
        outcome(cursor.advance(), cursor)
    })
}

unsafe extern "C" fn eof(cursor: *mut ffi::sqlite3_vtab_cursor) -> c_int {
    // SAFETY: a cursor made in `open`.
    c_int::from(unsafe { (*cursor.cast::<TableCursor>()).cursor.at_end() })
}

unsafe extern "C" fn column(
    cursor: *mut ffi::sqlite3_vtab_cursor,
    context: *mut ffi::sqlite3_context,
    place: c_int,
) -> c_int {
    guarded(|| {
        // SAFETY: a cursor made in `open`, used by one thread.
        let cursor = unsafe { &mut (*cursor.cast::<TableCursor>()).cursor };
        let place = usize::try_from(place).unwrap_or(usize::MAX);
        // SAFETY: `context` is SQLite's for this call.
        let given = cursor.cell(place).and_then(Cell::hold).and_then(|cell| unsafe { give(context, cell) });
        outcome(given, cursor)
    })
}

unsafe fn give(context: *mut ffi::sqlite3_context, cell: Cell<'_>) -> SqlResult<()> {
    let length = |bytes: &[u8]| bytes.len() as u64;
    // SAFETY: the caller's; SQLITE_TRANSIENT makes SQLite copy before this returns.
    unsafe {
        match cell {
            Cell::Null => ffi::sqlite3_result_null(context),
            Cell::Int(v) => ffi::sqlite3_result_int64(context, v),
            Cell::Double(v) => ffi::sqlite3_result_double(context, v),
            Cell::Text(v) | Cell::Bytes(v) if v.len() >= SHARED_BYTES_MIN => {
                set_large_result(context, v, matches!(cell, Cell::Text(_)))?;
            }
            Cell::Text(v) => ffi::sqlite3_result_text64(
                context,
                v.as_ptr().cast(),
                length(v),
                ffi::SQLITE_TRANSIENT(),
                ffi::SQLITE_UTF8 as u8,
            ),
            Cell::Bytes(v) => {
                ffi::sqlite3_result_blob64(context, v.as_ptr().cast(), length(v), ffi::SQLITE_TRANSIENT());
            }
        }
    }
    Ok(())
}

unsafe extern "C" fn rowid(_cursor: *mut ffi::sqlite3_vtab_cursor, _out: *mut ffi::sqlite3_int64) -> c_int {
    // Tables are WITHOUT ROWID: SQLite has no reason to ask.
    ffi::SQLITE_ERROR
}

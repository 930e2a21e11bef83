//! The virtual table module through which SQLite reads our rows. It is read-only and eponymous (usable
//! without CREATE VIRTUAL TABLE). There is one module per table and lock mode, registered when a statement
//! first needs it.
//!
//! It uses SQLite's C API directly because rusqlite's wrapper allocates an index string and copies values for
//! every scan, and this layer dominates the cost of a point read.
#![allow(unsafe_code)] // Implements C callbacks; each states what SQLite guarantees.

use std::collections::HashMap;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use libsqlite3_sys as ffi;
use node_locks::Mutex;
use node_sql_catalog::context::{InstanceState, SessionContext};
use node_sql_catalog::performance_schema::StatementTableIo;
use node_sql_catalog::plan::{
    Insert, InsertSource, Statement, TableAccess, Update, sqlite_column_name, utc_column_name,
};
use node_sql_catalog::session::memory_reservation::reserve_cell_memory;
use node_sql_functions::{MIN_SHARED_BYTES, set_large_result};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::time_zone::{SqlTimeZone, with_utc_offset};
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_store_api::keys::{ROW_INDEX, index_range};
use node_store_api::row_store::{ReadMode, RowStore, StoreTxn};
use node_tables::definition::TableDef;
use node_tables::encoding::{Cell, backfilled_value};

use crate::access_path::{
    AccessPath, AccessPlan, Constraint, ConstraintOp, HashJoinKey, OrderTerm, ScanConstraintValue,
    ScanPurpose, choose_access_plan, is_covering_index,
};
use crate::cursor::TableScan;
use crate::information_schema::{self, SchemaObjectFilter};
use crate::schema::{SchemaCache, rds_configuration};

/// The running UPDATE's or DELETE's search for its rows.
#[derive(Default)]
pub(crate) struct DmlSearch {
    /// The IDs of the target tables, in which the search locks more rows than match its condition.
    pub(crate) tables: Vec<u32>,
    pub(crate) is_update: bool,
    /// `sql_safe_updates` forbids a full scan of a target table.
    pub(crate) requires_index: bool,
    /// The position of the index that the latest scan of a target table reads.
    pub(crate) index: u8,
}

/// The open transaction and related state, shared between a session and its virtual tables.
#[derive(Default)]
pub(crate) struct SessionTxnState {
    pub(crate) txn: Option<Box<dyn StoreTxn>>,
    /// The error of a failed callback. SQLite itself only receives an error code.
    pub(crate) error: Option<SqlError>,
    /// The session's time zone.
    pub(crate) zone: SqlTimeZone,
    /// Isolation level of the open transaction. It is SERIALIZABLE only if plain reads take locks.
    pub(crate) isolation: IsolationLevel,

    /// How the client's statement reads the tables that it does not change.
    pub(crate) source_reads: SourceReads,
    /// Whether a stored function or trigger is running a SELECT statement, to which `source_reads` does not apply.
    pub(crate) is_nested_select: bool,
    /// Whether the running query has a LIMIT.
    pub(crate) has_limit: bool,
    /// Whether each scan of the snapshot must check that the snapshot has the planned table definition.
    pub(crate) scans_verify_definitions: bool,
    pub(crate) search: DmlSearch,
    /// The transaction is READ ONLY, which also applies to stored functions.
    pub(crate) read_only: bool,
    /// The statement can change only local temporary tables, because it runs on a replica. It reads the other
    /// tables without locks.
    pub(crate) is_local_only: bool,
    /// The transaction is an XA branch and may outlive its session.
    pub(crate) is_xa_branch: bool,
    /// For each table, the largest AUTO_INCREMENT value known never to be reused; see
    /// [`crate::auto_increment`].
    pub(crate) auto_increment_high_water: HashMap<u32, u64>,
    /// Counts of the rows that the running statement has read and written.
    pub(crate) touched: StatementTableIo,
}

/// How a statement reads the tables that it does not change. In InnoDB, this depends on the kind of statement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SourceReads {
    /// Queries.
    #[default]
    Snapshot,
    /// INSERT … SELECT and single-table UPDATE, which take shared locks except at READ COMMITTED.
    LockedIfRepeatable,
    /// The other statements, which take shared locks at every isolation level.
    Locked,
}

impl SourceReads {
    pub(crate) fn for_dml(statement: &Statement) -> Self {
        match statement {
            Statement::Insert(Insert { source: InsertSource::Select(_), .. })
            | Statement::Update(Update { is_multi_table: false, .. }) => Self::LockedIfRepeatable,
            _ => Self::Locked,
        }
    }
}

impl SessionTxnState {
    /// Returns whether the isolation level is READ COMMITTED or lower.
    pub(crate) fn is_read_committed(&self) -> bool {
        matches!(self.isolation, IsolationLevel::ReadCommitted | IsolationLevel::ReadUncommitted)
    }

    /// Returns the read mode for a kind of table access at the current isolation level.
    pub(crate) fn mode(&self, access: TableAccess) -> ReadMode {
        use IsolationLevel::{RepeatableRead, Serializable};
        let inherits = !self.is_nested_select && self.source_reads != SourceReads::Snapshot;
        let access =
            if inherits && access == TableAccess::Snapshot { TableAccess::DmlSource } else { access };
        match (access, self.isolation) {
            (TableAccess::Share | TableAccess::ShareNoWait | TableAccess::ShareSkipLocked, _)
            | (TableAccess::Snapshot, Serializable) => ReadMode::Share,
            (TableAccess::DmlSource, RepeatableRead | Serializable) if !self.is_local_only => ReadMode::Share,
            (TableAccess::DmlSource, _)
                if self.source_reads == SourceReads::Locked && !self.is_local_only =>
            {
                ReadMode::Share
            }
            (TableAccess::Snapshot | TableAccess::DmlSource, _) => ReadMode::Snapshot,
            (TableAccess::Update | TableAccess::NoWait | TableAccess::SkipLocked, _) => ReadMode::Update,
        }
    }
}

/// The transaction state shared between a session and its virtual tables. Only one thread uses it at a time.
pub(crate) type SharedTxnState = Arc<Mutex<SessionTxnState>>;

/// Computes the rows of system tables.
#[derive(Clone)]
pub(crate) struct SystemTableProvider {
    pub(crate) schema: Arc<SchemaCache>,
    pub(crate) context: SessionContext,
}

impl SystemTableProvider {
    pub(crate) fn rows(
        &self,
        table: &TableDef,
        object_filter: &SchemaObjectFilter<'_>,
    ) -> SqlResult<Vec<Vec<Value>>> {
        let view = self.schema.view(&self.context);
        match table.name.as_str() {
            "rds_configuration" => rds_configuration::rows(&view, &self.context),
            "rds_topology" => crate::replication::deployment::topology_rows(&view, &self.context),
            "BOREALIS_FAULTS" => information_schema::faults::rules(&view, &self.context),
            _ => information_schema::rows(table, &view, &self.context, object_filter),
        }
    }
}

/// The state of the virtual table module for one table and lock mode.
pub(crate) struct VirtualTableModule {
    pub(crate) table: Arc<TableDef>,
    pub(crate) access: TableAccess,
    pub(crate) slot: SharedTxnState,
    store: Arc<dyn RowStore>,
    instance: Arc<InstanceState>,
    pub(crate) computed: Option<SystemTableProvider>,
    /// Each column's value in rows that were written before the column was added.
    pub(crate) missing_column_values: Vec<Value>,
    declaration: CString,
    /// The distinct access paths that have been planned. SQLite refers to them by position.
    paths: Mutex<Vec<AccessPath>>,
}

impl VirtualTableModule {
    pub(crate) fn new(
        table: Arc<TableDef>,
        access: TableAccess,
        slot: SharedTxnState,
        (store, instance): (Arc<dyn RowStore>, Arc<InstanceState>),
        computed: Option<SystemTableProvider>,
    ) -> SqlResult<Self> {
        let before = table.columns.iter().map(backfilled_value).collect();
        let declaration = CString::new(declaration(&table)).map_err(SqlError::internal)?;
        Ok(Self {
            table,
            access,
            slot,
            store,
            instance,
            computed,
            missing_column_values: before,
            declaration,
            paths: Mutex::default(),
        })
    }
    fn number_of_path(&self, path: AccessPath) -> c_int {
        let mut paths = self.paths.lock();
        let position = paths.iter().position(|known| *known == path).unwrap_or_else(|| {
            paths.push(path);
            paths.len() - 1
        });
        position as c_int
    }
    pub(crate) fn path(&self, number: c_int) -> AccessPath {
        self.paths.lock()[number as usize]
    }
    /// Returns the table's estimated row count.
    pub(crate) fn estimated_rows(&self) -> usize {
        self.instance.statistics.get(&self.table, &*self.store).rows_for_planning() as usize
    }
    pub(crate) fn is_cached(&self) -> bool {
        self.store.is_cached(&index_range(self.table.id, ROW_INDEX))
    }
}

fn timestamp_columns(table: &TableDef) -> impl Iterator<Item = usize> {
    (0..table.columns.len())
        .filter(|position| matches!(table.columns[*position].ty, ColumnType::Timestamp(_)))
}

/// Returns the TIMESTAMP column whose UTC value a hidden column holds. Those columns follow the row key.
pub(crate) fn utc_column_source(table: &TableDef, column: usize) -> Option<usize> {
    timestamp_columns(table).nth(column.checked_sub(table.columns.len() + 1)?)
}

fn declaration(table: &TableDef) -> String {
    let mut sql = "CREATE TABLE x(".to_owned();
    for (position, column) in table.columns.iter().enumerate() {
        sql.push('"');
        sql.push_str(&sqlite_column_name(table, position).replace('"', "\"\""));
        sql.push_str("\" ");
        sql.push_str(column.ty.sqlite_declaration());
        let collation = column.ty.sqlite_collation();
        if collation != "BINARY" {
            sql.push_str(" COLLATE ");
            sql.push_str(collation);
        }
        sql.push_str(", ");
    }
    sql.push_str("_k BLOB HIDDEN PRIMARY KEY");
    sql.extend(
        timestamp_columns(table).map(|position| format!(r#", "{}" TEXT HIDDEN"#, utc_column_name(position))),
    );
    sql + ") WITHOUT ROWID"
}

#[repr(C)]
struct VirtualTable {
    base: ffi::sqlite3_vtab,
    module: Arc<VirtualTableModule>,
    db: *mut ffi::sqlite3,
}

#[repr(C)]
struct TableCursor {
    base: ffi::sqlite3_vtab_cursor,
    cursor: TableScan,
}

/// Registers a module under a name, replacing any module of that name.
///
/// # Safety
///
/// `db` must be an open connection that no other thread is using.
pub(crate) unsafe fn register(
    db: *mut ffi::sqlite3,
    name: &str,
    module: VirtualTableModule,
) -> SqlResult<()> {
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
    // SAFETY: created by `Arc::into_raw` in `register`; SQLite calls this once.
    drop(unsafe { Arc::from_raw(client.cast::<VirtualTableModule>()) });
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

/// Runs a callback's body and catches panics, which must not unwind into C.
pub(crate) fn catch_panic(body: impl FnOnce() -> c_int) -> c_int {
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
    catch_panic(|| {
        let client = client.cast_const().cast::<VirtualTableModule>();
        // SAFETY: SQLite passes the pointer from `register`, which stays alive until `destroy_module`.
        let module = unsafe {
            Arc::increment_strong_count(client);
            Arc::from_raw(client)
        };
        // SAFETY: `db` is the calling connection, and the declaration is NUL-terminated.
        let code = unsafe { ffi::sqlite3_declare_vtab(db, module.declaration.as_ptr()) };
        if code != ffi::SQLITE_OK {
            return code;
        }
        let base = ffi::sqlite3_vtab { pModule: std::ptr::null(), nRef: 0, zErrMsg: std::ptr::null_mut() };
        // SAFETY: `out` is valid; the box is freed in `disconnect`. `VirtualTable` starts with the base
        // struct (repr C).
        unsafe { *out = Box::into_raw(Box::new(VirtualTable { base, module, db })).cast() };
        ffi::SQLITE_OK
    })
}

unsafe extern "C" fn disconnect(table: *mut ffi::sqlite3_vtab) -> c_int {
    // SAFETY: created in `connect`; SQLite calls this once, after all cursors are closed.
    drop(unsafe { Box::from_raw(table.cast::<VirtualTable>()) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn open(table: *mut ffi::sqlite3_vtab, out: *mut *mut ffi::sqlite3_vtab_cursor) -> c_int {
    catch_panic(|| {
        // SAFETY: the table was created in `connect`.
        let module = unsafe { (*table.cast::<VirtualTable>()).module.clone() };
        let base = ffi::sqlite3_vtab_cursor { pVtab: table };
        let cursor = TableCursor { base, cursor: TableScan::new(module) };
        // SAFETY: `out` is valid; the box is freed in `close`. `TableCursor` starts with the base struct
        // (repr C).
        unsafe { *out = Box::into_raw(Box::new(cursor)).cast() };
        ffi::SQLITE_OK
    })
}

unsafe extern "C" fn close(cursor: *mut ffi::sqlite3_vtab_cursor) -> c_int {
    // SAFETY: created in `open`; SQLite calls this once.
    let cursor = unsafe { Box::from_raw(cursor.cast::<TableCursor>()) };
    catch_panic(|| {
        cursor.cursor.release_unexamined_rows();
        ffi::SQLITE_OK
    })
}

unsafe extern "C" fn best_index(table: *mut ffi::sqlite3_vtab, info: *mut ffi::sqlite3_index_info) -> c_int {
    catch_panic(|| {
        // SAFETY: the table was created in `connect`; `info` is valid during this call.
        let (module, info) = unsafe { (&(*table.cast::<VirtualTable>()).module, &mut *info) };
        // SAFETY: `info` and its arrays are valid during this call.
        unsafe { plan_scan(module, info) }
    })
}

unsafe fn slice<'a, T>(start: *const T, length: c_int) -> &'a [T] {
    let length = usize::try_from(length).unwrap_or(0);
    if length == 0 || start.is_null() {
        return &[];
    }
    // SAFETY: the caller passes an array from SQLite with its length.
    unsafe { std::slice::from_raw_parts(start, length) }
}

fn constraint_op(code: u8) -> ConstraintOp {
    match c_int::from(code) {
        ffi::SQLITE_INDEX_CONSTRAINT_EQ => ConstraintOp::Eq,
        ffi::SQLITE_INDEX_CONSTRAINT_IS => ConstraintOp::Is,
        ffi::SQLITE_INDEX_CONSTRAINT_ISNULL => ConstraintOp::IsNull,
        ffi::SQLITE_INDEX_CONSTRAINT_ISNOT => ConstraintOp::IsNot,
        ffi::SQLITE_INDEX_CONSTRAINT_NE => ConstraintOp::Ne,
        ffi::SQLITE_INDEX_CONSTRAINT_GT => ConstraintOp::Gt,
        ffi::SQLITE_INDEX_CONSTRAINT_GE => ConstraintOp::Ge,
        ffi::SQLITE_INDEX_CONSTRAINT_LT => ConstraintOp::Lt,
        ffi::SQLITE_INDEX_CONSTRAINT_LE => ConstraintOp::Le,
        ffi::SQLITE_INDEX_CONSTRAINT_LIMIT => ConstraintOp::Limit,
        ffi::SQLITE_INDEX_CONSTRAINT_OFFSET => ConstraintOp::Offset,
        _ => ConstraintOp::Other,
    }
}

unsafe fn plan_scan(module: &VirtualTableModule, info: &mut ffi::sqlite3_index_info) -> c_int {
    let table = &module.table;
    let column_of = |column: c_int| usize::try_from(column).unwrap_or(usize::MAX);
    // SAFETY: SQLite provides these arrays with their lengths.
    let (offered, order_by) =
        unsafe { (slice(info.aConstraint, info.nConstraint), slice(info.aOrderBy, info.nOrderBy)) };
    let raw: *mut ffi::sqlite3_index_info = info;
    // An equality on a hidden UTC column searches its TIMESTAMP column.
    let utc_source = |c: &ffi::sqlite3_index_constraint| {
        let is_usable = constraint_op(c.op) == ConstraintOp::Eq && offered.len() <= u64::BITS as usize;
        utc_column_source(table, column_of(c.iColumn)).filter(|_| is_usable)
    };
    let constraints: Vec<Constraint> = offered
        .iter()
        .zip(0..)
        .map(|(c, position)| {
            let column = utc_source(c).unwrap_or(column_of(c.iColumn));
            let op = constraint_op(c.op);
            let comparison = matches!(
                op,
                ConstraintOp::Eq
                    | ConstraintOp::Is
                    | ConstraintOp::Gt
                    | ConstraintOp::Ge
                    | ConstraintOp::Lt
                    | ConstraintOp::Le
            );
            let same_collation = match table.columns.get(column) {
                Some(definition) if comparison && c.usable != 0 => {
                    // SAFETY: `position` is below the number of constraints; the name is valid during this
                    // call.
                    let name = unsafe { CStr::from_ptr(ffi::sqlite3_vtab_collation(raw, position)) };
                    // Integers sort the same under every collation.
                    definition.ty.storage_class() == StorageClass::Integer
                        || name.to_bytes().eq_ignore_ascii_case(definition.ty.sqlite_collation().as_bytes())
                }
                _ => true,
            };
            // SAFETY: `position` is below the number of constraints; -1 only queries the setting.
            let is_in = op == ConstraintOp::Eq && unsafe { ffi::sqlite3_vtab_in(raw, position, -1) } != 0;
            Constraint { column, op, usable: c.usable != 0, same_collation, is_in }
        })
        .collect();
    if module.computed.is_some() {
        return plan_system_table_scan(info, table, &constraints);
    }
    let order: Vec<OrderTerm> = order_by
        .iter()
        .map(|o| OrderTerm {
            column: utc_column_source(table, column_of(o.iColumn)).unwrap_or(column_of(o.iColumn)),
            descending: o.desc != 0,
        })
        .collect();
    let statistics = module.instance.statistics.get(table, &*module.store);
    let hint = constraints.iter().position(|c| c.op == ConstraintOp::Ne && c.column == table.columns.len());
    // SAFETY: `position` is below the number of constraints.
    let hint = hint.and_then(|position| unsafe { literal_operand(raw, position) });
    let group_hint = hint.and_then(|hint| serde_json::from_str(&hint.text()).ok());
    let purpose = {
        let state = module.slot.lock();
        ScanPurpose {
            access: module.access,
            has_limit: state.has_limit,
            used_columns: info.colUsed,
            group_hint: group_hint.as_ref(),
            is_dml_target: state.search.tables.contains(&table.id),
        }
    };
    let mut choice = choose_access_plan(table, &statistics, &constraints, &order, purpose);
    let index = table.indexes.get(usize::from(choice.path.index)).filter(|index| !index.primary);
    let is_used = |(n, _): &(usize, usize)| info.colUsed >> (table.columns.len() + 1 + n).min(63) & 1 == 1;
    let utc_sources = timestamp_columns(table)
        .enumerate()
        .filter(is_used)
        .fold(0, |mask, (_, source)| mask | 1 << source.min(63));
    choice.path.is_covering =
        utc_sources == 0 && index.is_some_and(|index| is_covering_index(table, index, info.colUsed));
    if matches!(module.access, TableAccess::Snapshot | TableAccess::DmlSource) {
        HashJoinKey::extend_plan(table, &statistics, &constraints, info.colUsed | utc_sources, &mut choice);
    }
    choice.path.utc_arguments = choice
        .arguments
        .iter()
        .rev()
        .fold(0, |mask, at| mask << 1 | u64::from(utc_source(&offered[*at]).is_some()));
    info.idxNum = module.number_of_path(choice.path);
    // SAFETY: `info` and its arrays are valid during this call.
    unsafe { write_index_info(info, &choice) }
}

/// Returns the value that a constraint compares with, if it is a literal in the SQL text.
///
/// # Safety
///
/// `info` is the argument of a running `best_index`, and has a constraint at `position`.
unsafe fn literal_operand(info: *mut ffi::sqlite3_index_info, position: usize) -> Option<Value> {
    let mut value = std::ptr::null_mut();
    // SAFETY: guaranteed by the caller. On success, the value is valid until `best_index` returns.
    unsafe {
        (ffi::sqlite3_vtab_rhs_value(info, position as c_int, &mut value) == ffi::SQLITE_OK)
            .then(|| copy_value(value))
    }
}

/// Plans a system table scan, which filters by equality on string columns. SQLite checks these constraints
/// again.
fn plan_system_table_scan(
    info: &mut ffi::sqlite3_index_info,
    table: &TableDef,
    constraints: &[Constraint],
) -> c_int {
    let mut by = 0;
    let is_text = |column: usize| {
        table.columns.get(column).is_some_and(|column| column.ty.collation().is_some()) && column < 31
    };
    let mut filters: Vec<(usize, usize)> = Vec::new();
    for (position, constraint) in constraints.iter().enumerate() {
        let equal = constraint.usable && constraint.op == ConstraintOp::Eq && constraint.same_collation;
        if equal && is_text(constraint.column) && by >> constraint.column & 1 == 0 {
            by |= 1 << constraint.column;
            filters.push((constraint.column, position));
        }
    }
    filters.sort_unstable();
    // The binder passes a LIKE pattern as `TABLE_NAME IS NOT pattern`, with the pattern as a binary string.
    let is_pattern = |c: &Constraint| {
        c.usable && c.op == ConstraintOp::IsNot && Some(c.column) == table.column("TABLE_NAME")
    };
    filters.extend(constraints.iter().position(is_pattern).map(|at| (constraints[at].column, at)));
    for ((_, position), argument) in filters.iter().zip(1..) {
        // SAFETY: `position` is below `nConstraint`, the length of this array.
        unsafe { (*info.aConstraintUsage.add(*position)).argvIndex = argument };
    }
    let rows = if by == 0 { 1000 } else { 10 };
    info.idxNum = by;
    info.estimatedCost = rows as f64;
    info.estimatedRows = rows;
    ffi::SQLITE_OK
}

unsafe fn write_index_info(info: &mut ffi::sqlite3_index_info, choice: &AccessPlan) -> c_int {
    let raw: *mut ffi::sqlite3_index_info = info;
    for (&constraint, argument) in choice.arguments.iter().zip(1..) {
        // SAFETY: `constraint` is below `nConstraint`, the length of this array.
        let usage = unsafe { &mut *info.aConstraintUsage.add(constraint) };
        usage.argvIndex = argument;
        usage.omit = u8::from(argument as usize <= choice.enforced || choice.hint == Some(constraint));
    }
    for (_, &constraint) in choice.arguments.iter().enumerate().filter(|(at, _)| choice.path.is_list(*at)) {
        // SAFETY: `constraint` is below `nConstraint`. This requests the whole IN list in one call of
        // `filter`.
        unsafe { ffi::sqlite3_vtab_in(raw, constraint as c_int, 1) };
    }

    info.orderByConsumed = c_int::from(choice.ordered);
    info.estimatedCost = choice.cost;
    info.estimatedRows = choice.rows as i64;
    if choice.single {
        info.idxFlags |= ffi::SQLITE_INDEX_SCAN_UNIQUE;
    }
    // SAFETY: the label is passed with its length and copied into SQLite-owned memory, as SQLite requires.
    info.idxStr =
        unsafe { ffi::sqlite3_mprintf(c"%.*s".as_ptr(), choice.label.len() as c_int, choice.label.as_ptr()) };
    if info.idxStr.is_null() {
        return ffi::SQLITE_NOMEM;
    }
    info.needToFreeIdxStr = 1;
    ffi::SQLITE_OK
}

/// Copies a SQLite value.
///
/// # Safety
///
/// `value` must be valid during the call.
unsafe fn copy_value(value: *mut ffi::sqlite3_value) -> Value {
    // SAFETY: guaranteed by the caller; text and blob pointers are read before any other call on the value.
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
unsafe fn copy_in_list(value: *mut ffi::sqlite3_value) -> Vec<Value> {
    let mut all = Vec::new();
    let mut item = std::ptr::null_mut();
    // SAFETY: guaranteed by the caller.
    unsafe {
        let mut code = ffi::sqlite3_vtab_in_first(value, &mut item);
        while code == ffi::SQLITE_OK && !item.is_null() {
            all.push(copy_value(item));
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
    catch_panic(|| {
        // SAFETY: the cursor was created in `open` and is used by one thread.
        let (cursor_table, cursor) =
            unsafe { ((*cursor).pVtab, &mut (*cursor.cast::<TableCursor>()).cursor) };
        // SAFETY: SQLite passes `argv` with its length.
        let values = unsafe { slice(argv, argc) };
        if cursor.module.computed.is_some() {
            // SAFETY: the values are arguments of this call.
            let texts: Vec<Value> = values.iter().map(|&value| unsafe { copy_value(value) }).collect();
            return to_sqlite_code(cursor.start_system_table_scan(bits, &texts), cursor);
        }
        // SAFETY: the label was created by `write_index_info`, and the table by `connect` on the calling
        // connection.
        let label = || unsafe { CStr::from_ptr(label_at) }.to_string_lossy().into_owned();
        let table = cursor_table.cast::<VirtualTable>();
        // SAFETY: the table was created in `connect`, and its connection is the calling one.
        let stopped = || unsafe { ffi::sqlite3_is_interrupted((*table).db) != 0 };
        match cursor.should_use_hash_table((bits, label_at as usize), &label, &stopped) {
            Ok(false) => {}
            Ok(true) => {
                // SAFETY: the values are arguments of this call.
                cursor.probe_hash_table(&|position| unsafe { copy_value(values[position]) });
                return ffi::SQLITE_OK;
            }
            Err(error) => return to_sqlite_code(Err(error), cursor),
        }
        let path = cursor.module.path(bits);
        let argument = |position: usize, value: Value| match value {
            Value::Text(utc) if path.is_utc(position) => Value::Text(with_utc_offset(utc)),
            other => other,
        };
        let mut arguments: Vec<ScanConstraintValue> = Vec::with_capacity(values.len());
        for (position, &value) in values.iter().enumerate() {
            // SAFETY: the values are arguments of this call; `write_index_info` requested each IN list as a whole.
            arguments.push(unsafe {
                if path.is_list(position) {
                    ScanConstraintValue::Many(
                        copy_in_list(value).into_iter().map(|it| argument(position, it)).collect(),
                    )
                } else {
                    ScanConstraintValue::One(argument(position, copy_value(value)))
                }
            });
        }
        to_sqlite_code(cursor.start(path, &arguments), cursor)
    })
}

/// Converts a result to a SQLite code, and stores any error for the session.
fn to_sqlite_code(result: SqlResult<()>, cursor: &TableScan) -> c_int {
    match result {
        Ok(()) => ffi::SQLITE_OK,
        Err(error) => {
            cursor.module.slot.lock().error = Some(error);
            ffi::SQLITE_ERROR
        }
    }
}

unsafe extern "C" fn next(cursor: *mut ffi::sqlite3_vtab_cursor) -> c_int {
    catch_panic(|| {
        // SAFETY: the cursor was created in `open` and is used by one thread.
        let cursor = unsafe { &mut (*cursor.cast::<TableCursor>()).cursor };
        to_sqlite_code(cursor.advance(), cursor)
    })
}

unsafe extern "C" fn eof(cursor: *mut ffi::sqlite3_vtab_cursor) -> c_int {
    // SAFETY: the cursor was created in `open`.
    c_int::from(unsafe { (*cursor.cast::<TableCursor>()).cursor.at_end() })
}

unsafe extern "C" fn column(
    cursor: *mut ffi::sqlite3_vtab_cursor,
    context: *mut ffi::sqlite3_context,
    position: c_int,
) -> c_int {
    catch_panic(|| {
        // SAFETY: the cursor was created in `open` and is used by one thread.
        let cursor = unsafe { &mut (*cursor.cast::<TableCursor>()).cursor };
        let position = usize::try_from(position).unwrap_or(usize::MAX);
        // SAFETY: `context` is valid during this call.
        let result = cursor
            .cell(position)
            .and_then(reserve_cell_memory)
            .and_then(|cell| unsafe { set_result(context, cell) });
        to_sqlite_code(result, cursor)
    })
}

unsafe fn set_result(context: *mut ffi::sqlite3_context, cell: Cell<'_>) -> SqlResult<()> {
    let length = |bytes: &[u8]| bytes.len() as u64;
    // SAFETY: guaranteed by the caller; SQLITE_TRANSIENT makes SQLite copy the bytes before returning.
    unsafe {
        match cell {
            Cell::Null => ffi::sqlite3_result_null(context),
            Cell::Int(v) => ffi::sqlite3_result_int64(context, v),
            Cell::Double(v) => ffi::sqlite3_result_double(context, v),
            Cell::Text(v) | Cell::Bytes(v) if v.len() >= MIN_SHARED_BYTES => {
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
    // The tables are declared WITHOUT ROWID, so SQLite never calls this.
    ffi::SQLITE_ERROR
}

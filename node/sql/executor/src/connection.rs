//! A session's SQLite connection: a private in-memory database with our virtual tables, collations and
//! functions. SQLite plans and runs queries; it never holds data or transactions.
#![allow(unsafe_code)] // Collations and virtual table modules use SQLite's C API; each use has a SAFETY comment.

mod locks;

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::ffi::{CStr, c_int, c_void};
use std::panic::catch_unwind;
use std::sync::{Arc, Once, atomic};

use foldhash::HashMap;
use libsqlite3_sys as ffi;
use node_coordination::table_locks::{LockOwnerRegistration, MetadataLockSet};
use node_error_codes::{
    ER_TOO_MANY_FIELDS, ER_UNKNOWN_ERROR, ER_WARN_ALLOWED_PACKET_OVERFLOWED, ER_WINDOW_FRAME_ILLEGAL,
    ER_WRONG_GROUP_FIELD,
};
use node_locks::Mutex;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{SessionContext, SessionState};
use node_sql_catalog::parameters::{ParameterContext, ParameterType};
use node_sql_catalog::plan::{
    BindParameterSource, MAX_SQLITE_PARAMETERS, Query, Statement, StatementPlan, TableReference,
};
use node_sql_frontend::{TranslateContext, translate};
use node_sql_functions::{RegisteredFunctions, uses_only_pure_functions};
use node_sql_types::collation::{CollationRule, compare, comparison_by_sqlite_name};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::numeric_order::{compare_decimal, decimal_parts, time_micros};
use node_sql_types::types::{ColumnType, StorageClass, Value, format_double};
use node_store_api::row_store::{ReadMode, RowStore};
use node_tables::catalog_rows::table_version_stamp;
use node_tables::column_conversion::{decimal_text, rounded_integer};
use rusqlite::config::DbConfig;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, ErrorCode, InterruptHandle, OpenFlags};

use crate::explain::QueryPlanRow;
use crate::found_rows::filter_page;
use crate::fulltext_search::{FulltextMatches, run_search};
use crate::schema::SchemaView;
use crate::session::prepared_statement::RetainedTypes;
use crate::spill::vfs;
use crate::statement_functions::FUNCTIONS;
use crate::virtual_table::{SharedTxnState, SystemTableProvider, VirtualTableModule, register};

/// Capacity of a session's cache of prepared SQLite statements.
const STATEMENT_CACHE_CAPACITY: usize = 128;

/// Values for a query's parameters.
#[derive(Clone, Copy, Default)]
pub(crate) struct BindValues<'a> {
    /// Names of the user variables that supplied the parameters of EXECUTE.
    pub(crate) names: &'a [String],
    /// The parameters sent by the client.
    pub(crate) parameters: &'a [Value],
    /// The types that the text values among `parameters` represent. A missing entry means a string.
    pub(crate) declared_types: &'a [ParameterType],
    /// Where the prepared statement keeps its parameter types.
    pub(crate) retained: Option<&'a RetainedTypes>,
    /// For a forwarded statement: the parameter types that the replica has kept, if any.
    pub(crate) forwarded_contexts: &'a [ParameterContext],
    /// The existing row, for ON DUPLICATE KEY UPDATE.
    pub(crate) old: &'a [Value],
    /// The row that could not be inserted, for ON DUPLICATE KEY UPDATE.
    pub(crate) new: &'a [Value],
    /// Local variables of the enclosing stored program.
    pub(crate) locals: &'a [Value],
    /// Reads the next chunk of the named client file, for LOAD DATA LOCAL.
    pub(crate) file: Option<&'a FileChunkReader<'a>>,
}

/// Returns the next chunk of the named file, or `None` at its end.
pub(crate) type FileChunkReader<'a> = dyn Fn(&str) -> SqlResult<Option<Vec<u8>>> + 'a;

impl<'a> BindValues<'a> {
    pub(crate) fn resolve(self, bind: &'a BindParameterSource) -> &'a Value {
        const NULL: &Value = &Value::Null;
        match bind {
            BindParameterSource::Parameter(i) => self.parameters.get(*i).unwrap_or(NULL),
            BindParameterSource::Constant(value) => value,
            BindParameterSource::Old(i) => self.old.get(*i).unwrap_or(NULL),
            BindParameterSource::New(i) => self.new.get(*i).unwrap_or(NULL),
            BindParameterSource::Local(i) => self.locals.get(*i).unwrap_or(NULL),
        }
    }
}

/// Runs a session's queries, after their translation to SQLite's dialect, on the session's SQLite connection.
pub(crate) struct QueryEngine {
    connection: Connection,
    pub(crate) slot: SharedTxnState,
    pub(crate) context: SessionContext,
    pub(crate) store: Arc<dyn RowStore>,
    computed: SystemTableProvider,
    functions: RefCell<RegisteredFunctions>,
    /// The registered virtual table modules by name, each with a number that identifies the table definition
    /// that it was built from.
    registered: RefCell<HashMap<String, u64>>,
    /// Cached full-text search results of the running query.
    searches: RefCell<FulltextCache>,
    /// Tables used by the statements that called the running function or trigger, which must not modify them.
    tables_in_use: RefCell<Vec<u32>>,
    /// The metadata locks of the current transaction.
    metadata_locks: RefCell<MetadataLockSet>,
    /// Set whenever a statement uses a table other than a system table.
    pub(crate) has_used_table: Cell<bool>,
    /// Whether the open transaction has used a table that is not temporary in a statement that writes.
    pub(crate) has_permanent_writes: Cell<bool>,
    /// The catalog version at which the cluster last accepted this session's writes.
    pub(crate) unfenced_at: Cell<Option<u64>>,
    _lock_owner: LockOwnerRegistration,
}

impl QueryEngine {
    pub(crate) fn open(store: Arc<dyn RowStore>, computed: SystemTableProvider) -> SqlResult<Self> {
        configure_sqlite();
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_CREATE
            | OpenFlags::SQLITE_OPEN_MEMORY
            | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection =
            Connection::open_with_flags_and_vfs(":memory:", flags, vfs::NAME).map_err(SqlError::internal)?;
        connection.set_prepared_statement_cache_capacity(STATEMENT_CACHE_CAPACITY);
        // An unknown double-quoted identifier must be an error, not a string literal.
        for option in [DbConfig::SQLITE_DBCONFIG_DQS_DML, DbConfig::SQLITE_DBCONFIG_DQS_DDL] {
            connection.set_db_config(option, false).map_err(SqlError::internal)?;
        }
        // Otherwise SQLite compiles a cached statement again whenever its planner has looked at a bound value.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true).map_err(SqlError::internal)?;
        register_collations(&connection);
        let context = computed.context.clone();
        let functions = RefCell::new(RegisteredFunctions::new(&connection, &context, FUNCTIONS)?);
        let slot = SharedTxnState::default();
        let holds = RefCell::new(MetadataLockSet::new(context.instance.coordination.clone()));
        let lock_owner = holds.borrow().register_connection(context.session.lock().connection_id);
        Ok(Self {
            _lock_owner: lock_owner,
            metadata_locks: holds,
            has_used_table: Cell::new(false),
            has_permanent_writes: Cell::new(false),
            unfenced_at: Cell::new(None),
            connection,
            slot,
            context,
            store,
            computed,
            functions,
            registered: RefCell::default(),
            searches: RefCell::default(),
            tables_in_use: RefCell::default(),
        })
    }

    /// Prevents functions and triggers from modifying `tables` until the guard is dropped.
    pub(crate) fn mark_tables_in_use(&self, tables: impl Iterator<Item = u32>) -> TablesInUseGuard<'_> {
        let mut used = self.tables_in_use.borrow_mut();
        let before = used.len();
        used.extend(tables);
        TablesInUseGuard { engine: self, before }
    }
    pub(crate) fn is_table_in_use(&self, table: u32) -> bool {
        self.tables_in_use.borrow().contains(&table)
    }

    /// Returns the catalog of databases and tables as this session sees it.
    pub(crate) fn schema_view(&self) -> SchemaView {
        self.computed.schema.view(&self.context)
    }

    /// Returns how often SQLite has compiled a cached query again.
    #[cfg(test)]
    pub(crate) fn recompilations(&self, sql: &str) -> i32 {
        let plan = translate_in_session(&self.context, sql, &self.schema_view()).unwrap();
        let Statement::Query(query) = plan.statement else { panic!("{sql} is not a query") };
        let statement = self.connection.prepare_cached(&query.sql).unwrap();
        assert!(statement.get_status(rusqlite::StatementStatus::Run) > 0, "{sql} was not cached");
        statement.get_status(rusqlite::StatementStatus::RePrepare)
    }

    pub(crate) fn interrupt_handle(&self) -> InterruptHandle {
        self.connection.get_interrupt_handle()
    }

    /// Registers a virtual table module for each table, replacing those whose definition has changed.
    fn register_tables(&self, tables: &[TableReference]) -> SqlResult<()> {
        let mut registered = self.registered.borrow_mut();
        for used in tables {
            let stamp = table_version_stamp(&used.table);
            let name = used.module();
            match registered.get(name) {
                Some(known) if *known == stamp => continue,
                // Cached statements would keep using the old definition.
                Some(_) => self.connection.flush_prepared_statement_cache(),
                None => {}
            }
            let computed = (used.table.id == 0).then(|| self.computed.clone());
            let module = VirtualTableModule::new(
                used.table.clone(),
                used.access,
                self.slot.clone(),
                (self.store.clone(), self.context.instance.clone()),
                computed,
            )?;
            // SAFETY: the connection is open, and no other thread uses it: it cannot be shared between threads.
            unsafe { register(self.connection.handle(), name, module)? };
            registered.insert(name.to_owned(), stamp);
        }
        Ok(())
    }

    /// Runs a query and calls `on_row` for every row; the callback may run other queries. If `typed` is set,
    /// values are converted to the result columns' types.
    pub(crate) fn query(
        &self,
        query: &Query,
        values: BindValues<'_>,
        typed: bool,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        let on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()> = match &query.page {
            Some(page) => &mut filter_page(page, values, on_row),
            None => on_row,
        };
        if !query.has_limit {
            return self.run_query(query, values, typed, on_row);
        }
        let outer = std::mem::replace(&mut self.slot.lock().has_limit, true);
        let count = self.run_query(query, values, typed, on_row);
        self.slot.lock().has_limit = outer;
        count
    }

    fn run_query(
        &self,
        query: &Query,
        values: BindValues<'_>,
        typed: bool,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        let mut beside = Vec::new();
        for part in &query.overflow_queries {
            beside.extend(self.query_one_row(part, values, typed)?);
        }
        self.lock_query_tables(query)?;
        self.register_tables(&query.tables)?;
        let tables = query.tables.iter().map(|used| used.table.id);
        let computes_columns = query.tables.iter().any(|used| used.table.computes_columns_on_read());
        let _running = if query.calls_stored_functions || computes_columns {
            Some((
                CurrentQueryEngineGuard::begin(self, query),
                query.calls_stored_functions.then(|| self.mark_tables_in_use(tables)),
            ))
        } else {
            None
        };
        let failed = |error: rusqlite::Error| self.translate_error(&error, &query.sql);
        let prepare = || self.connection.prepare_cached(&query.sql);
        let mut statement = self.prepare_with_functions(&query.sql, prepare)?.map_err(failed)?;
        let (own, beyond) = query.binds.split_at(query.binds.len().min(MAX_SQLITE_PARAMETERS));
        for (position, bind) in own.iter().enumerate().take(statement.parameter_count()) {
            statement
                .raw_bind_parameter(position + 1, SqliteParameter(values.resolve(bind)))
                .map_err(failed)?;
        }
        let _beyond = (!beyond.is_empty()).then(|| ExcessBindValuesGuard::begin(self, beyond, values));
        let own = statement.column_count();
        let mut cells = vec![Value::Null; own];
        cells.extend(beside);
        let mut rows = statement.raw_query();
        let mut count = 0;
        let interrupted = |error: &rusqlite::Error| matches!(error, rusqlite::Error::SqliteFailure(failure, _) if failure.code == ErrorCode::OperationInterrupted);
        loop {
            let row = match rows.next() {
                // A query without tables, such as `SELECT SLEEP(1)`, that is interrupted after it has
                // returned a row ends without an error.
                Err(error) if count > 0 && query.tables.is_empty() && interrupted(&error) => None,
                row => row.map_err(failed)?,
            };
            let Some(row) = row else { break };
            for (position, cell) in cells[..own].iter_mut().enumerate() {
                let ty = if typed { query.columns.get(position).map(|c| &c.ty) } else { None };
                read_cell(row.get_ref(position).map_err(failed)?, ty, cell);
            }
            count += 1;
            on_row(&cells)?;
        }
        Ok(count)
    }

    /// Runs a query that returns one row.
    pub(crate) fn query_one_row(
        &self,
        query: &Query,
        values: BindValues<'_>,
        typed: bool,
    ) -> SqlResult<Vec<Value>> {
        let mut found = Vec::new();
        self.query(query, values, typed, &mut |row| {
            found = row.to_vec();
            Ok(())
        })?;
        Ok(found)
    }

    /// Returns the result of a full-text search. The result is cached until the query ends, because SQLite
    /// requests it once per row.
    pub(crate) fn fulltext_matches(&self, search: &str, text: &str) -> SqlResult<Arc<FulltextMatches>> {
        let known = |all: &FulltextCache| {
            let same = |found: &&CachedFulltextSearch| found.search == search && found.text == text;
            all.found.iter().find(same).map(|found| found.matches.clone())
        };
        if let Some(found) = known(&self.searches.borrow()) {
            return Ok(found);
        }
        let mode = if self.searches.borrow().locking { ReadMode::Latest } else { ReadMode::Snapshot };
        let request = serde_json::from_str(search).map_err(SqlError::internal)?;
        let matches = Arc::new(run_search(self, &request, text, mode)?);
        let found = CachedFulltextSearch {
            search: search.to_owned(),
            text: text.to_owned(),
            matches: matches.clone(),
        };
        self.searches.borrow_mut().found.push(found);
        Ok(matches)
    }

    /// Evaluates a `DEFAULT (expression)`.
    pub(crate) fn evaluate_default(&self, text: &str, catalog: &dyn Catalog) -> SqlResult<Value> {
        let translated = translate_in_session(&self.context, &format!("SELECT {text}"), catalog)?;
        let Statement::Query(query) = translated.statement else {
            return Err(SqlError::internal("a column default did not translate to an expression"));
        };
        let row = self.query_one_row(&query, BindValues::default(), true)?;
        Ok(row.into_iter().next().unwrap_or(Value::Null))
    }

    /// Returns SQLite's query plan.
    pub(crate) fn query_plan(&self, query: &Query) -> SqlResult<Vec<QueryPlanRow>> {
        self.register_tables(&query.tables)?;
        let sql = format!("EXPLAIN QUERY PLAN {}", query.sql);
        let read = || -> rusqlite::Result<Vec<QueryPlanRow>> {
            let mut statement = self.connection.prepare(&sql)?;
            let rows = statement.raw_query();
            rows.mapped(|row| Ok((row.get(0)?, row.get(1)?, row.get(3)?))).collect()
        };
        self.prepare_with_functions(&sql, read)?.map_err(|error| self.translate_error(&error, &sql))
    }

    /// Prepares a statement, registering any functions that it needs and retrying if the first attempt fails.
    fn prepare_with_functions<T>(
        &self,
        sql: &str,
        prepare: impl Fn() -> rusqlite::Result<T>,
    ) -> SqlResult<rusqlite::Result<T>> {
        let prepared = prepare();
        let missing = prepared.is_err()
            && self.functions.borrow_mut().register_referenced(&self.connection, &self.context, sql)?;
        Ok(if missing { prepare() } else { prepared })
    }

    fn translate_error(&self, error: &rusqlite::Error, sql: &str) -> SqlError {
        let in_a_table = self.slot.lock().error.take();
        if let Some(ours) = in_a_table.or_else(|| self.context.session.lock().statement.error.take()) {
            return ours;
        }
        match error.sqlite_error_code() {
            Some(ErrorCode::OperationInterrupted) => return SqlError::interrupted(),
            Some(ErrorCode::DiskFull) => return SqlError::temporary_files_full(),
            Some(ErrorCode::TooBig) => {
                return SqlError::new(
                    ER_WARN_ALLOWED_PACKET_OVERFLOWED,
                    "A value or row is larger than 1000000000 bytes",
                );
            }
            _ => {}
        }
        let text = error.to_string();
        // Check whether the statement was killed, because SQLite reports an interrupt during planning with a
        // different error code than one during execution.
        if self.context.session.lock().kill.flag().load(atomic::Ordering::SeqCst) {
            return SqlError::interrupted();
        }
        if text.contains("integer overflow") {
            return SqlError::value_out_of_range("BIGINT", "expression");
        }
        if text.contains("GROUP BY clause") {
            return SqlError::new(ER_WRONG_GROUP_FIELD, "Can't group on an aggregate function");
        }
        if text.contains("misuse of aggregate") {
            return SqlError::misused_aggregate();
        }
        // SQLite found an invalid window frame offset at run time, because the offset was passed as a
        // parameter.
        if text.contains("must be a non-negative") {
            let failure = "frame start or end is negative, NULL or of non-integral type";
            return SqlError::new(ER_WINDOW_FRAME_ILLEGAL, format!("Window '<unnamed window>': {failure}"));
        }
        if text.contains("._k") {
            return SqlError::unsupported("changes of tables that an outer join has in parentheses");
        }
        if text.contains("at most 64 tables") {
            return SqlError::too_many_tables();
        }
        if text.contains("too many columns") {
            return SqlError::new(ER_TOO_MANY_FIELDS, "Too many columns");
        }
        if [
            "Recursion limit",
            "Expression tree is too large",
            "nested too deep",
            "stack overflow",
            "too many terms",
        ]
        .iter()
        .any(|limit| text.contains(limit))
        {
            return SqlError::nested_too_deeply();
        }
        // Invalid window function arguments that are only detected at run time.
        if let Some(name) = ["ntile", "nth_value"].iter().find(|name| {
            text.contains(&format!("argument of {name}")) || text.contains(&format!("argument to {name}"))
        }) {
            return SqlError::wrong_arguments(name);
        }
        if text.contains("datatype mismatch") {
            return SqlError::wrong_arguments("EXECUTE");
        }
        tracing::warn!(%text, sql, "SQLite rejected a translated statement");
        SqlError::new(ER_UNKNOWN_ERROR, "Unknown error")
    }
}

/// Makes a query's bind values available when there are more than SQLite's limit, [`MAX_SQLITE_PARAMETERS`].
/// When dropped, restores the excess bind values of the enclosing query.
struct ExcessBindValuesGuard<'a>(&'a QueryEngine, Arc<Vec<Value>>);

impl<'a> ExcessBindValuesGuard<'a> {
    fn begin(engine: &'a QueryEngine, binds: &[BindParameterSource], values: BindValues<'_>) -> Self {
        let bound = Arc::new(binds.iter().map(|bind| values.resolve(bind).clone()).collect());
        Self(engine, std::mem::replace(&mut engine.context.session.lock().statement.bound_values, bound))
    }
}

impl Drop for ExcessBindValuesGuard<'_> {
    fn drop(&mut self) {
        self.0.context.session.lock().statement.bound_values = std::mem::take(&mut self.1);
    }
}

/// Prevents stored functions and triggers from modifying a statement's tables until it is dropped. Created by
/// [`QueryEngine::mark_tables_in_use`].
pub(crate) struct TablesInUseGuard<'a> {
    engine: &'a QueryEngine,
    before: usize,
}

impl Drop for TablesInUseGuard<'_> {
    fn drop(&mut self) {
        self.engine.tables_in_use.borrow_mut().truncate(self.before);
    }
}

thread_local! {
    /// The engine of the running query, if that query calls stored functions.
    static CURRENT_ENGINE: Cell<*const QueryEngine> = const { Cell::new(std::ptr::null()) };
}

/// Cached full-text search results of one query.
#[derive(Default)]
struct FulltextCache {
    /// The query is a locking read, so searches must see the latest rows.
    locking: bool,
    found: Vec<CachedFulltextSearch>,
}

struct CachedFulltextSearch {
    search: String,
    text: String,
    matches: Arc<FulltextMatches>,
}

/// Makes a query engine available to the stored functions that its query calls. Restores the previous engine
/// when dropped.
struct CurrentQueryEngineGuard<'a> {
    engine: &'a QueryEngine,
    outer: *const QueryEngine,
    searches: FulltextCache,
}

impl<'a> CurrentQueryEngineGuard<'a> {
    fn begin(engine: &'a QueryEngine, query: &Query) -> Self {
        let own = FulltextCache { locking: query.locking, found: Vec::new() };
        Self { engine, outer: CURRENT_ENGINE.replace(engine), searches: engine.searches.replace(own) }
    }
}

impl Drop for CurrentQueryEngineGuard<'_> {
    fn drop(&mut self) {
        CURRENT_ENGINE.set(self.outer);
        self.engine.searches.replace(std::mem::take(&mut self.searches));
    }
}

/// Runs `body` with the engine whose query is calling a function or computing a column. Returns `None` outside such a query.
pub(crate) fn with_current_engine<T>(body: impl FnOnce(&QueryEngine) -> T) -> Option<T> {
    let engine = CURRENT_ENGINE.get();
    // SAFETY: set by a `CurrentQueryEngineGuard` further down this thread's stack, which borrows the engine for
    // its lifetime.
    unsafe { engine.as_ref() }.map(body)
}

/// A value as the parameter of a SQLite statement.
struct SqliteParameter<'a>(&'a Value);

impl ToSql for SqliteParameter<'_> {
    fn to_sql(&self, parameter: Assign) -> rusqlite::Result<()> {
        match self.0 {
            Value::Null => ValueRef::Null.to_sql(parameter),
            Value::Int(v) => v.to_sql(parameter),
            Value::UInt(v) => match i64::try_from(*v) {
                Ok(v) => v.to_sql(parameter),
                // The value is too large for a SQLite integer, so pass it as text, which SQLite still compares
                // numerically with numeric columns.
                Err(_) => v.to_string().to_sql(parameter),
            },
            Value::Double(v) => v.to_sql(parameter),
            Value::Text(v) => ValueRef::Text(v.as_bytes()).to_sql(parameter),
            Value::Bytes(v) => ValueRef::Blob(v).to_sql(parameter),
        }
    }
}

/// Converts a SQLite value into `cell`, reusing the cell's allocation.
fn read_cell(from: ValueRef<'_>, ty: Option<&ColumnType>, cell: &mut Value) {
    let storage = ty.filter(|t| **t != ColumnType::Null).map(ColumnType::storage_class);
    let unsigned = || ty.is_some_and(ColumnType::is_unsigned);
    let written = |number: String| match storage {
        Some(StorageClass::Decimal) => Value::Text(format_decimal(&number, ty)),
        Some(StorageClass::Blob) => Value::Bytes(number.into_bytes()),
        _ => Value::Text(number),
    };
    *cell = match (from, storage) {
        (ValueRef::Null, _) => Value::Null,
        (ValueRef::Integer(v), None) => Value::Int(v),
        (ValueRef::Integer(v), Some(StorageClass::Integer)) if v >= 0 && unsigned() => Value::UInt(v as u64),
        (ValueRef::Integer(v), Some(StorageClass::Integer)) => Value::Int(v),
        (ValueRef::Integer(v), Some(StorageClass::Real)) => Value::Double(v as f64),
        (ValueRef::Integer(v), Some(_)) => written(v.to_string()),
        (ValueRef::Real(v), None | Some(StorageClass::Real)) => Value::Double(v),
        (ValueRef::Real(v), Some(StorageClass::Integer)) if unsigned() => Value::UInt(v as u64),
        (ValueRef::Real(v), Some(StorageClass::Integer)) => Value::Int(v as i64),
        (ValueRef::Real(v), Some(_)) => written(format_double(v)),
        (ValueRef::Text(v), Some(StorageClass::Integer)) => {
            let number = rounded_integer(&decimal_parts(v).0);
            match (i64::try_from(number), u64::try_from(number)) {
                (_, Ok(v)) if unsigned() => Value::UInt(v),
                (Ok(v), _) => Value::Int(v),
                (Err(_), Ok(v)) => Value::UInt(v),
                (Err(_), Err(_)) => Value::Int(i64::MIN),
            }
        }
        (ValueRef::Text(v), Some(StorageClass::Real)) => {
            Value::Double(String::from_utf8_lossy(v).trim().parse().unwrap_or(0.0))
        }
        // A user variable or parameter has the widest type, but is displayed with the scale of its value.
        (ValueRef::Text(v), Some(StorageClass::Decimal))
            if ty.is_some_and(|t| {
                t.decimals() > 0
                    && !matches!(t, ColumnType::Decimal { precision: 65, scale: 30, .. })
                    && !v.contains(&b'.')
            }) =>
        {
            written(String::from_utf8_lossy(v).into_owned())
        }
        (ValueRef::Text(v), Some(StorageClass::Blob))
        | (ValueRef::Blob(v), None | Some(StorageClass::Blob)) => {
            return set_bytes(v, cell);
        }
        (ValueRef::Text(v) | ValueRef::Blob(v), _) => return set_text(v, cell),
    };
}

/// Evaluates a single-value SELECT without tables, for constant folding. Returns `None` if the result depends
/// on anything other than the bind values.
pub(crate) fn evaluate_constant(sql: &str, binds: &[Value], context: &SessionContext) -> Option<Value> {
    if !uses_only_pure_functions(sql) {
        return None;
    }
    let connection = Connection::open_in_memory().ok()?;
    register_collations(&connection);
    RegisteredFunctions::new(&connection, context, &[])
        .ok()?
        .register_referenced(&connection, context, sql)
        .ok()?;
    let mut statement = connection.prepare(sql).ok()?;
    for (position, value) in binds.iter().enumerate() {
        statement.raw_bind_parameter(position + 1, SqliteParameter(value)).ok()?;
    }
    let mut rows = statement.raw_query();
    let mut value = Value::Null;
    read_cell(rows.next().ok()??.get_ref(0).ok()?, None, &mut value);
    Some(value)
}

fn format_decimal(text: &str, ty: Option<&ColumnType>) -> String {
    decimal_text(&decimal_parts(text.as_bytes()).0, ty.map_or(0, ColumnType::decimals))
}

fn set_text(bytes: &[u8], cell: &mut Value) {
    // Validation is several times as fast as the lossy conversion.
    let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Into::into);
    match cell {
        Value::Text(old) => {
            old.clear();
            old.push_str(&text);
        }
        other => *other = Value::Text(text.into_owned()),
    }
}

fn set_bytes(bytes: &[u8], cell: &mut Value) {
    match cell {
        Value::Bytes(old) => {
            old.clear();
            old.extend_from_slice(bytes);
        }
        other => *other = Value::Bytes(bytes.to_vec()),
    }
}

/// Applies process-wide SQLite settings before the first connection opens.
fn configure_sqlite() {
    static CONFIGURED: Once = Once::new();
    CONFIGURED.call_once(|| {
        // Disable SQLite's memory statistics, which share one mutex across all sessions. Its memory limits
        // depend on them, but those are process-wide and would fail an arbitrary session. Instead, each sort
        // and temporary table keeps about 2 MB in memory and spills the rest to files.
        // SAFETY: called once, before we open any connection. If SQLite is already initialized, the call
        // fails harmlessly.
        unsafe { ffi::sqlite3_config(ffi::SQLITE_CONFIG_MEMSTATUS, 0) };
        vfs::register();
    });
}

/// The comparison function that implements a SQLite collation.
#[derive(Clone, Copy)]
enum SqliteCollation {
    Text(CollationRule),
    Decimal,
    Time,
    /// For columns that must be ignored when rows are compared.
    AlwaysEqual,
}

impl SqliteCollation {
    fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "dec" => Self::Decimal,
            "time" => Self::Time,
            "same" => Self::AlwaysEqual,
            _ => Self::Text(comparison_by_sqlite_name(name)?),
        })
    }
    fn compare(self, a: &[u8], b: &[u8]) -> Ordering {
        match self {
            Self::Text(comparison) => compare(comparison, a, b),
            Self::Decimal => compare_decimal(a, b),
            Self::Time => time_micros(a).cmp(&time_micros(b)),
            Self::AlwaysEqual => Ordering::Equal,
        }
    }
}

/// Installs a callback that registers each collation on first use. rusqlite's own collation API validates
/// every string as UTF-8 and is three times slower.
pub(crate) fn register_collations(connection: &Connection) {
    // SAFETY: the connection is open and ours; the callback needs nothing else.
    unsafe {
        ffi::sqlite3_collation_needed(connection.handle(), std::ptr::null_mut(), Some(on_collation_needed))
    };
}

/// Registers a collation when a statement first names it.
unsafe extern "C" fn on_collation_needed(
    _client: *mut c_void,
    db: *mut ffi::sqlite3,
    _encoding: c_int,
    name: *const std::ffi::c_char,
) {
    // SAFETY: SQLite passes a NUL-terminated name.
    let found = unsafe { CStr::from_ptr(name) }.to_str().ok().and_then(SqliteCollation::from_name);
    if let Some(order) = found {
        let client = Box::into_raw(Box::new(order)).cast();
        // SAFETY: `db` is the calling connection; SQLite frees `client` when it closes.
        unsafe {
            ffi::sqlite3_create_collation_v2(
                db,
                name,
                ffi::SQLITE_UTF8,
                client,
                Some(compare_callback),
                Some(destroy_collation),
            );
        }
    }
}

unsafe extern "C" fn destroy_collation(client: *mut c_void) {
    // SAFETY: allocated in `on_collation_needed`; SQLite calls this once.
    drop(unsafe { Box::from_raw(client.cast::<SqliteCollation>()) });
}

/// # Safety
///
/// `start` must point to `length` readable bytes, as passed by SQLite.
unsafe fn bytes_from_raw<'a>(start: *const c_void, length: c_int) -> &'a [u8] {
    match usize::try_from(length) {
        // SAFETY: guaranteed by the caller.
        Ok(length) if length > 0 => unsafe { std::slice::from_raw_parts(start.cast(), length) },
        _ => &[],
    }
}

unsafe extern "C" fn compare_callback(
    client: *mut c_void,
    a_length: c_int,
    a: *const c_void,
    b_length: c_int,
    b: *const c_void,
) -> c_int {
    // SAFETY: `client` is the box from `on_collation_needed`, and the strings come from SQLite.
    let (order, a, b) = unsafe {
        (
            *client.cast_const().cast::<SqliteCollation>(),
            bytes_from_raw(a, a_length),
            bytes_from_raw(b, b_length),
        )
    };
    catch_unwind(|| order.compare(a, b) as c_int).unwrap_or(0)
}

/// Translates a MySQL statement to a plan, using the session's settings.
pub(crate) fn translate_in_session(
    context: &SessionContext,
    sql: &str,
    catalog: &dyn Catalog,
) -> SqlResult<StatementPlan> {
    with_translate_context(context, catalog, |ctx| translate(sql, ctx))
}

/// Runs `body` with the context that translates this session's MySQL statements to SQLite.
pub(crate) fn with_translate_context<T>(
    context: &SessionContext,
    catalog: &dyn Catalog,
    body: impl FnOnce(&TranslateContext<'_>) -> T,
) -> T {
    let session = &context.session.lock();
    let constant = |sql: &str, binds: &[Value]| {
        // The session is locked while a statement is translated, so constant expressions are evaluated with a
        // copy of its state.
        let mut session_copy = SessionState::clone(session);
        session_copy.statement.strict_dml = false;
        let (session, instance) = (Arc::new(Mutex::new(session_copy)), context.instance.clone());
        evaluate_constant(sql, binds, &SessionContext { session, instance })
    };
    let host = &*context.instance.host;
    body(&TranslateContext {
        catalog,
        session,
        host,
        nested: false,
        eval_constant: &constant,
        parameters: &[],
    })
}

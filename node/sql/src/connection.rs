//! A session's SQLite: a private in-memory database without tables of its own, with our tables, collations and
//! functions registered. It plans and reads; it never holds data or transactions.
#![allow(unsafe_code)] // Collations and module registration use SQLite's C interface: see below for each.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::HashMap;
use std::ffi::{CStr, c_int, c_void};
use std::panic::catch_unwind;
use std::sync::{Arc, Once, atomic};

use libsqlite3_sys as ffi;
use node_locks::Mutex;
use node_sql_catalog::catalog::{Catalog, TableDef};
use node_sql_catalog::catalog_rows::stamp_of;
use node_sql_catalog::context::{Context, SessionState};
use node_sql_catalog::convert::{decimal_text, rounded_integer};
use node_sql_catalog::plan::{Bind, PARAMETERS_MAX, Query, Statement, TableUse, Translated};
use node_sql_catalog::store::{ReadMode, Store};
use node_sql_catalog::table_locks::{Holds, Place, Use};
use node_sql_frontend::{TranslateContext, translate};
use node_sql_functions::{Registered, looks_at_operands};
use node_sql_types::collation::{Comparison, compare, comparison_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::numeric_order::{compare_decimal, decimal_parts, time_micros};
use node_sql_types::types::{ColumnType, Storage, Value, format_double};
use rusqlite::config::DbConfig;
use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{Connection, ErrorCode, InterruptHandle, OpenFlags};

use crate::explain::PlanLine;
use crate::schema::SchemaView;
use crate::search::{Matches, matches};
use crate::spill::vfs;
use crate::statement_functions::FUNCTIONS;
use crate::table::{Computed, Module, SharedSlot, register};

/// Prepared SQLite statements kept by a session.
const STATEMENTS: usize = 128;

/// Values for a query's parameters.
#[derive(Clone, Copy, Default)]
pub(crate) struct BindValues<'a> {
    /// The user variables that EXECUTE has taken the parameters from.
    pub(crate) names: &'a [String],
    /// The client's.
    pub(crate) parameters: &'a [Value],
    /// ON DUPLICATE KEY UPDATE: the row that is there.
    pub(crate) old: &'a [Value],
    /// The row that could not be inserted.
    pub(crate) new: &'a [Value],
    /// Variables of the stored program that the statement is in.
    pub(crate) locals: &'a [Value],
    /// Gives the next part of the file with this name that the client has, for LOAD DATA.
    pub(crate) file: Option<&'a PartsOfFile<'a>>,
}

/// Gives the next part of a file; `None` at its end.
pub(crate) type PartsOfFile<'a> = dyn Fn(&str) -> SqlResult<Option<Vec<u8>>> + 'a;

impl<'a> BindValues<'a> {
    pub(crate) fn of(self, bind: &'a Bind) -> &'a Value {
        const NULL: &Value = &Value::Null;
        match bind {
            Bind::Parameter(i) => self.parameters.get(*i).unwrap_or(NULL),
            Bind::Constant(value) => value,
            Bind::Old(i) => self.old.get(*i).unwrap_or(NULL),
            Bind::New(i) => self.new.get(*i).unwrap_or(NULL),
            Bind::Local(i) => self.locals.get(*i).unwrap_or(NULL),
        }
    }
}

/// A session's SQLite connection.
pub(crate) struct Engine {
    connection: Connection,
    pub(crate) slot: SharedSlot,
    pub(crate) context: Context,
    pub(crate) store: Arc<dyn Store>,
    computed: Computed,
    functions: RefCell<Registered>,
    /// Modules of tables, and the definitions that they are of.
    registered: RefCell<HashMap<String, u64>>,
    /// What the query under way has found by words.
    searches: RefCell<Searches>,
    /// Tables of the statements that functions and triggers run in now: those must not change them.
    used: RefCell<Vec<u32>>,
    /// The tables that the transaction has used.
    holds: RefCell<Holds>,
}

impl Engine {
    pub(crate) fn open(store: Arc<dyn Store>, computed: Computed) -> SqlResult<Self> {
        configure();
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_CREATE
            | OpenFlags::SQLITE_OPEN_MEMORY
            | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection =
            Connection::open_with_flags_and_vfs(":memory:", flags, vfs::NAME).map_err(SqlError::internal)?;
        connection.set_prepared_statement_cache_capacity(STATEMENTS);
        // A name in double quotes that is no column must be an error, not a string.
        for option in [DbConfig::SQLITE_DBCONFIG_DQS_DML, DbConfig::SQLITE_DBCONFIG_DQS_DDL] {
            connection.set_db_config(option, false).map_err(SqlError::internal)?;
        }
        register_collations(&connection);
        let context = computed.context.clone();
        let functions = RefCell::new(Registered::new(&connection, &context, FUNCTIONS)?);
        let slot = SharedSlot::default();
        let holds = RefCell::new(Holds::new(context.instance.clone()));
        Ok(Self {
            holds,
            connection,
            slot,
            context,
            store,
            computed,
            functions,
            registered: RefCell::default(),
            searches: RefCell::default(),
            used: RefCell::default(),
        })
    }

    /// Keeps functions and triggers from changing the tables until it is dropped.
    pub(crate) fn using(&self, tables: impl Iterator<Item = u32>) -> Using<'_> {
        let mut used = self.used.borrow_mut();
        let before = used.len();
        used.extend(tables);
        Using { engine: self, before }
    }
    pub(crate) fn is_used(&self, table: u32) -> bool {
        self.used.borrow().contains(&table)
    }

    /// Uses a table until the transaction ends: nobody changes it meanwhile, or locks it otherwise.
    pub(crate) fn hold(&self, table: &TableDef, wanted: Use) -> SqlResult<()> {
        if table.id == 0 || table.temporary.is_some() {
            return Ok(());
        }
        let place = Place::table(&table.database, &table.name);
        self.holds.borrow_mut().take(place, wanted, &self.context)
    }
    /// The same for all that a query reads.
    pub(crate) fn hold_all(&self, query: &Query) -> SqlResult<()> {
        query.tables.iter().try_for_each(|used| {
            self.hold(&used.table, if used.access.changes() { Use::Write } else { Use::Read })
        })
    }
    /// Holds something for longer than the transaction.
    pub(crate) fn hold_beside(&self, places: &[(Place, Use)]) -> SqlResult<Holds> {
        let mut holds = self.holds.borrow().beside();
        holds.take_all(places, &self.context)?;
        Ok(holds)
    }
    /// The transaction has ended.
    pub(crate) fn let_go(&self) {
        self.holds.borrow_mut().give_up();
    }

    /// The catalog as a statement of the session sees it.
    pub(crate) fn view(&self) -> SchemaView {
        self.computed.schema.view(&self.context)
    }

    pub(crate) fn interrupt_handle(&self) -> InterruptHandle {
        self.connection.get_interrupt_handle()
    }

    /// Registers the modules of the tables that a query reads, and those anew whose definition has changed.
    fn register_tables(&self, tables: &[TableUse]) -> SqlResult<()> {
        let mut registered = self.registered.borrow_mut();
        for used in tables {
            let stamp = stamp_of(&used.table);
            let name = used.module();
            match registered.get(&name) {
                Some(known) if *known == stamp => continue,
                // Statements prepared against the old definition would go on with it.
                Some(_) => self.connection.flush_prepared_statement_cache(),
                None => {}
            }
            let computed = (used.table.id == 0).then(|| self.computed.clone());
            let module = Module::new(
                used.table.clone(),
                used.access,
                self.slot.clone(),
                (self.store.clone(), self.context.instance.clone()),
                computed,
            )?;
            // SAFETY: the connection is open, and no other thread uses it: it cannot be shared between threads.
            unsafe { register(self.connection.handle(), &name, module)? };
            registered.insert(name, stamp);
        }
        Ok(())
    }

    /// Runs a query; `each` gets every row, as the types of the columns have it if `typed`, and may run others.
    pub(crate) fn query(
        &self,
        query: &Query,
        values: BindValues<'_>,
        typed: bool,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        let mut beside = Vec::new();
        for part in &query.beside {
            beside.extend(self.one_row(part, values, typed)?);
        }
        self.hold_all(query)?;
        self.register_tables(&query.tables)?;
        let tables = query.tables.iter().map(|used| used.table.id);
        let _running =
            if query.calls { Some((Running::begin(self, query), self.using(tables))) } else { None };
        let failed = |error: rusqlite::Error| self.explain_error(&error, &query.sql);
        let prepare = || self.connection.prepare_cached(&query.sql);
        let mut statement = self.with_functions(&query.sql, prepare)?.map_err(failed)?;
        let (own, beyond) = query.binds.split_at(query.binds.len().min(PARAMETERS_MAX));
        for (place, bind) in own.iter().enumerate().take(statement.parameter_count()) {
            statement.raw_bind_parameter(place + 1, borrowed(values.of(bind))).map_err(failed)?;
        }
        let _beyond = (!beyond.is_empty()).then(|| Beyond::begin(self, beyond, values));
        let own = statement.column_count();
        let mut cells = vec![Value::Null; own];
        cells.extend(beside);
        let mut rows = statement.raw_query();
        let mut count = 0;
        let interrupted = |error: &rusqlite::Error| matches!(error, rusqlite::Error::SqliteFailure(why, _) if why.code == ErrorCode::OperationInterrupted);
        loop {
            let row = match rows.next() {
                // A SLEEP that somebody ends gives its row all the same.
                Err(error) if count > 0 && query.tables.is_empty() && interrupted(&error) => None,
                row => row.map_err(failed)?,
            };
            let Some(row) = row else { break };
            for (place, cell) in cells[..own].iter_mut().enumerate() {
                let ty = if typed { query.columns.get(place).map(|c| &c.ty) } else { None };
                take(row.get_ref(place).map_err(failed)?, ty, cell);
            }
            count += 1;
            each(&cells)?;
        }
        Ok(count)
    }

    /// Runs a query of one row.
    pub(crate) fn one_row(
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

    /// What a search finds; once for a query, whose rows ask for it one by one.
    pub(crate) fn matches(&self, search: &str, text: &str) -> SqlResult<Arc<Matches>> {
        let known = |all: &Searches| {
            let same = |found: &&Searched| found.search == search && found.text == text;
            all.found.iter().find(same).map(|found| found.matches.clone())
        };
        if let Some(found) = known(&self.searches.borrow()) {
            return Ok(found);
        }
        let mode = if self.searches.borrow().locking { ReadMode::Present } else { ReadMode::Snapshot };
        let asked = serde_json::from_str(search).map_err(SqlError::internal)?;
        let matches = Arc::new(matches(self, &asked, text, mode)?);
        let found = Searched { search: search.to_owned(), text: text.to_owned(), matches: matches.clone() };
        self.searches.borrow_mut().found.push(found);
        Ok(matches)
    }

    /// The value of `DEFAULT (expression)`.
    pub(crate) fn evaluate(&self, text: &str, catalog: &dyn Catalog) -> SqlResult<Value> {
        let translated = translated(&self.context, &format!("SELECT {text}"), catalog)?;
        let Statement::Query(query) = translated.statement else {
            return Err(SqlError::internal("a default is not an expression"));
        };
        let row = self.one_row(&query, BindValues::default(), true)?;
        Ok(row.into_iter().next().unwrap_or(Value::Null))
    }

    /// The plan that SQLite makes of a query.
    pub(crate) fn plan_of(&self, query: &Query) -> SqlResult<Vec<PlanLine>> {
        self.register_tables(&query.tables)?;
        let sql = format!("EXPLAIN QUERY PLAN {}", query.sql);
        let read = || -> rusqlite::Result<Vec<PlanLine>> {
            let mut statement = self.connection.prepare(&sql)?;
            let rows = statement.raw_query();
            rows.mapped(|row| Ok((row.get(0)?, row.get(1)?, row.get(3)?))).collect()
        };
        self.with_functions(&sql, read)?.map_err(|error| self.explain_error(&error, &sql))
    }

    /// Prepares a statement; again if it names functions that the connection did not have yet.
    fn with_functions<T>(
        &self,
        sql: &str,
        prepare: impl Fn() -> rusqlite::Result<T>,
    ) -> SqlResult<rusqlite::Result<T>> {
        let prepared = prepare();
        let missing = prepared.is_err()
            && self.functions.borrow_mut().add_named(&self.connection, &self.context, sql)?;
        Ok(if missing { prepare() } else { prepared })
    }

    fn explain_error(&self, error: &rusqlite::Error, sql: &str) -> SqlError {
        let in_a_table = self.slot.lock().error.take();
        if let Some(ours) = in_a_table.or_else(|| self.context.session.lock().error.take()) {
            return ours;
        }
        match error.sqlite_error_code() {
            Some(ErrorCode::OperationInterrupted) => return SqlError::interrupted(),
            Some(ErrorCode::DiskFull) => return SqlError::temporary_files_full(),
            Some(ErrorCode::TooBig) => {
                return SqlError::new(1301, "A value or row is larger than 1000000000 bytes");
            }
            _ => {}
        }
        let text = error.to_string();
        // One that comes while SQLite plans has another name.
        if self.context.session.lock().kill.flag().load(atomic::Ordering::SeqCst) {
            return SqlError::interrupted();
        }
        if text.contains("integer overflow") {
            return SqlError::value_out_of_range("BIGINT", "expression");
        }
        if text.contains("GROUP BY clause") {
            return SqlError::new(1056, "Can't group on an aggregate function");
        }
        if text.contains("misuse of aggregate") {
            return SqlError::misused_aggregate();
        }
        // An offset that comes as a parameter.
        if text.contains("must be a non-negative") {
            let why = "frame start or end is negative, NULL or of non-integral type";
            return SqlError::new(3586, format!("Window '<unnamed window>': {why}"));
        }
        if text.contains("._k") {
            return SqlError::unsupported("changes of tables that an outer join has in parentheses");
        }
        if text.contains("at most 64 tables") {
            return SqlError::too_many_tables();
        }
        if text.contains("too many columns") {
            return SqlError::new(1117, "Too many columns");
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
        // What only its values show.
        if let Some(name) = ["ntile", "nth_value"].iter().find(|name| {
            text.contains(&format!("argument of {name}")) || text.contains(&format!("argument to {name}"))
        }) {
            return SqlError::wrong_arguments(name);
        }
        if text.contains("datatype mismatch") {
            return SqlError::wrong_arguments("EXECUTE");
        }
        tracing::warn!(%text, sql, "SQLite refused a translated statement");
        SqlError::new(1105, "Unknown error")
    }
}

/// Gives a query the values that are more than [`PARAMETERS_MAX`], until it is dropped; with those of the query around.
struct Beyond<'a>(&'a Engine, Arc<Vec<Value>>);

impl<'a> Beyond<'a> {
    fn begin(engine: &'a Engine, binds: &[Bind], values: BindValues<'_>) -> Self {
        let bound = Arc::new(binds.iter().map(|bind| values.of(bind).clone()).collect());
        Self(engine, std::mem::replace(&mut engine.context.session.lock().bound, bound))
    }
}

impl Drop for Beyond<'_> {
    fn drop(&mut self) {
        self.0.context.session.lock().bound = std::mem::take(&mut self.1);
    }
}

/// See [`Engine::using`].
pub(crate) struct Using<'a> {
    engine: &'a Engine,
    before: usize,
}

impl Drop for Using<'_> {
    fn drop(&mut self) {
        self.engine.used.borrow_mut().truncate(self.before);
    }
}

thread_local! {
    /// The session's engine while a query of its runs that calls stored functions.
    static RUNNING: Cell<*const Engine> = const { Cell::new(std::ptr::null()) };
}

/// What a query has found by words.
#[derive(Default)]
struct Searches {
    /// It locks the rows that it reads: they are the newest.
    locking: bool,
    found: Vec<Searched>,
}

struct Searched {
    search: String,
    text: String,
    matches: Arc<Matches>,
}

/// Lets functions find the engine that calls them, until it is dropped; with what was so before.
struct Running<'a> {
    engine: &'a Engine,
    outer: *const Engine,
    searches: Searches,
}

impl<'a> Running<'a> {
    fn begin(engine: &'a Engine, query: &Query) -> Self {
        let own = Searches { locking: query.locking, found: Vec::new() };
        Self { engine, outer: RUNNING.replace(engine), searches: engine.searches.replace(own) }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        RUNNING.set(self.outer);
        self.engine.searches.replace(std::mem::take(&mut self.searches));
    }
}

/// Runs something with the engine whose query is calling a function; `None` outside of one.
pub(crate) fn with_running<T>(body: impl FnOnce(&Engine) -> T) -> Option<T> {
    let engine = RUNNING.get();
    // SAFETY: set by a `Running` further down this thread's stack, whose engine is borrowed as long as that lives.
    unsafe { engine.as_ref() }.map(body)
}

fn borrowed(value: &Value) -> ToSqlOutput<'_> {
    match value {
        Value::Null => ToSqlOutput::Borrowed(ValueRef::Null),
        Value::Int(v) => ToSqlOutput::Borrowed(ValueRef::Integer(*v)),
        Value::UInt(v) => match i64::try_from(*v) {
            Ok(v) => ToSqlOutput::Borrowed(ValueRef::Integer(v)),
            // No integer of SQLite: its text is compared as a number with numeric columns.
            Err(_) => ToSqlOutput::Owned(rusqlite::types::Value::Text(v.to_string())),
        },
        Value::Double(v) => ToSqlOutput::Borrowed(ValueRef::Real(*v)),
        Value::Text(v) => ToSqlOutput::Borrowed(ValueRef::Text(v.as_bytes())),
        Value::Bytes(v) => ToSqlOutput::Borrowed(ValueRef::Blob(v)),
    }
}

/// Puts a result into a cell, reusing the cell's memory.
fn take(from: ValueRef<'_>, ty: Option<&ColumnType>, cell: &mut Value) {
    let storage = ty.filter(|t| **t != ColumnType::Null).map(ColumnType::storage);
    let unsigned = || ty.is_some_and(ColumnType::is_unsigned);
    let written = |number: String| match storage {
        Some(Storage::Decimal) => Value::Text(decimal(&number, ty)),
        Some(Storage::Blob) => Value::Bytes(number.into_bytes()),
        _ => Value::Text(number),
    };
    *cell = match (from, storage) {
        (ValueRef::Null, _) => Value::Null,
        (ValueRef::Integer(v), None) => Value::Int(v),
        (ValueRef::Integer(v), Some(Storage::Integer)) if v >= 0 && unsigned() => Value::UInt(v as u64),
        (ValueRef::Integer(v), Some(Storage::Integer)) => Value::Int(v),
        (ValueRef::Integer(v), Some(Storage::Real)) => Value::Double(v as f64),
        (ValueRef::Integer(v), Some(_)) => written(v.to_string()),
        (ValueRef::Real(v), None | Some(Storage::Real)) => Value::Double(v),
        (ValueRef::Real(v), Some(Storage::Integer)) if unsigned() => Value::UInt(v as u64),
        (ValueRef::Real(v), Some(Storage::Integer)) => Value::Int(v as i64),
        (ValueRef::Real(v), Some(_)) => written(format_double(v)),
        (ValueRef::Text(v), Some(Storage::Integer)) => {
            let number = rounded_integer(&decimal_parts(v).0);
            match (i64::try_from(number), u64::try_from(number)) {
                (_, Ok(v)) if unsigned() => Value::UInt(v),
                (Ok(v), _) => Value::Int(v),
                (Err(_), Ok(v)) => Value::UInt(v),
                (Err(_), Err(_)) => Value::Int(i64::MIN),
            }
        }
        (ValueRef::Text(v), Some(Storage::Real)) => {
            Value::Double(String::from_utf8_lossy(v).trim().parse().unwrap_or(0.0))
        }
        (ValueRef::Text(v), Some(Storage::Decimal))
            if ty.is_some_and(|t| t.decimals() > 0 && !v.contains(&b'.')) =>
        {
            written(String::from_utf8_lossy(v).into_owned())
        }
        (ValueRef::Text(v), Some(Storage::Blob)) | (ValueRef::Blob(v), None | Some(Storage::Blob)) => {
            return set_bytes(v, cell);
        }
        (ValueRef::Text(v) | ValueRef::Blob(v), _) => return set_text(v, cell),
    };
}

/// See [`node_sql_frontend::TranslateContext::constant`].
pub(crate) fn constant_value(sql: &str, binds: &[Value], context: &Context) -> Option<Value> {
    if !looks_at_operands(sql) {
        return None;
    }
    let connection = Connection::open_in_memory().ok()?;
    register_collations(&connection);
    Registered::new(&connection, context, &[]).ok()?.add_named(&connection, context, sql).ok()?;
    let mut statement = connection.prepare(sql).ok()?;
    for (place, value) in binds.iter().enumerate() {
        statement.raw_bind_parameter(place + 1, borrowed(value)).ok()?;
    }
    let mut rows = statement.raw_query();
    let mut value = Value::Null;
    take(rows.next().ok()??.get_ref(0).ok()?, None, &mut value);
    Some(value)
}

fn decimal(text: &str, ty: Option<&ColumnType>) -> String {
    decimal_text(&decimal_parts(text.as_bytes()).0, ty.map_or(0, ColumnType::decimals))
}

fn set_text(bytes: &[u8], cell: &mut Value) {
    let text = String::from_utf8_lossy(bytes);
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

/// Settings of the whole process, before the first connection.
fn configure() {
    static CONFIGURED: Once = Once::new();
    CONFIGURED.call_once(|| {
        // Its memory statistics are one mutex for all sessions. Its limits of memory need them, but are the
        // process's and would fail whoever comes next: instead each sort and each temporary table keeps about
        // 2 MB in memory and puts the rest into files.
        // SAFETY: called once, before any connection of ours; if SQLite is already running it refuses, which
        // is harmless.
        unsafe { ffi::sqlite3_config(ffi::SQLITE_CONFIG_MEMSTATUS, 0) };
        vfs::register();
    });
}

/// What a collation of SQLite's compares by.
#[derive(Clone, Copy)]
enum Order {
    Text(Comparison),
    Decimal,
    Time,
    /// For what must not count when rows are compared.
    Same,
}

impl Order {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "dec" => Self::Decimal,
            "time" => Self::Time,
            "same" => Self::Same,
            _ => Self::Text(comparison_named(name)?),
        })
    }
    fn compare(self, a: &[u8], b: &[u8]) -> Ordering {
        match self {
            Self::Text(comparison) => compare(comparison, a, b),
            Self::Decimal => compare_decimal(a, b),
            Self::Time => time_micros(a).cmp(&time_micros(b)),
            Self::Same => Ordering::Equal,
        }
    }
}

/// Each is registered when a statement names it. (rusqlite's own way checks every string for UTF-8 and costs three times as
/// much.)
pub(crate) fn register_collations(connection: &Connection) {
    // SAFETY: the connection is open and ours; the callback needs nothing else.
    unsafe { ffi::sqlite3_collation_needed(connection.handle(), std::ptr::null_mut(), Some(needed)) };
}

/// A statement names a collation for the first time.
unsafe extern "C" fn needed(
    _client: *mut c_void,
    db: *mut ffi::sqlite3,
    _encoding: c_int,
    name: *const std::ffi::c_char,
) {
    // SAFETY: SQLite passes a name that ends with NUL.
    let found = unsafe { CStr::from_ptr(name) }.to_str().ok().and_then(Order::named);
    if let Some(order) = found {
        let client = Box::into_raw(Box::new(order)).cast();
        // SAFETY: the connection that asks; SQLite frees what it is given when that closes.
        unsafe {
            ffi::sqlite3_create_collation_v2(
                db,
                name,
                ffi::SQLITE_UTF8,
                client,
                Some(in_order),
                Some(forget),
            );
        }
    }
}

unsafe extern "C" fn forget(client: *mut c_void) {
    // SAFETY: made in `needed`; SQLite calls this once.
    drop(unsafe { Box::from_raw(client.cast::<Order>()) });
}

/// # Safety
///
/// What SQLite passes: a string with its length.
unsafe fn string<'a>(start: *const c_void, length: c_int) -> &'a [u8] {
    match usize::try_from(length) {
        // SAFETY: as the caller promises.
        Ok(length) if length > 0 => unsafe { std::slice::from_raw_parts(start.cast(), length) },
        _ => &[],
    }
}

unsafe extern "C" fn in_order(
    client: *mut c_void,
    a_length: c_int,
    a: *const c_void,
    b_length: c_int,
    b: *const c_void,
) -> c_int {
    // SAFETY: the box made in `needed`, and SQLite's strings.
    let (order, a, b) =
        unsafe { (*client.cast_const().cast::<Order>(), string(a, a_length), string(b, b_length)) };
    catch_unwind(|| order.compare(a, b) as c_int).unwrap_or(0)
}

/// Translates a statement of the session.
pub(crate) fn translated(context: &Context, sql: &str, catalog: &dyn Catalog) -> SqlResult<Translated> {
    with_translation(context, catalog, |ctx| translate(sql, ctx))
}

/// Gives what a translation may look at.
pub(crate) fn with_translation<T>(
    context: &Context,
    catalog: &dyn Catalog,
    body: impl FnOnce(&TranslateContext<'_>) -> T,
) -> T {
    let session = &context.session.lock();
    let constant = |sql: &str, binds: &[Value]| {
        // The session is busy with the translation: another one like it.
        let like_it = SessionState { strict_change: false, ..SessionState::clone(session) };
        let (session, instance) = (Arc::new(Mutex::new(like_it)), context.instance.clone());
        constant_value(sql, binds, &Context { session, instance })
    };
    let host = &*context.instance.host;
    body(&TranslateContext { catalog, session, host, nested: false, constant: &constant, parameters: &[] })
}

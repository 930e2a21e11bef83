//! One client's session: its transaction, its variables, and how each kind of statement is carried out.
//!
//! A statement runs in a transaction: the open one, or one of its own that ends with it (autocommit). A
//! failed statement undoes its changes; 1213 undoes the whole transaction. A statement of its own that lost a
//! vote is tried again a few times (`borealis_autocommit_retries`); an explicit transaction never is.

mod cache;
mod call;
mod check;
mod checksum;
mod events;
mod execute;
mod fill;
mod forward;
mod handlers;
mod histograms;
mod locks;
mod measure;
mod privileges;
mod run;
mod settings;
mod sweeper;
mod takeover;
mod temporary;
mod time_limit;
mod xa;

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use node_locks::Mutex;
use node_locks::large::Held;
use node_sql_catalog::accounts::{Account, AccountRules, Accounts, Who};
use node_sql_catalog::again::Before;
use node_sql_catalog::catalog::{Catalog, ColumnDef, IndexDef, TableDef};
use node_sql_catalog::context::{Context, Instance, Kill, SessionState};
use node_sql_catalog::door::{Door, Forwarder};
use node_sql_catalog::encoding::{decode_row, index_prefix};
use node_sql_catalog::performance::Thread;
use node_sql_catalog::plan::{InsertSource, IsolationLevel, Statement, TableName};
use node_sql_catalog::profiling::Profiles;
use node_sql_catalog::status::Counter;
use node_sql_catalog::store::{Freshness, Isolation, Key, LockWait, Mark, Store, TxnOptions};
use node_sql_catalog::variables::Variables;
use node_sql_catalog::xa::{Branch, State};
use node_sql_frontend as translate;
use node_sql_types::charset::Charset;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};
use rusqlite::InterruptHandle;
use serde::{Deserialize, Serialize};

use crate::connection::{Engine, translated};
use crate::rows::with_txn;
use crate::schema::{SchemaCache, SchemaView};
use crate::table::{Computed, SharedSlot};
use cache::{MadeFor, Plan, Plans};
pub use forward::Deputy;
use locks::Locked;
use sweeper::Sweeper;

/// What a client is told at the end of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completion {
    /// Affected rows, as MySQL counts them.
    pub affected_rows: u64,
    /// The first AUTO_INCREMENT value made.
    pub last_insert_id: u64,
    /// Warnings that SHOW WARNINGS would list.
    pub warnings: u16,
    /// `Rows matched: …`.
    pub info: String,
    /// A transaction is open after the statement.
    pub in_transaction: bool,
    /// `@@autocommit`.
    pub autocommit: bool,
    /// `NO_BACKSLASH_ESCAPES` in the `sql_mode`: clients that escape strings themselves must know.
    pub no_backslash_escapes: bool,
}

/// Takes the results of statements, in order: for each either `done` alone, or `columns`, rows and `done`. An error
/// ends the statement: the client is gone.
pub trait ResultSink {
    /// A result with rows begins.
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()>;
    /// A row.
    fn row(&mut self, values: &[Value]) -> SqlResult<()>;
    /// The statement has ended.
    fn done(&mut self, completion: &Completion) -> SqlResult<()>;
    /// What a prepared CALL gives back in the places of its parameters, after its other results.
    fn out_parameters(&mut self, _: &[ColumnMeta], _: &[Value], _: &Completion) -> SqlResult<()> {
        Ok(())
    }
    /// The next part of a file that the client has, for LOAD DATA; `None` at its end.
    fn part_of_file(&mut self, _name: &str) -> SqlResult<Option<Vec<u8>>> {
        Err(SqlError::no_local_files())
    }
    /// `@@net_read_timeout` and `@@net_write_timeout`, before each statement.
    fn set_timeouts(&mut self, _read: Duration, _write: Duration) {}
}

/// A statement that has been prepared.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// Names it for [`Session::execute`].
    pub handle: u64,
    /// How many `?` it has.
    pub parameters: usize,
    /// The columns of its result; none for statements without one.
    pub columns: Vec<ColumnMeta>,
}

/// What all sessions of an instance share.
pub struct Sessions {
    store: Arc<dyn Store>,
    instance: Arc<Instance>,
    schema: Arc<SchemaCache>,
    run: u64,
    sweeper: Arc<Sweeper>,
}

impl Sessions {
    /// Sessions over a store.
    pub fn new(store: Arc<dyn Store>, instance: Arc<Instance>) -> Self {
        let schema = Arc::new(SchemaCache::new(store.clone(), instance.clone()));
        let run = RandomState::new().build_hasher().finish();
        Self { store, instance, schema, run, sweeper: Arc::default() }
    }
    /// The cluster's configuration names another administrator, or another password: it counts from the next login on.
    pub fn set_administrator(&self, user: &str, password: &str) {
        self.instance.administrator.set(Account::administrator(user, password));
        self.schema.forget_accounts();
    }
    /// Whether this instance may write.
    pub fn writable(&self) -> bool {
        self.store.writable()
    }
    /// The account of a user who comes from a host. While the volume cannot be read there is only the administrator's.
    pub fn account(&self, user: &str, host: &str) -> Option<Account> {
        let found = |freshness| {
            let known = self.schema.view_at_login(freshness).accounts();
            let accounts = known.unwrap_or_else(|error| {
                tracing::warn!(%error, "accounts cannot be read: only the administrator may log in");
                Arc::new(Accounts::new(Vec::new(), &self.instance.administrator.now()))
            });
            accounts.of(user, host).cloned()
        };
        found(Freshness::Local).or_else(|| found(Freshness::Global))
    }
    /// Opens a session; 1045 if there is no such account, 1049 if the database does not exist.
    pub fn open(
        &self,
        connection_id: u64,
        user: &str,
        client_host: &str,
        database: Option<&str>,
    ) -> SqlResult<Session> {
        let account = self.account(user, client_host).ok_or_else(|| {
            let text = format!("Access denied for user '{user}'@'{client_host}' (using password: YES)");
            SqlError::new(1045, text)
        })?;
        let (who, rules) = (account.who.clone(), account.rules.clone());
        let mut session = self.begin(connection_id, user, client_host, account)?;
        self.instance.usage.open(&who, &rules)?;
        session.limits = Some((who, rules));
        if let Some(database) = database {
            session.use_database(database)?;
        }
        Ok(session)
    }
    /// Lets replicas know where this instance, the writer now, takes orders.
    pub fn open_door(&self, door: &Door) -> SqlResult<()> {
        self.open_alone()?.define_with(|definer| definer.open_door(door))
    }
    /// Whose key it is: the table, and the row where it can be said.
    pub fn name_of(&self, key: &Key, value: Option<&Bytes>) -> SqlResult<Option<(String, String)>> {
        let view = self.schema.view_at_login(Freshness::Local);
        for database in view.databases()? {
            for table in view.tables(&database.name)? {
                if key.starts_with(&table.id.to_be_bytes()) {
                    let name = format!("{}.{}", database.name, table.name);
                    return Ok(Some((name, row_name(&table, key, value)?)));
                }
            }
        }
        Ok(None)
    }
    /// Takes a table for one that a session is at a long change of.
    #[cfg(test)]
    pub(crate) fn pretend_change(&self, table: u32) {
        self.instance.changing.lock().insert(table);
    }
    /// How many sessions wait for a table.
    #[cfg(test)]
    pub(crate) fn waiting(&self) -> usize {
        self.instance.tables.waits().len()
    }
    /// What a session waits for.
    #[cfg(test)]
    pub(crate) fn waits_for(&self, connection: u64) -> Option<&'static str> {
        self.instance.tables.waits().get(&connection).copied()
    }
    /// A session of the instance itself, which may do everything.
    pub fn open_alone(&self) -> SqlResult<Session> {
        self.begin(0, "", "localhost", Account::default())
    }
    fn begin(
        &self,
        connection_id: u64,
        user: &str,
        client_host: &str,
        account: Account,
    ) -> SqlResult<Session> {
        let kill = Arc::new(Kill::default());
        let state = SessionState {
            connection_id,
            user: user.to_owned(),
            client_host: client_host.to_owned(),
            account: account.who,
            login: None,
            roles: account.default_roles,
            encryption: None,
            compression: None,
            database: None,
            variables: Variables::new(&self.instance.variables),
            user_variables: HashMap::new(),
            large_variables: Held::default(),
            decimal_variables: HashSet::new(),
            last_insert_id: 0,
            last_insert_id_expr: None,
            strict_change: false,
            ignores: false,
            random: HashMap::new(),
            row_count: 0,
            found_rows: 0,
            rows_sent: 0,
            statement_micros: now_micros(),
            warnings: Vec::new(),
            warning_count: 0,
            counted: (0, 0),
            resignalled: false,
            kill: kill.clone(),
            error: None,
            reserved: Vec::new(),
            before: Before::default(),
            bound: Arc::default(),
            temporary: HashMap::new(),
            kept: Vec::new(),
            profiles: Profiles::default(),
            locked: None,
        };
        let context = Context { session: Arc::new(Mutex::new(state)), instance: self.instance.clone() };
        let computed = Computed { schema: self.schema.clone(), context: context.clone() };
        let engine = Engine::open(self.store.clone(), computed)?;
        let interrupt = Arc::new(SessionInterrupt { kill, sqlite: engine.interrupt_handle() });
        let performance = &self.instance.performance;
        // What the instance does itself is nobody's statement.
        let is_client = connection_id != 0 && performance.on;
        let thread = is_client.then(|| performance.statements.open(connection_id, user, client_host));
        Ok(Session {
            store: self.store.clone(),
            schema: self.schema.clone(),
            context,
            slot: engine.slot.clone(),
            engine,
            interrupt,
            found_rows: false,
            explicit: false,
            savepoints: Vec::new(),
            next_isolation: None,
            next_read_only: None,
            read_only: false,
            branch: None,
            catalog_at_begin: 0,
            catalog_at_plan: 0,
            plans: Plans::default(),
            prepared: HashMap::new(),
            named: HashMap::new(),
            handlers: HashMap::new(),
            using: Vec::new(),
            next_handle: 1,
            next_temporary: 0,
            doomed: Vec::new(),
            run: self.run,
            sweeper: self.sweeper.clone(),
            kept: Locked::default(),
            forwarder: None,
            away: false,
            wrote: false,
            is_text: false,
            thread,
            limits: None,
        })
    }
}

/// Ends what a session does, from another thread.
pub struct SessionInterrupt {
    kill: Arc<Kill>,
    sqlite: InterruptHandle,
}

impl SessionInterrupt {
    /// The statement under way ends soon, with 1317.
    pub fn interrupt(&self) {
        self.kill.set();
        self.sqlite.interrupt();
    }
    /// Forgets an interruption, before a new command.
    pub fn clear(&self) {
        self.kill.clear();
    }
}

/// A prepared statement: its names mean what they meant when it was prepared.
struct PreparedText {
    text: String,
    database: Option<String>,
}

/// A client's session. One thread at a time uses it.
pub struct Session {
    store: Arc<dyn Store>,
    schema: Arc<SchemaCache>,
    context: Context,
    pub(crate) engine: Engine,
    slot: SharedSlot,
    interrupt: Arc<SessionInterrupt>,
    /// Matched rows count as affected.
    found_rows: bool,
    /// BEGIN has been said.
    explicit: bool,
    savepoints: Vec<(String, Mark)>,
    next_isolation: Option<IsolationLevel>,
    next_read_only: Option<bool>,
    /// The open transaction is READ ONLY.
    read_only: bool,
    /// XA START has been said.
    branch: Option<Branch>,
    /// The catalog's version when the open transaction began.
    catalog_at_begin: u64,
    /// The catalog's version that the statement was planned for.
    catalog_at_plan: u64,
    plans: Plans,
    prepared: HashMap<u64, Arc<PreparedText>>,
    named: HashMap<String, Arc<PreparedText>>,
    /// Tables of HANDLER, by their aliases.
    handlers: HashMap<String, handlers::Opened>,
    /// The variables that EXECUTE takes the parameters of the next statement from.
    using: Vec<String>,
    next_handle: u64,
    next_temporary: u64,
    /// Temporary tables that were dropped, as the catalog has them.
    doomed: Vec<TableName>,
    /// Tells this process from an earlier one of the same name.
    pub(crate) run: u64,
    sweeper: Arc<Sweeper>,
    /// LOCK TABLES and its like.
    kept: Locked,
    /// A replica's connection to the writer.
    forwarder: Option<Box<dyn Forwarder>>,
    /// The open transaction is there.
    away: bool,
    /// Something was written there that this instance may not have yet.
    wrote: bool,
    /// The next statement comes as text, and is told what that is warned of: prepared ones are when they are prepared.
    is_text: bool,
    /// What is measured of it, if anything is.
    thread: Option<Arc<Thread>>,
    /// A client's account, and what it may use.
    limits: Option<(Who, AccountRules)>,
}

impl Session {
    /// Runs the statements of a text.
    ///
    /// # Errors
    ///
    /// The first statement's error; the results of those before it have been given.
    pub fn query(&mut self, sql: &str, multi_statements: bool, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let (mut first, mut rest) = self.first_statement(sql);
        if first.trim().is_empty() && rest.trim().is_empty() {
            return Err(SqlError::empty_query());
        }
        if !rest.trim().is_empty() && !multi_statements {
            return Err(SqlError::syntax(rest.trim_start(), 1));
        }
        loop {
            if !first.trim().is_empty() {
                self.is_text = true;
                self.run(first, &[], sink)?;
            }
            if rest.trim().is_empty() {
                return Ok(());
            }
            (first, rest) = self.first_statement(rest);
        }
    }
    /// Prepares a statement.
    pub fn prepare(&mut self, sql: &str) -> SqlResult<Prepared> {
        let (first, rest) = self.first_statement(sql);
        if first.trim().is_empty() {
            return Err(SqlError::empty_query());
        }
        if !rest.trim().is_empty() {
            return Err(SqlError::syntax(rest.trim_start(), 1));
        }
        self.begin_clock();
        let plan = self.plan(first)?;
        if !plan.translated.statement.is_preparable() {
            return Err(SqlError::not_preparable());
        }
        let columns = match &plan.translated.statement {
            Statement::Query(query) => query.columns.clone(),
            Statement::Show(show) => crate::show::columns(show),
            _ => Vec::new(),
        };
        let handle = self.next_handle;
        self.next_handle += 1;
        let prepared = PreparedText { text: first.to_owned(), database: self.database() };
        self.prepared.insert(handle, Arc::new(prepared));
        Ok(Prepared { handle, parameters: plan.translated.parameters, columns })
    }
    /// Every column of a table, those that `*` does not show and that only an index has included.
    pub fn columns_of(&mut self, table: &str) -> SqlResult<Vec<ColumnMeta>> {
        let quoted = |name: &str| format!("`{}`", name.replace('`', "``"));
        let database = self.database().ok_or_else(SqlError::no_database_selected)?;
        let found = self.view().table(&database, table)?;
        let found = found.ok_or_else(|| SqlError::no_such_table(&database, table))?;
        let own: Vec<&ColumnDef> =
            found.columns.iter().filter(|column| column.of_index().is_none()).collect();
        let names: Vec<String> = own.iter().map(|column| quoted(&column.name)).collect();
        let prepared = self.prepare(&format!("SELECT {} FROM {}", names.join(","), quoted(table)))?;
        self.close(prepared.handle);
        let of_index = found.columns.iter().filter(|column| column.of_index().is_some());
        let hidden = of_index.map(|column| ColumnMeta::expression(column.name.clone(), column.ty.clone()));
        Ok(prepared.columns.into_iter().chain(hidden).collect())
    }
    /// Runs a prepared statement.
    ///
    /// # Errors
    ///
    /// The statement's; 1243 for a handle that is not known, 1210 for too few parameters.
    pub fn execute(&mut self, handle: u64, parameters: &[Value], sink: &mut dyn ResultSink) -> SqlResult<()> {
        let Some(prepared) = self.prepared.get(&handle).cloned() else {
            return Err(SqlError::unknown_statement(handle.to_string(), "mysqld_stmt_execute"));
        };
        self.in_database(&prepared.database, |session| session.run(&prepared.text, parameters, sink))
    }
    /// Forgets a prepared statement.
    pub fn close(&mut self, handle: u64) {
        self.prepared.remove(&handle);
    }
    /// Makes a database the default one; 1049 if there is none of that name.
    pub fn use_database(&mut self, name: &str) -> SqlResult<()> {
        let found = self.view().database(name)?;
        if !self.rights()?.uses_database(found.as_ref().map_or(name, |found| &found.name)) {
            return Err(SqlError::database_denied(self.context.session.lock().who(), name));
        }
        let Some(found) = found else { return Err(SqlError::unknown_database(name)) };
        let mut session = self.context.session.lock();
        session.variables.set_database(found.collation);
        session.database = Some(found.name);
        Ok(())
    }
    /// The default database.
    pub fn database(&self) -> Option<String> {
        self.context.session.lock().database.clone()
    }
    /// Whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.explicit || self.away || !self.kept.snapshot && self.slot.lock().txn.is_some()
    }
    /// `@@autocommit`.
    pub fn autocommit(&self) -> bool {
        self.context.session.lock().variables.autocommit()
    }
    /// Whether `NO_BACKSLASH_ESCAPES` is in the `sql_mode`.
    pub fn no_backslash_escapes(&self) -> bool {
        self.context.session.lock().variables.no_backslash_escapes()
    }
    /// `@@wait_timeout`.
    pub fn wait_timeout(&self) -> Duration {
        let seconds = match self.context.session.lock().variables.get("wait_timeout") {
            Ok(Value::Int(seconds)) => u64::try_from(seconds).unwrap_or(28_800),
            Ok(Value::UInt(seconds)) => seconds,
            Ok(_) | Err(_) => 28_800,
        };
        Duration::from_secs(seconds.max(1))
    }
    /// Whether matched rows count as affected (the client's CLIENT_FOUND_ROWS).
    pub fn set_found_rows(&mut self, found_rows: bool) {
        self.found_rows = found_rows;
    }
    /// The collation that the client has asked for at its login, by number: as SET NAMES. One that is not known is left out.
    pub fn set_collation(&mut self, id: u16) {
        let Some(collation) = Collation::by_id(id) else { return };
        let (charset, name) = (collation.info().charset, collation.name());
        // They belong together.
        let _ = self.context.session.lock().variables.set_names(Some(charset), Some(name), true);
    }
    /// What the client's statements are written in and its results are to be in, where that is not UTF-8.
    pub fn charsets(&self) -> (Option<Charset>, Option<Charset>) {
        self.context.session.lock().variables.charsets()
    }
    /// The collation that results say their texts have, by number, and the longest character's bytes.
    pub fn results_collation(&self) -> (u16, u32) {
        self.context.session.lock().variables.results_collation()
    }
    /// What the client says of itself: names and values.
    pub fn set_attributes(&mut self, attributes: Vec<(String, String)>) {
        if let Some(thread) = &self.thread {
            *thread.attributes.lock() = attributes;
        }
    }
    /// How the connection is encrypted, by version and cipher suite, and how it is compressed.
    pub fn set_transport(&mut self, encryption: Option<(String, String)>, compression: Option<&'static str>) {
        let mut own = self.context.session.lock();
        own.encryption = encryption;
        own.compression = compression;
    }
    /// Ends what the session does, from another thread.
    pub fn interrupt(&self) -> Arc<SessionInterrupt> {
        self.interrupt.clone()
    }

    // ---- shared by the kinds of statements ----

    /// Runs something with another default database; one that it chooses itself stays.
    fn in_database<T>(&mut self, database: &Option<String>, body: impl FnOnce(&mut Self) -> T) -> T {
        let own = {
            let mut session = self.context.session.lock();
            (session.database != *database)
                .then(|| std::mem::replace(&mut session.database, database.clone()))
        };
        let result = body(self);
        if let Some(own) = own {
            let mut session = self.context.session.lock();
            if session.database == *database {
                session.database = own;
            }
        }
        result
    }

    fn first_statement<'s>(&self, text: &'s str) -> (&'s str, &'s str) {
        translate::first_statement(text, || self.context.session.lock().variables.sql_mode().to_owned())
    }

    pub(crate) fn view(&self) -> SchemaView {
        self.schema.view(&self.context)
    }

    fn begin_clock(&self) {
        let mut session = self.context.session.lock();
        session.statement_micros = session.variables.fixed_time().unwrap_or_else(now_micros);
    }

    /// The plan of a text, from the cache if it still fits.
    fn plan(&mut self, sql: &str) -> SqlResult<Arc<Plan>> {
        self.catalog_at_plan = self.store.catalog_version();
        let made_for = {
            let session = self.context.session.lock();
            if let Some(plan) = self.plans.get(sql, self.catalog_at_plan, &session) {
                return Ok(plan);
            }
            MadeFor::new(self.catalog_at_plan, &session)
        };
        let translated = translated(&self.context, sql, &self.view())?;
        let selects = matches!(&translated.statement, Statement::Insert(insert) if matches!(insert.source, InsertSource::Select(_)));
        let counter = Counter::of_statement(sql, selects);
        let digest = self.thread.as_ref().map(|_| Arc::new(self.digest_of(sql)));
        let plan = Arc::new(Plan { translated, made_for, counter, digest, typed: Mutex::default() });
        if plan.translated.cacheable {
            self.plans.put(sql, plan.clone());
        }
        Ok(plan)
    }

    pub(crate) fn options(&self) -> TxnOptions {
        self.options_at(self.isolation())
    }

    fn options_at(&self, isolation: IsolationLevel) -> TxnOptions {
        let (read_only, alone) = (self.is_read_only(), !self.holds_transaction());
        let session = self.context.session.lock();
        let variables = &session.variables;
        let isolation = match isolation {
            IsolationLevel::ReadUncommitted | IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
            IsolationLevel::RepeatableRead | IsolationLevel::Serializable => Isolation::RepeatableRead,
        };
        TxnOptions {
            isolation,
            freshness: variables.consistency(self.wrote),
            snapshot_isolation: variables.snapshot_isolation(),
            // Temporary tables are written all the same.
            read_only: read_only && session.temporary.is_empty(),
            alone,
            lock_wait: variables.lock_wait_timeout(),
            killed: session.kill.flag(),
            limit: variables.transaction_limit(),
            connection: session.connection_id,
        }
    }

    /// Whether the transaction is READ ONLY, or one that begins now would be.
    fn is_read_only(&self) -> bool {
        if self.explicit {
            return self.read_only;
        }
        self.next_read_only.unwrap_or_else(|| self.context.session.lock().variables.read_only())
    }

    /// Of a transaction that begins now.
    fn isolation(&self) -> IsolationLevel {
        if self.kept.snapshot {
            return IsolationLevel::RepeatableRead;
        }
        self.next_isolation.unwrap_or_else(|| self.context.session.lock().variables.isolation())
    }

    fn lock_wait(&self) -> LockWait {
        LockWait::Up(self.context.session.lock().variables.lock_wait_timeout())
    }

    /// Begins a statement in the open transaction, or in one of its own.
    fn begin_statement(&mut self) -> SqlResult<()> {
        if let Some(branch) = self.branch.as_ref().filter(|branch| branch.state != State::Active) {
            return Err(branch.refuses());
        }
        if self.slot.lock().txn.is_none() {
            let isolation = self.isolation();
            let options = self.options_at(isolation);
            self.catalog_at_begin = self.store.catalog_version();
            let txn = self.store.begin(options);
            let isolation = match isolation {
                // A single statement does as well with a snapshot, and so does a replica: nothing is written there, and each
                // of its snapshots is a state that the writer has been in.
                IsolationLevel::Serializable if !self.holds_transaction() || !self.store.writable() => {
                    IsolationLevel::RepeatableRead
                }
                isolation => isolation,
            };
            let mut slot = self.slot.lock();
            (slot.txn, slot.isolation) = (Some(txn), isolation);
        }
        let zone = self.context.session.lock().variables.zone();
        let read_only = self.is_read_only();
        {
            let mut slot = self.slot.lock();
            (slot.zone, slot.read_only) = (zone, read_only);
        }
        let begun = with_txn(&self.slot, |txn| txn.begin_statement());
        begun.map_err(|error| self.failed(error))?;
        if self.wrote {
            // With SESSION that has waited for it, and with EVENTUAL nobody asks.
            let taken = with_txn(&self.slot, |txn| txn.take_snapshot());
            taken.map_err(|error| self.failed(error))?;
            self.wrote = false;
        }
        Ok(())
    }

    /// An error has ended a statement: 1213 ends the transaction too.
    fn failed(&mut self, error: SqlError) -> SqlError {
        if error.rolls_back_transaction()
            && let Some(branch) = &mut self.branch
        {
            branch.lost = Some(error.code);
            let txn = self.slot.lock().txn.take();
            drop(txn);
        } else if error.rolls_back_transaction() || !self.holds_transaction() {
            self.forget_transaction();
        }
        error
    }

    /// Whether the transaction outlives the statement.
    fn holds_transaction(&self) -> bool {
        self.explicit || self.kept.snapshot || !self.autocommit()
    }

    /// A statement has succeeded: outside a transaction its changes are committed now.
    fn end_statement(&mut self) -> SqlResult<()> {
        if self.holds_transaction() { Ok(()) } else { self.commit() }
    }

    fn commit(&mut self) -> SqlResult<()> {
        if let Some(branch) = &self.branch {
            return Err(branch.refuses());
        }
        if self.kept.snapshot {
            return Ok(());
        }
        if self.away {
            let ended = self.end_forwarded("COMMIT");
            self.forget_transaction();
            return ended;
        }
        let writes = self.slot.lock().txn.as_ref().is_some_and(|txn| txn.has_writes());
        let changing = if writes { self.changing().map(Some) } else { Ok(None) };
        let _changing = changing.map_err(|error| self.failed(error))?;
        let txn = self.slot.lock().txn.take();
        let result = match txn {
            Some(txn) if writes => txn.commit().map_err(SqlError::from),
            _ => Ok(()),
        };
        self.forget_transaction();
        result
    }

    /// Rolls back what is open, and forgets what was said of it.
    fn forget_transaction(&mut self) {
        if self.away {
            // Without an answer the writer rolls it back when it sees that the connection has ended.
            let _ = self.end_forwarded("ROLLBACK");
        }
        let txn = self.slot.lock().txn.take();
        drop(txn);
        self.engine.let_go();
        self.explicit = false;
        self.read_only = false;
        self.next_isolation = None;
        self.next_read_only = None;
        self.savepoints.clear();
    }

    fn completion(&self) -> Completion {
        let session = self.context.session.lock();
        Completion {
            warnings: u16::try_from(session.warning_count).unwrap_or(u16::MAX),
            in_transaction: self.in_transaction(),
            autocommit: session.variables.autocommit(),
            no_backslash_escapes: session.variables.no_backslash_escapes(),
            ..Completion::default()
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.leave_branch();
        self.drop_all_temporary();
        if let Some((who, _)) = &self.limits {
            self.context.instance.usage.close(who);
        }
        if let Some(thread) = self.thread.take() {
            self.context.instance.performance.statements.close(&thread);
        }
        let connection = self.context.session.lock().connection_id;
        self.context.instance.locks.release_all(connection);
    }
}

/// A row by its primary key, or by what else the key is of.
fn row_name(table: &TableDef, key: &Key, value: Option<&Bytes>) -> SqlResult<String> {
    let of = |index: &&IndexDef| key.starts_with(&index_prefix(table.id, index.id));
    if let Some(index) = table.indexes.iter().filter(|index| !index.primary).find(of) {
        return Ok(format!("an entry of the key {}", index.name));
    }
    let (Some(value), Some(primary)) = (value, table.indexes.iter().find(|index| index.primary)) else {
        return Ok("a row".to_owned());
    };
    let row = decode_row(table, value)?;
    let column = |at: &usize| format!("{} = {}", table.columns[*at].name, row[*at].text());
    Ok(primary.columns.iter().map(column).collect::<Vec<_>>().join(", "))
}

fn now_micros() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

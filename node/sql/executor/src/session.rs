//! A client session: its transaction, its variables and statement execution.
//!
//! A statement runs in the open transaction, or in its own with autocommit. A failed statement rolls back its
//! changes; error 1213 rolls back the whole transaction. An autocommit statement that loses a commit conflict
//! is retried a few times (`borealis_autocommit_retries`). Explicit transactions are never retried.

mod alter_system;
mod applier_session;
mod background_tasks;
mod binary_log;
mod call;
mod check_table;
mod checksum;
mod cluster_ddl_locks;
mod commit_groups;
mod conflict_retries;
mod create_table_as;
mod ddl_locks;
mod events;
mod execute;
mod execute_ddl;
mod failed_ddl_cleanup;
mod fault_actions;
mod fault_rules;
mod forward;
mod freshness;
mod garbage_collector;
mod handler_statement;
mod histograms;
mod instrumentation;
mod isolation;
mod kill;
mod locks;
mod manager;
mod plan_cache;
pub(crate) mod prepared_statement;
mod privileges;
mod promotion_cleanup;
mod replication_commands;
mod settings;
mod stale_reads;
mod statement_lifecycle;
mod statistics;
pub(crate) mod store;
mod temporary;
mod test_isolation;
mod test_leftovers;
mod test_reader;
mod time_limit;
mod trace;
pub(crate) mod transactions;
mod xa;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_error_codes::ER_LOCK_WAIT_TIMEOUT;
use node_fault_rules::trace::TraceEvent;
use node_locks::Mutex;
use node_schema_change::SessionLocks;
use node_sql_catalog::accounts::AccountPolicy;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{KillSignal, ReaderKind, SessionContext};
use node_sql_catalog::parameters::ParameterType;
use node_sql_catalog::performance_schema::InstrumentedThread;
use node_sql_catalog::plan::{InsertSource, Statement};
use node_sql_catalog::session::forwarding::WriteForwarder;
use node_sql_catalog::session::tracking::TrackedChanges;
use node_sql_catalog::session::xa::XaState;
use node_sql_catalog::status::StatusCounter;
use node_sql_parser::lexer::split_first_statement;
use node_sql_types::accounts::AccountName;
use node_sql_types::charset::Charset;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::InjectedFault;
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::name_case::fold_name;
use node_sql_types::schema::{ColumnDef, TableName};
use node_sql_types::types::{ColumnMeta, Value};
use node_store_api::row_store::{Isolation, LockWait, RowStore, TxnOptions};
use rusqlite::InterruptHandle;
use serde::{Deserialize, Serialize};

use crate::binary_log::WrittenDdl;
use crate::connection::{BindValues, QueryEngine, translate_in_session};
use crate::rows::with_txn;
use crate::schema::{SchemaCache, SchemaView};
use crate::session::prepared_statement::PreparedStatement;
use crate::virtual_table::SharedTxnState;
pub(crate) use applier_session::ApplierSession;
use background_tasks::BackgroundTasks;
pub use binary_log::EventSink;
pub use forward::ForwardedStatementHandler;
use locks::ExplicitLocks;
pub use manager::SessionManager;
use plan_cache::{CachedPlan, PlanCache, PlanCacheDependencies};
use store::SessionStore;

/// The status reported to the client when a statement completes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatementCompletion {
    /// Affected rows, as MySQL counts them.
    pub affected_rows: u64,
    /// The first generated AUTO_INCREMENT value.
    pub last_insert_id: u64,
    /// Number of warnings that SHOW WARNINGS would list.
    pub warnings: u16,
    /// Informational message, such as `Rows matched: ...`.
    pub info: String,
    /// Whether a transaction is open after the statement.
    pub in_transaction: bool,
    /// Whether that transaction is READ ONLY.
    #[serde(default)]
    pub in_read_only_transaction: bool,
    /// The session's `@@autocommit` setting.
    pub autocommit: bool,
    /// `sql_mode` includes `NO_BACKSLASH_ESCAPES`. Clients that escape strings need to know this.
    pub no_backslash_escapes: bool,
}

/// Receives statement results in order: either `done` alone, or `columns`, the rows and `done`. An error
/// means that the client is gone, and aborts the statement.
pub trait ResultSink {
    /// Starts a result set.
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()>;
    /// Receives one result row.
    fn row(&mut self, values: &[Value]) -> SqlResult<()>;
    /// Completes the statement.
    fn done(&mut self, completion: &StatementCompletion) -> SqlResult<()>;
    /// Receives the OUT parameters of a prepared CALL, after its other results.
    fn out_parameters(&mut self, _: &[ColumnMeta], _: &[Value], _: &StatementCompletion) -> SqlResult<()> {
        Ok(())
    }
    /// Returns the next chunk of a client file for LOAD DATA LOCAL, or `None` at its end.
    fn read_local_file_chunk(&mut self, _name: &str) -> SqlResult<Option<Vec<u8>>> {
        Err(SqlError::local_infile_disabled())
    }
    /// Learns whether another result follows each result set that starts from now on.
    fn set_more_results(&mut self, _has_more: bool) {}
    /// Receives `@@net_read_timeout` and `@@net_write_timeout` before each statement.
    fn set_timeouts(&mut self, _read: Duration, _write: Duration) {}
}

/// See [`Session::change_tracker`].
pub type ChangeTracker = Box<dyn Fn() -> Option<TrackedChanges> + Send>;

/// The handle and metadata of a prepared statement.
#[derive(Clone, Debug)]
pub struct PreparedStatementInfo {
    /// The handle to pass to [`Session::execute`].
    pub handle: u64,
    /// Number of `?` placeholders.
    pub parameters: usize,
    /// The result columns; empty if the statement returns no rows.
    pub columns: Vec<ColumnMeta>,
}

/// Interrupts a session from another thread.
pub struct SessionInterrupt {
    kill: Arc<KillSignal>,
    sqlite: InterruptHandle,
}

impl SessionInterrupt {
    /// Aborts the running statement with error 1317 as soon as possible.
    pub fn interrupt(&self) {
        self.kill.set();
        self.sqlite.interrupt();
    }
    /// Clears an interruption before a new command.
    pub fn clear(&self) {
        self.kill.clear();
    }
}

/// A client session. Only one thread uses it at a time.
pub struct Session {
    store: Arc<dyn RowStore>,
    /// `store` with its concrete type, which manages the local temporary tables.
    own_store: Arc<SessionStore>,
    schema: Arc<SchemaCache>,
    context: SessionContext,
    pub(crate) engine: QueryEngine,
    slot: SharedTxnState,
    interrupt: Arc<SessionInterrupt>,
    /// Whether an UPDATE reports matched rows instead of changed rows as affected (CLIENT_FOUND_ROWS).
    found_rows: bool,
    transaction: transactions::TransactionState,
    faults: fault_rules::SessionFaults,
    /// The catalog version that the current statement was planned for.
    catalog_at_plan: u64,
    /// Whether planning has already waited for the commits that the current statement must see.
    is_caught_up: bool,
    /// On a replica, a database with simulated stale reads that the current statement uses.
    stale_database: Option<String>,
    plans: PlanCache,
    /// The DDL statement that is about to run.
    written_ddl: WrittenDdl,
    replicated: Option<applier_session::ReplicatedStatement>,
    prepared: HashMap<u64, Arc<PreparedStatement>>,
    named: HashMap<String, Arc<PreparedStatement>>,
    /// Tables opened with HANDLER, by alias.
    open_handlers: HashMap<String, handler_statement::OpenHandlerTable>,

    next_handle: u64,
    next_temporary: u64,
    /// Internal names of dropped temporary tables that are still in the catalog.
    dropped_temporary_tables: Vec<TableName>,
    /// Distinguishes this process from an earlier one with the same instance name.
    pub(crate) incarnation: u64,
    background: Arc<BackgroundTasks>,
    /// Locks held by LOCK TABLES and similar statements.
    explicit_locks: ExplicitLocks,
    /// On a replica: the write forwarding connection to the writer.
    forwarder: Option<Box<dyn WriteForwarder>>,
    /// A forwarded write may not have been replicated to this instance yet.
    has_forwarded_write: bool,

    /// The session's `performance_schema` thread, if it is instrumented.
    thread: Option<Arc<InstrumentedThread>>,
    /// What other sessions know about this one, if it has a client or runs an event.
    activity: Option<Arc<test_leftovers::ClientActivity>>,
    /// The client's account and its resource limits.
    limits: Option<(AccountName, AccountPolicy)>,
}

impl Session {
    /// Runs the statements in an SQL text.
    ///
    /// # Errors
    ///
    /// Returns the first error. The results of earlier statements have already been sent to `sink`.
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
                sink.set_more_results(self.has_statement(rest));
                self.run(first, None, sink)?;
            }
            if rest.trim().is_empty() {
                return Ok(());
            }
            (first, rest) = self.first_statement(rest);
        }
    }
    /// Prepares a statement.
    pub fn prepare(&mut self, sql: &str) -> SqlResult<PreparedStatementInfo> {
        self.follow_restart().map_err(|error| self.finalize_error(error))?;
        let (first, rest) = self.first_statement(sql);
        if first.trim().is_empty() {
            return Err(SqlError::empty_query());
        }
        if !rest.trim().is_empty() {
            return Err(SqlError::syntax(rest.trim_start(), 1));
        }
        let prepared = PreparedStatement::new(first, &self.context)?;
        let (parameters, columns) = self.describe(first)?;
        let handle = self.next_handle;
        self.next_handle += 1;
        self.prepared.insert(handle, Arc::new(prepared));
        Ok(PreparedStatementInfo { handle, parameters, columns })
    }
    /// Returns the number of a statement's parameters, and its result columns.
    fn describe(&mut self, sql: &str) -> SqlResult<(usize, Vec<ColumnMeta>)> {
        self.set_statement_time();
        let plan = self.plan(sql)?;
        if !plan.translated.statement.is_preparable() {
            return Err(SqlError::not_preparable());
        }
        let columns = match &plan.translated.statement {
            Statement::Query(query) => query.columns.clone(),
            Statement::Show(show) => crate::show::columns(show),
            Statement::InjectFault(InjectedFault::End | InjectedFault::EndInDatabase(_)) => {
                alter_system::ended_rule_columns()
            }
            Statement::InjectFault(InjectedFault::Trace(_)) => trace::record_columns(),
            _ => Vec::new(),
        };
        Ok((plan.translated.parameter_count, columns))
    }
    /// Returns all columns of a table, including invisible columns and the hidden columns of functional
    /// indexes.
    pub fn table_columns(&mut self, table: &str) -> SqlResult<Vec<ColumnMeta>> {
        let quoted = |name: &str| format!("`{}`", name.replace('`', "``"));
        let database = self.database().ok_or_else(SqlError::no_database_selected)?;
        let found = self.schema_view().table(&database, table)?;
        let found = found.ok_or_else(|| SqlError::no_such_table(&database, table))?;
        let own: Vec<&ColumnDef> =
            found.columns.iter().filter(|column| column.functional_index_expression().is_none()).collect();
        let names: Vec<String> = own.iter().map(|column| quoted(&column.name)).collect();
        let (_, columns) = self.describe(&format!("SELECT {} FROM {}", names.join(","), quoted(table)))?;
        let of_index = found.columns.iter().filter(|column| column.functional_index_expression().is_some());
        let hidden = of_index.map(|column| ColumnMeta::expression(column.name.clone(), column.ty.clone()));
        Ok(columns.into_iter().chain(hidden).collect())
    }
    /// Runs a prepared statement. Decimals, dates and times all arrive as [`Value::Text`], so `declared_types` has the
    /// type with which the client sent each value.
    ///
    /// # Errors
    ///
    /// Returns the statement's error, 1243 for an unknown handle, or 1210 for too few parameters.
    pub fn execute(
        &mut self,
        handle: u64,
        parameters: &[Value],
        declared_types: &[ParameterType],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        self.follow_restart().map_err(|error| self.finalize_error(error))?;
        let Some(prepared) = self.prepared.get(&handle).cloned() else {
            return Err(SqlError::unknown_statement(handle.to_string(), "mysqld_stmt_execute"));
        };
        prepared.count_execution();
        self.with_prepared_settings(&prepared, |session| {
            session.run(
                &prepared.text,
                Some(BindValues {
                    parameters,
                    declared_types,
                    retained: Some(&prepared.retained),
                    ..BindValues::default()
                }),
                sink,
            )
        })
    }
    /// Deallocates a prepared statement.
    pub fn close(&mut self, handle: u64) {
        if let Some(prepared) = self.prepared.remove(&handle) {
            prepared.count_close();
        }
    }
    /// Sets the default database. Fails with 1049 if it does not exist.
    pub fn use_database(&mut self, name: &str) -> SqlResult<()> {
        let name = &fold_name(name.to_owned());
        if self.context.instance.reader != ReaderKind::Live {
            // The account may have just been granted this database.
            self.catch_up()?;
        }
        let found = self.schema_view().database(name)?;
        if !self.privileges()?.can_use_database(found.as_ref().map_or(name, |found| &found.name)) {
            return Err(SqlError::database_denied(
                self.context.session.lock().account_name_for_errors(),
                name,
            ));
        }
        let Some(found) = found else { return Err(SqlError::unknown_database(name)) };
        let mut session = self.context.session.lock();
        session.variables.set_database_collation(found.collation);
        session.database = Some(found.name);
        session.unreported.database = true;
        Ok(())
    }
    /// Returns a function that takes the session's tracked changes. It can be called while a statement runs.
    pub fn change_tracker(&self) -> ChangeTracker {
        let state = self.context.session.clone();
        Box::new(move || state.lock().take_tracked_changes())
    }
    /// Returns the default database.
    pub fn database(&self) -> Option<String> {
        self.context.session.lock().database.clone()
    }
    /// Returns whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_explicit
            || self.transaction.is_implicit
            || self.transaction.is_forwarded
            || !self.explicit_locks.snapshot && self.slot.lock().txn.is_some()
    }
    /// Returns whether a READ ONLY transaction is open.
    pub fn in_read_only_transaction(&self) -> bool {
        self.in_transaction() && self.is_read_only()
    }
    /// Returns the value of `@@autocommit`.
    pub fn autocommit(&self) -> bool {
        self.context.session.lock().variables.autocommit()
    }
    /// Returns whether `sql_mode` includes `NO_BACKSLASH_ESCAPES`.
    pub fn no_backslash_escapes(&self) -> bool {
        self.context.session.lock().variables.no_backslash_escapes()
    }
    /// Returns the value of `@@wait_timeout`.
    pub fn wait_timeout(&self) -> Duration {
        Duration::from_secs(
            self.context.session.lock().variables.get_int("wait_timeout").max(1).unsigned_abs(),
        )
    }
    /// Sets whether matched rows count as affected (CLIENT_FOUND_ROWS).
    pub fn set_found_rows(&mut self, found_rows: bool) {
        self.found_rows = found_rows;
    }
    /// Applies the collation that the client requested at login, like SET NAMES. An unknown id is ignored.
    pub fn set_collation(&mut self, id: u16) {
        let Some(collation) = Collation::by_id(id) else { return };
        let (charset, name) = (collation.info().charset, collation.name());
        // This cannot fail, because the collation belongs to the character set.
        let _ = self.context.session.lock().variables.set_names(Some(charset), Some(name), true);
    }
    /// Returns the character sets of the client's statements and results; `None` means UTF-8.
    pub fn charsets(&self) -> (Option<Charset>, Option<Charset>) {
        self.context.session.lock().variables.charsets()
    }
    /// Returns the collation id reported for result strings, and its maximum bytes per character.
    pub fn results_collation(&self) -> (u16, u32) {
        self.context.session.lock().variables.results_collation()
    }
    /// Stores the client's connection attributes.
    pub fn set_attributes(&mut self, attributes: Vec<(String, String)>) {
        if let Some((_, task)) = attributes.iter().find(|(name, _)| name == "borealis_internal") {
            self.faults.is_client = false;
            self.context.session.lock().is_management = task != node_mysql_client::INIT_SQL_TASK;
        }
        if let Some(thread) = &self.thread {
            *thread.attributes.lock() = attributes;
        }
    }
    /// Records the connection's TLS version and cipher suite, and its compression algorithm.
    pub fn set_transport(&mut self, encryption: Option<(String, String)>, compression: Option<&'static str>) {
        let mut own = self.context.session.lock();
        own.encryption = encryption;
        own.compression = compression;
    }
    /// Returns a handle that interrupts this session from another thread.
    pub fn interrupt(&self) -> Arc<SessionInterrupt> {
        self.interrupt.clone()
    }

    // ---- helpers shared by all statement types ----

    /// Runs `body` with the default database and the syntax with which a statement was prepared. It keeps a default
    /// database that `body` has selected.
    fn with_prepared_settings<T>(
        &mut self,
        prepared: &PreparedStatement,
        body: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let PreparedStatement { text, database, sql_mode, collation, .. } = prepared;
        let (own, replaced) = {
            let mut session = self.context.session.lock();
            let own = (session.database != *database)
                .then(|| std::mem::replace(&mut session.database, database.clone()));
            (own, session.variables.apply_prepared_syntax(text, *sql_mode, *collation))
        };
        let result = body(self);
        if let Some(replaced) = replaced {
            self.context.session.lock().variables.restore_after_hints(replaced);
        }
        if let Some(own) = own {
            let mut session = self.context.session.lock();
            if session.database == *database {
                session.database = own;
            }
        }
        result
    }

    fn first_statement<'s>(&self, text: &'s str) -> (&'s str, &'s str) {
        split_first_statement(text, || self.context.session.lock().variables.sql_mode())
    }

    fn has_statement(&self, mut text: &str) -> bool {
        while text.trim_start().starts_with(';') {
            (_, text) = self.first_statement(text);
        }
        !text.trim().is_empty()
    }

    pub(crate) fn schema_view(&self) -> SchemaView {
        self.schema.view(&self.context)
    }

    fn set_statement_time(&self) {
        let mut session = self.context.session.lock();
        session.statement.start_micros = session.variables.fixed_time().unwrap_or_else(now_micros);
    }

    /// Returns the plan for an SQL text, from the cache if it is still valid.
    fn plan_on_local_catalog(&mut self, sql: &str) -> SqlResult<Arc<CachedPlan>> {
        self.catalog_at_plan = self.store.catalog_version();
        let mut made_for = {
            let session = self.context.session.lock();
            if let Some(plan) = self.plans.get(sql, self.catalog_at_plan, &self.schema, &session) {
                return Ok(plan);
            }
            PlanCacheDependencies::new(self.catalog_at_plan, &session)
        };
        let view = self.schema_view().recording_databases();
        let translated = translate_in_session(&self.context, sql, &view)?;
        made_for.databases = view.take_used_databases();
        let selects = matches!(&translated.statement, Statement::Insert(insert) if matches!(insert.source, InsertSource::Select(_)));
        let counter = StatusCounter::for_statement(sql, selects);
        let digest = self.thread.as_ref().map(|_| Arc::new(self.statement_digest(sql)));
        let plan = Arc::new(CachedPlan {
            translated,
            validity: made_for,
            uses_stored_objects: view.has_used_stored_objects(),
            counter,
            digest,
            typed: Mutex::default(),
        });
        if plan.translated.cacheable {
            self.plans.put(sql, plan.clone());
        }
        Ok(plan)
    }

    pub(crate) fn txn_options(&self) -> TxnOptions {
        self.txn_options_with_isolation(self.isolation())
    }

    fn txn_options_with_isolation(&self, requested_isolation: IsolationLevel) -> TxnOptions {
        let (read_only, alone) = (self.is_read_only(), !self.keeps_transaction_open());
        let session = self.context.session.lock();
        let variables = &session.variables;
        let isolation = match requested_isolation {
            IsolationLevel::ReadUncommitted | IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
            IsolationLevel::RepeatableRead | IsolationLevel::Serializable => Isolation::RepeatableRead,
        };
        TxnOptions {
            isolation,
            requested_isolation,
            freshness: self.context.instance.read_freshness(&session, self.has_forwarded_write),
            snapshot_isolation: variables.snapshot_isolation(),
            // A READ ONLY transaction may still write temporary tables.
            read_only: read_only && session.temporary_tables.is_empty(),
            single_statement: alone,
            is_listed: !alone,
            cluster_row_locks: self.context.instance.variables.has_cluster_row_locks(),
            lock_wait: variables.lock_wait_timeout(),
            killed: session.kill.flag(),
            limit: variables.transaction_limit(),
            connection: session.connection_id,
            deadlock_log: Some(self.context.instance.deadlock_log.clone()),
            access_log: self.faults.access_log.clone(),
        }
    }

    /// Returns whether the open transaction, or else the next one, is READ ONLY.
    fn is_read_only(&self) -> bool {
        self.transaction
            .overrides
            .read_only
            .unwrap_or_else(|| self.context.session.lock().variables.read_only())
    }

    /// Returns the isolation level of the open transaction, or else of the next one.
    fn isolation(&self) -> IsolationLevel {
        if self.explicit_locks.snapshot {
            return IsolationLevel::RepeatableRead;
        }
        self.requested_isolation()
    }

    fn lock_wait(&self) -> LockWait {
        LockWait::UpTo(self.context.session.lock().variables.lock_wait_timeout())
    }

    /// Starts a statement in the open transaction, or in a new one.
    fn begin_statement(&mut self) -> SqlResult<()> {
        if let Some(branch) =
            self.transaction.branch.as_ref().filter(|branch| branch.state != XaState::Active)
        {
            return Err(branch.state_error());
        }
        if self.slot.lock().txn.is_none() {
            self.begin_store_transaction()?;
        }
        let zone = self.context.session.lock().variables.zone();
        let read_only = self.is_read_only();
        {
            let mut slot = self.slot.lock();
            (slot.zone, slot.read_only) = (zone, read_only);
            slot.scans_verify_definitions = false;
            slot.is_local_only = self.own_store.has_used_local_tables() && !self.store.is_writable();
        }
        let is_caught_up = std::mem::take(&mut self.is_caught_up);
        let begun = with_txn(&self.slot, |txn| {
            txn.begin_statement()?;
            if is_caught_up {
                txn.mark_caught_up();
            }
            Ok(())
        });
        begun.map_err(|error| self.abort_statement(error))?;
        if self.has_forwarded_write {
            // If `aurora_replica_read_consistency` is SESSION, taking the snapshot waits until the session's
            // forwarded write has been replicated here. With EVENTUAL it does not wait.
            let taken = with_txn(&self.slot, |txn| txn.take_snapshot());
            taken.map_err(|error| self.abort_statement(error))?;
            self.has_forwarded_write = false;
        }
        Ok(())
    }

    /// Handles a statement error. Errors such as 1213 also roll back the transaction.
    fn abort_statement(&mut self, error: SqlError) -> SqlError {
        // A statement that waits for a schema change gets 1205 too, but is retried.
        let is_timeout = error.code == ER_LOCK_WAIT_TIMEOUT && error.retry_reason().is_none();
        let rolls_back = error.rolls_back_transaction()
            || is_timeout && self.context.session.lock().variables.is_enabled("innodb_rollback_on_timeout");
        if rolls_back && let Some(branch) = &mut self.transaction.branch {
            branch.rollback_cause = Some(error.code);
            let txn = self.slot.lock().txn.take();
            drop(txn);
        } else if rolls_back || !self.keeps_transaction_open() {
            self.reset_transaction();
        }
        error
    }

    /// Returns whether the transaction stays open after the statement.
    fn keeps_transaction_open(&self) -> bool {
        self.transaction.is_explicit || self.explicit_locks.snapshot || !self.autocommit()
    }

    /// Completes a successful statement, and commits it unless it is part of a longer transaction.
    fn end_statement(&mut self) -> SqlResult<()> {
        self.report_lock_warning();
        if self.explicit_locks.snapshot && !self.transaction.is_explicit && self.autocommit() {
            self.commit_local_changes();
        }
        if self.keeps_transaction_open() { Ok(()) } else { self.commit() }
    }

    fn commit(&mut self) -> SqlResult<()> {
        if let Some(branch) = &self.transaction.branch {
            return Err(branch.state_error());
        }
        if self.explicit_locks.snapshot {
            self.commit_local_changes();
            self.transaction.end();
            return Ok(());
        }
        if self.transaction.is_forwarded {
            let ended = self.end_forwarded_transaction("COMMIT").map(|()| self.commit_local_changes());
            self.reset_transaction();
            return ended;
        }
        let writes = self.slot.lock().txn.as_ref().is_some_and(|txn| txn.has_writes());
        if writes && self.faults.is_observed {
            return self.with_commit_faults(|session| session.commit_in_store(true));
        }
        self.commit_in_store(writes)
    }

    fn commit_in_store(&mut self, writes: bool) -> SqlResult<()> {
        let changing = if writes { self.acquire_commit_lock().map(Some) } else { Ok(None) };
        let _changing = changing.map_err(|error| {
            if error == SqlError::fenced() {
                self.reset_transaction();
            }
            self.abort_statement(error)
        })?;
        let txn = self.slot.lock().txn.take();
        let result = match txn {
            Some(txn) if writes => self.engine.commit(txn).map(|()| self.record_commit_for_user()),
            Some(txn) if txn.validates_reads() => txn.commit().map_err(SqlError::from),
            _ => Ok(()),
        };
        self.reset_transaction();
        result
    }

    /// Rolls back the open transaction and resets its settings.
    fn reset_transaction(&mut self) {
        if self.transaction.is_forwarded {
            // If the forwarded ROLLBACK fails, the writer rolls back when it notices the closed connection.
            let _ = self.end_forwarded_transaction("ROLLBACK");
        }
        let txn = self.slot.lock().txn.take();
        if txn.is_some() {
            self.trace_rollback();
        }
        drop(txn);
        self.engine.release_metadata_locks();
        self.engine.has_permanent_writes.set(false);
        self.transaction.end();
        self.faults.writes.clear();
        self.faults.has_unobserved_writes = false;
    }

    fn completion(&self) -> StatementCompletion {
        let in_transaction = self.in_transaction();
        let in_read_only_transaction = in_transaction && self.is_read_only();
        let session = self.context.session.lock();
        StatementCompletion {
            warnings: u16::try_from(session.warning_count).unwrap_or(u16::MAX),
            in_transaction,
            in_read_only_transaction,
            autocommit: session.variables.autocommit(),
            no_backslash_escapes: session.variables.no_backslash_escapes(),
            ..StatementCompletion::default()
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.detach_xa_branch();
        self.drop_all_temporary_tables();
        if let Some((account_name, _)) = &self.limits {
            self.context.instance.usage.close_connection(account_name);
        }
        if let Some(thread) = self.thread.take() {
            self.context.instance.performance.statements.unregister_thread(&thread);
        }
        self.context.release_all_named_locks();
        self.trace(TraceEvent::Closed);
        self.tracer().detach(self.cluster_wide_id().1);
    }
}

fn now_micros() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

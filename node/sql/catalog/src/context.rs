//! Session and instance state available to statements, SQL functions and virtual tables.
//!
//! Only one thread runs a session at a time, so the mutex around [`SessionState`] is never contended. It
//! exists because SQLite functions must be `Send`.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_binlog_store::{BinaryLog, LogMetrics, LogStatus};
use node_coordination::cluster_locks::SessionClusterLocks;
use node_coordination::table_locks::LockWaitLimits;
use node_coordination::{ClusterHost, CoordinationState, LockingSession};
use node_error_codes::{
    ER_CUT_VALUE_GROUP_CONCAT, ER_DATETIME_FUNCTION_OVERFLOW, ER_DIVISION_BY_ZERO,
    ER_INVALID_ARGUMENT_FOR_LOGARITHM, ER_INVALID_JSON_VALUE_FOR_CAST, ER_TRUNCATED_WRONG_VALUE,
    ER_WARN_ALLOWED_PACKET_OVERFLOWED, ER_WARN_DATA_OUT_OF_RANGE, ER_WRONG_VALUE_FOR_TYPE,
};
use node_fault_rules::InstanceFaults;
use node_fault_rules::rules::FaultRuleSet;
use node_locks::memory_budget::MemoryReservation;
use node_locks::{Condvar, Mutex, runtime};
use node_sql_parser::ast::{LockedTable, VariableScope, Xid};
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SignalConditionItems, SqlError, SqlResult, WarningLevel};
use node_sql_types::faults::InjectedFault;
use node_sql_types::types::Value;
use node_store_api::row_store::{ReadFreshness, RowStore};

use crate::accounts::administrator::Administrator;
use crate::accounts::login_cache::PasswordDigestCache;
use crate::accounts::{Account, AccountUsageTracker};
use crate::performance_schema::PerformanceSchema;
use crate::replication::ApplierActivity;
use crate::schema::fulltext_search::RowCountCache;
use crate::schema::statistics::StatisticsCache;
use crate::session::deadlock_log::DeadlockLog;
use crate::session::forwarding::{ForwardedSession, WriteForwarder, WriteForwardingEndpoint};
use crate::session::named_locks::{NamedLockChanges, NamedLocks};
use crate::session::profiling::Profiles;
use crate::session::retry::UserVariableUndo;
use crate::session::tracking::UnreportedChanges;
use crate::session::user_variable_type::UserVariable;
use crate::status::StatusCounters;
use crate::variables::{AssignedValue, GlobalVariables, SessionVariables};

/// Stands for the number of rows that an OFFSET has skipped if no row has followed them.
pub const UNKNOWN_FOUND_ROWS: u64 = u64::MAX;

/// A row of SHOW PROCESSLIST.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessInfo {
    /// The connection ID.
    pub id: u64,
    pub user: String,
    /// `host:port` of the client.
    pub host: String,
    /// Default database.
    pub database: Option<String>,
    /// The current command, such as `Query` or `Sleep`.
    pub command: String,
    /// Seconds spent in the current state.
    pub seconds: u64,
    /// The text of the running statement.
    pub info: Option<String>,
    /// Whether the connection uses TLS.
    pub encrypted: bool,
}

/// A row of `information_schema.replica_host_status`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReplicaHostStatus {
    /// The instance's name.
    pub server_id: String,
    /// `MASTER_SESSION_ID` for writers, an identifier otherwise.
    pub session_id: String,
    /// When the instance last reported its status, in Unix microseconds.
    pub last_update_micros: i64,
    pub replica_lag_ms: f64,
    /// CPU use in percent.
    pub cpu: f64,
    /// The log position up to which the instance has received changes.
    pub highest_lsn_received: u64,
}

/// Services that the server process provides to SQL sessions. All methods may be called from any thread.
pub trait SessionHost: ClusterHost {
    /// Returns the name in the `--cluster` option.
    fn cluster_name(&self) -> &str {
        ""
    }
    /// Returns whether the cluster is in multi-master mode.
    fn multi_master(&self) -> bool;
    /// Waits for this instance's commits with an unknown outcome. Call this after acquiring a lock that one of
    /// them may have held.
    fn wait_for_undecided_commits(&self, _killed: &AtomicBool) -> SqlResult<()> {
        Ok(())
    }

    /// Returns all client connections.
    fn processes(&self) -> Vec<ProcessInfo>;
    /// Returns the status of every instance in the cluster.
    fn replicas(&self) -> Vec<ReplicaHostStatus>;
    /// Injects a fault into this instance or into its communication with storage nodes.
    fn inject_fault(&self, fault: &InjectedFault) -> SqlResult<()>;
    /// Gives up the writer role, and returns once this instance accepts no writes.
    fn step_down(&self) {}
    /// Waits a few seconds for the running instances to apply this one's commits. Returns the names of those that
    /// have not.
    fn wait_for_other_instances(&self, _kill: &KillSignal) -> Vec<String> {
        Vec::new()
    }
    /// Returns whether the client has closed a connection whose statement is still running.
    fn has_client_left(&self, _connection: u64) -> bool {
        false
    }
    /// Stops counting a connection towards `max_connections`, because its client has left.
    fn release_connection(&self, _connection: u64) {}
    /// Applies the global variables that configure the process, before SET GLOBAL returns.
    fn on_global_variable_set(&self, _variables: &GlobalVariables) {}
    /// Applies the replica lag that a test has just asked for.
    fn set_test_replica_lag(&self, _variables: &GlobalVariables, _lag: Duration) {}
    /// Returns whether the cluster's parameters turn the binary log on, or `None` while this writer cannot be sure that
    /// it has the current ones.
    fn binary_log_request(&self, variables: &GlobalVariables) -> SqlResult<Option<bool>> {
        Ok(Some(variables.requests_binary_log()))
    }
    /// Returns the number of storage nodes. ALTER SYSTEM SIMULATE treats each as one disk.
    fn storage_nodes(&self) -> u64;
    /// Returns `(name, value)` rows for SHOW GLOBAL STATUS, in addition to the counters that sessions
    /// maintain.
    fn status(&self) -> Vec<(String, String)>;
    /// Opens a write-forwarding connection to the writer.
    fn connect_to_writer(&self, endpoint: &WriteForwardingEndpoint) -> SqlResult<Box<dyn WriteForwarder>>;
}

/// `@@borealis_reader`: which commits the clients of a replica see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReaderKind {
    /// Those that the replica has applied.
    Live,
    /// All acknowledged ones.
    Fresh,
    /// Those before the current test.
    Stale,
}

impl ReaderKind {
    pub fn from_variables(variables: &GlobalVariables) -> Self {
        match variables.get("borealis_reader").ok().and_then(|kind| kind.display()).as_deref() {
            Some("FRESH") => Self::Fresh,
            Some("STALE") => Self::Stale,
            _ => Self::Live,
        }
    }
}

/// State shared by all sessions of an instance.
pub struct InstanceState {
    /// The server process that hosts the sessions.
    pub host: Arc<dyn SessionHost>,
    /// Global system variables.
    pub variables: Arc<GlobalVariables>,
    /// The administrator account from the cluster configuration.
    pub administrator: Arc<Administrator>,
    /// Status counters aggregated over all sessions.
    pub counters: StatusCounters,
    /// Cache of verified passwords.
    pub login_cache: PasswordDigestCache,
    /// Number of tables whose indexes must still be rebuilt for the current collation rules. Updated only
    /// while this instance is a writer.
    pub outdated_tables: AtomicUsize,
    /// Database and name of each table that CREATE TABLE … SELECT is populating.
    pub tables_being_filled: Mutex<HashSet<(String, String)>>,
    pub deadlock_log: Arc<DeadlockLog>,
    pub named_locks: NamedLocks,
    pub faults: InstanceFaults,
    /// `@@borealis_temporary_cluster`: the data exists only for one run of a test suite.
    pub is_temporary: bool,
    pub reader: ReaderKind,
    /// Metadata locks, cluster locks and running schema changes.
    pub coordination: Arc<CoordinationState>,
    pub row_counts: RowCountCache,
    pub statistics: StatisticsCache,
    /// Where this instance accepts forwarded writes. Other instances learn it only once it is published.
    pub forwarding_endpoint: Mutex<Option<WriteForwardingEndpoint>>,
    /// Replica sessions that forward writes to this instance, by local connection ID.
    pub forwarded_sessions: Mutex<HashMap<u64, ForwardedSession>>,
    /// The connections that have seen a deployment in `mysql.rds_topology`. Some may have ended.
    pub deployment_monitors: Mutex<HashSet<u64>>,
    /// XIDs of the XA transactions that are attached to a session.
    pub active_xids: Mutex<HashSet<Xid>>,
    pub performance: PerformanceSchema,
    /// Per-account usage, checked against resource limits.
    pub usage: AccountUsageTracker,
    /// The volume, for the binary log. It is set when the first session manager is created.
    pub store: OnceLock<Arc<dyn RowStore>>,
    pub log_metrics: LogMetrics,
    /// The connection that reads the binary log for each replica's UUID or server ID.
    pub log_readers: Mutex<HashMap<String, u64>>,
    pub applier: Mutex<ApplierActivity>,
}

impl InstanceState {
    pub fn new(host: Arc<dyn SessionHost>, variables: GlobalVariables, administrator: Account) -> Self {
        let performance_schema_enabled =
            variables.get("performance_schema").is_ok_and(|on| on == Value::Int(1));
        Self {
            deadlock_log: Arc::new(DeadlockLog::new(host.clone())),
            coordination: Arc::new(CoordinationState::new(host.clone())),
            host,
            is_temporary: variables.get("borealis_temporary_cluster").is_ok_and(|on| on == Value::Int(1)),
            reader: ReaderKind::from_variables(&variables),
            performance: PerformanceSchema::new(performance_schema_enabled),
            usage: AccountUsageTracker::default(),
            variables: Arc::new(variables),
            administrator: Arc::new(Administrator::new(administrator)),
            counters: StatusCounters::default(),
            login_cache: PasswordDigestCache::default(),
            outdated_tables: AtomicUsize::default(),
            tables_being_filled: Mutex::default(),
            named_locks: NamedLocks::default(),
            faults: InstanceFaults::default(),
            row_counts: RowCountCache::default(),
            statistics: StatisticsCache::default(),
            forwarding_endpoint: Mutex::default(),
            forwarded_sessions: Mutex::default(),
            deployment_monitors: Mutex::default(),
            active_xids: Mutex::default(),
            store: OnceLock::new(),
            log_metrics: LogMetrics::default(),
            log_readers: Mutex::default(),
            applier: Mutex::default(),
        }
    }

    pub fn is_replica(&self) -> bool {
        self.store.get().is_some_and(|store| !store.is_writable())
    }

    /// Returns the stored fault rules, or none if they were copied from another volume.
    pub fn own_fault_rules(&self, stored: Option<FaultRuleSet>) -> SqlResult<FaultRuleSet> {
        let volume = self.variables.get("server_uuid")?.text().into_owned();
        Ok(stored
            .filter(|stored| stored.volume == volume)
            .unwrap_or(FaultRuleSet { volume, ..FaultRuleSet::default() }))
    }

    /// Returns which commits a session's reads must see. `has_forwarded_write` is as `wrote` in
    /// [`SessionVariables::required_read_freshness`].
    pub fn read_freshness(&self, session: &SessionState, has_forwarded_write: bool) -> ReadFreshness {
        // A stale reader reads old rows, but must know the current test.
        if self.reader != ReaderKind::Live && session.is_users_client() && self.is_replica() {
            return ReadFreshness::Global;
        }
        session.variables.required_read_freshness(has_forwarded_write)
    }

    /// Returns the binary log with the current settings and time.
    pub fn binary_log(&self, killed: Arc<AtomicBool>) -> SqlResult<BinaryLog> {
        let store = self.store.get().ok_or_else(|| SqlError::internal("the instance has no volume"))?.clone();
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as u32;
        Ok(BinaryLog { store, settings: self.variables.log_settings(now), killed })
    }

    /// Updates the variables that say whether the binary log is open. Its position may be behind the rows, so
    /// clients get [`Self::binary_log_position`].
    pub fn show_binary_log(&self, log: &BinaryLog) -> SqlResult<Option<LogStatus>> {
        log.status().inspect(|status| self.variables.show_binary_log(status.as_ref()))
    }
}

/// A row of SHOW WARNINGS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub level: WarningLevel,
    /// The MySQL error number.
    pub code: u16,
    pub sqlstate: Cow<'static, str>,
    pub message: String,
    pub condition_items: SignalConditionItems,
}

impl Warning {
    pub fn from_error(level: WarningLevel, error: &SqlError) -> Self {
        let SqlError { code, sqlstate, message, condition_items: given, .. } = error.clone();
        Self { level, code, sqlstate, message, condition_items: given }
    }
}

/// Lets other threads interrupt a session's running statement.
#[derive(Debug, Default)]
pub struct KillSignal {
    flag: Arc<AtomicBool>,
    mutex: Mutex<()>,
    changed: Condvar,
}

impl KillSignal {
    /// Returns the shared kill flag, which the row store polls.
    pub fn flag(&self) -> Arc<AtomicBool> {
        self.flag.clone()
    }
    /// Requests that the running statement be interrupted.
    pub fn set(&self) {
        self.flag.store(true, Ordering::SeqCst);
        let _turn = self.mutex.lock();
        self.changed.notify_all();
    }
    /// Returns whether the statement was killed. Cheap enough to call on every loop iteration.
    pub fn is_set(&self) -> bool {
        self.flag.load(Ordering::Relaxed)
    }
    /// Fails with error 1317 if the statement was killed.
    pub fn check(&self) -> SqlResult<()> {
        if self.is_set() { Err(SqlError::interrupted()) } else { Ok(()) }
    }
    /// Clears the signal before a new command.
    pub fn clear(&self) {
        self.flag.store(false, Ordering::SeqCst);
    }
    /// Sleeps for `length`, waking early if the statement is killed. Returns true if it was killed.
    pub fn wait(&self, length: Duration) -> bool {
        let end = Instant::now() + length;
        let (mut turn, mut over) = (self.mutex.lock(), false);
        while !over && !self.flag.load(Ordering::SeqCst) {
            (turn, over) = self.changed.wait_until(turn, end);
        }
        self.flag.load(Ordering::SeqCst)
    }
    /// Blocks until the statement is killed or [`KillSignal::notify_finished`] is called. Returns true if it
    /// was killed.
    pub fn wait_until_finished(&self, over: &AtomicBool) -> bool {
        let mut turn = self.mutex.lock();
        while !over.load(Ordering::SeqCst) && !self.flag.load(Ordering::SeqCst) {
            turn = self.changed.wait(turn);
        }
        !over.load(Ordering::SeqCst)
    }
    /// Wakes [`KillSignal::wait_until_finished`] because the statement has finished.
    pub fn notify_finished(&self, over: &AtomicBool) {
        over.store(true, Ordering::SeqCst);
        let _turn = self.mutex.lock();
        self.changed.notify_all();
    }
}

/// On whose behalf a session runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionKind {
    /// A connection of a client, or the session on the writer that runs its forwarded writes.
    Client,
    /// One run of a scheduled event.
    Event,
    /// The applier of inbound replication.
    Applier,
    /// Other work of the server, such as garbage collection.
    Internal,
}

impl SessionKind {
    /// Returns whether the session runs a user's statements. Only such a session has a connection ID, appears in
    /// `performance_schema`, and is kept from writing by a blue/green deployment.
    pub fn runs_user_statements(self) -> bool {
        match self {
            Self::Client | Self::Event => true,
            Self::Applier | Self::Internal => false,
        }
    }
}

/// Per-session state that statements and SQL functions read and modify.
#[derive(Clone)]
pub struct SessionState {
    pub kind: SessionKind,
    /// The value of CONNECTION_ID().
    pub connection_id: u64,
    /// The user name that the client sent.
    pub user: String,
    pub client_host: String,
    /// The value of CURRENT_USER(): the login account, or the definer of the running stored program.
    pub account: AccountName,
    /// The account that logged in, saved while a stored program runs as its definer.
    pub login: Option<AccountName>,
    /// The active roles, as returned by CURRENT_ROLE().
    pub roles: Vec<AccountName>,
    /// Whether the statements are Borealis's own, such as the operator's, and not a user's.
    pub is_management: bool,
    /// TLS version and cipher suite.
    pub encryption: Option<(String, String)>,
    /// The negotiated protocol compression algorithm.
    pub compression: Option<&'static str>,
    /// The default database, as returned by DATABASE().
    pub database: Option<String>,
    /// System variables of the session.
    pub variables: SessionVariables,
    /// User variables (`@name`), keyed by lowercase name.
    pub user_variables: HashMap<String, UserVariable>,
    /// Memory reserved for large user variables.
    pub variable_memory: MemoryReservation,
    /// LAST_INSERT_ID(): the first value generated by the last INSERT, or what `LAST_INSERT_ID(expr)` set.
    pub last_insert_id: u64,
    /// The state of `RAND()`, once the session has set `rand_seed1` or `rand_seed2`.
    pub rand_seeds: Option<(u64, u64)>,
    pub statement: StatementState,
    /// The value of ROW_COUNT().
    pub row_count: i64,
    /// The value of FOUND_ROWS(), or [`UNKNOWN_FOUND_ROWS`].
    pub found_rows: u64,
    /// Conditions for SHOW WARNINGS, from the last statement that raised any.
    pub warnings: Vec<Warning>,
    /// Total number of warnings, including those dropped because of `max_error_count`.
    pub warning_count: u64,
    /// `@@warning_count` and `@@error_count` of the previous statement.
    pub previous_warning_counts: (u64, u64),
    /// Whether RESIGNAL raised a new condition. If so, the error is appended to the earlier conditions in the
    /// diagnostics area.
    pub resignalled: bool,
    /// Interrupts the session's statement and any wait in it.
    pub kill: Arc<KillSignal>,
    /// Maps each temporary table's database and name to its internal name in the catalog.
    pub temporary_tables: HashMap<(String, String), String>,
    /// The session's own row store, once the session keeps temporary tables in memory.
    pub local_store: Option<Arc<dyn RowStore>>,
    pub unreported: UnreportedChanges,
    /// Statement history for SHOW PROFILES.
    pub profiles: Profiles,
    /// The tables that the session may use while LOCK TABLES is in effect.
    pub locked_tables: Option<Arc<Vec<LockedTable>>>,
    /// The locks that the session holds across instances.
    pub cluster_locks: Arc<SessionClusterLocks>,
}

/// The part of a session's state that belongs to the running statement.
#[derive(Clone, Default)]
pub struct StatementState {
    /// Set by `LAST_INSERT_ID(expr)` during a statement, and reported in its OK packet.
    pub last_insert_id_expr: Option<u64>,
    /// Generator state of each RAND(n) call in the current statement.
    pub rand_states: HashMap<i64, (u32, u32)>,
    /// Rows sent to the client by the current statement.
    pub rows_sent: u64,
    /// Start time of the current statement, in Unix microseconds.
    pub start_micros: i64,
    /// An error raised inside a SQL function. It is reported to the client instead of SQLite's message.
    pub error: Option<SqlError>,
    /// The statement modifies rows in strict mode, so warnings from functions become errors.
    pub strict_dml: bool,
    /// A statement that called the running function or trigger is strict, which overrides IGNORE for invalid values.
    pub has_strict_caller: bool,
    /// The statement has the IGNORE modifier, so ignorable errors become warnings.
    pub ignore_errors: bool,
    /// AUTO_INCREMENT ranges reserved by the statement: table ID, first value and count.
    pub reserved_auto_increment: Vec<(u32, u64, u64)>,
    /// Previous values of user variables, restored if the statement is retried.
    pub variable_undo: UserVariableUndo,
    /// Recorded while the statement may be retried after a conflict.
    pub named_lock_changes: Option<NamedLockChanges>,
    /// Values that the running query reads through a function call instead of as SQLite parameters, whose
    /// number is limited.
    pub bound_values: Arc<Vec<Value>>,
    /// Saved subexpression results of the expression being evaluated, by slot number.
    pub saved_values: HashMap<i64, Value>,
}

impl SessionState {
    /// Returns whether this is a connection of a user's program, and not one of Borealis.
    pub fn is_users_client(&self) -> bool {
        self.kind == SessionKind::Client && !self.is_management
    }
    pub fn new(kind: SessionKind, connection_id: u64, account: Account, instance: &InstanceState) -> Self {
        SessionState {
            kind,
            connection_id,
            user: String::new(),
            client_host: String::new(),
            account: account.name,
            login: None,
            roles: account.default_roles,
            is_management: !kind.runs_user_statements(),
            encryption: None,
            compression: None,
            database: None,
            variables: SessionVariables::new(&instance.variables),
            user_variables: HashMap::new(),
            variable_memory: MemoryReservation::default(),
            last_insert_id: 0,
            rand_seeds: None,
            statement: StatementState::default(),
            row_count: 0,
            found_rows: 0,
            warnings: Vec::new(),
            warning_count: 0,
            previous_warning_counts: (0, 0),
            resignalled: false,
            kill: Arc::default(),
            temporary_tables: HashMap::new(),
            local_store: None,
            profiles: Profiles::default(),
            unreported: UnreportedChanges::default(),
            locked_tables: None,
            cluster_locks: Arc::default(),
        }
    }
    /// Returns `'user'@'host'` as it appears in error messages.
    pub fn account_name_for_errors(&self) -> String {
        match self.login {
            Some(_) => self.account.grantee(),
            None => format!("'{}'@'{}'", self.user, self.client_host),
        }
    }
    /// Returns `CONNECTION_ID()`, which `pseudo_thread_id` replaces.
    pub fn pseudo_thread_id(&self) -> u64 {
        u64::try_from(self.variables.get_int("pseudo_thread_id"))
            .ok()
            .filter(|id| *id > 0)
            .unwrap_or(self.connection_id)
    }
    /// Assigns a system variable and records any resulting warning.
    pub fn set_variable(&mut self, scope: VariableScope, name: &str, to: AssignedValue) -> SqlResult<()> {
        if let Some(warning) = self.variables.set(scope, name, to)? {
            self.add_condition(WarningLevel::Warning, &warning);
        }
        if name.eq_ignore_ascii_case("last_insert_id") {
            self.last_insert_id = self.variables.get(name)?.text().parse().unwrap_or(0);
        }
        let is_first_seed = name.eq_ignore_ascii_case("rand_seed1");
        if is_first_seed || name.eq_ignore_ascii_case("rand_seed2") {
            let seeds = self.rand_seeds.get_or_insert_default();
            let seed = if is_first_seed { &mut seeds.0 } else { &mut seeds.1 };
            *seed = self.variables.get(name)?.text().parse().unwrap_or(0);
        }
        Ok(())
    }
    /// Adds a warning to the current statement.
    pub fn warn(&mut self, level: WarningLevel, code: u16, message: impl Into<String>) {
        self.add_condition(level, &SqlError::new(code, message));
    }
    /// Adds the warnings produced while parsing and planning a statement.
    pub fn add_warnings(&mut self, warnings: &[SqlError]) {
        for warning in warnings {
            self.add_condition(WarningLevel::Warning, warning);
        }
    }
    /// Records an error as a condition at the given level, preserving its SQLSTATE.
    pub fn add_condition(&mut self, level: WarningLevel, error: &SqlError) {
        if level == WarningLevel::Note && !self.variables.is_enabled("sql_notes") {
            return;
        }
        if self.statement.strict_dml
            && level == WarningLevel::Warning
            && matches!(
                error.code,
                ER_CUT_VALUE_GROUP_CONCAT
                    | ER_WARN_DATA_OUT_OF_RANGE
                    | ER_TRUNCATED_WRONG_VALUE
                    | ER_WARN_ALLOWED_PACKET_OVERFLOWED
                    | ER_DIVISION_BY_ZERO
                    | ER_WRONG_VALUE_FOR_TYPE
                    | ER_DATETIME_FUNCTION_OVERFLOW
                    | ER_INVALID_ARGUMENT_FOR_LOGARITHM
                    | ER_INVALID_JSON_VALUE_FOR_CAST
            )
        {
            self.statement.error.get_or_insert_with(|| error.clone());
        }
        self.warning_count += 1;
        if i64::try_from(self.warnings.len())
            .is_ok_and(|kept| kept < self.variables.get_int("max_error_count"))
        {
            self.warnings.push(Warning::from_error(level, error));
        }
    }
    /// Saves the warning and error counts so that the next statement can read them.
    pub fn save_warning_counts(&mut self) {
        let errors = self.warnings.iter().filter(|warning| warning.level == WarningLevel::Error).count();
        self.previous_warning_counts = (self.warning_count, errors as u64);
    }
    /// Makes an error the outcome of the running statement.
    pub fn record_error(&mut self, error: &SqlError) {
        if !std::mem::take(&mut self.resignalled) {
            self.clear_warnings();
        }
        self.add_condition(WarningLevel::Error, error);
        self.row_count = -1;
    }
    pub fn clear_warnings(&mut self) {
        self.warnings.clear();
        (self.warning_count, self.resignalled) = (0, false);
    }
}

/// Handles to the session and instance state, captured by SQL functions and virtual tables.
#[derive(Clone)]
pub struct SessionContext {
    pub session: Arc<Mutex<SessionState>>,
    pub instance: Arc<InstanceState>,
}

impl SessionContext {
    /// Returns the version under which stored program plans may be shared between sessions, or `None` if this
    /// session has temporary or locked tables. A plan depends on the catalog, and on whether the time zone is named.
    pub fn plan_cache_version(&self, catalog: u64) -> Option<u64> {
        let session = self.session.lock();
        let version = catalog << 1 | u64::from(session.variables.zone().is_named());
        (session.temporary_tables.is_empty() && session.locked_tables.is_none()).then_some(version)
    }
}

impl LockingSession for SessionContext {
    fn coordination(&self) -> &CoordinationState {
        &self.instance.coordination
    }
    fn wait_limits(&self) -> LockWaitLimits {
        let session = self.session.lock();
        let wait = Duration::from_secs(session.variables.get_int("lock_wait_timeout").unsigned_abs());
        LockWaitLimits {
            deadline: runtime::now() + wait,
            killed: session.kill.flag(),
            connection: session.connection_id,
        }
    }
    fn cluster_locks(&self) -> Arc<SessionClusterLocks> {
        self.session.lock().cluster_locks.clone()
    }
}

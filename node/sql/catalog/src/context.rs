//! What statements, functions and computed tables may know of the session they run in, and of the instance
//! around it.
//!
//! One thread at a time runs a session, so the lock around [`SessionState`] is never waited for; it is there
//! because SQLite's functions must be `Send`.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use node_locks::large::Held;
use node_locks::{Condvar, Mutex};
use node_sql_types::error::{Given, SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::accounts::{Account, Usage, Who};
use crate::administrator::Administrator;
use crate::again::Before;
use crate::door::{Door, Forwarder, Origin};
use crate::faults::Fault;
use crate::fulltext::RowCounts;
use crate::named_locks::NamedLocks;
use crate::performance::Performance;
use crate::plan::{LockedTable, Scope};
use crate::profiling::Profiles;
use crate::salted::Logins;
use crate::statistics::AllStatistics;
use crate::status::Counters;
use crate::table_locks::TableLocks;
use crate::variables::{GlobalVariables, SetTo, Variables};
use crate::xa::Xid;

/// A connection, as SHOW PROCESSLIST has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessInfo {
    /// The connection's number.
    pub id: u64,
    /// User name.
    pub user: String,
    /// `host:port` of the client.
    pub host: String,
    /// Default database.
    pub database: Option<String>,
    /// `Query`, `Sleep`, …
    pub command: String,
    /// Seconds in that state.
    pub seconds: u64,
    /// The statement.
    pub info: Option<String>,
    /// Whether it speaks TLS.
    pub encrypted: bool,
}

/// A row of `information_schema.replica_host_status`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReplicaHostStatus {
    /// The instance's name.
    pub server_id: String,
    /// `MASTER_SESSION_ID` for writers, an identifier otherwise.
    pub session_id: String,
    /// When it was last heard of: microseconds since 1970.
    pub last_update_micros: i64,
    /// Replica lag in milliseconds.
    pub replica_lag_ms: f64,
    /// CPU use in percent.
    pub cpu: f64,
    /// The lowest position it has read.
    pub highest_lsn_received: u64,
}

/// What the process around the sessions provides. All methods may be called from any thread.
pub trait Host: Send + Sync + 'static {
    /// This instance's name (`@@aurora_server_id`).
    fn server_id(&self) -> String;
    /// True in multi-master mode.
    fn multi_master(&self) -> bool;
    /// Names this instance's time as a writer: no other one, before or after, has the same number.
    fn reign(&self) -> u64;
    /// Whether an instance is still the writer that it was under that number.
    fn reigns(&self, server_id: &str, reign: u64) -> bool;
    /// Whether every instance of the cluster reads this form of what is stored ([`crate::forms`]).
    fn all_read(&self, form: u8) -> bool;
    /// Every connection.
    fn processes(&self) -> Vec<ProcessInfo>;
    /// Every instance of the cluster.
    fn replicas(&self) -> Vec<ReplicaHostStatus>;
    /// Kills a query or a connection; false if there is no such connection.
    fn kill(&self, id: u64, connection: bool) -> bool;
    /// Brings about a fault of this instance, or of storage nodes as it meets them.
    fn fail(&self, fault: &Fault) -> SqlResult<()>;
    /// How many storage nodes the volume has; each is one disk of ALTER SYSTEM SIMULATE.
    fn storage_nodes(&self) -> u64;
    /// SHOW GLOBAL STATUS, beyond what sessions count: `(name, value)`.
    fn status(&self) -> Vec<(String, String)>;
    /// A way to the writer.
    fn forwarder(&self, door: &Door) -> SqlResult<Box<dyn Forwarder>>;
}

/// What is the same for all sessions of an instance.
pub struct Instance {
    /// The process around.
    pub host: Arc<dyn Host>,
    /// Global variables.
    pub variables: Arc<GlobalVariables>,
    /// Whom the cluster's configuration names: may do everything.
    pub administrator: Arc<Administrator>,
    /// What it counts of its sessions.
    pub counters: Counters,
    /// Passwords that have been seen.
    pub logins: Logins,
    /// Tables that are still to be stored anew, while this instance writes.
    pub outdated_tables: AtomicUsize,
    /// Numbers of the tables that sessions are at a long change of.
    pub changing: Mutex<HashSet<u32>>,
    /// Databases and names of the tables that sessions fill.
    pub filling: Mutex<HashSet<(String, String)>>,
    pub locks: NamedLocks,
    pub tables: TableLocks,
    pub row_counts: RowCounts,
    pub statistics: AllStatistics,
    /// Replicas' sessions that this instance writes for, by the connection that they use.
    pub forwarded: Mutex<HashMap<u64, Origin>>,
    /// Of XA transactions that sessions work on.
    pub branches: Mutex<HashSet<Xid>>,
    pub performance: Performance,
    /// What accounts have used of what they may.
    pub usage: Usage,
}

impl Instance {
    /// With these variables.
    pub fn new(host: Arc<dyn Host>, variables: GlobalVariables, administrator: Account) -> Self {
        let measures = variables.get("performance_schema").is_ok_and(|on| on == Value::Int(1));
        Self {
            host,
            performance: Performance::new(measures),
            usage: Usage::default(),
            variables: Arc::new(variables),
            administrator: Arc::new(Administrator::new(administrator)),
            counters: Counters::default(),
            logins: Logins::default(),
            outdated_tables: AtomicUsize::default(),
            changing: Mutex::default(),
            filling: Mutex::default(),
            locks: NamedLocks::default(),
            tables: TableLocks::default(),
            row_counts: RowCounts::default(),
            statistics: AllStatistics::default(),
            forwarded: Mutex::default(),
            branches: Mutex::default(),
        }
    }
}

/// SHOW WARNINGS' levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Note.
    Note,
    /// Warning.
    Warning,
    /// Error.
    Error,
}

/// A row of SHOW WARNINGS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// How bad.
    pub level: Level,
    /// MySQL's number.
    pub code: u16,
    /// SQLSTATE.
    pub sqlstate: Cow<'static, str>,
    /// Its text.
    pub message: String,
    pub given: Given,
}

impl Warning {
    /// Of an error.
    pub fn of(level: Level, error: &SqlError) -> Self {
        let SqlError { code, sqlstate, message, given, then: _ } = error.clone();
        Self { level, code, sqlstate, message, given }
    }
}

/// Whether the statement under way is to end: set from other threads.
#[derive(Debug, Default)]
pub struct Kill {
    flag: Arc<AtomicBool>,
    turn: Mutex<()>,
    changed: Condvar,
}

impl Kill {
    /// The flag, for the store.
    pub fn flag(&self) -> Arc<AtomicBool> {
        self.flag.clone()
    }
    /// The statement is to end.
    pub fn set(&self) {
        self.flag.store(true, Ordering::SeqCst);
        let _turn = self.turn.lock();
        self.changed.notify_all();
    }
    /// Whether the statement is to end. Cheap enough for each iteration of a loop.
    pub fn is_set(&self) -> bool {
        self.flag.load(Ordering::Relaxed)
    }
    /// Fails with 1317 if the statement is to end.
    pub fn check(&self) -> SqlResult<()> {
        if self.is_set() { Err(SqlError::interrupted()) } else { Ok(()) }
    }
    /// A new command begins.
    pub fn clear(&self) {
        self.flag.store(false, Ordering::SeqCst);
    }
    /// Waits that long; true if the statement was killed meanwhile.
    pub fn wait(&self, length: Duration) -> bool {
        let end = Instant::now() + length;
        let (mut turn, mut over) = (self.turn.lock(), false);
        while !over && !self.flag.load(Ordering::SeqCst) {
            (turn, over) = self.changed.wait_until(turn, end);
        }
        self.flag.load(Ordering::SeqCst)
    }
    /// Waits until the statement is killed, or until it is over, which [`Kill::over`] says; true if it was killed.
    pub fn wait_unless(&self, over: &AtomicBool) -> bool {
        let mut turn = self.turn.lock();
        while !over.load(Ordering::SeqCst) && !self.flag.load(Ordering::SeqCst) {
            turn = self.changed.wait(turn);
        }
        !over.load(Ordering::SeqCst)
    }
    /// See [`Kill::wait_unless`].
    pub fn over(&self, over: &AtomicBool) {
        over.store(true, Ordering::SeqCst);
        let _turn = self.turn.lock();
        self.changed.notify_all();
    }
}

/// What a session's statements and functions see and change.
#[derive(Clone)]
pub struct SessionState {
    /// CONNECTION_ID().
    pub connection_id: u64,
    /// User name.
    pub user: String,
    /// The client's host.
    pub client_host: String,
    /// CURRENT_USER(): the account that logged in, or the definer of the program that is running.
    pub account: Who,
    /// While `account` is a definer: the account that logged in.
    pub login: Option<Who>,
    /// CURRENT_ROLE().
    pub roles: Vec<Who>,
    /// TLS version and cipher suite.
    pub encryption: Option<(String, String)>,
    /// What the client and the server compress by.
    pub compression: Option<&'static str>,
    /// DATABASE().
    pub database: Option<String>,
    /// System variables of the session.
    pub variables: Variables,
    /// `@name`, by lower-case name.
    pub user_variables: HashMap<String, Value>,
    /// Memory for large ones.
    pub large_variables: Held,
    /// Those of them that are decimals, which are texts there.
    pub decimal_variables: HashSet<String>,
    /// LAST_INSERT_ID(): the first value generated by the last INSERT, or what `LAST_INSERT_ID(expr)` set.
    pub last_insert_id: u64,
    /// Set by `LAST_INSERT_ID(expr)` during a statement; goes into its OK.
    pub last_insert_id_expr: Option<u64>,
    /// RAND(n): where each call in the statement is in its sequence.
    pub random: HashMap<i64, (u32, u32)>,
    /// ROW_COUNT().
    pub row_count: i64,
    /// FOUND_ROWS().
    pub found_rows: u64,
    /// Rows that the client has got from the statement.
    pub rows_sent: u64,
    /// When the statement began: microseconds since 1970 (UTC).
    pub statement_micros: i64,
    /// SHOW WARNINGS: of the last statement that had any.
    pub warnings: Vec<Warning>,
    /// How many warnings there were, kept or not.
    pub warning_count: u64,
    /// `@@warning_count` and `@@error_count`: of the statement before.
    pub counted: (u64, u64),
    /// RESIGNAL has raised another condition: the error stands beside those before it.
    pub resignalled: bool,
    /// Ends what the session waits for.
    pub kill: Arc<Kill>,
    /// An error raised in a function during the statement: what the client gets instead of SQLite's words.
    pub error: Option<SqlError>,
    /// The statement changes rows in strict mode: what would be a warning of a function fails it.
    pub strict_change: bool,
    /// The statement says IGNORE: errors that it may pass over are warnings.
    pub ignores: bool,
    /// The AUTO_INCREMENT values that the statement has reserved: of a table, from the first one so many.
    pub reserved: Vec<(u32, u64, u64)>,
    /// User variables as they were before what is under way.
    pub before: Before,
    /// The values of the query under way that are no parameters of SQLite's.
    pub bound: Arc<Vec<Value>>,
    /// Temporary tables by database and name: what the catalog calls them.
    pub temporary: HashMap<(String, String), String>,
    /// Parts of the expression under way, by their numbers.
    pub kept: Vec<Value>,
    /// SHOW PROFILES.
    pub profiles: Profiles,
    /// LOCK TABLES: what the session may use.
    pub locked: Option<Arc<Vec<LockedTable>>>,
}

impl SessionState {
    /// `'user'@'host'`, as errors name it.
    pub fn who(&self) -> String {
        match self.login {
            Some(_) => self.account.grantee(),
            None => format!("'{}'@'{}'", self.user, self.client_host),
        }
    }
    /// SET of a system variable.
    pub fn set_variable(&mut self, scope: Scope, name: &str, to: SetTo) -> SqlResult<()> {
        if let Some(warning) = self.variables.set(scope, name, to)? {
            self.note(Level::Warning, &warning);
        }
        if name.eq_ignore_ascii_case("last_insert_id") {
            self.last_insert_id = self.variables.get(name)?.text().parse().unwrap_or(0);
        }
        Ok(())
    }
    /// Adds a warning to the statement's.
    pub fn warn(&mut self, level: Level, code: u16, message: impl Into<String>) {
        self.note(level, &SqlError::new(code, message));
    }
    /// What the text of a statement is warned of.
    pub fn note_all(&mut self, warnings: &[SqlError]) {
        for warning in warnings {
            // What is already so is no reason to worry.
            self.note(if warning.code == 3084 { Level::Note } else { Level::Warning }, warning);
        }
    }
    /// The same of an error that may have an SQLSTATE of its own.
    pub fn note(&mut self, level: Level, error: &SqlError) {
        if level == Level::Note && !self.variables.is_on("sql_notes") {
            return;
        }
        if self.strict_change
            && level == Level::Warning
            && matches!(error.code, 1260 | 1264 | 1292 | 1301 | 1365 | 1411 | 1441 | 3020)
        {
            self.error.get_or_insert_with(|| error.clone());
        }
        self.warning_count += 1;
        if i64::try_from(self.warnings.len())
            .is_ok_and(|kept| kept < self.variables.number("max_error_count"))
        {
            self.warnings.push(Warning::of(level, error));
        }
    }
    /// Another statement begins, which may ask how many there were.
    pub fn count_warnings(&mut self) {
        let errors = self.warnings.iter().filter(|warning| warning.level == Level::Error).count();
        self.counted = (self.warning_count, errors as u64);
    }
    pub fn forget_warnings(&mut self) {
        self.warnings.clear();
        (self.warning_count, self.resignalled) = (0, false);
    }
}

/// A session's state together with its instance: what functions and computed tables capture.
#[derive(Clone)]
pub struct Context {
    /// The session.
    pub session: Arc<Mutex<SessionState>>,
    /// The instance.
    pub instance: Arc<Instance>,
}

impl Context {
    /// What the plans of stored programs hold for, which sessions share: nothing if temporary tables may be in them.
    pub fn shared_version(&self, catalog: u64) -> Option<u64> {
        let session = self.session.lock();
        (session.temporary.is_empty() && session.locked.is_none()).then_some(catalog)
    }
}

//! The one session through which a test reads, saves and resets the databases. It follows the writer through failovers.
//!
//! Invariant: once the session has an owner, a statement runs only while it holds the tests' lock and the journal names
//! that owner.

use std::time::{Duration, Instant};

use mysql::Conn;
use node_error_codes::{ER_GET_ERRNO, ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT, ER_TABLE_DEF_CHANGED};
use node_locks::Mutex;
use node_setup::sql::{SqlError, execute, query, query_row, quote_text};

use super::journal;
use crate::links::{READY_TIMEOUT, is_replica};
use crate::{Cluster, Interruption, TestError};

const RETRY_DELAY: Duration = Duration::from_millis(20);
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(200);
/// The errors after which the same session tries again, and so keeps its lock.
const RETRIED_IN_SESSION: [u16; 4] =
    [ER_GET_ERRNO, ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT, ER_TABLE_DEF_CHANGED];
const NOT_OWNER: SqlError =
    SqlError::UnexpectedResult("no journal of this test, so another command has removed its saved data");

/// Opens a session on one instance or endpoint.
pub(super) type Connector<'a> = Box<dyn Fn() -> Result<Conn, SqlError> + Sync + 'a>;

#[derive(Default)]
struct SessionState {
    connection: Option<Conn>,
    /// The position of the next connector to try.
    next: usize,
    owner: Option<String>,
}

pub(super) struct WriterSession<'a> {
    connectors: Vec<Connector<'a>>,
    state: Mutex<SessionState>,
    pub(super) interruption: Mutex<Interruption>,
    /// Selects the application's connections in the process list.
    clients: Mutex<String>,
}

impl<'a> WriterSession<'a> {
    pub(super) fn new(connectors: Vec<Connector<'a>>, interruption: &Interruption) -> Self {
        let (interruption, clients) = (Mutex::new(interruption.clone()), Mutex::new("FALSE".to_owned()));
        Self { connectors, state: Mutex::default(), interruption, clients }
    }

    pub(super) fn of_cluster(cluster: &'a dyn Cluster, interruption: &Interruption) -> Self {
        let connector = |name: &'a String| Box::new(move || cluster.connect(name)) as Connector<'a>;
        Self::new(cluster.instances().iter().map(connector).collect(), interruption)
    }

    pub(super) fn set_owner(&self, owner: Option<&str>) {
        let mut state = self.state.lock();
        state.owner = owner.map(str::to_owned);
    }

    pub(super) fn set_clients(&self, databases: &[String], user: Option<&str>) {
        let names = Vec::from_iter(databases.iter().map(|name| quote_text(name))).join(", ");
        let user = user.map(|user| format!(" AND user = {}", quote_text(user))).unwrap_or_default();
        *self.clients.lock() =
            if names.is_empty() { "FALSE".into() } else { format!("db IN ({names}){user}") };
    }

    fn connect(&self, state: &mut SessionState) -> Result<Conn, SqlError> {
        let mut failure = SqlError::Connection("no instance is a writer".into());
        for _ in &self.connectors {
            state.next = (state.next + 1) % self.connectors.len();
            let connected = self.connectors[state.next]().and_then(|mut it| Ok((is_replica(&mut it)?, it)));
            match connected {
                Ok((false, connection)) => return prepare(connection, state.owner.as_deref()),
                Ok((true, _)) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    pub(super) fn run_once<T>(&self, work: impl Fn(&mut Conn) -> Result<T, SqlError>) -> Result<T, SqlError> {
        let mut state = self.state.lock();
        let mut connection = state.connection.take().map_or_else(|| self.connect(&mut state), Ok)?;
        let result = work(&mut connection);
        let is_usable = match &result {
            Ok(_) => true,
            Err(error @ SqlError::Server { code, .. }) => {
                (!error.is_transient() || RETRIED_IN_SESSION.contains(code))
                    && execute(&mut connection, "ROLLBACK").is_ok()
            }
            Err(_) => false,
        };
        state.connection = is_usable.then_some(connection);
        result
    }

    /// Repeats `work` through failovers, conflicts and a full disk.
    pub(super) fn run<T>(&self, work: impl Fn(&mut Conn) -> Result<T, SqlError>) -> Result<T, TestError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            match self.run_once(&work) {
                Err(error) if !error.is_transient() || Instant::now() >= deadline => return Err(error.into()),
                // The server has left a transaction open.
                Err(SqlError::Server { code: ER_LOCK_WAIT_TIMEOUT, .. }) => self.close_clients(),
                Err(_) => {}
                Ok(result) => return Ok(result),
            }
            self.pause(RETRY_DELAY)?;
        }
    }

    pub(super) fn pause(&self, time: Duration) -> Result<(), TestError> {
        let interruption = self.interruption.lock().clone();
        interruption.pause(time)
    }

    pub(super) fn execute(&self, statement: &str) -> Result<(), TestError> {
        self.run(|session| execute(session, statement))
    }

    /// Runs the statement that removes the journal. A repetition that finds no journal of this test has succeeded.
    pub(super) fn disown(&self, statement: &str) -> Result<(), TestError> {
        match self.execute(statement) {
            Err(TestError::Sql(error)) if error == NOT_OWNER => Ok(()),
            result => result,
        }
    }

    /// Takes the lock again soon after a failover, so that another command cannot take this test for a killed one.
    pub(super) fn keep_alive(&self, stop: &Interruption) {
        let demoted = || SqlError::Connection("the instance has become a replica".into());
        while stop.pause(KEEPALIVE_INTERVAL).is_ok() {
            _ = self.run_once(|session| if is_replica(session)? { Err(demoted()) } else { Ok(()) });
        }
    }

    /// Closes the application's connections on every instance that can be reached.
    pub(super) fn close_clients(&self) {
        self.close_clients_where("TRUE");
    }

    /// Closes only the connections whose transactions could still commit.
    pub(super) fn close_transactions(&self) {
        self.close_clients_where("id IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx)");
    }

    fn close_clients_where(&self, condition: &str) {
        let clients = self.clients.lock().clone();
        let select = format!("SELECT id FROM information_schema.processlist WHERE {clients} AND {condition}");
        // This session must not look like one of the application's.
        _ = self.run_once(|session| execute(session, "USE information_schema"));
        for mut session in self.connectors.iter().filter_map(|connect| connect().ok()) {
            for [id] in query(&mut session, &select).unwrap_or_default() {
                _ = execute(&mut session, &format!("KILL {id}"));
            }
        }
    }
}

fn prepare(mut session: Conn, owner: Option<&str>) -> Result<Conn, SqlError> {
    execute(&mut session, "SET lock_wait_timeout = 2, innodb_lock_wait_timeout = 2, foreign_key_checks = 0")?;
    match execute(&mut session, "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'") {
        Err(error) if error.is_transient() => return Err(error),
        // A single-master cluster needs no such setting.
        Ok(()) | Err(_) => {}
    }
    let Some(owner) = owner else { return Ok(session) };
    let [has_lock] = query_row(&mut session, &format!("SELECT GET_LOCK('{}', 1)", journal::LOCK))?;
    if journal::read(&mut session)?.is_none_or(|journal| journal.owner != owner) {
        return Err(NOT_OWNER);
    }
    if has_lock == "1" {
        Ok(session)
    } else {
        Err(SqlError::Connection("another command holds the tests' lock".into()))
    }
}

//! Client connections that behave like an application's: they reconnect after a failure, to the next instance
//! if there are several.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use mysql::prelude::{FromRow, Queryable};
use mysql::{Conn, OptsBuilder};
use node_error_codes::{
    ER_DUP_ENTRY, ER_GET_ERRNO, ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT, ER_OPTION_PREVENTS_STATEMENT,
    ER_QUERY_TIMEOUT,
};

use super::cluster::{ClusterEndpoints, Endpoint};
use super::context::RunContext;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the response to a statement.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(6);
/// How long to wait for a statement that reads or copies a whole table, which is large after a long run.
pub(crate) const TABLE_SCAN_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a statement waits for a row lock before it fails with error 1205.
const LOCK_WAIT_SECONDS: u32 = 3;
/// Delay after a failed connection attempt.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);

/// MySQL error codes that guarantee that the transaction was not applied: conflict or deadlock, lock wait
/// timeout, read-only instance, duplicate key, and no storage quorum before the commit was attempted.
const NOT_APPLIED_ERRORS: [u16; 5] =
    [ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT, ER_OPTION_PREVENTS_STATEMENT, ER_DUP_ENTRY, ER_GET_ERRNO];

/// Why a statement failed.
#[derive(Debug)]
pub(crate) enum StatementError {
    /// The server returned this error code.
    Refused(u16),
    /// The connection failed or timed out without a response.
    ConnectionLost,
}

impl StatementError {
    /// Returns the outcome of a transaction whose COMMIT, or only statement, failed with this error.
    pub(crate) fn commit_outcome(&self) -> ClientOutcome {
        match self {
            StatementError::Refused(code) if NOT_APPLIED_ERRORS.contains(code) => ClientOutcome::Refused,
            StatementError::Refused(_) | StatementError::ConnectionLost => ClientOutcome::Unknown,
        }
    }
}

/// An open connection.
pub(crate) struct ClientConnection<'a> {
    conn: Conn,
    context: &'a RunContext,
    pub(crate) number: u64,
    /// Index of the connected instance.
    pub(crate) instance: usize,
    /// Whether the instance was a replica when the connection was opened, so that its reads may be stale. After a
    /// switchover, the cluster endpoint can still route to the old writer.
    pub(crate) is_replica: bool,
    /// The session's current value of `innodb_snapshot_isolation`.
    snapshot_isolation: bool,
    /// Whether the session's isolation level is SERIALIZABLE.
    serializable: bool,
    /// The connection has failed and must be replaced.
    broken: bool,
}

impl ClientConnection<'_> {
    fn classify_result<T>(&mut self, result: mysql::Result<T>) -> Result<T, StatementError> {
        result.map_err(|error| match error {
            mysql::Error::MySqlError(error) => {
                if !NOT_APPLIED_ERRORS.contains(&error.code) && error.code != ER_QUERY_TIMEOUT {
                    self.context.record_unexpected_error(error.code, &error.message);
                }
                StatementError::Refused(error.code)
            }
            _ => {
                self.broken = true;
                StatementError::ConnectionLost
            }
        })
    }

    /// Gives access to the driver, for a caller that judges the server's errors itself.
    pub(crate) fn with_driver<T>(
        &mut self,
        statements: impl FnOnce(&mut Conn) -> mysql::Result<T>,
    ) -> mysql::Result<T> {
        // After a timeout, the next response could belong to the previous statement.
        if self.broken {
            return Err(std::io::Error::from(std::io::ErrorKind::NotConnected).into());
        }
        let result = statements(&mut self.conn);
        self.broken |= !matches!(result, Ok(_) | Err(mysql::Error::MySqlError(_)));
        result
    }

    /// Runs a statement and returns the number of affected rows.
    pub(crate) fn run(&mut self, statement: &str) -> Result<u64, StatementError> {
        let result = self.with_driver(|conn| conn.query_drop(statement));
        self.classify_result(result).map(|()| self.conn.affected_rows())
    }

    /// Runs a statement that is expected to fail, and returns whether it has succeeded.
    pub(crate) fn accepts(&mut self, statement: &str) -> bool {
        let result = self.with_driver(|conn| conn.query_drop(statement));
        !matches!(result, Err(mysql::Error::MySqlError(_))) && self.classify_result(result).is_ok()
    }

    /// Runs COMMIT, or a write in autocommit mode, and returns the outcome of the transaction.
    pub(crate) fn commit_with(&mut self, statement: &str) -> ClientOutcome {
        self.run(statement).map_or_else(|failed| failed.commit_outcome(), |_| ClientOutcome::Committed)
    }

    /// Returns the insert ID in the response to the last statement.
    pub(crate) fn last_insert_id(&self) -> u64 {
        self.conn.last_insert_id()
    }

    pub(crate) fn query<T: FromRow>(&mut self, query: &str) -> Result<Vec<T>, StatementError> {
        let result = self.with_driver(|conn| conn.query::<T, _>(query));
        self.classify_result(result)
    }

    /// Sets `innodb_snapshot_isolation` for the following transactions.
    pub(crate) fn set_snapshot_isolation(&mut self, atomic: bool) -> Result<(), StatementError> {
        if self.snapshot_isolation != atomic {
            let value = if atomic { "ON" } else { "OFF" };
            self.run(&format!("SET SESSION innodb_snapshot_isolation = {value}"))?;
            self.snapshot_isolation = atomic;
        }
        Ok(())
    }

    /// Switches the following transactions between SERIALIZABLE and REPEATABLE READ.
    pub(crate) fn set_serializable(&mut self, serializable: bool) -> Result<(), StatementError> {
        if self.serializable != serializable {
            let level = if serializable { "SERIALIZABLE" } else { "REPEATABLE READ" };
            self.run(&format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}"))?;
            self.serializable = serializable;
        }
        Ok(())
    }

    /// Rolls back the open transaction. Marks the connection as broken if that fails.
    pub(crate) fn roll_back(&mut self) {
        if !self.broken && self.run("ROLLBACK").is_err() {
            self.broken = true;
        }
    }
}

/// Maintains one client's connection, and reconnects when necessary.
pub(crate) struct Connector<'a> {
    endpoints: &'a [Endpoint],
    cluster_endpoints: &'a ClusterEndpoints,
    context: &'a RunContext,
    next: usize,
    connection: Option<ClientConnection<'a>>,
    /// Statements that are run on every new connection.
    settings: Vec<String>,
    statement_timeout: Duration,
}

impl<'a> Connector<'a> {
    pub(crate) fn new(
        endpoints: &'a [Endpoint],
        all: &'a ClusterEndpoints,
        context: &'a RunContext,
        first: usize,
    ) -> Connector<'a> {
        let settings = vec![format!("SET SESSION innodb_lock_wait_timeout = {LOCK_WAIT_SECONDS}")];
        Connector {
            endpoints,
            cluster_endpoints: all,
            context,
            next: first,
            connection: None,
            settings,
            statement_timeout: STATEMENT_TIMEOUT,
        }
    }

    pub(crate) fn with_statement_timeout(mut self, timeout: Duration) -> Connector<'a> {
        self.statement_timeout = timeout;
        self
    }

    pub(crate) fn with_setting(mut self, setting: &str) -> Connector<'a> {
        self.settings.push(setting.to_owned());
        self
    }

    /// Returns the open connection or opens a new one. If that fails, it waits briefly and returns `None`.
    pub(crate) fn connection(&mut self) -> Option<&mut ClientConnection<'a>> {
        if self.connection.as_ref().is_none_or(|link| link.broken) {
            self.connection = None;
            self.connection = self.connect();
            if self.connection.is_none() {
                self.next += 1;
                self.context.wait(RECONNECT_DELAY);
            }
        }
        self.connection.as_mut()
    }

    /// Closes the connection. The next connection is opened to the next instance, if there are several.
    pub(crate) fn switch_endpoint(&mut self) {
        self.connection = None;
        self.next += 1;
    }

    /// Makes the next connection go to this endpoint. Closes a connection to another one.
    pub(crate) fn select_endpoint(&mut self, number: usize) {
        if number % self.endpoints.len() != self.next % self.endpoints.len() {
            (self.connection, self.next) = (None, number);
        }
    }

    fn connect(&self) -> Option<ClientConnection<'a>> {
        let endpoint = &self.endpoints[self.next % self.endpoints.len()];
        let conn = open_with_timeout(self.cluster_endpoints, endpoint, self.statement_timeout).ok()?;
        let (number, context) = (self.context.next_connection(), self.context);
        let mut link = ClientConnection {
            conn,
            context,
            number,
            instance: 0,
            is_replica: false,
            snapshot_isolation: false,
            serializable: false,
            broken: false,
        };
        let name: String;
        (name, link.is_replica) = link.query("SELECT @@aurora_server_id, @@innodb_read_only").ok()?.pop()?;
        link.instance =
            self.cluster_endpoints.instances.iter().position(|(instance, _)| *instance == name)?;
        for setting in &self.settings {
            link.run(setting).ok()?;
        }
        Some(link)
    }
}

/// Opens a connection with the cluster's credentials.
pub(crate) fn open(endpoints: &ClusterEndpoints, endpoint: &Endpoint) -> mysql::Result<Conn> {
    open_with_timeout(endpoints, endpoint, STATEMENT_TIMEOUT)
}

/// Opens a connection that waits up to `timeout` for each response.
pub(crate) fn open_with_timeout(
    endpoints: &ClusterEndpoints,
    endpoint: &Endpoint,
    timeout: Duration,
) -> mysql::Result<Conn> {
    let options = OptsBuilder::new()
        .ip_or_hostname(Some(endpoint.host.clone()))
        .tcp_port(endpoint.port)
        .prefer_socket(false)
        .user(Some(endpoints.user.clone()))
        .pass(Some(endpoints.password.clone()))
        .db_name(Some(endpoints.database.clone()))
        .tcp_connect_timeout(Some(CONNECT_TIMEOUT))
        .read_timeout(Some(timeout))
        .write_timeout(Some(STATEMENT_TIMEOUT));
    Conn::new(options)
}

//! The MySQL client of the `watch` command.

use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use mysql::Conn;
use mysql::prelude::Queryable;

use super::endpoints::LocalEndpoint;
use crate::setup::connection::Credentials;
use crate::setup::sql::SqlError;

/// How long to wait for the response to a write before reconnecting.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the statements that create, read and drop the table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(20);

/// An open connection, and the instance at its other end.
pub(super) struct InstanceSession {
    connection: Conn,
    instance: String,
}

/// A failed connection attempt or statement, as the user sees it.
#[derive(Debug, thiserror::Error)]
#[error("{server}: {message}")]
pub(crate) struct ClientError {
    /// The instance, or the endpoint if no instance has responded.
    server: String,
    message: String,
    pub(super) is_missing_table: bool,
}

impl ClientError {
    /// Describes `error`. `network_message` describes the error if it is not a response from the server.
    fn new(server: &str, error: impl Into<SqlError>, network_message: &str) -> ClientError {
        const NO_SUCH_TABLE: u16 = 1146;
        let (message, is_missing_table) = match error.into() {
            SqlError::Server { code, message } => (format!("error {code}: {message}"), code == NO_SUCH_TABLE),
            _ => (network_message.to_owned(), false),
        };
        ClientError { server: server.to_owned(), message, is_missing_table }
    }
}

/// A MySQL client that moves to the next endpoint after an error.
pub(super) struct WatchClient {
    pub(super) credentials: Credentials,
    pub(super) database: String,
    pub(super) mode: ClusterMode,
    /// The first endpoint is the current one.
    pub(super) endpoints: Vec<LocalEndpoint>,
}

impl WatchClient {
    fn connect(&self, timeout: Duration) -> Result<InstanceSession, ClientError> {
        let endpoint = &self.endpoints[0];
        let connect = || -> Result<InstanceSession, SqlError> {
            let mut connection = endpoint.connect(&self.credentials, Some(&self.database), timeout)?;
            let (instance, autocommit): (String, bool) =
                connection.query_first("SELECT @@aurora_server_id, @@autocommit")?.unwrap_or_default();
            // Without autocommit, the response to an INSERT would not acknowledge a commit.
            if !autocommit {
                connection.query_drop("SET autocommit = 1")?;
            }
            Ok(InstanceSession { connection, instance })
        };
        connect().map_err(|error| ClientError::new(&endpoint.service, error, "cannot connect"))
    }

    /// Inserts a row, and returns the instance that acknowledged the row. Connects first if `session` is empty.
    pub(super) fn insert(
        &mut self,
        session: &mut Option<InstanceSession>,
        table: &str,
        id: u64,
    ) -> Result<String, String> {
        let open = session.take().map_or_else(|| self.connect(WRITE_TIMEOUT), Ok);
        let inserted = open.and_then(|mut open| {
            let sent_at = Instant::now();
            let Err(error) = open.connection.query_drop(format!("INSERT INTO {table} VALUES ({id})")) else {
                return Ok(session.insert(open).instance.clone());
            };
            let timed_out = format!("no response within {} s", WRITE_TIMEOUT.as_secs());
            let message = if sent_at.elapsed() >= WRITE_TIMEOUT { &timed_out } else { "connection lost" };
            Err(ClientError::new(&open.instance, error, message))
        });
        inserted.map_err(|error| {
            self.endpoints.rotate_left(1);
            error.to_string()
        })
    }

    /// Runs `statement` on a new connection, trying each endpoint once. Returns the last error if all fail.
    pub(super) fn run_on_any_writer<T>(
        &mut self,
        statement: impl Fn(&mut Conn) -> mysql::Result<T>,
    ) -> Result<T, ClientError> {
        let mut result = self.run_on_writer(&statement);
        for _ in 1..self.endpoints.len() {
            if result.is_err() {
                self.endpoints.rotate_left(1);
                result = self.run_on_writer(&statement);
            }
        }
        result
    }

    /// Runs `statement` in a session that sees every acknowledged write. A stale read would report rows as lost.
    fn run_on_writer<T>(&self, statement: impl Fn(&mut Conn) -> mysql::Result<T>) -> Result<T, ClientError> {
        let InstanceSession { mut connection, instance } = self.connect(TABLE_TIMEOUT)?;
        let failed = |error: mysql::Error| ClientError::new(&instance, error, "connection lost");
        if self.mode == ClusterMode::MultiMaster {
            connection
                .query_drop("SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'")
                .map_err(failed)?;
        } else if connection.query_first("SELECT @@innodb_read_only").map_err(failed)? != Some(0) {
            let message = "the instance is not the writer".to_owned();
            return Err(ClientError { server: instance, message, is_missing_table: false });
        }
        statement(&mut connection).map_err(failed)
    }
}

//! The MySQL client of the `watch` command.

use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use mysql::Conn;
use mysql::prelude::Queryable;
use node_error_codes::ER_NO_SUCH_TABLE;
use node_setup::sql::{SqlError, execute};

use super::endpoints::LocalEndpoint;
use crate::setup::connection::Credentials;

/// How long to wait for the response to a write before reconnecting.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the statements that create, read and drop the table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(20);

/// An open connection, and the instance at its other end.
pub(super) struct InstanceSession {
    connection: Conn,
    instance: String,
}

pub(super) struct AcknowledgedWrite {
    pub(super) instance: String,
    pub(super) acknowledged_at: Instant,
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
        let (message, is_missing_table) = match error.into() {
            SqlError::Server { code, message } => {
                (format!("error {code}: {message}"), code == ER_NO_SUCH_TABLE)
            }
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
    fn connect(&self, timeout: Duration) -> Result<Conn, ClientError> {
        let endpoint = &self.endpoints[0];
        let connection = endpoint.connect(&self.credentials, Some(&self.database), timeout);
        connection.map_err(|error| ClientError::new(&endpoint.service, error, "cannot connect"))
    }

    /// Inserts a row. Connects first if `session` is empty, and empties it after an error.
    pub(super) fn insert(
        &mut self,
        session: &mut Option<InstanceSession>,
        table: &str,
        id: u64,
    ) -> Result<AcknowledgedWrite, String> {
        self.write(session, &format!("INSERT INTO {table} VALUES ({id})")).map_err(|error| {
            self.endpoints.rotate_left(1);
            error.to_string()
        })
    }

    /// On a new connection, the write is the first round trip, because any earlier one would count toward the gap.
    fn write(
        &self,
        session: &mut Option<InstanceSession>,
        statement: &str,
    ) -> Result<AcknowledgedWrite, ClientError> {
        let (mut connection, instance, settings) = match session.take() {
            Some(open) => (open.connection, Some(open.instance), ""),
            // Without autocommit, the response to an INSERT would not acknowledge a commit.
            None => (self.connect(WRITE_TIMEOUT)?, None, "SET autocommit = 1; "),
        };
        let sent_at = Instant::now();
        let result = execute(&mut connection, &format!("{settings}{statement}"));
        let ended_at = Instant::now();
        let has_responded = !matches!(result, Err(SqlError::Connection(_)));
        let identified =
            instance.or_else(|| has_responded.then(|| read_instance_name(&mut connection).ok())?);
        let instance = identified.clone().unwrap_or_else(|| self.endpoints[0].service.clone());
        if let Err(error) = result {
            let timed_out = format!("no response within {} s", WRITE_TIMEOUT.as_secs());
            let message = if ended_at - sent_at >= WRITE_TIMEOUT { &timed_out } else { "connection lost" };
            return Err(ClientError::new(&instance, error, message));
        }
        // If the query for the name has failed, its late response could be mistaken for an acknowledgement.
        *session = identified.map(|instance| InstanceSession { connection, instance });
        Ok(AcknowledgedWrite { instance, acknowledged_at: ended_at })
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
        let mut connection = self.connect(TABLE_TIMEOUT)?;
        let instance = read_instance_name(&mut connection)
            .map_err(|error| ClientError::new(&self.endpoints[0].service, error, "cannot connect"))?;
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

fn read_instance_name(connection: &mut Conn) -> mysql::Result<String> {
    connection.query_first("SELECT @@aurora_server_id").map(Option::unwrap_or_default)
}

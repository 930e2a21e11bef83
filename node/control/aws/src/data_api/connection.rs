//! Data API connections to a cluster's writer, and their timeouts.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use mysql::prelude::Queryable;
use mysql::{Conn, DriverError, Error};
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use serde_json::Value;

use crate::error::ApiError;

/// Timeout for one Data API call.
const CALL_TIMEOUT: Duration = Duration::from_secs(45);

/// The driver asks for `utf8mb4_general_ci`, which conflicts with the default collation of tables. A call outside
/// a transaction must commit even if the cluster's parameters turn autocommit off.
const SESSION_SETTINGS: &str = "SET NAMES utf8mb4, autocommit = 1";

/// The credentials and address used to connect to a cluster's writer.
#[derive(Clone)]
pub(super) struct WriterLogin {
    pub(super) cluster: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: String,
    pub(super) password: String,
}

impl WriterLogin {
    pub(super) fn connect(&self, database: Option<&str>) -> Result<Conn, ApiError> {
        // The cluster or the account may require TLS. The certificate is not verified: it may be
        // self-signed, and it does not name the address that the platform reports for the writer.
        ConnectionBuilder::tcp(&self.host, self.port, TlsPolicy::Required)
            .login(&self.user, &self.password)
            .database(database)
            .init_statements(&[SESSION_SETTINGS])
            // JDBC drivers do the same.
            .count_matched_rows()
            .connect()
            .map_err(|error| to_api_error(&error))
    }

    /// Aborts the statement that runs on a connection, using `KILL QUERY`.
    pub(super) fn kill_query(&self, connection: u32) {
        let result = self.connect(None).and_then(|mut control_connection| {
            execute(&mut control_connection, &format!("KILL QUERY {connection}"))
        });
        if let Err(fault) = result {
            tracing::warn!(cluster = self.cluster, %fault, "failed to kill a Data API statement");
        }
    }
}

pub(super) fn execute(connection: &mut Conn, sql: &str) -> Result<(), ApiError> {
    connection.query_drop(sql).map_err(|error| to_api_error(&error))
}

/// Starts a transaction and turns autocommit off. If autocommit stayed on and a deadlock or DDL statement
/// ended the transaction, each later statement would be committed separately.
pub(super) fn begin_transaction(connection: &mut Conn) -> Result<(), ApiError> {
    execute(connection, "SET autocommit = 0")?;
    execute(connection, "START TRANSACTION")
}

/// Converts a server or driver error to a Data API error.
pub(super) fn to_api_error(error: &Error) -> ApiError {
    match error {
        Error::MySqlError(error) => {
            let text = format!("{}; Error code: {}; SQLState: {}", error.message, error.code, error.state);
            ApiError::new("DatabaseErrorException", text)
        }
        Error::DriverError(DriverError::CouldNotConnect(_) | DriverError::ConnectTimeout) => {
            writer_unavailable_error()
        }
        Error::DriverError(error) => ApiError::new("DatabaseErrorException", error.to_string()),
        _ => writer_unavailable_error(),
    }
}

pub(super) fn writer_unavailable_error() -> ApiError {
    ApiError::new("DatabaseUnavailableException", "The writer instance in the DB cluster isn't available")
}

/// Returns whether the connection must be discarded after this error.
pub(super) fn is_connection_unusable(fault: &ApiError) -> bool {
    matches!(fault.code, "DatabaseUnavailableException" | "UnsupportedResultException")
}

/// The time limit of one Data API call.
pub(super) struct CallTimeout(pub(super) Duration);

impl Default for CallTimeout {
    fn default() -> CallTimeout {
        CallTimeout(CALL_TIMEOUT)
    }
}

impl CallTimeout {
    /// Runs `work` on another thread and returns the connection with the result. On timeout the statement is
    /// killed, unless `continue_after_timeout` is set.
    pub(super) fn run(
        &self,
        mut connection: Conn,
        login: WriterLogin,
        continue_after_timeout: bool,
        work: impl FnOnce(&mut Conn, &WriterLogin) -> Result<Value, ApiError> + Send + 'static,
    ) -> Result<(Conn, Result<Value, ApiError>), ApiError> {
        let (id, worker_login) = (connection.connection_id(), login.clone());
        let (sender, done) = mpsc::channel();
        let thread = std::thread::Builder::new().name("aws-data".into()).spawn(move || {
            let result = work(&mut connection, &worker_login);
            // If the caller has already timed out, the send fails and drops the connection, which closes it.
            let _ = sender.send((connection, result));
        });
        let failed = |reason: String| ApiError::new("InternalServerErrorException", reason);
        thread.map_err(|error| failed(error.to_string()))?;
        match done.recv_timeout(self.0) {
            Ok(done) => Ok(done),
            Err(RecvTimeoutError::Disconnected) => {
                Err(failed("The statement failed because of an internal error. See the server log.".into()))
            }
            Err(RecvTimeoutError::Timeout) => {
                if !continue_after_timeout {
                    login.kill_query(id);
                }
                let text = format!("The statement on connection {id} timed out after {} s", self.0.as_secs());
                Err(ApiError::new("StatementTimeoutException", text))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn unreachable_writer_is_reported_as_unavailable() {
        let listened = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let (host, port) = ("127.0.0.1".to_owned(), listened.expect("a port is free").port());
        let login =
            WriterLogin { cluster: "shop".into(), host, port, user: "boss".into(), password: "word".into() };
        assert_eq!(login.connect(None).expect_err("it is closed").code, "DatabaseUnavailableException");
    }
}

//! Connections to a cluster's writer, and how long they may take.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use mysql::consts::CapabilityFlags;
use mysql::prelude::Queryable;
use mysql::{Conn, DriverError, Error, OptsBuilder};
use serde_json::Value;

use crate::fault::Fault;

/// How long the writer may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(10);
/// How long a call may take.
const CALL: Duration = Duration::from_secs(45);

/// Who logs in, and where.
#[derive(Clone)]
pub(super) struct Login {
    pub(super) cluster: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: String,
    pub(super) password: String,
}

impl Login {
    pub(super) fn connect(&self, database: Option<&str>) -> Result<Conn, Fault> {
        let options = OptsBuilder::new()
            .ip_or_hostname(Some(&self.host))
            .tcp_port(self.port)
            .user(Some(&self.user))
            .pass(Some(&self.password))
            .db_name(database)
            .prefer_socket(false)
            // Rows that an UPDATE finds count, as with the drivers of Java.
            .additional_capabilities(CapabilityFlags::CLIENT_FOUND_ROWS)
            .tcp_connect_timeout(Some(CONNECT));
        Conn::new(options).map_err(|error| refused(&error))
    }

    /// Ends what a connection is doing.
    pub(super) fn interrupt(&self, connection: u32) {
        let told =
            self.connect(None).and_then(|mut own| order(&mut own, &format!("KILL QUERY {connection}")));
        if let Err(fault) = told {
            tracing::warn!(cluster = self.cluster, %fault, "a statement cannot be ended");
        }
    }
}

pub(super) fn order(connection: &mut Conn, sql: &str) -> Result<(), Fault> {
    connection.query_drop(sql).map_err(|error| refused(&error))
}

/// Begins a transaction. A deadlock or DDL ends it, and with autocommit each later statement would then commit by itself.
pub(super) fn begin(connection: &mut Conn) -> Result<(), Fault> {
    order(connection, "SET autocommit = 0")?;
    order(connection, "START TRANSACTION")
}

/// What the server or the way to it says, in the words of the API.
pub(super) fn refused(error: &Error) -> Fault {
    match error {
        Error::MySqlError(error) => {
            let text = format!("{}; Error code: {}; SQLState: {}", error.message, error.code, error.state);
            Fault::new("DatabaseErrorException", text)
        }
        Error::DriverError(DriverError::CouldNotConnect(_) | DriverError::ConnectTimeout) => no_writer(),
        Error::DriverError(error) => Fault::new("DatabaseErrorException", error.to_string()),
        _ => no_writer(),
    }
}

pub(super) fn no_writer() -> Fault {
    Fault::new("DatabaseUnavailableException", "The writer instance in the DB cluster isn't available")
}

/// After such an error a connection is of no use.
pub(super) fn is_over(fault: &Fault) -> bool {
    matches!(fault.code, "DatabaseUnavailableException" | "UnsupportedResultException")
}

/// How long a call may take.
pub(super) struct Patience(pub(super) Duration);

impl Default for Patience {
    fn default() -> Patience {
        Patience(CALL)
    }
}

impl Patience {
    /// Gives the connection back with what came of the work. What takes too long is ended, unless it `goes_on`.
    pub(super) fn wait(
        &self,
        mut connection: Conn,
        login: Login,
        goes_on: bool,
        work: impl FnOnce(&mut Conn, &Login) -> Result<Value, Fault> + Send + 'static,
    ) -> Result<(Conn, Result<Value, Fault>), Fault> {
        let (id, of_work) = (connection.connection_id(), login.clone());
        let (sender, done) = mpsc::channel();
        let thread = std::thread::Builder::new().name("aws-data".into()).spawn(move || {
            let came = work(&mut connection, &of_work);
            // If nobody waits any more, the connection ends here.
            let _ = sender.send((connection, came));
        });
        let failed = |why: String| Fault::new("InternalServerErrorException", why);
        thread.map_err(|error| failed(error.to_string()))?;
        match done.recv_timeout(self.0) {
            Ok(done) => Ok(done),
            Err(RecvTimeoutError::Disconnected) => {
                Err(failed("The statement failed: the log says why".into()))
            }
            Err(RecvTimeoutError::Timeout) => {
                if !goes_on {
                    login.interrupt(id);
                }
                let text =
                    format!("The statement of connection {id} has taken more than {} s", self.0.as_secs());
                Err(Fault::new("StatementTimeoutException", text))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_writer_that_does_not_listen_is_unavailable() {
        let listened = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let (host, port) = ("127.0.0.1".to_owned(), listened.expect("a port is free").port());
        let login =
            Login { cluster: "shop".into(), host, port, user: "boss".into(), password: "word".into() };
        assert_eq!(login.connect(None).expect_err("it is closed").code, "DatabaseUnavailableException");
    }
}

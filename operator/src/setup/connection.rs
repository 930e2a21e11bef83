//! Opens administrator sessions on an instance, always with TLS.
//!
//! The sessions go through a relay on the loopback interface. The driver verifies a certificate against the
//! address that it connects to, and the cluster's certificate covers 127.0.0.1 but no pod address. Dropping
//! the relay also ends a blocking call that waits for an instance that has disappeared.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use mysql::Conn;
use node_api::MYSQL_PORT;
use node_api::replication::{SourceConnection, SourceTls};
use node_mysql_client::{CONNECT_TIMEOUT, ConnectionBuilder, INIT_SQL_TASK, TlsPolicy};
use node_setup::sql::{SqlError, execute};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

/// The idle timeout makes the server release the locks of a client that has disappeared.
const SESSION_SETTINGS: &str =
    "SET NAMES utf8mb4, autocommit = 1, wait_timeout = 120, max_execution_time = 0";

/// The contents of a Secret with credentials. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) ca_certificates: Option<String>,
    server_certificate: Option<String>,
}

impl Credentials {
    /// Reads the keys with `value`. Returns `None` if the user name is missing.
    pub(crate) fn read(value: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
        Some(Credentials {
            user: trim_line_break(&value("username")?),
            password: trim_line_break(&value("password").unwrap_or_default()),
            ca_certificates: value("ca.crt"),
            server_certificate: value("tls.crt"),
        })
    }

    /// Returns the CA of the instances' certificate. Without a certificate in the Secret, they generate their own.
    fn server_ca(&self) -> Option<String> {
        self.server_certificate.as_ref().and(self.ca_certificates.clone())
    }

    /// Returns how a replica logs in to the cluster at `host`. A user's certificate may not cover that name.
    pub(crate) fn source_connection(&self, host: String) -> SourceConnection {
        let (user, password, ca) = (self.user.clone(), self.password.clone(), self.server_ca());
        let tls = if ca.is_some() { SourceTls::VerifyCA } else { SourceTls::Required };
        SourceConnection { host, port: MYSQL_PORT, user, password, tls, ca }
    }

    pub(crate) fn certificate_covers_loopback(&self) -> bool {
        let covers = |pem: &str| {
            let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
            let name = ServerName::from(std::net::IpAddr::from(Ipv4Addr::LOCALHOST));
            rustls::client::verify_server_name(&ParsedCertificate::try_from(&certificate).ok()?, &name).ok()
        };
        self.server_certificate.as_deref().and_then(covers).is_some()
    }
}

/// Removes the line break with which a value from a file usually ends, as the instances do.
pub(crate) fn trim_line_break(value: &str) -> String {
    value.trim_end_matches(['\n', '\r']).to_owned()
}

/// Opens sessions on one instance for as long as its relay runs.
#[derive(Clone)]
pub(crate) struct Connector {
    relay: SocketAddr,
    pub(super) credentials: Credentials,
}

impl Connector {
    /// Starts the relay to `instance`. Dropping the handle closes all sessions.
    pub(crate) async fn start(
        instance: SocketAddr,
        credentials: Credentials,
    ) -> Result<(Connector, AbortOnDropHandle<()>), SqlError> {
        let (relay, task) = start_relay(instance, CONNECT_TIMEOUT).await.map_err(connection_error)?;
        Ok((Connector { relay, credentials }, task))
    }

    /// Returns the options for a session of the background task with this name.
    pub(crate) fn builder(&self, task: &str) -> ConnectionBuilder {
        let credentials = &self.credentials;
        let tls = match credentials.server_ca() {
            None => TlsPolicy::Required,
            Some(pem) if credentials.certificate_covers_loopback() => TlsPolicy::VerifyIdentity(Some(pem)),
            Some(pem) => TlsPolicy::VerifyCa(pem),
        };
        ConnectionBuilder::tcp(&self.relay.ip().to_string(), self.relay.port(), tls)
            .login(&credentials.user, &credentials.password)
            .background_task(task)
    }

    /// Opens a session with the server's default SQL mode. This call blocks.
    pub(crate) fn connect_for_script(&self) -> Result<Conn, SqlError> {
        Ok(self.builder("setup").init_statements(&[SESSION_SETTINGS]).connect()?)
    }

    /// Opens such a session for a user's statements.
    pub(super) fn connect_for_init_sql(&self) -> Result<Conn, SqlError> {
        Ok(self.builder(INIT_SQL_TASK).init_statements(&[SESSION_SETTINGS]).connect()?)
    }

    /// Opens a session for statements that the operator writes, whose quoting depends on the SQL mode.
    pub(super) fn connect(&self) -> Result<Conn, SqlError> {
        let mut connection = self.connect_for_script()?;
        execute(&mut connection, "SET sql_mode = ''")?;
        Ok(connection)
    }
}

/// Forwards a free port of the loopback interface to `server`. Dropping the handle closes all connections.
pub(crate) async fn start_relay(
    server: SocketAddr,
    connect_timeout: Duration,
) -> std::io::Result<(SocketAddr, AbortOnDropHandle<()>)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let task = tokio::spawn(async move {
        let mut sessions = JoinSet::new();
        while let Ok((client, _)) = listener.accept().await {
            while sessions.try_join_next().is_some() {}
            sessions.spawn(forward(client, server, connect_timeout));
        }
    });
    Ok((address, AbortOnDropHandle::new(task)))
}

async fn forward(
    mut client: TcpStream,
    server: SocketAddr,
    connect_timeout: Duration,
) -> std::io::Result<()> {
    const BUFFER_BYTES: usize = 64 << 10;
    let mut server = tokio::time::timeout(connect_timeout, TcpStream::connect(server)).await??;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional_with_sizes(&mut client, &mut server, BUFFER_BYTES, BUFFER_BYTES)
        .await
        .map(drop)
}

fn connection_error(error: std::io::Error) -> SqlError {
    SqlError::Connection(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_name_is_verified_if_the_certificate_covers_the_relay() {
        let covers = |name: &str| {
            let issued = crds::certificates::issue("shop", vec![name.to_owned()]).unwrap();
            let value = |key: &str| {
                Some(if key == "tls.crt" { issued.certificate.clone() } else { "a\n".to_owned() })
            };
            let credentials = Credentials::read(value).unwrap();
            assert_eq!(credentials.password, "a");
            credentials.certificate_covers_loopback()
        };
        assert!(covers("127.0.0.1") && !covers("db.example.org"));
    }
}

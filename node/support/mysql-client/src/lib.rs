//! Opens the MySQL connections of Borealis's own clients.
//!
//! Invariants:
//! - Every TCP connection states its [`TlsPolicy`], and never falls back to a weaker one.
//! - Connecting runs no statement except those that the caller asks for.

use std::collections::HashMap;
use std::io::{self, PipeReader, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use mysql::consts::CapabilityFlags;
use mysql::{Conn, OptsBuilder, SslOpts};

/// The timeout for establishing a TCP connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The background task that runs users' init SQL. Unlike the others, it is limited by `auroraDefaults`.
pub const INIT_SQL_TASK: &str = "init-sql";
/// The largest packet of the MySQL protocol. The server enforces its own limit.
const PACKET_BYTES_MAX: usize = 1 << 30;

/// The protection of a TCP connection, named as in MySQL's `--ssl-mode`.
#[derive(Clone, Debug)]
pub enum TlsPolicy {
    /// No encryption. A cluster with `require_secure_transport` refuses such a connection.
    Disabled,
    /// Encryption with any certificate.
    Required,
    /// A public CA or one of these PEM certificates must have issued the server's certificate.
    VerifyCa(String),
    /// Like `VerifyCa`, and the certificate must also cover the host.
    VerifyIdentity(Option<String>),
}

/// The settings of a connection. It has no `Debug`, so that the password cannot be logged.
#[must_use]
pub struct ConnectionBuilder {
    options: OptsBuilder,
    tls: TlsPolicy,
}

impl ConnectionBuilder {
    /// Starts a TCP connection.
    pub fn tcp(host: &str, port: u16, tls: TlsPolicy) -> Self {
        Self { options: OptsBuilder::new().ip_or_hostname(Some(host)).tcp_port(port), tls }
    }

    /// Starts a connection through a Unix socket, which counts as a secure transport.
    pub fn unix_socket(path: &Path) -> Self {
        Self { options: OptsBuilder::new().socket(Some(path.to_string_lossy())), tls: TlsPolicy::Disabled }
    }

    /// Sets the account.
    pub fn login(self, user: &str, password: &str) -> Self {
        Self { options: self.options.user(Some(user)).pass(Some(password)), ..self }
    }

    /// Sets the default database.
    pub fn database(self, database: Option<&str>) -> Self {
        Self { options: self.options.db_name(database), ..self }
    }

    /// Limits each read and each write. By default, they have no limit.
    pub fn io_timeout(self, timeout: Duration) -> Self {
        Self { options: self.options.read_timeout(Some(timeout)).write_timeout(Some(timeout)), ..self }
    }

    /// Sets the statements that run after the login.
    pub fn init_statements(self, statements: &[&str]) -> Self {
        Self { options: self.options.init(statements.to_vec()), ..self }
    }

    /// Makes `UPDATE` report the matched rows instead of the changed rows.
    pub fn count_matched_rows(self) -> Self {
        Self { options: self.options.additional_capabilities(CapabilityFlags::CLIENT_FOUND_ROWS), ..self }
    }

    /// Marks the session as a background task, which does not prevent auto-pause.
    pub fn background_task(self, name: &str) -> Self {
        Self {
            options: self.options.connect_attrs(Some(HashMap::from([("borealis_internal", name)]))),
            ..self
        }
    }

    /// Connects and logs in. This call blocks.
    pub fn connect(self) -> mysql::Result<Conn> {
        let verifying = SslOpts::default();
        let (tls, ca_certificates) = match self.tls {
            TlsPolicy::Disabled => (None, None),
            TlsPolicy::Required => (Some(verifying.with_danger_accept_invalid_certs(true)), None),
            TlsPolicy::VerifyCa(pem) => (Some(verifying.with_danger_skip_domain_validation(true)), Some(pem)),
            TlsPolicy::VerifyIdentity(pem) => (Some(verifying), pem),
        };
        // The driver reads CA certificates only from a path, and a pod has no writable file system.
        let pipe = ca_certificates.map(open_pipe).transpose()?;
        let path = pipe.as_ref().map(|pipe| PathBuf::from(format!("/dev/fd/{}", pipe.as_raw_fd())));
        let options = self.options.ssl_opts(tls.map(|tls| tls.with_root_cert_path(path)));
        // Without these two options, the driver would query @@socket and @@max_allowed_packet.
        let options = options.prefer_socket(false).max_allowed_packet(Some(PACKET_BYTES_MAX));
        Conn::new(options.tcp_connect_timeout(Some(CONNECT_TIMEOUT)))
    }
}

/// Returns a pipe from which `text` can be read.
fn open_pipe(text: String) -> io::Result<PipeReader> {
    /// Every pipe holds at least one page without blocking.
    const PIPE_BYTES_MIN: usize = 4096;
    let (reader, mut writer) = io::pipe()?;
    if text.len() <= PIPE_BYTES_MIN {
        writer.write_all(text.as_bytes())?;
    } else {
        std::thread::Builder::new().spawn(move || writer.write_all(text.as_bytes()))?;
    }
    Ok(reader)
}

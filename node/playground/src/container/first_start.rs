//! Container initialization, which runs after the cluster is ready and before the first client is accepted.
//! On the first start it creates the accounts and the database and runs the scripts. It also prints the log
//! lines that clients wait for.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;

use flate2::read::MultiGzDecoder;
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use node_api::Role;

use super::settings::{ContainerInitSettings, RootPassword};
use super::{ContainerError, INTERNAL_USER, InstanceAddress};
use crate::PlaygroundError;
use crate::control::{self, ControlError, ControlRequest, ControlResponse};
use crate::data_dir::{DataDirError, random_password};
use crate::startup::UnopenedEndpoints;
use crate::status::StatusReport;

/// Interval between checks of whether the supervisor accepts control requests.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Timeout for one readiness request.
const READY_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// Shell functions available to sourced (non-executable) scripts, as in the MySQL image.
const SHELL_PRELUDE: &str = r#"
mysql_note() { echo "$*"; }
mysql_warn() { echo "$*" >&2; }
mysql_error() { echo "$*" >&2; exit 1; }
docker_process_sql() {
  [ "${1:-}" != --dont-use-mysql-root-password ] || shift
  MYSQL_PWD=$MYSQL_ROOT_PASSWORD mysql --user=root "$@"
}
. "$0"
"#;

/// The result of container initialization: the thread that serves the endpoints, or `None` if the cluster
/// stopped before the endpoints opened.
pub(super) type InitResult = Result<Option<JoinHandle<()>>, PlaygroundError>;

/// Initializes the cluster after its processes start and before its endpoints open.
pub(super) struct ContainerInitializer {
    /// The supervisor's control socket.
    pub(super) socket: PathBuf,
    /// Password of the internal account.
    pub(super) password: String,
    pub(super) instances: Vec<InstanceAddress>,
    pub(super) scripts: PathBuf,
    /// A file that exists until initialization is complete.
    pub(super) in_progress_marker: PathBuf,
}

impl ContainerInitializer {
    /// Waits for the cluster, initializes it on the first start, opens the endpoints and sends the result to
    /// `outcome`. Shuts the cluster down on failure.
    pub(super) fn run(
        self,
        first: Option<ContainerInitSettings>,
        pending_endpoints: UnopenedEndpoints,
        outcome: &Sender<InitResult>,
    ) {
        let opened = self.initialize_and_open_endpoints(first, pending_endpoints);
        let failed = opened.is_err();
        // The receiver reads the result only after the cluster has stopped.
        let _ = outcome.send(opened);
        if failed {
            // If the request fails, the supervisor is already exiting.
            let _ = control::send_request(&self.socket, &ControlRequest::Down, SHUTDOWN_TIMEOUT);
        }
    }

    fn initialize_and_open_endpoints(
        &self,
        first: Option<ContainerInitSettings>,
        pending_endpoints: UnopenedEndpoints,
    ) -> InitResult {
        let Some(report) = self.wait_until_ready(&pending_endpoints)? else { return Ok(None) };
        let writer = report.instances.iter().find(|instance| instance.role == Role::Writer);
        let writer = writer.and_then(|writer| self.instances.iter().find(|(name, _)| *name == writer.name));
        let (_, address) = writer.expect("a ready cluster has a writer");
        let login = OptsBuilder::new()
            .ip_or_hostname(Some(address.ip().to_string()))
            .tcp_port(address.port())
            .prefer_socket(false)
            .user(Some(INTERNAL_USER))
            .pass(Some(&self.password));
        let failed = |statement: &str| {
            let statement = statement.to_owned();
            move |source| ContainerError::Statement { statement, source: Box::new(source) }
        };
        let mut session = Conn::new(login).map_err(failed("connect"))?;
        let version: Option<String> =
            session.query_first("SELECT VERSION()").map_err(failed("SELECT VERSION()"))?;
        let version = version.unwrap_or_default();
        if let Some(first) = first {
            log_ready_for_connections(&version, 0);
            let mut run = |statement: String| {
                session.query_drop(&statement).map_err(failed(redact_password(&statement)))
            };
            let password = match &first.root_password {
                RootPassword::Explicit(password) => password.clone(),
                RootPassword::Random => {
                    let password = random_password()?;
                    println!("[Note] [Entrypoint]: GENERATED ROOT PASSWORD: {password}");
                    password
                }
            };
            first.statements(&password).into_iter().try_for_each(&mut run)?;
            for path in scripts(&self.scripts).map_err(DataDirError::io("read", &self.scripts))? {
                let client = ScriptRunner {
                    port: address.port(),
                    password: &password,
                    database: first.database.as_deref(),
                };
                client.run(&path)?;
            }
            first.final_statement().into_iter().try_for_each(&mut run)?;
            std::fs::remove_file(&self.in_progress_marker)
                .map_err(DataDirError::io("remove", &self.in_progress_marker))?;
            println!("[Note] [Entrypoint]: MySQL init process done. Ready for start up.");
        }
        let endpoints = pending_endpoints.open()?;
        log_endpoints(&report);
        let first = report.cluster.map_or(report.instances[0].port, |cluster| cluster.port);
        log_ready_for_connections(&version, first);
        Ok(Some(endpoints))
    }

    /// Waits until all processes are ready. Returns `None` if the cluster stops first.
    fn wait_until_ready(
        &self,
        pending_endpoints: &UnopenedEndpoints,
    ) -> Result<Option<StatusReport>, PlaygroundError> {
        while !pending_endpoints.is_cluster_stopped() {
            match control::send_request(&self.socket, &ControlRequest::WaitUntilReady, READY_REQUEST_TIMEOUT)
            {
                Ok(ControlResponse::Status(report)) => return Ok(Some(*report)),
                Ok(_) => return Ok(None),
                // The supervisor is not listening yet, or did not respond in time.
                Err(ControlError::NotRunning { .. } | ControlError::NoResponse { .. }) => {
                    std::thread::park_timeout(POLL_INTERVAL)
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }
}

/// Returns the statement without its password, for error messages.
fn redact_password(statement: &str) -> &str {
    statement.split(" IDENTIFIED BY ").next().unwrap_or(statement)
}

/// Prints the exact "ready for connections" line of MySQL 8.0. Testcontainers and many scripts wait for its
/// second occurrence.
fn log_ready_for_connections(version: &str, port: u16) {
    eprintln!(
        "[System] [MY-010931] [Server] /usr/sbin/mysqld: ready for connections. Version: '{version}'  socket: ''  port: {port}  MySQL Community Server - GPL."
    );
}

fn log_endpoints(report: &StatusReport) {
    let mut port_descriptions = Vec::new();
    port_descriptions.extend(report.cluster.iter().map(|at| format!("cluster (writer) {}", at.port)));
    port_descriptions.extend(report.reader.iter().map(|at| format!("reader (replicas) {}", at.port)));
    port_descriptions
        .extend(report.instances.iter().map(|instance| format!("{} {}", instance.name, instance.port)));
    eprintln!("[Note] [Borealis] Ports within the container: {}", port_descriptions.join(", "));
    if let Some(console) = &report.console {
        eprintln!("[Note] [Borealis] Web console: {console}");
    }
    eprintln!(
        "[Note] [Borealis] This is Borealis, not MySQL. The next line imitates MySQL for clients that wait for it. Some clients wait for \"X Plugin ready for connections. Bind-address:\", so it is quoted here, although there is no X Plugin."
    );
}

/// Returns the scripts in a directory, sorted by name.
fn scripts(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths: Vec<PathBuf> = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
    paths.sort();
    Ok(paths)
}

/// Runs initialization scripts against the writer.
struct ScriptRunner<'a> {
    port: u16,
    password: &'a str,
    database: Option<&'a str>,
}

impl ScriptRunner<'_> {
    fn run(&self, path: &Path) -> Result<(), ContainerError> {
        let name = path.to_string_lossy();
        let is_supported = [".sql", ".sql.gz", ".sh"].iter().any(|end| name.ends_with(end));
        println!("[Note] [Entrypoint]: {} {name}", if is_supported { "running" } else { "ignoring" });
        if !is_supported {
            return Ok(());
        }
        let done = match path.extension().and_then(|end| end.to_str()) {
            Some("sh") => self.run_shell_script(path),
            Some("gz") => {
                File::open(path).and_then(|packed| self.run_sql_script(MultiGzDecoder::new(packed)))
            }
            _ => File::open(path).and_then(|text| self.run_sql_script(text)),
        };
        match done {
            Ok(None) => Ok(()),
            Ok(Some(failure)) => Err(ContainerError::ScriptFailed { path: path.to_path_buf(), how: failure }),
            Err(source) => Err(ContainerError::ScriptIo { path: path.to_path_buf(), source }),
        }
    }

    fn client_command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("MYSQL_HOST", "127.0.0.1").env("MYSQL_TCP_PORT", self.port.to_string());
        command
    }

    /// Runs SQL through the `mysql` client, which handles DELIMITER and similar commands. Returns the exit
    /// status if the client failed.
    fn run_sql_script(&self, mut text: impl Read) -> io::Result<Option<String>> {
        let mut command = self.client_command("mysql");
        command.args(["--protocol=tcp", "--user=root", "--comments", "--default-character-set=utf8mb4"]);
        command.args(self.database).env("MYSQL_PWD", self.password).stdin(Stdio::piped());
        let mut child = command.spawn()?;
        let mut stdin = child.stdin.take().expect("stdin is piped");
        // A client that stops at an error closes the pipe and prints the error itself.
        let copied = io::copy(&mut text, &mut stdin);
        drop(stdin);
        let status = child.wait()?;
        match copied {
            Err(error) if status.success() => Err(error),
            _ => Ok((!status.success()).then(|| status.to_string())),
        }
    }

    fn run_shell_script(&self, path: &Path) -> io::Result<Option<String>> {
        let executable = std::fs::metadata(path)?.permissions().mode() & 0o111 != 0;
        let mut command = match executable {
            true => self.client_command(&path.to_string_lossy()),
            false => {
                let mut shell = self.client_command("bash");
                shell.arg("-ec").arg(SHELL_PRELUDE).arg(path);
                shell
            }
        };
        let status = command.env("MYSQL_ROOT_PASSWORD", self.password).stdin(Stdio::null()).status()?;
        Ok((!status.success()).then(|| status.to_string()))
    }
}

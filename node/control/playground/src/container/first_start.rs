//! Container initialization, which runs after the cluster is ready and before the first client is accepted.
//! On the first start it creates the accounts and the database and runs the scripts. It also prints the log
//! lines that clients wait for.

use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;
use node_api::Role;
use node_mysql_client::ConnectionBuilder;

use super::settings::{ContainerInitSettings, RootPassword};
use super::socket::ClientSocket;
use super::{ContainerError, INTERNAL_USER, InstanceAddress, health_check, scripts};
use crate::PlaygroundError;
use crate::control::{self, ControlError, ControlRequest, ControlResponse};
use crate::data_dir::{DataDir, DataDirError, random_password};
use crate::startup::UnopenedEndpoints;
use crate::status::StatusReport;

/// Interval between checks of whether the supervisor accepts control requests.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Timeout for one readiness request.
const READY_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of container initialization: the thread that serves the endpoints, or `None` if the cluster
/// stopped before the endpoints opened.
pub(super) type InitResult = Result<Option<JoinHandle<()>>, PlaygroundError>;

/// The work of a first start.
pub(super) struct FirstStart {
    pub(super) settings: ContainerInitSettings,
    /// The directory of the scripts. It is read as late as possible, because Testcontainers copies scripts into a
    /// container that is already running.
    pub(super) scripts: Option<PathBuf>,
    /// Whether to stop afterwards instead of accepting clients, as `mysqld --initialize` does.
    pub(super) then_stop: bool,
}

/// Initializes the cluster after its processes start and before its endpoints open.
pub(super) struct ContainerInitializer {
    pub(super) layout: DataDir,
    pub(super) socket: ClientSocket,
    /// The host to which a plain `mysql` command in a script connects.
    pub(super) script_host: &'static str,
    /// Password of the internal account.
    pub(super) password: String,
    pub(super) instances: Vec<InstanceAddress>,
    pub(super) init_file: Option<PathBuf>,
    /// A file that exists until initialization is complete.
    pub(super) in_progress_marker: PathBuf,
}

impl ContainerInitializer {
    /// Waits for the cluster, initializes it on the first start, opens the endpoints and sends the result to
    /// `outcome`. Shuts the cluster down if the endpoints do not open.
    pub(super) fn run(
        self,
        first: Option<FirstStart>,
        pending_endpoints: UnopenedEndpoints,
        outcome: &Sender<InitResult>,
    ) {
        let opened = self.initialize_and_open_endpoints(first, pending_endpoints);
        let serving = matches!(opened, Ok(Some(_)));
        // The receiver reads the result only after the cluster has stopped.
        let _ = outcome.send(opened);
        if !serving {
            // If the request fails, the supervisor is already exiting.
            let _ =
                control::send_request(&self.layout.control_socket(), &ControlRequest::Down, SHUTDOWN_TIMEOUT);
        }
    }

    fn initialize_and_open_endpoints(
        &self,
        first: Option<FirstStart>,
        pending_endpoints: UnopenedEndpoints,
    ) -> InitResult {
        let Some(report) = self.wait_until_ready(&pending_endpoints)? else { return Ok(None) };
        let login = ConnectionBuilder::unix_socket(&self.socket.path)
            .login(INTERNAL_USER, &self.password)
            .background_task("first-start")
            // The server's options must not change the meaning of the statements that follow.
            .init_statements(&["SET NAMES utf8mb4", "SET sql_mode = '', autocommit = 1"]);
        let mut session = login.connect().map_err(statement_error("connect"))?;
        let version: Option<String> =
            session.query_first("SELECT VERSION()").map_err(statement_error("SELECT VERSION()"))?;
        let version = version.unwrap_or_default();
        match first {
            Some(first) if first.then_stop => {
                return self.initialize(&first, &mut session, &report).map(|()| None);
            }
            Some(first) => {
                log_ready_for_connections(&version, &self.socket.path, 0);
                self.initialize(&first, &mut session, &report)?;
            }
            None => self.run_init_file()?,
        }
        let endpoints = pending_endpoints.open()?;
        self.socket.open_to_all();
        health_check::mark_accepting_clients(&self.layout)?;
        log_endpoints(&report);
        let first = report.cluster.map_or(report.instances[0].port, |cluster| cluster.port);
        log_ready_for_connections(&version, &self.socket.path, first);
        Ok(Some(endpoints))
    }

    /// Creates the accounts and the database, and runs the scripts.
    fn initialize(
        &self,
        FirstStart { settings, scripts, .. }: &FirstStart,
        session: &mut Conn,
        report: &StatusReport,
    ) -> Result<(), PlaygroundError> {
        let mut run = |statement: String| {
            session.query_drop(&statement).map_err(statement_error(redact_password(&statement)))
        };
        let password = match &settings.root_password {
            RootPassword::Explicit(password) => password.clone(),
            RootPassword::Random => {
                let password = random_password()?;
                println!("[Note] [Entrypoint]: GENERATED ROOT PASSWORD: {password}");
                password
            }
        };
        settings.statements(&password).into_iter().try_for_each(&mut run)?;
        // Scripts may rely on the file, because MySQL's temporary server has run it before them.
        self.run_init_file()?;
        let writer = report.instances.iter().find(|instance| instance.role == Role::Writer);
        let writer = writer.and_then(|writer| self.instances.iter().find(|(name, _)| *name == writer.name));
        let mut variables = settings.script_variables(&password);
        variables.extend(writer.map(|(_, address)| ("MYSQL_TCP_PORT", address.port().to_string())));
        variables.extend([
            ("MYSQL_HOST", self.script_host.to_owned()),
            ("DATADIR", self.layout.root().display().to_string()),
            ("SOCKET", self.socket.path.display().to_string()),
        ]);
        if let Some(dir) = scripts {
            let scripts = scripts::list(dir).map_err(DataDirError::io("read", dir))?;
            scripts::run(&scripts, &variables, &self.layout.run_dir(), |_| {})?;
        }
        settings.final_statement().into_iter().try_for_each(&mut run)?;
        std::fs::remove_file(&self.in_progress_marker)
            .map_err(DataDirError::io("remove", &self.in_progress_marker))?;
        println!("[Note] [Entrypoint]: MySQL init process done. Ready for start up.");
        Ok(())
    }

    fn run_init_file(&self) -> Result<(), ContainerError> {
        let run = |path| scripts::run_init_file(path, &self.socket.path, &self.password);
        self.init_file.as_deref().map_or(Ok(()), run)
    }

    /// Waits until all processes are ready. Returns `None` if the cluster stops first.
    fn wait_until_ready(
        &self,
        pending_endpoints: &UnopenedEndpoints,
    ) -> Result<Option<StatusReport>, PlaygroundError> {
        while !pending_endpoints.is_cluster_stopped() {
            match control::send_request(
                &self.layout.control_socket(),
                &ControlRequest::WaitUntilReady,
                READY_REQUEST_TIMEOUT,
            ) {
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

fn statement_error(statement: &str) -> impl FnOnce(mysql::Error) -> ContainerError {
    move |source| ContainerError::Statement { statement: statement.to_owned(), source: Box::new(source) }
}

/// Returns the statement without its password, for error messages.
fn redact_password(statement: &str) -> &str {
    statement.split(" IDENTIFIED BY ").next().unwrap_or(statement)
}

/// Prints the exact "ready for connections" line of MySQL 8.0. Testcontainers and many scripts wait for its
/// second occurrence.
fn log_ready_for_connections(version: &str, socket: &Path, port: u16) {
    let socket = socket.display();
    eprintln!(
        "[System] [MY-010931] [Server] /usr/sbin/mysqld: ready for connections. Version: '{version}'  socket: '{socket}'  port: {port}  MySQL Community Server - GPL."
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

//! A cluster that exists only while a command runs, for `test` and `run`.
//!
//! Invariant: dropping a [`ClusterDirectory`] ends the cluster's processes and deletes its data.

mod fixture;
mod image_settings;
mod options;
mod processes;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use crds::manifest::AuroraClusterManifest;
use node_api::Role;
use node_app_test::{Address, Endpoints, Interruption, TemporaryEnvironment, TestError};
use tempfile::TempDir;

pub(crate) use self::fixture::Fixture;
pub(crate) use self::options::{FixtureArgs, ModeOption, ProjectOptions, ReaderKind};
pub(crate) use self::processes::Processes;
use crate::commands::send_request_within;
use crate::container::socket::remove_stale;
use crate::control::{ControlRequest, ControlResponse};
use crate::data_dir::{DataDir, MYSQL_SOCKET};
use crate::ports::loopback;
use crate::process;
use crate::status::{Credentials, StatusReport};

pub(crate) const DATA_DIR_VARIABLE: &str = "BOREALIS_PLAYGROUND_DIR";
pub(crate) const READER_PARAMETER: &str = "borealis_reader";
pub(crate) const TEMPORARY_PARAMETER: &str = "borealis_temporary_cluster";
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(120);
const SUPERVISOR_LOG: &str = "playground";

/// Returns whether the data directory is from the command line. One from the environment is meant for other commands.
pub(crate) fn is_data_dir_explicit(data_dir: Option<&Path>) -> bool {
    data_dir.map(Path::as_os_str) != std::env::var_os(DATA_DIR_VARIABLE).as_deref()
}

pub(crate) fn address(port: u16) -> Address {
    Address { host: loopback(port).ip().to_string(), port }
}

/// Dropping it ends the cluster's processes, and deletes its data.
pub(crate) struct ClusterDirectory<'a> {
    pub(crate) processes: &'a Processes,
    pub(crate) supervisor: u32,
    pub(crate) layout: DataDir,
    socket: ClusterSocket,
    _dir: TempDir,
}

/// The path at which programs find the Unix socket. Dropping it removes the link of `--socket`.
struct ClusterSocket {
    path: PathBuf,
    is_link: bool,
}

impl ClusterSocket {
    fn new(own: &Path, requested: Option<&PathBuf>) -> Result<Self, TestError> {
        let Some(path) = requested else { return Ok(Self { path: own.to_owned(), is_link: false }) };
        // A running server keeps its socket, and the link then fails.
        let link =
            SocketAddr::from_pathname(own).and_then(|_| remove_stale(path)).and_then(|()| symlink(own, path));
        link.map_err(TestError::file("create the socket", path))?;
        Ok(Self { path: std::path::absolute(path)?, is_link: true })
    }
}

impl Drop for ClusterSocket {
    fn drop(&mut self) {
        if self.is_link {
            // The program may have removed it.
            _ = fs::remove_file(&self.path);
        }
    }
}

impl Drop for ClusterDirectory<'_> {
    fn drop(&mut self) {
        self.processes.end_cluster(self.supervisor, self.layout.root());
    }
}

/// Starts clusters from a fixture.
pub(crate) struct ClusterLauncher<'a> {
    pub(crate) fixture: &'a Fixture,
    pub(crate) manifest: AuroraClusterManifest,
    /// Whether the clusters listen on a Unix socket. Its path is in the programs' environment in any case.
    pub(crate) has_socket: bool,
    pub(crate) processes: &'a Processes,
    pub(crate) interruption: Interruption,
}

impl<'a> ClusterLauncher<'a> {
    /// Starts a cluster in `dir`, with these further options of `up`, and returns its status once it is ready.
    pub(crate) fn start(
        &self,
        dir: TempDir,
        up_options: &[&OsStr],
    ) -> Result<(ClusterDirectory<'a>, StatusReport), TestError> {
        let layout = DataDir::at(&dir.path().join("cluster")).map_err(TestError::platform)?;
        layout
            .create_and_lock()
            .and_then(|_| layout.write_password(&self.fixture.password))
            .map_err(TestError::platform)?;
        let (file, log) = (dir.path().join("manifest.json"), File::create(layout.log_file(SUPERVISOR_LOG))?);
        fs::write(&file, serde_json::to_vec(&self.manifest).expect("a manifest serializes to JSON"))?;
        let mut up = Command::new(process::current_binary()?);
        let port = self.fixture.options.port.unwrap_or(0);
        up.args(["playground", "up", "--port", &port.to_string(), "--file"]).arg(file);
        up.args(["--user", self.fixture.image.administrator(), "--data-dir"])
            .arg(layout.root())
            .args(up_options);
        if self.fixture.has_one_storage_node() {
            up.arg("--one-storage-node");
        }
        let own_socket = layout.root().join(MYSQL_SOCKET);
        let socket = ClusterSocket::new(&own_socket, self.fixture.options.socket.as_ref())?;
        if self.has_socket && SocketAddr::from_pathname(&own_socket).is_ok() {
            up.arg("--socket").arg(own_socket);
        }
        let mut child = self.processes.start_cluster(up, log)?;
        let directory =
            ClusterDirectory { processes: self.processes, supervisor: child.id(), layout, socket, _dir: dir };
        let status = self.wait_until_ready(&mut child, &directory.layout)?;
        Ok((directory, status))
    }

    fn wait_until_ready(&self, supervisor: &mut Child, layout: &DataDir) -> Result<StatusReport, TestError> {
        let began = Instant::now();
        // The request fails until the supervisor listens, and if the supervisor gives up.
        self.interruption.wait_for(|| {
            if supervisor.try_wait()?.is_some() || began.elapsed() > READY_TIMEOUT {
                let log = layout.log_tail(SUPERVISOR_LOG, 5).join("\n");
                return Err(TestError::Untestable(format!("the temporary cluster did not start:\n{log}")));
            }
            let layout = layout.clone();
            let request =
                move || send_request_within(&layout, &ControlRequest::WaitUntilReady, READY_TIMEOUT);
            Ok(match self.interruption.interruptible(request)? {
                Ok(ControlResponse::Status(status)) => Some(*status),
                Ok(_) | Err(_) => None,
            })
        })
    }

    /// Creates the fixture's databases and accounts on a ready cluster, and runs its scripts.
    pub(crate) fn apply_sql_setup(
        &self,
        cluster: &ClusterDirectory<'_>,
        status: &StatusReport,
    ) -> Result<(), TestError> {
        let writer = status.instances.iter().find(|one| one.role == Role::Writer);
        let writer = loopback(writer.expect("a ready cluster has a writer").port);
        let (setup, spec) = (self.fixture.setup.clone(), self.fixture.source.cluster.setup.clone());
        let (image, layout) = (self.fixture.image.clone(), cluster.layout.clone());
        let endpoints = self.endpoints(cluster, status, None);
        let login = Credentials { database: endpoints.database.clone(), ..status.credentials.clone() };
        self.interruption.interruptible(move || {
            image.create_accounts(writer, &login)?;
            if setup.is_pending {
                setup.apply(&spec, writer, &login).map_err(TestError::platform)?;
            }
            image.run_scripts(writer, &login, &layout, &endpoints)
        })?
    }

    /// Returns how a program connects as this user of the manifest, or else as the image's variables say, or else as the
    /// administrator.
    pub(crate) fn endpoints(
        &self,
        cluster: &ClusterDirectory<'_>,
        status: &StatusReport,
        user: Option<&String>,
    ) -> Endpoints {
        let Fixture { setup, image, options, .. } = self.fixture;
        let of_manifest = user.and_then(|user| setup.passwords.get_key_value(user));
        let (user, password) = (of_manifest.map(|(user, password)| (user.as_str(), password.as_str())))
            .or(image.login())
            .unwrap_or((&status.credentials.user, &status.credentials.password));
        Endpoints {
            user: user.to_owned(),
            password: password.to_owned(),
            database: image.database().unwrap_or(&status.credentials.database).to_owned(),
            writers: match &status.cluster {
                Some(endpoint) => vec![address(endpoint.port)],
                None => status.instances.iter().map(|instance| address(instance.port)).collect(),
            },
            reader: status.reader.as_ref().map(|endpoint| address(endpoint.port)),
            temporary: Some(TemporaryEnvironment {
                socket: cluster.socket.path.display().to_string(),
                has_image_accounts: image.login().is_some() && of_manifest.is_none(),
                variables: options.env.clone(),
            }),
        }
    }
}

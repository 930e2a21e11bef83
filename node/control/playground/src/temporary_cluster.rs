//! A cluster that exists only while a command runs, for `test` and `run`.
//!
//! Invariant: dropping a [`ClusterDirectory`] ends the cluster's processes and deletes its data.

mod fixture;
mod processes;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use crds::manifest::AuroraClusterManifest;
use node_api::Role;
use node_app_test::{Address, Endpoints, Interruption, TestError};
use tempfile::TempDir;

pub(crate) use self::fixture::{Fixture, FixtureArgs};
pub(crate) use self::processes::Processes;
use crate::commands::send_request_within;
use crate::control::{ControlRequest, ControlResponse};
use crate::data_dir::DataDir;
use crate::ports::loopback;
use crate::process;
use crate::status::StatusReport;

pub(crate) const DATA_DIR_VARIABLE: &str = "BOREALIS_PLAYGROUND_DIR";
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
    _dir: TempDir,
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
        up.args(["playground", "up", "--port", &self.fixture.port.to_string(), "--file"]).arg(file);
        up.arg("--data-dir").arg(layout.root()).args(up_options);
        let mut child = self.processes.start_cluster(|| process::spawn(up, None, log))?;
        let directory =
            ClusterDirectory { processes: self.processes, supervisor: child.id(), layout, _dir: dir };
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

    /// Creates the fixture's databases and users on a ready cluster, and runs its scripts.
    pub(crate) fn apply_sql_setup(&self, status: &StatusReport) -> Result<(), TestError> {
        if !self.fixture.setup.is_pending {
            return Ok(());
        }
        let writer = status.instances.iter().find(|one| one.role == Role::Writer);
        let writer = loopback(writer.expect("a ready cluster has a writer").port);
        let (setup, spec) = (self.fixture.setup.clone(), self.fixture.source.cluster.setup.clone());
        let login = status.credentials.clone();
        let applied = self.interruption.interruptible(move || setup.apply(&spec, writer, &login))?;
        applied.map(drop).map_err(TestError::platform)
    }

    /// Returns how a program connects as this user of the manifest, or else as the administrator.
    pub(crate) fn endpoints(&self, status: &StatusReport, user: Option<&String>) -> Endpoints {
        let account = user.and_then(|user| self.fixture.setup.passwords.get_key_value(user));
        let (user, password) = account.unwrap_or((&status.credentials.user, &status.credentials.password));
        Endpoints {
            user: user.clone(),
            password: password.clone(),
            database: status.credentials.database.clone(),
            writers: match &status.cluster {
                Some(endpoint) => vec![address(endpoint.port)],
                None => status.instances.iter().map(|instance| address(instance.port)).collect(),
            },
            reader: status.reader.as_ref().map(|endpoint| address(endpoint.port)),
        }
    }
}

//! The temporary clusters of a test. Each starts from a snapshot of the initial data.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use crds::realism::max_failover_delay;
use mysql::Conn;
use node_api::Role;
use node_api::blue_green::{DeploymentState, DeploymentStatus};
use node_app_test::{Address, Cluster, Endpoints, Interruption, Platform, SwitchoverStage, Test, TestError};
use node_mysql_client::TlsPolicy;
use node_setup::sql::SqlError;
use tempfile::TempDir;

use super::TestArgs;
use super::fixture::Fixture;
use super::processes::Processes;
use crate::blue_green::{Deployment, GreenOptions, NewDeployment};
use crate::commands::{fetch_status, send_request};
use crate::control::{ControlRequest, ProcessAction};
use crate::data_dir::DataDir;
use crate::ports::loopback;
use crate::process;
use crate::status::StatusReport;

pub(super) const DATA_DIR_VARIABLE: &str = "BOREALIS_PLAYGROUND_DIR";
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const SNAPSHOT: &str = "initial";

pub(super) struct TemporaryClusters<'a> {
    fixture: &'a Fixture,
    mode: ClusterMode,
    /// The account of `--user`.
    user: Option<&'a String>,
    processes: &'a Processes,
    interruption: Interruption,
    dir: TempDir,
}

fn temporary_dir() -> Result<TempDir, TestError> {
    TempDir::with_prefix("borealis-test-")
        .map_err(TestError::file("create a directory in", &std::env::temp_dir()))
}

impl<'a> TemporaryClusters<'a> {
    /// Creates the initial data, and saves it as a snapshot.
    pub(super) fn prepare(
        test: &Test<'_>,
        args: &'a TestArgs,
        fixture: &'a Fixture,
        mode: ClusterMode,
        processes: &'a Processes,
    ) -> Result<Self, TestError> {
        let (user, interruption) = (args.user.as_ref(), test.interruption());
        let clusters = Self { fixture, mode, user, processes, interruption, dir: temporary_dir()? };
        let cluster = clusters.start(None, None)?;
        let (setup, spec, writer) =
            (fixture.setup.clone(), fixture.source.cluster.setup.clone(), cluster.writer());
        let login = cluster.status.credentials.clone();
        clusters
            .interruption
            .interruptible(move || setup.apply(&spec, writer, &login))?
            .map_err(TestError::platform)?;
        if let Some(script) = &args.setup {
            test.run_setup(&clusters, &cluster, script)?;
        }
        let request = ControlRequest::Snapshot { name: Some(SNAPSHOT.into()), hidden: false };
        send_request(&cluster.directory.layout, &request).map_err(TestError::platform)?;
        fs::rename(cluster.directory.layout.snapshots_dir().join(SNAPSHOT), clusters.snapshot())?;
        Ok(clusters)
    }

    fn snapshot(&self) -> PathBuf {
        self.dir.path().join(SNAPSHOT)
    }

    fn start(
        &self,
        snapshot: Option<&Path>,
        user: Option<&String>,
    ) -> Result<TemporaryCluster<'a>, TestError> {
        let (dir, fixture) = (temporary_dir()?, self.fixture);
        let layout = DataDir::at(&dir.path().join("cluster")).map_err(TestError::platform)?;
        layout
            .create_and_lock()
            .and_then(|_| layout.write_password(&fixture.password))
            .map_err(TestError::platform)?;
        let (file, log) = (dir.path().join("manifest.json"), File::create(layout.log_file("playground"))?);
        fs::write(
            &file,
            serde_json::to_vec(&fixture.manifest(self.mode)).expect("a manifest serializes to JSON"),
        )?;
        let mut up = Command::new(process::current_binary()?);
        up.args(["playground", "up", "--port", &fixture.port.to_string(), "--file"]).arg(file);
        up.arg("--data-dir").arg(layout.root());
        if let Some(snapshot) = snapshot {
            up.args(["--skip-verification", "--from-snapshot"]).arg(snapshot);
        }
        let (mut child, began) =
            (self.processes.start_cluster(|| process::spawn(up, None, log))?, Instant::now());
        let directory =
            ClusterDirectory { processes: self.processes, supervisor: child.id(), layout, _dir: dir };
        let status = self.interruption.wait_for(|| {
            if child.try_wait()?.is_some() || began.elapsed() > READY_TIMEOUT {
                let log = directory.layout.log_tail("playground", 5).join("\n");
                return Err(TestError::Untestable(format!("the temporary cluster did not start:\n{log}")));
            }
            Ok(fetch_status(&directory.layout).ok().filter(StatusReport::is_ready))
        })?;
        let endpoints = endpoints(&status, user.and_then(|user| fixture.setup.passwords.get_key_value(user)));
        let instances = status.instances.iter().map(|instance| instance.name.clone()).collect();
        let (interruption, green) = (self.interruption.clone(), OnceLock::new());
        Ok(TemporaryCluster { green, directory, fixture, interruption, status, instances, endpoints })
    }
}

fn address(port: u16) -> Address {
    Address { host: loopback(port).ip().to_string(), port }
}

/// The program connects as the administrator, unless `account` has a name and a password.
fn endpoints(status: &StatusReport, account: Option<(&String, &String)>) -> Endpoints {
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

impl Platform for TemporaryClusters<'_> {
    fn mode(&self) -> ClusterMode {
        self.mode
    }
    fn is_temporary(&self) -> bool {
        true
    }
    fn can_take_down(&self) -> bool {
        true
    }
    fn failover_delay(&self) -> Duration {
        let parameters = self.fixture.manifest(self.mode).spec.realism.unwrap_or_default().parameters();
        let stale = parameters.get("borealis_stale_endpoint_seconds").and_then(|text| text.parse().ok());
        max_failover_delay(&parameters) + Duration::from_secs(stale.unwrap_or(0))
    }
    fn open(&self) -> Result<Box<dyn Cluster + '_>, TestError> {
        Ok(Box::new(self.start(Some(&self.snapshot()), self.user)?))
    }
}

/// Dropping it ends the cluster's processes, and deletes its data.
struct ClusterDirectory<'a> {
    processes: &'a Processes,
    supervisor: u32,
    layout: DataDir,
    _dir: TempDir,
}

impl Drop for ClusterDirectory<'_> {
    fn drop(&mut self) {
        self.processes.end_cluster(self.supervisor, self.layout.root());
    }
}

/// Dropping it ends green's processes.
struct GreenCluster<'a> {
    processes: &'a Processes,
    supervisor: u32,
    deployment: Deployment,
}

impl Drop for GreenCluster<'_> {
    fn drop(&mut self) {
        self.processes.end_cluster(self.supervisor, self.deployment.green.root());
    }
}

struct TemporaryCluster<'a> {
    /// It is dropped before the directory that contains it.
    green: OnceLock<GreenCluster<'a>>,
    directory: ClusterDirectory<'a>,
    fixture: &'a Fixture,
    interruption: Interruption,
    /// As of the start.
    status: StatusReport,
    instances: Vec<String>,
    endpoints: Endpoints,
}

impl<'a> TemporaryCluster<'a> {
    fn start_green(&self) -> Result<GreenCluster<'a>, TestError> {
        let ClusterDirectory { processes, layout, .. } = &self.directory;
        let new = NewDeployment::begin(layout, &GreenOptions::default(), self.fixture.check)
            .map_err(TestError::platform)?;
        let (deployment, mut up) = (new.deployment.clone(), Command::new(process::current_binary()?));
        up.args(["playground", "up", "--data-dir"]).arg(deployment.green.root()).args(&new.up_arguments);
        new.clone_blue().map_err(TestError::platform)?;
        let log = File::create(deployment.green.log_file("playground"))?;
        let supervisor = processes.start_cluster(|| process::spawn(up, None, log))?.id();
        Ok(GreenCluster { processes, supervisor, deployment })
    }

    fn writer(&self) -> SocketAddr {
        let writer = self.status.instances.iter().find(|one| one.role == Role::Writer);
        loopback(writer.expect("a ready cluster has a writer").port)
    }

    fn request(&self, action: ProcessAction, instance: &str) -> Result<(), TestError> {
        let request = ControlRequest::Process(action, instance.to_owned());
        send_request(&self.directory.layout, &request).map(drop).map_err(TestError::platform)
    }
}

impl Cluster for TemporaryCluster<'_> {
    fn instances(&self) -> &[String] {
        &self.instances
    }
    fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }
    fn connect(&self, instance: &str) -> Result<Conn, SqlError> {
        let (login, found) =
            (&self.status.credentials, self.status.instances.iter().find(|one| one.name == instance));
        let port = found.expect("the test names only these instances").port;
        node_app_test::connect(&address(port), TlsPolicy::Required, &login.user, &login.password)
    }
    fn spawn(&self, mut command: Command, output: File) -> io::Result<Child> {
        command.env(DATA_DIR_VARIABLE, self.directory.layout.root());
        process::spawn_in_session(command, output)
    }
    fn end_daemons(&self) {
        self.directory.processes.end_programs(self.directory.supervisor, self.directory.layout.root());
    }
    fn take_down(&self, instance: &str) -> Result<(), TestError> {
        self.request(ProcessAction::Kill, instance)
    }
    fn bring_back(&self, instance: &str) -> Result<(), TestError> {
        self.request(ProcessAction::Start, instance)
    }
    fn switch_over(&self, stage: SwitchoverStage) -> Result<(), TestError> {
        if stage == SwitchoverStage::Prepared {
            _ = self.green.set(self.start_green()?);
        }
        let deployment = &self.green.get().expect("the first stage has started green").deployment;
        if stage == SwitchoverStage::Decided {
            deployment.request_switchover(READY_TIMEOUT).map_err(TestError::platform)?;
        }
        let (mut controller, began) = (deployment.controller(), Instant::now());
        self.interruption.wait_for(|| {
            let DeploymentStatus { state, details, is_decided, .. } = controller.status();
            let has_failed =
                matches!(state, DeploymentState::InvalidConfiguration | DeploymentState::SwitchoverFailed);
            if has_failed || began.elapsed() > READY_TIMEOUT {
                return Err(TestError::Untestable(format!(
                    "the blue/green deployment is {state:?}: {details}"
                )));
            }
            let is_reached = match stage {
                SwitchoverStage::Prepared => state == DeploymentState::Available,
                SwitchoverStage::Decided => is_decided,
                SwitchoverStage::Completed => state == DeploymentState::SwitchoverCompleted,
            };
            Ok(is_reached.then_some(()))
        })
    }
}

//! The temporary clusters of a test. Each starts from a snapshot of the initial data.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crds::cluster::{ClusterMode, IntOrString};
use crds::manifest::AuroraClusterManifest;
use crds::realism::{RealismSpec, max_failover_delay};
use mysql::Conn;
use node_api::blue_green::{DeploymentState, DeploymentStatus};
use node_app_test::{
    Cluster, Endpoints, OPT_IN_PARAMETER, Platform, STALE_ENDPOINT_SECONDS, SwitchoverStage, Test, TestError,
};
use node_locks::Mutex;
use node_mysql_client::TlsPolicy;
use node_setup::sql::SqlError;
use tempfile::TempDir;

use super::TestArgs;
use crate::blue_green::{Deployment, GreenOptions, NewDeployment};
use crate::commands::send_request;
use crate::control::{ControlRequest, ProcessAction};
use crate::process;
use crate::status::StatusReport;
use crate::temporary_cluster::{
    ClusterDirectory, ClusterLauncher, DATA_DIR_VARIABLE, Fixture, Processes, READY_TIMEOUT, address,
};

const SNAPSHOT: &str = "test";

pub(super) struct TemporaryClusters<'a> {
    launcher: ClusterLauncher<'a>,
    /// The account of `--user`.
    user: Option<&'a String>,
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
        let manifest = test_manifest(fixture, mode, args.options.needs_binary_log());
        // A socket would still lead to blue after a switchover.
        let has_socket = !args.options.needs_binary_log();
        let launcher =
            ClusterLauncher { fixture, manifest, has_socket, processes, interruption: test.interruption() };
        let clusters = Self { launcher, user: fixture.options.user.as_ref(), dir: temporary_dir()? };
        let cluster = clusters.start(&[], None)?;
        clusters.launcher.apply_sql_setup(&cluster.directory, &cluster.status)?;
        if let Some(script) = &fixture.options.setup {
            test.run_setup(&clusters, &cluster, script)?;
        }
        fs::rename(cluster.take_snapshot()?, clusters.snapshot())?;
        drop(cluster);
        Ok(clusters)
    }

    fn snapshot(&self) -> PathBuf {
        self.dir.path().join(SNAPSHOT)
    }

    fn start_from(&self, snapshot: &Path) -> Result<Box<dyn Cluster + '_>, TestError> {
        let up_options = ["--skip-verification".as_ref(), "--from-snapshot".as_ref(), snapshot.as_os_str()];
        Ok(Box::new(self.start(&up_options, self.user)?))
    }

    fn start(&self, up_options: &[&OsStr], user: Option<&String>) -> Result<TemporaryCluster<'_>, TestError> {
        let (directory, status) = self.launcher.start(temporary_dir()?, up_options)?;
        let endpoints = self.launcher.endpoints(&directory, &status, user);
        let instances = status.instances.iter().map(|instance| instance.name.clone()).collect();
        let (green, snapshot) = (OnceLock::new(), Mutex::default());
        Ok(TemporaryCluster { green, directory, clusters: self, snapshot, status, instances, endpoints })
    }
}

/// Returns the manifest of a cluster that can fail over, accepts a test's trace, and fails as Aurora does.
fn test_manifest(fixture: &Fixture, mode: ClusterMode, needs_binary_log: bool) -> AuroraClusterManifest {
    let mut manifest = fixture.manifest(mode);
    let spec = &mut manifest.spec;
    spec.instances = spec.instances.max(2);
    if needs_binary_log && mode == ClusterMode::SingleMaster {
        spec.parameters.insert("binlog_format".into(), IntOrString::Text("ROW".into()));
    }
    // A cluster that starts from a snapshot would disable it.
    spec.parameters.entry("event_scheduler".into()).or_insert(IntOrString::Text("ON".into()));
    spec.parameters.insert(OPT_IN_PARAMETER.into(), IntOrString::Text("ON".into()));
    let given = spec.realism.take().unwrap_or_default();
    spec.realism = Some(match mode {
        ClusterMode::SingleMaster => RealismSpec {
            aurora_failures: given.aurora_failures.or(Some(true)),
            stale_endpoint_seconds: given
                .stale_endpoint_seconds
                .or(given.preset.is_none().then_some(STALE_ENDPOINT_SECONDS)),
            // A run without faults has no lag.
            replica_lag_milliseconds: Some(0),
            ..given
        },
        ClusterMode::MultiMaster => RealismSpec {
            resume_seconds: given.resume_seconds,
            instance_class: given.instance_class,
            aurora_defaults: given.aurora_defaults,
            ..RealismSpec::default()
        },
    });
    manifest
}

impl Platform for TemporaryClusters<'_> {
    fn mode(&self) -> ClusterMode {
        self.launcher.manifest.spec.mode
    }
    fn is_temporary(&self) -> bool {
        true
    }
    fn can_take_down(&self) -> bool {
        true
    }
    fn failover_delay(&self) -> Duration {
        let parameters = self.launcher.manifest.spec.realism.clone().unwrap_or_default().parameters();
        let stale = parameters.get("borealis_stale_endpoint_seconds").and_then(|text| text.parse().ok());
        max_failover_delay(&parameters) + Duration::from_secs(stale.unwrap_or(0))
    }
    fn open(&self) -> Result<Box<dyn Cluster + '_>, TestError> {
        self.start_from(&self.snapshot())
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
    clusters: &'a TemporaryClusters<'a>,
    /// The snapshot from which its copies start.
    snapshot: Mutex<Option<PathBuf>>,
    /// As of the start.
    status: StatusReport,
    instances: Vec<String>,
    endpoints: Endpoints,
}

impl<'a> TemporaryCluster<'a> {
    fn take_snapshot(&self) -> Result<PathBuf, TestError> {
        let request = ControlRequest::Snapshot { name: Some(SNAPSHOT.into()), hidden: false };
        send_request(&self.directory.layout, &request).map_err(TestError::platform)?;
        Ok(self.directory.layout.snapshots_dir().join(SNAPSHOT))
    }

    fn start_green(&self) -> Result<GreenCluster<'a>, TestError> {
        let ClusterDirectory { processes, layout, .. } = &self.directory;
        let new =
            NewDeployment::begin(layout, &GreenOptions::default(), self.clusters.launcher.fixture.check)
                .map_err(TestError::platform)?;
        let (deployment, mut up) = (new.deployment.clone(), Command::new(process::current_binary()?));
        up.args(["playground", "up", "--data-dir"]).arg(deployment.green.root()).args(&new.up_arguments);
        new.clone_blue().map_err(TestError::platform)?;
        let log = File::create(deployment.green.log_file("playground"))?;
        let supervisor = processes.start_cluster(up, log)?.id();
        Ok(GreenCluster { processes, supervisor, deployment })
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
        self.directory.processes.mark(command.env(DATA_DIR_VARIABLE, self.directory.layout.root()));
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
    fn open_copy(&self) -> Result<Box<dyn Cluster + '_>, TestError> {
        let mut known = self.snapshot.lock();
        let snapshot = known.take().map_or_else(|| self.take_snapshot(), Ok)?;
        *known = Some(snapshot.clone());
        drop(known);
        self.clusters.start_from(&snapshot)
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
        self.clusters.launcher.interruption.wait_for(|| {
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

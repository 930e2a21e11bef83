//! The set of clusters that the RDS API manages in one data directory.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

use crds::AutoPause;
use crds::cluster::ClusterMode;
use crds::manifest::AuroraClusterManifest;
use node_aws::platform::{NewCluster, PlatformError, PlatformResult, ResourceState, backtrack_window_spec};

use super::deployments::WatchedDeployments;
use super::runner::{ClusterJob, ClusterRunner, FallibleTask};
use crate::PlaygroundError;
use crate::args::UpArgs;
use crate::cluster_registry::{ClusterRegistry, OWN_CLUSTER, public_record};
use crate::commands::system_error;
use crate::container::ParameterValidator;
use crate::control::ControlRequest;
use crate::data_dir::{DataDir, DataDirError};
use crate::manifest;
use crate::snapshots::SnapshotDir;

/// A notification to the thread that updates the RDS service.
pub(super) enum ClusterNotification {
    Changed,
    /// The named cluster has started and accepts control requests. It has lost any state that was set by
    /// control requests before the restart.
    Started(String),
    Shutdown,
}

pub(super) struct PlaygroundPlatform {
    pub(super) root: DataDir,
    pub(super) api_dir: DataDir,
    pub(super) parameter_check: ParameterValidator,
    /// Whether the RDS API serves the single cluster of a container, whose clients are on other hosts.
    pub(super) adopted: bool,
    pub(super) notifications: mpsc::Sender<ClusterNotification>,
    /// Arguments of `up` common to all clusters.
    arguments: Vec<String>,
    lock_runners: Arc<Mutex<BTreeMap<String, ClusterRunner>>>,
    /// Locked from the choice of a new cluster's directory until the cluster is listed.
    pub(super) creation: Mutex<()>,
    pub(super) deployments: WatchedDeployments,
}

/// Returns the directories that currently hold a cluster.
pub(super) fn cluster_dirs(root: &DataDir) -> Vec<DataDir> {
    root.with_members().filter(|cluster_dir| matches!(cluster_dir.record(), Ok(Some(_)))).collect()
}

impl PlaygroundPlatform {
    /// Discovers the existing clusters without starting them.
    pub(super) fn open(
        args: &UpArgs,
        root: DataDir,
        check: ParameterValidator,
        notifications: mpsc::Sender<ClusterNotification>,
    ) -> Result<PlaygroundPlatform, PlaygroundError> {
        let mut arguments = args.inherited_arguments();
        arguments.extend(args.port.map(|port| format!("--port={port}")));
        let api_dir = root.aws_api_dir();
        let clusters = PlaygroundPlatform {
            adopted: false,
            api_dir,
            parameter_check: check,
            notifications,
            arguments,
            lock_runners: Arc::default(),
            creation: Mutex::default(),
            deployments: WatchedDeployments::default(),
            root,
        };
        for cluster_dir in cluster_dirs(&clusters.root) {
            let record = public_record(&cluster_dir)?.expect("a cluster directory has a record");
            let runner = clusters.new_runner(record.cluster, cluster_dir, ResourceState::Stopped)?;
            clusters.lock_runners().insert(runner.name.clone(), runner);
        }
        clusters.watch_existing_deployments()?;
        Ok(clusters)
    }

    /// Manages the single cluster of a directory, which is already running or about to start.
    pub(super) fn attach_to_cluster(
        root: DataDir,
        cluster: &str,
        check: ParameterValidator,
        notifications: mpsc::Sender<ClusterNotification>,
    ) -> Result<PlaygroundPlatform, PlaygroundError> {
        let (api_dir, arguments, all) = (root.aws_api_dir(), Vec::new(), Arc::default());
        let clusters = PlaygroundPlatform {
            adopted: true,
            api_dir,
            parameter_check: check,
            notifications,
            arguments,
            lock_runners: all,
            creation: Mutex::default(),
            deployments: WatchedDeployments::default(),
            root,
        };
        let runner =
            clusters.new_runner(cluster.to_owned(), clusters.root.clone(), ResourceState::Starting)?;
        runner.enqueue(ClusterJob::Adopt);
        clusters.lock_runners().insert(cluster.to_owned(), runner);
        Ok(clusters)
    }

    /// Rejects an operation that is unavailable in a container, where the RDS API does not manage the
    /// cluster's lifecycle. `instead` tells the user the alternative.
    pub(super) fn reject_in_container(&self, instead: &str) -> PlatformResult {
        if self.adopted {
            Err(PlatformError::Unsupported(format!("not supported in a container: {instead}")))
        } else {
            Ok(())
        }
    }

    pub(super) fn new_runner(
        &self,
        name: String,
        cluster_dir: DataDir,
        state: ResourceState,
    ) -> Result<ClusterRunner, PlaygroundError> {
        ClusterRunner::new(name, cluster_dir, state, self.notifications.clone())
            .map_err(system_error("start a thread"))
    }

    pub(super) fn lock_runners(&self) -> MutexGuard<'_, BTreeMap<String, ClusterRunner>> {
        self.lock_runners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn runner(&self, cluster: &str) -> PlatformResult<ClusterRunner> {
        self.lock_runners()
            .get(cluster)
            .cloned()
            .ok_or_else(|| PlatformError::ClusterNotFound(cluster.to_owned()))
    }

    /// Returns a shared handle to the map of cluster runners, so that a background job can remove a cluster
    /// from it.
    pub(super) fn shared_runners(&self) -> Arc<Mutex<BTreeMap<String, ClusterRunner>>> {
        self.lock_runners.clone()
    }

    /// Starts the manifest's cluster and all clusters that were running before, and waits until they are
    /// ready.
    pub(super) fn start_all(&self, args: &UpArgs) -> Result<(), PlaygroundError> {
        let mut named = None;
        if let Some(file) = &args.file {
            let (manifest, origin) = manifest::read(Some(file), None)?;
            let name = manifest::validate_for_playground(manifest, origin)?.cluster.name.as_str().to_owned();
            if !self.lock_runners().contains_key(&name) {
                let runner =
                    self.new_runner(name.clone(), self.dir_for_new_cluster(&name)?, ResourceState::Creating)?;
                self.lock_runners().insert(name.clone(), runner);
            }
            named = Some((name, vec!["--file".to_owned(), file.display().to_string()]));
        }
        let rejected = |error: PlatformError| PlaygroundError::Rejected(error.to_string());
        let (done, started) = mpsc::channel();
        let names: Vec<String> = self.lock_runners().keys().cloned().collect();
        for name in names {
            let from_manifest = named.as_ref().filter(|(from_manifest, _)| *from_manifest == name);
            if from_manifest.is_some() || !self.stopped_marker_path(&name).exists() {
                let runner = self.runner(&name).map_err(rejected)?;
                // The directory may not exist yet.
                drop(runner.layout.create_and_lock()?);
                let arguments = from_manifest.map(|(_, arguments)| arguments.clone()).unwrap_or_default();
                self.enqueue_start(&name, arguments, Box::new(|| Ok(()))).map_err(rejected)?;
                runner.enqueue(ClusterJob::Request(ControlRequest::WaitUntilReady));
                runner.enqueue(ClusterJob::Barrier(done.clone()));
            }
        }
        drop(done);
        for () in started {}
        let failed = |name: &String| {
            self.runner(name).is_ok_and(|runner| runner.observed().state == ResourceState::Failed)
        };
        match named.filter(|(name, _)| failed(name)) {
            Some((name, _)) => Err(PlaygroundError::Rejected(format!("the cluster {name} did not start"))),
            None => Ok(()),
        }
    }

    /// Returns the path of a file that marks a cluster as stopped by the user, so that it is not started
    /// automatically.
    pub(super) fn stopped_marker_path(&self, cluster: &str) -> PathBuf {
        self.api_dir.root().join(format!("{cluster}.stopped"))
    }

    /// Queues a start of the cluster with these extra arguments for `up`. The `prepare` task runs first, for
    /// example to restore the cluster's data from a snapshot.
    pub(super) fn enqueue_start(
        &self,
        cluster: &str,
        extra_arguments: Vec<String>,
        prepare: FallibleTask,
    ) -> PlatformResult {
        let runner = self.runner(cluster)?;
        let mut state_guard = runner.observed();
        if state_guard.state != ResourceState::Creating {
            state_guard.state = ResourceState::Starting;
        }
        drop(state_guard);
        runner.enqueue(ClusterJob::Start([self.arguments.clone(), extra_arguments].concat(), prepare));
        Ok(())
    }

    /// Stops all clusters and waits for them to exit.
    pub(super) fn stop_all(&self) {
        let (done, ended) = mpsc::channel();
        for runner in self.lock_runners().values() {
            runner.enqueue(ClusterJob::Shutdown(done.clone()));
        }
        drop(done);
        // Wait until the channel closes: each cluster's worker thread drops its sender when the cluster has
        // stopped.
        for () in ended {}
    }

    /// Returns the directory for a new cluster: the data directory itself if no cluster uses it yet. After a
    /// switchover, the directory with the cluster's name may belong to a cluster that has another name.
    pub(super) fn dir_for_new_cluster(&self, name: &str) -> Result<DataDir, DataDirError> {
        let (registry, runners) = (ClusterRegistry::read(&self.root)?, self.lock_runners());
        let is_free = |key: &String| {
            let dir = self.root.member(key);
            !registry.is_in_deployment(key) && runners.values().all(|runner| runner.layout != dir)
        };
        let own = registry.successor.is_none().then(|| OWN_CLUSTER.to_owned());
        let numbered = (2_u32..).map(|number| format!("{name}.{number}"));
        let key = own.into_iter().chain([name.to_owned()]).chain(numbered).find(is_free);
        Ok(self.root.member(&key.expect("an unbounded range contains an unused number")))
    }

    /// Builds and validates the manifest for a cluster requested through the API.
    pub(super) fn build_manifest(new: &NewCluster) -> PlatformResult<AuroraClusterManifest> {
        let (mut manifest, _) = manifest::read(None, None).map_err(PlatformError::backend)?;
        manifest.metadata.name.clone_from(&new.name);
        let spec = &mut manifest.spec;
        spec.mode = if new.multi_master { ClusterMode::MultiMaster } else { ClusterMode::SingleMaster };
        spec.promotion_tiers.clear();
        spec.instances = 1;
        if let Some(database) = &new.database {
            spec.database.clone_from(database);
        }
        spec.parameters = manifest::to_spec_parameters(&new.parameters);
        spec.backtrack_window = backtrack_window_spec(new.backtrack_window);
        spec.auto_pause = new.auto_pause.map(|after| AutoPause::from_seconds(after.as_secs()));
        let accepted = manifest::validate_for_playground(
            manifest.clone(),
            manifest::ManifestOrigin::without_file("the request"),
        );
        accepted.map(|_| manifest).map_err(|error| PlatformError::InvalidValue(error.to_string()))
    }

    /// Finds the directory that contains the named snapshot, even if the snapshot is corrupt.
    pub(super) fn find_snapshot_dir(&self, snapshot: &str) -> Option<SnapshotDir> {
        let mut all = self.snapshot_dirs().into_iter();
        all.find(|snapshot_dir| {
            snapshot_dir.names().is_ok_and(|names| names.iter().any(|name| name == snapshot))
        })
    }

    /// Returns all snapshot directories, including those of deleted clusters.
    pub(super) fn snapshot_dirs(&self) -> Vec<SnapshotDir> {
        self.root.with_members().map(|cluster_dir| SnapshotDir::new(&cluster_dir)).collect()
    }
}

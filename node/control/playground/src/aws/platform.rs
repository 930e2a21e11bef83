//! Implements the RDS API's `Platform` by sending control requests to playgrounds.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::PoisonError;
use std::time::Duration;

use crds::AutoPause;
use crds::cluster::{AuroraClusterSpec, ClusterMode};
use crds::target_time::TargetTime;
use crds::validate::validate_spec;
use jiff::Timestamp;
use node_api::Role;
use node_aws::platform::{
    ClusterParameters, CustomEndpoint, DbCluster, DbDeployment, DbInstance, GreenSettings, NewCluster,
    PauseState, Platform, PlatformError, PlatformResult, RenamedCluster, ResourceState, RestoreSource,
    SnapshotListing, backtrack_window_spec,
};

use super::clusters::PlaygroundPlatform;
use super::runner::{ClusterJob, ClusterRunner, FallibleTask, ObservedCluster};
use crate::PlaygroundError;
use crate::backup_commands::bootstrap_from_snapshot;
use crate::cluster_registry::public_record;
use crate::container::ParameterError;
use crate::control::ControlRequest;
use crate::custom_endpoints::CustomEndpointSpec;
use crate::data_dir::{DataDir, DataDirError, PlaygroundMetadata};
use crate::instance_list;
use crate::manifest;
use crate::point_in_time;
use crate::snapshots::SnapshotDir;
use crate::status::{ArchiveReport, InstanceReport, ProcessState, StatusReport};

/// Zone names, in the order of AWS's availability zone letters.
const ZONES: [&str; 3] = ["zone-1", "zone-2", "zone-3"];

impl Platform for PlaygroundPlatform {
    fn clusters(&self) -> Vec<DbCluster> {
        self.lock_runners().values().map(|runner| to_db_cluster(runner, self.adopted)).collect()
    }

    fn writer(&self, cluster: &str) -> Option<(String, u16)> {
        let runner = self.runner(cluster).ok()?;
        let observed = runner.observed();
        let all = observed.report.as_ref()?.instances.iter();
        let mut ready = all.filter(|instance| instance.state == ProcessState::Ready);
        ready
            .find(|instance| is_writer(&observed, instance))
            .map(|instance| (instance.host.clone(), instance.port))
    }

    fn create(&self, new: NewCluster) -> PlatformResult {
        self.reject_in_container(
            "a container runs one cluster; start another container for another cluster",
        )?;
        let manifest = PlaygroundPlatform::build_manifest(&new)?;
        let file = self.api_dir.root().join(format!("{}.json", new.name));
        fs::write(&file, serde_json::to_string(&manifest).expect("plain data serialises"))
            .map_err(PlatformError::backend)?;
        let _creation = self.creation.lock().unwrap_or_else(PoisonError::into_inner);
        let cluster_dir = self.dir_for_new_cluster(&new.name).map_err(PlatformError::backend)?;
        // Create the directory now, so that the password can be written to it.
        drop(cluster_dir.create_and_lock().map_err(PlatformError::backend)?);
        let mut extra_arguments =
            vec!["--file".to_owned(), file.display().to_string(), "--no-instances".to_owned()];
        extra_arguments.extend(["--user".to_owned(), new.user.clone()]);
        if let Some(port) = new.port {
            extra_arguments.extend(["--port".to_owned(), port.to_string()]);
        }
        if let Some(password) = &new.password {
            cluster_dir.write_password(password).map_err(PlatformError::backend)?;
        }
        let cluster =
            manifest::validate_for_playground(manifest, manifest::ManifestOrigin::without_file(file))
                .map_err(PlatformError::backend)?
                .cluster;
        let prepare: FallibleTask = match new.from {
            None => Box::new(|| Ok(())),
            Some(RestoreSource::DbSnapshot(name)) => {
                let seed = self
                    .find_snapshot_dir(&name)
                    .ok_or_else(|| PlatformError::SnapshotNotFound(name.clone()))?
                    .dir()
                    .join(&name);
                fs::copy(self.snapshot_password_file(&name), cluster_dir.password_file())
                    .map_err(PlatformError::backend)?;
                extra_arguments.extend(["--from-snapshot".to_owned(), seed.display().to_string()]);
                let cluster_dir = cluster_dir.clone();
                Box::new(move || {
                    bootstrap_from_snapshot(&seed, false, &cluster_dir, &cluster)
                        .map_err(PlatformError::backend)
                })
            }
            Some(origin @ (RestoreSource::LatestState(_) | RestoreSource::PointInTime(..))) => {
                let (source, target_time) = match origin {
                    RestoreSource::PointInTime(source, target_time) => (source, Some(target_time)),
                    RestoreSource::LatestState(source) | RestoreSource::DbSnapshot(source) => (source, None),
                };
                let source = self.runner(&source)?;
                cluster_dir.copy_password_from(&source.layout).map_err(PlatformError::backend)?;
                extra_arguments.extend([
                    "--from-snapshot".to_owned(),
                    source.layout.snapshots_dir().display().to_string(),
                ]);
                let cluster_dir = cluster_dir.clone();
                Box::new(move || {
                    let snapshot = match target_time {
                        Some(target_time) => {
                            point_in_time::rebuild_snapshot(&source.layout, TargetTime::At(target_time))
                                .map_err(PlatformError::backend)?
                                .0
                        }
                        None => source.create_hidden_snapshot()?,
                    };
                    let snapshot_dir = SnapshotDir::new(&source.layout);
                    let result = bootstrap_from_snapshot(
                        &snapshot_dir.dir().join(&snapshot),
                        target_time.is_none(),
                        &cluster_dir,
                        &cluster,
                    )
                    .map_err(PlatformError::backend);
                    snapshot_dir.remove(&snapshot).map_err(PlatformError::backend)?;
                    result
                })
            }
        };
        let runner = self
            .new_runner(new.name.clone(), cluster_dir, ResourceState::Creating)
            .map_err(PlatformError::backend)?;
        self.lock_runners().insert(new.name.clone(), runner);
        self.enqueue_start(&new.name, extra_arguments, prepare)
    }

    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> PlatformResult {
        self.reject_in_container("remove the container and its volume")?;
        let runner = self.runner(cluster)?;
        runner.observed().state = ResourceState::Deleting;
        let (name, layout, all) = (cluster.to_owned(), runner.layout.clone(), self.shared_runners());
        let files = [self.api_dir.root().join(format!("{cluster}.json")), self.stopped_marker_path(cluster)];
        let remove = Box::new(move || {
            let removed = remove(&layout, &files);
            all.lock().unwrap_or_else(PoisonError::into_inner).remove(&name);
            removed
        });
        runner.enqueue(ClusterJob::Delete { final_snapshot: final_snapshot.map(str::to_owned), remove });
        Ok(())
    }

    fn set_backtrack_window(&self, cluster: &str, seconds: u32) -> PlatformResult {
        let window = backtrack_window_spec(seconds);
        let request = ControlRequest::SetBacktrackWindow(window.clone());
        self.change_spec(cluster, request, |spec| spec.backtrack_window = window)
    }

    fn set_auto_pause(&self, cluster: &str, after: Option<Duration>) -> PlatformResult {
        if after.is_some() {
            self.reject_in_container("enable auto-pause with BOREALIS_AUTO_PAUSE")?;
        }
        let auto_pause = after.map(|after| AutoPause::from_seconds(after.as_secs()));
        let request = ControlRequest::SetAutoPause(auto_pause.clone().map(|auto_pause| auto_pause.after));
        self.change_spec(cluster, request, |spec| spec.auto_pause = auto_pause)
    }

    fn resume_if_paused(&self, cluster: &str) -> PlatformResult<bool> {
        let runner = self.runner(cluster)?;
        let state = runner.observed().pause_state();
        if matches!(state, PauseState::Pausing | PauseState::Paused) {
            runner.request_and_refresh(&ControlRequest::Resume)?;
        }
        Ok(state != PauseState::Running)
    }

    fn start(&self, cluster: &str) -> PlatformResult {
        let _ = fs::remove_file(self.stopped_marker_path(cluster));
        self.enqueue_start(cluster, Vec::new(), Box::new(|| Ok(())))
    }

    fn stop(&self, cluster: &str) -> PlatformResult {
        self.reject_in_container("stop the container")?;
        let runner = self.runner(cluster)?;
        fs::write(self.stopped_marker_path(cluster), "").map_err(PlatformError::backend)?;
        runner.observed().state = ResourceState::Stopping;
        runner.enqueue(ClusterJob::Stop);
        Ok(())
    }

    fn add_instance(&self, cluster: &str, name: &str, tier: u8) -> PlatformResult {
        self.reject_in_container("set the number of instances with BOREALIS_INSTANCES")?;
        let runner = self.runner(cluster)?;
        let mut observed = runner.observed();
        let instance_count = observed.report.as_ref().map_or(0, |report| report.instances.len());
        let max = usize::from(instance_list::INSTANCES_MAX);
        if instance_count + observed.adding.len() >= max {
            return Err(PlatformError::TooManyInstances { max });
        }
        observed.adding.insert(name.to_owned(), tier);
        drop(observed);
        runner.enqueue(ClusterJob::Request(ControlRequest::AddInstance { name: name.to_owned(), tier }));
        Ok(())
    }

    fn remove_instance(&self, cluster: &str, name: &str) -> PlatformResult {
        self.reject_in_container("instances cannot be removed while the container runs")?;
        let runner = self.runner(cluster)?;
        runner.observed().removing.insert(name.to_owned());
        runner.enqueue(ClusterJob::Request(ControlRequest::RemoveInstance(name.to_owned())));
        Ok(())
    }

    fn restart_instance(&self, cluster: &str, name: &str) -> PlatformResult {
        let runner = self.runner(cluster)?;
        if self.resume_if_paused(cluster)? {
            // The restart is recognized by a new process ID, so the instance must have one first.
            runner.request_and_refresh(&ControlRequest::ResumeAndWait)?;
        }
        let mut observed = runner.observed();
        let pid = observed.report.as_ref().and_then(|report| {
            report.instances.iter().find(|instance| instance.name == name).and_then(|instance| instance.pid)
        });
        observed.restarting.insert(name.to_owned(), pid);
        drop(observed);
        runner.enqueue(ClusterJob::Restart(name.to_owned()));
        Ok(())
    }

    fn fail_over(&self, cluster: &str, to: Option<&str>) -> PlatformResult {
        self.runner(cluster)?.request_and_refresh(&ControlRequest::FailOver(to.map(str::to_owned))).map(drop)
    }

    fn backtrack(&self, cluster: &str, to: Timestamp) -> PlatformResult {
        let runner = self.runner(cluster)?;
        point_in_time::find_restore_point(&runner.layout, TargetTime::At(to)).map_err(
            |error| match error {
                PlaygroundError::Rejected(reason) => PlatformError::TimeNotRestorable(reason),
                error => PlatformError::backend(error),
            },
        )?;
        runner.observed().state = ResourceState::Backtracking;
        runner.enqueue(ClusterJob::Backtrack(to));
        Ok(())
    }

    fn apply_parameters(
        &self,
        cluster: &str,
        parameters: Option<&ClusterParameters>,
        tiers: &BTreeMap<String, u8>,
    ) -> PlatformResult<Vec<String>> {
        let ClusterParameters { values, pending_reboot: at_restart } =
            parameters.cloned().unwrap_or_default();
        let request = ControlRequest::ApplySettings {
            parameters: parameters.map(|_| values),
            at_restart,
            tiers: tiers.clone(),
        };
        let runner = self.runner(cluster)?;
        let state = runner.observed().state;
        match state {
            ResourceState::Available => runner.apply_settings(&request),
            ResourceState::Stopped | ResourceState::Failed => {
                record_settings_while_stopped(&runner.layout, parameters.map(|all| &all.values), tiers)
                    .map_err(PlatformError::backend)?;
                Ok(Vec::new())
            }
            // Apply the settings as soon as the cluster accepts control requests.
            _ => {
                runner.enqueue(ClusterJob::Request(request));
                Ok(Vec::new())
            }
        }
    }

    fn change_password(&self, cluster: &str, password: &str) -> PlatformResult {
        self.reject_in_container("change the root password with ALTER USER")?;
        self.runner(cluster)?.request_and_refresh(&ControlRequest::SetPassword(password.to_owned())).map(drop)
    }

    fn set_endpoints(&self, cluster: &str, endpoints: Vec<CustomEndpoint>, _: &str) -> PlatformResult {
        let custom = |endpoint: CustomEndpoint| {
            let CustomEndpoint { name, only_readers, instances, except } = endpoint;
            CustomEndpointSpec { name, only_readers, instances, except }
        };
        let request = ControlRequest::SetCustomEndpoints(endpoints.into_iter().map(custom).collect());
        self.runner(cluster)?.request_and_refresh(&request).map(drop)
    }

    fn check_parameter(&self, name: &str, value: &str) -> PlatformResult {
        (self.parameter_check)(name, value).map_err(|refusal| match refusal {
            ParameterError::Unknown => PlatformError::UnknownParameter(name.to_owned()),
            ParameterError::InvalidValue(reason) => {
                PlatformError::InvalidValue(format!("Invalid parameter value: {value} for: {name}: {reason}"))
            }
        })
    }

    fn take_snapshot(&self, cluster: &str, name: &str) -> PlatformResult {
        let runner = self.runner(cluster)?;
        // A snapshot of the same name created with the CLI would be mistaken for the new one.
        if let Some(snapshot_dir) = self.find_snapshot_dir(name) {
            return Err(PlatformError::InvalidValue(format!(
                "snapshot {name} already exists in {:?}: choose another name",
                snapshot_dir.dir()
            )));
        }
        fs::copy(runner.layout.password_file(), self.snapshot_password_file(name))
            .map_err(PlatformError::backend)?;
        runner.observed().snapshotting.insert(name.to_owned());
        runner.enqueue(ClusterJob::Snapshot(name.to_owned()));
        Ok(())
    }

    fn delete_snapshot(&self, name: &str) -> PlatformResult {
        if self.snapshots_in_progress().contains(name) && self.find_snapshot_dir(name).is_none() {
            return Err(PlatformError::SnapshotIncomplete);
        }
        let _ = fs::remove_file(self.snapshot_password_file(name));
        // A failed snapshot has no files.
        self.find_snapshot_dir(name)
            .map_or(Ok(()), |snapshot_dir| snapshot_dir.remove(name).map_err(PlatformError::backend))
    }

    fn snapshots(&self) -> SnapshotListing {
        // Read the pending snapshots first, so that one that completes in between is not reported as failed.
        let creating = self.snapshots_in_progress();
        let Ok(all) = self.snapshot_dirs().iter().map(SnapshotDir::list).collect::<Result<Vec<_>, _>>()
        else {
            return SnapshotListing::Unknown;
        };
        let complete = all.into_iter().flatten().filter(|(_, seed)| seed.is_some()).map(|(name, _)| name);
        SnapshotListing::RequestedOnly { complete: complete.collect(), creating }
    }

    fn deployments(&self) -> Vec<DbDeployment> {
        self.describe_deployments()
    }

    fn create_deployment(
        &self,
        blue: &str,
        green: &GreenSettings,
    ) -> PlatformResult<(DbDeployment, Vec<(String, String)>)> {
        self.reject_in_container("blue/green deployments need a playground; start one with `up --aws`")?;
        self.begin_deployment(blue, green)
    }

    fn switch_over(&self, deployment: &str, timeout: Duration) -> PlatformResult<u32> {
        self.request_switchover(deployment, timeout)
    }

    fn rename_members(&self, deployment: &str) -> PlatformResult<Option<[RenamedCluster; 2]>> {
        self.rename_runners(deployment)
    }

    fn delete_deployment(&self, deployment: &str, deletes_green: bool) -> PlatformResult {
        self.end_deployment(deployment, deletes_green)
    }
}

impl PlaygroundPlatform {
    /// Changes a cluster's spec with a control request or, if the cluster is stopped, with `edit`.
    fn change_spec(
        &self,
        cluster: &str,
        request: ControlRequest,
        edit: impl FnOnce(&mut AuroraClusterSpec),
    ) -> PlatformResult {
        let runner = self.runner(cluster)?;
        let state = runner.observed().state;
        match state {
            ResourceState::Available => runner.request_and_refresh(&request).map(drop),
            ResourceState::Creating | ResourceState::Starting | ResourceState::Backtracking => {
                runner.enqueue(ClusterJob::Request(request));
                Ok(())
            }
            ResourceState::Stopped | ResourceState::Failed => {
                let Some(mut record) = runner.layout.record().map_err(PlatformError::backend)? else {
                    return Err(PlatformError::InvalidState("the cluster has never started".to_owned()));
                };
                edit(&mut record.spec);
                runner.layout.write_metadata(&record).map_err(PlatformError::backend)
            }
            ResourceState::Stopping | ResourceState::Deleting | ResourceState::Rebooting => {
                Err(PlatformError::InvalidState("the cluster is shutting down: try again later".to_owned()))
            }
        }
    }

    /// Returns the names of the snapshots being created.
    fn snapshots_in_progress(&self) -> BTreeSet<String> {
        self.lock_runners().values().flat_map(|runner| runner.observed().snapshotting.clone()).collect()
    }

    /// Returns the path of the file that holds the password of the snapshot's source cluster.
    fn snapshot_password_file(&self, snapshot: &str) -> PathBuf {
        self.api_dir.root().join(format!("{snapshot}.password"))
    }
}

/// Saves parameters and promotion tiers for the next start of a stopped cluster.
fn record_settings_while_stopped(
    layout: &DataDir,
    parameters: Option<&BTreeMap<String, String>>,
    tiers: &BTreeMap<String, u8>,
) -> Result<(), DataDirError> {
    let Some(mut record) = layout.record()? else { return Ok(()) };
    if let Some(parameters) = parameters {
        record.spec.parameters = manifest::to_spec_parameters(parameters);
    }
    for instance in record.roster.iter_mut().flatten() {
        instance.tier = tiers.get(&instance.name).copied().unwrap_or(instance.tier);
    }
    layout.write_metadata(&record)
}

fn remove(layout: &DataDir, files: &[PathBuf]) -> PlatformResult {
    let dir_lock = layout.lock_after_supervisor_exits().map_err(PlatformError::backend)?;
    layout.remove(dir_lock).map_err(PlatformError::backend)?;
    for file in files.iter().filter(|file| file.exists()) {
        fs::remove_file(file).map_err(PlatformError::backend)?;
    }
    Ok(())
}

/// Converts a cluster's observed state to the RDS API's view of it.
fn to_db_cluster(runner: &ClusterRunner, in_container: bool) -> DbCluster {
    let observed = runner.observed();
    let record = public_record(&runner.layout).ok().flatten();
    let report = observed.report.as_ref();
    // Prefer an endpoint's DNS name to its address.
    let host = |address: &str| {
        if in_container {
            // An empty host means the one that the client used to reach the API.
            return String::new();
        }
        let named = report.and_then(|report| report.hosts.iter().find(|host| host.address == address));
        named.map_or_else(|| address.to_owned(), |host| host.name.clone())
    };
    let cluster = report.and_then(|report| report.cluster.as_ref());
    let any = report.and_then(|report| report.instances.first());
    let mut instances: Vec<DbInstance> = Vec::new();
    for instance in report.into_iter().flat_map(|report| &report.instances) {
        instances.push(DbInstance {
            name: instance.name.clone(),
            state: instance_state(&observed, instance),
            writer: is_writer(&observed, instance),
            host: host(&instance.host),
            port: instance.port,
            zone: ZONES.iter().position(|zone| *zone == instance.zone).map_or(0, |zone| zone as u8),
            tier: instance.tier,
            incarnation: instance.pid.unwrap_or(0).into(),
        });
    }
    let recorded = record
        .iter()
        .filter(|_| report.is_none() && observed.state != ResourceState::Creating)
        .flat_map(recorded_instances);
    let adding = observed.adding.iter().map(|(name, tier)| (name.clone(), *tier, ResourceState::Creating));
    for (name, tier, state) in recorded.map(|(name, tier)| (name, tier, observed.state)).chain(adding) {
        instances.push(DbInstance {
            name,
            state,
            writer: false,
            host: String::new(),
            port: 0,
            zone: 0,
            tier,
            incarnation: 0,
        });
    }
    let multi_master = match (report, &record) {
        (Some(StatusReport { mode, .. }), _) => *mode == ClusterMode::MultiMaster,
        (None, Some(record)) => record.spec.mode == ClusterMode::MultiMaster,
        (None, None) => false,
    };
    let user = report.map(|report| report.credentials.user.clone());
    let engine_version = record.as_ref().and_then(|record| record.spec.selected_engine_version());
    let user = user.or_else(|| record.and_then(|record| record.user));
    DbCluster {
        name: runner.name.clone(),
        state: observed.state,
        multi_master,
        engine_version,
        deletion_protection: None,
        pause: observed.pause_state(),
        user: user.unwrap_or_else(|| crate::commands::DEFAULT_USER.to_owned()),
        port: cluster.map(|at| at.port).or(any.map(|one| one.port)).unwrap_or(3306),
        endpoint: cluster.map(|at| host(&at.host)),
        // In a container the reader endpoint has a different port, which the API cannot express.
        reader: report
            .and_then(|report| report.reader.as_ref())
            .filter(|_| !in_container)
            .map(|at| host(&at.host)),
        custom_endpoints: report
            .into_iter()
            .flat_map(|report| &report.custom_endpoints)
            .map(|custom| (custom.name.clone(), host(&custom.address)))
            .collect(),
        instances,
        restorable_range: report.and_then(|report| report.archive.as_ref()).and_then(restorable_time_range),
        backtrack_failed: observed.backtrack_failed,
    }
}

/// Returns the names and promotion tiers of the instances of a cluster that has not reported its status yet, for example
/// because it was stopped when the API started.
pub(super) fn recorded_instances(record: &PlaygroundMetadata) -> Vec<(String, u8)> {
    let from_spec =
        || Some(instance_list::from_manifest(&validate_spec(&record.cluster, &record.spec).ok()?));
    let instances = record.roster.clone().or_else(from_spec).unwrap_or_default();
    instances.into_iter().map(|instance| (instance.name, instance.tier)).collect()
}

fn restorable_time_range(archive: &ArchiveReport) -> Option<(Timestamp, Timestamp)> {
    let time = |unix_ms: Option<u64>| Timestamp::from_millisecond(i64::try_from(unix_ms?).ok()?).ok();
    Some((time(archive.earliest_restorable_time)?, time(archive.latest_restorable_time)?))
}

fn is_writer(observed: &ObservedCluster, instance: &InstanceReport) -> bool {
    let paused = observed.report.as_ref().filter(|_| observed.pause_state() != PauseState::Running);
    let Some(report) = paused else {
        return observed.state == ResourceState::Available && instance.role == Role::Writer;
    };
    let last_writer = report.instances.iter().find(|one| Some(&one.name) == observed.last_writer.as_ref());
    report.mode == ClusterMode::MultiMaster
        || last_writer.or(report.instances.first()).is_some_and(|writer| writer.name == instance.name)
}

fn instance_state(observed: &ObservedCluster, instance: &InstanceReport) -> ResourceState {
    let name = &instance.name;
    match (observed.state, instance.state) {
        _ if observed.removing.contains(name) => ResourceState::Deleting,
        (ResourceState::Available, _) if observed.restarting.contains_key(name) => ResourceState::Rebooting,
        (ResourceState::Available, _) if observed.sleeping.contains(name) => ResourceState::Available,
        (ResourceState::Available | ResourceState::Starting, ProcessState::Ready) => ResourceState::Available,
        (
            ResourceState::Available | ResourceState::Starting,
            ProcessState::Starting | ProcessState::Unready,
        ) => {
            if observed.ever_ready.contains(name) {
                ResourceState::Rebooting
            } else {
                ResourceState::Creating
            }
        }
        (ResourceState::Available | ResourceState::Starting, _) => ResourceState::Stopped,
        (cluster_state, _) => cluster_state,
    }
}

//! Runs blue/green deployments for the RDS API. Green's supervisor drives each one, and a thread here watches it.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use node_api::blue_green::{DeploymentState, DeploymentStatus, Side};
use node_aws::platform::{
    DbDeployment, GreenSettings, Platform, PlatformError, PlatformResult, RenamedCluster, ResourceState,
};

use super::clusters::{ClusterNotification, PlaygroundPlatform};
use super::platform::recorded_instances;
use super::runner::{ClusterJob, ClusterRunner};
use crate::blue_green::{Deployment, GreenOptions, NewDeployment, siblings};
use crate::cluster_registry::{ClusterRegistry, public_record, replace_suffix};
use crate::commands::system_error;
use crate::control::{self, ControlError, ControlRequest, ControlResponse};
use crate::data_dir::DataDir;
use crate::status::StatusReport;
use crate::{PlaygroundError, error_chain};

const IDLE_INTERVAL: Duration = Duration::from_millis(500);
const SWITCHOVER_INTERVAL: Duration = Duration::from_millis(100);
/// How long a rename waits for a supervisor's answer, before it is left to the next observation.
const RENAME_TIMEOUT: Duration = Duration::from_secs(2);

/// The deployments by ID.
pub(super) type WatchedDeployments = Mutex<BTreeMap<String, Arc<DeploymentWatch>>>;

pub(super) struct DeploymentWatch {
    deployment: Deployment,
    /// Blue's name before the switchover. It is also reported once blue has been deleted.
    public_name: String,
    /// Locked until its result is stored, so that an older status never replaces a newer one.
    read_status: Mutex<Box<dyn FnMut() -> DeploymentStatus + Send>>,
    status: Mutex<DeploymentStatus>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn to_platform_error(error: PlaygroundError) -> PlatformError {
    match error {
        PlaygroundError::Rejected(reason) => PlatformError::InvalidState(reason),
        error => PlatformError::Backend(error_chain(&error).into()),
    }
}

impl DeploymentWatch {
    /// Asks both writers. Returns their status, and whether it has changed.
    fn refresh(&self) -> (DeploymentState, bool) {
        let mut read_status = lock(&self.read_status);
        let status = DeploymentStatus { seconds_behind: None, ..read_status() };
        (status.state, std::mem::replace(&mut *lock(&self.status), status.clone()) != status)
    }
}

impl PlaygroundPlatform {
    pub(super) fn watch_existing_deployments(&self) -> Result<(), PlaygroundError> {
        Deployment::list(&self.root)?.into_iter().try_for_each(|deployment| self.watch(deployment).map(drop))
    }

    /// Keeps a deployment's status current, until it has completed or is deleted.
    fn watch(&self, deployment: Deployment) -> Result<Arc<DeploymentWatch>, PlaygroundError> {
        let mut controller = deployment.controller();
        // Green's directory has green's first name.
        let first_name = deployment.green.registry_key();
        let watch = Arc::new(DeploymentWatch {
            public_name: first_name.rsplit_once("-green-").map_or(&*first_name, |(name, _)| name).to_owned(),
            deployment,
            read_status: Mutex::new(Box::new(move || controller.status())),
            status: Mutex::default(),
        });
        let (watched, notifications) = (Arc::downgrade(&watch), self.notifications.clone());
        let run = move || {
            while let Some((state, has_changed)) = watched.upgrade().map(|watch| watch.refresh()) {
                let is_switching = state == DeploymentState::SwitchoverInProgress;
                // A rename waits for the supervisors, which the status does not show.
                if has_changed || is_switching {
                    let _ = notifications.send(ClusterNotification::Changed);
                }
                if state == DeploymentState::SwitchoverCompleted {
                    return;
                }
                std::thread::park_timeout(if is_switching { SWITCHOVER_INTERVAL } else { IDLE_INTERVAL });
            }
        };
        std::thread::Builder::new()
            .name("aws-deployment".into())
            .spawn(run)
            .map_err(system_error("start a thread"))?;
        lock(&self.deployments).insert(watch.deployment.id.clone(), watch.clone());
        Ok(watch)
    }

    fn find_watch(&self, id: &str) -> PlatformResult<Arc<DeploymentWatch>> {
        let watch = lock(&self.deployments).get(id).cloned();
        watch.ok_or_else(|| PlatformError::InvalidState(format!("the deployment {id} no longer exists")))
    }

    fn runner_in(&self, dir: &DataDir) -> Option<ClusterRunner> {
        self.lock_runners().values().find(|runner| runner.layout == *dir).cloned()
    }

    pub(super) fn describe_deployments(&self) -> Vec<DbDeployment> {
        let watches: Vec<_> = lock(&self.deployments).values().cloned().collect();
        watches.iter().map(|watch| self.describe_deployment(watch)).collect()
    }

    fn describe_deployment(&self, watch: &DeploymentWatch) -> DbDeployment {
        let Deployment { id, blue, green, .. } = &watch.deployment;
        let (blue_runner, green_runner) = (self.runner_in(blue), self.runner_in(green));
        let obstacle = match (&blue_runner, green_runner.as_ref().map(|runner| runner.observed().state)) {
            (None, _) => Some("blue has been deleted"),
            (_, None) => Some("green has been deleted, or its creation was interrupted"),
            (_, Some(ResourceState::Failed)) => Some("green did not start; see aws/logs/playground.log"),
            _ => None,
        };
        let mut status = lock(&watch.status).clone();
        if let Some(obstacle) = obstacle.filter(|_| status.state == DeploymentState::Provisioning) {
            (status.state, status.details) = (DeploymentState::InvalidConfiguration, obstacle.to_owned());
        }
        DbDeployment {
            id: id.clone(),
            source: blue_runner.map_or_else(|| watch.public_name.clone(), |runner| runner.name),
            target: green_runner.map_or_else(|| green.registry_key(), |runner| runner.name),
            status,
        }
    }

    pub(super) fn begin_deployment(
        &self,
        blue: &str,
        settings: &GreenSettings,
    ) -> PlatformResult<(DbDeployment, Vec<(String, String)>)> {
        let blue = self.runner(blue)?;
        let options = GreenOptions {
            engine_version: Some(settings.major_version.clone()),
            parameters: settings.parameters.clone(),
            replaces_parameters: settings.replaces_parameters,
        };
        let new =
            NewDeployment::begin(&blue.layout, &options, self.parameter_check).map_err(to_platform_error)?;
        let (deployment, arguments) = (new.deployment.clone(), new.up_arguments.clone());
        let (watch, green, [blue_suffix, green_suffix]) =
            self.prepare_green(&deployment).map_err(|error| {
                lock(&self.deployments).remove(&deployment.id);
                siblings::warn_about(deployment.delete(Some(Side::Green)));
                to_platform_error(error)
            })?;
        let mut pairs = Vec::new();
        let instances = blue.observed().report.clone().into_iter().flat_map(|report| report.instances);
        for instance in instances {
            let name = replace_suffix(&instance.name, &blue_suffix, &green_suffix);
            green.observed().adding.insert(name.clone(), instance.tier);
            pairs.push((instance.name, name));
        }
        self.lock_runners().insert(green.name.clone(), green.clone());
        green.enqueue(ClusterJob::Start(arguments, Box::new(|| new.clone_blue().map_err(to_platform_error))));
        Ok((self.describe_deployment(&watch), pairs))
    }

    /// Returns the watch of a new deployment, green's runner, and the suffixes of blue's and green's names.
    fn prepare_green(
        &self,
        deployment: &Deployment,
    ) -> Result<(Arc<DeploymentWatch>, ClusterRunner, [String; 2]), PlaygroundError> {
        let Deployment { blue, green, .. } = deployment;
        let registry = ClusterRegistry::read(blue)?;
        let suffixes =
            [blue, green].map(|dir| registry.identity(dir).map(|it| it.suffix.clone()).unwrap_or_default());
        drop(green.create_and_lock()?);
        let runner = self.new_runner(green.registry_key(), green.clone(), ResourceState::Creating)?;
        Ok((self.watch(deployment.clone())?, runner, suffixes))
    }

    pub(super) fn request_switchover(&self, id: &str, timeout: Duration) -> PlatformResult<u32> {
        let watch = self.find_watch(id)?;
        // A switchover finds a free name among the directories and in the registry, where this cluster is in neither.
        let registry = ClusterRegistry::read(&self.root).map_err(PlatformError::backend)?;
        let is_overlooked = |runner: &&ClusterRunner| {
            runner.name.starts_with(&format!("{}-old", watch.public_name))
                && runner.name != runner.layout.registry_key()
                && registry.identity(&runner.layout).is_none()
        };
        if let Some(ClusterRunner { name, .. }) = self.lock_runners().values().find(is_overlooked) {
            let text =
                format!("the cluster {name} has a name that old blue may get: delete that cluster first");
            return Err(PlatformError::InvalidState(text));
        }
        let requested = watch.deployment.request_switchover(timeout).map_err(to_platform_error);
        watch.refresh();
        requested
    }

    pub(super) fn rename_runners(&self, id: &str) -> PlatformResult<Option<[RenamedCluster; 2]>> {
        let watch = self.find_watch(id)?;
        let Deployment { blue, green, .. } = &watch.deployment;
        let registry = ClusterRegistry::read(&self.root).map_err(PlatformError::backend)?;
        if !registry.deployments.iter().any(|entry| entry.id == id && entry.has_moved_endpoints) {
            return Ok(None);
        }
        let mut reports = [None, None];
        for (dir, report) in [blue, green].into_iter().zip(&mut reports) {
            let send = |request| control::send_request(&dir.control_socket(), &request, RENAME_TIMEOUT);
            match (send(ControlRequest::FollowRegistry), send(ControlRequest::Status)) {
                (Ok(ControlResponse::Renamed { is_done: true }), Ok(ControlResponse::Status(status))) => {
                    *report = Some(*status);
                }
                (Err(ControlError::NotRunning { .. }), _) => {}
                _ => return Ok(None),
            }
        }
        let renamed = [
            renamed_cluster(&registry, blue, &watch.public_name)?,
            renamed_cluster(&registry, green, &green.registry_key())?,
        ];
        let mut runners = self.lock_runners();
        for ((dir, side), report) in [blue, green].into_iter().zip(&renamed).zip(reports) {
            self.rename_runner(&mut runners, dir, side, report);
        }
        Ok(Some(renamed))
    }

    fn rename_runner(
        &self,
        runners: &mut BTreeMap<String, ClusterRunner>,
        dir: &DataDir,
        renamed: &RenamedCluster,
        report: Option<StatusReport>,
    ) {
        // The marker exists only for a stopped cluster.
        let _ = fs::rename(self.stopped_marker_path(&renamed.from), self.stopped_marker_path(&renamed.to));
        let Some(mut runner) = runners.values().find(|runner| runner.layout == *dir).cloned() else { return };
        runners.remove(&runner.name);
        runner.name.clone_from(&renamed.to);
        runner.observed().rename(renamed, report);
        runners.insert(runner.name.clone(), runner);
    }

    pub(super) fn end_deployment(&self, id: &str, deletes_green: bool) -> PlatformResult {
        let Ok(watch) = self.find_watch(id) else { return Ok(()) };
        let deployment = &watch.deployment;
        let (blue, green) = (self.runner_in(&deployment.blue), self.runner_in(&deployment.green));
        let state = |runner: &Option<ClusterRunner>| runner.as_ref().map(|runner| runner.observed().state);
        let is_leaving = |runner| matches!(state(runner), None | Some(ResourceState::Deleting));
        let has_switched =
            green.as_ref().is_some_and(|runner| runner.name != deployment.green.registry_key());
        let discarded = match state(&green) {
            _ if deletes_green => Some(Side::Green),
            Some(ResourceState::Available) => (has_switched && is_leaving(&blue)).then_some(Side::Blue),
            None => None,
            Some(_) => {
                let text = "green is not available: wait until it is, or delete it too with DeleteTarget";
                return Err(PlatformError::InvalidState(text.to_owned()));
            }
        };
        deployment.delete(discarded).map_err(to_platform_error)?;
        lock(&self.deployments).remove(id);
        match &green {
            Some(runner) if deletes_green && !is_leaving(&green) => self.delete(&runner.name, None),
            // An interrupted creation leaves a directory without a cluster.
            None if deletes_green => siblings::delete(&deployment.green).map_err(to_platform_error),
            _ => Ok(()),
        }
    }
}

/// Returns the changes to a cluster that had the name `from` before the switchover.
fn renamed_cluster(registry: &ClusterRegistry, dir: &DataDir, from: &str) -> PlatformResult<RenamedCluster> {
    let record = public_record(dir).map_err(PlatformError::backend)?;
    let (record, identity) =
        record.zip(registry.identity(dir)).ok_or_else(|| PlatformError::ClusterNotFound(from.to_owned()))?;
    let old_suffix = from.strip_prefix(&identity.base_name).unwrap_or_default();
    let pair = |(name, _): (String, u8)| (replace_suffix(&name, &identity.suffix, old_suffix), name);
    let instances = recorded_instances(&record).into_iter().map(pair).collect();
    Ok(RenamedCluster { from: from.to_owned(), to: identity.name(), instances })
}

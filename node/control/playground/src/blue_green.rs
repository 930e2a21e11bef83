//! Blue/green deployments (`docs/rfcs/0029-blue-green.md`). Only [`commands`] and [`siblings`] print.
//!
//! Green is a playground of its own in `DATA_DIR/clusters/`. The life cycle is:
//! 1. [`NewDeployment::begin`] checks the request and names green. It is quick.
//! 2. [`NewDeployment::clone_blue`] creates green's directory.
//! 3. The caller starts green like any stopped cluster: `up` without a manifest, with blue's network options.
//! 4. Green's supervisor drives the deployment ([`run_controller`]) for as long as the deployment exists.
//! 5. [`Deployment::request_switchover`] starts a switchover, and [`Deployment::status`] reports it.
//! 6. [`Deployment::delete`] ends the deployment. The caller deletes the cluster that it no longer wants.
//!
//! A switchover moves no directory. [`crate::cluster_registry::public_record`] returns the current names of a
//! directory's cluster, and the supervisors restart their instances with those names. The RDS API's custom endpoints
//! do not move.

pub(crate) mod commands;
mod creation;
mod platform;
pub(crate) mod siblings;

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use node_api::blue_green::{DeploymentStatus, Side};
use node_api::replication::ReplicationCommand;
use node_setup::blue_green::{DeploymentController, DeploymentError};
use node_setup::replication;
use tracing::info;

pub(crate) use self::creation::{GreenOptions, NewDeployment};
use self::platform::{LocalClusters, connect_to_writer, request_rename};
use crate::cluster_registry::{ClusterRegistry, DeploymentEntry};
use crate::data_dir::{DataDir, DataDirError};
use crate::{PlaygroundError, error_chain};

/// How long a deletion waits for old blue, which may still be restarting when green is done.
const DELETION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A deployment as it was when it was listed.
#[derive(Clone, Debug)]
pub(crate) struct Deployment {
    pub(crate) id: String,
    pub(crate) blue: DataDir,
    pub(crate) green: DataDir,
    /// Whether green has blue's former names.
    pub(crate) has_moved_endpoints: bool,
}

impl From<DeploymentError> for PlaygroundError {
    fn from(error: DeploymentError) -> Self {
        PlaygroundError::Rejected(error.to_string())
    }
}

impl Deployment {
    fn from_entry(layout: &DataDir, entry: &DeploymentEntry) -> Self {
        let (blue, green) = (layout.member(&entry.blue), layout.member(&entry.green));
        Self { id: entry.id.clone(), blue, green, has_moved_endpoints: entry.has_moved_endpoints }
    }

    /// Returns all deployments of the data directory that contains this cluster, oldest first.
    pub(crate) fn list(layout: &DataDir) -> Result<Vec<Self>, DataDirError> {
        Ok(ClusterRegistry::read(layout)?.deployments.iter().map(|it| Self::from_entry(layout, it)).collect())
    }

    pub(crate) fn dir(&self, side: Side) -> &DataDir {
        if side == Side::Blue { &self.blue } else { &self.green }
    }

    /// Returns a side's current public name, or `None` if that cluster has been deleted.
    pub(crate) fn name(&self, side: Side) -> Result<Option<String>, DataDirError> {
        let dir = self.dir(side);
        Ok(ClusterRegistry::read(dir)?.identity(dir).map(|identity| identity.name()))
    }

    /// Returns a controller that keeps its connections, for callers that poll the status.
    pub(crate) fn controller(&self) -> DeploymentController<LocalClusters> {
        DeploymentController::new(self.id.clone(), LocalClusters(self.clone()))
    }

    /// Asks both writers.
    pub(crate) fn status(&self) -> DeploymentStatus {
        self.controller().status()
    }

    /// Starts a switchover, and returns its [`DeploymentStatus::attempt`].
    pub(crate) fn request_switchover(&self, timeout: Duration) -> Result<u32, PlaygroundError> {
        let mut controller = self.controller();
        let status = controller.status();
        controller.request_switchover(status.attempt + 1, timeout)?;
        Ok(status.attempt + 1)
    }

    /// Ends the deployment, so that the clusters accept writes and are independent. The `discarded` side need not
    /// run, and stays read-only until the caller deletes it. Green can be discarded only before the switchover, and
    /// blue only after it.
    pub(crate) fn delete(&self, discarded: Option<Side>) -> Result<(), PlaygroundError> {
        let current = Self::list(&self.green)?.into_iter().find(|it| it.id == self.id);
        let Some(Deployment { has_moved_endpoints, .. }) = current else { return Ok(()) };
        let refusal = match (discarded, has_moved_endpoints) {
            (Some(Side::Green), true) => Some("green has replaced blue, so only old blue can be deleted"),
            (Some(Side::Blue), false) => Some("there has been no switchover, so only green can be deleted"),
            _ => None,
        };
        if let Some(refusal) = refusal {
            return Err(PlaygroundError::Rejected(refusal.to_owned()));
        }
        let mut sides = vec![Side::Blue, Side::Green];
        sides.retain(|side| Some(*side) != discarded && self.dir(*side).has_metadata_file());
        let (mut controller, began) = (self.controller(), Instant::now());
        // Old blue may have postponed the restart for its new name, and must not restart once it accepts writes.
        while discarded.is_none()
            && request_rename(&self.blue) == Ok(false)
            && began.elapsed() < DELETION_TIMEOUT
        {
            std::thread::park_timeout(POLL_INTERVAL);
        }
        while let Err(error) = controller.remove(&sides) {
            let is_running = sides.iter().all(|side| self.dir(*side).is_running());
            if !has_moved_endpoints || !is_running || began.elapsed() > DELETION_TIMEOUT {
                return Err(PlaygroundError::Rejected(format!("cannot delete the deployment: {error}")));
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
        Ok(self.unregister()?)
    }

    fn unregister(&self) -> Result<(), DataDirError> {
        ClusterRegistry::update(&self.green, |registry| {
            registry.deployments.retain(|it| it.id != self.id);
            if !self.green.root().exists() {
                registry.clusters.remove(&self.green.registry_key());
            }
            Ok(())
        })
    }
}

/// Lets a cluster that has replaced blue accept writes after a restore. A snapshot that blue took during the deployment
/// has a record that names this cluster as green, and so makes it read-only.
pub(crate) fn remove_restored_record(layout: &DataDir) -> Result<(), String> {
    let registry = ClusterRegistry::read(layout).map_err(|error| error_chain(&error))?;
    if registry.successor != Some(layout.registry_key()) {
        return Ok(());
    }
    let removed = connect_to_writer(layout).and_then(|mut writer| {
        // A restored volume ignores every other record.
        let Some(record) = replication::observe(&mut writer)?.deployment else { return Ok(()) };
        replication::send(&mut writer, &ReplicationCommand::RemoveDeployment(record.id))
    });
    removed.map_err(|error| error.to_string())
}

/// Drives the deployment whose green side is this cluster, until it is deleted or the sender of `stop` is dropped.
pub(crate) fn run_controller(green: &DataDir, stop: &Receiver<()>) {
    let find = || Ok::<_, DataDirError>(Deployment::list(green)?.into_iter().find(|it| it.green == *green));
    let Ok(Some(deployment)) = find() else { return };
    let (mut controller, mut last) = (deployment.controller(), None);
    while !matches!(find(), Ok(None)) {
        let progress = controller.advance();
        let summary = (progress.status.state, progress.status.details);
        if last.as_ref() != Some(&summary) {
            info!(state = ?summary.0, details = summary.1, "the blue/green deployment has changed");
            last = Some(summary);
        }
        if stop.recv_timeout(progress.delay) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}

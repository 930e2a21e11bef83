//! Creates snapshots of a running cluster and restores it from them, in background tasks of the supervisor.
//!
//! A restore stops the instances, saves and verifies the current state, stops the storage nodes, and replaces
//! all their disks atomically. Ports, endpoints and the console are kept. Stopped and paused processes run
//! again afterwards, and network partitions are healed.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use crds::names::Component;
use node_api::client::{ClientError, NodeClient};
use node_api::{BaseBackupRequest, NodeStatus};
use node_base_backup::{BaseBackup, BaseBackupError};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinError;
use tracing::warn;

use super::{Supervisor, SupervisorEvent};
use crate::blue_green;
use crate::control::{ControlReplyTarget, ControlRequest, ControlResponse, ProcessAction};
use crate::data_dir::DataDir;
use crate::error_chain;
use crate::managed_process::LifecycleState;
use crate::snapshots::{MAX_UNDO_SNAPSHOTS, SnapshotDir, SnapshotError};
use crate::status::ProcessState;

/// Timeout for a storage node to create a snapshot.
const SNAPSHOT_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub(super) enum CreateSnapshotError {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(
        "no storage node is ready: see {}, and start stopped ones with {}",
        .0.command_hint("status"),
        .0.command_hint("start NAME")
    )]
    NoReadyNode(DataDir),
    /// Every ready storage node failed to create the snapshot. Contains each node's error message.
    #[error("{}", .0.join("; "))]
    AllNodesFailed(Vec<String>),
}

#[derive(Debug, thiserror::Error)]
enum NodeSnapshotError {
    #[error("{reason}")]
    Rejected { reason: String },
    #[error("the request failed: {0}")]
    Request(ClientError),
    #[error(transparent)]
    Verification(#[from] BaseBackupError),
    #[error(transparent)]
    Task(#[from] JoinError),
}

#[derive(Debug, thiserror::Error)]
enum ReplaceDisksError {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("cannot save the current state as a snapshot ({}). Pass --force to restore without saving it", error_chain(.0))]
    UndoSnapshot(CreateSnapshotError),
    #[error(transparent)]
    Task(#[from] JoinError),
}

#[derive(Debug, thiserror::Error)]
enum RestoreError {
    #[error("the restore failed and the cluster is unchanged")]
    Unchanged(#[from] ReplaceDisksError),
    #[error(
        "restored the cluster to {label}, but it is not ready after {seconds} s: see {status_command}. {undo_message}"
    )]
    NotReady { label: String, seconds: u64, status_command: String, undo_message: String },
}

fn to_response(result: Result<String, impl std::error::Error>) -> ControlResponse {
    result.map_or_else(|error| ControlResponse::Rejected(error_chain(&error)), ControlResponse::Success)
}

/// The inputs needed to create a snapshot.
#[derive(Clone)]
pub(super) struct SnapshotInputs {
    pub(super) layout: DataDir,
    /// The cluster's manifest, which is stored in the snapshot.
    manifest: String,
    /// The ready storage nodes.
    nodes: Vec<(String, SocketAddr)>,
    /// The reason why a storage node rejects writes, such as a full disk. In a playground all nodes use the
    /// same physical disk, so one node's reason is enough.
    refusal: Option<String>,
}

impl SnapshotInputs {
    /// Returns whether any storage node is ready to create a snapshot.
    pub(super) fn has_ready_storage_node(&self) -> bool {
        !self.nodes.is_empty()
    }
}

impl Supervisor {
    /// Collects the inputs for a snapshot from the cluster's current state.
    pub(super) fn snapshot_source(&self) -> SnapshotInputs {
        let storage =
            self.setup.processes.iter().filter(|node_process| node_process.component == Component::Storage);
        let refusal = storage.clone().find_map(|node_process| match &node_process.running()?.status {
            Some(NodeStatus::Storage(status)) => status.refusing.clone(),
            _ => None,
        });
        let ready = storage.filter(|node_process| node_process.process_state() == ProcessState::Ready);
        SnapshotInputs {
            layout: self.setup.layout.clone(),
            manifest: self.setup.manifest.clone(),
            refusal,
            nodes: ready
                .map(|node_process| (node_process.name.clone(), node_process.http_address()))
                .collect(),
        }
    }

    pub(super) fn snapshot(&mut self, name: Option<String>, hidden: bool, reply_to: ControlReplyTarget) {
        let source = self.snapshot_source();
        self.response_tasks.spawn(async move {
            let default_prefix = if hidden { ".clone" } else { "snapshot" };
            let result = create_snapshot(&source, name.as_deref(), default_prefix).await;
            reply_to.send(to_response(result)).await;
        });
    }

    pub(super) fn restore(&mut self, name: String, label: String, force: bool, reply_to: ControlReplyTarget) {
        if let Some(node) =
            self.setup.processes.iter().find(|one| one.running().is_some_and(|one| one.fault.is_some()))
        {
            let heal = self.setup.layout.command_hint("break heal");
            let text = format!("{} has a simulated fault: end it first with {heal}", node.name);
            return self.respond(reply_to, ControlResponse::Rejected(text));
        }
        self.restoring = true;
        let processes = &self.setup.processes;
        let names =
            |part| processes.iter().filter(|one| one.component == part).map(|one| one.name.clone()).collect();
        let archive = self.archiver.iter().filter(|one| one.is_running()).map(|one| one.name().to_owned());
        let job = RestoreJob {
            source: self.snapshot_source(),
            instances: names(Component::Instance),
            storage: names(Component::Storage),
            archive: archive.collect(),
            running: processes
                .iter()
                .filter(|one| !matches!(one.state, LifecycleState::Terminated(_)))
                .map(|one| one.name.clone())
                .collect(),
            timeout: Duration::from_secs(self.setup.args.wait),
            events: self.events.clone(),
        };
        self.response_tasks.spawn(async move {
            let restored = job.restore(&name, &label, force).await;
            reply_to.send(to_response(restored)).await;
        });
    }
}

/// Tries the storage nodes in turn until one creates a snapshot that passes verification. Returns its name.
pub(super) async fn create_snapshot(
    source: &SnapshotInputs,
    name: Option<&str>,
    default_prefix: &str,
) -> Result<String, CreateSnapshotError> {
    let snapshot_dir = SnapshotDir::new(&source.layout);
    let (name, hidden) = snapshot_dir.reserve_name(name, default_prefix)?;
    let result = create_staged_snapshot(source, &snapshot_dir, &hidden)
        .await
        .and_then(|()| Ok(snapshot_dir.commit(&hidden, &name)?));
    if result.is_err() {
        // Release the reserved snapshot name by removing its staging directory. If that fails, the next start
        // removes the directory.
        let _ = snapshot_dir.remove(&hidden);
    }
    result.map(|()| name)
}

async fn create_staged_snapshot(
    source: &SnapshotInputs,
    snapshot_dir: &SnapshotDir,
    hidden: &str,
) -> Result<(), CreateSnapshotError> {
    let dir = snapshot_dir.dir().join(hidden);
    let mut reasons = Vec::new();
    for (node, address) in &source.nodes {
        snapshot_dir.clear_staging(hidden)?;
        let Err(error) = create_snapshot_on_node(*address, &dir, hidden, source.manifest.clone()).await
        else {
            return Ok(());
        };
        // In the error message, replace the snapshot's file paths with the storage node's. The snapshot's
        // files are hard links to the node's files, and will have been deleted by the time the user reads the
        // message.
        let rows = |dir: &Path| dir.join("rows").display().to_string();
        let reason = error_chain(&error).replace(&rows(&dir), &rows(&source.layout.storage_dir(node)));
        warn!(node, reason, "storage node failed to create a snapshot");
        reasons.push(format!("{node} failed to create a snapshot: {reason}"));
    }
    reasons.extend(source.refusal.clone());
    Err(match reasons.is_empty() {
        true => CreateSnapshotError::NoReadyNode(source.layout.clone()),
        false => CreateSnapshotError::AllNodesFailed(reasons),
    })
}

/// Asks one storage node to write a base backup to the staging directory, verifies the backup, and adds the
/// cluster's manifest to it. Verification reads every file, because the checksums were computed when the
/// files were written and would not reflect later damage.
async fn create_snapshot_on_node(
    address: SocketAddr,
    dir: &Path,
    staging_name: &str,
    manifest: String,
) -> Result<(), NodeSnapshotError> {
    let client = NodeClient::new(address).with_timeout(SNAPSHOT_REQUEST_TIMEOUT);
    match client.create_base_backup(&BaseBackupRequest { into: staging_name.to_owned() }).await {
        Ok(()) => {}
        Err(ClientError::Rejected { body, .. }) => return Err(NodeSnapshotError::Rejected { reason: body }),
        Err(error) => return Err(NodeSnapshotError::Request(error)),
    }
    let dir = dir.to_owned();
    let verified = tokio::task::spawn_blocking(move || {
        let mut backup = BaseBackup::open(&dir)?;
        backup.verify()?;
        backup.set_cluster_manifest(manifest)
    });
    Ok(verified.await??)
}

/// An in-place restore from a snapshot.
struct RestoreJob {
    source: SnapshotInputs,
    instances: Vec<String>,
    storage: Vec<String>,
    /// The name of the archive process, if it is running.
    archive: Vec<String>,
    /// The instances and storage nodes that were running, or about to restart, when the restore began.
    running: Vec<String>,
    /// Timeout for the cluster to become ready again.
    timeout: Duration,
    events: mpsc::UnboundedSender<SupervisorEvent>,
}

impl RestoreJob {
    /// Runs the restore and returns the message for the user.
    async fn restore(&self, name: &str, label: &str, force: bool) -> Result<String, RestoreError> {
        let began = Instant::now();
        let replaced = self.stop_and_replace_disks(name, force).await;
        match replaced {
            Ok(_) => {
                self.send_request(ControlRequest::Heal { name: None, other: None }).await;
                self.apply_to_all(ProcessAction::Start, &self.storage).await;
                self.apply_to_all(ProcessAction::Start, &self.instances).await;
            }
            Err(_) => self.apply_to_all(ProcessAction::Start, &self.running).await,
        }
        self.apply_to_all(ProcessAction::Start, &self.archive).await;
        // Accept control requests again now, because a cluster that fails to come up may need them.
        let _ = self.events.send(SupervisorEvent::RestoreFinished);
        let undo_message = match replaced? {
            Some(before) => self.rotate_undo_snapshots(&before, name),
            None => "The previous state could not be saved.".to_owned(),
        };
        if tokio::time::timeout(self.timeout, self.send_request(ControlRequest::WaitUntilReady))
            .await
            .is_err()
        {
            let (seconds, status_command) =
                (self.timeout.as_secs(), self.source.layout.command_hint("status"));
            return Err(RestoreError::NotReady {
                label: label.to_owned(),
                seconds,
                status_command,
                undo_message,
            });
        }
        let layout = self.source.layout.clone();
        let removed = tokio::task::spawn_blocking(move || blue_green::remove_restored_record(&layout)).await;
        let warning = removed.unwrap_or_else(|error| Err(error.to_string())).err().map(|error| {
            format!(
                " Warning: if this state is from a blue/green deployment, it is still read-only: {error}."
            )
        });
        Ok(format!(
            "Restored the cluster to {label} in {:.1} s. {undo_message}{}",
            began.elapsed().as_secs_f64(),
            warning.unwrap_or_default()
        ))
    }

    /// Deletes the oldest undo snapshots (those taken automatically before a restore), and returns a message
    /// that explains how to undo this restore.
    fn rotate_undo_snapshots(&self, before: &str, restored: &str) -> String {
        let layout = &self.source.layout;
        let undo = format!("To undo this, run {}.", layout.command_hint(&format!("restore {before}")));
        match SnapshotDir::new(layout).rotate_undo_snapshots(before, restored) {
            Ok(removed) if removed.is_empty() => undo,
            Ok(removed) => format!(
                "{undo} Only the last {MAX_UNDO_SNAPSHOTS} undo snapshots are kept. Deleted: {}.",
                removed.join(", ")
            ),
            Err(error) => {
                format!("{undo} Older undo snapshots could not be deleted: {}.", error_chain(&error))
            }
        }
    }

    /// Stops all processes and replaces the storage nodes' disks. Returns the name of the snapshot of the
    /// previous state, if one was saved.
    async fn stop_and_replace_disks(
        &self,
        name: &str,
        force: bool,
    ) -> Result<Option<String>, ReplaceDisksError> {
        let snapshot_dir = SnapshotDir::new(&self.source.layout);
        let backup = snapshot_dir.find(name)?;
        self.apply_to_all(ProcessAction::Stop, &self.instances).await;
        // The instances are stopped, so the snapshot that allows undoing the restore contains every write.
        let undo = snapshot_dir.next_undo_name()?;
        let before = match create_snapshot(&self.source, Some(&undo), "").await {
            Err(error) if !force => return Err(ReplaceDisksError::UndoSnapshot(error)),
            before => before.ok(),
        };
        // Stop the archive process before the storage nodes, so that it records the last changes and they
        // stay restorable.
        self.apply_to_all(ProcessAction::Stop, &self.archive).await;
        self.apply_to_all(ProcessAction::Stop, &self.storage).await;
        let (layout, names) = (self.source.layout.clone(), self.storage.clone());
        let replaced = tokio::task::spawn_blocking(move || layout.replace_disks(&backup, &names)).await;
        replaced??;
        Ok(before)
    }

    /// Sends a request to the supervisor immediately. The future completes when the request has been handled
    /// or dropped.
    fn send_request(&self, request: ControlRequest) -> impl Future<Output = ()> + use<> {
        let (reply, response) = oneshot::channel();
        let _ = self
            .events
            .send(SupervisorEvent::InternalRequest { request, reply_to: ControlReplyTarget::Channel(reply) });
        async { drop(response.await) }
    }

    async fn apply_to_all(&self, action: ProcessAction, names: &[String]) {
        let pending: Vec<_> = names
            .iter()
            .map(|name| self.send_request(ControlRequest::Process(action, name.clone())))
            .collect();
        for request in pending {
            request.await;
        }
    }
}

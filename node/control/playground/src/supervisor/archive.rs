//! Supervises the archive process, which records the cluster's change log, and creates the base backups that
//! it requests.
//!
//! Nothing waits for the archive process, and the cluster can be ready without it.

use std::net::SocketAddr;
use std::process::{Child, Command};
use std::time::Duration;

use crds::manifest;
use crds::names::Component;
use crds::validate::validate;
use node_api::command::{ArchiveCommand, BackupOptions, NodeOptions};
use node_api::{ArchiveStatus, NodeStatus};
use node_archive::Archive;
use node_base_backup::BaseBackup;
use rustix::process::Signal;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time;
use tracing::{error, info, warn};

use super::{Supervisor, SupervisorEvent, restore};
use crate::control::{ControlReplyTarget, ControlResponse, ProcessAction};
use crate::error_chain;
use crate::object_store;
use crate::ports::loopback;
use crate::process;
use crate::process_config::ClusterSetup;
use crate::snapshots::SnapshotDir;
use crate::status::{ArchiveReport, ProcessState};
use crate::status_watch::watch_node_status;

/// Delay before restarting the process or retrying a base backup.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Time that the archive process gets to record the last changes at shutdown.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(4);

pub(super) enum ArchiverEvent {
    StatusReported {
        incarnation: u64,
        status: Option<Box<NodeStatus>>,
    },
    StartDue {
        incarnation: u64,
    },
    /// An attempt to create a base backup has succeeded or failed.
    BaseBackupFinished,
}

pub(super) struct ArchiverProcess {
    name: String,
    http: SocketAddr,
    incarnation: u64,
    running: Option<(Child, AbortHandle)>,
    status: Option<ArchiveStatus>,
    /// Whether a command has stopped the process or is stopping it.
    stopped_by_command: bool,
    paused: bool,
    base_backup_in_progress: bool,
    exit_waiters: Vec<ControlReplyTarget>,
}

impl ArchiverProcess {
    /// Returns the archiver's initial state, or `None` if the manifest does not enable archiving.
    pub(super) fn from_setup(setup: &ClusterSetup) -> Option<ArchiverProcess> {
        setup.archive_port.map(|port| ArchiverProcess {
            name: format!("{}-archive", setup.cluster.name),
            http: loopback(port),
            incarnation: 0,
            running: None,
            status: None,
            stopped_by_command: false,
            paused: false,
            base_backup_in_progress: false,
            exit_waiters: Vec::new(),
        })
    }
    pub(super) fn name(&self) -> &str {
        &self.name
    }
    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }
    fn signal(&mut self, signals: &[Signal]) {
        for signal in signals {
            if let Some((child, _)) = &mut self.running {
                process::send_signal(child, *signal);
            }
        }
    }
    pub(super) fn report(&self) -> ArchiveReport {
        let state = match (&self.running, &self.status) {
            (None, _) if self.stopped_by_command => ProcessState::Stopped,
            (None, _) => ProcessState::Dead,
            (Some(_), _) if self.paused => ProcessState::Paused,
            (Some(_), Some(status)) if status.ready => ProcessState::Ready,
            (Some(_), _) => ProcessState::Starting,
        };
        let status = self.status.clone().unwrap_or_default();
        ArchiveReport {
            name: self.name.clone(),
            state,
            http: self.http.port(),
            pid: self.running.as_ref().map(|(child, _)| child.id()),
            earliest_restorable_time: status.earliest_restorable_time,
            latest_restorable_time: status.latest_restorable_time,
            restorable: status.restorable,
            last_error: status.trouble,
            store: status.store,
        }
    }
}

/// Builds the command line of the archive process.
fn command(setup: &ClusterSetup, archiver: &ArchiverProcess) -> Command {
    let (layout, cluster) = (&setup.layout, &setup.cluster);
    let storage = setup.processes.iter().filter(|node_process| node_process.component == Component::Storage);
    let archive = ArchiveCommand {
        node: NodeOptions {
            cluster: cluster.name.to_string(),
            mode: cluster.mode,
            storage_addresses: storage.map(|node_process| node_process.address.to_string()).collect(),
            http: archiver.http,
            zone: None,
            tls: setup.node_tls_options(Component::Instance),
        },
        dir: layout.archive_dir(),
        window: cluster.effective_backtrack_window().unwrap_or_default(),
        listen: None,
        backup: cluster.backup.as_ref().map(|backup| BackupOptions {
            bucket: backup.s3.bucket_options(setup.args.store.store_keys.clone()),
            retention: backup.retention,
            ownership: object_store::backup_ownership(&setup.args.store, layout),
        }),
        snapshots_dir: cluster.backup.is_some().then(|| layout.snapshots_dir()),
    };
    let mut command = Command::new(&setup.binary);
    command.args(archive.build());
    command
}

impl Supervisor {
    pub(super) fn start_archiver(&mut self) {
        let Some(archiver) = self.archiver.as_mut().filter(|archiver| archiver.running.is_none()) else {
            return;
        };
        archiver.incarnation += 1;
        (archiver.stopped_by_command, archiver.paused) = (false, false);
        let incarnation = archiver.incarnation;
        let log = self.setup.layout.open_log(&archiver.name).map_err(std::io::Error::other);
        let child = match log.and_then(|log| process::spawn(command(&self.setup, archiver), None, log)) {
            Ok(child) => child,
            Err(error) => {
                error!(process = archiver.name, %error, "failed to start a cluster process");
                return self.schedule_event(
                    RETRY_DELAY,
                    SupervisorEvent::Archive(ArchiverEvent::StartDue { incarnation }),
                );
            }
        };
        let _ = std::fs::write(self.setup.layout.pid_file(&archiver.name), format!("{}\n", child.id()));
        let events = self.events.clone();
        let status_watch = self.tasks.spawn(watch_node_status(archiver.http, move |status| {
            let _ = events.send(SupervisorEvent::Archive(ArchiverEvent::StatusReported {
                incarnation,
                status: status.map(Box::new),
            }));
        }));
        archiver.running = Some((child, status_watch));
    }

    /// Enables archiving on a running cluster and saves the backtrack window in its spec.
    pub(super) fn enable_archive(&mut self, window: String) -> ControlResponse {
        if self.archiver.is_some() {
            return ControlResponse::Success("point-in-time recovery is already enabled".into());
        }
        match self.save_backtrack_window(Some(window.clone())) {
            Ok(()) => ControlResponse::Success(format!(
                "point-in-time recovery is enabled from now on, with a window of {window}"
            )),
            Err(reason) => ControlResponse::Rejected(reason),
        }
    }

    /// Changes the backtrack window. A running archive process is restarted with the new window, or stopped if the
    /// cluster no longer needs it.
    pub(super) fn set_backtrack_window(&mut self, window: Option<String>, reply_to: ControlReplyTarget) {
        let was_running = self.archiver.as_ref().is_some_and(ArchiverProcess::is_running);
        if let Err(reason) = self.save_backtrack_window(window) {
            return self.respond(reply_to, ControlResponse::Rejected(reason));
        }
        match self.archiver.as_mut().filter(|_| was_running) {
            Some(archiver) => {
                archiver.signal(&[Signal::TERM, Signal::CONT]);
                archiver.exit_waiters.push(reply_to);
            }
            None => {
                self.archiver.take_if(|_| self.setup.archive_port.is_none());
                self.respond(reply_to, ControlResponse::Success("the backtrack window has changed".into()));
            }
        }
    }

    /// Validates a backtrack window, saves it in the spec, and starts the archive process if there is none yet.
    /// The error is a message for the user.
    fn save_backtrack_window(&mut self, window: Option<String>) -> Result<(), String> {
        let mut manifest =
            manifest::parse(&self.setup.manifest).expect("the manifest was validated at startup");
        manifest.spec.backtrack_window = window;
        let cluster = validate(&manifest)
            .map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))?;
        if manifest.spec.backtrack_window.is_some()
            && cluster.backtrack_window.is_none_or(|window| window.is_zero())
        {
            return Err("specify a backtrack window greater than zero, such as 24h".into());
        }
        let port = match (cluster.effective_backtrack_window(), self.setup.archive_port) {
            (None, _) => None,
            (Some(_), Some(port)) => Some(port),
            (Some(_), None) => Some(
                self.setup
                    .port_block
                    .free_port_except(&self.used_ports())
                    .map_err(|error| error.to_string())?,
            ),
        };
        let written = self.setup.layout.record().and_then(|record| {
            let Some(mut record) = record else { return Ok(()) };
            record.spec.backtrack_window.clone_from(&manifest.spec.backtrack_window);
            self.setup.layout.write_metadata(&record)
        });
        written.map_err(|error| error.to_string())?;
        self.setup.manifest = serde_json::to_string(&manifest).expect("plain data becomes JSON");
        self.setup.cluster.backtrack_window = cluster.backtrack_window;
        self.setup.archive_port = port;
        if self.archiver.is_none() {
            self.archiver = ArchiverProcess::from_setup(&self.setup);
            self.start_archiver();
        }
        Ok(())
    }

    pub(super) fn handle_archiver_event(&mut self, event: ArchiverEvent) {
        let Some(archiver) = &mut self.archiver else { return };
        match event {
            ArchiverEvent::StatusReported { incarnation, status } if incarnation == archiver.incarnation => {
                archiver.status = match status.map(|status| *status) {
                    Some(NodeStatus::Archive(status)) => Some(status),
                    Some(NodeStatus::Instance(_) | NodeStatus::Storage(_)) | None => None,
                };
                self.create_base_backup_if_needed();
            }
            ArchiverEvent::StartDue { incarnation }
                if incarnation == archiver.incarnation && !archiver.stopped_by_command =>
            {
                self.start_archiver()
            }
            ArchiverEvent::BaseBackupFinished => archiver.base_backup_in_progress = false,
            ArchiverEvent::StatusReported { .. } | ArchiverEvent::StartDue { .. } => {}
        }
    }

    /// Creates a base backup in the background if the archive has requested one.
    fn create_base_backup_if_needed(&mut self) {
        let (source, restoring) = (self.snapshot_source(), self.restoring);
        let Some(archiver) = self.archiver.as_mut().filter(|one| !one.base_backup_in_progress && !restoring)
        else {
            return;
        };
        let Some(volume) = archiver.status.as_ref().and_then(|status| status.wants_seed.clone()) else {
            return;
        };
        let destination = Archive::new(&self.setup.layout.archive_dir()).pending_backup_dir(&volume);
        if destination.exists() {
            return;
        }
        archiver.base_backup_in_progress = true;
        let events: mpsc::UnboundedSender<SupervisorEvent> = self.events.clone();
        self.response_tasks.spawn(async move {
            let snapshot_dir = SnapshotDir::new(&source.layout);
            let placed = restore::create_snapshot(&source, None, ".archive").await.and_then(|name| {
                let backup_path = snapshot_dir.dir().join(&name);
                let is_same_volume =
                    BaseBackup::open(&backup_path).is_ok_and(|backup| backup.manifest().volume == volume);
                match is_same_volume && std::fs::rename(&backup_path, &destination).is_ok() {
                    true => Ok(()),
                    false => Ok(snapshot_dir.remove(&name)?),
                }
            });
            if let Err(error) = placed {
                warn!(
                    error = error_chain(&error),
                    "failed to create a base backup for the archive; retrying"
                );
                time::sleep(RETRY_DELAY).await;
            }
            let _ = events.send(SupervisorEvent::Archive(ArchiverEvent::BaseBackupFinished));
        });
    }

    /// Checks whether the archive process has exited, and schedules a restart unless a command stopped it.
    pub(super) fn reap_archiver(&mut self) {
        let Some(archiver) = &mut self.archiver else { return };
        let Some((child, status_watch)) = &mut archiver.running else { return };
        let how = match child.try_wait() {
            Ok(None) => return,
            Ok(Some(status)) => status.to_string(),
            Err(error) => error.to_string(),
        };
        status_watch.abort();
        (archiver.running, archiver.status) = (None, None);
        let _ = std::fs::remove_file(self.setup.layout.pid_file(&archiver.name));
        info!(process = archiver.name, how, "a cluster process exited");
        let (incarnation, stopped_by_command, name) =
            (archiver.incarnation, archiver.stopped_by_command, archiver.name.clone());
        let exit_waiters = std::mem::take(&mut archiver.exit_waiters);
        // A client waits for a process that no command has stopped only if its window has changed.
        let delay = if exit_waiters.is_empty() { RETRY_DELAY } else { Duration::ZERO };
        for reply_to in exit_waiters {
            self.respond(reply_to, ControlResponse::Success(format!("{name} exited ({how})")));
        }
        if self.setup.archive_port.is_none() {
            self.archiver = None;
        } else if !stopped_by_command {
            self.schedule_event(delay, SupervisorEvent::Archive(ArchiverEvent::StartDue { incarnation }));
        }
    }

    /// Starts, stops, kills, pauses or resumes the archive process.
    pub(super) fn apply_action_to_archiver(&mut self, action: ProcessAction, reply_to: ControlReplyTarget) {
        let Some(archiver) = &mut self.archiver else { return };
        let name = archiver.name.clone();
        let was_running = archiver.is_running();
        let message = match action {
            ProcessAction::Start => {
                self.start_archiver();
                format!("{name} started")
            }
            ProcessAction::Kill | ProcessAction::Stop => {
                archiver.stopped_by_command = true;
                if was_running {
                    let kill = action == ProcessAction::Kill;
                    archiver.signal(if kill { &[Signal::KILL] } else { &[Signal::TERM, Signal::CONT] });
                    return archiver.exit_waiters.push(reply_to);
                }
                format!("{name} was not running; it stays down until you start it")
            }
            ProcessAction::Resume if was_running && !archiver.paused => format!("{name} is not paused"),
            ProcessAction::Pause | ProcessAction::Resume if was_running => {
                archiver.paused = action == ProcessAction::Pause;
                archiver.signal(&[if archiver.paused { Signal::STOP } else { Signal::CONT }]);
                format!("{name} {}", if archiver.paused { "paused" } else { "resumed" })
            }
            ProcessAction::Pause | ProcessAction::Resume => {
                return self.respond(
                    reply_to,
                    ControlResponse::Rejected(format!("{name} is not running: start it first")),
                );
            }
            ProcessAction::LoseDisk => {
                let text = format!("{name} is not a storage node: only a storage node can lose its disk");
                return self.respond(reply_to, ControlResponse::Rejected(text));
            }
        };
        self.respond(reply_to, ControlResponse::Success(message));
    }

    /// Stops the archive process while the storage nodes can still send it the last changes.
    pub(super) async fn stop_archiver(&mut self, incoming: &mut mpsc::UnboundedReceiver<SupervisorEvent>) {
        let Some(archiver) = &mut self.archiver else { return };
        archiver.stopped_by_command = true;
        archiver.signal(&[Signal::TERM, Signal::CONT]);
        let deadline = time::Instant::now() + SHUTDOWN_GRACE_PERIOD;
        while self.archiver.as_ref().is_some_and(ArchiverProcess::is_running) {
            match time::timeout_at(deadline, incoming.recv()).await {
                Ok(Some(SupervisorEvent::ChildExited)) => self.reap_children(),
                Ok(event) => self.handle_event_during_shutdown(event),
                Err(_) => {
                    self.archiver.iter_mut().for_each(|archiver| archiver.signal(&[Signal::KILL]));
                    return;
                }
            }
        }
    }
}

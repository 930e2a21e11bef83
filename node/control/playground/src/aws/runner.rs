//! Runs one cluster for the RDS API, with one thread that executes jobs in order and another that watches the
//! cluster's status.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};

use crds::auto_pause::AutoPauseStage;
use crds::target_time::TargetTime;
use jiff::Timestamp;
use node_aws::platform::{PauseState, PlatformError, PlatformResult, RenamedCluster, ResourceState};
use tracing::{error, warn};

use super::clusters::ClusterNotification;
use crate::backup_commands::backtrack_to;
use crate::cluster_registry::ClusterRegistry;
use crate::control::{self, ControlError, ControlRequest, ControlResponse, ProcessAction};
use crate::data_dir::DataDir;
use crate::process;
use crate::snapshots::SnapshotDir;
use crate::status::{ProcessState, StatusReport};

/// Timeout for a cluster to start accepting control requests, and for one request.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between attempts to reach a starting cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often a cluster's status is refreshed. Polling is needed because the latest restorable time advances
/// every second without a change notification.
const STATUS_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// A long-running operation, queued for the cluster's worker thread.
pub(super) enum ClusterJob {
    /// Starts watching the status of a cluster that this worker did not start, as soon as the cluster accepts
    /// control requests.
    Adopt,
    /// Runs the task that sets up the cluster's data, such as restoring a snapshot, then starts the cluster
    /// with these arguments for `up`.
    Start(Vec<String>, FallibleTask),
    Stop,
    /// Stops the cluster, then signals completion by dropping the channel sender.
    Shutdown(mpsc::Sender<()>),
    /// Signals that all earlier jobs are done by dropping the channel sender.
    Barrier(mpsc::Sender<()>),
    /// Creates the named snapshot, which stays in [`ObservedCluster::snapshotting`] until the job ends.
    Snapshot(String),
    /// Stops the cluster and deletes its data. No later job runs. Does nothing if a final snapshot was
    /// requested but does not exist.
    Delete {
        final_snapshot: Option<String>,
        remove: FallibleTask,
    },
    Request(ControlRequest),
    /// Restarts the named instance.
    Restart(String),
    /// Backtracks the cluster to this point in time.
    Backtrack(Timestamp),
}

/// A deferred task that may fail.
pub(super) type FallibleTask = Box<dyn FnOnce() -> PlatformResult + Send>;

/// A failure to run or control a cluster's supervisor.
#[derive(Debug, thiserror::Error)]
enum RunnerError {
    #[error("cannot start the cluster: {0}")]
    Spawn(io::Error),
    #[error("timed out waiting for the cluster's control socket")]
    StartTimeout,
    #[error("the cluster exited ({status}): {}", log.join(" | "))]
    Exited { status: ExitStatus, log: Vec<String> },
    #[error("cannot watch the cluster's status: {0}")]
    Watch(io::Error),
    #[error("the cluster was not deleted because its final snapshot {0} failed")]
    FinalSnapshot(String),
    #[error("the cluster sent an unexpected response to a control request")]
    UnexpectedResponse,
}

impl From<RunnerError> for PlatformError {
    fn from(error: RunnerError) -> PlatformError {
        PlatformError::backend(error)
    }
}

/// The last observed state of a cluster, and its operations in progress.
#[derive(Debug)]
pub(super) struct ObservedCluster {
    /// The cluster's name in the API. After a switchover, it changes together with the API's metadata.
    name: String,
    /// The state of the cluster as a whole.
    pub(super) state: ResourceState,
    pub(super) report: Option<StatusReport>,
    /// Instances being added, with their promotion tiers, until the status report lists them.
    pub(super) adding: BTreeMap<String, u8>,
    pub(super) removing: BTreeSet<String>,
    /// Instances being restarted, with their previous process IDs.
    pub(super) restarting: BTreeMap<String, Option<u32>>,
    /// Whether the most recent backtrack failed.
    pub(super) backtrack_failed: bool,
    /// Instances that have been ready at least once.
    pub(super) ever_ready: BTreeSet<String>,
    /// Instances that an automatic pause has stopped and that have not finished starting since.
    pub(super) sleeping: BTreeSet<String>,
    /// The instance that was the writer most recently.
    pub(super) last_writer: Option<String>,
    /// Snapshots that were requested and have neither succeeded nor failed yet.
    pub(super) snapshotting: BTreeSet<String>,
}

impl ObservedCluster {
    /// Switches to the names from a switchover. `report` is `None` if the cluster is not running.
    pub(super) fn rename(&mut self, renamed: &RenamedCluster, report: Option<StatusReport>) {
        let new_name = |name: &String| renamed.instances.get(name).unwrap_or(name).clone();
        for names in [&mut self.ever_ready, &mut self.sleeping, &mut self.removing] {
            *names = names.iter().map(new_name).collect();
        }
        self.last_writer = self.last_writer.as_ref().map(new_name);
        // The rename has restarted every instance.
        self.restarting.clear();
        self.adding.retain(|name, _| !renamed.instances.contains_key(name));
        (self.name, self.report) = (renamed.to.clone(), None);
        if let Some(report) = report {
            record_report(self, report);
        }
    }

    pub(super) fn pause_state(&self) -> PauseState {
        let auto_pause = self.report.as_ref().and_then(|report| report.auto_pause);
        match auto_pause.filter(|_| self.state == ResourceState::Available).map(|auto_pause| auto_pause.stage)
        {
            None | Some(AutoPauseStage::Active) => PauseState::Running,
            Some(AutoPauseStage::Pausing) => PauseState::Pausing,
            Some(AutoPauseStage::Paused) => PauseState::Paused,
            Some(AutoPauseStage::Resuming) => PauseState::Resuming,
        }
    }
}

#[derive(Clone)]
pub(super) struct ClusterRunner {
    pub(super) name: String,
    pub(super) layout: DataDir,
    pub(super) observed: Arc<Mutex<ObservedCluster>>,
    jobs: mpsc::Sender<ClusterJob>,
}

impl ClusterRunner {
    pub(super) fn new(
        name: String,
        layout: DataDir,
        state: ResourceState,
        notifications: mpsc::Sender<ClusterNotification>,
    ) -> io::Result<ClusterRunner> {
        let observed = ObservedCluster {
            name: name.clone(),
            state,
            report: None,
            adding: <_>::default(),
            removing: <_>::default(),
            restarting: <_>::default(),
            ever_ready: <_>::default(),
            sleeping: <_>::default(),
            last_writer: None,
            snapshotting: <_>::default(),
            backtrack_failed: false,
        };
        let (jobs, incoming) = mpsc::channel();
        let runner = ClusterRunner { name, layout, observed: Arc::new(Mutex::new(observed)), jobs };
        let worker = JobWorker {
            layout: runner.layout.clone(),
            observed: runner.observed.clone(),
            notifications,
            child: None,
        };
        // The cluster's supervisor is killed when the thread that spawned it exits, so this thread lives as
        // long as the cluster.
        std::thread::Builder::new().name("aws-runner".into()).spawn(move || worker.run(&incoming))?;
        Ok(runner)
    }

    pub(super) fn observed(&self) -> MutexGuard<'_, ObservedCluster> {
        lock(&self.observed)
    }

    pub(super) fn enqueue(&self, job: ClusterJob) {
        // If the worker thread is gone, the cluster has been deleted.
        let _ = self.jobs.send(job);
    }

    /// Creates a temporary snapshot for a clone, and returns its name.
    pub(super) fn create_hidden_snapshot(&self) -> PlatformResult<String> {
        match self.request_and_refresh(&ControlRequest::Snapshot { name: None, hidden: true })? {
            ControlResponse::Success(name) => Ok(name),
            _ => Err(RunnerError::UnexpectedResponse.into()),
        }
    }

    /// Sends a [`ControlRequest::ApplySettings`], and returns the server variables that need a restart.
    pub(super) fn apply_settings(&self, request: &ControlRequest) -> PlatformResult<Vec<String>> {
        match self.request_and_refresh(request)? {
            ControlResponse::SettingsApplied { pending_restart } => Ok(pending_restart),
            _ => Err(RunnerError::UnexpectedResponse.into()),
        }
    }

    /// Sends a control request, waits for the response, and then refreshes the observed state.
    pub(super) fn request_and_refresh(&self, request: &ControlRequest) -> PlatformResult<ControlResponse> {
        let done = send_request(&self.layout, request)?;
        if let Ok(ControlResponse::Status(report)) =
            control::send_request(&self.layout.control_socket(), &ControlRequest::Status, CONTROL_TIMEOUT)
        {
            apply_report(&self.layout, &self.observed, *report);
        }
        Ok(done)
    }
}

fn lock(observed: &Mutex<ObservedCluster>) -> MutexGuard<'_, ObservedCluster> {
    observed.lock().unwrap_or_else(PoisonError::into_inner)
}

fn send_request(layout: &DataDir, request: &ControlRequest) -> PlatformResult<ControlResponse> {
    let timeout = if matches!(request, ControlRequest::Snapshot { .. }) {
        control::SNAPSHOT_TIMEOUT
    } else {
        CONTROL_TIMEOUT
    };
    match control::send_request(&layout.control_socket(), request, timeout) {
        Ok(ControlResponse::Rejected(text)) => Err(PlatformError::InvalidState(text)),
        result => result.map_err(PlatformError::backend),
    }
}

struct JobWorker {
    layout: DataDir,
    observed: Arc<Mutex<ObservedCluster>>,
    notifications: mpsc::Sender<ClusterNotification>,
    child: Option<Child>,
}

impl JobWorker {
    fn name(&self) -> String {
        lock(&self.observed).name.clone()
    }

    fn run(mut self, jobs: &mpsc::Receiver<ClusterJob>) {
        for job in jobs {
            let done = match job {
                ClusterJob::Start(arguments, first) => {
                    first().and_then(|()| self.start(arguments)).inspect_err(|_| {
                        lock(&self.observed).state = ResourceState::Failed;
                    })
                }
                ClusterJob::Adopt => self.wait_and_watch_status(None),
                ClusterJob::Stop => self.stop(ResourceState::Stopped),
                ClusterJob::Shutdown(done) => {
                    let stopped = self.stop(ResourceState::Stopped);
                    drop(done);
                    stopped
                }
                ClusterJob::Barrier(done) => {
                    drop(done);
                    Ok(())
                }
                ClusterJob::Snapshot(name) => {
                    let result = send_request(
                        &self.layout,
                        &ControlRequest::Snapshot { name: Some(name.clone()), hidden: false },
                    );
                    lock(&self.observed).snapshotting.remove(&name);
                    result.map(drop)
                }
                ClusterJob::Delete { final_snapshot: Some(name), .. }
                    if SnapshotDir::new(&self.layout).find(&name).is_err() =>
                {
                    let runs = send_request(&self.layout, &ControlRequest::Status).is_ok();
                    lock(&self.observed).state =
                        if runs { ResourceState::Available } else { ResourceState::Stopped };
                    Err(RunnerError::FinalSnapshot(name).into())
                }
                ClusterJob::Delete { remove, .. } => {
                    let removed = self.stop(ResourceState::Deleting).and_then(|()| remove());
                    if let Err(error) = removed {
                        error!(cluster = self.name(), %error, "failed to remove the data of a deleted cluster");
                    }
                    let _ = self.notifications.send(ClusterNotification::Changed);
                    return;
                }
                ClusterJob::Request(request) => {
                    send_request(&self.layout, &request).map(drop).inspect_err(|_| {
                        if let ControlRequest::AddInstance { name, .. } = &request {
                            lock(&self.observed).adding.remove(name);
                        }
                    })
                }
                ClusterJob::Backtrack(to) => {
                    let done = backtrack_to(&self.layout, TargetTime::At(to), false)
                        .map(drop)
                        .map_err(PlatformError::backend);
                    let mut observed = lock(&self.observed);
                    (observed.state, observed.backtrack_failed) = (ResourceState::Available, done.is_err());
                    done
                }
                ClusterJob::Restart(name) => {
                    let stopped = send_request(
                        &self.layout,
                        &ControlRequest::Process(ProcessAction::Stop, name.clone()),
                    );
                    stopped
                        .and_then(|_| {
                            send_request(&self.layout, &ControlRequest::Process(ProcessAction::Start, name))
                        })
                        .map(drop)
                }
            };
            if let Err(error) = done {
                warn!(cluster = self.name(), %error, "cluster operation failed");
            }
            let _ = self.notifications.send(ClusterNotification::Changed);
        }
        // The job channel is closed, so the process is about to exit. Stop the cluster first.
        let _ = self.stop(ResourceState::Stopped);
    }

    fn start(&mut self, arguments: Vec<String>) -> PlatformResult {
        let log = self.layout.open_log("playground").map_err(PlatformError::backend)?;
        let mut command = Command::new(process::current_binary().map_err(RunnerError::Spawn)?);
        command
            .args(["playground", "--data-dir"])
            .arg(self.layout.root())
            .args(["up", "--supervise"])
            .args(arguments);
        let child = process::spawn(command, None, log).map_err(RunnerError::Spawn)?;
        self.wait_and_watch_status(Some(child))
    }

    /// Waits until the cluster accepts control requests, then starts watching its status.
    fn wait_and_watch_status(&mut self, mut child: Option<Child>) -> PlatformResult {
        let began = Instant::now();
        let report = loop {
            match control::send_request(
                &self.layout.control_socket(),
                &ControlRequest::Status,
                CONTROL_TIMEOUT,
            ) {
                Ok(ControlResponse::Status(report)) => break *report,
                _ if began.elapsed() > CONTROL_TIMEOUT => {
                    let _ = child.map(|mut child| child.kill());
                    return Err(RunnerError::StartTimeout.into());
                }
                _ => {}
            }
            if let Some(Ok(Some(status))) = child.as_mut().map(Child::try_wait) {
                let log = self.layout.log_tail("playground", 3);
                return Err(RunnerError::Exited { status, log }.into());
            }
            std::thread::park_timeout(POLL_INTERVAL);
        };
        self.child = child;
        let (layout, observed, notifications) =
            (self.layout.clone(), self.observed.clone(), self.notifications.clone());
        apply_report(&layout, &observed, report.clone());
        let follower = std::thread::Builder::new().name("aws-follower".into());
        let started = follower.spawn(move || watch_status(&layout, &observed, &notifications, report));
        started.map_err(RunnerError::Watch)?;
        let _ = self.notifications.send(ClusterNotification::Started(self.name()));
        Ok(())
    }

    fn stop(&mut self, final_state: ResourceState) -> PlatformResult {
        if let Some(mut child) = self.child.take() {
            let shutdown_result = send_request(&self.layout, &ControlRequest::Down);
            if shutdown_result.is_err() {
                // The supervisor is already exiting or is unresponsive.
                let _ = child.kill();
            }
            child.wait().map_err(PlatformError::backend)?;
        }
        let mut observed = lock(&self.observed);
        observed.state = final_state;
        observed.ever_ready.clear();
        observed.restarting.clear();
        observed.sleeping.clear();
        Ok(())
    }
}

/// Copies every status change of the cluster into its observed state, until the cluster stops.
fn watch_status(
    layout: &DataDir,
    observed: &Mutex<ObservedCluster>,
    notifications: &mpsc::Sender<ClusterNotification>,
    mut last: StatusReport,
) {
    loop {
        match control::send_request(
            &layout.control_socket(),
            &ControlRequest::WaitForChange(Box::new(last.clone())),
            STATUS_REFRESH_INTERVAL,
        ) {
            Ok(ControlResponse::Status(report)) => {
                last = *report;
                apply_report(layout, observed, last.clone());
                if notifications.send(ClusterNotification::Changed).is_err() {
                    return;
                }
            }
            // The read timed out because nothing changed.
            Err(ControlError::NoResponse { source, .. }) if source.kind() == io::ErrorKind::WouldBlock => {}
            Ok(_) | Err(_) => break,
        }
    }
    let mut observed = lock(observed);
    if observed.state == ResourceState::Available {
        // The cluster was stopped outside the API.
        observed.state = ResourceState::Stopped;
    }
    drop(observed);
    let _ = notifications.send(ClusterNotification::Changed);
}

/// Records a report, unless a switchover has given the cluster names that the API does not use yet.
fn apply_report(layout: &DataDir, observed: &Mutex<ObservedCluster>, report: StatusReport) {
    let public_name = ClusterRegistry::read(layout).ok().and_then(|it| Some(it.identity(layout)?.name()));
    let mut observed = lock(observed);
    if public_name.is_none_or(|name| name == observed.name) {
        record_report(&mut observed, report);
    }
}

fn record_report(observed: &mut ObservedCluster, report: StatusReport) {
    let storage = report.storage.iter().filter(|node| node.state == ProcessState::Ready).count();
    if matches!(observed.state, ResourceState::Creating | ResourceState::Starting)
        && storage == report.storage.len()
    {
        observed.state = ResourceState::Available;
    }
    for instance in &report.instances {
        observed.adding.remove(&instance.name);
        if report.is_auto_paused() {
            observed.sleeping.insert(instance.name.clone());
        } else if instance.state != ProcessState::Starting {
            observed.sleeping.remove(&instance.name);
        }
        if instance.state != ProcessState::Ready {
            continue;
        }
        observed.ever_ready.insert(instance.name.clone());
        if observed.restarting.get(&instance.name).is_some_and(|before| *before != instance.pid) {
            observed.restarting.remove(&instance.name);
        }
    }
    observed.removing.retain(|name| report.instances.iter().any(|instance| instance.name == *name));
    if let Some(writer) = report.writer() {
        observed.last_writer = Some(writer.name.clone());
    }
    observed.report = Some(report);
}

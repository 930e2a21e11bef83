//! The supervisor runs a cluster: it spawns the processes, watches their status, handles control requests and
//! shuts them down.
//!
//! All events are handled one at a time on the main thread. That thread also spawns every child, which ties
//! the children's lifetime to this process (see [`crate::process`]).

mod archive;
mod auto_pause;
mod control_requests;
mod data_dir_identity;
mod realism;
mod reconfigure;
mod rename;
mod restore;
mod snapshot_schedule;
mod sql_setup;
mod state_publisher;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use console::ConsoleLogin;
use console::cluster_view::ClusterView;
use crds::names::Component;
use node_api::NodeStatus;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{self, Instant};
use tracing::{error, info, warn};

use archive::ArchiverProcess;
use auto_pause::AutoPauseState;
use control_requests::is_mutating;
use rename::RenameState;

use crate::PlaygroundError;
use crate::control::{self, ControlReplyTarget, ControlRequest, ControlResponse};
use crate::data_dir::DataDirError;
use crate::managed_process::{LifecycleState, NodeProcess, RunningProcess, StopReason};
use crate::process_config::ClusterSetup;
use crate::sql_setup::{SetupError, SqlSetup};
use crate::startup_progress::{PROGRESS_INTERVAL, StartupProgress};
use crate::status::StatusReport;
use crate::status_watch::watch_node_status;
use crate::{blue_green, timed_faults, web_console};

/// How long to wait for killed processes to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait at shutdown for the last responses to control requests to be written.
const RESPONSE_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of log lines to quote when a process crashes.
const CRASH_LOG_LINES: usize = 3;
/// `up` fails once every instance has crashed this many times in a row before the cluster was ready.
const STARTUP_CRASHES_MAX: u32 = 2;

/// The reason why a cluster was shut down in an orderly way.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ShutdownCause {
    /// A signal, such as Ctrl-C.
    Signal,
    /// The `down` command.
    Request,
}

enum SupervisorEvent {
    ChildExited,
    StatusReported {
        run: u64,
        status: Option<Box<NodeStatus>>,
    },
    RestartDue {
        run: u64,
    },
    Request {
        request: ControlRequest,
        reply_to: ControlReplyTarget,
    },
    /// A request from a running restore. The supervisor accepts it even though it rejects all other changes
    /// during the restore.
    InternalRequest {
        request: ControlRequest,
        reply_to: ControlReplyTarget,
    },
    RestoreFinished,
    SqlSetupFinished(Result<SqlSetup, SetupError>),
    Archive(archive::ArchiverEvent),
    /// Timer for checking whether a scheduled snapshot is due.
    ScheduleDue,
    /// Timer for reading the password file.
    PasswordDue,
    /// Timer for reporting the progress of a slow start.
    ProgressDue,
    /// Timer for checking whether the cluster must pause or resume.
    AutoPauseDue,
    /// Timer for the next step of a rename.
    RenameDue,
    StartupTimedOut,
    Interrupted(&'static str),
}

struct Supervisor {
    setup: ClusterSetup,
    /// The cluster view that the console shows, if there is a console.
    console_view: Option<watch::Sender<Arc<ClusterView>>>,
    /// The credentials that the console accepts and uses.
    login: watch::Sender<ConsoleLogin>,
    /// Device and inode of the data directory at startup.
    data_dir_identity: Option<(u64, u64)>,
    events: mpsc::UnboundedSender<SupervisorEvent>,
    tasks: JoinSet<()>,
    response_tasks: JoinSet<()>,
    /// Number of process starts so far.
    incarnation_counter: u64,
    waiting_for_ready: Vec<ControlReplyTarget>,
    /// Control requests that wait for the cluster's status to change, each with the last status that its
    /// client has seen.
    waiting_for_change: Vec<(StatusReport, ControlReplyTarget)>,
    waiting_for_shutdown: Vec<ControlReplyTarget>,
    /// Whether shutdown has been requested.
    shutting_down: bool,
    /// Whether a restore is in progress.
    restoring: bool,
    /// The archive process, if the manifest enables it.
    archiver: Option<ArchiverProcess>,
    auto_pause: AutoPauseState,
    rename: RenameState,
    /// The numbers of the instances whose endpoints listen.
    instance_endpoints: BTreeSet<u16>,
    highest_epoch: u64,
    /// The instance that the cluster endpoint last routed to.
    last_routed_writer: Option<String>,
    announced: bool,
    has_started_sql_setup: bool,
    /// Reports startup progress. Set only when running in the foreground, until the cluster is ready.
    progress: Option<StartupProgress>,
    /// The error that made the supervisor abandon the start.
    startup_error: Option<PlaygroundError>,
    started: Instant,
}

/// Runs the cluster until shutdown is requested.
pub(crate) async fn run(
    setup: ClusterSetup,
    progress: Option<StartupProgress>,
) -> Result<ShutdownCause, PlaygroundError> {
    let (events, mut incoming) = mpsc::unbounded_channel();
    let timeout = Duration::from_secs(setup.args.wait);
    let requests = events.clone();
    let send_request = move |send_request, reply_to| {
        let _ = requests.send(SupervisorEvent::Request { request: send_request, reply_to });
    };
    let (login, console_login) = watch::channel(web_console::console_login(&setup));
    let mut supervisor = Supervisor {
        console_view: None,
        login,
        data_dir_identity: setup.layout.device_and_inode(),
        events,
        tasks: JoinSet::new(),
        response_tasks: JoinSet::new(),
        incarnation_counter: 0,
        waiting_for_ready: Vec::new(),
        waiting_for_change: Vec::new(),
        waiting_for_shutdown: Vec::new(),
        shutting_down: false,
        restoring: false,
        archiver: ArchiverProcess::from_setup(&setup),
        auto_pause: AutoPauseState::new(&setup),
        rename: RenameState::default(),
        instance_endpoints: (setup.processes.iter().filter(|one| one.client_address != one.address))
            .map(|one| one.number)
            .collect(),
        highest_epoch: 0,
        last_routed_writer: None,
        announced: false,
        has_started_sql_setup: false,
        progress,
        startup_error: None,
        started: Instant::now(),
        setup,
    };
    let view = web_console::cluster_view(&supervisor.setup, &supervisor.report());
    supervisor.console_view = web_console::start(&supervisor.setup, view, console_login, send_request)
        .map_err(|source| PlaygroundError::System { action: "start the console", source })?;
    supervisor.listen_for_requests()?;
    supervisor.listen_for_signals()?;
    supervisor.schedule_event(timeout, SupervisorEvent::StartupTimedOut);
    for index in 0..supervisor.setup.processes.len() {
        supervisor.start_process(index);
    }
    supervisor.start_archiver();
    supervisor.run_snapshot_schedule();
    supervisor.poll_password_file();
    supervisor.report_progress();
    let controller = supervisor.start_deployment_controller()?;
    while !supervisor.shutting_down {
        let event = incoming.recv().await.expect("the supervisor has a sender");
        supervisor.handle_event(event);
        supervisor.advance_auto_pause();
        supervisor.advance_rename();
    }
    drop(controller);
    let cause = if supervisor.waiting_for_shutdown.is_empty() {
        ShutdownCause::Signal
    } else {
        ShutdownCause::Request
    };
    supervisor.progress = None;
    supervisor.shut_down(&mut incoming).await;
    for reply_to in std::mem::take(&mut supervisor.waiting_for_shutdown) {
        supervisor.respond(reply_to, ControlResponse::Success("all processes have stopped".into()));
    }
    let response_tasks = async { while supervisor.response_tasks.join_next().await.is_some() {} };
    // A client that has not read its response within the timeout is assumed not to be waiting for it.
    let _ = time::timeout(RESPONSE_FLUSH_TIMEOUT, response_tasks).await;
    if !supervisor.is_data_dir_moved() {
        let _ = std::fs::remove_file(supervisor.setup.layout.control_socket());
    }
    supervisor.startup_error.map_or(Ok(cause), Err)
}

impl Supervisor {
    /// If this cluster is green, drives its deployment until the result is dropped. A step is safe to interrupt, so
    /// nothing waits for the thread.
    fn start_deployment_controller(&self) -> Result<std::sync::mpsc::Sender<()>, PlaygroundError> {
        let ((sender, stop), layout) = (std::sync::mpsc::channel(), self.setup.layout.clone());
        let thread = std::thread::Builder::new().name("blue-green".into());
        (thread.spawn(move || blue_green::run_controller(&layout, &stop)).map(|_| sender))
            .map_err(|source| PlaygroundError::System { action: "start a thread", source })
    }

    fn listen_for_requests(&mut self) -> Result<(), PlaygroundError> {
        let path = self.setup.layout.control_socket();
        let listener =
            control::listen(&path).map_err(DataDirError::io("listen for control requests on", &path))?;
        let events = self.events.clone();
        self.tasks.spawn(async move {
            let mut readers = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        let Ok((mut stream, _)) = accepted else {
                            // Accepting a connection most likely failed for lack of file descriptors, so an
                            // immediate retry would fail too.
                            time::sleep(Duration::from_millis(50)).await;
                            continue;
                        };
                        let events = events.clone();
                        readers.spawn(async move {
                            // A malformed request gets no response.
                            if let Ok(request) = control::read_request(&mut stream).await {
                                let _ = events.send(SupervisorEvent::Request { request, reply_to: ControlReplyTarget::Socket(stream) });
                            }
                        });
                    }
                    Some(_) = readers.join_next() => {}
                }
            }
        });
        Ok(())
    }

    fn listen_for_signals(&mut self) -> Result<(), PlaygroundError> {
        let kinds: [(SignalKind, fn() -> SupervisorEvent); 4] = [
            (SignalKind::child(), || SupervisorEvent::ChildExited),
            (SignalKind::interrupt(), || SupervisorEvent::Interrupted("SIGINT")),
            (SignalKind::terminate(), || SupervisorEvent::Interrupted("SIGTERM")),
            (SignalKind::hangup(), || SupervisorEvent::Interrupted("SIGHUP")),
        ];
        for (kind, event) in kinds {
            let mut stream = signal(kind)
                .map_err(|source| PlaygroundError::System { action: "listen for signals", source })?;
            let events = self.events.clone();
            self.tasks.spawn(async move {
                while stream.recv().await.is_some() {
                    let _ = events.send(event());
                }
            });
        }
        Ok(())
    }

    fn schedule_event(&mut self, pause: Duration, event: SupervisorEvent) {
        let events = self.events.clone();
        self.tasks.spawn(async move {
            time::sleep(pause).await;
            let _ = events.send(event);
        });
    }

    fn handle_event(&mut self, event: SupervisorEvent) {
        match event {
            SupervisorEvent::ChildExited => self.reap_children(),
            SupervisorEvent::StatusReported { run, status } => {
                let node_process =
                    self.setup.processes.iter_mut().find(|node_process| node_process.incarnation == run);
                if node_process
                    .is_some_and(|node_process| node_process.update_status(status.map(|status| *status)))
                {
                    self.publish_state();
                }
                self.resend_missed_settings(run);
            }
            SupervisorEvent::RestartDue { run } => {
                let due = |node_process: &NodeProcess| {
                    node_process.incarnation == run && matches!(node_process.state, LifecycleState::Crashed)
                };
                if let Some(index) = self.setup.processes.iter().position(due) {
                    self.start_process(index);
                }
            }
            SupervisorEvent::Request { request, reply_to }
                if is_mutating(&request) && self.is_data_dir_moved() =>
            {
                let text = self.data_dir_moved_message();
                self.respond(reply_to, ControlResponse::Rejected(text));
            }
            SupervisorEvent::Request { request, reply_to } if self.restoring && is_mutating(&request) => {
                let text = "a restore is in progress: try again when it has finished";
                self.respond(reply_to, ControlResponse::Rejected(text.into()));
            }
            SupervisorEvent::Request { request, reply_to }
            | SupervisorEvent::InternalRequest { request, reply_to } => {
                if let Some((request, reply_to)) = self.defer_until_resumed(request, reply_to) {
                    self.handle_request(request, reply_to);
                }
            }
            SupervisorEvent::RestoreFinished => self.restoring = false,
            SupervisorEvent::Archive(archive_event) => self.handle_archiver_event(archive_event),
            SupervisorEvent::ScheduleDue => self.run_snapshot_schedule(),
            SupervisorEvent::PasswordDue => self.poll_password_file(),
            SupervisorEvent::ProgressDue => self.report_progress(),
            SupervisorEvent::AutoPauseDue => {}
            SupervisorEvent::RenameDue => self.rename.end_timer(),
            SupervisorEvent::SqlSetupFinished(result) => self.finish_sql_setup(result),
            SupervisorEvent::StartupTimedOut => self.log_unready_processes(),
            SupervisorEvent::Interrupted(by) => {
                info!(signal = by, "shutting down");
                self.shutting_down = true;
            }
        }
    }

    fn report_progress(&mut self) {
        if self.progress.is_some() {
            self.publish_state();
            self.schedule_event(PROGRESS_INTERVAL, SupervisorEvent::ProgressDue);
        }
    }

    /// Shuts the cluster down if none of its instances can start, so that `up` fails without waiting for its
    /// timeout. `crashed` names the process that has just exited.
    fn abandon_start_if_instances_crash(&mut self, crashed: &str) {
        let instances = || self.setup.processes.iter().filter(|one| one.component == Component::Instance);
        let all_crash = instances().any(|instance| instance.name == crashed)
            && instances().all(|instance| instance.crashes >= STARTUP_CRASHES_MAX);
        if all_crash && !self.announced && !self.shutting_down && self.setup.args.is_started_by_user() {
            self.startup_error = Some(PlaygroundError::InstancesCrashed {
                instance: crashed.to_owned(),
                log: self.setup.layout.log_tail(crashed, CRASH_LOG_LINES).join("\n"),
            });
            self.shutting_down = true;
        }
    }

    /// Starts a process. Returns false if spawning fails, which is retried like a crash.
    fn start_process(&mut self, index: usize) -> bool {
        let started = match self.is_data_dir_moved() {
            true => Err(std::io::Error::other(self.data_dir_moved_message())),
            false => self.setup.spawn(&self.setup.processes[index]),
        };
        self.incarnation_counter += 1;
        let run = self.incarnation_counter;
        let node_process = &mut self.setup.processes[index];
        node_process.incarnation = run;
        let (child, handoff) = match started {
            Ok(started) => started,
            Err(error) => {
                error!(process = node_process.name, %error, "failed to start a cluster process");
                node_process.state = LifecycleState::Crashed;
                self.schedule_event(Duration::from_secs(1), SupervisorEvent::RestartDue { run });
                return false;
            }
        };
        let _ = std::fs::write(self.setup.layout.pid_file(&node_process.name), format!("{}\n", child.id()));
        let events = self.events.clone();
        let status_watch = self.tasks.spawn(watch_node_status(node_process.http_address(), move |status| {
            let _ = events.send(SupervisorEvent::StatusReported { run, status: status.map(Box::new) });
        }));
        node_process.state = LifecycleState::Running(RunningProcess {
            child,
            paused: false,
            stop_reason: None,
            status: None,
            fault: None,
            was_ready: false,
            handoff,
            status_watch,
        });
        self.publish_state();
        true
    }

    /// Reaps all child processes that have exited. One SIGCHLD may cover several of them.
    fn reap_children(&mut self) {
        self.reap_archiver();
        for index in 0..self.setup.processes.len() {
            let running = self.setup.processes[index].running_mut();
            match running.map(|running| running.child.try_wait()) {
                Some(Ok(Some(status))) => self.handle_exit(index, &status.to_string()),
                Some(Err(error)) => self.handle_exit(index, &error.to_string()),
                Some(Ok(None)) | None => {}
            }
        }
        self.drop_removed_instances();
    }

    fn handle_exit(&mut self, index: usize, how: &str) {
        if !self.is_data_dir_moved() {
            let _ = std::fs::remove_file(self.setup.layout.pid_file(&self.setup.processes[index].name));
        }
        let node_process = &mut self.setup.processes[index];
        let restart = node_process.record_exit();
        let disk_erased = matches!(node_process.state, LifecycleState::Terminated(StopReason::DiskErased));
        let waiting = std::mem::take(&mut node_process.exit_waiters);
        let (name, run) = (node_process.name.clone(), node_process.incarnation);
        match restart {
            Some(pause) if timed_faults::is_kept_down(&self.setup.layout, &name) => {
                info!(process = name, "a simulated fault has crashed a cluster process");
                self.schedule_event(pause, SupervisorEvent::RestartDue { run });
            }
            Some(pause) => {
                let last_log_lines = self.setup.layout.log_tail(&name, CRASH_LOG_LINES).join(" | ");
                warn!(process = name, how, last_log_lines, restart_in = ?pause, "a cluster process exited unexpectedly and will be restarted");
                self.schedule_event(pause, SupervisorEvent::RestartDue { run });
                self.abandon_start_if_instances_crash(&name);
            }
            None => info!(process = name, how, "a cluster process exited"),
        }
        let response = match disk_erased {
            true => self.start_with_empty_disk(index),
            false => ControlResponse::Success(format!("{name} exited ({how})")),
        };
        for reply_to in waiting {
            self.respond(reply_to, response.clone());
        }
        self.publish_state();
    }

    fn respond(&mut self, reply_to: ControlReplyTarget, response: ControlResponse) {
        self.response_tasks.spawn(reply_to.send(response));
    }

    /// Stops the instances and then the storage nodes. Processes that do not shut down within the grace
    /// period are killed.
    async fn shut_down(&mut self, incoming: &mut mpsc::UnboundedReceiver<SupervisorEvent>) {
        for component in [Component::Instance, Component::Storage] {
            if component == Component::Storage {
                self.stop_archiver(incoming).await;
            }
            for node_process in
                self.setup.processes.iter_mut().filter(|node_process| node_process.component == component)
            {
                match node_process.running_mut() {
                    Some(running) => running.terminate(StopReason::Stopped),
                    None => node_process.state = LifecycleState::Terminated(StopReason::Stopped),
                }
            }
            let mut deadline = Instant::now() + self.setup.shutdown_grace_period;
            let mut forced = false;
            while self
                .setup
                .processes
                .iter()
                .any(|node_process| node_process.component == component && node_process.running().is_some())
            {
                match time::timeout_at(deadline, incoming.recv()).await {
                    Ok(Some(SupervisorEvent::ChildExited)) => self.reap_children(),
                    Ok(event) => self.handle_event_during_shutdown(event),
                    Err(_) if forced => return,
                    Err(_) => {
                        forced = true;
                        deadline += KILL_TIMEOUT;
                        self.kill_remaining();
                    }
                }
            }
        }
    }

    /// Responds to control requests during shutdown and ignores all other events.
    fn handle_event_during_shutdown(&mut self, event: Option<SupervisorEvent>) {
        match event {
            Some(SupervisorEvent::Request { request: ControlRequest::Down, reply_to }) => {
                self.waiting_for_shutdown.push(reply_to)
            }
            Some(SupervisorEvent::Request { reply_to, .. }) => {
                let text = self
                    .startup_error
                    .as_ref()
                    .map_or("the playground is shutting down".to_owned(), ToString::to_string);
                self.respond(reply_to, ControlResponse::Rejected(text));
            }
            _ => {}
        }
    }

    fn kill_remaining(&mut self) {
        for node_process in &mut self.setup.processes {
            let name = node_process.name.clone();
            if let Some(running) = node_process.running_mut().filter(|running| running.stop_reason.is_some())
            {
                warn!(process = name, "process did not shut down in time; killing it");
                running.terminate(StopReason::Killed);
            }
        }
    }
}

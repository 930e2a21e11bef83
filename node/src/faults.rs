//! Applies the fault that the node's fault file describes (`docs/rfcs/0026-timed-faults.md`).
//!
//! The file is the only state, and it contains the time at which the fault ends. A fault therefore outlasts a
//! restart of the process, and ends without anyone's help. No network request can start one.

mod command;
mod freeze;

use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use node_api::{FAULT_FILE_VARIABLE, Fault, FaultKind, NodeStatus};
use node_storage::isolation::{self, Traffic};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, watch};
use tokio::time::{interval, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::http::{HttpServer, HttpState};
use crate::role::NodeRoleError;
pub(crate) use command::{FaultArgs, run as run_command};
pub(crate) use freeze::exempt_this_thread;

/// How often the file is read during a fault.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The command that starts a fault then requests the node's status, which makes the node read the file at once.
const POLL_INTERVAL_WITHOUT_FAULT: Duration = Duration::from_secs(3);
/// In a pod, `/tmp` is an `emptyDir` volume, which outlasts the container.
const POD_FAULT_FILE: &str = "/tmp/borealis-fault.json";
/// The exit code of a process that SIGKILL has ended.
const CRASH_EXIT_CODE: i32 = 137;

/// Returns the path of the fault file. Outside a pod there is no default, because other users may share `/tmp`.
fn fault_file() -> Option<PathBuf> {
    let in_pod = || std::env::var_os("KUBERNETES_SERVICE_HOST").map(|_| POD_FAULT_FILE.into());
    std::env::var_os(FAULT_FILE_VARIABLE).map(PathBuf::from).or_else(in_pod)
}

/// The node's current fault, for its HTTP API.
#[derive(Clone)]
pub(crate) struct FaultStatus {
    pub(crate) fault: watch::Receiver<Option<Fault>>,
    /// The status of the node while it does no work: its identity, and nothing else.
    pub(crate) identity: NodeStatus,
    /// Makes the node read its fault file.
    pub(crate) check_file: Arc<Notify>,
}

/// Watches the fault file of an instance or a storage node.
pub(crate) struct FaultInjector {
    file: PathBuf,
    applied: watch::Sender<Option<Fault>>,
    identity: NodeStatus,
    check_file: Arc<Notify>,
}

impl FaultInjector {
    /// Applies the fault that an earlier process has left. While that fault stops the node, only the HTTP API runs,
    /// so that Kubernetes does not restart the container. Returns early if `stop` is cancelled, and returns `None` if
    /// the node has no fault file. Call this on the main thread, before the node does anything else.
    pub(crate) async fn resume(
        identity: NodeStatus,
        addresses: (SocketAddr, SocketAddr),
        stop: &CancellationToken,
    ) -> Result<Option<FaultInjector>, NodeRoleError> {
        let Some(file) = fault_file() else { return Ok(None) };
        freeze::install_handler();
        let injector =
            FaultInjector { file, applied: watch::Sender::new(None), identity, check_file: Arc::default() };
        injector.wait_while_stopped(addresses, stop).await?;
        Ok(Some(injector))
    }

    pub(crate) fn status(&self) -> FaultStatus {
        FaultStatus {
            fault: self.applied.subscribe(),
            identity: self.identity.clone(),
            check_file: self.check_file.clone(),
        }
    }

    async fn wait_while_stopped(
        &self,
        (http, listen): (SocketAddr, SocketAddr),
        stop: &CancellationToken,
    ) -> Result<(), NodeRoleError> {
        let (mut server, mut silent_listener) = (None, None);
        let mut ticks = interval(POLL_INTERVAL);
        let mut fault = Fault::read(&self.file);
        while let Some(current) = fault.filter(|fault| fault.kind.stops_node() && !stop.is_cancelled()) {
            // The kernel accepts the connections of a frozen process.
            silent_listener = (current.kind == FaultKind::Freeze)
                .then(|| silent_listener.take().or_else(|| TcpListener::bind(listen).ok()))
                .flatten();
            self.publish(fault);
            if server.is_none() {
                info!(fault = %current.kind, "the node does not start until its simulated fault ends");
                let (status, statuses) = watch::channel(self.identity.clone());
                let state = HttpState { faults: Some(self.status()), ..HttpState::new(statuses) };
                server = Some((status, HttpServer::start(http, state, None)?));
            }
            ticks.tick().await;
            fault = Fault::read(&self.file);
        }
        if let Some((status, server)) = server {
            drop(status);
            server.stop();
        }
        isolation::block(fault.and_then(blocked_traffic));
        self.publish(fault);
        Ok(())
    }

    /// Starts the thread that applies every change of the file. Call this after the HTTP server has started.
    pub(crate) fn start(self) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let watch_file = move || {
            exempt_this_thread();
            let Err(error) = runtime.block_on(self.watch_file());
            error!(%error, "cannot listen for signals, so simulated faults are not available");
        };
        std::thread::Builder::new().name("faults".into()).spawn(watch_file).map(drop)
    }

    async fn watch_file(self) -> std::io::Result<std::convert::Infallible> {
        let (mut quit, mut terminate) = (signal(SignalKind::quit())?, signal(SignalKind::terminate())?);
        let mut pause = Duration::ZERO;
        loop {
            let is_signalled = tokio::select! {
                () = sleep(pause) => false,
                () = self.check_file.notified() => false,
                _ = quit.recv() => true,
                _ = terminate.recv() => true,
            };
            let applied = *self.applied.borrow();
            // A frozen node cannot shut down, and a deleted pod would otherwise wait for its whole grace period.
            if is_signalled && is_frozen(applied) {
                freeze::exit_immediately(CRASH_EXIT_CODE);
            }
            let fault = Fault::read(&self.file);
            if fault != applied {
                self.apply(applied, fault);
            }
            pause = if fault.is_some() { POLL_INTERVAL } else { POLL_INTERVAL_WITHOUT_FAULT };
        }
    }

    /// Changes from one fault to another. A frozen thread may hold the log's lock, so nothing is logged during a
    /// freeze.
    fn apply(&self, old: Option<Fault>, new: Option<Fault>) {
        if let (Some(fault), false) = (new, is_frozen(old)) {
            let seconds = fault.remaining().unwrap_or_default().as_secs_f64().round();
            warn!(fault = %fault.kind, seconds, "a simulated fault starts");
        }
        match new {
            Some(Fault { kind: FaultKind::KeepDown, .. }) => crash(),
            Some(Fault { kind: FaultKind::Freeze, until }) => freeze::freeze_until(until),
            _ => {
                isolation::block(new.and_then(blocked_traffic));
                freeze::thaw();
            }
        }
        self.publish(new);
        if new.is_none() {
            info!("the simulated fault has ended");
        }
    }

    fn publish(&self, fault: Option<Fault>) {
        self.applied.send_if_modified(|applied| std::mem::replace(applied, fault) != fault);
    }
}

fn is_frozen(fault: Option<Fault>) -> bool {
    fault.is_some_and(|fault| fault.kind == FaultKind::Freeze)
}

fn blocked_traffic(fault: Fault) -> Option<Traffic> {
    match fault.kind {
        FaultKind::Isolate => Some(Traffic::Both),
        FaultKind::IsolateInbound => Some(Traffic::Inbound),
        FaultKind::IsolateOutbound => Some(Traffic::Outbound),
        FaultKind::KeepDown | FaultKind::Freeze => None,
    }
}

/// Ends the node without any shutdown. Its supervisor starts it again, and [`FaultInjector::resume`] keeps it
/// down. A container's main process replaces itself instead, because the kubelet would delay repeated restarts by
/// minutes.
fn crash() -> ! {
    if rustix::process::getpid().is_init()
        && let Ok(binary) = std::env::current_exe()
    {
        let mut arguments = std::env::args_os();
        // If this fails, the kubelet restarts the container.
        let _ = Command::new(binary).arg0(arguments.next().unwrap_or_default()).args(arguments).exec();
    }
    freeze::exit_immediately(CRASH_EXIT_CODE)
}

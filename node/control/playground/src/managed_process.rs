//! The supervisor's state for one instance or storage node process.
//!
//! ```text
//!            start                    kill or stop, then exit
//! (nothing) ───────▶ Running(paused?) ────────────────────▶ Terminated ── start ──▶ Running
//!                        │ unexpected exit
//!                        ▼
//!                     Crashed ── exponential backoff ──▶ Running
//! ```
//! A process stopped by a command stays down until a command starts it. A process that crashes is restarted,
//! as on Kubernetes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use crds::names::Component;
use node_api::replication::ReplicationStatus;
use node_api::{Fault, FaultKind, NodeStatus, SettingsStatus};
use node_mysql::HandoffSender;
use rustix::process::Signal;
use tokio::task::AbortHandle;

use crate::control::ControlReplyTarget;
use crate::ports;
use crate::process;
use crate::status::ProcessState;

/// A crashed process is restarted immediately. If it crashes again before it is ready, the restart waits this
/// long.
const RESTART_BACKOFF_MIN: Duration = Duration::from_millis(250);
/// Upper limit of the restart backoff, which doubles after each crash.
const RESTART_BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Zones that storage nodes and instances are spread over.
const ZONES: u16 = 3;

/// The command that stopped a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// Stopped by the `stop` command, or by shutdown of the playground.
    Stopped,
    /// Killed by the `kill` command.
    Killed,
    /// Killed by the `lose-disk` command. The process restarts with an empty disk.
    DiskErased,
    /// The instance was removed from the cluster.
    Removed,
    /// Stopped by auto-pause. The instance starts again when the cluster resumes.
    AutoPaused,
    /// Stopped for a blue/green switchover. The instance starts again with its new name.
    Renamed,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // There are about a dozen processes, nearly all running.
pub(crate) enum LifecycleState {
    Running(RunningProcess),
    /// Stopped by a command.
    Terminated(StopReason),
    /// Exited unexpectedly and will be restarted.
    Crashed,
}

#[derive(Debug)]
pub(crate) struct RunningProcess {
    pub(crate) child: Child,
    pub(crate) paused: bool,
    /// Set while a command is stopping the process.
    pub(crate) stop_reason: Option<StopReason>,
    /// The last status that the process reported while no fault stopped it.
    pub(crate) status: Option<NodeStatus>,
    pub(crate) fault: Option<Fault>,
    /// Whether the process has been ready at least once.
    pub(crate) was_ready: bool,
    /// Hands client sockets to the instance, if an endpoint routes to it.
    pub(crate) handoff: Option<Arc<HandoffSender>>,
    pub(crate) status_watch: AbortHandle,
}

impl RunningProcess {
    pub(crate) fn has_fault(&self, kind: FaultKind) -> bool {
        self.fault.is_some_and(|fault| fault.kind == kind)
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.paused || self.has_fault(FaultKind::Freeze)
    }

    /// Kills the process or asks it to shut down gracefully, depending on the reason.
    pub(crate) fn terminate(&mut self, stop_reason: StopReason) {
        self.stop_reason = Some(stop_reason);
        let signals: &[Signal] = match stop_reason {
            StopReason::Killed | StopReason::DiskErased => &[Signal::KILL],
            StopReason::Stopped | StopReason::Removed | StopReason::AutoPaused | StopReason::Renamed => {
                // A paused process needs SIGCONT before it can handle SIGTERM.
                self.paused = false;
                &[Signal::TERM, Signal::CONT]
            }
        };
        for signal in signals {
            // If the process has just exited, the signal is not sent and SIGCHLD is already on its way.
            process::send_signal(&mut self.child, *signal);
        }
    }
}

#[derive(Debug)]
pub(crate) struct NodeProcess {
    pub(crate) name: String,
    pub(crate) component: Component,
    /// Zero-based index among the instances or among the storage nodes.
    pub(crate) number: u16,
    /// An instance's promotion tier.
    pub(crate) tier: u8,
    /// The listen address: MySQL for an instance, the storage protocol for a storage node.
    pub(crate) address: SocketAddr,
    /// The address that clients use for an instance: either `address` or the instance's own endpoint.
    pub(crate) client_address: SocketAddr,
    /// Port for health, metrics and status, on the same host.
    pub(crate) http_port: u16,
    /// Identifies the latest start of the process, so that events from an earlier one can be ignored.
    pub(crate) incarnation: u64,
    pub(crate) state: LifecycleState,
    /// Number of consecutive crashes.
    pub(crate) crashes: u32,
    /// The control requests that get their response when the process exits.
    pub(crate) exit_waiters: Vec<ControlReplyTarget>,
}

impl NodeProcess {
    /// Creates the state for a process that has not been started yet.
    pub(crate) fn new(
        component: Component,
        number: u16,
        name: String,
        address: SocketAddr,
        http: u16,
    ) -> NodeProcess {
        let state = LifecycleState::Terminated(StopReason::Stopped);
        NodeProcess {
            name,
            component,
            number,
            tier: 1,
            address,
            client_address: address,
            http_port: http,
            incarnation: 0,
            state,
            crashes: 0,
            exit_waiters: Vec::new(),
        }
    }

    /// Returns the address on which the process serves health, metrics and status.
    pub(crate) fn http_listen_address(&self) -> SocketAddr {
        SocketAddr::new(self.client_address.ip(), self.http_port)
    }
    pub(crate) fn http_address(&self) -> SocketAddr {
        ports::local_connect_address(self.http_listen_address())
    }
    pub(crate) fn zone(&self) -> String {
        format!("zone-{}", self.number % ZONES + 1)
    }
    pub(crate) fn running(&self) -> Option<&RunningProcess> {
        match &self.state {
            LifecycleState::Running(running) => Some(running),
            LifecycleState::Terminated(_) | LifecycleState::Crashed => None,
        }
    }
    pub(crate) fn running_mut(&mut self) -> Option<&mut RunningProcess> {
        match &mut self.state {
            LifecycleState::Running(running) => Some(running),
            LifecycleState::Terminated(_) | LifecycleState::Crashed => None,
        }
    }

    pub(crate) fn replication(&self) -> Option<&ReplicationStatus> {
        match self.running()?.status.as_ref()? {
            NodeStatus::Instance(status) => status.replication.as_ref(),
            NodeStatus::Storage(_) | NodeStatus::Archive(_) => None,
        }
    }

    pub(crate) fn reported_settings(&self) -> Option<&SettingsStatus> {
        match self.running()?.status.as_ref()? {
            NodeStatus::Instance(status) => status.settings.as_ref(),
            NodeStatus::Storage(_) | NodeStatus::Archive(_) => None,
        }
    }

    /// The parameters that a running instance reports as refused or as having no effect, each with a warning.
    pub(crate) fn ineffective_parameters(&self) -> BTreeMap<String, String> {
        let settings = self.reported_settings().into_iter();
        settings.flat_map(|it| it.ineffective.clone().into_iter().chain(it.refused.clone())).collect()
    }

    /// Stores the status that the process reported. Returns whether it changed.
    pub(crate) fn update_status(&mut self, status: Option<NodeStatus>) -> bool {
        let reported = self.ineffective_parameters();
        let LifecycleState::Running(running) = &mut self.state else { return false };
        running.was_ready |= is_ready(status.as_ref());
        let fault = status.as_ref().and_then(NodeStatus::fault);
        let status = match fault.map(|fault| fault.kind) {
            // A frozen process keeps its last status, as one that `pause` has stopped does.
            Some(FaultKind::Freeze) => running.status.clone(),
            Some(FaultKind::KeepDown) => None,
            _ => status,
        };
        let changed = (&running.status, running.fault) != (&status, fault);
        (running.status, running.fault) = (status, fault);
        // Log the instance's parameter warnings again here, because a container shows only the supervisor's
        // log.
        for (parameter, warning) in self.ineffective_parameters() {
            if reported.get(&parameter) != Some(&warning) {
                tracing::warn!(instance = self.name, parameter, "{warning}");
            }
        }
        changed
    }

    /// Records that the process exited. Returns the delay before its restart, or `None` if a command stopped
    /// it.
    pub(crate) fn record_exit(&mut self) -> Option<Duration> {
        let LifecycleState::Running(running) = &self.state else { return None };
        running.status_watch.abort();
        if let Some(stop_reason) = running.stop_reason {
            self.state = LifecycleState::Terminated(stop_reason);
            self.crashes = 0;
            return None;
        }
        // A process that was ready is not in a crash loop, so reset the backoff.
        self.crashes = if running.was_ready { 0 } else { self.crashes };
        let pause = restart_backoff(self.crashes);
        self.crashes = self.crashes.saturating_add(1);
        self.state = LifecycleState::Crashed;
        Some(pause)
    }

    /// Returns the state shown by `status`.
    pub(crate) fn process_state(&self) -> ProcessState {
        match &self.state {
            LifecycleState::Running(running) if running.is_frozen() => ProcessState::Paused,
            LifecycleState::Running(running) if running.has_fault(FaultKind::KeepDown) => ProcessState::Dead,
            LifecycleState::Running(running) if is_ready(running.status.as_ref()) => ProcessState::Ready,
            LifecycleState::Running(running) if running.was_ready => ProcessState::Unready,
            LifecycleState::Running(_) | LifecycleState::Terminated(StopReason::Renamed) => {
                ProcessState::Starting
            }
            LifecycleState::Terminated(
                StopReason::Stopped | StopReason::Removed | StopReason::AutoPaused,
            ) => ProcessState::Stopped,
            LifecycleState::Terminated(StopReason::Killed | StopReason::DiskErased)
            | LifecycleState::Crashed => ProcessState::Dead,
        }
    }
}

fn is_ready(status: Option<&NodeStatus>) -> bool {
    match status {
        Some(NodeStatus::Instance(instance)) => instance.ready,
        Some(NodeStatus::Storage(storage)) => storage.ready,
        Some(NodeStatus::Archive(archive)) => archive.ready,
        None => false,
    }
}

fn restart_backoff(crashes: u32) -> Duration {
    match crashes.checked_sub(1) {
        None => Duration::ZERO,
        Some(more) => RESTART_BACKOFF_MIN.saturating_mul(1 << more.min(16)).min(RESTART_BACKOFF_MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::loopback;

    #[test]
    fn six_storage_nodes_are_spread_evenly_over_three_zones() {
        let zone = |id| NodeProcess::new(Component::Storage, id, String::new(), loopback(0), 0).zone();
        assert_eq!(
            [0, 1, 2, 3, 4, 5].map(zone),
            ["zone-1", "zone-2", "zone-3", "zone-1", "zone-2", "zone-3"]
        );
    }

    #[test]
    fn restart_backoff_doubles_up_to_ten_seconds() {
        let pauses: Vec<u128> = (0..8).map(|crashes| restart_backoff(crashes).as_millis()).collect();
        assert_eq!(pauses, [0, 250, 500, 1000, 2000, 4000, 8000, 10_000]);
        assert_eq!(restart_backoff(u32::MAX), RESTART_BACKOFF_MAX);
    }
}

//! One process of the cluster and what the playground knows about it.
//!
//! ```text
//!            start                    kill / stop, then its end
//! (nothing) ───────▶ Running(paused?) ─────────────────────────▶ Ended ── start ──▶ Running
//!                        │ its end, not asked for
//!                        ▼
//!                     Crashed ── after a pause that doubles ──▶ Running
//! ```
//! What a command ended stays ended until a command starts it; what fell by itself is started again, as
//! Kubernetes would.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use crds::names::Component;
use crds::node_api::NodeStatus;
use node_mysql::Usher;
use rustix::process::Signal;
use tokio::task::AbortHandle;

use crate::control::Asker;
use crate::ports;
use crate::process;
use crate::status::ProcessState;

/// A process that fell by itself is started again at once; if it falls again before it was ready, after this pause.
const RESTART_FIRST: Duration = Duration::from_millis(250);
/// The pause doubles up to this.
const RESTART_LAST: Duration = Duration::from_secs(10);
/// Zones that storage nodes and instances are spread over.
const ZONES: u16 = 3;

/// Which command ended a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// `stop`, or the end of the playground.
    Stopped,
    /// `kill`.
    Killed,
    /// `lose-disk`: it starts again with an empty one.
    Emptied,
    /// The cluster has this instance no longer.
    Removed,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant)] // A dozen of them at most, nearly all running.
pub(crate) enum State {
    Running(Running),
    /// A command ended it.
    Ended(Ending),
    /// It fell by itself and will be started again.
    Crashed,
}

#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) child: Child,
    pub(crate) paused: bool,
    /// The server variables that an instance was started with or has been told since.
    pub(crate) goes_by: BTreeMap<String, String>,
    /// The command that is ending it.
    pub(crate) ending: Option<Ending>,
    /// What it last said of itself.
    pub(crate) status: Option<NodeStatus>,
    /// It has been ready at least once.
    pub(crate) was_ready: bool,
    /// Passes connections to it, if an endpoint leads there.
    pub(crate) usher: Option<Arc<Usher>>,
    pub(crate) follower: AbortHandle,
}

impl Running {
    /// Has it end, at once or in order.
    pub(crate) fn end(&mut self, ending: Ending) {
        self.ending = Some(ending);
        let signals: &[Signal] = match ending {
            Ending::Killed | Ending::Emptied => &[Signal::KILL],
            Ending::Stopped | Ending::Removed => {
                // A paused process could not hear the first one.
                self.paused = false;
                &[Signal::TERM, Signal::CONT]
            }
        };
        for signal in signals {
            // If the process has just ended there is nobody to receive it, and its end is on its way to us.
            process::send(&mut self.child, *signal);
        }
    }
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) part: Component,
    /// Its number among those of its part, from 0.
    pub(crate) number: u16,
    /// An instance's promotion tier.
    pub(crate) tier: u8,
    /// Where an instance speaks MySQL, and a storage node the volume's protocol.
    pub(crate) address: SocketAddr,
    /// Where clients reach an instance: the same, or an endpoint that leads to it alone.
    pub(crate) public: SocketAddr,
    /// Port for health, metrics and status, on the same host.
    pub(crate) http: u16,
    /// Which start of a process of this cluster was its last, so that news of an earlier one is not taken for news of this one.
    pub(crate) run: u64,
    pub(crate) state: State,
    /// How often it fell by itself in a row.
    pub(crate) crashes: u32,
    /// Whoever waits for its end.
    pub(crate) waiting: Vec<Asker>,
}

impl Member {
    /// A process that does not run yet.
    pub(crate) fn new(part: Component, number: u16, name: String, address: SocketAddr, http: u16) -> Member {
        let state = State::Ended(Ending::Stopped);
        Member {
            name,
            part,
            number,
            tier: 1,
            address,
            public: address,
            http,
            run: 0,
            state,
            crashes: 0,
            waiting: Vec::new(),
        }
    }

    /// Where it serves health, metrics and status.
    pub(crate) fn http_listens(&self) -> SocketAddr {
        SocketAddr::new(self.public.ip(), self.http)
    }
    pub(crate) fn http_address(&self) -> SocketAddr {
        ports::reached(self.http_listens())
    }
    pub(crate) fn zone(&self) -> String {
        format!("zone-{}", self.number % ZONES + 1)
    }
    pub(crate) fn running(&self) -> Option<&Running> {
        match &self.state {
            State::Running(running) => Some(running),
            State::Ended(_) | State::Crashed => None,
        }
    }
    pub(crate) fn running_mut(&mut self) -> Option<&mut Running> {
        match &mut self.state {
            State::Running(running) => Some(running),
            State::Ended(_) | State::Crashed => None,
        }
    }

    /// The parameters that a running instance reports as having no effect, each with a warning.
    pub(crate) fn ineffective_parameters(&self) -> BTreeMap<String, String> {
        match self.running().and_then(|running| running.status.as_ref()) {
            Some(NodeStatus::Instance(status)) => {
                status.settings.as_ref().map(|settings| settings.ineffective.clone()).unwrap_or_default()
            }
            Some(NodeStatus::Storage(_) | NodeStatus::Archive(_)) | None => BTreeMap::new(),
        }
    }

    /// Takes what the process says of itself; true if that changes anything for others.
    pub(crate) fn hear(&mut self, status: Option<NodeStatus>) -> bool {
        let reported = self.ineffective_parameters();
        let State::Running(running) = &mut self.state else { return false };
        running.was_ready |= is_ready(status.as_ref());
        let changed = running.status != status;
        running.status = status;
        // A container shows only the supervisor's log.
        for (parameter, warning) in self.ineffective_parameters() {
            if reported.get(&parameter) != Some(&warning) {
                tracing::warn!(instance = self.name, parameter, "{warning}");
            }
        }
        changed
    }

    /// Notes that the process ended. How long to wait before it is started again; none if a command ended it.
    pub(crate) fn ended(&mut self) -> Option<Duration> {
        let State::Running(running) = &self.state else { return None };
        running.follower.abort();
        if let Some(ending) = running.ending {
            self.state = State::Ended(ending);
            self.crashes = 0;
            return None;
        }
        // What once was ready fell for a reason of its own: it has not failed to start again and again.
        self.crashes = if running.was_ready { 0 } else { self.crashes };
        let pause = restart_pause(self.crashes);
        self.crashes = self.crashes.saturating_add(1);
        self.state = State::Crashed;
        Some(pause)
    }

    /// In the words of `status`.
    pub(crate) fn process_state(&self) -> ProcessState {
        match &self.state {
            State::Running(running) if running.paused => ProcessState::Paused,
            State::Running(running) if is_ready(running.status.as_ref()) => ProcessState::Ready,
            State::Running(running) if running.was_ready => ProcessState::Unready,
            State::Running(_) => ProcessState::Starting,
            State::Ended(Ending::Stopped | Ending::Removed) => ProcessState::Stopped,
            State::Ended(Ending::Killed | Ending::Emptied) | State::Crashed => ProcessState::Dead,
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

fn restart_pause(crashes: u32) -> Duration {
    match crashes.checked_sub(1) {
        None => Duration::ZERO,
        Some(more) => RESTART_FIRST.saturating_mul(1 << more.min(16)).min(RESTART_LAST),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::loopback;

    #[test]
    fn six_storage_nodes_lie_two_in_each_of_three_zones() {
        let zone = |id| Member::new(Component::Storage, id, String::new(), loopback(0), 0).zone();
        assert_eq!(
            [0, 1, 2, 3, 4, 5].map(zone),
            ["zone-1", "zone-2", "zone-3", "zone-1", "zone-2", "zone-3"]
        );
    }

    #[test]
    fn pause_before_a_restart_doubles_up_to_ten_seconds() {
        let pauses: Vec<u128> = (0..8).map(|crashes| restart_pause(crashes).as_millis()).collect();
        assert_eq!(pauses, [0, 250, 500, 1000, 2000, 4000, 8000, 10_000]);
        assert_eq!(restart_pause(u32::MAX), RESTART_LAST);
    }
}

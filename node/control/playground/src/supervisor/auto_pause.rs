//! Auto-pause: stops the instances of an idle cluster, and starts them for the next connection
//! (docs/rfcs/0022-auto-pause.md).
//!
//! Invariant: a pause cuts no connection. A connection is counted before it reads the routes, and the
//! supervisor tells the endpoints to hold connections before it reads the count for the last time. So either
//! the connection waits, or the supervisor sees it and does not pause.

use std::time::Duration;

use crds::AutoPause;
use crds::auto_pause::AutoPauseStage;
use crds::manifest;
use crds::names::Component;
use crds::validate::validate;
use tokio::time::{self, Instant};
use tracing::info;

use super::{Supervisor, SupervisorEvent};
use crate::control::{ControlReplyTarget, ControlRequest, ControlResponse};
use crate::data_dir::DataDirError;
use crate::endpoints::ConnectionCount;
use crate::managed_process::{LifecycleState, NodeProcess, StopReason};
use crate::process_config::ClusterSetup;
use crate::status::{AutoPauseReport, ProcessState};

/// Interval at which the idle time and the timeouts are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long the previous writer may take to become the writer again before the replicas start too.
const WRITER_HEAD_START: Duration = Duration::from_secs(5);
/// After this time, connections stop waiting for a resume and are routed as usual.
const RESUME_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct AutoPauseState {
    stage: AutoPauseStage,
    /// When the stage started. In the stage `Active`, also when the cluster was last busy.
    since: Instant,
    /// The writer at the time of the pause.
    writer: Option<String>,
    /// Whether a control request has asked for a resume.
    resume_requested: bool,
    /// The control requests that are handled once the cluster has resumed.
    deferred: Vec<(ControlRequest, ControlReplyTarget)>,
    has_timer: bool,
    /// Whether clients reach every instance through an endpoint, which can count and hold their connections.
    pub(super) has_instance_endpoints: bool,
}

impl AutoPauseState {
    pub(super) fn new(setup: &ClusterSetup) -> AutoPauseState {
        AutoPauseState {
            stage: AutoPauseStage::Active,
            since: Instant::now(),
            writer: None,
            resume_requested: false,
            deferred: Vec::new(),
            has_timer: false,
            has_instance_endpoints: crate::process_config::has_instance_endpoints(
                &setup.args,
                &setup.cluster,
            ),
        }
    }

    /// Returns whether new connections must wait.
    pub(super) fn holds_connections(&self) -> bool {
        self.stage != AutoPauseStage::Active
    }
}

/// Returns whether the cluster has had no connection for `after`, and has not been busy either.
fn is_idle(clients: ConnectionCount, last_busy: Instant, after: Duration, now: Instant) -> bool {
    clients.open == 0 && clients.last_closed.is_some_and(|closed| now >= closed.max(last_busy) + after)
}

fn is_stopped_for_pause(process: &NodeProcess) -> bool {
    matches!(process.state, LifecycleState::Terminated(StopReason::AutoPaused))
}

impl Supervisor {
    pub(super) fn auto_pause_report(&self) -> Option<AutoPauseReport> {
        let after_seconds = self.setup.cluster.auto_pause.map(|after| after.as_secs());
        (after_seconds.is_some() || self.auto_pause.holds_connections())
            .then_some(AutoPauseReport { stage: self.auto_pause.stage, after_seconds })
    }

    fn client_connections(&self) -> ConnectionCount {
        self.setup.routes.borrow().clients.count()
    }

    /// Moves to the next stage if it is due. Runs after every event.
    pub(super) fn advance_auto_pause(&mut self) {
        let elapsed = self.auto_pause.since.elapsed();
        match self.auto_pause.stage {
            AutoPauseStage::Active => self.pause_if_idle(),
            AutoPauseStage::Pausing if self.instances().all(|one| one.running().is_none()) => {
                self.enter_stage(AutoPauseStage::Paused);
                self.resume_if_needed();
            }
            AutoPauseStage::Pausing if elapsed > self.setup.shutdown_grace_period => {
                let instances =
                    self.setup.processes.iter_mut().filter(|one| one.component == Component::Instance);
                instances.filter_map(NodeProcess::running_mut).for_each(|running| _ = running.child.kill());
            }
            AutoPauseStage::Pausing => {}
            AutoPauseStage::Paused => self.resume_if_needed(),
            AutoPauseStage::Resuming => self.continue_resume(elapsed),
        }
    }

    fn enter_stage(&mut self, stage: AutoPauseStage) {
        info!(?stage, "auto-pause has entered a new stage");
        (self.auto_pause.stage, self.auto_pause.since) = (stage, Instant::now());
        self.publish_state();
    }

    fn pause_if_idle(&mut self) {
        let Some(after) = self.setup.cluster.auto_pause else { return };
        self.start_auto_pause_timer();
        if !self.can_pause() {
            self.auto_pause.since = Instant::now();
        }
        if !is_idle(self.client_connections(), self.auto_pause.since, after, Instant::now()) {
            return;
        }
        self.enter_stage(AutoPauseStage::Pausing);
        if self.client_connections().open > 0 {
            return self.enter_stage(AutoPauseStage::Active);
        }
        self.auto_pause.writer = self.setup.routes.borrow().writer.as_ref().map(|writer| writer.name.clone());
        let instances = self.setup.processes.iter_mut().filter(|one| one.component == Component::Instance);
        instances.filter_map(NodeProcess::running_mut).for_each(|one| one.terminate(StopReason::AutoPaused));
    }

    /// Returns whether the cluster has a writer, and every instance is ready or was stopped by a command.
    fn can_pause(&self) -> bool {
        let is_ready = |one: &NodeProcess| {
            one.process_state() == ProcessState::Ready
                && one.running().is_some_and(|running| running.stop_reason.is_none())
        };
        !self.restoring
            && !self.rename.is_active()
            && self.has_writer()
            && !self.setup.sql_setup.is_pending
            && self.setup.routes.borrow().stale_writer.is_none()
            && self.instances().all(|one| is_ready(one) || matches!(one.state, LifecycleState::Terminated(_)))
    }

    fn has_writer(&self) -> bool {
        let routes = self.setup.routes.borrow();
        if self.setup.endpoints.is_empty() { !routes.instances.is_empty() } else { routes.writer.is_some() }
    }

    fn start_auto_pause_timer(&mut self) {
        if std::mem::replace(&mut self.auto_pause.has_timer, true) {
            return;
        }
        let (events, clients) = (self.events.clone(), self.setup.routes.borrow().clients.clone());
        self.tasks.spawn(async move {
            let mut first_connection = clients.watch_first_connection();
            while events.send(SupervisorEvent::AutoPauseDue).is_ok() {
                let _ = time::timeout(CHECK_INTERVAL, first_connection.changed()).await;
            }
        });
    }

    fn resume_if_needed(&mut self) {
        if self.client_connections().open == 0 && !self.auto_pause.resume_requested {
            return;
        }
        // A resume is not a failover, so no simulated DNS delay applies.
        self.last_routed_writer = None;
        self.enter_stage(AutoPauseStage::Resuming);
        // The previous writer starts alone, so that it wins the election and the roles stay the same.
        let writer = self.auto_pause.writer.take();
        self.start_paused_instances(|one| writer.as_ref().is_none_or(|writer| one.name == *writer));
    }

    fn start_paused_instances(&mut self, include: impl Fn(&NodeProcess) -> bool) {
        for index in 0..self.setup.processes.len() {
            if is_stopped_for_pause(&self.setup.processes[index]) && include(&self.setup.processes[index]) {
                self.start_process(index);
            }
        }
    }

    fn continue_resume(&mut self, elapsed: Duration) {
        if self.has_writer() || elapsed >= WRITER_HEAD_START {
            self.start_paused_instances(|_| true);
        }
        let is_starting = self.instances().any(|one| one.process_state() == ProcessState::Starting);
        let awaits_instances = (is_starting || !self.has_writer()) && elapsed < RESUME_TIMEOUT;
        if awaits_instances || elapsed < self.setup.cluster.resume_delay {
            return;
        }
        self.auto_pause.resume_requested = false;
        self.enter_stage(AutoPauseStage::Active);
        for (request, reply_to) in std::mem::take(&mut self.auto_pause.deferred) {
            self.handle_event(SupervisorEvent::Request { request, reply_to });
        }
    }

    /// Starts a resume if the cluster is paused. Otherwise restarts the idle timer.
    pub(super) fn request_resume(&mut self) {
        match self.auto_pause.holds_connections() {
            true => self.auto_pause.resume_requested = true,
            false => self.auto_pause.since = Instant::now(),
        }
    }

    /// Resumes the cluster for a request that needs its instances. Returns the request if it can be handled now.
    pub(super) fn defer_until_resumed(
        &mut self,
        request: ControlRequest,
        reply_to: ControlReplyTarget,
    ) -> Option<(ControlRequest, ControlReplyTarget)> {
        let needs_instances = match &request {
            ControlRequest::Process(_, name) => self.instances().any(|one| one.name == *name),
            ControlRequest::ResumeAndWait
            | ControlRequest::AddInstance { .. }
            | ControlRequest::RemoveInstance(_)
            | ControlRequest::ApplySettings { .. }
            | ControlRequest::FailOver(_)
            | ControlRequest::EndSimulation
            | ControlRequest::Restore { .. } => true,
            ControlRequest::Realism(words) => !words.is_empty(),
            _ => false,
        };
        if needs_instances {
            self.request_resume();
            if self.auto_pause.holds_connections() {
                self.auto_pause.deferred.push((request, reply_to));
                return None;
            }
        }
        Some((request, reply_to))
    }

    /// Sets the idle time, or disables auto-pause. The setting also applies to the next `up` without a manifest.
    pub(super) fn set_auto_pause(&mut self, after: Option<String>) -> ControlResponse {
        if after.is_some() && !self.auto_pause.has_instance_endpoints {
            let text = "this playground was started without auto-pause: set spec.autoPause and restart it";
            return ControlResponse::Rejected(text.into());
        }
        let mut manifest =
            manifest::parse(&self.setup.manifest).expect("the manifest was validated at startup");
        manifest.spec.auto_pause = after.map(|after| AutoPause { after });
        let after = match validate(&manifest) {
            Ok(cluster) => cluster.auto_pause,
            Err(errors) => {
                let messages: Vec<_> = errors.iter().map(ToString::to_string).collect();
                return ControlResponse::Rejected(messages.join("\n"));
            }
        };
        if let Err(error) = self.persist_auto_pause(manifest.spec.auto_pause.clone()) {
            return ControlResponse::Rejected(error.to_string());
        }
        self.setup.manifest = serde_json::to_string(&manifest).expect("plain data becomes JSON");
        if std::mem::replace(&mut self.setup.cluster.auto_pause, after) != after {
            self.request_resume();
            self.publish_state();
        }
        ControlResponse::Success("auto-pause updated".into())
    }

    fn persist_auto_pause(&self, auto_pause: Option<AutoPause>) -> Result<(), DataDirError> {
        let Some(mut record) = self.setup.layout.record()? else { return Ok(()) };
        record.spec.auto_pause = auto_pause;
        self.setup.layout.write_metadata(&record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_counts_from_the_last_connection_or_operation() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let is_idle_at_ten = |open, closed: Option<u64>, busy| {
            let clients = ConnectionCount { open, last_closed: closed.map(at) };
            is_idle(clients, at(busy), Duration::from_secs(5), at(10))
        };
        assert!(is_idle_at_ten(0, Some(5), 0));
        assert!(!is_idle_at_ten(1, Some(0), 0), "a connection is open");
        assert!(!is_idle_at_ten(0, Some(6), 0), "a connection has ended recently");
        assert!(!is_idle_at_ten(0, Some(0), 6), "an operation has ended recently");
        assert!(!is_idle_at_ten(0, None, 0), "the endpoints do not listen yet");
    }
}

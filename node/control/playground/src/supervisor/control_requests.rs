//! Handles control requests from the CLI, the console and the RDS API.

use std::io::ErrorKind;
use std::time::Duration;

use crds::names::Component;
use node_api::client::{ClientError, NodeClient};
use node_api::{FaultKind, StepDownRequest, basic_authorization};
use rustix::process::Signal;
use tracing::info;

use super::Supervisor;
use crate::control::{ControlReplyTarget, ControlRequest, ControlResponse, ProcessAction};
use crate::failover::check_switchover;
use crate::fault_proxy::{PartitionError, ProxyNetwork};
use crate::managed_process::{LifecycleState, RunningProcess, StopReason};
use crate::status::{Credentials, ProcessState};
use crate::{process, timed_faults};

/// How long an instance may take to commit the end of the fault rules.
const END_SIMULATION_TIMEOUT: Duration = Duration::from_secs(30);

impl Supervisor {
    pub(super) fn handle_request(&mut self, control_request: ControlRequest, reply_to: ControlReplyTarget) {
        self.reload_password();
        let response = match control_request {
            ControlRequest::Status | ControlRequest::ResumeAndWait => {
                ControlResponse::Status(Box::new(self.report()))
            }
            ControlRequest::Resume => {
                self.request_resume();
                ControlResponse::Status(Box::new(self.report()))
            }
            ControlRequest::SetAutoPause(after) => self.set_auto_pause(after),
            ControlRequest::WaitUntilReady => {
                self.waiting_for_ready.push(reply_to);
                return self.publish_state();
            }
            ControlRequest::WaitForChange(last_report) => {
                self.waiting_for_change.push((*last_report, reply_to));
                return self.notify_status_watchers();
            }
            ControlRequest::AddInstance { name, tier } => self.add_instance(name, tier),
            ControlRequest::RemoveInstance(name) => match self.remove_instance(&name) {
                Ok(index) => return self.setup.processes[index].exit_waiters.push(reply_to),
                Err(response) => response,
            },
            ControlRequest::ApplySettings { parameters, at_restart, tiers } => {
                let parameters = parameters.map(|parameters| (parameters, at_restart));
                return self.apply_settings(parameters, &tiers, reply_to);
            }
            ControlRequest::SetPassword(password) => self.change_password(password),
            ControlRequest::SetCustomEndpoints(specs) => self.set_custom_endpoints(specs),
            ControlRequest::Process(action, name)
                if self.archiver.as_ref().is_some_and(|one| one.name() == name) =>
            {
                return self.apply_action_to_archiver(action, reply_to);
            }
            ControlRequest::Process(action, name) => {
                match self.setup.processes.iter().position(|m| m.name == name) {
                    Some(index) => match self.apply_action(action, index) {
                        Some(response) => response,
                        None => return self.setup.processes[index].exit_waiters.push(reply_to),
                    },
                    None => {
                        let names: Vec<&str> = self.setup.processes.iter().map(|m| m.name.as_str()).collect();
                        ControlResponse::Rejected(format!(
                            "unknown process {name}. Valid names: {}",
                            names.join(", ")
                        ))
                    }
                }
            }
            ControlRequest::FailOver(to) => return self.fail_over(to, reply_to),
            ControlRequest::EndSimulation => return self.end_simulation(reply_to),
            ControlRequest::Realism(words) => return self.set_realism(&words, reply_to),
            ControlRequest::Partition { name, other, kind, one_way } => self.change_partitions(|network| {
                network.partition(&name, other.as_deref(), kind, one_way)?;
                let peer = other.as_deref().unwrap_or("all other nodes");
                Ok(match one_way {
                    true => format!("traffic from {name} to {peer} is blocked"),
                    false => format!("{name} is partitioned from {peer}"),
                })
            }),
            ControlRequest::Heal { name, other } => self.change_partitions(|network| {
                let healed = network.heal(name.as_deref(), other.as_deref())?;
                Ok(format!(
                    "unblocked {healed} one-way links between nodes; {} remain blocked",
                    network.partitions().len()
                ))
            }),
            ControlRequest::Snapshot { name, hidden } => return self.snapshot(name, hidden, reply_to),
            ControlRequest::Restore { name, label, force } => {
                return self.restore(name, label, force, reply_to);
            }
            ControlRequest::EnableArchive(window) => self.enable_archive(window),
            ControlRequest::SetBacktrackWindow(window) => return self.set_backtrack_window(window, reply_to),
            ControlRequest::Enroll => self.enroll(),
            ControlRequest::FollowRegistry => match self.follow_registry(true) {
                Ok(is_done) => ControlResponse::Renamed { is_done },
                Err(error) => ControlResponse::Rejected(crate::error_chain(&error)),
            },
            ControlRequest::Down => {
                self.shutting_down = true;
                return self.waiting_for_shutdown.push(reply_to);
            }
        };
        self.respond(reply_to, response);
    }

    fn change_partitions(
        &mut self,
        change: impl FnOnce(&mut ProxyNetwork) -> Result<String, PartitionError>,
    ) -> ControlResponse {
        let Some(network) = &mut self.setup.network else {
            let [down, up] =
                ["down --keep-data", "up --partitionable"].map(|words| self.setup.layout.command_hint(words));
            return ControlResponse::Rejected(format!(
                "network partitions require --partitionable: run {down}, then {up}"
            ));
        };
        match change(network) {
            Ok(text) => {
                info!(text, "the simulated network partitions have changed");
                ControlResponse::Success(text)
            }
            Err(error) => ControlResponse::Rejected(error.to_string()),
        }
    }

    /// Applies an action to a process. Returns `None` if the response must wait for the process to exit.
    pub(super) fn apply_action(&mut self, action: ProcessAction, index: usize) -> Option<ControlResponse> {
        let has_fault = |kind| self.setup.processes[index].running().is_some_and(|one| one.has_fault(kind));
        let response = match action {
            ProcessAction::Start if has_fault(FaultKind::KeepDown) => self.end_fault(index, "started"),
            ProcessAction::Resume if has_fault(FaultKind::Freeze) => {
                self.set_paused(index, false);
                self.end_fault(index, "resumed")
            }
            ProcessAction::Start => self.start_process_on_request(index),
            ProcessAction::Kill => return self.stop_process_on_request(index, StopReason::Killed),
            ProcessAction::Stop => return self.stop_process_on_request(index, StopReason::Stopped),
            ProcessAction::Pause => self.set_paused(index, true),
            ProcessAction::Resume => self.set_paused(index, false),
            ProcessAction::LoseDisk => return self.lose_disk(index),
        };
        Some(response)
    }

    fn end_fault(&self, index: usize, verb: &str) -> ControlResponse {
        let name = &self.setup.processes[index].name;
        match timed_faults::end_fault(&self.setup.layout, name) {
            Ok(()) => ControlResponse::Success(format!("{name} {verb}")),
            Err(error) => ControlResponse::Rejected(crate::error_chain(&error)),
        }
    }

    fn start_process_on_request(&mut self, index: usize) -> ControlResponse {
        let node_process = &mut self.setup.processes[index];
        let name = node_process.name.clone();
        match node_process.running() {
            Some(RunningProcess { stop_reason: Some(_), .. }) => ControlResponse::Rejected(format!(
                "{name} is still shutting down: start it after it has exited"
            )),
            Some(_) => ControlResponse::Success(format!("{name} is already running")),
            None => {
                node_process.crashes = 0;
                match self.start_process(index) {
                    true => ControlResponse::Success(format!("{name} started")),
                    false => {
                        ControlResponse::Rejected(format!("cannot start {name}: see the playground's log"))
                    }
                }
            }
        }
    }

    fn stop_process_on_request(&mut self, index: usize, stop_reason: StopReason) -> Option<ControlResponse> {
        let node_process = &mut self.setup.processes[index];
        if let Some(running) = node_process.running_mut() {
            running.terminate(stop_reason);
            return None;
        }
        // Cancel the pending restart of a crashed process.
        node_process.state = LifecycleState::Terminated(stop_reason);
        let text = format!("{} was not running; it stays down until you start it", node_process.name);
        self.publish_state();
        Some(ControlResponse::Success(text))
    }

    fn lose_disk(&mut self, index: usize) -> Option<ControlResponse> {
        let nodes = self.setup.processes.iter().filter(|one| one.component == Component::Storage).count();
        let node_process = &mut self.setup.processes[index];
        if node_process.component != Component::Storage {
            return Some(ControlResponse::Rejected(format!(
                "{} is not a storage node: only a storage node can lose its disk",
                node_process.name
            )));
        }
        if nodes == 1 {
            return Some(ControlResponse::Rejected(format!(
                "{} has the only copy of the data; pass a manifest to get more storage nodes",
                node_process.name
            )));
        }
        match node_process.running_mut() {
            Some(running) => {
                running.terminate(StopReason::DiskErased);
                None
            }
            None => Some(self.start_with_empty_disk(index)),
        }
    }

    pub(super) fn start_with_empty_disk(&mut self, index: usize) -> ControlResponse {
        let name = self.setup.processes[index].name.clone();
        match std::fs::remove_dir_all(self.setup.layout.storage_dir(&name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                ControlResponse::Rejected(format!("cannot erase the disk of {name}: {error}"))
            }
            _ if self.start_process(index) => {
                ControlResponse::Success(format!("{name} restarted with an empty disk"))
            }
            _ => ControlResponse::Rejected(format!("cannot start {name}: see the playground's log")),
        }
    }

    /// Asks every instance, because the writer may be changing. A replica refuses, but ends its own disk faults.
    fn end_simulation(&mut self, reply_to: ControlReplyTarget) {
        let ready = self.instances().filter(|instance| instance.process_state() == ProcessState::Ready);
        let instances: Vec<_> =
            ready.map(|instance| (instance.name.clone(), instance.http_address())).collect();
        let Credentials { user, password, .. } = &self.setup.credentials;
        let login = basic_authorization(user.as_bytes(), password.as_bytes());
        self.response_tasks.spawn(async move {
            let (mut has_ended, mut problems) = (false, String::new());
            for (name, address) in instances {
                match NodeClient::new(address)
                    .with_timeout(END_SIMULATION_TIMEOUT)
                    .end_simulation(&login)
                    .await
                {
                    Ok(()) => has_ended = true,
                    Err(error) => problems += &format!("; {name}: {error}"),
                }
            }
            let response = match has_ended {
                true => ControlResponse::Success("all fault rules have ended".to_owned()),
                false => ControlResponse::Rejected(format!("no writer could end the fault rules{problems}")),
            };
            reply_to.send(response).await;
        });
    }

    /// Asks the writer to step down for a switchover, as the operator does.
    pub(super) fn fail_over(&mut self, to: Option<String>, reply_to: ControlReplyTarget) {
        let writer = match check_switchover(&self.report(), to.as_deref()) {
            Ok(writer) => writer.name.clone(),
            Err(error) => return self.respond(reply_to, ControlResponse::Rejected(error.to_string())),
        };
        let instances =
            self.setup.processes.iter().filter(|node_process| node_process.component == Component::Instance);
        let ready_instances: Vec<_> = instances
            .filter(|node_process| node_process.process_state() == ProcessState::Ready)
            .map(|node_process| (node_process.name.clone(), node_process.http_address()))
            .collect();
        let Credentials { user, password, .. } = &self.setup.credentials;
        let login = basic_authorization(user.as_bytes(), password.as_bytes());
        let request = StepDownRequest { to, epoch: None };
        self.response_tasks.spawn(async move {
            let mut response = ControlResponse::Rejected(format!(
                "cannot fail over: the writer {writer} is no longer ready"
            ));
            // Notify the writer last, so that the replicas already know which of them is to take over.
            let (last, replicas): (Vec<_>, Vec<_>) =
                ready_instances.into_iter().partition(|(name, _)| *name == writer);
            let notified_replicas = replicas.into_iter().filter(|_| request.to.is_some());
            for (name, address) in notified_replicas.chain(last) {
                response = match NodeClient::new(address).step_down(&request, &login).await {
                    Ok(()) => {
                        ControlResponse::Success(format!("switchover started: {name} is stepping down"))
                    }
                    Err(ClientError::Rejected { status, body }) => ControlResponse::Rejected(format!(
                        "{name} rejected the switchover request with HTTP status {status}: {body}"
                    )),
                    Err(error) => ControlResponse::Rejected(format!(
                        "cannot send the switchover request to {name}: {error}"
                    )),
                };
            }
            reply_to.send(response).await;
        });
    }

    fn set_paused(&mut self, index: usize, paused: bool) -> ControlResponse {
        let node_process = &mut self.setup.processes[index];
        let name = node_process.name.clone();
        let Some(running) = node_process.running_mut() else {
            return ControlResponse::Rejected(format!("{name} is not running: start it first"));
        };
        if !paused && !running.paused {
            return ControlResponse::Success(format!("{name} is not paused"));
        }
        let (signal, done) = if paused { (Signal::STOP, "paused") } else { (Signal::CONT, "resumed") };
        if !process::send_signal(&mut running.child, signal) {
            return ControlResponse::Rejected(format!("{name} has just exited"));
        }
        running.paused = paused;
        self.publish_state();
        ControlResponse::Success(format!("{name} {done}"))
    }
}

/// Returns whether a request changes the cluster and could therefore interfere with a restore.
pub(super) fn is_mutating(control_request: &ControlRequest) -> bool {
    !matches!(
        control_request,
        ControlRequest::Status
            | ControlRequest::WaitUntilReady
            | ControlRequest::WaitForChange(_)
            | ControlRequest::Resume
            | ControlRequest::ResumeAndWait
            | ControlRequest::Down
    )
}

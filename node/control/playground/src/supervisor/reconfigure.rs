//! Changes to a running cluster: its instances, parameters, password and custom endpoints. Changes to
//! instances, parameters and the password are persisted immediately for the next run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use crds::cluster::ENGINE_VERSION_PARAMETER;
use crds::names::Component;
use crds::realism::RealismSpec;
use node_api::client::{ClientError, NodeClient};
use node_api::{InstanceSettings, SettingsStatus, SettingsUpdate, basic_authorization};

use super::Supervisor;
use crate::PlaygroundError;
use crate::commands::system_error;
use crate::control::{ControlReplyTarget, ControlResponse};
use crate::custom_endpoints::{CustomEndpointSpec, MAX_CUSTOM_ENDPOINTS};
use crate::data_dir::{DataDirError, PlaygroundMetadata};
use crate::endpoints::{self, EndpointKind};
use crate::error_chain;
use crate::instance_list::{INSTANCES_MAX, InstanceListEntry};
use crate::managed_process::{LifecycleState, NodeProcess, StopReason};
use crate::manifest;
use crate::ports;
use crate::status::{Credentials, ProcessState};

/// How long an instance may take to store and apply new settings.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(5);

/// Last octet of the first custom endpoint's address. That address follows the addresses of all possible
/// instances.
const FIRST_CUSTOM_ENDPOINT_HOST: u8 = 100;

const _: () = assert!(
    FIRST_CUSTOM_ENDPOINT_HOST as u16 > INSTANCES_MAX + 2,
    "custom endpoint addresses must follow the instance addresses"
);
const _: () = assert!(
    FIRST_CUSTOM_ENDPOINT_HOST < 255 - MAX_CUSTOM_ENDPOINTS,
    "custom endpoint addresses must fit in one octet"
);

impl Supervisor {
    pub(super) fn notify_status_watchers(&mut self) {
        if self.waiting_for_change.is_empty() {
            return;
        }
        let now = self.report();
        let (same, changed) = std::mem::take(&mut self.waiting_for_change)
            .into_iter()
            .partition(|(last_report, _)| *last_report == now);
        self.waiting_for_change = same;
        for (_, reply_to) in changed {
            self.respond(reply_to, ControlResponse::Status(Box::new(now.clone())));
        }
    }

    pub(super) fn instances(&self) -> impl Iterator<Item = &NodeProcess> {
        self.setup.processes.iter().filter(|node_process| node_process.component == Component::Instance)
    }

    /// Returns the ports that are assigned, even if nothing is listening on them right now.
    pub(super) fn used_ports(&self) -> Vec<u16> {
        let processes = self.setup.processes.iter();
        processes
            .flat_map(|node_process| [node_process.http_port, node_process.address.port()])
            .chain(self.setup.endpoints.iter().chain(&self.setup.instance_addresses).map(SocketAddr::port))
            .chain(self.setup.custom_addresses.iter().map(SocketAddr::port))
            .chain(self.setup.archive_port)
            .collect()
    }

    pub(super) fn add_instance(&mut self, name: String, tier: u8) -> ControlResponse {
        if self.setup.processes.iter().any(|node_process| node_process.name == name) {
            return ControlResponse::Rejected(format!("a process named {name} already exists"));
        }
        let taken: BTreeSet<u16> = self.instances().map(|node_process| node_process.number).collect();
        let Some(number) = (0..INSTANCES_MAX).find(|number| !taken.contains(number)) else {
            return ControlResponse::Rejected(format!(
                "a cluster can have at most {INSTANCES_MAX} instances"
            ));
        };
        let Some(public) = self.setup.instance_addresses.get(usize::from(number)).copied() else {
            let text =
                "this playground has no address for another instance: restart it with --one-port or --domain";
            return ControlResponse::Rejected(text.into());
        };
        let mut used = self.used_ports();
        let mut port = || {
            let port = self.setup.port_block.free_port_except(&used)?;
            used.push(port);
            Ok::<_, ports::PortsError>(port)
        };
        let listen_address =
            if self.auto_pause.has_instance_endpoints { port().map(ports::loopback) } else { Ok(public) };
        let (listen_address, http) = match (listen_address, port()) {
            (Ok(listen_address), Ok(http)) => (listen_address, http),
            (Err(error), _) | (_, Err(error)) => return ControlResponse::Rejected(error.to_string()),
        };
        if listen_address != public
            && let Err(error) = self.open_instance_endpoint(number, public)
        {
            return ControlResponse::Rejected(error_chain(&error));
        }
        let message = format!("added instance {name}");
        self.setup.processes.push(InstanceListEntry { number, name, tier }.into_process(
            listen_address,
            public,
            http,
        ));
        self.start_process(self.setup.processes.len() - 1);
        self.persist_configuration(message)
    }

    /// Listens on an instance's client address, unless an earlier instance with this number left its endpoint.
    fn open_instance_endpoint(&mut self, number: u16, address: SocketAddr) -> Result<(), PlaygroundError> {
        if !self.instance_endpoints.contains(&number) {
            let endpoint = (ports::listen(address)?, EndpointKind::InstanceNumber(number));
            endpoints::start(vec![endpoint], &self.setup.routes.subscribe())
                .map_err(system_error("start the instance's endpoint"))?;
            self.instance_endpoints.insert(number);
        }
        Ok(())
    }

    /// Stops an instance in order to remove it. Returns its index if the caller must wait for it to exit, or
    /// else the response to send.
    pub(super) fn remove_instance(&mut self, name: &str) -> Result<usize, ControlResponse> {
        let found = |node_process: &NodeProcess| {
            node_process.component == Component::Instance && node_process.name == name
        };
        let Some(index) = self.setup.processes.iter().position(found) else {
            return Err(ControlResponse::Rejected(format!("instance {name} not found")));
        };
        // A fault would otherwise apply to a new instance with the same name.
        crate::timed_faults::end_fault(&self.setup.layout, name)
            .map_err(|error| ControlResponse::Rejected(crate::error_chain(&error)))?;
        let node_process = &mut self.setup.processes[index];
        match node_process.running_mut() {
            Some(running) => {
                running.terminate(StopReason::Removed);
                Ok(index)
            }
            None => {
                node_process.state = LifecycleState::Terminated(StopReason::Removed);
                self.drop_removed_instances();
                Err(ControlResponse::Success(format!("removed instance {name}")))
            }
        }
    }

    pub(super) fn drop_removed_instances(&mut self) {
        let before = self.setup.processes.len();
        self.setup.processes.retain(|node_process| {
            !matches!(node_process.state, LifecycleState::Terminated(StopReason::Removed))
        });
        if self.setup.processes.len() < before {
            // The instance is removed even if the change cannot be persisted.
            if let ControlResponse::Rejected(error) = self.persist_configuration(String::new()) {
                tracing::warn!(
                    error,
                    "failed to save the removal of an instance; the instance will reappear when the playground restarts"
                );
            }
            self.publish_state();
        }
    }

    /// Saves the instances and parameters for the next run.
    fn persist_configuration(&self, message: String) -> ControlResponse {
        let roster: Vec<InstanceListEntry> = self.instances().map(InstanceListEntry::from_process).collect();
        let written = self.setup.layout.record().and_then(|record| {
            let record =
                record.ok_or_else(|| DataDirError::NotFound { path: self.setup.layout.root().into() })?;
            let mut spec = record.spec.clone();
            // Do not save the parameters that the `realism` settings imply as explicit parameters, so that
            // they disappear when `realism` is turned off.
            let realism_parameters = spec.realism.as_ref().map(RealismSpec::parameters).unwrap_or_default();
            let explicit_parameters = self
                .setup
                .cluster
                .parameters
                .iter()
                .filter(|(name, value)| realism_parameters.get(*name) != Some(value));
            spec.parameters = manifest::to_spec_parameters(explicit_parameters);
            self.setup.layout.write_metadata(&PlaygroundMetadata { roster: Some(roster), spec, ..record })
        });
        written.map_or_else(
            |error| ControlResponse::Rejected(error.to_string()),
            |()| ControlResponse::Success(message),
        )
    }

    pub(super) fn apply_settings(
        &mut self,
        parameters: Option<(BTreeMap<String, String>, BTreeSet<String>)>,
        tiers: &BTreeMap<String, u8>,
        reply_to: ControlReplyTarget,
    ) {
        if let Some((mut parameters, at_restart)) = parameters {
            if self.setup.from_snapshot {
                // As at startup, a copy of a cluster must not run the scheduled SQL events that the source
                // cluster also runs.
                parameters.entry("event_scheduler".to_owned()).or_insert_with(|| "OFF".to_owned());
            }
            self.setup.cluster.parameters = parameters;
            self.setup.pending_restart = at_restart;
        }
        for node_process in &mut self.setup.processes {
            node_process.tier = tiers.get(&node_process.name).copied().unwrap_or(node_process.tier);
        }
        self.setup.settings_generation.number += 1;
        let requests =
            self.build_settings_requests(|node_process| node_process.process_state() == ProcessState::Ready);
        let mut waiting = BTreeSet::new();
        let written = self.persist_configuration(String::new());
        self.publish_state();
        self.response_tasks.spawn(async move {
            for request in requests {
                let name = &request.instance;
                match request.send().await {
                    Ok(status) => {
                        if let Some(reason) = status.refused.get(ENGINE_VERSION_PARAMETER) {
                            return reply_to.send(ControlResponse::Rejected(reason.clone())).await;
                        }
                        waiting.extend(request.parameters_pending_restart(&status));
                    }
                    Err(error) => {
                        let text = format!("cannot send the settings to {name}: {error}; they apply later");
                        return reply_to.send(ControlResponse::Rejected(text)).await;
                    }
                }
            }
            let response = if let ControlResponse::Rejected(_) = written {
                written
            } else {
                ControlResponse::SettingsApplied { pending_restart: waiting.into_iter().collect() }
            };
            reply_to.send(response).await;
        });
    }

    /// Builds the HTTP requests that send the current settings to the selected instances.
    pub(super) fn build_settings_requests(
        &self,
        include: impl Fn(&NodeProcess) -> bool,
    ) -> Vec<SettingsRequest> {
        let Credentials { user, password, .. } = &self.setup.credentials;
        let request = |instance: &NodeProcess| SettingsRequest {
            instance: instance.name.clone(),
            address: instance.http_address(),
            authorization: basic_authorization(user.as_bytes(), password.as_bytes()),
            update: SettingsUpdate {
                settings: InstanceSettings {
                    parameters: self.setup.cluster.parameters.clone(),
                    tier: instance.tier,
                },
                generation: Some(self.setup.settings_generation.clone()),
                tiers: self.instances().map(|other| (other.name.clone(), other.tier)).collect(),
                deferred: self.setup.pending_restart.clone(),
            },
        };
        self.instances().filter(|instance| include(instance)).map(request).collect()
    }

    /// Sends the settings to an instance that has reported an earlier generation. It may have been starting or paused
    /// when they changed, and no other writer may have stored them.
    pub(super) fn resend_missed_settings(&mut self, run: u64) {
        let is_outdated = |instance: &NodeProcess| {
            let reported = instance.reported_settings().and_then(|settings| settings.generation.as_ref());
            instance.incarnation == run
                && reported.is_some_and(|it| it.precedes(&self.setup.settings_generation))
        };
        for request in self.build_settings_requests(is_outdated) {
            // After a failure, the instance's next status causes another attempt.
            self.tasks.spawn(async move { drop(request.send().await) });
        }
    }

    pub(super) fn change_password(&mut self, password: String) -> ControlResponse {
        match self.setup.layout.write_password(&password) {
            Ok(()) => {
                // The instances poll the password file themselves.
                self.reload_password();
                ControlResponse::Success("password changed".into())
            }
            Err(error) => ControlResponse::Rejected(error.to_string()),
        }
    }

    pub(super) fn set_custom_endpoints(&mut self, specs: Vec<CustomEndpointSpec>) -> ControlResponse {
        let cluster = self.setup.endpoints.first().copied();
        let Some(cluster) = cluster.filter(|_| self.setup.args.uses_shared_port()) else {
            let text = "custom endpoints require SingleMaster mode and either --one-port or --domain";
            return ControlResponse::Rejected(text.into());
        };
        let now = self.setup.routes.borrow().clone();
        let block = &self.setup.port_block;
        let address = |number| {
            SocketAddr::new(
                block.loopback_address(FIRST_CUSTOM_ENDPOINT_HOST + number).into(),
                cluster.port(),
            )
        };
        match self.setup.custom_endpoints.set(specs, &now, address) {
            Ok(()) => {
                self.publish_state();
                ControlResponse::Success("custom endpoints updated".into())
            }
            Err(error) => ControlResponse::Rejected(error_chain(&error)),
        }
    }
}

/// An HTTP request that sends new settings to one instance.
pub(super) struct SettingsRequest {
    pub(super) instance: String,
    address: SocketAddr,
    authorization: String,
    update: SettingsUpdate,
}

impl SettingsRequest {
    pub(super) async fn send(&self) -> Result<SettingsStatus, ClientError> {
        let client = NodeClient::new(self.address).with_timeout(SETTINGS_TIMEOUT);
        client.apply_settings(&self.update, &self.authorization).await
    }

    /// Returns the server variables that the instance will apply only after a restart.
    fn parameters_pending_restart(&self, response: &SettingsStatus) -> BTreeSet<String> {
        let SettingsUpdate { settings, deferred, .. } = &self.update;
        let waits = |name: &&String| response.told.parameters.get(*name) != settings.parameters.get(*name);
        deferred.iter().filter(waits).chain(&response.at_restart).cloned().collect()
    }
}

//! Publishes the cluster's state to the endpoints, the console and waiting control requests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crds::cluster::ClusterMode;
use crds::names::Component;
use node_api::{Fault, NodeStatus, Role};
use tracing::{info, warn};

use super::archive::ArchiverProcess;
use super::{CRASH_LOG_LINES, Supervisor};
use crate::control::ControlResponse;
use crate::endpoint_routing::{self, ObservedInstance, RouteTarget};
use crate::fault_proxy::ProxyNetwork;
use crate::managed_process::NodeProcess;
use crate::ports;
use crate::process_config::ClusterSetup;
use crate::status::{
    CustomEndpointReport, EndpointAddress, HostEntry, InstanceReport, ProcessState, StatusReport,
    StorageReport,
};
use crate::temporary_cluster::READER_PARAMETER;
use crate::web_console::{self, ConsoleListener};

impl Supervisor {
    /// Recomputes the routes, updates the console, and responds to requests that wait for a change or for
    /// readiness.
    pub(super) fn publish_state(&mut self) {
        // Reap finished tasks so that they do not pile up.
        while self.tasks.try_join_next().is_some() {}
        while self.response_tasks.try_join_next().is_some() {}
        let observed = observe_instances(&self.setup.processes);
        if self.restoring && observed.is_empty() {
            // A restored volume reuses old epoch numbers, so forget the highest epoch and the previous
            // writer.
            (self.highest_epoch, self.last_routed_writer) = (0, None);
        }
        self.highest_epoch = self.highest_epoch.max(endpoint_routing::highest_writer_epoch(&observed));
        let mut routes = endpoint_routing::compute_routes(&observed, self.highest_epoch);
        if self.setup.endpoints.is_empty() {
            // Multi-master mode has no cluster or reader endpoint.
            (routes.writer, routes.replicas) = (None, Vec::new());
        }
        routes.stale_writer = endpoint_routing::stale_writer_name(
            &observed,
            routes.writer.as_ref(),
            self.last_routed_writer.as_deref(),
        );
        if let (Some(writer), None) = (&routes.writer, &routes.stale_writer) {
            self.last_routed_writer = Some(writer.name.clone());
        }
        routes.cut_off =
            endpoint_routing::cut_off_writers(&observed, self.setup.cluster.storage_nodes / 2 + 1);
        routes.instance_names = self.instances().map(|one| (one.number, one.name.clone())).collect();
        routes.holds_connections = self.auto_pause.holds_connections();
        routes.has_aurora_failures = crds::realism::has_aurora_failures(&self.setup.cluster.parameters);
        routes.reader_needs_replica = self
            .setup
            .cluster
            .parameters
            .get(READER_PARAMETER)
            .is_some_and(|it| !it.eq_ignore_ascii_case("live"));
        routes.clients = self.setup.routes.borrow().clients.clone();
        let epoch = self.highest_epoch;
        self.setup.routes.send_if_modified(|current| {
            if (&current.writer, &current.stale_writer) != (&routes.writer, &routes.stale_writer) {
                match (&routes.writer, &routes.stale_writer) {
                    (_, Some(stale_writer)) => {
                        info!(
                            instance = stale_writer,
                            epoch, "cluster endpoint still routes to the previous writer"
                        )
                    }
                    (Some(writer), None) => {
                        info!(instance = writer.name, epoch, "cluster endpoint routes to the writer")
                    }
                    (None, None) => info!("cluster endpoint has no target because there is no writer"),
                }
            }
            let changed = *current != routes;
            *current = routes;
            changed
        });
        self.setup.custom_endpoints.update_routes(&self.setup.routes.borrow());
        self.notify_status_watchers();
        if let Some(console_view) = &self.console_view {
            let now = web_console::cluster_view(&self.setup, &self.report());
            console_view.send_if_modified(|last| {
                let changed = **last != now;
                if changed {
                    *last = Arc::new(now);
                }
                changed
            });
        }
        if self.announced && self.waiting_for_ready.is_empty() && !self.setup.sql_setup.is_pending {
            return;
        }
        let report = self.report();
        if let Some(progress) = &mut self.progress {
            progress.update(&report);
        }
        self.start_sql_setup(&report);
        if report.is_ready() {
            self.announce_ready(&report);
        }
    }

    fn announce_ready(&mut self, report: &StatusReport) {
        if !self.announced {
            self.announced = true;
            info!(seconds = self.started.elapsed().as_secs_f64(), "the cluster is ready");
            if self.progress.take().is_some() {
                crate::up::print_ready_message(report, &self.setup.layout, self.started.elapsed());
            }
        }
        for reply_to in std::mem::take(&mut self.waiting_for_ready) {
            self.respond(reply_to, ControlResponse::Status(Box::new(report.clone())));
        }
    }

    pub(super) fn log_unready_processes(&self) {
        if self.announced {
            return;
        }
        for (name, state) in self.report().unready_processes() {
            let last_log_lines = self.setup.layout.log_tail(&name, CRASH_LOG_LINES).join(" | ");
            warn!(process = name, ?state, last_log_lines, "a cluster process is not ready yet");
        }
    }

    pub(super) fn report(&self) -> StatusReport {
        let address = |socket_address: &SocketAddr| {
            let socket_address = ports::local_connect_address(*socket_address);
            EndpointAddress { host: socket_address.ip().to_string(), port: socket_address.port() }
        };
        let mode = self.setup.cluster.mode;
        let mut report = StatusReport {
            mode,
            cluster: self.setup.endpoints.first().map(address),
            reader: self.setup.endpoints.get(1).map(address),
            credentials: self.setup.credentials.clone(),
            users: self.setup.sql_setup.passwords.clone(),
            applying_setup: self.setup.sql_setup.is_pending && self.instances().next().is_some(),
            instances: Vec::new(),
            storage: Vec::new(),
            console: self.setup.console.as_ref().and_then(ConsoleListener::url),
            partitions: self.setup.network.as_ref().map(ProxyNetwork::partitions),
            faults: self.faults(),
            hosts: self.host_entries(),
            custom_endpoints: self.custom_endpoint_reports(),
            auto_pause: self.auto_pause_report(),
            archive: self.archiver.as_ref().map(ArchiverProcess::report),
            ineffective_parameters: self.setup.args.ignored_options.iter().cloned().collect(),
            table_warnings: self.table_warnings(),
            replication: None,
            targets: (mode == ClusterMode::SingleMaster).then(|| self.setup.routes.borrow().targets()),
        };
        // In single-master mode, report as the writer only the instance that the cluster endpoint routes to.
        // Otherwise the last status of a dead or paused instance could show a second writer.
        let writer = self.setup.routes.borrow().writer.as_ref().map(|backend| backend.name.clone());
        for node_process in &self.setup.processes {
            let (name, state) = (node_process.name.clone(), self.reported_state(node_process));
            let pid = node_process.running().map(|running| running.child.id());
            match node_process.component {
                Component::Instance => {
                    let is_writer = mode == ClusterMode::MultiMaster || writer.as_ref() == Some(&name);
                    let role = if is_writer { Role::Writer } else { Role::Reader };
                    let (EndpointAddress { host, port }, http) =
                        (address(&node_process.client_address), node_process.http_port);
                    let (zone, tier) = (node_process.zone(), node_process.tier);
                    if is_writer {
                        report.replication = node_process.replication().cloned();
                    }
                    let instance = InstanceReport { name, role, state, host, port, http, pid, zone, tier };
                    report.instances.push(instance);
                    report.ineffective_parameters.extend(node_process.ineffective_parameters());
                }
                Component::Storage => {
                    let write_error = match node_process.running().and_then(|running| running.status.as_ref())
                    {
                        Some(NodeStatus::Storage(status)) => status.refusing.clone(),
                        _ => None,
                    };
                    let (zone, http) = (node_process.zone(), Some(node_process.http_port));
                    report.storage.push(StorageReport { name, zone, state, pid, http, write_error });
                }
            }
        }
        report
    }

    /// Returns a process's state, in which an isolated former writer is not ready.
    fn reported_state(&self, node_process: &NodeProcess) -> ProcessState {
        match (
            node_process.process_state(),
            node_process.running().and_then(|running| running.status.as_ref()),
        ) {
            (ProcessState::Ready, Some(NodeStatus::Instance(status)))
                if endpoint_routing::is_former_writer(status, self.highest_epoch) =>
            {
                ProcessState::Unready
            }
            (state, _) => state,
        }
    }

    fn custom_endpoint_reports(&self) -> Vec<CustomEndpointReport> {
        let ClusterSetup { cluster, custom_addresses, custom_endpoints, routes, .. } = &self.setup;
        let declared = cluster.endpoints.iter().zip(custom_addresses);
        let declared = declared.map(|(custom, address)| {
            ((custom.name.as_str(), *address), routes.borrow().custom_targets(custom))
        });
        let all = declared.chain(custom_endpoints.addresses().zip(custom_endpoints.targets()));
        all.map(|((name, address), targets)| CustomEndpointReport {
            name: name.to_owned(),
            address: ports::local_connect_address(address).ip().to_string(),
            port: address.port(),
            targets: targets.into_iter().map(|target| target.name).collect(),
        })
        .collect()
    }

    fn faults(&self) -> BTreeMap<String, Fault> {
        let processes = self.setup.processes.iter();
        processes.filter_map(|one| Some((one.name.clone(), one.running()?.fault?))).collect()
    }

    /// Returns the writers' warnings about tables, each of them once.
    fn table_warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        for node_process in &self.setup.processes {
            let status = node_process.running().and_then(|running| running.status.as_ref());
            let Some(NodeStatus::Instance(status)) = status else { continue };
            for warning in &status.table_warnings {
                if !all.contains(warning) {
                    all.push(warning.clone());
                }
            }
        }
        all
    }

    /// Returns the endpoints' DNS names and addresses, in display order.
    pub(super) fn host_entries(&self) -> Vec<HostEntry> {
        let ClusterSetup { args, identity, endpoints, processes, .. } = &self.setup;
        let Some(domain) = &args.domain else { return Vec::new() };
        let endpoints = endpoints.iter().zip(domain.cluster_endpoint_names(&identity.name()));
        let instances = processes.iter().filter(|node_process| node_process.component == Component::Instance);
        let instances = instances.map(|node_process| {
            (&node_process.client_address, domain.instance_endpoint_name(&node_process.name))
        });
        let host =
            |(address, name): (&SocketAddr, String)| HostEntry { address: address.ip().to_string(), name };
        let custom_endpoints: Vec<_> = self.setup.custom_endpoints.addresses().collect();
        let custom_endpoints =
            custom_endpoints.iter().map(|(name, address)| (address, domain.custom_endpoint_name(name)));
        // Both sides of a blue/green deployment have the manifest's endpoints, and share one hosts file.
        let declared = self.setup.custom_addresses.iter().zip(&self.setup.cluster.endpoints);
        let declared = declared.map(|(address, custom)| {
            (address, domain.custom_endpoint_name(&format!("{}{}", custom.name, identity.suffix)))
        });
        endpoints.chain(instances).chain(declared).chain(custom_endpoints).map(host).collect()
    }
}

/// Returns the running instances that endpoints can route to.
fn observe_instances(processes: &[NodeProcess]) -> Vec<ObservedInstance<'_>> {
    let observed = processes.iter().filter_map(|node_process| {
        let running = node_process.running()?;
        let handoff = running.handoff.clone()?;
        let status = match &running.status {
            Some(NodeStatus::Instance(status)) => Some(status),
            Some(NodeStatus::Storage(_) | NodeStatus::Archive(_)) | None => None,
        };
        let backend = RouteTarget { name: node_process.name.clone(), handoff };
        Some(ObservedInstance { backend, paused: running.is_frozen(), status })
    });
    observed.collect()
}

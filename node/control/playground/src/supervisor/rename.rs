//! Keeps the cluster's names and addresses the same as in the [registry](crate::cluster_registry).
//!
//! A rename stops the instances, closes the addresses that move, and starts the instances when the new addresses
//! are free. Two clusters can therefore exchange their addresses in any order. The storage nodes keep running.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use crds::names::Component;
use node_api::blue_green::MONITOR_GRACE_PERIOD;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Supervisor, SupervisorEvent};
use crate::blue_green::siblings;
use crate::cluster_registry::{ClusterIdentity, ClusterRegistry, replace_suffix};
use crate::control::ControlResponse;
use crate::data_dir::DataDirError;
use crate::endpoints::{self, EndpointKind};
use crate::managed_process::{LifecycleState, NodeProcess, StopReason};
use crate::ports::{self, PortBlock, PortsError};
use crate::{error_chain, timed_faults};

const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Writes wait for a rename, so an instance that has not exited after this time is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the previous writer may take to become the writer again before the replicas start too.
const WRITER_HEAD_START: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct RenameState {
    stage: Option<RenameStage>,
    has_timer: bool,
    /// Since when old blue has postponed its rename.
    postponed_since: Option<Instant>,
    /// Whether the registry lists this cluster.
    is_enrolled: bool,
    /// Keeps other playgrounds off the addresses that this cluster has from another one's port block.
    foreign_block: Option<PortBlock>,
}

enum RenameStage {
    Stopping { target: ClusterIdentity, writer: Option<u16>, since: Instant },
    StartingWriter { since: Instant },
}

impl RenameState {
    pub(super) fn is_active(&self) -> bool {
        self.stage.is_some()
    }

    pub(super) fn end_timer(&mut self) {
        self.has_timer = false;
    }
}

impl Supervisor {
    fn addresses(&self) -> Vec<SocketAddr> {
        [self.setup.endpoints.as_slice(), &self.setup.instance_addresses, &self.setup.custom_addresses]
            .concat()
    }

    /// Divides a list with the layout of [`Self::addresses`] into its parts.
    fn split_addresses<'a>(&self, addresses: &'a [SocketAddr]) -> [&'a [SocketAddr]; 3] {
        let (endpoints, rest) = addresses.split_at(self.setup.endpoints.len());
        let (instances, custom) = rest.split_at(self.setup.instance_addresses.len());
        [endpoints, instances, custom]
    }

    /// Stores the addresses and DNS names, unless a switchover has changed them in the meantime.
    fn publish_identity(&mut self) -> Result<(), DataDirError> {
        let (key, identity) = (self.setup.layout.registry_key(), self.setup.identity.clone());
        let identity =
            ClusterIdentity { addresses: self.addresses(), hosts: self.host_entries(), ..identity };
        ClusterRegistry::update(&self.setup.layout, |registry| {
            if registry.clusters.get(&key).is_none_or(|stored| stored.suffix == identity.suffix) {
                registry.clusters.insert(key, identity.clone());
            }
            Ok::<_, DataDirError>(())
        })?;
        (self.setup.identity, self.rename.is_enrolled) = (identity, true);
        Ok(())
    }

    pub(super) fn enroll(&mut self) -> ControlResponse {
        if self.setup.args.container.is_some() {
            return ControlResponse::Rejected(
                "blue/green deployments are not supported in a container".into(),
            );
        }
        match self.publish_identity() {
            Ok(()) => ControlResponse::Enrolled {
                up_arguments: siblings::up_arguments(&self.setup.args, &self.setup.endpoints),
            },
            Err(error) => ControlResponse::Rejected(error_chain(&error)),
        }
    }

    /// Starts a rename if the registry asks for one. Returns whether the cluster has the registry's names.
    pub(super) fn follow_registry(&mut self, is_urgent: bool) -> Result<bool, DataDirError> {
        if self.is_data_dir_moved() || matches!(self.rename.stage, Some(RenameStage::Stopping { .. })) {
            return Ok(false);
        }
        let registry = ClusterRegistry::read(&self.setup.layout)?;
        let stored = registry.identity(&self.setup.layout).cloned();
        if let Some(target) = stored.clone().filter(|it| it.suffix != self.setup.identity.suffix) {
            // If old blue keeps its addresses, nothing waits for it, and drivers can watch the switchover end.
            let key = self.setup.layout.registry_key();
            let may_wait = !is_urgent
                && target.addresses == self.addresses()
                && registry.deployments.iter().any(|it| it.blue == key && it.has_moved_endpoints);
            let since = *self.rename.postponed_since.get_or_insert_with(Instant::now);
            if !may_wait || since.elapsed() >= MONITOR_GRACE_PERIOD {
                self.rename.postponed_since = None;
                self.begin_rename(target);
            }
            return Ok(false);
        }
        let is_listed = stored.is_some() || self.setup.args.domain.is_some();
        if is_listed && (!self.rename.is_enrolled || self.host_entries() != self.setup.identity.hosts) {
            self.publish_identity()?;
        }
        let block = self.setup.identity.address_block;
        if block != self.setup.port_block.first() && self.rename.foreign_block.is_none() {
            self.rename.foreign_block = PortBlock::reserve_exactly(block);
        }
        Ok(true)
    }

    fn begin_rename(&mut self, mut target: ClusterIdentity) {
        info!(name = target.name(), "restarting the instances for the cluster's new name");
        let writer = self.setup.routes.borrow().writer.as_ref().map(|writer| writer.name.clone());
        let writer = self.instances().find(|one| Some(&one.name) == writer.as_ref()).map(|one| one.number);
        if target.addresses.len() != self.addresses().len() {
            target.addresses = self.addresses();
        }
        if target.addresses != self.addresses() {
            // The endpoints close their listeners when the sender of their routes is dropped.
            let routes = self.setup.routes.borrow().clone();
            self.setup.routes = watch::Sender::new(routes);
        }
        self.rename.stage = Some(RenameStage::Stopping { target, writer, since: Instant::now() });
    }

    /// Takes the next step of a rename. Runs after every event.
    pub(super) fn advance_rename(&mut self) {
        let Some(stage) = self.rename.stage.take() else { return };
        self.rename.stage = match stage {
            RenameStage::Stopping { target, writer, since } => {
                if self.stop_instances(since) && self.apply_identity(&target) {
                    // A rename is not a failover, so the roles stay and no simulated DNS delay applies.
                    self.last_routed_writer = None;
                    self.start_renamed_instances(|one| writer.is_none_or(|writer| one.number == writer));
                    Some(RenameStage::StartingWriter { since: Instant::now() })
                } else {
                    Some(RenameStage::Stopping { target, writer, since })
                }
            }
            RenameStage::StartingWriter { since }
                if self.setup.routes.borrow().writer.is_none() && since.elapsed() < WRITER_HEAD_START =>
            {
                Some(stage)
            }
            RenameStage::StartingWriter { .. } => {
                self.start_renamed_instances(|_| true);
                None
            }
        };
        if self.rename.is_active() && !std::mem::replace(&mut self.rename.has_timer, true) {
            self.schedule_event(CHECK_INTERVAL, SupervisorEvent::RenameDue);
        }
    }

    /// Returns whether all instances have exited.
    fn stop_instances(&mut self, since: Instant) -> bool {
        let instances = self.setup.processes.iter_mut().filter(|one| one.component == Component::Instance);
        for running in instances.filter_map(NodeProcess::running_mut) {
            if running.stop_reason.is_none() {
                running.terminate(StopReason::Renamed);
            } else if since.elapsed() > EXIT_TIMEOUT {
                let _ = running.child.kill();
            }
        }
        self.instances().all(|one| one.running().is_none())
    }

    fn start_renamed_instances(&mut self, include: impl Fn(&NodeProcess) -> bool) {
        for index in 0..self.setup.processes.len() {
            let one = &self.setup.processes[index];
            if matches!(one.state, LifecycleState::Terminated(StopReason::Renamed)) && include(one) {
                self.start_process(index);
            }
        }
    }

    /// Renames the stopped instances and moves the endpoints. Returns false while an address is in use.
    fn apply_identity(&mut self, target: &ClusterIdentity) -> bool {
        if target.addresses != self.addresses() {
            let Ok(listeners) = self.bind_endpoints(&target.addresses) else { return false };
            if let Err(error) = endpoints::start(listeners, &self.setup.routes.subscribe()) {
                warn!(%error, "cannot start the endpoints");
                return false;
            }
            let [endpoints, instances, custom] = self.split_addresses(&target.addresses);
            self.setup.custom_addresses = custom.into();
            (self.setup.endpoints, self.setup.instance_addresses) = (endpoints.into(), instances.into());
            self.rename.foreign_block = None;
        }
        let old = std::mem::replace(&mut self.setup.identity, target.clone());
        for one in self.setup.processes.iter_mut().filter(|one| one.component == Component::Instance) {
            let name = replace_suffix(&one.name, &old.suffix, &target.suffix);
            // A later instance with the old name must not inherit a fault.
            let _ = timed_faults::end_fault(&self.setup.layout, &one.name);
            self.setup.network.iter_mut().for_each(|network| network.rename(&one.name, &name));
            let public = self.setup.instance_addresses[usize::from(one.number)];
            if one.address == one.client_address {
                one.address = public;
            }
            (one.name, one.client_address) = (name, public);
        }
        if let Err(error) = self.persist_suffix() {
            warn!(error = error_chain(&error), "cannot save the instances' new names");
        }
        self.publish_state();
        true
    }

    /// Binds all new addresses, and returns the listeners that belong to this process rather than to an instance.
    fn bind_endpoints(
        &self,
        addresses: &[SocketAddr],
    ) -> Result<Vec<(TcpListener, EndpointKind)>, PortsError> {
        let [endpoints, instances, custom] = self.split_addresses(addresses);
        let custom = custom.iter().zip(self.setup.custom_endpoint_kinds());
        let kinds = [EndpointKind::Cluster, EndpointKind::Reader(<_>::default())];
        let mut listeners = Vec::new();
        for (address, kind) in endpoints.iter().zip(kinds).chain(custom) {
            listeners.push((ports::listen(*address)?, kind));
        }
        for (number, address) in (0..).zip(instances) {
            let listener = ports::listen(*address)?;
            if self.instance_endpoints.contains(&number) {
                listeners.push((listener, EndpointKind::InstanceNumber(number)));
            }
        }
        Ok(listeners)
    }

    fn persist_suffix(&self) -> Result<(), DataDirError> {
        let Some(mut record) = self.setup.layout.record()? else { return Ok(()) };
        record.set_suffix(&self.setup.identity.suffix);
        self.setup.layout.write_metadata(&record)
    }
}

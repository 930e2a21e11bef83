//! A playground's configuration: its processes, their addresses and their command lines.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::ClusterMode;
use crds::names::Component;
use crds::realism::RealismSpec;
use crds::validate::ValidatedCluster;
use node_api::command::{
    AdminUser, InstanceCommand, InstanceIdentity, NodeOptions, NodeTlsOptions, StorageCommand,
};
use node_api::{FAULT_FILE_VARIABLE, SETTINGS_GENERATION_VARIABLE, SettingsGeneration};
use node_mysql::{HandoffReceiver, HandoffSender};
use tokio::sync::watch;

use crate::args::UpArgs;
use crate::cluster_registry::ClusterIdentity;
use crate::custom_endpoints::CustomEndpoints;
use crate::data_dir::DataDir;
use crate::endpoint_routing::EndpointRoutes;
use crate::endpoints::EndpointKind;
use crate::fault_proxy::ProxyNetwork;
use crate::instance_list::{INSTANCES_MAX, InstanceListEntry};
use crate::managed_process::NodeProcess;
use crate::ports::{self, PortBlock, PortsError, loopback};
use crate::process;
use crate::sql_setup::SqlSetup;
use crate::status::Credentials;
use crate::web_console::ConsoleListener;

/// Environment variable with the AWS access keys whose IAM tokens the instances accept.
const IAM_KEYS_VARIABLE: &str = "BOREALIS_IAM_KEYS";

/// Environment variable with the fraction of the container's memory limit that a process may use.
const MEMORY_SHARE_VARIABLE: &str = "BOREALIS_MEMORY_SHARE";
/// An instance caches rows and holds open transactions, so it gets this many times the memory of any other
/// process.
const INSTANCE_MEMORY_WEIGHT: usize = 4;

/// The configuration and resources that the supervisor starts with.
pub(crate) struct ClusterSetup {
    pub(crate) args: UpArgs,
    pub(crate) layout: DataDir,
    pub(crate) cluster: ValidatedCluster,
    /// The public names that the instances run with.
    pub(crate) identity: ClusterIdentity,
    /// The cluster's manifest, serialized.
    pub(crate) manifest: String,
    /// The manifest's current `spec.realism`.
    pub(crate) realism: Option<RealismSpec>,
    pub(crate) credentials: Credentials,
    pub(crate) sql_setup: SqlSetup,
    /// The binary that all processes run.
    pub(crate) binary: PathBuf,
    /// Addresses of the cluster endpoint and the reader endpoint. Empty in multi-master mode.
    pub(crate) endpoints: Vec<SocketAddr>,
    /// Client addresses of the instances, by instance number.
    pub(crate) instance_addresses: Vec<SocketAddr>,
    /// Addresses of the manifest's custom endpoints, in the order of their names.
    pub(crate) custom_addresses: Vec<SocketAddr>,
    pub(crate) processes: Vec<NodeProcess>,
    /// Whether the cluster was created from a snapshot.
    pub(crate) from_snapshot: bool,
    /// The custom endpoints of the RDS API.
    pub(crate) custom_endpoints: CustomEndpoints,
    /// The ports reserved for this playground.
    pub(crate) port_block: PortBlock,
    /// Server variables whose new values apply only when an instance restarts.
    pub(crate) pending_restart: BTreeSet<String>,
    /// The generation of the parameters and tiers. Each run is a new source, so its manifest always applies.
    pub(crate) settings_generation: SettingsGeneration,
    /// HTTP port of the archive process, if there is one.
    pub(crate) archive_port: Option<u16>,
    /// The fault proxies between the nodes, with `--partitionable`.
    pub(crate) network: Option<ProxyNetwork>,
    pub(crate) routes: watch::Sender<EndpointRoutes>,
    pub(crate) console: Option<ConsoleListener>,
    /// Grace period for the instances, and then again for the storage nodes, to shut down.
    pub(crate) shutdown_grace_period: Duration,
}

/// The addresses allocated to the endpoints and processes.
pub(crate) struct AllocatedAddresses {
    pub(crate) endpoints: Vec<SocketAddr>,
    /// Client addresses by instance number. With a shared port, this includes instances that may be added
    /// later.
    pub(crate) instance_addresses: Vec<SocketAddr>,
    pub(crate) custom_addresses: Vec<SocketAddr>,
    pub(crate) processes: Vec<NodeProcess>,
}

impl AllocatedAddresses {
    /// Returns the ports that clients connect to, starting with the one that `--port` sets.
    pub(crate) fn mysql_ports(&self) -> impl Iterator<Item = u16> {
        self.endpoints
            .iter()
            .chain(&self.instance_addresses)
            .chain(&self.custom_addresses)
            .map(SocketAddr::port)
    }
}

/// Returns whether the supervisor, and not each instance, listens on the instances' client addresses. That keeps
/// the instances on loopback, and lets a connection wait while the cluster is paused. The RDS API may enable
/// auto-pause at any time.
pub(crate) fn has_instance_endpoints(args: &UpArgs, cluster: &ValidatedCluster) -> bool {
    args.bind.is_some() || cluster.auto_pause.is_some() || !args.is_started_by_user()
}

/// Allocates addresses for the endpoints and processes. MySQL addresses are assigned as the command-line
/// options specify, to the cluster and reader endpoints, the instances and the custom endpoints. All other ports come
/// from the playground's reserved port block. A cluster keeps its `registered` addresses unless the options rule them out.
/// Otherwise the MySQL addresses start at `previous_port`, if they are free.
pub(crate) fn allocate_addresses(
    cluster: &ValidatedCluster,
    instances: Vec<InstanceListEntry>,
    args: &UpArgs,
    block: &mut PortBlock,
    registered: &[SocketAddr],
    previous_port: Option<u16>,
) -> Result<AllocatedAddresses, PortsError> {
    let endpoints = match cluster.mode {
        ClusterMode::SingleMaster => 2,
        ClusterMode::MultiMaster => 0,
    };
    let needed = instances.iter().map(|instance| instance.number + 1).max().unwrap_or(1);
    let all_endpoints = endpoints + cluster.endpoints.len();
    let fits = |first: &SocketAddr| {
        registered.len() >= all_endpoints + usize::from(needed)
            && args.port.is_none_or(|port| port == 0 || port == first.port())
            && ports::have_shared_port(registered) == args.uses_shared_port()
            && (args.uses_shared_port() || first.ip() == args.bind_ip())
    };
    let mut allocate = |port| match args.uses_shared_port() {
        true => ports::shared_port_addresses(port, all_endpoints + usize::from(INSTANCES_MAX), block),
        false => ports::mysql_addresses(args.bind_ip(), port, all_endpoints + usize::from(needed), block),
    };
    let mut mysql = if registered.first().is_some_and(fits) {
        registered.iter().try_for_each(|address| ports::listen(*address).map(drop))?;
        registered.to_vec()
    } else if let Some(Ok(kept)) = previous_port.map(|port| allocate(Some(port))) {
        // These ports may be in the block, and nothing listens on them yet.
        block.exclude(kept.iter().map(SocketAddr::port));
        kept
    } else {
        allocate(args.port)?
    };
    let custom_addresses = mysql.split_off(mysql.len() - cluster.endpoints.len());
    let instance_addresses = mysql.split_off(endpoints);
    let mut processes = Vec::new();
    // Storage nodes start first, so that instances need not retry to reach the volume.
    for id in 0..cluster.storage_nodes {
        let name = cluster.name.storage_node(id);
        processes.push(NodeProcess::new(
            Component::Storage,
            id.into(),
            name,
            loopback(block.next_port()?),
            block.next_port()?,
        ));
    }
    for instance in instances {
        let public = instance_addresses[usize::from(instance.number)];
        // Internal traffic always stays on loopback.
        let listen_address =
            if has_instance_endpoints(args, cluster) { loopback(block.next_port()?) } else { public };
        processes.push(instance.into_process(listen_address, public, block.next_port()?));
    }
    Ok(AllocatedAddresses { endpoints: mysql, instance_addresses, custom_addresses, processes })
}

/// The environment variable that routes an instance's connections to other instances through the fault proxies.
const INSTANCE_PROXIES_VARIABLE: &str = "BOREALIS_INSTANCE_PROXIES";

impl ClusterSetup {
    /// Returns the endpoints that this process serves, with their addresses.
    pub(crate) fn endpoint_addresses(&self) -> Vec<(SocketAddr, EndpointKind)> {
        let cluster_endpoints =
            self.endpoints.iter().copied().zip([EndpointKind::Cluster, EndpointKind::Reader(<_>::default())]);
        let instance_endpoints =
            self.processes.iter().filter(|node_process| node_process.client_address != node_process.address);
        let instance_endpoints = instance_endpoints.map(|node_process| {
            (node_process.client_address, EndpointKind::InstanceNumber(node_process.number))
        });
        let custom_endpoints = self.custom_addresses.iter().copied().zip(self.custom_endpoint_kinds());
        cluster_endpoints.chain(instance_endpoints).chain(custom_endpoints).collect()
    }

    /// Returns the manifest's custom endpoints, in the order of `custom_addresses`.
    pub(crate) fn custom_endpoint_kinds(&self) -> impl Iterator<Item = EndpointKind> {
        self.cluster.endpoints.iter().map(|custom| EndpointKind::Custom(custom.clone(), <_>::default()))
    }

    /// Spawns a node's process. If an endpoint routes to the node, also creates the channel that passes
    /// client sockets to it.
    pub(crate) fn spawn(
        &self,
        node_process: &NodeProcess,
    ) -> io::Result<(Child, Option<Arc<HandoffSender>>)> {
        let log = self.layout.open_log(&node_process.name).map_err(io::Error::other)?;
        let has_endpoint = !self.endpoints.is_empty()
            || !self.custom_addresses.is_empty()
            || self.args.socket.is_some()
            || node_process.client_address != node_process.address;
        let through_endpoints = has_endpoint && node_process.component == Component::Instance;
        let (handoff, handoff_receiver) = through_endpoints.then(HandoffReceiver::new).transpose()?.unzip();
        Ok((process::spawn(self.command(node_process), handoff_receiver, log)?, handoff.map(Arc::new)))
    }

    fn command(&self, node_process: &NodeProcess) -> Command {
        let ClusterSetup { args, layout, cluster, credentials, .. } = self;
        let node = NodeOptions {
            cluster: cluster.name.to_string(),
            mode: cluster.mode,
            storage_addresses: self.storage_addresses_for(node_process),
            http: node_process.http_listen_address(),
            zone: Some(node_process.zone()),
            tls: self.node_tls_options(node_process.component),
        };
        let NodeProcess { name, number, tier, address, client_address, .. } = node_process;
        let mut command = Command::new(&self.binary);
        command.env(FAULT_FILE_VARIABLE, layout.fault_file(name));
        if args.container.is_some() {
            command.env(MEMORY_SHARE_VARIABLE, self.memory_share(node_process.component));
        }
        match node_process.component {
            Component::Storage => {
                let storage = StorageCommand {
                    node,
                    id: Some(*number),
                    data_dir: layout.storage_dir(name),
                    listen: *address,
                    snapshots_dir: Some(layout.snapshots_dir()),
                };
                command.args(storage.build());
            }
            Component::Instance => {
                let instance = InstanceCommand {
                    node,
                    identity: InstanceIdentity::Explicit {
                        name: name.clone(),
                        ordinal: *number,
                        tier: *tier,
                    },
                    listen: *address,
                    advertised_port: (client_address != address).then(|| client_address.port()),
                    cache_bytes: args.cache_bytes,
                    user: AdminUser::Name(credentials.user.clone()),
                    password_file: layout.password_file(),
                    tls_dir: layout.tls_dir(),
                    database: match args.container {
                        Some(database) if !database.created_by_instances => String::new(),
                        Some(_) | None => credentials.database.clone(),
                    },
                    linger: None,
                    parameters: cluster.parameters.clone(),
                };
                command.args(instance.build());
                command.env(SETTINGS_GENERATION_VARIABLE, self.settings_generation.to_string());
                if let Some(network) = &self.network {
                    let instances =
                        self.processes.iter().filter(|other| other.component == Component::Instance);
                    let proxy = |other: &NodeProcess| {
                        Some(format!("{}={}", other.name, network.address(name, &other.name)?))
                    };
                    command.env(
                        INSTANCE_PROXIES_VARIABLE,
                        instances.filter_map(proxy).collect::<Vec<_>>().join(","),
                    );
                }
                if args.iam && std::env::var_os(IAM_KEYS_VARIABLE).is_none() {
                    command.env(IAM_KEYS_VARIABLE, "test:test");
                }
            }
        }
        command
    }

    /// Returns a process's fraction of the container's memory limit, such as `4/19`.
    fn memory_share(&self, component: Component) -> String {
        let weight = |component| if component == Component::Instance { INSTANCE_MEMORY_WEIGHT } else { 1 };
        let nodes: usize = self.processes.iter().map(|node_process| weight(node_process.component)).sum();
        let supervisor_and_archive = 1 + usize::from(self.archive_port.is_some());
        format!("{}/{}", weight(component), nodes + supervisor_and_archive)
    }

    /// Returns a component's options for mutual TLS between nodes, if the cluster uses it.
    pub(crate) fn node_tls_options(&self, component: Component) -> Option<NodeTlsOptions> {
        NodeTlsOptions::new(self.cluster.between_nodes?, self.layout.peer_certificate_dir(component))
    }

    /// Returns the storage node addresses for a node's command line. With `--partitionable` these are the
    /// addresses of its fault proxies.
    fn storage_addresses_for(&self, node_process: &NodeProcess) -> Vec<String> {
        let address = |node: &NodeProcess| {
            let link =
                self.network.as_ref().and_then(|network| network.address(&node_process.name, &node.name));
            link.unwrap_or(node.address).to_string()
        };
        let storage = self.processes.iter().filter(|node| node.component == Component::Storage);
        storage.map(address).collect()
    }
}

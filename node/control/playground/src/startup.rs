//! The startup steps from a manifest to a running cluster, shared by `up` and the container.

use std::net::{IpAddr, SocketAddr};
use std::thread::JoinHandle;
use std::time::Duration;

use crds::cluster::ClusterMode;
use crds::names::Component;
use crds::tls::NodeTlsMode;
use crds::validate::ValidatedCluster;
use node_api::SettingsGeneration;
use tokio::sync::watch;

use crate::PlaygroundError;
use crate::args::UpArgs;
use crate::backup_commands;
use crate::cluster_registry::{ClusterIdentity, ClusterRegistry};
use crate::commands::{DEFAULT_USER, print_notice, system_error};
use crate::custom_endpoints::CustomEndpoints;
use crate::data_dir::{self, DataDir, DataDirError, DataDirLock, PlaygroundMetadata};
use crate::endpoint_routing::EndpointRoutes;
use crate::endpoints::{self, EndpointKind};
use crate::fault_proxy::ProxyNetwork;
use crate::instance_list::{self, InstanceListEntry};
use crate::manifest::{self, ValidatedManifest};
use crate::object_store;
use crate::ports::{self, PortBlock, PortsError};
use crate::process;
use crate::process_config::{self, AllocatedAddresses, ClusterSetup};
use crate::snapshots::SnapshotDir;
use crate::sql_setup::SqlSetup;
use crate::startup_progress::StartupProgress;
use crate::status::Credentials;
use crate::supervisor::{self, ShutdownCause};
use crate::temporary_cluster::{READER_PARAMETER, TEMPORARY_PARAMETER};
use crate::web_console::ConsoleListener;

/// Time that processes get to shut down gracefully before they are killed.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(15);

/// A cluster that has locked its data directory and reserved its ports, but has not started yet.
/// Configuration errors are detected during this reservation.
pub(crate) struct ReservedCluster {
    accepted: ValidatedManifest,
    previous_record: Option<PlaygroundMetadata>,
    dir_lock: DataDirLock,
    block: PortBlock,
    identity: ClusterIdentity,
    address_plan: AllocatedAddresses,
    console: Option<std::net::TcpListener>,
    /// Whether the cluster is, or was originally, created from a snapshot.
    from_snapshot: bool,
    archive_port: Option<u16>,
}

/// A cluster whose processes can be started.
pub(crate) struct PreparedCluster {
    setup: ClusterSetup,
    routes: watch::Receiver<EndpointRoutes>,
    threads: Vec<JoinHandle<()>>,
    /// Keeps the data directory locked until the cluster stops.
    _dir_lock: DataDirLock,
}

/// Fills the disks of a new cluster from a snapshot or an object store.
fn bootstrap(
    args: &UpArgs,
    layout: &DataDir,
    cluster: &ValidatedCluster,
    exists: bool,
) -> Result<(), PlaygroundError> {
    if exists {
        return Err(DataDirError::ClusterExists { path: layout.root().to_path_buf() }.into());
    }
    match &args.from_snapshot {
        Some(snapshot_path) => {
            backup_commands::bootstrap_from_snapshot(snapshot_path, args.skip_verification, layout, cluster)?
        }
        None => object_store::bootstrap_from_object_store(&args.store, layout, cluster)?,
    }
    Ok(())
}

impl ReservedCluster {
    pub(crate) fn reserve(
        args: &UpArgs,
        layout: &DataDir,
        mut accepted: ValidatedManifest,
    ) -> Result<ReservedCluster, PlaygroundError> {
        let dir_lock = layout.create_and_lock()?;
        let mut previous_record = layout.record()?;
        let registry = ClusterRegistry::read(layout)?;
        let registered = registry.identity(layout);
        if let Some((record, identity)) = previous_record.as_mut().zip(registered) {
            record.set_suffix(&identity.suffix);
        }
        if let Some(previous_record) = &previous_record {
            manifest::check_compatible_with_data(&accepted, layout, previous_record)?;
        }
        // The background process of `up --detach` finds what the foreground process has stored.
        if accepted.origin.text.is_some() && args.accepted_manifest.is_none() {
            SqlSetup::load(layout)?.resolve(&accepted)?.store(layout)?;
        }
        let bootstraps = args.from_snapshot.is_some() || args.store.from_store;
        let from_snapshot =
            previous_record.as_ref().map_or(bootstraps, |previous_record| previous_record.from_snapshot);
        if from_snapshot {
            // A copy of a cluster must not run the scheduled SQL events that the source cluster also runs.
            let parameters = &mut accepted.cluster.parameters;
            parameters.entry("event_scheduler".to_owned()).or_insert_with(|| "OFF".to_owned());
        }
        // If no random number is available, the search for free ports starts at the first port block.
        let random = getrandom::u32().unwrap_or(0);
        let mut block = PortBlock::reserve(
            previous_record.as_ref().and_then(|previous_record| previous_record.port_block),
            random,
            args.uses_shared_port(),
        )?;
        let kept_addresses = registry.kept_addresses(&layout.registry_key());
        let all_kept = registry.clusters.keys().flat_map(|key| registry.kept_addresses(key));
        block.exclude(all_kept.map(SocketAddr::port));
        let mut identity = registered.cloned().unwrap_or_else(|| ClusterIdentity {
            base_name: accepted.cluster.name.to_string(),
            suffix: String::new(),
            addresses: Vec::new(),
            address_block: block.first(),
            hosts: Vec::new(),
        });
        let changed = previous_record
            .as_ref()
            .filter(|_| args.file.is_none())
            .and_then(|previous_record| previous_record.roster.clone());
        let instances = match changed {
            Some(instances) => instances,
            None if args.no_instances => Vec::new(),
            None => instance_list::with_names(&accepted.cluster, &identity.base_name, &identity.suffix),
        };
        // A container has fixed ports, and the RDS API chooses those of its clusters.
        let last_run =
            previous_record.as_ref().filter(|_| args.is_started_by_user() && args.container.is_none());
        let may_keep = |port: &u16| block.may_keep(*port, last_run.and_then(|last| last.port_block));
        let mysql_port = last_run.and_then(|last| last.mysql_port).filter(|_| args.port.is_none());
        let console_port = last_run.and_then(|last| last.console_port).filter(|_| args.console.is_none());
        let (kept_mysql_port, console_port) = (mysql_port.filter(may_keep), console_port.filter(may_keep));
        block.exclude(console_port);
        let address_plan = process_config::allocate_addresses(
            &accepted.cluster,
            instances,
            args,
            &mut block,
            kept_addresses,
            kept_mysql_port,
        )?;
        if let Some((before, now)) = mysql_port.zip(address_plan.mysql_ports().next())
            && before != now
            && !args.supervise
        {
            print_notice(&format!(
                "Warning: the first MySQL port is now {now}, because the ports from {before} are not free."
            ));
        }
        if address_plan.custom_addresses.last().or(address_plan.instance_addresses.last())
            != identity.addresses.last()
        {
            identity.address_block = block.first();
        }
        let listen_for_console = || {
            let listen = |port| ports::listen(SocketAddr::new(args.bind_ip(), port));
            match console_port.filter(|port| address_plan.mysql_ports().all(|used| used != *port)).map(listen)
            {
                Some(Ok(listener)) => Ok(listener),
                _ => listen(args.console.map_or_else(|| block.next_port(), Ok)?),
            }
        };
        let console = (!args.no_console).then(listen_for_console).transpose()?;
        let archive_port =
            accepted.cluster.effective_backtrack_window().is_some().then(|| block.next_port()).transpose()?;
        if bootstraps && !args.supervise {
            bootstrap(args, layout, &accepted.cluster, previous_record.is_some())?;
        } else if !bootstraps && previous_record.is_none() && !layout.has_volume()? {
            layout.discard_staged_backups()?;
        }
        Ok(ReservedCluster {
            accepted,
            previous_record,
            dir_lock,
            block,
            identity,
            address_plan,
            console,
            from_snapshot,
            archive_port,
        })
    }

    /// Writes the password and certificates that the processes read, and saves the cluster's configuration
    /// for the next `up`.
    pub(crate) fn prepare(
        self,
        args: UpArgs,
        layout: DataDir,
        user: &str,
    ) -> Result<PreparedCluster, PlaygroundError> {
        let mysql_port = self.address_plan.mysql_ports().next();
        let ReservedCluster {
            accepted: ValidatedManifest { manifest, cluster, .. },
            previous_record,
            dir_lock,
            block,
            identity,
            address_plan: AllocatedAddresses { endpoints, instance_addresses, custom_addresses, processes },
            console,
            from_snapshot,
            archive_port,
        } = self;
        let has_database = args.container.is_none_or(|database| database.exists);
        let database = if has_database { cluster.database.clone() } else { String::new() };
        let (user, password) = (user.to_owned(), layout.password()?);
        let domain = args.domain.as_ref().map(|domain| domain.as_str().to_owned());
        let mut names =
            args.domain.as_ref().map(|domain| domain.certificate_names(&identity.name())).unwrap_or_default();
        names.extend(
            args.bind.filter(|ip| !ip.is_unspecified() && !ip.is_loopback()).as_ref().map(IpAddr::to_string),
        );
        let instances = processes.iter().filter(|node_process| node_process.component == Component::Instance);
        let changed = args.file.is_none()
            && previous_record.as_ref().is_some_and(|previous_record| previous_record.roster.is_some());
        let same_names = previous_record.is_some_and(|previous_record| {
            previous_record.domain == domain && previous_record.bind == args.bind
        });
        layout.ensure_server_certificates(cluster.name.as_str(), names, same_names)?;
        if cluster.between_nodes.is_some_and(|mode| mode != NodeTlsMode::Disabled) {
            layout.issue_peer_certificates(cluster.name.as_str())?;
        }
        SnapshotDir::new(&layout).remove_incomplete();
        // A cluster that starts from a snapshot of green must not take green's internal name.
        let mut public_manifest = manifest.clone();
        crate::manifest::rename_instances(
            &mut public_manifest.spec,
            &manifest.metadata.name,
            &identity.base_name,
        );
        public_manifest.metadata.name.clone_from(&identity.base_name);
        // A snapshot outlives a temporary cluster, whose accounts have more rights.
        public_manifest
            .spec
            .parameters
            .retain(|name, _| ![TEMPORARY_PARAMETER, READER_PARAMETER].contains(&name.as_str()));
        let text = serde_json::to_string(&public_manifest).expect("plain data becomes JSON");
        let realism = manifest.spec.realism.clone();
        layout.write_metadata(&PlaygroundMetadata {
            cluster: manifest.metadata.name,
            suffix: identity.suffix.clone(),
            spec: manifest.spec,
            domain,
            roster: (changed || args.no_instances)
                .then(|| instances.map(InstanceListEntry::from_process).collect()),
            user: Some(user.clone()).filter(|user| user != DEFAULT_USER),
            bind: args.bind,
            from_snapshot,
            port_block: Some(block.first()),
            mysql_port,
            console_port: console.as_ref().and_then(|listener| Some(listener.local_addr().ok()?.port())),
            control: layout.control_socket(),
        })?;
        let mut threads = Vec::new();
        let mut network = None;
        if args.partitionable {
            let (links, thread) = ProxyNetwork::start(&processes, cluster.mode)
                .map_err(system_error("start the network proxies for --partitionable"))?;
            network = Some(links);
            threads.push(thread);
        }
        let (sender, routes) = watch::channel(EndpointRoutes::default());
        let key = data_dir::random_password()?;
        let setup = ClusterSetup {
            pending_restart: <_>::default(),
            settings_generation: SettingsGeneration { source: data_dir::random_password()?, number: 1 },
            sql_setup: SqlSetup::load(&layout)?,
            console: console.map(|listener| ConsoleListener { listener, key, read_only: args.read_only }),
            args,
            layout,
            cluster,
            identity,
            manifest: text,
            realism,
            credentials: Credentials { user, password, database },
            binary: process::current_binary().map_err(system_error("locate the borealis-node binary"))?,
            endpoints,
            instance_addresses,
            custom_addresses,
            processes,
            from_snapshot,
            custom_endpoints: CustomEndpoints::default(),
            port_block: block,
            archive_port,
            network,
            routes: sender,
            shutdown_grace_period: SHUTDOWN_GRACE_PERIOD,
        };
        Ok(PreparedCluster { setup, routes, threads, _dir_lock: dir_lock })
    }
}

/// Endpoints that have addresses but are not listening yet.
pub(crate) struct UnopenedEndpoints {
    addresses: Vec<(SocketAddr, EndpointKind)>,
    routes: watch::Receiver<EndpointRoutes>,
}

impl UnopenedEndpoints {
    /// Returns whether the supervisor has exited.
    pub(crate) fn is_cluster_stopped(&self) -> bool {
        self.routes.has_changed().is_err()
    }

    pub(crate) fn open(self) -> Result<JoinHandle<()>, PlaygroundError> {
        let listen = |(address, endpoint)| Ok((ports::listen(address)?, endpoint));
        let listeners = self.addresses.into_iter().map(listen).collect::<Result<_, PortsError>>()?;
        endpoints::start(listeners, &self.routes).map_err(system_error("start the endpoints"))
    }
}

impl PreparedCluster {
    pub(crate) fn pending_endpoints(&self) -> UnopenedEndpoints {
        UnopenedEndpoints { addresses: self.setup.endpoint_addresses(), routes: self.routes.clone() }
    }

    /// Returns the options of `up` for the other clusters of the data directory.
    pub(crate) fn sibling_arguments(&self) -> Vec<String> {
        crate::blue_green::siblings::up_arguments(&self.setup.args, &self.setup.endpoints)
    }

    pub(crate) fn mode(&self) -> ClusterMode {
        self.setup.cluster.mode
    }

    pub(crate) fn routes(&self) -> watch::Receiver<EndpointRoutes> {
        self.routes.clone()
    }

    /// Returns each instance's name and its direct local address, which bypasses the endpoints.
    pub(crate) fn instance_addresses(&self) -> Vec<(String, SocketAddr)> {
        let instances =
            self.setup.processes.iter().filter(|node_process| node_process.component == Component::Instance);
        instances.map(|node_process| (node_process.name.clone(), node_process.address)).collect()
    }

    /// Sets how long the instances, and then the storage nodes, may take to shut down before they are killed.
    pub(crate) fn with_grace_period(mut self, limit: Duration) -> PreparedCluster {
        self.setup.shutdown_grace_period = limit;
        self
    }

    /// Runs the cluster until it is shut down. Must be called on the main thread.
    pub(crate) fn run(self, progress: Option<StartupProgress>) -> Result<ShutdownCause, PlaygroundError> {
        let PreparedCluster { setup, routes, threads, _dir_lock } = self;
        drop(routes);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let cause =
            runtime.map_err(system_error("start the runtime"))?.block_on(supervisor::run(setup, progress))?;
        // The thread that runs the network fault proxies exits because the supervisor has dropped them.
        for thread in threads {
            let _ = thread.join();
        }
        Ok(cause)
    }
}

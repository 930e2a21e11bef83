//! What a playground consists of, where all of it listens, and how its processes are run.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::Mode;
use crds::names::Component;
use crds::tls::BetweenNodes;
use crds::validate::ValidatedCluster;
use node_mysql::{SideDoor, Usher};
use tokio::sync::watch;

use crate::args::UpArgs;
use crate::customs::Customs;
use crate::endpoints::Endpoint;
use crate::layout::Layout;
use crate::links::Network;
use crate::member::Member;
use crate::ports::{self, Block, PortsError, loopback};
use crate::process;
use crate::roster::{INSTANCES_MAX, Named};
use crate::routes::Routes;
use crate::screen::Place;
use crate::status::Credentials;

/// Access keys of AWS whose tokens instances take.
const IAM_KEYS: &str = "BOREALIS_IAM_KEYS";

/// What the supervisor is started with.
pub(crate) struct Setup {
    pub(crate) args: UpArgs,
    pub(crate) layout: Layout,
    pub(crate) cluster: ValidatedCluster,
    /// The same as a text.
    pub(crate) manifest: String,
    pub(crate) credentials: Credentials,
    /// The program that every process runs.
    pub(crate) program: PathBuf,
    /// Where the cluster endpoint and the reader endpoint are; none in multi-master mode.
    pub(crate) endpoints: Vec<SocketAddr>,
    /// Where clients find an instance of each number.
    pub(crate) places: Vec<SocketAddr>,
    pub(crate) members: Vec<Member>,
    /// It began from a snapshot.
    pub(crate) seeded: bool,
    /// Endpoints that lead to some instances.
    pub(crate) customs: Customs,
    /// The ports that are this playground's.
    pub(crate) block: Block,
    /// Server variables that running instances keep as they are until they start again.
    pub(crate) at_restart: BTreeSet<String>,
    /// Where the archive serves its status, if there is one.
    pub(crate) archive_port: Option<u16>,
    /// The links between them, if they can be cut.
    pub(crate) network: Option<Network>,
    pub(crate) routes: watch::Sender<Routes>,
    pub(crate) console: Place,
    /// How long instances, and then storage nodes, may take to end in order.
    pub(crate) orderly_end: Duration,
}

/// Where everything is.
pub(crate) struct Chosen {
    pub(crate) endpoints: Vec<SocketAddr>,
    /// For clients of an instance, by its number: of those that may come as well, if endpoints have one port.
    pub(crate) places: Vec<SocketAddr>,
    pub(crate) members: Vec<Member>,
}

/// Chooses addresses for the endpoints and for the members: MySQL's are as the arguments say (endpoints first, then
/// instances), the other ports come from the block.
pub(crate) fn choose(
    cluster: &ValidatedCluster,
    instances: Vec<Named>,
    args: &UpArgs,
    block: &mut Block,
) -> Result<Chosen, PortsError> {
    let endpoints = match cluster.mode {
        Mode::SingleMaster => 2,
        Mode::MultiMaster => 0,
    };
    let needed = instances.iter().map(|instance| instance.number + 1).max().unwrap_or(1);
    let mut mysql = match args.has_one_port() {
        true => ports::own_addresses(args.port, endpoints + usize::from(INSTANCES_MAX), block)?,
        false => ports::mysql_addresses(args.ip(), args.port, endpoints + usize::from(needed), block)?,
    };
    let places = mysql.split_off(endpoints);
    let mut members = Vec::new();
    // Storage first: an instance that finds its volume at once need not try again.
    for id in 0..cluster.storage_nodes {
        let name = cluster.name.storage_node(id);
        members.push(Member::new(
            Component::Storage,
            id.into(),
            name,
            loopback(block.next()?),
            block.next()?,
        ));
    }
    for instance in instances {
        let public = places[usize::from(instance.number)];
        // What one member says to another stays on this machine.
        let own = if args.bind.is_some() { loopback(block.next()?) } else { public };
        members.push(instance.member(own, public, block.next()?));
    }
    Ok(Chosen { endpoints: mysql, places, members })
}

impl Setup {
    /// What clients reach through this process, and where.
    pub(crate) fn doors(&self) -> Vec<(SocketAddr, Endpoint)> {
        let of_cluster =
            self.endpoints.iter().copied().zip([Endpoint::Cluster, Endpoint::Reader(<_>::default())]);
        let own = self.members.iter().filter(|member| member.public != member.address);
        let own = own.map(|member| (member.public, Endpoint::Instance(member.name.clone())));
        of_cluster.chain(own).collect()
    }

    /// Starts a member's process. An instance gets a side door if there are endpoints that lead to it.
    pub(crate) fn spawn(&self, member: &Member) -> io::Result<(Child, Option<Arc<Usher>>)> {
        let log = self.layout.open_log(&member.name).map_err(io::Error::other)?;
        let led_to = !self.endpoints.is_empty() || member.public != member.address;
        let through_endpoints = led_to && member.part == Component::Instance;
        let (usher, side_door) = through_endpoints.then(SideDoor::new).transpose()?.unzip();
        Ok((process::spawn(self.command(member), side_door, log)?, usher.map(Arc::new)))
    }

    fn command(&self, member: &Member) -> Command {
        let Setup { args, layout, cluster, credentials, .. } = self;
        let storage = self.storage_as_seen_by(member);
        let mut command = Command::new(&self.program);
        command
            .arg(member.part.label())
            .args(["--cluster", cluster.name.as_str(), "--mode", cluster.mode.argument()])
            .args(["--zone", &member.zone()])
            .args(["--listen", &member.address.to_string()])
            .args(["--http", &member.http_listens().to_string()]);
        if let Some(mode) = cluster.between_nodes.filter(|mode| *mode != BetweenNodes::Disabled) {
            command.arg("--peer-certificates").arg(layout.peer_dir(member.part));
            command.args(["--peer-tls", mode.argument()]);
        }
        match member.part {
            Component::Storage => {
                command
                    .args(["--id", &member.number.to_string()])
                    .args(["--nodes", &cluster.storage_nodes.to_string(), "--peers", &storage])
                    .arg("--data-dir")
                    .arg(layout.storage_dir(&member.name))
                    .arg("--snapshots")
                    .arg(layout.snapshots_dir());
            }
            Component::Instance => {
                command
                    .args(["--name", &member.name, "--ordinal", &member.number.to_string()])
                    .args(["--storage", &storage, "--tier", &member.tier.to_string()])
                    .args(["--user", &credentials.user, "--database", &credentials.database])
                    .arg("--password-file")
                    .arg(layout.password_file())
                    .arg("--tls-dir")
                    .arg(layout.tls_dir());
                if let Some(bytes) = args.cache_bytes {
                    command.args(["--cache-bytes", &bytes.to_string()]);
                }
                if args.iam && std::env::var_os(IAM_KEYS).is_none() {
                    command.env(IAM_KEYS, "test:test");
                }
                if member.public != member.address {
                    command.args(["--advertised-port", &member.public.port().to_string()]);
                }
                for (name, value) in &cluster.parameters {
                    command.args(["--parameter", &format!("{name}={value}")]);
                }
            }
        }
        command
    }

    /// The storage nodes' addresses as a member is to use them: through its links where the network can be cut.
    fn storage_as_seen_by(&self, member: &Member) -> String {
        let address = |node: &Member| {
            let link = self.network.as_ref().and_then(|network| network.address(&member.name, &node.name));
            link.unwrap_or(node.address).to_string()
        };
        let storage = self.members.iter().filter(|node| node.part == Component::Storage);
        storage.map(address).collect::<Vec<_>>().join(",")
    }
}

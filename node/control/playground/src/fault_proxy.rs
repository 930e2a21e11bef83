//! Fault proxies that simulate network partitions in a playground started with `--partitionable`. Every connection
//! to a storage node goes through a listener in the supervisor, one for each pair of a node and a storage
//! node. In a multi-master cluster, each pair of instances has listeners too.
//!
//! A partition is directional: traffic from one node does not reach another. [`ProxyNetwork`] tracks the
//! partitions and derives the state of each link from them. Forwarding runs on its own thread.
//!
//! - A *silent* partition is like a pulled cable. Connections stay open but stall, and new ones are accepted
//!   but not forwarded. After healing, the bytes sent in the meantime arrive, as after a TCP retransmission.
//! - A *refusing* partition is like a firewall that rejects. Existing connections break immediately and new
//!   ones are closed.
//!
//! Client connections are not affected. Neither is the supervisor's status watch, which plays the role of
//! Kubernetes.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::thread::JoinHandle;
use std::time::Duration;

use crds::cluster::ClusterMode;
use crds::names::Component;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::watch;
use tokio::time;

use crate::listeners;
use crate::managed_process::NodeProcess;
use crate::ports::loopback;
use crate::status::PartitionReport;

/// Buffer size for each direction of a connection.
const BUFFER_BYTES: usize = 64 << 10;
/// Timeout for connecting to a local node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How a network partition appears to the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PartitionKind {
    /// Traffic stalls without any error.
    Silent,
    /// Existing connections are closed and new ones are refused.
    Refusing,
}

/// Which directions of traffic the proxy between two nodes currently forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LinkState {
    /// Whether traffic from the connecting node is forwarded.
    outbound_open: bool,
    /// Whether traffic from the accepting node is forwarded.
    inbound_open: bool,
    /// Whether the proxy closes existing connections and refuses new ones.
    refused: bool,
}

const OPEN: LinkState = LinkState { outbound_open: true, inbound_open: true, refused: false };

/// The sender and receiver of one direction of traffic.
type Direction = (String, String);

/// The proxies between a playground's nodes, and the network partitions in effect.
#[derive(Debug)]
pub(crate) struct ProxyNetwork {
    links: Vec<ProxyLink>,
    partitions: BTreeMap<Direction, PartitionKind>,
}

#[derive(Debug)]
struct ProxyLink {
    from: String,
    to: String,
    address: SocketAddr,
    traffic: watch::Sender<LinkState>,
}

/// An invalid request to create or heal a partition.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PartitionError {
    #[error("unknown node {name}. Valid names: {names}")]
    UnknownNode { name: String, names: String },
    #[error(
        "there is no connection between {one} and {other} to cut: only the instances of a multi-master cluster connect to each other"
    )]
    NoLink { one: String, other: String },
}

impl ProxyNetwork {
    /// Starts a proxy for every pair of nodes that connect to each other, on a thread that runs until the network is
    /// dropped. The operating system picks the ports, which is safe because the listeners outlive the nodes'
    /// processes.
    pub(crate) fn start(
        processes: &[NodeProcess],
        mode: ClusterMode,
    ) -> io::Result<(ProxyNetwork, JoinHandle<()>)> {
        let (mut links, mut listeners) = (Vec::new(), Vec::new());
        let with_component =
            |part| processes.iter().filter(move |node_process| node_process.component == part);
        for from in with_component(Component::Instance).chain(with_component(Component::Storage)) {
            let dials_instances = mode == ClusterMode::MultiMaster && from.component == Component::Instance;
            let instances = with_component(Component::Instance).filter(|_| dials_instances);
            for to in with_component(Component::Storage).chain(instances).filter(|to| to.name != from.name) {
                let listener = TcpListener::bind(loopback(0))?;
                let address = listener.local_addr()?;
                let (traffic, receiver) = watch::channel(OPEN);
                links.push(ProxyLink { from: from.name.clone(), to: to.name.clone(), address, traffic });
                listeners.push((
                    listener,
                    (to.component == Component::Storage).then_some(to.address),
                    receiver,
                ));
            }
        }
        let thread = listeners::start("links", "a fault proxy", listeners, proxy_connection)?;
        Ok((ProxyNetwork { links, partitions: BTreeMap::new() }, thread))
    }

    /// Returns the proxy address at which `from` reaches the node `to`, or `None` if there is no
    /// link, as from a node to itself.
    pub(crate) fn address(&self, from: &str, to: &str) -> Option<SocketAddr> {
        self.links.iter().find(|link| link.from == from && link.to == to).map(|link| link.address)
    }

    pub(crate) fn rename(&mut self, old: &str, new: &str) {
        let renamed = |name: &str| if name == old { new } else { name }.to_owned();
        for link in &mut self.links {
            (link.from, link.to) = (renamed(&link.from), renamed(&link.to));
        }
        let partitions = self.partitions.iter();
        self.partitions =
            partitions.map(|((from, to), kind)| ((renamed(from), renamed(to)), *kind)).collect();
    }

    pub(crate) fn partitions(&self) -> Vec<PartitionReport> {
        let report = |((from, to), kind): (&Direction, &PartitionKind)| PartitionReport {
            from: from.clone(),
            to: to.clone(),
            kind: *kind,
        };
        self.partitions.iter().map(report).collect()
    }

    /// Partitions a node from another node, or from all. With `one_way`, blocks only the traffic that the
    /// first node sends.
    pub(crate) fn partition(
        &mut self,
        one: &str,
        other: Option<&str>,
        kind: PartitionKind,
        one_way: bool,
    ) -> Result<(), PartitionError> {
        for (from, to) in self.directions(one, other)? {
            if from == one || !one_way {
                self.partitions.insert((from, to), kind);
            }
        }
        self.update_links();
        Ok(())
    }

    /// Removes the partitions between two nodes, those of one node, or all. Returns the number of directions
    /// healed.
    pub(crate) fn heal(&mut self, one: Option<&str>, other: Option<&str>) -> Result<usize, PartitionError> {
        let before = self.partitions.len();
        match one {
            None => self.partitions.clear(),
            Some(one) => {
                for direction in self.directions(one, other)? {
                    self.partitions.remove(&direction);
                }
            }
        }
        self.update_links();
        Ok(before - self.partitions.len())
    }

    /// Returns both directions between a node and another node, or between it and all its peers.
    fn directions(&self, one: &str, other: Option<&str>) -> Result<Vec<Direction>, PartitionError> {
        for name in [Some(one), other].into_iter().flatten() {
            if !self.links.iter().any(|link| link.from == name) {
                let mut names: Vec<&str> = self.links.iter().map(|link| link.from.as_str()).collect();
                names.dedup();
                return Err(PartitionError::UnknownNode { name: name.to_owned(), names: names.join(", ") });
            }
        }
        let is_affected = |link: &&ProxyLink| {
            let ends = (link.from.as_str(), link.to.as_str());
            match other {
                Some(other) => ends == (one, other) || ends == (other, one),
                None => ends.0 == one || ends.1 == one,
            }
        };
        let mut directions = Vec::new();
        for link in self.links.iter().filter(is_affected) {
            directions.push((link.from.clone(), link.to.clone()));
            directions.push((link.to.clone(), link.from.clone()));
        }
        match other {
            Some(other) if directions.is_empty() => {
                Err(PartitionError::NoLink { one: one.to_owned(), other: other.to_owned() })
            }
            _ => Ok(directions),
        }
    }

    /// Updates each link's state from the current partitions.
    fn update_links(&self) {
        for link in &self.links {
            let outbound_partition = self.partitions.get(&(link.from.clone(), link.to.clone()));
            let inbound_partition = self.partitions.get(&(link.to.clone(), link.from.clone()));
            let refused = [outbound_partition, inbound_partition].contains(&Some(&PartitionKind::Refusing));
            let traffic = LinkState {
                outbound_open: outbound_partition.is_none(),
                inbound_open: inbound_partition.is_none(),
                refused,
            };
            link.traffic.send_if_modified(|current| std::mem::replace(current, traffic) != traffic);
        }
    }
}

/// Forwards a connection to `target`. An instance picks its port for other instances at each start, so a
/// connection to an instance has no `target` and begins with the port instead.
async fn proxy_connection(
    client: TcpStream,
    target: Option<SocketAddr>,
    traffic: watch::Receiver<LinkState>,
) {
    let mut refused = traffic.clone();
    tokio::select! {
        // Dropping both sockets breaks the connection.
        _ = refused.wait_for(|now| now.refused) => {}
        () = forward(client, target, traffic) => {}
    }
}

async fn forward(mut client: TcpStream, target: Option<SocketAddr>, mut traffic: watch::Receiver<LinkState>) {
    // A new connection gets no response until traffic is allowed in both directions.
    if traffic.wait_for(|now| now.outbound_open && now.inbound_open).await.is_err() {
        return;
    }
    let connect = async {
        match target {
            Some(target) => TcpStream::connect(target).await,
            None => TcpStream::connect(loopback(client.read_u16().await?)).await,
        }
    };
    let Ok(Ok(server)) = time::timeout(CONNECT_TIMEOUT, connect).await else { return };
    // Both ends are local, so Nagle's algorithm would only add latency.
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (client_reads, client_writes) = client.into_split();
    let (server_reads, server_writes) = server.into_split();
    let outbound = copy_while_open(client_reads, server_writes, traffic.clone(), |now| now.outbound_open);
    let inbound = copy_while_open(server_reads, client_writes, traffic, |now| now.inbound_open);
    // An error in one direction ends both, as on a direct connection.
    let _ = tokio::try_join!(outbound, inbound);
}

/// Copies one direction of a connection's traffic, pausing while a network partition blocks it.
async fn copy_while_open(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut traffic: watch::Receiver<LinkState>,
    open: fn(&LinkState) -> bool,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    let ended = |_| io::Error::from(io::ErrorKind::BrokenPipe);
    loop {
        // Do not read during a partition, so that the sender blocks once its buffers are full.
        traffic.wait_for(open).await.map_err(ended)?;
        let read = tokio::select! {
            read = from.read(&mut buffer) => read,
            changed = traffic.changed() => {
                changed.map_err(ended)?;
                continue;
            }
        };
        // Also hold back data, or an end of stream, that was read just before the partition.
        traffic.wait_for(open).await.map_err(ended)?;
        match read? {
            0 => return to.shutdown().await,
            count => to.write_all(&buffer[..count]).await?,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream as StdStream;

    use super::*;

    /// Starts an echo server that plays the role of a storage node.
    fn start_echo_server() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let Ok(mut stream) = stream else { return };
                std::thread::spawn(move || {
                    let mut copy = stream.try_clone().expect("a second handle");
                    let _ = io::copy(&mut stream, &mut copy);
                });
            }
        });
        address
    }

    fn network() -> ProxyNetwork {
        let instance = |name: &str| NodeProcess::new(Component::Instance, 0, name.into(), loopback(0), 0);
        let storage =
            |name: &str| NodeProcess::new(Component::Storage, 0, name.into(), start_echo_server(), 0);
        let processes = [storage("s-0"), storage("s-1"), instance("it-0"), instance("it-1")];
        ProxyNetwork::start(&processes, ClusterMode::SingleMaster).expect("ports").0
    }

    fn connect(network: &ProxyNetwork, from: &str, to: &str) -> StdStream {
        let stream = StdStream::connect(network.address(from, to).expect("a link")).expect("connected");
        stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
        stream
    }

    fn assert_echoes(stream: &mut StdStream, byte: u8) {
        stream.write_all(&[byte]).expect("it takes a byte");
        assert_eq!(read_byte(stream), Some(byte));
    }

    fn read_byte(stream: &mut StdStream) -> Option<u8> {
        let mut byte = [0];
        stream.read_exact(&mut byte).ok().map(|()| byte[0])
    }

    fn assert_stalled(stream: &mut StdStream) {
        stream.set_read_timeout(Some(Duration::from_millis(200))).expect("a timeout");
        let kind = stream.read(&mut [0]).map_err(|error| error.kind());
        assert!(matches!(kind, Err(io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)), "{kind:?}");
        stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
    }

    #[test]
    fn silent_partition_stalls_traffic_until_healed() {
        let mut network = network();
        let mut old = connect(&network, "it-0", "s-0");
        assert_echoes(&mut old, 1);
        network.partition("it-0", None, PartitionKind::Silent, false).expect("cut");
        let mut new = connect(&network, "it-0", "s-0");
        for stream in [&mut old, &mut new] {
            stream.write_all(&[2]).expect("buffers take it");
            assert_stalled(stream);
        }
        assert_echoes(&mut connect(&network, "s-1", "s-0"), 3);
        assert_eq!(network.heal(Some("it-0"), None), Ok(4));
        assert_eq!((read_byte(&mut old), read_byte(&mut new)), (Some(2), Some(2)));
    }

    #[test]
    fn refusing_partition_closes_existing_and_new_connections() {
        let mut network = network();
        let mut old = connect(&network, "s-1", "s-0");
        assert_echoes(&mut old, 1);
        network.partition("s-0", Some("s-1"), PartitionKind::Refusing, false).expect("cut");
        assert_eq!(read_byte(&mut old), None);
        assert_eq!(read_byte(&mut connect(&network, "s-1", "s-0")), None);
        assert_echoes(&mut connect(&network, "it-0", "s-0"), 2);
        network.heal(None, None).expect("healed");
        assert_echoes(&mut connect(&network, "s-1", "s-0"), 3);
    }

    #[test]
    fn one_way_partition_blocks_only_outgoing_traffic() {
        let mut network = network();
        let mut asks = connect(&network, "it-0", "s-0");
        assert_echoes(&mut asks, 1);
        network.partition("s-0", Some("it-0"), PartitionKind::Silent, true).expect("cut");
        let only = PartitionReport { from: "s-0".into(), to: "it-0".into(), kind: PartitionKind::Silent };
        assert_eq!(network.partitions(), [only], "the other direction is open");
        asks.write_all(&[2]).expect("it gets there");
        assert_stalled(&mut asks);
        network.heal(Some("it-0"), Some("s-0")).expect("healed");
        assert_eq!(read_byte(&mut asks), Some(2));
    }

    #[test]
    fn invalid_partition_error_lists_valid_nodes() {
        let mut network = network();
        let error = network.partition("it-7", None, PartitionKind::Silent, false).expect_err("no such node");
        assert!(error.to_string().contains("Valid names: it-0, it-1"), "{error}");
        let error =
            network.partition("it-0", Some("it-1"), PartitionKind::Silent, false).expect_err("no link");
        assert!(error.to_string().contains("no connection between it-0 and it-1"), "{error}");
    }
}

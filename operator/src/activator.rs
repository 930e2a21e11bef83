//! The activator accepts the connections of clusters that are pausing, paused or resuming. It holds each
//! connection until its endpoint has an instance, and then relays it (docs/rfcs/0022-auto-pause.md).
//!
//! A MySQL client sends nothing before the server's greeting, so each endpoint needs a port of its own.
//!
//! Invariant: closing a cluster's listeners does not close the connections that are being relayed.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use node_error_codes::{ER_CON_COUNT_ERROR, ER_SERVER_SHUTDOWN};
use parking_lot::Mutex;
use rustix::net::sockopt;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

use crate::child_cache::{ClusterChangeNotifier, ClusterRef};

/// Maximum number of waiting and relayed connections of one cluster. Further clients get error 1040.
const CONNECTIONS_MAX: usize = 1_000;
/// How long a connection waits for an instance before it gets error 1053.
const HOLD_TIMEOUT: Duration = Duration::from_secs(150);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The TCP keepalive settings are the same as an instance's, which cannot probe the client through the relay.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 6;

/// The instances to which connections are relayed, by Service. Connections to any other Service wait.
pub(crate) type ActivatorRoutes = BTreeMap<String, Vec<SocketAddr>>;

/// The state of the activator for one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedActivator {
    /// The listen address for each Service.
    pub(crate) addresses: BTreeMap<String, SocketAddr>,
    /// Number of waiting and relayed connections.
    pub(crate) connections: usize,
    /// When the endpoints last had to point to the activator.
    pub(crate) last_needed: Timestamp,
}

/// The listeners of all clusters.
#[derive(Default)]
pub(crate) struct Activator(Mutex<HashMap<ClusterRef, ClusterListeners>>);

struct ClusterListeners {
    listeners: BTreeMap<String, (SocketAddr, AbortOnDropHandle<()>)>,
    routes: watch::Sender<ActivatorRoutes>,
    permits: Arc<Semaphore>,
    last_needed: Timestamp,
}

impl Activator {
    /// Listens for each of `services`, on the address of this pod from which it reaches `peer`. `notifier` is
    /// told about every connection.
    pub(crate) fn listen(
        &self,
        at: &ClusterRef,
        services: &[String],
        peer: IpAddr,
        notifier: &ClusterChangeNotifier,
    ) -> io::Result<()> {
        let mut clusters = self.0.lock();
        let cluster = clusters.entry(at.clone()).or_insert_with(|| ClusterListeners {
            listeners: BTreeMap::new(),
            routes: watch::Sender::default(),
            permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            last_needed: Timestamp::default(),
        });
        cluster.last_needed = Timestamp::now();
        cluster.listeners.retain(|service, _| services.contains(service));
        for service in services {
            if cluster.listeners.contains_key(service) {
                continue;
            }
            let listener = std::net::TcpListener::bind((local_ip(peer)?, 0))?;
            listener.set_nonblocking(true)?;
            let (address, listener) = (listener.local_addr()?, TcpListener::from_std(listener)?);
            let endpoint = HeldEndpoint { service: service.clone(), routes: cluster.routes.subscribe() };
            let (at, notifier) = (at.clone(), notifier.clone());
            let accepting = accept(listener, endpoint, cluster.permits.clone(), move || notifier.notify(&at));
            cluster
                .listeners
                .insert(service.clone(), (address, AbortOnDropHandle::new(tokio::spawn(accepting))));
        }
        Ok(())
    }

    /// Returns the state of a cluster's listeners, if it has any.
    pub(crate) fn observe(&self, at: &ClusterRef) -> Option<ObservedActivator> {
        self.0.lock().get(at).map(|cluster| ObservedActivator {
            addresses: cluster
                .listeners
                .iter()
                .map(|(name, (address, _))| (name.clone(), *address))
                .collect(),
            connections: CONNECTIONS_MAX - cluster.permits.available_permits(),
            last_needed: cluster.last_needed,
        })
    }

    pub(crate) fn set_routes(&self, at: &ClusterRef, routes: ActivatorRoutes) {
        if let Some(cluster) = self.0.lock().get(at) {
            cluster.routes.send_replace(routes);
        }
    }

    /// Closes a cluster's listeners. Connections that still wait get an error.
    pub(crate) fn close(&self, at: &ClusterRef) {
        self.0.lock().remove(at);
    }

    pub(crate) fn close_all(&self) {
        self.0.lock().clear();
    }
}

/// Returns the local address of the route to `peer`. Connecting a UDP socket sends no packet.
fn local_ip(peer: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind(if peer.is_ipv6() { "[::]:0" } else { "0.0.0.0:0" })?;
    socket.connect((peer, node_api::HTTP_PORT))?;
    Ok(socket.local_addr()?.ip())
}

#[derive(Clone)]
struct HeldEndpoint {
    service: String,
    routes: watch::Receiver<ActivatorRoutes>,
}

async fn accept(listener: TcpListener, endpoint: HeldEndpoint, permits: Arc<Semaphore>, notify: impl Fn()) {
    for turn in (0..=usize::MAX).cycle() {
        let client = match listener.accept().await {
            Ok((client, _)) => client,
            Err(error) => {
                warn!(service = endpoint.service, %error, "failed to accept a connection for a paused cluster");
                sleep(RETRY_DELAY).await;
                continue;
            }
        };
        let Ok(permit) = permits.clone().try_acquire_owned() else {
            let _ = reject(client, ER_CON_COUNT_ERROR, "Too many connections").await;
            continue;
        };
        notify();
        let endpoint = endpoint.clone();
        tokio::spawn(async move {
            // An error only means that one side has closed the connection.
            let _ = endpoint.relay(client, turn).await;
            drop(permit);
        });
    }
}

impl HeldEndpoint {
    async fn relay(mut self, mut client: TcpStream, turn: usize) -> io::Result<()> {
        let Ok(Some(mut instance)) = timeout(HOLD_TIMEOUT, self.connect(turn)).await else {
            return reject(
                client,
                ER_SERVER_SHUTDOWN,
                "The cluster has not resumed from its pause; try again",
            )
            .await;
        };
        for socket in [&client, &instance] {
            socket.set_nodelay(true)?;
            sockopt::set_tcp_keepidle(socket, KEEPALIVE_IDLE)?;
            sockopt::set_tcp_keepintvl(socket, KEEPALIVE_INTERVAL)?;
            sockopt::set_tcp_keepcnt(socket, KEEPALIVE_PROBES)?;
            sockopt::set_socket_keepalive(socket, true)?;
        }
        tokio::io::copy_bidirectional(&mut client, &mut instance).await.map(drop)
    }

    /// Connects to one of the endpoint's instances as soon as it has one. Returns `None` if the cluster's
    /// listeners are closed first.
    async fn connect(&mut self, turn: usize) -> Option<TcpStream> {
        for turn in turn.. {
            let target = {
                let routes = self.routes.borrow_and_update();
                routes.get(&self.service).and_then(|all| all.get(turn.checked_rem(all.len())?).copied())
            };
            match target {
                None => self.routes.changed().await.ok()?,
                Some(target) => match timeout(CONNECT_TIMEOUT, TcpStream::connect(target)).await {
                    Ok(Ok(instance)) => return Some(instance),
                    Ok(Err(_)) | Err(_) => sleep(RETRY_DELAY).await,
                },
            }
        }
        None
    }
}

/// Sends a MySQL error packet in place of the server's greeting.
async fn reject(mut client: TcpStream, code: u16, message: &str) -> io::Result<()> {
    let payload = [&[0xff][..], &code.to_le_bytes(), message.as_bytes()].concat();
    // The header is a three-byte length and the sequence number 0.
    client.write_all(&[&payload.len().to_le_bytes()[..3], &[0], &payload].concat()).await
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures::StreamExt;
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn connection_waits_for_its_own_endpoint_and_outlives_the_listeners() {
        let (activator, notifier) = (Activator::default(), ClusterChangeNotifier::default());
        let mut changes = notifier.subscribe();
        let at = ClusterRef { namespace: "prod".into(), name: "shop".into() };
        let services = ["shop-cluster", "shop-cluster-ro"].map(str::to_owned);
        activator.listen(&at, &services, Ipv4Addr::LOCALHOST.into(), &notifier).unwrap();
        let addresses = activator.observe(&at).unwrap().addresses;
        let mut writes = TcpStream::connect(addresses["shop-cluster"]).await.unwrap();
        let mut reads = TcpStream::connect(addresses["shop-cluster-ro"]).await.unwrap();
        assert_eq!([changes.next().await, changes.next().await], [Some(at.clone()), Some(at.clone())]);
        assert_eq!(activator.observe(&at).unwrap().connections, 2);

        let instance = TcpListener::bind("127.0.0.1:0").await.unwrap();
        activator.set_routes(&at, [(services[0].clone(), vec![instance.local_addr().unwrap()])].into());
        let (mut server, _) = instance.accept().await.unwrap();
        activator.close(&at);
        let mut error = Vec::new();
        reads.read_to_end(&mut error).await.unwrap();
        assert_eq!(usize::from(error[0]), error.len() - 4);
        assert_eq!(error[4..7], [0xff, 0x1d, 0x04], "error 1053");
        server.write_u8(7).await.unwrap();
        assert_eq!(writes.read_u8().await.unwrap(), 7);
    }
}

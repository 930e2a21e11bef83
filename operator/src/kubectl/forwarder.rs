//! A local TCP proxy that sends each new connection to the pod that an endpoint currently routes to.
//!
//! Each connection has its own tunnel, because `kubectl port-forward` closes all its connections when one of them
//! is reset. Every instance also has a spare tunnel, so that the start of kubectl does not lengthen a failover.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crds::names::ANNOTATION_RESUME;
use futures::future::join_all;
use node_api::MYSQL_PORT;
use node_os::socket::listen_exclusively_in_runtime;
use parking_lot::Mutex;
use tokio::io::{self, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time;

use super::client::{CLUSTERS, Kubectl};
use super::error::PluginError;
use super::routes::{BackendPod, EndpointRoutes, follow_routes};
use super::tunnel::Tunnel;

/// The limit on open connections, each of which needs a kubectl process. Further connections are closed.
const CONNECTIONS_MAX: usize = 100;
/// The limit on unused tunnels to one pod.
const SPARE_TUNNELS_MAX: usize = 4;
const SPARE_TUNNEL_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a new connection waits for an instance to respond.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a new connection waits for a paused cluster to resume.
const RESUME_TIMEOUT: Duration = Duration::from_secs(150);
/// The delay before another attempt to connect, unless the endpoint moves earlier.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long an instance may keep a connection open after the client has closed the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// What happens to an open connection when its endpoint stops routing to its pod.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StaleConnections {
    /// It stays with the pod, as with a Service.
    Keep,
    /// It is closed. The tunnel itself takes a second to report that the pod has closed a connection.
    Close,
}

pub(super) struct Forwarder {
    kubectl: Kubectl,
    cluster: String,
    stale_connections: StaleConnections,
    pub(super) routes: watch::Receiver<EndpointRoutes>,
    spare_tunnels: Mutex<BTreeMap<BackendPod, Vec<Tunnel>>>,
    connection_permits: Semaphore,
}

/// Listens on a port of 127.0.0.1, or on a free port if `port` is 0. Returns the listener and its port.
pub(super) fn bind(port: u16) -> Result<(TcpListener, u16), PluginError> {
    let failed = |source| PluginError::Listen { port, source };
    let listener = listen_exclusively_in_runtime((Ipv4Addr::LOCALHOST, port).into()).map_err(failed)?;
    let port = listener.local_addr().map_err(failed)?.port();
    Ok((listener, port))
}

impl Forwarder {
    /// Starts following the cluster's endpoints.
    ///
    /// # Errors
    ///
    /// Fails if the cluster has ready instances but no tunnel can be opened, for example without permission.
    pub(super) async fn start(
        kubectl: &Kubectl,
        cluster: &str,
        stale_connections: StaleConnections,
    ) -> Result<Arc<Forwarder>, PluginError> {
        let forwarder = Arc::new(Forwarder {
            kubectl: kubectl.clone(),
            cluster: cluster.to_owned(),
            stale_connections,
            routes: follow_routes(kubectl, cluster).await?,
            spare_tunnels: Mutex::default(),
            connection_permits: Semaphore::new(CONNECTIONS_MAX),
        });
        forwarder.open_spare_tunnels().await.into_iter().reduce(Result::or).transpose()?;
        let background = forwarder.clone();
        tokio::spawn(async move {
            loop {
                time::sleep(SPARE_TUNNEL_CHECK_INTERVAL).await;
                // A connection that needs one of these tunnels tries again, and reports the error.
                background.open_spare_tunnels().await;
            }
        });
        Ok(forwarder)
    }

    /// Forwards the listener's connections to a Service in a background task. Calls `report` for each connection
    /// that cannot be forwarded.
    pub(super) fn serve(self: &Arc<Self>, listener: TcpListener, service: &str, report: fn(&PluginError)) {
        let (forwarder, service) = (self.clone(), service.to_owned());
        let attempts = Arc::new(AtomicUsize::new(0));
        tokio::spawn(async move {
            loop {
                let Ok((client, _)) = listener.accept().await else {
                    time::sleep(RETRY_DELAY).await;
                    continue;
                };
                let (forwarder, service, attempts) = (forwarder.clone(), service.clone(), attempts.clone());
                tokio::spawn(async move {
                    if let Err(error) = forwarder.forward(client, &service, &attempts).await {
                        report(&error);
                    }
                });
            }
        });
    }

    /// Forwards one connection. `attempts` counts the Service's connection attempts, which rotate over its pods.
    async fn forward(
        &self,
        client: TcpStream,
        service: &str,
        attempts: &AtomicUsize,
    ) -> Result<(), PluginError> {
        let _permit = self
            .connection_permits
            .try_acquire()
            .map_err(|_| PluginError::ConnectionLimit(CONNECTIONS_MAX))?;
        self.resume_if_paused(service).await?;
        let connected = time::timeout(CONNECT_TIMEOUT, self.connect_to_service(service, attempts)).await;
        let (pod, tunnel, server) = connected.map_err(|_| PluginError::EndpointTimeout {
            service: service.to_owned(),
            seconds: CONNECT_TIMEOUT.as_secs(),
        })??;
        let closed_cleanly = tokio::select! {
            result = relay(client, server) => result.is_ok(),
            () = self.wait_until_moved(service, &pod), if self.stale_connections == StaleConnections::Close => false,
        };
        if closed_cleanly {
            self.keep_tunnel(pod, tunnel);
        }
        Ok(())
    }

    /// Waits until the Service no longer routes to the pod.
    async fn wait_until_moved(&self, service: &str, pod: &BackendPod) {
        _ = self.routes.clone().wait_for(|routes| !routes.backends(service).contains(pod)).await;
    }

    /// Resumes a paused cluster and waits for the Service's pods, because a tunnel bypasses the activator.
    async fn resume_if_paused(&self, service: &str) -> Result<(), PluginError> {
        let mut routes = self.routes.clone();
        if routes.borrow().is_paused(service) {
            let annotation = format!("{ANNOTATION_RESUME}=true");
            self.kubectl
                .request(&["annotate", "--overwrite", CLUSTERS, &self.cluster, &annotation], "")
                .await?;
            // After a timeout, the caller reports that the Service has no pod.
            let _ =
                time::timeout(RESUME_TIMEOUT, routes.wait_for(|now| !now.backends(service).is_empty())).await;
        }
        Ok(())
    }

    /// Connects to one of the Service's pods. If the endpoint moves meanwhile, connects to the new pod instead.
    async fn connect_to_service(
        &self,
        service: &str,
        attempts: &AtomicUsize,
    ) -> Result<(BackendPod, Tunnel, TcpStream), PluginError> {
        loop {
            let mut backends = self.routes.borrow().backends(service);
            if backends.is_empty() {
                return Err(PluginError::NoBackend { service: service.to_owned() });
            }
            let pod = backends.swap_remove(attempts.fetch_add(1, Ordering::Relaxed) % backends.len());
            let attempt = async {
                let connected = self.connect_to_pod(&pod).await;
                if connected.is_none() {
                    time::sleep(RETRY_DELAY).await;
                }
                connected
            };
            let connected = tokio::select! {
                connected = attempt => connected,
                () = self.wait_until_moved(service, &pod) => None,
            };
            if let Some((tunnel, server)) = connected {
                return Ok((pod, tunnel, server));
            }
        }
    }

    async fn connect_to_pod(&self, pod: &BackendPod) -> Option<(Tunnel, TcpStream)> {
        let spare = self.spare_tunnels.lock().get_mut(pod).and_then(Vec::pop);
        let tunnel = match spare {
            Some(tunnel) => tunnel,
            None => self.open_tunnel(pod).await.ok()?,
        };
        let server = TcpStream::connect((Ipv4Addr::LOCALHOST, tunnel.port)).await.ok()?;
        // kubectl accepts a connection even if the pod refuses it. A MySQL server sends the first packet, so
        // the first byte proves that the connection has reached the instance.
        (server.peek(&mut [0]).await.ok()? > 0).then_some((tunnel, server))
    }

    async fn open_tunnel(&self, pod: &BackendPod) -> Result<Tunnel, PluginError> {
        Tunnel::open(&self.kubectl, &format!("pod/{}", pod.name), MYSQL_PORT).await
    }

    fn keep_tunnel(&self, pod: BackendPod, tunnel: Tunnel) {
        let mut spare_tunnels = self.spare_tunnels.lock();
        let tunnels = spare_tunnels.entry(pod).or_default();
        if tunnels.len() < SPARE_TUNNELS_MAX {
            // Connections take the last tunnel. A used tunnel goes first, because kubectl may be about to exit.
            tunnels.insert(0, tunnel);
        }
    }

    /// Discards the tunnels that are no longer usable, and opens a tunnel to each pod that has no spare one.
    async fn open_spare_tunnels(&self) -> Vec<Result<(), PluginError>> {
        let mut pods = self.routes.borrow().all_backends();
        self.spare_tunnels.lock().retain(|pod, tunnels| {
            tunnels.retain_mut(Tunnel::is_running);
            !tunnels.is_empty() && pods.remove(pod)
        });
        let opened = pods.into_iter().map(|pod| async move {
            let tunnel = self.open_tunnel(&pod).await?;
            self.keep_tunnel(pod, tunnel);
            Ok(())
        });
        join_all(opened).await
    }
}

/// Copies data in both directions. Succeeds if the server has closed the connection cleanly.
async fn relay(mut client: TcpStream, mut server: TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.split(), server.split());
    let requests = async {
        io::copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await?;
        time::sleep(CLOSE_TIMEOUT).await;
        Err(io::ErrorKind::TimedOut.into())
    };
    tokio::select! {
        result = requests => result,
        result = io::copy(&mut from_server, &mut to_client) => result.map(drop),
    }
}

//! The cluster and reader endpoints of single-master mode, and custom endpoints. Like a Kubernetes Service, an endpoint
//! routes a TCP connection to one instance for the connection's lifetime.
//!
//! The accepted socket is handed off to the instance's process, so no client traffic passes through this one.
//! The endpoint keeps a duplicate descriptor, because a frozen instance cannot close its connections: a
//! connection made through the cluster endpoint is closed from here as soon as another instance becomes the
//! writer. An instance's connections also close when its process exits.
//!
//! If the playground accepts clients from other hosts or may pause, each instance also has its own endpoint.
//!
//! A connection that arrives while there is no writer waits a few seconds for one. If no writer appears, the
//! connection is rejected with a MySQL error packet. While the cluster is paused, a connection waits until the
//! cluster has resumed.

mod balancer;
mod client_connections;

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream as StdStream};
use std::thread::JoinHandle;
use std::time::Duration;

use crds::endpoints::CustomEndpoint;
use node_error_codes::ER_SERVER_SHUTDOWN;
use node_mysql::{HandoffSender, MysqlError, reject_connection};
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::unix::pipe;
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio::time;

use self::balancer::LoadBalancer;
pub(crate) use self::client_connections::{ClientConnections, ConnectionCount};
use crate::endpoint_routing::{EndpointRoutes, RouteTarget};
use crate::listeners;

/// How long a new connection waits for an instance to become available.
const BACKEND_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a fresh or stale reader waits for a replica. After a failover, the former writer may have to restart.
const REPLICA_WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait while an instance's queue of incoming client sockets is full.
const HANDOFF_TIMEOUT: Duration = Duration::from_secs(2);

/// The kind of an endpoint, which determines the instances it routes to.
#[derive(Clone)]
pub(crate) enum EndpointKind {
    /// Routes to the writer.
    Cluster,
    /// Routes to the replicas.
    Reader(LoadBalancer),
    /// Routes to the instances that an entry of `spec.endpoints` includes.
    Custom(CustomEndpoint, LoadBalancer),
    /// Routes to the named instance.
    Instance(String),
    /// Routes to the instance that has this number now. The endpoint outlives a removed instance.
    InstanceNumber(u16),
    /// Routes to the first instance that accepts connections.
    AnyInstance,
}

/// Runs the endpoints until the sender of the routing updates is dropped.
pub(crate) fn start(
    endpoints: Vec<(TcpListener, EndpointKind)>,
    routes: &watch::Receiver<EndpointRoutes>,
) -> io::Result<JoinHandle<()>> {
    routes.borrow().clients.start_idle_timer();
    let with_routes = |(listener, endpoint)| (listener, endpoint, routes.clone());
    let listeners = endpoints.into_iter().map(with_routes).collect();
    listeners::start("endpoints", "an endpoint", listeners, handle_connection)
}

pub(crate) async fn handle_connection(
    client: TcpStream,
    endpoint: EndpointKind,
    mut routes: watch::Receiver<EndpointRoutes>,
) {
    // Deregister the socket from this thread's epoll instance, which every client packet would otherwise
    // wake.
    let Ok(client) = client.into_std() else { return };
    let endpoint = match endpoint {
        EndpointKind::InstanceNumber(number) => match routes.borrow().instance_names.get(&number) {
            Some(name) => EndpointKind::Instance(name.clone()),
            None => return send_unavailable_error(&client, &endpoint),
        },
        other => other,
    };
    let clients = routes.borrow().clients.clone();
    let _counted = clients.register();
    // The supervisor limits how long a resume takes. An error means that the playground is shutting down.
    let _ = routes.wait_for(|now| !now.holds_connections).await;
    let needs_replica = matches!(endpoint, EndpointKind::Reader(_)) && routes.borrow().reader_needs_replica;
    let deadline =
        time::Instant::now() + if needs_replica { REPLICA_WAIT_TIMEOUT } else { BACKEND_WAIT_TIMEOUT };
    let Some((target, backend, mut pipe)) = route_connection(&endpoint, &client, &mut routes, deadline).await
    else {
        if !routes.borrow().has_aurora_failures {
            send_unavailable_error(&client, &endpoint);
        }
        return;
    };
    // Nothing is ever written to the pipe, so the read completes when the connection closes.
    let mut byte = [0];
    let ended = pipe.read(&mut byte);
    match target {
        EndpointKind::Cluster => tokio::select! {
            _ = ended => {}
            () = wait_for_new_writer(&backend, &mut routes) => {
                let _ = client.shutdown(Shutdown::Both);
            }
        },
        EndpointKind::Reader(_) if needs_replica => tokio::select! {
            _ = ended => {}
            _ = routes.wait_for(|now| now.writer.as_ref() == Some(&backend)) => {
                let _ = client.shutdown(Shutdown::Both);
            }
        },
        EndpointKind::Reader(_)
        | EndpointKind::Custom(..)
        | EndpointKind::Instance(_)
        | EndpointKind::InstanceNumber(_)
        | EndpointKind::AnyInstance => {
            let _ = ended.await;
        }
    }
}

/// Passes the connection to the endpoint's target instance as soon as there is one. The returned pipe closes
/// with the connection. During a simulated DNS delay after a failover, the cluster endpoint still routes to
/// the former writer.
async fn route_connection(
    endpoint: &EndpointKind,
    client: &StdStream,
    routes: &mut watch::Receiver<EndpointRoutes>,
    deadline: time::Instant,
) -> Option<(EndpointKind, RouteTarget, pipe::Receiver)> {
    loop {
        let now = routes.borrow_and_update().clone();
        let target = match (endpoint, &now.stale_writer) {
            (EndpointKind::Cluster, Some(former)) => EndpointKind::Instance(former.clone()),
            _ => endpoint.clone(),
        };
        let chosen = match &target {
            EndpointKind::Cluster => now.writer,
            EndpointKind::Reader(balancer) => balancer.choose(now.reader_targets()),
            EndpointKind::Custom(custom, balancer) => balancer.choose(&now.custom_targets(custom)),
            EndpointKind::Instance(name) => now.instances.iter().find(|one| one.name == *name).cloned(),
            EndpointKind::InstanceNumber(_) => None,
            EndpointKind::AnyInstance => now.instances.first().cloned(),
        };
        if let Some(backend) = chosen
            && let Ok(Ok(pipe)) =
                time::timeout(HANDOFF_TIMEOUT, hand_off_socket(&backend.handoff, client)).await
        {
            return Some((target, backend, pipe));
        }
        if matches!(target, EndpointKind::Instance(_)) {
            // A connection to a specific instance fails immediately if that instance is down.
            return None;
        }
        // There is no target, or it has just died. Wait for the routes to change.
        match time::timeout_at(deadline, routes.changed()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) | Err(_) => return None,
        }
    }
}

async fn hand_off_socket(handoff: &HandoffSender, client: &StdStream) -> io::Result<pipe::Receiver> {
    let socket = UnixStream::from_std(handoff.socket()?)?;
    let pipe = socket.async_io(Interest::WRITABLE, || handoff.hand_off(client)).await?;
    pipe::Receiver::from_owned_fd(pipe.into())
}

/// Completes when another instance becomes the writer. Until then the old writer keeps its connections, and
/// the storage nodes fence it if necessary. With `auroraFailures`, it keeps them afterwards too.
async fn wait_for_new_writer(backend: &RouteTarget, routes: &mut watch::Receiver<EndpointRoutes>) {
    // An error means that the playground is shutting down.
    let _ = routes
        .wait_for(|now| {
            !now.has_aurora_failures && now.writer.as_ref().is_some_and(|writer| writer != backend)
        })
        .await;
}

/// Sends the client an error packet instead of the server greeting.
fn send_unavailable_error(client: &StdStream, endpoint: &EndpointKind) {
    let text = match endpoint {
        EndpointKind::Cluster | EndpointKind::AnyInstance => "The cluster currently has no writer; try again",
        EndpointKind::Reader(_) => "The cluster currently has no instance available for reads; try again",
        EndpointKind::Custom(..) => "No instance of this endpoint is available; try again",
        EndpointKind::Instance(_) | EndpointKind::InstanceNumber(_) => "This instance is not running",
    };
    reject_connection(client, &MysqlError::new(ER_SERVER_SHUTDOWN, text));
}

#[cfg(test)]
mod tests;

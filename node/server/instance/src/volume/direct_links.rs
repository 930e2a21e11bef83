//! The direct connections to the other instances of a multi-master cluster (RFC 21): listening, dialling and the
//! handshake.
//!
//! The connections use the transport and the TLS policy of the connections to storage nodes. In addition, the
//! connecting side must present the token that the listening side has published through the storage nodes.
//! Every failure here is harmless, because commits then travel through the storage nodes.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node_core::ids::{Incarnation, WriterSlot};
use node_core::instance::DialTarget;
use node_core::wire::{InstanceAddress, InstanceMessage};
use node_storage::address_hints;
use node_storage::certificates::{Certificates, NodeRole};
use node_storage::transport::{self, ConnectionClosed, IncomingConnection, Receiver, Sender, TransportError};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// The environment variable with which a partitionable playground routes the connections through its fault
/// proxies. Its value is a list such as `shop-0=127.0.0.1:40001,shop-1=127.0.0.1:40002`. An instance that is
/// not listed is not dialled. A proxy expects the target's port as the first two bytes.
const PROXIES_VARIABLE: &str = "BOREALIS_INSTANCE_PROXIES";
/// The port in a Kubernetes pod. It is the storage nodes' port, which the Helm chart's NetworkPolicy opens
/// between a cluster's pods. Elsewhere a storage node may share the host, so the system picks a port.
const POD_PORT: u16 = 7400;
/// Maximum number of accepted connections, including those in the handshake.
const ACCEPTED_MAX: usize = 64;
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(2);

/// An event on a direct connection. `connection` distinguishes successive connections to one instance.
pub(super) enum DirectConnectionEvent {
    Listening(InstanceAddress),
    Up { instance: Incarnation, writer_slot: WriterSlot, connection: u64, sender: Sender<InstanceMessage> },
    Messages { instance: Incarnation, connection: u64, messages: Vec<InstanceMessage> },
    Down { instance: Incarnation, connection: u64 },
}

#[derive(Debug, thiserror::Error)]
enum DirectLinkError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Closed(#[from] ConnectionClosed),
    #[error("{0}")]
    Certificate(String),
    #[error("the other side did not complete the handshake")]
    NoHello,
    #[error("the other side's token is wrong, so it belongs to another cluster or has an outdated address")]
    WrongToken,
}

/// The state that all tasks of an instance's direct connections share.
pub(super) struct DirectLinkContext {
    incarnation: Incarnation,
    writer_slot: WriterSlot,
    certificates: Option<Arc<Certificates>>,
    events: mpsc::Sender<DirectConnectionEvent>,
    /// The value of [`PROXIES_VARIABLE`].
    proxies: Option<String>,
    connections: AtomicU64,
    stop: CancellationToken,
}

/// Starts and stops the tasks that serve the direct connections.
pub(super) struct DirectLinkTasks {
    context: Arc<DirectLinkContext>,
    /// For each instance that this one connects to, the token that stops the task.
    dialling: BTreeMap<Incarnation, CancellationToken>,
}

impl DirectLinkTasks {
    pub(super) fn new(
        (incarnation, writer_slot): (Incarnation, WriterSlot),
        certificates: Option<Arc<Certificates>>,
        events: mpsc::Sender<DirectConnectionEvent>,
        stop: CancellationToken,
    ) -> DirectLinkTasks {
        let (proxies, connections) = (std::env::var(PROXIES_VARIABLE).ok(), AtomicU64::new(0));
        let context =
            DirectLinkContext { incarnation, writer_slot, certificates, events, proxies, connections, stop };
        DirectLinkTasks { context: Arc::new(context), dialling: BTreeMap::new() }
    }
    /// Starts listening on the local address from which this instance reaches the storage nodes.
    pub(super) fn listen(&self, storage: Vec<String>) {
        let listening = listen(self.context.clone(), storage);
        tokio::spawn(self.context.stop.clone().run_until_cancelled_owned(listening));
    }
    /// Keeps connections open to the targets, and stops reconnecting to any other instances.
    pub(super) fn dial(&mut self, targets: Vec<DialTarget>) {
        let is_obsolete =
            |instance: &Incarnation| targets.iter().all(|target| target.incarnation != *instance);
        self.dialling.extract_if(.., |instance, _| is_obsolete(instance)).for_each(|(_, stop)| stop.cancel());
        for target in targets {
            self.dialling.entry(target.incarnation).or_insert_with(|| {
                let stop = self.context.stop.child_token();
                tokio::spawn(keep_connected(self.context.clone(), target, stop.clone()));
                stop
            });
        }
    }
}

async fn bind(ip: IpAddr) -> io::Result<(TcpListener, InstanceAddress)> {
    let is_pod = !ip.is_loopback() && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    let listener = match TcpListener::bind((ip, if is_pod { POD_PORT } else { 0 })).await {
        Ok(listener) => listener,
        Err(_) => TcpListener::bind((ip, 0)).await?,
    };
    let token = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let address = InstanceAddress { socket: listener.local_addr()?, token };
    Ok((listener, address))
}

async fn listen(context: Arc<DirectLinkContext>, storage: Vec<String>) {
    let ip = loop {
        let storage = storage.clone();
        match tokio::task::spawn_blocking(move || address_hints::local_ip(&storage)).await {
            Ok(Some(ip)) => break ip,
            // The storage nodes' names do not resolve until their pods exist.
            Ok(None) | Err(_) => tokio::time::sleep(RETRY_MAX).await,
        }
    };
    let (listener, address) = match bind(ip).await {
        Ok(bound) => bound,
        Err(error) => {
            return warn!(%ip, %error, "cannot listen for the other instances; commits will reach them through the storage nodes, which is slower");
        }
    };
    info!(address = %address.socket, "listening for the other instances");
    if context.events.send(DirectConnectionEvent::Listening(address)).await.is_err() {
        return;
    }
    let permits = Arc::new(Semaphore::new(ACCEPTED_MAX));
    let accept = |IncomingConnection { remote, sender, receiver }| {
        let Ok(permit) = permits.clone().try_acquire_owned() else { return };
        let context = context.clone();
        tokio::spawn(async move {
            if let Err(error) = serve_accepted(&context, address.token, sender, receiver).await {
                info!(%remote, %error, "this instance refused a connection on its port for other instances");
            }
            drop(permit);
        });
    };
    transport::serve(listener, context.certificates.clone(), accept, context.stop.clone()).await;
}

async fn serve_accepted(
    context: &DirectLinkContext,
    token: u64,
    sender: Sender<InstanceMessage>,
    mut receiver: Receiver<InstanceMessage>,
) -> Result<(), DirectLinkError> {
    let hello = receive_hello(&mut receiver, token).await?;
    let certificates = context.certificates.as_ref();
    let presented = receiver.peer_certificate();
    if let Some(reason) = certificates.and_then(|own| own.rejection_reason(presented, NodeRole::Instance)) {
        return Err(DirectLinkError::Certificate(reason));
    }
    sender.send(&context.hello(token))?;
    context.forward_messages(hello, sender, receiver, &context.stop).await;
    Ok(())
}

/// The other side's identity, and the messages that arrived with it.
type ReceivedHello = (Incarnation, WriterSlot, Vec<InstanceMessage>);

async fn receive_hello(
    receiver: &mut Receiver<InstanceMessage>,
    expected_token: u64,
) -> Result<ReceivedHello, DirectLinkError> {
    let received = tokio::time::timeout(HELLO_TIMEOUT, receiver.recv()).await.unwrap_or(Ok(None))?;
    let mut messages = received.into_iter().flatten();
    match messages.next() {
        Some(InstanceMessage::Hello { incarnation, writer_slot, token }) if token == expected_token => {
            Ok((incarnation, writer_slot, messages.collect()))
        }
        Some(InstanceMessage::Hello { .. }) => Err(DirectLinkError::WrongToken),
        _ => Err(DirectLinkError::NoHello),
    }
}

/// Keeps one instance connected until `stop` is cancelled.
async fn keep_connected(context: Arc<DirectLinkContext>, target: DialTarget, stop: CancellationToken) {
    let (mut pause, mut is_logged) = (RETRY_MIN, false);
    while let Some(connected) = stop.run_until_cancelled(context.connect(&target)).await {
        match connected {
            Ok((hello, sender, receiver)) => {
                (pause, is_logged) = (RETRY_MIN, false);
                context.forward_messages(hello, sender, receiver, &stop).await;
            }
            Err(error) => {
                pause = (pause * 2).min(RETRY_MAX);
                // An instance that has just exited is still listed briefly, so log only a lasting failure.
                if pause == RETRY_MAX && !std::mem::replace(&mut is_logged, true) {
                    info!(instance = target.name, address = %target.address.socket, %error, "cannot connect to another instance; commits will reach it through the storage nodes, which is slower");
                }
            }
        }
        stop.run_until_cancelled(tokio::time::sleep(pause)).await;
    }
}

impl DirectLinkContext {
    fn hello(&self, token: u64) -> InstanceMessage {
        InstanceMessage::Hello { incarnation: self.incarnation, writer_slot: self.writer_slot, token }
    }

    async fn open_stream(&self, target: &DialTarget) -> io::Result<TcpStream> {
        let Some(proxies) = &self.proxies else { return TcpStream::connect(target.address.socket).await };
        let proxy = |entry: &str| entry.strip_prefix(&target.name)?.strip_prefix('=')?.parse().ok();
        let proxy: SocketAddr =
            proxies.split(',').find_map(proxy).ok_or(io::ErrorKind::NetworkUnreachable)?;
        let mut stream = TcpStream::connect(proxy).await?;
        stream.write_u16(target.address.socket.port()).await?;
        Ok(stream)
    }

    async fn connect(
        &self,
        target: &DialTarget,
    ) -> Result<(ReceivedHello, Sender<InstanceMessage>, Receiver<InstanceMessage>), DirectLinkError> {
        let (address, certificates) = (target.address.socket.to_string(), self.certificates.as_deref());
        let (sender, mut receiver) =
            transport::connect_stream(&address, self.open_stream(target), certificates, NodeRole::Instance)
                .await?;
        sender.send(&self.hello(target.address.token))?;
        Ok((receive_hello(&mut receiver, target.address.token).await?, sender, receiver))
    }

    /// Passes a connection and its messages to the volume thread's event loop, until the connection ends.
    async fn forward_messages(
        &self,
        (instance, writer_slot, mut messages): ReceivedHello,
        sender: Sender<InstanceMessage>,
        mut receiver: Receiver<InstanceMessage>,
        stop: &CancellationToken,
    ) {
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        debug!(ordinal = writer_slot.0, "connected to another instance");
        let forwarding = async {
            self.events
                .send(DirectConnectionEvent::Up { instance, writer_slot, connection, sender })
                .await
                .ok()?;
            while self
                .events
                .send(DirectConnectionEvent::Messages { instance, connection, messages })
                .await
                .is_ok()
            {
                messages = receiver.recv().await.ok()??;
            }
            Some(())
        };
        stop.run_until_cancelled(forwarding).await;
        // Sending fails only if the volume thread has stopped.
        let _ = self.events.send(DirectConnectionEvent::Down { instance, connection }).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tasks(
        ordinal: u16,
        stop: &CancellationToken,
    ) -> (DirectLinkTasks, mpsc::Receiver<DirectConnectionEvent>) {
        let (events_in, events) = mpsc::channel(8);
        let identity = (Incarnation(u64::from(ordinal) + 1), WriterSlot(ordinal));
        (DirectLinkTasks::new(identity, None, events_in, stop.clone()), events)
    }

    #[tokio::test]
    async fn only_an_instance_with_the_published_token_is_accepted() {
        let stop = CancellationToken::new();
        let ((listening, mut accepted), (mut dialling, mut dialled)) = (tasks(0, &stop), tasks(1, &stop));
        let storage = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        listening.listen(vec![storage.local_addr().expect("it is bound").to_string()]);
        let Some(DirectConnectionEvent::Listening(address)) = accepted.recv().await else {
            panic!("no address")
        };
        assert!(address.socket.ip().is_loopback(), "{address:?}");
        let target = |address| DialTarget { incarnation: Incarnation(1), name: "shop-0".to_owned(), address };

        let outdated = target(InstanceAddress { token: !address.token, ..address });
        assert!(matches!(dialling.context.connect(&outdated).await, Err(DirectLinkError::NoHello)));
        assert!(accepted.is_empty());

        dialling.dial(vec![target(address)]);
        let dialled_up = dialled.recv().await;
        assert!(matches!(dialled_up, Some(DirectConnectionEvent::Up { instance: Incarnation(1), .. })));
        let accepted_up = accepted.recv().await;
        assert!(matches!(accepted_up, Some(DirectConnectionEvent::Up { writer_slot: WriterSlot(1), .. })));

        dialling.dial(Vec::new());
        while !matches!(accepted.recv().await.expect("the listener runs"), DirectConnectionEvent::Down { .. })
        {
        }
        stop.cancel();
    }
}

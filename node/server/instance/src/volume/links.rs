//! Storage node connections. One task per node reconnects as needed and forwards the node's replies.

use std::sync::Arc;
use std::time::Duration;

use node_core::ids::StorageId;
use node_core::wire::{Membership, PeerIdentity, Reply, Request};
use node_storage::certificates::Certificates;
use node_storage::transport::{self, ConnectionClosed, Receiver, Sender, TransportError};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::faults::{DiskFaultEffect, DiskFaults};

/// An event on the connection to a storage node. `generation` distinguishes successive connections to one
/// node.
pub(super) enum StorageLinkEvent {
    /// The node is connected, is a voting member, and accepts requests.
    Up { node: StorageId, generation: u64, sender: Sender<Request>, zone: String, volume_id: u64 },
    /// The node has sent a frame of replies.
    Replies { node: StorageId, generation: u64, replies: Vec<Reply> },
    /// The connection was lost. The local side is closed when `connection` is dropped.
    Down { node: StorageId, generation: u64, connection: Box<Receiver<Reply>> },
}

/// The reason why a storage node is currently unusable.
#[derive(Debug, thiserror::Error)]
enum StorageLinkError {
    #[error(transparent)]
    Connect(#[from] TransportError),
    #[error(transparent)]
    Closed(#[from] ConnectionClosed),
    /// The storage node is incompatible with this instance, for the given reason.
    #[error("{0}")]
    Incompatible(String),
    /// The storage node refused the connection, for the given reason.
    #[error("{0}")]
    Refused(String),
    #[error("the storage node closed the connection during the handshake")]
    ClosedDuringHandshake,
    #[error("the storage node sent an unexpected handshake reply")]
    UnexpectedReply,
    #[error("this address belongs to storage node {}, not {}: the addresses are in the wrong order", .found.0, .expected.0)]
    WrongNode { found: StorageId, expected: StorageId },
    #[error(
        "the storage node has lost its disk and accepts no writes until it has been rebuilt from the other storage nodes"
    )]
    DiskLost,
    #[error("the cluster's storage is not initialized yet")]
    VolumeNotFormed,
    #[error("the storage node has another volume than before, as after a backtrack: restart this instance")]
    OtherVolume,
    #[error("ALTER SYSTEM is simulating a failure of the storage node's disk")]
    SimulatedDiskFailure,
    #[error("stopping")]
    Stopping,
}

/// Maximum number of storage node messages queued for the volume thread. When the queue is full, the
/// connections stop reading, which applies backpressure to the storage nodes.
pub(super) const EVENTS_MAX: usize = 256;

#[derive(Clone)]
pub(super) struct StorageLinkConfig {
    pub(super) node: StorageId,
    pub(super) address: String,
    pub(super) peer: PeerIdentity,
    pub(super) cluster: String,
    pub(super) disk_faults: DiskFaults,
    pub(super) certificates: Option<Arc<Certificates>>,
}

const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_millis(500);

/// Keeps one storage node connected until `stop` is cancelled.
pub(super) async fn maintain_link(
    config: StorageLinkConfig,
    events: mpsc::Sender<StorageLinkEvent>,
    stop: CancellationToken,
) {
    let mut generation = 0;
    let mut pause = RETRY_MIN;
    let mut refusal: Option<String> = None;
    let mut first_volume = None;
    loop {
        generation += 1;
        let attempt = async {
            let (sender, receiver) =
                transport::connect(&config.address, config.certificates.as_deref()).await?;
            run_connection(&config, generation, &mut first_volume, sender, receiver, &events).await
        };
        let result = tokio::select! {
            () = stop.cancelled() => return,
            result = attempt => result,
        };
        match result {
            Ok(()) => {
                pause = RETRY_MIN;
                refusal = None;
            }
            Err(error) => {
                let reason = error.to_string();
                if refusal.as_deref() != Some(reason.as_str()) {
                    info!(
                        node = config.node.0,
                        address = config.address,
                        reason,
                        "this instance is not connected to a storage node; retrying"
                    );
                    refusal = Some(reason);
                }
                pause = (pause * 2).min(RETRY_MAX);
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Performs the handshake and forwards replies until the connection ends. Returns an error if the node is
/// currently unusable, or has left `first_volume`, for which the instance's cache and positions are valid.
async fn run_connection(
    config: &StorageLinkConfig,
    generation: u64,
    first_volume: &mut Option<u64>,
    sender: Sender<Request>,
    mut receiver: Receiver<Reply>,
    events: &mpsc::Sender<StorageLinkEvent>,
) -> Result<(), StorageLinkError> {
    let node = config.node;
    let hello = Request::Hello { peer: config.peer.clone(), cluster: config.cluster.clone() };
    sender.send(&hello)?;
    let mut welcomed = false;
    loop {
        let mut replies = match receiver.recv().await {
            Ok(Some(replies)) => replies,
            Ok(None) => break,
            Err(error) => match error.incompatibility_reason() {
                Some(reason) if !welcomed => return Err(StorageLinkError::Incompatible(reason)),
                Some(_) | None => break,
            },
        };
        match config.disk_faults.current_effect(node) {
            Some(DiskFaultEffect::Fails) if welcomed => break,
            Some(DiskFaultEffect::Fails) => {
                return Err(StorageLinkError::SimulatedDiskFailure);
            }
            Some(DiskFaultEffect::Delayed(time)) => tokio::time::sleep(time).await,
            None => {}
        }
        if !welcomed {
            let (zone, volume_id) = check_handshake_reply(node, replies.first())?;
            if *first_volume.get_or_insert(volume_id) != volume_id {
                return Err(StorageLinkError::OtherVolume);
            }
            replies.remove(0);
            welcomed = true;
            debug!(node = node.0, "storage node connected");
            let sender = sender.clone();
            events
                .send(StorageLinkEvent::Up { node, generation, sender, zone, volume_id })
                .await
                .map_err(|_| StorageLinkError::Stopping)?;
        }
        if !replies.is_empty() {
            events
                .send(StorageLinkEvent::Replies { node, generation, replies })
                .await
                .map_err(|_| StorageLinkError::Stopping)?;
        }
    }
    if welcomed {
        events
            .send(StorageLinkEvent::Down { node, generation, connection: Box::new(receiver) })
            .await
            .map_err(|_| StorageLinkError::Stopping)?;
        return Ok(());
    }
    Err(StorageLinkError::ClosedDuringHandshake)
}

/// Returns the node's zone and the ID of its volume.
fn check_handshake_reply(
    expected: StorageId,
    reply: Option<&Reply>,
) -> Result<(String, u64), StorageLinkError> {
    match reply {
        Some(Reply::Welcome { id, .. }) if *id != expected => {
            Err(StorageLinkError::WrongNode { found: *id, expected })
        }
        Some(Reply::Welcome { membership: Membership::Member(volume_id), zone, .. }) => {
            Ok((zone.clone(), *volume_id))
        }
        Some(Reply::Welcome { membership: Membership::Lost(_), .. }) => Err(StorageLinkError::DiskLost),
        Some(Reply::Welcome { membership: Membership::Empty | Membership::Forming(_), .. }) => {
            Err(StorageLinkError::VolumeNotFormed)
        }
        Some(Reply::Refused { reason }) => Err(StorageLinkError::Refused(reason.clone())),
        Some(_) | None => Err(StorageLinkError::UnexpectedReply),
    }
}

#[cfg(test)]
mod tests {
    use node_core::ids::Incarnation;
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a fake storage node. Returns a link configuration for it, and its accepted connections.
    fn listening(
        listener: TcpListener,
        stop: &CancellationToken,
    ) -> (StorageLinkConfig, mpsc::UnboundedReceiver<transport::IncomingConnection>) {
        let address = listener.local_addr().expect("it is bound").to_string();
        let (accepted_in, accepted) = mpsc::unbounded_channel();
        tokio::spawn(transport::serve(listener, None, move |one| drop(accepted_in.send(one)), stop.clone()));
        let peer = PeerIdentity::Instance {
            name: "shop-0".to_owned(),
            ordinal: 0,
            tier: 1,
            incarnation: Incarnation(1),
        };
        (
            StorageLinkConfig {
                node: StorageId(0),
                address,
                peer,
                cluster: "shop".to_owned(),
                disk_faults: DiskFaults::default(),
                certificates: None,
            },
            accepted,
        )
    }

    fn send_welcome(server: &transport::IncomingConnection) {
        send_welcome_to_volume(server, 1);
    }

    fn send_welcome_to_volume(server: &transport::IncomingConnection, volume_id: u64) {
        let (id, membership) = (StorageId(0), Membership::Member(volume_id));
        let check_handshake_reply =
            Reply::Welcome { id, incarnation: Incarnation(2), membership, zone: String::new() };
        server.sender.send(&check_handshake_reply).expect("open");
    }

    /// Otherwise the node would be considered connected and never be reconnected.
    #[tokio::test]
    async fn disconnect_right_after_the_handshake_is_reported() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let stop = CancellationToken::new();
        let (config, mut accepted) = listening(listener, &stop);
        // The link reads late, so the handshake reply and the end of the connection have both arrived.
        let (events_in, mut events) = mpsc::channel(1);
        let link = tokio::spawn(maintain_link(config, events_in, stop.clone()));
        for expected in 1..3 {
            let server = accepted.recv().await.expect("the link connects, and again");
            send_welcome(&server);
            drop(server);
            let up = events.recv().await;
            assert!(matches!(up, Some(StorageLinkEvent::Up { generation, .. }) if generation == expected));
            let down = tokio::time::timeout(Duration::from_secs(5), events.recv()).await;
            assert!(
                matches!(down, Ok(Some(StorageLinkEvent::Down { generation, .. })) if generation == expected)
            );
        }
        stop.cancel();
        link.await.expect("no panic");
    }

    /// An instance on a partitioned Kubernetes node can outlive a backtrack.
    #[tokio::test]
    async fn storage_node_is_not_used_with_another_volume() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let stop = CancellationToken::new();
        let (config, mut accepted) = listening(listener, &stop);
        let (events_in, mut events) = mpsc::channel(8);
        let link = tokio::spawn(maintain_link(config, events_in, stop.clone()));
        for volume_id in [1, 2, 1] {
            send_welcome_to_volume(&accepted.recv().await.expect("the link connects"), volume_id);
        }
        for expected in [1, 3] {
            let up = events.recv().await;
            assert!(matches!(up, Some(StorageLinkEvent::Up { generation, .. }) if generation == expected));
            assert!(matches!(events.recv().await, Some(StorageLinkEvent::Down { .. })));
        }
        stop.cancel();
        link.await.expect("no panic");
    }

    #[tokio::test]
    async fn unconsumed_events_apply_backpressure_to_the_storage_node() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let stop = CancellationToken::new();
        let (config, mut accepted) = listening(listener, &stop);
        let (events_in, mut events) = mpsc::channel(2);
        let link = tokio::spawn(maintain_link(config, events_in, stop.clone()));
        let server = accepted.recv().await.expect("the link connects");
        send_welcome(&server);
        let bulk = Reply::ReadRefused { id: 1, reason: "x".repeat(1 << 20) };
        // No events are consumed, so the buffers along the way fill up and the storage node blocks.
        let mut sent = 0;
        while server.sender.queued_bytes() < transport::BULK_BYTES_HIGH {
            server.sender.send(&bulk).expect("open");
            sent += 1;
            tokio::task::yield_now().await;
            assert!(sent < 200, "the link reads on and on");
        }
        assert!(futures::FutureExt::now_or_never(server.sender.wait_for_bulk_capacity()).is_none());
        // Consuming the events unblocks the storage node.
        let taken = tokio::spawn(async move { while events.recv().await.is_some() {} });
        server.sender.wait_for_bulk_capacity().await.expect("room again");
        stop.cancel();
        link.await.expect("no panic");
        taken.await.expect("no panic");
    }
}

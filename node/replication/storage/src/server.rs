//! Serves incoming connections: authenticates each peer and dispatches its requests.
//!
//! A connection's task answers the initial `Hello`, and the network threads ([`crate::poller`]) read all later
//! requests. Heartbeats are answered here, so that they never wait for the disk. Row reads go to the reader
//! threads, each subscription to its own task, and everything else to the driver.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use node_core::connected_instances::{HeartbeatInfo, HeartbeatOutcome};
use node_core::ids::ConnectionId;
use node_core::locks::server::LockPeer;
use node_core::purge::PurgeStage;
use node_core::wire::{CachedEncoding, PeerIdentity, Reply, Request, SNAPSHOT_TOO_OLD, Wire, WireWriter};
use rustls::pki_types::CertificateDer;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::base_backup;
use crate::bulk_payloads::{BulkPayloadError, PayloadFragment};
use crate::certificates::NodeRole;
use crate::connection::Connection;
use crate::inbox::DriverInput;
use crate::node_context::StorageContext;
use crate::poller::{ConnectionPoller, ReadFlow};
use crate::reads::{error_chain, refuse_read, send_payload_fragment};
use crate::scrub::compare;
use crate::subscriptions::{Subscription, serve_subscriptions};
use crate::transport::{IncomingConnection, Receiver, TransportError};

/// How long a new connection may take to send `Hello`.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent connections. Each storage node uses one, and each instance at most two.
pub(crate) const CONNECTIONS_MAX: usize = 256;

/// Serves a connection until it closes.
pub(crate) async fn serve(
    shared: Arc<StorageContext>,
    poller: Arc<ConnectionPoller>,
    accepted: IncomingConnection,
) {
    let IncomingConnection { remote, sender, mut receiver } = accepted;
    let refuse = |reason: String| {
        tracing::warn!(?remote, %reason, "this storage node refused a connection");
        let _ = sender.send(&Reply::Refused { reason });
        sender.close();
    };
    let Ok(_permit) = shared.connections.try_acquire() else {
        return refuse(format!("the storage node has reached its limit of {CONNECTIONS_MAX} connections"));
    };
    let greeting = tokio::time::timeout(HELLO_TIMEOUT, receiver.recv());
    let greeting = tokio::select! {
        greeting = greeting => greeting,
        () = shared.stop.cancelled() => return,
    };
    let mut first = match greeting {
        Ok(Ok(Some(first))) => first,
        Ok(Err(error)) => return error.incompatibility_reason().map_or((), refuse),
        // The peer timed out or disconnected, so there is no point in sending a reason.
        Ok(Ok(None)) | Err(_) => return,
    };
    let Request::Hello { peer, cluster } = first.remove(0) else {
        let _ = sender
            .send(&Reply::Refused { reason: "the first message on a connection must be Hello".to_owned() });
        return sender.close();
    };
    let rejection = check_peer_identity(&shared, &peer, &cluster);
    if let Some(reason) =
        rejection.or_else(|| check_peer_certificate(&shared, &peer, receiver.peer_certificate()))
    {
        return refuse(reason);
    }
    let id = ConnectionId(shared.next_connection.fetch_add(1, Ordering::Relaxed));
    if let PeerIdentity::LockClient { ordinal, incarnation } = peer {
        let peer = LockPeer { connection: id, ordinal, incarnation };
        return shared.lock_service.serve(peer, sender, receiver, &shared.stop).await;
    }
    let connection = Arc::new(Connection {
        id,
        peer,
        version: sender.version(),
        sender,
        direct_writers: node_locks::Mutex::default(),
        backup_requested: Notify::new(),
        sent_generations: node_locks::Mutex::default(),
    });
    let membership = *shared.membership.lock();
    let welcome = Reply::Welcome {
        id: shared.config.id,
        incarnation: shared.incarnation,
        membership,
        zone: shared.config.zone.clone(),
    };
    let _ = connection.sender.send(&welcome);
    tracing::info!(peer = ?connection.peer, ?remote, "another node connected to this storage node");
    if matches!(connection.peer, PeerIdentity::Instance { .. }) {
        shared.instances.lock().add_connection(&connection, shared.to_millis(Instant::now()));
        shared.topology_changed.notify_one();
    }
    let subscription = watch::Sender::new(None);
    let feeding = serve_subscriptions(shared.clone(), connection.clone(), subscription.subscribe());
    let _feeding = AbortOnDropHandle::new(tokio::spawn(feeding));
    let _backup_sender = matches!(connection.peer, PeerIdentity::Archive { .. }).then(|| {
        AbortOnDropHandle::new(tokio::spawn(base_backup::send_backups_to_archive(
            shared.clone(),
            connection.clone(),
        )))
    });
    let end = tokio::select! {
        end = receive_requests(&shared, &poller, &connection, first, receiver, &subscription) => Some(end),
        () = shared.stop.cancelled() => None,
    };
    // Distinguish who closed the connection: if this node did, the instance may not have noticed yet.
    let closed_by_peer =
        matches!(end, Some(Ok(()) | Err(TransportError::Broken { .. }))) && !connection.sender.was_aborted();
    connection.sender.close();
    if matches!(connection.peer, PeerIdentity::Instance { .. }) {
        shared.instances.lock().remove_connection(
            &connection,
            closed_by_peer,
            shared.to_millis(Instant::now()),
        );
        shared.topology_changed.notify_one();
    }
    match end {
        Some(Ok(())) | None => {
            tracing::info!(peer = ?connection.peer, "another node disconnected from this storage node")
        }
        Some(Err(error)) => {
            tracing::info!(peer = ?connection.peer, error = %error_chain(&error), "another node disconnected from this storage node")
        }
    }
}

fn check_peer_identity(shared: &StorageContext, peer: &PeerIdentity, cluster: &str) -> Option<String> {
    if cluster != shared.config.cluster {
        return Some(format!(
            "this storage node belongs to cluster {}, not {cluster}",
            shared.config.cluster
        ));
    }
    match peer {
        PeerIdentity::Storage { id, .. } if *id == shared.config.id => {
            Some(format!("the peer has the same storage node ID as this node ({})", id.0))
        }
        PeerIdentity::Storage { id, .. } if id.0 as usize >= shared.config.peers.len() => Some(format!(
            "storage node ID {} is out of range for a volume of {} nodes",
            id.0,
            shared.config.peers.len()
        )),
        PeerIdentity::Storage { .. }
        | PeerIdentity::Instance { .. }
        | PeerIdentity::Archive { .. }
        | PeerIdentity::LockClient { .. } => None,
    }
}

/// Returns a reason for refusal if the peer's certificate does not match the role that it claims.
fn check_peer_certificate(
    shared: &StorageContext,
    peer: &PeerIdentity,
    presented: Option<CertificateDer<'_>>,
) -> Option<String> {
    let role = match peer {
        PeerIdentity::Storage { .. } => NodeRole::Storage,
        PeerIdentity::Instance { .. } | PeerIdentity::Archive { .. } | PeerIdentity::LockClient { .. } => {
            NodeRole::Instance
        }
    };
    shared.config.certificates.as_ref()?.rejection_reason(presented, role)
}

/// Dispatches the requests that followed `Hello`, and then lets the network threads read the connection.
async fn receive_requests(
    shared: &Arc<StorageContext>,
    poller: &ConnectionPoller,
    connection: &Arc<Connection>,
    first: Vec<Request>,
    receiver: Receiver<Request>,
    subscription: &watch::Sender<Option<Subscription>>,
) -> Result<(), TransportError> {
    let mut flow = dispatch_requests(shared, connection, first, subscription);
    shared.inbox.wake();
    let mut open = Some(receiver.into_polled()?);
    while let Some(receiver) = open {
        if flow == ReadFlow::Pause {
            shared.inbox.wait_for_space().await;
        }
        let (id, shared, connection) = (connection.id, shared.clone(), connection.clone());
        let subscription = subscription.clone();
        let dispatch = move |requests| dispatch_requests(&shared, &connection, requests, &subscription);
        open = poller.read_until_paused(id, receiver, dispatch).await?;
        flow = ReadFlow::Pause;
    }
    Ok(())
}

/// Handles or queues each request, without waking the driver. Pauses a connection that has added to a full
/// inbox.
fn dispatch_requests(
    shared: &Arc<StorageContext>,
    connection: &Arc<Connection>,
    requests: Vec<Request>,
    subscription: &watch::Sender<Option<Subscription>>,
) -> ReadFlow {
    let mut flow = ReadFlow::Continue;
    let mut enqueue = |requests: Vec<Request>| {
        if !requests.is_empty() {
            let connection = connection.clone();
            shared.inbox.push_without_waking(DriverInput::Requests { connection, requests });
            flow = if shared.inbox.is_full() { ReadFlow::Pause } else { ReadFlow::Continue };
        }
    };
    let mut rest = Vec::new();
    for request in requests {
        // A read may need a decision from the same frame. Queue the decision first, so that the read
        // expedites its log write.
        if matches!(request, Request::Read(_)) {
            enqueue(std::mem::take(&mut rest));
        }
        rest.extend(dispatch_request(shared, connection, request, subscription));
    }
    enqueue(rest);
    flow
}

/// Handles a request that does not need the driver. Otherwise returns the request. Must not block.
fn dispatch_request(
    shared: &Arc<StorageContext>,
    connection: &Arc<Connection>,
    request: Request,
    subscription: &watch::Sender<Option<Subscription>>,
) -> Option<Request> {
    match request {
        Request::Heartbeat { beat, role, epoch, applied, low, lag_us } => {
            let PeerIdentity::Instance { incarnation: run, .. } = connection.peer else { return None };
            let report = HeartbeatInfo { role, epoch, applied, low, lag_us };
            let now = shared.to_millis(Instant::now());
            let HeartbeatOutcome { should_broadcast: notification, lease } =
                shared.instances.lock().registry.on_heartbeat(run, connection.id, report, now);
            let purging = (*shared.purge_stage.lock() == PurgeStage::Active).then_some(Reply::Purging);
            let mut frame = BytesMut::new();
            for reply in [Reply::Beat { beat, lease }].iter().chain(&purging) {
                reply.put(&mut WireWriter::with_version(&mut frame, connection.version));
            }
            let _ = connection.sender.send_encoded(connection.version, &frame);
            match notification {
                true => shared.topology_changed.notify_one(),
                false => shared.topology_timer.reschedule(shared),
            }
        }
        Request::Applied(applied) => {
            let PeerIdentity::Instance { incarnation: run, .. } = connection.peer else { return None };
            let others = shared.instances.lock().record_applied(connection, &applied);
            let notification = Reply::Applied { incarnation: run, applied };
            let mut notification = CachedEncoding::new(&notification);
            for other in others {
                let _ =
                    other.sender.send_encoded(other.version, &notification.encode_for_version(other.version));
            }
        }
        Request::Subscribe { number, from } => _ = subscription.send_replace(Some((number, from))),
        Request::Unsubscribe => _ = subscription.send_replace(None),
        Request::Read(read) => {
            if !shared.is_member() {
                refuse_read(
                    connection,
                    read.id,
                    "the storage node has no data to serve, because it is still being initialized or rebuilt",
                );
            } else if !read.newest && !read.from.is_empty() && !read.from.covers(&shared.low.lock()) {
                refuse_read(connection, read.id, SNAPSHOT_TOO_OLD);
            } else if shared.reads.submit_block_read(connection.clone(), read, Instant::now()) {
                shared.apply_queue.expedite();
                shared.inbox.push_without_waking(DriverInput::ReadWaiting);
            }
        }
        digest_request @ (Request::Digest { .. } | Request::LiveDigest { .. }) => {
            // A node that is not a member of the volume does not reply, so that its rows do not count in the
            // peer's comparison.
            if shared.is_member() {
                let (own, connection) = (shared.clone(), connection.clone());
                shared.reads.try_submit(move |rows| {
                    compare::handle_digest_request(&own, rows, &connection, &digest_request)
                });
            }
        }
        Request::Piece { record, total, from, bytes } => {
            handle_payload_fragment(
                shared,
                connection,
                PayloadFragment { record, total, from, bytes, is_missed: false },
            );
        }
        Request::Forget(record) => shared.bulk_payloads.discard(record),
        Request::Pull { record, from } => {
            // If the read queue is full, the request is dropped and the requester tries another storage node.
            let (own, connection) = (shared.clone(), connection.clone());
            shared.reads.try_submit(move |_| send_payload_fragment(&own, &connection, record, from));
        }
        Request::TimeIndex(id) => handle_time_index_request(shared, connection, id),
        Request::BaseBackup(_) => connection.backup_requested.notify_one(),
        Request::InstanceAttributes { tier, reads } => {
            let PeerIdentity::Instance { incarnation: run, .. } = connection.peer else { return None };
            if shared.instances.lock().registry.set_attributes(run, connection.id, tier, reads) {
                shared.topology_changed.notify_one();
            }
        }
        Request::ReachableQuorum(quorum) => {
            let PeerIdentity::Instance { incarnation, .. } = connection.peer else { return None };
            if shared.instances.lock().registry.set_reachable_quorum(incarnation, connection.id, quorum) {
                shared.topology_changed.notify_one();
            }
        }
        Request::DirectLinks { address, writers } => {
            let PeerIdentity::Instance { incarnation, .. } = connection.peer else { return None };
            if shared.instances.lock().registry.set_address(incarnation, connection.id, address) {
                shared.topology_changed.notify_one();
            }
            *connection.direct_writers.lock() = writers;
            shared.feed.wake_subscriber(connection.id);
        }
        Request::Hello { .. } => {}
        request => return Some(request),
    }
    None
}

/// Replies to the archive's request for a restore point. The reply is the version vector of applied
/// transactions, sent once it covers all transactions acknowledged so far.
fn handle_time_index_request(shared: &Arc<StorageContext>, connection: &Arc<Connection>, id: u64) {
    shared.archive.lock().record_contact(Instant::now());
    let (own, connection) = (shared.clone(), connection.clone());
    shared.inbox.push_without_waking(DriverInput::Checkpoint(Box::new(move |checkpoint| {
        if checkpoint.is_ok() {
            let at = own.applied.lock().clone();
            let _ = connection.sender.send(&Reply::TimeIndexed { id, at });
        }
    })));
}

/// Queues a fragment of a large transaction's data for writing, and then replies with the number of bytes
/// stored.
fn handle_payload_fragment(shared: &StorageContext, connection: &Arc<Connection>, fragment: PayloadFragment) {
    let (record, connection) = (fragment.record, connection.clone());
    let refusing = match shared.is_member() {
        true => shared.published.lock().refusing.clone(),
        false => Some(
            "the storage node has no data to serve, because it is still being initialized or rebuilt"
                .to_owned(),
        ),
    };
    if let Some(reason) = refusing {
        let _ = connection.sender.send(&Reply::Unheld { record, reason });
        return;
    }
    let id = shared.config.id.0;
    let on_written = move |written: Result<u64, BulkPayloadError>| {
        let reply = match written {
            Ok(upto) => Reply::Held { record, upto },
            // The node has no memory for this transaction's rows until other undecided transactions are
            // decided. It still accepts other transactions.
            Err(error @ BulkPayloadError::TooManyRows { .. }) => {
                Reply::Refused { reason: format!("storage node {id}: {error}") }
            }
            Err(error @ BulkPayloadError::NoRoom { .. }) => {
                Reply::Unheld { record, reason: format!("storage node {id}: {error}") }
            }
            Err(error) => {
                tracing::error!(error = %error_chain(&error), "failed to write the data of a large transaction to disk");
                Reply::Unheld { record, reason: format!("storage node {id}: {}", error_chain(&error)) }
            }
        };
        let _ = connection.sender.send(&reply);
    };
    shared.bulk_payloads.push(fragment, Box::new(on_written));
}

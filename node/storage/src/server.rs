//! Connections to this node: who they are, and which thread answers what.
//!
//! Heartbeats and the first message are answered here, so that they never wait for the disk; rows go to
//! the readers, the feed of an instance to a task of its own, everything else to the storage thread.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use node_core::feed::{Next, Subscriber};
use node_core::ids::{ConnectionId, Vector};
use node_core::instances::{Heard, Standing};
use node_core::purge::{Stage, WIRE_SINCE};
use node_core::wire::{Encoded, Peer, Reply, Request};
use rustls::pki_types::CertificateDer;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::carrier::{Accepted, CarrierError};
use crate::certificates::Part;
use crate::connection::Connection;
use crate::reads::{RELEASE_TOO_OLD, chain, read_piece, refuse};
use crate::records::{Piece, RecordError};
use crate::rows::{Backlog, RowsHandle};
use crate::scrub::compare;
use crate::seed;
use crate::shared::{Shared, Work};

/// How long a new connection may take to say who it is.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// Connections served at a time; more are refused. Instances and storage nodes have one each.
pub(crate) const CONNECTIONS_MAX: usize = 256;
/// Decided history read back at once.
const BACKLOG_BYTES: usize = 1 << 20;
/// An archive gets what was decided over so long in one message, of at most so much: waking it for each round of votes would
/// cost as much as a replica does.
const ARCHIVE_GATHERS: Duration = Duration::from_millis(25);
const ARCHIVE_MESSAGE_BYTES: usize = 256 << 10;

/// Serves a connection until it closes.
pub(crate) async fn serve(shared: Arc<Shared>, accepted: Accepted) {
    let Accepted { remote, sender, mut receiver } = accepted;
    let refuse = |reason: String| {
        tracing::warn!(?remote, %reason, "connection refused");
        let _ = sender.send(&Reply::Refused { reason });
        sender.close();
    };
    let Ok(_place) = shared.connections.try_acquire() else {
        return refuse(format!("the storage node has {CONNECTIONS_MAX} connections, and takes no more"));
    };
    let greeting = tokio::time::timeout(HELLO_TIMEOUT, receiver.recv());
    let greeting = tokio::select! {
        greeting = greeting => greeting,
        () = shared.stop.cancelled() => return,
    };
    let mut first = match greeting {
        Ok(Ok(Some(first))) => first,
        Ok(Err(error)) => return error.other_version().map_or((), refuse),
        // Silent for too long, or closed: nobody is there to be told.
        Ok(Ok(None)) | Err(_) => return,
    };
    let Request::Hello { peer, cluster } = first.remove(0) else {
        let _ = sender.send(&Reply::Refused { reason: "a connection begins with Hello".to_owned() });
        return sender.close();
    };
    let objection = objection(&shared, &peer, &cluster);
    if let Some(reason) = objection.or_else(|| mistrust(&shared, &peer, receiver.certificate())) {
        return refuse(reason);
    }
    let connection = Arc::new(Connection {
        id: ConnectionId(shared.next_connection.fetch_add(1, Ordering::Relaxed)),
        peer,
        version: sender.version(),
        sender,
        seed_wanted: Notify::new(),
        told: node_locks::Mutex::default(),
    });
    let membership = *shared.membership.lock();
    let welcome = Reply::Welcome {
        id: shared.config.id,
        run: shared.run,
        membership,
        zone: shared.config.zone.clone(),
    };
    let _ = connection.sender.send(&welcome);
    tracing::info!(peer = ?connection.peer, ?remote, "connected");
    if matches!(connection.peer, Peer::Instance { .. }) {
        shared.instances.lock().connected(&connection, shared.millis(Instant::now()));
        shared.topology_changed.notify_one();
    }
    let wanted = watch::Sender::new(None);
    let feeding = subscriptions(shared.clone(), connection.clone(), wanted.subscribe());
    let _feeding = AbortOnDropHandle::new(tokio::spawn(feeding));
    let _seeding = matches!(connection.peer, Peer::Archive { .. })
        .then(|| AbortOnDropHandle::new(tokio::spawn(seed::hand_over(shared.clone(), connection.clone()))));
    let end = tokio::select! {
        end = receive(&shared, &connection, first, &mut receiver, &wanted) => Some(end),
        () = shared.stop.cancelled() => None,
    };
    // What this node ends itself, the instance may not know of yet.
    let ended =
        matches!(end, Some(Ok(()) | Err(CarrierError::Broken { .. }))) && !connection.sender.was_cut();
    connection.sender.close();
    if matches!(connection.peer, Peer::Instance { .. }) {
        shared.instances.lock().disconnected(&connection, ended, shared.millis(Instant::now()));
        shared.topology_changed.notify_one();
    }
    match end {
        Some(Ok(())) | None => tracing::info!(peer = ?connection.peer, "disconnected"),
        Some(Err(error)) => tracing::info!(peer = ?connection.peer, error = %chain(&error), "disconnected"),
    }
}

fn objection(shared: &Shared, peer: &Peer, cluster: &str) -> Option<String> {
    if cluster != shared.config.cluster {
        return Some(format!(
            "this storage node belongs to cluster {}, not {cluster}",
            shared.config.cluster
        ));
    }
    match peer {
        Peer::Storage { id, .. } if *id == shared.config.id => {
            Some(format!("storage node {} exists twice", id.0))
        }
        Peer::Storage { id, .. } if id.0 as usize >= shared.config.peers.len() => {
            Some(format!("there is no storage node {} in a volume of {}", id.0, shared.config.peers.len()))
        }
        Peer::Storage { .. } | Peer::Instance { .. } | Peer::Archive { .. } => None,
    }
}

/// Why the certificate that somebody has shown is not one for what it says to be.
fn mistrust(shared: &Shared, peer: &Peer, shown: Option<CertificateDer<'_>>) -> Option<String> {
    let part = match peer {
        Peer::Storage { .. } => Part::Storage,
        Peer::Instance { .. } | Peer::Archive { .. } => Part::Instance,
    };
    shared.config.certificates.as_ref()?.objection(shown, part)
}

/// A subscription's number, and what the subscriber has.
type Subscription = (u64, Vector);

async fn receive(
    shared: &Arc<Shared>,
    connection: &Arc<Connection>,
    mut requests: Vec<Request>,
    receiver: &mut crate::carrier::Receiver<Request>,
    wanted: &watch::Sender<Option<Subscription>>,
) -> Result<(), CarrierError> {
    loop {
        let mut rest = Vec::with_capacity(requests.len());
        for request in requests {
            rest.extend(answer(shared, connection, request, wanted));
        }
        if !rest.is_empty() {
            shared.inbox.push(Work::Requests { connection: connection.clone(), requests: rest });
            shared.inbox.room().await;
        }
        requests = match receiver.recv().await? {
            Some(requests) => requests,
            None => return Ok(()),
        };
    }
}

/// Answers what the network side can; gives back what the storage thread has to.
fn answer(
    shared: &Arc<Shared>,
    connection: &Arc<Connection>,
    request: Request,
    wanted: &watch::Sender<Option<Subscription>>,
) -> Option<Request> {
    match request {
        Request::Heartbeat { beat, role, epoch, applied, low, lag_us } => {
            let Peer::Instance { run, .. } = connection.peer else { return None };
            let standing = Standing { role, epoch, applied, low, lag_us };
            let now = shared.millis(Instant::now());
            let Heard { news, lease } =
                shared.instances.lock().known.heard(run, connection.id, standing, now);
            let _ = connection.sender.send(&Reply::Beat { beat, lease });
            if *shared.stage.lock() == Stage::Active {
                let _ = connection.sender.send(&Reply::Purging);
            }
            if news {
                shared.topology_changed.notify_one();
            }
        }
        Request::Applied(applied) => {
            let Peer::Instance { run, .. } = connection.peer else { return None };
            let others = shared.instances.lock().applied(connection, &applied);
            let news = Reply::Applied { run, applied };
            let mut news = Encoded::new(&news);
            for other in others {
                let _ = other.sender.send_encoded(other.version, &news.in_version(other.version));
            }
        }
        Request::Subscribe { number, from } => _ = wanted.send_replace(Some((number, from))),
        Request::Unsubscribe => _ = wanted.send_replace(None),
        Request::Read(read) => {
            if !shared.is_member() {
                refuse(connection, read.id, "the storage node is not a member of the volume");
            } else if !read.newest && !read.from.is_empty() && !read.from.covers(&shared.low.lock()) {
                refuse(connection, read.id, "the snapshot is older than what the storage node keeps");
            } else if shared.reads.read(connection.clone(), read, Instant::now()) {
                shared.rows_queue.hurry();
                shared.inbox.push(Work::Hurry);
            }
        }
        question @ (Request::Digest { .. } | Request::LiveDigest { .. }) => {
            // Whoever is not answered leaves this node out. What is not a member's counts for nothing.
            if shared.is_member() {
                let (own, connection) = (shared.clone(), connection.clone());
                shared.reads.offer(move |rows| compare::answer(&own, rows, &connection, &question));
            }
        }
        Request::Piece { record, total, from, bytes } => {
            take_piece(shared, connection, Piece { record, total, from, bytes });
        }
        Request::Forget(record) => shared.records.forget(record),
        Request::Pull { record, from } => {
            // Whoever is not answered asks another node.
            let (own, connection) = (shared.clone(), connection.clone());
            shared.reads.offer(move |_| read_piece(&own, &connection, record, from));
        }
        Request::Mark(id) => mark(shared, connection, id),
        Request::Seed(_) => connection.seed_wanted.notify_one(),
        Request::About { tier, reads } => {
            let Peer::Instance { run, .. } = connection.peer else { return None };
            if shared.instances.lock().known.about(run, connection.id, tier, reads) {
                shared.topology_changed.notify_one();
            }
        }
        Request::Join(..) if connection.version < WIRE_SINCE && *shared.stage.lock() != Stage::Inactive => {
            let _ = connection.sender.send(&Reply::Refused { reason: RELEASE_TOO_OLD.to_owned() });
        }
        Request::Hello { .. } => {}
        request => return Some(request),
    }
    None
}

/// Says where the rows are once they have everything that is acknowledged by now.
fn mark(shared: &Arc<Shared>, connection: &Arc<Connection>, id: u64) {
    shared.archive.lock().heard(Instant::now());
    let (own, connection) = (shared.clone(), connection.clone());
    shared.inbox.push(Work::Cut(Box::new(move |cut| {
        if cut.is_ok() {
            let at = own.applied.lock().clone();
            let _ = connection.sender.send(&Reply::Marked { id, at });
        }
    })));
}

/// Has a piece of a bulk record written, and says how much of it is here then.
fn take_piece(shared: &Shared, connection: &Arc<Connection>, piece: Piece) {
    let (record, connection) = (piece.record, connection.clone());
    let refusing = match shared.is_member() {
        true => shared.published.lock().refusing.clone(),
        false => Some("the storage node is not a member of the volume".to_owned()),
    };
    if let Some(reason) = refusing {
        let _ = connection.sender.send(&Reply::Unheld { record, reason });
        return;
    }
    let id = shared.config.id.0;
    let answer = move |written: Result<u64, RecordError>| {
        let reply = match written {
            Ok(upto) => Reply::Held { record, upto },
            // The node takes other transactions, and this one once others are decided.
            Err(error @ RecordError::Crowded { .. }) => {
                Reply::Refused { reason: format!("storage node {id}: {error}") }
            }
            Err(error) => {
                tracing::error!(error = %chain(&error), "a bulk record cannot be written");
                Reply::Unheld { record, reason: format!("storage node {id}: {}", chain(&error)) }
            }
        };
        let _ = connection.sender.send(&reply);
    };
    shared.records.push(piece, Box::new(answer));
}

/// Sends the decided history of the newest subscription, until the connection closes.
async fn subscriptions(
    shared: Arc<Shared>,
    connection: Arc<Connection>,
    mut wanted: watch::Receiver<Option<Subscription>>,
) {
    while wanted.changed().await.is_ok() {
        let Some((number, from)) = wanted.borrow_and_update().clone() else { continue };
        // Not `wanted` itself, which has to see the change in the next round.
        let mut newer = wanted.clone();
        let fed = tokio::select! {
            fed = feed(&shared, &connection, number, from) => fed,
            _ = newer.changed() => continue,
        };
        if let Err(error) = fed {
            tracing::warn!(peer = ?connection.peer, reason = %chain(&*error), "a subscriber is cut off");
            return connection.sender.cut();
        }
    }
}

type Failed = Box<dyn std::error::Error + Send + Sync>;

async fn feed(shared: &Shared, connection: &Connection, number: u64, at: Vector) -> Result<(), Failed> {
    connection.sender.send_bulk(&Reply::Subscribed { number })?;
    let mut changed = shared.feed.watch();
    let mut subscriber = Subscriber::new(at);
    let gathers = matches!(connection.peer, Peer::Archive { .. });
    if gathers {
        let mut archive = shared.archive.lock();
        archive.sent = subscriber.at().clone();
        archive.heard(Instant::now());
    }
    loop {
        if gathers {
            shared.archive.lock().sent = subscriber.at().clone();
        }
        let next = subscriber.next(&changed.borrow_and_update());
        match next {
            Next::Chunk(chunk) if gathers => {
                connection.sender.ready().await?;
                let gathered = subscriber.gathered(&chunk, &changed.borrow(), ARCHIVE_MESSAGE_BYTES);
                connection.sender.send_bulk(&gathered)?;
            }
            Next::Chunk(chunk) => {
                connection.sender.ready().await?;
                let version = connection.version;
                connection.sender.send_encoded_bulk(version, chunk.encoded(subscriber.at(), version))?;
                subscriber.sent(&chunk);
            }
            Next::Reset(at) => connection.sender.send_bulk(&Reply::FeedReset { at })?,
            Next::Stored(from) => match stored(shared, from).await? {
                Some((items, to)) => {
                    connection.sender.ready().await?;
                    let low = shared.low.lock().clone();
                    connection.sender.send_bulk(&Reply::Feed { items, low })?;
                    subscriber.stored(&to);
                }
                None => subscriber.gone(),
            },
            Next::Wait => {
                if changed.changed().await.is_err() {
                    return Ok(());
                }
                if gathers {
                    tokio::time::sleep(ARCHIVE_GATHERS).await;
                }
            }
        }
    }
}

/// A piece of the history that is stored.
async fn stored(shared: &Shared, from: Vector) -> Result<Option<Backlog>, Failed> {
    let read = move |rows: &RowsHandle| rows.read_patiently(|store| store.backlog(&from, BACKLOG_BYTES));
    match shared.reads.ask(read).await.ok_or("the node is stopping")?? {
        Some((items, _)) if items.is_empty() => Err("the stored history has a gap".into()),
        piece => Ok(piece),
    }
}

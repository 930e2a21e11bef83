//! What the threads and tasks of one storage node share.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use node_core::coordinator::Millis;
use node_core::feed::txn_bytes;
use node_core::ids::{Epoch, RecordId, RunId, Seat, Seq, StorageId, Vector};
use node_core::purge::Stage;
use node_core::wire::{Membership, Reply, Request, SeatInfo};
use node_locks::{Condvar, Mutex};
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

use crate::accept_log::Segment;
use crate::applier::RowsQueue;
use crate::carrier::Sender;
use crate::config::StorageConfig;
use crate::connection::Connection;
use crate::disk;
use crate::feed::Feed;
use crate::instances::Registry;
use crate::node::random;
use crate::reads::Reads;
use crate::records::Records;
use crate::rows::{Aside, RowWriter};
use crate::scrub::Scrub;
use crate::server::CONNECTIONS_MAX;
use crate::status::{Counters, StorageStatus};

/// Requests that may wait for the storage thread before connections are read no further.
const INBOX_REQUESTS_MAX: usize = 20_000;
/// And how many bytes of records in them, about.
const INBOX_BYTES_MAX: usize = 64 << 20;

/// For so long after the archive was last heard of, history that it has not received is kept up to the usual limit.
const ARCHIVE_AWAITED: Duration = Duration::from_secs(24 * 3600);

/// How far the archive has come with the history of this node.
#[derive(Default)]
pub(crate) struct ArchiveProgress {
    /// Sent, though perhaps to a process that is stuck.
    pub(crate) sent: Vector,
    /// What had been sent when the archive last asked for something, and when that was.
    heard: Option<(Vector, Instant)>,
}

impl ArchiveProgress {
    pub(crate) fn heard(&mut self, now: Instant) {
        self.heard = Some((self.sent.clone(), now));
    }
    pub(crate) fn received(&self, now: Instant) -> Option<Vector> {
        self.heard.as_ref().filter(|(_, at)| now < *at + ARCHIVE_AWAITED).map(|(sent, _)| sent.clone())
    }
}

/// Something for the storage thread.
pub(crate) enum Work {
    /// Requests of a connection, in order.
    Requests { connection: Arc<Connection>, requests: Vec<Request> },
    /// What another storage node answered.
    Replies { peer: StorageId, replies: Vec<Reply> },
    /// The connection to another storage node is gone.
    PeerDown(StorageId),
    /// A read waits for rows.
    Hurry,
    /// So much of a bulk record that was asked of a peer is here now.
    Pulled { record: RecordId, upto: u64 },
    /// All rows of a disk that joins are durable.
    Copied,
    /// Which segments of the accept log matter now?
    LogSegments(oneshot::Sender<Vec<Segment>>),
    /// A segment of the accept log is damaged. The answer: whether it was part of the log, and is replaced.
    LogDamaged { generation: u64, answer: oneshot::Sender<bool> },
    /// Somebody waits until the rows include everything that has been acknowledged by now; or hears why that takes too long.
    Cut(CutAnswer),
}

/// What is to be done then, in no time.
pub(crate) type CutAnswer = Box<dyn FnOnce(Result<(), String>) + Send>;

impl Work {
    /// How many requests it counts as, and how many bytes of records they bring, about.
    fn size(&self) -> (usize, usize) {
        match self {
            Work::Requests { requests, .. } => (requests.len(), requests.iter().map(request_bytes).sum()),
            Work::Replies { replies, .. } => (replies.len(), replies.iter().map(reply_bytes).sum()),
            _ => (1, 0),
        }
    }
}

fn reply_bytes(reply: &Reply) -> usize {
    match reply {
        Reply::Fetched { bodies, .. } => bodies.iter().map(|txn| txn_bytes(txn)).sum(),
        _ => 0,
    }
}

fn request_bytes(request: &Request) -> usize {
    match request {
        Request::Propose(txn) => txn_bytes(txn),
        Request::Accept { body: Some(txn), .. }
        | Request::Prepare { body: Some(txn), .. }
        | Request::Decide { body: Some(txn), .. } => txn_bytes(txn),
        Request::Activate(closing) | Request::Activated(closing) => {
            closing.bodies.iter().map(|txn| txn_bytes(txn)).sum()
        }
        _ => 0,
    }
}

#[derive(Default)]
struct Waiting {
    work: VecDeque<Work>,
    requests: usize,
    bytes: usize,
    stopped: bool,
}

impl Waiting {
    fn full(&self) -> bool {
        self.requests >= INBOX_REQUESTS_MAX || self.bytes >= INBOX_BYTES_MAX
    }
}

/// The storage thread's queue.
#[derive(Default)]
pub(crate) struct Inbox {
    waiting: Mutex<Waiting>,
    arrived: Condvar,
    room: Notify,
}

impl Inbox {
    pub(crate) fn push(&self, work: Work) {
        let (requests, bytes) = work.size();
        let was_empty = {
            let mut waiting = self.waiting.lock();
            waiting.requests += requests;
            waiting.bytes += bytes;
            waiting.work.push_back(work);
            waiting.work.len() == 1
        };
        if was_empty {
            self.arrived.notify_one();
        }
    }
    /// Waits until the queue may grow.
    pub(crate) async fn room(&self) {
        loop {
            let room = self.room.notified();
            tokio::pin!(room);
            room.as_mut().enable();
            if !self.waiting.lock().full() {
                return;
            }
            room.await;
        }
    }
    /// Everything queued; waits for something until `deadline`. `None` once stopped and empty.
    pub(crate) fn take(&self, deadline: Option<Instant>) -> Option<VecDeque<Work>> {
        let mut waiting = self.waiting.lock();
        while waiting.work.is_empty() {
            if waiting.stopped {
                return None;
            }
            let late;
            (waiting, late) = match deadline {
                None => (self.arrived.wait(waiting), false),
                Some(deadline) => self.arrived.wait_until(waiting, deadline),
            };
            if late {
                break;
            }
        }
        let full = waiting.full();
        waiting.requests = 0;
        waiting.bytes = 0;
        let work = std::mem::take(&mut waiting.work);
        drop(waiting);
        if full {
            self.room.notify_waiters();
        }
        Some(work)
    }
    pub(crate) fn stop(&self) {
        self.waiting.lock().stopped = true;
        self.arrived.notify_one();
    }
    pub(crate) fn len(&self) -> usize {
        self.waiting.lock().requests
    }
}

/// What the storage thread tells the others about the acceptor, a moment late.
#[derive(Clone, Default)]
pub(crate) struct Published {
    pub(crate) settled: Vec<(Seat, Epoch, Seq)>,
    pub(crate) undecided: usize,
    pub(crate) log_bytes: u64,
    pub(crate) refusing: Option<String>,
    /// How many disks came before this one.
    pub(crate) generation: u64,
}

/// What the threads and tasks of one storage node share.
pub(crate) struct Shared {
    pub(crate) config: StorageConfig,
    pub(crate) run: RunId,
    /// The clock of the state machines begins here: when this process took its disk.
    started: Instant,
    pub(crate) inbox: Inbox,
    pub(crate) membership: Mutex<Membership>,
    /// Wakes the tasks that ask peers, when this node's membership has changed.
    pub(crate) membership_changed: tokio::sync::watch::Sender<()>,
    pub(crate) instances: Mutex<Registry>,
    pub(crate) seats: Mutex<Vec<SeatInfo>>,
    /// Seats or instances changed.
    pub(crate) topology_changed: Notify,
    pub(crate) feed: Feed,
    pub(crate) reads: Reads,
    pub(crate) records: Arc<Records>,
    pub(crate) rows_queue: RowsQueue,
    /// What the rows do not take.
    pub(crate) aside: Aside,
    /// Why the rows cannot be written at present.
    pub(crate) rows_stuck: Mutex<Option<String>>,
    /// Why the rows have to be rebuilt: the node stops.
    pub(crate) damage: Mutex<Option<String>>,
    pub(crate) scrub: Scrub,
    /// What the rows include.
    pub(crate) applied: Mutex<Vector>,
    /// What they include durably.
    pub(crate) durable: Mutex<Vector>,
    /// The oldest snapshot anybody reads.
    pub(crate) low: Mutex<Vector>,
    /// The durable stage of the rows.
    pub(crate) stage: Mutex<Stage>,
    /// [`node_core::keeper::Keeper::history_delivered`].
    pub(crate) delivered: Mutex<Vector>,
    pub(crate) archive: Mutex<ArchiveProgress>,
    /// Connections to the other storage nodes, by number.
    pub(crate) peers: Vec<Mutex<Option<Sender<Request>>>>,
    pub(crate) published: Mutex<Published>,
    pub(crate) counters: Counters<AtomicU64>,
    /// Connections that may be served beside those that are.
    pub(crate) connections: Semaphore,
    pub(crate) next_connection: AtomicU64,
    /// Held by who sends an archive a seed.
    pub(crate) handing_over: tokio::sync::Mutex<()>,
    pub(crate) stop: CancellationToken,
}

impl Shared {
    pub(crate) fn new(
        config: StorageConfig,
        started: Instant,
        membership: Membership,
        rows: &RowWriter,
        records: Arc<Records>,
        stop: CancellationToken,
    ) -> Shared {
        let (applied, durable) = (rows.applied().clone(), rows.durable().clone());
        let reads = Reads::default();
        reads.set_applied(&applied);
        let opened = started.elapsed().as_millis();
        Shared {
            run: RunId(random()),
            started,
            inbox: Inbox::default(),
            membership: Mutex::new(membership),
            membership_changed: tokio::sync::watch::Sender::new(()),
            instances: Mutex::new(Registry::new(Millis::try_from(opened).unwrap_or(Millis::MAX))),
            seats: Mutex::new(Vec::new()),
            topology_changed: Notify::new(),
            feed: Feed::new(applied.clone()),
            reads,
            records,
            rows_queue: RowsQueue::default(),
            aside: rows.aside(),
            rows_stuck: Mutex::new(None),
            damage: Mutex::new(None),
            scrub: Scrub::default(),
            applied: Mutex::new(applied),
            durable: Mutex::new(durable),
            low: Mutex::new(Vector::new()),
            stage: Mutex::new(rows.stage()),
            delivered: Mutex::default(),
            archive: Mutex::default(),
            peers: config.peers.iter().map(|_| Mutex::new(None)).collect(),
            published: Mutex::new(Published::default()),
            counters: Counters::default(),
            connections: Semaphore::new(CONNECTIONS_MAX),
            next_connection: AtomicU64::new(1),
            handing_over: tokio::sync::Mutex::default(),
            config,
            stop,
        }
    }
    /// True if this node votes and serves.
    pub(crate) fn is_member(&self) -> bool {
        matches!(*self.membership.lock(), Membership::Member(_))
    }
    pub(crate) fn status(&self) -> StorageStatus {
        let Published { undecided, log_bytes, refusing, generation, .. } = self.published.lock().clone();
        StorageStatus {
            id: self.config.id,
            membership: *self.membership.lock(),
            generation,
            refusing,
            ordered: self.feed.end(),
            applied: self.applied.lock().clone(),
            seats: self.seats.lock().clone(),
            instances: self.instances.lock().known.infos(self.millis(Instant::now())),
            undecided,
            requests_queued: self.inbox.len(),
            rows_queued: self.rows_queue.len(),
            rows_waiting: self.rows_stuck.lock().is_some(),
            purging: *self.stage.lock() == Stage::Active,
            set_aside: self.aside.list().iter().map(ToString::to_string).collect(),
            log_bytes,
            record_bytes: self.records.bytes(),
            peers_connected: self.peers.iter().filter(|peer| peer.lock().is_some()).count(),
            scrub: self.scrub.status(),
            counters: self.counters.now(),
        }
    }
    /// Why this node takes no proposals while its disk is full, for a person.
    pub(crate) fn describe_full(&self) -> String {
        let dir = self.config.data_dir.display();
        let free = match disk::space(&self.config.data_dir) {
            Ok(space) => format!("{} of {} MiB are free", space.free >> 20, space.total >> 20),
            Err(error) => format!("its free space is unknown: {error}"),
        };
        format!(
            "storage node {}: its disk is full ({free} at {dir}): it reads and decides what was begun, and \
             takes writes again by itself once there is space; free some, drop or truncate a table, or enlarge the disk",
            self.config.id.0
        )
    }
    /// Notes why the rows cannot be written at present.
    pub(crate) fn set_rows_stuck(&self, reason: Option<String>) {
        self.rows_queue.set_stuck(reason.is_some());
        *self.rows_stuck.lock() = reason;
    }
    /// The time as the state machines count it.
    pub(crate) fn millis(&self, now: Instant) -> Millis {
        Millis::try_from(now.saturating_duration_since(self.started).as_millis()).unwrap_or(Millis::MAX)
    }
    /// When the state machines' clock is there.
    pub(crate) fn instant(&self, at: Millis) -> Instant {
        self.started + Duration::from_millis(at)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use node_core::ids::TxnId;
    use node_core::txn::{SharedTxn, Txn, Write};

    use super::*;

    fn body(bytes: usize) -> SharedTxn {
        let id = TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(1) };
        let write = Write { key: Bytes::from("k"), base: None, value: Some(vec![0; bytes].into()) };
        Arc::new(Txn { id, deps: Vector::new(), writes: vec![write], checks: vec![], bulk: None })
    }

    /// What peers answer counts as what is asked does.
    fn work(requests: usize, bytes: usize) -> Work {
        let mut replies = vec![Reply::Beat { beat: 1, lease: 0 }; requests - 1];
        replies.push(Reply::Fetched { id: 1, known: vec![], bodies: vec![body(bytes)] });
        Work::Replies { peer: StorageId(1), replies }
    }

    #[test]
    fn a_full_inbox_holds_connections_back_until_it_is_taken() {
        use futures::FutureExt;
        for (requests, bytes) in [(INBOX_REQUESTS_MAX, 1), (1, INBOX_BYTES_MAX)] {
            let inbox = Inbox::default();
            inbox.push(work(1, 1));
            assert!(inbox.room().now_or_never().is_some());
            inbox.push(work(requests, bytes));
            let mut room = Box::pin(inbox.room());
            assert!(room.as_mut().now_or_never().is_none(), "{requests} requests, {bytes} bytes");
            assert_eq!(inbox.take(None).map(|work| work.len()), Some(2));
            assert!(room.now_or_never().is_some(), "there is room again");
        }
        assert!(request_bytes(&Request::Propose(body(1000))) >= 1000);
    }
}

//! State shared by the threads and tasks of a storage node.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use node_core::coordinator::Millis;
use node_core::ids::{Epoch, Incarnation, Seq, VersionVector, WriterSlot};
use node_core::purge::PurgeStage;
use node_core::wire::{Membership, Request, WriterSlotInfo};
use node_locks::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::applier::ApplyQueue;
use crate::bulk_payloads::BulkPayloadStore;
use crate::config::StorageConfig;
use crate::disk;
use crate::disk_budget::DiskBudget;
use crate::feed::SharedChangeFeed;
use crate::inbox::Inbox;
use crate::instance_connections::InstanceConnections;
use crate::lock_service::LockService;
use crate::node::random_id;
use crate::reads::ReaderPool;
use crate::rows::{Quarantine, RowWriter};
use crate::scrub::ScrubState;
use crate::server::CONNECTIONS_MAX;
use crate::status::{Counters, StorageStatus};
use crate::topology::TopologyTimer;
use crate::transport::Sender;

/// For this long after the archive's last request, transaction records that it has not received are kept, up
/// to the normal retention limit.
const ARCHIVE_RETENTION_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// How much of this node's stream of decided transactions the archive has received.
#[derive(Default)]
pub(crate) struct ArchiveProgress {
    /// The version vector up to which transactions have been sent to the archive. A stuck archive may not
    /// have processed them.
    pub(crate) sent: VersionVector,
    /// The value of `sent` when the archive's last request arrived, and the time of that request.
    record_contact: Option<(VersionVector, Instant)>,
}

impl ArchiveProgress {
    pub(crate) fn record_contact(&mut self, now: Instant) {
        self.record_contact = Some((self.sent.clone(), now));
    }
    pub(crate) fn received(&self, now: Instant) -> Option<VersionVector> {
        self.record_contact
            .as_ref()
            .filter(|(_, at)| now < *at + ARCHIVE_RETENTION_TIMEOUT)
            .map(|(sent, _)| sent.clone())
    }
}

/// The acceptor state that the driver publishes to other threads, with a short delay.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct AcceptorStatus {
    pub(crate) settled: Vec<(WriterSlot, Epoch, Seq)>,
    pub(crate) undecided: usize,
    pub(crate) log_bytes: u64,
    pub(crate) refusing: Option<String>,
    /// The disk generation: the number of earlier disks with this node's ID.
    pub(crate) generation: u64,
}

/// State shared by the threads and tasks of a storage node.
pub(crate) struct StorageContext {
    pub(crate) config: StorageConfig,
    pub(crate) incarnation: Incarnation,
    /// When this process locked its data directory. The state machines measure time from here.
    started: Instant,
    pub(crate) inbox: Inbox,
    pub(crate) membership: Mutex<Membership>,
    /// Wakes the peer tasks when this node's membership changes.
    pub(crate) membership_changed: tokio::sync::watch::Sender<()>,
    /// Notified when this node starts or stops refusing proposals, when a peer connects or disconnects, and
    /// after each check of the topology.
    pub(crate) status_changed: Notify,
    pub(crate) instances: Mutex<InstanceConnections>,
    pub(crate) writer_slots: Mutex<Vec<WriterSlotInfo>>,
    /// Notified when the writer slots or the connected instances change.
    pub(crate) topology_changed: Notify,
    pub(crate) topology_timer: TopologyTimer,
    pub(crate) feed: SharedChangeFeed,
    pub(crate) reads: ReaderPool,
    pub(crate) bulk_payloads: Arc<BulkPayloadStore>,
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) apply_queue: ApplyQueue,
    /// Committed writes that the row store could not store.
    pub(crate) quarantine: Quarantine,
    /// Why the row store is currently unwritable, if it is.
    pub(crate) stall_reason: Mutex<Option<String>>,
    /// Why the row store must be rebuilt. If this is set, the node is stopping.
    pub(crate) damage: Mutex<Option<String>>,
    pub(crate) scrub: ScrubState,
    /// The version vector of the transactions applied to the row store.
    pub(crate) applied: Mutex<VersionVector>,
    /// The version vector of the transactions that are durable in the row store.
    pub(crate) durable: Mutex<VersionVector>,
    /// The low-water mark: the oldest snapshot that any instance reads.
    pub(crate) low: Mutex<VersionVector>,
    /// How far tombstone purging has been enabled, as durably recorded in the row store.
    pub(crate) purge_stage: Mutex<PurgeStage>,
    /// The version vector up to which decided transactions have been delivered to all peers and the archive.
    pub(crate) delivered: Mutex<VersionVector>,
    pub(crate) archive: Mutex<ArchiveProgress>,
    /// Connections to the other storage nodes, by number.
    pub(crate) peers: Vec<Mutex<Option<Sender<Request>>>>,
    pub(crate) published: Mutex<AcceptorStatus>,
    pub(crate) counters: Counters<AtomicU64>,
    /// One permit for each further connection that may be accepted.
    pub(crate) connections: Semaphore,
    pub(crate) next_connection: AtomicU64,
    pub(crate) lock_service: LockService,
    /// Held while a base backup is being sent to an archive.
    pub(crate) backup_transfer_lock: tokio::sync::Mutex<()>,
    pub(crate) stop: CancellationToken,
}

impl StorageContext {
    pub(crate) fn new(
        config: StorageConfig,
        started: Instant,
        membership: Membership,
        rows: &RowWriter,
        bulk_payloads: Arc<BulkPayloadStore>,
        topology_timer: TopologyTimer,
        stop: CancellationToken,
    ) -> StorageContext {
        let (applied, durable) = (rows.applied().clone(), rows.durable().clone());
        let reads = ReaderPool::default();
        reads.set_applied(&applied);
        let opened = started.elapsed().as_millis();
        StorageContext {
            incarnation: Incarnation(random_id()),
            started,
            inbox: Inbox::default(),
            membership: Mutex::new(membership),
            membership_changed: tokio::sync::watch::Sender::new(()),
            status_changed: Notify::new(),
            instances: Mutex::new(InstanceConnections::new(Millis::try_from(opened).unwrap_or(Millis::MAX))),
            writer_slots: Mutex::new(Vec::new()),
            topology_changed: Notify::new(),
            topology_timer,
            feed: SharedChangeFeed::new(applied.clone()),
            reads,
            bulk_payloads,
            budget: rows.budget(),
            apply_queue: ApplyQueue::default(),
            quarantine: rows.quarantine(),
            stall_reason: Mutex::new(None),
            damage: Mutex::new(None),
            scrub: ScrubState::default(),
            applied: Mutex::new(applied),
            durable: Mutex::new(durable),
            low: Mutex::new(VersionVector::new()),
            lock_service: LockService::default(),
            purge_stage: Mutex::new(rows.purge_stage()),
            delivered: Mutex::default(),
            archive: Mutex::default(),
            peers: config.peers.iter().map(|_| Mutex::new(None)).collect(),
            published: Mutex::new(AcceptorStatus::default()),
            counters: Counters::default(),
            connections: Semaphore::new(CONNECTIONS_MAX),
            next_connection: AtomicU64::new(1),
            backup_transfer_lock: tokio::sync::Mutex::default(),
            config,
            stop,
        }
    }
    /// Returns whether this node is a member of the volume, and so votes and serves reads.
    pub(crate) fn is_member(&self) -> bool {
        matches!(*self.membership.lock(), Membership::Member(_))
    }
    pub(crate) fn status(&self) -> StorageStatus {
        let AcceptorStatus { undecided, log_bytes, refusing, generation, .. } = self.published.lock().clone();
        StorageStatus {
            id: self.config.id,
            membership: *self.membership.lock(),
            generation,
            refusing,
            ordered: self.feed.end(),
            applied: self.applied.lock().clone(),
            writer_slots: self.writer_slots.lock().clone(),
            instances: self.instances.lock().registry.instance_infos(self.to_millis(Instant::now())),
            undecided,
            requests_queued: self.inbox.len(),
            rows_queued: self.apply_queue.len(),
            rows_waiting: self.stall_reason.lock().is_some(),
            purging: *self.purge_stage.lock() == PurgeStage::Active,
            quarantined: self.quarantine.list().iter().map(ToString::to_string).collect(),
            log_bytes,
            bulk_payload_bytes: self.bulk_payloads.disk_bytes(),
            peers_connected: self.peers.iter().filter(|peer| peer.lock().is_some()).count(),
            scrub: self.scrub.status(),
            counters: self.counters.now(),
        }
    }
    /// Returns the message that explains why a node with a full disk rejects proposals.
    pub(crate) fn disk_full_message(&self) -> String {
        let dir = self.config.data_dir.display();
        let free = match disk::space(&self.config.data_dir) {
            Ok(space) => format!("{} of {} MiB are free", space.free >> 20, space.total >> 20),
            Err(error) => format!("its free space is unknown: {error}"),
        };
        format!(
            "storage node {}: its disk is full ({free} at {dir}). The node still serves reads and finishes in-flight commits, and accepts writes again automatically once there is space; free some space, drop or truncate a table, or enlarge the disk",
            self.config.id.0
        )
    }
    /// Records why the row store is unwritable, or clears the reason.
    pub(crate) fn set_stall_reason(&self, reason: Option<String>) {
        self.apply_queue.set_stalled(reason.is_some());
        *self.stall_reason.lock() = reason;
    }
    /// Converts an instant to the state machines' clock.
    pub(crate) fn to_millis(&self, now: Instant) -> Millis {
        Millis::try_from(now.saturating_duration_since(self.started).as_millis()).unwrap_or(Millis::MAX)
    }
    /// Converts a time on the state machines' clock to an instant.
    pub(crate) fn to_instant(&self, at: Millis) -> Instant {
        self.started + Duration::from_millis(at)
    }
}

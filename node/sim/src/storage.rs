//! Simulates a storage node. It runs the production state machines of `node-core` over a simulated disk and
//! network.
//!
//! The node takes all queued requests as one batch, passes them to the storage state machine, and performs
//! the resulting actions. A log write takes time, and the rows are updated later. Heartbeats, subscriptions
//! and row reads are handled outside the batches.

mod actions;
mod connections;
mod lock_server;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use node_core::acceptor::{Acceptor, AcceptorAction, AcceptorCheckpoint, AcceptorRowReader, LogRecord};
use node_core::connected_instances::ConnectedInstances;
use node_core::coordinator::Millis;
use node_core::feed::{ChangeFeedBuffer, ChangeFeedSubscriber};
use node_core::ids::{BulkPayloadId, ConnectionId, Incarnation, Key, KeyVersion, StorageId, VersionVector};
use node_core::membership::{self, DiskGeneration, DiskGenerations};
use node_core::quorum::Quorum;
use node_core::readmission;
use node_core::state_machine::{
    self, DiskIdentity as DiskState, DiskSpaceState, StorageAction, StorageBatchContext, StorageLimits,
    StorageStateMachine,
};
use node_core::txn::SharedTxn;
use node_core::wire::{
    BlockRequest, ChangeFeedItem, Membership, Reply, Request, Wire, WireReader, WriterSlotSet,
};

use crate::bulk_payloads::SimBulkPayloadStore;
use crate::checkpoints::SimBaseBackup;
use crate::context::SimContext;
use crate::disk::{LogContents, SimDisk};
use crate::faults::SimBug;
use crate::net::{IncarnationId, MS, Micros, ProcessId, SimEvent};
use crate::rows::SimRowStore;

/// A number of retained transaction records that no simulation reaches.
pub(crate) const AMPLE_HISTORY: usize = 100_000;

/// The storage node's limits. They are smaller than in production, so that simulations reach them and copying
/// all rows to a new disk takes several requests.
const LIMITS: StorageLimits = StorageLimits {
    undecided_max: 16,
    ahead_max: 16,
    ahead_large_max: 2,
    lazy_bytes_max: 4_000,
    stuck_bytes_max: 16_000,
    join: readmission::ReadmissionLimits {
        response_timeout_ms: 1_000,
        settle_timeout_ms: 5_000,
        block_bytes: 200,
    },
};
/// How long a storage node still lists an instance that has disconnected. It is shorter than in production,
/// so that it expires within a simulation.
const DEPARTED_MS: Millis = 1_500;
const TICK_INTERVAL: Micros = 50 * MS;
/// Percentage of ticks in which tombstones are purged from the row store.
const PURGE_PERCENT: u64 = 10;
const STATUS_INTERVAL: Micros = 200 * MS;
/// How often a node checks whether its disk is full.
const DISK_CHECK_INTERVAL: Micros = 500 * MS;

/// The view of the row store that the acceptor uses to vote on transactions.
struct AcceptorRowStoreView<'a> {
    rows: &'a SimRowStore,
    records: &'a SimBulkPayloadStore,
}

impl AcceptorRowReader for AcceptorRowStoreView<'_> {
    fn latest_version(&mut self, key: &Key, known: &VersionVector) -> Option<KeyVersion> {
        self.rows.latest(key).filter(|ver| !known.sees(ver.txn))
    }
    fn payload_bytes_stored(&mut self, record: BulkPayloadId) -> u64 {
        self.records.stored_bytes(record)
    }
    fn is_payload_storable(&mut self, record: BulkPayloadId) -> bool {
        self.records.is_storable(record)
    }
    fn applied_since(&mut self, known: &VersionVector) -> Option<Vec<SharedTxn>> {
        self.rows.txns_since(known)
    }
    fn purge_horizon(&mut self) -> VersionVector {
        self.rows.purged().clone()
    }
    fn load_large_txn(&mut self, txn: &SharedTxn) -> Option<SharedTxn> {
        self.records.with_payload(txn)
    }
}

/// The parts of the node that the storage state machine can access.
struct StateMachineHost<'a> {
    latest: AcceptorRowStoreView<'a>,
    instances: &'a mut ConnectedInstances,
}

impl state_machine::StorageNodeAccess for StateMachineHost<'_> {
    fn rows(&mut self) -> &mut dyn AcceptorRowReader {
        &mut self.latest
    }
    fn with_instances(&mut self, act: &mut dyn FnMut(&mut ConnectedInstances)) {
        act(self.instances);
    }
}

/// A task queued for the driver.
enum StorageTask {
    Request { from: ConnectionId, request: Request },
    PeerReply { peer: usize, disk_generations: DiskGenerations, reply: Reply },
    PeerDown(usize),
    Hurry,
    Pulled { record: BulkPayloadId, upto: u64 },
    Checkpoint(u64),
}

struct DeferredBlockRead {
    from: ConnectionId,
    request: BlockRequest,
    until: Micros,
}

/// The state of a running storage node, which is lost in a crash.
pub(crate) struct VolatileNodeState {
    pub(crate) state_machine: StorageStateMachine,
    instances: ConnectedInstances,
    actions: Vec<StorageAction>,
    inbox: VecDeque<StorageTask>,
    /// A log write is in progress.
    writing: bool,
    /// Time at which the node next processes its queued tasks, if that is scheduled.
    next_batch_at: Option<Micros>,
    /// The disk generations (counters of each node's disk replacements) that the node currently attaches to
    /// its replies.
    disk_generations: DiskGenerations,
    /// The disk generations (counters of each node's disk replacements) that each peer has reported.
    peer_generations: Vec<DiskGenerations>,
    disk_full: bool,
    disk_checked: Micros,
    /// Whether the rows copied from another node to a new disk have become durable.
    copied: bool,
    rows_queue: VecDeque<ChangeFeedItem>,
    /// The queued rows must be made durable once they are applied.
    flush: bool,
    apply_scheduled: bool,
    feed: ChangeFeedBuffer,
    subscribers: BTreeMap<ConnectionId, ChangeFeedSubscriber>,
    /// For each connection, the writers that send their commits directly to its instance.
    direct_writers: BTreeMap<ConnectionId, WriterSlotSet>,
    reads: Vec<DeferredBlockRead>,
    low: VersionVector,
    status_at: Micros,
    /// For each checkpoint request, the commits that had been acknowledged to clients at that time.
    pub(crate) requested_checkpoints: Vec<VersionVector>,
    /// The position of each completed checkpoint, by request number.
    pub(crate) completed_checkpoints: BTreeMap<u64, VersionVector>,
}

/// A simulated storage node: its durable state, and its volatile state while it runs.
pub(crate) struct SimStorageNode {
    pub(crate) index: usize,
    pub(crate) incarnation: u64,
    quorum: Quorum,
    pub(crate) disk: SimDisk,
    pub(crate) records: SimBulkPayloadStore,
    pub(crate) rows: SimRowStore,
    pub(crate) membership: Membership,
    /// The disk's generation, which increases when the disk is replaced. Like the node's membership, it
    /// survives crashes.
    generation: DiskGeneration,
    pub(crate) live: Option<VolatileNodeState>,
    /// The base backup from which the disk is initialized at each start, until the storage nodes have formed
    /// the volume.
    pub(crate) base_backup: Option<SimBaseBackup>,
    pub(crate) feed_bytes: usize,
    locks: lock_server::SimLockServer,
}

impl SimStorageNode {
    /// Creates a stopped node with an empty disk.
    pub(crate) fn new(index: usize, quorum: Quorum, context: &mut SimContext) -> SimStorageNode {
        let random = &mut context.random;
        let segment_batches = random.between(4, 200) as usize;
        let retained = if random.chance(30) { random.between(20, 60) as usize } else { AMPLE_HISTORY };
        SimStorageNode {
            index,
            incarnation: 0,
            quorum,
            disk: SimDisk::new(segment_batches),
            records: SimBulkPayloadStore::default(),
            rows: SimRowStore::new(retained),
            membership: Membership::Empty,
            generation: DiskGeneration::default(),
            live: None,
            base_backup: None,
            locks: lock_server::SimLockServer::default(),
            feed_bytes: random.between(1, 16) as usize * 1_000,
        }
    }
    pub(crate) fn incarnation_id(&self) -> IncarnationId {
        IncarnationId { process: ProcessId::Node(self.index), incarnation: self.incarnation }
    }
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.membership, Membership::Member(_))
    }
    /// Returns the acceptor if the node is running.
    pub(crate) fn acceptor(&self) -> Option<&Acceptor> {
        self.live.as_ref().map(|live| live.state_machine.acceptor())
    }
    fn has_lost_promises(&self) -> bool {
        matches!(self.membership, Membership::Lost(_))
    }

    /// Recovers from the disk and starts the node.
    pub(crate) fn start(&mut self, context: &mut SimContext) {
        self.incarnation += 1;
        context.choose_wire_version(ProcessId::Node(self.index));
        let mut acceptor = Acceptor::new(self.quorum);
        let first = matches!(self.membership, Membership::Empty | Membership::Forming(_));
        match self.base_backup.clone() {
            Some(seed) if first => self.bootstrap_from(&seed, &mut acceptor),
            _ => self.base_backup = None,
        }
        let applied_before = self.rows.applied().clone();
        let forgetful = context.injected_bug == SimBug::PromiseLostWithDisk;
        let opened = self.disk.open();
        if !self.has_lost_promises() {
            match opened {
                LogContents::Records(records) => self.replay(records, &mut acceptor),
                LogContents::Empty if first || forgetful => {}
                LogContents::Empty | LogContents::Damaged => {
                    self.mark_lost("the accept log is missing or damaged", context)
                }
            }
        }
        if self.is_member()
            && let Some(reason) = state_machine::detect_lost_state(
                storage_id(self.index),
                self.generation,
                &acceptor,
                &applied_before,
            )
        {
            self.mark_lost(&reason, context);
        }
        if self.has_lost_promises() {
            acceptor = Acceptor::new(self.quorum);
        }
        self.rows.persist();
        acceptor.on_rows_applied(self.rows.applied());
        let ordered = acceptor.ordering().ordered().clone();
        context.oracle.record_node_start(self.index, &ordered);
        let name = context.random.next_u64();
        let segment =
            if self.has_lost_promises() { None } else { self.begin_log_segment(&acceptor, context) };
        let disk = DiskState {
            id: storage_id(self.index),
            incarnation: Incarnation(1 << 40 | (self.index as u64) << 20 | self.incarnation),
            random_id: name,
            membership: self.membership,
            generation: self.generation,
            damage: None,
            segment,
        };
        let state_machine = StorageStateMachine::new(disk, acceptor, LIMITS);
        let now = context.now / MS;
        let mut instances = ConnectedInstances::new(now, now, DEPARTED_MS);
        instances.set_writer_epoch(state_machine.writer_epoch());
        self.live = Some(VolatileNodeState {
            disk_generations: state_machine.acceptor().generations(),
            state_machine,
            instances,
            actions: Vec::new(),
            inbox: VecDeque::new(),
            writing: false,
            next_batch_at: None,
            peer_generations: vec![DiskGenerations::default(); self.quorum.nodes()],
            disk_full: false,
            disk_checked: 0,
            copied: false,
            rows_queue: VecDeque::new(),
            flush: false,
            apply_scheduled: false,
            feed: ChangeFeedBuffer::new(ordered, self.feed_bytes),
            subscribers: BTreeMap::new(),
            direct_writers: BTreeMap::new(),
            reads: Vec::new(),
            low: VersionVector::new(),
            status_at: 0,
            requested_checkpoints: Vec::new(),
            completed_checkpoints: BTreeMap::new(),
        });
        context.log(|| {
            format!("node {} starts as incarnation {}: {:?}", self.index, self.incarnation, self.membership)
        });
        let incarnation_id = self.incarnation_id();
        context
            .net
            .schedule(context.now + TICK_INTERVAL, SimEvent::Node(incarnation_id, SimStorageNode::tick));
        self.schedule_next_batch(context);
    }

    /// Starts a new log segment with a checkpoint of the acceptor's state, before the restarted node serves
    /// requests. If the disk is full, the first successful write starts the segment instead.
    fn begin_log_segment(&mut self, acceptor: &Acceptor, context: &mut SimContext) -> Option<u64> {
        let checkpoint = acceptor.checkpoint_records().iter().map(Wire::to_bytes).collect();
        if self.disk.write(checkpoint, true, context.now, &mut context.random).is_some()
            && let Some(segment) = self.disk.complete_write()
        {
            self.disk.delete_segments_before(segment);
        }
        self.disk.newest_segment()
    }

    /// Marks the node as having lost its Paxos promises, so that it stops voting.
    ///
    /// The node later rejoins the volume with an empty disk; see `node_core::readmission`.
    pub(crate) fn mark_lost(&mut self, reason: &str, context: &mut SimContext) {
        self.membership = membership::lost(self.membership);
        self.disk.wipe();
        context.log(|| format!("node {} is lost: {reason}", self.index));
    }

    /// Initializes the disk from its base backup. This is repeated at each start until the storage nodes have
    /// formed the volume.
    fn bootstrap_from(&mut self, seed: &SimBaseBackup, acceptor: &mut Acceptor) {
        self.disk.wipe();
        self.rows.bootstrap_from(seed);
        let begin = LogRecord::Checkpoint(AcceptorCheckpoint::for_base_backup(&seed.at));
        acceptor.replay(
            begin,
            &mut AcceptorRowStoreView { rows: &self.rows, records: &self.records },
            &mut Vec::new(),
        );
    }

    fn replay(&mut self, records: Vec<Bytes>, acceptor: &mut Acceptor) {
        for (number, bytes) in records.into_iter().enumerate() {
            let record =
                LogRecord::get(&mut WireReader::new(bytes)).expect("the log contains only valid records");
            if let (0, LogRecord::Checkpoint(first)) = (number, &record) {
                let (has, needs) = (self.rows.applied(), &first.ordered);
                assert!(has.covers(needs), "the log begins at {needs}, and the rows end at {has}");
            }
            let mut actions = Vec::new();
            acceptor.replay(
                record,
                &mut AcceptorRowStoreView { rows: &self.rows, records: &self.records },
                &mut actions,
            );
            for action in actions {
                if let AcceptorAction::Feed(items) = action {
                    self.rows.apply(
                        self.records.attach_payloads(items, self.rows.applied()),
                        &VersionVector::new(),
                    );
                }
            }
        }
        // Verify that a checkpoint record restores the state it was made from.
        let mut restored = Acceptor::new(self.quorum);
        let checkpoint = acceptor.checkpoint();
        let bytes = LogRecord::Checkpoint(checkpoint.clone()).to_bytes();
        let record = LogRecord::get(&mut WireReader::new(bytes)).expect("the record was just encoded");
        restored.replay(
            record,
            &mut AcceptorRowStoreView { rows: &self.rows, records: &self.records },
            &mut Vec::new(),
        );
        assert_eq!(
            restored.checkpoint(),
            checkpoint,
            "a checkpoint record must restore the state it was made from"
        );
    }

    /// Crashes the process, or the whole host if `power` is set.
    pub(crate) fn crash(&mut self, power: bool, context: &mut SimContext) {
        if self.live.take().is_none() {
            return;
        }
        self.disk.crash(&mut context.random);
        self.records.crash();
        self.crash_lock_server(context);
        if power {
            self.rows.lose_power(&mut context.random);
        }
        context.log(|| format!("node {} crashes{}", self.index, if power { ": power" } else { "" }));
    }

    /// Replaces the node's disk with an empty one.
    pub(crate) fn lose_disk(&mut self, context: &mut SimContext) {
        self.crash(true, context);
        self.disk.wipe();
        self.records = SimBulkPayloadStore::default();
        self.rows.wipe();
        if context.injected_bug != SimBug::PromiseLostWithDisk {
            self.membership = Membership::Empty;
        }
        self.generation = DiskGeneration::default();
        self.base_backup = None;
        context.log(|| format!("node {} loses its disk", self.index));
    }

    // ---- the driver ----

    fn enqueue(&mut self, work: StorageTask, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        if live.inbox.is_empty() && !live.writing {
            context
                .net
                .schedule(context.now + 5, SimEvent::Node(incarnation_id, SimStorageNode::process_batch));
        }
        live.inbox.push_back(work);
    }

    /// Processes all queued tasks as one batch.
    pub(crate) fn process_batch(&mut self, context: &mut SimContext) {
        let now = context.now;
        let Some(live) = &mut self.live else { return };
        if live.writing {
            return;
        }
        if live.disk_checked + DISK_CHECK_INTERVAL <= now {
            (live.disk_checked, live.disk_full) = (now, now < self.disk.full_until);
        }
        let disk_error = live.disk_full.then(|| "the disk is full".to_owned());
        let (applied, durable) = (self.rows.applied(), self.rows.durable());
        live.state_machine.set_disk_space_state(DiskSpaceState {
            stage: self.rows.stage,
            archived: None,
            reserve_available: true,
        });
        live.state_machine.begin_batch(
            StorageBatchContext { now: now / MS, applied, durable, write_error: disk_error },
            &mut live.actions,
        );
        for work in std::mem::take(&mut live.inbox) {
            self.handle_task(work);
        }
        let copied = self.live.as_mut().is_some_and(|live| std::mem::take(&mut live.copied));
        self.with_state_machine(|state_machine, node, out| {
            if copied {
                state_machine.on_copy_durable(node, out);
            }
            state_machine.end_batch(node, out);
        });
        self.perform_actions(context);
        self.schedule_next_batch(context);
    }

    fn handle_task(&mut self, work: StorageTask) {
        match work {
            StorageTask::Request { from, request } => {
                self.with_state_machine(|state_machine, node, out| {
                    state_machine.handle_request(from, request, node, out)
                });
            }
            StorageTask::PeerReply { peer, disk_generations, reply } => {
                let Some(live) = &mut self.live else { return };
                let newest = live.peer_generations[peer].join(&disk_generations);
                // These replies do not come from the peer's driver, so it does not matter whether
                // their disk generations are outdated.
                let labelled = !matches!(
                    reply,
                    Reply::StatusIs { .. }
                        | Reply::PurgeStatus(_)
                        | Reply::Fetched { .. }
                        | Reply::Block(_)
                        | Reply::Blocks(_)
                        | Reply::Piece { .. }
                        | Reply::Unheld { .. }
                );
                if newest != disk_generations && labelled {
                    return; // Drop this outdated reply. A real connection delivers in order, so it would have arrived before the newer ones.
                }
                let changed = newest != std::mem::replace(&mut live.peer_generations[peer], newest);
                self.with_state_machine(|state_machine, node, out| {
                    if changed {
                        state_machine.handle_peer_reply(
                            storage_id(peer),
                            Reply::Generations(newest),
                            node,
                            out,
                        );
                    }
                    state_machine.handle_peer_reply(storage_id(peer), reply, node, out);
                });
            }
            StorageTask::PeerDown(peer) => self.with_state_machine(|state_machine, node, out| {
                state_machine.peer_down(storage_id(peer), node, out)
            }),
            StorageTask::Hurry => self.with_state_machine(|state_machine, _, _| state_machine.expedite_log()),
            StorageTask::Pulled { record, upto } => {
                self.with_state_machine(|state_machine, node, out| {
                    state_machine.on_fragment_stored(record, upto, node, out)
                });
            }
            StorageTask::Checkpoint(number) => {
                self.with_state_machine(|state_machine, _, _| state_machine.request_checkpoint(number))
            }
        }
    }

    /// Asks the driver for a checkpoint, a consistent copy of the rows.
    pub(crate) fn enqueue_checkpoint(&mut self, number: u64, context: &mut SimContext) {
        self.enqueue(StorageTask::Checkpoint(number), context);
    }

    fn with_state_machine(
        &mut self,
        act: impl FnOnce(
            &mut StorageStateMachine,
            &mut dyn state_machine::StorageNodeAccess,
            &mut Vec<StorageAction>,
        ),
    ) {
        let Some(live) = &mut self.live else { return };
        let latest = AcceptorRowStoreView { rows: &self.rows, records: &self.records };
        let mut node = StateMachineHost { latest, instances: &mut live.instances };
        act(&mut live.state_machine, &mut node, &mut live.actions);
    }

    /// Schedules the next run of the storage state machine, for work that is due even if no request arrives.
    fn schedule_next_batch(&mut self, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        let due = live.state_machine.next_deadline().map(|due| (due * MS).max(context.now + 1));
        if let Some(at) = due
            && live.next_batch_at.is_none_or(|planned| planned <= context.now || planned > at)
        {
            live.next_batch_at = Some(at);
            context.net.schedule(at, SimEvent::Node(incarnation_id, SimStorageNode::process_batch));
        }
    }

    /// Handles the completion of a log write.
    pub(crate) fn on_log_written(&mut self, context: &mut SimContext) {
        let Some(live) = &mut self.live else { return };
        live.writing = false;
        let segment = self.disk.complete_write();
        self.with_state_machine(|state_machine, node, out| {
            state_machine.on_log_written(Ok(segment), node, out)
        });
        self.perform_actions(context);
        let incarnation_id = self.incarnation_id();
        if self.live.as_ref().is_some_and(|live| !live.inbox.is_empty()) {
            context
                .net
                .schedule(context.now + 5, SimEvent::Node(incarnation_id, SimStorageNode::process_batch));
        }
        self.schedule_next_batch(context);
    }

    // ---- time ----

    /// Runs periodic housekeeping, every 50 ms.
    pub(crate) fn tick(&mut self, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        let now = context.now;
        let late: Vec<DeferredBlockRead> = live.reads.extract_if(.., |read| read.until <= now).collect();
        // Poll the peers on every tick until the storage nodes have formed the volume, because nothing else
        // can proceed before that.
        let forms = matches!(self.membership, Membership::Empty | Membership::Forming(_));
        let status = forms || now >= live.status_at;
        if status {
            live.status_at = now + STATUS_INTERVAL;
        }
        for read in late {
            self.reject_read(read.from, read.request.id, "the rows have not been applied yet", context);
        }
        self.broadcast_topology(context);
        // Send the commits that were held back from their own writers and are now due.
        self.send_feed_to_subscribers(context);
        self.purge(context);
        if status {
            self.request_peer_status(context);
        }
        context.net.schedule(now + TICK_INTERVAL, SimEvent::Node(incarnation_id, SimStorageNode::tick));
    }

    /// Occasionally purges the tombstones that no read snapshot needs, sooner than production does.
    fn purge(&mut self, context: &mut SimContext) {
        if let Some(live) = &self.live
            && self.is_member()
            && context.random.chance(PURGE_PERCENT)
        {
            context.oracle.counts.purged += self.rows.purge(&live.low, &mut context.random);
            context.oracle.purged.join(self.rows.purged());
        }
    }

    fn request_peer_status(&mut self, context: &mut SimContext) {
        let Some(live) = &self.live else { return };
        let settled = live.state_machine.acceptor().settled_positions();
        for peer in (0..self.quorum.nodes()).filter(|peer| *peer != self.index) {
            let request = Request::Status { membership: self.membership, settled: settled.clone() };
            self.send_to_peer(peer, request, context);
        }
    }

    pub(crate) fn peer_down(&mut self, peer: usize, context: &mut SimContext) {
        self.enqueue(StorageTask::PeerDown(peer), context);
    }
}

/// Returns the wire ID of a storage node.
pub(crate) fn storage_id(node: usize) -> StorageId {
    StorageId(u8::try_from(node).expect("a volume has at most six nodes"))
}

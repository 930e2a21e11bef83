//! The driver: passes all queued work to `node_core::state_machine` and performs the resulting actions. One
//! write to the accept log makes a whole batch durable. [`crate::inbox`] decides which thread runs a batch.

mod disk_space;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use node_core::acceptor::AcceptorRowReader;
use node_core::connected_instances::ConnectedInstances;
use node_core::ids::{BulkPayloadId, ConnectionId, Key, KeyVersion, StorageId, VersionVector};
use node_core::membership::{DiskGeneration, DiskGenerations};
use node_core::state_machine::{
    self, StorageAction, StorageBatchContext, StorageLogEvent, StorageStateMachine,
};
use node_core::txn::SharedTxn;
use node_core::wire::{ChangeFeedItem, Membership, Reply, Request, Vote, Wire, WireWriter};
use node_locks::Mutex;

use crate::accept_log::{AcceptLog, AcceptLogError};
use crate::admission::DiskAdmission;
use crate::applier::ApplyTask;
use crate::base_backup;
use crate::bulk_payloads::{BulkPayloadError, BulkPayloadStore, PayloadFragment};
use crate::connection::Connection;
use crate::damage;
use crate::inbox::{CheckpointCallback, CheckpointError, DriverInput};
use crate::membership::{self, MembershipError, NodeIdentity};
use crate::node_context::{AcceptorStatus, StorageContext};
use crate::readmission::CopyProgress;
use crate::reads::{error_chain, send_transaction_bodies};
use crate::rows::{RowStoreError, RowStoreHandle};
use crate::status::add_to_counter;

const PUBLISH_DELAY: Duration = Duration::from_millis(50);
/// Initial capacity for one batch's replies to a connection, which is enough for a few votes.
const REPLY_BYTES: usize = 512;

#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    #[error("the storage node cannot read or write its data files")]
    Rows(#[source] RowStoreError),
    #[error("failed to create a new write-ahead log")]
    Readmission(#[source] AcceptLogError),
    #[error("failed to write the storage node's cluster membership file")]
    Membership(#[source] MembershipError),
    /// The disk's contents are no longer usable. After a restart, the node rejoins the volume as a new disk
    /// and copies the data from its peers.
    #[error("{0}; restart this storage node, and it will copy the data from the other storage nodes")]
    RestartRequired(String),
}

/// The row store as the voting logic (the Paxos acceptor) reads it.
pub(crate) struct AcceptorRows {
    store: RowStoreHandle,
    bulk_payloads: Arc<BulkPayloadStore>,
    /// The first error in reading the row store. Votes cast after it must not be sent, because they may rest
    /// on missing data.
    first_error: Option<RowStoreError>,
}

impl AcceptorRows {
    pub(crate) fn new(store: RowStoreHandle, bulk_payloads: Arc<BulkPayloadStore>) -> AcceptorRows {
        AcceptorRows { store, bulk_payloads, first_error: None }
    }
    /// Returns and clears the first read error, if there was one.
    pub(crate) fn take_error(&mut self) -> Result<(), RowStoreError> {
        self.first_error.take().map_or(Ok(()), Err)
    }
    fn record_error<T>(&mut self, found: Result<Option<T>, RowStoreError>) -> Option<T> {
        found.unwrap_or_else(|error| {
            self.first_error.get_or_insert(error);
            None
        })
    }
}

impl AcceptorRowReader for AcceptorRows {
    fn latest_version(&mut self, key: &Key, known: &VersionVector) -> Option<KeyVersion> {
        let ver = self.store.read_when_open(|store| store.latest(key, known));
        self.record_error(ver)
    }
    fn payload_bytes_stored(&mut self, record: BulkPayloadId) -> u64 {
        self.bulk_payloads.stored_bytes(record)
    }
    fn is_payload_storable(&mut self, record: BulkPayloadId) -> bool {
        self.bulk_payloads.is_storable(record)
    }
    fn applied_since(&mut self, known: &VersionVector) -> Option<Vec<SharedTxn>> {
        // On error, the caller falls back to looking up each key, which reports the error.
        self.store.read_when_open(|store| Ok(store.committed_since(known))).ok().flatten()
    }
    fn records_since(&mut self, known: &VersionVector, bytes_max: u64) -> Option<Vec<SharedTxn>> {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let records = self.store.read_when_open(|store| store.records_since(known, bytes_max));
        self.record_error(records)
    }
    fn purge_horizon(&mut self) -> VersionVector {
        let horizon = self.store.read_when_open(|store| Ok(Some(store.horizon())));
        self.record_error(horizon).unwrap_or_default()
    }
    fn load_large_txn(&mut self, txn: &SharedTxn) -> Option<SharedTxn> {
        match self.bulk_payloads.load_transaction_keys(txn) {
            Err(BulkPayloadError::Missing { .. }) => None,
            // The transaction's data has a valid checksum, so it was already malformed when it was sent, and
            // this disk is not damaged.
            Err(BulkPayloadError::Decode { record, .. }) => {
                self.bulk_payloads.mark_invalid(record);
                Some(txn.clone())
            }
            whole => self.record_error(whole.map(Some).map_err(RowStoreError::BulkPayload)),
        }
    }
}

/// The state machine's access to the rest of the storage node.
struct NodeContext {
    rows: AcceptorRows,
    shared: Arc<StorageContext>,
}

impl state_machine::StorageNodeAccess for NodeContext {
    fn rows(&mut self) -> &mut dyn AcceptorRowReader {
        &mut self.rows
    }
    fn with_instances(&mut self, act: &mut dyn FnMut(&mut ConnectedInstances)) {
        act(&mut self.shared.instances.lock().registry);
    }
}

/// The encoded replies of one batch to one connection.
struct ReplyBuffer {
    to: Arc<Connection>,
    bytes: BytesMut,
    /// The storage nodes' disk generation numbers that the peer will have been sent once it reads this
    /// buffer.
    sent_generations: Option<DiskGenerations>,
}

/// The replies to one batch of requests, by connection. When a storage node's disk is replaced, each
/// connection is sent the new disk generation numbers before its next reply.
#[derive(Default)]
struct OutgoingReplies {
    generations: DiskGenerations,
    replies: Vec<ReplyBuffer>,
}

impl OutgoingReplies {
    /// Registers a connection that has sent a request in this batch.
    fn register(&mut self, to: Arc<Connection>) -> ConnectionId {
        let id = to.id;
        if self.find(id).is_none() {
            self.replies.push(ReplyBuffer {
                to,
                bytes: BytesMut::with_capacity(REPLY_BYTES),
                sent_generations: None,
            });
        }
        id
    }
    fn find(&mut self, to: ConnectionId) -> Option<&mut ReplyBuffer> {
        self.replies.iter_mut().find(|replies| replies.to.id == to)
    }
    fn add(&mut self, to: ConnectionId, reply: &Reply) {
        let generations = self.generations;
        let replies = self.find(to).expect("the connection sent a request in this batch");
        let sent_generations =
            replies.sent_generations.get_or_insert_with(|| *replies.to.sent_generations.lock());
        if *sent_generations != generations {
            *sent_generations = generations;
            Reply::Generations(generations)
                .put(&mut WireWriter::with_version(&mut replies.bytes, replies.to.version));
        }
        reply.put(&mut WireWriter::with_version(&mut replies.bytes, replies.to.version));
    }
    fn send(&mut self) {
        for ReplyBuffer { to, bytes, sent_generations } in self.replies.drain(..) {
            let Some(sent_generations) = sent_generations else { continue };
            *to.sent_generations.lock() = sent_generations;
            // A peer that has disconnected retries later or on another node.
            let _ = to.sender.send_encoded(to.version, &bytes);
        }
    }
}

/// The driver, shared by the threads that run batches. A driver that fails or panics is dropped, so that no
/// further batch runs.
pub(crate) struct SharedDriver(Mutex<Option<Box<StorageDriver>>>);

impl SharedDriver {
    pub(crate) fn new(mut driver: StorageDriver) -> SharedDriver {
        driver.publish_status(Instant::now());
        SharedDriver(Mutex::new(Some(Box::new(driver))))
    }

    /// Runs the queued work on the calling thread, unless another thread is running a batch.
    pub(crate) fn run_if_idle(
        &self,
        shared: &StorageContext,
        batch: &mut Vec<DriverInput>,
    ) -> Result<(), DriverError> {
        match shared.inbox.try_begin_batch(batch) {
            true => self.run_batches(shared, batch),
            false => Ok(()),
        }
    }

    /// Runs the batches of the `storage` thread until the inbox is stopped and empty.
    pub(crate) fn run(&self, shared: &StorageContext) -> Result<(), DriverError> {
        let mut batch = Vec::new();
        shared.inbox.push_without_waking(DriverInput::Start);
        while shared.inbox.wait_for_batch(&mut batch) {
            self.run_batches(shared, &mut batch)?;
        }
        let Some(mut driver) = self.0.lock().take() else { return Ok(()) };
        driver.state_machine.stop(&mut driver.actions);
        driver.perform_actions()
    }

    /// Runs a batch that has begun, and further batches until the inbox is empty.
    fn run_batches(&self, shared: &StorageContext, batch: &mut Vec<DriverInput>) -> Result<(), DriverError> {
        loop {
            let mut driver = self.0.lock().take().expect("no batch begins after a batch that did not end");
            driver.process_batch(batch)?;
            let deadline = driver.next_deadline();
            *self.0.lock() = Some(driver);
            if !shared.inbox.end_batch(deadline, batch) {
                return Ok(());
            }
        }
    }
}

pub(crate) struct StorageDriver {
    pub(crate) shared: Arc<StorageContext>,
    pub(crate) identity: NodeIdentity,
    pub(crate) state_machine: StorageStateMachine,
    node: NodeContext,
    /// The accept log, or `None` if this node has lost it and has not yet rejoined the volume.
    pub(crate) log: Option<AcceptLog>,
    pub(crate) copy_progress: Option<CopyProgress>,
    /// Callbacks of the pending requests for a consistent copy of the rows (a checkpoint), by request number.
    checkpoint_waiters: BTreeMap<u64, CheckpointCallback>,
    next_checkpoint: u64,
    actions: Vec<StorageAction>,
    /// The buffer for the actions being performed, kept to reuse its allocation.
    spare_actions: Vec<StorageAction>,
    outgoing: OutgoingReplies,
    /// Whether the feed's subscribers get this batch's decisions only after its replies.
    has_unsent_feed: bool,
    admission: DiskAdmission,
    disk_full: Option<String>,
    disk_checked: Option<Instant>,
    swept_at: Instant,
    published_at: Option<Instant>,
    unpublished: bool,
}

impl StorageDriver {
    pub(crate) fn new(
        shared: Arc<StorageContext>,
        identity: NodeIdentity,
        state_machine: StorageStateMachine,
        rows: AcceptorRows,
        log: Option<AcceptLog>,
    ) -> StorageDriver {
        *shared.writer_slots.lock() = state_machine.acceptor().writer_slots();
        shared.instances.lock().registry.set_writer_epoch(state_machine.writer_epoch());
        let generations = state_machine.acceptor().generations();
        StorageDriver {
            node: NodeContext { rows, shared: shared.clone() },
            admission: DiskAdmission::new(shared.budget.clone()),
            shared,
            identity,
            state_machine,
            log,
            copy_progress: None,
            checkpoint_waiters: BTreeMap::new(),
            next_checkpoint: 0,
            actions: Vec::new(),
            spare_actions: Vec::new(),
            outgoing: OutgoingReplies { generations, replies: Vec::new() },
            has_unsent_feed: false,
            disk_full: None,
            disk_checked: None,
            swept_at: Instant::now(),
            published_at: None,
            unpublished: true,
        }
    }

    /// Returns when the next batch must run even if no input arrives.
    fn next_deadline(&self) -> Option<Instant> {
        let publish = self.published_at.filter(|_| self.unpublished).map(|at| at + PUBLISH_DELAY);
        let due = self.state_machine.next_deadline().map(|due| self.shared.to_instant(due));
        due.into_iter().chain(publish).min()
    }

    fn process_batch(&mut self, work: &mut Vec<DriverInput>) -> Result<(), DriverError> {
        let now = Instant::now();
        self.refresh_state(now);
        for mut work in work.drain(..) {
            self.admit(&mut work);
            self.handle_message(work);
        }
        self.log_copy_progress(now);
        self.state_machine.end_batch(&mut self.node, &mut self.actions);
        if let Err(error) = self.node.rows.take_error() {
            damage::stop_if_damaged(&self.shared, &error);
            return Err(DriverError::Rows(error));
        }
        self.perform_actions()?;
        self.outgoing.send();
        if std::mem::take(&mut self.has_unsent_feed) {
            self.shared.feed.send_to_parked(&self.shared);
        }
        self.unpublished = self.unpublished || self.status() != *self.shared.published.lock();
        if self.unpublished && self.published_at.is_none_or(|at| at + PUBLISH_DELAY <= now) {
            self.publish_status(now);
        }
        Ok(())
    }

    /// Checks the disk space if that is due, and passes the other threads' progress to the state machine.
    fn refresh_state(&mut self, now: Instant) {
        self.check_disk_if_due(now);
        let (applied, durable) = (self.shared.applied.lock().clone(), self.shared.durable.lock().clone());
        let stuck = || self.shared.stall_reason.lock().clone();
        let write_error = self.disk_full.clone().or_else(stuck);
        let now = self.shared.to_millis(now);
        let conditions = StorageBatchContext { now, applied: &applied, durable: &durable, write_error };
        self.state_machine.begin_batch(conditions, &mut self.actions);
    }

    fn handle_message(&mut self, work: DriverInput) {
        let StorageDriver {
            state_machine,
            node,
            shared,
            actions,
            outgoing,
            log,
            checkpoint_waiters,
            next_checkpoint,
            ..
        } = self;
        match work {
            DriverInput::Requests { connection, requests } => {
                add_to_counter(&shared.counters.requests, requests.len() as u64);
                let from = outgoing.register(connection);
                for request in requests {
                    state_machine.handle_request(from, request, node, actions);
                }
            }
            DriverInput::Replies { peer, replies } => {
                for reply in replies {
                    state_machine.handle_peer_reply(peer, reply, node, actions);
                }
            }
            DriverInput::PeerDown(peer) => state_machine.peer_down(peer, node, actions),
            DriverInput::Start => {}
            DriverInput::ReadWaiting => state_machine.expedite_log(),
            DriverInput::PayloadProgress { record, upto } => {
                state_machine.on_fragment_stored(record, upto, node, actions)
            }
            DriverInput::CopyFinished => state_machine.on_copy_durable(node, actions),
            DriverInput::ListLogSegments(answer) => {
                // The receiver is gone only if the node is stopping.
                let _ = answer.send(log.as_ref().map_or(Vec::new(), AcceptLog::segments));
            }
            DriverInput::LogDamaged { generation, reply: answer } => {
                let live = log.as_mut().is_some_and(|log| log.mark_damaged(generation));
                if live {
                    state_machine.request_new_segment();
                }
                let _ = answer.send(live);
            }
            DriverInput::Checkpoint(answer) => {
                *next_checkpoint += 1;
                checkpoint_waiters.insert(*next_checkpoint, answer);
                state_machine.request_checkpoint(*next_checkpoint);
            }
        }
    }

    // ---- actions of the state machine ----

    fn perform_actions(&mut self) -> Result<(), DriverError> {
        while !self.actions.is_empty() {
            let mut actions = std::mem::replace(&mut self.actions, std::mem::take(&mut self.spare_actions));
            for action in actions.drain(..) {
                self.perform_action(action)?;
            }
            self.spare_actions = actions;
        }
        Ok(())
    }

    fn perform_action(&mut self, action: StorageAction) -> Result<(), DriverError> {
        match action {
            StorageAction::Reply(to, reply) => {
                if let Reply::Voted { vote, .. } = &reply {
                    add_to_counter(&self.shared.counters.votes, 1);
                    add_to_counter(&self.shared.counters.accepts, u64::from(*vote == Vote::Accept));
                }
                self.outgoing.add(to, &reply);
            }
            StorageAction::Notify(to, message) => {
                let connection = self.shared.instances.lock().connection(to);
                // The message is only a hint, so an instance that has disconnected does not need it.
                let _ = connection.map(|connection| connection.sender.send(&message));
            }
            StorageAction::Generations(generations) => self.outgoing.generations = generations,
            StorageAction::Fetch(to, id, known) => {
                if let Some(ReplyBuffer { to, .. }) = self.outgoing.find(to) {
                    let (bulk_payloads, to) = (self.shared.bulk_payloads.clone(), to.clone());
                    // If the reader queue is full and drops this job, the requester retries or uses another
                    // node.
                    self.shared.reads.try_submit(move |rows| {
                        send_transaction_bodies(&bulk_payloads, rows, &to, id, known)
                    });
                }
            }
            StorageAction::SendToPeer(peer, request) => self.send_to_peer(peer, &request),
            StorageAction::WriteLog => self.write_log(),
            StorageAction::Feed(items) => self.publish_to_feed(items),
            StorageAction::ApplyToRows => self.shared.apply_queue.push(self.state_machine.logged()),
            StorageAction::FlushRows => self.shared.apply_queue.request_flush(),
            StorageAction::DeleteSegmentsBefore(segment) => {
                if let Some(log) = &mut self.log
                    && let Err(error) = log.delete_segments_before(segment)
                {
                    tracing::warn!(error = %error_chain(&error), "failed to remove old write-ahead log files; retrying later");
                }
            }
            StorageAction::SetWriterEpoch(epoch) => {
                self.shared.instances.lock().registry.set_writer_epoch(epoch)
            }
            StorageAction::WriterSlotsChanged => {
                *self.shared.writer_slots.lock() = self.state_machine.acceptor().writer_slots();
                self.shared.topology_changed.notify_one();
            }
            StorageAction::StoreFragment { record, total, from, bytes } => {
                let shared = self.shared.clone();
                let done = move |written: Result<u64, BulkPayloadError>| match written {
                    Ok(upto) => shared.inbox.push(DriverInput::PayloadProgress { record, upto }),
                    // Only log a failed write: the fragment of the large transaction is requested again after
                    // a timeout.
                    Err(error) => {
                        tracing::error!(error = %error_chain(&error), "failed to write the data of a large transaction to disk")
                    }
                };
                self.shared
                    .bulk_payloads
                    .push(PayloadFragment { record, total, from, bytes, is_missed: true }, Box::new(done));
            }
            StorageAction::PersistMembership(membership, generation) => {
                self.store_membership(membership, generation)
            }
            StorageAction::Leave { membership, reason } => {
                let (dir, generation) = (&self.shared.config.data_dir, self.state_machine.generation());
                membership::store(dir, &self.identity, membership, generation)
                    .map_err(DriverError::Membership)?;
                return Err(DriverError::RestartRequired(reason));
            }
            StorageAction::ResetRows(base) => self.begin_copy(base),
            StorageAction::InsertCopiedRows(rows, bytes) => {
                add_to_counter(&self.shared.counters.copied_bytes, bytes);
                // This blocks while the queue is full, which bounds memory use.
                self.shared.apply_queue.push_copy_task(ApplyTask::CopyRows(rows));
            }
            StorageAction::FinishCopy(ordered) => {
                self.shared.apply_queue.push_copy_task(ApplyTask::FinishCopy(ordered));
                tracing::info!(
                    "this storage node has finished copying all data from the other storage nodes, including in-flight transactions"
                );
            }
            StorageAction::Readmit(membership, generation) => self.readmit(membership, generation)?,
            StorageAction::PersistPurgeStage(stage) if stage <= *self.shared.purge_stage.lock() => {}
            StorageAction::PersistPurgeStage(stage) => self.shared.apply_queue.request_purge_stage(stage),
            StorageAction::CheckpointReady(number) => self.complete_checkpoint(number, Ok(())),
            StorageAction::CheckpointFailed(number, why) => {
                self.complete_checkpoint(number, Err(CheckpointError(why)))
            }
            StorageAction::Notice(event) => self.log_event(&event),
        }
        Ok(())
    }

    fn complete_checkpoint(&mut self, number: u64, answer: Result<(), CheckpointError>) {
        if let Some(callback) = self.checkpoint_waiters.remove(&number) {
            callback(answer);
        }
    }

    fn publish_to_feed(&mut self, items: Vec<ChangeFeedItem>) {
        self.shared.bulk_payloads.mark_all_committed(&items);
        self.shared.feed.push(&self.shared, items);
        // A lone node keeps its log in memory, so the feed loses almost no time if the votes go first.
        self.has_unsent_feed = self.shared.peers.len() == 1;
        if !self.has_unsent_feed {
            self.shared.feed.send_to_parked(&self.shared);
        }
    }

    /// Sends a request to a peer. Errors are ignored, because a closed connection is reported separately and
    /// the request is retried.
    fn send_to_peer(&self, peer: StorageId, request: &Request) {
        if let Some(sender) = &*self.shared.peers[usize::from(peer.0)].lock() {
            let _ = sender.send(request);
        }
    }

    fn log_event(&self, event: &StorageLogEvent) {
        match event {
            StorageLogEvent::Fetched(decisions) => {
                add_to_counter(&self.shared.counters.fetched, *decisions as u64)
            }
            StorageLogEvent::PeerLacksHistory(peer) => {
                tracing::warn!(
                    peer = peer.0,
                    "another storage node no longer has the transactions that this node missed"
                );
            }
            StorageLogEvent::ContradictoryDecision(txn) => {
                tracing::error!(%txn, "ignoring a message that contradicts the recorded commit or abort of a transaction");
            }
            StorageLogEvent::ForeignVolume(peer) => {
                tracing::error!(
                    peer = peer.0,
                    "another storage node holds the data of a different cluster volume"
                );
            }
            StorageLogEvent::CopyStarted(from) => {
                tracing::info!(peer = from.0, "copying all data from another storage node")
            }
            StorageLogEvent::CopyRestarted(why) => {
                tracing::warn!(%why, "restarting the copy of all data, from a different storage node")
            }
            StorageLogEvent::CopySourceChanged(why) => {
                tracing::warn!(%why, "continuing the copy of all data, from a different storage node")
            }
            StorageLogEvent::Resolved(txn, outcome) => {
                tracing::info!(%txn, ?outcome, "determined the outcome of a transaction whose commit was interrupted");
            }
        }
    }

    // ---- the accept log ----

    fn write_log(&mut self) {
        let bytes: usize = self.state_machine.pending_records().iter().map(Bytes::len).sum();
        let failed = self.state_machine.log_error().is_some();
        let written = self.append_pending().map_err(|error| {
            if !failed {
                tracing::error!(error = %error_chain(&error), "cannot write to the write-ahead log; this storage node refuses writes until its disk works again");
            }
            match error.is_disk_full() {
                true => self.shared.disk_full_message(),
                false => format!(
                    "storage node {}: cannot write to the write-ahead log ({}); check its disk. The node accepts writes again automatically once the disk works",
                    self.identity.id.0,
                    error_chain(&error)
                ),
            }
        });
        if written.is_ok() {
            add_to_counter(&self.shared.counters.log_writes, 1);
            add_to_counter(&self.shared.counters.log_bytes, bytes as u64);
            if failed {
                tracing::info!("the write-ahead log is writable again");
            }
        }
        self.state_machine.on_log_written(written, &mut self.node, &mut self.actions);
    }

    /// Makes the pending log records durable. Returns the generation of the new segment, if one was started.
    fn append_pending(&mut self) -> Result<Option<u64>, AcceptLogError> {
        let (Some(log), pending) = (&mut self.log, self.state_machine.pending_records()) else {
            return Ok(None);
        };
        if !self.state_machine.needs_new_segment() && !log.needs_new_segment(pending) {
            return log.append(pending).map(|()| None);
        }
        let mut log_records = self.state_machine.segment_header();
        log_records.extend(pending.iter().cloned());
        // The segment may take new space.
        self.disk_checked = None;
        log.start_segment(&log_records).map(Some)
    }

    fn status(&self) -> AcceptorStatus {
        let acceptor = self.state_machine.acceptor();
        AcceptorStatus {
            settled: acceptor.settled_positions(),
            undecided: acceptor.undecided_count(),
            log_bytes: self.log.as_ref().map_or(0, AcceptLog::disk_bytes),
            refusing: self.state_machine.proposal_refusal_reason(),
            generation: self.state_machine.generation().number,
        }
    }

    fn publish_status(&mut self, now: Instant) {
        self.published_at = Some(now);
        self.unpublished = false;
        let status = self.status();
        let is_refusing = status.refusing.is_some();
        let previous = std::mem::replace(&mut *self.shared.published.lock(), status);
        if previous.refusing.is_some() != is_refusing {
            self.shared.status_changed.notify_one();
        }
    }

    // ---- membership ----

    fn store_membership(&mut self, membership: Membership, generation: DiskGeneration) {
        let dir = &self.shared.config.data_dir;
        if let Err(error) = membership::store(dir, &self.identity, membership, generation) {
            // Only log the failure: the state machine requests the write of the membership file again later.
            return tracing::error!(error = %error_chain(&error), "failed to write the storage node's cluster membership file");
        }
        match membership {
            Membership::Lost(_) => {
                self.log = None;
                tracing::warn!(
                    generation = generation.number,
                    "this storage node's data is missing or unusable and will be rebuilt from the other storage nodes"
                );
            }
            Membership::Member(_) => {
                self.shared.instances.lock().registry.on_volume_formed();
                let dir = dir.clone();
                // If the reader queue is full and drops this deletion, the next start deletes the base
                // backup.
                self.shared.reads.try_submit(move |_| drop(base_backup::remove_bootstrap_backup(&dir)));
                tracing::info!("the cluster's storage is initialized");
            }
            Membership::Empty | Membership::Forming(_) => {
                tracing::info!("the storage nodes are initializing the cluster's storage")
            }
        }
        *self.shared.membership.lock() = membership;
        self.shared.membership_changed.send_replace(());
        // The membership decides whether the node votes, so this batch publishes the status without a delay.
        (self.published_at, self.unpublished) = (None, true);
        self.state_machine.on_membership_persisted(membership, generation, &mut self.node, &mut self.actions);
    }
}

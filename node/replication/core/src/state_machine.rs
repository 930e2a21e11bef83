//! The storage state machine: how a storage node handles requests and when it writes its accept log.
//! Production and simulation run the same code.
//!
//! A node handles all queued messages in one *batch*, and writes its log at most once per batch:
//!
//! ```text
//! begin_batch ─▶ requests, replies, … ─▶ end_batch ─┬─ nothing to write ─▶ Reply, …
//!                                                   └─ WriteLog ─▶ on_log_written ─▶ Reply, …
//! ```
//!
//! - The state that a reply reveals is durable before the reply is sent. If the write fails, the reply is
//!   dropped and the requester retries.
//! - The row store receives only logged transactions ([`StorageAction::ApplyToRows`]). A log segment is
//!   deleted only when everything ordered before the next segment is durable in the row store
//!   ([`StorageAction::DeleteSegmentsBefore`]).
//! - A node that refuses proposals accepts only the decisions that it can use immediately, and fetches the
//!   others later, in order.
//!
//! The [`Acceptor`] votes, [`CatchUpTracker`] fetches missed transactions, and [`Readmission`] replaces a lost disk.
//! `checkpoints` decides when the rows are recent enough for a base backup. Block reads, bulk payload
//! fragments, heartbeats and feeds are handled outside this state machine, so that they never wait for a log
//! write.

mod checkpoints;
#[cfg(test)]
mod fuzz;
mod log_buffer;
mod peers;
mod purging;
#[cfg(test)]
mod tests;

use bytes::Bytes;

use crate::acceptor::{self, Acceptor, AcceptorRowReader, LogRecord};
use crate::catch_up::{self, CatchUpTracker};
use crate::connected_instances::ConnectedInstances;
use crate::coordinator::Millis;
use crate::election::SINGLE_MASTER_SLOT;
use crate::ids::{
    Ballot, BulkPayloadId, ConnectionId, Epoch, Incarnation, StorageId, TxnId, TxnOutcome, VersionVector,
};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::invariants::assert_invariant;
use crate::membership::{DiskGeneration, DiskGenerations};
use crate::purge::{PeerPurgeStatuses, PurgeStage};
use crate::quorum::ClusterMode;
use crate::read_index::ReadIndexTracker;
use crate::readmission::{self, CopyRetryReason, Readmission};
use crate::txn::frees_space;
use crate::wire::{ChangeFeedItem, Membership, Reply, Request, RowVersions, Vote, Wire};

use log_buffer::LogBuffer;
pub use purging::DiskSpaceState;

/// The row store is flushed when this many log segments cannot be deleted because their transactions are not
/// durable in it yet.
const SEGMENTS_MAX: usize = 4;

/// Limits on the work that a storage node accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorageLimits {
    /// Maximum number of undecided transactions; further proposals are refused. Every log checkpoint repeats
    /// them all.
    pub undecided_max: usize,
    /// Maximum number of decided transactions that are buffered while an earlier decision is missing. Further
    /// decisions are dropped and fetched later, in order.
    pub ahead_max: usize,
    /// Maximum number of committed large transactions that are buffered while an earlier transaction is
    /// missing. At this limit, proposals are refused until the missing one arrives.
    pub ahead_large_max: usize,
    /// Log records that no reply waits for are written as soon as their total size exceeds this.
    pub lazy_bytes_max: usize,
    /// When this many bytes of records wait for the log, only the decisions of undecided transactions are accepted.
    pub stuck_bytes_max: usize,
    pub join: readmission::ReadmissionLimits,
}

impl Default for StorageLimits {
    fn default() -> StorageLimits {
        StorageLimits {
            undecided_max: 20_000,
            ahead_max: 100_000,
            ahead_large_max: 32,
            lazy_bytes_max: 1 << 20,
            stuck_bytes_max: 32 << 20,
            join: readmission::ReadmissionLimits::default(),
        }
    }
}

/// A storage node's identity and the membership state read from its disk.
#[derive(Clone, Debug)]
pub struct DiskIdentity {
    pub id: StorageId,
    pub incarnation: Incarnation,
    /// A random number, used as the id if this process creates a new volume or disk.
    pub random_id: u64,
    pub membership: Membership,
    pub generation: DiskGeneration,
    /// A description of the damage, if the rows must be copied from another member.
    pub damage: Option<String>,
    /// The newest log segment, which starts with the acceptor's current state.
    pub segment: Option<u64>,
}

/// The time and the row store's state at the start of a batch.
#[derive(Debug)]
pub struct StorageBatchContext<'a> {
    pub now: Millis,
    pub applied: &'a VersionVector,
    /// The version vector up to which the row store is durable.
    pub durable: &'a VersionVector,
    /// Why no new data can be stored, if the disk is full or the row store cannot be written.
    pub write_error: Option<String>,
}

/// The state machine's access to the rest of the storage node.
pub trait StorageNodeAccess {
    fn rows(&mut self) -> &mut dyn AcceptorRowReader;
    /// Calls `act` with the registry of connected instances and their leases.
    fn with_instances(&mut self, act: &mut dyn FnMut(&mut ConnectedInstances));
}

/// Runs `query` on the node's instance registry and returns its result.
fn query_instances<T>(node: &mut dyn StorageNodeAccess, query: impl Fn(&mut ConnectedInstances) -> T) -> T {
    let mut result = None;
    node.with_instances(&mut |registry| result = Some(query(registry)));
    result.expect("the storage node must call the closure")
}

/// An effect that the storage node must perform. Actions are performed in the order given.
#[derive(Debug)]
pub enum StorageAction {
    /// Send a reply on a connection.
    Reply(ConnectionId, Reply),
    /// Send a message to an instance that may not have sent a request in this batch. The message reveals no
    /// vote or promise, so it does not wait for the log.
    Notify(ConnectionId, Reply),
    /// Announce the storage nodes' current disk generations on each connection, before its next reply.
    Generations(DiskGenerations),
    /// Answer the fetch request with this id: send these outcomes, and the bodies of the committed
    /// transactions.
    Fetch(ConnectionId, u64, Vec<(TxnId, TxnOutcome)>),
    /// Send a request to another storage node.
    SendToPeer(StorageId, Request),
    /// Append [`StorageStateMachine::pending_records`] to the log, after
    /// [`StorageStateMachine::segment_header`] if a new segment starts. Then call
    /// [`StorageStateMachine::on_log_written`]. This is always the last action.
    WriteLog,
    /// Publish decided transactions to subscribers, in apply order.
    Feed(Vec<ChangeFeedItem>),
    /// Pass the items from [`StorageStateMachine::logged`] to the row store.
    ApplyToRows,
    /// Make everything passed to the row store so far durable.
    FlushRows,
    /// Delete the log segments before this one.
    DeleteSegmentsBefore(u64),
    /// Record the single-master writer's epoch before any reply is sent.
    SetWriterEpoch(Epoch),
    /// A writer slot changed its holder: notify every instance.
    WriterSlotsChanged,
    /// Store a bulk payload fragment received from a peer, then call
    /// [`StorageStateMachine::on_fragment_stored`].
    StoreFragment { record: BulkPayloadId, total: u64, from: u64, bytes: Bytes },
    /// Persist the disk's membership and generation, then call
    /// [`StorageStateMachine::on_membership_persisted`]. The action is repeated if that fails.
    PersistMembership(Membership, DiskGeneration),
    /// Durably discard this node's promises and stop. The node rejoins as a new disk.
    Leave { membership: Membership, reason: String },
    /// Discard all rows and the buffered change feed, and restart both at this version vector.
    ResetRows(VersionVector),
    /// Insert rows copied from a peer, skipping those with a newer local version. The second field is the
    /// total size of their keys and values.
    InsertCopiedRows(Vec<RowVersions>, u64),
    /// All rows are copied, and can serve snapshots from this version vector on. Make them durable, then call
    /// [`StorageStateMachine::on_copy_durable`].
    FinishCopy(VersionVector),
    /// Start a new log with [`StorageStateMachine::segment_header`], and only then persist the membership.
    /// Then call [`StorageStateMachine::on_readmitted`].
    Readmit(Membership, DiskGeneration),
    /// The row store is ready for the base backup with this request id: it includes every commit that was
    /// acknowledged before the request.
    CheckpointReady(u64),
    /// The checkpoint request with this id failed, for the given reason.
    CheckpointFailed(u64, String),
    /// Persist the row store's purge stage, then call [`StorageStateMachine::set_disk_space_state`]. The action is
    /// repeated until then.
    PersistPurgeStage(PurgeStage),
    /// An event to log. No other action is needed.
    Notice(StorageLogEvent),
}

/// An event that the storage node writes to its diagnostic log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageLogEvent {
    /// This many missed transactions were fetched from a peer.
    Fetched(usize),
    /// The peer no longer has the transactions that this node missed.
    PeerLacksHistory(StorageId),
    /// A message reported the opposite outcome (commit or abort) for this already decided transaction.
    ContradictoryDecision(TxnId),
    /// The peer belongs to another volume.
    ForeignVolume(StorageId),
    /// This node has started copying all rows from the given peer.
    CopyStarted(StorageId),
    /// The full copy restarts from the beginning.
    CopyRestarted(CopyRetryReason),
    /// The full copy continues from another member.
    CopySourceChanged(CopyRetryReason),
    /// A transaction that was reported as undecided has been recovered.
    Resolved(TxnId, TxnOutcome),
}

pub struct StorageStateMachine {
    disk: DiskIdentity,
    limits: StorageLimits,
    acceptor: Acceptor,
    catch_up: CatchUpTracker,
    /// The readmission in progress, if this node lost its disk.
    join: Option<Readmission>,
    /// Base backup requests that wait for the row store to include every commit acknowledged before them.
    checkpoints: ReadIndexTracker<u64>,
    now: Millis,
    applied: VersionVector,
    durable: VersionVector,
    write_error: Option<String>,
    space: DiskSpaceState,
    purge_peers: PeerPurgeStatuses,
    /// For the only node of a volume, the time of the work that its peers' statuses would otherwise start.
    maintenance_due: Option<Millis>,
    log: LogBuffer,
    /// Decided transactions that are not in the log yet. `logged` holds those that are logged but not yet
    /// passed to the row store.
    unlogged: Vec<ChangeFeedItem>,
    logged: Vec<ChangeFeedItem>,
    /// Replies produced in this batch.
    pending_replies: Vec<StorageAction>,
    /// Whether a read is waiting for rows, so that unlogged decisions must be written in this batch.
    expedite_log: bool,
    acceptor_actions: Vec<acceptor::AcceptorAction>,
}

impl StorageStateMachine {
    /// Creates the state machine at startup, with the acceptor recovered from the log.
    pub fn new(disk: DiskIdentity, acceptor: Acceptor, limits: StorageLimits) -> StorageStateMachine {
        let catch_up = CatchUpTracker::new(disk.id, acceptor.quorum.nodes());
        let segments = disk.segment.map(|segment| (segment, acceptor.ordering().ordered().clone()));
        let mut machine = StorageStateMachine {
            disk,
            limits,
            catch_up,
            join: None,
            checkpoints: ReadIndexTracker::new(acceptor.quorum.read(), checkpoints::CHECKPOINT_TIMEOUT_MS),
            now: 0,
            applied: VersionVector::new(),
            durable: VersionVector::new(),
            write_error: None,
            space: DiskSpaceState::default(),
            purge_peers: PeerPurgeStatuses::new(acceptor.quorum.nodes()),
            maintenance_due: (acceptor.quorum.nodes() == 1).then_some(0),
            log: LogBuffer { segments: segments.into_iter().collect(), ..LogBuffer::default() },
            unlogged: Vec::new(),
            logged: Vec::new(),
            pending_replies: Vec::new(),
            expedite_log: false,
            acceptor_actions: Vec::new(),
            acceptor,
        };
        if let Membership::Lost(_) = machine.disk.membership {
            machine.join = Some(machine.begin_readmission());
        }
        machine
    }
    /// Returns the acceptor, which has this node's votes and known decisions.
    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }
    pub fn generation(&self) -> DiskGeneration {
        self.disk.generation
    }
    /// Returns the newest known epoch of the single-master writer slot.
    pub fn writer_epoch(&self) -> Epoch {
        self.acceptor.granted_epoch(SINGLE_MASTER_SLOT)
    }
    /// Returns the readmission in progress, if this node lost its disk.
    pub fn readmission(&self) -> Option<&Readmission> {
        self.join.as_ref()
    }
    /// Returns the error of the last log write, if it failed.
    pub fn log_error(&self) -> Option<&str> {
        self.log.failed.as_deref()
    }
    fn is_member(&self) -> bool {
        matches!(self.disk.membership, Membership::Member(_))
    }

    // ---- batches ----

    pub fn begin_batch(&mut self, context: StorageBatchContext, out: &mut Vec<StorageAction>) {
        let StorageBatchContext { now, applied, durable, write_error } = context;
        self.now = now;
        self.write_error = write_error;
        if self.applied != *applied {
            self.applied = applied.clone();
        }
        if self.durable != *durable {
            self.durable = durable.clone();
        }
        self.acceptor.on_rows_applied(applied);
        let had = if is_injected(InjectedBug::SegmentDroppedEarly) { applied } else { durable };
        let mut free = None;
        while let Some((segment, needs)) = self.log.segments.pop_front_if(|(_, needs)| had.covers(needs)) {
            assert_invariant!(
                durable.covers(&needs),
                "a log segment is deleted only when its rows are durable: it ends at {needs}, the rows at {durable}"
            );
            free = Some(segment);
        }
        out.extend(free.map(StorageAction::DeleteSegmentsBefore));
    }
    /// Logs pending decisions in this batch, because a read is waiting for them to reach the row store.
    pub fn expedite_log(&mut self) {
        self.expedite_log = true;
    }
    /// Starts a new log segment in this batch because an old one is damaged. The row store is then flushed,
    /// so that the old segments can be deleted.
    pub fn request_new_segment(&mut self) {
        self.log.force_new_segment = true;
    }
    /// Ends the batch after all queued messages were handled, and writes the log if necessary.
    pub fn end_batch(&mut self, node: &mut dyn StorageNodeAccess, out: &mut Vec<StorageAction>) {
        self.with_readmission(node, out, Readmission::tick);
        self.poll_checkpoints(out);
        self.maintain_without_peers(node, out);
        out.extend(self.next_formation_step());
        if let Some(leave) = self.leave_if_required() {
            return out.push(leave);
        }
        let due = self.log.due().is_some_and(|due| due <= self.now);
        let writes = match self.log.failed {
            // While log writes are failing, requests that need the log are refused, so there is nothing new
            // to write. Only retry the pending records when they are due.
            Some(_) => due,
            None => {
                let expedite_log = std::mem::take(&mut self.expedite_log) && !self.unlogged.is_empty();
                self.log.awaited
                    || due
                    || expedite_log
                    || self.log.force_new_segment
                    || self.log.bytes > self.limits.lazy_bytes_max
            }
        };
        let writes = writes && !self.log.is_empty();
        let waits = writes && self.log.awaited && self.log.failed.is_none();
        if !waits || is_injected(InjectedBug::RepliesBeforeWrite) {
            self.release_replies(out);
        }
        match writes {
            true => out.push(StorageAction::WriteLog),
            false => self.fetch_missed_txns(node, out),
        }
    }
    /// Returns when the next batch must run even if no message arrives.
    pub fn next_deadline(&self) -> Option<Millis> {
        let ticks = self.join.is_some() || !self.checkpoints.is_idle();
        self.log
            .due()
            .into_iter()
            .chain(ticks.then_some(self.now + readmission::TICK_MS))
            .chain(self.maintenance_due)
            .min()
    }
    /// Writes the pending records before the node stops.
    pub fn stop(&mut self, out: &mut Vec<StorageAction>) {
        if !self.log.is_empty() {
            out.push(StorageAction::WriteLog);
        }
    }

    // ---- the log ----

    /// Returns the encoded records for [`StorageAction::WriteLog`].
    pub fn pending_records(&self) -> &[Bytes] {
        &self.log.pending
    }
    /// Returns whether the next write must start a new segment even if the current one is not full.
    pub fn needs_new_segment(&self) -> bool {
        self.log.force_new_segment
    }
    /// Returns the encoded records with which a new log segment starts.
    pub fn segment_header(&self) -> Vec<Bytes> {
        self.acceptor.checkpoint_records().iter().map(Wire::to_bytes).collect()
    }
    /// Handles the result of [`StorageAction::WriteLog`]: the number of the new segment, if one was started,
    /// or an error message.
    pub fn on_log_written(
        &mut self,
        written: Result<Option<u64>, String>,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        match written {
            Ok(segment) => {
                self.log.clear();
                self.log.failed = None;
                self.apply_logged_to_row_store(out);
                if let Some(segment) = segment {
                    self.log.segments.push_back((segment, self.acceptor.ordering().ordered().clone()));
                    if std::mem::take(&mut self.log.force_new_segment)
                        || self.log.segments.len() >= SEGMENTS_MAX
                    {
                        out.push(StorageAction::FlushRows);
                    }
                }
                self.release_replies(out);
            }
            Err(reason) => {
                self.log.failed = Some(reason);
                // Retry after a delay, with the same records first.
                self.log.since = Some(self.now);
                // Drop the replies, because their state is not durable. The requesters will retry.
                self.pending_replies.clear();
                self.pending_replies.push(StorageAction::Generations(self.acceptor.generations()));
            }
        }
        self.fetch_missed_txns(node, out);
    }

    /// Removes and returns the decided transactions that are logged but not yet passed to the row store, for
    /// [`StorageAction::ApplyToRows`].
    pub fn logged(&mut self) -> impl Iterator<Item = ChangeFeedItem> + '_ {
        self.logged.drain(..)
    }

    fn buffer_record(&mut self, record: &LogRecord) {
        let record = record.to_bytes();
        self.log.bytes += record.len();
        self.log.pending.push(record);
        self.log.since.get_or_insert(self.now);
    }
    fn release_replies(&mut self, out: &mut Vec<StorageAction>) {
        // A failed write drops the replies that waited for it, and the node then makes no further promise.
        assert_invariant!(
            !self.log.awaited || self.log.failed.is_some(),
            "a vote or a promise is durable before a reply reveals it"
        );
        out.append(&mut self.pending_replies);
    }
    /// Passes decided transactions to the row store once they are in the log.
    fn apply_logged_to_row_store(&mut self, out: &mut Vec<StorageAction>) {
        assert_invariant!(self.log.pending.is_empty(), "the row store receives only logged transactions");
        if !self.unlogged.is_empty() {
            self.logged.append(&mut self.unlogged);
            if !matches!(out.last(), Some(StorageAction::ApplyToRows)) {
                out.push(StorageAction::ApplyToRows);
            }
        }
    }

    // ---- requests ----

    /// Handles a request from an instance or another storage node.
    pub fn handle_request(
        &mut self,
        from: ConnectionId,
        request: Request,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        let taken = match &request {
            Request::Status { settled, .. } => {
                let (applied, durable, own) = (&self.applied, &self.durable, self.disk.membership);
                let status = catch_up::build_status_reply(&self.acceptor, applied, durable, own, settled);
                self.queue_reply(from, status);
                if self.is_member() {
                    self.queue_reply(from, Reply::PurgeStatus(self.purge_status()));
                }
                return;
            }
            Request::Base(id) => {
                if self.is_member() {
                    self.queue_reply(from, Reply::Base(*id, self.acceptor.checkpoint_for_join()));
                }
                return;
            }
            Request::Fetch { id, txns } => {
                let known = catch_up::known_outcomes(self.acceptor.ordering(), txns);
                let bodies = catch_up::unapplied_bodies(self.acceptor.ordering(), txns);
                if !bodies.is_empty() && txns.first().is_some_and(|first| !self.applied.sees(*first)) {
                    return self.queue_reply(from, Reply::Fetched { id: *id, known, bodies });
                }
                return out.push(StorageAction::Fetch(from, *id, known));
            }
            Request::Readers { txn, late } => {
                return self.reply_with_lease_holders(from, *txn, *late, node, out);
            }
            Request::Decide { txn, .. } => self.accepts_decision(*txn),
            Request::Prepare { txn, ballot, .. } if self.is_reserved_for_writer(*txn, *ballot, node) => {
                return;
            }
            // Like a decision, an epoch closure is sent only once, so some node must keep it.
            Request::Activated(_) => self.is_member(),
            Request::ReadIndex { .. } | Request::Generations(_) => {
                self.is_member() && self.log.failed.is_none()
            }
            request => match self.refusal_reason_for(request) {
                Some(reason) => {
                    if let Some(txn) = request_txn(request) {
                        self.queue_reply(from, Reply::Unable { txn, reason });
                    }
                    return;
                }
                None => match self.lease_refusal(request, node) {
                    Some(reply) => return self.queue_reply(from, reply),
                    None => true,
                },
            },
        };
        if taken {
            self.run_acceptor(Some(from), request, node, out);
        }
    }

    /// Queues an acceptor reply. In multi-master mode a read index reply also grants a read lease, and an
    /// accept is preceded by the list of lease holders.
    fn reply_with_leases(&mut self, to: ConnectionId, mut reply: Reply, node: &mut dyn StorageNodeAccess) {
        let now = self.now;
        match &mut reply {
            _ if self.acceptor.quorum.mode() == ClusterMode::SingleMaster => {}
            Reply::Index { lease, .. } => {
                *lease = query_instances(node, |registry| registry.grant_read_lease(to, now))
            }
            Reply::Voted { txn, vote: Vote::Accept }
            | Reply::Accepted { txn, value: TxnOutcome::Commit, .. } => {
                if let Some(readers) = query_instances(node, |registry| registry.readers.holders(now)) {
                    self.queue_reply(to, Reply::Readers { txn: *txn, readers, earlier: false });
                }
            }
            _ => {}
        }
        self.queue_reply(to, reply);
    }

    /// Replies with the read lease holders that have not applied the transaction, but only if this node knows
    /// that it committed. The reply waits until the commit is durable in the log, so there is none while log
    /// writes fail: after a restart, the node could grant a lease whose read index lacks the commit.
    ///
    /// Those lease holders receive a copy, which tells them that this node can supply the commit.
    fn reply_with_lease_holders(
        &mut self,
        to: ConnectionId,
        txn: TxnId,
        late: bool,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        if !self.is_member() || self.log.failed.is_some() || !self.acceptor.ordering().committed().sees(txn) {
            return;
        }
        let now = self.now;
        if let Some(readers) =
            query_instances(node, |registry| registry.lease_holders_missing_txn(txn, late, now))
        {
            self.log.awaited |= !self.log.is_empty();
            let connections: Vec<ConnectionId> = query_instances(node, |registry| {
                readers.iter().filter_map(|reader| registry.connection_of(*reader)).collect()
            });
            let reply = Reply::Readers { txn, readers, earlier: true };
            let others = connections.into_iter().filter(|connection| *connection != to);
            out.extend(others.map(|reader| StorageAction::Notify(reader, reply.clone())));
            self.queue_reply(to, reply);
        }
    }

    fn queue_reply(&mut self, to: ConnectionId, reply: Reply) {
        self.pending_replies.push(StorageAction::Reply(to, reply));
    }

    /// Returns whether a decision is accepted now. A node that is overloaded or far behind drops the
    /// decisions that it cannot use yet, and fetches them later, in order. A node that has voted on the
    /// transaction never drops its decision, because the others must be able to fetch it from somewhere.
    fn accepts_decision(&self, txn: TxnId) -> bool {
        let ordering = self.acceptor.ordering();
        let behind = || self.is_overloaded() || ordering.unapplied_count() >= self.limits.ahead_max;
        let is_next = || Some(txn.seq.0) == ordering.settled(txn.stream()).0.checked_add(1);
        let has_room = self.log.bytes < self.limits.stuck_bytes_max;
        self.is_member() && (self.acceptor.has_undecided_state(txn) || has_room && (is_next() || !behind()))
    }

    /// Returns why a commit protocol request is refused, if it is. A full disk refuses only new proposals.
    /// Transactions already in progress, and those that free disk space, use the reserved space.
    fn refusal_reason_for(&self, request: &Request) -> Option<String> {
        match request {
            Request::Propose(txn) if !self.acceptor.has_undecided_state(txn.id) => {
                let exempt =
                    self.write_error.is_some() && self.space.reserve_available && frees_space(&txn.writes);
                let fills_gap = self.acceptor.ordering().committed().sees(txn.id);
                self.proposal_refusal_reason_given(self.write_error.as_ref().filter(|_| !exempt), fills_gap)
            }
            _ => self.vote_refusal_reason(),
        }
    }

    /// Returns a refusal if the request tries to acquire the single-master writer slot while the current
    /// writer's lease is valid.
    fn lease_refusal(&self, request: &Request, node: &mut dyn StorageNodeAccess) -> Option<Reply> {
        match *request {
            Request::Fence { writer_slot: SINGLE_MASTER_SLOT, epoch, incarnation, ballot }
                if self.acceptor.quorum.mode() == ClusterMode::SingleMaster =>
            {
                let now = self.now;
                let admitted = query_instances(node, |registry| {
                    registry.writer_lease.admit_fence(incarnation, epoch, now)
                });
                (!admitted).then_some(Reply::Leased(SINGLE_MASTER_SLOT, epoch, ballot))
            }
            _ => None,
        }
    }

    /// Returns whether only the writer may decide the transaction now. A writer with a lease reads locally,
    /// and would miss a commit made by another node's recovery. That recovery is retried later.
    fn is_reserved_for_writer(&self, txn: TxnId, ballot: Ballot, node: &mut dyn StorageNodeAccess) -> bool {
        self.acceptor.quorum.mode() == ClusterMode::SingleMaster
            && txn.epoch == self.writer_epoch()
            && ballot.proposer != self.acceptor.holder(SINGLE_MASTER_SLOT)
            && query_instances(node, |registry| registry.writer_lease.is_lease_active(self.now))
    }

    /// Returns whether the node refuses proposals because of a write error or too many undecided
    /// transactions.
    fn is_overloaded(&self) -> bool {
        self.write_error.is_some()
            || self.log.failed.is_some()
            || self.acceptor.undecided_count() >= self.limits.undecided_max
    }

    /// Returns why this node currently refuses proposals, if it does.
    pub fn proposal_refusal_reason(&self) -> Option<String> {
        self.proposal_refusal_reason_given(self.write_error.as_ref(), false)
    }

    /// `fills_gap` says that later commits wait for the proposal, so that this node cannot catch up without it.
    fn proposal_refusal_reason_given(&self, write_error: Option<&String>, fills_gap: bool) -> Option<String> {
        let (id, limit) = (self.disk.id.0, self.limits.undecided_max);
        let crowded = || {
            (self.acceptor.undecided_count() >= limit).then(|| {
                format!(
                    "storage node {id}: {limit} transactions are still committing; new writes are refused until some of them finish"
                )
            })
        };
        let behind = || {
            (!fills_gap && self.acceptor.is_behind(self.limits.ahead_large_max)).then(|| {
                format!("storage node {id}: writes are refused until it has caught up on missed transactions")
            })
        };
        self.vote_refusal_reason().or_else(|| write_error.cloned()).or_else(crowded).or_else(behind)
    }

    /// Returns why this node currently cannot vote or promise, if it cannot.
    fn vote_refusal_reason(&self) -> Option<String> {
        let id = self.disk.id.0;
        match self.disk.membership {
            Membership::Member(_) => self.log.failed.clone(),
            Membership::Empty | Membership::Forming(_) => Some(
                "the cluster's storage is not initialized yet: initialization needs all storage nodes to be running at the same time"
                    .to_owned(),
            ),
            Membership::Lost(_) => {
                let lost = match &self.disk.damage {
                    Some(reason) => format!("storage node {id}: its rows are damaged ({reason})"),
                    None => format!("storage node {id} lost its disk"),
                };
                let state = self.join.as_ref().map(Readmission::describe).unwrap_or_default();
                Some(format!("{lost} and is being rebuilt from the other storage nodes: {state}"))
            }
        }
    }

    fn run_acceptor(
        &mut self,
        from: Option<ConnectionId>,
        request: Request,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        let mut acceptor_actions = std::mem::take(&mut self.acceptor_actions);
        // Update the writer lease's epoch after every fence request, even a rejected one, because the lease
        // state may already have advanced to the requested epoch.
        let mut writer_slot = matches!(request, Request::Fence { .. });
        self.acceptor.handle(request, node.rows(), &mut acceptor_actions);
        for action in acceptor_actions.drain(..) {
            match action {
                acceptor::AcceptorAction::Persist(record) => {
                    assert_invariant!(
                        self.is_member() && self.log.failed.is_none(),
                        "only a member with a working log votes or promises: this disk is {:?}",
                        self.disk.membership
                    );
                    self.log.awaited = true;
                    self.buffer_record(&record);
                }
                acceptor::AcceptorAction::PersistLazily(record) => self.buffer_record(&record),
                acceptor::AcceptorAction::Reply(reply) => {
                    if let Some(from) = from {
                        self.reply_with_leases(from, reply, node);
                    }
                }
                acceptor::AcceptorAction::Feed(items) => self.publish_decided(items, out),
                acceptor::AcceptorAction::ContradictoryDecision(txn) => {
                    out.push(StorageAction::Notice(StorageLogEvent::ContradictoryDecision(txn)))
                }
                acceptor::AcceptorAction::WriterSlotsChanged => {
                    writer_slot = true;
                    out.push(StorageAction::WriterSlotsChanged);
                }
                acceptor::AcceptorAction::GenerationsChanged => {
                    self.pending_replies.push(StorageAction::Generations(self.acceptor.generations()));
                }
            }
        }
        self.acceptor_actions = acceptor_actions;
        if writer_slot {
            out.push(StorageAction::SetWriterEpoch(self.writer_epoch()));
        }
    }

    fn publish_decided(&mut self, items: Vec<ChangeFeedItem>, out: &mut Vec<StorageAction>) {
        self.unlogged.extend(items.iter().cloned());
        // Publish all of a batch's decisions together, because each message wakes every subscriber.
        match out.iter_mut().rev().find(|action| !matches!(action, StorageAction::ApplyToRows)) {
            Some(StorageAction::Feed(begun)) => begun.extend(items),
            _ => out.push(StorageAction::Feed(items)),
        }
        if self.log.pending.is_empty() {
            self.apply_logged_to_row_store(out);
        }
    }
}

/// Returns the reason, if any, why a storage node must not vote although its disk says that it is a member.
/// `rows` is the newest version vector that its row store may include.
pub fn detect_lost_state(
    id: StorageId,
    generation: DiskGeneration,
    log: &Acceptor,
    rows: &VersionVector,
) -> Option<String> {
    let ordered = log.ordering().ordered();
    if !ordered.covers(rows) {
        // The row store only receives logged transactions. If it is ahead of the log, the end of the log was
        // lost, along with the promises in it.
        return Some(format!(
            "the stored rows are at position {rows}, but the write-ahead log ends earlier, at {ordered}"
        ));
    }
    let other = log.generations().get(id) != generation;
    other.then(|| "another disk has replaced this storage node's disk".to_owned())
}

/// Returns the transaction that a propose, accept or prepare request refers to.
fn request_txn(request: &Request) -> Option<TxnId> {
    match request {
        Request::Propose(txn) => Some(txn.id),
        Request::Accept { txn, .. } | Request::Prepare { txn, .. } => Some(*txn),
        _ => None,
    }
}

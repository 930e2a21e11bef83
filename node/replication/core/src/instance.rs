//! The instance state machine: an instance's writer slot, commits and reads from the volume.
//!
//! ```text
//! storage node connections and replies ─┐                        ┌─▶ send, close
//!                     session requests ─┼─▶ InstanceStateMachine ─┼─▶ apply to the cache
//!                       end of a batch ─┘                        └─▶ respond
//! ```
//!
//! It combines voting and recovery ([`Coordinator`]), writer election ([`Election`]), connections
//! ([`StorageLinks`]) and reads ([`BlockReadTracker`], [`ReadIndexTracker`]). Its submodules manage the writer slot
//! (`writer_slot`), pending commits (`commits`, `recent_commits`), unsent decisions (`decisions`), the feed
//! (`change_feed`), and the messages to and from other instances (`direct_links`, `direct_commits`,
//! `shared_rounds`, `round_packer`, `distribution`). A driver feeds it every event and performs the resulting actions in order.
//!
//! Invariants: everything that a response relies on is applied before the response is sent. A writer stops
//! counting a node's lease before it closes the connection to that node, and keeps enforcing its lease until
//! its sessions know that the writer slot is lost.

mod change_feed;
mod commits;
mod decisions;
mod direct_commits;
mod direct_links;
mod distribution;
mod own_liveness;
mod reads;
mod recent_commits;
mod round_packer;
mod shared_rounds;
#[cfg(test)]
mod tests;
mod writer_slot;

use std::time::Duration;

use crate::block_reads::BlockReadTracker;
use crate::coordinator::{Coordinator, CoordinatorAction, Millis, Proposal};
use crate::election::{Election, SINGLE_MASTER_SLOT};
use crate::ids::{Epoch, Incarnation, StorageId, TxnId, TxnOutcome, TxnStreamId, VersionVector, WriterSlot};
use crate::invariants::assert_invariant;
use crate::liveness::ClusterHealth;
use crate::quorum::{ClusterMode, Quorum};
use crate::read_index::{self, ReadIndexTracker, SLOW_MS};
use crate::read_leases::CommitAckQueue;
use crate::storage_links::{ChangeFeedSubscription, StorageLinks};
use crate::txn::SharedTxn;
use crate::wire::{
    BlockRequest, ChangeFeedItem, InstanceInfo, InstanceMessage, InstanceRole, Reply, Request, RowBlock,
};

use commits::{NodeRefusals, PendingCommits};
use decisions::DecisionOutbox;
use direct_commits::DirectCommits;
use direct_links::DirectLinks;
use distribution::CommitDistribution;
use recent_commits::RecentCommits;
use round_packer::RoundPacker;
use shared_rounds::SharedRounds;
use writer_slot::{PendingStepDown, WriterState};

pub use commits::CommitError;
pub use direct_links::{DialTarget, DirectLinkEvent};
pub use shared_rounds::RoundSharing;
pub use writer_slot::Takeover;

/// The types that the caller uses to route each kind of response back to the requesting session. A handle is
/// passed in with a request and returned with its response.
pub trait ReplyHandleTypes {
    type Commit;
    type ReadIndex;
    type BlockRead;
    type StepDown;
}

/// The instance's identity and its request timeouts.
#[derive(Clone, Debug)]
pub struct StateMachineConfig {
    pub incarnation: Incarnation,
    pub name: String,
    /// The instance's number, which in multi-master mode is also its writer slot.
    pub ordinal: u16,
    pub quorum: Quorum,
    /// How long a commit waits for its outcome. For a large transaction, upload progress restarts the
    /// timeout.
    pub commit_timeout: Millis,
    /// Timeout for block reads and read index requests.
    pub read_timeout: Millis,
}

pub enum SessionRequest<A: ReplyHandleTypes> {
    /// Commit the proposal. The state machine assigns its ticket.
    Commit(Proposal, A::Commit),
    /// Wait until every commit acknowledged anywhere before now is applied.
    ReadIndex(A::ReadIndex),
    /// Read a block of rows. The state machine assigns the request id.
    BlockRead(BlockRequest, A::BlockRead),
    /// Finish in-flight commits and release the writer slot. If `permanent` is set, never acquire one again.
    StepDown { permanent: bool, requester: A::StepDown },
    /// The writer is about to step down and has named a successor: this instance (`me`) or another one.
    Successor { me: bool },
}

pub enum InstanceEvent<A: ReplyHandleTypes> {
    /// A voting storage node has connected. `near` means that it is in the instance's zone.
    NodeUp { node: StorageId, near: bool },
    /// The connection to a storage node was lost or is about to be closed.
    NodeDown(StorageId),
    /// A storage node has sent a reply.
    NodeReply(StorageId, Reply),
    /// A direct connection to another instance has changed its state or delivered a message.
    DirectLink(DirectLinkEvent),
    /// A session has sent a request.
    Request(SessionRequest<A>),
    /// An injected fault: ignore the storage nodes' change feed for the next few event batches.
    SuspendFeed,
    /// All queued events have been delivered. The driver sends this every few milliseconds while
    /// [`InstanceStateMachine::is_busy`], several times a second otherwise, and at
    /// [`InstanceStateMachine::next_deadline`].
    EndOfBatch {
        /// The oldest snapshot in use.
        low: VersionVector,
    },
}

pub enum SessionResponse<A: ReplyHandleTypes> {
    /// The result of a commit.
    Commit(A::Commit, Result<TxnId, CommitError>),
    /// An applied version vector that includes every commit acknowledged before the request, or the reason
    /// for the failure.
    ReadIndex(A::ReadIndex, Result<VersionVector, String>),
    /// The blocks of at least the first requested range, or the reason for the failure.
    BlockRead(A::BlockRead, Result<Vec<RowBlock>, String>),
    /// The writer slot is released, and the storage nodes were notified.
    StepDown(A::StepDown),
}

/// An effect that the caller of the state machine must perform. Actions are performed in the order given.
pub enum InstanceAction<A: ReplyHandleTypes> {
    /// Send to a storage node, if it is connected.
    Send(StorageId, Request),
    /// Send to every connected storage node.
    Broadcast(Request),
    /// Close the connection to a storage node, if it is still open, and reconnect.
    Close(StorageId),
    /// Send to another instance, if it is connected.
    SendToInstance(Incarnation, InstanceMessage),
    /// Keep connections open to these instances, and stop connecting to any others.
    Dial(Vec<DialTarget>),
    /// One of this instance's proposals is decided. This action is only for tracing.
    Decided(TxnId, TxnOutcome),
    /// Apply decided transactions to the cache, in this order.
    Apply(Vec<ChangeFeedItem>),
    /// Drop all cached rows and continue from this version vector.
    Reset(VersionVector),
    /// The new low-water mark: no instance reads a snapshot older than this vector.
    LowWater(VersionVector),
    /// Whether a commit that was reported as unknown is still undecided.
    UndecidedCommits(bool),
    /// Abort the transactions whose snapshots this vector covers, because storage has discarded their row versions.
    ExpireSnapshots(VersionVector),
    /// The storage nodes have started purging tombstones, so call [`crate::cache::Cache::begin_purging`].
    Purging,
    /// Reads may be served until this time. [`Millis::MAX`] means no limit.
    ReadsUntil(Millis),
    /// In multi-master mode, local reads are linearizable until this time. 0 means that a read must first ask
    /// the storage nodes for a read index.
    ReadLeaseUntil(Millis),
    /// The instance's writer role changed. `Some` means that it holds the writer slot, has applied all
    /// earlier epochs, and may write. `None` means that it lost the slot, so open transactions that have
    /// written can no longer commit.
    WriterSlot(Option<TxnStreamId>),
    /// Send a response to a session.
    Respond(SessionResponse<A>),
    /// Write a log line with this message and details.
    Log(LogLevel, &'static str, String),
}

/// Severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// A normal state change.
    Info,
    /// A problem that does not stop the instance.
    Warn,
}

/// An instance's view of its volume and of its own role.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VolumeStatus {
    /// Number of connected, voting storage nodes.
    pub nodes_up: usize,
    /// The writer slot held and open for writing, with its epoch.
    pub writer_slot: Option<(WriterSlot, Epoch)>,
    pub acquiring: bool,
    /// Whether the instance receives changes from a storage node, has caught up at least once, and is
    /// connected to a read quorum.
    pub following: bool,
    /// In single-master mode, the name and epoch of the newest known writer.
    pub writer: Option<(String, Epoch)>,
    pub instances: Vec<InstanceInfo>,
    pub health: ClusterHealth,
    /// Whether this instance has lacked a write quorum for so long that it must give up its locks.
    pub has_failed: bool,
    /// Upper bound on this instance's replication lag at the last measurement, in microseconds.
    pub lag_us: Option<u64>,
    /// The failover or switchover by which this instance became the writer.
    pub takeover: Option<Takeover>,
}

pub struct InstanceStateMachine<A: ReplyHandleTypes> {
    config: StateMachineConfig,
    time: Duration,
    now: Millis,
    coordinator: Coordinator,
    election: Election,
    links: StorageLinks,
    blocks: BlockReadTracker<A::BlockRead>,
    read_index: ReadIndexTracker<A::ReadIndex>,
    /// When the last read index probe, which measures replication lag, started.
    probe_started: Duration,
    lag_us: Option<u64>,
    /// The version vector that the cache will have reached once the caller has performed all emitted actions.
    applied: VersionVector,
    /// The applied position without the outcomes that only other instances have delivered.
    feed_position: VersionVector,
    /// The oldest snapshot in use at the end of the last batch.
    low: VersionVector,
    /// Whether snapshots were discarded during this batch of events.
    snapshots_were_discarded: bool,
    reads_until: Millis,
    read_lease_until: Millis,
    /// Whether the feed has delivered new commits since the applied position was last reported to the storage nodes.
    applied_unreported: bool,
    writer_state: WriterState,
    step_downs: Vec<PendingStepDown<A::StepDown>>,
    commits: PendingCommits<A::Commit>,
    awaiting_readers: CommitAckQueue<A::Commit>,
    decisions: DecisionOutbox,
    direct: DirectLinks,
    direct_commits: DirectCommits,
    shared_rounds: SharedRounds,
    packer: RoundPacker,
    distribution: CommitDistribution,
    recent_commits: RecentCommits,
    refusals: NodeRefusals,
    own_liveness: own_liveness::OwnLiveness,
    jitter: u64,
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    pub fn new(config: StateMachineConfig) -> InstanceStateMachine<A> {
        let (quorum, incarnation) = (config.quorum, config.incarnation);
        InstanceStateMachine {
            time: Duration::ZERO,
            now: 0,
            coordinator: Coordinator::new(quorum, incarnation),
            election: Election::new(incarnation, quorum),
            links: StorageLinks::new(quorum, usize::from(config.ordinal)),
            blocks: BlockReadTracker::new(quorum.nodes(), config.read_timeout),
            read_index: ReadIndexTracker::new(quorum.read(), config.read_timeout),
            probe_started: Duration::ZERO,
            lag_us: None,
            applied: VersionVector::new(),
            feed_position: VersionVector::new(),
            low: VersionVector::new(),
            snapshots_were_discarded: false,
            reads_until: Millis::MAX,
            read_lease_until: 0,
            applied_unreported: false,
            writer_state: WriterState::default(),
            step_downs: Vec::new(),
            commits: PendingCommits::new(config.commit_timeout),
            awaiting_readers: CommitAckQueue::new(incarnation, quorum),
            decisions: DecisionOutbox::new(quorum),
            direct: DirectLinks::default(),
            direct_commits: DirectCommits::default(),
            shared_rounds: SharedRounds::default(),
            packer: RoundPacker::default(),
            distribution: CommitDistribution::default(),
            recent_commits: RecentCommits::default(),
            refusals: NodeRefusals::new(quorum),
            own_liveness: own_liveness::OwnLiveness::default(),
            jitter: incarnation.0.wrapping_mul(0x9e37_79b9_7f4a_7c15),
            config,
        }
    }
    /// Sets the fragment size for bulk payload uploads.
    pub fn with_fragment_bytes(mut self, bytes: usize) -> InstanceStateMachine<A> {
        self.coordinator = self.coordinator.with_fragment_bytes(bytes);
        self
    }

    /// Sets the minimum and maximum time without a writer after the writer is lost. Zero makes failovers as
    /// fast as possible.
    pub fn set_failover_delay(&mut self, min_ms: Millis, max_ms: Millis) {
        self.writer_state.failover_delay = (min_ms, max_ms.max(min_ms));
    }

    /// Sets when this instance's proposals may travel through another instance.
    pub fn set_round_sharing(&mut self, policy: RoundSharing) {
        self.shared_rounds.policy = policy;
    }

    /// Handles an event at the monotonic `time` and appends the resulting actions to `out`.
    pub fn step(&mut self, event: InstanceEvent<A>, time: Duration, out: &mut Vec<InstanceAction<A>>) {
        self.time = time;
        self.now = Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX);
        let first_action = out.len();
        match event {
            InstanceEvent::NodeUp { node, near } => {
                self.links.on_connected(node, near, self.now);
                let announcements =
                    self.direct.announcement().into_iter().chain(self.own_liveness.announcement());
                out.extend(announcements.map(|request| InstanceAction::Send(node, request)));
                self.with_coordinator(out, |coordinator| coordinator.node_up(node));
            }
            InstanceEvent::NodeDown(node) => self.on_connection_lost(node, out),
            InstanceEvent::NodeReply(node, reply) => {
                self.collect_reply(node, &reply);
                self.handle_reply(node, reply, out);
            }
            InstanceEvent::DirectLink(event) => self.handle_direct_link_event(event, out),
            InstanceEvent::Request(request) => self.handle_request(request, out),
            InstanceEvent::SuspendFeed => self.suspend_feed(out),
            InstanceEvent::EndOfBatch { low } => self.end_batch(low, out),
        }
        self.decisions.attach(out, first_action, time);
    }
    /// Returns the time at which delayed decisions or proposals must be sent, if there are any.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.decisions.deadline().into_iter().chain(self.packer.deadline()).min()
    }
    /// Returns whether operations are in progress, in which case the caller must send `EndOfBatch` events
    /// frequently.
    pub fn is_busy(&self) -> bool {
        self.coordinator.in_flight() > 0
            || self.is_acquiring()
            || self.writer_state.held_stream().is_none() && self.election.is_campaign_pending()
            || !self.commits.parked.is_empty()
            || !self.awaiting_readers.waiting.is_empty()
            || self.read_index.is_waiting_for_feed()
            || self.links.is_feed_awaited()
            || self.shared_rounds.is_busy()
            || !self.step_downs.is_empty()
    }
    /// Returns the number of commits that are proposed but not yet acknowledged.
    pub fn proposed_count(&self) -> usize {
        self.coordinator.proposed_count() + self.awaiting_readers.waiting.len()
    }
    /// Returns the version vector that the cache will have reached once the caller has performed all emitted
    /// actions.
    pub fn applied(&self) -> &VersionVector {
        &self.applied
    }
    /// Returns how many rejected proposals have been retried.
    pub fn reproposal_count(&self) -> u64 {
        self.commits.reproposals
    }
    /// Returns how many of this instance's proposals were sent through another instance.
    pub fn relayed_count(&self) -> u64 {
        self.shared_rounds.relayed
    }
    /// Returns the factor, from 1 to 10, by which slow round trips should lengthen the waits that gather commits
    /// into one round. It is 1 on a fast host, and in single-master mode.
    pub fn gather_scale(&self) -> u32 {
        match self.mode() {
            ClusterMode::SingleMaster => 1,
            ClusterMode::MultiMaster => {
                (self.round_trip_timeout() / crate::round_trip::TIMEOUT_MIN_MS) as u32
            }
        }
    }
    /// Returns the number of other instances to which a direct connection is known to work.
    pub fn direct_link_count(&self) -> usize {
        self.direct.confirmed().count()
    }
    pub fn status(&self) -> VolumeStatus {
        let nodes_up = self.coordinator.nodes_up();
        VolumeStatus {
            nodes_up,
            writer_slot: self.writer_slot().map(|stream| (stream.writer_slot, stream.epoch)),
            acquiring: self.is_acquiring(),
            // Until the instance has caught up once, its reads may miss commits from before it started.
            following: self.can_follow() && self.lag_us.is_some(),
            writer: self.current_writer(),
            instances: self.election.instances().to_vec(),
            health: self.election.detector.health(self.now),
            has_failed: self.own_liveness.has_failed(self.now),
            lag_us: self.lag_us,
            takeover: self.writer_state.takeover.clone(),
        }
    }
    /// Returns whether the instance has the connections that it needs to catch up.
    fn can_follow(&self) -> bool {
        self.links.feed.is_some() && self.coordinator.nodes_up() >= self.config.quorum.read()
    }
    fn current_writer(&self) -> Option<(String, Epoch)> {
        let holder =
            self.election.holder(SINGLE_MASTER_SLOT).filter(|_| self.mode() == ClusterMode::SingleMaster)?;
        let name = match holder.incarnation == self.config.incarnation {
            true => &self.config.name,
            false => &self.election.instance(holder.incarnation)?.name,
        };
        holder.active.then(|| (name.clone(), holder.epoch))
    }
    /// Describes the operations in progress, for diagnosing stalls.
    pub fn describe(&self) -> String {
        format!(
            "{:?}, applied {}, feed {:?}, commits: {} proposed, {} parked, {} waiting for readers; {}",
            self.writer_state.phase,
            self.applied,
            self.links.feed,
            self.commits.proposed.len(),
            self.commits.parked.len(),
            self.awaiting_readers.waiting.len(),
            self.coordinator.describe()
        )
    }

    fn mode(&self) -> ClusterMode {
        self.config.quorum.mode()
    }
    /// Returns a pseudo-random number. The sequence differs between incarnations.
    fn jitter(&mut self) -> u64 {
        self.jitter = self.jitter.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        self.jitter >> 33
    }

    /// Calls `act` on the coordinator and handles the actions that it produces.
    fn with_coordinator<R>(
        &mut self,
        out: &mut Vec<InstanceAction<A>>,
        act: impl FnOnce(&mut Coordinator) -> R,
    ) -> R {
        self.coordinator.now = self.now;
        let result = act(&mut self.coordinator);
        let mut steps = std::mem::take(&mut self.coordinator.out);
        for step in steps.drain(..) {
            match step {
                CoordinatorAction::Send(node, request) => out.push(InstanceAction::Send(node, request)),
                CoordinatorAction::Broadcast(Request::Propose(txn)) => self.route_proposal(txn, out),
                CoordinatorAction::Broadcast(request) => out.push(InstanceAction::Broadcast(request)),
                CoordinatorAction::Decided(txn, outcome) => self.announce_decision(&txn, outcome, out),
                CoordinatorAction::Apply(item) => {
                    change_feed::advance_past(&mut self.feed_position, std::slice::from_ref(&item));
                    self.apply(vec![item], out);
                }
                CoordinatorAction::Finish(ticket, finish) => self.finish_commit(ticket, finish, out),
                CoordinatorAction::UploadProgress(ticket) => self.commits.extend_deadline(ticket, self.now),
                // The coordinator has broadcast the decision, so the feed must not hold it back.
                CoordinatorAction::Resolved(txn, _) => self.unconfirm_writer(txn.writer_slot),
                CoordinatorAction::WriterSlotAcquired(stream) => self.on_writer_slot_acquired(stream),
                CoordinatorAction::AcquireFailed(granted) => self.on_acquire_failed(granted),
                CoordinatorAction::WriterSlotLost(_) => {
                    self.lose_writer_slot("a storage node reports that another writer has taken over", out)
                }
                CoordinatorAction::NodeUnable(node, reason) => {
                    // The node will get the transaction from its peers later, and a read would wait for that.
                    self.links.mark_slow(node, self.now);
                    if self.refusals.unable(node, &reason, self.now) {
                        let details = format!("{reason} (reported by node {})", node.0);
                        out.push(InstanceAction::Log(
                            LogLevel::Warn,
                            "a storage node is refusing writes",
                            details,
                        ));
                    }
                }
            }
        }
        self.coordinator.out = steps;
        result
    }

    fn announce_decision(&mut self, body: &SharedTxn, outcome: TxnOutcome, out: &mut Vec<InstanceAction<A>>) {
        let txn = body.id;
        out.push(InstanceAction::Decided(txn, outcome));
        let distributed_to = self.distribution.recipients_of(txn);
        self.send_outcome_directly(body, outcome, |slot| !distributed_to.contains(slot), out);
        self.shared_rounds.load.on_decided(txn, self.time);
        match outcome {
            // The relay sends the decision with its next round.
            TxnOutcome::Commit if self.includes_other_instances(distributed_to) => {
                self.decisions.forward(txn)
            }
            TxnOutcome::Commit => self.decisions.queue_commit(txn, self.time, self.round_trip_timeout()),
            TxnOutcome::Abort => {
                out.push(InstanceAction::Broadcast(Request::Decide { txn, outcome, body: None }))
            }
        }
    }

    /// Returns a duration that few votes, and few waits for the readers of a commit, exceed.
    fn round_trip_timeout(&self) -> Millis {
        self.coordinator.vote_round_trip.timeout().max(self.awaiting_readers.round_trip.timeout())
    }

    /// Starts recovery of a transaction that blocks progress: immediately if its writer has failed, otherwise
    /// after a delay.
    fn recover_blocking_txn(&mut self, txn: TxnId, out: &mut Vec<InstanceAction<A>>) {
        let delay = self.election.recovery_delay(txn, self.read_index.recovery_delay(self.now));
        self.with_coordinator(out, |coordinator| coordinator.resolve(txn, delay));
    }

    // ---- storage nodes ----

    /// Handles a lost connection to a storage node. The instance stops relying on that node's leases before
    /// it closes the connection.
    fn on_connection_lost(&mut self, node: StorageId, out: &mut Vec<InstanceAction<A>>) {
        self.links.on_disconnected(node);
        self.publish_writer_lease(out);
        self.publish_read_lease(out);
        assert_invariant!(
            !self.links.lease.is_granted_by(node) && !self.links.read_leases.is_granted_by(node),
            "an instance stops relying on a node's leases before it closes the connection: node {}",
            node.0
        );
        out.push(InstanceAction::Close(node));
        self.on_node_unavailable(node, out);
    }

    fn on_node_unavailable(&mut self, node: StorageId, out: &mut Vec<InstanceAction<A>>) {
        self.election.on_node_down(node);
        self.with_coordinator(out, |coordinator| coordinator.node_down(node));
        self.links.clear_feed_source(node);
        for id in self.blocks.reads_sent_to(node) {
            self.send_block_read(id, out);
        }
    }

    fn handle_reply(&mut self, node: StorageId, reply: Reply, out: &mut Vec<InstanceAction<A>>) {
        match reply {
            Reply::Beat { beat, lease } => {
                self.links.record_reply_time(node, self.now);
                let retry = self.links.on_heartbeat_reply(node, beat, lease);
                self.publish_writer_lease(out);
                if retry {
                    self.with_coordinator(out, |coordinator| coordinator.node_up(node));
                }
            }
            Reply::Topology { writer_slots, instances } => {
                let targets = direct_links::dial_targets(&instances, self.config.ordinal);
                self.election.update_view(node, writer_slots, instances);
                self.update_dial_targets(targets, out);
                let election = &self.election;
                self.awaiting_readers.retain_readers(|incarnation| election.instance(incarnation).is_some());
                let instances = election.instances().iter().map(|info| info.incarnation);
                self.decisions
                    .set_other_instances(instances.filter(|other| *other != self.config.incarnation));
            }
            Reply::Index { id, committed, pending, current, lease } => {
                let own = self
                    .coordinator
                    .stream()
                    .filter(|_| !self.commits.has_abandoned || self.mode() == ClusterMode::SingleMaster);
                let named = read_index::reported_vector(committed, &pending, own);
                if !current {
                    self.lose_writer_slot("the storage nodes have accepted a newer writer", out);
                }
                self.read_index.on_reply(node, id, &named, self.now);
                self.links.read_leases.on_read_index_reply(node, id, lease, &named);
            }
            Reply::Readers { txn, readers, earlier } => {
                if txn.writer_slot == self.own_writer_slot() {
                    self.awaiting_readers.reports(node, txn, &readers, earlier);
                    self.acknowledge_visible_commits(out);
                } else if earlier {
                    self.unconfirm_writer(txn.writer_slot);
                    self.links.on_commit_awaited(
                        node,
                        txn,
                        &self.applied,
                        self.round_trip_timeout(),
                        self.now,
                    );
                }
            }
            Reply::Applied { incarnation, applied } => {
                self.decisions.set_feed_source(incarnation, node);
                self.awaiting_readers.applied(incarnation, &applied);
                self.acknowledge_visible_commits(out);
            }
            Reply::Purging => out.push(InstanceAction::Purging),
            Reply::Subscribed { number } => self.links.on_subscribed(node, number),
            Reply::Feed { items, low } if self.links.is_feed_source(node) => self.apply_feed(items, low, out),
            Reply::FeedReset { at } if self.links.is_feed_source(node) => self.reset_feed(node, at, out),
            Reply::Feed { .. } | Reply::FeedReset { .. } => {}
            Reply::Block(block) => self.on_blocks(vec![block], out),
            Reply::Blocks(blocks) => self.on_blocks(blocks, out),
            Reply::ReadRefused { id, reason } => self.on_block_read_refused(node, id, reason, out),
            Reply::ReadLater { id } => {
                if self.blocks.on_retry_later(id, self.now) == Some(true) {
                    self.send_block_read(id, out);
                }
            }
            Reply::Refused { reason } => self.refusals.last = Some(reason),
            other => {
                if matches!(other, Reply::Voted { .. }) {
                    self.refusals.clear_refusal(node);
                }
                self.with_coordinator(out, |coordinator| coordinator.handle_reply(node, other));
            }
        }
    }

    // ---- sessions ----

    fn handle_request(&mut self, request: SessionRequest<A>, out: &mut Vec<InstanceAction<A>>) {
        match request {
            SessionRequest::Commit(proposal, requester) => self.commit(proposal, requester, out),
            SessionRequest::ReadIndex(requester) => self.read_index.enqueue(requester, self.now),
            SessionRequest::BlockRead(request, requester) => {
                let id = self.blocks.register(request, requester, self.now);
                self.send_block_read(id, out);
            }
            SessionRequest::StepDown { permanent, requester } => self.begin_step_down(permanent, requester),
            SessionRequest::Successor { me } => self.on_successor_announced(me),
        }
    }

    // ---- time ----

    fn end_batch(&mut self, low: VersionVector, out: &mut Vec<InstanceAction<A>>) {
        self.low = low;
        self.poll_direct_commits(out);
        self.poll_relayed_proposals(out);
        self.with_coordinator(out, |coordinator| coordinator.tick());
        self.send_heartbeat_if_due(out);
        self.poll_links(out);
        self.poll_liveness(out);
        self.poll_writer_slot(out);
        self.poll_commits(out);
        self.poll_step_downs(out);
        self.poll_read_index(out);
        self.poll_read_leases(out);
        self.poll_block_reads(out);
        self.pass_on_votes(out);
        self.poll_distribution(out);
        self.send_round_if_due(out);
        self.poll_direct_links(out);
    }

    fn send_heartbeat_if_due(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let held_stream =
            self.writer_state.held_stream().filter(|_| self.mode() == ClusterMode::SingleMaster);
        let epoch = held_stream.map_or(Epoch(0), |stream| stream.epoch);
        let Some(beat) = self.links.next_heartbeat(epoch, self.now) else { return };
        // Report the writer role as soon as acquisition starts, so that the new holder is not mistaken for
        // one that has stepped down.
        let holds = self.writer_slot().is_some() || self.is_acquiring();
        let role = if holds { InstanceRole::Writer } else { InstanceRole::Reader };
        let lag =
            self.lag_us.filter(|_| self.writer_slot().is_none() || self.mode() == ClusterMode::MultiMaster);
        let lag_us = lag.map_or(0, |us| u32::try_from(us).unwrap_or(u32::MAX));
        // Report an oldest snapshot that also covers the dependencies of pending commits. Otherwise storage
        // nodes could purge tombstones that those commits have not seen, and would then reject them.
        let low = match self.mode() {
            ClusterMode::MultiMaster => {
                self.commits.deps().fold(self.low.clone(), |low, deps| low.meet(deps))
            }
            ClusterMode::SingleMaster => self.low.clone(),
        };
        let applied = self.applied.clone();
        out.push(InstanceAction::Broadcast(Request::Heartbeat { beat, role, epoch, applied, low, lag_us }));
    }

    fn poll_links(&mut self, out: &mut Vec<InstanceAction<A>>) {
        if let Some(milliseconds) = self.links.detect_stall(self.now) {
            self.election.detector.on_stall();
            let details = format!("for {milliseconds} ms");
            out.push(InstanceAction::Log(LogLevel::Warn, "the thread that communicates with the storage nodes was stalled; check whether the instance is short of CPU", details));
        }
        while let Some(node) = self.links.next_timed_out_node(self.now) {
            let details = format!("storage node {}", node.0);
            out.push(InstanceAction::Log(
                LogLevel::Warn,
                "a connected storage node has stopped answering heartbeats",
                details,
            ));
            self.on_node_unavailable(node, out);
        }
        if let Some(ChangeFeedSubscription { to, number, instead_of }) =
            self.links.select_feed_source(&mut self.read_index, self.now)
        {
            out.extend(instead_of.map(|node| InstanceAction::Send(node, Request::Unsubscribe)));
            out.push(InstanceAction::Send(
                to,
                Request::Subscribe { number, from: self.feed_position.clone() },
            ));
        }
    }
}

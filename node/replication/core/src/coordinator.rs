//! The coordinator: an instance's side of the commit protocol. It drives the instance's proposals, recovers
//! undecided transactions of any writer, and acquires a writer slot.
//!
//! The rules are in `docs/rfcs/0001-commit-protocol.md`, section 3.
//!
//! ```text
//! Propose ─▶ Fast ─ F accepts ───────────────────────────────▶ committed
//!             │ ├─ X rejects ────────────────────────────────▶ aborted
//!             │ ├─ Q accepts, no more to come ─▶ Second(COMMIT) ─ Q accepted ─▶ committed
//!             │ ├─ too few can still accept ──▶ Second(ABORT) ─ Q accepted ──▶ aborted
//!             └─ none of these, or a Nack ──▶ recovery by ballots ──────────▶ either
//! ```
//!
//! Invariants:
//!
//! - Only one value is ever sent at ballot 1.
//! - A commit is reported to its client once it and all earlier transactions of its stream are decided. An
//!   abort is reported immediately.
//! - No coordinator state is durable. If the process exits, its transactions are recovered by any node that
//!   needs their outcome.
//! - Replies count toward one quorum only if they were sent under the same [`Generations`]. When a disk is
//!   replaced, all undecided requests are sent again.
//!
//! A large transaction is proposed once enough storage nodes have its bulk payload (see `upload`). Until then
//! it has no sequence number and blocks no other transaction. Retransmissions are always small.

mod fencing;
mod recovery;
#[cfg(test)]
mod tests;
mod upload;
mod votes;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use foldhash::HashMap;

use crate::acceptor::opened_stream;
use crate::ids::{
    Ballot, Epoch, Incarnation, Seq, StorageId, StreamPosition, TxnId, TxnOutcome, TxnStreamId, VersionVector,
};
use crate::invariants::{assert_invariant, debug_assert_invariant};
use crate::membership::{DiskGenerations, NODES_MAX};
use crate::quorum::{ClusterMode, Quorum};
use crate::round_trip::RoundTripEstimator;
use crate::txn::{BulkPayload, ReadCheck, SharedTxn, Txn, Write};
use crate::wire::{ChangeFeedItem, EpochClosure, Reply, Request};

use fencing::{FenceAttempt, FenceReport};
use recovery::TxnRecovery;
use upload::PayloadUploads;

pub use upload::FRAGMENT_BYTES;

/// Milliseconds on a monotonic clock.
pub type Millis = u64;

/// How long a proposal that cannot make progress waits before its outcome is decided by Paxos recovery.
const STUCK_TIMEOUT_MS: Millis = 60;
/// How long a proposal waits while too many storage nodes are unable to vote. Paxos recovery then aborts it,
/// which works because such nodes refuse new proposals but still take part in recovery.
const UNABLE_TIMEOUT_MS: Millis = 1_000;
/// How long a transaction recovery that has a quorum of Paxos promises waits for the remaining nodes.
const PROMISE_GRACE_MS: Millis = 15;
/// Initial retransmission delay for an unanswered request. It doubles with each attempt.
const RESEND_MS: Millis = 500;
/// Upper limit of the retransmission delay.
const RESEND_MAX_MS: Millis = 4_000;
/// How long a proposal waits for outstanding votes after a write quorum has voted without deciding it.
const SPLIT_VOTE_TIMEOUT_MS: Millis = 2_000;
/// Maximum number of remembered transactions whose clients timed out before learning the outcome.
const ABANDONED_MAX: usize = 256;
/// Delay before asking a storage node for the writer slot again, after it refused because the current
/// writer's lease was still valid.
const LEASED_RETRY_MS: Millis = 20;
/// Processes that compete to recover the same transaction back off for a random time. The initial upper bound
/// is this value or the duration of the failed attempt, whichever is longer, because a round can take a
/// second on a busy host. The bound doubles with each attempt, up to a limit, until one process completes
/// both Paxos phases.
const RECOVERY_BACKOFF_MS: Millis = 16;
const RECOVERY_BACKOFF_MAX_MS: Millis = 2_000;
/// Maximum number of remembered transaction outcomes.
const RESOLVED_MAX: usize = 4096;

/// A transaction submitted for commit, before it has a transaction id.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// Identifies the proposal to the caller that submitted it.
    pub ticket: u64,
    pub deps: VersionVector,
    /// The writes, sorted by key, one per key.
    pub writes: Vec<Write>,
    pub checks: Vec<ReadCheck>,
    /// For a large transaction, the payload that replaces `writes` and `checks`.
    pub bulk: Option<BulkPayload>,
}

/// The result of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProposalResult {
    /// Committed. The transaction is applied locally before this is reported.
    Committed(TxnId),
    /// Aborted. If `stale` is set, a row that the transaction read has since been overwritten, so a retry
    /// cannot succeed. Otherwise it conflicted with the undecided transactions in `blockers`.
    Aborted { stale: bool, blockers: Vec<TxnId> },
    /// Not proposed: this instance holds no writer slot, or not in the epoch in which the transaction began.
    NoWriterSlot,
}

/// An effect that the coordinator's caller must perform. Actions are performed in the order given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CoordinatorAction {
    Send(StorageId, Request),
    /// Send to every connected storage node.
    Broadcast(Request),
    /// One of this instance's proposals is decided. The caller must send the decision to the storage nodes.
    Decided(SharedTxn, TxnOutcome),
    /// Apply the next of this instance's own decided transactions to the cache.
    Apply(ChangeFeedItem),
    /// Report the result of the proposal with this ticket.
    Finish(u64, ProposalResult),
    /// More of this proposal's bulk payload has reached a storage node, so its timeout can be extended.
    UploadProgress(u64),
    /// A recovery has decided the transaction.
    Resolved(TxnId, TxnOutcome),
    /// This instance acquired the writer slot. It may propose transactions in the new epoch once it has
    /// applied everything from the earlier epochs.
    WriterSlotAcquired(TxnStreamId),
    /// The writer slot was not acquired, because storage nodes promised or granted it to a competitor. The
    /// value is the highest epoch known to be granted.
    AcquireFailed(Epoch),
    /// The writer slot was lost to this epoch. Undecided proposals remain until their outcome is known.
    WriterSlotLost(Epoch),
    /// A storage node cannot vote, for the given reason.
    NodeUnable(StorageId, String),
}

#[derive(Debug)]
enum ProposalPhase {
    Fast,
    SecondRound { value: TxnOutcome, accepted: NodeSet, blocked: NodeSet },
    Recovering,
    Decided(TxnOutcome),
}

struct OpenProposal {
    ticket: Option<u64>,
    txn: SharedTxn,
    accepts: NodeSet,
    rejects: NodeSet,
    /// Nodes whose last reply said that they cannot accept proposals. This is not a vote.
    unable: NodeSet,
    stale: bool,
    blockers: Vec<TxnId>,
    phase: ProposalPhase,
    since: Millis,
    /// When a write quorum had voted.
    quorum_voted_at: Option<Millis>,
    sent: Millis,
    /// How long after `sent` the request is retransmitted.
    resend: Millis,
}

impl OpenProposal {
    /// Returns the request to send to a storage node that has not replied.
    fn request(&self) -> Option<Request> {
        match &self.phase {
            ProposalPhase::Fast => Some(Request::Propose(self.txn.clone())),
            ProposalPhase::SecondRound { value, .. } => Some(second_round_request(&self.txn, *value)),
            ProposalPhase::Recovering | ProposalPhase::Decided(_) => None,
        }
    }
}

/// A set of storage nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeSet(u8);

impl NodeSet {
    pub(crate) fn add(&mut self, node: StorageId) {
        self.0 |= 1 << node.0;
    }
    pub(crate) fn remove(&mut self, node: StorageId) {
        self.0 &= !(1 << node.0);
    }
    pub(crate) fn contains(self, node: StorageId) -> bool {
        self.0 & (1 << node.0) != 0
    }
    pub(crate) fn len(self) -> usize {
        self.0.count_ones() as usize
    }
    pub(crate) fn difference(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 & !other.0)
    }
    fn union(self, other: NodeSet) -> NodeSet {
        NodeSet(self.0 | other.0)
    }
}

/// An instance's commit protocol state machine. The caller sets `now` before each call and drains `out`
/// afterwards.
pub(crate) struct Coordinator {
    pub(crate) now: Millis,
    pub(crate) out: Vec<CoordinatorAction>,
    quorum: Quorum,
    incarnation: Incarnation,
    connected: NodeSet,
    /// Connected storage nodes that have reported the newest disk generations. Only their replies count
    /// toward a quorum.
    up: NodeSet,
    /// The newest disk generations reported by any node.
    generations: DiskGenerations,
    reported_generations: [DiskGenerations; NODES_MAX],
    /// The record that ended the previous epochs when this instance acquired its current writer slot.
    closure: Option<EpochClosure>,
    next: Seq,
    open: BTreeMap<TxnId, OpenProposal>,
    /// The version vector up to which this instance is known to have applied transactions.
    applied: VersionVector,
    /// The position up to which a reset of the change feed has skipped this instance's own proposals. The
    /// feed will not report their outcomes.
    skipped_to: StreamPosition,
    uploads: PayloadUploads,
    /// Transactions that released their row locks but may still commit. Used in single-master mode.
    abandoned: VecDeque<SharedTxn>,
    pub(crate) newest_abandoned: Option<TxnId>,
    /// The newest transaction that was evicted from `abandoned`. A proposal that has not seen it may write
    /// the same keys as an evicted transaction.
    forgotten: Option<TxnId>,
    recoveries: BTreeMap<TxnId, TxnRecovery>,
    fencing: Option<FenceAttempt>,
    resolved: HashMap<TxnId, TxnOutcome>,
    resolved_order: VecDeque<(TxnId, TxnOutcome)>,
    highest_round: u32,
    /// Measures the time from a proposal until a write quorum has voted.
    pub(crate) vote_round_trip: RoundTripEstimator,
    random: u64,
}

impl Coordinator {
    pub(crate) fn new(quorum: Quorum, incarnation: Incarnation) -> Coordinator {
        Coordinator {
            now: 0,
            out: Vec::new(),
            quorum,
            incarnation,
            connected: NodeSet::default(),
            up: NodeSet::default(),
            generations: DiskGenerations::default(),
            reported_generations: [DiskGenerations::default(); NODES_MAX],
            closure: None,
            next: Seq(1),
            open: BTreeMap::new(),
            applied: VersionVector::new(),
            skipped_to: StreamPosition::default(),
            uploads: PayloadUploads::new(incarnation, FRAGMENT_BYTES),
            abandoned: VecDeque::new(),
            newest_abandoned: None,
            forgotten: None,
            recoveries: BTreeMap::new(),
            fencing: None,
            resolved: HashMap::default(),
            resolved_order: VecDeque::new(),
            highest_round: 1,
            vote_round_trip: RoundTripEstimator::default(),
            random: incarnation.0 | 1,
        }
    }
    /// Sets the fragment size for bulk payload uploads.
    pub(crate) fn with_fragment_bytes(mut self, bytes: usize) -> Coordinator {
        self.uploads = PayloadUploads::new(self.incarnation, bytes);
        self
    }
    pub(crate) fn stream(&self) -> Option<TxnStreamId> {
        self.closure.as_ref().map(opened_stream)
    }
    pub(crate) fn is_acquiring(&self) -> bool {
        self.fencing.is_some()
    }
    /// Returns the number of connected storage nodes whose replies count.
    pub(crate) fn nodes_up(&self) -> usize {
        self.up.len()
    }
    /// Returns the connected storage nodes whose replies count.
    pub(crate) fn up(&self) -> NodeSet {
        self.up
    }
    /// Returns the disk generations under which replies count.
    pub(crate) fn generations(&self) -> DiskGenerations {
        self.generations
    }
    /// Returns whether the proposal is in its first round, and a connected storage node has not voted on it.
    pub(crate) fn lacks_votes(&self, txn: TxnId) -> bool {
        let fast = self.open.get(&txn).filter(|open| matches!(open.phase, ProposalPhase::Fast));
        fast.is_some_and(|open| self.up.difference(open.accepts.union(open.rejects)).len() > 0)
    }
    /// Returns the number of this instance's transactions that are uploading, undecided, or waiting for an
    /// earlier one.
    pub(crate) fn in_flight(&self) -> usize {
        self.open.len() + self.uploads.unproposed_count()
    }
    /// Returns the number of proposed transactions that are undecided or waiting for an earlier one.
    pub(crate) fn proposed_count(&self) -> usize {
        self.open.len()
    }
    /// Describes the operations in progress, for diagnosing stalls.
    pub(crate) fn describe(&self) -> String {
        let open: Vec<String> =
            self.open.iter().map(|(txn, open)| format!("{txn} {:?}", open.phase)).collect();
        let recoveries: Vec<String> =
            self.recoveries.iter().map(|(txn, recovery)| format!("{txn} {}", recovery.describe())).collect();
        let fencing = self.fencing.as_ref().map(FenceAttempt::describe);
        let uploads = self.uploads.describe();
        format!("open {open:?}, uploads {uploads:?}, recoveries {recoveries:?}, fencing {fencing:?}")
    }
    /// Handles a new connection to a voting storage node.
    pub(crate) fn node_up(&mut self, node: StorageId) {
        if self.up.contains(node) {
            return; // all pending requests were already sent to it
        }
        self.connected.add(node);
        if self.reported_generations[usize::from(node.0)] == self.generations {
            self.resend_pending_to_node(node);
        } else {
            self.out.push(CoordinatorAction::Send(node, Request::Generations(self.generations)));
        }
    }
    /// Starts counting a node's replies and sends it every pending request.
    fn resend_pending_to_node(&mut self, node: StorageId) {
        assert_invariant!(
            self.reported_generations[usize::from(node.0)] == self.generations,
            "replies form a quorum only under the same disk generations: node {} has reported others",
            node.0
        );
        self.up.add(node);
        if let Some(closure) = &self.closure {
            self.out.push(CoordinatorAction::Send(node, Request::Activated(closure.clone())));
        }
        self.uploads.probe_node(node, self.now, &mut self.out);
        let proposed = self.open.values().filter_map(OpenProposal::request);
        self.out.extend(proposed.map(|request| CoordinatorAction::Send(node, request)));
        for (txn, recovery) in &self.recoveries {
            self.out.extend(recovery.request(*txn).map(|request| CoordinatorAction::Send(node, request)));
        }
        // Resend recent decisions. They may have been lost with the connection or in a restart, because nodes
        // log them lazily. If every node lost them, the stream would stall.
        for (txn, outcome) in &self.resolved_order {
            let decision = Request::Decide { txn: *txn, outcome: *outcome, body: None };
            self.out.push(CoordinatorAction::Send(node, decision));
        }
        if let Some(fencing) = &self.fencing {
            self.out.extend(
                fencing.request(self.incarnation).map(|request| CoordinatorAction::Send(node, request)),
            );
        }
    }
    pub(crate) fn node_down(&mut self, node: StorageId) {
        self.connected.remove(node);
        self.up.remove(node);
        self.uploads.node_down(node);
        self.tick();
    }
    /// Proposes a transaction to the storage nodes. A large transaction is proposed only after its payload
    /// has been uploaded.
    pub(crate) fn propose(&mut self, proposal: Proposal) {
        let Proposal { ticket, deps, writes, checks, bulk } = proposal;
        match bulk {
            Some(record) => {
                self.uploads.begin(ticket, deps, record);
                self.poll_uploads();
            }
            None => {
                let id = TxnId::default();
                self.propose_now(ticket, Txn { id, deps, writes, checks, bulk: None });
            }
        }
    }
    /// Assigns the next sequence number and broadcasts the proposal. Returns the transaction id, or `None` if
    /// it cannot be proposed.
    fn propose_now(&mut self, ticket: u64, mut txn: Txn) -> Option<TxnId> {
        let now = self.now;
        let single = self.quorum.mode() == ClusterMode::SingleMaster;
        // In single-master mode storage nodes do not check keys, so two conditions are enforced here. First,
        // the transaction must have read and locked in the current epoch, so that no other writer has changed
        // its rows since.
        let current =
            |stream: &TxnStreamId| !single || txn.deps.get(stream.writer_slot).epoch == stream.epoch;
        let Some(stream) = self.stream().filter(current) else {
            self.out.push(CoordinatorAction::Finish(ticket, ProposalResult::NoWriterSlot));
            return None;
        };
        // The second single-master condition: the transaction must not write the same keys as an abandoned
        // transaction of this writer that it has not seen, because that one may still commit.
        let hidden =
            |abandoned_txn: &&SharedTxn| !txn.deps.sees(abandoned_txn.id) && abandoned_txn.may_overlap(&txn);
        let abandoned_txn = self.abandoned.iter().find(hidden).map(|abandoned_txn| abandoned_txn.id);
        let forgotten = self.forgotten.filter(|abandoned_txn| !txn.deps.sees(*abandoned_txn));
        if single && let Some(abandoned_txn) = abandoned_txn.or(forgotten) {
            let blockers = vec![abandoned_txn];
            self.out
                .push(CoordinatorAction::Finish(ticket, ProposalResult::Aborted { stale: true, blockers }));
            return None;
        }
        let id = TxnId { writer_slot: stream.writer_slot, epoch: stream.epoch, seq: self.next };
        self.next = Seq(self.next.0 + 1);
        txn.id = id;
        let txn = Arc::new(txn);
        let open = OpenProposal {
            ticket: Some(ticket),
            txn: txn.clone(),
            accepts: NodeSet::default(),
            rejects: NodeSet::default(),
            unable: NodeSet::default(),
            stale: false,
            blockers: Vec::new(),
            phase: ProposalPhase::Fast,
            since: now,
            quorum_voted_at: None,
            sent: now,
            resend: RESEND_MS,
        };
        let replaced = self.open.insert(id, open);
        debug_assert_invariant!(replaced.is_none(), "a transaction id is proposed once: {id}");
        self.out.push(CoordinatorAction::Broadcast(Request::Propose(txn)));
        Some(id)
    }
    /// Abandons a proposal whose client has stopped waiting and released its locks. Returns whether it may
    /// still commit.
    pub(crate) fn abandon(&mut self, ticket: u64) -> bool {
        if self.uploads.abandon(ticket, &mut self.out) {
            return false;
        }
        let waits = |open: &&mut OpenProposal| open.ticket == Some(ticket);
        let Some(open) = self.open.values_mut().find(waits) else { return true };
        open.ticket = None;
        self.newest_abandoned = self.newest_abandoned.max(Some(open.txn.id));
        self.abandoned.push_back(open.txn.clone());
        if self.abandoned.len() > ABANDONED_MAX {
            self.forgotten =
                self.abandoned.pop_front().map(|abandoned_txn| abandoned_txn.id).max(self.forgotten);
        }
        true
    }
    /// Asks for a transaction's outcome. Recovery starts after `delay`, unless the transaction is decided
    /// first.
    pub(crate) fn resolve(&mut self, txn: TxnId, delay: Millis) {
        if self.open.contains_key(&txn) {
            return; // this instance's open proposals are already being driven to a decision
        }
        if let Some(outcome) = self.resolved.get(&txn) {
            // The decision did not reach the node that needs it, so broadcast it again.
            return self.out.push(CoordinatorAction::Broadcast(Request::Decide {
                txn,
                outcome: *outcome,
                body: None,
            }));
        }
        self.start_recovery(txn, None, delay);
    }
    /// Records that the instance has applied all transactions up to `ordered`, and cancels the recoveries of
    /// those transactions. Recoveries of this instance's own proposals continue, because nothing else reports
    /// their outcome. Commits that waited for their dependencies may now be applied.
    pub(crate) fn on_feed_applied(&mut self, ordered: &VersionVector) {
        self.applied.join(ordered);
        let open = &self.open;
        self.recoveries
            .retain(|txn, recovery| recovery.required || open.contains_key(txn) || !ordered.sees(*txn));
        self.apply_decided_prefix();
    }
    /// Learns the outcome of this instance's own proposals from the storage nodes' change feed. This happens
    /// if another process recovered them first, or if the writer slot was lost. Proposals that the feed skips
    /// were aborted.
    pub(crate) fn on_own_feed_item(&mut self, item: &ChangeFeedItem) {
        if let ChangeFeedItem::Commit(txn) = item {
            self.decide_own_txn(txn.id, TxnOutcome::Commit);
        }
        let (writer_slot, to) = item.end_position();
        let from = self.skipped_to;
        let last = TxnId { writer_slot, epoch: to.epoch, seq: to.seq };
        let passed = |txn: &TxnId| txn.writer_slot == writer_slot && txn.position() > from;
        let aborted: Vec<TxnId> = self.open.range(..=last).map(|(txn, _)| *txn).filter(passed).collect();
        for txn in aborted {
            self.decide_own_txn(txn, TxnOutcome::Abort); // no effect if already decided
        }
    }
    /// Handles a jump of the change feed to `to`. The feed will not report this instance's proposals in the
    /// skipped range, so they are recovered to learn their outcome.
    pub(crate) fn on_feed_reset(&mut self, to: &VersionVector) {
        self.applied.join(to);
        let left_out: Vec<TxnId> = self.open.keys().filter(|txn| to.sees(**txn)).copied().collect();
        for txn in left_out {
            self.skipped_to = self.skipped_to.max(txn.position());
            self.recover_own_txn(txn, 0);
        }
    }
    /// Releases the writer slot. Nothing new is proposed, but undecided proposals continue.
    pub(crate) fn step_down(&mut self) {
        self.closure = None;
        self.fencing = None;
    }
    pub(crate) fn handle_reply(&mut self, node: StorageId, reply: Reply) {
        if let Reply::Generations(generations) = reply {
            return self.on_generations(node, generations);
        }
        // Ignore replies from a node that is considered down or has not yet reported the newest disk
        // generations. Its requests are resent once it is up to date.
        if !self.up.contains(node) {
            return;
        }
        match reply {
            Reply::Voted { txn, vote } => self.on_vote(node, txn, vote),
            Reply::InRecovery(txn, ballot) => {
                self.observe_ballot(ballot);
                self.schedule_delayed_recovery(txn);
            }
            Reply::Fenced(txn, epoch) => self.on_fenced(txn, epoch),
            Reply::Unable { txn, reason } => {
                if let Some(open) = self.open.get_mut(&txn) {
                    open.unable.add(node);
                }
                self.out.push(CoordinatorAction::NodeUnable(node, reason));
            }
            Reply::Settled { txn, settled } => self.on_settled(txn, settled),
            Reply::Accepted { txn, ballot, value } => self.on_accepted(node, txn, ballot, value),
            Reply::Nack { txn, ballot, promised } => {
                self.observe_ballot(promised);
                self.on_nack(txn, ballot);
            }
            Reply::StaleSlot(txn, ballot) => self.on_nack(txn, ballot),
            Reply::Blocked(txn, ballot, blockers) => self.on_blocked(node, txn, ballot, blockers),
            Reply::Promised(promise) => self.on_promise(node, promise),
            Reply::FenceOk { writer_slot, epoch, ballot, settled, older, closures } => {
                let older = older.into_iter().map(|older| (older.promise.txn, older)).collect();
                self.on_fence_ok(
                    node,
                    (writer_slot, epoch, ballot),
                    FenceReport { settled, older, closures },
                );
            }
            Reply::FenceNack { writer_slot, epoch, ballot, promised, granted } => {
                self.observe_ballot(promised);
                self.on_fence_nack(node, (writer_slot, epoch, ballot), granted);
            }
            Reply::Held { record, upto } => self.on_upload_acked(node, record, upto),
            Reply::Lacks(record) => self.uploads.on_payload_missing(node, record, self.now, &mut self.out),
            Reply::Unheld { record, reason } => {
                self.uploads.on_refused(node, record, self.now);
                self.out.push(CoordinatorAction::NodeUnable(node, reason));
            }
            Reply::Leased(writer_slot, epoch, ballot) => {
                self.on_fence_leased(node, (writer_slot, epoch, ballot))
            }
            Reply::ActivateOk { writer_slot, epoch, ballot } => {
                self.on_activate_ok(node, (writer_slot, epoch, ballot))
            }
            Reply::ActivateNack { writer_slot, epoch, ballot, promised } => {
                self.observe_ballot(promised);
                self.on_fence_nack(node, (writer_slot, epoch, ballot), Epoch(0));
            }
            _ => {} // not a reply to a coordinator request
        }
    }

    // ---- disk replacement (RFC 5) ----

    fn on_generations(&mut self, node: StorageId, generations: DiskGenerations) {
        self.reported_generations[usize::from(node.0)] = generations;
        let newest = self.generations.join(&generations);
        if newest != self.generations {
            self.generations = newest;
            self.restart_after_disk_replacement();
        }
        let current = generations == self.generations;
        if current && self.connected.contains(node) && !self.up.contains(node) {
            self.resend_pending_to_node(node);
        }
    }

    /// Restarts all undecided work after a disk was replaced, because the replies counted so far may include
    /// the old disk's.
    fn restart_after_disk_replacement(&mut self) {
        let generations = self.generations;
        self.up = NodeSet::default();
        for node in iter_nodes(self.connected) {
            if self.reported_generations[usize::from(node.0)] != generations {
                self.out.push(CoordinatorAction::Send(node, Request::Generations(generations)));
            }
        }
        let now = self.now;
        let mut unsure = Vec::new();
        for (txn, open) in &mut self.open {
            match open.phase {
                ProposalPhase::Fast => {
                    (open.accepts, open.rejects) = (NodeSet::default(), NodeSet::default());
                    (open.since, open.sent, open.resend) = (now, now, RESEND_MS);
                    open.quorum_voted_at = None;
                }
                ProposalPhase::SecondRound { .. } => unsure.push(*txn),
                ProposalPhase::Recovering | ProposalPhase::Decided(_) => {}
            }
        }
        for txn in unsure {
            self.recover_own_txn(txn, 0);
        }
        self.restart_recoveries();
        if self.fencing.is_some() {
            self.retry_fence();
        }
    }

    // ---- helpers for proposals, recovery and fencing ----

    pub(crate) fn tick(&mut self) {
        let fast: Vec<TxnId> = self
            .open
            .iter()
            .filter(|(_, open)| matches!(open.phase, ProposalPhase::Fast))
            .map(|(txn, _)| *txn)
            .collect();
        for txn in fast {
            self.tally_votes(txn);
        }
        let (now, up) = (self.now, self.up);
        for open in self.open.values_mut().filter(|open| now.saturating_sub(open.sent) >= open.resend) {
            (open.sent, open.resend) = (now, (open.resend * 2).min(RESEND_MAX_MS));
            let answered = match &open.phase {
                ProposalPhase::SecondRound { accepted, .. } => *accepted,
                ProposalPhase::Fast | ProposalPhase::Recovering | ProposalPhase::Decided(_) => {
                    open.accepts.union(open.rejects)
                }
            };
            let Some(request) = open.request() else { continue };
            self.out.extend(
                iter_nodes(up.difference(answered))
                    .map(|node| CoordinatorAction::Send(node, request.clone())),
            );
        }
        self.poll_uploads();
        self.poll_recoveries();
        self.poll_fencing();
    }

    fn observe_ballot(&mut self, ballot: Ballot) {
        self.highest_round = self.highest_round.max(ballot.round);
    }

    fn next_ballot(&mut self) -> Ballot {
        self.highest_round += 1;
        Ballot { round: self.highest_round.max(2), proposer: self.incarnation }
    }

    /// Returns a random backoff after `tries` preempted attempts, the last of which started at `began`.
    fn recovery_backoff(&mut self, tries: u32, began: Millis) -> Millis {
        // xorshift64 (Marsaglia, "Xorshift RNGs", 2003).
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let longest = RECOVERY_BACKOFF_MS.max(self.now.saturating_sub(began)) << tries.min(16);
        1 + self.random % longest.min(RECOVERY_BACKOFF_MAX_MS)
    }

    fn remember_outcome(&mut self, txn: TxnId, outcome: TxnOutcome) {
        if self.resolved.insert(txn, outcome).is_none() {
            self.resolved_order.push_back((txn, outcome));
        }
        if self.resolved_order.len() > RESOLVED_MAX
            && let Some((oldest, _)) = self.resolved_order.pop_front()
        {
            self.resolved.remove(&oldest);
        }
    }
}

fn second_round_request(txn: &SharedTxn, value: TxnOutcome) -> Request {
    Request::Accept { txn: txn.id, ballot: Ballot::COORDINATOR, value, body: Some(txn.clone()) }
}

fn iter_nodes(nodes: NodeSet) -> impl Iterator<Item = StorageId> {
    (0..8).map(StorageId).filter(move |node| nodes.contains(*node))
}

//! Readmission: how a storage node that lost its disk rejoins as a new one (`docs/rfcs/0005-readmission.md`).
//!
//! ```text
//! CollectReports ─ write quorum ─▶ FetchCheckpoint ─▶ Copy ─▶ Settle ─ all reported known ─▶ Persist ─▶ member
//!                                    ▲        │                 │
//!                                    └────────┴─────────────────┘ disconnect or timeout
//! ```
//!
//! Rows may come from several members. Every block is at or after the initial checkpoint, and later decisions
//! are followed, so losing a source costs one block and not the whole copy.
//!
//! Once it has the checkpoint, the acceptor follows the volume like any lagging node ([`crate::catch_up`]).
//! The row store accepts decided and copied rows in any order, because a version never replaces a higher one.
//! The node does not vote, promise or serve reads until the end, so after a crash it simply starts over.
//!
//! Transactions that members report as undecided are recovered by this node's own coordinator.
//!
//! Actions are performed in the order given. The node reports asynchronous steps:
//! [`Readmission::on_generation_durable`] once a new generation is durable, and
//! [`Readmission::on_rows_durable`] once the rows are.

use std::collections::BTreeMap;

use crate::acceptor::{AcceptorCheckpoint, WriterSlotState};
use crate::apply_order::TxnApplyOrder;
use crate::catch_up::CatchUpTracker;
use crate::coordinator::{Coordinator, CoordinatorAction, Millis};
use crate::ids::{Incarnation, Key, StorageId, VersionVector, WriterSlot};
use crate::invariants::assert_invariant;
use crate::membership::{DiskGeneration, DiskGenerations, JoinReport, JoinReports};
use crate::purge;
use crate::quorum::Quorum;
use crate::state_machine::{StorageAction, StorageLogEvent};
use crate::wire::{BlockRequest, Membership, Reply, Request, RowBlock, RowVersions};

/// Timer interval during readmission.
pub(crate) const TICK_MS: Millis = 10;
const REQUEST_RETRY_MS: Millis = 500;
/// Delay before retrying when a peer refuses to send a block of rows because it is overloaded or has just
/// started.
const REFUSED_PAUSE_MS: Millis = 100;
/// Delay before recovering a transaction that a peer reported as undecided. Its writer normally decides it
/// first.
const RESOLVE_DELAY_MS: Millis = 50;
const RESOLVE_RETRY_MS: Millis = 200;
const RESOLVE_MAX: usize = 256;

/// Timeouts and block size for readmission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadmissionLimits {
    /// A peer that has not responded within this time is replaced by another one.
    pub response_timeout_ms: Millis,
    /// If the transactions that peers reported are not all decided within this time, the copy
    /// restarts from the member that is then the most advanced.
    pub settle_timeout_ms: Millis,
    /// Target size of each copied block.
    pub block_bytes: u32,
}

impl Default for ReadmissionLimits {
    fn default() -> ReadmissionLimits {
        ReadmissionLimits { response_timeout_ms: 10_000, settle_timeout_ms: 30_000, block_bytes: 1 << 20 }
    }
}

/// The state from which a storage node starts copying all rows from its peers.
#[derive(Debug)]
pub(crate) struct FullCopyStartState {
    /// The peer that supplied the initial acceptor state in `checkpoint`.
    pub(crate) from: StorageId,
    /// The source peer's acceptor state, without its votes and promises. All copied rows are at least as
    /// recent as this state.
    pub(crate) checkpoint: AcceptorCheckpoint,
    /// The writer slot promises merged from all reports.
    pub(crate) writer_slots: BTreeMap<WriterSlot, WriterSlotState>,
    pub(crate) generations: DiskGenerations,
}

/// Why a copy is retried with another member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CopyRetryReason {
    #[error("the source storage node did not respond in time")]
    Timeout,
    /// The member refused a block read, for the given reason.
    #[error("the source storage node refused to send rows: {0}")]
    Refused(String),
    #[error("the source storage node disconnected")]
    PeerDisconnected,
    #[error("in-flight transactions did not commit or abort in time")]
    Undecided,
}

/// An effect that readmission requests from the storage state machine.
#[derive(Debug)]
pub(crate) enum ReadmissionAction {
    /// Pass this action on to the storage node.
    Node(StorageAction),
    /// Discard the rows, the buffered change feed and all records that are not logged yet, and start over
    /// from this state.
    StartCopy(Box<FullCopyStartState>),
    /// Give a decision to the acceptor. No reply is expected.
    ApplyDecision(Request),
}

enum ReadmissionStage {
    /// Collecting the members' reports of known transactions.
    CollectReports,
    /// Waiting for a peer to send its acceptor state. `source` is `None` while none of the peers that have
    /// sent a report is connected.
    FetchCheckpoint { source: Option<(StorageId, u64)>, until: Millis },
    /// Copying rows, one block at a time. `source` is `None` briefly after a refusal, and while no member is
    /// connected.
    Copy { source: Option<(StorageId, u64)>, rows: RowCopyProgress, until: Millis },
    /// All rows are copied. Waiting until this node knows the decision of every transaction that its peers
    /// reported.
    Settle { blocks_vector: VersionVector, until: Millis },
    /// Waiting for the rows to become durable. No more decisions are accepted.
    Persist { ordered: VersionVector },
}

/// Progress of a full copy of the rows.
#[derive(Clone)]
struct RowCopyProgress {
    /// The first key that is not copied yet.
    start: Key,
    /// The version vector of the peer state from which the copy started.
    base: VersionVector,
    /// The least upper bound of the copied blocks' vectors.
    blocks_vector: VersionVector,
}

/// The storage node state that readmission reads.
#[derive(Clone, Copy)]
pub(crate) struct ReadmissionContext<'a> {
    pub(crate) now: Millis,
    /// The decisions known to the acceptor.
    pub(crate) ordering: &'a TxnApplyOrder,
    pub(crate) peers: &'a CatchUpTracker,
    /// The vector that the row store has applied.
    pub(crate) applied: &'a VersionVector,
    /// Whether every transaction that is ready to be applied has been passed to the row store.
    pub(crate) released: bool,
}

/// The state machine that readmits a storage node with a new disk.
pub struct Readmission {
    own: StorageId,
    quorum: Quorum,
    limits: ReadmissionLimits,
    /// Random identifier of the new disk.
    disk: u64,
    /// The generation of the disk being replaced.
    previous_generation: DiskGeneration,
    /// The new generation, once it is durable and announced to the members.
    generation: Option<DiskGeneration>,
    known_generations: DiskGenerations,
    volume: Option<u64>,
    reports: JoinReports,
    coordinator: Coordinator,
    stage: ReadmissionStage,
    last_request: Option<Millis>,
    next_id: u64,
    tries: usize,
    bytes: u64,
    /// Pending actions, which the caller drains after each call.
    pub(crate) out: Vec<ReadmissionAction>,
}

impl Readmission {
    /// Starts readmitting a storage node that lost its disk. `before` is the old disk's generation, `disk` is
    /// a random identifier for the new disk, and `incarnation` identifies this process in transaction
    /// recovery.
    pub(crate) fn new(
        own: StorageId,
        quorum: Quorum,
        incarnation: Incarnation,
        before: DiskGeneration,
        disk: u64,
        limits: ReadmissionLimits,
    ) -> Readmission {
        Readmission {
            own,
            quorum,
            limits,
            disk,
            previous_generation: before,
            generation: None,
            known_generations: DiskGenerations::default(),
            volume: None,
            reports: JoinReports::new(quorum),
            coordinator: Coordinator::new(quorum, incarnation),
            stage: ReadmissionStage::CollectReports,
            last_request: None,
            next_id: 1,
            tries: 0,
            bytes: 0,
            out: Vec::new(),
        }
    }
    /// Returns whether this node already applies the volume's decided transactions, although it does not vote
    /// yet.
    pub(crate) fn is_following(&self) -> bool {
        matches!(self.stage, ReadmissionStage::Copy { .. } | ReadmissionStage::Settle { .. })
    }
    /// Returns the approximate number of bytes copied since the copy last started.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
    /// Describes the progress for status messages.
    pub fn describe(&self) -> String {
        let mebibytes = self.bytes >> 20;
        match &self.stage {
            ReadmissionStage::CollectReports => {
                let count = self.reports.reporters().count();
                format!("waiting for a write quorum of storage nodes to respond ({count} have responded)")
            }
            ReadmissionStage::FetchCheckpoint { source: Some((from, _)), .. } => {
                format!("requesting a consistent copy of the data from storage node {}", from.0)
            }
            ReadmissionStage::FetchCheckpoint { source: None, .. } => {
                "waiting for a storage node that responded earlier to reconnect".to_owned()
            }
            ReadmissionStage::Copy { source: Some((from, _)), .. } => {
                format!("copying from storage node {}, {mebibytes} MiB so far", from.0)
            }
            ReadmissionStage::Copy { source: None, .. } => {
                format!("waiting for a storage node to copy from, {mebibytes} MiB so far")
            }
            ReadmissionStage::Settle { .. } => {
                "waiting for in-flight transactions to commit or abort".to_owned()
            }
            ReadmissionStage::Persist { .. } => format!("flushing {mebibytes} MiB to disk"),
        }
    }

    fn push_action(&mut self, step: StorageAction) {
        self.out.push(ReadmissionAction::Node(step));
    }
    /// Handles timeouts. Called every [`TICK_MS`].
    pub(crate) fn tick(&mut self, context: ReadmissionContext) {
        self.with_coordinator(context, Coordinator::tick);
        match &self.stage {
            ReadmissionStage::CollectReports => self.request_reports(context),
            ReadmissionStage::FetchCheckpoint { until, .. } if *until <= context.now => {
                self.restart_copy(CopyRetryReason::Timeout, context)
            }
            ReadmissionStage::Copy { source, until, .. } if *until <= context.now => {
                if source.is_some() {
                    self.push_action(StorageAction::Notice(StorageLogEvent::CopySourceChanged(
                        CopyRetryReason::Timeout,
                    )));
                }
                self.resume_copy(context);
            }
            ReadmissionStage::Settle { until, .. } if *until <= context.now => {
                // Another member's state is older, so this node would need even more transactions that are gone.
                self.tries = 0;
                self.restart_copy(CopyRetryReason::Undecided, context)
            }
            ReadmissionStage::Settle { blocks_vector, .. } => {
                let blocks_vector = blocks_vector.clone();
                self.resolve_reported_txns(&blocks_vector, context);
            }
            ReadmissionStage::FetchCheckpoint { .. }
            | ReadmissionStage::Copy { .. }
            | ReadmissionStage::Persist { .. } => {}
        }
    }

    /// Handles a peer's reply. Returns the reply if the storage state machine must also process it.
    pub(crate) fn handle_reply(
        &mut self,
        peer: StorageId,
        reply: Reply,
        context: ReadmissionContext,
    ) -> Option<Reply> {
        match reply {
            Reply::JoinOk(node, generation, report) => {
                if node == self.own && Some(generation) == self.generation {
                    self.on_report(peer, report, context);
                }
            }
            Reply::JoinNack(node, current) => {
                if node == self.own {
                    self.known_generations =
                        self.known_generations.join(&DiskGenerations::default().with(node, current));
                }
            }
            Reply::Base(id, checkpoint) => self.on_checkpoint(peer, id, checkpoint, context),
            Reply::Block(block) => self.on_block(block, context),
            Reply::ReadRefused { id, reason } => {
                if let ReadmissionStage::Copy { source, until, .. } = &mut self.stage
                    && source.take_if(|(_, last_request)| *last_request == id).is_some()
                {
                    *until = context.now + REFUSED_PAUSE_MS;
                    self.push_action(StorageAction::Notice(StorageLogEvent::CopySourceChanged(
                        CopyRetryReason::Refused(reason),
                    )));
                }
            }
            // This peer's rows are older than the state from which the copy started, so try another peer.
            Reply::ReadLater { id } => {
                if matches!(&self.stage, ReadmissionStage::Copy { source: Some((_, last_request)), .. } if *last_request == id)
                {
                    self.resume_copy(context);
                }
            }
            Reply::StatusIs { membership, .. } => {
                if let Membership::Member(volume) = membership {
                    self.volume.get_or_insert(volume);
                    self.with_coordinator(context, |coordinator| coordinator.node_up(peer));
                }
                return Some(reply);
            }
            Reply::Fetched { .. } => return Some(reply),
            reply => {
                if let Reply::Generations(generations) = &reply {
                    self.known_generations = self.known_generations.join(generations);
                }
                self.with_coordinator(context, |coordinator| coordinator.handle_reply(peer, reply));
            }
        }
        None
    }

    pub(crate) fn peer_down(&mut self, peer: StorageId, context: ReadmissionContext) {
        self.with_coordinator(context, |coordinator| coordinator.node_down(peer));
        match &self.stage {
            ReadmissionStage::FetchCheckpoint { source: Some((from, _)), .. } if *from == peer => {
                self.restart_copy(CopyRetryReason::PeerDisconnected, context);
            }
            ReadmissionStage::Copy { source: Some((from, _)), .. } if *from == peer => {
                self.push_action(StorageAction::Notice(StorageLogEvent::CopySourceChanged(
                    CopyRetryReason::PeerDisconnected,
                )));
                self.resume_copy(context);
            }
            _ => {}
        }
    }

    // ---- CollectReports ----

    fn request_reports(&mut self, context: ReadmissionContext) {
        if self
            .last_request
            .is_some_and(|last_request| context.now.saturating_sub(last_request) < REQUEST_RETRY_MS)
        {
            return;
        }
        let enough = context.peers.members().len() >= self.quorum.write();
        let Some(volume) = self.volume.filter(|_| enough) else { return };
        self.last_request = Some(context.now);
        let current = self.known_generations.get(self.own);
        // Members reject a generation number that another disk already has.
        let mine = |generation: &DiskGeneration| current == *generation || current.number < generation.number;
        match self.generation.filter(mine) {
            Some(generation) => self.send_to_members(&Request::Join(self.own, generation), context),
            None => {
                let number = current.number.max(self.previous_generation.number) + 1;
                let generation = DiskGeneration { number, disk: self.disk };
                self.push_action(StorageAction::PersistMembership(Membership::Lost(volume), generation));
            }
        }
    }

    /// Announces the new disk's generation to the other storage nodes. The generation must be durable first,
    /// so that a restart cannot forget it.
    pub(crate) fn on_generation_durable(&mut self, generation: DiskGeneration, context: ReadmissionContext) {
        self.generation = Some(generation);
        self.reports = JoinReports::new(self.quorum);
        self.send_to_members(&Request::Join(self.own, generation), context);
    }

    fn send_to_members(&mut self, request: &Request, context: ReadmissionContext) {
        let ask = |member| ReadmissionAction::Node(StorageAction::SendToPeer(member, request.clone()));
        self.out.extend(context.peers.members().into_iter().map(ask));
    }

    fn on_report(&mut self, peer: StorageId, report: JoinReport, context: ReadmissionContext) {
        let before = self.reports.has_quorum();
        self.reports.add_report(peer, report);
        if !before && self.reports.has_quorum() && matches!(self.stage, ReadmissionStage::CollectReports) {
            self.choose_source(context);
        }
    }

    fn restart_copy(&mut self, reason: CopyRetryReason, context: ReadmissionContext) {
        self.push_action(StorageAction::Notice(StorageLogEvent::CopyRestarted(reason)));
        self.choose_source(context);
    }

    fn choose_source(&mut self, context: ReadmissionContext) {
        let Some(from) = self.next_source(context.peers) else {
            self.stage =
                ReadmissionStage::FetchCheckpoint { source: None, until: context.now + REQUEST_RETRY_MS };
            return;
        };
        let id = self.next_id();
        self.stage = ReadmissionStage::FetchCheckpoint {
            source: Some((from, id)),
            until: context.now + self.limits.response_timeout_ms,
        };
        self.push_action(StorageAction::SendToPeer(from, Request::Base(id)));
    }

    /// Picks the source of the copy: first the most advanced member, then the others in rotation.
    fn next_source(&mut self, peers: &CatchUpTracker) -> Option<StorageId> {
        let members = peers.members();
        let usable: Vec<StorageId> = self.reports.reporters().filter(|node| members.contains(node)).collect();
        self.tries += 1;
        match self.tries {
            1 => peers.most_advanced_peer(&usable),
            tries => usable.get(tries % usable.len().max(1)).copied(),
        }
    }

    // ---- FetchCheckpoint and Copy ----

    fn on_checkpoint(
        &mut self,
        peer: StorageId,
        id: u64,
        checkpoint: AcceptorCheckpoint,
        context: ReadmissionContext,
    ) {
        if !matches!(&self.stage, ReadmissionStage::FetchCheckpoint { source, .. } if *source == Some((peer, id)))
        {
            return;
        }
        let generation = self.generation.expect("the generation is announced before any member reports");
        let base = checkpoint.ordered.clone();
        let generations = self.known_generations.with(self.own, generation);
        let begin = FullCopyStartState {
            from: peer,
            checkpoint,
            writer_slots: self.reports.writer_slots(),
            generations,
        };
        self.out.push(ReadmissionAction::StartCopy(Box::new(begin)));
        let take =
            |(txn, outcome, body)| ReadmissionAction::ApplyDecision(Request::Decide { txn, outcome, body });
        self.out.extend(self.reports.decided().map(take));
        self.bytes = 0;
        self.request_next_block(
            peer,
            RowCopyProgress { start: Key::new(), base, blocks_vector: VersionVector::new() },
            context,
        );
    }

    /// Continues the copy from another member.
    fn resume_copy(&mut self, context: ReadmissionContext) {
        let next = self.next_source(context.peers);
        let ReadmissionStage::Copy { source, rows, until } = &mut self.stage else { return };
        match next {
            Some(from) => {
                let rows = rows.clone();
                self.request_next_block(from, rows, context);
            }
            None => (*source, *until) = (None, context.now + REQUEST_RETRY_MS),
        }
    }

    fn request_next_block(&mut self, from: StorageId, rows: RowCopyProgress, context: ReadmissionContext) {
        let id = self.next_id();
        let read = BlockRequest {
            id,
            start: rows.start.clone(),
            bytes_max: self.limits.block_bytes,
            // Copy only the newest versions. Older snapshots are served by other nodes, and their versions
            // soon expire under writes.
            newest: true,
            at_least: rows.base.clone(),
            ..BlockRequest::default()
        };
        self.push_action(StorageAction::SendToPeer(from, Request::Read(read)));
        let until = context.now + self.limits.response_timeout_ms;
        self.stage = ReadmissionStage::Copy { source: Some((from, id)), rows, until };
    }

    fn on_block(&mut self, block: RowBlock, context: ReadmissionContext) {
        let ReadmissionStage::Copy { source: Some((from, id)), rows, .. } = &self.stage else { return };
        if *id != block.id {
            return;
        }
        let (from, mut rows) = (*from, rows.clone());
        rows.blocks_vector.join(&block.at);
        let copied = block.rows.to_vec();
        let bytes = copied.iter().map(row_bytes).sum();
        self.bytes += bytes;
        if block.purged {
            self.push_action(StorageAction::PersistPurgeStage(purge::PurgeStage::Active));
        }
        self.push_action(StorageAction::InsertCopiedRows(copied, bytes));
        let until = context.now + self.limits.settle_timeout_ms;
        match block.end {
            Some(next) => self.request_next_block(from, RowCopyProgress { start: next, ..rows }, context),
            None => self.stage = ReadmissionStage::Settle { blocks_vector: rows.blocks_vector, until },
        }
    }

    // ---- Settle and Persist ----

    fn resolve_reported_txns(&mut self, blocks_vector: &VersionVector, context: ReadmissionContext) {
        let ReadmissionContext { now, ordering, .. } = context;
        let unresolved_txns = self.reports.unresolved_txns(ordering);
        if self.last_request.is_none_or(|last_request| now.saturating_sub(last_request) >= RESOLVE_RETRY_MS) {
            self.last_request = Some(now);
            // Also recover undecided transactions that precede decided ones, because they block all later
            // transactions on every node.
            let missing = ordering.missing(RESOLVE_MAX);
            let unknown = unresolved_txns.iter().chain(&missing).take(RESOLVE_MAX);
            self.with_coordinator(context, |coordinator| {
                unknown.for_each(|txn| coordinator.resolve(*txn, RESOLVE_DELAY_MS));
            });
        }
        let ordered = ordering.ordered();
        let level = context.applied == ordered && ordered.covers(blocks_vector) && context.released;
        // Decisions that this step has only queued are not yet reflected in the acceptor's apply order.
        let moves = self.out.iter().any(|action| matches!(action, ReadmissionAction::ApplyDecision(_)));
        if unresolved_txns.is_empty() && !self.reports.is_behind(ordering) && level && !moves {
            // The copied rows serve snapshots from `ordered` on. Older snapshots must be read from other
            // nodes.
            self.push_action(StorageAction::FinishCopy(ordered.clone()));
            self.stage = ReadmissionStage::Persist { ordered: ordered.clone() };
        }
    }

    /// Completes the readmission once the copied rows are durable. Panics if further transactions were queued
    /// for the row store after the copy finished.
    pub(crate) fn on_rows_durable(&mut self, context: ReadmissionContext) {
        let ReadmissionStage::Persist { ordered } = &self.stage else { return };
        assert_invariant!(
            context.ordering.ordered() == ordered,
            "no decision may be ordered while the copied rows are flushed"
        );
        assert_invariant!(
            self.reports.has_quorum(),
            "a new disk votes only with the reports of a write quorum"
        );
        let volume = self.volume.expect("the members have reported the volume id");
        let generation = self.generation.expect("the generation is announced before any member reports");
        self.push_action(StorageAction::Readmit(Membership::Member(volume), generation));
    }

    /// Calls `act` on the coordinator that recovers reported transactions, and handles the actions that it
    /// produces.
    fn with_coordinator(&mut self, context: ReadmissionContext, act: impl FnOnce(&mut Coordinator)) {
        self.coordinator.now = context.now;
        act(&mut self.coordinator);
        for action in std::mem::take(&mut self.coordinator.out) {
            match action {
                CoordinatorAction::Send(node, request) => {
                    self.push_action(StorageAction::SendToPeer(node, request))
                }
                CoordinatorAction::Broadcast(request) => {
                    self.send_to_members(&request, context);
                    if matches!(request, Request::Decide { .. }) && self.is_following() {
                        self.out.push(ReadmissionAction::ApplyDecision(request));
                    }
                }
                CoordinatorAction::Resolved(txn, outcome) => {
                    self.push_action(StorageAction::Notice(StorageLogEvent::Resolved(txn, outcome)))
                }
                _ => {} // a storage node holds no writer slot and proposes nothing
            }
        }
    }

    fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }
}

/// Returns the size of a row's key and newest value.
fn row_bytes(row: &RowVersions) -> u64 {
    let value = row.versions.first().and_then(|version| version.value.as_ref());
    (row.key.len() + value.map_or(0, |value| value.len())) as u64
}

#[cfg(test)]
mod tests;

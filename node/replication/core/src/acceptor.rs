//! The acceptor: a storage node's side of the commit protocol (votes, promises, fences and decisions).
//!
//! The rules are in `docs/rfcs/0001-commit-protocol.md`, section 2. In short:
//!
//! - A vote is durable before it is sent and never changes. An accepted transaction has a *write intent* on
//!   the version slots that it writes and checks. Only its decision releases the intent.
//! - In single-master mode there is no contention: the writer proposes nothing that overlaps its own
//!   undecided transactions, and older epochs are closed before it starts. The acceptor therefore does not
//!   look up key versions.
//! - A fast vote never accepts what the row store cannot store ([`crate::storable`]). Classic ballots skip
//!   this test, because they carry the result of other votes.
//! - A node stores a large transaction's bulk payload before it accepts the transaction.
//! - A proposal certifies that its bases are committed, so a lagging node learns from it instead of rejecting
//!   it.
//! - A promise or a classic accept ends fast voting for its transaction, and reserves its version slots
//!   against fast votes for other transactions.
//! - In any ballot, a COMMIT is accepted only if no other write intent conflicts with its *writes*.
//! - A transaction that both writes and checks a key *seals* it, for example when it deletes a row that
//!   others may reference. It is rejected if a transaction that it has not seen has checked any version of
//!   the key, and no ballot accepts both.
//! - A parent check conflicts only with a deletion or a seal ([`crate::parent_checks`]).
//! - A read range acts as a read check on every key in it ([`crate::read_ranges`]).
//! - A fast vote never accepts a transaction that has not seen everything the row store may have purged
//!   ([`crate::purge`]).
//! - A fence is a promise for every transaction of the writer slot's older epochs, known or not. An accepted
//!   epoch closure is an accepted ABORT for the transactions that it does not list.
//!
//! Invariants: at most one undecided transaction has a write intent for writing a version slot; a settled
//! transaction is never voted on again.
//!
//! [`Acceptor::handle`] and [`Acceptor::replay`] share their code, so a restart rebuilds the same state from
//! the log. Every reply that follows an [`AcceptorAction::Persist`] in the action list waits until that
//! record is durable.

mod assertions;
mod ballots;
mod conflict_detection;
mod fences;
#[cfg(test)]
pub(crate) mod golden;
mod state;
#[cfg(test)]
mod tests;
mod unseen_commits;

pub use state::{AcceptorCheckpoint, LogRecord};

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use conflict_detection::{BaseScope, KeyAccessIndex, find_write, upsert_txn};

pub(crate) use fences::{is_aborted_by_closure, is_plausible_closure, opened_stream};
use state::TxnState;
pub(crate) use state::WriterSlotState;

use crate::apply_order::TxnApplyOrder;
use crate::ids::{
    BulkPayloadId, Epoch, Height, Incarnation, Key, KeyMap, KeyVersion, Seq, StorageId, TxnId, TxnOutcome,
    VersionVector, WriterSlot,
};
use crate::injected_bugs::{self, InjectedBug};
use crate::membership::{DiskGeneration, DiskGenerations};
use crate::purge::is_purge_floor_version;
use crate::quorum::{ClusterMode, Quorum};
use crate::read_ranges::is_bound;
use crate::storable;
use crate::txn::{SharedTxn, Txn, Write};
use crate::wire::{ChangeFeedItem, EpochClosure, RecordedTxnOutcome, Reply, Request, Vote, WriterSlotInfo};

/// The acceptor's read access to the node's row store and bulk payloads.
pub trait AcceptorRowReader {
    /// Returns the newest applied version of the key, including tombstones. A version that is visible at
    /// `known` may be omitted, because the caller has already seen it.
    fn latest_version(&mut self, key: &Key, known: &VersionVector) -> Option<KeyVersion>;
    /// Returns how many bytes of the bulk payload are stored here. The full length is reported only once the
    /// payload is durable.
    fn payload_bytes_stored(&mut self, record: BulkPayloadId) -> u64;
    /// Returns a large transaction with its writes and read checks loaded, or `None` if its bulk payload is
    /// not stored here.
    fn load_large_txn(&mut self, txn: &SharedTxn) -> Option<SharedTxn>;
    /// Returns whether the row store can store the bulk payload's writes, like [`storable::are_storable`] for
    /// small transactions. If that is unknown, writes that cannot be applied are quarantined later.
    fn is_payload_storable(&mut self, _record: BulkPayloadId) -> bool {
        true
    }
    /// Returns the applied transactions that are not visible at `known`, or `None` if some are unavailable.
    /// This avoids a lookup for every key of a large transaction.
    fn applied_since(&mut self, _known: &VersionVector) -> Option<Vec<SharedTxn>> {
        None
    }
    /// Like [`AcceptorRowReader::applied_since`], but may read about `bytes_max` of transaction records from disk, and
    /// may return large transactions without their writes.
    fn records_since(&mut self, known: &VersionVector, _bytes_max: u64) -> Option<Vec<SharedTxn>> {
        self.applied_since(known)
    }
    /// Returns the purge horizon. Tombstones visible at this vector may have been removed, so
    /// [`AcceptorRowReader::latest_version`] may not find them.
    fn purge_horizon(&mut self) -> VersionVector {
        VersionVector::new()
    }
}

/// An effect that the storage node must perform. Actions are performed in the order given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcceptorAction {
    /// Append the record to the log and make it durable before any later [`AcceptorAction::Reply`] is sent.
    Persist(LogRecord),
    /// Append the record to the log. No reply waits for it to be durable.
    PersistLazily(LogRecord),
    /// Send the reply to the requester.
    Reply(Reply),
    /// Deliver decided transactions, in apply order, to the row store and to every subscriber.
    Feed(Vec<ChangeFeedItem>),
    /// A message contradicted this transaction's decision. The locally known outcome is kept.
    ContradictoryDecision(TxnId),
    /// A writer slot changed its holder: notify every instance.
    WriterSlotsChanged,
    /// A storage node's disk was replaced: send [`Reply::Generations`] on every connection before any later
    /// reply.
    GenerationsChanged,
}

/// A bulk payload that this node needs and must fetch from a peer.
struct MissingPayload {
    txn: TxnId,
    bytes: u64,
    /// Number of peers that reported not having the payload.
    misses: usize,
}

pub struct Acceptor {
    pub(crate) quorum: Quorum,
    txns: BTreeMap<TxnId, TxnState>,
    write_intents: KeyAccessIndex,
    reservations: KeyAccessIndex,
    newer_versions: KeyMap<KeyVersion>,
    /// Committed large transactions that are not in the row store yet. Version lookups search their writes.
    newer_large: Vec<SharedTxn>,
    unapplied: VecDeque<SharedTxn>,
    writer_slots: BTreeMap<WriterSlot, WriterSlotState>,
    generations: DiskGenerations,
    pub(crate) ordering: TxnApplyOrder,
    /// Referenced bulk payloads that are needed here and must be fetched from peers.
    missing_payload: BTreeMap<BulkPayloadId, MissingPayload>,
    /// Set once a log record has been replayed. Later checkpoints only repeat known state and are skipped.
    replayed: bool,
}

impl Acceptor {
    /// Creates the acceptor for a member of a new volume.
    pub fn new(quorum: Quorum) -> Acceptor {
        Acceptor {
            quorum,
            txns: BTreeMap::new(),
            write_intents: KeyAccessIndex::default(),
            reservations: KeyAccessIndex::default(),
            newer_versions: KeyMap::default(),
            newer_large: Vec::new(),
            unapplied: VecDeque::new(),
            writer_slots: BTreeMap::new(),
            generations: DiskGenerations::default(),
            ordering: TxnApplyOrder::default(),
            missing_payload: BTreeMap::new(),
            replayed: false,
        }
    }
    /// Returns the apply order of decided transactions, including its gaps.
    pub fn ordering(&self) -> &TxnApplyOrder {
        &self.ordering
    }
    /// Returns the newest disk generations known to this node.
    pub fn generations(&self) -> DiskGenerations {
        self.generations
    }
    /// Returns whether an undecided transaction has a vote, a promise or an accepted value here.
    pub fn has_undecided_state(&self, txn: TxnId) -> bool {
        self.txns.contains_key(&txn)
    }
    /// Returns the number of undecided transactions with state on this node.
    pub fn undecided_count(&self) -> usize {
        self.txns.len()
    }
    /// Returns the next bulk payload to fetch, and how many of its bytes are already stored.
    pub(crate) fn missing_payload(
        &mut self,
        rows: &mut dyn AcceptorRowReader,
    ) -> Option<(BulkPayloadId, u64)> {
        while let Some(wanted) = self.missing_payload.first_entry() {
            let (record, held) = (*wanted.key(), rows.payload_bytes_stored(*wanted.key()));
            let aborted = self.ordering.outcome(wanted.get().txn)
                == Some(RecordedTxnOutcome::Decided(TxnOutcome::Abort));
            if held < wanted.get().bytes && !aborted {
                return Some((record, held));
            }
            wanted.remove();
        }
        None
    }
    /// Records that a peer lacks the payload. If every peer lacks it, fetching stops until a message
    /// references it again.
    pub(crate) fn record_payload_miss(&mut self, record: BulkPayloadId) {
        let Some(wanted) = self.missing_payload.get_mut(&record) else { return };
        wanted.misses += 1;
        if wanted.misses + 1 >= self.quorum.nodes() {
            self.missing_payload.remove(&record);
        }
    }
    /// Returns the bulk payloads referenced by undecided transactions and by committed ones that are not yet
    /// queued for the row store.
    pub fn referenced_payloads(&self) -> BTreeSet<BulkPayloadId> {
        let record = |body: &SharedTxn| Some(body.bulk.as_ref()?.record);
        let undecided = self.txns.values().filter_map(|state| record(state.body.as_ref()?));
        undecided.chain(self.ordering.ahead().filter_map(|(.., body)| record(&body?))).collect()
    }
    /// Returns whether transactions of different writers can be undecided at the same time.
    fn is_multi_master(&self) -> bool {
        self.quorum.mode() == ClusterMode::MultiMaster
    }
    /// Returns the transaction in the form this node keeps, with its writes loaded if conflict detection
    /// needs them. Returns `None` if a required bulk payload is not stored here.
    fn attach_payload(&self, txn: SharedTxn, rows: &mut dyn AcceptorRowReader) -> Option<SharedTxn> {
        match &txn.bulk {
            // Load the payload only once, however many messages reference it.
            Some(_) if self.ordering.is_complete(txn.id) => Some(txn),
            Some(bulk) if txn.writes.is_empty() => match self.is_multi_master() {
                true => {
                    let known = self.txns.get(&txn.id).and_then(|state| state.body.clone());
                    known.filter(|known| !known.writes.is_empty()).or_else(|| rows.load_large_txn(&txn))
                }
                false => (rows.payload_bytes_stored(bulk.record) >= bulk.bytes).then_some(txn),
            },
            Some(_) | None => Some(txn),
        }
    }
    /// Like [`Acceptor::attach_payload`], for an optional body inside another message. A missing payload is
    /// scheduled for fetching.
    fn attach_or_fetch_payload(
        &mut self,
        body: Option<SharedTxn>,
        rows: &mut dyn AcceptorRowReader,
    ) -> Option<SharedTxn> {
        let body = body?;
        let (txn, bulk) = (body.id, body.bulk.clone());
        let received = self.attach_payload(body, rows);
        if let (None, Some(bulk)) = (&received, bulk) {
            self.missing_payload.entry(bulk.record).or_insert(MissingPayload {
                txn,
                bytes: bulk.bytes,
                misses: 0,
            });
        }
        received
    }
    pub fn writer_slots(&self) -> Vec<WriterSlotInfo> {
        let info = |(writer_slot, state): (&WriterSlot, &WriterSlotState)| WriterSlotInfo {
            writer_slot: *writer_slot,
            epoch: state.granted,
            incarnation: state.incarnation,
            active: state.active == state.granted && state.active > Epoch(0),
        };
        self.writer_slots.iter().map(info).collect()
    }
    /// Returns the newest epoch of the writer slot that this node has granted or learned of, or 0 if there is
    /// none.
    pub(crate) fn granted_epoch(&self, writer_slot: WriterSlot) -> Epoch {
        self.writer_slots.get(&writer_slot).map_or(Epoch(0), |state| state.granted)
    }
    /// Returns the incarnation that was granted the writer slot's newest epoch.
    pub(crate) fn holder(&self, writer_slot: WriterSlot) -> Incarnation {
        self.writer_slots.get(&writer_slot).map_or(Incarnation(0), |state| state.incarnation)
    }
    /// Returns the epoch closure that opened each writer slot's current epoch, for peers that missed it.
    pub(crate) fn closures(&self) -> impl Iterator<Item = &EpochClosure> {
        let writer_slots = self.writer_slots.values();
        writer_slots.filter_map(|state| state.closures.iter().find(|closure| closure.epoch == state.active))
    }
    /// Returns how far each stream is settled. Streams whose opening this node has not seen are omitted, even
    /// if some of their decisions are known, because peers infer from this list which epoch closures the node
    /// has.
    pub fn settled_positions(&self) -> Vec<(WriterSlot, Epoch, Seq)> {
        let active = |writer_slot: WriterSlot| {
            self.writer_slots.get(&writer_slot).map_or(Epoch(0), |state| state.active)
        };
        let opened = self.ordering.streams().filter(|(id, _)| id.epoch <= active(id.writer_slot));
        opened.map(|(id, state)| (id.writer_slot, id.epoch, state.settled)).collect()
    }
    /// Removes overlay versions that the row store already has. Replaying a checkpoint can reintroduce such
    /// versions.
    pub fn prune_applied_versions(&mut self, rows: &mut dyn AcceptorRowReader) {
        let (nothing, purged) = (VersionVector::new(), rows.purge_horizon());
        self.newer_versions.retain(|key, ver| {
            !purged.sees(ver.txn)
                && rows.latest_version(key, &nothing).is_none_or(|latest| latest.height < ver.height)
        });
    }
    /// Shrinks the overlay of newer versions after the row store has applied everything up to `applied`.
    pub fn on_rows_applied(&mut self, applied: &VersionVector) {
        while let Some(txn) = self.unapplied.pop_front_if(|txn| applied.sees(txn.id)) {
            if txn.bulk.is_some() {
                self.newer_large.retain(|other| other.id != txn.id);
                self.newer_versions.retain(|_, ver| ver.txn != txn.id);
                continue;
            }
            for write in &txn.writes {
                if self.newer_versions.get(&write.key).is_some_and(|ver| ver.txn == txn.id) {
                    self.newer_versions.remove(&write.key);
                }
            }
        }
    }
    /// Handles a commit protocol request and appends the resulting actions to `out`. Other requests (reads,
    /// subscriptions, heartbeats) are ignored.
    pub(crate) fn handle(
        &mut self,
        request: Request,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let (before, first_action) = (self.addressed_state(&request), out.len());
        match request {
            Request::Propose(txn) => self.handle_propose(txn, rows, out),
            Request::Accept { txn, ballot, value, body } => {
                self.handle_accept(txn, ballot, value, body, rows, out)
            }
            Request::Prepare { txn, ballot, body } => {
                let body = self.attach_or_fetch_payload(body, rows);
                self.handle_prepare(txn, ballot, body, out);
            }
            Request::Decide { txn, outcome, body } => {
                let body = self.attach_or_fetch_payload(body, rows);
                self.decide(txn, outcome, body, out);
            }
            Request::Fence { writer_slot, epoch, incarnation, ballot } => {
                self.handle_fence(writer_slot, epoch, incarnation, ballot, out)
            }
            Request::Activate(closure) => self.accept_epoch_closure(closure, rows, out),
            Request::Activated(closure) => self.on_epoch_activated(closure, rows, out),
            Request::ReadIndex { id, holds } => self.read_index(id, holds, out),
            Request::Generations(generations) => {
                self.merge_generations(generations, out);
                out.push(AcceptorAction::Reply(Reply::Generations(self.generations)));
            }
            Request::Join(node, generation) => self.handle_join(node, generation, out),
            _ => {}
        }
        self.assert_promises_kept(&before, &out[first_action..]);
        self.emit_ordered_txns(out);
    }
    /// Replays a log record after a restart. The caller only needs to perform the resulting
    /// [`AcceptorAction::Feed`] actions.
    pub fn replay(
        &mut self,
        record: LogRecord,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let settled = |txn| self.ordering.outcome(txn).is_some();
        match record {
            LogRecord::Checkpoint(_) if self.replayed => {}
            LogRecord::Checkpoint(checkpoint) => self.restore(checkpoint, rows, out),
            LogRecord::Voted(txn, ..) if settled(txn.id) => {}
            LogRecord::Accepted(txn, ..) | LogRecord::Promised(txn, ..) if settled(txn) => {}
            LogRecord::Voted(txn, vote) => {
                let txn = self.attach_payload_on_replay(txn, rows);
                self.mark_base_writers_committed(&txn, rows, out);
                self.set_vote(&txn, vote);
            }
            LogRecord::Accepted(txn, ballot, value, body) => {
                let body = body.map(|body| self.attach_payload_on_replay(body, rows));
                if let (TxnOutcome::Commit, Some(body)) = (value, &body) {
                    self.mark_base_writers_committed(body, rows, out);
                }
                self.set_accepted(txn, ballot, value, body);
            }
            LogRecord::Promised(txn, ballot, body) => {
                let body = body.map(|body| self.attach_payload_on_replay(body, rows));
                self.set_promised(txn, ballot, body);
            }
            LogRecord::Decided(txn, outcome, body) => {
                let body = body.map(|body| self.attach_payload_on_replay(body, rows));
                self.decide(txn, outcome, body, out);
            }
            LogRecord::Fenced(writer_slot, epoch, incarnation, ballot) => {
                self.set_fence(writer_slot, epoch, incarnation, ballot)
            }
            LogRecord::ClosureAccepted(closure) => self.record_epoch_closure(closure, rows, out),
            LogRecord::Activated(closure) => self.on_epoch_activated(closure, rows, out),
            LogRecord::Generations(generations) => self.generations = self.generations.join(&generations),
        }
        self.replayed = true;
        self.emit_ordered_txns(out);
    }

    /// Like [`Acceptor::attach_payload`], for a transaction read from the log. The payload may have been
    /// deleted if the transaction has been settled since; a later log record then has the decision.
    fn attach_payload_on_replay(&self, txn: SharedTxn, rows: &mut dyn AcceptorRowReader) -> SharedTxn {
        self.attach_payload(txn.clone(), rows).unwrap_or(txn)
    }

    /// Returns the transaction's outcome if it is settled here.
    fn known_outcome(&self, txn: TxnId) -> Option<RecordedTxnOutcome> {
        self.ordering.outcome(txn).filter(|_| !injected_bugs::is_injected(InjectedBug::DecisionForgotten))
    }

    // ---- fast votes (RFC 1, section 2) ----

    fn handle_propose(
        &mut self,
        txn: SharedTxn,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        if let Some(settled) = self.known_outcome(txn.id) {
            if settled == RecordedTxnOutcome::Decided(TxnOutcome::Commit) {
                // The body may have been missing when the decision arrived.
                let (id, body) = (txn.id, self.attach_or_fetch_payload(Some(txn.clone()), rows));
                self.decide(id, TxnOutcome::Commit, body, out);
            }
            return out.push(AcceptorAction::Reply(Reply::Settled { txn: txn.id, settled }));
        }
        let granted = self.granted_epoch(txn.id.writer_slot);
        if txn.id.epoch < granted {
            return out.push(AcceptorAction::Reply(Reply::Fenced(txn.id, granted)));
        }
        if let Some(state) = self.txns.get(&txn.id) {
            if let Some(vote) = &state.vote {
                return out.push(AcceptorAction::Reply(Reply::Voted { txn: txn.id, vote: vote.clone() }));
            }
            if state.promised.round >= 1 {
                let ballot = state.promised;
                return out.push(AcceptorAction::Reply(Reply::InRecovery(txn.id, ballot)));
            }
        }
        // Voting needs the bulk payload. The coordinator proposes again once the payload has arrived.
        let bulk = txn.bulk.clone();
        let Some(txn) = self.attach_payload(txn, rows) else {
            let record = bulk.expect("only a large transaction can lack its payload").record;
            return out.push(AcceptorAction::Reply(Reply::Lacks(record)));
        };
        self.mark_base_writers_committed(&txn, rows, out);
        let vote = self.compute_vote(&txn, rows);
        self.assert_vote_valid(&txn, &vote);
        self.set_vote(&txn, vote.clone());
        out.push(AcceptorAction::Persist(LogRecord::Voted(txn.clone(), vote.clone())));
        out.push(AcceptorAction::Reply(Reply::Voted { txn: txn.id, vote }));
    }

    fn compute_vote(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> Vote {
        let fits = match &txn.bulk {
            Some(bulk) => rows.is_payload_storable(bulk.record),
            None => storable::are_storable(&txn.writes),
        };
        if !fits {
            return Vote::Stale;
        }
        if !self.is_multi_master() {
            return Vote::Accept;
        }
        if self.has_stale_base_version(txn, BaseScope::All, rows) && !self.has_only_parent_updates(txn, rows)
            || self.violates_seal(txn, rows)
            || self.has_stale_range(txn, rows)
        {
            return Vote::Stale;
        }
        // Read the purge horizon after the key lookups, because it may have advanced during them.
        if !txn.deps.covers(&rows.purge_horizon()) {
            return Vote::Stale;
        }
        if injected_bugs::is_injected(InjectedBug::BaseNotLearnt) && self.lacks_base_version(txn, rows) {
            return Vote::Stale;
        }
        if let Some(by) = self.write_intents.find_conflicts(txn, false).first() {
            return Vote::Locked { by: *by };
        }
        match self.reservations.find_conflicts(txn, false).first() {
            Some(by) => Vote::Reserved { by: *by },
            None => Vote::Accept,
        }
    }

    fn set_vote(&mut self, txn: &SharedTxn, vote: Vote) {
        if vote == Vote::Accept && self.is_multi_master() {
            self.write_intents.add(txn);
        }
        let state = self.txns.entry(txn.id).or_default();
        state.vote = Some(vote);
        state.body = Some(txn.clone());
    }

    /// Returns the newest committed version of the key. A proposal's bases are the newest versions as of its
    /// dependencies (`known`), so only later versions matter.
    fn latest_version(
        &self,
        key: &Key,
        known: &VersionVector,
        rows: &mut dyn AcceptorRowReader,
    ) -> Option<KeyVersion> {
        let large = self.newer_large.iter().filter_map(|txn| Some(find_write(txn, key)?.version(txn.id)));
        let newer = self.newer_versions.get(key).copied().into_iter().chain(large);
        newer.chain(rows.latest_version(key, known)).max_by_key(|version| version.height)
    }

    /// Returns whether a newer version has been committed for a key that the transaction accesses within the scope.
    fn has_stale_base_version(&self, txn: &Txn, scope: BaseScope, rows: &mut dyn AcceptorRowReader) -> bool {
        let by =
            |key: &Key, version: KeyVersion| conflict_detection::is_newer_than_base(txn, scope, key, version);
        let overtaken_by = |other: &SharedTxn| conflict_detection::is_invalidated_by(txn, scope, other);
        if self.newer_large.iter().any(overtaken_by) {
            return true;
        }
        if txn.bulk.is_some()
            && let Some(recent) = rows.applied_since(&txn.deps)
        {
            // The transaction is large and the recent changes are few, so iterate over the changes.
            return self.newer_versions.iter().any(|(key, version)| by(key, *version))
                || recent.iter().any(overtaken_by);
        }
        let writes = txn.writes.iter().map(|write| &write.key);
        let checks = txn
            .checks
            .iter()
            .map(|check| &check.key)
            .filter(|key| scope != BaseScope::Writes && !is_bound(key));
        writes.chain(checks).any(|key| {
            let newer = self.newer_versions.get(key).copied();
            newer.into_iter().chain(rows.latest_version(key, &txn.deps)).any(|version| by(key, version))
        })
    }

    /// Returns whether at least `limit` committed large transactions are waiting behind a missing
    /// transaction. Each proposal has to be compared with all of them.
    pub(crate) fn is_behind(&self, limit: usize) -> bool {
        let large = |body: &Option<SharedTxn>| body.as_ref().is_some_and(|body| body.bulk.is_some());
        self.newer_large.len() >= limit
            && self.ordering.ahead().filter(|(.., body)| large(body)).take(limit).count() >= limit
    }

    /// Returns whether the transaction replaces a version that this node does not know yet.
    fn lacks_base_version(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> bool {
        let lacks = |write: &Write, rows: &mut dyn AcceptorRowReader| {
            let height = write
                .base
                .filter(|_| !is_purge_floor_version(write.base))
                .map_or(Height(0), |base| base.height);
            self.latest_version(&write.key, &VersionVector::new(), rows)
                .map_or(Height(0), |latest| latest.height)
                < height
        };
        txn.writes.iter().any(|write| lacks(write, rows))
    }

    /// Marks the writers of the transaction's bases as committed, which a proposal or an accept request
    /// certifies.
    fn mark_base_writers_committed(
        &mut self,
        txn: &Txn,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        if injected_bugs::is_injected(InjectedBug::BaseNotLearnt) || !self.is_multi_master() {
            return;
        }
        // `deps` covers every base, so a large transaction's keys need not be visited when `deps` is already
        // ordered here.
        if txn.bulk.is_some() && self.ordering.ordered().covers(&txn.deps) {
            return;
        }
        let writes = txn.writes.iter().map(|write| (&write.key, write.base));
        let checks = txn.checks.iter().map(|check| (&check.key, check.base));
        for (key, base) in writes.chain(checks) {
            let Some(base) = base.filter(|_| !is_purge_floor_version(base)) else { continue };
            if self.ordering.settled(base.txn.stream()) >= base.txn.seq {
                continue; // in the row store, or queued for it in `unapplied`
            }
            if self
                .latest_version(key, &VersionVector::new(), rows)
                .is_none_or(|latest| latest.height < base.height)
            {
                self.newer_versions.insert(key.clone(), base);
            }
            if self.ordering.outcome(base.txn).is_none() {
                self.decide(base.txn, TxnOutcome::Commit, None, out);
            }
        }
    }

    // ---- decisions ----

    fn decide(
        &mut self,
        txn: TxnId,
        outcome: TxnOutcome,
        body: Option<SharedTxn>,
        out: &mut Vec<AcceptorAction>,
    ) {
        let state = self.txns.remove(&txn);
        let known = self.ordering.outcome(txn).is_some();
        let held = state.and_then(|state| state.body);
        if let (Some(held), true) = (&held, self.is_multi_master()) {
            self.write_intents.remove(held);
            self.reservations.remove(held);
        }
        // The log already has the body if this node voted or promised.
        let new = body.clone().filter(|_| held.is_none());
        let body = body.or(held);
        if let (TxnOutcome::Commit, Some(body)) = (outcome, &body) {
            self.record_committed_versions(body);
        }
        let completes =
            outcome == TxnOutcome::Commit && new.is_some() && self.ordering.settled(txn.stream()) < txn.seq;
        if !known || completes {
            out.push(AcceptorAction::PersistLazily(LogRecord::Decided(txn, outcome, new)));
        }
        if !self.ordering.settle(txn, outcome, body) {
            out.push(AcceptorAction::ContradictoryDecision(txn));
        }
    }

    fn record_committed_versions(&mut self, txn: &SharedTxn) {
        if !self.is_multi_master() {
            return;
        }
        if txn.id.seq <= self.ordering.settled(txn.id.stream()) {
            return; // in the row store, or queued for it in `unapplied`
        }
        if txn.bulk.is_some() {
            // Without its writes this is a repeated reference to a transaction that is already recorded.
            return if !txn.writes.is_empty() {
                upsert_txn(&mut self.newer_large, txn)
            };
        }
        for write in &txn.writes {
            let version = write.version(txn.id);
            let newer = self.newer_versions.entry(write.key.clone()).or_insert(version);
            if newer.height < version.height {
                *newer = version;
            }
        }
    }

    fn emit_ordered_txns(&mut self, out: &mut Vec<AcceptorAction>) {
        let before = cfg!(debug_assertions).then(|| self.ordering.ordered().clone());
        let items = self.ordering.drain();
        if let Some(before) = before {
            assertions::assert_causal_order(before, &items, self.ordering.ordered());
        }
        if items.is_empty() {
            return;
        }
        if self.is_multi_master() {
            for item in &items {
                if let ChangeFeedItem::Commit(txn) = item {
                    self.unapplied.push_back(txn.clone());
                }
            }
        }
        out.push(AcceptorAction::Feed(items));
    }

    // ---- disk replacement (RFC 5) ----

    fn merge_generations(&mut self, generations: DiskGenerations, out: &mut Vec<AcceptorAction>) {
        let raised = self.generations.join(&generations);
        if raised != self.generations {
            self.generations = raised;
            out.push(AcceptorAction::Persist(LogRecord::Generations(raised)));
            out.push(AcceptorAction::GenerationsChanged);
        }
    }

    fn handle_join(&mut self, node: StorageId, generation: DiskGeneration, out: &mut Vec<AcceptorAction>) {
        let current = self.generations.get(node);
        if generation != current {
            if generation.number <= current.number {
                return out.push(AcceptorAction::Reply(Reply::JoinNack(node, current)));
            }
            self.merge_generations(self.generations.with(node, generation), out);
        }
        let report = self.join_report();
        out.push(AcceptorAction::Reply(Reply::JoinOk(node, generation, report)));
    }

    // ---- linearizable reads (RFC 1, section 2) ----

    fn read_index(&mut self, id: u64, holds: Option<(WriterSlot, Epoch)>, out: &mut Vec<AcceptorAction>) {
        let over = |(writer_slot, epoch): (WriterSlot, Epoch)| {
            self.writer_slots.get(&writer_slot).is_some_and(|state| state.granted > epoch)
        };
        let current = !holds.is_some_and(over);
        let (committed, pending) = self.committed_and_pending();
        out.push(AcceptorAction::Reply(Reply::Index { id, committed, pending, current, lease: 0 }));
    }

    /// Returns the highest committed positions known here, and the undecided transactions that this node has
    /// accepted.
    pub(crate) fn committed_and_pending(&self) -> (VersionVector, Vec<TxnId>) {
        let pending =
            self.txns.iter().filter(|(_, state)| state.has_write_intent()).map(|(txn, _)| *txn).collect();
        (self.ordering.committed().clone(), pending)
    }
}

//! The acceptor's durable state: accept log records, and the checkpoint at the start of each log segment.

use crate::apply_order::{OVER, TxnApplyOrder, TxnStreamState};
use crate::ids::{
    Ballot, Epoch, Incarnation, Key, KeyVersion, TxnId, TxnOutcome, TxnStreamId, VersionVector, WriterSlot,
};
use crate::membership::{DiskGenerations, JoinReport};
use crate::readmission::FullCopyStartState;
use crate::txn::SharedTxn;
use crate::wire::{EpochClosure, Vote, wire_enum, wire_struct};

use super::{Acceptor, AcceptorAction, AcceptorRowReader};

/// One record of the accept log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogRecord {
    /// A snapshot of the acceptor's state, which makes all earlier log records unnecessary.
    Checkpoint(AcceptorCheckpoint),
    /// This node's vote on a proposal in the first (fast) round.
    Voted(SharedTxn, Vote),
    /// A promise to reject lower ballots, with the transaction body if the request included it.
    Promised(TxnId, Ballot, Option<SharedTxn>),
    /// An outcome accepted in Paxos phase 2, with the transaction body if known.
    Accepted(TxnId, Ballot, TxnOutcome, Option<SharedTxn>),
    /// A decision, with the transaction body if known.
    Decided(TxnId, TxnOutcome, Option<SharedTxn>),
    /// The node granted the writer slot to this process for this epoch, and promised to reject older epochs.
    Fenced(WriterSlot, Epoch, Incarnation, Ballot),
    /// The node accepted an epoch closure: the final list of the transactions of a writer slot's older
    /// epochs.
    ClosureAccepted(EpochClosure),
    /// A quorum accepted this epoch closure, so the older epochs have ended and the new one is active.
    Activated(EpochClosure),
    /// The disk generations after a storage node's disk was replaced.
    Generations(DiskGenerations),
}
wire_enum!(LogRecord {
    1 => Checkpoint(checkpoint),
    2 => Voted(txn, vote),
    3 => Promised(txn, ballot, body),
    4 => Accepted(txn, ballot, value, body),
    5 => Decided(txn, outcome, body),
    6 => Fenced(writer_slot, epoch, incarnation, ballot),
    7 => ClosureAccepted(closure),
    8 => Activated(closure),
    9 => Generations(generations),
});

/// An acceptor's grants, promises and epoch closures for one writer slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriterSlotState {
    /// The highest epoch that this node has granted. `incarnation` is the process that received it, and
    /// `ballot` is the ballot of its request.
    pub(crate) granted: Epoch,
    pub(crate) incarnation: Incarnation,
    pub(crate) ballot: Ballot,
    /// The newest epoch that is known to have started, because a quorum accepted the closure of the epochs
    /// before it.
    pub(crate) active: Epoch,
    /// The epoch closures that this node has accepted, starting with the one that began the `active` epoch.
    pub(crate) closures: Vec<EpochClosure>,
}
wire_struct!(WriterSlotState { granted, incarnation, ballot, active, closures });

impl WriterSlotState {
    /// Returns whether a request is superseded by a higher epoch or ballot, or by a grant of the same epoch
    /// to another incarnation.
    pub(super) fn refuses(&self, epoch: Epoch, incarnation: Incarnation, ballot: Ballot) -> bool {
        epoch < self.granted
            || (epoch == self.granted && incarnation != self.incarnation)
            || ballot < self.ballot
    }
    /// Merges in another node's promises for the writer slot. An epoch granted to two different incarnations
    /// counts as granted to neither.
    pub(crate) fn merge(&mut self, other: &WriterSlotState) {
        match self.granted.cmp(&other.granted) {
            std::cmp::Ordering::Less => (self.granted, self.incarnation) = (other.granted, other.incarnation),
            std::cmp::Ordering::Equal if self.incarnation != other.incarnation => {
                self.incarnation = Incarnation(0)
            }
            std::cmp::Ordering::Equal | std::cmp::Ordering::Greater => {}
        }
        self.ballot = self.ballot.max(other.ballot);
        for closure in &other.closures {
            if !self.closures.contains(closure) {
                self.closures.push(closure.clone());
            }
        }
    }
}

/// An acceptor's vote, promise and accepted value for one undecided transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnState {
    pub(super) vote: Option<Vote>,
    pub(super) promised: Ballot,
    pub(super) accepted: Option<(Ballot, TxnOutcome)>,
    pub(super) body: Option<SharedTxn>,
}
wire_struct!(TxnState { vote, promised, accepted, body });

impl TxnState {
    pub(super) fn has_write_intent(&self) -> bool {
        self.vote == Some(Vote::Accept) || matches!(self.accepted, Some((_, TxnOutcome::Commit)))
    }
}

/// The acceptor's complete durable state. The log before a checkpoint may be deleted only once the
/// transactions up to `ordered` are durable in the row store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptorCheckpoint {
    /// All transactions up to this version vector were passed to the row store.
    pub ordered: VersionVector,
    pub(super) writer_slots: Vec<(WriterSlot, WriterSlotState)>,
    pub(super) streams: Vec<(TxnStreamId, TxnStreamState)>,
    /// Transactions that are decided but cannot be applied yet.
    pub(super) ahead: Vec<(TxnId, TxnOutcome, Option<SharedTxn>)>,
    pub txns: Vec<(TxnId, TxnState)>,
    /// Committed key versions that the row store may not have yet. They were learned from decisions, or from
    /// proposals that are based on them.
    pub(super) newer: Vec<(Key, KeyVersion)>,
}
wire_struct!(AcceptorCheckpoint { ordered, writer_slots, streams, ahead, txns, newer });

impl AcceptorCheckpoint {
    /// Returns the initial state of a new volume whose rows come from a base backup that is complete up to
    /// `at` (`docs/rfcs/0012-base-backups.md`). Every stream has ended, no writer slot is held, and nothing is
    /// promised. Each writer slot's next epoch is above all epochs in the rows.
    pub fn for_base_backup(at: &VersionVector) -> AcceptorCheckpoint {
        let over =
            TxnStreamState { settled: OVER, forgotten: OVER, last: Some(OVER), ..TxnStreamState::default() };
        let writer_slot =
            |epoch| WriterSlotState { granted: epoch, active: epoch, ..WriterSlotState::default() };
        AcceptorCheckpoint {
            ordered: at.clone(),
            writer_slots: at.iter().map(|(of, end)| (of, writer_slot(end.epoch))).collect(),
            streams: at
                .iter()
                .map(|(of, end)| (TxnStreamId { writer_slot: of, epoch: end.epoch }, over.clone()))
                .collect(),
            ..AcceptorCheckpoint::default()
        }
    }
}

impl Acceptor {
    /// Returns the acceptor's durable state as one checkpoint.
    pub fn checkpoint(&self) -> AcceptorCheckpoint {
        let mut newer: Vec<(Key, KeyVersion)> =
            self.newer_versions.iter().map(|(key, ver)| (key.clone(), *ver)).collect();
        newer.sort();
        AcceptorCheckpoint {
            ordered: self.ordering.ordered().clone(),
            writer_slots: self.checkpoint_writer_slots(),
            streams: self.ordering.checkpoint(),
            ahead: self.ordering.ahead().collect(),
            txns: self.txns.iter().map(|(txn, state)| (*txn, state.clone())).collect(),
            newer,
        }
    }

    /// Returns the first records of a new log segment, which replace all older segments.
    pub fn checkpoint_records(&self) -> Vec<LogRecord> {
        vec![LogRecord::Checkpoint(self.checkpoint()), LogRecord::Generations(self.generations)]
    }

    /// Returns the writer slots and transactions that this node knows, for a peer that is rejoining with a
    /// new disk.
    pub(super) fn join_report(&self) -> JoinReport {
        JoinReport {
            writer_slots: self.checkpoint_writer_slots(),
            settled: self.settled_positions(),
            decided: self.ordering.ahead().collect(),
            undecided: self.txns.keys().copied().collect(),
        }
    }

    /// Returns this node's state, without its own votes and promises, for a peer that is rejoining with a new
    /// disk.
    pub(crate) fn checkpoint_for_join(&self) -> AcceptorCheckpoint {
        AcceptorCheckpoint { txns: Vec::new(), ..self.checkpoint() }
    }

    /// Initializes the acceptor of a new disk from a peer's [`Acceptor::checkpoint_for_join`]. It also adopts
    /// every writer slot promise that the other storage nodes reported.
    pub(crate) fn install_peer_checkpoint(
        &mut self,
        start: FullCopyStartState,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        self.restore(AcceptorCheckpoint { txns: Vec::new(), ..start.checkpoint }, rows, out);
        self.generations = start.generations;
        for (writer_slot, promised) in &start.writer_slots {
            let state = self.writer_slots.entry(*writer_slot).or_default();
            state.merge(promised);
            // Keep only the epoch closures from the active epoch on. If a later epoch has started, its
            // closure is received along with it.
            let active = state.active;
            state.closures.retain(|closure| closure.epoch >= active);
        }
        self.emit_ordered_txns(out);
    }

    fn checkpoint_writer_slots(&self) -> Vec<(WriterSlot, WriterSlotState)> {
        self.writer_slots.iter().map(|(writer_slot, state)| (*writer_slot, state.clone())).collect()
    }

    pub(super) fn restore(
        &mut self,
        checkpoint: AcceptorCheckpoint,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let AcceptorCheckpoint { ordered, writer_slots, streams, ahead, txns, newer } = checkpoint;
        *self = Acceptor { generations: self.generations, ..Acceptor::new(self.quorum) };
        let opened = writer_slots.iter().map(|(writer_slot, state)| (*writer_slot, state.active)).collect();
        self.ordering = TxnApplyOrder::restore(streams, opened, ordered);
        self.newer_versions = newer.into_iter().collect();
        self.writer_slots = writer_slots.into_iter().collect();
        for (txn, outcome, body) in ahead {
            let body = self.attach_or_fetch_payload(body, rows);
            self.decide(txn, outcome, body, out);
        }
        for (txn, mut state) in txns {
            state.body = state.body.map(|body| self.attach_payload_on_replay(body, rows));
            if let Some(body) = &state.body {
                // A vote or an accepted COMMIT proves that the row versions on which the transaction is based
                // are committed, so record them again. A promise alone does not prove that.
                if state.vote.is_some() || matches!(state.accepted, Some((_, TxnOutcome::Commit))) {
                    self.mark_base_writers_committed(body, rows, out);
                }
                if self.is_multi_master() && state.has_write_intent() {
                    self.write_intents.add(body);
                }
                if self.is_multi_master() && state.promised.max(self.promised_ballot(txn)).round >= 2 {
                    self.reservations.add(body);
                }
            }
            self.txns.insert(txn, state);
        }
        // Earlier releases could leave the transactions that an epoch closure omits undecided, which blocks
        // all later ones. Abort them now.
        for closure in self.closures().cloned().collect::<Vec<_>>() {
            self.abort_unlisted_txns(&closure, out);
        }
    }
}

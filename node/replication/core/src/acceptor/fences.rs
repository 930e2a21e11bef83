//! The storage node's side of a writer change (RFC 1, section 2). A *fence* makes the node reject a writer
//! slot's older epochs. An *epoch closure* then lists the transactions that those epochs left behind, with
//! their outcomes, and starts the new epoch.

use std::collections::BTreeMap;

use super::{Acceptor, AcceptorAction, AcceptorRowReader, LogRecord, TxnState};
use crate::apply_order::{OVER, TxnStreamState};
use crate::ids::{Ballot, Epoch, Incarnation, Seq, TxnId, TxnOutcome, TxnStreamId, WriterSlot};
use crate::txn::SharedTxn;
use crate::wire::{EpochClosure, FencedTxn, Promise, Reply};

/// Upper bound on the number of undecided transactions in one epoch of a writer slot. Storage nodes accept
/// far fewer.
const UNSETTLED_MAX: u64 = 1 << 20;

impl Acceptor {
    pub(super) fn handle_fence(
        &mut self,
        writer_slot: WriterSlot,
        epoch: Epoch,
        incarnation: Incarnation,
        ballot: Ballot,
        out: &mut Vec<AcceptorAction>,
    ) {
        let state = self.writer_slots.entry(writer_slot).or_default();
        let (granted, fence, taken) =
            (state.granted, state.ballot, state.refuses(epoch, incarnation, ballot));
        let to_rival = state.incarnation != incarnation;
        let highest = self
            .older_epoch_txns(writer_slot, epoch)
            .map(|(_, state)| state.promised)
            .max()
            .unwrap_or_default();
        if taken || highest > ballot {
            let promised = highest.max(fence);
            let granted = if to_rival { granted } else { Epoch(0) };
            return out.push(AcceptorAction::Reply(Reply::FenceNack {
                writer_slot,
                epoch,
                ballot,
                promised,
                granted,
            }));
        }
        self.set_fence(writer_slot, epoch, incarnation, ballot);
        out.push(AcceptorAction::Persist(LogRecord::Fenced(writer_slot, epoch, incarnation, ballot)));
        let report = |(txn, _)| FencedTxn { promise: self.build_promise(txn, ballot), decided: None };
        let mut reported: Vec<FencedTxn> = self.older_epoch_txns(writer_slot, epoch).map(report).collect();
        for (txn, outcome, body) in
            self.ordering.ahead().filter(|(txn, ..)| txn.writer_slot == writer_slot && txn.epoch < epoch)
        {
            let promise = Promise { txn, ballot, vote: None, accepted: None, body, holders: Vec::new() };
            reported.push(FencedTxn { promise, decided: Some(outcome) });
        }
        let streams =
            self.ordering.streams().filter(|(id, _)| id.writer_slot == writer_slot && id.epoch < epoch);
        let over = self.ordering.over().filter(|id| id.writer_slot == writer_slot).map(|id| (id.epoch, OVER));
        let settled = over.chain(streams.map(|(id, stream)| (id.epoch, stream.settled))).collect();
        let closures = self.writer_slots[&writer_slot].closures.clone();
        out.push(AcceptorAction::Reply(Reply::FenceOk {
            writer_slot,
            epoch,
            ballot,
            settled,
            older: reported,
            closures,
        }));
        out.push(AcceptorAction::WriterSlotsChanged);
    }

    /// Returns the undecided transactions of the writer slot's epochs before `epoch`.
    fn older_epoch_txns(
        &self,
        writer_slot: WriterSlot,
        epoch: Epoch,
    ) -> impl Iterator<Item = (TxnId, &TxnState)> {
        let begin = TxnId { writer_slot, epoch: Epoch(0), seq: Seq(0) };
        let end = TxnId { writer_slot, epoch, seq: Seq(0) };
        self.txns.range(begin..end).map(|(txn, state)| (*txn, state))
    }

    pub(super) fn set_fence(
        &mut self,
        writer_slot: WriterSlot,
        epoch: Epoch,
        incarnation: Incarnation,
        ballot: Ballot,
    ) {
        let state = self.writer_slots.entry(writer_slot).or_default();
        (state.granted, state.incarnation, state.ballot) = (epoch, incarnation, ballot);
        if self.is_multi_master() {
            let older = self.older_epoch_txns(writer_slot, epoch).filter_map(|(_, state)| state.body.clone());
            older.collect::<Vec<_>>().iter().for_each(|body| self.reservations.add(body));
        }
    }

    pub(super) fn accept_epoch_closure(
        &mut self,
        closure: EpochClosure,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let (writer_slot, epoch, ballot) = (closure.writer_slot, closure.epoch, closure.ballot);
        let state = self.writer_slots.entry(writer_slot).or_default();
        if state.active >= epoch {
            if state.active == epoch && state.incarnation == closure.incarnation {
                out.push(AcceptorAction::Reply(Reply::ActivateOk { writer_slot, epoch, ballot }));
            } else {
                let promised = state.ballot;
                out.push(AcceptorAction::Reply(Reply::ActivateNack { writer_slot, epoch, ballot, promised }));
            }
            return;
        }
        let (fence, stale) = (state.ballot, state.refuses(epoch, closure.incarnation, ballot));
        let single = self
            .older_epoch_txns(writer_slot, epoch)
            .filter(|(txn, _)| is_aborted_by_closure(&closure, *txn));
        let single = single.map(|(_, state)| state.promised).max().unwrap_or_default();
        let commits = self.ordering.ahead().filter(|(_, outcome, _)| *outcome == TxnOutcome::Commit);
        let committed = commits.map(|(txn, ..)| txn).any(|txn| is_aborted_by_closure(&closure, txn));
        // Reject the epoch closure if it would abort a transaction that may have committed here. The quorum
        // that the new writer consulted may not have known the decision, or even the transaction, if a reader
        // recovered it. So check every transaction decided here, not only the last.
        let beyond = |(id, stream): (TxnStreamId, &TxnStreamState)| {
            let from = settled_seq_in_closure(&closure, id.epoch);
            (from.0.saturating_add(1)..=stream.settled.0).map(Seq).any(|seq| {
                let txn = TxnId { writer_slot, epoch: id.epoch, seq };
                (seq <= stream.forgotten || !stream.aborted.contains(&seq))
                    && is_aborted_by_closure(&closure, txn)
            })
        };
        let older =
            |(id, _): &(TxnStreamId, &TxnStreamState)| id.writer_slot == writer_slot && id.epoch < epoch;
        let settled_beyond = self.ordering.streams().filter(older).any(beyond);
        if stale || single > ballot || committed || settled_beyond {
            let promised = fence.max(single);
            return out.push(AcceptorAction::Reply(Reply::ActivateNack {
                writer_slot,
                epoch,
                ballot,
                promised,
            }));
        }
        self.record_epoch_closure(closure.clone(), rows, out);
        out.push(AcceptorAction::Persist(LogRecord::ClosureAccepted(closure)));
        out.push(AcceptorAction::Reply(Reply::ActivateOk { writer_slot, epoch, ballot }));
    }

    pub(super) fn record_epoch_closure(
        &mut self,
        closure: EpochClosure,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        self.decide_listed_txns(&closure, rows, out);
        self.set_fence(closure.writer_slot, closure.epoch, closure.incarnation, closure.ballot);
        let state = self.writer_slots.entry(closure.writer_slot).or_default();
        state.closures.push(closure);
    }

    fn decide_listed_txns(
        &mut self,
        closure: &EpochClosure,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let bodies: BTreeMap<TxnId, &SharedTxn> = closure.bodies.iter().map(|body| (body.id, body)).collect();
        for (txn, outcome) in &closure.listed {
            let body = bodies.get(txn).map(|body| SharedTxn::clone(body));
            let body = self.attach_or_fetch_payload(body, rows);
            self.decide(*txn, *outcome, body, out);
        }
    }

    pub(super) fn on_epoch_activated(
        &mut self,
        closure: EpochClosure,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let (writer_slot, epoch) = (closure.writer_slot, closure.epoch);
        let state = self.writer_slots.entry(writer_slot).or_default();
        if state.active >= epoch {
            return;
        }
        state.active = epoch;
        // If this node granted the same epoch to a competing instance, that instance has lost and must no
        // longer be reported as the holder.
        if state.granted <= epoch {
            state.granted = epoch;
            state.incarnation = closure.incarnation;
            state.ballot = state.ballot.max(closure.ballot);
        }
        let dropped: Vec<EpochClosure> =
            state.closures.extract_if(.., |other| other.epoch <= epoch).collect();
        state.closures.push(closure.clone());
        out.push(AcceptorAction::PersistLazily(LogRecord::Activated(closure.clone())));
        self.decide_listed_txns(&closure, rows, out);
        self.abort_unlisted_txns(&closure, out);
        self.retain_accepted_aborts(&dropped, &closure);
        self.ordering.open_epoch(writer_slot, epoch, &last_seq_per_closed_epoch(&closure));
        out.push(AcceptorAction::WriterSlotsChanged);
    }

    /// Aborts the older epochs' transactions that a chosen epoch closure does not list, including those that
    /// no node has seen. Nothing else would decide them, and they would block the later, listed transactions
    /// from being applied.
    pub(super) fn abort_unlisted_txns(&mut self, closure: &EpochClosure, out: &mut Vec<AcceptorAction>) {
        let known = self.older_epoch_txns(closure.writer_slot, closure.epoch).map(|(txn, _)| txn);
        let mut unlisted: Vec<TxnId> = known.filter(|txn| is_aborted_by_closure(closure, *txn)).collect();
        for (epoch, last) in last_seq_per_closed_epoch(closure) {
            let between = (settled_seq_in_closure(closure, epoch).0.saturating_add(1)..last.0).map(Seq);
            let txns = between.map(|seq| TxnId { writer_slot: closure.writer_slot, epoch, seq });
            unlisted.extend(
                txns.filter(|txn| {
                    is_aborted_by_closure(closure, *txn) && self.ordering.outcome(*txn).is_none()
                }),
            );
        }
        for txn in unlisted {
            self.decide(txn, TxnOutcome::Abort, None, out);
        }
    }

    /// Preserves the ABORTs that this node implicitly accepted through the `dropped` epoch closures, for
    /// transactions that the new `closure` marks as decided without giving the outcome. A recovery that runs
    /// before the outcome arrives here must still see the accepted ABORT.
    fn retain_accepted_aborts(&mut self, dropped: &[EpochClosure], closure: &EpochClosure) {
        let writer_slot = closure.writer_slot;
        for other in dropped {
            let older = |(of, settled): &(Epoch, Seq)| *of < other.epoch && *settled != OVER;
            for (epoch, settled) in closure.settled.iter().copied().filter(older) {
                let here = self.ordering.settled(TxnStreamId { writer_slot, epoch });
                let from = settled_seq_in_closure(other, epoch).max(here).0;
                for seq in (from..settled.0).take(UNSETTLED_MAX as usize).map(|before| before + 1) {
                    let txn = TxnId { writer_slot, epoch, seq: Seq(seq) };
                    let own = self.txns.get(&txn).and_then(|state| state.accepted);
                    let newer = own.is_none_or(|(ballot, _)| ballot < other.ballot);
                    if newer && is_aborted_by_closure(other, txn) && self.ordering.outcome(txn).is_none() {
                        self.set_accepted(txn, other.ballot, TxnOutcome::Abort, None);
                    }
                }
            }
        }
    }
}

/// Returns whether the epoch closure, once chosen, aborts the transaction: it belongs to an older epoch of
/// the writer slot, is beyond the settled position, and is not listed.
pub(crate) fn is_aborted_by_closure(closure: &EpochClosure, txn: TxnId) -> bool {
    if txn.writer_slot != closure.writer_slot || txn.epoch >= closure.epoch {
        return false;
    }
    txn.seq > settled_seq_in_closure(closure, txn.epoch)
        && closure.listed.binary_search_by_key(&txn, |(listed, _)| *listed).is_err()
}

/// Returns the sequence number up to which `closure` records the transactions of `epoch` as already decided.
/// Its first entry may be `OVER` (completely finished), which also applies to all earlier epochs.
fn settled_seq_in_closure(closure: &EpochClosure, epoch: Epoch) -> Seq {
    let next = closure.settled.get(closure.settled.partition_point(|(of, _)| *of < epoch));
    next.filter(|(of, seq)| *of == epoch || *seq == OVER).map_or(Seq(0), |(_, seq)| *seq)
}

/// Returns whether the epoch closure implicitly aborts no more transactions than can be in flight. The bound
/// matters because those transactions are processed one by one.
pub(crate) fn is_plausible_closure(closure: &EpochClosure) -> bool {
    last_seq_per_closed_epoch(closure).iter().all(|(epoch, last)| {
        last.0.saturating_sub(settled_seq_in_closure(closure, *epoch).0) <= UNSETTLED_MAX
    })
}

/// Returns the last sequence number of each epoch that the epoch closure ends.
fn last_seq_per_closed_epoch(closure: &EpochClosure) -> Vec<(Epoch, Seq)> {
    let mut last_seq_per_closed_epoch: BTreeMap<Epoch, Seq> =
        closure.settled.iter().copied().filter(|(_, settled)| *settled != OVER).collect();
    for (txn, _) in &closure.listed {
        let end = last_seq_per_closed_epoch.entry(txn.epoch).or_default();
        *end = (*end).max(txn.seq);
    }
    last_seq_per_closed_epoch.into_iter().collect()
}

/// Returns the writer slot and epoch that this epoch closure starts.
pub(crate) fn opened_stream(closure: &EpochClosure) -> TxnStreamId {
    TxnStreamId { writer_slot: closure.writer_slot, epoch: closure.epoch }
}

//! The storage node's side of classic Paxos ballots, which decide a transaction that the fast vote has left
//! undecided (RFC 1, sections 5 and 7).

use super::conflict_detection::BaseScope;
use super::{Acceptor, AcceptorAction, AcceptorRowReader, LogRecord, is_aborted_by_closure};
use crate::ids::{Ballot, TxnId, TxnOutcome};
use crate::txn::SharedTxn;
use crate::wire::{Promise, RecordedTxnOutcome, Reply, Vote};

impl Acceptor {
    /// Returns the highest ballot promised for the transaction, either directly or by a fence of its epoch.
    pub(super) fn promised_ballot(&self, txn: TxnId) -> Ballot {
        let own = self.txns.get(&txn).map_or(Ballot::FAST, |state| state.promised);
        let fence =
            self.writer_slots.get(&txn.writer_slot).filter(|writer_slot| txn.epoch < writer_slot.granted);
        own.max(fence.map_or(Ballot::FAST, |writer_slot| writer_slot.ballot))
    }

    /// Returns the transaction's highest accepted value, which may be an ABORT implied by an accepted epoch
    /// closure.
    fn accepted_value(&self, txn: TxnId) -> Option<(Ballot, TxnOutcome)> {
        let own = self.txns.get(&txn).and_then(|state| state.accepted);
        let writer_slot = self.writer_slots.get(&txn.writer_slot);
        let closed = writer_slot
            .into_iter()
            .flat_map(|writer_slot| &writer_slot.closures)
            .filter(|closure| is_aborted_by_closure(closure, txn));
        own.into_iter().chain(closed.map(|closure| (closure.ballot, TxnOutcome::Abort))).max()
    }

    pub(super) fn handle_accept(
        &mut self,
        txn: TxnId,
        ballot: Ballot,
        value: TxnOutcome,
        body: Option<SharedTxn>,
        rows: &mut dyn AcceptorRowReader,
        out: &mut Vec<AcceptorAction>,
    ) {
        let body = self.attach_or_fetch_payload(body, rows);
        if let Some(settled) = self.known_outcome(txn) {
            if let (RecordedTxnOutcome::Decided(TxnOutcome::Commit), Some(body)) = (settled, body) {
                self.decide(txn, TxnOutcome::Commit, Some(body), out);
            }
            return out.push(AcceptorAction::Reply(Reply::Settled { txn, settled }));
        }
        let promised = self.promised_ballot(txn);
        if ballot < promised {
            return out.push(AcceptorAction::Reply(Reply::Nack { txn, ballot, promised }));
        }
        let body = body.or_else(|| self.txns.get(&txn).and_then(|state| state.body.clone()));
        if value == TxnOutcome::Commit {
            // Write intents need the body. Do not reply to a COMMIT without one: the message is malformed, or
            // its bulk payload has not arrived yet.
            let Some(body) = &body else { return };
            if self.is_multi_master() {
                self.mark_base_writers_committed(body, rows, out);
                if self.has_stale_base_version(body, BaseScope::Writes, rows) {
                    return out.push(AcceptorAction::Reply(Reply::StaleSlot(txn, ballot)));
                }
                let by = self.txn_bodies(self.write_intents.find_conflicts(body, true));
                if !by.is_empty() {
                    return out.push(AcceptorAction::Reply(Reply::Blocked(txn, ballot, by)));
                }
            }
        }
        self.set_accepted(txn, ballot, value, body.clone());
        out.push(AcceptorAction::Persist(LogRecord::Accepted(txn, ballot, value, body)));
        out.push(AcceptorAction::Reply(Reply::Accepted { txn, ballot, value }));
    }

    pub(super) fn set_accepted(
        &mut self,
        txn: TxnId,
        ballot: Ballot,
        value: TxnOutcome,
        body: Option<SharedTxn>,
    ) {
        self.set_promised(txn, ballot, body);
        let contended = self.is_multi_master();
        let state = self.txns.entry(txn).or_default();
        state.accepted = Some((ballot, value));
        if let (TxnOutcome::Commit, Some(body), true) = (value, &state.body, contended) {
            self.write_intents.add(body);
        }
    }

    pub(super) fn handle_prepare(
        &mut self,
        txn: TxnId,
        ballot: Ballot,
        body: Option<SharedTxn>,
        out: &mut Vec<AcceptorAction>,
    ) {
        if let Some(settled) = self.known_outcome(txn) {
            return out.push(AcceptorAction::Reply(Reply::Settled { txn, settled }));
        }
        let promised = self.promised_ballot(txn);
        if ballot < promised {
            return out.push(AcceptorAction::Reply(Reply::Nack { txn, ballot, promised }));
        }
        self.set_promised(txn, ballot, body.clone());
        out.push(AcceptorAction::Persist(LogRecord::Promised(txn, ballot, body)));
        out.push(AcceptorAction::Reply(Reply::Promised(self.build_promise(txn, ballot))));
    }

    pub(super) fn set_promised(&mut self, txn: TxnId, ballot: Ballot, body: Option<SharedTxn>) {
        let contended = self.is_multi_master();
        let state = self.txns.entry(txn).or_default();
        state.promised = state.promised.max(ballot);
        if state.body.is_none() {
            state.body = body;
        }
        if let (true, Some(body)) = (contended && state.promised.round >= 2, &state.body) {
            self.reservations.add(body);
        }
    }

    pub(super) fn build_promise(&self, txn: TxnId, ballot: Ballot) -> Promise {
        let state = self.txns.get(&txn);
        let body = state.and_then(|state| state.body.clone());
        let holders = body
            .as_ref()
            .map_or(Vec::new(), |body| self.txn_bodies(self.write_intents.find_conflicts(body, true)));
        let vote = state.and_then(|state| state.vote.as_ref()).map(|vote| *vote == Vote::Accept);
        Promise { txn, ballot, vote, accepted: self.accepted_value(txn), body, holders }
    }

    fn txn_bodies(&self, ids: impl IntoIterator<Item = TxnId>) -> Vec<SharedTxn> {
        let mut bodies: Vec<SharedTxn> = Vec::new();
        for id in ids {
            if let Some(body) = self.txns.get(&id).and_then(|state| state.body.clone())
                && !bodies.iter().any(|have| have.id == id)
            {
                bodies.push(body);
            }
        }
        bodies
    }
}

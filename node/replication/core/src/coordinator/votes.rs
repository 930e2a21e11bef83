//! Decides the coordinator's own proposals from the storage nodes' votes (RFC 1, section 3).

use super::{
    Coordinator, CoordinatorAction, Millis, NodeSet, OpenProposal, ProposalPhase, ProposalResult, RESEND_MS,
    SPLIT_VOTE_TIMEOUT_MS, STUCK_TIMEOUT_MS, UNABLE_TIMEOUT_MS, second_round_request,
};
use crate::ids::{Ballot, Epoch, StorageId, TxnId, TxnOutcome};
use crate::invariants::assert_invariant;
use crate::txn::SharedTxn;
use crate::wire::{ChangeFeedItem, RecordedTxnOutcome, Vote};

impl Coordinator {
    pub(super) fn on_vote(&mut self, node: StorageId, txn: TxnId, vote: Vote) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        open.unable.remove(node);
        match vote {
            Vote::Accept => open.accepts.add(node),
            Vote::Stale => {
                open.rejects.add(node);
                open.stale = true;
            }
            Vote::Locked { by: blockers } | Vote::Reserved { by: blockers } => {
                open.rejects.add(node);
                if !open.blockers.contains(&blockers) {
                    open.blockers.push(blockers);
                }
            }
        }
        if open.quorum_voted_at.is_none() && open.accepts.union(open.rejects).len() >= self.quorum.write() {
            open.quorum_voted_at = Some(self.now);
            self.vote_round_trip.record(self.now.saturating_sub(open.since));
        }
        self.tally_votes(txn);
    }

    /// Counts the first-round votes on one of this instance's proposals, and decides it or starts the next
    /// round if possible.
    pub(super) fn tally_votes(&mut self, txn: TxnId) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        let fast = match open.phase {
            ProposalPhase::Fast => true,
            // Late first-round votes can still decide the proposal during the second round. If there are
            // enough rejects, the second round ends in ABORT too.
            ProposalPhase::SecondRound { .. } => false,
            ProposalPhase::Recovering | ProposalPhase::Decided(_) => return,
        };
        let (n, q, f) = (self.quorum.nodes(), self.quorum.write(), self.quorum.fast());
        let (accepts, rejects) = (open.accepts.len(), open.rejects.len());
        let unseen = n - accepts - rejects;
        let coming = self.up.difference(open.accepts.union(open.rejects)).len();
        let waited = self.now.saturating_sub(open.since);
        let able = self.up.difference(open.unable).len();
        // A node that refuses proposals will not break a tie, although it is connected.
        let is_tie_final = (accepts < q && accepts + rejects >= q)
            && self.up.difference(open.accepts.union(open.rejects).union(open.unable)).len() == 0;
        // A second round costs a round trip and a log write on every node, so first allow the missing votes
        // about as much time.
        let are_votes_overdue =
            open.quorum_voted_at.is_some_and(|at| self.now >= at + self.vote_round_trip.timeout());
        if accepts >= f {
            self.decide_own_txn(txn, TxnOutcome::Commit);
        } else if self.quorum.fast_abort().is_some_and(|enough| rejects >= enough) {
            self.decide_own_txn(txn, TxnOutcome::Abort);
        } else if !fast {
            // Wait for the second round.
        } else if rejects > n - f && accepts + unseen < q {
            self.start_second_round(txn, TxnOutcome::Abort);
        } else if accepts >= q && (accepts + unseen < f || coming == 0 || are_votes_overdue) {
            self.start_second_round(txn, TxnOutcome::Commit);
        } else if self.up.len() >= q
            && (waited >= STUCK_TIMEOUT_MS && (coming == 0 || is_tie_final)
                || waited >= UNABLE_TIMEOUT_MS && able < q
                // Start recovery only once a write quorum has voted, because otherwise the recovery would not
                // reach a quorum either.
                || waited >= SPLIT_VOTE_TIMEOUT_MS && accepts + rejects >= q)
        {
            self.recover_own_txn(txn, 0);
        }
    }

    pub(super) fn start_second_round(&mut self, txn: TxnId, value: TxnOutcome) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        assert_invariant!(
            matches!(open.phase, ProposalPhase::Fast),
            "only one value is sent in the coordinator's ballot: {txn} is in the phase {:?}",
            open.phase
        );
        assert_invariant!(
            value == TxnOutcome::Abort || open.accepts.len() >= self.quorum.write(),
            "a second round proposes COMMIT only after a write quorum has accepted: {txn}"
        );
        open.phase =
            ProposalPhase::SecondRound { value, accepted: NodeSet::default(), blocked: NodeSet::default() };
        (open.sent, open.resend) = (self.now, RESEND_MS);
        self.out.push(CoordinatorAction::Broadcast(second_round_request(&open.txn, value)));
    }

    pub(super) fn on_accepted(&mut self, node: StorageId, txn: TxnId, ballot: Ballot, value: TxnOutcome) {
        if ballot != Ballot::COORDINATOR {
            return self.on_recovery_accepted(node, txn, ballot, value);
        }
        let Some(OpenProposal { phase: ProposalPhase::SecondRound { value: mine, accepted, .. }, .. }) =
            self.open.get_mut(&txn)
        else {
            return;
        };
        if *mine != value {
            return;
        }
        accepted.add(node);
        if accepted.len() >= self.quorum.write() {
            self.decide_own_txn(txn, value);
        }
    }

    pub(super) fn on_nack(&mut self, txn: TxnId, ballot: Ballot) {
        if ballot == Ballot::COORDINATOR {
            self.schedule_delayed_recovery(txn);
        } else {
            self.on_recovery_nack(txn, ballot);
        }
    }

    pub(super) fn on_blocked(
        &mut self,
        node: StorageId,
        txn: TxnId,
        ballot: Ballot,
        blockers: Vec<SharedTxn>,
    ) {
        if ballot != Ballot::COORDINATOR {
            return self.on_recovery_blocked(txn, ballot, blockers);
        }
        let Some(OpenProposal { phase: ProposalPhase::SecondRound { blocked, .. }, .. }) =
            self.open.get_mut(&txn)
        else {
            return;
        };
        blocked.add(node);
        if self.quorum.nodes() - blocked.len() < self.quorum.write() {
            self.recover_own_txn(txn, 0);
        }
    }

    /// Schedules recovery of a proposal that another node is already recovering. It backs off first, because
    /// a new ballot would only preempt the other recoverer.
    pub(super) fn schedule_delayed_recovery(&mut self, txn: TxnId) {
        let Some(since) = self.open.get(&txn).map(|open| open.since) else { return };
        let pause = self.recovery_backoff(0, since);
        self.recover_own_txn(txn, pause);
    }

    pub(super) fn recover_own_txn(&mut self, txn: TxnId, delay: Millis) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        if matches!(open.phase, ProposalPhase::Recovering | ProposalPhase::Decided(_)) {
            return;
        }
        open.phase = ProposalPhase::Recovering;
        let body = open.txn.clone();
        self.start_recovery(txn, Some(body), delay);
    }

    pub(super) fn on_fenced(&mut self, txn: TxnId, epoch: Epoch) {
        if self.stream().is_some_and(|stream| stream == txn.stream() && stream.epoch < epoch) {
            self.step_down();
            self.out.push(CoordinatorAction::WriterSlotLost(epoch));
        }
    }

    pub(super) fn on_settled(&mut self, txn: TxnId, settled: RecordedTxnOutcome) {
        match settled {
            RecordedTxnOutcome::Decided(outcome) if self.open.contains_key(&txn) => {
                self.decide_own_txn(txn, outcome)
            }
            RecordedTxnOutcome::Decided(outcome) => self.finish_recovery(txn, outcome),
            RecordedTxnOutcome::Unknown => {
                self.on_outcome_forgotten(txn);
                // The outcome is no longer known anywhere. Drop the proposal so that later ones do not wait
                // for it.
                if self.open.remove(&txn).is_some() {
                    self.uploads.on_decided(txn, TxnOutcome::Commit);
                    self.apply_decided_prefix();
                }
            }
        }
    }

    pub(super) fn decide_own_txn(&mut self, txn: TxnId, outcome: TxnOutcome) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        if matches!(open.phase, ProposalPhase::Decided(_)) {
            return;
        }
        open.phase = ProposalPhase::Decided(outcome);
        self.uploads.on_decided(txn, outcome);
        self.out.push(CoordinatorAction::Decided(open.txn.clone(), outcome));
        if outcome == TxnOutcome::Abort
            && let Some(ticket) = open.ticket.take()
        {
            let blockers = std::mem::take(&mut open.blockers);
            self.out.push(CoordinatorAction::Finish(
                ticket,
                ProposalResult::Aborted { stale: open.stale, blockers },
            ));
        }
        let body = open.txn.clone();
        self.recoveries.remove(&txn);
        self.remember_outcome(txn, outcome);
        self.on_fenced_txn_resolved(txn, Some((outcome, body))); // this instance may be fencing its own earlier epoch
        self.apply_decided_prefix();
        self.unblock_recoveries(txn, outcome);
    }

    /// Applies this instance's decided transactions to its cache in sequence, stopping at one whose
    /// dependencies are not applied yet. A transaction may have read a row from storage that the change feed
    /// has not delivered yet, and a snapshot must not show an effect without its cause.
    pub(super) fn apply_decided_prefix(&mut self) {
        let mut hole: Option<TxnId> = None;
        while let Some(first) = self.open.first_entry() {
            let ProposalPhase::Decided(outcome) = first.get().phase else { break };
            if outcome == TxnOutcome::Commit && !self.applied.covers(&first.get().txn.deps) {
                break;
            }
            let (txn, open) = first.remove_entry();
            match outcome {
                TxnOutcome::Abort => hole = Some(txn),
                TxnOutcome::Commit => {
                    hole = None;
                    self.out.push(CoordinatorAction::Apply(ChangeFeedItem::Commit(open.txn)));
                    if let Some(ticket) = open.ticket {
                        self.out.push(CoordinatorAction::Finish(ticket, ProposalResult::Committed(txn)));
                    }
                }
            }
            self.applied.advance(txn.writer_slot, txn.position());
        }
        if let Some(txn) = hole {
            self.out.push(CoordinatorAction::Apply(ChangeFeedItem::Advance {
                writer_slot: txn.writer_slot,
                to: txn.position(),
            }));
        }
    }
}

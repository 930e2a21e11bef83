//! Asserts the acceptor's invariants by comparing its state before and after a request.
//!
//! The assertions hold for any request and any restored state. Log replay is not checked, because a segment's
//! checkpoint is followed by records that it already includes.

use super::{Acceptor, AcceptorAction};
use crate::ids::{Ballot, Epoch, Incarnation, TxnId, TxnOutcome, VersionVector, WriterSlot};
use crate::invariants::{assert_invariant, debug_assert_invariant};
use crate::purge::is_purge_floor_version;
use crate::txn::Txn;
use crate::wire::{ChangeFeedItem, Request, Vote};

/// The part of the acceptor's state that a request addresses.
pub(super) enum AddressedState {
    Txn(TxnId, TxnPromises),
    WriterSlot(WriterSlot, WriterSlotPromises),
    None,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct TxnPromises {
    is_settled: bool,
    vote: Option<Vote>,
    promised: Ballot,
    accepted: Option<(Ballot, TxnOutcome)>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct WriterSlotPromises {
    granted: Epoch,
    holder: Incarnation,
    ballot: Ballot,
    closure_count: usize,
}

impl Acceptor {
    pub(super) fn addressed_state(&self, request: &Request) -> AddressedState {
        let of_txn = |txn| AddressedState::Txn(txn, self.txn_promises(txn));
        let of_writer_slot = |slot| AddressedState::WriterSlot(slot, self.writer_slot_promises(slot));
        match request {
            Request::Propose(txn) => of_txn(txn.id),
            Request::Accept { txn, .. } | Request::Prepare { txn, .. } => of_txn(*txn),
            Request::Fence { writer_slot, .. } => of_writer_slot(*writer_slot),
            Request::Activate(closure) => of_writer_slot(closure.writer_slot),
            _ => AddressedState::None,
        }
    }

    fn txn_promises(&self, txn: TxnId) -> TxnPromises {
        let state = self.txns.get(&txn);
        TxnPromises {
            is_settled: self.ordering.outcome(txn).is_some(),
            vote: state.and_then(|state| state.vote.clone()),
            promised: self.promised_ballot(txn),
            accepted: state.and_then(|state| state.accepted),
        }
    }

    fn writer_slot_promises(&self, writer_slot: WriterSlot) -> WriterSlotPromises {
        self.writer_slots.get(&writer_slot).map_or_else(WriterSlotPromises::default, |state| {
            let (granted, holder, ballot) = (state.granted, state.incarnation, state.ballot);
            WriterSlotPromises { granted, holder, ballot, closure_count: state.closures.len() }
        })
    }

    /// Asserts that a request, which has produced `actions`, has broken no earlier vote or promise.
    pub(super) fn assert_promises_kept(&self, before: &AddressedState, actions: &[AcceptorAction]) {
        match before {
            AddressedState::Txn(txn, before) => self.assert_txn_promises_kept(*txn, before, actions),
            AddressedState::WriterSlot(writer_slot, before) => {
                assert_fence_kept(before, &self.writer_slot_promises(*writer_slot), actions)
            }
            AddressedState::None => {}
        }
    }

    fn assert_txn_promises_kept(&self, txn: TxnId, before: &TxnPromises, actions: &[AcceptorAction]) {
        let after = self.txn_promises(txn);
        if before.is_settled {
            return assert_invariant!(
                !is_logged_before_reply(actions),
                "a settled transaction gets no further vote or promise: {txn} is now {after:?}"
            );
        }
        // A malformed transaction can name itself as the writer of a base, which decides it.
        if after.is_settled || after == *before {
            return;
        }
        assert_invariant!(
            is_logged_before_reply(actions),
            "a vote or a promise is logged before a reply reveals it: {txn} is now {after:?}"
        );
        if after.vote != before.vote {
            assert_invariant!(before.vote.is_none(), "a vote never changes: {txn}, {before:?} to {after:?}");
            assert_invariant!(
                before.promised.round == 0 && txn.epoch >= self.granted_epoch(txn.writer_slot),
                "a promise or a fence ends fast voting: {txn}, {before:?} to {after:?}"
            );
        }
        assert_invariant!(
            after.promised >= before.promised,
            "a promised ballot never decreases: {txn}, {before:?} to {after:?}"
        );
        assert_invariant!(
            after.accepted == before.accepted
                || after.accepted.is_some_and(|(ballot, _)| ballot >= before.promised),
            "no outcome is accepted below the promised ballot: {txn}, {before:?} to {after:?}"
        );
    }

    /// Asserts the invariants of a multi-master vote. Large transactions are skipped, because visiting their keys
    /// would delay the heartbeats.
    pub(super) fn assert_vote_valid(&self, txn: &Txn, vote: &Vote) {
        if !self.is_multi_master() || txn.bulk.is_some() {
            return;
        }
        let bases = txn.writes.iter().map(|write| write.base).filter(|base| !is_purge_floor_version(*base));
        debug_assert_invariant!(
            bases.flatten().all(|base| self.ordering.settled(base.txn.stream()) >= base.txn.seq
                || self.ordering.outcome(base.txn).is_some()),
            "a node learns that the bases of a proposal are committed before it votes: {}",
            txn.id
        );
        debug_assert_invariant!(
            *vote != Vote::Accept || !self.write_intents.has_rival_writer(txn),
            "at most one undecided transaction has a write intent for a version slot: {}",
            txn.id
        );
    }
}

fn assert_fence_kept(before: &WriterSlotPromises, after: &WriterSlotPromises, actions: &[AcceptorAction]) {
    assert_invariant!(
        after.granted >= before.granted && after.ballot >= before.ballot,
        "a writer slot's epoch and ballot never decrease: {before:?} to {after:?}"
    );
    assert_invariant!(
        after.granted > before.granted || after.holder == before.holder,
        "an epoch is granted to one process: {before:?} to {after:?}"
    );
    assert_invariant!(
        after == before || is_logged_before_reply(actions),
        "a fence or an epoch closure is logged before a reply reveals it: {after:?}"
    );
}

/// Returns whether the actions make a log record durable, and send no reply before that.
fn is_logged_before_reply(actions: &[AcceptorAction]) -> bool {
    let mut until_reply = actions.iter().take_while(|action| !matches!(action, AcceptorAction::Reply(_)));
    until_reply.any(|action| matches!(action, AcceptorAction::Persist(_)))
}

/// Asserts that a subscriber at `position` reaches `ordered` by applying `items`, and sees no effect before its cause.
pub(super) fn assert_causal_order(
    mut position: VersionVector,
    items: &[ChangeFeedItem],
    ordered: &VersionVector,
) {
    let mut last_commits = VersionVector::new();
    for item in items {
        let (writer_slot, to) = item.end_position();
        position.advance(writer_slot, to);
        let ChangeFeedItem::Commit(txn) = item else { continue };
        let is_later = last_commits.advance(writer_slot, to);
        debug_assert_invariant!(is_later, "a writer's commits are applied in order: {}", txn.id);
        debug_assert_invariant!(
            position.covers(&txn.deps),
            "a commit is applied after its dependencies: {} needs {} at {position}",
            txn.id,
            txn.deps
        );
    }
    debug_assert_invariant!(
        position == *ordered,
        "the feed has everything that is ordered: it ends at {position}, not at {ordered}"
    );
}

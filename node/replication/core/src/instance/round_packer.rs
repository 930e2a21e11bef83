//! The relay's side of shared voting rounds: packs several writers' proposals into one round, and passes the
//! votes back (RFC 21).
//!
//! One round is in flight at a time. The next round waits briefly for the writers of the previous one, because
//! their clients are about to commit again. A round therefore costs each storage node one log write for all
//! writers, and every node sees the proposals in the same order.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::decisions::commit_decision;
use super::shared_rounds::RoundSharing;
use super::{InstanceAction, InstanceStateMachine, ReplyHandleTypes};
use crate::coordinator::NodeSet;
use crate::ids::{Incarnation, StorageId, TxnId, WriterSlot};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::membership::DiskGenerations;
use crate::txn::SharedTxn;
use crate::wire::{InstanceMessage, RelayedVotes, Reply, Request, Vote, WriterSlotSet};

/// Limits of the wait for the previous round's writers. Between them, the wait is twice that round's duration,
/// which includes the distribution of its commits. The upper limit is multiplied by [`InstanceStateMachine::gather_scale`].
const GATHER_MIN: Duration = Duration::from_millis(2);
const GATHER_MAX: Duration = Duration::from_millis(5);
/// How long the replies to a proposal are collected. By then, its writer has sent it to the nodes itself.
const COLLECT_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum number of proposals that are queued or waiting for replies. Further ones are declined.
const PROPOSALS_MAX: usize = 4_096;

/// The round that the storage nodes are voting on.
struct RoundInFlight {
    /// The round's last proposal. A node that has answered it has answered the whole round.
    last: TxnId,
    answered: NodeSet,
    deadline: Duration,
}

/// The storage nodes' replies to another writer's proposal.
struct CollectedReplies {
    writer: Incarnation,
    txn: SharedTxn,
    generations: DiskGenerations,
    replies: Vec<(StorageId, Reply)>,
    answered: NodeSet,
    accepted: NodeSet,
    /// The nodes that have reported their read lease holders.
    reported: NodeSet,
    expires: Duration,
}

#[derive(Default)]
pub(super) struct RoundPacker {
    /// The proposals of the next round, each with its writer or `None` for this instance.
    queued: Vec<(Option<Incarnation>, SharedTxn)>,
    /// The commits whose decisions precede the next round, and those that preceded the last round.
    committed: BTreeSet<TxnId>,
    previously_committed: BTreeSet<TxnId>,
    round: Option<RoundInFlight>,
    /// The writers of the last round. The next round waits for them until `gather_until`.
    expected: BTreeSet<WriterSlot>,
    gather_until: Duration,
    /// When the last round was sent.
    sent: Duration,
    collected: BTreeMap<TxnId, CollectedReplies>,
}

impl RoundPacker {
    /// Returns whether other writers are using this instance as their relay.
    pub(super) fn serves_others(&self, own: WriterSlot) -> bool {
        !self.queued.is_empty() || self.expected.iter().any(|writer_slot| *writer_slot != own)
    }
    pub(super) fn enqueue(&mut self, writer: Option<Incarnation>, txn: SharedTxn, committed: Vec<TxnId>) {
        self.committed.extend(committed);
        self.queued.push((writer, txn));
    }
    /// Returns when the queued proposals must be sent, if there are any.
    pub(super) fn deadline(&self) -> Option<Duration> {
        let deadline = self.round.as_ref().map_or(self.gather_until, |round| round.deadline);
        (!self.queued.is_empty()).then_some(deadline)
    }
    /// Starts the wait for the last round's writers again, because their clients could not commit before `ended`.
    pub(super) fn restart_gathering(&mut self, scale: u32, ended: Duration) {
        self.gather_until =
            ended + (2 * ended.saturating_sub(self.sent)).clamp(GATHER_MIN, GATHER_MAX * scale);
    }
    /// Ends the round in flight if a quorum has answered it or it has timed out. Returns whether the next round
    /// is due.
    fn is_round_due(&mut self, quorum: usize, scale: u32, now: Duration) -> bool {
        if let Some(round) =
            self.round.take_if(|round| round.answered.len() >= quorum || now >= round.deadline)
        {
            self.restart_gathering(scale, now.min(round.deadline));
        }
        let has_proposal = |slot: &WriterSlot| self.queued.iter().any(|(_, txn)| txn.id.writer_slot == *slot);
        self.round.is_none()
            && !self.queued.is_empty()
            && (now >= self.gather_until || self.expected.iter().all(has_proposal))
    }
}

/// Returns the proposal that a storage node's reply can be a response to.
pub(super) fn proposal_of_reply(reply: &Reply) -> Option<TxnId> {
    match reply {
        Reply::Voted { txn, .. }
        | Reply::Readers { txn, earlier: false, .. }
        | Reply::Unable { txn, .. }
        | Reply::Settled { txn, .. }
        | Reply::InRecovery(txn, _)
        | Reply::Fenced(txn, _) => Some(*txn),
        _ => None,
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    /// Queues another writer's proposal, or declines it by responding without any reply.
    pub(super) fn on_relay_request(
        &mut self,
        writer: Incarnation,
        txn: SharedTxn,
        committed: Vec<TxnId>,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        if self.shared_rounds.policy == RoundSharing::Never
            || self.coordinator.nodes_up() < self.config.quorum.write()
            || self.packer.queued.len() + self.packer.collected.len() >= PROPOSALS_MAX
        {
            let generations = self.coordinator.generations();
            let declined =
                InstanceMessage::Votes(RelayedVotes { txn: txn.id, generations, ..RelayedVotes::default() });
            return out.push(InstanceAction::SendToInstance(writer, declined));
        }
        self.packer.enqueue(Some(writer), txn, committed);
    }

    /// Records a storage node's reply if it belongs to a shared round.
    pub(super) fn collect_reply(&mut self, node: StorageId, reply: &Reply) {
        let Some(txn) = proposal_of_reply(reply).filter(|_| self.coordinator.up().contains(node)) else {
            return;
        };
        let is_report = matches!(reply, Reply::Readers { .. });
        if let Some(round) = self.packer.round.as_mut().filter(|round| round.last == txn && !is_report) {
            round.answered.add(node);
        }
        let Some(collected) = self.packer.collected.get_mut(&txn) else { return };
        let senders = if is_report { &mut collected.reported } else { &mut collected.answered };
        if senders.contains(node) || collected.generations != self.coordinator.generations() {
            return;
        }
        senders.add(node);
        if matches!(reply, Reply::Voted { vote: Vote::Accept, .. }) {
            collected.accepted.add(node);
        }
        let mut reply = reply.clone();
        if let Reply::Readers { readers, .. } = &mut reply
            && is_injected(InjectedBug::RelayDropsLeaseHolders)
        {
            readers.clear();
        }
        collected.replies.push((node, reply));
    }

    /// Passes on the replies that are complete, and distributes the commits that they decide.
    pub(super) fn pass_on_votes(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let (quorum, up, now) = (self.config.quorum, self.coordinator.up(), self.time);
        // Pass the replies on once, in one message, when the writer needs no further ones.
        let is_complete = |_: &TxnId, collected: &mut CollectedReplies| {
            let accepts = collected.accepted.len();
            let has_votes = accepts >= quorum.fast() || up.difference(collected.answered).len() == 0;
            has_votes && (accepts < quorum.write() || collected.reported.len() >= quorum.write())
                || now >= collected.expires
        };
        let complete: Vec<_> = self.packer.collected.extract_if(.., is_complete).collect();
        for (_, CollectedReplies { writer, txn, generations, replies, accepted, .. }) in complete {
            let needed = if is_injected(InjectedBug::RelayCommitsOnMinority) { 1 } else { quorum.fast() };
            let distributed_to = match accepted.len() >= needed {
                true => self.distribute(writer, &txn, &replies, out),
                false => WriterSlotSet::default(),
            };
            let votes = RelayedVotes { txn: txn.id, generations, replies, distributed_to };
            out.push(InstanceAction::SendToInstance(writer, InstanceMessage::Votes(votes)));
        }
    }

    pub(super) fn send_round_if_due(&mut self, out: &mut Vec<InstanceAction<A>>) {
        if !self.packer.is_round_due(self.config.quorum.write(), self.gather_scale(), self.time) {
            return;
        }
        let (packer, now) = (&mut self.packer, self.time);
        let mut committed = std::mem::take(&mut packer.committed);
        committed.extend(self.decisions.take_unsent());
        let unsent = committed.difference(&packer.previously_committed);
        out.extend(unsent.copied().map(commit_decision).map(InstanceAction::Broadcast));
        packer.previously_committed = committed;
        packer.expected = packer.queued.iter().map(|(_, txn)| txn.id.writer_slot).collect();
        let deadline = now + Duration::from_millis(self.coordinator.vote_round_trip.timeout()) / 2;
        let round = |(_, last): &(_, SharedTxn)| RoundInFlight {
            last: last.id,
            answered: NodeSet::default(),
            deadline,
        };
        (packer.round, packer.sent) = (packer.queued.last().map(round), now);
        for (writer, txn) in packer.queued.drain(..) {
            if let Some(writer) = writer {
                let collected = CollectedReplies {
                    writer,
                    txn: txn.clone(),
                    generations: self.coordinator.generations(),
                    replies: Vec::new(),
                    answered: NodeSet::default(),
                    accepted: NodeSet::default(),
                    reported: NodeSet::default(),
                    expires: now + COLLECT_TIMEOUT,
                };
                packer.collected.insert(txn.id, collected);
            }
            out.push(InstanceAction::Broadcast(Request::Propose(txn)));
        }
    }
}

//! Decides when each storage node is sent an instance's decisions (RFC 8, "Messages of a commit").
//!
//! A `Decide` in a frame of its own wakes a storage node, although few nodes need the decision immediately.
//! It is therefore sent immediately only if a process is waiting for it:
//!
//! - An abort goes to every node, because its write intents block other writers.
//! - In multi-master mode, a commit goes to the nodes that supply the feeds of the instances that have no
//!   confirmed direct link to this one (RFC 21).
//!
//! The remaining nodes receive a commit's decision ahead of the next request, or after a short delay.
//!
//! Another instance may apply the commit during that delay, and propose a transaction that depends on it. A
//! node that lacks the decision could not order that transaction, and could reject it because of the commit's
//! write intents. An instance therefore *forwards* the decisions that it depends on, ahead of its proposal.
//! It does the same ahead of a block read, which the node could not serve without them.
//!
//! None of this affects safety: an outcome is chosen by the votes, and a lost decision is recovered.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::{InstanceAction, ReplyHandleTypes};
use crate::coordinator::{Millis, NodeSet};
use crate::election::RIVAL_RECOVERY_DELAY_MS;
use crate::ids::{Incarnation, StorageId, TxnId, TxnOutcome, VersionVector, WriterSlot};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::quorum::{ClusterMode, Quorum};
use crate::wire::{ChangeFeedItem, Request};

/// The delay in single-master mode. It is short because it adds to the replicas' lag.
const SINGLE_MASTER_DELAY_MS: Millis = 2;
/// Upper limit of the delay in multi-master mode.
const DELAY_MAX_MS: Millis = 25;
/// Maximum number of other writers' commits that are kept for forwarding.
const FORWARDED_MAX: usize = 256;

const _: () = assert!(DELAY_MAX_MS < RIVAL_RECOVERY_DELAY_MS, "a delayed decision must not cause a recovery");

/// This instance's commits whose decisions have not been sent to one storage node.
#[derive(Clone, Default)]
struct DelayedCommits {
    txns: Vec<TxnId>,
    /// When `txns` must be sent, or `None` if it is empty.
    deadline: Option<Duration>,
}

/// The decisions that an instance has not sent yet.
pub(super) struct DecisionOutbox {
    mode: ClusterMode,
    /// Indexed by storage node id.
    delayed: Vec<DelayedCommits>,
    /// Other writers' applied commits, whose decisions may not have been sent to every storage node. Each
    /// comes with the nodes to which this instance has sent its decision.
    forwarded: VecDeque<(TxnId, NodeSet)>,
    /// For each other instance, the storage node that supplies its feed, if that is known.
    feed_sources: BTreeMap<Incarnation, Option<StorageId>>,
    /// The instances that receive the commits directly, so that their feeds can wait.
    direct: BTreeSet<Incarnation>,
}

impl DecisionOutbox {
    pub(super) fn new(quorum: Quorum) -> DecisionOutbox {
        DecisionOutbox {
            mode: quorum.mode(),
            delayed: vec![DelayedCommits::default(); quorum.nodes()],
            forwarded: VecDeque::new(),
            feed_sources: BTreeMap::new(),
            direct: BTreeSet::new(),
        }
    }
    /// Records which other instances are connected to the volume.
    pub(super) fn set_other_instances(&mut self, others: impl Iterator<Item = Incarnation>) {
        let source = |other| (other, self.feed_sources.get(&other).copied().flatten());
        self.feed_sources = others.map(source).collect();
    }
    /// Records that `node` relayed an instance's applied position, and therefore supplies that instance's feed.
    pub(super) fn set_feed_source(&mut self, instance: Incarnation, node: StorageId) {
        if let Some(source) = self.feed_sources.get_mut(&instance) {
            *source = Some(node);
        }
    }
    /// Records whether an instance receives the commits directly. If it no longer does, the delayed decisions
    /// become due.
    pub(super) fn set_direct(&mut self, instance: Incarnation, is_direct: bool, now: Duration) {
        if is_direct {
            self.direct.insert(instance);
        } else if self.direct.remove(&instance) {
            // The instance may have changed its feed's source in the meantime.
            self.feed_sources.entry(instance).and_modify(|source| *source = None);
            self.delayed.iter_mut().filter_map(|delayed| delayed.deadline.as_mut()).for_each(|at| *at = now);
        }
    }
    /// Removes and returns the commits whose decisions must precede the next proposal. The caller sends them.
    pub(super) fn take_unsent(&mut self) -> Vec<TxnId> {
        let mut txns: Vec<TxnId> = self.forwarded.drain(..).map(|(txn, _)| txn).collect();
        for delayed in &mut self.delayed {
            delayed.deadline = None;
            txns.append(&mut delayed.txns);
        }
        txns.sort_unstable();
        txns.dedup();
        txns
    }
    /// Queues the decision of a commit that this instance has made or distributed. `round_trip_timeout` is how long a client's next
    /// proposal may take to follow.
    pub(super) fn queue_commit(&mut self, txn: TxnId, now: Duration, round_trip_timeout: Millis) {
        for (node, delayed) in (0..).map(StorageId).zip(&mut self.delayed) {
            let may_supply_feed = |(instance, source): (&Incarnation, &Option<StorageId>)| {
                !self.direct.contains(instance) && source.is_none_or(|source| source == node)
            };
            let delay = match self.mode {
                ClusterMode::SingleMaster => SINGLE_MASTER_DELAY_MS,
                ClusterMode::MultiMaster if self.feed_sources.iter().any(may_supply_feed) => 0,
                ClusterMode::MultiMaster => round_trip_timeout.min(DELAY_MAX_MS),
            };
            let deadline = now + Duration::from_millis(delay);
            delayed.deadline = Some(delayed.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
            delayed.txns.push(txn);
        }
    }
    /// Keeps the decision of a commit for the next proposal or block read, without a deadline.
    pub(super) fn forward(&mut self, txn: TxnId) {
        self.forwarded.push_back((txn, NodeSet::default()));
    }
    /// Keeps the other writers' commits among the feed's items for forwarding.
    pub(super) fn on_feed(&mut self, items: &[ChangeFeedItem], own: WriterSlot) {
        let mut sent = VersionVector::new();
        for item in items.iter().filter(|item| item.end_position().0 != own) {
            match item {
                ChangeFeedItem::Commit(txn) => {
                    // The transaction's writer sent the decisions of its dependencies ahead of the proposal.
                    sent.join(&txn.deps);
                    self.forwarded.push_back((txn.id, NodeSet::default()));
                }
                ChangeFeedItem::Advance { writer_slot, to }
                    if is_injected(InjectedBug::AbortForwardedAsCommit) =>
                {
                    let aborted = TxnId { writer_slot: *writer_slot, epoch: to.epoch, seq: to.seq };
                    self.forwarded.push_back((aborted, NodeSet::default()));
                }
                ChangeFeedItem::Advance { .. } => {}
            }
        }
        self.forwarded.retain(|(txn, _)| !sent.sees(*txn));
        self.forwarded.drain(..self.forwarded.len().saturating_sub(FORWARDED_MAX));
    }
    /// Returns when the next delayed decision must be sent.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.delayed.iter().filter_map(|delayed| delayed.deadline).min()
    }
    /// Inserts the unsent decisions ahead of the requests in `out[first..]`, and appends the decisions that
    /// are due.
    pub(super) fn attach<A: ReplyHandleTypes>(
        &mut self,
        out: &mut Vec<InstanceAction<A>>,
        first: usize,
        now: Duration,
    ) {
        if self.forwarded.is_empty() && self.deadline().is_none() {
            return;
        }
        let nodes = (0..).map(StorageId).take(self.delayed.len());
        let is_request = |action: &InstanceAction<A>| {
            matches!(action, InstanceAction::Send(..) | InstanceAction::Broadcast(_))
        };
        let first_request =
            out[first..].iter().position(is_request).map_or(out.len(), |offset| first + offset);
        for action in out.split_off(first_request) {
            match &action {
                InstanceAction::Send(node, request) => {
                    self.send_delayed(*node, out);
                    if matches!(request, Request::Read(_)) {
                        self.forward_to(*node, out);
                    }
                }
                InstanceAction::Broadcast(request) => {
                    nodes.clone().for_each(|node| self.send_delayed(node, out));
                    if matches!(request, Request::Propose(_)) {
                        out.extend(
                            self.forwarded
                                .drain(..)
                                .map(|(txn, _)| commit_decision(txn))
                                .map(InstanceAction::Broadcast),
                        );
                    }
                }
                _ => {}
            }
            out.push(action);
        }
        for node in nodes {
            if self.delayed[usize::from(node.0)].deadline.is_some_and(|deadline| deadline <= now) {
                self.send_delayed(node, out);
            }
        }
    }
    fn forward_to<A: ReplyHandleTypes>(&mut self, node: StorageId, out: &mut Vec<InstanceAction<A>>) {
        for (txn, sent_to) in self.forwarded.iter_mut().filter(|(_, sent_to)| !sent_to.contains(node)) {
            sent_to.add(node);
            out.push(InstanceAction::Send(node, commit_decision(*txn)));
        }
    }
    fn send_delayed<A: ReplyHandleTypes>(&mut self, node: StorageId, out: &mut Vec<InstanceAction<A>>) {
        let delayed = &mut self.delayed[usize::from(node.0)];
        delayed.deadline = None;
        out.extend(delayed.txns.drain(..).map(|txn| InstanceAction::Send(node, commit_decision(txn))));
    }
}

pub(super) fn commit_decision(txn: TxnId) -> Request {
    Request::Decide { txn, outcome: TxnOutcome::Commit, body: None }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fixtures::{quorum, txn, up_to};
    use crate::instance::tests::TestSessions;
    use crate::txn::Txn;

    /// Returns the requests that are sent at `now_ms`, each with its storage node or `None` for a broadcast.
    fn sent(
        outbox: &mut DecisionOutbox,
        broadcast: Option<&Request>,
        now_ms: u64,
    ) -> Vec<(Option<u8>, Request)> {
        let mut out: Vec<InstanceAction<TestSessions>> =
            broadcast.cloned().map(InstanceAction::Broadcast).into_iter().collect();
        outbox.attach(&mut out, 0, Duration::from_millis(now_ms));
        let request = |action| match action {
            InstanceAction::Send(node, request) => Some((Some(node.0), request)),
            InstanceAction::Broadcast(request) => Some((None, request)),
            _ => None,
        };
        out.into_iter().filter_map(request).collect()
    }

    #[test]
    fn commit_is_sent_immediately_only_to_possible_feed_sources() {
        let mut outbox = DecisionOutbox::new(quorum(3, ClusterMode::MultiMaster));
        let to = |node, seq| (Some(node), commit_decision(txn(0, seq)));
        outbox.set_other_instances([Incarnation(2)].into_iter());
        outbox.queue_commit(txn(0, 1), Duration::ZERO, 10);
        assert_eq!(sent(&mut outbox, None, 0), [to(0, 1), to(1, 1), to(2, 1)], "the source is unknown");
        outbox.set_feed_source(Incarnation(2), StorageId(1));
        outbox.set_other_instances([Incarnation(2)].into_iter());
        outbox.queue_commit(txn(0, 2), Duration::ZERO, 10);
        assert_eq!(sent(&mut outbox, None, 0), [to(1, 2)]);
        assert_eq!(sent(&mut outbox, None, 9), []);
        assert_eq!(sent(&mut outbox, None, 10), [to(0, 2), to(2, 2)]);
        assert_eq!(outbox.deadline(), None);
    }

    #[test]
    fn proposal_follows_the_decisions_that_it_depends_on() {
        let mut outbox = DecisionOutbox::new(quorum(3, ClusterMode::MultiMaster));
        let commit = |id, deps| ChangeFeedItem::Commit(Arc::new(Txn { id, deps, ..Txn::default() }));
        outbox.on_feed(&[commit(txn(1, 1), up_to(1, 0)), commit(txn(2, 1), up_to(1, 1))], WriterSlot(0));
        outbox.queue_commit(txn(0, 1), Duration::ZERO, 10);
        let propose = Request::Propose(Arc::default());
        let mut expected = [0, 1, 2].map(|node| (Some(node), commit_decision(txn(0, 1)))).to_vec();
        expected.extend([(None, commit_decision(txn(2, 1))), (None, propose.clone())]);
        assert_eq!(sent(&mut outbox, Some(&propose), 1), expected);
        assert_eq!(sent(&mut outbox, Some(&propose), 2), [(None, propose)]);
    }
}

//! Applies the outcomes that other writers send directly, ahead of the storage nodes' feed (RFC 21).
//!
//! The order is the same as on a storage node: an outcome is applied after its predecessor in the writer's
//! stream, and a commit also after its dependencies. The feed fills any gap, and alone starts a new epoch.
//!
//! A writer can crash before any storage node has learnt an outcome that is applied here. No read on this
//! instance would then recover the transaction. The instance therefore remembers each outcome until the feed
//! has delivered it too, and sends it to the storage nodes if that takes long.

use std::collections::{BTreeMap, VecDeque};

use super::{InstanceAction, InstanceStateMachine, ReplyHandleTypes};
use crate::coordinator::Millis;
use crate::feed::{OWN_COMMITS_DELAY_MS, item_bytes};
use crate::ids::{Seq, TxnId, TxnOutcome, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::invariants::debug_assert_invariant;
use crate::txn::SharedTxn;
use crate::wire::{ChangeFeedItem, Request};

/// Maximum size of the outcomes that wait for earlier ones. Further outcomes are left to the feed.
const WAITING_BYTES_MAX: usize = 4 << 20;
/// Maximum number of applied outcomes that the feed has not delivered. At this limit, only the feed advances
/// the instance.
const AHEAD_OF_FEED_MAX: usize = 8_192;
/// How long the feed may take to deliver an applied outcome. The timeout doubles each time that it expires.
const FEED_TIMEOUT_MS: Millis = 3 * OWN_COMMITS_DELAY_MS;
const FEED_TIMEOUT_DOUBLINGS_MAX: u32 = 3;
/// Maximum number of outcomes that are sent to the storage nodes after one timeout.
const REPEATED_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct DirectCommits {
    /// The outcomes that cannot be applied yet.
    waiting: BTreeMap<TxnId, ChangeFeedItem>,
    waiting_bytes: usize,
    /// The applied outcomes that the feed has not delivered, oldest first.
    ahead_of_feed: VecDeque<(TxnId, TxnOutcome)>,
    /// When the wait for the first of `ahead_of_feed` began or last timed out.
    since: Millis,
    timeouts: u32,
}

impl DirectCommits {
    fn insert(&mut self, txn: TxnId, item: ChangeFeedItem) {
        if self.waiting_bytes < WAITING_BYTES_MAX && !self.waiting.contains_key(&txn) {
            self.waiting_bytes += item_bytes(&item);
            self.waiting.insert(txn, item);
        }
    }
    /// Returns whether the transaction's outcome has arrived and waits for earlier ones.
    pub(super) fn is_waiting(&self, txn: TxnId) -> bool {
        self.waiting.contains_key(&txn)
    }
    /// Removes and returns, in order, the outcomes that can be applied after `applied`.
    fn take_ready(&mut self, applied: &VersionVector, now: Millis) -> Vec<ChangeFeedItem> {
        let (mut ready, mut at) = (Vec::new(), applied.clone());
        loop {
            let before = ready.len();
            self.waiting.retain(|txn, item| {
                if !at.sees(*txn) {
                    if self.ahead_of_feed.len() >= AHEAD_OF_FEED_MAX || !is_next(&at, *txn, item) {
                        return true;
                    }
                    if self.ahead_of_feed.is_empty() {
                        self.since = now;
                    }
                    let is_commit = matches!(item, ChangeFeedItem::Commit(_));
                    let outcome = if is_commit { TxnOutcome::Commit } else { TxnOutcome::Abort };
                    self.ahead_of_feed.push_back((*txn, outcome));
                    at.advance(txn.writer_slot, txn.position());
                    ready.push(item.clone());
                }
                self.waiting_bytes -= item_bytes(item);
                false
            });
            if ready.len() == before {
                return ready;
            }
        }
    }
    /// Forgets the applied outcomes that the feed has now delivered.
    pub(super) fn on_feed_position(&mut self, position: &VersionVector, now: Millis) {
        if self.ahead_of_feed.front().is_some_and(|(oldest, _)| position.sees(*oldest)) {
            (self.since, self.timeouts) = (now, 0);
        }
        self.ahead_of_feed.retain(|(txn, _)| !position.sees(*txn));
    }
    /// Returns the position to report to the writers.
    pub(super) fn reportable(&self, applied: &VersionVector) -> VersionVector {
        let mut position = applied.clone();
        if is_injected(InjectedBug::ReceivedReportedAsApplied) {
            self.waiting.keys().for_each(|txn| _ = position.advance(txn.writer_slot, txn.position()));
        }
        position
    }
}

/// Returns whether an instance at `at` may apply the transaction's outcome.
fn is_next(at: &VersionVector, txn: TxnId, item: &ChangeFeedItem) -> bool {
    let position = at.get(txn.writer_slot);
    let follows = Seq(position.seq.0 + 1) == txn.seq || is_injected(InjectedBug::DirectCommitSkipsGap);
    let has_dependencies = match item {
        ChangeFeedItem::Commit(txn) => {
            at.covers(&txn.deps) || is_injected(InjectedBug::DirectCommitIgnoresDependencies)
        }
        ChangeFeedItem::Advance { .. } => true,
    };
    position.epoch == txn.epoch && follows && has_dependencies
}

/// Asserts that an instance at `position` applies direct outcomes in an order that a storage node could have chosen.
fn assert_stream_order(mut position: VersionVector, items: &[ChangeFeedItem]) {
    for item in items {
        let (writer_slot, to) = item.end_position();
        let from = position.get(writer_slot);
        debug_assert_invariant!(
            to.epoch == from.epoch && to.seq.0.checked_sub(from.seq.0) == Some(1),
            "a direct outcome follows its predecessor in the stream: {to} of {writer_slot:?} at {position}"
        );
        if let ChangeFeedItem::Commit(txn) = item {
            debug_assert_invariant!(
                position.covers(&txn.deps),
                "a direct commit is applied after its dependencies: {} needs {} at {position}",
                txn.id,
                txn.deps
            );
        }
        position.advance(writer_slot, to);
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    /// Handles another writer's outcome. `body` is the transaction if it committed, or `None` if it aborted.
    pub(super) fn on_direct_outcome(&mut self, txn: TxnId, body: Option<SharedTxn>) {
        let aborted = ChangeFeedItem::Advance { writer_slot: txn.writer_slot, to: txn.position() };
        self.direct_commits.insert(txn, body.map_or(aborted, ChangeFeedItem::Commit));
    }

    /// Applies the direct outcomes that are ready. One call serves all outcomes of a batch of events.
    pub(super) fn apply_direct_outcomes(&mut self, out: &mut Vec<InstanceAction<A>>) {
        if self.direct_commits.waiting.is_empty() {
            return;
        }
        let items = self.direct_commits.take_ready(&self.applied, self.now);
        if items.is_empty() {
            return;
        }
        if cfg!(debug_assertions) {
            assert_stream_order(self.applied.clone(), &items);
        }
        let confirmed = self.direct.confirmed_writers();
        self.applied_unreported |= items.iter().any(|item| !confirmed.contains(item.end_position().0));
        self.apply_new_items(items, out);
    }

    pub(super) fn poll_direct_commits(&mut self, out: &mut Vec<InstanceAction<A>>) {
        self.apply_direct_outcomes(out);
        let DirectCommits { ahead_of_feed, since, timeouts, .. } = &mut self.direct_commits;
        let timeout = FEED_TIMEOUT_MS << (*timeouts).min(FEED_TIMEOUT_DOUBLINGS_MAX);
        if ahead_of_feed.is_empty()
            || self.now < *since + timeout
            || is_injected(InjectedBug::DirectOutcomeNotRepeated)
        {
            return;
        }
        // If the storage nodes were already sent the outcomes, the feed's source is at fault.
        if *timeouts > 0 {
            self.links.mark_feed_overdue();
        }
        (*since, *timeouts) = (self.now, timeouts.saturating_add(1));
        let decision = |(txn, outcome): &(TxnId, TxnOutcome)| {
            InstanceAction::Broadcast(Request::Decide { txn: *txn, outcome: *outcome, body: None })
        };
        out.extend(ahead_of_feed.iter().take(REPEATED_MAX).map(decision));
    }
}

//! Linearizable reads. The *read index* is the vector that a reader must apply to see every commit
//! acknowledged before its request.
//!
//! ```text
//! request ─▶ queue ─▶ round ─ a read quorum replies ─▶ target ─ the target is applied ─▶ completed
//!              ▲        │                                │
//!              └────────┘ no quorum in time              └─ its undecided transactions are recovered
//! ```
//!
//! One round runs at a time and serves all queued requests. A request that arrives during a round waits for
//! the next one, because the current round may miss later commits. Every request has a timeout.
//!
//! The caller supplies the requester handle (`A`). Requests without one are probes, which measure this
//! instance's replication lag.

use std::collections::BTreeSet;

use crate::coordinator::Millis;
use crate::election::RIVAL_RECOVERY_DELAY_MS;
use crate::ids::{Seq, StorageId, TxnId, TxnStreamId, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::invariants::assert_invariant;

/// Minimum interval between lag probes.
pub(crate) const PROBE_MS: Millis = 500;
/// A read index request that has no quorum of replies after this time is resent. Replies to either
/// transmission count.
pub(crate) const ROUND_RETRY_MS: Millis = 500;
/// If a read index is not reached within this time, the instance gets its change feed from another storage
/// node. The timeout doubles with each switch.
pub(crate) const FEED_TIMEOUT_MS: Millis = 400;
const FEED_TIMEOUT_MAX_MS: Millis = 3_200;
/// A read waits this many read index round trips before it recovers another writer's undecided transaction. A
/// round trip can take a second on a busy host, and a recovery costs more than a commit.
const RECOVERY_DELAY_ROUNDS: Millis = 4;
const RECOVERY_DELAY_MAX_MS: Millis = 2_000;
/// A linearizable read, a commit or a writer slot acquisition that takes longer than this is logged.
pub(crate) const SLOW_MS: Millis = 2_000;
/// At most this many transactions per writer slot, plus one, are recovered at a time for one read index.
const RESOLVE_MAX: u64 = 64;

struct ReadIndexWaiter<A> {
    /// The waiting session, or `None` for an internal request that only measures replication lag.
    requester: Option<A>,
    since: Millis,
}

struct ReadIndexRound<A> {
    id: u64,
    since: Millis,
    sent: Millis,
    waiting: Vec<ReadIndexWaiter<A>>,
    answered: BTreeSet<StorageId>,
    target: VersionVector,
}

/// A read index and the requests waiting for it to be applied.
struct ReadIndexTarget<A> {
    vector: VersionVector,
    /// When this read index began waiting for the storage node that currently supplies the change feed.
    since: Millis,
    resolve_at: Millis,
    /// When to log that the wait for this read index is slow.
    slow_at: Millis,
    waiting: Vec<ReadIndexWaiter<A>>,
}

pub(crate) struct ReadIndexTracker<A> {
    quorum: usize,
    timeout: Millis,
    next: u64,
    queue: Vec<ReadIndexWaiter<A>>,
    round: Option<ReadIndexRound<A>>,
    targets: Vec<ReadIndexTarget<A>>,
    next_probe: Millis,
    /// A decaying maximum of recent round durations, so that one fast round does not hide a busy host.
    round_duration: Millis,
    feed_timeout: Millis,
}

impl<A> ReadIndexTracker<A> {
    /// Creates an idle tracker. A round needs replies from `quorum` storage nodes (a read quorum), and
    /// requests expire after `timeout`.
    pub(crate) fn new(quorum: usize, timeout: Millis) -> ReadIndexTracker<A> {
        ReadIndexTracker {
            quorum,
            timeout,
            next: 0,
            queue: Vec::new(),
            round: None,
            targets: Vec::new(),
            next_probe: PROBE_MS,
            round_duration: 0,
            feed_timeout: FEED_TIMEOUT_MS,
        }
    }
    /// Returns whether no request is pending.
    pub(crate) fn is_idle(&self) -> bool {
        let rests = self.round.as_ref().is_none_or(|round| round.waiting.is_empty());
        rests && self.queue.is_empty() && self.targets.is_empty()
    }
    pub(crate) fn enqueue(&mut self, requester: A, now: Millis) {
        self.queue.push(ReadIndexWaiter { requester: Some(requester), since: now });
    }
    /// Queues a request that measures replication lag, unless one is running or the last one started less
    /// than [`PROBE_MS`] ago. Returns whether it was queued.
    pub(crate) fn start_probe_if_due(&mut self, now: Millis) -> bool {
        let begins = now >= self.next_probe && !self.is_probing();
        if begins {
            self.next_probe = now + PROBE_MS;
            self.queue.push(ReadIndexWaiter { requester: None, since: now });
        }
        begins
    }
    /// Lets the next probe start without waiting for [`PROBE_MS`].
    pub(crate) fn expedite_probe(&mut self) {
        self.next_probe = 0;
    }
    fn is_probing(&self) -> bool {
        let round = self.round.iter().flat_map(|round| &round.waiting);
        let targets = self.targets.iter().flat_map(|target| &target.waiting);
        self.queue.iter().chain(round).chain(targets).any(|waiting| waiting.requester.is_none())
    }
    /// Returns the id of the read index request to broadcast now, if any. A new round starts if reads are
    /// queued and none is running. The current round is resent if it has waited too long for a quorum,
    /// because its request may have been lost.
    pub(crate) fn next_round(&mut self, now: Millis) -> Option<u64> {
        if let Some(round) = self.round.as_mut().filter(|round| !round.waiting.is_empty()) {
            let due = now.saturating_sub(round.sent) >= ROUND_RETRY_MS;
            return due.then(|| {
                round.sent = now;
                round.id
            });
        }
        if self.queue.is_empty() {
            self.round = None;
            return None;
        }
        self.next += 1;
        let waiting = std::mem::take(&mut self.queue);
        let (answered, target) = (BTreeSet::new(), VersionVector::new());
        self.round = Some(ReadIndexRound { id: self.next, since: now, sent: now, waiting, answered, target });
        Some(self.next)
    }
    /// Returns how long to wait before recovering another writer's transaction, based on recent round
    /// durations.
    pub(crate) fn recovery_delay(&self, now: Millis) -> Millis {
        let current = self.round.as_ref().map_or(0, |round| now.saturating_sub(round.since));
        (RECOVERY_DELAY_ROUNDS * self.round_duration.max(current))
            .clamp(RIVAL_RECOVERY_DELAY_MS, RECOVERY_DELAY_MAX_MS)
    }
    /// Handles a storage node's reply to the read index request `id`. The version vector comes from
    /// [`reported_vector`].
    pub(crate) fn on_reply(
        &mut self,
        node: StorageId,
        id: u64,
        reported_vector: &VersionVector,
        now: Millis,
    ) {
        let Some(round) = self.round.as_mut().filter(|round| round.id == id) else { return };
        round.answered.insert(node);
        round.target.join(reported_vector);
        if round.answered.len() + usize::from(is_injected(InjectedBug::ReadQuorumTooSmall)) < self.quorum {
            return;
        }
        if let Some(ReadIndexRound { target: vector, waiting, since, answered, .. }) = self.round.take() {
            assert_invariant!(
                answered.len() >= self.quorum,
                "a read index includes the replies of a read quorum: only {answered:?} have replied"
            );
            self.round_duration = now.saturating_sub(since).max(self.round_duration / 8 * 7);
            self.targets.push(ReadIndexTarget {
                vector,
                since: now,
                resolve_at: now,
                slow_at: now + SLOW_MS,
                waiting,
            });
        }
    }
    /// Returns whether some read knows its read index and is waiting for this instance to apply transactions
    /// up to it.
    pub(crate) fn is_waiting_for_feed(&self) -> bool {
        !self.targets.is_empty()
    }
    /// Returns whether a read has waited so long for transactions to arrive that another storage node should
    /// supply them.
    pub(crate) fn is_feed_overdue(&self, now: Millis) -> bool {
        self.targets.iter().any(|target| now.saturating_sub(target.since) > self.feed_timeout)
    }
    /// Restarts the wait timers after another storage node has taken over the change feed, and doubles the
    /// timeout if it had expired.
    pub(crate) fn on_feed_switched(&mut self, now: Millis) {
        if self.is_feed_overdue(now) {
            self.feed_timeout = (2 * self.feed_timeout).min(FEED_TIMEOUT_MAX_MS);
        }
        for target in &mut self.targets {
            target.since = now;
        }
    }
    /// Removes and returns the requests whose read index has been applied. `None` represents a replication
    /// lag measurement.
    pub(crate) fn take_completed(&mut self, applied: &VersionVector) -> Vec<Option<A>> {
        let mut reached = Vec::new();
        self.targets.retain_mut(|target| {
            let done = applied.covers(&target.vector);
            if done {
                reached.extend(target.waiting.drain(..).map(|waiting| waiting.requester));
            }
            !done
        });
        if !reached.is_empty() {
            self.feed_timeout = FEED_TIMEOUT_MS;
        }
        reached
    }
    /// Returns the unapplied transactions that reads are waiting for, and that may need recovery. They are
    /// returned again after [`RIVAL_RECOVERY_DELAY_MS`].
    pub(crate) fn txns_to_recover(&mut self, applied: &VersionVector, now: Millis) -> Vec<TxnId> {
        let mut needed = Vec::new();
        for target in self.targets.iter_mut().filter(|target| target.resolve_at <= now) {
            target.resolve_at = now + RIVAL_RECOVERY_DELAY_MS;
            needed.extend(unapplied_txns(&target.vector, applied));
        }
        needed
    }
    /// Returns the read indexes that are slow to be reached, each with its first missing transaction. Each is
    /// returned once per [`SLOW_MS`], for logging.
    pub(crate) fn overdue_read_indexes(
        &mut self,
        applied: &VersionVector,
        now: Millis,
    ) -> Vec<(VersionVector, Option<TxnId>)> {
        let late = self.targets.iter_mut().filter(|target| target.slow_at <= now);
        late.map(|target| {
            target.slow_at = now + SLOW_MS;
            (target.vector.clone(), unapplied_txns(&target.vector, applied).first().copied())
        })
        .collect()
    }
    /// Removes and returns the requests that have timed out.
    pub(crate) fn expire(&mut self, now: Millis) -> Vec<A> {
        let mut over = Vec::new();
        let timeout = self.timeout;
        let mut give_up = |waiting: &mut Vec<ReadIndexWaiter<A>>| {
            let late = waiting.extract_if(.., |waiting| now.saturating_sub(waiting.since) >= timeout);
            over.extend(late.filter_map(|waiting| waiting.requester));
        };
        give_up(&mut self.queue);
        self.round.iter_mut().for_each(|round| give_up(&mut round.waiting));
        self.targets.iter_mut().for_each(|target| give_up(&mut target.waiting));
        self.targets.retain(|target| !target.waiting.is_empty());
        over
    }
}

/// Returns the version vector that a reader must apply according to one storage node: the node's committed
/// transactions, and the undecided ones that it has accepted. The reader's `own` undecided transactions are
/// excluded, because the reader knows which of them it has acknowledged.
pub(crate) fn reported_vector(
    committed: VersionVector,
    pending: &[TxnId],
    own: Option<TxnStreamId>,
) -> VersionVector {
    let mut reported_vector = committed;
    for txn in pending.iter().filter(|txn| Some(txn.stream()) != own) {
        reported_vector.advance(txn.writer_slot, txn.position());
    }
    reported_vector
}

/// Returns the transactions after `applied` and up to `target`, each of which may need recovery.
fn unapplied_txns(target: &VersionVector, applied: &VersionVector) -> Vec<TxnId> {
    let mut txns = Vec::new();
    for (writer_slot, needed) in target.iter() {
        let have = applied.get(writer_slot);
        if have >= needed {
            continue;
        }
        let from = if have.epoch == needed.epoch { have.seq.0 + 1 } else { 1 };
        let to = needed.seq.0.min(from + RESOLVE_MAX);
        txns.extend((from..=to).map(|seq| TxnId { writer_slot, epoch: needed.epoch, seq: Seq(seq) }));
    }
    txns
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{txn, up_to};
    use crate::ids::{Epoch, StreamPosition, WriterSlot};

    const TIMEOUT_MS: Millis = 3_000;

    fn new_tracker() -> ReadIndexTracker<&'static str> {
        ReadIndexTracker::new(2, TIMEOUT_MS)
    }

    /// Delivers two replies: transactions up to 3 are committed, and the fourth is undecided.
    fn answered(tracker: &mut ReadIndexTracker<&'static str>, id: u64, now: Millis) {
        let fourth = txn(1, 4);
        tracker.on_reply(StorageId(0), id, &up_to(1, 3), now);
        tracker.on_reply(StorageId(2), id, &reported_vector(up_to(1, 2), &[fourth], None), now);
    }

    #[test]
    fn request_during_a_round_waits_for_the_next_round() {
        let mut tracker = new_tracker();
        tracker.enqueue("early", 0);
        assert_eq!(tracker.next_round(0), Some(1));
        tracker.enqueue("late", 10);
        assert_eq!(tracker.next_round(10), None, "one at a time");
        answered(&mut tracker, 1, 20);
        assert_eq!(tracker.next_round(20), Some(2));
        assert!(tracker.take_completed(&up_to(1, 3)).is_empty(), "the undecided one may be committed");
        assert_eq!(tracker.take_completed(&up_to(1, 4)), [Some("early")]);
        answered(&mut tracker, 2, 30);
        assert_eq!(tracker.take_completed(&up_to(1, 4)), [Some("late")]);
    }

    #[test]
    fn quorum_needs_distinct_nodes_in_the_same_round() {
        let mut tracker = new_tracker();
        tracker.enqueue("one", 0);
        assert_eq!(tracker.next_round(0), Some(1));
        for _ in 0..3 {
            tracker.on_reply(StorageId(0), 1, &up_to(1, 1), 10);
        }
        tracker.on_reply(StorageId(1), 7, &up_to(1, 1), 10);
        assert!(!tracker.is_waiting_for_feed());
        tracker.on_reply(StorageId(1), 1, &up_to(1, 1), 10);
        assert!(tracker.is_waiting_for_feed());
    }

    #[test]
    fn own_undecided_transactions_are_not_waited_for() {
        let mine = txn(1, 4);
        assert_eq!(reported_vector(up_to(1, 3), &[mine], Some(mine.stream())), up_to(1, 3));
        assert_eq!(reported_vector(up_to(1, 3), &[mine], None), up_to(1, 4));
    }

    #[test]
    fn round_without_a_quorum_is_resent_with_the_same_waiters() {
        let mut tracker = new_tracker();
        tracker.enqueue("early", 0);
        assert_eq!(tracker.next_round(0), Some(1));
        tracker.enqueue("late", 10);
        assert_eq!(tracker.next_round(ROUND_RETRY_MS), Some(1), "the same question");
        answered(&mut tracker, 1, ROUND_RETRY_MS);
        assert_eq!(tracker.take_completed(&up_to(1, 4)), [Some("early")]);
        assert_eq!(tracker.next_round(ROUND_RETRY_MS), Some(2), "the later request");
    }

    #[test]
    fn missing_transactions_are_recovered_immediately_and_retried() {
        let mut tracker = new_tracker();
        tracker.enqueue("one", 0);
        tracker.next_round(0);
        answered(&mut tracker, 1, 10);
        let missing: Vec<TxnId> = (3..=4).map(|seq| txn(1, seq)).collect();
        assert_eq!(tracker.txns_to_recover(&up_to(1, 2), 10), missing);
        assert!(tracker.txns_to_recover(&up_to(1, 2), 10 + RIVAL_RECOVERY_DELAY_MS - 1).is_empty());
        assert_eq!(tracker.txns_to_recover(&up_to(1, 3), 10 + RIVAL_RECOVERY_DELAY_MS), missing[1..]);
        let overdue_read_indexes = tracker.overdue_read_indexes(&up_to(1, 2), 10 + SLOW_MS);
        assert_eq!(overdue_read_indexes, [(up_to(1, 4), Some(missing[0]))]);
        assert!(tracker.overdue_read_indexes(&up_to(1, 2), 20 + SLOW_MS).is_empty(), "it was told just now");
    }

    #[test]
    fn one_fast_round_does_not_reset_the_recovery_delay() {
        let mut tracker = new_tracker();
        let mut round = |next_round: Millis, round_duration: Millis| {
            tracker.enqueue("one", next_round);
            let id = tracker.next_round(next_round).expect("a new one");
            answered(&mut tracker, id, next_round + round_duration);
            tracker.recovery_delay(next_round + round_duration)
        };
        assert_eq!(round(0, 200), RECOVERY_DELAY_ROUNDS * 200);
        assert!(round(1_000, 10) > RECOVERY_DELAY_ROUNDS * 150);
        let calm = (2..40).map(|next_round| round(next_round * 1_000, 10)).last();
        assert_eq!(calm, Some(RIVAL_RECOVERY_DELAY_MS.max(RECOVERY_DELAY_ROUNDS * 10)));
    }

    #[test]
    fn new_epoch_is_recovered_from_its_first_transaction() {
        let mut target = VersionVector::new();
        target.advance(WriterSlot(1), StreamPosition { epoch: Epoch(2), seq: Seq(2) });
        let missing: Vec<u64> = unapplied_txns(&target, &up_to(1, 9)).iter().map(|txn| txn.seq.0).collect();
        assert_eq!(missing, [1, 2]);
    }

    #[test]
    fn requests_expire_at_the_timeout() {
        let mut tracker = new_tracker();
        tracker.enqueue("target", 0);
        tracker.next_round(0);
        answered(&mut tracker, 1, 1);
        tracker.enqueue("round", 1);
        tracker.next_round(1);
        tracker.enqueue("queue", 2);
        assert!(tracker.expire(TIMEOUT_MS - 1).is_empty());
        assert_eq!(tracker.expire(TIMEOUT_MS), ["target"]);
        assert!(!tracker.is_waiting_for_feed());
        assert_eq!(tracker.expire(TIMEOUT_MS + 2), ["queue", "round"]);
        assert_eq!(tracker.next_round(TIMEOUT_MS + 2), None, "no request is left");
    }

    #[test]
    fn probes_are_rate_limited_and_do_not_overlap() {
        let mut tracker = new_tracker();
        assert!(tracker.start_probe_if_due(PROBE_MS));
        assert!(!tracker.start_probe_if_due(3 * PROBE_MS), "it has not begun");
        assert_eq!(tracker.next_round(3 * PROBE_MS), Some(1));
        assert!(!tracker.start_probe_if_due(3 * PROBE_MS), "it has no answer");
        answered(&mut tracker, 1, 3 * PROBE_MS);
        assert!(!tracker.start_probe_if_due(3 * PROBE_MS), "that is not applied");
        assert_eq!(tracker.take_completed(&up_to(1, 4)), [None]);
        assert!(tracker.start_probe_if_due(3 * PROBE_MS));
        tracker.next_round(3 * PROBE_MS);
        answered(&mut tracker, 2, 3 * PROBE_MS);
        assert_eq!(tracker.take_completed(&up_to(1, 4)), [None]);
        assert!(!tracker.start_probe_if_due(4 * PROBE_MS - 1));
        assert!(tracker.start_probe_if_due(4 * PROBE_MS));
    }
}

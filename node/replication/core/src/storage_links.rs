//! An instance's view of its storage node connections: liveness, leases, and the source of the feed.
//!
//! Heartbeats are numbered. A connection is *live* while a heartbeat sent within [`LIVENESS_TIMEOUT_MS`] has
//! been answered. A silent connection stays open but is not used until it answers again. Time during which
//! this instance itself was stalled does not count against a node.
//!
//! The feed comes from one node at a time. The source changes when that node fails, when readers have waited
//! too long for it, or when it is slow to deliver a commit that another writer waits to acknowledge.
//! Subscriptions are numbered, and a node sends the number before the items that follow. Otherwise items of an
//! older subscription could be mistaken for the new one's, and the items in between would be skipped.
//!
//! The driver owns the send buffers, and drops a node's buffer after [`StorageLinks::on_disconnected`].

use std::collections::VecDeque;

use crate::coordinator::Millis;
use crate::ids::{Epoch, StorageId, TxnId, VersionVector};
use crate::lease::WriterLease;
use crate::quorum::{ClusterMode, Quorum};
use crate::read_index::ReadIndexTracker;
use crate::read_leases::HeldReadLeases;

pub(crate) const HEARTBEAT_MS: Millis = 500;
/// Heartbeat interval of the single-master writer. It is short enough for the lease to survive a few late
/// heartbeats.
const WRITER_HEARTBEAT_MS: Millis = 250;
/// Heartbeat interval in multi-master mode, where read leases are shorter.
const MULTI_MASTER_HEARTBEAT_MS: Millis = 100;
/// A node that has not answered a heartbeat for this long is treated as disconnected.
pub(crate) const LIVENESS_TIMEOUT_MS: Millis = 1_200;
/// If more than this time passes between two event batches, this instance itself is considered to have been
/// stalled.
pub(crate) const STALL_MS: Millis = 500;
/// How long reads avoid a node that responded too slowly. A node that is catching up can be busy for long,
/// and a large result takes hundreds of reads.
const SLOW_NODE_PENALTY_MS: Millis = 10_000;
/// How long one fault injection request suspends the change feed. It must exceed the interval between event
/// batches.
const FEED_SUSPENSION_MS: Millis = 400;
/// Number of recent heartbeats whose replies are still accepted.
const HEARTBEATS_MAX: usize = 64;
/// Minimum interval between heartbeats that are sent early because a writer is waiting for this instance.
const EARLY_HEARTBEAT_MS: Millis = 30;
/// Minimum interval between changes of the feed's source for a waiting writer. If this instance or its
/// network is the slow part, each change only restarts the transfer.
const FEED_SWITCH_INTERVAL_MS: Millis = 1_000;

/// Another writer's commit that this instance has not applied, and that the writer waits to acknowledge.
struct AwaitedCommit {
    txn: TxnId,
    /// A storage node other than the feed's source that knows the commit.
    known_by: StorageId,
    /// When to subscribe to `known_by` if the commit has still not arrived.
    switch_at: Millis,
}

struct StorageLink {
    node: StorageId,
    near: bool,
    /// Send time of the newest answered heartbeat, or the time of connecting.
    last_heard: Millis,
    /// When the last heartbeat reply arrived, however late it was.
    last_reply: Millis,
    beat: u64,
    live: bool,
    /// Whether the node has confirmed the newest subscription, so that the changes it sends can be applied.
    feed_confirmed: bool,
    /// Reads prefer other nodes until this time.
    slow_until: Millis,
}

/// A sent heartbeat, kept to match its replies.
struct SentHeartbeat {
    number: u64,
    sent: Millis,
    /// The epoch for which the heartbeat requested a writer lease, or 0.
    epoch: Epoch,
}

/// A request to receive the change feed from another storage node, starting after the applied position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangeFeedSubscription {
    pub(crate) to: StorageId,
    pub(crate) number: u64,
    /// The previous source, which must be unsubscribed.
    pub(crate) instead_of: Option<StorageId>,
}

/// The connections to a volume's storage nodes.
pub(crate) struct StorageLinks {
    links: Vec<Option<StorageLink>>,
    /// The writer lease in single-master mode.
    pub(crate) lease: WriterLease,
    /// The read leases in multi-master mode.
    pub(crate) read_leases: HeldReadLeases,
    beats: VecDeque<SentHeartbeat>,
    pub(crate) newest_beat: u64,
    last_beat: Millis,
    mode: ClusterMode,
    /// When the last event batch ended. `awake_since` is when this instance last resumed after a stall.
    last_batch: Millis,
    awake_since: Millis,
    /// The storage node from which this instance receives the change feed.
    pub(crate) feed: Option<StorageId>,
    feed_cursor: usize,
    /// The newest subscription's number.
    subscription: u64,
    /// The change feed is ignored until this time. 0 means that it is not suspended.
    feed_suspended_until: Millis,
    awaited: Option<AwaitedCommit>,
    /// The earliest time at which an awaited commit may change the feed's source again.
    next_switch_at: Millis,
    /// Whether the feed has fallen behind the commits that other instances have sent directly.
    is_feed_overdue: bool,
}

impl StorageLinks {
    /// Creates the state with no connections. The search for a node to supply the change feed starts after
    /// node `feed_cursor`.
    pub(crate) fn new(quorum: Quorum, feed_cursor: usize) -> StorageLinks {
        StorageLinks {
            links: (0..quorum.nodes()).map(|_| None).collect(),
            lease: WriterLease::new(quorum),
            read_leases: HeldReadLeases::new(quorum),
            beats: VecDeque::new(),
            newest_beat: 0,
            last_beat: 0,
            mode: quorum.mode(),
            last_batch: 0,
            awake_since: 0,
            feed: None,
            feed_cursor,
            subscription: 0,
            feed_suspended_until: 0,
            awaited: None,
            next_switch_at: 0,
            is_feed_overdue: false,
        }
    }

    // ---- connections ----

    /// Registers a new connection and schedules an immediate heartbeat. `near` means that the node is in the
    /// instance's zone.
    pub(crate) fn on_connected(&mut self, node: StorageId, near: bool, now: Millis) {
        let link = StorageLink {
            node,
            near,
            last_heard: now,
            last_reply: now,
            beat: 0,
            live: true,
            feed_confirmed: false,
            slow_until: 0,
        };
        self.links[usize::from(node.0)] = Some(link);
        self.last_beat = 0;
    }
    /// Removes a connection and discards its leases. Call this before closing the connection
    /// ([`WriterLease::on_connection_lost`]), and then call [`StorageLinks::clear_feed_source`].
    pub(crate) fn on_disconnected(&mut self, node: StorageId) {
        self.lease.on_connection_lost(node);
        self.read_leases.on_connection_lost(node);
        self.links[usize::from(node.0)] = None;
    }
    /// Stops receiving the change feed from a node that is disconnected or unresponsive.
    pub(crate) fn clear_feed_source(&mut self, node: StorageId) {
        self.feed.take_if(|feed| *feed == node);
    }
    /// Returns the live storage nodes in ring order, starting at `from`.
    pub(crate) fn live_nodes(&self, from: usize) -> impl Iterator<Item = StorageId> {
        let (before, rest) = self.links.split_at(from % self.links.len());
        let links = rest.iter().chain(before).flatten();
        links.filter(|link| link.live).map(|link| link.node)
    }
    fn is_near(&self, node: StorageId) -> bool {
        self.links[usize::from(node.0)].as_ref().is_some_and(|link| link.near)
    }
    fn same_zone_or_any_node(&self, from: usize) -> Option<StorageId> {
        self.live_nodes(from).find(|node| self.is_near(*node)).or_else(|| self.live_nodes(from).next())
    }
    /// Returns the storage node to read from after `last`. The first choice is the node that supplies the
    /// change feed, because its rows are about as current as this instance. The second is a node in the same
    /// zone. If all nodes are slow, a read starts with the one that was slow longest ago, and then tries each in turn.
    pub(crate) fn next_node_for_read(&self, last: Option<StorageId>, now: Millis) -> Option<StorageId> {
        let next = match last {
            None => self.feed.or_else(|| self.same_zone_or_any_node(self.feed_cursor)),
            Some(last) => self.live_nodes(usize::from(last.0) + 1).next(),
        }?;
        let penalty = |node: &StorageId| {
            self.links[usize::from(node.0)].as_ref().map(|link| link.slow_until.saturating_sub(now))
        };
        let best = self.live_nodes(usize::from(next.0)).min_by_key(penalty);
        best.filter(|best| last.is_none() || penalty(best) == Some(0)).or(Some(next))
    }
    /// Makes reads avoid the node for a while.
    pub(crate) fn mark_slow(&mut self, node: StorageId, now: Millis) {
        if let Some(link) = &mut self.links[usize::from(node.0)] {
            link.slow_until = now + SLOW_NODE_PENALTY_MS;
        }
    }

    // ---- heartbeats ----

    /// Makes the next [`StorageLinks::next_heartbeat`] due immediately.
    pub(crate) fn expedite_heartbeat(&mut self) {
        self.last_beat = 0;
    }
    /// Returns the number of a heartbeat to broadcast, if one is due. `epoch` is the epoch to request a
    /// writer lease for, or 0 for none.
    pub(crate) fn next_heartbeat(&mut self, epoch: Epoch, now: Millis) -> Option<u64> {
        let every = match self.mode {
            ClusterMode::MultiMaster => MULTI_MASTER_HEARTBEAT_MS,
            ClusterMode::SingleMaster if epoch > Epoch(0) => WRITER_HEARTBEAT_MS,
            ClusterMode::SingleMaster => HEARTBEAT_MS,
        };
        if self.last_beat != 0 && now.saturating_sub(self.last_beat) < every {
            return None;
        }
        self.last_beat = now.max(1);
        self.newest_beat += 1;
        self.beats.push_back(SentHeartbeat { number: self.newest_beat, sent: now, epoch });
        if self.beats.len() > HEARTBEATS_MAX {
            self.beats.pop_front();
        }
        Some(self.newest_beat)
    }
    /// Handles a heartbeat reply that grants `lease` (0 for none). Returns whether the node was silent and is
    /// now live again.
    pub(crate) fn on_heartbeat_reply(&mut self, node: StorageId, beat: u64, lease: u64) -> bool {
        let Some(SentHeartbeat { sent, epoch, .. }) = self.beats.iter().find(|one| one.number == beat) else {
            return false;
        };
        let Some(link) = self.links[usize::from(node.0)].as_mut() else { return false };
        link.last_heard = link.last_heard.max(*sent);
        link.beat = link.beat.max(beat);
        match epoch {
            Epoch(0) => self.read_leases.on_renewed(node, lease, *sent),
            epoch if lease > 0 => self.lease.granted(node, *epoch, *sent),
            _ => {}
        }
        !std::mem::replace(&mut link.live, true)
    }
    pub(crate) fn record_reply_time(&mut self, node: StorageId, now: Millis) {
        if let Some(link) = &mut self.links[usize::from(node.0)] {
            link.last_reply = now;
        }
    }
    /// Returns how many storage nodes answer heartbeats, even if slowly.
    pub(crate) fn answering_count(&self, now: Millis) -> usize {
        self.links
            .iter()
            .flatten()
            .filter(|link| link.live || now.saturating_sub(link.last_reply) <= LIVENESS_TIMEOUT_MS)
            .count()
    }
    /// Returns how many storage nodes have answered this heartbeat or a later one.
    pub(crate) fn heartbeat_ack_count(&self, beat: u64) -> usize {
        self.links.iter().flatten().filter(|link| link.beat >= beat).count()
    }
    /// Starts the writer lease for a new epoch and requests it immediately.
    pub(crate) fn on_writer_slot_acquired(&mut self, epoch: Epoch) {
        self.lease.begin(epoch);
        self.last_beat = 0;
    }

    // ---- time ----

    /// Records the end of an event batch. If this instance was stalled since the previous batch, returns the
    /// length of the pause in milliseconds. Replies may then still be unread.
    pub(crate) fn detect_stall(&mut self, now: Millis) -> Option<Millis> {
        let pause = now.saturating_sub(self.last_batch);
        self.last_batch = now;
        if pause <= STALL_MS {
            return None;
        }
        self.awake_since = now;
        Some(pause)
    }
    /// Marks one timed-out node as silent and returns it. Call this until it returns `None`.
    pub(crate) fn next_timed_out_node(&mut self, now: Millis) -> Option<StorageId> {
        let awake_since = self.awake_since;
        let silent = |link: &StorageLink| {
            link.live && now.saturating_sub(link.last_heard.max(awake_since)) > LIVENESS_TIMEOUT_MS
        };
        let link = self.links.iter_mut().flatten().find(|link| silent(link))?;
        link.live = false;
        Some(link.node)
    }
    /// Records that the changes that the node sends from now on belong to subscription `number`.
    pub(crate) fn on_subscribed(&mut self, node: StorageId, number: u64) {
        if let Some(link) = &mut self.links[usize::from(node.0)] {
            link.feed_confirmed = self.feed == Some(node) && number == self.subscription;
        }
    }
    /// Returns whether this node supplies the current subscription, so that the changes it sends continue
    /// from the applied position.
    pub(crate) fn is_feed_source(&self, node: StorageId) -> bool {
        self.feed == Some(node)
            && self.links[usize::from(node.0)].as_ref().is_some_and(|link| link.feed_confirmed)
    }
    /// Suspends the change feed briefly. Returns the node to unsubscribe from, if the suspension has just
    /// begun.
    pub(crate) fn suspend_feed(&mut self, now: Millis) -> Option<StorageId> {
        let first = std::mem::replace(&mut self.feed_suspended_until, now + FEED_SUSPENSION_MS) == 0;
        // Items still in transit now belong to an old subscription.
        self.subscription += 1;
        self.links.iter_mut().flatten().for_each(|link| link.feed_confirmed = false);
        self.feed.filter(|_| first)
    }
    /// Handles a node's report that a writer is waiting for this instance to apply `txn`. The feed's source has
    /// `timeout` to deliver the commit.
    pub(crate) fn on_commit_awaited(
        &mut self,
        node: StorageId,
        txn: TxnId,
        applied: &VersionVector,
        timeout: Millis,
        now: Millis,
    ) {
        if applied.sees(txn) {
            // The feed's source may have stopped before it relayed the applied position. A heartbeat reports
            // the position to every node.
            if now.saturating_sub(self.last_beat) >= EARLY_HEARTBEAT_MS {
                self.expedite_heartbeat();
            }
        } else if self.feed != Some(node) && now >= self.next_switch_at {
            let is_near = self.is_near(node);
            let awaited =
                self.awaited.get_or_insert(AwaitedCommit { txn, known_by: node, switch_at: now + timeout });
            if is_near {
                awaited.known_by = node;
            }
        }
    }
    /// Records that the feed has delivered everything up to `applied`.
    pub(crate) fn on_feed_applied(&mut self, applied: &VersionVector) {
        self.awaited.take_if(|awaited| applied.sees(awaited.txn));
    }
    /// Makes the next [`StorageLinks::select_feed_source`] move on to another node.
    pub(crate) fn mark_feed_overdue(&mut self) {
        self.is_feed_overdue = true;
    }
    /// Returns whether a writer is known to be waiting for this instance's feed.
    pub(crate) fn is_feed_awaited(&self) -> bool {
        self.awaited.is_some()
    }
    /// Chooses a storage node to supply the change feed, if there is none, or if a linearizable read or
    /// another writer has waited too long for the current one. It prefers a node in the same zone, and moves
    /// on to the next node if the feed is late.
    pub(crate) fn select_feed_source<A>(
        &mut self,
        read_index: &mut ReadIndexTracker<A>,
        now: Millis,
    ) -> Option<ChangeFeedSubscription> {
        let awaited = self.awaited.take_if(|awaited| awaited.switch_at <= now);
        if now < self.feed_suspended_until {
            return None;
        }
        if std::mem::take(&mut self.feed_suspended_until) > 0 {
            self.feed = None;
        }
        let feed_overdue = std::mem::take(&mut self.is_feed_overdue) || read_index.is_feed_overdue(now);
        let next = self.feed_cursor + 1;
        let to = match awaited.filter(|awaited| self.live_nodes(0).any(|node| node == awaited.known_by)) {
            Some(awaited) => {
                self.next_switch_at = now + FEED_SWITCH_INTERVAL_MS;
                awaited.known_by
            }
            None if feed_overdue => self.live_nodes(next).next()?,
            None if self.feed.is_none() => self.same_zone_or_any_node(next)?,
            None => return None,
        };
        self.feed_cursor = usize::from(to.0);
        read_index.on_feed_switched(now);
        if self.feed == Some(to) {
            return None;
        }
        let instead_of = self.feed.replace(to);
        self.subscription += 1;
        self.links.iter_mut().flatten().for_each(|link| link.feed_confirmed = false);
        Some(ChangeFeedSubscription { to, number: self.subscription, instead_of })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::election::LEASE_MS;
    use crate::fixtures::{quorum, txn, up_to};
    use crate::read_index::FEED_TIMEOUT_MS;

    const NODES: [StorageId; 3] = [StorageId(0), StorageId(1), StorageId(2)];

    /// Returns three links connected at time 1,000. Only the last node is in the same zone.
    fn links() -> StorageLinks {
        let mut links = StorageLinks::new(quorum(3, ClusterMode::SingleMaster), 0);
        for node in NODES {
            links.on_connected(node, node == StorageId(2), 1_000);
        }
        assert_eq!(links.detect_stall(1_000), Some(1_000));
        links
    }

    fn subscription(to: u8, number: u64, instead_of: Option<u8>) -> Option<ChangeFeedSubscription> {
        Some(ChangeFeedSubscription { to: StorageId(to), number, instead_of: instead_of.map(StorageId) })
    }

    fn no_waiting_reader() -> ReadIndexTracker<()> {
        ReadIndexTracker::new(2, 3_000)
    }

    /// Returns a tracker with a reader that has waited since time 1,000 for an unapplied transaction.
    fn one_waiting_reader() -> ReadIndexTracker<()> {
        let mut read_index = no_waiting_reader();
        read_index.enqueue((), 1_000);
        let id = read_index.next_round(1_000).expect("a reader is waiting");
        for node in NODES {
            read_index.on_reply(node, id, &up_to(0, 1), 1_000);
        }
        read_index
    }

    #[test]
    fn heartbeats_are_sent_periodically_and_on_demand() {
        let mut links = links();
        assert_eq!(links.next_heartbeat(Epoch(0), 1_000), Some(1));
        assert_eq!(links.next_heartbeat(Epoch(0), 1_000 + HEARTBEAT_MS - 1), None);
        assert_eq!(links.next_heartbeat(Epoch(0), 1_000 + HEARTBEAT_MS), Some(2));
        links.expedite_heartbeat();
        assert_eq!(links.next_heartbeat(Epoch(0), 1_000 + HEARTBEAT_MS), Some(3));
        links.on_heartbeat_reply(StorageId(0), 2, 0);
        links.on_heartbeat_reply(StorageId(1), 3, 0);
        assert_eq!([1, 2, 3, 4].map(|beat| links.heartbeat_ack_count(beat)), [2, 2, 1, 0]);
    }

    #[test]
    fn silent_node_is_live_again_after_a_heartbeat_reply() {
        let mut links = links();
        let beat = links.next_heartbeat(Epoch(0), 1_000).expect("the first one");
        for node in [0, 2] {
            assert!(!links.on_heartbeat_reply(StorageId(node), beat, 0), "it counted all the time");
        }
        let mark_slow = links.next_heartbeat(Epoch(0), 1_500).expect("it is time");
        links.on_heartbeat_reply(StorageId(0), mark_slow, 0);
        assert_eq!(links.next_timed_out_node(1_000 + LIVENESS_TIMEOUT_MS), None);
        assert_eq!(links.next_timed_out_node(1_001 + LIVENESS_TIMEOUT_MS), Some(StorageId(1)));
        assert_eq!(links.next_timed_out_node(1_001 + LIVENESS_TIMEOUT_MS), Some(StorageId(2)));
        assert_eq!(links.next_timed_out_node(1_001 + LIVENESS_TIMEOUT_MS), None, "each is told once");
        assert_eq!(links.live_nodes(0).collect::<Vec<_>>(), [StorageId(0)]);
        assert!(!links.on_heartbeat_reply(StorageId(1), 99, 0), "that was never sent");
        assert!(links.on_heartbeat_reply(StorageId(1), mark_slow, 0));
        assert_eq!(links.live_nodes(0).count(), 2);
    }

    #[test]
    fn local_stall_does_not_time_out_storage_nodes() {
        let mut links = links();
        assert_eq!(links.detect_stall(1_000 + STALL_MS), None);
        assert_eq!(links.detect_stall(9_000), Some(9_000 - 1_000 - STALL_MS));
        assert_eq!(links.next_timed_out_node(9_000 + LIVENESS_TIMEOUT_MS), None);
        assert!(links.next_timed_out_node(9_001 + LIVENESS_TIMEOUT_MS).is_some());
    }

    #[test]
    fn lease_belongs_to_its_heartbeats_epoch_and_ends_on_disconnect() {
        let mut links = links();
        let before = links.next_heartbeat(Epoch(0), 1_000).expect("the first one");
        links.on_writer_slot_acquired(Epoch(3));
        let beat = links.next_heartbeat(Epoch(3), 1_010).expect("at once");
        for node in NODES {
            links.on_heartbeat_reply(node, before, 1);
        }
        assert_eq!(links.lease.valid_until(), None);
        links.on_heartbeat_reply(StorageId(0), beat, 1);
        links.on_heartbeat_reply(StorageId(1), beat, 1);
        links.on_heartbeat_reply(StorageId(2), beat, 0);
        assert_eq!(links.lease.valid_until(), Some(1_010 + LEASE_MS));
        links.on_disconnected(StorageId(1));
        assert_eq!(links.lease.valid_until(), None);
    }

    #[test]
    fn reads_prefer_the_feed_source_then_the_same_zone() {
        let mut links = links();
        links.feed = Some(StorageId(1));
        let mut last = None;
        let turns = [0; 4].map(|_| {
            last = links.next_node_for_read(last, 0);
            last.map(|node| node.0)
        });
        assert_eq!(turns, [Some(1), Some(2), Some(0), Some(1)]);
        (links.feed, links.feed_cursor) = (None, 1);
        for node in [2, 1, 0].map(StorageId) {
            assert_eq!(links.next_node_for_read(None, 0), Some(node));
            links.on_disconnected(node);
        }
        assert_eq!(links.next_node_for_read(None, 0), None);
    }

    #[test]
    fn reads_avoid_a_slow_node_for_a_while() {
        let mut links = links();
        links.feed = Some(StorageId(1));
        links.mark_slow(StorageId(1), 0);
        links.mark_slow(StorageId(2), 5);
        let asked = [0, SLOW_NODE_PENALTY_MS, SLOW_NODE_PENALTY_MS + 5]
            .map(|now| links.next_node_for_read(None, now));
        assert_eq!(asked, [0, 1, 1].map(|node| Some(StorageId(node))));
        assert_eq!(links.next_node_for_read(Some(StorageId(1)), SLOW_NODE_PENALTY_MS), Some(StorageId(0)));
        links.mark_slow(StorageId(0), 5);
        assert_eq!(links.next_node_for_read(None, 5), Some(StorageId(1)), "all were late");
    }

    #[test]
    fn reads_avoid_a_node_that_still_lags_after_all_were_slow() {
        let mut links = links();
        links.feed = Some(StorageId(1));
        NODES.into_iter().for_each(|node| links.mark_slow(node, 0));
        links.mark_slow(StorageId(1), 500);
        let mut last = None;
        let turns = [0; 3].map(|_| {
            last = links.next_node_for_read(last, 600);
            last.map(|node| node.0)
        });
        assert_eq!(turns, [Some(2), Some(0), Some(1)]);
    }

    #[test]
    fn feed_is_resubscribed_after_a_suspension() {
        let (mut links, mut read_index) = (links(), no_waiting_reader());
        assert_eq!(links.select_feed_source(&mut read_index, 1_000), subscription(2, 1, None));
        links.on_subscribed(StorageId(2), 1);
        assert!(links.is_feed_source(StorageId(2)));
        assert_eq!([1_000, 1_100].map(|now| links.suspend_feed(now)), [Some(StorageId(2)), None]);
        assert!(!links.is_feed_source(StorageId(2)));
        assert_eq!(links.select_feed_source(&mut read_index, 1_099 + FEED_SUSPENSION_MS), None);
        assert_eq!(links.feed, Some(StorageId(2)), "it follows, only late");
        assert_eq!(
            links.select_feed_source(&mut read_index, 1_100 + FEED_SUSPENSION_MS),
            subscription(2, 4, None)
        );
    }

    #[test]
    fn the_feed_comes_from_a_near_node_and_from_the_next_when_it_is_gone() {
        let (mut links, mut read_index) = (links(), no_waiting_reader());
        assert_eq!(links.select_feed_source(&mut read_index, 1_000), subscription(2, 1, None));
        assert_eq!(links.select_feed_source(&mut read_index, 1_000), None);
        links.on_disconnected(StorageId(2));
        links.clear_feed_source(StorageId(2));
        assert_eq!(links.feed, None);
        assert_eq!(links.select_feed_source(&mut read_index, 1_000), subscription(0, 2, None));
        links.clear_feed_source(StorageId(1));
        assert_eq!(links.feed, Some(StorageId(0)), "another one was lost");
    }

    #[test]
    fn awaited_commit_moves_the_feed_to_a_node_that_knows_it() {
        let (mut links, mut read_index) = (links(), no_waiting_reader());
        links.feed = Some(StorageId(0));
        let report = |links: &mut StorageLinks, seq, now| {
            for node in [0, 1, 2, 1].map(StorageId) {
                links.on_commit_awaited(node, txn(1, seq), &up_to(1, seq - 1), 10, now);
            }
        };
        report(&mut links, 1, 1_000);
        links.on_feed_applied(&up_to(1, 1));
        assert_eq!(links.select_feed_source(&mut read_index, 1_010), None, "the commit arrived in time");
        report(&mut links, 2, 1_010);
        assert_eq!(links.select_feed_source(&mut read_index, 1_019), None);
        assert_eq!(links.select_feed_source(&mut read_index, 1_020), subscription(2, 1, Some(0)));
        report(&mut links, 2, 1_019 + FEED_SWITCH_INTERVAL_MS);
        assert!(!links.is_feed_awaited(), "the source has changed recently");
    }

    #[test]
    fn awaited_commit_that_is_already_applied_causes_an_early_heartbeat() {
        let mut links = links();
        assert_eq!(links.next_heartbeat(Epoch(0), 1_000), Some(1));
        for (now, beat) in [(999 + EARLY_HEARTBEAT_MS, None), (1_000 + EARLY_HEARTBEAT_MS, Some(2))] {
            links.on_commit_awaited(StorageId(1), txn(1, 1), &up_to(1, 1), 10, now);
            assert_eq!(links.next_heartbeat(Epoch(0), now), beat);
        }
    }

    #[test]
    fn overdue_feed_switches_source_and_ignores_the_old_subscription() {
        let (mut links, mut read_index) = (links(), one_waiting_reader());
        assert_eq!(links.select_feed_source(&mut read_index, 1_000), subscription(2, 1, None));
        let mut now = 1_000;
        // The timeout doubles each time.
        for (times, to, number, instead_of) in [(1, 0, 2, 2), (2, 1, 3, 0), (4, 2, 4, 1)] {
            now += times * FEED_TIMEOUT_MS;
            assert_eq!(links.select_feed_source(&mut read_index, now), None);
            now += 1;
            assert_eq!(
                links.select_feed_source(&mut read_index, now),
                subscription(to, number, Some(instead_of))
            );
        }
        links.on_subscribed(StorageId(2), 1);
        assert!(!links.is_feed_source(StorageId(2)), "that is said of its first subscription");
        links.on_subscribed(StorageId(2), 4);
        assert!(links.is_feed_source(StorageId(2)));
        links.on_disconnected(StorageId(2));
        links.on_connected(StorageId(2), true, now);
        assert!(!links.is_feed_source(StorageId(2)), "a new connection has no subscription");
    }
}

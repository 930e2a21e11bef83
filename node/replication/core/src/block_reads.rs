//! Tracks in-flight block reads and decides when to retry them on another storage node.
//!
//! A read moves to another node if its node refuses, times out or disconnects. With no node available, it
//! waits for one. A read fails at its timeout unless a node reports that the rows are still being applied,
//! which can take long for a large transaction.
//!
//! The caller supplies the requester handle (`W`) and sends the requests that [`BlockReadTracker::next_request`]
//! returns.

use std::collections::{BTreeMap, BTreeSet};

use crate::coordinator::Millis;
use crate::ids::{StorageId, VersionVector};
use crate::wire::BlockRequest;

/// A read that is unanswered after this time is retried on another node. The delay doubles each time, because
/// a response can be megabytes long and on a busy host every retry transfers it again.
pub(crate) const READ_RETRY_MS: Millis = 400;
const READ_RETRY_MAX_MS: Millis = 16_000;
/// Retry delay for a read that could not be sent because no node was available.
pub(crate) const NO_NODE_RETRY_MS: Millis = 100;

/// Upper limit on a read's duration, even while nodes report that the rows are still being applied.
pub(crate) const READ_TOTAL_MAX_MS: Millis = 600_000;

struct PendingRead<W> {
    request: BlockRequest,
    requester: W,
    node: Option<StorageId>,
    sent: Millis,
    /// How long the current node has to respond before the read is retried.
    retry_after: Millis,
    started: Millis,
    deadline: Millis,
    refused: u8,
    /// The nodes that no longer have the row versions of the request's oldest snapshot.
    too_old_on: BTreeSet<StorageId>,
}

pub(crate) struct BlockReadTracker<W> {
    nodes: usize,
    timeout: Millis,
    next: u64,
    pending: BTreeMap<u64, PendingRead<W>>,
}

impl<W> BlockReadTracker<W> {
    /// Creates an empty tracker for a volume of `nodes` storage nodes. Reads fail after `timeout`.
    pub(crate) fn new(nodes: usize, timeout: Millis) -> BlockReadTracker<W> {
        BlockReadTracker { nodes, timeout, next: 0, pending: BTreeMap::new() }
    }
    /// Registers a read and returns its request id. Call [`BlockReadTracker::next_request`] to start it.
    pub(crate) fn register(&mut self, mut request: BlockRequest, requester: W, now: Millis) -> u64 {
        self.next += 1;
        request.id = self.next;
        let deadline = now + self.timeout;
        let (sent, started, timeout) = (now, now, READ_RETRY_MS);
        let pending = PendingRead {
            request,
            requester,
            node: None,
            sent,
            retry_after: timeout,
            started,
            deadline,
            refused: 0,
            too_old_on: BTreeSet::new(),
        };
        self.pending.insert(self.next, pending);
        self.next
    }
    /// Returns the storage node and the request to send for this read, or `None` if no node is available or
    /// the read has finished. `after` picks the next node, given the previous one. `low` is the oldest
    /// snapshot in use.
    pub(crate) fn next_request(
        &mut self,
        id: u64,
        after: impl FnOnce(Option<StorageId>) -> Option<StorageId>,
        low: &VersionVector,
        now: Millis,
    ) -> Option<(StorageId, BlockRequest)> {
        let read = self.pending.get_mut(&id)?;
        read.sent = now;
        read.node = after(read.node);
        let node = read.node?;
        // Advance the request to the oldest snapshot still in use. Its original snapshot may have been
        // closed, and storage may have discarded those row versions.
        if low.covers(&read.request.from) && *low != read.request.from {
            read.too_old_on.clear();
            read.request.from = low.clone();
        }
        Some((node, read.request.clone()))
    }
    /// Removes an answered read and returns its requester, or `None` if it had already finished.
    pub(crate) fn complete(&mut self, id: u64) -> Option<W> {
        self.pending.remove(&id).map(|read| read.requester)
    }
    /// Records that a storage node refused the read. Returns whether to try another node immediately, or
    /// `None` if the read has finished.
    pub(crate) fn on_refused(&mut self, id: u64) -> Option<bool> {
        let read = self.pending.get_mut(&id)?;
        read.refused = read.refused.wrapping_add(1);
        read.retry_after = READ_RETRY_MS;
        // After every node has refused, the next round waits for the retry timer.
        Some(!usize::from(read.refused).is_multiple_of(self.nodes))
    }
    /// Records that a node lacks the versions of the read's oldest snapshot. Returns that snapshot once all `live` nodes do.
    pub(crate) fn on_snapshot_too_old(
        &mut self,
        id: u64,
        node: StorageId,
        mut live: impl Iterator<Item = StorageId>,
    ) -> Option<&VersionVector> {
        let read = self.pending.get_mut(&id)?;
        read.too_old_on.insert(node);
        live.all(|node| read.too_old_on.contains(&node)).then_some(&read.request.from)
    }
    /// Extends the deadline because a node is still applying the rows, then acts like
    /// [`BlockReadTracker::on_refused`].
    pub(crate) fn on_retry_later(&mut self, id: u64, now: Millis) -> Option<bool> {
        let read = self.pending.get_mut(&id)?;
        read.deadline = (now + self.timeout).min(read.started + READ_TOTAL_MAX_MS).max(read.deadline);
        self.on_refused(id)
    }
    /// Returns the reads last sent to `node`, which must be retried if it disconnects.
    pub(crate) fn reads_sent_to(&self, node: StorageId) -> Vec<u64> {
        self.ids_where(|read| read.node == Some(node))
    }
    /// Returns the reads that storage nodes refused. They must be resent after the instance has skipped ahead
    /// in the change feed, because the snapshots that they asked for no longer exist.
    pub(crate) fn refused_reads(&self) -> Vec<u64> {
        self.ids_where(|read| read.refused > 0)
    }
    /// Returns the reads to retry now, each with the node that failed to respond.
    pub(crate) fn due_for_retry(&mut self, now: Millis) -> Vec<(u64, Option<StorageId>)> {
        let slow = self.ids_where(|read| {
            let timeout = if read.node.is_none() { NO_NODE_RETRY_MS } else { read.retry_after };
            now.saturating_sub(read.sent) >= timeout
        });
        let late = |id| {
            let read = self.pending.get_mut(&id).expect("the id comes from the pending reads");
            if read.node.is_some() {
                read.retry_after = (2 * read.retry_after).min(READ_RETRY_MAX_MS);
            }
            (id, read.node)
        };
        slow.into_iter().map(late).collect()
    }
    /// Removes the reads that are past their deadline and returns their requesters.
    pub(crate) fn expire(&mut self, now: Millis) -> Vec<W> {
        let late = self.pending.extract_if(.., |_, read| read.deadline <= now);
        late.map(|(_, read)| read.requester).collect()
    }
    fn ids_where(&self, predicate: impl Fn(&PendingRead<W>) -> bool) -> Vec<u64> {
        self.pending.iter().filter(|(_, read)| predicate(read)).map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::up_to;

    const TIMEOUT_MS: Millis = 3_000;

    fn one_read() -> (BlockReadTracker<&'static str>, u64) {
        let mut blocks = BlockReadTracker::new(3, TIMEOUT_MS);
        let request = BlockRequest { bytes_max: 1, from: up_to(0, 5), ..BlockRequest::default() };
        let id = blocks.register(request, "one", 0);
        (blocks, id)
    }

    #[test]
    fn read_refused_by_all_nodes_waits_for_the_retry_timer() {
        let (mut blocks, id) = one_read();
        assert!(blocks.refused_reads().is_empty());
        assert_eq!([0; 4].map(|_| blocks.on_refused(id)), [Some(true), Some(true), Some(false), Some(true)]);
        assert_eq!(blocks.refused_reads(), [id]);
        assert_eq!(blocks.complete(id), Some("one"));
        assert_eq!(blocks.on_refused(id), None);
    }

    #[test]
    fn unsent_read_is_retried_sooner_than_an_unanswered_one() {
        let (mut blocks, id) = one_read();
        assert!(blocks.next_request(id, |_| None, &VersionVector::new(), 10).is_none());
        assert!(blocks.due_for_retry(10 + NO_NODE_RETRY_MS - 1).is_empty());
        assert_eq!(blocks.due_for_retry(10 + NO_NODE_RETRY_MS), [(id, None)]);
        let asked = blocks.next_request(id, |_| Some(StorageId(1)), &VersionVector::new(), 200);
        assert!(asked.is_some_and(|(node, request)| (node, request.id) == (StorageId(1), id)));
        assert!(blocks.due_for_retry(200 + READ_RETRY_MS - 1).is_empty());
        assert_eq!(blocks.due_for_retry(200 + READ_RETRY_MS), [(id, Some(StorageId(1)))]);
        assert_eq!(blocks.reads_sent_to(StorageId(1)), [id]);
        assert!(blocks.reads_sent_to(StorageId(0)).is_empty());
    }

    #[test]
    fn retry_delay_doubles_and_is_reset_by_a_refusal() {
        let (mut blocks, id) = one_read();
        fn timeout(blocks: &mut BlockReadTracker<&'static str>, id: u64, now: Millis) -> Option<Millis> {
            blocks.next_request(id, |_| Some(StorageId(1)), &VersionVector::new(), now).expect("it is there");
            (1..20_000).find(|waited| !blocks.due_for_retry(now + waited).is_empty())
        }
        let asked = [0, 2_000, 9_000].map(|now| timeout(&mut blocks, id, now));
        assert_eq!(asked, [1, 2, 4].map(|times| Some(times * READ_RETRY_MS)));
        blocks.on_refused(id);
        assert_eq!(timeout(&mut blocks, id, 20_000), Some(READ_RETRY_MS));
    }

    #[test]
    fn read_requests_nothing_older_than_the_oldest_open_snapshot() {
        let (mut blocks, id) = one_read();
        for (low, expected) in [(4, 5), (7, 7)] {
            let (_, request) =
                blocks.next_request(id, |_| Some(StorageId(1)), &up_to(0, low), 0).expect("it is there");
            assert_eq!(request.from, up_to(0, expected));
        }
    }

    #[test]
    fn read_later_extends_the_deadline_up_to_a_limit() {
        let (mut blocks, id) = one_read();
        assert_eq!(blocks.on_retry_later(id, TIMEOUT_MS - 1), Some(true));
        assert!(blocks.expire(2 * TIMEOUT_MS - 2).is_empty());
        blocks.on_retry_later(id, READ_TOTAL_MAX_MS - 1);
        assert!(blocks.expire(READ_TOTAL_MAX_MS - 1).is_empty());
        assert_eq!(blocks.expire(READ_TOTAL_MAX_MS), ["one"]);
        assert_eq!(blocks.on_retry_later(id, READ_TOTAL_MAX_MS), None);
    }

    #[test]
    fn read_expires_at_its_deadline() {
        let (mut blocks, id) = one_read();
        assert!(blocks.expire(TIMEOUT_MS - 1).is_empty());
        assert_eq!(blocks.expire(TIMEOUT_MS), ["one"]);
        assert_eq!(blocks.complete(id), None);
    }
}

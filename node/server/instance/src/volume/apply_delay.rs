//! Simulates replication lag by delaying the committed transactions that a replica receives from storage.
//!
//! Replies that report the storage nodes' latest positions are delayed equally. Otherwise the replica would
//! notice that it is behind and conclude that the storage node it replicates from has failed. This also makes
//! the measured lag match the simulated one.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use node_core::feed::item_bytes;
use node_core::ids::StorageId;
use node_core::wire::Reply;

/// Maximum total size of the delayed transactions. Beyond it, they are delivered early.
const BYTES_MAX: usize = 64 << 20;

/// A delayed reply and the connection that it arrived on.
pub(super) struct DelayedReply {
    pub(super) node: StorageId,
    pub(super) generation: u64,
    pub(super) reply: Reply,
    received: Instant,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct DelayedReplyQueue {
    delayed: VecDeque<DelayedReply>,
    bytes: usize,
}

impl DelayedReplyQueue {
    /// Queues a reply that carries committed transactions or a storage node's latest positions. Any other
    /// reply is returned for immediate delivery.
    pub(super) fn delay(
        &mut self,
        node: StorageId,
        generation: u64,
        reply: Reply,
        now: Instant,
    ) -> Option<Reply> {
        let bytes = match &reply {
            Reply::Feed { items, .. } => items.iter().map(item_bytes).sum(),
            Reply::FeedReset { .. } | Reply::Subscribed { .. } | Reply::Index { .. } => 0,
            _ => return Some(reply),
        };
        self.bytes += bytes;
        self.delayed.push_back(DelayedReply { node, generation, reply, received: now, bytes });
        None
    }
    pub(super) fn is_empty(&self) -> bool {
        self.delayed.is_empty()
    }
    /// Removes and returns the next reply whose delay has elapsed.
    pub(super) fn pop_due(&mut self, lag: Duration, now: Instant) -> Option<DelayedReply> {
        let is_due = |delayed: &mut DelayedReply| now.saturating_duration_since(delayed.received) >= lag;
        let full = self.bytes > BYTES_MAX;
        let delayed = self.delayed.pop_front_if(|delayed| full || is_due(delayed))?;
        self.bytes -= delayed.bytes;
        Some(delayed)
    }
    /// Returns the time until the next reply is due.
    pub(super) fn time_until_next_due(&self, lag: Duration, now: Instant) -> Option<Duration> {
        Some(lag.saturating_sub(now.saturating_duration_since(self.delayed.front()?.received)))
    }
}

#[cfg(test)]
mod tests {
    use node_core::ids::VersionVector;

    use super::*;

    #[test]
    fn feed_is_delayed_in_order_and_other_replies_are_not() {
        let (mut queue, begin, lag) =
            (DelayedReplyQueue::default(), Instant::now(), Duration::from_millis(50));
        let beat = Reply::Beat { beat: 1, lease: 0 };
        assert_eq!(queue.delay(StorageId(0), 1, beat.clone(), begin), Some(beat));
        assert!(queue.is_empty());
        for number in 0..3 {
            let at = begin + Duration::from_millis(10) * number;
            assert_eq!(queue.delay(StorageId(0), 1, Reply::Subscribed { number: number.into() }, at), None);
        }
        assert_eq!(queue.time_until_next_due(lag, begin), Some(lag));
        assert!(queue.pop_due(lag, begin + Duration::from_millis(49)).is_none());
        let mut received = Vec::new();
        while let Some(delayed) = queue.pop_due(lag, begin + Duration::from_millis(60)) {
            received.push(delayed.reply);
        }
        assert_eq!(received, [0, 1].map(|number| Reply::Subscribed { number }));
        assert!(
            queue.pop_due(Duration::ZERO, begin + Duration::from_millis(20)).is_some(),
            "no lag is configured"
        );
    }

    #[test]
    fn delayed_feed_is_bounded_by_the_size_limit() {
        use bytes::Bytes;
        use node_core::ids::{Epoch, Seq, TxnId, WriterSlot};
        use node_core::txn::{Txn, Write};
        use node_core::wire::ChangeFeedItem;
        let (mut queue, now) = (DelayedReplyQueue::default(), Instant::now());
        let value = Some(Bytes::from(vec![0; BYTES_MAX / 2 + 1]));
        for seq in 1..=2 {
            let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
            let writes = vec![Write { key: Bytes::from_static(b"k"), base: None, value: value.clone() }];
            let txn = Txn { id, deps: VersionVector::new(), writes, checks: vec![], bulk: None };
            let items = vec![ChangeFeedItem::Commit(txn.into())];
            assert_eq!(
                queue.delay(StorageId(0), 1, Reply::Feed { items, low: VersionVector::new() }, now),
                None
            );
        }
        assert!(queue.pop_due(Duration::from_secs(10), now).is_some());
        assert!(queue.pop_due(Duration::from_secs(10), now).is_none());
    }
}

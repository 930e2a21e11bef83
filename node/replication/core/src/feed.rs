//! A storage node's change feed: the in-memory buffer of recently decided transactions, and each subscriber's
//! position in it.
//!
//! All subscribers read the same chunks at their own pace. A chunk is encoded once, when it is first sent.
//! Chunks are evicted only when the buffer is full and the row store has applied them, so evicted
//! transactions can still be read from the row store.
//!
//! ```text
//! subscriber ─ next ─▶ Chunk: send it │ Reset: restart there │ FromRowStore: send stored history │ Wait
//! ```

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::coordinator::Millis;
use crate::ids::{Incarnation, TxnStreamId, VersionVector};
use crate::invariants::debug_assert_invariant;
use crate::txn::Txn;
use crate::wire::{ChangeFeedItem, Reply, WIRE_VERSION, Wire, WriterSlotInfo, WriterSlotSet};

/// Approximate size of the in-memory buffer of recently decided transactions.
pub const FEED_BYTES: usize = 4 << 20;
const ITEM_BYTES: usize = 64;
/// How long the feed holds back commits that the subscriber has normally applied already: its own, and those
/// that other writers send to it directly.
pub(crate) const OWN_COMMITS_DELAY_MS: Millis = 100;
/// Maximum total size of the commits that are held back from one subscriber.
const OWN_COMMITS_BYTES_MAX: usize = 64 << 10;

/// A batch of consecutive decided transactions, sent to subscribers as one message.
#[derive(Debug)]
pub struct ChangeFeedBatch {
    items: Vec<ChangeFeedItem>,
    /// The version vector that a subscriber reaches by applying this chunk.
    after: VersionVector,
    low: VersionVector,
    bytes: usize,
    encoded: OnceLock<Bytes>,
}

/// Returns whether a subscriber at `at` already has the item.
fn includes_item(at: &VersionVector, item: &ChangeFeedItem) -> bool {
    let (writer_slot, to) = item.end_position();
    at.get(writer_slot) >= to
}

impl ChangeFeedBatch {
    /// Builds the reply for a subscriber at `at`, without the items that it already has.
    pub fn reply(&self, at: &VersionVector) -> Reply {
        let items = self.items.iter().filter(|item| !includes_item(at, item)).cloned().collect();
        Reply::Feed { items, low: self.low.clone() }
    }
    /// Returns [`ChangeFeedBatch::reply`] encoded in the given wire version.
    pub fn encoded(&self, at: &VersionVector, version: u8) -> Bytes {
        // Only the encoding in the current wire version is cached, because subscribers with older versions
        // exist only during an upgrade.
        if version != WIRE_VERSION || self.items.iter().any(|item| includes_item(at, item)) {
            return self.reply(at).encode_for_version(version);
        }
        self.encoded.get_or_init(|| self.reply(at).encode_for_version(WIRE_VERSION)).clone()
    }
}

#[derive(Debug)]
pub struct ChangeFeedBuffer {
    chunks: VecDeque<Arc<ChangeFeedBatch>>,
    /// Number of the first chunk.
    first: u64,
    bytes: usize,
    bytes_max: usize,
    begin: VersionVector,
    end: VersionVector,
    low: VersionVector,
}

impl ChangeFeedBuffer {
    /// Creates a buffer that starts at the row store's position and keeps about `bytes_max` bytes.
    pub fn new(begin: VersionVector, bytes_max: usize) -> ChangeFeedBuffer {
        let (chunks, low) = (VecDeque::new(), VersionVector::new());
        ChangeFeedBuffer { chunks, first: 0, bytes: 0, bytes_max, end: begin.clone(), begin, low }
    }
    /// Empties the buffer and restarts it at `begin`, before subscribers attach.
    pub fn reset(&mut self, begin: VersionVector) {
        // Skip a chunk number, so that any existing subscriber recomputes its position.
        self.first = self.next_chunk_number() + 1;
        self.chunks.clear();
        self.bytes = 0;
        self.end = begin.clone();
        self.begin = begin;
    }
    /// Appends decided items. Old chunks that the row store has `applied` are evicted while the buffer is too
    /// large.
    pub fn push(&mut self, items: Vec<ChangeFeedItem>, applied: &VersionVector) {
        for item in &items {
            let (writer_slot, to) = item.end_position();
            self.end.advance(writer_slot, to);
        }
        self.append(items);
        while self.bytes > self.bytes_max
            && let Some(chunk) = self.chunks.pop_front_if(|chunk| applied.covers(&chunk.after))
        {
            self.bytes -= chunk.bytes;
            self.begin = chunk.after.clone();
            self.first += 1;
        }
    }
    /// Publishes the low-water mark (the oldest snapshot in use) to subscribers. Returns false if it is
    /// unchanged.
    pub fn set_low_water_mark(&mut self, low: &VersionVector) -> bool {
        if self.low == *low {
            return false;
        }
        self.low = low.clone();
        self.append(Vec::new());
        true
    }
    fn append(&mut self, items: Vec<ChangeFeedItem>) {
        let bytes = ITEM_BYTES + items.iter().map(item_bytes).sum::<usize>();
        let (after, low) = (self.end.clone(), self.low.clone());
        self.chunks.push_back(Arc::new(ChangeFeedBatch {
            items,
            after,
            low,
            bytes,
            encoded: OnceLock::new(),
        }));
        self.bytes += bytes;
    }
    /// Returns the version vector that includes the newest buffered transaction.
    pub fn end(&self) -> &VersionVector {
        &self.end
    }
    /// Returns the number that the next chunk will get.
    pub fn next_chunk_number(&self) -> u64 {
        self.first + self.chunks.len() as u64
    }
    /// Returns the version vector at which a buffered chunk, or the next one, starts.
    fn position_before(&self, number: u64) -> &VersionVector {
        let previous = number.checked_sub(1).and_then(|previous| self.chunk(previous));
        previous.map_or(&self.begin, |previous| &previous.after)
    }
    fn chunk(&self, number: u64) -> Option<&Arc<ChangeFeedBatch>> {
        self.chunks.get(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }
}

/// What to send to a subscriber next.
#[derive(Debug)]
pub enum NextFeedDelivery {
    /// Send this chunk without the items that the subscriber has, then call [`ChangeFeedSubscriber::mark_sent`].
    Chunk(Arc<ChangeFeedBatch>),
    /// Send this reply, which combines several chunks. They are already marked as sent.
    Coalesced(Reply),
    /// There is nothing to send until this time, or until a new chunk arrives.
    WaitUntil(Millis),
    /// Tell the subscriber to drop its cache and continue from this version vector.
    Reset(VersionVector),
    /// The transactions after this version vector are no longer buffered, so read them from the row store and
    /// send them. Then call [`ChangeFeedSubscriber::mark_backlog_sent`], or [`ChangeFeedSubscriber::history_lost`] if the
    /// row store no longer has them.
    FromRowStore(VersionVector),
    /// There is nothing to send until a new chunk arrives.
    Wait,
}

/// A subscriber's position in the feed of decided transactions.
#[derive(Debug)]
pub struct ChangeFeedSubscriber {
    /// The subscriber has received all transactions up to this version vector.
    at: VersionVector,
    /// Number of the next chunk to send, or `None` if not yet determined.
    next: Option<u64>,
    /// Whether the transactions that the subscriber still needs are no longer in the row store.
    history_lost: bool,
    /// When the commits that are being held back must be sent.
    own_commits_due: Option<Millis>,
    /// The writers that send their commits directly to the subscriber.
    direct_writers: WriterSlotSet,
}

impl ChangeFeedSubscriber {
    /// Creates a subscriber that has everything up to `at`.
    pub fn new(at: VersionVector) -> ChangeFeedSubscriber {
        let direct_writers = WriterSlotSet::default();
        ChangeFeedSubscriber { at, next: None, history_lost: false, own_commits_due: None, direct_writers }
    }
    /// Sets the writers that send their commits directly to the subscriber.
    pub fn set_direct_writers(&mut self, writers: WriterSlotSet) {
        self.direct_writers = writers;
    }
    pub fn at(&self) -> &VersionVector {
        &self.at
    }
    pub fn next(&mut self, feed: &ChangeFeedBuffer) -> NextFeedDelivery {
        // If the next chunk was evicted, the subscriber was too slow and must read from the row store.
        let next = self.next.filter(|next| *next >= feed.first);
        if let Some(next) = next {
            debug_assert_invariant!(
                self.at.covers(feed.position_before(next)),
                "a subscriber's feed has no gap: it is at {}, and its next chunk starts at {}",
                self.at,
                feed.position_before(next)
            );
            return feed.chunk(next).cloned().map_or(NextFeedDelivery::Wait, NextFeedDelivery::Chunk);
        }
        if self.history_lost || self.at.is_empty() && !feed.end.is_empty() {
            (self.at, self.next, self.history_lost) =
                (feed.end.clone(), Some(feed.next_chunk_number()), false);
            return NextFeedDelivery::Reset(self.at.clone());
        }
        if !self.at.covers(&feed.begin) {
            self.next = None;
            return NextFeedDelivery::FromRowStore(self.at.clone());
        }
        // Skip the chunks that the subscriber already has, except for the last one, which has the current
        // low-water mark.
        let known = feed.chunks.partition_point(|chunk| self.at.covers(&chunk.after));
        self.next = Some(feed.first + known.saturating_sub(1) as u64);
        self.next(feed)
    }
    /// Like [`ChangeFeedSubscriber::next`], but holds back the commits of the subscriber's `own` stream, and those
    /// that it receives directly, until they can share a message with other items.
    pub fn next_for_writer(
        &mut self,
        feed: &ChangeFeedBuffer,
        own: Option<TxnStreamId>,
        now: Millis,
    ) -> NextFeedDelivery {
        let (next, due) = (self.next(feed), self.own_commits_due.take());
        let (NextFeedDelivery::Chunk(first), Some(number)) = (&next, self.next) else { return next };
        let is_redundant = |item: &ChangeFeedItem| match item {
            ChangeFeedItem::Commit(txn) => {
                Some(txn.id.stream()) == own || self.direct_writers.contains(txn.id.writer_slot)
            }
            ChangeFeedItem::Advance { .. } => false,
        };
        // Even in a small buffer, the chunks must be sent long before they are evicted.
        let (mut bytes, bytes_max) = (0, OWN_COMMITS_BYTES_MAX.min(feed.bytes_max / 4));
        let can_wait = (number..).map_while(|number| feed.chunk(number)).all(|chunk| {
            bytes += chunk.bytes;
            bytes <= bytes_max && !chunk.items.is_empty() && chunk.items.iter().all(is_redundant)
        });
        if can_wait && due.is_none_or(|due| now < due) {
            return NextFeedDelivery::WaitUntil(
                *self.own_commits_due.insert(due.unwrap_or(now + OWN_COMMITS_DELAY_MS)),
            );
        }
        match due {
            Some(_) => NextFeedDelivery::Coalesced(self.coalesce_chunks(first, feed, 2 * bytes_max)),
            None => next,
        }
    }
    pub fn mark_sent(&mut self, chunk: &ChangeFeedBatch) {
        self.at.join(&chunk.after);
        self.next = self.next.map(|next| next + 1);
    }
    /// Combines `first` and the following chunks into one reply of up to about `bytes_max` bytes, and marks
    /// them as sent.
    pub fn coalesce_chunks(
        &mut self,
        first: &ChangeFeedBatch,
        feed: &ChangeFeedBuffer,
        bytes_max: usize,
    ) -> Reply {
        let (mut items, mut bytes, mut chunk) = (Vec::new(), 0, first);
        loop {
            items.extend(chunk.items.iter().filter(|item| !includes_item(&self.at, item)).cloned());
            bytes += chunk.bytes;
            self.mark_sent(chunk);
            match self.next.and_then(|next| feed.chunk(next)) {
                Some(next) if bytes + next.bytes <= bytes_max => chunk = next,
                _ => return Reply::Feed { items, low: chunk.low.clone() },
            }
        }
    }
    /// Records that the subscriber was sent the older transactions from the row store, up to the position
    /// `to`.
    pub fn mark_backlog_sent(&mut self, to: &VersionVector) {
        self.at.join(to);
    }
    /// Records that the transactions that this subscriber needs are no longer stored, so it must drop its
    /// cache and skip ahead.
    pub fn history_lost(&mut self) {
        self.history_lost = true;
    }
}

/// Returns the stream that the instance writes, if it holds one of the writer slots.
pub fn stream_of(instance: Incarnation, writer_slots: &[WriterSlotInfo]) -> Option<TxnStreamId> {
    let held = writer_slots.iter().find(|info| info.incarnation == instance)?;
    Some(TxnStreamId { writer_slot: held.writer_slot, epoch: held.epoch })
}

/// Returns the item's approximate memory usage.
pub fn item_bytes(item: &ChangeFeedItem) -> usize {
    match item {
        ChangeFeedItem::Advance { .. } => ITEM_BYTES,
        ChangeFeedItem::Commit(txn) => txn_bytes(txn),
    }
}

/// Returns the size of the separately stored payload if the item is a large transaction, otherwise 0.
pub fn payload_bytes(item: &ChangeFeedItem) -> usize {
    let ChangeFeedItem::Commit(txn) = item else { return 0 };
    txn.bulk.as_ref().map_or(0, |bulk| usize::try_from(bulk.bytes).unwrap_or(usize::MAX))
}

/// Returns the transaction's approximate memory usage.
pub fn txn_bytes(txn: &Txn) -> usize {
    let writes = txn.writes.iter();
    let writes = writes.map(|write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len));
    let checks = txn.checks.iter().map(|check| check.key.len());
    writes.chain(checks).map(|bytes| bytes + ITEM_BYTES).sum::<usize>() + ITEM_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{txn, up_to};
    use crate::txn::Write;

    fn commit(seq: u64, bytes: usize) -> ChangeFeedItem {
        let id = txn(0, seq);
        let write = Write { key: Bytes::from_static(b"k"), base: None, value: Some(vec![0; bytes].into()) };
        let deps = VersionVector::new();
        ChangeFeedItem::Commit(Arc::new(Txn { id, deps, writes: vec![write], checks: vec![], bulk: None }))
    }

    fn encode(items: &[ChangeFeedItem], low: &VersionVector) -> Bytes {
        Reply::Feed { items: items.to_vec(), low: low.clone() }.encode_for_version(WIRE_VERSION)
    }

    /// Returns the next chunk as encoded for sending.
    fn chunk(subscriber: &mut ChangeFeedSubscriber, feed: &ChangeFeedBuffer) -> Bytes {
        let NextFeedDelivery::Chunk(chunk) = subscriber.next(feed) else { panic!("there is one") };
        let message = chunk.encoded(subscriber.at(), WIRE_VERSION);
        subscriber.mark_sent(&chunk);
        message
    }

    #[test]
    fn subscriber_receives_exactly_the_items_it_lacks() {
        let mut feed = ChangeFeedBuffer::new(up_to(0, 1), FEED_BYTES);
        feed.push(vec![commit(2, 1), commit(3, 1)], &up_to(0, 1));
        feed.push(vec![commit(4, 1)], &up_to(0, 1));
        let mut subscriber = ChangeFeedSubscriber::new(up_to(0, 2));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(3, 1)], &VersionVector::new()));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(4, 1)], &VersionVector::new()));
        assert!(matches!(subscriber.next(&feed), NextFeedDelivery::Wait));
        assert_eq!(*subscriber.at(), up_to(0, 4));
    }

    #[test]
    fn chunks_are_coalesced_in_order_up_to_the_size_limit() {
        let mut feed = ChangeFeedBuffer::new(up_to(0, 1), FEED_BYTES);
        feed.push(vec![commit(2, 1), commit(3, 1)], &up_to(0, 1));
        feed.push(vec![commit(4, 1)], &up_to(0, 1));
        feed.push(vec![commit(5, 5_000)], &up_to(0, 1));
        let mut subscriber = ChangeFeedSubscriber::new(up_to(0, 2));
        for items in [vec![commit(3, 1), commit(4, 1)], vec![commit(5, 5_000)]] {
            let NextFeedDelivery::Chunk(first) = subscriber.next(&feed) else { panic!("there is one") };
            let coalesce_chunks = subscriber.coalesce_chunks(&first, &feed, 1_000);
            assert_eq!(
                coalesce_chunks.encode_for_version(WIRE_VERSION),
                encode(&items, &VersionVector::new())
            );
        }
        assert!(matches!(subscriber.next(&feed), NextFeedDelivery::Wait));
        assert_eq!(*subscriber.at(), up_to(0, 5));
    }

    #[test]
    fn own_commits_wait_for_another_item_or_for_the_delay() {
        let mut feed = ChangeFeedBuffer::new(up_to(0, 1), FEED_BYTES);
        let mut writer = ChangeFeedSubscriber::new(up_to(0, 1));
        let mut next =
            |feed: &ChangeFeedBuffer, now| writer.next_for_writer(feed, Some(txn(0, 1).stream()), now);
        let item_count = |next| match next {
            NextFeedDelivery::Coalesced(Reply::Feed { items, .. }) => items.len(),
            other => panic!("{other:?} is not a coalesced feed message"),
        };
        for seq in 2..4 {
            feed.push(vec![commit(seq, 1)], &up_to(0, 1));
            assert!(
                matches!(next(&feed, seq), NextFeedDelivery::WaitUntil(due) if due == 2 + OWN_COMMITS_DELAY_MS)
            );
        }
        assert_eq!(item_count(next(&feed, 2 + OWN_COMMITS_DELAY_MS)), 2);
        feed.push(vec![commit(4, 1)], &up_to(0, 1));
        assert!(matches!(next(&feed, 200), NextFeedDelivery::WaitUntil(_)));
        feed.push(
            vec![ChangeFeedItem::Commit(Arc::new(Txn { id: txn(1, 1), ..Txn::default() }))],
            &up_to(0, 1),
        );
        assert_eq!(item_count(next(&feed, 200)), 2);
        feed.push(vec![commit(5, OWN_COMMITS_BYTES_MAX)], &up_to(0, 1));
        assert!(matches!(next(&feed, 200), NextFeedDelivery::Chunk(_)), "a large commit is not held back");
    }

    #[test]
    fn resubscription_skips_the_chunks_that_the_subscriber_has() {
        let mut feed = ChangeFeedBuffer::new(up_to(0, 1), FEED_BYTES);
        (2..100).for_each(|seq| feed.push(vec![commit(seq, 1)], &up_to(0, 1)));
        let mut subscriber = ChangeFeedSubscriber::new(up_to(0, 98));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[], &VersionVector::new()));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(99, 1)], &VersionVector::new()));
    }

    #[test]
    fn new_subscriber_starts_at_the_end_of_the_feed() {
        let mut feed = ChangeFeedBuffer::new(VersionVector::new(), FEED_BYTES);
        feed.push(vec![commit(1, 1)], &up_to(0, 1));
        let mut subscriber = ChangeFeedSubscriber::new(VersionVector::new());
        assert!(matches!(subscriber.next(&feed), NextFeedDelivery::Reset(end) if end == up_to(0, 1)));
        assert!(matches!(subscriber.next(&feed), NextFeedDelivery::Wait));
        feed.push(vec![commit(2, 1)], &up_to(0, 1));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(2, 1)], &VersionVector::new()));
    }

    #[test]
    fn only_applied_chunks_are_evicted_and_then_served_from_the_row_store() {
        let mut feed = ChangeFeedBuffer::new(VersionVector::new(), FEED_BYTES);
        let mut slow = ChangeFeedSubscriber::new(up_to(0, 1));
        for seq in 1..=8 {
            feed.push(vec![commit(seq, 1 << 20)], &up_to(0, 2));
        }
        assert_eq!(feed.chunks.len(), 6);
        assert!(matches!(slow.next(&feed), NextFeedDelivery::FromRowStore(from) if from == up_to(0, 1)));
        slow.mark_backlog_sent(&up_to(0, 2));
        assert_eq!(chunk(&mut slow, &feed), encode(&[commit(3, 1 << 20)], &VersionVector::new()));
        for seq in 9..=12 {
            feed.push(vec![commit(seq, 1 << 20)], &up_to(0, 12));
        }
        assert!(
            matches!(slow.next(&feed), NextFeedDelivery::FromRowStore(from) if from == up_to(0, 3)),
            "it was too slow"
        );
        slow.history_lost();
        assert!(matches!(slow.next(&feed), NextFeedDelivery::Reset(end) if end == up_to(0, 12)));
    }

    #[test]
    fn a_new_low_water_mark_reaches_subscribers_without_any_item() {
        let mut feed = ChangeFeedBuffer::new(up_to(0, 1), FEED_BYTES);
        assert!(feed.set_low_water_mark(&up_to(0, 1)));
        assert!(!feed.set_low_water_mark(&up_to(0, 1)));
        assert_eq!(chunk(&mut ChangeFeedSubscriber::new(up_to(0, 1)), &feed), encode(&[], &up_to(0, 1)));
    }
}

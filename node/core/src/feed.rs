//! The recent part of the decided history, in memory, and what each subscriber is sent of it.
//!
//! Every subscriber reads the same chunks at its own pace; a chunk is encoded once, by whoever first needs
//! its bytes. Chunks leave when they are many and the rows include them, so that what is gone from here is
//! found there.
//!
//! ```text
//! Subscriber ─ next ─▶ Chunk: send it │ Reset: it begins anew there │ Stored: send what the rows have │ Wait
//! ```

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::ids::Vector;
use crate::txn::Txn;
use crate::wire::{FeedItem, Reply, WIRE_VERSION, Wire};

/// Recent history kept in memory, about.
pub const FEED_BYTES: usize = 4 << 20;
const ITEM_BYTES: usize = 64;

/// A piece of the decided history.
#[derive(Debug)]
pub struct Chunk {
    items: Vec<FeedItem>,
    /// Everything up to here is applied after this chunk.
    after: Vector,
    low: Vector,
    bytes: usize,
    encoded: OnceLock<Bytes>,
}

/// Whether whoever is at `at` has the item.
fn has(at: &Vector, item: &FeedItem) -> bool {
    let (seat, to) = item.reaches();
    at.get(seat) >= to
}

impl Chunk {
    /// What a subscriber at `at` is told.
    pub fn reply(&self, at: &Vector) -> Reply {
        let items = self.items.iter().filter(|item| !has(at, item)).cloned().collect();
        Reply::Feed { items, low: self.low.clone() }
    }
    /// The same as a message for a subscriber that speaks this wire version.
    pub fn encoded(&self, at: &Vector, version: u8) -> Bytes {
        // Older ones are few, and not for long.
        if version != WIRE_VERSION || self.items.iter().any(|item| has(at, item)) {
            return self.reply(at).in_version(version);
        }
        self.encoded.get_or_init(|| self.reply(at).in_version(WIRE_VERSION)).clone()
    }
}

#[derive(Debug)]
pub struct Feed {
    chunks: VecDeque<Arc<Chunk>>,
    /// Number of the first chunk.
    first: u64,
    bytes: usize,
    bytes_max: usize,
    begin: Vector,
    end: Vector,
    low: Vector,
}

impl Feed {
    /// Begins where the rows end, and keeps about so many bytes.
    pub fn new(begin: Vector, bytes_max: usize) -> Feed {
        let (chunks, low) = (VecDeque::new(), Vector::new());
        Feed { chunks, first: 0, bytes: 0, bytes_max, end: begin.clone(), begin, low }
    }
    /// Begins anew at another vector (before anybody subscribes).
    pub fn reset(&mut self, begin: Vector) {
        // Whoever follows an older one looks anew where it is.
        self.first = self.next() + 1;
        self.chunks.clear();
        self.bytes = 0;
        self.end = begin.clone();
        self.begin = begin;
    }
    /// Adds what was decided. `applied`: what the rows include.
    pub fn push(&mut self, items: Vec<FeedItem>, applied: &Vector) {
        for item in &items {
            let (seat, to) = item.reaches();
            self.end.advance(seat, to);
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
    /// Tells subscribers the oldest snapshot anybody reads. False if they know.
    pub fn set_low(&mut self, low: &Vector) -> bool {
        if self.low == *low {
            return false;
        }
        self.low = low.clone();
        self.append(Vec::new());
        true
    }
    fn append(&mut self, items: Vec<FeedItem>) {
        let bytes = ITEM_BYTES + items.iter().map(item_bytes).sum::<usize>();
        let (after, low) = (self.end.clone(), self.low.clone());
        self.chunks.push_back(Arc::new(Chunk { items, after, low, bytes, encoded: OnceLock::new() }));
        self.bytes += bytes;
    }
    /// The end of the decided history here.
    pub fn end(&self) -> &Vector {
        &self.end
    }
    /// The number of the chunk that comes next.
    pub fn next(&self) -> u64 {
        self.first + self.chunks.len() as u64
    }
    fn chunk(&self, number: u64) -> Option<&Arc<Chunk>> {
        self.chunks.get(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }
}

/// What a subscriber gets next.
#[derive(Debug)]
pub enum Next {
    /// A chunk, without what it has; then [`Subscriber::sent`].
    Chunk(Arc<Chunk>),
    /// It begins anew, at this vector.
    Reset(Vector),
    /// What the rows have from this vector on; then [`Subscriber::stored`] or [`Subscriber::gone`].
    Stored(Vector),
    /// Nothing before there is a new chunk.
    Wait,
}

/// Somebody who follows the decided history.
#[derive(Debug)]
pub struct Subscriber {
    /// It has everything up to here.
    at: Vector,
    /// The next chunk; `None` while that is not known.
    next: Option<u64>,
    /// The rows do not have what it lacks.
    gone: bool,
}

impl Subscriber {
    /// Has everything up to `at`.
    pub fn new(at: Vector) -> Subscriber {
        Subscriber { at, next: None, gone: false }
    }
    pub fn at(&self) -> &Vector {
        &self.at
    }
    pub fn next(&mut self, feed: &Feed) -> Next {
        // A chunk that is gone was asked for too slowly: it is among what is stored.
        let next = self.next.filter(|next| *next >= feed.first);
        if let Some(next) = next {
            return feed.chunk(next).cloned().map_or(Next::Wait, Next::Chunk);
        }
        if self.gone || self.at.is_empty() && !feed.end.is_empty() {
            (self.at, self.next, self.gone) = (feed.end.clone(), Some(feed.next()), false);
            return Next::Reset(self.at.clone());
        }
        if !self.at.covers(&feed.begin) {
            self.next = None;
            return Next::Stored(self.at.clone());
        }
        self.next = Some(feed.first);
        self.next(feed)
    }
    pub fn sent(&mut self, chunk: &Chunk) {
        self.at.join(&chunk.after);
        self.next = self.next.map(|next| next + 1);
    }
    /// The same for a chunk and those behind it, up to about so many bytes, as one message: for whoever is in no hurry.
    pub fn gathered(&mut self, first: &Chunk, feed: &Feed, bytes_max: usize) -> Reply {
        let (mut items, mut bytes, mut chunk) = (Vec::new(), 0, first);
        loop {
            items.extend(chunk.items.iter().filter(|item| !has(&self.at, item)).cloned());
            bytes += chunk.bytes;
            self.sent(chunk);
            match self.next.and_then(|next| feed.chunk(next)) {
                Some(next) if bytes + next.bytes <= bytes_max => chunk = next,
                _ => return Reply::Feed { items, low: chunk.low.clone() },
            }
        }
    }
    /// It has been sent what is stored up to here.
    pub fn stored(&mut self, to: &Vector) {
        self.at.join(to);
    }
    /// What it lacks is stored no more.
    pub fn gone(&mut self) {
        self.gone = true;
    }
}

/// About how much memory the item takes.
pub fn item_bytes(item: &FeedItem) -> usize {
    match item {
        FeedItem::Advance { .. } => ITEM_BYTES,
        FeedItem::Commit(txn) => txn_bytes(txn),
    }
}

/// How long the bulk record is that the item names.
pub fn record_bytes(item: &FeedItem) -> usize {
    let FeedItem::Commit(txn) = item else { return 0 };
    txn.bulk.as_ref().map_or(0, |bulk| usize::try_from(bulk.bytes).unwrap_or(usize::MAX))
}

/// About how much memory the record takes.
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

    fn commit(seq: u64, bytes: usize) -> FeedItem {
        let id = txn(0, seq);
        let write = Write { key: Bytes::from_static(b"k"), base: None, value: Some(vec![0; bytes].into()) };
        let deps = Vector::new();
        FeedItem::Commit(Arc::new(Txn { id, deps, writes: vec![write], checks: vec![], bulk: None }))
    }

    fn encode(items: &[FeedItem], low: &Vector) -> Bytes {
        Reply::Feed { items: items.to_vec(), low: low.clone() }.in_version(WIRE_VERSION)
    }

    /// The next chunk as it is sent.
    fn chunk(subscriber: &mut Subscriber, feed: &Feed) -> Bytes {
        let Next::Chunk(chunk) = subscriber.next(feed) else { panic!("there is one") };
        let message = chunk.encoded(subscriber.at(), WIRE_VERSION);
        subscriber.sent(&chunk);
        message
    }

    #[test]
    fn a_subscriber_gets_exactly_what_it_lacks() {
        let mut feed = Feed::new(up_to(0, 1), FEED_BYTES);
        feed.push(vec![commit(2, 1), commit(3, 1)], &up_to(0, 1));
        feed.push(vec![commit(4, 1)], &up_to(0, 1));
        let mut subscriber = Subscriber::new(up_to(0, 2));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(3, 1)], &Vector::new()));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(4, 1)], &Vector::new()));
        assert!(matches!(subscriber.next(&feed), Next::Wait));
        assert_eq!(*subscriber.at(), up_to(0, 4));
    }

    #[test]
    fn chunks_are_gathered_in_their_order_as_far_as_they_fit() {
        let mut feed = Feed::new(up_to(0, 1), FEED_BYTES);
        feed.push(vec![commit(2, 1), commit(3, 1)], &up_to(0, 1));
        feed.push(vec![commit(4, 1)], &up_to(0, 1));
        feed.push(vec![commit(5, 5_000)], &up_to(0, 1));
        let mut subscriber = Subscriber::new(up_to(0, 2));
        for items in [vec![commit(3, 1), commit(4, 1)], vec![commit(5, 5_000)]] {
            let Next::Chunk(first) = subscriber.next(&feed) else { panic!("there is one") };
            let gathered = subscriber.gathered(&first, &feed, 1_000);
            assert_eq!(gathered.in_version(WIRE_VERSION), encode(&items, &Vector::new()));
        }
        assert!(matches!(subscriber.next(&feed), Next::Wait));
        assert_eq!(*subscriber.at(), up_to(0, 5));
    }

    #[test]
    fn who_has_nothing_begins_at_the_end() {
        let mut feed = Feed::new(Vector::new(), FEED_BYTES);
        feed.push(vec![commit(1, 1)], &up_to(0, 1));
        let mut subscriber = Subscriber::new(Vector::new());
        assert!(matches!(subscriber.next(&feed), Next::Reset(end) if end == up_to(0, 1)));
        assert!(matches!(subscriber.next(&feed), Next::Wait));
        feed.push(vec![commit(2, 1)], &up_to(0, 1));
        assert_eq!(chunk(&mut subscriber, &feed), encode(&[commit(2, 1)], &Vector::new()));
    }

    #[test]
    fn only_what_the_rows_include_leaves_memory_and_is_sent_from_there() {
        let mut feed = Feed::new(Vector::new(), FEED_BYTES);
        let mut slow = Subscriber::new(up_to(0, 1));
        for seq in 1..=8 {
            feed.push(vec![commit(seq, 1 << 20)], &up_to(0, 2));
        }
        assert_eq!(feed.chunks.len(), 6);
        assert!(matches!(slow.next(&feed), Next::Stored(from) if from == up_to(0, 1)));
        slow.stored(&up_to(0, 2));
        assert_eq!(chunk(&mut slow, &feed), encode(&[commit(3, 1 << 20)], &Vector::new()));
        for seq in 9..=12 {
            feed.push(vec![commit(seq, 1 << 20)], &up_to(0, 12));
        }
        assert!(matches!(slow.next(&feed), Next::Stored(from) if from == up_to(0, 3)), "it was too slow");
        slow.gone();
        assert!(matches!(slow.next(&feed), Next::Reset(end) if end == up_to(0, 12)));
    }

    #[test]
    fn a_new_low_water_mark_reaches_subscribers_without_any_item() {
        let mut feed = Feed::new(up_to(0, 1), FEED_BYTES);
        assert!(feed.set_low(&up_to(0, 1)));
        assert!(!feed.set_low(&up_to(0, 1)));
        assert_eq!(chunk(&mut Subscriber::new(up_to(0, 1)), &feed), encode(&[], &up_to(0, 1)));
    }
}

//! The in-memory feed of recently decided transactions, shared by the storage thread and the tasks that send
//! it to subscribers.

use node_core::feed::{self, FEED_BYTES};
use node_core::ids::VersionVector;
use node_core::wire::FeedItem;
use tokio::sync::watch;

pub(crate) struct SharedFeed(watch::Sender<feed::FeedBuffer>);

impl SharedFeed {
    /// Creates a feed that starts at the row store's applied position.
    pub(crate) fn new(begin: VersionVector) -> SharedFeed {
        SharedFeed(watch::Sender::new(feed::FeedBuffer::new(begin, FEED_BYTES)))
    }
    /// Restarts the feed at another version vector. Subscribers notice when the next item is added.
    pub(crate) fn reset(&self, begin: VersionVector) {
        self.0.send_if_modified(|feed| {
            feed.reset(begin);
            false
        });
    }
    /// Appends decided items. `applied` is the row store's applied position.
    pub(crate) fn push(&self, items: Vec<FeedItem>, applied: &VersionVector) {
        self.0.send_modify(|feed| feed.push(items, applied));
    }
    /// Publishes the low-water mark to subscribers if it has changed.
    pub(crate) fn set_low(&self, low: &VersionVector) {
        self.0.send_if_modified(|feed| feed.set_low(low));
    }
    pub(crate) fn watch(&self) -> watch::Receiver<feed::FeedBuffer> {
        self.0.subscribe()
    }
    pub(crate) fn end(&self) -> VersionVector {
        self.0.borrow().end().clone()
    }
}

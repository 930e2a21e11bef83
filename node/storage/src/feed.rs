//! The in-memory stream of recently decided transactions (the feed), shared by the storage thread and the
//! tasks that send it to subscribers.

use node_core::feed::{self, FEED_BYTES};
use node_core::ids::VersionVector;
use node_core::wire::ChangeFeedItem;
use tokio::sync::watch;

pub(crate) struct SharedChangeFeed(watch::Sender<feed::ChangeFeedBuffer>);

impl SharedChangeFeed {
    /// Creates an empty buffer of decided transactions that starts at the row store's applied position.
    pub(crate) fn new(begin: VersionVector) -> SharedChangeFeed {
        SharedChangeFeed(watch::Sender::new(feed::ChangeFeedBuffer::new(begin, FEED_BYTES)))
    }
    /// Restarts the stream of decided transactions at another version vector. Subscribers notice when the
    /// next transaction is added.
    pub(crate) fn reset(&self, begin: VersionVector) {
        self.0.send_if_modified(|feed| {
            feed.reset(begin);
            false
        });
    }
    /// Appends decided transactions. `applied` is the row store's applied position.
    pub(crate) fn push(&self, items: Vec<ChangeFeedItem>, applied: &VersionVector) {
        self.0.send_modify(|feed| feed.push(items, applied));
    }
    /// Tells subscribers the oldest read snapshot still in use (the low-water mark), if it has changed.
    pub(crate) fn set_low_water_mark(&self, low: &VersionVector) {
        self.0.send_if_modified(|feed| feed.set_low_water_mark(low));
    }
    pub(crate) fn watch(&self) -> watch::Receiver<feed::ChangeFeedBuffer> {
        self.0.subscribe()
    }
    pub(crate) fn end(&self) -> VersionVector {
        self.0.borrow().end().clone()
    }
}

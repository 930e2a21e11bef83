//! The in-memory stream of recently decided transactions (the feed), shared by the driver and the tasks that
//! send it to subscribers.
//!
//! A task *parks* a subscriber that has received everything. The driver then sends new transactions to that
//! subscriber directly, without waking the task. The driver returns the subscriber to its task whenever sending
//! would have to wait, read the row store or encode a large message.

use std::sync::Arc;
use std::time::Instant;

use node_core::coordinator::Millis;
use node_core::feed::{
    ChangeFeedBatch, ChangeFeedBuffer, ChangeFeedSubscriber, FEED_BYTES, NextFeedDelivery, item_bytes,
    stream_of,
};
use node_core::ids::{ConnectionId, VersionVector};
use node_core::wire::{ChangeFeedItem, PeerIdentity, Reply};
use node_locks::Mutex;
use tokio::sync::{oneshot, watch};

use crate::connection::Connection;
use crate::node_context::StorageContext;
use crate::transport::{BULK_BYTES_HIGH, ConnectionClosed};

/// Maximum size of a batch's decided transactions that the driver sends to parked subscribers.
const DIRECT_SEND_BYTES_MAX: usize = 64 << 10;

/// A subscriber's connection and its position in the feed.
pub(crate) struct FeedCursor {
    pub(crate) connection: Arc<Connection>,
    pub(crate) subscriber: ChangeFeedSubscriber,
}

impl FeedCursor {
    pub(crate) fn next(&mut self, shared: &StorageContext, buffer: &ChangeFeedBuffer) -> NextFeedDelivery {
        let own = match self.connection.peer {
            PeerIdentity::Instance { incarnation, .. } => stream_of(incarnation, &shared.writer_slots.lock()),
            PeerIdentity::Storage { .. } | PeerIdentity::Archive { .. } | PeerIdentity::LockClient { .. } => {
                None
            }
        };
        self.subscriber.set_direct_writers(*self.connection.direct_writers.lock());
        self.subscriber.next_for_writer(buffer, own, shared.to_millis(Instant::now()))
    }
    pub(crate) fn send_chunk(&mut self, chunk: &ChangeFeedBatch) -> Result<(), ConnectionClosed> {
        let version = self.connection.version;
        self.connection.sender.send_encoded_bulk(version, chunk.encoded(self.subscriber.at(), version))?;
        self.subscriber.mark_sent(chunk);
        Ok(())
    }
}

struct ParkedSubscriber {
    cursor: FeedCursor,
    /// When the subscriber's task wakes up without being notified.
    wakes_at: Option<Millis>,
    task: oneshot::Sender<FeedCursor>,
}

impl ParkedSubscriber {
    fn return_to_task(self) {
        // The task has stopped waiting only if the subscription has ended.
        let _ = self.task.send(self.cursor);
    }
}

/// Unparks a connection's subscriber when dropped, so that the driver sends nothing for an ended subscription.
struct UnparkOnDrop<'a>(&'a SharedChangeFeed, ConnectionId);

impl Drop for UnparkOnDrop<'_> {
    fn drop(&mut self) {
        self.0.unpark_if(|parked| parked.cursor.connection.id == self.1);
    }
}

pub(crate) struct SharedChangeFeed {
    buffer: watch::Sender<ChangeFeedBuffer>,
    parked: Mutex<Vec<ParkedSubscriber>>,
}

impl SharedChangeFeed {
    /// Creates an empty buffer of decided transactions that starts at the row store's applied position.
    pub(crate) fn new(begin: VersionVector) -> SharedChangeFeed {
        let buffer = watch::Sender::new(ChangeFeedBuffer::new(begin, FEED_BYTES));
        SharedChangeFeed { buffer, parked: Mutex::default() }
    }
    /// Restarts the stream of decided transactions at another version vector. Subscribers notice when the
    /// next transaction is added.
    pub(crate) fn reset(&self, begin: VersionVector) {
        self.buffer.send_if_modified(|feed| {
            feed.reset(begin);
            false
        });
    }
    /// Appends decided transactions. The parked subscribers get them from [`Self::send_to_parked`].
    pub(crate) fn push(&self, shared: &StorageContext, items: Vec<ChangeFeedItem>) {
        let is_large = items.iter().map(item_bytes).sum::<usize>() > DIRECT_SEND_BYTES_MAX;
        let applied = shared.applied.lock().clone();
        self.buffer.send_modify(|feed| feed.push(items, &applied));
        if is_large {
            self.unpark_if(|_| true);
        }
    }
    /// Sends the parked subscribers the transactions that they lack.
    pub(crate) fn send_to_parked(&self, shared: &StorageContext) {
        self.unpark_if(|parked| self.send_directly(shared, parked) != Ok(true));
    }
    /// Tells subscribers the oldest read snapshot still in use (the low-water mark), if it has changed.
    pub(crate) fn set_low_water_mark(&self, low: &VersionVector) {
        if self.buffer.send_if_modified(|feed| feed.set_low_water_mark(low)) {
            self.unpark_if(|_| true);
        }
    }
    /// Makes a connection's subscriber check again whether it has something to send.
    pub(crate) fn wake_subscriber(&self, connection: ConnectionId) {
        self.buffer.send_modify(|_| {});
        self.unpark_if(|parked| parked.cursor.connection.id == connection);
    }
    pub(crate) fn watch(&self) -> watch::Receiver<ChangeFeedBuffer> {
        self.buffer.subscribe()
    }
    pub(crate) fn end(&self) -> VersionVector {
        self.buffer.borrow().end().clone()
    }
    /// Parks a subscriber until its task is needed, or until `wakes_at`. Returns immediately if the feed has
    /// changed since the task last read it through `seen`.
    pub(crate) async fn park(
        &self,
        shared: &StorageContext,
        cursor: FeedCursor,
        seen: &watch::Receiver<ChangeFeedBuffer>,
        wakes_at: Option<Millis>,
    ) -> FeedCursor {
        let (task, mut returned) = oneshot::channel();
        let unpark = UnparkOnDrop(self, cursor.connection.id);
        {
            // The driver takes this lock after each change, so the subscriber cannot miss a change.
            let mut parked = self.parked.lock();
            if seen.has_changed().unwrap_or(false) {
                return cursor;
            }
            parked.push(ParkedSubscriber { cursor, wakes_at, task });
        }
        let returned = match wakes_at {
            None => returned.await,
            Some(at) => match tokio::time::timeout_at(shared.to_instant(at).into(), &mut returned).await {
                Ok(returned) => returned,
                Err(_) => {
                    drop(unpark);
                    returned.await
                }
            },
        };
        returned.expect("a parked subscriber is always returned to its task")
    }
    fn unpark_if(&self, needs_task: impl FnMut(&mut ParkedSubscriber) -> bool) {
        self.parked.lock().extract_if(.., needs_task).for_each(ParkedSubscriber::return_to_task);
    }
    /// Sends a parked subscriber the transactions that it lacks. Returns whether it can stay parked.
    fn send_directly(
        &self,
        shared: &StorageContext,
        ParkedSubscriber { cursor, wakes_at, .. }: &mut ParkedSubscriber,
    ) -> Result<bool, ConnectionClosed> {
        while cursor.connection.sender.queued_bytes() < BULK_BYTES_HIGH {
            let next = cursor.next(shared, &self.buffer.borrow());
            match next {
                NextFeedDelivery::Chunk(chunk) => cursor.send_chunk(&chunk)?,
                NextFeedDelivery::Coalesced(reply) => cursor.connection.sender.send_bulk(&reply)?,
                NextFeedDelivery::Reset(at) => {
                    cursor.connection.sender.send_bulk(&Reply::FeedReset { at })?
                }
                NextFeedDelivery::FromRowStore(_) => return Ok(false),
                NextFeedDelivery::Wait => return Ok(true),
                NextFeedDelivery::WaitUntil(due) => return Ok(wakes_at.is_some_and(|at| at <= due)),
            }
        }
        Ok(false)
    }
}

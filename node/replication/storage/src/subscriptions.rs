//! The task that sends the feed to a subscriber that is behind, is slow to read, or is the archive. Any other
//! subscriber is parked ([`crate::feed`]).

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::feed::{ChangeFeedSubscriber, NextFeedDelivery};
use node_core::ids::VersionVector;
use node_core::wire::{PeerIdentity, Reply};
use tokio::sync::watch;

use crate::connection::Connection;
use crate::feed::FeedCursor;
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::rows::{Backlog, RowStoreHandle};

/// Bytes of stored transactions that are read at once for a subscriber that is behind.
const BACKLOG_BYTES: usize = 1 << 20;
/// Transactions for the archive are batched over this interval, up to [`ARCHIVE_MESSAGE_BYTES`] per message.
/// Sending after every round of commits would make the archive as expensive as a replica.
const ARCHIVE_BATCH_DELAY: Duration = Duration::from_millis(25);
const ARCHIVE_MESSAGE_BYTES: usize = 256 << 10;

/// A subscription's number and the subscriber's starting position.
pub(crate) type Subscription = (u64, VersionVector);

/// Streams decided transactions for the connection's most recent subscription until the connection closes.
pub(crate) async fn serve_subscriptions(
    shared: Arc<StorageContext>,
    connection: Arc<Connection>,
    mut subscription: watch::Receiver<Option<Subscription>>,
) {
    while subscription.changed().await.is_ok() {
        let Some((number, from)) = subscription.borrow_and_update().clone() else { continue };
        // Use a clone, because `subscription` itself must still see the change in the next iteration.
        let mut newer = subscription.clone();
        let fed = tokio::select! {
            fed = stream_change_feed(&shared, &connection, number, from) => fed,
            _ = newer.changed() => continue,
        };
        if let Err(error) = fed {
            tracing::warn!(peer = ?connection.peer, reason = %error_chain(&*error), "cannot stream committed changes to another node; closing its connection");
            return connection.sender.abort();
        }
    }
}

type ChangeFeedError = Box<dyn std::error::Error + Send + Sync>;

async fn stream_change_feed(
    shared: &StorageContext,
    connection: &Arc<Connection>,
    number: u64,
    at: VersionVector,
) -> Result<(), ChangeFeedError> {
    connection.sender.send_bulk(&Reply::Subscribed { number })?;
    let mut changed = shared.feed.watch();
    let mut cursor = FeedCursor { connection: connection.clone(), subscriber: ChangeFeedSubscriber::new(at) };
    let is_archive = matches!(connection.peer, PeerIdentity::Archive { .. });
    if is_archive {
        let mut archive = shared.archive.lock();
        archive.sent = cursor.subscriber.at().clone();
        archive.record_contact(Instant::now());
    }
    loop {
        if is_archive {
            shared.archive.lock().sent = cursor.subscriber.at().clone();
        }
        let next = cursor.next(shared, &changed.borrow_and_update());
        match next {
            NextFeedDelivery::Chunk(chunk) if is_archive => {
                connection.sender.wait_for_bulk_capacity().await?;
                let gathered =
                    cursor.subscriber.coalesce_chunks(&chunk, &changed.borrow(), ARCHIVE_MESSAGE_BYTES);
                connection.sender.send_bulk(&gathered)?;
            }
            NextFeedDelivery::Chunk(chunk) => {
                connection.sender.wait_for_bulk_capacity().await?;
                cursor.send_chunk(&chunk)?;
            }
            NextFeedDelivery::Coalesced(reply) => {
                connection.sender.wait_for_bulk_capacity().await?;
                connection.sender.send_bulk(&reply)?;
            }
            NextFeedDelivery::Reset(at) => connection.sender.send_bulk(&Reply::FeedReset { at })?,
            NextFeedDelivery::FromRowStore(from) => match read_stored_feed(shared, from).await? {
                Some((items, to)) => {
                    connection.sender.wait_for_bulk_capacity().await?;
                    let low = shared.low.lock().clone();
                    connection.sender.send_bulk(&Reply::Feed { items, low })?;
                    cursor.subscriber.mark_backlog_sent(&to);
                }
                None => cursor.subscriber.history_lost(),
            },
            NextFeedDelivery::Wait if is_archive => {
                if changed.changed().await.is_err() {
                    return Ok(());
                }
                tokio::time::sleep(ARCHIVE_BATCH_DELAY).await;
            }
            NextFeedDelivery::Wait => cursor = shared.feed.park(shared, cursor, &changed, None).await,
            NextFeedDelivery::WaitUntil(due) => {
                cursor = shared.feed.park(shared, cursor, &changed, Some(due)).await;
            }
        }
    }
}

/// Reads the next batch of decided transactions for a subscriber from the row store's transaction records.
async fn read_stored_feed(
    shared: &StorageContext,
    from: VersionVector,
) -> Result<Option<Backlog>, ChangeFeedError> {
    let read =
        move |rows: &RowStoreHandle| rows.read_when_open(|store| store.read_backlog(&from, BACKLOG_BYTES));
    match shared.reads.execute(read).await.ok_or("the node is stopping")?? {
        Some((items, _)) if items.is_empty() => Err("the stored transaction records have a gap".into()),
        fragment => Ok(fragment),
    }
}

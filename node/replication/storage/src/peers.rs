//! Outgoing connections to the other storage nodes. One task per peer polls its status and forwards its
//! replies to the driver.

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::ids::StorageId;
use node_core::purge::PurgeStage;
use node_core::wire::{Membership, PeerIdentity, Reply, Request};

use crate::inbox::DriverInput;
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::transport::{self, Receiver, Sender, TransportError};

const STATUS_INTERVAL: Duration = Duration::from_millis(200);
/// How often this node exchanges its status with a peer while neither status changes.
const IDLE_INTERVAL: Duration = Duration::from_secs(3);
/// How often this node exchanges its status with a peer while the storage nodes are forming a new volume. It
/// is short, because the whole cluster waits for that.
const FORMING_INTERVAL: Duration = Duration::from_millis(10);
/// The first retry delay after this node's start, when its peers are usually starting too.
const STARTUP_RETRY: Duration = Duration::from_millis(5);
const RETRY_FIRST: Duration = Duration::from_millis(40);
const RETRY_MAX: Duration = Duration::from_secs(1);
/// Retry delay after a peer refuses the connection, which usually needs a configuration change.
const REFUSED_RETRY: Duration = Duration::from_secs(5);

/// Maintains a connection to a peer until the node stops.
pub(crate) async fn maintain_connection(shared: Arc<StorageContext>, peer: StorageId, address: String) {
    let mut retry = STARTUP_RETRY;
    loop {
        let wait = match transport::connect(&address, shared.config.certificates.as_deref()).await {
            Ok((sender, receiver)) => {
                retry = RETRY_FIRST;
                let end = exchange_status(&shared, peer, sender, receiver).await;
                *shared.peers[peer.0 as usize].lock() = None;
                shared.status_changed.notify_one();
                shared.inbox.push(DriverInput::PeerDown(peer));
                let refusal = match &end {
                    Ok(refusal) => refusal.clone(),
                    Err(error) => error.incompatibility_reason(),
                };
                if let Some(reason) = refusal {
                    tracing::warn!(peer = peer.0, %address, %reason, "another storage node refused the connection from this storage node");
                    REFUSED_RETRY
                } else {
                    if let Err(error) = end {
                        tracing::info!(peer = peer.0, error = %error_chain(&error), "lost the connection to another storage node");
                    }
                    retry
                }
            }
            Err(error @ (TransportError::Untrusted(_) | TransportError::Unencrypted(_))) => {
                tracing::warn!(peer = peer.0, %address, %error, "cannot authenticate a peer as a storage node of this cluster");
                REFUSED_RETRY
            }
            Err(error) => {
                tracing::debug!(peer = peer.0, error = %error_chain(&error), "storage peer not reachable");
                retry = (retry * 2).min(RETRY_MAX);
                retry
            }
        };
        tokio::time::sleep(wait).await;
    }
}

/// Exchanges status with a peer until the connection ends. Returns a reason if the peer refuses the
/// connection or has the wrong ID.
async fn exchange_status(
    shared: &StorageContext,
    peer: StorageId,
    sender: Sender<Request>,
    mut receiver: Receiver<Reply>,
) -> Result<Option<String>, TransportError> {
    let hello = PeerIdentity::Storage { id: shared.config.id, incarnation: shared.incarnation };
    let mut changed = shared.membership_changed.subscribe();
    let cluster = shared.config.cluster.clone();
    if sender.send(&Request::Hello { peer: hello, cluster }).is_err() {
        return Ok(None);
    }
    *shared.peers[peer.0 as usize].lock() = Some(sender.clone());
    shared.status_changed.notify_one();
    // The last status sent and the last status received.
    let (mut last_sent, mut last_received) = (None, None);
    let mut status_changed = true;
    loop {
        let membership = *shared.membership.lock();
        let status = Request::Status { membership, settled: shared.published.lock().settled.clone() };
        if sender.send(&status).is_err() {
            return Ok(None);
        }
        status_changed |= last_sent.replace(status.clone()) != Some(status);
        let interval = match membership {
            // The stages of purging advance with these exchanges.
            Membership::Member(_)
                if !std::mem::take(&mut status_changed)
                    && *shared.purge_stage.lock() == PurgeStage::Active =>
            {
                IDLE_INTERVAL
            }
            Membership::Member(_) | Membership::Lost(_) => STATUS_INTERVAL,
            Membership::Empty | Membership::Forming(_) => FORMING_INTERVAL,
        };
        // The exchanges with all peers happen at the same multiples of the interval, and so share a wake-up.
        let due = (shared.to_millis(Instant::now()) + 1).next_multiple_of(interval.as_millis() as u64);
        let next = tokio::time::sleep_until(shared.to_instant(due).into());
        tokio::pin!(next);
        loop {
            tokio::select! {
                () = &mut next => break,
                _ = changed.changed() => break,
                received = receiver.recv() => {
                    let Some(mut replies) = received? else { return Ok(None) };
                    if let Some(reason) = refusal(peer, &replies) {
                        return Ok(Some(reason));
                    }
                    if let Some(status) = replies.iter().find(|reply| matches!(reply, Reply::StatusIs { .. }))
                        && last_received.as_ref() != Some(status)
                    {
                        (last_received, status_changed) = (Some(status.clone()), true);
                    }
                    shared.scrub.route_digest_replies(peer, &mut replies);
                    shared.inbox.push(DriverInput::Replies { peer, replies });
                }
            }
        }
    }
}

fn refusal(peer: StorageId, replies: &[Reply]) -> Option<String> {
    replies.iter().find_map(|reply| match reply {
        Reply::Refused { reason } => Some(reason.clone()),
        Reply::Welcome { id, .. } if *id != peer => {
            Some(format!("connected to storage node {}, but expected storage node {}", id.0, peer.0))
        }
        _ => None,
    })
}

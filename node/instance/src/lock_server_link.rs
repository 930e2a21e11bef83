//! The instance's connections to the lock servers, for `borealis_row_locks = CLUSTER`.
//!
//! [`node_core::locks::client`] makes the decisions. A session sends its requests from its own thread. The
//! `locks` thread receives the replies and sends heartbeats. That thread starts on first use, so an instance
//! with the default setting has neither the thread nor the connections.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Once};
use std::time::Duration;

use node_core::ids::{Incarnation, Key, StorageId, VersionVector};
use node_core::locks::client::{LockClient, LockClientAction, TICK_MS};
use node_core::locks::messages::{ListedTxn, LockOutcome, LockTarget, LockingTxn};
use node_core::wire::{PeerIdentity, Reply, Request};
use node_locks::Mutex;
use node_storage::certificates::Certificates;
use node_storage::transport::{self, Sender};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::role::InstanceConfig;

/// The pause between connection attempts. It is shorter than a lock server's grace period, so that all
/// instances return to a restarted node within that period.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// How long a session waits for a listing of all instances' locks.
const LISTING_TIMEOUT: Duration = Duration::from_secs(3);

/// The outcome of a lock request, and the commits that the instance must apply before the transaction reads.
pub(crate) type LockResponse = (LockOutcome, VersionVector);

#[derive(Default)]
struct NodeConnection {
    sender: Option<Sender<Request>>,
    /// Whether the node closed the last connection without a reply, as a release without a lock server does.
    is_outdated: bool,
}

struct LinkState {
    client: LockClient,
    /// Indexed by storage node id.
    nodes: Vec<NodeConnection>,
    /// The sessions that wait for a lock, by transaction number.
    waiters: HashMap<u64, SyncSender<LockResponse>>,
    /// The sessions that wait for a listing, by request id.
    listings: HashMap<u64, SyncSender<Vec<ListedTxn>>>,
}

/// An instance's lock client with its connections.
pub(crate) struct LockServerLink {
    hello: Request,
    addresses: Vec<String>,
    certificates: Option<Arc<Certificates>>,
    stop: CancellationToken,
    started: Once,
    is_suspended: watch::Sender<bool>,
    state: Mutex<LinkState>,
}

impl std::fmt::Debug for LockServerLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LockServerLink").finish_non_exhaustive()
    }
}

impl LockServerLink {
    /// Creates a link that is not connected yet. Its thread exits when `stop` is cancelled.
    pub(crate) fn new(config: &InstanceConfig, incarnation: Incarnation, stop: CancellationToken) -> Self {
        let peer = PeerIdentity::LockClient { ordinal: config.ordinal, incarnation };
        LockServerLink {
            hello: Request::Hello { peer, cluster: config.cluster.clone() },
            addresses: config.storage.clone(),
            certificates: config.certificates.clone(),
            stop,
            started: Once::new(),
            is_suspended: watch::Sender::new(false),
            state: Mutex::new(LinkState {
                client: LockClient::new(config.storage.len()),
                nodes: config.storage.iter().map(|_| NodeConnection::default()).collect(),
                waiters: HashMap::new(),
                listings: HashMap::new(),
            }),
        }
    }

    /// Starts connecting to the lock servers, unless that has already happened.
    pub(crate) fn start(self: &Arc<Self>) {
        self.started.call_once(|| {
            let link = self.clone();
            let started = tokio::runtime::Builder::new_current_thread().enable_all().build().and_then(|runtime| {
                std::thread::Builder::new().name("locks".to_owned()).spawn(move || runtime.block_on(link.run()))
            });
            if let Err(error) = started {
                warn!(%error, "cannot start the thread for the lock server; row locks apply only to this instance");
                self.disconnect_all();
            }
        });
    }

    /// Stays disconnected while the instance cannot commit, so that the lock server releases its locks.
    pub(crate) fn set_suspended(&self, is_suspended: bool) {
        self.is_suspended.send_replace(is_suspended);
    }

    /// Requests locks for a transaction. The response arrives on the returned channel.
    pub(crate) fn acquire(
        &self,
        txn: LockingTxn,
        targets: Vec<LockTarget>,
        may_wait: bool,
    ) -> Receiver<LockResponse> {
        let (waiter, response) = sync_channel(1);
        self.update(|state| match state.client.acquire(txn, targets, may_wait) {
            Some(outcome) => _ = waiter.try_send((outcome, VersionVector::new())),
            None => _ = state.waiters.insert(txn.number, waiter),
        });
        response
    }

    /// Asks the lock server to answer the transaction's request now.
    pub(crate) fn stop_waiting(&self, txn: u64) {
        self.update(|state| state.client.stop_waiting(txn));
    }

    /// Withdraws the transaction's request without waiting for a response.
    pub(crate) fn abandon_request(&self, txn: u64) {
        self.update(|state| {
            state.waiters.remove(&txn);
            state.client.abandon_request(txn);
        });
    }

    /// Releases the transaction's most recent lock, which is on `key`.
    pub(crate) fn release_key(&self, txn: u64, key: Key) {
        self.update(|state| state.client.release_key(txn, key));
    }

    /// Releases all locks of a transaction. If the transaction has committed, `committed` must cover it.
    pub(crate) fn release(&self, txn: u64, committed: VersionVector) {
        self.update(|state| {
            state.waiters.remove(&txn);
            state.client.release(txn, committed);
        });
    }

    /// Returns the transactions of all instances, or `None` if no lock server replies.
    pub(crate) fn list(&self) -> Option<Vec<ListedTxn>> {
        let (waiter, response) = sync_channel(1);
        let id =
            self.update(|state| state.client.list().inspect(|id| _ = state.listings.insert(*id, waiter)))?;
        let listing = response.recv_timeout(LISTING_TIMEOUT).ok();
        self.state.lock().listings.remove(&id);
        listing
    }

    /// Returns the storage node that is this instance's lock server.
    pub(crate) fn server(&self) -> Option<StorageId> {
        self.state.lock().client.server()
    }

    /// Returns the number of sessions that wait for a response to a lock request.
    pub(crate) fn waiter_count(&self) -> usize {
        self.state.lock().waiters.len()
    }

    /// Returns whether there is no lock server because storage nodes run an earlier release.
    pub(crate) fn needs_storage_upgrade(&self) -> bool {
        let state = self.state.lock();
        state.client.has_no_server() && state.nodes.iter().any(|node| node.is_outdated)
    }

    /// Calls the client and performs its actions.
    fn update<T>(&self, call: impl FnOnce(&mut LinkState) -> T) -> T {
        let mut state = self.state.lock();
        let before = state.client.server();
        let result = call(&mut state);
        // Sending fails only if the connection has closed or the session has stopped waiting.
        for action in state.client.take_actions() {
            match action {
                LockClientAction::Send(node, request) => {
                    let sender = state.nodes[usize::from(node.0)].sender.as_ref();
                    _ = sender.map(|sender| sender.send(&Request::Locks(request)));
                }
                LockClientAction::Resume { txn, outcome, committed } => {
                    _ = state.waiters.remove(&txn).map(|waiter| waiter.try_send((outcome, committed)));
                }
                LockClientAction::Listing { id, txns } => {
                    _ = state.listings.remove(&id).map(|waiter| waiter.try_send(txns));
                }
            }
        }
        match state.client.server() {
            server if server == before || self.stop.is_cancelled() => {}
            Some(node) => info!(node = node.0, "this instance now uses a storage node as its lock server"),
            None => warn!("this instance has no lock server; its row locks do not block other instances"),
        }
        result
    }

    fn node_ids(&self) -> impl Iterator<Item = StorageId> + use<> {
        (0..).map(StorageId).take(self.addresses.len())
    }

    fn disconnect_all(&self) {
        self.update(|state| {
            state.nodes.fill_with(NodeConnection::default);
            self.node_ids().for_each(|node| state.client.on_disconnected(node));
        });
    }

    async fn run(self: Arc<Self>) {
        for node in self.node_ids() {
            tokio::spawn(self.clone().maintain_connection(node));
        }
        let mut ticks = tokio::time::interval(Duration::from_millis(TICK_MS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.stop.run_until_cancelled(ticks.tick()).await.is_some() {
            self.update(|state| state.client.tick());
        }
        self.disconnect_all();
    }

    async fn maintain_connection(self: Arc<Self>, node: StorageId) {
        let mut suspension = self.is_suspended.subscribe();
        loop {
            let is_outdated = tokio::select! {
                biased;
                _ = suspension.wait_for(|is_suspended| *is_suspended) => false,
                is_outdated = self.run_connection(node) => is_outdated,
            };
            self.update(|state| {
                state.nodes[usize::from(node.0)] = NodeConnection { sender: None, is_outdated };
                state.client.on_disconnected(node);
            });
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    /// Connects to a node and handles its replies until the connection ends. Returns whether the node closed
    /// the connection without a reply. Errors are not logged, because the volume's connection reports them.
    async fn run_connection(&self, node: StorageId) -> bool {
        let index = usize::from(node.0);
        let connected = transport::connect(&self.addresses[index], self.certificates.as_deref()).await;
        let Ok((sender, mut receiver)) = connected else { return false };
        // If the connection has already closed, the first read reports it.
        let _ = sender.send(&self.hello);
        // The sender is used only after the first reply, which determines the wire version.
        let mut unused_sender = Some(sender);
        while let Ok(Some(replies)) = receiver.recv().await {
            for reply in replies {
                let Reply::Locks(reply) = reply else { return false };
                self.update(|state| {
                    if let Some(sender) = unused_sender.take() {
                        state.nodes[index] = NodeConnection { sender: Some(sender), is_outdated: false };
                    }
                    state.client.on_reply(node, reply);
                });
            }
        }
        unused_sender.is_some()
    }
}

//! Shares the instance's lock client between its sessions, for `borealis_row_locks = CLUSTER`.
//!
//! [`node_core::locks::client`] makes the decisions. A session sends its requests from its own thread, and the
//! transport delivers the replies and the ticks.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use node_core::ids::{Key, StorageId, VersionVector};
use node_core::locks::client::{LockClient, LockClientAction};
use node_core::locks::messages::{ListedTxn, LockOutcome, LockReply, LockRequest, LockTarget, LockingTxn};
use node_locks::{Mutex, Oneshot};
use tracing::{info, warn};

/// Queues a request on one connection, without blocking.
pub type LockRequestSender = Box<dyn Fn(LockRequest) + Send>;
type TransportStarter = Box<dyn FnOnce(Arc<LockServerClient>) + Send>;

/// How long a session waits for a listing of all instances' locks.
const LISTING_TIMEOUT: Duration = Duration::from_secs(3);

/// The outcome of a lock request, and the commits that the instance must apply before the transaction reads.
pub(crate) type LockResponse = (LockOutcome, VersionVector);

struct LinkState {
    client: LockClient,
    /// Indexed by storage node id.
    nodes: Vec<Option<LockRequestSender>>,
    /// The sessions that wait for a lock, by transaction number.
    waiters: HashMap<u64, Arc<Oneshot<LockResponse>>>,
    /// The sessions that wait for a listing, by request id.
    listings: HashMap<u64, Arc<Oneshot<Vec<ListedTxn>>>>,
    is_closed: bool,
}

/// An instance's lock client with its connections.
pub struct LockServerClient {
    start_transport: Mutex<Option<TransportStarter>>,
    state: Mutex<LinkState>,
}

impl std::fmt::Debug for LockServerClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LockServerClient").finish_non_exhaustive()
    }
}

impl LockServerClient {
    /// Creates a client for this many storage nodes. It calls `start_transport` on first use.
    pub fn new(nodes: usize, start_transport: impl FnOnce(Arc<Self>) + Send + 'static) -> Self {
        LockServerClient {
            start_transport: Mutex::new(Some(Box::new(start_transport))),
            state: Mutex::new(LinkState {
                client: LockClient::new(nodes),
                nodes: (0..nodes).map(|_| None).collect(),
                waiters: HashMap::new(),
                listings: HashMap::new(),
                is_closed: false,
            }),
        }
    }

    /// Starts connecting to the lock servers, unless that has already happened.
    pub fn start(self: &Arc<Self>) {
        if let Some(start) = self.start_transport.lock().take() {
            start(self.clone());
        }
    }

    /// Requests locks for a transaction. The response arrives on the returned channel.
    pub(crate) fn acquire(
        &self,
        txn: LockingTxn,
        targets: Vec<LockTarget>,
        may_wait: bool,
    ) -> Arc<Oneshot<LockResponse>> {
        let response = Arc::new(Oneshot::default());
        self.update(|state| match state.client.acquire(txn, targets, may_wait) {
            Some(outcome) => response.send((outcome, VersionVector::new())),
            None => _ = state.waiters.insert(txn.number, response.clone()),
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
        let response = Arc::new(Oneshot::default());
        let id = self.update(|state| {
            state.client.list().inspect(|id| _ = state.listings.insert(*id, response.clone()))
        })?;
        let listing = response.recv_timeout(LISTING_TIMEOUT);
        self.state.lock().listings.remove(&id);
        listing
    }

    /// Returns the storage node that is this instance's lock server.
    pub fn server(&self) -> Option<StorageId> {
        self.state.lock().client.server()
    }

    /// Returns the number of sessions that wait for a response to a lock request.
    pub(crate) fn waiter_count(&self) -> usize {
        self.state.lock().waiters.len()
    }

    /// Calls the client and performs its actions.
    fn update<T>(&self, call: impl FnOnce(&mut LinkState) -> T) -> T {
        let mut state = self.state.lock();
        let before = state.client.server();
        let result = call(&mut state);
        // The connection may have closed, and the session may have stopped waiting.
        for action in state.client.take_actions() {
            match action {
                LockClientAction::Send(node, request) => {
                    let sender = state.nodes[usize::from(node.0)].as_ref();
                    _ = sender.map(|send| send(request));
                }
                LockClientAction::Resume { txn, outcome, committed } => {
                    _ = state.waiters.remove(&txn).map(|waiter| waiter.send((outcome, committed)));
                }
                LockClientAction::Listing { id, txns } => {
                    _ = state.listings.remove(&id).map(|waiter| waiter.send(txns));
                }
            }
        }
        match state.client.server() {
            server if server == before || state.is_closed => {}
            Some(node) => info!(node = node.0, "this instance now uses a storage node as its lock server"),
            None => warn!("this instance has no lock server; its row locks do not block other instances"),
        }
        result
    }

    /// Call this every [`node_core::locks::client::TICK_MS`].
    pub fn tick(&self) {
        self.update(|state| state.client.tick());
    }

    /// Handles a reply. The first reply on a connection comes with that connection's sender.
    pub fn on_reply(&self, node: StorageId, reply: LockReply, sender: Option<LockRequestSender>) {
        self.update(|state| {
            if sender.is_some() {
                state.nodes[usize::from(node.0)] = sender;
            }
            state.client.on_reply(node, reply);
        });
    }

    /// Handles the end of a connection, or of an attempt to connect.
    pub fn on_disconnected(&self, node: StorageId) {
        self.update(|state| {
            state.nodes[usize::from(node.0)] = None;
            state.client.on_disconnected(node);
        });
    }

    /// Drops all connections, because the transport has stopped.
    pub fn close(&self) {
        self.update(|state| {
            state.is_closed = true;
            state.nodes.fill_with(|| None);
            (0..).take(state.nodes.len()).for_each(|node| state.client.on_disconnected(StorageId(node)));
        });
    }
}

//! An instance's side of the lock protocol (`docs/rfcs/0019-lock-server.md`).
//!
//! The client attaches to the lowest-numbered storage node that responds. The client remembers the locks of
//! each open transaction, so that it can restore them on another lock server. Every request ends: if no lock
//! server responds, the outcome is [`LockOutcome::NoServer`].

use std::collections::BTreeMap;

use super::LockMode;
use super::messages::{ListedTxn, LockOutcome, LockReply, LockRequest, LockTarget, LockingTxn};
use super::ranges::GapLocks;
use crate::ids::{Key, StorageId, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};

/// The interval between ticks, on both clients and servers. A client sends its heartbeats at each tick.
pub const TICK_MS: u64 = 200;
/// A lock server counts as failed after this many ticks without a message.
pub const SERVER_TIMEOUT_TICKS: u32 = 10;
/// The lock server memory that one transaction may use. It is enough for about 100,000 keys.
const TXN_MEMORY_BYTES_MAX: usize = 24 << 20;

/// What the caller must do after a call to the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockClientAction {
    /// Send a message, if the connection to the storage node is open.
    Send(StorageId, LockRequest),
    /// Resume a transaction whose request has ended. Before the transaction reads, the instance must have
    /// applied the commits in `committed`.
    Resume { txn: u64, outcome: LockOutcome, committed: VersionVector },
    /// Deliver the reply to [`LockClient::list`].
    Listing { id: u64, txns: Vec<ListedTxn> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServerHealth {
    /// The first connection attempt has not finished.
    Unknown,
    Responding,
    Failed,
}

#[derive(Clone, Copy, Debug)]
struct ServerLink {
    health: ServerHealth,
    silent_ticks: u32,
}

#[derive(Debug)]
struct ClientRequest {
    id: u64,
    targets: Vec<LockTarget>,
    may_wait: bool,
}

#[derive(Debug, Default)]
struct ClientTxn {
    identity: LockingTxn,
    keys: BTreeMap<Key, LockMode>,
    gaps: GapLocks,
    memory_bytes: usize,
    request: Option<ClientRequest>,
}

impl ClientTxn {
    fn holds(&self, target: &LockTarget) -> bool {
        match target {
            LockTarget::Key { key, mode } => self.keys.get(key).is_some_and(|held| held >= mode),
            LockTarget::Range { start, end, .. } => self.gaps.covers((start, end.as_ref())),
            LockTarget::Gap(_) => false,
        }
    }

    fn record(&mut self, target: LockTarget) {
        self.memory_bytes += target.memory_bytes();
        match target {
            LockTarget::Key { key, mode } => _ = self.keys.insert(key, mode),
            LockTarget::Range { start, end, lock_gap: true } => self.gaps.add((&start, end.as_ref())),
            // No result depends on a record gap, so it is not restored on another server.
            LockTarget::Range { lock_gap: false, .. } | LockTarget::Gap(_) => {}
        }
    }

    fn held_locks(&self) -> Vec<LockTarget> {
        let keys = self.keys.iter().map(|(key, mode)| LockTarget::Key { key: key.clone(), mode: *mode });
        let gaps = self.gaps.iter().map(|(start, end)| LockTarget::Range {
            start: start.clone(),
            end: end.cloned(),
            lock_gap: true,
        });
        keys.chain(gaps).collect()
    }
}

/// The state of one instance's lock client. After each call, perform [`LockClient::take_actions`].
#[derive(Debug)]
pub struct LockClient {
    links: Vec<ServerLink>,
    server: Option<StorageId>,
    /// How many instances were attached to the current or most recent lock server.
    instance_count: u32,
    txns: BTreeMap<u64, ClientTxn>,
    /// Covers the commits of all transactions that have released their locks.
    committed: VersionVector,
    next_id: u64,
    actions: Vec<LockClientAction>,
}

impl LockClient {
    /// Creates a client for a volume with this many storage nodes.
    pub fn new(node_count: usize) -> LockClient {
        LockClient {
            links: vec![ServerLink { health: ServerHealth::Unknown, silent_ticks: 0 }; node_count],
            server: None,
            instance_count: 0,
            txns: BTreeMap::new(),
            committed: VersionVector::new(),
            next_id: 0,
            actions: Vec::new(),
        }
    }

    /// Returns the storage node to which the client is attached.
    pub fn server(&self) -> Option<StorageId> {
        self.server
    }

    /// Returns whether every lock server has failed.
    pub fn has_no_server(&self) -> bool {
        self.links.iter().all(|link| link.health == ServerHealth::Failed)
    }

    /// Returns the actions to perform, in order.
    pub fn take_actions(&mut self) -> Vec<LockClientAction> {
        std::mem::take(&mut self.actions)
    }

    /// Requests locks in the given order. Returns the outcome if it is known at once. Otherwise a
    /// [`LockClientAction::Resume`] follows. A transaction has at most one request at a time.
    pub fn acquire(
        &mut self,
        identity: LockingTxn,
        mut targets: Vec<LockTarget>,
        may_wait: bool,
    ) -> Option<LockOutcome> {
        let txn = self.txns.entry(identity.number).or_default();
        txn.identity = identity;
        targets.retain(|target| !txn.holds(target));
        if targets.is_empty() {
            return Some(LockOutcome::Granted);
        }
        if txn.memory_bytes > TXN_MEMORY_BYTES_MAX {
            return Some(LockOutcome::OverLimit);
        }
        txn.request = Some(ClientRequest { id: 0, targets, may_wait });
        self.send_request(identity.number);
        None
    }

    /// Ends a transaction's wait, for example after a timeout. A [`LockClientAction::Resume`] still follows.
    pub fn stop_waiting(&mut self, txn: u64) {
        if let Some(request) = self.txns.get_mut(&txn).and_then(|txn| txn.request.as_mut()) {
            request.may_wait = false;
            self.send(LockRequest::StopWaiting { txn });
        }
    }

    /// Withdraws a transaction's request. No [`LockClientAction::Resume`] follows.
    pub fn abandon_request(&mut self, txn: u64) {
        self.stop_waiting(txn);
        self.txns.entry(txn).and_modify(|txn| txn.request = None);
    }

    /// Releases one of the transaction's recent locks.
    pub fn release_key(&mut self, txn: u64, key: Key) {
        if let Some(own) = self.txns.get_mut(&txn)
            && let Some(mode) = own.keys.remove(&key)
        {
            own.memory_bytes -= LockTarget::Key { key: key.clone(), mode }.memory_bytes();
            self.send(LockRequest::ReleaseKey { txn, key });
        }
    }

    /// Releases all locks of a transaction. If the transaction has committed, `committed` must cover it.
    pub fn release(&mut self, txn: u64, committed: VersionVector) {
        if self.txns.remove(&txn).is_some() {
            self.committed.join(&committed);
            self.send(LockRequest::Release { txn, committed });
        }
    }

    /// Requests a listing of all instances' locks, and returns the request's id. The reply can be lost.
    pub fn list(&mut self) -> Option<u64> {
        self.next_id += 1;
        self.send(LockRequest::List { id: self.next_id });
        self.server.map(|_| self.next_id)
    }

    /// Handles a message from a storage node's lock server.
    pub fn on_reply(&mut self, node: StorageId, reply: LockReply) {
        self.links[usize::from(node.0)] = ServerLink { health: ServerHealth::Responding, silent_ticks: 0 };
        if self.server != Some(node) {
            return self.select_server();
        }
        match reply {
            LockReply::Heartbeat { instance_count } => self.instance_count = instance_count,
            LockReply::Detached => self.attach(),
            LockReply::Acquired { id, outcome, granted_count, committed } => {
                let is_waiting = |txn: &&ClientTxn| txn.request.as_ref().is_some_and(|own| own.id == id);
                if let Some(txn) = self.txns.values().find(is_waiting).map(|txn| txn.identity.number) {
                    self.finish_request(txn, outcome, granted_count as usize, committed);
                }
            }
            LockReply::Listing { id, txns } => self.actions.push(LockClientAction::Listing { id, txns }),
        }
    }

    /// Handles a closed connection or a failed connection attempt.
    pub fn on_disconnected(&mut self, node: StorageId) {
        self.links[usize::from(node.0)].health = ServerHealth::Failed;
        self.select_server();
    }

    /// Advances the timeouts and sends heartbeats. Call this every [`TICK_MS`].
    pub fn tick(&mut self) {
        for link in &mut self.links {
            link.silent_ticks = link.silent_ticks.saturating_add(1);
            if link.silent_ticks >= SERVER_TIMEOUT_TICKS && !is_injected(InjectedBug::SilentLockServerKept) {
                link.health = ServerHealth::Failed;
            }
        }
        self.select_server();
        for node in (0..).map(StorageId).take(self.links.len()) {
            let heartbeat = LockRequest::Heartbeat { is_attached: self.server == Some(node) };
            self.actions.push(LockClientAction::Send(node, heartbeat));
        }
    }

    fn send(&mut self, request: LockRequest) {
        self.actions.extend(self.server.map(|server| LockClientAction::Send(server, request)));
    }

    /// Sends a transaction's request under a new id, so that replies to earlier attempts are ignored.
    fn send_request(&mut self, number: u64) {
        if self.has_no_server() {
            // Record the locks as held, so that they are requested when a lock server returns.
            return self.finish_request(number, LockOutcome::NoServer, usize::MAX, VersionVector::new());
        }
        let Some(ClientTxn { identity, request: Some(request), .. }) = self.txns.get_mut(&number) else {
            return;
        };
        self.next_id += 1;
        request.id = self.next_id;
        let (txn, targets, may_wait) = (*identity, request.targets.clone(), request.may_wait);
        self.send(LockRequest::Acquire { id: self.next_id, txn, targets, may_wait });
    }

    fn finish_request(
        &mut self,
        number: u64,
        outcome: LockOutcome,
        granted: usize,
        committed: VersionVector,
    ) {
        let Some(txn) = self.txns.get_mut(&number) else { return };
        let Some(request) = txn.request.take() else { return };
        request.targets.into_iter().take(granted).for_each(|target| txn.record(target));
        self.actions.push(LockClientAction::Resume { txn: number, outcome, committed });
    }

    /// Moves to the lowest-numbered server that has not failed. While that server's health is unknown, the
    /// client waits, so that instances do not choose different servers at startup.
    fn select_server(&mut self) {
        let first =
            (0..).map(StorageId).zip(&self.links).find(|(_, link)| link.health != ServerHealth::Failed);
        let selected =
            first.filter(|(_, link)| link.health == ServerHealth::Responding).map(|(node, _)| node);
        if selected != self.server {
            self.send(LockRequest::Heartbeat { is_attached: false });
            self.server = selected;
            self.attach();
        } else if self.has_no_server() {
            self.resend_requests();
        }
    }

    fn attach(&mut self) {
        let restored = self.txns.values().filter(|_| !is_injected(InjectedBug::LocksNotRestored));
        let held = restored.map(|txn| (txn.identity, txn.held_locks())).collect();
        let (instance_count, committed) = (self.instance_count, self.committed.clone());
        self.send(LockRequest::Attach { instance_count, committed, held });
        self.resend_requests();
    }

    fn resend_requests(&mut self) {
        let waiting = self.txns.iter().filter(|(_, txn)| txn.request.is_some());
        for number in waiting.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.send_request(number);
        }
    }
}

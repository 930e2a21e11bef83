//! The lock server: one lock table for the transactions of all instances (`docs/rfcs/0019-lock-server.md`).
//!
//! Every storage node runs a lock server in memory, and each instance *attaches* to one of them. The locks
//! only make transactions wait for each other. The storage nodes' vote still decides every commit, so lost
//! or duplicated locks cause conflicts but no wrong results.
//!
//! Timeouts are counted in ticks instead of elapsed time. A server that was paused therefore does not
//! conclude that all instances have failed.

use std::collections::{BTreeMap, BTreeSet};

use super::messages::{ListedLock, ListedTxn, LockOutcome, LockReply, LockRequest, LockTarget, LockingTxn};
use super::{AcquireResult, LockMode, LockOwner, LockTable};
use crate::ids::{ConnectionId, Incarnation, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};

/// An instance loses its locks after this many ticks without a heartbeat.
pub const DETACH_TICKS: u32 = 15;
/// After a failover, the server grants nothing for at most this many ticks while instances restore their locks.
const GRACE_TICKS: u32 = 5;
/// The memory limit for the locks of all transactions.
const MEMORY_BYTES_MAX: usize = 64 << 20;
/// The maximum number of locked keys in a listing.
const LISTED_KEYS_MAX: usize = 10_000;

/// The instance process at the other end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockPeer {
    pub connection: ConnectionId,
    pub ordinal: u16,
    pub incarnation: Incarnation,
}

/// An instance that has attached to this server.
#[derive(Debug)]
struct Attachment {
    peer: LockPeer,
    /// False once the instance has moved to another server. Its locks then remain until they expire, because
    /// other instances may not have moved yet.
    is_active: bool,
    silent_ticks: u32,
    /// The server grants nothing until this many instances have attached, or `grace_ticks` reaches 0.
    awaited_instances: u32,
    grace_ticks: u32,
    /// The lock owner of each transaction, by the transaction's number.
    owners: BTreeMap<u64, LockOwner>,
}

#[derive(Debug)]
struct PendingRequest {
    id: u64,
    targets: Vec<LockTarget>,
    granted_count: usize,
    may_wait: bool,
}

#[derive(Debug)]
struct ServerTxn {
    peer: LockPeer,
    identity: LockingTxn,
    memory_bytes: usize,
    request: Option<PendingRequest>,
}

/// The state of one lock server. After each call, send the replies from [`LockServer::take_replies`].
#[derive(Debug, Default)]
pub struct LockServer {
    table: LockTable,
    attachments: BTreeMap<ConnectionId, Attachment>,
    txns: BTreeMap<LockOwner, ServerTxn>,
    next_owner: u64,
    /// The transactions whose requests may be able to continue, oldest first.
    runnable: BTreeSet<LockOwner>,
    /// Covers the commits of all transactions that have released their locks.
    committed: VersionVector,
    memory_bytes: usize,
    replies: Vec<(ConnectionId, LockReply)>,
}

impl LockServer {
    /// Handles one request. A request for locks from an instance that is not attached is ignored, because the
    /// instance repeats the request after it attaches.
    pub fn on_request(&mut self, peer: LockPeer, request: LockRequest) {
        let connection = peer.connection;
        match request {
            LockRequest::Heartbeat { is_attached } => self.on_heartbeat(connection, is_attached),
            LockRequest::Attach { instance_count, committed, held } => {
                self.committed.join(&committed);
                self.attach(peer, instance_count, held);
            }
            LockRequest::Acquire { id, txn, targets, may_wait } => {
                if let Some(owner) = self.register(connection, txn) {
                    self.txns.entry(owner).and_modify(|known| known.identity = txn);
                    self.set_request(owner, Some(PendingRequest { id, targets, granted_count: 0, may_wait }));
                    self.runnable.insert(owner);
                }
            }
            LockRequest::StopWaiting { txn } => self.stop_waiting(connection, txn),
            LockRequest::ReleaseKey { txn, key } => {
                if let Some(owner) = self.owner(connection, txn)
                    && let Some(woken) = self.table.release_recent(owner, &key)
                {
                    self.runnable.extend(woken);
                    self.uncharge(owner, LockTarget::Key { key, mode: LockMode::Shared }.memory_bytes());
                }
            }
            LockRequest::Release { txn, committed } => {
                self.committed.join(&committed);
                let attachment = self.attachments.get_mut(&connection);
                if let Some(owner) = attachment.and_then(|attachment| attachment.owners.remove(&txn)) {
                    self.release(owner);
                }
            }
            LockRequest::List { id } => {
                self.replies.push((connection, LockReply::Listing { id, txns: self.list() }));
            }
        }
        self.run_requests();
    }

    /// Advances the timeouts of one connection. Call this every [`super::client::TICK_MS`].
    pub fn tick(&mut self, connection: ConnectionId) {
        let Some(attachment) = self.attachments.get_mut(&connection) else { return };
        attachment.grace_ticks = attachment.grace_ticks.saturating_sub(1);
        attachment.silent_ticks += 1;
        if attachment.silent_ticks >= DETACH_TICKS && !is_injected(InjectedBug::SilentInstanceKeepsLocks) {
            self.detach(connection);
            self.replies.push((connection, LockReply::Detached));
        }
        self.run_requests();
    }

    /// Releases the locks of an instance whose connection has closed.
    pub fn on_disconnected(&mut self, connection: ConnectionId) {
        self.detach(connection);
        self.run_requests();
    }

    /// Returns the replies to send, in order.
    pub fn take_replies(&mut self) -> Vec<(ConnectionId, LockReply)> {
        std::mem::take(&mut self.replies)
    }

    /// Returns whether no transaction holds or requests a lock.
    pub fn is_empty(&self) -> bool {
        self.txns.is_empty() && self.table.is_empty() && self.memory_bytes == 0
    }

    fn on_heartbeat(&mut self, connection: ConnectionId, is_attached: bool) {
        if let Some(attachment) = self.attachments.get_mut(&connection) {
            if is_attached {
                attachment.silent_ticks = 0;
            } else if std::mem::take(&mut attachment.is_active) {
                let owners: Vec<LockOwner> = attachment.owners.values().copied().collect();
                owners.into_iter().for_each(|owner| _ = self.set_request(owner, None));
            }
        }
        self.replies.push((connection, LockReply::Heartbeat { instance_count: self.active_count() }));
    }

    fn active_count(&self) -> u32 {
        self.attachments.values().map(|attachment| u32::from(attachment.is_active)).sum()
    }

    fn attach(&mut self, peer: LockPeer, instance_count: u32, held: Vec<(LockingTxn, Vec<LockTarget>)>) {
        // If no instance uses this server, all remaining locks date from an earlier period and are outdated.
        let is_unused = self.active_count() == 0;
        let outdated =
            self.attachments.values().filter(|old| is_unused || old.peer.incarnation == peer.incarnation);
        for connection in outdated.map(|old| old.peer.connection).collect::<Vec<_>>() {
            self.detach(connection);
        }
        let attachment = Attachment {
            peer,
            is_active: true,
            silent_ticks: 0,
            awaited_instances: instance_count,
            grace_ticks: if is_injected(InjectedBug::NoLockGracePeriod) { 0 } else { GRACE_TICKS },
            owners: BTreeMap::new(),
        };
        self.attachments.insert(peer.connection, attachment);
        for (txn, targets) in held {
            let Some(owner) = self.register(peer.connection, txn) else { continue };
            for target in targets {
                // A lock that another transaction has acquired in the meantime is not restored.
                if self.try_lock(owner, &target).is_some_and(|result| result != AcquireResult::Granted) {
                    self.cancel_wait(owner);
                }
            }
        }
        let instance_count = self.active_count();
        for (connection, attachment) in &mut self.attachments {
            if attachment.awaited_instances <= instance_count {
                attachment.grace_ticks = 0;
            }
            self.replies.push((*connection, LockReply::Heartbeat { instance_count }));
        }
    }

    fn detach(&mut self, connection: ConnectionId) {
        if let Some(attachment) = self.attachments.remove(&connection) {
            attachment.owners.into_values().for_each(|owner| self.release(owner));
        }
    }

    fn owner(&self, connection: ConnectionId, txn: u64) -> Option<LockOwner> {
        self.attachments.get(&connection)?.owners.get(&txn).copied()
    }

    /// Returns the transaction's lock owner, which is created on first use.
    fn register(&mut self, connection: ConnectionId, identity: LockingTxn) -> Option<LockOwner> {
        let Attachment { peer, owners, .. } = self.attachments.get_mut(&connection)?;
        Some(*owners.entry(identity.number).or_insert_with(|| {
            self.next_owner += 1;
            let owner = LockOwner(self.next_owner);
            self.txns.insert(owner, ServerTxn { peer: *peer, identity, memory_bytes: 0, request: None });
            owner
        }))
    }

    fn release(&mut self, owner: LockOwner) {
        self.uncharge(owner, usize::MAX);
        self.txns.remove(&owner);
        self.runnable.extend(self.table.release_all(owner));
    }

    /// Subtracts at most `bytes` from the memory that a transaction uses.
    fn uncharge(&mut self, owner: LockOwner, bytes: usize) {
        if let Some(txn) = self.txns.get_mut(&owner) {
            let bytes = bytes.min(txn.memory_bytes);
            txn.memory_bytes -= bytes;
            self.memory_bytes -= bytes;
        }
    }

    fn cancel_wait(&mut self, owner: LockOwner) {
        self.runnable.extend(self.table.cancel(owner).into_iter().flatten());
    }

    /// Ends the transaction's wait, and replaces its request. Returns the previous request.
    fn set_request(&mut self, owner: LockOwner, request: Option<PendingRequest>) -> Option<PendingRequest> {
        self.cancel_wait(owner);
        std::mem::replace(&mut self.txns.get_mut(&owner)?.request, request)
    }

    fn stop_waiting(&mut self, connection: ConnectionId, txn: u64) {
        let Some(owner) = self.owner(connection, txn) else { return };
        if let Some(request) = self.set_request(owner, None) {
            self.set_request(owner, Some(PendingRequest { may_wait: false, ..request }));
            self.runnable.insert(owner);
        }
    }

    /// Requests one lock from the table. Returns `None` if the server has no memory for the lock.
    fn try_lock(&mut self, owner: LockOwner, target: &LockTarget) -> Option<AcquireResult> {
        let bytes = target.memory_bytes();
        if self.memory_bytes + bytes > MEMORY_BYTES_MAX {
            return None;
        }
        let result = match target {
            LockTarget::Key { key, mode } => self.table.acquire(owner, key, *mode),
            LockTarget::Gap(gap) => {
                self.table.lock_record_gap(owner, gap);
                AcquireResult::Granted
            }
            LockTarget::Range { start, end, lock_gap } => {
                self.table.lock_range(owner, (start, end.as_ref()), *lock_gap)
            }
        };
        if result == AcquireResult::Granted {
            self.txns.get_mut(&owner)?.memory_bytes += bytes;
            self.memory_bytes += bytes;
        }
        Some(result)
    }

    fn run_requests(&mut self) {
        if self.attachments.values().any(|attachment| attachment.is_active && attachment.grace_ticks > 0) {
            return;
        }
        while let Some(owner) = self.runnable.pop_first() {
            if let Some(outcome) = self.continue_request(owner) {
                self.finish_request(owner, outcome);
            }
        }
    }

    /// Acquires the remaining locks of a request. Returns `None` if the request waits, or if there is none.
    fn continue_request(&mut self, owner: LockOwner) -> Option<LockOutcome> {
        loop {
            let request = self.txns.get(&owner)?.request.as_ref()?;
            let Some(target) = request.targets.get(request.granted_count).cloned() else {
                return Some(LockOutcome::Granted);
            };
            let may_wait = request.may_wait;
            match self.try_lock(owner, &target) {
                None => return Some(LockOutcome::OverLimit),
                Some(AcquireResult::Granted) => {
                    self.txns.get_mut(&owner)?.request.as_mut()?.granted_count += 1
                }
                Some(_) if !may_wait => return Some(LockOutcome::Busy),
                Some(AcquireResult::Waiting) => return None,
                Some(AcquireResult::Deadlock) => match self.deadlock_victim(owner) {
                    victim if victim == owner => return Some(LockOutcome::Deadlock),
                    victim => self.finish_request(victim, LockOutcome::Deadlock),
                },
            }
        }
    }

    fn deadlock_victim(&self, requester: LockOwner) -> LockOwner {
        if is_injected(InjectedBug::RequesterIsDeadlockVictim) {
            return requester;
        }
        self.table.deadlock_victim(requester, |owner| self.txns.get(&owner)?.identity.weight)
    }

    fn finish_request(&mut self, owner: LockOwner, outcome: LockOutcome) {
        let Some(PendingRequest { id, granted_count, .. }) = self.set_request(owner, None) else { return };
        let committed = match is_injected(InjectedBug::GrantOmitsCommits) {
            true => VersionVector::new(),
            false => self.committed.clone(),
        };
        let granted_count = u32::try_from(granted_count).unwrap_or(u32::MAX);
        let reply = LockReply::Acquired { id, outcome, granted_count, committed };
        self.replies.extend(self.txns.get(&owner).map(|txn| (txn.peer.connection, reply)));
    }

    fn list(&self) -> Vec<ListedTxn> {
        let mut locks: BTreeMap<LockOwner, Vec<ListedLock>> = BTreeMap::new();
        for (owner, lock) in self.table.list(LISTED_KEYS_MAX) {
            locks.entry(owner).or_default().push(lock);
        }
        let listed = |(owner, txn): (&LockOwner, &ServerTxn)| ListedTxn {
            ordinal: txn.peer.ordinal,
            txn: txn.identity,
            locks: locks.remove(owner).unwrap_or_default(),
        };
        self.txns.iter().map(listed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Key;

    const PEER: LockPeer = LockPeer { connection: ConnectionId(1), ordinal: 0, incarnation: Incarnation(1) };

    fn acquire(server: &mut LockServer, number: u64, targets: Vec<LockTarget>) -> Option<LockOutcome> {
        let txn = LockingTxn { number, ..LockingTxn::default() };
        server.on_request(PEER, LockRequest::Acquire { id: number, txn, targets, may_wait: true });
        server.take_replies().into_iter().find_map(|(_, reply)| match reply {
            LockReply::Acquired { outcome, .. } => Some(outcome),
            _ => None,
        })
    }

    #[test]
    fn locks_beyond_the_memory_limit_are_refused_until_others_are_released() {
        let mut server = LockServer::default();
        let committed = VersionVector::new();
        let attach =
            LockRequest::Attach { instance_count: 0, committed: committed.clone(), held: Vec::new() };
        server.on_request(PEER, attach);
        let large =
            |fill: u8| LockTarget::Key { key: Key::from(vec![fill; 1 << 20]), mode: LockMode::Shared };
        assert_eq!(acquire(&mut server, 1, (0..63).map(large).collect()), Some(LockOutcome::Granted));
        assert_eq!(acquire(&mut server, 2, vec![large(64)]), Some(LockOutcome::OverLimit));
        server.on_request(PEER, LockRequest::Release { txn: 1, committed });
        assert_eq!(acquire(&mut server, 2, vec![large(64)]), Some(LockOutcome::Granted));
        server.on_disconnected(PEER.connection);
        assert!(server.is_empty());
    }
}

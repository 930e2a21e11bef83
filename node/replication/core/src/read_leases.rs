//! Read leases: linearizable reads without a round trip in multi-master mode ([RFC
//! 8](../../../docs/rfcs/0008-read-leases.md)).
//!
//! ```text
//! reader ── ReadIndex ─▶ storage node ── Index, with a lease ─▶ reader; heartbeats renew it
//! writer ── Propose ───▶ storage node ── lease holders, with its vote ─▶ writer
//!        ◀─ Applied, directly or through a storage node ── reader
//! ```
//!
//! While an instance has leases from a read quorum, it reads its applied state locally. In return, a writer
//! acknowledges a commit only when each such reader has applied it, or when a write quorum of nodes that have
//! the transaction report no lease for that reader. The two quorums share a node. Either that node knew of
//! the lease when it accepted the transaction, or the reply that started the lease includes the transaction.
//!
//! Invariants: a lease starts with a reply that includes everything the node has accepted. A reader relies on
//! a lease for less time than the node honors it. A restarted node reports no lease holders until older
//! leases have expired.

use std::collections::{BTreeMap, VecDeque};

use smallvec::SmallVec;

use crate::coordinator::{Millis, NodeSet};
use crate::ids::{Incarnation, StorageId, TxnId, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::invariants::assert_invariant;
use crate::lease::quorum_grant_time;
use crate::quorum::Quorum;
use crate::round_trip::RoundTripEstimator;
use crate::wire::Request;

/// How long a reader relies on a lease, measured from when it sent the request.
pub(crate) const HOLDER_LEASE_MS: Millis = 250;
/// How long a storage node honors a read lease.
const GRANTOR_LEASE_MS: Millis = 400;
/// Readers that delay a commit for longer than this no longer get their leases renewed, and must request new
/// ones.
const REVOKE_AFTER_MS: Millis = 100;
/// Number of recent read index requests whose replies can still grant a lease.
const REQUESTS_MAX: usize = 16;

const _: () = assert!(HOLDER_LEASE_MS < GRANTOR_LEASE_MS, "a reader's lease ends before the storage node's");

// ---- the storage node's side ----

struct ReadLeaseGrant {
    number: u64,
    at: Millis,
    /// Whether renewals of this lease are refused.
    revoked: bool,
}

/// The read leases that a storage node has granted.
pub(crate) struct ReadLeaseGrantor {
    /// Until when a read lease that this node granted before its restart may still be valid.
    unknown_until: Millis,
    next: u64,
    granted: BTreeMap<Incarnation, ReadLeaseGrant>,
}

impl ReadLeaseGrantor {
    pub(crate) fn new(now: Millis) -> ReadLeaseGrantor {
        ReadLeaseGrantor { unknown_until: now + GRANTOR_LEASE_MS, next: 0, granted: BTreeMap::new() }
    }
    /// Ends the restart grace period: the volume was created during this process's lifetime, so no earlier
    /// lease can exist.
    pub(crate) fn on_volume_formed(&mut self) {
        self.unknown_until = 0;
    }
    /// Grants or renews a lease along with a read index reply. Returns the lease number, or 0 for none.
    pub(crate) fn grant(&mut self, to: Incarnation, now: Millis) -> u64 {
        self.expire(now);
        if !self.granted.contains_key(&to) {
            self.next += 1;
            self.granted.insert(to, ReadLeaseGrant { number: self.next, at: now, revoked: false });
        }
        self.renew(to, now)
    }
    /// Renews the instance's lease, if it has one. Returns the lease number, or 0 for none.
    pub(crate) fn renew(&mut self, of: Incarnation, now: Millis) -> u64 {
        self.expire(now);
        let Some(granted) = self.granted.get_mut(&of).filter(|granted| !granted.revoked) else { return 0 };
        granted.at = now;
        granted.number
    }
    /// Releases the instance's lease after it closed its connection or exited. A mere connection failure must
    /// not release it.
    pub(crate) fn release(&mut self, incarnation: Incarnation) {
        self.granted.remove(&incarnation);
    }
    /// Lets the lease of a reader expire because it has delayed commits for too long.
    pub(crate) fn stop_renewing(&mut self, incarnation: Incarnation) {
        if let Some(granted) = self.granted.get_mut(&incarnation) {
            granted.revoked = true;
        }
    }
    /// Returns the lease holders, or `None` while leases from before a restart may still be valid.
    pub(crate) fn holders(&mut self, now: Millis) -> Option<Vec<Incarnation>> {
        self.expire(now);
        (now >= self.unknown_until).then(|| self.granted.keys().copied().collect())
    }
    fn expire(&mut self, now: Millis) {
        self.granted.retain(|_, granted| now.saturating_sub(granted.at) < GRANTOR_LEASE_MS);
    }
}

// ---- the reader's side ----

/// The read leases that an instance holds.
pub(crate) struct HeldReadLeases {
    quorum: Quorum,
    /// The id and first send time of each recent read index request.
    requests: VecDeque<(u64, Millis)>,
    /// Per storage node, the lease number and the send time of the newest message that granted or renewed it.
    granted: Vec<Option<(u64, Millis)>>,
    /// The version vector that the storage nodes reported when they granted the leases. The instance may read
    /// locally only after applying it.
    required: VersionVector,
}

impl HeldReadLeases {
    pub(crate) fn new(quorum: Quorum) -> HeldReadLeases {
        let granted = vec![None; quorum.nodes()];
        HeldReadLeases { quorum, requests: VecDeque::new(), granted, required: VersionVector::new() }
    }
    pub(crate) fn on_request_sent(&mut self, id: u64, now: Millis) {
        if self.requests.back().is_none_or(|(last, _)| *last != id) {
            self.requests.push_back((id, now));
        }
        if self.requests.len() > REQUESTS_MAX {
            self.requests.pop_front();
        }
    }
    /// Handles a read index reply that grants `lease` (0 for none) and reports the vector `required`.
    pub(crate) fn on_read_index_reply(
        &mut self,
        node: StorageId,
        id: u64,
        lease: u64,
        required: &VersionVector,
    ) {
        let request = self.requests.iter().find(|(request, _)| *request == id && lease != 0);
        let Some((_, sent)) = request.copied() else { return };
        let granted = &mut self.granted[usize::from(node.0)];
        let before = granted.filter(|(number, _)| *number == lease).map(|(_, since)| since);
        if before.is_none() {
            // Transactions that the node accepts during the lease are not acknowledged until this instance has them.
            self.required.join(required);
        }
        *granted = Some((lease, before.unwrap_or(0).max(sent)));
    }
    /// Handles the renewal of a lease by a heartbeat that was sent at `sent`.
    pub(crate) fn on_renewed(&mut self, node: StorageId, lease: u64, sent: Millis) {
        match &mut self.granted[usize::from(node.0)] {
            Some((number, since)) if *number == lease => *since = (*since).max(sent),
            _ => {}
        }
    }
    /// Discards a node's lease. Call this before closing the connection, because the node then releases the
    /// lease.
    pub(crate) fn on_connection_lost(&mut self, node: StorageId) {
        self.granted[usize::from(node.0)] = None;
    }
    pub(crate) fn is_granted_by(&self, node: StorageId) -> bool {
        self.granted[usize::from(node.0)].is_some()
    }
    /// Returns until when local reads are linearizable, or 0 if they are not.
    pub(crate) fn valid_until(&self, applied: &VersionVector) -> Millis {
        let newest = self.granted.iter().flatten().map(|(_, since)| *since);
        let since = quorum_grant_time(self.quorum, newest).filter(|_| applied.covers(&self.required));
        since.map_or(0, |since| since + HOLDER_LEASE_MS)
    }
}

// ---- the writer's side ----

/// The read lease holders for one transaction, as reported by the storage nodes that have received it.
#[derive(Clone, Default)]
struct LeaseHolderReports {
    by: NodeSet,
    /// Each lease holder, with the nodes that granted its leases.
    leased: SmallVec<(Incarnation, NodeSet), 4>,
}

impl LeaseHolderReports {
    fn record(&mut self, node: StorageId, readers: &[Incarnation]) {
        self.by.add(node);
        self.leased.iter_mut().for_each(|(_, from)| from.remove(node));
        for reader in readers {
            match self.leased.iter_mut().find(|(incarnation, _)| incarnation == reader) {
                Some((_, from)) => from.add(node),
                None => {
                    let mut from = NodeSet::default();
                    from.add(node);
                    self.leased.push((*reader, from));
                }
            }
        }
    }
}

/// A commit whose acknowledgement waits for read lease holders.
pub(crate) struct UnacknowledgedCommit<C> {
    txn: TxnId,
    reports: LeaseHolderReports,
    client: C,
    since: Millis,
    until: Millis,
}

/// Delays the acknowledgement of commits until they are visible on every instance that holds a read lease.
pub(crate) struct CommitAckQueue<C> {
    own: Incarnation,
    quorum: Quorum,
    /// Lease reports for transactions that are not decided yet.
    reports: BTreeMap<TxnId, LeaseHolderReports>,
    decided: TxnId,
    pub(crate) waiting: Vec<UnacknowledgedCommit<C>>,
    /// The applied position reported by each reader.
    applied: BTreeMap<Incarnation, VersionVector>,
    last_query: Millis,
    /// Measures the time from a decision until the readers have applied it.
    pub(crate) round_trip: RoundTripEstimator,
}

impl<C> CommitAckQueue<C> {
    pub(crate) fn new(own: Incarnation, quorum: Quorum) -> CommitAckQueue<C> {
        CommitAckQueue {
            own,
            quorum,
            reports: BTreeMap::new(),
            decided: TxnId::default(),
            waiting: Vec::new(),
            applied: BTreeMap::new(),
            last_query: 0,
            round_trip: RoundTripEstimator::default(),
        }
    }
    /// Records the read lease holders reported by a storage node that has the transaction. If `earlier` is
    /// set, the report also applies to this writer's earlier transactions in the same epoch.
    pub(crate) fn reports(&mut self, node: StorageId, txn: TxnId, readers: &[Incarnation], earlier: bool) {
        for waiting in &mut self.waiting {
            if waiting.txn == txn || earlier && waiting.txn < txn {
                waiting.reports.record(node, readers);
            }
        }
        if txn > self.decided {
            self.reports.entry(txn).or_default().record(node, readers);
        }
    }
    /// Starts tracking this writer's next committed transaction. `until` is the deadline for acknowledging it
    /// to the client.
    pub(crate) fn on_committed(&mut self, txn: TxnId, client: C, now: Millis, until: Millis) {
        let reports = self.reports.remove(&txn).unwrap_or_default();
        // Reports for earlier transactions can be dropped, because those were aborted.
        self.reports = self.reports.split_off(&txn);
        self.decided = self.decided.max(txn);
        self.waiting.push(UnacknowledgedCommit { txn, reports, client, since: now, until });
    }
    pub(crate) fn applied(&mut self, incarnation: Incarnation, applied: &VersionVector) {
        self.applied.entry(incarnation).or_default().join(applied);
    }
    pub(crate) fn applied_txn(&mut self, incarnation: Incarnation, txn: TxnId) {
        self.applied.entry(incarnation).or_default().advance(txn.writer_slot, txn.position());
    }
    /// Returns whether the instance has reported applying the commit.
    pub(crate) fn has_applied(&self, reader: Incarnation, txn: TxnId) -> bool {
        self.applied.get(&reader).is_some_and(|applied| applied.sees(txn))
    }
    /// Returns whether the instance has not reported applying the oldest waiting commit.
    pub(crate) fn is_lagging(&self, reader: Incarnation) -> bool {
        self.waiting.first().is_some_and(|oldest| !self.has_applied(reader, oldest.txn))
    }
    /// Drops the applied positions of instances that are no longer known.
    pub(crate) fn retain_readers(&mut self, is_known: impl Fn(Incarnation) -> bool) {
        self.applied.retain(|incarnation, _| is_known(*incarnation));
    }
    /// Removes and returns the commits that can be acknowledged.
    pub(crate) fn take_visible(&mut self, now: Millis) -> Vec<(TxnId, C)> {
        let (own, write, applied) = (self.own, self.quorum.write(), &self.applied);
        let visible = self.waiting.extract_if(.., |waiting| {
            let LeaseHolderReports { by, leased } = &waiting.reports;
            let has = |incarnation: &Incarnation| {
                applied.get(incarnation).is_some_and(|applied| applied.sees(waiting.txn))
            };
            let mut others = leased.iter().filter(|(incarnation, _)| *incarnation != own);
            by.len() >= write
                && others.all(|(incarnation, from)| by.difference(*from).len() >= write || has(incarnation))
                || is_injected(InjectedBug::ReadersForgotten)
        });
        let visible: Vec<_> = visible.collect();
        let acknowledge = |waiting: UnacknowledgedCommit<C>| {
            self.assert_visible(&waiting);
            self.round_trip.record(now.saturating_sub(waiting.since));
            (waiting.txn, waiting.client)
        };
        visible.into_iter().map(acknowledge).collect()
    }
    /// Asserts that every instance that may hold leases from a read quorum has applied the commit.
    fn assert_visible(&self, UnacknowledgedCommit { txn, reports, .. }: &UnacknowledgedCommit<C>) {
        // A node that has not reported may have granted a lease to any instance.
        let silent = self.quorum.nodes().saturating_sub(reports.by.len());
        let may_read_locally = |grants: usize| grants + silent >= self.quorum.read();
        let is_behind = |(reader, from): &(Incarnation, NodeSet)| {
            *reader != self.own && may_read_locally(from.len()) && !self.has_applied(*reader, *txn)
        };
        assert_invariant!(
            !may_read_locally(0) && !reports.leased.iter().any(is_behind),
            "a commit is acknowledged only after the holders of read leases have applied it: {txn}"
        );
    }
    /// Returns a query for the current lease holders to broadcast, if a commit has waited much longer than usual.
    /// A query makes every storage node write its log.
    pub(crate) fn next_query(&mut self, now: Millis) -> Option<Request> {
        let oldest = self.waiting.iter().map(|waiting| waiting.since).min()?;
        let txn = self.waiting.iter().map(|waiting| waiting.txn).max()?;
        if now.saturating_sub(oldest.max(self.last_query)) < self.round_trip.timeout() {
            return None;
        }
        self.last_query = now;
        Some(Request::Readers { txn, late: now.saturating_sub(oldest) >= REVOKE_AFTER_MS })
    }
    /// Removes the commits that have timed out and returns their clients.
    pub(crate) fn expire(&mut self, now: Millis) -> Vec<C> {
        let late = self.waiting.extract_if(.., |waiting| waiting.until <= now);
        late.map(|waiting| waiting.client).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{quorum, txn, up_to};
    use crate::quorum::ClusterMode;
    use crate::round_trip::TIMEOUT_MIN_MS;

    const ME: Incarnation = Incarnation(1);
    const READER: Incarnation = Incarnation(2);

    #[test]
    fn lease_is_renewed_by_heartbeats_and_outlasts_the_holders_view() {
        let mut readers = ReadLeaseGrantor::new(0);
        assert_eq!(readers.holders(GRANTOR_LEASE_MS - 1), None, "an earlier run may have granted some");
        assert_eq!(readers.renew(READER, GRANTOR_LEASE_MS), 0, "it has not asked");
        let lease = readers.grant(READER, 1_000);
        assert_eq!(readers.renew(READER, 1_000 + GRANTOR_LEASE_MS - 1), lease);
        assert_eq!(readers.holders(1_000 + 2 * GRANTOR_LEASE_MS - 2), Some(vec![READER]));
        assert_eq!(readers.holders(1_000 + 2 * GRANTOR_LEASE_MS - 1), Some(vec![]));
        let next = readers.grant(READER, 3_000);
        assert_ne!(next, lease, "what was said in between may be missing");
        readers.stop_renewing(READER);
        assert_eq!((readers.renew(READER, 3_001), readers.grant(READER, 3_001)), (0, 0));
        assert_eq!(readers.holders(3_001), Some(vec![READER]), "it may still read");
    }

    #[test]
    fn read_lease_needs_a_quorum_and_its_read_index_applied() {
        let mut leases = HeldReadLeases::new(quorum(3, ClusterMode::MultiMaster));
        leases.on_request_sent(1, 100);
        leases.on_request_sent(1, 600);
        leases.on_read_index_reply(StorageId(0), 1, 5, &up_to(1, 3));
        assert_eq!(leases.valid_until(&up_to(1, 9)), 0, "one node is no quorum");
        leases.on_read_index_reply(StorageId(1), 1, 5, &up_to(1, 4));
        leases.on_read_index_reply(StorageId(2), 1, 0, &up_to(1, 9));
        assert_eq!(leases.valid_until(&up_to(1, 3)), 0);
        assert_eq!(leases.valid_until(&up_to(1, 4)), 100 + HOLDER_LEASE_MS, "the first sending counts");
        leases.on_renewed(StorageId(0), 5, 700);
        leases.on_renewed(StorageId(1), 6, 700);
        assert_eq!(leases.valid_until(&up_to(1, 4)), 100 + HOLDER_LEASE_MS, "that is another lease");
        leases.on_renewed(StorageId(1), 5, 710);
        assert_eq!(leases.valid_until(&up_to(1, 4)), 700 + HOLDER_LEASE_MS);
        leases.on_connection_lost(StorageId(1));
        assert_eq!(leases.valid_until(&up_to(1, 4)), 0);
    }

    #[test]
    fn commit_waits_until_readers_apply_it_or_lose_their_lease() {
        let mut unread = CommitAckQueue::new(ME, quorum(3, ClusterMode::MultiMaster));
        unread.reports(StorageId(0), txn(1, 2), &[ME, READER], false);
        unread.reports(StorageId(1), txn(1, 2), &[ME], false);
        unread.on_committed(txn(1, 2), "client", 10, 1_000);
        assert!(unread.take_visible(10).is_empty(), "one of two nodes has granted a lease");
        unread.reports(StorageId(2), txn(1, 3), &[], false);
        assert!(unread.take_visible(10).is_empty(), "that node need not have this one");
        assert_eq!(unread.next_query(10 + TIMEOUT_MIN_MS - 1), None);
        assert_eq!(
            unread.next_query(10 + TIMEOUT_MIN_MS),
            Some(Request::Readers { txn: txn(1, 2), late: false })
        );
        assert_eq!(
            unread.next_query(10 + REVOKE_AFTER_MS),
            Some(Request::Readers { txn: txn(1, 2), late: true })
        );
        unread.reports(StorageId(2), txn(1, 3), &[], true);
        assert_eq!(unread.take_visible(10), [(txn(1, 2), "client")]);
        unread.on_committed(txn(1, 3), "next", 20, 1_000);
        unread.reports(StorageId(0), txn(1, 3), &[READER], false);
        unread.reports(StorageId(1), txn(1, 3), &[READER], false);
        assert!(unread.take_visible(10).is_empty());
        unread.applied(READER, &up_to(1, 3));
        assert_eq!(unread.take_visible(10), [(txn(1, 3), "next")]);
        unread.on_committed(txn(1, 4), "last", 30, 1_000);
        assert_eq!(unread.expire(999), Vec::<&str>::new());
        assert_eq!(unread.expire(1_000), ["last"]);
    }
}

//! The writer lease, which lets the single-master writer serve reads without contacting storage nodes.
//!
//! Each heartbeat of the writer requests a *lease*. A node that grants one refuses the writer slot to other
//! instances for [`SILENT_MS`]. The writer serves reads for [`LEASE_MS`] after sending a heartbeat for which
//! a read quorum granted a lease. Acquiring the writer slot needs a write quorum, which intersects every read
//! quorum, so no other instance can have committed while the writer serves reads.
//!
//! A node releases the lease early if the writer reports that it has stepped down, or closes its connection
//! (as an exiting process does). In both cases the writer no longer counts on that node. A connection that
//! fails in any other way does not release the lease. A restarted node does not know what it granted, so it
//! refuses the writer slot until any such lease has expired.
//!
//! This is a leader lease (Gray and Cheriton, *Leases*, SOSP 1989). Clocks need not be synchronized; they
//! only have to run at nearly the same rate.

use crate::coordinator::Millis;
use crate::election::{LEASE_MS, SILENT_MS};
use crate::ids::{Epoch, Incarnation, StorageId};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::invariants::assert_invariant;
use crate::quorum::Quorum;

/// The writer's side of the lease: which storage nodes have granted it, and when.
#[derive(Clone, Debug)]
pub(crate) struct WriterLease {
    quorum: Quorum,
    epoch: Epoch,
    /// Per node, the send time of the newest heartbeat that was granted a lease on the current connection.
    granted: Vec<Option<Millis>>,
}

impl WriterLease {
    pub(crate) fn new(quorum: Quorum) -> WriterLease {
        WriterLease { quorum, epoch: Epoch(0), granted: vec![None; quorum.nodes()] }
    }
    /// Starts the lease for a new epoch, and discards the grants from earlier epochs.
    pub(crate) fn begin(&mut self, epoch: Epoch) {
        self.epoch = epoch;
        self.granted.fill(None);
    }
    /// Records a node's grant for the heartbeat of `epoch` that was sent at `sent`.
    pub(crate) fn granted(&mut self, node: StorageId, epoch: Epoch, sent: Millis) {
        if epoch == self.epoch {
            let granted = &mut self.granted[usize::from(node.0)];
            *granted = (*granted).max(Some(sent));
        }
    }
    /// Discards a node's grant. Call this before closing the connection, because the node then releases the
    /// lease.
    pub(crate) fn on_connection_lost(&mut self, node: StorageId) {
        self.granted[usize::from(node.0)] = None;
    }
    pub(crate) fn is_granted_by(&self, node: StorageId) -> bool {
        self.granted[usize::from(node.0)].is_some()
    }
    /// Returns until when reads may be served, or `None` without grants from a read quorum.
    pub(crate) fn valid_until(&self) -> Option<Millis> {
        quorum_grant_time(self.quorum, self.granted.iter().flatten().copied())
            .map(|quorum_grant_time| quorum_grant_time + LEASE_MS)
    }
}

/// Given each storage node's newest lease grant time, returns the latest time such that a read quorum has
/// granted the lease at or after it.
pub(crate) fn quorum_grant_time(quorum: Quorum, newest: impl Iterator<Item = Millis>) -> Option<Millis> {
    let mut newest: Vec<Millis> = newest.collect();
    newest.sort_unstable_by(|a, b| b.cmp(a));
    newest.get(quorum.read() - 1).copied()
}

/// How long a restarted storage node refuses to grant the writer slot. Any lease from before the restart has
/// expired by then, even on a clock that runs 10 % slower.
const RESTART_GRACE_MS: Millis = LEASE_MS + LEASE_MS / 10;

/// A storage node's side of the writer lease.
#[derive(Clone, Debug)]
pub(crate) struct WriterLeaseGrantor {
    /// Until when a lease that this node granted before its restart may still be valid.
    unknown_until: Millis,
    /// The newest epoch of the writer slot that the node has granted or learned of.
    set_newest_epoch: Epoch,
    /// The holder and time of the last grant.
    granted: Option<(Incarnation, Millis)>,
}

impl WriterLeaseGrantor {
    pub(crate) fn new(now: Millis) -> WriterLeaseGrantor {
        WriterLeaseGrantor {
            unknown_until: now + RESTART_GRACE_MS,
            set_newest_epoch: Epoch(0),
            granted: None,
        }
    }
    /// Ends the restart grace period: the volume was created during this process's lifetime, so no earlier
    /// lease can exist.
    pub(crate) fn on_volume_formed(&mut self) {
        self.unknown_until = 0;
    }
    /// Records the writer slot's newest epoch. Call this before replying to the instance that was granted it.
    pub(crate) fn set_newest_epoch(&mut self, epoch: Epoch) {
        self.set_newest_epoch = epoch;
    }
    /// Handles a heartbeat from an instance that holds the writer slot in `epoch` (0 if it does not). Returns
    /// whether a lease is granted.
    pub(crate) fn on_heartbeat(&mut self, incarnation: Incarnation, epoch: Epoch, now: Millis) -> bool {
        let grants = epoch > Epoch(0) && epoch == self.set_newest_epoch;
        if grants {
            self.granted = Some((incarnation, now));
        } else if epoch == Epoch(0) {
            self.release(incarnation);
        }
        grants
    }
    /// Releases the instance's lease after it stepped down, closed its connection or exited. A mere
    /// connection failure must not release it.
    pub(crate) fn release(&mut self, incarnation: Incarnation) {
        self.granted.take_if(|(to, _)| *to == incarnation);
    }
    /// Returns whether the writer may be serving reads under a lease from this node.
    pub(crate) fn is_lease_active(&self, now: Millis) -> bool {
        let kept = |(_, at): (Incarnation, Millis)| now.saturating_sub(at) < Millis::from(SILENT_MS);
        now < self.unknown_until || self.granted.is_some_and(kept)
    }
    /// Returns whether the lease allows this node to grant `epoch` to the requesting process. If so, the
    /// previous holder gets no further leases. Also returns true for an epoch that is not newer than the
    /// current one, because the acceptor handles such requests.
    pub(crate) fn admit_fence(&mut self, incarnation: Incarnation, epoch: Epoch, now: Millis) -> bool {
        let leased = |(to, at): (Incarnation, Millis)| {
            to != incarnation && now.saturating_sub(at) < Millis::from(SILENT_MS)
        };
        let bound = now < self.unknown_until || self.granted.is_some_and(leased);
        if epoch > self.set_newest_epoch && bound && !is_injected(InjectedBug::LeaseForgotten) {
            return false;
        }
        let is_holder = now >= self.unknown_until && self.granted.is_some_and(|(to, _)| to == incarnation);
        assert_invariant!(
            epoch <= self.set_newest_epoch || is_holder || !self.is_lease_active(now),
            "a storage node refuses other writers while its lease lasts: {epoch:?} at {now} ms, {self:?}"
        );
        self.set_newest_epoch = self.set_newest_epoch.max(epoch);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::quorum;
    use crate::quorum::ClusterMode;

    const SILENT: Millis = SILENT_MS as Millis;
    const OLD: Incarnation = Incarnation(1);
    const NEW: Incarnation = Incarnation(2);

    fn new_volume_grantor() -> WriterLeaseGrantor {
        let mut grantor = WriterLeaseGrantor::new(0);
        grantor.on_volume_formed();
        grantor
    }

    #[test]
    fn lease_runs_from_the_heartbeat_granted_by_a_connected_read_quorum() {
        let mut lease = WriterLease::new(quorum(6, ClusterMode::SingleMaster));
        lease.begin(Epoch(3));
        assert_eq!(lease.valid_until(), None, "no node has granted a lease");
        for (node, sent) in [(0, 100), (1, 300), (2, 200)] {
            lease.granted(StorageId(node), Epoch(2), 5_000);
            lease.granted(StorageId(node), Epoch(3), sent);
        }
        assert_eq!(lease.valid_until(), Some(100 + LEASE_MS));
        lease.granted(StorageId(3), Epoch(3), 250);
        lease.granted(StorageId(3), Epoch(3), 150);
        assert_eq!(lease.valid_until(), Some(200 + LEASE_MS));
        lease.on_connection_lost(StorageId(1));
        assert_eq!(lease.valid_until(), Some(100 + LEASE_MS));
        lease.on_connection_lost(StorageId(2));
        assert_eq!(lease.valid_until(), None);
        lease.granted(StorageId(2), Epoch(3), 400);
        lease.begin(Epoch(4));
        assert_eq!(lease.valid_until(), None);
    }

    #[test]
    fn fence_is_refused_while_the_writer_has_a_lease() {
        let mut grantor = new_volume_grantor();
        assert!(grantor.admit_fence(OLD, Epoch(1), 0));
        assert!(grantor.on_heartbeat(OLD, Epoch(1), 10));
        assert!(!grantor.admit_fence(NEW, Epoch(2), 10 + SILENT - 1));
        assert!(grantor.admit_fence(OLD, Epoch(1), 20), "the holder asks again");
        assert!(grantor.admit_fence(NEW, Epoch(2), 10 + SILENT));
        assert!(!grantor.on_heartbeat(OLD, Epoch(1), 10 + SILENT), "it has been replaced");
        // The acceptor then rejects the fence.
        grantor.set_newest_epoch(Epoch(1));
        assert!(grantor.on_heartbeat(OLD, Epoch(1), 20 + SILENT));
        assert!(!grantor.on_heartbeat(NEW, Epoch(2), 20 + SILENT), "it has not heard of that epoch");
    }

    #[test]
    fn lease_ends_when_the_writer_steps_down_or_disconnects() {
        let ends: [fn(&mut WriterLeaseGrantor); 2] =
            [|grantor| grantor.release(OLD), |grantor| assert!(!grantor.on_heartbeat(OLD, Epoch(0), 20))];
        for end in ends {
            let mut grantor = new_volume_grantor();
            grantor.set_newest_epoch(Epoch(1));
            assert!(grantor.on_heartbeat(OLD, Epoch(1), 10));
            grantor.release(NEW);
            assert!(!grantor.admit_fence(NEW, Epoch(2), 20));
            end(&mut grantor);
            assert!(grantor.admit_fence(NEW, Epoch(2), 20));
        }
    }

    #[test]
    fn restarted_node_honors_leases_it_may_have_granted() {
        let mut grantor = WriterLeaseGrantor::new(1_000);
        grantor.set_newest_epoch(Epoch(1));
        assert!(!grantor.admit_fence(NEW, Epoch(2), 1_000 + RESTART_GRACE_MS - 1));
        assert!(grantor.admit_fence(NEW, Epoch(2), 1_000 + RESTART_GRACE_MS));
    }
}

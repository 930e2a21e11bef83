//! Writer election in single-master mode.
//!
//! Storage nodes report to every instance who holds the writer slot and which instances they hear from. An
//! instance campaigns (acquires the writer slot with the next epoch) when a write quorum no longer hears from
//! the holder. The holder then has no read quorum either, so its lease expires and fencing it loses nothing.
//! The same applies to a holder which reports that no read quorum answers it.
//!
//! Candidates are ranked by promotion tier, then by how far they have applied. Each later rank waits longer,
//! so a campaign normally has no rival. Concurrent campaigns are still safe, because fences and epochs decide
//! between them.
//!
//! A holder that was granted the writer slot but has not activated it within [`ACTIVATION_TIMEOUT_MS`] counts
//! as failed. It counts as failed immediately if rivals have split the storage nodes so that none can get a
//! quorum.

use crate::coordinator::Millis;
use crate::ids::{Epoch, Incarnation, StorageId, TxnId, VersionVector, WriterSlot};
use crate::liveness::{FailureDetector, InstanceHealth};
use crate::quorum::{ClusterMode, Quorum};
use crate::wire::{InstanceInfo, InstanceRole, ReachableQuorum, WriterSlotInfo};

/// The only writer slot in single-master mode.
pub(crate) const SINGLE_MASTER_SLOT: WriterSlot = WriterSlot(0);
/// A writer counts as silent when a storage node has not heard from it for this long.
pub(crate) const SILENT_MS: u32 = 1_500;
/// A writer serves reads only if a read quorum answered a heartbeat sent within this time. It is shorter than
/// [`SILENT_MS`], so the writer stops serving reads before any replica campaigns.
pub(crate) const LEASE_MS: Millis = 1_000;
/// How much longer each candidate waits before campaigning than the one ranked before it.
pub(crate) const RANK_STEP_MS: Millis = 250;
/// How long to wait before campaigning when the writer is still connected but reports that it is a replica.
/// The wait guards against an outdated report from just before that instance became the writer.
pub(crate) const STEP_DOWN_GRACE_MS: Millis = 50;
/// How long a replica waits after a step-down when another instance was named as the successor.
const SUCCESSOR_WAIT_MS: Millis = 2_000;
/// How long the first election of a volume waits for other candidates to appear.
pub(crate) const FIRST_WAIT_MS: Millis = 300;
/// How long an election winner may take from being granted the writer slot to being ready for writes.
pub(crate) const ACTIVATION_TIMEOUT_MS: Millis = 3_000;
/// Replaces `ACTIVATION_TIMEOUT_MS` when storage nodes granted the same epoch to different candidates. It is
/// shorter because each candidate may be waiting for another that has given up.
const CONTESTED_ACTIVATION_TIMEOUT_MS: Millis = 500;

/// In multi-master mode, how long to wait before recovering a live instance's undecided transaction.
pub(crate) const RIVAL_RECOVERY_DELAY_MS: Millis = 40;
/// In single-master mode, how long to wait before recovering an undecided transaction of a live writer. This
/// is longer than the failure detection timeout, so if the writer goes silent, failure detection ends the
/// wait first.
pub(crate) const WRITER_RECOVERY_DELAY_MS: Millis = 5_000;

const _: () = assert!(
    WRITER_RECOVERY_DELAY_MS > SILENT_MS as Millis,
    "failure detection must end the wait for a failed writer"
);
const _: () = assert!(LEASE_MS < SILENT_MS as Millis, "a lease must expire before its holder is replaced");

/// The writer slots and instances last reported by one storage node.
#[derive(Clone, Debug)]
struct TopologyView {
    writer_slots: Vec<WriterSlotInfo>,
    instances: Vec<InstanceInfo>,
}

/// Decides when this instance tries to become the writer.
pub(crate) struct Election {
    incarnation: Incarnation,
    quorum: Quorum,
    views: Vec<Option<TopologyView>>,
    /// The freshest report about each connected instance, by ordinal. Derived from `views`, which rarely change.
    instances: Vec<InstanceInfo>,
    /// For each of `instances`, whether `views` say that it can commit.
    can_commit: Vec<(Incarnation, bool)>,
    vacant_since: Option<(Epoch, Millis)>,
    granted_since: Option<(Epoch, Millis)>,
    defer_until: Millis,
    pub(crate) detector: FailureDetector,
}

/// Why the previous writer lost the writer slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterLossReason {
    /// The writer stepped down in a switchover.
    SteppedDown,
    /// The writer's connections to the storage nodes were closed.
    Disconnected,
    /// The writer was connected but stopped sending heartbeats.
    Silent,
}

impl Election {
    pub(crate) fn new(incarnation: Incarnation, quorum: Quorum) -> Election {
        let views = (0..quorum.nodes()).map(|_| None).collect();
        Election {
            incarnation,
            quorum,
            views,
            instances: Vec::new(),
            can_commit: Vec::new(),
            vacant_since: None,
            granted_since: None,
            defer_until: 0,
            detector: FailureDetector::default(),
        }
    }
    pub(crate) fn update_view(
        &mut self,
        node: StorageId,
        writer_slots: Vec<WriterSlotInfo>,
        instances: Vec<InstanceInfo>,
    ) {
        self.views[usize::from(node.0)] = Some(TopologyView { writer_slots, instances });
        self.merge_views();
    }
    /// Discards the topology that a storage node reported, because it has disconnected.
    pub(crate) fn on_node_down(&mut self, node: StorageId) {
        self.views[usize::from(node.0)] = None;
        self.merge_views();
    }
    fn merge_views(&mut self) {
        let mut found: Vec<&InstanceInfo> = Vec::new();
        for info in self.views.iter().flatten().flat_map(|view| &view.instances).filter(|info| info.connected)
        {
            match found.iter_mut().find(|have| have.incarnation == info.incarnation) {
                Some(have) if info.silent_ms < have.silent_ms => *have = info,
                Some(_) => {}
                None => found.push(info),
            }
        }
        found.sort_by_key(|info| info.ordinal);
        let can_commit = |info: &InstanceInfo| {
            info.quorum == ReachableQuorum::Write
                && info.silent_ms < SILENT_MS
                && self.nodes_without_heartbeats(info.incarnation) < self.quorum.read()
        };
        self.can_commit = found.iter().map(|info| (info.incarnation, can_commit(info))).collect();
        self.instances = found.into_iter().cloned().collect();
    }
    /// Returns the newest holder of the writer slot known to any storage node.
    pub(crate) fn holder(&self, writer_slot: WriterSlot) -> Option<WriterSlotInfo> {
        let writer_slots = self.views.iter().flatten().flat_map(|view| &view.writer_slots);
        let of_writer_slot =
            writer_slots.filter(|info| info.writer_slot == writer_slot && info.epoch > Epoch(0));
        of_writer_slot.max_by_key(|info| (info.epoch, info.active)).copied()
    }
    /// Returns the freshest report about an instance, preferring nodes that it is connected to.
    pub(crate) fn instance(&self, incarnation: Incarnation) -> Option<&InstanceInfo> {
        let all = self.views.iter().flatten().flat_map(|view| &view.instances);
        all.filter(|info| info.incarnation == incarnation)
            .max_by_key(|info| (info.connected, u32::MAX - info.silent_ms))
    }
    /// Returns every instance that is connected to some storage node.
    pub(crate) fn instances(&self) -> &[InstanceInfo] {
        &self.instances
    }
    /// Returns whether a write quorum of storage nodes no longer receives heartbeats from this instance
    /// process. The process then cannot renew a writer lease, because every read quorum overlaps that write
    /// quorum. Replacing it needs a write quorum anyway.
    pub(crate) fn is_unreachable(&self, incarnation: Incarnation) -> bool {
        self.nodes_without_heartbeats(incarnation) >= self.quorum.write()
    }
    /// Updates the failure detector. Returns whether another instance can commit.
    pub(crate) fn observe_instances(&mut self, has_write_quorum: bool, now: Millis) -> bool {
        let own = self.incarnation;
        let mut listed = self.can_commit.clone();
        for (process, can_commit) in &mut listed {
            *can_commit &= has_write_quorum || *process != own;
        }
        self.detector.observe(own, &listed, now);
        listed.iter().any(|(process, can_commit)| *can_commit && *process != own)
    }
    /// Returns whether a process that still sends heartbeats has failed and gets no leases, because it receives
    /// too few replies.
    fn has_lost_read_quorum(&self, incarnation: Incarnation, now: Millis) -> bool {
        self.instance(incarnation).is_some_and(|info| info.quorum == ReachableQuorum::None)
            && self.detector.health(now).of(incarnation) >= InstanceHealth::Failed
    }
    fn nodes_without_heartbeats(&self, incarnation: Incarnation) -> usize {
        let hears = |view: &TopologyView| {
            view.instances
                .iter()
                .any(|info| info.incarnation == incarnation && info.connected && info.silent_ms < SILENT_MS)
        };
        self.views.iter().flatten().filter(|view| !hears(view)).count()
    }
    /// Returns how long to leave an undecided transaction to its writer before recovering it. The delay is
    /// zero if the writer has failed or been replaced.
    ///
    /// Recovering while the writer is still working slows both down: they preempt each other's ballots, and
    /// every round sends the transaction body to every node and back.
    pub(crate) fn recovery_delay(&self, txn: TxnId, rival: Millis) -> Millis {
        let holder = self.holder(txn.writer_slot);
        let alive = holder
            .is_some_and(|holder| holder.epoch == txn.epoch && !self.is_unreachable(holder.incarnation));
        match self.quorum.mode() {
            _ if !alive => 0,
            ClusterMode::SingleMaster => WRITER_RECOVERY_DELAY_MS,
            ClusterMode::MultiMaster => rival,
        }
    }
    /// Returns whether a read quorum of storage nodes reports that this instance process is now a replica.
    fn has_stepped_down(&self, incarnation: Incarnation) -> bool {
        let reads = |view: &TopologyView| {
            view.instances
                .iter()
                .any(|info| info.incarnation == incarnation && info.role == InstanceRole::Reader)
        };
        self.views.iter().flatten().filter(|view| reads(view)).count() >= self.quorum.read()
    }
    /// Returns why an instance process lost the writer slot. It uses the reports of a read quorum, because
    /// individual storage nodes may be out of date.
    pub(crate) fn loss_reason(&self, incarnation: Incarnation) -> WriterLossReason {
        let connected = |view: &TopologyView| {
            view.instances.iter().any(|info| info.incarnation == incarnation && info.connected)
        };
        let without = self.views.iter().flatten().filter(|view| !connected(view)).count();
        if self.has_stepped_down(incarnation) {
            WriterLossReason::SteppedDown
        } else if without >= self.quorum.read() {
            WriterLossReason::Disconnected
        } else {
            WriterLossReason::Silent
        }
    }
    /// Returns how long to wait for another candidate that was granted `epoch` to become the writer. Returns
    /// zero if the storage nodes' grants are split so that no other candidate can reach a write quorum.
    /// Grants to this process do not count, because it has given up that attempt; another candidate may have
    /// given up too.
    fn activation_timeout(&self, writer_slot: WriterSlot, epoch: Epoch) -> Millis {
        let of_writer_slot = |view: &TopologyView| {
            view.writer_slots
                .iter()
                .find(|info| info.writer_slot == writer_slot && info.epoch >= epoch)
                .map(|info| info.incarnation)
        };
        let granted: Vec<Incarnation> = self.views.iter().flatten().filter_map(of_writer_slot).collect();
        let may_open = granted.iter().any(|incarnation| {
            let others = granted.iter().filter(|other| *other != incarnation).count();
            *incarnation != self.incarnation && self.quorum.nodes() - others >= self.quorum.write()
        });
        match granted.iter().any(|incarnation| *incarnation != granted[0]) {
            _ if !may_open => 0,
            true => CONTESTED_ACTIVATION_TIMEOUT_MS,
            false => ACTIVATION_TIMEOUT_MS,
        }
    }
    /// Delays campaigning, because another instance was named to succeed the writer that is stepping down.
    pub(crate) fn defer_to_successor(&mut self, now: Millis) {
        self.defer_until = now + SUCCESSOR_WAIT_MS;
    }
    /// Returns whether the cluster has no writer and this instance may soon try to become the writer.
    pub(crate) fn is_campaign_pending(&self) -> bool {
        self.vacant_since.is_some()
    }
    /// Returns the epoch to request, if this instance should try to become the writer now.
    pub(crate) fn campaign(&mut self, now: Millis) -> Option<Epoch> {
        let views = self.views.iter().flatten().count();
        if views < self.quorum.write() {
            self.vacant_since = None;
            return None;
        }
        let holder = self.holder(SINGLE_MASTER_SLOT);
        let epoch = holder.map_or(Epoch(0), |holder| holder.epoch);
        if self.granted_since.is_none_or(|(of, _)| of != epoch) {
            self.granted_since = Some((epoch, now));
        }
        let timeout = self.activation_timeout(SINGLE_MASTER_SLOT, epoch);
        let opening = self.granted_since.is_some_and(|(_, since)| now.saturating_sub(since) < timeout);
        let stepped_down =
            holder.is_some_and(|holder| holder.active && self.has_stepped_down(holder.incarnation));
        let is_alive = |holder: WriterSlotInfo| {
            (holder.active || opening)
                && (holder.incarnation == self.incarnation
                    || !self.is_unreachable(holder.incarnation)
                        && !self.has_lost_read_quorum(holder.incarnation, now))
        };
        if !stepped_down && holder.is_some_and(is_alive) {
            self.vacant_since = None;
            return None;
        }
        if self.vacant_since.is_none_or(|(of, _)| of != epoch) {
            self.vacant_since = Some((epoch, now));
        }
        if stepped_down && now < self.defer_until {
            return None;
        }
        let waited = self.vacant_since.map_or(0, |(_, since)| now.saturating_sub(since));
        let only_resigned =
            stepped_down && holder.is_some_and(|holder| !self.is_unreachable(holder.incarnation));
        let first = match epoch {
            Epoch(0) if self.is_preferred_writer() => 0,
            Epoch(0) => FIRST_WAIT_MS,
            _ if only_resigned => STEP_DOWN_GRACE_MS,
            _ => 0,
        };
        // Exclude the previous holder from the ranking only if it actually became the writer. Otherwise it is
        // still a candidate.
        let rank = self.rank(holder.filter(|holder| holder.active).map(|holder| holder.incarnation))?;
        (waited >= first + RANK_STEP_MS * rank).then_some(Epoch(epoch.0 + 1))
    }
    /// Returns whether this instance has the best tier and the lowest ordinal. On a volume that has had no writer, no
    /// candidate that appears later can rank before it.
    fn is_preferred_writer(&self) -> bool {
        self.instance(self.incarnation).is_some_and(|me| (me.tier, me.ordinal) == (0, 0))
    }
    /// Returns how many candidates rank before this instance, or `None` if no storage node lists it.
    fn rank(&self, holder: Option<Incarnation>) -> Option<u64> {
        let me = self.instance(self.incarnation)?;
        let order = |info: &InstanceInfo| {
            (info.tier, std::cmp::Reverse(rounded_applied_position(&info.applied)), info.ordinal)
        };
        let mine = order(me);
        let before = self.instances.iter().filter(|info| {
            let other_rank = order(info);
            info.incarnation != self.incarnation
                && Some(info.incarnation) != holder
                && !self.is_unreachable(info.incarnation)
                && other_rank < mine
        });
        Some(before.count() as u64)
    }
}

/// Returns an instance's applied position, rounded down. Reports about other instances are slightly stale, so
/// with exact positions each candidate would consider itself the most advanced.
fn rounded_applied_position(applied: &VersionVector) -> u64 {
    const GRANULARITY: u64 = 16_384;
    let position = applied.get(SINGLE_MASTER_SLOT);
    position.seq.0 / GRANULARITY
}

#[cfg(test)]
mod tests;

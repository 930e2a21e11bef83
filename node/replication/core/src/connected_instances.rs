//! A storage node's registry of connected instances: their roles, their progress, the low-water mark, and
//! when to broadcast the topology.
//!
//! Heartbeats are answered from here so that they never wait for the disk. They also renew the writer lease
//! ([`crate::lease`]) and read leases ([`crate::readers`]).

use std::collections::BTreeMap;

use crate::coordinator::Millis;
use crate::ids::{ConnectionId, Epoch, Incarnation, TxnId, VersionVector, WriterSlot};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::lease::WriterLeaseGrantor;
use crate::read_leases::ReadLeaseGrantor;
use crate::wire::{
    InstanceAddress, InstanceInfo, InstanceRole, PeerIdentity, ReachableQuorum, Reply, WriterSlotInfo,
};

/// How long a disconnected instance stays listed and its snapshots are retained.
pub const DEPARTED_RETENTION_MS: Millis = 10_000;
/// An instance heard from within this time counts as responsive. The value allows for one late heartbeat.
const RESPONSIVE_MS: Millis = 700;
/// Interval between topology broadcasts when only the instances' applied positions have changed. If nothing
/// has changed, `IDLE_REFRESH_MS` applies.
const REFRESH_MS: Millis = 500;
const IDLE_REFRESH_MS: Millis = 2_000;

/// Returns whether a snapshot at or after `low` may still read the version that `replaced_by` overwrote.
pub fn is_version_needed(low: &VersionVector, replaced_by: TxnId) -> bool {
    !low.sees(replaced_by) && !is_injected(InjectedBug::VersionForgotten)
}

/// The state that an instance reports in every heartbeat.
#[derive(Clone, Debug, Default)]
pub struct HeartbeatInfo {
    pub role: InstanceRole,
    /// The instance's epoch if it is the single-master writer, otherwise 0.
    pub epoch: Epoch,
    pub applied: VersionVector,
    pub low: VersionVector,
    pub lag_us: u32,
}

/// The result of processing a heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeartbeatOutcome {
    /// Whether the topology should be broadcast immediately.
    pub should_broadcast: bool,
    /// Number of the lease granted or renewed, or 0 for none.
    pub lease: u64,
}

struct InstanceEntry {
    /// The last reported state. `silent_ms` and `connected` are derived from the other fields on demand.
    info: InstanceInfo,
    low: Option<VersionVector>,
    /// The newest applied position that was relayed to the writers. Heartbeats do not advance it.
    relayed: VersionVector,
    connection: Option<ConnectionId>,
    last_heard: Millis,
}

/// The parts of the topology whose change is broadcast immediately: writer slots, and each instance's role,
/// connection state, whether it has an address, its quorum, and [`crate::wire::Request::InstanceAttributes`].
type TopologyFingerprint =
    (Vec<WriterSlotInfo>, Vec<(Incarnation, InstanceRole, bool, bool, u8, u8, ReachableQuorum)>);

pub struct ConnectedInstances {
    entries: BTreeMap<Incarnation, InstanceEntry>,
    started: Millis,
    departed_ms: Millis,
    low_water_mark: VersionVector,
    /// The writer's lease.
    pub(crate) writer_lease: WriterLeaseGrantor,
    pub(crate) readers: ReadLeaseGrantor,
    last_broadcast: Option<(TopologyFingerprint, Millis)>,
    /// The instances' applied positions at the last broadcast.
    positions: Vec<VersionVector>,
    /// Whether a connected instance was unresponsive at the last topology update.
    pub any_silent: bool,
}

impl ConnectedInstances {
    /// Creates the registry when the node starts. `sole_since` is a time after which no earlier process of
    /// this node can have granted a lease. Disconnected instances are remembered for `departed_ms`.
    pub fn new(sole_since: Millis, now: Millis, departed_ms: Millis) -> ConnectedInstances {
        let (entries, low, writer_lease, readers) = (
            BTreeMap::new(),
            VersionVector::new(),
            WriterLeaseGrantor::new(sole_since),
            ReadLeaseGrantor::new(sole_since),
        );
        ConnectedInstances {
            entries,
            started: now,
            departed_ms,
            low_water_mark: low,
            writer_lease,
            readers,
            last_broadcast: None,
            positions: Vec::new(),
            any_silent: false,
        }
    }
    /// Records that the volume was created during this process's lifetime, so no lease from before a restart
    /// can exist.
    pub fn on_volume_formed(&mut self) {
        self.writer_lease.on_volume_formed();
        self.readers.on_volume_formed();
    }
    /// Records the newest epoch of the single-master writer slot.
    pub fn set_writer_epoch(&mut self, epoch: Epoch) {
        self.writer_lease.set_newest_epoch(epoch);
    }
    /// Grants a read lease to the instance on this connection, to accompany a read index reply. Returns the
    /// lease number, or 0 for none.
    pub(crate) fn grant_read_lease(&mut self, connection: ConnectionId, now: Millis) -> u64 {
        let incarnation = self
            .entries
            .iter()
            .find(|(_, entry)| {
                entry.connection == Some(connection) && entry.info.quorum != ReachableQuorum::None
            })
            .map(|(incarnation, _)| *incarnation);
        incarnation.map_or(0, |incarnation| self.readers.grant(incarnation, now))
    }
    /// Returns the instances that hold a read lease and may not have applied the transaction, or `None` if
    /// the lease holders are not known yet. If `late` is set, those instances' leases are no longer renewed.
    pub(crate) fn lease_holders_missing_txn(
        &mut self,
        txn: TxnId,
        late: bool,
        now: Millis,
    ) -> Option<Vec<Incarnation>> {
        let mut readers = self.readers.holders(now)?;
        readers.retain(|incarnation| {
            self.entries.get(incarnation).is_none_or(|entry| !entry.info.applied.sees(txn))
        });
        if late {
            readers.iter().for_each(|incarnation| self.readers.stop_renewing(*incarnation));
        }
        Some(readers)
    }
    /// Records a reader's applied position. Returns the connections to which the position must be relayed:
    /// those of the writers whose transactions the reader has newly applied.
    pub fn record_applied(
        &mut self,
        incarnation: Incarnation,
        connection: ConnectionId,
        applied: &VersionVector,
    ) -> Vec<ConnectionId> {
        let Some(entry) = self.entry(incarnation, connection) else { return Vec::new() };
        entry.info.applied.join(applied);
        let before = std::mem::replace(&mut entry.relayed, applied.clone());
        let has_advanced = |writer_slot| applied.get(writer_slot) > before.get(writer_slot);
        let writers = self.entries.values().filter(|entry| has_advanced(WriterSlot(entry.info.ordinal)));
        writers.filter_map(|entry| entry.connection).filter(|other| *other != connection).collect()
    }
    /// Returns the instance's current connection.
    pub(crate) fn connection_of(&self, incarnation: Incarnation) -> Option<ConnectionId> {
        self.entries.get(&incarnation)?.connection
    }
    /// Returns the instance's entry if `connection` is its current connection.
    fn entry(&mut self, incarnation: Incarnation, connection: ConnectionId) -> Option<&mut InstanceEntry> {
        self.entries.get_mut(&incarnation).filter(|entry| entry.connection == Some(connection))
    }
    /// Registers a new connection from an instance. Other peers are ignored.
    pub fn on_connected(&mut self, peer: &PeerIdentity, connection: ConnectionId, now: Millis) {
        let PeerIdentity::Instance { name, ordinal, tier, incarnation } = peer else { return };
        // Drop disconnected earlier incarnations of the same instance, which cannot return.
        self.entries.retain(|other, entry| {
            other == incarnation || entry.info.name != *name || entry.connection.is_some()
        });
        let (name, ordinal, tier, incarnation) = (name.clone(), *ordinal, *tier, *incarnation);
        let info = InstanceInfo { name, ordinal, tier, incarnation, ..InstanceInfo::default() };
        let new = InstanceEntry {
            info,
            low: None,
            relayed: VersionVector::new(),
            connection: None,
            last_heard: now,
        };
        let entry = self.entries.entry(incarnation).or_insert(new);
        (entry.last_heard, entry.info.tier) = (now, tier);
        if entry.connection < Some(connection) {
            entry.info.quorum = ReachableQuorum::default();
        }
        // If two connections overlap, the later one wins.
        entry.connection = entry.connection.max(Some(connection));
    }
    /// Returns whether an instance is connected, or recently was.
    pub(crate) fn has_instances(&self) -> bool {
        !self.entries.is_empty()
    }
    /// Records an instance's [`crate::wire::Request::InstanceAttributes`]. Returns false if `connection` is
    /// not its current connection.
    pub fn set_attributes(
        &mut self,
        incarnation: Incarnation,
        connection: ConnectionId,
        tier: u8,
        reads: u8,
    ) -> bool {
        self.entry(incarnation, connection)
            .map(|entry| (entry.info.tier, entry.info.reads) = (tier, reads))
            .is_some()
    }
    /// Records the quorum that an instance reaches. Returns whether that has changed.
    pub fn set_reachable_quorum(
        &mut self,
        incarnation: Incarnation,
        connection: ConnectionId,
        quorum: ReachableQuorum,
    ) -> bool {
        self.entry(incarnation, connection)
            .is_some_and(|entry| std::mem::replace(&mut entry.info.quorum, quorum) != quorum)
    }
    /// Records where an instance accepts connections from the other instances. Returns whether that has changed.
    pub fn set_address(
        &mut self,
        incarnation: Incarnation,
        connection: ConnectionId,
        address: InstanceAddress,
    ) -> bool {
        self.entry(incarnation, connection)
            .is_some_and(|entry| entry.info.address.replace(address) != Some(address))
    }
    /// Returns whether `connection` is the instance's current connection.
    pub fn is_current(&self, incarnation: Incarnation, connection: ConnectionId) -> bool {
        self.entries.get(&incarnation).is_some_and(|entry| entry.connection == Some(connection))
    }
    /// Processes a heartbeat. Heartbeats on a superseded connection are ignored.
    pub fn on_heartbeat(
        &mut self,
        incarnation: Incarnation,
        connection: ConnectionId,
        heartbeat: HeartbeatInfo,
        now: Millis,
    ) -> HeartbeatOutcome {
        let Some(entry) = self.entry(incarnation, connection) else { return HeartbeatOutcome::default() };
        let HeartbeatInfo { role, epoch, applied, low, lag_us } = heartbeat;
        let should_broadcast =
            entry.info.role != role || now.saturating_sub(entry.last_heard) >= RESPONSIVE_MS;
        (entry.info.role, entry.info.applied, entry.info.lag_us) = (role, applied, lag_us);
        (entry.low, entry.last_heard) = (Some(low), now);
        if entry.info.quorum == ReachableQuorum::None {
            // The instance could not use a lease, which would only block the others.
            return HeartbeatOutcome { should_broadcast, lease: 0 };
        }
        let writes = self.writer_lease.on_heartbeat(incarnation, epoch, now);
        HeartbeatOutcome {
            should_broadcast,
            lease: if writes { 1 } else { self.readers.renew(incarnation, now) },
        }
    }
    /// Handles a lost connection. Leases are released only if the instance closed it or exited
    /// (`closed_by_peer`).
    pub fn on_disconnected(
        &mut self,
        incarnation: Incarnation,
        connection: ConnectionId,
        closed_by_peer: bool,
        now: Millis,
    ) {
        let Some(entry) = self.entry(incarnation, connection) else { return };
        (entry.connection, entry.last_heard) = (None, now);
        if closed_by_peer {
            self.writer_lease.release(incarnation);
            self.readers.release(incarnation);
        }
    }
    /// Returns the low-water mark: the oldest snapshot that any instance reads. It never decreases, and never
    /// passes `end`, the position of the newest transaction in this node's change feed.
    pub fn low_water_mark(&mut self, end: &VersionVector, now: Millis) -> &VersionVector {
        let lows = self.entries.values().filter_map(|entry| entry.low.clone());
        // After a restart, give instances time to reconnect before the low-water mark advances past their
        // snapshots.
        let grace_expired = now.saturating_sub(self.started) >= self.departed_ms;
        let low = lows.reduce(|low, other| low.meet(&other)).or_else(|| grace_expired.then(|| end.clone()));
        if let Some(low) = low {
            self.low_water_mark.join(&low.meet(end));
        }
        &self.low_water_mark
    }
    /// Drops long-departed instances, and returns the topology to broadcast if it has changed or a refresh is
    /// due.
    pub fn topology_update(&mut self, writer_slots: &[WriterSlotInfo], now: Millis) -> Option<Reply> {
        let stays = |entry: &InstanceEntry| {
            entry.connection.is_some() || now.saturating_sub(entry.last_heard) < self.departed_ms
        };
        self.entries.retain(|_, entry| stays(entry));
        let infos = self.instance_infos(now);
        let heartbeat = |info: &InstanceInfo| {
            (
                info.incarnation,
                info.role,
                info.connected,
                info.address.is_some(),
                info.tier,
                info.reads,
                info.quorum,
            )
        };
        let key = (writer_slots.to_vec(), infos.iter().map(heartbeat).collect());
        self.any_silent = infos.iter().any(|info| info.connected && info.silent_ms > 0);
        let positions: Vec<VersionVector> = infos.iter().map(|info| info.applied.clone()).collect();
        let refresh = if positions == self.positions { IDLE_REFRESH_MS } else { REFRESH_MS };
        let due = match &self.last_broadcast {
            None => true,
            Some((before, at)) => *before != key || self.any_silent || now.saturating_sub(*at) >= refresh,
        };
        due.then(|| {
            (self.last_broadcast, self.positions) = (Some((key, now)), positions);
            Reply::Topology { writer_slots: writer_slots.to_vec(), instances: infos }
        })
    }
    /// If no instance has reported progress since the last broadcast, returns when [`Self::topology_update`] next has
    /// work to do: when an instance would become unresponsive without another heartbeat, or a refresh is due.
    pub fn unchanged_until(&self) -> Option<Millis> {
        let (_, broadcast_at) = self.last_broadcast.as_ref().filter(|_| !self.any_silent)?;
        let is_unchanged = self.entries.values().all(|entry| entry.connection.is_some())
            && self.entries.values().map(|entry| &entry.info.applied).eq(&self.positions);
        let unresponsive_at = self.entries.values().map(|entry| entry.last_heard + RESPONSIVE_MS).min()?;
        is_unchanged.then_some(unresponsive_at.min(broadcast_at + IDLE_REFRESH_MS))
    }
    /// Returns the instances as they appear in the topology.
    pub fn instance_infos(&self, now: Millis) -> Vec<InstanceInfo> {
        let info = |entry: &InstanceEntry| {
            let (silent, connected) = (now.saturating_sub(entry.last_heard), entry.connection.is_some());
            let responsive = connected && silent < RESPONSIVE_MS;
            let silent_ms = if responsive { 0 } else { u32::try_from(silent).unwrap_or(u32::MAX) };
            InstanceInfo { silent_ms, connected, ..entry.info.clone() }
        };
        self.entries.values().map(info).collect()
    }
    pub fn connections(&self) -> impl Iterator<Item = ConnectionId> + '_ {
        self.entries.values().filter_map(|entry| entry.connection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::up_to;

    const SHOP: Incarnation = Incarnation(7);

    fn peer(incarnation: Incarnation) -> PeerIdentity {
        PeerIdentity::Instance { name: "shop-0".to_owned(), ordinal: 0, tier: 0, incarnation }
    }
    fn reads(low: u64) -> HeartbeatInfo {
        HeartbeatInfo { applied: up_to(0, low), low: up_to(0, low), ..HeartbeatInfo::default() }
    }

    #[test]
    fn low_water_mark_waits_for_departed_instances_and_is_monotonic() {
        let mut instances = ConnectedInstances::new(0, 0, 100);
        assert_eq!(
            *instances.low_water_mark(&up_to(0, 9), 50),
            VersionVector::new(),
            "instances get time to reconnect"
        );
        instances.on_connected(&peer(SHOP), ConnectionId(1), 50);
        instances.on_heartbeat(SHOP, ConnectionId(1), reads(4), 60);
        assert_eq!(*instances.low_water_mark(&up_to(0, 9), 60), up_to(0, 4));
        instances.on_disconnected(SHOP, ConnectionId(1), true, 70);
        instances.topology_update(&[], 169);
        assert_eq!(*instances.low_water_mark(&up_to(0, 9), 169), up_to(0, 4));
        instances.topology_update(&[], 170);
        assert_eq!(*instances.low_water_mark(&up_to(0, 9), 170), up_to(0, 9));
        instances.on_connected(&peer(SHOP), ConnectionId(2), 180);
        instances.on_heartbeat(SHOP, ConnectionId(2), reads(5), 180);
        assert_eq!(*instances.low_water_mark(&up_to(0, 9), 180), up_to(0, 9));
    }

    #[test]
    fn superseded_connection_cannot_update_or_disconnect_an_instance() {
        let mut instances = ConnectedInstances::new(0, 0, 100);
        instances.on_connected(&peer(SHOP), ConnectionId(2), 0);
        instances.on_connected(&peer(SHOP), ConnectionId(1), 1);
        assert_eq!(
            instances.on_heartbeat(SHOP, ConnectionId(1), reads(1), 1 + RESPONSIVE_MS),
            HeartbeatOutcome::default()
        );
        instances.on_disconnected(SHOP, ConnectionId(1), true, 2);
        assert!(instances.is_current(SHOP, ConnectionId(2)));
        assert!(
            instances.on_heartbeat(SHOP, ConnectionId(2), reads(1), 1 + RESPONSIVE_MS).should_broadcast,
            "it has been silent"
        );
    }

    #[test]
    fn applied_position_is_relayed_only_to_the_writers_that_it_concerns() {
        let mut instances = ConnectedInstances::new(0, 0, 100);
        for ordinal in 0..3 {
            let (name, number) = (format!("shop-{ordinal}"), u64::from(ordinal));
            let peer = PeerIdentity::Instance { name, ordinal, tier: 0, incarnation: Incarnation(number) };
            instances.on_connected(&peer, ConnectionId(number), 0);
        }
        let (reader, connection, mut applied) = (Incarnation(2), ConnectionId(2), up_to(0, 4));
        instances.on_heartbeat(reader, connection, reads(4), 0);
        assert_eq!(instances.record_applied(reader, connection, &applied), [ConnectionId(0)]);
        applied.join(&up_to(1, 1));
        applied.join(&up_to(2, 1));
        assert_eq!(instances.record_applied(reader, connection, &applied), [ConnectionId(1)]);
    }

    #[test]
    fn idle_heartbeats_postpone_the_next_update_until_an_instance_would_be_unresponsive() {
        let mut instances = ConnectedInstances::new(0, 0, 100);
        instances.on_connected(&peer(SHOP), ConnectionId(1), 0);
        instances.on_heartbeat(SHOP, ConnectionId(1), reads(3), 0);
        assert!(instances.topology_update(&[], 0).is_some());
        for (now, until) in
            [(500, 500 + RESPONSIVE_MS), (1_000, 1_000 + RESPONSIVE_MS), (1_500, IDLE_REFRESH_MS)]
        {
            instances.on_heartbeat(SHOP, ConnectionId(1), reads(3), now);
            assert_eq!(instances.unchanged_until(), Some(until));
        }
        instances.on_heartbeat(SHOP, ConnectionId(1), reads(4), 1_600);
        assert_eq!(instances.unchanged_until(), None, "the instance has made progress");
        assert!(instances.topology_update(&[], 1_600).is_some());
        assert_eq!(instances.unchanged_until(), Some(1_600 + RESPONSIVE_MS));
        assert!(instances.topology_update(&[], 1_599 + RESPONSIVE_MS).is_none());
        assert!(instances.topology_update(&[], 1_600 + RESPONSIVE_MS).is_some(), "it is silent");
        assert_eq!(instances.unchanged_until(), None);
    }

    #[test]
    fn topology_changes_are_sent_immediately_and_positions_periodically() {
        let mut instances = ConnectedInstances::new(0, 0, 100);
        assert!(instances.topology_update(&[], 0).is_some());
        assert!(instances.topology_update(&[], 10).is_none());
        instances.on_connected(&peer(SHOP), ConnectionId(1), 20);
        assert!(instances.topology_update(&[], 20).is_some());
        instances.on_heartbeat(SHOP, ConnectionId(1), reads(3), 30);
        assert!(instances.topology_update(&[], 40).is_none());
        assert!(instances.topology_update(&[], 30 + RESPONSIVE_MS).is_some(), "it is silent");
        instances.on_heartbeat(SHOP, ConnectionId(1), reads(3), 500);
        assert!(instances.topology_update(&[], 30 + RESPONSIVE_MS + REFRESH_MS).is_some());
    }
}

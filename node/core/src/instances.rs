//! The instances connected to a storage node: who they are, how far they are, the oldest snapshot they read, and when
//! others are told.
//!
//! Heartbeats are answered from here at once, so that they wait for no disk; with them go the writer's lease
//! ([`crate::lease`]) and the readers' ([`crate::readers`]).

use std::collections::BTreeMap;

use crate::coordinator::Millis;
use crate::ids::{ConnectionId, Epoch, RunId, TxnId, Vector};
use crate::lease::Vigil;
use crate::mistakes::{Mistake, made};
use crate::purge;
use crate::readers::Readers;
use crate::wire::{InstanceInfo, Peer, Reply, Role, SeatInfo};

/// How long an instance that left is still shown, and its snapshots kept.
pub const DEPARTED_MS: Millis = 10_000;
/// Below this an instance counts as talking: one heartbeat may come late.
const TALKING_MS: Millis = 700;
/// How often positions are told although nothing else changed, and how often if they have not changed either.
const REFRESH_MS: Millis = 500;
const QUIET_MS: Millis = 2_000;

/// Whether a snapshot may still read what the transaction has replaced, where nobody reads older ones than `low`.
pub fn is_read(low: &Vector, replaced_by: TxnId) -> bool {
    !low.sees(replaced_by) && !made(Mistake::VersionForgotten)
}

/// What an instance says of itself with every heartbeat.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    pub role: Role,
    /// The epoch of the writer's seat, if it holds that; else 0.
    pub epoch: Epoch,
    pub applied: Vector,
    pub low: Vector,
    pub lag_us: u32,
}

/// What a heartbeat leads to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// Others should hear of it at once.
    pub news: bool,
    /// The number of the lease that is granted or prolonged; 0: none.
    pub lease: u64,
}

struct Entry {
    /// As it said last; whether it is silent and connected follows from the rest.
    info: InstanceInfo,
    low: Option<Vector>,
    connection: Option<ConnectionId>,
    heard: Millis,
    /// The wire version of its connection; 0: not told yet.
    version: u8,
}

/// What is told at once when it changes: seats, and who is what, connected, and [`crate::wire::Request::About`] it.
type Known = (Vec<SeatInfo>, Vec<(RunId, Role, bool, u8, u8)>);

pub struct Instances {
    entries: BTreeMap<RunId, Entry>,
    started: Millis,
    departed_ms: Millis,
    low: Vector,
    /// The writer's lease.
    pub(crate) vigil: Vigil,
    pub(crate) readers: Readers,
    told: Option<(Known, Millis)>,
    /// How far they were then.
    positions: Vec<Vector>,
    /// Somebody was connected and did not talk when others were told last.
    pub silence: bool,
}

impl Instances {
    /// At the node's start: no earlier run of it has granted anything since `alone`. Who leaves is remembered for
    /// `departed_ms`.
    pub fn new(alone: Millis, now: Millis, departed_ms: Millis) -> Instances {
        let (entries, low, vigil, readers) =
            (BTreeMap::new(), Vector::new(), Vigil::new(alone), Readers::new(alone));
        Instances {
            entries,
            started: now,
            departed_ms,
            low,
            vigil,
            readers,
            told: None,
            positions: Vec::new(),
            silence: false,
        }
    }
    /// The node's volume has formed in this run.
    pub fn formed(&mut self) {
        self.vigil.formed();
        self.readers.formed();
    }
    /// What this node knows of the writer's seat.
    pub fn writer_epoch(&mut self, epoch: Epoch) {
        self.vigil.newest(epoch);
    }
    /// An instance is told over this connection what this node has accepted: it may read without asking. The number of
    /// its lease; 0: none.
    pub(crate) fn may_read(&mut self, over: ConnectionId, now: Millis) -> u64 {
        let run = self.entries.iter().find(|(_, entry)| entry.connection == Some(over)).map(|(run, _)| *run);
        run.map_or(0, |run| self.readers.grant(run, now))
    }
    /// Who may read without asking and may lack this transaction; `None`: that is not known yet. `late`: they have been
    /// waited for too long, and may no more soon.
    pub(crate) fn readers_without(&mut self, txn: TxnId, late: bool, now: Millis) -> Option<Vec<RunId>> {
        let mut readers = self.readers.all(now)?;
        readers.retain(|run| self.entries.get(run).is_none_or(|entry| !entry.info.applied.sees(txn)));
        if late {
            readers.iter().for_each(|run| self.readers.stop(*run));
        }
        Some(readers)
    }
    /// A reader has applied this. False if it does not say so over its connection.
    pub fn applied(&mut self, run: RunId, over: ConnectionId, applied: &Vector) -> bool {
        let Some(entry) = self.entry(run, over) else { return false };
        entry.info.applied.join(applied);
        true
    }
    /// The instance, if this is its connection.
    fn entry(&mut self, run: RunId, connection: ConnectionId) -> Option<&mut Entry> {
        self.entries.get_mut(&run).filter(|entry| entry.connection == Some(connection))
    }
    /// An instance has connected. Connections of storage nodes are ignored.
    pub fn connected(&mut self, peer: &Peer, connection: ConnectionId, now: Millis) {
        let Peer::Instance { name, ordinal, tier, run } = peer else { return };
        // An older run of the same instance that is gone will not come back.
        self.entries
            .retain(|other, entry| other == run || entry.info.name != *name || entry.connection.is_some());
        let (name, ordinal, tier, run) = (name.clone(), *ordinal, *tier, *run);
        let info = InstanceInfo { name, ordinal, tier, run, ..InstanceInfo::default() };
        let new = Entry { info, low: None, connection: None, heard: now, version: 0 };
        let entry = self.entries.entry(run).or_insert(new);
        (entry.heard, entry.info.tier) = (now, tier);
        // Of two at once the later one is meant.
        entry.connection = entry.connection.max(Some(connection));
    }
    /// The wire version in which an instance talks to this node.
    pub fn set_version(&mut self, run: RunId, version: u8) {
        if let Some(entry) = self.entries.get_mut(&run) {
            entry.version = version;
        }
    }
    /// Whether there are instances, and all of them, including those that just left, can read purged rows. Without any
    /// instance the node cannot tell which release they run.
    pub(crate) fn all_purge(&self) -> bool {
        !self.entries.is_empty() && self.entries.values().all(|entry| entry.version >= purge::WIRE_SINCE)
    }
    /// What an instance says of itself ([`crate::wire::Request::About`]). False if this is not its connection.
    pub fn about(&mut self, run: RunId, over: ConnectionId, tier: u8, reads: u8) -> bool {
        self.entry(run, over).map(|entry| (entry.info.tier, entry.info.reads) = (tier, reads)).is_some()
    }
    /// Whether this is the instance's connection.
    pub fn is_current(&self, run: RunId, connection: ConnectionId) -> bool {
        self.entries.get(&run).is_some_and(|entry| entry.connection == Some(connection))
    }
    /// A heartbeat. One that comes over an older connection says nothing.
    pub fn heard(&mut self, run: RunId, over: ConnectionId, standing: Standing, now: Millis) -> Heard {
        let Some(entry) = self.entry(run, over) else { return Heard::default() };
        let Standing { role, epoch, applied, low, lag_us } = standing;
        let news = entry.info.role != role || now.saturating_sub(entry.heard) >= TALKING_MS;
        (entry.info.role, entry.info.applied, entry.info.lag_us) = (role, applied, lag_us);
        (entry.low, entry.heard) = (Some(low), now);
        let writes = self.vigil.heartbeat(run, epoch, now);
        Heard { news, lease: if writes { 1 } else { self.readers.prolong(run, now) } }
    }
    /// A connection is gone; `ended`: because the instance closed it, or is gone itself.
    pub fn disconnected(&mut self, run: RunId, connection: ConnectionId, ended: bool, now: Millis) {
        let Some(entry) = self.entry(run, connection) else { return };
        (entry.connection, entry.heard) = (None, now);
        if ended {
            self.vigil.ended(run);
            self.readers.ended(run);
        }
    }
    /// The oldest snapshot anybody reads; never moves back. `end`: the end of the decided history.
    pub fn low(&mut self, end: &Vector, now: Millis) -> &Vector {
        let lows = self.entries.values().filter_map(|entry| entry.low.clone());
        // After a restart the instances have a moment to come back.
        let nobody = now.saturating_sub(self.started) >= self.departed_ms;
        let low = lows.reduce(|low, other| low.meet(&other)).or_else(|| nobody.then(|| end.clone()));
        if let Some(low) = low {
            self.low.join(&low.meet(end));
        }
        &self.low
    }
    /// Forgets those that left long ago, and says what every instance is to be told, if that is news or long ago.
    pub fn tell(&mut self, seats: &[SeatInfo], now: Millis) -> Option<Reply> {
        let stays =
            |entry: &Entry| entry.connection.is_some() || now.saturating_sub(entry.heard) < self.departed_ms;
        self.entries.retain(|_, entry| stays(entry));
        let infos = self.infos(now);
        let standing = |info: &InstanceInfo| (info.run, info.role, info.connected, info.tier, info.reads);
        let known = (seats.to_vec(), infos.iter().map(standing).collect());
        self.silence = infos.iter().any(|info| info.connected && info.silent_ms > 0);
        let positions: Vec<Vector> = infos.iter().map(|info| info.applied.clone()).collect();
        let refresh = if positions == self.positions { QUIET_MS } else { REFRESH_MS };
        let due = match &self.told {
            None => true,
            Some((before, at)) => *before != known || self.silence || now.saturating_sub(*at) >= refresh,
        };
        due.then(|| {
            (self.told, self.positions) = (Some((known, now)), positions);
            Reply::Topology { seats: seats.to_vec(), instances: infos }
        })
    }
    /// The instances as told to others.
    pub fn infos(&self, now: Millis) -> Vec<InstanceInfo> {
        let info = |entry: &Entry| {
            let (silent, connected) = (now.saturating_sub(entry.heard), entry.connection.is_some());
            let talking = connected && silent < TALKING_MS;
            let silent_ms = if talking { 0 } else { u32::try_from(silent).unwrap_or(u32::MAX) };
            InstanceInfo { silent_ms, connected, ..entry.info.clone() }
        };
        self.entries.values().map(info).collect()
    }
    pub fn connections(&self) -> impl Iterator<Item = ConnectionId> + '_ {
        self.entries.values().filter_map(|entry| entry.connection)
    }
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::up_to;

    const SHOP: RunId = RunId(7);

    fn peer(run: RunId) -> Peer {
        Peer::Instance { name: "shop-0".to_owned(), ordinal: 0, tier: 0, run }
    }
    fn reads(low: u64) -> Standing {
        Standing { applied: up_to(0, low), low: up_to(0, low), ..Standing::default() }
    }

    #[test]
    fn the_low_water_mark_waits_for_who_has_just_left_and_never_moves_back() {
        let mut instances = Instances::new(0, 0, 100);
        assert_eq!(*instances.low(&up_to(0, 9), 50), Vector::new(), "they have a moment to come");
        instances.connected(&peer(SHOP), ConnectionId(1), 50);
        instances.heard(SHOP, ConnectionId(1), reads(4), 60);
        assert_eq!(*instances.low(&up_to(0, 9), 60), up_to(0, 4));
        instances.disconnected(SHOP, ConnectionId(1), true, 70);
        instances.tell(&[], 169);
        assert_eq!(*instances.low(&up_to(0, 9), 169), up_to(0, 4));
        instances.tell(&[], 170);
        assert_eq!(*instances.low(&up_to(0, 9), 170), up_to(0, 9));
        instances.connected(&peer(SHOP), ConnectionId(2), 180);
        instances.heard(SHOP, ConnectionId(2), reads(5), 180);
        assert_eq!(*instances.low(&up_to(0, 9), 180), up_to(0, 9));
    }

    #[test]
    fn an_older_connection_of_a_run_neither_speaks_for_it_nor_ends_it() {
        let mut instances = Instances::new(0, 0, 100);
        instances.connected(&peer(SHOP), ConnectionId(2), 0);
        instances.connected(&peer(SHOP), ConnectionId(1), 1);
        assert_eq!(instances.heard(SHOP, ConnectionId(1), reads(1), 1 + TALKING_MS), Heard::default());
        instances.disconnected(SHOP, ConnectionId(1), true, 2);
        assert!(instances.is_current(SHOP, ConnectionId(2)));
        assert!(instances.heard(SHOP, ConnectionId(2), reads(1), 1 + TALKING_MS).news, "it has been silent");
    }

    #[test]
    fn others_are_told_of_news_at_once_and_of_positions_now_and_then() {
        let mut instances = Instances::new(0, 0, 100);
        assert!(instances.tell(&[], 0).is_some());
        assert!(instances.tell(&[], 10).is_none());
        instances.connected(&peer(SHOP), ConnectionId(1), 20);
        assert!(instances.tell(&[], 20).is_some());
        instances.heard(SHOP, ConnectionId(1), reads(3), 30);
        assert!(instances.tell(&[], 40).is_none());
        assert!(instances.tell(&[], 30 + TALKING_MS).is_some(), "it is silent");
        instances.heard(SHOP, ConnectionId(1), reads(3), 500);
        assert!(instances.tell(&[], 30 + TALKING_MS + REFRESH_MS).is_some());
    }
}

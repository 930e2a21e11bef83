//! Simulates the lock protocol of `docs/rfcs/0019-lock-server.md`: the production lock clients and lock
//! servers, connected by a network with delays, crashes, pauses and partitions.
//!
//! The main simulation verifies the vote. Here the volume is therefore only a table of row versions, which
//! rejects a commit that is based on an outdated version. Each instance applies the other instances' commits
//! after a delay.

mod sessions;

use std::collections::VecDeque;

use node_core::ids::{ConnectionId, Incarnation, StorageId};
use node_core::injected_bugs::{InjectedBug, inject};
use node_core::locks::client::{LockClient, LockClientAction, TICK_MS};
use node_core::locks::messages::{LockReply, LockRequest};
use node_core::locks::server::{LockPeer, LockServer};

use self::sessions::{Session, SimVolume};
use crate::Random;

const INSTANCES: usize = 3;
const SERVERS: usize = 3;
const SESSIONS_PER_INSTANCE: usize = 2;
/// The simulated time advances in steps of this length.
const STEP_MS: u64 = 5;
const RECONNECT_MS: u64 = 100;
/// Sessions start no new transactions after this time.
const WORKLOAD_END_MS: u64 = 9_000;
/// The run ends at this time, after all faults have ended and all timeouts have expired.
const RUN_END_MS: u64 = 16_000;

/// The faults of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockFaults {
    /// Nothing fails.
    None,
    /// The first lock server crashes and restarts. The instances must move twice without losing a lock.
    Failover,
    /// Servers and instances crash and pause, and partitions make instances use different servers.
    Random,
}

/// What the sessions of one run experienced.
#[derive(Clone, Copy, Debug, Default)]
pub struct LockSimReport {
    pub commits: u64,
    /// Commits that the volume rejected.
    pub conflicts: u64,
    pub deadlocks: u64,
    /// Steps during which two instances were attached to different lock servers.
    pub split_steps: u64,
}

/// An open connection with its messages in flight, each with the time at which it arrives.
struct Connection {
    peer: LockPeer,
    requests: VecDeque<(u64, LockRequest)>,
    replies: VecDeque<(u64, LockReply)>,
    /// Whether the instance has received the first reply, before which it sends nothing.
    is_established: bool,
}

#[derive(Default)]
struct Link {
    connection: Option<Connection>,
    partitioned_until: u64,
}

/// The availability of a server or an instance.
#[derive(Clone, Copy, Default)]
struct Availability {
    down_until: u64,
    paused_until: u64,
    /// Processes tick and reconnect at different times.
    phase_ms: u64,
}

impl Availability {
    fn is_running(self, now: u64) -> bool {
        now >= self.down_until.max(self.paused_until)
    }
    fn is_due(self, now: u64, interval_ms: u64) -> bool {
        (now + self.phase_ms).is_multiple_of(interval_ms)
    }
}

struct SimInstance {
    client: LockClient,
    incarnation: Incarnation,
    availability: Availability,
    links: [Link; SERVERS],
    sessions: Vec<Session>,
}

/// One run of the lock protocol. [`LockSimulation::run`] panics if a property is violated.
pub struct LockSimulation {
    random: Random,
    faults: LockFaults,
    now: u64,
    next_id: u64,
    servers: Vec<(LockServer, Availability)>,
    instances: Vec<SimInstance>,
    volume: SimVolume,
    /// Whether all transactions lock their rows in key order, which excludes deadlocks.
    is_ordered: bool,
    report: LockSimReport,
}

impl LockSimulation {
    pub fn new(seed: u64, faults: LockFaults) -> LockSimulation {
        let mut random = Random::new(seed);
        let mut availability = || Availability {
            phase_ms: random.below(TICK_MS / STEP_MS) * STEP_MS,
            ..Availability::default()
        };
        let servers = (0..SERVERS).map(|_| (LockServer::default(), availability())).collect();
        let instance = |ordinal: usize| SimInstance {
            client: LockClient::new(SERVERS),
            incarnation: Incarnation(ordinal as u64),
            availability: availability(),
            links: Default::default(),
            sessions: (0..SESSIONS_PER_INSTANCE).map(|_| Session::default()).collect(),
        };
        LockSimulation {
            instances: (0..INSTANCES).map(instance).collect(),
            servers,
            is_ordered: random.chance(50),
            random,
            faults,
            now: 0,
            next_id: INSTANCES as u64,
            volume: SimVolume::default(),
            report: LockSimReport::default(),
        }
    }

    /// Runs the simulation to its end, optionally with an injected bug.
    pub fn run(mut self, bug: Option<InjectedBug>) -> LockSimReport {
        let _bug = bug.map(inject);
        while self.now < RUN_END_MS {
            self.inject_faults();
            (0..SERVERS).for_each(|server| self.step_server(server));
            (0..INSTANCES).for_each(|instance| self.step_instance(instance));
            let mut servers: Vec<_> = self.instances.iter().filter_map(|it| it.client.server()).collect();
            servers.dedup();
            self.report.split_steps += u64::from(servers.len() > 1);
            self.now += STEP_MS;
        }
        for instance in self.instances.iter().filter(|it| it.availability.is_running(self.now)) {
            assert!(instance.sessions.iter().all(Session::is_idle), "a transaction never ended");
        }
        for (server, _) in self.servers.iter().filter(|(_, availability)| availability.is_running(self.now)) {
            assert!(server.is_empty(), "a lock outlived its transaction");
        }
        self.report
    }

    fn inject_faults(&mut self) {
        if self.faults == LockFaults::Failover && self.now == 2_000 {
            let restart = self.now + self.random.between(500, 4_000);
            self.crash_server(0, restart);
        }
        if self.faults != LockFaults::Random || self.now > 6_000 || self.random.below(200) != 0 {
            return;
        }
        let until = self.now + self.random.between(50, 4_500);
        // Some pauses never end, so that only a timeout can free the locks.
        let pause_end = if self.random.chance(30) { u64::MAX } else { until };
        // The first server fails most often, because it is normally the one in use.
        let server = self.random.below(SERVERS as u64 + 2).saturating_sub(2) as usize;
        let instance = self.random.below(INSTANCES as u64) as usize;
        match self.random.below(6) {
            0 => self.crash_server(server, until),
            1 => self.servers[server].1.paused_until = pause_end,
            2 => self.crash_instance(instance, until),
            3 => self.instances[instance].availability.paused_until = pause_end,
            4 => self.instances[instance].links[server].partitioned_until = until,
            _ => self.close_connection(instance, server),
        }
    }

    fn crash_server(&mut self, server: usize, restart: u64) {
        self.servers[server].0 = LockServer::default();
        self.servers[server].1.down_until = restart;
        (0..INSTANCES).for_each(|instance| self.close_connection(instance, server));
    }

    fn crash_instance(&mut self, ordinal: usize, restart: u64) {
        (0..SERVERS).for_each(|server| self.close_connection(ordinal, server));
        self.next_id += 1;
        let instance = &mut self.instances[ordinal];
        (instance.client, instance.incarnation) = (LockClient::new(SERVERS), Incarnation(self.next_id));
        instance.sessions.fill_with(Session::default);
        instance.availability.down_until = restart;
    }

    fn close_connection(&mut self, ordinal: usize, server: usize) {
        let instance = &mut self.instances[ordinal];
        if let Some(connection) = instance.links[server].connection.take() {
            self.servers[server].0.on_disconnected(connection.peer.connection);
            instance.client.on_disconnected(StorageId(server as u8));
        }
    }

    fn step_server(&mut self, index: usize) {
        let (server, availability) = &mut self.servers[index];
        if !availability.is_running(self.now) {
            return;
        }
        for link in self.instances.iter_mut().map(|instance| &mut instance.links[index]) {
            let Some(connection) = &mut link.connection else { continue };
            if availability.is_due(self.now, TICK_MS) {
                server.tick(connection.peer.connection);
            }
            let now = self.now;
            while let Some((_, request)) =
                connection.requests.pop_front_if(|(arrival, _)| now >= link.partitioned_until.max(*arrival))
            {
                server.on_request(connection.peer, request);
            }
        }
        for (to, reply) in server.take_replies() {
            let mut connections =
                self.instances.iter_mut().filter_map(|it| it.links[index].connection.as_mut());
            if let Some(connection) = connections.find(|connection| connection.peer.connection == to) {
                connection.replies.push_back((self.now + self.random.below(2 * STEP_MS), reply));
            }
        }
    }

    fn step_instance(&mut self, ordinal: usize) {
        let (now, availability) = (self.now, self.instances[ordinal].availability);
        if !availability.is_running(now) {
            return;
        }
        for server in 0..SERVERS {
            if availability.is_due(now, RECONNECT_MS) {
                self.connect(ordinal, server);
            }
            let SimInstance { client, links, .. } = &mut self.instances[ordinal];
            let Link { connection: Some(connection), partitioned_until } = &mut links[server] else {
                continue;
            };
            while let Some((_, reply)) =
                connection.replies.pop_front_if(|(arrival, _)| now >= (*partitioned_until).max(*arrival))
            {
                connection.is_established = true;
                client.on_reply(StorageId(server as u8), reply);
            }
        }
        if availability.is_due(now, TICK_MS) {
            self.instances[ordinal].client.tick();
        }
        self.perform_actions(ordinal);
        self.volume.apply_commits(ordinal, now);
        (0..SESSIONS_PER_INSTANCE).for_each(|session| self.step_session(ordinal, session));
        self.perform_actions(ordinal);
    }

    fn connect(&mut self, ordinal: usize, server: usize) {
        let instance = &mut self.instances[ordinal];
        let link = &mut instance.links[server];
        if link.connection.is_some() {
            return;
        }
        if self.now < self.servers[server].1.down_until {
            return instance.client.on_disconnected(StorageId(server as u8));
        }
        self.next_id += 1;
        let (connection, incarnation) = (ConnectionId(self.next_id), instance.incarnation);
        link.connection = Some(Connection {
            peer: LockPeer { connection, ordinal: ordinal as u16, incarnation },
            requests: [(self.now, LockRequest::Heartbeat { is_attached: false })].into(),
            replies: VecDeque::new(),
            is_established: false,
        });
    }

    fn perform_actions(&mut self, ordinal: usize) {
        let SimInstance { client, links, sessions, .. } = &mut self.instances[ordinal];
        for action in client.take_actions() {
            match action {
                LockClientAction::Send(server, request) => {
                    let connection = links[usize::from(server.0)].connection.as_mut();
                    if let Some(connection) = connection.filter(|connection| connection.is_established) {
                        connection.requests.push_back((self.now + self.random.below(2 * STEP_MS), request));
                    }
                }
                LockClientAction::Resume { txn, outcome, committed } => {
                    sessions.iter_mut().for_each(|session| session.resume(txn, outcome, &committed));
                }
                LockClientAction::Listing { .. } => {}
            }
        }
    }
}

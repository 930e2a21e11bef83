//! Tells the instance's machine ([`node_core::instance`]) what happens, and does what it says, in order.
//!
//! One turn takes everything that is queued: what storage nodes said, what sessions ask, and the time. The
//! requests it leads to leave in one frame per node at its end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use node_core::coordinator::{Millis, Proposal};
use node_core::ids::{Outcome, RunId, StorageId};
use node_core::instance::{self, Action, Ask, CommitError, Event, Level, Machine};
use node_core::quorum::{Mode, Quorum};
use node_core::wire::{Encoded, FeedItem, Peer, Reply, Request, Vote, Wire, Writer};
use node_sql::faults::ReplicaFault;
use node_sql::forms;
use node_storage::carrier::Sender;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::faults::{Disks, Replica};
use super::follow::{Follower, Following};
use super::gather::Gather;
use super::late::{Held, Late};
use super::links::{EVENTS_MAX, LinkConfig, LinkEvent, keep};
use super::{COMMIT_TIMEOUT, READ_TIMEOUT, Sessions, Told, VolumeCounters, VolumeHandle};
use crate::engine::Engine;
use crate::realism::Wanted;
use crate::role::InstanceConfig;

/// How long a turn may take.
const TURN_MAX: Duration = Duration::from_millis(20);
const BUSY_TURN: Duration = Duration::from_millis(5);
const IDLE_TURN: Duration = Duration::from_millis(250);
/// While commits wait for others.
const GATHERING_TURN: Duration = Duration::from_millis(1);
/// So long the decisions of a single writer wait for something to leave with: nobody but replicas waits for them, and
/// alone they cost the storage nodes as much as a commit.
const DECISIONS_DELAY: Duration = Duration::from_millis(2);

/// The bytes of a connection.
struct Connection {
    generation: u64,
    /// The wire version that both speak.
    version: u8,
    sender: Sender<Request>,
    out: BytesMut,
}

struct Driver {
    name: String,
    /// The promotion tier that storage nodes know.
    tier: u8,
    mode: Mode,
    zone: Option<String>,
    asks: mpsc::UnboundedReceiver<Ask<Sessions>>,
    status: watch::Sender<instance::Status>,
    told: Arc<Told>,
    stop: CancellationToken,
    engine: Arc<Engine>,
    machine: Machine<Sessions>,
    /// By storage node.
    connections: Vec<Option<Connection>>,
    /// Room for what the machine says.
    actions: Vec<Action<Sessions>>,
    replica: Replica,
    late: Late,
    follower: Follower,
    /// Since when decisions wait to be sent, and whether something else does as well.
    decisions_since: Option<Instant>,
    urgent: bool,
}

/// Starts the volume thread, which feeds the engine until its stop token is cancelled.
pub fn start(
    config: &InstanceConfig,
    run: RunId,
    quorum: Quorum,
    engine: Arc<Engine>,
    stop: CancellationToken,
) -> std::io::Result<(Arc<VolumeHandle>, std::thread::JoinHandle<()>)> {
    let (asks_in, asks) = mpsc::unbounded_channel();
    let (status, status_out) = watch::channel(instance::Status::default());
    let told = Arc::new(Told {
        counters: VolumeCounters::default(),
        following: Following::default(),
        started: Instant::now(),
        reads_until: AtomicU64::new(u64::MAX),
        present_until: AtomicU64::new(0),
        tier: AtomicU8::new(config.tier),
        realism: Wanted::default(),
    });
    let handle = VolumeHandle {
        asks: asks_in,
        status: status_out,
        told: told.clone(),
        disks: Disks::default(),
        nodes: config.storage.len(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let milliseconds = |time: Duration| Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX);
    let machine = instance::Config {
        run,
        name: config.name.clone(),
        ordinal: config.ordinal,
        quorum,
        commit_timeout: milliseconds(COMMIT_TIMEOUT),
        read_timeout: milliseconds(READ_TIMEOUT),
    };
    let links = links(config, run, &handle.disks);
    let driver = Driver {
        machine: Machine::new(machine),
        connections: config.storage.iter().map(|_| None).collect(),
        actions: Vec::new(),
        replica: Replica::default(),
        late: Late::default(),
        follower: Follower::default(),
        decisions_since: None,
        urgent: false,
        name: config.name.clone(),
        tier: config.tier,
        mode: config.mode,
        zone: config.zone.clone(),
        asks,
        status,
        told,
        stop,
        engine,
    };
    let thread = std::thread::Builder::new().name("volume".to_owned());
    Ok((Arc::new(handle), thread.spawn(move || runtime.block_on(driver.drive(links)))?))
}

fn peer(config: &InstanceConfig, run: RunId) -> Peer {
    Peer::Instance { name: config.name.clone(), ordinal: config.ordinal, tier: config.tier, run }
}

fn links(config: &InstanceConfig, run: RunId, disks: &Disks) -> Vec<LinkConfig> {
    let peer = peer(config, run);
    let link = |(node, address): (u8, &String)| LinkConfig {
        node: StorageId(node),
        address: address.clone(),
        peer: peer.clone(),
        cluster: config.cluster.clone(),
        disks: disks.clone(),
        certificates: config.certificates.clone(),
    };
    (0..).zip(&config.storage).map(link).collect()
}

impl Driver {
    async fn drive(mut self, configs: Vec<LinkConfig>) {
        let (events_in, mut events) = mpsc::channel(EVENTS_MAX);
        let stop = self.stop.clone();
        let links = tokio_util::task::TaskTracker::new();
        for config in configs {
            links.spawn(keep(config, events_in.clone(), stop.clone()));
        }
        links.close();
        let mut said = VecDeque::new();
        let mut asked = VecDeque::new();
        let mut commits = VecDeque::new();
        let mut gather = Gather::new(self.told.started);
        loop {
            let turn = match self.decisions_since {
                _ if !commits.is_empty() => GATHERING_TURN,
                Some(_) => DECISIONS_DELAY,
                None if self.machine.busy() => BUSY_TURN,
                None => IDLE_TURN,
            };
            let turn = self.until_late().map_or(turn, |late| turn.min(late));
            if said.is_empty() && asked.is_empty() {
                tokio::select! {
                    biased;
                    () = stop.cancelled() => break,
                    event = events.recv() => said.extend(event),
                    ask = self.asks.recv() => asked.extend(ask),
                    () = tokio::time::sleep(turn) => {}
                }
            } else {
                // The links are tasks of this thread as well.
                tokio::task::yield_now().await;
                if stop.is_cancelled() {
                    break;
                }
            }
            // No more than that: what this thread cannot keep up with stays with the storage nodes.
            while said.len() < EVENTS_MAX
                && let Ok(event) = events.try_recv()
            {
                said.push_back(event);
            }
            while let Ok(ask) = self.asks.try_recv() {
                asked.push_back(ask);
            }
            // Heartbeats leave at the end of a turn: with much to do, the rest waits for the next one.
            let end = Instant::now() + TURN_MAX;
            while let Some(event) = said.pop_front() {
                self.link_event(event);
                if Instant::now() >= end {
                    break;
                }
            }
            self.hear_late();
            while let Some(ask) = asked.pop_front() {
                match ask {
                    Ask::Commit(Proposal { bulk: None, .. }, _) => commits.push_back(ask),
                    // Those who came before still leave.
                    Ask::HandOver { .. } => {
                        commits.drain(..).for_each(|commit| self.step(Event::Asked(commit)));
                        self.step(Event::Asked(ask));
                    }
                    ask => self.step(Event::Asked(ask)),
                }
                if Instant::now() >= end {
                    break;
                }
            }
            if gather.leaves(commits.len(), self.machine.proposed(), Instant::now()) {
                commits.drain(..).for_each(|commit| self.step(Event::Asked(commit)));
            }
            self.end_turn();
        }
        for node in (0..).map(StorageId).take(self.connections.len()) {
            self.step(Event::Down(node));
        }
        links.wait().await;
    }

    fn link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Up { node, generation, sender, zone } => {
                let near = self.zone.as_ref() == Some(&zone);
                self.connections[usize::from(node.0)] =
                    Some(Connection { generation, version: sender.version(), sender, out: BytesMut::new() });
                self.perform(Action::Send(node, self.about()));
                self.step(Event::Up { node, near });
            }
            LinkEvent::Down { node, generation, connection } => {
                if self.is_current(node, generation) {
                    self.step(Event::Down(node));
                }
                // Not before: the storage node lets go of its lease then.
                drop(connection);
            }
            LinkEvent::Said { node, generation, replies } => {
                if self.is_current(node, generation) {
                    let at_once = self.late.is_empty() && self.lag().is_zero();
                    for reply in replies {
                        if let Reply::Voted { txn, vote } = &reply {
                            self.follower.voted(node, *txn, *vote == Vote::Accept);
                        }
                        let reply = match at_once {
                            true => Some(reply),
                            false => self.late.hold(node, generation, reply, Instant::now()),
                        };
                        if let Some(reply) = reply {
                            self.step(Event::Said(node, reply));
                        }
                    }
                }
            }
        }
    }

    /// How far this replica is to be behind. Not as the writer, nor where it may be the next, which has to know everything.
    fn lag(&self) -> Duration {
        let lag = self.told.realism.lag();
        if lag.is_zero() {
            return lag;
        }
        let status = self.status.borrow();
        let follows = status.seat.is_none() && !status.taking && status.writer.is_some();
        if follows && self.mode == Mode::SingleMaster { lag } else { Duration::ZERO }
    }

    /// How long until something that was kept back is to be heard.
    fn until_late(&self) -> Option<Duration> {
        if self.late.is_empty() { None } else { self.late.pause(self.lag(), Instant::now()) }
    }

    fn hear_late(&mut self) {
        if self.late.is_empty() {
            return;
        }
        let (lag, now) = (self.lag(), Instant::now());
        while let Some(Held { node, generation, reply, .. }) = self.late.next(lag, now) {
            if self.is_current(node, generation) {
                self.step(Event::Said(node, reply));
            }
        }
    }

    fn is_current(&self, node: StorageId, generation: u64) -> bool {
        let connection = self.connections[usize::from(node.0)].as_ref();
        connection.is_some_and(|connection| connection.generation == generation)
    }

    fn step(&mut self, event: Event<Sessions>) {
        let mut actions = std::mem::take(&mut self.actions);
        self.machine.step(event, self.told.started.elapsed(), &mut actions);
        for action in actions.drain(..) {
            self.perform(action);
        }
        self.actions = actions;
    }

    fn perform(&mut self, action: Action<Sessions>) {
        match action {
            Action::Send(node, request) => {
                let Some(connection) = &mut self.connections[usize::from(node.0)] else { return };
                match request {
                    // A closed connection reports itself.
                    Request::Piece { .. } => drop(connection.sender.send_bulk(&request)),
                    request => {
                        self.urgent = true;
                        request.put(&mut Writer::of_version(&mut connection.out, connection.version));
                    }
                }
            }
            Action::Broadcast(request) => {
                match &request {
                    Request::Propose(txn) => {
                        self.follower.proposed(&self.told.following, txn);
                        self.urgent = true;
                    }
                    Request::Decide { txn, outcome, .. } => {
                        self.follower.decided(&self.told.following, *txn, *outcome == Outcome::Commit);
                        match self.mode {
                            Mode::SingleMaster => {
                                self.decisions_since.get_or_insert_with(Instant::now);
                            }
                            Mode::MultiMaster => self.urgent = true,
                        }
                    }
                    _ => self.urgent = true,
                }
                let mut request = Encoded::new(&request);
                for connection in self.connections.iter_mut().flatten() {
                    connection.out.extend_from_slice(&request.in_version(connection.version));
                }
            }
            Action::Close(node) => {
                if let Some(connection) = self.connections[usize::from(node.0)].take() {
                    connection.sender.close();
                }
            }
            Action::Apply(items) => {
                let catalog = self.engine.catalog_version();
                self.engine.apply(&items);
                self.told.following.arrived(&items);
                if self.engine.catalog_version() != catalog {
                    self.notice_fault(&items);
                }
            }
            Action::Reset(at) => self.engine.reset(&at),
            // The engine keeps what its own snapshots see, and no more.
            Action::LowWater(_) => {}
            Action::Purging => self.engine.begin_purging(),
            Action::ReadsUntil(until) => self.told.reads_until.store(until, Ordering::Release),
            Action::PresentUntil(until) => self.told.present_until.store(until, Ordering::Release),
            Action::Seat(Some(stream)) => self.engine.set_seat(Some(stream.seat)),
            Action::Seat(None) => self.engine.fence(),
            Action::Answer(answer) => self.answer(answer),
            Action::Log(Level::Info, what, details) => info!(details, "{what}"),
            Action::Log(Level::Warn, what, details) => warn!(details, "{what}"),
        }
    }

    /// Who has asked may have given up waiting.
    fn answer(&self, answer: instance::Answer<Sessions>) {
        match answer {
            instance::Answer::Commit(session, result) => {
                let counters = &self.told.counters;
                match result {
                    Ok(_) => counters.committed.fetch_add(1, Ordering::Relaxed),
                    Err(CommitError::Conflict(_)) => counters.conflicts.fetch_add(1, Ordering::Relaxed),
                    Err(_) => 0,
                };
                drop(session.send(result));
            }
            instance::Answer::Present(session, result) => drop(session.send(result)),
            instance::Answer::Rows(session, result) => drop(session.send(result)),
            instance::Answer::HandOver(session) => drop(session.send(())),
        }
    }

    /// An order for replicas may be among what has changed in the catalog.
    fn notice_fault(&mut self, items: &[FeedItem]) {
        let transactions = items.iter().filter_map(|item| match item {
            FeedItem::Commit(txn) => Some(txn),
            FeedItem::Advance { .. } => None,
        });
        let writes = transactions.flat_map(|txn| &txn.writes);
        let fault = writes.filter_map(|write| ReplicaFault::of_row(&write.key, write.value.as_ref())).last();
        let meant = |name: &Option<String>| name.as_ref().is_none_or(|name| *name == self.name);
        if let Some(fault) = fault.filter(|fault| meant(&fault.replica)) {
            warn!(?fault, "ALTER SYSTEM has this replica fail");
            self.replica.fail(fault);
        }
    }

    /// What storage nodes are told beside the greeting. One of the release before learns a new promotion tier when it is
    /// greeted again.
    fn about(&self) -> Request {
        Request::About { tier: self.tier, reads: forms::NEWEST }
    }

    /// Tells every storage node of a promotion tier that has changed.
    fn follow_tier(&mut self) {
        let now = self.told.tier.load(Ordering::Relaxed);
        if std::mem::replace(&mut self.tier, now) != now {
            self.perform(Action::Broadcast(self.about()));
        }
    }

    fn end_turn(&mut self) {
        self.follow_tier();
        let (least, most) = self.told.realism.failover();
        self.machine.pause_failovers(least, most);
        if self.replica.fails() {
            self.step(Event::Deaf);
        }
        let low = self.engine.low();
        self.step(Event::Turn { low: low.clone() });
        self.send_queued();
        self.engine.purge(&low);
        self.told.counters.reproposed.store(self.machine.proposed_again(), Ordering::Relaxed);
        let status = self.machine.status();
        self.status.send_if_modified(|old| {
            let changed = *old != status;
            *old = status;
            changed
        });
    }

    fn send_queued(&mut self) {
        if !self.urgent && self.decisions_since.is_some_and(|since| since.elapsed() < DECISIONS_DELAY) {
            return;
        }
        (self.urgent, self.decisions_since) = (false, None);
        for one in self.connections.iter_mut().flatten().filter(|one| !one.out.is_empty()) {
            let bytes = one.out.split();
            // A closed connection reports itself; what it did not take is sent again to the next one.
            let _ = one.sender.send_encoded(one.version, &bytes);
        }
    }
}

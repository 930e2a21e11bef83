//! An instance: its machine ([`node_core::instance`]), cache and locks, which ship, in a shell that takes time,
//! connections and clients from the world.
//!
//! Its clock is its own: it drifts, and jumps forwards. It works in turns; a paused instance has none.

mod engine;
mod schema;
mod session;
mod workload;

use std::collections::BTreeMap;
use std::time::Duration;

use node_core::cache::FetchId;
use node_core::coordinator::Millis;
use node_core::ids::{Key, Outcome, RecordId, RunId, Seat, StreamId, Vector};
use node_core::instance::{Action, Answer, Ask, Askers, Config, Event as Happening, Machine};
use node_core::membership::Generations;
use node_core::quorum::Quorum;
use node_core::wire::{FeedItem, Membership, Peer, Reply, Request};

use crate::context::Context;
use crate::net::{Address, Body, Event, GENERATIONS, Letter, Link, MS, Micros, Place, run_of};
use crate::storage::id;

use engine::Engine;
use session::Session;

pub(crate) use schema::check_indexes;
pub(crate) use workload::{Workload, list_elements, parent};

/// In so many of a hundred turns the cache is purged.
const PURGE_PERCENT: u64 = 10;
const BUSY_TURN: Micros = 5 * MS;
const IDLE_TURN: Micros = 250 * MS;
/// How long a commit and a read wait: shorter than what ships, so that a run sees them end.
const COMMIT_TIMEOUT_MS: Millis = 4_000;
const READ_TIMEOUT_MS: Millis = 3_000;

/// An instance's own clock.
pub(crate) struct Clock {
    born: Micros,
    /// How many of its microseconds pass in a thousand of the world's.
    rate: u64,
    pub(crate) jumped: Micros,
}

impl Clock {
    fn time(&self, now: Micros) -> Duration {
        Duration::from_micros((now - self.born) * self.rate / 1_000 + self.jumped)
    }
}

/// Those who wait for the machine's answers: sessions by number.
struct Sessions;

impl Askers for Sessions {
    type Commit = usize;
    type Present = usize;
    type Rows = FetchId;
    /// Whether it is for good.
    type HandOver = bool;
}

/// A connection to a storage node, which may not have greeted yet.
struct Connection {
    generation: u64,
    greeted: bool,
    records: BTreeMap<RecordId, Sent>,
}

/// A bulk record on its way.
#[derive(Default)]
struct Sent {
    /// So much the node has said to have.
    held: u64,
    /// So much was sent since it was last asked.
    upto: u64,
}

impl Connection {
    /// The node says something of a bulk record, perhaps.
    fn hear(&mut self, reply: &Reply) {
        match reply {
            Reply::Held { record, upto } => self.records.entry(*record).or_default().held = *upto,
            Reply::Unheld { record, .. } | Reply::Lacks(record) => drop(self.records.remove(record)),
            _ => {}
        }
    }
    /// What can be large travels once: before anything is sent again, the node is asked how much it has.
    fn check(&mut self, request: &Request) {
        let Request::Piece { record, from, bytes, .. } = request else { return };
        let sent = self.records.entry(*record).or_default();
        if bytes.is_empty() {
            return sent.upto = sent.held;
        }
        assert!(
            *from >= sent.upto,
            "{record:?} is sent again from {from} on, after {} bytes of it",
            sent.upto
        );
        sent.upto = from + bytes.len() as u64;
    }
}

/// A read of rows, and the sessions that wait for it.
struct Fetch {
    id: FetchId,
    start: Key,
    waiting: Vec<usize>,
}

/// One run of one instance.
pub(crate) struct Instance {
    pub(crate) index: usize,
    pub(crate) run: u64,
    pub(crate) clock: Clock,
    machine: Machine<Sessions>,
    /// What sessions ask, until the next turn.
    asked: Vec<Ask<Sessions>>,
    fetches: Vec<Fetch>,
    reads_until: Millis,
    present_until: Millis,
    /// What each storage node has told of the disks.
    told: Vec<Generations>,
    connections: Vec<Option<Connection>>,
    generation: u64,
    /// It has given up its seat for good.
    pub(crate) resigned: bool,
    turn_at: Micros,
    pub(crate) paused_until: Micros,
    pub(crate) engine: Engine,
    pub(crate) sessions: Vec<Session>,
    /// How far it has followed the decided history, as the oracle sees it.
    followed: Vector,
    /// Sessions begin nothing new.
    pub(crate) closing: bool,
}

fn tier_of(index: usize) -> u8 {
    (index % 2) as u8
}

impl Instance {
    /// A new run, which begins to connect and opens its clients' sessions.
    pub(crate) fn start(index: usize, run: u64, quorum: Quorum, context: &mut Context) -> Instance {
        let nodes = quorum.nodes();
        let Workload { sessions, cache_bytes, bulk_bytes, .. } = context.oracle.workload;
        let config = Config {
            run: RunId(run),
            name: format!("i-{index}"),
            ordinal: index as u16,
            quorum,
            commit_timeout: COMMIT_TIMEOUT_MS,
            read_timeout: READ_TIMEOUT_MS,
        };
        let pieces = bulk_bytes.map_or(1, |(_, pieces)| pieces);
        let rate = context.random.between(990, 1_010);
        let mut instance = Instance {
            index,
            run,
            clock: Clock { born: context.now, rate, jumped: 5_000 * MS },
            machine: Machine::new(config).with_pieces(pieces),
            asked: Vec::new(),
            fetches: Vec::new(),
            reads_until: Millis::MAX,
            present_until: 0,
            told: vec![Generations::default(); nodes],
            connections: (0..nodes).map(|_| None).collect(),
            generation: run * GENERATIONS,
            resigned: false,
            turn_at: Micros::MAX,
            paused_until: 0,
            engine: Engine::new(quorum.mode(), Seat(index as u16), cache_bytes),
            sessions: (0..sessions).map(Session::new).collect(),
            followed: Vector::new(),
            closing: false,
        };
        let address = instance.address();
        context.starts(address.place);
        for node in 0..nodes {
            let at = context.now + context.random.below(5 * MS);
            context.net.schedule(at, Event::Connect { instance: address, node });
        }
        context.note(|| format!("instance {index} starts as run {run}"));
        for session in 0..sessions {
            let at = context.now + context.random.below(200 * MS);
            context.net.schedule(at, Event::Session { instance: address, session });
        }
        instance.turn_soon(context);
        instance
    }
    pub(crate) fn address(&self) -> Address {
        Address { place: Place::Instance(self.index), run: self.run }
    }
    /// The seat that is held and open for writing.
    pub(crate) fn seat(&self) -> Option<StreamId> {
        self.machine.seat()
    }
    /// It is not scheduled for a while.
    pub(crate) fn pause(&mut self, milliseconds: u64, context: &Context) {
        self.paused_until = self.paused_until.max(context.now + milliseconds * MS);
        context.note(|| format!("instance {} is paused for {milliseconds} ms", self.index));
    }
    /// The connections, by node. One that is being made breaks like any other: its greeting may have come and not
    /// been read.
    pub(crate) fn links(&self) -> Vec<Link> {
        let link = |node: usize| {
            let generation = self.connections[node].as_ref()?.generation;
            Some(Link { instance: self.index, node, generation })
        };
        (0..self.connections.len()).filter_map(link).collect()
    }
    /// In a healed world, and without clients: nothing is under way here.
    pub(crate) fn idle(&self) -> bool {
        !self.machine.busy() && self.asked.is_empty() && self.sessions.iter().all(Session::idle)
    }
    /// What is under way, for a person who looks for what hangs.
    pub(crate) fn describe(&self) -> String {
        let busy: Vec<String> =
            self.sessions.iter().filter(|session| !session.idle()).map(Session::describe).collect();
        format!("instance {} run {} {} sessions {busy:?}", self.index, self.run, self.machine.describe())
    }

    /// Takes a turn now, before anything else happens.
    pub(crate) fn turn_soon(&mut self, context: &mut Context) {
        self.turn_at(context.now + 20, context);
    }
    fn turn_at(&mut self, at: Micros, context: &mut Context) {
        if self.turn_at > at {
            self.turn_at = at;
            context.net.schedule(at, Event::Turn(self.address()));
        }
    }
    /// A turn: what sessions have asked, and the time. What storage nodes say has been dealt with as it came.
    pub(crate) fn turn(&mut self, context: &mut Context) {
        if context.now < self.turn_at {
            return; // an earlier one came in between
        }
        self.turn_at = Micros::MAX;
        for ask in std::mem::take(&mut self.asked) {
            self.step(Happening::Asked(ask), context);
        }
        let low = self.engine.low();
        // Not in every turn, so that some writers find a tombstone where others find nothing.
        if self.engine.cache.may_purge(&low) && context.random.chance(PURGE_PERCENT) {
            self.engine.cache.purge(&low);
        }
        self.step(Happening::Turn { low }, context);
        self.engine.check_locks(&context.oracle.keys);
        assert_eq!(self.machine.applied(), self.engine.applied(), "the machine knows what it has applied");
        let pause = if self.machine.busy() { BUSY_TURN } else { IDLE_TURN };
        self.turn_at(context.now + pause, context);
    }

    // ---- connections ----

    /// Opens a connection, if there is none.
    pub(crate) fn connect(&mut self, node: usize, context: &mut Context) {
        if self.connections[node].as_ref().is_some_and(|connection| connection.greeted) {
            return;
        }
        let again = context.now + context.random.between(100, 400) * MS;
        context.net.schedule(again, Event::Connect { instance: self.address(), node });
        let (here, there) = (Place::Instance(self.index), Place::Node(node));
        let cut = |from, to| context.net.cut_until(from, to, context.now).is_some();
        if cut(here, there) || cut(there, here) {
            return; // a handshake needs both directions
        }
        self.generation += 1;
        let (generation, greeted, records) = (self.generation, false, BTreeMap::new());
        self.connections[node] = Some(Connection { generation, greeted, records });
        let peer = Peer::Instance {
            name: format!("i-{}", self.index),
            ordinal: self.index as u16,
            tier: tier_of(self.index),
            run: RunId(self.run),
        };
        let request = Request::Hello { peer, cluster: "sim".to_owned() };
        self.send_at(node, self.generation, request, context);
    }

    pub(crate) fn hung_up(&mut self, Link { node, generation, .. }: Link, context: &mut Context) {
        match self.connections[node].as_ref().filter(|connection| connection.generation == generation) {
            Some(Connection { greeted: true, .. }) => self.step(Happening::Down(id(node)), context),
            // The next attempt is on its way.
            Some(Connection { greeted: false, .. }) => self.close(node, context),
            None => {}
        }
    }

    fn close(&mut self, node: usize, context: &mut Context) {
        let Some(connection) = self.connections[node].take() else { return };
        let link = Link { instance: self.index, node, generation: connection.generation };
        context.net.closed(link, context.now, &mut context.random);
        if connection.greeted {
            context.net.schedule(context.now + 40 * MS, Event::Connect { instance: self.address(), node });
            self.turn_soon(context);
        }
    }

    pub(crate) fn receive(&mut self, letter: Letter, context: &mut Context) {
        let Place::Node(node) = letter.from.place else { return };
        if run_of(letter.generation) != self.run {
            return;
        }
        let bound = crate::net::ordered(&letter.body);
        let Body::Reply(mut reply) = letter.body else { return };
        let of = self.connections[node].as_mut().filter(|one| one.generation == letter.generation);
        if let (Reply::Index { lease, .. }, None) = (&mut reply, &of) {
            *lease = 0; // on a real connection nothing would come any more
        }
        if let Reply::Welcome { membership, .. } = &reply {
            if let (Membership::Member(_), Some(Connection { greeted: greeted @ false, .. })) =
                (membership, of)
            {
                *greeted = true;
                self.send(node, Request::About { tier: tier_of(self.index), reads: 1 }, context);
                self.step(Happening::Up { node: id(node), near: false }, context);
            }
            return self.turn_soon(context);
        }
        if bound && !of.is_some_and(|connection| connection.greeted) {
            return;
        }
        self.connections[node].iter_mut().for_each(|connection| connection.hear(&reply));
        let uncounted = matches!(reply, Reply::Block(_) | Reply::ReadRefused { .. } | Reply::Index { .. });
        if self.told[node].join(&letter.under) != letter.under && !bound && !uncounted {
            return; // of an older time: on a real connection it had come before
        }
        if self.told[node].join(&letter.under) != self.told[node] {
            self.told[node] = letter.under;
            self.step(Happening::Said(id(node), Reply::Generations(letter.under)), context);
        }
        context.oracle.said(&reply);
        self.step(Happening::Said(id(node), reply), context);
        self.turn_soon(context);
    }

    fn send(&mut self, node: usize, request: Request, context: &mut Context) {
        if let Some(connection) = self.connections[node].as_mut().filter(|connection| connection.greeted) {
            connection.check(&request);
            let generation = connection.generation;
            self.send_at(node, generation, request, context);
        }
    }

    fn send_at(&self, node: usize, generation: u64, request: Request, context: &mut Context) {
        let body = Body::Request(request);
        let (to, under) = (Place::Node(node), Generations::default());
        context.send(Letter { from: self.address(), to, generation, under, body });
    }

    // ---- the machine ----

    /// Asks something in the next turn, which is soon.
    fn ask(&mut self, ask: Ask<Sessions>, context: &mut Context) {
        self.asked.push(ask);
        self.turn_soon(context);
    }
    /// Finishes what is in flight and gives up the seat, for good if it is closing.
    pub(crate) fn resign(&mut self, context: &mut Context) {
        self.ask(Ask::HandOver { for_good: self.closing, asker: self.closing }, context);
    }
    /// Whether reads may be served now.
    fn lease_valid(&self, context: &Context) -> bool {
        self.clock.time(context.now).as_millis() < u128::from(self.reads_until)
    }

    /// Whether what is applied is the present, whatever others write.
    fn has_present(&self, context: &Context) -> bool {
        self.clock.time(context.now).as_millis() < u128::from(self.present_until)
    }

    fn step(&mut self, event: Happening<Sessions>, context: &mut Context) {
        let mut actions = Vec::new();
        self.machine.step(event, self.clock.time(context.now), &mut actions);
        for action in actions {
            self.perform(action, context);
        }
    }

    fn perform(&mut self, action: Action<Sessions>, context: &mut Context) {
        match action {
            Action::Send(node, request) => {
                context.oracle.asked(&request);
                self.send(usize::from(node.0), request, context);
            }
            Action::Broadcast(request) => {
                context.oracle.asked(&request);
                for node in 0..self.connections.len() {
                    self.send(node, request.clone(), context);
                }
            }
            Action::Close(node) => self.close(usize::from(node.0), context),
            Action::Apply(items) => self.apply(&items, context),
            Action::Reset(at) => {
                let wakes = self.engine.reset(&at);
                self.followed.join(&at);
                self.wake_all(wakes, context);
            }
            Action::LowWater(_) => {}
            Action::Purging => self.engine.cache.begin_purging(),
            Action::ReadsUntil(until) => self.reads_until = until,
            Action::PresentUntil(until) => self.present_until = until,
            Action::Seat(Some(_)) => {
                context.oracle.counts.seats += 1;
                self.engine.writer = true;
            }
            Action::Seat(None) => {
                let wakes = self.engine.fence();
                self.wake_all(wakes, context);
            }
            Action::Answer(Answer::Commit(session, result)) => {
                if let Ok(txn) = &result {
                    context.oracle.decided(*txn, Outcome::Commit);
                    context.oracle.acknowledged.advance(txn.seat, txn.position());
                }
                self.commit_over(session, result, context);
            }
            Action::Answer(Answer::Present(session, result)) => {
                self.present_reached(session, result.is_ok(), context);
            }
            Action::Answer(Answer::Rows(fetch, result)) => self.fetched(fetch, result.ok(), context),
            Action::Answer(Answer::HandOver(for_good)) => self.resigned |= for_good,
            Action::Log(_, what, details) => {
                context.note(|| format!("instance {}: {what}: {details}", self.index));
            }
        }
    }

    fn apply(&mut self, items: &[FeedItem], context: &mut Context) {
        context.oracle.follow(&mut self.followed, items);
        let wakes = self.engine.apply(items);
        self.wake_all(wakes, context);
    }
}

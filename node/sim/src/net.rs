//! Time and the network: what happens next, and which messages arrive, when, how often.
//!
//! Protocol messages are *loose*: each may be lost, delayed, overtaken and delivered twice, and one of an older
//! connection may still arrive. A connection that has lost something breaks sooner or later, as on TCP. What the shell
//! needs a connection for (greeting, heartbeats, topology, the feed, pieces of bulk records) is *ordered*, as on TCP: a
//! loss there is a delay, a cut holds it back, and a broken connection drops it. Bulk (the feed, pieces) has an order of
//! its own, and takes time on a slow link. Cuts have a direction: requests may pass while replies do not.

use std::collections::{BTreeMap, BTreeSet};

use node_core::ids::ConnectionId;
use node_core::membership::Generations;
use node_core::wire::{Reply, Request, WIRE_VERSION, Wire};

use crate::Random;
use crate::context::Context;
use crate::faults::Faults;
use crate::storage::Node;

/// Microseconds of the world's own time.
pub(crate) type Micros = u64;

/// A millisecond.
pub(crate) const MS: Micros = 1_000;

/// Somebody with an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// A storage node.
    Node(usize),
    /// An instance.
    Instance(usize),
}

/// One run of somebody: it ends with a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address {
    pub(crate) place: Place,
    pub(crate) run: u64,
}

/// What a message says.
#[derive(Clone, Debug)]
pub(crate) enum Body {
    Request(Request),
    Reply(Reply),
}

impl Body {
    fn bytes(&self) -> Micros {
        let bytes = match self {
            Body::Request(request) => request.in_version(WIRE_VERSION),
            Body::Reply(reply) => reply.in_version(WIRE_VERSION),
        };
        bytes.len() as Micros
    }
}

/// What may be long.
fn is_bulk(body: &Body) -> bool {
    match body {
        Body::Request(request) => matches!(request, Request::Piece { .. }),
        Body::Reply(reply) => {
            matches!(reply, Reply::Subscribed { .. } | Reply::Feed { .. } | Reply::FeedReset { .. })
        }
    }
}

/// Connections of one run of an instance: a reply to an older run is not taken for one to this.
pub(crate) const GENERATIONS: u64 = 1 << 20;

/// Places that a connection can come from.
const PLACES: u64 = 64;

/// A connection as a storage node knows it: the number says where it leads, and grows with its generation.
pub(crate) fn connection_of(from: Place, generation: u64) -> ConnectionId {
    let place = match from {
        Place::Node(index) => 2 * index,
        Place::Instance(index) => 2 * index + 1,
    };
    ConnectionId(generation * PLACES + place as u64)
}

/// Where a connection leads, and its generation.
pub(crate) fn end_of(ConnectionId(number): ConnectionId) -> (Place, u64) {
    let (place, generation) = ((number % PLACES) as usize, number / PLACES);
    (if place.is_multiple_of(2) { Place::Node(place / 2) } else { Place::Instance(place / 2) }, generation)
}

/// The run of the instance that made a connection.
pub(crate) fn run_of(generation: u64) -> u64 {
    generation / GENERATIONS
}

/// A connection of an instance to a storage node.
#[derive(Clone, Copy)]
pub(crate) struct Link {
    pub(crate) instance: usize,
    pub(crate) node: usize,
    pub(crate) generation: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Letter {
    pub(crate) from: Address,
    pub(crate) to: Place,
    /// The connection it belongs to.
    pub(crate) generation: u64,
    /// Of a storage node's reply: the disks' generations under which it was given. On a real connection they are
    /// told once, before the first reply given under them.
    pub(crate) under: Generations,
    pub(crate) body: Body,
}

pub(crate) enum Event {
    /// A message arrives.
    Deliver(Box<Letter>),
    /// A storage node does something that it has planned.
    Node(Address, fn(&mut Node, &mut Context)),
    /// A storage node notices that a connection is gone.
    NodeHungUp { link: Link, ended: bool },
    /// An instance's turn.
    Turn(Address),
    /// An instance connects to a storage node.
    Connect { instance: Address, node: usize },
    /// An instance notices that a connection is gone.
    HungUp(Link),
    /// A session goes on, unless it did so already.
    Session { instance: Address, session: usize },
    /// Something may go wrong.
    Misfortune,
    /// A storage node starts again.
    NodeStart(usize),
    /// A storage node that is too far behind leaves, to come back as a new disk.
    NodeLeaves(Address),
    /// An instance starts.
    InstanceStart(usize),
    /// Somebody who was paused, or waited for the processor, runs again.
    Runs(Place),
}

/// The queue of events, and the links between places.
pub(crate) struct Net {
    /// By the time at which they happen, then in the order in which they were planned.
    queue: BTreeMap<(Micros, u64), Event>,
    next: u64,
    /// Directed links that are cut, and until when.
    cut: BTreeMap<(Place, Place), Micros>,
    /// When the last ordered message of a direction arrives; bulk apart.
    ordered: BTreeMap<(Place, Place, bool), Micros>,
    /// Directed links that carry little: until when, and how long a kilobyte takes.
    slow: BTreeMap<(Place, Place), (Micros, Micros)>,
    /// Heartbeats stand behind bulk.
    pub(crate) one_queue: bool,
    /// Connections that have lost something, and will break for it.
    broken: BTreeSet<u64>,
    pub(crate) faults: Faults,
    /// How many messages were not lost.
    pub(crate) messages: u64,
}

impl Net {
    pub(crate) fn new(faults: Faults) -> Net {
        Net {
            queue: BTreeMap::new(),
            next: 0,
            cut: BTreeMap::new(),
            ordered: BTreeMap::new(),
            slow: BTreeMap::new(),
            one_queue: false,
            broken: BTreeSet::new(),
            faults,
            messages: 0,
        }
    }
    pub(crate) fn schedule(&mut self, at: Micros, event: Event) {
        self.next += 1;
        self.queue.insert((at, self.next), event);
    }
    pub(crate) fn pop(&mut self) -> Option<(Micros, Event)> {
        self.queue.pop_first().map(|((at, _), event)| (at, event))
    }
    pub(crate) fn cut(&mut self, from: Place, to: Place, until: Micros) {
        let end = self.cut.entry((from, to)).or_default();
        *end = (*end).max(until);
    }
    /// Until when the link is cut; `None` if it is not.
    pub(crate) fn cut_until(&self, from: Place, to: Place, now: Micros) -> Option<Micros> {
        self.cut.get(&(from, to)).copied().filter(|until| *until > now)
    }
    /// All cuts and faults of messages end. What was held back arrives soon, in its order.
    pub(crate) fn heal(&mut self, now: Micros) {
        self.cut.clear();
        self.slow.clear();
        self.faults = Faults::default();
        let mut soon = now;
        for ((mut at, number), event) in std::mem::take(&mut self.queue) {
            match &event {
                Event::Deliver(letter) if ordered(&letter.body) => {
                    soon += 10;
                    at = soon;
                    self.ordered.insert((letter.from.place, letter.to, self.apart(&letter.body)), at);
                }
                Event::HungUp(_) | Event::NodeHungUp { .. } => {
                    soon += 10;
                    at = soon;
                }
                _ => {}
            }
            self.queue.insert((at, number), event);
        }
    }
    pub(crate) fn send(&mut self, letter: Letter, now: Micros, random: &mut Random) {
        if ordered(&letter.body) {
            self.send_ordered(letter, now, random);
        } else {
            self.send_loose(letter, now, random);
        }
    }

    /// A connection breaks. The instance notices first, once the news can reach it, and its end of it is
    /// closed then: a storage node takes a closed connection for an instance that knows, or is dead.
    pub(crate) fn hang_up(&mut self, link: Link, at: Micros, random: &mut Random) {
        let begin = self.cut_until(Place::Node(link.node), Place::Instance(link.instance), at).unwrap_or(at);
        self.schedule(begin + random.below(4 * MS), Event::HungUp(link));
    }
    /// The instance's end of a connection is closed; the storage node notices once the news can reach it, behind
    /// everything that was said: it would take a greeting that came later for a connection that is there.
    pub(crate) fn closed(&mut self, link: Link, now: Micros, random: &mut Random) {
        let (from, to) = (Place::Instance(link.instance), Place::Node(link.node));
        let begin = self.cut_until(from, to, now).unwrap_or(now);
        let last = [false, true].map(|bulk| self.ordered.get(&(from, to, bulk)).copied());
        let said = last.into_iter().flatten().max().map_or(0, |last| last + 1);
        let at = (begin + random.below(4 * MS)).max(said);
        self.schedule(at, Event::NodeHungUp { link, ended: true });
    }

    /// The link carries little for a while: a kilobyte of bulk takes so long.
    pub(crate) fn slow_down(&mut self, from: Place, to: Place, until: Micros, kilobyte: Micros) {
        self.slow.insert((from, to), (until, kilobyte));
    }
    /// Whether it waits only for bulk, and nothing else for it.
    fn apart(&self, body: &Body) -> bool {
        is_bulk(body) && !self.one_queue
    }

    fn delay(&self, random: &mut Random) -> Micros {
        let usual = 100 + random.below(400);
        match random.chance(self.faults.late) {
            true => usual + random.below(60 * MS),
            false => usual,
        }
    }

    fn send_loose(&mut self, letter: Letter, now: Micros, random: &mut Random) {
        let lost = self.cut_until(letter.from.place, letter.to, now).is_some();
        if lost || random.chance(self.faults.lost) {
            let after = random.between(200, 1_500) * MS;
            let generation = letter.generation;
            let link = match (letter.from.place, letter.to) {
                (Place::Instance(instance), Place::Node(node))
                | (Place::Node(node), Place::Instance(instance)) => Link { instance, node, generation },
                _ => return, // storage nodes ask each other again and again
            };
            if self.broken.insert(generation) {
                self.hang_up(link, now + after, random);
            }
            return;
        }
        if random.chance(self.faults.twice) {
            let again = now + self.delay(random) + random.below(30 * MS);
            self.schedule(again, Event::Deliver(Box::new(letter.clone())));
        }
        self.messages += 1;
        let at = now + self.delay(random);
        self.schedule(at, Event::Deliver(Box::new(letter)));
    }

    fn send_ordered(&mut self, letter: Letter, now: Micros, random: &mut Random) {
        let link = (letter.from.place, letter.to);
        let begin = self.cut_until(link.0, link.1, now).unwrap_or(now);
        let mut at = begin + self.delay(random);
        if random.chance(self.faults.lost) {
            at += random.between(40, 250) * MS; // sent again by the transport
        }
        let apart = self.apart(&letter.body);
        let last = self.ordered.entry((link.0, link.1, apart)).or_default();
        at = at.max(*last + 1);
        if let Some((_, kilobyte)) = self.slow.get(&link).filter(|(until, _)| *until > now)
            && is_bulk(&letter.body)
        {
            at += letter.body.bytes() * kilobyte / 1_000;
        }
        *last = at;
        self.messages += 1;
        self.schedule(at, Event::Deliver(Box::new(letter)));
    }
}

/// Whether the shell relies on the order of such messages within a connection.
pub(crate) fn ordered(body: &Body) -> bool {
    match body {
        Body::Request(request) => {
            matches!(
                request,
                Request::Hello { .. }
                    | Request::About { .. }
                    | Request::Heartbeat { .. }
                    | Request::Subscribe { .. }
                    | Request::Unsubscribe
                    | Request::Piece { .. }
            )
        }
        Body::Reply(reply) => matches!(
            reply,
            Reply::Welcome { .. }
                | Reply::Beat { .. }
                | Reply::Purging
                | Reply::Topology { .. }
                | Reply::Subscribed { .. }
                | Reply::Feed { .. }
                | Reply::FeedReset { .. }
                | Reply::Held { .. }
        ),
    }
}

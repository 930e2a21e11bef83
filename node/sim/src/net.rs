//! The simulated network and event queue, which decide what happens next and when messages arrive.
//!
//! Protocol messages are *unordered*. Each may be lost, delayed, reordered or duplicated, and one from an
//! older connection may still arrive. A connection that has lost a message eventually breaks, as with TCP.
//!
//! Messages that depend on a connection (handshake, heartbeats, topology, the feed of decided transactions,
//! and uploads of large transactions) are *ordered*, as with TCP. A loss delays them, a partition holds them
//! back, and a broken connection drops them. Bulk data (the feed and the uploads) has its own queue, and is
//! slow on a slow link. Partitions are directional, so requests may pass while replies do not.

use std::collections::{BTreeMap, BTreeSet};

use node_core::ids::{ConnectionId, Incarnation};
use node_core::locks::messages::{LockReply, LockRequest};
use node_core::membership::DiskGenerations;
use node_core::wire::{InstanceMessage, Reply, Request, WIRE_VERSION, Wire};

use crate::Random;
use crate::context::SimContext;
use crate::faults::FaultRates;
use crate::storage::SimStorageNode;

/// Simulated time in microseconds.
pub(crate) type Micros = u64;

/// One millisecond of simulated time.
pub(crate) const MS: Micros = 1_000;

/// Identifies a simulated storage node or instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProcessId {
    /// A storage node.
    Node(usize),
    /// An instance.
    Instance(usize),
}

/// Identifies one incarnation of a process, which lasts until the process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IncarnationId {
    pub(crate) process: ProcessId,
    pub(crate) incarnation: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum MessageBody {
    Request(Request),
    Reply(Reply),
    Instance(InstanceMessage),
    Lock(LockMessage),
}

/// What passes over a connection to a lock server.
#[derive(Clone, Debug)]
pub(crate) enum LockMessage {
    Open,
    Request(LockRequest),
    Reply(LockReply),
    Close,
}

impl MessageBody {
    fn bytes(&self) -> Micros {
        let bytes = match self {
            MessageBody::Lock(_) => return 0,
            MessageBody::Request(request) => request.encode_for_version(WIRE_VERSION),
            MessageBody::Reply(reply) => reply.encode_for_version(WIRE_VERSION),
            MessageBody::Instance(message) => message.encode_for_version(WIRE_VERSION),
        };
        bytes.len() as Micros
    }
}

/// Returns whether the message can be large.
pub(crate) fn is_bulk(body: &MessageBody) -> bool {
    match body {
        MessageBody::Lock(_) | MessageBody::Instance(_) => false,
        MessageBody::Request(request) => matches!(request, Request::Piece { .. }),
        MessageBody::Reply(reply) => {
            matches!(reply, Reply::Subscribed { .. } | Reply::Feed { .. } | Reply::FeedReset { .. })
        }
    }
}

/// Size of the range of connection numbers (generations) reserved for each start of an instance, so that a
/// reply sent to the instance before a restart is never mistaken for a current one.
pub(crate) const CONNECTIONS_PER_INCARNATION: u64 = 1 << 20;

/// Upper bound on the process numbers encoded in a connection ID.
const PROCESSES_MAX: u64 = 64;

/// Returns the ID by which a storage node knows a connection. The ID encodes the peer, and increases with
/// each reconnection (generation).
pub(crate) fn encode_connection_id(from: ProcessId, generation: u64) -> ConnectionId {
    let process = match from {
        ProcessId::Node(index) => 2 * index,
        ProcessId::Instance(index) => 2 * index + 1,
    };
    ConnectionId(generation * PROCESSES_MAX + process as u64)
}

/// Decodes a connection ID into the peer and the number (generation) of its connection.
pub(crate) fn decode_connection_id(ConnectionId(number): ConnectionId) -> (ProcessId, u64) {
    let (process, generation) = ((number % PROCESSES_MAX) as usize, number / PROCESSES_MAX);
    (
        if process.is_multiple_of(2) {
            ProcessId::Node(process / 2)
        } else {
            ProcessId::Instance(process / 2)
        },
        generation,
    )
}

/// Returns the incarnation of the instance that opened a connection.
pub(crate) fn incarnation_of(generation: u64) -> u64 {
    generation / CONNECTIONS_PER_INCARNATION
}

/// A connection of an instance to a storage node.
#[derive(Clone, Copy)]
pub(crate) struct SimConnection {
    pub(crate) instance: usize,
    pub(crate) node: usize,
    pub(crate) generation: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    pub(crate) from: IncarnationId,
    pub(crate) to: ProcessId,
    /// The number of the connection that carries the message. It increases with each reconnection.
    pub(crate) generation: u64,
    /// For a storage node's reply, the disk generations (counters of disk replacements) that the node knew
    /// when it replied. A real connection sends them only once, before the first reply to which they apply.
    pub(crate) disk_generations: DiskGenerations,
    pub(crate) body: MessageBody,
}

pub(crate) enum SimEvent {
    /// A message arrives.
    Deliver(Box<Envelope>),
    /// A storage node runs a scheduled task.
    Node(IncarnationId, fn(&mut SimStorageNode, &mut SimContext)),
    /// A storage node notices that a connection is gone.
    NodeDisconnected { link: SimConnection, ended: bool },
    /// An instance's periodic tick.
    InstanceTick(IncarnationId),
    /// An instance connects to a storage node.
    Connect { instance: IncarnationId, node: usize },
    /// An instance notices that a connection is gone.
    InstanceDisconnected(SimConnection),
    /// An instance notices that its direct connection to another instance is gone.
    DirectLinkDown { instance: IncarnationId, other: Incarnation },
    /// A thread continues, unless it has already done so.
    Thread { instance: IncarnationId, thread: u64 },
    /// Random faults may be injected.
    InjectFaults,
    /// A storage node restarts.
    NodeStart(usize),
    /// A storage node that has fallen too far behind exits, to rejoin the volume with an empty disk.
    NodeLeaves(IncarnationId),
    /// An instance starts.
    InstanceStart(usize),
    /// A process that was paused or starved of CPU resumes.
    Resume(ProcessId),
}

/// The event queue and the state of the links between processes.
pub(crate) struct SimNetwork {
    /// Events, ordered by time and then by scheduling order.
    queue: BTreeMap<(Micros, u64), SimEvent>,
    next: u64,
    /// Partitioned directed links, and when each partition ends.
    partition: BTreeMap<(ProcessId, ProcessId), Micros>,
    /// Arrival time of the last ordered message on each directed link, separately for bulk data.
    requires_ordering: BTreeMap<(ProcessId, ProcessId, bool), Micros>,
    /// Slow directed links: when the slowdown ends, and the transfer time per kilobyte.
    slow: BTreeMap<(ProcessId, ProcessId), (Micros, Micros)>,
    /// Whether heartbeats queue behind large data transfers (an injected bug).
    pub(crate) one_queue: bool,
    /// If set, the unordered messages that a process sends to one peer at the same time arrive together, as in
    /// one frame. The map holds the send time and the arrival time of the last frame on each directed link.
    pub(crate) frames: Option<BTreeMap<(ProcessId, ProcessId), (Micros, Micros)>>,
    /// Connections that have lost a message and will therefore break.
    broken: BTreeSet<u64>,
    pub(crate) faults: FaultRates,
    /// Number of messages that were not lost.
    pub(crate) messages: u64,
}

impl SimNetwork {
    pub(crate) fn new(faults: FaultRates) -> SimNetwork {
        SimNetwork {
            queue: BTreeMap::new(),
            next: 0,
            partition: BTreeMap::new(),
            requires_ordering: BTreeMap::new(),
            slow: BTreeMap::new(),
            one_queue: false,
            frames: None,
            broken: BTreeSet::new(),
            faults,
            messages: 0,
        }
    }
    pub(crate) fn schedule(&mut self, at: Micros, event: SimEvent) {
        self.next += 1;
        self.queue.insert((at, self.next), event);
    }
    pub(crate) fn pop(&mut self) -> Option<(Micros, SimEvent)> {
        self.queue.pop_first().map(|((at, _), event)| (at, event))
    }
    pub(crate) fn partition(&mut self, from: ProcessId, to: ProcessId, until: Micros) {
        let end = self.partition.entry((from, to)).or_default();
        *end = (*end).max(until);
    }
    /// Returns when the link's partition ends, or `None` if it is not partitioned.
    pub(crate) fn partitioned_until(&self, from: ProcessId, to: ProcessId, now: Micros) -> Option<Micros> {
        self.partition.get(&(from, to)).copied().filter(|until| *until > now)
    }
    /// Ends all partitions and message faults. Messages that were held back arrive soon, in order.
    pub(crate) fn heal(&mut self, now: Micros) {
        self.partition.clear();
        self.slow.clear();
        self.faults = FaultRates::default();
        let mut soon = now;
        for ((mut at, number), event) in std::mem::take(&mut self.queue) {
            match &event {
                SimEvent::Deliver(envelope) if requires_ordering(&envelope.body) => {
                    soon += 10;
                    at = soon;
                    self.requires_ordering.insert(
                        (envelope.from.process, envelope.to, self.uses_bulk_queue(&envelope.body)),
                        at,
                    );
                }
                SimEvent::InstanceDisconnected(_)
                | SimEvent::NodeDisconnected { .. }
                | SimEvent::DirectLinkDown { .. } => {
                    soon += 10;
                    at = soon;
                }
                _ => {}
            }
            self.queue.insert((at, number), event);
        }
    }
    pub(crate) fn send(&mut self, envelope: Envelope, now: Micros, random: &mut Random) {
        if requires_ordering(&envelope.body) {
            self.send_ordered(envelope, now, random);
        } else {
            self.send_unordered(envelope, now, random);
        }
    }

    /// Breaks a connection. The instance detects the failure as soon as no partition hides it, and then closes
    /// its end. A storage node therefore sees a closed connection only if the instance knows about the failure
    /// or has died.
    pub(crate) fn break_connection(&mut self, link: SimConnection, at: Micros, random: &mut Random) {
        let begin = self
            .partitioned_until(ProcessId::Node(link.node), ProcessId::Instance(link.instance), at)
            .unwrap_or(at);
        self.schedule(begin + random.below(4 * MS), SimEvent::InstanceDisconnected(link));
    }
    /// Closes the instance's end of a connection. The storage node notices once no partition prevents that
    /// and all earlier messages have arrived. If it noticed sooner, it would mistake a late handshake for a
    /// live connection.
    pub(crate) fn close_from_instance(&mut self, link: SimConnection, now: Micros, random: &mut Random) {
        let (from, to) = (ProcessId::Instance(link.instance), ProcessId::Node(link.node));
        let begin = self.partitioned_until(from, to, now).unwrap_or(now);
        let last = [false, true].map(|bulk| self.requires_ordering.get(&(from, to, bulk)).copied());
        let after_last_message = last.into_iter().flatten().max().map_or(0, |last| last + 1);
        let at = (begin + random.below(4 * MS)).max(after_last_message);
        self.schedule(at, SimEvent::NodeDisconnected { link, ended: true });
    }

    /// Slows the link until `until`, so that each kilobyte of bulk data takes `kilobyte` microseconds.
    pub(crate) fn slow_down(&mut self, from: ProcessId, to: ProcessId, until: Micros, kilobyte: Micros) {
        self.slow.insert((from, to), (until, kilobyte));
    }
    /// Returns whether the message uses the separate queue for bulk data.
    fn uses_bulk_queue(&self, body: &MessageBody) -> bool {
        is_bulk(body) && !self.one_queue
    }

    fn delay(&self, random: &mut Random) -> Micros {
        let usual = 100 + random.below(400);
        match random.chance(self.faults.message_delay) {
            true => usual + random.below(60 * MS),
            false => usual,
        }
    }

    fn send_unordered(&mut self, envelope: Envelope, now: Micros, random: &mut Random) {
        let lost = self.partitioned_until(envelope.from.process, envelope.to, now).is_some();
        if lost || random.chance(self.faults.message_loss) {
            let after = random.between(200, 1_500) * MS;
            let generation = envelope.generation;
            let link = match (envelope.from.process, envelope.to) {
                (ProcessId::Instance(instance), ProcessId::Node(node))
                | (ProcessId::Node(node), ProcessId::Instance(instance)) => {
                    SimConnection { instance, node, generation }
                }
                _ => return, // Storage nodes retry their requests to each other, and instances tolerate the loss.
            };
            if self.broken.insert(generation) {
                self.break_connection(link, now + after, random);
            }
            return;
        }
        if random.chance(self.faults.message_duplication) {
            let again = now + self.delay(random) + random.below(30 * MS);
            self.schedule(again, SimEvent::Deliver(Box::new(envelope.clone())));
        }
        self.messages += 1;
        let mut at = now + self.delay(random);
        if let Some(frames) = &mut self.frames {
            let frame = frames.entry((envelope.from.process, envelope.to)).or_default();
            if frame.0 != now {
                *frame = (now, at);
            }
            at = frame.1;
        }
        self.schedule(at, SimEvent::Deliver(Box::new(envelope)));
    }

    fn send_ordered(&mut self, envelope: Envelope, now: Micros, random: &mut Random) {
        let link = (envelope.from.process, envelope.to);
        let begin = self.partitioned_until(link.0, link.1, now).unwrap_or(now);
        let mut at = begin + self.delay(random);
        if random.chance(self.faults.message_loss) {
            at += random.between(40, 250) * MS; // Retransmitted by the transport.
        }
        let uses_bulk_queue = self.uses_bulk_queue(&envelope.body);
        let last = self.requires_ordering.entry((link.0, link.1, uses_bulk_queue)).or_default();
        at = at.max(*last + 1);
        if let Some((_, kilobyte)) = self.slow.get(&link).filter(|(until, _)| *until > now)
            && is_bulk(&envelope.body)
        {
            at += envelope.body.bytes() * kilobyte / 1_000;
        }
        *last = at;
        self.messages += 1;
        self.schedule(at, SimEvent::Deliver(Box::new(envelope)));
    }
}

/// Returns whether the node relies on the order of such messages within a connection.
pub(crate) fn requires_ordering(body: &MessageBody) -> bool {
    match body {
        MessageBody::Lock(_) => true,
        MessageBody::Instance(_) => false,
        MessageBody::Request(request) => {
            matches!(
                request,
                Request::Hello { .. }
                    | Request::InstanceAttributes { .. }
                    | Request::DirectLinks { .. }
                    | Request::ReachableQuorum(_)
                    | Request::Heartbeat { .. }
                    | Request::Subscribe { .. }
                    | Request::Unsubscribe
                    | Request::Piece { .. }
            )
        }
        MessageBody::Reply(reply) => matches!(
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

//! A storage node: the machines of `node-core` that ship, in a shell over a simulated disk and network.
//!
//! The shell takes everything queued in one turn, has `node_core::keeper` decide, and does what that asks for. A write
//! to the log takes time; rows follow later. Heartbeats, subscriptions and reads of rows are answered beside it.

mod actions;
mod connections;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use node_core::acceptor::{Acceptor, Action as AcceptorAction, Checkpoint, Record, Rows};
use node_core::coordinator::Millis;
use node_core::feed::{Feed, Subscriber};
use node_core::ids::{ConnectionId, Key, RecordId, RunId, StorageId, Vector, Ver};
use node_core::instances::Instances;
use node_core::join;
use node_core::keeper::{self, Action, Disk as DiskState, Keeper, Limits, Space, Standing};
use node_core::membership::{self, Generation, Generations};
use node_core::quorum::Quorum;
use node_core::txn::SharedTxn;
use node_core::wire::{FeedItem, Membership, ReadBlock, Reader, Reply, Request, Wire};

use crate::context::Context;
use crate::cuts::Seed;
use crate::disk::{Disk, Opened};
use crate::faults::Plant;
use crate::net::{Address, Event, MS, Micros, Place};
use crate::records::Records;
use crate::rows::RowStore;

/// Smaller than what ships, so that runs meet them; and a copy takes several blocks.
const LIMITS: Limits = Limits {
    undecided_max: 16,
    ahead_max: 16,
    ahead_large_max: 2,
    notes_bytes_max: 4_000,
    stuck_bytes_max: 16_000,
    join: join::Limits { answer_ms: 1_000, settle_ms: 5_000, block_bytes: 200 },
};
/// How long an instance that left is still shown: shorter than what ships, so that a run sees it end.
const DEPARTED_MS: Millis = 1_500;
const TICK: Micros = 50 * MS;
/// In so many of a hundred ticks the rows are purged.
const PURGE_PERCENT: u64 = 10;
const STATUS_EVERY: Micros = 200 * MS;
/// How often a node looks whether its disk is full.
const DISK_CHECK: Micros = 500 * MS;

/// The rows as the acceptor sees them.
struct Latest<'a> {
    rows: &'a RowStore,
    records: &'a Records,
}

impl Rows for Latest<'_> {
    fn latest(&mut self, key: &Key, known: &Vector) -> Option<Ver> {
        self.rows.latest(key).filter(|ver| !known.sees(ver.txn))
    }
    fn held(&mut self, record: RecordId) -> u64 {
        self.records.held(record)
    }
    fn fits(&mut self, record: RecordId) -> bool {
        self.records.fits(record)
    }
    fn since(&mut self, known: &Vector) -> Option<Vec<SharedTxn>> {
        self.rows.since(known)
    }
    fn purged(&mut self) -> Vector {
        self.rows.purged().clone()
    }
    fn whole(&mut self, txn: &SharedTxn) -> Option<SharedTxn> {
        self.records.whole(txn)
    }
}

/// The node as the machine sees it.
struct Around<'a> {
    latest: Latest<'a>,
    instances: &'a mut Instances,
}

impl keeper::Node for Around<'_> {
    fn rows(&mut self) -> &mut dyn Rows {
        &mut self.latest
    }
    fn instances(&mut self, act: &mut dyn FnMut(&mut Instances)) {
        act(self.instances);
    }
}

/// Something for the storage thread.
enum Work {
    Request { from: ConnectionId, request: Request },
    PeerReply { peer: usize, under: Generations, reply: Reply },
    PeerDown(usize),
    Hurry,
    Pulled { record: RecordId, upto: u64 },
    Cut(u64),
}

struct WaitingRead {
    from: ConnectionId,
    request: ReadBlock,
    until: Micros,
}

/// What a crash takes away.
pub(crate) struct Live {
    pub(crate) keeper: Keeper,
    instances: Instances,
    actions: Vec<Action>,
    inbox: VecDeque<Work>,
    /// A write to the log is under way.
    writing: bool,
    /// When the next turn is due, if one is planned.
    wakes: Option<Micros>,
    /// The disks under which replies are given.
    under: Generations,
    /// What each of the other storage nodes has told of the disks.
    told: Vec<Generations>,
    disk_full: bool,
    disk_checked: Micros,
    /// A copy of the rows is durable.
    copied: bool,
    rows_queue: VecDeque<FeedItem>,
    /// What is queued is to be made durable.
    flush: bool,
    apply_scheduled: bool,
    feed: Feed,
    subscribers: BTreeMap<ConnectionId, Subscriber>,
    reads: Vec<WaitingRead>,
    low: Vector,
    status_at: Micros,
    /// What clients had been told when each cut was asked for.
    pub(crate) cuts: Vec<Vector>,
    /// Where those were that it got.
    pub(crate) given: BTreeMap<u64, Vector>,
}

/// One storage node: its disk, and while it runs the rest.
pub(crate) struct Node {
    pub(crate) index: usize,
    pub(crate) run: u64,
    quorum: Quorum,
    pub(crate) disk: Disk,
    pub(crate) records: Records,
    pub(crate) rows: RowStore,
    pub(crate) membership: Membership,
    /// Which disk this is; durable, as the membership.
    generation: Generation,
    pub(crate) live: Option<Live>,
    /// What the disk holds until its volume has formed.
    pub(crate) seed: Option<Seed>,
    feed_bytes: usize,
}

impl Node {
    /// An empty disk; not yet started.
    pub(crate) fn new(index: usize, quorum: Quorum, context: &mut Context) -> Node {
        let random = &mut context.random;
        let segment_batches = random.between(4, 200) as usize;
        let retained = if random.chance(30) { random.between(20, 60) } else { 100_000 } as usize;
        Node {
            index,
            run: 0,
            quorum,
            disk: Disk::new(segment_batches),
            records: Records::default(),
            rows: RowStore::new(retained),
            membership: Membership::Empty,
            generation: Generation::default(),
            live: None,
            seed: None,
            feed_bytes: random.between(1, 16) as usize * 1_000,
        }
    }
    pub(crate) fn address(&self) -> Address {
        Address { place: Place::Node(self.index), run: self.run }
    }
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.membership, Membership::Member(_))
    }
    /// While it runs.
    pub(crate) fn acceptor(&self) -> Option<&Acceptor> {
        self.live.as_ref().map(|live| live.keeper.acceptor())
    }
    fn is_lost(&self) -> bool {
        matches!(self.membership, Membership::Lost(_))
    }

    /// Reads the disk and begins to work.
    pub(crate) fn start(&mut self, context: &mut Context) {
        self.run += 1;
        context.starts(Place::Node(self.index));
        let mut acceptor = Acceptor::new(self.quorum);
        let first = matches!(self.membership, Membership::Empty | Membership::Forming(_));
        match self.seed.clone() {
            Some(seed) if first => self.begin_from(&seed, &mut acceptor),
            _ => self.seed = None,
        }
        let applied_before = self.rows.applied().clone();
        let forgetful = context.plant == Plant::PromiseLostWithDisk;
        let opened = self.disk.open();
        if !self.is_lost() {
            match opened {
                Opened::Records(records) => self.replay(records, &mut acceptor),
                Opened::Empty if first || forgetful => {}
                Opened::Empty | Opened::Damaged => self.lose("the accept log is gone or damaged", context),
            }
        }
        if self.is_member()
            && let Some(why) = keeper::objection(id(self.index), self.generation, &acceptor, &applied_before)
        {
            self.lose(&why, context);
        }
        if self.is_lost() {
            acceptor = Acceptor::new(self.quorum);
        }
        self.rows.persist();
        acceptor.applied(self.rows.applied());
        let ordered = acceptor.ordering().ordered().clone();
        context.oracle.node_started(self.index, &ordered);
        let name = context.random.any();
        let segment = if self.is_lost() { None } else { self.begin_segment(&acceptor, context) };
        let disk = DiskState {
            id: id(self.index),
            run: RunId(1 << 40 | (self.index as u64) << 20 | self.run),
            name,
            membership: self.membership,
            generation: self.generation,
            damage: None,
            segment,
        };
        let keeper = Keeper::new(disk, acceptor, LIMITS);
        let now = context.now / MS;
        let mut instances = Instances::new(now, now, DEPARTED_MS);
        instances.writer_epoch(keeper.writer_epoch());
        self.live = Some(Live {
            under: keeper.acceptor().generations(),
            keeper,
            instances,
            actions: Vec::new(),
            inbox: VecDeque::new(),
            writing: false,
            wakes: None,
            told: vec![Generations::default(); self.quorum.nodes()],
            disk_full: false,
            disk_checked: 0,
            copied: false,
            rows_queue: VecDeque::new(),
            flush: false,
            apply_scheduled: false,
            feed: Feed::new(ordered, self.feed_bytes),
            subscribers: BTreeMap::new(),
            reads: Vec::new(),
            low: Vector::new(),
            status_at: 0,
            cuts: Vec::new(),
            given: BTreeMap::new(),
        });
        context.note(|| format!("node {} starts as run {}: {:?}", self.index, self.run, self.membership));
        let address = self.address();
        context.net.schedule(context.now + TICK, Event::Node(address, Node::tick));
        self.wake(context);
    }

    /// Begins the log of this run with a checkpoint: a start writes before it serves. Where the disk is full the first
    /// write does.
    fn begin_segment(&mut self, acceptor: &Acceptor, context: &mut Context) -> Option<u64> {
        let checkpoint = acceptor.checkpoint_records().iter().map(Wire::to_bytes).collect();
        if self.disk.write(checkpoint, true, context.now, &mut context.random).is_some()
            && let Some(segment) = self.disk.written()
        {
            self.disk.drop_before(segment);
        }
        self.disk.newest()
    }

    /// The node has lost what it promised, and does not vote any more.
    ///
    /// It comes back as a new disk: see `node_core::join`.
    pub(crate) fn lose(&mut self, why: &str, context: &mut Context) {
        self.membership = membership::lost(self.membership);
        self.disk.wipe();
        context.note(|| format!("node {} is lost: {why}", self.index));
    }

    /// The disk begins from its seed, anew with each start until the volume has formed.
    fn begin_from(&mut self, seed: &Seed, acceptor: &mut Acceptor) {
        self.disk.wipe();
        self.rows.begin_from(seed);
        let begin = Record::Checkpoint(Checkpoint::seeded(&seed.at));
        acceptor.replay(begin, &mut Latest { rows: &self.rows, records: &self.records }, &mut Vec::new());
    }

    fn replay(&mut self, records: Vec<Bytes>, acceptor: &mut Acceptor) {
        for (number, bytes) in records.into_iter().enumerate() {
            let record = Record::get(&mut Reader::new(bytes)).expect("the log holds what was put into it");
            if let (0, Record::Checkpoint(first)) = (number, &record) {
                let (has, needs) = (self.rows.applied(), &first.ordered);
                assert!(has.covers(needs), "the log begins at {needs}, and the rows end at {has}");
            }
            let mut actions = Vec::new();
            acceptor.replay(record, &mut Latest { rows: &self.rows, records: &self.records }, &mut actions);
            for action in actions {
                if let AcceptorAction::Feed(items) = action {
                    self.rows.apply(self.records.filled(items, self.rows.applied()), &Vector::new());
                }
            }
        }
        // A checkpoint restores what it was made of.
        let mut again = Acceptor::new(self.quorum);
        let checkpoint = acceptor.checkpoint();
        let bytes = Record::Checkpoint(checkpoint.clone()).to_bytes();
        let record = Record::get(&mut Reader::new(bytes)).expect("it was just written");
        again.replay(record, &mut Latest { rows: &self.rows, records: &self.records }, &mut Vec::new());
        assert_eq!(again.checkpoint(), checkpoint, "a checkpoint restores what it was made of");
    }

    /// The process ends without warning; `power`: the machine does.
    pub(crate) fn crash(&mut self, power: bool, context: &mut Context) {
        if self.live.take().is_none() {
            return;
        }
        self.disk.crash(&mut context.random);
        self.records.crash();
        if power {
            self.rows.lose_power(&mut context.random);
        }
        context.note(|| format!("node {} crashes{}", self.index, if power { ": power" } else { "" }));
    }

    /// Its disk is gone for good, and replaced by an empty one.
    pub(crate) fn lose_disk(&mut self, context: &mut Context) {
        self.crash(true, context);
        self.disk.wipe();
        self.records = Records::default();
        self.rows.wipe();
        if context.plant != Plant::PromiseLostWithDisk {
            self.membership = Membership::Empty;
        }
        self.generation = Generation::default();
        self.seed = None;
        context.note(|| format!("node {} loses its disk", self.index));
    }

    // ---- the storage thread ----

    fn push(&mut self, work: Work, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        if live.inbox.is_empty() && !live.writing {
            context.net.schedule(context.now + 5, Event::Node(address, Node::step));
        }
        live.inbox.push_back(work);
    }

    /// Does everything that is queued.
    pub(crate) fn step(&mut self, context: &mut Context) {
        let now = context.now;
        let Some(live) = &mut self.live else { return };
        if live.writing {
            return;
        }
        if live.disk_checked + DISK_CHECK <= now {
            (live.disk_checked, live.disk_full) = (now, now < self.disk.full_until);
        }
        let trouble = live.disk_full.then(|| "the disk is full".to_owned());
        let (applied, durable) = (self.rows.applied(), self.rows.durable());
        live.keeper.set_space(Space { stage: self.rows.stage, archived: None, reserve: true });
        live.keeper.begin(Standing { now: now / MS, applied, durable, trouble }, &mut live.actions);
        for work in std::mem::take(&mut live.inbox) {
            self.take(work);
        }
        let copied = self.live.as_mut().is_some_and(|live| std::mem::take(&mut live.copied));
        self.decide(|keeper, node, out| {
            if copied {
                keeper.copied(node, out);
            }
            keeper.end(node, out);
        });
        self.perform(context);
        self.wake(context);
    }

    fn take(&mut self, work: Work) {
        match work {
            Work::Request { from, request } => {
                self.decide(|keeper, node, out| keeper.request(from, request, node, out));
            }
            Work::PeerReply { peer, under, reply } => {
                let Some(live) = &mut self.live else { return };
                let newest = live.told[peer].join(&under);
                // The others do not come from the storage thread.
                let labelled = !matches!(
                    reply,
                    Reply::StatusIs { .. }
                        | Reply::PurgeStatus(_)
                        | Reply::Fetched { .. }
                        | Reply::Block(_)
                        | Reply::Piece { .. }
                        | Reply::Unheld { .. }
                );
                if newest != under && labelled {
                    return; // of an older time: on a real connection it had come before
                }
                let news = newest != std::mem::replace(&mut live.told[peer], newest);
                self.decide(|keeper, node, out| {
                    if news {
                        keeper.reply(id(peer), Reply::Generations(newest), node, out);
                    }
                    keeper.reply(id(peer), reply, node, out);
                });
            }
            Work::PeerDown(peer) => self.decide(|keeper, node, out| keeper.peer_down(id(peer), node, out)),
            Work::Hurry => self.decide(|keeper, _, _| keeper.hurry()),
            Work::Pulled { record, upto } => {
                self.decide(|keeper, node, out| keeper.pulled(record, upto, node, out));
            }
            Work::Cut(number) => self.decide(|keeper, _, _| keeper.cut(number)),
        }
    }

    /// Has the storage thread look for a cut.
    pub(crate) fn push_cut(&mut self, number: u64, context: &mut Context) {
        self.push(Work::Cut(number), context);
    }

    fn decide(&mut self, act: impl FnOnce(&mut Keeper, &mut dyn keeper::Node, &mut Vec<Action>)) {
        let Some(live) = &mut self.live else { return };
        let latest = Latest { rows: &self.rows, records: &self.records };
        let mut node = Around { latest, instances: &mut live.instances };
        act(&mut live.keeper, &mut node, &mut live.actions);
    }

    /// Plans the next turn that is due although nobody asks.
    fn wake(&mut self, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        let due = live.keeper.due().map(|due| (due * MS).max(context.now + 1));
        if let Some(at) = due
            && live.wakes.is_none_or(|planned| planned <= context.now || planned > at)
        {
            live.wakes = Some(at);
            context.net.schedule(at, Event::Node(address, Node::step));
        }
    }

    /// The write to the log is over.
    pub(crate) fn written(&mut self, context: &mut Context) {
        let Some(live) = &mut self.live else { return };
        live.writing = false;
        let segment = self.disk.written();
        self.decide(|keeper, node, out| keeper.written(Ok(segment), node, out));
        self.perform(context);
        let address = self.address();
        if self.live.as_ref().is_some_and(|live| !live.inbox.is_empty()) {
            context.net.schedule(context.now + 5, Event::Node(address, Node::step));
        }
        self.wake(context);
    }

    // ---- time ----

    /// Housekeeping, every 50 ms.
    pub(crate) fn tick(&mut self, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        let now = context.now;
        let late: Vec<WaitingRead> = live.reads.extract_if(.., |read| read.until <= now).collect();
        // While a volume forms, everybody waits for it.
        let forms = matches!(self.membership, Membership::Empty | Membership::Forming(_));
        let status = forms || now >= live.status_at;
        if status {
            live.status_at = now + STATUS_EVERY;
        }
        for read in late {
            self.refuse(read.from, read.request.id, "the rows are not here yet", context);
        }
        self.tell_topology(context);
        self.purge(context);
        if status {
            self.ask_peers(context);
        }
        context.net.schedule(now + TICK, Event::Node(address, Node::tick));
    }

    /// Now and then, and sooner than what ships: as far as the low-water mark allows.
    fn purge(&mut self, context: &mut Context) {
        if let Some(live) = &self.live
            && self.is_member()
            && context.random.chance(PURGE_PERCENT)
        {
            context.oracle.counts.purged += self.rows.purge(&live.low, &mut context.random);
            context.oracle.purged.join(self.rows.purged());
        }
    }

    fn ask_peers(&mut self, context: &mut Context) {
        let Some(live) = &self.live else { return };
        let settled = live.keeper.acceptor().settled();
        for peer in (0..self.quorum.nodes()).filter(|peer| *peer != self.index) {
            let request = Request::Status { membership: self.membership, settled: settled.clone() };
            self.ask(peer, request, context);
        }
    }

    pub(crate) fn peer_down(&mut self, peer: usize, context: &mut Context) {
        self.push(Work::PeerDown(peer), context);
    }
}

/// A storage node's number on the wire.
pub(crate) fn id(node: usize) -> StorageId {
    StorageId(u8::try_from(node).expect("a volume has at most six nodes"))
}

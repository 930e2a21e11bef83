//! What a storage node does with what it is asked, and when its log is written: one machine for the node that ships
//! and for the one that is simulated.
//!
//! A node takes everything that is queued in one *turn*, and writes its log at most once in it:
//!
//! ```text
//! begin ─▶ request, reply, peer_down, … ─▶ end ─┬─ nothing has to be written ─▶ Reply, …
//!                                               └─ Write ─▶ written ─▶ Reply, …
//! ```
//!
//! - What a reply reveals is durable before the reply is sent; if it cannot be written the reply is not sent, and
//!   whoever waits asks again.
//! - The rows are given only what the log has ([`Action::Rows`]), and a segment of the log goes only when the rows
//!   have durably what the next one takes for granted ([`Action::Free`]).
//! - A node that takes no proposals takes only decisions that it can use now. Others are fetched later, in order.
//!
//! Votes are the [`Acceptor`]'s, missed transactions [`CatchUp`]'s, and a lost disk comes back by [`Join`]. From when on a
//! seed may be made of the rows is looked after here as well (`cuts`). Reads of rows, pieces of bulk records, heartbeats and
//! feeds are answered beside this machine, so that they wait for no write.

mod cuts;
#[cfg(test)]
mod garbage;
mod peers;
mod purging;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use bytes::Bytes;

use crate::acceptor::{self, Acceptor, Record, Rows};
use crate::catch_up::{self, CatchUp};
use crate::coordinator::Millis;
use crate::election::WRITER_SEAT;
use crate::ids::{Ballot, ConnectionId, Epoch, Outcome, RecordId, RunId, StorageId, TxnId, Vector};
use crate::instances::Instances;
use crate::join::{self, Join, Setback};
use crate::membership::{Generation, Generations};
use crate::mistakes::{Mistake, made};
use crate::present::Present;
use crate::purge::{PeerStatuses, Stage};
use crate::quorum::Mode;
use crate::txn::frees_space;
use crate::wire::{FeedItem, Membership, Reply, Request, RowVersions, Vote, Wire};

pub use purging::Space;

/// Notes are written at the latest after this, with votes or alone.
const NOTES_DELAY_MS: Millis = 50;
/// A log that cannot be written is tried again after this.
const LOG_RETRY_MS: Millis = 200;
/// So many segments of the log may wait for the rows before these are written.
const SEGMENTS_MAX: usize = 4;

/// What a storage node takes at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Undecided transactions with a record here: more proposals are refused. Each is repeated in every checkpoint.
    pub undecided_max: usize,
    /// Decisions known ahead of one that is missing: more are not taken, but fetched in order later.
    pub ahead_max: usize,
    /// Large transactions among those: with more of them proposals are refused until what is missing has come.
    pub ahead_large_max: usize,
    /// Notes are written at the latest when they are this long.
    pub notes_bytes_max: usize,
    /// While the log cannot be written, no more than this is remembered for it.
    pub stuck_bytes_max: usize,
    pub join: join::Limits,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            undecided_max: 20_000,
            ahead_max: 100_000,
            ahead_large_max: 32,
            notes_bytes_max: 1 << 20,
            stuck_bytes_max: 32 << 20,
            join: join::Limits::default(),
        }
    }
}

/// Who the node is, and what its disk says.
#[derive(Clone, Debug)]
pub struct Disk {
    pub id: StorageId,
    pub run: RunId,
    /// Random: names a volume or a disk that this run begins.
    pub name: u64,
    pub membership: Membership,
    pub generation: Generation,
    /// Why its rows have to be copied anew, for a person.
    pub damage: Option<String>,
    /// The newest segment of its log, which begins with the acceptor as it is.
    pub segment: Option<u64>,
}

/// How the node stands when a turn begins.
#[derive(Debug)]
pub struct Standing<'a> {
    pub now: Millis,
    pub applied: &'a Vector,
    /// What they include durably.
    pub durable: &'a Vector,
    /// Why nothing new can be kept, for a person: the disk is full, or the rows cannot be written.
    pub trouble: Option<String>,
}

/// What the machine looks up in the node around it.
pub trait Node {
    fn rows(&mut self) -> &mut dyn Rows;
    /// The instances that are connected, and their leases.
    fn instances(&mut self, act: &mut dyn FnMut(&mut Instances));
}

/// Asks the node's instances something.
fn instances<T>(node: &mut dyn Node, ask: impl Fn(&mut Instances) -> T) -> T {
    let mut answer = None;
    node.instances(&mut |instances| answer = Some(ask(instances)));
    answer.expect("every node has them")
}

/// What the node has to do, in this order.
#[derive(Debug)]
pub enum Action {
    /// Answer a connection.
    Reply(ConnectionId, Reply),
    /// Before its next reply each connection is told of these disks.
    Generations(Generations),
    /// Answer the question of this number with what is known of transactions, and the records of those that committed.
    Fetch(ConnectionId, u64, Vec<(TxnId, Outcome)>),
    /// Ask another storage node.
    Ask(StorageId, Request),
    /// Write [`Keeper::pending`] to the log, at the end of a segment or, behind [`Keeper::checkpoint`], at the begin of
    /// a new one; then [`Keeper::written`]. Comes last.
    Write,
    /// Decided, in an order in which it can be applied: for subscribers.
    Feed(Vec<FeedItem>),
    /// The log has what [`Keeper::logged`] gives: for the rows.
    Rows,
    /// Make durable what the rows have been given so far.
    Flush,
    /// Segments of the log before this one are no longer needed.
    Free(u64),
    /// The writer's seat is of this epoch: before anybody is answered.
    Writer(Epoch),
    /// A seat changed hands: tell every instance.
    SeatsChanged,
    /// Store a piece of a bulk record that a peer has sent; then [`Keeper::pulled`].
    Piece { record: RecordId, total: u64, from: u64, bytes: Bytes },
    /// Make durable what this disk is; then [`Keeper::became`]. If that fails it is wanted again.
    Become(Membership, Generation),
    /// Give up what was promised, durably, and stop: the node comes back as a new disk.
    Leave { membership: Membership, reason: String },
    /// Forget the rows and the feed: both begin here.
    Begin(Vector),
    /// Copied rows, with the bytes of their keys and values: each is taken unless a newer version is here.
    Copy(Vec<RowVersions>, u64),
    /// All rows are here and complete from this vector on: make them durable; then [`Keeper::copied`].
    Finish(Vector),
    /// Begin a new log with [`Keeper::checkpoint`], and only then make it durable that this disk is a member; then
    /// [`Keeper::readmitted`].
    Readmit(Membership, Generation),
    /// The rows include everything that had been acknowledged when this cut was asked for.
    Cut(u64),
    /// There is none, and why, for a person.
    NoCut(u64, String),
    /// Make it durable that the rows have reached this stage; then [`Keeper::set_space`]. Repeated until then.
    Purge(Stage),
    /// Nothing is to be done.
    News(News),
}

/// What a person may want to read in the node's own log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum News {
    /// A peer has sent transactions that were missed.
    Fetched(usize),
    /// A peer no longer has what was missed.
    Barren(StorageId),
    /// Somebody says the opposite of what was decided about a transaction.
    Contradicted(TxnId),
    /// A storage node belongs to another volume.
    Stranger(StorageId),
    /// The volume is copied from this member.
    Copying(StorageId),
    /// The copy begins again.
    Again(Setback),
    /// The copy goes on with another member.
    Elsewhere(Setback),
    /// A transaction that was reported as undecided is decided.
    Resolved(TxnId, Outcome),
}

/// What goes into the log next.
#[derive(Default)]
struct Log {
    pending: Vec<Bytes>,
    bytes: usize,
    /// Since when the oldest waits, or the last try failed.
    since: Option<Millis>,
    /// A reply waits for it.
    awaited: bool,
    /// The next write begins a new segment: an older one is damaged.
    renew: bool,
    /// Why it cannot be written, for a person.
    failed: Option<String>,
    /// Segments that wait for the rows, and what these must have durably before older ones go.
    segments: VecDeque<(u64, Vector)>,
}

impl Log {
    /// When it is written although no reply waits for it.
    fn due(&self) -> Option<Millis> {
        let delay = if self.failed.is_some() { LOG_RETRY_MS } else { NOTES_DELAY_MS };
        self.since.map(|since| since + delay)
    }
    fn is_empty(&self) -> bool {
        self.pending.is_empty() && !self.renew
    }
    fn clear(&mut self) {
        self.pending.clear();
        (self.bytes, self.since, self.awaited) = (0, None, false);
    }
}

pub struct Keeper {
    disk: Disk,
    limits: Limits,
    acceptor: Acceptor,
    catch_up: CatchUp,
    /// How far a disk that lost its votes has come back.
    join: Option<Join>,
    /// Who wants the rows once they include the present.
    cuts: Present<u64>,
    now: Millis,
    applied: Vector,
    durable: Vector,
    trouble: Option<String>,
    space: Space,
    purge_peers: PeerStatuses,
    log: Log,
    /// Decided, but the log does not say so yet; and what it says, but the rows have not been given.
    unlogged: Vec<FeedItem>,
    logged: Vec<FeedItem>,
    /// Replies of this turn.
    said: Vec<Action>,
    /// A read waits for rows.
    hurry: bool,
    votes: Vec<acceptor::Action>,
}

impl Keeper {
    /// Of a node that starts, with what its log gave back.
    pub fn new(disk: Disk, acceptor: Acceptor, limits: Limits) -> Keeper {
        let catch_up = CatchUp::new(disk.id, acceptor.quorum.nodes());
        let segments = disk.segment.map(|segment| (segment, acceptor.ordering().ordered().clone()));
        let mut keeper = Keeper {
            disk,
            limits,
            catch_up,
            join: None,
            cuts: Present::new(acceptor.quorum.read(), cuts::PATIENCE_MS),
            now: 0,
            applied: Vector::new(),
            durable: Vector::new(),
            trouble: None,
            space: Space::default(),
            purge_peers: PeerStatuses::new(acceptor.quorum.nodes()),
            log: Log { segments: segments.into_iter().collect(), ..Log::default() },
            unlogged: Vec::new(),
            logged: Vec::new(),
            said: Vec::new(),
            hurry: false,
            votes: Vec::new(),
            acceptor,
        };
        if let Membership::Lost(_) = keeper.disk.membership {
            keeper.join = Some(keeper.begin_join());
        }
        keeper
    }
    /// Its votes, and what it knows to be decided.
    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }
    pub fn generation(&self) -> Generation {
        self.disk.generation
    }
    /// The newest epoch of the writer's seat that this node knows of.
    pub fn writer_epoch(&self) -> Epoch {
        self.acceptor.granted(WRITER_SEAT)
    }
    /// How far a disk that lost its votes has come back.
    pub fn joining(&self) -> Option<&Join> {
        self.join.as_ref()
    }
    /// Why the log cannot be written.
    pub fn log_failed(&self) -> Option<&str> {
        self.log.failed.as_deref()
    }
    fn is_member(&self) -> bool {
        matches!(self.disk.membership, Membership::Member(_))
    }

    // ---- a turn ----

    pub fn begin(&mut self, standing: Standing, out: &mut Vec<Action>) {
        let Standing { now, applied, durable, trouble } = standing;
        self.now = now;
        self.trouble = trouble;
        if self.applied != *applied {
            self.applied = applied.clone();
        }
        if self.durable != *durable {
            self.durable = durable.clone();
        }
        self.acceptor.applied(applied);
        let had = if made(Mistake::SegmentDroppedEarly) { applied } else { durable };
        let mut free = None;
        while let Some((segment, _)) = self.log.segments.pop_front_if(|(_, needs)| had.covers(needs)) {
            free = Some(segment);
        }
        out.extend(free.map(Action::Free));
    }
    /// A read waits for rows: what they lack is logged in this turn.
    pub fn hurry(&mut self) {
        self.hurry = true;
    }
    /// A segment of the log is damaged: a new one begins in this turn, and the rows make the old ones superfluous.
    pub fn renew_log(&mut self) {
        self.log.renew = true;
    }
    /// Everything that was queued has been taken.
    pub fn end(&mut self, node: &mut dyn Node, out: &mut Vec<Action>) {
        self.join(node, out, Join::tick);
        self.mind_cuts(out);
        out.extend(self.form());
        if let Some(leave) = self.leave() {
            return out.push(leave);
        }
        let due = self.log.due().is_some_and(|due| due <= self.now);
        let writes = match self.log.failed {
            // Nothing was asked of the acceptor that needs the log; what is pending is tried again.
            Some(_) => due,
            None => {
                let hurry = std::mem::take(&mut self.hurry) && !self.unlogged.is_empty();
                self.log.awaited
                    || due
                    || hurry
                    || self.log.renew
                    || self.log.bytes > self.limits.notes_bytes_max
            }
        };
        let writes = writes && !self.log.is_empty();
        let waits = writes && self.log.awaited && self.log.failed.is_none();
        if !waits || made(Mistake::RepliesBeforeWrite) {
            out.append(&mut self.said);
        }
        match writes {
            true => out.push(Action::Write),
            false => self.fetch(node, out),
        }
    }
    /// When the next turn is due although nobody asks.
    pub fn due(&self) -> Option<Millis> {
        let ticks = self.join.is_some() || !self.cuts.is_idle();
        self.log.due().into_iter().chain(ticks.then_some(self.now + join::TICK_MS)).min()
    }
    /// The node stops: what is pending is written.
    pub fn stop(&mut self, out: &mut Vec<Action>) {
        if !self.log.is_empty() {
            out.push(Action::Write);
        }
    }

    // ---- the log ----

    /// What [`Action::Write`] writes.
    pub fn pending(&self) -> &[Bytes] {
        &self.log.pending
    }
    /// Whether it has to begin a new segment although the present one has room.
    pub fn renews_log(&self) -> bool {
        self.log.renew
    }
    /// What a segment begins with.
    pub fn checkpoint(&self) -> Vec<Bytes> {
        self.acceptor.checkpoint_records().iter().map(Wire::to_bytes).collect()
    }
    /// [`Action::Write`] is over: what was pending is durable, and has begun a segment if there is one; or why that
    /// failed, for a person.
    pub fn written(
        &mut self,
        written: Result<Option<u64>, String>,
        node: &mut dyn Node,
        out: &mut Vec<Action>,
    ) {
        match written {
            Ok(segment) => {
                self.log.clear();
                self.log.failed = None;
                self.release_rows(out);
                if let Some(segment) = segment {
                    self.log.segments.push_back((segment, self.acceptor.ordering().ordered().clone()));
                    if std::mem::take(&mut self.log.renew) || self.log.segments.len() >= SEGMENTS_MAX {
                        out.push(Action::Flush);
                    }
                }
                out.append(&mut self.said);
            }
            Err(reason) => {
                self.log.failed = Some(reason);
                // Tried again after a while, with the same records first.
                self.log.since = Some(self.now);
                // What is not durable is not told: whoever waits asks again.
                self.said.clear();
                self.said.push(Action::Generations(self.acceptor.generations()));
            }
        }
        self.fetch(node, out);
    }

    /// What [`Action::Rows`] is about.
    pub fn logged(&mut self) -> impl Iterator<Item = FeedItem> + '_ {
        self.logged.drain(..)
    }

    fn remember(&mut self, record: &Record) {
        let record = record.to_bytes();
        self.log.bytes += record.len();
        self.log.pending.push(record);
        self.log.since.get_or_insert(self.now);
    }
    /// Gives the rows what the log knows.
    fn release_rows(&mut self, out: &mut Vec<Action>) {
        if !self.unlogged.is_empty() {
            self.logged.append(&mut self.unlogged);
            if !matches!(out.last(), Some(Action::Rows)) {
                out.push(Action::Rows);
            }
        }
    }

    // ---- requests ----

    /// An instance or another storage node asks.
    pub fn request(
        &mut self,
        from: ConnectionId,
        request: Request,
        node: &mut dyn Node,
        out: &mut Vec<Action>,
    ) {
        let taken = match &request {
            Request::Status { settled, .. } => {
                let (applied, durable, own) = (&self.applied, &self.durable, self.disk.membership);
                let status = catch_up::status(&self.acceptor, applied, durable, own, settled);
                self.say(from, status);
                if self.is_member() {
                    self.say(from, Reply::PurgeStatus(self.purge_status()));
                }
                return;
            }
            Request::Base(id) => {
                if self.is_member() {
                    self.say(from, Reply::Base(*id, self.acceptor.base()));
                }
                return;
            }
            Request::Fetch { id, txns } => {
                let known = catch_up::known(self.acceptor.ordering(), txns);
                return out.push(Action::Fetch(from, *id, known));
            }
            Request::Readers { txn, late } => return self.readers(from, *txn, *late, node),
            Request::Decide { txn, .. } => self.takes_decision(*txn),
            Request::Prepare { txn, ballot, .. } if self.is_the_writers(*txn, *ballot, node) => return,
            Request::Activated(_) => self.takes_notes(),
            Request::ReadIndex { .. } | Request::Generations(_) => {
                self.is_member() && self.log.failed.is_none()
            }
            request => match self.refusal_of(request) {
                Some(reason) => {
                    if let Some(txn) = subject(request) {
                        self.say(from, Reply::Unable { txn, reason });
                    }
                    return;
                }
                None => match self.leased(request, node) {
                    Some(reply) => return self.say(from, reply),
                    None => true,
                },
            },
        };
        if taken {
            self.handle(Some(from), request, node, out);
        }
    }

    /// Answers the protocol's questions. With what a node has accepted goes a lease to read without asking, and with an
    /// accept who has one.
    fn answer(&mut self, to: ConnectionId, mut reply: Reply, node: &mut dyn Node) {
        let now = self.now;
        match &mut reply {
            _ if self.acceptor.quorum.mode() == Mode::SingleMaster => {}
            Reply::Index { lease, .. } => *lease = instances(node, |instances| instances.may_read(to, now)),
            Reply::Voted { txn, vote: Vote::Accept }
            | Reply::Accepted { txn, value: Outcome::Commit, .. } => {
                if let Some(readers) = instances(node, |instances| instances.readers.all(now)) {
                    self.say(to, Reply::Readers { txn: *txn, readers, earlier: false });
                }
            }
            _ => {}
        }
        self.say(to, reply);
    }

    /// Says who may read without asking and lacks the transaction, if it is known here to be committed, for good.
    fn readers(&mut self, to: ConnectionId, txn: TxnId, late: bool, node: &mut dyn Node) {
        if !self.is_member() || !self.acceptor.ordering().committed().sees(txn) {
            return;
        }
        let now = self.now;
        if let Some(readers) = instances(node, |instances| instances.readers_without(txn, late, now)) {
            self.log.awaited |= !self.log.is_empty();
            self.say(to, Reply::Readers { txn, readers, earlier: true });
        }
    }

    fn say(&mut self, to: ConnectionId, reply: Reply) {
        self.said.push(Action::Reply(to, reply));
    }

    fn takes_notes(&self) -> bool {
        self.is_member() && self.log.bytes < self.limits.stuck_bytes_max
    }

    /// Whether a decision is taken now. What is not is fetched later, in order: so neither a node that takes
    /// no proposals nor one that lacks something gathers what it cannot use yet.
    fn takes_decision(&self, txn: TxnId) -> bool {
        let ordering = self.acceptor.ordering();
        let behind = || self.crowded() || ordering.ahead_len() >= self.limits.ahead_max;
        let usable = || {
            self.acceptor.has_state(txn) || Some(txn.seq.0) == ordering.settled(txn.stream()).0.checked_add(1)
        };
        self.takes_notes() && (usable() || !behind())
    }

    /// Why a request of the protocol is refused, for a person. With a full disk only what is new is: what was
    /// begun is decided in the room that is reserved for it, and so is a transaction that frees space.
    fn refusal_of(&self, request: &Request) -> Option<String> {
        match request {
            Request::Propose(txn) if !self.acceptor.has_state(txn.id) => {
                let exempt = self.trouble.is_some() && self.space.reserve && frees_space(&txn.writes);
                self.refusal_with(self.trouble.as_ref().filter(|_| !exempt))
            }
            _ => self.cannot_vote(),
        }
    }

    /// What whoever wants the writer's seat is told while its holder has a lease.
    fn leased(&self, request: &Request, node: &mut dyn Node) -> Option<Reply> {
        match *request {
            Request::Fence { seat: WRITER_SEAT, epoch, run, ballot }
                if self.acceptor.quorum.mode() == Mode::SingleMaster =>
            {
                let now = self.now;
                let admitted = instances(node, |instances| instances.vigil.admits(run, epoch, now));
                (!admitted).then_some(Reply::Leased(WRITER_SEAT, epoch, ballot))
            }
            _ => None,
        }
    }

    /// Whether only the writer may decide the transaction now: it reads by itself, and would not see a commit that a
    /// reader has brought about. Whoever needs it asks again.
    fn is_the_writers(&self, txn: TxnId, ballot: Ballot, node: &mut dyn Node) -> bool {
        self.acceptor.quorum.mode() == Mode::SingleMaster
            && txn.epoch == self.writer_epoch()
            && ballot.proposer != self.acceptor.holder(WRITER_SEAT)
            && instances(node, |instances| instances.vigil.is_kept(self.now))
    }

    /// Whether it takes no proposals now.
    fn crowded(&self) -> bool {
        self.trouble.is_some()
            || self.log.failed.is_some()
            || self.acceptor.undecided() >= self.limits.undecided_max
    }

    /// Why this node takes no proposals now, for a person.
    pub fn refusal(&self) -> Option<String> {
        self.refusal_with(self.trouble.as_ref())
    }

    fn refusal_with(&self, trouble: Option<&String>) -> Option<String> {
        let (id, most) = (self.disk.id.0, self.limits.undecided_max);
        let crowded = || {
            (self.acceptor.undecided() >= most).then(|| {
                format!(
                    "storage node {id}: {most} transactions are undecided, and it takes no more until some are \
                     decided"
                )
            })
        };
        let behind = || {
            self.acceptor.is_behind(self.limits.ahead_large_max).then(|| {
                format!(
                    "storage node {id}: it has missed something, and takes no proposals until it has that"
                )
            })
        };
        self.cannot_vote().or_else(|| trouble.cloned()).or_else(crowded).or_else(behind)
    }

    /// Why this node makes no promises now, for a person.
    fn cannot_vote(&self) -> Option<String> {
        let id = self.disk.id.0;
        match self.disk.membership {
            Membership::Member(_) => self.log.failed.clone(),
            Membership::Empty | Membership::Forming(_) => {
                Some("the volume is not formed yet: it needs all its storage nodes once".to_owned())
            }
            Membership::Lost(_) => {
                let lost = match &self.disk.damage {
                    Some(reason) => format!("storage node {id}: its rows are damaged ({reason})"),
                    None => format!("storage node {id} lost its disk"),
                };
                let state = self.join.as_ref().map(Join::describe).unwrap_or_default();
                Some(format!("{lost} and is being readmitted: {state}"))
            }
        }
    }

    fn handle(
        &mut self,
        from: Option<ConnectionId>,
        request: Request,
        node: &mut dyn Node,
        out: &mut Vec<Action>,
    ) {
        let mut votes = std::mem::take(&mut self.votes);
        // Also where a fence is refused that the lease's holder had been given up for.
        let mut seat = matches!(request, Request::Fence { .. });
        self.acceptor.handle(request, node.rows(), &mut votes);
        for action in votes.drain(..) {
            match action {
                acceptor::Action::Persist(record) => {
                    self.log.awaited = true;
                    self.remember(&record);
                }
                acceptor::Action::Note(record) => self.remember(&record),
                acceptor::Action::Reply(reply) => {
                    if let Some(from) = from {
                        self.answer(from, reply, node);
                    }
                }
                acceptor::Action::Feed(items) => self.feed(items, out),
                acceptor::Action::Contradicted(txn) => out.push(Action::News(News::Contradicted(txn))),
                acceptor::Action::SeatsChanged => {
                    seat = true;
                    out.push(Action::SeatsChanged);
                }
                acceptor::Action::GenerationsChanged => {
                    self.said.push(Action::Generations(self.acceptor.generations()));
                }
            }
        }
        self.votes = votes;
        if seat {
            out.push(Action::Writer(self.writer_epoch()));
        }
    }

    fn feed(&mut self, items: Vec<FeedItem>, out: &mut Vec<Action>) {
        self.unlogged.extend(items.iter().cloned());
        // Subscribers get the decisions of a turn at once: each message wakes all of them.
        match out.iter_mut().rev().find(|action| !matches!(action, Action::Rows)) {
            Some(Action::Feed(begun)) => begun.extend(items),
            _ => out.push(Action::Feed(items)),
        }
        if self.log.pending.is_empty() {
            self.release_rows(out);
        }
    }
}

/// Why a disk that says that it is a member's does not vote, if so. `rows`: what its rows may include.
pub fn objection(id: StorageId, generation: Generation, log: &Acceptor, rows: &Vector) -> Option<String> {
    let ordered = log.ordering().ordered();
    if !ordered.covers(rows) {
        // Rows are given only what the log has: the log's end is gone, and promises with it.
        return Some(format!("the rows know {rows}, and the accept log ends at {ordered}"));
    }
    let other = log.generations().get(id) != generation;
    other.then(|| "another disk has taken this storage node's place".to_owned())
}

/// The transaction a request is about.
fn subject(request: &Request) -> Option<TxnId> {
    match request {
        Request::Propose(txn) => Some(txn.id),
        Request::Accept { txn, .. } | Request::Prepare { txn, .. } => Some(*txn),
        _ => None,
    }
}

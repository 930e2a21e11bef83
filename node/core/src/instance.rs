//! All that an instance decides about its volume: its seat, its proposals, and what it reads.
//!
//! ```text
//!            storage nodes: connected, gone, what they say ─┐              ┌─▶ send, close
//!                                 sessions: what they ask ──┼─▶ [`Machine`] ─┼─▶ apply to the cache
//!                                     a turn of the shell ──┘              └─▶ answer
//! ```
//!
//! The machine puts together what the other modules decide one by one: votes and recovery ([`Coordinator`]), who
//! becomes the writer ([`Election`]), connections ([`Links`]), reads ([`Blocks`], [`Present`]). Its own are the
//! seat (`seat`: taking, opening, losing and handing it over) and who waits for which commit (`commits`). A shell
//! tells it everything that happens, and does what it says, in that order.
//!
//! Invariants: whoever is answered finds applied what the answer relies on; a writer's lease is struck off before
//! the connection that it depends on is closed, and lasts until its sessions have been told that the seat is lost.

mod commits;
mod seat;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::blocks::Blocks;
use crate::coordinator::{Action as Step, Coordinator, Millis, Proposal};
use crate::election::{Election, WRITER_SEAT};
use crate::ids::{Epoch, RunId, Seat, StorageId, StreamId, TxnId, Vector};
use crate::links::{Links, Subscription};
use crate::present::{self, Present, SLOW_MS};
use crate::quorum::{Mode, Quorum};
use crate::readers::Unread;
use crate::wire::{Block, FeedItem, InstanceInfo, ReadBlock, Reply, Request, Role};

use commits::{Commits, Refusals};
use seat::{HandOver, Tenure};

pub use commits::CommitError;
pub use seat::Takeover;

/// Who asks, as the shell knows them: it gets them back with the answer.
pub trait Askers {
    type Commit;
    type Present;
    type Rows;
    type HandOver;
}

/// Who the instance is, and how long its sessions wait.
#[derive(Clone, Debug)]
pub struct Config {
    pub run: RunId,
    pub name: String,
    /// Its number: in multi-master mode that of its seat too.
    pub ordinal: u16,
    pub quorum: Quorum,
    /// How long a commit waits for its outcome, a large one while nothing more of it reaches the storage nodes.
    pub commit_timeout: Millis,
    /// How long a read waits for rows or for the present.
    pub read_timeout: Millis,
}

pub enum Ask<A: Askers> {
    /// Commit this. The ticket is given later.
    Commit(Proposal, A::Commit),
    /// Apply everything that was acknowledged anywhere before now.
    Present(A::Present),
    /// Read rows. The id is given later.
    Rows(ReadBlock, A::Rows),
    /// Finish what is in flight and give up the seat; `for_good`: never take one again.
    HandOver { for_good: bool, asker: A::HandOver },
    /// The writer is about to resign, and its successor is named: this instance, or another.
    Successor { me: bool },
}

pub enum Event<A: Askers> {
    /// A storage node is connected and votes; `near`: it is in the instance's zone.
    Up { node: StorageId, near: bool },
    /// Its connection is gone, or about to be closed from here.
    Down(StorageId),
    /// It says something.
    Said(StorageId, Reply),
    /// A session asks.
    Asked(Ask<A>),
    /// No history is to be taken until the next turns: a fault that somebody has ordered.
    Deaf,
    /// Everything that was there has been dealt with. Comes every few milliseconds while the machine is
    /// [`Machine::busy`], and many times a second otherwise.
    Turn {
        /// The oldest snapshot in use.
        low: Vector,
    },
}

pub enum Answer<A: Askers> {
    /// How the commit ended.
    Commit(A::Commit, Result<TxnId, CommitError>),
    /// A vector that includes the present, and is applied; or why there is none.
    Present(A::Present, Result<Vector, String>),
    /// The rows, or why there are none.
    Rows(A::Rows, Result<Block, String>),
    /// The seat is given up, and others know.
    HandOver(A::HandOver),
}

/// What to do, in this order.
pub enum Action<A: Askers> {
    /// Send to a storage node, if it is connected.
    Send(StorageId, Request),
    /// Send to every connected storage node.
    Broadcast(Request),
    /// Close the connection to a storage node, if it is still there, and make a new one.
    Close(StorageId),
    /// Apply decided transactions to the cache, in this order.
    Apply(Vec<FeedItem>),
    /// Forget every cached row and go on from this vector.
    Reset(Vector),
    /// Nobody anywhere reads below this vector.
    LowWater(Vector),
    /// The volume purges tombstones: [`crate::cache::Cache::begin_purging`].
    Purging,
    /// Reads may be served before this time; [`Millis::MAX`]: always.
    ReadsUntil(Millis),
    /// Multi-master: before this time whatever is applied is the present; 0: that has to be asked.
    PresentUntil(Millis),
    /// The seat is held and everything before it applied, writes may begin; `None`: it is lost, and open transactions
    /// that wrote cannot commit any more.
    Seat(Option<StreamId>),
    /// Answer a session.
    Answer(Answer<A>),
    /// A line for the log: what, and details.
    Log(Level, &'static str, String),
}

/// How much a line of the log matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Something has changed.
    Info,
    /// Something is wrong, and the instance goes on regardless.
    Warn,
}

/// What an instance says of itself.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Status {
    /// Storage nodes that vote and are connected.
    pub nodes_up: usize,
    /// The seat held and open for writing, with its epoch.
    pub seat: Option<(Seat, Epoch)>,
    pub taking: bool,
    /// True once the decided history is followed, has once been at the present, and a read quorum is connected.
    pub following: bool,
    /// The newest writer known (single-master), with its epoch.
    pub writer: Option<(String, Epoch)>,
    pub instances: Vec<InstanceInfo>,
    /// Upper bound of this instance's lag behind the present when it was last measured, in microseconds.
    pub lag_us: Option<u64>,
    /// How the seat was taken: from whom, why, and in how many milliseconds from noticing.
    pub takeover: Option<Takeover>,
}

pub struct Machine<A: Askers> {
    config: Config,
    time: Duration,
    now: Millis,
    coordinator: Coordinator,
    election: Election,
    links: Links,
    blocks: Blocks<A::Rows>,
    present: Present<A::Present>,
    /// When the last probe of the present began, which measures the lag.
    probed: Duration,
    lag_us: Option<u64>,
    /// What the shell has applied, once it has done what it was told.
    applied: Vector,
    /// The oldest snapshot in use when the last turn ended.
    low: Vector,
    /// The history was reset in this turn.
    restarted: bool,
    reads_until: Millis,
    present_until: Millis,
    /// Others' transactions have been applied, and nobody was told yet.
    news: bool,
    tenure: Tenure,
    handing_over: Vec<HandOver<A::HandOver>>,
    commits: Commits<A::Commit>,
    unread: Unread<A::Commit>,
    refusals: Refusals,
    jitter: u64,
}

impl<A: Askers> Machine<A> {
    pub fn new(config: Config) -> Machine<A> {
        let (quorum, run) = (config.quorum, config.run);
        Machine {
            time: Duration::ZERO,
            now: 0,
            coordinator: Coordinator::new(quorum, run),
            election: Election::new(run, quorum),
            links: Links::new(quorum, usize::from(config.ordinal)),
            blocks: Blocks::new(quorum.nodes(), config.read_timeout),
            present: Present::new(quorum.read(), config.read_timeout),
            probed: Duration::ZERO,
            lag_us: None,
            applied: Vector::new(),
            low: Vector::new(),
            restarted: false,
            reads_until: Millis::MAX,
            present_until: 0,
            news: false,
            tenure: Tenure::default(),
            handing_over: Vec::new(),
            commits: Commits::new(config.commit_timeout),
            unread: Unread::new(run, quorum),
            refusals: Refusals::new(quorum),
            jitter: run.0.wrapping_mul(0x9e37_79b9_7f4a_7c15),
            config,
        }
    }
    /// Bulk records travel in pieces of this size.
    pub fn with_pieces(mut self, bytes: usize) -> Machine<A> {
        self.coordinator = self.coordinator.with_pieces(bytes);
        self
    }

    /// From now on nobody writes for so long after a writer is gone: at least, and at most. Zero: a failover is as quick as it
    /// can be.
    pub fn pause_failovers(&mut self, least: Millis, most: Millis) {
        self.tenure.pause = (least, most.max(least));
    }

    /// Something happens at `time`, which never goes back. What is to be done is added to `out`.
    pub fn step(&mut self, event: Event<A>, time: Duration, out: &mut Vec<Action<A>>) {
        self.time = time;
        self.now = Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX);
        match event {
            Event::Up { node, near } => {
                self.links.up(node, near, self.now);
                self.coordinate(out, |coordinator| coordinator.node_up(node));
            }
            Event::Down(node) => self.lost(node, out),
            Event::Said(node, reply) => self.reply(node, reply, out),
            Event::Asked(ask) => self.asked(ask, out),
            Event::Deaf => self.deaf(out),
            Event::Turn { low } => self.turn(low, out),
        }
    }
    /// Whether something is under way that a turn may bring on.
    pub fn busy(&self) -> bool {
        self.coordinator.in_flight() > 0
            || self.taking()
            || self.tenure.held().is_none() && self.election.waits()
            || !self.commits.parked.is_empty()
            || !self.unread.waiting.is_empty()
            || self.present.awaits_feed()
            || !self.handing_over.is_empty()
    }
    /// How many commits have been proposed and are not answered.
    pub fn proposed(&self) -> usize {
        self.coordinator.proposed() + self.unread.waiting.len()
    }
    /// What the shell has applied, if it has done what it was told.
    pub fn applied(&self) -> &Vector {
        &self.applied
    }
    /// How many refused proposals have been made again.
    pub fn proposed_again(&self) -> u64 {
        self.commits.again
    }
    pub fn status(&self) -> Status {
        let nodes_up = self.coordinator.nodes_up();
        Status {
            nodes_up,
            seat: self.seat().map(|stream| (stream.seat, stream.epoch)),
            taking: self.taking(),
            // Not before it has been at the present once: until then its snapshots may be from before its time.
            following: self.links.feed.is_some()
                && nodes_up >= self.config.quorum.read()
                && self.lag_us.is_some(),
            writer: self.writer(),
            instances: self.election.instances().into_iter().cloned().collect(),
            lag_us: self.lag_us,
            takeover: self.tenure.takeover.clone(),
        }
    }
    fn writer(&self) -> Option<(String, Epoch)> {
        let holder = self.election.holder(WRITER_SEAT).filter(|_| self.mode() == Mode::SingleMaster)?;
        let name = match holder.run == self.config.run {
            true => &self.config.name,
            false => &self.election.instance(holder.run)?.name,
        };
        holder.active.then(|| (name.clone(), holder.epoch))
    }
    /// What is under way, for a person who looks for what hangs.
    pub fn describe(&self) -> String {
        format!(
            "{:?}, applied {}, feed {:?}, {} commits proposed, {} parked and {} not read everywhere, {}",
            self.tenure.standing,
            self.applied,
            self.links.feed,
            self.commits.proposed.len(),
            self.commits.parked.len(),
            self.unread.waiting.len(),
            self.coordinator.describe()
        )
    }

    fn mode(&self) -> Mode {
        self.config.quorum.mode()
    }
    /// A number that is nobody else's.
    fn jitter(&mut self) -> u64 {
        self.jitter = self.jitter.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        self.jitter >> 33
    }

    /// Lets the coordinator do something, and does what it wants.
    fn coordinate<R>(&mut self, out: &mut Vec<Action<A>>, act: impl FnOnce(&mut Coordinator) -> R) -> R {
        self.coordinator.now = self.now;
        let result = act(&mut self.coordinator);
        let mut steps = std::mem::take(&mut self.coordinator.out);
        for step in steps.drain(..) {
            match step {
                Step::Send(node, request) => out.push(Action::Send(node, request)),
                Step::Broadcast(request) => out.push(Action::Broadcast(request)),
                Step::Apply(item) => self.apply(vec![item], out),
                Step::Finish(ticket, finish) => self.finish(ticket, finish, out),
                Step::Progress(ticket) => self.commits.progress(ticket, self.now),
                Step::Resolved(..) => {} // storage nodes have been told
                Step::Seated(stream) => self.seat_taken(stream),
                Step::TakeFailed(granted) => self.take_failed(granted),
                Step::Unseated(_) => self.lose_seat("a storage node reports a newer epoch", out),
                Step::NodeUnable(node, reason) => {
                    if self.refusals.unable(node, &reason, self.now) {
                        let details = format!("storage node {}: {reason}", node.0);
                        out.push(Action::Log(Level::Warn, "a storage node cannot vote", details));
                    }
                }
            }
        }
        self.coordinator.out = steps;
        result
    }

    fn apply(&mut self, items: Vec<FeedItem>, out: &mut Vec<Action<A>>) {
        for item in &items {
            let (seat, to) = item.reaches();
            self.applied.advance(seat, to);
        }
        match out.last_mut() {
            Some(Action::Apply(before)) => before.extend(items),
            _ => out.push(Action::Apply(items)),
        }
    }

    /// Somebody waits for this transaction: at once if its writer is gone, else after some patience.
    fn resolve(&mut self, txn: TxnId, out: &mut Vec<Action<A>>) {
        let patience = self.election.patience(txn, self.present.rival_patience(self.now));
        self.coordinate(out, |coordinator| coordinator.resolve(txn, patience));
    }

    // ---- storage nodes ----

    /// The connection is gone, or is closed now: not before its lease counts no more.
    fn lost(&mut self, node: StorageId, out: &mut Vec<Action<A>>) {
        self.links.down(node);
        self.tell_lease(out);
        self.tell_present(out);
        out.push(Action::Close(node));
        self.node_gone(node, out);
    }

    fn node_gone(&mut self, node: StorageId, out: &mut Vec<Action<A>>) {
        self.election.lost(node);
        self.coordinate(out, |coordinator| coordinator.node_down(node));
        self.links.left(node);
        for id in self.blocks.asked_of(node) {
            self.send_block(id, out);
        }
    }

    fn reply(&mut self, node: StorageId, reply: Reply, out: &mut Vec<Action<A>>) {
        match reply {
            Reply::Beat { beat, lease } => {
                let again = self.links.heard(node, beat, lease);
                self.tell_lease(out);
                if again {
                    self.coordinate(out, |coordinator| coordinator.node_up(node));
                }
            }
            Reply::Topology { seats, instances } => {
                self.election.view(node, seats, instances);
                let election = &self.election;
                self.unread.keep(|run| election.instance(run).is_some());
            }
            Reply::Index { id, committed, pending, current, lease } => {
                let named = present::named(committed, &pending, self.coordinator.stream());
                if !current {
                    self.lose_seat("storage has granted a newer epoch", out);
                }
                self.present.answered(node, id, &named, self.now);
                self.links.reads.answered(node, id, lease, &named);
            }
            Reply::Readers { txn, readers, earlier } => {
                if txn.seat == self.own_seat() {
                    self.unread.said(node, txn, &readers, earlier);
                    self.tell_read(out);
                }
            }
            Reply::Applied { run, applied } => {
                self.unread.applied(run, applied);
                self.tell_read(out);
            }
            Reply::Purging => out.push(Action::Purging),
            Reply::Subscribed { number } => self.links.subscribed(node, number),
            Reply::Feed { items, low } if self.links.feeds(node) => self.feed(items, low, out),
            Reply::FeedReset { at } if self.links.feeds(node) => self.restart(node, at, out),
            Reply::Feed { .. } | Reply::FeedReset { .. } => {}
            Reply::Block(block) => {
                if let Some(reader) = self.blocks.answered(block.id) {
                    out.push(Action::Answer(Answer::Rows(reader, Ok(block))));
                }
            }
            Reply::ReadRefused { id, reason } => {
                if let Some(again) = self.blocks.refused(id) {
                    self.refusals.last = Some(reason);
                    if again {
                        self.send_block(id, out);
                    }
                }
            }
            Reply::ReadLater { id } => {
                if self.blocks.later(id, self.now) == Some(true) {
                    self.send_block(id, out);
                }
            }
            Reply::Refused { reason } => self.refusals.last = Some(reason),
            other => {
                if matches!(other, Reply::Voted { .. }) {
                    self.refusals.able(node);
                }
                self.coordinate(out, |coordinator| coordinator.reply(node, other));
            }
        }
    }

    fn feed(&mut self, items: Vec<FeedItem>, low: Vector, out: &mut Vec<Action<A>>) {
        let own = self.own_seat();
        let mine = |item: &&FeedItem| item.reaches().0 == own;
        self.coordinate(out, |coordinator| {
            items.iter().filter(mine).for_each(|item| coordinator.observe_own(item));
        });
        self.news = true;
        self.apply(items, out);
        out.push(Action::LowWater(low));
        let applied = self.applied.clone();
        self.coordinate(out, |coordinator| coordinator.observe(&applied));
    }

    /// The history between what is applied and the vector is not to be had any more.
    fn restart(&mut self, node: StorageId, at: Vector, out: &mut Vec<Action<A>>) {
        let details = format!("storage node {} goes on from {at}", node.0);
        out.push(Action::Log(Level::Info, "the history is gone: starting over with an empty cache", details));
        self.coordinate(out, |coordinator| coordinator.observe_jump(&at));
        self.applied.join(&at);
        (self.restarted, self.news) = (true, true);
        out.push(Action::Reset(at));
    }

    // ---- sessions ----

    fn asked(&mut self, ask: Ask<A>, out: &mut Vec<Action<A>>) {
        match ask {
            Ask::Commit(proposal, asker) => self.commit(proposal, asker, out),
            Ask::Present(asker) => self.present.ask(asker, self.now),
            Ask::Rows(request, asker) => {
                let id = self.blocks.arrive(request, asker, self.now);
                self.send_block(id, out);
            }
            Ask::HandOver { for_good, asker } => self.hand_over(for_good, asker),
            Ask::Successor { me } => self.prepare_succession(me),
        }
    }

    fn send_block(&mut self, id: u64, out: &mut Vec<Action<A>>) {
        let asked = self.blocks.send(id, |last| self.links.for_rows(last, self.now), &self.low, self.now);
        if let Some((node, request)) = asked {
            out.push(Action::Send(node, Request::Read(request)));
        }
    }

    /// Not as the writer, and not without one: then this may be the next, and has to know everything.
    fn deaf(&mut self, out: &mut Vec<Action<A>>) {
        if self.seat().is_none() && self.writer().is_some() {
            let feed = self.links.deaf(self.now);
            out.extend(feed.map(|node| Action::Send(node, Request::Unsubscribe)));
        }
    }

    // ---- time ----

    fn turn(&mut self, low: Vector, out: &mut Vec<Action<A>>) {
        self.low = low;
        self.coordinate(out, |coordinator| coordinator.tick());
        self.heartbeat(out);
        self.mind_links(out);
        self.mind_seat(out);
        self.mind_commits(out);
        self.mind_handing_over(out);
        self.mind_present(out);
        self.mind_readers(out);
        self.mind_blocks(out);
    }

    fn heartbeat(&mut self, out: &mut Vec<Action<A>>) {
        let seated = self.tenure.held().filter(|_| self.mode() == Mode::SingleMaster);
        let epoch = seated.map_or(Epoch(0), |stream| stream.epoch);
        let Some(beat) = self.links.beat(epoch, self.now) else { return };
        // From the moment it takes the seat, so that nobody takes the new holder for one that has resigned.
        let holds = self.seat().is_some() || self.taking();
        let role = if holds { Role::Writer } else { Role::Reader };
        let lag = self.lag_us.filter(|_| self.seat().is_none() || self.mode() == Mode::MultiMaster);
        let lag_us = lag.map_or(0, |us| u32::try_from(us).unwrap_or(u32::MAX));
        // Storage nodes vote against a proposal that has not seen what they have purged.
        let low = match self.mode() {
            Mode::MultiMaster => self.commits.deps().fold(self.low.clone(), |low, deps| low.meet(deps)),
            Mode::SingleMaster => self.low.clone(),
        };
        let applied = self.applied.clone();
        out.push(Action::Broadcast(Request::Heartbeat { beat, role, epoch, applied, low, lag_us }));
    }

    fn mind_links(&mut self, out: &mut Vec<Action<A>>) {
        if let Some(milliseconds) = self.links.turn(self.now) {
            let details = format!("for {milliseconds} ms");
            out.push(Action::Log(Level::Warn, "the volume's thread was held up", details));
        }
        while let Some(node) = self.links.fallen_silent(self.now) {
            let details = format!("storage node {}", node.0);
            out.push(Action::Log(Level::Warn, "a storage node is connected but silent", details));
            self.node_gone(node, out);
        }
        if let Some(Subscription { to, number, instead_of }) =
            self.links.mind_feed(&mut self.present, self.now)
        {
            out.extend(instead_of.map(|node| Action::Send(node, Request::Unsubscribe)));
            out.push(Action::Send(to, Request::Subscribe { number, from: self.applied.clone() }));
        }
    }

    fn mind_present(&mut self, out: &mut Vec<Action<A>>) {
        let now = self.now;
        if (self.seat().is_none() || self.mode() == Mode::MultiMaster) && self.present.probe(now) {
            self.probed = self.time;
        }
        if let Some(id) = self.present.begin(now) {
            let holds = self.seat().map(|stream| (stream.seat, stream.epoch));
            self.links.reads.asked(id, now);
            out.push(Action::Broadcast(Request::ReadIndex { id, holds }));
        }
        for asker in self.present.reached(&self.applied) {
            match asker {
                Some(asker) => {
                    out.push(Action::Answer(Answer::Present(asker, Ok(self.applied.clone()))));
                }
                None => {
                    let lag = self.time.saturating_sub(self.probed).as_micros();
                    self.lag_us = Some(u64::try_from(lag).unwrap_or(u64::MAX));
                }
            }
        }
        for txn in self.present.unresolved(&self.applied, now) {
            self.resolve(txn, out);
        }
        for (wanted, missing) in self.present.slow(&self.applied, now) {
            let details = format!("wanted {wanted}, first missing {missing:?}; {}", self.describe());
            out.push(Action::Log(Level::Warn, "reading the present takes long", details));
        }
        for asker in self.present.expire(now) {
            let reason = "no read quorum of storage nodes answered in time".to_owned();
            out.push(Action::Answer(Answer::Present(asker, Err(reason))));
        }
    }

    // ---- reads that ask nobody (multi-master) ----

    /// Answers those whose commits every reader sees now.
    fn tell_read(&mut self, out: &mut Vec<Action<A>>) {
        let seen = self.unread.seen().into_iter();
        out.extend(seen.map(|(txn, asker)| Action::Answer(Answer::Commit(asker, Ok(txn)))));
    }

    fn mind_readers(&mut self, out: &mut Vec<Action<A>>) {
        if self.mode() == Mode::SingleMaster {
            return;
        }
        self.tell_present(out);
        if std::mem::take(&mut self.news)
            && let Some(node) = self.links.feed
        {
            out.push(Action::Send(node, Request::Applied(self.applied.clone())));
        }
        out.extend(self.unread.ask(self.now).map(Action::Broadcast));
        for asker in self.unread.expire(self.now) {
            let reason = "it is committed, but not every instance may see it yet".to_owned();
            out.push(Action::Answer(Answer::Commit(asker, Err(CommitError::Unknown(reason)))));
        }
    }

    /// Says until when what is applied is the present, if that has changed.
    fn tell_present(&mut self, out: &mut Vec<Action<A>>) {
        let until = self.links.reads.until(&self.applied);
        if until != self.present_until {
            self.present_until = until;
            out.push(Action::PresentUntil(until));
        }
    }

    fn mind_blocks(&mut self, out: &mut Vec<Action<A>>) {
        for reader in self.blocks.expire(self.now) {
            let reason = self.refusals.last.clone();
            let reason = reason.unwrap_or_else(|| "no storage node answered in time".to_owned());
            out.push(Action::Answer(Answer::Rows(reader, Err(reason))));
        }
        if std::mem::take(&mut self.restarted) {
            // They were asked for snapshots that are gone now.
            for id in self.blocks.refused_before() {
                self.send_block(id, out);
            }
        }
        for (id, late) in self.blocks.slow(self.now) {
            if let Some(node) = late {
                self.links.late(node, self.now);
            }
            self.send_block(id, out);
        }
    }
}

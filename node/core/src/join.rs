//! A disk that lost its votes comes back as a new one (`docs/rfcs/0005-readmission.md`).
//!
//! ```text
//! Ask ─ a write quorum reports ─▶ Base ─▶ Copy rows ─▶ Settle ─ all that was reported is known ─▶ Persist ─▶ member
//!  ▲                               │                     │
//!  └───────── the peer is gone, or no answer in time ────┘
//! ```
//!
//! Rows may come from several members: every block is as of some moment after the state that the copy began with, and
//! what was decided since is followed. So a member that goes away costs a block, not the copy.
//!
//! From `Base` on the acceptor follows the volume as any node that missed something does ([`crate::catch_up`]); the
//! rows take what is decided and what is copied in any order, since a version never replaces a higher one. Nothing
//! is voted, promised or read here until the end. A crash on the way begins again: nothing depends on what is here.
//!
//! What members report as undecided is recovered by this node's own coordinator, as any instance could.
//!
//! Actions are performed in the order given. What the node cannot do at once it reports: [`Join::announced`] once a
//! new generation is durable, [`Join::durable`] once the rows are.

use std::collections::BTreeMap;

use crate::acceptor::{Checkpoint, SeatState};
use crate::catch_up::CatchUp;
use crate::coordinator::{Action as Wish, Coordinator, Millis};
use crate::ids::{Key, RunId, Seat, StorageId, Vector};
use crate::keeper::{Action as Step, News};
use crate::membership::{Generation, Generations, JoinReport, Joiner};
use crate::ordering::Ordering;
use crate::purge;
use crate::quorum::Quorum;
use crate::wire::{Block, Membership, ReadBlock, Reply, Request, RowVersions};

/// How often time passes for a disk that joins.
pub(crate) const TICK_MS: Millis = 10;
const ASK_AGAIN_MS: Millis = 500;
/// After a member has refused rows: it has too much to do, or has just begun.
const REFUSED_PAUSE_MS: Millis = 100;
/// A reported transaction is left alone for this long: its own writer normally decides it.
const RESOLVE_PATIENCE_MS: Millis = 50;
const RESOLVE_AGAIN_MS: Millis = 200;
const RESOLVE_MAX: usize = 256;

/// How long a disk that joins waits, and how much it takes at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// A peer that has not answered by then is replaced by another one.
    pub answer_ms: Millis,
    /// When not all that was reported is known by then, the copy was of a member that is stuck itself.
    pub settle_ms: Millis,
    /// The rows of one answer.
    pub block_bytes: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { answer_ms: 10_000, settle_ms: 30_000, block_bytes: 1 << 20 }
    }
}

/// What a disk begins its copy with.
#[derive(Debug)]
pub(crate) struct Begin {
    /// Whose copy it is.
    pub(crate) from: StorageId,
    /// That member's state without its votes and promises; the rows follow from its vector on.
    pub(crate) checkpoint: Checkpoint,
    /// What the reporters have promised.
    pub(crate) seats: BTreeMap<Seat, SeatState>,
    pub(crate) generations: Generations,
}

/// Why another member is asked, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Setback {
    #[error("no answer in time")]
    NoAnswer,
    /// The member refuses rows, and says why.
    #[error("a member refuses rows: {0}")]
    Refused(String),
    #[error("the member is gone")]
    PeerGone,
    #[error("what was under way is not decided")]
    Undecided,
}

/// What a disk that joins wants.
#[derive(Debug)]
pub(crate) enum Action {
    /// Of the node that it is in.
    Node(Step),
    /// Forget the rows, the feed and all that was not yet logged, and begin with this.
    Begin(Box<Begin>),
    /// A decision for the acceptor; nobody waits for an answer.
    Take(Request),
}

enum Stage {
    /// Learning what exists.
    Ask,
    /// Waiting for a state to begin from; from nobody while no reporter is there.
    Base { source: Option<(StorageId, u64)>, until: Millis },
    /// Copying rows; one question at a time. Nobody is asked for a moment after a refusal, and while no member is
    /// there.
    Copy { source: Option<(StorageId, u64)>, rows: Copying, until: Millis },
    /// Everything is copied; waiting until all that was reported is known.
    Settle { reach: Vector, until: Millis },
    /// Nothing more is taken until the rows are durable.
    Persist { ordered: Vector },
}

/// How far a copy of rows is.
#[derive(Clone)]
struct Copying {
    /// The first key that is not copied.
    start: Key,
    /// Where the state that it began with is.
    base: Vector,
    /// Where the blocks are, together.
    reach: Vector,
}

/// What a disk that joins sees of the node it is in.
#[derive(Clone, Copy)]
pub(crate) struct Around<'a> {
    pub(crate) now: Millis,
    /// What the acceptor knows to be decided.
    pub(crate) ordering: &'a Ordering,
    pub(crate) peers: &'a CatchUp,
    /// How far the rows are.
    pub(crate) applied: &'a Vector,
    /// Whether the rows have been given everything that is ordered.
    pub(crate) released: bool,
}

/// A disk on its way in.
pub struct Join {
    own: StorageId,
    quorum: Quorum,
    limits: Limits,
    /// Random name of the new disk.
    disk: u64,
    /// Which disk this was before.
    before: Generation,
    /// Once it is announced to the members.
    generation: Option<Generation>,
    known: Generations,
    volume: Option<u64>,
    joiner: Joiner,
    coordinator: Coordinator,
    stage: Stage,
    asked: Option<Millis>,
    next_id: u64,
    tries: usize,
    bytes: u64,
    /// What is wanted; whoever lets it do something takes that away.
    pub(crate) out: Vec<Action>,
}

impl Join {
    /// Nobody has been asked yet. `before` is the generation that this disk had, `disk` a random name for the new
    /// one, `run` names the recoveries it begins.
    pub(crate) fn new(
        own: StorageId,
        quorum: Quorum,
        run: RunId,
        before: Generation,
        disk: u64,
        limits: Limits,
    ) -> Join {
        Join {
            own,
            quorum,
            limits,
            disk,
            before,
            generation: None,
            known: Generations::default(),
            volume: None,
            joiner: Joiner::new(quorum),
            coordinator: Coordinator::new(quorum, run),
            stage: Stage::Ask,
            asked: None,
            next_id: 1,
            tries: 0,
            bytes: 0,
            out: Vec::new(),
        }
    }
    /// Whether the acceptor follows the volume, though it does not vote.
    pub(crate) fn follows(&self) -> bool {
        matches!(self.stage, Stage::Copy { .. } | Stage::Settle { .. })
    }
    /// What has been copied since the copy last began, roughly.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
    /// How far it is, for a person.
    pub fn describe(&self) -> String {
        let mebibytes = self.bytes >> 20;
        match &self.stage {
            Stage::Ask => {
                let reports = self.joiner.reporters().count();
                format!("{reports} members have reported what exists, a write quorum of them is needed")
            }
            Stage::Base { source: Some((from, _)), .. } => {
                format!("asking storage node {} for a copy", from.0)
            }
            Stage::Base { source: None, .. } => "no member that has reported what exists is there".to_owned(),
            Stage::Copy { source: Some((from, _)), .. } => {
                format!("copying from storage node {}, {mebibytes} MiB so far", from.0)
            }
            Stage::Copy { source: None, .. } => {
                format!("waiting for a member to copy from, {mebibytes} MiB so far")
            }
            Stage::Settle { .. } => "waiting until all that was under way is decided".to_owned(),
            Stage::Persist { .. } => format!("making {mebibytes} MiB durable"),
        }
    }

    fn want(&mut self, step: Step) {
        self.out.push(Action::Node(step));
    }
    /// Time passes; every [`TICK_MS`].
    pub(crate) fn tick(&mut self, around: Around) {
        self.coordinate(around, Coordinator::tick);
        match &self.stage {
            Stage::Ask => self.ask(around),
            Stage::Base { until, .. } if *until <= around.now => self.again(Setback::NoAnswer, around),
            Stage::Copy { source, until, .. } if *until <= around.now => {
                if source.is_some() {
                    self.want(Step::News(News::Elsewhere(Setback::NoAnswer)));
                }
                self.copy_on(around);
            }
            Stage::Settle { until, .. } if *until <= around.now => self.again(Setback::Undecided, around),
            Stage::Settle { reach, .. } => {
                let reach = reach.clone();
                self.settle(&reach, around);
            }
            Stage::Base { .. } | Stage::Copy { .. } | Stage::Persist { .. } => {}
        }
    }

    /// A peer answers. Gives back what is not the business of a disk that joins.
    pub(crate) fn reply(&mut self, peer: StorageId, reply: Reply, around: Around) -> Option<Reply> {
        match reply {
            Reply::JoinOk(node, generation, report) => {
                if node == self.own && Some(generation) == self.generation {
                    self.reported(peer, report, around);
                }
            }
            Reply::JoinNack(node, current) => {
                if node == self.own {
                    self.known = self.known.join(&Generations::default().with(node, current));
                }
            }
            Reply::Base(id, checkpoint) => self.based(peer, id, checkpoint, around),
            Reply::Block(block) => self.copied(block, around),
            Reply::ReadRefused { id, reason } => {
                if let Stage::Copy { source, until, .. } = &mut self.stage
                    && source.take_if(|(_, asked)| *asked == id).is_some()
                {
                    *until = around.now + REFUSED_PAUSE_MS;
                    self.want(Step::News(News::Elsewhere(Setback::Refused(reason))));
                }
            }
            // Its rows are not as far as the copy's beginning yet: another member's may be.
            Reply::ReadLater { id } => {
                if matches!(&self.stage, Stage::Copy { source: Some((_, asked)), .. } if *asked == id) {
                    self.copy_on(around);
                }
            }
            Reply::StatusIs { membership, .. } => {
                if let Membership::Member(volume) = membership {
                    self.volume.get_or_insert(volume);
                    self.coordinate(around, |coordinator| coordinator.node_up(peer));
                }
                return Some(reply);
            }
            Reply::Fetched { .. } => return Some(reply),
            reply => {
                if let Reply::Generations(generations) = &reply {
                    self.known = self.known.join(generations);
                }
                self.coordinate(around, |coordinator| coordinator.reply(peer, reply));
            }
        }
        None
    }

    pub(crate) fn peer_down(&mut self, peer: StorageId, around: Around) {
        self.coordinate(around, |coordinator| coordinator.node_down(peer));
        match &self.stage {
            Stage::Base { source: Some((from, _)), .. } if *from == peer => {
                self.again(Setback::PeerGone, around);
            }
            Stage::Copy { source: Some((from, _)), .. } if *from == peer => {
                self.want(Step::News(News::Elsewhere(Setback::PeerGone)));
                self.copy_on(around);
            }
            _ => {}
        }
    }

    // ---- Ask ----

    fn ask(&mut self, around: Around) {
        if self.asked.is_some_and(|asked| around.now.saturating_sub(asked) < ASK_AGAIN_MS) {
            return;
        }
        let enough = around.peers.members().len() >= self.quorum.write();
        let Some(volume) = self.volume.filter(|_| enough) else { return };
        self.asked = Some(around.now);
        let current = self.known.get(self.own);
        // Members take no other disk with a number that one has.
        let mine = |generation: &Generation| current == *generation || current.number < generation.number;
        match self.generation.filter(mine) {
            Some(generation) => self.ask_members(&Request::Join(self.own, generation), around),
            None => {
                let number = current.number.max(self.before.number) + 1;
                let generation = Generation { number, disk: self.disk };
                self.want(Step::Become(Membership::Lost(volume), generation));
            }
        }
    }

    /// The generation is durable: what is announced must be remembered.
    pub(crate) fn announced(&mut self, generation: Generation, around: Around) {
        self.generation = Some(generation);
        self.joiner = Joiner::new(self.quorum);
        self.ask_members(&Request::Join(self.own, generation), around);
    }

    fn ask_members(&mut self, request: &Request, around: Around) {
        let ask = |member| Action::Node(Step::Ask(member, request.clone()));
        self.out.extend(around.peers.members().into_iter().map(ask));
    }

    fn reported(&mut self, peer: StorageId, report: JoinReport, around: Around) {
        let before = self.joiner.complete();
        self.joiner.reported(peer, report);
        if !before && self.joiner.complete() && matches!(self.stage, Stage::Ask) {
            self.choose_source(around);
        }
    }

    fn again(&mut self, why: Setback, around: Around) {
        self.want(Step::News(News::Again(why)));
        self.choose_source(around);
    }

    fn choose_source(&mut self, around: Around) {
        let Some(from) = self.next_source(around.peers) else {
            self.stage = Stage::Base { source: None, until: around.now + ASK_AGAIN_MS };
            return;
        };
        let id = self.next_id();
        self.stage = Stage::Base { source: Some((from, id)), until: around.now + self.limits.answer_ms };
        self.want(Step::Ask(from, Request::Base(id)));
    }

    /// At first the member that is furthest; if that leads nowhere, another one.
    fn next_source(&mut self, peers: &CatchUp) -> Option<StorageId> {
        let members = peers.members();
        let usable: Vec<StorageId> = self.joiner.reporters().filter(|node| members.contains(node)).collect();
        self.tries += 1;
        match self.tries {
            1 => peers.furthest(&usable),
            tries => usable.get(tries % usable.len().max(1)).copied(),
        }
    }

    // ---- Base and Copy ----

    fn based(&mut self, peer: StorageId, id: u64, checkpoint: Checkpoint, around: Around) {
        if !matches!(&self.stage, Stage::Base { source, .. } if *source == Some((peer, id))) {
            return;
        }
        let generation = self.generation.expect("it was announced before anybody reported");
        let base = checkpoint.ordered.clone();
        let generations = self.known.with(self.own, generation);
        let begin = Begin { from: peer, checkpoint, seats: self.joiner.seats(), generations };
        self.out.push(Action::Begin(Box::new(begin)));
        let take = |(txn, outcome, body)| Action::Take(Request::Decide { txn, outcome, body });
        self.out.extend(self.joiner.decided().map(take));
        self.bytes = 0;
        self.next_block(peer, Copying { start: Key::new(), base, reach: Vector::new() }, around);
    }

    /// The rows that are still missing, from another member.
    fn copy_on(&mut self, around: Around) {
        let next = self.next_source(around.peers);
        let Stage::Copy { source, rows, until } = &mut self.stage else { return };
        match next {
            Some(from) => {
                let rows = rows.clone();
                self.next_block(from, rows, around);
            }
            None => (*source, *until) = (None, around.now + ASK_AGAIN_MS),
        }
    }

    fn next_block(&mut self, from: StorageId, rows: Copying, around: Around) {
        let id = self.next_id();
        let read = ReadBlock {
            id,
            start: rows.start.clone(),
            bytes_max: self.limits.block_bytes,
            // Older snapshots are read elsewhere; what they see is gone soon wherever there are writes.
            newest: true,
            at_least: rows.base.clone(),
            ..ReadBlock::default()
        };
        self.want(Step::Ask(from, Request::Read(read)));
        let until = around.now + self.limits.answer_ms;
        self.stage = Stage::Copy { source: Some((from, id)), rows, until };
    }

    fn copied(&mut self, block: Block, around: Around) {
        let Stage::Copy { source: Some((from, id)), rows, .. } = &self.stage else { return };
        if *id != block.id {
            return;
        }
        let (from, mut rows) = (*from, rows.clone());
        rows.reach.join(&block.at);
        let bytes = block.rows.iter().map(size).sum();
        self.bytes += bytes;
        if block.purged {
            self.want(Step::Purge(purge::Stage::Active));
        }
        self.want(Step::Copy(block.rows, bytes));
        let until = around.now + self.limits.settle_ms;
        match block.end {
            Some(next) => self.next_block(from, Copying { start: next, ..rows }, around),
            None => self.stage = Stage::Settle { reach: rows.reach, until },
        }
    }

    // ---- Settle and Persist ----

    fn settle(&mut self, reach: &Vector, around: Around) {
        let Around { now, ordering, .. } = around;
        let outstanding = self.joiner.outstanding(ordering);
        if self.asked.is_none_or(|asked| now.saturating_sub(asked) >= RESOLVE_AGAIN_MS) {
            self.asked = Some(now);
            // What is missing below known decisions keeps everything behind it from being applied anywhere.
            let missing = ordering.missing(RESOLVE_MAX);
            let unknown = outstanding.iter().chain(&missing).take(RESOLVE_MAX);
            self.coordinate(around, |coordinator| {
                unknown.for_each(|txn| coordinator.resolve(*txn, RESOLVE_PATIENCE_MS));
            });
        }
        let ordered = ordering.ordered();
        let level = around.applied == ordered && ordered.covers(reach) && around.released;
        // What this step hands to the acceptor is not in its order yet.
        let moves = self.out.iter().any(|action| matches!(action, Action::Take(_)));
        if outstanding.is_empty() && !self.joiner.behind(ordering) && level && !moves {
            // Older snapshots find their versions elsewhere.
            self.want(Step::Finish(ordered.clone()));
            self.stage = Stage::Persist { ordered: ordered.clone() };
        }
    }

    /// The rows are durable. Panics if the acceptor has been given anything since [`Step::Finish`].
    pub(crate) fn durable(&mut self, around: Around) {
        let Stage::Persist { ordered } = &self.stage else { return };
        assert!(around.ordering.ordered() == ordered, "nothing is taken while the rows are made durable");
        let volume = self.volume.expect("members have told their volume");
        let generation = self.generation.expect("it was announced before anybody reported");
        self.want(Step::Readmit(Membership::Member(volume), generation));
    }

    /// Lets the coordinator of what members reported do something, and does what it wants.
    fn coordinate(&mut self, around: Around, act: impl FnOnce(&mut Coordinator)) {
        self.coordinator.now = around.now;
        act(&mut self.coordinator);
        for wish in std::mem::take(&mut self.coordinator.out) {
            match wish {
                Wish::Send(node, request) => self.want(Step::Ask(node, request)),
                Wish::Broadcast(request) => {
                    self.ask_members(&request, around);
                    if matches!(request, Request::Decide { .. }) && self.follows() {
                        self.out.push(Action::Take(request));
                    }
                }
                Wish::Resolved(txn, outcome) => self.want(Step::News(News::Resolved(txn, outcome))),
                _ => {} // this node has no seat and proposes nothing
            }
        }
    }

    fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }
}

/// The bytes of a row's key and newest value.
fn size(row: &RowVersions) -> u64 {
    let value = row.versions.first().and_then(|version| version.value.as_ref());
    (row.key.len() + value.map_or(0, |value| value.len())) as u64
}

#[cfg(test)]
mod tests;

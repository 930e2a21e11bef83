//! A storage node's side of the protocol: votes, promises, fences, decisions.
//!
//! Rules: `docs/rfcs/0001-commit-protocol.md`, sections 3 to 5, 8 and 9 with part two. In short:
//!
//! - A vote is durable before it is sent and never changes. An accepted transaction *holds* the slots it
//!   writes and checks until it is decided, and for nothing else.
//! - In single-master mode nobody competes: the writer proposes nothing that overlaps with what is undecided of its
//!   own, and older epochs are closed before it begins. So nobody looks for other versions of the keys.
//! - Nothing is accepted in a fast vote that the rows cannot take ([`crate::storable`]). A ballot says what other votes
//!   have led to, and is not asked that.
//! - Of a large transaction the node has the bulk record before it says that it accepts.
//! - A proposal certifies its bases as committed, so a node that lags learns from it and does not reject it.
//! - A promise or a classic accept ends fast voting for its transaction, and reserves its slots against fast
//!   votes of others.
//! - A COMMIT in any ballot is accepted only if no other holder conflicts with its *writes*.
//! - A transaction that writes and checks a key *seals* it, as who deletes a row to which others may refer: it is not
//!   accepted if somebody whom it has not seen has checked the key, in whatever version, and in no ballot are both.
//! - Nothing is accepted in a fast vote that has not seen all that the rows may have purged ([`crate::purge`]).
//! - A fence is a promise for every transaction of the seat's older epochs, known or not; an accepted
//!   closing is an accepted ABORT for those that its list does not name.
//!
//! Invariants: at most one undecided transaction holds a slot for writing; a settled transaction is never
//! voted on again.
//!
//! [`Acceptor::handle`] and [`Acceptor::replay`] run the same code, so that what a restart rebuilds from
//! the log is what was there. What must be durable first is an [`Action::Persist`]: every reply that comes
//! after it in the list waits for it.

mod claims;
mod fences;
#[cfg(test)]
pub(crate) mod golden;
mod state;
#[cfg(test)]
mod tests;

pub use state::{Checkpoint, Record};

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use claims::{Claims, put_large, written};

pub(crate) use fences::{aborts, is_plausible, opens};
pub(crate) use state::SeatState;
use state::TxnState;

use crate::ids::{
    Ballot, Epoch, Height, Key, KeyMap, Outcome, RecordId, RunId, Seat, Seq, StorageId, TxnId, Vector, Ver,
};
use crate::membership::{Generation, Generations};
use crate::mistakes::{self, Mistake};
use crate::ordering::Ordering;
use crate::purge::is_floor;
use crate::quorum::{Mode, Quorum};
use crate::storable;
use crate::txn::{SharedTxn, Txn, Write};
use crate::wire::{Closing, FeedItem, Promise, Reply, Request, SeatInfo, Settled, Vote};

/// What the acceptor needs to know of what the node stores.
pub trait Rows {
    /// The newest version of the key among everything applied (tombstones count). One that a snapshot at `known` sees
    /// need not be found: whoever asks knows of it.
    fn latest(&mut self, key: &Key, known: &Vector) -> Option<Ver>;
    /// How much of the bulk record is here; all of it only once that is durable.
    fn held(&mut self, record: RecordId) -> u64;
    /// A large transaction with what it claims; `None` if its record is not here.
    fn whole(&mut self, txn: &SharedTxn) -> Option<SharedTxn>;
    /// Whether the rows take what a bulk record holds, as [`storable::takes_all`] says of small transactions. Where nobody
    /// knows, what cannot be applied is set aside later.
    fn fits(&mut self, _record: RecordId) -> bool {
        true
    }
    /// What has been applied that a snapshot at `known` does not see, if all of it is at hand. Then nobody has to ask for
    /// every key of a large transaction; and who seals keys can do it only then.
    fn since(&mut self, _known: &Vector) -> Option<Vec<SharedTxn>> {
        None
    }
    /// Tombstones that this vector sees may be gone, so that [`Rows::latest`] does not find them.
    fn purged(&mut self) -> Vector {
        Vector::new()
    }
}

/// What the node has to do, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Append to the log and make durable before any later [`Action::Reply`] is sent.
    Persist(Record),
    /// Append to the log; need not be durable before anything.
    Note(Record),
    /// Send to whoever asked.
    Reply(Reply),
    /// Decided, in an order in which it can be applied: to the rows and to every subscriber.
    Feed(Vec<FeedItem>),
    /// Somebody says the opposite of what was decided. What is known here stands.
    Contradicted(TxnId),
    /// A seat changed hands: tell every instance.
    SeatsChanged,
    /// A new disk took a storage node's number: tell everybody connected ([`Reply::Generations`]) before any
    /// later reply.
    GenerationsChanged,
}

/// A bulk record that is not here.
struct Wanted {
    txn: TxnId,
    bytes: u64,
    /// How many peers do not have it either.
    misses: usize,
}

pub struct Acceptor {
    pub(crate) quorum: Quorum,
    txns: BTreeMap<TxnId, TxnState>,
    holds: Claims,
    reserves: Claims,
    newer: KeyMap<Ver>,
    /// Large transactions that are committed and not in the rows yet: versions of these are looked for in them.
    newer_large: Vec<SharedTxn>,
    unapplied: VecDeque<SharedTxn>,
    seats: BTreeMap<Seat, SeatState>,
    generations: Generations,
    pub(crate) ordering: Ordering,
    /// Bulk records that somebody named, and that are needed here: to be fetched from peers.
    wanted: BTreeMap<RecordId, Wanted>,
    /// True once a record was replayed: later checkpoints repeat what is known then.
    replayed: bool,
}

impl Acceptor {
    /// A member of a new volume.
    pub fn new(quorum: Quorum) -> Acceptor {
        Acceptor {
            quorum,
            txns: BTreeMap::new(),
            holds: Claims::default(),
            reserves: Claims::default(),
            newer: KeyMap::default(),
            newer_large: Vec::new(),
            unapplied: VecDeque::new(),
            seats: BTreeMap::new(),
            generations: Generations::default(),
            ordering: Ordering::default(),
            wanted: BTreeMap::new(),
            replayed: false,
        }
    }
    /// What is ordered, and what is missing for more.
    pub fn ordering(&self) -> &Ordering {
        &self.ordering
    }
    /// The disks behind the storage nodes' numbers, as far as this node knows.
    pub fn generations(&self) -> Generations {
        self.generations
    }
    /// True if an undecided transaction has a record here: a vote, a promise or an accepted value.
    pub(crate) fn has_state(&self, txn: TxnId) -> bool {
        self.txns.contains_key(&txn)
    }
    /// How many undecided transactions have a record here.
    pub fn undecided(&self) -> usize {
        self.txns.len()
    }
    /// A bulk record that this node lacks and needs, and how much of it is here.
    pub(crate) fn wanted(&mut self, rows: &mut dyn Rows) -> Option<(RecordId, u64)> {
        while let Some(wanted) = self.wanted.first_entry() {
            let (record, held) = (*wanted.key(), rows.held(*wanted.key()));
            let aborted = self.ordering.outcome(wanted.get().txn) == Some(Settled::Decided(Outcome::Abort));
            if held < wanted.get().bytes && !aborted {
                return Some((record, held));
            }
            wanted.remove();
        }
        None
    }
    /// A peer does not have the record. If none has, it is given up until somebody names it again.
    pub(crate) fn not_found(&mut self, record: RecordId) {
        let Some(wanted) = self.wanted.get_mut(&record) else { return };
        wanted.misses += 1;
        if wanted.misses + 1 >= self.quorum.nodes() {
            self.wanted.remove(&record);
        }
    }
    /// Bulk records that undecided transactions name, and committed ones that are not in the rows' queue yet.
    pub fn bulk_records(&self) -> BTreeSet<RecordId> {
        let record = |body: &SharedTxn| Some(body.bulk.as_ref()?.record);
        let undecided = self.txns.values().filter_map(|state| record(state.body.as_ref()?));
        undecided.chain(self.ordering.ahead().filter_map(|(.., body)| record(&body?))).collect()
    }
    /// Whether transactions of different writers can be undecided at once.
    fn contended(&self) -> bool {
        self.quorum.mode() == Mode::MultiMaster
    }
    /// A transaction as this node can keep it, with its changes if it has to look at them; `None` if that needs a
    /// bulk record that is not here.
    fn received(&self, txn: SharedTxn, rows: &mut dyn Rows) -> Option<SharedTxn> {
        match &txn.bulk {
            // Its record is looked at once, however often it is named.
            Some(_) if self.ordering.complete(txn.id) => Some(txn),
            Some(bulk) if txn.writes.is_empty() => match self.contended() {
                true => {
                    let known = self.txns.get(&txn.id).and_then(|state| state.body.clone());
                    known.filter(|known| !known.writes.is_empty()).or_else(|| rows.whole(&txn))
                }
                false => (rows.held(bulk.record) >= bulk.bytes).then_some(txn),
            },
            Some(_) | None => Some(txn),
        }
    }
    /// The same for a record that came along with something else: what is not here is fetched.
    fn received_along(&mut self, body: Option<SharedTxn>, rows: &mut dyn Rows) -> Option<SharedTxn> {
        let body = body?;
        let (txn, bulk) = (body.id, body.bulk.clone());
        let received = self.received(body, rows);
        if let (None, Some(bulk)) = (&received, bulk) {
            self.wanted.entry(bulk.record).or_insert(Wanted { txn, bytes: bulk.bytes, misses: 0 });
        }
        received
    }
    pub fn seats(&self) -> Vec<SeatInfo> {
        let info = |(seat, state): (&Seat, &SeatState)| SeatInfo {
            seat: *seat,
            epoch: state.granted,
            run: state.run,
            active: state.active == state.granted && state.active > Epoch(0),
        };
        self.seats.iter().map(info).collect()
    }
    /// The newest epoch of a seat that this node has granted or heard of; 0: none.
    pub(crate) fn granted(&self, seat: Seat) -> Epoch {
        self.seats.get(&seat).map_or(Epoch(0), |state| state.granted)
    }
    /// Who was granted that epoch.
    pub(crate) fn holder(&self, seat: Seat) -> RunId {
        self.seats.get(&seat).map_or(RunId(0), |state| state.run)
    }
    /// The closing by which each seat's present epoch began, for nodes that missed it.
    pub(crate) fn closings(&self) -> impl Iterator<Item = &Closing> {
        let seats = self.seats.values();
        seats.filter_map(|state| state.closings.iter().find(|closing| closing.epoch == state.active))
    }
    /// How far each stream is settled. A stream whose beginning this node has not heard of is not among them,
    /// even if it knows some of its decisions: peers conclude from it which closings the node has.
    pub fn settled(&self) -> Vec<(Seat, Epoch, Seq)> {
        let active = |seat: Seat| self.seats.get(&seat).map_or(Epoch(0), |state| state.active);
        let opened = self.ordering.streams().filter(|(id, _)| id.epoch <= active(id.seat));
        opened.map(|(id, state)| (id.seat, id.epoch, state.settled)).collect()
    }
    /// Forgets versions of the overlay that the rows have as well: a checkpoint repeats some of them.
    pub fn forget_applied(&mut self, rows: &mut dyn Rows) {
        let (nothing, purged) = (Vector::new(), rows.purged());
        self.newer.retain(|key, ver| {
            !purged.sees(ver.txn)
                && rows.latest(key, &nothing).is_none_or(|latest| latest.height < ver.height)
        });
    }
    /// The rows now include everything up to `applied`: the overlay of newer versions can shrink.
    pub fn applied(&mut self, applied: &Vector) {
        while let Some(txn) = self.unapplied.pop_front_if(|txn| applied.sees(txn.id)) {
            if txn.bulk.is_some() {
                self.newer_large.retain(|other| other.id != txn.id);
                self.newer.retain(|_, ver| ver.txn != txn.id);
                continue;
            }
            for write in &txn.writes {
                if self.newer.get(&write.key).is_some_and(|ver| ver.txn == txn.id) {
                    self.newer.remove(&write.key);
                }
            }
        }
    }
    /// Takes a request of the protocol and appends what is to be done about it. Requests that are not the
    /// acceptor's (rows, feeds, heartbeats) are ignored.
    pub(crate) fn handle(&mut self, request: Request, rows: &mut dyn Rows, out: &mut Vec<Action>) {
        match request {
            Request::Propose(txn) => self.propose(txn, rows, out),
            Request::Accept { txn, ballot, value, body } => self.accept(txn, ballot, value, body, rows, out),
            Request::Prepare { txn, ballot, body } => {
                let body = self.received_along(body, rows);
                self.prepare(txn, ballot, body, out);
            }
            Request::Decide { txn, outcome, body } => {
                let body = self.received_along(body, rows);
                self.decide(txn, outcome, body, out);
            }
            Request::Fence { seat, epoch, run, ballot } => self.fence(seat, epoch, run, ballot, out),
            Request::Activate(closing) => self.activate(closing, rows, out),
            Request::Activated(closing) => self.activated(closing, rows, out),
            Request::ReadIndex { id, holds } => self.read_index(id, holds, out),
            Request::Generations(generations) => {
                self.raise(generations, out);
                out.push(Action::Reply(Reply::Generations(self.generations)));
            }
            Request::Join(node, generation) => self.join(node, generation, out),
            _ => {}
        }
        self.drain(out);
    }
    /// Takes a record of the log after a restart. Of the actions only [`Action::Feed`] matters then.
    pub fn replay(&mut self, record: Record, rows: &mut dyn Rows, out: &mut Vec<Action>) {
        let settled = |txn| self.ordering.outcome(txn).is_some();
        match record {
            Record::Checkpoint(_) if self.replayed => {}
            Record::Checkpoint(checkpoint) => self.restore(checkpoint, rows, out),
            Record::Voted(txn, ..) if settled(txn.id) => {}
            Record::Accepted(txn, ..) | Record::Promised(txn, ..) if settled(txn) => {}
            Record::Voted(txn, vote) => {
                let txn = self.received_again(txn, rows);
                self.learn_bases(&txn, rows, out);
                self.set_vote(&txn, vote);
            }
            Record::Accepted(txn, ballot, value, body) => {
                let body = body.map(|body| self.received_again(body, rows));
                if let (Outcome::Commit, Some(body)) = (value, &body) {
                    self.learn_bases(body, rows, out);
                }
                self.set_accepted(txn, ballot, value, body);
            }
            Record::Promised(txn, ballot, body) => {
                let body = body.map(|body| self.received_again(body, rows));
                self.set_promised(txn, ballot, body);
            }
            Record::Decided(txn, outcome, body) => {
                let body = body.map(|body| self.received_again(body, rows));
                self.decide(txn, outcome, body, out);
            }
            Record::Fenced(seat, epoch, run, ballot) => self.set_fence(seat, epoch, run, ballot),
            Record::Closing(closing) => self.set_closing(closing, rows, out),
            Record::Activated(closing) => self.activated(closing, rows, out),
            Record::Generations(generations) => self.generations = self.generations.join(&generations),
        }
        self.replayed = true;
        self.drain(out);
    }

    /// As [`Acceptor::received`], of a transaction that was. The record of one that is settled by now may be gone:
    /// the log says so further on.
    fn received_again(&self, txn: SharedTxn, rows: &mut dyn Rows) -> SharedTxn {
        self.received(txn.clone(), rows).unwrap_or(txn)
    }

    /// What is known of a transaction that somebody asks about.
    fn known(&self, txn: TxnId) -> Option<Settled> {
        self.ordering.outcome(txn).filter(|_| !mistakes::made(Mistake::DecisionForgotten))
    }

    // ---- fast votes (section 4) ----

    fn propose(&mut self, txn: SharedTxn, rows: &mut dyn Rows, out: &mut Vec<Action>) {
        if let Some(settled) = self.known(txn.id) {
            if settled == Settled::Decided(Outcome::Commit) {
                // The record may have been missing.
                let (id, body) = (txn.id, self.received_along(Some(txn.clone()), rows));
                self.decide(id, Outcome::Commit, body, out);
            }
            return out.push(Action::Reply(Reply::Settled { txn: txn.id, settled }));
        }
        let granted = self.granted(txn.id.seat);
        if txn.id.epoch < granted {
            return out.push(Action::Reply(Reply::Fenced(txn.id, granted)));
        }
        if let Some(state) = self.txns.get(&txn.id) {
            if let Some(vote) = &state.vote {
                return out.push(Action::Reply(Reply::Voted { txn: txn.id, vote: vote.clone() }));
            }
            if state.promised.round >= 1 {
                let ballot = state.promised;
                return out.push(Action::Reply(Reply::InRecovery(txn.id, ballot)));
            }
        }
        // Without its bulk record there is no vote: it is proposed here again once that has come.
        let bulk = txn.bulk.clone();
        let Some(txn) = self.received(txn, rows) else {
            let record = bulk.expect("only a large transaction has one").record;
            return out.push(Action::Reply(Reply::Lacks(record)));
        };
        self.learn_bases(&txn, rows, out);
        let vote = self.judge(&txn, rows);
        self.set_vote(&txn, vote.clone());
        out.push(Action::Persist(Record::Voted(txn.clone(), vote.clone())));
        out.push(Action::Reply(Reply::Voted { txn: txn.id, vote }));
    }

    fn judge(&self, txn: &Txn, rows: &mut dyn Rows) -> Vote {
        let fits = match &txn.bulk {
            Some(bulk) => rows.fits(bulk.record),
            None => storable::takes_all(&txn.writes),
        };
        if !fits {
            return Vote::Stale;
        }
        if !self.contended() {
            return Vote::Accept;
        }
        if self.overtaken(txn, false, rows) || self.leaves_orphans(txn, rows) {
            return Vote::Stale;
        }
        // After the keys were looked up: the rows may have purged more meanwhile.
        if !txn.deps.covers(&rows.purged()) {
            return Vote::Stale;
        }
        if mistakes::made(Mistake::BaseNotLearnt) && self.lacks_base(txn, rows) {
            return Vote::Stale;
        }
        if let Some(by) = self.holds.against(txn, false).first() {
            return Vote::Locked { by: *by };
        }
        match self.reserves.against(txn, false).first() {
            Some(by) => Vote::Reserved { by: *by },
            None => Vote::Accept,
        }
    }

    fn set_vote(&mut self, txn: &SharedTxn, vote: Vote) {
        if vote == Vote::Accept && self.contended() {
            self.holds.add(txn);
        }
        let state = self.txns.entry(txn.id).or_default();
        state.vote = Some(vote);
        state.body = Some(txn.clone());
    }

    /// A proposal's bases are the newest versions as of what it depends on (`known`): only later ones matter.
    fn latest(&self, key: &Key, known: &Vector, rows: &mut dyn Rows) -> Option<Ver> {
        let large = self.newer_large.iter().filter_map(|txn| Some(written(txn, key)?.version(txn.id)));
        let newer = self.newer.get(key).copied().into_iter().chain(large);
        newer.chain(rows.latest(key, known)).max_by_key(|version| version.height)
    }

    /// Whether somebody has committed a newer version of what the transaction writes, or checks as well.
    fn overtaken(&self, txn: &Txn, writes_only: bool, rows: &mut dyn Rows) -> bool {
        let by = |key: &Key, version: Ver| claims::overtakes(txn, writes_only, key, version);
        let overtaken_by = |other: &SharedTxn| claims::overtaken_by(txn, writes_only, other);
        if self.newer_large.iter().any(overtaken_by) {
            return true;
        }
        if txn.bulk.is_some()
            && let Some(recent) = rows.since(&txn.deps)
        {
            // What has changed since is little, and the transaction is long.
            return self.newer.iter().any(|(key, version)| by(key, *version))
                || recent.iter().any(overtaken_by);
        }
        let writes = txn.writes.iter().map(|write| &write.key);
        let checks = txn.checks.iter().map(|check| &check.key).filter(|_| !writes_only);
        writes.chain(checks).any(|key| {
            let newer = self.newer.get(key).copied();
            newer.into_iter().chain(rows.latest(key, &txn.deps)).any(|version| by(key, version))
        })
    }

    /// Whether somebody has checked what the transaction seals, and is committed, and unseen by it. True as well where that
    /// cannot be told: the transaction is then to be made again with newer `deps`.
    fn leaves_orphans(&self, txn: &Txn, rows: &mut dyn Rows) -> bool {
        if !claims::seals(txn) || mistakes::made(Mistake::OrphansOverlooked) {
            return false;
        }
        let orphan = |child: &SharedTxn| claims::orphans(child, txn);
        self.ordering
            .ahead()
            .any(|(_, outcome, body)| outcome == Outcome::Commit && body.is_some_and(|child| orphan(&child)))
            || self.unapplied.iter().any(orphan)
            || rows.since(&txn.deps).is_none_or(|recent| recent.iter().any(orphan))
    }

    /// Whether so many large transactions are known to be committed ahead of one that is missing here. Each proposal is
    /// compared with all of them.
    pub(crate) fn is_behind(&self, most: usize) -> bool {
        let large = |body: &Option<SharedTxn>| body.as_ref().is_some_and(|body| body.bulk.is_some());
        self.newer_large.len() >= most
            && self.ordering.ahead().filter(|(.., body)| large(body)).take(most).count() >= most
    }

    /// Whether this node has not heard yet of a version that the transaction replaces.
    fn lacks_base(&self, txn: &Txn, rows: &mut dyn Rows) -> bool {
        let lacks = |write: &Write, rows: &mut dyn Rows| {
            let height = write.base.filter(|_| !is_floor(write.base)).map_or(Height(0), |base| base.height);
            self.latest(&write.key, &Vector::new(), rows).map_or(Height(0), |latest| latest.height) < height
        };
        txn.writes.iter().any(|write| lacks(write, rows))
    }

    /// A proposal or an accept certifies its bases: their writers committed.
    fn learn_bases(&mut self, txn: &Txn, rows: &mut dyn Rows, out: &mut Vec<Action>) {
        if mistakes::made(Mistake::BaseNotLearnt) || !self.contended() {
            return;
        }
        // It depends on them all: of a large one not every key has to be looked at.
        if txn.bulk.is_some() && self.ordering.ordered().covers(&txn.deps) {
            return;
        }
        let writes = txn.writes.iter().map(|write| (&write.key, write.base));
        let checks = txn.checks.iter().map(|check| (&check.key, check.base));
        for (key, base) in writes.chain(checks) {
            let Some(base) = base.filter(|_| !is_floor(base)) else { continue };
            if self.ordering.settled(base.txn.stream()) >= base.txn.seq {
                continue; // the rows have it, or are about to: `unapplied` keeps it
            }
            if self.latest(key, &Vector::new(), rows).is_none_or(|latest| latest.height < base.height) {
                self.newer.insert(key.clone(), base);
            }
            if self.ordering.outcome(base.txn).is_none() {
                self.decide(base.txn, Outcome::Commit, None, out);
            }
        }
    }

    // ---- classic ballots (sections 5 and 7) ----

    /// The transaction's highest promise, its own or by a fence of its epoch.
    fn promised(&self, txn: TxnId) -> Ballot {
        let own = self.txns.get(&txn).map_or(Ballot::FAST, |state| state.promised);
        let fence = self.seats.get(&txn.seat).filter(|seat| txn.epoch < seat.granted);
        own.max(fence.map_or(Ballot::FAST, |seat| seat.ballot))
    }

    /// The highest accepted value: the transaction's own, or an ABORT by an accepted closing.
    fn accepted(&self, txn: TxnId) -> Option<(Ballot, Outcome)> {
        let own = self.txns.get(&txn).and_then(|state| state.accepted);
        let seat = self.seats.get(&txn.seat);
        let closed = seat.into_iter().flat_map(|seat| &seat.closings).filter(|closing| aborts(closing, txn));
        own.into_iter().chain(closed.map(|closing| (closing.ballot, Outcome::Abort))).max()
    }

    fn accept(
        &mut self,
        txn: TxnId,
        ballot: Ballot,
        value: Outcome,
        body: Option<SharedTxn>,
        rows: &mut dyn Rows,
        out: &mut Vec<Action>,
    ) {
        let body = self.received_along(body, rows);
        if let Some(settled) = self.known(txn) {
            if let (Settled::Decided(Outcome::Commit), Some(body)) = (settled, body) {
                self.decide(txn, Outcome::Commit, Some(body), out);
            }
            return out.push(Action::Reply(Reply::Settled { txn, settled }));
        }
        let promised = self.promised(txn);
        if ballot < promised {
            return out.push(Action::Reply(Reply::Nack { txn, ballot, promised }));
        }
        let body = body.or_else(|| self.txns.get(&txn).and_then(|state| state.body.clone()));
        if value == Outcome::Commit {
            // A COMMIT without its record cannot be locked: such a message is damaged, so it is not answered.
            // So is one whose bulk record is still to come.
            let Some(body) = &body else { return };
            if self.contended() {
                self.learn_bases(body, rows, out);
                if self.overtaken(body, true, rows) {
                    return out.push(Action::Reply(Reply::StaleSlot(txn, ballot)));
                }
                let by = self.bodies(self.holds.against(body, true));
                if !by.is_empty() {
                    return out.push(Action::Reply(Reply::Blocked(txn, ballot, by)));
                }
            }
        }
        self.set_accepted(txn, ballot, value, body.clone());
        out.push(Action::Persist(Record::Accepted(txn, ballot, value, body)));
        out.push(Action::Reply(Reply::Accepted { txn, ballot, value }));
    }

    fn set_accepted(&mut self, txn: TxnId, ballot: Ballot, value: Outcome, body: Option<SharedTxn>) {
        self.set_promised(txn, ballot, body);
        let contended = self.contended();
        let state = self.txns.entry(txn).or_default();
        state.accepted = Some((ballot, value));
        if let (Outcome::Commit, Some(body), true) = (value, &state.body, contended) {
            self.holds.add(body);
        }
    }

    fn prepare(&mut self, txn: TxnId, ballot: Ballot, body: Option<SharedTxn>, out: &mut Vec<Action>) {
        if let Some(settled) = self.known(txn) {
            return out.push(Action::Reply(Reply::Settled { txn, settled }));
        }
        let promised = self.promised(txn);
        if ballot < promised {
            return out.push(Action::Reply(Reply::Nack { txn, ballot, promised }));
        }
        self.set_promised(txn, ballot, body.clone());
        out.push(Action::Persist(Record::Promised(txn, ballot, body)));
        out.push(Action::Reply(Reply::Promised(self.promise(txn, ballot))));
    }

    fn set_promised(&mut self, txn: TxnId, ballot: Ballot, body: Option<SharedTxn>) {
        let contended = self.contended();
        let state = self.txns.entry(txn).or_default();
        state.promised = state.promised.max(ballot);
        if state.body.is_none() {
            state.body = body;
        }
        if let (true, Some(body)) = (contended && state.promised.round >= 2, &state.body) {
            self.reserves.add(body);
        }
    }

    fn promise(&self, txn: TxnId, ballot: Ballot) -> Promise {
        let state = self.txns.get(&txn);
        let body = state.and_then(|state| state.body.clone());
        let holders = body.as_ref().map_or(Vec::new(), |body| self.bodies(self.holds.against(body, true)));
        let vote = state.and_then(|state| state.vote.as_ref()).map(|vote| *vote == Vote::Accept);
        Promise { txn, ballot, vote, accepted: self.accepted(txn), body, holders }
    }

    fn bodies(&self, ids: impl IntoIterator<Item = TxnId>) -> Vec<SharedTxn> {
        let mut bodies: Vec<SharedTxn> = Vec::new();
        for id in ids {
            if let Some(body) = self.txns.get(&id).and_then(|state| state.body.clone())
                && !bodies.iter().any(|have| have.id == id)
            {
                bodies.push(body);
            }
        }
        bodies
    }

    // ---- decisions ----

    fn decide(&mut self, txn: TxnId, outcome: Outcome, body: Option<SharedTxn>, out: &mut Vec<Action>) {
        let state = self.txns.remove(&txn);
        let known = self.ordering.outcome(txn).is_some();
        let held = state.and_then(|state| state.body);
        if let (Some(held), true) = (&held, self.contended()) {
            self.holds.remove(held);
            self.reserves.remove(held);
        }
        // The log has the record already if this node voted or promised.
        let new = body.clone().filter(|_| held.is_none());
        let body = body.or(held);
        if let (Outcome::Commit, Some(body)) = (outcome, &body) {
            self.raise_latest(body);
        }
        let completes =
            outcome == Outcome::Commit && new.is_some() && self.ordering.settled(txn.stream()) < txn.seq;
        if !known || completes {
            out.push(Action::Note(Record::Decided(txn, outcome, new)));
        }
        if !self.ordering.settle(txn, outcome, body) {
            out.push(Action::Contradicted(txn));
        }
    }

    fn raise_latest(&mut self, txn: &SharedTxn) {
        if !self.contended() {
            return;
        }
        if txn.id.seq <= self.ordering.settled(txn.id.stream()) {
            return; // applied, or about to be: `unapplied` keeps it
        }
        if txn.bulk.is_some() {
            // One that is only named again is known already.
            return if !txn.writes.is_empty() {
                put_large(&mut self.newer_large, txn)
            };
        }
        for write in &txn.writes {
            let version = write.version(txn.id);
            let newer = self.newer.entry(write.key.clone()).or_insert(version);
            if newer.height < version.height {
                *newer = version;
            }
        }
    }

    fn drain(&mut self, out: &mut Vec<Action>) {
        let items = self.ordering.drain();
        if items.is_empty() {
            return;
        }
        if self.contended() {
            for item in &items {
                if let FeedItem::Commit(txn) = item {
                    self.unapplied.push_back(txn.clone());
                }
            }
        }
        out.push(Action::Feed(items));
    }

    // ---- new disks (RFC 5) ----

    fn raise(&mut self, generations: Generations, out: &mut Vec<Action>) {
        let raised = self.generations.join(&generations);
        if raised != self.generations {
            self.generations = raised;
            out.push(Action::Persist(Record::Generations(raised)));
            out.push(Action::GenerationsChanged);
        }
    }

    fn join(&mut self, node: StorageId, generation: Generation, out: &mut Vec<Action>) {
        let current = self.generations.get(node);
        if generation != current {
            if generation.number <= current.number {
                return out.push(Action::Reply(Reply::JoinNack(node, current)));
            }
            self.raise(self.generations.with(node, generation), out);
        }
        let report = self.report();
        out.push(Action::Reply(Reply::JoinOk(node, generation, report)));
    }

    // ---- reads of the present (section 9) ----

    fn read_index(&mut self, id: u64, holds: Option<(Seat, Epoch)>, out: &mut Vec<Action>) {
        let over =
            |(seat, epoch): (Seat, Epoch)| self.seats.get(&seat).is_some_and(|state| state.granted > epoch);
        let current = !holds.is_some_and(over);
        let (committed, pending) = self.exists();
        out.push(Action::Reply(Reply::Index { id, committed, pending, current, lease: 0 }));
    }

    /// What this node knows to be committed, and what it has voted for and does not know the outcome of.
    pub(crate) fn exists(&self) -> (Vector, Vec<TxnId>) {
        let pending = self.txns.iter().filter(|(_, state)| state.holds()).map(|(txn, _)| *txn).collect();
        (self.ordering.committed().clone(), pending)
    }
}

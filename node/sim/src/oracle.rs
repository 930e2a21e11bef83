//! The oracle: it sees everything, and says at once when something that must always hold does not.
//!
//! | it holds always that | because |
//! |---|---|
//! | a decision never changes | [`Oracle::decided`] |
//! | no two committed transactions fill one slot | [`Oracle::decided`] |
//! | a stream has no gaps: what is passed over was aborted, by everybody's account | [`Oracle::follow`] |
//! | what is applied is causally closed | [`Oracle::follow`] |
//! | a snapshot is the same wherever it is read | [`Oracle::check_read`], [`Oracle::check_block`] |
//! | a write has seen the version that it follows, purged or not | [`Oracle::check_bases`] |
//! | no lock outlives its transaction | `Engine::check_locks` |

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use consistency_checker::lists::{Action, History, Transaction};
use node_core::ids::{
    Epoch, Height, Key, Outcome, Position, RecordId, Seat, Seq, StreamId, TxnId, Vector, Ver,
};
use node_core::purge::is_floor;
use node_core::quorum::Mode;
use node_core::storable;
use node_core::txn::{SharedTxn, Write};
use node_core::wire::{Block, FeedItem, Reply, Request, RowVersion, Vote};

use crate::cuts::Cut;
use crate::instance::{Workload, check_indexes, parent};

/// What a run did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Transactions acknowledged, those that only read among them.
    pub committed: u64,
    /// Lost to another transaction.
    pub conflicts: u64,
    pub deadlocks: u64,
    /// Refused because the instance is not the writer.
    pub read_only: u64,
    /// Refused for want of storage, or of patience.
    pub unavailable: u64,
    /// Whose client did not learn the outcome.
    pub unknown: u64,
    /// Reads of blocks from storage.
    pub fetches: u64,
    /// Transactions that changed something and are in the final state.
    pub written: u64,
    pub seats: u64,
    pub faults: u64,
    pub readmitted: u64,
    /// Ballots begun to recover transactions.
    pub ballots: u64,
    /// Cuts for seeds.
    pub cuts: u64,
    pub indexes_built: u64,
    /// Tombstones that storage nodes removed.
    pub purged: u64,
    pub messages: u64,
    /// The longest time from the end of all faults until everybody who may write has done so, in milliseconds.
    pub recovery_ms: u64,
}

pub(crate) struct Oracle {
    /// What clients did and saw. An instance's run is a place: what the next one shows is another matter.
    pub(crate) history: History,
    pub(crate) workload: Workload,
    /// Every key there can be.
    pub(crate) keys: Vec<Key>,
    pub(crate) counts: Report,
    /// Clients begin nothing new.
    pub(crate) quiet: bool,
    /// Since when storage serves whoever asks.
    pub(crate) serves_since: u64,
    /// How every transaction ended.
    pub(crate) decisions: BTreeMap<TxnId, Outcome>,
    bodies: HashMap<TxnId, SharedTxn>,
    /// Committed versions by key and height.
    versions: BTreeMap<Key, BTreeMap<Height, (TxnId, Option<Bytes>)>>,
    /// Where streams end, as somebody has concluded.
    ends: BTreeMap<StreamId, Seq>,
    /// How far each storage node has put it in order.
    nodes: Vec<Vector>,
    /// Bulk records, as far as they have been sent to anybody.
    records: BTreeMap<RecordId, Vec<u8>>,
    /// Those that a newer version was said to stand in the way of.
    stale: BTreeSet<TxnId>,
    pub(crate) elements: u32,
    /// Of each seat, what clients were told to be committed.
    pub(crate) acknowledged: Vector,
    pub(crate) last_cut: Option<Cut>,
    /// Some storage node has begun to purge, and how far any of them has.
    pub(crate) purging: bool,
    pub(crate) purged: Vector,
}

impl Oracle {
    pub(crate) fn new(nodes: usize, mode: Mode, workload: Workload) -> Oracle {
        // Runs are numbered from 1.
        let places = vec!["nowhere".to_owned()];
        let one_order = mode == Mode::SingleMaster;
        Oracle {
            history: History { places, one_order, ..History::default() },
            keys: workload.keys(),
            workload,
            counts: Report::default(),
            quiet: false,
            serves_since: u64::MAX,
            decisions: BTreeMap::new(),
            bodies: HashMap::new(),
            versions: BTreeMap::new(),
            ends: BTreeMap::new(),
            nodes: vec![Vector::new(); nodes],
            records: BTreeMap::new(),
            stale: BTreeSet::new(),
            elements: 0,
            acknowledged: Vector::new(),
            last_cut: None,
            purging: false,
            purged: Vector::new(),
        }
    }
    /// Whether anybody has ever written the key.
    pub(crate) fn knows(&self, key: &Key) -> bool {
        self.versions.contains_key(key)
    }
    /// A row that was there before this world began.
    pub(crate) fn has(&mut self, key: &Key, RowVersion { ver, value }: &RowVersion) {
        self.versions.entry(key.clone()).or_default().insert(ver.height, (ver.txn, value.clone()));
    }
    pub(crate) fn next_element(&mut self) -> u32 {
        self.elements += 1;
        self.elements
    }
    pub(crate) fn node_started(&mut self, node: usize, ordered: &Vector) {
        self.nodes[node] = ordered.clone();
    }
    /// An instance asks storage nodes for something.
    pub(crate) fn asked(&mut self, request: &Request) {
        match request {
            Request::Propose(txn) => {
                let record = txn.bulk.as_ref().and_then(|bulk| self.records.get(&bulk.record));
                let whole = record.map(|record| {
                    txn.with_record(Bytes::copy_from_slice(record)).expect("it is what was sent")
                });
                self.bodies.entry(txn.id).or_insert_with(|| whole.map_or_else(|| txn.clone(), Arc::new));
            }
            Request::Decide { txn, outcome, .. } => self.decided(*txn, *outcome),
            Request::Prepare { .. } => self.counts.ballots += 1,
            Request::Piece { record, from, bytes, .. } => {
                let sent = self.records.entry(*record).or_default();
                let known = sent.len().saturating_sub(*from as usize);
                sent.extend(bytes.iter().skip(known));
            }
            _ => {}
        }
    }
    /// A storage node answers an instance.
    pub(crate) fn said(&mut self, reply: &Reply) {
        if let Reply::Voted { txn, vote: Vote::Stale } = reply {
            self.stale.insert(*txn);
        }
    }
    /// Somebody concludes that a transaction is decided.
    pub(crate) fn decided(&mut self, txn: TxnId, outcome: Outcome) {
        if let Some(before) = self.decisions.insert(txn, outcome) {
            assert_eq!(before, outcome, "the decision of {txn} changed");
            return;
        }
        if outcome == Outcome::Abort {
            return;
        }
        if let Some(end) = self.ends.get(&txn.stream()) {
            assert!(txn.seq <= *end, "{txn} is committed, but its stream ended at {}", end.0);
        }
        let body = self.bodies.get(&txn).cloned();
        for write in body.iter().flat_map(|body| &body.writes) {
            let slots = self.versions.entry(write.key.clone()).or_default();
            let before = slots.insert(write.height(), (txn, write.value.clone()));
            if let Some((other, _)) = before {
                panic!("{other} and {txn} are committed and fill one slot of {:?}", write.key);
            }
        }
    }

    /// Storage, or the way to it, has failed a client.
    pub(crate) fn unserved(&self, record: usize, how: &str) {
        let began = self.history.transactions[record].began;
        assert!(
            began < self.serves_since,
            "T{record} began {} ms after storage was there for everybody again, and ended as {how}",
            (began - self.serves_since) / 1_000
        );
    }
    /// A client has learnt how its transaction ended.
    pub(crate) fn told(&mut self, record: usize, outcome: consistency_checker::Outcome, now: u64) {
        let txn = &mut self.history.transactions[record];
        (txn.outcome, txn.ended) = (outcome, now);
    }

    // ---- streams ----

    /// A storage node has put these in order.
    pub(crate) fn ordered(&mut self, node: usize, items: &[FeedItem]) {
        let mut at = std::mem::take(&mut self.nodes[node]);
        self.follow(&mut at, items);
        self.nodes[node] = at;
    }

    /// Somebody who has come so far applies these; what was applied before is skipped.
    pub(crate) fn follow(&mut self, at: &mut Vector, items: &[FeedItem]) {
        for item in items {
            match item {
                FeedItem::Commit(txn) if at.sees(txn.id) => self.decided(txn.id, Outcome::Commit),
                FeedItem::Commit(txn) => {
                    self.bodies.entry(txn.id).or_insert_with(|| txn.clone());
                    self.decided(txn.id, Outcome::Commit);
                    let to = txn.id.position();
                    self.passed(txn.id.seat, at.get(txn.id.seat), to, true);
                    at.advance(txn.id.seat, to);
                    let missed = txn.deps.iter().find(|(seat, to)| self.missed(*seat, at.get(*seat), *to));
                    assert!(missed.is_none(), "{} is applied before what it depends on: {missed:?}", txn.id);
                }
                FeedItem::Advance { seat, to } => {
                    self.passed(*seat, at.get(*seat), *to, false);
                    at.advance(*seat, *to);
                }
            }
        }
    }

    /// Whether anything committed lies between the positions: refused numbers are told late by a backlog.
    fn missed(&self, seat: Seat, from: Position, to: Position) -> bool {
        let id = |at: Position| TxnId { seat, epoch: at.epoch, seq: at.seq };
        let mut between = self.decisions.range(..=id(to)).rev().take_while(|(txn, _)| **txn > id(from));
        to > from && between.any(|(_, outcome)| *outcome == Outcome::Commit)
    }

    /// Everything after `from` up to `to` was passed over, but for `to` itself if it is `applied`.
    fn passed(&mut self, seat: Seat, from: Position, to: Position, applied: bool) {
        if to <= from {
            return;
        }
        let mut first = from.seq.0 + 1;
        if to.epoch > from.epoch {
            self.ended(StreamId { seat, epoch: from.epoch }, from.seq);
            for epoch in from.epoch.0 + 1..to.epoch.0 {
                self.ended(StreamId { seat, epoch: Epoch(epoch) }, Seq(0));
            }
            first = 1;
        }
        let holes = first..to.seq.0 + u64::from(!applied);
        for seq in holes {
            self.decided(TxnId { seat, epoch: to.epoch, seq: Seq(seq) }, Outcome::Abort);
        }
    }

    fn ended(&mut self, stream: StreamId, at: Seq) {
        let end = self.ends.entry(stream).or_insert(at);
        *end = (*end).min(at);
        let first = TxnId { seat: stream.seat, epoch: stream.epoch, seq: Seq(end.0 + 1) };
        let last = TxnId { seat: stream.seat, epoch: stream.epoch, seq: Seq(u64::MAX) };
        let beyond = self.decisions.range(first..=last).find(|(_, outcome)| **outcome == Outcome::Commit);
        assert!(beyond.is_none(), "{stream:?} ended at {}, but {beyond:?}", at.0);
    }

    // ---- snapshots ----

    /// What a snapshot sees of a key, by all that was decided.
    fn visible(&self, key: &Key, at: &Vector) -> Option<(Ver, &Option<Bytes>)> {
        let slots = self.versions.get(key)?.iter().rev();
        let (height, (txn, value)) = slots.into_iter().find(|(_, (txn, _))| at.sees(*txn))?;
        Some((Ver { height: *height, txn: *txn }, value))
    }
    /// A read from a snapshot.
    pub(crate) fn check_read(&self, key: &Key, at: &Vector, read: Option<&RowVersion>) {
        let truth = self.visible(key, at);
        let same = is_same(truth, read, self.purging);
        assert!(same, "the snapshot {at} of {key:?} is {truth:?}, but {read:?} was read");
    }
    /// A read of everything from a snapshot.
    pub(crate) fn check_scan(&self, rows: &[(Key, RowVersion)], at: &Vector) {
        let rows: BTreeMap<&Key, &RowVersion> = rows.iter().map(|(key, version)| (key, version)).collect();
        for key in self.versions.keys() {
            self.check_read(key, at, rows.get(key).copied());
        }
    }
    /// A storage node answers with a block.
    pub(crate) fn check_block(&self, block: &Block, node: usize) {
        let inside = |key: &Key| *key >= block.start && block.end.as_ref().is_none_or(|end| key < end);
        let mut rows = block.rows.iter().map(|row| (&row.key, &row.versions[0])).peekable();
        for key in self.versions.keys().filter(|key| inside(key)) {
            let row = rows.next_if(|(have, _)| *have == key).map(|(_, version)| version);
            let truth = self.visible(key, &block.at);
            let same = is_same(truth, row, block.purged);
            assert!(same, "{key:?} at {} is {truth:?}, but node {node} has {row:?}", block.at);
        }
        assert!(rows.next().is_none(), "node {node} has rows that were never written");
    }

    // ---- the end ----

    /// Every committed transaction replaces what it says it does.
    pub(crate) fn check_bases(&self) {
        for (txn, _) in self.decisions.iter().filter(|(_, outcome)| **outcome == Outcome::Commit) {
            let Some(body) = self.bodies.get(txn) else { continue };
            for write in &body.writes {
                let before = self.versions[&write.key].range(..write.height()).next_back();
                let right = match write.base.filter(|_| !is_floor(write.base)) {
                    Some(base) => {
                        before.is_some_and(|(height, (by, _))| Ver { height: *height, txn: *by } == base)
                    }
                    None => before.is_none_or(|(_, (by, value))| value.is_none() && body.deps.sees(*by)),
                };
                assert!(
                    right,
                    "{txn} is based on {:?} of {:?}, but follows {before:?}",
                    write.base, write.key
                );
            }
        }
    }
    fn committed(&self) -> impl Iterator<Item = &SharedTxn> + Clone {
        let committed = self.decisions.iter().filter(|(_, outcome)| **outcome == Outcome::Commit);
        committed.filter_map(|(txn, _)| self.bodies.get(txn))
    }
    /// No schema change has missed a commit.
    pub(crate) fn check_schema_changes(&mut self) {
        self.counts.indexes_built = check_indexes(self.committed());
    }
    /// Nobody has deleted a row to which somebody refers whom the deletion has not seen.
    pub(crate) fn check_orphans(&self, rows: &BTreeMap<Key, RowVersion>) {
        let writes = |txn: &SharedTxn, key: &Key| txn.writes.iter().any(|write| write.key == *key);
        let mut checked: BTreeMap<&Key, Vec<(TxnId, Height)>> = BTreeMap::new();
        for txn in self.committed() {
            for check in txn.checks.iter().filter(|check| !writes(txn, &check.key)) {
                checked.entry(&check.key).or_default().push((txn.id, check.height()));
            }
        }
        for txn in self.committed() {
            for write in &txn.writes {
                let sealed = txn.checks.iter().any(|check| check.key == write.key);
                let mut children = checked.get(&write.key).into_iter().flatten();
                let orphan = children
                    .find(|(child, height)| sealed && *height < write.height() && !txn.deps.sees(*child));
                assert!(orphan.is_none(), "{} has deleted {:?} and not seen {orphan:?}", txn.id, write.key);
            }
        }
        let there = |key: &Key| rows.get(key).is_some_and(|version| version.value.is_some());
        let orphan = rows.keys().find(|key| there(key) && parent(key).is_some_and(|parent| !there(&parent)));
        assert!(orphan.is_none(), "{orphan:?} has no parent");
    }
    /// Whoever was refused for a newer version was refused for one that exists, or could not have been applied.
    pub(crate) fn check_stale(&self) {
        // By somebody else: it may have been committed all the same.
        let replaced = |key: &Key, base: Option<Ver>, body: &SharedTxn| {
            let mut others =
                self.versions.get(key).into_iter().flatten().filter(|(_, (by, _))| *by != body.id);
            others.any(|(height, (by, _))| match is_floor(base) {
                true => !body.deps.sees(*by),
                false => Some(*height) > base.map(|base| base.height),
            })
        };
        let bodies = self.stale.iter().filter_map(|txn| self.bodies.get(txn));
        for body in bodies.filter(|body| storable::takes_all(&body.writes)) {
            let seals = |write: &Write| body.checks.iter().any(|check| check.key == write.key);
            let overtaken = body.writes.iter().any(seals)
                || body.writes.iter().any(|write| replaced(&write.key, write.base, body))
                || body.checks.iter().any(|check| replaced(&check.key, check.base, body))
                || !body.deps.covers(&self.purged);
            assert!(
                overtaken,
                "{} was refused as stale, but nothing is newer than what it replaces",
                body.id
            );
        }
    }
    /// Whether a transaction of the run that appended something has been acknowledged since.
    pub(crate) fn committed_since(&self, run: u64, since: u64) -> bool {
        let acknowledged = |txn: &Transaction| {
            let mut actions = txn.operations.iter().map(|operation| &operation.action);
            txn.outcome == consistency_checker::Outcome::Committed
                && actions.any(|action| matches!(action, Action::Append { .. }))
        };
        let recent = self.history.transactions.iter().rev().take_while(|txn| txn.began >= since);
        recent.into_iter().any(|txn| txn.place == run as usize && acknowledged(txn))
    }
    /// How many committed transactions have changed something.
    pub(crate) fn written(&self) -> u64 {
        self.decisions.values().filter(|outcome| **outcome == Outcome::Commit).count() as u64
    }
}

/// Whether a read has found the true version. Where tombstones are purged, nothing is as good as one.
fn is_same(truth: Option<(Ver, &Option<Bytes>)>, read: Option<&RowVersion>, purging: bool) -> bool {
    let purged = purging && read.is_none() && truth.is_some_and(|(_, value)| value.is_none());
    purged || truth == read.map(|read| (read.ver, &read.value))
}

impl std::ops::AddAssign for Report {
    fn add_assign(&mut self, other: Report) {
        self.committed += other.committed;
        self.conflicts += other.conflicts;
        self.deadlocks += other.deadlocks;
        self.read_only += other.read_only;
        self.unavailable += other.unavailable;
        self.unknown += other.unknown;
        self.fetches += other.fetches;
        self.written += other.written;
        self.seats += other.seats;
        self.faults += other.faults;
        self.readmitted += other.readmitted;
        self.ballots += other.ballots;
        self.cuts += other.cuts;
        self.indexes_built += other.indexes_built;
        self.purged += other.purged;
        self.messages += other.messages;
        self.recovery_ms = self.recovery_ms.max(other.recovery_ms);
    }
}

//! A storage node's rows: what `node/storage/src/rows.rs` keeps in an LSM store, as maps.
//!
//! A change is atomic and carries the applied vector. What a crash of the process leaves is everything; what a
//! loss of power leaves is what was made durable and any prefix of what came after it.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::ids::{Key, Position, Seat, TxnId, Vector, Ver};
use node_core::instances::is_read;
use node_core::purge::{Stage, is_purgeable};
use node_core::storable;
use node_core::txn::SharedTxn;
use node_core::wire::{Block, FeedItem, ReadBlock, RowVersion, RowVersions};

use crate::Random;
use crate::cuts::Cut;

#[derive(Clone, Default)]
struct State {
    latest: BTreeMap<Key, RowVersion>,
    /// Superseded versions, newest first, and by whom.
    history: BTreeMap<Key, Vec<(TxnId, RowVersion)>>,
    txns: BTreeMap<TxnId, SharedTxn>,
    applied: Vector,
    /// Records up to here may have been dropped.
    dropped: Vector,
    /// Snapshots from here on find every version they may see.
    complete_from: Vector,
    /// Tombstones up to here may be gone.
    purged: Vector,
}

/// A piece of the decided history.
pub(crate) enum Backlog {
    /// In order; then the reader is at the vector.
    Piece(Vec<FeedItem>, Vector),
    /// Records from there on are gone.
    Gone,
}

pub(crate) struct RowStore {
    state: State,
    durable: State,
    /// Changes since the durable state.
    since: Vec<(Vec<FeedItem>, Vector)>,
    retained_max: usize,
    /// Durable at once.
    pub(crate) stage: Stage,
}

impl State {
    fn apply(&mut self, items: &[FeedItem], low: &Vector, retained_max: usize) {
        for item in items {
            match item {
                FeedItem::Commit(txn) if self.applied.sees(txn.id) => {}
                FeedItem::Commit(txn) => {
                    self.apply_txn(txn, low);
                    self.applied.advance(txn.id.seat, txn.id.position());
                }
                FeedItem::Advance { seat, to } => {
                    self.applied.advance(*seat, *to);
                }
            }
        }
        for versions in self.history.values_mut() {
            versions.retain(|(by, _)| is_read(low, *by));
        }
        self.history.retain(|_, versions| !versions.is_empty());
        self.complete_from.join(low);
        while self.txns.len() > retained_max {
            let Some((txn, _)) = self.txns.pop_first() else { break };
            self.dropped.advance(txn.seat, txn.position());
        }
    }
    fn apply_txn(&mut self, txn: &SharedTxn, low: &Vector) {
        // As the LSM store does.
        assert!(storable::takes_all(&txn.writes), "{} cannot be applied", txn.id);
        for write in &txn.writes {
            let ver = write.version(txn.id);
            if let Some(current) = self.latest.get(&write.key) {
                if current.ver.height >= ver.height {
                    continue;
                }
                if is_read(low, txn.id) {
                    let older = self.history.entry(write.key.clone()).or_default();
                    older.insert(0, (txn.id, current.clone()));
                }
            }
            self.latest.insert(write.key.clone(), RowVersion { ver, value: write.value.clone() });
        }
        self.txns.insert(txn.id, txn.clone());
    }
}

impl RowStore {
    /// Empty rows that keep about so many records for those who are behind.
    pub(crate) fn new(retained_max: usize) -> RowStore {
        let (state, durable) = (State::default(), State::default());
        RowStore { state, durable, since: Vec::new(), retained_max, stage: Stage::Inactive }
    }
    /// Rows that begin from a seed, durably.
    pub(crate) fn begin_from(&mut self, cut: &Cut) {
        let at = || cut.at.clone();
        let latest = cut.rows.clone();
        self.state = State { latest, applied: at(), dropped: at(), complete_from: at(), ..State::default() };
        (self.stage, self.state.purged) = cut.purge.clone();
        self.durable = self.state.clone();
        self.since.clear();
    }
    pub(crate) fn apply(&mut self, items: Vec<FeedItem>, low: &Vector) {
        self.state.apply(&items, low, self.retained_max);
        self.since.push((items, low.clone()));
    }
    pub(crate) fn applied(&self) -> &Vector {
        &self.state.applied
    }
    /// What a loss of power leaves.
    pub(crate) fn durable(&self) -> &Vector {
        &self.durable.applied
    }
    pub(crate) fn latest(&self, key: &Key) -> Option<Ver> {
        self.state.latest.get(key).map(|version| version.ver)
    }
    pub(crate) fn txn(&self, txn: TxnId) -> Option<SharedTxn> {
        self.state.txns.get(&txn).cloned()
    }
    /// What a snapshot at `known` does not see, if none of its records has been dropped.
    pub(crate) fn since(&self, known: &Vector) -> Option<Vec<SharedTxn>> {
        let new = self.state.txns.values().filter(|txn| !known.sees(txn.id));
        known.covers(&self.state.dropped).then(|| new.cloned().collect())
    }
    /// The newest version of every key.
    pub(crate) fn all(&self) -> &BTreeMap<Key, RowVersion> {
        &self.state.latest
    }
    pub(crate) fn persist(&mut self) {
        if !self.since.is_empty() {
            self.durable = self.state.clone();
            self.since.clear();
        }
    }
    /// Makes the rows durable and removes some of the tombstones that may go, as a compaction does. How many it removed.
    pub(crate) fn purge(&mut self, low: &Vector, random: &mut Random) -> u64 {
        if self.stage != Stage::Active {
            return 0;
        }
        self.state.apply(&[], low, self.retained_max);
        let State { latest, history, applied, purged, .. } = &mut self.state;
        purged.join(&low.meet(applied));
        let gone = latest.extract_if(.., |_, version| is_purgeable(version, purged) && random.chance(70));
        let count = gone.map(|(key, _)| history.remove(&key)).count();
        self.durable = self.state.clone();
        self.since.clear();
        count as u64
    }
    pub(crate) fn purged(&self) -> &Vector {
        &self.state.purged
    }
    /// What a seed of these rows says about purging.
    pub(crate) fn purge_state(&self) -> (Stage, Vector) {
        (self.stage, self.state.purged.clone())
    }
    /// The rows that exist.
    pub(crate) fn live(&self) -> impl Iterator<Item = (&Key, &RowVersion)> {
        self.state.latest.iter().filter(|(_, version)| version.value.is_some())
    }
    pub(crate) fn lose_power(&mut self, random: &mut Random) {
        let kept = random.below(self.since.len() as u64 + 1) as usize;
        self.since.truncate(kept);
        self.state = self.durable.clone();
        for (items, low) in &self.since {
            self.state.apply(items, low, self.retained_max);
        }
    }
    /// Forgets everything: what follows is a copy of another node's rows, as of `base` and later.
    pub(crate) fn begin_copy(&mut self, base: &Vector) {
        self.state = State { applied: base.clone(), dropped: base.clone(), ..State::default() };
        self.since.clear();
    }
    /// Takes the newest version of each copied row, unless a newer one is here.
    pub(crate) fn copy(&mut self, rows: &[RowVersions]) {
        for row in rows {
            let newest = &row.versions[0];
            let older = |have: &RowVersion| have.ver.height < newest.ver.height;
            if self.state.latest.get(&row.key).is_none_or(older) {
                self.state.latest.insert(row.key.clone(), newest.clone());
            }
        }
    }
    /// Everything is copied up to the vector; makes it durable.
    pub(crate) fn end_copy(&mut self, reach: &Vector) {
        self.state.complete_from.join(reach);
        if self.stage == Stage::Active {
            self.state.purged.join(reach);
        }
        self.durable = self.state.clone();
        self.since.clear();
    }
    pub(crate) fn wipe(&mut self) {
        *self = RowStore::new(self.retained_max);
    }

    pub(crate) fn complete_from(&self) -> &Vector {
        &self.state.complete_from
    }
    pub(crate) fn read_block(&self, request: &ReadBlock) -> Block {
        assert!(!request.reverse, "nobody here reads backwards");
        let (start, at) = (request.start.clone(), self.state.applied.clone());
        let purged = self.stage == Stage::Active;
        let mut block =
            Block { id: request.id, start, end: request.end.clone(), rows: Vec::new(), at, purged };
        let oldest = if request.newest { &self.state.applied } else { &request.from };
        let inside = |key: &Key| request.end.as_ref().is_none_or(|end| key < end);
        let range = self.state.latest.range(request.start.clone()..);
        let mut bytes = 0;
        for (key, newest) in range.take_while(|(key, _)| inside(key)) {
            if purged && is_purgeable(newest, oldest) {
                continue;
            }
            if bytes > 0 && bytes >= request.bytes_max as usize {
                block.end = Some(key.clone());
                break;
            }
            let versions = match request.newest {
                true => vec![newest.clone()],
                false => self.versions(key, newest, &request.from),
            };
            let values = versions.iter().filter_map(|version| version.value.as_ref());
            bytes += key.len() + 16 * versions.len() + values.map(Bytes::len).sum::<usize>();
            block.rows.push(RowVersions { key: key.clone(), versions });
        }
        block
    }

    fn versions(&self, key: &Key, newest: &RowVersion, from: &Vector) -> Vec<RowVersion> {
        let mut versions = vec![newest.clone()];
        if from.sees(newest.ver.txn) {
            return versions;
        }
        for (_, older) in self.state.history.get(key).into_iter().flatten() {
            versions.push(older.clone());
            if from.sees(older.ver.txn) {
                break;
            }
        }
        versions
    }

    /// The decided history from a vector on, some of it.
    pub(crate) fn backlog(&self, from: &Vector, items_max: usize) -> Backlog {
        if !from.covers(&self.state.dropped) {
            return Backlog::Gone;
        }
        let mut at = from.clone();
        let mut items = Vec::new();
        loop {
            let before = items.len();
            for (seat, to) in self.state.applied.iter() {
                while items.len() < items_max {
                    let Some(next) = self.next_of(seat, at.get(seat), to) else {
                        at.advance(seat, to);
                        break;
                    };
                    let mut hole = next.id.position();
                    hole.seq.0 -= 1;
                    at.advance(seat, hole);
                    if !at.covers(&next.deps) {
                        break;
                    }
                    at.advance(seat, next.id.position());
                    items.push(FeedItem::Commit(next));
                }
            }
            if items.len() == before {
                break;
            }
        }
        for (seat, _) in self.state.applied.iter().filter(|(seat, _)| from.get(*seat) < at.get(*seat)) {
            items.push(FeedItem::Advance { seat, to: at.get(seat) });
        }
        Backlog::Piece(items, at)
    }

    fn next_of(&self, seat: Seat, after: Position, to: Position) -> Option<SharedTxn> {
        let id = |position: Position| TxnId { seat, epoch: position.epoch, seq: position.seq };
        let range = (std::ops::Bound::Excluded(id(after)), std::ops::Bound::Included(id(to)));
        (after < to).then(|| self.state.txns.range(range).next().map(|(_, txn)| txn.clone()))?
    }
}

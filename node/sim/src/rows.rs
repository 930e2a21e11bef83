//! Simulates a storage node's row store with in-memory maps. `node-storage` uses an LSM tree.
//!
//! Each change is atomic and includes the applied version vector. A process crash loses nothing. A power loss
//! keeps the durable state and an arbitrary prefix of the later changes.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::connected_instances::is_version_needed;
use node_core::dead_ranges::DeadRanges;
use node_core::ids::{Key, KeyVersion, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::purge::{PurgeStage, is_purgeable};
use node_core::storable;
use node_core::txn::SharedTxn;
use node_core::wire::{BlockRequest, BlockRows, ChangeFeedItem, RowBlock, RowVersion, RowVersions};

use crate::Random;
use crate::checkpoints::VolumeCheckpoint;

#[derive(Clone, Default)]
struct RowStoreState {
    latest: BTreeMap<Key, RowVersion>,
    /// Superseded versions, newest first, each with the transaction that superseded it.
    history: BTreeMap<Key, Vec<(TxnId, RowVersion)>>,
    txns: BTreeMap<TxnId, SharedTxn>,
    applied: VersionVector,
    /// The stored copies of transactions up to this version vector may have been dropped.
    dropped: VersionVector,
    /// The oldest version vector at which a read snapshot still finds every row version that is visible to
    /// it.
    complete_from: VersionVector,
    /// Tombstones up to this vector may have been purged.
    purged: VersionVector,
}

/// The result of reading past transactions for a subscriber that is catching up.
pub(crate) enum CatchUpReadResult {
    /// The transactions in order, and the position that the subscriber reaches by applying them.
    Items(Vec<ChangeFeedItem>, VersionVector),
    /// The requested transaction records have been dropped.
    Dropped,
}

pub(crate) struct SimRowStore {
    state: RowStoreState,
    durable: RowStoreState,
    /// Changes that have been applied since the rows were last made durable.
    txns_since: Vec<(Vec<ChangeFeedItem>, VersionVector)>,
    pub(crate) retained_max: usize,
    /// The stage of enabling tombstone purging. A change of stage is durable immediately.
    pub(crate) stage: PurgeStage,
}

fn dead_ranges(rows: &BTreeMap<Key, RowVersion>, horizon: &VersionVector) -> DeadRanges {
    let mut dead = DeadRanges::default();
    rows.iter().for_each(|(key, version)| dead.add_if_purgeable(key, version, horizon));
    dead
}

impl RowStoreState {
    fn apply(&mut self, items: &[ChangeFeedItem], low: &VersionVector, retained_max: usize) {
        for item in items {
            match item {
                ChangeFeedItem::Commit(txn) if self.applied.sees(txn.id) => {}
                ChangeFeedItem::Commit(txn) => {
                    self.apply_txn(txn, low);
                    self.applied.advance(txn.id.writer_slot, txn.id.position());
                }
                ChangeFeedItem::Advance { writer_slot, to } => {
                    self.applied.advance(*writer_slot, *to);
                }
            }
        }
        for versions in self.history.values_mut() {
            versions.retain(|(by, _)| is_version_needed(low, *by));
        }
        self.history.retain(|_, versions| !versions.is_empty());
        self.complete_from.join(low);
        while self.txns.len() > retained_max {
            let Some((txn, _)) = self.txns.pop_first() else { break };
            self.dropped.advance(txn.writer_slot, txn.position());
        }
    }
    fn apply_txn(&mut self, txn: &SharedTxn, low: &VersionVector) {
        // The LSM tree would also fail on such writes.
        assert!(storable::are_storable(&txn.writes), "{} cannot be applied", txn.id);
        for write in &txn.writes {
            let ver = write.version(txn.id);
            if let Some(current) = self.latest.get(&write.key) {
                if current.ver.height >= ver.height {
                    continue;
                }
                if is_version_needed(low, txn.id) {
                    let older = self.history.entry(write.key.clone()).or_default();
                    older.insert(0, (txn.id, current.clone()));
                }
            }
            self.latest.insert(write.key.clone(), RowVersion { ver, value: write.value.clone() });
        }
        self.txns.insert(txn.id, txn.clone());
    }
}

impl SimRowStore {
    /// Creates an empty row store that retains about `retained_max` transaction records for lagging readers.
    pub(crate) fn new(retained_max: usize) -> SimRowStore {
        let (state, durable) = (RowStoreState::default(), RowStoreState::default());
        SimRowStore { state, durable, txns_since: Vec::new(), retained_max, stage: PurgeStage::Inactive }
    }
    /// Durably replaces the rows with those of a checkpoint.
    pub(crate) fn bootstrap_from(&mut self, checkpoint: &VolumeCheckpoint) {
        let at = || checkpoint.at.clone();
        let latest = checkpoint.rows.clone();
        self.state = RowStoreState {
            latest,
            applied: at(),
            dropped: at(),
            complete_from: at(),
            ..RowStoreState::default()
        };
        (self.stage, self.state.purged) = checkpoint.purge.clone();
        self.durable = self.state.clone();
        self.txns_since.clear();
    }
    pub(crate) fn apply(&mut self, items: Vec<ChangeFeedItem>, low: &VersionVector) {
        self.state.apply(&items, low, self.retained_max);
        self.txns_since.push((items, low.clone()));
    }
    pub(crate) fn applied(&self) -> &VersionVector {
        &self.state.applied
    }
    /// Returns the position that survives a power loss.
    pub(crate) fn durable(&self) -> &VersionVector {
        &self.durable.applied
    }
    pub(crate) fn latest(&self, key: &Key) -> Option<KeyVersion> {
        self.state.latest.get(key).map(|version| version.ver)
    }
    pub(crate) fn txn(&self, txn: TxnId) -> Option<SharedTxn> {
        self.state.txns.get(&txn).cloned()
    }
    /// Returns the transactions that a snapshot at `known` does not see, or `None` if some of their records
    /// were dropped.
    pub(crate) fn txns_since(&self, known: &VersionVector) -> Option<Vec<SharedTxn>> {
        let new = self.state.txns.values().filter(|txn| !known.sees(txn.id));
        known.covers(&self.state.dropped).then(|| new.cloned().collect())
    }
    /// Returns the newest version of every key.
    pub(crate) fn latest_versions(&self) -> &BTreeMap<Key, RowVersion> {
        &self.state.latest
    }
    pub(crate) fn persist(&mut self) {
        if !self.txns_since.is_empty() {
            self.durable = self.state.clone();
            self.txns_since.clear();
        }
    }
    /// Makes the rows durable and removes some of the purgeable rows, as a compaction does. Returns how
    /// many were removed.
    pub(crate) fn purge(&mut self, low: &VersionVector, random: &mut Random) -> u64 {
        if self.stage != PurgeStage::Active {
            return 0;
        }
        self.state.apply(&[], low, self.retained_max);
        let RowStoreState { latest, history, applied, purged, .. } = &mut self.state;
        purged.join(&low.meet(applied));
        let dead = dead_ranges(latest, purged);
        let gone = latest.extract_if(.., |key, version| {
            (is_purgeable(version, purged) || dead.contains(key)) && random.chance(70)
        });
        let count = gone.map(|(key, _)| history.remove(&key)).count();
        self.durable = self.state.clone();
        self.txns_since.clear();
        count as u64
    }
    pub(crate) fn purged(&self) -> &VersionVector {
        &self.state.purged
    }
    /// Returns the state of tombstone purging to store in a base backup: its stage, and the version vector up
    /// to which tombstones may have been purged.
    pub(crate) fn purge_state(&self) -> (PurgeStage, VersionVector) {
        (self.stage, self.state.purged.clone())
    }
    /// Returns the rows that are neither tombstones nor in a dead range.
    pub(crate) fn live_rows(&self) -> impl Iterator<Item = (&Key, &RowVersion)> {
        let dead = dead_ranges(&self.state.latest, &self.state.applied);
        self.state.latest.iter().filter(move |(key, version)| version.value.is_some() && !dead.contains(key))
    }
    pub(crate) fn lose_power(&mut self, random: &mut Random) {
        let kept = random.below(self.txns_since.len() as u64 + 1) as usize;
        self.txns_since.truncate(kept);
        self.state = self.durable.clone();
        for (items, low) in &self.txns_since {
            self.state.apply(items, low, self.retained_max);
        }
    }
    /// Discards all rows in order to copy them from another node. The copied rows will be at least as recent
    /// as `base`.
    pub(crate) fn begin_full_copy(&mut self, base: &VersionVector) {
        self.state =
            RowStoreState { applied: base.clone(), dropped: base.clone(), ..RowStoreState::default() };
        self.txns_since.clear();
    }
    /// Stores the newest version of each copied row, unless a newer one is already stored.
    pub(crate) fn copy(&mut self, rows: &[RowVersions]) {
        for row in rows {
            let newest = &row.versions[0];
            let older = |have: &RowVersion| have.ver.height < newest.ver.height;
            if self.state.latest.get(&row.key).is_none_or(older) {
                self.state.latest.insert(row.key.clone(), newest.clone());
            }
        }
    }
    /// Completes a copy of all rows from another node, and makes it durable. The copied rows contain versions
    /// up to `reach`.
    pub(crate) fn end_full_copy(&mut self, reach: &VersionVector) {
        self.state.complete_from.join(reach);
        if self.stage == PurgeStage::Active {
            self.state.purged.join(reach);
        }
        self.durable = self.state.clone();
        self.txns_since.clear();
    }
    pub(crate) fn wipe(&mut self) {
        *self = SimRowStore::new(self.retained_max);
    }

    pub(crate) fn complete_from(&self) -> &VersionVector {
        &self.state.complete_from
    }
    pub(crate) fn read_block(&self, request: &BlockRequest) -> RowBlock {
        let (start, at) = (request.start.clone(), self.state.applied.clone());
        let purged = self.stage == PurgeStage::Active;
        let mut block = RowBlock {
            id: request.id,
            start,
            end: request.end.clone(),
            rows: BlockRows::default(),
            at,
            purged,
        };
        let oldest = if request.newest { &self.state.applied } else { &request.from };
        let inside = |key: &Key| request.end.as_ref().is_none_or(|end| key < end);
        let mut range: Vec<_> =
            self.state.latest.range(request.start.clone()..).take_while(|(key, _)| inside(key)).collect();
        if request.reverse {
            range.reverse();
        }
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for (key, newest) in range {
            if purged && is_purgeable(newest, oldest) {
                continue;
            }
            if bytes > 0 && bytes >= request.bytes_max as usize {
                match request.reverse {
                    true => block.start = [&key[..], &[0]].concat().into(),
                    false => block.end = Some(key.clone()),
                }
                break;
            }
            let versions = match request.newest {
                true => vec![newest.clone()],
                false => self.versions(key, newest, &request.from),
            };
            let values = versions.iter().filter_map(|version| version.value.as_ref());
            bytes += key.len() + 16 * versions.len() + values.map(Bytes::len).sum::<usize>();
            rows.push(RowVersions { key: key.clone(), versions: versions.into() });
        }
        if request.reverse {
            rows.reverse();
        }
        RowBlock { rows: rows.into_iter().collect(), ..block }
    }

    fn versions(&self, key: &Key, newest: &RowVersion, from: &VersionVector) -> Vec<RowVersion> {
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

    /// Returns up to `items_max` of the decided transactions after `from`, for a subscriber that is catching
    /// up.
    pub(crate) fn backlog(&self, from: &VersionVector, items_max: usize) -> CatchUpReadResult {
        if !from.covers(&self.state.dropped) {
            return CatchUpReadResult::Dropped;
        }
        let mut at = from.clone();
        let mut items = Vec::new();
        loop {
            let before = items.len();
            for (writer_slot, to) in self.state.applied.iter() {
                while items.len() < items_max {
                    let Some(next) = self.next_commit(writer_slot, at.get(writer_slot), to) else {
                        at.advance(writer_slot, to);
                        break;
                    };
                    let mut hole = next.id.position();
                    hole.seq.0 -= 1;
                    at.advance(writer_slot, hole);
                    if !at.covers(&next.deps) {
                        break;
                    }
                    at.advance(writer_slot, next.id.position());
                    items.push(ChangeFeedItem::Commit(next));
                }
            }
            if items.len() == before {
                break;
            }
        }
        for (writer_slot, _) in
            self.state.applied.iter().filter(|(writer_slot, _)| from.get(*writer_slot) < at.get(*writer_slot))
        {
            items.push(ChangeFeedItem::Advance { writer_slot, to: at.get(writer_slot) });
        }
        CatchUpReadResult::Items(items, at)
    }

    fn next_commit(
        &self,
        writer_slot: WriterSlot,
        after: StreamPosition,
        to: StreamPosition,
    ) -> Option<SharedTxn> {
        let id = |position: StreamPosition| TxnId { writer_slot, epoch: position.epoch, seq: position.seq };
        let range = (std::ops::Bound::Excluded(id(after)), std::ops::Bound::Included(id(to)));
        (after < to).then(|| self.state.txns.range(range).next().map(|(_, txn)| txn.clone()))?
    }
}

//! Tests the cache against a reference model that keeps every committed version.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::ids::{Epoch, Seq, StreamPosition, TxnId, WriterSlot};
use crate::txn::{Txn, Write};
use crate::wire::RowVersions;

fn key(n: u16) -> Key {
    Bytes::copy_from_slice(&n.to_be_bytes())
}

/// All committed transactions in one order, and the version history of each key.
#[derive(Default)]
struct ReferenceModel {
    history: Vec<Arc<Txn>>,
    rows: BTreeMap<Key, Vec<RowVersion>>,
    seqs: [u64; 2],
}

impl ReferenceModel {
    fn commit(&mut self, writer_slot: u16, writes: BTreeMap<Key, Option<Bytes>>) {
        self.seqs[usize::from(writer_slot)] += 1;
        let seq = Seq(self.seqs[usize::from(writer_slot)]);
        let id = TxnId { writer_slot: WriterSlot(writer_slot), epoch: Epoch(1), seq };
        let deps = self.vector(self.history.len());
        let mut record = Txn { id, deps, writes: Vec::new(), checks: Vec::new(), bulk: None };
        for (key, value) in writes {
            let chain = self.rows.entry(key.clone()).or_default();
            let write = Write { key, base: chain.last().map(|version| version.ver), value };
            chain.push(RowVersion { ver: write.version(id), value: write.value.clone() });
            record.writes.push(write);
        }
        self.history.push(Arc::new(record));
    }
    /// Returns the vector after the first `count` transactions.
    fn vector(&self, count: usize) -> VersionVector {
        let mut vector = VersionVector::new();
        for txn in &self.history[..count] {
            vector.advance(txn.id.writer_slot, txn.id.position());
        }
        vector
    }
    fn at(&self, key: &[u8], view: &VersionVector) -> Option<&RowVersion> {
        self.rows.get(key)?.iter().rev().find(|version| view.sees(version.ver.txn))
    }
    /// Builds a storage node's response of at most `rows` rows, as of the first `count` transactions.
    fn response(
        &self,
        gap: &CacheGap,
        reverse: bool,
        from: &VersionVector,
        count: usize,
        rows: usize,
    ) -> wire::RowBlock {
        let at = self.vector(count);
        let mut found: Vec<RowVersions> = Vec::new();
        for (key, chain) in &self.rows {
            if !gap.contains(key) {
                continue;
            }
            let mut versions: Vec<RowVersion> = Vec::new();
            for version in chain.iter().rev().filter(|version| at.sees(version.ver.txn)) {
                versions.push(version.clone());
                if from.sees(version.ver.txn) {
                    break;
                }
            }
            if !versions.is_empty() {
                found.push(RowVersions { key: key.clone(), versions: versions.into() });
            }
        }
        let (mut start, mut end) = (gap.start.clone(), gap.end.clone());
        if found.len() > rows {
            if reverse {
                found.drain(..found.len() - rows);
                start = found[0].key.clone();
            } else {
                end = Some(found[rows].key.clone());
                found.truncate(rows);
            }
        }
        wire::RowBlock { id: 0, start, end, rows: found.into_iter().collect(), at, purged: false }
    }
}

#[derive(Clone, Debug)]
enum CacheOp {
    Commit { writer_slot: u16, keys: Vec<u16>, delete: bool, size: usize },
    Feed(usize),
    Fetch { at: u16, reverse: bool },
    Respond { ahead: usize, rows: usize },
    Abandon,
    Evict(usize),
    Open,
    Close,
    Reset,
    Scan { from: u16, to: u16, reverse: bool },
}

fn step() -> impl Strategy<Value = CacheOp> {
    let keys = prop_oneof![9 => Just(5usize), 1 => Just(50)]
        .prop_flat_map(|count| proptest::collection::vec(0u16..60, 1..count));
    prop_oneof![
        6 => (0u16..2, keys, proptest::bool::weighted(0.2), prop_oneof![12 => 0usize..300, 2 => 3_000usize..9_000, 1 => Just(17_000)])
            .prop_map(|(writer_slot, keys, delete, size)| CacheOp::Commit { writer_slot, keys, delete, size }),
        5 => (1usize..4).prop_map(CacheOp::Feed),
        5 => (0u16..60, any::<bool>()).prop_map(|(at, reverse)| CacheOp::Fetch { at, reverse }),
        5 => (0usize..4, 1usize..30).prop_map(|(ahead, rows)| CacheOp::Respond { ahead, rows }),
        1 => Just(CacheOp::Abandon),
        1 => (0usize..8000).prop_map(CacheOp::Evict),
        2 => Just(CacheOp::Open),
        1 => Just(CacheOp::Close),
        1 => Just(CacheOp::Reset),
        4 => (0u16..60, 0u16..62, any::<bool>())
            .prop_map(|(from, to, reverse)| CacheOp::Scan { from, to, reverse }),
    ]
}

#[derive(Default)]
struct CacheHarness {
    model: ReferenceModel,
    cache: Cache,
    fed: usize,
    /// In-flight fetches: id, gap, direction, oldest snapshot, and how many transactions the response must
    /// include.
    pending: Vec<(BlockFetchId, CacheGap, bool, VersionVector, usize)>,
    open: Vec<Arc<VersionVector>>,
}

impl CacheHarness {
    fn horizon(&self) -> ActiveSnapshots {
        let mut all = self.open.clone();
        all.push(Arc::new(self.cache.applied().clone()));
        ActiveSnapshots::new(all)
    }

    fn step(&mut self, step: CacheOp) {
        match step {
            CacheOp::Commit { writer_slot, keys, delete, size } => {
                let value = (!delete).then(|| Bytes::from(vec![keys[0] as u8; size]));
                let writes = keys.into_iter().map(|n| (key(n), value.clone())).collect();
                self.model.commit(writer_slot, writes);
            }
            CacheOp::Feed(count) => {
                let to = (self.fed + count).min(self.model.history.len());
                let late: Vec<_> = self.model.history[self.fed.saturating_sub(1)..to].to_vec();
                for txn in late {
                    let horizon = self.horizon();
                    self.cache.apply_feed_item(&ChangeFeedItem::Commit(txn), &horizon);
                }
                self.fed = to;
            }
            CacheOp::Fetch { at, reverse } => self.fetch(at, reverse),
            CacheOp::Respond { ahead, rows } if !self.pending.is_empty() => {
                let (id, gap, reverse, from, at_least) = self.pending.remove(0);
                let count = (at_least + ahead).min(self.model.history.len());
                let response = self.model.response(&gap, reverse, &from, count, rows);
                let horizon = self.horizon();
                match self.cache.install(id, response, &horizon) {
                    Ok(()) | Err(BlockInstallError::Invalidated) => {}
                    Err(error) => panic!("{error}"),
                }
            }
            CacheOp::Abandon if !self.pending.is_empty() => {
                let (id, ..) = self.pending.remove(0);
                self.cache.abandon_fetch(id);
            }
            CacheOp::Evict(budget) => {
                self.cache.evict(budget);
                assert!(self.cache.stats().bytes <= budget);
            }
            CacheOp::Open => self.open.push(Arc::new(self.cache.applied().clone())),
            CacheOp::Close if !self.open.is_empty() => {
                self.open.remove(0);
            }
            CacheOp::Reset => {
                self.open.clear();
                self.fed = self.model.history.len();
                self.cache.reset(&self.model.vector(self.fed));
            }
            CacheOp::Scan { from, to, reverse } => self.scan(from, to, reverse),
            _ => {}
        }
    }

    fn fetch(&mut self, at: u16, reverse: bool) {
        let gap = match reverse {
            false => match self.cache.get(&key(at), ReadView::Newest) {
                CacheLookup::Hit(_) => return,
                CacheLookup::Miss(gap) => gap,
            },
            true => match self.cache.scan(b"", Some(&key(at)), true, ReadView::Newest, &mut |_, _| true) {
                CacheScanOutcome::Gap(gap) => gap,
                _ => return,
            },
        };
        let from = self.horizon().newest_first().last().cloned().unwrap_or_default();
        if let Some((id, at_least)) = self.cache.begin_fetch(gap.clone(), reverse) {
            let included = (0..=self.fed).rev().find(|count| self.model.vector(*count) == at_least);
            self.pending.push((id, gap, reverse, from, included.expect("a prefix of what was fed")));
        }
    }

    fn scan(&self, from: u16, to: u16, reverse: bool) {
        let (start, end) = (key(from), key(to));
        for snapshot in self.horizon().newest_first() {
            let mut observed = Vec::new();
            let ended =
                self.cache.scan(&start, Some(&end), reverse, ReadView::Snapshot(snapshot), &mut |k, v| {
                    observed.push((k, v));
                    true
                });
            let mut expected: Vec<(Key, RowVersion)> = Vec::new();
            if start < end {
                for (key, _) in self.model.rows.range(start.clone()..end.clone()) {
                    expected.extend(self.model.at(key, snapshot).map(|v| (key.clone(), v.clone())));
                }
            }
            if reverse {
                expected.reverse();
            }
            if let CacheScanOutcome::Gap(gap) = ended {
                assert!(gap.end.as_ref().is_none_or(|end| gap.start < *end));
                expected.retain(|(key, _)| match reverse {
                    false => *key < gap.start,
                    true => gap.end.as_ref().is_some_and(|end| key >= end),
                });
            }
            assert_eq!(observed, expected);
        }
    }

    fn check(&self) {
        let applied = self.model.vector(self.fed);
        assert_eq!(*self.cache.applied(), applied);
        for n in 0..62 {
            let key = key(n);
            if let CacheLookup::Hit(observed) = self.cache.get(&key, ReadView::Newest) {
                // The cache's newest version must be a committed one, and no older than the applied position.
                let floor = self.model.at(&key, &applied).map(|version| version.ver.height);
                assert!(observed.as_ref().map(|version| version.ver.height) >= floor);
                if let Some(version) = observed {
                    assert_eq!(self.model.rows[&key][version.ver.height.0 as usize - 1], version);
                }
            }
            for snapshot in self.horizon().newest_first() {
                if let CacheLookup::Hit(observed) = self.cache.get(&key, ReadView::Snapshot(snapshot)) {
                    assert_eq!(observed.as_ref(), self.model.at(&key, snapshot));
                }
            }
        }
        let first = Key::new();
        let mut border = Some(&first);
        let mut bytes = 0;
        for (start, block) in &self.cache.blocks {
            assert!(border.is_some_and(|border| border <= start), "blocks overlap");
            assert!(block.end.as_ref().is_none_or(|end| start < end), "a block covers nothing");
            let keys: Vec<Key> = block.rows.iter().map(|row| row.key().to_bytes()).collect();
            assert!(
                keys.is_sorted_by(|a, b| a < b) && keys.iter().all(|key| key >= start && block.covers(key))
            );
            block.assert_accounting();
            bytes += block.bytes();
            border = block.end.as_ref();
        }
        assert_eq!(bytes, self.cache.stats.bytes);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]
    #[test]
    fn cache_matches_the_committed_history(steps in proptest::collection::vec(step(), 1..120)) {
        let mut world = CacheHarness::default();
        for step in steps {
            world.step(step);
            world.check();
        }
    }
}

#[test]
fn ascending_inserts_fill_blocks_and_split_them() {
    let mut world = CacheHarness::default();
    world.fetch(0, false);
    world.step(CacheOp::Respond { ahead: 0, rows: 1 });
    for n in 0..3000u16 {
        world.model.commit(0, BTreeMap::from([(key(n), Some(Bytes::from(vec![7; 100])))]));
        world.step(CacheOp::Feed(1));
    }
    world.check();
    let stats = world.cache.stats();
    assert_eq!(world.cache.blocks.values().map(CachedBlock::len).sum::<usize>(), 3000);
    assert!((12..=30).contains(&stats.blocks), "{stats:?}");
    assert!(world.cache.blocks.values().all(|block| block.len() <= block::MAX_ROWS));
}

/// The entries are those of an INT index on a table with a BIGINT key, in the order of a load.
#[test]
fn index_entry_takes_less_than_fifty_bytes_whether_it_was_fetched_or_written() {
    const ENTRIES: u64 = 20_000;
    let column = |value: u64| [&[1][..], &(value | 1 << 63).to_be_bytes()].concat();
    let mut written = purging_harness();
    for ids in (0..ENTRIES).collect::<Vec<_>>().chunks(100) {
        let entry = |id: &u64| {
            let key = [vec![0, 0, 0, 9, 0, 2], column(id * 7_919 % 500), column(*id)].concat();
            (key.into(), Some([vec![0, 0, 0, 9, 0, 1], column(*id)].concat().into()))
        };
        written.model.commit(0, ids.iter().map(entry).collect());
        written.step(CacheOp::Feed(1));
    }
    let written_bytes = written.cache.stats().bytes as u64 / ENTRIES;
    written.step(CacheOp::Reset);
    written.fetch(0, false);
    written.step(CacheOp::Respond { ahead: 0, rows: usize::MAX });
    let fetched_bytes = written.cache.stats().bytes as u64 / ENTRIES;
    assert_eq!(written.visits(ReadView::Newest) as u64, ENTRIES);
    assert!(fetched_bytes <= 25 && written_bytes < 50, "{fetched_bytes} and {written_bytes}");
}

#[test]
fn hot_row_keeps_only_versions_visible_to_snapshots() {
    let mut world = CacheHarness::default();
    world.fetch(0, false);
    world.step(CacheOp::Respond { ahead: 0, rows: 1 });
    for n in 0..1000u16 {
        if n % 300 == 0 {
            world.step(CacheOp::Open);
        }
        world.model.commit(0, BTreeMap::from([(key(1), Some(Bytes::from(vec![7; 1000])))]));
        world.step(CacheOp::Feed(1));
    }
    world.check();
    let versions = world.cache.block_at(&key(1)).and_then(|(_, block)| block.rows.find(&key(1)).unpacked);
    assert!(versions.expect("the row is cached").versions.len() <= 6);
    assert!(world.cache.stats().bytes < 20_000, "{:?}", world.cache.stats());
}

#[test]
fn response_that_does_not_match_its_fetch_is_rejected() {
    let mut world = CacheHarness::default();
    // Commit more writes than the cache retains for fetches, so that a response can be too old.
    let others = (20..40).map(|n| (key(n), None)).collect();
    world.model.commit(0, BTreeMap::from([(key(1), None), (key(5), None)]));
    world.model.commit(0, others);
    world.step(CacheOp::Feed(2));
    let ask = |cache: &mut Cache| {
        let gap = CacheGap { start: key(1), end: Some(key(9)) };
        cache.begin_fetch(gap, false).expect("nothing is cached").0
    };
    let gap = CacheGap { start: key(1), end: Some(key(9)) };
    let good = world.model.response(&gap, false, &VersionVector::new(), 2, 10);
    let mut old = good.clone();
    old.at = VersionVector::new();
    let mut elsewhere = good.clone();
    elsewhere.start = key(2);
    elsewhere.rows = good.rows.to_vec().into_iter().skip(1).collect();
    let mut beyond = good.clone();
    beyond.end = Some(key(3));
    for bad in [old, elsewhere, beyond] {
        let id = ask(&mut world.cache);
        assert!(world.cache.install(id, bad, &ActiveSnapshots::default()).is_err());
    }
    let id = ask(&mut world.cache);
    assert_eq!(world.cache.install(id, good.clone(), &ActiveSnapshots::default()), Ok(()));
    assert_eq!(
        world.cache.install(id, good, &ActiveSnapshots::default()),
        Err(BlockInstallError::Invalidated)
    );
}

fn rows(cache: &Cache, start: &[u8], end: Option<&[u8]>) -> Option<usize> {
    let mut rows = None;
    assert!(cache.for_each_block(start, end, &mut |_, more| {
        rows = Some(rows.unwrap_or(0) + more);
        true
    }));
    rows
}

#[test]
fn only_cached_rows_are_counted() {
    let mut world = CacheHarness::default();
    for n in 0..100 {
        world.model.commit(0, BTreeMap::from([(key(n), Some(Bytes::new()))]));
    }
    world.step(CacheOp::Feed(100));
    assert_eq!(rows(&world.cache, &key(0), None), None);
    world.fetch(0, false);
    world.step(CacheOp::Respond { ahead: 0, rows: 1000 });
    assert_eq!(rows(&world.cache, &key(0), None), Some(100));
    assert_eq!(rows(&world.cache, &key(10), Some(&key(20))), Some(10));
    assert_eq!(rows(&world.cache, &key(20), Some(&key(20))), Some(0));
    let position = StreamPosition { epoch: Epoch(1), seq: Seq(100) };
    let newest = KeyVersion {
        height: crate::ids::Height(1),
        txn: TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(100) },
    };
    assert_eq!(world.cache.applied().get(WriterSlot(0)), position);
    assert!(
        matches!(world.cache.get(&key(99), ReadView::Newest), CacheLookup::Hit(Some(v)) if v.ver == newest)
    );
}

/// Returns a harness with every key cached and purging enabled.
fn purging_harness() -> CacheHarness {
    let mut world = CacheHarness::default();
    world.fetch(0, false);
    world.step(CacheOp::Respond { ahead: 0, rows: usize::MAX });
    world.cache.begin_purging();
    world
}

impl CacheHarness {
    fn commit_and_purge(&mut self, keys: std::ops::Range<u16>, delete: bool) {
        self.step(CacheOp::Commit { writer_slot: 0, keys: keys.collect(), delete, size: 20 });
        self.step(CacheOp::Feed(1));
        let oldest = self.horizon().newest_first().last().cloned().unwrap_or_default();
        while self.cache.may_purge(&oldest) {
            self.cache.purge(&oldest);
        }
        let blocks = || self.cache.blocks.values();
        blocks().for_each(CachedBlock::assert_accounting);
        assert_eq!(blocks().map(CachedBlock::bytes).sum::<usize>(), self.cache.stats.bytes);
    }
    /// Returns how many rows a full scan visits.
    fn visits(&self, view: ReadView<'_>) -> usize {
        let mut visits = 0;
        let ended = self.cache.scan(&key(0), None, false, view, &mut |_, _| {
            visits += 1;
            true
        });
        assert_eq!(ended, CacheScanOutcome::Exhausted);
        visits
    }
}

#[test]
fn queue_workload_leaves_no_tombstones_or_extra_blocks() {
    let mut world = purging_harness();
    for first in (0..40_000).step_by(20_000) {
        world.commit_and_purge(first..first + 20_000, false);
        assert!(world.cache.stats().blocks > 50);
        world.commit_and_purge(first..first + 20_000, true);
        assert_eq!((world.visits(ReadView::Newest), world.cache.stats().blocks), (0, 1));
    }
}

#[test]
fn a_deleted_row_stays_until_the_oldest_snapshot_sees_the_deletion() {
    let mut world = purging_harness();
    world.commit_and_purge(0..500, false);
    world.step(CacheOp::Open);
    world.commit_and_purge(0..500, true);
    world.check();
    assert_eq!(world.visits(ReadView::Snapshot(&world.open[0])), 500);
    world.step(CacheOp::Close);
    world.commit_and_purge(600..601, false);
    assert_eq!(world.visits(ReadView::Newest), 1);
}

//! An instance's row cache: *blocks* of rows with version chains. Blocks never overlap and may have gaps
//! between them.
//!
//! A block is complete for its key range: a key that is absent was never written, or is deleted in every
//! snapshot (see `purge`). Decided transactions are applied to cached blocks and to in-flight fetches.
//!
//! A fetch can race with a write. To handle that, a fetch records every write to its range, starting shortly
//! before it is registered. The response only has to include older writes, so the storage node rarely waits
//! for its row store. Key heights show which recorded writes the response lacks.
//!
//! For a large transaction only the written key ranges are known. Those ranges are invalidated and fetched
//! again on demand.
//!
//! This module does no I/O: the caller holds the lock, sends fetches to a storage node and waits for them.

mod block;
mod purge;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use self::block::{BlockApplyResult, CachedBlock, CommittedWrite};
use self::purge::TombstoneIndex;
use crate::ids::{Key, KeyVersion, VersionVector};
use crate::invariants::debug_assert_invariant;
use crate::txn::{KeyRange, SharedTxn};
use crate::wire::{self, ChangeFeedItem, ChunkRow, JoinedBytes, RowChunk, RowVersion};

/// Selects which version of a row a read returns.
#[derive(Clone, Copy, Debug)]
pub enum ReadView<'a> {
    /// The newest committed version.
    Newest,
    /// The newest version visible in the snapshot.
    Snapshot(&'a VersionVector),
}

impl ReadView<'_> {
    fn sees(self, version: KeyVersion) -> bool {
        match self {
            ReadView::Newest => true,
            ReadView::Snapshot(snapshot) => snapshot.sees(version.txn),
        }
    }
}

/// The snapshots that may still be read, oldest first. The last entry is a lower bound for the next snapshot.
/// An instance's snapshots are totally ordered: each covers the earlier ones.
#[derive(Clone, Debug, Default)]
pub struct ActiveSnapshots(Vec<Arc<VersionVector>>);

impl ActiveSnapshots {
    /// Creates the list from the open snapshots in creation order, followed by the version vector that a new
    /// snapshot would get.
    pub fn new(snapshots: Vec<Arc<VersionVector>>) -> ActiveSnapshots {
        ActiveSnapshots(snapshots)
    }
    fn newest(&self) -> Option<&VersionVector> {
        self.0.last().map(Arc::as_ref)
    }
    fn newest_first(&self) -> impl Iterator<Item = &VersionVector> {
        self.0.iter().rev().map(Arc::as_ref)
    }
}

/// A key range that is not cached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheGap {
    pub start: Key,
    /// Exclusive end of the gap, or `None` if unbounded.
    pub end: Option<Key>,
}

#[derive(Debug)]
pub enum CacheLookup {
    /// The key is cached. Holds the visible version, which may be a tombstone, or `None` if there is none.
    Hit(Option<RowVersion>),
    /// The key is not cached. The gap starts at the key.
    Miss(CacheGap),
}

#[derive(Debug, PartialEq, Eq)]
pub enum CacheScanOutcome {
    /// The scan reached the end of its range.
    Exhausted,
    /// The visitor stopped the scan.
    Stopped,
    /// The scan reached an uncached range after visiting everything before it in scan order. The gap may
    /// extend beyond the scan's range.
    Gap(CacheGap),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockFetchId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockInstallError {
    #[error("the row cache was reset while rows were being read from storage")]
    Invalidated,
    #[error("a storage node returned a malformed block of rows: {0}")]
    Malformed(&'static str),
}

#[derive(Debug)]
struct PendingFetch {
    gap: CacheGap,
    reverse: bool,
    at_least: VersionVector,
    changes: Vec<(Key, RowVersion)>,
}

impl PendingFetch {
    /// Records the transaction's writes that fall within the fetched range.
    fn collect(&mut self, txn: &SharedTxn) {
        let first = txn.writes.partition_point(|write| write.key < self.gap.start);
        for write in txn.writes[first..].iter().take_while(|write| self.gap.contains(&write.key)) {
            let value = write.value.as_ref().map(|value| Bytes::copy_from_slice(value));
            let copy = RowVersion { ver: write.version(txn.id), value };
            self.changes.push((Bytes::copy_from_slice(&write.key), copy));
        }
    }
}

/// The cache keeps recently applied transactions so that it can bring fetched blocks up to date. It keeps at
/// most this many writes, and `RECENT_BYTES` bytes.
const RECENT_WRITES: usize = if cfg!(test) { 8 } else { 1024 };
const RECENT_BYTES: usize = 1 << 20;
/// The number of fetches of large scans that are assumed to be still in use.
const SCAN_FETCHES_KEPT: usize = 4;
/// Older fetches than this many have fitted into the cache, and are treated like other blocks.
const SCAN_FETCHES_MAX: usize = 16;

/// The most recently applied transactions, oldest first, each with the cache's version vector from just
/// before it was applied.
#[derive(Debug, Default)]
struct RecentTxns {
    txns: VecDeque<(VersionVector, SharedTxn)>,
    writes: usize,
    bytes: usize,
}

impl RecentTxns {
    fn push(&mut self, before: VersionVector, txn: &SharedTxn) {
        self.writes += txn.writes.len();
        self.bytes += txn_bytes(txn);
        self.txns.push_back((before, txn.clone()));
        while self.writes > RECENT_WRITES || self.bytes > RECENT_BYTES {
            let Some((_, oldest)) = self.txns.pop_front() else { return };
            self.writes -= oldest.writes.len();
            self.bytes -= txn_bytes(&oldest);
        }
    }
}

fn txn_bytes(txn: &SharedTxn) -> usize {
    txn.writes.iter().map(|write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len)).sum()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheApplyOutcome {
    /// The cache had already applied this change, so it was skipped.
    AlreadyApplied,
    /// This call applied the change to the cache.
    Applied,
}

/// Cache size and eviction counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheStats {
    /// Approximate memory used by cached blocks.
    pub bytes: usize,
    pub blocks: usize,
    /// Blocks evicted since the start.
    pub evicted: u64,
}

/// An instance's cache of row blocks, with CLOCK eviction.
#[derive(Debug, Default)]
pub struct Cache {
    blocks: BTreeMap<Key, CachedBlock>,
    fetches: HashMap<BlockFetchId, PendingFetch>,
    next_fetch: u64,
    applied: VersionVector,
    recent: RecentTxns,
    /// `stats.blocks` is not maintained here; [`Cache::stats`] computes it.
    stats: CacheStats,
    /// The CLOCK eviction hand: the start key of the last block visited.
    clock_hand: Key,
    /// The ranges that the latest fetch added.
    last_installed: Vec<(Key, Option<Key>)>,
    /// The ranges that large scans have added, by fetch, oldest first. They are evicted before all others.
    scanned: VecDeque<Vec<(Key, Option<Key>)>>,
    change_count: u64,
    /// `None` until the volume enables tombstone purging.
    tombstones: Option<TombstoneIndex>,
}

impl Cache {
    /// Creates an empty cache that treats all transactions up to `applied` as already applied.
    pub fn new(applied: VersionVector) -> Cache {
        Cache { applied, ..Cache::default() }
    }

    pub fn applied(&self) -> &VersionVector {
        &self.applied
    }

    /// Returns a counter that increases whenever the newest version of any row may have changed.
    pub fn change_count(&self) -> u64 {
        self.change_count
    }

    pub fn stats(&self) -> CacheStats {
        CacheStats { blocks: self.blocks.len(), ..self.stats }
    }

    pub fn get(&self, key: &[u8], view: ReadView<'_>) -> CacheLookup {
        match self.block_at(key) {
            Some((_, block)) => {
                block.touch();
                CacheLookup::Hit(
                    block.rows.find(key).find_version(|ver| view.sees(ver), &mut JoinedBytes::default()),
                )
            }
            None => CacheLookup::Miss(CacheGap {
                start: Bytes::copy_from_slice(key),
                end: self.next_block_start(key),
            }),
        }
    }

    /// Visits the versions visible in `view`, including tombstones, in ascending or descending key order.
    pub fn scan(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        view: ReadView<'_>,
        visit: &mut dyn FnMut(Key, RowVersion) -> bool,
    ) -> CacheScanOutcome {
        if end.is_some_and(|end| end <= start) {
            return CacheScanOutcome::Exhausted;
        }
        let mut joined = JoinedBytes::default();
        let visit = |row: ChunkRow<'_>| {
            let version = row.find_version(|ver| view.sees(ver), &mut joined);
            version.is_none_or(|version| visit(row.joined_key(&mut joined), version))
        };
        match reverse {
            false => self.scan_forward(start, end, visit),
            true => self.scan_backward(start, end, visit),
        }
    }

    fn scan_forward(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        mut visit: impl FnMut(ChunkRow<'_>) -> bool,
    ) -> CacheScanOutcome {
        let mut at = start;
        let first = self.block_at(at).map_or(start, |(from, _)| &from[..]);
        for (from, block) in self.blocks.range::<[u8], _>((Bound::Included(first), Bound::Unbounded)) {
            if &from[..] > at {
                break;
            }
            block.touch();
            let is_last = block.extends_to_bound(end);
            if !block.rows.range((&from[..] < at).then_some(at), end.filter(|_| is_last)).all(&mut visit) {
                return CacheScanOutcome::Stopped;
            }
            match &block.end {
                Some(border) if !is_last => at = border,
                _ => return CacheScanOutcome::Exhausted,
            }
        }
        CacheScanOutcome::Gap(CacheGap { start: Bytes::copy_from_slice(at), end: self.next_block_start(at) })
    }

    fn scan_backward(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        mut visit: impl FnMut(ChunkRow<'_>) -> bool,
    ) -> CacheScanOutcome {
        let mut bound = end;
        let upper = end.map_or(Bound::Unbounded, Bound::Excluded);
        let mut below: &[u8] = b"";
        for (from, block) in self.blocks.range::<[u8], _>((Bound::Unbounded, upper)).rev() {
            if !block.extends_to_bound(bound) {
                below = block.end.as_deref().unwrap_or_default();
                break;
            }
            block.touch();
            if !block.rows.range((&from[..] < start).then_some(start), bound).rev().all(&mut visit) {
                return CacheScanOutcome::Stopped;
            }
            if &from[..] <= start {
                return CacheScanOutcome::Exhausted;
            }
            bound = Some(from);
        }
        CacheScanOutcome::Gap(CacheGap {
            start: Bytes::copy_from_slice(below),
            end: bound.map(Bytes::copy_from_slice),
        })
    }

    /// Registers a fetch of an uncached key range, unless the range's first key (its last key if `reverse` is
    /// set) has been cached in the meantime. From then on, writes to the range are recorded, because the
    /// storage node's response may lack them. Returns the fetch id, and the version vector that the response
    /// must have reached.
    pub fn begin_fetch(&mut self, gap: CacheGap, reverse: bool) -> Option<(BlockFetchId, VersionVector)> {
        let cached = match reverse {
            false => self.block_at(&gap.start).is_some(),
            true => {
                let upper = gap.end.as_ref().map_or(Bound::Unbounded, |end| Bound::Excluded(&end[..]));
                let last = self.blocks.range::<[u8], _>((Bound::Unbounded, upper)).next_back();
                last.is_some_and(|(_, block)| block.extends_to_bound(gap.end.as_deref()))
            }
        };
        if cached {
            return None;
        }
        self.next_fetch += 1;
        let id = BlockFetchId(self.next_fetch);
        let at_least = self.recent.txns.front().map_or(&self.applied, |(before, _)| before).clone();
        let mut fetch = PendingFetch { gap, reverse, at_least: at_least.clone(), changes: Vec::new() };
        for (_, txn) in &self.recent.txns {
            fetch.collect(txn);
        }
        self.fetches.insert(id, fetch);
        Some((id, at_least))
    }

    pub fn abandon_fetch(&mut self, id: BlockFetchId) {
        self.fetches.remove(&id);
    }

    /// Inserts a fetch response into the cache and ends the fetch, even on failure. The caller runs eviction
    /// after reading the new rows.
    pub fn install(
        &mut self,
        id: BlockFetchId,
        response: wire::RowBlock,
        horizon: &ActiveSnapshots,
    ) -> Result<(), BlockInstallError> {
        let fetch = self.fetches.remove(&id).ok_or(BlockInstallError::Invalidated)?;
        if response.purged {
            self.begin_purging();
        }
        let (start, end) = validate_response(&fetch, &response)?;
        self.change_count += 1;
        let parts = self.uncovered_ranges(&start, end.as_ref());
        let mut chunks = response.rows.chunks;
        if chunks.is_empty() {
            chunks.push(RowChunk::default());
        }
        self.insert_chunks(chunks, &parts, horizon);
        let is_new = |key: &Key| {
            parts.iter().any(|(start, end)| start <= key && end.as_ref().is_none_or(|end| key < end))
        };
        let mut is_complete = true;
        for change in fetch.changes.iter().filter(|(key, _)| is_new(key)) {
            self.apply_to_block(
                std::slice::from_ref(change),
                |(key, version)| CommittedWrite { key, ver: version.ver, value: version.value.as_deref() },
                horizon,
            );
            is_complete &= self.contains(&change.0);
        }
        for (start, end) in &parts {
            self.merge_with_previous(start);
            end.iter().for_each(|end| self.merge_with_previous(end));
        }
        self.last_installed = parts;
        is_complete.then_some(()).ok_or(BlockInstallError::Malformed(
            "a row version is missing between the storage node's response and the replication stream",
        ))
    }

    /// Returns the parts of the range that no block covers. Other fetches may have filled the rest.
    fn uncovered_ranges(&self, start: &Key, end: Option<&Key>) -> Vec<(Key, Option<Key>)> {
        let (mut parts, mut at) = (Vec::new(), start.clone());
        let first = self.block_at(start).map_or(start, |(first, _)| first);
        for (next, block) in self.blocks.range::<Key, _>(first..) {
            if end.is_some_and(|end| next >= end) {
                break;
            }
            if *next > at {
                parts.push((at, Some(next.clone())));
            }
            match &block.end {
                Some(border) => at = border.clone(),
                None => return parts,
            }
        }
        if end.is_none_or(|end| at < *end) {
            parts.push((at, end.cloned()));
        }
        parts
    }

    /// Adds the rows that lie within `parts` as blocks. A chunk that lies within one part is not packed again.
    fn insert_chunks(
        &mut self,
        chunks: Vec<RowChunk>,
        parts: &[(Key, Option<Key>)],
        horizon: &ActiveSnapshots,
    ) {
        let first_key = |chunk: &RowChunk| Some(chunk.iter().next()?.key().to_bytes());
        let (mut chunks, mut from) = (chunks.into_iter().peekable(), Key::new());
        while let Some(mut chunk) = chunks.next() {
            let to = chunks.peek().and_then(first_key);
            chunk.unpacked.iter_mut().for_each(|row| block::prune_versions(&mut row.versions, horizon));
            for (start, end) in parts {
                let (start, end) = (start.max(&from), end.iter().chain(&to).min());
                if end.is_some_and(|end| end <= start) {
                    continue;
                }
                let rows = chunk.range(Some(start), end.map(|end| &end[..]));
                let block = match rows.len() == chunk.packed.len() + chunk.unpacked.len() {
                    true => CachedBlock::new(end.cloned(), std::mem::take(&mut chunk)),
                    false => CachedBlock::pack(end.cloned(), rows, |_| {}),
                };
                self.add(start.clone(), block);
            }
            from = to.unwrap_or_default();
        }
    }

    /// Merges the last block that starts before `key` with the next one, if they are adjacent and small.
    fn merge_with_previous(&mut self, key: &Key) {
        if let Some(before) = self.blocks.range::<Key, _>(..key).next_back().map(|(start, _)| start.clone()) {
            self.merge_with_next(&before);
        }
    }

    /// Merges the block at `start` with the next one if they are adjacent and small.
    fn merge_with_next(&mut self, start: &Key) {
        let Some(block) = self.blocks.get(start) else { return };
        let Some(border) = block.end.clone() else { return };
        if !self.blocks.get(&border).is_some_and(|next| block.may_merge(next)) {
            return;
        }
        if let (Some(next), Some(mut block)) = (self.remove(&border), self.remove(start)) {
            block.merge(next);
            self.add(start.clone(), block);
        }
    }

    fn add(&mut self, start: Key, block: CachedBlock) {
        debug_assert_invariant!(
            !self.contains(&start) && self.next_block_start(&start).is_none_or(|next| !block.covers(&next)),
            "cached blocks never overlap: {start:?} to {:?}",
            block.end
        );
        self.stats.bytes += block.bytes();
        if let Some(tombstones) = &mut self.tombstones {
            tombstones.track_block(&start, block.first_deletion());
        }
        self.blocks.insert(start, block);
    }

    fn remove(&mut self, start: &Key) -> Option<CachedBlock> {
        let block = self.blocks.remove(start)?;
        self.stats.bytes -= block.bytes();
        if let Some(tombstones) = &mut self.tombstones {
            tombstones.untrack_block(start);
        }
        Some(block)
    }

    pub fn apply_feed_item(&mut self, item: &ChangeFeedItem, horizon: &ActiveSnapshots) -> CacheApplyOutcome {
        match item {
            ChangeFeedItem::Advance { writer_slot, to } => match self.applied.advance(*writer_slot, *to) {
                true => CacheApplyOutcome::Applied,
                false => CacheApplyOutcome::AlreadyApplied,
            },
            ChangeFeedItem::Commit(txn) if self.applied.sees(txn.id) => CacheApplyOutcome::AlreadyApplied,
            ChangeFeedItem::Commit(txn) if txn.bulk.is_some() && txn.writes.is_empty() => {
                self.applied.advance(txn.id.writer_slot, txn.id.position());
                txn.bulk.iter().flat_map(|bulk| &bulk.ranges).for_each(|range| self.invalidate_range(range));
                // The writes of a large transaction are not kept in `recent`, so later fetches must get them
                // from the storage node.
                self.recent = RecentTxns::default();
                self.change_count += 1;
                CacheApplyOutcome::Applied
            }
            ChangeFeedItem::Commit(txn) => {
                self.recent.push(self.applied.clone(), txn);
                self.apply(txn, horizon);
                self.applied.advance(txn.id.writer_slot, txn.id.position());
                CacheApplyOutcome::Applied
            }
        }
    }

    /// Drops the blocks and fetches that overlap the range.
    fn invalidate_range(&mut self, range: &KeyRange) {
        let reaches = |end: &Option<Key>| end.as_ref().is_none_or(|end| *end > range.first);
        self.fetches.retain(|_, fetch| fetch.gap.start > range.last || !reaches(&fetch.gap.end));
        let blocks = self.blocks.range::<Key, _>(..=&range.last).rev();
        let starts: Vec<Key> =
            blocks.take_while(|(_, block)| reaches(&block.end)).map(|(start, _)| start.clone()).collect();
        for start in &starts {
            self.remove(start);
        }
    }

    fn apply(&mut self, txn: &SharedTxn, horizon: &ActiveSnapshots) {
        self.change_count += 1;
        for fetch in self.fetches.values_mut() {
            fetch.collect(txn);
        }
        let mut writes = &txn.writes[..];
        while let Some(first) = writes.first() {
            let done = match self.apply_to_block(
                writes,
                |write| CommittedWrite {
                    key: &write.key,
                    ver: write.version(txn.id),
                    value: write.value.as_deref(),
                },
                horizon,
            ) {
                0 => match self.next_block_start(&first.key) {
                    Some(next) => writes.partition_point(|write| write.key < next),
                    None => return,
                },
                done => done,
            };
            writes = &writes[done..];
        }
    }

    /// Applies a prefix of `writes` to the cached block that covers the first write. Stops at the end of the
    /// block, or when the block grows too large. Returns the number of writes applied, or 0 if no block
    /// covers the first write.
    fn apply_to_block<W>(
        &mut self,
        writes: &[W],
        to_write: impl Fn(&W) -> CommittedWrite<'_>,
        horizon: &ActiveSnapshots,
    ) -> usize {
        let mut last_key = to_write(&writes[0]).key;
        let last = self.blocks.range_mut::<Key, _>(..=last_key).next_back();
        let Some((start, block)) = last.filter(|(_, block)| block.covers(last_key)) else { return 0 };
        let (bytes, mut done, mut deleted_by) = (block.bytes(), 0, None);
        let mut applied = BlockApplyResult::Applied;
        while let Some(write) = writes.get(done).map(&to_write).filter(|write| block.covers(write.key)) {
            applied = block.apply(write, horizon);
            deleted_by = deleted_by.or(write.value.is_none().then_some(write.ver.txn));
            (done, last_key) = (done + 1, write.key);
            if applied == BlockApplyResult::MissingVersion || block.is_too_large() {
                break;
            }
        }
        if let Some(tombstones) = &mut self.tombstones {
            tombstones.track_block(start, deleted_by);
        }
        let incomplete = (applied == BlockApplyResult::MissingVersion).then(|| start.clone());
        let upper = if incomplete.is_none() { block.repack(last_key, horizon) } else { None };
        self.stats.bytes = self.stats.bytes - bytes + block.bytes();
        if let Some((border, upper)) = upper {
            self.add(border, upper);
        }
        if let Some(start) = incomplete {
            // A missing version means that the block was incomplete. Drop it so that it is fetched again.
            self.remove(&start);
        }
        done
    }

    /// Drops all cached rows and in-flight fetches, and sets the applied position to `at`.
    pub fn reset(&mut self, at: &VersionVector) {
        self.blocks.clear();
        self.tombstones = self.tombstones.take().map(|_| TombstoneIndex::default());
        self.fetches.clear();
        self.recent = RecentTxns::default();
        self.stats.bytes = 0;
        self.change_count += 1;
        self.applied.join(at);
    }

    /// Marks the rows of the latest [`Cache::install`] as those of a large scan, which must not evict the working set.
    pub fn evict_last_install_first(&mut self) {
        if self.scanned.len() == SCAN_FETCHES_MAX {
            self.scanned.pop_front();
        }
        self.scanned.push_back(std::mem::take(&mut self.last_installed));
    }

    /// Evicts the blocks of large scans, and then those that were unused for a full CLOCK sweep, until the cache fits
    /// in `budget` bytes.
    pub fn evict(&mut self, budget: usize) {
        while self.stats.bytes > budget && self.scanned.len() > SCAN_FETCHES_KEPT {
            for (start, end) in self.scanned.pop_front().unwrap_or_default() {
                let range = (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded));
                for start in self.blocks.range(range).map(|(start, _)| start.clone()).collect::<Vec<_>>() {
                    self.remove(&start);
                    self.stats.evicted += 1;
                }
            }
        }
        while self.stats.bytes > budget {
            let after = (Bound::Excluded(&self.clock_hand[..]), Bound::Unbounded);
            let next = self.blocks.range::<[u8], _>(after).next();
            let Some((start, block)) = next.or_else(|| self.blocks.first_key_value()) else { return };
            let start = start.clone();
            if !block.referenced.swap(false, std::sync::atomic::Ordering::Relaxed) {
                self.remove(&start);
                self.stats.evicted += 1;
            }
            self.clock_hand = start;
        }
    }

    /// Calls `each` with the start and the row count of every cached block in the range, until it returns
    /// false. Returns whether all blocks were visited.
    pub fn for_each_block(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        each: &mut dyn FnMut(&Key, usize) -> bool,
    ) -> bool {
        let first = self.block_at(start).map_or(start, |(from, _)| &from[..]);
        let upper = match end {
            Some(end) if end <= first => Bound::Included(first),
            Some(end) => Bound::Excluded(end),
            None => Bound::Unbounded,
        };
        self.blocks.range::<[u8], _>((Bound::Included(first), upper)).all(|(from, block)| {
            let is_whole = &from[..] >= start && !end.is_some_and(|end| block.covers(end));
            each(from, if is_whole { block.len() } else { block.rows.range(Some(start), end).len() })
        })
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.block_at(key).is_some()
    }

    /// Returns whether the whole range is cached.
    pub fn covers(&self, start: &Key, end: Option<&Key>) -> bool {
        self.uncovered_ranges(start, end).is_empty()
    }

    fn block_at(&self, key: &[u8]) -> Option<(&Key, &CachedBlock)> {
        let upper = Bound::Included(key);
        let last = self.blocks.range::<[u8], _>((Bound::Unbounded, upper)).next_back();
        last.filter(|(_, block)| block.covers(key))
    }

    fn next_block_start(&self, key: &[u8]) -> Option<Key> {
        let after = (Bound::Excluded(key), Bound::Unbounded);
        self.blocks.range::<[u8], _>(after).next().map(|(start, _)| start.clone())
    }
}

impl CacheGap {
    pub fn contains(&self, key: &[u8]) -> bool {
        &self.start[..] <= key && self.end.as_ref().is_none_or(|end| key < &end[..])
    }
}

/// Checks that a storage node's response matches the fetch. Returns the part of its key range for which
/// concurrent writes were recorded.
fn validate_response(
    fetch: &PendingFetch,
    response: &wire::RowBlock,
) -> Result<(Key, Option<Key>), BlockInstallError> {
    let CacheGap { start, end } = &fetch.gap;
    if !response.at.covers(&fetch.at_least) {
        return Err(BlockInstallError::Malformed(
            "the storage node returned older rows than the instance requested",
        ));
    }
    let reaches = |bound: &Option<Key>, other: &Option<Key>| {
        bound.as_ref().is_none_or(|bound| other.as_ref().is_some_and(|other| bound >= other))
    };
    let useful = match fetch.reverse {
        false => response.start <= *start && response.end.as_ref().is_none_or(|to| to > start),
        true => reaches(&response.end, end) && end.as_ref().is_none_or(|end| response.start < *end),
    };
    if !useful {
        return Err(BlockInstallError::Malformed(
            "the storage node's response does not cover the requested key range",
        ));
    }
    let (first, last) = (response.rows.rows().next(), response.rows.rows().next_back());
    if first.is_some_and(|row| row.key().compare(&response.start).is_lt())
        || last.zip(response.end.as_ref()).is_some_and(|(row, end)| row.key().compare(end).is_ge())
    {
        return Err(BlockInstallError::Malformed(
            "the storage node's response has rows outside its key range",
        ));
    }
    let end = if reaches(&response.end, end) { end } else { &response.end };
    Ok((Bytes::copy_from_slice(start.max(&response.start)), end.as_deref().map(Bytes::copy_from_slice)))
}

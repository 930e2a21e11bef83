//! Fetches the uncached rows of an index scan or an IN list in one request.

use std::sync::atomic::Ordering;

use node_core::cache::CacheGap;
use node_core::wire::{BlockRange, BlockRequest};
use node_store_api::row_store::{Key, StoreError};

use crate::Engine;
use crate::cache_miss_fetch::ReadContext;
use crate::reads::{POINT_BYTES, clip_to_table, next_key};

/// This many keys that differ only in their last byte, such as close integers, are fetched as one range.
const DENSE_KEYS: usize = 16;
const DENSE_BYTES: u32 = 128 << 10;

impl Engine {
    pub(super) fn prefetch(
        &self,
        io: ReadContext<'_>,
        keys: &mut dyn Iterator<Item = &Key>,
    ) -> Result<(), StoreError> {
        let ranges = self.ranges_to_prefetch(keys);
        if ranges.is_empty() {
            return Ok(());
        }
        // As in `fetch`, no snapshot that uses the rows is older than this one.
        let mut request =
            BlockRequest { from: (*self.snapshots.low_water_mark()).clone(), ..BlockRequest::default() };
        let mut ids = Vec::new();
        let mut cache = self.cache.write();
        for (gap, bytes_max) in ranges {
            let Some((id, at_least)) = cache.begin_fetch(gap.clone(), false) else { continue };
            if ids.is_empty() {
                (request.start, request.end, request.bytes_max) = (gap.start, gap.end, bytes_max);
                request.at_least = at_least;
            } else {
                request.more.push(BlockRange { start: gap.start, end: gap.end, bytes_max });
            }
            ids.push(id);
        }
        drop(cache);
        if ids.is_empty() {
            return Ok(());
        }
        self.fetch_count.fetch_add(1, Ordering::Relaxed);
        let installed = io.volume.read_blocks(request).and_then(|blocks| {
            ids.iter()
                .zip(blocks)
                .try_for_each(|(id, block)| self.install_block(*id, block, &mut |_| {}).map(drop))
        });
        // The keys of the ranges without a block are fetched when they are read.
        let mut cache = self.cache.write();
        ids.into_iter().for_each(|id| cache.abandon_fetch(id));
        installed
    }

    /// Returns ranges that contain the uncached keys, each with the most bytes to read from it.
    fn ranges_to_prefetch(&self, keys: &mut dyn Iterator<Item = &Key>) -> Vec<(CacheGap, u32)> {
        let budget = self.cache_budget();
        let cache = self.cache.read();
        // A tiny cache would evict the first rows before they are read.
        let mut missing: Vec<&Key> =
            keys.filter(|key| !cache.contains(key)).take(budget / POINT_BYTES as usize).collect();
        drop(cache);
        let has_room = !missing.is_empty() && self.has_cache_space_for(missing.len() * POINT_BYTES as usize);
        missing.sort();
        missing.dedup();
        let is_near = |a: &&Key, b: &&Key| a.split_last().map(|it| it.1) == b.split_last().map(|it| it.1);
        let mut groups = missing
            .chunk_by(is_near)
            .flat_map(|near| near.chunks(if near.len() < DENSE_KEYS { 1 } else { near.len() }))
            .peekable();
        let mut ranges = Vec::new();
        while let Some(group) = groups.next() {
            // The following rows are worth reading only if they evict nothing.
            let end = if has_room {
                groups.peek().map(|next| next[0].clone())
            } else {
                group.last().map(|last| next_key(last))
            };
            let mut gap = CacheGap { start: group[0].clone(), end };
            clip_to_table(&mut gap, group[0], false);
            ranges.push((gap, if group.len() == 1 { POINT_BYTES } else { DENSE_BYTES }));
        }
        ranges
    }
}

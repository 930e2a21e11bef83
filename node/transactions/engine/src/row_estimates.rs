//! Row count estimates from the cache. Small ranges are counted on demand, and large ones are sampled
//! periodically.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::cache::ReadView;
use node_core::ids::Key;
use node_locks::Mutex;
use node_locks::runtime;
use node_store_api::row_store::KeyRange;

use super::Engine;

/// The rows of a range that spans fewer cache blocks than this are counted on every request instead of
/// sampled.
const EXACT_COUNT_BLOCKS: usize = 64;
/// Sampling releases the cache lock after this many blocks.
const BATCH_BLOCKS: usize = 1024;
/// Number of sample keys per range.
const SAMPLE_KEYS: usize = 16;
/// Length of the key prefix that identifies the table and index.
const INDEX_PREFIX_BYTES: usize = 6;
/// How long a sample is reused.
const SAMPLE_TTL: Duration = Duration::from_secs(10);

/// The row count and sample keys of the cached part of a range.
#[derive(Debug)]
pub(super) struct RangeSample {
    taken: Instant,
    rows: u64,
    /// Sample keys, with equal numbers of rows between them.
    pub(super) keys: Vec<Key>,
}

/// Recent samples of large ranges, by start key.
#[derive(Debug, Default)]
pub(super) struct RangeSampleCache(Mutex<HashMap<Key, Arc<RangeSample>>>);

impl Engine {
    /// Estimates the number of rows in the range. Returns `None` if none of it is cached.
    pub(super) fn estimate_rows(&self, range: &KeyRange) -> Option<u64> {
        let (mut rows, mut blocks) = (0, 0);
        let finished =
            self.cache.read().for_each_block(&range.start, range.end.as_deref(), &mut |_, more| {
                rows += more as u64;
                blocks += 1;
                blocks < EXACT_COUNT_BLOCKS
            });
        if finished {
            return (blocks > 0).then_some(rows);
        }
        let Some(index) =
            range.start.first_chunk::<INDEX_PREFIX_BYTES>().filter(|index| range.start.len() > index.len())
        else {
            return Some(self.sample(range).rows.max(rows));
        };
        let end = index.iter().rposition(|byte| *byte != u8::MAX).map(|last| {
            let mut end = index[..=last].to_vec();
            end[last] += 1;
            Key::from(end)
        });
        let all = self.sample(&KeyRange { start: Key::copy_from_slice(index), end });
        let within = |key: &&Key| **key >= range.start && range.end.as_ref().is_none_or(|end| *key < end);
        let part = all.keys.iter().filter(within).count() as u64;
        Some((all.rows * part / all.keys.len().max(1) as u64).max(rows))
    }

    pub(super) fn sample(&self, range: &KeyRange) -> Arc<RangeSample> {
        if let Some(cached) = self
            .row_estimates
            .0
            .lock()
            .get(&range.start)
            .filter(|cached| runtime::elapsed(cached.taken) < SAMPLE_TTL)
        {
            return cached.clone();
        }
        let sample = Arc::new(self.sample_range(range));
        let mut all = self.row_estimates.0.lock();
        if all.len() == all.capacity() {
            all.retain(|_, sample| runtime::elapsed(sample.taken) < SAMPLE_TTL);
            let kept = all.len();
            all.reserve(kept);
        }
        all.insert(range.start.clone(), sample.clone());
        sample
    }

    fn sample_range(&self, range: &KeyRange) -> RangeSample {
        let mut blocks: Vec<(Key, u64)> = Vec::new();
        let (mut start, mut rows) = (range.start.clone(), 0);
        loop {
            let mut left = BATCH_BLOCKS;
            let finished =
                self.cache.read().for_each_block(&start, range.end.as_deref(), &mut |first, more| {
                    blocks.extend((more > 0).then(|| (first.max(&start).clone(), rows)));
                    rows += more as u64;
                    left -= 1;
                    left > 0
                });
            match blocks.last() {
                // The next batch of cache blocks starts with this batch's last block, so do not count that
                // block's rows yet.
                Some((last, before)) if !finished && *last > start => (start, rows) = (last.clone(), *before),
                _ => break,
            }
            blocks.pop();
        }
        RangeSample { taken: runtime::now(), rows, keys: self.evenly_spaced_keys(&blocks, rows) }
    }

    /// Divides the rows into equal parts and returns the middle key of each.
    fn evenly_spaced_keys(&self, blocks: &[(Key, u64)], rows: u64) -> Vec<Key> {
        let count = rows.min(SAMPLE_KEYS as u64);
        let cache = self.cache.read();
        let key = |part: u64| {
            let row = (2 * part + 1) * rows / (2 * count);
            let (first, before) =
                blocks.get(blocks.partition_point(|(_, before)| *before <= row).checked_sub(1)?)?;
            let mut left = row - before + 1;
            let mut found = first.clone();
            cache.scan(first, None, false, ReadView::Newest, &mut |key, _| {
                found = key;
                left -= 1;
                left > 0
            });
            // Copy the key so that it does not keep the block's shared buffer alive.
            Some(Key::copy_from_slice(&found))
        };
        (0..count).filter_map(key).collect()
    }
}

//! Deduplicates storage reads: sessions that miss the same rows in the cache share one fetch.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node_core::cache::{BlockFetchId, BlockInstallError, Cache, CacheGap};
use node_core::wire::{BlockRequest, RowBlock};
use node_locks::{Condvar, Mutex};
use node_store_api::row_store::StoreError;

use super::Volume;
use super::{Engine, KILL_POLL};

/// The error for a transaction that was open when the instance had to drop its cache and skip changes that
/// were no longer available.
pub(super) const HISTORY_GONE: &str = "the row versions that the transaction reads are no longer available";

/// A fetch in progress, and its result once it has finished.
#[derive(Debug)]
struct InFlightFetch {
    gap: CacheGap,
    reverse: bool,
    outcome: Mutex<Option<Result<(), StoreError>>>,
    wake: Condvar,
}

impl InFlightFetch {
    /// Returns whether this fetch will certainly return the first key of the uncached range `gap`. If `near`
    /// is set, it is enough that it very probably will.
    fn covers(&self, gap: &CacheGap, reverse: bool, near: bool) -> bool {
        if self.reverse != reverse {
            return false;
        }
        if reverse {
            return self.gap.end == gap.end;
        }
        if self.gap.start == gap.start {
            return true;
        }
        // The extent of the response is not known yet. Keys of equal length that differ only in their last
        // byte, such as consecutive integers, are probably in the same block.
        let (mine, other) = (&self.gap.start, &gap.start);
        let Some(prefix) = other.len().checked_sub(1) else { return false };
        near && mine.len() == other.len() && mine[..prefix] == other[..prefix] && self.gap.contains(other)
    }

    fn wait(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        let mut outcome = self.outcome.lock();
        loop {
            if let Some(result) = &*outcome {
                return result.clone();
            }
            if killed.load(Ordering::Relaxed) {
                return Err(StoreError::Killed);
            }
            outcome = self.wake.wait_for(outcome, KILL_POLL).0;
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct InFlightFetches {
    entries: Mutex<Vec<Arc<InFlightFetch>>>,
}

/// The result of handling a cache miss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchOutcome {
    /// This session fetched the rows and added them to the cache, and the `read` callback was called with the
    /// updated cache.
    Read,
    /// Another session's fetch may have cached the missing rows, so repeat the lookup.
    Retry,
}

/// The context in which a session reads from the volume.
#[derive(Clone, Copy)]
pub(super) struct ReadContext<'a> {
    pub(super) volume: &'a dyn Volume,
    pub(super) killed: &'a AtomicBool,
    /// The value of `Engine::reset_count` when the transaction took its snapshot or first lock, if it has either.
    /// If the counter has changed since, the cache was reset, and the snapshot and locks are invalid.
    pub(super) reset_count: Option<u64>,
}

/// Held by the session that performs a fetch. Dropping it wakes the waiters, whatever the outcome.
struct FetchGuard<'a> {
    engine: &'a Engine,
    in_flight: Arc<InFlightFetch>,
    id: BlockFetchId,
    result: Result<(), StoreError>,
}

impl Drop for FetchGuard<'_> {
    fn drop(&mut self) {
        if self.result.is_err() {
            self.engine.cache.write().abandon_fetch(self.id);
        }
        self.engine.fetches.entries.lock().retain(|in_flight| !Arc::ptr_eq(in_flight, &self.in_flight));
        *self.in_flight.outcome.lock() = Some(self.result.clone());
        self.in_flight.wake.notify_all();
    }
}

impl Engine {
    /// Fetches an uncached key range from storage, or waits for another session that is doing so. `waited`
    /// records that the caller has already waited for a fetch that was only likely to cover the range; it
    /// does that at most once.
    pub(super) fn fetch(
        &self,
        io: ReadContext<'_>,
        gap: CacheGap,
        reverse: bool,
        bytes_max: u32,
        waited: &mut bool,
        read: &mut dyn FnMut(&mut Cache),
    ) -> Result<FetchOutcome, StoreError> {
        if io.reset_count.is_some_and(|reset_count| reset_count != self.reset_count.load(Ordering::SeqCst)) {
            // Storage no longer keeps the versions that the snapshot needs.
            return Err(StoreError::conflict(HISTORY_GONE));
        }
        // Read the oldest open snapshot before starting the fetch, so that no snapshot that later uses the
        // fetched rows is older than `from`.
        let from = (*self.snapshots.low_water_mark()).clone();
        let mut entries = self.fetches.entries.lock();
        if let Some(in_flight) =
            entries.iter().find(|in_flight| in_flight.covers(&gap, reverse, !*waited)).cloned()
        {
            drop(entries);
            let is_first_wait = !std::mem::replace(waited, true);
            return match in_flight.wait(io.killed) {
                // That fetch may have spent its time in an outage which ended before this read began.
                Err(StoreError::Unavailable { .. }) if is_first_wait => Ok(FetchOutcome::Retry),
                result => result.map(|()| FetchOutcome::Retry),
            };
        }
        let Some((id, at_least)) = self.cache.write().begin_fetch(gap.clone(), reverse) else {
            return Ok(FetchOutcome::Retry);
        };
        let in_flight = InFlightFetch { gap, reverse, outcome: Mutex::new(None), wake: Condvar::new() };
        let in_flight = Arc::new(in_flight);
        entries.push(in_flight.clone());
        drop(entries);
        let died = StoreError::Unavailable {
            reason: "the request to read the rows from storage was cancelled".into(),
        };
        let mut guard = FetchGuard { engine: self, in_flight: in_flight.clone(), id, result: Err(died) };
        self.fetch_count.fetch_add(1, Ordering::Relaxed);
        let (start, end) = (in_flight.gap.start.clone(), in_flight.gap.end.clone());
        let request =
            BlockRequest { start, end, reverse, bytes_max, from, at_least, ..BlockRequest::default() };
        let blocks = io.volume.read_blocks(request);
        let result = blocks.and_then(|mut blocks| self.install_block(id, blocks.swap_remove(0), read));
        guard.result = result.clone().map(|_| ());
        result
    }

    pub(super) fn install_block(
        &self,
        id: BlockFetchId,
        mut block: RowBlock,
        read: &mut dyn FnMut(&mut Cache),
    ) -> Result<FetchOutcome, StoreError> {
        block.rows.detach();
        let horizon = self.snapshots.horizon();
        let fetched = self.update_cache(|cache| {
            let installed = cache.install(id, block, &horizon);
            if installed.is_ok() {
                // Read before evicting, so that every fetch makes progress however small the cache is.
                read(cache);
                cache.evict(self.cache_budget());
            }
            installed
        });
        match fetched {
            Ok(()) => Ok(FetchOutcome::Read),
            Err(BlockInstallError::Invalidated) => Ok(FetchOutcome::Retry),
            Err(error) => Err(StoreError::Unavailable { reason: error.to_string() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use node_core::quorum::ClusterMode;
    use node_store_api::row_store::Key;

    use super::*;
    use crate::EngineConfig;
    use crate::locking::tests::UnusedVolume;

    #[test]
    fn read_fails_with_a_shared_fetch_only_the_second_time() {
        let engine = Engine::new(EngineConfig::new(ClusterMode::SingleMaster, 0, 1 << 20));
        let gap = CacheGap { start: Key::from_static(b"key"), end: None };
        let timeout = StoreError::Unavailable { reason: "timed out".to_owned() };
        let outcome = Mutex::new(Some(Err(timeout.clone())));
        let failed = InFlightFetch { gap: gap.clone(), reverse: false, outcome, wake: Condvar::new() };
        engine.fetches.entries.lock().push(Arc::new(failed));
        let io = ReadContext { volume: &UnusedVolume, killed: &AtomicBool::new(false), reset_count: None };
        let mut waited = false;
        for expected in [Ok(FetchOutcome::Retry), Err(timeout)] {
            assert_eq!(engine.fetch(io, gap.clone(), false, 1, &mut waited, &mut |_| {}), expected);
        }
    }
}

//! Reads of committed rows, served from the cache and fetched from storage on a miss.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use node_core::cache::{Cache, CacheGap, CacheLookup, CacheScanOutcome, ReadView};
use node_core::ids::{Key, VersionVector};
use node_core::quorum::ClusterMode;
use node_core::wire::RowVersion;
use node_locks::runtime;
use node_store_api::row_store::StoreError;

use super::Engine;
use super::cache_miss_fetch::{FetchOutcome, ReadContext};

/// Approximate fetch size when a point read misses the cache.
pub(super) const POINT_BYTES: u32 = 8 << 10;
/// Initial fetch size when a scan misses the cache. It doubles with every miss in the statement.
const SCAN_BYTES: u32 = 16 << 10;
const SCAN_BYTES_MAX: u32 = 256 << 10;
/// Once a statement's scans have fetched this fraction of the cache's size, they evict only their own rows.
const SCAN_SHARE_DIVISOR: usize = 4;
/// With a full cache, a scan fetches at most this many times the bytes that were used since the previous fetch.
const READ_AHEAD_FACTOR: usize = 4;
/// After this many misses in one batch, a scan fetches across cached blocks instead of once for each gap.
const MISSES_BEFORE_REREADING: usize = 2;
/// A scan releases the cache lock after this many rows, so that it does not block updates.
const BATCH_ROWS: usize = 256;
const BATCH_VISITS: usize = 1024;
/// Polling interval of a read that waits for the writer lease.
const LEASE_POLL: Duration = Duration::from_millis(5);

/// The range, direction and row limit of a scan, and which row versions it sees.
#[derive(Clone, Copy)]
pub(super) struct ScanRequest<'a> {
    pub(super) start: &'a Key,
    pub(super) end: Option<&'a Key>,
    pub(super) reverse: bool,
    pub(super) limit: usize,
    pub(super) view: ReadView<'a>,
    /// Whether deleted rows are returned too.
    pub(super) has_tombstones: bool,
}

/// What a statement's scans have read so far, which determines how far they read ahead.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReadAhead {
    requested_bytes: u32,
    /// The size of the rows that were returned since the last fetch.
    used_bytes: usize,
}

/// The rows that a scan found.
pub(super) struct ScanResult {
    pub(super) rows: Vec<(Key, RowVersion)>,
    /// Whether the scan reached the end of its range.
    pub(super) exhausted: bool,
    /// The cache's change counter ([`Cache::change_count`]) when the scan started.
    pub(super) changes: u64,
    /// The commits that deleted the skipped rows, unless the scan read a snapshot.
    pub(super) deletions: VersionVector,
}

/// A scan's remaining range and the rows collected so far.
struct ScanCursor<'a> {
    request: ScanRequest<'a>,
    start: Key,
    end: Option<Key>,
    rows: Vec<(Key, RowVersion)>,
    deletions: VersionVector,
}

impl ScanCursor<'_> {
    fn scan_cached_rows(&mut self, cache: &Cache) -> CacheScanOutcome {
        let ScanCursor { request, start, end, rows, deletions } = self;
        let full = request.limit.min(rows.len() + BATCH_ROWS);
        let mut visits = 0;
        let mut last = None;
        let ended = cache.scan(start, end.as_deref(), request.reverse, request.view, &mut |key, version| {
            visits += 1;
            let is_returned = version.value.is_some() || request.has_tombstones;
            if rows.len() + usize::from(is_returned) >= full || visits >= BATCH_VISITS {
                last = Some(key.clone());
            }
            if is_returned {
                rows.push((key, version));
            } else if matches!(request.view, ReadView::Newest) {
                deletions.advance(version.ver.txn.writer_slot, version.ver.txn.position());
            }
            last.is_none()
        });
        match (&ended, last) {
            (CacheScanOutcome::Stopped, Some(key)) if request.reverse => *end = Some(key),
            (CacheScanOutcome::Stopped, Some(key)) => *start = next_key(&key),
            (CacheScanOutcome::Gap(gap), _) if request.reverse => *end = gap.end.clone(),
            (CacheScanOutcome::Gap(gap), _) => *start = gap.start.clone(),
            _ => {}
        }
        ended
    }
}

impl Engine {
    /// Returns the key's visible version, which may be a tombstone.
    pub(super) fn read_point(
        &self,
        io: ReadContext<'_>,
        key: &Key,
        view: ReadView<'_>,
    ) -> Result<Option<RowVersion>, StoreError> {
        let lookup = |cache: &Cache| match cache.get(key, view) {
            CacheLookup::Hit(version) => Ok(version),
            CacheLookup::Miss(gap) => Err(gap),
        };
        let mut waited = false;
        loop {
            // The cache guard must be dropped before the fetch.
            let result = lookup(&self.cache.read());
            let mut gap = match result {
                Ok(version) => return Ok(version),
                Err(gap) => gap,
            };
            clip_to_table(&mut gap, key, false);
            let mut found = None;
            let fetched = self.fetch(io, gap, false, POINT_BYTES, &mut waited, &mut |cache| {
                found = lookup(cache).ok();
            })?;
            if let (FetchOutcome::Read, Some(version)) = (fetched, found) {
                return Ok(version);
            }
        }
    }

    /// Returns the rows of a key range, up to the request's limit.
    pub(super) fn read_range(
        &self,
        io: ReadContext<'_>,
        request: ScanRequest<'_>,
        read_ahead: &mut ReadAhead,
    ) -> Result<ScanResult, StoreError> {
        let (start, end) = (request.start.clone(), request.end.cloned());
        let mut cursor =
            ScanCursor { request, start, end, rows: Vec::new(), deletions: VersionVector::new() };
        let changes = self.cache_change_count.load(Ordering::Acquire);
        let max_bytes = u32::try_from(self.cache_size() / 16).unwrap_or(u32::MAX).min(SCAN_BYTES_MAX);
        let (mut waited, mut misses) = (false, 0);
        loop {
            let mut ended = cursor.scan_cached_rows(&self.cache.read());
            while let CacheScanOutcome::Gap(mut gap) = ended {
                if misses >= MISSES_BEFORE_REREADING {
                    if request.reverse {
                        gap.start = request.start.min(&gap.start).clone();
                    } else {
                        gap.end = request.end.zip(gap.end.as_ref()).map(|(a, b)| a.max(b).clone());
                    }
                }
                misses += 1;
                clip_to_table(&mut gap, request.start, request.reverse);
                let doubled = read_ahead.requested_bytes.saturating_add(SCAN_BYTES);
                let is_large = doubled as usize > self.cache_size() / SCAN_SHARE_DIVISOR;
                let mut bytes = doubled.min(max_bytes);
                let used = std::mem::take(&mut read_ahead.used_bytes);
                if misses == 1 && !self.has_cache_space_for(bytes as usize) {
                    bytes = bytes.min(u32::try_from(used * READ_AHEAD_FACTOR).unwrap_or(u32::MAX));
                }
                let bytes = bytes.max(POINT_BYTES);
                let mut next = None;
                let fetched = self.fetch(io, gap, request.reverse, bytes, &mut waited, &mut |cache| {
                    next = Some(cursor.scan_cached_rows(cache));
                    if is_large {
                        cache.evict_last_install_first();
                    }
                })?;
                read_ahead.requested_bytes = read_ahead.requested_bytes.saturating_add(bytes);
                waited &= fetched == FetchOutcome::Retry;
                ended = next.unwrap_or(CacheScanOutcome::Stopped);
            }
            if ended == CacheScanOutcome::Exhausted || cursor.rows.len() >= request.limit {
                let size = |(key, version): &(Key, RowVersion)| {
                    key.len() + version.value.as_ref().map_or(0, Bytes::len)
                };
                read_ahead.used_bytes += cursor.rows.iter().map(size).sum::<usize>();
                let exhausted = ended == CacheScanOutcome::Exhausted;
                return Ok(ScanResult { rows: cursor.rows, exhausted, changes, deletions: cursor.deletions });
            }
        }
    }

    /// Returns whether the cache can take a fetch of this size without evicting rows.
    pub(super) fn has_cache_space_for(&self, bytes: usize) -> bool {
        let budget = self.cache_budget();
        // Eviction frees whole fetches, so even a full cache usually has a little space.
        self.cache.read().stats().bytes + 2 * bytes <= budget - budget / 8
    }

    /// Waits until the single-master writer has a valid lease, which proves that no other writer has made the
    /// data just read stale. Call this after taking the snapshot or reading the row.
    pub(super) fn wait_for_writer_lease(&self, io: ReadContext<'_>) -> Result<(), StoreError> {
        let needed = || self.config.mode == ClusterMode::SingleMaster && self.is_writer();
        if !needed() {
            return Ok(());
        }
        let deadline = runtime::now() + self.config.lease_wait;
        loop {
            // Check the lease before the role. An instance that loses the writer role first becomes a
            // replica, and only then does the lease check start to pass unconditionally.
            let valid = io.volume.is_lease_valid();
            if !needed() {
                return Err(StoreError::ReadOnly);
            }
            if valid {
                return Ok(());
            }
            if io.killed.load(Ordering::Relaxed) {
                return Err(StoreError::Killed);
            }
            if runtime::now() >= deadline {
                let reason = "the writer has not heard from a read quorum of storage nodes".into();
                return Err(StoreError::Unavailable { reason });
            }
            runtime::park_timeout(LEASE_POLL);
        }
    }
}

/// Returns the smallest key that is greater than `key`.
pub(super) fn next_key(key: &Key) -> Key {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.put_u8(0);
    next.freeze()
}

/// Limits a read from storage to the table in which the scan started (the first four key bytes), while the
/// scan is still in that table. Rows of other tables are rarely needed.
pub(super) fn clip_to_table(gap: &mut CacheGap, start: &Key, reverse: bool) {
    let Some(table) = start.first_chunk::<4>() else { return };
    if reverse {
        if gap.start[..] < table[..] {
            gap.start = Bytes::copy_from_slice(table);
        }
        return;
    }
    let Some(next) = u32::from_be_bytes(*table).checked_add(1) else { return };
    let border = next.to_be_bytes();
    if gap.start[..] < border[..] && gap.end.as_ref().is_none_or(|end| end[..] > border[..]) {
        gap.end = Some(Bytes::copy_from_slice(&border));
    }
}

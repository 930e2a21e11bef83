//! A cached block: the rows of a contiguous key range, with memory accounting.
//!
//! Keys and values present when the block is built share one buffer, so rows need no allocation of their own
//! and a block never keeps a network frame alive. Later writes are allocated separately until most of the
//! buffer is dead; then the block is rebuilt. Values of [`UNSHARED_VALUE_MIN_BYTES`] or more are always
//! allocated separately, because blocks are built with the cache locked and copying megabytes would take too
//! long.

use std::iter;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;

use super::{ActiveSnapshots, ReadView};
use crate::ids::{Key, TxnId, VersionVector};
use crate::purge::is_purgeable;
use crate::wire::RowVersion;

/// A block is split above this many rows.
pub(super) const MAX_ROWS: usize = 256;
/// A block of more than one row is split above this many bytes.
pub(super) const MAX_BYTES: usize = 64 * 1024;
/// Adjacent blocks are merged if together they have at most half a block's rows and bytes.
const MERGE_ROWS: usize = MAX_ROWS / 2;
const MERGE_BYTES: usize = MAX_BYTES / 2;
/// Overhead of a separate allocation: the allocator's header and rounding, and the reference count.
const ALLOCATION_OVERHEAD_BYTES: usize = 48;
/// Values of at least this size are never copied into the shared buffer.
pub(super) const UNSHARED_VALUE_MIN_BYTES: usize = 16 * 1024;
/// Fixed cost of a block: the struct, its tree entry, and its first and last key.
const BLOCK_OVERHEAD_BYTES: usize = std::mem::size_of::<CachedBlock>() + 160;
/// A block is rebuilt only when at least this many bytes of its shared buffer are no longer referenced.
const DEAD_MIN_BYTES: usize = 8 * 1024;

/// A row with at least one version, newest first.
#[derive(Clone, Debug)]
pub(super) struct CachedRow {
    pub(super) key: Key,
    pub(super) versions: SmallVec<[RowVersion; 1]>,
}

impl CachedRow {
    /// Returns the version that is visible in `view`.
    pub(super) fn visible_version(&self, view: ReadView<'_>) -> Option<&RowVersion> {
        match view {
            ReadView::Newest => self.versions.first(),
            ReadView::Snapshot(snapshot) => {
                self.versions.iter().find(|version| snapshot.sees(version.ver.txn))
            }
        }
    }
    fn spilled_version_bytes(&self) -> usize {
        match self.versions.spilled() {
            true => self.versions.capacity() * std::mem::size_of::<RowVersion>() + 16,
            false => 0,
        }
    }
}

/// The result of applying a write to a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockApplyResult {
    /// The block now contains the written version, or already did.
    Applied,
    /// The block lacks an intermediate version and must be dropped.
    MissingVersion,
}

/// The rows of a contiguous key range. The range's start is the block's key in the cache's tree.
#[derive(Debug)]
pub(super) struct CachedBlock {
    /// Exclusive end of the range, or `None` if unbounded.
    pub(super) end: Option<Key>,
    pub(super) rows: Vec<CachedRow>,
    /// The CLOCK reference bit: set if the block was used since the hand last passed.
    pub(super) referenced: AtomicBool,
    buffer: Bytes,
    dead_bytes: usize,
    /// Bytes allocated outside the shared buffer and the row vector.
    extra_bytes: usize,
}

impl CachedBlock {
    /// Builds a block, copying the keys and small values into a new shared buffer.
    pub(super) fn new(end: Option<Key>, mut rows: Vec<CachedRow>) -> CachedBlock {
        let shares = |value: &&Bytes| value.len() < UNSHARED_VALUE_MIN_BYTES;
        let shared = || rows.iter().flat_map(|row| iter::once(&row.key).chain(values(row).filter(shares)));
        let mut buffer = BytesMut::with_capacity(shared().map(Bytes::len).sum());
        shared().for_each(|bytes| buffer.extend_from_slice(bytes));
        let buffer = buffer.freeze();
        let mut at = 0;
        let mut relocate = |bytes: &mut Bytes| {
            let next = at + bytes.len();
            *bytes = buffer.slice(at..next);
            at = next;
        };
        for row in &mut rows {
            relocate(&mut row.key);
            let values = row.versions.iter_mut().filter_map(|version| version.value.as_mut());
            values.filter(|value| value.len() < UNSHARED_VALUE_MIN_BYTES).for_each(&mut relocate);
        }
        rows.shrink_to_fit();
        let own =
            |row: &CachedRow| values(row).map(|value| bytes_outside_buffer(&buffer, value)).sum::<usize>();
        let extra_bytes = rows.iter().map(|row| row.spilled_version_bytes() + own(row)).sum();
        CachedBlock { end, rows, referenced: AtomicBool::new(true), buffer, dead_bytes: 0, extra_bytes }
    }

    /// Returns the block's approximate memory usage.
    pub(super) fn bytes(&self) -> usize {
        BLOCK_OVERHEAD_BYTES
            + self.rows.capacity() * std::mem::size_of::<CachedRow>()
            + self.buffer.len()
            + self.extra_bytes
    }

    /// Sets the reference bit. It is only written if clear, to avoid cache line contention between cores.
    pub(super) fn touch(&self) {
        if !self.referenced.load(Ordering::Relaxed) {
            self.referenced.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether the block extends up to the exclusive `bound` (`None` means unbounded).
    pub(super) fn extends_to_bound(&self, bound: Option<&[u8]>) -> bool {
        self.end.as_ref().is_none_or(|end| bound.is_some_and(|bound| &end[..] >= bound))
    }

    /// Returns whether the key is in the block's range. The key must not be below the block's start.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| key < &end[..])
    }

    pub(super) fn lower_bound(&self, key: &[u8]) -> usize {
        self.rows.partition_point(|row| &row.key[..] < key)
    }

    pub(super) fn row(&self, key: &[u8]) -> Option<&CachedRow> {
        let index = self.rows.binary_search_by(|row| row.key[..].cmp(key)).ok()?;
        Some(&self.rows[index])
    }

    /// Applies a committed write.
    pub(super) fn apply(
        &mut self,
        key: &Key,
        version: &RowVersion,
        horizon: &ActiveSnapshots,
    ) -> BlockApplyResult {
        let height = version.ver.height;
        let index = self.lower_bound(key);
        match self.rows.get(index).filter(|row| row.key == *key) {
            Some(row) if row.versions[0].ver.height >= height => return BlockApplyResult::Applied,
            // Version numbers must be consecutive, except after a tombstone: a writer that has purged the
            // tombstone continues from a higher number.
            Some(row) if row.versions[0].value.is_some() && row.versions[0].ver.height.0 + 1 != height.0 => {
                return BlockApplyResult::MissingVersion;
            }
            Some(_) => self.push_version(index, version, horizon),
            // Any earlier version of this key was a tombstone that has been purged.
            None => {
                let key = Bytes::copy_from_slice(key);
                let version = copy_version(version);
                self.extra_bytes += bytes_outside_buffer(&self.buffer, &key)
                    + value_bytes_outside_buffer(&self.buffer, &version);
                let mut versions = SmallVec::new();
                versions.push(version);
                self.rows.insert(index, CachedRow { key, versions });
            }
        }
        if self.dead_bytes > DEAD_MIN_BYTES && self.dead_bytes * 2 > self.buffer.len() {
            self.rebuild();
        }
        BlockApplyResult::Applied
    }

    fn push_version(&mut self, index: usize, version: &RowVersion, horizon: &ActiveSnapshots) {
        let version = copy_version(version);
        self.extra_bytes += value_bytes_outside_buffer(&self.buffer, &version);
        let CachedBlock { rows, buffer, dead_bytes, extra_bytes, .. } = self;
        let row = &mut rows[index];
        *extra_bytes -= row.spilled_version_bytes();
        row.versions.insert(0, version);
        prune_versions(&mut row.versions, horizon, |removed| {
            let Some(value) = &removed.value else { return };
            match bytes_outside_buffer(buffer, value) {
                0 => *dead_bytes += value.len(),
                size => *extra_bytes -= size,
            }
        });
        *extra_bytes += row.spilled_version_bytes();
    }

    /// Returns the transaction that deleted the block's first deleted row.
    pub(super) fn first_deletion(&self) -> Option<TxnId> {
        self.rows
            .iter()
            .map(|row| &row.versions[0])
            .find(|newest| newest.value.is_none())
            .map(|it| it.ver.txn)
    }

    /// Removes the rows that are deleted for every snapshot from `oldest` on.
    pub(super) fn purge(&mut self, oldest: &VersionVector) {
        let CachedBlock { rows, buffer, dead_bytes, extra_bytes, .. } = self;
        for row in rows.extract_if(.., |row| is_purgeable(&row.versions[0], oldest)) {
            *extra_bytes -= row.spilled_version_bytes();
            for bytes in iter::once(&row.key).chain(values(&row)) {
                match bytes_outside_buffer(buffer, bytes) {
                    0 => *dead_bytes += bytes.len(),
                    size => *extra_bytes -= size,
                }
            }
        }
        if self.rows.len() * 4 < self.rows.capacity() {
            self.rebuild();
        }
    }

    fn rebuild(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        *self = CachedBlock::new(self.end.take(), rows);
    }

    /// Returns whether the block must be [split](CachedBlock::split).
    pub(super) fn is_too_large(&self) -> bool {
        self.rows.len() > 1 && (self.rows.len() > MAX_ROWS || self.bytes() > MAX_BYTES)
    }

    /// Splits an oversized block and returns the upper part with its first key. A block that grew at its end
    /// (`at_end`) keeps most of its rows, so that ascending inserts produce full blocks.
    pub(super) fn split(&mut self, at_end: bool) -> Option<(Key, CachedBlock)> {
        if !self.is_too_large() {
            return None;
        }
        let count = self.rows.len();
        let cut = if at_end { (count * 9 / 10).clamp(1, count - 1) } else { count / 2 };
        let upper = self.rows.split_off(cut);
        let border = Bytes::copy_from_slice(&upper[0].key);
        let upper = CachedBlock::new(self.end.take(), upper);
        let lower = std::mem::take(&mut self.rows);
        *self = CachedBlock::new(Some(border.clone()), lower);
        Some((border, upper))
    }

    /// Returns whether this block and `next` are small enough to merge.
    pub(super) fn may_merge(&self, next: &CachedBlock) -> bool {
        self.rows.len() + next.rows.len() <= MERGE_ROWS && self.bytes() + next.bytes() <= MERGE_BYTES
    }

    pub(super) fn merge(&mut self, next: CachedBlock) {
        let mut rows = std::mem::take(&mut self.rows);
        rows.extend(next.rows);
        *self = CachedBlock::new(next.end, rows);
    }

    /// Recomputes the memory usage from scratch, to verify `bytes`.
    #[cfg(test)]
    pub(super) fn recompute_bytes(&self) -> usize {
        let of_row = |row: &CachedRow| {
            let values: usize =
                row.versions.iter().map(|v| value_bytes_outside_buffer(&self.buffer, v)).sum();
            bytes_outside_buffer(&self.buffer, &row.key) + values + row.spilled_version_bytes()
        };
        let extra_bytes: usize = self.rows.iter().map(of_row).sum();
        BLOCK_OVERHEAD_BYTES
            + self.rows.capacity() * std::mem::size_of::<CachedRow>()
            + self.buffer.len()
            + extra_bytes
    }
}

/// Splits rows into index ranges that each fit in a block.
pub(super) fn split_into_blocks(rows: &[CachedRow]) -> Vec<Range<usize>> {
    let mut cuts = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (index, row) in rows.iter().enumerate() {
        let size = row_bytes(row) + std::mem::size_of::<CachedRow>() + row.spilled_version_bytes();
        if index > start && (index - start >= MAX_ROWS * 3 / 4 || bytes + size > MAX_BYTES * 3 / 4) {
            cuts.push(start..index);
            (start, bytes) = (index, 0);
        }
        bytes += size;
    }
    cuts.push(start..rows.len());
    cuts
}

/// Removes the versions that no open or future snapshot can see, and calls `removed` for each.
pub(super) fn prune_versions(
    versions: &mut SmallVec<[RowVersion; 1]>,
    horizon: &ActiveSnapshots,
    mut removed: impl FnMut(&RowVersion),
) {
    if versions.len() < 2 {
        return;
    }
    // A version is needed if it is the newest, the first that some snapshot sees, or not yet visible to the
    // newest snapshot. An instance's snapshots are ordered, so one pass is enough.
    let mut snapshots = horizon.newest_first().peekable();
    let mut first = true;
    versions.retain(|version| {
        let future = horizon.newest().is_none_or(|newest| !newest.sees(version.ver.txn));
        let mut needed = std::mem::take(&mut first) || future;
        while snapshots.next_if(|snapshot| snapshot.sees(version.ver.txn)).is_some() {
            needed = true;
        }
        if !needed {
            removed(version);
        }
        needed
    });
    if versions.len() == 1 && versions.spilled() {
        versions.shrink_to_fit();
    }
}

fn values(row: &CachedRow) -> impl Iterator<Item = &Bytes> {
    row.versions.iter().filter_map(|version| version.value.as_ref())
}

fn row_bytes(row: &CachedRow) -> usize {
    row.key.len() + values(row).map(Bytes::len).sum::<usize>()
}

fn copy_version(version: &RowVersion) -> RowVersion {
    RowVersion { ver: version.ver, value: version.value.as_ref().map(|value| Bytes::copy_from_slice(value)) }
}

/// Returns the memory that `bytes` uses outside the shared buffer.
fn bytes_outside_buffer(buffer: &Bytes, bytes: &Bytes) -> usize {
    let inside = buffer.as_ptr_range().contains(&bytes.as_ptr());
    if inside || bytes.is_empty() { 0 } else { bytes.len() + ALLOCATION_OVERHEAD_BYTES }
}

fn value_bytes_outside_buffer(buffer: &Bytes, version: &RowVersion) -> usize {
    version.value.as_ref().map_or(0, |value| bytes_outside_buffer(buffer, value))
}

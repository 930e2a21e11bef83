//! A cached block: the rows of a contiguous key range, with memory accounting.
//!
//! Most rows stay in the packed form in which a storage node has sent them. A write adds an unpacked version above
//! the packed one. After a few writes the block is packed again, without the versions that no snapshot needs.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use smallvec::SmallVec;

use super::ActiveSnapshots;
use crate::ids::{Key, KeyVersion, TxnId, VersionVector};
use crate::invariants::debug_assert_invariant;
use crate::purge::is_purgeable;
use crate::wire::{ChunkBuilder, ChunkRows, RowChunk, RowVersion, RowVersions};

/// A block is split above this many rows.
pub(super) const MAX_ROWS: usize = 256;
/// A block of more than one row is split above this many bytes.
const MAX_BYTES: usize = 64 * 1024;
/// Adjacent blocks are merged if together they have at most half a block's rows and bytes.
const MERGE_ROWS: usize = MAX_ROWS / 2;
const MERGE_BYTES: usize = MAX_BYTES / 2;
/// A block is packed again after this many of its rows have been unpacked.
const REPACK_ROWS: usize = 48;
/// Overhead of a separate allocation: the allocator's header and rounding, and the reference count.
const ALLOCATION_OVERHEAD_BYTES: usize = 48;
/// Fixed cost of a block: the struct, its tree entry, and its first and last key.
const BLOCK_OVERHEAD_BYTES: usize = size_of::<CachedBlock>() + 160;

#[derive(Clone, Copy)]
pub(super) struct CommittedWrite<'a> {
    pub(super) key: &'a Key,
    pub(super) ver: KeyVersion,
    pub(super) value: Option<&'a [u8]>,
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
    pub(super) rows: RowChunk,
    /// The CLOCK reference bit: set if the block was used since the hand last passed.
    pub(super) referenced: AtomicBool,
    row_count: usize,
    /// The rows that writes have unpacked since the block was built.
    written_rows: usize,
    /// The memory that the unpacked rows have allocated.
    unpacked_bytes: usize,
}

impl CachedBlock {
    /// Creates a block from rows of which none is both packed and unpacked.
    pub(super) fn new(end: Option<Key>, rows: RowChunk) -> CachedBlock {
        CachedBlock {
            end,
            referenced: AtomicBool::new(true),
            row_count: rows.packed.len() + rows.unpacked.len(),
            written_rows: 0,
            unpacked_bytes: rows.unpacked.iter().map(allocated_bytes).sum(),
            rows,
        }
    }

    /// Packs rows into a new block. See [`ChunkBuilder::extend`] for `edit`.
    pub(super) fn pack(
        end: Option<Key>,
        rows: ChunkRows<'_>,
        edit: impl Fn(&mut RowVersions),
    ) -> CachedBlock {
        let mut builder = ChunkBuilder::default();
        builder.extend(rows, edit);
        CachedBlock::new(end, builder.finish())
    }

    pub(super) fn len(&self) -> usize {
        self.row_count
    }

    /// Returns the block's approximate memory usage.
    pub(super) fn bytes(&self) -> usize {
        BLOCK_OVERHEAD_BYTES
            + self.rows.packed.buffer_bytes()
            + self.rows.unpacked.capacity() * size_of::<RowVersions>()
            + self.unpacked_bytes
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

    /// Applies a committed write.
    pub(super) fn apply(
        &mut self,
        CommittedWrite { key, ver, value }: CommittedWrite<'_>,
        horizon: &ActiveSnapshots,
    ) -> BlockApplyResult {
        let RowChunk { packed, unpacked } = &mut self.rows;
        let position = unpacked.binary_search_by(|row| row.key[..].cmp(key));
        let newest = match position {
            Ok(index) => unpacked[index].versions.first().map(|it| (it.ver.height, it.value.is_some())),
            Err(_) => packed.find(key).map(|row| (row.ver.height, true)),
        };
        match newest {
            Some((height, _)) if height >= ver.height => return BlockApplyResult::Applied,
            // Version numbers must be consecutive, except after a tombstone: a writer that has purged the
            // tombstone continues from a higher number.
            Some((height, true)) if height.0 + 1 != ver.height.0 => {
                return BlockApplyResult::MissingVersion;
            }
            Some(_) => {}
            // Any earlier version of this key was a tombstone that has been purged.
            None => self.row_count += 1,
        }
        let version = RowVersion { ver, value: value.map(Bytes::copy_from_slice) };
        let row = match position {
            Ok(index) => {
                let row = &mut unpacked[index];
                self.unpacked_bytes -= allocated_bytes(row);
                row.versions.insert(0, version);
                prune_versions(&mut row.versions, horizon);
                row
            }
            Err(index) => {
                self.written_rows += 1;
                unpacked.insert_mut(
                    index,
                    RowVersions { key: Key::copy_from_slice(key), versions: [version].into() },
                )
            }
        };
        self.unpacked_bytes += allocated_bytes(row);
        BlockApplyResult::Applied
    }

    /// Returns the transaction that deleted the block's first deleted row.
    pub(super) fn first_deletion(&self) -> Option<TxnId> {
        let mut newest = self.rows.unpacked.iter().map(|row| &row.versions[0]);
        newest.find(|newest| newest.value.is_none()).map(|it| it.ver.txn)
    }

    /// Removes the rows that are deleted for every snapshot from `oldest` on.
    pub(super) fn purge(&mut self, oldest: &VersionVector) {
        let is_gone = |row: &RowVersions| is_purgeable(&row.versions[0], oldest);
        if self.rows.unpacked.iter().any(is_gone) {
            debug_assert_invariant!(
                self.rows.unpacked.iter().all(|row| !is_gone(row) || oldest.sees(row.versions[0].ver.txn)),
                "a row is purged only when every snapshot sees its deletion: the oldest is {oldest}"
            );
            *self = CachedBlock::pack(self.end.take(), self.rows.iter(), |row| match is_gone(row) {
                true => row.versions.clear(),
                false => drop_versions_before(row, oldest),
            });
        }
    }

    /// Returns whether [`CachedBlock::repack`] must run before the next write.
    pub(super) fn is_too_large(&self) -> bool {
        self.row_count > 1 && (self.row_count > MAX_ROWS || self.bytes() > MAX_BYTES)
    }

    /// Packs the rows that writes have changed, if there are enough of them. Splits an oversized block, and returns
    /// the upper part with its first key. A block that grew at its end, where `last_written` is, keeps most of its
    /// rows, so that ascending inserts produce full blocks.
    pub(super) fn repack(
        &mut self,
        last_written: &[u8],
        horizon: &ActiveSnapshots,
    ) -> Option<(Key, CachedBlock)> {
        let prune = |row: &mut RowVersions| prune_versions(&mut row.versions, horizon);
        if self.written_rows < REPACK_ROWS && !self.is_too_large() {
            return None;
        }
        *self = CachedBlock::pack(self.end.take(), self.rows.iter(), prune);
        // Without room for some writes, each of them would pack the block again.
        let (count, has_room) = (self.row_count, self.bytes() <= MAX_BYTES * 7 / 8);
        if count < 2 || count <= MAX_ROWS && has_room {
            return None;
        }
        let at_end = self.rows.iter().next_back()?.key().compare(last_written).is_eq();
        let cut = if at_end { (count * 3 / 4).clamp(1, count - 1) } else { count / 2 };
        let border = self.rows.iter().nth(cut)?.key().to_bytes();
        let upper = CachedBlock::pack(self.end.take(), self.rows.range(Some(&border), None), |_| {});
        *self = CachedBlock::pack(Some(border.clone()), self.rows.range(None, Some(&border)), |_| {});
        Some((border, upper))
    }

    /// Returns whether this block and `next` are small enough to merge.
    pub(super) fn may_merge(&self, next: &CachedBlock) -> bool {
        self.row_count + next.row_count <= MERGE_ROWS && self.bytes() + next.bytes() <= MERGE_BYTES
    }

    pub(super) fn merge(&mut self, next: CachedBlock) {
        let mut builder = ChunkBuilder::default();
        builder.extend(self.rows.iter(), |_| {});
        builder.extend(next.rows.iter(), |_| {});
        *self = CachedBlock::new(next.end, builder.finish());
    }

    /// Asserts that the counts and sizes match the rows.
    #[cfg(test)]
    pub(super) fn assert_accounting(&self) {
        assert_eq!(self.row_count, self.rows.iter().count());
        assert_eq!(self.row_count, self.rows.iter().len());
        assert_eq!(self.unpacked_bytes, self.rows.unpacked.iter().map(allocated_bytes).sum::<usize>());
    }
}

/// Removes the versions that are older than the one in the oldest snapshot.
fn drop_versions_before(row: &mut RowVersions, oldest: &VersionVector) {
    if let Some(position) = row.versions.iter().position(|version| oldest.sees(version.ver.txn)) {
        row.versions.truncate(position + 1);
    }
}

/// Removes the versions that no open or future snapshot can see.
pub(super) fn prune_versions(versions: &mut SmallVec<RowVersion, 1>, horizon: &ActiveSnapshots) {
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
        needed
    });
    if versions.len() == 1 && versions.spilled() {
        versions.shrink_to_fit();
    }
}

/// Returns the memory that an unpacked row uses outside the block's list.
fn allocated_bytes(row: &RowVersions) -> usize {
    let values = row.versions.iter().filter_map(|version| version.value.as_ref());
    let chain = if row.versions.spilled() { row.versions.capacity() * size_of::<RowVersion>() } else { 0 };
    chain + values.chain([&row.key]).map(|bytes| bytes.len() + ALLOCATION_OVERHEAD_BYTES).sum::<usize>()
}

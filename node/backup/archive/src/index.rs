//! The in-memory index of an archive: which points in time are restorable, which files they need, and when a
//! new base backup is due.
//!
//! - A chunk *continues* the previous one if that one ends at or after the chunk's start. Otherwise there is
//!   a gap.
//! - A point in time is restored from a base backup that it covers and that lies in the same contiguous
//!   sequence of chunks.
//! - If two time index entries are more than [`MAX_INDEX_GAP_MS`] apart, the change log is complete, but the
//!   times between them cannot be restored. The later entry always starts a new chunk.
//! - A chunk is deleted together with the last base backup that needs it.

use std::ops::Range;

use node_core::ids::VersionVector;

use crate::{ChunkSummary, RestorePoint};

/// The archive writes a time index entry, which maps a time to a change log position, every second. A point
/// in time is not restorable if the last entry before it is older than this.
const MAX_INDEX_GAP_MS: u64 = 5_000;
/// A new base backup is taken once this many bytes of change log have been written since the previous one.
/// With less, it would not be worth its disk space.
const BACKUP_THRESHOLD_BYTES: u64 = 256 << 20;
/// Maximum number of base backups in one retention window, regardless of the write rate.
const BACKUPS_PER_WINDOW_MAX: u64 = 16;

impl RestorePoint {
    /// Returns whether this time is too far before `later` for its restore point to be used when restoring to
    /// `later`.
    pub(crate) fn is_long_before(self, later: RestorePoint) -> bool {
        later.0.saturating_sub(self.0) > MAX_INDEX_GAP_MS
    }
}

/// The index entry for a base backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseBackupInfo {
    /// The earliest point in time that can be restored from this base backup.
    pub since: RestorePoint,
    pub at: VersionVector,
}

/// The base backups and change log files (chunks) of one volume's archive, each sorted oldest first.
#[derive(Clone, Debug, Default)]
pub struct ArchiveIndex {
    pub backups: Vec<BaseBackupInfo>,
    /// The number and summary of each change log file.
    pub chunks: Vec<(u64, ChunkSummary)>,
}

/// The base backup and the range of change log files needed to restore a point in time, as positions in an
/// [`ArchiveIndex`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestorePlan {
    pub backup: usize,
    pub chunks: Range<usize>,
}

/// How many of the oldest base backups and change log files can be deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrunePlan {
    pub backups: usize,
    pub chunks: usize,
}

impl ArchiveIndex {
    /// Returns whether the change log file at `index` follows the previous file without a gap.
    pub fn continues_previous(&self, index: usize) -> bool {
        index > 0 && self.chunks[index - 1].1.to.covers(&self.chunks[index].1.from)
    }
    /// Returns the index of the first change log file in the gapless sequence of files that contains `chunk`.
    pub(crate) fn first_chunk_of_contiguous_run(&self, chunk: usize) -> usize {
        (0..=chunk).rev().find(|index| !self.continues_previous(*index)).unwrap_or(0)
    }
    /// Returns the first change log file to replay on top of `backup` in order to reach the file at index
    /// `last`.
    pub(crate) fn first_chunk_to_replay(&self, backup: &BaseBackupInfo, last: usize) -> Option<usize> {
        let candidates = self.first_chunk_of_contiguous_run(last)..=last;
        candidates.rev().find(|index| backup.at.covers(&self.chunks[*index].1.from))
    }
    /// Returns whether the change log has no gaps between the position of this base backup and the newest
    /// file.
    pub fn is_contiguous_from(&self, backup: &VersionVector) -> bool {
        let base = BaseBackupInfo { since: RestorePoint::default(), at: backup.clone() };
        self.chunks.len().checked_sub(1).is_some_and(|last| self.first_chunk_to_replay(&base, last).is_some())
    }
    /// Selects the base backup and change log files needed to restore `target_time`. `chunk` is the file that
    /// holds the time index entry for that time.
    pub fn plan_restore(&self, target_time: RestorePoint, chunk: usize) -> Option<RestorePlan> {
        let mut served =
            self.backups.iter().enumerate().rev().filter(|(_, backup)| backup.since <= target_time);
        served.find_map(|(index, backup)| {
            self.first_chunk_to_replay(backup, chunk)
                .map(|first| RestorePlan { backup: index, chunks: first..chunk + 1 })
        })
    }
    /// Returns the time ranges in which every point is restorable, oldest first.
    pub fn restorable_ranges(&self) -> Vec<(RestorePoint, RestorePoint)> {
        let mut spans: Vec<(RestorePoint, RestorePoint)> = Vec::new();
        let mut last = 0;
        while last < self.chunks.len() {
            let begin = last;
            while last + 1 < self.chunks.len() && self.continues_previous(last + 1) {
                last += 1;
            }
            if let Some(backup) =
                self.backups.iter().find(|backup| self.first_chunk_to_replay(backup, last).is_some())
            {
                let served =
                    self.indexed_ranges(begin..last + 1).into_iter().filter(|(_, end)| backup.since <= *end);
                spans.extend(served.map(|(first, end)| (first.max(backup.since), end)));
            }
            last += 1;
        }
        spans
    }
    /// Returns the time ranges in which these change log files have a time index entry at least every
    /// [`MAX_INDEX_GAP_MS`] milliseconds.
    fn indexed_ranges(&self, chunks: Range<usize>) -> Vec<(RestorePoint, RestorePoint)> {
        let mut spans: Vec<(RestorePoint, RestorePoint)> = Vec::new();
        for (_, chunk) in &self.chunks[chunks] {
            let Some((first, last)) = chunk.first.as_ref().zip(chunk.last.as_ref()) else { continue };
            match spans.last_mut() {
                Some((_, end)) if !end.is_long_before(first.requested_at) => *end = last.requested_at,
                _ => spans.push((first.requested_at, last.requested_at)),
            }
        }
        spans
    }
    /// Determines which base backups and change log files are not needed to restore any time at or after
    /// `start`.
    pub fn plan_prune(&self, start: RestorePoint) -> PrunePlan {
        let backups = self.backups.iter().rposition(|backup| backup.since <= start).unwrap_or(0);
        let Some(oldest) = self.backups.get(backups) else { return PrunePlan::default() };
        let is_obsolete = |(_, chunk): &&(u64, ChunkSummary)| {
            oldest.at.covers(&chunk.to)
                && chunk.last.as_ref().is_none_or(|mark| mark.requested_at < oldest.since)
        };
        // Never delete the newest change log file, which is still being written.
        let closed = self.chunks.len().saturating_sub(1);
        PrunePlan { backups, chunks: self.chunks[..closed].iter().take_while(is_obsolete).count() }
    }
    /// Returns whether a new base backup is due for an archive with the given retention window.
    pub fn needs_base_backup(&self, now: RestorePoint, window_ms: u64) -> bool {
        let Some(last) = self.chunks.len().checked_sub(1) else { return false };
        let Some(backup) = self.backups.last() else { return true };
        let Some(first) = self.first_chunk_to_replay(backup, last) else { return true };
        let new = &self.chunks[first..];
        let (bytes, age) =
            (new.iter().map(|(_, chunk)| chunk.bytes).sum::<u64>(), now.0.saturating_sub(backup.since.0));
        let changed = !backup.at.covers(&self.chunks[last].1.to);
        changed
            && (bytes >= BACKUP_THRESHOLD_BYTES && age >= window_ms / BACKUPS_PER_WINDOW_MAX
                || age >= window_ms / 2)
    }
}

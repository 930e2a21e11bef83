//! Schedules the reclamation of disk space from deleted rows and old transaction records
//! (`docs/rfcs/0016-purge.md`).
//!
//! The applier thread runs one step every few seconds, even on an idle volume. The time and the free space
//! are passed in, so that tests need neither a clock nor a full disk.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use node_core::ids::{Key, VersionVector};

use crate::bulk_payloads::BulkPayloadStore;
use crate::rows::{RowStoreError, RowWriter, TreeId, TreeUsage};

/// Interval between disk space reclamation steps. The two shorter ones below apply while disk space is low or
/// a compaction runs, and while files are searched for garbage.
const STEP_INTERVAL: Duration = Duration::from_secs(5);
const URGENT_STEP_INTERVAL: Duration = Duration::from_secs(1);
const SEARCH_STEP_INTERVAL: Duration = Duration::from_millis(100);
/// Time budget of one step for searching files for garbage. No transactions are applied during the search.
const SEARCH_TIME: Duration = Duration::from_millis(20);
/// The memtable is flushed after this time if it holds, or deletes, at least [`FLUSH_BYTES_MIN`].
const FLUSH_AGE: Duration = Duration::from_secs(30);
const FLUSH_BYTES_MIN: u64 = 1 << 20;
/// Deleted rows are purged only this long after the last read snapshot that needed them, so that transactions
/// that are still committing are not rejected.
const PURGE_AGE: Duration = Duration::from_secs(10);
/// Stored transactions that all peers and the archive have received are kept this long. The newest
/// [`RECORD_BYTES_MIN`] bytes of them are always kept.
const RECORD_AGE: Duration = Duration::from_secs(60);
const RECORD_BYTES_MIN: u64 = 4 << 20;
/// After the disk has been full for this long, stored transactions no longer wait for an unavailable peer or archive.
const UNDELIVERED_AGE: Duration = Duration::from_secs(60);
/// While space is low, a search for garbage that has freed too little is repeated at this interval.
const SEARCH_RETRY_INTERVAL: Duration = Duration::from_secs(15);
/// Used instead of [`FLUSH_AGE`], [`PURGE_AGE`] and [`RECORD_AGE`] while disk space is low.
const LOW_SPACE_AGE: Duration = Duration::from_secs(2);
/// A full compaction of a tree starts once its garbage reaches both this size and its size divided by
/// [`GARBAGE_DIVISOR`]. An index tree has no minimum, so that it can shrink until it is released.
const GARBAGE_BYTES_MIN: u64 = 4 << 20;
const GARBAGE_DIVISOR: u64 = 4;
/// Size limit for a full compaction, which blocks the row store's own flushes and compactions. The higher
/// limit applies if nothing has been written for [`FLUSH_AGE`].
const COMPACTED_BYTES_MAX: u64 = 512 << 20;
const IDLE_COMPACTED_BYTES_MAX: u64 = 4 << 30;
/// The cooldown after a compaction is its duration times this factor, up to [`COOLDOWN_MAX`].
const COOLDOWN_FACTOR: u32 = 100;
const COOLDOWN_MAX: Duration = Duration::from_secs(60);
/// The bytes of newly deleted rows that trigger a search for files without live rows. The threshold is lower
/// for a small row store. The search runs only if a full compaction is impossible.
const SEARCH_GARBAGE_BYTES: u64 = 64 << 20;
/// With less free disk space than this, reclamation writes nothing.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// The node state that a reclamation step depends on.
pub(crate) struct SpaceReclaimInputs {
    pub(crate) now: Instant,
    /// The low-water mark: no reader uses an older snapshot.
    pub(crate) low: VersionVector,
    /// The position up to which all peers and the archive have received the decided transactions.
    pub(crate) delivered: VersionVector,
    pub(crate) free_bytes: u64,
    /// The free space that is not claimed for accepted transactions.
    pub(crate) available_bytes: u64,
    /// With less available space than this the node refuses writes.
    pub(crate) reserve_bytes: u64,
    /// Whether a transaction or a compaction has recently not fitted.
    pub(crate) has_shortage: bool,
}

impl SpaceReclaimInputs {
    fn is_space_low(&self) -> bool {
        self.has_shortage || self.available_bytes < 2 * self.reserve_bytes
    }
    /// Returns how many bytes of transaction records, and of bulk payloads, are always kept.
    fn record_bytes_min(&self) -> u64 {
        if self.is_space_low() { RECORD_BYTES_MIN.min(self.reserve_bytes / 16) } else { RECORD_BYTES_MIN }
    }
    fn age(&self, usual: Duration) -> Duration {
        if self.is_space_low() { LOW_SPACE_AGE } else { usual }
    }
}

/// The recent values of a version vector, oldest first, each with the time it took effect.
#[derive(Default)]
struct VersionVectorHistory(VecDeque<(Instant, VersionVector)>);

impl VersionVectorHistory {
    /// Records the current value and returns the value from `age` ago, if known.
    fn record_and_get_delayed(
        &mut self,
        vector: &VersionVector,
        now: Instant,
        age: Duration,
    ) -> Option<&VersionVector> {
        if self.0.back().is_none_or(|(_, last)| last != vector) {
            self.0.push_back((now, vector.clone()));
        }
        while self.0.get(1).is_some_and(|(since, _)| *since + age <= now) {
            self.0.pop_front();
        }
        self.0.front().filter(|(since, _)| *since + age <= now).map(|(_, vector)| vector)
    }
    /// Returns whether the version vector has been unchanged for `age`.
    fn is_unchanged_for(&mut self, vector: &VersionVector, now: Instant, age: Duration) -> bool {
        self.record_and_get_delayed(vector, now, age) == Some(vector)
    }
}

#[derive(Default)]
pub(crate) struct Reclaimer {
    applied: VersionVectorHistory,
    durable: VersionVectorHistory,
    low: VersionVectorHistory,
    delivered: VersionVectorHistory,
    compacting_since: Option<Instant>,
    cooldown_until: Option<Instant>,
    /// Key ranges of the files that the current garbage search has not checked yet.
    unsearched: Vec<RangeInclusive<Key>>,
    /// The tree of the last search for files that hold only garbage, and its estimated garbage at the start.
    searched_tree: TreeId,
    searched_garbage: u64,
    /// The trees that have been searched since `search_retry_at` last passed. Other trees come first.
    searched_trees: Vec<TreeId>,
    search_retry_at: Option<Instant>,
    full_since: Option<Instant>,
}

impl Reclaimer {
    /// Runs the reclamation work that is due and returns the delay until the next step.
    pub(crate) fn step(
        &mut self,
        writer: &mut RowWriter,
        records: &BulkPayloadStore,
        inputs: &SpaceReclaimInputs,
    ) -> Result<Duration, RowStoreError> {
        let SpaceReclaimInputs { now, low, delivered, .. } = inputs;
        let record_age = inputs.age(RECORD_AGE);
        let delivered = delivered.meet(low);
        // The position that all peers have received can move backwards while a storage node is unavailable,
        // so use the lower of its delayed and current values.
        let delivered = self
            .delivered
            .record_and_get_delayed(&delivered, *now, record_age)
            .map(|old| old.meet(&delivered));
        self.full_since =
            (inputs.available_bytes < inputs.reserve_bytes).then(|| self.full_since.unwrap_or(*now));
        let is_stuck = self.full_since.is_some_and(|since| since + UNDELIVERED_AGE <= *now);
        let delivered = if is_stuck { Some(writer.durable().clone()) } else { delivered };
        if let Some(delivered) = &delivered {
            records.delete_delivered_payloads(delivered, inputs.record_bytes_min(), record_age);
        }
        if inputs.free_bytes < FREE_BYTES_MIN {
            return Ok(URGENT_STEP_INTERVAL);
        }
        self.flush_if_stale(writer, inputs)?;
        if let Some(low) = self.low.record_and_get_delayed(low, *now, inputs.age(PURGE_AGE)) {
            writer.purge_up_to(low)?;
        }
        let compacting = writer.is_compacting()?;
        if !compacting {
            if let Some(delivered) = &delivered {
                writer.drop_delivered_records(delivered, inputs.record_bytes_min())?;
            }
            writer.release_trees()?;
            writer.drop_dead_files()?;
            if writer.resume_compaction()? {
                return Ok(URGENT_STEP_INTERVAL);
            }
            self.compact_if_worthwhile(writer, inputs)?;
            writer.delete_unused_files()?;
        }
        Ok(match self.unsearched.is_empty() {
            false => SEARCH_STEP_INTERVAL,
            true if inputs.is_space_low() || self.compacting_since.is_some() => URGENT_STEP_INTERVAL,
            true => STEP_INTERVAL,
        })
    }

    /// Flushes an old memtable. Unflushed deletions free no space, and prevent deleting accept log segments
    /// and the data files of large transactions.
    fn flush_if_stale(
        &mut self,
        writer: &mut RowWriter,
        inputs: &SpaceReclaimInputs,
    ) -> Result<(), RowStoreError> {
        writer.apply(&[], &inputs.low);
        writer.flush_if_due()?;
        if self.durable.is_unchanged_for(writer.durable(), inputs.now, inputs.age(FLUSH_AGE))
            && writer.flush_bytes() < inputs.free_bytes
            && (writer.unflushed_bytes() >= FLUSH_BYTES_MIN || writer.unflushed_garbage()? >= FLUSH_BYTES_MIN)
        {
            writer.flush_or_defer()?;
        }
        writer.delete_obsolete_versions()
    }

    fn compact_if_worthwhile(
        &mut self,
        writer: &mut RowWriter,
        inputs: &SpaceReclaimInputs,
    ) -> Result<(), RowStoreError> {
        let SpaceReclaimInputs { now, available_bytes, reserve_bytes, .. } = *inputs;
        if self.unsearched.is_empty() && self.search_retry_at.is_none_or(|at| at <= now) {
            self.search_retry_at = Some(now + SEARCH_RETRY_INTERVAL);
            self.searched_trees.clear();
            self.searched_garbage = if inputs.is_space_low() { 0 } else { self.searched_garbage };
        }
        if let Some(since) = self.compacting_since.take() {
            // The end of a compaction is noticed only at the next step, so count a short one as a fifth of
            // the step interval.
            let took = now.saturating_duration_since(since).saturating_sub(URGENT_STEP_INTERVAL)
                + URGENT_STEP_INTERVAL / 5;
            self.cooldown_until = Some(now + (COOLDOWN_FACTOR * took).min(COOLDOWN_MAX));
        }
        let idle = self.applied.is_unchanged_for(writer.applied(), now, FLUSH_AGE);
        let size_limit = if idle { IDLE_COMPACTED_BYTES_MAX } else { COMPACTED_BYTES_MAX };
        let is_possible =
            |usage: &TreeUsage| usage.files <= size_limit && available_bytes >= usage.files + reserve_bytes;
        let is_worthwhile = |usage: &TreeUsage| {
            let minimum = if usage.tree.is_some() { 1 } else { GARBAGE_BYTES_MIN };
            usage.garbage >= minimum.max(usage.files / GARBAGE_DIVISOR)
        };
        let trees = writer.tree_usage().into_iter();
        let is_waiting = |usage: &TreeUsage| {
            inputs.is_space_low() && is_worthwhile(usage) && !self.searched_trees.contains(&usage.tree)
        };
        let rank = |it: &TreeUsage| (is_worthwhile(it) && is_possible(it), is_waiting(it), it.garbage);
        let usage = trees.max_by_key(rank).unwrap_or_default();
        let (TreeUsage { tree, files, garbage }, worthwhile) = (usage, is_worthwhile(&usage));
        if std::mem::replace(&mut self.searched_tree, tree) != tree {
            (self.unsearched, self.searched_garbage) = (Vec::new(), 0);
        }
        self.searched_garbage = self.searched_garbage.min(garbage);
        let mut possible = is_possible(&usage);
        if possible {
            self.unsearched.clear();
        } else if self.drop_garbage_files(writer, files, garbage)? {
            self.searched_trees.push(tree);
            // A full compaction may still fit on the disk, because the live rows can be much smaller than the
            // files that hold them.
            possible = worthwhile
                && writer.tree_usage().iter().any(|it| it.tree == tree && it.files <= COMPACTED_BYTES_MAX)
                && writer.live_rows_fit(tree, available_bytes / 2)?;
        }
        if !inputs.is_space_low() && self.cooldown_until.is_some_and(|until| now < until) {
            return Ok(());
        }
        if possible && worthwhile {
            writer.compact_rows(tree)?;
        } else if !writer.compact_obsolete_data(available_bytes)? {
            return Ok(());
        }
        self.unsearched.clear();
        self.compacting_since = Some(now);
        Ok(())
    }

    /// Deletes files that hold only garbage, a few per step. Returns true when a search has just finished.
    fn drop_garbage_files(
        &mut self,
        writer: &mut RowWriter,
        files: u64,
        garbage: u64,
    ) -> Result<bool, RowStoreError> {
        if self.unsearched.is_empty() {
            let enough = (files / GARBAGE_DIVISOR / 4).clamp(GARBAGE_BYTES_MIN, SEARCH_GARBAGE_BYTES);
            if garbage < self.searched_garbage + enough {
                return Ok(false);
            }
            (self.unsearched, self.searched_garbage) = (writer.file_ranges(self.searched_tree), garbage);
        }
        let began = Instant::now();
        while began.elapsed() < SEARCH_TIME
            && let Some(range) = self.unsearched.pop()
        {
            writer.drop_range_if_all_garbage(self.searched_tree, &range)?;
        }
        Ok(self.unsearched.is_empty())
    }
}

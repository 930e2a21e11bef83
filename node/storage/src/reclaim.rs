//! When the space of deleted rows and of old records is given back (`docs/rfcs/0016-purge.md`).
//!
//! The thread that applies transactions takes a step every few seconds, whether the volume is written to or not. The step
//! is given the time and the free space, so that tests need neither a clock nor a full disk.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use node_core::ids::{Key, Vector};

use crate::records::Records;
use crate::rows::{RowWriter, RowsError};

/// Between two steps; while disk space is scarce or a compaction runs; and while files are searched for garbage.
const STEP: Duration = Duration::from_secs(5);
const QUICK_STEP: Duration = Duration::from_secs(1);
const SEARCH_STEP: Duration = Duration::from_millis(100);
/// How long one step begins to search further files. Transactions are not applied meanwhile.
const SEARCH_TIME: Duration = Duration::from_millis(20);
/// Rows in memory are flushed after this time if they are, or delete, at least so much.
const FLUSH_AGE: Duration = Duration::from_secs(30);
const FLUSH_BYTES_MIN: u64 = 1 << 20;
/// The horizon follows the low-water mark by this much, so that transactions on their way to a vote are not refused.
const PURGE_AGE: Duration = Duration::from_secs(10);
/// Records that everybody has received stay this long, and so many bytes of them stay regardless.
const RECORD_AGE: Duration = Duration::from_secs(60);
const RECORD_BYTES_MIN: u64 = 4 << 20;
/// Each of those three times while disk space is scarce.
const SCARCE_AGE: Duration = Duration::from_secs(2);
/// All rows are compacted once this much, and one part of this many, is garbage.
const GARBAGE_BYTES_MIN: u64 = 4 << 20;
const GARBAGE_PARTS: u64 = 4;
/// But only if they are no more than this, since the store's own flushes and compactions wait meanwhile; more if nothing has
/// been written for [`FLUSH_AGE`].
const COMPACTED_BYTES_MAX: u64 = 512 << 20;
const IDLE_COMPACTED_BYTES_MAX: u64 = 4 << 30;
/// After a compaction the next one waits so many times as long as that took, up to a limit.
const REST: u32 = 100;
const REST_MAX: Duration = Duration::from_secs(60);
/// Where the rows cannot be compacted, their files are searched again after so much more garbage, or a part of their size.
const SEARCH_GARBAGE_BYTES: u64 = 64 << 20;
/// With less free space a step writes nothing.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// What a step needs to know of the node.
pub(crate) struct Conditions {
    pub(crate) now: Instant,
    /// Nobody reads an older snapshot.
    pub(crate) low: Vector,
    /// [`node_core::keeper::Keeper::history_delivered`].
    pub(crate) delivered: Vector,
    pub(crate) free_bytes: u64,
    /// With less free space than this the node refuses writes.
    pub(crate) reserve_bytes: u64,
}

impl Conditions {
    fn is_scarce(&self) -> bool {
        self.free_bytes < 2 * self.reserve_bytes
    }
    fn age(&self, usual: Duration) -> Duration {
        if self.is_scarce() { SCARCE_AGE } else { usual }
    }
}

/// The values that a vector has had lately, oldest first, each with the time since when.
#[derive(Default)]
struct Timeline(VecDeque<(Instant, Vector)>);

impl Timeline {
    /// Notes the present value, and gives the one of so long ago, if that is known.
    fn delay(&mut self, vector: &Vector, now: Instant, age: Duration) -> Option<&Vector> {
        if self.0.back().is_none_or(|(_, last)| last != vector) {
            self.0.push_back((now, vector.clone()));
        }
        while self.0.get(1).is_some_and(|(since, _)| *since + age <= now) {
            self.0.pop_front();
        }
        self.0.front().filter(|(since, _)| *since + age <= now).map(|(_, vector)| vector)
    }
    /// Whether the vector has not changed for so long.
    fn is_steady(&mut self, vector: &Vector, now: Instant, age: Duration) -> bool {
        self.delay(vector, now, age) == Some(vector)
    }
}

#[derive(Default)]
pub(crate) struct Reclaimer {
    applied: Timeline,
    durable: Timeline,
    low: Timeline,
    delivered: Timeline,
    compacting_since: Option<Instant>,
    rests_until: Option<Instant>,
    /// The files that the search under way has still to look at.
    unsearched: Vec<RangeInclusive<Key>>,
    /// How much garbage there was when the last search began.
    searched_garbage: u64,
}

impl Reclaimer {
    /// Does what is due, and says when the next step is.
    pub(crate) fn step(
        &mut self,
        writer: &mut RowWriter,
        records: &Records,
        conditions: &Conditions,
    ) -> Result<Duration, RowsError> {
        let Conditions { now, low, delivered, .. } = conditions;
        let record_age = conditions.age(RECORD_AGE);
        let delivered = delivered.meet(low);
        // It goes back while a storage node is away.
        let delivered = self.delivered.delay(&delivered, *now, record_age).map(|old| old.meet(&delivered));
        if let Some(delivered) = &delivered {
            records.drop_delivered(delivered, RECORD_BYTES_MIN, record_age);
        }
        if conditions.free_bytes < FREE_BYTES_MIN {
            return Ok(QUICK_STEP);
        }
        self.flush(writer, conditions)?;
        if let Some(low) = self.low.delay(low, *now, conditions.age(PURGE_AGE)) {
            writer.purge_up_to(low)?;
        }
        let compacting = writer.is_compacting()?;
        if !compacting {
            if let Some(delivered) = &delivered {
                writer.drop_delivered(delivered, RECORD_BYTES_MIN)?;
            }
            self.compact(writer, conditions)?;
            writer.release_files()?;
        }
        Ok(match self.unsearched.is_empty() {
            false => SEARCH_STEP,
            true if conditions.is_scarce() || self.compacting_since.is_some() => QUICK_STEP,
            true => STEP,
        })
    }

    /// Deletions in memory free nothing, and keep the accept log and the bulk records from being dropped.
    fn flush(&mut self, writer: &mut RowWriter, conditions: &Conditions) -> Result<(), RowsError> {
        writer.take(&[], &conditions.low);
        writer.write_if_due()?;
        if self.durable.is_steady(writer.durable(), conditions.now, conditions.age(FLUSH_AGE))
            && writer.unflushed_bytes() < conditions.free_bytes
            && (writer.unflushed_bytes() >= FLUSH_BYTES_MIN || writer.unflushed_garbage()? >= FLUSH_BYTES_MIN)
        {
            writer.flush_soon()?;
        }
        writer.forget_history()
    }

    fn compact(&mut self, writer: &mut RowWriter, conditions: &Conditions) -> Result<(), RowsError> {
        let Conditions { now, free_bytes, reserve_bytes, .. } = *conditions;
        if let Some(since) = self.compacting_since.take() {
            // Its end is noticed only with a step, so a short one counts as a fifth of that.
            let took = now.saturating_duration_since(since).saturating_sub(QUICK_STEP) + QUICK_STEP / 5;
            self.rests_until = Some(now + (REST * took).min(REST_MAX));
        }
        let idle = self.applied.is_steady(writer.applied(), now, FLUSH_AGE);
        let (files, garbage) = writer.file_and_garbage_bytes();
        self.searched_garbage = self.searched_garbage.min(garbage);
        let small = files <= if idle { IDLE_COMPACTED_BYTES_MAX } else { COMPACTED_BYTES_MAX };
        let worthwhile = garbage >= GARBAGE_BYTES_MIN.max(files / GARBAGE_PARTS);
        let mut possible = small && free_bytes >= files + reserve_bytes;
        if possible {
            self.unsearched.clear();
        } else if self.search(writer, files, garbage)? {
            // The live rows may be far less than their files.
            possible = worthwhile
                && writer.file_and_garbage_bytes().0 <= COMPACTED_BYTES_MAX
                && writer.live_rows_fit(free_bytes / 2)?;
        }
        if !conditions.is_scarce() && self.rests_until.is_some_and(|until| now < until) {
            return Ok(());
        }
        if possible && worthwhile {
            writer.compact_rows()?;
        } else if !writer.compact_waste(free_bytes)? {
            return Ok(());
        }
        self.unsearched.clear();
        self.compacting_since = Some(now);
        Ok(())
    }

    /// Deletes files that hold only garbage, some in each step. True when a search has just ended.
    fn search(&mut self, writer: &mut RowWriter, files: u64, garbage: u64) -> Result<bool, RowsError> {
        if self.unsearched.is_empty() {
            let enough = (files / GARBAGE_PARTS / 4).clamp(GARBAGE_BYTES_MIN, SEARCH_GARBAGE_BYTES);
            if garbage < self.searched_garbage + enough {
                return Ok(false);
            }
            (self.unsearched, self.searched_garbage) = (writer.file_ranges(), garbage);
        }
        let began = Instant::now();
        while began.elapsed() < SEARCH_TIME
            && let Some(range) = self.unsearched.pop()
        {
            writer.drop_if_garbage(&range)?;
        }
        Ok(self.unsearched.is_empty())
    }
}

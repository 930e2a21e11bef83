//! The writer's part in purging (`docs/rfcs/0016-purge.md`): the stage, the horizon, and how much has been deleted.
//!
//! Invariants: the horizon is durable before anything below it is removed; it is at most what the store includes durably,
//! so that replaying the accept log brings no deleted row back; no snapshot older than the horizon is read.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use fjall::AbstractTree;
use node_core::ids::{Key, Vector, Ver};
use node_core::purge::Stage;
use node_core::wire::RowVersion;

use super::filter::{ANCHOR, is_garbage};
use super::memory::Table;
use super::{COMPLETE_FROM, DROPPING, FORMAT, GARBAGE, PURGED, RowStore, RowWriter, RowsError, encode};
use crate::formats::{self, ROWS_FORMAT};

/// What a tombstone takes in the store beside its key, about.
pub(super) const TOMBSTONE_BYTES: usize = 24;
/// The size of the rows that a flush deletes is estimated from so many of them, or from fewer once these are so large.
const SAMPLES: usize = 64;
const SAMPLED_BYTES_MAX: u64 = 16 << 20;
/// A range is not searched for live rows if the files that overlap it are larger than this: applying waits meanwhile.
const SEARCHED_BYTES_MAX: u64 = 256 << 20;

/// An estimate of the bytes of deleted rows in the store.
#[derive(Default)]
pub(super) struct Garbage {
    /// Waiting until the horizon covers the vector, oldest first.
    pending: VecDeque<(Vector, u64)>,
    /// Below the horizon: a compaction removes them.
    pub(super) purgeable: u64,
}

impl Garbage {
    pub(super) fn add(&mut self, at: &Vector, bytes: u64) {
        if bytes > 0 {
            self.pending.push_back((at.clone(), bytes));
        }
    }
    pub(super) fn total(&self) -> u64 {
        self.purgeable + self.pending.iter().map(|(_, bytes)| bytes).sum::<u64>()
    }
}

impl RowStore {
    pub(crate) fn stage(&self) -> Stage {
        *self.purged.stage.read()
    }
    /// Tombstones that this vector sees may be gone.
    pub(crate) fn horizon(&self) -> Vector {
        self.purged.tombstones.read().clone()
    }
    /// Reads what the store has noted about purging. `format`: that of the rows.
    pub(super) fn load_purged(&self, format: u32) -> Result<(), RowsError> {
        let horizon: Option<Vector> = self.get(&self.meta, PURGED, "purge horizon")?;
        *self.purged.stage.write() = match horizon {
            Some(_) => Stage::Active,
            None if format == ROWS_FORMAT => Stage::Prepared,
            None => Stage::Inactive,
        };
        let horizon = horizon.unwrap_or_default();
        self.memory.complete(&horizon);
        self.memory.set_dropping(self.get(&self.meta, DROPPING, "dropped range")?);
        *self.purged.tombstones.write() = horizon;
        Ok(())
    }
    /// About how many bytes of the store the table's deletions make garbage.
    pub(super) fn deleted_bytes(&self, table: &Table) -> Result<u64, RowsError> {
        let deleted = || table.rows.iter().filter(|(_, chain)| chain[0].value.is_none()).map(|(key, _)| key);
        let count = deleted().count();
        let (mut samples, mut bytes) = (0, 0);
        for key in deleted().step_by(count.div_ceil(SAMPLES).max(1)) {
            let stored = self.latest.size_of(key).map_err(self.failed("read"))?;
            bytes += stored.map_or(0, |size| key.len() as u64 + u64::from(size));
            bytes += (key.len() + TOMBSTONE_BYTES) as u64;
            samples += 1;
            if bytes >= SAMPLED_BYTES_MAX {
                break;
            }
        }
        Ok(bytes / samples.max(1) * count as u64)
    }
}

impl RowWriter {
    pub(crate) fn stage(&self) -> Stage {
        self.store.stage()
    }

    /// Moves the rows on to a stage, durably.
    pub(crate) fn reach_stage(&mut self, stage: Stage) -> Result<(), RowsError> {
        if stage <= self.stage() {
            return Ok(());
        }
        let mut batch = self.store.db.batch();
        batch.insert(&self.store.meta, FORMAT, &encode(&ROWS_FORMAT)[..]);
        if stage == Stage::Active {
            // Nobody has counted what was deleted until now, so all of it may be.
            self.garbage.add(&self.durable, self.store.latest.disk_space());
            batch.insert(&self.store.meta, GARBAGE, &encode(&self.garbage.total())[..]);
            batch.insert(&self.store.meta, PURGED, &encode(&Vector::new())[..]);
        }
        batch.commit().map_err(self.store.failed("change"))?;
        self.store.sync()?;
        *self.store.purged.stage.write() = stage;
        if let Err(error) = formats::note_rows(&self.store.path, ROWS_FORMAT) {
            tracing::warn!(%error, "the format of the rows is noted only within them until the next start");
        }
        Ok(())
    }

    /// Raises the horizon, if that lets garbage go. Nobody reads a snapshot older than `low`.
    pub(crate) fn purge_up_to(&mut self, low: &Vector) -> Result<(), RowsError> {
        let horizon = low.meet(&self.durable);
        let useful = self.garbage.pending.front().is_some_and(|(at, _)| horizon.covers(at));
        if useful && !self.store.memory.is_copying() { self.raise_horizon(&horizon) } else { Ok(()) }
    }

    /// From now on tombstones up to the vector may be missing. The store includes it durably.
    pub(super) fn raise_horizon(&mut self, to: &Vector) -> Result<(), RowsError> {
        if self.stage() != Stage::Active {
            return Ok(());
        }
        assert!(self.durable.covers(to), "{to} is purged, and the store includes only {}", self.durable);
        let mut horizon = self.store.horizon();
        if horizon.is_empty() {
            self.write_anchor()?;
        }
        horizon.join(to);
        self.store.memory.complete(&horizon);
        let mut batch = self.store.db.batch();
        batch.insert(&self.store.meta, PURGED, &encode(&horizon)[..]);
        batch.insert(&self.store.meta, COMPLETE_FROM, &encode(&self.store.memory.complete_from())[..]);
        batch.commit().map_err(self.store.failed("change"))?;
        self.store.sync()?;
        while let Some((_, bytes)) = self.garbage.pending.pop_front_if(|(at, _)| horizon.covers(at)) {
            self.garbage.purgeable += bytes;
        }
        *self.store.purged.tombstones.write() = horizon;
        Ok(())
    }

    /// See [`ANCHOR`].
    fn write_anchor(&self) -> Result<(), RowsError> {
        let tombstone = RowVersion { ver: Ver::default(), value: None };
        let version = self.read_latest(&Key::from_static(ANCHOR))?.unwrap_or(tombstone);
        let mut ingestion = self.store.latest.start_ingestion().map_err(self.store.failed("change"))?;
        ingestion.write(ANCHOR, &encode(&version)[..]).map_err(self.store.failed("change"))?;
        ingestion.finish().map_err(self.store.failed("change"))
    }

    /// About how many bytes the deletions that are still in memory will make garbage.
    pub(crate) fn unflushed_garbage(&self) -> Result<u64, RowsError> {
        self.store.memory.with_young(|table| self.store.deleted_bytes(table))
    }

    /// Whether the rows that are not garbage take at most so many bytes.
    pub(crate) fn live_rows_fit(&self, bytes_max: u64) -> Result<bool, RowsError> {
        self.fit(self.store.latest.iter(), bytes_max)
    }

    fn fit(&self, rows: fjall::Iter, bytes_max: u64) -> Result<bool, RowsError> {
        let (horizon, mut bytes) = (self.store.horizon(), 0);
        for guard in rows {
            let (key, value) = guard.into_inner().map_err(self.store.failed("read"))?;
            if !is_garbage(&key, &value, &horizon) {
                bytes += (key.len() + value.len()) as u64;
                if bytes > bytes_max {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// The key ranges of the files of rows. The oldest files, which hold most of the bytes, come last.
    pub(crate) fn file_ranges(&self) -> Vec<RangeInclusive<Key>> {
        let version = self.store.latest.tree.current_version();
        let ranges = version.iter_tables().map(|table| &table.metadata.key_range);
        ranges.map(|range| Key::copy_from_slice(range.min())..=Key::copy_from_slice(range.max())).collect()
    }

    /// Deletes the files within a range if it holds only garbage. Unlike a compaction, this needs almost no free space.
    pub(crate) fn drop_if_garbage(&mut self, range: &RangeInclusive<Key>) -> Result<(), RowsError> {
        self.finish_dropping()?;
        let (first, last) = (&range.start()[..], &range.end()[..]);
        let (mut overlapping, mut within) = (0, false);
        for table in self.store.latest.tree.current_version().iter_tables() {
            let (min, max) = (&table.metadata.key_range.min()[..], &table.metadata.key_range.max()[..]);
            within |= first <= min && max <= last;
            overlapping += if min <= last && first <= max { table.metadata.file_size } else { 0 };
        }
        if !within
            || overlapping > SEARCHED_BYTES_MAX
            || !self.fit(self.store.latest.range(first..=last), 0)?
        {
            return Ok(());
        }
        self.drop_files(range)?;
        self.finish_dropping()
    }

    /// A tombstone may go while the row that it hides stays in a file that reaches beyond the range. So the range is noted,
    /// and reads ignore the store within it until [`RowWriter::finish_dropping`].
    pub(super) fn drop_files(&self, range: &RangeInclusive<Key>) -> Result<(), RowsError> {
        let bounds = (range.start().clone(), range.end().clone());
        self.store.meta.insert(DROPPING, &encode(&bounds)[..]).map_err(self.store.failed("change"))?;
        self.store.sync()?;
        self.store.memory.set_dropping(Some(bounds));
        let dropped = self.store.latest.tree.drop_range(&range.start()[..]..=&range.end()[..]);
        dropped.map_err(|error| self.store.failed("trim")(error.into()))
    }

    /// Deletes the rows that dropping files has uncovered. Must come before any other row is written to the store.
    pub(super) fn finish_dropping(&self) -> Result<(), RowsError> {
        let Some((first, last)) = self.store.memory.dropping() else { return Ok(()) };
        let (horizon, failed) = (self.store.horizon(), self.store.failed("change"));
        let mut ingestion = None;
        for guard in self.store.latest.range(&first[..]..=&last[..]) {
            let (key, value) = guard.into_inner().map_err(self.store.failed("read"))?;
            if !is_garbage(&key, &value, &horizon) {
                let ingestion = match &mut ingestion {
                    Some(ingestion) => ingestion,
                    None => ingestion.insert(self.store.latest.start_ingestion().map_err(&failed)?),
                };
                ingestion.write_tombstone(key).map_err(&failed)?;
            }
        }
        ingestion.map_or(Ok(()), |ingestion| ingestion.finish()).map_err(&failed)?;
        self.store.meta.remove(DROPPING).map_err(&failed)?;
        self.store.sync()?;
        self.store.memory.set_dropping(None);
        Ok(())
    }
}

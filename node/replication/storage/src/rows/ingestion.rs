//! Writes sorted rows as SSTables, and postpones the compactions that do not fit on the disk.
//!
//! fjall's worker thread looks for a compaction after every ingestion and when the row store opens, whatever the free
//! space. If the compaction would not fit, rows are therefore ingested without notifying the worker, and the row store
//! is opened without one. [`RowWriter::resume_compaction`] runs the postponed compactions.

use std::io;
use std::sync::atomic::Ordering;

use fjall::{AbstractTree, Keyspace};

use super::{JOURNAL_BYTES_MAX, ROW_TABLES, RowStore, RowStoreError, RowWriter};

/// With this many overlapping runs in a tree's first level, the node refuses writes until they are merged.
const OVERDUE_RUNS: usize = 64;
/// fjall stores the number of a level's runs in one byte.
const RUNS_MAX: usize = 250;
/// A compaction below the first level merges about one file with the ten that it overlaps.
const LOWER_COMPACTION_FILES: u64 = 12;

/// Writes a key with its value, or deletes the key. Keys must ascend.
pub(super) type WriteEntry<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> fjall::Result<()> + 'a;

/// Returns a keyspace's target file size, and the number of files in the first level that starts a compaction.
fn compaction_options(keyspace: &Keyspace) -> (u64, usize) {
    let options = keyspace.config.compaction_strategy.get_config();
    let option =
        |name: &str| options.iter().find(|(key, _)| &key[..] == name.as_bytes()).map(|(_, value)| value);
    let file_bytes = option("leveled_target_size").and_then(|value| value.first_chunk().copied());
    let files = option("leveled_l0_threshold").and_then(|value| value.first().copied());
    (file_bytes.map_or(ROW_TABLES.0, u64::from_le_bytes), files.unwrap_or(ROW_TABLES.1).into())
}

fn is_first_level_full(keyspace: &Keyspace) -> bool {
    keyspace.l0_table_count() >= compaction_options(keyspace).1
}

/// Estimates the output of the keyspace's next compaction, after a file of `added_bytes` has been written, if any.
fn compaction_bytes(keyspace: &Keyspace, added_bytes: Option<u64>) -> u64 {
    let (version, (file_bytes, files)) = (keyspace.tree.current_version(), compaction_options(keyspace));
    let lower: Vec<u64> =
        version.iter_levels().skip(1).map(|level| level.size()).filter(|bytes| *bytes > 0).collect();
    let level_bytes = file_bytes * files as u64;
    if version.l0().table_count() + usize::from(added_bytes.is_some()) >= files {
        // If every level exceeds its target size, a new level is started above them.
        let is_new_level = (0..).zip(&lower).all(|(depth, bytes)| *bytes > level_bytes * 10_u64.pow(depth));
        let target = if is_new_level { 0 } else { lower[0] };
        return version.l0().size() + added_bytes.unwrap_or(0) + target;
    }
    match lower[..] {
        [first, _, ..] if first > level_bytes => LOWER_COMPACTION_FILES * file_bytes,
        _ => 0,
    }
}

impl RowStore {
    fn compaction_fits(&self, keyspace: &Keyspace, added_bytes: Option<u64>) -> bool {
        let bytes = compaction_bytes(keyspace, added_bytes);
        bytes == 0 || {
            let headroom = self.budget.measure();
            let is_overdue = keyspace.tree.l0_run_count() >= OVERDUE_RUNS;
            headroom.available
                >= bytes + if is_overdue { headroom.catch_up_floor() } else { headroom.reserve }
        }
    }

    pub(super) fn all_compactions_fit(&self) -> bool {
        self.keyspaces().iter().all(|keyspace| self.compaction_fits(keyspace, None))
    }

    /// Writes the entries that `fill` produces, about `bytes` in total, to new SSTables. Nothing changes unless `fill`
    /// returns true, which this method passes on.
    pub(super) fn ingest(
        &self,
        keyspace: &Keyspace,
        bytes: u64,
        fill: impl FnOnce(&mut WriteEntry<'_>) -> Result<bool, RowStoreError>,
    ) -> Result<bool, RowStoreError> {
        let failed = self.store_error("change");
        // The two kinds of ingestion have the same methods, but no common trait.
        macro_rules! fill_and_finish {
            ($start:expr) => {{
                let mut ingestion = None;
                let is_complete = fill(&mut |key, value| {
                    // An ingestion without entries would leave an empty file.
                    let ingestion = match &mut ingestion {
                        Some(ingestion) => ingestion,
                        None => ingestion.insert($start?),
                    };
                    let written = match value {
                        Some(value) => ingestion.write(key, value),
                        None => ingestion.write_tombstone(key),
                    };
                    written.map_err(Into::into)
                })?;
                if let Some(ingestion) = ingestion.filter(|_| is_complete) {
                    ingestion.finish().map_err(|error| failed(error.into()))?;
                }
                Ok(is_complete)
            }};
        }
        let runs = keyspace.tree.l0_run_count();
        if runs >= RUNS_MAX {
            return Err(failed(
                io::Error::new(io::ErrorKind::StorageFull, "a compaction does not fit").into(),
            ));
        }
        if self.has_worker && self.compaction_fits(keyspace, Some(bytes)) {
            return fill_and_finish!(keyspace.start_ingestion());
        }
        self.has_postponed_compaction.store(true, Ordering::Relaxed);
        if self.has_worker {
            self.budget.record_shortage();
        }
        if runs >= OVERDUE_RUNS {
            self.budget.set_compaction_overdue(true);
        }
        fill_and_finish!(keyspace.tree.ingestion())
    }

    /// Like [`RowStore::ingest`], for entries in memory. A key without a value is deleted.
    pub(super) fn ingest_entries(
        &self,
        keyspace: &Keyspace,
        mut entries: Vec<(Vec<u8>, Option<bytes::BytesMut>)>,
    ) -> Result<(), RowStoreError> {
        if entries.is_empty() {
            return Ok(());
        }
        entries.sort_by(|(a, _), (b, _)| a.cmp(b));
        entries.dedup_by(|(a, _), (b, _)| a == b);
        let bytes = entries.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, |it| it.len()));
        let fill = |write: &mut WriteEntry<'_>| {
            let written = entries.iter().try_for_each(|(key, value)| write(key, value.as_deref()));
            written.map(|()| true).map_err(self.store_error("change"))
        };
        self.ingest(keyspace, bytes.sum::<usize>() as u64, fill).map(drop)
    }

    /// Returns whether rows may be written through fjall's journal, which blocks while compactions are behind, and holds
    /// a second copy of the rows.
    pub(super) fn can_write_through_journal(&self) -> bool {
        self.is_worker_compacting() && self.budget.measure().available > 4 * JOURNAL_BYTES_MAX
    }

    fn is_worker_compacting(&self) -> bool {
        self.has_worker && !self.has_postponed_compaction.load(Ordering::Relaxed)
    }
}

impl RowWriter {
    /// Starts a postponed compaction if it fits now, and returns whether it did. No compaction may be running.
    pub(crate) fn resume_compaction(&mut self) -> Result<bool, RowStoreError> {
        if self.store.is_worker_compacting() && !self.store.budget.is_compaction_overdue() {
            return Ok(false);
        }
        let mut due = self.store.keyspaces();
        due.retain(is_first_level_full);
        self.store.has_postponed_compaction.store(!due.is_empty(), Ordering::Relaxed);
        let is_overdue = due.iter().any(|keyspace| keyspace.tree.l0_run_count() >= OVERDUE_RUNS);
        self.store.budget.set_compaction_overdue(is_overdue);
        match due.into_iter().find(|keyspace| self.store.compaction_fits(keyspace, None)) {
            Some(keyspace) => self.start_next_compaction(keyspace).map(|()| true),
            None => Ok(false),
        }
    }

    /// Returns whether the row store has no worker thread, and could be reopened with one.
    pub(crate) fn can_resume_worker(&self) -> bool {
        !self.store.has_worker
            && self.compaction.is_none()
            && !self.store.keyspaces().iter().any(is_first_level_full)
            && self.store.all_compactions_fit()
    }
}

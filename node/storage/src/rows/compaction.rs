//! Compactions that the store would not begin by itself: it merges files only when new ones arrive, and deletes replaced
//! files only when it flushes.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use fjall::{AbstractTree, Keyspace};

use super::filter::Purged;
use super::{GARBAGE, RECORD_TABLES, ROW_TABLES, RowWriter, RowsError, encode};

/// Files of records and of superseded versions are compacted once they hold this much that is not needed.
const WASTE_BYTES_MIN: u64 = 4 << 20;

/// A compaction of a whole keyspace, on a thread of its own.
pub(super) struct Compaction {
    thread: Option<JoinHandle<Result<(), fjall::LsmError>>>,
    purged: Arc<Purged>,
    /// How much of the counted garbage it removes.
    garbage: u64,
}

impl Drop for Compaction {
    /// The store cannot be closed while the thread uses it.
    fn drop(&mut self) {
        if let Some(thread) = self.thread.take() {
            self.purged.cancelled.store(!thread.is_finished(), Ordering::Relaxed);
            // What it has written so far is removed when the store is opened.
            drop(thread.join());
        }
    }
}

impl RowWriter {
    /// The size of the files of rows, and about how many bytes of deleted rows a compaction would remove.
    pub(crate) fn file_and_garbage_bytes(&self) -> (u64, u64) {
        (self.store.latest.disk_space(), self.garbage.purgeable)
    }

    /// Begins to compact all rows. That takes as much free space as the live rows do.
    pub(crate) fn compact_rows(&mut self) -> Result<(), RowsError> {
        self.compact(self.store.latest.clone(), ROW_TABLES.0, self.garbage.purgeable)
    }

    /// Begins to compact the records or the superseded versions, if most of their files is waste. True if it has.
    pub(crate) fn compact_waste(&mut self, free_bytes: u64) -> Result<bool, RowsError> {
        let (txns, history) = (self.store.txns.clone(), self.store.history.clone());
        if txns.disk_space() >= 2 * self.retained_bytes + WASTE_BYTES_MIN
            && free_bytes > 2 * self.retained_bytes
        {
            return self.compact(txns, RECORD_TABLES.0, 0).map(|()| true);
        }
        if self.keeps_history() || history.disk_space() < WASTE_BYTES_MIN {
            return Ok(false);
        }
        // The removals have to be in files first. And fjall never deletes an old journal that waits for an empty keyspace.
        let rotated = history.rotate_memtable().map_err(self.store.failed("change"))?;
        if rotated || history.sealed_memtable_count() > 0 || self.store.db.journal_count() > 1 {
            return Ok(false);
        }
        self.compact(history, ROW_TABLES.0, 0).map(|()| true)
    }

    fn compact(&mut self, keyspace: Keyspace, file_bytes: u64, garbage: u64) -> Result<(), RowsError> {
        assert!(self.compaction.is_none(), "one compaction runs at a time");
        self.flush_notes()?;
        let unread_below = self.store.db.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let work = move || keyspace.tree.major_compact(file_bytes, unread_below);
        let thread = thread::Builder::new().name("compaction".to_owned()).spawn(work);
        let thread = thread.map_err(|error| self.store.failed("compact")(error.into()))?;
        self.compaction =
            Some(Compaction { thread: Some(thread), purged: self.store.purged.clone(), garbage });
        Ok(())
    }

    /// Whether a compaction still runs. The error is that of one which has ended.
    pub(crate) fn is_compacting(&mut self) -> Result<bool, RowsError> {
        let thread = self.compaction.as_ref().and_then(|compaction| compaction.thread.as_ref());
        if thread.is_some_and(|thread| !thread.is_finished()) {
            return Ok(true);
        }
        self.await_compaction().map(|()| false)
    }

    pub(crate) fn await_compaction(&mut self) -> Result<(), RowsError> {
        let Some(mut compaction) = self.compaction.take() else { return Ok(()) };
        let Some(thread) = compaction.thread.take() else { return Ok(()) };
        let ended = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        ended.map_err(|error| self.store.failed("compact")(error.into()))?;
        self.garbage.purgeable -= compaction.garbage;
        self.flush_notes()
    }

    /// Has the store delete the files that compactions have replaced, and the journals that it has filled.
    pub(crate) fn release_files(&self) -> Result<(), RowsError> {
        let keyspaces = [&self.store.latest, &self.store.history, &self.store.txns];
        let old_journals = self.store.db.journal_count() > 1;
        for keyspace in keyspaces.iter().filter(|_| old_journals) {
            keyspace.rotate_memtable().map_err(self.store.failed("change"))?;
        }
        let replaced = keyspaces.iter().any(|keyspace| keyspace.tree.version_free_list_len() > 0);
        if replaced || old_journals { self.flush_notes() } else { Ok(()) }
    }

    /// Notes the amount of garbage and flushes that. With each flush fjall looks for what its readers no longer need.
    fn flush_notes(&self) -> Result<(), RowsError> {
        let failed = self.store.failed("change");
        self.store.meta.insert(GARBAGE, &encode(&self.garbage.total())[..]).map_err(&failed)?;
        self.store.meta.rotate_memtable().map(drop).map_err(&failed)
    }
}

//! Manually triggered compactions of the LSM tree. They are needed to free disk space because fjall merges
//! files only when new ones arrive, and deletes replaced files only when it flushes.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use fjall::{AbstractTree, Keyspace};

use super::compaction_filter::PurgeState;
use super::{META_GARBAGE, RECORD_TABLES, ROW_TABLES, RowStoreError, RowWriter, encode};

/// The keyspaces of transaction records and superseded versions are compacted once they hold this much
/// obsolete data.
const WASTE_BYTES_MIN: u64 = 4 << 20;

/// A compaction of a whole keyspace, on a thread of its own.
pub(super) struct Compaction {
    thread: Option<JoinHandle<Result<(), fjall::LsmError>>>,
    purged: Arc<PurgeState>,
    /// The estimated bytes of garbage that this compaction removes.
    garbage: u64,
}

impl Drop for Compaction {
    /// Cancels and joins the thread, because the row store cannot be closed while the thread uses it.
    fn drop(&mut self) {
        if let Some(thread) = self.thread.take() {
            self.purged.cancelled.store(!thread.is_finished(), Ordering::Relaxed);
            // Partial output of the compaction is deleted when the row store is next opened.
            drop(thread.join());
        }
    }
}

impl RowWriter {
    /// Returns the size of the row files and the estimated bytes of deleted rows that a compaction would
    /// remove.
    pub(crate) fn file_and_garbage_bytes(&self) -> (u64, u64) {
        (self.store.latest.disk_space(), self.garbage.purgeable)
    }

    /// Starts a full compaction of the rows. It needs as much free space as the live rows occupy.
    pub(crate) fn compact_rows(&mut self) -> Result<(), RowStoreError> {
        self.start_compaction(self.store.latest.clone(), ROW_TABLES.0, self.garbage.purgeable)
    }

    /// Starts compacting the transaction records or the superseded versions if their files are mostly
    /// obsolete. Returns whether it started one.
    pub(crate) fn compact_obsolete_data(&mut self, free_bytes: u64) -> Result<bool, RowStoreError> {
        let (txns, history) = (self.store.txns.clone(), self.store.history.clone());
        if txns.disk_space() >= 2 * self.retained_bytes + WASTE_BYTES_MIN
            && free_bytes > 2 * self.retained_bytes
        {
            return self.start_compaction(txns, RECORD_TABLES.0, 0).map(|()| true);
        }
        if self.has_superseded_versions() || history.disk_space() < WASTE_BYTES_MIN {
            return Ok(false);
        }
        // Before compacting, wait until the deletions of superseded versions have been flushed to SSTables.
        // Also wait for old journal files to be deleted, because fjall never deletes one that is waiting for
        // an empty keyspace to be flushed.
        let rotated = history.rotate_memtable().map_err(self.store.store_error("change"))?;
        if rotated || history.sealed_memtable_count() > 0 || self.store.db.journal_count() > 1 {
            return Ok(false);
        }
        self.start_compaction(history, ROW_TABLES.0, 0).map(|()| true)
    }

    fn start_compaction(
        &mut self,
        keyspace: Keyspace,
        file_bytes: u64,
        garbage: u64,
    ) -> Result<(), RowStoreError> {
        assert!(self.compaction.is_none(), "one compaction runs at a time");
        self.flush_meta()?;
        let unread_below = self.store.db.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let work = move || keyspace.tree.major_compact(file_bytes, unread_below);
        let thread = thread::Builder::new().name("compaction".to_owned()).spawn(work);
        let thread = thread.map_err(|error| self.store.store_error("compact")(error.into()))?;
        self.compaction =
            Some(Compaction { thread: Some(thread), purged: self.store.purged.clone(), garbage });
        Ok(())
    }

    /// Returns whether a compaction is still running, or the error of one that has failed.
    pub(crate) fn is_compacting(&mut self) -> Result<bool, RowStoreError> {
        let thread = self.compaction.as_ref().and_then(|compaction| compaction.thread.as_ref());
        if thread.is_some_and(|thread| !thread.is_finished()) {
            return Ok(true);
        }
        self.await_compaction().map(|()| false)
    }

    pub(crate) fn await_compaction(&mut self) -> Result<(), RowStoreError> {
        let Some(mut compaction) = self.compaction.take() else { return Ok(()) };
        let Some(thread) = compaction.thread.take() else { return Ok(()) };
        let ended = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        ended.map_err(|error| self.store.store_error("compact")(error.into()))?;
        self.garbage.purgeable -= compaction.garbage;
        self.flush_meta()
    }

    /// Makes fjall delete the SSTables that compactions have replaced, and the journal files that have filled
    /// up.
    pub(crate) fn delete_unused_files(&self) -> Result<(), RowStoreError> {
        let keyspaces = [&self.store.latest, &self.store.history, &self.store.txns];
        let old_journals = self.store.db.journal_count() > 1;
        for keyspace in keyspaces.iter().filter(|_| old_journals) {
            keyspace.rotate_memtable().map_err(self.store.store_error("change"))?;
        }
        let replaced = keyspaces.iter().any(|keyspace| keyspace.tree.version_free_list_len() > 0);
        if replaced || old_journals { self.flush_meta() } else { Ok(()) }
    }

    /// Stores the estimated size of deleted rows and flushes the `meta` keyspace. Every flush also makes
    /// fjall delete files that no reader needs.
    fn flush_meta(&self) -> Result<(), RowStoreError> {
        let failed = self.store.store_error("change");
        self.store.meta.insert(META_GARBAGE, &encode(&self.garbage.total())[..]).map_err(&failed)?;
        self.store.meta.rotate_memtable().map(drop).map_err(&failed)
    }
}

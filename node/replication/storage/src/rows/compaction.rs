//! Manually triggered compactions of the LSM tree. They are needed to free disk space because fjall merges
//! files only when new ones arrive, and deletes replaced files only when it flushes.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use fjall::{AbstractTree, Keyspace};

use super::compaction_filter::{ANCHOR_KEY, PurgeState};
use super::{INDEX_TABLES, RECORD_TABLES, ROW_TABLES, RowStoreError, RowWriter, TreeId};

/// The keyspaces of transaction records and superseded versions are compacted once they hold this much
/// obsolete data.
const WASTE_BYTES_MIN: u64 = 4 << 20;

/// The size of a tree's files, and the estimated bytes of deleted rows that a compaction would remove.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TreeUsage {
    pub(crate) tree: TreeId,
    pub(crate) files: u64,
    pub(crate) garbage: u64,
}

/// A compaction of a whole keyspace, on a thread of its own.
pub(super) struct Compaction {
    thread: Option<JoinHandle<Result<(), fjall::LsmError>>>,
    purged: Arc<PurgeState>,
    /// The garbage that this compaction removes.
    removed: TreeUsage,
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
    /// Returns the usage of each tree that holds rows. The shared tree is the first.
    pub(crate) fn tree_usage(&self) -> Vec<TreeUsage> {
        let usage = |(tree, keyspace): (TreeId, Keyspace)| TreeUsage {
            tree,
            files: keyspace.disk_space(),
            garbage: self.garbage.purgeable(tree),
        };
        self.store.row_trees().into_iter().map(usage).collect()
    }

    /// Starts a full compaction of a tree. It needs as much free space as the tree's live rows occupy.
    pub(crate) fn compact_rows(&mut self, tree: TreeId) -> Result<(), RowStoreError> {
        let Some(keyspace) = self.store.tree(tree) else { return Ok(()) };
        let (file_bytes, _) = if tree.is_some() { INDEX_TABLES } else { ROW_TABLES };
        self.start_compaction(
            keyspace,
            Some(file_bytes),
            TreeUsage { tree, files: 0, garbage: self.garbage.purgeable(tree) },
        )
    }

    /// Starts compacting the transaction records or the superseded versions if their files are mostly
    /// obsolete. Returns whether it started one.
    pub(crate) fn compact_obsolete_data(&mut self, free_bytes: u64) -> Result<bool, RowStoreError> {
        let (txns, history) = (self.store.txns.clone(), self.store.history.clone());
        if txns.disk_space() >= 2 * self.retained_bytes + WASTE_BYTES_MIN
            && free_bytes > 2 * self.retained_bytes
        {
            return self.start_compaction(txns, Some(RECORD_TABLES.0), TreeUsage::default()).map(|()| true);
        }
        if self.has_superseded_versions() || history.disk_space() < WASTE_BYTES_MIN {
            return Ok(false);
        }
        // Wait for old journal files to be deleted, because fjall never deletes one that is waiting for an empty
        // keyspace to be flushed.
        if self.store.has_worker && self.store.db.journal_count() > 1 {
            return Ok(false);
        }
        self.start_compaction(history, Some(ROW_TABLES.0), TreeUsage::default()).map(|()| true)
    }

    /// Starts the compaction that fjall's worker thread would choose.
    pub(super) fn start_next_compaction(&mut self, keyspace: Keyspace) -> Result<(), RowStoreError> {
        self.start_compaction(keyspace, None, TreeUsage::default())
    }

    /// `file_bytes` is the target file size of a full compaction.
    fn start_compaction(
        &mut self,
        keyspace: Keyspace,
        file_bytes: Option<u64>,
        removed: TreeUsage,
    ) -> Result<(), RowStoreError> {
        assert!(self.compaction.is_none(), "one compaction runs at a time");
        self.flush_meta()?;
        let unread_below = self.store.db.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let work = move || match file_bytes {
            Some(file_bytes) => keyspace.tree.major_compact(file_bytes, unread_below),
            None => keyspace.tree.compact(keyspace.config.compaction_strategy.clone(), unread_below),
        };
        let thread = thread::Builder::new().name("compaction".to_owned()).spawn(work);
        let thread = thread.map_err(|error| self.store.store_error("compact")(error.into()))?;
        self.compaction =
            Some(Compaction { thread: Some(thread), purged: self.store.purged.clone(), removed });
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
        self.garbage.remove(compaction.removed.tree, compaction.removed.garbage);
        self.flush_meta()
    }

    /// Makes fjall delete the SSTables that compactions have replaced, and the journal files that have filled
    /// up.
    pub(crate) fn delete_unused_files(&self) -> Result<(), RowStoreError> {
        let keyspaces = [&self.store.latest, &self.store.history, &self.store.txns];
        let old_journals = self.store.has_worker && self.store.db.journal_count() > 1;
        for keyspace in keyspaces.iter().filter(|_| old_journals) {
            keyspace.rotate_memtable().map_err(self.store.store_error("change"))?;
        }
        let index_keyspaces = self.store.index_keyspaces()?;
        let replaced = keyspaces
            .into_iter()
            .chain(&index_keyspaces)
            .any(|keyspace| keyspace.tree.version_free_list_len() > 0);
        if replaced || old_journals { self.flush_meta() } else { Ok(()) }
    }

    /// Stores the estimated size of deleted rows and flushes the `meta` keyspace. Every flush also makes
    /// fjall delete files that no reader needs.
    fn flush_meta(&self) -> Result<(), RowStoreError> {
        let failed = self.store.store_error("change");
        let mut batch = self.store.db.batch();
        self.garbage.store(&mut batch, &self.store.meta);
        batch.commit().map_err(&failed)?;
        match self.store.has_worker {
            true => self.store.meta.rotate_memtable().map(drop).map_err(&failed),
            false => self.flush_meta_without_worker().map_err(&failed),
        }
    }

    fn flush_meta_without_worker(&self) -> fjall::Result<()> {
        // An ingestion flushes the keyspace, and makes fjall find out which versions are still read.
        let mut ingestion = self.store.meta.start_ingestion()?;
        ingestion.write_tombstone(ANCHOR_KEY)?;
        ingestion.finish()?;
        let unread_below = self.store.db.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        self.store.meta.tree.major_compact(ROW_TABLES.0, unread_below)?;
        for name in self.store.db.list_keyspace_names() {
            let keyspace = self.store.db.keyspace(&name, Default::default)?;
            keyspace.tree.get_version_history_lock().maintenance(keyspace.path(), unread_below)?;
        }
        Ok(())
    }
}

//! Stores superseded versions while a snapshot may read them, and deletes them afterwards.
//!
//! They are written directly to SSTables. fjall's journal would hold a second copy, and frees its space only in steps
//! of 64 MB.

use std::collections::{HashMap, HashSet};

use bytes::BytesMut;
use node_core::connected_instances::is_version_needed;
use node_core::ids::{Height, Key, TxnId, VersionVector};
use node_core::purge::replaces_purge_floor;
use node_core::txn::SharedTxn;
use node_core::wire::RowVersion;

use super::RowWriter;
use crate::disk_budget::stored_row_bytes;
use crate::rows::compaction_filter::ANCHOR_KEY;
use crate::rows::memtable::MemtableData;
use crate::rows::sorted_lookup::SortedLookup;
use crate::rows::{META_COMPLETE_FROM, RowStoreError, decode, encode, keys};

/// Maximum number of superseded versions that are tracked individually for one transaction.
const LISTED_MAX: usize = 65_536;
/// Superseded versions of up to this size are stored even on a full disk.
const ALWAYS_STORED_BYTES: u64 = 256 << 10;

/// A superseded version that is deleted once no snapshot can read it.
pub(super) struct SupersededVersion {
    pub(super) by: TxnId,
    /// The version's key in the `history` keyspace. `None` stands for all versions that the transaction
    /// superseded, if there are too many to list.
    pub(super) key: Option<Vec<u8>>,
}

/// Superseded versions that are about to be stored, as keys and values of the `history` keyspace.
#[derive(Default)]
pub(super) struct HistoryBatch {
    pub(super) entries: Vec<(Vec<u8>, Option<BytesMut>)>,
    bytes: u64,
}

impl HistoryBatch {
    pub(super) fn add(&mut self, key: &Key, old: &RowVersion, by: TxnId) -> SupersededVersion {
        let (key, value) = (keys::history_key(key, old.ver.height), encode(&(by, old.clone())));
        self.bytes += stored_row_bytes(key.len(), value.len() as u64);
        self.entries.push((key.clone(), Some(value)));
        SupersededVersion { by, key: Some(key) }
    }
}

impl RowWriter {
    /// Rebuilds the list of superseded versions after a restart.
    pub(super) fn load_superseded_versions(&mut self) -> Result<(), RowStoreError> {
        *self.store.purged.unstored_history.write() = self.reached.meet(&self.complete_from);
        let mut found: HashMap<TxnId, Option<Vec<Vec<u8>>>> = HashMap::new();
        for guard in self.store.history.iter() {
            let (key, value) = guard.into_inner().map_err(self.store.store_error("read"))?;
            if key == ANCHOR_KEY {
                continue;
            }
            let keys = found.entry(decode("old row", &value)?).or_insert_with(|| Some(Vec::new()));
            match keys {
                Some(listed) if listed.len() < LISTED_MAX => listed.push(key.to_vec()),
                Some(_) | None => *keys = None,
            }
        }
        let mut superseded: Vec<SupersededVersion> = Vec::new();
        for (by, keys) in found {
            match keys {
                Some(keys) => {
                    superseded.extend(keys.into_iter().map(|key| SupersededVersion { by, key: Some(key) }));
                }
                None => superseded.push(SupersededVersion { by, key: None }),
            }
        }
        superseded.sort_by_key(|entry| entry.by.position());
        self.superseded = superseded.into();
        Ok(())
    }

    /// Stores the versions that the transactions up to `until` supersede, and returns true. Their size is unknown when
    /// the node votes. If they do not fit, the snapshots before `until` expire instead, because the flush must go on.
    pub(super) fn store_history(
        &mut self,
        batch: HistoryBatch,
        until: &VersionVector,
    ) -> Result<bool, RowStoreError> {
        let fits = || {
            let headroom = self.store.budget.measure();
            headroom.available >= batch.bytes + headroom.deletion_floor()
        };
        if batch.bytes <= ALWAYS_STORED_BYTES || fits() {
            return self.store.ingest_entries(&self.store.history, batch.entries).map(|()| true);
        }
        tracing::warn!(%until, "the disk has no room for old row versions, so older snapshots can no longer be read");
        self.low.join(until);
        self.store.purged.unstored_history.write().join(until);
        self.store.memtable.advance_complete_from(until);
        self.persist_complete_from().map(|()| false)
    }

    /// Durably stores the oldest readable snapshot, so that a restarted node never serves one that lacks versions.
    fn persist_complete_from(&self) -> Result<(), RowStoreError> {
        let complete_from = encode(&self.store.memtable.complete_from());
        self.store
            .meta
            .insert(META_COMPLETE_FROM, &complete_from[..])
            .map_err(self.store.store_error("change"))?;
        self.store.sync()
    }

    /// Stores the versions that the memtable supersedes if a snapshot may still read them, and deletes
    /// obsolete ones. Also returns the keys for which the LSM tree already has a newer version.
    pub(super) fn write_history(
        &mut self,
        table: &MemtableData,
        applied: &VersionVector,
    ) -> Result<(Vec<SupersededVersion>, HashSet<Key>), RowStoreError> {
        let (mut superseded, mut overtaken) = (Vec::new(), HashSet::new());
        let copying = self.store.memtable.is_copying();
        let (mut batch, mut stored) = (HistoryBatch::default(), SortedLookup::new(&self.store));
        for (key, chain) in table.rows() {
            for pair in chain.windows(2).filter(|pair| is_version_needed(&self.low, pair[0].ver.txn)) {
                superseded.push(batch.add(key, &pair[1], pair[0].ver.txn));
            }
            let oldest = &chain[chain.len() - 1];
            let visible_to_all = !is_version_needed(&self.low, oldest.ver.txn);
            if visible_to_all && !copying || oldest.ver.height == Height(1) {
                continue;
            }
            // A write based on a floor assumes that the key was deleted and may have been purged. Its
            // predecessor can only be a tombstone, which need not be stored: readers infer the tombstone from
            // the row version that it deleted.
            let on_floor = |txn: &SharedTxn| replaces_purge_floor(oldest.ver.height, &txn.deps);
            if !copying && table.txns.get(&oldest.ver.txn).is_some_and(on_floor) {
                continue;
            }
            let Some(stored) = stored.find(key)? else { continue };
            if stored.ver.height > chain[0].ver.height {
                overtaken.insert(key.clone());
            } else if !visible_to_all && stored.ver.height < oldest.ver.height {
                superseded.push(batch.add(key, &stored, oldest.ver.txn));
            }
        }
        drop(stored);
        if !self.store_history(batch, applied)? {
            superseded.clear();
        }
        self.delete_obsolete_versions()?;
        Ok((superseded, overtaken))
    }

    /// Returns whether the row store holds superseded versions.
    pub(in crate::rows) fn has_superseded_versions(&self) -> bool {
        !self.superseded.is_empty()
    }

    /// Deletes the superseded versions that no snapshot can read any more.
    pub(crate) fn delete_obsolete_versions(&mut self) -> Result<(), RowStoreError> {
        if self.superseded.front().is_none_or(|entry| is_version_needed(&self.low, entry.by)) {
            return Ok(());
        }
        self.persist_complete_from()?;
        // Without a newer entry in an SSTable, fjall would replay the versions that earlier releases have journaled.
        let mut entries = vec![(ANCHOR_KEY.to_vec(), Some(encode(&TxnId::default())))];
        let mut unlisted = HashSet::new();
        while let Some(entry) = self.superseded.pop_front_if(|entry| !is_version_needed(&self.low, entry.by))
        {
            match entry.key {
                Some(key) => entries.push((key, None)),
                None => _ = unlisted.insert(entry.by),
            }
        }
        let history = &self.store.history;
        if !unlisted.is_empty() {
            let is_obsolete = |_: &[u8], value: &[u8]| {
                let header = &value[..value.len().min(crate::rows::VALUE_HEADER_BYTES_MAX)];
                decode::<TxnId>("old row", header).is_ok_and(|by| unlisted.contains(&by))
            };
            self.store.delete_rows(history, history.iter(), is_obsolete)?;
        }
        self.store.ingest_entries(history, entries)
    }
}

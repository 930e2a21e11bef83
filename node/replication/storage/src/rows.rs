//! The row store, to which decided transactions are applied off the commit path. The newest rows are in the
//! [`memtable`], and all others in embedded LSM trees (fjall).
//!
//! | keyspace | key | value |
//! |---|---|---|
//! | `latest` | row key | newest version |
//! | `index-N` | row key | newest version, for one large index ([`trees`]) |
//! | `history` | escaped row key, then descending height | superseded version, and the transaction that superseded it |
//! | `txns` | writer slot, epoch, sequence number | record of a committed transaction |
//! | `meta` | name | applied vector, target of a running flush, record retention, quarantine list, purge horizon, list of index trees, format version |
//!
//! Invariants:
//! - The stored applied vector is written after the data it covers. After a crash the accept log supplies the
//!   rest, and applying a transaction twice has no effect.
//! - A superseded version is kept until every snapshot that may still be read sees its successor.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::{Bytes, BytesMut};
use fjall::compaction::Leveled;
use fjall::config::{BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode, Readable};
use node_core::ids::{Key, KeyVersion, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::storable;
use node_core::txn::{SharedTxn, estimated_encoded_size};
use node_core::wire::{ChangeFeedItem, DecodeError, RowVersion, RowVersions, Wire, WireReader, WireWriter};
use node_locks::RwLock;

use crate::bulk_payloads::BulkPayloadError;
use crate::disk;
use crate::disk_budget::DiskBudget;
use crate::format_versions::{self, FormatError, ROWS_FORMAT, UNPURGED_ROWS_FORMAT};

mod backup_files;
mod blocks;
mod compaction;
mod compaction_filter;
mod dead_ranges;
mod digest;
mod export;
mod handle;
mod ingestion;
mod journal;
mod keys;
mod memtable;
mod memtable_key;
mod purge;
mod quarantine;
mod retention;
mod scan;
mod sorted_lookup;
#[cfg(test)]
mod tests;
mod tree_moves;
mod trees;
mod writer;

pub(crate) use backup_files::RowStoreFiles;
pub(crate) use compaction::TreeUsage;
pub(crate) use digest::{RangeDigest, digest};
pub use export::{ExportError, ExportFilter, export};
pub(crate) use handle::RowStoreHandle;
pub(crate) use quarantine::{Quarantine, QuarantinedWrite};
pub(crate) use trees::TreeId;
pub(crate) use writer::{FLUSH_BYTES, RowRepair, RowWriter, SstableWriteProgress};

use compaction_filter::PurgeState;
use memtable::{Memtable, MemtableLookup};
use trees::IndexTrees;

/// Maximum size of the transaction records kept for subscribers and peers that are behind.
const RETAINED_BYTES: u64 = 256 << 20;
const CACHE_BYTES: u64 = 8 << 20;
const MEMTABLE_BYTES: u64 = 8 << 20;
const SMALL_MEMTABLE_BYTES: u64 = 4 << 20;
/// Settings for the SSTables that hold rows: the target file size, and the number of flushed files that one
/// compaction merges. An import appends rows but also inserts scattered index entries. Small files keep those
/// inserts from causing many of the appended rows to be rewritten.
const ROW_TABLES: (u64, u8) = (16 << 20, 16);
/// Many index trees may be changing, so each gets a smaller first level, which every such compaction rewrites.
const INDEX_TABLES: (u64, u8) = (4 << 20, 16);
const RECORD_TABLES: (u64, u8) = (8 << 20, 4);
const JOURNAL_BYTES_MAX: u64 = 64 << 20;

/// Number of levels in the LSM tree.
const LEVELS: usize = 7;

/// Upper bound for the size of the version or transaction ID at the start of a stored value.
const VALUE_HEADER_BYTES_MAX: usize = 64;

const META_APPLIED: &str = "applied";
/// Metadata key for the version vector that a running flush is writing up to. Some data up to that vector may
/// already be on disk.
const META_REACHED: &str = "reached";
/// Metadata key for the position, per writer slot, after which transaction records are kept.
const META_RETAINED_FROM: &str = "retained-from";
/// Metadata key for the oldest readable snapshot. Older versions were removed, possibly before a restart, or
/// were never present because a full copy transfers only the newest versions.
const META_COMPLETE_FROM: &str = "complete-from";
/// Metadata key for the list of committed writes that could not be stored.
const META_QUARANTINE: &str = "aside";
const META_FORMAT: &str = "format";
/// Metadata key for the purge horizon, up to which tombstones may have been removed. Absent until purging is
/// active.
const META_PURGED: &str = "purged";
/// Metadata key for the estimated bytes of deleted rows that await compaction.
const META_GARBAGE: &str = "garbage";
/// Like [`META_GARBAGE`], for each index tree.
const META_INDEX_GARBAGE: &str = "index-garbage";
/// Metadata key for the indexes that have their own tree, each with the name of its keyspace.
const META_INDEX_TREES: &str = "index-trees";
/// Metadata key for the first and last key of a range that holds only deleted rows, while that range's files
/// are being deleted.
const META_DROPPING: &str = "dropping";

#[derive(Debug, thiserror::Error)]
pub enum RowStoreError {
    #[error("failed to {action} the data files in {path:?}")]
    Store { action: &'static str, path: PathBuf, source: Box<fjall::Error> },
    #[error("cannot decode a stored {what}")]
    Decode { what: &'static str, source: DecodeError },
    #[error("the data files of the keyspace {0:?} are missing")]
    MissingTree(String),
    /// An earlier write failed, and the row store is being reopened.
    #[error("the data files in {0:?} are closed after a failed write")]
    Closed(PathBuf),
    /// The row store lost transactions when it was reopened after a failed write. The lost transactions are
    /// replayed from the accept log (the write-ahead log) at the next start.
    #[error("the data files reopened at position {found} instead of {had} after a failed write")]
    Regressed { had: Box<VersionVector>, found: Box<VersionVector> },
    #[error("cannot read the data file of a large transaction")]
    BulkPayload(#[source] BulkPayloadError),
    #[error("{}", node_core::wire::SNAPSHOT_TOO_OLD)]
    SnapshotTooOld,
    #[error("the data files have a format that this build does not support")]
    Format(#[from] FormatError),
}

impl RowStoreError {
    /// Returns whether the disk is full. The row store is then intact, and the same write may succeed later.
    pub(crate) fn is_disk_full(&self) -> bool {
        let RowStoreError::Store { source, .. } = self else { return false };
        match &**source {
            fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
                disk::is_disk_full(error)
            }
            _ => false,
        }
    }
    /// Returns whether an earlier write, possibly in the background, has failed. The row store is then
    /// read-only until it is reopened.
    pub(crate) fn is_poisoned(&self) -> bool {
        matches!(self, RowStoreError::Store { source, .. } if matches!(**source, fjall::Error::Poisoned))
    }
    /// Returns whether the error indicates corrupted data on disk.
    pub(crate) fn is_corruption(&self) -> bool {
        match self {
            RowStoreError::Decode { .. } | RowStoreError::MissingTree(_) => true,
            RowStoreError::BulkPayload(error) => !matches!(error, BulkPayloadError::Io { .. }),
            RowStoreError::Store { source, .. } => match &**source {
                // An empty or truncated file fails a seek or a read before any checksum is compared.
                fjall::Error::Storage(fjall::LsmError::Io(error)) => matches!(
                    error.kind(),
                    io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
                ),
                fjall::Error::Storage(error) => !matches!(error, fjall::LsmError::InvalidVersion(_)),
                fjall::Error::JournalRecovery(_)
                | fjall::Error::Decompress(_)
                | fjall::Error::InvalidTrailer
                | fjall::Error::InvalidTag(_)
                | fjall::Error::Unrecoverable => true,
                _ => false,
            },
            _ => false,
        }
    }
}

/// Read access to the row store. Clones share the same database.
#[derive(Clone)]
pub(crate) struct RowStore {
    path: PathBuf,
    db: Database,
    /// The shared tree.
    latest: Keyspace,
    /// Locked before the memtable.
    index_trees: Arc<RwLock<IndexTrees>>,
    history: Keyspace,
    txns: Keyspace,
    meta: Keyspace,
    memtable: Memtable,
    purged: Arc<PurgeState>,
    budget: Arc<DiskBudget>,
    /// Whether fjall has its thread for compactions. See [`ingestion`].
    has_worker: bool,
    has_postponed_compaction: Arc<AtomicBool>,
}

/// A batch of decided transactions for a subscriber that is behind, read from disk or memory in an order in
/// which they can be applied, and the subscriber's position after that batch.
pub(crate) type Backlog = (Vec<ChangeFeedItem>, VersionVector);

impl RowStore {
    /// Opens the row store in `path`, creating it if necessary.
    pub(crate) fn open(path: &Path) -> Result<(RowStore, RowWriter), RowStoreError> {
        let budget = Arc::new(DiskBudget::new(path));
        // A disk that is mostly free has room for any compaction.
        let is_roomy = disk::space(path).map_or(true, |space| space.free > space.total / 2 + space.reserve());
        let mut store = RowStore::open_with_memtable(path, None, budget.clone(), is_roomy)?;
        if !is_roomy && store.all_compactions_fit() {
            drop(store);
            store = RowStore::open_with_memtable(path, None, budget, true)?;
        }
        Ok((store.clone(), RowWriter::new(store)?))
    }
    /// Opens the files, which deletes those that were never finished. An existing memtable is kept.
    fn open_with_memtable(
        path: &Path,
        memory: Option<Memtable>,
        budget: Arc<DiskBudget>,
        has_worker: bool,
    ) -> Result<RowStore, RowStoreError> {
        journal::trim_through_last_clear(path).map_err(|error| store_error("open", path)(error.into()))?;
        let purged = Arc::new(PurgeState::default());
        let (filtered, filter_budget) = (purged.clone(), budget.clone());
        let db = Database::builder(path)
            .with_compaction_filter_factories(Arc::new(move |name| {
                compaction_filter::for_keyspace(name, &filtered, &filter_budget)
            }))
            .cache_size(CACHE_BYTES)
            .worker_threads_unchecked(usize::from(has_worker))
            // Do not compress the journal: it is short-lived, and every storage node would repeat the same
            // work.
            .journal_compression(fjall::CompressionType::None)
            .max_journaling_size(JOURNAL_BYTES_MAX)
            .open()
            .map_err(store_error("open", path))?;
        let keyspace = |name: &str, memtable: u64, (table, merged): (u64, u8)| {
            db.keyspace(name, || keyspace_options(memtable, table, merged)).map_err(store_error("open", path))
        };
        let store = RowStore {
            path: path.to_owned(),
            latest: keyspace("latest", MEMTABLE_BYTES, ROW_TABLES)?,
            index_trees: Arc::default(),
            history: keyspace("history", SMALL_MEMTABLE_BYTES, ROW_TABLES)?,
            // Keep transaction records in small files, because old records are removed by deleting whole
            // files. See `RowWriter::delete_dropped_files`.
            txns: keyspace("txns", MEMTABLE_BYTES, RECORD_TABLES)?,
            meta: keyspace("meta", SMALL_MEMTABLE_BYTES, ROW_TABLES)?,
            memtable: memory.clone().unwrap_or_default(),
            purged,
            budget,
            has_worker,
            has_postponed_compaction: Arc::default(),
            db,
        };
        store.sync_keyspace_names()?;
        let format = store.check_format()?;
        if memory.is_none() {
            let complete_from = store.read_meta(META_COMPLETE_FROM, "vector of complete versions")?;
            let retained_from = store.read_meta(META_RETAINED_FROM, "retention")?;
            store.memtable.reset(store.durable_version_vector()?, complete_from, retained_from);
            store.memtable.quarantine().reset(store.read_meta(META_QUARANTINE, "quarantine list")?);
        }
        store.load_index_trees()?;
        store.load_purge_state(format)?;
        Ok(store)
    }
    /// Fails if the row store's format version is newer than this build supports. Otherwise records the
    /// format version and returns it.
    fn check_format(&self) -> Result<u32, RowStoreError> {
        // A row store from before format versions has no entry, which reads as 0.
        let found: u32 = self.read_meta(META_FORMAT, "format")?;
        format_versions::check_format_supported(&self.path, u64::from(found), ROWS_FORMAT)?;
        let format = found.max(UNPURGED_ROWS_FORMAT);
        if found != format {
            self.meta.insert(META_FORMAT, &encode(&format)[..]).map_err(self.store_error("change"))?;
        }
        format_versions::write_rows_format(&self.path, format)?;
        Ok(format)
    }
    #[cfg(test)]
    pub(crate) fn set_format(&self, format: Option<u32>) -> Result<(), RowStoreError> {
        match format {
            Some(format) => {
                self.meta.insert(META_FORMAT, &encode(&format)[..]).map_err(self.store_error("change"))
            }
            None => self.meta.remove(META_FORMAT).map_err(self.store_error("change")),
        }
    }
    /// Returns the newest version of a key, which may be a tombstone. To avoid a lookup, it may return
    /// `None` if the snapshot `known` already sees that version.
    pub(crate) fn latest(
        &self,
        key: &Key,
        known: &VersionVector,
    ) -> Result<Option<KeyVersion>, RowStoreError> {
        match self.memtable.latest(key, known) {
            MemtableLookup::Hit(ver) => return Ok(Some(ver)),
            MemtableLookup::CoveredBySnapshot => return Ok(None),
            MemtableLookup::Miss if !storable::is_key_storable(key) => return Ok(None),
            MemtableLookup::Miss => {}
        }
        let value = self.with_tree_of(key, |tree| tree.get(key)).map_err(self.store_error("read"))?;
        // Decode only the version at the start, not the value after it.
        value
            .map(|value| decode("row version", &value[..value.len().min(VALUE_HEADER_BYTES_MAX)]))
            .transpose()
    }
    pub(crate) fn budget(&self) -> Arc<DiskBudget> {
        self.budget.clone()
    }
    /// Returns the list of committed writes that could not be stored.
    pub(crate) fn quarantine(&self) -> Quarantine {
        self.memtable.quarantine()
    }
    /// Returns the transactions committed after `known`, if all of them are in the memtable with their
    /// writes.
    pub(crate) fn committed_since(&self, known: &VersionVector) -> Option<Vec<SharedTxn>> {
        self.memtable.committed_since(known)
    }
    /// Returns the records of the transactions committed after `known`, whether or not they were flushed.
    /// Returns `None` if some have been dropped, or if the search would read more than about `bytes_max`.
    pub(crate) fn records_since(
        &self,
        known: &VersionVector,
        bytes_max: usize,
    ) -> Result<Option<Vec<SharedTxn>>, RowStoreError> {
        let in_memory = self.committed_since(known);
        if in_memory.is_some() || self.memtable.is_copying() {
            return Ok(in_memory);
        }
        let applied = self.memtable.applied();
        let backlog = self.read_backlog(known, bytes_max)?.filter(|(_, reached)| reached.covers(&applied));
        let record = |item| match item {
            ChangeFeedItem::Commit(txn) => Some(txn),
            ChangeFeedItem::Advance { .. } => None,
        };
        Ok(backlog.map(|(items, _)| items.into_iter().filter_map(record).collect()))
    }
    /// Returns the record of a committed transaction, if it is still retained.
    pub(crate) fn txn_record(&self, txn: TxnId) -> Result<Option<SharedTxn>, RowStoreError> {
        if let Some(record) = self.memtable.txn(txn) {
            return Ok(Some(record));
        }
        if self.purged.records.read().sees(txn) {
            return Ok(None);
        }
        self.get(&self.txns, keys::txn_key(txn), "transaction")
    }
    /// Reads about `bytes_max` of the decided transactions after `from`. Returns `None` if their records have
    /// been dropped.
    pub(crate) fn read_backlog(
        &self,
        from: &VersionVector,
        bytes_max: usize,
    ) -> Result<Option<Backlog>, RowStoreError> {
        // Read the memtable before taking the LSM tree snapshot, so that transaction records flushed in
        // between are in that snapshot.
        let end = self.memtable.applied();
        let from_memtable =
            |(writer_slot, to)| (writer_slot, to, self.memtable.txns(writer_slot, from.get(writer_slot), to));
        let newest: Vec<_> =
            end.iter().filter(|(writer_slot, to)| from.get(*writer_slot) < *to).map(from_memtable).collect();
        let snapshot = self.db.snapshot();
        // Read the position of the oldest retained transaction record after taking the snapshot, so that it
        // accounts for any record that was dropped before the snapshot.
        let retained = self.memtable.retained_from();
        let kept =
            |(writer_slot, kept_from): &(WriterSlot, StreamPosition)| from.get(*writer_slot) >= *kept_from;
        if !retained.iter().all(kept) {
            return Ok(None);
        }
        let mut streams = Vec::new();
        for (writer_slot, to, newest) in newest {
            let range =
                keys::txn_key_after(writer_slot, from.get(writer_slot))..keys::txn_key_after(writer_slot, to);
            let (stored, newest) = (snapshot.range(&self.txns, range), newest.into_iter().peekable());
            streams.push(WriterSlotBacklog { writer_slot, to, stored, newest, next: None });
        }
        let mut backlog = MergedFeedBacklog { at: from.clone(), items: Vec::new(), bytes: 0 };
        for stream in &mut streams {
            stream.load_next_record(self, &mut backlog.at)?;
        }
        while backlog.bytes < bytes_max {
            let before = backlog.items.len();
            for stream in &mut streams {
                while backlog.bytes < bytes_max && stream.emit_if_ready(self, &mut backlog)? {}
            }
            if backlog.items.len() == before {
                break;
            }
        }
        let reached = |(writer_slot, _): (WriterSlot, StreamPosition)| ChangeFeedItem::Advance {
            writer_slot,
            to: backlog.at.get(writer_slot),
        };
        let mut items = backlog.items;
        items.extend(
            end.iter()
                .filter(|(writer_slot, _)| from.get(*writer_slot) < backlog.at.get(*writer_slot))
                .map(reached),
        );
        Ok(Some((items, backlog.at)))
    }
    /// Returns every SSTable file with the checksum recorded when it was written.
    pub(crate) fn sstable_files(&self) -> Vec<(PathBuf, u128)> {
        use fjall::AbstractTree;
        let mut tables = Vec::new();
        for keyspace in self.keyspaces() {
            let version = keyspace.tree.current_version();
            tables.extend(version.iter_tables().map(|table| {
                let path: &PathBuf = &table.path;
                (path.clone(), table.checksum().into_u128())
            }));
        }
        tables
    }
    /// Returns the keyspaces that are in use.
    fn keyspaces(&self) -> Vec<Keyspace> {
        let rows = self.row_trees().into_iter().map(|(_, keyspace)| keyspace);
        rows.chain([&self.history, &self.txns, &self.meta].map(Keyspace::clone)).collect()
    }
    fn store_error(&self, action: &'static str) -> impl Fn(fjall::Error) -> RowStoreError {
        store_error(action, &self.path)
    }

    fn get<T: Wire>(
        &self,
        keyspace: &Keyspace,
        key: impl AsRef<[u8]>,
        what: &'static str,
    ) -> Result<Option<T>, RowStoreError> {
        let value = keyspace.get(key).map_err(self.store_error("read"))?;
        value.map(|value| decode(what, &value)).transpose()
    }

    /// Reads a value from the `meta` keyspace, or its default if it is absent.
    fn read_meta<T: Wire + Default>(&self, name: &str, what: &'static str) -> Result<T, RowStoreError> {
        Ok(self.get(&self.meta, name, what)?.unwrap_or_default())
    }

    /// Returns the version vector of the transactions that have been applied and flushed to disk.
    fn durable_version_vector(&self) -> Result<VersionVector, RowStoreError> {
        self.read_meta(META_APPLIED, "applied vector")
    }

    /// Makes the directories of new keyspaces durable, which fjall does not do.
    fn sync_keyspace_names(&self) -> Result<(), RowStoreError> {
        disk::sync_dir(&self.path.join("keyspaces")).map_err(|error| self.store_error("sync")(error.into()))
    }

    fn sync(&self) -> Result<(), RowStoreError> {
        self.db.persist(PersistMode::SyncData).map_err(self.store_error("sync"))
    }
}

struct MergedFeedBacklog {
    at: VersionVector,
    items: Vec<ChangeFeedItem>,
    bytes: usize,
}

/// The committed transactions of one writer slot that a subscriber has not received yet.
struct WriterSlotBacklog {
    writer_slot: WriterSlot,
    to: StreamPosition,
    stored: fjall::Iter,
    /// The transaction records taken from the memtable. Some may have been flushed to disk since.
    newest: std::iter::Peekable<std::vec::IntoIter<SharedTxn>>,
    next: Option<(SharedTxn, usize)>,
}

impl WriterSlotBacklog {
    /// Loads the writer slot's next transaction record, and advances the subscriber's position `at` over the
    /// aborted transactions before that record.
    fn load_next_record(&mut self, store: &RowStore, at: &mut VersionVector) -> Result<(), RowStoreError> {
        self.next = None;
        let stored = match self.stored.next() {
            Some(guard) => {
                let value = guard.value().map_err(store.store_error("read"))?;
                let txn: SharedTxn = decode("transaction", &value)?;
                while self.newest.next_if(|newest| newest.id <= txn.id).is_some() {}
                Some((txn, value.len()))
            }
            None => self.newest.next().map(|txn| {
                let bytes = estimated_encoded_size(&txn.writes, &txn.checks);
                (txn, bytes)
            }),
        };
        if let Some((txn, bytes)) = stored {
            let mut before = txn.id.position();
            before.seq.0 -= 1;
            at.advance(self.writer_slot, before);
            self.next = Some((txn, bytes));
        } else {
            at.advance(self.writer_slot, self.to);
        }
        Ok(())
    }
    /// Moves the next transaction to `merge` if all transactions that it depends on are already there.
    /// Returns whether it was moved.
    fn emit_if_ready(
        &mut self,
        store: &RowStore,
        merge: &mut MergedFeedBacklog,
    ) -> Result<bool, RowStoreError> {
        let ready = self.next.as_ref().is_some_and(|(txn, _)| merge.at.covers(&txn.deps));
        let Some((txn, bytes)) = self.next.take_if(|_| ready) else { return Ok(false) };
        merge.at.advance(self.writer_slot, txn.id.position());
        merge.items.push(ChangeFeedItem::Commit(txn));
        merge.bytes += bytes;
        self.load_next_record(store, &mut merge.at)?;
        Ok(true)
    }
}

/// Returns a `map_err` adapter that records the failed action and the row store's path.
fn store_error(action: &'static str, path: &Path) -> impl Fn(fjall::Error) -> RowStoreError {
    move |source| RowStoreError::Store { action, path: path.to_owned(), source: Box::new(source) }
}

fn decode<T: Wire>(what: &'static str, value: &[u8]) -> Result<T, RowStoreError> {
    decode_shared(what, Bytes::copy_from_slice(value))
}

fn decode_shared<T: Wire>(what: &'static str, value: Bytes) -> Result<T, RowStoreError> {
    T::get(&mut WireReader::new(value)).map_err(|source| RowStoreError::Decode { what, source })
}

/// Returns the options for creating a keyspace. An existing keyspace keeps its original options.
fn keyspace_options(memtable: u64, table: u64, merged: u8) -> KeyspaceCreateOptions {
    let strategy = Leveled::default().with_table_target_size(table).with_l0_threshold(merged);
    let bloom_filter = FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(10.0));
    // The last level has no Bloom filter: point lookups are for rows that exist, and most rows are in that
    // level.
    let filters = [vec![bloom_filter; LEVELS - 1], vec![FilterPolicyEntry::None]].concat();
    // Partition filters and indexes. Otherwise those of a large SSTable would not fit into the cache and
    // would be reread for every row.
    let partitioning = PartitioningPolicy::new([false, true]);
    KeyspaceCreateOptions::default()
        .filter_block_partitioning_policy(partitioning.clone())
        .index_block_partitioning_policy(partitioning)
        .max_memtable_size(memtable)
        .compaction_strategy(Arc::new(strategy))
        .filter_policy(FilterPolicy::new(filters))
}

fn encode(value: &impl Wire) -> BytesMut {
    // The initial buffer capacity is enough for most encoded rows.
    let mut out = BytesMut::with_capacity(256);
    value.put(&mut WireWriter::new(&mut out));
    out
}

pub(crate) fn row_bytes(row: &RowVersions) -> usize {
    row.key.len() + row.versions.iter().map(version_bytes).sum::<usize>()
}

/// The approximate size of a row version without its value.
const VERSION_BYTES: usize = 16;

fn version_bytes(version: &RowVersion) -> usize {
    VERSION_BYTES + version.value.as_ref().map_or(0, Bytes::len)
}

/// Overwrites or deletes rows of a stopped storage node, bypassing the protocol. For tests of corruption
/// detection.
#[doc(hidden)]
pub fn corrupt_rows(path: &Path, rows: Vec<(Key, Option<RowVersion>)>) -> Result<(), RowStoreError> {
    let (_store, mut writer) = RowStore::open(path)?;
    for (key, right) in rows {
        let found = writer.read_latest(&key)?;
        writer.repair(&[RowRepair { key, found, expected: right }])?;
    }
    Ok(())
}

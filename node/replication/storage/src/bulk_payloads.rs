//! Storage for bulk payloads: the write sets of large transactions, each in its own file outside the accept
//! log.
//!
//! A payload arrives in fragments from the writer or a peer. A dedicated thread writes them, so that votes
//! never wait behind them. A payload counts as present once all of it is durable. The accept log and the row
//! store's transaction records only refer to it.
//!
//! ```text
//! records/INCARNATION-NUMBER.part   being received
//! records/INCARNATION-NUMBER.rec    complete: the payload, then its crc32c as a little-endian u32
//! records/….gone                    waiting to be deleted
//! ```
//!
//! Deleting a gibibyte takes about a second, so the same thread deletes files too. It does so incrementally,
//! because many disks discard every freed block and stall other writers while they do.
//!
//! A payload is kept until its transaction is durable in the row store. After that, the newest
//! [`RETAINED_BYTES`] are kept until all peers have them. A payload that no transaction refers to is deleted
//! at its writer's request or after [`IDLE_TIMEOUT`].

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use node_core::coordinator::FRAGMENT_BYTES;
use node_core::ids::{BulkPayloadId, Incarnation, TxnId, VersionVector};
use node_core::txn::{SharedTxn, Txn, Write};
use node_core::wire::{ChangeFeedItem, DecodeError, Wire, WireReader};
use node_locks::{Condvar, Mutex};

pub(crate) use self::file_writer::PayloadFileWriter;
use self::key_set::PayloadKeySet;
use crate::disk;
use crate::disk_budget::DiskBudget;

mod claims;
mod file_writer;
mod key_set;

/// Maximum total size of the already applied large transactions whose data files are kept for lagging peers.
pub(crate) const RETAINED_BYTES: u64 = 256 << 20;
/// How long the data file of a large transaction is kept if no proposal refers to it.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The data file of a large transaction is synced after this many bytes, which limits how long other writes
/// to the same disk can be delayed.
const SYNC_BYTES: u64 = 4 << 20;
const CHECKSUM_BYTES: u64 = 4;
/// A file is deleted in steps of this size. After each step, deletion pauses for [`DELETE_PAUSE_FACTOR`]
/// times the step's duration.
const DELETE_STEP_BYTES: u64 = 32 << 20;
const DELETE_PAUSE_FACTOR: u32 = 19;
/// How many bytes of a large transaction's data are read at a time, unless a single row change is larger.
const READ_BATCH_BYTES: usize = 4 << 20;
/// A batch reserves room for writes of this encoded size, because growing the list would copy megabytes.
const TYPICAL_WRITE_BYTES_MIN: u64 = 32;
/// Approximate memory used per changed row until its transaction is decided.
const BYTES_PER_INTENT: usize = 256;

#[derive(Debug, thiserror::Error)]
pub enum BulkPayloadError {
    #[error("failed to {action} the large-transaction data file {path:?}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("the large-transaction data file {path:?} is damaged")]
    Damaged { path: PathBuf },
    /// The large transaction's data has a valid checksum but is malformed.
    #[error("cannot decode the large-transaction data file {record}")]
    Decode { record: BulkPayloadId, source: DecodeError },
    /// Tracking the rows changed by transactions that are still committing would exceed the memory limit.
    #[error(
        "committing transactions change too many rows: this transaction changes {rows}, others change {others}, and the storage node has memory for {max}"
    )]
    TooManyRows {
        /// Rows changed by the rejected transaction.
        rows: u64,
        /// Rows changed by other undecided transactions.
        others: u64,
        max: u64,
    },
    #[error("the large-transaction data file {record} is missing")]
    Missing { record: BulkPayloadId },
    #[error(
        "its disk is full: a transaction needs {} MiB, and {} MiB are available; use smaller transactions, free some space, drop or truncate a table, or enlarge the disk",
        .needed_bytes.div_ceil(1 << 20),
        .available_bytes >> 20
    )]
    NoRoom { needed_bytes: u64, available_bytes: u64 },
}

impl BulkPayloadError {
    /// Returns whether the disk is full, in which case a retry may succeed.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, BulkPayloadError::Io { source, .. } if disk::is_disk_full(source))
    }
}

enum BulkPayloadState {
    /// The large transaction has not committed, and its writer may not have requested the commit yet.
    Uncommitted,
    /// The transaction is committed but not yet durable in the row store.
    Committed(TxnId),
    /// The transaction is durable in the row store, and its data file is kept only for lagging peers.
    Retained(TxnId),
}

struct BulkPayloadEntry {
    total: u64,
    /// Number of rows that the transaction changes. Counted only in multi-master mode, where storage nodes
    /// check keys for conflicts.
    rows: u64,
    /// Number of bytes written so far.
    written_bytes: u64,
    checksum: u32,
    /// Number of bytes known to be durable.
    synced: u64,
    /// Whether all of the transaction's data is durable.
    complete: bool,
    state: BulkPayloadState,
    touched: Instant,
    file: Option<Arc<File>>,
    /// The keys parsed so far from the arriving data, kept until the transaction is proposed for commit. If
    /// they are unavailable then, the keys are read from the file instead, which also reports any error.
    key_set: Option<PayloadKeySet>,
    /// Whether the data is malformed or holds rows that the row store cannot store. Always false for data
    /// received before this process started, which has not been checked.
    invalid: bool,
    /// The estimated size of the transaction's rows in the row store. Zero until space has been claimed.
    stored_bytes: u64,
}

pub(crate) struct PayloadFragment {
    pub(crate) record: BulkPayloadId,
    pub(crate) total: u64,
    pub(crate) from: u64,
    pub(crate) bytes: Bytes,
    /// Whether the transaction has committed, and this node is fetching it from a peer.
    pub(crate) is_missed: bool,
}

/// Called after a fragment has been written, with the number of payload bytes stored so far.
pub(crate) type FragmentWrittenCallback = Box<dyn FnOnce(Result<u64, BulkPayloadError>) + Send>;

#[derive(Default)]
struct FragmentWriteQueue {
    fragments: VecDeque<(PayloadFragment, FragmentWrittenCallback)>,
    /// Files to be removed.
    to_delete: Vec<PathBuf>,
    stopped: bool,
}

pub(crate) struct BulkPayloadStore {
    dir: PathBuf,
    /// Maximum number of rows that undecided transactions may change in total. Set only in multi-master mode,
    /// where storage nodes check keys for conflicts. The keys of a large transaction are then parsed while
    /// its data arrives, so that the vote does not wait for parsing.
    rows_max: Option<u64>,
    entries: Mutex<HashMap<BulkPayloadId, BulkPayloadEntry>>,
    /// The large transactions whose data files are kept for lagging peers, oldest first.
    retained: Mutex<VecDeque<BulkPayloadId>>,
    queue: Mutex<FragmentWriteQueue>,
    arrived: Condvar,
    budget: Arc<DiskBudget>,
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> BulkPayloadError {
    let path = path.to_owned();
    move |source| BulkPayloadError::Io { action, path, source }
}

impl BulkPayloadStore {
    /// Opens the directory that holds the data of large transactions, creating it if necessary. Incomplete
    /// files are deleted, and their data will be sent again. `key_memory_max` limits the memory for parsed
    /// keys, and is set only in multi-master mode, where keys are checked for conflicts.
    pub(crate) fn open(
        dir: &Path,
        key_memory_max: Option<usize>,
        budget: Arc<DiskBudget>,
    ) -> Result<BulkPayloadStore, BulkPayloadError> {
        std::fs::create_dir_all(dir).map_err(io_error("create the directory for", dir))?;
        let (mut entries, mut to_delete) = (HashMap::new(), Vec::new());
        for entry in std::fs::read_dir(dir).map_err(io_error("find", dir))? {
            let path = entry.map_err(io_error("find", dir))?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            match name.strip_suffix(".rec").and_then(parse_payload_id) {
                Some(record) => {
                    let bytes = std::fs::metadata(&path).map_err(io_error("stat", &path))?.len();
                    entries.insert(record, BulkPayloadEntry::complete(bytes.saturating_sub(CHECKSUM_BYTES)));
                }
                None if name.ends_with(".part") => {
                    to_delete.push(mark_for_deletion(&path).map_err(io_error("rename", &path))?);
                }
                None if name.ends_with(".gone") => to_delete.push(path),
                None => {}
            }
        }
        let (entries, retained) = (Mutex::new(entries), Mutex::default());
        let queue = Mutex::new(FragmentWriteQueue { to_delete, ..FragmentWriteQueue::default() });
        let (dir, arrived) = (dir.to_owned(), Condvar::new());
        let rows_max = key_memory_max.map(|bytes| (bytes / BYTES_PER_INTENT) as u64);
        Ok(BulkPayloadStore { dir, rows_max, entries, retained, queue, arrived, budget })
    }

    // ---- receiving ----

    /// Queues a fragment of a large transaction's data. The writing thread calls `callback` after it has
    /// written the fragment.
    pub(crate) fn push(&self, fragment: PayloadFragment, callback: FragmentWrittenCallback) {
        self.queue.lock().fragments.push_back((fragment, callback));
        self.arrived.notify_one();
    }
    /// Writes queued fragments and deletes unneeded files until [`BulkPayloadStore::stop`] is called.
    pub(crate) fn run(&self) {
        let mut queue = self.queue.lock();
        let mut resume_deleting_at = Instant::now();
        while !queue.stopped {
            if resume_deleting_at <= Instant::now()
                && let Some(path) = queue.to_delete.pop()
            {
                drop(queue);
                let began = Instant::now();
                let removed = delete_incrementally(&path);
                resume_deleting_at = Instant::now() + DELETE_PAUSE_FACTOR * began.elapsed();
                queue = self.queue.lock();
                match removed {
                    Ok(true) => {}
                    Ok(false) => queue.to_delete.push(path),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => log_delete_failure(&path, &error),
                }
            } else if let Some((fragment, callback)) = queue.fragments.pop_front() {
                drop(queue);
                callback(self.write_fragment(&fragment));
                queue = self.queue.lock();
            } else if queue.to_delete.is_empty() {
                queue = self.arrived.wait(queue);
            } else {
                queue = self.arrived.wait_until(queue, resume_deleting_at).0;
            }
        }
    }
    pub(crate) fn stop(&self) {
        self.queue.lock().stopped = true;
        self.arrived.notify_one();
    }
    /// Writes a fragment of a large transaction's data if it directly follows the bytes already stored.
    /// Returns the number of bytes now stored.
    fn write_fragment(&self, fragment: &PayloadFragment) -> Result<u64, BulkPayloadError> {
        let PayloadFragment { record, total, from, bytes, .. } = fragment;
        let part = self.path(*record, "part");
        let (file, mut key_set, (upto, checksum, synced)) = {
            let mut entries = self.entries.lock();
            let rows = match entries.get(record) {
                Some(entry) if entry.written_bytes > 0 => entry.rows,
                Some(_) | None => self.check_row_limit(fragment, &entries)?,
            };
            let entry = entries.entry(*record).or_insert_with(|| BulkPayloadEntry::empty(*total));
            entry.rows = rows;
            entry.touched = Instant::now();
            let end = from.saturating_add(bytes.len() as u64);
            if entry.complete
                || *from > entry.written_bytes
                || end <= entry.written_bytes
                || end > entry.total
            {
                return Ok(entry.written_bytes);
            }
            (entry.file.clone(), entry.key_set.take(), (entry.written_bytes, entry.checksum, entry.synced))
        };
        if upto == 0 {
            key_set = Some(if self.rows_max.is_some() {
                PayloadKeySet::default()
            } else {
                PayloadKeySet::validate_only()
            });
        }
        let bytes = bytes.slice((upto - from) as usize..);
        let key_set = key_set.and_then(|mut key_set| key_set.push(&bytes).is_ok().then_some(key_set));
        let fits =
            key_set.as_ref().is_some_and(|key_set| key_set.is_storable(upto + bytes.len() as u64 == *total));
        let unparsed_bytes = total - upto - bytes.len() as u64;
        let stored_bytes =
            key_set.as_ref().map_or(*total, |key_set| key_set.estimate_stored_bytes(unparsed_bytes));
        let written = self
            .claim_space(fragment, stored_bytes)
            .and_then(|()| self.append(&part, file, bytes, (upto, checksum, synced), *total));
        let complete = matches!(written, Ok((_, upto, ..)) if upto == *total);
        let mut entries = self.entries.lock();
        let Some(entry) = entries.get_mut(record) else {
            // The payload was discarded while this fragment was being written. That also renames its file, so a
            // failure here is no fault of the disk.
            drop(std::fs::remove_file(self.path(*record, if complete { "rec" } else { "part" })));
            return Ok(0);
        };
        match written {
            Ok((file, upto, checksum, synced)) => {
                entry.file = (!complete).then_some(file);
                entry.key_set = key_set.filter(|key_set| !(complete && key_set.is_validate_only()));
                entry.invalid |= !fits;
                (entry.written_bytes, entry.checksum, entry.synced, entry.complete) =
                    (upto, checksum, synced, complete);
                self.publish_claims(&entries);
                Ok(upto)
            }
            Err(error) => {
                // The transfer restarts from the beginning, so delete the partial file.
                entries.remove(record);
                drop(std::fs::remove_file(&part));
                self.publish_claims(&entries);
                Err(error)
            }
        }
    }
    /// Reads a large transaction's row count from the first fragment of its data. Fails if all undecided
    /// transactions together would then change more rows than the limit.
    fn check_row_limit(
        &self,
        fragment: &PayloadFragment,
        entries: &HashMap<BulkPayloadId, BulkPayloadEntry>,
    ) -> Result<u64, BulkPayloadError> {
        let Some(max) = self.rows_max.filter(|_| fragment.from == 0 && !fragment.bytes.is_empty()) else {
            return Ok(0);
        };
        let decode = |source| BulkPayloadError::Decode { record: fragment.record, source };
        let rows = WireReader::new(fragment.bytes.clone()).read_uint().map_err(decode)?;
        let undecided = entries.values().filter(|entry| matches!(entry.state, BulkPayloadState::Uncommitted));
        let others = undecided.map(|entry| entry.rows).fold(0, u64::saturating_add);
        if rows.saturating_add(others) > max {
            return Err(BulkPayloadError::TooManyRows { rows, others, max });
        }
        Ok(rows)
    }
    fn append(
        &self,
        part: &Path,
        file: Option<Arc<File>>,
        bytes: Bytes,
        (mut upto, mut checksum, mut synced): (u64, u32, u64),
        total: u64,
    ) -> Result<(Arc<File>, u64, u32, u64), BulkPayloadError> {
        let file = match file {
            Some(file) => file,
            None => {
                let mut options = OpenOptions::new();
                options.write(true).create(true).truncate(true);
                Arc::new(options.open(part).map_err(io_error("begin", part))?)
            }
        };
        file.write_all_at(&bytes, upto).map_err(io_error("write", part))?;
        upto += bytes.len() as u64;
        checksum = crc32c::crc32c_append(checksum, &bytes);
        if upto == total {
            file.write_all_at(&checksum.to_le_bytes(), upto).map_err(io_error("write", part))?;
            node_os::file::sync_all(&file).map_err(io_error("sync", part))?;
            std::fs::rename(part, part.with_extension("rec")).map_err(io_error("complete", part))?;
            crate::disk::sync_dir(&self.dir).map_err(io_error("complete", part))?;
        } else if upto - synced >= SYNC_BYTES {
            node_os::file::sync_data(&file).map_err(io_error("sync", part))?;
            synced = upto;
        }
        Ok((file, upto, checksum, synced))
    }

    // ---- reading ----

    /// Returns how many bytes of a large transaction's data are stored. This reaches the total size only once
    /// all of them are durable.
    pub(crate) fn stored_bytes(&self, record: BulkPayloadId) -> u64 {
        self.entries.lock().get(&record).map_or(0, |entry| entry.written_bytes)
    }
    /// Returns false if a large transaction's data is known to be malformed or to hold rows that cannot be
    /// stored.
    pub(crate) fn is_storable(&self, record: BulkPayloadId) -> bool {
        self.entries.lock().get(&record).is_none_or(|entry| !entry.invalid)
    }
    /// Marks a large transaction's data as malformed.
    pub(crate) fn mark_invalid(&self, record: BulkPayloadId) {
        if let Some(entry) = self.entries.lock().get_mut(&record) {
            entry.invalid = true;
        }
    }
    /// Returns false if the transaction is large and its separately sent data is not completely stored on
    /// this node.
    pub(crate) fn has_payload_for(&self, txn: &SharedTxn) -> bool {
        txn.bulk.as_ref().is_none_or(|bulk| self.stored_bytes(bulk.record) >= bulk.bytes)
    }
    /// Verifies the checksum of a large transaction's data file and returns a reader for its row changes.
    pub(crate) fn read_writes(&self, record: BulkPayloadId) -> Result<PayloadReader, BulkPayloadError> {
        let end = match self.entries.lock().get(&record) {
            Some(entry) if entry.complete => entry.total,
            Some(_) | None => return Err(BulkPayloadError::Missing { record }),
        };
        let changes = self.open_reader(record, end)?;
        changes.verify_checksum()?;
        Ok(changes)
    }
    fn open_reader(&self, record: BulkPayloadId, end: u64) -> Result<PayloadReader, BulkPayloadError> {
        let path = self.path(record, "rec");
        let file = File::open(&path).map_err(io_error("open", &path))?;
        let mut changes =
            PayloadReader { record, path, file, offset: 0, end, buffer: Bytes::new(), remaining_writes: 0 };
        changes.read_header()?;
        Ok(changes)
    }
    /// Returns a copy of a large transaction with the keys of its writes and read checks loaded, but not the
    /// values. Other transactions are returned unchanged.
    pub(crate) fn load_transaction_keys(&self, txn: &SharedTxn) -> Result<SharedTxn, BulkPayloadError> {
        let Some(bulk) = txn.bulk.as_ref().filter(|_| txn.writes.is_empty()) else { return Ok(txn.clone()) };
        let cached = match self.entries.lock().get_mut(&bulk.record) {
            Some(entry) if entry.complete => entry.key_set.take(),
            Some(_) | None => return Err(BulkPayloadError::Missing { record: bulk.record }),
        };
        let (writes, checks) = match cached {
            Some(key_set) => key_set.finish(),
            None => self.read_key_set(bulk.record)?.finish(),
        }
        .map_err(|source| BulkPayloadError::Decode { record: bulk.record, source })?;
        let (id, deps, bulk) = (txn.id, txn.deps.clone(), txn.bulk.clone());
        Ok(Arc::new(Txn { id, deps, writes, checks, bulk }))
    }
    /// Parses a large transaction's keys from its data file. This is needed for data that arrived before this
    /// process started.
    fn read_key_set(&self, record: BulkPayloadId) -> Result<PayloadKeySet, BulkPayloadError> {
        // Verify the checksum first, so that damage is not reported as a decoding error.
        self.read_writes(record)?;
        let (mut key_set, mut at) = (PayloadKeySet::default(), 0);
        while let Some((_, bytes)) = self.read_fragment(record, at)?
            && !bytes.is_empty()
        {
            key_set.push(&bytes).map_err(|source| BulkPayloadError::Decode { record, source })?;
            at += bytes.len() as u64;
        }
        Ok(key_set)
    }
    /// Returns the total size of a large transaction's data and the fragment at offset `from`, or `None` if
    /// this node does not have all of the data.
    pub(crate) fn read_fragment(
        &self,
        record: BulkPayloadId,
        from: u64,
    ) -> Result<Option<(u64, Bytes)>, BulkPayloadError> {
        let total = match self.entries.lock().get_mut(&record) {
            Some(entry) if entry.complete => {
                entry.touched = Instant::now();
                entry.total
            }
            Some(_) | None => return Ok(None),
        };
        let path = self.path(record, "rec");
        let file = File::open(&path).map_err(io_error("open", &path))?;
        let mut bytes = vec![0; total.saturating_sub(from).min(FRAGMENT_BYTES as u64) as usize];
        file.read_exact_at(&mut bytes, from).map_err(io_error("read", &path))?;
        Ok(Some((total, bytes.into())))
    }

    // ---- retention ----

    /// Records that the large transactions among these items have committed and are queued for the row store.
    pub(crate) fn mark_all_committed(&self, items: &[ChangeFeedItem]) {
        for item in items {
            if let ChangeFeedItem::Commit(txn) = item
                && let Some(bulk) = &txn.bulk
            {
                self.mark_committed(bulk.record, txn.id);
            }
        }
    }
    fn mark_committed(&self, record: BulkPayloadId, txn: TxnId) {
        let mut entries = self.entries.lock();
        if let Some(entry) = entries.get_mut(&record) {
            entry.state = BulkPayloadState::Committed(txn);
            // A payload from before the restart has not been parsed.
            entry.stored_bytes = entry.stored_bytes.max(entry.total);
            self.publish_claims(&entries);
        }
    }
    /// Records that the row store is durable up to `applied`. The data files of the large transactions up to
    /// there are now kept only for peers, and the oldest are deleted if they exceed [`RETAINED_BYTES`].
    pub(crate) fn mark_durable(&self, applied: &VersionVector) {
        let mut entries = self.entries.lock();
        if entries.is_empty() {
            return;
        }
        let mut retained = self.retained.lock();
        for (record, entry) in entries.iter_mut() {
            if let BulkPayloadState::Committed(txn) = entry.state
                && applied.sees(txn)
            {
                entry.state = BulkPayloadState::Retained(txn);
                retained.push_back(*record);
            }
        }
        self.publish_claims(&entries);
        let bytes = |record: &BulkPayloadId| entries.get(record).map_or(0, |entry| entry.total);
        let mut all: u64 = retained.iter().map(bytes).sum();
        let mut to_delete = Vec::new();
        // Always keep the newest data file, however large, because a peer may be fetching it.
        while all > RETAINED_BYTES
            && retained.len() > 1
            && let Some(oldest) = retained.pop_front()
        {
            all -= bytes(&oldest);
            to_delete.push(oldest);
        }
        to_delete.into_iter().for_each(|record| self.remove(record, &mut entries));
    }
    /// Deletes the oldest data files that are kept for peers, until at most `bytes_min` bytes remain. A file
    /// is deleted only if all subscribers have received its transaction (`delivered`) and it has not been
    /// read for `idle`.
    pub(crate) fn delete_delivered_payloads(
        &self,
        delivered: &VersionVector,
        bytes_min: u64,
        idle: Duration,
    ) {
        let mut entries = self.entries.lock();
        let mut retained = self.retained.lock();
        let mut all: u64 =
            retained.iter().filter_map(|record| entries.get(record)).map(|entry| entry.total).sum();
        let is_droppable = |entry: &BulkPayloadEntry| {
            matches!(entry.state, BulkPayloadState::Retained(txn) if delivered.sees(txn))
                && entry.touched.elapsed() >= idle
        };
        while all > bytes_min
            && let Some(oldest) = retained.pop_front_if(|record| entries.get(record).is_none_or(is_droppable))
        {
            all -= entries.get(&oldest).map_or(0, |entry| entry.total);
            self.remove(oldest, &mut entries);
        }
    }
    /// Deletes the data of a large transaction that has not committed and never will.
    pub(crate) fn discard(&self, record: BulkPayloadId) {
        let mut entries = self.entries.lock();
        if entries.get(&record).is_some_and(|entry| matches!(entry.state, BulkPayloadState::Uncommitted)) {
            self.remove(record, &mut entries);
        }
    }
    /// Deletes the data files that have been unused for `idle` and either belong to an uncommitted
    /// transaction, or are kept only for peers and exceed [`RETAINED_BYTES`]. Files in `referenced`, which
    /// undecided transactions refer to, are kept.
    pub(crate) fn delete_unused_payloads(
        &self,
        referenced: impl FnOnce() -> BTreeSet<BulkPayloadId>,
        idle: Duration,
    ) {
        let mut entries = self.entries.lock();
        let unneeded = |entry: &BulkPayloadEntry| match entry.state {
            BulkPayloadState::Uncommitted => true,
            BulkPayloadState::Committed(_) => false,
            BulkPayloadState::Retained(_) => entry.total > RETAINED_BYTES,
        };
        let old = |entry: &BulkPayloadEntry| unneeded(entry) && entry.touched.elapsed() >= idle;
        let old: Vec<BulkPayloadId> =
            entries.iter().filter(|(_, entry)| old(entry)).map(|(id, _)| *id).collect();
        if old.is_empty() {
            return;
        }
        let referenced = referenced();
        old.into_iter().filter(|id| !referenced.contains(id)).for_each(|id| self.remove(id, &mut entries));
    }
    fn remove(&self, record: BulkPayloadId, entries: &mut HashMap<BulkPayloadId, BulkPayloadEntry>) {
        let Some(entry) = entries.remove(&record) else { return };
        self.publish_claims(entries);
        let path = self.path(record, if entry.complete { "rec" } else { "part" });
        match mark_for_deletion(&path) {
            Ok(path) => self.queue.lock().to_delete.push(path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => log_delete_failure(&path, &error),
        }
        self.arrived.notify_one();
    }
    /// Returns the disk space used by the data files of large transactions.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.entries.lock().values().map(|entry| entry.written_bytes).sum()
    }
    fn path(&self, record: BulkPayloadId, extension: &str) -> PathBuf {
        self.dir.join(format!("{record}.{extension}"))
    }
}

fn log_delete_failure(path: &Path, error: &io::Error) {
    tracing::warn!(%error, ?path, "failed to delete an unused data file of a large transaction; the file remains until the next start");
}

/// Reads a large transaction's row changes from its data file in batches, because they may not all fit into
/// memory.
pub(crate) struct PayloadReader {
    record: BulkPayloadId,
    path: PathBuf,
    file: File,
    /// The file offset up to which data has been read. Reading stops at `end`.
    offset: u64,
    end: u64,
    /// Bytes that have been read but not yet decoded.
    buffer: Bytes,
    /// Number of writes not yet decoded.
    remaining_writes: u64,
}

impl PayloadReader {
    /// Returns the next few megabytes of writes, or an empty list at the end.
    pub(crate) fn next_batch(&mut self) -> Result<Vec<Write>, BulkPayloadError> {
        let mut writes = Vec::new();
        let mut bytes = READ_BATCH_BYTES;
        while self.remaining_writes > 0 && writes.is_empty() {
            self.fill_buffer(bytes)?;
            let mut reader = WireReader::new(self.buffer.clone());
            let mut left = reader.remaining();
            writes.reserve(self.remaining_writes.min(left as u64 / TYPICAL_WRITE_BYTES_MIN) as usize);
            while self.remaining_writes > 0 {
                match Write::get(&mut reader) {
                    Ok(write) => writes.push(write),
                    // The encoded row change continues beyond the buffered bytes.
                    Err(DecodeError::Incomplete) if self.offset < self.end => break,
                    Err(source) => return Err(self.decode_error(source)),
                }
                self.remaining_writes -= 1;
                left = reader.remaining();
            }
            self.buffer.advance(self.buffer.len() - left);
            bytes *= 2;
        }
        Ok(writes)
    }
    fn read_header(&mut self) -> Result<(), BulkPayloadError> {
        self.fill_buffer(READ_BATCH_BYTES)?;
        let mut reader = WireReader::new(self.buffer.clone());
        self.remaining_writes = reader.read_uint().map_err(|source| self.decode_error(source))?;
        self.buffer.advance(self.buffer.len() - reader.remaining());
        Ok(())
    }
    /// Reads until the buffer holds `bytes` bytes or the payload ends.
    fn fill_buffer(&mut self, bytes: usize) -> Result<(), BulkPayloadError> {
        let missing = (bytes.saturating_sub(self.buffer.len()) as u64).min(self.end - self.offset);
        if missing == 0 {
            return Ok(());
        }
        let mut more = vec![0; self.buffer.len() + missing as usize];
        more[..self.buffer.len()].copy_from_slice(&self.buffer);
        let read = self.file.read_exact_at(&mut more[self.buffer.len()..], self.offset);
        read.map_err(io_error("read", &self.path))?;
        self.offset += missing;
        self.buffer = more.into();
        Ok(())
    }
    fn verify_checksum(&self) -> Result<(), BulkPayloadError> {
        let (mut at, mut checksum) = (0, 0);
        let mut part = vec![0; FRAGMENT_BYTES];
        while at < self.end {
            let part = &mut part[..(self.end - at).min(FRAGMENT_BYTES as u64) as usize];
            self.file.read_exact_at(part, at).map_err(io_error("read", &self.path))?;
            checksum = crc32c::crc32c_append(checksum, part);
            at += part.len() as u64;
        }
        let mut expected = [0; CHECKSUM_BYTES as usize];
        self.file.read_exact_at(&mut expected, at).map_err(io_error("read", &self.path))?;
        match checksum.to_le_bytes() == expected {
            true => Ok(()),
            false => Err(BulkPayloadError::Damaged { path: self.path.clone() }),
        }
    }
    fn decode_error(&self, source: DecodeError) -> BulkPayloadError {
        BulkPayloadError::Decode { record: self.record, source }
    }
}

impl BulkPayloadEntry {
    fn empty(total: u64) -> BulkPayloadEntry {
        let state = BulkPayloadState::Uncommitted;
        BulkPayloadEntry {
            total,
            rows: 0,
            written_bytes: 0,
            checksum: 0,
            synced: 0,
            complete: false,
            state,
            touched: Instant::now(),
            file: None,
            key_set: None,
            invalid: false,
            stored_bytes: 0,
        }
    }
    fn complete(total: u64) -> BulkPayloadEntry {
        BulkPayloadEntry {
            written_bytes: total,
            synced: total,
            complete: true,
            ..BulkPayloadEntry::empty(total)
        }
    }
}

/// Renames a file to mark it for deletion, and returns the new path.
fn mark_for_deletion(path: &Path) -> io::Result<PathBuf> {
    let to_delete = path.with_added_extension("gone");
    std::fs::rename(path, &to_delete)?;
    Ok(to_delete)
}

/// Deletes a small file, or truncates a large one by one step and syncs it. Returns true once the file is
/// deleted.
fn delete_incrementally(path: &Path) -> io::Result<bool> {
    let file = OpenOptions::new().write(true).open(path)?;
    let bytes = file.metadata()?.len();
    if bytes <= DELETE_STEP_BYTES {
        return std::fs::remove_file(path).map(|()| true);
    }
    file.set_len(bytes - DELETE_STEP_BYTES)?;
    node_os::file::sync_all(&file).map(|()| false)
}

/// Parses a payload ID from a file name without its extension.
fn parse_payload_id(name: &str) -> Option<BulkPayloadId> {
    let (incarnation, number) = name.split_once('-')?;
    Some(BulkPayloadId {
        incarnation: Incarnation(u64::from_str_radix(incarnation, 16).ok()?),
        number: number.parse().ok()?,
    })
}

#[cfg(test)]
mod tests;

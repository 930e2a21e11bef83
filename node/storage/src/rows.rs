//! The rows: what decided transactions wrote, off the commit path; the newest in memory ([`memory`]), all others in an
//! embedded LSM store (fjall).
//!
//! | keyspace | key | value |
//! |---|---|---|
//! | `latest` | row key | newest version |
//! | `history` | row key, escaped, then height, falling | superseded version, and who superseded it |
//! | `txns` | seat, epoch, seq | record of a committed transaction |
//! | `meta` | name | applied vector, and what a flush under way leads to; from where on records are kept; what was set aside; what is purged; format |
//!
//! Invariants: the store's applied vector follows what it includes, so that after a crash the accept log brings the
//! rest, and applying a transaction again changes nothing; a superseded version stays until every snapshot anybody may
//! still read sees its successor.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use fjall::compaction::Leveled;
use fjall::config::{BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode, Readable};
use node_core::ids::{Key, Position, Seat, TxnId, Vector, Ver};
use node_core::purge::{Stage, is_purgeable};
use node_core::storable;
use node_core::txn::{SharedTxn, changes_bytes};
use node_core::wire::{
    Block, DecodeError, FeedItem, ReadBlock, Reader, RowVersion, RowVersions, Wire, Writer,
};

use crate::disk;
use crate::formats::{self, FormatError, ROWS_FORMAT, UNPURGED_ROWS_FORMAT};
use crate::records::RecordError;

mod aside;
mod compaction;
mod digest;
mod export;
mod filter;
mod hand_out;
mod handle;
mod journal;
mod keys;
mod memory;
mod purge;
mod retention;
mod scan;
mod search;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use aside::{Aside, Left};
pub(crate) use digest::{Digest, digest};
pub use export::{ExportError, ExportFilter, export};
pub(crate) use hand_out::Files;
pub(crate) use handle::RowsHandle;
pub(crate) use writer::{FLUSH_BYTES, Fix, Huge, RowWriter};

use filter::Purged;
use memory::{Latest, Memory};

/// The largest block, whatever a request asks for.
const BLOCK_BYTES_MAX: usize = 8 << 20;
/// Records of committed transactions kept for subscribers and peers that are behind.
const RETAINED_BYTES: u64 = 256 << 20;
const CACHE_BYTES: u64 = 8 << 20;
const MEMTABLE_BYTES: u64 = 8 << 20;
const SMALL_MEMTABLE_BYTES: u64 = 4 << 20;
/// How large the files are that compaction leaves, and how many flushes it merges with them at once. With small files, what
/// an import appends to a table is rarely written again because of the index entries beside it, which lie anywhere.
const ROW_TABLES: (u64, u8) = (16 << 20, 16);
const RECORD_TABLES: (u64, u8) = (8 << 20, 4);
const JOURNAL_BYTES_MAX: u64 = 64 << 20;

/// Of the store.
const LEVELS: usize = 7;

/// No less than the bytes of a version or an id at the start of a value.
const HEAD_BYTES_MAX: usize = 64;

const APPLIED: &str = "applied";
/// A flush leads to here: some of it may be in the store.
const REACHED: &str = "reached";
/// Of each seat, records after this position are kept.
const RETAINED_FROM: &str = "retained-from";
/// Snapshots from here on find every version they may see: older versions were removed, perhaps in an earlier run of
/// the node, or never were here, since rows are copied with their newest versions only.
const COMPLETE_FROM: &str = "complete-from";
/// What was decided and is not here.
const ASIDE: &str = "aside";
const FORMAT: &str = "format";
/// The horizon: tombstones up to here may be gone. Absent until the volume purges.
const PURGED: &str = "purged";
/// About how many bytes of deleted rows wait for a compaction.
const GARBAGE: &str = "garbage";
/// The first and the last key of a range in which the store has only garbage, while its files are deleted.
const DROPPING: &str = "dropping";

#[derive(Debug, thiserror::Error)]
pub enum RowsError {
    #[error("failed to {action} the rows in {path:?}")]
    Store { action: &'static str, path: PathBuf, source: Box<fjall::Error> },
    #[error("a stored {what} cannot be read")]
    Decode { what: &'static str, source: DecodeError },
    /// A write failed earlier, and the rows are being opened again.
    #[error("the rows in {0:?} are closed after a failed write")]
    Closed(PathBuf),
    /// Opened again after a failed write, they include less than before: the log has the rest, and gives it to
    /// them at the next start.
    #[error("the rows came back with {found} instead of {had} after a failed write")]
    Older { had: Box<Vector>, found: Box<Vector> },
    #[error("the changes of a large transaction cannot be read")]
    Record(#[source] RecordError),
    #[error("the snapshot is older than what the storage node keeps")]
    TooOld,
    #[error("the rows have a format that this build does not read")]
    Format(#[from] FormatError),
}

impl RowsError {
    /// True if the disk is full: nothing is wrong with the rows, and the same write may work later.
    pub(crate) fn is_full(&self) -> bool {
        let RowsError::Store { source, .. } = self else { return false };
        match &**source {
            fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
                disk::is_full(error)
            }
            _ => false,
        }
    }
    /// True if an earlier write failed, perhaps one in the background: the store only reads until it is
    /// opened again.
    pub(crate) fn is_poisoned(&self) -> bool {
        matches!(self, RowsError::Store { source, .. } if matches!(**source, fjall::Error::Poisoned))
    }
    /// True if what is stored is not what was written.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            RowsError::Decode { .. } => true,
            RowsError::Record(error) => !matches!(error, RecordError::Io { .. }),
            RowsError::Store { source, .. } => match &**source {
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

/// Reads rows; clones share one store.
#[derive(Clone)]
pub(crate) struct RowStore {
    path: PathBuf,
    db: Database,
    latest: Keyspace,
    history: Keyspace,
    txns: Keyspace,
    meta: Keyspace,
    memory: Memory,
    purged: Arc<Purged>,
}

/// A piece of the decided history, read back from the records, in an order in which it can be applied, and what the
/// reader has after it. More may follow.
pub(crate) type Backlog = (Vec<FeedItem>, Vector);

impl RowStore {
    /// Opens the store in `path`, made if absent.
    pub(crate) fn open(path: &Path) -> Result<(RowStore, RowWriter), RowsError> {
        RowStore::open_with(path, None)
    }
    /// As [`RowStore::open`], going on with what is in memory.
    fn open_with(path: &Path, memory: Option<Memory>) -> Result<(RowStore, RowWriter), RowsError> {
        journal::forget_clearings(path).map_err(|error| failed("open", path)(error.into()))?;
        let purged = Arc::new(Purged::default());
        let filtered = purged.clone();
        let db = Database::builder(path)
            .with_compaction_filter_factories(Arc::new(move |name| filter::for_keyspace(name, &filtered)))
            .cache_size(CACHE_BYTES)
            .worker_threads(1)
            // Its journal is short-lived, and every node of the volume would compress the same.
            .journal_compression(fjall::CompressionType::None)
            .max_journaling_size(JOURNAL_BYTES_MAX)
            .open()
            .map_err(failed("open", path))?;
        let keyspace = |name: &str, memtable: u64, (table, merged): (u64, u8)| {
            db.keyspace(name, || options(memtable, table, merged)).map_err(failed("open", path))
        };
        let store = RowStore {
            path: path.to_owned(),
            latest: keyspace("latest", MEMTABLE_BYTES, ROW_TABLES)?,
            history: keyspace("history", SMALL_MEMTABLE_BYTES, ROW_TABLES)?,
            // Small files, since they are deleted whole: see `RowWriter::delete_dropped`.
            txns: keyspace("txns", MEMTABLE_BYTES, RECORD_TABLES)?,
            meta: keyspace("meta", SMALL_MEMTABLE_BYTES, ROW_TABLES)?,
            memory: memory.clone().unwrap_or_default(),
            purged,
            db,
        };
        let format = store.check_format()?;
        if memory.is_none() {
            let complete_from = store.note(COMPLETE_FROM, "vector of complete versions")?;
            let retained_from = store.note(RETAINED_FROM, "retention")?;
            store.memory.begin(store.stored()?, complete_from, retained_from);
            store.memory.aside().begin(store.note(ASIDE, "list of what was set aside")?);
        }
        store.load_purged(format)?;
        let writer = RowWriter::new(store.clone())?;
        Ok((store, writer))
    }
    /// Refuses rows of a newer format; notes the format of the others, and returns it.
    fn check_format(&self) -> Result<u32, RowsError> {
        // None: they are from before there was one.
        let found: u32 = self.note(FORMAT, "format")?;
        formats::check_newer(&self.path, u64::from(found), ROWS_FORMAT)?;
        let format = found.max(UNPURGED_ROWS_FORMAT);
        if found != format {
            self.meta.insert(FORMAT, &encode(&format)[..]).map_err(self.failed("change"))?;
        }
        formats::note_rows(&self.path, format)?;
        Ok(format)
    }
    #[cfg(test)]
    pub(crate) fn set_format(&self, format: Option<u32>) -> Result<(), RowsError> {
        match format {
            Some(format) => self.meta.insert(FORMAT, &encode(&format)[..]).map_err(self.failed("change")),
            None => self.meta.remove(FORMAT).map_err(self.failed("change")),
        }
    }
    /// The newest version of a key; a tombstone counts. One that a snapshot at `known` sees need not be found.
    pub(crate) fn latest(&self, key: &Key, known: &Vector) -> Result<Option<Ver>, RowsError> {
        match self.memory.latest(key, known) {
            Latest::Here(ver) => return Ok(Some(ver)),
            Latest::Known => return Ok(None),
            Latest::Stored if !storable::takes_key(key) => return Ok(None),
            Latest::Stored => {}
        }
        let value = self.latest.get(key).map_err(self.failed("read"))?;
        // The version stands first; the value behind it is not needed.
        value.map(|value| decode("row version", &value[..value.len().min(HEAD_BYTES_MAX)])).transpose()
    }
    /// What was decided and is not here.
    pub(crate) fn aside(&self) -> Aside {
        self.memory.aside()
    }
    /// What was committed after `known`, if all of it is in memory with its changes.
    pub(crate) fn since(&self, known: &Vector) -> Option<Vec<SharedTxn>> {
        self.memory.since(known)
    }
    /// The rows of a range, with every version that a snapshot from `request.from` on may see. Once the volume purges,
    /// rows that are deleted for all of these snapshots are left out.
    pub(crate) fn read_block(&self, request: &ReadBlock) -> Result<Block, RowsError> {
        let (start, end) = (request.start.clone(), request.end.clone());
        let limit = (request.bytes_max as usize).min(BLOCK_BYTES_MAX);
        let mut scan = self.scan((&start, end.as_ref()), request.reverse, limit)?;
        if !request.newest && !request.from.covers(&scan.complete_from) {
            return Err(RowsError::TooOld);
        }
        // After the scan has begun: whatever it lacks was purged before.
        let purged = self.stage() == Stage::Active;
        let mut block = Block { id: request.id, start, end, rows: Vec::new(), at: scan.at.clone(), purged };
        let oldest = if request.newest { scan.at.clone() } else { request.from.clone() };
        let (mut bytes, mut last) = (0, Key::new());
        while let Some(found) = scan.next_row()? {
            if bytes > 0 && bytes >= limit {
                match request.reverse {
                    // The last row visited is the first key covered.
                    true => block.start = last,
                    false => block.end = Some(found.key),
                }
                scan.border = None;
                break;
            }
            last = found.key.clone();
            if purged && is_purgeable(found.version(), &oldest) {
                // It counts a little, so that a read of a long deleted range ends in time.
                bytes += 1;
                continue;
            }
            let row = match request.newest {
                true => found.newest(),
                false => scan.versions(found, &request.from)?,
            };
            bytes += row_bytes(&row);
            block.rows.push(row);
        }
        if let Some(border) = scan.border.take() {
            *(if request.reverse { &mut block.start } else { block.end.get_or_insert_default() }) = border;
        }
        if request.reverse {
            block.rows.reverse();
        }
        Ok(block)
    }
    /// The record of a committed transaction, if it is still here.
    pub(crate) fn txn(&self, txn: TxnId) -> Result<Option<SharedTxn>, RowsError> {
        if let Some(record) = self.memory.txn(txn) {
            return Ok(Some(record));
        }
        if self.purged.records.read().sees(txn) {
            return Ok(None);
        }
        self.get(&self.txns, keys::txn(txn), "transaction")
    }
    /// The decided history from `from` on, about `bytes_max` of it; `None` if records from there on are gone.
    pub(crate) fn backlog(&self, from: &Vector, bytes_max: usize) -> Result<Option<Backlog>, RowsError> {
        // In this order: what leaves memory in between is in the snapshot.
        let end = self.memory.applied();
        let memory = |(seat, to)| (seat, to, self.memory.txns(seat, from.get(seat), to));
        let newest: Vec<_> = end.iter().filter(|(seat, to)| from.get(*seat) < *to).map(memory).collect();
        let snapshot = self.db.snapshot();
        // After the snapshot: whatever that lacks had been dropped before.
        let retained = self.memory.retained_from();
        let kept = |(seat, kept_from): &(Seat, Position)| from.get(*seat) >= *kept_from;
        if !retained.iter().all(kept) {
            return Ok(None);
        }
        let mut streams = Vec::new();
        for (seat, to, newest) in newest {
            let range = keys::after(seat, from.get(seat))..keys::after(seat, to);
            let (stored, newest) = (snapshot.range(&self.txns, range), newest.into_iter().peekable());
            streams.push(SeatBacklog { seat, to, stored, newest, next: None });
        }
        let mut backlog = Merge { at: from.clone(), items: Vec::new(), bytes: 0 };
        for stream in &mut streams {
            stream.advance(self, &mut backlog.at)?;
        }
        while backlog.bytes < bytes_max {
            let before = backlog.items.len();
            for stream in &mut streams {
                while backlog.bytes < bytes_max && stream.take(self, &mut backlog)? {}
            }
            if backlog.items.len() == before {
                break;
            }
        }
        let reached = |(seat, _): (Seat, Position)| FeedItem::Advance { seat, to: backlog.at.get(seat) };
        let mut items = backlog.items;
        items.extend(end.iter().filter(|(seat, _)| from.get(*seat) < backlog.at.get(*seat)).map(reached));
        Ok(Some((items, backlog.at)))
    }
    /// Every file that holds sorted rows, with the checksum that it had when it was written.
    pub(crate) fn tables(&self) -> Vec<(PathBuf, u128)> {
        use fjall::AbstractTree;
        let mut tables = Vec::new();
        for keyspace in [&self.latest, &self.history, &self.txns, &self.meta] {
            let version = keyspace.tree.current_version();
            tables.extend(version.iter_tables().map(|table| {
                let path: &PathBuf = &table.path;
                (path.clone(), table.checksum().into_u128())
            }));
        }
        tables
    }
    fn failed(&self, action: &'static str) -> impl Fn(fjall::Error) -> RowsError {
        failed(action, &self.path)
    }

    fn get<T: Wire>(
        &self,
        keyspace: &Keyspace,
        key: impl AsRef<[u8]>,
        what: &'static str,
    ) -> Result<Option<T>, RowsError> {
        let value = keyspace.get(key).map_err(self.failed("read"))?;
        value.map(|value| decode(what, &value)).transpose()
    }

    /// What the store says of itself.
    fn note<T: Wire + Default>(&self, name: &str, what: &'static str) -> Result<T, RowsError> {
        Ok(self.get(&self.meta, name, what)?.unwrap_or_default())
    }

    /// What the rows in the store include.
    fn stored(&self) -> Result<Vector, RowsError> {
        self.note(APPLIED, "applied vector")
    }

    fn sync(&self) -> Result<(), RowsError> {
        self.db.persist(PersistMode::SyncData).map_err(self.failed("sync"))
    }
}

struct Merge {
    at: Vector,
    items: Vec<FeedItem>,
    bytes: usize,
}

/// The committed transactions of one seat that a subscriber has not seen.
struct SeatBacklog {
    seat: Seat,
    to: Position,
    stored: fjall::Iter,
    /// Those in memory; some may be in the store by now.
    newest: std::iter::Peekable<std::vec::IntoIter<SharedTxn>>,
    next: Option<(SharedTxn, usize)>,
}

impl SeatBacklog {
    /// Looks at the next record; everything of the seat before it is an aborted hole.
    fn advance(&mut self, store: &RowStore, at: &mut Vector) -> Result<(), RowsError> {
        self.next = None;
        let stored = match self.stored.next() {
            Some(guard) => {
                let value = guard.value().map_err(store.failed("read"))?;
                let txn: SharedTxn = decode("transaction", &value)?;
                while self.newest.next_if(|newest| newest.id <= txn.id).is_some() {}
                Some((txn, value.len()))
            }
            None => self.newest.next().map(|txn| {
                let bytes = changes_bytes(&txn.writes, &txn.checks);
                (txn, bytes)
            }),
        };
        if let Some((txn, bytes)) = stored {
            let mut before = txn.id.position();
            before.seq.0 -= 1;
            at.advance(self.seat, before);
            self.next = Some((txn, bytes));
        } else {
            at.advance(self.seat, self.to);
        }
        Ok(())
    }
    /// Hands out the next record if everything it depends on has been.
    fn take(&mut self, store: &RowStore, merge: &mut Merge) -> Result<bool, RowsError> {
        let ready = self.next.as_ref().is_some_and(|(txn, _)| merge.at.covers(&txn.deps));
        let Some((txn, bytes)) = self.next.take_if(|_| ready) else { return Ok(false) };
        merge.at.advance(self.seat, txn.id.position());
        merge.items.push(FeedItem::Commit(txn));
        merge.bytes += bytes;
        self.advance(store, &mut merge.at)?;
        Ok(true)
    }
}

/// For `map_err`: what was tried, and where.
fn failed(action: &'static str, path: &Path) -> impl Fn(fjall::Error) -> RowsError {
    move |source| RowsError::Store { action, path: path.to_owned(), source: Box::new(source) }
}

fn decode<T: Wire>(what: &'static str, value: &[u8]) -> Result<T, RowsError> {
    T::get(&mut Reader::new(Bytes::copy_from_slice(value)))
        .map_err(|source| RowsError::Decode { what, source })
}

/// How a keyspace is kept; one that is there already stays as it was made.
fn options(memtable: u64, table: u64, merged: u8) -> KeyspaceCreateOptions {
    let strategy = Leveled::default().with_table_target_size(table).with_l0_threshold(merged);
    let filter = FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(10.0));
    // Rows are looked up one by one only if they are there, and then most are at the last level.
    let filters = [vec![filter; LEVELS - 1], vec![FilterPolicyEntry::None]].concat();
    // In one piece those of a large table would be more than the cache takes, and be read anew for each row.
    let in_pieces = PartitioningPolicy::new([false, true]);
    KeyspaceCreateOptions::default()
        .filter_block_partitioning_policy(in_pieces.clone())
        .index_block_partitioning_policy(in_pieces)
        .max_memtable_size(memtable)
        .compaction_strategy(Arc::new(strategy))
        .filter_policy(FilterPolicy::new(filters))
}

fn encode(value: &impl Wire) -> BytesMut {
    // Most rows fit into that.
    let mut out = BytesMut::with_capacity(256);
    value.put(&mut Writer::new(&mut out));
    out
}

pub(crate) fn row_bytes(row: &RowVersions) -> usize {
    row.key.len() + row.versions.iter().map(version_bytes).sum::<usize>()
}

fn version_bytes(version: &RowVersion) -> usize {
    16 + version.value.as_ref().map_or(0, Bytes::len)
}

/// Writes rows of a storage node that is stopped as nothing that was decided would, or removes them: for tests of what
/// finds that.
#[doc(hidden)]
pub fn falsify(path: &Path, rows: Vec<(Key, Option<RowVersion>)>) -> Result<(), RowsError> {
    let (_store, mut writer) = RowStore::open(path)?;
    for (key, right) in rows {
        let found = writer.read_latest(&key)?;
        writer.repair(&[Fix { key, found, right }])?;
    }
    Ok(())
}

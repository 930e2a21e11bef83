//! Bulk records: what large transactions write, each in a file of its own, outside the accept log.
//!
//! They come in pieces, from the writer or from a peer, and are written by a thread of their own, so that no vote waits
//! behind them. A record counts as here once all of it is durable; the accept log and the rows' records of transactions
//! only name it.
//!
//! ```text
//! records/RUN-NUMBER.part   as it comes
//! records/RUN-NUMBER.rec    complete: the record, then crc32c u32 of it, little-endian
//! records/….gone            of no use any more
//! ```
//!
//! To remove a gibibyte takes the system a second, so the thread that writes the pieces does that as well; and many disks
//! are told of every block that becomes free, for which all others that write to them wait: so it is done bit by bit.
//!
//! A record stays until its transaction is in the rows durably, then as one of the newest [`KEPT_BYTES`] for peers that
//! missed it, until all have it. One that no transaction names goes when its writer says so, or after [`IDLE`].

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use node_core::coordinator::PIECE_BYTES;
use node_core::ids::{RecordId, RunId, TxnId, Vector};
use node_core::txn::{SharedTxn, Txn, Write};
use node_core::wire::{DecodeError, Reader, Wire};
use node_locks::{Condvar, Mutex};

use self::claims::Claims;
pub(crate) use self::copy::RecordCopy;
use crate::disk;

mod claims;
mod copy;

/// Records of transactions that are in the rows, kept for peers.
pub(crate) const KEPT_BYTES: u64 = 256 << 20;
/// How long a record that no transaction names is left alone.
pub(crate) const IDLE: Duration = Duration::from_secs(600);
/// So much is written before it is made durable: what others write to the same disk never waits for more.
const SYNC_BYTES: u64 = 4 << 20;
const CHECKSUM_BYTES: u64 = 4;
/// As much of a file is removed at once, and this many times as long as that took the disk is left to others.
const REMOVED_BYTES: u64 = 32 << 20;
const REMOVAL_REST: u32 = 19;
/// As much of a record is read at once, unless one of its changes is larger.
const PART_BYTES: usize = 4 << 20;
/// What a row that a transaction changes takes in memory until that is decided, about.
const CLAIM_BYTES: usize = 256;

#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("failed to {action} the bulk record {path:?}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("the bulk record {path:?} is damaged")]
    Damaged { path: PathBuf },
    /// It has the right checksum and makes no sense.
    #[error("the bulk record {record} cannot be read")]
    Decode { record: RecordId, source: DecodeError },
    /// Votes would take more memory than there is for them.
    #[error(
        "undecided transactions change too many rows: {rows} more, {others} already, and there is memory for {max}"
    )]
    Crowded {
        /// Changed by the transaction that is refused.
        rows: u64,
        /// Changed by others.
        others: u64,
        max: u64,
    },
    #[error("the bulk record {record} is not here")]
    Missing { record: RecordId },
}

impl RecordError {
    /// True if the disk has no room: it may work later.
    pub fn is_full(&self) -> bool {
        matches!(self, RecordError::Io { source, .. } if disk::is_full(source))
    }
}

enum Standing {
    /// Somebody may name it.
    Free,
    /// Committed; not durable in the rows yet.
    Committed(TxnId),
    /// Only for peers.
    Kept(TxnId),
}

struct Entry {
    total: u64,
    /// How many rows it changes, if votes look at them.
    rows: u64,
    /// Everything before this has been written.
    upto: u64,
    checksum: u32,
    /// Behind this it may not be durable yet.
    synced: u64,
    /// All of it is durable.
    whole: bool,
    standing: Standing,
    touched: Instant,
    file: Option<Arc<File>>,
    /// What its transaction will claim, as far as it is here, until that is proposed. If it cannot be known, whoever
    /// proposes it reads the record and says why.
    claims: Option<Claims>,
    /// It holds what the rows do not take, or makes no sense. Of one that was here before this start nobody knows.
    unfit: bool,
}

pub(crate) struct Piece {
    pub(crate) record: RecordId,
    pub(crate) total: u64,
    pub(crate) from: u64,
    pub(crate) bytes: Bytes,
}

/// What is to be done once a piece has been written: says how much of the record is here.
pub(crate) type Done = Box<dyn FnOnce(Result<u64, RecordError>) + Send>;

#[derive(Default)]
struct Queue {
    pieces: VecDeque<(Piece, Done)>,
    /// Files to be removed.
    gone: Vec<PathBuf>,
    stopped: bool,
}

pub(crate) struct Records {
    dir: PathBuf,
    /// If votes look at keys: how many rows undecided transactions may change together. The keys of a record are gathered
    /// while it comes, so that no vote waits for that.
    rows_max: Option<u64>,
    entries: Mutex<HashMap<RecordId, Entry>>,
    /// Those kept for peers, oldest first.
    kept: Mutex<VecDeque<RecordId>>,
    queue: Mutex<Queue>,
    arrived: Condvar,
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RecordError {
    let path = path.to_owned();
    move |source| RecordError::Io { action, path, source }
}

impl Records {
    /// Finds the complete records in `dir`, made if absent; what is incomplete comes again. `claims_max`: so much memory
    /// may be taken by what votes look at, if they do.
    pub(crate) fn open(dir: &Path, claims_max: Option<usize>) -> Result<Records, RecordError> {
        std::fs::create_dir_all(dir).map_err(failed("make room for", dir))?;
        let (mut entries, mut gone) = (HashMap::new(), Vec::new());
        for entry in std::fs::read_dir(dir).map_err(failed("find", dir))? {
            let path = entry.map_err(failed("find", dir))?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            match name.strip_suffix(".rec").and_then(parse) {
                Some(record) => {
                    let bytes = std::fs::metadata(&path).map_err(failed("look at", &path))?.len();
                    entries.insert(record, Entry::whole(bytes.saturating_sub(CHECKSUM_BYTES)));
                }
                None if name.ends_with(".part") => {
                    gone.push(put_aside(&path).map_err(failed("rename", &path))?);
                }
                None if name.ends_with(".gone") => gone.push(path),
                None => {}
            }
        }
        let (entries, kept) = (Mutex::new(entries), Mutex::default());
        let queue = Mutex::new(Queue { gone, ..Queue::default() });
        let (dir, arrived) = (dir.to_owned(), Condvar::new());
        let rows_max = claims_max.map(|bytes| (bytes / CLAIM_BYTES) as u64);
        Ok(Records { dir, rows_max, entries, kept, queue, arrived })
    }

    // ---- as they come ----

    /// Has a piece written; `done` is called by the thread that does it.
    pub(crate) fn push(&self, piece: Piece, done: Done) {
        self.queue.lock().pieces.push_back((piece, done));
        self.arrived.notify_one();
    }
    /// Writes pieces, and removes what nobody needs, until [`Records::stop`].
    pub(crate) fn run(&self) {
        let mut queue = self.queue.lock();
        let mut rested = Instant::now();
        while !queue.stopped {
            if rested <= Instant::now()
                && let Some(path) = queue.gone.pop()
            {
                drop(queue);
                let began = Instant::now();
                let removed = remove_some(&path);
                rested = Instant::now() + REMOVAL_REST * began.elapsed();
                queue = self.queue.lock();
                match removed {
                    Ok(true) => {}
                    Ok(false) => queue.gone.push(path),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => stays(&path, &error),
                }
            } else if let Some((piece, done)) = queue.pieces.pop_front() {
                drop(queue);
                done(self.take(&piece));
                queue = self.queue.lock();
            } else if queue.gone.is_empty() {
                queue = self.arrived.wait(queue);
            } else {
                queue = self.arrived.wait_until(queue, rested).0;
            }
        }
    }
    pub(crate) fn stop(&self) {
        self.queue.lock().stopped = true;
        self.arrived.notify_one();
    }
    /// Writes a piece, if it continues what is here. How much of the record is here then.
    fn take(&self, piece: &Piece) -> Result<u64, RecordError> {
        let Piece { record, total, from, bytes } = piece;
        let part = self.path(*record, "part");
        let (file, mut claims, (upto, checksum, synced)) = {
            let mut entries = self.entries.lock();
            let rows = match entries.get(record) {
                Some(entry) if entry.upto > 0 => entry.rows,
                Some(_) | None => self.rows_of(piece, &entries)?,
            };
            let entry = entries.entry(*record).or_insert_with(|| Entry::begun(*total));
            entry.rows = rows;
            entry.touched = Instant::now();
            let end = from.saturating_add(bytes.len() as u64);
            if entry.whole || *from > entry.upto || end <= entry.upto || end > entry.total {
                return Ok(entry.upto);
            }
            (entry.file.clone(), entry.claims.take(), (entry.upto, entry.checksum, entry.synced))
        };
        if upto == 0 {
            claims = Some(if self.rows_max.is_some() { Claims::default() } else { Claims::passing() });
        }
        let bytes = bytes.slice((upto - from) as usize..);
        let claims = claims.and_then(|mut claims| claims.push(&bytes).is_ok().then_some(claims));
        let fits = claims.as_ref().is_some_and(|claims| claims.fits(upto + bytes.len() as u64 == *total));
        let written = self.append(&part, file, bytes, (upto, checksum, synced), *total);
        let whole = matches!(written, Ok((_, upto, ..)) if upto == *total);
        let mut entries = self.entries.lock();
        match written {
            Ok((file, upto, checksum, synced)) => {
                let Some(entry) = entries.get_mut(record) else {
                    // Forgotten meanwhile.
                    drop(std::fs::remove_file(self.path(*record, if whole { "rec" } else { "part" })));
                    return Ok(0);
                };
                entry.file = (!whole).then_some(file);
                entry.claims = claims.filter(|claims| !(whole && claims.is_passing()));
                entry.unfit |= !fits;
                (entry.upto, entry.checksum, entry.synced, entry.whole) = (upto, checksum, synced, whole);
                Ok(upto)
            }
            Err(error) => {
                // It begins anew: what was written only takes room.
                entries.remove(record);
                drop(std::fs::remove_file(&part));
                Err(error)
            }
        }
    }
    /// How many rows the record changes that begins with this piece; an error if they are too many beside the others.
    fn rows_of(&self, piece: &Piece, entries: &HashMap<RecordId, Entry>) -> Result<u64, RecordError> {
        let Some(max) = self.rows_max.filter(|_| piece.from == 0 && !piece.bytes.is_empty()) else {
            return Ok(0);
        };
        let decode = |source| RecordError::Decode { record: piece.record, source };
        let rows = Reader::new(piece.bytes.clone()).uint().map_err(decode)?;
        let undecided = entries.values().filter(|entry| matches!(entry.standing, Standing::Free));
        let others = undecided.map(|entry| entry.rows).fold(0, u64::saturating_add);
        if rows.saturating_add(others) > max {
            return Err(RecordError::Crowded { rows, others, max });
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
    ) -> Result<(Arc<File>, u64, u32, u64), RecordError> {
        let file = match file {
            Some(file) => file,
            None => {
                let mut options = OpenOptions::new();
                options.write(true).create(true).truncate(true);
                Arc::new(options.open(part).map_err(failed("begin", part))?)
            }
        };
        file.write_all_at(&bytes, upto).map_err(failed("write", part))?;
        upto += bytes.len() as u64;
        checksum = crc32c::crc32c_append(checksum, &bytes);
        if upto == total {
            file.write_all_at(&checksum.to_le_bytes(), upto).map_err(failed("write", part))?;
            file.sync_all().map_err(failed("sync", part))?;
            std::fs::rename(part, part.with_extension("rec")).map_err(failed("complete", part))?;
            File::open(&self.dir).and_then(|dir| dir.sync_all()).map_err(failed("complete", part))?;
        } else if upto - synced >= SYNC_BYTES {
            file.sync_data().map_err(failed("sync", part))?;
            synced = upto;
        }
        Ok((file, upto, checksum, synced))
    }

    // ---- what is here ----

    /// Everything before this of the record is here; all of it only once that is durable.
    pub(crate) fn held(&self, record: RecordId) -> u64 {
        self.entries.lock().get(&record).map_or(0, |entry| entry.upto)
    }
    /// Whether the rows take what it holds, as far as that is known.
    pub(crate) fn fits(&self, record: RecordId) -> bool {
        self.entries.lock().get(&record).is_none_or(|entry| !entry.unfit)
    }
    /// It makes no sense.
    pub(crate) fn set_unfit(&self, record: RecordId) {
        if let Some(entry) = self.entries.lock().get_mut(&record) {
            entry.unfit = true;
        }
    }
    /// Whether all that the transaction wrote is here.
    pub(crate) fn has_of(&self, txn: &SharedTxn) -> bool {
        txn.bulk.as_ref().is_none_or(|bulk| self.held(bulk.record) >= bulk.bytes)
    }
    /// What the record says, from its beginning.
    pub(crate) fn changes(&self, record: RecordId) -> Result<Changes, RecordError> {
        let end = match self.entries.lock().get(&record) {
            Some(entry) if entry.whole => entry.total,
            Some(_) | None => return Err(RecordError::Missing { record }),
        };
        let changes = self.changes_of(record, end)?;
        changes.check()?;
        Ok(changes)
    }
    fn changes_of(&self, record: RecordId, end: u64) -> Result<Changes, RecordError> {
        let path = self.path(record, "rec");
        let file = File::open(&path).map_err(failed("open", &path))?;
        let mut changes = Changes { record, path, file, at: 0, end, ahead: Bytes::new(), left: 0 };
        changes.begin()?;
        Ok(changes)
    }
    /// A large transaction with the keys that it claims, without values; any other as it is.
    pub(crate) fn with_claims(&self, txn: &SharedTxn) -> Result<SharedTxn, RecordError> {
        let Some(bulk) = txn.bulk.as_ref().filter(|_| txn.writes.is_empty()) else { return Ok(txn.clone()) };
        let known = match self.entries.lock().get_mut(&bulk.record) {
            Some(entry) if entry.whole => entry.claims.take(),
            Some(_) | None => return Err(RecordError::Missing { record: bulk.record }),
        };
        let (writes, checks) = match known {
            Some(claims) => claims.finish(),
            None => self.claims_of(bulk.record)?.finish(),
        }
        .map_err(|source| RecordError::Decode { record: bulk.record, source })?;
        let (id, deps, bulk) = (txn.id, txn.deps.clone(), txn.bulk.clone());
        Ok(Arc::new(Txn { id, deps, writes, checks, bulk }))
    }
    /// From the file: this node was started after the record came.
    fn claims_of(&self, record: RecordId) -> Result<Claims, RecordError> {
        // Damage is to be named as such.
        self.changes(record)?;
        let (mut claims, mut at) = (Claims::default(), 0);
        while let Some((_, bytes)) = self.piece(record, at)?
            && !bytes.is_empty()
        {
            claims.push(&bytes).map_err(|source| RecordError::Decode { record, source })?;
            at += bytes.len() as u64;
        }
        Ok(claims)
    }
    /// A piece of a record, and how long that is; `None` if it is not here.
    pub(crate) fn piece(&self, record: RecordId, from: u64) -> Result<Option<(u64, Bytes)>, RecordError> {
        let total = match self.entries.lock().get_mut(&record) {
            Some(entry) if entry.whole => {
                entry.touched = Instant::now();
                entry.total
            }
            Some(_) | None => return Ok(None),
        };
        let path = self.path(record, "rec");
        let file = File::open(&path).map_err(failed("open", &path))?;
        let mut bytes = vec![0; total.saturating_sub(from).min(PIECE_BYTES as u64) as usize];
        file.read_exact_at(&mut bytes, from).map_err(failed("read", &path))?;
        Ok(Some((total, bytes.into())))
    }

    // ---- how long they stay ----

    /// The record's transaction is committed, and on its way to the rows.
    pub(crate) fn committed(&self, record: RecordId, txn: TxnId) {
        if let Some(entry) = self.entries.lock().get_mut(&record) {
            entry.standing = Standing::Committed(txn);
        }
    }
    /// Everything up to here is durable in the rows.
    pub(crate) fn durable(&self, applied: &Vector) {
        let mut entries = self.entries.lock();
        if entries.is_empty() {
            return;
        }
        let mut kept = self.kept.lock();
        for (record, entry) in entries.iter_mut() {
            if let Standing::Committed(txn) = entry.standing
                && applied.sees(txn)
            {
                entry.standing = Standing::Kept(txn);
                kept.push_back(*record);
            }
        }
        let bytes = |record: &RecordId| entries.get(record).map_or(0, |entry| entry.total);
        let mut all: u64 = kept.iter().map(bytes).sum();
        let mut gone = Vec::new();
        // The newest one may be on its way to a peer, however large it is.
        while all > KEPT_BYTES
            && kept.len() > 1
            && let Some(oldest) = kept.pop_front()
        {
            all -= bytes(&oldest);
            gone.push(oldest);
        }
        gone.into_iter().for_each(|record| self.remove(record, &mut entries));
    }
    /// Removes the oldest records that are kept for peers, down to so many bytes, as long as everybody has received their
    /// transactions and nobody has read them for so long.
    pub(crate) fn drop_delivered(&self, delivered: &Vector, bytes_min: u64, idle: Duration) {
        let mut entries = self.entries.lock();
        let mut kept = self.kept.lock();
        let mut all: u64 =
            kept.iter().filter_map(|record| entries.get(record)).map(|entry| entry.total).sum();
        let may_go = |entry: &Entry| {
            matches!(entry.standing, Standing::Kept(txn) if delivered.sees(txn))
                && entry.touched.elapsed() >= idle
        };
        while all > bytes_min
            && let Some(oldest) = kept.pop_front_if(|record| entries.get(record).is_none_or(may_go))
        {
            all -= entries.get(&oldest).map_or(0, |entry| entry.total);
            self.remove(oldest, &mut entries);
        }
    }
    /// No transaction will name the record.
    pub(crate) fn forget(&self, record: RecordId) {
        let mut entries = self.entries.lock();
        if entries.get(&record).is_some_and(|entry| matches!(entry.standing, Standing::Free)) {
            self.remove(record, &mut entries);
        }
    }
    /// Removes what nobody has asked for, written or named for a long time, and then also the newest of those for peers if
    /// it is larger than [`KEPT_BYTES`]. `named`: by undecided transactions.
    pub(crate) fn sweep(&self, named: impl FnOnce() -> BTreeSet<RecordId>, idle: Duration) {
        let mut entries = self.entries.lock();
        let unneeded = |entry: &Entry| match entry.standing {
            Standing::Free => true,
            Standing::Committed(_) => false,
            Standing::Kept(_) => entry.total > KEPT_BYTES,
        };
        let old = |entry: &Entry| unneeded(entry) && entry.touched.elapsed() >= idle;
        let old: Vec<RecordId> = entries.iter().filter(|(_, entry)| old(entry)).map(|(id, _)| *id).collect();
        if old.is_empty() {
            return;
        }
        let named = named();
        old.into_iter().filter(|id| !named.contains(id)).for_each(|id| self.remove(id, &mut entries));
    }
    fn remove(&self, record: RecordId, entries: &mut HashMap<RecordId, Entry>) {
        let Some(entry) = entries.remove(&record) else { return };
        let path = self.path(record, if entry.whole { "rec" } else { "part" });
        match put_aside(&path) {
            Ok(path) => self.queue.lock().gone.push(path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => stays(&path, &error),
        }
        self.arrived.notify_one();
    }
    /// Bytes of all records on disk.
    pub(crate) fn bytes(&self) -> u64 {
        self.entries.lock().values().map(|entry| entry.upto).sum()
    }
    fn path(&self, record: RecordId, extension: &str) -> PathBuf {
        self.dir.join(format!("{record}.{extension}"))
    }
}

fn stays(path: &Path, error: &io::Error) {
    tracing::warn!(%error, ?path, "a bulk record that nobody needs stays until the next start");
}

/// A record's changes, some at a time: it may be too large for the memory of this node.
pub(crate) struct Changes {
    record: RecordId,
    path: PathBuf,
    file: File,
    /// Up to where the file has been read, and where the record ends.
    at: u64,
    end: u64,
    /// Read and not looked at yet.
    ahead: Bytes,
    /// Writes that are still to come.
    left: u64,
}

impl Changes {
    /// The next writes, some megabytes of them; none at the end.
    pub(crate) fn next_part(&mut self) -> Result<Vec<Write>, RecordError> {
        let mut writes = Vec::new();
        let mut bytes = PART_BYTES;
        while self.left > 0 && writes.is_empty() {
            self.read_to(bytes)?;
            let mut reader = Reader::new(self.ahead.clone());
            let mut left = reader.left();
            while self.left > 0 {
                match Write::get(&mut reader) {
                    Ok(write) => writes.push(write),
                    // It goes on behind what has been read.
                    Err(DecodeError::Incomplete) if self.at < self.end => break,
                    Err(source) => return Err(self.unreadable(source)),
                }
                self.left -= 1;
                left = reader.left();
            }
            self.ahead.advance(self.ahead.len() - left);
            bytes *= 2;
        }
        Ok(writes)
    }
    fn begin(&mut self) -> Result<(), RecordError> {
        self.read_to(PART_BYTES)?;
        let mut reader = Reader::new(self.ahead.clone());
        self.left = reader.uint().map_err(|source| self.unreadable(source))?;
        self.ahead.advance(self.ahead.len() - reader.left());
        Ok(())
    }
    /// Reads on until so much is ahead, or everything.
    fn read_to(&mut self, bytes: usize) -> Result<(), RecordError> {
        let missing = (bytes.saturating_sub(self.ahead.len()) as u64).min(self.end - self.at);
        if missing == 0 {
            return Ok(());
        }
        let mut more = vec![0; self.ahead.len() + missing as usize];
        more[..self.ahead.len()].copy_from_slice(&self.ahead);
        let read = self.file.read_exact_at(&mut more[self.ahead.len()..], self.at);
        read.map_err(failed("read", &self.path))?;
        self.at += missing;
        self.ahead = more.into();
        Ok(())
    }
    fn check(&self) -> Result<(), RecordError> {
        let (mut at, mut checksum) = (0, 0);
        let mut part = vec![0; PIECE_BYTES];
        while at < self.end {
            let part = &mut part[..(self.end - at).min(PIECE_BYTES as u64) as usize];
            self.file.read_exact_at(part, at).map_err(failed("read", &self.path))?;
            checksum = crc32c::crc32c_append(checksum, part);
            at += part.len() as u64;
        }
        let mut expected = [0; CHECKSUM_BYTES as usize];
        self.file.read_exact_at(&mut expected, at).map_err(failed("read", &self.path))?;
        match checksum.to_le_bytes() == expected {
            true => Ok(()),
            false => Err(RecordError::Damaged { path: self.path.clone() }),
        }
    }
    fn unreadable(&self, source: DecodeError) -> RecordError {
        RecordError::Decode { record: self.record, source }
    }
}

impl Entry {
    fn begun(total: u64) -> Entry {
        let standing = Standing::Free;
        Entry {
            total,
            rows: 0,
            upto: 0,
            checksum: 0,
            synced: 0,
            whole: false,
            standing,
            touched: Instant::now(),
            file: None,
            claims: None,
            unfit: false,
        }
    }
    fn whole(total: u64) -> Entry {
        Entry { upto: total, synced: total, whole: true, ..Entry::begun(total) }
    }
}

/// Gives a file a name under which nobody looks for it.
fn put_aside(path: &Path) -> io::Result<PathBuf> {
    let gone = path.with_added_extension("gone");
    std::fs::rename(path, &gone)?;
    Ok(gone)
}

/// Removes a file, or the end of a long one, and waits until the disk knows. True if nothing is left.
fn remove_some(path: &Path) -> io::Result<bool> {
    let file = OpenOptions::new().write(true).open(path)?;
    let bytes = file.metadata()?.len();
    if bytes <= REMOVED_BYTES {
        return std::fs::remove_file(path).map(|()| true);
    }
    file.set_len(bytes - REMOVED_BYTES)?;
    file.sync_all().map(|()| false)
}

/// The record that a file's name stands for.
fn parse(name: &str) -> Option<RecordId> {
    let (run, number) = name.split_once('-')?;
    Some(RecordId { run: RunId(u64::from_str_radix(run, 16).ok()?), number: number.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use node_core::ids::{Epoch, Seat, Seq};
    use node_core::txn::{Bulk, BulkRecord};

    use super::*;

    const RECORD: RecordId = RecordId { run: RunId(7), number: 3 };

    fn record(bytes: usize) -> BulkRecord {
        let write = Write { key: Bytes::from_static(b"key"), base: None, value: Some(vec![5; bytes].into()) };
        BulkRecord::new(&vec![write], &vec![])
    }

    fn txn(seq: u64, bytes: u64) -> SharedTxn {
        let id = TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(seq) };
        let bulk = Some(Arc::new(Bulk { record: RECORD, bytes, ranges: vec![] }));
        Arc::new(Txn { id, deps: Vector::new(), writes: vec![], checks: vec![], bulk })
    }

    fn piece(all: &Bytes, from: usize, to: usize) -> Piece {
        Piece { record: RECORD, total: all.len() as u64, from: from as u64, bytes: all.slice(from..to) }
    }

    #[test]
    fn pieces_in_any_order_and_number_make_a_record_that_survives_a_restart() {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = Records::open(dir.path(), None).expect("open");
        let all = record(1000).bytes;
        let steps = [(0, 400, 400), (500, 900, 400), (0, 300, 400), (300, 700, 700), (0, 0, 700)];
        for (from, to, expected) in steps {
            assert_eq!(records.take(&piece(&all, from, to)).expect("written"), expected);
        }
        assert!(matches!(records.with_claims(&txn(1, 0)), Err(RecordError::Missing { .. })));
        assert_eq!(records.take(&piece(&all, 700, all.len())).expect("written"), all.len() as u64);
        drop(records);
        let records = Records::open(dir.path(), None).expect("open again");
        assert_eq!(records.held(RECORD), all.len() as u64);
        assert_eq!(records.with_claims(&txn(1, 0)).expect("it is here").writes.len(), 1);
        let (total, first) = records.piece(RECORD, 0).expect("read").expect("here");
        assert_eq!((total, first), (all.len() as u64, all));
    }

    #[test]
    fn an_incomplete_record_comes_again_after_a_restart_and_a_damaged_one_is_noticed() {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = Records::open(dir.path(), None).expect("open");
        let all = record(100).bytes;
        records.take(&piece(&all, 0, 50)).expect("written");
        drop(records);
        let records = Records::open(dir.path(), None).expect("open again");
        assert_eq!(records.held(RECORD), 0);
        records.take(&piece(&all, 0, all.len())).expect("written");
        let path = records.path(RECORD, "rec");
        let mut bytes = std::fs::read(&path).expect("read");
        bytes[20] ^= 1;
        std::fs::write(&path, bytes).expect("write");
        assert!(matches!(records.with_claims(&txn(1, 0)), Err(RecordError::Damaged { .. })));
    }

    #[test]
    fn nothing_is_read_again_to_know_what_a_new_record_claims() {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = Records::open(dir.path(), Some(1 << 20)).expect("open");
        let all = record(1000).bytes;
        for (from, to) in [(0, 400), (300, 700), (700, all.len())] {
            // Its transaction may be proposed before all of it is here.
            assert!(matches!(records.with_claims(&txn(1, 0)), Err(RecordError::Missing { .. })));
            records.take(&piece(&all, from, to)).expect("written");
        }
        std::fs::remove_file(records.path(RECORD, "rec")).expect("it is there");
        assert_eq!(records.with_claims(&txn(1, 0)).expect("it is known").writes.len(), 1);
        assert!(records.with_claims(&txn(1, 0)).is_err(), "only once");
    }

    #[test]
    fn a_record_that_the_rows_do_not_take_is_known_when_it_is_here() {
        let keys = |keys: [&'static str; 2]| {
            let writes = keys.map(|key| Write { key: key.into(), base: None, value: None });
            Bytes::from([&writes.to_vec().to_bytes()[..], &[0]].concat())
        };
        for (all, fits) in [
            (keys(["a", "b"]), true),
            (keys(["b", "a"]), false),
            (keys(["a", "b"]).slice(1..), false),
            (keys(["a", "b"]).slice(..5), false),
        ] {
            for rows_max in [None, Some(1 << 20)] {
                let dir = tempfile::tempdir().expect("temp dir");
                let records = Records::open(dir.path(), rows_max).expect("open");
                // Whoever has not voted on it yet may need it all the same.
                assert_eq!(records.take(&piece(&all, 0, all.len())).expect("written"), all.len() as u64);
                assert_eq!(records.fits(RECORD), fits, "{all:?}");
            }
        }
    }

    #[test]
    fn a_long_file_is_removed_bit_by_bit() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = dir.path().join("long");
        let file = File::create(&path).expect("create");
        file.set_len(2 * REMOVED_BYTES + 1).expect("lengthen");
        let left = [(); 3].map(|()| {
            let removed = remove_some(&path).expect("removed");
            assert_eq!(removed, !path.exists());
            file.metadata().expect("it is open").len()
        });
        assert_eq!(left, [REMOVED_BYTES + 1, 1, 1]);
        assert!(!path.exists());
    }

    #[test]
    fn undecided_transactions_change_no_more_rows_than_there_is_memory_for() {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = Records::open(dir.path(), Some(3 * CLAIM_BYTES)).expect("open");
        let write = |key: &'static str| Write { key: key.into(), base: None, value: None };
        let all = BulkRecord::new(&vec![write("a"), write("b")], &vec![]).bytes;
        let other = RecordId { number: 4, ..RECORD };
        let bring = |record| records.take(&Piece { record, ..piece(&all, 0, all.len()) });
        bring(RECORD).expect("there is room for it");
        assert!(matches!(bring(other), Err(RecordError::Crowded { rows: 2, others: 2, max: 3 })));
        records.committed(RECORD, txn(1, 0).id);
        bring(other).expect("there is room again");
    }

    #[test]
    fn a_record_stays_for_as_long_as_somebody_needs_it() {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = Records::open(dir.path(), None).expect("open");
        let all = record(100).bytes;
        let here = || records.held(RECORD) > 0;
        records.take(&piece(&all, 0, all.len())).expect("written");
        records.sweep(BTreeSet::new, IDLE);
        records.sweep(|| BTreeSet::from([RECORD]), Duration::ZERO);
        assert!(here(), "it is new, or named");
        records.committed(RECORD, txn(2, 0).id);
        records.sweep(BTreeSet::new, Duration::ZERO);
        records.forget(RECORD);
        assert!(here(), "it is committed");
        let mut applied = Vector::new();
        applied.advance(Seat(0), txn(2, 0).id.position());
        records.durable(&applied);
        assert!(here(), "peers may ask for it");
        records.entries.lock().get_mut(&RECORD).expect("here").total = KEPT_BYTES + 1;
        records.durable(&applied);
        records.sweep(BTreeSet::new, IDLE);
        assert!(here(), "it is the newest");
        records.sweep(BTreeSet::new, Duration::ZERO);
        assert!(!here());
        records.take(&piece(&all, 0, 10)).expect("written");
        records.forget(RECORD);
        assert!(!here());
        std::thread::scope(|scope| {
            scope.spawn(|| records.run());
            let (answer, answered) = std::sync::mpsc::channel();
            let begin = Instant::now();
            // Between questions there is time to remove something.
            while std::fs::read_dir(dir.path()).expect("a directory").next().is_some() {
                assert!(begin.elapsed() < Duration::from_secs(30), "it is removed in time");
                let answer = answer.clone();
                records.push(piece(&all, 0, 0), Box::new(move |_| answer.send(()).expect("somebody waits")));
                answered.recv().expect("it is answered");
            }
            records.stop();
        });
    }
}

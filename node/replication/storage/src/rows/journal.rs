//! Direct access to fjall's journal files, to drop stale entries before the row store is opened.
//!
//! fjall replays its journal at every start. Replaying a "clear keyspace" entry clears the keyspace again,
//! including all SSTables ingested since, which the journal does not know about. A full copy starts by
//! clearing and then ingests nearly everything. Before opening, the journal is therefore trimmed up to and
//! including the last clear. This is safe because that clear has already been executed, and all keyspaces are
//! cleared together. If the node crashes in between, the copy restarts.
//!
//! A base backup includes only the journal entries that are not yet in an SSTable ([`unflushed_batches`]).

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use node_atomic_file::AtomicFile;

use crate::disk::sync_dir;

/// Extension of the numbered journal files.
const EXTENSION: &str = "jnl";

/// The tag bytes that start journal records.
mod tag {
    pub(super) const START: u8 = 1;
    pub(super) const ITEM: u8 = 2;
    pub(super) const END: u8 = 3;
    pub(super) const CLEAR: u8 = 4;
}

/// Lists the journal files in `dir`, oldest first.
fn journal_files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut journal_files: Vec<(u64, PathBuf)> = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let number = path.file_stem().and_then(|stem| stem.to_str()).and_then(|stem| stem.parse().ok());
        if let (true, Some(number)) = (path.extension().is_some_and(|end| end == EXTENSION), number) {
            journal_files.push((number, path));
        }
    }
    journal_files.sort();
    Ok(journal_files)
}

/// Removes all journal entries up to and including the last "clear keyspace" batch.
pub(super) fn trim_through_last_clear(dir: &Path) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    let mut files = journal_files(dir)?;
    while let Some((_, path)) = files.pop() {
        if let Some(from) = offset_after_last_clear(&path)? {
            // Delete older files first, so that after a crash the remaining journal still contains the "clear
            // keyspace" entry.
            files.iter().try_for_each(|(_, older)| fs::remove_file(older))?;
            sync_dir(dir)?;
            return remove_prefix(&path, from);
        }
    }
    Ok(())
}

/// Returns the newest journal file's name and the batches that may be missing from SSTables: those newer than
/// `persisted_seqno` of a keyspace that they touch. There must be no concurrent writes, but flushed journal
/// files may disappear.
pub(super) fn unflushed_batches(
    dir: &Path,
    persisted_seqno: &dyn Fn(u64) -> Option<u64>,
) -> io::Result<(String, Vec<u8>)> {
    let (mut name, mut unflushed) = (format!("0.{EXTENSION}"), Vec::new());
    for (number, path) in journal_files(dir)? {
        name = format!("{number}.{EXTENSION}");
        match File::open(&path) {
            Ok(file) => append_unflushed_batches(file, persisted_seqno, &mut unflushed)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok((name, unflushed))
}

fn append_unflushed_batches(
    file: File,
    persisted_seqno: &dyn Fn(u64) -> Option<u64>,
    unflushed: &mut Vec<u8>,
) -> io::Result<()> {
    let (mut batches, mut file) = (file.try_clone()?, BufReader::new(file));
    let (mut begin, mut batch, mut is_unflushed) = (0, 0, false);
    let mut ranges = Vec::new();
    loop {
        let at = file.stream_position()?;
        match skip_record(&mut file) {
            Ok(Some((tag::START, number))) => (begin, batch, is_unflushed) = (at, number, false),
            Ok(Some((tag::ITEM, keyspace))) => {
                is_unflushed |= persisted_seqno(keyspace).is_none_or(|had| batch > had)
            }
            Ok(Some((tag::CLEAR, _))) => is_unflushed = true,
            Ok(Some(_)) if is_unflushed => ranges.push(begin..file.stream_position()?),
            Ok(Some(_)) => {}
            Ok(None) => break,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error),
        }
    }
    for range in ranges {
        batches.seek(SeekFrom::Start(range.start))?;
        (&mut batches).take(range.end - range.start).read_to_end(unflushed)?;
    }
    Ok(())
}

/// Returns the offset after the last batch that clears a keyspace. The file may end with a partial record or
/// with zeros.
fn offset_after_last_clear(path: &Path) -> io::Result<Option<u64>> {
    let mut file = BufReader::new(File::open(path)?);
    let (mut clears, mut behind) = (false, None);
    loop {
        match skip_record(&mut file) {
            Ok(Some((tag::CLEAR, _))) => clears = true,
            Ok(Some((tag::END, _))) if std::mem::take(&mut clears) => behind = Some(file.stream_position()?),
            Ok(Some(_)) => {}
            Ok(None) => return Ok(behind),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(behind),
            Err(error) => return Err(error),
        }
    }
}

/// Skips one record and returns its tag with the batch's sequence number or the item's keyspace. Returns
/// `None` after the last record.
fn skip_record(file: &mut BufReader<File>) -> io::Result<Option<(u8, u64)>> {
    let [tag] = read_array(file)?;
    let (skip_bytes, number) = match tag {
        tag::START => {
            let _items: [u8; 4] = read_array(file)?;
            (0, u64::from_le_bytes(read_array(file)?))
        }
        tag::ITEM => {
            let _kind_and_compression: [u8; 2] = read_array(file)?;
            let keyspace = u64::from_le_bytes(read_array(file)?);
            // The lengths of the key, the value, and the value as stored.
            let key = u16::from_le_bytes(read_array(file)?);
            let _value: [u8; 4] = read_array(file)?;
            let value = u32::from_le_bytes(read_array(file)?);
            (i64::from(key) + i64::from(value), keyspace)
        }
        // An end record holds a checksum and a four-byte magic number.
        tag::END => (8 + 4, 0),
        tag::CLEAR => (8, 0),
        _ => return Ok(None),
    };
    file.seek_relative(skip_bytes)?;
    Ok(Some((tag, number)))
}

fn read_array<const N: usize>(file: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Atomically removes the first `from` bytes of a file.
fn remove_prefix(path: &Path, from: u64) -> io::Result<()> {
    let (mut old, new) = (File::open(path)?, AtomicFile::create(path)?);
    old.seek(SeekFrom::Start(from))?;
    io::copy(&mut old, &mut new.as_file())?;
    new.commit()
}

//! Formats on disk: which this build writes, which it reads, and what it does about others.
//!
//! | what | where its format stands | this build |
//! |---|---|---|
//! | `volume.json` | `content.format` | [`VOLUME_FORMAT`] |
//! | segments of the accept log, with the records in them | the two digits of the header's magic | [`LOG_FORMAT`] |
//! | row store | `rows/borealis.format`, and `format` in its `meta` keyspace (absent: 1) | [`ROWS_FORMAT`] |
//!
//! Rule: a build reads every format up to its own, and writes its own. A newer one (a node that was rolled
//! back) is refused before anything on the disk is changed; it is no damage, and the disk stays a member's.
//! So that an old build can tell newer from damaged, three things are the same in all formats for ever:
//! the envelope of `volume.json` (`content`, and `crc32c` of it without white space), the first 28 bytes of
//! a segment (magic, 16 bytes, checksum of both), and the text of `rows/borealis.format`.
//!
//! Invariant: what has the right checksum is never taken for damaged, however little of it this build
//! understands.

use std::path::{Path, PathBuf};

use node_core::acceptor::Record;
use node_core::wire::{DecodeError, Reader, Wire};
use serde::Deserialize;

use crate::accept_log::{self, LogError};
use crate::disk::{self, FileError, failed};

/// Format of `volume.json`.
pub(crate) const VOLUME_FORMAT: u32 = 2;
/// Format of the accept log's segments and records.
pub(crate) const LOG_FORMAT: u32 = 4;
/// Format of keys and values in the row store: tombstones may have been purged.
pub(crate) const ROWS_FORMAT: u32 = 2;
/// The rows keep this format, which has the same bytes, until all nodes run a build that purges. Until then an upgrade can
/// be rolled back.
pub(crate) const UNPURGED_ROWS_FORMAT: u32 = 1;

/// Within the row store's directory; fjall leaves it alone.
pub(crate) const ROWS_FILE: &str = "borealis.format";

/// The disk was written by a newer build. Nothing on it was changed.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error(
        "{path:?} has format {found}, and this build of borealis-node reads formats up to {supported}: the \
         disk was written by a newer version, so run that version or a newer one on it; nothing on the disk \
         was changed"
    )]
    Newer { path: PathBuf, found: u64, supported: u32 },
    /// Its checksum is right, but this build does not understand it.
    #[error(
        "{path:?} is intact, but says what this build of borealis-node does not understand (it reads formats \
         up to {VOLUME_FORMAT}): {reason}; run the version that wrote it; nothing on the disk was changed"
    )]
    Unreadable { path: PathBuf, reason: String },
    /// A record of the accept log is intact, but this build does not understand it.
    #[error(
        "a record of the accept log in {path:?} is intact, but this build of borealis-node cannot read it \
         (it reads formats up to {LOG_FORMAT}): run the version that wrote it; nothing on the disk was changed"
    )]
    Record { path: PathBuf, source: DecodeError },
    #[error(transparent)]
    File(#[from] FileError),
}

/// Looks at everything in the data directory that carries a format, and changes nothing. What is damaged is
/// left to whoever opens it.
pub(crate) fn check(dir: &Path) -> Result<(), FormatError> {
    let volume = dir.join("volume.json");
    if let Some(bytes) = disk::read(&volume)? {
        check_volume(&volume, &bytes)?;
    }
    check_log(&dir.join("log"))?;
    check_rows(&dir.join("rows"))
}

#[derive(Deserialize)]
struct Envelope {
    content: Content,
    crc32c: u32,
}

/// Of all fields the one that every format has.
#[derive(Deserialize)]
pub(crate) struct Content {
    format: u64,
}

/// Refuses what is newer than this build.
pub(crate) fn check_newer(path: &Path, found: u64, supported: u32) -> Result<(), FormatError> {
    match found > u64::from(supported) {
        true => Err(FormatError::Newer { path: path.to_owned(), found, supported }),
        false => Ok(()),
    }
}

/// Refuses a `volume.json` that is intact and newer. Others are damaged, or of a format that the reader knows.
pub(crate) fn check_volume(path: &Path, bytes: &[u8]) -> Result<(), FormatError> {
    intact_volume(bytes).map_or(Ok(()), |content| check_newer(path, content.format, VOLUME_FORMAT))
}

/// What a `volume.json` of any format says, if its checksum is right.
pub(crate) fn intact_volume(bytes: &[u8]) -> Option<Content> {
    let Envelope { content, crc32c } = serde_json::from_slice(bytes).ok()?;
    (crc32c::crc32c(&volume_content(bytes)?) == crc32c).then_some(content)
}

/// The bytes of `content`, without white space between its parts. It stands first.
fn volume_content(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut compact = Vec::with_capacity(bytes.len());
    let (mut in_string, mut escaped) = (false, false);
    for byte in bytes {
        if in_string || !byte.is_ascii_whitespace() {
            compact.push(*byte);
        }
        match byte {
            _ if escaped => escaped = false,
            b'\\' if in_string => escaped = true,
            b'"' => in_string = !in_string,
            _ => {}
        }
    }
    let content = compact.strip_prefix(b"{\"content\":")?;
    let end = content.windows(10).rposition(|window| window == b",\"crc32c\":")?;
    Some(content[..end].to_vec())
}

fn check_log(dir: &Path) -> Result<(), FormatError> {
    if !dir.exists() {
        return Ok(());
    }
    let mut unreadable = None;
    let checked = accept_log::check(dir, &mut |record| {
        if let (None, Err(source)) = (&unreadable, Record::get(&mut Reader::new(record))) {
            unreadable = Some(source);
        }
    });
    if let Err(LogError::Newer { path, found }) = checked {
        return Err(FormatError::Newer { path, found: u64::from(found), supported: LOG_FORMAT });
    }
    match unreadable {
        Some(source) => Err(FormatError::Record { path: dir.to_owned(), source }),
        None => Ok(()),
    }
}

fn check_rows(dir: &Path) -> Result<(), FormatError> {
    let path = dir.join(ROWS_FILE);
    let Some(bytes) = disk::read(&path)? else { return Ok(()) };
    // Anything else is damage: what stands in the row store itself decides.
    let found = std::str::from_utf8(&bytes).ok().and_then(|text| text.trim().parse().ok());
    found.map_or(Ok(()), |found| check_newer(&path, found, ROWS_FORMAT))
}

/// Notes the row store's format where it can be read without opening it.
pub(crate) fn note_rows(dir: &Path, format: u32) -> Result<(), FormatError> {
    let path = dir.join(ROWS_FILE);
    let text = format!("{format}\n");
    if disk::read(&path)?.is_none_or(|bytes| bytes != text.as_bytes()) {
        std::fs::write(&path, text).map_err(failed("write", &path))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;

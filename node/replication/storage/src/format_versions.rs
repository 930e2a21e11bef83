//! On-disk format versions and the compatibility checks for them.
//!
//! | data | where its version is stored | this build writes |
//! |---|---|---|
//! | `volume.json` | `content.format` | [`VOLUME_FORMAT`] |
//! | accept log segments and their records | the two digits of the header's magic | [`LOG_FORMAT`] |
//! | row store | `rows/borealis.format`, and `format` in its `meta` keyspace (default 1) | [`ROWS_FORMAT`] |
//!
//! A build reads every format version up to its own, and writes its own. A newer version (after a downgrade)
//! is rejected before anything on the disk is changed. It does not count as damage, and the node remains a
//! member. So that an old build can distinguish newer data from damaged data, three things never change: the
//! envelope of `volume.json` (`content`, and its `crc32c` without white space), the first 28 bytes of a
//! segment (magic, 16 bytes, checksum of both), and the text of `rows/borealis.format`.
//!
//! Invariant: data with a valid checksum is never treated as damaged, even if this build cannot parse it.

use std::path::{Path, PathBuf};

use node_core::acceptor::LogRecord;
use node_core::wire::{DecodeError, Wire, WireReader};
use serde::Deserialize;

use crate::accept_log::{self, AcceptLogError};
use crate::disk::{self, FileError, file_error};

/// Format version of `volume.json`.
pub(crate) const VOLUME_FORMAT: u32 = 2;
/// Format version of the accept log's segments and records.
pub(crate) const LOG_FORMAT: u32 = 4;
/// The newest format version of the row store. A store gets it when an index first gets its own LSM tree, in which
/// earlier releases would not look.
pub(crate) const ROWS_FORMAT: u32 = 4;
/// A store gets this format version before it first removes the rows of a dead range, which earlier releases would
/// mistake for damage.
pub(crate) const DEAD_RANGES_ROWS_FORMAT: u32 = 3;
/// The row store's format version from which tombstones may have been purged.
pub(crate) const PURGED_ROWS_FORMAT: u32 = 2;
/// The row store's format version before deleted rows were purged. It has the same encoding, and stays in use
/// until the disk is prepared for purging.
pub(crate) const UNPURGED_ROWS_FORMAT: u32 = 1;

/// The file in the row store's directory that holds its format version. The fjall storage engine ignores it.
pub(crate) const ROWS_FORMAT_FILE: &str = "borealis.format";

/// The disk was written by a newer build. Nothing on it was changed.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error(
        "{path:?} has format {found}, and this build of borealis-node reads formats up to {supported}: the \
         disk was written by a newer version, so run that version or a newer one on it; nothing on the disk \
         was changed"
    )]
    NewerFormat { path: PathBuf, found: u64, supported: u32 },
    /// The file's checksum is valid, but this build cannot parse it.
    #[error(
        "{path:?} is intact, but this build of borealis-node cannot parse it (it reads formats up to {VOLUME_FORMAT}): {reason}; run the version that wrote it; nothing on the disk was changed"
    )]
    Unreadable { path: PathBuf, reason: String },
    /// A record of the accept log has a valid checksum, but this build cannot parse it.
    #[error(
        "a record of the write-ahead log in {path:?} is intact, but this build of borealis-node cannot read it (it reads formats up to {LOG_FORMAT}): run the version that wrote it; nothing on the disk was changed"
    )]
    UnreadableLogRecord { path: PathBuf, source: DecodeError },
    #[error(transparent)]
    File(#[from] FileError),
}

/// Checks the format version of everything in the data directory without modifying it. Damaged files are left
/// for the code that opens them.
pub(crate) fn check_data_dir(dir: &Path) -> Result<(), FormatError> {
    let volume = dir.join("volume.json");
    if let Some(bytes) = disk::read_if_exists(&volume)? {
        check_volume_file_format(&volume, &bytes)?;
    }
    check_accept_log_format(&dir.join("log"))?;
    check_row_store_format(&dir.join("rows"))
}

#[derive(Deserialize)]
struct VolumeFileEnvelope {
    content: VolumeFormatHeader,
    crc32c: u32,
}

/// The only field of `volume.json` that exists in every format version.
#[derive(Deserialize)]
pub(crate) struct VolumeFormatHeader {
    format: u64,
}

/// Fails if the format version `found` is newer than `supported`.
pub(crate) fn check_format_supported(path: &Path, found: u64, supported: u32) -> Result<(), FormatError> {
    match found > u64::from(supported) {
        true => Err(FormatError::NewerFormat { path: path.to_owned(), found, supported }),
        false => Ok(()),
    }
}

/// Fails if `volume.json` is intact and has a newer format version.
pub(crate) fn check_volume_file_format(path: &Path, bytes: &[u8]) -> Result<(), FormatError> {
    verify_volume_file(bytes)
        .map_or(Ok(()), |content| check_format_supported(path, content.format, VOLUME_FORMAT))
}

/// Returns the format version of a `volume.json` of any version, if its checksum is valid.
pub(crate) fn verify_volume_file(bytes: &[u8]) -> Option<VolumeFormatHeader> {
    let VolumeFileEnvelope { content, crc32c } = serde_json::from_slice(bytes).ok()?;
    (crc32c::crc32c(&volume_content(bytes)?) == crc32c).then_some(content)
}

/// Returns the bytes of the `content` value, which is always the first field, without insignificant white
/// space.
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

fn check_accept_log_format(dir: &Path) -> Result<(), FormatError> {
    if !dir.exists() {
        return Ok(());
    }
    let mut unreadable = None;
    let checked = accept_log::replay_read_only(dir, &mut |record| {
        if let (None, Err(source)) = (&unreadable, LogRecord::get(&mut WireReader::new(record))) {
            unreadable = Some(source);
        }
    });
    if let Err(AcceptLogError::NewerFormat { path, found }) = checked {
        return Err(FormatError::NewerFormat { path, found: u64::from(found), supported: LOG_FORMAT });
    }
    match unreadable {
        Some(source) => Err(FormatError::UnreadableLogRecord { path: dir.to_owned(), source }),
        None => Ok(()),
    }
}

fn check_row_store_format(dir: &Path) -> Result<(), FormatError> {
    let path = dir.join(ROWS_FORMAT_FILE);
    let Some(bytes) = disk::read_if_exists(&path)? else { return Ok(()) };
    // Ignore a damaged file: the version stored inside the row store is then authoritative.
    let found = std::str::from_utf8(&bytes).ok().and_then(|text| text.trim().parse().ok());
    found.map_or(Ok(()), |found| check_format_supported(&path, found, ROWS_FORMAT))
}

/// Writes the row store's format version to a file that can be read without opening the row store.
pub(crate) fn write_rows_format(dir: &Path, format: u32) -> Result<(), FormatError> {
    let path = dir.join(ROWS_FORMAT_FILE);
    let text = format!("{format}\n");
    if disk::read_if_exists(&path)?.is_none_or(|bytes| bytes != text.as_bytes()) {
        node_atomic_file::write(&path, text).map_err(file_error("write", &path))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;

//! Integrity checks for individual archive files. This module also manages the `head` file, which records the
//! newest complete change log file so that its loss or truncation can be detected.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use node_base_backup::{BaseBackupError, MANIFEST_FILE};

use crate::directory::load_chunk;
use crate::{ArchiveError, ChunkContents, ChunkError, RestorePoint};

const HEAD_FILE: &str = "head";
const READ_BYTES: usize = 1 << 20;
/// Length of the CRC-32C checksum at the end of a file that holds a large transaction's data (bulk payload).
const PAYLOAD_CHECKSUM_BYTES: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileProblem {
    Missing,
    Damaged,
    NewerFormat,
}

/// A file that a restore cannot use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusableFile {
    pub file: PathBuf,
    pub problem: FileProblem,
}

impl fmt::Display for UnusableFile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problem = match self.problem {
            FileProblem::Missing => "is missing",
            FileProblem::Damaged => "is damaged",
            FileProblem::NewerFormat => "was written by a newer version",
        };
        write!(out, "{} {problem}", self.file.display())
    }
}

impl UnusableFile {
    /// Describes the problem of a file that failed an integrity check: damaged if the file exists, otherwise
    /// missing.
    pub fn for_file(file: &Path) -> UnusableFile {
        let problem = if file.exists() { FileProblem::Damaged } else { FileProblem::Missing };
        UnusableFile { file: file.to_owned(), problem }
    }

    /// Converts an error from reading the base backup in `dir` into a report that names the unusable file.
    pub fn from_backup_error(dir: &Path, error: &BaseBackupError) -> UnusableFile {
        match error {
            BaseBackupError::Damaged { path, .. } | BaseBackupError::File { path, .. } => {
                UnusableFile::for_file(path)
            }
            BaseBackupError::NewerFormat { path, .. } => {
                UnusableFile { file: path.clone(), problem: FileProblem::NewerFormat }
            }
            _ => UnusableFile::for_file(&dir.join(MANIFEST_FILE)),
        }
    }
}

/// Reads a change log file up to its first damaged frame. Returns `None` if the file is missing or its header
/// is unreadable.
pub fn read_chunk(path: &Path) -> Result<Option<ChunkContents>, ArchiveError> {
    match load_chunk(path) {
        Ok(content) => Ok(Some(content)),
        Err(ArchiveError::Chunk { source: ChunkError::Damaged | ChunkError::Unreadable(_), .. }) => Ok(None),
        Err(ArchiveError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether the file with a large transaction's data (bulk payload) exists and has a valid checksum.
pub fn is_bulk_payload_intact(path: &Path) -> Result<bool, ArchiveError> {
    let check = || -> io::Result<bool> {
        let mut file = File::open(path)?;
        // Treat an empty payload as damaged. The archive never writes one, and a file of four zero bytes
        // would otherwise pass, because the checksum of no data is zero.
        let mut left = file.metadata()?.len().saturating_sub(PAYLOAD_CHECKSUM_BYTES);
        if left == 0 {
            return Ok(false);
        }
        let (mut checksum, mut buffer) = (0, vec![0; READ_BYTES]);
        while left > 0 {
            let block = &mut buffer[..left.min(READ_BYTES as u64) as usize];
            file.read_exact(block)?;
            checksum = crc32c::crc32c_append(checksum, block);
            left -= block.len() as u64;
        }
        let mut expected = [0; PAYLOAD_CHECKSUM_BYTES as usize];
        file.read_exact(&mut expected)?;
        Ok(checksum.to_le_bytes() == expected)
    };
    match check() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        checked => checked.map_err(ArchiveError::io("read", path)),
    }
}

/// Appends a checksum line to a short text.
pub fn append_checksum(text: &str) -> String {
    format!("{text}\n{:08x}\n", crc32c::crc32c(text.as_bytes()))
}

/// Returns the text that was passed to [`append_checksum`], or `None` if the checksum is wrong.
pub fn strip_checksum(bytes: &[u8]) -> Option<&str> {
    let sealed = str::from_utf8(bytes).ok()?;
    let (text, _) = sealed.strip_suffix('\n')?.rsplit_once('\n')?;
    (append_checksum(text) == sealed).then_some(text)
}

/// Contents of the `head` file, which records the newest complete change log file so that its loss can be
/// detected. Archives of earlier releases have no such file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveHead {
    pub number: u64,
    /// The time of the last restore point in the newest complete change log file.
    pub last: RestorePoint,
}

impl ArchiveHead {
    /// Reads the `head` file, which records a volume's newest complete change log file. A damaged `head` file
    /// is treated as absent, because it holds no user data.
    pub(crate) fn read(volume: &Path) -> Option<ArchiveHead> {
        let bytes = fs::read(volume.join(HEAD_FILE)).ok()?;
        let (number, last) = strip_checksum(&bytes)?.split_once(' ')?;
        Some(ArchiveHead { number: number.parse().ok()?, last: RestorePoint(last.parse().ok()?) })
    }

    /// Atomically replaces the `head` file, which records the volume's newest complete change log file.
    pub fn write(self, volume: &Path) -> Result<(), ArchiveError> {
        let path = volume.join(HEAD_FILE);
        let text = append_checksum(&format!("{} {}", self.number, self.last.0));
        node_atomic_file::write(&path, text).map_err(ArchiveError::io("write", &path))
    }

    pub(crate) fn path(volume: &Path) -> PathBuf {
        volume.join(HEAD_FILE)
    }
}

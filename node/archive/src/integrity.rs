//! Checks of single files of an archive, and the head file, which shows that the newest chunk is missing or truncated.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use node_base_backup::{ABOUT, SeedError};

use crate::directory::content;
use crate::{ArchiveError, ChunkError, Content, Moment};

const HEAD: &str = "head";
const READ_BYTES: usize = 1 << 20;
/// A bulk record ends with the CRC-32C of its content.
const RECORD_CHECKSUM_BYTES: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    Missing,
    Damaged,
    NewerFormat,
}

/// A file that a restore cannot use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub file: PathBuf,
    pub problem: Problem,
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problem = match self.problem {
            Problem::Missing => "is missing",
            Problem::Damaged => "is damaged",
            Problem::NewerFormat => "was written by a newer version",
        };
        write!(out, "{} {problem}", self.file.display())
    }
}

impl Fault {
    /// The fault of a file that failed a check.
    pub fn of(file: &Path) -> Fault {
        let problem = if file.exists() { Problem::Damaged } else { Problem::Missing };
        Fault { file: file.to_owned(), problem }
    }

    /// The fault behind an error of the seed in `dir`.
    pub fn of_seed(dir: &Path, error: &SeedError) -> Fault {
        match error {
            SeedError::Damaged { path, .. } | SeedError::File { path, .. } => Fault::of(path),
            SeedError::Newer { path, .. } => Fault { file: path.clone(), problem: Problem::NewerFormat },
            _ => Fault::of(&dir.join(ABOUT)),
        }
    }
}

/// Reads a chunk up to its first damaged frame. `None`: the file is missing, or not even its beginning is readable.
pub fn read_chunk(path: &Path) -> Result<Option<Content>, ArchiveError> {
    match content(path) {
        Ok(content) => Ok(Some(content)),
        Err(ArchiveError::Chunk { source: ChunkError::Damaged | ChunkError::Unreadable(_), .. }) => Ok(None),
        Err(ArchiveError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether a bulk record exists and has the right checksum.
pub fn is_record_intact(path: &Path) -> Result<bool, ArchiveError> {
    let check = || -> io::Result<bool> {
        let mut file = File::open(path)?;
        // No record is empty, and the checksum of no bytes is zero.
        let mut left = file.metadata()?.len().saturating_sub(RECORD_CHECKSUM_BYTES);
        if left == 0 {
            return Ok(false);
        }
        let (mut checksum, mut buffer) = (0, vec![0; READ_BYTES]);
        while left > 0 {
            let piece = &mut buffer[..left.min(READ_BYTES as u64) as usize];
            file.read_exact(piece)?;
            checksum = crc32c::crc32c_append(checksum, piece);
            left -= piece.len() as u64;
        }
        let mut expected = [0; RECORD_CHECKSUM_BYTES as usize];
        file.read_exact(&mut expected)?;
        Ok(checksum.to_le_bytes() == expected)
    };
    match check() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        checked => checked.map_err(ArchiveError::io("read", path)),
    }
}

/// Appends a checksum line to a short text.
pub fn seal(text: &str) -> String {
    format!("{text}\n{:08x}\n", crc32c::crc32c(text.as_bytes()))
}

/// The text that [`seal`] was given, if its checksum is right.
pub fn unseal(bytes: &[u8]) -> Option<&str> {
    let sealed = str::from_utf8(bytes).ok()?;
    let (text, _) = sealed.strip_suffix('\n')?.rsplit_once('\n')?;
    (seal(text) == sealed).then_some(text)
}

/// The newest chunk that was completed. Archives of earlier releases have no head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    pub number: u64,
    /// The history has marks at least up to this point in time.
    pub last: Moment,
}

impl Head {
    /// A damaged head counts as absent: it holds no data.
    pub(crate) fn read(volume: &Path) -> Option<Head> {
        let bytes = fs::read(volume.join(HEAD)).ok()?;
        let (number, last) = unseal(&bytes)?.split_once(' ')?;
        Some(Head { number: number.parse().ok()?, last: Moment(last.parse().ok()?) })
    }

    /// Writes the head into a volume's directory.
    pub fn write(self, volume: &Path) -> Result<(), ArchiveError> {
        let (path, new) = (volume.join(HEAD), volume.join("head.new"));
        let text = seal(&format!("{} {}", self.number, self.last.0));
        fs::write(&new, text).and_then(|()| fs::rename(&new, &path)).map_err(ArchiveError::io("write", &path))
    }

    pub(crate) fn path(volume: &Path) -> PathBuf {
        volume.join(HEAD)
    }
}

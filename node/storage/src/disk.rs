//! Files, and how much room there is for them.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, fadvise, statvfs};

/// [`Space::reserve`], unless a tenth of the disk is less.
const RESERVE_BYTES: u64 = 64 << 20;

#[derive(Debug, thiserror::Error)]
#[error("failed to {action} {path:?}")]
pub struct FileError {
    action: &'static str,
    path: PathBuf,
    pub(crate) source: io::Error,
}

impl FileError {
    pub(crate) fn is_full(&self) -> bool {
        is_full(&self.source)
    }
}

/// For `map_err`: what was tried, and on which file.
pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError { action, path: path.to_owned(), source }
}

/// True if there was no room: the same may work later.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// What a file holds; `None` if there is none.
pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("read", path)(error)),
    }
}

/// Whether there was something to remove.
pub(crate) fn removed(removal: io::Result<()>) -> io::Result<bool> {
    match removal {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Takes a directory for this process, until the file is closed.
pub(crate) fn take(dir: &Path) -> io::Result<File> {
    let file = OpenOptions::new().create(true).truncate(false).write(true).open(dir.join("lock"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(io::Error::other("another process uses it")),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Makes it durable which files the directory holds.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

pub(crate) struct Space {
    pub(crate) total: u64,
    pub(crate) free: u64,
}

impl Space {
    /// With less free space a storage node takes no more proposals, except those that free space.
    pub(crate) fn reserve(&self) -> u64 {
        RESERVE_BYTES.min(self.total / 10)
    }
}

/// Space of the file system that holds `path`.
pub(crate) fn space(path: &Path) -> io::Result<Space> {
    let found = statvfs(path)?;
    Ok(Space { total: found.f_blocks * found.f_frsize, free: found.f_bavail * found.f_frsize })
}

/// Lets the system forget what it has cached of a file, so that the next read comes from the disk.
pub(crate) fn forget_cached(file: &File) {
    // It is advice: whether it is taken does not matter.
    let _ = fadvise(file, 0, None, Advice::DontNeed);
}

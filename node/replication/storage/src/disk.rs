//! File system helpers and free disk space checks.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

pub(crate) use node_atomic_file::sync_dir;
use rustix::fs::statvfs;

/// Upper limit of [`DiskSpace::reserve`].
const RESERVE_BYTES: u64 = 64 << 20;

#[derive(Debug, thiserror::Error)]
#[error("failed to {action} {path:?}")]
pub struct FileError {
    action: &'static str,
    path: PathBuf,
    pub(crate) source: io::Error,
}

impl FileError {
    pub(crate) fn is_disk_full(&self) -> bool {
        is_disk_full(&self.source)
    }
}

/// Returns a `map_err` adapter that records the failed action and the file.
pub(crate) fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError { action, path: path.to_owned(), source }
}

/// Returns whether the disk or quota is full, in which case a retry may succeed.
pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Reads a file, or returns `None` if it does not exist.
pub(crate) fn read_if_exists(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(file_error("read", path)(error)),
    }
}

/// Treats "not found" as success for a removal. Returns whether anything was removed.
pub(crate) fn ignore_not_found(removal: io::Result<()>) -> io::Result<bool> {
    match removal {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Locks a directory for this process until the returned file is closed.
pub(crate) fn lock_dir(dir: &Path) -> io::Result<File> {
    let file = OpenOptions::new().create(true).truncate(false).write(true).open(dir.join("lock"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(io::Error::other("the directory is locked by another process")),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

pub struct DiskSpace {
    pub total: u64,
    pub free: u64,
}

impl DiskSpace {
    /// Returns the free space below which a storage node rejects proposals, except those that free space.
    pub(crate) fn reserve(&self) -> u64 {
        RESERVE_BYTES.min(self.total / 10)
    }
}

/// Returns the total and free space of the file system that contains `path`.
pub fn space(path: &Path) -> io::Result<DiskSpace> {
    let found = statvfs(path)?;
    Ok(DiskSpace { total: found.f_blocks * found.f_frsize, free: found.f_bavail * found.f_frsize })
}

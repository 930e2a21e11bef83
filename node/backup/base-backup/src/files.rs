//! File operations for base backups: hard-linking, copying and checksum verification.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use xxhash_rust::xxh3::Xxh3Default;

use crate::{BackupFile, BaseBackupError};

const READ_BYTES: usize = 1 << 20;
/// Number of threads that verify checksums in parallel.
const VERIFY_THREADS: usize = 4;

/// Returns a `map_err` adapter that records the failed action and the file.
pub(crate) fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> BaseBackupError {
    move |source| {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                BaseBackupError::DiskFull { action, path, source }
            }
            _ => BaseBackupError::File { action, path, source },
        }
    }
}

/// Creates an empty file. An existing file is unlinked, never truncated, because it may be a hard link to a
/// live SSTable.
pub(crate) fn create_file(path: &Path) -> Result<File, BaseBackupError> {
    unlink(path)?;
    File::create_new(path).map_err(file_error("write", path))
}

/// Removes a file if it exists.
pub(crate) fn unlink(path: &Path) -> Result<(), BaseBackupError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(file_error("replace", path)(error)),
        _ => Ok(()),
    }
}

/// Returns whether both paths exist and refer to the same file or directory.
pub(crate) fn is_same_file(one: &Path, other: &Path) -> bool {
    let identity = |path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    identity(one).is_some_and(|one| Some(one) == identity(other))
}

/// Hard-links `from` to `to` and returns true. If linking fails, makes a verified copy and returns false.
pub(crate) fn link_or_copy(from: &Path, to: &Path, checksum: u128) -> Result<bool, BaseBackupError> {
    if is_same_file(from, to) {
        return Ok(true);
    }
    unlink(to)?;
    // The link error can be ignored: if its cause matters, the copy fails too.
    fs::hard_link(from, to).map(|()| true).or_else(|_| copy_verified(from, to, checksum).map(|()| false))
}

/// Copies a file and verifies its checksum while copying.
pub(crate) fn copy_verified(from: &Path, to: &Path, checksum: u128) -> Result<(), BaseBackupError> {
    let mut source = File::open(from).map_err(file_error("read", from))?;
    let mut target = create_file(to)?;
    let sum = stream_with_checksum(&mut source, |block| target.write_all(block))
        .map_err(file_error("copy to", to))?;
    check_checksum(from, sum, checksum)
}

/// Reports the file as damaged unless the checksums are equal.
pub(crate) fn check_checksum(path: &Path, actual: u128, expected: u128) -> Result<(), BaseBackupError> {
    match actual == expected {
        true => Ok(()),
        false => {
            Err(BaseBackupError::Damaged { path: path.to_owned(), reason: "checksum mismatch".to_owned() })
        }
    }
}

/// Creates the parent directories of all files and returns them, parents before children.
pub(crate) fn create_directories(into: &Path, files: &[BackupFile]) -> Result<Vec<PathBuf>, BaseBackupError> {
    let mut all = BTreeSet::from([into.to_owned()]);
    for part in files {
        let inner = Path::new(&part.path).ancestors().skip(1);
        all.extend(inner.filter(|inner| !inner.as_os_str().is_empty()).map(|inner| into.join(inner)));
    }
    for dir in &all {
        fs::create_dir_all(dir).map_err(file_error("create", dir))?;
    }
    Ok(all.into_iter().collect())
}

/// Makes files and directories durable.
pub(crate) fn sync_all(paths: impl IntoIterator<Item = PathBuf>) -> Result<(), BaseBackupError> {
    for path in paths {
        File::open(&path)
            .and_then(|file| node_os::file::sync_all(&file))
            .map_err(file_error("write", &path))?;
    }
    Ok(())
}

pub(crate) fn checksum(bytes: &[u8]) -> u128 {
    xxhash_rust::xxh3::xxh3_128(bytes)
}

/// Reads a file's content block by block, passes each block to `consume`, and returns the checksum of the
/// whole content.
pub(crate) fn stream_with_checksum(
    from: &mut impl Read,
    mut consume: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<u128> {
    let (mut hasher, mut block) = (Xxh3Default::new(), vec![0; READ_BYTES]);
    loop {
        let count = from.read(&mut block)?;
        if count == 0 {
            return Ok(hasher.digest128());
        }
        hasher.update(&block[..count]);
        consume(&block[..count])?;
    }
}

/// Verifies the checksums of all files in parallel.
pub(crate) fn verify(dir: &Path, files: &[BackupFile]) -> Result<(), BaseBackupError> {
    let (next, found) = (AtomicUsize::new(0), Mutex::new(Ok(())));
    let verify_one = |part: &BackupFile| {
        let path = dir.join(&part.path);
        let sum = File::open(&path).and_then(|mut file| stream_with_checksum(&mut file, |_| Ok(())));
        check_checksum(&path, sum.map_err(file_error("read", &path))?, part.checksum)
    };
    std::thread::scope(|scope| {
        for _ in 0..VERIFY_THREADS {
            scope.spawn(|| {
                while let Some(part) = files.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if let Err(error) = verify_one(part) {
                        next.store(files.len(), Ordering::Relaxed);
                        *found.lock().expect("no thread panics while holding the lock") = Err(error);
                    }
                }
            });
        }
    });
    found.into_inner().expect("no thread panicked while holding the lock")
}

//! Files of seeds: shared, copied, compared.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use xxhash_rust::xxh3::Xxh3Default;

use crate::{Part, SeedError};

const READ_BYTES: usize = 1 << 20;
/// Threads that compare checksums.
const READERS: usize = 4;

/// For `map_err`: what was tried, and on which file.
pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SeedError {
    move |source| {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                SeedError::Full { action, path, source }
            }
            _ => SeedError::File { action, path, source },
        }
    }
}

/// Creates an empty file. An existing name is unlinked, never truncated: it may be a hard link to a live table.
pub(crate) fn create(path: &Path) -> Result<File, SeedError> {
    unlink(path)?;
    File::create_new(path).map_err(failed("write", path))
}

/// Removes a name if it exists.
pub(crate) fn unlink(path: &Path) -> Result<(), SeedError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("replace", path)(error)),
        _ => Ok(()),
    }
}

/// Whether both paths exist and name the same file or directory.
pub(crate) fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    identity(one).is_some_and(|one| Some(one) == identity(other))
}

/// Makes `to` a hard link to `from` (true) or, where the file system cannot, a verified copy (false).
pub(crate) fn link_or_copy(from: &Path, to: &Path, checksum: u128) -> Result<bool, SeedError> {
    if is_same(from, to) {
        return Ok(true);
    }
    unlink(to)?;
    // If the cause of a failed link matters, the copy fails with it too.
    fs::hard_link(from, to).map(|()| true).or_else(|_| copy(from, to, checksum).map(|()| false))
}

/// Copies a file and compares its checksum on the way.
pub(crate) fn copy(from: &Path, to: &Path, checksum: u128) -> Result<(), SeedError> {
    let mut source = File::open(from).map_err(failed("read", from))?;
    let mut target = create(to)?;
    let sum = digest(&mut source, |piece| target.write_all(piece)).map_err(failed("copy to", to))?;
    compare(from, sum, checksum)
}

/// Reports the file as damaged unless the checksums are equal.
pub(crate) fn compare(path: &Path, actual: u128, expected: u128) -> Result<(), SeedError> {
    match actual == expected {
        true => Ok(()),
        false => {
            Err(SeedError::Damaged { path: path.to_owned(), reason: "its checksum is wrong".to_owned() })
        }
    }
}

/// Makes the directories of all files, which are given back, inner ones behind outer ones.
pub(crate) fn directories(into: &Path, files: &[Part]) -> Result<Vec<PathBuf>, SeedError> {
    let mut all = BTreeSet::from([into.to_owned()]);
    for part in files {
        let inner = Path::new(&part.path).ancestors().skip(1);
        all.extend(inner.filter(|inner| !inner.as_os_str().is_empty()).map(|inner| into.join(inner)));
    }
    for dir in &all {
        fs::create_dir_all(dir).map_err(failed("make", dir))?;
    }
    Ok(all.into_iter().collect())
}

/// Makes files and directories durable.
pub(crate) fn sync_all(paths: impl IntoIterator<Item = PathBuf>) -> Result<(), SeedError> {
    for path in paths {
        File::open(&path).and_then(|file| file.sync_all()).map_err(failed("write", &path))?;
    }
    Ok(())
}

pub(crate) fn checksum(bytes: &[u8]) -> u128 {
    xxhash_rust::xxh3::xxh3_128(bytes)
}

/// Gives a file's content away piece by piece. Its checksum.
pub(crate) fn digest(
    from: &mut impl Read,
    mut take: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<u128> {
    let (mut hasher, mut piece) = (Xxh3Default::new(), vec![0; READ_BYTES]);
    loop {
        let count = from.read(&mut piece)?;
        if count == 0 {
            return Ok(hasher.digest128());
        }
        hasher.update(&piece[..count]);
        take(&piece[..count])?;
    }
}

/// Compares the checksums of all files.
pub(crate) fn verify(dir: &Path, files: &[Part]) -> Result<(), SeedError> {
    let (next, found) = (AtomicUsize::new(0), Mutex::new(Ok(())));
    let verify_one = |part: &Part| {
        let path = dir.join(&part.path);
        let sum = File::open(&path).and_then(|mut file| digest(&mut file, |_| Ok(())));
        compare(&path, sum.map_err(failed("read", &path))?, part.checksum)
    };
    std::thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| {
                while let Some(part) = files.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if let Err(error) = verify_one(part) {
                        next.store(files.len(), Ordering::Relaxed);
                        *found.lock().expect("nobody panics while holding it") = Err(error);
                    }
                }
            });
        }
    });
    found.into_inner().expect("nobody panicked while holding it")
}

//! Chooses and creates the directory of a run, and deletes those of dead runs.
//!
//! Invariant: a directory's lock file is locked from its first appearance until its run has ended. A directory without
//! that file, or of another user, is never deleted.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use node_os::host::MEMORY_DIR;
use rustix::fs::{Access, access, statvfs};
use rustix::process::geteuid;
use tempfile::{NamedTempFile, TempDir};

use crate::commands::print_notice;

const PREFIX: &str = "borealis-run-";
const LOCK_FILE: &str = "run.lock";
/// A storage node preallocates 16 MiB of log, and rejects writes once up to 64 MiB are left. The rest is for data.
const FREE_MIB_PER_STORAGE_NODE: u64 = 256;

pub(super) struct RunDirectories {
    /// `None` if the user has chosen the directory, or the host keeps none in memory.
    in_memory: Option<PathBuf>,
    fallback: PathBuf,
}

impl RunDirectories {
    pub(super) fn new(requested: Option<&Path>) -> Self {
        match requested {
            Some(path) => Self { in_memory: None, fallback: path.to_owned() },
            None => Self { in_memory: MEMORY_DIR.map(PathBuf::from), fallback: std::env::temp_dir() },
        }
    }

    /// Returns the directory in which to create that of a run. Tells the user if it is unexpectedly not in memory.
    pub(super) fn choose_parent(&self, storage_nodes: i32) -> &Path {
        let Some(in_memory) = &self.in_memory else { return &self.fallback };
        let needed_mib = u64::from(storage_nodes.unsigned_abs()) * FREE_MIB_PER_STORAGE_NODE;
        let space = access(in_memory, Access::WRITE_OK).and_then(|()| statvfs(in_memory));
        let reason = match space.map(|space| (space.f_bavail * space.f_frsize) >> 20) {
            Ok(free_mib) if free_mib >= needed_mib => return in_memory,
            Ok(free_mib) => format!("has {free_mib} MiB free and needs {needed_mib} MiB"),
            Err(error) => format!("is not usable: {error}"),
        };
        let (fallback, in_memory) = (self.fallback.display(), in_memory.display());
        print_notice(&format!("The cluster's data is in {fallback}, because {in_memory} {reason}."));
        &self.fallback
    }

    /// Deletes the directories of runs that were killed before they could do so.
    pub(super) fn remove_abandoned(&self) {
        let parents = self.in_memory.iter().chain([&self.fallback]);
        for entry in parents.flat_map(fs::read_dir).flatten().flatten() {
            let is_own = entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
                && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == geteuid().as_raw());
            if is_own
                && let Ok(lock) = File::options().write(true).open(entry.path().join(LOCK_FILE))
                && lock.try_lock().is_ok()
            {
                // A directory that cannot be deleted is no reason to fail another run.
                _ = fs::remove_dir_all(entry.path());
            }
        }
    }
}

/// Creates the directory of a run. Other runs leave it alone while the returned file is open.
pub(super) fn create(parent: &Path) -> io::Result<(TempDir, File)> {
    let private = Permissions::from_mode(0o700);
    let dir = tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir_in(parent)?;
    let lock = NamedTempFile::new_in(&dir)?;
    lock.as_file().lock()?;
    let lock = lock.persist(dir.path().join(LOCK_FILE))?;
    Ok((dir, lock))
}

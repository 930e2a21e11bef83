//! Named snapshots, which outlive the change log's retention window. Each is a separate base backup that
//! shares files with the archive's base backups while those exist.
//!
//! ```text
//! DIR/snapshots/NAME/     a snapshot
//! DIR/snapshots/.new/     a snapshot being created
//! DIR/snapshots/.gone/    a snapshot being deleted
//! ```

use std::io;
use std::path::PathBuf;

use node_archive::RestorePoint;
use node_base_backup::BaseBackup;

use crate::disk::{ignore_not_found, sync_dir};
use crate::reads::error_chain;
use crate::rebuild::{RebuildError, rebuild};

/// The snapshots' directory within an archive.
pub(super) const SNAPSHOT_DIR: &str = "snapshots";
const STAGING_DIR: &str = ".new";
const TRASH_DIR: &str = ".gone";

/// The reason why a snapshot's files could not be written or deleted.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("cannot create a snapshot in {dir:?}")]
    Create { dir: PathBuf, source: io::Error },
    #[error("cannot delete snapshot {name}")]
    Delete { name: String, source: io::Error },
    #[error(transparent)]
    Rebuild(#[from] RebuildError),
}

/// A snapshot as reported in the archive's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    pub name: String,
    /// The point in time that the snapshot captures.
    pub restore_point: RestorePoint,
    /// Total size of the snapshot's files.
    pub bytes: u64,
}

/// The snapshots of an archive. A snapshot's name is its directory name.
#[derive(Clone, Debug)]
pub(super) struct SnapshotDirectory {
    archive: PathBuf,
    dir: PathBuf,
}

impl SnapshotDirectory {
    pub(super) fn new(archive: PathBuf) -> SnapshotDirectory {
        SnapshotDirectory { dir: archive.join(SNAPSHOT_DIR), archive }
    }

    /// Lists the usable snapshots, oldest first.
    pub(super) fn list(&self) -> Vec<SnapshotInfo> {
        let entries = std::fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let seeds = names.filter(|name| !name.starts_with('.')).filter_map(|name| {
            let seed = match BaseBackup::open(&self.dir.join(&name)) {
                Ok(seed) => seed,
                Err(error) => {
                    tracing::warn!(name, reason = error_chain(&error), "skipping an unusable snapshot");
                    return None;
                }
            };
            let (restore_point, bytes) =
                (RestorePoint(seed.manifest().created_at_ms), seed.manifest().total_bytes());
            Some(SnapshotInfo { name, restore_point, bytes })
        });
        let mut all: Vec<SnapshotInfo> = seeds.collect();
        all.sort_by(|one, other| (one.restore_point, &one.name).cmp(&(other.restore_point, &other.name)));
        all
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.dir.join(name).exists()
    }

    /// Returns the snapshot taken at exactly this point in time, if there is one.
    pub(super) fn find(&self, restore_point: RestorePoint) -> Option<BaseBackup> {
        let found = self.list().into_iter().find(|one| one.restore_point == restore_point)?;
        BaseBackup::open(&self.dir.join(found.name)).ok()
    }

    /// Creates a snapshot of an archived point in time by replaying the change log since the previous base
    /// backup.
    pub(super) fn create(&self, name: &str, restore_point: RestorePoint) -> Result<(), SnapshotError> {
        let new = self.dir.join(STAGING_DIR);
        let failed = |source| SnapshotError::Create { dir: self.dir.clone(), source };
        ignore_not_found(std::fs::remove_dir_all(&new)).map_err(failed)?;
        std::fs::create_dir_all(&self.dir).map_err(failed)?;
        if let Err(error) = rebuild(&self.archive, restore_point, &new) {
            let _ = std::fs::remove_dir_all(&new);
            return Err(error.into());
        }
        std::fs::rename(&new, self.dir.join(name)).and_then(|()| sync_dir(&self.dir)).map_err(failed)
    }

    /// Deletes a snapshot. A missing snapshot is not an error.
    pub(super) fn remove(&self, name: &str) -> Result<(), SnapshotError> {
        let gone = self.dir.join(TRASH_DIR);
        let remove = || {
            ignore_not_found(std::fs::remove_dir_all(&gone))?;
            // Rename first, so that a partly deleted snapshot is never listed.
            ignore_not_found(std::fs::rename(self.dir.join(name), &gone))?;
            ignore_not_found(std::fs::remove_dir_all(&gone))
        };
        remove().map(drop).map_err(|source| SnapshotError::Delete { name: name.to_owned(), source })
    }
}

//! Prepares an archive volume that was cloned from another cluster's. One snapshot is kept to bootstrap the
//! new cluster. Everything else belongs to the source cluster and is deleted.

use std::io;
use std::path::{Path, PathBuf};

use node_archive::RestorePoint;
use node_base_backup::{BaseBackup, BaseBackupError};

use super::snapshots::{SNAPSHOT_DIR, SnapshotDirectory};
use crate::disk::{ignore_not_found, sync_dir};

/// Directory to which the snapshots that are not kept are moved before they are deleted.
const TRASH_DIR: &str = "gone";

#[derive(Debug, thiserror::Error)]
pub enum ClonedVolumeError {
    #[error("the volume has no snapshot {}: {}", name.as_deref().unwrap_or("at all"), if others.is_empty() { "no snapshots exist".to_owned() } else { format!("the available snapshots are {}", others.join(", ")) })]
    UnknownSnapshot { name: Option<String>, others: Vec<String> },
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error("cannot modify the archive directory {0:?}")]
    Disk(PathBuf, #[source] io::Error),
}

/// Copies the named snapshot, or the newest one, to `into` and deletes everything else in the archive.
/// Returns the snapshot's point in time. Safe to rerun after an interruption.
pub fn extract_snapshot(
    archive: &Path,
    name: Option<&str>,
    into: &Path,
) -> Result<RestorePoint, ClonedVolumeError> {
    let failed = |error| ClonedVolumeError::Disk(archive.to_owned(), error);
    let kept = archive.join(SNAPSHOT_DIR);
    if kept.exists() {
        let mut all = SnapshotDirectory::new(archive.to_owned()).list();
        let found = match name {
            Some(name) => all.iter().position(|one| one.name == name),
            None => all.len().checked_sub(1),
        };
        let Some(found) = found else {
            let others = all.into_iter().map(|one| one.name).collect();
            return Err(ClonedVolumeError::UnknownSnapshot { name: name.map(str::to_owned), others });
        };
        ignore_not_found(std::fs::remove_dir_all(into)).map_err(failed)?;
        let snapshot = BaseBackup::open(&kept.join(all.swap_remove(found).name))?;
        // The other snapshots are removed below, so this one must be intact.
        snapshot.verify()?;
        snapshot.copy_to(into)?;
        sync_dir(archive).map_err(failed)?;
        // After this rename, a rerun uses the copy in `into`.
        ignore_not_found(std::fs::remove_dir_all(archive.join(TRASH_DIR))).map_err(failed)?;
        std::fs::rename(&kept, archive.join(TRASH_DIR)).and_then(|()| sync_dir(archive)).map_err(failed)?;
    }
    let seed = BaseBackup::open(into)?;
    for entry in std::fs::read_dir(archive).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path != into {
            let gone =
                if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
            gone.map_err(failed)?;
        }
    }
    sync_dir(archive).map_err(failed)?;
    Ok(RestorePoint(seed.manifest().created_at_ms))
}

#[cfg(test)]
mod tests {
    use node_base_backup::BaseBackupBuilder;
    use node_core::ids::VersionVector;

    use super::*;
    use crate::base_backup::new_manifest;

    fn snapshot(archive: &Path, name: &str, time_ms: u64) {
        let mut maker = BaseBackupBuilder::new(&archive.join(SNAPSHOT_DIR).join(name));
        maker.write_file("rows/table".to_owned(), name.as_bytes()).expect("there is room");
        let about =
            new_manifest(&VersionVector::new(), "shop".to_owned(), "7".to_owned(), RestorePoint(time_ms));
        maker.finish(about).expect("there is room");
    }

    #[test]
    fn extracting_a_snapshot_deletes_the_rest_of_the_cloned_archive() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (archive, into) = (dir.path().join("archive"), dir.path().join("archive/recovered"));
        let copied = || {
            ignore_not_found(std::fs::remove_dir_all(&archive)).expect("removed");
            snapshot(&archive, "monday", 7);
            snapshot(&archive, "tuesday", 8);
            std::fs::create_dir_all(archive.join("volumes/7")).expect("made");
            std::fs::write(archive.join("lock"), "").expect("written");
        };
        copied();
        let unknown = extract_snapshot(&archive, Some("friday"), &into).expect_err("there is none");
        assert!(
            unknown.to_string().ends_with("friday: the available snapshots are monday, tuesday"),
            "{unknown}"
        );
        assert_eq!(extract_snapshot(&archive, Some("monday"), &into).expect("it is there"), RestorePoint(7));
        let left = || std::fs::read_dir(&archive).expect("it is there").count();
        assert_eq!(
            (left(), std::fs::read(into.join("rows/table")).expect("it is there")),
            (1, b"monday".to_vec())
        );
        assert_eq!(extract_snapshot(&archive, Some("monday"), &into).expect("again"), RestorePoint(7));
        copied();
        assert_eq!(
            extract_snapshot(&archive, None, &into).expect("there are some"),
            RestorePoint(8),
            "the newest"
        );
        assert_eq!(left(), 1);
    }
}

//! Bootstraps a storage node's disk from a restore point in an archive, before the storage node starts.
//!
//! ```text
//! DIR/begun      the names of the bootstraps applied to this disk, one per line; none is applied twice
//! DIR/seed.new   the base backup being downloaded
//! DIR/founder    the volume that this disk joins at its first start, without waiting for the other disks
//! ```
//!
//! In a backtrack, every disk derives the new volume's ID from the bootstrap's name. A disk that still holds
//! the previous volume has never voted in the new one, so it becomes a member immediately, and a write quorum
//! of such disks can serve. An empty disk may replace one that has voted, so it is readmitted instead.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use node_archive::RestorePoint;
use xxhash_rust::xxh3::xxh3_64;

use crate::backup_transfer::{BackupTransferError, fetch_base_backup};
use crate::base_backup;
use crate::certificates::Certificates;
use crate::damage;
use crate::disk::{self, ignore_not_found, sync_dir};
use crate::membership;

/// File that lists the bootstraps already applied to a disk.
const APPLIED_BOOTSTRAPS_FILE: &str = "begun";
const DOWNLOAD_DIR: &str = "seed.new";
const FOUNDER_FILE: &str = "founder";

#[derive(Clone, Debug)]
pub struct DiskBootstrap {
    /// `host:port` of the archive.
    pub archive: String,
    /// Name of the cluster that the archive belongs to.
    pub cluster: String,
    pub certificates: Option<Arc<Certificates>>,
    pub target_time: RestorePoint,
    /// Unique name of this bootstrap. A disk applies each name only once.
    pub name: String,
    /// Whether to overwrite the disk's contents. Otherwise the disk must be empty.
    pub overwrite: bool,
    /// Whether the other storage nodes have already formed the new volume. With `overwrite`, this disk is
    /// then only erased and later copies the data from them, so it does not need the archive.
    pub volume_formed: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    #[error(
        "the disk holds another cluster's data, which would be lost: delete the previous cluster's PersistentVolumeClaims, or choose another cluster name"
    )]
    DiskInUse,
    #[error("cannot fetch the data to restore from the backup archive at {address}")]
    Transfer { address: String, source: BackupTransferError },
    #[error("cannot use the disk {0:?}")]
    Disk(PathBuf, #[source] io::Error),
}

impl DiskBootstrap {
    /// Installs the base backup on the disk, unless this bootstrap was already applied. Safe to rerun after
    /// an interruption.
    pub async fn apply(&self, dir: &Path) -> Result<(), BootstrapError> {
        let failed = |error| BootstrapError::Disk(dir.to_owned(), error);
        let applied_names =
            disk::read_if_exists(&dir.join(APPLIED_BOOTSTRAPS_FILE)).map_err(|error| failed(error.source))?;
        let mut applied_names = String::from_utf8_lossy(&applied_names.unwrap_or_default()).into_owned();
        if applied_names.lines().any(|name| name == self.name) {
            return Ok(());
        }
        applied_names.extend([&self.name, "\n"]);
        if !self.overwrite && dir.join("volume.json").exists() {
            return Err(BootstrapError::DiskInUse);
        }
        let (volume, current_volume) = (self.new_volume_id(), membership::read_volume_id(dir));
        if self.overwrite && current_volume == Some(volume) {
            // This disk has already joined the new volume by copying from its peers, so only record the
            // bootstrap as applied.
            return node_atomic_file::write(&dir.join(APPLIED_BOOTSTRAPS_FILE), &applied_names)
                .map_err(failed);
        }
        if self.overwrite && self.volume_formed {
            tracing::warn!(
                cluster = self.cluster,
                "the cluster was backtracked while this storage node was down; erasing the node's outdated data"
            );
            ignore_not_found(std::fs::remove_dir_all(dir.join(DOWNLOAD_DIR))).map_err(failed)?;
            let erased = remove_backtrack_volume_file(dir).and_then(|()| erase_disk(dir));
            return erased
                .and_then(|()| node_atomic_file::write(&dir.join(APPLIED_BOOTSTRAPS_FILE), &applied_names))
                .map_err(failed);
        }
        let (address, new) = (self.archive.clone(), dir.join(DOWNLOAD_DIR));
        let certificates = self.certificates.as_deref();
        let fetched =
            fetch_base_backup(&address, &self.cluster, certificates, self.target_time.0, &new).await;
        let seed = fetched.map_err(|source| BootstrapError::Transfer { address, source })?;
        tracing::info!(cluster = self.cluster, bytes = seed.manifest().total_bytes(), "base backup received");
        // Record in the `founder` file that this disk may join the new volume immediately. Write it first:
        // the previous volume's files, which prove that, are erased next, and this process may be
        // interrupted.
        if self.overwrite && current_volume.is_some() {
            node_atomic_file::write(&dir.join(FOUNDER_FILE), format!("{volume:016x}")).map_err(failed)?;
        } else if backtrack_volume_id(dir).map_err(failed)? != Some(volume) {
            remove_backtrack_volume_file(dir).map_err(failed)?;
        }
        install_base_backup(dir, &new, &applied_names).map_err(failed)
    }

    /// Returns the ID of the volume that a backtrack creates. The derivation must never change between
    /// releases.
    fn new_volume_id(&self) -> u64 {
        xxh3_64(format!("{} {}", self.cluster, self.name).as_bytes())
    }
}

/// Returns the ID of the volume that a backtrack has assigned to this disk, which joins it without waiting
/// for the other disks. The ID is present only until the storage node's first start.
pub(crate) fn backtrack_volume_id(dir: &Path) -> io::Result<Option<u64>> {
    let text = disk::read_if_exists(&dir.join(FOUNDER_FILE)).map_err(|error| error.source)?;
    Ok(text.and_then(|text| u64::from_str_radix(std::str::from_utf8(&text).ok()?, 16).ok()))
}

pub(crate) fn remove_backtrack_volume_file(dir: &Path) -> io::Result<()> {
    ignore_not_found(std::fs::remove_file(dir.join(FOUNDER_FILE)))?;
    sync_dir(dir)
}

/// Replaces the disk's contents with the downloaded base backup.
fn install_base_backup(dir: &Path, new: &Path, applied_names: &str) -> io::Result<()> {
    erase_disk(dir)?;
    std::fs::rename(new, dir.join(base_backup::BOOTSTRAP_DIR))?;
    sync_dir(dir)?;
    node_atomic_file::write(&dir.join(APPLIED_BOOTSTRAPS_FILE), applied_names)
}

fn erase_disk(dir: &Path) -> io::Result<()> {
    // Delete `volume.json` first, so that after a crash the remaining files belong to no volume.
    for old in ["volume.json", "log", "records", "rows", base_backup::BOOTSTRAP_DIR] {
        let path = dir.join(old);
        ignore_not_found(if path.is_dir() {
            std::fs::remove_dir_all(&path)
        } else {
            std::fs::remove_file(&path)
        })?;
        sync_dir(dir)?;
    }
    damage::clear_damage_marker(dir)
}

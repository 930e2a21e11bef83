//! Creates base backups for an archive that shares no disk with the storage nodes. A backup is built from the
//! previous one and the change log, sharing unchanged files, or else fetched from a storage node.

use std::io;
use std::path::Path;
use std::time::Duration;

use node_archive::Archive;
use node_base_backup::BaseBackup;
use tokio::sync::watch;
use tokio::time;
use tokio_util::sync::CancellationToken;

use super::{ArchiveConfig, ArchiveStatus};
use crate::backup_transfer::{BackupTransferError, fetch_base_backup};
use crate::base_backup::now;
use crate::disk::ignore_not_found;
use crate::reads::error_chain;
use crate::rebuild::rebuild;

/// Directory of the base backup being created.
const STAGING_DIR: &str = "making";
/// Delay between attempts to create a base backup.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The reason why the archive could not get a new base backup.
#[derive(Debug, thiserror::Error)]
enum ArchiveBackupError {
    #[error("no storage nodes are configured")]
    NoStorageNodes,
    #[error("failed to fetch a base backup from {address}")]
    Fetch { address: String, source: Box<BackupTransferError> },
    #[error("the storage nodes now hold a different cluster volume than the one that this archive backs up")]
    VolumeChanged,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Creates a base backup whenever the archive needs one, and reports failures through `last_error`.
pub(super) async fn run_backup_loop(
    config: &ArchiveConfig,
    mut status: watch::Receiver<ArchiveStatus>,
    last_error: &watch::Sender<Option<String>>,
    stop: &CancellationToken,
) {
    let archive = Archive::new(&config.dir);
    loop {
        let backup_needed = async {
            status.wait_for(|status| status.needs_base_backup.is_some()).await.ok()?.needs_base_backup
        };
        let volume = tokio::select! { volume = backup_needed => volume, () = stop.cancelled() => return };
        let Some(volume) = volume else { return };
        let volume = format!("{volume:016x}");
        let target_dir = archive.pending_backup_dir(&volume);
        if !target_dir.exists() {
            let result = tokio::select! { result = create_base_backup(config, &volume, &target_dir) => result, () = stop.cancelled() => return };
            let reason = result.err().map(|error| error_chain(&error));
            if let Some(reason) = &reason {
                tracing::warn!(reason, "failed to create a base backup for the archive; retrying");
            }
            last_error.send_replace(reason);
        }
        // Give the archiver time to pick up the new base backup. It checks for one every second.
        tokio::select! { () = time::sleep(RETRY_DELAY) => {}, () = stop.cancelled() => return }
    }
}

async fn create_base_backup(
    config: &ArchiveConfig,
    volume: &str,
    target_dir: &Path,
) -> Result<(), ArchiveBackupError> {
    let (dir, staging_dir) = (config.dir.clone(), config.dir.join(STAGING_DIR));
    ignore_not_found(std::fs::remove_dir_all(&staging_dir))?;
    let into = staging_dir.clone();
    let built = tokio::task::spawn_blocking(move || rebuild(&dir, now(), &into));
    // A backtrack may have replaced the volume in the meantime.
    let is_for_volume = || BaseBackup::open(&staging_dir).is_ok_and(|seed| seed.manifest().volume == volume);
    if !matches!(built.await, Ok(Ok(_))) || !is_for_volume() {
        // The archive has no base backup yet, or its change log has a gap.
        fetch_from_storage(config, &staging_dir).await?;
    }
    if !is_for_volume() {
        return Err(ArchiveBackupError::VolumeChanged);
    }
    Ok(std::fs::rename(&staging_dir, target_dir)?)
}

/// Fetches a base backup from the first storage node that can provide one.
async fn fetch_from_storage(config: &ArchiveConfig, staging_dir: &Path) -> Result<(), ArchiveBackupError> {
    let mut last_error = ArchiveBackupError::NoStorageNodes;
    for address in &config.storage {
        match fetch_base_backup(address, &config.cluster, config.certificates.as_deref(), 0, staging_dir)
            .await
        {
            Ok(_) => return Ok(()),
            Err(error) => {
                last_error = ArchiveBackupError::Fetch { address: address.clone(), source: Box::new(error) }
            }
        }
    }
    Err(last_error)
}

//! Creates base backups of this node's rows, and bootstraps an empty disk from one
//! (`docs/rfcs/0012-base-backups.md`).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use node_archive::RestorePoint;
use node_base_backup::{BACKUP_FORMAT, BackupManifest, BaseBackup, BaseBackupBuilder, BaseBackupError};
use node_core::ids::VersionVector;
use node_core::wire::Membership;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinError;

use crate::backup_transfer;
use crate::connection::Connection;
use crate::disk::ignore_not_found;
use crate::format_versions::{self, FormatError, ROWS_FORMAT};
use crate::inbox::{CheckpointError, DriverInput};
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::rows::{RowStore, RowStoreError, RowStoreFiles};

/// Directory, within the data directory, of the base backup to bootstrap from.
pub(crate) const BOOTSTRAP_DIR: &str = "seed";
/// Directory of the row store within a base backup.
const ROWS_DIR: &str = "rows";
/// Directory of a base backup that is being sent to an archive.
const OUTGOING_DIR: &str = "leaving";
/// Directory, within a new base backup, in which the backup is opened once to check that it is usable.
const TRIAL_DIR: &str = "trial";

/// How long a base backup waits for large transactions to be applied. It must be under one minute, because
/// the requester then asks another node to write the backup to the same directory.
const BULK_APPLY_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(Debug, thiserror::Error)]
pub enum RestoreBackupError {
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error("the snapshot's rows have a format that this build does not support")]
    Format(#[from] FormatError),
    #[error("cannot prepare {0:?} for the snapshot")]
    Dir(PathBuf, #[source] io::Error),
    #[error("the snapshot in {dir:?} has rows at position {found}, but its manifest says {expected}")]
    VectorMismatch { dir: PathBuf, found: Box<VersionVector>, expected: Box<VersionVector> },
}

/// The reason why a storage node could not create a base backup.
#[derive(Debug, thiserror::Error)]
pub enum CreateBackupError {
    #[error("the storage node is stopping")]
    Stopping,
    #[error("the storage node has just lost its disk")]
    DiskLost,
    /// The disk is full. The string is the message with which the node refuses all requests in that state.
    #[error("{0}")]
    DiskFull(String),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(transparent)]
    Rows(#[from] RowStoreError),
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error("the changes copied into the backup end at position {found} instead of {expected}")]
    VectorMismatch { found: Box<VersionVector>, expected: Box<VersionVector> },
    #[error("the copy in {0:?} cannot be opened")]
    Unopenable(PathBuf, #[source] Box<CreateBackupError>),
    #[error("cannot remove {0:?}")]
    RemoveTrialDir(PathBuf, #[source] io::Error),
    #[error(transparent)]
    RemoveOutgoingDir(io::Error),
    #[error(transparent)]
    Task(#[from] JoinError),
}

/// A request for a base backup of all transactions acknowledged so far.
#[derive(Debug)]
pub struct BaseBackupRequest {
    /// The empty directory in which to create the base backup.
    pub into: PathBuf,
    pub reply: oneshot::Sender<Result<(), CreateBackupError>>,
}

/// Serves base backup requests one at a time.
pub(crate) async fn serve_backup_requests(
    shared: Arc<StorageContext>,
    mut requests: mpsc::UnboundedReceiver<BaseBackupRequest>,
) {
    while let Some(BaseBackupRequest { into, reply }) = requests.recv().await {
        let result = create_base_backup(&shared, into).await;
        if let Err(error) = &result {
            tracing::warn!(reason = %error_chain(error), "failed to create a base backup");
        }
        // If the requester has gone, it can still find the base backup on disk.
        let _ = reply.send(result);
    }
}

async fn create_base_backup(shared: &Arc<StorageContext>, into: PathBuf) -> Result<(), CreateBackupError> {
    let stopping = |_| CreateBackupError::Stopping;
    let _hurry = shared.apply_queue.expedite_for_backup();
    let started_at = Instant::now();
    loop {
        let (reply, checkpoint) = oneshot::channel();
        shared.inbox.push(DriverInput::Checkpoint(Box::new(|checkpoint| drop(reply.send(checkpoint)))));
        match checkpoint.await.map_err(stopping)? {
            Ok(()) => break,
            // Retry while a large transaction is being applied, because several gigabytes can take longer
            // than the timeout for getting a consistent copy of the rows.
            Err(_)
                if started_at.elapsed() < BULK_APPLY_TIMEOUT
                    && shared.apply_queue.has_bulk_backlog()
                    && shared.stall_reason.lock().is_none() => {}
            Err(error) => return Err(error.into()),
        }
    }
    let waited = started_at.elapsed();
    let (reply, files) = oneshot::channel();
    shared.apply_queue.request_row_store_files(reply);
    let files = files.await.map_err(stopping)?;
    let files = files.map_err(|error| {
        if error.is_disk_full() {
            CreateBackupError::DiskFull(shared.disk_full_message())
        } else {
            error.into()
        }
    })?;
    let Membership::Member(volume) = *shared.membership.lock() else {
        return Err(CreateBackupError::DiskLost);
    };
    let (at, tables, held) = (files.at.clone(), files.sstables.len(), files.pause);
    let manifest = new_manifest(&files.at, shared.config.cluster.clone(), format!("{volume:016x}"), now());
    let written = tokio::task::spawn_blocking(move || {
        write_base_backup(files, manifest, &into)?;
        verify_openable(&into)
    });
    written.await??;
    tracing::info!(%at, tables, ?waited, ?held, took = ?started_at.elapsed(), "base backup created");
    Ok(())
}

/// Checks a new base backup by opening its rows, as a bootstrapping storage node would. The row store's
/// journal and other small files get their checksums only when they are copied, so damage from before the
/// copy shows only when they are opened.
fn verify_openable(dir: &Path) -> Result<(), CreateBackupError> {
    let backup = BaseBackup::open(dir)?;
    let trial = dir.join(TRIAL_DIR);
    let restored = backup.restore_files(&trial).map_err(CreateBackupError::from);
    let opened = restored.and_then(|()| {
        let (_store, writer) = RowStore::open(&trial.join(ROWS_DIR))?;
        let expected = node_archive::backup_version_vector(backup.manifest());
        match *writer.applied() == expected {
            true => Ok(()),
            false => Err(CreateBackupError::VectorMismatch {
                found: Box::new(writer.applied().clone()),
                expected: Box::new(expected),
            }),
        }
    });
    let cleared = ignore_not_found(std::fs::remove_dir_all(&trial));
    if let Err(error) = opened {
        // Prefer a checksum error, because it names the damaged file.
        backup.verify()?;
        return Err(CreateBackupError::Unopenable(dir.join(ROWS_DIR), Box::new(error)));
    }
    cleared.map(drop).map_err(|error| CreateBackupError::RemoveTrialDir(trial, error))
}

/// Sends a base backup whenever the archive on this connection requests one.
pub(crate) async fn send_backups_to_archive(shared: Arc<StorageContext>, connection: Arc<Connection>) {
    loop {
        connection.backup_requested.notified().await;
        let _guard = shared.backup_transfer_lock.lock().await;
        let outgoing_dir = shared.config.data_dir.join(OUTGOING_DIR);
        // Remove what is left of an interrupted transfer.
        let cleared = ignore_not_found(std::fs::remove_dir_all(&outgoing_dir));
        let result = match cleared {
            Ok(_) => create_base_backup(&shared, outgoing_dir.clone()).await,
            Err(error) => Err(CreateBackupError::RemoveOutgoingDir(error)),
        };
        let (runtime, archive) = (Handle::current(), connection.clone());
        let send = move || {
            let backup = result.and_then(|()| Ok(BaseBackup::open(&outgoing_dir)?));
            let sent = backup_transfer::send_base_backup(
                backup.as_ref().map_err(|error| error as _),
                &archive.sender,
                &runtime,
            );
            ignore_not_found(std::fs::remove_dir_all(&outgoing_dir)).and(sent)
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(send).await {
            tracing::info!(%error, "the transfer of a base backup to an archive was interrupted");
        }
    }
}

/// Returns the current wall-clock time.
pub(crate) fn now() -> RestorePoint {
    RestorePoint(SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64))
}

/// Builds the manifest, without the file list, for a base backup in this build's formats.
pub(crate) fn new_manifest(
    at: &VersionVector,
    cluster: String,
    volume: String,
    created_at: RestorePoint,
) -> BackupManifest {
    BackupManifest {
        format: BACKUP_FORMAT,
        rows_format: format_versions::PURGED_ROWS_FORMAT,
        cluster,
        volume,
        created_at_ms: created_at.0,
        at: at.iter().map(|(writer_slot, end)| (writer_slot.0, end.epoch.0, end.seq.0)).collect(),
        cluster_manifest: None,
        files: Vec::new(),
    }
}

pub(crate) fn write_base_backup(
    files: RowStoreFiles,
    manifest: BackupManifest,
    into: &Path,
) -> Result<(), BaseBackupError> {
    let mut builder = BaseBackupBuilder::new(into);
    for (from, path, checksum) in &files.sstables {
        builder.link_file(from, format!("{ROWS_DIR}/{path}"), *checksum)?;
    }
    for (path, content) in &files.small_files {
        builder.write_file(format!("{ROWS_DIR}/{path}"), content)?;
    }
    let rows_format = manifest.rows_format.max(files.format);
    builder.finish(BackupManifest { rows_format, ..manifest }).map(drop)
}

/// If the disk holds a base backup to bootstrap from, restores it into the row store and returns its version
/// vector. This is repeated at every start until the storage nodes have formed the volume, which is safe
/// because nothing is written before that.
pub(crate) fn restore_bootstrap_backup(
    dir: &Path,
    membership: Membership,
) -> Result<Option<VersionVector>, RestoreBackupError> {
    let backup_dir = dir.join(BOOTSTRAP_DIR);
    let unusable = |error| RestoreBackupError::Dir(dir.to_owned(), error);
    ignore_not_found(std::fs::remove_dir_all(dir.join(OUTGOING_DIR))).map_err(unusable)?;
    if !backup_dir.exists() {
        return Ok(None);
    }
    if let Membership::Member(_) | Membership::Lost(_) = membership {
        // This disk has already joined the volume, so the base backup may be stale. If the disk has lost
        // data, it must copy the current rows from its peers instead.
        remove_bootstrap_backup(dir).map_err(unusable)?;
        return Ok(None);
    }
    let backup = BaseBackup::open(&backup_dir)?;
    let manifest = backup.manifest();
    format_versions::check_format_supported(&backup_dir, u64::from(manifest.rows_format), ROWS_FORMAT)?;
    for old in [ROWS_DIR, "log", "records"] {
        ignore_not_found(std::fs::remove_dir_all(dir.join(old))).map_err(unusable)?;
    }
    backup.restore_files(dir)?;
    let at = node_archive::backup_version_vector(manifest);
    tracing::info!(cluster = manifest.cluster, %at, "initializing this storage node from a base backup");
    Ok(Some(at))
}

/// Deletes the base backup that this disk was bootstrapped from. It is not needed once the storage nodes have
/// formed the volume.
pub(crate) fn remove_bootstrap_backup(dir: &Path) -> io::Result<()> {
    ignore_not_found(std::fs::remove_dir_all(dir.join(BOOTSTRAP_DIR))).map(drop)
}

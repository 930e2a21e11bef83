//! Continuously uploads new archive files to the object store. Uploads are asynchronous, so no write waits
//! for them, and failed uploads are retried later.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use node_archive::{Archive, ArchiveIndex, RestorePoint, UnusableFile, is_volume_id};
use node_base_backup::BaseBackup;
use tokio::sync::watch;
use tokio::time;
use tokio_util::sync::CancellationToken;

use crate::object_names::{ObjectName, VolumeFolderListing};
use crate::ownership::{PrefixOwner, PrefixOwnershipState, random_id};
use crate::upload_planner;
use crate::{Bucket, BucketLocation, ObjectStoreError, file_error};

/// How often the archive directory is checked for new files.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often a cluster retries claiming a backup prefix that another cluster owns, and how often a denied
/// deletion is retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between listings of a folder grows by this much per page of results, because object stores
/// charge per request.
const LIST_INTERVAL_PER_PAGE: Duration = Duration::from_secs(30);
const LIST_PAGE_OBJECTS: usize = 1_000;
const LIST_INTERVAL_MAX: Duration = Duration::from_secs(600);
/// Minimum interval between base backup requests, in case a faulty disk damages every new backup.
const BACKUP_REQUEST_INTERVAL: Duration = Duration::from_secs(300);
/// Time allowed for uploading the last change log chunk at shutdown.
const FINAL_UPLOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// Directory with one marker file for each volume whose change log this archive has uploaded.
const VOLUME_MARKER_DIR: &str = "stored";
/// The file that identifies the multipart upload in progress. Files are uploaded one at a time.
const PENDING_UPLOAD_FILE: &str = "multipart-upload.json";

/// The state of the backup in the object store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UploadStatus {
    /// The earliest and latest points in time that can be restored from the object store.
    pub restorable_range: Option<(RestorePoint, RestorePoint)>,
    /// Why the backup is incomplete or out of date, if it is.
    pub last_error: Option<String>,
}

/// What a cluster may do with its backup prefix.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PrefixAccess {
    /// The cluster writes backups once it owns the backup prefix.
    #[default]
    Write,
    /// The cluster takes the backup prefix from its current owner immediately.
    TakeOver,
    /// The cluster is only a test restore, and never writes to the object store.
    Drill,
}

pub struct Uploader {
    pub location: BucketLocation,
    /// Path to an access key. If unset, the credentials come from the standard AWS chain.
    pub credentials_path: Option<PathBuf>,
    pub cluster: String,
    /// The archive's directory.
    pub archive: PathBuf,
    /// The directory of the cluster's snapshots. Each subdirectory is a named base backup.
    pub snapshots: PathBuf,
    /// Minimum time for which restore points are kept in the object store.
    pub retention: Duration,
    pub access: PrefixAccess,
}

/// The cached listing of a volume's folder in the object store.
#[derive(Default)]
pub(crate) struct CachedFolderListing {
    pub(crate) listing: VolumeFolderListing,
    /// When the folder was last listed. `None` means that the cached listing is invalid.
    pub(crate) listed_at: Option<Instant>,
}

pub(crate) struct UploadSession<'a> {
    pub(crate) uploader: &'a Uploader,
    pub(crate) archive: Archive,
    pub(crate) bucket: Option<Bucket>,
    pub(crate) access: PrefixAccess,
    /// The random ID of this run of the archive process.
    pub(crate) incarnation: String,
    pub(crate) started: u64,
    pub(crate) state: PrefixOwnershipState,
    /// Set while this process owns the backup prefix.
    pub(crate) owner: Option<PrefixOwner>,
    /// The volume that is currently being archived.
    pub(crate) recording: Option<String>,
    /// The index of the local archive, by volume.
    pub(crate) indexes: BTreeMap<String, ArchiveIndex>,
    pub(crate) folders: BTreeMap<String, CachedFolderListing>,
    /// The local snapshots, each with the modification time of its manifest.
    pub(crate) snapshots: BTreeMap<String, (SystemTime, BaseBackup)>,
    /// Local files that failed their checksum. They are not read again.
    pub(crate) damaged: BTreeSet<PathBuf>,
    /// A problem from the last upload cycle that did not stop uploads.
    warning: Option<String>,
    refused_deletion: Option<(Instant, String)>,
    backup_requested_at: Option<Instant>,
    pub(crate) status: watch::Sender<UploadStatus>,
    pub(crate) polled_at: Instant,
}

impl Uploader {
    /// Uploads until `stop` is cancelled, then uploads the last change log chunk. `recording` gives the
    /// volume being archived. `recording` is `None` until the volume is known, and again after archiving has
    /// stopped.
    pub async fn run(
        self,
        mut recording: watch::Receiver<Option<u64>>,
        stop: CancellationToken,
        status: watch::Sender<UploadStatus>,
    ) {
        // Wait until it is known which volume is being archived, because that volume's unfinished change log
        // chunk must not be uploaded.
        let known = recording.wait_for(Option::is_some);
        tokio::select! { _ = known => {}, () = stop.cancelled() => return }
        let mut work = UploadSession::new(&self, None, status);
        let mut excluded = false;
        while !stop.is_cancelled() {
            let now = *recording.borrow();
            let result =
                tokio::select! { result = work.run_cycle(now) => result, () = stop.cancelled() => break };
            excluded = matches!(result, Err(ObjectStoreError::PrefixOwned { .. } | ObjectStoreError::Drill));
            work.publish_status(result);
            let pause = if excluded { RETRY_INTERVAL } else { POLL_INTERVAL };
            tokio::select! { () = time::sleep(pause) => {}, () = stop.cancelled() => {} }
        }
        if !excluded {
            // Wait for the archiver to stop, which completes its last chunk.
            let _ = recording.wait_for(Option::is_none).await;
            let _ = time::timeout(FINAL_UPLOAD_TIMEOUT, work.run_cycle(None)).await;
        }
    }
    pub(crate) fn volume_marker_dir(&self) -> PathBuf {
        self.archive.join(VOLUME_MARKER_DIR)
    }
    pub(crate) fn pending_upload_file(&self) -> PathBuf {
        self.archive.join(PENDING_UPLOAD_FILE)
    }
}

pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Returns the entry names of a directory, or an empty set if it does not exist.
pub(crate) fn entry_names(dir: &Path) -> Result<BTreeSet<String>, ObjectStoreError> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        entries => {
            let entries = entries.map_err(file_error("read", dir))?;
            Ok(entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect())
        }
    }
}

/// Creates a marker file unless it exists.
pub(crate) fn create_marker(path: &Path, text: &str) -> Result<(), ObjectStoreError> {
    if path.exists() {
        return Ok(());
    }
    let dir = path.parent().expect("a marker path has a parent directory");
    fs::create_dir_all(dir).and_then(|()| fs::write(path, text)).map_err(file_error("write", path))
}

impl<'a> UploadSession<'a> {
    pub(crate) fn new(
        uploader: &'a Uploader,
        bucket: Option<Bucket>,
        status: watch::Sender<UploadStatus>,
    ) -> UploadSession<'a> {
        UploadSession {
            uploader,
            archive: Archive::new(&uploader.archive),
            bucket,
            access: uploader.access,
            incarnation: random_id(),
            started: now(),
            state: PrefixOwnershipState::load_or_new(&uploader.archive),
            owner: None,
            recording: None,
            indexes: BTreeMap::new(),
            folders: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            damaged: BTreeSet::new(),
            warning: None,
            refused_deletion: None,
            backup_requested_at: None,
            status,
            polled_at: Instant::now(),
        }
    }

    /// Publishes the upload status, given the result of the last cycle.
    pub(crate) fn publish_status(&mut self, result: Result<(), ObjectStoreError>) {
        let last_error = result.err().map(|error| {
            // Recreate the client on the next cycle, because the credentials may have been rotated.
            self.bucket = None;
            error_chain(&error)
        });
        let last_error = last_error.or_else(|| self.warning.clone());
        if let Some(reason) = &last_error
            && self.status.borrow().last_error.is_none()
        {
            tracing::warn!(reason, "the backup in the object store is out of date");
        }
        let spans = self
            .folders
            .keys()
            .filter(|_| self.owner.is_some())
            .filter_map(|volume| self.restorable_range(volume));
        let span = spans.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)));
        self.status.send_if_modified(|status| {
            let next = UploadStatus { restorable_range: span, last_error };
            std::mem::replace(status, next.clone()) != next
        });
    }

    fn restorable_range(&self, volume: &str) -> Option<(RestorePoint, RestorePoint)> {
        let gaps = self.indexes.get(volume).map(upload_planner::chunks_after_gaps).unwrap_or_default();
        self.folders.get(volume)?.listing.restorable_range(&gaps)
    }

    /// Runs one upload cycle: uploads missing objects, then deletes those that are no longer needed.
    pub(crate) async fn run_cycle(&mut self, recording: Option<u64>) -> Result<(), ObjectStoreError> {
        if self.access == PrefixAccess::Drill {
            return Err(ObjectStoreError::Drill);
        }
        if self.bucket.is_none() {
            let Uploader { location, credentials_path, cluster, .. } = self.uploader;
            self.bucket = Some(Bucket::open(location, credentials_path.as_deref(), cluster)?);
        }
        self.recording = recording.map(|volume| format!("{volume:016x}"));
        if self.owner.is_none() {
            self.claim_prefix().await?;
        }
        // Only the owner aborts, because a copy of the archive's disk may name an upload of the original.
        self.bucket().abort_interrupted_upload(&self.uploader.pending_upload_file()).await;
        let local = self.local_volumes()?;
        self.indexes.retain(|volume, _| local.contains(volume));
        self.damaged.retain(|path| path.exists());
        let unreadable = self.read_snapshots()?;
        let mut volumes = self.own_volumes()?;
        volumes.extend(self.snapshot_volumes()?);
        for volume in &volumes {
            self.refresh_listing(volume).await?;
        }
        for volume in &local {
            create_marker(&self.uploader.volume_marker_dir().join(volume), "")?;
            self.upload_chunks(volume).await?;
            self.upload_base_backups(volume).await?;
        }
        // Check that the latest point is restorable before uploading snapshots, because the archive may get a
        // new base backup during that upload.
        let unrestorable = self.check_latest_restorable();
        let unstored = self.upload_snapshots(unreadable).await?;
        self.delete_expired_objects(&volumes).await?;
        let refused = self.refused_deletion.as_ref().map(|(_, reason)| reason.clone());
        self.warning = unrestorable.or(unstored).or(refused);
        Ok(())
    }

    /// Checks that the newest uploaded change log is restorable, after all intact files have been uploaded.
    /// If it is not, requests a new base backup and returns a warning.
    fn check_latest_restorable(&mut self) -> Option<String> {
        let volume = self.recording.clone()?;
        let (known, listing) = (self.indexes.get(&volume)?, &self.folders.get(&volume)?.listing);
        let (seed, stored) = (known.backups.last()?, listing.chunks_in_order().last()?.last);
        // A new base backup cannot be uploaded until the change log chunk that contains its start time is
        // complete.
        if seed.since > stored || self.restorable_range(&volume).is_some_and(|(_, last)| last == stored) {
            return None;
        }
        if self.backup_requested_at.is_none_or(|when| when.elapsed() >= BACKUP_REQUEST_INTERVAL) {
            self.backup_requested_at = Some(Instant::now());
            self.archive.request_base_backup(&volume);
        }
        let damaged = self.damaged.iter().rev().find(|path| path.starts_with(&self.uploader.archive));
        let cause = damaged.map_or_else(
            || "part of the change log is missing".to_owned(),
            |path| UnusableFile::for_file(path).to_string(),
        );
        Some(format!(
            "the latest point in the object store cannot be restored, because {cause}; a new base backup is being created"
        ))
    }

    pub(crate) fn local_volumes(&self) -> Result<BTreeSet<String>, ObjectStoreError> {
        Ok(entry_names(&self.uploader.archive)?.into_iter().filter(|name| is_volume_id(name)).collect())
    }

    /// Returns the volumes whose changes this archive is recording or has recorded.
    pub(crate) fn own_volumes(&self) -> Result<BTreeSet<String>, ObjectStoreError> {
        let mut volumes = self.local_volumes()?;
        volumes.extend(
            entry_names(&self.uploader.volume_marker_dir())?.into_iter().filter(|name| is_volume_id(name)),
        );
        Ok(volumes)
    }

    pub(crate) fn bucket(&self) -> Bucket {
        self.bucket.clone().expect("the bucket is opened at the start of each upload cycle")
    }

    pub(crate) fn listing_mut(&mut self, volume: &str) -> &mut VolumeFolderListing {
        &mut self.folders.entry(volume.to_owned()).or_default().listing
    }

    /// Refreshes the cached listing of a volume's folder if it has expired. An object with the wrong size is
    /// treated as missing, so that it is uploaded again.
    async fn refresh_listing(&mut self, volume: &str) -> Result<(), ObjectStoreError> {
        if let Some(CachedFolderListing { listing, listed_at: Some(listed) }) = self.folders.get(volume) {
            let pages = u32::try_from(listing.sizes.len() / LIST_PAGE_OBJECTS + 1).unwrap_or(u32::MAX);
            if listed.elapsed() < LIST_INTERVAL_PER_PAGE.saturating_mul(pages).min(LIST_INTERVAL_MAX) {
                return Ok(());
            }
        }
        self.confirm_owner().await?;
        let (bucket, folder) = (self.bucket(), self.state.folder(volume));
        let mut listing = bucket.list_folder(&folder).await?;
        bucket
            .load_manifests(&folder, &mut listing, self.folders.get(volume).map(|folder| &folder.listing))
            .await?;
        self.refresh_index(volume)?;
        let chunks = upload_planner::chunk_names(&self.indexes[volume]).into_iter();
        let chunks =
            chunks.map(|name| (ObjectName::Chunk(name), self.archive.chunk_file(volume, name.number)));
        let records = listing.bulk_payloads.iter().map(|(chunk, name)| {
            (ObjectName::BulkPayload(*chunk, name.clone()), self.archive.bulk_payload_dir(volume).join(name))
        });
        for (object, path) in chunks.chain(records).collect::<Vec<_>>() {
            let sizes = listing.sizes.get(&object).zip(fs::metadata(path).ok());
            if sizes.is_some_and(|(stored, local)| *stored < local.len()) {
                listing.remove(&object);
            }
        }
        self.folders
            .insert(volume.to_owned(), CachedFolderListing { listing, listed_at: Some(Instant::now()) });
        Ok(())
    }

    /// Refreshes the index of a volume's local archive.
    pub(crate) fn refresh_index(&mut self, volume: &str) -> Result<(), ObjectStoreError> {
        let known = self.indexes.entry(volume.to_owned()).or_default();
        *known = self.archive.scan_volume(volume, known, self.recording.as_deref() == Some(volume))?;
        Ok(())
    }

    /// Returns the earliest point in time that must remain restorable.
    pub(crate) fn retention_start(&self) -> RestorePoint {
        RestorePoint(now().saturating_sub(self.uploader.retention.as_millis() as u64))
    }

    /// Returns whether a volume that replaced this one is restorable. Until then, this volume's last state is
    /// kept regardless of its age.
    pub(crate) fn is_superseded(&self, volume: &str) -> bool {
        let last =
            self.folders.get(volume).and_then(|folder| folder.listing.chunks.last()).map(|chunk| chunk.last);
        let others = self.folders.keys().filter(|other| *other != volume);
        self.recording.as_deref() != Some(volume)
            && others.filter_map(|other| self.restorable_range(other)).any(|(_, end)| Some(end) > last)
    }

    /// Deletes objects that are no longer needed. Credentials without delete permission cause a warning but
    /// do not stop uploads.
    async fn delete_expired_objects(&mut self, volumes: &BTreeSet<String>) -> Result<(), ObjectStoreError> {
        if self.refused_deletion.as_ref().is_some_and(|(when, _)| when.elapsed() < RETRY_INTERVAL) {
            return Ok(());
        }
        let deleted = async {
            self.remove_snapshots().await?;
            for volume in volumes {
                self.prune(volume).await?;
            }
            Ok(())
        };
        self.refused_deletion = match deleted.await {
            Ok(()) => None,
            Err(error @ ObjectStoreError::PrefixOwned { .. }) => return Err(error),
            Err(error) => Some((
                Instant::now(),
                format!(
                    "backups are being uploaded, but expired backup files cannot be deleted from the object store: {}",
                    error_chain(&error)
                ),
            )),
        };
        Ok(())
    }

    async fn prune(&mut self, volume: &str) -> Result<(), ObjectStoreError> {
        let marker = self.uploader.volume_marker_dir().join(volume);
        // Never delete the change log of an earlier cluster, for which this archive holds only snapshots.
        let start = if marker.exists() { self.retention_start() } else { RestorePoint::default() };
        let ended = marker.exists() && self.is_superseded(volume);
        let unneeded = upload_planner::plan_deletions(self.listing_mut(volume), start, ended);
        if !unneeded.is_empty() {
            self.confirm_owner().await?;
        }
        for object in unneeded {
            self.remove(volume, &object).await?;
        }
        if !self.local_volumes()?.contains(volume) && self.listing_mut(volume).is_empty() {
            match fs::remove_file(&marker) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.map_err(file_error("remove", &marker))?,
            }
            self.folders.remove(volume);
        }
        Ok(())
    }

    pub(crate) async fn remove(&mut self, volume: &str, object: &ObjectName) -> Result<(), ObjectStoreError> {
        self.bucket().remove(&self.state.folder(volume), object).await?;
        self.listing_mut(volume).remove(object);
        Ok(())
    }
}

/// Formats an error and its sources on one line.
fn error_chain(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", error_chain(source)),
        None => error.to_string(),
    }
}

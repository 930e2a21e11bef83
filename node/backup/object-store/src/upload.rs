//! Uploads a volume's chunks and base backups. Every file is verified first, so that local damage never
//! reaches the object store.

use std::io;
use std::path::Path;
use std::time::Instant;

use node_archive::{ChunkReadStopReason, UnusableFile, is_bulk_payload_intact, read_chunk};
use node_base_backup::{BaseBackup, MANIFEST_FILE};

use crate::object_names::{ChunkName, LatestUploadsManifest, ManifestSummary, ObjectName};
use crate::uploader::{POLL_INTERVAL, UploadSession};
use crate::{ObjectStoreError, upload_planner};

impl UploadSession<'_> {
    /// Converts the error for a deleted or damaged local file into a non-fatal result, so that the file does
    /// not block other uploads.
    pub(crate) fn skip_unreadable_file(
        &mut self,
        uploaded: Result<(), ObjectStoreError>,
    ) -> Result<Option<UnusableFile>, ObjectStoreError> {
        let fault = match uploaded {
            Ok(()) => return Ok(None),
            Err(ObjectStoreError::File { path, source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                UnusableFile::for_file(&path)
            }
            Err(ObjectStoreError::Damaged(fault)) => fault,
            Err(error) => return Err(error),
        };
        if fault.file.exists() && self.damaged.insert(fault.file.clone()) {
            tracing::error!(%fault, "a local backup file is damaged and was not uploaded to the object store");
        }
        Ok(Some(fault))
    }

    /// Fails if one of these files is known to be damaged.
    fn check_undamaged<'p>(&self, mut paths: impl Iterator<Item = &'p Path>) -> Result<(), ObjectStoreError> {
        paths.find(|path| self.damaged.contains(*path)).map_or(Ok(()), |path| Err(damaged_file_error(path)))
    }

    pub(crate) async fn upload_object(
        &mut self,
        volume: &str,
        object: ObjectName,
        from: &Path,
    ) -> Result<(), ObjectStoreError> {
        let record = self.uploader.pending_upload_file();
        self.bucket().upload(&self.state.folder(volume), &object, from, &record).await?;
        self.listing_mut(volume).sizes.remove(&object);
        self.listing_mut(volume).add(object);
        Ok(())
    }

    pub(crate) async fn upload_chunks(&mut self, volume: &str) -> Result<(), ObjectStoreError> {
        self.polled_at = Instant::now();
        self.refresh_index(volume)?;
        for (index, name) in self.upload_plan(volume).chunks {
            let uploaded = self.upload_chunk(volume, index, name).await;
            self.skip_unreadable_file(uploaded)?;
        }
        self.upload_head(volume).await?;
        self.publish_status(Ok(()));
        Ok(())
    }

    fn upload_plan(&self, volume: &str) -> upload_planner::UploadPlan {
        let Some((index, folder)) = self.indexes.get(volume).zip(self.folders.get(volume)) else {
            return upload_planner::UploadPlan::default();
        };
        upload_planner::plan_uploads(
            index,
            &folder.listing,
            self.retention_start(),
            self.is_superseded(volume),
        )
    }

    async fn upload_chunk(
        &mut self,
        volume: &str,
        index: usize,
        name: ChunkName,
    ) -> Result<(), ObjectStoreError> {
        let summary = self.indexes[volume].chunks[index].1.clone();
        let (path, dir) =
            (self.archive.chunk_file(volume, name.number), self.archive.bulk_payload_dir(volume));
        for record in summary.bulk_payloads.iter().map(|record| format!("{record}.rec")) {
            let (from, object) = (dir.join(&record), ObjectName::BulkPayload(name, record));
            if !self.listing_mut(volume).contains(&object) {
                self.check_undamaged([path.as_path(), &from].into_iter())?;
                if !is_bulk_payload_intact(&from)? {
                    return Err(damaged_file_error(&from));
                }
                self.upload_object(volume, object, &from).await?;
            }
        }
        if self.listing_mut(volume).chunks.contains(&name) {
            return Ok(());
        }
        self.check_undamaged([path.as_path()].into_iter())?;
        if !read_chunk(&path)?
            .is_some_and(|read| read.end != ChunkReadStopReason::Damaged && *read.chunk.summary() == summary)
        {
            return Err(damaged_file_error(&path));
        }
        self.confirm_owner().await?;
        self.upload_object(volume, ObjectName::Chunk(name), &path).await
    }

    pub(crate) async fn upload_base_backups(&mut self, volume: &str) -> Result<(), ObjectStoreError> {
        for name in self.upload_plan(volume).backups {
            let dir = self.archive.base_backup_dir(volume, name.since);
            let uploaded = match BaseBackup::open(&dir) {
                Ok(backup) => self.upload_base_backup(volume, ObjectName::BaseBackup(name), &backup).await,
                Err(error) => Err(ObjectStoreError::Damaged(UnusableFile::from_backup_error(&dir, &error))),
            };
            self.skip_unreadable_file(uploaded)?;
        }
        self.upload_head(volume).await
    }

    /// Uploads the missing files of a base backup or snapshot, then its manifest.
    pub(crate) async fn upload_base_backup(
        &mut self,
        volume: &str,
        object: ObjectName,
        backup: &BaseBackup,
    ) -> Result<(), ObjectStoreError> {
        let listing = self.listing_mut(volume);
        listing.drop_files_with_wrong_size(&ManifestSummary::from_manifest(backup.manifest()));
        let missing = backup.manifest().files.iter().filter(|part| !listing.files.contains(&part.checksum));
        let missing: Vec<_> =
            missing.map(|part| (ObjectName::File(part.checksum), backup.dir().join(&part.path))).collect();
        self.check_undamaged(missing.iter().map(|(_, path)| path.as_path()))?;
        for (file, path) in missing {
            if !self.listing_mut(volume).contains(&file) {
                self.upload_object(volume, file, &path).await?;
            }
            // Uploading a whole base backup may take hours, so keep uploading new change log chunks between
            // its files.
            if let Some(recording) =
                self.recording.clone().filter(|_| self.polled_at.elapsed() >= POLL_INTERVAL)
            {
                self.upload_chunks(&recording).await?;
            }
        }
        // The manifest may have been damaged since the base backup was opened.
        BaseBackup::open(backup.dir()).map_err(|error| {
            ObjectStoreError::Damaged(UnusableFile::from_backup_error(backup.dir(), &error))
        })?;
        self.confirm_owner().await?;
        self.upload_object(volume, object.clone(), &backup.dir().join(MANIFEST_FILE)).await?;
        self.listing_mut(volume)
            .set_manifest(&object, Some(ManifestSummary::from_manifest(backup.manifest())));
        Ok(())
    }

    /// Writes the `head` object, which names the newest change log chunk and base backup, so that a restore
    /// can detect their loss.
    async fn upload_head(&mut self, volume: &str) -> Result<(), ObjectStoreError> {
        let location = self.owner.as_ref().map(crate::ownership::PrefixOwner::location).unwrap_or_default();
        let listing = self.listing_mut(volume);
        let Some(chunk) = listing.chunks.last().copied().max(listing.head.as_ref().map(|head| head.chunk))
        else {
            return Ok(());
        };
        let head = LatestUploadsManifest {
            chunk,
            base_backup: listing.backups.keys().next_back().copied(),
            location,
        };
        if listing.head.as_ref() != Some(&head) {
            self.bucket().write_head_object(&self.state.folder(volume), &head).await?;
            self.listing_mut(volume).head = Some(head);
        }
        Ok(())
    }
}

fn damaged_file_error(path: &Path) -> ObjectStoreError {
    ObjectStoreError::Damaged(UnusableFile::for_file(path))
}

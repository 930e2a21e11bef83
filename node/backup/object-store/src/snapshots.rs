//! Uploads and deletes a cluster's snapshots in the object store. The remote listing determines what is
//! uploaded. A remote snapshot is deleted only if this archive has a marker file for it, so an archive that
//! has lost its disk deletes nothing.
//!
//! ```text
//! ARCHIVE/stored-snapshots/NAME    marker file with the snapshot's volume and creation time
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use node_archive::{UnusableFile, is_volume_id};
use node_base_backup::{BaseBackup, MANIFEST_FILE};

use crate::object_names::ObjectName;
use crate::uploader::{UploadSession, create_marker, entry_names};
use crate::{ObjectStoreError, file_error};

const SNAPSHOT_MARKER_DIR: &str = "stored-snapshots";

/// Identifies an uploaded snapshot. The volume and creation time distinguish snapshots that reuse a name.
struct SnapshotMarker {
    name: String,
    volume: String,
    created_at_ms: u64,
}

impl UploadSession<'_> {
    fn marker_path(&self, name: &str) -> PathBuf {
        self.uploader.archive.join(SNAPSHOT_MARKER_DIR).join(name)
    }

    fn read_snapshot_markers(&self) -> Result<Vec<SnapshotMarker>, ObjectStoreError> {
        let mut markers = Vec::new();
        for name in entry_names(&self.uploader.archive.join(SNAPSHOT_MARKER_DIR))? {
            let path = self.marker_path(&name);
            let text =
                String::from_utf8_lossy(&fs::read(&path).map_err(file_error("read", &path))?).into_owned();
            let fields = text.split_once(' ').filter(|(volume, _)| is_volume_id(volume));
            match fields
                .and_then(|(volume, created_at_ms)| Some((volume.to_owned(), created_at_ms.parse().ok()?)))
            {
                Some((volume, created_at_ms)) => markers.push(SnapshotMarker { name, volume, created_at_ms }),
                // A crash left the snapshot's marker file empty. The file is rewritten if the snapshot still
                // exists.
                None => fs::remove_file(&path).map_err(file_error("remove", &path))?,
            }
        }
        Ok(markers)
    }

    /// Returns the volumes of all snapshots that are to be uploaded, kept or deleted.
    pub(crate) fn snapshot_volumes(&self) -> Result<BTreeSet<String>, ObjectStoreError> {
        let local = self.snapshots.values().map(|(_, seed)| seed.manifest().volume.clone());
        Ok(self.read_snapshot_markers()?.into_iter().map(|marker| marker.volume).chain(local).collect())
    }

    /// Opens new local snapshots and returns those that cannot be opened.
    pub(crate) fn read_snapshots(&mut self) -> Result<Vec<(String, UnusableFile)>, ObjectStoreError> {
        let (mut before, mut unreadable) = (std::mem::take(&mut self.snapshots), Vec::new());
        for name in entry_names(&self.uploader.snapshots)?.into_iter().filter(|name| !name.starts_with('.')) {
            let dir = self.uploader.snapshots.join(&name);
            let Ok(modified) = fs::metadata(dir.join(MANIFEST_FILE)).and_then(|found| found.modified())
            else {
                continue;
            };
            let cached = before.remove(&name).filter(|(then, _)| *then == modified);
            match cached.map_or_else(|| BaseBackup::open(&dir), |(_, seed)| Ok(seed)) {
                Ok(seed) => drop(self.snapshots.insert(name, (modified, seed))),
                Err(error) => unreadable.push((name, UnusableFile::from_backup_error(&dir, &error))),
            }
        }
        Ok(unreadable)
    }

    /// Uploads the snapshots that are incomplete in the object store. Returns a warning if a local snapshot
    /// is damaged.
    pub(crate) async fn upload_snapshots(
        &mut self,
        mut failed: Vec<(String, UnusableFile)>,
    ) -> Result<Option<String>, ObjectStoreError> {
        // A damaged local snapshot does not affect the backup while the object store has a complete copy.
        failed.retain(|(name, _)| {
            !self.folders.values().any(|folder| folder.listing.complete_snapshot_time(name).is_some())
        });
        for name in self.snapshots.keys().cloned().collect::<Vec<_>>() {
            let seed = &self.snapshots[&name].1;
            let (volume, created_at_ms) = (seed.manifest().volume.clone(), seed.manifest().created_at_ms);
            create_marker(&self.marker_path(&name), &format!("{volume} {created_at_ms}"))?;
            if self.folders.get(&volume).and_then(|folder| folder.listing.complete_snapshot_time(&name))
                != Some(created_at_ms)
            {
                let seed = seed.clone();
                let uploaded =
                    self.upload_base_backup(&volume, ObjectName::Snapshot(name.clone()), &seed).await;
                failed.extend(self.skip_unreadable_file(uploaded)?.map(|fault| (name, fault)));
            }
        }
        let failed = failed
            .into_iter()
            .find(|(name, _)| self.uploader.snapshots.join(name).join(MANIFEST_FILE).exists());
        Ok(failed.map(|(name, fault)| {
            format!("snapshot {name} cannot be uploaded, because {fault}: delete the snapshot")
        }))
    }

    /// Deletes remote snapshots that were deleted or replaced locally. The remote copy of a locally damaged
    /// snapshot is kept.
    pub(crate) async fn remove_snapshots(&mut self) -> Result<(), ObjectStoreError> {
        for SnapshotMarker { name, volume, created_at_ms } in self.read_snapshot_markers()? {
            let local = self
                .snapshots
                .get(&name)
                .map(|(_, seed)| (seed.manifest().volume.clone(), seed.manifest().created_at_ms));
            let obsolete = match &local {
                Some((new_volume, new_created_at_ms)) => {
                    (new_volume, *new_created_at_ms) != (&volume, created_at_ms)
                }
                None => !self.uploader.snapshots.join(&name).exists(),
            };
            if !obsolete {
                continue;
            }
            let stored = self.listing_mut(&volume).snapshots.get(&name);
            if stored.is_some_and(|stored| {
                stored.as_ref().is_none_or(|stored| stored.created_at_ms == created_at_ms)
            }) {
                self.confirm_owner().await?;
                self.remove(&volume, &ObjectName::Snapshot(name.clone())).await?;
            }
            let path = self.marker_path(&name);
            fs::remove_file(&path).map_err(file_error("remove", &path))?;
            if let Some((volume, created_at_ms)) = local {
                create_marker(&path, &format!("{volume} {created_at_ms}"))?;
            }
        }
        Ok(())
    }
}

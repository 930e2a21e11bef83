//! Decides which cluster may write to a backup prefix (`docs/rfcs/0014-object-stores.md`, "Ownership").
//!
//! ```text
//! PREFIX/CLUSTER/owner    the incarnation of the archive process that may write, and its location
//! ARCHIVE/store.json      this archive's incarnations, and the folders of its volumes
//! ```
//! Every incarnation writes a new random ID to both files. A copy of the archive directory has only the IDs
//! from before it was copied, so at most one of the two can keep writing.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_archive::{ArchiveIndex, ChunkEntry, RestorePoint, read_chunk};
use serde::{Deserialize, Serialize};

use crate::uploader::{PrefixAccess, UploadSession, now};
use crate::{ObjectStoreError, file_error};

const STATE_FILE: &str = "store.json";
/// A cluster that owns the backup prefix but has written nothing for this long is considered lost.
const OWNER_TIMEOUT_MS: u64 = 5 * 60 * 1_000;
/// Maximum tolerated clock difference between two hosts.
const CLOCK_SKEW_MS: u64 = 60_000;
/// How long to wait after writing the `owner` object before reading it back, so that a concurrent claim by
/// another cluster has time to overwrite it. Not every object store supports conditional writes.
const CLAIM_DELAY: Duration = Duration::from_millis(if cfg!(test) { 0 } else { 500 });
/// How many IDs of earlier archive processes are remembered, so that a cluster can return to a bucket that it
/// used before.
const INCARNATIONS_MAX: usize = 64;

/// The content of the `owner` object, which identifies the archive process that may write to the backup
/// prefix.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PrefixOwner {
    #[serde(rename = "run")]
    pub(crate) incarnation: String,
    /// When the archive process claimed the backup prefix, in milliseconds since the Unix epoch.
    #[serde(rename = "claimed")]
    pub(crate) claimed_at_ms: u64,
    pub(crate) host: String,
    /// The archive directory on the owner's host.
    pub(crate) archive: PathBuf,
}

impl PrefixOwner {
    pub(crate) fn location(&self) -> String {
        format!("{}:{}", self.host, self.archive.display())
    }

    /// Returns whether the backup prefix is owned by an archive in a different directory on this host. Such
    /// an archive is considered stopped, not lost.
    fn is_other_local_archive(&self, own: &Path) -> bool {
        let identity = |dir: &Path| fs::metadata(dir).map(|found| (found.dev(), found.ino())).ok();
        identity(&self.archive) != identity(own)
            && PrefixOwnershipState::read(&self.archive)
                .is_some_and(|state| state.incarnations.contains(&self.incarnation))
    }
}

/// What an archive stores on its own disk to prove that it owns a backup prefix.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PrefixOwnershipState {
    /// When this archive first used an object store, in milliseconds since the Unix epoch.
    pub(crate) created: u64,
    /// The random IDs of the processes with which this archive has claimed a backup prefix, oldest first.
    #[serde(rename = "runs")]
    incarnations: Vec<String>,
    /// Alternative folder names for volumes whose default folder holds a different change log.
    folders: BTreeMap<String, String>,
}

impl PrefixOwnershipState {
    /// Reads the ownership state file. A damaged file is treated as absent; the only consequence is that
    /// uploads cannot resume immediately.
    fn read(archive: &Path) -> Option<PrefixOwnershipState> {
        serde_json::from_slice(&fs::read(archive.join(STATE_FILE)).ok()?).ok()
    }

    pub(crate) fn load_or_new(archive: &Path) -> PrefixOwnershipState {
        let new =
            || PrefixOwnershipState { created: now(), incarnations: Vec::new(), folders: BTreeMap::new() };
        PrefixOwnershipState::read(archive).unwrap_or_else(new)
    }

    fn write(&self, archive: &Path) -> Result<(), ObjectStoreError> {
        let path = archive.join(STATE_FILE);
        let json = serde_json::to_vec(self).expect("the ownership state serializes to JSON");
        node_atomic_file::write(&path, json).map_err(file_error("write", &path))
    }

    /// Returns the name of a volume's folder in the object store.
    pub(crate) fn folder(&self, volume: &str) -> String {
        self.folders.get(volume).map_or(volume, String::as_str).to_owned()
    }
}

/// Returns a random ID in the form of a volume ID, so that it can be used as a folder name.
pub(crate) fn random_id() -> String {
    format!("{:016x}", RandomState::new().hash_one(now()))
}

impl UploadSession<'_> {
    /// Makes this process the owner of the backup prefix, or returns an error that identifies the current
    /// owner.
    pub(crate) async fn claim_prefix(&mut self) -> Result<(), ObjectStoreError> {
        let (bucket, archive) = (self.bucket(), &self.uploader.archive);
        let current = bucket.read_owner().await?;
        let continues =
            current.as_ref().is_none_or(|owner| self.state.incarnations.contains(&owner.incarnation));
        if !archive.join(STATE_FILE).exists() {
            self.state.write(archive)?;
        }
        if self.access != PrefixAccess::TakeOver {
            self.check_prefix_available(current.as_ref(), continues).await?;
        }
        let incarnations = &mut self.state.incarnations;
        if !incarnations.contains(&self.incarnation) {
            let in_use = |incarnation: &String| {
                current.as_ref().is_some_and(|owner| owner.incarnation == *incarnation)
            };
            if let Some(oldest) = incarnations
                .iter()
                .position(|incarnation| !in_use(incarnation))
                .filter(|_| incarnations.len() >= INCARNATIONS_MAX)
            {
                incarnations.remove(oldest);
            }
            incarnations.push(self.incarnation.clone());
        }
        self.state.write(archive)?;
        let host = node_os::host::name().unwrap_or_default();
        let path = fs::canonicalize(archive).map_err(file_error("find", archive))?;
        let path = PathBuf::from(path.to_string_lossy().into_owned());
        let owner =
            PrefixOwner { incarnation: self.incarnation.clone(), claimed_at_ms: now(), host, archive: path };
        bucket.set_owner(&owner).await?;
        tokio::time::sleep(CLAIM_DELAY).await;
        self.verify_owner_object(&owner).await?;
        for volume in self.diverged_volumes(continues).await? {
            let folder = random_id();
            tracing::warn!(
                volume,
                folder,
                "the object store holds a different change log for this volume; uploading to a new folder"
            );
            self.state.folders.insert(volume, folder);
        }
        self.state.write(archive)?;
        self.folders.clear();
        (self.owner, self.access) = (Some(owner), PrefixAccess::Write);
        Ok(())
    }

    /// Fails if another cluster has taken over the prefix. Must precede every write that could change the
    /// result of a restore.
    pub(crate) async fn confirm_owner(&mut self) -> Result<(), ObjectStoreError> {
        let owner = self.owner.clone().expect("the prefix is claimed before any write");
        let confirmed = self.verify_owner_object(&owner).await;
        if matches!(confirmed, Err(ObjectStoreError::PrefixOwned { .. })) {
            self.owner = None;
        }
        confirmed
    }

    async fn verify_owner_object(&mut self, own: &PrefixOwner) -> Result<(), ObjectStoreError> {
        match self.bucket().read_owner().await? {
            Some(owner) if owner.incarnation == own.incarnation => Ok(()),
            Some(owner) => Err(self.prefix_owned_error(Some(&owner), OwnershipConflict::TakenOver)),
            None => {
                // The owner object is gone, so other objects were probably deleted too. Invalidate the cached
                // listings.
                self.folders.values_mut().for_each(|folder| folder.listed_at = None);
                self.bucket().set_owner(own).await
            }
        }
    }

    /// Fails unless this archive owns the backup prefix or the current owner is considered lost. `continues`
    /// is true if no other archive has claimed the prefix.
    async fn check_prefix_available(
        &mut self,
        owner: Option<&PrefixOwner>,
        continues: bool,
    ) -> Result<(), ObjectStoreError> {
        if owner.is_some_and(|owner| owner.is_other_local_archive(&self.uploader.archive)) {
            return Err(self.prefix_owned_error(owner, OwnershipConflict::OwnerExists));
        }
        let diverged = self.diverged_volumes(continues).await?;
        if owner.is_some() && continues && diverged.is_empty() {
            return Ok(());
        }
        let own = self.own_volumes()?.into_iter().filter(|volume| !diverged.contains(volume));
        let own: Vec<String> = own.map(|volume| self.state.folder(&volume)).collect();
        let mut others = self.bucket().list_volumes().await?;
        others.retain(|folder| !own.contains(folder));
        let claimed = owner.filter(|_| !continues).map_or(0, |owner| owner.claimed_at_ms);
        // A cluster that ran at the same time as the prefix's owner is a test restore or a copy of that
        // cluster, not its replacement.
        let began = if self.state.incarnations.is_empty() { self.state.created } else { self.started };
        let beside = owner.map(|_| (began + CLOCK_SKEW_MS, OwnershipConflict::RanConcurrently));
        for (since, conflict) in
            beside.into_iter().chain([(now().saturating_sub(OWNER_TIMEOUT_MS), OwnershipConflict::Active)])
        {
            let mut active = claimed > since;
            for folder in &others {
                active = active || self.bucket().has_chunks_since(folder, RestorePoint(since)).await?;
            }
            if active {
                return Err(self.prefix_owned_error(owner, conflict));
            }
        }
        Ok(())
    }

    /// Returns the local volumes for which the newest change log in the object store was not recorded by this
    /// archive.
    async fn diverged_volumes(&self, continues: bool) -> Result<Vec<String>, ObjectStoreError> {
        let mut diverged = Vec::new();
        for volume in self.local_volumes()? {
            let listing = self.bucket().list_folder(&self.state.folder(&volume)).await?;
            let Some(stored) = listing.chunks_in_order().pop() else { continue };
            let index = self.archive.scan_volume(&volume, &ArchiveIndex::default(), false)?;
            let first = index.chunks.iter().find_map(|(_, chunk)| chunk.first.as_ref());
            let pruned_here = continues
                && self.uploader.volume_marker_dir().join(&volume).exists()
                && first.is_none_or(|first| stored.last < first.requested_at);
            if !pruned_here && !self.has_time_entry(&volume, &index, stored.last)? {
                diverged.push(volume);
            }
        }
        Ok(diverged)
    }

    fn has_time_entry(
        &self,
        volume: &str,
        index: &ArchiveIndex,
        time: RestorePoint,
    ) -> Result<bool, ObjectStoreError> {
        for (number, chunk) in &index.chunks {
            let Some((first, last)) = chunk.first.as_ref().zip(chunk.last.as_ref()) else { continue };
            if first.requested_at == time || last.requested_at == time {
                return Ok(true);
            }
            // The object store may hold a shorter version of this change log chunk, uploaded at a shutdown
            // while the chunk was still being written.
            if (first.requested_at..last.requested_at).contains(&time) {
                let content = read_chunk(&self.archive.chunk_file(volume, *number))?;
                let mut entries = content.into_iter().flat_map(|content| content.entries);
                return Ok(entries.any(
                    |entry| matches!(entry, ChunkEntry::TimeIndexEntry(mark) if mark.requested_at == time),
                ));
            }
        }
        Ok(false)
    }

    fn prefix_owned_error(
        &self,
        owner: Option<&PrefixOwner>,
        conflict: OwnershipConflict,
    ) -> ObjectStoreError {
        let owner = owner.map_or_else(|| "location unknown".to_owned(), PrefixOwner::location);
        ObjectStoreError::PrefixOwned { prefix: self.bucket().url(), owner, conflict }
    }
}

/// Why a cluster may not write to a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OwnershipConflict {
    #[error("Backups start once the other cluster has been inactive for five minutes")]
    Active,
    #[error("Backups start once the other cluster's data directory has been removed")]
    OwnerExists,
    #[error(
        "Both clusters have run at the same time, so backups do not start automatically: stop the other cluster and delete the `owner` object under the prefix"
    )]
    RanConcurrently,
    #[error("The other cluster has taken over the backup prefix")]
    TakenOver,
}

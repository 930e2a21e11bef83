//! Decides which cluster may write to a backup prefix (`docs/rfcs/0014-object-stores.md`, "Ownership").
//!
//! ```text
//! PREFIX/CLUSTER/owner    the run of an archive process that may write, and where it is
//! ARCHIVE/store.json      the runs of this archive, and the folders of its volumes
//! ```
//! Every run writes a new random id into both. A copy of the directory has only the ids up to the time of copying, so at most one
//! of the two can continue.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_archive::{Entry, Known, Moment, read_chunk};
use serde::{Deserialize, Serialize};

use crate::copier::{Access, Work, now};
use crate::{StoreError, file};

const STATE: &str = "store.json";
/// An owner that has been silent for this long is considered lost.
const SILENT_MS: u64 = 5 * 60 * 1_000;
/// How far the clocks of two machines may differ.
const CLOCK_SKEW_MS: u64 = 60_000;
/// Of two simultaneous claims the later one overwrites the earlier one within this time. Not every store has conditional writes.
const CLAIM_DELAY: Duration = Duration::from_millis(if cfg!(test) { 0 } else { 500 });
/// Earlier runs are kept so that a cluster can return to a bucket that it used before.
const RUNS_MAX: usize = 64;

/// The content of the `owner` object.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) run: String,
    /// When the run claimed the prefix, in milliseconds since 1970.
    pub(crate) claimed: u64,
    pub(crate) host: String,
    /// The archive's directory on that host.
    pub(crate) archive: PathBuf,
}

impl Owner {
    pub(crate) fn location(&self) -> String {
        format!("{}:{}", self.host, self.archive.display())
    }

    /// Whether the owner's directory is on this machine and is not `own`: then the owner is only stopped, not lost.
    fn exists_beside(&self, own: &Path) -> bool {
        let identity = |dir: &Path| fs::metadata(dir).map(|found| (found.dev(), found.ino())).ok();
        identity(&self.archive) != identity(own)
            && LocalState::read(&self.archive).is_some_and(|state| state.runs.contains(&self.run))
    }
}

/// What an archive remembers about the store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LocalState {
    /// When this archive first used a store, in milliseconds since 1970.
    pub(crate) created: u64,
    /// The ids with which it has claimed a prefix, the oldest first.
    runs: Vec<String>,
    /// The folders of volumes whose usual folder holds a different history.
    folders: BTreeMap<String, String>,
}

impl LocalState {
    /// A damaged file counts as absent, which only withdraws the right to continue at once.
    fn read(archive: &Path) -> Option<LocalState> {
        serde_json::from_slice(&fs::read(archive.join(STATE)).ok()?).ok()
    }

    pub(crate) fn of(archive: &Path) -> LocalState {
        let new = || LocalState { created: now(), runs: Vec::new(), folders: BTreeMap::new() };
        LocalState::read(archive).unwrap_or_else(new)
    }

    fn write(&self, archive: &Path) -> Result<(), StoreError> {
        let (path, new) = (archive.join(STATE), archive.join("store.json.new"));
        let write = || {
            let mut file = File::create(&new)?;
            file.write_all(&serde_json::to_vec(self).expect("plain data becomes JSON"))?;
            file.sync_all()?;
            fs::rename(&new, &path)?;
            File::open(archive)?.sync_all()
        };
        write().map_err(file("write", &path))
    }

    /// The folder in the store that holds a volume.
    pub(crate) fn folder(&self, volume: &str) -> String {
        self.folders.get(volume).map_or(volume, String::as_str).to_owned()
    }
}

/// Has the form of a volume id, so that it can name a folder.
pub(crate) fn random_id() -> String {
    format!("{:016x}", RandomState::new().hash_one(now()))
}

impl Work<'_> {
    /// Makes this run the owner, or says which other cluster is.
    pub(crate) async fn claim(&mut self) -> Result<(), StoreError> {
        let (bucket, archive) = (self.bucket(), &self.copier.archive);
        let current = bucket.owner().await?;
        let continues = current.as_ref().is_none_or(|owner| self.state.runs.contains(&owner.run));
        if !archive.join(STATE).exists() {
            self.state.write(archive)?;
        }
        if self.access != Access::TakeOver {
            self.check_vacancy(current.as_ref(), continues).await?;
        }
        let runs = &mut self.state.runs;
        if !runs.contains(&self.run) {
            let in_use = |run: &String| current.as_ref().is_some_and(|owner| owner.run == *run);
            if let Some(oldest) = runs.iter().position(|run| !in_use(run)).filter(|_| runs.len() >= RUNS_MAX)
            {
                runs.remove(oldest);
            }
            runs.push(self.run.clone());
        }
        self.state.write(archive)?;
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned();
        let path = fs::canonicalize(archive).map_err(file("find", archive))?;
        let path = PathBuf::from(path.to_string_lossy().into_owned());
        let owner = Owner { run: self.run.clone(), claimed: now(), host, archive: path };
        bucket.set_owner(&owner).await?;
        tokio::time::sleep(CLAIM_DELAY).await;
        self.confirm(&owner).await?;
        for volume in self.diverged_volumes(continues).await? {
            let folder = random_id();
            tracing::warn!(
                volume,
                folder,
                "the store has another history of this volume: this one gets a new folder"
            );
            self.state.folders.insert(volume, folder);
        }
        self.state.write(archive)?;
        self.folders.clear();
        (self.owner, self.access) = (Some(owner), Access::Write);
        Ok(())
    }

    /// Fails if another cluster has taken the prefix. Comes before every write that could change what a restore gives.
    pub(crate) async fn confirm_owner(&mut self) -> Result<(), StoreError> {
        let owner = self.owner.clone().expect("nothing is written before the claim");
        let confirmed = self.confirm(&owner).await;
        if matches!(confirmed, Err(StoreError::Occupied { .. })) {
            self.owner = None;
        }
        confirmed
    }

    async fn confirm(&mut self, own: &Owner) -> Result<(), StoreError> {
        match self.bucket().owner().await? {
            Some(owner) if owner.run == own.run => Ok(()),
            Some(owner) => Err(self.occupied(Some(&owner), Conflict::TakenOver)),
            None => {
                // Other objects have probably been removed as well.
                self.folders.values_mut().for_each(|folder| folder.listed = None);
                self.bucket().set_owner(own).await
            }
        }
    }

    /// Fails unless the prefix is this archive's or its owner is lost. `continues`: no other archive has claimed it.
    async fn check_vacancy(&mut self, owner: Option<&Owner>, continues: bool) -> Result<(), StoreError> {
        if owner.is_some_and(|owner| owner.exists_beside(&self.copier.archive)) {
            return Err(self.occupied(owner, Conflict::OwnerExists));
        }
        let diverged = self.diverged_volumes(continues).await?;
        if owner.is_some() && continues && diverged.is_empty() {
            return Ok(());
        }
        let own = self.own_volumes()?.into_iter().filter(|volume| !diverged.contains(volume));
        let own: Vec<String> = own.map(|volume| self.state.folder(&volume)).collect();
        let mut others = self.bucket().volumes().await?;
        others.retain(|folder| !own.contains(folder));
        let claimed = owner.filter(|_| !continues).map_or(0, |owner| owner.claimed);
        // A cluster that ran beside the owner is a drill or a copy, not its recovery.
        let began = if self.state.runs.is_empty() { self.state.created } else { self.started };
        let beside = owner.map(|_| (began + CLOCK_SKEW_MS, Conflict::RanBeside));
        for (since, why) in beside.into_iter().chain([(now().saturating_sub(SILENT_MS), Conflict::Active)]) {
            let mut active = claimed > since;
            for folder in &others {
                active = active || self.bucket().has_written(folder, Moment(since)).await?;
            }
            if active {
                return Err(self.occupied(owner, why));
            }
        }
        Ok(())
    }

    /// The local volumes whose folder ends with history that this archive did not record.
    async fn diverged_volumes(&self, continues: bool) -> Result<Vec<String>, StoreError> {
        let mut diverged = Vec::new();
        for volume in self.local_volumes()? {
            let held = self.bucket().held(&self.state.folder(&volume)).await?;
            let Some(stored) = held.timeline().pop() else { continue };
            let known = self.archive.look(&volume, &Known::default(), false)?;
            let first = known.chunks.iter().find_map(|(_, chunk)| chunk.first.as_ref());
            let pruned_here = continues
                && self.copier.markers().join(&volume).exists()
                && first.is_none_or(|first| stored.last < first.asked);
            if !pruned_here && !self.has_mark(&volume, &known, stored.last)? {
                diverged.push(volume);
            }
        }
        Ok(diverged)
    }

    fn has_mark(&self, volume: &str, known: &Known, moment: Moment) -> Result<bool, StoreError> {
        for (number, chunk) in &known.chunks {
            let Some((first, last)) = chunk.first.as_ref().zip(chunk.last.as_ref()) else { continue };
            if first.asked == moment || last.asked == moment {
                return Ok(true);
            }
            // The store may have a chunk that was still open at a shutdown and has grown since.
            if (first.asked..last.asked).contains(&moment) {
                let content = read_chunk(&self.archive.place_of_chunk(volume, *number))?;
                let mut entries = content.into_iter().flat_map(|content| content.entries);
                return Ok(entries.any(|entry| matches!(entry, Entry::Mark(mark) if mark.asked == moment)));
            }
        }
        Ok(false)
    }

    fn occupied(&self, owner: Option<&Owner>, why: Conflict) -> StoreError {
        let owner = owner.map_or_else(|| "location unknown".to_owned(), Owner::location);
        StoreError::Occupied { prefix: self.bucket().url(), owner, why }
    }
}

/// Why a cluster may not write to a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    #[error("Backups begin when that cluster has been silent for five minutes")]
    Active,
    #[error("Backups begin when that cluster's data directory has been removed")]
    OwnerExists,
    #[error(
        "Both have run at the same time, so backups do not begin by themselves: stop that cluster and delete the object `owner` \
         there"
    )]
    RanBeside,
    #[error("That cluster has taken the prefix over")]
    TakenOver,
}

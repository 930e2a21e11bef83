//! Follows an archive's directory, and puts into the store what is missing there. Nobody waits for it; what the store cannot take
//! now it gets later.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use node_archive::{Archive, Fault, Known, Moment, is_volume};
use node_base_backup::Seed;
use tokio::sync::watch;
use tokio::time;
use tokio_util::sync::CancellationToken;

use crate::names::{Held, Object};
use crate::owner::{LocalState, Owner, random_id};
use crate::rules;
use crate::{Bucket, Keys, Place, StoreError, file};

/// How often it looks for what is new.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(2);
/// How often a cluster that does not own the prefix asks again, and how often a refused deletion is retried.
const RETRY_EVERY: Duration = Duration::from_secs(10);
/// A folder is listed again after this time for each page of its listing, because stores charge for every request.
const LIST_PAGE_EVERY: Duration = Duration::from_secs(30);
const LIST_PAGE_OBJECTS: usize = 1_000;
const LIST_INTERVAL_MAX: Duration = Duration::from_secs(600);
/// A disk that damages every new seed must not cause a seed every few seconds.
const SEED_REQUEST_EVERY: Duration = Duration::from_secs(300);
/// How long the last chunk may take when all ends.
const LAST_CHUNK: Duration = Duration::from_secs(2);
/// Names of the volumes whose history this archive has put into the store.
const STORED: &str = "stored";

/// How the store is doing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreStatus {
    /// The first moment and the last one to which the store can take a cluster back.
    pub span: Option<(Moment, Moment)>,
    /// Why the backup is not complete and current.
    pub trouble: Option<String>,
}

/// What a cluster may do with its backup prefix.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    /// It writes once it owns the prefix.
    #[default]
    Write,
    /// It takes the prefix from its present owner at once.
    TakeOver,
    /// It never writes: it is a restore drill.
    Drill,
}

pub struct Copier {
    pub place: Place,
    /// A file with the keys; without one they are in the environment.
    pub keys: Option<PathBuf>,
    pub cluster: String,
    /// The archive's directory.
    pub archive: PathBuf,
    /// Where the cluster's snapshots are, each a seed under its name.
    pub snapshots: PathBuf,
    /// So long ago a moment may be to which the store can take a cluster back, at least.
    pub retention: Duration,
    pub access: Access,
}

/// A volume's folder in the store.
#[derive(Default)]
pub(crate) struct Folder {
    pub(crate) held: Held,
    /// `None`: `held` is not to be trusted.
    pub(crate) listed: Option<Instant>,
}

pub(crate) struct Work<'a> {
    pub(crate) copier: &'a Copier,
    pub(crate) archive: Archive,
    pub(crate) bucket: Option<Bucket>,
    pub(crate) access: Access,
    /// The id of this run, and when it began.
    pub(crate) run: String,
    pub(crate) started: u64,
    pub(crate) state: LocalState,
    /// Set while this run owns the prefix.
    pub(crate) owner: Option<Owner>,
    /// The volume that is written to.
    pub(crate) recording: Option<String>,
    /// The local archive and the store, both by volume.
    pub(crate) known: BTreeMap<String, Known>,
    pub(crate) folders: BTreeMap<String, Folder>,
    /// The local snapshots, with the modification time of their descriptions.
    pub(crate) snapshots: BTreeMap<String, (SystemTime, Seed)>,
    /// Local files that failed their checksum. They are not read again.
    pub(crate) damaged: BTreeSet<PathBuf>,
    /// What was wrong at the end of the last round without stopping uploads.
    warning: Option<String>,
    refused_deletion: Option<(Instant, String)>,
    seed_requested: Option<Instant>,
    pub(crate) status: watch::Sender<StoreStatus>,
    pub(crate) looked: Instant,
}

impl Copier {
    /// Runs until `stop`, and then for as long as the last chunk takes. `recording`: the volume that is written to, once that is
    /// known; at the end none is.
    pub async fn run(
        self,
        mut recording: watch::Receiver<Option<u64>>,
        stop: CancellationToken,
        status: watch::Sender<StoreStatus>,
    ) {
        // Before that nobody knows which chunk is in the making.
        let known = recording.wait_for(Option::is_some);
        tokio::select! { _ = known => {}, () = stop.cancelled() => return }
        let mut work = Work::new(&self, None, status);
        let mut excluded = false;
        while !stop.is_cancelled() {
            let now = *recording.borrow();
            let done = tokio::select! { done = work.copy(now) => done, () = stop.cancelled() => break };
            excluded = matches!(done, Err(StoreError::Occupied { .. } | StoreError::Drill));
            work.tell(done);
            let pause = if excluded { RETRY_EVERY } else { LOOK_EVERY };
            tokio::select! { () = time::sleep(pause) => {}, () = stop.cancelled() => {} }
        }
        if !excluded {
            // It ends with a complete chunk.
            let _ = recording.wait_for(Option::is_none).await;
            let _ = time::timeout(LAST_CHUNK, work.copy(None)).await;
        }
    }
    pub(crate) fn markers(&self) -> PathBuf {
        self.archive.join(STORED)
    }
}

pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Names in a directory; none if there is no directory.
pub(crate) fn names(dir: &Path) -> Result<BTreeSet<String>, StoreError> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        entries => {
            let entries = entries.map_err(file("read", dir))?;
            Ok(entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect())
        }
    }
}

/// Creates a marker file unless it exists.
pub(crate) fn create_marker(path: &Path, text: &str) -> Result<(), StoreError> {
    if path.exists() {
        return Ok(());
    }
    let dir = path.parent().expect("it is in a directory");
    fs::create_dir_all(dir).and_then(|()| fs::write(path, text)).map_err(file("write", path))
}

impl<'a> Work<'a> {
    pub(crate) fn new(
        copier: &'a Copier,
        bucket: Option<Bucket>,
        status: watch::Sender<StoreStatus>,
    ) -> Work<'a> {
        Work {
            copier,
            archive: Archive::of(&copier.archive),
            bucket,
            access: copier.access,
            run: random_id(),
            started: now(),
            state: LocalState::of(&copier.archive),
            owner: None,
            recording: None,
            known: BTreeMap::new(),
            folders: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            damaged: BTreeSet::new(),
            warning: None,
            refused_deletion: None,
            seed_requested: None,
            status,
            looked: Instant::now(),
        }
    }

    /// Publishes the status.
    pub(crate) fn tell(&mut self, done: Result<(), StoreError>) {
        let trouble = done.err().map(|error| {
            // The keys may have been replaced.
            self.bucket = None;
            text(&error)
        });
        let trouble = trouble.or_else(|| self.warning.clone());
        if let Some(reason) = &trouble
            && self.status.borrow().trouble.is_none()
        {
            tracing::warn!(reason, "the backup in the store is not current");
        }
        let spans =
            self.folders.keys().filter(|_| self.owner.is_some()).filter_map(|volume| self.span(volume));
        let span = spans.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)));
        self.status.send_if_modified(|status| {
            let next = StoreStatus { span, trouble };
            std::mem::replace(status, next.clone()) != next
        });
    }

    fn span(&self, volume: &str) -> Option<(Moment, Moment)> {
        let gaps = self.known.get(volume).map(rules::gaps).unwrap_or_default();
        self.folders.get(volume)?.held.span(&gaps)
    }

    /// Uploads what is missing, and then removes what is no longer needed.
    pub(crate) async fn copy(&mut self, recording: Option<u64>) -> Result<(), StoreError> {
        if self.access == Access::Drill {
            return Err(StoreError::Drill);
        }
        if self.bucket.is_none() {
            let Copier { place, keys, cluster, .. } = self.copier;
            self.bucket = Some(Bucket::open(place, &Keys::read(keys.as_deref())?, cluster)?);
        }
        self.recording = recording.map(|volume| format!("{volume:016x}"));
        if self.owner.is_none() {
            self.claim().await?;
        }
        let local = self.local_volumes()?;
        self.known.retain(|volume, _| local.contains(volume));
        self.damaged.retain(|path| path.exists());
        let unreadable = self.read_snapshots()?;
        let mut volumes = self.own_volumes()?;
        volumes.extend(self.snapshot_volumes()?);
        for volume in &volumes {
            self.list(volume).await?;
        }
        for volume in &local {
            create_marker(&self.copier.markers().join(volume), "")?;
            self.put_chunks(volume).await?;
            self.put_seeds(volume).await?;
        }
        // This comes before the snapshots, during whose upload the archive may get a seed that is not stored yet.
        let unrestorable = self.check_present();
        let unstored = self.put_snapshots(unreadable).await?;
        self.clean_up(&volumes).await?;
        let refused = self.refused_deletion.as_ref().map(|(_, reason)| reason.clone());
        self.warning = unrestorable.or(unstored).or(refused);
        Ok(())
    }

    /// Says so if the newest history in the store cannot be restored although everything intact has been uploaded, and asks the
    /// archive for a new seed.
    fn check_present(&mut self) -> Option<String> {
        let volume = self.recording.clone()?;
        let (known, held) = (self.known.get(&volume)?, &self.folders.get(&volume)?.held);
        let (seed, stored) = (known.seeds.last()?, held.timeline().last()?.last);
        // The chunk with a new seed's first mark is not complete yet.
        if seed.since > stored || self.span(&volume).is_some_and(|(_, last)| last == stored) {
            return None;
        }
        if self.seed_requested.is_none_or(|when| when.elapsed() >= SEED_REQUEST_EVERY) {
            self.seed_requested = Some(Instant::now());
            self.archive.request_seed(&volume);
        }
        let damaged = self.damaged.iter().rev().find(|path| path.starts_with(&self.copier.archive));
        let cause =
            damaged.map_or_else(|| "part of it is missing".to_owned(), |path| Fault::of(path).to_string());
        Some(format!(
            "the newest history in the store cannot be restored, because {cause}: a new seed is being made"
        ))
    }

    pub(crate) fn local_volumes(&self) -> Result<BTreeSet<String>, StoreError> {
        Ok(names(&self.copier.archive)?.into_iter().filter(|name| is_volume(name)).collect())
    }

    /// The volumes whose history this archive records or has recorded.
    pub(crate) fn own_volumes(&self) -> Result<BTreeSet<String>, StoreError> {
        let mut volumes = self.local_volumes()?;
        volumes.extend(names(&self.copier.markers())?.into_iter().filter(|name| is_volume(name)));
        Ok(volumes)
    }

    pub(crate) fn bucket(&self) -> Bucket {
        self.bucket.clone().expect("it is opened before anything else")
    }

    pub(crate) fn held(&mut self, volume: &str) -> &mut Held {
        &mut self.folders.entry(volume.to_owned()).or_default().held
    }

    /// Lists a volume's folder if that is due. An object with the wrong size counts as missing, so that it is uploaded again.
    async fn list(&mut self, volume: &str) -> Result<(), StoreError> {
        if let Some(Folder { held, listed: Some(listed) }) = self.folders.get(volume) {
            let pages = u32::try_from(held.sizes.len() / LIST_PAGE_OBJECTS + 1).unwrap_or(u32::MAX);
            if listed.elapsed() < LIST_PAGE_EVERY.saturating_mul(pages).min(LIST_INTERVAL_MAX) {
                return Ok(());
            }
        }
        self.confirm_owner().await?;
        let (bucket, folder) = (self.bucket(), self.state.folder(volume));
        let mut held = bucket.held(&folder).await?;
        bucket.describe(&folder, &mut held, self.folders.get(volume).map(|folder| &folder.held)).await?;
        self.look(volume)?;
        let chunks = rules::names(&self.known[volume]).into_iter();
        let chunks =
            chunks.map(|name| (Object::Chunk(name), self.archive.place_of_chunk(volume, name.number)));
        let records = held.records.iter().map(|(chunk, name)| {
            (Object::Record(*chunk, name.clone()), self.archive.place_of_records(volume).join(name))
        });
        for (object, path) in chunks.chain(records).collect::<Vec<_>>() {
            let sizes = held.sizes.get(&object).zip(fs::metadata(path).ok());
            if sizes.is_some_and(|(stored, local)| *stored < local.len()) {
                held.remove(&object);
            }
        }
        self.folders.insert(volume.to_owned(), Folder { held, listed: Some(Instant::now()) });
        Ok(())
    }

    /// Brings the view of a local volume up to date.
    pub(crate) fn look(&mut self, volume: &str) -> Result<(), StoreError> {
        let known = self.known.entry(volume.to_owned()).or_default();
        *known = self.archive.look(volume, known, self.recording.as_deref() == Some(volume))?;
        Ok(())
    }

    /// Points in time before this one need not be restorable.
    pub(crate) fn retention_start(&self) -> Moment {
        Moment(now().saturating_sub(self.copier.retention.as_millis() as u64))
    }

    /// Whether a later volume can be restored. Until then a volume's last state is kept, however old it is.
    pub(crate) fn is_superseded(&self, volume: &str) -> bool {
        let last =
            self.folders.get(volume).and_then(|folder| folder.held.chunks.last()).map(|chunk| chunk.last);
        let others = self.folders.keys().filter(|other| *other != volume);
        self.recording.as_deref() != Some(volume)
            && others.filter_map(|other| self.span(other)).any(|(_, end)| Some(end) > last)
    }

    /// Deletes what is no longer needed. Keys that may not delete do not stop uploads.
    async fn clean_up(&mut self, volumes: &BTreeSet<String>) -> Result<(), StoreError> {
        if self.refused_deletion.as_ref().is_some_and(|(when, _)| when.elapsed() < RETRY_EVERY) {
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
            Err(error @ StoreError::Occupied { .. }) => return Err(error),
            Err(error) => Some((
                Instant::now(),
                format!("uploads work, but old objects cannot be deleted: {}", text(&error)),
            )),
        };
        Ok(())
    }

    async fn prune(&mut self, volume: &str) -> Result<(), StoreError> {
        let marker = self.copier.markers().join(volume);
        // The history of an earlier cluster, of which only snapshots are left here, is never removed.
        let start = if marker.exists() { self.retention_start() } else { Moment::default() };
        let ended = marker.exists() && self.is_superseded(volume);
        let unneeded = rules::unneeded(self.held(volume), start, ended);
        if !unneeded.is_empty() {
            self.confirm_owner().await?;
        }
        for object in unneeded {
            self.remove(volume, &object).await?;
        }
        if !self.local_volumes()?.contains(volume) && self.held(volume).is_empty() {
            match fs::remove_file(&marker) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.map_err(file("remove", &marker))?,
            }
            self.folders.remove(volume);
        }
        Ok(())
    }

    pub(crate) async fn remove(&mut self, volume: &str, object: &Object) -> Result<(), StoreError> {
        self.bucket().remove(&self.state.folder(volume), object).await?;
        self.held(volume).remove(object);
        Ok(())
    }
}

/// An error with its reasons, for a person.
fn text(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", text(source)),
        None => error.to_string(),
    }
}

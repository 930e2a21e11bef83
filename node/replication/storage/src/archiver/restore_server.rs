//! Serves restore points, as base backups, to the disks of a new or backtracked cluster. All requests for one
//! point in time get identical data. Also handles the commands that create and delete snapshots.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_archive::{Archive, ArchiveError, RestorePoint};
use node_base_backup::{BaseBackup, BaseBackupError};
use node_core::ids::{Incarnation, StorageId};
use node_core::wire::{Membership, PeerIdentity, Reply, Request};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinError;
use tokio::time::{self, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::snapshots::{SnapshotDirectory, SnapshotError};
use super::{
    ArchiveCommand, ArchiveConfig, ArchiveRequest, ArchiveStatus, RECOVERED_DIR, StandaloneArchiveListeners,
    is_disk_nearly_full, recovered_restore_point,
};
use crate::backup_transfer;
use crate::base_backup::now;
use crate::certificates::NodeRole;
use crate::disk::ignore_not_found;
use crate::node::random_id;
use crate::rebuild::{RebuildError, rebuild};
use crate::transport::{self, IncomingConnection};

/// Directory of the base backups built for requested restore points.
const RESTORE_POINT_DIR: &str = "moments";
/// How long an unused restore point stays cached.
const CACHE_TTL: Duration = Duration::from_secs(600);
const EVICTION_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum wait for a client's next request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum wait for the archive to catch up with a very recent restore target time.
const TIME_INDEX_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The reason why the archive could not prepare a restore point, or create or delete a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveCommandError {
    /// The archive does not cover `target_time`. `before` and `after` are the nearest restore points.
    #[error("cannot restore to {target_time}: {}", node_archive::describe_nearest_points(*.before, *.after))]
    NotRestorable { target_time: RestorePoint, before: Option<RestorePoint>, after: Option<RestorePoint> },
    #[error("the archive's disk is nearly full: delete other snapshots first")]
    DiskNearlyFull,
    #[error("the archive is not currently recording the change log")]
    NotRecording,
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error(transparent)]
    Rebuild(RebuildError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Task(#[from] JoinError),
}

struct RestoreServer {
    config: ArchiveConfig,
    dir: PathBuf,
    /// The cached restore points by time. The lock is held while one is being built.
    cache: Mutex<BTreeMap<u64, CachedRestorePoint>>,
    snapshots: SnapshotDirectory,
    status: watch::Sender<ArchiveStatus>,
}

/// A restore point whose base backup has been built.
struct CachedRestorePoint {
    /// When the restore point was last requested or read.
    last_used: Instant,
    /// Each reader of the base backup holds a clone of this `Arc`, which prevents the backup's eviction.
    readers: Arc<()>,
}

impl CachedRestorePoint {
    fn new() -> CachedRestorePoint {
        CachedRestorePoint { last_used: Instant::now(), readers: Arc::new(()) }
    }
}

/// Serves restore points and archive commands until `stop` is cancelled.
pub(super) async fn serve(
    standalone: StandaloneArchiveListeners,
    config: ArchiveConfig,
    status: watch::Sender<ArchiveStatus>,
    stop: CancellationToken,
) {
    let StandaloneArchiveListeners { listener, mut requests } = standalone;
    let dir = config.dir.join(RESTORE_POINT_DIR);
    let certificates = config.certificates.clone();
    let snapshots = SnapshotDirectory::new(config.dir.clone());
    let restore_server = Arc::new(RestoreServer { config, dir, cache: Mutex::default(), snapshots, status });
    restore_server.remove_dir(&restore_server.dir);
    restore_server.publish_snapshots();
    let tasks = TaskTracker::new();
    let accept = {
        let (restore_server, tasks, stop) = (restore_server.clone(), tasks.clone(), stop.clone());
        move |accepted| {
            let (restore_server, stop) = (restore_server.clone(), stop.clone());
            drop(tasks.spawn(async move {
                tokio::select! { () = serve_connection(&restore_server, accepted) => (), () = stop.cancelled() => () }
            }));
        }
    };
    let eviction = async {
        loop {
            time::sleep(EVICTION_INTERVAL).await;
            restore_server.evict_idle(CACHE_TTL).await;
        }
    };
    let command_loop = async {
        let mut refused: Option<(ArchiveCommand, ArchiveCommandError)> = None;
        while let Some(ArchiveRequest { command, reply }) = requests.recv().await {
            let done = match refused.take_if(|(of, _)| *of == command) {
                Some((_, error)) => Err(error),
                None => restore_server.handle_command(&command).await,
            };
            // If the requester has gone, keep the error for its retry.
            if let Err(Err(error)) = reply.send(done) {
                refused = Some((command, error));
            }
        }
        std::future::pending().await
    };
    tokio::select! {
        () = command_loop => {}
        () = transport::serve(listener, certificates, accept, stop.clone()) => {}
        () = eviction => {}
    }
    tasks.close();
    tasks.wait().await;
}

/// Serves one connection from a node that requests a restore point.
async fn serve_connection(restore_server: &Arc<RestoreServer>, accepted: IncomingConnection) {
    let IncomingConnection { remote, sender, mut receiver } = accepted;
    let refuse = |reason: String| {
        tracing::warn!(?remote, reason, "the backup archive refused a restore request");
        let _ = sender.send(&Reply::Refused { reason });
        sender.close();
    };
    let mut greeted = false;
    while let Ok(Ok(Some(requests))) = timeout(REQUEST_TIMEOUT, receiver.recv()).await {
        for request in requests {
            match request {
                Request::Hello { peer: PeerIdentity::Archive { .. }, cluster }
                    if cluster == restore_server.config.cluster =>
                {
                    let certificates = restore_server.config.certificates.as_ref();
                    if let Some(reason) = certificates.and_then(|certificates| {
                        certificates.rejection_reason(receiver.peer_certificate(), NodeRole::Instance)
                    }) {
                        return refuse(reason);
                    }
                    greeted = true;
                    let (id, run, membership) = (StorageId(0), Incarnation(random_id()), Membership::Empty);
                    let _ = sender.send(&Reply::Welcome {
                        id,
                        incarnation: run,
                        membership,
                        zone: String::new(),
                    });
                }
                Request::BaseBackup(time_ms) if greeted => {
                    let found = restore_server.get_or_build(time_ms).await;
                    let (runtime, sender) = (Handle::current(), sender.clone());
                    let send = move || {
                        let seed = found.as_ref().map(|(seed, _)| seed).map_err(|error| error as _);
                        backup_transfer::send_base_backup(seed, &sender, &runtime)
                    };
                    let sent = tokio::task::spawn_blocking(send).await;
                    restore_server.touch(time_ms).await;
                    tracing::info!(
                        ?remote,
                        "moment" = time_ms,
                        whole = matches!(sent, Ok(Ok(()))),
                        "the backup archive sent the data for a restore"
                    );
                }
                _ => {
                    return refuse(format!(
                        "this is the archive of cluster {}; it only serves data for restores",
                        restore_server.config.cluster
                    ));
                }
            }
        }
    }
}

impl RestoreServer {
    async fn handle_command(&self, command: &ArchiveCommand) -> Result<(), ArchiveCommandError> {
        let changed = match command {
            ArchiveCommand::PrepareRestore(target_time) => {
                return self.get_or_build(target_time.0).await.map(drop);
            }
            ArchiveCommand::CreateSnapshot(name) if self.snapshots.contains(name) => Ok(()),
            ArchiveCommand::CreateSnapshot(name) => self.create_snapshot(name).await,
            ArchiveCommand::DeleteSnapshot(name) => self.snapshots.remove(name).map_err(Into::into),
        };
        self.publish_snapshots();
        changed
    }

    /// Creates a snapshot of all transactions acknowledged so far.
    async fn create_snapshot(&self, name: &str) -> Result<(), ArchiveCommandError> {
        if is_disk_nearly_full(&self.config.dir) {
            return Err(ArchiveCommandError::DiskNearlyFull);
        }
        let last = self.wait_until_archived(now()).await.map_err(|_| ArchiveCommandError::NotRecording)?;
        let (snapshots, name) = (self.snapshots.clone(), name.to_owned());
        let made = tokio::task::spawn_blocking(move || snapshots.create(&name, last)).await;
        Ok(made??)
    }

    fn publish_snapshots(&self) {
        let all = self.snapshots.list();
        self.status.send_modify(|status| status.snapshots = all);
    }

    /// Returns the base backup for a point in time, building it on first use. It is not evicted while the
    /// returned guard is held.
    async fn get_or_build(&self, target_time: u64) -> Result<(BaseBackup, Arc<()>), ArchiveCommandError> {
        if recovered_restore_point(&self.config.dir) == Some(RestorePoint(target_time)) {
            let seed = BaseBackup::open(&self.config.dir.join(RECOVERED_DIR))?;
            return Ok((seed, Arc::default()));
        }
        let mut made = self.cache.lock().await;
        let path = self.dir.join(target_time.to_string());
        if !made.contains_key(&target_time)
            && let Err(error) = self.build_restore_point(RestorePoint(target_time), &path).await
        {
            self.remove_dir(&path);
            return Err(error);
        }
        let made = made.entry(target_time).or_insert_with(CachedRestorePoint::new);
        made.last_used = Instant::now();
        let seed = BaseBackup::open(&path)?;
        Ok((seed, made.readers.clone()))
    }

    async fn build_restore_point(
        &self,
        target_time: RestorePoint,
        path: &Path,
    ) -> Result<(), ArchiveCommandError> {
        std::fs::create_dir_all(&self.dir)?;
        if let Some(snapshot) = self.snapshots.find(target_time) {
            // Verify the snapshot now, because a backtrack stops the cluster before the files are sent. Copy
            // it, because the snapshot may be deleted while it is being read.
            let into = path.to_owned();
            let placed =
                tokio::task::spawn_blocking(move || snapshot.verify().and_then(|()| snapshot.copy_to(&into)));
            return Ok(placed.await??);
        }
        self.wait_until_archived(target_time).await?;
        let (archive, into) = (self.config.dir.clone(), path.to_owned());
        let built = tokio::task::spawn_blocking(move || rebuild(&archive, target_time, &into)).await;
        built?.map(drop).map_err(|error| match error {
            RebuildError::Archive(ArchiveError::NotCovered { before, after }) => {
                ArchiveCommandError::NotRestorable { target_time, before, after }
            }
            error => ArchiveCommandError::Rebuild(error),
        })
    }

    /// Resets a restore point's idle time.
    async fn touch(&self, target_time: u64) {
        if let Some(made) = self.cache.lock().await.get_mut(&target_time) {
            made.last_used = Instant::now();
        }
    }

    /// Waits until the archive has recorded everything up to `target_time`, so that a restore to that time
    /// always gives the same data. Returns the latest restore point.
    async fn wait_until_archived(
        &self,
        target_time: RestorePoint,
    ) -> Result<RestorePoint, ArchiveCommandError> {
        let begun = Instant::now();
        loop {
            let spans = Archive::new(&self.config.dir).restorable_ranges()?;
            let last = spans.iter().map(|(_, end)| *end).max();
            if let Some(last) = last.filter(|last| *last >= target_time) {
                return Ok(last);
            }
            if begun.elapsed() >= TIME_INDEX_TIMEOUT {
                return Err(ArchiveCommandError::NotRestorable { target_time, before: last, after: None });
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Deletes the cached restore points that have been unused for `ttl`.
    async fn evict_idle(&self, ttl: Duration) {
        let mut made = self.cache.lock().await;
        // Never evict a restore point that is being read: sending a large one can take longer than the TTL.
        let is_expired = |made: &CachedRestorePoint| {
            Arc::strong_count(&made.readers) == 1 && made.last_used.elapsed() >= ttl
        };
        for (old, _) in made.extract_if(.., |_, made| is_expired(made)) {
            self.remove_dir(&self.dir.join(old.to_string()));
        }
    }

    fn remove_dir(&self, place: &Path) {
        if let Err(error) = ignore_not_found(std::fs::remove_dir_all(place)) {
            tracing::warn!(%error, ?place, "failed to delete a cached restore point");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restore_server(dir: &Path) -> RestoreServer {
        let config = ArchiveConfig {
            cluster: "shop".to_owned(),
            storage: Vec::new(),
            dir: dir.to_owned(),
            window: Duration::ZERO,
            certificates: None,
            uploader: None,
        };
        let snapshots = SnapshotDirectory::new(config.dir.clone());
        let status = watch::Sender::new(ArchiveStatus::default());
        RestoreServer { config, dir: dir.join(RESTORE_POINT_DIR), cache: Mutex::default(), snapshots, status }
    }

    #[tokio::test]
    async fn a_damaged_snapshot_is_refused_when_a_backtrack_is_prepared() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let table = dir.path().join("table");
        std::fs::write(&table, "rows").expect("written");
        let mut maker = node_base_backup::BaseBackupBuilder::new(&dir.path().join("snapshots/monday"));
        maker
            .link_file(&table, "rows/table".to_owned(), xxhash_rust::xxh3::xxh3_128(b"rows"))
            .expect("shared");
        let about = crate::base_backup::new_manifest(
            &<_>::default(),
            "shop".to_owned(),
            "7".to_owned(),
            RestorePoint(7),
        );
        maker.finish(about).expect("written");
        std::fs::write(&table, "rowz").expect("written");
        let refusal = restore_server(dir.path())
            .handle_command(&ArchiveCommand::PrepareRestore(RestorePoint(7)))
            .await
            .expect_err("it is damaged");
        let refusal = crate::error_chain(&refusal);
        assert!(refusal.contains("monday/rows/table\" is damaged"), "{refusal}");
    }

    #[tokio::test]
    async fn restore_point_is_not_evicted_while_it_is_read() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (server, cache_dir) = (restore_server(dir.path()), dir.path().join(RESTORE_POINT_DIR));
        std::fs::create_dir_all(cache_dir.join("7")).expect("made");
        let reader =
            server.cache.lock().await.entry(7).or_insert_with(CachedRestorePoint::new).readers.clone();
        server.evict_idle(Duration::ZERO).await;
        assert!(cache_dir.join("7").exists(), "a large one is on its way for long");
        drop(reader);
        server.evict_idle(CACHE_TTL).await;
        assert!(cache_dir.join("7").exists(), "others may ask for it");
        server.evict_idle(Duration::ZERO).await;
        assert!(!cache_dir.join("7").exists());
    }
}

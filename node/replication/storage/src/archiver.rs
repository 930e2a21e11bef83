//! The archive role: subscribes to a storage node's stream of decided transactions, as a replica does, and
//! writes them to the archive. A time index maps wall-clock times to positions in that stream
//! (`docs/rfcs/0013-archive.md`). No write waits for the archiver. If it misses some transactions, it records
//! a gap and requests a new base backup.
//!
//! ```text
//! connect ─▶ get the volume ID ─▶ subscribe after the archived position ─▶ append, and index every second
//!    ▲                                                                        │ timeout, new volume, full disk
//!    └────────────────────────────────────────────────────────────────────────┘
//! ```

mod base_backups;
mod cloned_volume;
mod restore_server;
mod snapshots;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_archive::{Archive, ArchiveError, ArchiveWriter, RestorePoint, TimeIndexEntry};
use node_core::ids::VersionVector;
use node_core::txn::BulkPayloadRef;
use node_core::wire::{ChangeFeedItem, Membership, Reply, Request};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{self, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::backup_transfer::{BackupTransferError, connect_as_archive};
use crate::base_backup::now;
use crate::bulk_payloads::PayloadFileWriter;
use crate::certificates::{Certificates, NodeRole};
use crate::disk::{self, ignore_not_found};
use crate::reads::error_chain;
use crate::rebuild::base_backup_time;
use crate::transport::{self, Receiver, Sender, TransportError};
pub use cloned_volume::{ClonedVolumeError, extract_snapshot};
pub use restore_server::ArchiveCommandError;
pub use snapshots::SnapshotInfo;

const TIME_INDEX_INTERVAL: Duration = Duration::from_secs(1);
/// How often expired archive files are deleted.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// How often the current change log file is closed. Only closed files are uploaded, so this interval
/// determines how far the object store lags behind. An idle cluster uses [`IDLE_CHUNK_INTERVAL`].
const CHUNK_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_CHUNK_INTERVAL: Duration = Duration::from_secs(60);
/// Files that have not been uploaded yet are kept this long beyond the retention window.
const UPLOAD_GRACE_PERIOD: Duration = Duration::from_secs(24 * 3_600);
/// The archiver switches to another storage node if it gets no response for this long.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// At shutdown, the time allowed for recording the final restore point in the archive's time index.
const FINAL_INDEX_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Disk space that the archive leaves free for other processes, or a tenth of the disk if that is less.
const RESERVE_BYTES: u64 = 2 << 30;

#[derive(Clone, Debug)]
pub struct ArchiveConfig {
    pub cluster: String,
    /// `host:port` of every storage node.
    pub storage: Vec<String>,
    pub dir: PathBuf,
    /// The retention window: the minimum time for which restore points are kept.
    pub window: Duration,
    pub certificates: Option<Arc<Certificates>>,
    /// Set if the archive is uploaded to an object store.
    pub uploader: Option<UploaderChannels>,
}

/// Channels between the archiver and the task that uploads the archive to an object store.
#[derive(Clone, Debug)]
pub struct UploaderChannels {
    /// The volume that is currently being archived.
    pub recording: watch::Sender<Option<u64>>,
    /// The point in time up to which the archive has been uploaded.
    pub uploaded_until: watch::Receiver<Option<RestorePoint>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveStatus {
    /// Whether the archiver is subscribed to a storage node.
    pub subscribed: bool,
    /// The time ranges in which every point is restorable, oldest first.
    pub restorable_ranges: Vec<(RestorePoint, RestorePoint)>,
    /// The volume whose archive needs a new base backup, if any.
    pub needs_base_backup: Option<u64>,
    /// A human-readable description of the current problem, if any.
    pub last_error: Option<String>,
    /// The named snapshots, oldest first.
    pub snapshots: Vec<SnapshotInfo>,
}

/// The reason why the archiver stopped following a storage node.
#[derive(Debug, thiserror::Error)]
enum FeedSubscriptionError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error("the connection is closed")]
    Closed(#[from] transport::ConnectionClosed),
    #[error(transparent)]
    Handshake(#[from] BackupTransferError),
    #[error("the storage node has not joined a cluster volume yet")]
    NotMember,
    #[error("the storage node did not respond in time")]
    Timeout,
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("not enough disk space for the archive")]
    DiskFull,
}

/// The listener and the command channel of an archive that shares no disk with the storage nodes and serves
/// restores over the network.
#[derive(Debug)]
pub struct StandaloneArchiveListeners {
    /// Accepts connections from nodes that bootstrap from a restore point.
    pub listener: TcpListener,
    pub requests: mpsc::Receiver<ArchiveRequest>,
}

/// A command for the archive, with a channel for the result.
#[derive(Debug)]
pub struct ArchiveRequest {
    pub command: ArchiveCommand,
    pub reply: oneshot::Sender<Result<(), ArchiveCommandError>>,
}

/// An operation on the archive. All commands are idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveCommand {
    /// Build the base backup for a restore point, so that nodes can bootstrap from it.
    PrepareRestore(RestorePoint),
    /// Create a snapshot of all transactions acknowledged so far. The name must be a valid file name.
    CreateSnapshot(String),
    /// Delete the snapshot with this name.
    DeleteSnapshot(String),
}

/// Directory of a base backup restored from an object store, from which this cluster's own disks bootstrap.
const RECOVERED_DIR: &str = "recovered";

/// Returns the point in time of the base backup restored from an object store, if there is one.
pub fn recovered_restore_point(dir: &Path) -> Option<RestorePoint> {
    base_backup_time(&dir.join(RECOVERED_DIR))
}

/// Runs the archiver until `stop` is cancelled, keeping `status` up to date. With `standalone`, the archive
/// also creates its own base backups and serves restore points over the network.
pub async fn run(
    config: ArchiveConfig,
    standalone: Option<StandaloneArchiveListeners>,
    stop: CancellationToken,
    status: watch::Sender<ArchiveStatus>,
) -> Result<(), ArchiveError> {
    let io = |source| ArchiveError::Io { action: "use", path: config.dir.clone(), source };
    std::fs::create_dir_all(&config.dir).map_err(io)?;
    let _dir_lock = disk::lock_dir(&config.dir).map_err(io)?;
    let Some(standalone) = standalone else { return archive_transactions(config, status, None, &stop).await };
    let (backup_error, backup_error_receiver) = watch::channel(None);
    let (own, status_receiver, status_sender) = (config.clone(), status.subscribe(), status.clone());
    let (recorded, (), ()) = tokio::join!(
        async {
            let _stop = stop.clone().drop_guard();
            archive_transactions(config.clone(), status, Some(backup_error_receiver), &stop).await
        },
        base_backups::run_backup_loop(&own, status_receiver, &backup_error, &stop),
        restore_server::serve(standalone, own.clone(), status_sender, stop.clone()),
    );
    recorded
}

async fn archive_transactions(
    config: ArchiveConfig,
    status: watch::Sender<ArchiveStatus>,
    backup_error: Option<watch::Receiver<Option<String>>>,
    stop: &CancellationToken,
) -> Result<(), ArchiveError> {
    let archive = Archive::new(&config.dir);
    let mut archiver = Archiver { archive, config, status, backup_error, earlier_ranges: Vec::new() };
    for address in archiver.config.storage.clone().iter().cycle() {
        let ended = archiver.follow(address, stop).await;
        if stop.is_cancelled() {
            break;
        }
        let Err(follow_error) = ended else { continue };
        let text = error_chain(&follow_error);
        tracing::info!(
            storage = address,
            reason = text,
            "the backup archive stopped receiving changes from a storage node and is switching to another one"
        );
        let full = matches!(&follow_error, FeedSubscriptionError::DiskFull)
            || matches!(&follow_error, FeedSubscriptionError::Archive(error) if error.is_disk_full());
        archiver.status.send_modify(|status| {
            status.subscribed = false;
            if full {
                status.last_error = Some(format!(
                    "the disk of {:?} is nearly full: archiving is paused until space is freed",
                    archiver.config.dir
                ));
            } else if let FeedSubscriptionError::Archive(_) = &follow_error {
                status.last_error = Some(text);
            }
        });
        let pause = if full { RESPONSE_TIMEOUT } else { RETRY_DELAY };
        tokio::select! { () = time::sleep(pause) => {}, () = stop.cancelled() => break }
    }
    if let Some(uploader) = &archiver.config.uploader {
        uploader.recording.send_replace(None);
    }
    Ok(())
}

/// When the periodic maintenance tasks last ran.
struct ArchiveMaintenanceState {
    pruned: Instant,
    completed: Instant,
    /// The newest restorable position and time, as of when the last change log file was closed.
    restorable: (Option<VersionVector>, Option<RestorePoint>),
}

struct Archiver {
    config: ArchiveConfig,
    archive: Archive,
    status: watch::Sender<ArchiveStatus>,
    /// Why the last base backup failed, if this process creates them.
    backup_error: Option<watch::Receiver<Option<String>>>,
    /// The restorable time ranges of the cluster's earlier volumes, such as the one before a backtrack.
    earlier_ranges: Vec<(RestorePoint, RestorePoint)>,
}

/// An unanswered request for a storage node's committed position. The reply is recorded in the archive's time
/// index as the restore point for `at`.
struct TimeIndexRequest {
    id: u64,
    at: RestorePoint,
    since: Instant,
}

impl Archiver {
    async fn connect(
        &self,
        address: &str,
    ) -> Result<(Sender<Request>, Receiver<Reply>, u64), FeedSubscriptionError> {
        let certificates = self.config.certificates.as_deref();
        match connect_as_archive(address, &self.config.cluster, certificates, NodeRole::Storage).await? {
            (sender, receiver, Membership::Member(volume)) => Ok((sender, receiver, volume)),
            _ => Err(FeedSubscriptionError::NotMember),
        }
    }

    /// Archives the transactions that one storage node sends, until an error occurs or `stop` is cancelled.
    async fn follow(&mut self, address: &str, stop: &CancellationToken) -> Result<(), FeedSubscriptionError> {
        let (sender, mut receiver, volume) = tokio::select! {
            connected = self.connect(address) => connected?,
            () = stop.cancelled() => return Ok(()),
        };
        // The storage nodes have formed the volume, so all their disks are initialized and the base backup
        // restored from the object store is no longer needed.
        let needless = self.config.dir.join(RECOVERED_DIR);
        let gone = ignore_not_found(std::fs::remove_dir_all(&needless));
        gone.map_err(|source| ArchiveError::Io { action: "remove", path: needless, source })?;
        let mut writer = ArchiveWriter::open(&self.archive, volume)?;
        self.free_disk_space(&mut writer)?;
        self.earlier_ranges = self.archive.restorable_ranges()?;
        writer.restorable_ranges().iter().for_each(|own| self.earlier_ranges.retain(|span| span != own));
        sender.send(&Request::Subscribe { number: 1, from: writer.position().clone() })?;
        tracing::info!(storage = address, volume = format!("{volume:016x}"), at = %writer.position(), "the backup archive is recording changes from a storage node");
        let mut ticks = time::interval(TIME_INDEX_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        if let Some(uploader) = &self.config.uploader {
            uploader.recording.send_replace(Some(volume));
        }
        let (mut pending, mut marks): (Option<TimeIndexRequest>, u64) = (None, 0);
        let mut maintenance = ArchiveMaintenanceState {
            pruned: Instant::now(),
            completed: Instant::now(),
            restorable: writer.latest_restorable_state(),
        };
        let mut ending: Option<Instant> = None;
        loop {
            let request_due = tokio::select! {
                replies = receiver.recv() => {
                    for reply in replies?.ok_or(transport::ConnectionClosed)? {
                        self.handle_reply(reply, address, &mut writer, &mut pending).await?;
                    }
                    if ending.is_some() && pending.is_none() && writer.is_caught_up() {
                        return Ok(writer.complete_chunk()?);
                    }
                    false
                }
                _ = ticks.tick() => true,
                // Record one last restore point in the time index, so that the last second before shutdown is
                // restorable too.
                () = stop.cancelled(), if ending.is_none() => {
                    ending = Some(Instant::now());
                    pending = None;
                    true
                }
            };
            if ending.is_some_and(|since| since.elapsed() >= FINAL_INDEX_TIMEOUT) {
                return Ok(writer.complete_chunk()?);
            }
            if !request_due {
                continue;
            }
            if pending.as_ref().is_some_and(|pending| pending.since.elapsed() >= RESPONSE_TIMEOUT) {
                return Err(FeedSubscriptionError::Timeout);
            }
            if pending.is_none() {
                marks += 1;
                sender.send(&Request::TimeIndex(marks))?;
                pending = Some(TimeIndexRequest { id: marks, at: now(), since: Instant::now() });
            }
            self.run_maintenance(&mut writer, &mut maintenance)?;
            self.free_disk_space(&mut writer)?;
            self.publish_status(volume, &mut writer)?;
        }
    }

    /// Closes the current change log file for upload, and deletes expired archive files, when each is due.
    fn run_maintenance(
        &self,
        writer: &mut ArchiveWriter,
        maintenance: &mut ArchiveMaintenanceState,
    ) -> Result<(), FeedSubscriptionError> {
        let uploader = self.config.uploader.as_ref();
        // Use the short interval only if new writes have become restorable. A write is restorable once the
        // time index covers it, so closing the change log file earlier would not help.
        let every = if writer.latest_restorable_state() == maintenance.restorable {
            IDLE_CHUNK_INTERVAL
        } else {
            CHUNK_INTERVAL
        };
        if uploader.is_some() && maintenance.completed.elapsed() >= every {
            (maintenance.completed, maintenance.restorable) =
                (Instant::now(), writer.latest_restorable_state());
            writer.complete_chunk()?;
        }
        if maintenance.pruned.elapsed() >= PRUNE_INTERVAL {
            maintenance.pruned = Instant::now();
            let due = now().0.saturating_sub(self.window_ms());
            let uploaded_until =
                uploader.map_or(due, |uploader| uploader.uploaded_until.borrow().map_or(0, |time| time.0));
            let latest = due.saturating_sub(UPLOAD_GRACE_PERIOD.as_millis() as u64);
            writer.prune(RestorePoint(due.min(uploaded_until).max(latest)))?;
        }
        Ok(())
    }

    fn window_ms(&self) -> u64 {
        u64::try_from(self.config.window.as_millis()).unwrap_or(u64::MAX)
    }

    async fn handle_reply(
        &self,
        reply: Reply,
        address: &str,
        writer: &mut ArchiveWriter,
        pending: &mut Option<TimeIndexRequest>,
    ) -> Result<(), FeedSubscriptionError> {
        match reply {
            Reply::Feed { items, .. } => self.append_items(items, address, writer).await?,
            Reply::FeedReset { at } => {
                if !writer.position().is_empty() {
                    tracing::warn!(had = %writer.position(), goes_on = %at, "the storage nodes no longer have some changes that the backup archive missed; requesting a new base backup");
                }
                writer.skip_to(at)?;
            }
            Reply::TimeIndexed { id, at } => {
                if let Some(pending) = pending.take_if(|pending| pending.id == id) {
                    writer.add_time_entry(TimeIndexEntry {
                        requested_at: pending.at,
                        responded_at: now(),
                        at,
                    })?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Appends decided transactions to the archive, first fetching the separately stored data of each large
    /// one.
    async fn append_items(
        &self,
        items: Vec<ChangeFeedItem>,
        address: &str,
        writer: &mut ArchiveWriter,
    ) -> Result<(), FeedSubscriptionError> {
        let mut small = Vec::with_capacity(items.len());
        for item in items {
            let (writer_slot, to) = item.end_position();
            if let ChangeFeedItem::Commit(txn) = &item
                && let Some(bulk) = &txn.bulk
                && writer.position().get(writer_slot) < to
                && !self.fetch_bulk_payload(bulk, address, writer).await?
            {
                tracing::warn!(txn = %txn.id, "the data of a large transaction is no longer available for archiving; requesting a new base backup");
                writer.append_items(std::mem::take(&mut small))?;
                let mut behind = writer.position().clone();
                behind.advance(writer_slot, to);
                writer.skip_to(behind)?;
                continue;
            }
            small.push(item);
        }
        Ok(writer.append_items(small)?)
    }

    /// Fetches the data of a large transaction over a separate connection, while the storage node holds back
    /// later transactions. Returns false if no storage node has the data.
    async fn fetch_bulk_payload(
        &self,
        bulk: &BulkPayloadRef,
        address: &str,
        writer: &ArchiveWriter,
    ) -> Result<bool, FeedSubscriptionError> {
        let others = self.config.storage.iter().filter(|other| *other != address);
        for from in std::iter::once(address).chain(others.map(String::as_str)) {
            match self.fetch_bulk_payload_from(bulk, from, writer).await {
                Ok(true) => return Ok(true),
                Err(FeedSubscriptionError::Archive(error)) => return Err(error.into()),
                Ok(false) | Err(_) => {}
            }
        }
        Ok(false)
    }

    async fn fetch_bulk_payload_from(
        &self,
        bulk: &BulkPayloadRef,
        address: &str,
        writer: &ArchiveWriter,
    ) -> Result<bool, FeedSubscriptionError> {
        let (sender, mut receiver, _) = self.connect(address).await?;
        let (payload_id, dir) = (bulk.record, writer.bulk_payload_dir());
        let failed = |source| ArchiveError::Io { action: "write", path: dir.clone(), source };
        let mut file = PayloadFileWriter::create(&dir, payload_id).map_err(failed)?;
        while file.bytes() < bulk.bytes {
            sender.send(&Request::Pull { record: payload_id, from: file.bytes() })?;
            let before = file.bytes();
            while file.bytes() == before {
                let replies = time::timeout(RESPONSE_TIMEOUT, receiver.recv())
                    .await
                    .map_err(|_| FeedSubscriptionError::Timeout)??;
                for reply in replies.ok_or(transport::ConnectionClosed)? {
                    match reply {
                        Reply::Piece { from, bytes, .. } if from == file.bytes() && !bytes.is_empty() => {
                            file.append(&bytes).map_err(failed)?;
                        }
                        Reply::Piece { .. } | Reply::Unheld { .. } => return Ok(false),
                        _ => {}
                    }
                }
            }
        }
        file.complete().map_err(failed)?;
        Ok(true)
    }

    /// Deletes the oldest archive files while the disk is nearly full, because other processes need the space
    /// more.
    fn free_disk_space(&self, writer: &mut ArchiveWriter) -> Result<(), FeedSubscriptionError> {
        while is_disk_nearly_full(&self.config.dir) {
            tracing::warn!("the disk is nearly full; deleting the oldest part of the archive");
            if !writer.free_disk_space()? {
                return Err(FeedSubscriptionError::DiskFull);
            }
        }
        Ok(())
    }

    fn publish_status(&self, volume: u64, writer: &mut ArchiveWriter) -> Result<(), FeedSubscriptionError> {
        let needs_base_backup = writer.poll_base_backup(now(), self.window_ms())?.then_some(volume);
        let own = writer.restorable_ranges();
        // After a gap in the change log, new points in time are not restorable until there is a new base
        // backup.
        let gap = !own.is_empty() && !writer.is_latest_restorable();
        let last_error =
            gap.then(|| "part of the change log is missing; a new base backup is being created".to_owned());
        let backup_error = self.backup_error.as_ref().and_then(|error| error.borrow().clone());
        let last_error = backup_error.filter(|_| needs_base_backup.is_some()).or(last_error);
        let last_error = last_error.or_else(|| describe_clock_step(own.last()?.1));
        let restorable_ranges = self.earlier_ranges.iter().copied().chain(own).collect();
        self.status.send_modify(|status| {
            let snapshots = std::mem::take(&mut status.snapshots);
            *status = ArchiveStatus {
                subscribed: true,
                restorable_ranges,
                needs_base_backup,
                last_error,
                snapshots,
            };
        });
        Ok(())
    }
}

/// Returns whether the free disk space is below the reserve.
fn is_disk_nearly_full(dir: &Path) -> bool {
    disk::space(dir).is_ok_and(|space| space.free < RESERVE_BYTES.min(space.total / 10))
}

/// Returns a message if the clock has been set back behind the newest restore point.
fn describe_clock_step(newest: RestorePoint) -> Option<String> {
    const TOLERANCE_MS: u64 = 2_000;
    let behind = newest.0.saturating_sub(now().0);
    (behind > TOLERANCE_MS)
        .then(|| format!("the clock was set back: new changes get no restore points until {newest}"))
}

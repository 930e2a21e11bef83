//! Startup, recovery and orderly shutdown of a storage node's threads and tasks.

use std::fs::File;
use std::hash::{BuildHasher, Hasher};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use bytes::Bytes;
use node_core::acceptor::{Acceptor, AcceptorAction, AcceptorCheckpoint, LogRecord};
use node_core::feed::payload_bytes;
use node_core::ids::{StorageId, VersionVector};
use node_core::membership::{DiskGeneration, lost};
use node_core::quorum::{ClusterMode, Quorum, QuorumError};
use node_core::state_machine::{self, DiskIdentity, StorageLimits, StorageStateMachine};
use node_core::wire::{ChangeFeedItem, DecodeError, Membership, Wire, WireReader};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::accept_log::{AcceptLog, AcceptLogError};
use crate::base_backup::{self, BaseBackupRequest, RestoreBackupError};
use crate::bootstrap;
use crate::bulk_payloads::{BulkPayloadError, BulkPayloadStore};
use crate::config::StorageConfig;
use crate::driver::{AcceptorRows, DriverError, SharedDriver, StorageDriver};
use crate::format_versions::{self, FormatError};
use crate::membership::{self, MembershipError, NodeIdentity};
use crate::node_context::StorageContext;
use crate::poller::{ConnectionPoller, NETWORK_THREADS};
use crate::reads::{READERS, error_chain};
use crate::rows::{RowStore, RowStoreError, RowStoreHandle, RowWriter};
use crate::status::StorageStatus;
use crate::topology::TopologyTimer;
use crate::transport;
use crate::{applier, damage, disk, memory, peers, scrub, server, topology};

/// Number of transactions applied to the row store in one batch while the accept log is replayed.
const REPLAY_ITEMS: usize = 1024;

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{0}")]
    Config(String),
    #[error("invalid quorum configuration")]
    Quorum(#[from] QuorumError),
    #[error("failed to listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("failed to use the data directory {0:?}")]
    DataDir(PathBuf, #[source] io::Error),
    #[error("the disk has a format that this build does not support")]
    Format(#[from] FormatError),
    #[error("failed to read or write the storage node's cluster membership file")]
    Membership(#[from] MembershipError),
    #[error("failed to open the write-ahead log")]
    Log(#[from] AcceptLogError),
    #[error("the write-ahead log holds an unreadable record")]
    Record(#[from] DecodeError),
    #[error("failed to open the data files of large transactions")]
    BulkPayloads(#[from] BulkPayloadError),
    #[error("the storage node cannot read or write its data files")]
    Rows(#[from] RowStoreError),
    /// The row store in this directory is damaged, for the given reason. It has been marked, and the node
    /// does not vote until it is rebuilt.
    #[error(
        "the rows in {0:?} are damaged: {1}; this storage node accepts no writes until they have been rebuilt from the other storage nodes; the write-ahead log is intact"
    )]
    RowsDamaged(PathBuf, String),
    #[error("cannot initialize the storage node from the base backup")]
    Bootstrap(#[from] RestoreBackupError),
    #[error("the storage node's main thread failed")]
    Driver(#[from] DriverError),
    #[error("failed to wait for network connections")]
    Poll(#[source] io::Error),
    #[error("failed to start a thread")]
    Spawn(#[source] io::Error),
    #[error("the {0} thread panicked")]
    Panicked(&'static str),
}

/// Runs a storage node until `shutdown` is cancelled. Keeps `status` up to date and serves base backup
/// requests.
pub async fn run(
    config: StorageConfig,
    shutdown: CancellationToken,
    status: watch::Sender<Option<StorageStatus>>,
    backup_requests: mpsc::UnboundedReceiver<BaseBackupRequest>,
) -> Result<(), StorageError> {
    let address = config.listen;
    let listener = TcpListener::bind(address).await.map_err(|error| StorageError::Listen(address, error))?;
    run_with_listener(listener, config, shutdown, status, backup_requests).await
}

/// Like [`run`], with a socket that is already listening.
pub async fn run_with_listener(
    listener: TcpListener,
    config: StorageConfig,
    shutdown: CancellationToken,
    status: watch::Sender<Option<StorageStatus>>,
    backup_requests: mpsc::UnboundedReceiver<BaseBackupRequest>,
) -> Result<(), StorageError> {
    let stop = shutdown.child_token();
    let opened = tokio::task::spawn_blocking({
        let (config, stop) = (config.clone(), stop.clone());
        move || open(config, stop)
    });
    let (_disk, shared, driver, writer, rows) =
        opened.await.map_err(|_| StorageError::Panicked("opening"))??;
    let poller = Arc::new(ConnectionPoller::new().map_err(StorageError::Poll)?);
    let is_disk_empty = writer.applied().is_empty();
    let threads = NodeThreads::start(&shared, poller.clone(), driver, writer, rows)?;
    let tasks = TaskTracker::new();
    let until_stopped = |task: futures::future::BoxFuture<'static, ()>| {
        let stop = stop.clone();
        tasks.spawn(async move {
            tokio::select! { () = task => (), () = stop.cancelled() => () }
        });
    };
    for (number, address) in (0..).zip(&config.peers) {
        if StorageId(number) != config.id {
            until_stopped(Box::pin(peers::maintain_connection(
                shared.clone(),
                StorageId(number),
                address.clone(),
            )));
        }
    }
    until_stopped(Box::pin(topology::run_topology_loop(shared.clone())));
    until_stopped(Box::pin(scrub::run_scrubber(shared.clone(), is_disk_empty)));
    until_stopped(Box::pin(base_backup::serve_backup_requests(shared.clone(), backup_requests)));
    until_stopped(Box::pin(publish_status_loop(shared.clone(), status)));
    let accept = {
        let (shared, tasks) = (shared.clone(), tasks.clone());
        move |accepted| drop(tasks.spawn(server::serve(shared.clone(), poller.clone(), accepted)))
    };
    transport::serve(listener, shared.config.certificates.clone(), accept, stop.clone()).await;
    // No more requests arrive. Finish the queued work, make it durable and stop the threads.
    stop.cancel();
    tasks.close();
    tasks.wait().await;
    let stopped = shared.clone();
    let ended = tokio::task::spawn_blocking(move || threads.stop(&stopped)).await;
    if let Some(reason) = shared.damage.lock().take() {
        return Err(StorageError::RowsDamaged(shared.config.data_dir.join("rows"), reason));
    }
    ended.map_err(|_| StorageError::Panicked("stopping"))?
}

async fn publish_status_loop(shared: Arc<StorageContext>, status: watch::Sender<Option<StorageStatus>>) {
    let mut membership = shared.membership_changed.subscribe();
    loop {
        let now = Some(shared.status());
        status.send_if_modified(|last| {
            let changed = *last != now;
            *last = now;
            changed
        });
        tokio::select! {
            _ = membership.changed() => {}
            () = shared.status_changed.notified() => {}
        }
    }
}

type NodeThread = JoinHandle<Result<(), StorageError>>;

fn spawn(
    shared: &Arc<StorageContext>,
    name: &str,
    body: impl FnOnce(&StorageContext) -> Result<(), StorageError> + Send + 'static,
) -> Result<NodeThread, StorageError> {
    let (thread, shared) = (std::thread::Builder::new().name(name.to_owned()), shared.clone());
    thread.spawn(move || body(&shared)).map_err(StorageError::Spawn)
}

struct NodeThreads {
    records: NodeThread,
    network: Vec<NodeThread>,
    poller: Arc<ConnectionPoller>,
    storage: NodeThread,
    applier: NodeThread,
    readers: Vec<NodeThread>,
    rows: RowStoreHandle,
}

impl NodeThreads {
    fn start(
        shared: &Arc<StorageContext>,
        poller: Arc<ConnectionPoller>,
        driver: StorageDriver,
        writer: RowWriter,
        rows: RowStoreHandle,
    ) -> Result<NodeThreads, StorageError> {
        let records = spawn(shared, "records", |shared| {
            shared.bulk_payloads.run();
            Ok(())
        })?;
        let driver = Arc::new(SharedDriver::new(driver));
        let network_thread = |_| {
            let (poller, driver) = (poller.clone(), driver.clone());
            spawn(shared, "network", move |shared| {
                let (_stop, mut batch) = (shared.stop.clone().drop_guard(), Vec::new());
                poller.run(|| driver.run_if_idle(shared, &mut batch))
            })
        };
        let network = (0..NETWORK_THREADS).map(network_thread).collect::<Result<_, _>>()?;
        let storage = spawn(shared, "storage", move |shared| {
            // Stop the whole node whenever the storage thread exits.
            let _stop = shared.stop.clone().drop_guard();
            Ok(driver.run(shared)?)
        })?;
        let written = rows.clone();
        let applier = spawn(shared, "rows", move |shared| {
            let _stop = shared.stop.clone().drop_guard();
            let ended = applier::run(shared, &written, writer).inspect_err(|error| {
                damage::stop_if_damaged(shared, error);
                tracing::error!(error = %error_chain(error), "this storage node cannot write its data files and is stopping");
                shared.apply_queue.stop();
            });
            written.abandon_reopen();
            Ok(ended?)
        })?;
        let reader = |_| {
            let read = rows.clone();
            spawn(shared, "reader", move |shared| {
                shared.reads.run(shared, &read);
                Ok(())
            })
        };
        let readers = (0..READERS).map(reader).collect::<Result<_, _>>()?;
        Ok(NodeThreads { records, network, poller, storage, applier, readers, rows })
    }

    /// Stops the threads in pipeline order, producers before consumers.
    fn stop(self, shared: &StorageContext) -> Result<(), StorageError> {
        // If the row store is closed because the disk is full, the driver must stop waiting for it.
        self.rows.abandon_reopen();
        shared.bulk_payloads.stop();
        let mut ended = vec![("records", self.records.join())];
        self.poller.stop();
        ended.extend(self.network.into_iter().map(|network| ("network", network.join())));
        shared.inbox.stop();
        ended.push(("storage", self.storage.join()));
        shared.apply_queue.stop();
        ended.push(("rows", self.applier.join()));
        shared.reads.stop();
        ended.extend(self.readers.into_iter().map(|reader| ("reader", reader.join())));
        ended.into_iter().try_for_each(|(name, ended)| ended.unwrap_or(Err(StorageError::Panicked(name))))
    }
}

/// Returns a random ID. The hasher's keys come from the operating system's random number generator.
pub(crate) fn random_id() -> u64 {
    std::collections::hash_map::RandomState::new().build_hasher().finish()
}

type RecoveredStorageNode = (File, Arc<StorageContext>, StorageDriver, RowWriter, RowStoreHandle);

/// Opens the data directory and recovers the acceptor's state from it.
fn open(config: StorageConfig, stop: CancellationToken) -> Result<RecoveredStorageNode, StorageError> {
    let nodes = config.peers.len();
    let quorum = Quorum::new(nodes, config.mode)?;
    if usize::from(config.id.0) >= nodes {
        let reason = format!("storage node ID {} is out of range for a volume of {nodes} nodes", config.id.0);
        return Err(StorageError::Config(reason));
    }
    let dir = config.data_dir.clone();
    // Check formats first, because opening any part of the disk may write to it.
    format_versions::check_data_dir(&dir)?;
    let unusable = |error| StorageError::DataDir(dir.clone(), error);
    std::fs::create_dir_all(&dir).map_err(unusable)?;
    // Any lease granted by a previous process on this disk started before the directory lock was acquired.
    let (dir_lock, started) = (disk::lock_dir(&dir).map_err(unusable)?, Instant::now());
    let identity = NodeIdentity { cluster: config.cluster.clone(), id: config.id, nodes, mode: config.mode };
    let (mut membership, generation) = load_membership(&dir, &identity)?;
    let damage = damage::read_damage_marker(&dir).map_err(unusable)?;
    if let Some(reason) = &damage {
        tracing::error!(%reason, "this storage node's data files are damaged and will be rebuilt from the other storage nodes");
        membership = lost(membership);
    }
    let backup_version_vector = base_backup::restore_bootstrap_backup(&dir, membership)?;
    let (store, mut writer) = open_row_store(&dir, damage.is_some())?;
    let handle = RowStoreHandle::new(store);
    let mut acceptor = Acceptor::new(quorum);
    let claims_max = (config.mode == ClusterMode::MultiMaster).then(|| memory::memory_limit_fraction(2, 16));
    let records = Arc::new(BulkPayloadStore::open(&dir.join("records"), claims_max, writer.budget())?);
    let mut rows = AcceptorRows::new(handle.clone(), records.clone());
    let applied_before = writer.reached().clone();
    let mut unapplied = UnappliedTransactions::default();
    let bootstrapped = backup_version_vector.is_some();
    if let Some(at) = backup_version_vector {
        init_from_base_backup(at, &dir, &mut acceptor, &mut rows, &mut writer)?;
    }
    let member = matches!(membership, Membership::Member(_));
    let mut log = match membership {
        Membership::Lost(_) => None,
        _ => open_accept_log(&dir, member, &mut acceptor, &mut rows, &mut writer, &records, &mut unapplied)?,
    };
    if member
        && log.is_some()
        && let Some(reason) =
            state_machine::detect_lost_state(identity.id, generation, &acceptor, &applied_before)
    {
        tracing::error!(%reason, "this storage node has lost data and accepts no writes until it has been rebuilt from the other storage nodes");
        log = None;
    }
    if log.is_none() {
        membership = lost(membership);
        acceptor = Acceptor::new(quorum);
        // If the cause is a damaged row store, leave the membership file unchanged. The damage has its own
        // marker file, which stays until the rows have been copied again.
        if damage.is_none() {
            membership::store(&dir, &identity, membership, generation)?;
        }
    }
    if bootstrapped
        && membership == Membership::Empty
        && let Some(volume) = bootstrap::backtrack_volume_id(&dir).map_err(unusable)?
    {
        membership = Membership::Member(volume);
        membership::store(&dir, &identity, membership, generation)?;
        bootstrap::remove_backtrack_volume_file(&dir)
            .and_then(|()| base_backup::remove_bootstrap_backup(&dir))
            .map_err(unusable)?;
    }
    tracing::info!(?membership, applied = %writer.applied(), undecided = acceptor.undecided_count(), "this storage node has opened its data directory");
    let applied = writer.applied().clone();
    acceptor.on_rows_applied(&applied);
    acceptor.prune_applied_versions(&mut rows);
    rows.take_error()?;
    records.mark_durable(writer.durable());
    let timer = TopologyTimer::new().map_err(StorageError::Poll)?;
    let shared = StorageContext::new(config, started, membership, &writer, records, timer, stop);
    let shared = Arc::new(shared);
    if unapplied.disk_full {
        shared.set_stall_reason(Some(shared.disk_full_message()));
    }
    if unapplied.items.is_empty() {
        shared.feed.reset(acceptor.ordering().ordered().clone());
    } else {
        // The transactions that the replay deferred are applied to the row store later. Subscribers get them
        // from memory.
        shared.apply_queue.push(unapplied.items.iter().cloned());
        shared.feed.push(&shared, unapplied.items);
    }
    let segment = log.as_ref().and_then(AcceptLog::active_generation);
    let disk = DiskIdentity {
        id: identity.id,
        incarnation: shared.incarnation,
        random_id: random_id(),
        membership,
        generation,
        damage,
        segment,
    };
    let state_machine = StorageStateMachine::new(disk, acceptor, StorageLimits::default());
    let driver = StorageDriver::new(shared.clone(), identity, state_machine, rows, log);
    Ok((dir_lock, shared, driver, writer, handle))
}

/// Initializes the acceptor and the row store from a restored base backup at `at`.
fn init_from_base_backup(
    at: VersionVector,
    dir: &Path,
    acceptor: &mut Acceptor,
    rows: &mut AcceptorRows,
    writer: &mut RowWriter,
) -> Result<(), StorageError> {
    if *writer.applied() != at {
        let (dir, found) = (dir.to_owned(), Box::new(writer.applied().clone()));
        return Err(RestoreBackupError::VectorMismatch { dir, found, expected: Box::new(at) }.into());
    }
    writer.init_from_base_backup()?;
    acceptor.replay(LogRecord::Checkpoint(AcceptorCheckpoint::for_base_backup(&at)), rows, &mut Vec::new());
    Ok(())
}

fn load_membership(
    dir: &Path,
    identity: &NodeIdentity,
) -> Result<(Membership, DiskGeneration), StorageError> {
    match membership::load(dir, identity) {
        Ok(Some(found)) => Ok(found),
        Ok(None) if dir.join("log").exists() => {
            tracing::error!(
                "the cluster membership file is missing although a write-ahead log exists; this storage node accepts no writes until it has been rebuilt from the other storage nodes"
            );
            Ok((Membership::Lost(0), DiskGeneration::default()))
        }
        Ok(None) => {
            membership::store(dir, identity, Membership::Empty, DiskGeneration::default())?;
            Ok((Membership::Empty, DiskGeneration::default()))
        }
        Err(error @ MembershipError::Damaged { .. }) => {
            tracing::error!(error = %error_chain(&error), "the cluster membership file is damaged; this storage node accepts no writes until it has been rebuilt from the other storage nodes");
            Ok((Membership::Lost(0), DiskGeneration::default()))
        }
        Err(error) => Err(error.into()),
    }
}

/// Opens the row store. If it is damaged, writes the damage marker. If it was already marked and cannot be
/// opened, quarantines it and creates an empty one.
fn open_row_store(dir: &Path, marked: bool) -> Result<(RowStore, RowWriter), StorageError> {
    let path = dir.join("rows");
    let reason = match RowStore::open(&path) {
        Err(error) if error.is_corruption() => error_chain(&error),
        opened => return Ok(opened?),
    };
    let failed = |error| StorageError::DataDir(dir.to_owned(), error);
    if !marked {
        damage::write_damage_marker(dir, &reason).map_err(failed)?;
        return Err(StorageError::RowsDamaged(path, reason));
    }
    let aside = damage::quarantine_row_store(dir).map_err(failed)?;
    tracing::error!(%reason, aside = %aside.display(), "the damaged data files cannot be opened and have been moved to a quarantine directory");
    Ok(RowStore::open(&path)?)
}

/// Decided transactions that are not yet applied to the row store when the node starts voting.
#[derive(Default)]
struct UnappliedTransactions {
    items: Vec<ChangeFeedItem>,
    /// Whether a full disk prevented applying the transactions.
    disk_full: bool,
}

/// Opens and replays the accept log, then starts a new segment. Transactions that cannot be applied now are
/// left in `unapplied`. Returns `None` if the log has lost records, in which case the node must rejoin the
/// volume as a new disk.
fn open_accept_log(
    dir: &Path,
    member: bool,
    acceptor: &mut Acceptor,
    rows: &mut AcceptorRows,
    writer: &mut RowWriter,
    records: &BulkPayloadStore,
    unapplied: &mut UnappliedTransactions,
) -> Result<Option<AcceptLog>, StorageError> {
    let initial_applied = writer.applied().clone();
    let mut replay = AcceptLogReplay {
        dir,
        acceptor,
        rows,
        writer,
        records,
        items: Vec::new(),
        unapplied,
        initial_applied,
        first: true,
    };
    let mut replayed = Ok(());
    let opened = AcceptLog::open(&dir.join("log"), &mut |record| {
        if replayed.is_ok() {
            replayed = replay.replay_record(record);
        }
    });
    replayed.and_then(|()| replay.apply_pending())?;
    rows.take_error()?;
    let mut log = match opened {
        Ok(log) if log.is_empty() && member => {
            tracing::error!(
                "the write-ahead log is missing; this storage node accepts no writes until it has been rebuilt from the other storage nodes"
            );
            return Ok(None);
        }
        Err(error @ AcceptLogError::Damaged { .. }) => {
            tracing::error!(error = %error_chain(&error), "the write-ahead log is damaged; this storage node accepts no writes until it has been rebuilt from the other storage nodes");
            return Ok(None);
        }
        opened => opened?,
    };
    let persisted = match writer.persist() {
        Err(error) if error.is_disk_full() || error.is_poisoned() => false,
        persisted => persisted.map(|()| unapplied.items.is_empty())?,
    };
    let checkpoint: Vec<Bytes> = acceptor.checkpoint_records().iter().map(Wire::to_bytes).collect();
    match log.start_segment(&checkpoint) {
        Ok(generation) if persisted => log.delete_segments_before(generation)?,
        // Older segments are dropped later, once the rows are durable.
        Ok(_) => {}
        // The disk is full. The node serves reads and starts the segment once there is space.
        Err(error) if error.is_disk_full() => {
            tracing::error!(error = %error_chain(&error), "not enough disk space for the write-ahead log")
        }
        Err(error) => return Err(error.into()),
    }
    Ok(Some(log))
}

/// Rebuilds the acceptor and the row store from the accept log.
struct AcceptLogReplay<'a> {
    dir: &'a Path,
    acceptor: &'a mut Acceptor,
    rows: &'a mut AcceptorRows,
    writer: &'a mut RowWriter,
    records: &'a BulkPayloadStore,
    items: Vec<ChangeFeedItem>,
    /// The transactions whose replay is deferred: the first one that is huge or did not fit on the disk, and
    /// all later ones.
    unapplied: &'a mut UnappliedTransactions,
    /// The row store's applied position before the replay.
    initial_applied: VersionVector,
    first: bool,
}

impl AcceptLogReplay<'_> {
    fn replay_record(&mut self, record: Bytes) -> Result<(), StorageError> {
        let record = LogRecord::get(&mut WireReader::new(record))?;
        if let (true, LogRecord::Checkpoint(checkpoint)) = (std::mem::take(&mut self.first), &record)
            && !self.initial_applied.covers(&checkpoint.ordered)
        {
            // Log segments are dropped only after their transactions are durable in the row store, so this
            // gap means that the row store has lost data.
            let reason = format!(
                "the stored rows end at position {}, but the write-ahead log starts at {}: the transactions in between are lost on this node",
                self.initial_applied, checkpoint.ordered
            );
            damage::write_damage_marker(self.dir, &reason)
                .map_err(|error| StorageError::DataDir(self.dir.to_owned(), error))?;
            return Err(StorageError::RowsDamaged(self.dir.join("rows"), reason));
        }
        let (mut actions, mut large) = (Vec::new(), false);
        self.acceptor.replay(record, self.rows, &mut actions);
        for action in actions {
            if let AcceptorAction::Feed(items) = action {
                large |= items.iter().any(|item| payload_bytes(item) > 0);
                self.records.mark_all_committed(&items);
                self.items.extend(items);
            }
        }
        if large || self.items.len() >= REPLAY_ITEMS {
            self.apply_pending()?;
        }
        Ok(())
    }
    fn apply_pending(&mut self) -> Result<(), StorageError> {
        let items = std::mem::take(&mut self.items);
        let missing = |item: &&ChangeFeedItem| {
            let (writer_slot, to) = item.end_position();
            self.writer.applied().get(writer_slot) < to
        };
        // Defer a huge transaction, so that the node can vote while it is written.
        if !self.unapplied.items.is_empty() || items.iter().filter(missing).any(applier::is_huge_transaction)
        {
            self.unapplied.items.extend(items);
            return Ok(());
        }
        let applied = applier::apply_items(
            self.writer,
            self.records,
            &items,
            &VersionVector::new(),
            &applier::FOREGROUND,
        );
        match applied.and_then(|()| self.writer.flush_if_due()) {
            Err(error) if error.is_disk_full() || error.is_poisoned() => {
                tracing::error!(error = %error_chain(&error), "not enough disk space for the data files; the write-ahead log will be replayed when space is available");
                self.unapplied.items.extend(items);
                self.unapplied.disk_full = true;
                Ok(())
            }
            applied => Ok(applied?),
        }
    }
}

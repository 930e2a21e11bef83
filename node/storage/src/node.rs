//! Starts a storage node's threads and tasks, and stops them in order.

use std::fs::File;
use std::hash::{BuildHasher, Hasher};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::acceptor::{Acceptor, Action, Checkpoint, Record};
use node_core::feed::record_bytes;
use node_core::ids::{StorageId, Vector};
use node_core::keeper::{self, Disk, Keeper, Limits};
use node_core::membership::{Generation, lost};
use node_core::quorum::{Mode, Quorum, QuorumError};
use node_core::wire::{DecodeError, FeedItem, Membership, Reader, Wire};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::accept_log::{AcceptLog, LogError};
use crate::beginning;
use crate::carrier;
use crate::config::StorageConfig;
use crate::driver::{Driver, DriverError, LatestRows};
use crate::formats::{self, FormatError};
use crate::membership::{self, MembershipError, Place};
use crate::reads::{READERS, chain};
use crate::records::{RecordError, Records};
use crate::rows::{RowStore, RowWriter, RowsError, RowsHandle};
use crate::seed::{self, BeginError, SeedOrder};
use crate::shared::Shared;
use crate::status::StorageStatus;
use crate::{applier, disk, memory, peers, repair, scrub, server, topology};

/// How often the figures of the status are looked at. A new membership is told at once.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// Decided items replayed from the log in one change of the rows.
const REPLAY_ITEMS: usize = 1024;

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{0}")]
    Config(String),
    #[error("the volume is not possible")]
    Quorum(#[from] QuorumError),
    #[error("failed to listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("failed to use the data directory {0:?}")]
    DataDir(PathBuf, #[source] io::Error),
    #[error("the disk has a format that this build does not read")]
    Format(#[from] FormatError),
    #[error("failed to use the membership")]
    Membership(#[from] MembershipError),
    #[error("failed to use the accept log")]
    Log(#[from] LogError),
    #[error("the accept log holds an unreadable record")]
    Record(#[from] DecodeError),
    #[error("failed to use the bulk records")]
    Records(#[from] RecordError),
    #[error("failed to use the rows")]
    Rows(#[from] RowsError),
    /// The rows in this directory are not what was written, and this says why. They are marked: the node does not
    /// vote until they are rebuilt.
    #[error(
        "the rows in {0:?} are damaged: {1}; they are marked, and this storage node does not vote until \
         they have been rebuilt from its peers; the accept log is whole"
    )]
    RowsDamaged(PathBuf, String),
    #[error("cannot begin from a snapshot")]
    Seed(#[from] BeginError),
    #[error("the storage thread failed")]
    Driver(#[from] DriverError),
    #[error("failed to start a thread")]
    Spawn(#[source] io::Error),
    #[error("the {0} thread panicked")]
    Panicked(&'static str),
}

/// Runs a storage node until `shutdown`, keeping `status` up to date and making the seeds that are ordered.
pub async fn run(
    config: StorageConfig,
    shutdown: CancellationToken,
    status: watch::Sender<Option<StorageStatus>>,
    orders: mpsc::UnboundedReceiver<SeedOrder>,
) -> Result<(), StorageError> {
    let address = config.listen;
    let listener = TcpListener::bind(address).await.map_err(|error| StorageError::Listen(address, error))?;
    run_on(listener, config, shutdown, status, orders).await
}

/// As [`run`], on a socket that listens already.
pub async fn run_on(
    listener: TcpListener,
    config: StorageConfig,
    shutdown: CancellationToken,
    status: watch::Sender<Option<StorageStatus>>,
    orders: mpsc::UnboundedReceiver<SeedOrder>,
) -> Result<(), StorageError> {
    let stop = shutdown.child_token();
    let opened = tokio::task::spawn_blocking({
        let (config, stop) = (config.clone(), stop.clone());
        move || open(config, stop)
    });
    let (_disk, shared, driver, writer, rows) =
        opened.await.map_err(|_| StorageError::Panicked("opening"))??;
    let threads = Threads::start(&shared, driver, writer, rows)?;
    let tasks = TaskTracker::new();
    let until_stopped = |task: futures::future::BoxFuture<'static, ()>| {
        let stop = stop.clone();
        tasks.spawn(async move {
            tokio::select! { () = task => (), () = stop.cancelled() => () }
        });
    };
    for (number, address) in (0..).zip(&config.peers) {
        if StorageId(number) != config.id {
            until_stopped(Box::pin(peers::keep(shared.clone(), StorageId(number), address.clone())));
        }
    }
    until_stopped(Box::pin(topology::keep(shared.clone())));
    until_stopped(Box::pin(scrub::keep(shared.clone())));
    until_stopped(Box::pin(seed::take_orders(shared.clone(), orders)));
    until_stopped(Box::pin(keep_status(shared.clone(), status)));
    let accept = {
        let (shared, tasks) = (shared.clone(), tasks.clone());
        move |accepted| drop(tasks.spawn(server::serve(shared.clone(), accepted)))
    };
    carrier::serve(listener, shared.config.certificates.clone(), accept, stop.clone()).await;
    // Nobody asks any more: what is queued is finished, made durable, and then the threads end.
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

async fn keep_status(shared: Arc<Shared>, status: watch::Sender<Option<StorageStatus>>) {
    let mut membership = shared.membership_changed.subscribe();
    loop {
        let now = Some(shared.status());
        status.send_if_modified(|last| {
            let changed = *last != now;
            *last = now;
            changed
        });
        // Either is fine.
        drop(tokio::time::timeout(STATUS_INTERVAL, membership.changed()).await);
    }
}

type Thread = JoinHandle<Result<(), StorageError>>;

fn spawn(
    shared: &Arc<Shared>,
    name: &str,
    body: impl FnOnce(&Shared) -> Result<(), StorageError> + Send + 'static,
) -> Result<Thread, StorageError> {
    let (thread, shared) = (std::thread::Builder::new().name(name.to_owned()), shared.clone());
    thread.spawn(move || body(&shared)).map_err(StorageError::Spawn)
}

struct Threads {
    records: Thread,
    storage: Thread,
    applier: Thread,
    readers: Vec<Thread>,
    rows: RowsHandle,
}

impl Threads {
    fn start(
        shared: &Arc<Shared>,
        driver: Driver,
        writer: RowWriter,
        rows: RowsHandle,
    ) -> Result<Threads, StorageError> {
        let records = spawn(shared, "records", |shared| {
            shared.records.run();
            Ok(())
        })?;
        let storage = spawn(shared, "storage", |shared| {
            // However it ends, the node does not go on without it.
            let _stop = shared.stop.clone().drop_guard();
            Ok(driver.run()?)
        })?;
        let written = rows.clone();
        let applier = spawn(shared, "rows", move |shared| {
            let _stop = shared.stop.clone().drop_guard();
            let ended = applier::run(shared, &written, writer).inspect_err(|error| {
                repair::notice(shared, error);
                tracing::error!(error = %chain(error), "the rows cannot be written");
                shared.rows_queue.stop();
            });
            written.give_up();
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
        Ok(Threads { records, storage, applier, readers, rows })
    }

    /// Ends the threads in the order in which they feed each other.
    fn stop(self, shared: &Shared) -> Result<(), StorageError> {
        // Should the rows be closed for want of room, the storage thread need not wait for them any more.
        self.rows.give_up();
        shared.records.stop();
        let mut ended = vec![("records", self.records.join())];
        shared.inbox.stop();
        ended.push(("storage", self.storage.join()));
        shared.rows_queue.stop();
        ended.push(("rows", self.applier.join()));
        shared.reads.stop();
        ended.extend(self.readers.into_iter().map(|reader| ("reader", reader.join())));
        ended.into_iter().try_for_each(|(name, ended)| ended.unwrap_or(Err(StorageError::Panicked(name))))
    }
}

/// A number nobody else has: the hasher's keys come from the operating system's random numbers.
pub(crate) fn random() -> u64 {
    std::collections::hash_map::RandomState::new().build_hasher().finish()
}

type Opened = (File, Arc<Shared>, Driver, RowWriter, RowsHandle);

/// Reads what the disk holds and rebuilds the acceptor from it.
fn open(config: StorageConfig, stop: CancellationToken) -> Result<Opened, StorageError> {
    let nodes = config.peers.len();
    let quorum = Quorum::new(nodes, config.mode)?;
    if usize::from(config.id.0) >= nodes {
        let reason = format!("there is no storage node {} in a volume of {nodes}", config.id.0);
        return Err(StorageError::Config(reason));
    }
    let dir = config.data_dir.clone();
    // Before anything is changed: opening any part of the disk may write to it.
    formats::check(&dir)?;
    let unusable = |error| StorageError::DataDir(dir.clone(), error);
    std::fs::create_dir_all(&dir).map_err(unusable)?;
    // Whatever an earlier run has promised, it promised before this.
    let (taken, started) = (disk::take(&dir).map_err(unusable)?, Instant::now());
    let place = Place { cluster: config.cluster.clone(), id: config.id, nodes, mode: config.mode };
    let (mut membership, generation) = load_membership(&dir, &place)?;
    let damage = repair::damage(&dir).map_err(unusable)?;
    if let Some(reason) = &damage {
        tracing::error!(%reason, "the rows are damaged: this disk is readmitted as a new one");
        membership = lost(membership);
    }
    let seed = seed::begin(&dir, membership)?;
    let (store, mut writer) = open_rows(&dir, damage.is_some())?;
    let handle = RowsHandle::new(store);
    let mut acceptor = Acceptor::new(quorum);
    let claims_max = (config.mode == Mode::MultiMaster).then(|| memory::share(2, 16));
    let records = Arc::new(Records::open(&dir.join("records"), claims_max)?);
    let mut rows = LatestRows::new(handle.clone(), records.clone());
    let applied_before = writer.reached().clone();
    let mut waiting = Waiting::default();
    let seeded = seed.is_some();
    if let Some(at) = seed {
        begin_at(at, &dir, &mut acceptor, &mut rows, &mut writer)?;
    }
    let member = matches!(membership, Membership::Member(_));
    let mut log = match membership {
        Membership::Lost(_) => None,
        _ => open_log(&dir, member, &mut acceptor, &mut rows, &mut writer, &records, &mut waiting)?,
    };
    if member
        && log.is_some()
        && let Some(reason) = keeper::objection(place.id, generation, &acceptor, &applied_before)
    {
        tracing::error!(%reason, "not voting");
        log = None;
    }
    if log.is_none() {
        membership = lost(membership);
        acceptor = Acceptor::new(quorum);
        // Damaged rows are not noted here: their mark stays until they are copied anew.
        if damage.is_none() {
            membership::store(&dir, &place, membership, generation)?;
        }
    }
    if seeded
        && membership == Membership::Empty
        && let Some(volume) = beginning::founded_volume(&dir).map_err(unusable)?
    {
        membership = Membership::Member(volume);
        membership::store(&dir, &place, membership, generation)?;
        beginning::forget_founder(&dir).and_then(|()| seed::forget(&dir)).map_err(unusable)?;
    }
    tracing::info!(?membership, applied = %writer.applied(), undecided = acceptor.undecided(), "storage opened");
    let applied = writer.applied().clone();
    acceptor.applied(&applied);
    acceptor.forget_applied(&mut rows);
    rows.check()?;
    let shared = Shared::new(config, started, membership, &writer, records, stop);
    let shared = Arc::new(shared);
    if waiting.full {
        shared.set_rows_stuck(Some(shared.describe_full()));
    }
    if waiting.items.is_empty() {
        shared.feed.reset(acceptor.ordering().ordered().clone());
    } else {
        // The rows get them later, and subscribers from memory.
        shared.rows_queue.push(waiting.items.iter().cloned());
        shared.feed.push(waiting.items, &applied);
    }
    let segment = log.as_ref().and_then(AcceptLog::newest);
    let disk =
        Disk { id: place.id, run: shared.run, name: random(), membership, generation, damage, segment };
    let keeper = Keeper::new(disk, acceptor, Limits::default());
    let driver = Driver::new(shared.clone(), place, keeper, rows, log);
    Ok((taken, shared, driver, writer, handle))
}

/// The rows are a seed's: they are complete, and nothing has happened since.
fn begin_at(
    at: Vector,
    dir: &Path,
    acceptor: &mut Acceptor,
    rows: &mut LatestRows,
    writer: &mut RowWriter,
) -> Result<(), StorageError> {
    if *writer.applied() != at {
        let (dir, found) = (dir.to_owned(), Box::new(writer.applied().clone()));
        return Err(BeginError::Other { dir, found, said: Box::new(at) }.into());
    }
    writer.begin_from_seed()?;
    acceptor.replay(Record::Checkpoint(Checkpoint::seeded(&at)), rows, &mut Vec::new());
    Ok(())
}

fn load_membership(dir: &Path, place: &Place) -> Result<(Membership, Generation), StorageError> {
    match membership::load(dir, place) {
        Ok(Some(found)) => Ok(found),
        Ok(None) if dir.join("log").exists() => {
            tracing::error!("the membership file is gone although there is a log: not voting");
            Ok((Membership::Lost(0), Generation::default()))
        }
        Ok(None) => {
            membership::store(dir, place, Membership::Empty, Generation::default())?;
            Ok((Membership::Empty, Generation::default()))
        }
        Err(error @ MembershipError::Damaged { .. }) => {
            tracing::error!(error = %chain(&error), "not voting");
            Ok((Membership::Lost(0), Generation::default()))
        }
        Err(error) => Err(error.into()),
    }
}

/// Opens the rows. Damaged ones are marked; those marked already that cannot be opened are put aside.
fn open_rows(dir: &Path, marked: bool) -> Result<(RowStore, RowWriter), StorageError> {
    let path = dir.join("rows");
    let reason = match RowStore::open(&path) {
        Err(error) if error.is_damage() => chain(&error),
        opened => return Ok(opened?),
    };
    let failed = |error| StorageError::DataDir(dir.to_owned(), error);
    if !marked {
        repair::mark(dir, &reason).map_err(failed)?;
        return Err(StorageError::RowsDamaged(path, reason));
    }
    let aside = repair::put_aside(dir).map_err(failed)?;
    tracing::error!(%reason, aside = %aside.display(), "the damaged rows cannot be opened: they are put aside");
    Ok(RowStore::open(&path)?)
}

/// What was decided and is not in the rows when the node begins to vote.
#[derive(Default)]
struct Waiting {
    items: Vec<FeedItem>,
    /// For want of room.
    full: bool,
}

/// Opens and replays the log, and begins a new segment. What the rows cannot take now is left in `waiting`.
/// `None`: promises are lost, and the node with them.
fn open_log(
    dir: &Path,
    member: bool,
    acceptor: &mut Acceptor,
    rows: &mut LatestRows,
    writer: &mut RowWriter,
    records: &Records,
    waiting: &mut Waiting,
) -> Result<Option<AcceptLog>, StorageError> {
    let begin = writer.applied().clone();
    let mut replay =
        Replay { dir, acceptor, rows, writer, records, items: Vec::new(), waiting, begin, first: true };
    let mut replayed = Ok(());
    let opened = AcceptLog::open(&dir.join("log"), &mut |record| {
        if replayed.is_ok() {
            replayed = replay.record(record);
        }
    });
    replayed.and_then(|()| replay.apply())?;
    rows.check()?;
    let mut log = match opened {
        Ok(log) if log.is_empty() && member => {
            tracing::error!("the accept log is gone: not voting");
            return Ok(None);
        }
        Err(error @ LogError::Damaged { .. }) => {
            tracing::error!(error = %chain(&error), "not voting");
            return Ok(None);
        }
        opened => opened?,
    };
    let persisted = match writer.persist() {
        Err(error) if error.is_full() || error.is_poisoned() => false,
        persisted => persisted.map(|()| waiting.items.is_empty())?,
    };
    let checkpoint: Vec<Bytes> = acceptor.checkpoint_records().iter().map(Wire::to_bytes).collect();
    match log.begin_segment(&checkpoint) {
        Ok(generation) if persisted => log.drop_before(generation)?,
        // Older segments go once the rows are durable.
        Ok(_) => {}
        // The disk is full: the node reads, and begins the segment when there is room.
        Err(error) if error.is_full() => {
            tracing::error!(error = %chain(&error), "no room for the accept log")
        }
        Err(error) => return Err(error.into()),
    }
    Ok(Some(log))
}

/// Rebuilds acceptor and rows from the log.
struct Replay<'a> {
    dir: &'a Path,
    acceptor: &'a mut Acceptor,
    rows: &'a mut LatestRows,
    writer: &'a mut RowWriter,
    records: &'a Records,
    items: Vec<FeedItem>,
    /// Everything from the first item on that takes long to write, or that they had no room for.
    waiting: &'a mut Waiting,
    /// What the rows included before.
    begin: Vector,
    first: bool,
}

impl Replay<'_> {
    fn record(&mut self, record: Bytes) -> Result<(), StorageError> {
        let record = Record::get(&mut Reader::new(record))?;
        if let (true, Record::Checkpoint(checkpoint)) = (std::mem::take(&mut self.first), &record)
            && !self.begin.covers(&checkpoint.ordered)
        {
            // Segments go only once the rows are durable: these rows have lost something since.
            let reason = format!(
                "the rows include {}, and the accept log begins at {}: what lies between is lost here",
                self.begin, checkpoint.ordered
            );
            repair::mark(self.dir, &reason)
                .map_err(|error| StorageError::DataDir(self.dir.to_owned(), error))?;
            return Err(StorageError::RowsDamaged(self.dir.join("rows"), reason));
        }
        let (mut actions, mut large) = (Vec::new(), false);
        self.acceptor.replay(record, self.rows, &mut actions);
        for action in actions {
            if let Action::Feed(items) = action {
                large |= items.iter().any(|item| record_bytes(item) > 0);
                self.items.extend(items);
            }
        }
        if large || self.items.len() >= REPLAY_ITEMS {
            self.apply()?;
        }
        Ok(())
    }
    fn apply(&mut self) -> Result<(), StorageError> {
        let items = std::mem::take(&mut self.items);
        let missing = |item: &&FeedItem| {
            let (seat, to) = item.reaches();
            self.writer.applied().get(seat) < to
        };
        // A huge transaction is written while the node votes.
        if !self.waiting.items.is_empty() || items.iter().filter(missing).any(applier::is_huge) {
            self.waiting.items.extend(items);
            return Ok(());
        }
        let applied = applier::apply(self.writer, self.records, &items, &Vector::new(), &applier::AWAITED);
        match applied.and_then(|()| self.writer.write_if_due()) {
            Err(error) if error.is_full() || error.is_poisoned() => {
                tracing::error!(error = %chain(&error), "no room for the rows: they wait");
                self.waiting.items.extend(items);
                self.waiting.full = true;
                Ok(())
            }
            applied => Ok(applied?),
        }
    }
}

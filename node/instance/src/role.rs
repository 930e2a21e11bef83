//! The instance role as a whole: volume, engine and server, started, joined and stopped in order.
//!
//! ```text
//! Starting ─ storage followed ─▶ (single-master) reader ◀─ seat lost ── writer
//!                                                 └────── seat opened ──▶
//! ```
//!
//! The server takes connections once the instance can answer: a replica when it follows storage, a writer
//! when its seat is open. Losing the seat closes every client connection: a pool that stays would only
//! collect error 1290 without noticing that the writer has moved.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_core::ids::{Epoch, RunId, Vector};
use node_core::quorum::{Mode, Quorum};
use node_locks::large;
use node_sql::error::SqlResult;
use node_storage::certificates::Certificates;
use node_storage::memory;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::engine::{COMMIT_HALVES, Conflict, Engine, EngineConfig};
use crate::realism::Realism;
use crate::server::{self, MysqlServer, ParameterSet, ServerError, SideDoor, TokenKeys};
use crate::volume::{self, VolumeHandle, VolumeStatus};

/// A replica that does not find the configured database by then is ready without it: somebody dropped it.
const DATABASE_PATIENCE: Duration = Duration::from_secs(2);
const DATABASE_RETRY: Duration = Duration::from_millis(50);
/// How often the figures of a report are looked at. What matters to others is told at once.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long clients get to finish when the instance stops.
const STOP_GRACE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct InstanceConfig {
    pub cluster: String,
    pub name: String,
    /// The number at the end of the name, 0 to 15.
    pub ordinal: u16,
    /// For promotion, 0 to 15.
    pub tier: u8,
    pub mode: Mode,
    /// Addresses of the storage nodes, by number; 3 or 6.
    pub storage: Vec<String>,
    pub zone: Option<String>,
    /// Address of the MySQL protocol; port 0 for any free one.
    pub listen: String,
    /// `@@port`, if clients connect to another port than that of `listen`.
    pub advertised_port: Option<u16>,
    /// Where another process passes client connections that it has accepted.
    pub side_door: Option<SideDoor>,
    pub user: String,
    pub password: String,
    /// Whose tokens of IAM let users in who need one.
    pub token_keys: TokenKeys,
    /// Where `tls.crt` and `tls.key` are, if they are given.
    pub tls_dir: Option<PathBuf>,
    /// What this instance shows other nodes of the cluster, and knows them by.
    pub certificates: Option<Arc<Certificates>>,
    /// Created by whoever may write, before it is ready; empty for none.
    pub database: String,
    pub cache_bytes: usize,
    pub parameters: Vec<(String, String)>,
}

#[derive(Debug, thiserror::Error)]
pub enum InstanceError {
    #[error("the volume is not possible")]
    Quorum(#[from] node_core::quorum::QuorumError),
    #[error("an instance's number is 0 to 15, not {0}")]
    Ordinal(u16),
    #[error("the MySQL server cannot start")]
    Server(#[from] ServerError),
    #[error("cannot start the volume's thread")]
    Thread(#[from] std::io::Error),
    #[error("the system gives no random numbers: {0}")]
    Random(String),
}

/// What an instance says of itself.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InstanceReport {
    pub run: u64,
    /// Where it speaks the MySQL protocol, once it does.
    pub listen: Option<SocketAddr>,
    pub volume: VolumeStatus,
    pub applied: Vector,
    pub connections: usize,
    /// Tables that are still to be stored anew, on a writer.
    pub outdated_tables: usize,
    /// True once clients find the configured database.
    pub prepared: bool,
    /// The cluster endpoint is not to lead here yet.
    pub endpoint_waits: bool,
    pub stopping: bool,
}

impl InstanceReport {
    /// Whether it takes statements.
    pub fn ready(&self, mode: Mode) -> bool {
        self.listen.is_some() && can_serve(mode, &self.volume) && self.prepared && !self.stopping
    }
}

/// A writer can, and a replica that follows storage.
fn can_serve(mode: Mode, volume: &VolumeStatus) -> bool {
    volume.seat.is_some() || (mode == Mode::SingleMaster && volume.following)
}

/// What metrics read, and what can be asked.
pub struct InstanceFigures {
    pub engine: Arc<Engine>,
    pub volume: Arc<VolumeHandle>,
    server: Arc<OnceLock<Arc<MysqlServer>>>,
}

impl InstanceFigures {
    /// Gives a parameter another value, or its default; `None` before there is a server.
    pub fn set_parameter(&self, name: &str, value: Option<&str>) -> Option<ParameterSet> {
        Some(self.server.get()?.set_parameter(name, value))
    }
    /// The parameters that have no effect, each with a warning. Empty before there is a server.
    pub fn ineffective_parameters(&self) -> std::collections::BTreeMap<String, String> {
        self.server.get().map(|server| server.ineffective_parameters()).unwrap_or_default()
    }
    /// The cluster's configuration names another administrator, or another password. False before there is a server.
    pub fn set_administrator(&self, user: &str, password: &str) -> bool {
        self.server.get().map(|server| server.set_administrator(user, password)).is_some()
    }
    /// The last transactions that another instance has made fail, but for the first `after`, with the table and the row.
    pub fn conflicts(&self, after: u64) -> Vec<(Conflict, String, String)> {
        let named = |conflict: Conflict| {
            let value = conflict.winner.as_ref().and_then(|(_, value)| value.as_ref());
            let name = self.server.get().and_then(|server| server.name_of(&conflict.key, value));
            let (table, row) = name.unwrap_or_else(|| ("a table".to_owned(), "a row".to_owned()));
            (conflict, table, row)
        };
        self.engine.conflicts(after).into_iter().map(named).collect()
    }
}

pub struct Instance {
    config: InstanceConfig,
    run: RunId,
    engine: Arc<Engine>,
    volume: Arc<VolumeHandle>,
    thread: std::thread::JoinHandle<()>,
    stop_volume: CancellationToken,
    report: watch::Sender<InstanceReport>,
    server: Arc<OnceLock<Arc<MysqlServer>>>,
}

/// Starts the instance's volume thread and engine. Its server begins within [`Instance::serve`].
pub fn start(config: InstanceConfig) -> Result<Instance, InstanceError> {
    let quorum = Quorum::new(config.storage.len(), config.mode)?;
    if config.ordinal > 15 {
        return Err(InstanceError::Ordinal(config.ordinal));
    }
    let random = getrandom::u64().map_err(|error| InstanceError::Random(error.to_string()))?;
    let run = RunId(random.max(1));
    // In multi-master mode less, so that a statement fails and not the commit: storage nodes keep the keys as well.
    let of_machine = if config.mode == Mode::MultiMaster { 6 } else { 4 };
    let memory_bytes = memory::budget();
    let engine = Arc::new(Engine::new(EngineConfig {
        memory_bytes,
        // So that there is room for their commits, and the cache keeps an eighth.
        transactions_bytes: memory::share(2, of_machine).min(memory_bytes / 8 * 7 / COMMIT_HALVES * 2),
        ..EngineConfig::new(config.mode, config.ordinal, config.cache_bytes)
    }));
    if memory_bytes != usize::MAX {
        let engine = engine.clone();
        large::bound(move |wanted| engine.room_for_large_values(wanted));
    }
    let stop_volume = CancellationToken::new();
    let (volume, thread) = volume::start(&config, run, quorum, engine.clone(), stop_volume.clone())?;
    let (report, _) = watch::channel(InstanceReport { run: run.0, ..InstanceReport::default() });
    Ok(Instance { config, run, engine, volume, thread, stop_volume, report, server: Arc::default() })
}

impl Instance {
    /// What the instance says of itself, as it changes.
    pub fn report(&self) -> watch::Receiver<InstanceReport> {
        self.report.subscribe()
    }
    pub fn figures(&self) -> InstanceFigures {
        InstanceFigures {
            engine: self.engine.clone(),
            volume: self.volume.clone(),
            server: self.server.clone(),
        }
    }
    /// Hands the seat over while the instance goes on as a replica. A replica is asked as well if there is a `successor`:
    /// it takes the seat, or leaves it to that one. False: there is nothing to hand over here, or not of that epoch.
    pub fn hand_over(&self) -> impl Fn(Option<String>, Option<Epoch>) -> bool + Send + Sync + 'static {
        let (volume, mode, name) = (self.volume.clone(), self.config.mode, self.config.name.clone());
        move |successor, epoch| {
            let seat = volume.status().borrow().seat;
            let writes = seat.is_some();
            let outdated = seat.is_some_and(|(_, held)| epoch.is_some_and(|epoch| epoch != held));
            if mode == Mode::MultiMaster || outdated {
                return false;
            }
            if writes {
                let volume = volume.clone();
                // It waits for what is in flight; the answer is only that it has begun.
                std::thread::spawn(move || volume.hand_over(false, STOP_GRACE));
            }
            if let (false, Some(successor)) = (writes, &successor) {
                volume.successor(*successor == name);
            }
            writes || successor.is_some()
        }
    }
    /// Serves until `stop`, then finishes what is under way, gives up the seat and ends.
    pub async fn serve(mut self, stop: CancellationToken) -> Result<(), InstanceError> {
        let mut status = self.volume.status();
        let mut server: Option<Arc<MysqlServer>> = None;
        let (mut writing, mut writer) = (false, None);
        let mut since = Instant::now();
        let mut door = Door::Shut;
        let mut preparation = Preparation::Needed { since: None, not_before: Instant::now() };
        if self.config.database.is_empty() {
            preparation = Preparation::Done;
        }
        let mut every = tokio::time::interval(REPORT_INTERVAL);
        loop {
            let now = status.borrow_and_update().clone();
            if server.is_none() && can_serve(self.config.mode, &now) {
                let side_door = self.config.side_door.take();
                let started = server::start(&self.config, side_door, &self.engine, &self.volume, self.run)?;
                info!(address = %started.local_addr(), "MySQL protocol");
                let started = Arc::new(started);
                // It is bound once.
                let _ = self.server.set(started.clone());
                server = Some(started);
            }
            if let Some(server) = &server
                && writing != now.seat.is_some()
            {
                (writing, since) = (now.seat.is_some(), Instant::now());
                server.set_writer(writing);
                if !writing {
                    server.close_all();
                }
                door = Door::Shut;
            }
            if let Some(server) = &server
                && writer != now.writer
            {
                writer.clone_from(&now.writer);
                server.writer_changed();
            }
            if let Some(server) = &server
                && writing
                && self.config.mode == Mode::SingleMaster
            {
                door.open(server).await;
            }
            // A replica looks for it once there is a writer to create it.
            if let Some(server) = &server
                && (writing || now.writer.is_some())
            {
                preparation.begin(server, writing);
            }
            let realism = server.as_ref().map(|server| server.realism()).unwrap_or_default();
            self.volume.set_realism(&realism);
            let waits = self.endpoint_waits(&realism, &now, since);
            self.tell(now, server.as_deref(), (preparation.done(), waits), false);
            tokio::select! {
                () = stop.cancelled() => break,
                changed = status.changed() => if changed.is_err() { break },
                () = preparation.ended() => {}
                _ = every.tick() => {}
            }
        }
        self.tell(status.borrow().clone(), server.as_deref(), (preparation.done(), false), true);
        self.end(server, writing).await;
        Ok(())
    }

    /// Whether the cluster endpoint is to lead elsewhere although this is the writer, or if it were: to the writer before it.
    /// `since`: when it became one.
    fn endpoint_waits(&self, realism: &Realism, now: &VolumeStatus, since: Instant) -> bool {
        let before = now.takeover.as_ref().and_then(|takeover| takeover.from.as_ref());
        let replaced = before.is_some_and(|before| *before != self.config.name);
        let holds = self.config.mode == Mode::SingleMaster && !realism.stale_endpoint.is_zero();
        holds && (now.seat.is_none() || replaced && since.elapsed() < realism.stale_endpoint)
    }

    fn tell(
        &self,
        volume: VolumeStatus,
        server: Option<&MysqlServer>,
        (prepared, endpoint_waits): (bool, bool),
        stopping: bool,
    ) {
        let writes = volume.seat.is_some();
        let report = InstanceReport {
            run: self.run.0,
            listen: server.map(MysqlServer::local_addr),
            volume,
            applied: self.engine.applied(),
            connections: server.map_or(0, MysqlServer::connections),
            outdated_tables: server.filter(|_| writes).map_or(0, MysqlServer::outdated_tables),
            prepared,
            endpoint_waits,
            stopping,
        };
        self.report.send_if_modified(|old| {
            let changed = *old != report;
            *old = report;
            changed
        });
    }

    async fn end(self, server: Option<Arc<MysqlServer>>, writing: bool) {
        let volume = self.volume.clone();
        let stopped = tokio::task::spawn_blocking(move || {
            // The seat first: a successor takes over while clients here are still being told to go.
            volume.hand_over(true, STOP_GRACE);
            if let Some(server) = server {
                // Whoever came now would be told 1290, over and over, by a server that ends.
                server.refuse();
                if writing {
                    server.close_all();
                }
                server.shutdown(STOP_GRACE);
            }
        });
        if stopped.await.is_err() {
            warn!("stopping the server failed");
        }
        self.stop_volume.cancel();
        let thread = self.thread;
        // A panic there has been reported by the panic itself.
        let _ = tokio::task::spawn_blocking(move || thread.join()).await;
    }
}

/// Whether replicas know where the writer takes what they pass on.
enum Door {
    Shut,
    /// A commit, which may take its time.
    Opening(JoinHandle<SqlResult<()>>),
    Open,
}

impl Door {
    /// To be called again and again.
    async fn open(&mut self, server: &Arc<MysqlServer>) {
        match self {
            Door::Open => return,
            Door::Opening(task) if !task.is_finished() => return,
            Door::Opening(task) => match task.await {
                Ok(Ok(())) => return *self = Door::Open,
                Ok(Err(error)) => warn!(%error, "replicas do not know yet where to pass writes on to"),
                // The panic has been reported by itself.
                Err(_) => {}
            },
            Door::Shut => {}
        }
        let server = server.clone();
        *self = Door::Opening(tokio::task::spawn_blocking(move || server.open_door()));
    }
}

/// Whether clients find the configured database: a writer creates it, a replica waits for it.
enum Preparation {
    Needed {
        since: Option<Instant>,
        not_before: Instant,
    },
    /// A statement like any other, which waits for its commit: on a thread of its own.
    Running {
        since: Instant,
        writing: bool,
        task: JoinHandle<SqlResult<()>>,
    },
    /// A replica did not find it and does without; as a writer it would create it.
    WithoutIt,
    Done,
}

impl Preparation {
    fn begin(&mut self, server: &Arc<MysqlServer>, writing: bool) {
        let now = Instant::now();
        let since = match self {
            Preparation::Needed { since, not_before } if *not_before <= now => since.unwrap_or(now),
            Preparation::WithoutIt if writing => now,
            Preparation::Needed { .. }
            | Preparation::Running { .. }
            | Preparation::WithoutIt
            | Preparation::Done => return,
        };
        let server = server.clone();
        let task = tokio::task::spawn_blocking(move || server.prepare_database(writing));
        *self = Preparation::Running { since, writing, task };
    }
    fn done(&self) -> bool {
        matches!(self, Preparation::Done | Preparation::WithoutIt)
    }
    /// Ends when the statement has; never while there is none.
    async fn ended(&mut self) {
        let Preparation::Running { since, writing, task } = self else {
            return std::future::pending().await;
        };
        let (since, writing) = (*since, *writing);
        let ended = task.await;
        if let (Ok(Err(error)), true) = (&ended, writing) {
            warn!(%error, "the configured database could not be created: trying again");
        }
        *self = match ended {
            Ok(Ok(())) => Preparation::Done,
            Ok(Err(_)) if !writing && since.elapsed() >= DATABASE_PATIENCE => Preparation::WithoutIt,
            Ok(Err(_)) | Err(_) => {
                Preparation::Needed { since: Some(since), not_before: Instant::now() + DATABASE_RETRY }
            }
        };
    }
}

//! Starts, runs and stops an instance: its volume thread, engine and MySQL server.
//!
//! ```text
//! Starting ─ following storage ─▶ (single-master) reader ◀─ writer slot lost ── writer
//!                                                   └────── writer slot opened ──▶
//! ```
//!
//! The server accepts connections once the instance has read the cluster's settings and can serve: a replica
//! when it follows storage, and a writer when its writer slot is open. Losing the writer slot closes every client
//! connection. Otherwise a connection pool would keep getting error 1290 without noticing that the writer has moved.

mod client_activity;
mod demotion;
mod settings_task;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_api::SettingsGeneration;
use node_api::replication::{ReplicationState, ReplicationStatus};
use node_core::ids::{Epoch, Incarnation, VersionVector};
use node_core::quorum::{ClusterMode, Quorum};
use node_engine::{COMMIT_MEMORY_HALVES, Engine, EngineConfig};
use node_locks::memory_budget;
use node_sql::ConflictDescription;
use node_sql_types::error::SqlResult;
use node_storage::certificates::Certificates;
use node_storage::memory;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::lock_server_link;
use crate::server::{self, HandoffReceiver, IamAccessKeys, MysqlServer, ServerError};
use crate::settings::SettingsManager;
use crate::simulated_delays::SimulatedDelays;
use crate::volume::{self, VolumeHandle, VolumeStatus};
use demotion::Demotion;
use settings_task::SettingsTask;

pub use client_activity::{ClientActivity, ClientSessionGuard};

/// A replica that does not find the configured database within this time assumes that the database was
/// dropped, and becomes ready anyway.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(2);
const DATABASE_RETRY: Duration = Duration::from_millis(50);
/// How often the counters in the instance's status report are refreshed. Role and status changes are
/// published immediately.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long clients get to finish when the instance stops.
const STOP_GRACE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct InstanceConfig {
    pub cluster: String,
    pub name: String,
    /// The number at the end of the instance's name, 0 to 15.
    pub ordinal: u16,
    /// The promotion tier, 0 to 15.
    pub tier: u8,
    pub mode: ClusterMode,
    /// Addresses of the storage nodes, by number.
    pub storage: Vec<String>,
    pub zone: Option<String>,
    /// Listen address for the MySQL protocol. Port 0 picks a free port.
    pub listen: String,
    /// The value of `@@port`, if clients connect to a different port than `listen`.
    pub advertised_port: Option<u16>,
    /// The socket on which another process hands off accepted client connections.
    pub socket_handoff: Option<HandoffReceiver>,
    pub user: String,
    pub password: String,
    /// The access keys that may sign IAM authentication tokens.
    pub token_keys: IamAccessKeys,
    /// The directory with `tls.crt` and `tls.key` for client connections, if provided.
    pub tls_dir: Option<PathBuf>,
    /// The certificates for mutual TLS with the cluster's other nodes.
    pub certificates: Option<Arc<Certificates>>,
    /// The database that a writer creates before it becomes ready. Empty for none.
    pub database: String,
    pub cache_bytes: usize,
    /// How long the cluster endpoint may keep leading to a former writer after another one is promoted.
    pub endpoint_delay: Duration,
    /// The parameters to use unless the volume has newer ones.
    pub parameters: Vec<(String, String)>,
    /// The generation of `parameters` and `tier`.
    pub settings_generation: Option<SettingsGeneration>,
}

#[derive(Debug, thiserror::Error)]
pub enum InstanceError {
    #[error("invalid storage node configuration")]
    Quorum(#[from] node_core::quorum::QuorumError),
    #[error("the instance ordinal must be between 0 and 15, not {0}")]
    Ordinal(u16),
    #[error("the MySQL server cannot start")]
    Server(#[from] ServerError),
    #[error("cannot start the thread that communicates with the storage nodes")]
    Thread(#[from] std::io::Error),
    #[error("cannot get random numbers from the operating system: {0}")]
    Random(String),
}

/// The status that an instance publishes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InstanceReport {
    pub incarnation: u64,
    /// The MySQL listen address, once the server has started.
    pub listen: Option<SocketAddr>,
    pub volume: VolumeStatus,
    pub applied: VersionVector,
    pub connections: usize,
    /// Seconds since the last client session ended, or 0 while one is open or the instance replicates.
    pub idle_seconds: u64,
    pub refuses_clients: bool,
    /// Whether this former writer refuses clients until the cluster endpoint has moved.
    pub is_demoted: bool,
    /// On a writer, the number of tables that must still be rebuilt in the current format.
    pub outdated_tables: usize,
    /// On a writer, a message for each table that needs a user's repair.
    pub table_warnings: Vec<String>,
    pub replication: Option<ReplicationStatus>,
    /// Whether the configured database exists, or the instance has stopped waiting for it.
    pub database_ready: bool,
    /// Whether the cluster endpoint must not route to this instance yet.
    pub endpoint_delayed: bool,
    pub stopping: bool,
}

impl InstanceReport {
    /// Returns whether the instance is ready to execute statements.
    pub fn is_ready(&self, mode: ClusterMode) -> bool {
        let accepts_clients = self.listen.is_some() && !self.is_demoted && !self.stopping;
        accepts_clients && can_serve(mode, &self.volume) && self.database_ready
    }
}

/// Returns whether the instance is a writer, or a replica that is receiving changes from the storage nodes.
fn can_serve(mode: ClusterMode, volume: &VolumeStatus) -> bool {
    volume.writer_slot.is_some() || (mode == ClusterMode::SingleMaster && volume.following)
}

/// A handle for reading a running instance's metrics and changing its settings.
pub struct InstanceHandle {
    pub engine: Arc<Engine>,
    pub volume: Arc<VolumeHandle>,
    pub settings: Arc<SettingsManager>,
    server: Arc<OnceLock<Arc<MysqlServer>>>,
    endpoint_move: Arc<Notify>,
}

impl InstanceHandle {
    /// Tells a former writer that the cluster endpoint has just left it.
    pub fn report_endpoint_move(&self) {
        self.endpoint_move.notify_one();
    }
    /// Returns the MySQL server's statistics, or `None` if the server has not started.
    pub fn server_stats(&self) -> Option<crate::server::ServerStats> {
        self.server.get().map(|server| server.stats())
    }
    /// Updates the administrator's user name and password. Returns false if the server has not started.
    pub fn set_administrator(&self, user: &str, password: &str) -> bool {
        self.server.get().map(|server| server.set_administrator(user, password)).is_some()
    }
    /// Refuses new client sessions if there has been none for `idle_time`, or accepts them again if that is
    /// `None`. Returns false if the instance is not idle.
    pub fn prepare_pause(&self, idle_time: Option<Duration>) -> bool {
        let activity = self.server.get().map(|server| server.activity());
        match idle_time {
            Some(idle_time) => activity.is_some_and(|activity| activity.refuse_clients_if_idle(idle_time)),
            None => {
                activity.into_iter().for_each(ClientActivity::accept_clients);
                true
            }
        }
    }
    /// Runs `ALTER SYSTEM END SIMULATION`.
    ///
    /// # Errors
    ///
    /// Returns the message of the statement's error.
    pub fn end_simulation(&self) -> Result<(), String> {
        self.server
            .get()
            .ok_or("the instance is still starting")?
            .end_simulation()
            .map_err(|error| error.message)
    }
    /// Returns the recent write conflicts whose sequence number is above `after`.
    pub fn conflicts(&self, after: u64) -> Vec<ConflictDescription> {
        self.server.get().map(|server| server.conflicts(after)).unwrap_or_default()
    }
}

pub struct RunningInstance {
    config: InstanceConfig,
    incarnation: Incarnation,
    engine: Arc<Engine>,
    volume: Arc<VolumeHandle>,
    settings: Arc<SettingsManager>,
    thread: std::thread::JoinHandle<()>,
    stop_volume: CancellationToken,
    report: watch::Sender<InstanceReport>,
    server: Arc<OnceLock<Arc<MysqlServer>>>,
    endpoint_move: Arc<Notify>,
}

/// Starts the instance's engine and the thread that communicates with the storage nodes. The MySQL server
/// starts later, in [`RunningInstance::serve`].
pub fn start(config: InstanceConfig) -> Result<RunningInstance, InstanceError> {
    let quorum = Quorum::new(config.storage.len(), config.mode)?;
    if config.ordinal > 15 {
        return Err(InstanceError::Ordinal(config.ordinal));
    }
    let random = getrandom::u64().map_err(|error| InstanceError::Random(error.to_string()))?;
    let incarnation = Incarnation(random.max(1));
    // Give transactions a smaller share of the host's memory in multi-master mode, where storage nodes also
    // keep the written keys in memory. An oversized transaction should fail in a statement, not at commit.
    let host_divisor = if config.mode == ClusterMode::MultiMaster { 6 } else { 4 };
    let memory_bytes = memory::row_memory_budget();
    let engine = Arc::new(Engine::new(EngineConfig {
        memory_bytes,
        // Limit open transactions so that memory remains for committing them, and an eighth remains for the
        // row cache.
        transactions_bytes: memory::memory_limit_fraction(2, host_divisor)
            .min(memory_bytes / 8 * 7 / COMMIT_MEMORY_HALVES * 2),
        ..EngineConfig::new(config.mode, config.ordinal, config.cache_bytes)
    }));
    if memory_bytes != usize::MAX {
        let engine = engine.clone();
        memory_budget::set_memory_limit(move |needed| engine.free_memory_for_large_values(needed));
    }
    let stop_volume = CancellationToken::new();
    let (volume, thread) = volume::start(&config, incarnation, quorum, engine.clone(), stop_volume.clone())?;
    if config.mode == ClusterMode::MultiMaster {
        let client =
            lock_server_link::create_client(&config, incarnation, volume.has_failed(), stop_volume.clone());
        engine.lock_server.get_or_init(|| Arc::new(client));
    }
    let (report, _) =
        watch::channel(InstanceReport { incarnation: incarnation.0, ..InstanceReport::default() });
    Ok(RunningInstance {
        settings: Arc::new(SettingsManager::new(&config, engine.clone(), volume.clone(), incarnation)),
        config,
        incarnation,
        engine,
        volume,
        thread,
        stop_volume,
        report,
        server: Arc::default(),
        endpoint_move: Arc::default(),
    })
}

impl RunningInstance {
    /// Subscribes to the instance's status reports.
    pub fn report(&self) -> watch::Receiver<InstanceReport> {
        self.report.subscribe()
    }
    pub fn handle(&self) -> InstanceHandle {
        InstanceHandle {
            engine: self.engine.clone(),
            volume: self.volume.clone(),
            settings: self.settings.clone(),
            server: self.server.clone(),
            endpoint_move: self.endpoint_move.clone(),
        }
    }
    /// Returns the callback that handles a switchover request with an optional successor and expected epoch.
    /// A writer steps down and continues as a replica. A replica tries to become the writer if it is the
    /// named successor, and otherwise lets the successor go first. The callback returns false if there is
    /// nothing to do or the epoch does not match.
    pub fn switchover_handler(
        &self,
    ) -> impl Fn(Option<String>, Option<Epoch>) -> bool + Send + Sync + 'static {
        let (volume, mode, name) = (self.volume.clone(), self.config.mode, self.config.name.clone());
        move |successor, epoch| {
            let writer_slot = volume.status().borrow().writer_slot;
            let writes = writer_slot.is_some();
            let outdated = writer_slot.is_some_and(|(_, held)| epoch.is_some_and(|epoch| epoch != held));
            if mode == ClusterMode::MultiMaster || outdated {
                return false;
            }
            if writes {
                let volume = volume.clone();
                // Stepping down waits for in-flight commits, so the callback only starts it.
                std::thread::spawn(move || volume.step_down(false, STOP_GRACE));
            }
            if let (false, Some(successor)) = (writes, &successor) {
                volume.announce_successor(*successor == name);
            }
            writes || successor.is_some()
        }
    }
    /// Serves clients until `stop` is cancelled, then finishes in-flight work, gives up the writer role and
    /// returns.
    pub async fn serve(mut self, stop: CancellationToken) -> Result<(), InstanceError> {
        let mut status = self.volume.status();
        let mut server: Option<Arc<MysqlServer>> = None;
        let (mut writing, mut writer) = (false, None);
        let (mut since, mut demotion) = (Instant::now(), Demotion::default());
        let mut announcement = ForwardingAddressState::Unpublished;
        let mut database_setup = DatabaseSetup::Needed { since: None, not_before: Instant::now() };
        let mut settings_task = SettingsTask::new();
        let mut every = tokio::time::interval(REPORT_INTERVAL);
        loop {
            let now = status.borrow_and_update().clone();
            if can_serve(self.config.mode, &now) {
                if server.is_none() && !settings_task.is_running() {
                    server = self.start_server()?;
                }
                settings_task.begin_if_needed(&self.settings);
            }
            if let Some(server) = &server
                && writing != now.writer_slot.is_some()
            {
                (writing, since) = (now.writer_slot.is_some(), Instant::now());
                demotion = self.change_role(server, &now);
                announcement = ForwardingAddressState::Unpublished;
            }
            if let Some(server) = &server
                && writer != now.writer
            {
                writer.clone_from(&now.writer);
                server.on_writer_changed();
            }
            let refuses_until =
                server.as_ref().and_then(|server| self.refuse_if_demoted(server, &now, &mut demotion));
            if let Some(server) = &server
                && writing
                && self.config.mode == ClusterMode::SingleMaster
            {
                announcement.poll_publish(server).await;
            }
            // A replica waits for the configured database only once the cluster has a writer that can create
            // it.
            if let Some(server) = &server
                && (writing || now.writer.is_some())
            {
                database_setup.begin(server, writing);
            }
            let realism = server.as_ref().map(|server| server.simulated_delays()).unwrap_or_default();
            self.volume.set_simulated_delays(&realism);
            let waits = self.endpoint_delayed(&realism, &now, since);
            self.publish_report(now, server.as_deref(), (database_setup.is_finished(), waits), false);
            tokio::select! {
                () = stop.cancelled() => break,
                changed = status.changed() => if changed.is_err() { break },
                () = database_setup.wait_for_attempt() => {}
                () = settings_task.wait_for_attempt() => {}
                () = sleep_until(refuses_until.unwrap_or(since).into()), if refuses_until.is_some() => {}
                () = self.endpoint_move.notified() => {
                    // A replica that has just restarted and has no client yet need not become unready again.
                    let may_strand_clients = |server: &&Arc<MysqlServer>| {
                        !writing && (refuses_until.is_some() || server.connections() > 0)
                    };
                    if let Some(server) = server.as_ref().filter(may_strand_clients) {
                        demotion = self.start_demotion(server);
                    }
                }
                _ = every.tick() => {}
            }
        }
        self.publish_report(
            status.borrow().clone(),
            server.as_deref(),
            (database_setup.is_finished(), false),
            true,
        );
        self.shutdown(server, writing).await;
        Ok(())
    }

    /// Makes the server a writer or a replica.
    fn change_role(&self, server: &MysqlServer, now: &VolumeStatus) -> Demotion {
        if now.writer_slot.is_some() {
            if now.takeover.as_ref().is_some_and(|takeover| takeover.from.is_some()) {
                server.on_promotion();
            }
            server.set_writer(true);
            return Demotion::default();
        }
        let demotion = self.start_demotion(server);
        server.set_writer(false);
        server.close_all();
        demotion
    }

    /// Starts to refuse clients, unless the endpoint moves at once or is meant to be stale.
    fn start_demotion(&self, server: &MysqlServer) -> Demotion {
        let follows_writer = self.config.mode == ClusterMode::SingleMaster
            && server.simulated_delays().stale_endpoint.is_zero();
        let delay = if follows_writer { self.config.endpoint_delay } else { Duration::ZERO };
        server.activity().set_demoted(!delay.is_zero());
        Demotion::start(delay, Instant::now())
    }

    /// Refuses clients while the cluster endpoint may lead to this former writer, and returns until when.
    fn refuse_if_demoted(
        &self,
        server: &MysqlServer,
        now: &VolumeStatus,
        demotion: &mut Demotion,
    ) -> Option<Instant> {
        let has_successor = now.writer.as_ref().is_some_and(|(name, _)| *name != self.config.name);
        let must_close = has_successor && demotion.record_successor(Instant::now());
        let until = demotion.refuses_until(Instant::now());
        server.activity().set_demoted(until.is_some());
        if must_close {
            server.close_all();
        }
        until
    }

    /// Starts the MySQL server, unless the cluster's settings must be read first.
    fn start_server(&mut self) -> Result<Option<Arc<MysqlServer>>, InstanceError> {
        let started = self.settings.start_server(|parameters| {
            let (handoff, settings) = (self.config.socket_handoff.take(), (&self.settings, parameters));
            server::start(&self.config, settings, handoff, &self.engine, &self.volume, self.incarnation)
        })?;
        if let Some(server) = &started {
            info!(address = %server.local_addr(), "listening for the MySQL protocol");
            // The server is started only once, so this cannot fail.
            let _ = self.server.set(server.clone());
        }
        Ok(started)
    }

    /// Returns whether the cluster endpoint must keep routing to the previous writer, to simulate Aurora's
    /// DNS delay, even if this instance is or becomes the writer. `since` is when this instance became the
    /// writer.
    fn endpoint_delayed(&self, realism: &SimulatedDelays, now: &VolumeStatus, since: Instant) -> bool {
        let before = now.takeover.as_ref().and_then(|takeover| takeover.from.as_ref());
        let replaced = before.is_some_and(|before| *before != self.config.name);
        let holds = self.config.mode == ClusterMode::SingleMaster && !realism.stale_endpoint.is_zero();
        holds && (now.writer_slot.is_none() || replaced && since.elapsed() < realism.stale_endpoint)
    }

    fn publish_report(
        &self,
        volume: VolumeStatus,
        server: Option<&MysqlServer>,
        (prepared, endpoint_delayed): (bool, bool),
        stopping: bool,
    ) {
        let writes = volume.writer_slot.is_some();
        let replication = server.and_then(MysqlServer::replication_status);
        let is_replicating = replication.as_ref().is_some_and(|it| it.state != ReplicationState::Stopped);
        let idle_time = server.filter(|_| !is_replicating).and_then(|one| one.activity().idle_time());
        let report = InstanceReport {
            incarnation: self.incarnation.0,
            listen: server.map(MysqlServer::local_addr),
            volume,
            applied: self.engine.applied(),
            connections: server.map_or(0, MysqlServer::connections),
            idle_seconds: idle_time.map_or(0, |idle| idle.as_secs()),
            refuses_clients: server.is_some_and(|one| one.activity().refuses_clients()),
            is_demoted: server.is_some_and(|one| one.activity().is_demoted()),
            outdated_tables: server.filter(|_| writes).map_or(0, MysqlServer::outdated_tables),
            table_warnings: server.filter(|_| writes).map(MysqlServer::table_warnings).unwrap_or_default(),
            replication,
            database_ready: prepared,
            endpoint_delayed,
            stopping,
        };
        self.report.send_if_modified(|old| {
            let changed = *old != report;
            *old = report;
            changed
        });
    }

    async fn shutdown(self, server: Option<Arc<MysqlServer>>, writing: bool) {
        let volume = self.volume.clone();
        let stopped = tokio::task::spawn_blocking(move || {
            // Step down first, so that a successor can take over while clients are still being disconnected.
            volume.step_down(true, STOP_GRACE);
            if let Some(server) = server {
                // Refuse new clients, which would only get error 1290 from a server that is shutting down.
                server.refuse_new_clients();
                if writing {
                    server.close_all();
                }
                server.shutdown(STOP_GRACE);
            }
        });
        if stopped.await.is_err() {
            warn!("failed to stop the MySQL server");
        }
        self.stop_volume.cancel();
        let thread = self.thread;
        // The panic hook has already reported any panic of the thread.
        let _ = tokio::task::spawn_blocking(move || thread.join()).await;
    }
}

/// Whether the writer has published its write forwarding address to the replicas.
enum ForwardingAddressState {
    Unpublished,
    /// The transaction that publishes the write forwarding address is being committed.
    Publishing(JoinHandle<SqlResult<()>>),
    Published,
}

impl ForwardingAddressState {
    /// Publishes the write forwarding address, retrying after a failure. Call this repeatedly.
    async fn poll_publish(&mut self, server: &Arc<MysqlServer>) {
        match self {
            ForwardingAddressState::Published => return,
            ForwardingAddressState::Publishing(task) if !task.is_finished() => return,
            ForwardingAddressState::Publishing(task) => match task.await {
                Ok(Ok(())) => return *self = ForwardingAddressState::Published,
                Ok(Err(error)) => {
                    warn!(%error, "cannot publish the write forwarding address to replicas; retrying")
                }
                // The panic hook has already reported the panic.
                Err(_) => {}
            },
            ForwardingAddressState::Unpublished => {}
        }
        let server = server.clone();
        *self = ForwardingAddressState::Publishing(tokio::task::spawn_blocking(move || {
            server.publish_forwarding_address()
        }));
    }
}

/// Progress in setting up the volume's settings and the configured database. A writer creates them, and a
/// replica waits for them.
enum DatabaseSetup {
    Needed {
        since: Option<Instant>,
        not_before: Instant,
    },
    /// The database is being created or looked up on a separate thread, because the statement blocks until it
    /// commits.
    Running {
        since: Instant,
        writing: bool,
        task: JoinHandle<SqlResult<()>>,
    },
    /// A replica did not find the database and continues without it. It creates the database if it becomes
    /// the writer.
    Skipped,
    Done,
}

impl DatabaseSetup {
    fn begin(&mut self, server: &Arc<MysqlServer>, writing: bool) {
        let now = Instant::now();
        let since = match self {
            DatabaseSetup::Needed { since, not_before } if *not_before <= now => since.unwrap_or(now),
            DatabaseSetup::Skipped if writing => now,
            DatabaseSetup::Needed { .. }
            | DatabaseSetup::Running { .. }
            | DatabaseSetup::Skipped
            | DatabaseSetup::Done => return,
        };
        let server = server.clone();
        let task = tokio::task::spawn_blocking(move || server.create_or_check_database(writing));
        *self = DatabaseSetup::Running { since, writing, task };
    }
    fn is_finished(&self) -> bool {
        matches!(self, DatabaseSetup::Done | DatabaseSetup::Skipped)
    }
    /// Waits for the running attempt to create or find the database, and updates the state. After a failed
    /// attempt, it waits until the next one may begin. Otherwise it never completes.
    async fn wait_for_attempt(&mut self) {
        if let DatabaseSetup::Needed { not_before, .. } = *self
            && not_before > Instant::now()
        {
            return sleep_until(not_before.into()).await;
        }
        let DatabaseSetup::Running { since, writing, task } = self else {
            return std::future::pending().await;
        };
        let (since, writing) = (*since, *writing);
        let ended = task.await;
        if let (Ok(Err(error)), true) = (&ended, writing) {
            warn!(%error, "cannot create the configured database; retrying");
        }
        *self = match ended {
            Ok(Ok(())) => DatabaseSetup::Done,
            Ok(Err(_)) if !writing && since.elapsed() >= DATABASE_TIMEOUT => DatabaseSetup::Skipped,
            Ok(Err(_)) | Err(_) => {
                DatabaseSetup::Needed { since: Some(since), not_before: Instant::now() + DATABASE_RETRY }
            }
        };
    }
}

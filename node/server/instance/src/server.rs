//! The instance's MySQL server.
//!
//! [`start`] binds `node-mysql`'s protocol server and gives every authenticated connection a `node-sql`
//! session over the instance's engine. A statement runs on the thread that read it.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_api::replication::ReplicationStatus;
use node_coordination::cluster_locks::ClusterLockAgent;
use node_core::ids::Incarnation;
use node_core::quorum::ClusterMode;
use node_engine::{Engine, EngineStore, LockServerClient};
use node_error_codes::ER_UNKNOWN_ERROR;
use node_locks::Mutex;
use node_mysql::{Backend as _, ConnectionIdSequence, Server, ServerOptions};
use node_sql::ConflictDescription;
use node_sql::EventScheduler;
use node_sql::forward::WriteForwardingEndpoint;
use node_sql::{BinaryLogAgent, ReplicationAgent};
use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::variables::{GlobalVariables, InstanceInfo, needs_restart};
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::{VolumeSettings, set_lower_case_table_names};
use node_sql_types::time_zone::set_system_zone;
use node_sql_types::types::Value;
use node_storage::address_hints;
use node_store_api::row_store::{CONNECTION_ID_STEP, RowStore};

use crate::role::{ClientActivity, InstanceConfig};
use crate::settings::SettingsManager;
use crate::simulated_delays::SimulatedDelays;
use crate::stats::StatementStats;
use crate::volume::VolumeHandle;
use backend::SqlBackend;
use forward::ForwardingConnections;
use sql_host::InstanceSqlHost;
pub(crate) use upgrade_guard::UpgradeGuard;

mod backend;
mod cluster_locks;
mod forward;
mod iam_tokens;
mod session;
mod sql_host;
mod tls;
mod upgrade_guard;
mod values;

pub use node_mysql::HandoffReceiver;

pub use iam_tokens::IamAccessKeys;
pub use tls::TlsError;

const LOWER_CASE_NAMES: &str = "lower_case_table_names";

#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error("cannot listen on {listen}")]
    Listen { listen: String, source: io::Error },
    #[error("cannot start the event scheduler thread")]
    Events(#[source] io::Error),
    #[error("cannot start the thread for the binary log")]
    BinaryLog(#[source] io::Error),
    #[error("cannot start the thread for replication")]
    Replication(#[source] io::Error),
    #[error("cannot start the thread for cluster locks")]
    ClusterLocks(#[source] io::Error),
    #[error("cannot set up TLS for client connections")]
    Tls(#[from] TlsError),
    #[error("the cluster's parameters are invalid")]
    Parameters(#[from] SqlError),
}

/// The result of changing a parameter on a running server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ParameterUpdate {
    /// The value was accepted. It applies to new sessions, unless the instance reports that the parameter has
    /// no effect.
    Applied,
    /// The value takes effect at the next restart.
    AtRestart,
    /// The parameter or value is invalid, for the given reason.
    Refused(String),
}

/// The statistics of the MySQL server.
pub struct ServerStats {
    /// The numbers of statements by type: `select`, `insert`, `update`, `delete` and `other`.
    pub statement_counts: [(&'static str, u64); 5],
    pub statements: Arc<StatementStats>,
    pub max_connections: usize,
    pub rejected_connections: u64,
    pub binlog_bytes: u64,
    pub binlog_readers: u64,
    pub binlog_sent_bytes: u64,
}

pub(crate) struct MysqlServer {
    server: Server,
    backend: Arc<SqlBackend>,
    settings: Arc<SettingsManager>,
    database: String,
    /// The parameter `lower_case_table_names`, if the cluster sets it.
    lower_case_names: Option<bool>,
    events: Mutex<Option<EventScheduler>>,
    log_agent: Mutex<Option<BinaryLogAgent>>,
    replication_agent: Mutex<Option<ReplicationAgent>>,
    /// Present in multi-master mode.
    lock_agent: Mutex<Option<ClusterLockAgent>>,
    /// Present in multi-master mode.
    lock_server: Option<Arc<LockServerClient>>,
    forwarding: Arc<ForwardingConnections>,
    /// The storage nodes' addresses, used to find a local address that other instances can reach.
    storage: Vec<String>,
}

/// Validates a cluster parameter.
///
/// # Errors
///
/// Returns error 1193 for an unknown parameter and 1231 for an invalid value.
pub fn check_parameter(name: &str, value: &str) -> SqlResult<()> {
    let parameters = vec![(name.to_owned(), value.to_owned())];
    GlobalVariables::new(&InstanceInfo { parameters, ..InstanceInfo::default() }).map(drop)
}

/// Starts the server. `parameters` are the cluster's, which may be newer than those in `config`.
pub(crate) fn start(
    config: &InstanceConfig,
    (settings, parameters): (&Arc<SettingsManager>, Vec<(String, String)>),
    socket_handoff: Option<HandoffReceiver>,
    engine: &Arc<Engine>,
    volume: &Arc<VolumeHandle>,
    incarnation: Incarnation,
) -> Result<MysqlServer, ServerError> {
    let listen_error = |source| ServerError::Listen { listen: config.listen.clone(), source };
    let listener = TcpListener::bind(&config.listen).map_err(listen_error)?;
    let port = listener.local_addr().map_err(listen_error)?.port();
    let store = Arc::new(EngineStore::new(engine.clone(), volume.clone()));
    let multi_master = config.mode == ClusterMode::MultiMaster;
    if let Ok(tz) = std::env::var("TZ")
        && !set_system_zone(&tz)
    {
        tracing::warn!(
            tz,
            "the environment variable TZ names no known time zone; the SYSTEM time zone is UTC"
        );
    }
    let variables = GlobalVariables::new(&InstanceInfo {
        server_id: config.name.clone(),
        hostname: config.name.clone(),
        port: config.advertised_port.unwrap_or(port),
        numeric_server_id: u32::from(config.ordinal) + 1,
        multi_master,
        auto_increment: store.auto_increment_step(),
        cache_size: Some(engine.cache_size.clone()),
        parameters: parameters.clone(),
    })?;
    for (parameter, warning) in variables.ineffective_parameters() {
        tracing::warn!(parameter, "{warning}");
    }
    let is_name_case =
        |(name, _): &(String, String)| name.replace('-', "_").eq_ignore_ascii_case(LOWER_CASE_NAMES);
    let lower_case_names =
        parameters.iter().any(is_name_case).then(|| integer_variable(&variables, LOWER_CASE_NAMES, 0) == 1);
    variables.set_read_only(!store.is_writable());
    variables.set_server_uuid(&volume.server_uuid());
    let protocol = ServerOptions {
        server_version: variables.get("version")?.text().into_owned(),
        net_read_timeout: Duration::from_secs(integer_variable(&variables, "net_read_timeout", 30)),
        net_write_timeout: Duration::from_secs(integer_variable(&variables, "net_write_timeout", 60)),
        tls: Some(tls::server_config(config)?),
        connection_ids: ConnectionIdSequence {
            first: u32::from(config.ordinal) + 1,
            step: CONNECTION_ID_STEP,
        },
        ..ServerOptions::default()
    };
    let host = Arc::new(InstanceSqlHost {
        cluster: config.cluster.clone(),
        server_id: config.name.clone(),
        multi_master,
        incarnation,
        volume: volume.clone(),
        engine: engine.clone(),
        settings: Some(settings.clone()),
        registry: OnceLock::new(),
        forwarding: Arc::new(ForwardingConnections::new(config.certificates.clone())),
    });
    let certificates_required =
        config.certificates.as_ref().is_some_and(|certificates| certificates.required());
    let mut administrator = Account::administrator(&config.user, &config.password);
    administrator.credential = administrator.credential.for_plugin(variables.default_authentication_plugin());
    let instance = Arc::new(InstanceState::new(host.clone(), variables, administrator));
    let backend =
        Arc::new(SqlBackend::new(store.clone(), instance, certificates_required, config.token_keys.clone()));
    let lock_agent = multi_master.then(|| cluster_locks::start(config.ordinal, &host, store, &backend));
    let lock_agent = Mutex::new(lock_agent.transpose().map_err(ServerError::ClusterLocks)?);
    let server = Server::serve(listener, socket_handoff, protocol, backend.clone()).map_err(listen_error)?;
    // A client that connects before this line only sees an empty process list.
    let _ = host.registry.set(Arc::clone(server.registry()));
    let events = EventScheduler::start(backend.sessions.clone()).map_err(ServerError::Events)?;
    let log_agent =
        Mutex::new(Some(BinaryLogAgent::start(backend.sessions.clone()).map_err(ServerError::BinaryLog)?));
    let replication_agent =
        ReplicationAgent::start(backend.sessions.clone()).map_err(ServerError::Replication)?;
    let (database, events) = (config.database.clone(), Mutex::new(Some(events)));
    let (forwarding, storage) = (host.forwarding.clone(), config.storage.clone());
    let lock_server = engine.lock_server.get().cloned();
    let server = MysqlServer {
        server,
        backend,
        settings: settings.clone(),
        database,
        lower_case_names,
        events,
        log_agent,
        replication_agent: Mutex::new(Some(replication_agent)),
        lock_agent,
        lock_server,
        forwarding,
        storage,
    };
    server.connect_to_lock_server();
    Ok(server)
}

/// Returns an integer global variable, or `default` if it has no such value.
pub(crate) fn integer_variable(variables: &GlobalVariables, name: &str, default: u64) -> u64 {
    match variables.get(name) {
        Ok(Value::Int(value)) => u64::try_from(value).unwrap_or(default),
        Ok(Value::UInt(value)) => value,
        _ => default,
    }
}

impl MysqlServer {
    pub(crate) fn local_addr(&self) -> SocketAddr {
        self.server.local_addr()
    }
    fn engine_version(&self) -> EngineVersion {
        self.backend.instance.variables.version
    }
    pub(crate) fn activity(&self) -> &ClientActivity {
        &self.backend.activity
    }
    pub(crate) fn end_simulation(&self) -> SqlResult<()> {
        self.backend.execute_internal("ALTER SYSTEM END SIMULATION")
    }
    pub(crate) fn connections(&self) -> usize {
        self.server.registry().len()
    }
    pub(crate) fn stats(&self) -> ServerStats {
        let log = &self.backend.instance.log_metrics;
        ServerStats {
            binlog_bytes: log.bytes.load(Ordering::Relaxed),
            binlog_readers: log.readers.load(Ordering::Relaxed),
            binlog_sent_bytes: log.sent_bytes.load(Ordering::Relaxed),
            statement_counts: self.backend.instance.counters.by_statement_type(),
            statements: self.backend.statement_stats.clone(),
            max_connections: self.backend.max_connections(),
            rejected_connections: self.server.registry().rejected(),
        }
    }
    /// Returns the number of tables from an earlier release that must still be rebuilt.
    pub(crate) fn outdated_tables(&self) -> usize {
        self.backend.instance.outdated_tables.load(Ordering::Relaxed)
    }
    pub(crate) fn table_warnings(&self) -> Vec<String> {
        self.backend.sessions.table_warnings()
    }
    pub(crate) fn replication_status(&self) -> Option<ReplicationStatus> {
        self.replication_agent.lock().as_ref()?.status()
    }
    /// Updates the server's role. Call this whenever the instance becomes a writer or a replica.
    pub(crate) fn set_writer(&self, writer: bool) {
        // This sets `@@innodb_read_only`.
        self.backend.instance.variables.set_read_only(!writer);
        if writer && let Err(error) = self.backend.sessions.start_takeover_cleanup() {
            tracing::warn!(%error, "cannot clean up the previous writer's unfinished work now; the cleanup runs later, when a statement needs it");
        }
    }
    /// Call this when the instance has replaced another writer. Aurora restarts the replica that it promotes.
    pub(crate) fn on_promotion(&self) {
        self.backend.instance.faults.user_errors.record_promotion();
        if integer_variable(&self.backend.instance.variables, "borealis_aurora_failures", 0) != 0 {
            self.close_all();
        }
    }
    pub(crate) fn set_administrator(&self, user: &str, password: &str) {
        self.backend.sessions.set_administrator(user, password);
    }
    /// Sets a cluster parameter, or resets it to its default.
    pub(crate) fn set_parameter(&self, name: &str, value: Option<&str>) -> ParameterUpdate {
        let variables = &self.backend.instance.variables;
        let applied = match needs_restart(name) {
            true => value
                .map_or(Ok(()), |value| check_parameter(name, value))
                .map(|()| ParameterUpdate::AtRestart),
            false => variables.set_parameter(name, value).map(|()| ParameterUpdate::Applied),
        };
        if let Some(warning) = variables.ineffective_parameters().get(name) {
            tracing::warn!(parameter = name, "{warning}");
        }
        self.backend.instance.host.on_global_variable_set(variables);
        self.connect_to_lock_server();
        applied.unwrap_or_else(|error| ParameterUpdate::Refused(error.to_string()))
    }
    pub(crate) fn requests_binary_log(&self) -> bool {
        self.backend.instance.variables.requests_binary_log()
    }
    pub(crate) fn is_binary_log_pending(&self) -> bool {
        self.requests_binary_log() != self.backend.instance.variables.is_binary_log_open()
    }
    pub(crate) fn ineffective_parameters(&self) -> BTreeMap<String, String> {
        self.backend.instance.variables.ineffective_parameters()
    }
    fn enabled_lock_server(&self) -> Option<&Arc<LockServerClient>> {
        self.lock_server.as_ref().filter(|_| self.backend.instance.variables.has_cluster_row_locks())
    }
    /// Connects to the lock server before the first transaction needs it, if `borealis_row_locks` is CLUSTER.
    fn connect_to_lock_server(&self) {
        self.enabled_lock_server().into_iter().for_each(LockServerClient::start);
    }
    pub(crate) fn simulated_delays(&self) -> SimulatedDelays {
        let instance = &self.backend.instance;
        SimulatedDelays::from_variables(&instance.variables)
            .with_min_lag(instance.faults.tracer.replica_lag())
    }
    /// Closes every client connection but keeps accepting new ones. Used when the instance stops being the
    /// writer.
    pub(crate) fn close_all(&self) {
        self.server.close_all();
    }
    pub(crate) fn refuse_new_clients(&self) {
        self.server.registry().stop_accepting();
    }
    /// Applies the settings that were fixed when the volume was created. A writer fixes them for a new volume.
    fn adopt_volume_settings(&self, writer: bool) -> SqlResult<()> {
        let requested = VolumeSettings { lower_case_table_names: self.lower_case_names == Some(true) };
        let recorded = self.backend.sessions.volume_settings(requested, writer)?;
        // A replica that stops waiting for the writer uses the settings that the writer will record.
        let enabled = recorded.unwrap_or(requested).lower_case_table_names;
        set_lower_case_table_names(enabled);
        let variables = &self.backend.instance.variables;
        variables.adopt_lower_case_table_names(enabled, self.lower_case_names)?;
        if self.lower_case_names == Some(!enabled)
            && let Some(warning) = variables.ineffective_parameters().get(LOWER_CASE_NAMES)
        {
            tracing::warn!(parameter = LOWER_CASE_NAMES, "{warning}");
        }
        recorded
            .map(drop)
            .ok_or_else(|| SqlError::new(ER_UNKNOWN_ERROR, "the writer has not initialized the volume yet"))
    }
    /// Records the volume's settings and creates the configured database if `create` is set. Otherwise only
    /// reads them, and returns an error if one is missing.
    pub(crate) fn create_or_check_database(&self, create: bool) -> SqlResult<()> {
        self.adopt_volume_settings(create)?;
        if self.backend.instance.host.multi_master()
            && let Err(error) = self.renew_forwarding_endpoint()
        {
            tracing::warn!(%error, "the test command cannot move transactions to this writer");
        }
        // A prepared XA transaction can block this, and only a client can end it.
        let configure_log = || BinaryLogAgent::configure(&self.backend.sessions, Arc::default());
        if let Err(error) = self.settings.with_stored_settings(configure_log) {
            tracing::warn!(%error, "cannot apply the cluster's settings yet; retrying in the background");
        }
        if self.database.is_empty() {
            return Ok(());
        }
        let name = self.database.replace('`', "``");
        let statement = if create { "CREATE DATABASE IF NOT EXISTS" } else { "USE" };
        self.backend.execute_internal(&format!("{statement} `{name}`")).map(drop)
    }
    /// Publishes the address and secret with which replicas forward writes to this instance.
    pub(crate) fn publish_forwarding_address(&self) -> SqlResult<()> {
        self.backend.sessions.publish_forwarding_address(&self.renew_forwarding_endpoint()?)
    }
    fn renew_forwarding_endpoint(&self) -> SqlResult<WriteForwardingEndpoint> {
        let mut address = self.server.local_addr();
        if address.ip().is_unspecified() {
            let unknown = || SqlError::new(ER_UNKNOWN_ERROR, "cannot determine this instance's IP address");
            address.set_ip(address_hints::local_ip(&self.storage).ok_or_else(unknown)?);
        }
        let endpoint =
            WriteForwardingEndpoint::new(address.to_string(), self.backend.instance.host.writer_term())?;
        *self.backend.instance.forwarding_endpoint.lock() = Some(endpoint.clone());
        Ok(endpoint)
    }
    pub(crate) fn conflicts(&self, after: u64) -> Vec<ConflictDescription> {
        let conflicts = self.backend.sessions.conflicts(after);
        conflicts
            .inspect_err(|error| tracing::debug!(%error, "cannot describe the write conflicts"))
            .unwrap_or_default()
    }
    /// Closes the forwarding connections to the previous writer.
    pub(crate) fn on_writer_changed(&self) {
        self.forwarding.close_all();
    }
    /// Stops the server, giving running statements up to `grace` to finish.
    pub(crate) fn shutdown(&self, grace: Duration) {
        let begin = Instant::now();
        drop(self.events.lock().take());
        drop(self.log_agent.lock().take());
        drop(self.replication_agent.lock().take());
        let in_time = self.server.shutdown(grace);
        drop(self.lock_agent.lock().take());
        tracing::info!(
            in_time,
            milliseconds = begin.elapsed().as_millis() as u64,
            "the MySQL server has stopped"
        );
    }
}

//! Gives the SQL layer access to the state of the process and the cluster.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use node_coordination::ClusterHost;
use node_core::ids::{Incarnation, VersionVector, WriterSlot};
use node_core::liveness::InstanceHealth;
use node_core::wire::InstanceInfo;
use node_engine::{Engine, KILL_POLL};
use node_error_codes::{ER_CONNECT_TO_FOREIGN_DATA_SOURCE, ER_UNKNOWN_ERROR};
use node_mysql::ConnectionRegistry;
use node_sql::forward::{WriteForwarder, WriteForwardingEndpoint};
use node_sql_catalog::context::{KillSignal, ProcessInfo, ReplicaHostStatus, SessionHost};
use node_sql_catalog::variables::GlobalVariables;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::InjectedFault;
use node_store_api::row_store::StoreError;
use node_tables::format_versions;
use tracing::warn;

use super::forward::ForwardingConnections;
use crate::settings::SettingsManager;
use crate::simulated_delays::SimulatedDelays;
use crate::volume::{READ_TIMEOUT, VolumeHandle};

/// How long fault injection waits for an instance. It exceeds the largest simulated replica lag.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(12);

/// Implements the SQL layer's host interface from the connection registry and the volume's status.
pub(super) struct InstanceSqlHost {
    pub(super) cluster: String,
    pub(super) server_id: String,
    pub(super) multi_master: bool,
    pub(super) incarnation: Incarnation,
    pub(super) volume: Arc<VolumeHandle>,
    pub(super) engine: Arc<Engine>,
    /// `None` for sessions that run before the server starts.
    pub(super) settings: Option<Arc<SettingsManager>>,
    /// The connection registry, set as soon as the server is bound.
    pub(super) registry: OnceLock<Arc<ConnectionRegistry>>,
    pub(super) forwarding: Arc<ForwardingConnections>,
}

impl ClusterHost for InstanceSqlHost {
    fn server_id(&self) -> String {
        self.server_id.clone()
    }
    fn writer_term(&self) -> u64 {
        // Use the epoch, because an instance that lost and regained the writer role counts as a new writer.
        let writer_slot = self.volume.status().borrow().writer_slot;
        if self.multi_master { self.incarnation.0 } else { writer_slot.map_or(0, |(_, epoch)| epoch.0) }
    }
    fn writer_health(&self, server_id: &str, term: u64) -> InstanceHealth {
        if !self.multi_master || server_id == self.server_id {
            return if term == self.writer_term() { InstanceHealth::Alive } else { InstanceHealth::Gone };
        }
        let status = self.volume.status().borrow().clone();
        let is_successor = |info: &InstanceInfo| {
            info.name == server_id && status.health.of(info.incarnation) == InstanceHealth::Alive
        };
        match status.health.of(Incarnation(term)) {
            InstanceHealth::Failed if status.instances.iter().any(is_successor) => InstanceHealth::Gone,
            health => health,
        }
    }
    fn all_instances_support_format(&self, version: u8) -> SqlResult<bool> {
        let (status, began) = (self.volume.status(), Instant::now());
        while began.elapsed() < READ_TIMEOUT {
            if let Some(is_supported) = format_versions::format_support(&status.borrow().instances, version) {
                return Ok(is_supported);
            }
            KillSignal::default().wait(KILL_POLL);
        }
        Err(StoreError::Unavailable {
            reason: "no storage node reports which releases the instances run".to_owned(),
        }
        .into())
    }
    fn kill(&self, id: u64, connection: bool) -> bool {
        let (Some(registry), Ok(id)) = (self.registry.get(), u32::try_from(id)) else { return false };
        if connection { registry.kill_connection(id) } else { registry.kill_query(id) }
    }
}

impl SessionHost for InstanceSqlHost {
    fn cluster_name(&self) -> &str {
        &self.cluster
    }
    fn multi_master(&self) -> bool {
        self.multi_master
    }
    fn wait_for_undecided_commits(&self, killed: &AtomicBool) -> SqlResult<()> {
        Ok(self.engine.wait_for_undecided_commits(killed)?)
    }
    fn processes(&self) -> Vec<ProcessInfo> {
        let all = self.registry.get().map(|registry| registry.processes()).unwrap_or_default();
        all.into_iter().map(to_process_info).collect()
    }
    fn replicas(&self) -> Vec<ReplicaHostStatus> {
        let status = self.volume.status().borrow().clone();
        let writer = status.writer.as_ref().map(|(name, _)| name);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let micros = i64::try_from(now.as_micros()).unwrap_or(i64::MAX);
        let newest = status.instances.iter().fold(VersionVector::new(), |mut newest, info| {
            newest.join(&info.applied);
            newest
        });
        let row = |info: &InstanceInfo| {
            let writes = self.multi_master || writer == Some(&info.name);
            ReplicaHostStatus {
                server_id: info.name.clone(),
                session_id: if writes {
                    "MASTER_SESSION_ID".to_owned()
                } else {
                    replica_session_id(info.incarnation)
                },
                last_update_micros: micros - i64::from(info.silent_ms) * 1000,
                replica_lag_ms: if writes { 0.0 } else { f64::from(info.lag_us) / 1000.0 },
                cpu: 0.0,
                highest_lsn_received: newest.get(WriterSlot(0)).seq.0,
            }
        };
        status.instances.iter().map(row).collect()
    }
    fn inject_fault(&self, fault: &InjectedFault) -> SqlResult<()> {
        match fault {
            InjectedFault::Crash => {
                warn!("crashing this instance on purpose, as requested by ALTER SYSTEM CRASH");
                std::process::abort();
            }
            InjectedFault::Disks(fault) => {
                let last = self.volume.nodes - 1;
                if fault.node.is_some_and(|node| node > last as u64) {
                    return Err(SqlError::new(
                        ER_UNKNOWN_ERROR,
                        format!("Disks are numbered from 0 to {last}"),
                    ));
                }
                warn!(?fault, "ALTER SYSTEM is simulating a storage node fault on this instance");
                self.volume.disk_faults.inject(fault.clone());
                Ok(())
            }
            InjectedFault::End => {
                self.volume.disk_faults.clear();
                Ok(())
            }
            // These faults reach the instances as catalog rows.
            InjectedFault::Replicas(_) | InjectedFault::Rule(_) => Ok(()),
            // The session handles these.
            InjectedFault::EndInDatabase(_)
            | InjectedFault::StaleReads { .. }
            | InjectedFault::EndStaleReads(_)
            | InjectedFault::Trace(_)
            | InjectedFault::Test { .. } => Ok(()),
        }
    }
    fn step_down(&self) {
        self.volume.step_down(false, INSTANCE_TIMEOUT);
    }
    fn wait_for_other_instances(&self, kill: &KillSignal) -> Vec<String> {
        let (applied, began) = (self.engine.applied(), Instant::now());
        let is_behind = |info: &&InstanceInfo| {
            info.connected
                && info.silent_ms == 0
                && info.name != self.server_id
                && !info.applied.covers(&applied)
        };
        loop {
            let behind: Vec<String> = self
                .volume
                .status()
                .borrow()
                .instances
                .iter()
                .filter(is_behind)
                .map(|info| info.name.clone())
                .collect();
            if behind.is_empty() || began.elapsed() >= INSTANCE_TIMEOUT || kill.wait(KILL_POLL) {
                return behind;
            }
        }
    }
    fn has_client_left(&self, connection: u64) -> bool {
        self.registry
            .get()
            .zip(u32::try_from(connection).ok())
            .is_some_and(|(registry, id)| registry.has_client_left(id))
    }
    fn release_connection(&self, connection: u64) {
        if let (Some(registry), Ok(id)) = (self.registry.get(), u32::try_from(connection)) {
            registry.release(id);
        }
    }
    fn on_global_variable_set(&self, variables: &GlobalVariables) {
        self.volume.set_simulated_delays(&SimulatedDelays::from_variables(variables));
    }
    fn set_test_replica_lag(&self, variables: &GlobalVariables, lag: Duration) {
        self.volume.set_simulated_delays(&SimulatedDelays::from_variables(variables).with_min_lag(lag));
    }
    fn binary_log_request(&self, _variables: &GlobalVariables) -> SqlResult<Option<bool>> {
        self.settings.as_ref().map_or(Ok(None), |settings| settings.binary_log_request())
    }
    fn storage_nodes(&self) -> u64 {
        self.volume.nodes as u64
    }
    fn status(&self) -> Vec<(String, String)> {
        let counters = self.volume.counters();
        let merged = counters.merged.load(Ordering::Relaxed);
        let lock_waits = self.engine.lock_waits();
        let lock_wait_ms = u64::try_from(lock_waits.total().as_millis()).unwrap_or(u64::MAX);
        let mut all = vec![
            ("Borealis_commits", counters.committed.load(Ordering::Relaxed)),
            ("Borealis_conflicts", self.engine.conflict_count()),
            ("Borealis_reproposals", counters.reproposed.load(Ordering::Relaxed)),
            ("Borealis_read_indexes", counters.read_indexes.load(Ordering::Relaxed)),
            ("Borealis_block_reads", counters.blocks.load(Ordering::Relaxed)),
            ("Innodb_buffer_pool_reads", counters.blocks.load(Ordering::Relaxed)),
            ("Innodb_log_writes", counters.committed.load(Ordering::Relaxed).saturating_sub(merged)),
            ("Innodb_row_lock_current_waits", self.engine.stats().lock_waiters as u64),
            ("Innodb_row_lock_waits", lock_waits.count()),
            ("Innodb_row_lock_time", lock_wait_ms),
            ("Innodb_row_lock_time_avg", lock_wait_ms / lock_waits.count().max(1)),
        ];
        if let Some(registry) = self.registry.get() {
            let running = registry
                .processes()
                .iter()
                .filter(|to_process_info| to_process_info.command != "Sleep")
                .count();
            all.push(("Threads_connected", registry.len() as u64));
            all.push(("Threads_running", running as u64));
            all.push(("Connections", registry.accepted()));
            all.push(("Connection_errors_max_connections", registry.rejected()));
            all.push(("Max_used_connections", registry.peak_connections() as u64));
            let (received, sent) = registry.traffic();
            all.extend([("Bytes_received", received), ("Bytes_sent", sent)]);
        }
        let lock_server = self.engine.lock_server.get().map(|link| {
            (
                "Borealis_lock_server".to_owned(),
                link.server().map_or_else(String::new, |node| node.0.to_string()),
            )
        });
        all.into_iter().map(|(name, value)| (name.to_owned(), value.to_string())).chain(lock_server).collect()
    }
    fn connect_to_writer(&self, endpoint: &WriteForwardingEndpoint) -> SqlResult<Box<dyn WriteForwarder>> {
        // Ignore a forwarding address from before the current writer's epoch. A clone inherits its source
        // cluster's address, and that cluster's writer would accept the connection. In multi-master mode, only a test
        // forwards, and it has just published the address.
        let writer = self.volume.status().borrow().writer.as_ref().map_or(u64::MAX, |(_, epoch)| epoch.0);
        if (1..writer).contains(&endpoint.writer_term) && !self.multi_master() {
            return Err(SqlError::new(ER_CONNECT_TO_FOREIGN_DATA_SOURCE, "There is no writer yet"));
        }
        Ok(Box::new(self.forwarding.open(endpoint)?))
    }
}

fn to_process_info(of: node_mysql::ProcessInfo) -> ProcessInfo {
    ProcessInfo {
        id: of.id.into(),
        user: of.user,
        host: of.host,
        database: of.database,
        command: of.command.to_owned(),
        seconds: of.time.as_secs(),
        info: of.info,
        encrypted: of.encrypted,
    }
}

/// Formats the random ID of a replica's process as a UUID, for use as its session id.
fn replica_session_id(incarnation: Incarnation) -> String {
    let incarnation = incarnation.0;
    format!(
        "{:08x}-{:04x}-4{:03x}-8000-{:012x}",
        incarnation >> 32,
        (incarnation >> 16) & 0xffff,
        incarnation & 0xfff,
        incarnation
    )
    .chars()
    .take(36)
    .collect()
}

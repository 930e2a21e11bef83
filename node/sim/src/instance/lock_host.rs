//! Provides what the production cluster locks need from their instance.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use node_coordination::cluster_locks::{
    ClusterLockAgent, ClusterLocks, FailureDetector, InstanceProcess, KillOutcome, SessionClusterLocks,
};
use node_coordination::table_locks::LockWaitLimits;
use node_coordination::{ClusterHost, CoordinationState, LockingSession};
use node_core::ids::Incarnation;
use node_core::liveness::InstanceHealth;
use node_core::quorum::ClusterMode;
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_tables::format_versions::format_support;

use super::SimInstance;
use super::threads::with_host;

/// The default of `lock_wait_timeout`.
const METADATA_LOCK_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

struct SimHost(ClusterMode);

impl FailureDetector for SimHost {
    fn health(&self, incarnation: u64) -> InstanceHealth {
        with_host(move |instance, _| instance.machine.status().health.of(Incarnation(incarnation)))
    }
}

impl ClusterHost for SimHost {
    fn server_id(&self) -> String {
        with_host(|instance, _| instance.index.to_string())
    }
    fn writer_term(&self) -> u64 {
        with_host(|instance, _| match instance.mode {
            ClusterMode::MultiMaster => instance.incarnation,
            ClusterMode::SingleMaster => instance.writable_stream().map_or(0, |stream| stream.epoch.0),
        })
    }
    fn writer_health(&self, server_id: &str, writer_term: u64) -> InstanceHealth {
        if self.0 == ClusterMode::SingleMaster || server_id == self.server_id() {
            // An incarnation number in a restored row can equal this writer's epoch.
            return if writer_term == self.writer_term() && server_id == self.server_id() {
                InstanceHealth::Alive
            } else {
                InstanceHealth::Gone
            };
        }
        // A restored cluster reuses the incarnation numbers, which are random in production.
        let name = format!("i-{server_id}");
        let is_reused = with_host(move |instance, _| {
            let instances = instance.machine.status().instances;
            instances.iter().any(|info| info.incarnation == Incarnation(writer_term) && info.name != name)
        });
        if is_reused { InstanceHealth::Gone } else { self.health(writer_term) }
    }
    fn all_instances_support_format(&self, version: u8) -> SqlResult<bool> {
        with_host(move |instance, _| format_support(&instance.machine.status().instances, version))
            .ok_or_else(SqlError::lock_timeout)
    }
    /// A session continues after its locks were revoked, so that fencing alone must stop its commit.
    fn kill(&self, _id: u64, _connection: bool) -> bool {
        false
    }
}

impl SimInstance {
    /// Returns the state that sessions share.
    pub(super) fn coordination(&mut self) -> Arc<CoordinationState> {
        let host = SimHost(self.mode);
        let create = || Arc::new(CoordinationState::new(Arc::new(host)));
        self.coordination.get_or_insert_with(create).clone()
    }

    /// In multi-master mode, starts the agent for cluster locks. Returns the state that sessions share.
    pub(super) fn start_cluster_locks(&mut self) -> Arc<CoordinationState> {
        let state = self.coordination();
        if self.mode == ClusterMode::MultiMaster {
            let process = InstanceProcess { ordinal: self.index as u16, incarnation: self.incarnation };
            let locks = ClusterLocks::new(
                Arc::new(self.store(None)),
                state.host.clone(),
                Box::new(SimHost(self.mode)),
                self.engine.lock_rows.clone(),
                process,
            );
            let locks = state.cluster_locks.get_or_init(|| Arc::new(locks)).clone();
            let agent =
                ClusterLockAgent::start(locks, state.clone(), |_| KillOutcome::UnknownConnection, |_| {});
            self.lock_agent = Some(agent.expect("it is a coroutine"));
        }
        state
    }
}

/// A client's session, as the locks see it.
pub(super) struct SimSession {
    pub(super) instance: Arc<CoordinationState>,
    connection: u64,
    killed: Arc<AtomicBool>,
    cluster_locks: Arc<SessionClusterLocks>,
}

impl LockingSession for SimSession {
    fn coordination(&self) -> &CoordinationState {
        &self.instance
    }
    fn wait_limits(&self) -> LockWaitLimits {
        LockWaitLimits {
            deadline: runtime::now() + METADATA_LOCK_TIMEOUT,
            killed: self.killed.clone(),
            connection: self.connection,
        }
    }
    fn cluster_locks(&self) -> Arc<SessionClusterLocks> {
        self.cluster_locks.clone()
    }
}

pub(super) fn open_session(instance: &Arc<CoordinationState>, connection: u64) -> SimSession {
    SimSession {
        instance: instance.clone(),
        connection,
        killed: Arc::default(),
        cluster_locks: Arc::default(),
    }
}

pub(super) fn cluster_locks(session: &SimSession) -> (&Arc<ClusterLocks>, Arc<SessionClusterLocks>) {
    let cluster = session.instance.cluster_locks.get().expect("the cluster is in multi-master mode");
    (cluster, session.cluster_locks())
}

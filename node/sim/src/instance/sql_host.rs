//! Provides what the production cluster locks need from their instance.

use std::sync::Arc;

use node_core::ids::Incarnation;
use node_core::liveness::InstanceHealth;
use node_core::quorum::ClusterMode;
use node_locks::Mutex;
use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::{
    InstanceState, ProcessInfo, ReplicaHostStatus, SessionContext, SessionHost, SessionState,
};
use node_sql_catalog::fault_injection::InjectedFault;
use node_sql_catalog::session::cluster_locks::{
    ClusterLockAgent, ClusterLocks, FailureDetector, InstanceProcess, KillOutcome, SessionClusterLocks,
};
use node_sql_catalog::session::forwarding::{WriteForwarder, WriteForwardingEndpoint};
use node_sql_catalog::storage::format_versions::format_support;
use node_sql_catalog::variables::{GlobalVariables, InstanceInfo};
use node_sql_types::error::{SqlError, SqlResult};

use super::SimInstance;
use super::threads::with_host;

struct SimHost(ClusterMode);

impl FailureDetector for SimHost {
    fn health(&self, incarnation: u64) -> InstanceHealth {
        with_host(move |instance, _| instance.machine.status().health.of(Incarnation(incarnation)))
    }
}

impl SessionHost for SimHost {
    fn server_id(&self) -> String {
        with_host(|instance, _| instance.index.to_string())
    }
    fn multi_master(&self) -> bool {
        self.0 == ClusterMode::MultiMaster
    }
    fn writer_term(&self) -> u64 {
        with_host(|instance, _| match instance.mode {
            ClusterMode::MultiMaster => instance.incarnation,
            ClusterMode::SingleMaster => instance.writable_stream().map_or(0, |stream| stream.epoch.0),
        })
    }
    fn writer_health(&self, server_id: &str, writer_term: u64) -> InstanceHealth {
        if !self.multi_master() || server_id == self.server_id() {
            return if writer_term == self.writer_term() {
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
    fn processes(&self) -> Vec<ProcessInfo> {
        Vec::new()
    }
    fn replicas(&self) -> Vec<ReplicaHostStatus> {
        Vec::new()
    }
    /// A session continues after its locks were revoked, so that fencing alone must stop its commit.
    fn kill(&self, _id: u64, _connection: bool) -> bool {
        false
    }
    fn inject_fault(&self, _fault: &InjectedFault) -> SqlResult<()> {
        Err(SqlError::unsupported("ALTER SYSTEM"))
    }
    fn storage_nodes(&self) -> u64 {
        with_host(|instance, _| instance.connections.len() as u64)
    }
    fn status(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    fn connect_to_writer(&self, _: &WriteForwardingEndpoint) -> SqlResult<Box<dyn WriteForwarder>> {
        Err(SqlError::unsupported("write forwarding"))
    }
}

fn account() -> Account {
    Account::administrator("admin", "")
}

impl SimInstance {
    /// Returns the state that sessions share.
    pub(super) fn sql_state(&mut self) -> Arc<InstanceState> {
        let host = SimHost(self.mode);
        let create = || {
            let variables = GlobalVariables::new(&InstanceInfo::default()).expect("the defaults are valid");
            Arc::new(InstanceState::new(Arc::new(host), variables, account()))
        };
        self.sql_state.get_or_insert_with(create).clone()
    }

    /// In multi-master mode, starts the agent for cluster locks. Returns the state that sessions share.
    pub(super) fn start_cluster_locks(&mut self) -> Arc<InstanceState> {
        let state = self.sql_state();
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

pub(super) fn open_session(instance: &Arc<InstanceState>, connection: u64) -> SessionContext {
    SessionContext {
        session: Arc::new(Mutex::new(SessionState::new(connection, account(), instance))),
        instance: instance.clone(),
    }
}

pub(super) fn cluster_locks(context: &SessionContext) -> (&Arc<ClusterLocks>, Arc<SessionClusterLocks>) {
    let cluster = context.instance.cluster_locks.get().expect("the cluster is in multi-master mode");
    (cluster, context.session.lock().cluster_locks.clone())
}

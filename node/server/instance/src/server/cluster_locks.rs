//! Connects the cluster locks of `node-sql` to a multi-master instance's engine and volume.

use std::io;
use std::sync::Arc;

use node_coordination::cluster_locks::{
    ClusterLockAgent, ClusterLocks, FailureDetector, InstanceProcess, KillRequest,
};
use node_core::ids::Incarnation;
use node_core::liveness::InstanceHealth;
use node_store_api::row_store::RowStore;

use super::backend::SqlBackend;
use super::sql_host::InstanceSqlHost;

/// Detects failed instances from the heartbeats that the storage nodes report.
struct HeartbeatFailureDetector(Arc<InstanceSqlHost>);

impl FailureDetector for HeartbeatFailureDetector {
    fn health(&self, incarnation: u64) -> InstanceHealth {
        self.0.volume.status().borrow().health.of(Incarnation(incarnation))
    }
}

/// Enables cluster locks for an instance's sessions, and starts the instance's agent.
pub(super) fn start(
    ordinal: u16,
    host: &Arc<InstanceSqlHost>,
    store: Arc<dyn RowStore>,
    backend: &SqlBackend,
) -> io::Result<ClusterLockAgent> {
    let (instance, sessions) = (&backend.instance, backend.sessions.clone());
    let process = InstanceProcess { ordinal, incarnation: host.incarnation.0 };
    let detector = Box::new(HeartbeatFailureDetector(host.clone()));
    let locks = instance.coordination.cluster_locks.get_or_init(|| {
        Arc::new(ClusterLocks::new(store, host.clone(), detector, host.engine.lock_rows.clone(), process))
    });
    let execute_kill = move |request: &KillRequest| sessions.execute_forwarded_kill(request);
    ClusterLockAgent::start(locks.clone(), instance.coordination.clone(), execute_kill, |error| {
        tracing::warn!(%error, "cannot update the rows of cluster locks; retrying");
    })
}

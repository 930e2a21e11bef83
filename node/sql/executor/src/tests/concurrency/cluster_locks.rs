//! Tests of cluster locks between instances that share an in-memory store and run no agents.

use std::sync::Arc;

use node_coordination::cluster_locks::{ClusterLocks, FailureDetector, InstanceProcess};
use node_core::liveness::InstanceHealth;

use crate::tests::{TestClient, TestServer};

/// Reports every other instance as unreachable.
struct AlwaysUnreachable;

impl FailureDetector for AlwaysUnreachable {
    fn health(&self, _incarnation: u64) -> InstanceHealth {
        InstanceHealth::Failed
    }
}

fn client_with_cluster_locks(server: &TestServer, ordinal: u16) -> TestClient {
    let client = server.client();
    let instance = &client.0.engine.context.instance;
    instance.coordination.cluster_locks.get_or_init(|| {
        let process = InstanceProcess { ordinal, incarnation: server.reign };
        let (store, host) = (Arc::new(server.store.clone()), instance.host.clone());
        Arc::new(ClusterLocks::new(store, host, Box::new(AlwaysUnreachable), Arc::default(), process))
    });
    client
}

#[test]
fn session_whose_lock_was_revoked_cannot_commit() {
    let first = TestServer::new();
    let second = TestServer::with_store(&first.store);
    let (mut old, mut new) = (client_with_cluster_locks(&first, 0), client_with_cluster_locks(&second, 1));
    old.run("CREATE TABLE t (id INT); DO GET_LOCK('job', 0); BEGIN; INSERT INTO t VALUES (1)");
    assert_eq!(new.rows("SELECT GET_LOCK('job', 0)"), "1");
    for statement in [
        "COMMIT",
        "INSERT INTO t VALUES (2)",
        "DROP TABLE t",
        "SELECT GET_LOCK('job', 0)",
        "SELECT RELEASE_LOCK('job')",
        // The calls above gave the instance a new fence row, which must not validate the old lock.
        "INSERT INTO t VALUES (3)",
    ] {
        assert_eq!(old.error(statement).0, 1180, "{statement}");
    }
    first.client().run("INSERT INTO t VALUES (4)");
    assert_eq!(new.rows("SELECT id FROM t"), "4");
}

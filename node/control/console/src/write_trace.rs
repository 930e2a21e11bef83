//! Traces one write from the instance that executes it, through the storage nodes, to the other instances.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{join_all, select_ok};
use node_api::client::NodeClient;
use node_api::{NodeStatus, Role, WriteTrace};
use serde::Serialize;
use tokio::time::{self, Instant};

use crate::cluster_view::{ClusterView, NodeState, NodeView};

/// How long to wait for a write to reach another instance.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(2);
const ARRIVAL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Response of `GET /v1/writes/next`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct TracedWrite {
    /// The instance that executed the write.
    instance: String,
    #[serde(flatten)]
    write: WriteTrace,
    /// Milliseconds from the start of the write until it reached each other instance's cache, by instance
    /// name. Each value is measured with that instance's clock.
    arrived: BTreeMap<String, f64>,
}

/// Traces the next write on any instance. Returns `None` if no write occurs in time.
pub(crate) async fn trace_next_write(cluster: &ClusterView) -> Option<TracedWrite> {
    let instances = cluster.nodes.iter().filter(|member| member.instance && member.state == NodeState::Ready);
    let instances: Vec<&NodeView> = instances.collect();
    let writes = |member: &&&NodeView| matches!(&member.status, Some(NodeStatus::Instance(status)) if status.role == Role::Writer);
    let requests = instances.iter().filter(writes).map(|member| {
        Box::pin(async move {
            let write = NodeClient::new(member.http).trace_next_write().await.ok().flatten();
            write.map(|write| (member.name.clone(), write)).ok_or(())
        })
    });
    let requests: Vec<_> = requests.collect();
    if requests.is_empty() {
        return None;
    }
    let ((instance, write), _) = select_ok(requests).await.ok()?;
    let mut arrived = BTreeMap::new();
    if write.committed {
        let others = instances.iter().filter(|member| member.name != instance);
        let arrivals = others.map(|member| async {
            Some((member.name.clone(), wait_for_arrival(member, &write).await? - write.begun))
        });
        arrived.extend(join_all(arrivals).await.into_iter().flatten());
    }
    Some(TracedWrite { instance, write, arrived })
}

async fn wait_for_arrival(member: &NodeView, write: &WriteTrace) -> Option<f64> {
    let client = NodeClient::new(member.http);
    let deadline = Instant::now() + ARRIVAL_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(Some(at)) = client.arrival_time(&write.position).await {
            return Some(at);
        }
        time::sleep(ARRIVAL_POLL_INTERVAL).await;
    }
    None
}

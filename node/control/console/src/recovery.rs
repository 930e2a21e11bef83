//! The last part of the action `recover`, which is the same on every platform: it ends the faults that
//! `ALTER SYSTEM SIMULATE` has started, and waits until the nodes are ready.

use std::time::Duration;

use futures::future::join_all;
use node_api::basic_authorization;
use node_api::client::NodeClient;
use tokio::time::{Instant, sleep};

use crate::cluster_view::{ClusterView, NodeState};
use crate::health::HealthState;
use crate::{ActionError, ConsoleConfig, ConsoleLogin};

const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn finish_recovery(console: &ConsoleConfig) -> Result<String, ActionError> {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        let (cluster, login) = (console.cluster.borrow().clone(), console.login.borrow().clone());
        let is_healthy = cluster.health.state == HealthState::Healthy;
        if is_healthy && !cluster.nodes.iter().any(|node| node.instance && node.state == NodeState::Ready) {
            return Ok("No node has a fault. The cluster is paused, and keeps any fault rules.".to_owned());
        }
        // A simulated replica failure keeps replicas from becoming ready, so this comes first.
        let have_rules_ended = end_simulation(&cluster, &login).await;
        let broken =
            cluster.nodes.iter().filter(|node| node.state != NodeState::Ready || node.fault.is_some());
        let broken: Vec<&str> = broken.map(|node| node.name.as_str()).collect();
        if have_rules_ended && broken.is_empty() {
            return Ok("All faults and fault rules have ended, and every node is ready.".to_owned());
        }
        if Instant::now() >= deadline {
            let problem = match broken.is_empty() {
                true => "no writer has ended the fault rules".to_owned(),
                false => format!("these nodes are not ready: {}", broken.join(", ")),
            };
            return Err(ActionError::Rejected(format!("after {} s, {problem}", RECOVERY_TIMEOUT.as_secs())));
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns whether a writer has ended the fault rules. A replica refuses, but ends its own disk faults.
async fn end_simulation(cluster: &ClusterView, login: &ConsoleLogin) -> bool {
    let authorization = basic_authorization(login.user.as_bytes(), login.password.as_bytes());
    let instances = cluster.nodes.iter().filter(|node| node.instance && node.state == NodeState::Ready);
    let requests = instances.map(|node| async {
        NodeClient::new(node.http).with_timeout(REQUEST_TIMEOUT).end_simulation(&authorization).await.is_ok()
    });
    join_all(requests).await.contains(&true)
}

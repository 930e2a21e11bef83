//! Looks up the availability zone of Kubernetes nodes. From version 1.35, Kubernetes copies the zone label to
//! pods; before that, only the node has it.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Node;
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use tracing::{info, warn};

/// The zone label of a Kubernetes node and of its pods.
pub(crate) const LABEL_ZONE: &str = "topology.kubernetes.io/zone";
/// How long a node's zone is cached.
const CACHE_TTL: Duration = Duration::from_secs(600);

/// The zones of the Kubernetes nodes that have been looked up.
pub(crate) struct ZoneCache {
    nodes: Api<Node>,
    cached: Mutex<HashMap<String, (Option<String>, Instant)>>,
}

impl ZoneCache {
    pub(crate) fn new(client: Client) -> ZoneCache {
        ZoneCache { nodes: Api::all(client), cached: Mutex::default() }
    }

    /// Returns a node's zone, or `None` if it has none or the operator may not read nodes, as when it is
    /// limited to one namespace.
    pub(crate) async fn zone_of_node(&self, node_name: &str) -> Option<String> {
        let cached = self.cached.lock().get(node_name).cloned();
        if let Some((zone, _)) = cached.filter(|(_, when)| when.elapsed() < CACHE_TTL) {
            return zone;
        }
        let zone = match self.nodes.get_metadata_opt(node_name).await {
            Ok(found) => found.and_then(|node_name| node_name.labels().get(LABEL_ZONE).cloned()),
            Err(kube::Error::Api(status)) if status.code == 403 => {
                info!(
                    machine = node_name,
                    "no permission to read Kubernetes nodes; pod zones will not be shown"
                );
                None
            }
            Err(error) => {
                warn!(machine = node_name, %error, "failed to read a Kubernetes node's zone");
                return None;
            }
        };
        self.cached.lock().insert(node_name.to_owned(), (zone.clone(), Instant::now()));
        zone
    }
}

//! The list of a cluster's instances. It comes from the manifest until instances are added or removed at run
//! time.

use std::net::SocketAddr;

use crds::names::Component;
use crds::validate::ValidatedCluster;
use serde::{Deserialize, Serialize};

use crate::managed_process::NodeProcess;

/// Maximum number of instances in a cluster.
pub(crate) const INSTANCES_MAX: u16 = 16;

/// The identity and promotion tier of one instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InstanceListEntry {
    /// The instance's number, which is unique among the cluster's current instances and determines its
    /// address and zone.
    pub(crate) number: u16,
    pub(crate) name: String,
    /// Promotion tier.
    pub(crate) tier: u8,
}

impl InstanceListEntry {
    /// Creates the state for the instance's process, not yet started. The process listens on `address`, and
    /// clients connect to `public`.
    pub(crate) fn into_process(self, address: SocketAddr, public: SocketAddr, http: u16) -> NodeProcess {
        let node_process = NodeProcess::new(Component::Instance, self.number, self.name, address, http);
        NodeProcess { client_address: public, tier: self.tier, ..node_process }
    }

    pub(crate) fn from_process(node_process: &NodeProcess) -> InstanceListEntry {
        InstanceListEntry {
            number: node_process.number,
            name: node_process.name.clone(),
            tier: node_process.tier,
        }
    }
}

/// Returns the instances that the manifest specifies.
pub(crate) fn from_manifest(cluster: &ValidatedCluster) -> Vec<InstanceListEntry> {
    with_names(cluster, cluster.name.as_str(), "")
}

/// Returns the instances that the manifest specifies, named like `BASE_NAME-0SUFFIX`.
pub(crate) fn with_names(
    cluster: &ValidatedCluster,
    base_name: &str,
    suffix: &str,
) -> Vec<InstanceListEntry> {
    let entry = |number| InstanceListEntry {
        number,
        name: format!("{base_name}-{number}{suffix}"),
        tier: cluster.tier(number),
    };
    (0..cluster.instances).map(entry).collect()
}

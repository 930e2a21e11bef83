//! Builds the PodDisruptionBudgets that keep a node drain from breaking the write quorum or evicting several
//! instances at once.

use crds::names::Component;
use crds::validate::ValidatedCluster;
use serde_json::json;

use super::{DesiredObject, OwnerCluster, new_object, owned_metadata};
use crate::child_cache::ChildKind;

/// Builds the budget that preserves a write quorum of storage nodes: 4 of 6, or 2 of 3.
pub(super) fn storage_disruption_budget(desired: &ValidatedCluster, owner: &OwnerCluster) -> DesiredObject {
    disruption_budget(
        desired,
        owner,
        Component::Storage,
        &desired.name.storage(),
        max_unavailable_storage_nodes(desired),
    )
}

/// Returns how many storage nodes may be unavailable without blocking writes.
pub(crate) fn max_unavailable_storage_nodes(desired: &ValidatedCluster) -> u8 {
    desired.storage_nodes - write_quorum(desired)
}

/// Returns the size of a write quorum: 4 of 6, or 2 of 3.
pub(crate) fn write_quorum(desired: &ValidatedCluster) -> u8 {
    desired.storage_nodes / 2 + 1
}

/// Builds the PodDisruptionBudget that allows one instance to be evicted at a time. Even a cluster's only
/// instance may be evicted, so that a node drain never hangs.
pub(super) fn instance_disruption_budget(desired: &ValidatedCluster, owner: &OwnerCluster) -> DesiredObject {
    disruption_budget(desired, owner, Component::Instance, &desired.name.instances(), 1)
}

fn disruption_budget(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    component: Component,
    name: &str,
    unavailable: u8,
) -> DesiredObject {
    let spec = json!({
        "spec": {
            "maxUnavailable": unavailable,
            "selector": { "matchLabels": desired.name.selector(component) },
            // A pod that never becomes ready must not keep a node from being drained.
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
        }
    });
    new_object(
        ChildKind::PodDisruptionBudget,
        "policy/v1",
        owned_metadata(owner, &desired.name, name, &[]),
        spec,
    )
}

//! Turns TLS between nodes on or off in a running cluster by passing through `Preferred`. A direct switch
//! would split the nodes into two groups, neither of which could write.

use crds::tls::NodeTlsMode;
use crds::validate::ValidatedCluster;
use node_api::NodeStatus;
use serde_json::json;

use super::ReconcileStep;
use crate::controller::observe::ObservedCluster;

/// Returns the TLS mode for new pods that is compatible with all running nodes. The choice uses the modes
/// that the nodes report, because an old image does not encrypt regardless of its pod's settings.
pub(crate) fn choose_tls_mode(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    operator_image: &str,
) -> NodeTlsMode {
    // An image other than the operator's may not support TLS between nodes.
    let is_new_with_operator_image =
        observed.workloads.is_new_cluster() && desired.image.as_deref() == Some(operator_image);
    let target = target_tls_mode(observed).unwrap_or(if is_new_with_operator_image {
        NodeTlsMode::Required
    } else {
        NodeTlsMode::Disabled
    });
    let opposite = match target {
        NodeTlsMode::Disabled => NodeTlsMode::Required,
        NodeTlsMode::Preferred => return target,
        NodeTlsMode::Required => NodeTlsMode::Disabled,
    };
    if reported_tls_modes(observed).any(|mode| mode == opposite) { NodeTlsMode::Preferred } else { target }
}

/// Returns the mode in the spec, or `Required` if the spec has none and some node already uses TLS.
fn target_tls_mode(observed: &ObservedCluster) -> Option<NodeTlsMode> {
    let encrypts = || reported_tls_modes(observed).any(|mode| mode != NodeTlsMode::Disabled);
    observed.specified_between_nodes.or_else(|| encrypts().then_some(NodeTlsMode::Required))
}

/// Plans a patch that writes the chosen TLS mode to `spec.tls.betweenNodes` if that is unset. This happens
/// before any object is created, because a reconciliation of a stale resource would otherwise mistake a new
/// cluster for an existing one.
pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<ReconcileStep> {
    let decided = desired.between_nodes.filter(|_| observed.specified_between_nodes.is_none())?;
    // Never write `Preferred` to the spec: when the operator chooses that TLS mode, it is only a step on the
    // way to `Required`.
    let target = if decided == NodeTlsMode::Disabled { decided } else { NodeTlsMode::Required };
    Some(ReconcileStep::PatchSpec(json!({ "tls": { "betweenNodes": target } })))
}

/// Returns the TLS modes that the nodes report.
fn reported_tls_modes(observed: &ObservedCluster) -> impl Iterator<Item = NodeTlsMode> {
    let instances = observed.instances.iter().filter(|one| one.pod.is_some()).map(|one| &one.node);
    let storage = observed.storage.iter().filter(|one| one.pod.is_some()).map(|one| &one.node);
    instances.chain(storage).filter_map(|node| node.status.as_ref()).map(|status| match status {
        NodeStatus::Instance(status) => status.between_nodes.unwrap_or_default(),
        NodeStatus::Storage(status) => status.between_nodes.unwrap_or_default(),
        NodeStatus::Archive(_) => NodeTlsMode::default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::build::ExistingWorkloads;
    use crate::controller::plan::tests::{IMAGE, default_spec, observed_cluster};

    fn set_reported_mode(observed: &mut ObservedCluster, which: usize, mode: NodeTlsMode) {
        let node = match which.checked_sub(3) {
            None => &mut observed.instances[which].node,
            Some(storage) => &mut observed.storage[storage].node,
        };
        match &mut node.status {
            Some(NodeStatus::Instance(status)) => status.between_nodes = Some(mode),
            Some(NodeStatus::Storage(status)) => status.between_nodes = Some(mode),
            Some(NodeStatus::Archive(_)) | None => panic!("it says nothing"),
        }
    }

    /// Simulates a rolling update to mode `to`, and returns the modes that the pods were created with.
    fn roll_out(observed: &mut ObservedCluster, to: NodeTlsMode) -> Vec<NodeTlsMode> {
        let desired = default_spec();
        observed.specified_between_nodes = Some(to);
        let mut chosen = Vec::new();
        while chosen.last() != Some(&to) {
            chosen.push(choose_tls_mode(&desired, observed, IMAGE));
            for pod in 0..9 {
                let now = choose_tls_mode(&desired, observed, IMAGE);
                assert_eq!(Some(&now), chosen.last(), "it changes before all pods have changed");
                set_reported_mode(observed, pod, chosen[chosen.len() - 1]);
            }
        }
        chosen
    }

    #[test]
    fn running_cluster_changes_tls_mode_through_preferred() {
        use NodeTlsMode::{Disabled, Preferred, Required};
        let mut observed = observed_cluster("Wrr");
        assert_eq!(roll_out(&mut observed, Required), [Preferred, Required]);
        assert_eq!(roll_out(&mut observed, Preferred), [Preferred]);
        assert_eq!(roll_out(&mut observed, Disabled), [Disabled]);
        assert_eq!(roll_out(&mut observed, Preferred), [Preferred]);
        assert_eq!(roll_out(&mut observed, Required), [Required]);
        assert_eq!(roll_out(&mut observed, Disabled), [Preferred, Disabled]);
    }

    /// Returns the mode chosen for a cluster whose spec has none, and the step that writes it to the spec.
    fn decide(observed: &ObservedCluster, operator_image: &str) -> (NodeTlsMode, Option<ReconcileStep>) {
        let mut desired = default_spec();
        let decided = choose_tls_mode(&desired, observed, operator_image);
        desired.between_nodes = Some(decided);
        (decided, steps(&desired, observed))
    }

    fn spec_patch(mode: &str) -> Option<ReconcileStep> {
        Some(ReconcileStep::PatchSpec(json!({ "tls": { "betweenNodes": mode } })))
    }

    #[test]
    fn existing_cluster_keeps_mode_if_spec_is_unset() {
        let mut observed = observed_cluster("Wrr");
        assert_eq!(decide(&observed, IMAGE), (NodeTlsMode::Disabled, spec_patch("Disabled")));
        set_reported_mode(&mut observed, 0, NodeTlsMode::Required);
        assert_eq!(decide(&observed, IMAGE), (NodeTlsMode::Preferred, spec_patch("Required")));
        (0..9).for_each(|pod| set_reported_mode(&mut observed, pod, NodeTlsMode::Required));
        assert_eq!(decide(&observed, IMAGE), (NodeTlsMode::Required, spec_patch("Required")));
    }

    #[test]
    fn new_cluster_requires_tls_unless_overridden_or_custom_image() {
        let mut observed = observed_cluster("---");
        observed.storage.iter_mut().for_each(|node| node.pod = None);
        assert_eq!(decide(&observed, IMAGE), (NodeTlsMode::Disabled, spec_patch("Disabled")), "it sleeps");
        // The state before the first object is created.
        observed.workloads = ExistingWorkloads { no_instance_pods: true, ..ExistingWorkloads::default() };
        assert_eq!(decide(&observed, IMAGE), (NodeTlsMode::Required, spec_patch("Required")));
        assert_eq!(decide(&observed, "another"), (NodeTlsMode::Disabled, spec_patch("Disabled")));
        observed.specified_between_nodes = Some(NodeTlsMode::Disabled);
        assert_eq!(decide(&observed, IMAGE), (NodeTlsMode::Disabled, None));
    }
}

//! Moves instances off lost Kubernetes nodes. A StatefulSet replaces a pod only after the kubelet has confirmed its end,
//! so the operator deletes the pod without that confirmation. Storage pods stay, because their volumes may return.
//!
//! The node may be only partitioned, and the old process may still run. That is safe, because the storage nodes let one
//! process at a time hold a writer slot (docs/rfcs/0001-commit-protocol.md). The conditions here only keep the
//! operator from deleting a pod that may still serve clients.

use crds::cluster::ClusterMode;
use crds::conditions::EventReason;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::runtime::events::EventType;
use node_api::WriterSlotStatus;
use tracing::warn;

use super::build::disruption_budget::write_quorum;
use super::observe::{ObservedCluster, ObservedInstance};
use super::plan::ReconcileStep;
use super::status::ClusterEvent;
use crate::child_cache::ObservedPod;
use crate::context::Context;

/// How long a node may take to return after Kubernetes has given up on it, which by default takes 40 to 50 seconds.
const RETURN_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// Returns the instance's pod if it has a node, and is unreachable for another reason than a simulated fault.
fn unreachable_pod(instance: &ObservedInstance) -> Option<&ObservedPod> {
    let is_unreachable = !instance.node.reachable && instance.node.fault.is_none();
    instance.pod.as_ref().filter(|pod| is_unreachable && pod.node.is_some())
}

/// Returns whether a node may turn out to be lost. Nodes are not watched, so that needs polling.
pub(super) fn has_unreachable_pod(observed: &ObservedCluster) -> bool {
    observed.instances.iter().any(|instance| unreachable_pod(instance).is_some())
}

/// Sets `node_lost_at` of the unreachable instances.
pub(super) async fn observe(context: &Context, observed: &mut ObservedCluster) {
    let nodes: Api<Node> = Api::all(context.client.clone());
    for instance in &mut observed.instances {
        // Pods that are only starting need no request.
        let is_old = |pod: &&ObservedPod| pod.created.is_some_and(|at| observed.now >= at + RETURN_TIMEOUT);
        let Some(pod) = unreachable_pod(instance).filter(is_old) else { continue };
        let name = pod.node.as_deref().unwrap_or_default();
        instance.node_lost_at = match nodes.get_opt(name).await {
            Ok(node) => node.as_ref().and_then(unresponsive_since),
            // An operator that is limited to one namespace may not read nodes.
            Err(kube::Error::Api(status)) if status.code == 403 => {
                pod.ready_changed.filter(|_| pod.is_marked_unready)
            }
            Err(error) => {
                warn!(machine = name, %error, "failed to read a Kubernetes node's status");
                None
            }
        };
    }
}

fn unresponsive_since(node: &Node) -> Option<Timestamp> {
    let mut conditions = node.status.as_ref()?.conditions.iter().flatten();
    let ready = conditions.find(|one| one.type_ == "Ready" && one.status == "Unknown")?;
    Some(ready.last_transition_time.as_ref()?.0)
}

/// Plans the deletion of the instance pods that Kubernetes, the operator and the storage nodes have all lost.
pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let lost = observed.instances.iter().filter(|instance| {
        instance.node_lost_at.is_some_and(|at| observed.now >= at + RETURN_TIMEOUT)
            && is_unable_to_commit(desired, observed, instance)
    });
    let delete = |pod: &ObservedPod| {
        let node = pod.node.as_deref().unwrap_or_default();
        let message = format!("deleting pod {}, because its node {node} does not respond", pod.name);
        [
            ReconcileStep::ForceEvictPod { pod: pod.name.clone(), uid: pod.uid.clone() },
            ReconcileStep::EmitEvent(ClusterEvent {
                kind: EventType::Warning,
                reason: EventReason::NodeLost,
                message,
            }),
        ]
    };
    lost.filter_map(unreachable_pod).flat_map(delete).collect()
}

/// Returns whether a write quorum of storage nodes confirms that an unreachable instance is not their writer. This
/// also proves that the operator is not the one that is cut off.
fn is_unable_to_commit(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    instance: &ObservedInstance,
) -> bool {
    let own_slot = match desired.mode {
        ClusterMode::SingleMaster => 0,
        ClusterMode::MultiMaster => instance.ordinal,
    };
    let may_be_held = |slot: &WriterSlotStatus| {
        let mut reachable = observed.instances.iter().filter_map(ObservedInstance::live_status);
        slot.seat == own_slot && slot.active && reachable.all(|other| other.run != slot.run)
    };
    let statuses = observed.storage.iter().filter_map(|node| node.live_status());
    let witnesses = statuses.filter(|status| status.voting && !status.seats.iter().any(may_be_held));
    witnesses.count() >= usize::from(write_quorum(desired))
}

#[cfg(test)]
mod tests {
    use node_api::NodeStatus;
    use serde_json::json;

    use super::*;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::tests::observed_cluster;

    /// Returns whether shop-1, whose node was lost `seconds` ago, is deleted after this change.
    fn is_deleted(mode: ClusterMode, seconds: i64, change: impl Fn(&mut ObservedCluster)) -> bool {
        let mut observed = observed_cluster("Wxx");
        observed.instances[1].node_lost_at = Some(observed.now - SignedDuration::from_secs(seconds));
        for pod in observed.instances.iter_mut().filter_map(|instance| instance.pod.as_mut()) {
            pod.node = Some("worker".to_owned());
        }
        change(&mut observed);
        match &steps(&shop(|spec| spec.mode = mode), &observed)[..] {
            [] => false,
            [ReconcileStep::ForceEvictPod { pod, uid }, ReconcileStep::EmitEvent(_)] => {
                (pod.as_str(), uid.as_str()) == ("shop-1", "uid-1")
            }
            other => panic!("unexpected steps: {other:?}"),
        }
    }

    /// Lets `count` storage nodes report a connected holder of the writer slot.
    fn connect(observed: &mut ObservedCluster, seat: u16, run: &str, count: usize) {
        for node in &mut observed.storage[..count] {
            if let Some(NodeStatus::Storage(status)) = &mut node.node.status {
                status.seats.push(WriterSlotStatus { seat, epoch: 1, run: run.to_owned(), active: true });
            }
        }
    }

    #[test]
    fn instance_is_deleted_soon_after_its_node_is_lost() {
        for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
            assert_eq!([9, 10].map(|seconds| is_deleted(mode, seconds, |_| {})), [false, true]);
            assert!(
                !is_deleted(mode, 60, |it| it.instances[1].node.reachable = true),
                "only the kubelet is down"
            );
            let cut_off = |it: &mut ObservedCluster| {
                it.storage[..3].iter_mut().for_each(|one| one.node.reachable = false)
            };
            assert!(!is_deleted(mode, 60, cut_off), "the operator may be cut off");
        }
    }

    #[test]
    fn instance_that_may_still_write_is_kept() {
        let with_holder = |mode, seat, run, count| is_deleted(mode, 60, |it| connect(it, seat, run, count));
        assert!(!with_holder(ClusterMode::SingleMaster, 0, "lost", 3));
        assert!(with_holder(ClusterMode::SingleMaster, 0, "lost", 2));
        assert!(with_holder(ClusterMode::SingleMaster, 0, "", 6), "shop-0 is the writer");
        assert!(!with_holder(ClusterMode::MultiMaster, 1, "lost", 3));
        assert!(with_holder(ClusterMode::MultiMaster, 2, "lost", 6));
    }

    #[test]
    fn node_is_lost_only_if_its_kubelet_is_silent() {
        let is_lost = |status| {
            let ready =
                json!({ "type": "Ready", "status": status, "lastTransitionTime": "2026-01-01T00:00:00Z" });
            unresponsive_since(
                &serde_json::from_value(json!({ "status": { "conditions": [ready] } })).unwrap(),
            )
            .is_some()
        };
        assert_eq!(["True", "False", "Unknown"].map(is_lost), [false, false, true]);
    }
}

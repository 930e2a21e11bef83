//! Plans volume expansion. First every PVC is expanded. Then the StatefulSet is recreated, because its volume
//! claim template is immutable. The pods keep running unless a file system can be resized only offline; the
//! rollout restarts those pods.

use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::SignedDuration;

use super::ReconcileStep;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::observe::{ObservedCluster, ObservedStorageNode};

/// How long to wait for an online file system resize before restarting the pod. Without online resize
/// support, the PVC would wait forever.
const ONLINE_RESIZE_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let Some(volumes) = &observed.volumes else { return vec![] };
    let set = ChildRef { kind: ChildKind::StatefulSet, name: desired.name.storage() };
    if volumes.needs_new_template(desired) {
        let existing = observed.children.get(&set).is_some_and(|set| !set.deleting);
        return if existing { vec![ReconcileStep::DeleteOrphaning(set)] } else { vec![] };
    }
    let to = &desired.storage_size;
    volumes
        .claims_to_expand(desired)
        .map(|claim| ReconcileStep::ExpandClaim { claim: claim.name.clone(), to: to.clone() })
        .collect()
}

/// Returns whether the storage node's pod must be restarted to finish a file system resize.
pub(super) fn needs_pod_restart(observed: &ObservedCluster, node: &ObservedStorageNode) -> bool {
    let mut claims = observed.volumes.iter().flat_map(|volumes| &volumes.claims);
    let pending_since =
        claims.find(|claim| claim.belongs_to_pod(&node.name)).and_then(|claim| claim.resize_pending_since);
    let created_at = node.pod.as_ref().and_then(|pod| pod.created);
    pending_since.is_some_and(|since| {
        observed.now.duration_since(since) > ONLINE_RESIZE_TIMEOUT
            && created_at.is_some_and(|created_at| created_at < since)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::child_cache::ObservedChild;
    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, ExistingWorkloads};
    use crate::controller::plan::tests::{IMAGE, observed_cluster};
    use crate::controller::volumes::{ObservedVolumes, VolumeClaimSize};

    fn larger() -> ValidatedCluster {
        shop(|spec| (spec.image, spec.storage.size) = (Some(IMAGE.to_owned()), "20Gi".to_owned()))
    }

    fn claim(id: u8, requested: &str, capacity: &str) -> VolumeClaimSize {
        let name = format!("data-shop-storage-{id}");
        VolumeClaimSize {
            name,
            requested: requested.to_owned(),
            capacity: Some(capacity.to_owned()),
            resize_pending_since: None,
        }
    }

    fn cluster_with_volumes(template: &str, claims: Vec<VolumeClaimSize>) -> ObservedCluster {
        let mut observed = observed_cluster("Wrr");
        observed.volumes =
            Some(ObservedVolumes { template_size: template.to_owned(), claims, read_error: None });
        let set = ChildRef { kind: ChildKind::StatefulSet, name: "shop-storage".to_owned() };
        observed.children.insert(set, ObservedChild::default());
        observed
    }

    #[test]
    fn claims_are_expanded_before_stateful_set_is_recreated() {
        let grown = claim(0, "20Gi", "10Gi");
        let output =
            steps(&larger(), &cluster_with_volumes("10Gi", vec![grown.clone(), claim(1, "10Gi", "10Gi")]));
        let grow =
            ReconcileStep::ExpandClaim { claim: "data-shop-storage-1".to_owned(), to: "20Gi".to_owned() };
        assert_eq!(output, [grow]);
        let mut observed = cluster_with_volumes("10Gi", vec![grown.clone()]);
        let set = ChildRef { kind: ChildKind::StatefulSet, name: "shop-storage".to_owned() };
        assert_eq!(steps(&larger(), &observed), [ReconcileStep::DeleteOrphaning(set.clone())]);
        observed.children.get_mut(&set).expect("it is there").deleting = true;
        assert_eq!(steps(&larger(), &observed), []);
        assert_eq!(steps(&larger(), &cluster_with_volumes("20Gi", vec![grown])), []);
    }

    #[test]
    fn volume_that_is_already_large_enough_is_not_expanded() {
        let observed = cluster_with_volumes("20Gi", vec![claim(0, "10Gi", "21G"), claim(1, "1Gi", "100Gi")]);
        let volumes = observed.volumes.as_ref().expect("they are known");
        assert!(steps(&larger(), &cluster_with_volumes("20Gi", vec![claim(1, "1Gi", "100Gi")])).is_empty());
        assert!(volumes.verified_sizes(&larger()).is_none(), "21 GB are less than 20 GiB");
    }

    #[test]
    fn base_templates_survive_stateful_set_recreation() {
        let (desired, existing) = (larger(), observed_cluster("Wrr").workloads);
        let service = |parked| {
            let workloads = ExistingWorkloads {
                recreating_storage_set: parked,
                volume_size: Some("10Gi".to_owned()),
                ..existing.clone()
            };
            let mut objects = build::desired_objects(&desired, &owner(), &settings(), &workloads.into());
            objects.swap_remove(0).body["metadata"]["annotations"].clone()
        };
        assert_eq!((service(false), service(true)), (serde_json::Value::Null, existing.storage.annotation()));
    }

    #[test]
    fn pending_file_system_resize_restarts_pod_once() {
        let mut waiting = claim(5, "20Gi", "10Gi");
        let mut observed = observed_cluster("Wrr");
        waiting.resize_pending_since = Some(observed.now - SignedDuration::from_mins(3));
        observed.volumes = Some(ObservedVolumes {
            template_size: "20Gi".to_owned(),
            claims: vec![waiting],
            read_error: None,
        });
        let mut needs = |age| {
            observed.storage[5].pod.as_mut().expect("there is a pod").created =
                Some(observed.now - SignedDuration::from_mins(age));
            needs_pod_restart(&observed, &observed.storage[5])
        };
        assert!(needs(60) && !needs(1));
        assert!(!needs_pod_restart(&observed, &observed.storage[4]));
    }
}

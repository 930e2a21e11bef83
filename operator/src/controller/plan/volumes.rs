//! Plans volume expansion. First every PVC is expanded. Then the StatefulSets are recreated, because their volume
//! claim templates are immutable. The pods keep running unless a file system can be resized only offline; the
//! rollout restarts those pods.

use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::SignedDuration;

use super::{ReconcileStep, backtrack};
use crate::child_cache::{ChildKind, ChildRef, ObservedPod};
use crate::controller::observe::ObservedCluster;
use crate::controller::volumes::is_same_size;

/// How long to wait for an online file system resize before restarting the pod. Without online resize
/// support, the PVC would wait forever.
const ONLINE_RESIZE_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let claims = observed.volumes.iter().flat_map(|volumes| volumes.claims_to_expand(desired));
    let expansions = claims.map(|claim| ReconcileStep::ExpandClaim {
        claim: claim.name.clone(),
        to: claim.desired_size(desired).to_owned(),
    });
    let storage = observed.volumes.as_ref().is_some_and(|volumes| volumes.needs_new_template(desired));
    let outdated_sets = [
        storage.then(|| desired.name.storage()),
        needs_new_archive_template(desired, observed).then(|| desired.name.archive_stateful_set()),
    ];
    let outdated_sets = outdated_sets
        .into_iter()
        .flatten()
        .map(|name| ChildRef { kind: ChildKind::StatefulSet, name })
        .filter(|set| observed.children.get(set).is_some_and(|set| !set.deleting));
    expansions.chain(outdated_sets.map(ReconcileStep::DeleteOrphaning)).collect()
}

/// Returns whether the archive's volume has the size in the spec, but its StatefulSet's claim template does not.
fn needs_new_archive_template(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    let has_grown = observed.volumes.as_ref().map_or(observed.cache.volumes.is_some(), |volumes| {
        volumes.claims.iter().any(|claim| claim.is_archive(desired) && claim.is_large_enough(desired))
    });
    has_grown
        && desired.effective_backtrack_window().is_some()
        && backtrack::active_backtrack(observed).is_none()
        && observed
            .workloads
            .archive_size
            .as_ref()
            .is_some_and(|size| !is_same_size(size, &desired.archive_size))
}

/// Returns whether the pod must be restarted to finish a file system resize.
pub(super) fn needs_pod_restart(observed: &ObservedCluster, pod: Option<&ObservedPod>) -> bool {
    let Some(pod) = pod else { return false };
    let mut claims = observed.volumes.iter().flat_map(|volumes| &volumes.claims);
    let pending_since =
        claims.find(|claim| claim.belongs_to_pod(&pod.name)).and_then(|claim| claim.resize_pending_since);
    pending_since.is_some_and(|since| {
        observed.now.duration_since(since) > ONLINE_RESIZE_TIMEOUT
            && pod.created.is_some_and(|created_at| created_at < since)
    })
}

#[cfg(test)]
mod tests {
    use crds::status::StorageSummary;

    use super::*;
    use crate::child_cache::ObservedChild;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, ExistingWorkloads};
    use crate::controller::plan::tests::{IMAGE, observed_cluster};
    use crate::controller::status::next_status;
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
            ..VolumeClaimSize::default()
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
        assert_eq!(
            steps(&larger(), &cluster_with_volumes("10Gi", vec![grown.clone()])),
            [],
            "it is still growing"
        );
        let mut observed = cluster_with_volumes("10Gi", vec![claim(0, "20Gi", "20Gi")]);
        let set = ChildRef { kind: ChildKind::StatefulSet, name: "shop-storage".to_owned() };
        assert_eq!(steps(&larger(), &observed), [ReconcileStep::DeleteOrphaning(set.clone())]);
        observed.children.get_mut(&set).expect("it is there").deleting = true;
        assert_eq!(steps(&larger(), &observed), []);
        assert_eq!(steps(&larger(), &cluster_with_volumes("20Gi", vec![grown])), []);
    }

    fn resizing(desired: &ValidatedCluster, observed: &ObservedCluster) -> (String, StorageSummary) {
        let status = next_status(desired, observed, &ReconcileOutcome::default(), IMAGE);
        let found = status.conditions.iter().find(|one| one.condition_type == "Resizing").unwrap();
        (format!("{} {}: {}", found.status, found.reason, found.message), status.storage)
    }

    #[test]
    fn size_that_the_storage_cannot_provide_can_be_lowered() {
        let observed = cluster_with_volumes("200Ti", vec![claim(0, "200Ti", "10Gi")]);
        assert_eq!(resizing(&larger(), &observed).1.size.as_deref(), Some("10Gi"));
        let lower =
            ReconcileStep::ExpandClaim { claim: "data-shop-storage-0".to_owned(), to: "20Gi".to_owned() };
        let set = ChildRef { kind: ChildKind::StatefulSet, name: "shop-storage".to_owned() };
        assert_eq!(steps(&larger(), &observed), [lower, ReconcileStep::DeleteOrphaning(set)]);
    }

    #[test]
    fn revert_to_the_current_size_reports_the_request_that_remains() {
        let (desired, observed) =
            (shop(|_| {}), cluster_with_volumes("10Gi", vec![claim(0, "200Ti", "10Gi")]));
        assert_eq!(steps(&desired, &observed), [], "Kubernetes would reject a request of 10Gi");
        let (condition, _) = resizing(&desired, &observed);
        assert!(
            condition.starts_with("False RequestNotLowered") && condition.contains("200Ti"),
            "{condition}"
        );
    }

    #[test]
    fn expansion_is_not_reported_as_finished_while_the_stateful_set_is_missing() {
        let mut observed = cluster_with_volumes("10Gi", vec![claim(0, "20Gi", "20Gi")]);
        observed.status = next_status(&larger(), &observed, &ReconcileOutcome::default(), IMAGE);
        (observed.volumes, observed.workloads.recreating_storage_set) = (None, true);
        assert!(resizing(&larger(), &observed).0.starts_with("True Growing"));
    }

    #[test]
    fn error_of_the_storage_driver_is_reported() {
        let failing =
            VolumeClaimSize { resize_error: Some("no space".to_owned()), ..claim(0, "20Gi", "10Gi") };
        let (condition, _) = resizing(&larger(), &cluster_with_volumes("10Gi", vec![failing]));
        assert!(
            condition.starts_with("True GrowthRefused") && condition.ends_with("no space"),
            "{condition}"
        );
    }

    #[test]
    fn archive_volume_follows_the_default_size_and_then_its_template_does() {
        let desired = shop(|spec| {
            (spec.backtrack_window, spec.storage.size) = (Some("1h".to_owned()), "20Gi".to_owned());
        });
        let name = "data-shop-storage-log-0".to_owned();
        let set = ChildRef { kind: ChildKind::StatefulSet, name: "shop-storage-log".to_owned() };
        let with_archive = |template: &str, requested, capacity| {
            let archive = VolumeClaimSize { name: name.clone(), ..claim(0, requested, capacity) };
            let mut observed = cluster_with_volumes("20Gi", vec![claim(0, "20Gi", "20Gi"), archive]);
            observed.workloads.archive_size = Some(template.to_owned());
            observed.children.insert(set.clone(), ObservedChild::default());
            observed
        };
        let grow = ReconcileStep::ExpandClaim { claim: name.clone(), to: "40Gi".to_owned() };
        assert_eq!(steps(&desired, &with_archive("20Gi", "20Gi", "20Gi")), [grow]);
        let growing = with_archive("20Gi", "40Gi", "30Gi");
        assert_eq!(steps(&desired, &growing), []);
        let (condition, storage) = resizing(&desired, &growing);
        assert_eq!(condition, "True Growing: the archive's volume is being expanded to 40Gi");
        assert_eq!((storage.size.as_deref(), storage.archive_size.as_deref()), (Some("20Gi"), Some("30Gi")));
        let recreate = ReconcileStep::DeleteOrphaning(set.clone());
        assert_eq!(steps(&desired, &with_archive("20Gi", "40Gi", "40Gi")), [recreate]);
        assert_eq!(steps(&desired, &with_archive("40Gi", "40Gi", "40Gi")), []);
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
    fn status_gets_the_new_sizes_if_the_pass_that_read_them_did_not_write_it() {
        let desired = shop(|spec| {
            (spec.backtrack_window, spec.storage.size) = (Some("1h".to_owned()), "20Gi".to_owned());
        });
        let archive = VolumeClaimSize { name: desired.name.archive_claim(), ..claim(0, "40Gi", "40Gi") };
        let mut observed = cluster_with_volumes("20Gi", vec![claim(0, "20Gi", "20Gi"), archive]);
        observed.status.storage.size = Some("10Gi".to_owned());
        observed.status.storage.archive_size = Some("20Gi".to_owned());
        observed.cache.volumes = observed.volumes.take().and_then(|volumes| volumes.verified_sizes(&desired));
        let (_, storage) = resizing(&desired, &observed);
        assert_eq!((storage.size.as_deref(), storage.archive_size.as_deref()), (Some("20Gi"), Some("40Gi")));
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
            needs_pod_restart(&observed, observed.storage[5].pod.as_ref())
        };
        assert!(needs(60) && !needs(1));
        assert!(!needs_pod_restart(&observed, observed.storage[4].pod.as_ref()));
    }
}

use BacktrackStage::{Beginning, Preparing, Recording, Replacing, Stopping};
use node_api::{ArchiveStatus, NodeStatus};
use serde_json::Value;

use super::*;
use crate::controller::apply::ReconcileOutcome;
use crate::controller::build::tests::{owner, settings, shop};
use crate::controller::build::{self, ObservedBuildInputs};
use crate::controller::observe::ObservedArchive;
use crate::controller::plan::tests::{IMAGE, observed_cluster};
use crate::controller::resolve::resolve;
use crate::controller::status::next_status;
use crate::controller::volume_claims::{self, ObservedVolumeClaim};
use crate::node_status::ObservedNode;

const TARGET: &str = "2023-11-14T22:00:00Z";

fn desired_spec() -> ValidatedCluster {
    shop(|spec| (spec.backtrack_window, spec.image) = (Some("24h".to_owned()), Some(IMAGE.to_owned())))
}

fn remove_annotation() -> ReconcileStep {
    ReconcileStep::RemoveAnnotation(ANNOTATION_BACKTRACK_TO)
}

/// Runs one reconciliation and stores its status for the next.
fn reconcile(observed: &mut ObservedCluster) -> (Vec<ReconcileStep>, Option<BacktrackStage>) {
    let desired = resolve(&desired_spec(), observed, IMAGE).spec;
    let (steps, requested_backtrack) = steps(&desired, observed);
    if steps.contains(&remove_annotation()) {
        observed.backtrack_to = None;
    }
    observed.status = next_status(
        &desired,
        observed,
        &ReconcileOutcome { requested_backtrack, ..ReconcileOutcome::default() },
        IMAGE,
    );
    (steps, observed.status.requested_backtrack.as_ref().map(|request| request.stage))
}

fn archive(latest: i64) -> Option<ObservedArchive> {
    let latest = u64::try_from(latest).ok();
    let status = ArchiveStatus { latest_restorable_time: latest, ..ArchiveStatus::default() };
    let pod = ObservedPod { address: "10.0.0.9".parse().ok(), ..ObservedPod::default() };
    Some(ObservedArchive { pod, node: ObservedNode::with_status(Some(NodeStatus::Archive(status)), true) })
}

/// Returns a healthy cluster whose backtrack has just entered `stage`.
fn cluster_at_stage(stage: BacktrackStage) -> ObservedCluster {
    let mut observed = ObservedCluster { archive: archive(0), ..observed_cluster("Wrr") };
    let request =
        RequestedBacktrack { to: TARGET.to_owned(), moment: 7, stage, since: observed.now.to_string() };
    (observed.status.requested_backtrack, observed.status.phase) = (Some(request), "Available".to_owned());
    observed
}

fn advance_clock(observed: &mut ObservedCluster, timeout: SignedDuration) {
    observed.now += timeout + SignedDuration::from_secs(1);
}

fn make_unschedulable(node: &mut ObservedStorageNode) {
    let failure = Some("Unschedulable: no node".to_owned());
    node.pod = Some(ObservedPod { name: node.name.clone(), failure, ..ObservedPod::default() });
    node.node = ObservedNode::default();
}

/// Returns the event with which the next reconciliation finishes the backtrack.
fn final_event(observed: &mut ObservedCluster) -> String {
    match reconcile(observed) {
        (steps, None) => match &steps[..] {
            [ReconcileStep::EmitEvent(event)] => format!("{}: {}", event.reason, event.message),
            _ => panic!("{steps:?}"),
        },
        other => panic!("{other:?}"),
    }
}

fn ready_message(observed: &ObservedCluster) -> &str {
    &observed.status.conditions.iter().find(|one| one.condition_type == "Ready").expect("it is set").message
}

/// Returns the selector of the storage Service and the template of the storage pods.
fn storage_objects(observed: &ObservedCluster) -> (Value, Value) {
    let pinned = ObservedBuildInputs {
        bootstrap: disk_bootstrap(&desired_spec(), observed),
        storage_fence: backtrack_selector_label(&desired_spec(), observed),
        ..ObservedBuildInputs::default()
    };
    let objects = build::desired_objects(&desired_spec(), &owner(), &settings(), &pinned);
    (objects[0].body["spec"]["selector"].clone(), objects[2].body["spec"]["template"].clone())
}

#[test]
fn backtrack_advances_through_stages_using_only_status() {
    let mut observed = observed_cluster("Wrr");
    let now = observed.now.as_millisecond();
    (observed.backtrack_to, observed.archive) = (Some(TARGET.to_owned()), archive(now));
    assert_eq!(reconcile(&mut observed), (vec![], Some(Preparing)));
    let (steps, stage) = reconcile(&mut observed);
    assert!(
        steps[0] == remove_annotation()
            && matches!(steps[1], ReconcileStep::PrepareRestorePoint { .. })
            && stage == Some(Preparing)
    );
    assert!(active_backtrack(&observed).is_none(), "the cluster serves");
    observed.status.requested_backtrack.as_mut().expect("it is asked for").stage = Stopping;
    assert_eq!(reconcile(&mut observed).1, Some(Stopping), "instances are there");
    observed.workloads.no_instance_pods = true;
    assert_eq!(reconcile(&mut observed).1, Some(Recording));
    assert_eq!(reconcile(&mut observed).1, Some(Recording), "the end is not recorded");
    observed.archive = archive(now + 1);
    assert_eq!(reconcile(&mut observed).1, Some(Replacing));
    assert_eq!(reconcile(&mut observed).1, Some(Replacing), "storage nodes are there");
    let nodes = observed.storage.clone();
    observed.storage.iter_mut().for_each(|node| (node.pod, node.node) = (None, ObservedNode::default()));
    assert_eq!(reconcile(&mut observed).1, Some(Beginning));
    assert_eq!(reconcile(&mut observed).1, Some(Beginning), "they have yet to begin");
    observed.storage = nodes;
    assert_eq!(final_event(&mut observed), format!("Backtracked: backtracked the cluster to {TARGET}"));
    assert_eq!(disk_bootstrap(&desired_spec(), &observed), None);
}

#[test]
fn invalid_backtrack_is_rejected_before_pods_stop() {
    let mut observed = observed_cluster("Wrr");
    for (to, window) in [("yesterday", Some("24h")), (TARGET, None), (TARGET, Some("0"))] {
        observed.backtrack_to = Some(to.to_owned());
        let desired = shop(|spec| spec.backtrack_window = window.map(str::to_owned));
        let (steps, request) = steps(&desired, &observed);
        assert!(
            matches!(&steps[..], [ReconcileStep::RemoveAnnotation(_), ReconcileStep::EmitEvent(_)])
                && request.is_none(),
            "{to} {window:?}"
        );
    }
}

#[test]
fn backtrack_is_rejected_while_a_pod_is_unavailable() {
    let mut observed = cluster_at_stage(Preparing);
    make_unschedulable(&mut observed.storage[4]);
    let message = final_event(&mut observed);
    assert!(
        message.starts_with("BacktrackRefused") && message.contains("shop-storage-4 (Unschedulable"),
        "{message}"
    );
    assert!(ready_message(&observed).contains("shop-storage-4"), "{}", ready_message(&observed));

    for name in ["shop-storage-1", "shop-2", "the archive"] {
        let mut observed = cluster_at_stage(Preparing);
        match name {
            "shop-storage-1" => observed.storage[1].node.reachable = false,
            "shop-2" => observed.instances[2].node.reachable = false,
            _ => observed.archive = None,
        }
        assert_eq!(reconcile(&mut observed), (vec![], Some(Preparing)), "{name} may be restarting");
        advance_clock(&mut observed, PREPARING_TIMEOUT);
        let message = final_event(&mut observed);
        assert!(message.ends_with(&format!(": {name}; no data was changed")), "{message}");
    }
}

#[test]
fn backtrack_stuck_before_disk_changes_is_abandoned() {
    let mut stopping = cluster_at_stage(Stopping);
    advance_clock(&mut stopping, TERMINATION_TIMEOUT);
    assert!(final_event(&mut stopping).contains("did not terminate: shop-0, shop-1, shop-2"));

    for (stuck, has_archive) in [(3, true), (0, false)] {
        let mut observed = cluster_at_stage(Replacing);
        observed.storage.iter_mut().skip(stuck).for_each(|node| node.pod = None);
        observed.storage.iter_mut().filter_map(|node| node.pod.as_mut()).for_each(|pod| pod.deleting = true);
        observed.archive = observed.archive.filter(|_| has_archive);
        assert_eq!(reconcile(&mut observed).1, Some(Replacing));
        advance_clock(&mut observed, TERMINATION_TIMEOUT);
        assert!(final_event(&mut observed).starts_with("BacktrackRefused"));
        assert_eq!(
            (
                disk_bootstrap(&desired_spec(), &observed),
                backtrack_selector_label(&desired_spec(), &observed)
            ),
            (None, None)
        );
    }
}

#[test]
fn stuck_terminating_pod_is_fenced_and_excluded_from_quorum() {
    let mut observed = cluster_at_stage(Replacing);
    let healthy = observed.storage.clone();
    observed
        .storage
        .iter_mut()
        .skip(1)
        .for_each(|node| (node.pod, node.node) = (None, ObservedNode::default()));
    observed.storage[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert_eq!(storage_objects(&observed).0[LABEL_BACKTRACK], "none");
    advance_clock(&mut observed, TERMINATION_TIMEOUT);
    assert_eq!(reconcile(&mut observed).1, Some(Beginning));
    observed.storage[1..4].clone_from_slice(&healthy[1..4]);
    advance_clock(&mut observed, BOOTSTRAP_TIMEOUT);
    assert_eq!(reconcile(&mut observed).1, Some(Beginning), "three of six are no quorum");
    observed.storage[4..].clone_from_slice(&healthy[4..]);
    assert!(final_event(&mut observed).ends_with("without shop-storage-0"));
    let (selector, template) = storage_objects(&observed);
    assert!(selector[LABEL_BACKTRACK].is_string());
    assert_eq!(selector[LABEL_BACKTRACK], template["metadata"]["labels"][LABEL_BACKTRACK]);
    observed.storage[0].pod = None;
    assert_eq!(backtrack_selector_label(&desired_spec(), &observed), None);
}

#[test]
fn quorum_completes_backtrack_and_missing_node_cannot_use_old_disk() {
    let mut observed = cluster_at_stage(Beginning);
    let (healthy, first) =
        (observed.storage.clone(), disk_bootstrap(&desired_spec(), &observed).expect("disks begin"));
    make_unschedulable(&mut observed.storage[0]);
    assert_eq!(reconcile(&mut observed).1, Some(Beginning));
    assert!(ready_message(&observed).ends_with("waiting for shop-storage-0 (Unschedulable: no node)"));
    advance_clock(&mut observed, BOOTSTRAP_TIMEOUT);
    assert!(final_event(&mut observed).starts_with("Backtracked"));

    let (steps, _) = reconcile(&mut observed);
    assert!(
        matches!(&steps[..], [ReconcileStep::EvictPod { pod, .. }] if pod == "shop-storage-0"),
        "{steps:?}"
    );
    assert_eq!(observed.status.phase, "Degraded");
    let later = disk_bootstrap(&desired_spec(), &observed).expect("the init container stays");
    assert_eq!((&later.name, first.volume_formed, later.volume_formed), (&first.name, false, true));
    let template = storage_objects(&observed).1;
    assert_eq!(template["spec"]["initContainers"][0]["env"][0]["name"], "BOREALIS_VOLUME_FORMED");
    let pod = observed.storage[0].pod.as_mut().expect("there is a pod");
    pod.labels = serde_json::from_value(template["metadata"]["labels"].clone()).expect("labels");
    assert_eq!(reconcile(&mut observed).0, [], "its new pod stays");

    observed.storage = healthy;
    reconcile(&mut observed);
    assert_eq!(
        (observed.status.phase.as_str(), disk_bootstrap(&desired_spec(), &observed)),
        ("Available", None)
    );
}

#[test]
fn recreated_resource_resumes_backtrack_from_claims() {
    let mut old = cluster_at_stage(Beginning);
    let claim =
        ObservedVolumeClaim { name: "data-shop-storage-1".to_owned(), ..ObservedVolumeClaim::default() };
    old.claims = Some(vec![claim.clone()]);
    let marks = volume_claims::steps(&desired_spec(), &old);
    let [ReconcileStep::AnnotateClaim { annotations, .. }] = &marks[..] else { panic!("{marks:?}") };
    let annotations = serde_json::from_value(annotations.clone()).expect("annotations");

    let mut new = ObservedCluster {
        claims: Some(vec![ObservedVolumeClaim { annotations, ..claim }]),
        ..observed_cluster("---")
    };
    assert_eq!(resume_backtrack(&desired_spec(), &new), None, "this cluster has its StatefulSets");
    let cleared = volume_claims::steps(&desired_spec(), &new);
    assert!(
        matches!(&cleared[..], [ReconcileStep::AnnotateClaim { annotations, .. }] if annotations.to_string().contains("null"))
    );
    new.workloads = build::ExistingWorkloads::default();
    new.status.requested_backtrack =
        resume_backtrack(&desired_spec(), &new).expect("it resumes").requested_backtrack;
    assert_eq!(disk_bootstrap(&desired_spec(), &new), disk_bootstrap(&desired_spec(), &old));
    assert_eq!(
        (resume_backtrack(&desired_spec(), &new), volume_claims::steps(&desired_spec(), &new)),
        (None, vec![])
    );
}

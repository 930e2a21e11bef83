use BacktrackStage::{Beginning, Preparing, Recording, Replacing, Stopping};
use crds::node_api::{ArchiveStatus, NodeStatus};
use serde_json::Value;

use super::*;
use crate::controller::apply::Done;
use crate::controller::build::tests::{owner, settings, shop};
use crate::controller::build::{self, Kept};
use crate::controller::claims::{self, ClaimSeen};
use crate::controller::observe::ArchiveSeen;
use crate::controller::plan::tests::{IMAGE, seen};
use crate::controller::status::next;
use crate::nodes::NodeSeen;

const TO: &str = "2023-11-14T22:00:00Z";

fn want() -> ValidatedCluster {
    shop(|spec| (spec.backtrack_window, spec.image) = (Some("24h".to_owned()), Some(IMAGE.to_owned())))
}

fn take() -> Step {
    Step::Take(ANNOTATION_BACKTRACK_TO)
}

/// Runs one pass, and leaves its status for the next.
fn pass(seen: &mut Observed) -> (Vec<Step>, Option<BacktrackStage>) {
    seen.kept.backtracks = under_way(seen).map(|request| request.stage);
    let mut want = want();
    want.hibernated = seen.kept.backtracks.is_some();
    let (steps, requested_backtrack) = steps(&want, seen);
    if steps.contains(&take()) {
        seen.backtrack_to = None;
    }
    seen.status = next(&want, seen, &Done { requested_backtrack, ..Done::default() }, IMAGE);
    (steps, seen.status.requested_backtrack.as_ref().map(|request| request.stage))
}

fn archive(latest: i64) -> Option<ArchiveSeen> {
    let latest = u64::try_from(latest).ok();
    let status = ArchiveStatus { latest_restorable_time: latest, ..ArchiveStatus::default() };
    let pod = PodSeen { address: "10.0.0.9".parse().ok(), ..PodSeen::default() };
    Some(ArchiveSeen { pod, node: NodeSeen::heard(Some(NodeStatus::Archive(status)), true) })
}

/// A healthy cluster that has just reached the stage.
fn at(stage: BacktrackStage) -> Observed {
    let mut seen = Observed { archive: archive(0), ..seen("Wrr") };
    let request = RequestedBacktrack { to: TO.to_owned(), moment: 7, stage, since: seen.now.to_string() };
    (seen.status.requested_backtrack, seen.status.phase) = (Some(request), "Available".to_owned());
    seen
}

fn wait(seen: &mut Observed, timeout: SignedDuration) {
    seen.now += timeout + SignedDuration::from_secs(1);
}

fn make_unschedulable(node: &mut StorageSeen) {
    let trouble = Some("Unschedulable: no node".to_owned());
    node.pod = Some(PodSeen { name: node.name.clone(), trouble, ..PodSeen::default() });
    node.node = NodeSeen::default();
}

/// The event that ends the backtrack in the next pass.
fn outcome(seen: &mut Observed) -> String {
    match pass(seen) {
        (steps, None) => match &steps[..] {
            [Step::Tell(note)] => format!("{}: {}", note.reason, note.text),
            _ => panic!("{steps:?}"),
        },
        other => panic!("{other:?}"),
    }
}

fn ready_message(seen: &Observed) -> &str {
    &seen.status.conditions.iter().find(|one| one.condition_type == "Ready").expect("it is set").message
}

/// The selector of the storage Service and the template of the storage pods.
fn storage_objects(seen: &Observed) -> (Value, Value) {
    let kept =
        Kept { beginning: beginning(&want(), seen), storage_fence: fence(&want(), seen), ..Kept::default() };
    let objects = build::objects(&want(), &owner(), &settings(), &kept);
    (objects[0].body["spec"]["selector"].clone(), objects[2].body["spec"]["template"].clone())
}

#[test]
fn a_cluster_goes_back_stage_by_stage_whoever_carries_it_out() {
    let mut seen = seen("Wrr");
    let now = seen.now.as_millisecond();
    (seen.backtrack_to, seen.archive) = (Some(TO.to_owned()), archive(now));
    assert_eq!(pass(&mut seen), (vec![], Some(Preparing)));
    let (steps, stage) = pass(&mut seen);
    assert!(steps[0] == take() && matches!(steps[1], Step::Prepare { .. }) && stage == Some(Preparing));
    assert!(under_way(&seen).is_none(), "the cluster serves");
    seen.status.requested_backtrack.as_mut().expect("it is asked for").stage = Stopping;
    assert_eq!(pass(&mut seen).1, Some(Stopping), "instances are there");
    seen.kept.no_instance = true;
    assert_eq!(pass(&mut seen).1, Some(Recording));
    assert_eq!(pass(&mut seen).1, Some(Recording), "the end is not recorded");
    seen.archive = archive(now + 1);
    assert_eq!(pass(&mut seen).1, Some(Replacing));
    assert_eq!(pass(&mut seen).1, Some(Replacing), "storage nodes are there");
    let nodes = seen.storage.clone();
    seen.storage.iter_mut().for_each(|node| (node.pod, node.node) = (None, NodeSeen::default()));
    assert_eq!(pass(&mut seen).1, Some(Beginning));
    assert_eq!(pass(&mut seen).1, Some(Beginning), "they have yet to begin");
    seen.storage = nodes;
    assert_eq!(outcome(&mut seen), format!("Backtracked: the cluster has gone back to {TO}"));
    assert_eq!(beginning(&want(), &seen), None);
}

#[test]
fn what_cannot_be_is_refused_before_anything_ends() {
    let mut seen = seen("Wrr");
    for (to, window) in [("yesterday", Some("24h")), (TO, None), (TO, Some("0"))] {
        seen.backtrack_to = Some(to.to_owned());
        let want = shop(|spec| spec.backtrack_window = window.map(str::to_owned));
        let (steps, request) = steps(&want, &seen);
        assert!(matches!(&steps[..], [Step::Take(_), Step::Tell(_)]) && request.is_none(), "{to} {window:?}");
    }
}

#[test]
fn a_backtrack_is_refused_while_a_pod_is_away() {
    let mut seen = at(Preparing);
    make_unschedulable(&mut seen.storage[4]);
    let said = outcome(&mut seen);
    assert!(said.starts_with("BacktrackRefused") && said.contains("shop-storage-4 (Unschedulable"), "{said}");
    assert!(ready_message(&seen).contains("shop-storage-4"), "{}", ready_message(&seen));

    for name in ["shop-storage-1", "shop-2", "the archive"] {
        let mut seen = at(Preparing);
        match name {
            "shop-storage-1" => seen.storage[1].node.reachable = false,
            "shop-2" => seen.instances[2].node.reachable = false,
            _ => seen.archive = None,
        }
        assert_eq!(pass(&mut seen), (vec![], Some(Preparing)), "{name} may be restarting");
        wait(&mut seen, PREPARING_TIMEOUT);
        let said = outcome(&mut seen);
        assert!(said.ends_with(&format!(": {name}; nothing has changed")), "{said}");
    }
}

#[test]
fn a_backtrack_that_is_stuck_before_any_disk_changes_is_abandoned() {
    let mut stopping = at(Stopping);
    wait(&mut stopping, TERMINATION_TIMEOUT);
    assert!(outcome(&mut stopping).contains("did not terminate: shop-0, shop-1, shop-2"));

    for (stuck, has_archive, is_old_image) in [(3, true, false), (0, false, false), (1, true, true)] {
        let mut seen = at(Replacing);
        seen.storage.iter_mut().skip(stuck).for_each(|node| node.pod = None);
        seen.storage.iter_mut().filter_map(|node| node.pod.as_mut()).for_each(|pod| pod.deleting = true);
        seen.archive = seen.archive.filter(|_| has_archive);
        assert_eq!(pass(&mut seen).1, Some(Replacing));
        seen.status.upgrade_available = is_old_image.then(|| "newer".to_owned());
        wait(&mut seen, TERMINATION_TIMEOUT);
        assert!(outcome(&mut seen).starts_with("BacktrackRefused"));
        assert_eq!((beginning(&want(), &seen), fence(&want(), &seen)), (None, None));
    }
}

#[test]
fn a_pod_that_does_not_terminate_is_fenced_and_its_vote_does_not_count() {
    let mut seen = at(Replacing);
    let healthy = seen.storage.clone();
    seen.storage.iter_mut().skip(1).for_each(|node| (node.pod, node.node) = (None, NodeSeen::default()));
    seen.storage[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert_eq!(storage_objects(&seen).0[LABEL_BACKTRACK], "none");
    wait(&mut seen, TERMINATION_TIMEOUT);
    assert_eq!(pass(&mut seen).1, Some(Beginning));
    seen.storage[1..4].clone_from_slice(&healthy[1..4]);
    wait(&mut seen, BEGINNING_TIMEOUT);
    assert_eq!(pass(&mut seen).1, Some(Beginning), "three of six are no quorum");
    seen.storage[4..].clone_from_slice(&healthy[4..]);
    assert!(outcome(&mut seen).ends_with("without shop-storage-0"));
    let (selector, template) = storage_objects(&seen);
    assert!(selector[LABEL_BACKTRACK].is_string());
    assert_eq!(selector[LABEL_BACKTRACK], template["metadata"]["labels"][LABEL_BACKTRACK]);
    seen.storage[0].pod = None;
    assert_eq!(fence(&want(), &seen), None);
}

#[test]
fn a_quorum_finishes_and_the_missing_node_cannot_start_on_its_old_disk() {
    let mut seen = at(Beginning);
    let (healthy, first) = (seen.storage.clone(), beginning(&want(), &seen).expect("disks begin"));
    make_unschedulable(&mut seen.storage[0]);
    assert_eq!(pass(&mut seen).1, Some(Beginning));
    assert!(ready_message(&seen).ends_with("waiting for shop-storage-0 (Unschedulable: no node)"));
    wait(&mut seen, BEGINNING_TIMEOUT);
    assert!(outcome(&mut seen).starts_with("Backtracked"));

    let (steps, _) = pass(&mut seen);
    assert!(matches!(&steps[..], [Step::Replace { pod, .. }] if pod == "shop-storage-0"), "{steps:?}");
    assert_eq!(seen.status.phase, "Degraded");
    let later = beginning(&want(), &seen).expect("the init container stays");
    assert_eq!((&later.name, first.formed, later.formed), (&first.name, false, true));
    let template = storage_objects(&seen).1;
    assert_eq!(template["spec"]["initContainers"][0]["env"][0]["name"], "BOREALIS_VOLUME_FORMED");
    let pod = seen.storage[0].pod.as_mut().expect("there is a pod");
    pod.labels = serde_json::from_value(template["metadata"]["labels"].clone()).expect("labels");
    assert_eq!(pass(&mut seen).0, [], "its new pod stays");

    seen.storage = healthy;
    pass(&mut seen);
    assert_eq!((seen.status.phase.as_str(), beginning(&want(), &seen)), ("Available", None));
}

#[test]
fn a_resource_that_is_created_again_resumes_the_backtrack_from_its_claims() {
    let mut old = at(Beginning);
    let claim = ClaimSeen { name: "data-shop-storage-1".to_owned(), ..ClaimSeen::default() };
    old.claims = Some(vec![claim.clone()]);
    let marks = claims::steps(&want(), &old);
    let [Step::AnnotateClaim { annotations, .. }] = &marks[..] else { panic!("{marks:?}") };
    let annotations = serde_json::from_value(annotations.clone()).expect("annotations");

    let mut new = Observed { claims: Some(vec![ClaimSeen { annotations, ..claim }]), ..seen("---") };
    assert_eq!(resume(&want(), &new), None, "this cluster has its StatefulSets");
    let cleared = claims::steps(&want(), &new);
    assert!(
        matches!(&cleared[..], [Step::AnnotateClaim { annotations, .. }] if annotations.to_string().contains("null"))
    );
    new.kept = Kept::default();
    new.status.requested_backtrack = resume(&want(), &new).expect("it resumes").requested_backtrack;
    assert_eq!(beginning(&want(), &new), beginning(&want(), &old));
    assert_eq!((resume(&want(), &new), claims::steps(&want(), &new)), (None, vec![]));
}

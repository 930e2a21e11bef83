use crds::cluster::AuroraCluster;
use crds::names::ANNOTATION_SNAPSHOT;
use kube::ResourceExt;

use super::*;
use crate::controller::apply::Done;
use crate::controller::build::tests::shop;
use crate::controller::plan::plan;
use crate::controller::plan::snapshots::tests::with;
use crate::controller::status::next;
use crate::requests::tests::{ANNOTATE, MANIFESTS, write};
use crate::requests::{ManifestAnnotations, fresh_value, pending};

const NOTHING: [&str; 0] = [];

/// A resource and the snapshots of its archive. Each pass starts from these alone, as after a restart of the operator.
struct World {
    cluster: AuroraCluster,
    snapshots: Vec<String>,
}

impl World {
    fn new() -> World {
        let snapshots = ["monday", "tuesday"].map(str::to_owned).to_vec();
        let mut world = World { cluster: AuroraCluster::new("shop", Default::default()), snapshots };
        assert_eq!(world.settle(), NOTHING);
        world
    }

    /// Sets an annotation, and returns what the operator does about it.
    fn set(&mut self, writer: (&str, &str, Option<&str>), annotation: &str, value: &str) -> Vec<String> {
        write(&mut self.cluster, writer, annotation, value);
        self.settle()
    }

    fn settle(&mut self) -> Vec<String> {
        (0..5).flat_map(|_| self.pass()).collect()
    }

    fn pass(&mut self) -> Vec<String> {
        let want = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let target = |annotation| pending(&self.cluster, annotation).map(str::to_owned);
        let seen = Observed {
            status: self.cluster.status.clone().unwrap_or_default(),
            manifest: ManifestAnnotations::of(&self.cluster),
            backtrack_to: target(ANNOTATION_BACKTRACK_TO),
            failover_to: target(ANNOTATION_FAILOVER_TO),
            delete_snapshot: target(ANNOTATION_DELETE_SNAPSHOT),
            snapshot: self.cluster.annotations().get(ANNOTATION_SNAPSHOT).cloned(),
            ..with(Some(&self.snapshots.iter().map(String::as_str).collect::<Vec<_>>()))
        };
        let plan = plan(&want, &seen, vec![]);
        // Backtracks and failovers finish as soon as they have started.
        let mut status = next(&want, &seen, &Done::default(), "");
        status.requested_backtrack = plan.requested_backtrack;
        let mut actions = Vec::new();
        for step in plan.steps {
            match step {
                Step::Take(annotation) => _ = self.cluster.annotations_mut().remove(annotation),
                Step::Record { annotation, values } => {
                    status.handled_annotations.insert(annotation.to_owned(), values);
                }
                Step::Prepare { .. } => {
                    let request = status.requested_backtrack.take().expect("a backtrack is requested");
                    actions.push(format!("backtrack {}", request.to));
                }
                Step::Resign { to, .. } => actions.push(format!("failover {}", to.unwrap_or_default())),
                Step::Snapshot { name, .. } => {
                    actions.push(format!("snapshot {name}"));
                    self.snapshots.push(name);
                }
                Step::Forget { name, .. } => {
                    actions.push(format!("delete {name}"));
                    self.snapshots.retain(|other| *other != name);
                }
                Step::Tell(note) if note.kind == EventType::Warning => actions.push(note.reason.to_string()),
                _ => {}
            }
        }
        self.cluster.status = Some(status);
        actions
    }
}

#[test]
fn a_manifest_acts_once_however_often_it_is_applied_and_commands_still_repeat() {
    let requests = [
        (ANNOTATION_BACKTRACK_TO, "backtrack", "monday", "tuesday"),
        (ANNOTATION_FAILOVER_TO, "failover", "", "shop-2"),
    ];
    for manifest in MANIFESTS {
        for (annotation, action, first, second) in requests {
            let mut world = World::new();
            let applies: Vec<_> = (0..3).flat_map(|_| world.set(manifest, annotation, first)).collect();
            assert_eq!(applies, [format!("{action} {first}")], "{manifest:?}");
            assert_eq!(world.cluster.annotations()[annotation], first, "the manifest does not drift");
            for target in [second, second, first, first] {
                let value = fresh_value(&world.cluster, annotation, target);
                assert_eq!(world.set(ANNOTATE, annotation, &value), [format!("{action} {target}")]);
                assert!(!world.cluster.annotations().contains_key(annotation));
                assert_eq!(world.set(manifest, annotation, first), NOTHING, "{manifest:?}");
            }
            world.cluster.annotations_mut().remove(annotation);
            for _ in 0..2 {
                assert_eq!(world.set(ANNOTATE, annotation, first), [format!("{action} {first}")]);
            }
            assert_eq!(world.set(manifest, annotation, &format!("{first}#2")), [format!("{action} {first}")]);
        }
    }
}

#[test]
fn rolling_a_manifest_back_repeats_a_failover_but_not_a_backtrack() {
    let mut world = World::new();
    let mut apply = |annotation, values: [&str; 4]| {
        values.into_iter().flat_map(|value| world.set(MANIFESTS[1], annotation, value)).collect::<Vec<_>>()
    };
    let backtracks = apply(ANNOTATION_BACKTRACK_TO, ["monday", "tuesday", "monday", "monday"]);
    assert_eq!(backtracks, ["backtrack monday", "backtrack tuesday", "BacktrackIgnored"]);
    let failovers = apply(ANNOTATION_FAILOVER_TO, ["shop-1", "shop-2", "shop-1", "shop-1"]);
    assert_eq!(failovers, ["failover shop-1", "failover shop-2", "failover shop-1"]);
}

#[test]
fn a_refused_request_in_a_manifest_does_not_run_later() {
    let mut world = World::new();
    assert_eq!(world.set(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "friday"), ["BacktrackRefused"]);
    world.snapshots.push("friday".to_owned());
    assert_eq!(world.set(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "friday"), NOTHING);
}

#[test]
fn a_resource_that_is_created_again_from_its_manifest_is_not_backtracked() {
    let mut world = World::new();
    world.cluster.status = None;
    assert_eq!(world.set(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "monday"), ["BacktrackRefused"]);
}

#[test]
fn a_request_that_an_earlier_release_has_handled_is_not_repeated() {
    let mut world = World::new();
    write(&mut world.cluster, MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "monday");
    world.cluster.annotations_mut().remove(ANNOTATION_BACKTRACK_TO);
    assert_eq!(world.settle(), NOTHING);
    assert_eq!(world.set(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "monday"), NOTHING);
}

#[test]
fn a_manifest_neither_recreates_a_deleted_snapshot_nor_deletes_a_new_one() {
    for manifest in MANIFESTS {
        let mut world = World::new();
        assert_eq!(world.set(manifest, ANNOTATION_SNAPSHOT, "v2"), ["snapshot v2"]);
        assert_eq!(world.set(ANNOTATE, ANNOTATION_SNAPSHOT, "v3"), ["snapshot v3"]);
        assert_eq!(world.set(ANNOTATE, ANNOTATION_DELETE_SNAPSHOT, "v2"), ["delete v2"]);
        assert_eq!(world.set(manifest, ANNOTATION_SNAPSHOT, "v2"), NOTHING);
        assert_eq!(world.set(manifest, ANNOTATION_DELETE_SNAPSHOT, "monday"), ["delete monday"]);
        world.snapshots.push("monday".to_owned());
        assert_eq!(world.set(manifest, ANNOTATION_DELETE_SNAPSHOT, "monday"), NOTHING);
    }
}

#[test]
fn the_record_is_bounded() {
    let mut world = World::new();
    for number in 0..RECORDED_MAX + 3 {
        world.set(MANIFESTS[1], ANNOTATION_BACKTRACK_TO, &format!("monday#{number}"));
    }
    let status = world.cluster.status.expect("there is a status");
    let values = handled(&status, ANNOTATION_BACKTRACK_TO);
    assert_eq!((values.len(), values[0].as_str()), (RECORDED_MAX, "monday#3"));
}

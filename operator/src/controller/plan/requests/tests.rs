use crds::cluster::AuroraCluster;
use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use kube::ResourceExt;

use super::*;
use crate::controller::apply::ReconcileOutcome;
use crate::controller::build::tests::shop;
use crate::controller::plan::plan;
use crate::controller::plan::snapshots::tests::cluster_with_snapshots;
use crate::controller::status::next_status;
use crate::requests::tests::{ANNOTATE, MANIFESTS, set_annotation};
use crate::requests::{ManifestRequestAnnotations, pending_request, unique_request_annotation_value};

const NOTHING: [&str; 0] = [];

/// A resource and the snapshots of its archive. Each reconciliation starts from these alone, as after an
/// operator restart.
struct TestCluster {
    cluster: AuroraCluster,
    snapshots: Vec<String>,
}

impl TestCluster {
    fn new() -> TestCluster {
        let snapshots = ["monday", "tuesday"].map(str::to_owned).to_vec();
        let mut fixture = TestCluster { cluster: AuroraCluster::new("shop", Default::default()), snapshots };
        assert_eq!(fixture.settle(), NOTHING);
        fixture
    }

    /// Sets an annotation and returns the actions that the operator takes in response.
    fn annotate(&mut self, writer: (&str, &str, Option<&str>), annotation: &str, value: &str) -> Vec<String> {
        set_annotation(&mut self.cluster, writer, annotation, value);
        self.settle()
    }

    fn settle(&mut self) -> Vec<String> {
        (0..5).flat_map(|_| self.reconcile()).collect()
    }

    fn reconcile(&mut self) -> Vec<String> {
        let desired = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let target = |annotation| pending_request(&self.cluster, annotation).map(str::to_owned);
        let observed = ObservedCluster {
            status: self.cluster.status.clone().unwrap_or_default(),
            manifest: ManifestRequestAnnotations::from_cluster(&self.cluster),
            backtrack_to: target(ANNOTATION_BACKTRACK_TO),
            failover_to: target(ANNOTATION_FAILOVER_TO),
            delete_snapshot: target(ANNOTATION_DELETE_SNAPSHOT),
            snapshot: self.cluster.annotations().get(ANNOTATION_SNAPSHOT).cloned(),
            ..cluster_with_snapshots(Some(&self.snapshots.iter().map(String::as_str).collect::<Vec<_>>()))
        };
        let plan = plan(&desired, &observed, vec![]);
        // Backtracks and failovers finish as soon as they have started.
        let mut status = next_status(&desired, &observed, &ReconcileOutcome::default(), "");
        status.requested_backtrack = plan.requested_backtrack;
        let mut actions = Vec::new();
        for step in plan.steps {
            match step {
                ReconcileStep::RemoveAnnotation(annotation) => {
                    _ = self.cluster.annotations_mut().remove(annotation)
                }
                ReconcileStep::RecordHandled { annotation, values } => {
                    status.handled_annotations.insert(annotation.to_owned(), values);
                }
                ReconcileStep::PrepareRestorePoint { .. } => {
                    let request = status.requested_backtrack.take().expect("a backtrack is requested");
                    actions.push(format!("backtrack {}", request.to));
                }
                ReconcileStep::StepDown { to, .. } => {
                    actions.push(format!("failover {}", to.unwrap_or_default()))
                }
                ReconcileStep::CreateSnapshot { name, .. } => {
                    actions.push(format!("snapshot {name}"));
                    self.snapshots.push(name);
                }
                ReconcileStep::DeleteSnapshot { name, .. } => {
                    actions.push(format!("delete {name}"));
                    self.snapshots.retain(|other| *other != name);
                }
                ReconcileStep::EmitEvent(event) if event.kind == EventType::Warning => {
                    actions.push(event.reason.to_string())
                }
                _ => {}
            }
        }
        self.cluster.status = Some(status);
        actions
    }
}

#[test]
fn manifest_request_runs_once_but_commands_can_repeat() {
    let requests = [
        (ANNOTATION_BACKTRACK_TO, "backtrack", "monday", "tuesday"),
        (ANNOTATION_FAILOVER_TO, "failover", "", "shop-2"),
    ];
    for manifest in MANIFESTS {
        for (annotation, action, first, second) in requests {
            let mut fixture = TestCluster::new();
            let applies: Vec<_> =
                (0..3).flat_map(|_| fixture.annotate(manifest, annotation, first)).collect();
            assert_eq!(applies, [format!("{action} {first}")], "{manifest:?}");
            assert_eq!(fixture.cluster.annotations()[annotation], first, "the manifest does not drift");
            for target in [second, second, first, first] {
                let value = unique_request_annotation_value(&fixture.cluster, annotation, target);
                assert_eq!(fixture.annotate(ANNOTATE, annotation, &value), [format!("{action} {target}")]);
                assert!(!fixture.cluster.annotations().contains_key(annotation));
                assert_eq!(fixture.annotate(manifest, annotation, first), NOTHING, "{manifest:?}");
            }
            fixture.cluster.annotations_mut().remove(annotation);
            for _ in 0..2 {
                assert_eq!(fixture.annotate(ANNOTATE, annotation, first), [format!("{action} {first}")]);
            }
            assert_eq!(
                fixture.annotate(manifest, annotation, &format!("{first}#2")),
                [format!("{action} {first}")]
            );
        }
    }
}

#[test]
fn rolling_a_manifest_back_repeats_a_failover_but_not_a_backtrack() {
    let mut fixture = TestCluster::new();
    let mut apply = |annotation, values: [&str; 4]| {
        values
            .into_iter()
            .flat_map(|value| fixture.annotate(MANIFESTS[1], annotation, value))
            .collect::<Vec<_>>()
    };
    let backtracks = apply(ANNOTATION_BACKTRACK_TO, ["monday", "tuesday", "monday", "monday"]);
    assert_eq!(backtracks, ["backtrack monday", "backtrack tuesday", "BacktrackIgnored"]);
    let failovers = apply(ANNOTATION_FAILOVER_TO, ["shop-1", "shop-2", "shop-1", "shop-1"]);
    assert_eq!(failovers, ["failover shop-1", "failover shop-2", "failover shop-1"]);
}

#[test]
fn rejected_manifest_request_does_not_run_later() {
    let mut fixture = TestCluster::new();
    assert_eq!(fixture.annotate(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "friday"), ["BacktrackRefused"]);
    fixture.snapshots.push("friday".to_owned());
    assert_eq!(fixture.annotate(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "friday"), NOTHING);
}

#[test]
fn recreated_resource_is_not_backtracked() {
    let mut fixture = TestCluster::new();
    fixture.cluster.status = None;
    assert_eq!(fixture.annotate(MANIFESTS[0], ANNOTATION_BACKTRACK_TO, "monday"), ["BacktrackRefused"]);
}

#[test]
fn a_manifest_neither_recreates_a_deleted_snapshot_nor_deletes_a_new_one() {
    for manifest in MANIFESTS {
        let mut fixture = TestCluster::new();
        assert_eq!(fixture.annotate(manifest, ANNOTATION_SNAPSHOT, "v2"), ["snapshot v2"]);
        assert_eq!(fixture.annotate(ANNOTATE, ANNOTATION_SNAPSHOT, "v3"), ["snapshot v3"]);
        assert_eq!(fixture.annotate(ANNOTATE, ANNOTATION_DELETE_SNAPSHOT, "v2"), ["delete v2"]);
        assert_eq!(fixture.annotate(manifest, ANNOTATION_SNAPSHOT, "v2"), NOTHING);
        assert_eq!(fixture.annotate(manifest, ANNOTATION_DELETE_SNAPSHOT, "monday"), ["delete monday"]);
        fixture.snapshots.push("monday".to_owned());
        assert_eq!(fixture.annotate(manifest, ANNOTATION_DELETE_SNAPSHOT, "monday"), NOTHING);
    }
}

#[test]
fn handled_value_list_is_bounded() {
    let mut fixture = TestCluster::new();
    for number in 0..RECORDED_MAX + 3 {
        fixture.annotate(MANIFESTS[1], ANNOTATION_BACKTRACK_TO, &format!("monday#{number}"));
    }
    let status = fixture.cluster.status.expect("there is a status");
    let values = handled_values(&status, ANNOTATION_BACKTRACK_TO);
    assert_eq!((values.len(), values[0].as_str()), (RECORDED_MAX, "monday#3"));
}

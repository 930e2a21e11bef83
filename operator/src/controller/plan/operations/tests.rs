use std::sync::Arc;

use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionReason, ConditionType};
use crds::names::ANNOTATION_PAUSED;
use crds::operations::{AuroraBacktrackSpec, AuroraSnapshotSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use node_api::{ArchiveStatus, NodeStatus, SnapshotStatus};

use super::*;
use crate::controller::build::tests::shop;
use crate::controller::observe::ObservedArchive;
use crate::controller::operations::ObservedOperations;
use crate::controller::plan::backtrack::rejection_event;
use crate::controller::plan::plan;
use crate::controller::plan::snapshots::tests::cluster_with_snapshots;
use crate::controller::plan::tests::observed_cluster;
use crate::controller::status::next_status;
use crate::node_status::ObservedNode;
use crate::operations::Operation;
use crate::operations::status::accepts_operations;
use crate::setup::{SetupReport, StepState, revision};

const NOTHING: [&str; 0] = [];

/// What the API server and the archive store. Each reconciliation starts from this state alone, as after an
/// operator restart.
struct Simulation {
    now: Timestamp,
    cluster: AuroraCluster,
    snapshots: Vec<AuroraSnapshot>,
    backtracks: Vec<AuroraBacktrack>,
    archive: Vec<SnapshotStatus>,
    claim_annotations: BTreeMap<String, String>,
    /// The instances, in the notation of `observed_cluster`.
    instances: &'static str,
    /// The error with which the archive rejects requests.
    archive_error: Option<&'static str>,
    is_verified: bool,
    /// The state of the declared users.
    setup: ConditionReason,
    /// The snapshots that were taken or deleted, and the backtracks that replaced the disks.
    actions: Vec<String>,
}

impl Simulation {
    fn new() -> Simulation {
        let mut simulation = Simulation {
            now: observed_cluster("").now,
            cluster: AuroraCluster::new("shop", Default::default()),
            snapshots: vec![],
            backtracks: vec![],
            archive: vec![],
            claim_annotations: BTreeMap::new(),
            instances: "Wrr",
            archive_error: None,
            is_verified: true,
            setup: ConditionReason::SetupComplete,
            actions: vec![],
        };
        simulation.recreate_cluster();
        simulation
    }

    /// Returns a ready cluster whose snapshots have no resources.
    fn with_snapshots(names: &[&str]) -> Simulation {
        let mut simulation = Simulation::new();
        simulation.settle();
        names.iter().for_each(|name| simulation.take_snapshot(name));
        simulation.settle();
        simulation
    }

    fn recreate_cluster(&mut self) {
        self.cluster.spec.backtrack_window = Some("24h".to_owned());
        self.cluster.metadata.generation = Some(1);
        self.cluster.metadata.creation_timestamp = Some(Time(self.now));
        self.cluster.status = None;
    }

    fn stamp(&self, resource: &mut impl ResourceExt) {
        let metadata = resource.meta_mut();
        (metadata.uid, metadata.generation) = (Some(format!("uid-{}", self.now)), Some(1));
        metadata.creation_timestamp = Some(Time(self.now));
    }

    /// Creates the resource, after deleting one with the same name.
    fn create_snapshot(&mut self, name: &str, deletion_policy: DeletionPolicy) {
        let mut resource =
            AuroraSnapshot::new(name, AuroraSnapshotSpec { cluster: "shop".to_owned(), deletion_policy });
        self.stamp(&mut resource);
        self.snapshots.retain(|other| other.name_any() != name);
        self.snapshots.push(resource);
    }

    /// Creates the resource, after deleting one with the same name.
    fn create_backtrack(&mut self, name: &str, to: &str) {
        let (time, snapshot) =
            if to.contains(':') { (Some(to.to_owned()), None) } else { (None, Some(to.to_owned())) };
        let mut resource =
            AuroraBacktrack::new(name, AuroraBacktrackSpec { cluster: "shop".to_owned(), time, snapshot });
        self.stamp(&mut resource);
        self.backtracks.retain(|other| other.name_any() != name);
        self.backtracks.push(resource);
    }

    fn take_snapshot(&mut self, name: &str) {
        let time = self.now.as_millisecond().unsigned_abs();
        self.archive.push(SnapshotStatus { name: name.to_owned(), time, bytes: 1 });
        self.actions.push(format!("snapshot {name}"));
    }

    fn observe(&self, desired: &ValidatedCluster) -> ObservedCluster {
        let archive = ArchiveStatus {
            ready: true,
            restorable: vec![(0, 1)],
            snapshots: Some(self.archive.clone()),
            ..ArchiveStatus::default()
        };
        let node = ObservedNode::with_status(Some(NodeStatus::Archive(archive)), true);
        let (name, annotations) = (desired.name.archive_claim(), self.claim_annotations.clone());
        let step = StepState { reason: self.setup, message: String::new() };
        ObservedCluster {
            now: self.now,
            created: self.cluster.creation_timestamp().map(|created| created.0),
            status: self.cluster.status.clone().unwrap_or_default(),
            archive: cluster_with_snapshots(None).archive.map(|archive| ObservedArchive { node, ..archive }),
            claims: Some(vec![ObservedVolumeClaim { name, annotations, ..ObservedVolumeClaim::default() }]),
            operations: ObservedOperations {
                snapshots: self.snapshots.iter().cloned().map(Arc::new).collect(),
                backtracks: self.backtracks.iter().cloned().map(Arc::new).collect(),
                is_verified: self.is_verified,
                is_cluster_ready: accepts_operations(&self.cluster),
            },
            setup: SetupReport {
                revision: revision(&desired.setup),
                steps: [(ConditionType::UsersApplied, step)].into(),
                ..SetupReport::default()
            },
            ..observed_cluster(self.instances)
        }
    }

    /// Runs one reconciliation of the cluster. A backtrack skips the stages between its first and its last.
    fn reconcile(&mut self, writes_status: bool) {
        self.now += SignedDuration::from_secs(1);
        let desired = shop(|spec| {
            spec.backtrack_window = Some("24h".to_owned());
            spec.users = serde_json::from_value(json!([{ "name": "web" }])).unwrap();
        });
        let observed = self.observe(&desired);
        let plan = plan(&desired, &observed, vec![]);
        let mut outcome =
            ReconcileOutcome { requested_backtrack: plan.requested_backtrack, ..Default::default() };
        let mut replaces_disks = None;
        for step in plan.steps {
            match (step, self.archive_error) {
                (ReconcileStep::PrepareRestorePoint { .. }, None) => {
                    let request = outcome.requested_backtrack.as_mut().unwrap();
                    request.stage = BacktrackStage::Beginning;
                    replaces_disks = Some(format!("backtrack {}", request.to));
                }
                (ReconcileStep::PrepareRestorePoint { .. }, Some(error)) => {
                    let ReconcileStep::EmitEvent(event) = rejection_event(error) else { unreachable!() };
                    (outcome.events, outcome.requested_backtrack) = (vec![event], None);
                }
                (ReconcileStep::CreateSnapshot { name, .. }, None) => self.take_snapshot(&name),
                (ReconcileStep::CreateSnapshot { .. }, Some(error)) => {
                    outcome.snapshot_error = Some(error.to_owned())
                }
                (ReconcileStep::DeleteSnapshot { name, .. }, _) => {
                    self.archive.retain(|one| one.name != name);
                    self.actions.push(format!("delete {name}"));
                }
                (ReconcileStep::AnnotateClaim { annotations, .. }, _) => {
                    self.claim_annotations
                        .extend(serde_json::from_value::<BTreeMap<String, String>>(annotations).unwrap());
                }
                _ => {}
            }
        }
        if writes_status {
            self.cluster.status = Some(next_status(&desired, &observed, &outcome, ""));
            self.actions.extend(replaces_disks);
        }
    }

    fn update_resources(&mut self, cluster_exists: bool) {
        let cluster = cluster_exists.then_some(&self.cluster);
        for resource in &mut self.snapshots {
            if let Some(status) = resource.changed_status(cluster, self.now) {
                resource.status = serde_json::from_value(status).unwrap();
            }
        }
        for resource in &mut self.backtracks {
            if let Some(status) = resource.changed_status(cluster, self.now) {
                resource.status = serde_json::from_value(status).unwrap();
            }
        }
    }

    /// Reconciles until nothing is left to do, and returns the actions since the last call.
    fn settle(&mut self) -> Vec<String> {
        for _ in 0..12 {
            self.reconcile(true);
            self.update_resources(true);
        }
        std::mem::take(&mut self.actions)
    }

    /// Returns the phase, reason and message of each resource.
    fn describe(&self) -> Vec<String> {
        let snapshots = self.snapshots.iter().map(|one| one.status.clone().unwrap().operation);
        let statuses =
            snapshots.chain(self.backtracks.iter().map(|one| one.status.clone().unwrap().operation));
        statuses
            .map(|one| format!("{:?} {}: {}", one.phase, one.conditions[0].reason, one.conditions[0].message))
            .collect()
    }

    #[track_caller]
    fn assert_states(&self, prefixes: &[&str]) {
        let states = self.describe();
        let matches = states.iter().zip(prefixes).all(|(state, prefix)| state.starts_with(prefix));
        assert!(matches && states.len() == prefixes.len(), "{states:#?}");
    }
}

#[test]
fn operation_says_what_it_waits_for() {
    let mut simulation = Simulation::new();
    simulation.create_snapshot("monday", DeletionPolicy::Retain);
    simulation.update_resources(false);
    simulation.assert_states(&["Pending ClusterNotFound"]);
    simulation.update_resources(true);
    simulation.assert_states(&["Pending ClusterNotReady"]);
    simulation.instances = "Wr-";
    assert_eq!(simulation.settle(), NOTHING);
    simulation.assert_states(&["Pending ClusterNotReady: waiting for the cluster shop to be ready: 2 of 3"]);

    simulation.instances = "Wrr";
    simulation.cluster.annotations_mut().insert(ANNOTATION_PAUSED.to_owned(), "true".to_owned());
    assert_eq!(simulation.settle(), NOTHING);
    simulation.assert_states(&["Pending ClusterPaused"]);
    simulation.cluster.annotations_mut().clear();
    let window = simulation.cluster.spec.backtrack_window.take();
    assert_eq!(simulation.settle(), NOTHING);
    simulation.assert_states(&["Pending ArchiveDisabled"]);

    (simulation.cluster.spec.backtrack_window, simulation.archive_error) = (window, Some("the disk is full"));
    assert_eq!(simulation.settle(), NOTHING);
    simulation.assert_states(&["Running Retrying: the disk is full"]);
    simulation.archive_error = None;
    assert_eq!(simulation.settle(), ["snapshot monday"]);
    simulation.assert_states(&["Completed Succeeded"]);
}

#[test]
fn operations_run_once_and_in_order_although_status_writes_are_lost() {
    // Each bit says whether one reconciliation writes the cluster's status. The resources' status is lost too.
    for pattern in 0..32 {
        let mut simulation = Simulation::with_snapshots(&["monday", "tuesday"]);
        simulation.create_backtrack("first", "tuesday");
        simulation.create_backtrack("second", "monday");
        simulation.create_snapshot("a", DeletionPolicy::Retain);
        simulation.create_snapshot("b", DeletionPolicy::Delete);
        (0..5).for_each(|bit| simulation.reconcile(pattern >> bit & 1 == 1));
        let expected = ["snapshot a", "snapshot b", "backtrack tuesday", "backtrack monday"];
        assert_eq!(simulation.settle(), expected, "{pattern:b}");
        simulation.assert_states(&["Completed Succeeded"; 4]);
    }
}

#[test]
fn recreated_backtrack_is_not_repeated() {
    let mut simulation = Simulation::with_snapshots(&["monday", "tuesday"]);
    let mut apply = |name, to, state| {
        simulation.backtracks.clear();
        simulation.create_backtrack(name, to);
        let actions = simulation.settle();
        simulation.assert_states(&[state]);
        actions
    };
    assert_eq!(apply("undo", "monday", "Completed Succeeded"), ["backtrack monday"]);
    assert_eq!(apply("undo", "monday", "Completed AlreadyCompleted"), NOTHING);
    assert_eq!(apply("undo", "tuesday", "Completed Succeeded"), ["backtrack tuesday"]);
    assert_eq!(apply("undo", "monday", "Completed AlreadyCompleted"), NOTHING, "a reverted commit");
    assert_eq!(apply("undo-2", "monday", "Completed Succeeded"), ["backtrack monday"]);
}

#[test]
fn failed_backtrack_does_not_run_later() {
    let mut simulation = Simulation::with_snapshots(&[]);
    let time = format!("{}", simulation.now);
    simulation.archive_error = Some("that time is in a gap");
    for _ in 0..2 {
        simulation.create_backtrack("to-snapshot", "friday");
        simulation.create_backtrack("to-time", &time);
        assert_eq!(simulation.settle(), NOTHING);
        simulation.assert_states(&[
            "Failed Refused: the cluster has no snapshot friday; no data was changed",
            "Failed Refused: that time is in a gap; no data was changed",
        ]);
        simulation.archive_error = None;
        simulation.take_snapshot("friday");
        simulation.actions.clear();
    }
}

#[test]
fn new_cluster_is_not_backtracked_to_a_snapshot_of_the_same_apply() {
    let mut simulation = Simulation::new();
    simulation.create_snapshot("monday", DeletionPolicy::Retain);
    simulation.create_backtrack("first", "monday");
    simulation.create_backtrack("second", "monday");
    simulation.now += SignedDuration::from_secs(10);
    assert_eq!(simulation.settle(), ["snapshot monday"]);
    simulation.assert_states(&[
        "Completed Succeeded",
        "Failed Refused: the cluster has no snapshot monday",
        "Failed Refused: monday is later than the creation",
    ]);
}

#[test]
fn recreated_cluster_repeats_no_operation() {
    for recreates_resources in [false, true] {
        let mut simulation = Simulation::with_snapshots(&["monday"]);
        let create = |simulation: &mut Simulation| {
            simulation.create_snapshot("kept", DeletionPolicy::Delete);
            simulation.create_snapshot("deleted", DeletionPolicy::Retain);
            simulation.create_backtrack("undo", "monday");
        };
        create(&mut simulation);
        assert_eq!(simulation.settle().len(), 3);
        simulation.archive.retain(|one| one.name != "deleted");
        simulation.update_resources(false);
        simulation.assert_states(&["Completed Succeeded"; 3]);
        simulation.recreate_cluster();
        if recreates_resources {
            // The resources may be applied long after the cluster.
            (simulation.snapshots, simulation.backtracks) = (vec![], vec![]);
            assert_eq!(simulation.settle(), NOTHING);
            create(&mut simulation);
        }
        assert_eq!(simulation.settle(), NOTHING);
        let backtrack =
            if recreates_resources { "Failed Refused: monday is older than" } else { "Completed" };
        simulation.assert_states(&["Completed", "Deleted SnapshotDeleted", backtrack]);
    }
}

#[test]
fn backtrack_of_a_deleted_cluster_fails_and_is_not_restarted() {
    let mut simulation = Simulation::with_snapshots(&["monday"]);
    simulation.create_backtrack("undo", "monday");
    simulation.reconcile(true);
    simulation.update_resources(true);
    simulation.assert_states(&["Running InProgress"]);
    simulation.cluster.status = None;
    assert_eq!(simulation.settle(), NOTHING);
    simulation.assert_states(&["Failed Interrupted"]);
}

#[test]
fn deleted_snapshot_is_not_taken_again_and_does_not_own_a_later_one() {
    let mut simulation = Simulation::with_snapshots(&[]);
    simulation.create_snapshot("monday", DeletionPolicy::Delete);
    assert_eq!(simulation.settle(), ["snapshot monday"]);
    simulation.archive.clear();
    assert_eq!(simulation.settle(), NOTHING);
    simulation.create_snapshot("monday", DeletionPolicy::Delete);
    assert_eq!(simulation.settle(), NOTHING);
    simulation.take_snapshot("monday");
    assert_eq!(simulation.settle(), ["snapshot monday"]);
    simulation.assert_states(&["Deleted SnapshotDeleted"]);
    simulation.snapshots.clear();
    assert_eq!(simulation.settle(), NOTHING);
}

#[test]
fn only_the_delete_policy_deletes_a_snapshot() {
    let mut simulation = Simulation::with_snapshots(&["adopted"]);
    simulation.create_snapshot("adopted", DeletionPolicy::Retain);
    simulation.create_snapshot("temporary", DeletionPolicy::Delete);
    assert_eq!(simulation.settle(), ["snapshot temporary"]);
    simulation.assert_states(&["Completed AlreadyCompleted", "Completed Succeeded"]);
    simulation.snapshots.clear();
    simulation.is_verified = false;
    simulation.create_backtrack("undo", "adopted");
    assert_eq!(simulation.settle(), NOTHING, "a cache alone causes no action");
    (simulation.backtracks, simulation.is_verified) = (vec![], true);
    assert_eq!(simulation.settle(), ["delete temporary"]);
}

#[test]
fn history_is_bounded_and_keeps_the_records_of_existing_resources() {
    let mut simulation = Simulation::with_snapshots(&[]);
    for number in 0..RECORDS_MAX + 5 {
        simulation.snapshots.truncate(1);
        simulation.backtracks.truncate(1);
        simulation.archive.clear();
        simulation.create_snapshot(&format!("s{number}"), DeletionPolicy::Retain);
        simulation.create_backtrack(&format!("b{number}"), "missing");
        (0..2).for_each(|_| simulation.reconcile(true));
    }
    let OperationHistory { snapshots, backtracks } = simulation.cluster.status.unwrap().operations;
    assert_eq!((snapshots.len(), backtracks.len()), (RECORDS_MAX, RECORDS_MAX));
    let names = [&snapshots[0].name, &snapshots[1].name, &backtracks[0].name, &backtracks[1].name];
    assert_eq!(names, ["s0", "s6", "b0", "b6"]);
    let on_claim: BTreeMap<String, String> =
        serde_json::from_str(&simulation.claim_annotations[ANNOTATION_TAKEN_SNAPSHOTS]).unwrap();
    assert!(on_claim.len() == RECORDS_MAX && on_claim.contains_key("s0"));
}

#[test]
fn only_a_failure_of_the_first_setup_holds_operations_back() {
    let mut simulation = Simulation { setup: ConditionReason::SetupFailed, ..Simulation::new() };
    simulation.create_snapshot("initial", DeletionPolicy::Retain);
    assert_eq!(simulation.settle(), NOTHING);
    simulation.setup = ConditionReason::SetupComplete;
    assert_eq!(simulation.settle(), ["snapshot initial"]);
    // The second round starts from a cluster that has not been ready since its backtrack.
    for (name, failure) in [("a", ConditionReason::SetupFailed), ("b", ConditionReason::OutcomeUnknown)] {
        simulation.setup = failure;
        simulation.settle();
        simulation.create_snapshot(name, DeletionPolicy::Retain);
        simulation.create_backtrack(name, "initial");
        assert_eq!(simulation.settle(), [&format!("snapshot {name}"), "backtrack initial"]);
    }
    simulation.instances = "Wr-";
    simulation.settle();
    assert!(!accepts_operations(&simulation.cluster));
}

#[test]
fn backtrack_that_cannot_start_in_time_never_runs() {
    // The ready cluster stands for an operator that was not running.
    for instances in ["Wr-", "Wrr"] {
        let mut simulation = Simulation { instances, ..Simulation::with_snapshots(&["monday"]) };
        simulation.settle();
        simulation.create_backtrack("first", "monday");
        simulation.create_backtrack("second", "monday");
        simulation.now += START_TIMEOUT;
        assert_eq!(simulation.settle(), NOTHING);
        simulation.assert_states(&["Failed Refused: the backtrack could not start within 5 minutes"; 2]);
        simulation.instances = "Wrr";
        assert_eq!(simulation.settle(), NOTHING);
    }
}

#[test]
fn backtrack_does_not_expire_behind_a_slow_one() {
    let mut simulation = Simulation::with_snapshots(&["monday", "tuesday"]);
    simulation.create_backtrack("first", "tuesday");
    simulation.create_backtrack("second", "monday");
    (0..2).for_each(|_| simulation.reconcile(true));
    simulation.now += START_TIMEOUT;
    assert_eq!(simulation.settle(), ["backtrack tuesday", "backtrack monday"]);
}

use crds::cluster::ClusterMode;
use crds::names::{Component, LABEL_EPOCH, LABEL_ROLE};
use crds::status::{AuroraClusterStatus, Condition};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use node_api::{InstanceState, InstanceStatus, NodeStatus, Role, StorageStatus};

use super::*;
use crate::child_cache::{ObjectVersion, ObservedChild, ObservedPod};
use crate::controller::build::base_templates::pod_revision;
use crate::controller::build::tests::{owner, settings, shop};
use crate::controller::build::{
    ANNOTATION_WRITER, BaseTemplates, ExistingWorkloads, GeneratedCredentials, ObservedBuildInputs,
};
use crate::controller::observe::{ObservedInstance, ObservedStorageNode};
use crate::node_status::ObservedNode;

pub(crate) const IMAGE: &str = "example.org/borealis:1";

/// Returns the spec that matches [`observed_cluster`].
pub(crate) fn default_spec() -> ValidatedCluster {
    shop(|spec| spec.image = Some(IMAGE.to_owned()))
}

fn current_revision(component: Component) -> Option<String> {
    Some(pod_revision(&default_spec(), component, IMAGE))
}

fn current_workloads() -> ExistingWorkloads {
    let template = serde_json::json!({ "spec": { "containers": [{ "image": IMAGE }] } });
    let base_templates = BaseTemplates::default().with_image(IMAGE, IMAGE, || template);
    ExistingWorkloads {
        storage: base_templates.clone(),
        instances: base_templates,
        ..ExistingWorkloads::default()
    }
}

/// Returns an observed cluster with one instance per character: `W` is a writer with epoch 1, `r` a reader,
/// `x` an unreachable instance, and `-` a missing pod.
pub(crate) fn observed_cluster(roles: &str) -> ObservedCluster {
    let instances = roles.chars().zip(0_u16..).map(|(role, ordinal)| instance(ordinal, role)).collect();
    let storage = (0..6).map(|id| ObservedStorageNode {
        name: format!("shop-storage-{id}"),
        pod: Some(ObservedPod {
            name: format!("shop-storage-{id}"),
            alive: true,
            ready: true,
            revision: current_revision(Component::Storage),
            ..ObservedPod::default()
        }),
        node: ObservedNode::with_status(
            Some(NodeStatus::Storage(StorageStatus {
                name: format!("shop-storage-{id}"),
                id,
                voting: true,
                ..StorageStatus::default()
            })),
            true,
        ),
    });
    ObservedCluster {
        cluster_domain: Default::default(),
        owner: owner(),
        now: Timestamp::from_second(1_700_000_000).expect("it is a time"),
        created: None,
        role: Default::default(),
        generation: 1,
        version: None,
        managed_fields: vec![],
        status: AuroraClusterStatus::default(),
        manifest: Default::default(),
        failover_to: None,
        source_cluster: None,
        source_volume_snapshot: None,
        volume_snapshots: None,
        backtrack_to: None,
        snapshot: None,
        delete_snapshot: None,
        operations: Default::default(),
        setup: Default::default(),
        paused: false,
        resume_requested: false,
        activator: None,
        instances,
        storage: storage.collect(),
        archive: None,
        children: Default::default(),
        applied: Default::default(),
        image: Some(IMAGE.to_owned()),
        workloads: current_workloads(),
        missing_zone_labels: vec![],
        new_credentials: None,
        new_peer_certificates: None,
        specified_between_nodes: None,
        secret_changed: false,
        volumes: None,
        claims: None,
        protection: None,
        cache: Default::default(),
    }
}

pub(crate) fn instance(ordinal: u16, role: char) -> ObservedInstance {
    let name = format!("shop-{ordinal}");
    let pod = ObservedPod {
        uid: format!("uid-{ordinal}"),
        name: name.clone(),
        address: format!("10.0.0.{}", ordinal + 1).parse().ok(),
        alive: true,
        ready: role != 'x',
        revision: current_revision(Component::Instance),
        ..ObservedPod::default()
    };
    let status = InstanceStatus {
        name: name.clone(),
        ordinal,
        role: if role == 'W' { Role::Writer } else { Role::Reader },
        epoch: 1,
        state: InstanceState::Available,
        ready: true,
        tier: 1,
        ..InstanceStatus::default()
    };
    let node = ObservedNode::with_status(Some(NodeStatus::Instance(status)), role != 'x');
    match role {
        '-' => ObservedInstance { name, ordinal, ..ObservedInstance::default() },
        _ => ObservedInstance { name, ordinal, pod: Some(pod), node, node_lost_at: None },
    }
}

pub(crate) fn set_epoch(observed: &mut ObservedCluster, ordinal: usize, to: u64) {
    if let Some(NodeStatus::Instance(status)) = &mut observed.instances[ordinal].node.status {
        status.epoch = to;
    }
}

pub(crate) fn set_awaits_setup(observed: &mut ObservedCluster, awaits_setup: bool) {
    let annotations = awaits_setup.then(|| (build::ANNOTATION_AWAITS_SETUP.to_owned(), "true".to_owned()));
    let set = ObservedChild { annotations: annotations.into_iter().collect(), ..ObservedChild::default() };
    observed.children.insert(ChildRef { kind: ChildKind::StatefulSet, name: "shop".to_owned() }, set);
}

pub(crate) fn set_published_writer(observed: &mut ObservedCluster, writer: &str, epoch: u64) {
    let child = ChildRef { kind: ChildKind::EndpointSlice, name: "shop-cluster".to_owned() };
    let slice = ObservedChild {
        version: ObjectVersion::default(),
        labels: [(LABEL_EPOCH.to_owned(), epoch.to_string())].into(),
        annotations: [(ANNOTATION_WRITER.to_owned(), writer.to_owned())].into(),
        ..ObservedChild::default()
    };
    observed.children.insert(child, slice);
}

fn set_label(observed: &mut ObservedCluster, ordinal: usize, role: &str) {
    let pod = observed.instances[ordinal].pod.as_mut().expect("there is a pod");
    pod.labels.insert(LABEL_ROLE.to_owned(), role.to_owned());
}

fn steps(observed: &ObservedCluster) -> Vec<ReconcileStep> {
    plan(&default_spec(), observed, vec![]).steps
}

/// Returns a one-line summary of each step.
fn summary(steps: &[ReconcileStep]) -> Vec<String> {
    let addresses = |object: &DesiredObject| {
        let endpoints = object.body["endpoints"].as_array().cloned().unwrap_or_default();
        let names = endpoints.iter().map(|e| e["targetRef"]["name"].as_str().unwrap_or("?").to_owned());
        names.collect::<Vec<_>>().join(",")
    };
    let each = steps.iter().map(|step| match step {
        ReconcileStep::SetRoleLabel { pod, role } => format!("label {pod} {}", role.unwrap_or("none")),
        ReconcileStep::ReportEndpointMove(address) => format!("report the move to {address}"),
        ReconcileStep::SetZoneLabel { pod, zone } => format!("locate {pod} {zone}"),
        ReconcileStep::Apply(object) => format!("apply {} {}", object.child.name, addresses(object)),
        ReconcileStep::ApplyBestEffort(object) => format!("renew {}", object.child.name),
        ReconcileStep::Create(object) => format!("create {}", object.child.name),
        ReconcileStep::Delete(child) => format!("delete {}", child.name),
        ReconcileStep::StepDown { writer, epoch, others, to } => {
            format!("resign {writer} {epoch} {to:?} {others:?}")
        }
        ReconcileStep::RecordHandled { annotation, .. } => format!("record {annotation}"),
        ReconcileStep::SendSettings { instance, .. } => format!("configure {instance}"),
        ReconcileStep::SendAddressHints(_) => "send addresses".to_owned(),
        ReconcileStep::PatchSpec(spec) | ReconcileStep::OverrideSpec(spec) => format!("specify {spec}"),
        ReconcileStep::SetManagedFields(_) => "release fields".to_owned(),
        ReconcileStep::ForceEvictPod { pod, .. } => format!("abandon {pod}"),
        ReconcileStep::EvictPod { pod, .. } => format!("replace {pod}"),
        ReconcileStep::RefreshPod { pod } => format!("refresh {pod}"),
        ReconcileStep::ExpandClaim { claim, .. } => format!("grow {claim}"),
        ReconcileStep::AnnotateClaim { claim, .. } => format!("annotate {claim}"),
        ReconcileStep::SetClaimOwner { claim, is_owned } => format!("own {claim} {is_owned}"),
        ReconcileStep::UpdateSecretKeys { secret, .. } => format!("update {}", secret.name),
        ReconcileStep::DeleteOrphaning(child) => format!("release {}", child.name),
        ReconcileStep::RemoveAnnotation(annotation) => format!("take {annotation}"),
        ReconcileStep::PrepareRestorePoint { target_time, .. } => format!("prepare {target_time}"),
        ReconcileStep::CreateSnapshot { name, .. } => format!("snapshot {name}"),
        ReconcileStep::DeleteSnapshot { name, .. } => format!("forget {name}"),
        ReconcileStep::CreateVolumeSnapshot(object) => format!("copy {}", object.child.name),
        ReconcileStep::EmitEvent(event) => format!("tell {}", event.reason),
        ReconcileStep::PreparePause { request, .. } => format!("prepare pause {:?}", request.if_idle_seconds),
        ReconcileStep::RouteActivator(routes) => format!("route activator {routes:?}"),
        ReconcileStep::CloseActivator => "close activator".to_owned(),
    });
    each.collect()
}

#[test]
fn other_endpoints_wait_for_cluster_endpoint_switch() {
    let mut observed = observed_cluster("rWr");
    set_epoch(&mut observed, 1, 2);
    assert_eq!(summary(&steps(&observed)), Vec::<String>::new());
    for (writer, epoch) in [("shop-0 10.0.0.1", 1), ("shop-1 10.0.0.9", 2)] {
        set_published_writer(&mut observed, writer, epoch);
        assert_eq!(summary(&steps(&observed)), Vec::<String>::new(), "{writer}");
    }
}

#[test]
fn other_endpoints_and_labels_follow_published_writer() {
    let mut observed = observed_cluster("rWr");
    set_epoch(&mut observed, 1, 2);
    set_published_writer(&mut observed, "shop-1 10.0.0.2", 2);
    set_label(&mut observed, 0, "writer");
    set_label(&mut observed, 1, "reader");
    set_label(&mut observed, 2, "reader");
    let steps_summary = summary(&steps(&observed));
    assert_eq!(
        steps_summary,
        [
            "apply shop-cluster-ro shop-0,shop-2",
            "apply shop-0 shop-0",
            "apply shop-1 shop-1",
            "apply shop-2 shop-2",
            "report the move to 10.0.0.1",
            "label shop-0 reader",
            "label shop-1 writer",
        ]
    );
}

#[test]
fn writer_with_older_epoch_than_published_is_ignored() {
    let mut observed = observed_cluster("Wr-");
    set_published_writer(&mut observed, "shop-2 10.0.0.3", 9);
    assert!(!summary(&steps(&observed)).contains(&"label shop-0 writer".to_owned()));
}

#[test]
fn no_endpoint_is_written_right_after_writer_loss() {
    let mut observed = observed_cluster("xrr");
    set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
    let mut lost = |status: &str, seconds: i64| {
        observed.status.conditions = vec![Condition {
            condition_type: "WriterAvailable".to_owned(),
            status: status.to_owned(),
            last_transition_time: (observed.now - SignedDuration::from_secs(seconds)).to_string(),
            ..Condition::default()
        }];
        summary(&steps(&observed))
    };
    assert_eq!(lost("True", 3600), Vec::<String>::new());
    assert_eq!(lost("False", 4), Vec::<String>::new());
    let later = [
        "apply shop-cluster-ro shop-1,shop-2",
        "apply shop-0 ",
        "apply shop-1 shop-1",
        "apply shop-2 shop-2",
    ];
    assert_eq!(lost("False", 6), later);
}

#[test]
fn terminating_writer_keeps_its_endpoint_until_promotion() {
    let mut deleting = observed_cluster("Wrr");
    set_published_writer(&mut deleting, "shop-0 10.0.0.1", 1);
    deleting.instances[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert!(summary(&steps(&deleting)).contains(&"apply shop-0 shop-0".to_owned()));
    let mut replaced = observed_cluster("rWr");
    set_published_writer(&mut replaced, "shop-1 10.0.0.2", 1);
    replaced.instances[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert!(summary(&steps(&replaced)).contains(&"apply shop-0 ".to_owned()));
}

#[test]
fn the_reader_endpoint_falls_back_to_the_writer() {
    let mut observed = observed_cluster("W--");
    set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
    let steps_summary = summary(&steps(&observed));
    assert!(steps_summary.contains(&"apply shop-cluster-ro shop-0".to_owned()), "{steps_summary:?}");
}

#[test]
fn unreachable_replicas_leave_reader_endpoint() {
    let mut observed = observed_cluster("Wxr");
    set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
    let steps_summary = summary(&steps(&observed));
    assert!(steps_summary.contains(&"apply shop-cluster-ro shop-2".to_owned()), "{steps_summary:?}");
}

#[test]
fn partitioned_operator_changes_no_endpoint() {
    let mut observed = observed_cluster("xxx");
    set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
    assert_eq!(summary(&steps(&observed)), Vec::<String>::new());
}

#[test]
fn custom_endpoints_contain_their_ready_instances() {
    let with = |endpoints: serde_json::Value| {
        let endpoints = serde_json::from_value(endpoints).expect("they are some");
        shop(|spec| spec.endpoints = endpoints).endpoints
    };
    let mut desired = default_spec();
    let some = serde_json::json!({ "instances": ["shop-0", "shop-1", "shop-2"] });
    desired.endpoints = with(serde_json::json!({ "readers": { "onlyReaders": true }, "some": some }));
    let mut down = observed_cluster("Wxr");
    set_published_writer(&mut down, "shop-0 10.0.0.1", 1);
    let steps_summary = summary(&plan(&desired, &down, vec![]).steps);
    for expected in ["apply shop-custom-readers shop-2", "apply shop-custom-some shop-0,shop-2"] {
        assert!(steps_summary.contains(&expected.to_owned()), "{expected}: {steps_summary:?}");
    }
    (desired.mode, desired.endpoints) =
        (ClusterMode::MultiMaster, with(serde_json::json!({ "web": { "except": ["shop-1"] } })));
    let steps_summary = summary(&plan(&desired, &observed_cluster("WWW"), vec![]).steps);
    assert_eq!(steps_summary[0], "apply shop-custom-web shop-0,shop-2");
}

#[test]
fn multi_master_publishes_nothing_and_labels_every_instance_a_writer() {
    let mut desired = default_spec();
    desired.mode = ClusterMode::MultiMaster;
    let steps_summary = summary(&plan(&desired, &observed_cluster("WWW"), vec![]).steps);
    assert_eq!(steps_summary, ["label shop-0 writer", "label shop-1 writer", "label shop-2 writer"]);
}

#[test]
fn unchanged_objects_are_not_reapplied() {
    let mut observed = observed_cluster("---");
    let objects =
        build::desired_objects(&default_spec(), &owner(), &settings(), &ObservedBuildInputs::default());
    for object in &objects {
        observed.children.insert(object.child.clone(), ObservedChild::default());
        observed.applied.insert(object.child.clone(), (object.hash(), ObjectVersion::default()));
    }
    assert_eq!(summary(&plan(&default_spec(), &observed, objects.clone()).steps), Vec::<String>::new());
    observed.children.remove(&objects[0].child);
    assert_eq!(plan(&default_spec(), &observed, objects).steps.len(), 1, "what was deleted is applied again");
}

#[test]
fn scale_down_deletes_instance_services() {
    let mut observed = observed_cluster("W");
    let child = |name: &str| ChildRef { kind: ChildKind::Service, name: name.to_owned() };
    let owned = ObservedChild { owner: Some(owner().uid), ..ObservedChild::default() };
    observed.children.insert(child("shop-0"), owned.clone());
    observed.children.insert(child("shop-1"), owned);
    let mut desired = default_spec();
    desired.instances = 1;
    let steps_summary = summary(
        &plan(
            &desired,
            &observed,
            build::desired_objects(&desired, &owner(), &settings(), &ObservedBuildInputs::default()),
        )
        .steps,
    );
    assert_eq!(steps_summary.last().map(String::as_str), Some("delete shop-1"));
    assert_eq!(steps_summary.iter().filter(|step| step.starts_with("delete")).count(), 1);
}

#[test]
fn a_missing_secret_is_created_once() {
    let mut observed = observed_cluster("---");
    let credentials =
        GeneratedCredentials::new(&shop(|_| {}), "default", &Default::default(), "x".to_owned());
    observed.new_credentials = Some(credentials.expect("certificates"));
    assert_eq!(summary(&steps(&observed)), ["create shop-admin", "tell CredentialsCreated"]);
}

#[test]
fn requested_failover_is_sent_to_writer() {
    let mut observed = observed_cluster("Wrr");
    set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
    observed.failover_to = Some("shop-2".to_owned());
    let plan = plan(&default_spec(), &observed, vec![]);
    let steps_summary = summary(&plan.steps);
    assert!(steps_summary.ends_with(&[
        "take borealis.dev/failover-to".to_owned(),
        "tell FailoverRequested".to_owned(),
        "resign 10.0.0.1 1 Some(\"shop-2\") [10.0.0.2, 10.0.0.3]".to_owned(),
    ]));
    assert_eq!(
        plan.requested_failover.map(|request| (request.to, request.from_epoch)),
        Some(("shop-2".into(), 1))
    );
}

#[test]
fn impossible_failovers_are_rejected() {
    for (roles, to) in
        [("Wrr", "shop-0"), ("Wrr", "shop-7"), ("Wxx", ""), ("xrr", "shop-1"), ("Wxr", "shop-1")]
    {
        let mut observed = observed_cluster(roles);
        observed.failover_to = Some(to.to_owned());
        let plan = plan(&default_spec(), &observed, vec![]);
        let steps_summary = summary(&plan.steps);
        assert!(
            steps_summary.ends_with(&["take borealis.dev/failover-to".into(), "tell FailoverRefused".into()]),
            "{roles} {to}: {steps_summary:?}"
        );
        assert!(plan.requested_failover.is_none());
    }
}

#[test]
fn requested_failover_ends_on_newer_epoch_or_deadline() {
    let desired = default_spec();
    let request = |observed: &ObservedCluster, seconds: i64| RequestedFailover {
        to: String::new(),
        from_epoch: 1,
        deadline: Timestamp::from_second(observed.now.as_second() + seconds).expect("a time").to_string(),
    };
    let mut observed = observed_cluster("Wrr");
    observed.status.requested_failover = Some(request(&observed, 5));
    assert_eq!(plan(&desired, &observed, vec![]).requested_failover, observed.status.requested_failover);
    observed.status.requested_failover = Some(request(&observed, -1));
    let late = plan(&desired, &observed, vec![]);
    assert!(late.requested_failover.is_none());
    assert!(summary(&late.steps).contains(&"tell FailoverTimedOut".to_owned()));
    observed.status.requested_failover = Some(request(&observed, 5));
    set_epoch(&mut observed, 0, 2);
    assert!(plan(&desired, &observed, vec![]).requested_failover.is_none());
}

#[test]
fn endpoints_for_applications_have_no_backends_before_the_first_setup() {
    let mut desired = default_spec();
    desired.endpoints = shop(|spec| _ = spec.endpoints.insert("all".into(), Default::default())).endpoints;
    let mut observed = observed_cluster("Wr-");
    set_awaits_setup(&mut observed, true);
    let expected = [
        "apply shop-0 shop-0",
        "apply shop-1 shop-1",
        "apply shop-2 ",
        "label shop-0 writer",
        "label shop-1 reader",
    ];
    assert_eq!(summary(&plan(&desired, &observed, vec![]).steps), expected);

    desired.mode = ClusterMode::MultiMaster;
    assert_eq!(
        summary(&plan(&desired, &observed, vec![]).steps),
        ["label shop-0 writer", "label shop-1 writer"]
    );
    for awaits_setup in [true, false] {
        let pinned = ObservedBuildInputs { awaits_setup, ..ObservedBuildInputs::default() };
        let objects = build::desired_objects(&desired, &owner(), &settings(), &pinned);
        let body = |name: &str| &objects.iter().find(|object| object.child.name == name).unwrap().body;
        let marked = [&body("shop")["metadata"]["annotations"], &body("shop-0")["spec"]["selector"]];
        assert_eq!(marked.map(|keys| keys.get(build::ANNOTATION_AWAITS_SETUP).is_some()), [awaits_setup; 2]);
    }
}

#[test]
fn rollout_restart_replaces_the_replicas_first_unless_an_earlier_release_ignored_it() {
    let mut observed = observed_cluster("Wrr");
    observed.workloads.instances.observe_restart(Some("monday"));
    assert_eq!(plan(&default_spec(), &observed, vec![]).rollout, None);
    observed.workloads.instances.observe_restart(Some("friday"));
    for (ordinal, expected) in
        [(2, "replacing pod shop-2"), (1, "replacing pod shop-1"), (0, "failing over to shop-1")]
    {
        assert_eq!(plan(&default_spec(), &observed, vec![]).rollout.unwrap().message, expected);
        observed.instances[ordinal].pod.as_mut().unwrap().restarted_at = Some("friday".to_owned());
    }
    assert_eq!(plan(&default_spec(), &observed, vec![]).rollout, None);
    observed.workloads.instances.observe_restart(None);
    assert_eq!(plan(&default_spec(), &observed, vec![]).rollout, None, "the StatefulSet was recreated");
}

#[test]
fn claims_belong_to_the_cluster_only_while_the_spec_deletes_them() {
    use crate::controller::volume_claims::{ObservedVolumeClaim, awaits_deletion, owner_steps};
    let claim = |name: &str, owner: Option<&str>| ObservedVolumeClaim {
        name: name.to_owned(),
        owner: owner.map(str::to_owned),
        ..ObservedVolumeClaim::default()
    };
    let foreign = ObservedVolumeClaim { labels: [("app".into(), "files".into())].into(), ..claim("c", None) };
    let mut observed = observed_cluster("Wrr");
    observed.claims = Some(vec![claim("a", None), claim("b", Some("u-1")), foreign]);
    assert_eq!(summary(&owner_steps(&shop(|spec| spec.delete_volumes = true), &observed)), ["own a true"]);
    assert_eq!(summary(&owner_steps(&default_spec(), &observed)), ["own b false"]);
    observed.workloads = ExistingWorkloads::default();
    assert!(!awaits_deletion(&observed));
    observed.claims = Some(vec![claim("a", Some("deleted"))]);
    assert!(awaits_deletion(&observed));
}

#[test]
fn custom_endpoint_avoids_writers_that_cannot_commit() {
    let targets = |mode, connections: [u8; 3]| {
        let desired = shop(|spec| {
            (spec.mode, spec.endpoints) = (mode, [("all".to_owned(), Default::default())].into())
        });
        let mut observed = observed_cluster("WWW");
        set_epoch(&mut observed, 1, 2);
        set_published_writer(&mut observed, "shop-1 10.0.0.2", 2);
        for (instance, count) in observed.instances.iter_mut().zip(connections) {
            if let Some(NodeStatus::Instance(status)) = &mut instance.node.status {
                status.storage_nodes = Some(count);
            }
        }
        let all = summary(&endpoints::steps(&desired, &observed));
        all.iter().find_map(|step| step.strip_prefix("apply shop-custom-all ")).map(str::to_owned).unwrap()
    };
    assert_eq!(targets(ClusterMode::MultiMaster, [3, 4, 6]), "shop-1,shop-2");
    assert_eq!(targets(ClusterMode::MultiMaster, [3, 3, 3]), "shop-0,shop-1,shop-2", "reads still work");
    assert_eq!(targets(ClusterMode::SingleMaster, [6, 6, 6]), "shop-1", "the others are fenced");
}

use crds::cluster::Mode;
use crds::names::{Component, LABEL_EPOCH, LABEL_ROLE};
use crds::node_api::{InstanceState, InstanceStatus, NodeStatus, Role, StorageStatus};
use crds::status::{AuroraClusterStatus, Condition};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::*;
use crate::children::{ChildSeen, PodSeen, Version};
use crate::controller::build::tests::{owner, settings, shop};
use crate::controller::build::{ANNOTATION_WRITER, Credentials, Frames, Kept};
use crate::controller::observe::{InstanceSeen, StorageSeen};
use crate::nodes::NodeSeen;

pub(crate) const IMAGE: &str = "example.org/borealis:1";

/// The specification of [`seen`].
pub(crate) fn specified() -> ValidatedCluster {
    shop(|spec| spec.image = Some(IMAGE.to_owned()))
}

/// Pods carry no revision: they are as specified.
fn made_before() -> Kept {
    let template = serde_json::json!({ "spec": { "containers": [{ "image": IMAGE }] } });
    let frames = |part| Frames::adopt(&template, &specified(), part, true);
    Kept { storage: frames(Component::Storage), instances: frames(Component::Instance), ..Kept::default() }
}

/// A cluster as the operator sees it: `W` writer, `r` reader, `x` a pod whose node cannot be reached, `-` no
/// pod. Writers have epoch 1.
pub(crate) fn seen(roles: &str) -> Observed {
    let instances = roles.chars().zip(0_u16..).map(|(role, ordinal)| instance(ordinal, role)).collect();
    let storage = (0..6).map(|id| StorageSeen {
        name: format!("shop-storage-{id}"),
        pod: Some(PodSeen {
            name: format!("shop-storage-{id}"),
            alive: true,
            ready: true,
            ..PodSeen::default()
        }),
        node: NodeSeen::heard(
            Some(NodeStatus::Storage(StorageStatus {
                name: format!("shop-storage-{id}"),
                id,
                voting: true,
                ..StorageStatus::default()
            })),
            true,
        ),
    });
    Observed {
        owner: owner(),
        now: Timestamp::from_second(1_700_000_000).expect("it is a time"),
        created: None,
        generation: 1,
        version: None,
        status: AuroraClusterStatus::default(),
        manifest: Default::default(),
        failover_to: None,
        origin: None,
        given: None,
        copies: None,
        backtrack_to: None,
        snapshot: None,
        delete_snapshot: None,
        paused: false,
        instances,
        storage: storage.collect(),
        archive: None,
        children: Default::default(),
        applied: Default::default(),
        image: Some(IMAGE.to_owned()),
        kept: made_before(),
        zones: vec![],
        new_credentials: None,
        new_peer_certificates: None,
        specified_between_nodes: None,
        between_nodes: Default::default(),
        secret_name: "shop-admin".to_owned(),
        secret_changed: false,
        volumes: None,
        claims: None,
        protection: None,
        known: Default::default(),
        settled: true,
    }
}

pub(crate) fn instance(ordinal: u16, role: char) -> InstanceSeen {
    let name = format!("shop-{ordinal}");
    let pod = PodSeen {
        uid: format!("uid-{ordinal}"),
        name: name.clone(),
        address: format!("10.0.0.{}", ordinal + 1).parse().ok(),
        alive: true,
        ready: role != 'x',
        ..PodSeen::default()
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
    let node = NodeSeen::heard(Some(NodeStatus::Instance(status)), role != 'x');
    match role {
        '-' => InstanceSeen { name, ordinal, ..InstanceSeen::default() },
        _ => InstanceSeen { name, ordinal, pod: Some(pod), node },
    }
}

pub(crate) fn set_epoch(seen: &mut Observed, ordinal: usize, to: u64) {
    if let Some(NodeStatus::Instance(status)) = &mut seen.instances[ordinal].node.status {
        status.epoch = to;
    }
}

fn publish(seen: &mut Observed, writer: &str, epoch: u64) {
    let child = ChildRef { kind: Kind::EndpointSlice, name: "shop-cluster".to_owned() };
    let slice = ChildSeen {
        version: Version::default(),
        labels: [(LABEL_EPOCH.to_owned(), epoch.to_string())].into(),
        annotations: [(ANNOTATION_WRITER.to_owned(), writer.to_owned())].into(),
        ..ChildSeen::default()
    };
    seen.children.insert(child, slice);
}

fn set_label(seen: &mut Observed, ordinal: usize, role: &str) {
    let pod = seen.instances[ordinal].pod.as_mut().expect("there is a pod");
    pod.labels.insert(LABEL_ROLE.to_owned(), role.to_owned());
}

fn steps(seen: &Observed) -> Vec<Step> {
    plan(&specified(), seen, vec![]).steps
}

/// The plan in short.
fn summary(steps: &[Step]) -> Vec<String> {
    let addresses = |object: &Object| {
        let endpoints = object.body["endpoints"].as_array().cloned().unwrap_or_default();
        let names = endpoints.iter().map(|e| e["targetRef"]["name"].as_str().unwrap_or("?").to_owned());
        names.collect::<Vec<_>>().join(",")
    };
    let each = steps.iter().map(|step| match step {
        Step::Label { pod, role } => format!("label {pod} {}", role.unwrap_or("none")),
        Step::Locate { pod, zone } => format!("locate {pod} {zone}"),
        Step::Apply(object) => format!("apply {} {}", object.child.name, addresses(object)),
        Step::Renew(object) => format!("renew {}", object.child.name),
        Step::Create(object) => format!("create {}", object.child.name),
        Step::Delete(child) => format!("delete {}", child.name),
        Step::Resign { writer, epoch, others, to } => format!("resign {writer} {epoch} {to:?} {others:?}"),
        Step::Record { annotation, .. } => format!("record {annotation}"),
        Step::Configure { instance, .. } => format!("configure {instance}"),
        Step::Specify(spec) => format!("specify {spec}"),
        Step::Replace { pod, .. } => format!("replace {pod}"),
        Step::Refresh { pod } => format!("refresh {pod}"),
        Step::Grow { claim, .. } => format!("grow {claim}"),
        Step::AnnotateClaim { claim, .. } => format!("annotate {claim}"),
        Step::Release(child) => format!("release {}", child.name),
        Step::Take(annotation) => format!("take {annotation}"),
        Step::Prepare { moment, .. } => format!("prepare {moment}"),
        Step::Snapshot { name, .. } => format!("snapshot {name}"),
        Step::Forget { name, .. } => format!("forget {name}"),
        Step::Copy(object) => format!("copy {}", object.child.name),
        Step::Tell(note) => format!("tell {}", note.reason),
    });
    each.collect()
}

#[test]
fn until_the_cluster_endpoint_leads_to_the_newest_writer_no_other_follows() {
    let mut seen = seen("rWr");
    set_epoch(&mut seen, 1, 2);
    assert_eq!(summary(&steps(&seen)), Vec::<String>::new());
    for (writer, epoch) in [("shop-0 10.0.0.1", 1), ("shop-1 10.0.0.9", 2)] {
        publish(&mut seen, writer, epoch);
        assert_eq!(summary(&steps(&seen)), Vec::<String>::new(), "{writer}");
    }
}

#[test]
fn once_a_new_writer_is_published_the_other_endpoints_and_the_labels_follow() {
    let mut seen = seen("rWr");
    set_epoch(&mut seen, 1, 2);
    publish(&mut seen, "shop-1 10.0.0.2", 2);
    set_label(&mut seen, 0, "writer");
    set_label(&mut seen, 1, "reader");
    set_label(&mut seen, 2, "reader");
    let said = summary(&steps(&seen));
    assert_eq!(
        said,
        [
            "apply shop-cluster-ro shop-0,shop-2",
            "apply shop-0 shop-0",
            "apply shop-1 shop-1",
            "apply shop-2 shop-2",
            "label shop-0 reader",
            "label shop-1 writer",
        ]
    );
}

#[test]
fn an_older_writer_than_the_published_one_is_a_writer_no_more() {
    let mut seen = seen("Wr-");
    publish(&mut seen, "shop-2 10.0.0.3", 9);
    assert!(!summary(&steps(&seen)).contains(&"label shop-0 writer".to_owned()));
}

#[test]
fn right_after_the_loss_of_a_writer_no_other_endpoint_is_written() {
    let mut seen = seen("xrr");
    publish(&mut seen, "shop-0 10.0.0.1", 1);
    let mut lost = |status: &str, seconds: i64| {
        seen.status.conditions = vec![Condition {
            condition_type: "WriterAvailable".to_owned(),
            status: status.to_owned(),
            last_transition_time: (seen.now - SignedDuration::from_secs(seconds)).to_string(),
            ..Condition::default()
        }];
        summary(&steps(&seen))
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
fn a_writer_that_is_being_deleted_keeps_its_endpoint_until_another_has_taken_over() {
    let mut deleting = seen("Wrr");
    publish(&mut deleting, "shop-0 10.0.0.1", 1);
    deleting.instances[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert!(summary(&steps(&deleting)).contains(&"apply shop-0 shop-0".to_owned()));
    let mut replaced = seen("rWr");
    publish(&mut replaced, "shop-1 10.0.0.2", 1);
    replaced.instances[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert!(summary(&steps(&replaced)).contains(&"apply shop-0 ".to_owned()));
}

#[test]
fn the_reader_endpoint_falls_back_to_the_writer() {
    let mut seen = seen("W--");
    publish(&mut seen, "shop-0 10.0.0.1", 1);
    let said = summary(&steps(&seen));
    assert!(said.contains(&"apply shop-cluster-ro shop-0".to_owned()), "{said:?}");
}

#[test]
fn replicas_that_cannot_be_reached_leave_the_reader_endpoint() {
    let mut seen = seen("Wxr");
    publish(&mut seen, "shop-0 10.0.0.1", 1);
    let said = summary(&steps(&seen));
    assert!(said.contains(&"apply shop-cluster-ro shop-2".to_owned()), "{said:?}");
}

#[test]
fn an_operator_that_reaches_nobody_changes_no_endpoint() {
    let mut seen = seen("xxx");
    publish(&mut seen, "shop-0 10.0.0.1", 1);
    assert_eq!(summary(&steps(&seen)), Vec::<String>::new());
}

#[test]
fn endpoints_that_lead_to_some_instances_have_those_of_them_that_serve() {
    let with = |endpoints: serde_json::Value| {
        let endpoints = serde_json::from_value(endpoints).expect("they are some");
        shop(|spec| spec.endpoints = endpoints).endpoints
    };
    let mut want = specified();
    let some = serde_json::json!({ "instances": ["shop-0", "shop-1", "shop-2"] });
    want.endpoints = with(serde_json::json!({ "readers": { "onlyReaders": true }, "some": some }));
    let mut down = seen("Wxr");
    publish(&mut down, "shop-0 10.0.0.1", 1);
    let said = summary(&plan(&want, &down, vec![]).steps);
    for wanted in ["apply shop-custom-readers shop-2", "apply shop-custom-some shop-0,shop-2"] {
        assert!(said.contains(&wanted.to_owned()), "{wanted}: {said:?}");
    }
    (want.mode, want.endpoints) =
        (Mode::MultiMaster, with(serde_json::json!({ "web": { "except": ["shop-1"] } })));
    let said = summary(&plan(&want, &seen("WWW"), vec![]).steps);
    assert_eq!(said[0], "apply shop-custom-web shop-0,shop-2");
}

#[test]
fn multi_master_publishes_nothing_and_labels_every_instance_a_writer() {
    let mut want = specified();
    want.mode = Mode::MultiMaster;
    let said = summary(&plan(&want, &seen("WWW"), vec![]).steps);
    assert_eq!(said, ["label shop-0 writer", "label shop-1 writer", "label shop-2 writer"]);
}

#[test]
fn objects_that_are_as_applied_are_not_applied_again() {
    let mut seen = seen("---");
    let objects = build::objects(&specified(), &owner(), &settings(), &Kept::default());
    for object in &objects {
        seen.children.insert(object.child.clone(), ChildSeen::default());
        seen.applied.insert(object.child.clone(), (object.hash(), Version::default()));
    }
    assert_eq!(summary(&plan(&specified(), &seen, objects.clone()).steps), Vec::<String>::new());
    seen.children.remove(&objects[0].child);
    assert_eq!(plan(&specified(), &seen, objects).steps.len(), 1, "what was deleted is applied again");
}

#[test]
fn services_of_instances_that_were_scaled_away_are_deleted() {
    let mut seen = seen("W");
    let child = |name: &str| ChildRef { kind: Kind::Service, name: name.to_owned() };
    let owned = ChildSeen { owner: Some(owner().uid), ..ChildSeen::default() };
    seen.children.insert(child("shop-0"), owned.clone());
    seen.children.insert(child("shop-1"), owned);
    let mut want = specified();
    want.instances = 1;
    let said =
        summary(&plan(&want, &seen, build::objects(&want, &owner(), &settings(), &Kept::default())).steps);
    assert_eq!(said.last().map(String::as_str), Some("delete shop-1"));
    assert_eq!(said.iter().filter(|step| step.starts_with("delete")).count(), 1);
}

#[test]
fn a_missing_secret_is_created_once() {
    let mut seen = seen("---");
    let credentials = Credentials::new(&shop(|_| {}), "default", "x".to_owned());
    seen.new_credentials = Some(credentials.expect("certificates"));
    assert_eq!(summary(&steps(&seen)), ["create shop-admin", "tell CredentialsCreated"]);
}

#[test]
fn a_failover_that_was_asked_for_is_passed_on_to_the_writer() {
    let mut seen = seen("Wrr");
    publish(&mut seen, "shop-0 10.0.0.1", 1);
    seen.failover_to = Some("shop-2".to_owned());
    let plan = plan(&specified(), &seen, vec![]);
    let said = summary(&plan.steps);
    assert!(said.ends_with(&[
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
fn failovers_that_make_no_sense_are_refused() {
    for (roles, to) in
        [("Wrr", "shop-0"), ("Wrr", "shop-7"), ("Wxx", ""), ("xrr", "shop-1"), ("Wxr", "shop-1")]
    {
        let mut seen = seen(roles);
        seen.failover_to = Some(to.to_owned());
        let plan = plan(&specified(), &seen, vec![]);
        let said = summary(&plan.steps);
        assert!(
            said.ends_with(&["take borealis.dev/failover-to".into(), "tell FailoverRefused".into()]),
            "{roles} {to}: {said:?}"
        );
        assert!(plan.requested_failover.is_none());
    }
}

#[test]
fn a_failover_that_was_asked_for_ends_with_a_newer_epoch_or_at_its_deadline() {
    let want = specified();
    let request = |seen: &Observed, seconds: i64| RequestedFailover {
        to: String::new(),
        from_epoch: 1,
        deadline: Timestamp::from_second(seen.now.as_second() + seconds).expect("a time").to_string(),
    };
    let mut seen = seen("Wrr");
    seen.status.requested_failover = Some(request(&seen, 5));
    assert_eq!(plan(&want, &seen, vec![]).requested_failover, seen.status.requested_failover);
    seen.status.requested_failover = Some(request(&seen, -1));
    let late = plan(&want, &seen, vec![]);
    assert!(late.requested_failover.is_none());
    assert!(summary(&late.steps).contains(&"tell FailoverTimedOut".to_owned()));
    seen.status.requested_failover = Some(request(&seen, 5));
    set_epoch(&mut seen, 0, 2);
    assert!(plan(&want, &seen, vec![]).requested_failover.is_none());
}

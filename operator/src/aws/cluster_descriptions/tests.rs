use crds::status::{InstanceSummary, RequestedBacktrack, StorageNodeSummary};

use super::*;

const NAMES: &str = "borealis.dev/aws-instances";

/// Returns a cluster of two instances, the second of which is the writer.
fn resource() -> AuroraCluster {
    let mut resource = AuroraCluster::new("shop", Default::default());
    resource.spec.instances = 2;
    resource.metadata.generation = Some(1);
    resource.metadata.annotations = Some([(NAMES.to_owned(), "a b".to_owned())].into());
    let summary = |name: &str, role: &str, zone: &str| InstanceSummary {
        name: name.to_owned(),
        role: role.to_owned(),
        ready: true,
        zone: Some(zone.to_owned()),
        ..InstanceSummary::default()
    };
    let node =
        |zone: &str| StorageNodeSummary { zone: Some(zone.to_owned()), ..StorageNodeSummary::default() };
    let mut status = AuroraClusterStatus {
        observed_generation: 1,
        phase: "Available".to_owned(),
        epoch: Some(3),
        instances: vec![summary("shop-0", "reader", "east-c"), summary("shop-1", "writer", "east-b")],
        ..AuroraClusterStatus::default()
    };
    status.storage.nodes = ["east-a", "east-b", "east-c"].map(node).into();
    resource.status = Some(status);
    resource
}

fn pods(change: impl Fn(&mut ObservedPod)) -> BTreeMap<String, ObservedPod> {
    let pod = |name: &str| {
        let mut pod = ObservedPod {
            uid: "1".into(),
            name: name.into(),
            alive: true,
            ready: true,
            ..ObservedPod::default()
        };
        change(&mut pod);
        (pod.name.clone(), pod)
    };
    ["shop-0", "shop-1"].map(pod).into()
}

fn describe(
    resource: &AuroraCluster,
    pods: &BTreeMap<String, ObservedPod>,
    view_state: &mut RdsDescribeState,
) -> DbCluster {
    describe_clusters(
        std::slice::from_ref(resource),
        pods,
        &|service| ClusterName::host(service, "prod"),
        view_state,
    )
    .remove(0)
}

fn states(cluster: &DbCluster) -> Vec<ResourceState> {
    std::iter::once(cluster.state).chain(cluster.instances.iter().map(|one| one.state)).collect()
}

#[test]
fn instances_have_rds_identifiers_and_pod_host_names() {
    let cluster = describe(&resource(), &pods(|_| {}), &mut RdsDescribeState::default());
    assert_eq!(cluster.endpoint.as_deref(), Some("shop-cluster.prod.svc.cluster.local"));
    let [a, b] = &cluster.instances[..] else { panic!("there are two") };
    assert_eq!((a.name.as_str(), a.writer, a.zone), ("a", false, 2));
    assert_eq!((b.name.as_str(), b.writer, b.zone), ("b", true, 1));
    assert_eq!(b.host, "shop-1.prod.svc.cluster.local");
}

#[test]
fn custom_endpoint_is_listed_once_operator_has_created_it() {
    let (mut resource, mut view_state) = (resource(), RdsDescribeState::default());
    resource.spec.endpoints.insert("reports".to_owned(), Default::default());
    let mut hosts = |generation| {
        resource.metadata.generation = Some(generation);
        describe(&resource, &pods(|_| {}), &mut view_state).custom_endpoints
    };
    assert!(hosts(2).is_empty(), "the status is about the generation before");
    let made = [("reports".to_owned(), "shop-custom-reports.prod.svc.cluster.local".to_owned())];
    assert_eq!(hosts(1), made.clone().into());
    assert_eq!(hosts(3), made.into(), "whatever else changes");
}

#[test]
fn unready_instance_is_rebooting_only_if_it_was_available() {
    let (resource, mut view_state) = (resource(), RdsDescribeState::default());
    let first_ready = pods(|pod| pod.ready = pod.name == "shop-0");
    use ResourceState::{Available, Creating, Rebooting};
    assert_eq!(states(&describe(&resource, &first_ready, &mut view_state)), [Available, Available, Creating]);
    let deleting = pods(|pod| pod.deleting = true);
    assert_eq!(states(&describe(&resource, &deleting, &mut view_state)), [Available, Rebooting, Creating]);
}

#[test]
fn instance_is_available_after_first_writer_and_during_failover() {
    use ResourceState::{Available, Creating, Rebooting};
    let (with_writer, mut without, mut view_state) = (resource(), resource(), RdsDescribeState::default());
    let status = without.status.as_mut().expect("it has one");
    status.instances[1].role = "reader".to_owned();
    let mut observed = |resource, pods| states(&describe(resource, &pods, &mut view_state))[1..].to_vec();
    assert_eq!(observed(&without, pods(|_| {})), [Creating, Creating]);
    assert_eq!(observed(&with_writer, pods(|_| {})), [Available, Available]);
    let restarted = || pods(|pod| pod.uid = if pod.name == "shop-1" { "2" } else { "1" }.to_owned());
    assert_eq!(observed(&without, restarted()), [Available, Rebooting]);
    assert_eq!(observed(&with_writer, restarted()), [Available, Available]);
}

#[test]
fn empty_cluster_is_available_and_hibernated_cluster_is_stopped() {
    let mut resource = resource();
    let observed = |resource: &AuroraCluster| {
        states(&describe(resource, &BTreeMap::new(), &mut RdsDescribeState::default()))
    };
    resource.spec.hibernated = true;
    assert_eq!(observed(&resource), [ResourceState::Stopping; 3]);
    resource.status.as_mut().expect("it has one").phase = "Hibernated".to_owned();
    assert_eq!(observed(&resource), [ResourceState::Stopped; 3]);
    resource.spec.hibernated = false;
    assert_eq!(
        observed(&resource),
        [ResourceState::Starting, ResourceState::Creating, ResourceState::Creating]
    );
    resource.spec.hibernated = true;
    resource.metadata.annotations = Some([(NAMES.to_owned(), String::new())].into());
    assert_eq!(observed(&resource), [ResourceState::Available]);
}

#[test]
fn backtrack_that_never_stops_the_cluster_has_failed() {
    let (mut resource, mut view_state) = (resource(), RdsDescribeState::default());
    let mut at = |stage: Option<BacktrackStage>| {
        let request = stage.map(|stage| RequestedBacktrack { stage, ..RequestedBacktrack::default() });
        resource.status.as_mut().expect("it has one").requested_backtrack = request;
        let cluster = describe(&resource, &pods(|_| {}), &mut view_state);
        (cluster.state, cluster.backtrack_failed)
    };
    use BacktrackStage::{Preparing, Stopping};
    assert_eq!(at(None), (ResourceState::Available, false));
    assert_eq!(at(Some(Preparing)), (ResourceState::Backtracking, false));
    assert_eq!(at(None), (ResourceState::Available, true));
    assert_eq!(at(None), (ResourceState::Available, true), "until the next one");
    assert_eq!(at(Some(Preparing)), (ResourceState::Backtracking, false));
    assert_eq!(at(Some(Stopping)), (ResourceState::Backtracking, false));
    assert_eq!(at(None), (ResourceState::Available, false));
    // A backtrack resets the epochs, but the cluster must not appear as newly created.
    let status = resource.status.as_mut().expect("it has one");
    (status.phase, status.epoch) = ("Creating".to_owned(), None);
    let states = states(&describe(&resource, &BTreeMap::new(), &mut view_state));
    assert_eq!(states, [ResourceState::Starting, ResourceState::Rebooting, ResourceState::Rebooting]);
}

#[test]
fn paused_cluster_and_its_instances_stay_available() {
    use ResourceState::{Available, Creating, Rebooting};
    use crds::auto_pause::{AutoPauseStage, AutoPauseStatus};
    use node_aws::platform::PauseState;
    let mut view_state = RdsDescribeState::default();
    describe(&resource(), &pods(|_| {}), &mut view_state);
    let mut paused = resource();
    let status = paused.status.as_mut().expect("it has one");
    let stage = AutoPauseStage::Paused;
    status.auto_pause = Some(AutoPauseStatus { stage, generation: 1, ..AutoPauseStatus::default() });
    (status.phase, status.instances) = ("AutoPaused".to_owned(), vec![]);
    let cluster = describe(&paused, &BTreeMap::new(), &mut view_state);
    assert_eq!((cluster.pause, states(&cluster)), (PauseState::Paused, vec![Available; 3]));
    assert_eq!(cluster.instances.iter().map(|one| one.writer).collect::<Vec<_>>(), [false, true]);

    (paused.spec.instances, paused.metadata.generation) = (3, Some(2));
    paused.metadata.annotations = Some([(NAMES.to_owned(), "a b c".to_owned())].into());
    let cluster = describe(&paused, &BTreeMap::new(), &mut view_state);
    assert_eq!(states(&cluster), [Available, Available, Available, Creating]);

    let late_replica = pods(|pod| pod.ready = pod.name == "shop-1");
    let mut observed = |pods| states(&describe(&resource(), &pods, &mut view_state))[1];
    let replica = [late_replica.clone(), pods(|_| {}), late_replica].map(&mut observed);
    assert_eq!(replica, [Available, Available, Rebooting]);
}

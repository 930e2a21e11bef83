use crds::status::{InstanceSummary, RequestedBacktrack, StorageNodeSummary};

use super::*;

const NAMES: &str = "borealis.dev/aws-instances";

/// A cluster of two instances, of which the second one writes.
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

fn pods(change: impl Fn(&mut PodSeen)) -> BTreeMap<String, PodSeen> {
    let pod = |name: &str| {
        let mut pod =
            PodSeen { uid: "1".into(), name: name.into(), alive: true, ready: true, ..PodSeen::default() };
        change(&mut pod);
        (pod.name.clone(), pod)
    };
    ["shop-0", "shop-1"].map(pod).into()
}

fn look(resource: &AuroraCluster, pods: &BTreeMap<String, PodSeen>, memory: &mut Memory) -> Cluster {
    clusters(std::slice::from_ref(resource), pods, "prod", memory).remove(0)
}

fn states(cluster: &Cluster) -> Vec<State> {
    std::iter::once(cluster.state).chain(cluster.instances.iter().map(|one| one.state)).collect()
}

#[test]
fn instances_have_the_names_that_clients_gave_them_and_the_hosts_of_their_pods() {
    let cluster = look(&resource(), &pods(|_| {}), &mut Memory::default());
    assert_eq!(cluster.endpoint.as_deref(), Some("shop-cluster.prod.svc.cluster.local"));
    let [a, b] = &cluster.instances[..] else { panic!("there are two") };
    assert_eq!((a.name.as_str(), a.writer, a.zone), ("a", false, 2));
    assert_eq!((b.name.as_str(), b.writer, b.zone), ("b", true, 1));
    assert_eq!(b.host, "shop-1.prod.svc.cluster.local");
}

#[test]
fn a_custom_endpoint_listens_once_the_operator_has_made_it() {
    let (mut resource, mut memory) = (resource(), Memory::default());
    resource.spec.endpoints.insert("reports".to_owned(), Default::default());
    let mut hosts = |generation| {
        resource.metadata.generation = Some(generation);
        look(&resource, &pods(|_| {}), &mut memory).customs
    };
    assert!(hosts(2).is_empty(), "the status is about the generation before");
    let made = [("reports".to_owned(), "shop-custom-reports.prod.svc.cluster.local".to_owned())];
    assert_eq!(hosts(1), made.clone().into());
    assert_eq!(hosts(3), made.into(), "whatever else changes");
}

#[test]
fn what_has_served_starts_again_and_what_has_not_is_new() {
    let (resource, mut memory) = (resource(), Memory::default());
    let first_ready = pods(|pod| pod.ready = pod.name == "shop-0");
    use State::{Available, Creating, Rebooting};
    assert_eq!(states(&look(&resource, &first_ready, &mut memory)), [Available, Available, Creating]);
    let deleting = pods(|pod| pod.deleting = true);
    assert_eq!(states(&look(&resource, &deleting, &mut memory)), [Available, Rebooting, Creating]);
}

#[test]
fn an_instance_becomes_available_once_there_is_a_writer_and_stays_so_without_one() {
    use State::{Available, Creating, Rebooting};
    let (with_writer, mut without, mut memory) = (resource(), resource(), Memory::default());
    let status = without.status.as_mut().expect("it has one");
    status.instances[1].role = "reader".to_owned();
    let mut seen = |resource, pods| states(&look(resource, &pods, &mut memory))[1..].to_vec();
    assert_eq!(seen(&without, pods(|_| {})), [Creating, Creating]);
    assert_eq!(seen(&with_writer, pods(|_| {})), [Available, Available]);
    let restarted = || pods(|pod| pod.uid = if pod.name == "shop-1" { "2" } else { "1" }.to_owned());
    assert_eq!(seen(&without, restarted()), [Available, Rebooting]);
    assert_eq!(seen(&with_writer, restarted()), [Available, Available]);
}

#[test]
fn a_cluster_without_instances_is_there_and_one_that_is_hibernated_is_stopped() {
    let mut resource = resource();
    let seen = |resource: &AuroraCluster| states(&look(resource, &BTreeMap::new(), &mut Memory::default()));
    resource.spec.hibernated = true;
    assert_eq!(seen(&resource), [State::Stopping; 3]);
    resource.status.as_mut().expect("it has one").phase = "Hibernated".to_owned();
    assert_eq!(seen(&resource), [State::Stopped; 3]);
    resource.spec.hibernated = false;
    assert_eq!(seen(&resource), [State::Starting, State::Creating, State::Creating]);
    resource.spec.hibernated = true;
    resource.metadata.annotations = Some([(NAMES.to_owned(), String::new())].into());
    assert_eq!(seen(&resource), [State::Available]);
}

#[test]
fn a_way_back_that_never_stops_the_cluster_has_failed() {
    let (mut resource, mut memory) = (resource(), Memory::default());
    let mut at = |stage: Option<BacktrackStage>| {
        let request = stage.map(|stage| RequestedBacktrack { stage, ..RequestedBacktrack::default() });
        resource.status.as_mut().expect("it has one").requested_backtrack = request;
        let cluster = look(&resource, &pods(|_| {}), &mut memory);
        (cluster.state, cluster.backtrack_failed)
    };
    use BacktrackStage::{Preparing, Stopping};
    assert_eq!(at(None), (State::Available, false));
    assert_eq!(at(Some(Preparing)), (State::Backtracking, false));
    assert_eq!(at(None), (State::Available, true));
    assert_eq!(at(None), (State::Available, true), "until the next one");
    assert_eq!(at(Some(Preparing)), (State::Backtracking, false));
    assert_eq!(at(Some(Stopping)), (State::Backtracking, false));
    assert_eq!(at(None), (State::Available, false));
    // Its epochs begin anew, and it is not.
    let status = resource.status.as_mut().expect("it has one");
    (status.phase, status.epoch) = ("Creating".to_owned(), None);
    let states = states(&look(&resource, &BTreeMap::new(), &mut memory));
    assert_eq!(states, [State::Starting, State::Rebooting, State::Rebooting]);
}

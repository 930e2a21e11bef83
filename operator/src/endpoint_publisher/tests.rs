use super::*;
use crate::controller::build::tests::shop;
use crate::controller::plan::tests::{observed_cluster, set_epoch};

fn cluster_ref() -> ClusterRef {
    ClusterRef { namespace: "prod".to_owned(), name: "shop".to_owned() }
}

/// Returns a cluster's child objects: the cluster endpoint's Service and the instance StatefulSet.
fn children() -> BTreeMap<ChildRef, ObservedChild> {
    let child = |kind, name: &str| ChildRef { kind, name: name.to_owned() };
    let service = ObservedChild { owner: Some("uid".to_owned()), ..ObservedChild::default() };
    [
        (child(ChildKind::Service, "shop-cluster"), service),
        (child(ChildKind::StatefulSet, "shop"), ObservedChild::default()),
    ]
    .into()
}

/// Returns instances as in the plan tests, in pods of the StatefulSet with UID `owner`.
fn instances(roles: &str, owner: &str) -> Vec<ObservedInstance> {
    let mut instances = observed_cluster(roles).instances;
    for pod in instances.iter_mut().filter_map(|instance| instance.pod.as_mut()) {
        pod.owner = Some(owner.to_owned());
        pod.labels.insert(LABEL_COMPONENT.to_owned(), "instance".to_owned());
    }
    instances
}

fn published(desired: &DesiredWriterEndpoint) -> EndpointSlice {
    serde_json::from_value(desired.to_endpoint_slice("shop-cluster").body).expect("it is an EndpointSlice")
}

fn endpoint_for(writer: &str, epoch: u64) -> DesiredWriterEndpoint {
    let mut observed = observed_cluster(writer);
    let ordinal = writer.find('W').expect("there is a writer");
    set_epoch(&mut observed, ordinal, epoch);
    let pod = observed.instances[ordinal].pod.as_ref().expect("it has a pod");
    let writer = EndpointBackend::from_pod(pod).expect("it has an address");
    let owner = OwnerCluster { namespace: "prod".into(), name: "shop".into(), uid: "uid".into() };
    DesiredWriterEndpoint { cluster: shop(|_| {}).name, owner, writer, epoch, inherited_service: None }
}

#[test]
fn writer_with_newer_epoch_is_chosen() {
    let mut instances = instances("WWr", "");
    let newer = &mut instances[1].node.status;
    let Some(node_api::NodeStatus::Instance(status)) = newer else { panic!("it is an instance") };
    status.epoch = 7;
    let desired =
        compute_desired_endpoint(&cluster_ref(), &children(), &instances).expect("there is a writer");
    assert_eq!((desired.writer.pod.name.as_str(), desired.epoch), ("shop-1", 7));
}

#[test]
fn nothing_is_published_without_writer_or_service() {
    assert_eq!(compute_desired_endpoint(&cluster_ref(), &children(), &instances("xrr", "")), None);
    assert_eq!(compute_desired_endpoint(&cluster_ref(), &BTreeMap::new(), &instances("Wrr", "")), None);
}

/// `spec.realism` simulates a cached DNS record.
#[test]
fn writer_is_not_published_during_simulated_dns_delay() {
    let mut instances = instances("rWr", "");
    let Some(node_api::NodeStatus::Instance(status)) = &mut instances[1].node.status else {
        panic!("it is an instance")
    };
    status.endpoint_waits = true;
    assert_eq!(compute_desired_endpoint(&cluster_ref(), &children(), &instances), None);
}

#[test]
fn writer_of_deleted_cluster_is_ignored() {
    assert_eq!(
        compute_desired_endpoint(&cluster_ref(), &children(), &instances("Wrr", "another StatefulSet")),
        None
    );
}

#[test]
fn endpoint_moves_only_to_newer_epoch() {
    let (old, new) = (endpoint_for("Wrr", 4), endpoint_for("rWr", 5));
    assert!(is_outdated(None, &old));
    assert!(is_outdated(Some(&published(&old)), &new));
    assert!(!is_outdated(Some(&published(&new)), &new));
    assert!(!is_outdated(Some(&published(&new)), &old), "a replica that knows less");
}

#[test]
fn externally_modified_endpoint_is_corrected() {
    let desired = endpoint_for("Wrr", 4);
    let mut bent = published(&desired);
    let endpoints = bent.endpoints.as_mut().expect("there is one");
    endpoints[0].addresses = vec!["10.0.0.99".to_owned()];
    assert!(is_outdated(Some(&bent), &desired));
    bent.endpoints = None;
    assert!(is_outdated(Some(&bent), &desired));
}

#[test]
fn endpoint_of_deleted_cluster_is_left_for_garbage_collection() {
    let mut former = endpoint_for("Wrr", 1);
    former.owner.uid = "another".to_owned();
    assert!(!is_outdated(Some(&published(&former)), &endpoint_for("rWr", 2)));
}

#[test]
fn endpoint_that_auto_pause_holds_is_left_unchanged() {
    let mut slice = published(&endpoint_for("Wrr", 1));
    slice.annotations_mut().insert(ANNOTATION_ACTIVATOR.to_owned(), "10.9.0.1:40000".to_owned());
    assert!(!is_outdated(Some(&slice), &endpoint_for("rWr", 2)));
}

#[test]
fn writer_is_not_published_before_the_first_setup() {
    let mut children = children();
    let set = children.get_mut(&ChildRef { kind: ChildKind::StatefulSet, name: "shop".to_owned() }).unwrap();
    set.annotations.insert(ANNOTATION_AWAITS_SETUP.to_owned(), "true".to_owned());
    assert_eq!(compute_desired_endpoint(&cluster_ref(), &children, &instances("Wrr", "")), None);
}

#[test]
fn inherited_cluster_endpoint_is_published_first() {
    let mut children = children();
    let service = |name: &str| ChildRef { kind: ChildKind::Service, name: name.to_owned() };
    for suffix in ["0", "cluster"] {
        let annotations = [(ANNOTATION_MIRRORS.to_owned(), suffix.to_owned())].into();
        let inherited = ObservedChild { annotations, ..children[&service("shop-cluster")].clone() };
        children.insert(service(&format!("old-{suffix}")), inherited);
    }
    let desired = compute_desired_endpoint(&cluster_ref(), &children, &instances("Wrr", "")).unwrap();
    assert_eq!(desired.services(), ["old-cluster", "shop-cluster"]);
}

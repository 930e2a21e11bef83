//! Builds the Services: headless ones for the nodes, one per instance, the cluster and reader endpoints, and
//! the custom endpoints.

use std::collections::BTreeMap;

use crds::auto_pause::AutoPauseStage;
use crds::cluster::ClusterMode;
use crds::names::Component;
use crds::validate::ValidatedCluster;
use node_api::{HTTP_PORT, MYSQL_PORT, STORAGE_PORT};
use serde_json::{Value, json};

use super::bootstrap::LABEL_BACKTRACK;
use super::{
    ANNOTATION_AWAITS_SETUP, DesiredObject, ObservedBuildInputs, OwnerCluster, new_object, owned_metadata,
};
use crate::child_cache::ChildKind;

/// A label that no pod has.
const LABEL_AUTO_PAUSED: &str = "borealis.dev/auto-paused";
/// Annotation of a Service with its fixed node port, because the caches hold only metadata.
pub(crate) const ANNOTATION_NODE_PORT: &str = "borealis.dev/node-port";

/// Builds the headless Service through which nodes find the storage nodes, including those that are not
/// ready.
pub(super) fn storage_headless_service(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    pinned: &ObservedBuildInputs,
) -> DesiredObject {
    let ports = json!([port("storage", STORAGE_PORT), port("http", HTTP_PORT)]);
    let mut selector = desired.name.selector(Component::Storage);
    selector.extend(pinned.storage_fence.clone().map(|value| (LABEL_BACKTRACK.to_owned(), value)));
    let component = (Component::Storage.label(), selector);
    let mut service = headless_service(desired, owner, component, &desired.name.storage(), ports);
    if pinned.workloads.recreating_storage_set {
        service.body["metadata"]["annotations"] = pinned.workloads.storage.annotation();
    }
    service
}

/// Builds the headless Service that gives instance pods their DNS names. A ServiceMonitor also selects it.
pub(super) fn instance_headless_service(desired: &ValidatedCluster, owner: &OwnerCluster) -> DesiredObject {
    let ports = json!([port("mysql", MYSQL_PORT), port("http", HTTP_PORT)]);
    let component = (Component::Instance.label(), desired.name.selector(Component::Instance));
    headless_service(desired, owner, component, &desired.name.instances(), ports)
}

/// Builds a headless Service for the component with the given label and selector.
pub(super) fn headless_service(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    (component, selector): (&str, BTreeMap<String, String>),
    name: &str,
    ports: Value,
) -> DesiredObject {
    let spec = json!({
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": selector,
            "ports": ports,
        }
    });
    let labels = [(crds::names::LABEL_COMPONENT, component)];
    new_object(ChildKind::Service, "v1", owned_metadata(owner, &desired.name, name, &labels), spec)
}

/// Builds a Service without a selector, whose EndpointSlice the operator manages.
pub(crate) fn selectorless_service(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    name: String,
) -> DesiredObject {
    let mut metadata = owned_metadata(owner, &desired.name, &name, &[]);
    metadata["annotations"] = json!(desired.service.annotations);
    let mut mysql = port("mysql", MYSQL_PORT);
    if let Some(node_port) = desired.service.node_ports.get(&name) {
        mysql["nodePort"] = json!(node_port);
        metadata["annotations"][ANNOTATION_NODE_PORT] = json!(node_port.to_string());
    }
    let spec = json!({ "spec": { "type": desired.service.service_type, "ports": [mysql] } });
    new_object(ChildKind::Service, "v1", metadata, spec)
}

/// Builds an instance endpoint. In single-master mode it has no selector: Kubernetes would otherwise update
/// its EndpointSlice as soon as the writer's pod is deleted, and kube-proxy would then delay the switch to
/// the new writer by a second. Multi-master mode has no promotion, so there it uses a selector and does not
/// depend on the operator.
pub(super) fn instance_service(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    ordinal: u16,
    pinned: &ObservedBuildInputs,
) -> DesiredObject {
    let name = desired.name.instance(ordinal);
    if desired.mode == ClusterMode::SingleMaster {
        return selectorless_service(desired, owner, name);
    }
    let mut selector = desired.name.selector(Component::Instance);
    selector.insert("statefulset.kubernetes.io/pod-name".to_owned(), name.clone());
    if matches!(pinned.auto_pause, AutoPauseStage::Pausing | AutoPauseStage::Paused) {
        // Only the activator's EndpointSlice may have an address. Without any selector, Kubernetes would leave its
        // own slice as it is.
        selector.insert(LABEL_AUTO_PAUSED.to_owned(), "true".to_owned());
    }
    if pinned.awaits_setup {
        // Applications use these endpoints in multi-master mode. No pod has this label either.
        selector.insert(ANNOTATION_AWAITS_SETUP.to_owned(), "true".to_owned());
    }
    let mut service = selectorless_service(desired, owner, name);
    service.body["spec"]["selector"] = json!(selector);
    service
}

pub(super) fn port(name: &str, number: u16) -> Value {
    json!({ "name": name, "port": number, "targetPort": number, "protocol": "TCP" })
}

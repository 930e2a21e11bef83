//! Services: headless ones for peers, one for each instance, the two endpoints of single-master mode, and those that lead to some
//! instances.

use std::collections::BTreeMap;

use crds::cluster::Mode;
use crds::names::Component;
use crds::node_api::{HTTP_PORT, MYSQL_PORT, STORAGE_PORT};
use crds::validate::ValidatedCluster;
use serde_json::{Value, json};

use super::beginning::LABEL_BACKTRACK;
use super::{Kept, Object, Owner, metadata, object};
use crate::children::Kind;

/// By it instances and storage nodes find storage nodes, ready or not.
pub(super) fn headless_storage(want: &ValidatedCluster, owner: &Owner, kept: &Kept) -> Object {
    let ports = json!([port("storage", STORAGE_PORT), port("http", HTTP_PORT)]);
    let mut selector = want.name.selector(Component::Storage);
    selector.extend(kept.storage_fence.clone().map(|value| (LABEL_BACKTRACK.to_owned(), value)));
    let part = (Component::Storage.label(), selector);
    let mut service = headless(want, owner, part, &want.name.storage(), ports);
    if kept.parked {
        service.body["metadata"]["annotations"] = kept.storage.annotation();
    }
    service
}

/// It gives instances' pods their host names; also what a ServiceMonitor selects.
pub(super) fn headless_instances(want: &ValidatedCluster, owner: &Owner) -> Object {
    let ports = json!([port("mysql", MYSQL_PORT), port("http", HTTP_PORT)]);
    let part = (Component::Instance.label(), want.name.selector(Component::Instance));
    headless(want, owner, part, &want.name.instances(), ports)
}

/// For the pods of a part, which has a label and a selector.
pub(super) fn headless(
    want: &ValidatedCluster,
    owner: &Owner,
    (part, selector): (&str, BTreeMap<String, String>),
    name: &str,
    ports: Value,
) -> Object {
    let spec = json!({
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": selector,
            "ports": ports,
        }
    });
    let labels = [(crds::names::LABEL_COMPONENT, part)];
    object(Kind::Service, "v1", metadata(owner, &want.name, name, &labels), spec)
}

/// An endpoint whose EndpointSlice the operator writes: it has no selector.
pub(super) fn endpoint(want: &ValidatedCluster, owner: &Owner, name: String) -> Object {
    let metadata = annotated(want, metadata(owner, &want.name, &name, &[]));
    let spec = json!({
        "spec": { "type": service_type(want), "ports": [port("mysql", MYSQL_PORT)] }
    });
    object(Kind::Service, "v1", metadata, spec)
}

/// An instance's own endpoint. In single-master mode it has no selector either: Kubernetes would change its
/// slice as soon as a writer's pod is deleted, and kube-proxy then holds the next change, which is the new
/// writer's, back for a second. In multi-master mode nothing is promoted, and it needs no operator.
pub(super) fn instance(want: &ValidatedCluster, owner: &Owner, ordinal: u16) -> Object {
    let name = want.name.instance(ordinal);
    if want.mode == Mode::SingleMaster {
        return endpoint(want, owner, name);
    }
    let mut selector = want.name.selector(Component::Instance);
    selector.insert("statefulset.kubernetes.io/pod-name".to_owned(), name.clone());
    let metadata = annotated(want, metadata(owner, &want.name, &name, &[]));
    let spec = json!({
        "spec": {
            "type": service_type(want),
            "selector": selector,
            "ports": [port("mysql", MYSQL_PORT)],
        }
    });
    object(Kind::Service, "v1", metadata, spec)
}

fn annotated(want: &ValidatedCluster, mut metadata: Value) -> Value {
    metadata["annotations"] = json!(want.service.annotations);
    metadata
}

fn service_type(want: &ValidatedCluster) -> Value {
    json!(want.service.service_type)
}

pub(super) fn port(name: &str, number: u16) -> Value {
    json!({ "name": name, "port": number, "targetPort": number, "protocol": "TCP" })
}

//! Builds the EndpointSlices for the Services that have no selector. The EndpointSlices determine where new
//! connections go.

use std::net::{IpAddr, SocketAddr};

use crds::names::{ClusterName, LABEL_EPOCH};
use node_api::MYSQL_PORT;
use serde_json::{Value, json};

use super::{DesiredObject, OwnerCluster, new_object, owned_metadata};
use crate::child_cache::{ChildKind, LABEL_SLICE_MANAGER, ObservedPod};

/// Annotation of the cluster endpoint's EndpointSlice with the writer's pod name and address.
pub(crate) const ANNOTATION_WRITER: &str = "borealis.dev/writer";

/// Annotation of an EndpointSlice that must keep pointing to the activator, with the activator's address.
pub(crate) const ANNOTATION_ACTIVATOR: &str = "borealis.dev/activator";

/// A pod that an EndpointSlice routes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndpointBackend {
    pub(crate) address: IpAddr,
    pub(crate) pod: ObservedPod,
}

impl EndpointBackend {
    /// Returns the backend for a pod, or `None` if the pod has no IP address.
    pub(crate) fn from_pod(pod: &ObservedPod) -> Option<EndpointBackend> {
        Some(EndpointBackend { address: pod.address?, pod: pod.clone() })
    }

    /// Returns the pod's name and IP address. The address distinguishes a recreated pod from its predecessor
    /// of the same name.
    pub(crate) fn identity(&self) -> String {
        format!("{} {}", self.pod.name, self.address)
    }
}

/// Builds the EndpointSlice for `service`. `epoch` is the writer's epoch, for the cluster endpoint only. The
/// address type is immutable, so `ipv6` must match the pods even if there are no backends.
pub(crate) fn endpoint_slice(
    cluster: &ClusterName,
    owner: &OwnerCluster,
    service: &str,
    backends: &[EndpointBackend],
    epoch: Option<u64>,
    ipv6: bool,
) -> DesiredObject {
    let epoch = epoch.map(|epoch| epoch.to_string());
    let mut labels =
        vec![("kubernetes.io/service-name", service), (LABEL_SLICE_MANAGER, crds::names::OPERATOR)];
    labels.extend(epoch.as_deref().map(|epoch| (LABEL_EPOCH, epoch)));
    let mut metadata = owned_metadata(owner, cluster, service, &labels);
    if let (Some(_), Some(writer)) = (&epoch, backends.first()) {
        metadata["annotations"] = json!({ ANNOTATION_WRITER: writer.identity() });
    }
    let rest = json!({
        "addressType": if ipv6 { "IPv6" } else { "IPv4" },
        "endpoints": backends.iter().map(|backend| endpoint_entry(owner, backend)).collect::<Vec<_>>(),
        "ports": [{ "name": "mysql", "port": MYSQL_PORT, "protocol": "TCP" }],
    });
    new_object(ChildKind::EndpointSlice, "discovery.k8s.io/v1", metadata, rest)
}

/// Builds the EndpointSlice that points `service` to the activator, if that listens. While the slice is `held`,
/// `endpoint_publisher` leaves it unchanged.
pub(crate) fn activator_slice(
    cluster: &ClusterName,
    owner: &OwnerCluster,
    service: &str,
    (activator, held): (Option<SocketAddr>, bool),
    epoch: Option<u64>,
    ipv6: bool,
) -> DesiredObject {
    let mut slice = endpoint_slice(cluster, owner, service, &[], epoch, ipv6);
    if let Some(activator) = activator {
        let conditions = json!({ "ready": true, "serving": true, "terminating": false });
        slice.body["endpoints"] = json!([{ "addresses": [activator.ip()], "conditions": conditions }]);
        slice.body["ports"][0]["port"] = json!(activator.port());
        if held {
            slice.body["metadata"]["annotations"] = json!({ ANNOTATION_ACTIVATOR: activator });
        }
    }
    slice
}

fn endpoint_entry(owner: &OwnerCluster, backend: &EndpointBackend) -> Value {
    let pod = &backend.pod;
    let mut entry = json!({
        "addresses": [backend.address],
        "conditions": { "ready": true, "serving": true, "terminating": false },
        "targetRef": { "kind": "Pod", "namespace": owner.namespace, "name": pod.name, "uid": pod.uid },
    });
    if let Some(node) = &pod.node {
        entry["nodeName"] = json!(node);
    }
    if let Some(zone) = &pod.zone {
        entry["zone"] = json!(zone);
    }
    entry
}

//! Plans the handover of blue's EndpointSlices, Services and Secrets to green. The objects are not recreated, so their
//! addresses and ports stay the same. Green's own reconciliation then routes them
//! (`controller::plan::inherited_endpoints`).
//!
//! Invariant: an object changes its owner in one write, so deleting blue at any time afterwards cannot delete it.

use crds::blue_green::AuroraBlueGreen;
use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionType, Phase};
use crds::names::{
    ANNOTATION_ENDPOINT_NAME, ANNOTATION_REPLACED_BY, ClusterName, LABEL_COMPONENT, LABEL_EPOCH,
    LABEL_INSTANCE,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::PartialObjectMeta;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use crate::blue_green::observe::ObservedHandover;
use crate::blue_green::role::{ANNOTATION_MIRRORS, BlueGreenRole};
use crate::child_cache::{ChildKind, owner_uid};
use crate::controller::build::credentials_secret_name;
use crate::controller::ownership::is_owned;
use crate::operations::status::find_condition;

/// One step of a handover. An object that has changed or disappeared is skipped, and the next plan has it again.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum HandoverStep {
    /// Sets an annotation on a cluster.
    Annotate { cluster: String, key: &'static str, value: String },
    /// Merges metadata into each named object of one kind, concurrently.
    Transfer { kind: ChildKind, objects: Vec<(String, Value)> },
}

#[derive(Debug)]
pub(crate) struct HandoverPlan {
    pub(crate) steps: Vec<HandoverStep>,
    /// Whether green may be promoted once the steps have been applied.
    pub(crate) is_complete: bool,
}

/// Plans what remains of the handover.
pub(crate) fn plan(
    deployment: &AuroraBlueGreen,
    green: &AuroraCluster,
    observed: &ObservedHandover,
) -> HandoverPlan {
    let (blue, blue_name) = (observed.blue.as_ref(), &deployment.spec.blue);
    let inherited_name = BlueGreenRole::of(green).inherited_name;
    let endpoint_name = (inherited_name.as_ref().map(ToString::to_string))
        .or_else(|| blue.map(BlueGreenRole::endpoint_name_of))
        .or_else(|| deployment.status.as_ref()?.endpoint_name.clone())
        .unwrap_or_else(|| blue_name.clone());
    let mut steps = Vec::new();
    if blue.is_some_and(|blue| BlueGreenRole::of(blue).replaced_by.is_none()) {
        let (cluster, value) = (blue_name.clone(), green.name_any());
        steps.push(HandoverStep::Annotate { cluster, key: ANNOTATION_REPLACED_BY, value });
    }
    if inherited_name.is_none() {
        let (cluster, value) = (green.name_any(), endpoint_name.clone());
        steps.push(HandoverStep::Annotate { cluster, key: ANNOTATION_ENDPOINT_NAME, value });
    }
    let endpoints = |objects: &[PartialObjectMeta]| -> Vec<(String, Value)> {
        let transfer = |object| endpoint_transfer(object, blue_name, &endpoint_name, green);
        objects.iter().filter_map(|object| Some((object.name_any(), transfer(object)?))).collect()
    };
    let secrets = generated_secrets(&observed.blue_secrets, blue_name, green);
    let transfers = [
        // Green writes an EndpointSlice once it owns the Service, so the EndpointSlices come first.
        (ChildKind::EndpointSlice, endpoints(&observed.blue_slices)),
        (ChildKind::Service, endpoints(&observed.blue_services)),
        (ChildKind::Secret, secrets.map(|secret| (secret.name_any(), new_owner(secret, green))).collect()),
    ];
    let is_complete = transfers.iter().all(|(_, objects)| objects.is_empty())
        && blue.is_none_or(has_yielded)
        && lead_to_green(&observed.green_slices, &endpoint_name, &green.name_any());
    let transfers = transfers.into_iter().filter(|(_, objects)| !objects.is_empty());
    steps.extend(transfers.map(|(kind, objects)| HandoverStep::Transfer { kind, objects }));
    HandoverPlan { steps, is_complete }
}

/// Until blue's status shows the annotation, a reconciliation that has not seen it could take an object back.
fn has_yielded(blue: &AuroraCluster) -> bool {
    blue.metadata.deletion_timestamp.is_some()
        || find_condition(blue, ConditionType::Replaced).is_some()
        || blue.status.as_ref().is_some_and(|status| status.phase == Phase::Invalid.to_string())
}

/// Returns the Secrets that green uses and the operator has generated for blue.
pub(super) fn generated_secrets<'a>(
    secrets: &'a [PartialObjectMeta],
    blue: &'a str,
    green: &AuroraCluster,
) -> impl Iterator<Item = &'a PartialObjectMeta> + use<'a> {
    let passwords =
        green.spec.users.iter().filter_map(|user| Some(user.password_secret_key_ref.as_ref()?.name.clone()));
    let names: Vec<String> = passwords.chain([credentials_secret_name(green)]).collect();
    secrets.iter().filter(move |secret| is_owned(*secret, blue) && names.contains(&secret.name_any()))
}

/// Returns the metadata that makes green the only owner of an object that has not changed since it was read.
fn new_owner(object: &PartialObjectMeta, green: &AuroraCluster) -> Value {
    json!({
        "resourceVersion": object.resource_version(),
        "ownerReferences": [green.controller_owner_ref(&())],
        "labels": { LABEL_INSTANCE: green.name_any() },
    })
}

/// Returns the metadata that hands a Service or EndpointSlice to green, if it is one of blue's public endpoints.
fn endpoint_transfer(
    object: &PartialObjectMeta,
    blue: &str,
    endpoint_name: &str,
    green: &AuroraCluster,
) -> Option<Value> {
    let name = object.name_any();
    let suffix = name.strip_prefix(endpoint_name)?.strip_prefix('-')?;
    let is_endpoint = matches!(suffix, "cluster" | "cluster-ro")
        || suffix.starts_with("custom-")
        || suffix.parse::<u16>().is_ok();
    // The headless Services have a component. Copies that `kubectl expose` makes have blue's labels but no owner.
    let is_blue = owner_uid(object, blue).is_some() && !object.labels().contains_key(LABEL_COMPONENT);
    (is_endpoint && is_blue).then(|| {
        let mut metadata = new_owner(object, green);
        // Green's epochs are unrelated to blue's.
        metadata["labels"][LABEL_EPOCH] = Value::Null;
        metadata["annotations"] = json!({ ANNOTATION_MIRRORS: suffix });
        metadata
    })
}

/// Returns whether green's EndpointSlices include the public cluster endpoint, and name no other cluster's pod.
fn lead_to_green(slices: &[EndpointSlice], endpoint_name: &str, green: &str) -> bool {
    let (Some(public), Some(green)) = (ClusterName::new(endpoint_name), ClusterName::new(green)) else {
        return false;
    };
    let has_writer = |slice: &EndpointSlice| {
        slice.name_any() == public.cluster_endpoint() && slice.labels().contains_key(LABEL_EPOCH)
    };
    let endpoints = slices.iter().flat_map(|slice| slice.endpoints.iter().flatten());
    let mut pods = endpoints.filter_map(|endpoint| endpoint.target_ref.as_ref()?.name.as_deref());
    slices.iter().any(has_writer) && pods.all(|pod| green.ordinal_of(pod).is_some())
}

#[cfg(test)]
mod tests;

//! Hands blue's Services, EndpointSlices and Secrets to green. The objects are not recreated, so their addresses and
//! ports stay the same. Green's own reconciliation then routes them (`controller::plan::inherited_endpoints`).
//!
//! Invariant: an object changes its owner in one write, so deleting blue at any time afterwards cannot delete it.

use std::fmt::Debug;

use crds::blue_green::AuroraBlueGreen;
use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionType, Phase};
use crds::names::{
    ANNOTATION_ENDPOINT_NAME, ANNOTATION_REPLACED_BY, ClusterName, LABEL_COMPONENT, LABEL_EPOCH,
    LABEL_INSTANCE,
};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, Patch, PatchParams};
use kube::core::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::role::{ANNOTATION_MIRRORS, BlueGreenRole};
use crate::child_cache::{cluster_selector, endpoint_slice_selector};
use crate::context::Context;
use crate::controller::build::credentials_secret_name;
use crate::controller::ownership::is_owned;
use crate::operations::status::find_condition;

fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(
    context: &Context,
    green: &AuroraCluster,
) -> Api<K> {
    Api::namespaced(context.client.clone(), &green.namespace().unwrap_or_default())
}

async fn patch_metadata<K: Resource + Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    name: String,
    metadata: Value,
) -> Result<(), kube::Error> {
    match api
        .patch_metadata(&name, &PatchParams::default(), &Patch::Merge(json!({ "metadata": metadata })))
        .await
    {
        // The next attempt reads the object again.
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        patched => patched.map(drop),
    }
}

/// Returns the Secrets that green uses and the operator has generated for blue.
async fn generated_secrets(
    context: &Context,
    blue: &str,
    green: &AuroraCluster,
) -> Result<Vec<Secret>, kube::Error> {
    let passwords =
        green.spec.users.iter().filter_map(|user| Some(user.password_secret_key_ref.as_ref()?.name.clone()));
    let names: Vec<String> = passwords.chain([credentials_secret_name(green)]).collect();
    let secrets =
        api::<Secret>(context, green).list(&ListParams::default().labels(&cluster_selector(blue))).await?;
    Ok(secrets
        .into_iter()
        .filter(|secret| is_owned(secret, blue) && names.contains(&secret.name_any()))
        .collect())
}

/// Makes green a second owner of blue's Secrets, so that they outlive a blue that is deleted before the switchover.
pub(super) async fn share_secrets(
    context: &Context,
    blue: &str,
    green: &AuroraCluster,
) -> Result<(), kube::Error> {
    let patch = Patch::Strategic(json!({ "metadata": { "ownerReferences": [green.owner_ref(&())] } }));
    // An owner must not be added to an orphaned Secret, which would then be deleted with green.
    let secrets = generated_secrets(context, blue, green).await?;
    for secret in secrets.iter().filter(|secret| !secret.owner_references().is_empty()) {
        api::<Secret>(context, green)
            .patch_metadata(&secret.name_any(), &PatchParams::default(), &patch)
            .await?;
    }
    Ok(())
}

/// Returns the metadata that makes green the only owner of an object that has not changed since it was read.
fn new_owner(object: &impl ResourceExt, green: &AuroraCluster) -> Value {
    json!({
        "resourceVersion": object.resource_version(),
        "ownerReferences": [green.controller_owner_ref(&())],
        "labels": { LABEL_INSTANCE: green.name_any() },
    })
}

/// Returns the change that hands a Service or EndpointSlice to green, if it is one of blue's public endpoints.
pub(super) fn endpoint_handover(
    object: &impl ResourceExt,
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
    let is_blue = crate::child_cache::owner_uid(object, blue).is_some()
        && !object.labels().contains_key(LABEL_COMPONENT);
    (is_endpoint && is_blue).then(|| {
        let mut metadata = new_owner(object, green);
        // Green's epochs are unrelated to blue's.
        metadata["labels"][LABEL_EPOCH] = Value::Null;
        metadata["annotations"] = json!({ ANNOTATION_MIRRORS: suffix });
        metadata
    })
}

/// Hands over the objects of one kind, and returns whether there were any.
async fn hand_over<K: Resource + Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    selector: &str,
    handover: impl Fn(&K) -> Option<Value>,
) -> Result<bool, kube::Error> {
    let objects = api.list(&ListParams::default().labels(selector)).await?;
    let patches =
        objects.iter().filter_map(|object| Some(patch_metadata(api, object.name_any(), handover(object)?)));
    let patches: Vec<_> = patches.collect();
    Ok(!try_join_all(patches).await?.is_empty())
}

/// Takes the next steps of the move, and returns whether it is complete.
pub(super) async fn move_endpoints(
    context: &Context,
    deployment: &AuroraBlueGreen,
    green: &AuroraCluster,
) -> Result<bool, kube::Error> {
    let (clusters, blue_name) = (api::<AuroraCluster>(context, green), &deployment.spec.blue);
    let blue = clusters.get_opt(blue_name).await?;
    let inherited_name = BlueGreenRole::of(green).inherited_name.map(|name| name.to_string());
    let known_name = inherited_name.clone().or(blue.as_ref().map(BlueGreenRole::endpoint_name_of));
    let endpoint_name =
        known_name.or(deployment.status.as_ref().and_then(|status| status.endpoint_name.clone()));
    let endpoint_name = endpoint_name.unwrap_or_else(|| blue_name.clone());
    if blue.as_ref().is_some_and(|blue| BlueGreenRole::of(blue).replaced_by.is_none()) {
        let annotations = json!({ "annotations": { ANNOTATION_REPLACED_BY: green.name_any() } });
        patch_metadata(&clusters, blue_name.clone(), annotations).await?;
    }
    if inherited_name.is_none() {
        let annotations = json!({ "annotations": { ANNOTATION_ENDPOINT_NAME: endpoint_name } });
        patch_metadata(&clusters, green.name_any(), annotations).await?;
    }
    // Until blue's status shows the annotation, a reconciliation that has not seen it could take an object back.
    let has_blue_yielded = blue.as_ref().is_none_or(|blue| {
        blue.metadata.deletion_timestamp.is_some()
            || find_condition(blue, ConditionType::Replaced).is_some()
            || blue.status.as_ref().is_some_and(|status| status.phase == Phase::Invalid.to_string())
    });
    let slice_selector =
        |cluster: &str| format!("{},{}", cluster_selector(cluster), endpoint_slice_selector());
    let (slices, services) = (api::<EndpointSlice>(context, green), api::<Service>(context, green));
    // Green writes an EndpointSlice once it owns the Service, so the EndpointSlices come first.
    let handover = |slice: &EndpointSlice| endpoint_handover(slice, blue_name, &endpoint_name, green);
    let mut had_objects = hand_over(&slices, &slice_selector(blue_name), handover).await?;
    let handover = |service: &Service| endpoint_handover(service, blue_name, &endpoint_name, green);
    had_objects |= hand_over(&services, &cluster_selector(blue_name), handover).await?;
    for secret in generated_secrets(context, blue_name, green).await? {
        had_objects = true;
        patch_metadata(&api::<Secret>(context, green), secret.name_any(), new_owner(&secret, green)).await?;
    }
    if had_objects || !has_blue_yielded {
        return Ok(false);
    }
    let slices = slices.list(&ListParams::default().labels(&slice_selector(&green.name_any()))).await?;
    Ok(lead_to_green(&slices.items, &endpoint_name, &green.name_any()))
}

/// Returns whether green's EndpointSlices include the public cluster endpoint, and name no other cluster's pod.
pub(super) fn lead_to_green(slices: &[EndpointSlice], endpoint_name: &str, green: &str) -> bool {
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

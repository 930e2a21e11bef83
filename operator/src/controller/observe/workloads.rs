//! Observes the values of a cluster's existing StatefulSets that the desired objects must preserve.

use std::collections::BTreeMap;

use crds::cluster::AuroraCluster;
use crds::names::Component;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::Api;
use kube::api::{ApiResource, DynamicObject};

use super::{ObserveError, ObservedInstance};
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObservedChild};
use crate::context::Context;
use crate::controller::build::archive::ANNOTATION_SIZE;
use crate::controller::build::base_templates::ANNOTATION_BASE_TEMPLATES;
use crate::controller::build::workload::stateful_set_name;
use crate::controller::build::{BaseTemplates, ExistingWorkloads};
use crate::controller::volumes::{CachedVolumeSizes, ObservedVolumes};

/// Collects the state of the cluster's StatefulSets. `volumes` holds the volume sizes that this
/// reconciliation read, and `verified` holds those that an earlier one found to match the spec.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    desired: &ValidatedCluster,
    children: &BTreeMap<ChildRef, ObservedChild>,
    instances: &[ObservedInstance],
    (volumes, verified): (Option<&ObservedVolumes>, Option<&CachedVolumeSizes>),
) -> Result<ExistingWorkloads, ObserveError> {
    let storage = load_base_templates(context, at, cluster, desired, Component::Storage, children).await?;
    let storage_set = ChildRef { kind: ChildKind::StatefulSet, name: desired.name.storage() };
    let needs_new_template = volumes.is_some_and(|volumes| volumes.needs_new_template(desired));
    let volume_size =
        volumes.map(|volumes| &volumes.template_size).or(verified.map(|sizes| &sizes.template_size));
    Ok(ExistingWorkloads {
        no_instance_pods: instances.iter().all(|instance| instance.pod.is_none()),
        recreating_storage_set: storage.current_image().is_some()
            && (needs_new_template || !children.contains_key(&storage_set)),
        volume_size: volume_size.cloned(),
        archive_size: archive_size(desired, children),
        storage,
        instances: load_base_templates(context, at, cluster, desired, Component::Instance, children).await?,
    })
}

fn archive_size(desired: &ValidatedCluster, children: &BTreeMap<ChildRef, ObservedChild>) -> Option<String> {
    let set = ChildRef { kind: ChildKind::StatefulSet, name: desired.name.archive_stateful_set() };
    children.get(&set)?.annotations.get(ANNOTATION_SIZE).cloned()
}

/// Returns a StatefulSet's base pod templates from its annotation. A StatefulSet from an older operator lacks
/// the annotation, so its pod template is read once and adopted as the base template.
async fn load_base_templates(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    desired: &ValidatedCluster,
    component: Component,
    children: &BTreeMap<ChildRef, ObservedChild>,
) -> Result<BaseTemplates, ObserveError> {
    let name = stateful_set_name(desired, component);
    let parse_annotation = |annotations: &BTreeMap<String, String>| {
        annotations.get(ANNOTATION_BASE_TEMPLATES).and_then(|text| serde_json::from_str(text).ok())
    };
    let child = ChildRef { kind: ChildKind::StatefulSet, name: name.clone() };
    let Some(child) = children.get(&child) else {
        // While the storage StatefulSet is being recreated, its Service holds the annotation.
        let service_ref = ChildRef { kind: ChildKind::Service, name };
        return Ok(children
            .get(&service_ref)
            .and_then(|service| parse_annotation(&service.annotations))
            .unwrap_or_default());
    };
    if let Some(templates) = parse_annotation(&child.annotations) {
        return Ok(templates);
    }
    let resource = ApiResource::erase::<StatefulSet>(&());
    let sets: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), &at.namespace, &resource);
    let set = sets.get_opt(&name).await;
    let set = set.map_err(|source| ObserveError::StatefulSet { name, source: Box::new(source) })?;
    let Some(set) = set else { return Ok(BaseTemplates::default()) };
    if let Some(templates) = set.metadata.annotations.as_ref().and_then(parse_annotation) {
        return Ok(templates);
    }
    let observed_generation = cluster.status.as_ref().map(|status| status.observed_generation);
    let unchanged = observed_generation.is_some() && observed_generation == cluster.metadata.generation;
    Ok(BaseTemplates::adopt(&set.data["spec"]["template"], desired, component, unchanged))
}

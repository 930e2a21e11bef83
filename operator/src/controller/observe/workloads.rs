//! Observes the values of a cluster's existing StatefulSets that the desired objects must preserve.

use std::collections::BTreeMap;

use crds::names::Component;
use crds::validate::ValidatedCluster;

use super::ObservedInstance;
use crate::child_cache::{ChildKind, ChildRef, ObservedChild};
use crate::controller::build::archive::ANNOTATION_SIZE;
use crate::controller::build::base_templates::ANNOTATION_BASE_TEMPLATES;
use crate::controller::build::workload::stateful_set_name;
use crate::controller::build::{BaseTemplates, ExistingWorkloads};
use crate::controller::volumes::{CachedVolumeSizes, ObservedVolumes};

/// Collects the state of the cluster's StatefulSets. `volumes` holds the volume sizes that this
/// reconciliation read, and `verified` holds those that an earlier one found to match the spec.
pub(super) fn observe(
    desired: &ValidatedCluster,
    children: &BTreeMap<ChildRef, ObservedChild>,
    instances: &[ObservedInstance],
    (volumes, verified): (Option<&ObservedVolumes>, Option<&CachedVolumeSizes>),
) -> ExistingWorkloads {
    let storage = load_base_templates(desired, Component::Storage, children);
    let storage_set = ChildRef { kind: ChildKind::StatefulSet, name: desired.name.storage() };
    let needs_new_template = volumes.is_some_and(|volumes| volumes.needs_new_template(desired));
    let volume_size =
        volumes.map(|volumes| &volumes.template_size).or(verified.map(|sizes| &sizes.template_size));
    ExistingWorkloads {
        no_instance_pods: instances.iter().all(|instance| instance.pod.is_none()),
        recreating_storage_set: storage.current_image().is_some()
            && (needs_new_template || !children.contains_key(&storage_set)),
        volume_size: volume_size.cloned(),
        archive_size: archive_size(desired, children),
        storage,
        instances: load_base_templates(desired, Component::Instance, children),
    }
}

fn archive_size(desired: &ValidatedCluster, children: &BTreeMap<ChildRef, ObservedChild>) -> Option<String> {
    let set = ChildRef { kind: ChildKind::StatefulSet, name: desired.name.archive_stateful_set() };
    children.get(&set)?.annotations.get(ANNOTATION_SIZE).cloned()
}

/// Returns a StatefulSet's base pod templates from its annotation.
fn load_base_templates(
    desired: &ValidatedCluster,
    component: Component,
    children: &BTreeMap<ChildRef, ObservedChild>,
) -> BaseTemplates {
    let child = |kind| children.get(&ChildRef { kind, name: stateful_set_name(desired, component) });
    // While the storage StatefulSet is being recreated, its Service holds the annotation.
    let holder = child(ChildKind::StatefulSet).or_else(|| child(ChildKind::Service));
    let annotation = holder.and_then(|holder| holder.annotations.get(ANNOTATION_BASE_TEMPLATES));
    annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

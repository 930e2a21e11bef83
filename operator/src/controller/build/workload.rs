//! Builds the StatefulSets of the storage nodes and the instances. The pod templates come from `pod`.

use crds::names::Component;
use crds::validate::ValidatedCluster;
use node_api::SETTINGS_GENERATION_VARIABLE;
use serde_json::{Value, json};

use super::object_store::extend_json_array;
use super::pod_settings::apply_pod_settings;
use super::{
    ActiveComponents, DesiredObject, ObservedBuildInputs, OwnerCluster, bootstrap, new_object,
    owned_metadata, pod,
};
use crate::child_cache::ChildKind;
use crate::context::OperatorSettings;

/// Annotation of the instance StatefulSet while the endpoints for applications are closed for the first setup. It is
/// not in the status, because `endpoint_publisher` reads only child objects.
pub(crate) const ANNOTATION_AWAITS_SETUP: &str = "borealis.dev/awaits-setup";

/// Builds the storage StatefulSet with its volume claim template.
pub(super) fn storage_stateful_set(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    settings: &OperatorSettings,
    pinned: &ObservedBuildInputs,
) -> DesiredObject {
    let name = desired.name.storage();
    let mut claim = json!({
        "metadata": { "name": "data" },
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": { "requests": { "storage": pinned.workloads.volume_size.as_ref().unwrap_or(&desired.storage_size) } },
        },
    });
    if let Some(class) = &desired.storage_class {
        claim["spec"]["storageClassName"] = json!(class);
    }
    let mut set = stateful_set(desired, owner, settings, Component::Storage, pinned);
    bootstrap::add_bootstrap_container(&mut set.body["spec"]["template"], pinned.bootstrap.as_ref());
    apply_pod_settings(&mut set.body["spec"]["template"], &desired.storage_template);
    let is_active = ActiveComponents::compute(desired, pinned).storage;
    set.body["spec"]["replicas"] = json!(if is_active { desired.storage_nodes } else { 0 });
    set.body["spec"]["serviceName"] = json!(name);
    set.body["spec"]["volumeClaimTemplates"] = json!([claim]);
    set.body["spec"]["persistentVolumeClaimRetentionPolicy"] =
        json!({ "whenDeleted": "Retain", "whenScaled": "Retain" });
    set
}

pub(super) fn instance_stateful_set(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    settings: &OperatorSettings,
    pinned: &ObservedBuildInputs,
) -> DesiredObject {
    let mut set = stateful_set(desired, owner, settings, Component::Instance, pinned);
    apply_pod_settings(&mut set.body["spec"]["template"], &desired.instance_template);
    let is_active = ActiveComponents::compute(desired, pinned).instances;
    set.body["spec"]["replicas"] = json!(if is_active { desired.instances } else { 0 });
    set.body["spec"]["serviceName"] = json!(desired.name.instances());
    if pinned.awaits_setup {
        set.body["metadata"]["annotations"][ANNOTATION_AWAITS_SETUP] = json!("true");
    }
    set
}

/// Returns the name of a component's StatefulSet.
pub(crate) fn stateful_set_name(desired: &ValidatedCluster, component: Component) -> String {
    match component {
        Component::Instance => desired.name.as_str().to_owned(),
        Component::Storage => desired.name.storage(),
    }
}

fn stateful_set(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    settings: &OperatorSettings,
    component: Component,
    pinned: &ObservedBuildInputs,
) -> DesiredObject {
    let image = desired.image.as_deref().unwrap_or(&settings.image);
    let existing = match component {
        Component::Instance => &pinned.workloads.instances,
        Component::Storage => &pinned.workloads.storage,
    };
    let mut base_templates = existing
        .clone()
        .with_image(image, &settings.image, || pod::base_template(desired, component, settings));
    let generation = pinned.settings_generation.as_ref().filter(|_| component == Component::Instance);
    let generation = generation.and_then(|current| {
        base_templates.update_settings(desired, current, existing.current_image() != Some(image)).cloned()
    });
    let mut metadata = owned_metadata(owner, &desired.name, &stateful_set_name(desired, component), &[]);
    metadata["annotations"] = base_templates.annotation();
    let mut template: Value = pod::apply_overrides(
        base_templates.current_template(),
        desired,
        component,
        (image, &settings.image_pull_policy),
    );
    if let Some(generation) = generation {
        let variable = json!({ "name": SETTINGS_GENERATION_VARIABLE, "value": generation.to_string() });
        extend_json_array(&mut template["spec"]["containers"][0]["env"], vec![variable]);
    }
    let spec = json!({
        "spec": {
            // Start all pods in parallel: none may wait for another to become ready, especially after a full
            // outage.
            "podManagementPolicy": "Parallel",
            // The operator replaces pods itself (`plan::rollout`), because the order depends on the writer
            // and on storage catch-up.
            "updateStrategy": { "type": "OnDelete" },
            "revisionHistoryLimit": 3,
            "selector": { "matchLabels": desired.name.selector(component) },
            "template": template,
        }
    });
    new_object(ChildKind::StatefulSet, "apps/v1", metadata, spec)
}

//! StatefulSets: the storage nodes with their volumes, and the instances. What their pods are made of is in `pod`.

use crds::names::Component;
use crds::validate::ValidatedCluster;
use serde_json::{Value, json};

use super::frames::Frames;
use super::{Kept, Object, Owner, Runs, beginning, metadata, object, pod};
use crate::children::Kind;
use crate::context::Settings;

/// The storage nodes.
pub(super) fn storage(want: &ValidatedCluster, owner: &Owner, settings: &Settings, kept: &Kept) -> Object {
    let name = want.name.storage();
    let mut claim = json!({
        "metadata": { "name": "data" },
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": { "requests": { "storage": kept.volume_size.as_ref().unwrap_or(&want.storage_size) } },
        },
    });
    if let Some(class) = &want.storage_class {
        claim["spec"]["storageClassName"] = json!(class);
    }
    let mut set = set(want, owner, settings, Component::Storage, kept.storage.clone());
    beginning::equip(&mut set.body["spec"]["template"], kept.beginning.as_ref());
    let runs = Runs::of(want, kept).storage;
    set.body["spec"]["replicas"] = json!(if runs { want.storage_nodes } else { 0 });
    set.body["spec"]["serviceName"] = json!(name);
    set.body["spec"]["volumeClaimTemplates"] = json!([claim]);
    set.body["spec"]["persistentVolumeClaimRetentionPolicy"] =
        json!({ "whenDeleted": "Retain", "whenScaled": "Retain" });
    set
}

/// The instances.
pub(super) fn instances(want: &ValidatedCluster, owner: &Owner, settings: &Settings, kept: &Kept) -> Object {
    let mut set = set(want, owner, settings, Component::Instance, kept.instances.clone());
    let runs = Runs::of(want, kept).instances;
    set.body["spec"]["replicas"] = json!(if runs { want.instances } else { 0 });
    set.body["spec"]["serviceName"] = json!(want.name.instances());
    set
}

/// Name of the StatefulSet that a part's pods belong to.
pub(crate) fn set_name(want: &ValidatedCluster, part: Component) -> String {
    match part {
        Component::Instance => want.name.as_str().to_owned(),
        Component::Storage => want.name.storage(),
    }
}

fn set(want: &ValidatedCluster, owner: &Owner, settings: &Settings, part: Component, kept: Frames) -> Object {
    let image = want.image.as_deref().unwrap_or(&settings.image);
    let frames = kept.with(image, &settings.image, || pod::frame(want, part, settings));
    let mut metadata = metadata(owner, &want.name, &set_name(want, part), &[]);
    metadata["annotations"] = frames.annotation();
    let template: Value = pod::dress(frames.frame(), want, part, (image, &settings.image_pull_policy));
    let spec = json!({
        "spec": {
            // All start at once: none waits for another to become ready, least of all after a total loss.
            "podManagementPolicy": "Parallel",
            // Whoever replaces them has to know who writes, and who has what: `plan::rollout`.
            "updateStrategy": { "type": "OnDelete" },
            "revisionHistoryLimit": 3,
            "selector": { "matchLabels": want.name.selector(part) },
            "template": template,
        }
    });
    object(Kind::StatefulSet, "apps/v1", metadata, spec)
}

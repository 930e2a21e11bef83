//! Pins pod templates across operator upgrades.
//!
//! A pod template consists of a *base template* (arguments, volumes, probes, security context), which changes
//! between operator builds, and the user's overrides (`pod::apply_overrides`). An image keeps the base
//! template that it was first started with, because an older binary may not know a newer build's arguments.
//! The base templates are therefore stored by image in an annotation of the StatefulSet.
//!
//! Whether a pod must be replaced depends only on its revision, which is a hash of the image and the user's
//! overrides. Upgrading the operator therefore restarts no pods.

use crds::names::Component;
use crds::tls::NodeTlsMode;
use crds::validate::ValidatedCluster;
use node_api::SettingsGeneration;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::pod::component_overrides;

/// Annotation with [`BaseTemplates`] as JSON. It is on the StatefulSet, or on its Service while the
/// StatefulSet is being recreated.
pub(crate) const ANNOTATION_BASE_TEMPLATES: &str = "borealis.dev/frames";
/// Annotation with a pod's [`pod_revision`].
pub(crate) const ANNOTATION_REVISION: &str = "borealis.dev/revision";
/// The annotation that `kubectl rollout restart` sets in a pod template.
pub(crate) const ANNOTATION_RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// Number of images whose base templates are kept: the current one, and earlier ones for a downgrade.
const BASE_TEMPLATES_MAX: usize = 3;

/// The base pod templates of a StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BaseTemplates {
    /// One base template per image. The last entry is the current one.
    images: Vec<PodTemplateForImage>,
    /// Absent until this operator sets the instances' image, because an earlier operator's template must not change.
    #[serde(skip_serializing_if = "Option::is_none")]
    settings: Option<TemplateSettings>,
    /// The [`ANNOTATION_RESTARTED_AT`] that the template had before an operator acted on it, or an empty string.
    /// Acting on that request would restart the pods at an upgrade of the operator.
    #[serde(rename = "ignoredRestart", skip_serializing_if = "Option::is_none")]
    ignored_restart: Option<String>,
    /// The [`ANNOTATION_RESTARTED_AT`] that the pods must have.
    #[serde(skip)]
    pub(crate) requested_restart: Option<String>,
}

/// The generation in which the parameters and promotion tiers of a pod template last changed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct TemplateSettings {
    generation: SettingsGeneration,
    hash: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct PodTemplateForImage {
    image: String,
    #[serde(rename = "frame")]
    base_template: Value,
}

impl BaseTemplates {
    /// Records the [`ANNOTATION_RESTARTED_AT`] of the StatefulSet's current template.
    pub(crate) fn observe_restart(&mut self, restarted_at: Option<&str>) {
        let ignored = self.ignored_restart.get_or_insert_with(|| restarted_at.unwrap_or_default().to_owned());
        self.requested_restart = restarted_at.filter(|at| *at != ignored.as_str()).map(str::to_owned);
    }

    /// Returns the annotation that stores these templates.
    pub(crate) fn annotation(&self) -> Value {
        json!({ ANNOTATION_BASE_TEMPLATES: serde_json::to_string(self).expect("BaseTemplates serializes to JSON") })
    }

    pub(crate) fn current_image(&self) -> Option<&str> {
        self.images.last().map(|entry| entry.image.as_str())
    }

    pub(crate) fn current_template(&self) -> Value {
        self.images.last().map(|entry| entry.base_template.clone()).unwrap_or_default()
    }

    /// Records the instances' settings, and returns the generation that their pod template must have, if any. It stays
    /// the same while the settings do, so that scaling does not change the template.
    pub(super) fn update_settings(
        &mut self,
        desired: &ValidatedCluster,
        current: &SettingsGeneration,
        is_new_image: bool,
    ) -> Option<&SettingsGeneration> {
        let text = json!([current.source, desired.parameters, Vec::from_iter(desired.tiers())]).to_string();
        let hash = format!("{:016x}", xxh3_64(text.as_bytes()));
        if is_new_image || self.settings.as_ref().is_some_and(|settings| settings.hash != hash) {
            self.settings = Some(TemplateSettings { generation: current.clone(), hash });
        }
        self.settings.as_ref().map(|settings| &settings.generation)
    }

    /// Makes `image` the current image. If no base pod template is stored for it, and it is the operator's
    /// own image or the StatefulSet's first, it gets this build's template, which the closure `new`
    /// generates.
    pub(crate) fn with_image(
        mut self,
        image: &str,
        operator_image: &str,
        new: impl FnOnce() -> Value,
    ) -> BaseTemplates {
        if self.current_image() == Some(image) {
            return self;
        }
        let known = self.images.iter().position(|entry| entry.image == image);
        let entry = match known {
            Some(known) => self.images.remove(known),
            // An unknown image is assumed to accept the same arguments as the image that it replaces.
            None if image != operator_image && !self.images.is_empty() => {
                PodTemplateForImage { image: image.to_owned(), base_template: self.current_template() }
            }
            None => PodTemplateForImage { image: image.to_owned(), base_template: new() },
        };
        self.images.push(entry);
        let old = self.images.len().saturating_sub(BASE_TEMPLATES_MAX);
        self.images.drain(..old);
        self
    }
}

/// Returns a hash of everything that requires a pod to be replaced. Unset fields are ignored, so the hash is
/// the same in every build, even one that adds spec fields.
pub(crate) fn pod_revision(desired: &ValidatedCluster, component: Component, image: &str) -> String {
    let mut overrides = match component {
        Component::Instance => json!({ "pod": desired.instance_template, "secret": desired.secret_name }),
        Component::Storage => json!({ "pod": desired.storage_template }),
    };
    overrides["betweenNodes"] = json!(desired.between_nodes.filter(|mode| *mode != NodeTlsMode::Disabled));
    if component_overrides(desired, component).pod_security_context.is_some() {
        // Even an empty security context changes the pod, but the canonical form omits empty objects.
        overrides["hasPodSecurityContext"] = json!(true);
    }
    let mut text = image.to_owned();
    write_canonical(&overrides, &mut text);
    format!("{:016x}", xxh3_64(text.as_bytes()))
}

/// Appends a canonical form of `value`, with sorted keys and without empty fields.
fn write_canonical(value: &Value, text: &mut String) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            let mut names: Vec<&String> = fields.keys().collect();
            names.sort_unstable();
            for name in names {
                let before = text.len();
                text.push_str(&format!("{{{name:?}:"));
                let value_start = text.len();
                write_canonical(&fields[name], text);
                if text.len() == value_start {
                    text.truncate(before);
                } else {
                    text.push('}');
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                text.push('[');
                write_canonical(item, text);
                text.push(']');
            }
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => text.push_str(&value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::build::tests::shop;

    fn base_templates(images: &[&str]) -> BaseTemplates {
        let old = json!({ "spec": { "containers": [{ "image": "a:1" }] } });
        let begin = BaseTemplates::default().with_image("a:1", "a:1", || old);
        images
            .iter()
            .fold(begin, |base_templates, image| base_templates.with_image(image, "own:2", || json!("new")))
    }

    #[test]
    fn image_keeps_base_template_across_operator_builds() {
        assert_eq!(base_templates(&["a:1"]), base_templates(&[]));
        assert_ne!(base_templates(&["a:1"]).current_template(), json!("new"));
    }

    #[test]
    fn operator_image_gets_new_template_and_others_inherit_previous() {
        assert_eq!(base_templates(&["own:2"]).current_template(), json!("new"));
        assert_eq!(base_templates(&["other:2"]).current_template(), base_templates(&[]).current_template());
        assert_eq!(base_templates(&["own:2", "other:2"]).current_template(), json!("new"));
    }

    #[test]
    fn downgrade_restores_previous_base_template() {
        let back = base_templates(&["own:2", "own:2-fixed", "a:1"]);
        assert_eq!(
            (back.current_image(), back.current_template()),
            (Some("a:1"), base_templates(&[]).current_template())
        );
    }

    #[test]
    fn generation_starts_with_a_new_image_and_changes_only_with_the_settings() {
        let mut templates = base_templates(&[]);
        let mut update = |desired: &ValidatedCluster, current: &str, is_new_image| {
            let generation = templates.update_settings(desired, &current.parse().unwrap(), is_new_image);
            generation.map(ToString::to_string).unwrap_or_default()
        };
        let tiered = shop(|spec| _ = spec.promotion_tiers.insert("shop-2".to_owned(), 0));
        let mut changed = tiered.clone();
        changed.parameters.insert("wait_timeout".to_owned(), "5".to_owned());
        assert_eq!(update(&changed, "a:1", false), "");
        assert_eq!(update(&shop(|_| {}), "a:2", true), "a:2");
        assert_eq!(update(&shop(|spec| spec.instances = 5), "a:3", false), "a:2");
        assert_eq!(update(&tiered, "a:4", false), "a:4");
        assert_eq!(update(&changed, "a:5", false), "a:5");
        assert_eq!(update(&changed, "b:1", false), "b:1");
    }

    #[test]
    fn only_recent_base_templates_are_kept() {
        assert_eq!(base_templates(&["own:2", "b", "c", "d"]).images.len(), BASE_TEMPLATES_MAX);
    }

    #[test]
    fn revision_is_stable_across_builds() {
        let plain = shop(|_| {});
        let both =
            [Component::Instance, Component::Storage].map(|component| pod_revision(&plain, component, "a:1"));
        assert_eq!(both, ["9795011ab2d087b3", "5dc317ce993bf219"]);
        let more = shop(|spec| _ = spec.storage_template.labels.insert("a".to_owned(), "b".to_owned()));
        assert_ne!(
            pod_revision(&more, Component::Storage, "a:1"),
            pod_revision(&plain, Component::Storage, "a:1")
        );
        assert_eq!(
            pod_revision(&more, Component::Instance, "a:1"),
            pod_revision(&plain, Component::Instance, "a:1")
        );
    }

    #[test]
    fn empty_values_do_not_affect_revision() {
        let is_canonically_equal = |one: &Value, other: &Value| {
            let (mut first, mut second) = (String::new(), String::new());
            write_canonical(one, &mut first);
            write_canonical(other, &mut second);
            first == second
        };
        assert!(is_canonically_equal(
            &json!({ "a": 1, "b": {}, "c": null, "d": { "e": [] } }),
            &json!({ "a": 1 })
        ));
        assert!(!is_canonically_equal(&json!({ "a": 1 }), &json!({ "a": "1" })));
        assert!(!is_canonically_equal(&json!({ "a": { "b": 1 } }), &json!({ "a": 1, "b": 1 })));
    }
}

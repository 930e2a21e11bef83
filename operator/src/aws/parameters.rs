//! Translates RDS parameter groups into patches of the resource.
//!
//! Values in `spec.parameters` reach running instances immediately. Values that must wait for a reboot are
//! kept in an annotation until an instance is rebooted through the RDS API, and are then applied to all
//! instances.

use std::collections::BTreeMap;

use crds::cluster::{AuroraCluster, IntOrString};
use kube::ResourceExt;
use node_aws::platform::ClusterParameters;
use serde_json::{Map, Value, json};

/// Annotation with the parameters that are pending a reboot, as JSON. A null value removes a parameter.
const ANNOTATION_AT_RESTART: &str = "borealis.dev/aws-at-restart";

/// Returns a merge patch that sets exactly the desired parameters, and the names of those that are pending a
/// reboot. Nothing is deferred if the cluster is not running.
pub(super) fn parameters_patch(
    current: &AuroraCluster,
    desired: &ClusterParameters,
    is_running: bool,
) -> (Value, Vec<String>) {
    let current_values: BTreeMap<&str, String> =
        current.spec.parameters.iter().map(|(name, value)| (name.as_str(), value.to_string())).collect();
    let waits = |name: &str, value: &str| {
        is_running
            && desired.pending_reboot.contains(name)
            && current_values.get(name).is_none_or(|current| current != value)
    };
    let removed = current_values.keys().filter(|name| !desired.values.contains_key(**name));
    let mut immediate: Map<String, Value> = removed.map(|name| ((*name).to_owned(), Value::Null)).collect();
    let mut deferred = Map::new();
    for (name, value) in &desired.values {
        let to = if waits(name, value) { &mut deferred } else { &mut immediate };
        to.insert(name.clone(), value.as_str().into());
    }
    let waiting = deferred.keys().cloned().collect();
    let annotation =
        if deferred.is_empty() { Value::Null } else { Value::Object(deferred).to_string().into() };
    let patch = json!({
        "metadata": { "annotations": { ANNOTATION_AT_RESTART: annotation } },
        "spec": { "parameters": immediate },
    });
    (patch, waiting)
}

/// Returns a merge patch that applies the parameters pending a reboot, if there are any.
pub(super) fn pending_restart_patch(current: &AuroraCluster) -> Option<Value> {
    let waiting = current.annotations().get(ANNOTATION_AT_RESTART)?;
    // A malformed annotation is discarded.
    let waiting: Value = serde_json::from_str(waiting).unwrap_or_else(|_| json!({}));
    Some(json!({
        "metadata": { "annotations": { ANNOTATION_AT_RESTART: null } },
        "spec": { "parameters": waiting },
    }))
}

/// Returns a merge patch that restores the previous parameters after an instance has rejected the new ones.
pub(super) fn rollback_patch(before: &AuroraCluster, current: &AuroraCluster) -> Value {
    let removed = current.spec.parameters.keys().map(|name| (name.clone(), Value::Null));
    let existing = before.spec.parameters.iter().map(|(name, value)| (name.clone(), json!(value)));
    let parameters: Map<String, Value> = removed.chain(existing).collect();
    json!({
        "metadata": { "annotations": { ANNOTATION_AT_RESTART: before.annotations().get(ANNOTATION_AT_RESTART) } },
        "spec": { "parameters": parameters },
    })
}

/// Converts parameter values to the type used in the spec.
pub(super) fn to_spec_parameters(values: &BTreeMap<String, String>) -> BTreeMap<String, IntOrString> {
    values.iter().map(|(name, value)| (name.clone(), IntOrString::Text(value.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn desired(values: &[(&str, &str)], at_restart: &[&str]) -> ClusterParameters {
        ClusterParameters {
            values: values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            pending_reboot: at_restart.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    #[test]
    fn only_changed_pending_reboot_parameters_are_deferred() {
        let mut resource = AuroraCluster::new("shop", Default::default());
        resource.spec.parameters =
            [("a".to_owned(), IntOrString::Int(1)), ("b".to_owned(), IntOrString::Int(1))].into();
        let (current, waiting) =
            parameters_patch(&resource, &desired(&[("a", "1"), ("c", "2"), ("d", "3")], &["a", "c"]), true);
        assert_eq!(current["spec"]["parameters"], json!({ "a": "1", "b": null, "d": "3" }));
        assert_eq!(waiting, ["c"]);
        assert_eq!(pending_restart_patch(&resource), None);
        let annotation =
            current["metadata"]["annotations"][ANNOTATION_AT_RESTART].as_str().expect("a text").to_owned();
        resource.metadata.annotations = Some([(ANNOTATION_AT_RESTART.to_owned(), annotation)].into());
        let then = pending_restart_patch(&resource).expect("something waits");
        assert_eq!(then["spec"]["parameters"], json!({ "c": "2" }));
        let (current, waiting) = parameters_patch(&resource, &desired(&[("c", "2")], &["c"]), false);
        assert!(waiting.is_empty() && current["metadata"]["annotations"][ANNOTATION_AT_RESTART].is_null());
    }
}

//! Keeps the operator from owning the spec fields for which it only fills in a default. Server-side apply, which Helm 4
//! uses, refuses to change a field that another field manager owns.
//!
//! A patch always makes its sender the owner, so the next reconciliation removes that ownership from `managedFields`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde_json::Value;

use super::observe::ObservedCluster;
use super::plan::ReconcileStep;

/// The field manager that the API server records for a client without a name. Every release fills in defaults as such
/// a client.
const UNNAMED_MANAGER: &str = "unknown";
/// The fields with defaults from the operator, and `realism`, which its console changes for a short time.
const RELEASED_FIELDS: [&str; 4] = ["f:image", "f:tls", "f:bootstrap", "f:realism"];

fn is_unnamed(entry: &ManagedFieldsEntry) -> bool {
    entry.manager.as_deref() == Some(UNNAMED_MANAGER) && entry.operation.as_deref() == Some("Update")
}

/// Returns whether `spec.image` is more than a default: a user, a tool or an automatic upgrade has set it.
pub(super) fn is_image_owned(observed: &ObservedCluster) -> bool {
    let named = observed.managed_fields.iter().filter(|entry| !is_unnamed(entry));
    named
        .filter_map(|entry| entry.fields_v1.as_ref())
        .any(|fields| fields.0["f:spec"].get("f:image").is_some())
}

/// Plans to give up the ownership of the fields, if the operator has any. Their values stay.
pub(super) fn step(observed: &ObservedCluster) -> Option<ReconcileStep> {
    let mut entries = observed.managed_fields.clone();
    let own = entries.iter_mut().filter(|entry| is_unnamed(entry));
    for fields in own.filter_map(|entry| entry.fields_v1.as_mut()?.0.as_object_mut()) {
        let Some(spec) = fields.get_mut("f:spec").and_then(Value::as_object_mut) else { continue };
        spec.retain(|name, _| !RELEASED_FIELDS.contains(&name.as_str()));
        // An empty object would claim the spec itself.
        if spec.is_empty() {
            fields.remove("f:spec");
        }
    }
    // The API server drops an entry that has no fields left.
    (entries != observed.managed_fields).then_some(ReconcileStep::SetManagedFields(entries))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;
    use crate::controller::plan::tests::observed_cluster;

    pub(in crate::controller) fn entry(manager: &str, fields: &Value) -> ManagedFieldsEntry {
        serde_json::from_value(json!({ "manager": manager, "operation": "Update", "fieldsV1": fields }))
            .unwrap()
    }

    #[test]
    fn only_the_defaults_of_the_operator_are_released() {
        let defaults = json!({ "f:spec": { "f:image": {}, "f:tls": { ".": {}, "f:betweenNodes": {} } } });
        let others = json!({ "f:metadata": { "f:annotations": {} }, "f:spec": { "f:hibernated": {} } });
        let mut mixed = others.clone();
        mixed["f:spec"]["f:image"] = json!({});
        for (before, after) in [(&defaults, json!({})), (&mixed, others)] {
            let mut observed = observed_cluster("Wrr");
            observed.managed_fields = vec![entry("kubectl-patch", &defaults), entry("unknown", before)];
            let expected = vec![entry("kubectl-patch", &defaults), entry("unknown", &after)];
            assert_eq!(step(&observed), Some(ReconcileStep::SetManagedFields(expected.clone())));
            observed.managed_fields = expected;
            assert_eq!(step(&observed), None);
        }
    }
}

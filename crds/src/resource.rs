//! Generates the CRDs from the schema of the Rust types and the rules in [`crate::rules`].

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Value, json};

pub use crate::cluster::AuroraCluster;
use crate::rules::{BOUNDS, LIST_ITEM, MAP_VALUE, RULES, Rule};

/// Returns the CRD of `AuroraCluster`.
///
/// # Panics
///
/// Panics if a rule or bound refers to a property that does not exist. A test catches this.
pub fn definition() -> CustomResourceDefinition {
    let mut crd = serde_json::to_value(AuroraCluster::crd()).expect("the CRD serializes to JSON");
    let schema = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    add_validation(schema, BOUNDS, RULES);
    for template in ["instanceTemplate", "storageTemplate"] {
        crate::pod_settings::validation::add_to_schema(property_schema(schema, &["spec", template]));
    }
    let status = property_schema(schema, &["status"]);
    // Helm 4, Flux and other users of the kstatus library take a resource without this field for ready.
    status["default"] = json!({ "observedGeneration": 0 });
    for (list, key) in [("conditions", "type"), ("instances", "name")] {
        declare_list_as_map(status, list, key);
    }
    serde_json::from_value(crd).expect("the modified JSON is a valid CRD")
}

/// Returns the CRDs of all kinds, starting with `AuroraCluster`.
pub fn definitions() -> Vec<CustomResourceDefinition> {
    std::iter::once(definition())
        .chain(crate::operations::definitions())
        .chain([crate::blue_green::definition()])
        .collect()
}

/// Adds size limits and CEL rules to a derived schema.
pub(crate) fn add_validation(schema: &mut Value, bounds: &[(&[&str], &str, u64)], rules: &[Rule]) {
    drop_null_defaults(schema);
    for (path, keyword, limit) in bounds {
        property_schema(schema, path)[*keyword] = json!(limit);
    }
    for rule in rules {
        let at = property_schema(schema, rule.at);
        let rules = at.as_object_mut().expect("a schema is an object");
        let rules = rules.entry("x-kubernetes-validations").or_insert_with(|| json!([]));
        let rules = rules.as_array_mut().expect("x-kubernetes-validations is an array");
        rules.push(json!({"rule": rule.expression, "message": rule.message}));
    }
}

/// Declares a list as a map, so that server-side apply merges it by key and duplicates are rejected.
pub(crate) fn declare_list_as_map(parent: &mut Value, list: &str, key: &str) {
    let list = &mut parent["properties"][list];
    list["x-kubernetes-list-type"] = json!("map");
    list["x-kubernetes-list-map-keys"] = json!([key]);
    list["items"]["required"] = json!([key]);
    if let Some(key) = list["items"]["properties"][key].as_object_mut() {
        key.remove("default");
    }
}

pub(crate) fn property_schema<'a>(schema: &'a mut Value, path: &[&str]) -> &'a mut Value {
    path.iter().fold(schema, |schema, name| {
        let next = match *name {
            MAP_VALUE => schema.get_mut("additionalProperties"),
            LIST_ITEM => schema.get_mut("items"),
            name => schema.get_mut("properties").and_then(|properties| properties.get_mut(name)),
        };
        next.unwrap_or_else(|| panic!("the schema has no property {name} of {path:?}"))
    })
}

/// Removes `default: null`, which has no effect and which some API servers reject.
fn drop_null_defaults(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if fields.get("default") == Some(&Value::Null) {
                fields.remove("default");
            }
            fields.values_mut().for_each(drop_null_defaults);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_null_defaults),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

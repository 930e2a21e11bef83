//! Parses a manifest file: YAML or JSON with one `AuroraCluster`.
//!
//! On Kubernetes the API server rejects unknown fields using the CRD schema. Elsewhere [`parse`] rejects them
//! using a table of fields, which a test compares with the schema.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_yaml_ng::Value;

use crate::cluster::{AuroraClusterSpec, KIND};
use crate::pod_settings::{ContainerSecurityContext, EnvVar, PodSecurityContext, VolumeMount};
use crate::scheduling::{Affinity, HasShape, LocalReference, TopologySpreadConstraint};
use crate::validate::SpecError;

/// An `AuroraCluster` manifest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuroraClusterManifest {
    /// Must be `borealis.dev/v1alpha1`.
    pub api_version: String,
    /// Must be `AuroraCluster`.
    pub kind: String,
    /// The object's metadata, including the cluster's name.
    pub metadata: ManifestMetadata,
    /// The desired state of the cluster.
    #[serde(default)]
    pub spec: AuroraClusterSpec,
}

/// The metadata fields that Borealis reads from a manifest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ManifestMetadata {
    /// The cluster's name.
    pub name: String,
    /// The namespace, which is ignored outside Kubernetes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The labels, which are ignored outside Kubernetes.
    pub labels: BTreeMap<String, String>,
    /// The annotations, which are ignored outside Kubernetes.
    pub annotations: BTreeMap<String, String>,
}

/// The structure of a manifest field, used to detect unknown fields.
#[derive(Clone, Copy, Debug)]
pub enum FieldShape {
    /// A value whose contents are not checked for unknown fields.
    Any,
    /// An object with exactly these allowed fields.
    Object(&'static [(&'static str, FieldShape)]),
    /// A map with arbitrary keys and values of this shape.
    Map(&'static FieldShape),
    /// A list of values of this shape.
    List(&'static FieldShape),
}

const POD_TEMPLATE_SHAPE: FieldShape = FieldShape::Object(&[
    ("resources", FieldShape::Object(&[("requests", FieldShape::Any), ("limits", FieldShape::Any)])),
    ("nodeSelector", FieldShape::Any),
    ("tolerations", FieldShape::List(&TOLERATION_SHAPE)),
    ("affinity", Affinity::SHAPE),
    ("topologySpreadConstraints", Vec::<TopologySpreadConstraint>::SHAPE),
    ("priorityClassName", FieldShape::Any),
    ("imagePullSecrets", Vec::<LocalReference>::SHAPE),
    ("serviceAccountName", FieldShape::Any),
    ("labels", FieldShape::Any),
    ("annotations", FieldShape::Any),
    ("podSecurityContext", PodSecurityContext::SHAPE),
    ("securityContext", ContainerSecurityContext::SHAPE),
    ("env", Vec::<EnvVar>::SHAPE),
    ("volumes", FieldShape::Any),
    ("volumeMounts", Vec::<VolumeMount>::SHAPE),
    ("sidecars", FieldShape::Any),
]);
const TOLERATION_SHAPE: FieldShape = FieldShape::Object(&[
    ("key", FieldShape::Any),
    ("operator", FieldShape::Any),
    ("value", FieldShape::Any),
    ("effect", FieldShape::Any),
    ("tolerationSeconds", FieldShape::Any),
]);

/// The fields that a manifest may set in `spec`.
pub const SPEC: FieldShape = FieldShape::Object(&[
    ("mode", FieldShape::Any),
    ("engineVersion", FieldShape::Any),
    ("image", FieldShape::Any),
    ("maintenance", FieldShape::Object(&[("window", FieldShape::Any), ("autoUpgrade", FieldShape::Any)])),
    ("hibernated", FieldShape::Any),
    ("autoPause", crate::auto_pause::SHAPE),
    ("deletionProtection", FieldShape::Any),
    ("deleteVolumes", FieldShape::Any),
    ("backtrackWindow", FieldShape::Any),
    ("bootstrap", crate::bootstrap::SHAPE),
    ("replication", crate::replication::SHAPE),
    ("backup", crate::backup::SHAPE),
    ("instances", FieldShape::Any),
    ("promotionTiers", FieldShape::Any),
    (
        "storage",
        FieldShape::Object(&[
            ("nodes", FieldShape::Any),
            ("size", FieldShape::Any),
            ("storageClassName", FieldShape::Any),
            ("archiveSize", FieldShape::Any),
        ]),
    ),
    ("database", FieldShape::Any),
    ("databases", crate::setup::DATABASES_SHAPE),
    ("users", crate::setup::USERS_SHAPE),
    ("credentials", FieldShape::Object(&[("secretName", FieldShape::Any)])),
    ("parameters", FieldShape::Any),
    ("realism", crate::realism::SHAPE),
    ("tls", FieldShape::Object(&[("mode", FieldShape::Any), ("betweenNodes", FieldShape::Any)])),
    (
        "service",
        FieldShape::Object(&[
            ("type", FieldShape::Any),
            ("annotations", FieldShape::Any),
            ("nodePorts", FieldShape::Any),
        ]),
    ),
    ("endpoints", crate::endpoints::SHAPE),
    ("instanceTemplate", POD_TEMPLATE_SHAPE),
    ("storageTemplate", POD_TEMPLATE_SHAPE),
]);

/// The top-level fields of a manifest. Metadata is not checked, because Kubernetes defines more fields than
/// this crate knows. `status` is ignored, so that the output of `kubectl get -o yaml` is accepted.
const MANIFEST_SHAPE: FieldShape = FieldShape::Object(&[
    ("apiVersion", FieldShape::Any),
    ("kind", FieldShape::Any),
    ("metadata", FieldShape::Any),
    ("spec", SPEC),
    ("status", FieldShape::Any),
]);

/// Parses a manifest. Use [`crate::validate::validate`] to check its values.
///
/// # Errors
///
/// Fails on invalid YAML, on zero or several objects, on unknown fields and on values of the wrong type. The
/// errors include the field and the line where they are known.
pub fn parse(text: &str) -> Result<AuroraClusterManifest, Vec<SpecError>> {
    let parsed = parse_objects(text).and_then(|objects| parse_cluster(text, &objects));
    parsed.map_err(|errors| explain_no_break_space(text, errors))
}

/// Parses a file that may contain other Kubernetes objects, such as a Secret, beside one `AuroraCluster`.
/// Returns the cluster's manifest and the kinds of the other objects.
///
/// # Errors
///
/// Fails as [`parse`] does, except on those other objects.
pub fn parse_among_other_objects(text: &str) -> Result<(AuroraClusterManifest, Vec<String>), Vec<SpecError>> {
    let mut objects = parse_objects(text).map_err(|errors| explain_no_break_space(text, errors))?;
    let other_kind =
        |value: &Value| value.get("kind")?.as_str().filter(|kind| *kind != KIND).map(str::to_owned);
    let other_kinds: Vec<String> = objects.iter().filter_map(|(_, value)| other_kind(value)).collect();
    // Filter by kind only if there are several objects. A single object of the wrong kind is kept, so that
    // the error message can name its kind.
    if objects.len() > 1 {
        objects.retain(|(_, value)| other_kind(value).is_none());
    }
    let manifest = parse_cluster(text, &objects).map_err(|errors| explain_no_break_space(text, errors))?;
    Ok((manifest, other_kinds))
}

/// Returns the YAML documents that are not empty, each with its index.
fn parse_objects(text: &str) -> Result<Vec<(usize, Value)>, Vec<SpecError>> {
    let mut objects = Vec::new();
    for (index, document) in serde_yaml_ng::Deserializer::from_str(text).enumerate() {
        let value = Value::deserialize(document).map_err(|error| vec![syntax_error(text, &error)])?;
        if !value.is_null() {
            objects.push((index, value));
        }
    }
    Ok(objects)
}

fn syntax_error(text: &str, error: &serde_yaml_ng::Error) -> SpecError {
    let line = error.location().and_then(|at| text.lines().nth(at.line().saturating_sub(1)));
    let has_tab = line.is_some_and(|line| line.trim_start_matches([' ', '-']).starts_with('\t'));
    let advice = if has_tab { ". The line is indented with a tab: use spaces" } else { "" };
    SpecError::new("manifest", format!("invalid YAML: {error}{advice}"))
}

/// Adds the likely cause of the errors if a no-break space, as in text from a web page, stands where YAML needs a space.
fn explain_no_break_space(text: &str, mut errors: Vec<SpecError>) -> Vec<SpecError> {
    let is_misplaced = |line: &str| {
        let before = line.split_once('\u{a0}').map(|(before, _)| before.trim());
        before.is_some_and(|it| {
            it.is_empty() || it.ends_with([':', '-', ',']) && !it.contains(['#', '"', '\''])
        })
    };
    if let Some(index) = text.lines().position(is_misplaced) {
        let message = format!("line {} has a no-break space (U+00A0): replace it with a space", index + 1);
        errors.push(SpecError::new("manifest", message));
    }
    errors
}

fn parse_cluster(text: &str, objects: &[(usize, Value)]) -> Result<AuroraClusterManifest, Vec<SpecError>> {
    let [(index, value)] = objects else {
        let message = format!("must contain exactly one object of kind {KIND}; found {}", objects.len());
        return Err(vec![SpecError::new("manifest", message)]);
    };
    if let Some(kind) = value.get("kind").and_then(Value::as_str).filter(|kind| *kind != KIND) {
        return Err(vec![SpecError::new("kind", format!("kind must be {KIND}, not {kind}"))]);
    }
    let mut unknown = Vec::new();
    find_unknown_fields(value, MANIFEST_SHAPE, "", &mut unknown);
    if !unknown.is_empty() {
        return Err(unknown);
    }
    let document = serde_yaml_ng::Deserializer::from_str(text).nth(*index);
    let document = document.expect("the document was parsed above");
    AuroraClusterManifest::deserialize(document)
        .map_err(|error| vec![SpecError::new("manifest", error.to_string())])
}

fn find_unknown_fields(value: &Value, shape: FieldShape, path: &str, unknown: &mut Vec<SpecError>) {
    match (shape, value) {
        (FieldShape::Object(fields), Value::Mapping(mapping)) => {
            for (key, inner) in mapping {
                let key = key.as_str().unwrap_or("(non-string key)");
                let path = if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
                match fields.iter().find(|(name, _)| *name == key) {
                    Some((_, shape)) => find_unknown_fields(inner, *shape, &path, unknown),
                    None => unknown.push(SpecError::new(path, unknown_field_message(key, fields))),
                }
            }
        }
        (FieldShape::Map(inner), Value::Mapping(mapping)) => {
            for (key, value) in mapping {
                let key = key.as_str().unwrap_or("(non-string key)");
                find_unknown_fields(value, *inner, &format!("{path}.{key}"), unknown);
            }
        }
        (FieldShape::List(inner), Value::Sequence(items)) => {
            for (index, item) in items.iter().enumerate() {
                find_unknown_fields(item, *inner, &format!("{path}[{index}]"), unknown);
            }
        }
        // Values of the wrong type are reported later, by deserialization.
        (FieldShape::Any | FieldShape::Object(_) | FieldShape::Map(_) | FieldShape::List(_), _) => {}
    }
}

/// Suggests the allowed field that is most like `key`, or lists all allowed fields if none is similar.
fn unknown_field_message(key: &str, fields: &[(&str, FieldShape)]) -> String {
    let names: Vec<&str> = fields.iter().map(|(name, _)| *name).collect();
    let closest = names.iter().map(|name| (edit_distance(key, name), name)).min();
    match closest.filter(|(distance, _)| *distance <= (key.len() / 2).min(2)) {
        Some((_, name)) => format!("unknown field; did you mean {name}?"),
        None => format!("unknown field; allowed fields: {}", names.join(", ")),
    }
}

/// Returns the Levenshtein distance between two strings, ignoring ASCII case.
fn edit_distance(left: &str, right: &str) -> usize {
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for (i, left_byte) in left.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, right_byte) in right.bytes().enumerate() {
            let substitution = diagonal + usize::from(!left_byte.eq_ignore_ascii_case(&right_byte));
            diagonal = row[j + 1];
            row[j + 1] = substitution.min(diagonal + 1).min(row[j] + 1);
        }
    }
    row[right.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata: {name: shop}\n";

    fn parse_errors(text: &str) -> String {
        parse(text).expect_err("it is wrong").iter().map(SpecError::to_string).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn unknown_field_error_lists_allowed_fields() {
        let errors = parse_errors(&format!("{HEAD}spec: {{replicas: 3, storage: {{disks: 6}}}}"));
        assert!(errors.contains("spec.replicas: unknown field; allowed fields: mode, engine"), "{errors}");
        assert!(
            errors.contains("spec.storage.disks: unknown field; allowed fields: nodes, size"),
            "{errors}"
        );
    }

    #[test]
    fn invisible_characters_are_named() {
        for spec in ["\tinstances: 2", "  storage:\n  \tnodes: 3", "  mode: MultiMaster\n\tinstances: 2"] {
            let errors = parse_errors(&format!("{HEAD}spec:\n{spec}\n"));
            assert!(errors.contains("indented with a tab"), "{errors}");
        }
        for spec in
            ["\u{a0}\u{a0}instances: 2", "  instances:\u{a0}2", "  instances: \u{a0}2\n  mode: MultiMaster"]
        {
            let text = format!("{HEAD}spec:\n{spec}\n");
            assert!(parse_errors(&text).contains("line 5 has a no-break space"), "{}", parse_errors(&text));
            assert_eq!(parse_among_other_objects(&text).err(), parse(&text).err());
        }
        let errors = parse_errors(&format!("{HEAD}# Note:\u{a0}a\tb\nspec: {{instances: many}}"));
        assert!(!errors.contains("no-break") && !errors.contains("tab"), "{errors}");
    }

    #[test]
    fn misspelled_field_gets_a_suggestion() {
        for (wrong, right) in
            [("instance", "instances"), ("backtrack_window", "backtrackWindow"), ("mdoe", "mode")]
        {
            let errors = parse_errors(&format!("{HEAD}spec: {{{wrong}: 3}}"));
            assert_eq!(errors, format!("spec.{wrong}: unknown field; did you mean {right}?"));
        }
    }

    #[test]
    fn unknown_fields_are_found_inside_lists() {
        let errors =
            parse_errors(&format!("{HEAD}spec: {{instanceTemplate: {{tolerations: [{{keys: a}}]}}}}"));
        assert!(errors.contains("spec.instanceTemplate.tolerations[0].keys: unknown field"), "{errors}");
    }

    #[test]
    fn map_keys_are_not_checked_as_fields() {
        let text =
            format!("{HEAD}spec: {{parameters: {{whatever: 1}}, storageTemplate: {{labels: {{a: b}}}}}}");
        assert!(parse(&text).is_ok());
    }

    #[test]
    fn type_error_names_field_and_line() {
        let errors = parse_errors(&format!("{HEAD}spec: {{instances: many}}"));
        assert!(errors.contains("spec.instances") && errors.contains("line 4"), "{errors}");
    }

    #[test]
    fn cluster_is_found_among_other_objects() {
        let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n";
        let parsed = parse_among_other_objects(&format!("{secret}---\n{HEAD}"));
        assert_eq!(parsed, Ok((parse(HEAD).expect("valid"), vec!["Secret".to_owned()])));
        assert!(parse_among_other_objects(&format!("{secret}---\n{HEAD}---\n{HEAD}")).is_err());
        assert!(parse_among_other_objects(secret).is_err());
    }

    #[test]
    fn other_kinds_and_multiple_objects_are_rejected() {
        assert!(parse_errors("apiVersion: v1\nkind: Secret\nmetadata: {name: a}").contains("not Secret"));
        assert!(parse_errors(&format!("{HEAD}---\n{HEAD}")).contains("found 2"));
        assert!(parse_errors("# nothing\n").contains("found 0"));
        assert!(parse_errors(": : :\n\t-").contains("invalid YAML"));
    }

    #[test]
    fn empty_yaml_documents_are_ignored() {
        assert_eq!(parse(&format!("---\n{HEAD}---\n")).expect("one object").metadata.name, "shop");
    }
}

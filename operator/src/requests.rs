//! One-shot requests: the annotations that ask for a failover, a backtrack, a snapshot or its deletion.
//!
//! An annotation that a command has set (`kubectl annotate`, the plugin, the console, the RDS API) is removed
//! once it is handled, so the same command works again. An annotation that comes from a manifest would come
//! back with the next apply. Such an annotation therefore stays on the resource, and its value is recorded in
//! `status.handledAnnotations` and ignored from then on.

use std::collections::BTreeMap;

use crds::cluster::AuroraCluster;
use crds::names::{
    ANNOTATION_BACKTRACK_TO, ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_FAILOVER_TO, ANNOTATION_SNAPSHOT,
};
use crds::status::AuroraClusterStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::ResourceExt;
use serde_json::Value;

const ONE_SHOT_ANNOTATIONS: [&str; 4] =
    [ANNOTATION_BACKTRACK_TO, ANNOTATION_FAILOVER_TO, ANNOTATION_SNAPSHOT, ANNOTATION_DELETE_SNAPSHOT];
/// Starts a suffix of an annotation value that distinguishes two requests with the same target, as in
/// `before-v2#2`.
const SUFFIX: char = '#';
/// Annotation values longer than this are truncated when they are recorded in the status. No valid request
/// target is this long.
const RECORDED_CHARS_MAX: usize = 128;

/// Client-side apply stores the whole manifest in this annotation.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// An annotation that only Helm sets. Its field manager is therefore Helm, even if another program embeds
/// Helm under a different manager name.
const HELM_RELEASE: &str = "meta.helm.sh/release-name";
/// Field managers that write whole manifests without server-side apply.
const MANIFEST_MANAGERS: [&str; 6] =
    ["kubectl-client-side-apply", "kubectl-create", "kubectl-replace", "helm", "argocd-controller", "kapp"];
/// Field managers of the `kubectl` commands that change individual fields rather than apply a manifest.
const COMMAND_MANAGERS: [&str; 3] = ["kubectl-annotate", "kubectl-patch", "kubectl-edit"];

/// The one-shot request annotations, such as a failover request, that a resource's manifest contains, with
/// their values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ManifestRequestAnnotations {
    /// The annotations that are currently on the resource.
    pub(crate) present: BTreeMap<&'static str, String>,
}

impl ManifestRequestAnnotations {
    pub(crate) fn from_cluster(cluster: &AuroraCluster) -> ManifestRequestAnnotations {
        let mut all = ManifestRequestAnnotations::default();
        for annotation in ONE_SHOT_ANNOTATIONS {
            if let Some(value) = cluster.annotations().get(annotation)
                && is_from_manifest(cluster, annotation, value)
            {
                all.present.insert(annotation, value_as_stored_in_status(value));
            }
        }
        all
    }
}

/// Returns the target of the annotation's request, unless there is none or it has been handled.
pub(crate) fn pending_request<'a>(cluster: &'a AuroraCluster, annotation: &str) -> Option<&'a str> {
    let value = cluster.annotations().get(annotation)?;
    let done =
        is_recorded_as_handled(cluster, annotation, value) && is_from_manifest(cluster, annotation, value);
    (!done).then(|| value.split_once(SUFFIX).map_or(value.as_str(), |(target, _)| target))
}

/// Returns the annotation value that a command must set to request `target`. If a manifest has already used
/// the plain value, the operator would ignore it, so a suffix such as `#2` is added.
pub(crate) fn unique_request_annotation_value(
    cluster: &AuroraCluster,
    annotation: &str,
    target: &str,
) -> String {
    let is_used = |value: &String| {
        is_recorded_as_handled(cluster, annotation, value)
            || last_applied_annotation(cluster, annotation).as_ref() == Some(value)
    };
    let suffixed = (2..1_000).map(|number| format!("{target}{SUFFIX}{number}"));
    let mut values = std::iter::once(target.to_owned()).chain(suffixed);
    values.find(|value| !is_used(value)).unwrap_or_else(|| target.to_owned())
}

/// Returns the values of a request annotation that came from manifests and have been handled, oldest first.
pub(crate) fn handled_values<'a>(status: &'a AuroraClusterStatus, annotation: &str) -> &'a [String] {
    status.handled_annotations.get(annotation).map_or(&[], Vec::as_slice)
}

fn value_as_stored_in_status(value: &str) -> String {
    value.chars().take(RECORDED_CHARS_MAX).collect()
}

fn is_recorded_as_handled(cluster: &AuroraCluster, annotation: &str, value: &str) -> bool {
    cluster
        .status
        .as_ref()
        .is_some_and(|status| handled_values(status, annotation).contains(&value_as_stored_in_status(value)))
}

fn last_applied_annotation(cluster: &AuroraCluster, annotation: &str) -> Option<String> {
    let manifest: Value = serde_json::from_str(cluster.annotations().get(LAST_APPLIED)?).ok()?;
    manifest["metadata"]["annotations"][annotation].as_str().map(str::to_owned)
}

fn manages_annotation(entry: &ManagedFieldsEntry, annotation: &str) -> bool {
    let field = format!("f:{annotation}");
    entry
        .fields_v1
        .as_ref()
        .is_some_and(|fields| fields.0["f:metadata"]["f:annotations"].get(field).is_some())
}

fn is_from_manifest(cluster: &AuroraCluster, annotation: &str, value: &str) -> bool {
    let owners: Vec<_> =
        cluster.managed_fields().iter().filter(|entry| manages_annotation(entry, annotation)).collect();
    let is_among = |entry: &ManagedFieldsEntry, names: &[&str]| {
        entry.manager.as_deref().is_some_and(|manager| names.contains(&manager))
    };
    let writes_manifests = |entry: &&ManagedFieldsEntry| {
        entry.operation.as_deref() == Some("Apply")
            || is_among(entry, &MANIFEST_MANAGERS)
            || (manages_annotation(entry, HELM_RELEASE) && !is_among(entry, &COMMAND_MANAGERS))
    };
    if owners.iter().any(writes_manifests) {
        return true;
    }
    if owners.iter().any(|entry| is_among(entry, &COMMAND_MANAGERS)) {
        return false;
    }
    // Clearing `managedFields` must not turn a handled request into a new one.
    last_applied_annotation(cluster, annotation).as_deref() == Some(value)
        || (owners.is_empty() && is_recorded_as_handled(cluster, annotation, value))
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    /// The ways in which a manifest is applied: field manager, operation, and another annotation that comes with it.
    pub(crate) const MANIFESTS: [(&str, &str, Option<&str>); 6] = [
        ("kubectl-client-side-apply", "Update", Some(LAST_APPLIED)),
        ("kubectl", "Apply", None),
        ("kubectl-replace", "Update", None),
        ("kustomize-controller", "Apply", None),
        ("helm-controller", "Update", Some(HELM_RELEASE)),
        ("OpenAPI-Generator", "Update", Some(LAST_APPLIED)),
    ];
    pub(crate) const ANNOTATE: (&str, &str, Option<&str>) = ("kubectl-annotate", "Update", None);

    /// Sets an annotation as the API server does: writing an unchanged value does not change its field manager.
    pub(crate) fn set_annotation(
        cluster: &mut AuroraCluster,
        (manager, operation, also): (&str, &str, Option<&str>),
        annotation: &str,
        value: &str,
    ) {
        let mut fields = json!({ format!("f:{annotation}"): {} });
        if let Some(also) = also {
            let manifest = json!({ "metadata": { "annotations": { annotation: value } } });
            cluster.annotations_mut().insert(also.to_owned(), manifest.to_string());
            fields[format!("f:{also}")] = json!({});
        }
        let old = cluster.annotations_mut().insert(annotation.to_owned(), value.to_owned());
        if old.as_deref() != Some(value) {
            let fields = json!({ "f:metadata": { "f:annotations": fields } });
            let entry = json!({ "manager": manager, "operation": operation, "fieldsV1": fields });
            *cluster.managed_fields_mut() = vec![serde_json::from_value(entry).expect("a valid entry")];
        }
    }

    fn cluster_after_backtracks(values: &[&str]) -> AuroraCluster {
        let mut cluster = AuroraCluster::new("shop", Default::default());
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        let handled_annotations = [(ANNOTATION_BACKTRACK_TO.to_owned(), values)].into();
        cluster.status = Some(AuroraClusterStatus { handled_annotations, ..Default::default() });
        cluster
    }

    #[test]
    fn a_recorded_value_is_ignored_unless_a_command_has_set_it() {
        let commands = [ANNOTATE, ("kubectl-patch", "Update", None), ("OpenAPI-Generator", "Update", None)];
        for (writers, expected) in [(&MANIFESTS[..], None), (&commands[..], Some("monday"))] {
            for writer in writers {
                let mut cluster = cluster_after_backtracks(&["monday"]);
                set_annotation(&mut cluster, *writer, ANNOTATION_BACKTRACK_TO, "monday");
                assert_eq!(pending_request(&cluster, ANNOTATION_BACKTRACK_TO), expected, "{writer:?}");
                cluster.managed_fields_mut().clear();
                assert_eq!(pending_request(&cluster, ANNOTATION_BACKTRACK_TO), None, "{writer:?}");
            }
        }
    }

    #[test]
    fn a_command_gets_a_suffix_only_for_a_value_that_a_manifest_has_used() {
        let mut cluster = cluster_after_backtracks(&["monday", "monday#2"]);
        assert_eq!(unique_request_annotation_value(&cluster, ANNOTATION_BACKTRACK_TO, "tuesday"), "tuesday");
        let value = unique_request_annotation_value(&cluster, ANNOTATION_BACKTRACK_TO, "monday");
        assert_eq!(value, "monday#3");
        set_annotation(&mut cluster, ANNOTATE, ANNOTATION_BACKTRACK_TO, &value);
        assert_eq!(pending_request(&cluster, ANNOTATION_BACKTRACK_TO), Some("monday"));
    }
}

//! Manages a cluster's PersistentVolumeClaims. By default they outlive the resource, so they carry the state that a
//! recreated resource needs, and annotations that protect them from tools that prune unowned objects.
//!
//! With `spec.deleteVolumes`, the resource owns them. A StatefulSet's retention policy would not do, because the
//! operator deletes StatefulSets to expand volumes or to remove the archive.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crds::cluster::KIND;
use crds::names::{APPLICATION, ClusterName, LABEL_INSTANCE, LABEL_NAME};
use crds::status::RequestedBacktrack;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::build::volume_snapshots::NO_PRUNING;
use super::observe::{ObserveError, ObservedCluster};
use super::plan::{ReconcileStep, backtrack};
use crate::child_cache::{ChildKind, ChildRef, ClusterRef};
use crate::context::Context;

/// Annotation of a PVC that records, as JSON, a backtrack that has not been applied to all of the cluster's
/// disks yet.
const ANNOTATION_BACKTRACK: &str = "borealis.dev/incomplete-backtrack";
/// Interval at which PVCs that need no change are listed again.
const LIST_INTERVAL: Duration = Duration::from_secs(60);

/// A PersistentVolumeClaim that one of the cluster's pods mounts, or would mount because of its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedVolumeClaim {
    pub(crate) name: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
    /// UID of the `AuroraCluster` of this name with which Kubernetes deletes the PVC.
    pub(crate) owner: Option<String>,
}

impl ObservedVolumeClaim {
    /// Returns whether the cluster may use the PVC: it was left by a cluster with the same name, or
    /// pre-created by the user. A PVC with other ownership labels belongs to another application.
    pub(crate) fn is_usable_by(&self, cluster: &ClusterName) -> bool {
        let label = |key: &str| self.labels.get(key).map(String::as_str);
        self.labels.is_empty()
            || (label(LABEL_INSTANCE) == Some(cluster.as_str())
                && label(LABEL_NAME).is_none_or(|name| name == APPLICATION))
    }

    /// Returns whether a pod of the named StatefulSet would mount the PVC.
    pub(crate) fn belongs_to_stateful_set(&self, set: &str) -> bool {
        self.name.rsplit_once('-').and_then(|(rest, _)| rest.strip_prefix("data-")) == Some(set)
    }

    pub(crate) fn incomplete_backtrack(&self) -> Option<RequestedBacktrack> {
        serde_json::from_str(self.annotations.get(ANNOTATION_BACKTRACK)?).ok()
    }
}

/// Lists the PVCs before a StatefulSet is created, during a backtrack, after a change of the spec, and otherwise once a minute.
///
/// # Errors
///
/// Fails if the API server cannot list the PVCs.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    observed: &mut ObservedCluster,
) -> Result<(), ObserveError> {
    let has_archive = desired.effective_backtrack_window().is_some();
    let has_set = |name| observed.children.contains_key(&ChildRef { kind: ChildKind::StatefulSet, name });
    let is_steady = has_set(desired.name.storage())
        && (!has_archive || has_set(desired.name.archive_stateful_set()))
        && backtrack::required_backtrack(observed).is_none();
    let is_recent = observed.cache.claims_listed_at.is_some_and(|listed| listed.elapsed() < LIST_INTERVAL);
    if is_steady && is_recent && observed.status.observed_generation == observed.generation {
        return Ok(());
    }
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let listed = match claims.list_metadata(&ListParams::default()).await {
        Ok(listed) => listed.items,
        // A role that the user manages may not allow listing PVCs.
        Err(kube::Error::Api(status)) if status.code == 403 => {
            observed.cache.claims_listed_at = Some(Instant::now());
            return Ok(());
        }
        Err(error) => return Err(ObserveError::Volumes(Box::new(error))),
    };
    let storage = (0..desired.storage_nodes).map(|id| format!("data-{}", desired.name.storage_node(id)));
    let names: Vec<String> = storage.chain([desired.name.archive_claim()]).collect();
    let used =
        listed.iter().filter(|claim| names.contains(&claim.name_any())).map(|claim| ObservedVolumeClaim {
            name: claim.name_any(),
            labels: claim.labels().clone(),
            annotations: claim.annotations().clone(),
            owner: claim
                .owner_references()
                .iter()
                .find(|owner| owner.kind == KIND && owner.name == at.name)
                .map(|owner| owner.uid.clone()),
        });
    let used: Vec<ObservedVolumeClaim> = used.collect();
    let all_exist = used.len() >= usize::from(desired.storage_nodes) + usize::from(has_archive);
    observed.claims = Some(used);
    observed.cache.claims_listed_at =
        (is_steady && all_exist && steps(desired, observed).is_empty()).then(Instant::now);
    Ok(())
}

/// Returns whether a new cluster must wait until Kubernetes has deleted the PVCs of its predecessor. It would otherwise
/// start with some of the old disks.
pub(crate) fn awaits_deletion(observed: &ObservedCluster) -> bool {
    let mut owners = observed.claims.iter().flatten().filter_map(|claim| claim.owner.as_ref());
    observed.workloads.is_new_cluster() && owners.any(|owner| *owner != observed.owner.uid)
}

/// Plans the changes of the PVCs' owner references that `spec.deleteVolumes` requires.
pub(crate) fn owner_steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let outdated = observed.claims.iter().flatten().filter(|claim| {
        let is_owned = claim.owner.as_ref() == Some(&observed.owner.uid);
        is_owned != desired.delete_volumes && (is_owned || claim.is_usable_by(&desired.name))
    });
    let is_owned = desired.delete_volumes;
    outdated.map(|claim| ReconcileStep::SetClaimOwner { claim: claim.name.clone(), is_owned }).collect()
}

/// Plans updates of the PVCs' annotations and owners. The annotations cannot be set in the StatefulSet's claim template,
/// which is immutable.
pub(crate) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let update = |claim: &ObservedVolumeClaim| {
        let mut changes = serde_json::Map::new();
        for (key, value) in NO_PRUNING.into_iter().filter(|(key, _)| !claim.annotations.contains_key(*key)) {
            changes.insert(key.to_owned(), json!(value));
        }
        let required = backtrack::required_backtrack(observed)
            .filter(|_| claim.belongs_to_stateful_set(&desired.name.storage()));
        if claim.incomplete_backtrack().as_ref() != required {
            changes
                .insert(ANNOTATION_BACKTRACK.to_owned(), json!(required.map(|one| json!(one).to_string())));
        }
        (!changes.is_empty())
            .then(|| ReconcileStep::AnnotateClaim { claim: claim.name.clone(), annotations: changes.into() })
    };
    observed
        .claims
        .iter()
        .flatten()
        .filter(|claim| claim.is_usable_by(&desired.name))
        .filter_map(update)
        .chain(owner_steps(desired, observed))
        .collect()
}

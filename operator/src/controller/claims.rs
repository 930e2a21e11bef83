//! The PersistentVolumeClaims of a cluster. They outlive the resource, so they carry what a later resource of the same name
//! must know, and they are protected from tools that prune objects without an owner.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crds::names::{APPLICATION, ClusterName, LABEL_INSTANCE, LABEL_NAME};
use crds::status::RequestedBacktrack;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::build::copies::NO_PRUNING;
use super::observe::{ObserveError, Observed};
use super::plan::{Step, backtrack};
use crate::children::{ChildRef, ClusterRef, Kind};
use crate::context::Context;

/// Annotation of a claim: the backtrack, as JSON, that some of the cluster's disks have not gone through yet.
const ANNOTATION_BACKTRACK: &str = "borealis.dev/incomplete-backtrack";
/// How often claims that need no change are listed again.
const LIST_INTERVAL: Duration = Duration::from_secs(60);

/// A claim with a name that one of the cluster's pods uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClaimSeen {
    pub(crate) name: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

impl ClaimSeen {
    /// Whether a cluster of this name has left it, or a user has prepared it. Other labels identify another application.
    pub(crate) fn is_usable_by(&self, cluster: &ClusterName) -> bool {
        let label = |key: &str| self.labels.get(key).map(String::as_str);
        self.labels.is_empty()
            || (label(LABEL_INSTANCE) == Some(cluster.as_str())
                && label(LABEL_NAME).is_none_or(|name| name == APPLICATION))
    }

    /// Whether a pod of this StatefulSet would mount it.
    pub(crate) fn is_of(&self, set: &str) -> bool {
        self.name.rsplit_once('-').and_then(|(rest, _)| rest.strip_prefix("data-")) == Some(set)
    }

    pub(crate) fn backtrack(&self) -> Option<RequestedBacktrack> {
        serde_json::from_str(self.annotations.get(ANNOTATION_BACKTRACK)?).ok()
    }
}

/// Lists the claims before a StatefulSet is created, during a backtrack, and otherwise once a minute.
///
/// # Errors
///
/// If the API server fails to list them.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    want: &ValidatedCluster,
    seen: &mut Observed,
) -> Result<(), ObserveError> {
    let has_archive = want.window().is_some();
    let has_set = |name| seen.children.contains_key(&ChildRef { kind: Kind::StatefulSet, name });
    let is_quiet = has_set(want.name.storage())
        && (!has_archive || has_set(want.name.archive_set()))
        && backtrack::required(seen).is_none();
    if is_quiet && seen.known.claims.is_some_and(|listed| listed.elapsed() < LIST_INTERVAL) {
        return Ok(());
    }
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let listed = match claims.list_metadata(&ListParams::default()).await {
        Ok(listed) => listed.items,
        // A role that was written for an earlier release does not allow it.
        Err(kube::Error::Api(status)) if status.code == 403 => {
            seen.known.claims = Some(Instant::now());
            return Ok(());
        }
        Err(error) => return Err(ObserveError::Volumes(Box::new(error))),
    };
    let storage = (0..want.storage_nodes).map(|id| format!("data-{}", want.name.storage_node(id)));
    let names: Vec<String> = storage.chain([want.name.archive_claim()]).collect();
    let used = listed.iter().filter(|claim| names.contains(&claim.name_any())).map(|claim| ClaimSeen {
        name: claim.name_any(),
        labels: claim.labels().clone(),
        annotations: claim.annotations().clone(),
    });
    let used: Vec<ClaimSeen> = used.collect();
    let all_exist = used.len() >= usize::from(want.storage_nodes) + usize::from(has_archive);
    seen.claims = Some(used);
    seen.known.claims = (is_quiet && all_exist && steps(want, seen).is_empty()).then(Instant::now);
    Ok(())
}

/// Brings the claims' annotations up to date. A StatefulSet's claim template cannot change, so it cannot carry them.
pub(crate) fn steps(want: &ValidatedCluster, seen: &Observed) -> Vec<Step> {
    let update = |claim: &ClaimSeen| {
        let mut changes = serde_json::Map::new();
        for (key, value) in NO_PRUNING.into_iter().filter(|(key, _)| !claim.annotations.contains_key(*key)) {
            changes.insert(key.to_owned(), json!(value));
        }
        let required = backtrack::required(seen).filter(|_| claim.is_of(&want.name.storage()));
        if claim.backtrack().as_ref() != required {
            changes
                .insert(ANNOTATION_BACKTRACK.to_owned(), json!(required.map(|one| json!(one).to_string())));
        }
        (!changes.is_empty())
            .then(|| Step::AnnotateClaim { claim: claim.name.clone(), annotations: changes.into() })
    };
    seen.claims.iter().flatten().filter(|claim| claim.is_usable_by(&want.name)).filter_map(update).collect()
}

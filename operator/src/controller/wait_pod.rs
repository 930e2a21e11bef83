//! Completes the pod through which Helm 3 waits for a cluster.
//!
//! Helm 3's `--wait` ignores custom resources, and a hook would block even without `--wait`. For each revision, the
//! cluster's chart therefore creates a pod that is never scheduled, and names it in an annotation of the cluster. The
//! annotation changes together with the spec, so the status of an earlier spec never completes a later pod.

use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionType, Phase};
use crds::names::{LABEL_INSTANCE, LABEL_NAME};
use crds::status::AuroraClusterStatus;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{EvictParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::child_cache::ClusterRef;
use crate::context::Context;

/// Annotation of a cluster with the name of the pod.
const ANNOTATION_WAIT_POD: &str = "borealis.dev/wait-pod";
/// Application name of the pods. It differs from the cluster's, because they are not nodes.
const WAIT_APPLICATION: &str = "borealis-wait";

/// Returns the name of the pod to complete, if the cluster has reached its spec.
pub(super) fn due_pod<'a>(cluster: &'a AuroraCluster, status: &AuroraClusterStatus) -> Option<&'a String> {
    let ready = ConditionType::Ready.to_string();
    let is_ready = status.conditions.iter().any(|one| one.condition_type == ready && one.status == "True");
    let is_done = is_ready || status.phase == Phase::Hibernated.to_string();
    cluster.annotations().get(ANNOTATION_WAIT_POD).filter(|_| is_done)
}

/// Marks the pod as ready and succeeded, and removes those of earlier revisions, which a failed upgrade leaves behind.
///
/// # Errors
///
/// Fails if a request to the API server fails.
pub(super) async fn complete(context: &Context, at: &ClusterRef, name: &str) -> Result<(), kube::Error> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let selector = format!("{LABEL_NAME}={WAIT_APPLICATION},{LABEL_INSTANCE}={}", at.name);
    let mut all = pods.list(&ListParams::default().labels(&selector)).await?.items;
    // The status of a scheduled pod belongs to its kubelet.
    all.retain(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_none()));
    let Some(current) = all.iter().find(|pod| pod.name_any() == name) else { return Ok(()) };
    let ready = json!({ "type": "Ready", "status": "True", "reason": "ClusterReady" });
    let patch = Patch::Merge(
        json!({ "status": { "phase": "Succeeded", "reason": "Completed", "conditions": [ready] } }),
    );
    pods.patch_status(name, &PatchParams::default(), &patch).await?;
    for earlier in all.iter().filter(|pod| pod.creation_timestamp() < current.creation_timestamp()) {
        match pods.evict(&earlier.name_any(), &EvictParams::default()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            evicted => _ = evicted?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_is_due_once_the_cluster_is_ready_or_hibernated() {
        let mut cluster = AuroraCluster::new("shop", Default::default());
        cluster.annotations_mut().insert(ANNOTATION_WAIT_POD.to_owned(), "shop-wait-2".to_owned());
        let is_due = |phase: &str, ready: &str| {
            let status = json!({ "phase": phase, "conditions": [{ "type": "Ready", "status": ready }] });
            due_pod(&cluster, &serde_json::from_value(status).unwrap()).is_some()
        };
        assert!(is_due("Available", "True") && is_due("AutoPaused", "True") && is_due("Hibernated", "False"));
        assert!(!is_due("Available", "False") && !is_due("Hibernating", "False"));
    }
}

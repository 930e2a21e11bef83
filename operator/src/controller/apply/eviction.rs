//! Evicts a pod, so that its StatefulSet recreates it.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{ApplyError, apply_error};
use crate::child_cache::ClusterRef;
use crate::context::Context;

/// How long to retry an eviction that a PodDisruptionBudget blocks.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns false if the PodDisruptionBudget blocks the eviction. `grace_seconds` overrides the pod's grace period.
pub(super) async fn evict(
    context: &Context,
    at: &ClusterRef,
    pod: &str,
    uid: &str,
    grace_seconds: Option<u32>,
) -> Result<bool, ApplyError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    // `Api::evict` sends the options under a name that the API server ignores.
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "name": pod },
        // The UID precondition protects a pod that has already been recreated.
        "deleteOptions": { "preconditions": { "uid": uid }, "gracePeriodSeconds": grace_seconds },
    });
    let parameters = PostParams::default();
    match timeout(
        EVICTION_TIMEOUT,
        pods.create_subresource::<_, Value>("eviction", pod, &parameters, &eviction),
    )
    .await
    {
        Ok(Ok(_)) => Ok(true),
        Ok(Err(kube::Error::Api(status))) if matches!(status.code, 404 | 409) => Ok(true),
        Ok(Err(kube::Error::Api(status))) if status.code == 429 => Ok(false),
        Ok(Err(error)) => Err(apply_error("evict pod", pod)(error)),
        // The Kubernetes client keeps retrying while the PodDisruptionBudget blocks the eviction, so a
        // blocked eviction appears as a timeout.
        Err(_) => Ok(false),
    }
}

//! The `prepare-uninstall` command, which resumes the auto-paused clusters, because only the operator can do that.
//! It fails while a blue/green deployment exists, which nothing else could complete or delete.
//!
//! Helm runs the command before it deletes anything. The operator's own shutdown would be too late, because Helm
//! deletes its permissions together with its Deployment.

use std::time::{Duration, Instant};

use crds::auto_pause::AutoPauseStage;
use crds::blue_green::AuroraBlueGreen;
use crds::cluster::AuroraCluster;
use crds::names::ANNOTATION_RESUME;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::child_cache::DeserializeGuardedCluster;

/// Longer than the operator lets a resume take, and shorter than Helm's default timeout.
const RESUME_TIMEOUT: Duration = Duration::from_secs(180);
/// How long all clusters must have been active, so that the operator has pointed their endpoints to the instances.
const SETTLE_TIME: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, thiserror::Error)]
pub(crate) enum UninstallError {
    #[error("a request to the API server failed")]
    Kubernetes(#[source] Box<kube::Error>),
    #[error(
        "these clusters have not resumed, and would be unreachable without the operator: {0}. To uninstall anyway, pass --no-hooks to Helm"
    )]
    StillPaused(String),
    #[error(
        "these AuroraBlueGreen resources need the operator: {0}. Delete them first, or pass --no-hooks to Helm"
    )]
    HasDeployments(String),
}

pub(crate) async fn require_no_deployments(
    client: &Client,
    namespace: Option<&str>,
) -> Result<(), UninstallError> {
    let deployments: Api<AuroraBlueGreen> =
        namespace.map_or_else(|| Api::all(client.clone()), |name| Api::namespaced(client.clone(), name));
    let deployments = match deployments.list_metadata(&ListParams::default()).await {
        // The CRD is not installed, or the role predates it.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Ok(()),
        listed => listed.map_err(|error| UninstallError::Kubernetes(Box::new(error)))?,
    };
    let names =
        deployments.iter().map(|one| format!("{}/{}", one.namespace().unwrap_or_default(), one.name_any()));
    let names: Vec<String> = names.collect();
    if names.is_empty() { Ok(()) } else { Err(UninstallError::HasDeployments(names.join(", "))) }
}

pub(crate) async fn resume_clusters(client: &Client, namespace: Option<&str>) -> Result<(), UninstallError> {
    let (started_at, mut last_paused_at) = (Instant::now(), Instant::now());
    loop {
        let stages = request_resume(client, namespace)
            .await
            .map_err(|error| UninstallError::Kubernetes(Box::new(error)))?;
        let paused = stages.iter().filter(|(_, stage)| *stage != AutoPauseStage::Active);
        let paused: Vec<&str> = paused.map(|(name, _)| name.as_str()).collect();
        if !paused.is_empty() {
            if started_at.elapsed() >= RESUME_TIMEOUT {
                return Err(UninstallError::StillPaused(paused.join(", ")));
            }
            last_paused_at = Instant::now();
        } else if stages.is_empty() || last_paused_at.elapsed() >= SETTLE_TIME {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Asks each cluster with auto-pause to resume, or to restart its idle timer. Returns their names and stages.
pub(crate) async fn request_resume(
    client: &Client,
    namespace: Option<&str>,
) -> Result<Vec<(String, AutoPauseStage)>, kube::Error> {
    let clusters: Api<DeserializeGuardedCluster> =
        namespace.map_or_else(|| Api::all(client.clone()), |name| Api::namespaced(client.clone(), name));
    let clusters = match clusters.list(&ListParams::default()).await {
        // The CRD has been deleted.
        Err(kube::Error::Api(status)) if status.code == 404 => return Ok(Vec::new()),
        listed => listed?.items,
    };
    let patch = Patch::Merge(json!({ "metadata": { "annotations": { ANNOTATION_RESUME: "true" } } }));
    let mut stages = Vec::new();
    for cluster in clusters.into_iter().filter_map(|guarded| guarded.0.ok()) {
        let stage = cluster.status.as_ref().and_then(|status| Some(status.auto_pause.as_ref()?.stage));
        let Some(stage) = stage.filter(|_| cluster.metadata.deletion_timestamp.is_none()) else { continue };
        let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        if stage != AutoPauseStage::Resuming {
            let api: Api<AuroraCluster> = Api::namespaced(client.clone(), &namespace);
            match api.patch(&name, &PatchParams::default(), &patch).await {
                Err(kube::Error::Api(status)) if status.code == 404 => continue,
                patched => _ = patched?,
            }
        }
        stages.push((format!("{namespace}/{name}"), stage));
    }
    Ok(stages)
}

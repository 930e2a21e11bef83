//! Observes the source cluster from which a new cluster is bootstrapped.

use crds::bootstrap;
use crds::cluster::AuroraCluster;
use crds::validate::ValidatedCluster;
use kube::Api;
use node_api::NodeStatus;

use super::observe::{ObserveError, ObservedCluster, ObservedSourceCluster};
use super::status;
use crate::child_cache::ClusterRef;
use crate::context::Context;

/// Reads the source cluster and its archive's status, until the bootstrap has completed.
///
/// # Errors
///
/// Fails if the API server cannot return the source cluster.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    observed: &mut ObservedCluster,
) -> Result<(), ObserveError> {
    let Some(bootstrap::SourceCluster { cluster, .. }) = &desired.begins_from else { return Ok(()) };
    if status::bootstrap::is_bootstrapped(observed) {
        return Ok(());
    }
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let found = clusters.get_opt(cluster).await;
    let found = found
        .map_err(|source| ObserveError::SourceCluster { name: cluster.clone(), source: Box::new(source) })?;
    let origin = ClusterRef { namespace: at.namespace.clone(), name: cluster.clone() };
    let archive_status = context.pods.for_cluster(&origin).into_values().find_map(|pod| {
        match context.nodes.get(&pod.uid).status {
            Some(NodeStatus::Archive(archive_status)) => Some(archive_status),
            Some(NodeStatus::Instance(_) | NodeStatus::Storage(_)) | None => None,
        }
    });
    observed.source_cluster = Some(ObservedSourceCluster {
        exists: found.is_some(),
        has_archive: found.as_ref().is_some_and(|found| found.spec.has_archive()),
        between_nodes: found.and_then(|found| found.spec.tls.between_nodes).unwrap_or_default(),
        archive_status,
    });
    Ok(())
}

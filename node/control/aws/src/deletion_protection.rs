//! A cluster's `DeletionProtection`. If the platform has such a setting, that setting is the only copy. Otherwise the
//! API's metadata holds the value.

use crate::call_context::ApiCall;
use crate::error::ApiError;
use crate::metadata::ApiMetadata;
use crate::persistence::PersistentMetadata;
use crate::platform::{DbCluster, Platform};

/// Name of the request field, the response element and the stored attribute.
pub(crate) const FIELD: &str = "DeletionProtection";

fn is_stored(metadata: &ApiMetadata, cluster: &str) -> bool {
    metadata.clusters.get(cluster).is_some_and(|stored| stored.attributes.get(FIELD) == Some("true"))
}

fn store(metadata: &mut ApiMetadata, cluster: &str, enabled: bool) {
    metadata.clusters.entry(cluster.to_owned()).or_default().attributes.set(FIELD, &enabled.to_string());
}

pub(crate) fn is_enabled(metadata: &ApiMetadata, cluster: &DbCluster) -> bool {
    cluster.deletion_protection == Some(true) || is_stored(metadata, &cluster.name)
}

/// Applies the request's value, if it has one.
pub(crate) fn apply_request(call: &mut ApiCall<'_>, cluster: &DbCluster) -> Result<(), ApiError> {
    let Some(enabled) = call.fields.flag(FIELD)? else { return Ok(()) };
    if cluster.deletion_protection.is_some_and(|current| current != enabled) {
        call.platform
            .set_deletion_protection(&cluster.name, enabled)
            .map_err(ApiError::invalid_cluster_state)?;
    }
    store(call.metadata, &cluster.name, enabled && cluster.deletion_protection.is_none());
    Ok(())
}

/// Returns whether an earlier release has stored the cluster's value in the metadata, although the platform has a
/// setting for it.
pub(crate) fn needs_migration(metadata: &PersistentMetadata, cluster: &DbCluster) -> bool {
    cluster.deletion_protection.is_some()
        && metadata.with_current(|metadata| is_stored(metadata, &cluster.name))
}

/// Moves such a value to the platform. The caller holds the cluster's lock. Returns whether the metadata changed.
pub(crate) fn migrate_to_platform(
    metadata: &PersistentMetadata,
    platform: &dyn Platform,
    cluster: &DbCluster,
) -> bool {
    if !needs_migration(metadata, cluster) {
        return false;
    }
    let enabled = platform.set_deletion_protection(&cluster.name, true);
    match &enabled {
        Ok(()) => metadata.with_current(|metadata| store(metadata, &cluster.name, false)),
        Err(error) => {
            tracing::warn!(cluster = cluster.name, %error, "failed to enable deletion protection; retrying later");
        }
    }
    enabled.is_ok()
}

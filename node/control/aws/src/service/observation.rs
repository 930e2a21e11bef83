//! Follows the changes that clusters undergo outside of actions.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::RdsService;
use super::locks::{CLUSTER, INSTANCE, LockSet, ResourceKey};
use crate::deployments::DeploymentStage;
use crate::events::InstanceChange;
use crate::metadata::ApiMetadata;
use crate::persistence::lock;
use crate::platform::DbCluster;
use crate::{deletion_protection, endpoints};

impl RdsService {
    /// Continues long operations, records events for changes to the clusters and drops the metadata of deleted
    /// resources. Call it whenever a cluster changes, and every few seconds: it leaves the resources of running actions
    /// to a later call.
    pub fn observe_clusters(&self) {
        let mut is_cleanup_due = lock(&self.is_cleanup_due);
        for cluster in self.platform.clusters_with_operations() {
            if let Some(_guard) = self.locks.try_acquire(LockSet::for_cluster(&cluster)) {
                self.platform.continue_operations(&cluster);
            }
        }
        let has_advanced = self.observe_deployments();
        self.locks.start_recording();
        let (clusters, now) = (self.platform.clusters(), Timestamp::now());
        let events = self.event_tracker.observe(now, clusters.clone());
        let needs_cleanup = *is_cleanup_due || !events.is_empty();
        self.metadata.with_current(|metadata| {
            for event in
                events.iter().filter(|event| event.instance_change == Some(InstanceChange::Restarted))
            {
                metadata.instances.entry(event.name.clone()).or_default().pending_reboot = false;
            }
            metadata.add_events(events);
            // An action may have created a resource that the listing does not show yet.
            let locked = self.locks.finish_recording();
            if metadata.deployments.values().any(|stored| stored.stage == DeploymentStage::SwitchingOver) {
                // An instance that is not listed may only be changing its name.
                *is_cleanup_due = needs_cleanup;
            } else if needs_cleanup {
                *is_cleanup_due = !locked.is_empty();
                drop_deleted_resources(metadata, &clusters, locked, now);
            }
        });
        let mut changed = needs_cleanup || has_advanced;
        for cluster in clusters.iter().filter(|one| deletion_protection::needs_migration(&self.metadata, one))
        {
            if let Some(_guard) = self.locks.try_acquire(LockSet::for_cluster(&cluster.name)) {
                changed |=
                    deletion_protection::migrate_to_platform(&self.metadata, self.platform.as_ref(), cluster);
            }
        }
        self.metadata.save_or_retry_later(changed);
    }

    /// Reapplies a cluster's custom endpoints after it has restarted.
    pub fn on_cluster_started(&self, cluster: &str) {
        let _guard = self.locks.acquire(|| LockSet::for_cluster(cluster));
        let applied = self.with_api_call("", |call| {
            match call.metadata.endpoints.values().any(|endpoint| endpoint.cluster == cluster) {
                true => endpoints::apply_to_platform(call, cluster, ""),
                false => Ok(()),
            }
        });
        if let Err(fault) = applied {
            tracing::warn!(cluster, %fault, "failed to start custom endpoints");
        }
    }
}

/// Drops the metadata of the clusters and instances that are neither listed nor `locked`, and of expired secrets.
fn drop_deleted_resources(
    metadata: &mut ApiMetadata,
    clusters: &[DbCluster],
    locked: BTreeSet<ResourceKey>,
    now: Timestamp,
) {
    let mut kept = locked;
    for cluster in clusters {
        kept.insert((CLUSTER.to_owned(), cluster.name.clone()));
        kept.extend(cluster.instances.iter().map(|instance| (INSTANCE.to_owned(), instance.name.clone())));
    }
    let is_kept = |kind: &str, name: &str| kept.contains(&(kind.to_owned(), name.to_owned()));
    metadata.instances.retain(|name, _| is_kept(INSTANCE, name));
    metadata.clusters.retain(|name, _| is_kept(CLUSTER, name));
    metadata.backtracks.retain(|name, _| is_kept(CLUSTER, name));
    metadata.endpoints.retain(|_, endpoint| is_kept(CLUSTER, &endpoint.cluster));
    metadata.secrets.retain(|_, secret| {
        secret.cluster.as_ref().is_none_or(|cluster| is_kept(CLUSTER, cluster))
            && secret.deletion_time.is_none_or(|at| now < at)
    });
    metadata.tags.retain(|key, _| match key.split_once(':') {
        Some((kind @ (CLUSTER | INSTANCE), name)) => is_kept(kind, name),
        Some(("secret", name)) => metadata.secrets.contains_key(name),
        _ => true,
    });
}

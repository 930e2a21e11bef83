//! Follows the blue/green deployments that the platform runs.
//!
//! The platform keeps reporting the old names after a switchover until [`Platform::rename_members`] is called under the
//! locks of both clusters. No action therefore finds a cluster with the metadata of the other one.
//!
//! [`Platform::rename_members`]: crate::platform::Platform::rename_members

use jiff::Timestamp;

use super::RdsService;
use super::locks::LockSet;
use crate::deployments::progress::rename_members;
use crate::deployments::{DeploymentStage, StoredDeployment};
use crate::endpoints;

impl RdsService {
    /// Advances the deployments whose clusters no action has locked. Returns whether the metadata has changed.
    pub(super) fn observe_deployments(&self) -> bool {
        let mut has_changed = false;
        for deployment in self.platform.deployments() {
            let locks = LockSet::for_clusters([&deployment.source, &deployment.target]);
            if let Some(_guard) = self.locks.try_acquire(locks) {
                has_changed |= self.rename_after_switchover(&deployment.id);
                has_changed |= self.advance_deployment(&deployment.id);
            }
        }
        has_changed
    }

    fn rename_after_switchover(&self, id: &str) -> bool {
        let is_due = self
            .metadata
            .with_current(|it| it.deployments.get(id).is_some_and(StoredDeployment::awaits_rename));
        if !is_due {
            return false;
        }
        let renamed = self.platform.rename_members(id).unwrap_or_else(|error| {
            tracing::warn!(deployment = id, %error, "cannot read the clusters' new names; retrying later");
            None
        });
        let Some(renamed) = renamed else { return false };
        self.metadata.with_current(|metadata| rename_members(metadata, id, &renamed));
        let names: Vec<&str> = renamed.iter().flat_map(|side| [side.from.as_str(), &side.to]).collect();
        self.event_tracker.replace_baseline(&names, self.platform.clusters());
        true
    }

    fn advance_deployment(&self, id: &str) -> bool {
        // An action may have changed or deleted the deployment before its clusters were locked.
        let Some(deployment) = self.platform.deployments().into_iter().find(|one| one.id == id) else {
            return false;
        };
        let green = self.platform.clusters().into_iter().find(|cluster| cluster.name == deployment.target);
        let now = Timestamp::now();
        let changed_stage = self.metadata.with_current(|metadata| {
            // The API lacks a record if it was killed during the creation, or the playground ran without it.
            let unnamed = || StoredDeployment::new(id.to_owned(), now, &deployment);
            let stored = metadata.deployments.entry(id.to_owned()).or_insert_with(unnamed);
            let events = stored.advance(id, &deployment.status, green.as_ref(), now);
            let stage = (!events.is_empty()).then_some(stored.stage);
            metadata.add_events(events);
            stage
        });
        if changed_stage == Some(DeploymentStage::Completed) {
            for cluster in [&deployment.source, &deployment.target] {
                if let Err(error) =
                    self.with_api_call("", |call| endpoints::apply_to_platform(call, cluster, ""))
                {
                    tracing::warn!(cluster, %error, "failed to move the custom endpoints");
                }
            }
        }
        changed_stage.is_some()
    }
}

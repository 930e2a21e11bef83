//! Presents an automatically paused cluster as Aurora does: its instances stay available and the writer keeps its role.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crds::auto_pause::AutoPauseStage;
use crds::cluster::AuroraCluster;
use crds::names::ANNOTATION_RESUME;
use kube::ResourceExt;
use node_aws::platform::{DbCluster, PauseState, PlatformResult, ResourceState};

use super::clusters::{KubernetesPlatform, annotation_patch};

/// How long after a pause an instance may take to start before its real state is reported.
const RESUME_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn pause_state(resource: &AuroraCluster) -> PauseState {
    let status = resource.status.as_ref().and_then(|status| status.auto_pause.as_ref());
    match status.filter(|_| !resource.spec.hibernated).map(|status| status.stage) {
        None | Some(AutoPauseStage::Active) => PauseState::Running,
        Some(AutoPauseStage::Pausing) => PauseState::Pausing,
        Some(AutoPauseStage::Paused) => PauseState::Paused,
        Some(AutoPauseStage::Resuming) => PauseState::Resuming,
    }
}

/// What one cluster looked like before its pause.
#[derive(Clone, Debug, Default)]
pub(super) struct PauseView {
    last_writer: Option<String>,
    /// The instances that have not been available since a pause, and when they were last seen paused.
    sleeping: BTreeMap<String, Instant>,
}

impl PauseView {
    /// Replaces the states of the instances that are down only because of a pause.
    pub(super) fn apply(&mut self, resource: &AuroraCluster, cluster: &mut DbCluster, now: Instant) {
        let status = resource.status.as_ref().and_then(|status| status.auto_pause.as_ref());
        // A newer spec may have added instances, which are being created.
        let is_current = status.map(|status| status.generation) == resource.metadata.generation;
        if cluster.state != ResourceState::Available {
            self.sleeping.clear();
        } else if is_current && matches!(cluster.pause, PauseState::Pausing | PauseState::Paused) {
            self.sleeping = cluster.instances.iter().map(|instance| (instance.name.clone(), now)).collect();
        } else if cluster.pause == PauseState::Running {
            let is_down = |name: &str| {
                cluster.instances.iter().any(|one| one.name == name && one.state != ResourceState::Available)
            };
            self.sleeping.retain(|name, paused_at| is_down(name) && now < *paused_at + RESUME_TIMEOUT);
        }
        for instance in cluster.instances.iter_mut().filter(|one| self.sleeping.contains_key(&one.name)) {
            instance.state = ResourceState::Available;
        }
        if let Some(writer) = cluster.instances.iter().find(|instance| instance.writer) {
            self.last_writer = Some(writer.name.clone());
        } else if cluster.pause != PauseState::Running {
            let last = cluster.instances.iter().position(|one| Some(&one.name) == self.last_writer.as_ref());
            for (index, instance) in cluster.instances.iter_mut().enumerate() {
                instance.writer = cluster.multi_master || index == last.unwrap_or(0);
            }
        }
    }
}

impl KubernetesPlatform {
    /// Asks the operator to resume a paused cluster. Returns whether the cluster is paused or still resuming.
    pub(super) fn request_resume(&self, cluster: &str) -> PlatformResult<bool> {
        let resource = self.get_resource(cluster)?;
        let state = pause_state(&resource);
        if matches!(state, PauseState::Pausing | PauseState::Paused)
            && !resource.annotations().contains_key(ANNOTATION_RESUME)
        {
            self.patch_with_retry(cluster, |_| Ok(annotation_patch(ANNOTATION_RESUME, "true")))?;
        }
        Ok(state != PauseState::Running)
    }
}

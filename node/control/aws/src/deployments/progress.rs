//! The stages and events of a deployment, and the renaming of its metadata at the switchover. Nothing here does I/O.

use std::collections::BTreeMap;

use jiff::Timestamp;
use node_api::blue_green::{DeploymentState, DeploymentStatus};

use super::{DeploymentStage, StoredDeployment};
use crate::events::{EventSource, RdsEvent, event};
use crate::metadata::{ApiMetadata, ResourceMetadata};
use crate::platform::{DbCluster, RenamedCluster, ResourceState};

pub(super) fn deployment_event(at: Timestamp, id: &str, category: &str, message: &str) -> RdsEvent {
    event(at, EventSource::Deployment, id, category, message.to_owned())
}

impl StoredDeployment {
    pub(super) fn start_switchover(
        &mut self,
        id: &str,
        attempt: u32,
        green: Option<&DbCluster>,
        now: Timestamp,
    ) -> RdsEvent {
        let writer = green.and_then(|green| green.instances.iter().find(|instance| instance.writer));
        (self.stage, self.attempt) = (DeploymentStage::SwitchingOver, attempt);
        self.green_writer = writer.map(|writer| writer.name.clone());
        let message = format!("Switchover from {} to {} started.", self.source, self.target);
        deployment_event(now, id, "notification", &message)
    }

    /// Returns whether the clusters are about to get other names.
    pub(crate) fn awaits_rename(&self) -> bool {
        self.stage == DeploymentStage::SwitchingOver && !self.is_renamed
    }

    /// Moves to the stage that the platform's status shows, and returns the events for that change.
    pub(crate) fn advance(
        &mut self,
        id: &str,
        status: &DeploymentStatus,
        green: Option<&DbCluster>,
        now: Timestamp,
    ) -> Vec<RdsEvent> {
        use {DeploymentStage as Stage, DeploymentState as State};
        let is_green_ready =
            green.is_some_and(|it| it.instances.iter().all(|one| one.state == ResourceState::Available));
        // While blue's writer is down, green may still report the previous switchover.
        let is_current = status.attempt >= self.attempt || status.state == State::InvalidConfiguration;
        let (stage, category, message) = match (self.stage, status.state) {
            (Stage::SwitchingOver, State::SwitchoverCompleted) if self.is_renamed => (
                Stage::Completed,
                "notification",
                "Switchover completed on blue/green deployment.".to_owned(),
            ),
            (Stage::SwitchingOver, State::SwitchoverFailed | State::InvalidConfiguration)
                if is_current && !self.is_renamed =>
            {
                let reason = &status.details;
                (Stage::Ready, "failure", format!("Switchover canceled on blue/green deployment: {reason}."))
            }
            (Stage::SwitchingOver | Stage::Completed, _) => return Vec::new(),
            // The answer to the request was lost.
            (_, State::SwitchoverInProgress | State::SwitchoverCompleted) => {
                return vec![self.start_switchover(id, status.attempt, green, now)];
            }
            (Stage::Provisioning, State::InvalidConfiguration) => {
                let message = format!("Creation of blue/green deployment failed because {}.", status.details);
                (Stage::CreationFailed, "failure", message)
            }
            (Stage::Provisioning | Stage::CreationFailed, State::Available | State::SwitchoverFailed)
                if is_green_ready =>
            {
                let message = "Blue/green deployment tasks completed. You can make more modifications to the green \
                               environment databases or switch over the deployment.";
                (Stage::Ready, "creation", message.to_owned())
            }
            _ => return Vec::new(),
        };
        self.stage = stage;
        let mut events = vec![deployment_event(now, id, category, &message)];
        if let (Stage::Completed, Some(at)) = (stage, &status.resume_at) {
            let (source, name) = match &self.green_writer {
                Some(writer) => (EventSource::Instance, writer),
                None => (EventSource::Cluster, &self.target),
            };
            let message = format!("Binary log coordinates in green environment after switchover: {at}");
            events.push(event(now, source, name, "notification", message));
        }
        events
    }
}

pub(super) fn copy_tags(metadata: &mut ApiMetadata, kind: &str, from: &str, to: &str) {
    let tags = metadata.tags.get(&format!("{kind}:{from}")).cloned().unwrap_or_default();
    metadata.tags.insert(format!("{kind}:{to}"), tags);
}

/// Moves a resource's metadata to its new name. Its resource ID stays the same.
fn move_resource(resources: &mut BTreeMap<String, ResourceMetadata>, from: &str, to: &str) {
    if let Some(mut stored) = resources.remove(from) {
        stored.original_name.get_or_insert_with(|| from.to_owned());
        resources.insert(to.to_owned(), stored);
    }
}

fn rename(name: &mut String, renamed: &RenamedCluster) {
    if let Some(new) = renamed.instances.get(name) {
        name.clone_from(new);
    }
}

/// Gives the metadata the names that a switchover has assigned. Tags and custom endpoints stay with blue's names, and
/// everything else stays with its resource.
pub(crate) fn rename_members(metadata: &mut ApiMetadata, id: &str, [blue, green]: &[RenamedCluster; 2]) {
    for side in [blue, green] {
        move_resource(&mut metadata.clusters, &side.from, &side.to);
        side.instances.iter().for_each(|(from, to)| move_resource(&mut metadata.instances, from, to));
        if let Some(backtracks) = metadata.backtracks.remove(&side.from) {
            metadata.backtracks.insert(side.to.clone(), backtracks);
        }
        // Each cluster keeps its own password.
        for secret in metadata.secrets.values_mut().filter(|it| it.cluster.as_ref() == Some(&side.from)) {
            secret.cluster = Some(side.to.clone());
        }
    }
    copy_tags(metadata, "cluster", &blue.from, &blue.to);
    blue.instances.iter().for_each(|(from, to)| copy_tags(metadata, "db", from, to));
    metadata.tags.remove(&format!("cluster:{}", green.from));
    for (from, to) in &green.instances {
        let tags = metadata.tags.remove(&format!("db:{from}")).filter(|_| !blue.instances.contains_key(to));
        metadata.tags.extend(tags.map(|tags| (format!("db:{to}"), tags)));
    }
    for endpoint in metadata.endpoints.values_mut().filter(|endpoint| endpoint.cluster == green.from) {
        endpoint.cluster.clone_from(&green.to);
        endpoint.members.iter_mut().chain(&mut endpoint.excluded).for_each(|name| rename(name, green));
    }
    if let Some(stored) = metadata.deployments.get_mut(id) {
        (stored.source, stored.target, stored.is_renamed) = (blue.to.clone(), green.to.clone(), true);
        for (source, target) in &mut stored.instances {
            rename(source, blue);
            rename(target, green);
        }
    }
}

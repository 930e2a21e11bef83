//! Derives Aurora-style events by comparing successive observations of the clusters.

use std::collections::BTreeMap;
use std::sync::Mutex;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::persistence::lock;
use crate::platform::{DbCluster, DbInstance, PauseState, ResourceState};

/// A failover that takes longer than this is no longer reported as in progress.
const FAILOVER_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RdsEvent {
    pub(crate) at: Timestamp,
    pub(crate) source: EventSource,
    /// Name of the cluster or instance, or ID of the deployment.
    pub(crate) name: String,
    pub(crate) category: String,
    pub(crate) message: String,
    /// The instance lifecycle change that this event reports. This field is not persisted, so it is set only
    /// on newly generated events.
    #[serde(skip)]
    pub(crate) instance_change: Option<InstanceChange>,
}

/// A change in the lifecycle of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InstanceChange {
    Created,
    ShutDown,
    Restarted,
    Deleted,
}

impl InstanceChange {
    fn to_event(self, at: Timestamp, instance: &str) -> RdsEvent {
        let (category, message) = match self {
            InstanceChange::Created => ("creation", "DB instance created"),
            InstanceChange::ShutDown => ("availability", "DB instance shutdown"),
            InstanceChange::Restarted => ("availability", "DB instance restarted"),
            InstanceChange::Deleted => ("deletion", "DB instance deleted"),
        };
        RdsEvent {
            instance_change: Some(self),
            ..event(at, EventSource::Instance, instance, category, message.to_owned())
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EventSource {
    Cluster,
    Instance,
    Deployment,
}

impl EventSource {
    pub(crate) fn source_type(self) -> &'static str {
        match self {
            EventSource::Cluster => "db-cluster",
            EventSource::Instance => "db-instance",
            EventSource::Deployment => "blue-green-deployment",
        }
    }
    /// Returns the resource type as it appears in an ARN.
    pub(crate) fn arn_resource_type(self) -> &'static str {
        match self {
            EventSource::Cluster => "cluster",
            EventSource::Instance => "db",
            EventSource::Deployment => crate::deployments::DEPLOYMENT,
        }
    }
}

/// A failover that is in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingFailover {
    started_at: Timestamp,
    from: String,
    zone: u8,
    /// Whether a client requested the failover.
    requested: bool,
}

/// Tracks the state of all clusters and generates events when it changes.
#[derive(Debug, Default)]
pub(crate) struct EventTracker(Mutex<TrackedClusters>);

#[derive(Debug, Default)]
struct TrackedClusters {
    last: BTreeMap<String, DbCluster>,
    failovers: BTreeMap<String, PendingFailover>,
}

pub(crate) fn event(
    at: Timestamp,
    source: EventSource,
    name: &str,
    category: &str,
    message: String,
) -> RdsEvent {
    RdsEvent {
        at,
        source,
        name: name.to_owned(),
        category: category.to_owned(),
        message,
        instance_change: None,
    }
}

impl EventTracker {
    /// Returns whether a failover of the cluster is in progress.
    pub(crate) fn is_failing_over(&self, now: Timestamp, cluster: &str) -> bool {
        lock(&self.0)
            .failovers
            .get(cluster)
            .is_some_and(|failover| now < failover.started_at + FAILOVER_TIMEOUT)
    }

    /// Records that a client has requested a failover.
    pub(crate) fn record_failover_request(&self, now: Timestamp, cluster: &DbCluster) {
        if let Some(writer) = writer(cluster) {
            let failover = PendingFailover {
                started_at: now,
                from: writer.name.clone(),
                zone: writer.zone,
                requested: true,
            };
            lock(&self.0).failovers.insert(cluster.name.clone(), failover);
        }
    }

    /// Forgets a requested failover that Kubernetes or the playground rejected.
    pub(crate) fn cancel_failover_request(&self, cluster: &str) {
        lock(&self.0).failovers.remove(cluster);
    }

    /// Records the current state of the clusters and returns the events since the previous observation.
    pub(crate) fn observe(&self, now: Timestamp, clusters: Vec<DbCluster>) -> Vec<RdsEvent> {
        lock(&self.0).observe(now, clusters)
    }

    /// Records the clusters that exist at startup without generating events for them.
    pub(crate) fn set_baseline(&self, clusters: Vec<DbCluster>) {
        lock(&self.0).last = clusters.into_iter().map(|cluster| (cluster.name.clone(), cluster)).collect();
    }

    /// Records the clusters with these names afresh, so that a rename is not reported as a deletion or a failover.
    pub(crate) fn replace_baseline(&self, names: &[&str], clusters: Vec<DbCluster>) {
        let mut tracked = lock(&self.0);
        for name in names {
            tracked.last.remove(*name);
            tracked.failovers.remove(*name);
        }
        let renamed = clusters.into_iter().filter(|cluster| names.contains(&cluster.name.as_str()));
        tracked.last.extend(renamed.map(|cluster| (cluster.name.clone(), cluster)));
    }
}

impl TrackedClusters {
    fn observe(&mut self, now: Timestamp, clusters: Vec<DbCluster>) -> Vec<RdsEvent> {
        let mut events = Vec::new();
        let clusters: BTreeMap<String, DbCluster> =
            clusters.into_iter().map(|cluster| (cluster.name.clone(), cluster)).collect();
        for (name, cluster) in &clusters {
            match self.last.remove(name) {
                Some(before) => {
                    detect_state_changes(now, &before, cluster, &mut events);
                    detect_pause(now, &before, cluster, &mut events);
                    self.detect_failover(now, &before, cluster, &mut events);
                }
                None => events.push(event(
                    now,
                    EventSource::Cluster,
                    name,
                    "creation",
                    "DB cluster created".into(),
                )),
            }
        }
        for name in self.last.keys() {
            self.failovers.remove(name);
            events.push(event(now, EventSource::Cluster, name, "deletion", "DB cluster deleted".into()));
        }
        self.last = clusters;
        events
    }

    fn detect_failover(
        &mut self,
        now: Timestamp,
        before: &DbCluster,
        after: &DbCluster,
        events: &mut Vec<RdsEvent>,
    ) {
        let name = &after.name;
        if after.multi_master || after.state != ResourceState::Available || after.instances.is_empty() {
            // No failover is possible in a cluster that is multi-master, not available, or without instances.
            self.failovers.remove(name);
            return;
        }
        if is_pause_involved(before, after) {
            // Any instance may become the writer when the cluster resumes.
            self.failovers.retain(|cluster, failover| cluster != name || failover.requested);
            return;
        }
        let (old, new) = (writer(before), writer(after));
        let changed = old.map(|old| &old.name) != new.map(|new| &new.name);
        if let Some(old) = old.filter(|_| changed) {
            let lost =
                PendingFailover { started_at: now, from: old.name.clone(), zone: old.zone, requested: false };
            self.failovers.entry(name.clone()).or_insert(lost);
        }
        let Some(new) = new.filter(|_| changed) else { return };
        let Some(failover) = self.failovers.remove(name) else { return };
        let mut emit = |at, text| events.push(event(at, EventSource::Cluster, name, "failover", text));
        if failover.from == new.name {
            return emit(now, format!("Promoting previous primary again: {}", new.name));
        }
        let zones = if failover.zone == new.zone { "same" } else { "cross" };
        let by = if failover.requested { "customer initiated " } else { "" };
        emit(failover.started_at, format!("Started {zones} AZ failover to DB instance: {}", new.name));
        emit(now, format!("Completed {by}failover to DB instance: {}", new.name));
    }
}

fn writer(cluster: &DbCluster) -> Option<&DbInstance> {
    cluster.instances.iter().find(|instance| instance.writer)
}

fn is_pause_involved(before: &DbCluster, after: &DbCluster) -> bool {
    before.pause != PauseState::Running || after.pause != PauseState::Running
}

/// Generates Aurora's events RDS-EVENT-0370 to 0374 for each instance, including those of stages that were not observed.
fn detect_pause(now: Timestamp, before: &DbCluster, after: &DbCluster, events: &mut Vec<RdsEvent>) {
    /// The event with which each [`PauseState`] ends.
    const CYCLE: [&str; 4] = [
        "Initiated pause for the DB instance.",
        "Successfully paused the DB instance.",
        "Initiated resume for the DB instance.",
        "Successfully resumed the DB instance.",
    ];
    let messages: Vec<&str> = match (before.pause, after.pause) {
        // A paused cluster that is stopped does not resume.
        _ if after.state != ResourceState::Available => return,
        (PauseState::Pausing, PauseState::Running) => vec!["Pause was canceled for the DB instance."],
        (from, to) => {
            let steps = (to as usize + CYCLE.len() - from as usize) % CYCLE.len();
            CYCLE.into_iter().cycle().skip(from as usize).take(steps).collect()
        }
    };
    for instance in &after.instances {
        let to_event = |message: &&str| {
            event(now, EventSource::Instance, &instance.name, "serverless", (*message).to_owned())
        };
        events.extend(messages.iter().map(to_event));
    }
}

fn detect_state_changes(now: Timestamp, before: &DbCluster, after: &DbCluster, events: &mut Vec<RdsEvent>) {
    if before.state == ResourceState::Deleting
        && matches!(after.state, ResourceState::Available | ResourceState::Stopped)
    {
        let text = "DB cluster was not deleted because its final snapshot failed".to_owned();
        events.push(event(now, EventSource::Cluster, &after.name, "failure", text));
    }
    let mut emit = |name: &str, change: InstanceChange| events.push(change.to_event(now, name));
    for instance in &after.instances {
        let name = &instance.name;
        let Some(old) = before.instances.iter().find(|old| old.name == *name) else {
            if instance.state == ResourceState::Available {
                emit(name, InstanceChange::Created);
            }
            continue;
        };
        let (was_available, is_available) =
            (old.state == ResourceState::Available, instance.state == ResourceState::Available);
        let restarted = old.incarnation != instance.incarnation && !is_pause_involved(before, after);
        if was_available && (!is_available || restarted) {
            emit(name, InstanceChange::ShutDown);
        }
        match old.state {
            ResourceState::Creating if is_available => emit(name, InstanceChange::Created),
            _ if is_available && (!was_available || restarted) => emit(name, InstanceChange::Restarted),
            _ => {}
        }
    }
    for old in &before.instances {
        if !after.instances.iter().any(|instance| instance.name == old.name) {
            emit(&old.name, InstanceChange::Deleted);
        }
    }
}

#[cfg(test)]
mod tests;

//! Describes `AuroraCluster` resources and their pods as RDS clusters and instances.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use crds::cluster::{AuroraCluster, ClusterMode};
use crds::names::{ANNOTATION_BACKTRACK_TO, ClusterName};
use crds::status::{AuroraClusterStatus, BacktrackStage};
use jiff::Timestamp;
use kube::ResourceExt;
use node_api::MYSQL_PORT;
use node_aws::platform::{DbCluster, DbInstance, ResourceState};

use super::auto_pause::{PauseView, pause_state};
use super::final_snapshots::{awaits_final_snapshot, source_of_holder};
use super::instance_map::{InstanceMap, RdsInstance};
use crate::child_cache::ObservedPod;
use crate::controller::build::DEFAULT_ADMIN_USER;
use crate::requests::pending_request;

/// State that is needed to describe clusters through the RDS API but that the `AuroraCluster` resources do
/// not record.
#[derive(Clone, Debug, Default)]
pub(super) struct RdsDescribeState {
    /// The pods that have been available, with their UIDs at that time. If one of them is not ready, it is
    /// rebooting rather than being created.
    served: BTreeMap<String, String>,
    backtracks: BTreeMap<String, BacktrackProgress>,
    pauses: BTreeMap<String, PauseView>,
    /// Names of the custom endpoint Services that the operator has created.
    endpoints: BTreeSet<String>,
    /// The administrator's user name, by resource UID.
    pub(super) users: BTreeMap<String, String>,
}

/// The progress of the current backtrack, or the outcome of the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BacktrackProgress {
    Requested,
    /// The cluster has stopped serving for the backtrack.
    InProgress,
    Rejected,
}

/// Describes all clusters. `pods` is keyed by pod name, and `host` returns the DNS name of a Service.
pub(super) fn describe_clusters(
    resources: &[AuroraCluster],
    pods: &BTreeMap<String, ObservedPod>,
    host: &dyn Fn(&str) -> String,
    view_state: &mut RdsDescribeState,
) -> Vec<DbCluster> {
    let valid: Vec<_> = resources
        .iter()
        .filter(|resource| source_of_holder(resource).is_none())
        .filter_map(|resource| Some((resource, InstanceMap::from_resource(resource)?)))
        .collect();
    let existing: BTreeSet<String> =
        valid.iter().flat_map(|(_, instance_map)| instance_map.pods()).map(|(pod, _)| pod).collect();
    view_state.served.retain(|pod, _| existing.contains(pod));
    let exists = |name: &String| resources.iter().any(|resource| resource.name_any() == *name);
    view_state.backtracks.retain(|name, _| exists(name));
    view_state.pauses.retain(|name, _| exists(name));
    let describe = |(resource, instance_map): (&AuroraCluster, InstanceMap)| {
        let mut cluster = describe_cluster(resource, &instance_map, pods, host, view_state);
        view_state.pauses.entry(cluster.name.clone()).or_default().apply(
            resource,
            &mut cluster,
            Instant::now(),
        );
        cluster
    };
    valid.into_iter().map(describe).collect()
}

fn is_serving(pod: &ObservedPod) -> bool {
    pod.alive && pod.ready && !pod.deleting
}

/// Returns whether the status shows a ready writer.
fn has_ready_writer(status: &AuroraClusterStatus) -> bool {
    status.instances.iter().any(|instance| instance.role == "writer" && instance.ready)
}

fn describe_cluster(
    resource: &AuroraCluster,
    instance_map: &InstanceMap,
    pods: &BTreeMap<String, ObservedPod>,
    host: &dyn Fn(&str) -> String,
    view_state: &mut RdsDescribeState,
) -> DbCluster {
    let (name, status) = (resource.name_any(), resource.status.clone().unwrap_or_default());
    // Report an instance as available only once the cluster has a writer, because clients start writing as
    // soon as they see that status. The instance then stays available during a failover.
    if has_ready_writer(&status) {
        let ready = instance_map.pods().filter_map(|(pod, _)| pods.get(&pod)).filter(|pod| is_serving(pod));
        view_state.served.extend(ready.map(|pod| (pod.name.clone(), pod.uid.clone())));
    }
    let has_served = instance_map.pods().any(|(pod, _)| view_state.served.contains_key(&pod));
    let state = cluster_state(resource, &status, instance_map, has_served);
    let cluster_name = ClusterName::new(&name).expect("InstanceMap has validated the cluster name");
    let single = resource.spec.mode == ClusterMode::SingleMaster;
    let endpoint = |service: String| single.then(|| host(&service));
    let time = |text: &Option<String>| text.as_ref()?.parse::<Timestamp>().ok();
    let backtrack = backtrack_progress(view_state.backtracks.get(&name).copied(), resource, &status);
    match backtrack {
        Some(backtrack) => view_state.backtracks.insert(name.clone(), backtrack),
        None => view_state.backtracks.remove(&name),
    };
    let customs = custom_endpoints(resource, &status, &cluster_name, &mut view_state.endpoints);
    let customs = customs.into_iter().map(|(name, service)| (name, host(&service)));
    let customs = customs.collect();
    let zones = sorted_zones(&status);
    let instance = |(pod, member): (String, &RdsInstance)| {
        let observed_pod = pods.get(&pod);
        let summary = status.instances.iter().find(|summary| summary.name == pod);
        let served = view_state.served.get(&pod);
        let state = match (
            state,
            observed_pod
                .is_some_and(|observed_pod| is_serving(observed_pod) && served == Some(&observed_pod.uid)),
        ) {
            (ResourceState::Available | ResourceState::Starting | ResourceState::Creating, true) => {
                ResourceState::Available
            }
            (ResourceState::Available | ResourceState::Starting, false) if served.is_some() => {
                ResourceState::Rebooting
            }
            (ResourceState::Available | ResourceState::Starting, false) => ResourceState::Creating,
            (of_cluster, _) => of_cluster,
        };
        let writer = summary.is_some_and(|summary| summary.role == "writer");
        let zone = summary.and_then(|summary| summary.zone.as_ref());
        DbInstance {
            name: member.name.clone(),
            state,
            writer: writer && state == ResourceState::Available,
            host: host(&pod),
            port: MYSQL_PORT,
            zone: zone
                .and_then(|zone| zones.iter().position(|one| *one == zone))
                .map_or(0, |at| (at % 26) as u8),
            tier: member.tier,
            incarnation: observed_pod.map_or(0, |pod| hash_uid(&pod.uid)),
        }
    };
    DbCluster {
        state,
        engine_version: resource.spec.selected_engine_version(),
        multi_master: !single,
        user: resource
            .uid()
            .and_then(|uid| view_state.users.get(&uid).cloned())
            .unwrap_or_else(|| DEFAULT_ADMIN_USER.to_owned()),
        port: MYSQL_PORT,
        endpoint: endpoint(cluster_name.cluster_endpoint()),
        reader: endpoint(cluster_name.reader_endpoint()),
        custom_endpoints: customs,
        instances: instance_map.pods().map(instance).collect(),
        restorable_range: time(&status.earliest_restorable_time).zip(time(&status.latest_restorable_time)),
        backtrack_failed: backtrack == Some(BacktrackProgress::Rejected),
        deletion_protection: Some(resource.spec.deletion_protection),
        pause: pause_state(resource),
        name,
    }
}

/// Returns the names and Services of the custom endpoints that the operator has created.
fn custom_endpoints(
    resource: &AuroraCluster,
    status: &AuroraClusterStatus,
    cluster_name: &ClusterName,
    created: &mut BTreeSet<String>,
) -> Vec<(String, String)> {
    let mut all: Vec<_> = resource
        .spec
        .endpoints
        .keys()
        .map(|name| (name.clone(), cluster_name.custom_endpoint(name)))
        .collect();
    if Some(status.observed_generation) == resource.metadata.generation {
        created.extend(all.iter().map(|(_, service)| service.clone()));
    }
    // Forget deleted endpoints, so that a recreated one counts as new.
    let gone = |service: &String| {
        service.starts_with(&cluster_name.custom_endpoint("")) && all.iter().all(|(_, one)| one != service)
    };
    created.retain(|service| !gone(service));
    all.retain(|(_, service)| created.contains(service));
    all
}

fn hash_uid(uid: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    uid.hash(&mut hasher);
    hasher.finish()
}

/// Returns the zones of the cluster's pods, sorted by name.
fn sorted_zones(status: &AuroraClusterStatus) -> Vec<&String> {
    let storage = status.storage.nodes.iter().filter_map(|node| node.zone.as_ref());
    let all = storage.chain(status.instances.iter().filter_map(|instance| instance.zone.as_ref()));
    all.collect::<BTreeSet<_>>().into_iter().collect()
}

fn cluster_state(
    resource: &AuroraCluster,
    status: &AuroraClusterStatus,
    instance_map: &InstanceMap,
    has_served: bool,
) -> ResourceState {
    if resource.metadata.deletion_timestamp.is_some() || awaits_final_snapshot(resource) {
        return ResourceState::Deleting;
    }
    if has_backtrack_request(resource) || status.requested_backtrack.is_some() {
        return ResourceState::Backtracking;
    }
    if instance_map.len() == 0 {
        // As in Aurora, a cluster without instances is available.
        return ResourceState::Available;
    }
    let current = Some(status.observed_generation) == resource.metadata.generation;
    match (resource.spec.hibernated, status.phase.as_str()) {
        (true, "Hibernated") if current => ResourceState::Stopped,
        (true, _) => ResourceState::Stopping,
        (false, "Invalid") => ResourceState::Failed,
        (false, "" | "Creating" | "Hibernated" | "Hibernating" | "Backtracking") => {
            if has_served || status.epoch.is_some() {
                ResourceState::Starting
            } else {
                ResourceState::Creating
            }
        }
        (false, _) => ResourceState::Available,
    }
}

fn has_backtrack_request(resource: &AuroraCluster) -> bool {
    pending_request(resource, ANNOTATION_BACKTRACK_TO).is_some()
}

fn backtrack_progress(
    before: Option<BacktrackProgress>,
    resource: &AuroraCluster,
    status: &AuroraClusterStatus,
) -> Option<BacktrackProgress> {
    match (&status.requested_backtrack, before) {
        (Some(request), _) if request.stage != BacktrackStage::Preparing => {
            Some(BacktrackProgress::InProgress)
        }
        (Some(_), _) => Some(BacktrackProgress::Requested),
        (None, _) if has_backtrack_request(resource) => Some(BacktrackProgress::Requested),
        // The backtrack request disappeared before it left the `Preparing` stage, so the operator rejected
        // it.
        (None, Some(BacktrackProgress::Requested | BacktrackProgress::Rejected)) => {
            Some(BacktrackProgress::Rejected)
        }
        (None, Some(BacktrackProgress::InProgress) | None) => None,
    }
}

#[cfg(test)]
mod tests;

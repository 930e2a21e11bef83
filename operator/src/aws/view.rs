//! A resource and its pods, as the API of Amazon RDS has clusters. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use crds::cluster::{AuroraCluster, Mode};
use crds::names::{ANNOTATION_BACKTRACK_TO, ClusterName};
use crds::node_api::MYSQL_PORT;
use crds::status::{AuroraClusterStatus, BacktrackStage};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use node_aws::platform::{Cluster, Instance, State};

use super::members::{Member, Members};
use crate::children::PodSeen;
use crate::controller::build::USER;
use crate::requests::pending;

/// What the resources do not say.
#[derive(Clone, Debug, Default)]
pub(super) struct Memory {
    /// Pods of instances that have been available, with the uids that they had: what is not ready of them starts again, not for
    /// the first time.
    served: BTreeMap<String, String>,
    backtracks: BTreeMap<String, Way>,
    /// Names of endpoints whose Services have been made.
    endpoints: BTreeSet<String>,
    /// The administrators' names, by the resources' uids.
    pub(super) users: BTreeMap<String, String>,
}

/// How far a way back is, or how the last one ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Asked,
    /// The cluster has stopped serving for it.
    Goes,
    Refused,
}

/// All clusters, with their pods by name.
pub(super) fn clusters(
    resources: &[AuroraCluster],
    pods: &BTreeMap<String, PodSeen>,
    namespace: &str,
    memory: &mut Memory,
) -> Vec<Cluster> {
    let known: Vec<_> =
        resources.iter().filter_map(|resource| Some((resource, Members::of(resource)?))).collect();
    let there: BTreeSet<String> =
        known.iter().flat_map(|(_, members)| members.pods()).map(|(pod, _)| pod).collect();
    memory.served.retain(|pod, _| there.contains(pod));
    memory.backtracks.retain(|name, _| resources.iter().any(|resource| resource.name_any() == *name));
    known.iter().map(|(resource, members)| cluster(resource, members, pods, namespace, memory)).collect()
}

fn serves(pod: &PodSeen) -> bool {
    pod.alive && pod.ready && !pod.deleting
}

/// Whether the operator has seen a writer, to which the endpoints lead.
fn writes(status: &AuroraClusterStatus) -> bool {
    status.instances.iter().any(|instance| instance.role == "writer" && instance.ready)
}

fn cluster(
    resource: &AuroraCluster,
    members: &Members,
    pods: &BTreeMap<String, PodSeen>,
    namespace: &str,
    memory: &mut Memory,
) -> Cluster {
    let (name, status) = (resource.name_any(), resource.status.clone().unwrap_or_default());
    // Whoever has waited for an instance goes on to write. One that is available stays so during a failover.
    if writes(&status) {
        let ready = members.pods().filter_map(|(pod, _)| pods.get(&pod)).filter(|pod| serves(pod));
        memory.served.extend(ready.map(|pod| (pod.name.clone(), pod.uid.clone())));
    }
    let has_served = members.pods().any(|(pod, _)| memory.served.contains_key(&pod));
    let state = state(resource, &status, members, has_served);
    let own = ClusterName::new(&name).expect("members have seen to it");
    let single = resource.spec.mode == Mode::SingleMaster;
    let endpoint = |service: String| single.then(|| ClusterName::host(&service, namespace));
    let time = |text: &Option<String>| text.as_ref()?.parse::<Timestamp>().ok();
    let way = follow(memory.backtracks.get(&name).copied(), resource, &status);
    match way {
        Some(way) => memory.backtracks.insert(name.clone(), way),
        None => memory.backtracks.remove(&name),
    };
    let customs = customs(resource, &status, &own, &mut memory.endpoints);
    let customs = customs.into_iter().map(|(name, service)| (name, ClusterName::host(&service, namespace)));
    let customs = customs.collect();
    let zones = zones(&status);
    let instance = |(pod, member): (String, &Member)| {
        let seen = pods.get(&pod);
        let summary = status.instances.iter().find(|summary| summary.name == pod);
        let served = memory.served.get(&pod);
        let state = match (state, seen.is_some_and(|seen| serves(seen) && served == Some(&seen.uid))) {
            (State::Available | State::Starting | State::Creating, true) => State::Available,
            (State::Available | State::Starting, false) if served.is_some() => State::Rebooting,
            (State::Available | State::Starting, false) => State::Creating,
            (of_cluster, _) => of_cluster,
        };
        let writer = summary.is_some_and(|summary| summary.role == "writer");
        let zone = summary.and_then(|summary| summary.zone.as_ref());
        Instance {
            name: member.name.clone(),
            state,
            writer: writer && state == State::Available,
            host: ClusterName::host(&pod, namespace),
            port: MYSQL_PORT,
            zone: zone
                .and_then(|zone| zones.iter().position(|one| *one == zone))
                .map_or(0, |at| (at % 26) as u8),
            tier: member.tier,
            run: seen.map_or(0, |pod| fingerprint(&pod.uid)),
        }
    };
    Cluster {
        state,
        multi_master: !single,
        user: resource
            .uid()
            .and_then(|uid| memory.users.get(&uid).cloned())
            .unwrap_or_else(|| USER.to_owned()),
        port: MYSQL_PORT,
        endpoint: endpoint(own.cluster_endpoint()),
        reader: endpoint(own.reader_endpoint()),
        customs,
        instances: members.pods().map(instance).collect(),
        restorable: time(&status.earliest_restorable_time).zip(time(&status.latest_restorable_time)),
        backtrack_failed: way == Some(Way::Refused),
        name,
    }
}

/// The endpoints that lead to some instances, with their Services, once the operator has made these.
fn customs(
    resource: &AuroraCluster,
    status: &AuroraClusterStatus,
    own: &ClusterName,
    known: &mut BTreeSet<String>,
) -> Vec<(String, String)> {
    let mut all: Vec<_> =
        resource.spec.endpoints.keys().map(|name| (name.clone(), own.custom_endpoint(name))).collect();
    if Some(status.observed_generation) == resource.metadata.generation {
        known.extend(all.iter().map(|(_, service)| service.clone()));
    }
    // One that is made again begins anew.
    let gone = |service: &String| {
        service.starts_with(&own.custom_endpoint("")) && all.iter().all(|(_, one)| one != service)
    };
    known.retain(|service| !gone(service));
    all.retain(|(_, service)| known.contains(service));
    all
}

fn fingerprint(uid: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    uid.hash(&mut hasher);
    hasher.finish()
}

/// Every zone in which the cluster has something, in order.
fn zones(status: &AuroraClusterStatus) -> Vec<&String> {
    let storage = status.storage.nodes.iter().filter_map(|node| node.zone.as_ref());
    let all = storage.chain(status.instances.iter().filter_map(|instance| instance.zone.as_ref()));
    all.collect::<BTreeSet<_>>().into_iter().collect()
}

fn state(
    resource: &AuroraCluster,
    status: &AuroraClusterStatus,
    members: &Members,
    has_served: bool,
) -> State {
    if resource.metadata.deletion_timestamp.is_some() {
        return State::Deleting;
    }
    if asks_for_backtrack(resource) || status.requested_backtrack.is_some() {
        return State::Backtracking;
    }
    if members.len() == 0 {
        // As on Aurora, where the volume alone makes a cluster.
        return State::Available;
    }
    let current = Some(status.observed_generation) == resource.metadata.generation;
    match (resource.spec.hibernated, status.phase.as_str()) {
        (true, "Hibernated") if current => State::Stopped,
        (true, _) => State::Stopping,
        (false, "Invalid") => State::Failed,
        (false, "" | "Creating" | "Hibernated" | "Hibernating" | "Backtracking") => {
            if has_served || status.epoch.is_some() { State::Starting } else { State::Creating }
        }
        (false, _) => State::Available,
    }
}

fn asks_for_backtrack(resource: &AuroraCluster) -> bool {
    pending(resource, ANNOTATION_BACKTRACK_TO).is_some()
}

fn follow(before: Option<Way>, resource: &AuroraCluster, status: &AuroraClusterStatus) -> Option<Way> {
    match (&status.requested_backtrack, before) {
        (Some(request), _) if request.stage != BacktrackStage::Preparing => Some(Way::Goes),
        (Some(_), _) => Some(Way::Asked),
        (None, _) if asks_for_backtrack(resource) => Some(Way::Asked),
        // It has not got further than the archive.
        (None, Some(Way::Asked | Way::Refused)) => Some(Way::Refused),
        (None, Some(Way::Goes) | None) => None,
    }
}

#[cfg(test)]
mod tests;

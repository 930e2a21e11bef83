//! Plans a rolling update in the least disruptive order: storage nodes, then replicas, then a switchover to
//! an updated instance, and finally the old writer. An upgrade therefore causes one failover.
//!
//! Invariants:
//! - A healthy pod is replaced only while all other pods are healthy, and every storage node has caught up
//!   with what its peers had when it started. A pod that fails to start therefore halts the rollout.
//! - An outdated pod that is unhealthy is replaced first. This costs no availability, and lets a corrected
//!   image reach the pod that the wrong image broke.
//! - No pod is replaced during a simulated fault, because the replacement would end that fault.

use crds::cluster::ClusterMode;
use crds::names::Component;
use crds::status::RequestedFailover;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::SignedDuration;

use super::{ReconcileStep, failover, settings, volumes};
use crate::child_cache::ObservedPod;
use crate::controller::build::BaseTemplates;
use crate::controller::build::base_templates::pod_revision;
use crate::controller::observe::{ObservedCluster, ObservedInstance, ObservedStorageNode};

/// How long the readiness of all pods must be unchanged before the writer is switched. kube-proxy syncs at
/// most once a second, so a recent change would delay routing to the new writer. The period also allows for
/// the one-second precision of readiness times.
const QUIET_PERIOD: SignedDuration = SignedDuration::from_secs(3);

/// The progress of a rolling update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RolloutProgress {
    pub(crate) updated: usize,
    pub(crate) pods: usize,
    /// What the rollout is doing or waiting for.
    pub(crate) message: String,
    /// Whether the rollout needs user intervention to continue.
    pub(crate) stalled: bool,
}

/// The state of one of the cluster's pods, as far as it matters for a rolling update.
struct RolloutPod<'a> {
    name: &'a str,
    pod: Option<&'a ObservedPod>,
    /// Whether the pod matches the spec.
    up_to_date: bool,
    /// Whether the pod is ready and, for a storage node, voting and caught up.
    is_healthy: bool,
    is_writer: bool,
}

enum RolloutAction<'a> {
    Replace(&'a ObservedPod),
    Switchover { to: &'a str },
    Wait(String),
    Stall(String),
}

/// Returns the next steps, the next state of the failover request, and the progress, which is `None` if all
/// pods are up to date.
pub(super) fn steps(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    failover: Option<RequestedFailover>,
) -> (Vec<ReconcileStep>, Option<RequestedFailover>, Option<RolloutProgress>) {
    if desired.hibernated {
        return (vec![], failover, None);
    }
    let members: Vec<RolloutPod> =
        storage_pods(desired, observed).chain(instance_pods(desired, observed)).collect();
    let serving = members.iter().all(|member| member.is_healthy);
    let in_progress = observed.status.updating.is_some();
    // A rollout in progress continues until the last replaced pod is healthy.
    if members.iter().all(|member| member.up_to_date) && (serving || !in_progress) {
        return (vec![], failover, None);
    }
    let (pods, updated) =
        (members.len(), members.iter().filter(|one| one.up_to_date && one.is_healthy).count());
    let rollout = |message: String, stalled| Some(RolloutProgress { updated, pods, message, stalled });
    match next_action(desired, observed, &members, failover.is_some()) {
        RolloutAction::Replace(pod) => {
            let (name, uid) = (pod.name.clone(), pod.uid.clone());
            let message = format!("replacing pod {name}");
            (vec![ReconcileStep::EvictPod { pod: name, uid }], failover, rollout(message, false))
        }
        RolloutAction::Switchover { to } => match failover::plan_switchover(desired, observed, to) {
            Ok((steps, request)) => (steps, Some(request), rollout(format!("failing over to {to}"), false)),
            Err(cause) => (vec![], failover, rollout(cause.to_string(), false)),
        },
        RolloutAction::Wait(reason) => (vec![], failover, rollout(reason, false)),
        RolloutAction::Stall(cause) => (vec![], failover, rollout(cause, true)),
    }
}

fn next_action<'a>(
    desired: &ValidatedCluster,
    observed: &'a ObservedCluster,
    members: &'a [RolloutPod<'a>],
    failover_pending: bool,
) -> RolloutAction<'a> {
    if observed.workloads.recreating_storage_set {
        // Do not evict a pod while its StatefulSet is being recreated, because nothing would replace the pod
        // until then.
        return RolloutAction::Wait("waiting for the storage StatefulSet to be recreated".to_owned());
    }
    let instances = observed.instances.iter().map(|one| (&one.name, &one.node));
    let mut nodes = instances.chain(observed.storage.iter().map(|one| (&one.name, &one.node)));
    if let Some((name, _)) = nodes.find(|(_, node)| node.fault.is_some()) {
        return RolloutAction::Wait(format!("waiting for the simulated fault of {name} to end"));
    }
    let replaceable =
        |member: &&RolloutPod| !member.up_to_date && member.pod.is_some_and(|pod| !pod.deleting);
    let down = |member: &&RolloutPod| !member.is_healthy && member.pod.is_some_and(|pod| !pod.ready);
    if let Some(pod) = members.iter().filter(replaceable).find(down).and_then(|member| member.pod) {
        return RolloutAction::Replace(pod);
    }
    if let Some(unhealthy) = members.iter().find(|member| !member.is_healthy) {
        // Ignore the failure of a pod that is already terminating.
        let failure = unhealthy.pod.filter(|pod| !pod.deleting).and_then(|pod| pod.failure.as_ref());
        return match failure {
            Some(failure) => RolloutAction::Stall(format!("{} fails to start: {failure}", unhealthy.name)),
            None => RolloutAction::Wait(format!("waiting for {} to become ready", unhealthy.name)),
        };
    }
    if failover_pending {
        return RolloutAction::Wait("waiting for the new writer".to_owned());
    }
    if desired.mode == ClusterMode::SingleMaster && observed.writer(desired).is_none() {
        return RolloutAction::Wait("waiting for a writer to be elected".to_owned());
    }
    let needs_no_switchover = desired.mode == ClusterMode::MultiMaster || desired.instances == 1;
    let mut outdated = members.iter().filter(replaceable);
    if let Some(pod) =
        outdated.find(|member| needs_no_switchover || !member.is_writer).and_then(|member| member.pod)
    {
        let is_storage_node = observed.storage.iter().any(|node| node.name == pod.name);
        return match is_storage_node && !instances_reach_all_storage(desired, observed, members) {
            true => RolloutAction::Wait(
                "waiting until the instances are connected to all storage nodes".to_owned(),
            ),
            false => RolloutAction::Replace(pod),
        };
    }
    // Only the writer is outdated, and all other pods are healthy.
    let mut successors: Vec<&ObservedInstance> =
        observed.instances.iter().filter(|one| one.ordinal < desired.instances).collect();
    successors.retain(|one| {
        members.iter().any(|member| member.name == one.name && member.up_to_date && !member.is_writer)
    });
    match successors.into_iter().min_by_key(|one| (desired.tier(one.ordinal), one.ordinal)) {
        Some(_) if !is_readiness_stable(observed, members) => {
            RolloutAction::Wait("waiting for endpoint changes to propagate before the failover".to_owned())
        }
        Some(successor) => RolloutAction::Switchover { to: &successor.name },
        None => RolloutAction::Wait("waiting for an updated replica to fail over to".to_owned()),
    }
}

/// Returns whether every instance is connected to all storage nodes. A restarted node counts toward an
/// instance's quorum only after the instance has reconnected, and writes need two of three nodes.
fn instances_reach_all_storage(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    members: &[RolloutPod],
) -> bool {
    let mut existing = observed.instances.iter().filter(|instance| instance.ordinal < desired.instances);
    existing.all(|instance| match instance.live_status().and_then(|status| status.storage_nodes) {
        Some(found) => usize::from(found) >= observed.storage.len(),
        None => is_readiness_stable(observed, members),
    })
}

fn is_readiness_stable(observed: &ObservedCluster, members: &[RolloutPod]) -> bool {
    let mut changes = members.iter().filter_map(|member| member.pod?.ready_changed);
    changes.all(|at| observed.now.duration_since(at) >= QUIET_PERIOD)
}

/// Returns the storage pods in descending ordinal order, which is how Kubernetes updates a StatefulSet.
fn storage_pods<'a>(
    desired: &'a ValidatedCluster,
    observed: &'a ObservedCluster,
) -> impl Iterator<Item = RolloutPod<'a>> {
    let target_revision = desired_revision(desired, Component::Storage);
    observed.storage.iter().rev().map(move |node: &ObservedStorageNode| RolloutPod {
        name: &node.name,
        pod: node.pod.as_ref(),
        up_to_date: is_up_to_date(node.pod.as_ref(), &observed.workloads.storage, &target_revision)
            && !volumes::needs_pod_restart(observed, node.pod.as_ref()),
        is_healthy: node.pod.as_ref().is_some_and(|pod| pod.ready && !pod.deleting)
            && node.is_voting()
            && node.node.has_caught_up(),
        is_writer: false,
    })
}

fn instance_pods<'a>(
    desired: &'a ValidatedCluster,
    observed: &'a ObservedCluster,
) -> impl Iterator<Item = RolloutPod<'a>> {
    let target_revision = desired_revision(desired, Component::Instance);
    let writer = observed.writer(desired).map(|(writer, _)| writer.ordinal);
    let existing = observed.instances.iter().rev().filter(|instance| instance.ordinal < desired.instances);
    existing.map(move |instance| RolloutPod {
        name: &instance.name,
        pod: instance.pod.as_ref(),
        up_to_date: is_up_to_date(instance.pod.as_ref(), &observed.workloads.instances, &target_revision)
            && settings::can_apply_settings_live(desired, observed, instance),
        is_healthy: observed.is_ready_and_unfenced(desired, instance),
        is_writer: writer == Some(instance.ordinal),
    })
}

fn desired_revision(desired: &ValidatedCluster, component: Component) -> String {
    pod_revision(desired, component, desired.image.as_deref().unwrap_or_default())
}

/// Returns whether a pod has the desired revision and follows the last requested restart. A missing pod counts as up to date, because it will be
/// created from the current template.
fn is_up_to_date(pod: Option<&ObservedPod>, pinned: &BaseTemplates, target_revision: &str) -> bool {
    let matches = |pod: &ObservedPod| {
        pod.revision.as_deref() == Some(target_revision)
            && (pinned.requested_restart.is_none() || pinned.requested_restart == pod.restarted_at)
    };
    pod.is_none_or(matches)
}

#[cfg(test)]
mod tests;

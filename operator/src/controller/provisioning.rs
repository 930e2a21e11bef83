//! Observes why pods do not exist or do not run. Kubernetes reports several of the causes only in events: a
//! StatefulSet that cannot create a pod, a PVC that cannot be provisioned, and a volume that cannot be mounted.
//!
//! Listing events is expensive for the API server, so they are not watched. They are listed only while a pod
//! has been waiting for some seconds, and less often the longer it waits.

use crds::auto_pause::AutoPauseStage;
use crds::conditions::ConditionType;
use crds::names::Component;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use super::build::workload::stateful_set_name;
use super::observe::ObservedCluster;
use super::volume_snapshots::error_message;
use super::volumes::VolumeClaimSize;
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObservedPod};
use crate::context::Context;

/// How long a pod may wait before the operator looks for a cause. It is also the shortest polling interval.
pub(crate) const GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(5);
const POLL_INTERVAL_MAX: SignedDuration = SignedDuration::from_secs(60);
/// Maximum number of events that one request returns.
const EVENTS_MAX: u32 = 1000;

const STATEFUL_SET_EVENTS: &str = "involvedObject.kind=StatefulSet,reason=FailedCreate";
/// `FailedBinding` has the type `Normal`, so the selector cannot ask for warnings only.
const CLAIM_EVENTS: &str = "involvedObject.kind=PersistentVolumeClaim,reason!=WaitForFirstConsumer,reason!=WaitForPodScheduled,reason!=Provisioning,reason!=ProvisioningSucceeded";
const POD_EVENTS: &str =
    "involvedObject.kind=Pod,type=Warning,reason!=Unhealthy,reason!=FailedScheduling,reason!=BackOff";

/// The events and PVCs that were last read for a cluster's waiting pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedProvisioning {
    /// The resource's generation, and the name and UID of each waiting pod.
    subject: (i64, Vec<(String, Option<String>)>),
    /// When `subject` last changed; `None` if no pod is waiting.
    since: Option<Timestamp>,
    read_at: Option<Timestamp>,
    pub(crate) events: Vec<ObservedEvent>,
    pub(crate) unbound_claims: Vec<UnboundClaim>,
    /// The error message if the events or the PVCs could not be listed.
    pub(crate) read_error: Option<String>,
}

/// A Kubernetes event about a StatefulSet, a pod or a PVC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedEvent {
    pub(crate) object_uid: String,
    pub(crate) reason: String,
    pub(crate) message: String,
    pub(crate) is_warning: bool,
    pub(crate) last_seen: Timestamp,
}

/// A PVC that has no volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UnboundClaim {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) created: Option<Timestamp>,
    pub(crate) class: Option<String>,
    pub(crate) requested: String,
    /// Whether the PVC names a volume or a data source, in which case deleting it may lose data.
    pub(crate) refers_to_data: bool,
}

/// The part that a pod plays in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodRole {
    Storage,
    Instance,
    Archive,
}

/// A pod that its StatefulSet has not created, or in which a container is not running.
#[derive(Clone, Debug)]
pub(crate) struct WaitingPod<'a> {
    pub(crate) name: String,
    pub(crate) role: PodRole,
    pub(crate) pod: Option<&'a ObservedPod>,
    pub(crate) stateful_set_uid: &'a str,
}

impl WaitingPod<'_> {
    /// Returns the name of the PVC that may keep the pod from being scheduled.
    pub(crate) fn awaited_claim(&self) -> Option<String> {
        let is_unscheduled = self.pod.is_some_and(|pod| pod.node.is_none());
        (is_unscheduled && self.role != PodRole::Instance).then(|| format!("data-{}", self.name))
    }

    /// Returns whether the pod is scheduled, but has neither an IP address nor a failure in its status.
    pub(crate) fn is_being_set_up(&self) -> bool {
        self.pod.is_some_and(|pod| pod.node.is_some() && pod.address.is_none() && pod.failure.is_none())
    }
}

/// Returns the waiting pods: first the storage nodes, then the instances, then the archive.
pub(crate) fn waiting_pods<'a>(
    desired: &ValidatedCluster,
    observed: &'a ObservedCluster,
) -> Vec<WaitingPod<'a>> {
    let storage = observed.storage.iter();
    let storage =
        storage.map(|one| (one.name.clone(), PodRole::Storage, one.pod.as_ref(), one.node.reachable));
    let is_paused = super::plan::auto_pause::stage(desired, observed) == AutoPauseStage::Paused;
    let instances = observed.instances.iter().filter(|one| one.ordinal < desired.instances && !is_paused);
    let instances =
        instances.map(|one| (one.name.clone(), PodRole::Instance, one.pod.as_ref(), one.node.reachable));
    let archive = (
        format!("{}-0", desired.name.archive_stateful_set()),
        PodRole::Archive,
        observed.archive.as_ref().map(|archive| &archive.pod),
        observed.archive.as_ref().is_some_and(|archive| archive.node.reachable),
    );
    let mut waiting = Vec::new();
    for (name, role, pod, is_reachable) in storage.chain(instances).chain([archive]) {
        let set = match role {
            PodRole::Storage => stateful_set_name(desired, Component::Storage),
            PodRole::Instance => stateful_set_name(desired, Component::Instance),
            PodRole::Archive => desired.name.archive_stateful_set(),
        };
        if let Some(set) = observed.children.get(&ChildRef { kind: ChildKind::StatefulSet, name: set })
            && pod.is_none_or(|pod| !pod.ready && !pod.deleting && (!is_reachable || pod.sidecar_fails))
        {
            waiting.push(WaitingPod { name, role, pod, stateful_set_uid: set.version.uid() });
        }
    }
    waiting
}

impl ObservedProvisioning {
    /// Returns the polling interval, which grows while nothing changes. Returns `None` if no pod is waiting.
    pub(crate) fn poll_interval(&self, now: Timestamp) -> Option<SignedDuration> {
        Some((now.duration_since(self.since?) / 4).clamp(GRACE_PERIOD, POLL_INTERVAL_MAX))
    }

    fn is_read_due(&self, now: Timestamp) -> bool {
        let last = self.read_at.max(self.since);
        last.zip(self.poll_interval(now)).is_some_and(|(last, interval)| now.duration_since(last) >= interval)
    }
}

/// Updates `observed.cache.provisioning`. A failed request does not fail the reconciliation, because the result
/// only explains the status.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    observed: &mut ObservedCluster,
) {
    let waiting = if desired.hibernated { vec![] } else { waiting_pods(desired, observed) };
    if waiting.is_empty() {
        observed.cache.provisioning = ObservedProvisioning::default();
        return;
    }
    let mut next = observed.cache.provisioning.clone();
    // After a restart of the operator, read at once, so that the status keeps the cause that it had.
    let degraded = ConditionType::Degraded.to_string();
    let was_degraded =
        observed.status.conditions.iter().any(|one| one.condition_type == degraded && one.status == "True");
    let resumes = was_degraded && context.reconcile_state(at, &observed.owner.uid).reconciliations == 0;
    let pods = waiting.iter().map(|one| (one.name.clone(), one.pod.map(|pod| pod.uid.clone())));
    let subject = (observed.generation, pods.collect());
    if next.subject != subject {
        (next.subject, next.since) = (subject, Some(observed.now));
    }
    if resumes || next.is_read_due(observed.now) {
        next.read_at = Some(observed.now);
        next.read_error = read(context, at, &waiting, &mut next).await.err().as_ref().map(error_message);
    }
    observed.cache.provisioning = next;
}

/// Lists only the kinds of objects that can explain the state of the `waiting` pods.
async fn read(
    context: &Context,
    at: &ClusterRef,
    waiting: &[WaitingPod<'_>],
    into: &mut ObservedProvisioning,
) -> Result<(), kube::Error> {
    let awaited: Vec<String> = waiting.iter().filter_map(WaitingPod::awaited_claim).collect();
    into.unbound_claims = if awaited.is_empty() {
        vec![]
    } else {
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
        let claims = claims.list(&ListParams::default()).await?.items;
        claims.iter().filter(|claim| awaited.contains(&claim.name_any())).filter_map(unbound_claim).collect()
    };
    let missing = waiting.iter().filter(|one| one.pod.is_none());
    let being_set_up = waiting.iter().filter(|one| one.is_being_set_up());
    let queries: [(&str, Vec<&str>); 3] = [
        (STATEFUL_SET_EVENTS, missing.map(|one| one.stateful_set_uid).collect()),
        (CLAIM_EVENTS, into.unbound_claims.iter().map(|claim| claim.uid.as_str()).collect()),
        (POD_EVENTS, being_set_up.filter_map(|one| Some(one.pod?.uid.as_str())).collect()),
    ];
    let api: Api<Event> = Api::namespaced(context.client.clone(), &at.namespace);
    let mut events = Vec::new();
    for (selector, uids) in queries {
        if uids.is_empty() {
            continue;
        }
        let listed = api.list(&ListParams::default().fields(selector).limit(EVENTS_MAX)).await?.items;
        let listed = listed.into_iter().filter_map(observed_event);
        events.extend(listed.filter(|event| uids.contains(&event.object_uid.as_str())));
    }
    into.events = events;
    Ok(())
}

fn unbound_claim(claim: &PersistentVolumeClaim) -> Option<UnboundClaim> {
    let spec = claim.spec.as_ref()?;
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    (phase != Some("Bound")).then(|| UnboundClaim {
        name: claim.name_any(),
        uid: claim.uid().unwrap_or_default(),
        created: claim.creation_timestamp().map(|created| created.0),
        class: spec.storage_class_name.clone(),
        requested: VolumeClaimSize::from_pvc(claim).requested,
        refers_to_data: spec.volume_name.is_some() || spec.data_source.is_some(),
    })
}

fn observed_event(event: Event) -> Option<ObservedEvent> {
    let times = [
        event.last_timestamp.map(|time| time.0),
        event.series.and_then(|series| series.last_observed_time).map(|time| time.0),
        event.event_time.map(|time| time.0),
    ];
    Some(ObservedEvent {
        object_uid: event.involved_object.uid?,
        reason: event.reason?,
        message: event.message?,
        is_warning: event.type_.as_deref() == Some("Warning"),
        last_seen: times.into_iter().flatten().max()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_start_after_the_grace_period_and_slow_down_to_one_a_minute() {
        let at = |second| Timestamp::from_second(second).unwrap();
        assert!(!ObservedProvisioning::default().is_read_due(at(100)), "no pod is waiting");
        let mut state = ObservedProvisioning { since: Some(at(0)), ..Default::default() };
        let mut reads = Vec::new();
        for second in 0..3600 {
            if state.is_read_due(at(second)) {
                state.read_at = Some(at(second));
                reads.push(second);
            }
        }
        assert_eq!(reads[..3], [5, 10, 15]);
        assert_eq!(reads.iter().filter(|second| **second >= 600).count(), 50);
    }
}

//! Computes a cluster's next status from the observed state and the outcome of the reconciliation, writes it,
//! and emits events for the transitions.

mod auto_pause;
mod backtrack;
mod backup;
mod blockers;
pub(crate) mod bootstrap;
mod causes;
mod faults;
mod hibernation;
mod name_conflicts;
mod parameters;
mod pending_changes;
mod protection;
mod ready_gates;
pub(crate) mod replication;
pub(crate) mod setup;
mod snapshots;
mod tables;
mod volumes;
mod writes;

use std::collections::BTreeMap;

use crds::auto_pause::AutoPauseStage;
use crds::cluster::{API_VERSION, AuroraCluster, ClusterMode, KIND};
use crds::conditions::{ConditionReason, ConditionType, EventReason, Phase};
use crds::names::{ANNOTATION_PAUSED, Component};
use crds::status::{
    AuroraClusterStatus, Condition, EndpointsStatus, FailoverSummary, InstanceSummary, StorageNodeSummary,
    StorageSummary,
};
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Api, Resource, ResourceExt};
use node_api::{InstanceState, MYSQL_PORT, Role, TakeoverReason};
use serde_json::json;
use tracing::warn;

use super::apply::ReconcileOutcome;
use super::build::disruption_budget::write_quorum;
use super::observe::{ObservedCluster, ObservedInstance, ObservedStorageNode};
use super::plan::backtrack::{active_backtrack, incomplete_backtrack};
use super::plan::rollout::RolloutProgress;
use super::plan::settings::rejected_parameters;
use super::plan::snapshots::created_snapshot;
use crate::child_cache::ClusterRef;
use crate::context::{Context, FIELD_MANAGER};
use crate::node_status::round_up_lag;
use writes::WriterHealth;

/// A Kubernetes event that has not been published yet.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClusterEvent {
    pub(crate) kind: EventType,
    pub(crate) reason: EventReason,
    pub(crate) message: String,
}

/// Computes the cluster's next status.
pub(crate) fn next_status(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
    operator_image: &str,
) -> AuroraClusterStatus {
    let old = &observed.status;
    let desired_instances =
        || observed.instances.iter().filter(|instance| instance.ordinal < desired.instances);
    let ready = || desired_instances().filter(|instance| observed.is_ready_and_unfenced(desired, instance));
    let voting = observed.storage.iter().filter(|node| node.is_voting()).count();
    let quorum = voting >= usize::from(write_quorum(desired));
    let writer = observed.writer(desired);
    let health = ClusterHealth {
        instances: usize::from(desired.instances),
        ready: ready().count(),
        storage: usize::from(desired.storage_nodes),
        voting,
        quorum,
        writers: WriterHealth::new(desired, observed),
    };
    // A writer that cannot commit keeps a ready pod, and has its own reason in the conditions.
    let usable = ready().filter(|instance| !health.writers.is_disconnected(&instance.name)).count();
    let was_ready = was_ready(old) || is_backtrack_degraded(observed);
    let mut conditions = health.conditions(was_ready, observed);
    if desired.hibernated {
        conditions = hibernation::conditions(&health, observed);
    }
    let auto_pause = super::plan::auto_pause::next_status(desired, observed);
    let pause_stage = auto_pause.as_ref().map(|status| status.stage).unwrap_or_default();
    auto_pause::override_conditions(&mut conditions, pause_stage, &health, observed);
    conditions.extend(feature_conditions(desired, observed, outcome));
    blockers::override_conditions(&mut conditions, desired, observed, outcome);
    name_conflicts::override_conditions(&mut conditions, observed, &outcome.conflicts);
    let (earliest_restorable_time, latest_restorable_time) = backtrack::restorable_times(desired, observed);
    // After a backtrack, epoch numbers are reused, so clear the recorded writer and its epoch. Also clear
    // them for a pause, so that the resume is not recorded as a failover.
    let keeps_writer = desired.mode == ClusterMode::SingleMaster
        && active_backtrack(observed).is_none()
        && pause_stage != AutoPauseStage::Paused;
    let phase = hibernation::phase(desired, observed).or(auto_pause::phase(pause_stage, &health));
    let status = AuroraClusterStatus {
        observed_generation: observed.generation,
        phase: phase.unwrap_or_else(|| health.phase(was_ready)).to_string(),
        updating: outcome.rollout.as_ref().map(|rollout| format!("{}/{}", rollout.updated, rollout.pods)),
        upgrade_available: desired
            .image
            .as_ref()
            .filter(|image| *image != operator_image)
            .map(|_| operator_image.to_owned()),
        auto_pause,
        ready: format!("{usable}/{}", desired.instances),
        // While there is no writer, keep the last writer in the status. The `WriterAvailable` condition
        // reports that it was lost.
        writer: writer
            .map(|(writer, _)| writer.name.clone())
            .or_else(|| old.writer.clone())
            .filter(|_| keeps_writer),
        epoch: writer.map(|(_, epoch)| epoch_to_i64(epoch)).or(old.epoch).filter(|_| keeps_writer),
        endpoints: endpoints(desired, observed),
        instances: observed.instances.iter().map(|i| instance_summary(desired, observed, i)).collect(),
        instance_count: i32::try_from(observed.instances.iter().filter(|i| i.pod.is_some()).count())
            .unwrap_or(i32::MAX),
        selector: selector(desired),
        storage: StorageSummary {
            ready: format!("{voting}/{}", desired.storage_nodes),
            quorum,
            size: volumes::storage_size(desired, observed),
            archive_size: volumes::archive_size(desired, observed),
            nodes: observed.storage.iter().map(storage_summary).collect(),
        },
        faults: faults::summaries(observed),
        last_failover: last_failover(old, writer, observed.now),
        requested_failover: outcome.requested_failover.clone(),
        requested_backtrack: outcome.requested_backtrack.clone(),
        incomplete_backtrack: incomplete_backtrack(observed, outcome.requested_backtrack.as_ref()),
        handled_annotations: old.handled_annotations.clone(),
        operations: super::plan::operations::next_history(desired, observed, outcome),
        earliest_restorable_time,
        latest_restorable_time,
        backup: backup::backup_summary(desired, observed),
        snapshots: snapshots::snapshot_summaries(desired, observed),
        snapshot_made: created_snapshot(observed).map(str::to_owned),
        bootstrap_time: bootstrap::bootstrap_time(desired, observed),
        setup: setup::setup_status(desired, observed),
        credentials_secret: desired.secret_name.clone(),
        conditions,
    };
    ready_gates::apply_gates(status, desired, observed, outcome)
}

/// Returns the conditions that do not depend on the health of the instances and storage nodes.
fn feature_conditions(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> Vec<Condition> {
    let updating = if observed.paused {
        paused_condition()
    } else {
        updating_condition(outcome.rollout.as_ref(), &rejected_parameters(desired, observed))
    };
    let drafts = [
        Some(updating),
        Some(volumes::resizing_condition(desired, observed, outcome)),
        observed.protection.map(protection::protection_condition),
        backtrack::condition(desired, observed),
        bootstrap::bootstrapped_condition(desired, observed),
        setup::condition(desired, observed, ConditionType::Imported),
        setup::condition(desired, observed, ConditionType::DatabasesApplied),
        setup::condition(desired, observed, ConditionType::UsersApplied),
        setup::condition(desired, observed, ConditionType::InitSQLApplied),
        replication::condition(desired, observed),
        replication::replaced_condition(observed),
        backup::condition(desired, observed),
        snapshots::condition(desired, observed, outcome),
        parameters::warning_condition(desired, observed),
        tables::warning_condition(observed),
    ];
    let finish =
        |draft: ConditionDraft| draft.into_condition(&observed.status, observed.generation, observed.now);
    drafts.into_iter().flatten().map(finish).collect()
}

/// Returns the status for a cluster with an invalid spec. Fields that are not affected keep their previous
/// values.
pub(crate) fn invalid_spec_status(
    cluster: &AuroraCluster,
    message: &str,
    now: Timestamp,
) -> AuroraClusterStatus {
    let old = cluster.status.clone().unwrap_or_default();
    let generation = cluster.metadata.generation.unwrap_or_default();
    let draft_for = |kind, state, reason| ConditionDraft { kind, state, reason, message: message.to_owned() };
    let drafts = [
        draft_for(ConditionType::Ready, false, ConditionReason::InvalidSpec),
        draft_for(ConditionType::Degraded, true, ConditionReason::InvalidSpec),
    ];
    let mut conditions: Vec<Condition> =
        drafts.into_iter().map(|draft| draft.into_condition(&old, generation, now)).collect();
    let retained =
        old.conditions.iter().filter(|o| conditions.iter().all(|c| c.condition_type != o.condition_type));
    let retained: Vec<Condition> = retained.cloned().collect();
    conditions.extend(retained);
    AuroraClusterStatus {
        observed_generation: generation,
        phase: Phase::Invalid.to_string(),
        // The stages do not advance while the spec is invalid, so give the endpoints back to running instances.
        auto_pause: old.auto_pause.clone().filter(|status| status.stage == AutoPauseStage::Paused),
        conditions,
        ..old
    }
}

/// Returns whether the cluster has been fully available since it last started.
fn was_ready(old: &AuroraClusterStatus) -> bool {
    !matches!(old.phase.as_str(), "" | "Creating" | "Invalid" | "Hibernating" | "Hibernated" | "Backtracking")
}

/// Returns whether a backtrack has just finished with a pod missing. The pod may stay missing for a long
/// time, so the phase must not be `Creating`.
fn is_backtrack_degraded(observed: &ObservedCluster) -> bool {
    let mut pods = observed.instances.iter().filter_map(|instance| instance.pod.as_ref());
    observed.status.phase == Phase::Backtracking.to_string()
        && (!observed.storage.iter().all(ObservedStorageNode::is_voting) || pods.any(|pod| pod.deleting))
}

/// The counts and flags from which the phase and the main conditions are derived.
#[derive(Clone, Debug)]
struct ClusterHealth {
    instances: usize,
    ready: usize,
    storage: usize,
    voting: usize,
    quorum: bool,
    writers: WriterHealth,
}

impl ClusterHealth {
    fn is_fully_healthy(&self) -> bool {
        self.quorum
            && self.writers.has_writer()
            && self.writers.disconnection().is_none()
            && self.ready >= self.instances
            && self.voting >= self.storage
    }

    fn phase(&self, was_ready: bool) -> Phase {
        if self.is_fully_healthy() {
            Phase::Available
        } else if !was_ready {
            Phase::Creating
        } else if !self.quorum {
            Phase::QuorumLost
        } else if !self.writers.has_writer() {
            Phase::FailingOver
        } else if !self.writers.has_connected_writer() {
            Phase::QuorumLost
        } else {
            Phase::Degraded
        }
    }

    /// Returns a reason and a message for each way in which the cluster falls short of its spec.
    fn describe_problems(&self, unhealthy: &[&str]) -> Vec<(ConditionReason, String)> {
        let mut problems = Vec::new();
        if self.voting < self.storage {
            let mut text = format!("{} of {} storage nodes are healthy", self.voting, self.storage);
            if !unhealthy.is_empty() {
                text = format!("{text} (unavailable: {})", unhealthy.join(", "));
            }
            problems.push((ConditionReason::StorageUnavailable, text));
        }
        if !self.writers.has_writer() {
            problems.push((ConditionReason::NoWriter, "no instance accepts writes".to_owned()));
        }
        if self.ready < self.instances {
            let text = format!("{} of {} instances are ready", self.ready, self.instances);
            problems.push((ConditionReason::InstancesUnavailable, text));
        }
        // Without a quorum of healthy storage nodes, the writers' connections are not the problem.
        let disconnection = self.writers.disconnection().filter(|_| self.quorum);
        problems.extend(disconnection.map(|text| (ConditionReason::StorageUnreachable, text)));
        problems
    }

    fn conditions(&self, was_ready: bool, observed: &ObservedCluster) -> Vec<Condition> {
        let (old, generation, now) = (&observed.status, observed.generation, observed.now);
        let unhealthy = observed.storage.iter().filter(|node| was_ready && !node.is_voting());
        let problems = self.describe_problems(&unhealthy.map(|node| node.name.as_str()).collect::<Vec<_>>());
        let text = problems.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join("; ");
        let all_ready = "all instances are ready and all storage nodes are healthy".to_owned();
        let first_reason = problems.first().map_or(ConditionReason::AsSpecified, |(reason, _)| *reason);
        let starting = match first_reason {
            ConditionReason::StorageUnavailable => ConditionReason::StorageStarting,
            _ => ConditionReason::InstancesStarting,
        };
        let is_complete = self.is_fully_healthy();
        let reason_if_missing = if was_ready { first_reason } else { starting };
        let drafts = [
            ConditionDraft {
                kind: ConditionType::Ready,
                state: is_complete,
                reason: if is_complete { ConditionReason::AsSpecified } else { reason_if_missing },
                message: if is_complete { all_ready.clone() } else { text.clone() },
            },
            self.writers.condition(self.quorum),
            ConditionDraft {
                kind: ConditionType::StorageQuorum,
                state: self.quorum,
                reason: if self.quorum {
                    ConditionReason::QuorumReached
                } else {
                    ConditionReason::QuorumLost
                },
                message: format!("{} of {} storage nodes are healthy", self.voting, self.storage),
            },
            ConditionDraft {
                kind: ConditionType::Progressing,
                state: !is_complete,
                reason: if is_complete { ConditionReason::AsSpecified } else { starting },
                message: if is_complete { all_ready.clone() } else { text.clone() },
            },
            ConditionDraft {
                kind: ConditionType::Degraded,
                state: was_ready && !is_complete,
                reason: if was_ready && !is_complete {
                    first_reason
                } else {
                    ConditionReason::NothingMissing
                },
                message: if was_ready && !is_complete {
                    text
                } else {
                    "no instance or storage node has failed".into()
                },
            },
        ];
        drafts.into_iter().map(|draft| draft.into_condition(old, generation, now)).collect()
    }
}

fn updating_condition(
    rollout: Option<&RolloutProgress>,
    refused: &BTreeMap<String, String>,
) -> ConditionDraft {
    let (reason, message) = match rollout {
        None if !refused.is_empty() => {
            let each = refused.iter().map(|(name, cause)| format!("{name}: {cause}"));
            let each = each.collect::<Vec<_>>().join("; ");
            (
                ConditionReason::ParametersRefused,
                format!("these parameters were rejected and are not applied: {each}"),
            )
        }
        None => (ConditionReason::UpToDate, "all pods are up to date".to_owned()),
        Some(RolloutProgress { updated, pods, message: now, stalled }) => {
            let reason = if *stalled { ConditionReason::Stalled } else { ConditionReason::Replacing };
            (reason, format!("{updated} of {pods} pods are up to date; {now}"))
        }
    };
    ConditionDraft { kind: ConditionType::Updating, state: rollout.is_some(), reason, message }
}

fn paused_condition() -> ConditionDraft {
    let message = format!(
        "reconciliation is paused by the annotation {ANNOTATION_PAUSED}; only endpoints are still updated"
    );
    ConditionDraft { kind: ConditionType::Updating, state: false, reason: ConditionReason::Paused, message }
}

/// A condition without its transition time and observed generation.
struct ConditionDraft {
    kind: ConditionType,
    state: bool,
    reason: ConditionReason,
    message: String,
}

impl ConditionDraft {
    /// Completes the condition, keeping the last transition time if the status has not changed.
    fn into_condition(self, old: &AuroraClusterStatus, generation: i64, now: Timestamp) -> Condition {
        let condition_type = self.kind.to_string();
        let status = if self.state { "True" } else { "False" };
        let before = old.conditions.iter().find(|c| c.condition_type == condition_type && c.status == status);
        let since = before.map(|before| before.last_transition_time.clone());
        Condition {
            condition_type,
            status: status.to_owned(),
            reason: self.reason.to_string(),
            message: self.message,
            last_transition_time: since.unwrap_or_else(|| format_seconds(now)),
            observed_generation: generation,
        }
    }
}

fn format_seconds(now: Timestamp) -> String {
    Timestamp::from_second(now.as_second()).unwrap_or(now).to_string()
}

fn epoch_to_i64(epoch: u64) -> i64 {
    i64::try_from(epoch).unwrap_or(i64::MAX)
}

fn endpoints(desired: &ValidatedCluster, observed: &ObservedCluster) -> EndpointsStatus {
    if observed.role.has_lost_own_endpoints() {
        return EndpointsStatus::default();
    }
    let public = observed.role.current_inherited_name().unwrap_or(&desired.name);
    let (domain, namespace) = (&observed.cluster_domain, &observed.owner.namespace);
    let address = |service: &str| format!("{}:{MYSQL_PORT}", domain.host(service, namespace));
    let single = desired.mode == ClusterMode::SingleMaster;
    let instance = |ordinal| (desired.name.instance(ordinal), address(&public.instance(ordinal)));
    EndpointsStatus {
        cluster: single.then(|| address(&public.cluster_endpoint())),
        reader: single.then(|| address(&public.reader_endpoint())),
        instances: (0..desired.instances).map(instance).collect(),
    }
}

fn selector(desired: &ValidatedCluster) -> String {
    let labels = desired.name.selector(Component::Instance);
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

fn instance_summary(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    instance: &ObservedInstance,
) -> InstanceSummary {
    let (live_status, writer) = (instance.live_status(), observed.writer(desired).map(|(writer, _)| writer));
    let role = match live_status.map(|status| status.role) {
        // If two instances claim to be the writer, the one with the older epoch has been fenced.
        Some(Role::Writer) if writer.is_some_and(|writer| writer.name != instance.name) => "fenced",
        Some(Role::Writer) => "writer",
        Some(Role::Reader) => "reader",
        None => "unknown",
    };
    let state = live_status.map_or("unreachable", |status| match status.state {
        InstanceState::Starting => "starting",
        InstanceState::Recovering => "recovering",
        InstanceState::Available if !instance.lacks_write_quorum(desired) => "available",
        InstanceState::Available | InstanceState::Isolated => "isolated",
        InstanceState::Stopping => "stopping",
    });
    InstanceSummary {
        name: instance.name.clone(),
        role: role.to_owned(),
        state: state.to_owned(),
        ready: observed.is_ready_and_unfenced(desired, instance),
        lag_milliseconds_at_most: live_status.and_then(|status| status.lag_ms).map(round_up_lag),
        zone: instance
            .pod
            .as_ref()
            .and_then(|pod| pod.zone.clone())
            .or_else(|| live_status.and_then(|status| status.zone.clone())),
    }
}

fn storage_summary(node: &ObservedStorageNode) -> StorageNodeSummary {
    let zone = node.pod.as_ref().and_then(|pod| pod.zone.clone());
    StorageNodeSummary {
        name: node.name.clone(),
        voting: node.is_voting(),
        zone: zone.or_else(|| node.live_status().and_then(|status| status.zone.clone())),
    }
}

/// Returns the most recent failover. Every new writer epoch counts as a failover, except the epoch of the
/// cluster's first writer.
fn last_failover(
    old: &AuroraClusterStatus,
    writer: Option<(&ObservedInstance, u64)>,
    now: Timestamp,
) -> Option<FailoverSummary> {
    let before = || old.last_failover.clone();
    let Some((writer, epoch)) = writer else { return before() };
    let (Some(old_writer), Some(old_epoch)) = (&old.writer, old.epoch) else { return before() };
    if epoch_to_i64(epoch) <= old_epoch {
        return before();
    }
    let takeover = writer.live_status().and_then(|status| status.takeover.clone());
    let reason = takeover.as_ref().map_or("Unknown", |takeover| match takeover.reason {
        TakeoverReason::FirstStart => "FirstStart",
        TakeoverReason::Resigned => "Resigned",
        TakeoverReason::Disconnected => "Disconnected",
        TakeoverReason::Silent => "Silent",
    });
    Some(FailoverSummary {
        from: Some(old_writer.clone()),
        to: writer.name.clone(),
        reason: reason.to_owned(),
        // The duration is a float reported by a node and may be out of range, so the saturating `as` cast is
        // intended.
        milliseconds: takeover.map(|takeover| takeover.milliseconds.max(0.0).round() as i64),
        time: format_seconds(now),
    })
}

/// Returns the events for the transition from one status to the next.
pub(crate) fn transition_events(old: &AuroraClusterStatus, new: &AuroraClusterStatus) -> Vec<ClusterEvent> {
    let is = |status: &AuroraClusterStatus, kind: ConditionType| {
        let kind = kind.to_string();
        status.conditions.iter().find(|c| c.condition_type == kind).map(|c| c.status == "True")
    };
    if let Some(event) =
        hibernation::override_events(old, new).or_else(|| auto_pause::override_events(old, new))
    {
        return event;
    }
    let mut events = Vec::new();
    let mut emit = |kind, reason, text: String| events.push(ClusterEvent { kind, reason, message: text });
    faults::emit_events(old, new, &mut emit);
    let changed = |kind| (is(old, kind).unwrap_or(false), is(new, kind).unwrap_or(false));
    if let (true, false) = changed(ConditionType::StorageQuorum) {
        let text = format!("writes are blocked: only {} storage nodes are healthy", new.storage.ready);
        emit(EventType::Warning, EventReason::StorageQuorumLost, text);
    }
    if let (true, (false, true)) = (was_ready(old), changed(ConditionType::StorageQuorum)) {
        let text = format!("write quorum restored: {} storage nodes are healthy", new.storage.ready);
        emit(EventType::Normal, EventReason::StorageQuorumRestored, text);
    }
    writes::emit_events(old, new, &mut emit);
    if let (Some(writer), Some(epoch)) = (&new.writer, new.epoch)
        && old.epoch != new.epoch
    {
        let new_failover =
            new.last_failover.as_ref().filter(|failover| old.last_failover.as_ref() != Some(*failover));
        let text = match new_failover {
            Some(FailoverSummary { from: Some(from), reason, milliseconds: Some(ms), .. }) => {
                format!("{writer} took over from {from} with epoch {epoch} in {ms} ms ({reason})")
            }
            Some(FailoverSummary { from: Some(from), .. }) => {
                format!("{writer} took over from {from} with epoch {epoch}")
            }
            Some(_) | None => format!("{writer} became the writer with epoch {epoch}"),
        };
        emit(EventType::Normal, EventReason::WriterPromoted, text);
    }
    emit_rollout_events(old, new, &mut emit);
    volumes::emit_events(old, new, &mut emit);
    blockers::emit_events(old, new, &mut emit);
    name_conflicts::emit_events(old, new, &mut emit);
    parameters::emit_events(old, new, &mut emit);
    tables::emit_events(old, new, &mut emit);
    replication::emit_events(old, new, &mut emit);
    protection::emit_events(old, new, &mut emit);
    if let (false, true) = changed(ConditionType::Ready) {
        let text = format!(
            "the cluster is ready: {} instances are ready and {} storage nodes are healthy",
            new.ready, new.storage.ready
        );
        emit(EventType::Normal, EventReason::BecameReady, text);
    }
    events
}

fn find_condition(status: &AuroraClusterStatus, kind: ConditionType) -> Condition {
    let kind = kind.to_string();
    status.conditions.iter().find(|one| one.condition_type == kind).cloned().unwrap_or_default()
}

/// Emits events when a rolling update starts, stalls or finishes, and when parameters are rejected.
fn emit_rollout_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, ConditionType::Updating));
    let [stalled, refused] =
        [ConditionReason::Stalled, ConditionReason::ParametersRefused].map(|reason| reason.to_string());
    if now.reason == refused && before.message != now.message {
        emit(EventType::Warning, EventReason::ParametersRefused, now.message.clone());
    }
    match (before.status == "True", now.status == "True") {
        (false, true) => emit(EventType::Normal, EventReason::UpdateStarted, now.message.clone()),
        (true, false) => emit(EventType::Normal, EventReason::UpdateFinished, now.message.clone()),
        (true, true) | (false, false) => {}
    }
    if now.reason == stalled && before.reason != stalled {
        emit(EventType::Warning, EventReason::UpdateStalled, now.message);
    }
}

/// Writes the status if it has changed, and publishes the events. A lost event does not fail the
/// reconciliation.
///
/// # Errors
///
/// Fails if the API server rejects the status.
pub(crate) async fn write_status(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
    status: &AuroraClusterStatus,
) -> Result<(), kube::Error> {
    debug_assert_eq!(cluster.name_any(), at.name, "the status must be written to the observed cluster");
    // Publish rejection events before writing the status, because the kubectl plugin treats a request that
    // ends without such an event as a success. Publish the `Backtracked` event after writing the status, so
    // that a reconciliation of a stale resource does not report it again.
    let (after, before): (Vec<_>, Vec<_>) =
        outcome.events.iter().partition(|event| event.reason == EventReason::Backtracked);
    for event in transition_events(&observed.status, status).iter().chain(before) {
        publish_event(context, &cluster.object_ref(&()), event).await;
    }
    // During a backtrack, write the status only if the resource version is unchanged. A stale write could
    // rewind the backtrack and change the start time of its last stage, by which the disks identify it.
    let backtracks = |status: &AuroraClusterStatus| {
        status.requested_backtrack.is_some() || status.incomplete_backtrack.is_some()
    };
    // A stale write could also erase the record of an operation, which would then run again.
    let has_operations = !observed.operations.is_empty() || !status.operations.is_empty();
    // The same applies to the stages of auto-pause.
    let has_stages = observed.status.auto_pause.is_some() || status.auto_pause.is_some();
    let needs_version = has_operations || has_stages || backtracks(&observed.status) || backtracks(status);
    let version = outcome.version.as_deref().filter(|_| needs_version);
    if cluster.status.as_ref() == Some(status) || patch_status(context, cluster, status, version).await? {
        for event in after {
            publish_event(context, &cluster.object_ref(&()), event).await;
        }
    }
    Ok(())
}

/// Applies the complete status, with `version` as a precondition if it is given. Returns false if the
/// resource has changed or was deleted.
///
/// # Errors
///
/// Fails if the API server rejects the status.
pub(crate) async fn patch_status(
    context: &Context,
    cluster: &AuroraCluster,
    status: &AuroraClusterStatus,
    version: Option<&str>,
) -> Result<bool, kube::Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &namespace);
    // Only `ReconcileStep::RecordHandled` writes `handled_annotations`.
    let status = AuroraClusterStatus { handled_annotations: BTreeMap::new(), ..status.clone() };
    let mut body = json!({ "apiVersion": API_VERSION, "kind": KIND, "status": status });
    if let Some(version) = version {
        body["metadata"] = json!({ "resourceVersion": version });
    }
    let parameters = PatchParams::apply(FIELD_MANAGER).force();
    match clusters.patch_status(&cluster.name_any(), &parameters, &Patch::Apply(body)).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Publishes one event about a cluster.
pub(crate) async fn publish_event(
    context: &Context,
    cluster: &ObjectReference,
    cluster_event: &ClusterEvent,
) {
    let event = Event {
        type_: cluster_event.kind,
        reason: cluster_event.reason.to_string(),
        note: Some(cluster_event.message.chars().take(1024).collect()),
        action: cluster_event.reason.to_string(),
        secondary: None,
    };
    // Use a new recorder for each event. A shared one merges events with the same reason and keeps the first
    // message, so a second failover would name the wrong writer.
    let recorder = Recorder::new(context.client.clone(), context.reporter.clone());
    if let Err(error) = recorder.publish(&event, cluster).await {
        warn!(%error, reason = %cluster_event.reason, "failed to publish an event");
    }
}

#[cfg(test)]
mod tests;

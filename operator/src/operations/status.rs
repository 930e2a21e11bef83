//! Derives the status of an `AuroraSnapshot` or `AuroraBacktrack` from the status of its cluster.

use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionReason, ConditionType, Phase};
use crds::names::ANNOTATION_PAUSED;
use crds::operations::{
    AuroraBacktrack, AuroraBacktrackStatus, AuroraSnapshot, AuroraSnapshotStatus, BacktrackRecord,
    OperationPhase, OperationReason, OperationStatus,
};
use crds::status::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

/// Tolerance for comparing a point in time with a resource's creation time, which comes from another clock
/// and is rounded down to a second.
pub(crate) const CLOCK_SKEW_MAX: SignedDuration = SignedDuration::from_secs(2);

/// An operation's phase, with the reason and the message of its conditions.
struct OperationState {
    phase: OperationPhase,
    reason: OperationReason,
    message: String,
}

impl OperationState {
    fn new(phase: OperationPhase, reason: OperationReason, message: impl Into<String>) -> OperationState {
        OperationState { phase, reason, message: message.into() }
    }

    fn into_status(self, old: &OperationStatus, generation: Option<i64>, now: Timestamp) -> OperationStatus {
        let observed_generation = generation.unwrap_or_default();
        let is_stalled = matches!(self.phase, OperationPhase::Failed | OperationPhase::Deleted);
        let (states, cause) =
            ((self.phase == OperationPhase::Completed, is_stalled), (self.reason.to_string(), self.message));
        let conditions = progress_conditions(states, cause, &old.conditions, observed_generation, now);
        OperationStatus { observed_generation, phase: self.phase, conditions }
    }
}

/// Returns `Ready`, and the conditions `Reconciling` and `Stalled` that Flux and other users of the kstatus library read.
pub(crate) fn progress_conditions(
    (is_ready, is_stalled): (bool, bool),
    (reason, message): (String, String),
    old: &[Condition],
    observed_generation: i64,
    now: Timestamp,
) -> Vec<Condition> {
    let states = [("Ready", is_ready), ("Reconciling", !is_ready && !is_stalled), ("Stalled", is_stalled)];
    let conditions = states.map(|(kind, state)| {
        let status = if state { "True" } else { "False" };
        let before = old.iter().find(|one| one.condition_type == kind && one.status == status);
        Condition {
            condition_type: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.clone(),
            message: message.clone(),
            last_transition_time: before
                .map_or_else(|| format!("{now:.0}"), |before| before.last_transition_time.clone()),
            observed_generation,
        }
    });
    conditions.into()
}

pub(crate) fn find_condition(cluster: &AuroraCluster, kind: ConditionType) -> Option<&Condition> {
    cluster.status.as_ref()?.conditions.iter().find(|one| one.condition_type == kind.to_string())
}

/// Returns whether the cluster is healthy and has completed its first setup, but a later change of the setup has
/// failed. Operations do not wait for a person to correct that, because they may be the correction.
pub(crate) fn has_only_setup_failure(cluster: &AuroraCluster) -> bool {
    use ConditionReason::{OutcomeUnknown, SetupFailed, SetupPending, SetupRunning};
    let Some(status) = &cluster.status else { return false };
    let has_reason = |condition: &Condition, reasons: &[ConditionReason]| {
        reasons.iter().any(|reason| reason.to_string() == condition.reason)
    };
    // `Ready` has the reason of a setup step only if all nodes are healthy. That step may wait for the failed one.
    let is_healthy = find_condition(cluster, ConditionType::Ready)
        .is_some_and(|ready| has_reason(ready, &[SetupFailed, OutcomeUnknown, SetupPending, SetupRunning]));
    is_healthy
        && status.phase != Phase::Creating.to_string()
        && status.conditions.iter().any(|condition| has_reason(condition, &[SetupFailed, OutcomeUnknown]))
}

/// Returns whether the cluster is healthy, and `Ready` waits only for a change of the spec. Such a change can take long
/// or need a correction, so operations do not wait for it.
pub(crate) fn has_only_pending_change(cluster: &AuroraCluster) -> bool {
    use ConditionReason::{ChangePending, Growing, GrowthRefused, ParametersRefused, Replacing};
    let reasons =
        [ChangePending, Growing, GrowthRefused, ParametersRefused, Replacing].map(|it| it.to_string());
    find_condition(cluster, ConditionType::Ready).is_some_and(|ready| reasons.contains(&ready.reason))
        && cluster.status.as_ref().is_some_and(|status| status.phase == Phase::Available.to_string())
}

/// Returns whether an operation on the cluster may start.
pub(crate) fn accepts_operations(cluster: &AuroraCluster) -> bool {
    require_ready(&cluster.name_any(), Some(cluster)).is_ok()
}

/// Returns the cluster if an operation may start, or else the state of an operation that waits for it.
fn require_ready<'a>(
    name: &str,
    cluster: Option<&'a AuroraCluster>,
) -> Result<&'a AuroraCluster, OperationState> {
    let wait = |reason, message: String| Err(OperationState::new(OperationPhase::Pending, reason, message));
    let Some(cluster) = cluster else {
        let message = format!("waiting for the AuroraCluster {name} to be created in this namespace");
        return wait(OperationReason::ClusterNotFound, message);
    };
    if !cluster.spec.has_archive() {
        let message = format!("the cluster {name} has no archive: set its spec.backtrackWindow, such as 24h");
        return wait(OperationReason::ArchiveDisabled, message);
    }
    if cluster.annotations().get(ANNOTATION_PAUSED).is_some_and(|text| text != "false") {
        let message = format!("the cluster {name} is paused: remove its annotation {ANNOTATION_PAUSED}");
        return wait(OperationReason::ClusterPaused, message);
    }
    let status = cluster.status.as_ref();
    if let Some(running) = status.and_then(|status| status.requested_backtrack.as_ref()) {
        return wait(
            OperationReason::Queued,
            format!("waiting for the backtrack to {} to finish", running.to),
        );
    }
    let is_current = status.map(|status| status.observed_generation) == cluster.metadata.generation;
    for (kind, reason, subject) in [
        (ConditionType::Ready, OperationReason::ClusterNotReady, "the cluster"),
        (ConditionType::Backtrack, OperationReason::ArchiveNotReady, "the archive of"),
    ] {
        let cause = match find_condition(cluster, kind).filter(|_| is_current) {
            Some(condition) if condition.status == "True" => continue,
            Some(_) if kind == ConditionType::Ready && has_only_setup_failure(cluster) => continue,
            Some(_) if kind == ConditionType::Ready && has_only_pending_change(cluster) => continue,
            Some(condition) => &condition.message,
            None => "the operator has not applied the cluster's spec yet",
        };
        return wait(reason, format!("waiting for {subject} {name} to be ready: {cause}"));
    }
    Ok(cluster)
}

pub(super) fn snapshot_status(
    resource: &AuroraSnapshot,
    cluster: Option<&AuroraCluster>,
    now: Timestamp,
) -> AuroraSnapshotStatus {
    let (name, old) = (resource.name_any(), resource.status.clone().unwrap_or_default());
    let status = cluster.and_then(|cluster| cluster.status.as_ref());
    let recorded = status.and_then(|status| status.operations.snapshot(&name));
    let time = resource.snapshot_time().or(recorded.map(|record| record.time.as_str()));
    let mut existing = status.iter().flat_map(|status| &status.snapshots);
    let existing = existing.find(|one| one.name == name && Some(one.time.as_str()) == time);
    // A cluster that has just been recreated lists no snapshots until its archive responds.
    let archive = cluster.and_then(|cluster| find_condition(cluster, ConditionType::Backtrack));
    let is_list_current = archive.is_some_and(|condition| condition.status == "True");
    let state = match (time, existing) {
        (Some(time), Some(_)) => completed_snapshot(resource, time),
        (Some(time), None) if is_list_current => {
            let message = format!(
                "the snapshot of {time} no longer exists and is not taken again: to take a new snapshot, create an AuroraSnapshot with a new name"
            );
            OperationState::new(OperationPhase::Deleted, OperationReason::SnapshotDeleted, message)
        }
        (Some(_), None) if old.snapshot_time.is_some() => return old,
        _ => require_ready(&resource.spec.cluster, cluster).map_or_else(|waiting| waiting, running_snapshot),
    };
    let is_finished = matches!(state.phase, OperationPhase::Completed | OperationPhase::Deleted);
    AuroraSnapshotStatus {
        operation: state.into_status(&old.operation, resource.metadata.generation, now),
        snapshot_time: time.filter(|_| is_finished).map(str::to_owned),
        size: existing.map(|one| one.size.clone()),
        volume_snapshot: existing.and_then(|one| one.volume_snapshot.clone()),
    }
}

fn running_snapshot(cluster: &AuroraCluster) -> OperationState {
    let failure = find_condition(cluster, ConditionType::Snapshots)
        .filter(|condition| condition.reason == ConditionReason::SnapshotTrouble.to_string());
    let (reason, message) = match failure {
        Some(failure) => (OperationReason::Retrying, failure.message.as_str()),
        None => (OperationReason::InProgress, "the archive is taking the snapshot"),
    };
    OperationState::new(OperationPhase::Running, reason, message)
}

fn completed_snapshot(resource: &AuroraSnapshot, time: &str) -> OperationState {
    let times = resource.creation_timestamp().zip(time.parse::<Timestamp>().ok());
    let (reason, subject) =
        if times.is_some_and(|(created, taken)| created.0.duration_since(taken) > CLOCK_SKEW_MAX) {
            (OperationReason::AlreadyCompleted, "the snapshot existed before this resource, and")
        } else {
            (OperationReason::Succeeded, "the snapshot")
        };
    OperationState::new(OperationPhase::Completed, reason, format!("{subject} has all data up to {time}"))
}

pub(super) fn backtrack_status(
    resource: &AuroraBacktrack,
    cluster: Option<&AuroraCluster>,
    now: Timestamp,
) -> AuroraBacktrackStatus {
    let mut status = resource.status.clone().unwrap_or_default();
    let record =
        cluster.and_then(|cluster| Some((cluster, cluster.status.as_ref()?.operations.backtrack(resource)?)));
    let state = match (resource.phase(), record) {
        (OperationPhase::Completed | OperationPhase::Failed | OperationPhase::Deleted, _) => return status,
        (_, Some((cluster, record))) => {
            status.target_time.clone_from(&record.target_time);
            status.start_time = Some(record.start_time.clone());
            status.completion_time.clone_from(&record.completion_time);
            recorded_backtrack(resource, cluster, record)
        }
        (OperationPhase::Running, None) => OperationState::new(
            OperationPhase::Failed,
            OperationReason::Interrupted,
            "the cluster or its status was deleted during the backtrack: check whether its data was rewound",
        ),
        (OperationPhase::Pending, None) => {
            require_ready(&resource.spec.cluster, cluster).err().unwrap_or_else(|| {
                let message = "waiting for the cluster's earlier snapshots and backtracks to finish";
                OperationState::new(OperationPhase::Pending, OperationReason::Queued, message)
            })
        }
    };
    status.operation = state.into_status(&status.operation, resource.metadata.generation, now);
    status
}

fn recorded_backtrack(
    resource: &AuroraBacktrack,
    cluster: &AuroraCluster,
    record: &BacktrackRecord,
) -> OperationState {
    let to = &record.to;
    let (reason, message) = match record.phase {
        OperationPhase::Pending | OperationPhase::Running => {
            let progress = find_condition(cluster, ConditionType::Ready)
                .filter(|ready| ready.reason == ConditionReason::Backtracking.to_string());
            let preparing = || format!("the archive is preparing the backtrack to {to}");
            (OperationReason::InProgress, progress.map_or_else(preparing, |ready| ready.message.clone()))
        }
        OperationPhase::Completed if resource.metadata.uid.as_ref() == Some(&record.uid) => {
            (OperationReason::Succeeded, format!("backtracked the cluster to {to}"))
        }
        OperationPhase::Completed => (
            OperationReason::AlreadyCompleted,
            format!(
                "an earlier AuroraBacktrack with this name has backtracked the cluster to {to}: to repeat the backtrack, use a new name"
            ),
        ),
        OperationPhase::Failed | OperationPhase::Deleted => {
            let cause = record.message.as_deref().unwrap_or_default();
            (
                OperationReason::Refused,
                format!("{cause}. An AuroraBacktrack with this name and target is not retried"),
            )
        }
    };
    OperationState::new(record.phase, reason, message)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn operations_wait_for_a_failed_pod_but_not_for_a_refused_change() {
        let accepts = |phase: &str, reason: &str| {
            let mut cluster =
                AuroraCluster::new("shop", from_value(json!({ "backtrackWindow": "1h" })).unwrap());
            let ready = json!({ "type": "Ready", "status": "False", "reason": reason });
            let conditions = json!([ready, { "type": "Backtrack", "status": "True" }]);
            cluster.metadata.generation = Some(2);
            cluster.status =
                from_value(json!({ "observedGeneration": 2, "phase": phase, "conditions": conditions }))
                    .unwrap();
            accepts_operations(&cluster)
        };
        assert!(accepts("Available", "ParametersRefused") && accepts("Available", "Replacing"));
        assert!(!accepts("Degraded", "InstancesUnavailable") && !accepts("Creating", "ChangePending"));
    }
}

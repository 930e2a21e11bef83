//! Plans an in-place backtrack, stage by stage. The stage is stored in the status and the desired objects
//! follow from it, so another operator replica can continue after a crash.
//!
//! ```text
//! Preparing   the archive builds the restore point while the cluster serves; an unreachable target is rejected here
//! Stopping    the instances shut down
//! Recording   the archive records their last writes, so that the backtrack can be reversed
//! Replacing   the storage nodes shut down
//! Beginning   the storage nodes restart from the restore point; then the instances start
//! ```
//!
//! No disk changes before `Beginning`, so a backtrack that gets stuck earlier is abandoned and the cluster
//! restarts. From `Beginning` on it completes with a write quorum, and stays in `status.incompleteBacktrack`
//! until every node votes again (`docs/rfcs/0012-base-backups.md`).

use crds::conditions::{EventReason, Phase};
use crds::names::ANNOTATION_BACKTRACK_TO;
use crds::status::{BacktrackStage, RequestedBacktrack};
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::runtime::events::EventType;

use super::operations::next_backtrack;
use super::requests::mark_handled;
use super::snapshots::archived_snapshots;
use super::{ReconcilePlan, ReconcileStep};
use crate::child_cache::ObservedPod;
use crate::controller::build::bootstrap::{DiskBootstrap, LABEL_BACKTRACK, LABEL_VOLUME_FORMED};
use crate::controller::build::disruption_budget::{max_unavailable_storage_nodes, write_quorum};
use crate::controller::observe::{ObservedCluster, ObservedStorageNode};
use crate::controller::status::ClusterEvent;

/// How long a backtrack waits for the archive to record the last writes. After that it proceeds, but the
/// unrecorded writes cannot be recovered by reversing it.
const RECORDING_TIMEOUT: SignedDuration = SignedDuration::from_secs(20);
/// How long a backtrack waits for an unavailable pod before the request is rejected. The cluster keeps
/// serving in the meantime.
const PREPARING_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
/// How long pods may take to terminate: twice their grace period, and longer than DNS caches their addresses.
const TERMINATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// How long a backtrack waits for the remaining storage nodes once a quorum has restarted from the restore
/// point.
const BOOTSTRAP_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// Why a requested backtrack cannot start.
#[derive(Debug, thiserror::Error)]
pub(super) enum BacktrackError {
    #[error("backtrack is not enabled: spec.backtrackWindow is not set")]
    NotEnabled,
    #[error("cannot backtrack a hibernated cluster")]
    Hibernated,
    #[error("the manifest requests a backtrack to {0} while the cluster is still starting")]
    StillStarting(String),
    #[error("cannot look up snapshot {0}: the archive is not responding")]
    ArchiveUnreachable(String),
    #[error("backtrack target {0:?} is neither a snapshot name nor a UTC time such as 2026-12-24T08:30:00Z")]
    InvalidTarget(String),
    #[error("the cluster has no snapshot {0}")]
    NoSnapshot(String),
    #[error("{0} is later than the creation of the AuroraBacktrack, but its target must be in the past")]
    AfterRequest(String),
    #[error("the backtrack could not start within {minutes} minutes, and would now discard later writes too")]
    Expired { minutes: i64 },
    #[error(
        "{to} is older than the AuroraCluster resource, created at {created}, so this backtrack may have run before; to run it anyway, use kubectl aurora backtrack"
    )]
    BeforeCreation { to: String, created: Timestamp },
}

/// Returns the next steps and the next state of the backtrack.
pub(super) fn steps(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> (Vec<ReconcileStep>, Option<RequestedBacktrack>) {
    let handled = || mark_handled(observed, ANNOTATION_BACKTRACK_TO);
    match (&observed.backtrack_to, &observed.status.requested_backtrack) {
        (None, None) => {
            let request = next_backtrack(desired, observed).and_then(|(_, request)| request.ok());
            (evict_failing_storage_pods(observed), request)
        }
        (Some(to), None) => match start_backtrack(desired, observed, to) {
            // Store the backtrack request in the status first. A later reconciliation marks the annotation as
            // handled.
            Ok(request) => (vec![], Some(request)),
            Err(cause) => (vec![handled(), rejection_event(cause)], None),
        },
        (requested, Some(request)) => {
            let acknowledgement = requested.as_ref().filter(|to| **to == request.to).map(|_| handled());
            let (steps, next) = advance_backtrack(desired, observed, request);
            (acknowledgement.into_iter().chain(steps).collect(), next)
        }
    }
}

pub(crate) fn rejection_event(cause: impl std::fmt::Display) -> ReconcileStep {
    let text = format!("{cause}; no data was changed");
    ReconcileStep::EmitEvent(ClusterEvent {
        kind: EventType::Warning,
        reason: EventReason::BacktrackRefused,
        message: text,
    })
}

pub(super) fn start_backtrack(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    to: &str,
) -> Result<RequestedBacktrack, BacktrackError> {
    desired.effective_backtrack_window().ok_or(BacktrackError::NotEnabled)?;
    if desired.hibernated {
        return Err(BacktrackError::Hibernated);
    }
    // Reject a manifest's backtrack request while the cluster is starting. An `AuroraCluster` recreated from
    // its manifest keeps its volumes but forgets which requests were handled, so it would repeat an old
    // backtrack.
    let starts = observed.workloads.is_new_cluster()
        || observed.status.phase.is_empty()
        || observed.status.phase == Phase::Creating.to_string();
    if starts && observed.manifest.present.contains_key(ANNOTATION_BACKTRACK_TO) {
        return Err(BacktrackError::StillStarting(to.to_owned()));
    }
    let snapshot =
        archived_snapshots(observed).unwrap_or_default().iter().find(|snapshot| snapshot.name == to);
    let target_time = match snapshot {
        Some(snapshot) => i64::try_from(snapshot.time).ok(),
        None => to.parse().ok().map(|time: Timestamp| time.as_millisecond()),
    };
    if target_time.is_none()
        && archived_snapshots(observed).is_none()
        && observed.status.snapshots.iter().any(|one| one.name == to)
    {
        return Err(BacktrackError::ArchiveUnreachable(to.to_owned()));
    }
    let target_time = target_time.ok_or_else(|| BacktrackError::InvalidTarget(to.to_owned()))?;
    Ok(RequestedBacktrack {
        to: to.to_owned(),
        moment: target_time,
        stage: BacktrackStage::Preparing,
        since: observed.now.to_string(),
    })
}

fn advance_backtrack(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    request: &RequestedBacktrack,
) -> (Vec<ReconcileStep>, Option<RequestedBacktrack>) {
    let enter =
        |stage| Some(RequestedBacktrack { stage, since: observed.now.to_string(), ..request.clone() });
    let same = || Some(request.clone());
    let since: Option<Timestamp> = request.since.parse().ok();
    let exceeds = |timeout| since.is_none_or(|since| observed.now.duration_since(since) > timeout);
    let awaited = awaited_pods(observed, request.stage);
    let abandon = |problem: &str| {
        let cause = format!("cannot backtrack to {}: {problem}: {}", request.to, describe_pods(&awaited));
        (vec![rejection_event(cause)], None)
    };
    match request.stage {
        // The backtrack's next stage is chosen when this step is applied, from the archive's response.
        BacktrackStage::Preparing if awaited.is_empty() => {
            let address = observed.archive.as_ref().and_then(|archive| archive.pod.address);
            let target_time = u64::try_from(request.moment).unwrap_or_default();
            (
                address
                    .map(|archive| ReconcileStep::PrepareRestorePoint { archive, target_time })
                    .into_iter()
                    .collect(),
                same(),
            )
        }
        BacktrackStage::Preparing => {
            let unschedulable = |pod: &ObservedPod| pod.address.is_none() && pod.failure.is_some();
            if exceeds(PREPARING_TIMEOUT) || awaited.iter().any(|(_, pod)| pod.is_some_and(unschedulable)) {
                return abandon("restore or replace these unavailable pods first");
            }
            (vec![], same())
        }
        BacktrackStage::Stopping if observed.workloads.no_instance_pods => {
            (vec![], enter(BacktrackStage::Recording))
        }
        // Abandon the backtrack, because an instance that may still be running must not connect to the
        // restored volume.
        BacktrackStage::Stopping if exceeds(TERMINATION_TIMEOUT) => abandon("these pods did not terminate"),
        BacktrackStage::Stopping => (vec![], same()),
        BacktrackStage::Recording => {
            let latest =
                observed.archive.as_ref().and_then(|archive| archive.live_status()?.latest_restorable_time);
            let latest = latest.and_then(|latest| i64::try_from(latest).ok());
            let recorded = since.is_none_or(|since| latest.is_some_and(|at| at > since.as_millisecond()));
            (
                vec![],
                if recorded || exceeds(RECORDING_TIMEOUT) {
                    enter(BacktrackStage::Replacing)
                } else {
                    same()
                },
            )
        }
        BacktrackStage::Replacing if awaited.is_empty() => (vec![], enter(BacktrackStage::Beginning)),
        BacktrackStage::Replacing if !exceeds(TERMINATION_TIMEOUT) => (vec![], same()),
        BacktrackStage::Replacing if can_proceed_with_quorum(desired, observed) => {
            (vec![], enter(BacktrackStage::Beginning))
        }
        BacktrackStage::Replacing => abandon("these pods are not responding"),
        BacktrackStage::Beginning => {
            let quorum = observed.storage.iter().filter(|node| has_joined_new_volume(node)).count()
                >= write_quorum(desired).into();
            let without = match describe_pods(&awaited) {
                _ if observed.storage.iter().all(has_joined_new_volume) => String::new(),
                missing if quorum && exceeds(BOOTSTRAP_TIMEOUT) => format!(" without {missing}"),
                _ => return (vec![], same()),
            };
            let text = format!("backtracked the cluster to {}{without}", request.to);
            (
                vec![ReconcileStep::EmitEvent(ClusterEvent {
                    kind: EventType::Normal,
                    reason: EventReason::Backtracked,
                    message: text,
                })],
                None,
            )
        }
    }
}

/// Returns whether a storage node votes in the volume that the backtrack has restored. A terminating pod does
/// not count, because it may still be voting in the old volume.
fn has_joined_new_volume(node: &ObservedStorageNode) -> bool {
    node.is_voting() && node.pod.as_ref().is_some_and(|pod| !pod.deleting)
}

fn is_archive_reachable(observed: &ObservedCluster) -> bool {
    observed.archive.as_ref().is_some_and(|archive| !archive.pod.deleting && archive.live_status().is_some())
}

/// Returns whether the backtrack can proceed although some storage pods are stuck terminating.
fn can_proceed_with_quorum(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    let remaining: Vec<&ObservedPod> = observed.storage.iter().filter_map(|node| node.pod.as_ref()).collect();
    is_archive_reachable(observed)
        && remaining.len() <= max_unavailable_storage_nodes(desired).into()
        && remaining.iter().all(|pod| pod.deleting)
}

/// Returns the pods that a backtrack stage is waiting for, with their names.
fn awaited_pods(observed: &ObservedCluster, stage: BacktrackStage) -> Vec<(String, Option<&ObservedPod>)> {
    let storage = observed.storage.iter().filter(|node| match stage {
        // A storage node must be reachable but need not be voting, because a backtrack also recovers from
        // lost or full disks.
        BacktrackStage::Preparing => {
            node.live_status().is_none() || node.pod.as_ref().is_none_or(|pod| pod.deleting)
        }
        BacktrackStage::Stopping | BacktrackStage::Recording => false,
        BacktrackStage::Replacing => node.pod.is_some(),
        BacktrackStage::Beginning => !has_joined_new_volume(node),
    });
    let instances = observed.instances.iter().filter(|instance| match (stage, &instance.pod) {
        // Wait for an instance that is unreachable without reporting a failure: its Kubernetes node is
        // probably down, so its pod would not terminate. A crashing pod does not block the backtrack.
        (BacktrackStage::Preparing, Some(pod)) => {
            pod.address.is_some() && pod.failure.is_none() && instance.live_status().is_none()
        }
        (BacktrackStage::Stopping, Some(_)) => true,
        _ => false,
    });
    let needs_archive = match stage {
        BacktrackStage::Stopping => false,
        BacktrackStage::Beginning => !observed.storage.iter().any(has_joined_new_volume),
        BacktrackStage::Preparing | BacktrackStage::Recording | BacktrackStage::Replacing => true,
    };
    let archive = (needs_archive && !is_archive_reachable(observed))
        .then(|| ("the archive".to_owned(), observed.archive.as_ref().map(|archive| &archive.pod)));
    let storage = storage.map(|node| (node.name.clone(), node.pod.as_ref()));
    storage.chain(instances.map(|one| (one.name.clone(), one.pod.as_ref()))).chain(archive).collect()
}

fn describe_pods(pods: &[(String, Option<&ObservedPod>)]) -> String {
    let each = pods.iter().map(|(name, pod)| match pod.and_then(|pod| pod.failure.as_ref()) {
        Some(failure) => format!("{name} ({failure})"),
        None => name.clone(),
    });
    each.collect::<Vec<_>>().join(", ")
}

/// Returns the condition message with the backtrack's stage and the pods that it is waiting for.
pub(crate) fn progress_message(observed: &ObservedCluster, request: &RequestedBacktrack) -> String {
    let text = format!("backtracking to {} (stage {:?})", request.to, request.stage);
    match awaited_pods(observed, request.stage).as_slice() {
        [] => text,
        pods => format!("{text}; waiting for {}", describe_pods(pods)),
    }
}

/// Returns the backtrack that has not been applied to every storage node yet. `next` is the backtrack
/// request's state after this reconciliation.
pub(crate) fn incomplete_backtrack(
    observed: &ObservedCluster,
    next: Option<&RequestedBacktrack>,
) -> Option<RequestedBacktrack> {
    let finished = active_backtrack(observed)
        .filter(|request| request.stage == BacktrackStage::Beginning && next.is_none());
    let last = finished.or(observed.status.incomplete_backtrack.as_ref());
    last.filter(|_| !observed.storage.iter().all(has_joined_new_volume)).cloned()
}

/// Returns the backtrack that must be applied to every disk before its storage node may start.
pub(crate) fn required_backtrack(observed: &ObservedCluster) -> Option<&RequestedBacktrack> {
    let running = active_backtrack(observed).filter(|request| request.stage == BacktrackStage::Beginning);
    running.or(observed.status.incomplete_backtrack.as_ref())
}

/// Evicts failing storage pods that were created during a backtrack, before the other nodes had formed the
/// restored volume. The restore point that these pods request may have expired.
fn evict_failing_storage_pods(observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let late = observed
        .storage
        .iter()
        .filter(|node| observed.status.incomplete_backtrack.is_some() && !node.is_voting());
    late.filter_map(|node| node.pod.as_ref())
        .filter(|pod| !pod.deleting && pod.failure.is_some() && !pod.labels.contains_key(LABEL_VOLUME_FORMED))
        .map(|pod| ReconcileStep::EvictPod { pod: pod.name.clone(), uid: pod.uid.clone() })
        .collect()
}

/// Resumes the backtrack that a deleted resource of the same name recorded on its PVCs, before any pod is
/// created.
pub(crate) fn resume_backtrack(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<ReconcilePlan> {
    if !observed.workloads.is_new_cluster() || observed.status.requested_backtrack.is_some() {
        return None;
    }
    let mut claims = observed.claims.iter().flatten().filter(|claim| claim.is_usable_by(&desired.name));
    let request = claims.find_map(|claim| claim.incomplete_backtrack())?;
    let (steps, _) = steps(desired, observed);
    Some(ReconcilePlan {
        steps,
        requested_backtrack: Some(request),
        ..super::plan_endpoints_only(desired, observed)
    })
}

/// Returns the value of [`LABEL_BACKTRACK`] that the storage Service must select, so that no client reaches a
/// storage node with data from before the backtrack.
pub(crate) fn backtrack_selector_label(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<String> {
    if active_backtrack(observed).is_some_and(|request| request.stage == BacktrackStage::Replacing) {
        return Some("none".to_owned());
    }
    let label = disk_bootstrap(desired, observed)?.backtrack_label();
    let is_old = |pod: &ObservedPod| pod.deleting && pod.labels.get(LABEL_BACKTRACK) != Some(&label);
    observed.storage.iter().filter_map(|node| node.pod.as_ref()).any(is_old).then_some(label)
}

/// Returns the requested backtrack once it has passed `Preparing`, when the instances must stop.
pub(crate) fn active_backtrack(observed: &ObservedCluster) -> Option<&RequestedBacktrack> {
    observed.status.requested_backtrack.as_ref().filter(|request| request.stage != BacktrackStage::Preparing)
}

/// Returns the restore point from which the storage disks must be initialized. The restore point is set from
/// the backtrack's last stage until all disks have been initialized.
pub(crate) fn disk_bootstrap(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<DiskBootstrap> {
    let request = required_backtrack(observed)?;
    let target_time = u64::try_from(request.moment).ok()?;
    Some(DiskBootstrap {
        cluster: desired.name.clone(),
        between_nodes: desired.between_nodes.unwrap_or_default(),
        target_time,
        // Include the stage's start time in the name, so that a second backtrack to the same target time gets
        // a different name.
        name: format!("back to {target_time} since {}", request.since),
        replaces_data: true,
        volume_formed: observed.status.incomplete_backtrack.as_ref() == Some(request),
    })
}

#[cfg(test)]
mod tests;

//! Decides which `AuroraSnapshot` and `AuroraBacktrack` resources to act on, and computes their record in
//! `status.operations`. The modules `snapshots` and `backtrack` run the operations.
//!
//! Invariants:
//! - A backtrack starts and ends in the same status update that records it, so it runs at most once.
//! - A backtrack starts soon after its request or never, because it discards every write up to its start.
//! - A recreated cluster has lost its record. It therefore refuses a backtrack to a time before its creation,
//!   and reads the names of its earlier snapshots from the archive's PVC.
//! - No finalizer is used. A snapshot is deleted only if the record has its `Delete` policy and its resource
//!   is gone.

use std::collections::BTreeMap;

use crds::conditions::EventReason;
use crds::operations::{
    AuroraBacktrack, AuroraSnapshot, BacktrackRecord, DeletionPolicy, OperationHistory, OperationPhase,
    SnapshotRecord,
};
use crds::status::{BacktrackStage, RequestedBacktrack};
use crds::target_time::format_unix_ms;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use serde_json::json;

use super::ReconcileStep;
use super::backtrack::{BacktrackError, start_backtrack};
use super::snapshots::archived_snapshots;
use crate::controller::apply::ReconcileOutcome;
use crate::controller::observe::ObservedCluster;
use crate::controller::volume_claims::ObservedVolumeClaim;
use crate::operations::status::CLOCK_SKEW_MAX;

/// Annotation of the archive's PVC with a JSON object that maps the names of taken snapshots to their times.
const ANNOTATION_TAKEN_SNAPSHOTS: &str = "borealis.dev/taken-snapshots";
/// Maximum number of records of each kind.
const RECORDS_MAX: usize = 200;
/// Maximum length of a recorded failure message, in characters.
const MESSAGE_CHARS_MAX: usize = 400;
/// How long a backtrack may wait for its cluster.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

fn archive_claim<'a>(
    desired: &ValidatedCluster,
    observed: &'a ObservedCluster,
) -> Option<&'a ObservedVolumeClaim> {
    let mut claims = observed.claims.iter().flatten();
    claims.find(|claim| claim.name == desired.name.archive_claim() && claim.is_usable_by(&desired.name))
}

/// Returns the names and times of the snapshots that the archive's PVC records.
fn snapshots_on_claim(desired: &ValidatedCluster, observed: &ObservedCluster) -> BTreeMap<String, String> {
    let text =
        archive_claim(desired, observed).and_then(|claim| claim.annotations.get(ANNOTATION_TAKEN_SNAPSHOTS));
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the time of the archive's snapshot with this name.
fn archived_time(observed: &ObservedCluster, name: &str) -> Option<String> {
    archived_snapshots(observed)?.iter().find(|one| one.name == name).map(|one| format_unix_ms(one.time))
}

fn has_snapshot_resource(observed: &ObservedCluster, name: &str) -> bool {
    observed.operations.snapshots.iter().any(|resource| resource.metadata.name.as_deref() == Some(name))
}

/// Returns the names of the snapshots that resources request and that have never been taken, oldest first.
pub(crate) fn snapshots_to_take(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<String> {
    if !observed.operations.is_verified || !observed.operations.is_cluster_ready {
        return vec![];
    }
    let on_claim = snapshots_on_claim(desired, observed);
    let unfinished =
        observed.operations.snapshots.iter().filter(|resource| resource.snapshot_time().is_none());
    let is_new = |name: &String| {
        observed.status.operations.snapshot(name).is_none()
            && !on_claim.contains_key(name)
            && archived_time(observed, name).is_none()
    };
    unfinished.map(|resource| resource.name_any()).filter(is_new).collect()
}

/// Returns whether the snapshot exists and must be deleted once its resource is gone. A later snapshot with
/// the same name has another time, and is kept.
fn awaits_deletion(observed: &ObservedCluster, record: &SnapshotRecord) -> bool {
    record.deletion_policy == DeletionPolicy::Delete
        && archived_time(observed, &record.name).as_ref() == Some(&record.time)
}

/// Returns the names of the snapshots with the `Delete` policy whose resources were not observed. The caller
/// may delete them only if the observed resources are verified.
pub(crate) fn snapshots_to_delete(observed: &ObservedCluster) -> impl Iterator<Item = &str> {
    let records = observed.status.operations.snapshots.iter();
    records
        .filter(|record| awaits_deletion(observed, record) && !has_snapshot_resource(observed, &record.name))
        .map(|record| record.name.as_str())
}

fn next_snapshot_records(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<SnapshotRecord> {
    let on_claim = snapshots_on_claim(desired, observed);
    let record_of = |resource: &AuroraSnapshot| {
        let name = resource.name_any();
        let time = match observed.status.operations.snapshot(&name) {
            Some(record) => record.time.clone(),
            None => on_claim.get(&name).cloned().or_else(|| {
                // Without the PVC's record, a snapshot of this name could be a later one.
                let is_claim_read = observed.claims.is_some() || observed.operations.is_verified;
                archived_time(observed, &name).filter(|_| is_claim_read)
            })?,
        };
        // A resource that has outlived its cluster's volumes does not own a later snapshot with its name.
        let is_own = resource.snapshot_time().is_none_or(|own| own == time);
        is_own.then_some(SnapshotRecord { name, time, deletion_policy: resource.spec.deletion_policy })
    };
    let mut records = observed.status.operations.snapshots.clone();
    for record in observed.operations.snapshots.iter().filter_map(|resource| record_of(resource)) {
        records.retain(|old| old.name != record.name);
        records.push(record);
    }
    records.sort_by(|one, other| (&one.time, &one.name).cmp(&(&other.time, &other.name)));
    prune(&mut records, |record| {
        has_snapshot_resource(observed, &record.name) || awaits_deletion(observed, record)
    });
    records
}

/// Copies the snapshot records to the archive's PVC, which outlives the cluster. The deletion policy is left
/// out, so a recreated cluster deletes no snapshot.
pub(super) fn record_snapshots_on_claim(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<ReconcileStep> {
    let claim = archive_claim(desired, observed)?;
    let old = snapshots_on_claim(desired, observed);
    let records = next_snapshot_records(desired, observed);
    let mut all = old.clone();
    all.extend(records.iter().map(|record| (record.name.clone(), record.time.clone())));
    let mut all: Vec<(String, String)> = all.into_iter().collect();
    all.sort_by(|(_, one), (_, other)| one.cmp(other));
    prune(&mut all, |(name, _)| records.iter().any(|record| record.name == *name));
    let next: BTreeMap<String, String> = all.into_iter().collect();
    (next != old).then(|| ReconcileStep::AnnotateClaim {
        claim: claim.name.clone(),
        annotations: json!({ ANNOTATION_TAKEN_SNAPSHOTS: json!(next).to_string() }),
    })
}

/// Removes the oldest records beyond the limit, starting with those that are not in use.
fn prune<T>(records: &mut Vec<T>, is_in_use: impl Fn(&T) -> bool) {
    while records.len() > RECORDS_MAX {
        records.remove(records.iter().position(|record| !is_in_use(record)).unwrap_or(0));
    }
}

/// Returns the resource whose backtrack starts or is refused now, if there is one.
pub(super) fn next_backtrack<'a>(
    desired: &ValidatedCluster,
    observed: &'a ObservedCluster,
) -> Option<(&'a AuroraBacktrack, Result<RequestedBacktrack, BacktrackError>)> {
    let operations = &observed.operations;
    let is_idle = observed.backtrack_to.is_none() && observed.status.requested_backtrack.is_none();
    let is_archive_reachable =
        observed.archive.as_ref().is_some_and(|archive| archive.live_status().is_some());
    let resource = operations.backtracks.iter().find(|resource| {
        resource.phase() == OperationPhase::Pending
            && observed.status.operations.backtrack(resource).is_none()
    })?;
    if is_idle && has_expired(observed, resource) {
        return Some((&**resource, Err(BacktrackError::Expired { minutes: START_TIMEOUT.as_mins() })));
    }
    if !(operations.is_verified && operations.is_cluster_ready && is_idle && is_archive_reachable) {
        return None;
    }
    let request = validate_backtrack(desired, observed, resource);
    // A snapshot that is requested together with a backtrack must contain the data from before the backtrack.
    (request.is_err() || snapshots_to_take(desired, observed).is_empty()).then_some((&**resource, request))
}

/// The time that a resource spends in the queue behind a successful backtrack does not count.
fn has_expired(observed: &ObservedCluster, resource: &AuroraBacktrack) -> bool {
    let earlier =
        observed.status.operations.backtracks.iter().filter(|one| one.phase == OperationPhase::Completed);
    let completions = earlier.filter_map(|one| one.completion_time.as_ref()?.parse::<Timestamp>().ok());
    let since = completions.chain(resource.creation_timestamp().map(|created| created.0)).max();
    since.is_some_and(|since| observed.now.duration_since(since) > START_TIMEOUT)
}

fn validate_backtrack(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    resource: &AuroraBacktrack,
) -> Result<RequestedBacktrack, BacktrackError> {
    if let Some(name) = &resource.spec.snapshot
        && archived_time(observed, name).is_none()
    {
        return Err(BacktrackError::NoSnapshot(name.clone()));
    }
    let request = start_backtrack(desired, observed, resource.spec.target())?;
    // The target must not come into existence while the resource waits, as it would if one apply created a
    // cluster, a snapshot and a backtrack to that snapshot.
    let latest = resource.creation_timestamp().map(|created| created.0 + CLOCK_SKEW_MAX);
    if latest.is_some_and(|latest| request.moment > latest.as_millisecond()) {
        return Err(BacktrackError::AfterRequest(request.to));
    }
    match observed.created.filter(|created| request.moment < created.as_millisecond()) {
        Some(created) => Err(BacktrackError::BeforeCreation { to: request.to, created }),
        None => Ok(request),
    }
}

fn format_time(milliseconds: i64) -> String {
    format_unix_ms(u64::try_from(milliseconds).unwrap_or_default())
}

fn finish(record: &mut BacktrackRecord, failure: Option<&str>, now: Timestamp) {
    record.phase = if failure.is_some() { OperationPhase::Failed } else { OperationPhase::Completed };
    record.message = failure.map(|text| text.chars().take(MESSAGE_CHARS_MAX).collect());
    record.completion_time = Some(format_time(now.as_millisecond()));
}

/// Returns the record of the backtrack that this reconciliation has started or refused.
fn new_backtrack_record(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> Option<BacktrackRecord> {
    let (resource, request) = next_backtrack(desired, observed)?;
    let mut record = BacktrackRecord {
        name: resource.name_any(),
        uid: resource.uid().unwrap_or_default(),
        to: resource.spec.target().to_owned(),
        phase: OperationPhase::Running,
        start_time: format_time(observed.now.as_millisecond()),
        ..BacktrackRecord::default()
    };
    match request {
        // A reduced plan starts no backtrack.
        Ok(request) if outcome.requested_backtrack.as_ref() != Some(&request) => return None,
        Ok(request) => record.target_time = Some(format_time(request.moment)),
        Err(cause) => finish(&mut record, Some(&format!("{cause}; no data was changed")), observed.now),
    }
    Some(record)
}

fn next_backtrack_records(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> Vec<BacktrackRecord> {
    let mut records = observed.status.operations.backtracks.clone();
    if let (Some(ended), None) = (&observed.status.requested_backtrack, &outcome.requested_backtrack)
        && let Some(record) = records.iter_mut().find(|record| record.phase == OperationPhase::Running)
    {
        let refusal = outcome.events.iter().find(|event| event.reason == EventReason::BacktrackRefused);
        let refusal =
            refusal.map_or("the backtrack was canceled; no data was changed", |event| &event.message);
        // A backtrack is never abandoned in its last stage.
        finish(record, (ended.stage != BacktrackStage::Beginning).then_some(refusal), observed.now);
    }
    records.extend(new_backtrack_record(desired, observed, outcome));
    prune(&mut records, |record| {
        observed.operations.backtracks.iter().any(|resource| record.matches(resource))
    });
    records
}

/// Returns the next value of `status.operations`.
pub(crate) fn next_history(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> OperationHistory {
    OperationHistory {
        snapshots: next_snapshot_records(desired, observed),
        backtracks: next_backtrack_records(desired, observed, outcome),
    }
}

#[cfg(test)]
mod tests;

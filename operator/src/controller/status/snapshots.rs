//! Computes `status.snapshots` and the `Snapshots` condition.

use crds::conditions::{ConditionReason, ConditionType};
use crds::status::SnapshotSummary;
use crds::target_time::format_unix_ms;
use crds::validate::ValidatedCluster;
use node_api::SnapshotStatus;

use super::ConditionDraft;
use crate::controller::apply::ReconcileOutcome;
use crate::controller::observe::ObservedCluster;
use crate::controller::plan::snapshots::{
    archived_snapshots, pending_volume_snapshots, requested_snapshot, snapshots_to_create,
};
use crate::controller::volume_snapshots::volume_snapshot_name;

/// Returns the archive's snapshots, or the previous list if the archive is unreachable.
pub(super) fn snapshot_summaries(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Vec<SnapshotSummary> {
    let Some(archived) = archived_snapshots(observed) else { return observed.status.snapshots.clone() };
    let summary = |one: &SnapshotStatus| SnapshotSummary {
        name: one.name.clone(),
        time: format_unix_ms(one.time),
        size: format!("{}Mi", one.bytes.div_ceil(1 << 20)),
        volume_snapshot: ready_volume_snapshot(desired, observed, one),
    };
    archived.iter().map(summary).collect()
}

/// Returns the name of the snapshot's VolumeSnapshot if it is ready. Falls back to the previous status if
/// VolumeSnapshots cannot be listed.
fn ready_volume_snapshot(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    one: &SnapshotStatus,
) -> Option<String> {
    let name = volume_snapshot_name(desired, &one.name, one.time);
    match observed.volume_snapshots.as_ref().filter(|volume_snapshots| volume_snapshots.read_error.is_none())
    {
        Some(volume_snapshots) => {
            volume_snapshots.by_name.get(&name).is_some_and(|snapshot| snapshot.ready).then_some(name)
        }
        None => {
            let mut reported =
                observed.status.snapshots.iter().filter_map(|reported| reported.volume_snapshot.as_ref());
            reported.any(|reported| *reported == name).then_some(name)
        }
    }
}

/// Returns the `Snapshots` condition, if snapshots are requested or exist.
pub(super) fn condition(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> Option<ConditionDraft> {
    let count = snapshot_summaries(desired, observed).len();
    if desired.snapshots.is_none()
        && desired.volume_snapshots.is_none()
        && requested_snapshot(observed).is_none()
        && snapshots_to_create(desired, observed).is_empty()
        && count == 0
    {
        return None;
    }
    let (reason, message) = reason_and_message(desired, observed, outcome, count);
    Some(ConditionDraft {
        kind: ConditionType::Snapshots,
        state: reason == ConditionReason::Kept,
        reason,
        message,
    })
}

fn reason_and_message(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
    count: usize,
) -> (ConditionReason, String) {
    let claim = desired.name.archive_claim();
    let failure = |cause: String| (ConditionReason::SnapshotTrouble, cause);
    if desired.effective_backtrack_window().is_none() {
        return failure(format!(
            "snapshots require the archive: set spec.backtrackWindow or spec.backup. Existing snapshots remain on PersistentVolumeClaim {claim}"
        ));
    }
    if let Some(Err(cause)) = requested_snapshot(observed) {
        return failure(cause.to_string());
    }
    if desired.hibernated {
        return (
            ConditionReason::Hibernated,
            "snapshots cannot be taken while the cluster is hibernated".to_owned(),
        );
    }
    let Some(archive) = &observed.archive else {
        return failure("the archive pod does not exist yet".to_owned());
    };
    if archive.live_status().is_none() {
        let cause = archive.pod.failure.as_deref().unwrap_or("the backup archive is not responding yet");
        return failure(cause.to_owned());
    }
    if let Some(cause) = &outcome.snapshot_error {
        return failure(cause.clone());
    }
    if let names @ [_, ..] = snapshots_to_create(desired, observed).as_slice() {
        return (ConditionReason::SnapshotInTheMaking, format!("creating snapshot {}", names.join(" and ")));
    }
    let summary = format!("{count} snapshot(s) stored on PersistentVolumeClaim {claim}");
    if let Some(cause) =
        observed.volume_snapshots.as_ref().and_then(|volume_snapshots| volume_snapshots.read_error.as_ref())
    {
        return failure(format!("{summary}, but without VolumeSnapshots: {cause}"));
    }
    let pending = pending_volume_snapshots(desired, observed);
    let failed =
        pending.iter().find_map(|(one, snapshot)| Some((&one.name, snapshot.as_ref()?.failure.as_ref()?)));
    match (failed, pending.first()) {
        (Some((name, cause)), _) => {
            failure(format!("{summary}; failed to create the VolumeSnapshot for {name}: {cause}"))
        }
        (None, Some((one, _))) => (
            ConditionReason::SnapshotInTheMaking,
            format!("{summary}; creating the VolumeSnapshot for {}", one.name),
        ),
        (None, None) if observed.volume_snapshots.is_some() => (
            ConditionReason::Kept,
            format!("{summary} and as VolumeSnapshots; both are kept if the cluster is deleted"),
        ),
        (None, None) => {
            (ConditionReason::Kept, format!("{summary}, which is kept if the cluster is deleted"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::snapshots::tests::cluster_with_snapshots;
    use crate::controller::plan::tests::observed_cluster;
    use crate::controller::status::next_status;

    #[test]
    fn snapshots_condition_reflects_request_state() {
        let reported = |window: Option<&str>,
                        name: Option<&str>,
                        before: ObservedCluster,
                        refused: Option<&str>| {
            let desired = shop(|spec| spec.backtrack_window = window.map(str::to_owned));
            let observed = ObservedCluster { snapshot: name.map(str::to_owned), ..before };
            let outcome = ReconcileOutcome {
                snapshot_error: refused.map(str::to_owned),
                ..ReconcileOutcome::default()
            };
            let status = next_status(&desired, &observed, &outcome, "");
            let condition = status.conditions.into_iter().find(|one| one.condition_type == "Snapshots");
            condition.map(|one| format!("{} {}: {}", one.status, one.reason, one.message)).unwrap_or_default()
        };
        let (day, monday, none): (_, _, &[&str]) = (Some("24h"), Some("monday"), &[]);
        assert_eq!(
            reported(day, None, cluster_with_snapshots(Some(none)), None),
            "",
            "no snapshot is requested"
        );
        let steps = [
            (
                reported(None, monday, observed_cluster("Wrr"), None),
                "False SnapshotTrouble: snapshots require the archive",
            ),
            (
                reported(day, monday, observed_cluster("Wrr"), None),
                "False SnapshotTrouble: the archive pod does not exist yet",
            ),
            (
                reported(day, Some("a b"), cluster_with_snapshots(Some(none)), None),
                "False SnapshotTrouble: invalid snapshot name \"a b\"",
            ),
            (
                reported(day, monday, cluster_with_snapshots(Some(none)), Some("it is full")),
                "False SnapshotTrouble: it is full",
            ),
            (
                reported(day, monday, cluster_with_snapshots(Some(none)), None),
                "False SnapshotInTheMaking: creating snapshot monday",
            ),
            (
                reported(day, None, cluster_with_snapshots(Some(&["monday"])), None),
                "True Kept: 1 snapshot(s) stored on PersistentVolumeClaim data-shop-storage-log-0",
            ),
        ];
        for (reported, expected) in steps {
            assert!(reported.starts_with(expected), "{reported}");
        }
    }

    #[test]
    fn snapshot_list_is_kept_while_archive_is_unreachable() {
        let mut observed = cluster_with_snapshots(Some(&["monday"]));
        let desired = shop(|_| {});
        let reported = snapshot_summaries(&desired, &observed);
        assert_eq!(
            (reported[0].time.as_str(), reported[0].size.as_str()),
            ("1970-01-01T00:00:07.001Z", "1Mi")
        );
        (observed.status.snapshots, observed.archive) = (reported.clone(), None);
        assert_eq!(snapshot_summaries(&desired, &observed), reported);
    }
}

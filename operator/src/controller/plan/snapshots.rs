//! Plans the creation and deletion of manual and scheduled snapshots. The archive reports which snapshots
//! exist. A manual snapshot is created only once: after it is deleted, it is not recreated with different
//! data.

use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use crds::snapshots::{DueSnapshots, is_valid_name, scheduled_at};
use crds::validate::ValidatedCluster;
use node_api::SnapshotStatus;

use super::ReconcileStep;
use super::operations::{snapshots_to_delete, snapshots_to_take};
use super::requests::{is_handled, mark_handled};
use crate::controller::build::{self, DesiredObject};
use crate::controller::observe::ObservedCluster;
use crate::controller::volume_snapshots::{ObservedVolumeSnapshot, volume_snapshot_name as copy_name};

/// Returns the archive's snapshots, if it is reachable and supports snapshots.
pub(crate) fn archived_snapshots(observed: &ObservedCluster) -> Option<&[SnapshotStatus]> {
    observed.archive.as_ref()?.live_status()?.snapshots.as_deref()
}

/// Why a snapshot cannot have the requested name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotNameError {
    #[error(
        "invalid snapshot name {0:?}: use up to 63 letters, digits, dots, hyphens and underscores, starting with a letter or digit"
    )]
    Invalid(String),
    #[error("the name {0} is reserved for scheduled snapshots: choose another name")]
    Reserved(String),
}

/// Returns the snapshot name in the annotation, or an error if the name is invalid.
pub(crate) fn requested_snapshot(observed: &ObservedCluster) -> Option<Result<&str, SnapshotNameError>> {
    let name = observed.snapshot.as_deref().filter(|name| !name.is_empty())?;
    Some(match (is_valid_name(name), scheduled_at(name)) {
        (false, _) => Err(SnapshotNameError::Invalid(name.to_owned())),
        (true, Some(_)) => Err(SnapshotNameError::Reserved(name.to_owned())),
        (true, None) => Ok(name),
    })
}

/// Returns the requested snapshot's name once the snapshot has been created.
pub(crate) fn created_snapshot(observed: &ObservedCluster) -> Option<&str> {
    let exists = |name: &str| {
        archived_snapshots(observed).is_some_and(|archived| archived.iter().any(|one| one.name == name))
    };
    let before = observed.status.snapshot_made.as_deref();
    requested_snapshot(observed)?
        .ok()
        .filter(|name| before == Some(name) || exists(name) || is_handled(observed, ANNOTATION_SNAPSHOT))
}

/// Returns the requested snapshot's name until the snapshot has been created.
fn pending_snapshot(observed: &ObservedCluster) -> Option<String> {
    requested_snapshot(observed)
        .and_then(Result::ok)
        .filter(|_| created_snapshot(observed).is_none())
        .map(str::to_owned)
}

/// Returns the names of the manual and scheduled snapshots that are due now.
pub(crate) fn snapshots_to_create(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<String> {
    // The archive takes one snapshot at a time, and each request can delay the reconciliation by a second.
    let from_resource = snapshots_to_take(desired, observed).into_iter().next();
    let names = [pending_snapshot(observed), from_resource, due_snapshot_changes(desired, observed).make];
    names.into_iter().flatten().collect()
}

fn due_snapshot_changes(desired: &ValidatedCluster, observed: &ObservedCluster) -> DueSnapshots {
    let names = archived_snapshots(observed).unwrap_or_default().iter().map(|one| one.name.as_str());
    // k8s-openapi has its own version of jiff.
    let Ok(now) = jiff::Timestamp::from_nanosecond(observed.now.as_nanosecond()) else {
        return DueSnapshots::default();
    };
    desired.snapshots.as_ref().map(|schedule| schedule.due(names, now)).unwrap_or_default()
}

pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let address = observed.archive.as_ref().and_then(|archive| archive.pod.address);
    let (Some(archive), Some(archived)) = (address, archived_snapshots(observed)) else { return vec![] };
    // Defer snapshots during a backtrack: the archive is busy, and the cluster's data is in transition.
    if observed.status.requested_backtrack.is_some() {
        return vec![];
    }
    let mut remove = due_snapshot_changes(desired, observed).remove;
    if observed.operations.is_verified {
        remove.extend(snapshots_to_delete(observed).map(str::to_owned));
    }
    let should_delete = |one: &&SnapshotStatus| {
        observed.delete_snapshot.as_ref() == Some(&one.name) || remove.contains(&one.name)
    };
    let delete_step = |one: &SnapshotStatus| ReconcileStep::DeleteSnapshot {
        archive,
        name: one.name.clone(),
        volume_snapshot: may_have_volume_snapshot(desired, observed, one)
            .then(|| copy_name(desired, &one.name, one.time)),
    };
    let mut steps: Vec<ReconcileStep> = archived.iter().filter(should_delete).map(delete_step).collect();
    // Remove the deletion annotation only after the snapshot has left the status. Clients assume that a
    // snapshot in the status exists unless that annotation names it.
    let reported = observed.status.snapshots.iter().map(|one| &one.name);
    let mut existing = archived.iter().map(|one| &one.name).chain(reported);
    if observed.delete_snapshot.as_ref().is_some_and(|name| existing.all(|one| one != name)) {
        steps.push(mark_handled(observed, ANNOTATION_DELETE_SNAPSHOT));
    }
    let in_manifest = observed.manifest.present.contains_key(ANNOTATION_SNAPSHOT);
    if in_manifest && created_snapshot(observed).is_some() && !is_handled(observed, ANNOTATION_SNAPSHOT) {
        steps.push(mark_handled(observed, ANNOTATION_SNAPSHOT));
    }
    steps.extend(
        snapshots_to_create(desired, observed)
            .into_iter()
            .map(|name| ReconcileStep::CreateSnapshot { archive, name }),
    );
    steps.extend(
        next_volume_snapshot(desired, observed, should_delete).map(ReconcileStep::CreateVolumeSnapshot),
    );
    steps
}

fn may_have_volume_snapshot(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    one: &SnapshotStatus,
) -> bool {
    let mut reported = observed.status.snapshots.iter().filter(|reported| reported.name == one.name);
    desired.volume_snapshots.is_some() || reported.any(|reported| reported.volume_snapshot.is_some())
}

/// Returns the snapshots that have no ready VolumeSnapshot, newest first, each with its VolumeSnapshot if one
/// exists.
pub(crate) fn pending_volume_snapshots<'a>(
    desired: &ValidatedCluster,
    observed: &'a ObservedCluster,
) -> Vec<(&'a SnapshotStatus, Option<&'a ObservedVolumeSnapshot>)> {
    let Some(volume_snapshots) = &observed.volume_snapshots else { return vec![] };
    let all = archived_snapshots(observed).unwrap_or_default().iter().rev();
    let reported =
        all.map(|one| (one, volume_snapshots.by_name.get(&copy_name(desired, &one.name, one.time))));
    reported.filter(|(_, copy)| copy.is_none_or(|copy| !copy.ready)).collect()
}

/// Returns whether a VolumeSnapshot is being created or is about to be.
pub(crate) fn has_pending_volume_snapshot(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    observed.volume_snapshots.as_ref().is_some_and(|volume_snapshots| volume_snapshots.read_error.is_none())
        && !pending_volume_snapshots(desired, observed).is_empty()
}

/// Returns the next VolumeSnapshot to create. VolumeSnapshots are created one at a time, because each covers
/// the whole volume.
fn next_volume_snapshot(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    should_delete: impl Fn(&&SnapshotStatus) -> bool,
) -> Option<DesiredObject> {
    let pending = pending_volume_snapshots(desired, observed);
    let in_progress = pending.iter().any(|(_, copy)| copy.is_some_and(|copy| copy.failure.is_none()));
    let mut next = pending.into_iter().filter(|(one, copy)| copy.is_none() && !should_delete(one));
    let (next, _) = next.next().filter(|_| !in_progress && has_pending_volume_snapshot(desired, observed))?;
    Some(build::volume_snapshots::volume_snapshot(desired, &observed.owner, next))
}

#[cfg(test)]
pub(crate) mod tests {
    use crds::backup::BackupSpec;
    use crds::status::RequestedBacktrack;
    use node_api::{ArchiveStatus, NodeStatus};
    use serde_json::json;

    use super::*;
    use crate::child_cache::ObservedPod;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::ObservedArchive;
    use crate::controller::plan::tests::observed_cluster;
    use crate::controller::status::next_status;
    use crate::controller::volume_snapshots::ObservedVolumeSnapshots;
    use crate::node_status::ObservedNode;

    /// Returns a cluster whose archive has these snapshots. The current time is 2023-11-14T22:13:20Z.
    pub(crate) fn cluster_with_snapshots(names: Option<&[&str]>) -> ObservedCluster {
        let status = |name: &&str| SnapshotStatus { name: (*name).to_owned(), time: 7_001, bytes: 1 << 20 };
        let snapshots = names.map(|names| names.iter().map(status).collect());
        let status = ArchiveStatus { snapshots, ..ArchiveStatus::default() };
        let pod = ObservedPod { address: "10.0.0.9".parse().ok(), ..ObservedPod::default() };
        let node = ObservedNode::with_status(Some(NodeStatus::Archive(status)), true);
        ObservedCluster { archive: Some(ObservedArchive { pod, node }), ..observed_cluster("Wrr") }
    }

    fn summarize_steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> String {
        let words = steps(desired, observed).into_iter().map(|step| match step {
            ReconcileStep::CreateSnapshot { name, .. } => format!("+{name}"),
            ReconcileStep::DeleteSnapshot { name, volume_snapshot: copy, .. } => {
                format!("-{name}{}", copy.map(|copy| format!(" with {copy}")).unwrap_or_default())
            }
            ReconcileStep::CreateVolumeSnapshot(object) => format!("copy {}", object.child.name),
            ReconcileStep::RemoveAnnotation(annotation) => format!("take {annotation}"),
            other => panic!("{other:?}"),
        });
        words.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn manual_snapshot_is_created_once_and_deleted_on_request() {
        let desired = shop(|_| {});
        let asks = |snapshot: Option<&str>, delete: Option<&str>, existing: Option<&[&str]>| {
            let (snapshot, delete_snapshot) = (snapshot.map(str::to_owned), delete.map(str::to_owned));
            summarize_steps(
                &desired,
                &ObservedCluster { snapshot, delete_snapshot, ..cluster_with_snapshots(existing) },
            )
        };
        assert_eq!(asks(Some("monday"), None, Some(&[])), "+monday");
        assert_eq!(asks(Some("monday"), None, Some(&["monday"])), "");
        assert_eq!(asks(Some("monday"), None, None), "", "an earlier release keeps none");
        for wrong in ["a/b", "", "scheduled-2023-11-14-03-00"] {
            assert_eq!(asks(Some(wrong), None, Some(&[])), "", "{wrong}");
        }
        let (existing, taken): (Option<&[&str]>, _) =
            (Some(&["monday"]), format!("take {ANNOTATION_DELETE_SNAPSHOT}"));
        assert_eq!(asks(Some("monday"), Some("monday"), existing), "-monday");
        assert_eq!(asks(None, Some("tuesday"), existing), taken);
        let mut gone =
            ObservedCluster { snapshot: Some("monday".to_owned()), ..cluster_with_snapshots(existing) };
        gone.status = next_status(&desired, &gone, &ReconcileOutcome::default(), "");
        gone.archive = cluster_with_snapshots(Some(&[])).archive;
        assert_eq!(summarize_steps(&desired, &gone), "", "its rows would be others");
        gone.delete_snapshot = Some("monday".to_owned());
        assert_eq!(summarize_steps(&desired, &gone), "", "the status has it still");
        gone.status = next_status(&desired, &gone, &ReconcileOutcome::default(), "");
        assert_eq!(summarize_steps(&desired, &gone), taken);
    }

    #[test]
    fn volume_snapshots_are_created_serially_and_deleted_first() {
        let desired = shop(|spec| {
            spec.backup = Some(serde_json::from_value(json!({ "volumeSnapshots": {} })).expect("it is one"));
        });
        let mut observed = cluster_with_snapshots(Some(&["monday", "Tuesday"]));
        assert_eq!(summarize_steps(&desired, &observed), "", "VolumeSnapshots have not been listed yet");
        let mut live_status = |volume_snapshots: &[(&str, bool, Option<&str>)], read_error: Option<&str>| {
            let row = |(name, ready, failure): &(&str, bool, Option<&str>)| {
                (
                    (*name).to_owned(),
                    ObservedVolumeSnapshot { ready: *ready, failure: failure.map(str::to_owned) },
                )
            };
            let read_error = read_error.map(str::to_owned);
            observed.volume_snapshots = Some(ObservedVolumeSnapshots {
                by_name: volume_snapshots.iter().map(row).collect(),
                read_error,
            });
            summarize_steps(&desired, &observed)
        };
        let (monday, tuesday) = ("shop-monday-7001", "shop-tuesday-7001");
        assert_eq!(live_status(&[], None), format!("copy {tuesday}"));
        assert_eq!(live_status(&[(tuesday, false, None)], None), "");
        assert_eq!(live_status(&[(tuesday, false, Some("no room"))], None), format!("copy {monday}"));
        assert_eq!(live_status(&[(tuesday, true, None)], None), format!("copy {monday}"));
        assert_eq!(live_status(&[], Some("there is no such API")), "");
        assert_eq!(live_status(&[(monday, true, None), (tuesday, true, None)], None), "");
        observed.delete_snapshot = Some("monday".to_owned());
        assert_eq!(summarize_steps(&desired, &observed), format!("-monday with {monday}"));
        assert_eq!(summarize_steps(&shop(|_| {}), &observed), "-monday", "there never were any");
        observed.status = next_status(&desired, &observed, &ReconcileOutcome::default(), "");
        assert_eq!(
            summarize_steps(&shop(|_| {}), &observed),
            format!("-monday with {monday}"),
            "there are no new ones"
        );
    }

    #[test]
    fn schedule_is_suspended_during_backtrack() {
        let desired = shop(|spec| {
            let backup = json!({ "snapshots": { "schedule": "0 3 * * *", "keep": 1 } });
            spec.backup = Some(serde_json::from_value::<BackupSpec>(backup).expect("it is one"));
        });
        assert!(desired.effective_backtrack_window().is_some(), "the history is needed for them");
        assert_eq!(
            summarize_steps(&desired, &cluster_with_snapshots(Some(&["monday"]))),
            "+scheduled-2023-11-14-22-13"
        );
        let two = cluster_with_snapshots(Some(&[
            "scheduled-2023-11-13-03-00",
            "monday",
            "scheduled-2023-11-14-03-00",
        ]));
        assert_eq!(summarize_steps(&desired, &two), "-scheduled-2023-11-13-03-00");
        let mut goes_back = two;
        goes_back.status.requested_backtrack = Some(RequestedBacktrack::default());
        assert_eq!(summarize_steps(&desired, &goes_back), "");
    }
}

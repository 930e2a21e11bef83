//! Computes the `Backup` condition and the time range that can be restored from object storage.

use crds::conditions::{ConditionReason, ConditionType};
use crds::status::BackupSummary;
use crds::validate::ValidatedCluster;
use node_api::ObjectStoreStatus;

use super::ConditionDraft;
use super::backtrack::{format_time_rounded_up, throttle_latest_restorable_time};
use crate::controller::observe::ObservedCluster;

fn backup_status(observed: &ObservedCluster) -> Option<&ObjectStoreStatus> {
    observed.archive.as_ref()?.live_status()?.store.as_ref()
}

/// Returns the `Backup` condition, if a backup to object storage is configured.
pub(super) fn condition(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<ConditionDraft> {
    let backup = desired.backup.as_ref()?;
    let (reason, message) = match backup_status(observed) {
        None => {
            let pod = observed.archive.as_ref().and_then(|archive| archive.pod.failure.clone());
            let cause = pod.unwrap_or_else(|| match &backup.s3.service_account_name {
                // Kubernetes creates no pod whose ServiceAccount is missing.
                Some(name) => format!("the backup archive is not responding yet; if this persists, check that the ServiceAccount {name} exists"),
                None => "the backup archive is not responding yet".to_owned(),
            });
            (ConditionReason::StoreTrouble, format!("the backup to object storage is not running: {cause}"))
        }
        Some(ObjectStoreStatus { trouble: Some(cause), .. }) => {
            (ConditionReason::StoreTrouble, cause.clone())
        }
        Some(ObjectStoreStatus { latest_restorable_time: None, .. }) => {
            (ConditionReason::StoringStarts, "uploading the first base backup to object storage".to_owned())
        }
        Some(_) => {
            let text = "writes are backed up to object storage within about ten seconds".to_owned();
            (ConditionReason::Stored, text)
        }
    };
    Some(ConditionDraft {
        kind: ConditionType::Backup,
        state: reason == ConditionReason::Stored,
        reason,
        message,
    })
}

/// Returns the last reported time range that can be restored from object storage.
pub(super) fn backup_summary(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<BackupSummary> {
    desired.backup.as_ref()?;
    let previous = observed.status.backup.clone();
    let Some(current) = backup_status(observed).filter(|current| current.latest_restorable_time.is_some())
    else {
        return previous;
    };
    let previous = previous.as_ref().and_then(|previous| previous.latest_restorable_time.as_ref());
    Some(BackupSummary {
        earliest_restorable_time: current.earliest_restorable_time.map(format_time_rounded_up),
        latest_restorable_time: throttle_latest_restorable_time(previous, current.latest_restorable_time),
    })
}

#[cfg(test)]
mod tests {
    use crds::backup::BackupSpec;
    use node_api::{ArchiveStatus, NodeStatus};
    use serde_json::json;

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::ObservedArchive;
    use crate::controller::plan::tests::observed_cluster;
    use crate::controller::status::next_status;
    use crate::node_status::ObservedNode;

    #[test]
    fn backup_condition_reflects_upload_state() {
        let backup = |secret: Option<&str>| -> BackupSpec {
            let store = json!({ "store": { "s3": { "bucket": "backups", "secretName": secret } } });
            serde_json::from_value(store).expect("nothing else is needed")
        };
        let previous = |spec: Option<BackupSpec>, store: Option<ObjectStoreStatus>| {
            let (desired, mut observed) = (shop(|all| all.backup = spec), observed_cluster("Wrr"));
            let status = ArchiveStatus { store, ..ArchiveStatus::default() };
            let node = ObservedNode::with_status(Some(NodeStatus::Archive(status)), true);
            observed.archive = Some(ObservedArchive { node, ..ObservedArchive::default() });
            let status = next_status(&desired, &observed, &ReconcileOutcome::default(), "");
            let condition = status.conditions.iter().find(|one| one.condition_type == "Backup");
            let last = status.backup.and_then(|backup| backup.latest_restorable_time).unwrap_or_default();
            condition.map(|one| format!("{} {} {last}", one.status, one.reason)).unwrap_or_default()
        };
        let (keys, empty) = (|| Some(backup(Some("keys"))), ObjectStoreStatus::default());
        let stored =
            ObjectStoreStatus { latest_restorable_time: Some(60_000), ..ObjectStoreStatus::default() };
        let unavailable = ObjectStoreStatus { trouble: Some("it is away".to_owned()), ..stored.clone() };
        let steps = [
            (None, None, ""),
            (Some(backup(None)), Some(stored.clone()), "True Stored 1970-01-01T00:01:00Z"),
            (keys(), None, "False StoreTrouble "),
            (keys(), Some(empty), "False StoringStarts "),
            (keys(), Some(stored), "True Stored 1970-01-01T00:01:00Z"),
            (keys(), Some(unavailable), "False StoreTrouble 1970-01-01T00:01:00Z"),
        ];
        for (spec, store, wanted) in steps {
            assert_eq!(previous(spec, store), wanted);
        }
    }
}

//! Computes the `Resizing` condition for the volumes of the storage nodes and the archive.

use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;

use super::{ConditionDraft, find_condition};
use crate::controller::apply::ReconcileOutcome;
use crate::controller::observe::ObservedCluster;
use crate::controller::volumes::ObservedVolumes;

/// Returns the `Resizing` condition, with the progress or the failure of a volume expansion.
pub(super) fn resizing_condition(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> ConditionDraft {
    let was_settled = find_condition(&observed.status, ConditionType::Resizing).reason
        == ConditionReason::AsSpecified.to_string();
    let (reason, message) = match observed.volumes.as_ref().filter(|_| observed.cache.volumes.is_none()) {
        Some(volumes) => reason_and_message(desired, volumes, outcome),
        // The volumes are not read while the StatefulSet is missing.
        None if observed.workloads.recreating_storage_set && !was_settled => {
            (ConditionReason::Growing, "waiting for the storage StatefulSet to be recreated".to_owned())
        }
        None => (ConditionReason::AsSpecified, "all volumes have the requested size".to_owned()),
    };
    let state = matches!(reason, ConditionReason::Growing | ConditionReason::GrowthRefused);
    ConditionDraft { kind: ConditionType::Resizing, state, reason, message }
}

fn reason_and_message(
    desired: &ValidatedCluster,
    volumes: &ObservedVolumes,
    outcome: &ReconcileOutcome,
) -> (ConditionReason, String) {
    let too_small: Vec<_> = volumes.claims.iter().filter(|claim| !claim.is_large_enough(desired)).collect();
    let only_archive = matches!(too_small[..], [claim] if claim.is_archive(desired));
    let (what, size, field) = match only_archive {
        true => ("the archive's volume", &desired.archive_size, "spec.storage.archiveSize"),
        false => ("the volumes", &desired.storage_size, "spec.storage.size"),
    };
    let driver_error = too_small.iter().find_map(|claim| claim.resize_error.as_ref());
    if let Some(cause) = outcome.expansion_error.as_ref().or(volumes.read_error.as_ref()).or(driver_error) {
        let message =
            format!("cannot expand {what} to {size}; you can set {field} to a smaller size: {cause}");
        return (ConditionReason::GrowthRefused, message);
    }
    if only_archive {
        return (ConditionReason::Growing, format!("{what} is being expanded to {size}"));
    }
    if let Some(claim) = volumes.claims.iter().find(|claim| claim.requests_too_much(desired))
        && too_small.is_empty()
    {
        let (name, requested, current) = (&claim.name, &claim.requested, claim.current_size());
        let message = format!(
            "PersistentVolumeClaim {name} still requests {requested}, so the storage may yet expand it. Kubernetes lowers a request only to a size above the volume's {current}: to cancel the expansion, set a slightly larger size than that"
        );
        return (ConditionReason::RequestNotLowered, message);
    }
    let total = volumes.storage_claims(desired).count();
    let expanded = volumes.storage_claims(desired).filter(|claim| claim.is_large_enough(desired)).count();
    (ConditionReason::Growing, format!("{expanded} of {total} volumes have been expanded to {size}"))
}

/// Returns the size below which `spec.storage.size` cannot be set.
pub(super) fn storage_size(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<String> {
    let current = observed.volumes.as_ref().and_then(|volumes| volumes.storage_size(desired));
    current
        .or_else(|| observed.cache.volumes.as_ref()?.storage_size.clone())
        .or_else(|| observed.status.storage.size.clone())
}

/// Returns the size below which `spec.storage.archiveSize` cannot be set, if the cluster has an archive.
pub(super) fn archive_size(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<String> {
    desired.effective_backtrack_window()?;
    let current = observed.volumes.as_ref().and_then(|volumes| volumes.archive_size(desired));
    current
        .or_else(|| observed.cache.volumes.as_ref()?.archive_size.clone())
        .or_else(|| observed.status.storage.archive_size.clone().or(observed.workloads.archive_size.clone()))
}

/// Emits an event when a volume expansion is rejected or completes.
pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, ConditionType::Resizing));
    let [refused, growing] =
        [ConditionReason::GrowthRefused, ConditionReason::Growing].map(|reason| reason.to_string());
    if now.reason == refused && before.reason != refused {
        emit(EventType::Warning, EventReason::GrowthRefused, now.message);
    } else if before.reason == growing && now.reason == ConditionReason::AsSpecified.to_string() {
        emit(EventType::Normal, EventReason::VolumesGrown, now.message);
    }
}

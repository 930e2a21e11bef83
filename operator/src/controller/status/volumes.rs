//! Computes the `Resizing` condition for the storage nodes' volumes.

use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;

use super::{ConditionDraft, find_condition};
use crate::controller::apply::ReconcileOutcome;
use crate::controller::observe::ObservedCluster;

/// Returns the `Resizing` condition, with the progress or the failure of a volume expansion.
pub(super) fn resizing_condition(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> ConditionDraft {
    let volumes = observed.volumes.as_ref().filter(|_| observed.cache.volumes.is_none());
    let size = &desired.storage_size;
    let (reason, message) = match volumes {
        None => (ConditionReason::AsSpecified, "all volumes have the requested size".to_owned()),
        Some(volumes) => match outcome.expansion_error.as_ref().or(volumes.read_error.as_ref()) {
            Some(cause) => (
                ConditionReason::GrowthRefused,
                format!("cannot expand the volumes to {size}; you can revert spec.storage.size: {cause}"),
            ),
            None => {
                let expanded = volumes.claims.iter().filter(|claim| claim.is_large_enough(desired)).count();
                (
                    ConditionReason::Growing,
                    format!("{expanded} of {} volumes have been expanded to {size}", volumes.claims.len()),
                )
            }
        },
    };
    ConditionDraft {
        kind: ConditionType::Resizing,
        state: reason != ConditionReason::AsSpecified,
        reason,
        message,
    }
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
    } else if before.reason == growing && now.status == "False" {
        emit(EventType::Normal, EventReason::VolumesGrown, now.message);
    }
}

//! Computes the `DeletionProtected` condition.

use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use kube::runtime::events::EventType;

use super::{ConditionDraft, find_condition};
use crate::deletion_protection::ProtectionPolicyState;

/// Returns the `DeletionProtected` condition for a cluster that requests protection.
pub(super) fn protection_condition(policy: ProtectionPolicyState) -> ConditionDraft {
    let (reason, message) = match policy {
        ProtectionPolicyState::Installed => (
            ConditionReason::AsSpecified,
            "deletion protection is active: the API server rejects deletion of this cluster",
        ),
        ProtectionPolicyState::NotInstalled => (
            ConditionReason::Unprotected,
            "this cluster can still be deleted: the ValidatingAdmissionPolicy from the operator's Helm chart is not installed",
        ),
        ProtectionPolicyState::Unsupported => (
            ConditionReason::Unprotected,
            "this cluster can still be deleted: deletionProtection needs Kubernetes 1.30 or later",
        ),
        ProtectionPolicyState::Unknown => (
            ConditionReason::ProtectionUnknown,
            "the operator cannot read the deletion protection policy; test the protection with `kubectl delete --dry-run=server`",
        ),
    };
    let kind = ConditionType::DeletionProtected;
    ConditionDraft {
        kind,
        state: policy == ProtectionPolicyState::Installed,
        reason,
        message: message.to_owned(),
    }
}

/// Emits a warning when protection is requested but not enforced.
pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, ConditionType::DeletionProtected));
    if now.reason == ConditionReason::Unprotected.to_string() && before.reason != now.reason {
        emit(EventType::Warning, EventReason::Unprotected, now.message);
    }
}

#[cfg(test)]
mod tests {
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::tests::observed_cluster;
    use crate::controller::status::{next_status, transition_events};
    use crate::deletion_protection::ProtectionPolicyState;

    #[test]
    fn missing_protection_is_reported_once() {
        let desired = shop(|spec| spec.deletion_protection = true);
        let mut observed = observed_cluster("Wrr");
        let reported = |policy, observed: &mut crate::controller::observe::ObservedCluster| {
            observed.protection = policy;
            let status = next_status(&desired, observed, &ReconcileOutcome::default(), "");
            let reported = transition_events(&observed.status, &status)
                .into_iter()
                .any(|event| event.message.contains("needs Kubernetes 1.30"));
            let last = status
                .conditions
                .iter()
                .rfind(|one| one.condition_type != "SpecApplied")
                .expect("there are some");
            let output = format!("{}={}", last.condition_type, last.status);
            observed.status = status;
            (output, reported)
        };
        let unsupported = Some(ProtectionPolicyState::Unsupported);
        assert_eq!(reported(unsupported, &mut observed), ("DeletionProtected=False".to_owned(), true));
        assert_eq!(reported(unsupported, &mut observed), ("DeletionProtected=False".to_owned(), false));
        assert_eq!(
            reported(Some(ProtectionPolicyState::Installed), &mut observed),
            ("DeletionProtected=True".to_owned(), false)
        );
        assert_eq!(reported(None, &mut observed).0, "Resizing=False", "protection is not requested");
    }
}

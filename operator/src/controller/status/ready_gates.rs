//! Keeps `Ready` false until the setup has finished and the cluster runs its spec, although all pods are ready.

use crds::conditions::{ConditionReason, ConditionType, Phase};
use crds::status::{AuroraClusterStatus, Condition};
use crds::validate::ValidatedCluster;

use super::pending_changes::{are_endpoints_pending, first_pending_change, is_spec_applied};
use super::{ConditionDraft, find_condition, format_seconds, setup, was_ready};
use crate::controller::apply::ReconcileOutcome;
use crate::controller::observe::ObservedCluster;

/// The conditions that must be true, if they are present, before `Ready` is true.
const READY_GATES: &[ConditionType] = &[
    ConditionType::Bootstrapped,
    ConditionType::Imported,
    ConditionType::DatabasesApplied,
    ConditionType::InitSQLApplied,
    ConditionType::UsersApplied,
];

/// Holds back `Ready` for the first gate that is not true, or else for the first pending change. A cluster that has
/// not been available yet stays in the phase `Creating` until its endpoints serve.
pub(super) fn apply_gates(
    mut status: AuroraClusterStatus,
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
) -> AuroraClusterStatus {
    let mut gates = READY_GATES.iter().map(|kind| find_condition(&status, *kind));
    let gate = gates.find(|gate| !gate.status.is_empty() && gate.status != "True");
    let is_healthy = find_condition(&status, ConditionType::Ready).status == "True";
    let is_initialized = setup::is_initialized(&observed.status) || gate.is_none();
    let milestone = |kind, reason, message: &str| {
        let draft = ConditionDraft { kind, state: true, reason, message: message.to_owned() };
        draft.into_condition(&observed.status, observed.generation, observed.now)
    };
    if is_initialized && status.setup.is_some() {
        let message = "the first setup has completed";
        status.conditions.push(milestone(
            ConditionType::Initialized,
            ConditionReason::SetupComplete,
            message,
        ));
    }
    let gate = gate.or_else(|| first_pending_change(desired, observed, outcome, &status));
    if is_spec_applied(observed) || (is_healthy && gate.is_none()) {
        let message = "the cluster has been ready with this spec";
        status.conditions.push(milestone(ConditionType::SpecApplied, ConditionReason::AsSpecified, message));
    }
    if let Some(gate) = gate.filter(|_| is_healthy) {
        hold_ready(&mut status, &gate, observed);
        if !is_initialized || (!was_ready(&observed.status) && are_endpoints_pending(observed, outcome)) {
            status.phase = Phase::Creating.to_string();
        }
    }
    status
}

/// Gives `Ready` and `Progressing` the reason and message of `gate`.
fn hold_ready(status: &mut AuroraClusterStatus, gate: &Condition, observed: &ObservedCluster) {
    for (kind, state) in [(ConditionType::Ready, "False"), (ConditionType::Progressing, "True")] {
        let before = find_condition(&observed.status, kind);
        let since = (before.status == state).then_some(before.last_transition_time);
        if let Some(condition) =
            status.conditions.iter_mut().find(|one| one.condition_type == kind.to_string())
        {
            *condition = Condition {
                condition_type: kind.to_string(),
                status: state.to_owned(),
                last_transition_time: since.unwrap_or_else(|| format_seconds(observed.now)),
                ..gate.clone()
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::plan::tests::{IMAGE, default_spec, observed_cluster};
    use crate::controller::status::next_status;

    #[test]
    fn closed_gate_holds_ready_and_keeps_a_new_cluster_creating() {
        let mut observed = observed_cluster("Wrr");
        let healthy = next_status(&default_spec(), &observed, &ReconcileOutcome::default(), IMAGE);
        let summary = |gate_status: &str, observed: &ObservedCluster| {
            let mut status = healthy.clone();
            status.conditions.push(Condition {
                condition_type: READY_GATES[0].to_string(),
                status: gate_status.to_owned(),
                reason: "Loading".to_owned(),
                ..Condition::default()
            });
            let status = apply_gates(status, &default_spec(), observed, &ReconcileOutcome::default());
            let ready = find_condition(&status, ConditionType::Ready);
            format!("{} {} {}", status.phase, ready.status, ready.reason)
        };
        assert_eq!(summary("True", &observed), "Available True AsSpecified");
        assert_eq!(summary("False", &observed), "Creating False Loading");
        observed.status = healthy.clone();
        assert_eq!(summary("False", &observed), "Available False Loading");
    }
}

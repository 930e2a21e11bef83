//! Keeps `Ready` false until the setup that the spec asks for has finished, although all pods are ready.

use crds::conditions::{ConditionReason, ConditionType, Phase};
use crds::status::{AuroraClusterStatus, Condition};

use super::{ConditionDraft, find_condition, format_seconds, was_ready};
use crate::controller::observe::ObservedCluster;

/// The conditions that must be true, if they are present, before `Ready` is true.
const READY_GATES: &[ConditionType] = &[
    ConditionType::Bootstrapped,
    ConditionType::Imported,
    ConditionType::DatabasesApplied,
    ConditionType::InitSQLApplied,
    ConditionType::UsersApplied,
];

/// Gives `Ready` and `Progressing` the reason and message of the first gate that is not true. A cluster that
/// has not been available yet stays in the phase `Creating`.
pub(super) fn apply_gates(
    mut status: AuroraClusterStatus,
    observed: &ObservedCluster,
) -> AuroraClusterStatus {
    let mut gates = READY_GATES.iter().map(|kind| find_condition(&status, *kind));
    let gate = gates.find(|gate| !gate.status.is_empty() && gate.status != "True");
    let is_healthy = find_condition(&status, ConditionType::Ready).status == "True";
    // The phase alone does not tell, because it is `Creating` again after a backtrack or hibernation.
    let is_initialized = find_condition(&observed.status, ConditionType::Initialized).status == "True"
        || was_ready(&observed.status)
        || (is_healthy && gate.is_none());
    if is_initialized && status.setup.is_some() {
        let draft = ConditionDraft {
            kind: ConditionType::Initialized,
            state: true,
            reason: ConditionReason::SetupComplete,
            message: "the first setup has completed".to_owned(),
        };
        status.conditions.push(draft.into_condition(&observed.status, observed.generation, observed.now));
    }
    let Some(gate) = gate.filter(|_| is_healthy) else { return status };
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
    if !is_initialized {
        status.phase = Phase::Creating.to_string();
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::apply::ReconcileOutcome;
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
            let status = apply_gates(status, observed);
            let ready = find_condition(&status, ConditionType::Ready);
            format!("{} {} {}", status.phase, ready.status, ready.reason)
        };
        assert_eq!(summary("True", &observed), "Available True AsSpecified");
        assert_eq!(summary("False", &observed), "Creating False Loading");
        observed.status = healthy.clone();
        assert_eq!(summary("False", &observed), "Available False Loading");
    }
}

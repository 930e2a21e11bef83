//! Computes `status.setup` and the conditions of the import, the databases, the users and the init SQL
//! scripts. Until a worker has reported on a step, such as after a restart of the operator, the step keeps its
//! previous condition.

use crds::conditions::ConditionReason::{
    OutcomeUnknown, SetupComplete, SetupFailed, SetupPending, SetupRunning,
};
use crds::conditions::ConditionType;
use crds::setup::{SetupSpec, SetupStatus};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;

use super::{ConditionDraft, find_condition, was_ready};
use crate::controller::observe::ObservedCluster;
use crate::setup::{StepState, revision};

/// Returns whether the first setup has completed. The phase alone does not tell, because it is `Creating` again after
/// a backtrack or hibernation.
pub(crate) fn is_initialized(status: &AuroraClusterStatus) -> bool {
    find_condition(status, ConditionType::Initialized).status == "True" || was_ready(status)
}

/// Returns whether the spec has users, or removed users still have to be locked.
pub(crate) fn manages_users(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    let reported = reported_state(desired, observed, ConditionType::UsersApplied);
    let are_locked = reported.is_some_and(|state| state.reason == SetupComplete);
    !desired.setup.users.is_empty()
        || (observed.status.setup.as_ref().is_some_and(|old| old.manages_users) && !are_locked)
}

pub(super) fn setup_status(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<SetupStatus> {
    let (spec, manages_users) = (&desired.setup, manages_users(desired, observed));
    let manages_replication = super::replication::manages_replication(desired, observed);
    if *spec == SetupSpec::default() && !manages_users && !manages_replication {
        return None;
    }
    let old = observed.status.setup.clone().unwrap_or_default();
    let is_complete = |name: &String| {
        old.completed_scripts.contains(name) || observed.setup.completed_scripts.contains(name)
    };
    Some(SetupStatus {
        revision: revision(spec),
        completed_scripts: spec
            .scripts
            .iter()
            .map(|script| script.name.clone())
            .filter(is_complete)
            .collect(),
        manages_users,
        manages_replication,
        import: observed.setup.import.clone().or(old.import),
    })
}

/// Returns the condition of a step, if the spec has that step.
pub(super) fn condition(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    kind: ConditionType,
) -> Option<ConditionDraft> {
    let spec = &desired.setup;
    let old = observed.status.setup.clone().unwrap_or_default();
    // The second value says whether the step stays complete when other parts of the spec change.
    let (is_needed, is_final) = match kind {
        ConditionType::Imported => (spec.import.is_some(), true),
        ConditionType::DatabasesApplied => (!spec.databases.is_empty(), false),
        ConditionType::UsersApplied => (manages_users(desired, observed), false),
        _ => (
            !spec.scripts.is_empty(),
            spec.scripts.iter().all(|script| old.completed_scripts.contains(&script.name)),
        ),
    };
    if !is_needed || observed.role.suspends_setup() {
        return None;
    }
    let previous = find_condition(&observed.status, kind);
    let previous = [SetupComplete, SetupFailed, OutcomeUnknown]
        .into_iter()
        .find(|reason| reason.to_string() == previous.reason)
        .filter(|reason| old.revision == revision(spec) || (is_final && *reason == SetupComplete))
        .map(|reason| StepState { reason, message: previous.message });
    let state = reported_state(desired, observed, kind).cloned().or(previous);
    let StepState { reason, message } = match (state, &observed.setup.interruption) {
        (Some(state), None) => state,
        (Some(state), Some(_)) if !matches!(state.reason, SetupPending | SetupRunning) => state,
        (_, Some(cause)) => {
            StepState { reason: SetupPending, message: format!("retrying after an interruption: {cause}") }
        }
        (None, None) => StepState {
            reason: SetupPending,
            message: "waiting for a writer and for the earlier steps".to_owned(),
        },
    };
    Some(ConditionDraft { kind, state: reason == SetupComplete, reason, message })
}

fn reported_state<'a>(
    desired: &ValidatedCluster,
    observed: &'a ObservedCluster,
    kind: ConditionType,
) -> Option<&'a StepState> {
    observed.setup.steps.get(&kind).filter(|_| observed.setup.revision == revision(&desired.setup))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::tests::{IMAGE, observed_cluster};
    use crate::controller::status::next_status;
    use crate::setup::SetupReport;

    fn with_user(name: &str) -> ValidatedCluster {
        shop(|spec| spec.users = from_value(json!([{ "name": name }])).unwrap())
    }

    fn users_applied(desired: &ValidatedCluster) -> SetupReport {
        let steps =
            [(ConditionType::UsersApplied, StepState { reason: SetupComplete, message: String::new() })];
        SetupReport { revision: revision(&desired.setup), steps: steps.into(), ..SetupReport::default() }
    }

    /// Stores the next status, and returns its phase and the reason of `Ready`.
    fn advance(desired: &ValidatedCluster, observed: &mut ObservedCluster) -> String {
        observed.status = next_status(desired, observed, &ReconcileOutcome::default(), IMAGE);
        format!("{} {}", observed.status.phase, find_condition(&observed.status, ConditionType::Ready).reason)
    }

    #[test]
    fn ready_waits_for_the_current_spec_but_not_for_a_restarted_operator() {
        let (desired, mut observed) = (with_user("app"), observed_cluster("Wrr"));
        assert_eq!(advance(&desired, &mut observed), "Creating SetupPending");
        observed.setup = users_applied(&desired);
        assert_eq!(advance(&desired, &mut observed), "Available AsSpecified");
        observed.setup = SetupReport { interruption: Some("failover".to_owned()), ..SetupReport::default() };
        assert_eq!(advance(&desired, &mut observed), "Available AsSpecified");
        observed.setup = users_applied(&desired);
        assert_eq!(advance(&with_user("other"), &mut observed), "Available SetupPending");
    }

    #[test]
    fn first_setup_completes_without_waiting_for_every_pod() {
        let (desired, mut observed) = (with_user("app"), observed_cluster("Wr-"));
        advance(&desired, &mut observed);
        assert!(!is_initialized(&observed.status));
        observed.setup = users_applied(&desired);
        assert_eq!(advance(&desired, &mut observed), "Creating InstancesStarting");
        assert!(is_initialized(&observed.status));
    }

    #[test]
    fn last_user_is_managed_until_it_has_been_locked() {
        let (none, mut observed) = (shop(|_| {}), observed_cluster("Wrr"));
        advance(&with_user("app"), &mut observed);
        advance(&none, &mut observed);
        assert!(manages_users(&none, &observed));
        observed.setup = users_applied(&none);
        advance(&none, &mut observed);
        assert_eq!(observed.status.setup, None);
    }
}

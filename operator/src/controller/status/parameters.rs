//! The warning about parameters that the instances accept but that have no effect. It does not affect `Ready`.

use std::collections::BTreeSet;

use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;

use super::{ConditionDraft, find_condition};
use crate::controller::observe::ObservedCluster;

const CONDITION_TYPE: ConditionType = ConditionType::ParametersIneffective;

/// Returns the `ParametersIneffective` condition, if there is something to warn about.
pub(super) fn warning_condition(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<ConditionDraft> {
    let reports = observed.instances.iter().filter_map(|one| one.live_status()?.settings.as_ref());
    let reports: Vec<_> = reports.filter(|settings| settings.told.parameters == desired.parameters).collect();
    let message = if reports.is_empty() && !desired.parameters.is_empty() {
        // Keep the previous warning until some instance reports that it has received the current parameters.
        find_condition(&observed.status, CONDITION_TYPE).message
    } else {
        // Each warning is a sentence that names its parameter.
        let all = reports.into_iter().flat_map(|settings| settings.ineffective.values().map(String::as_str));
        Vec::from_iter(BTreeSet::from_iter(all)).join(" ")
    };
    (!message.is_empty()).then_some(ConditionDraft {
        kind: CONDITION_TYPE,
        state: true,
        reason: ConditionReason::NoEffect,
        message,
    })
}

pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, CONDITION_TYPE).message);
    if !now.is_empty() && before != now {
        emit(EventType::Warning, EventReason::ParametersIneffective, now);
    }
}

#[cfg(test)]
mod tests {
    use node_api::{InstanceSettings, NodeStatus, SettingsStatus};

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::plan::tests::{default_spec, observed_cluster};
    use crate::controller::status::{next_status, transition_events};

    const NAME: &str = "innodb_flush_log_at_trx_commit";

    /// Runs one reconciliation, and returns the condition's message and the number of warning events.
    fn reconcile(desired: &ValidatedCluster, observed: &mut ObservedCluster) -> (String, usize) {
        let status = next_status(desired, observed, &ReconcileOutcome::default(), "");
        let events = transition_events(&observed.status, &status);
        observed.status = status;
        let warnings = events.iter().filter(|event| event.reason == EventReason::ParametersIneffective);
        (find_condition(&observed.status, CONDITION_TYPE).message, warnings.count())
    }

    #[test]
    fn ineffective_parameter_is_reported_once_and_cluster_stays_ready() {
        let (mut desired, mut observed) = (default_spec(), observed_cluster("Wrr"));
        desired.parameters.insert(NAME.to_owned(), "2".to_owned());
        assert_eq!(
            reconcile(&desired, &mut observed),
            (String::new(), 0),
            "an earlier release reports nothing"
        );
        let message = format!("Setting '{NAME}' has no effect.");
        for instance in &mut observed.instances {
            let Some(NodeStatus::Instance(status)) = &mut instance.node.status else { panic!("it answers") };
            let ineffective = [(NAME.to_owned(), message.clone())].into();
            let events = InstanceSettings { parameters: desired.parameters.clone(), tier: 1 };
            status.settings = Some(SettingsStatus { told: events, ineffective, ..SettingsStatus::default() });
        }
        assert_eq!(reconcile(&desired, &mut observed), (message.clone(), 1));
        assert_eq!(find_condition(&observed.status, ConditionType::Ready).status, "True");
        for reachable in [false, true] {
            observed.instances.iter_mut().for_each(|instance| instance.node.reachable = reachable);
            assert_eq!(reconcile(&desired, &mut observed), (message.clone(), 0));
        }
        assert_eq!(
            reconcile(&default_spec(), &mut observed),
            (String::new(), 0),
            "it was removed from the manifest"
        );
    }
}

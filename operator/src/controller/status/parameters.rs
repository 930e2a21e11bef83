//! The warning about parameters that the instances accept but that have no effect. It does not affect `Ready`.

use std::collections::BTreeSet;

use crds::conditions::{ConditionType, EventReason, Reason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;

use super::{Draft, condition};
use crate::controller::observe::Observed;

const KIND: ConditionType = ConditionType::ParametersIneffective;

/// The condition, if there is something to warn about.
pub(super) fn warning(want: &ValidatedCluster, seen: &Observed) -> Option<Draft> {
    let reports = seen.instances.iter().filter_map(|one| one.says()?.settings.as_ref());
    let reports: Vec<_> = reports.filter(|settings| settings.told.parameters == want.parameters).collect();
    let message = if reports.is_empty() && !want.parameters.is_empty() {
        // The warning stays until an instance has the current parameters.
        condition(&seen.status, KIND).message
    } else {
        // Each warning is a sentence that names its parameter.
        let all = reports.into_iter().flat_map(|settings| settings.ineffective.values().map(String::as_str));
        Vec::from_iter(BTreeSet::from_iter(all)).join(" ")
    };
    (!message.is_empty()).then_some(Draft { kind: KIND, state: true, reason: Reason::NoEffect, message })
}

pub(super) fn tell(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    tell: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| condition(status, KIND).message);
    if !now.is_empty() && before != now {
        tell(EventType::Warning, EventReason::ParametersIneffective, now);
    }
}

#[cfg(test)]
mod tests {
    use crds::node_api::{NodeStatus, Settings, SettingsStatus};

    use super::*;
    use crate::controller::apply::Done;
    use crate::controller::plan::tests::{seen, specified};
    use crate::controller::status::{next, notes};

    const NAME: &str = "innodb_flush_log_at_trx_commit";

    /// Runs one pass, and returns the condition's message and the number of warning events.
    fn pass(want: &ValidatedCluster, seen: &mut Observed) -> (String, usize) {
        let status = next(want, seen, &Done::default(), "");
        let told = notes(&seen.status, &status);
        seen.status = status;
        let warnings = told.iter().filter(|note| note.reason == EventReason::ParametersIneffective);
        (condition(&seen.status, KIND).message, warnings.count())
    }

    #[test]
    fn a_parameter_without_effect_is_reported_once_and_the_cluster_stays_ready() {
        let (mut want, mut seen) = (specified(), seen("Wrr"));
        want.parameters.insert(NAME.to_owned(), "2".to_owned());
        assert_eq!(pass(&want, &mut seen), (String::new(), 0), "an earlier release reports nothing");
        let message = format!("Setting '{NAME}' has no effect.");
        for instance in &mut seen.instances {
            let Some(NodeStatus::Instance(status)) = &mut instance.node.status else { panic!("it answers") };
            let ineffective = [(NAME.to_owned(), message.clone())].into();
            let told = Settings { parameters: want.parameters.clone(), tier: 1 };
            status.settings = Some(SettingsStatus { told, ineffective, ..SettingsStatus::default() });
        }
        assert_eq!(pass(&want, &mut seen), (message.clone(), 1));
        assert_eq!(condition(&seen.status, ConditionType::Ready).status, "True");
        for reachable in [false, true] {
            seen.instances.iter_mut().for_each(|instance| instance.node.reachable = reachable);
            assert_eq!(pass(&want, &mut seen), (message.clone(), 0));
        }
        assert_eq!(pass(&specified(), &mut seen), (String::new(), 0), "it was removed from the manifest");
    }
}

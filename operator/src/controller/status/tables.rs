//! The warning about tables that an earlier release has left in need of repair. It does not affect `Ready`.

use std::collections::BTreeSet;

use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use kube::runtime::events::EventType;
use node_api::Role;

use super::{ConditionDraft, find_condition};
use crate::controller::observe::ObservedCluster;

const CONDITION_TYPE: ConditionType = ConditionType::TablesNeedRepair;

/// Returns the `TablesNeedRepair` condition, if there is something to warn about.
pub(super) fn warning_condition(observed: &ObservedCluster) -> Option<ConditionDraft> {
    let statuses = observed.instances.iter().filter_map(|one| one.live_status());
    let writers: Vec<_> = statuses.filter(|status| status.role == Role::Writer).collect();
    let message = if writers.is_empty() {
        // Only writers report tables.
        find_condition(&observed.status, CONDITION_TYPE).message
    } else {
        let mut seen = BTreeSet::new();
        let all = writers.iter().flat_map(|status| &status.table_warnings).map(String::as_str);
        all.filter(|warning| seen.insert(*warning)).collect::<Vec<_>>().join(" ")
    };
    (!message.is_empty()).then_some(ConditionDraft {
        kind: CONDITION_TYPE,
        state: true,
        reason: ConditionReason::LeftByEarlierRelease,
        message,
    })
}

pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, CONDITION_TYPE).message);
    if before.is_empty() && !now.is_empty() {
        // An event's message is too short for the list.
        let message = format!("Some tables need repair. The condition {CONDITION_TYPE} lists them.");
        emit(EventType::Warning, EventReason::TablesNeedRepair, message);
    }
}

#[cfg(test)]
mod tests {
    use node_api::NodeStatus;

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::plan::tests::{default_spec, observed_cluster};
    use crate::controller::status::{next_status, transition_events};

    /// Reconciles once while the writer reports `warnings`. Returns the condition's message and the number of events.
    fn reconcile(observed: &mut ObservedCluster, warnings: &[&str]) -> (String, usize) {
        let Some(NodeStatus::Instance(writer)) = &mut observed.instances[0].node.status else {
            panic!("it answers")
        };
        writer.table_warnings = warnings.iter().map(|warning| (*warning).to_owned()).collect();
        let status = next_status(&default_spec(), observed, &ReconcileOutcome::default(), "");
        let events = transition_events(&observed.status, &status);
        observed.status = status;
        let events = events.iter().filter(|event| event.reason == EventReason::TablesNeedRepair);
        (find_condition(&observed.status, CONDITION_TYPE).message, events.count())
    }

    #[test]
    fn tables_are_reported_until_a_writer_finds_them_repaired() {
        let mut observed = observed_cluster("Wrr");
        assert_eq!(reconcile(&mut observed, &[]), (String::new(), 0));
        assert_eq!(reconcile(&mut observed, &["B.", "A."]), ("B. A.".to_owned(), 1));
        assert_eq!(find_condition(&observed.status, ConditionType::Ready).status, "True");
        observed.instances[0].node.reachable = false;
        assert_eq!(reconcile(&mut observed, &[]), ("B. A.".to_owned(), 0));
        observed.instances[0].node.reachable = true;
        assert_eq!(reconcile(&mut observed, &[]), (String::new(), 0));
    }
}

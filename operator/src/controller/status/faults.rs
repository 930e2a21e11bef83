//! The faults that `kubectl aurora break` has started, as the nodes report them.

use crds::conditions::EventReason;
use crds::status::{AuroraClusterStatus, FaultSummary};
use k8s_openapi::jiff::Timestamp;
use kube::runtime::events::EventType;

use super::format_seconds;
use crate::controller::observe::ObservedCluster;

pub(super) fn summaries(observed: &ObservedCluster) -> Vec<FaultSummary> {
    let instances = observed.instances.iter().map(|one| (&one.name, &one.node));
    let nodes = instances.chain(observed.storage.iter().map(|one| (&one.name, &one.node)));
    let summaries = nodes.filter_map(|(name, node)| {
        let fault = node.fault?;
        let until = Timestamp::from_millisecond(i64::try_from(fault.until).ok()?).ok()?;
        Some(FaultSummary { node: name.clone(), kind: fault.kind.to_string(), until: format_seconds(until) })
    });
    summaries.collect()
}

pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    for fault in old.faults.iter().filter(|fault| new.faults.iter().all(|now| now.node != fault.node)) {
        emit(
            EventType::Normal,
            EventReason::FaultEnded,
            format!("{} is no longer {}", fault.node, fault.describe()),
        );
    }
    for fault in new.faults.iter().filter(|fault| !old.faults.contains(fault)) {
        let message = format!("{} is {} until {}", fault.node, fault.describe(), fault.until);
        emit(EventType::Warning, EventReason::FaultStarted, message);
    }
}

#[cfg(test)]
mod tests {
    use node_api::{Fault, FaultKind};

    use super::*;
    use crate::controller::plan::tests::observed_cluster;

    #[test]
    fn start_change_and_end_of_a_fault_are_one_event_each() {
        let status = |kind: Option<FaultKind>| {
            let mut observed = observed_cluster("Wr");
            observed.instances[1].node.fault = kind.map(|kind| Fault { kind, until: 60_500 });
            AuroraClusterStatus { faults: summaries(&observed), ..AuroraClusterStatus::default() }
        };
        let steps = [None, Some(FaultKind::Freeze), Some(FaultKind::Freeze), Some(FaultKind::KeepDown), None];
        let mut events = Vec::new();
        for pair in steps.map(status).windows(2) {
            emit_events(&pair[0], &pair[1], &mut |_, reason, text| events.push(format!("{reason}: {text}")));
        }
        let expected = [
            "FaultStarted: shop-1 is frozen until 1970-01-01T00:01:00Z",
            "FaultStarted: shop-1 is kept down until 1970-01-01T00:01:00Z",
            "FaultEnded: shop-1 is no longer kept down",
        ];
        assert_eq!(events, expected);
    }
}

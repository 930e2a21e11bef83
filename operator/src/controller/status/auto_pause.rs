//! Reports a cluster whose instances auto-pause has stopped. Their absence is not a failure.

use crds::auto_pause::AutoPauseStage;
use crds::conditions::{ConditionReason, ConditionType, EventReason, Phase};
use crds::status::{AuroraClusterStatus, Condition};
use kube::runtime::events::EventType;

use super::{ClusterEvent, ClusterHealth, ConditionDraft};
use crate::controller::observe::ObservedCluster;

const PAUSED_MESSAGE: &str = "the cluster is paused because it is idle; the next connection resumes it";
const RESUMING_MESSAGE: &str = "the cluster is resuming; connections wait until its instances are ready";

/// Returns the phase of a paused or resuming cluster. A lost storage quorum keeps its own phase.
pub(super) fn phase(stage: AutoPauseStage, health: &ClusterHealth) -> Option<Phase> {
    match stage {
        AutoPauseStage::Paused if health.quorum => Some(Phase::AutoPaused),
        AutoPauseStage::Resuming if health.quorum => Some(Phase::Resuming),
        _ => None,
    }
}

/// Replaces the conditions that would report the missing instances. If a storage node is missing too, the
/// conditions keep reporting that.
pub(super) fn override_conditions(
    conditions: &mut [Condition],
    stage: AutoPauseStage,
    health: &ClusterHealth,
    observed: &ObservedCluster,
) {
    let (is_paused, reason, message) = match stage {
        AutoPauseStage::Active | AutoPauseStage::Pausing => return,
        AutoPauseStage::Paused => (true, ConditionReason::AutoPaused, PAUSED_MESSAGE),
        AutoPauseStage::Resuming => (false, ConditionReason::Resuming, RESUMING_MESSAGE),
    };
    let mut states =
        vec![(ConditionType::WriterAvailable, !is_paused && health.writers.condition(health.quorum).state)];
    if health.voting >= health.storage {
        states.extend([
            (ConditionType::Ready, is_paused),
            (ConditionType::Progressing, !is_paused),
            (ConditionType::Degraded, false),
        ]);
    }
    for (kind, state) in states {
        if let Some(condition) = conditions.iter_mut().find(|one| one.condition_type == kind.to_string()) {
            let draft = ConditionDraft { kind, state, reason, message: message.to_owned() };
            *condition = draft.into_condition(&observed.status, observed.generation, observed.now);
        }
    }
}

/// Returns the events of a paused or resuming cluster, which replace the usual failure events.
pub(super) fn override_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
) -> Option<Vec<ClusterEvent>> {
    let events = [
        (Phase::AutoPaused, EventReason::AutoPaused, PAUSED_MESSAGE),
        (Phase::Resuming, EventReason::Resuming, RESUMING_MESSAGE),
    ];
    let (_, reason, message) = events.into_iter().find(|(phase, ..)| phase.to_string() == new.phase)?;
    let event = ClusterEvent { kind: EventType::Normal, reason, message: message.to_owned() };
    Some(if old.phase == new.phase { vec![] } else { vec![event] })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::plan::auto_pause::tests::{cluster, spec};
    use crate::controller::plan::tests::{IMAGE, set_epoch};
    use crate::controller::status::{find_condition, next_status, transition_events};

    fn status(observed: &ObservedCluster) -> AuroraClusterStatus {
        next_status(&spec(), observed, &ReconcileOutcome::default(), IMAGE)
    }

    #[test]
    fn paused_cluster_is_as_healthy_as_its_storage() {
        let summary = |observed: &ObservedCluster| {
            let status = status(observed);
            let [ready, degraded] =
                [ConditionType::Ready, ConditionType::Degraded].map(|kind| find_condition(&status, kind));
            format!("{} {} {} {}", status.phase, ready.status, degraded.status, degraded.reason)
        };
        let mut observed = cluster("---", AutoPauseStage::Paused);
        observed.status.phase = Phase::Available.to_string();
        assert_eq!(summary(&observed), "AutoPaused True False AutoPaused");
        let events = transition_events(&observed.status, &status(&observed));
        assert_eq!(events.iter().map(|event| event.reason).collect::<Vec<_>>(), [EventReason::AutoPaused]);
        observed.storage[0].node.reachable = false;
        assert_eq!(summary(&observed), "AutoPaused False True StorageUnavailable");
    }

    #[test]
    fn resume_is_not_recorded_as_a_failover() {
        let mut paused = cluster("---", AutoPauseStage::Paused);
        (paused.status.writer, paused.status.epoch) = (Some("shop-0".into()), Some(1));
        let mut resumed = cluster("rWr", AutoPauseStage::Resuming);
        resumed.status = AuroraClusterStatus { auto_pause: resumed.status.auto_pause, ..status(&paused) };
        set_epoch(&mut resumed, 1, 2);
        let status = status(&resumed);
        assert_eq!((status.phase.as_str(), status.epoch, status.last_failover), ("Available", Some(2), None));
    }
}

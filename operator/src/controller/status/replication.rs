//! The conditions of inbound replication and of a cluster that a switchover has replaced. Neither affects `Ready`.

use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;
use node_api::replication::ReplicationState;

use super::{ConditionDraft, find_condition};
use crate::controller::observe::ObservedCluster;
use crate::setup::StepState;

/// Returns what the setup worker has reported about the current `spec.replication`.
fn reported_state<'a>(desired: &ValidatedCluster, observed: &'a ObservedCluster) -> Option<&'a StepState> {
    let (applied, state) = observed.setup.replication.as_ref()?;
    (*applied == desired.replication).then_some(state)
}

/// Returns whether the spec has a source, or a removed source still has to be reset.
pub(crate) fn manages_replication(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    let is_reset =
        reported_state(desired, observed).is_some_and(|state| state.reason == ConditionReason::SetupComplete);
    desired.replication.is_some()
        || (observed.status.setup.as_ref().is_some_and(|old| old.manages_replication) && !is_reset)
}

/// Returns the `Replicating` condition, if the spec or the SQL procedures have set a source.
pub(super) fn condition(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<ConditionDraft> {
    let kind = ConditionType::Replicating;
    let writer = observed.writer(desired).and_then(|(writer, _)| writer.live_status());
    let unapplied =
        reported_state(desired, observed).filter(|state| state.reason != ConditionReason::SetupComplete);
    let is_specified =
        |host: &str, port| desired.replication.as_ref().is_none_or(|it| (&*it.host, it.port) == (host, port));
    let current =
        writer.and_then(|writer| writer.replication.as_ref()).filter(|it| is_specified(&it.host, it.port));
    let (reason, message) = match (unapplied, current) {
        (Some(state), _) => (state.reason, state.message.clone()),
        (None, Some(current)) => {
            let reason = match current.state {
                ReplicationState::Running => ConditionReason::ReplicationRunning,
                ReplicationState::Connecting => ConditionReason::ReplicationConnecting,
                ReplicationState::Stopped if current.error.is_some() => ConditionReason::ReplicationFailed,
                ReplicationState::Stopped => ConditionReason::ReplicationStopped,
            };
            (reason, current.to_string())
        }
        _ if writer.is_none() && !find_condition(&observed.status, kind).status.is_empty() => {
            (ConditionReason::NoWriter, "replication waits for a writer".to_owned())
        }
        _ if desired.replication.is_some() => {
            let cause =
                observed.setup.interruption.as_deref().unwrap_or("waiting for a writer and for the setup");
            (ConditionReason::SetupPending, format!("spec.replication has not been applied: {cause}"))
        }
        _ => return None,
    };
    Some(ConditionDraft { kind, state: reason == ConditionReason::ReplicationRunning, reason, message })
}

pub(super) fn replaced_condition(observed: &ObservedCluster) -> Option<ConditionDraft> {
    let message = format!("{} has taken over this cluster's endpoints", observed.role.replaced_by.as_ref()?);
    Some(ConditionDraft {
        kind: ConditionType::Replaced,
        state: true,
        reason: ConditionReason::SwitchedOver,
        message,
    })
}

pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, ConditionType::Replicating));
    if now.reason == ConditionReason::ReplicationFailed.to_string() && before.message != now.message {
        emit(EventType::Warning, EventReason::ReplicationFailed, now.message);
    }
}

#[cfg(test)]
mod tests {
    use node_api::NodeStatus;
    use node_api::replication::{ReplicationError, ReplicationStatus};
    use serde_json::{from_value, json};

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::{settings, shop};
    use crate::controller::plan::setup::setup_task;
    use crate::controller::plan::tests::{IMAGE, observed_cluster};
    use crate::controller::resolve::resolve;
    use crate::controller::status::{next_status, transition_events};

    #[test]
    fn error_of_the_writer_is_reported_without_a_spec() {
        let (desired, mut observed) = (shop(|_| {}), observed_cluster("Wrr"));
        assert!(condition(&desired, &observed).is_none());
        let Some(NodeStatus::Instance(writer)) = &mut observed.instances[0].node.status else { panic!() };
        let error =
            ReplicationError { code: 1062, message: "Duplicate".to_owned(), is_in_applier: true, time_ms: 0 };
        let host = "db".to_owned();
        writer.replication =
            Some(ReplicationStatus { host, port: 1, error: Some(error), ..Default::default() });
        let status = next_status(&desired, &observed, &ReconcileOutcome::default(), IMAGE);
        let events = transition_events(&observed.status, &status);
        let event = events.iter().find(|event| event.reason == EventReason::ReplicationFailed).unwrap();
        assert_eq!(event.message, "replication from db:1 has stopped: error 1062: Duplicate");
        assert_eq!(find_condition(&status, ConditionType::Ready).status, "True");
    }

    #[test]
    fn removed_source_is_managed_until_it_has_been_reset() {
        let source = json!({ "host": "db", "secretName": "source", "autoPosition": true });
        let (desired, none) = (shop(|spec| spec.replication = from_value(source).unwrap()), shop(|_| {}));
        let mut observed = observed_cluster("Wrr");
        observed.status = next_status(&desired, &observed, &ReconcileOutcome::default(), IMAGE);
        assert_eq!(find_condition(&observed.status, ConditionType::Replicating).reason, "SetupPending");
        let complete = StepState { reason: ConditionReason::SetupComplete, message: String::new() };
        observed.setup.replication = Some((desired.replication, complete.clone()));
        let task = setup_task(&none, &observed, &settings()).unwrap();
        assert!(task.manages_replication && task.replication.is_none());
        observed.setup.replication = Some((None, complete));
        assert_eq!(setup_task(&none, &observed, &settings()), None);
    }

    #[test]
    fn read_only_cluster_is_ready_and_open_without_its_setup() {
        let desired = shop(|spec| spec.users = from_value(json!([{ "name": "web" }])).unwrap());
        for is_standby in [true, false] {
            let mut observed = observed_cluster("Wrr");
            observed.role.is_standby = is_standby;
            observed.role.replaced_by = (!is_standby).then(|| "next".to_owned());
            assert_eq!(setup_task(&desired, &observed, &settings()), None);
            assert!(!resolve(&desired, &observed, IMAGE).pinned.awaits_setup);
            let status = next_status(&desired, &observed, &ReconcileOutcome::default(), IMAGE);
            assert_eq!(find_condition(&status, ConditionType::Ready).status, "True");
            assert_eq!(status.endpoints.cluster.is_some(), is_standby);
        }
    }
}

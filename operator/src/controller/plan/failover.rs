//! Plans a switchover that an annotation or a rolling update has requested. The operator only asks the writer
//! to step down; the data plane elects the new one. If that does not happen by the deadline, the request is
//! dropped.

use crds::auto_pause::AutoPauseStage;
use crds::cluster::ClusterMode;
use crds::conditions::EventReason;
use crds::names::ANNOTATION_FAILOVER_TO;
use crds::realism::max_failover_delay;
use crds::status::RequestedFailover;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::runtime::events::EventType;
use node_api::InstanceState;

use super::requests::mark_handled;
use super::{ReconcileStep, auto_pause};
use crate::controller::observe::ObservedCluster;
use crate::controller::status::ClusterEvent;

/// Timeout for a requested failover, in addition to any delay that `spec.realism` simulates.
const FAILOVER_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);

/// How long after a failover a new request waits for the former writer.
const REJOIN_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// Why a requested failover cannot start.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FailoverError {
    #[error("cannot fail over in MultiMaster mode: every instance is already a writer")]
    MultiMaster,
    #[error("cannot fail over: the cluster currently has no writer")]
    NoWriter,
    #[error("cannot fail over to {0}: it is already the writer")]
    AlreadyWriter(String),
    #[error("cannot fail over: a replica to promote does not exist or is not ready")]
    NoReadyReplica,
    #[error("cannot fail over: {0} does not exist or is not ready")]
    TargetNotReady(String),
    #[error("cannot fail over: the writer's pod has no IP address")]
    NoWriterAddress,
}

/// Returns the steps for the failover annotation, and the next state of the request.
pub(super) fn steps(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> (Vec<ReconcileStep>, Option<RequestedFailover>) {
    match (&observed.failover_to, &observed.status.requested_failover) {
        // The request resumes a paused cluster, and waits for that.
        (Some(_), None) if auto_pause::stage(desired, observed) != AutoPauseStage::Active => (vec![], None),
        (Some(_), None) if is_former_writer_rejoining(observed) => (vec![], None),
        (Some(to), None) => start_failover(desired, observed, to),
        (_, Some(request)) => track_failover(desired, observed, request),
        (None, None) => (vec![], None),
    }
}

/// Returns whether the former writer still refuses clients after its demotion. It may be the next target.
fn is_former_writer_rejoining(observed: &ObservedCluster) -> bool {
    observed.status.last_failover.as_ref().is_some_and(|last| {
        let former = observed.instances.iter().find(|one| last.from.as_ref() == Some(&one.name));
        last.time.parse().is_ok_and(|time: Timestamp| observed.now.duration_since(time) < REJOIN_TIMEOUT)
            && former
                .and_then(|one| one.live_status())
                .is_some_and(|status| status.state == InstanceState::Starting)
    })
}

fn start_failover(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    to: &str,
) -> (Vec<ReconcileStep>, Option<RequestedFailover>) {
    let handled = mark_handled(observed, ANNOTATION_FAILOVER_TO);
    match plan_switchover(desired, observed, to) {
        Ok((steps, request)) => ([handled].into_iter().chain(steps).collect(), Some(request)),
        Err(cause) => {
            let event = ClusterEvent {
                kind: EventType::Warning,
                reason: EventReason::FailoverRefused,
                message: cause.to_string(),
            };
            (vec![handled, ReconcileStep::EmitEvent(event)], None)
        }
    }
}

/// Plans a switchover to the instance `to`, or to the best candidate if `to` is empty.
pub(super) fn plan_switchover(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    to: &str,
) -> Result<(Vec<ReconcileStep>, RequestedFailover), FailoverError> {
    if desired.mode == ClusterMode::MultiMaster {
        return Err(FailoverError::MultiMaster);
    }
    let (writer, epoch) = observed.writer(desired).ok_or(FailoverError::NoWriter)?;
    if writer.name == to {
        return Err(FailoverError::AlreadyWriter(to.to_owned()));
    }
    let ready = |i: &&crate::controller::observe::ObservedInstance| {
        i.live_status().is_some_and(|status| status.ready)
    };
    let mut others = observed.instances.iter().filter(|i| i.name != writer.name).filter(ready);
    if !others.any(|other| to.is_empty() || other.name == to) {
        return Err(if to.is_empty() {
            FailoverError::NoReadyReplica
        } else {
            FailoverError::TargetNotReady(to.to_owned())
        });
    }
    let address = writer.pod.as_ref().and_then(|pod| pod.address).ok_or(FailoverError::NoWriterAddress)?;
    let target = (!to.is_empty()).then(|| to.to_owned());
    let text = match &target {
        Some(target) => format!("requested a failover from {} to {target}", writer.name),
        None => format!("requested a failover from {} to the best replica", writer.name),
    };
    let event =
        ClusterEvent { kind: EventType::Normal, reason: EventReason::FailoverRequested, message: text };
    let request = RequestedFailover {
        to: to.to_owned(),
        from_epoch: i64::try_from(epoch).unwrap_or(i64::MAX),
        deadline: (observed.now + FAILOVER_TIMEOUT + max_failover_delay(&desired.parameters)).to_string(),
    };
    let rest = observed.instances.iter().filter(|i| target.is_some() && i.name != writer.name);
    let others = rest.filter_map(|i| i.pod.as_ref()?.address).collect();
    let resign = ReconcileStep::StepDown { writer: address, epoch, others, to: target };
    Ok((vec![ReconcileStep::EmitEvent(event), resign], request))
}

fn track_failover(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    request: &RequestedFailover,
) -> (Vec<ReconcileStep>, Option<RequestedFailover>) {
    let promoted = observed
        .writer(desired)
        .is_some_and(|(_, epoch)| i64::try_from(epoch).unwrap_or(i64::MAX) > request.from_epoch);
    if promoted {
        // The failover has succeeded. No event is needed here, because the status update emits
        // `WriterPromoted`.
        return (vec![], None);
    }
    let deadline: Option<Timestamp> = request.deadline.parse().ok();
    if deadline.is_some_and(|deadline| observed.now < deadline) {
        return (vec![], Some(request.clone()));
    }
    let text = "the requested failover timed out: no other instance was promoted".to_owned();
    let event =
        ClusterEvent { kind: EventType::Warning, reason: EventReason::FailoverTimedOut, message: text };
    (vec![ReconcileStep::EmitEvent(event)], None)
}

#[cfg(test)]
mod tests {
    use crds::status::FailoverSummary;
    use node_api::NodeStatus;

    use super::*;
    use crate::controller::plan::tests::{default_spec, observed_cluster};

    #[test]
    fn failover_back_to_a_demoted_writer_waits_until_it_is_ready() {
        let mut ready = observed_cluster("rW");
        ready.failover_to = Some("shop-0".to_owned());
        let (from, time) = (Some("shop-0".to_owned()), ready.now.to_string());
        ready.status.last_failover = Some(FailoverSummary { from, time, ..FailoverSummary::default() });
        assert!(steps(&default_spec(), &ready).1.is_some());

        let mut demoted = ready.clone();
        let Some(NodeStatus::Instance(status)) = &mut demoted.instances[0].node.status else {
            unreachable!()
        };
        (status.ready, status.state) = (false, InstanceState::Starting);
        assert_eq!(steps(&default_spec(), &demoted), (vec![], None));
        demoted.now += REJOIN_TIMEOUT;
        assert!(matches!(steps(&default_spec(), &demoted), (refusal, None) if !refusal.is_empty()));
    }
}

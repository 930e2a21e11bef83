//! A failover that was asked for, by the user's annotation or by a rollout: the writer is asked to resign; the data plane
//! does the rest. It has a deadline: after it the request is dropped and the cluster goes on with whoever writes.

use crds::cluster::Mode;
use crds::conditions::EventReason;
use crds::names::ANNOTATION_FAILOVER_TO;
use crds::realism::slowest_failover;
use crds::status::RequestedFailover;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::runtime::events::EventType;

use super::Step;
use super::requests::acknowledge;
use crate::controller::observe::Observed;
use crate::controller::status::Note;

/// How long a failover that was asked for may take, beside what it is to last (`spec.realism`).
const DEADLINE: SignedDuration = SignedDuration::from_secs(15);

/// What to do about the annotation, and what remains of the request.
pub(super) fn steps(want: &ValidatedCluster, seen: &Observed) -> (Vec<Step>, Option<RequestedFailover>) {
    match (&seen.failover_to, &seen.status.requested_failover) {
        (Some(to), None) => begin(want, seen, to),
        (_, Some(request)) => follow(want, seen, request),
        (None, None) => (vec![], None),
    }
}

fn begin(want: &ValidatedCluster, seen: &Observed, to: &str) -> (Vec<Step>, Option<RequestedFailover>) {
    let handled = acknowledge(seen, ANNOTATION_FAILOVER_TO);
    match hand_over(want, seen, to) {
        Ok((steps, request)) => ([handled].into_iter().chain(steps).collect(), Some(request)),
        Err(why) => {
            let note = Note { kind: EventType::Warning, reason: EventReason::FailoverRefused, text: why };
            (vec![handled, Step::Tell(note)], None)
        }
    }
}

/// Has the writer hand over to the instance of that name; empty: to the best one. An error says why it cannot.
pub(super) fn hand_over(
    want: &ValidatedCluster,
    seen: &Observed,
    to: &str,
) -> Result<(Vec<Step>, RequestedFailover), String> {
    if want.mode == Mode::MultiMaster {
        return Err("in mode MultiMaster every instance writes: there is nothing to fail over".to_owned());
    }
    let (writer, epoch) = seen.writer(want).ok_or("there is no writer that could hand over")?;
    if writer.name == to {
        return Err(format!("{to} is the writer already"));
    }
    let ready = |i: &&crate::controller::observe::InstanceSeen| i.says().is_some_and(|status| status.ready);
    let mut others = seen.instances.iter().filter(|i| i.name != writer.name).filter(ready);
    if !others.any(|other| to.is_empty() || other.name == to) {
        let whom = if to.is_empty() { "a replica" } else { to };
        return Err(format!("{whom} is not there or not ready to take over"));
    }
    let address =
        writer.pod.as_ref().and_then(|pod| pod.address).ok_or("the writer's address is not known")?;
    let target = (!to.is_empty()).then(|| to.to_owned());
    let text = match &target {
        Some(target) => format!("asked {} to hand over to {target}", writer.name),
        None => format!("asked {} to hand over", writer.name),
    };
    let note = Note { kind: EventType::Normal, reason: EventReason::FailoverRequested, text };
    let request = RequestedFailover {
        to: to.to_owned(),
        from_epoch: i64::try_from(epoch).unwrap_or(i64::MAX),
        deadline: (seen.now + DEADLINE + slowest_failover(&want.parameters)).to_string(),
    };
    let rest = seen.instances.iter().filter(|i| target.is_some() && i.name != writer.name);
    let others = rest.filter_map(|i| i.pod.as_ref()?.address).collect();
    let resign = Step::Resign { writer: address, epoch, others, to: target };
    Ok((vec![Step::Tell(note), resign], request))
}

fn follow(
    want: &ValidatedCluster,
    seen: &Observed,
    request: &RequestedFailover,
) -> (Vec<Step>, Option<RequestedFailover>) {
    let moved = seen
        .writer(want)
        .is_some_and(|(_, epoch)| i64::try_from(epoch).unwrap_or(i64::MAX) > request.from_epoch);
    if moved {
        // The new writer's own Event says the rest.
        return (vec![], None);
    }
    let deadline: Option<Timestamp> = request.deadline.parse().ok();
    if deadline.is_some_and(|deadline| seen.now < deadline) {
        return (vec![], Some(request.clone()));
    }
    let text = "no other instance took over in time; the cluster goes on as it was".to_owned();
    let note = Note { kind: EventType::Warning, reason: EventReason::FailoverTimedOut, text };
    (vec![Step::Tell(note)], None)
}

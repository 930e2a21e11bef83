//! Computes the status and the events of an `AuroraBlueGreen`. These functions do no I/O.

use crds::blue_green::DeploymentState::{
    Available, InvalidConfiguration, Provisioning, SwitchoverCompleted, SwitchoverFailed,
    SwitchoverInProgress,
};
use crds::blue_green::{AuroraBlueGreenStatus, ResumePosition};
use crds::conditions::{ConditionType, EventReason};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::events::EventType;
use node_api::blue_green::DeploymentStatus;

use super::green;
use super::observe::ObservedDeployment;
use super::role::BlueGreenRole;
use crate::controller::status::ClusterEvent;
use crate::operations::status::{find_condition, progress_conditions};

/// Keeps a report of the upgrade prechecks from filling the status.
const DETAILS_CHARS_MAX: usize = 4096;

/// Adds what only Kubernetes knows to the writers' answers.
pub(super) fn with_resources(reported: DeploymentStatus, observed: &ObservedDeployment) -> DeploymentStatus {
    let ObservedDeployment { deployment, status, blue, green, .. } = observed;
    let with = |state, details| DeploymentStatus { state, details, ..reported.clone() };
    if status.phase == SwitchoverCompleted || reported.state == SwitchoverCompleted {
        // Green may already be blue in its next deployment.
        return with(SwitchoverCompleted, String::new());
    }
    let missing = match (blue, green) {
        (_, None) => status.green.as_ref(),
        (None, Some(_)) if !reported.is_decided => Some(&deployment.spec.blue),
        _ => None,
    };
    if let Some(name) = missing {
        return with(
            InvalidConfiguration,
            format!("the cluster {name} has been deleted: delete this deployment"),
        );
    }
    let Some(green) = green else { return reported };
    match reported.state {
        InvalidConfiguration | SwitchoverInProgress => reported,
        // A writer that knows the latest switchover cannot be reached.
        _ if reported.attempt < status.switchover.unsigned_abs() => {
            with(status.phase, "waiting for the writers".to_owned())
        }
        Provisioning | Available if !green::is_ready(green) => {
            let cause = find_condition(green, ConditionType::Bootstrapped).filter(|it| it.status != "True");
            let cause =
                cause.or(find_condition(green, ConditionType::Ready).filter(|it| it.status != "True"));
            let cause = cause.map(|condition| format!(": {}", condition.message)).unwrap_or_default();
            with(Provisioning, format!("waiting for {} to be ready with its spec{cause}", green.name_any()))
        }
        _ => reported,
    }
}

pub(super) fn next_status(
    observed: &ObservedDeployment,
    reported: DeploymentStatus,
    now: Timestamp,
) -> AuroraBlueGreenStatus {
    let ObservedDeployment { deployment, status: old, blue, green, .. } = observed;
    let to_i64 = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let (phase, generation) = (reported.state, deployment.metadata.generation.unwrap_or_default());
    let switchover = i32::try_from(reported.attempt).unwrap_or(i32::MAX).max(old.switchover);
    let is_requested = deployment.spec.switchover > switchover;
    let is_ready = phase == SwitchoverCompleted || (phase == Available && !is_requested);
    let is_stalled = phase == InvalidConfiguration || (phase == SwitchoverFailed && !is_requested);
    let details: String = reported.details.chars().take(DETAILS_CHARS_MAX).collect();
    let cause = (format!("{phase:?}"), details.clone());
    let resume_at =
        reported.resume_at.map(|at| ResumePosition { file: at.file, position: to_i64(at.position) });
    AuroraBlueGreenStatus {
        observed_generation: generation,
        phase,
        details,
        green: old.green.clone().or(green.as_ref().map(ResourceExt::name_any)),
        endpoint_name: old.endpoint_name.clone().or(blue.as_ref().map(BlueGreenRole::endpoint_name_of)),
        switchover,
        seconds_behind: reported.seconds_behind.filter(|_| phase != SwitchoverCompleted).map(to_i64),
        resume_at: old.resume_at.clone().or(resume_at),
        conditions: progress_conditions((is_ready, is_stalled), cause, &old.conditions, generation, now),
    }
}

pub(super) fn transition_events(
    old: &AuroraBlueGreenStatus,
    new: &AuroraBlueGreenStatus,
) -> Vec<ClusterEvent> {
    let mut events = Vec::new();
    let mut emit = |kind, reason, message| events.push(ClusterEvent { kind, reason, message });
    let green = new.green.as_deref().unwrap_or_default();
    if new.switchover > old.switchover {
        emit(
            EventType::Normal,
            EventReason::SwitchoverStarted,
            format!("switchover {} to {green} has started", new.switchover),
        );
    }
    match new.phase {
        _ if (old.phase, old.switchover) == (new.phase, new.switchover) => {}
        SwitchoverCompleted => {
            let message = match &new.resume_at {
                // Consumers of Aurora's events search for this text.
                Some(ResumePosition { file, position }) => format!(
                    "Binary log coordinates in green environment after switchover: file {file} and position {position}"
                ),
                None => format!("{green} has taken over; its binary log is off"),
            };
            emit(EventType::Normal, EventReason::SwitchoverCompleted, message);
        }
        SwitchoverFailed => emit(EventType::Warning, EventReason::SwitchoverFailed, new.details.clone()),
        InvalidConfiguration => {
            emit(EventType::Warning, EventReason::InvalidConfiguration, new.details.clone())
        }
        Provisioning | Available | SwitchoverInProgress => {}
    }
    events
}

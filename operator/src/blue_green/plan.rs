//! Computes the plan of a deployment's reconciliation. It uses no client and no clock, so equal inputs give equal
//! plans.
//!
//! Invariants:
//! - The resource has its finalizer before blue stores the deployment, and blue stores it before green is cloned.
//! - The finalizer stays until both clusters have removed the deployment and green has been released.
//! - `SwitchoverCompleted` is final, so it is not reported before green has been released.

pub(super) mod handover;

use std::time::Duration;

use crds::blue_green::DeploymentState::{
    Available, InvalidConfiguration, Provisioning, SwitchoverCompleted, SwitchoverFailed,
    SwitchoverInProgress,
};
use crds::cluster::AuroraCluster;
use crds::names::{ANNOTATION_GREEN_OF, ClusterDomain, ClusterName};
use kube::{Resource, ResourceExt};
use node_api::MYSQL_PORT;
use node_api::blue_green::{DeploymentMember, DeploymentStatus, Side};
use node_setup::blue_green::{DeploymentError, DeploymentProgress, VersionChange};
use serde_json::{Value, json};

use super::apply::DeploymentOutcome;
use super::observe::{ObservedDeployment, ReconcileStage};
use super::role::BlueGreenRole;
use super::{BlueGreenError, POLL_INTERVAL, green, status};
use crate::operations::status::accepts_operations;

/// A longer delay during a switchover would lengthen the pause of blue's writes. Without any, the operator would poll
/// the API server continuously while no writer is reachable.
const SWITCHOVER_DELAY_MAX: Duration = Duration::from_millis(50);

/// One step of a deployment's plan.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum DeploymentStep {
    /// Adds the finalizer, and ends the reconciliation.
    AddFinalizer,
    /// Checks that blue can be a source, and stores the deployment on it.
    Begin { blue: DeploymentMember, green: DeploymentMember, is_upgrade: bool },
    /// Creates the green cluster.
    CreateGreen(Box<AuroraCluster>),
    /// Merges these fields into green's spec. Green may then use other Secrets, so they are shared again.
    UpdateGreen { name: String, spec: Value },
    /// Adds an owner reference to these Secrets, so that they outlive a blue that is deleted before the switchover.
    ShareSecrets { secrets: Vec<String>, owner: Value },
    /// Starts the switchover with this number.
    RequestSwitchover { attempt: u32, timeout: Duration },
    /// Applies the patch that lets the operator write to green.
    ReleaseGreen { name: String, patch: Value },
    /// Removes the deployment from these clusters.
    RemoveRecords { sides: Vec<Side> },
    /// Lets Kubernetes delete the resource, and ends the reconciliation.
    RemoveFinalizer,
}

/// The ordered steps of one reconciliation, and what it reports if they succeed.
#[derive(Debug)]
pub(super) struct DeploymentPlan {
    pub(super) steps: Vec<DeploymentStep>,
    status: DeploymentStatus,
    delay: Duration,
}

/// When to reconcile a deployment again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requeue {
    /// After this delay, on the same connections.
    After(Duration),
    /// After the slow poll interval. The connections are closed meanwhile.
    Idle,
    /// Only when the resource changes.
    Never,
}

/// Plans the creation of green, or reports what prevents it.
pub(super) fn plan_creation(observed: &ObservedDeployment, domain: &ClusterDomain) -> DeploymentPlan {
    let (steps, state, details) = match creation_steps(observed, domain) {
        Ok(steps) => (steps, Provisioning, "creating green".to_owned()),
        Err(DeploymentError::Refused(reason)) => (Vec::new(), InvalidConfiguration, reason),
        Err(obstacle) => (Vec::new(), Provisioning, obstacle.to_string()),
    };
    let status = DeploymentStatus { state, details, ..DeploymentStatus::default() };
    DeploymentPlan { steps, status, delay: POLL_INTERVAL }
}

fn creation_steps(
    observed: &ObservedDeployment,
    domain: &ClusterDomain,
) -> Result<Vec<DeploymentStep>, DeploymentError> {
    let (deployment, blue_name) = (&observed.deployment, &observed.deployment.spec.blue);
    let Some(blue) = &observed.blue else {
        return Err(DeploymentError::Platform(format!(
            "waiting for the AuroraCluster {blue_name} to be created"
        )));
    };
    let green = green::manifest(deployment, blue).map_err(DeploymentError::Refused)?;
    if observed.is_green_name_taken.clone().map_err(DeploymentError::Platform)? {
        return Err(DeploymentError::Refused(format!(
            "a cluster named {}, or its volumes, already exist: choose another green.name",
            green.name_any()
        )));
    }
    if !accepts_operations(blue) {
        return Err(DeploymentError::Platform(format!("waiting for {blue_name} to be ready")));
    }
    // The finalizer comes this late so that a deployment that cannot start can be deleted while blue is down. The
    // next reconciliation confirms that it was added to this resource, and not to a successor with the same name.
    if !observed.has_finalizer() {
        return Ok(vec![DeploymentStep::AddFinalizer]);
    }
    let member = |cluster: &AuroraCluster| {
        let name = ClusterName::new(&BlueGreenRole::endpoint_name_of(cluster));
        let service = name.map(|name| name.cluster_endpoint()).unwrap_or_default();
        let endpoint = domain.host(&service, &deployment.namespace().unwrap_or_default());
        DeploymentMember { cluster: cluster.name_any(), endpoint, port: MYSQL_PORT }
    };
    let is_upgrade = VersionChange::between(&blue.spec, &green.spec) == VersionChange::Upgrade;
    Ok(vec![
        DeploymentStep::Begin { blue: member(blue), green: member(&green), is_upgrade },
        DeploymentStep::CreateGreen(Box::new(green)),
    ])
}

/// Computes the plan of an active deployment from the progress of its writers.
pub(super) fn plan(observed: &ObservedDeployment, progress: DeploymentProgress) -> DeploymentPlan {
    let mut status = status::with_resources(progress.status, observed);
    let steps = match (status.state, observed.standby(), &observed.blue) {
        (SwitchoverInProgress, ..) => Vec::new(),
        _ if observed.is_deleted() => deletion_steps(observed),
        _ if observed.is_completed() => Vec::new(),
        (SwitchoverCompleted, Some(green), blue) => vec![release_green(green, blue.as_ref())],
        (_, Some(green), Some(blue)) => {
            standby_steps(observed, blue, green, &status).unwrap_or_else(|error| {
                status.details = error;
                Vec::new()
            })
        }
        _ => Vec::new(),
    };
    DeploymentPlan { steps, status, delay: progress.delay }
}

/// Keeps green in step with blue's spec, and then starts a requested switchover.
fn standby_steps(
    observed: &ObservedDeployment,
    blue: &AuroraCluster,
    green: &AuroraCluster,
    status: &DeploymentStatus,
) -> Result<Vec<DeploymentStep>, String> {
    if let Some(spec) = green::changes(blue, green) {
        return Ok(vec![DeploymentStep::UpdateGreen { name: green.name_any(), spec }]);
    }
    let (spec, mut steps) = (&observed.deployment.spec, Vec::new());
    if let Some(secrets) = &observed.unshared_secrets {
        let secrets = handover::generated_secrets(secrets.as_ref()?, &spec.blue, green);
        // An owner must not be added to an orphaned Secret, which would then be deleted with green.
        let secrets = secrets.filter(|secret| !secret.owner_references().is_empty());
        steps.push(DeploymentStep::ShareSecrets {
            secrets: secrets.map(ResourceExt::name_any).collect(),
            owner: json!(green.owner_ref(&())),
        });
    }
    let attempt = spec.switchover.unsigned_abs();
    let may_start = matches!(status.state, Available | SwitchoverFailed) && green::is_ready(green);
    if may_start && attempt > status.attempt {
        let timeout = Duration::from_secs(spec.timeout_seconds.unsigned_abs().into());
        steps.push(DeploymentStep::RequestSwitchover { attempt, timeout });
    }
    Ok(steps)
}

/// Removes the deployment from the clusters that still exist, and lets Kubernetes delete the resource.
fn deletion_steps(observed: &ObservedDeployment) -> Vec<DeploymentStep> {
    let ObservedDeployment { blue, green, .. } = observed;
    let sides = [blue.as_ref().map(|_| Side::Blue), green.as_ref().map(|_| Side::Green)];
    let sides = sides.into_iter().flatten().collect();
    let mut steps = vec![DeploymentStep::RemoveRecords { sides }];
    let replaced = blue.as_ref().filter(|blue| BlueGreenRole::of(blue).replaced_by.is_some());
    steps.extend(observed.standby().map(|green| release_green(green, replaced)));
    steps.push(DeploymentStep::RemoveFinalizer);
    steps
}

/// After a switchover, green also gets the latest accounts and the deletion protection of `replaced`.
fn release_green(green: &AuroraCluster, replaced: Option<&AuroraCluster>) -> DeploymentStep {
    let mut patch = json!({ "metadata": { "annotations": { ANNOTATION_GREEN_OF: null } } });
    if let Some(blue) = replaced {
        patch["spec"] = green::changes(blue, green).unwrap_or_else(|| json!({}));
        if blue.spec.deletion_protection {
            patch["spec"]["deletionProtection"] = json!(true);
        }
    }
    DeploymentStep::ReleaseGreen { name: green.name_any(), patch }
}

/// Keeps the phase of a deployment that has ended, and clears its details and lag.
pub(super) fn plan_final_status(observed: &ObservedDeployment) -> DeploymentPlan {
    let status = DeploymentStatus { state: observed.status.phase, ..DeploymentStatus::default() };
    DeploymentPlan { steps: Vec::new(), status, delay: POLL_INTERVAL }
}

/// Returns the delay before the next reconciliation, or `None` if this one takes another step on the writers. During
/// a switchover, it only stops once in each poll interval, to report the progress.
pub(super) fn stop_advancing(progress: &DeploymentProgress, elapsed: Duration) -> Option<Duration> {
    if progress.status.state != SwitchoverInProgress && !progress.delay.is_zero() {
        return Some(POLL_INTERVAL);
    }
    (elapsed >= POLL_INTERVAL).then_some(progress.delay)
}

/// Returns the status to report after a plan has been applied, if any, and when to continue.
pub(super) fn conclude(
    observed: &ObservedDeployment,
    plan: DeploymentPlan,
    outcome: Result<DeploymentOutcome, BlueGreenError>,
) -> (Option<DeploymentStatus>, Requeue) {
    let DeploymentPlan { mut status, mut delay, .. } = plan;
    let (stage, has_failed) = (observed.stage(), outcome.is_err());
    match outcome {
        Ok(DeploymentOutcome::Applied) => {}
        Ok(DeploymentOutcome::FinalizerChanged) => return (None, Requeue::After(Duration::ZERO)),
        Ok(DeploymentOutcome::SwitchoverRequested(latest)) => status = latest,
        Err(error) if observed.is_deleted() => {
            (status.details, delay) =
                (format!("the deletion waits for both clusters: {error}"), POLL_INTERVAL);
        }
        Err(BlueGreenError::Deployment(DeploymentError::Refused(reason))) if stage == ReconcileStage::New => {
            (status.state, status.details) = (InvalidConfiguration, reason);
        }
        // Green has not been released.
        Err(error) if status.state == SwitchoverCompleted => {
            (status.state, status.details) = (SwitchoverInProgress, error.to_string());
        }
        Err(error) => status.details = error.to_string(),
    }
    let requeue = match (stage, status.state) {
        (ReconcileStage::Ended, _) => Requeue::Never,
        (ReconcileStage::New, InvalidConfiguration) => Requeue::Idle,
        _ if observed.is_completed() && !observed.is_deleted() => Requeue::Idle,
        (_, SwitchoverInProgress) if !has_failed => Requeue::After(delay.min(SWITCHOVER_DELAY_MAX)),
        _ => Requeue::After(delay),
    };
    (Some(status), requeue)
}

#[cfg(test)]
mod tests;

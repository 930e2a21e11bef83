//! Executes the steps of a deployment in order. All decisions are made in `plan`.

use std::convert::Infallible;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Instant;

use crds::blue_green::{AuroraBlueGreen, FINALIZER};
use crds::cluster::{API_VERSION, AuroraCluster};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams, PostParams};
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{Error as FinalizerError, finalizer};
use kube::{Api, Resource, ResourceExt};
use node_api::blue_green::DeploymentStatus;
use node_setup::blue_green::{DeploymentController, DeploymentError, DeploymentProgress};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::observe::{ObservedDeployment, api, blue_ref, observe_handover};
use super::plan::handover::{self, HandoverStep};
use super::plan::{DeploymentStep, stop_advancing};
use super::session::DeploymentSession;
use super::{BlueGreenError, status};
use crate::context::{Context, FIELD_MANAGER};
use crate::controller::apply::{dynamic_api, ignore_not_found};
use crate::controller::status::publish_event;

/// The result of a plan whose steps have all succeeded.
#[derive(Debug)]
pub(super) enum DeploymentOutcome {
    /// The plan's status is still current.
    Applied,
    /// The observed resource is outdated, or gone.
    FinalizerChanged,
    /// The writers have reported this status after the request.
    SwitchoverRequested(DeploymentStatus),
}

/// Takes steps on the writers, and hands over the endpoints when those steps wait for that. Returns the writers'
/// status and the delay before the next reconciliation.
pub(super) async fn advance(
    context: &Context,
    session: &mut DeploymentSession,
    observed: &ObservedDeployment,
) -> DeploymentProgress {
    let started_at = Instant::now();
    loop {
        let mut progress = session.run(DeploymentController::advance).await;
        if let Some(green) = observed.green.as_ref().filter(|_| session.awaits_endpoints()) {
            match move_endpoints(context, &observed.deployment, green).await {
                Ok(true) => {
                    session.confirm_endpoints();
                    continue;
                }
                Ok(false) => {}
                Err(error) => progress.status.details = format!("failed to move the endpoints: {error}"),
            }
        }
        if let Some(delay) = stop_advancing(&progress, started_at.elapsed()) {
            return DeploymentProgress { delay, ..progress };
        }
        sleep(progress.delay).await;
    }
}

/// Observes, plans and applies the handover once, and returns whether it is complete.
pub(super) async fn move_endpoints(
    context: &Context,
    deployment: &AuroraBlueGreen,
    green: &AuroraCluster,
) -> Result<bool, kube::Error> {
    let observed = observe_handover(context, deployment, green).await?;
    let plan = handover::plan(deployment, green, &observed);
    for step in plan.steps {
        match step {
            HandoverStep::Annotate { cluster, key, value } => {
                let clusters = api::<AuroraCluster>(context, deployment);
                merge_metadata(&clusters, cluster, json!({ "annotations": { key: value } })).await?;
            }
            HandoverStep::Transfer { kind, objects } => {
                let api = dynamic_api(context, &blue_ref(deployment), kind);
                let patches =
                    objects.into_iter().map(|(name, metadata)| merge_metadata(&api, name, metadata));
                try_join_all(patches).await?;
            }
        }
    }
    Ok(plan.is_complete)
}

async fn merge_metadata<K: Resource + Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    name: String,
    metadata: Value,
) -> Result<(), kube::Error> {
    let patch = Patch::Merge(json!({ "metadata": metadata }));
    match api.patch_metadata(&name, &PatchParams::default(), &patch).await {
        // The next attempt reads the object again.
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        patched => patched.map(drop),
    }
}

/// Executes the steps of a plan.
///
/// # Errors
///
/// Stops at the first step that fails. Earlier steps stay in effect and are safe to repeat.
pub(super) async fn apply(
    context: &Context,
    session: &mut DeploymentSession,
    observed: &ObservedDeployment,
    steps: &[DeploymentStep],
) -> Result<DeploymentOutcome, BlueGreenError> {
    let deployment = &observed.deployment;
    let (clusters, parameters) = (api::<AuroraCluster>(context, deployment), PatchParams::default());
    let mut outcome = DeploymentOutcome::Applied;
    for step in steps.iter().cloned() {
        match step {
            DeploymentStep::AddFinalizer | DeploymentStep::RemoveFinalizer => {
                update_finalizer(context, deployment).await?;
                return Ok(DeploymentOutcome::FinalizerChanged);
            }
            DeploymentStep::Begin { blue, green, is_upgrade } => {
                session.run(move |controller| controller.begin(blue, green, is_upgrade)).await?;
            }
            DeploymentStep::CreateGreen(green) => {
                clusters.create(&PostParams::default(), &green).await?;
            }
            DeploymentStep::UpdateGreen { name, spec } => {
                session.has_shared_secrets = false;
                clusters.patch(&name, &parameters, &Patch::Merge(json!({ "spec": spec }))).await?;
            }
            DeploymentStep::ShareSecrets { secrets, owner } => {
                // A strategic merge leaves the other owners unchanged.
                let patch = Patch::Strategic(json!({ "metadata": { "ownerReferences": [owner] } }));
                for name in secrets {
                    api::<Secret>(context, deployment).patch_metadata(&name, &parameters, &patch).await?;
                }
                session.has_shared_secrets = true;
            }
            DeploymentStep::RequestSwitchover { attempt, timeout } => {
                session.run(move |controller| controller.request_switchover(attempt, timeout)).await?;
                outcome =
                    DeploymentOutcome::SwitchoverRequested(session.run(DeploymentController::status).await);
            }
            DeploymentStep::ReleaseGreen { name, patch } => {
                clusters.patch(&name, &parameters, &Patch::Merge(patch)).await?;
            }
            DeploymentStep::RemoveRecords { sides } => {
                session.run(move |controller| controller.remove(&sides)).await?;
            }
        }
    }
    Ok(outcome)
}

/// Adds the finalizer to a live resource, or removes it from a deleted one. kube's helper does not wrap the whole
/// reconciliation, because it would also add the finalizer to a deployment that cannot start.
async fn update_finalizer(context: &Context, deployment: &AuroraBlueGreen) -> Result<(), BlueGreenError> {
    let (deployments, resource) = (api(context, deployment), Arc::new(deployment.clone()));
    let no_cleanup = |_| std::future::ready(Ok::<_, Infallible>(Action::await_change()));
    match finalizer(&deployments, FINALIZER, resource, no_cleanup).await {
        Ok(_) => Ok(()),
        Err(FinalizerError::AddFinalizer(error) | FinalizerError::RemoveFinalizer(error)) => {
            Err(error.into())
        }
        Err(error) => Err(DeploymentError::Platform(error.to_string()).into()),
    }
}

/// Publishes the events first, so that a crash can repeat them but not lose them.
pub(super) async fn write_status(
    context: &Context,
    observed: &ObservedDeployment,
    reported: DeploymentStatus,
) -> Result<(), kube::Error> {
    let ObservedDeployment { deployment, status: old, .. } = observed;
    let new = status::next_status(observed, reported, Timestamp::now());
    if new == *old {
        return Ok(());
    }
    for event in status::transition_events(old, &new) {
        publish_event(context, &deployment.object_ref(&()), &event).await;
    }
    let body = json!({ "apiVersion": API_VERSION, "kind": AuroraBlueGreen::kind(&()), "status": new });
    let (deployments, parameters) =
        (api::<AuroraBlueGreen>(context, deployment), PatchParams::apply(FIELD_MANAGER).force());
    let patched = deployments.patch_status(&deployment.name_any(), &parameters, &Patch::Apply(body)).await;
    ignore_not_found(patched.map(drop))
}

//! The `AuroraBlueGreen` controller (docs/rfcs/0029-blue-green.md). It creates green, runs the steps of
//! [`node_setup::blue_green`], and reports their progress.
//!
//! ```text
//! observe    ObservedDeployment   reads from the API server
//! advance    DeploymentProgress   takes the steps on the two writers, once green has been created
//! plan       DeploymentPlan       pure
//! apply      DeploymentOutcome    writes to the API server and sends commands to the writers
//! ```
//!
//! `advance` is the part of `apply` that must not wait for a requeue, because blue may be fenced. Its decisions are
//! pure too: they are made by [`node_api::blue_green::next_step`] and [`plan::handover`].
//!
//! Invariant: the progress is stored in the clusters' volumes and in Kubernetes objects, and every step can be
//! repeated. The operator can therefore stop at any point.

mod apply;
pub(crate) mod green;
mod observe;
mod plan;
pub(crate) mod role;
mod session;
mod status;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crds::blue_green::AuroraBlueGreen;
use futures::StreamExt;
use kube::ResourceExt;
use kube::runtime::controller::{Action, Controller, Error as ControllerError};
use kube::runtime::{PredicateConfig, WatchStreamExt, predicates, reflector, watcher};
use node_setup::blue_green::DeploymentError;
use parking_lot::Mutex;
use tracing::warn;

use crate::child_cache::WATCH_TIMEOUT_SECONDS;
use crate::context::Context;
use observe::ReconcileStage;
use plan::Requeue;
use session::DeploymentSession;

/// Interval at which a deployment's resources are read and its status is written.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a refused deployment is checked again, and old blue is told that the switchover has completed.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
enum BlueGreenError {
    #[error("a request to the API server failed: {0}")]
    Kubernetes(Box<kube::Error>),
    #[error(transparent)]
    Deployment(#[from] DeploymentError),
}

impl From<kube::Error> for BlueGreenError {
    fn from(error: kube::Error) -> BlueGreenError {
        BlueGreenError::Kubernetes(Box::new(error))
    }
}

/// The state that the reconciliations of all deployments share.
struct BlueGreenContext {
    operator: Arc<Context>,
    /// The sessions that stay open until the next reconciliation, by namespace and name.
    sessions: Mutex<HashMap<(Option<String>, String), DeploymentSession>>,
}

/// Runs the controller for as long as the future is polled. The operator works without the CRD.
pub(crate) async fn run(operator: Arc<Context>) {
    let (store, store_writer) = reflector::store();
    let config = watcher::Config::default().timeout(WATCH_TIMEOUT_SECONDS);
    // A status update must not trigger a reconciliation, because the next one may find a different status again.
    let changes = watcher(operator.api::<AuroraBlueGreen>(), config)
        .reflect(store_writer)
        .applied_objects()
        .predicate_filter(predicates::generation, PredicateConfig::default());
    let context = Arc::new(BlueGreenContext { operator, sessions: Mutex::default() });
    let mut results =
        Controller::for_stream(changes, store).run(reconcile, error_policy, context.clone()).boxed();
    let mut has_warned = false;
    while let Some(result) = results.next().await {
        match result {
            Err(ControllerError::ObjectNotFound(deleted)) => {
                context.sessions.lock().remove(&(deleted.namespace, deleted.name));
            }
            Err(ControllerError::QueueError(error)) if !has_warned => {
                has_warned = true;
                warn!(kind = "AuroraBlueGreen", %error, "cannot watch this kind, so its resources have no effect; retrying. Check that its CRD is installed and that the operator's role allows it");
            }
            // `error_policy` logs the errors of reconciliations.
            _ => {}
        }
    }
}

async fn reconcile(
    resource: Arc<AuroraBlueGreen>,
    context: Arc<BlueGreenContext>,
) -> Result<Action, BlueGreenError> {
    let (key, id) = ((resource.namespace(), resource.name_any()), green::deployment_id(&resource));
    // A recreated resource must not inherit the session of its predecessor.
    let open = context.sessions.lock().remove(&key).filter(|session| session.id == id);
    let mut session = open.unwrap_or_else(|| DeploymentSession::new(context.operator.clone(), id));
    let requeue = reconcile_in_session(&context.operator, &resource, &mut session).await;
    if matches!(requeue, Ok(Requeue::After(_)) | Err(_)) {
        context.sessions.lock().insert(key, session);
    }
    Ok(match requeue? {
        Requeue::After(delay) => Action::requeue(delay),
        Requeue::Idle => Action::requeue(SLOW_POLL_INTERVAL),
        Requeue::Never => Action::await_change(),
    })
}

async fn reconcile_in_session(
    context: &Context,
    resource: &AuroraBlueGreen,
    session: &mut DeploymentSession,
) -> Result<Requeue, BlueGreenError> {
    let Some(observed) = observe::observe(context, resource, session).await? else {
        return Ok(Requeue::Never);
    };
    let plan = match observed.stage() {
        ReconcileStage::New => plan::plan_creation(&observed, &context.settings.cluster_domain),
        ReconcileStage::Active => plan::plan(&observed, apply::advance(context, session, &observed).await),
        ReconcileStage::Ended => plan::plan_final_status(&observed),
    };
    let outcome = apply::apply(context, session, &observed, &plan.steps).await;
    let (status, requeue) = plan::conclude(&observed, plan, outcome);
    if let Some(status) = status {
        apply::write_status(context, &observed, status).await?;
    }
    Ok(requeue)
}

/// Retries without a backoff, because blue may be fenced.
fn error_policy(resource: Arc<AuroraBlueGreen>, error: &BlueGreenError, _: Arc<BlueGreenContext>) -> Action {
    let (name, namespace) = (resource.name_any(), resource.namespace().unwrap_or_default());
    warn!(name, namespace, %error, "failed to advance a blue/green deployment");
    Action::requeue(POLL_INTERVAL)
}

#[cfg(test)]
mod tests;

//! The `AuroraCluster` controller. A reconciliation is triggered by a change to the resource, to one of its
//! child objects or pods, or to the status that a node reports.
//!
//! Each step of a reconciliation reads the results of the earlier steps and modifies none of them:
//!
//! ```text
//! validate   ValidatedCluster   pure
//! observe    ObservedCluster    reads from the caches and the API server
//! resolve    DesiredCluster     pure
//! plan       ReconcilePlan      pure
//! apply      ReconcileOutcome   writes to the API server and sends requests to the nodes
//! ```

pub(crate) mod apply;
pub(crate) mod build;
mod field_managers;
mod lost_nodes;
mod node_tls;
pub(crate) mod observe;
pub(crate) mod operations;
pub(crate) mod ownership;
pub(crate) mod plan;
pub(crate) mod provisioning;
mod resolve;
mod source_cluster;
pub(crate) mod status;
pub(crate) mod volume_claims;
pub(crate) mod volume_snapshots;
pub(crate) mod volumes;
mod wait_pod;

use std::sync::Arc;
use std::time::Duration;

use crds::cluster::{AuroraCluster, AuroraClusterSpec};
use crds::conditions::{ConditionReason, EventReason, Phase};
use crds::rules::INSTANCES_MAX;
use crds::status::AuroraClusterStatus;
use crds::validate::{SpecError, ValidatedCluster, validate_spec};
use futures::StreamExt;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::events::EventType;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher;
use kube::{Api, Resource, ResourceExt};
use tokio_util::sync::CancellationToken;
use tracing::{error, instrument};

use crate::child_cache::{ClusterRef, DeserializeGuardedCluster, WATCH_TIMEOUT_SECONDS};
use crate::context::Context;
use apply::ReconcileOutcome;
use observe::ObservedCluster;
use plan::ReconcilePlan;
use plan::bootstrap::BootstrapState;
use resolve::DesiredCluster;

/// Interval at which a cluster is reconciled even if nothing has changed.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Requeue delay after a reconciliation that could not finish: some node has not been contacted yet, objects of
/// a deleted cluster with the same name still exist, or the resource changed while the plan was applied.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Requeue delay while a failover, backtrack, bootstrap or rolling update is in progress.
const FAST_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Requeue delay while volumes are being expanded or snapshotted, an instance is unreachable, or a name conflict
/// persists.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Why a reconciliation failed. The variant's name is the `error` label of the failure metric.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    #[error("the resource has no name, namespace or UID")]
    Incomplete,
    #[error("failed to deserialize the resource")]
    Unreadable(#[source] Box<kube::core::error_boundary::InvalidObject>),
    #[error("failed to read the cluster's current state")]
    Observe(#[from] observe::ObserveError),
    #[error("failed to apply changes to the cluster's Kubernetes objects")]
    Apply(#[from] apply::ApplyError),
    #[error("failed to write the status")]
    Status(#[source] Box<kube::Error>),
    #[error("failed to complete the pod that Helm waits for")]
    WaitPod(#[source] Box<kube::Error>),
}

impl ReconcileError {
    /// Every value that `label` returns.
    pub(crate) const LABELS: [&str; 5] = ["incomplete", "unreadable", "observe", "apply", "status"];

    fn label(&self) -> &'static str {
        match self {
            ReconcileError::Incomplete => "incomplete",
            ReconcileError::Unreadable(_) => "unreadable",
            ReconcileError::Observe(_) => "observe",
            ReconcileError::Apply(_) => "apply",
            ReconcileError::Status(_) | ReconcileError::WaitPod(_) => "status",
        }
    }
}

/// Formats an error and its sources on one line.
pub(crate) fn format_error_chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        text = format!("{text}: {source}");
        next = source.source();
    }
    text
}

/// Runs the controller until `stop` is cancelled. The watches must have completed their initial lists.
pub(crate) async fn run(context: Arc<Context>, stop: CancellationToken) {
    let changes =
        context.notifier.subscribe().map(|cluster| ObjectRef::new(&cluster.name).within(&cluster.namespace));
    let clusters: Api<DeserializeGuardedCluster> = context.api();
    let controller = Controller::new(clusters, watcher::Config::default().timeout(WATCH_TIMEOUT_SECONDS));
    let _export = context.metrics.clusters.export(controller.store());
    let controller = controller
        .reconcile_on(changes)
        .graceful_shutdown_on(stop.cancelled_owned())
        .run(reconcile, error_policy, context.clone())
        .for_each(async |result| {
            // `error_policy` logs all other errors.
            if let Err(kube::runtime::controller::Error::ObjectNotFound(deleted)) = result {
                let namespace = deleted.namespace.unwrap_or_default();
                context.remove_state(&ClusterRef { namespace, name: deleted.name });
            }
        });
    tokio::select! {
        () = controller => {}
        () = crate::operations::run(&context) => {}
        () = crate::blue_green::run(context.clone()) => {}
    }
    context.setup.stop_all();
    context.activator.close_all();
}

#[instrument(skip_all, fields(cluster = cluster.name_any(), namespace = cluster.namespace()))]
async fn reconcile(
    cluster: Arc<DeserializeGuardedCluster>,
    context: Arc<Context>,
) -> Result<Action, ReconcileError> {
    let _timer = context.metrics.time_reconcile();
    let at = cluster_ref(&cluster).ok_or(ReconcileError::Incomplete)?;
    let cluster = match &cluster.0 {
        Ok(cluster) => cluster,
        Err(invalid) => return Err(ReconcileError::Unreadable(Box::new(invalid.clone()))),
    };
    context.metrics.clusters.count_new_failover(cluster);
    if cluster.metadata.deletion_timestamp.is_some() {
        // Kubernetes garbage-collects the child objects through their owner references.
        return Ok(Action::await_change());
    }
    let spec = match validate_spec(&at.name, &cluster.spec) {
        Ok(spec) => spec,
        Err(errors) => return reconcile_invalid_spec(&context, &at, cluster, &errors).await,
    };
    let Some(observed) = observe::observe(&context, &at, cluster, &spec).await? else {
        return Ok(Action::requeue(RETRY_DELAY));
    };
    let desired = resolve::resolve(&spec, &observed, &context.settings.image);
    let plan = plan::choose_plan(&desired, &observed, &context.settings);
    let setup_task = plan::setup::setup_task(&desired.spec, &observed, &context.settings);
    context.setup.assign(&context, &at, &observed.owner.uid, setup_task);
    let outcome = apply_plan_to_owned_objects(&context, &at, &desired.spec, &observed, plan).await?;
    let status = status::next_status(&desired.spec, &observed, &outcome, &context.settings.image);
    status::write_status(&context, &at, cluster, &observed, &outcome, &status)
        .await
        .map_err(|error| ReconcileError::Status(Box::new(error)))?;
    let delay = requeue_after(&desired, &observed, &outcome, &status)
        .min(plan::auto_pause::requeue_after(&desired.spec, &observed).unwrap_or(RESYNC_INTERVAL));
    let (mut cache, mut failure) = (observed.cache, outcome.deferred_error.map(ReconcileError::from));
    let due_pod = wait_pod::due_pod(cluster, &status);
    if let Some(pod) = due_pod.filter(|pod| cache.completed_wait_pod.as_ref() != Some(*pod)) {
        match wait_pod::complete(&context, &at, pod).await {
            Ok(()) => cache.completed_wait_pod = Some(pod.clone()),
            Err(error) => _ = failure.get_or_insert(ReconcileError::WaitPod(Box::new(error))),
        }
    }
    context.save_state(&at, &observed.owner.uid, outcome.applied, cache, failure.is_none());
    failure.map_or(Ok(Action::requeue(delay)), Err)
}

/// Applies a reconciliation plan, skipping the steps that would modify objects that this cluster does not
/// own.
async fn apply_plan_to_owned_objects(
    context: &Context,
    at: &ClusterRef,
    spec: &ValidatedCluster,
    observed: &ObservedCluster,
    mut plan: ReconcilePlan,
) -> Result<ReconcileOutcome, ReconcileError> {
    plan::inherited_endpoints::yield_endpoints(spec, observed, &mut plan);
    let conflicts = ownership::restrict_plan_to_owned_objects(context, at, spec, observed, &mut plan).await?;
    Ok(ReconcileOutcome { conflicts, ..apply::apply(context, at, plan, spec, observed).await? })
}

/// Returns how long to wait before the next reconciliation if no event triggers one earlier.
fn requeue_after(
    desired: &DesiredCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
    status: &AuroraClusterStatus,
) -> Duration {
    // Poll while an operation is in progress, because no watch event signals that a replaced pod has caught
    // up. Also poll during a failover or a loss of the storage quorum, so that deferred changes and endpoint
    // updates are applied promptly afterwards.
    let transient_phases = [Phase::FailingOver, Phase::QuorumLost].map(|phase| phase.to_string());
    let pending =
        [ConditionReason::ChangePending, ConditionReason::EndpointsPending].map(|it| it.to_string());
    let in_progress = status.requested_failover.is_some()
        || status.conditions.iter().any(|condition| pending.contains(&condition.reason))
        || status.requested_backtrack.is_some()
        || status.updating.is_some()
        || outcome.awaiting_nodes
        || matches!(desired.bootstrap, BootstrapState::Wait(_) | BootstrapState::CreateClaim { .. })
        || transient_phases.contains(&status.phase);
    let snapshots_pending = plan::snapshots::has_pending_volume_snapshot(&desired.spec, observed);
    let growing = ConditionReason::Growing.to_string();
    let expanding = status.conditions.iter().any(|condition| condition.reason == growing);
    // Events and the status of StatefulSets are not watched.
    let awaits_revision =
        observed.cache.archive_revision.as_ref().is_some_and(|one| one.is_outdated.is_none());
    let provisioning_poll = observed.cache.provisioning.poll_interval(observed.now);
    // Objects that the cluster does not own are not watched, so poll to see when a name conflict with one is
    // resolved.
    let has_conflicts = !outcome.conflicts.is_empty();
    if outcome.stopped_early {
        RETRY_DELAY
    } else if in_progress {
        FAST_POLL_INTERVAL
    } else if expanding
        || awaits_revision
        || snapshots_pending
        || observed.operations.has_work()
        || has_conflicts
        || lost_nodes::has_unreachable_pod(observed)
    {
        SLOW_POLL_INTERVAL
    } else {
        provisioning_poll.map_or(RESYNC_INTERVAL, |interval| interval.unsigned_abs())
    }
}

/// Joins validation errors into one message.
pub(crate) fn join_spec_errors(errors: &[SpecError]) -> String {
    errors.iter().map(SpecError::to_string).collect::<Vec<_>>().join("; ")
}

/// Reports an invalid spec in the status, and updates only the endpoints so that the cluster keeps serving.
/// This function does not return an error, because a retry cannot fix the spec. A previously valid spec may
/// become invalid after an operator upgrade.
async fn reconcile_invalid_spec(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    errors: &[SpecError],
) -> Result<Action, ReconcileError> {
    context.setup.assign(context, at, &cluster.uid().unwrap_or_default(), None);
    let message = join_spec_errors(errors);
    let status = status::invalid_spec_status(cluster, &message, k8s_openapi::jiff::Timestamp::now());
    if cluster.status.as_ref() != Some(&status) {
        status::patch_status(context, cluster, &status, None)
            .await
            .map_err(|error| ReconcileError::Status(Box::new(error)))?;
        let note =
            status::ClusterEvent { kind: EventType::Warning, reason: EventReason::InvalidSpec, message };
        status::publish_event(context, &cluster.object_ref(&()), &note).await;
    }
    let Some(desired) = minimal_valid_spec(&at.name, &cluster.spec) else {
        return Ok(Action::await_change());
    };
    if let Some(observed) = observe::observe_running_state(context, at, cluster, &desired).await? {
        let plan = plan::plan_endpoints_only(&desired, &observed);
        let outcome = apply_plan_to_owned_objects(context, at, &desired, &observed, plan).await?;
        context.save_state(at, &observed.owner.uid, outcome.applied, observed.cache, true);
    }
    Ok(Action::requeue(RESYNC_INTERVAL))
}

/// Reduces an invalid spec to the fields that the endpoints need. Returns `None` if even those are invalid.
fn minimal_valid_spec(name: &str, spec: &AuroraClusterSpec) -> Option<ValidatedCluster> {
    let instances = spec.instances.clamp(1, INSTANCES_MAX);
    let essential = AuroraClusterSpec { mode: spec.mode, instances, ..AuroraClusterSpec::default() };
    validate_spec(name, &essential).ok()
}

fn error_policy(
    cluster: Arc<DeserializeGuardedCluster>,
    failure: &ReconcileError,
    context: Arc<Context>,
) -> Action {
    context.metrics.count_failure(failure.label());
    error!(
        cluster = cluster.name_any(),
        namespace = cluster.namespace(),
        error = format_error_chain(failure),
        "reconciliation failed"
    );
    match (failure, cluster_ref(&cluster)) {
        (ReconcileError::Incomplete | ReconcileError::Unreadable(_), _) | (_, None) => Action::await_change(),
        (
            ReconcileError::Observe(_)
            | ReconcileError::Apply(_)
            | ReconcileError::Status(_)
            | ReconcileError::WaitPod(_),
            Some(at),
        ) => Action::requeue(context.back_off(&at)),
    }
}

fn cluster_ref(cluster: &DeserializeGuardedCluster) -> Option<ClusterRef> {
    let metadata = cluster.meta();
    Some(ClusterRef { namespace: metadata.namespace.clone()?, name: metadata.name.clone()? })
}

#[cfg(test)]
pub(crate) mod tests;

//! The `AuroraCluster` controller. A reconciliation is triggered by a change to the resource, to one of its
//! child objects or pods, or to the status that a node reports.

mod apply;
pub(crate) mod build;
pub(crate) mod claims;
mod node_tls;
pub(crate) mod observe;
pub(crate) mod ownership;
pub(crate) mod plan;
mod source_cluster;
pub(crate) mod status;
pub(crate) mod volume_snapshots;
pub(crate) mod volumes;

use std::sync::Arc;
use std::time::Duration;

use crds::cluster::{AuroraCluster, AuroraClusterSpec};
use crds::conditions::{EventReason, Phase};
use crds::rules::INSTANCES_MAX;
use crds::validate::{SpecError, ValidatedCluster, validate_spec};
use futures::StreamExt;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::events::EventType;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher;
use kube::{Api, Resource, ResourceExt};
use tokio_util::sync::CancellationToken;
use tracing::{error, instrument};

use crate::children::{ClusterRef, GuardedCluster, WATCH_TIMEOUT_SECONDS};
use crate::context::Context;
use plan::bootstrap::BootstrapState;
use volume_snapshots::SourceVolumeSnapshot;

/// Interval at which a cluster is reconciled even if nothing has changed.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Requeue delay after a reconciliation that could not finish: some node has not been contacted yet, objects of
/// a deleted cluster with the same name still exist, or the resource changed while the plan was applied.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Requeue delay while a failover, backtrack, bootstrap or rolling update is in progress.
const FAST_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Requeue delay while volumes are being expanded or snapshotted, or a name conflict persists.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Why a reconciliation failed. The variant's name is the `error` label of the failure metric.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    #[error("the resource has no name, namespace or UID")]
    Incomplete,
    #[error("failed to deserialize the resource")]
    Unreadable(#[source] Box<kube::core::error_boundary::InvalidObject>),
    #[error("failed to observe the cluster")]
    Observe(#[source] observe::ObserveError),
    #[error("failed to apply the reconciliation plan")]
    Apply(#[source] apply::ApplyError),
    #[error("failed to write the status")]
    Status(#[source] Box<kube::Error>),
}

impl ReconcileError {
    fn label(&self) -> &'static str {
        match self {
            ReconcileError::Incomplete => "incomplete",
            ReconcileError::Unreadable(_) => "unreadable",
            ReconcileError::Observe(_) => "observe",
            ReconcileError::Apply(_) => "apply",
            ReconcileError::Status(_) => "status",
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
    let clusters: Api<GuardedCluster> = context.api();
    Controller::new(clusters, watcher::Config::default().timeout(WATCH_TIMEOUT_SECONDS))
        .reconcile_on(changes)
        .graceful_shutdown_on(stop.cancelled_owned())
        .run(reconcile, error_policy, context.clone())
        .for_each(async |result| {
            // `error_policy` logs all other errors.
            if let Err(kube::runtime::controller::Error::ObjectNotFound(deleted)) = result {
                let namespace = deleted.namespace.unwrap_or_default();
                context.remove_state(&ClusterRef { namespace, name: deleted.name });
            }
        })
        .await;
}

#[instrument(skip_all, fields(cluster = cluster.name_any(), namespace = cluster.namespace()))]
async fn reconcile(cluster: Arc<GuardedCluster>, context: Arc<Context>) -> Result<Action, ReconcileError> {
    let _timer = context.metrics.time_reconcile();
    let at = cluster_ref(&cluster).ok_or(ReconcileError::Incomplete)?;
    let cluster = match &cluster.0 {
        Ok(cluster) => cluster,
        Err(invalid) => return Err(ReconcileError::Unreadable(Box::new(invalid.clone()))),
    };
    if cluster.metadata.deletion_timestamp.is_some() {
        // Kubernetes garbage-collects the child objects through their owner references.
        return Ok(Action::await_change());
    }
    let mut desired = match validate_spec(&at.name, &cluster.spec) {
        Ok(desired) => desired,
        Err(errors) => return reconcile_invalid_spec(&context, &at, cluster, &errors).await,
    };
    let mut observed =
        observe::observe(&context, &at, cluster, &desired).await.map_err(ReconcileError::Observe)?; // IO
    if !observed.settled {
        return Ok(Action::requeue(RETRY_DELAY));
    }
    desired.image = Some(plan::image::choose_image(&desired, &observed, &context.settings.image)); // pure
    desired.between_nodes = Some(plan::node_tls::choose_mode(&desired, &observed, &context.settings.image)); // pure
    if !node_tls::observe(&context, &at, &desired, &mut observed).await.map_err(ReconcileError::Observe)? {
        return Ok(Action::requeue(RETRY_DELAY));
    }
    source_cluster::observe(&context, &at, &desired, &mut observed).await.map_err(ReconcileError::Observe)?; // IO
    volume_snapshots::observe_source(&context, &at, &desired, &mut observed)
        .await
        .map_err(ReconcileError::Observe)?; // IO
    volume_snapshots::observe(&context, &at, &desired, &mut observed).await; // IO
    claims::observe(&context, &at, &desired, &mut observed).await.map_err(ReconcileError::Observe)?; // IO
    let bootstrap_state = plan::bootstrap::bootstrap_state(&desired, &observed); // pure
    observed.pinned.restoring = bootstrap_state.is_restoring(&desired);
    if let Some(SourceVolumeSnapshot::Restored(snapshot)) = &observed.source_volume_snapshot {
        observed.pinned.snapshot = snapshot.clone();
    }
    if let BootstrapState::InitializeDisks(beginning) = &bootstrap_state {
        observed.pinned.bootstrap = Some(beginning.clone());
    }
    observed.pinned.bootstrap =
        plan::backtrack::disk_bootstrap(&desired, &observed).or(observed.pinned.bootstrap);
    observed.pinned.storage_fence = plan::backtrack::storage_fence_label(&desired, &observed);
    if let Some(request) = plan::backtrack::active_backtrack(&observed).cloned() {
        observed.pinned.backtrack_stage = Some(request.stage);
        // Treat the cluster as hibernated until the backtrack completes, so that no instance runs.
        desired.hibernated = true;
    }
    let mut startup_spec = desired.clone();
    startup_spec.parameters = plan::settings::accepted_parameters(&desired, &observed); // pure
    let objects = build::desired_objects(&startup_spec, &observed.owner, &context.settings, &observed.pinned); // pure, cannot fail
    let override_plan = plan::backtrack::resume(&desired, &observed)
        .or_else(|| bootstrap_state.override_plan(&desired, &observed));
    let mut plan = match override_plan {
        _ if observed.paused => plan::endpoints(&desired, &observed),
        Some(bootstrap_state) => bootstrap_state,
        None => plan::plan(&desired, &observed, objects),
    }; // pure, cannot fail
    let conflicts = ownership::restrict_to_owned(&context, &at, &desired, &observed, &mut plan)
        .await
        .map_err(ReconcileError::Observe)?; // IO
    let outcome = apply::apply(&context, &at, plan, &observed).await.map_err(ReconcileError::Apply)?; // IO
    let outcome = apply::ReconcileOutcome { conflicts, ..outcome };
    let status = status::next_status(&desired, &observed, &outcome, &context.settings.image); // pure
    status::write_status(&context, &at, cluster, &observed, &outcome, &status)
        .await
        .map_err(|e| ReconcileError::Status(Box::new(e)))?; // IO
    // Poll while an operation is in progress. No event signals that a replaced pod has caught up. Changes
    // deferred during a failover, and the endpoints after storage regains its quorum, must not wait for the
    // next event either.
    let transient_phases = [Phase::FailingOver, Phase::QuorumLost].map(|phase| phase.to_string());
    let in_progress = status.requested_failover.is_some()
        || status.requested_backtrack.is_some()
        || status.updating.is_some()
        || outcome.awaiting_nodes
        || matches!(bootstrap_state, BootstrapState::Wait(_) | BootstrapState::CreateClaim { .. })
        || transient_phases.contains(&status.phase);
    let snapshots_pending = plan::snapshots::has_pending_volume_snapshot(&desired, &observed);
    let expanding =
        observed.volumes.is_some() && observed.cache.volumes.is_none() && outcome.expansion_error.is_none();
    // Objects of other owners are not watched, so conflicts need polling.
    let conflicts = !outcome.conflicts.is_empty();
    context.save_state(
        &at,
        &observed.owner.uid,
        outcome.applied,
        observed.cache,
        outcome.deferred_error.is_none(),
    );
    if let Some(refused) = outcome.deferred_error {
        return Err(ReconcileError::Apply(refused));
    }
    if outcome.stopped_early {
        return Ok(Action::requeue(RETRY_DELAY));
    }
    Ok(Action::requeue(match (in_progress, expanding || snapshots_pending || conflicts) {
        (true, _) => FAST_POLL_INTERVAL,
        (false, true) => SLOW_POLL_INTERVAL,
        (false, false) => RESYNC_INTERVAL,
    }))
}

/// Joins validation errors into one message.
pub(crate) fn join_spec_errors(errors: &[SpecError]) -> String {
    errors.iter().map(SpecError::to_string).collect::<Vec<_>>().join("; ")
}

/// Reports an invalid spec in the status, and updates only the endpoints so that the cluster keeps serving.
/// It does not return an error, because a retry cannot fix the spec. A previously valid spec may become
/// invalid after an operator upgrade.
async fn reconcile_invalid_spec(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    errors: &[SpecError],
) -> Result<Action, ReconcileError> {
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
    let observed = observe::observe(context, at, cluster, &desired).await.map_err(ReconcileError::Observe)?;
    if observed.settled {
        let mut plan = plan::endpoints(&desired, &observed);
        ownership::restrict_to_owned(context, at, &desired, &observed, &mut plan)
            .await
            .map_err(ReconcileError::Observe)?;
        let outcome = apply::apply(context, at, plan, &observed).await;
        let outcome = outcome.map_err(ReconcileError::Apply)?;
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

fn error_policy(cluster: Arc<GuardedCluster>, failure: &ReconcileError, context: Arc<Context>) -> Action {
    context.metrics.count_failure(failure.label());
    error!(
        cluster = cluster.name_any(),
        namespace = cluster.namespace(),
        error = format_error_chain(failure),
        "reconciliation failed"
    );
    match (failure, cluster_ref(&cluster)) {
        (ReconcileError::Incomplete | ReconcileError::Unreadable(_), _) | (_, None) => Action::await_change(),
        (ReconcileError::Observe(_) | ReconcileError::Apply(_) | ReconcileError::Status(_), Some(at)) => {
            Action::requeue(context.back_off(&at))
        }
    }
}

fn cluster_ref(cluster: &GuardedCluster) -> Option<ClusterRef> {
    let metadata = cluster.meta();
    Some(ClusterRef { namespace: metadata.namespace.clone()?, name: metadata.name.clone()? })
}

#[cfg(test)]
mod tests;

//! One pass over one cluster, and what starts a pass: a change of the resource, of an object it owns, of a
//! pod, or of what a node says of itself.

mod apply;
pub(crate) mod build;
pub(crate) mod claims;
pub(crate) mod observe;
mod origin;
pub(crate) mod ownership;
mod peers;
pub(crate) mod plan;
pub(crate) mod status;
pub(crate) mod storage_copies;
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

use crate::children::{ClusterRef, GuardedCluster, WATCH_SECONDS};
use crate::context::Context;
use plan::Step;
use plan::beginnings::First;
use storage_copies::Given;

/// How often a cluster is looked at though nothing seems to have changed.
const RESYNC: Duration = Duration::from_secs(60);
/// How soon a pass is repeated that came before every node had been asked for its status, or before what is left
/// of a former cluster of the same name was gone.
const UNSETTLED: Duration = Duration::from_millis(200);
/// How soon a cluster is looked at again while a failover is under way.
const FAILOVER_POLL: Duration = Duration::from_secs(1);
/// How soon volumes that grow or are copied are looked at again.
const GROWTH_POLL: Duration = Duration::from_secs(5);

/// Why a pass failed. The name of the variant is the metric's label.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("the resource has no name, namespace or uid")]
    Incomplete,
    #[error("the resource cannot be read")]
    Unreadable(#[source] Box<kube::core::error_boundary::InvalidObject>),
    #[error("failed to observe the cluster")]
    Observe(#[source] observe::ObserveError),
    #[error("failed to carry out the plan")]
    Apply(#[source] apply::ApplyError),
    #[error("failed to write the status")]
    Status(#[source] Box<kube::Error>),
}

impl Error {
    fn label(&self) -> &'static str {
        match self {
            Error::Incomplete => "incomplete",
            Error::Unreadable(_) => "unreadable",
            Error::Observe(_) => "observe",
            Error::Apply(_) => "apply",
            Error::Status(_) => "status",
        }
    }
}

/// An error and its sources, in one line.
pub(crate) fn chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        text = format!("{text}: {source}");
        next = source.source();
    }
    text
}

/// Runs until `stop`. The watches have given their first lists.
pub(crate) async fn run(context: Arc<Context>, stop: CancellationToken) {
    let woken = context.wake.listen().map(|cluster| ObjectRef::new(&cluster.name).within(&cluster.namespace));
    let clusters: Api<GuardedCluster> = context.api();
    Controller::new(clusters, watcher::Config::default().timeout(WATCH_SECONDS))
        .reconcile_on(woken)
        .graceful_shutdown_on(stop.cancelled_owned())
        .run(reconcile, error_policy, context.clone())
        .for_each(async |outcome| {
            // Whatever else goes wrong is told by `error_policy`.
            if let Err(kube::runtime::controller::Error::ObjectNotFound(gone)) = outcome {
                let namespace = gone.namespace.unwrap_or_default();
                context.forget(&ClusterRef { namespace, name: gone.name });
            }
        })
        .await;
}

#[instrument(skip_all, fields(cluster = cluster.name_any(), namespace = cluster.namespace()))]
async fn reconcile(cluster: Arc<GuardedCluster>, context: Arc<Context>) -> Result<Action, Error> {
    let _timer = context.metrics.time_reconcile();
    let at = cluster_ref(&cluster).ok_or(Error::Incomplete)?;
    let cluster = match &cluster.0 {
        Ok(cluster) => cluster,
        Err(invalid) => return Err(Error::Unreadable(Box::new(invalid.clone()))),
    };
    if cluster.metadata.deletion_timestamp.is_some() {
        // Everything has an owner reference: Kubernetes deletes it.
        return Ok(Action::await_change());
    }
    let mut want = match validate_spec(&at.name, &cluster.spec) {
        Ok(want) => want,
        Err(errors) => return refuse(&context, &at, cluster, &errors).await,
    };
    let mut seen = observe::observe(&context, &at, cluster, &want).await.map_err(Error::Observe)?; // IO
    if !seen.settled {
        return Ok(Action::requeue(UNSETTLED));
    }
    want.image = Some(plan::image::choose(&want, &seen, &context.settings.image)); // pure
    want.between_nodes = Some(plan::peers::choose(&want, &seen, &context.settings.image)); // pure
    if !peers::observe(&context, &at, &want, &mut seen).await.map_err(Error::Observe)? {
        return Ok(Action::requeue(UNSETTLED));
    }
    origin::observe(&context, &at, &want, &mut seen).await.map_err(Error::Observe)?; // IO
    storage_copies::observe_given(&context, &at, &want, &mut seen).await.map_err(Error::Observe)?; // IO
    storage_copies::observe(&context, &at, &want, &mut seen).await; // IO
    claims::observe(&context, &at, &want, &mut seen).await.map_err(Error::Observe)?; // IO
    let first = plan::beginnings::choose(&want, &seen); // pure
    seen.kept.recovers = first.recovers(&want);
    if let Some(Given::Claimed(snapshot)) = &seen.given {
        seen.kept.snapshot = snapshot.clone();
    }
    if let First::From(beginning) = &first {
        seen.kept.beginning = Some(beginning.clone());
    }
    seen.kept.beginning = plan::backtrack::beginning(&want, &seen).or(seen.kept.beginning);
    seen.kept.storage_fence = plan::backtrack::fence(&want, &seen);
    if let Some(request) = plan::backtrack::under_way(&seen).cloned() {
        seen.kept.backtracks = Some(request.stage);
        // Until it is there, nothing is asked of it that serves clients.
        want.hibernated = true;
    }
    let mut started = want.clone();
    started.parameters = plan::settings::accepted(&want, &seen); // pure
    let objects = build::objects(&started, &seen.owner, &context.settings, &seen.kept); // pure, cannot fail
    let instead = plan::backtrack::resume(&want, &seen).or_else(|| first.instead(&want, &seen));
    let mut plan = match instead {
        _ if seen.paused => plan::endpoints(&want, &seen),
        Some(first) => first,
        None => plan::plan(&want, &seen, objects),
    }; // pure, cannot fail
    let conflicts =
        ownership::restrict(&context, &at, &want, &seen, &mut plan).await.map_err(Error::Observe)?; // IO
    let creates_secret =
        |step: &Step| matches!(step, Step::Create(object) if object.child.name == want.secret_name);
    if seen.new_credentials.is_some() && !plan.steps.iter().any(creates_secret) {
        // It is not made in this pass, so the next one has to look for it again.
        seen.known.secret = None;
    }
    let done = apply::apply(&context, &at, plan, &seen).await.map_err(Error::Apply)?; // IO
    let done = apply::Done { conflicts, ..done };
    let status = status::next(&want, &seen, &done, &context.settings.image); // pure
    status::write(&context, &at, cluster, &seen, &done, &status)
        .await
        .map_err(|e| Error::Status(Box::new(e)))?; // IO
    // A replaced pod has caught up without anybody hearing of it. What was put off while a new writer was expected must not wait for the next change; nor must the endpoint once
    // storage has a quorum again.
    let passing = [Phase::FailingOver, Phase::QuorumLost].map(|phase| phase.to_string());
    let under_way = status.requested_failover.is_some()
        || status.requested_backtrack.is_some()
        || status.updating.is_some()
        || done.told
        || matches!(first, First::Wait(_) | First::Claim { .. })
        || passing.contains(&status.phase);
    let copies = plan::snapshots::is_copying(&want, &seen);
    let grows = seen.volumes.is_some() && seen.known.volumes.is_none() && done.growth_refused.is_none();
    // Objects of other owners are not watched.
    let conflicts = !done.conflicts.is_empty();
    context.remember(&at, &seen.owner.uid, done.applied, seen.known, done.refused.is_none());
    if let Some(refused) = done.refused {
        return Err(Error::Apply(refused));
    }
    Ok(Action::requeue(match (under_way, grows || copies || conflicts) {
        (true, _) => FAILOVER_POLL,
        (false, true) => GROWTH_POLL,
        (false, false) => RESYNC,
    }))
}

/// All that is wrong with a specification.
pub(crate) fn in_one(errors: &[SpecError]) -> String {
    errors.iter().map(SpecError::to_string).collect::<Vec<_>>().join("; ")
}

/// Says what is allowed, and changes nothing but where the endpoints lead: the cluster lives on, and repeating a wrong
/// specification does not mend it. One that was allowed may be refused after an upgrade.
async fn refuse(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    errors: &[SpecError],
) -> Result<Action, Error> {
    let message = in_one(errors);
    let status = status::invalid(cluster, &message, k8s_openapi::jiff::Timestamp::now());
    if cluster.status.as_ref() != Some(&status) {
        status::patch(context, cluster, &status, None)
            .await
            .map_err(|error| Error::Status(Box::new(error)))?;
        let note = status::Note { kind: EventType::Warning, reason: EventReason::InvalidSpec, text: message };
        status::publish(context, &cluster.object_ref(&()), &note).await;
    }
    let Some(want) = essentials(&at.name, &cluster.spec) else { return Ok(Action::await_change()) };
    let seen = observe::observe(context, at, cluster, &want).await.map_err(Error::Observe)?;
    if seen.settled {
        let mut plan = plan::endpoints(&want, &seen);
        ownership::restrict(context, at, &want, &seen, &mut plan).await.map_err(Error::Observe)?;
        let done = apply::apply(context, at, plan, &seen).await;
        let done = done.map_err(Error::Apply)?;
        context.remember(at, &seen.owner.uid, done.applied, seen.known, true);
    }
    Ok(Action::requeue(RESYNC))
}

/// As much of a specification that is not allowed as endpoints need; `None` if not even that can be used.
fn essentials(name: &str, spec: &AuroraClusterSpec) -> Option<ValidatedCluster> {
    let instances = spec.instances.clamp(1, INSTANCES_MAX);
    let essential = AuroraClusterSpec { mode: spec.mode, instances, ..AuroraClusterSpec::default() };
    validate_spec(name, &essential).ok()
}

fn error_policy(cluster: Arc<GuardedCluster>, failure: &Error, context: Arc<Context>) -> Action {
    context.metrics.count_failure(failure.label());
    error!(
        cluster = cluster.name_any(),
        namespace = cluster.namespace(),
        error = chain(failure),
        "a pass over a cluster failed"
    );
    match (failure, cluster_ref(&cluster)) {
        (Error::Incomplete | Error::Unreadable(_), _) | (_, None) => Action::await_change(),
        (Error::Observe(_) | Error::Apply(_) | Error::Status(_), Some(at)) => {
            Action::requeue(context.back_off(&at))
        }
    }
}

fn cluster_ref(cluster: &GuardedCluster) -> Option<ClusterRef> {
    let metadata = cluster.meta();
    Some(ClusterRef { namespace: metadata.namespace.clone()?, name: metadata.name.clone()? })
}

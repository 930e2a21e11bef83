//! Plans auto-pause (docs/rfcs/0022-auto-pause.md).
//!
//! ```text
//! Active ── idle ──▶ Pausing ── all instances refuse clients ──▶ Paused
//!    ▲                  │ connection                               │ connection
//!    └── all ready ── Resuming ◀───────────────────────────────────┘
//! ```
//!
//! Invariants:
//! - The steps depend on the stage that the status records, never on the next one, and the status is written
//!   only if the resource is unchanged. A stale cache therefore delays a stage but cannot reorder two.
//! - The instances are stopped only after each has confirmed that it has no client and accepts none.
//! - The activator relays no connection to an instance that may refuse clients or is about to stop.

use std::net::SocketAddr;
use std::time::Duration;

use crds::auto_pause::{AutoPauseStage, AutoPauseStatus};
use crds::cluster::ClusterMode;
use crds::conditions::ConditionType;
use crds::names::{ANNOTATION_RESUME, LABEL_EPOCH};
use crds::validate::ValidatedCluster;
use node_api::replication::ReplicationState;
use node_api::{MYSQL_PORT, PauseRequest};

use super::{ReconcileStep, needs_apply, settings};
use crate::activator::ActivatorRoutes;
use crate::blue_green::role::BlueGreenRole;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::build::{ANNOTATION_ACTIVATOR, DesiredObject, activator_slice};
use crate::controller::observe::{ObservedCluster, ObservedInstance};

/// How long kube-proxy gets to apply a change of the EndpointSlices.
const PROPAGATION_DELAY: Duration = Duration::from_secs(3);
/// How long the activator keeps listening after a resume, for nodes whose kube-proxy is late.
const ACTIVATOR_LINGER: Duration = Duration::from_secs(15);
/// Limits the wait for the instances to refuse clients, and the wait for their pods to start terminating.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(30);
/// After this time, a cluster that has not resumed completely is routed and reported like any other.
const RESUME_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the stage that the steps act on. Hibernation and backtracks override auto-pause.
pub(crate) fn stage(desired: &ValidatedCluster, observed: &ObservedCluster) -> AutoPauseStage {
    let recorded = observed.status.auto_pause.as_ref().filter(|_| !desired.hibernated);
    recorded.map_or(AutoPauseStage::Active, |recorded| recorded.stage)
}

fn time_in_stage(observed: &ObservedCluster) -> Duration {
    let since = observed.status.auto_pause.as_ref().and_then(|recorded| recorded.since.parse().ok());
    since.and_then(|since| observed.now.duration_since(since).try_into().ok()).unwrap_or_default()
}

/// Returns the next state of auto-pause, or `None` if it is disabled and the cluster has resumed.
pub(crate) fn next_status(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<AutoPauseStatus> {
    let stage = next_stage(desired, observed);
    if stage == AutoPauseStage::Active && desired.auto_pause.is_none() {
        return None;
    }
    let restarts_timer = stage == AutoPauseStage::Active && is_requested(observed);
    let (since, generation) = match &observed.status.auto_pause {
        Some(old) if old.stage == stage && !restarts_timer => (old.since.clone(), old.generation),
        Some(_) | None => (observed.now.to_string(), observed.generation),
    };
    let blocked_by = obstacle(desired, observed).filter(|_| stage == AutoPauseStage::Active);
    Some(AutoPauseStatus { stage, since, generation, blocked_by: blocked_by.map(str::to_owned) })
}

fn next_stage(desired: &ValidatedCluster, observed: &ObservedCluster) -> AutoPauseStage {
    use AutoPauseStage::{Active, Paused, Pausing, Resuming};
    let elapsed = time_in_stage(observed);
    let has_connections = observed.activator.as_ref().is_some_and(|activator| activator.connections > 0);
    let is_needed = has_connections || is_requested(observed) || has_operation(observed);
    let is_idle = |after| obstacle(desired, observed).is_none() && idle_time(observed) >= after;
    let may_pause = !is_needed && desired.auto_pause.is_some_and(is_idle);
    let all = |test: fn(&ObservedInstance) -> bool| observed.instances.iter().all(test);
    match stage(desired, observed) {
        Active if may_pause && desired.auto_pause.is_some_and(|after| elapsed >= after) => Pausing,
        Active => Active,
        Pausing if !may_pause || elapsed >= PAUSE_TIMEOUT => Resuming,
        Pausing if is_drained(desired, observed) && all(refuses_clients) => Paused,
        Pausing => Pausing,
        // A pod that is not terminating yet would look like a resumed instance, and then be deleted.
        Paused if elapsed < PAUSE_TIMEOUT && !all(|one| one.pod.as_ref().is_none_or(|pod| pod.deleting)) => {
            Paused
        }
        Paused if is_needed && !observed.paused => Resuming,
        Paused => Paused,
        Resuming if has_resumed(desired, observed, elapsed) => Active,
        Resuming => Resuming,
    }
}

/// Returns whether the spec has changed since the stage started, or an annotation asks for a resume.
fn is_requested(observed: &ObservedCluster) -> bool {
    let recorded = observed.status.auto_pause.as_ref();
    observed.resume_requested || recorded.is_some_and(|recorded| recorded.generation != observed.generation)
}

/// Returns whether an operation that needs the instances is requested or in progress.
fn has_operation(observed: &ObservedCluster) -> bool {
    let status = &observed.status;
    observed.failover_to.is_some() || status.requested_failover.is_some() || status.updating.is_some()
}

/// Returns the reason why the cluster must not pause even if it is idle.
fn obstacle(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<&'static str> {
    let is_true = |kind: ConditionType| {
        let mut conditions = observed.status.conditions.iter();
        conditions.any(|one| one.condition_type == kind.to_string() && one.status == "True")
    };
    let mut statuses = observed.instances.iter().filter_map(ObservedInstance::live_status);
    let is_ready = is_true(ConditionType::Ready) && observed.instances.iter().all(ObservedInstance::is_ready);
    let is_changing = has_operation(observed)
        || observed.status.requested_backtrack.is_some()
        || is_true(ConditionType::Resizing)
        || !settings::steps(desired, observed).is_empty();
    if observed.paused {
        Some("reconciliation is paused")
    } else if observed.role != BlueGreenRole::default() {
        // The activator holds only the Services that are named after the cluster.
        Some("the cluster has taken part in a blue/green deployment")
    } else if statuses
        .clone()
        .any(|status| status.replication.as_ref().is_some_and(|it| it.state != ReplicationState::Stopped))
    {
        Some("the cluster replicates from a source")
    } else if !settings::rejected_parameters(desired, observed).is_empty() {
        // Only running instances report them, and they would prevent the instances from starting again.
        Some("some parameters were rejected")
    } else if desired.hibernated || !is_ready {
        Some("the cluster is not ready")
    } else if statuses.any(|status| status.idle_seconds.is_none()) {
        Some("the cluster's image does not support auto-pause: upgrade it")
    } else {
        is_changing.then_some("an operation is in progress")
    }
}

/// Returns how long no instance has had a client.
fn idle_time(observed: &ObservedCluster) -> Duration {
    let seconds = observed.instances.iter().map(|one| one.live_status()?.idle_seconds).min().flatten();
    Duration::from_secs(seconds.unwrap_or(0))
}

fn refuses_clients(instance: &ObservedInstance) -> bool {
    instance.live_status().is_some_and(|status| status.refuses_clients)
}

fn is_serving(instance: &ObservedInstance) -> bool {
    instance.pod.as_ref().is_some_and(|pod| !pod.deleting)
        && instance.live_status().is_some_and(|status| status.ready && !status.refuses_clients)
}

/// Returns whether connections must keep waiting because `spec.realism` simulates a slow resume.
fn is_resume_delayed(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    stage(desired, observed) == AutoPauseStage::Resuming && time_in_stage(observed) < desired.resume_delay
}

fn has_resumed(desired: &ValidatedCluster, observed: &ObservedCluster, elapsed: Duration) -> bool {
    let writer = observed.writer(desired).and_then(|(writer, _)| writer.live_status());
    // The cluster endpoint is not published during a simulated DNS delay, so the activator must stay.
    if writer.is_some_and(|status| status.endpoint_waits) || is_resume_delayed(desired, observed) {
        return false;
    }
    let mut instances = observed.instances.iter().filter(|one| one.ordinal < desired.instances);
    let has_writer = desired.mode == ClusterMode::MultiMaster || writer.is_some();
    elapsed >= RESUME_TIMEOUT || (has_writer && instances.all(|one| one.is_ready() && is_serving(one)))
}

/// Returns the names of the Services of all endpoints.
pub(crate) fn endpoint_services(desired: &ValidatedCluster) -> Vec<String> {
    let mut names: Vec<String> =
        (0..desired.instances).map(|ordinal| desired.name.instance(ordinal)).collect();
    names.extend(desired.endpoints.iter().map(|custom| desired.name.custom_endpoint(&custom.name)));
    if desired.mode == ClusterMode::SingleMaster {
        names.extend([desired.name.cluster_endpoint(), desired.name.reader_endpoint()]);
    }
    names
}

fn slice_ref(service: &str) -> ChildRef {
    ChildRef { kind: ChildKind::EndpointSlice, name: service.to_owned() }
}

fn activator_address(observed: &ObservedCluster, service: &str) -> Option<SocketAddr> {
    observed.activator.as_ref()?.addresses.get(service).copied()
}

/// Returns the activator address with which a Service's EndpointSlice is annotated.
fn held_by<'a>(observed: &'a ObservedCluster, service: &str) -> Option<&'a String> {
    observed.children.get(&slice_ref(service))?.annotations.get(ANNOTATION_ACTIVATOR)
}

/// Returns whether new connections to every endpoint reach the activator by now.
fn is_drained(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    let is_held = |service: &String| {
        activator_address(observed, service)
            .is_some_and(|at| held_by(observed, service) == Some(&at.to_string()))
    };
    time_in_stage(observed) >= PROPAGATION_DELAY && endpoint_services(desired).iter().all(is_held)
}

/// Returns the time since the endpoints last had to point to the activator, or `None` if it does not listen.
fn time_since_held(observed: &ObservedCluster) -> Option<Duration> {
    let last_needed = observed.activator.as_ref()?.last_needed;
    Some(observed.now.duration_since(last_needed).try_into().unwrap_or_default())
}

/// Returns whether the activator's EndpointSlices must be kept. After a resume in multi-master mode, they
/// overlap with those of Kubernetes, so that an instance's Service is never empty.
pub(super) fn keeps_slices(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    stage(desired, observed) != AutoPauseStage::Active
        || time_since_held(observed).is_some_and(|time| time < PROPAGATION_DELAY)
}

/// Plans the steps that precede all other changes to the endpoints.
pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let stage = stage(desired, observed);
    let mut steps = Vec::from_iter(pause_request(desired, observed, stage));
    if stage == AutoPauseStage::Active {
        steps.extend(release_cluster_endpoint(desired, observed));
    } else {
        let slices = endpoint_services(desired).into_iter().filter_map(|service| {
            activator_address(observed, &service)?;
            Some(slice(desired, observed, &service, true))
        });
        steps.extend(slices.filter(|slice| needs_apply(observed, slice)).map(ReconcileStep::Apply));
    }
    steps.extend(time_since_held(observed).map(|time| match stage {
        AutoPauseStage::Active if time >= ACTIVATOR_LINGER || desired.hibernated => {
            ReconcileStep::CloseActivator
        }
        AutoPauseStage::Active | AutoPauseStage::Resuming => {
            ReconcileStep::RouteActivator(routes(desired, observed))
        }
        AutoPauseStage::Pausing | AutoPauseStage::Paused => {
            ReconcileStep::RouteActivator(ActivatorRoutes::new())
        }
    }));
    steps
}

/// Plans the removal of the resume annotation, once the cluster runs or is resuming.
pub(super) fn acknowledge_resume(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<ReconcileStep> {
    let is_handled = matches!(stage(desired, observed), AutoPauseStage::Active | AutoPauseStage::Resuming);
    (observed.resume_requested && is_handled).then_some(ReconcileStep::RemoveAnnotation(ANNOTATION_RESUME))
}

/// Plans the request that makes instances refuse clients, or accept them again.
fn pause_request(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    stage: AutoPauseStage,
) -> Option<ReconcileStep> {
    let (if_idle_seconds, is_recipient): (_, fn(&ObservedInstance) -> bool) = match stage {
        AutoPauseStage::Pausing
            if is_drained(desired, observed) && next_stage(desired, observed) == stage =>
        {
            (Some(desired.auto_pause?.as_secs()), |one| !refuses_clients(one))
        }
        AutoPauseStage::Pausing | AutoPauseStage::Paused => return None,
        // After an abandoned pause, an instance may refuse clients without having reported it yet.
        AutoPauseStage::Resuming => (None, |one| one.live_status().is_some_and(|status| status.ready)),
        AutoPauseStage::Active => (None, refuses_clients),
    };
    let pods = observed.instances.iter().filter(|one| is_recipient(one)).filter_map(|one| one.pod.as_ref());
    let instances: Vec<_> = pods.filter(|pod| !pod.deleting).filter_map(|pod| pod.address).collect();
    let request = PauseRequest { if_idle_seconds };
    (!instances.is_empty()).then_some(ReconcileStep::PreparePause { instances, request })
}

/// Builds the EndpointSlice that points a Service to the activator. It keeps the epoch of the cluster endpoint.
fn slice(desired: &ValidatedCluster, observed: &ObservedCluster, service: &str, held: bool) -> DesiredObject {
    let existing = observed.children.get(&slice_ref(service));
    let epoch = existing.and_then(|slice| slice.labels.get(LABEL_EPOCH)?.parse().ok());
    let ipv6 = observed
        .storage
        .iter()
        .any(|one| one.pod.as_ref().and_then(|pod| pod.address).is_some_and(|ip| ip.is_ipv6()));
    let address = activator_address(observed, service);
    activator_slice(&desired.name, &observed.owner, service, (address, held), epoch, ipv6)
}

/// Lets `endpoint_publisher` point the cluster endpoint to the writer again. The step is not repeated for a
/// stale cache, because it would undo the publisher's update.
fn release_cluster_endpoint(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<ReconcileStep> {
    let service = desired.name.cluster_endpoint();
    held_by(observed, &service).filter(|_| !observed.is_hibernated(desired))?;
    let slice = slice(desired, observed, &service, false);
    let is_released = observed.applied.get(&slice.child).is_some_and(|(hash, _)| *hash == slice.hash());
    (!is_released).then_some(ReconcileStep::Apply(slice))
}

/// Returns the instances to which the activator relays each endpoint's connections.
fn routes(desired: &ValidatedCluster, observed: &ObservedCluster) -> ActivatorRoutes {
    let writer = observed.writer(desired).map(|(writer, _)| writer.ordinal);
    if (desired.mode == ClusterMode::SingleMaster && writer.is_none()) || is_resume_delayed(desired, observed)
    {
        return ActivatorRoutes::new();
    }
    let select = |include: &dyn Fn(u16) -> bool| -> Vec<SocketAddr> {
        let serving =
            observed.instances.iter().filter(|one| one.ordinal < desired.instances && is_serving(one));
        let addresses =
            serving.filter(|one| include(one.ordinal)).filter_map(|one| one.pod.as_ref()?.address);
        addresses.map(|address| SocketAddr::new(address, MYSQL_PORT)).collect()
    };
    let name = &desired.name;
    let mut routes: ActivatorRoutes =
        (0..desired.instances).map(|own| (name.instance(own), select(&|ordinal| ordinal == own))).collect();
    for custom in &desired.endpoints {
        let targets = select(&|ordinal| custom.includes(ordinal, writer == Some(ordinal)));
        routes.insert(name.custom_endpoint(&custom.name), targets);
    }
    if let Some(writer) = writer {
        let replicas = select(&|ordinal| ordinal != writer);
        let expects_replicas = desired.instances > 1 && stage(desired, observed) == AutoPauseStage::Resuming;
        let writer = select(&|ordinal| ordinal == writer);
        let readers = if replicas.is_empty() && !expects_replicas { writer.clone() } else { replicas };
        routes.extend([(name.cluster_endpoint(), writer), (name.reader_endpoint(), readers)]);
    }
    routes
}

/// Returns when the stage may change without any event.
pub(crate) fn requeue_after(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<Duration> {
    match stage(desired, observed) {
        AutoPauseStage::Paused if observed.workloads.no_instance_pods => None,
        AutoPauseStage::Active if observed.activator.is_none() => {
            let after = desired.auto_pause.filter(|_| obstacle(desired, observed).is_none())?;
            Some(after.saturating_sub(idle_time(observed).min(time_in_stage(observed))).max(POLL_INTERVAL))
        }
        _ => Some(POLL_INTERVAL),
    }
}

#[cfg(test)]
pub(crate) mod tests;

//! Plans the EndpointSlices of the reader, instance and custom endpoints, and the pods' role labels. In
//! multi-master mode the instance Services have selectors, so Kubernetes manages their slices.
//!
//! Until the first setup has completed, only the instance endpoints of a single-master cluster have backends. They are
//! for administrators, who may have to repair the setup.

use crds::auto_pause::AutoPauseStage;
use crds::cluster::ClusterMode;
use crds::conditions::ConditionType;
use crds::endpoints::CustomEndpoint;
use crds::names::{LABEL_EPOCH, LABEL_ROLE};
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use node_api::Role;

use super::{ReconcileStep, auto_pause, inherited_endpoints, needs_apply};
use crate::child_cache::{ChildKind, ChildRef, ObservedPod};
use crate::controller::build::{ANNOTATION_WRITER, EndpointBackend, endpoint_slice};
use crate::controller::observe::{ObservedCluster, ObservedInstance};

/// Values of the role label.
const ROLE_WRITER: &str = "writer";
const ROLE_READER: &str = "reader";

/// How long after the loss of a writer a promotion is considered imminent.
const PROMOTION_GRACE: SignedDuration = SignedDuration::from_secs(5);

/// The writer that the cluster endpoint currently points to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PublishedWriter {
    epoch: u64,
    writer: String,
}

pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let mut steps = auto_pause::steps(desired, observed);
    match desired.mode {
        // All endpoints point to the activator.
        _ if auto_pause::stage(desired, observed) != AutoPauseStage::Active => {}
        ClusterMode::SingleMaster => steps.extend(single_master_steps(desired, observed)),
        ClusterMode::MultiMaster => {
            steps.extend(plan_endpoint_slices(desired, observed, None));
            steps.extend(role_label_steps(observed, |_| Some(ROLE_WRITER)));
        }
    }
    steps
}

/// Returns whether the endpoints are open and, in single-master mode, the cluster endpoint points to the writer.
pub(crate) fn are_published(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    let is_published =
        |(writer, epoch)| is_published_writer(&published_writer(desired, observed), writer, epoch);
    observed.role.has_lost_own_endpoints()
        || (!awaits_setup(observed) && observed.writer(desired).is_none_or(is_published))
}

fn awaits_setup(observed: &ObservedCluster) -> bool {
    observed.awaits_setup() == Some(true)
}

fn is_published_writer(published: &PublishedWriter, writer: &ObservedInstance, epoch: u64) -> bool {
    let identity = writer.pod.as_ref().and_then(EndpointBackend::from_pod).map(|backend| backend.identity());
    identity.is_some_and(|writer| *published == PublishedWriter { epoch, writer })
}

fn single_master_steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let published = published_writer(desired, observed);
    // Ignore a writer whose epoch is older than that of the writer that the cluster endpoint points to. The
    // storage nodes reject its writes too.
    let writer = observed.writer(desired).filter(|(_, epoch)| *epoch >= published.epoch);
    let Some((writer, epoch)) = writer else {
        return if is_promotion_expected(observed) {
            vec![]
        } else {
            plan_endpoint_slices(desired, observed, None)
        };
    };
    let has_cluster_endpoint = !awaits_setup(observed) && !observed.role.has_lost_own_endpoints();
    if has_cluster_endpoint && !is_published_writer(&published, writer, epoch) {
        // Wait until the `publisher` task has pointed the cluster endpoint at the new writer. That update
        // triggers the next reconciliation.
        return vec![];
    }
    let mut steps = plan_endpoint_slices(desired, observed, Some(writer));
    // The label changes only now, so it still marks the former writer even if no operator saw the failover.
    let former = observed
        .instances
        .iter()
        .filter(|one| has_label(one, ROLE_WRITER) && role(one, &writer.name) == Some(Role::Reader));
    let addresses =
        former.filter_map(|one| one.pod.as_ref().filter(|pod| pod.alive && !pod.deleting)?.address);
    steps.extend(addresses.map(ReconcileStep::ReportEndpointMove));
    steps.extend(role_label_steps(observed, |instance| match role(instance, &writer.name) {
        Some(Role::Writer) => Some(ROLE_WRITER),
        Some(Role::Reader) => Some(ROLE_READER),
        None => None,
    }));
    steps
}

/// Returns whether the writer was lost so recently that a promotion is imminent.
fn is_promotion_expected(observed: &ObservedCluster) -> bool {
    let kind = ConditionType::WriterAvailable.to_string();
    let Some(condition) = observed.status.conditions.iter().find(|c| c.condition_type == kind) else {
        return false;
    };
    let since: Option<Timestamp> = condition.last_transition_time.parse().ok();
    condition.status == "True"
        || since.is_some_and(|since| observed.now.duration_since(since) < PROMOTION_GRACE)
}

/// Returns the names of the EndpointSlices that the operator manages.
pub(super) fn managed_slice_names(desired: &ValidatedCluster) -> Vec<String> {
    let mut names: Vec<String> =
        desired.endpoints.iter().map(|custom| desired.name.custom_endpoint(&custom.name)).collect();
    if desired.mode == ClusterMode::SingleMaster {
        names.extend([desired.name.cluster_endpoint(), desired.name.reader_endpoint()]);
        names.extend((0..desired.instances).map(|ordinal| desired.name.instance(ordinal)));
    }
    names
}

/// Plans the EndpointSlices of all endpoints except the cluster endpoint; in multi-master mode, only those of
/// custom endpoints. The EndpointSlices stay unchanged while no instance is reachable, because the operator
/// itself may be cut off from the network.
fn plan_endpoint_slices(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    writer: Option<&ObservedInstance>,
) -> Vec<ReconcileStep> {
    if !observed.reaches_any_instance() {
        return vec![];
    }
    let (mut steps, is_open) = (vec![], !awaits_setup(observed));
    if desired.mode == ClusterMode::SingleMaster {
        let own = observed.instances.iter().filter(|instance| instance.ordinal < desired.instances);
        steps.extend(plan_reader_slice(desired, observed, writer).into_iter().filter(|_| is_open));
        steps.extend(own.flat_map(|instance| plan_instance_slice(desired, observed, instance, writer)));
    }
    let open = desired.endpoints.iter().filter(|_| is_open);
    steps.extend(open.flat_map(|custom| plan_custom_slice(desired, observed, custom, writer)));
    steps
}

/// Returns the steps that point a Service and its mirror at `backends`, unless they already point there.
fn apply_slice_if_changed(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    service: &str,
    backends: &[EndpointBackend],
) -> Vec<ReconcileStep> {
    let Some(ipv6) = uses_ipv6(observed) else { return vec![] };
    let services = inherited_endpoints::mirror_of(observed, service).into_iter().chain([service.to_owned()]);
    let slices =
        services.map(|name| endpoint_slice(&desired.name, &observed.owner, &name, backends, None, ipv6));
    slices.filter(|slice| needs_apply(observed, slice)).map(ReconcileStep::Apply).collect()
}

/// Plans a custom endpoint's slice, which contains the ready instances that the endpoint includes. A writer that cannot
/// commit is left out, unless no other instance remains.
fn plan_custom_slice(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    custom: &CustomEndpoint,
    writer: Option<&ObservedInstance>,
) -> Vec<ReconcileStep> {
    let chosen = observed.instances.iter().filter(|instance| {
        let writes = writer.is_some_and(|writer| writer.name == instance.name);
        instance.ordinal < desired.instances
            && custom.includes(instance.ordinal, writes)
            && observed.is_ready_and_unfenced(desired, instance)
    });
    let (cut_off, connected): (Vec<_>, Vec<_>) =
        chosen.partition(|instance| instance.lacks_write_quorum(desired));
    let chosen = if connected.is_empty() { cut_off } else { connected };
    let backends: Vec<EndpointBackend> =
        chosen.into_iter().filter_map(|instance| EndpointBackend::from_pod(instance.pod.as_ref()?)).collect();
    let service = desired.name.custom_endpoint(&custom.name);
    apply_slice_if_changed(desired, observed, &service, &backends)
}

/// Plans an instance endpoint's EndpointSlice, which contains the instance's pod while that pod is ready. A
/// terminating writer stays in the slice until another instance is promoted.
fn plan_instance_slice(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    instance: &ObservedInstance,
    writer: Option<&ObservedInstance>,
) -> Vec<ReconcileStep> {
    let is_writer = writer.is_some_and(|writer| writer.name == instance.name);
    let serves = |pod: &&ObservedPod| {
        let ready = pod.ready || instance.live_status().is_some_and(|status| status.ready);
        is_writer || (pod.alive && !pod.deleting && ready)
    };
    let pod = instance.pod.as_ref().filter(serves);
    let backends: Vec<EndpointBackend> = pod.and_then(EndpointBackend::from_pod).into_iter().collect();
    apply_slice_if_changed(desired, observed, &instance.name, &backends)
}

/// Returns the role for an instance's label, or `None` if it is unknown.
fn role(instance: &ObservedInstance, writer: &str) -> Option<Role> {
    if instance.name == writer {
        return Some(Role::Writer);
    }
    instance.live_status().filter(|status| status.role == Role::Reader).map(|_| Role::Reader)
}

fn role_label_steps(
    observed: &ObservedCluster,
    desired_label: impl Fn(&ObservedInstance) -> Option<&'static str>,
) -> Vec<ReconcileStep> {
    let running = observed.instances.iter().filter(|i| i.pod.as_ref().is_some_and(|pod| pod.alive));
    let changed = running.filter(|instance| desired_label(instance) != current_role_label(instance));
    changed.map(|i| ReconcileStep::SetRoleLabel { pod: i.name.clone(), role: desired_label(i) }).collect()
}

fn current_role_label(instance: &ObservedInstance) -> Option<&'static str> {
    [ROLE_WRITER, ROLE_READER].into_iter().find(|role| has_label(instance, role))
}

fn has_label(instance: &ObservedInstance, role: &str) -> bool {
    instance.pod.as_ref().is_some_and(|pod| pod.labels.get(LABEL_ROLE).is_some_and(|label| label == role))
}

fn published_writer(desired: &ValidatedCluster, observed: &ObservedCluster) -> PublishedWriter {
    let child = ChildRef { kind: ChildKind::EndpointSlice, name: desired.name.cluster_endpoint() };
    let Some(slice) = observed.children.get(&child) else { return PublishedWriter::default() };
    PublishedWriter {
        epoch: slice.labels.get(LABEL_EPOCH).and_then(|epoch| epoch.parse().ok()).unwrap_or_default(),
        writer: slice.annotations.get(ANNOTATION_WRITER).cloned().unwrap_or_default(),
    }
}

/// Returns whether the pods have IPv6 addresses, or `None` if no pod has an address yet.
fn uses_ipv6(observed: &ObservedCluster) -> Option<bool> {
    observed.instances.iter().find_map(|instance| Some(instance.pod.as_ref()?.address?.is_ipv6()))
}

/// Plans the reader endpoint's slice: the ready replicas, or the writer if there are none.
fn plan_reader_slice(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    writer: Option<&ObservedInstance>,
) -> Vec<ReconcileStep> {
    let is_writer = |instance: &ObservedInstance| writer.is_some_and(|writer| writer.name == instance.name);
    let replicas = observed.instances.iter().filter(|instance| {
        let reads = instance.live_status().is_some_and(|status| status.ready && status.role == Role::Reader);
        reads && !is_writer(instance) && instance.pod.as_ref().is_some_and(|pod| !pod.deleting)
    });
    let mut backends: Vec<EndpointBackend> =
        replicas.filter_map(|i| EndpointBackend::from_pod(i.pod.as_ref()?)).collect();
    if backends.is_empty() {
        let Some(writer) = writer.and_then(|writer| EndpointBackend::from_pod(writer.pod.as_ref()?)) else {
            return vec![];
        };
        backends.push(writer);
    }
    apply_slice_if_changed(desired, observed, &desired.name.reader_endpoint(), &backends)
}

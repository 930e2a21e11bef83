//! Points the cluster endpoint at the writer that the data plane has elected. Every operator replica does
//! this, not only the leader, so that a failover never waits for a leader election
//! (docs/rfcs/0011-endpoint.md).
//!
//! Invariants:
//! - The endpoint moves only to a writer with a newer epoch than the published one. The update requires the
//!   `resourceVersion` from which the epoch was read, so a replica with stale information can never win.
//! - Each failover causes one write of one EndpointSlice, however many replicas observe it. A cluster that has
//!   inherited a cluster endpoint in a blue/green switchover has two, and the inherited one comes first.
//! - The spec is not read and nothing else is written first, so neither an invalid spec nor a rejected label
//!   can delay the switch.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::{API_VERSION, ClusterMode, KIND};
use crds::conditions::EventReason;
use crds::names::{ClusterName, Component, LABEL_COMPONENT, LABEL_EPOCH};
use futures::StreamExt;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams, PostParams};
use kube::runtime::events::EventType;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::blue_green::role::ANNOTATION_MIRRORS;
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObservedChild, ObservedPod, owner_uid};
use crate::context::{Context, FIELD_MANAGER};
use crate::controller::build::{
    ANNOTATION_ACTIVATOR, ANNOTATION_AWAITS_SETUP, DesiredObject, EndpointBackend, OwnerCluster,
    endpoint_slice,
};
use crate::controller::observe::{ObservedInstance, newest_writer};
use crate::controller::ownership::is_owned;
use crate::controller::status::{ClusterEvent, publish_event};

/// Initial timeout for an API request, so that a dead connection is abandoned quickly. It doubles after each
/// timeout, because the API server may only be busy.
const API_TIMEOUT_MIN: Duration = Duration::from_secs(2);
const API_TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// Initial delay before retrying after a failure.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// The writer that a cluster endpoint should point to, as far as this replica knows.
#[derive(Clone, Debug, PartialEq, Eq)]
struct DesiredWriterEndpoint {
    cluster: ClusterName,
    owner: OwnerCluster,
    writer: EndpointBackend,
    epoch: u64,
    /// The Service that mirrors the cluster endpoint.
    inherited_service: Option<String>,
}

/// The writer that the cluster endpoint was last confirmed to point to, and its cached EndpointSlices at that
/// time. The slice's generation would not be enough: it stays the same when auto-pause removes its annotation.
type LastPublishedEndpoint = (DesiredWriterEndpoint, Vec<ObservedChild>);

#[derive(Debug, thiserror::Error)]
enum EndpointPublishError {
    #[error("the request to the API server timed out")]
    Timeout,
    #[error("the request to the API server failed")]
    Kubernetes(#[source] Box<kube::Error>),
}

/// Keeps all cluster endpoints up to date until `stop` is cancelled.
pub(crate) async fn run(context: Arc<Context>, stop: CancellationToken) {
    let mut changes = context.notifier.subscribe();
    let mut verified: HashMap<ClusterRef, LastPublishedEndpoint> = HashMap::new();
    // The clusters with a running publish task, and whether each has changed again since its task started.
    let mut busy: HashMap<ClusterRef, bool> = HashMap::new();
    let mut tasks: JoinSet<(ClusterRef, Option<LastPublishedEndpoint>)> = JoinSet::new();
    loop {
        let next = tokio::select! {
            () = stop.cancelled() => break,
            Some(cluster) = changes.next() => cluster,
            Some(Ok((cluster, found))) = tasks.join_next() => {
                match found {
                    Some(found) => verified.insert(cluster.clone(), found),
                    None => verified.remove(&cluster),
                };
                if busy.remove(&cluster) != Some(true) {
                    continue;
                }
                cluster
            }
        };
        if let Some(changed_again) = busy.get_mut(&next) {
            *changed_again = true;
            continue;
        }
        let Some(now) = desired_endpoint(&context, &next) else {
            verified.remove(&next);
            continue;
        };
        let slices = cached_slices(&context, &next, &now);
        if verified.get(&next) != Some(&(now, slices)) {
            busy.insert(next.clone(), false);
            let context = context.clone();
            tasks.spawn(async move { (next.clone(), publish_with_retry(&context, &next).await) });
        }
    }
    tasks.shutdown().await;
}

/// Retries until the cluster endpoint points to the newest writer that this operator replica knows, or to an
/// even newer one.
async fn publish_with_retry(context: &Context, at: &ClusterRef) -> Option<LastPublishedEndpoint> {
    let (mut retry, mut api_timeout) = (RETRY_DELAY_MIN, API_TIMEOUT_MIN);
    loop {
        // Recompute on every attempt, because the writer may have changed.
        let desired = desired_endpoint(context, at)?;
        let (slices, mut published) = (cached_slices(context, at, &desired), Ok(true));
        for service in desired.services() {
            // A failure for one Service must not hold back the other.
            let result = try_publish(context, at, &desired, &service, api_timeout).await;
            if matches!(published, Ok(true)) {
                published = result;
            }
        }
        match published {
            Ok(true) => return Some((desired, slices)),
            // The EndpointSlice was modified concurrently, so retry immediately.
            Ok(false) => {}
            Err(error) => {
                if matches!(error, EndpointPublishError::Timeout) {
                    api_timeout = (api_timeout * 2).min(API_TIMEOUT_MAX);
                }
                let error = crate::controller::format_error_chain(&error);
                warn!(
                    cluster = at.name,
                    namespace = at.namespace,
                    error,
                    "failed to point the cluster endpoint at the writer"
                );
                sleep(retry).await;
                retry = (retry * 2).min(RETRY_DELAY_MAX);
            }
        }
    }
}

/// Reads the cluster endpoint's EndpointSlice and, if it is outdated, points it at the desired writer.
/// Returns false if the slice was modified concurrently.
async fn try_publish(
    context: &Context,
    at: &ClusterRef,
    desired: &DesiredWriterEndpoint,
    name: &str,
    api_timeout: Duration,
) -> Result<bool, EndpointPublishError> {
    let slices: Api<EndpointSlice> = Api::namespaced(context.client.clone(), &at.namespace);
    let existing = with_timeout(api_timeout, slices.get_opt(name)).await?;
    if !is_outdated(existing.as_ref(), desired) {
        return Ok(true);
    }
    let mut object = desired.to_endpoint_slice(name);
    let written = match existing {
        Some(existing) => {
            object.body["metadata"]["resourceVersion"] = json!(existing.resource_version());
            let parameters = PatchParams::apply(FIELD_MANAGER).force();
            with_timeout(api_timeout, slices.patch(name, &parameters, &Patch::Apply(&object.body))).await
        }
        None => {
            let parameters =
                PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
            let slice =
                serde_json::from_value(object.body).expect("the generated object is a valid EndpointSlice");
            with_timeout(api_timeout, slices.create(&parameters, &slice)).await
        }
    };
    match written {
        Ok(_) if desired.inherited_service.as_deref() == Some(name) => Ok(true),
        Ok(_) => {
            report_writer_change(context, desired).await;
            Ok(true)
        }
        Err(EndpointPublishError::Kubernetes(error)) if matches!(&*error, kube::Error::Api(status) if status.code == 409) => {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

async fn with_timeout<T>(
    api_timeout: Duration,
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, EndpointPublishError> {
    let answered = timeout(api_timeout, request).await.map_err(|_| EndpointPublishError::Timeout)?;
    answered.map_err(|error| EndpointPublishError::Kubernetes(Box::new(error)))
}

async fn report_writer_change(context: &Context, desired: &DesiredWriterEndpoint) {
    let DesiredWriterEndpoint { owner, writer, epoch, .. } = desired;
    context.metrics.published_writers.inc();
    let (cluster, namespace, writer) = (&owner.name, &owner.namespace, &writer.pod.name);
    info!(cluster, namespace, writer, epoch, "switched the cluster endpoint to a new writer");
    let text = format!("the cluster endpoint now points to {writer} (epoch {epoch})");
    let event =
        ClusterEvent { kind: EventType::Normal, reason: EventReason::EndpointSwitched, message: text };
    let object_ref = ObjectReference {
        api_version: Some(API_VERSION.to_owned()),
        kind: Some(KIND.to_owned()),
        name: Some(owner.name.clone()),
        namespace: Some(owner.namespace.clone()),
        uid: Some(owner.uid.clone()),
        ..ObjectReference::default()
    };
    publish_event(context, &object_ref, &event).await;
}

/// Returns whether the EndpointSlice is missing, has an older epoch, or has the right epoch but the wrong
/// address.
fn is_outdated(existing: Option<&EndpointSlice>, desired: &DesiredWriterEndpoint) -> bool {
    let Some(existing) = existing else { return true };
    if owner_uid(existing, &desired.owner.name).is_some_and(|owner| owner != desired.owner.uid) {
        // The slice belongs to a deleted cluster with the same name. Its garbage collection triggers another
        // attempt.
        return false;
    }
    if !is_owned(existing, &desired.owner.name) {
        // The slice belongs to another owner. Leave it unchanged; the controller reports the name conflict in
        // the cluster's status.
        return false;
    }
    if existing.annotations().contains_key(ANNOTATION_ACTIVATOR) {
        // Auto-pause holds the endpoint. The controller removes the annotation when the cluster has resumed.
        return false;
    }
    let epoch = existing.labels().get(LABEL_EPOCH).and_then(|epoch| epoch.parse::<u64>().ok()).unwrap_or(0);
    let current_address = existing.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses).next();
    let points_elsewhere =
        current_address.is_none_or(|address| *address != desired.writer.address.to_string());
    epoch < desired.epoch || (epoch == desired.epoch && points_elsewhere)
}

impl DesiredWriterEndpoint {
    fn services(&self) -> Vec<String> {
        self.inherited_service.clone().into_iter().chain([self.cluster.cluster_endpoint()]).collect()
    }

    fn to_endpoint_slice(&self, service: &str) -> DesiredObject {
        let (backends, ipv6) = (std::slice::from_ref(&self.writer), self.writer.address.is_ipv6());
        endpoint_slice(&self.cluster, &self.owner, service, backends, Some(self.epoch), ipv6)
    }
}

fn cached_slices(context: &Context, at: &ClusterRef, desired: &DesiredWriterEndpoint) -> Vec<ObservedChild> {
    let mut children = context.children.for_cluster(at);
    let slice = |name| children.remove(&ChildRef { kind: ChildKind::EndpointSlice, name });
    desired.services().into_iter().filter_map(slice).collect()
}

/// Returns a cluster's pods with their reported status. Their ordinals are not set.
pub(crate) fn cached_instances(context: &Context, at: &ClusterRef) -> Vec<ObservedInstance> {
    let instance = |pod: ObservedPod| ObservedInstance {
        name: pod.name.clone(),
        ordinal: 0,
        node_lost_at: None,
        node: context.nodes.get(&pod.uid),
        pod: Some(pod),
    };
    context.pods.for_cluster(at).into_values().map(instance).collect()
}

fn desired_endpoint(context: &Context, at: &ClusterRef) -> Option<DesiredWriterEndpoint> {
    compute_desired_endpoint(at, &context.children.for_cluster(at), &cached_instances(context, at))
}

/// Returns the newest writer of a single-master cluster whose cluster endpoint Service exists, unless the cluster
/// awaits its first setup.
fn compute_desired_endpoint(
    at: &ClusterRef,
    children: &BTreeMap<ChildRef, ObservedChild>,
    instances: &[ObservedInstance],
) -> Option<DesiredWriterEndpoint> {
    let cluster = ClusterName::new(&at.name)?;
    let child = |kind, name| children.get(&ChildRef { kind, name });
    let uid = child(ChildKind::Service, cluster.cluster_endpoint())?.owner.clone()?;
    let set = child(ChildKind::StatefulSet, cluster.as_str().to_owned())?;
    if set.annotations.contains_key(ANNOTATION_AWAITS_SETUP) {
        return None;
    }
    // Ignore leftover pods of a deleted cluster with the same name, whose epochs are unrelated.
    let owner = set.version.uid();
    let own = instances.iter().filter(|instance| {
        let pod = instance.pod.as_ref();
        pod.is_some_and(|pod| {
            pod.owner.as_deref() == Some(owner)
                && pod
                    .labels
                    .get(LABEL_COMPONENT)
                    .is_some_and(|component| component == Component::Instance.label())
        }) && instance.live_status().is_some_and(|status| status.mode == ClusterMode::SingleMaster)
    });
    let (writer, epoch) = newest_writer(own)?;
    // To simulate stale DNS (`spec.realism`), leave the endpoint unchanged until the writer's delay has
    // passed.
    if writer.live_status().is_some_and(|status| status.endpoint_waits) {
        return None;
    }
    let writer = EndpointBackend::from_pod(writer.pod.as_ref()?)?;
    let is_inherited = |(child, service): &(&ChildRef, &ObservedChild)| {
        child.kind == ChildKind::Service
            && service.owner.as_ref() == Some(&uid)
            && service.annotations.get(ANNOTATION_MIRRORS).is_some_and(|suffix| suffix == "cluster")
    };
    let inherited_service = children.iter().find(is_inherited).map(|(child, _)| child.name.clone());
    let owner = OwnerCluster { namespace: at.namespace.clone(), name: at.name.clone(), uid };
    Some(DesiredWriterEndpoint { cluster, owner, writer, epoch, inherited_service })
}

#[cfg(test)]
mod tests;

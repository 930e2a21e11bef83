//! In-memory caches of every cluster's child objects and pods. Watches keep them up to date, so that a
//! reconciliation does not have to read them from the API server.
//!
//! Invariant: a cache holds the result of a list request plus the watch events since then. It may be stale,
//! but it never holds anything that the API server did not report.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;

use crds::cluster::AuroraCluster;
use crds::names::{
    APPLICATION, Component, LABEL_COMPONENT, LABEL_INSTANCE, LABEL_MANAGED_BY, LABEL_NAME, OPERATOR,
};
use futures::StreamExt;
use futures::channel::mpsc;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::jiff::Timestamp;
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Resource, ResourceExt};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tracing::warn;

use crate::controller::build::base_templates::{ANNOTATION_RESTARTED_AT, ANNOTATION_REVISION};
use crate::controller::build::pod::parse_parameters;
use crate::zones::LABEL_ZONE;

/// An `AuroraCluster` wrapped in a `DeserializeGuard`, so that one resource that cannot be deserialized does
/// not stall the watch of all the others.
pub(crate) type DeserializeGuardedCluster = DeserializeGuard<AuroraCluster>;

/// Timeout of each watch request. If a connection dies silently, changes go unnoticed for only slightly
/// longer than this.
pub(crate) const WATCH_TIMEOUT_SECONDS: u32 = 20;

/// The namespace and name of an `AuroraCluster`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ClusterRef {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// Notifies subscribers that something about a cluster has changed.
#[derive(Clone, Default)]
pub(crate) struct ClusterChangeNotifier(Arc<Mutex<Vec<mpsc::UnboundedSender<ClusterRef>>>>);

impl ClusterChangeNotifier {
    /// Returns a stream of the clusters that change from now on. Subscribers deduplicate pending entries, so
    /// the queue stays short.
    pub(crate) fn subscribe(&self) -> mpsc::UnboundedReceiver<ClusterRef> {
        let (sender, receiver) = mpsc::unbounded();
        self.0.lock().push(sender);
        receiver
    }

    pub(crate) fn notify(&self, cluster: &ClusterRef) {
        self.0.lock().retain(|listener| listener.unbounded_send(cluster.clone()).is_ok());
    }
}

/// The kinds of objects that the operator manages for a cluster, including those that outlive it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ChildKind {
    StatefulSet,
    Service,
    EndpointSlice,
    PodDisruptionBudget,
    Secret,
    PersistentVolumeClaim,
    VolumeSnapshot,
}

impl ChildKind {
    /// Returns the Kubernetes name of the kind.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ChildKind::StatefulSet => "StatefulSet",
            ChildKind::Service => "Service",
            ChildKind::EndpointSlice => "EndpointSlice",
            ChildKind::PodDisruptionBudget => "PodDisruptionBudget",
            ChildKind::Secret => "Secret",
            ChildKind::PersistentVolumeClaim => "PersistentVolumeClaim",
            ChildKind::VolumeSnapshot => "VolumeSnapshot",
        }
    }
}

/// The kind and name of an object in its cluster's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ChildRef {
    pub(crate) kind: ChildKind,
    pub(crate) name: String,
}

/// The cached metadata of a cluster's child object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedChild {
    pub(crate) version: ObjectVersion,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
    /// UID of the `AuroraCluster` that controls the object.
    pub(crate) owner: Option<String>,
    /// Whether the object has a deletion timestamp.
    pub(crate) deleting: bool,
}

/// Returns the UID of the `AuroraCluster` named `cluster` if it controls the object. A recreated cluster has
/// a new UID, and the old cluster's objects remain until Kubernetes garbage-collects them.
pub(crate) fn owner_uid(object: &impl ResourceExt, cluster: &str) -> Option<String> {
    let controls = |owner: &&OwnerReference| {
        owner.controller == Some(true) && owner.kind == crds::cluster::KIND && owner.name == cluster
    };
    object.owner_references().iter().find(controls).map(|owner| owner.uid.clone())
}

/// Identifies a version of a Kubernetes object. For kinds that have `metadata.generation`, status updates do
/// not count as a new version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ObjectVersion {
    uid: String,
    state: String,
}

impl ObjectVersion {
    /// Returns the object's UID, which is the same for all its versions.
    pub(crate) fn uid(&self) -> &str {
        &self.uid
    }

    pub(crate) fn from_object(object: &impl ResourceExt) -> ObjectVersion {
        let metadata = object.meta();
        let state = match metadata.generation {
            Some(generation) => format!("generation {generation}"),
            None => metadata.resource_version.clone().unwrap_or_default(),
        };
        ObjectVersion { uid: metadata.uid.clone().unwrap_or_default(), state }
    }
}

/// The cached state of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedPod {
    pub(crate) uid: String,
    pub(crate) created: Option<Timestamp>,
    /// UID of the StatefulSet that controls the pod.
    pub(crate) owner: Option<String>,
    pub(crate) name: String,
    pub(crate) address: Option<IpAddr>,
    pub(crate) node: Option<String>,
    pub(crate) zone: Option<String>,
    pub(crate) deleting: bool,
    pub(crate) ready: bool,
    /// Last transition time of the pod's `Ready` condition, with one-second precision.
    pub(crate) ready_changed: Option<Timestamp>,
    /// Whether the pod is unready although its kubelet last reported it ready. Kubernetes marks the pods of an
    /// unresponsive node in this way.
    pub(crate) is_marked_unready: bool,
    /// Whether the pod's phase is neither `Succeeded` nor `Failed`.
    pub(crate) alive: bool,
    pub(crate) labels: BTreeMap<String, String>,
    /// The revision in the pod's annotation.
    pub(crate) revision: Option<String>,
    /// The time of the last `kubectl rollout restart` before the pod was created.
    pub(crate) restarted_at: Option<String>,
    /// The server variables on the pod's command line.
    pub(crate) parameters: BTreeMap<String, String>,
    /// Why the pod fails to start, if Kubernetes reports a reason.
    pub(crate) failure: Option<String>,
    /// Whether `failure` concerns a sidecar instead of the database.
    pub(crate) sidecar_fails: bool,
}

fn describe_reason(reason: &str, message: Option<&String>) -> String {
    message.map_or_else(|| reason.to_owned(), |message| format!("{reason}: {message}"))
}

/// Returns why a pod fails to start, and whether the cause is a sidecar. Pulling the image and attaching volumes
/// do not count as failures.
fn startup_failure(pod: &Pod) -> Option<(String, bool)> {
    let status = pod.status.as_ref()?;
    let conditions = status.conditions.as_deref().unwrap_or_default();
    if let Some(condition) = conditions.iter().find(|one| one.reason.as_deref() == Some("Unschedulable")) {
        return Some((describe_reason("Unschedulable", condition.message.as_ref()), false));
    }
    // The database's container has the name of the pod's component.
    let containers = status.container_statuses.iter().flatten();
    let (database, sidecars): (Vec<_>, Vec<_>) =
        containers.partition(|container| pod.labels().get(LABEL_COMPONENT) == Some(&container.name));
    let own = status.init_container_statuses.iter().flatten().chain(database).find_map(container_failure);
    own.map(|failure| (failure, false)).or_else(|| {
        sidecars
            .into_iter()
            .find_map(|one| Some((format!("{} (sidecar {})", container_failure(one)?, one.name), true)))
    })
}

fn container_failure(container: &ContainerStatus) -> Option<String> {
    if container.ready {
        return None;
    }
    let terminated = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    if terminated.is_some_and(|terminated| terminated.reason.as_deref() == Some("OOMKilled")) {
        return Some("OOMKilled: the container ran out of memory".to_owned());
    }
    let last_log_line =
        terminated.and_then(|terminated| terminated.message.as_ref()?.trim_end().lines().last());
    if let Some(last_log_line) = last_log_line.filter(|last_log_line| !last_log_line.is_empty()) {
        return Some(last_log_line.to_owned());
    }
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    if let Some((reason, waiting)) = waiting.and_then(|waiting| Some((waiting.reason.as_deref()?, waiting)))
        && !matches!(reason, "ContainerCreating" | "PodInitializing")
    {
        return Some(describe_reason(reason, waiting.message.as_ref()));
    }
    let terminated = terminated.filter(|_| container.restart_count > 1)?;
    Some(format!("the container keeps crashing with exit code {}", terminated.exit_code))
}

impl ObservedPod {
    fn from_pod(pod: &Pod) -> ObservedPod {
        let status = pod.status.as_ref();
        let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let ready = conditions.iter().find(|condition| condition.type_ == "Ready");
        let has_ready_containers =
            conditions.iter().any(|one| one.type_ == "ContainersReady" && one.status == "True");
        let phase = status.and_then(|status| status.phase.as_deref()).unwrap_or_default();
        let (failure, sidecar_fails) = startup_failure(pod).unzip();
        ObservedPod {
            uid: pod.uid().unwrap_or_default(),
            created: pod.creation_timestamp().map(|created| created.0),
            owner: pod
                .owner_references()
                .iter()
                .find(|owner| owner.controller == Some(true))
                .map(|o| o.uid.clone()),
            name: pod.name_any(),
            address: status.and_then(|status| status.pod_ip.as_deref()).and_then(|ip| ip.parse().ok()),
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            zone: pod.labels().get(LABEL_ZONE).cloned(),
            deleting: pod.metadata.deletion_timestamp.is_some(),
            ready: ready.is_some_and(|ready| ready.status == "True"),
            ready_changed: ready.and_then(|ready| Some(ready.last_transition_time.as_ref()?.0)),
            // A readiness gate gives a reason.
            is_marked_unready: has_ready_containers
                && ready.is_some_and(|ready| {
                    ready.status != "True" && ready.reason.as_deref() != Some("ReadinessGatesNotReady")
                }),
            alive: !matches!(phase, "Succeeded" | "Failed"),
            labels: pod.labels().clone(),
            revision: pod.annotations().get(ANNOTATION_REVISION).cloned(),
            restarted_at: pod.annotations().get(ANNOTATION_RESTARTED_AT).cloned(),
            parameters: pod
                .spec
                .as_ref()
                .and_then(|spec| spec.containers.iter().find(|one| one.name == Component::Instance.label()))
                .and_then(|container| container.command.as_deref())
                .map(parse_parameters)
                .unwrap_or_default(),
            failure,
            sidecar_fails: sidecar_fails == Some(true),
        }
    }
}

/// A cache of watched objects, by cluster and by kind and name.
#[derive(Debug)]
pub(crate) struct ObjectCache<V> {
    rows: Mutex<HashMap<ClusterRef, BTreeMap<ChildRef, V>>>,
}

impl<V> Default for ObjectCache<V> {
    fn default() -> ObjectCache<V> {
        ObjectCache { rows: Mutex::default() }
    }
}

impl<V: Clone + PartialEq> ObjectCache<V> {
    /// Returns the cached objects of one cluster.
    pub(crate) fn for_cluster(&self, cluster: &ClusterRef) -> BTreeMap<ChildRef, V> {
        self.rows.lock().get(cluster).cloned().unwrap_or_default()
    }

    /// Stores an entry and returns whether it changed.
    pub(crate) fn set(&self, cluster: &ClusterRef, child: ChildRef, value: V) -> bool {
        let mut rows = self.rows.lock();
        let old = rows.entry(cluster.clone()).or_default().insert(child, value.clone());
        old != Some(value)
    }

    fn remove(&self, cluster: &ClusterRef, child: &ChildRef) -> Option<V> {
        let mut rows = self.rows.lock();
        let of_cluster = rows.get_mut(cluster)?;
        let old = of_cluster.remove(child);
        if of_cluster.is_empty() {
            rows.remove(cluster);
        }
        old
    }

    /// Returns the cluster under which an object of the namespace is cached.
    fn cluster_of(&self, namespace: &str, child: &ChildRef) -> Option<ClusterRef> {
        let rows = self.rows.lock();
        let mut clusters = rows.iter().filter(|(cluster, _)| cluster.namespace == namespace);
        clusters.find(|(_, rows)| rows.contains_key(child)).map(|(cluster, _)| cluster.clone())
    }

    fn keys(&self, kind: ChildKind) -> Vec<(ClusterRef, ChildRef)> {
        let rows = self.rows.lock();
        let pairs = rows.iter().flat_map(|(cluster, rows)| rows.keys().map(move |child| (cluster, child)));
        pairs.filter(|(_, child)| child.kind == kind).map(|(a, b)| (a.clone(), b.clone())).collect()
    }
}

/// The cache of the clusters' child objects.
pub(crate) type ChildCache = ObjectCache<ObservedChild>;
/// The cache of the clusters' pods. Each pod's [`ChildRef`] has the kind of its owner.
pub(crate) type PodCache = ObjectCache<ObservedPod>;

/// A watch that keeps an [`ObjectCache`] up to date.
pub(crate) struct CacheWatcher<K, V> {
    pub(crate) api: Api<K>,
    pub(crate) kind: ChildKind,
    /// Label selector for the watched objects.
    pub(crate) selector: String,
    pub(crate) cache: Arc<ObjectCache<V>>,
    pub(crate) notifier: ClusterChangeNotifier,
    /// Becomes true once the watch has completed its initial listing of objects.
    pub(crate) listed: tokio::sync::watch::Sender<bool>,
}

impl<K, V> CacheWatcher<K, V>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
    V: Clone + PartialEq,
{
    /// Updates the cache for as long as the future is polled. `convert` turns an object into a cache entry.
    /// `changed` is called with the old and new entry on every change; `None` means that the object does not
    /// exist.
    pub(crate) async fn run(
        self,
        convert: impl Fn(&K) -> V,
        changed: impl Fn(&ClusterRef, Option<&V>, Option<&V>),
    ) {
        let config = watcher::Config::default().labels(&self.selector).timeout(WATCH_TIMEOUT_SECONDS);
        let mut events = watcher(self.api.clone(), config).default_backoff().boxed();
        let mut listed: HashSet<(ClusterRef, ChildRef)> = HashSet::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(watcher::Event::Init) => listed.clear(),
                Ok(watcher::Event::InitApply(object)) => {
                    if let Some((cluster, child)) = self.key(&object) {
                        listed.insert((cluster.clone(), child.clone()));
                        self.upsert(cluster, child, convert(&object), &changed);
                    }
                }
                Ok(watcher::Event::Apply(object)) => {
                    if let Some((cluster, child)) = self.key(&object) {
                        self.upsert(cluster, child, convert(&object), &changed);
                    }
                }
                Ok(watcher::Event::InitDone) => {
                    let all = self.cache.keys(self.kind);
                    for (cluster, child) in all.into_iter().filter(|key| !listed.contains(key)) {
                        self.remove_entry(&cluster, &child, &changed);
                    }
                    self.listed.send_replace(true);
                }
                Ok(watcher::Event::Delete(object)) => {
                    if let Some((cluster, child)) = self.key(&object) {
                        self.remove_entry(&cluster, &child, &changed);
                    }
                }
                Err(error) => {
                    warn!(kind = ?self.kind, %error, "a watch on the Kubernetes API failed; restarting the watch")
                }
            }
        }
    }

    fn key(&self, object: &K) -> Option<(ClusterRef, ChildRef)> {
        let cluster =
            ClusterRef { namespace: object.namespace()?, name: object.labels().get(LABEL_INSTANCE)?.clone() };
        Some((cluster, ChildRef { kind: self.kind, name: object.name_any() }))
    }

    fn upsert(
        &self,
        cluster: ClusterRef,
        child: ChildRef,
        value: V,
        changed: &impl Fn(&ClusterRef, Option<&V>, Option<&V>),
    ) {
        let old = self.cache.for_cluster(&cluster).remove(&child);
        // A blue/green switchover relabels objects.
        if old.is_none()
            && let Some(former) = self.cache.cluster_of(&cluster.namespace, &child)
        {
            self.remove_entry(&former, &child, changed);
        }
        if self.cache.set(&cluster, child, value.clone()) {
            changed(&cluster, old.as_ref(), Some(&value));
            self.notifier.notify(&cluster);
        }
    }

    fn remove_entry(
        &self,
        cluster: &ClusterRef,
        child: &ChildRef,
        changed: &impl Fn(&ClusterRef, Option<&V>, Option<&V>),
    ) {
        if let Some(old) = self.cache.remove(cluster, child) {
            changed(cluster, Some(&old), None);
            self.notifier.notify(cluster);
        }
    }
}

/// Returns the label selector for objects that the operator created.
pub(crate) fn owned_objects_selector() -> String {
    format!("{LABEL_NAME}={APPLICATION},{LABEL_MANAGED_BY}={OPERATOR}")
}

/// Returns the label selector for the EndpointSlices that the operator manages. The usual labels would also
/// match the slices that Kubernetes generates, which inherit their Service's labels.
pub(crate) fn endpoint_slice_selector() -> String {
    format!("{LABEL_SLICE_MANAGER}={OPERATOR}")
}

/// Kubernetes' standard label for the controller that manages an EndpointSlice.
pub(crate) const LABEL_SLICE_MANAGER: &str = "endpointslice.kubernetes.io/managed-by";

/// Returns the label selector for the pods of all clusters.
pub(crate) fn pod_selector() -> String {
    format!("{LABEL_NAME}={APPLICATION},{LABEL_INSTANCE}")
}

/// Returns the label selector for all objects of one cluster.
pub(crate) fn cluster_selector(cluster: &str) -> String {
    format!("{LABEL_NAME}={APPLICATION},{LABEL_INSTANCE}={cluster}")
}

/// Converts a child object's metadata into a cache entry.
pub(crate) fn observe_child<K>(object: &PartialObjectMeta<K>) -> ObservedChild
where
    PartialObjectMeta<K>: ResourceExt,
{
    ObservedChild {
        version: ObjectVersion::from_object(object),
        labels: object.labels().clone(),
        annotations: object.annotations().clone(),
        owner: object.labels().get(LABEL_INSTANCE).and_then(|cluster| owner_uid(object, cluster)),
        deleting: object.meta().deletion_timestamp.is_some(),
    }
}

/// Converts a pod into a cache entry.
pub(crate) fn observe_pod(pod: &Pod) -> ObservedPod {
    ObservedPod::from_pod(pod)
}

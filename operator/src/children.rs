//! What the API server holds of every cluster's children, kept in memory by watches, so that a pass over a
//! cluster reads nothing from the API server.
//!
//! Invariant: a table is what some moment's list and the changes since gave; it may be old, never invented.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;

use crds::cluster::AuroraCluster;
use crds::names::{APPLICATION, LABEL_INSTANCE, LABEL_MANAGED_BY, LABEL_NAME, OPERATOR};
use futures::StreamExt;
use futures::channel::mpsc;
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::jiff::Timestamp;
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Resource, ResourceExt};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tracing::warn;

use crate::controller::build::frames::ANNOTATION_REVISION;
use crate::controller::build::pod::parameters;
use crate::zones::LABEL_ZONE;

/// The main resource, as it is watched: one that cannot be read does not stall the others.
pub(crate) type GuardedCluster = DeserializeGuard<AuroraCluster>;

/// How long a watch is held open: a connection that died without a sound hides changes for little longer than this.
pub(crate) const WATCH_SECONDS: u32 = 20;

/// Which cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ClusterRef {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// Tells whoever listens that something about a cluster has changed.
#[derive(Clone, Default)]
pub(crate) struct Wake(Arc<Mutex<Vec<mpsc::UnboundedSender<ClusterRef>>>>);

impl Wake {
    /// The clusters that change from now on. Listeners merge those that already wait, so the queue stays short.
    pub(crate) fn listen(&self) -> mpsc::UnboundedReceiver<ClusterRef> {
        let (sender, receiver) = mpsc::unbounded();
        self.0.lock().push(sender);
        receiver
    }

    pub(crate) fn wake(&self, cluster: &ClusterRef) {
        self.0.lock().retain(|listener| listener.unbounded_send(cluster.clone()).is_ok());
    }
}

/// Kinds of objects that a cluster owns, and of those that outlive it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    StatefulSet,
    Service,
    EndpointSlice,
    PodDisruptionBudget,
    Secret,
    PersistentVolumeClaim,
    VolumeSnapshot,
}

impl Kind {
    /// As the API has it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::StatefulSet => "StatefulSet",
            Kind::Service => "Service",
            Kind::EndpointSlice => "EndpointSlice",
            Kind::PodDisruptionBudget => "PodDisruptionBudget",
            Kind::Secret => "Secret",
            Kind::PersistentVolumeClaim => "PersistentVolumeClaim",
            Kind::VolumeSnapshot => "VolumeSnapshot",
        }
    }
}

/// One object within its cluster's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ChildRef {
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

/// What is known of an owned object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChildSeen {
    pub(crate) version: Version,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
    /// Uid of the cluster that owns it.
    pub(crate) owner: Option<String>,
    /// It is about to be gone.
    pub(crate) deleting: bool,
}

/// Uid of the `AuroraCluster` of that name which controls the object. One that was deleted and applied again has
/// another uid, and for a moment there still are objects of the former, which Kubernetes is about to delete.
pub(crate) fn owner_uid(object: &impl ResourceExt, cluster: &str) -> Option<String> {
    let controls = |owner: &&OwnerReference| {
        owner.controller == Some(true) && owner.kind == crds::cluster::KIND && owner.name == cluster
    };
    object.owner_references().iter().find(controls).map(|owner| owner.uid.clone())
}

/// A state of an object: status changes of a kind with generations are not one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version {
    uid: String,
    state: String,
}

impl Version {
    /// Of the object, not of its state.
    pub(crate) fn uid(&self) -> &str {
        &self.uid
    }

    pub(crate) fn of(object: &impl ResourceExt) -> Version {
        let metadata = object.meta();
        let state = match metadata.generation {
            Some(generation) => format!("generation {generation}"),
            None => metadata.resource_version.clone().unwrap_or_default(),
        };
        Version { uid: metadata.uid.clone().unwrap_or_default(), state }
    }
}

/// What is known of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PodSeen {
    pub(crate) uid: String,
    pub(crate) created: Option<Timestamp>,
    /// Uid of the StatefulSet that it belongs to.
    pub(crate) owner: Option<String>,
    pub(crate) name: String,
    pub(crate) address: Option<IpAddr>,
    pub(crate) node: Option<String>,
    pub(crate) zone: Option<String>,
    pub(crate) deleting: bool,
    pub(crate) ready: bool,
    /// When it became ready or ceased to be, in whole seconds.
    pub(crate) ready_changed: Option<Timestamp>,
    /// Neither finished nor failed.
    pub(crate) alive: bool,
    pub(crate) labels: BTreeMap<String, String>,
    /// What it was made as; none if an older operator made it.
    pub(crate) revision: Option<String>,
    /// The server's parameters that it was started with.
    pub(crate) parameters: BTreeMap<String, String>,
    /// Why it does not come up, where Kubernetes says so.
    pub(crate) trouble: Option<String>,
}

/// Why a pod does not come up. That its image is fetched or its volumes are attached is no trouble yet.
fn trouble(status: &PodStatus) -> Option<String> {
    let described = |reason: &str, message: &Option<String>| match message {
        Some(message) => format!("{reason}: {message}"),
        None => reason.to_owned(),
    };
    let conditions = status.conditions.as_deref().unwrap_or_default();
    let unschedulable = conditions.iter().find(|one| one.reason.as_deref() == Some("Unschedulable"));
    if let Some(condition) = unschedulable {
        return Some(described("Unschedulable", &condition.message));
    }
    let first = status.init_container_statuses.as_deref().unwrap_or_default();
    let containers = first.iter().chain(status.container_statuses.as_deref().unwrap_or_default());
    containers.filter(|container| !container.ready).find_map(|container| {
        let ended = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
        let said = ended.and_then(|ended| ended.message.as_ref()?.trim_end().lines().last());
        if let Some(said) = said.filter(|said| !said.is_empty()) {
            return Some(said.to_owned());
        }
        let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
        if let Some((reason, waiting)) =
            waiting.and_then(|waiting| Some((waiting.reason.as_deref()?, waiting)))
            && !matches!(reason, "ContainerCreating" | "PodInitializing")
        {
            return Some(described(reason, &waiting.message));
        }
        let ended = ended.filter(|_| container.restart_count > 1)?;
        Some(format!("it ends again and again, with code {}", ended.exit_code))
    })
}

impl PodSeen {
    fn of(pod: &Pod) -> PodSeen {
        let status = pod.status.as_ref();
        let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let ready = conditions.iter().find(|condition| condition.type_ == "Ready");
        let phase = status.and_then(|status| status.phase.as_deref()).unwrap_or_default();
        PodSeen {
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
            alive: !matches!(phase, "Succeeded" | "Failed"),
            labels: pod.labels().clone(),
            revision: pod.annotations().get(ANNOTATION_REVISION).cloned(),
            parameters: pod
                .spec
                .as_ref()
                .and_then(|spec| spec.containers.first()?.command.as_deref())
                .map(parameters)
                .unwrap_or_default(),
            trouble: status.and_then(trouble),
        }
    }
}

/// One kind's objects, by cluster and name.
#[derive(Debug)]
pub(crate) struct Table<V> {
    rows: Mutex<HashMap<ClusterRef, BTreeMap<ChildRef, V>>>,
}

impl<V> Default for Table<V> {
    fn default() -> Table<V> {
        Table { rows: Mutex::default() }
    }
}

impl<V: Clone + PartialEq> Table<V> {
    /// A cluster's rows.
    pub(crate) fn of(&self, cluster: &ClusterRef) -> BTreeMap<ChildRef, V> {
        self.rows.lock().get(cluster).cloned().unwrap_or_default()
    }

    /// Sets a row; true if it changed.
    fn set(&self, cluster: &ClusterRef, child: ChildRef, value: V) -> bool {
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

    fn keys(&self, kind: Kind) -> Vec<(ClusterRef, ChildRef)> {
        let rows = self.rows.lock();
        let pairs = rows.iter().flat_map(|(cluster, rows)| rows.keys().map(move |child| (cluster, child)));
        pairs.filter(|(_, child)| child.kind == kind).map(|(a, b)| (a.clone(), b.clone())).collect()
    }
}

/// The objects that clusters own.
pub(crate) type Children = Table<ChildSeen>;
/// The pods of clusters; their [`ChildRef`]s carry the kind of their owner.
pub(crate) type Pods = Table<PodSeen>;

/// How a watch turns objects into rows.
pub(crate) struct Follow<K, V> {
    pub(crate) api: Api<K>,
    pub(crate) kind: Kind,
    /// Only objects with this label are watched.
    pub(crate) selector: String,
    pub(crate) table: Arc<Table<V>>,
    pub(crate) wake: Wake,
    /// Becomes true once the first list is complete.
    pub(crate) listed: tokio::sync::watch::Sender<bool>,
}

impl<K, V> Follow<K, V>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
    V: Clone + PartialEq,
{
    /// Keeps the table up to date for as long as it is polled. `convert` makes a row of an object and `changed`
    /// hears of every row that changed; `None`: it is gone.
    pub(crate) async fn run(
        self,
        convert: impl Fn(&K) -> V,
        changed: impl Fn(&ClusterRef, Option<&V>, Option<&V>),
    ) {
        let config = watcher::Config::default().labels(&self.selector).timeout(WATCH_SECONDS);
        let mut events = watcher(self.api.clone(), config).default_backoff().boxed();
        let mut listed: HashSet<(ClusterRef, ChildRef)> = HashSet::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(watcher::Event::Init) => listed.clear(),
                Ok(watcher::Event::InitApply(object)) => {
                    if let Some((cluster, child)) = self.key(&object) {
                        listed.insert((cluster.clone(), child.clone()));
                        self.put(cluster, child, convert(&object), &changed);
                    }
                }
                Ok(watcher::Event::Apply(object)) => {
                    if let Some((cluster, child)) = self.key(&object) {
                        self.put(cluster, child, convert(&object), &changed);
                    }
                }
                Ok(watcher::Event::InitDone) => {
                    let all = self.table.keys(self.kind);
                    for (cluster, child) in all.into_iter().filter(|key| !listed.contains(key)) {
                        self.drop_row(&cluster, &child, &changed);
                    }
                    self.listed.send_replace(true);
                }
                Ok(watcher::Event::Delete(object)) => {
                    if let Some((cluster, child)) = self.key(&object) {
                        self.drop_row(&cluster, &child, &changed);
                    }
                }
                Err(error) => warn!(kind = ?self.kind, %error, "a watch broke; it is opened again"),
            }
        }
    }

    fn key(&self, object: &K) -> Option<(ClusterRef, ChildRef)> {
        let cluster =
            ClusterRef { namespace: object.namespace()?, name: object.labels().get(LABEL_INSTANCE)?.clone() };
        Some((cluster, ChildRef { kind: self.kind, name: object.name_any() }))
    }

    fn put(
        &self,
        cluster: ClusterRef,
        child: ChildRef,
        value: V,
        changed: &impl Fn(&ClusterRef, Option<&V>, Option<&V>),
    ) {
        let old = self.table.of(&cluster).remove(&child);
        if self.table.set(&cluster, child, value.clone()) {
            changed(&cluster, old.as_ref(), Some(&value));
            self.wake.wake(&cluster);
        }
    }

    fn drop_row(
        &self,
        cluster: &ClusterRef,
        child: &ChildRef,
        changed: &impl Fn(&ClusterRef, Option<&V>, Option<&V>),
    ) {
        if let Some(old) = self.table.remove(cluster, child) {
            changed(cluster, Some(&old), None);
            self.wake.wake(cluster);
        }
    }
}

/// Selects the objects that the operator made.
pub(crate) fn owned_selector() -> String {
    format!("{LABEL_NAME}={APPLICATION},{LABEL_MANAGED_BY}={OPERATOR}")
}

/// Selects the EndpointSlices that the operator wrote. Those that Kubernetes writes for its Services carry the
/// Services' labels, so these do not tell them apart.
pub(crate) fn slice_selector() -> String {
    format!("{LABEL_SLICE_MANAGER}={OPERATOR}")
}

/// Label by which EndpointSlices tell who writes them (Kubernetes' own).
pub(crate) const LABEL_SLICE_MANAGER: &str = "endpointslice.kubernetes.io/managed-by";

/// Selects the pods of all clusters.
pub(crate) fn pod_selector() -> String {
    format!("{LABEL_NAME}={APPLICATION},{LABEL_INSTANCE}")
}

/// Selects all that belongs to one.
pub(crate) fn selector_of(cluster: &str) -> String {
    format!("{LABEL_NAME}={APPLICATION},{LABEL_INSTANCE}={cluster}")
}

/// A row of an owned object, of which only the metadata is watched.
pub(crate) fn child_row<K>(object: &PartialObjectMeta<K>) -> ChildSeen
where
    PartialObjectMeta<K>: ResourceExt,
{
    ChildSeen {
        version: Version::of(object),
        labels: object.labels().clone(),
        annotations: object.annotations().clone(),
        owner: object.labels().get(LABEL_INSTANCE).and_then(|cluster| owner_uid(object, cluster)),
        deleting: object.meta().deletion_timestamp.is_some(),
    }
}

/// A row of a pod.
pub(crate) fn pod_row(pod: &Pod) -> PodSeen {
    PodSeen::of(pod)
}

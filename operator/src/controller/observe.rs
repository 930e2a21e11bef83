//! Collects the observed state of a cluster: its child objects, its pods, and the status that its nodes
//! report. Most of it comes from caches; the API server is queried only for what the watches do not cover.

mod activator;
mod archive_revision;
mod credentials;
pub(crate) mod routing;
mod templates;
mod workloads;

use std::collections::BTreeMap;

use crds::certificates::CertificateError;
use crds::cluster::{AuroraCluster, ClusterMode};
use crds::names::{
    ANNOTATION_BACKTRACK_TO, ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_FAILOVER_TO, ANNOTATION_PAUSED,
    ANNOTATION_RESUME, ANNOTATION_SNAPSHOT, Component, LABEL_COMPONENT,
};
use crds::status::AuroraClusterStatus;
use crds::tls::NodeTlsMode;
use crds::validate::ValidatedCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt};
use node_api::{
    ArchiveStatus, InstanceState, InstanceStatus, NodeStatus, Role, SettingsGeneration, StorageStatus,
};

use super::build::disruption_budget::write_quorum;
use super::build::node_tls::PeerCertificates;
use super::build::{ANNOTATION_AWAITS_SETUP, ExistingWorkloads, GeneratedCredentials, OwnerCluster};
use super::operations::{self, ObservedOperations};
use super::resolve::uses_node_tls;
use super::volume_claims::{self, ObservedVolumeClaim};
use super::volume_snapshots::{self, ObservedVolumeSnapshots, SourceVolumeSnapshot};
use super::volumes::{self, ObservedVolumes};
use super::{lost_nodes, node_tls, provisioning, source_cluster};
use crate::activator::ObservedActivator;
use crate::blue_green::role::BlueGreenRole;
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObservedChild, ObservedPod};
use crate::context::{AppliedObjects, Context, ReconcileCache};
use crate::deletion_protection::ProtectionPolicyState;
use crate::node_status::ObservedNode;
use crate::requests::{ManifestRequestAnnotations, pending_request};
pub(crate) use archive_revision::ArchiveRevision;
use credentials::SecretState;
pub(crate) use templates::ObservedTemplate;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ObserveError {
    #[error("failed to read Secret {name}")]
    Secret {
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    // `getrandom::Error` does not implement `std::error::Error` in this build, so it cannot be a source.
    #[error("failed to generate a random password: {0}")]
    Random(getrandom::Error),
    #[error("failed to generate certificates")]
    Certificate(#[from] CertificateError),
    #[error("failed to read StatefulSet {name}")]
    StatefulSet {
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    #[error("failed to read the cluster's PersistentVolumeClaims")]
    Volumes(#[source] Box<kube::Error>),
    #[error("failed to read the source cluster {name}")]
    SourceCluster {
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    #[error("failed to look up the owner of {name}")]
    Owner {
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    #[error("the resource has no UID")]
    NoUid,
}

/// The observed state of a cluster, from which a reconciliation plan is computed.
#[derive(Clone, Debug)]
pub(crate) struct ObservedCluster {
    pub(crate) owner: OwnerCluster,
    pub(crate) cluster_domain: crds::names::ClusterDomain,
    pub(crate) now: Timestamp,
    /// The resource's creation time.
    pub(crate) created: Option<Timestamp>,
    pub(crate) generation: i64,
    /// The `resourceVersion` of the observed resource.
    pub(crate) version: Option<String>,
    pub(crate) managed_fields: Vec<ManagedFieldsEntry>,
    pub(crate) status: AuroraClusterStatus,
    /// The one-shot request annotations, such as a failover request, that were set by a manifest rather than
    /// by a command.
    pub(crate) manifest: ManifestRequestAnnotations,
    /// The target of a failover request that has not been handled.
    pub(crate) failover_to: Option<String>,
    /// The source cluster, until this cluster has bootstrapped from it.
    pub(crate) source_cluster: Option<ObservedSourceCluster>,
    /// The source VolumeSnapshot, until this cluster has bootstrapped from it.
    pub(crate) source_volume_snapshot: Option<SourceVolumeSnapshot>,
    /// The cluster's own VolumeSnapshots, if the spec enables them.
    pub(crate) volume_snapshots: Option<ObservedVolumeSnapshots>,
    /// The target of a backtrack request that has not been handled.
    pub(crate) backtrack_to: Option<String>,
    /// Name of the snapshot that an annotation asks to create.
    pub(crate) snapshot: Option<String>,
    /// Name of the snapshot that an annotation asks to delete.
    pub(crate) delete_snapshot: Option<String>,
    /// The operations that `AuroraSnapshot` and `AuroraBacktrack` resources request.
    pub(crate) operations: ObservedOperations,
    /// What the worker for the import, the databases, the users and the scripts has reported.
    pub(crate) setup: crate::setup::SetupReport,
    pub(crate) role: BlueGreenRole,
    /// Whether reconciliation is paused by an annotation.
    pub(crate) paused: bool,
    /// Whether an annotation asks to resume the cluster from auto-pause.
    pub(crate) resume_requested: bool,
    /// The listeners that hold the cluster's connections during auto-pause, if they are open.
    pub(crate) activator: Option<ObservedActivator>,
    /// The instances that exist or should exist, by ordinal.
    pub(crate) instances: Vec<ObservedInstance>,
    /// The storage nodes that exist or should exist, by index.
    pub(crate) storage: Vec<ObservedStorageNode>,
    /// The archive's pod and status, if the pod exists.
    pub(crate) archive: Option<ObservedArchive>,
    pub(crate) children: BTreeMap<ChildRef, ObservedChild>,
    pub(crate) applied: AppliedObjects,
    /// The image in the spec, before the operator fills in a default.
    pub(crate) image: Option<String>,
    pub(crate) workloads: ExistingWorkloads,
    /// The pods that lack a zone label, each with the zone of its Kubernetes node.
    pub(crate) missing_zone_labels: Vec<(String, String)>,
    /// A random password and certificates, if the credentials Secret does not exist.
    pub(crate) new_credentials: Option<GeneratedCredentials>,
    /// New node certificates, if the current ones are missing or due for renewal.
    pub(crate) new_peer_certificates: Option<(PeerCertificates, ExistingTlsSecrets)>,
    /// The value of `spec.tls.betweenNodes`.
    pub(crate) specified_between_nodes: Option<NodeTlsMode>,
    /// Whether the credentials Secret changed within the last few seconds.
    pub(crate) secret_changed: bool,
    /// The storage volumes, unless they are known to match the spec.
    pub(crate) volumes: Option<ObservedVolumes>,
    /// The PVCs that the cluster's pods use, if they were listed in this reconciliation.
    pub(crate) claims: Option<Vec<ObservedVolumeClaim>>,
    /// The state of the deletion protection policy, if the spec requests protection.
    pub(crate) protection: Option<ProtectionPolicyState>,
    /// The cache to carry over to the next reconciliation.
    pub(crate) cache: ReconcileCache,
}

/// Which of the two node TLS Secrets already exist.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExistingTlsSecrets {
    pub(crate) authorities: bool,
    pub(crate) certificates: bool,
}

/// An instance's pod and reported status.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedInstance {
    pub(crate) name: String,
    pub(crate) ordinal: u16,
    pub(crate) pod: Option<ObservedPod>,
    pub(crate) node: ObservedNode,
    /// When Kubernetes gave up on the pod's node. Observed only while the instance is unreachable.
    pub(crate) node_lost_at: Option<Timestamp>,
}

/// A storage node's pod and reported status.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedStorageNode {
    pub(crate) name: String,
    pub(crate) pod: Option<ObservedPod>,
    pub(crate) node: ObservedNode,
}

/// The source cluster from which another cluster is bootstrapped.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedSourceCluster {
    pub(crate) exists: bool,
    /// Whether the source cluster archives its change log.
    pub(crate) has_archive: bool,
    pub(crate) between_nodes: NodeTlsMode,
    /// The status of the source cluster's archive, if it has reported one.
    pub(crate) archive_status: Option<ArchiveStatus>,
}

/// The archive's pod and reported status.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedArchive {
    pub(crate) pod: ObservedPod,
    pub(crate) node: ObservedNode,
}

impl ObservedArchive {
    /// Returns the archive's status if it is reachable.
    pub(crate) fn live_status(&self) -> Option<&ArchiveStatus> {
        match &self.node.status {
            Some(NodeStatus::Archive(status)) if self.node.reachable => Some(status),
            Some(_) | None => None,
        }
    }
}

impl ObservedInstance {
    /// Returns the last reported status, provided that it came from this instance and not from another one at
    /// the same address.
    pub(crate) fn last_status(&self) -> Option<&InstanceStatus> {
        match &self.node.status {
            Some(NodeStatus::Instance(status)) if status.name == self.name => Some(status),
            Some(_) | None => None,
        }
    }
    /// Returns the instance's status if it is reachable.
    pub(crate) fn live_status(&self) -> Option<&InstanceStatus> {
        self.last_status().filter(|_| self.node.reachable)
    }
    /// Returns whether the instance is an available writer in a running pod.
    pub(crate) fn accepts_writes(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.alive && pod.address.is_some())
            && self
                .live_status()
                .is_some_and(|s| s.role == Role::Writer && s.state == InstanceState::Available)
    }
    /// Returns whether the instance is a writer that is connected to too few storage nodes to commit.
    pub(crate) fn lacks_write_quorum(&self, desired: &ValidatedCluster) -> bool {
        let connected = self.live_status().and_then(|status| status.storage_nodes);
        self.accepts_writes() && connected.is_some_and(|count| count < write_quorum(desired))
    }
    /// Returns whether both the instance and its pod are ready, and the pod is not terminating.
    pub(crate) fn is_ready(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.ready && !pod.deleting)
            && self.live_status().is_some_and(|status| status.ready)
    }
}

impl ObservedStorageNode {
    /// Returns the storage node's status if it is reachable.
    pub(crate) fn live_status(&self) -> Option<&StorageStatus> {
        match &self.node.status {
            Some(NodeStatus::Storage(status)) if self.node.reachable && status.name == self.name => {
                Some(status)
            }
            Some(_) | None => None,
        }
    }
    /// Returns whether the storage node is reachable and counts toward the quorum.
    pub(crate) fn is_voting(&self) -> bool {
        self.live_status().is_some_and(|status| status.voting)
    }
}

impl ObservedCluster {
    /// Returns the generation of the spec's settings. A cluster that is created again over its volumes has a new UID.
    pub(crate) fn settings_generation(&self) -> SettingsGeneration {
        SettingsGeneration { source: self.owner.uid.clone(), number: self.generation.unsigned_abs() }
    }
    /// Returns the reachable writer with the newest epoch, and that epoch. Always `None` in multi-master
    /// mode.
    pub(crate) fn writer(&self, desired: &ValidatedCluster) -> Option<(&ObservedInstance, u64)> {
        if desired.mode == ClusterMode::MultiMaster {
            return None;
        }
        newest_writer(self.instances.iter())
    }

    /// Returns whether an instance is ready, and is not a former writer that has missed its replacement. Such a writer
    /// is cut off from the storage nodes, and keeps reporting that it is ready.
    pub(crate) fn is_ready_and_unfenced(
        &self,
        desired: &ValidatedCluster,
        instance: &ObservedInstance,
    ) -> bool {
        let is_fenced = instance.accepts_writes()
            && self.writer(desired).is_some_and(|(writer, _)| writer.ordinal != instance.ordinal);
        instance.is_ready() && !is_fenced
    }

    /// Returns whether the cache shows this resource, by UID, as the object's controller.
    pub(crate) fn owns(&self, child: &ChildRef) -> bool {
        self.children.get(child).is_some_and(|child| child.owner.as_ref() == Some(&self.owner.uid))
    }

    /// Returns whether the cluster should be hibernated and its instance pods are gone.
    pub(crate) fn is_hibernated(&self, desired: &ValidatedCluster) -> bool {
        desired.hibernated && self.workloads.no_instance_pods
    }

    /// Returns whether the endpoints are closed for the first setup, or `None` if the instance StatefulSet is missing.
    pub(crate) fn awaits_setup(&self) -> Option<bool> {
        let set = ChildRef { kind: ChildKind::StatefulSet, name: self.owner.name.clone() };
        Some(self.children.get(&set)?.annotations.contains_key(ANNOTATION_AWAITS_SETUP))
    }

    /// Returns whether any instance is reachable. If none is, the operator itself may be cut off from the
    /// network.
    pub(crate) fn reaches_any_instance(&self) -> bool {
        self.instances.iter().any(|instance| instance.live_status().is_some())
    }
}

/// Returns the instance with the newest epoch among those that claim to be the writer.
pub(crate) fn newest_writer<'a>(
    instances: impl Iterator<Item = &'a ObservedInstance>,
) -> Option<(&'a ObservedInstance, u64)> {
    let writers = instances.filter(|instance| instance.accepts_writes());
    writers.filter_map(|writer| Some((writer, writer.live_status()?.epoch))).max_by_key(|(_, epoch)| *epoch)
}

/// Collects the observed state of a cluster. Returns `None` if it is too early to act: objects of a deleted
/// cluster with the same name still exist, or, in the first reconciliation, a node has not been contacted.
///
/// # Errors
///
/// Fails if a request to the API server fails, or if credentials cannot be generated.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    spec: &ValidatedCluster,
) -> Result<Option<ObservedCluster>, ObserveError> {
    let Some(mut observed) = observe_running_state(context, at, cluster, spec).await? else {
        return Ok(None);
    };
    if uses_node_tls(spec, &observed, &context.settings.image)
        && !node_tls::observe(context, at, spec, &mut observed).await?
    {
        return Ok(None);
    }
    source_cluster::observe(context, at, spec, &mut observed).await?;
    volume_snapshots::observe_source(context, at, spec, &mut observed).await?;
    volume_snapshots::observe(context, at, spec, &mut observed).await;
    operations::observe(context, at, cluster, &mut observed).await;
    volume_claims::observe(context, at, spec, &mut observed).await?;
    if volume_claims::awaits_deletion(&observed) {
        return Ok(None);
    }
    templates::observe(context, at, spec, &mut observed).await?;
    routing::observe(spec, &mut observed);
    archive_revision::observe(context, at, spec, &mut observed).await?;
    provisioning::observe(context, at, spec, &mut observed).await;
    lost_nodes::observe(context, &mut observed).await;
    Ok(Some(observed))
}

/// Like [`observe`], but omits the node certificates, the bootstrap source, the VolumeSnapshots and the PVCs'
/// metadata. The result is enough to update the endpoints.
pub(super) async fn observe_running_state(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    desired: &ValidatedCluster,
) -> Result<Option<ObservedCluster>, ObserveError> {
    let uid = cluster.meta().uid.clone().ok_or(ObserveError::NoUid)?;
    let state = context.reconcile_state(at, &uid);
    let children = context.children.for_cluster(at);
    let credentials = credentials::observe(context, at, desired, &uid, &state.cache, &children).await?;
    let volumes = volumes::observe_volumes(context, at, desired, state.cache.volumes.as_ref()).await;
    let volumes = volumes.map_err(|source| ObserveError::Volumes(Box::new(source)))?;
    let verified_sizes = match &volumes {
        Some(volumes) => volumes.verified_sizes(desired),
        None => state.cache.volumes.clone().filter(|sizes| sizes.matches_spec(desired)),
    };
    let pods: BTreeMap<String, ObservedPod> =
        context.pods.for_cluster(at).into_iter().map(|(child, pod)| (child.name, pod)).collect();
    let zones = missing_zone_labels(context, &pods).await;
    let (instances, storage_nodes) = observe_nodes(context, desired, &pods);
    let sizes = (volumes.as_ref(), verified_sizes.as_ref());
    let workloads = workloads::observe(desired, &children, &instances, sizes);
    let has_former_owner = |child: &ObservedChild| child.owner.as_ref().is_some_and(|owner| *owner != uid);
    let was_contacted = |pod: &ObservedPod| pod.address.is_none() || context.nodes.get(&pod.uid).contacted;
    if matches!(credentials.secret, SecretState::OwnedByDeletedCluster)
        || children.values().any(has_former_owner)
        || (state.reconciliations == 0 && !pods.values().filter(|pod| pod.alive).all(was_contacted))
    {
        return Ok(None);
    }
    let mut observed = ObservedCluster {
        owner: OwnerCluster { namespace: at.namespace.clone(), name: at.name.clone(), uid: uid.clone() },
        cluster_domain: context.settings.cluster_domain.clone(),
        now: Timestamp::now(),
        created: cluster.creation_timestamp().map(|created| created.0),
        generation: cluster.metadata.generation.unwrap_or_default(),
        version: cluster.metadata.resource_version.clone(),
        managed_fields: cluster.managed_fields().to_vec(),
        status: cluster.status.clone().unwrap_or_default(),
        manifest: ManifestRequestAnnotations::from_cluster(cluster),
        failover_to: pending_request(cluster, ANNOTATION_FAILOVER_TO).map(str::to_owned),
        source_cluster: None,
        source_volume_snapshot: None,
        volume_snapshots: None,
        backtrack_to: pending_request(cluster, ANNOTATION_BACKTRACK_TO).map(str::to_owned),
        snapshot: cluster.annotations().get(ANNOTATION_SNAPSHOT).cloned(),
        delete_snapshot: pending_request(cluster, ANNOTATION_DELETE_SNAPSHOT).map(str::to_owned),
        operations: ObservedOperations::default(),
        setup: context.setup.report(at, &uid),
        paused: cluster.annotations().get(ANNOTATION_PAUSED).is_some_and(|text| text != "false"),
        role: BlueGreenRole::of(cluster),
        resume_requested: cluster.annotations().contains_key(ANNOTATION_RESUME),
        activator: None,
        instances,
        storage: storage_nodes,
        archive: pods
            .get(&format!("{}-0", desired.name.archive_stateful_set()))
            .map(|pod| ObservedArchive { node: context.nodes.get(&pod.uid), pod: pod.clone() }),
        children,
        applied: state.applied,
        image: desired.image.clone(),
        workloads,
        missing_zone_labels: zones,
        secret_changed: credentials.changed_recently(),
        new_credentials: credentials.generated,
        new_peer_certificates: None,
        specified_between_nodes: desired.between_nodes,
        volumes,
        claims: None,
        protection: if desired.deletion_protection {
            Some(context.policies.policy_state().await)
        } else {
            None
        },
        cache: ReconcileCache {
            secret: credentials.secret.cache_entry().cloned(),
            secret_changed_at: credentials.changed_at,
            volumes: verified_sizes,
            ..state.cache
        },
    };
    activator::observe(context, at, desired, &mut observed);
    Ok(Some(observed))
}

fn observe_nodes(
    context: &Context,
    desired: &ValidatedCluster,
    pods: &BTreeMap<String, ObservedPod>,
) -> (Vec<ObservedInstance>, Vec<ObservedStorageNode>) {
    let node_of = |pod: Option<&ObservedPod>| pod.map(|pod| context.nodes.get(&pod.uid)).unwrap_or_default();
    // Include pods beyond the desired count: they are terminating, but one of them may still be the writer.
    let is_instance = |pod: &&ObservedPod| {
        pod.labels.get(LABEL_COMPONENT).is_some_and(|component| component == Component::Instance.label())
    };
    let existing = pods.values().filter(is_instance).filter_map(|pod| desired.name.ordinal_of(&pod.name));
    let ordinals: std::collections::BTreeSet<u16> = (0..desired.instances).chain(existing).collect();
    let instances = ordinals.into_iter().map(|ordinal| {
        let name = desired.name.instance(ordinal);
        let pod = pods.get(&name);
        ObservedInstance { ordinal, pod: pod.cloned(), node: node_of(pod), name, node_lost_at: None }
    });
    let storage = (0..desired.storage_nodes).map(|id| {
        let name = desired.name.storage_node(id);
        let pod = pods.get(&name);
        ObservedStorageNode { pod: pod.cloned(), node: node_of(pod), name }
    });
    (instances.collect(), storage.collect())
}

async fn missing_zone_labels(
    context: &Context,
    pods: &BTreeMap<String, ObservedPod>,
) -> Vec<(String, String)> {
    let mut zones = Vec::new();
    for pod in pods.values().filter(|pod| pod.alive && pod.zone.is_none()) {
        if let Some(node_name) = &pod.node
            && let Some(zone) = context.zones.zone_of_node(node_name).await
        {
            zones.push((pod.name.clone(), zone));
        }
    }
    zones
}

/// Returns a random string of `length` characters, each with 6 bits of entropy.
pub(crate) fn random_token(length: usize) -> Result<String, getrandom::Error> {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut bytes = vec![0_u8; length];
    getrandom::fill(&mut bytes)?;
    Ok(bytes.iter().map(|byte| char::from(ALPHABET[usize::from(byte & 63)])).collect())
}

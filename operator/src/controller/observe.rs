//! What there is: the cluster's objects and pods, and what its nodes say of themselves. The only IO is the
//! question whether the Secret exists, asked once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crds::certificates::CertificateError;
use crds::cluster::{AuroraCluster, Mode};
use crds::names::{
    ANNOTATION_BACKTRACK_TO, ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_FAILOVER_TO, ANNOTATION_PAUSED,
    ANNOTATION_SNAPSHOT, Component, LABEL_COMPONENT,
};
use crds::node_api::{ArchiveStatus, InstanceState, InstanceStatus, NodeStatus, Role, StorageStatus};
use crds::status::AuroraClusterStatus;
use crds::tls::BetweenNodes;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, DynamicObject};
use kube::{Api, Resource, ResourceExt};

use super::build::archive::ANNOTATION_SIZE;
use super::build::frames::ANNOTATION_FRAMES;
use super::build::peers::PeerCertificates;
use super::build::workload::set_name;
use super::build::{Credentials, Frames, Kept, Owner};
use super::claims::ClaimSeen;
use super::storage_copies::{Copies, Given};
use super::volumes::{self, Volumes};
use crate::children::{ChildRef, ChildSeen, ClusterRef, Kind, PodSeen, Version, owner_uid};
use crate::context::{Applied, Context, Known, SecretKnown};
use crate::nodes::NodeSeen;
use crate::protection::Protection;
use crate::requests::{ManifestAnnotations, pending};

#[derive(Debug, thiserror::Error)]
pub(crate) enum ObserveError {
    #[error("failed to look for the Secret {name}")]
    Secret {
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    // This error type is no `std::error::Error` here, so it cannot be a source.
    #[error("failed to get random bytes for a password: {0}")]
    Random(getrandom::Error),
    #[error("failed to make certificates")]
    Certificate(#[from] CertificateError),
    #[error("failed to read the StatefulSet {name}")]
    Set {
        name: String,
        #[source]
        source: Box<kube::Error>,
    },
    #[error("failed to read the storage nodes' volumes")]
    Volumes(#[source] Box<kube::Error>),
    #[error("failed to look for the cluster {name}")]
    Origin {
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
    #[error("the resource has no uid")]
    NoUid,
}

/// Everything that a plan is made from.
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    pub(crate) owner: Owner,
    pub(crate) now: Timestamp,
    /// When the resource was.
    pub(crate) created: Option<Timestamp>,
    pub(crate) generation: i64,
    /// The resource's version that all this is about.
    pub(crate) version: Option<String>,
    pub(crate) status: AuroraClusterStatus,
    /// The one-shot annotations that come from a manifest.
    pub(crate) manifest: ManifestAnnotations,
    /// The target of a failover request that has not been handled.
    pub(crate) failover_to: Option<String>,
    /// The cluster from a moment of which this one begins, until it has.
    pub(crate) origin: Option<Origin>,
    /// The VolumeSnapshot with which this one begins, until it has.
    pub(crate) given: Option<Given>,
    /// Its own VolumeSnapshots, if there are to be any.
    pub(crate) copies: Option<Copies>,
    /// The target of a backtrack request that has not been handled.
    pub(crate) backtrack_to: Option<String>,
    /// The annotation that names a snapshot which is to be made.
    pub(crate) snapshot: Option<String>,
    /// The annotation that names one which shall go.
    pub(crate) delete_snapshot: Option<String>,
    /// Somebody has asked for hands off.
    pub(crate) paused: bool,
    /// Instances that there are or should be, by ordinal.
    pub(crate) instances: Vec<InstanceSeen>,
    /// Storage nodes that there are or should be, by number.
    pub(crate) storage: Vec<StorageSeen>,
    /// The archive's pod, if there is one, and what it says.
    pub(crate) archive: Option<ArchiveSeen>,
    pub(crate) children: BTreeMap<ChildRef, ChildSeen>,
    pub(crate) applied: Applied,
    /// The image that the specification names.
    pub(crate) image: Option<String>,
    /// The frames of the pods that there are.
    pub(crate) kept: Kept,
    /// Pods that do not know their zones, with these.
    pub(crate) zones: Vec<(String, String)>,
    /// A random password and certificates, if there is no Secret.
    pub(crate) new_credentials: Option<Credentials>,
    /// Certificates for the nodes, if they need them and have none, or old ones.
    pub(crate) new_peer_certificates: Option<(PeerCertificates, Replaced)>,
    /// What the specification says of encryption between nodes.
    pub(crate) specified_between_nodes: Option<BetweenNodes>,
    /// What pods are made with.
    pub(crate) between_nodes: BetweenNodes,
    pub(crate) secret_name: String,
    /// The Secret has changed a moment ago.
    pub(crate) secret_changed: bool,
    /// The volumes, while they may be other than specified.
    pub(crate) volumes: Option<Volumes>,
    /// The claims that its pods use, if they were listed in this pass.
    pub(crate) claims: Option<Vec<ClaimSeen>>,
    /// Whether Kubernetes refuses to delete the resource, if it shall.
    pub(crate) protection: Option<Protection>,
    /// What to remember of all this.
    pub(crate) known: Known,
    /// Whether nothing is left of a former cluster of the same name, and every node has been asked at least once or
    /// this is not the first pass.
    pub(crate) settled: bool,
}

/// Which Secrets of the nodes there are already.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replaced {
    pub(crate) authorities: bool,
    pub(crate) certificates: bool,
}

/// An instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct InstanceSeen {
    pub(crate) name: String,
    pub(crate) ordinal: u16,
    pub(crate) pod: Option<PodSeen>,
    pub(crate) node: NodeSeen,
}

/// A storage node.
#[derive(Clone, Debug, Default)]
pub(crate) struct StorageSeen {
    pub(crate) name: String,
    pub(crate) pod: Option<PodSeen>,
    pub(crate) node: NodeSeen,
}

/// A cluster from a moment of which another one begins.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origin {
    pub(crate) is_there: bool,
    /// Its history is kept.
    pub(crate) goes_back: bool,
    pub(crate) between_nodes: BetweenNodes,
    /// What its archive says, if it answers.
    pub(crate) says: Option<ArchiveStatus>,
}

/// The archive.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveSeen {
    pub(crate) pod: PodSeen,
    pub(crate) node: NodeSeen,
}

impl ArchiveSeen {
    /// What it says now.
    pub(crate) fn says(&self) -> Option<&ArchiveStatus> {
        match &self.node.status {
            Some(NodeStatus::Archive(status)) if self.node.reachable => Some(status),
            Some(_) | None => None,
        }
    }
}

impl InstanceSeen {
    /// What it last said, if it is who answers at its address.
    pub(crate) fn said(&self) -> Option<&InstanceStatus> {
        match &self.node.status {
            Some(NodeStatus::Instance(status)) if status.name == self.name => Some(status),
            Some(_) | None => None,
        }
    }
    /// What it says now.
    pub(crate) fn says(&self) -> Option<&InstanceStatus> {
        self.said().filter(|_| self.node.reachable)
    }
    /// Whether it accepts writes.
    pub(crate) fn writes(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.alive && pod.address.is_some())
            && self.says().is_some_and(|s| s.role == Role::Writer && s.state == InstanceState::Available)
    }
    /// Whether it takes statements and Kubernetes leads clients to it.
    pub(crate) fn ready(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.ready && !pod.deleting)
            && self.says().is_some_and(|status| status.ready)
    }
}

impl StorageSeen {
    /// What it says now.
    pub(crate) fn says(&self) -> Option<&StorageStatus> {
        match &self.node.status {
            Some(NodeStatus::Storage(status)) if self.node.reachable && status.name == self.name => {
                Some(status)
            }
            Some(_) | None => None,
        }
    }
    /// Whether its vote counts.
    pub(crate) fn votes(&self) -> bool {
        self.says().is_some_and(|status| status.voting)
    }
}

impl Observed {
    /// The writer with the newest epoch, of those that can be reached. Single-master mode only.
    pub(crate) fn writer(&self, want: &ValidatedCluster) -> Option<(&InstanceSeen, u64)> {
        if want.mode == Mode::MultiMaster {
            return None;
        }
        newest_writer(self.instances.iter())
    }

    /// Whether the watches show this very resource as the object's controller.
    pub(crate) fn owns(&self, child: &ChildRef) -> bool {
        self.children.get(child).is_some_and(|child| child.owner.as_ref() == Some(&self.owner.uid))
    }

    /// Whether nothing shall run, and no instance does.
    pub(crate) fn sleeps(&self, want: &ValidatedCluster) -> bool {
        want.hibernated && self.kept.no_instance
    }

    /// Whether any instance can be reached: if none can, it may be this operator that is cut off.
    pub(crate) fn reaches_any_instance(&self) -> bool {
        self.instances.iter().any(|instance| instance.says().is_some())
    }
}

/// Of two that take themselves for the writer, the newer epoch is right.
pub(crate) fn newest_writer<'a>(
    instances: impl Iterator<Item = &'a InstanceSeen>,
) -> Option<(&'a InstanceSeen, u64)> {
    let writers = instances.filter(|instance| instance.writes());
    writers.filter_map(|writer| Some((writer, writer.says()?.epoch))).max_by_key(|(_, epoch)| *epoch)
}

/// How long a Secret is believed to be as it was, unless it is watched.
const SECRET_MEMORY: Duration = Duration::from_secs(60);
/// How long pods are refreshed after a change of their Secret: a kubelet may hear of a pod before it hears of the Secret.
const REFRESHING: Duration = Duration::from_secs(4);

/// Collects what there is.
///
/// # Errors
///
/// If the API server does not say whether the Secret exists.
pub(crate) async fn observe(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    want: &ValidatedCluster,
) -> Result<Observed, ObserveError> {
    let uid = cluster.meta().uid.clone().ok_or(ObserveError::NoUid)?;
    let memory = context.memory(at, &uid);
    let children = context.children.of(at);
    let before = memory.known.secret.filter(|secret| secret.name == want.secret_name);
    let (secret, known_secret) = look_for_secret(context, at, want, &uid, before, &children).await?;
    let new_credentials = match secret {
        SecretSeen::Absent => {
            let password = random_word(24).map_err(ObserveError::Random)?;
            Some(Credentials::new(want, &at.namespace, password)?)
        }
        SecretSeen::There | SecretSeen::OfFormerCluster => None,
    };
    let is_former = |child: &ChildSeen| child.owner.as_ref().is_some_and(|owner| *owner != uid);
    let former = secret == SecretSeen::OfFormerCluster || children.values().any(is_former);
    let frames = async |part| frames(context, at, cluster, want, part, &children).await;
    let storage = frames(Component::Storage).await?;
    let volumes = volumes::look(context, at, want, memory.known.volumes.as_ref()).await;
    let volumes = volumes.map_err(|source| ObserveError::Volumes(Box::new(source)))?;
    let settled = match &volumes {
        Some(volumes) => volumes.settled(want),
        None => memory.known.volumes.filter(|settled| settled.is_about(want)),
    };
    let template =
        volumes.as_ref().map(|volumes| &volumes.template).or(settled.as_ref().map(|one| &one.template));
    let set = ChildRef { kind: Kind::StatefulSet, name: want.name.storage() };
    let renewed = volumes.as_ref().is_some_and(|volumes| volumes.needs_new_template(want));
    let pods: BTreeMap<String, PodSeen> =
        context.pods.of(at).into_iter().map(|(child, pod)| (child.name, pod)).collect();
    let zones = zones(context, &pods).await;
    let (instances, storage_nodes) = members(context, want, &pods);
    let kept = Kept {
        no_instance: instances.iter().all(|instance| instance.pod.is_none()),
        parked: storage.image().is_some() && (renewed || !children.contains_key(&set)),
        volume_size: template.cloned(),
        archive_size: archive_size(want, &children),
        storage,
        instances: frames(Component::Instance).await?,
        backtracks: None,
        beginning: None,
        storage_fence: None,
        recovers: false,
        snapshot: None,
    };
    let asked_before = memory.passes > 0;
    let asked = |pod: &PodSeen| pod.address.is_none() || context.nodes.get(&pod.uid).asked;
    Ok(Observed {
        owner: Owner { namespace: at.namespace.clone(), name: at.name.clone(), uid: uid.clone() },
        now: Timestamp::now(),
        created: cluster.creation_timestamp().map(|created| created.0),
        generation: cluster.metadata.generation.unwrap_or_default(),
        version: cluster.metadata.resource_version.clone(),
        status: cluster.status.clone().unwrap_or_default(),
        manifest: ManifestAnnotations::of(cluster),
        failover_to: pending(cluster, ANNOTATION_FAILOVER_TO).map(str::to_owned),
        origin: None,
        given: None,
        copies: None,
        backtrack_to: pending(cluster, ANNOTATION_BACKTRACK_TO).map(str::to_owned),
        snapshot: cluster.annotations().get(ANNOTATION_SNAPSHOT).cloned(),
        delete_snapshot: pending(cluster, ANNOTATION_DELETE_SNAPSHOT).map(str::to_owned),
        paused: cluster.annotations().get(ANNOTATION_PAUSED).is_some_and(|text| text != "false"),
        instances,
        storage: storage_nodes,
        archive: pods
            .get(&format!("{}-0", want.name.archive_set()))
            .map(|pod| ArchiveSeen { node: context.nodes.get(&pod.uid), pod: pod.clone() }),
        children,
        applied: memory.applied,
        image: want.image.clone(),
        kept,
        zones,
        new_credentials,
        new_peer_certificates: None,
        specified_between_nodes: want.between_nodes,
        between_nodes: BetweenNodes::default(),
        secret_name: want.secret_name.clone(),
        secret_changed: known_secret.changed.is_some_and(|changed| changed.elapsed() < REFRESHING),
        volumes,
        claims: None,
        protection: if want.deletion_protection { Some(context.policies.protection().await) } else { None },
        known: Known {
            secret: Some(known_secret),
            peers: memory.known.peers,
            volumes: settled,
            copies: memory.known.copies,
            claims: memory.known.claims,
        },
        settled: !former && (asked_before || pods.values().filter(|pod| pod.alive).all(asked)),
    })
}

fn archive_size(want: &ValidatedCluster, children: &BTreeMap<ChildRef, ChildSeen>) -> Option<String> {
    let set = ChildRef { kind: Kind::StatefulSet, name: want.name.archive_set() };
    children.get(&set)?.annotations.get(ANNOTATION_SIZE).cloned()
}

fn members(
    context: &Context,
    want: &ValidatedCluster,
    pods: &BTreeMap<String, PodSeen>,
) -> (Vec<InstanceSeen>, Vec<StorageSeen>) {
    let node_of = |pod: Option<&PodSeen>| pod.map(|pod| context.nodes.get(&pod.uid)).unwrap_or_default();
    // Pods above the number asked for are on their way out, and one of them may still be the writer.
    let is_instance = |pod: &&PodSeen| {
        pod.labels.get(LABEL_COMPONENT).is_some_and(|part| part == Component::Instance.label())
    };
    let existing = pods.values().filter(is_instance).filter_map(|pod| want.name.ordinal_of(&pod.name));
    let ordinals: std::collections::BTreeSet<u16> = (0..want.instances).chain(existing).collect();
    let instances = ordinals.into_iter().map(|ordinal| {
        let name = want.name.instance(ordinal);
        let pod = pods.get(&name);
        InstanceSeen { ordinal, pod: pod.cloned(), node: node_of(pod), name }
    });
    let storage = (0..want.storage_nodes).map(|id| {
        let name = want.name.storage_node(id);
        let pod = pods.get(&name);
        StorageSeen { pod: pod.cloned(), node: node_of(pod), name }
    });
    (instances.collect(), storage.collect())
}

async fn zones(context: &Context, pods: &BTreeMap<String, PodSeen>) -> Vec<(String, String)> {
    let mut zones = Vec::new();
    for pod in pods.values().filter(|pod| pod.alive && pod.zone.is_none()) {
        if let Some(machine) = &pod.node
            && let Some(zone) = context.zones.of(machine).await
        {
            zones.push((pod.name.clone(), zone));
        }
    }
    zones
}

/// What the StatefulSet's pods are made of. Only one that an older operator has made is read for it, once.
async fn frames(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    want: &ValidatedCluster,
    part: Component,
    children: &BTreeMap<ChildRef, ChildSeen>,
) -> Result<Frames, ObserveError> {
    let name = set_name(want, part);
    let written = |annotations: &BTreeMap<String, String>| {
        annotations.get(ANNOTATION_FRAMES).and_then(|text| serde_json::from_str(text).ok())
    };
    let child = ChildRef { kind: Kind::StatefulSet, name: name.clone() };
    let Some(child) = children.get(&child) else {
        // The storage nodes' may be about to be made again.
        let parked = ChildRef { kind: Kind::Service, name };
        return Ok(children
            .get(&parked)
            .and_then(|service| written(&service.annotations))
            .unwrap_or_default());
    };
    if let Some(frames) = written(&child.annotations) {
        return Ok(frames);
    }
    let resource = ApiResource::erase::<StatefulSet>(&());
    let sets: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), &at.namespace, &resource);
    let set = sets.get_opt(&name).await;
    let set = set.map_err(|source| ObserveError::Set { name, source: Box::new(source) })?;
    let Some(set) = set else { return Ok(Frames::default()) };
    if let Some(frames) = set.metadata.annotations.as_ref().and_then(written) {
        return Ok(frames);
    }
    let seen = cluster.status.as_ref().map(|status| status.observed_generation);
    let unchanged = seen.is_some() && seen == cluster.metadata.generation;
    Ok(Frames::adopt(&set.data["spec"]["template"], want, part, unchanged))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SecretSeen {
    Absent,
    /// Made by us or by the user.
    There,
    /// About to be deleted with the cluster of the same name that it was made for.
    OfFormerCluster,
}

/// Looks for the Secret where that was not done lately. The operator's own are watched, others are not.
async fn look_for_secret(
    context: &Context,
    at: &ClusterRef,
    want: &ValidatedCluster,
    uid: &str,
    before: Option<SecretKnown>,
    children: &BTreeMap<ChildRef, ChildSeen>,
) -> Result<(SecretSeen, SecretKnown), ObserveError> {
    let name = want.secret_name.clone();
    let (seen, looked, version) = match &before {
        Some(known) if known.looked.elapsed() < SECRET_MEMORY => {
            let watched = children.get(&ChildRef { kind: Kind::Secret, name: name.clone() });
            let version = watched.map(|secret| secret.version.clone()).or_else(|| known.version.clone());
            (SecretSeen::There, known.looked, version)
        }
        _ => {
            let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &at.namespace);
            let found = secrets.get_metadata_opt(&name).await;
            let found = found
                .map_err(|source| ObserveError::Secret { name: name.clone(), source: Box::new(source) })?;
            let seen = match found.as_ref().map(|secret| owner_uid(secret, &at.name)) {
                None => SecretSeen::Absent,
                Some(Some(owner)) if owner != uid => SecretSeen::OfFormerCluster,
                Some(_) => SecretSeen::There,
            };
            (seen, Instant::now(), found.as_ref().map(Version::of))
        }
    };
    let other = before.as_ref().is_some_and(|before| before.version.is_some() && before.version != version);
    let changed = if other { Some(Instant::now()) } else { before.and_then(|before| before.changed) };
    Ok((seen, SecretKnown { name, looked, version, changed }))
}

/// So many random characters of 64: each has 6 bits.
pub(crate) fn random_word(length: usize) -> Result<String, getrandom::Error> {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut bytes = vec![0_u8; length];
    getrandom::fill(&mut bytes)?;
    Ok(bytes.iter().map(|byte| char::from(ALPHABET[usize::from(byte & 63)])).collect())
}

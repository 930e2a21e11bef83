//! The specification of an `AuroraCluster`, as users write it. What is allowed stands in [`crate::rules`].
#![allow(clippy::duplicated_attributes, reason = "each printcolumn has a type and a path of its own")]

use std::collections::BTreeMap;
use std::fmt;

#[cfg(feature = "k8s")]
use kube::CustomResource;
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backup::BackupSpec;
use crate::bootstrap::BootstrapSpec;
use crate::endpoints::EndpointSpec;
use crate::realism::RealismSpec;
use crate::scheduling::{Affinity, LocalReference, TopologySpreadConstraint};
use crate::tls::TlsSpec;

/// API group of the resource.
pub const GROUP: &str = "borealis.dev";
/// Version of the resource.
pub const VERSION: &str = "v1alpha1";
/// Group and version, as a manifest gives them.
pub const API_VERSION: &str = "borealis.dev/v1alpha1";
/// Kind of the resource.
pub const KIND: &str = "AuroraCluster";

/// An Aurora-shaped MySQL cluster: instances over a shared, replicated volume.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(CustomResource, JsonSchema))]
#[cfg_attr(
    feature = "k8s",
    kube(
        group = "borealis.dev",
        version = "v1alpha1",
        kind = "AuroraCluster",
        plural = "auroraclusters",
        singular = "auroracluster",
        shortname = "ac",
        category = "borealis",
        namespaced,
        derive = "PartialEq",
        status = "crate::status::AuroraClusterStatus",
        scale(
            spec_replicas_path = ".spec.instances",
            status_replicas_path = ".status.instanceCount",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Mode", type_ = "string", json_path = ".spec.mode"),
        printcolumn(name = "Ready", type_ = "string", json_path = ".status.ready"),
        printcolumn(name = "Writer", type_ = "string", json_path = ".status.writer"),
        printcolumn(name = "Epoch", type_ = "integer", json_path = ".status.epoch"),
        printcolumn(name = "Storage", type_ = "string", json_path = ".status.storage.ready"),
        printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
        printcolumn(name = "Updating", type_ = "string", json_path = ".status.updating"),
        printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
        printcolumn(
            name = "Endpoint",
            type_ = "string",
            json_path = ".status.endpoints.cluster",
            priority = 1
        ),
        printcolumn(name = "Reader", type_ = "string", json_path = ".status.endpoints.reader", priority = 1),
        printcolumn(name = "Image", type_ = "string", json_path = ".spec.image", priority = 1)
    )
)]
#[serde(rename_all = "camelCase", default)]
pub struct AuroraClusterSpec {
    /// SingleMaster: one instance writes, the others are replicas and take over when it fails.
    /// MultiMaster: every instance reads and writes; applications connect to instances by name.
    /// Cannot change.
    pub mode: Mode,
    /// Image of the pods. The operator sets it where it is absent: its own for a new cluster, that of the pods for one
    /// that is there. A change upgrades the cluster: its pods are replaced one after another, the writer's last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// When the operator may upgrade the cluster by itself.
    pub maintenance: MaintenanceSpec,
    /// Nothing runs, and the volumes stay: with false again all comes back.
    pub hibernated: bool,
    /// The resource cannot be deleted until this is false. Needs Kubernetes 1.30; the condition DeletionProtected says whether
    /// it is in force.
    pub deletion_protection: bool,
    /// How long ago a moment may be to which the cluster can go back, up to 72h, such as 24h or 90m; 0: none. One more pod
    /// records what is written; the condition Backtrack says how that is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backtrack_window: Option<String>,
    /// What a new cluster begins with; an empty volume where absent. Cannot change. Events do not run in one that begins with rows
    /// of another, unless parameters.event_scheduler says ON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapSpec>,
    /// A copy of the history in an object store, from which the cluster comes back when all its disks are lost (bootstrap.store).
    /// The condition Backup says how that is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSpec>,
    /// Number of instances, 1 to 16: one writer and replicas, or in multi-master mode that many writers.
    pub instances: i32,
    /// Promotion tier by instance name, 0 (first) to 15; 1 for instances not named. Single-master mode only.
    pub promotion_tiers: BTreeMap<String, i32>,
    /// The volume.
    pub storage: StorageSpec,
    /// The database that is created at first start. Cannot change.
    pub database: String,
    /// The administrator's user name and password.
    pub credentials: CredentialsSpec,
    /// Server variables of every instance, such as max_connections.
    pub parameters: BTreeMap<String, IntOrText>,
    /// Manners of Aurora's that applications have to live with: off unless they are asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub realism: Option<RealismSpec>,
    /// Encryption of connections.
    pub tls: TlsSpec,
    /// The Services of the endpoints.
    pub service: ServiceSpec,
    /// Endpoints that lead to some of the instances, by their names: the endpoint reports of shop is the Service shop-custom-reports.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub endpoints: BTreeMap<String, EndpointSpec>,
    /// What the instances' pods get besides what the operator gives them.
    pub instance_template: PodTemplate,
    /// What the storage nodes' pods get besides what the operator gives them.
    pub storage_template: PodTemplate,
}

impl Default for AuroraClusterSpec {
    fn default() -> AuroraClusterSpec {
        AuroraClusterSpec {
            mode: Mode::default(),
            image: None,
            maintenance: MaintenanceSpec::default(),
            hibernated: false,
            deletion_protection: false,
            backtrack_window: None,
            bootstrap: None,
            backup: None,
            instances: 3,
            promotion_tiers: BTreeMap::new(),
            storage: StorageSpec::default(),
            database: "app".to_owned(),
            credentials: CredentialsSpec::default(),
            parameters: BTreeMap::new(),
            realism: None,
            tls: TlsSpec::default(),
            service: ServiceSpec::default(),
            endpoints: BTreeMap::new(),
            instance_template: PodTemplate::default(),
            storage_template: PodTemplate::default(),
        }
    }
}

impl AuroraClusterSpec {
    /// Whether the cluster's history is kept.
    pub fn goes_back(&self) -> bool {
        self.backup.is_some() || self.backtrack_window.as_ref().is_some_and(|window| window != "0")
    }
}

/// How many instances may write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum Mode {
    /// One instance writes; replicas read.
    #[default]
    SingleMaster,
    /// Every instance reads and writes.
    MultiMaster,
}

impl Mode {
    /// As the node's command line has it.
    pub fn argument(self) -> &'static str {
        match self {
            Mode::SingleMaster => "single-master",
            Mode::MultiMaster => "multi-master",
        }
    }
}

/// When the operator may upgrade the cluster by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct MaintenanceSpec {
    /// The weekly window in which an upgrade may begin, in UTC, such as sun:03:00-sun:04:00.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// Whether the operator sets its own image in that window.
    pub auto_upgrade: bool,
}

/// The volume: the storage nodes that hold its copies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct StorageSpec {
    /// Number of storage nodes: 6 (a commit needs 4; a zone may be lost) or 3 (a commit needs 2).
    /// Cannot change.
    pub nodes: i32,
    /// Size of each storage node's volume, such as 10Gi. A larger one is taken where the storage class lets volumes grow.
    pub size: String,
    /// Storage class of the volumes; the cluster's default class where absent. Cannot change.
    pub storage_class_name: Option<String>,
    /// Size of the volume with the history that backtrackWindow or backup asks for; twice `size` where absent. Cannot change while
    /// there is one of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_size: Option<String>,
}

impl Default for StorageSpec {
    fn default() -> StorageSpec {
        StorageSpec { nodes: 6, size: "10Gi".to_owned(), storage_class_name: None, archive_size: None }
    }
}

/// Where the administrator's user name and password are.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct CredentialsSpec {
    /// Name of the Secret, with the keys username and password; made with a random password where there
    /// is none. Default: the cluster's name and "-admin".
    pub secret_name: Option<String>,
}

/// The Services of the endpoints.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceSpec {
    /// Their type.
    #[serde(rename = "type")]
    pub service_type: ServiceType,
    /// Annotations that they get.
    pub annotations: BTreeMap<String, String>,
}

/// Type of the endpoints' Services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum ServiceType {
    /// Reachable inside Kubernetes.
    #[default]
    ClusterIP,
    /// Also at a port of every Kubernetes node.
    NodePort,
    /// Also through a load balancer.
    LoadBalancer,
}

/// What pods get besides what the operator gives them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PodTemplate {
    /// Resources of the container; small requests where empty.
    pub resources: Resources,
    /// Labels that a Kubernetes node must have to run the pods.
    pub node_selector: BTreeMap<String, String>,
    /// Taints that the pods tolerate.
    pub tolerations: Vec<Toleration>,
    /// Which machines and which neighbours the pods want, or avoid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// How evenly the pods are spread. Each replaces what the operator gives for its topologyKey: zones and machines, as
    /// evenly as can be had.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// Class by which the pods go before others, or give way, where there is little room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// Secrets with which the image is pulled.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalReference>,
    /// Service account of the pods; they get no token of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Further labels.
    pub labels: BTreeMap<String, String>,
    /// Further annotations.
    pub annotations: BTreeMap<String, String>,
}

/// Resources of a container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Resources {
    /// What is set aside for it, by resource: cpu, memory.
    pub requests: BTreeMap<String, IntOrText>,
    /// What it may use, by resource.
    pub limits: BTreeMap<String, IntOrText>,
}

/// A taint that pods tolerate; fields as in Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Toleration {
    /// The taint's key; absent: every key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Exists or Equal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
    /// The taint's value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// NoSchedule, PreferNoSchedule or NoExecute; absent: every effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    /// How long a pod stays on a node that got the taint NoExecute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<i64>,
}

/// A value that may be written with or without quotes: `200` or `"200"`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum IntOrText {
    /// Written without quotes.
    Int(i64),
    /// Written as text.
    Text(String),
}

impl fmt::Display for IntOrText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IntOrText::Int(number) => number.fmt(f),
            IntOrText::Text(text) => text.fmt(f),
        }
    }
}

#[cfg(feature = "k8s")]
impl JsonSchema for IntOrText {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "IntOrText".into()
    }
    fn inline_schema() -> bool {
        true
    }
    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "x-kubernetes-int-or-string": true })
    }
}

//! The spec of an `AuroraCluster`. The validation rules are in [`crate::rules`].
#![allow(clippy::duplicated_attributes, reason = "each printcolumn has a type and a path of its own")]

use std::collections::BTreeMap;
use std::fmt;

#[cfg(feature = "k8s")]
use kube::CustomResource;
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::auto_pause::AutoPause;
use crate::backup::BackupSpec;
use crate::bootstrap::BootstrapSpec;
use crate::endpoints::EndpointSpec;
use crate::pod_settings::{
    ContainerSecurityContext, EnvVar, PodSecurityContext, Sidecar, Volume, VolumeMount,
};
use crate::realism::RealismSpec;
use crate::replication::ReplicationSpec;
use crate::scheduling::{Affinity, LocalReference, TopologySpreadConstraint};
use crate::setup::{DatabaseSpec, UserSpec};
use crate::tls::TlsSpec;

pub use node_api::ClusterMode;

/// API group of the resource.
pub const GROUP: &str = "borealis.dev";
/// API version of the resource, without the group.
pub const VERSION: &str = "v1alpha1";
/// The `apiVersion` of a manifest: group and version.
pub const API_VERSION: &str = "borealis.dev/v1alpha1";
/// Kind of the resource.
pub const KIND: &str = "AuroraCluster";

/// Desired state of the cluster: its database instances, their shared storage volume, and its endpoints and
/// backups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(CustomResource, JsonSchema))]
#[cfg_attr(
    feature = "k8s",
    kube(
        doc = "AuroraCluster is a MySQL-compatible database cluster that behaves like Amazon Aurora: database instances that share one replicated storage volume.",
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
    /// Write topology of the cluster. With SingleMaster (the default), one instance is the writer, and the
    /// others are read replicas that are promoted if it fails. With MultiMaster, every instance accepts reads
    /// and writes, and applications connect to instance endpoints. Cannot be changed after creation.
    pub mode: ClusterMode,
    /// Major version of Aurora MySQL to behave like: "8.0" (version 3, the default) or "8.4". A change causes a
    /// rolling restart and keeps the data. Version 8.4 requires TLS from clients by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine_version: Option<String>,
    /// Container image for the cluster's pods. If unset, the operator fills it in: with its own image for a
    /// new cluster, or with the running image for an existing one. Changing the image starts a rolling
    /// upgrade in which the writer is replaced last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Maintenance window and automatic upgrades. By default the cluster is never upgraded automatically.
    pub maintenance: MaintenanceSpec,
    /// If true, all pods are stopped and their PersistentVolumeClaims are kept. Set this field to false to
    /// resume the cluster. Defaults to false.
    pub hibernated: bool,
    /// Pauses the cluster when it has had no client connection for some time, like Aurora Serverless v2 with
    /// a minimum capacity of 0. A paused cluster runs no instances, and the next connection waits while they
    /// start. Disabled by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_pause: Option<AutoPause>,
    /// If true, the API server rejects deletion of this resource. Requires Kubernetes 1.30 or later; the
    /// DeletionProtected condition reports whether the protection is active. Defaults to false.
    pub deletion_protection: bool,
    /// If true, deleting this resource also deletes the cluster's PersistentVolumeClaims, with all data and the
    /// snapshots on the archive's volume. Defaults to false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub delete_volumes: bool,
    /// Retention period for backtrack and point-in-time recovery, in hours (up to 72h) or minutes (up to
    /// 999m), such as 24h or 90m. Setting this field adds an archive pod that records all writes; the
    /// Backtrack condition reports the archive's state. If unset or 0, the retention is 24h when spec.backup
    /// is set, and backtrack is disabled otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backtrack_window: Option<String>,
    /// The cluster's initial data: at most one source (another cluster, a snapshot, a backup or a MySQL
    /// server), and SQL scripts. Defaults to an empty database. In a cluster with a source, the MySQL event
    /// scheduler is disabled unless parameters.event_scheduler is ON. The source cannot be changed after
    /// creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapSpec>,
    /// A MySQL server or another cluster whose binary log this cluster applies. SingleMaster mode only. The
    /// Replicating condition reports the state. Removing this field stops replication and forgets its position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationSpec>,
    /// Backup configuration: continuous backup to object storage, scheduled snapshots and VolumeSnapshots. At
    /// least one of these three fields must be set. By default no backups are taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSpec>,
    /// Number of database instances, from 1 to 16. In SingleMaster mode one of them is the writer; in
    /// MultiMaster mode all are writers. Defaults to 3.
    pub instances: i32,
    /// Failover priority by instance name, such as shop-2, from 0 (promoted first) to 15 (promoted last).
    /// Instances that are not listed have tier 1. SingleMaster mode only.
    pub promotion_tiers: BTreeMap<String, i32>,
    /// Configuration of the storage nodes, each of which holds a full copy of the cluster's data.
    pub storage: StorageSpec,
    /// Name of the database that is created when the cluster first starts. Defaults to app. Cannot be changed
    /// after creation.
    pub database: String,
    /// Further databases that the operator creates; at most 64. Removing an entry does not drop the database.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "k8s",
        schemars(length(max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))
    )]
    pub databases: Vec<DatabaseSpec>,
    /// MySQL accounts whose passwords and privileges the operator manages; at most 64. Removing an entry locks
    /// the account.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "k8s",
        schemars(length(max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))
    )]
    pub users: Vec<UserSpec>,
    /// Reference to the Secret that holds the database administrator's user name and password.
    pub credentials: CredentialsSpec,
    /// MySQL server variables for all instances, such as max_connections; at most 128. Most changes apply
    /// without a restart; variables that MySQL cannot change at run time cause a rolling restart.
    pub parameters: BTreeMap<String, IntOrString>,
    /// Simulates Amazon Aurora's DNS delay, replica lag, failover time and connection limit, so that you can
    /// test applications against them. Disabled by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub realism: Option<RealismSpec>,
    /// TLS settings for client connections and for connections between the cluster's pods.
    pub tls: TlsSpec,
    /// Type, annotations and node ports of the Services that expose the cluster's endpoints.
    pub service: ServiceSpec,
    /// Custom endpoints by name, each of which routes to a subset of the instances; at most 20. For example,
    /// the endpoint reports of the cluster shop is the Service shop-custom-reports.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub endpoints: BTreeMap<String, EndpointSpec>,
    /// Settings for the instance pods, such as resources, scheduling constraints, security contexts and
    /// sidecars. A change causes a rolling restart.
    pub instance_template: PodTemplate,
    /// Settings for the storage pods and the archive pod, such as resources, scheduling constraints, security
    /// contexts and sidecars. A change causes a rolling restart.
    pub storage_template: PodTemplate,
}

impl Default for AuroraClusterSpec {
    fn default() -> AuroraClusterSpec {
        AuroraClusterSpec {
            mode: ClusterMode::default(),
            engine_version: None,
            image: None,
            maintenance: MaintenanceSpec::default(),
            hibernated: false,
            auto_pause: None,
            deletion_protection: false,
            delete_volumes: false,
            backtrack_window: None,
            bootstrap: None,
            replication: None,
            backup: None,
            instances: 3,
            promotion_tiers: BTreeMap::new(),
            storage: StorageSpec::default(),
            database: "app".to_owned(),
            databases: Vec::new(),
            users: Vec::new(),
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

/// The server variable through which `spec.engineVersion` reaches the instances.
pub const ENGINE_VERSION_PARAMETER: &str = "borealis_engine_version";

impl AuroraClusterSpec {
    /// Returns the major engine version, unless it is the default one.
    pub fn selected_engine_version(&self) -> Option<String> {
        let explicit = self.parameters.get(ENGINE_VERSION_PARAMETER).map(IntOrString::to_string);
        explicit.or_else(|| self.engine_version.clone()).filter(|version| version != "8.0")
    }

    /// Returns whether the cluster archives its change log, which backtrack and backups require.
    pub fn has_archive(&self) -> bool {
        self.backup.is_some() || self.backtrack_window.as_ref().is_some_and(|window| window != "0")
    }
}

/// Maintenance window and automatic upgrades.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct MaintenanceSpec {
    /// Weekly time range in which an automatic upgrade may start, in UTC, such as sun:03:00-sun:04:00.
    /// Required if autoUpgrade is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// If true, the operator upgrades the cluster to the operator's own image during the maintenance window.
    /// Defaults to false.
    pub auto_upgrade: bool,
}

/// Configuration of the storage nodes, each of which holds a full copy of the cluster's data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct StorageSpec {
    /// Number of storage nodes: 6 (write quorum of 4; tolerates the loss of a zone) or 3 (write quorum of 2).
    /// Defaults to 6. Cannot be changed after creation.
    pub nodes: i32,
    /// Size of each storage node's PersistentVolumeClaim. Defaults to 10Gi. The size can be increased if the
    /// StorageClass allows volume expansion, but never decreased.
    pub size: String,
    /// Name of the StorageClass for the cluster's PersistentVolumeClaims. Defaults to the default
    /// StorageClass. Cannot be changed after creation.
    pub storage_class_name: Option<String>,
    /// Size of the archive pod's PersistentVolumeClaim, which holds the change log and the snapshots, such as
    /// 20Gi. Defaults to twice storage.size. The size can be increased if the StorageClass allows volume
    /// expansion, but never decreased.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_size: Option<String>,
}

impl Default for StorageSpec {
    fn default() -> StorageSpec {
        StorageSpec { nodes: 6, size: "10Gi".to_owned(), storage_class_name: None, archive_size: None }
    }
}

/// Reference to the Secret that holds the database administrator's credentials.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct CredentialsSpec {
    /// Name of the Secret with the administrator's credentials, in the keys username and password. If the
    /// Secret does not exist, the operator creates it with a random password. Defaults to the cluster's name
    /// followed by "-admin".
    pub secret_name: Option<String>,
}

/// Settings for the Services that expose the cluster's endpoints.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceSpec {
    /// Type of the endpoint Services: ClusterIP, NodePort or LoadBalancer. Defaults to ClusterIP.
    #[serde(rename = "type")]
    pub service_type: ServiceType,
    /// Annotations to add to the endpoint Services, for example to configure a cloud load balancer.
    pub annotations: BTreeMap<String, String>,
    /// Fixed node ports by the name of the endpoint's Service, such as shop-cluster, shop-cluster-ro, shop-0 or
    /// shop-custom-reports. Requires the type NodePort or LoadBalancer. Kubernetes chooses the ports of the other
    /// endpoints.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_ports: BTreeMap<String, i32>,
}

/// Type of the endpoint Services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum ServiceType {
    /// Reachable only inside the Kubernetes cluster.
    #[default]
    ClusterIP,
    /// Also exposed on a port of every Kubernetes node.
    NodePort,
    /// Also exposed through a load balancer.
    LoadBalancer,
}

/// Overrides for the pods that the operator creates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PodTemplate {
    /// CPU and memory requests and limits of the container. The default requests are 20m CPU, and 128Mi
    /// memory for an instance or 64Mi for a storage node. An instance uses half of its memory limit for its
    /// cache.
    pub resources: Resources,
    /// Labels that a Kubernetes node must have for the pods to be scheduled on it.
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations of the pods, as in a Pod spec.
    pub tolerations: Vec<Toleration>,
    /// Node affinity, pod affinity and pod anti-affinity rules of the pods, as in a Pod spec.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Topology spread constraints of the pods, as in a Pod spec. By default the pods are spread across zones
    /// and Kubernetes nodes on a best-effort basis. An entry replaces the default constraint with the same
    /// topologyKey.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// Name of the PriorityClass for the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// Secrets in the cluster's namespace that are used to pull the container image.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalReference>,
    /// Name of the ServiceAccount for the pods. The ServiceAccount's token is not mounted in the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Additional labels for the pods. These labels cannot override the labels that the operator sets.
    pub labels: BTreeMap<String, String>,
    /// Additional annotations for the pods.
    pub annotations: BTreeMap<String, String>,
    /// Security context of the pods. If unset, runAsUser, runAsGroup and fsGroup are 65532. If set, those
    /// three have no default, so an empty object lets OpenShift assign them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_security_context: Option<PodSecurityContext>,
    /// Security context of the database container and the init containers. Fields that are not set keep their
    /// defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_context: Option<ContainerSecurityContext>,
    /// Additional environment variables for the database container and the init containers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<EnvVar>,
    /// Additional volumes of the pods, as in a Pod spec.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    /// Mounts of the additional volumes in the database container and the init containers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub volume_mounts: Vec<VolumeMount>,
    /// Additional containers of the pods, as in a Pod spec. A pod is ready only while its sidecars are ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sidecars: Vec<Sidecar>,
}

/// Compute resource requests and limits of a container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Resources {
    /// Minimum compute resources reserved for the container, by resource name, such as cpu or memory.
    pub requests: BTreeMap<String, IntOrString>,
    /// Maximum compute resources that the container may use, by resource name, such as cpu or memory. By
    /// default there are no limits.
    pub limits: BTreeMap<String, IntOrString>,
}

/// A toleration allows the pods to be scheduled on Kubernetes nodes with a matching taint.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Toleration {
    /// Taint key that the toleration applies to. If unset, the toleration matches all keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// How the taint's value is matched: Exists or Equal. Defaults to Equal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
    /// Taint value that the toleration matches when operator is Equal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Taint effect to match: NoSchedule, PreferNoSchedule or NoExecute. If unset, the toleration matches all
    /// effects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    /// Number of seconds for which a pod stays on a node after a matching NoExecute taint is added. If unset,
    /// the pod is never evicted for that taint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<i64>,
}

/// An integer or a string, such as `200` or `"200"`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum IntOrString {
    /// An unquoted integer.
    Int(i64),
    /// A string value.
    Text(String),
}

impl<'de> Deserialize<'de> for IntOrString {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<IntOrString, D::Error> {
        deserializer.deserialize_any(IntOrStringVisitor)
    }
}

/// Deserializes an integer or a string. It is written by hand because the derived deserializer's error does
/// not say which values are allowed.
struct IntOrStringVisitor;

impl serde::de::Visitor<'_> for IntOrStringVisitor {
    type Value = IntOrString;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer or a string")
    }

    fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<IntOrString, E> {
        Ok(IntOrString::Text(value.to_owned()))
    }

    fn visit_i64<E: serde::de::Error>(self, value: i64) -> Result<IntOrString, E> {
        Ok(IntOrString::Int(value))
    }

    fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<IntOrString, E> {
        i64::try_from(value).map(IntOrString::Int).map_err(|_| needs_quotes(value))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<IntOrString, E> {
        Err(needs_quotes(value))
    }

    fn visit_bool<E: serde::de::Error>(self, value: bool) -> Result<IntOrString, E> {
        Err(needs_quotes(value))
    }
}

fn needs_quotes<E: serde::de::Error>(value: impl fmt::Display) -> E {
    E::custom(format_args!("the value must be quoted, as \"{value}\""))
}

impl fmt::Display for IntOrString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IntOrString::Int(number) => number.fmt(f),
            IntOrString::Text(text) => text.fmt(f),
        }
    }
}

#[cfg(feature = "k8s")]
impl JsonSchema for IntOrString {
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

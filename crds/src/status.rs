//! The status of an `AuroraCluster`, which the operator writes.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Most recently observed state of the cluster. Populated by the operator; read-only.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuroraClusterStatus {
    /// The metadata.generation of the spec that this status reflects.
    pub observed_generation: i64,
    /// Summary of the cluster's state: Creating, Available, Degraded, FailingOver, QuorumLost, Hibernating,
    /// Hibernated, AutoPaused, Resuming, Backtracking or Invalid.
    pub phase: String,
    /// Progress of a rolling update, as updated pods out of all pods, such as 2/9. Absent if no update is in
    /// progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updating: Option<String>,
    /// The operator's own image, to which the cluster can be upgraded. Absent if the cluster already runs
    /// that image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade_available: Option<String>,
    /// State of auto-pause. Absent if spec.autoPause is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_pause: Option<crate::auto_pause::AutoPauseStatus>,
    /// Number of ready instances out of the desired number, such as 3/3.
    pub ready: String,
    /// Name of the current writer instance, or of the last one during a failover. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
    /// Writer epoch, a counter that increases with every failover. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// Addresses (host:port) that applications connect to.
    pub endpoints: EndpointsStatus,
    /// Observed state of each database instance.
    pub instances: Vec<InstanceSummary>,
    /// Number of instance pods that exist. Used by the scale subresource.
    pub instance_count: i32,
    /// Label selector for the instance pods. Used by the scale subresource.
    pub selector: String,
    /// Observed state of the storage nodes.
    pub storage: StorageSummary,
    /// The active faults that `kubectl aurora break` has started for a duration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultSummary>,
    /// The most recent failover. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_failover: Option<FailoverSummary>,
    /// The planned failover that is in progress, requested by the borealis.dev/failover-to annotation or by a
    /// rolling update.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_failover: Option<RequestedFailover>,
    /// The backtrack that is in progress, requested by an AuroraBacktrack or by the borealis.dev/backtrack-to
    /// annotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_backtrack: Option<RequestedBacktrack>,
    /// A backtrack that completed on a quorum of storage nodes but not on all of them. When a storage node
    /// that missed the backtrack returns, its old disk is erased. This field is cleared once every storage
    /// node is healthy again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incomplete_backtrack: Option<RequestedBacktrack>,
    /// For each annotation that requests an operation, such as a failover or a backtrack, the values from
    /// manifests that the operator has already handled. Applying one of these values again has no effect.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub handled_annotations: BTreeMap<String, Vec<String>>,
    /// The operations that AuroraSnapshot and AuroraBacktrack resources have requested. This record keeps a
    /// resource that is deleted and created again from repeating its operation.
    #[serde(skip_serializing_if = "crate::operations::OperationHistory::is_empty")]
    pub operations: crate::operations::OperationHistory,
    /// Earliest time to which the cluster can be backtracked or cloned, in UTC. Limited by
    /// spec.backtrackWindow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest_restorable_time: Option<String>,
    /// Latest time to which the cluster can be backtracked or cloned, in UTC. Updated about once a minute, so
    /// the actual value is usually more recent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_restorable_time: Option<String>,
    /// Time range that can be restored from the backup in object storage (spec.backup.store).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSummary>,
    /// Snapshots that the cluster can be backtracked to or cloned from, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<SnapshotSummary>,
    /// Value of the borealis.dev/snapshot annotation, once that snapshot has been created. This record
    /// prevents the snapshot from being created again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_made: Option<String>,
    /// Point in time to which the cluster's initial data was cloned or restored (spec.bootstrap), in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap_time: Option<String>,
    /// Progress of spec.bootstrap.import, spec.bootstrap.initSQL, spec.databases and spec.users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setup: Option<crate::setup::SetupStatus>,
    /// Name of the Secret with the database administrator's user name and password.
    pub credentials_secret: String,
    /// Latest observations of the cluster's state. The condition types are Ready, WriterAvailable,
    /// StorageQuorum, Progressing, Degraded, Updating, Resizing, DeletionProtected, Backtrack, Bootstrapped,
    /// Imported, DatabasesApplied, InitSQLApplied, UsersApplied, Initialized, SpecApplied,
    /// Backup, Snapshots, Replicating, Replaced, ParametersIneffective and TablesNeedRepair.
    pub conditions: Vec<Condition>,
}

/// A simulated fault of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FaultSummary {
    /// Name of the instance or storage node.
    pub node: String,
    /// Kind of fault: keep-down, freeze, isolate, isolate-inbound or isolate-outbound.
    pub kind: String,
    /// Time at which the fault ends, in UTC.
    pub until: String,
}

impl FaultSummary {
    /// Returns the words that complete the sentence "shop-0 is …".
    pub fn describe(&self) -> &str {
        self.kind.parse().map_or(&self.kind, |kind: node_api::FaultKind| kind.describe())
    }
}

/// Time range that can be restored from the backup in object storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupSummary {
    /// Earliest time that can be restored from object storage, in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest_restorable_time: Option<String>,
    /// Latest time that can be restored from object storage, in UTC. This value may be a few minutes out of
    /// date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_restorable_time: Option<String>,
}

/// A named snapshot of the cluster's data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SnapshotSummary {
    /// Name of the snapshot, for use in a backtrack or in spec.bootstrap.snapshot.
    pub name: String,
    /// Point in time that the snapshot represents, in UTC.
    pub time: String,
    /// Size of the data in the snapshot, such as 120Mi. The snapshot may use less disk space, because it
    /// shares files with the archive.
    pub size: String,
    /// Name of the VolumeSnapshot that contains this snapshot, once it is ready to use. Requires
    /// spec.backup.volumeSnapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_snapshot: Option<String>,
}

/// Addresses (host:port) that applications connect to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EndpointsStatus {
    /// Address (host:port) of the cluster endpoint, which routes to the writer. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Address (host:port) of the reader endpoint, which routes to the replicas, or to the writer if no
    /// replica is ready. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reader: Option<String>,
    /// Address (host:port) of each instance endpoint, by instance name.
    pub instances: BTreeMap<String, String>,
}

/// Observed state of a database instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct InstanceSummary {
    /// Name of the instance and of its pod.
    pub name: String,
    /// Role of the instance: writer, reader, fenced (a former writer that has been superseded), or unknown if
    /// it is unreachable.
    pub role: String,
    /// State of the instance: starting, recovering, available, isolated (no storage quorum), stopping or
    /// unreachable.
    pub state: String,
    /// Whether the instance is ready to accept SQL statements.
    pub ready: bool,
    /// Upper bound of the replica lag in milliseconds, rounded up to 10, 100, 1000 and so on. Absent for a
    /// writer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_milliseconds_at_most: Option<i64>,
    /// Availability zone in which the instance runs, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// Observed state of the storage nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StorageSummary {
    /// Number of healthy storage nodes out of the desired number, such as 6/6.
    pub ready: String,
    /// Whether enough storage nodes are healthy to commit writes.
    pub quorum: bool,
    /// Size of the largest storage node volume, not counting an unfinished expansion. spec.storage.size cannot
    /// be set below this size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// Size of the archive's volume, not counting an unfinished expansion. spec.storage.archiveSize cannot be
    /// set below this size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_size: Option<String>,
    /// Observed state of each storage node.
    pub nodes: Vec<StorageNodeSummary>,
}

/// Observed state of a storage node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StorageNodeSummary {
    /// Name of the storage node and of its pod.
    pub name: String,
    /// Whether the storage node is healthy and counts toward the write quorum.
    pub voting: bool,
    /// Availability zone in which the storage node runs, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// A completed failover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FailoverSummary {
    /// Name of the instance that was the writer before the failover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Name of the instance that was promoted to writer.
    pub to: String,
    /// Cause of the failover: Resigned (planned switchover), Disconnected (the writer's connections closed),
    /// Silent (the writer stopped responding), FirstStart or Unknown.
    pub reason: String,
    /// Duration of the promotion in milliseconds, from detecting the loss of the old writer until the new
    /// writer accepted writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub milliseconds: Option<i64>,
    /// Time at which the operator observed the failover, in UTC.
    pub time: String,
}

/// A planned failover that is in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestedFailover {
    /// Name of the instance to promote. If empty, the instance is chosen by promotion tier.
    pub to: String,
    /// Value of the failover counter (the writer epoch) at the time of the request. The failover is complete
    /// when the epoch exceeds this value.
    pub from_epoch: i64,
    /// Time at which the request is abandoned if no instance has been promoted, in UTC.
    pub deadline: String,
}

/// An in-place backtrack of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestedBacktrack {
    /// Target of the backtrack as it was requested: a time or a snapshot name.
    pub to: String,
    /// Target time of the backtrack, in milliseconds since the Unix epoch.
    pub moment: i64,
    /// Current stage of the backtrack: Preparing (the archive builds the restore point), Stopping (instances
    /// shut down), Recording (the archive saves the last writes), Replacing (storage nodes shut down) or
    /// Beginning (storage nodes load the restore point).
    pub stage: BacktrackStage,
    /// Time at which the current stage of the backtrack started, in UTC.
    pub since: String,
}

/// The stages of a backtrack, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BacktrackStage {
    /// The archive builds the restore point while the cluster keeps serving.
    #[default]
    Preparing,
    /// The instances shut down.
    Stopping,
    /// The archive records the last writes.
    Recording,
    /// The storage nodes shut down.
    Replacing,
    /// The storage nodes start from the restore point.
    Beginning,
}

/// A condition describes one aspect of the resource's current state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Condition {
    /// Type of the condition, such as Ready or StorageQuorum.
    #[serde(rename = "type")]
    pub condition_type: String,
    /// Status of the condition: True, False or Unknown.
    pub status: String,
    /// Machine-readable reason for the condition's status, in CamelCase.
    pub reason: String,
    /// Human-readable explanation of the condition's status.
    pub message: String,
    /// Time at which the condition's status last changed, in UTC.
    pub last_transition_time: String,
    /// The metadata.generation of the spec that the condition was computed from.
    pub observed_generation: i64,
}

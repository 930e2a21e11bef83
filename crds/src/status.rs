//! The status of an `AuroraCluster`, as the operator writes it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the operator last saw of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuroraClusterStatus {
    /// The generation of the specification that this status is about.
    pub observed_generation: i64,
    /// Creating, Available, Degraded, FailingOver, QuorumLost, Hibernating, Hibernated, Backtracking or Invalid.
    pub phase: String,
    /// Pods that are as specified of all, such as 2/9, while the others are being replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updating: Option<String>,
    /// The image that an upgrade would bring, if the cluster runs another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade_available: Option<String>,
    /// Ready instances of those asked for, such as 3/3.
    pub ready: String,
    /// The instance that writes (single-master mode).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
    /// The writer's epoch; grows with every change of writer (single-master mode).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// Where applications connect.
    pub endpoints: EndpointsStatus,
    /// Each instance.
    pub instances: Vec<InstanceSummary>,
    /// Instances that exist: for the scale subresource.
    pub instance_count: i32,
    /// Label selector of the instances' pods: for the scale subresource.
    pub selector: String,
    /// The volume.
    pub storage: StorageSummary,
    /// The last change of writer (single-master mode).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_failover: Option<FailoverSummary>,
    /// A failover asked for by annotation and not done yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_failover: Option<RequestedFailover>,
    /// A way back that was asked for by annotation and has not come to its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_backtrack: Option<RequestedBacktrack>,
    /// A backtrack that has finished with a quorum, until every storage node votes again. The old disk of a node that
    /// missed it is erased when the node returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incomplete_backtrack: Option<RequestedBacktrack>,
    /// For each one-shot annotation, the values from manifests that have been handled. Applying them again does nothing.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub handled_annotations: BTreeMap<String, Vec<String>>,
    /// The first moment to which the cluster can go back, or from which another one can begin (backtrackWindow).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest_restorable_time: Option<String>,
    /// The last one, as it was within the last minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_restorable_time: Option<String>,
    /// From when to when the store can take the cluster back (backup).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSummary>,
    /// The snapshots that can be gone back to, and from which others can begin, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<SnapshotSummary>,
    /// The name in the annotation borealis.dev/snapshot, once that snapshot has been made: it is made once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_made: Option<String>,
    /// The moment of which the cluster has the rows that came from a store (bootstrap.store).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bootstrap_time: Option<String>,
    /// Name of the Secret with the administrator's user name and password.
    pub credentials_secret: String,
    /// Conditions: Ready, WriterAvailable, StorageQuorum, Progressing, Degraded, Updating, Resizing, DeletionProtected, Backtrack,
    /// Bootstrapped, Backup, Snapshots, ParametersIneffective.
    pub conditions: Vec<Condition>,
}

/// What a store can do for a cluster that has lost its disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupSummary {
    /// The first moment there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest_restorable_time: Option<String>,
    /// The last one, as it was within the last minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_restorable_time: Option<String>,
}

/// A snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SnapshotSummary {
    /// Its name.
    pub name: String,
    /// The moment that it is of.
    pub time: String,
    /// What a cluster that begins with it gets, such as 120Mi. Much of it may be files that the history has as well.
    pub size: String,
    /// The VolumeSnapshot that has it, too, once the volumes' storage is done with it (backup.volumeSnapshots).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_snapshot: Option<String>,
}

/// Where applications connect: host names and ports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EndpointsStatus {
    /// Leads to the writer (single-master mode).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Leads to the replicas, or to the writer where there are none (single-master mode).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reader: Option<String>,
    /// Each instance's own, by instance name.
    pub instances: BTreeMap<String, String>,
}

/// One instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct InstanceSummary {
    /// Its name.
    pub name: String,
    /// writer, reader, or unknown while it cannot be reached.
    pub role: String,
    /// What it is doing, in its own words; unreachable while it cannot be reached.
    pub state: String,
    /// Whether it takes statements.
    pub ready: bool,
    /// It lags at most this many milliseconds behind the writer: 10, 100, 1000 and so on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_milliseconds_at_most: Option<i64>,
    /// Its zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// The volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StorageSummary {
    /// Storage nodes that vote of those asked for, such as 6/6.
    pub ready: String,
    /// Whether enough of them vote to commit.
    pub quorum: bool,
    /// Size that their volumes have or were asked for: they cannot become smaller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// Each storage node.
    pub nodes: Vec<StorageNodeSummary>,
}

/// One storage node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StorageNodeSummary {
    /// Its name.
    pub name: String,
    /// Whether it votes.
    pub voting: bool,
    /// Its zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// A change of writer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FailoverSummary {
    /// The writer before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The writer after.
    pub to: String,
    /// Why: Resigned, Disconnected, Silent, FirstStart or Unknown.
    pub reason: String,
    /// From the new writer's noticing that the old one was gone to its accepting writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub milliseconds: Option<i64>,
    /// When the operator saw it.
    pub time: String,
}

/// A failover asked for by annotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestedFailover {
    /// The instance asked for; empty: by promotion tier.
    pub to: String,
    /// The epoch from which it shall depart.
    pub from_epoch: i64,
    /// When it is given up.
    pub deadline: String,
}

/// A way back, in place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestedBacktrack {
    /// The moment, as it was asked for.
    pub to: String,
    /// The same in milliseconds since 1970.
    pub moment: i64,
    /// How far it is.
    pub stage: BacktrackStage,
    /// Since when.
    pub since: String,
}

/// The stages of a way back, in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BacktrackStage {
    /// The archive makes the moment; the cluster serves.
    #[default]
    Preparing,
    /// Instances end.
    Stopping,
    /// The archive records the last that they wrote.
    Recording,
    /// Storage nodes end.
    Replacing,
    /// Storage nodes begin from the moment.
    Beginning,
}

/// One condition, as Kubernetes defines them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Condition {
    /// Its type.
    #[serde(rename = "type")]
    pub condition_type: String,
    /// True, False or Unknown.
    pub status: String,
    /// Why, as one word.
    pub reason: String,
    /// Why, as a sentence.
    pub message: String,
    /// When the status last changed.
    pub last_transition_time: String,
    /// The generation of the specification that it is about.
    pub observed_generation: i64,
}

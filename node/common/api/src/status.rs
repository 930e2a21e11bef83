//! The response of `GET /v1/status`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{ClusterMode, Fault, InstanceSettings, NodeTlsMode, SettingsGeneration};

/// The status that a node reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "most statuses are those of instances")]
pub enum NodeStatus {
    /// The status of a database instance.
    Instance(InstanceStatus),
    /// The status of a storage node.
    Storage(StorageStatus),
    /// The status of an archive.
    Archive(ArchiveStatus),
}

impl NodeStatus {
    /// Returns the node's simulated fault.
    pub fn fault(&self) -> Option<Fault> {
        match self {
            NodeStatus::Instance(status) => status.fault,
            NodeStatus::Storage(status) => status.fault,
            NodeStatus::Archive(_) => None,
        }
    }
}

/// The status that an instance reports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceStatus {
    /// The instance's name (`@@aurora_server_id`), such as `shop-0`.
    pub name: String,
    /// The number at the end of the instance's name, such as 2 for `shop-2`.
    pub ordinal: u16,
    /// A random hexadecimal ID that changes each time the process starts (its incarnation).
    pub run: String,
    /// Whether the instance is a writer or a reader.
    pub role: Role,
    /// The cluster's mode.
    pub mode: ClusterMode,
    /// The instance's own epoch if it is a writer; otherwise the epoch of the newest writer that it knows, or
    /// 0 if it knows none. An epoch increases each time an instance becomes a writer.
    pub epoch: u64,
    /// The instance's lifecycle state.
    pub state: InstanceState,
    /// Whether the instance accepts statements, as reported by `/readyz`.
    pub ready: bool,
    /// For each writer, the position in its transaction stream up to which this instance has applied the
    /// transactions.
    pub applied: Vec<WriterSlotPosition>,
    /// Replica lag in milliseconds; `None` on a writer or if unknown.
    pub lag_ms: Option<f64>,
    /// The instance's availability zone, if configured.
    pub zone: Option<String>,
    /// Name of the writer, as far as this instance knows (single-master mode).
    pub writer: Option<String>,
    /// How this instance was promoted, if it is the writer (single-master mode).
    pub takeover: Option<Takeover>,
    /// Promotion tier, 0 (first) to 15 (single-master mode).
    pub tier: u8,
    /// Number of open client connections.
    pub connections: u64,
    /// Seconds since the last client session ended, or 0 while one is open. Sessions of the operator and of other
    /// instances do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_seconds: Option<u64>,
    /// Whether the instance refuses new clients because its cluster is pausing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub refuses_clients: bool,
    /// Number of voting storage nodes that the instance is connected to.
    pub storage_nodes: Option<u8>,
    /// Number of tables that are still stored in an earlier release's format and must be rebuilt. Such a
    /// table can be read, but writes to it wait for the rebuild.
    pub outdated_tables: u64,
    /// On a writer, a message for each table that an earlier release has left damaged, or with collation weights that
    /// cannot be upgraded automatically. A long list is cut short.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub table_warnings: Vec<String>,
    /// On a writer, the state of inbound replication, without the position and the lag. `None` if there is no source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<crate::replication::ReplicationStatus>,
    /// Whether the cluster endpoint must keep its current target for now, even if this instance is the
    /// writer. This simulates stale DNS after a failover (`spec.realism`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_waits: bool,
    /// The state of the instance's settings. `None` while a simulated fault has stopped the instance.
    pub settings: Option<SettingsStatus>,
    /// The TLS mode for connections between nodes; `None` means disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<NodeTlsMode>,
    /// The simulated fault that the node has applied to itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
}

/// The status that a storage node reports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageStatus {
    /// The storage node's name, such as `shop-storage-0`.
    pub name: String,
    /// The storage node's index in the volume, starting at 0.
    pub id: u8,
    /// A random hexadecimal ID that changes each time the process starts (its incarnation).
    pub run: String,
    /// The storage node's availability zone, if configured.
    pub zone: Option<String>,
    /// The generation of this storage node's disk, which increases each time the node rejoins the cluster
    /// after losing its disk.
    pub membership: u64,
    /// Whether the storage node may vote on commits. False until it has joined the cluster, or rejoined after
    /// losing its disk.
    pub voting: bool,
    /// Whether the storage node knows which nodes belong to the volume, and has fetched the commit and abort
    /// decisions that they know.
    pub settled: bool,
    /// Whether the node is ready, as reported by `/readyz`.
    pub ready: bool,
    /// The current holder of each writer slot (the identity under which an instance writes), as far as this
    /// storage node knows.
    pub seats: Vec<WriterSlotStatus>,
    /// Number of other storage nodes that this node is connected to.
    pub peers: u8,
    /// A message that explains why the node currently rejects writes, such as a full disk.
    pub refusing: Option<String>,
    /// One message for each committed change that the storage node skipped (quarantined) because it could not
    /// apply the change to its rows. All other changes are applied.
    pub set_aside: Vec<String>,
    /// The progress of the background check for disk corruption (scrubbing).
    pub scrub: ScrubStatus,
    /// For each writer, the position in its transaction stream up to which this storage node knows the
    /// outcome of every transaction.
    pub ordered: Option<Vec<WriterSlotPosition>>,
    /// The TLS mode for connections between nodes; `None` means disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<NodeTlsMode>,
    /// The simulated fault that the node has applied to itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
}

/// The status that an archive reports. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveStatus {
    /// The archive's name, such as `shop-archive`.
    pub name: String,
    /// Whether the archive is recording the cluster's changes, as reported by `/readyz`.
    pub ready: bool,
    /// The earliest time to which the cluster can be restored, if any.
    pub earliest_restorable_time: Option<u64>,
    /// The latest time to which the cluster can be restored, normally about one second ago.
    pub latest_restorable_time: Option<u64>,
    /// The restorable time ranges. There is more than one if the change log has gaps.
    pub restorable: Vec<(u64, u64)>,
    /// The hexadecimal ID of the cluster volume for which the archive is waiting for a new base backup, if
    /// any.
    pub wants_seed: Option<String>,
    /// The archive's current error message, if any.
    pub trouble: Option<String>,
    /// The point in time of the backup that the archive downloaded from object storage. This time is reported
    /// until the cluster has been initialized from that backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovered: Option<u64>,
    /// The state of the backup to object storage, if one is configured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<ObjectStoreStatus>,
    /// The named snapshots, oldest first; `None` if this archive does not manage snapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<Vec<SnapshotStatus>>,
}

/// A named snapshot in an archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SnapshotStatus {
    /// The name that the user or the schedule gave the snapshot.
    pub name: String,
    /// The time that the snapshot represents, in milliseconds since the Unix epoch.
    pub time: u64,
    /// Total size of the snapshot's files, which may be shared with other snapshots and with the archive's
    /// base backups.
    pub bytes: u64,
}

/// The state of the backup to object storage. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ObjectStoreStatus {
    /// The earliest time that can be restored from object storage, if any.
    pub earliest_restorable_time: Option<u64>,
    /// The latest time that can be restored from object storage, normally less than a minute ago.
    pub latest_restorable_time: Option<u64>,
    /// A message that explains why uploads currently fail.
    pub trouble: Option<String>,
}

/// The progress of scrubbing (the search for disk corruption) since the storage node started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubStatus {
    /// The current stage: `waiting`, `log`, `tables` or `rows`.
    pub stage: String,
    /// Number of completed scrub passes.
    pub passes: u64,
    /// Number of bytes read and verified.
    pub bytes: u64,
    /// Number of corrupt files and row ranges found on this node.
    pub damaged: u64,
    /// Number of rows repaired from the majority of storage nodes.
    pub rows_repaired: u64,
    /// A description of the most recent corruption found.
    pub last_finding: Option<String>,
}

/// The state of one writer slot: an identity under which one instance at a time may write to the volume.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriterSlotStatus {
    /// The slot number: the instance's ordinal in multi-master mode, 0 in single-master mode.
    pub seat: u16,
    /// The writer slot's newest epoch, which increases each time an instance acquires the slot.
    pub epoch: u64,
    /// The random hexadecimal ID (incarnation) of the instance process that acquired the writer slot.
    pub run: String,
    /// Whether the process that acquired the writer slot is connected to this storage node.
    pub active: bool,
}

/// A position in the ordered sequence of transactions of one writer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriterSlotPosition {
    /// The writer slot's number.
    pub seat: u16,
    /// The writer's epoch, which increases each time an instance acquires the writer slot.
    pub epoch: u64,
    /// Sequence number of the last transaction applied.
    pub seq: u64,
}

/// How an instance became the writer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Takeover {
    /// The previous writer, if known.
    pub from: Option<String>,
    /// What triggered the promotion.
    pub reason: TakeoverReason,
    /// Milliseconds from detecting the loss of the writer to accepting writes.
    pub milliseconds: f64,
}

/// Why an instance became the writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TakeoverReason {
    /// There was no writer: the cluster has just started.
    #[default]
    FirstStart,
    /// The previous writer stepped down.
    Resigned,
    /// The previous writer's connections closed.
    Disconnected,
    /// The previous writer stopped sending heartbeats.
    Silent,
}

/// Whether an instance may write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The instance accepts writes. In multi-master mode every instance does.
    Writer,
    /// The instance is a read replica.
    #[default]
    Reader,
}

/// The lifecycle state of an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InstanceState {
    /// The instance is waiting to connect to a read quorum of storage nodes, or to learn the latest committed
    /// state from them. A former writer also has this state while it refuses clients after its demotion.
    #[default]
    Starting,
    /// The instance is becoming a writer: it opens the volume and commits or aborts the transactions that the
    /// previous writer left in doubt.
    Recovering,
    /// The instance is serving statements.
    Available,
    /// The instance cannot reach a quorum of storage nodes.
    Isolated,
    /// The instance is finishing in-flight work before it exits.
    Stopping,
}

/// The result of applying settings to an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsStatus {
    /// The newest settings that the instance knows, from its command line, a request or the volume.
    pub told: InstanceSettings,
    /// The generation of those settings, with an empty source if they have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<SettingsGeneration>,
    /// Parameters that take effect only after a restart.
    pub at_restart: BTreeSet<String>,
    /// Parameters that were rejected and would also prevent startup, each with the reason.
    pub refused: BTreeMap<String, String>,
    /// Parameters that were accepted but have no effect or only a partial effect, each with a warning for the
    /// user.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ineffective: BTreeMap<String, String>,
    /// Whether the binary log has yet to be turned on or off as the parameters say, which happens in the background.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub binary_log_pending: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_status_is_flat_json_tagged_with_kind() {
        let status = NodeStatus::Instance(InstanceStatus {
            name: "shop-0".into(),
            role: Role::Writer,
            mode: ClusterMode::SingleMaster,
            epoch: 3,
            ..Default::default()
        });
        let json = serde_json::to_value(&status).expect("plain data serialises");
        assert_eq!(json["kind"], "instance");
        assert_eq!(json["role"], "writer");
        assert_eq!(json["mode"], "SingleMaster");
        assert_eq!(json["state"], "starting");
        assert_eq!(serde_json::from_value::<NodeStatus>(json).expect("it reads its own output"), status);
    }

    #[test]
    fn unknown_fields_are_ignored_and_missing_fields_default() {
        let status: NodeStatus = serde_json::from_str(r#"{"kind":"storage","id":4,"from_the_future":[1]}"#)
            .expect("it is tolerant");
        let NodeStatus::Storage(status) = status else { panic!("the kind says storage") };
        assert_eq!((status.id, status.voting), (4, false));
    }
}

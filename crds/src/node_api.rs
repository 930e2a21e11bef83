//! The JSON types of a node's HTTP API, which is the only contract between a node and the operator or the
//! playground.
//!
//! - `GET /v1/status` returns a [`NodeStatus`].
//! - `GET /v1/status?watch` streams `application/x-ndjson`: the current [`NodeStatus`], then a new line
//!   whenever anything other than a lag or a position changes, and at least every
//!   [`WATCH_HEARTBEAT_SECONDS`]. A client that receives nothing for [`WATCH_SILENCE_SECONDS`] considers the
//!   node unreachable.
//! - `POST /v1/resign` with a [`ResignRequest`] makes the writer of a single-master cluster finish its
//!   in-flight transactions and step down. It returns `202` once the switchover has started, or `409` if the
//!   instance is not the writer or has another epoch. A request that names a successor is sent to the
//!   replicas first: the successor takes the writer slot, and the others wait two seconds for it. Requires
//!   HTTP basic authentication as the administrator.
//! - `POST /v1/settings` with [`Settings`] makes an instance apply every setting that needs no restart. It
//!   returns a [`SettingsStatus`], which also appears in later statuses, or `503` until the instance is
//!   ready. Requires the same authentication.
//! - `GET /v1/writes/next` traces an instance's next write and returns a [`WriteFollowed`], or `204` if there
//!   is no write within [`NEXT_WRITE_SECONDS`].
//! - `GET /v1/writes/arrival?seat=…&epoch=…&seq=…` returns when that write reached the instance, in
//!   milliseconds since the Unix epoch, or `404` if that is unknown.
//! - `POST /v1/seed` with a [`SeedRequest`] makes a playground storage node take a base backup that includes
//!   every acknowledged write. It returns `201` on success, or `503` with an error message.
//! - `POST /v1/moment` with a [`MomentRequest`] makes an archive prepare a restore point for storage nodes to
//!   bootstrap from. It returns `201` when the restore point is ready, `202` while it is in progress, or
//!   `503` with an error message.
//!
//! Unknown fields are ignored and missing fields get their defaults, so that either side can be upgraded
//! first.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};

use crate::cluster::Mode;
use crate::tls::BetweenNodes;

/// Port of the HTTP API inside a pod.
pub const HTTP_PORT: u16 = 8080;
/// Port of the MySQL protocol inside a pod.
pub const MYSQL_PORT: u16 = 3306;
/// Port on which storage nodes serve instances and each other, inside a pod.
pub const STORAGE_PORT: u16 = 7400;
/// Port on which an archive serves restore points to bootstrapping storage nodes, inside a pod.
pub const ARCHIVE_PORT: u16 = 7500;
/// Maximum interval between two lines of a status watch.
pub const WATCH_HEARTBEAT_SECONDS: u64 = 2;
/// How long `GET /v1/writes/next` waits for a write.
pub const NEXT_WRITE_SECONDS: u64 = 5;
/// Read timeout after which a client closes a status watch.
pub const WATCH_SILENCE_SECONDS: u64 = 7;
const _: () = assert!(
    WATCH_SILENCE_SECONDS > 3 * WATCH_HEARTBEAT_SECONDS,
    "a watch must survive two missed heartbeats"
);

/// The status that a node reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum NodeStatus {
    /// The status of a database instance.
    Instance(InstanceStatus),
    /// The status of a storage node.
    Storage(StorageStatus),
    /// The status of an archive.
    Archive(ArchiveStatus),
}

/// The status that an instance reports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceStatus {
    /// The instance's name (`@@aurora_server_id`), such as `shop-0`.
    pub name: String,
    /// The number at the end of the name.
    pub ordinal: u16,
    /// The process's incarnation ID: random, hexadecimal and never reused.
    pub run: String,
    /// Whether the instance is a writer or a reader.
    pub role: Role,
    /// The cluster's mode.
    pub mode: Mode,
    /// Epoch of the writer slot that the instance holds, or else of the newest writer that it knows; 0 if it
    /// knows none.
    pub epoch: u64,
    /// The instance's lifecycle state.
    pub state: InstanceState,
    /// Whether the instance accepts statements, as reported by `/readyz`.
    pub ready: bool,
    /// The position up to which the instance has applied each writer slot's transactions.
    pub applied: Vec<SeatPosition>,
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
    /// Number of voting storage nodes that the instance is connected to. Older releases do not report it.
    pub storage_nodes: Option<u8>,
    /// Number of tables in an earlier release's format that still have to be rebuilt. They can be read, but
    /// writes to them wait.
    pub outdated_tables: u64,
    /// Whether the cluster endpoint must keep its current target for now, even if this instance is the
    /// writer. This simulates stale DNS after a failover (`spec.realism`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_waits: bool,
    /// The state of the instance's settings. Older releases, which read settings only at startup, do not
    /// report it.
    pub settings: Option<SettingsStatus>,
    /// The TLS mode for connections between nodes; `None` means disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<BetweenNodes>,
}

/// The status that a storage node reports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageStatus {
    /// The storage node's name, such as `shop-storage-0`.
    pub name: String,
    /// The storage node's index in the volume, starting at 0.
    pub id: u8,
    /// The process's incarnation ID: random, hexadecimal and never reused.
    pub run: String,
    /// The storage node's availability zone, if configured.
    pub zone: Option<String>,
    /// The membership generation, which increases each time the node is readmitted after losing its disk.
    pub membership: u64,
    /// Whether the node may vote; false until it has been admitted or readmitted.
    pub voting: bool,
    /// Whether the node knows the volume's membership and has the members' decisions.
    pub settled: bool,
    /// Whether the node is ready, as reported by `/readyz`.
    pub ready: bool,
    /// The holder of each writer slot, as far as this node knows.
    pub seats: Vec<SeatStatus>,
    /// Number of other storage nodes that this node is connected to.
    pub peers: u8,
    /// A message that explains why the node currently rejects writes, such as a full disk.
    pub refusing: Option<String>,
    /// One message for each committed change that was quarantined because it could not be applied to the
    /// rows. All other changes are applied.
    pub set_aside: Vec<String>,
    /// The progress of scrubbing.
    pub scrub: ScrubStatus,
    /// The positions up to which the node knows every decided transaction. Older releases do not report them.
    pub ordered: Option<Vec<SeatPosition>>,
    /// The TLS mode for connections between nodes; `None` means disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<BetweenNodes>,
}

/// The status that an archive reports. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveStatus {
    /// The archive's name, such as `shop-archive`.
    pub name: String,
    /// Whether the archive is recording, as reported by `/readyz`.
    pub ready: bool,
    /// The earliest time to which the cluster can be restored, if any.
    pub earliest_restorable_time: Option<u64>,
    /// The latest time to which the cluster can be restored, normally about one second ago.
    pub latest_restorable_time: Option<u64>,
    /// The restorable time ranges. There is more than one if the change log has gaps.
    pub restorable: Vec<(u64, u64)>,
    /// The hexadecimal ID of the volume for which the archive needs a base backup.
    pub wants_seed: Option<String>,
    /// The archive's current error message, if any.
    pub trouble: Option<String>,
    /// The restore point fetched from object storage, until the cluster has bootstrapped from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovered: Option<u64>,
    /// The state of the backup to object storage, if one is configured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreStatus>,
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
pub struct StoreStatus {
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

/// The state of one writer slot of the volume.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeatStatus {
    /// The slot number: the instance's ordinal in multi-master mode, 0 in single-master mode.
    pub seat: u16,
    /// The slot's newest epoch.
    pub epoch: u64,
    /// The hexadecimal ID of the incarnation that acquired the slot.
    pub run: String,
    /// Whether that incarnation is connected to this storage node.
    pub active: bool,
}

/// A position in the transaction stream of a writer slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeatPosition {
    /// The writer slot's number.
    pub seat: u16,
    /// The stream's epoch.
    pub epoch: u64,
    /// Sequence number of the last transaction applied.
    pub seq: u64,
}

/// The trace of one write's commit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteFollowed {
    /// The write's position in its transaction stream.
    pub position: SeatPosition,
    /// When the write was proposed, in milliseconds since the Unix epoch.
    pub begun: f64,
    /// Number of rows and index entries that the write changes.
    pub rows: usize,
    /// Size of the changed rows and index entries.
    pub bytes: usize,
    /// The votes received before the decision, in order of arrival.
    pub votes: Vec<WriteVote>,
    /// Milliseconds from the proposal to the decision.
    pub decided: f64,
    /// True if the write committed, false if it lost a conflict.
    pub committed: bool,
}

/// A storage node's vote on a traced write.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteVote {
    /// The storage node's index.
    pub storage: u8,
    /// Milliseconds from the proposal to the vote.
    pub after: f64,
    /// Whether the storage node accepted the write and made it durable.
    pub accepted: bool,
}

/// A transaction that was aborted because another instance changed one of its rows first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Conflict {
    /// The conflict's sequence number on its instance, starting at 1.
    pub number: u64,
    /// When the conflict occurred, in milliseconds since the Unix epoch.
    pub at: f64,
    /// The table, as `database.table`.
    pub table: String,
    /// The row's primary key, as far as it can be displayed.
    pub row: String,
    /// The writer slot of the winning instance, once it is known.
    pub winner: Option<u16>,
    /// Whether the transaction was a single statement that is retried automatically. The application sees an
    /// error only if the retry fails too.
    pub again: bool,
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
    /// The instance is waiting for a read quorum of storage nodes, or for the newest snapshot.
    #[default]
    Starting,
    /// The instance is acquiring a writer slot: it opens the volume and resolves undecided transactions.
    Recovering,
    /// The instance is serving statements.
    Available,
    /// The instance cannot reach a quorum of storage nodes.
    Isolated,
    /// The instance is finishing in-flight work before it exits.
    Stopping,
}

/// Body of `POST /v1/resign`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResignRequest {
    /// The instance to promote; `None` selects the one with the best promotion tier.
    pub to: Option<String>,
    /// The epoch to end; `None` means any. A writer with another epoch rejects the request, so a late or
    /// duplicate request has no effect.
    pub epoch: Option<u64>,
}

impl ResignRequest {
    /// Returns the complete HTTP request for the node at `host`.
    pub fn http(&self, host: &str, authorization: &str) -> String {
        format_post_request("resign", self, host, authorization)
    }
}

/// Body of `POST /v1/seed`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeedRequest {
    /// Name of an empty subdirectory of the base backup directory that the storage node was started with.
    pub into: String,
}

impl SeedRequest {
    /// Returns the complete HTTP request for the node at `host`.
    pub fn http(&self, host: &str) -> String {
        format_post_request("seed", self, host, "none")
    }
}

/// Body of `POST /v1/moment`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MomentRequest {
    /// The target time, in milliseconds since the Unix epoch.
    pub moment: u64,
}

impl MomentRequest {
    /// Returns the complete HTTP request for the node at `host`.
    pub fn http(&self, host: &str) -> String {
        format_post_request("moment", self, host, "none")
    }
}

/// Body of `POST /v1/snapshot`, which makes an archive create or delete a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SnapshotRequest {
    /// Name of the snapshot to create or delete.
    pub name: String,
    /// True to delete the snapshot, false to create it.
    pub remove: bool,
}

impl SnapshotRequest {
    /// Returns the complete HTTP request for the node at `host`.
    pub fn http(&self, host: &str, authorization: &str) -> String {
        format_post_request("snapshot", self, host, authorization)
    }
}

/// The settings that can be sent to a running instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// The cluster's server variables.
    pub parameters: BTreeMap<String, String>,
    /// Promotion tier, 0 (first) to 15 (single-master mode).
    pub tier: u8,
}

impl Settings {
    /// Returns the complete HTTP request for the node at `host`.
    pub fn http(&self, host: &str, authorization: &str) -> String {
        format_post_request("settings", self, host, authorization)
    }
}

/// The result of applying settings to an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsStatus {
    /// The most recently requested settings, including those given at startup.
    pub told: Settings,
    /// Parameters that take effect only after a restart.
    pub at_restart: BTreeSet<String>,
    /// Parameters that were rejected and would also prevent startup, each with the reason.
    pub refused: BTreeMap<String, String>,
    /// Parameters that were accepted but have no effect, or only a part of it, each with a warning for the user.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ineffective: BTreeMap<String, String>,
}

fn format_post_request(path: &str, body: &impl Serialize, host: &str, authorization: &str) -> String {
    let body = serde_json::to_string(body).expect("request bodies serialize to JSON");
    let length = body.len();
    format!(
        "POST /v1/{path} HTTP/1.0\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nAuthorization: {authorization}\r\n\r\n{body}"
    )
}

/// Returns the value of the `Authorization` header for HTTP basic authentication (RFC 7617).
pub fn basic_authorization(user: &[u8], password: &[u8]) -> String {
    let credentials = [user, b":", password].concat();
    format!("Basic {}", BASE64_STANDARD.encode(credentials))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_status_is_flat_json_tagged_with_kind() {
        let status = NodeStatus::Instance(InstanceStatus {
            name: "shop-0".into(),
            role: Role::Writer,
            mode: Mode::SingleMaster,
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

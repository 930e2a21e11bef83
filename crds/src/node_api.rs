//! JSON of a node's HTTP interface: the only contract between a node and the operator or the playground.
//!
//! - `GET /v1/status` answers one [`NodeStatus`].
//! - `GET /v1/status?watch` answers `application/x-ndjson`: the present [`NodeStatus`] at once, then one more,
//!   each on a line of its own, whenever something but a lag or a position has changed, and at least every
//!   [`WATCH_HEARTBEAT_SECONDS`] even if nothing has. A reader that hears nothing for
//!   [`WATCH_SILENCE_SECONDS`] takes the node for unreachable.
//! - `POST /v1/resign` with a [`ResignRequest`], on the writer of a single-master cluster: it finishes what is
//!   in flight and hands over. `202` once it has begun; `409` where the instance is not the writer, or not of that epoch. Where
//!   the request names a successor the replicas get it first: that one takes the seat, and the others leave it to it for two seconds.
//!   Credentials: HTTP basic authentication as the administrator.
//!
//! - `POST /v1/settings` with [`Settings`], on an instance: it goes by them from now on, as far as it can without a restart. The
//!   answer, and from then on its status, is a [`SettingsStatus`]. `503` before it serves. The same credentials.
//! - `GET /v1/writes/next`, on an instance: how the next write is decided there, a [`WriteFollowed`]; `204` if there is
//!   none within [`NEXT_WRITE_SECONDS`].
//! - `GET /v1/writes/arrival?seat=…&epoch=…&seq=…`, on an instance: when that write had arrived there, in milliseconds
//!   since 1970; `404` where that is not known.
//!
//! - `POST /v1/seed` with a [`SeedRequest`], on a storage node of the playground: a snapshot with everything that has been
//!   acknowledged by then. `201` once it is there; `503` and a sentence where there is none.
//!
//! - `POST /v1/moment` with a [`MomentRequest`], on an archive: makes the moment for those who will begin from it. `201` once it
//!   is there, `202` while it is in the making, `503` and a sentence where it cannot be had.
//!
//! Unknown fields are ignored and absent ones get their defaults, so that either side may be upgraded first.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};

use crate::cluster::Mode;
use crate::tls::BetweenNodes;

/// Port of the HTTP interface inside a pod.
pub const HTTP_PORT: u16 = 8080;
/// Port of the MySQL protocol inside a pod.
pub const MYSQL_PORT: u16 = 3306;
/// Port on which storage nodes serve instances and each other, inside a pod.
pub const STORAGE_PORT: u16 = 7400;
/// Port on which an archive gives moments to those who begin from them, inside a pod.
pub const ARCHIVE_PORT: u16 = 7500;
/// Longest time between two lines of a watched status.
pub const WATCH_HEARTBEAT_SECONDS: u64 = 2;
/// How long `GET /v1/writes/next` waits.
pub const NEXT_WRITE_SECONDS: u64 = 5;
/// Silence after which a watcher gives the connection up.
pub const WATCH_SILENCE_SECONDS: u64 = 7;
const _: () = assert!(WATCH_SILENCE_SECONDS > 3 * WATCH_HEARTBEAT_SECONDS, "two lost lines are no silence");

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum NodeStatus {
    /// A database server.
    Instance(InstanceStatus),
    /// A storage node.
    Storage(StorageStatus),
    /// The archive.
    Archive(ArchiveStatus),
}

/// What an instance says of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceStatus {
    /// Its name, such as `shop-0`: `@@aurora_server_id`.
    pub name: String,
    /// The number at the end of the name.
    pub ordinal: u16,
    /// This run of the process: hexadecimal, random, never reused.
    pub run: String,
    /// Whether it may write.
    pub role: Role,
    /// The cluster's mode.
    pub mode: Mode,
    /// Epoch of the seat it holds; of the newest writer it knows where it holds none. 0: it knows of none.
    pub epoch: u64,
    /// What it is doing.
    pub state: InstanceState,
    /// Whether it takes statements: what `/readyz` says.
    pub ready: bool,
    /// How far it has applied each seat's transactions.
    pub applied: Vec<SeatPosition>,
    /// How far it lags behind the writer, in milliseconds. Absent on a writer and where it is not known.
    pub lag_ms: Option<f64>,
    /// Its zone, where it was told.
    pub zone: Option<String>,
    /// Name of the instance that it takes for the writer (single-master mode).
    pub writer: Option<String>,
    /// How it became the writer, if it is the writer (single-master mode).
    pub takeover: Option<Takeover>,
    /// Promotion tier, 0 (first) to 15 (single-master mode).
    pub tier: u8,
    /// Client connections open.
    pub connections: u64,
    /// Storage nodes that vote and that it is connected to. Absent on a release that does not say so.
    pub storage_nodes: Option<u8>,
    /// Tables that an earlier release has stored and that are still to be stored anew: they are read, and writes of them
    /// wait.
    pub outdated_tables: u64,
    /// The cluster endpoint is not to lead to it yet, writer or not, but to go on leading where it does: a name that has been
    /// looked up before a failover is as old as that. Only where somebody wants it so (`spec.realism`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_waits: bool,
    /// What it goes by. Absent on a release that learns it at its start only.
    pub settings: Option<SettingsStatus>,
    /// Whether it encrypts what it says to other nodes. Absent: it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<BetweenNodes>,
}

/// What a storage node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageStatus {
    /// Its name, such as `shop-storage-0`.
    pub name: String,
    /// Its number in the volume, from 0.
    pub id: u8,
    /// This run of the process: hexadecimal, random, never reused.
    pub run: String,
    /// Its zone, where it was told.
    pub zone: Option<String>,
    /// Number of its membership; grows each time it is readmitted after it lost its disk.
    pub membership: u64,
    /// Whether it may vote. Not before it is (re)admitted.
    pub voting: bool,
    /// Whether it has settled which storage nodes make up the volume and holds what they decided.
    pub settled: bool,
    /// What `/readyz` says.
    pub ready: bool,
    /// Who holds each seat, as far as this node knows.
    pub seats: Vec<SeatStatus>,
    /// Storage nodes that it is connected to, itself not counted.
    pub peers: u8,
    /// Why it takes no writes at present, such as a full disk: a sentence for a person.
    pub refusing: Option<String>,
    /// What was committed and its rows do not take, a sentence for each. Everything else is there.
    pub set_aside: Vec<String>,
    /// Its search for damage on its disk.
    pub scrub: ScrubStatus,
    /// Everything up to here has been decided and is known to it. Absent where it does not say so.
    pub ordered: Option<Vec<SeatPosition>>,
    /// Whether it encrypts what it says to other nodes. Absent: it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<BetweenNodes>,
}

/// What an archive says of itself. All times are in milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveStatus {
    /// Its name, such as `shop-archive`.
    pub name: String,
    /// Whether it is recording: what `/readyz` says.
    pub ready: bool,
    /// The first moment to which the cluster can go back, if there is one.
    pub earliest_restorable_time: Option<u64>,
    /// The last one: about a second ago.
    pub latest_restorable_time: Option<u64>,
    /// From when to when every moment can be reached; more than one where something is missing in between.
    pub restorable: Vec<(u64, u64)>,
    /// The volume, in hexadecimal digits, for which it needs a seed.
    pub wants_seed: Option<String>,
    /// What is not as it should be: a sentence for a person.
    pub trouble: Option<String>,
    /// The moment that has come from a store, until the cluster has begun with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovered: Option<u64>,
    /// How the copy in a store is doing, where there is to be one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreStatus>,
    /// The snapshots that it keeps, the oldest first. Absent: it keeps none for anybody.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<Vec<SnapshotStatus>>,
}

/// A snapshot that an archive keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SnapshotStatus {
    /// Its name.
    pub name: String,
    /// The moment that it is of, in milliseconds since 1970.
    pub time: u64,
    /// What its files have, which other snapshots and the history may share.
    pub bytes: u64,
}

/// A copy of the history in a store. Times are in milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoreStatus {
    /// The first moment to which the store can take the cluster back, if there is one.
    pub earliest_restorable_time: Option<u64>,
    /// The last one: less than a minute ago.
    pub latest_restorable_time: Option<u64>,
    /// Why nothing can be put there now: a sentence for a person.
    pub trouble: Option<String>,
}

/// A storage node's search for damage on its disk, since its start.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubStatus {
    /// What it is doing: `waiting`, `log`, `tables` or `rows`.
    pub stage: String,
    /// Passes completed.
    pub passes: u64,
    /// Bytes read again and compared.
    pub bytes: u64,
    /// Damaged files and ranges of rows found here.
    pub damaged: u64,
    /// Rows rewritten from what most storage nodes have.
    pub rows_repaired: u64,
    /// What was found last, for a person.
    pub last_finding: Option<String>,
}

/// One seat of the volume.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeatStatus {
    /// The seat: an instance's ordinal in multi-master mode, 0 in single-master mode.
    pub seat: u16,
    /// Its newest epoch.
    pub epoch: u64,
    /// The run that took it: hexadecimal.
    pub run: String,
    /// Whether that run is connected to this node.
    pub active: bool,
}

/// A place in a seat's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeatPosition {
    /// The seat.
    pub seat: u16,
    /// The stream's epoch.
    pub epoch: u64,
    /// The last transaction applied.
    pub seq: u64,
}

/// How one write was decided.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteFollowed {
    /// Its place in the history.
    pub position: SeatPosition,
    /// When it was put to the vote, in milliseconds since 1970.
    pub begun: f64,
    /// Rows and index entries that it changes.
    pub rows: usize,
    /// Their bytes.
    pub bytes: usize,
    /// The answers that came before the decision, in order.
    pub votes: Vec<WriteVote>,
    /// Milliseconds from the beginning to the decision.
    pub decided: f64,
    /// Whether it is committed; otherwise another write has won.
    pub committed: bool,
}

/// A storage node's answer to a write.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteVote {
    /// The storage node's number.
    pub storage: u8,
    /// Milliseconds from the write's beginning to the answer.
    pub after: f64,
    /// Whether it has the write on disk, and nothing against it.
    pub accepted: bool,
}

/// A transaction of an instance that was refused because another instance had changed a row first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Conflict {
    /// Those of an instance are counted from 1.
    pub number: u64,
    /// Milliseconds since 1970.
    pub at: f64,
    /// `database.table`.
    pub table: String,
    /// The row by its primary key, as far as it can be said.
    pub row: String,
    /// The seat of the instance that has won, once it is known.
    pub winner: Option<u16>,
    /// A single statement, which is carried out again by itself: the application hears nothing unless that fails as well.
    pub again: bool,
}

/// How a writer came to be one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Takeover {
    /// The writer before it, where known.
    pub from: Option<String>,
    /// Why it took over.
    pub reason: TakeoverReason,
    /// From noticing that the writer was gone to accepting writes, in milliseconds.
    pub milliseconds: f64,
}

/// Why an instance became the writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TakeoverReason {
    /// There was no writer: the cluster has just started.
    #[default]
    FirstStart,
    /// The writer resigned.
    Resigned,
    /// The writer's connections broke.
    Disconnected,
    /// The writer fell silent.
    Silent,
}

/// Whether an instance may write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// It may. In multi-master mode every instance may.
    Writer,
    /// It may not.
    #[default]
    Reader,
}

/// What an instance is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InstanceState {
    /// It looks for a read quorum of storage nodes, or for the newest snapshot.
    #[default]
    Starting,
    /// It is taking a seat: opens the volume and resolves what was left undecided.
    Recovering,
    /// It serves statements.
    Available,
    /// It cannot reach a quorum of storage nodes.
    Isolated,
    /// It finishes what is in flight and will exit.
    Stopping,
}

/// Body of `POST /v1/resign`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResignRequest {
    /// The instance that shall take over; absent: the one with the best promotion tier.
    pub to: Option<String>,
    /// The epoch that shall end: the writer of another refuses, so that a request that comes late or twice changes nothing.
    /// Absent: whichever it is.
    pub epoch: Option<u64>,
}

impl ResignRequest {
    /// All of it, as it is sent to a node at `host`.
    pub fn http(&self, host: &str, authorization: &str) -> String {
        post("resign", self, host, authorization)
    }
}

/// Body of `POST /v1/seed`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeedRequest {
    /// The name of an empty directory in the one that the storage node was started with.
    pub into: String,
}

impl SeedRequest {
    /// All of it, as it is sent to a node at `host`.
    pub fn http(&self, host: &str) -> String {
        post("seed", self, host, "none")
    }
}

/// Body of `POST /v1/moment`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MomentRequest {
    /// In milliseconds since 1970.
    pub moment: u64,
}

impl MomentRequest {
    /// All of it, as it is sent to a node at `host`.
    pub fn http(&self, host: &str) -> String {
        post("moment", self, host, "none")
    }
}

/// Body of `POST /v1/snapshot`: an archive keeps a snapshot, or no longer does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SnapshotRequest {
    /// Its name.
    pub name: String,
    /// It goes.
    pub remove: bool,
}

impl SnapshotRequest {
    /// All of it, as it is sent to a node at `host`.
    pub fn http(&self, host: &str, authorization: &str) -> String {
        post("snapshot", self, host, authorization)
    }
}

/// What an instance goes by and may be told while it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Server variables of the cluster.
    pub parameters: BTreeMap<String, String>,
    /// Promotion tier, 0 (first) to 15 (single-master mode).
    pub tier: u8,
}

impl Settings {
    /// All of it, as it is sent to a node at `host`.
    pub fn http(&self, host: &str, authorization: &str) -> String {
        post("settings", self, host, authorization)
    }
}

/// What became of the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsStatus {
    /// The last ones that it was told, be it at its start.
    pub told: Settings,
    /// Parameters that count from its next start on.
    pub at_restart: BTreeSet<String>,
    /// Parameters that no start would take either, and why.
    pub refused: BTreeMap<String, String>,
    /// Parameters that were accepted but have no effect, or only a part of it, each with a warning for the user.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ineffective: BTreeMap<String, String>,
}

fn post(what: &str, body: &impl Serialize, host: &str, authorization: &str) -> String {
    let body = serde_json::to_string(body).expect("plain data serialises");
    let length = body.len();
    format!(
        "POST /v1/{what} HTTP/1.0\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nAuthorization: {authorization}\r\n\r\n{body}"
    )
}

/// The value of the `Authorization` header for HTTP basic authentication (RFC 7617).
pub fn basic_authorization(user: &[u8], password: &[u8]) -> String {
    let credentials = [user, b":", password].concat();
    format!("Basic {}", BASE64_STANDARD.encode(credentials))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_status_is_flat_json_with_its_kind() {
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
    fn unknown_fields_are_ignored_and_absent_ones_get_defaults() {
        let status: NodeStatus = serde_json::from_str(r#"{"kind":"storage","id":4,"from_the_future":[1]}"#)
            .expect("it is tolerant");
        let NodeStatus::Storage(status) = status else { panic!("the kind says storage") };
        assert_eq!((status.id, status.voting), (4, false));
    }
}

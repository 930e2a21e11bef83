//! The contract between a node and the programs that manage it: the operator, the playground and the console.
//! [`command`] builds a node's command line. The other items are the types of its HTTP API, and the `client`
//! feature adds a client for that API.
//!
//! - `GET /v1/status` returns a [`NodeStatus`].
//! - `GET /v1/status?watch` streams `application/x-ndjson`: the current [`NodeStatus`], then a new line
//!   whenever anything other than a lag or a position changes, and at least every
//!   [`WATCH_HEARTBEAT_SECONDS`]. A client that receives nothing for [`WATCH_TIMEOUT_SECONDS`] considers the
//!   node unreachable.
//! - `POST /v1/resign` with a [`StepDownRequest`] makes the writer of a single-master cluster finish its
//!   in-flight transactions and step down. It returns `202` once the switchover has started, or `409` if the
//!   instance is not the writer or has another epoch. A request that names a successor is sent to the
//!   replicas first: the successor takes the writer slot, and the others wait two seconds for it. Requires
//!   HTTP basic authentication as the administrator.
//! - `POST /v1/settings` with a [`SettingsUpdate`] makes an instance apply every setting that needs no restart, and a
//!   writer store them in the volume. It returns a [`SettingsStatus`], which also appears in later statuses, or
//!   `409` if the cluster has a later generation. Requires the same authentication.
//! - `POST /v1/pause` with a [`PauseRequest`] makes an idle instance refuse new clients, or accept them again. It
//!   returns `204`, or `409` if the instance is not idle. Requires the same authentication.
//! - `POST /v1/endpoint-moved` tells a former writer that the cluster endpoint has just left it. Unless stale DNS is
//!   simulated, it closes its connections and briefly refuses new ones. It returns `204`, and requires the same
//!   authentication.
//! - `POST /v1/end-simulation` makes a writer run `ALTER SYSTEM END SIMULATION` without a MySQL connection. It
//!   returns `204`, or `409` with an error message. Requires the same authentication.
//! - `POST /v1/addresses` with [`AddressHints`] tells a node the IP addresses of the storage pods, so that it
//!   need not wait for DNS caches. It returns `204`. An instance or an archive requires the administrator's
//!   credentials. A storage node that requires mutual TLS requires [`key_authorization`].
//! - `GET /v1/writes/next` traces an instance's next write and returns a [`WriteTrace`], or `204` if there
//!   is no write within [`NEXT_WRITE_SECONDS`].
//! - `GET /v1/writes/arrival?seat=…&epoch=…&seq=…` returns when that write reached the instance, in
//!   milliseconds since the Unix epoch, or `404` if that is unknown.
//! - `GET /v1/conflicts?after=…` returns an instance's recent [`Conflict`]s. Requires the administrator's
//!   credentials.
//! - `POST /v1/seed` with a [`BaseBackupRequest`] makes a playground storage node take a base backup that includes
//!   every acknowledged write. It returns `201` on success, or `503` with an error message.
//! - `POST /v1/moment` with a [`RestorePointRequest`] makes an archive prepare a restore point for storage nodes to
//!   bootstrap from. It returns `201` when the restore point is ready, `202` while it is in progress, or
//!   `503` with an error message.
//! - `POST /v1/snapshot` with a [`SnapshotRequest`] makes an archive create or delete a snapshot. It responds
//!   like the previous route, and requires the administrator's credentials.
//!
//! While a [`Fault`] keeps a node down or frozen, its status has only its identity and that fault, and the other
//! routes return `503`.
//!
//! Unknown fields are ignored and missing fields get their defaults, so that either side can be upgraded
//! first. Field names are part of a release, both in JSON and in Rust (`crds` re-exports these types), so
//! they never change.

pub mod blue_green;
#[cfg(feature = "client")]
pub mod client;
mod cluster_and_tls_modes;
pub mod command;
mod duration;
mod fault;
#[cfg(feature = "cli")]
pub mod fault_command;
pub mod replication;
mod requests;
mod settings;
mod status;
mod write_diagnostics;

pub use cluster_and_tls_modes::{ClusterMode, NodeTlsMode};
pub use duration::parse_duration;
pub use fault::{FAULT_DURATION_MAX, FAULT_FILE_VARIABLE, Fault, FaultKind};
pub use requests::{
    AddressHints, BaseBackupRequest, InstanceSettings, PauseRequest, RestorePointRequest, SnapshotRequest,
    StepDownRequest, basic_authorization, key_authorization,
};
pub use settings::{SETTINGS_GENERATION_VARIABLE, SettingsGeneration, SettingsUpdate};
pub use status::{
    ArchiveStatus, InstanceState, InstanceStatus, NodeStatus, ObjectStoreStatus, Role, ScrubStatus,
    SettingsStatus, SnapshotStatus, StorageStatus, Takeover, TakeoverReason, WriterSlotPosition,
    WriterSlotStatus,
};
pub use write_diagnostics::{Conflict, WriteTrace, WriteVote};

/// The `mysql_native_password` hash of an account that exists only to be a definer. No known password has it.
pub const PLACEHOLDER_PASSWORD_HASH: [u8; 20] = *b"borealis-placeholder";
/// Port of the HTTP API inside a pod.
pub const HTTP_PORT: u16 = 8080;
/// Port of the MySQL protocol inside a pod.
pub const MYSQL_PORT: u16 = 3306;
/// Port on which storage nodes serve instances and each other, inside a pod.
pub const STORAGE_PORT: u16 = 7400;
/// Port, inside a pod, on which an archive sends the data of a restore point to storage nodes that are being
/// initialized from it.
pub const ARCHIVE_PORT: u16 = 7500;
/// Maximum interval between two status updates in the response to `GET /v1/status?watch`.
pub const WATCH_HEARTBEAT_SECONDS: u64 = 2;
/// How long `GET /v1/writes/next` waits for a write.
pub const NEXT_WRITE_SECONDS: u64 = 5;
/// A client closes its `GET /v1/status?watch` connection if it receives nothing for this long.
pub const WATCH_TIMEOUT_SECONDS: u64 = 7;
const _: () = assert!(
    WATCH_TIMEOUT_SECONDS > 3 * WATCH_HEARTBEAT_SECONDS,
    "a watch must survive two missed heartbeats"
);

//! The bodies of `POST` requests, and their authentication.

use std::collections::BTreeMap;
use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Body of `POST /v1/resign`, which asks the writer to step down for a planned failover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepDownRequest {
    /// The instance to promote; `None` selects the one with the best promotion tier.
    pub to: Option<String>,
    /// The epoch of the writer that should step down; `None` means any. A writer with another epoch rejects
    /// the request, so a late or duplicate request has no effect.
    pub epoch: Option<u64>,
}

/// Body of `POST /v1/pause`, which prepares an instance for a pause of its cluster, or cancels that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PauseRequest {
    /// The instance refuses new clients if it has had none for this many seconds. `None` makes it accept clients
    /// again.
    pub if_idle_seconds: Option<u64>,
}

/// Body of `POST /v1/seed`, which asks a storage node to create a base backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BaseBackupRequest {
    /// Name of the empty directory to write the base backup to, relative to the storage node's configured
    /// base backup directory.
    pub into: String,
}

/// Body of `POST /v1/moment`, which asks an archive to prepare the data of a past point in time for a
/// restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestorePointRequest {
    /// The target time, in milliseconds since the Unix epoch.
    pub moment: u64,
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

/// The settings that can be sent to a running instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceSettings {
    /// The cluster's server variables.
    pub parameters: BTreeMap<String, String>,
    /// Promotion tier, 0 (first) to 15 (single-master mode).
    pub tier: u8,
}

/// Body of `POST /v1/addresses`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AddressHints {
    /// The current IP address of each storage pod, by pod name.
    pub storage: BTreeMap<String, IpAddr>,
}

/// Returns the value of an `Authorization` header that proves knowledge of a node's private TLS key, without
/// revealing the key.
pub fn key_authorization(key_file: &[u8]) -> String {
    let digest = Sha256::new().chain_update("borealis node API").chain_update(key_file).finalize();
    format!("Bearer {}", BASE64_STANDARD.encode(digest))
}

/// Returns the value of the `Authorization` header for HTTP basic authentication (RFC 7617).
pub fn basic_authorization(user: &[u8], password: &[u8]) -> String {
    let credentials = [user, b":", password].concat();
    format!("Basic {}", BASE64_STANDARD.encode(credentials))
}

//! The membership file, which records which storage node a disk belongs to and whether it may vote
//! (`node_core::membership`).

use std::path::{Path, PathBuf};

use node_core::ids::StorageId;
use node_core::membership::DiskGeneration;
use node_core::quorum::ClusterMode;
use node_core::wire::Membership;
use serde::{Deserialize, Serialize};

use crate::disk::{self, FileError, file_error};
use crate::format_versions::{self, FormatError, VOLUME_FORMAT};

const MEMBERSHIP_FILE: &str = "volume.json";

#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path:?} is damaged: {reason}")]
    Damaged { path: PathBuf, reason: String },
    /// The disk belongs to another node, or the volume's size or mode differs from the configuration.
    #[error("{path:?} belongs to {found}, but this process is configured as {expected}")]
    IdentityMismatch { path: PathBuf, found: String, expected: String },
    #[error("the disk has a format that this build does not support")]
    Format(#[from] FormatError),
}

/// The identity recorded in the membership file. It must be the same at every start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeIdentity {
    pub(crate) cluster: String,
    pub(crate) id: StorageId,
    pub(crate) nodes: usize,
    pub(crate) mode: ClusterMode,
}

impl NodeIdentity {
    fn describe(&self) -> String {
        let mode = mode_name(self.mode);
        format!("storage node {} of {} of the {mode} cluster {}", self.id.0, self.nodes, self.cluster)
    }
}

fn mode_name(mode: ClusterMode) -> &'static str {
    match mode {
        ClusterMode::SingleMaster => "single-master",
        ClusterMode::MultiMaster => "multi-master",
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MembershipRecord {
    format: u32,
    cluster: String,
    node: u8,
    nodes: usize,
    mode: String,
    membership: String,
    /// The volume ID in hexadecimal, because not all JSON parsers support 64-bit integers.
    volume: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    generation: Option<u64>,
    /// The disk ID in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    disk: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MembershipEnvelope {
    content: MembershipRecord,
    crc32c: u32,
}

/// Reads the membership and the disk's generation from the data directory. Returns `None` if the file does
/// not exist.
pub(crate) fn load(
    dir: &Path,
    identity: &NodeIdentity,
) -> Result<Option<(Membership, DiskGeneration)>, MembershipError> {
    let path = dir.join(MEMBERSHIP_FILE);
    let Some(bytes) = disk::read_if_exists(&path)? else { return Ok(None) };
    format_versions::check_volume_file_format(&path, &bytes)?;
    let damaged = |reason: String| match format_versions::verify_volume_file(&bytes) {
        // The checksum is valid, so the file is not damaged. This build just cannot parse it.
        Some(_) => FormatError::Unreadable { path: path.clone(), reason }.into(),
        None => MembershipError::Damaged { path: path.clone(), reason },
    };
    let MembershipEnvelope { content, crc32c } =
        serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
    if checksum(&content) != crc32c {
        return Err(damaged("checksum mismatch".to_owned()));
    }
    let MembershipRecord { cluster, node, nodes, mode, membership, volume, generation, disk, .. } = content;
    let found = format!("storage node {node} of {nodes} of the {mode} cluster {cluster}");
    if found != identity.describe() {
        return Err(MembershipError::IdentityMismatch { path, found, expected: identity.describe() });
    }
    let parse = |hex: &str| u64::from_str_radix(hex, 16).map_err(|error| damaged(error.to_string()));
    let volume = parse(&volume)?;
    let generation =
        DiskGeneration { number: generation.unwrap_or(0), disk: disk.as_deref().map_or(Ok(0), parse)? };
    let membership = match membership.as_str() {
        "empty" => Membership::Empty,
        "forming" => Membership::Forming(volume),
        "member" => Membership::Member(volume),
        "lost" => Membership::Lost(volume),
        other => return Err(damaged(format!("unknown membership {other}"))),
    };
    Ok(Some((membership, generation)))
}

/// Returns the volume ID from an intact membership file, regardless of which node it belongs to.
pub(crate) fn read_volume_id(dir: &Path) -> Option<u64> {
    let MembershipEnvelope { content, crc32c } =
        serde_json::from_slice(&disk::read_if_exists(&dir.join(MEMBERSHIP_FILE)).ok()??).ok()?;
    let volume = u64::from_str_radix(&content.volume, 16).ok()?;
    // A volume ID of 0 means that the disk is empty, or has lost its data and does not know which volume it
    // belonged to.
    (checksum(&content) == crc32c && volume != 0).then_some(volume)
}

/// Replaces the membership file atomically and durably.
pub(crate) fn store(
    dir: &Path,
    identity: &NodeIdentity,
    membership: Membership,
    generation: DiskGeneration,
) -> Result<(), MembershipError> {
    let (name, volume) = match membership {
        Membership::Empty => ("empty", 0),
        Membership::Forming(volume) => ("forming", volume),
        Membership::Member(volume) => ("member", volume),
        Membership::Lost(volume) => ("lost", volume),
    };
    let content = MembershipRecord {
        format: VOLUME_FORMAT,
        cluster: identity.cluster.clone(),
        node: identity.id.0,
        nodes: identity.nodes,
        mode: mode_name(identity.mode).to_owned(),
        membership: name.to_owned(),
        volume: format!("{volume:016x}"),
        generation: Some(generation.number),
        disk: Some(format!("{:016x}", generation.disk)),
    };
    let crc32c = checksum(&content);
    let bytes = serde_json::to_vec_pretty(&MembershipEnvelope { content, crc32c })
        .expect("the membership serializes to JSON");
    let path = dir.join(MEMBERSHIP_FILE);
    Ok(node_atomic_file::write(&path, bytes).map_err(file_error("write", &path))?)
}

fn checksum(content: &MembershipRecord) -> u32 {
    crc32c::crc32c(&serde_json::to_vec(content).expect("the membership serializes to JSON"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Membership::{Empty, Forming, Lost, Member};

    fn identity() -> NodeIdentity {
        NodeIdentity {
            cluster: "shop".to_owned(),
            id: StorageId(1),
            nodes: 3,
            mode: ClusterMode::SingleMaster,
        }
    }

    #[test]
    fn membership_file_round_trips() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert!(matches!(load(dir.path(), &identity()), Ok(None)));
        for membership in [Empty, Forming(u64::MAX), Member(1), Lost(0)] {
            let generation = DiskGeneration { number: 3, disk: u64::MAX };
            store(dir.path(), &identity(), membership, generation).expect("store");
            assert_eq!(load(dir.path(), &identity()).expect("load"), Some((membership, generation)));
        }
    }

    #[test]
    fn corrupted_file_and_other_nodes_file_are_rejected() {
        let dir = tempfile::tempdir().expect("temp dir");
        store(dir.path(), &identity(), Lost(5), DiskGeneration::default()).expect("store");
        let other = NodeIdentity { id: StorageId(2), ..identity() };
        assert!(matches!(load(dir.path(), &other), Err(MembershipError::IdentityMismatch { .. })));
        let other = NodeIdentity { mode: ClusterMode::MultiMaster, ..identity() };
        assert!(matches!(load(dir.path(), &other), Err(MembershipError::IdentityMismatch { .. })));
        let path = dir.path().join(MEMBERSHIP_FILE);
        let text = std::fs::read_to_string(&path).expect("read");
        std::fs::write(&path, text.replace("lost", "member")).expect("write");
        assert!(matches!(load(dir.path(), &identity()), Err(MembershipError::Damaged { .. })));
    }
}

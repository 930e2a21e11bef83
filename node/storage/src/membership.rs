//! What this disk says of itself: which node's it is, and whether that may vote (`node_core::membership`).

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use node_core::ids::StorageId;
use node_core::membership::Generation;
use node_core::quorum::Mode;
use node_core::wire::Membership;
use serde::{Deserialize, Serialize};

use crate::disk::{self, FileError, failed};
use crate::formats::{self, FormatError, VOLUME_FORMAT};

const FILE: &str = "volume.json";

#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path:?} is damaged: {reason}")]
    Damaged { path: PathBuf, reason: String },
    /// The disk is another node's, or the volume has another shape.
    #[error("{path:?} belongs to {found}, but this is {wanted}")]
    Foreign { path: PathBuf, found: String, wanted: String },
    #[error("the disk has a format that this build does not read")]
    Format(#[from] FormatError),
}

/// What the file says besides the membership; must be the same at every start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) cluster: String,
    pub(crate) id: StorageId,
    pub(crate) nodes: usize,
    pub(crate) mode: Mode,
}

impl Place {
    fn describe(&self) -> String {
        let mode = mode_name(self.mode);
        format!("storage node {} of {} of the {mode} cluster {}", self.id.0, self.nodes, self.cluster)
    }
}

fn mode_name(mode: Mode) -> &'static str {
    match mode {
        Mode::SingleMaster => "single-master",
        Mode::MultiMaster => "multi-master",
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    format: u32,
    cluster: String,
    node: u8,
    nodes: usize,
    mode: String,
    membership: String,
    /// Hexadecimal, since JSON numbers do not hold 64 bits everywhere.
    volume: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    generation: Option<u64>,
    /// Hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    disk: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Checked {
    content: Content,
    crc32c: u32,
}

/// Reads the membership and the disk's generation from the data directory; `None` if there is no file.
pub(crate) fn load(dir: &Path, place: &Place) -> Result<Option<(Membership, Generation)>, MembershipError> {
    let path = dir.join(FILE);
    let Some(bytes) = disk::read(&path)? else { return Ok(None) };
    formats::check_volume(&path, &bytes)?;
    let damaged = |reason: String| match formats::intact_volume(&bytes) {
        // Not what the disk lost, but what this build does not know.
        Some(_) => FormatError::Unreadable { path: path.clone(), reason }.into(),
        None => MembershipError::Damaged { path: path.clone(), reason },
    };
    let Checked { content, crc32c } =
        serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
    if checksum(&content) != crc32c {
        return Err(damaged("its checksum is wrong".to_owned()));
    }
    let Content { cluster, node, nodes, mode, membership, volume, generation, disk, .. } = content;
    let found = format!("storage node {node} of {nodes} of the {mode} cluster {cluster}");
    if found != place.describe() {
        return Err(MembershipError::Foreign { path, found, wanted: place.describe() });
    }
    let parse = |hex: &str| u64::from_str_radix(hex, 16).map_err(|error| damaged(error.to_string()));
    let volume = parse(&volume)?;
    let generation =
        Generation { number: generation.unwrap_or(0), disk: disk.as_deref().map_or(Ok(0), parse)? };
    let membership = match membership.as_str() {
        "empty" => Membership::Empty,
        "forming" => Membership::Forming(volume),
        "member" => Membership::Member(volume),
        "lost" => Membership::Lost(volume),
        other => return Err(damaged(format!("unknown membership {other}"))),
    };
    Ok(Some((membership, generation)))
}

/// The identity of the volume that an intact membership file names, whichever node's file it is.
pub(crate) fn volume_on(dir: &Path) -> Option<u64> {
    let Checked { content, crc32c } = serde_json::from_slice(&disk::read(&dir.join(FILE)).ok()??).ok()?;
    let volume = u64::from_str_radix(&content.volume, 16).ok()?;
    // 0 is an empty disk, or one that does not know which volume it has lost.
    (checksum(&content) == crc32c && volume != 0).then_some(volume)
}

/// Replaces the file, atomically and durably.
pub(crate) fn store(
    dir: &Path,
    place: &Place,
    membership: Membership,
    generation: Generation,
) -> Result<(), MembershipError> {
    let (name, volume) = match membership {
        Membership::Empty => ("empty", 0),
        Membership::Forming(volume) => ("forming", volume),
        Membership::Member(volume) => ("member", volume),
        Membership::Lost(volume) => ("lost", volume),
    };
    let content = Content {
        format: VOLUME_FORMAT,
        cluster: place.cluster.clone(),
        node: place.id.0,
        nodes: place.nodes,
        mode: mode_name(place.mode).to_owned(),
        membership: name.to_owned(),
        volume: format!("{volume:016x}"),
        generation: Some(generation.number),
        disk: Some(format!("{:016x}", generation.disk)),
    };
    let crc32c = checksum(&content);
    let bytes = serde_json::to_vec_pretty(&Checked { content, crc32c }).expect("plain data becomes JSON");
    let path = dir.join(FILE);
    let temporary = dir.join("volume.json.new");
    let write = || {
        let mut file = File::create(&temporary)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        std::fs::rename(&temporary, &path)?;
        disk::sync_dir(dir)
    };
    Ok(write().map_err(failed("write", &path))?)
}

fn checksum(content: &Content) -> u32 {
    crc32c::crc32c(&serde_json::to_vec(content).expect("plain data becomes JSON"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Membership::{Empty, Forming, Lost, Member};

    fn place() -> Place {
        Place { cluster: "shop".to_owned(), id: StorageId(1), nodes: 3, mode: Mode::SingleMaster }
    }

    #[test]
    fn the_file_gives_back_what_was_stored() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert!(matches!(load(dir.path(), &place()), Ok(None)));
        for membership in [Empty, Forming(u64::MAX), Member(1), Lost(0)] {
            let generation = Generation { number: 3, disk: u64::MAX };
            store(dir.path(), &place(), membership, generation).expect("store");
            assert_eq!(load(dir.path(), &place()).expect("load"), Some((membership, generation)));
        }
    }

    #[test]
    fn a_changed_file_and_another_nodes_file_are_refused() {
        let dir = tempfile::tempdir().expect("temp dir");
        store(dir.path(), &place(), Lost(5), Generation::default()).expect("store");
        let other = Place { id: StorageId(2), ..place() };
        assert!(matches!(load(dir.path(), &other), Err(MembershipError::Foreign { .. })));
        let other = Place { mode: Mode::MultiMaster, ..place() };
        assert!(matches!(load(dir.path(), &other), Err(MembershipError::Foreign { .. })));
        let path = dir.path().join(FILE);
        let text = std::fs::read_to_string(&path).expect("read");
        std::fs::write(&path, text.replace("lost", "member")).expect("write");
        assert!(matches!(load(dir.path(), &place()), Err(MembershipError::Damaged { .. })));
    }
}

//! A disk that is to begin from a moment of an archive: it is given that before its storage node starts.
//!
//! ```text
//! DIR/begun      which beginnings the disk has had, each in a line: none comes twice
//! DIR/seed.new   what has come of a seed
//! DIR/founder    the volume that this disk joins at its first start, without waiting for the other disks
//! ```
//!
//! In a backtrack, every disk derives the new volume's identity from the name of the beginning. A disk that still holds the
//! previous volume has never voted in the new one, so it is a member at once, and a write quorum of such disks can serve. An
//! empty disk may be the replacement of one that has voted, so it is readmitted instead.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use node_archive::Moment;
use xxhash_rust::xxh3::xxh3_64;

use crate::certificates::Certificates;
use crate::disk::{self, removed, sync_dir};
use crate::membership;
use crate::repair;
use crate::seed;
use crate::transfer::{TransferError, fetch};

/// The beginnings that a disk has had.
const BEGUN: &str = "begun";
const NEW: &str = "seed.new";
const FOUNDER: &str = "founder";

#[derive(Clone, Debug)]
pub struct Beginning {
    /// `host:port` of the archive.
    pub archive: String,
    /// Of the cluster whose archive it is.
    pub cluster: String,
    pub certificates: Option<Arc<Certificates>>,
    pub moment: Moment,
    /// Tells it from others.
    pub name: String,
    /// What the disk holds goes. Otherwise it has to be empty.
    pub replaces: bool,
    /// The other disks have already formed the volume. A disk that `replaces` its contents is only erased, and is then
    /// readmitted from them, so it does not need the archive.
    pub formed: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum BeginningError {
    #[error(
        "the disk holds another volume, which would be lost: remove the claims of the former cluster, or choose another name"
    )]
    Used,
    #[error("the archive {address} does not give the moment")]
    Transfer { address: String, source: TransferError },
    #[error("cannot use the disk {0:?}")]
    Disk(PathBuf, #[source] io::Error),
}

impl Beginning {
    /// Gives the disk what it begins from, unless it has had that. Whatever ends it in between, it can be done again.
    pub async fn place(&self, dir: &Path) -> Result<(), BeginningError> {
        let failed = |error| BeginningError::Disk(dir.to_owned(), error);
        let begun = disk::read(&dir.join(BEGUN)).map_err(|error| failed(error.source))?;
        let mut begun = String::from_utf8_lossy(&begun.unwrap_or_default()).into_owned();
        if begun.lines().any(|name| name == self.name) {
            return Ok(());
        }
        begun.extend([&self.name, "\n"]);
        if !self.replaces && dir.join("volume.json").exists() {
            return Err(BeginningError::Used);
        }
        let (volume, held) = (self.volume(), membership::volume_on(dir));
        if self.replaces && held == Some(volume) {
            // This disk was readmitted to the new volume.
            return write_durably(dir, BEGUN, &begun).map_err(failed);
        }
        if self.replaces && self.formed {
            tracing::warn!(cluster = self.cluster, "this disk has missed a backtrack and is erased");
            removed(std::fs::remove_dir_all(dir.join(NEW))).map_err(failed)?;
            let erased = forget_founder(dir).and_then(|()| erase(dir));
            return erased.and_then(|()| write_durably(dir, BEGUN, &begun)).map_err(failed);
        }
        let (address, new) = (self.archive.clone(), dir.join(NEW));
        let known = self.certificates.as_deref();
        let fetched = fetch(&address, &self.cluster, known, self.moment.0, &new).await;
        let seed = fetched.map_err(|source| BeginningError::Transfer { address, source })?;
        tracing::info!(cluster = self.cluster, bytes = seed.about().bytes(), "the snapshot has come");
        // Written first: it replaces the evidence of the previous volume if this process is interrupted.
        if self.replaces && held.is_some() {
            write_durably(dir, FOUNDER, &format!("{volume:016x}")).map_err(failed)?;
        } else if founded_volume(dir).map_err(failed)? != Some(volume) {
            forget_founder(dir).map_err(failed)?;
        }
        replace(dir, &new, &begun).map_err(failed)
    }

    /// The identity of the volume that a backtrack creates. It must be the same in every release.
    fn volume(&self) -> u64 {
        xxh3_64(format!("{} {}", self.cluster, self.name).as_bytes())
    }
}

/// The volume that the disk is a founding member of, until its first start.
pub(crate) fn founded_volume(dir: &Path) -> io::Result<Option<u64>> {
    let text = disk::read(&dir.join(FOUNDER)).map_err(|error| error.source)?;
    Ok(text.and_then(|text| u64::from_str_radix(std::str::from_utf8(&text).ok()?, 16).ok()))
}

pub(crate) fn forget_founder(dir: &Path) -> io::Result<()> {
    removed(std::fs::remove_file(dir.join(FOUNDER)))?;
    sync_dir(dir)
}

/// Puts the seed in the place of what the disk holds.
fn replace(dir: &Path, new: &Path, begun: &str) -> io::Result<()> {
    erase(dir)?;
    std::fs::rename(new, dir.join(seed::DIR))?;
    sync_dir(dir)?;
    write_durably(dir, BEGUN, begun)
}

fn erase(dir: &Path) -> io::Result<()> {
    // Without the first of them the others are nobody's, should this be the last that happens.
    for old in ["volume.json", "log", "records", "rows", seed::DIR] {
        let path = dir.join(old);
        removed(if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) })?;
        sync_dir(dir)?;
    }
    repair::clear(dir)
}

fn write_durably(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let written = dir.join(format!("{name}.new"));
    std::fs::write(&written, text)?;
    File::open(&written)?.sync_all()?;
    std::fs::rename(&written, dir.join(name))?;
    sync_dir(dir)
}

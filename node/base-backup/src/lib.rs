//! Seeds: the rows of a volume at one vector, as files from which other volumes begin (`docs/rfcs/0012-seeds.md`).
//!
//! ```text
//! DIR/seed.json   what it is, and every file with its size and checksum; comes last, so that a seed without it is none
//! DIR/rows/       the files of a storage node's row store
//! ```
//!
//! Files that nobody ever writes again are shared by hard links, between a seed, whatever it was made of and whatever begins
//! from it; where the file system cannot do that they are copied. All others are copied always. As one file ([`Seed::pack`])
//! a seed is `seed.json` and its files one after the other.
//!
//! Invariants:
//! - A build reads every format up to its own. What is newer or damaged is refused, and nothing has been changed.
//! - No existing file is opened for writing, because it may be a hard link into another cluster.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod about;
mod files;
mod make;
mod pack;
#[cfg(test)]
mod tests;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub use about::{About, FORMAT, Part};
pub use make::Maker;

use files::{failed, link_or_copy, sync_all};

/// The file that says what a seed is.
pub const ABOUT: &str = "seed.json";

#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    #[error("there is no snapshot in {0:?}")]
    Absent(PathBuf),
    #[error(
        "{path:?} was made by a newer version (its format is {found}, and this one reads formats up to {supported}): use \
         that version or a newer one; nothing has been changed"
    )]
    Newer { path: PathBuf, found: u64, supported: u32 },
    #[error("{path:?} is damaged: {reason}; nothing has been changed")]
    Damaged { path: PathBuf, reason: String },
    #[error("there is no room to {action} {path:?}")]
    Full { action: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot {action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
}

/// A seed in a directory.
#[derive(Clone, Debug)]
pub struct Seed {
    dir: PathBuf,
    about: About,
}

impl Seed {
    /// Reads what a seed is, and looks whether its files are there.
    pub fn open(dir: &Path) -> Result<Seed, SeedError> {
        let path = dir.join(ABOUT);
        let text = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(SeedError::Absent(dir.to_owned()));
            }
            read => read.map_err(failed("read", &path))?,
        };
        let seed = Seed { dir: dir.to_owned(), about: About::read(&path, &text)? };
        for part in &seed.about.files {
            let path = seed.dir.join(&part.path);
            let reason = match std::fs::metadata(&path) {
                Ok(found) if found.len() == part.bytes => continue,
                Ok(found) => format!("it has {} bytes instead of {}", found.len(), part.bytes),
                Err(error) => error.to_string(),
            };
            return Err(SeedError::Damaged { path, reason });
        }
        Ok(seed)
    }
    pub fn about(&self) -> &About {
        &self.about
    }
    pub fn dir(&self) -> &Path {
        &self.dir
    }
    /// Reads every file and compares its checksum.
    pub fn verify(&self) -> Result<(), SeedError> {
        files::verify(&self.dir, &self.about.files)
    }
    /// Puts the seed into another directory, which is made. There it is one once this returns.
    pub fn place(&self, into: &Path) -> Result<(), SeedError> {
        if files::is_same(&self.dir, into) {
            return Ok(());
        }
        // If this is interrupted, the directory must not pass for the seed that it held before.
        files::unlink(&into.join(ABOUT))?;
        self.lay(into)?;
        self.about.write(into)
    }
    /// Puts the seed's files into the directory of a new row store. Files of an earlier attempt are replaced, and
    /// every file that is copied is verified.
    pub fn lay(&self, into: &Path) -> Result<(), SeedError> {
        let mut synced = files::directories(into, &self.about.files)?;
        for part in &self.about.files {
            let (from, to) = (self.dir.join(&part.path), into.join(&part.path));
            let linked = part.shared && link_or_copy(&from, &to, part.checksum)?;
            if !part.shared {
                files::copy(&from, &to, part.checksum)?;
            }
            if !linked {
                synced.push(to);
            }
        }
        // Files before the directories that name them.
        synced.reverse();
        sync_all(synced)
    }
    /// Says with which manifest the cluster ran.
    pub fn describe(&mut self, manifest: String) -> Result<(), SeedError> {
        self.about.manifest = Some(manifest);
        let (path, new) = (self.dir.join(ABOUT), self.dir.join("seed.json.new"));
        files::create(&new)?.write_all(&self.about.text()).map_err(failed("write", &new))?;
        sync_all([new.clone()])?;
        std::fs::rename(&new, &path).map_err(failed("write", &path))?;
        sync_all([self.dir.clone()])
    }
    /// How much room would be free without it: what nobody else has a link to.
    pub fn own_bytes(&self) -> u64 {
        use std::os::unix::fs::MetadataExt;
        let own =
            |part: &&Part| std::fs::metadata(self.dir.join(&part.path)).is_ok_and(|found| found.nlink() == 1);
        self.about.files.iter().filter(own).map(|part| part.bytes).sum()
    }
}

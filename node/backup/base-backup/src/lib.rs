//! Base backups: the rows of a volume at one version vector, stored as files from which a new volume can be
//! bootstrapped (`docs/rfcs/0012-base-backups.md`).
//!
//! ```text
//! DIR/seed.json   the manifest, with the size and checksum of every file; written last, so it marks a complete backup
//! DIR/rows/       the files of a storage node's row store
//! ```
//!
//! Immutable files are hard-linked between a base backup, its source and the volumes restored from it, or
//! copied if the file system cannot link them. All other files are always copied. In single-file form
//! ([`BaseBackup::pack`]), a base backup is the manifest followed by its files.
//!
//! Invariants:
//! - A build reads every format version up to its own. A newer or damaged backup is rejected without changing
//!   anything.
//! - No existing file is opened for writing, because it may be a hard link into another cluster.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod builder;
mod files;
mod manifest;
mod single_file_format;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};

pub use builder::BaseBackupBuilder;
pub use manifest::{BACKUP_FORMAT, BackupFile, BackupManifest};

use files::{file_error, link_or_copy, sync_all};

/// File name of a base backup's manifest.
pub const MANIFEST_FILE: &str = "seed.json";

#[derive(Debug, thiserror::Error)]
pub enum BaseBackupError {
    #[error("there is no snapshot in {0:?}")]
    NotFound(PathBuf),
    #[error(
        "{path:?} was created by a newer version (it has format {found}, and this build supports formats up to {supported}): use that version or a newer one; nothing has been changed"
    )]
    NewerFormat { path: PathBuf, found: u64, supported: u32 },
    #[error("{path:?} is damaged: {reason}; nothing has been changed")]
    Damaged { path: PathBuf, reason: String },
    #[error("not enough disk space to {action} {path:?}")]
    DiskFull { action: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot {action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
}

/// A base backup stored in a directory.
#[derive(Clone, Debug)]
pub struct BaseBackup {
    dir: PathBuf,
    manifest: BackupManifest,
}

impl BaseBackup {
    /// Reads the manifest and checks that every file exists with the expected size.
    pub fn open(dir: &Path) -> Result<BaseBackup, BaseBackupError> {
        let path = dir.join(MANIFEST_FILE);
        let text = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(BaseBackupError::NotFound(dir.to_owned()));
            }
            read => read.map_err(file_error("read", &path))?,
        };
        let backup = BaseBackup { dir: dir.to_owned(), manifest: BackupManifest::parse(&path, &text)? };
        for part in &backup.manifest.files {
            let path = backup.dir.join(&part.path);
            let reason = match std::fs::metadata(&path) {
                Ok(found) if found.len() == part.bytes => continue,
                Ok(found) => format!("its size is {} bytes instead of {}", found.len(), part.bytes),
                Err(error) => error.to_string(),
            };
            return Err(BaseBackupError::Damaged { path, reason });
        }
        Ok(backup)
    }
    pub fn manifest(&self) -> &BackupManifest {
        &self.manifest
    }
    pub fn dir(&self) -> &Path {
        &self.dir
    }
    /// Reads every file and verifies its checksum.
    pub fn verify(&self) -> Result<(), BaseBackupError> {
        files::verify(&self.dir, &self.manifest.files)
    }
    /// Copies the base backup, including its manifest, into a directory, which is created if necessary.
    pub fn copy_to(&self, into: &Path) -> Result<(), BaseBackupError> {
        if files::is_same_file(&self.dir, into) {
            return Ok(());
        }
        // Remove any old manifest first, so that an interrupted copy is not mistaken for the directory's
        // previous backup.
        files::unlink(&into.join(MANIFEST_FILE))?;
        self.restore_files(into)?;
        self.manifest.write(into)
    }
    /// Links or copies the data files into the directory of a new row store. Files from an earlier attempt
    /// are replaced, and every copied file is verified.
    pub fn restore_files(&self, into: &Path) -> Result<(), BaseBackupError> {
        let mut synced = files::create_directories(into, &self.manifest.files)?;
        for part in &self.manifest.files {
            let (from, to) = (self.dir.join(&part.path), into.join(&part.path));
            let linked = part.shared && link_or_copy(&from, &to, part.checksum)?;
            if !part.shared {
                files::copy_verified(&from, &to, part.checksum)?;
            }
            if !linked {
                synced.push(to);
            }
        }
        // Sync files before the directories that contain them.
        synced.reverse();
        sync_all(synced)
    }
    /// Records the source cluster's Kubernetes manifest in the base backup.
    pub fn set_cluster_manifest(&mut self, manifest: String) -> Result<(), BaseBackupError> {
        self.manifest.cluster_manifest = Some(manifest);
        self.manifest.write(&self.dir)
    }
    /// Returns the disk space that deleting this base backup would free: the size of the files that have no
    /// other hard link.
    pub fn exclusive_bytes(&self) -> u64 {
        use std::os::unix::fs::MetadataExt;
        let is_exclusive = |part: &&BackupFile| {
            std::fs::metadata(self.dir.join(&part.path)).is_ok_and(|found| found.nlink() == 1)
        };
        self.manifest.files.iter().filter(is_exclusive).map(|part| part.bytes).sum()
    }
}

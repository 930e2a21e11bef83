//! Creation of base backups.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::files::{checksum, create_file, file_error, link_or_copy, sync_all};
use crate::{BackupFile, BackupManifest, BaseBackup, BaseBackupError};

/// Builds a base backup in an existing, empty directory.
pub struct BaseBackupBuilder {
    dir: PathBuf,
    files: Vec<BackupFile>,
    /// Files and directories that have been created but not yet synced.
    new: Vec<PathBuf>,
}

impl BaseBackupBuilder {
    pub fn new(dir: &Path) -> BaseBackupBuilder {
        BaseBackupBuilder { dir: dir.to_owned(), files: Vec::new(), new: Vec::new() }
    }
    fn prepare_path(&mut self, path: &str) -> Result<PathBuf, BaseBackupError> {
        let target = self.dir.join(path);
        let inner = target.parent().expect("a file path has a parent directory").to_owned();
        if !self.new.contains(&inner) {
            fs::create_dir_all(&inner).map_err(file_error("create", &inner))?;
            self.new.push(inner);
        }
        Ok(target)
    }
    /// Adds an immutable file with a known checksum, as a hard link if possible.
    pub fn link_file(&mut self, from: &Path, path: String, checksum: u128) -> Result<(), BaseBackupError> {
        let target = self.prepare_path(&path)?;
        if !link_or_copy(from, &target, checksum)? {
            self.new.push(target.clone());
        }
        let bytes = fs::metadata(&target).map_err(file_error("read", &target))?.len();
        self.files.push(BackupFile { path, bytes, checksum, shared: true });
        Ok(())
    }
    /// Writes a small file with the given content into the backup.
    pub fn write_file(&mut self, path: String, content: &[u8]) -> Result<(), BaseBackupError> {
        let target = self.prepare_path(&path)?;
        create_file(&target)?.write_all(content).map_err(file_error("write", &target))?;
        self.new.push(target);
        self.files.push(BackupFile {
            path,
            bytes: content.len() as u64,
            checksum: checksum(content),
            shared: false,
        });
        Ok(())
    }
    /// Syncs all files and writes the manifest. The file list of `manifest` is replaced by the files that
    /// were added.
    pub fn finish(self, manifest: BackupManifest) -> Result<BaseBackup, BaseBackupError> {
        sync_all(self.new.into_iter().rev())?;
        let manifest = BackupManifest { files: self.files, ..manifest };
        manifest.write(&self.dir)?;
        Ok(BaseBackup { dir: self.dir, manifest })
    }
}

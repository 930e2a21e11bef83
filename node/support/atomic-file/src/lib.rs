//! Replaces a file atomically and durably: a reader sees the old or the new contents, even after a power loss.
//!
//! The new contents are written to `PATH.part`, which a crash can leave behind and the next write replaces. Writers
//! of the same path must therefore not run concurrently.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use node_os::file::sync_all;

/// Creates or replaces a file.
pub fn write(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    AtomicFile::create(path)?.commit_contents(contents.as_ref())
}

/// Creates or replaces a file that only its owner can read.
pub fn write_private(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    AtomicFile::create_private(path)?.commit_contents(contents.as_ref())
}

/// Makes a directory's entries durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    sync_all(&File::open(dir)?)
}

/// The next contents of a file, for writers that stream them. They are discarded unless they are committed.
#[derive(Debug)]
pub struct AtomicFile {
    file: File,
    path: PathBuf,
    temporary_path: PathBuf,
    is_renamed: bool,
}

impl AtomicFile {
    /// Starts a file with the default permissions.
    pub fn create(path: &Path) -> io::Result<AtomicFile> {
        AtomicFile::create_with_mode(path, 0o666)
    }

    /// Starts a file that only its owner can read.
    pub fn create_private(path: &Path) -> io::Result<AtomicFile> {
        AtomicFile::create_with_mode(path, 0o600)
    }

    fn create_with_mode(path: &Path, mode: u32) -> io::Result<AtomicFile> {
        let temporary_path = path.with_added_extension("part");
        // A leftover file would keep its permissions. If it cannot be removed, `create_new` fails.
        let _ = fs::remove_file(&temporary_path);
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary_path)?;
        Ok(AtomicFile { file, path: path.to_owned(), temporary_path, is_renamed: false })
    }

    /// Returns the file to write the contents to.
    pub fn as_file(&self) -> &File {
        &self.file
    }

    /// Replaces the file with the written contents.
    pub fn commit(mut self) -> io::Result<()> {
        sync_all(&self.file)?;
        fs::rename(&self.temporary_path, &self.path)?;
        self.is_renamed = true;
        // The parent of a bare file name is the empty path.
        sync_dir(self.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new(".")))
    }

    fn commit_contents(mut self, contents: &[u8]) -> io::Result<()> {
        self.file.write_all(contents)?;
        self.commit()
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        if !self.is_renamed {
            let _ = fs::remove_file(&self.temporary_path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn abandoned_write_leaves_only_the_old_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state.json");
        write(&path, "old").unwrap();
        AtomicFile::create(&path).unwrap().as_file().write_all(b"new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn leftover_of_a_crash_affects_neither_contents_nor_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("password");
        fs::write(dir.path().join("password.part"), "leftover").unwrap();
        write_private(&path, "new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
    }
}

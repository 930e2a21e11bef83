//! Keeps a container's sockets out of its data directory, which may be a folder that a Mac shares with the container
//! engine. There, the socket of a killed server cannot be deleted.
//!
//! ```text
//! DATA_DIR/run/sockets  ─▶  TMPDIR/borealis-sockets-XXXXXX/
//!                               data-dir  ─▶  DATA_DIR
//!                               control.sock, clusters/NAME/control.sock, …
//! ```
//! The link applies only while the other one leads back, so a copy of the data directory cannot control the original.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::data_dir::DataDir;

const LINK: &str = "sockets";
const BACK_LINK: &str = "data-dir";

/// Dropping it deletes the directory and the link.
pub(crate) struct SocketDir {
    dir: TempDir,
    link: PathBuf,
}

impl SocketDir {
    /// Replaces the socket directory of a data directory, which the caller has locked.
    pub(crate) fn create(layout: &DataDir) -> io::Result<Self> {
        let link = layout.run_dir().join(LINK);
        Self::remove_stale(layout);
        let mut builder = tempfile::Builder::new();
        builder.prefix("borealis-sockets-").permissions(Permissions::from_mode(0o700));
        // A container with a read-only root file system can still write to /dev/shm.
        let dir =
            builder.tempdir().or_else(|error| builder.tempdir_in(node_os::host::MEMORY_DIR.ok_or(error)?))?;
        symlink(layout.root(), dir.path().join(BACK_LINK))?;
        symlink(dir.path(), &link)?;
        Ok(Self { dir, link })
    }

    /// Removes the directory and the link of a killed server, if there are any. The caller has locked `layout`.
    pub(crate) fn remove_stale(layout: &DataDir) {
        _ = find(layout.root()).map(fs::remove_dir_all);
        _ = fs::remove_file(layout.run_dir().join(LINK));
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }
}

impl Drop for SocketDir {
    fn drop(&mut self) {
        // `down` has already removed it.
        _ = fs::remove_file(&self.link);
    }
}

/// Returns where the socket with this path in a data directory really is. The clusters inside a container's data
/// directory share its socket directory.
pub(crate) fn resolve(socket: &Path) -> PathBuf {
    // Other users can create a `run` directory in an ancestor such as /tmp.
    let owner = |dir: &Path| fs::symlink_metadata(DataDir::at(dir).ok()?.run_dir()).ok().map(|it| it.uid());
    let own = socket.parent().and_then(owner);
    let mut dirs = socket.ancestors().skip(1).filter(|dir| own.is_some() && owner(dir) == own);
    let relocated = dirs.find_map(|dir| Some(find(dir)?.join(socket.strip_prefix(dir).ok()?)));
    relocated.unwrap_or_else(|| socket.to_owned())
}

fn find(data_dir: &Path) -> Option<PathBuf> {
    let dir = fs::read_link(DataDir::at(data_dir).ok()?.run_dir().join(LINK)).ok()?;
    (dir.join(BACK_LINK).canonicalize().ok()? == data_dir.canonicalize().ok()?).then_some(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data_dir(path: &Path) -> DataDir {
        let layout = DataDir::at(path).unwrap();
        layout.create_and_lock().unwrap();
        layout
    }

    #[test]
    fn sockets_of_all_clusters_move_while_the_directory_exists() {
        let parent = tempfile::tempdir().unwrap();
        let (top, member) = (data_dir(parent.path()), data_dir(&parent.path().join("clusters/green")));
        let (killed, sockets) = (SocketDir::create(&top).unwrap(), SocketDir::create(&top).unwrap());
        assert!(!killed.path().exists());
        assert_eq!(resolve(&top.control_socket()), sockets.path().join("control.sock"));
        assert_eq!(resolve(&member.control_socket()), sockets.path().join("clusters/green/control.sock"));
        drop(sockets);
        assert_eq!(resolve(&top.control_socket()), top.control_socket());
    }

    #[test]
    fn copy_of_the_data_directory_does_not_reach_the_original() {
        let parent = tempfile::tempdir().unwrap();
        let [original, copy] = ["original", "copy"].map(|name| data_dir(&parent.path().join(name)));
        let sockets = SocketDir::create(&original).unwrap();
        symlink(sockets.path(), copy.run_dir().join(LINK)).unwrap();
        assert_eq!(resolve(&copy.control_socket()), copy.control_socket());
        let _of_copy = SocketDir::create(&copy).unwrap();
        assert!(sockets.path().exists());
    }
}

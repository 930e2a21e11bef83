//! Chooses a container's data directory, and prepares directories for the user that runs the cluster.

use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use crate::data_dir::{DataDir, DataDirError};

/// Returns the data directory, and a warning if it is not the one that the option `datadir` requests.
///
/// Earlier releases ignored the option, and containers created by them must still find their data. The option
/// is therefore ignored if only the default directory holds a cluster.
pub(super) fn choose_data_dir(
    default_dir: &Path,
    requested: Option<&Path>,
) -> Result<(DataDir, Option<String>), DataDirError> {
    let default_dir = DataDir::at(default_dir)?;
    let Some(requested) = requested else { return Ok((default_dir, None)) };
    let requested = DataDir::at(requested)?;
    if requested.has_metadata_file() || !default_dir.has_metadata_file() {
        return Ok((requested, None));
    }
    let warning = format!(
        "datadir {:?} has no effect, because {:?} already holds a cluster; to move the cluster, stop the container and move all its files",
        requested.root(),
        default_dir.root()
    );
    Ok((default_dir, Some(warning)))
}

/// Creates the data directory if necessary, and makes `user` the owner of everything in it.
pub(super) fn create_for_user(dir: &Path, user: u32) -> io::Result<()> {
    std::fs::create_dir_all(dir)?;
    chown_recursively(&dir.canonicalize()?, user)
}

/// Lets `user` create the Unix socket. An existing directory changes its owner only if it is empty, like a new
/// volume, so that `--socket=/etc/mysql.sock` does not give away `/etc`.
pub(super) fn prepare_socket_dir(socket: &Path, user: u32) -> io::Result<()> {
    let Some(dir) = socket.parent() else { return Ok(()) };
    std::fs::create_dir_all(dir)?;
    if std::fs::read_dir(dir)?.next().is_none() {
        lchown(dir.canonicalize()?, Some(user), Some(user))?;
    }
    Ok(())
}

fn chown_recursively(path: &Path, user: u32) -> io::Result<()> {
    let metadata = std::fs::symlink_metadata(path)?;
    if metadata.uid() != user
        && let Err(error) = lchown(path, Some(user), Some(user))
        // Some mounted file systems have no owners, and single files may be mounted read-only.
        && !matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
    {
        return Err(error);
    }
    if metadata.is_dir() {
        for entry in std::fs::read_dir(path)? {
            chown_recursively(&entry?.path(), user)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn datadir_applies_unless_it_would_hide_an_existing_cluster() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let chosen = |requested: &str| {
            let (layout, warning) =
                choose_data_dir(&dir.path().join("usual"), Some(&dir.path().join(requested)))
                    .expect("chosen");
            (
                layout.root().strip_prefix(dir.path()).expect("it is inside").display().to_string(),
                warning.is_some(),
            )
        };
        let create = |file: &str| {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().expect("it has one"))
                .and_then(|()| fs::write(path, ""))
                .expect("written");
        };
        assert_eq!(chosen("new"), ("new".to_owned(), false));
        create("usual/playground.json");
        assert_eq!(chosen("new"), ("usual".to_owned(), true));
        assert_eq!(chosen("usual/"), ("usual".to_owned(), false));
        create("new/playground.json");
        assert_eq!(chosen("new"), ("new".to_owned(), false));
    }
}

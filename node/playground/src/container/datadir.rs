//! Chooses a container's data directory when the MySQL option `datadir` is set.
//!
//! Earlier releases ignored the option, and containers created by them must still find their data. The option
//! is therefore ignored, with a warning, if the default directory already holds a cluster or if the requested
//! directory is unusable.

use std::path::Path;

use crate::data_dir::{DataDir, DataDirError};

/// Returns the data directory, and a warning if it is not the requested one.
pub(super) fn choose_data_dir(
    default_dir: &Path,
    requested: Option<&str>,
) -> Result<(DataDir, Option<String>), DataDirError> {
    let default_dir = DataDir::at(default_dir)?;
    let Some(requested) = requested else { return Ok((default_dir, None)) };
    let requested = DataDir::at(Path::new(requested))?;
    if requested.root() == default_dir.root() || requested.has_metadata_file() {
        return Ok((requested, None));
    }
    let reason = match default_dir.has_metadata_file() {
        true => {
            "that directory already holds a cluster; to move it, stop the container and move all its files"
                .to_owned()
        }
        false => match requested.create_and_lock() {
            Ok(_) | Err(DataDirError::AlreadyRunning { .. }) => return Ok((requested, None)),
            Err(DataDirError::NotADataDir { .. }) => {
                "the directory contains other files; specify an empty one".to_owned()
            }
            Err(DataDirError::Io { action, path, source }) => format!("cannot {action} {path:?}: {source}"),
            Err(error) => return Err(error),
        },
    };
    let warning = format!(
        "datadir {:?} has no effect, and the data is in {:?}: {reason}",
        requested.root(),
        default_dir.root()
    );
    Ok((default_dir, Some(warning)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn datadir_applies_unless_unusable_or_hiding_an_existing_cluster() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let chosen = |requested: &str| {
            let (layout, warning) =
                choose_data_dir(&dir.path().join("usual"), dir.path().join(requested).to_str())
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
        create("mysql/ibdata1");
        assert_eq!(chosen("mysql"), ("usual".to_owned(), true));
        assert_eq!(chosen("mysql/ibdata1/below"), ("usual".to_owned(), true));
        create("usual/playground.json");
        assert_eq!(chosen("new"), ("usual".to_owned(), true));
        assert_eq!(chosen("usual/"), ("usual".to_owned(), false));
        create("new/playground.json");
        assert_eq!(chosen("new"), ("new".to_owned(), false));
    }
}

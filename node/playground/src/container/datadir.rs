//! Where a container keeps its data when MySQL's option `datadir` is set.
//!
//! Earlier releases ignored the option. A container that started then must still start, with its rows, so the option gives
//! way, with a warning, to a cluster in the usual directory and wherever it names a directory that cannot be used.

use std::path::Path;

use crate::layout::{Layout, LayoutError};

/// The data directory, and the reason if it is not the requested one.
pub(super) fn choose(usual: &Path, requested: Option<&str>) -> Result<(Layout, Option<String>), LayoutError> {
    let usual = Layout::of(Some(usual))?;
    let Some(requested) = requested else { return Ok((usual, None)) };
    let requested = Layout::of(Some(Path::new(requested)))?;
    if requested.root() == usual.root() || requested.has_record() {
        return Ok((requested, None));
    }
    let reason = match usual.has_record() {
        true => "that directory has a cluster already; to move it, stop the container and move all its files"
            .to_owned(),
        false => match requested.prepare() {
            Ok(_) | Err(LayoutError::Running { .. }) => return Ok((requested, None)),
            Err(LayoutError::Foreign { .. }) => "the directory has other files; name an empty one".to_owned(),
            Err(LayoutError::Io { action, path, source }) => format!("cannot {action} {path:?}: {source}"),
            Err(error) => return Err(error),
        },
    };
    let warning = format!(
        "datadir {:?} has no effect, and the data is in {:?}: {reason}",
        requested.root(),
        usual.root()
    );
    Ok((usual, Some(warning)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_option_counts_unless_it_would_hide_a_cluster_or_cannot_be_used() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let chosen = |requested: &str| {
            let (layout, warning) =
                choose(&dir.path().join("usual"), dir.path().join(requested).to_str()).expect("chosen");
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

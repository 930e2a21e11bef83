//! Chooses the data directory of a command that has no `--data-dir`.
//!
//! ```text
//! DATA_HOME/borealis/playground/          the first cluster
//! DATA_HOME/borealis/playground-NAME/     another cluster, started while `playground` held different data
//! DATA_HOME/borealis/current-playground   the directory that `up` used last, unless that is `playground`
//! ```
//! Data never moves between these directories, so a printed `--data-dir` keeps its meaning. The current
//! directory changes only in `up`, so a repeated `down` cannot delete a second cluster.

use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::Serialize;

use crate::PlaygroundError;
use crate::args::OutputFormat;
use crate::cluster_registry::{default_cluster, public_record};
use crate::commands::{print_json, print_line};
use crate::data_dir::{DataDir, DataDirError};
use crate::status::format_columns;

const FIRST_DIR: &str = "playground";
const NAMED_DIR_PREFIX: &str = "playground-";
const CURRENT_FILE: &str = "current-playground";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DefaultDataDirs {
    parent: PathBuf,
}

/// One row of `playground list`.
#[derive(Serialize)]
struct ListedPlayground {
    name: String,
    running: bool,
    /// Whether commands without `--data-dir` act on this playground.
    current: bool,
    data_dir: PathBuf,
}

impl DefaultDataDirs {
    pub(crate) fn from_environment() -> Result<DefaultDataDirs, DataDirError> {
        DefaultDataDirs::new(std::env::var_os("XDG_DATA_HOME"), std::env::var_os("HOME"))
    }

    fn new(data_home: Option<OsString>, home: Option<OsString>) -> Result<DefaultDataDirs, DataDirError> {
        let base = match data_home.map(PathBuf::from).filter(|path| path.is_absolute()) {
            Some(path) => path,
            None => PathBuf::from(home.filter(|home| !home.is_empty()).ok_or(DataDirError::HomeNotSet)?)
                .join(".local/share"),
        };
        Ok(DefaultDataDirs { parent: base.join("borealis") })
    }

    fn dir(&self, name: &str) -> Result<DataDir, DataDirError> {
        DataDir::at(&self.parent.join(name))
    }

    pub(crate) fn first(&self) -> Result<DataDir, DataDirError> {
        self.dir(FIRST_DIR)
    }

    /// Returns the directory that `up` used last.
    pub(crate) fn current(&self) -> Result<DataDir, DataDirError> {
        let path = self.parent.join(CURRENT_FILE);
        match fs::read_to_string(&path) {
            Ok(name) if name.starts_with(NAMED_DIR_PREFIX) => self.dir(name.trim_end()),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(DataDirError::io("read", &path)(error)),
            Ok(_) | Err(_) => self.first(),
        }
    }

    /// Returns the directory in which `up` starts the named cluster or, without a name, the last cluster.
    pub(crate) fn for_cluster(&self, name: Option<&str>) -> Result<DataDir, DataDirError> {
        let (first, current) = (self.first()?, self.current()?);
        let Some(name) = name else {
            return Ok(if default_cluster(&current)?.has_metadata_file() { current } else { first });
        };
        let named = self.dir(&format!("{NAMED_DIR_PREFIX}{name}"))?;
        let use_named = match public_record(&default_cluster(&first)?)? {
            Some(record) => record.cluster != name,
            None => default_cluster(&named)?.has_metadata_file(),
        };
        Ok(if use_named { named } else { first })
    }

    /// Fails if the playground that was started last is still running. Starting another would leave it
    /// unreachable for commands without `--data-dir`.
    pub(crate) fn ensure_current_is_stopped(&self) -> Result<(), DataDirError> {
        let current = self.current()?;
        match default_cluster(&current)?.is_running() || current.aws_api_dir().is_running() {
            true => Err(DataDirError::AlreadyRunning { path: current.root().to_owned() }),
            false => Ok(()),
        }
    }

    /// Makes commands without `--data-dir` use this directory from now on, if it is one of the default data
    /// directories.
    pub(crate) fn set_current(&self, layout: &DataDir) -> Result<(), DataDirError> {
        let path = self.parent.join(CURRENT_FILE);
        let name = layout.root().file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if self.dir(name)?.root() != layout.root() {
            return Ok(());
        }
        let written = match name {
            FIRST_DIR if path.exists() => fs::remove_file(&path),
            _ if name.starts_with(NAMED_DIR_PREFIX) => fs::write(&path, format!("{name}\n")),
            _ => Ok(()),
        };
        written.map_err(DataDirError::io("write", &path))
    }

    fn playgrounds(&self) -> Result<Vec<ListedPlayground>, DataDirError> {
        let entries = fs::read_dir(&self.parent).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.retain(|name| name == FIRST_DIR || name.starts_with(NAMED_DIR_PREFIX));
        names.sort();
        let (current, mut playgrounds) = (self.current()?, Vec::new());
        for name in names {
            let layout = self.dir(&name)?;
            let cluster = default_cluster(&layout)?;
            playgrounds.extend(public_record(&cluster)?.map(|record| ListedPlayground {
                name: record.cluster,
                running: cluster.is_running(),
                current: layout.root() == current.root(),
                data_dir: layout.root().to_owned(),
            }));
        }
        Ok(playgrounds)
    }
}

/// Runs the `list` command.
pub(crate) fn list(output: OutputFormat) -> Result<(), PlaygroundError> {
    let dirs = DefaultDataDirs::from_environment()?;
    let playgrounds = dirs.playgrounds()?;
    match output {
        OutputFormat::Json => print_json(&serde_json::json!({ "playgrounds": playgrounds })),
        OutputFormat::Table if playgrounds.is_empty() => {
            print_line(&format!("There are no playgrounds in {}.", dirs.parent.display()));
        }
        OutputFormat::Table => {
            let mut rows = vec![["CURRENT", "NAME", "STATE", "DATA DIRECTORY"].map(str::to_owned)];
            rows.extend(playgrounds.into_iter().map(|one| {
                let marker = if one.current { "*" } else { "" };
                let state = if one.running { "running" } else { "stopped" };
                [marker.to_owned(), one.name, state.to_owned(), one.data_dir.display().to_string()]
            }));
            print_line(format_columns(&rows).trim_end());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_directory_follows_xdg_then_home() {
        let path = |text: &str| Some(OsString::from(text));
        let parent = |data_home, home| DefaultDataDirs::new(data_home, home).ok().map(|dirs| dirs.parent);
        assert_eq!(parent(path("/x"), path("/h")), Some("/x/borealis".into()));
        assert_eq!(parent(path("relative"), path("/h")), Some("/h/.local/share/borealis".into()));
        assert_eq!(parent(None, None), None);
    }
}

//! The image's health check. It pings the server through the Unix socket, unless the cluster has auto-pause: a
//! connection would keep that cluster from pausing.

use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::Command;

use super::{ContainerArgs, ContainerError};
use crate::PlaygroundError;
use crate::data_dir::{DataDir, DataDirError, MYSQL_SOCKET};
use crate::status::auto_pause_health;

/// A link in the default data directory to the directory in use. The health check needs the link, because it
/// does not see the server's command line.
const DATA_DIR_LINK: &str = ".datadir";
/// A file in the data directory's `run` directory that exists once the container accepts clients.
const ACCEPTING_CLIENTS: &str = "accepting-clients";

/// Marks the container as starting, and tells the health check where the data is.
pub(super) fn mark_starting(args: &ContainerArgs, layout: &DataDir) {
    let link = args.data_dir.join(DATA_DIR_LINK);
    // The files may not exist. Without the link, the health check falls back to a ping.
    let _ = std::fs::remove_file(layout.run_dir().join(ACCEPTING_CLIENTS));
    let _ = std::fs::remove_file(&link);
    if args.default_socket.is_some() && args.data_dir != layout.root() {
        let _ = symlink(layout.root(), link);
    }
}

pub(super) fn mark_accepting_clients(layout: &DataDir) -> Result<(), PlaygroundError> {
    let path = layout.run_dir().join(ACCEPTING_CLIENTS);
    Ok(std::fs::write(&path, "").map_err(DataDirError::io("write", &path))?)
}

/// Succeeds if the container is healthy.
pub(super) fn run(args: &ContainerArgs) -> Result<(), PlaygroundError> {
    let linked = std::fs::read_link(args.data_dir.join(DATA_DIR_LINK));
    let layout = DataDir::at(linked.as_deref().unwrap_or(&args.data_dir))?;
    match auto_pause_health(&layout) {
        Some(true) if layout.run_dir().join(ACCEPTING_CLIENTS).exists() => Ok(()),
        Some(_) => Err(ContainerError::Unhealthy.into()),
        None => {
            let socket = args.default_socket.clone().unwrap_or_else(|| layout.root().join(MYSQL_SOCKET));
            let mut ping = Command::new("mysqladmin");
            ping.args(["--no-defaults", "--silent", "--protocol=socket", "--host=localhost", "--socket"]);
            let source = ping.arg(socket).arg("ping").exec();
            Err(ContainerError::Command { program: "mysqladmin".to_owned(), source }.into())
        }
    }
}

//! Starts, stops and deletes the clusters that deployments have added to a data directory.
//!
//! Each has a supervisor in the background. Under `up --aws`, the RDS API runs them instead.

use std::fs;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use crate::args::UpArgs;
use crate::cluster_registry::{ClusterRegistry, OWN_CLUSTER};
use crate::commands::{self, print_notice, send_request, system_error};
use crate::control::{ControlRequest, ControlResponse};
use crate::data_dir::{DataDir, DataDirError};
use crate::snapshots::SnapshotDir;
use crate::{PlaygroundError, error_chain, process};

/// Returns the options of `up` for a cluster beside the one that has these options and endpoints.
pub(crate) fn up_arguments(args: &UpArgs, endpoints: &[SocketAddr]) -> Vec<String> {
    let port = endpoints.first().filter(|_| args.uses_shared_port()).map_or(0, SocketAddr::port);
    let mut all = args.inherited_arguments();
    all.push(format!("--port={port}"));
    all
}

/// Adds a running cluster to the registry, and returns its [`up_arguments`].
pub(crate) fn enroll(layout: &DataDir) -> Result<Vec<String>, PlaygroundError> {
    match send_request(layout, &ControlRequest::Enroll)? {
        ControlResponse::Enrolled { up_arguments } => Ok(up_arguments),
        _ => Err(PlaygroundError::Rejected("unexpected response to the request to enroll".into())),
    }
}

/// Starts the stopped cluster in exactly this directory, and waits until it is ready.
pub(crate) fn start(layout: &DataDir, arguments: &[String]) -> Result<(), PlaygroundError> {
    let mut up = Command::new(process::current_binary().map_err(system_error("locate the binary"))?);
    up.args(["playground", "up", "--detach", "--cluster", OWN_CLUSTER, "--data-dir"]).arg(layout.root());
    let output = up.args(arguments).stdin(Stdio::null()).output().map_err(system_error("start a cluster"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    output.status.success().then_some(()).ok_or_else(|| {
        let dir = layout.root().display();
        PlaygroundError::Rejected(format!("the cluster in {dir} did not start:\n{}", errors.trim_end()))
    })
}

/// Returns the other clusters of the data directory, if commands on that directory act on this one.
pub(crate) fn of(layout: &DataDir) -> Result<Vec<DataDir>, DataDirError> {
    let (registry, own) = (ClusterRegistry::read(layout)?, layout.registry_key());
    if registry.default_key() != own || layout.top().aws_api_dir().root().exists() {
        return Ok(Vec::new());
    }
    Ok(registry.clusters.keys().filter(|key| **key != own).map(|key| layout.member(key)).collect())
}

pub(crate) fn stopped(layout: &DataDir) -> Result<Vec<DataDir>, DataDirError> {
    Ok(of(layout)?.into_iter().filter(|it| it.has_metadata_file() && !it.is_running()).collect())
}

/// Starts all of these clusters, even if one fails. Returns the first error.
pub(crate) fn start_all(clusters: &[DataDir], arguments: &[String]) -> Result<(), PlaygroundError> {
    let results: Vec<_> = clusters.iter().map(|cluster| start(cluster, arguments)).collect();
    results.into_iter().collect()
}

/// Stops the other clusters, after this one's supervisor in the foreground has received a signal.
pub(crate) fn stop_all(layout: &DataDir) -> Result<(), PlaygroundError> {
    of(layout)?.iter().filter(|it| it.is_running()).try_for_each(|it| commands::stop(it).map(drop))
}

pub(crate) fn warn_about(result: Result<(), PlaygroundError>) {
    if let Err(error) = result {
        print_notice(&format!("Warning: {}", error_chain(&error)));
    }
}

/// Stops a cluster and deletes its data, also if its creation was interrupted.
pub(crate) fn delete(layout: &DataDir) -> Result<(), PlaygroundError> {
    let lock = if layout.has_metadata_file() { commands::stop(layout)? } else { layout.create_and_lock()? };
    Ok(layout.remove(lock)?)
}

/// Runs `down` on the selected cluster. If none was named and it is the default one, that includes all others.
pub(crate) fn down(layout: &DataDir, is_named: bool, keep_data: bool) -> Result<(), PlaygroundError> {
    let (registry, top) = (ClusterRegistry::read(layout)?, layout.top());
    let key = layout.registry_key();
    if is_named || registry.default_key() != key {
        let is_needed = registry.default_key() == key && registry.clusters.len() > 1;
        if !keep_data && (is_needed || registry.is_in_deployment(&key)) {
            return Err(PlaygroundError::Rejected(format!(
                "other clusters depend on this one: run {}, or delete them all with {}",
                top.command_hint("blue-green delete"),
                top.command_hint("down")
            )));
        }
        return commands::down(layout, keep_data);
    }
    // The default cluster comes last, so that an interrupted command can be repeated.
    for sibling in of(layout)? {
        match keep_data {
            true if sibling.is_running() => drop(commands::stop(&sibling)?),
            true => {}
            false => delete(&sibling)?,
        }
    }
    if keep_data || *layout == top {
        return commands::down(layout, keep_data);
    }
    let lock = commands::stop(layout)?;
    SnapshotDir::new(layout).move_all_to(&SnapshotDir::new(&top))?;
    for deleted in top.with_members().filter(|it| *it != top) {
        // These calls remove only empty directories.
        let _ = fs::remove_dir(deleted.snapshots_dir()).and_then(|()| fs::remove_dir(deleted.root()));
    }
    layout.remove(lock)?;
    delete(&top)?;
    commands::report_deletion(&top);
    Ok(())
}

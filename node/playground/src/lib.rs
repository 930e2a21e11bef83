//! The playground: runs a cluster as local processes, from the same manifest as on Kubernetes.
//!
//! `up` starts one *supervisor* process per data directory ([`start`], [`supervisor`]). The supervisor runs
//! the storage nodes and instances as child processes of the same binary ([`setup`], [`process`]) and watches
//! their status ([`status_watch`]). In single-master mode it routes connections to the writer and the
//! replicas, as Kubernetes Services would ([`routes`], [`endpoints`]). It also serves the console
//! ([`web_console`]). With `up --cuttable` it proxies the connections between nodes to simulate network
//! partitions ([`fault_proxy`]). A cluster can be created or restored from a [snapshot](snapshots)
//! ([`backup_commands`]). The other commands talk to the supervisor through a socket ([`control`]).
//!
//! Invariants:
//! - A lock ensures one supervisor per data directory, and no child process outlives it.
//! - A process stopped by a command stays down. A process that crashes is restarted ([`managed_process`]).
//! - Everything listens on loopback only, unless `--bind` is given. Traffic between nodes always uses
//!   loopback.

#![allow(missing_docs, reason = "only items whose name and type are not self-explanatory are documented")]

mod args;
mod aws;
mod backup_commands;
mod commands;
mod container;
mod control;
mod custom_endpoints;
mod data_dir;
mod domain;
mod endpoints;
mod fault_proxy;
mod listeners;
mod managed_process;
mod manifest;
mod object_store;
mod point_in_time;
mod ports;
mod process;
mod restore_points;
mod roster;
mod routes;
mod setup;
mod snapshots;
mod start;
mod status;
mod status_watch;
mod supervisor;
mod verify;
mod web_console;

use std::path::PathBuf;

pub use args::PlaygroundArgs;
pub use backup_commands::ExportFn;
pub use container::{ContainerArgs, ContainerError, ParameterCheck, ParameterError, run as run_container};

use args::{PlaygroundCommand, ProcessNameArgs};
use control::{ControlError, ControlRequest, ProcessAction};
use data_dir::{DataDir, LayoutError, command_hint};
use fault_proxy::PartitionKind;
use manifest::ManifestError;
use node_archive::ArchiveError;
use ports::PortsError;
use snapshots::SnapshotError;

/// The error of a playground command. Its message tells the user what to do next.
#[derive(Debug, thiserror::Error)]
pub enum PlaygroundError {
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error(transparent)]
    Layout(#[from] LayoutError),
    #[error(transparent)]
    Ports(#[from] PortsError),
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error(transparent)]
    Container(#[from] ContainerError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("cannot read the archive")]
    Archive(#[source] ArchiveError),
    #[error("cannot {action}")]
    System { action: &'static str, source: std::io::Error },
    /// The request was rejected, with this message.
    #[error("{0}")]
    Rejected(String),
    #[error("the playground's background process failed ({how}). Last lines of its log:\n{log}")]
    BackgroundExited { how: String, log: String },
    #[error(
        "{cluster} is not ready after {seconds} s and was left running: run {}, check the logs in {:?}, or stop it with {}\n{missing}",
        command_hint(data_dir, "status"),
        data_dir.join("logs"),
        command_hint(data_dir, "down --keep-data")
    )]
    NotReady {
        cluster: String,
        seconds: u64,
        /// The processes that are not ready, each with its last log line.
        missing: String,
        data_dir: PathBuf,
    },
}

impl PlaygroundError {
    /// Returns 2 for invalid user input and 1 for any other failure.
    pub fn exit_code(&self) -> u8 {
        match self {
            PlaygroundError::Manifest(_)
            | PlaygroundError::Layout(
                LayoutError::NotADataDir { .. } | LayoutError::ClusterExists { .. } | LayoutError::HomeNotSet,
            )
            | PlaygroundError::Snapshot(
                SnapshotError::InvalidName(_)
                | SnapshotError::AlreadyExists { .. }
                | SnapshotError::NotFound { .. }
                | SnapshotError::FileExists(_),
            )
            | PlaygroundError::Ports(_)
            | PlaygroundError::Container(ContainerError::Setting(_) | ContainerError::Option(_)) => 2,
            PlaygroundError::Layout(_)
            | PlaygroundError::Snapshot(_)
            | PlaygroundError::Container(_)
            | PlaygroundError::Control(_)
            | PlaygroundError::Archive(_)
            | PlaygroundError::System { .. }
            | PlaygroundError::Rejected(_)
            | PlaygroundError::BackgroundExited { .. }
            | PlaygroundError::NotReady { .. } => 1,
        }
    }
}

/// Runs one playground command. Must be called on the process's main thread.
pub fn run(args: &PlaygroundArgs, check: ParameterCheck, export: ExportFn) -> Result<(), PlaygroundError> {
    let data_dir = DataDir::resolve(args.data_dir.as_deref())?;
    let process = |action, target: &ProcessNameArgs| {
        commands::send_and_print(&data_dir, &ControlRequest::Process(action, target.name.clone()))
    };
    match &args.command {
        PlaygroundCommand::Up(args) => match args.aws {
            Some(port) => aws::up(args, port, &data_dir, check),
            None => commands::up(args, data_dir),
        },
        PlaygroundCommand::Status { output } => commands::status(&data_dir, *output),
        PlaygroundCommand::Kill(target) => process(ProcessAction::Kill, target),
        PlaygroundCommand::Stop(target) => process(ProcessAction::Stop, target),
        PlaygroundCommand::Start(target) => process(ProcessAction::Start, target),
        PlaygroundCommand::Pause(target) => process(ProcessAction::Pause, target),
        PlaygroundCommand::Resume(target) => process(ProcessAction::Resume, target),
        PlaygroundCommand::LoseDisk(target) => process(ProcessAction::LoseDisk, target),
        PlaygroundCommand::FailOver { to } => {
            commands::send_and_print(&data_dir, &ControlRequest::FailOver(to.clone()))
        }
        PlaygroundCommand::Realism { words } => {
            commands::send_and_print(&data_dir, &ControlRequest::Realism(words.clone()))
        }
        PlaygroundCommand::Cut { name, other, refuse, one_way } => {
            let kind = if *refuse { PartitionKind::Refusing } else { PartitionKind::Silent };
            let (name, other, one_way) = (name.clone(), other.clone(), *one_way);
            commands::send_and_print(&data_dir, &ControlRequest::Cut { name, other, kind, one_way })
        }
        PlaygroundCommand::Heal { name, other } => commands::send_and_print(
            &data_dir,
            &ControlRequest::Heal { name: name.clone(), other: other.clone() },
        ),
        PlaygroundCommand::Snapshot { name, output } => {
            backup_commands::snapshot(&data_dir, name.clone(), output.as_deref(), export)
        }
        PlaygroundCommand::Snapshots(args) => backup_commands::snapshots(&data_dir, args, export),
        PlaygroundCommand::Clone(args) => backup_commands::clone(&data_dir, args),
        PlaygroundCommand::Backtrack(args) => backup_commands::backtrack(&data_dir, args),
        PlaygroundCommand::Restore { name, going } => backup_commands::restore(&data_dir, name, going.force),
        PlaygroundCommand::Verify(args) => verify::verify(&data_dir, args),
        PlaygroundCommand::Down { keep_data, yes } => {
            if !keep_data && !yes {
                commands::confirm_deletion(&data_dir)?;
            }
            match aws::down(&data_dir, *keep_data)? {
                true => Ok(()),
                false => commands::down(&data_dir, *keep_data),
            }
        }
    }
}

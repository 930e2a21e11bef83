//! The playground: runs a cluster as local processes, from the same manifest as on Kubernetes.
//!
//! `up` starts one *supervisor* process per data directory ([`start`], [`supervisor`]). The supervisor runs
//! the storage nodes and instances as child processes of the same binary ([`setup`], [`process`]) and watches
//! their status ([`status_watch`]). In single-master mode it routes connections to the writer and the
//! replicas, as Kubernetes Services would ([`routes`], [`endpoints`]). It also serves the console
//! ([`web_console`]). With `up --partitionable` it proxies the connections between nodes to simulate network
//! partitions ([`fault_proxy`]). A cluster can be created or restored from a [snapshot](snapshots)
//! ([`backup_commands`]), or replaced by a copy ([`blue_green`]). The other commands talk to the supervisor through a socket ([`control`]).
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
mod blue_green;
mod cluster_registry;
mod commands;
mod connect;
mod container;
mod control;
mod custom_endpoints;
mod data_dir;
mod default_dirs;
mod dns_names;
mod endpoint_routing;
mod endpoints;
mod failover;
mod fault_proxy;
mod fault_test;
mod instance_list;
mod listeners;
mod logs;
mod managed_process;
mod manifest;
mod object_store;
mod point_in_time;
mod ports;
mod process;
mod process_commands;
mod process_config;
mod restore_points;
mod run_command;
mod snapshots;
mod socket_dir;
mod sql_setup;
mod startup;
mod startup_progress;
mod status;
mod status_watch;
mod supervisor;
mod temporary_cluster;
mod timed_faults;
mod up;
mod upgrade_check;
mod verify;
mod web_console;

use std::path::PathBuf;

pub use args::PlaygroundArgs;
pub use backup_commands::{ExportBackupFn, ExportError};
pub use container::{
    ContainerArgs, ContainerError, ParameterError, ParameterValidator, run as run_container,
};

use args::{PlaygroundCommand, ProcessTargetArgs};
use connect::ConnectError;
use control::{ControlError, ControlRequest, ProcessAction};
use data_dir::{DataDir, DataDirError, command_hint};
use default_dirs::DefaultDataDirs;
use failover::FailoverError;
use fault_proxy::PartitionKind;
use manifest::ManifestError;
use node_app_test::error_chain;
use node_archive::ArchiveError;
use ports::PortsError;
use process_commands::ProcessTargetError;
use snapshots::SnapshotError;

/// The error of a playground command. Its message tells the user what to do next.
#[derive(Debug, thiserror::Error)]
pub enum PlaygroundError {
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error(transparent)]
    Layout(#[from] DataDirError),
    #[error(transparent)]
    Ports(#[from] PortsError),
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error(transparent)]
    Container(#[from] ContainerError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Target(#[from] ProcessTargetError),
    #[error(transparent)]
    Failover(#[from] FailoverError),
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Setup(#[from] sql_setup::SetupError),
    #[error(transparent)]
    Test(#[from] node_app_test::TestError),
    #[error(transparent)]
    Run(#[from] run_command::RunError),
    #[error(
        "the instances exit at startup, so the cluster was stopped. Last lines of the log of {instance}:\n{log}"
    )]
    InstancesCrashed { instance: String, log: String },
    #[error("cannot export the snapshot")]
    Export(#[source] ExportError),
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
        "{cluster} is not ready after {seconds} s and was left running: run {status} or {logs} for details, or stop it with {down}\n{missing}",
        status = command_hint(data_dir, "status"),
        logs = command_hint(data_dir, "logs"),
        down = command_hint(data_dir, "down --keep-data")
    )]
    NotReady {
        cluster: String,
        seconds: u64,
        /// The processes that are not ready, each with the reason or its last log line.
        missing: String,
        data_dir: PathBuf,
    },
}

impl PlaygroundError {
    /// Returns 2 for invalid user input and 1 for any other failure. `test` and `run` have their own codes.
    pub fn exit_code(&self) -> u8 {
        match self {
            PlaygroundError::Test(error) => error.exit_code(),
            PlaygroundError::Run(error) => error.exit_code(),
            PlaygroundError::Manifest(_)
            | PlaygroundError::Layout(
                DataDirError::NotADataDir { .. }
                | DataDirError::ClusterExists { .. }
                | DataDirError::HomeNotSet,
            )
            | PlaygroundError::Snapshot(
                SnapshotError::InvalidName(_)
                | SnapshotError::AlreadyExists { .. }
                | SnapshotError::NotFound { .. }
                | SnapshotError::ReservedName { .. }
                | SnapshotError::ExportWithoutName
                | SnapshotError::FileExists(_),
            )
            | PlaygroundError::Ports(_)
            | PlaygroundError::Container(ContainerError::Setting(_) | ContainerError::InvalidOption { .. }) => {
                2
            }
            PlaygroundError::Layout(_)
            | PlaygroundError::Snapshot(_)
            | PlaygroundError::Container(_)
            | PlaygroundError::Control(_)
            | PlaygroundError::Target(_)
            | PlaygroundError::Failover(_)
            | PlaygroundError::Connect(_)
            | PlaygroundError::Setup(_)
            | PlaygroundError::InstancesCrashed { .. }
            | PlaygroundError::Archive(_)
            | PlaygroundError::Export(_)
            | PlaygroundError::System { .. }
            | PlaygroundError::Rejected(_)
            | PlaygroundError::BackgroundExited { .. }
            | PlaygroundError::NotReady { .. } => 1,
        }
    }
}

/// Runs one playground command. Must be called on the process's main thread.
pub fn run(
    args: &PlaygroundArgs,
    check: ParameterValidator,
    export: ExportBackupFn,
) -> Result<(), PlaygroundError> {
    // `up` chooses its own directory, and `validate`, `test`, `run` and `list` need none.
    let given_dir = || match &args.data_dir {
        Some(path) => DataDir::at(path),
        None => DefaultDataDirs::from_environment()?.current(),
    };
    let cluster = args.cluster.as_deref();
    let data_dir = || cluster_registry::select(&given_dir()?, cluster);
    let process = |action, args: &ProcessTargetArgs| {
        process_commands::apply_to_targets(&data_dir()?, action, &args.targets)
    };
    let send = |request| commands::send_and_print(&data_dir()?, &request);
    match &args.command {
        PlaygroundCommand::Up(up_args) => up::up(up_args, args.data_dir.as_deref(), cluster, check),
        PlaygroundCommand::Status(args) => commands::status(&data_dir()?, args.output),
        PlaygroundCommand::Connect(args) => connect::connect(&data_dir()?, args),
        PlaygroundCommand::Logs(args) => logs::logs(&data_dir()?, args),
        PlaygroundCommand::List(args) => default_dirs::list(args.output),
        PlaygroundCommand::Validate { file } => up::validate(file, check),
        PlaygroundCommand::Test(test) => Ok(fault_test::run(test, args.data_dir.as_deref(), check)?),
        PlaygroundCommand::Run(run) => {
            std::process::exit(run_command::run(run, args.data_dir.as_deref(), check)?)
        }
        PlaygroundCommand::Kill(args) => process(ProcessAction::Kill, args),
        PlaygroundCommand::Stop(args) => process(ProcessAction::Stop, args),
        PlaygroundCommand::Start(args) => process(ProcessAction::Start, args),
        PlaygroundCommand::Pause(args) => process(ProcessAction::Pause, args),
        PlaygroundCommand::Resume(args) => process(ProcessAction::Resume, args),
        PlaygroundCommand::LoseDisk(args) => process(ProcessAction::LoseDisk, args),
        PlaygroundCommand::Break(command) => timed_faults::run(&data_dir()?, command),
        PlaygroundCommand::Failover { target } => failover::fail_over(&data_dir()?, target.as_deref()),
        PlaygroundCommand::EndSimulation => send(ControlRequest::EndSimulation),
        PlaygroundCommand::Realism { settings } => send(ControlRequest::Realism(settings.clone())),
        PlaygroundCommand::Partition { name, peer, refuse, one_way } => {
            let kind = if *refuse { PartitionKind::Refusing } else { PartitionKind::Silent };
            send(ControlRequest::Partition {
                name: name.clone(),
                other: peer.clone(),
                kind,
                one_way: *one_way,
            })
        }
        PlaygroundCommand::Heal { name, peer } => {
            send(ControlRequest::Heal { name: name.clone(), other: peer.clone() })
        }
        PlaygroundCommand::Snapshot { name, output } => {
            backup_commands::snapshot(&data_dir()?, name.clone(), output, export)
        }
        PlaygroundCommand::Snapshots(args) => backup_commands::snapshots(&data_dir()?, args, export),
        PlaygroundCommand::Clone(args) => backup_commands::clone(&data_dir()?, args),
        PlaygroundCommand::Backtrack(args) => backup_commands::backtrack(&data_dir()?, args),
        PlaygroundCommand::Restore { name, options } => {
            backup_commands::restore(&data_dir()?, name, options.force)
        }
        PlaygroundCommand::Verify(args) => verify::verify(&data_dir()?, args),
        PlaygroundCommand::UpgradeCheck(args) => upgrade_check::upgrade_check(&data_dir()?, args.output),
        PlaygroundCommand::BlueGreen(command) => blue_green::commands::run(&data_dir()?, command, check),
        PlaygroundCommand::Down { keep_data, yes } => {
            let (given_dir, data_dir) = (given_dir()?, data_dir()?);
            let is_named = cluster.is_some() || given_dir != given_dir.top();
            if !keep_data && !yes {
                commands::confirm_deletion(&data_dir)?;
            }
            match !is_named && aws::down(&given_dir, *keep_data)? {
                true => Ok(()),
                false => blue_green::siblings::down(&data_dir, is_named, *keep_data),
            }
        }
    }
}

//! The playground: a cluster as local processes on loopback, from the manifest that Kubernetes takes.
//!
//! `up` starts one *supervisor* process per data directory ([`start`], [`supervisor`]); it starts the storage nodes and the
//! instances as child processes of the same program ([`setup`], [`process`]), follows what they say of themselves
//! ([`follow`]), and in single-master mode leads connections to the writer and the replicas ([`routes`],
//! [`endpoints`]), as Services would. The console ([`screen`]) shows all that. With `up --cuttable` it also stands between the members, so that the network can
//! be cut ([`links`]). A cluster can begin from a [snapshot](snapshots) of another one, and go back to one
//! ([`clusters`]). The other commands talk to it through a socket ([`control`]).
//!
//! Invariants:
//! - One supervisor per data directory (a lock), and no child outlives it.
//! - What a command ended stays ended; what fell by itself is started again ([`member`]).
//! - Everything listens on loopback only, unless `--bind` says otherwise; what members say to each other always does.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod args;
mod aws;
mod clusters;
mod commands;
mod container;
mod control;
mod customs;
mod domain;
mod endpoints;
mod follow;
mod layout;
mod links;
mod listeners;
mod manifest;
mod member;
mod moments;
mod past;
mod ports;
mod process;
mod roster;
mod routes;
mod screen;
mod setup;
mod snapshots;
mod start;
mod status;
mod store;
mod supervisor;
mod verify;

use std::path::PathBuf;

pub use args::PlaygroundArgs;
pub use clusters::Export;
pub use container::{Check, ContainerArgs, ContainerError, Refusal, run as run_container};

use args::{Command, NameArgs};
use control::{ControlError, Order, Verb};
use layout::{Layout, LayoutError, hint};
use links::CutKind;
use manifest::ManifestError;
use node_archive::ArchiveError;
use ports::PortsError;
use snapshots::SnapshotError;

/// A command that did not do what was asked; its message says what to do instead.
#[derive(Debug, thiserror::Error)]
pub enum Error {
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
    #[error("the archive cannot be used")]
    Archive(#[source] ArchiveError),
    #[error("cannot {action}")]
    System { action: &'static str, source: std::io::Error },
    /// The running playground says no, in these words.
    #[error("{0}")]
    Refused(String),
    #[error("the playground ended ({how}); it said:\n{log}")]
    Background { how: String, log: String },
    #[error(
        "{cluster} is not ready after {seconds} s; it is left running: see {} and the logs in {:?}, or stop it with {}\n{missing}",
        hint(data_dir, "status"),
        data_dir.join("logs"),
        hint(data_dir, "down --keep-data")
    )]
    NotReady {
        cluster: String,
        seconds: u64,
        /// What does not serve, and what it last said.
        missing: String,
        data_dir: PathBuf,
    },
}

impl Error {
    /// 2 for what the user wrote, 1 for what went wrong.
    pub fn exit_code(&self) -> u8 {
        match self {
            Error::Manifest(_)
            | Error::Layout(LayoutError::Foreign { .. } | LayoutError::Used { .. } | LayoutError::NoHome)
            | Error::Snapshot(
                SnapshotError::Name(_)
                | SnapshotError::Taken { .. }
                | SnapshotError::Unknown { .. }
                | SnapshotError::FileTaken(_),
            )
            | Error::Ports(_)
            | Error::Container(ContainerError::Setting(_) | ContainerError::Option(_)) => 2,
            Error::Layout(_)
            | Error::Snapshot(_)
            | Error::Container(_)
            | Error::Control(_)
            | Error::Archive(_)
            | Error::System { .. }
            | Error::Refused(_)
            | Error::Background { .. }
            | Error::NotReady { .. } => 1,
        }
    }
}

/// Runs one playground command. Must be called on the process's main thread.
pub fn run(args: &PlaygroundArgs, check: Check, export: Export) -> Result<(), Error> {
    let layout = Layout::of(args.data_dir.as_deref())?;
    let process = |verb, whom: &NameArgs| commands::tell(&layout, &Order::Process(verb, whom.name.clone()));
    match &args.command {
        Command::Up(args) => match args.aws {
            Some(port) => aws::up(args, port, &layout, check),
            None => commands::up(args, layout),
        },
        Command::Status { output } => commands::status(&layout, *output),
        Command::Kill(whom) => process(Verb::Kill, whom),
        Command::Stop(whom) => process(Verb::Stop, whom),
        Command::Start(whom) => process(Verb::Start, whom),
        Command::Pause(whom) => process(Verb::Pause, whom),
        Command::Resume(whom) => process(Verb::Resume, whom),
        Command::LoseDisk(whom) => process(Verb::LoseDisk, whom),
        Command::FailOver { to } => commands::tell(&layout, &Order::FailOver(to.clone())),
        Command::Realism { words } => commands::tell(&layout, &Order::Realism(words.clone())),
        Command::Cut { name, other, refuse, one_way } => {
            let kind = if *refuse { CutKind::Refusing } else { CutKind::Silent };
            let (name, other, one_way) = (name.clone(), other.clone(), *one_way);
            commands::tell(&layout, &Order::Cut { name, other, kind, one_way })
        }
        Command::Heal { name, other } => {
            commands::tell(&layout, &Order::Heal { name: name.clone(), other: other.clone() })
        }
        Command::Snapshot { name, output } => {
            clusters::snapshot(&layout, name.clone(), output.as_deref(), export)
        }
        Command::Snapshots(args) => clusters::snapshots(&layout, args, export),
        Command::Clone(args) => clusters::clone(&layout, args),
        Command::Backtrack(args) => clusters::backtrack(&layout, args),
        Command::Restore { name, going } => clusters::restore(&layout, name, going.force),
        Command::Verify(args) => verify::verify(&layout, args),
        Command::Down { keep_data, yes } => {
            if !keep_data && !yes {
                commands::confirm_deletion(&layout)?;
            }
            match aws::down(&layout, *keep_data)? {
                true => Ok(()),
                false => commands::down(&layout, *keep_data),
            }
        }
    }
}

//! Command-line arguments of `playground run`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use crds::cluster::ClusterMode;

use crate::temporary_cluster::FixtureArgs;

#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(super) fixture: FixtureArgs,
    /// Cluster mode. Default: the manifest's, or single-master.
    #[arg(long, value_enum)]
    mode: Option<RunMode>,
    /// Make the replicas serve the database as it was after the setup, so that the program never reads its own writes
    /// through the reader endpoint.
    #[arg(long)]
    pub(super) stale_reader: bool,
    /// Directory in which to keep the cluster's data while the program runs. Default: /dev/shm, or $TMPDIR or /tmp if
    /// /dev/shm has too little space.
    #[arg(long, value_name = "DIR")]
    pub(super) temp_dir: Option<PathBuf>,
    /// The program and its arguments.
    #[arg(value_name = "COMMAND", last = true, required = true)]
    pub(super) command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum RunMode {
    SingleMaster,
    MultiMaster,
}

impl RunArgs {
    pub(super) fn mode(&self) -> Option<ClusterMode> {
        self.mode.map(|mode| match mode {
            RunMode::SingleMaster => ClusterMode::SingleMaster,
            RunMode::MultiMaster => ClusterMode::MultiMaster,
        })
    }
}

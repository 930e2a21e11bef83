//! Command-line arguments of `playground run`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use crate::temporary_cluster::{FixtureArgs, ModeOption, ReaderKind};

#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(super) fixture: FixtureArgs,
    /// Cluster mode. Default: the manifest's, or single-master.
    #[arg(long, value_enum)]
    pub(super) mode: Option<ModeOption>,
    /// What the reader endpoint shows. Default: fresh, or live if the manifest has a replica lag or no replica.
    #[arg(long, value_enum, value_name = "KIND")]
    pub(super) reader: Option<ReaderKind>,
    /// The same as --reader stale.
    #[arg(long, conflicts_with = "reader")]
    pub(super) stale_reader: bool,
    /// Directory in which to keep the cluster's data while the program runs. Default: /dev/shm, or $TMPDIR or /tmp on
    /// macOS or if /dev/shm has too little space.
    #[arg(long, value_name = "DIR")]
    pub(super) temp_dir: Option<PathBuf>,
    /// The program and its arguments.
    #[arg(value_name = "COMMAND", last = true, required = true)]
    pub(super) command: Vec<OsString>,
}

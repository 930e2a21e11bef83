//! Command-line arguments of `playground test`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};
use crds::cluster::ClusterMode;

use super::scenarios::Fault;
use crate::args::OutputFormat;

#[derive(Args, Debug)]
pub(crate) struct TestArgs {
    /// The program and its arguments.
    #[arg(value_name = "COMMAND", last = true, required = true)]
    pub(super) command: Vec<OsString>,
    /// AuroraCluster manifest, with its users and init SQL. Default: a small cluster with the database `app`.
    #[arg(short = 'f', long, value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// SQL script that creates the initial data. May be repeated.
    #[arg(long, value_name = "FILE")]
    pub(super) init: Vec<PathBuf>,
    /// Shell command that runs once after the scripts, as the administrator and without faults, such as a migration.
    #[arg(long, value_name = "COMMAND")]
    pub(super) setup: Option<String>,
    /// Cluster mode to test. Default: the manifest's, or single-master.
    #[arg(long, value_enum)]
    mode: Option<TestMode>,
    /// Account of the manifest's spec.users that the program uses. Default: the administrator.
    #[arg(long, value_name = "NAME", requires = "file")]
    pub(super) user: Option<String>,
    /// First MySQL port, for a program with a fixed configuration. With 0, each run has other free ports.
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    pub(super) port: u16,
    /// Scenarios to run. Default: all except restart.
    #[arg(long, value_name = "NAME,...", value_enum, value_delimiter = ',')]
    pub(super) scenarios: Vec<Fault>,
    /// Data that may differ between runs, as TABLE or TABLE.COLUMN.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub(super) ignore: Vec<String>,
    /// Accept a program that reports a fault with its exit code instead of retrying.
    #[arg(long)]
    pub(super) allow_errors: bool,
    /// How many kinds of transaction to test, starting with the most frequent.
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub(super) max_transactions: usize,
    /// How long the program may take to recover from a fault or to give up a hung connection.
    #[arg(long, value_name = "SECONDS", default_value_t = 35, value_parser = value_parser!(u32).range(1..))]
    pub(super) recovery_timeout: u32,
    /// How long the setup command and a run without faults may take.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = value_parser!(u32).range(1..))]
    pub(super) timeout: u32,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = OutputFormat::Table)]
    pub(super) output: OutputFormat,
    /// Also write the report to this file, as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(super) junit: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TestMode {
    SingleMaster,
    MultiMaster,
    Both,
}

impl TestArgs {
    pub(super) fn modes(&self, of_manifest: ClusterMode) -> Vec<ClusterMode> {
        match self.mode {
            None => vec![of_manifest],
            Some(TestMode::SingleMaster) => vec![ClusterMode::SingleMaster],
            Some(TestMode::MultiMaster) => vec![ClusterMode::MultiMaster],
            Some(TestMode::Both) => vec![ClusterMode::SingleMaster, ClusterMode::MultiMaster],
        }
    }
}

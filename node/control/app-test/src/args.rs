//! The options that `playground test` and `kubectl aurora test` share.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};

use crate::scenarios::Fault;

#[derive(Args, Debug)]
pub struct TestOptions {
    /// The program and its arguments. On a running cluster, omit it to test the traffic that is already there.
    #[arg(value_name = "COMMAND", last = true)]
    pub command: Vec<OsString>,
    /// Query that returns a true value if the data is right. It runs after every run. May be repeated.
    #[arg(long = "check", value_name = "SQL")]
    pub(crate) checks: Vec<String>,
    /// Shell command to race against the program. Each of the two should be one operation. May be repeated.
    #[arg(long = "race", value_name = "COMMAND", requires = "command")]
    pub(crate) rivals: Vec<String>,
    /// Run a failed command again, as a client or a Job would, up to five times.
    #[arg(long, requires = "command")]
    pub(crate) retry: bool,
    /// Accept a program that reports a fault with its exit code instead of retrying. Its data is still judged.
    #[arg(long)]
    pub(crate) allow_errors: bool,
    /// Data that may differ between runs, as TABLE or TABLE.COLUMN.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub(crate) ignore: Vec<String>,
    /// Scenarios to run. Default: all except restart and blue-green.
    #[arg(long, value_name = "NAME,...", value_enum, value_delimiter = ',')]
    pub(crate) scenarios: Vec<Fault>,
    /// Run only the scenarios with these IDs from an earlier report.
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// File of accepted findings, with an ID and a problem on each line. They do not fail the test.
    #[arg(long, value_name = "FILE")]
    pub(crate) accepted: Option<PathBuf>,
    /// How many kinds of transaction to test, starting with the most frequent.
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub(crate) max_transactions: usize,
    /// Start no scenario after this time. The report lists the skipped ones.
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u32).range(1..))]
    pub(crate) time_limit: Option<u32>,
    /// How long the program may take to recover from a fault or to give up a hung connection.
    #[arg(long, value_name = "SECONDS", default_value_t = 35, value_parser = value_parser!(u32).range(1..))]
    recovery_timeout: u32,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = OutputFormat::Table)]
    pub(crate) output: OutputFormat,
    /// Also write the report to this file, as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Save the output, the statements and the changed rows of each finding in this directory.
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) keep: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct RunningClusterOptions {
    /// Shell command that restores the initial data of a running cluster before each run. Without it, no data is
    /// reset, and each run's changes are compared.
    #[arg(long, value_name = "COMMAND")]
    pub reset: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable tables.
    Table,
    /// JSON, for scripts.
    Json,
}

impl TestOptions {
    pub(crate) fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(self.recovery_timeout.into())
    }

    pub(crate) fn selects(&self, fault: Fault) -> bool {
        let is_default = !matches!(fault, Fault::Restart | Fault::BlueGreen);
        self.scenarios.contains(&fault) || self.scenarios.is_empty() && is_default
    }

    /// Returns whether a selected scenario needs the binary log. The control runs then have it too.
    pub fn needs_binary_log(&self) -> bool {
        self.selects(Fault::BlueGreen)
    }
}

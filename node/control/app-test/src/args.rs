//! The options that `playground test` and `kubectl aurora test` share.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};

use crate::Address;
use crate::plan::faults::Fault;
use crate::plan::tasks::Shard;

/// Leaves time for the last scenario within ten minutes.
const SERVER_TIME_LIMIT_SECONDS: u32 = 560;

#[derive(Args, Debug)]
pub struct TestOptions {
    /// The program and its arguments, or the tests of a server. On a running cluster, omit it to test the traffic that is already there.
    #[arg(value_name = "COMMAND", last = true)]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) server: ServerOptions,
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
    /// Replace this file with the findings of this test, for --accepted. The exit code does not change.
    #[arg(long, value_name = "FILE", conflicts_with = "only")]
    pub(crate) write_accepted: Option<PathBuf>,
    /// How many kinds of transaction to test, starting with the most frequent.
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub(crate) max_transactions: usize,
    /// Start no scenario after this time. The report lists the skipped ones. Default: 560 for a server.
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u32).range(1..))]
    time_limit: Option<u32>,
    /// Accept that a limit skips scenarios, or that some writing requests are untested. Otherwise, a test without findings then exits with 3.
    #[arg(long)]
    pub(crate) allow_untested: bool,
    /// How long the program may take to recover from a fault or to give up a hung connection.
    #[arg(long, value_name = "SECONDS", default_value_t = 35, value_parser = value_parser!(u32).range(1..))]
    recovery_timeout: u32,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = OutputFormat::Table)]
    pub(crate) output: OutputFormat,
    /// Also write the report to this file, as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Also write the report to this file, as one HTML page.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Save the output, the statements and the changed rows of each finding in this directory.
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) keep: Option<PathBuf>,
}

#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("has_server").multiple(true).requires("command").conflicts_with_all(["rivals", "retry"]))]
pub(crate) struct ServerOptions {
    /// Shell command that runs your server on $PORT. COMMAND is then its tests, which send their requests to $SERVER_URL.
    #[arg(long, value_name = "COMMAND", group = "has_server")]
    pub(crate) serve: Option<String>,
    /// Address of a server that is already running, or that --serve starts on a fixed port, as http://HOST:PORT.
    #[arg(long, value_name = "URL", group = "has_server", value_parser = parse_server_url)]
    pub(crate) server: Option<Address>,
    /// Address of the proxy through which the tests reach the server.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:0", requires = "has_server")]
    pub(crate) listen: SocketAddr,
    /// Shell command that runs the server's queued jobs, after each request that writes.
    #[arg(long, value_name = "COMMAND", requires = "has_server")]
    pub(crate) settle: Option<String>,
    /// Tables to compare although the server also writes them for GET requests or while it is idle.
    #[arg(long, value_name = "TABLE,...", value_delimiter = ',', requires = "has_server")]
    pub(crate) compare: Vec<String>,
    /// Let advice, such as a missing timeout or idempotency key, fail the test too.
    #[arg(long, requires = "has_server")]
    pub(crate) fail_on_advice: bool,
    /// File that remembers earlier tests. Changed requests then run first, then earlier findings, then the oldest results.
    #[arg(long, value_name = "FILE", requires = "has_server", conflicts_with = "only")]
    pub(crate) state: Option<PathBuf>,
    /// Test only the routes of job K out of N.
    #[arg(long, value_name = "K/N", requires = "has_server", conflicts_with_all = ["only", "write_accepted"])]
    pub(crate) shard: Option<Shard>,
}

fn parse_server_url(text: &str) -> Result<Address, &'static str> {
    let is_plain = |url: &hyper::Uri| {
        url.scheme_str() == Some("http") && url.path() == "/" && !text.contains(['@', '?', '#'])
    };
    let address = |url: hyper::Uri| {
        let port = if url.authority()?.as_str() == url.host()? { 80 } else { url.port_u16()? };
        Some(Address { host: url.host()?.trim_matches(['[', ']']).to_owned(), port })
    };
    text.parse()
        .ok()
        .filter(is_plain)
        .and_then(address)
        .ok_or("it must have the form http://HOST:PORT, without TLS or a path")
}

#[derive(Args, Debug)]
pub struct RunningClusterOptions {
    /// Shell command that restores the initial data of a running cluster before each run. Without it, no data is
    /// reset, and each run's changes are compared.
    #[arg(long, value_name = "COMMAND", conflicts_with = "has_server")]
    pub reset: Option<String>,
    /// Let a server's test reset this database of a running cluster. It has its initial data again afterwards. May be
    /// repeated.
    #[arg(long = "reset-database", value_name = "NAME", requires = "has_server")]
    pub reset_databases: Vec<String>,
    /// Run no test, but restore the databases that a killed or failed test has left changed.
    #[arg(long)]
    pub restore: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable tables.
    Table,
    /// JSON, for scripts.
    Json,
}

impl TestOptions {
    pub fn has_server(&self) -> bool {
        self.server.serve.is_some() || self.server.server.is_some()
    }

    pub(crate) fn time_limit(&self) -> Option<Duration> {
        let default = (self.has_server() && self.only.is_empty()).then_some(SERVER_TIME_LIMIT_SECONDS);
        self.time_limit.or(default).map(|seconds| Duration::from_secs(seconds.into()))
    }

    pub(crate) fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(self.recovery_timeout.into())
    }

    pub(crate) fn selects(&self, fault: Fault) -> bool {
        fault.is_selected(&self.scenarios)
    }

    /// Returns a text that changes with the options that decide a server's verdicts.
    pub(crate) fn verdict_settings(&self) -> String {
        let ServerOptions { compare, settle, fail_on_advice, .. } = &self.server;
        let Self { checks, ignore, scenarios, allow_errors, max_transactions, recovery_timeout, .. } = self;
        let options = (
            compare,
            settle.is_some(),
            fail_on_advice,
            checks,
            ignore,
            scenarios,
            allow_errors,
            max_transactions,
            recovery_timeout,
        );
        format!("{} {options:?}", env!("CARGO_PKG_VERSION"))
    }

    /// Returns whether a selected scenario needs the binary log. The control runs then have it too.
    pub fn needs_binary_log(&self) -> bool {
        self.selects(Fault::BlueGreen) && !self.has_server()
    }
}

//! The cluster under test: its endpoints, how faults are injected and reverted, and how it is repaired.

pub(crate) mod kubernetes;
pub(crate) mod playground;

use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use super::faults::{ClusterTopology, FaultAction, FaultKind, InjectedFault};

/// Interval between attempts while waiting for the cluster under test to reach some state.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// An operation on the cluster under test failed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A binary could not be started.
    #[error("cannot run {program}; check that it is installed")]
    Spawn {
        /// Name or path of the binary.
        program: String,
        /// The underlying I/O error.
        #[source]
        source: std::io::Error,
    },
    /// A command failed.
    #[error("`{command}` failed: {stderr}")]
    Command {
        /// The command line that was run.
        command: String,
        /// The command's standard error output.
        stderr: String,
    },
    /// The cluster's state is not as expected.
    #[error("unexpected cluster state: expected {what}")]
    UnexpectedState {
        /// Description of what was expected.
        what: String,
    },
    /// The cluster did not recover in time.
    #[error("the cluster has not recovered {seconds} s after the last fault ended: {state}")]
    NotRecovered {
        /// How long the check waited, in seconds.
        seconds: u64,
        /// Description of what is still not ready.
        state: String,
    },
    /// The manifest or a directory cannot be written.
    #[error("cannot write {path:?}")]
    Write {
        /// Path that could not be written.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: std::io::Error,
    },
}

/// Host and port of a MySQL server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// Credentials and addresses of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterEndpoints {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) database: String,
    /// The cluster endpoint, or every instance in multi-master mode.
    pub(crate) writers: Vec<Endpoint>,
    /// The reader endpoint, if the cluster has one.
    pub(crate) readers: Vec<Endpoint>,
    /// Every instance, by name.
    pub(crate) instances: Vec<(String, Endpoint)>,
}

/// A cluster under test.
pub(crate) trait TestCluster: Sync {
    /// Returns the instances and storage nodes that faults can target.
    fn topology(&self) -> &ClusterTopology;

    /// Returns the cluster's credentials and addresses.
    fn endpoints(&self) -> Result<ClusterEndpoints, ClusterError>;

    /// Injects a fault. Returns the names of the affected processes, which are needed to revert it.
    fn inject_fault(&self, strike: &InjectedFault) -> Result<Vec<String>, ClusterError>;

    /// Reverts a fault on the processes that it affected.
    fn revert_fault(&self, strike: &InjectedFault, affected: &[String]) -> Result<(), ClusterError>;

    /// Reverts all remaining faults and waits until every process is ready.
    fn recover(&self, timeout: Duration) -> Result<(), ClusterError>;
}

/// A cluster with an archive, which supports point-in-time recovery.
pub(crate) trait RestorableCluster: TestCluster + Sized {
    /// The most severe fault that this kind of cluster supports on a storage node.
    const STORAGE_FAULT: (FaultKind, FaultAction);

    /// Creates another cluster from this one's data at `time`, and waits until it is ready.
    fn restore_to_new_cluster(&self, number: u32, time: &str) -> Result<Self, ClusterError>;

    /// Deletes a restored cluster.
    fn remove(self) -> Result<(), ClusterError>;

    /// Backtracks the cluster in place to `time`, and waits until it is ready.
    fn backtrack(&self, time: &str) -> Result<(), ClusterError>;

    /// Keeps the process that archives the cluster's changes unavailable while `action` runs.
    fn with_archiver_stopped(&self, action: impl FnOnce()) -> Result<(), ClusterError>;
}

/// Runs a command to completion and returns its standard output. A non-zero exit status is an error.
pub(crate) fn run(command: &mut Command) -> Result<String, ClusterError> {
    let output = output(command)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(ClusterError::Command { command: format_command(command), stderr })
}

/// Returns the path of a binary in the same directory as the current executable.
pub(crate) fn sibling_binary(program: &str) -> Result<PathBuf, ClusterError> {
    let own = std::env::current_exe();
    let own = own.map_err(|source| ClusterError::Spawn { program: program.to_owned(), source })?;
    Ok(own.with_file_name(program))
}

pub(crate) fn create_temp_dir() -> Result<tempfile::TempDir, ClusterError> {
    tempfile::tempdir().map_err(|source| ClusterError::Write { path: std::env::temp_dir(), source })
}

fn output(command: &mut Command) -> Result<Output, ClusterError> {
    let program = command.get_program().to_string_lossy().into_owned();
    command.output().map_err(|source| ClusterError::Spawn { program, source })
}

fn format_command(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

/// Runs the commands concurrently.
fn run_all(commands: Vec<Command>) -> Result<(), ClusterError> {
    std::thread::scope(|scope| {
        let running: Vec<_> =
            commands.into_iter().map(|mut command| scope.spawn(move || run(&mut command))).collect();
        for one in running {
            one.join().expect("running a command does not panic")?;
        }
        Ok(())
    })
}

/// Retries until an attempt succeeds. Returns the last error when the timeout expires.
fn retry_until_timeout<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<T, ClusterError>,
) -> Result<T, ClusterError> {
    let end = Instant::now() + timeout;
    loop {
        match attempt() {
            Err(_) if Instant::now() < end => std::thread::park_timeout(POLL_INTERVAL),
            done => return done,
        }
    }
}

//! The `run` command, which runs a program beside a temporary cluster.
//!
//! ```text
//! run ── signals, through a pipe ──▶ reaper ─┬─▶ the cluster's supervisor ─▶ nodes
//!                                            └─▶ the setup command, then the program
//! ```
//! The process that the user starts only relays signals to a second one, the *reaper*. The program is in the process
//! group of `run`, so it shares the terminal. The reaper has its own group, so it outlives a SIGKILL of that group.
//!
//! Invariant: no process or file outlives both of them. The reaper cleans up when the program ends or the pipe closes,
//! and `run` cleans up after a reaper that was killed. If both are killed, the cluster and the program end with them,
//! and the next `run` deletes the data.

mod args;
mod directory;
mod programs;
mod reader;
mod signals;

use std::ffi::OsString;
use std::io::{self, ErrorKind, PipeReader};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use crds::cluster::{ClusterMode, IntOrString};
use crds::manifest::AuroraClusterManifest;
use crds::realism::simulated_replica_lag;
use node_app_test::{Endpoints, TestError};
use node_setup::sql::SqlError;

pub(crate) use self::args::RunArgs;
use self::directory::RunDirectories;
use self::programs::ProgramRunner;
use crate::commands::print_notice;
use crate::temporary_cluster::{
    ClusterLauncher, DATA_DIR_VARIABLE, Fixture, Processes, ProjectOptions, READER_PARAMETER, ReaderKind,
    is_data_dir_explicit,
};
use crate::{ParameterValidator, error_chain, manifest, process};

/// The instances of a cluster without a manifest: a writer and a replica, or two writers.
const DEFAULT_INSTANCES: i32 = 2;

#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("`run` uses a temporary cluster: remove --data-dir, or pass --temp-dir")]
    DataDir,
    #[error("a {0} reader needs a replica, and {1}")]
    NoReplica(&'static str, &'static str),
    #[error(
        "nothing read from the stale reader, so this run has not tested any stale read. Point the program's replica to $DATABASE_READER_URL. A suite that rolls back each test may send its reads to the writer"
    )]
    UnusedReader,
    #[error("cannot find out whether the program has read from the stale reader")]
    UnknownReaderUse(#[source] SqlError),
    #[error(transparent)]
    Cluster(#[from] TestError),
    #[error("cannot prepare the instance {instance}")]
    Instance { instance: String, source: SqlError },
    #[error("the setup command failed ({0})")]
    Setup(ExitStatus),
    #[error("cannot run {program:?}")]
    Spawn { program: OsString, source: io::Error },
    #[error("cannot manage the processes of `run`")]
    Processes(#[from] io::Error),
}

impl RunError {
    /// Returns the codes that `env` and `docker run` use for their own failures.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Spawn { source, .. } if source.kind() == ErrorKind::NotFound => 127,
            Self::Spawn { .. } => 126,
            _ => 125,
        }
    }
}

/// Returns the program's exit code.
pub(crate) fn run(
    args: &RunArgs,
    data_dir: Option<&Path>,
    check: ParameterValidator,
) -> Result<i32, RunError> {
    if is_data_dir_explicit(data_dir) {
        return Err(RunError::DataDir);
    }
    let directories = RunDirectories::new(args.temp_dir.as_deref());
    if let Some(signals) = signals::inherited_pipe()? {
        return run_as_reaper(args, &directories, signals, check);
    }
    let processes = Processes::new()?;
    let mut reaper = Command::new(process::current_binary()?);
    processes.mark(reaper.arg0("borealis-node").args(std::env::args_os().skip(1)));
    let status = signals::spawn_and_relay(reaper)?.wait()?;
    drop(processes);
    directories.remove_abandoned();
    Ok(exit_code(status))
}

fn run_as_reaper(
    args: &RunArgs,
    directories: &RunDirectories,
    signals: PipeReader,
    check: ParameterValidator,
) -> Result<i32, RunError> {
    // These steps may use the terminal, which a process can do only in the foreground group.
    let mut options = ProjectOptions::read(&args.fixture)?;
    options.mode = args.mode.or(options.mode);
    options.reader = args.stale_reader.then_some(ReaderKind::Stale).or(args.reader).or(options.reader);
    let fixture = Fixture::read(options, check)?;
    let manifest = run_manifest(&fixture)?;
    directories.remove_abandoned();
    let parent = directories.choose_parent(if fixture.has_one_storage_node() {
        1
    } else {
        manifest.spec.storage.nodes
    });

    let runner = ProgramRunner::start(signals)?;
    let processes = Processes::new()?;
    let launcher = ClusterLauncher {
        fixture: &fixture,
        manifest,
        has_socket: true,
        processes: &processes,
        interruption: runner.interruption(),
    };
    match (run_on_new_cluster(args, &launcher, parent, &runner), runner.last_signal()) {
        (Ok(status), _) => Ok(exit_code(status)),
        (Err(_), Some(signal)) => Ok(exit_code(ExitStatus::from_raw(signal.as_raw()))),
        (Err(error), None) => Err(error),
    }
}

/// Returns the code that a shell reports for this status.
fn exit_code(status: ExitStatus) -> i32 {
    status.code().unwrap_or_else(|| 128 + status.signal().expect("a process without a code had a signal"))
}

fn run_manifest(fixture: &Fixture) -> Result<AuroraClusterManifest, RunError> {
    let mut manifest = fixture.manifest(fixture.mode());
    let spec = &mut manifest.spec;
    if fixture.options.file.is_none() {
        spec.instances = DEFAULT_INSTANCES;
    }
    let obstacle = match spec.mode {
        ClusterMode::MultiMaster => Some("a multi-master cluster has none: use --mode single-master"),
        ClusterMode::SingleMaster => {
            (spec.instances < 2).then_some("the manifest has one instance: set spec.instances to 2")
        }
    };
    let reader = match (fixture.options.reader, obstacle) {
        (Some(ReaderKind::Live), _) | (None, Some(_)) => ReaderKind::Live,
        (Some(kind), Some(obstacle)) => return Err(RunError::NoReplica(kind.name(), obstacle)),
        (Some(kind), None) => kind,
        (None, None) if simulated_replica_lag(&fixture.source.cluster.parameters).is_zero() => {
            ReaderKind::Fresh
        }
        (None, None) => ReaderKind::Live,
    };
    spec.parameters.insert(READER_PARAMETER.into(), IntOrString::Text(reader.name().into()));
    if spec.mode == ClusterMode::SingleMaster && spec.promotion_tiers.is_empty() {
        // With the best tier, the first instance need not wait for other candidates in the first election.
        spec.promotion_tiers.insert(fixture.source.cluster.name.instance(0), 0);
    }
    // The manifest may have fields that the mode of `--mode` does not allow.
    let validated = manifest::validate_for_playground(manifest, fixture.source.origin.clone());
    Ok(validated.map_err(TestError::platform)?.manifest)
}

fn run_on_new_cluster(
    args: &RunArgs,
    launcher: &ClusterLauncher<'_>,
    parent: &Path,
    runner: &ProgramRunner,
) -> Result<ExitStatus, RunError> {
    let (dir, _lock) = directory::create(parent).map_err(TestError::file("create a directory in", parent))?;
    let (cluster, status) = launcher.start(dir, &["--no-console".as_ref()])?;
    let command_for = |program: &OsString, endpoints: Endpoints| {
        let mut command = Command::new(program);
        endpoints.set_environment(&mut command, 0, false);
        launcher.processes.mark(command.env(DATA_DIR_VARIABLE, cluster.layout.root()));
        command
    };
    let options = &launcher.fixture.options;
    launcher.apply_sql_setup(&cluster, &status)?;
    if let Some(script) = &options.setup {
        let mut shell = command_for(&"sh".into(), launcher.endpoints(&cluster, &status, None));
        // The standard input and output belong to the program.
        shell.args(["-c", script]).stdin(Stdio::null()).stdout(io::stderr().as_fd().try_clone_to_owned()?);
        let exit = runner.run(shell)?;
        if !exit.success() {
            return Err(RunError::Setup(exit));
        }
    }
    let is_stale = options.reader == Some(ReaderKind::Stale);
    if is_stale
        || options.setup.is_some()
        || launcher.fixture.setup.is_pending
        || launcher.fixture.image.has_work()
    {
        let status = status.clone();
        launcher.interruption.interruptible(move || reader::prepare_instances(&status, is_stale))??;
    }
    let mut program =
        command_for(&args.command[0], launcher.endpoints(&cluster, &status, options.user.as_ref()));
    program.args(&args.command[1..]);
    let exit = runner.run(program)?;
    if is_stale && runner.last_signal().is_none() {
        match launcher.interruption.interruptible(move || reader::require_stale_read(&status))? {
            Err(error) if exit.success() => return Err(error),
            Err(error) => print_notice(&format!("Warning: {}.", error_chain(&error))),
            Ok(()) => {}
        }
    }
    Ok(exit)
}

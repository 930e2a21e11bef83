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
//! and `run` cleans up after a reaper that was killed. If both are killed, the kernel ends the cluster and the program,
//! and the next `run` deletes the data.

mod args;
mod directory;
mod programs;
mod signals;

use std::ffi::OsString;
use std::io::{self, ErrorKind, PipeReader};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use crds::cluster::ClusterMode;
use crds::manifest::AuroraClusterManifest;
use node_api::Role;
use node_app_test::{Endpoints, TestError};
use node_setup::sql::{SqlError, execute, quote_name};

pub(crate) use self::args::RunArgs;
use self::directory::RunDirectories;
use self::programs::ProgramRunner;
use crate::ports::loopback;
use crate::status::StatusReport;
use crate::temporary_cluster::{
    ClusterLauncher, DATA_DIR_VARIABLE, Fixture, Processes, is_data_dir_explicit,
};
use crate::{ParameterValidator, manifest, process, sql_setup};

/// The instances of a cluster without a manifest: a writer and a replica, or two writers.
const DEFAULT_INSTANCES: i32 = 2;

#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("`run` uses a temporary cluster: remove --data-dir, or pass --temp-dir")]
    DataDir,
    #[error("--stale-reader needs a replica, and {0}")]
    NoReplica(&'static str),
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
    reaper.arg0("borealis-node").args(std::env::args_os().skip(1));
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
    let fixture = Fixture::read(&args.fixture, check)?;
    let manifest = run_manifest(args, &fixture)?;
    directories.remove_abandoned();
    let parent = directories.choose_parent(manifest.spec.storage.nodes);

    let runner = ProgramRunner::start(signals)?;
    let processes = Processes::new()?;
    let launcher = ClusterLauncher {
        fixture: &fixture,
        manifest,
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

fn run_manifest(args: &RunArgs, fixture: &Fixture) -> Result<AuroraClusterManifest, RunError> {
    let mut manifest = fixture.manifest(args.mode().unwrap_or(fixture.mode()));
    let spec = &mut manifest.spec;
    if args.fixture.file.is_none() {
        spec.instances = DEFAULT_INSTANCES;
    }
    if args.stale_reader && spec.mode == ClusterMode::MultiMaster {
        return Err(RunError::NoReplica("a multi-master cluster has none: use --mode single-master"));
    }
    if args.stale_reader && spec.instances < 2 {
        return Err(RunError::NoReplica("the manifest has one instance: set spec.instances to 2"));
    }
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
        command.env(DATA_DIR_VARIABLE, cluster.layout.root());
        command
    };
    launcher.apply_sql_setup(&status)?;
    if let Some(script) = &args.fixture.setup {
        let mut shell = command_for(&"sh".into(), launcher.endpoints(&status, None));
        // The standard input and output belong to the program.
        shell.args(["-c", script]).stdin(Stdio::null()).stdout(io::stderr().as_fd().try_clone_to_owned()?);
        let exit = runner.run(shell)?;
        if !exit.success() {
            return Err(RunError::Setup(exit));
        }
    }
    if launcher.fixture.setup.is_pending || args.fixture.setup.is_some() || args.stale_reader {
        let (status, is_reader_stale) = (status.clone(), args.stale_reader);
        launcher.interruption.interruptible(move || prepare_instances(&status, is_reader_stale))??;
    }
    let mut program = command_for(&args.command[0], launcher.endpoints(&status, args.fixture.user.as_ref()));
    program.args(&args.command[1..]);
    runner.run(program)
}

/// Waits until every instance has the initial data and accounts, and then makes the replicas stale if that is requested.
fn prepare_instances(status: &StatusReport, is_reader_stale: bool) -> Result<(), RunError> {
    for instance in &status.instances {
        let prepare = || {
            let mut session = sql_setup::connect(loopback(instance.port), &status.credentials)?;
            // In both modes, a fresh read of the catalog waits for all acknowledged commits.
            if instance.role == Role::Writer {
                return execute(&mut session, "SHOW DATABASES");
            }
            execute(&mut session, "SET aurora_replica_read_consistency = 'GLOBAL'")?;
            execute(&mut session, "SHOW DATABASES")?;
            if is_reader_stale {
                let database = quote_name(&status.credentials.database);
                execute(&mut session, "SET aurora_replica_read_consistency = ''")?;
                let rule =
                    format!("ALTER SYSTEM SIMULATE STALE READS IN DATABASE {database} FOR INTERVAL 1 DAY");
                execute(&mut session, &rule)?;
            }
            Ok(())
        };
        if instance.role == Role::Reader || status.mode == ClusterMode::MultiMaster {
            prepare().map_err(|source| RunError::Instance { instance: instance.name.clone(), source })?;
        }
    }
    Ok(())
}

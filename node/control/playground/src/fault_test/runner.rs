//! Runs the program once on a new cluster, with or without a fault.

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use crds::realism::max_failover_delay;
use node_fault_rules::trace::TraceEvent;
use node_setup::sql::{SqlError, execute};
use node_sql_types::faults::FaultRule;
use tempfile::TempDir;

use super::cluster::{Fixture, TemporaryCluster, temporary_dir};
use super::data::{self, Data};
use super::processes::Processes;
use super::scenarios::{Fault, REPLICA_LAG, Scenario};
use super::trace::{Trace, TraceReader};
use super::{TestArgs, TestError};
use crate::commands::send_request;
use crate::control::{ControlRequest, ProcessAction};
use crate::process;

const SNAPSHOT: &str = "initial";
const OUTPUT_LOG: &str = "command";
const OUTPUT_LINES: usize = 20;
/// Control runs start at least this far apart, so that timestamps in seconds differ.
const CONTROL_INTERVAL: Duration = Duration::from_millis(1_100);

pub(super) struct Run {
    /// `None` if the program was killed after its timeout.
    pub(super) exit: Option<ExitStatus>,
    pub(super) duration: Duration,
    /// The last lines of the program's output.
    pub(super) output: Vec<String>,
    pub(super) trace: Trace,
    pub(super) data: Data,
}

impl Run {
    pub(super) fn has_succeeded(&self) -> bool {
        self.exit.is_some_and(|status| status.success())
    }

    pub(super) fn describe_exit(&self) -> String {
        match self.exit {
            Some(status) => status
                .code()
                .map_or_else(|| format!("ended with {status}"), |code| format!("exited with {code}")),
            None => format!("was still running after {} s", self.duration.as_secs()),
        }
    }

    pub(super) fn require_success(&self, subject: &str) -> Result<(), TestError> {
        if self.has_succeeded() {
            return Ok(());
        }
        let hint = if self.exit.is_none() {
            ". It must exit when its work is done; if it needs longer, raise --timeout"
        } else {
            ""
        };
        let output: String = self.output.iter().map(|line| format!("\n  {line}")).collect();
        Err(TestError::Untestable(format!("{subject} {}{hint}{output}", self.describe_exit())))
    }
}

pub(super) struct Runner<'a> {
    args: &'a TestArgs,
    fixture: &'a Fixture,
    mode: ClusterMode,
    processes: &'a Processes,
    /// Holds the snapshot from which every run starts.
    dir: TempDir,
    pub(super) initial_data: Data,
    next_control: Cell<Instant>,
}

impl<'a> Runner<'a> {
    /// Creates the initial data, and saves it as a snapshot.
    pub(super) fn prepare(
        args: &'a TestArgs,
        fixture: &'a Fixture,
        mode: ClusterMode,
        processes: &'a Processes,
    ) -> Result<Self, TestError> {
        let mut runner = Self {
            args,
            fixture,
            mode,
            processes,
            dir: temporary_dir()?,
            initial_data: Data::new(),
            next_control: Cell::new(Instant::now()),
        };
        let cluster = TemporaryCluster::start(fixture, &fixture.manifest(mode), None, processes)?;
        let (setup, spec, (writer, login)) =
            (fixture.setup.clone(), fixture.source.cluster.setup.clone(), cluster.locate(None)?);
        processes
            .interruptible(move || setup.apply(&spec, writer, &login))?
            .map_err(TestError::playground)?;
        if let Some(script) = &args.setup {
            let mut shell = Command::new("sh");
            cluster.set_environment(shell.args(["-c", script]), None)?;
            runner
                .supervise(&cluster, shell, None, runner.timeout())?
                .require_success("the setup command")?;
        }
        runner.initial_data = runner.read_data(&cluster)?;
        let request = ControlRequest::Snapshot { name: Some(SNAPSHOT.into()), hidden: false };
        send_request(&cluster.layout, &request).map_err(TestError::playground)?;
        std::fs::rename(cluster.layout.snapshots_dir().join(SNAPSHOT), runner.snapshot())?;
        Ok(runner)
    }

    fn snapshot(&self) -> PathBuf {
        self.dir.path().join(SNAPSHOT)
    }
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.args.timeout.into())
    }
    fn recovery_timeout(&self) -> Duration {
        Duration::from_secs(self.args.recovery_timeout.into())
    }

    fn start(&self, has_lag: bool) -> Result<(TemporaryCluster<'a>, Command), TestError> {
        let mut manifest = self.fixture.manifest(self.mode);
        if has_lag {
            manifest.spec.realism.get_or_insert_default().replica_lag_milliseconds =
                REPLICA_LAG.as_millis().try_into().ok();
        }
        let cluster =
            TemporaryCluster::start(self.fixture, &manifest, Some(&self.snapshot()), self.processes)?;
        let mut command = Command::new(&self.args.command[0]);
        let account =
            self.args.user.as_ref().and_then(|user| self.fixture.setup.passwords.get_key_value(user));
        cluster.set_environment(command.args(&self.args.command[1..]), account)?;
        Ok((cluster, command))
    }

    pub(super) fn run_control(&self) -> Result<Run, TestError> {
        let (cluster, command) = self.start(false)?;
        self.processes.wait_for(|| Ok((Instant::now() >= self.next_control.get()).then_some(())))?;
        self.next_control.set(Instant::now() + CONTROL_INTERVAL);
        self.supervise(&cluster, command, None, self.timeout())
    }

    pub(super) fn run_scenario(&self, scenario: &Scenario, control: &Run) -> Result<Run, TestError> {
        let (cluster, command) = self.start(scenario.fault == Fault::ReplicaLag)?;
        let simulated_delay = match scenario.fault {
            // A correct program may wait for the replica after every commit.
            Fault::ReplicaLag => REPLICA_LAG.mul_f64(control.trace.commits().count() as f64),
            Fault::Failover => {
                let parameters =
                    self.fixture.manifest(self.mode).spec.realism.unwrap_or_default().parameters();
                let stale =
                    parameters.get("borealis_stale_endpoint_seconds").and_then(|text| text.parse().ok());
                max_failover_delay(&parameters) + Duration::from_secs(stale.unwrap_or(0))
            }
            _ => Duration::ZERO,
        };
        let timeout = 3 * control.duration + self.recovery_timeout() + simulated_delay;
        if let Some(rule) = scenario.rule.clone() {
            let rule = FaultRule { lifetime: rule.lifetime + timeout, ..rule };
            execute(&mut cluster.connect(None)?, &format!("ALTER SYSTEM SIMULATE {rule}"))?;
        }
        self.supervise(&cluster, command, Some(scenario.fault), timeout)
    }

    fn supervise(
        &self,
        cluster: &TemporaryCluster<'_>,
        mut command: Command,
        fault: Option<Fault>,
        timeout: Duration,
    ) -> Result<Run, TestError> {
        let (mut reader, program) =
            (TraceReader::open(&cluster.trace_file())?, command.get_program().to_owned());
        command.stdin(Stdio::null());
        let spawned = process::spawn_in_session(command, File::create(cluster.layout.log_file(OUTPUT_LOG))?);
        let (mut child, began) =
            (spawned.map_err(TestError::file("run", Path::new(&program)))?, Instant::now());
        let mut deadline = began + timeout;
        let exit = self.processes.wait_for(|| {
            let exit = child.try_wait()?;
            for record in reader.read_new()? {
                match (&record.event, fault) {
                    (TraceEvent::Fault(_), Some(Fault::Hang)) => {
                        deadline = Instant::now() + self.recovery_timeout()
                    }
                    (TraceEvent::Fault(_), Some(Fault::WriterLoss)) => {
                        // The supervisor would restart the instance.
                        let request = ControlRequest::Process(ProcessAction::Kill, record.instance.clone());
                        send_request(&cluster.layout, &request).map_err(TestError::playground)?;
                    }
                    (TraceEvent::HangAbandoned, _) => {
                        deadline = Instant::now() + timeout;
                        // As after a failover, the hung transaction and its locks are gone.
                        match execute(
                            &mut cluster.connect(Some(&record.instance))?,
                            &format!("KILL {}", record.connection),
                        ) {
                            Ok(()) | Err(SqlError::Server { code: 1094, .. }) => {}
                            Err(error) => return Err(error.into()),
                        }
                    }
                    _ => {}
                }
            }
            Ok((exit.is_some() || Instant::now() >= deadline).then_some(exit))
        })?;
        let duration = began.elapsed();
        self.processes.kill_all_except(Some(cluster.supervisor));
        let output = cluster.layout.log_tail(OUTPUT_LOG, OUTPUT_LINES);
        let mut run = Run { exit, duration, output, trace: reader.trace, data: Data::new() };
        if run.has_succeeded() {
            run.data = self.read_data(cluster)?;
        }
        Ok(run)
    }

    fn read_data(&self, cluster: &TemporaryCluster<'_>) -> Result<Data, TestError> {
        let mut session = cluster.connect(None)?;
        if self.mode == ClusterMode::MultiMaster {
            execute(&mut session, "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'")?;
        }
        Ok(self.processes.interruptible(move || data::summarize(&mut session))??)
    }
}

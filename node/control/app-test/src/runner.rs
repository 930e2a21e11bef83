//! One run: it gets a cluster with the initial data, executes a plan, and reads what has changed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::ops::Deref;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use node_error_codes::ER_TABLE_DEF_CHANGED;
use node_setup::sql::{SqlError, execute};
use node_sql_types::faults::FaultRule;
use node_sql_types::schema::TableName;
use tempfile::NamedTempFile;

use crate::activity::Polls;
use crate::changes::Changes;
use crate::data::{self, CheckResult, Data, DataRequest};
use crate::execution::{self, Execution};
use crate::http::{Request, Response};
use crate::links::{READY_TIMEOUT, is_replica};
use crate::process::Process;
use crate::scheduler::{Order, Preemption};
use crate::server::{Server, Start};
use crate::trace::ProgramPoint;
use crate::{Cluster, Interruption, Platform, SwitchoverStage, TestError, TestOptions};

const RETRIES: usize = 5;
const READ_RETRY_DELAY: Duration = Duration::from_millis(50);

pub(crate) enum Invocation {
    Command(Vec<OsString>),
    Shell(String),
    Request(Arc<Request>),
    /// The application makes its own traffic.
    ExistingTraffic,
}

pub(crate) struct Program {
    pub(crate) invocation: Invocation,
    /// The writer with which it starts, in multi-master mode.
    pub(crate) writer: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Exit {
    Success,
    Failure(String),
    Timeout,
    Response(Response),
    /// The server's process has ended during the request.
    Crash(String),
}

impl Exit {
    pub(crate) fn response(&self) -> Option<&Response> {
        if let Self::Response(response) = self { Some(response) } else { None }
    }

    pub(crate) fn is_success(&self) -> bool {
        *self == Self::Success || self.response().is_some_and(|response| !response.is_failure())
    }

    /// Returns whether it has failed for another reason than a refusal.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Failure(_)) || self.response().is_some_and(Response::is_server_error)
    }

    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Success => "exited with 0".to_owned(),
            Self::Failure(text) => text.clone(),
            Self::Timeout => "did not finish".to_owned(),
            Self::Response(response) => response.describe(),
            Self::Crash(text) => format!("ended the server, which {text}"),
        }
    }

    pub(crate) fn describe_with_hint(&self) -> String {
        self.describe() + if *self == Self::Timeout { ". If that needs longer, raise --timeout" } else { "" }
    }
}

#[derive(Clone)]
pub(crate) enum Action<'a> {
    Simulate(FaultRule),
    Hang,
    /// The session's instance dies and stays down.
    TakeDown,
    /// The replicas are down from the start, until here.
    AddReplicas,
    /// A blue/green switchover closes the session's connection.
    SwitchOver,
    DiscardCommit,
    /// Only holds the session for this long.
    Delay(Duration),
    /// Holds the session while another program runs, for at most `time`.
    Race {
        rival: &'a Program,
        time: Duration,
    },
}

#[derive(Clone)]
pub(crate) struct Injection<'a> {
    pub(crate) place: ProgramPoint,
    /// How often the program passes the place before.
    pub(crate) ordinal: usize,
    pub(crate) action: Action<'a>,
}

#[derive(Clone, Default)]
pub(crate) struct RunPlan<'a> {
    /// They run one after another.
    pub(crate) programs: Vec<&'a Program>,
    /// How often a failed program runs again.
    pub(crate) retries: usize,
    pub(crate) timeout: Duration,
    pub(crate) recovery_timeout: Duration,
    /// Without an order, the program's sessions run freely.
    pub(crate) order: Option<Order>,
    pub(crate) threads: usize,
    pub(crate) preemption: Option<Preemption>,
    pub(crate) injection: Option<Injection<'a>>,
    pub(crate) replica_lag: Duration,
    pub(crate) skipped_ids: u64,
    /// On a running cluster, the application may still be retrying until it has this many commits.
    pub(crate) expected_commits: usize,
    /// Whether the program only prepares the data.
    pub(crate) is_script: bool,
    /// Whether all of the programs' URLs lead to the first writer, or a rival request runs on the held one's writer.
    pub(crate) has_one_writer: bool,
    pub(crate) records_accesses: bool,
    /// Whether the server's idle connections are closed before the request.
    pub(crate) closes_connections: bool,
    /// Set for requests.
    pub(crate) start: Option<Start>,
    /// How long the application must be silent to have finished, if that is known.
    pub(crate) quiet_time: Option<Duration>,
    /// If there are any, a request that fails instead is sent again, which gives [`Run::retry`].
    pub(crate) usual_responses: Vec<Response>,
}

pub(crate) struct Run {
    pub(crate) execution: Execution,
    pub(crate) changes: Changes,
    pub(crate) before: Arc<Data>,
    pub(crate) checks: Vec<CheckResult>,
    /// Includes the start of the cluster.
    pub(crate) wall_time: Duration,
    /// The failed request's second attempt. Its changes include those of the first.
    pub(crate) retry: Option<Box<Run>>,
}

impl Deref for Run {
    type Target = Execution;

    fn deref(&self) -> &Execution {
        &self.execution
    }
}

pub(crate) struct Runner<'a> {
    pub(crate) platform: &'a dyn Platform,
    pub(crate) options: &'a TestOptions,
    pub(crate) interruption: &'a Interruption,
    /// How long a run without faults may take.
    pub(crate) timeout: Duration,
    pub(crate) traced_user: Option<String>,
    pub(crate) reset: Option<String>,
    /// The data with which every temporary cluster starts.
    pub(crate) initial: OnceLock<Arc<Data>>,
    /// The databases that the program uses on a running cluster. Other applications may change the others.
    pub(crate) databases: OnceLock<BTreeSet<String>>,
    pub(crate) server: Option<&'a Server<'a>>,
}

impl Runner<'_> {
    /// Returns whether each run has its own cluster and its own application.
    pub(crate) fn is_temporary(&self) -> bool {
        self.platform.is_temporary() && self.server.is_none()
    }

    pub(crate) fn polls(&self) -> Polls {
        self.server.and_then(|server| server.polls.get().cloned()).unwrap_or_default()
    }

    /// Returns `None` for a program that is no command.
    pub(crate) fn spawn(
        &self,
        cluster: &dyn Cluster,
        program: &Program,
        has_one_writer: bool,
        output: &NamedTempFile,
    ) -> Result<Option<Process>, TestError> {
        let words = match &program.invocation {
            Invocation::Command(words) => words.clone(),
            Invocation::Shell(script) => vec!["sh".into(), "-c".into(), script.into()],
            Invocation::ExistingTraffic | Invocation::Request(_) => return Ok(None),
        };
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .stdin(Stdio::null())
            .envs(self.server.map(|server| ("SERVER_URL", server.url())));
        cluster.endpoints().set_environment(
            &mut command,
            if has_one_writer { 0 } else { program.writer },
            has_one_writer,
        );
        let process = Process::spawn(cluster, command, File::options().append(true).open(output.path())?);
        Ok(Some(process.map_err(TestError::file("run", Path::new(&words[0])))?))
    }

    /// Returns whether every run starts from the same data.
    pub(crate) fn resets_data(&self) -> bool {
        self.platform.is_temporary() || self.reset.is_some() || self.server.is_some()
    }

    pub(crate) fn has_command(&self) -> bool {
        !self.options.command.is_empty()
    }

    pub(crate) fn retries(&self) -> usize {
        if self.options.retry { RETRIES } else { 0 }
    }

    pub(crate) fn plan<'p>(&self, programs: &[&'p Program]) -> RunPlan<'p> {
        let recovery_timeout = self.options.recovery_timeout();
        RunPlan { programs: programs.to_vec(), timeout: self.timeout, recovery_timeout, ..RunPlan::default() }
    }

    pub(crate) fn run_script(
        &self,
        cluster: &dyn Cluster,
        script: &str,
        subject: &str,
    ) -> Result<(), TestError> {
        let program = Program { invocation: Invocation::Shell(script.to_owned()), writer: 0 };
        execution::execute(self, cluster, &RunPlan { is_script: true, ..self.plan(&[&program]) })?
            .require_success(subject)
    }

    pub(crate) fn run(&self, plan: &RunPlan<'_>) -> Result<Run, TestError> {
        if let Some(server) = self.server {
            return server.run(self, plan);
        }
        let began = Instant::now();
        let cluster = self.platform.open()?;
        if let Some(script) = &self.reset {
            // An instance refuses the trace unless the cluster has opted in, and then the script does not start.
            self.run_script(&*cluster, script, "the reset command")?;
        }
        let before = match self.initial.get() {
            Some(data) => data.clone(),
            None => Arc::new(self.read_data(&*cluster, BTreeSet::new())?),
        };
        if self.platform.is_temporary() {
            self.initial.get_or_init(|| before.clone());
        }
        let switches_over = plan.injection.as_ref().is_some_and(|it| matches!(it.action, Action::SwitchOver));
        if switches_over {
            cluster.switch_over(SwitchoverStage::Prepared)?;
        }
        let (started_at, execution) = (jiff::Timestamp::now(), execution::execute(self, &*cluster, plan)?);
        if switches_over && execution.trace.fault.is_some() {
            cluster.switch_over(SwitchoverStage::Completed)?;
        }
        if !self.platform.is_temporary() {
            let tables =
                execution.trace.steps.iter().filter_map(|step| step.statement()).flat_map(|it| &it.tables);
            self.databases.get_or_init(|| tables.map(|name| name.database.clone()).collect());
        }
        let changed =
            execution.trace.commits().flat_map(|commit| commit.changed).filter(|_| self.has_command());
        let after = self.read_data(&*cluster, changed.cloned().collect())?;
        let changes = Changes::between(&before.tables, &after.tables, !self.resets_data(), started_at);
        Ok(Run { execution, changes, before, checks: after.checks, wall_time: began.elapsed(), retry: None })
    }

    /// Reads from any writer, and waits for a failover that is in progress.
    fn read_data(&self, cluster: &dyn Cluster, required: BTreeSet<TableName>) -> Result<Data, TestError> {
        let request = DataRequest {
            database: cluster.endpoints().database.clone(),
            checks: self.options.checks.clone(),
            databases: if self.has_command() { self.databases.get().cloned() } else { Some(BTreeSet::new()) },
            required,
        };
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut failure = SqlError::Connection("no instance is a writer".into());
        for instance in cluster.instances().iter().cycle().take_while(|_| Instant::now() < deadline) {
            let result = match cluster.connect(instance) {
                Ok(mut session) => {
                    let (mode, request) = (self.platform.mode(), request.clone());
                    self.interruption.interruptible(move || {
                        if mode == ClusterMode::MultiMaster {
                            execute(
                                &mut session,
                                "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'",
                            )?;
                        } else if is_replica(&mut session)? {
                            return Ok(None);
                        }
                        data::read(&mut session, &request).map(Some)
                    })?
                }
                Err(error) => Err(error),
            };
            match result {
                Ok(Some(data)) => return Ok(data),
                Ok(None) => self.interruption.pause(READ_RETRY_DELAY / 10)?,
                // Another application's migration can change a table during the snapshot.
                Err(error)
                    if error.is_transient()
                        || matches!(error, SqlError::Server { code: ER_TABLE_DEF_CHANGED, .. }) =>
                {
                    failure = error;
                    self.interruption.pause(READ_RETRY_DELAY)?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(failure.into())
    }
}

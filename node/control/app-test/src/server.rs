//! Tests a server through the requests of its own tests (`docs/rfcs/0031-server-tests.md`).
//!
//! This module has the server and its runs. [`recording`] follows the tests, [`plan`] chooses the scenarios,
//! [`course`] runs them, and [`verdict`] and [`races`] judge them.
//!
//! Invariant: only the databases that the user has named, or those of a temporary cluster, are ever reset.

mod bookkeeping;
mod course;
mod plan;
mod process;
mod races;
mod recording;
mod verdict;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_fault_rules::trace::TraceEvent;
use node_locks::Mutex;

use self::bookkeeping::Bookkeeping;
pub(crate) use self::bookkeeping::HotRow;
pub(crate) use self::course::test;
use self::process::ServerProcess;
use self::recording::Goal;
use crate::activity::Polls;
use crate::changes::Changes;
use crate::data::Data;
use crate::databases::{Databases, State};
use crate::execution::{self, Execution};
use crate::http::{Meaning, Proxy, Request};
use crate::runner::{Action, Exit, Invocation, Program, Run, RunPlan, Runner};
use crate::{Cluster, TestError};

/// How often a client repeats a request that has failed without an effect. A pool may have several dead connections.
const RETRIES_AFTER_CLEAN_FAILURE: usize = 2;
const RUNS_AFTER_RECOVERY: usize = 3;
/// Some pools check only the connections that have been idle for half a second.
const POOL_IDLE_TIME: Duration = Duration::from_secs(1);

/// How a run gets to the state before its requests.
#[derive(Clone)]
pub(crate) struct Start {
    state: Arc<State>,
    /// If set, the tests run from `state` until they send this request, which replaces the recorded one.
    goal: Option<Goal>,
    restarts_server: bool,
    bookkeeping: Arc<Bookkeeping>,
}

pub(crate) struct Server<'a> {
    cluster: &'a dyn Cluster,
    pub(crate) proxy: Proxy,
    /// `None` if the server was already running.
    process: Mutex<Option<ServerProcess>>,
    databases: &'a Databases<'a>,
    pub(crate) polls: OnceLock<Polls>,
}

impl Server<'_> {
    pub(crate) fn url(&self) -> String {
        process::url_of(self.proxy.address)
    }

    /// Returns false if the test has not started the server.
    fn restart(&self, runner: &Runner<'_>) -> Result<bool, TestError> {
        let mut process = self.process.lock();
        process
            .as_mut()
            .map_or(Ok(false), |process| process.start(runner, self.cluster, &self.url()).map(|()| true))
    }

    /// Returns the data, and the request that the tests have just made if they ran again.
    fn arrange(
        &self,
        runner: &Runner<'_>,
        start: &Start,
    ) -> Result<(Arc<Data>, Option<Arc<Request>>), TestError> {
        self.databases.reset(&start.state)?;
        if start.restarts_server {
            self.restart(runner)?;
        }
        let Some(goal) = &start.goal else { return Ok((self.databases.data_of(&start.state)?, None)) };
        let request = recording::reach(runner, self, goal)?;
        Ok((Arc::new(self.databases.read()?), Some(request)))
    }

    pub(crate) fn run(&self, runner: &Runner<'_>, plan: &RunPlan<'_>) -> Result<Run, TestError> {
        let (began, start) = (Instant::now(), plan.start.as_ref().expect("a server's runs have a start"));
        let (before, request) = self.arrange(runner, start)?;
        if plan.closes_connections {
            self.databases.close_clients();
            runner.interruption.pause(POOL_IDLE_TIME)?;
        }
        let (fresh, mut plan) =
            (request.map(|it| Program { invocation: Invocation::Request(it), writer: 0 }), plan.clone());
        if let Some(fresh) = &fresh {
            plan.programs.fill(fresh);
            if let Some(Action::Race { rival, .. }) = plan.injection.as_mut().map(|it| &mut it.action) {
                *rival = fresh;
            }
        }
        let (started_at, mut written) = (jiff::Timestamp::now(), BTreeSet::new());
        let mut execute = |plan: &RunPlan<'_>| {
            let execution = self.execute(runner, plan)?;
            written.extend(execution.trace.written_tables());
            let after = self.databases.read_again(&before, &written)?;
            let work =
                start.bookkeeping.remove(&before.tables, after.tables, started_at..=jiff::Timestamp::now());
            let changes = Changes::between(&before.tables, &work, false, started_at);
            Ok::<_, TestError>(Run {
                execution,
                changes,
                before: before.clone(),
                checks: after.checks,
                wall_time: began.elapsed(),
                retry: None,
            })
        };
        let mut run = execute(&plan)?;
        let has_failed = match &run.exits[0] {
            Exit::Response(response) => {
                response.meaning(&Vec::from_iter(&plan.usual_responses)) == Meaning::Failure
            }
            exit => matches!(exit, Exit::Failure(_)),
        };
        if has_failed && !plan.usual_responses.is_empty() {
            let retries =
                if run.changes.changed_tables().is_empty() { RETRIES_AFTER_CLEAN_FAILURE } else { 0 };
            run.retry = Some(Box::new(execute(&RunPlan { injection: None, retries, ..plan })?));
        }
        Ok(run)
    }

    fn execute(&self, runner: &Runner<'_>, plan: &RunPlan<'_>) -> Result<Execution, TestError> {
        let mut execution = execution::execute(runner, self.cluster, plan)?;
        let mut process = self.process.lock();
        let Some(process) = process.as_mut() else { return Ok(execution) };
        // A server that is exiting closes its connections first.
        let is_dropped = execution.exits.iter().any(|exit| matches!(exit, Exit::Failure(_)))
            && execution.trace.steps.iter().any(|step| matches!(step.event, TraceEvent::Closed));
        let exit =
            process.exit(runner, if is_dropped { Duration::from_millis(200) } else { Duration::ZERO })?;
        process.move_output(execution.output.as_file_mut())?;
        if let Some(exit) = exit {
            execution.exits.fill(Exit::Crash(exit));
            process.start(runner, self.cluster, &self.url())?;
        }
        Ok(execution)
    }

    /// Ends the connections that a server has kept although they no longer work.
    pub(crate) fn reconnect(&self, runner: &Runner<'_>) -> Result<(), TestError> {
        self.restart(runner).map(|has_restarted| {
            if !has_restarted {
                self.databases.close_clients()
            }
        })
    }

    /// Makes the server answer as in `control` again, after a fault that it may not have recovered from.
    pub(crate) fn recover(
        &self,
        runner: &Runner<'_>,
        control: &RunPlan<'_>,
        exits: &[Exit],
    ) -> Result<(), TestError> {
        let deadline = Instant::now() + runner.options.recovery_timeout() + runner.platform.failover_delay();
        for attempt in 0.. {
            // After a failure, another of the server's workers may still have a dead connection.
            let runs = if attempt == 0 { 1 } else { RUNS_AFTER_RECOVERY };
            let failure = (0..runs)
                .map(|_| self.run(runner, control))
                .find(|run| !run.as_ref().is_ok_and(|it| it.exits == exits));
            let is_refused = match failure {
                None => return Ok(()),
                Some(Ok(run)) => run.exits[0].response().is_some() && !run.exits[0].is_transient(),
                Some(Err(TestError::Untestable(_))) => false,
                Some(Err(error)) => return Err(error),
            };
            match attempt {
                0 => self.databases.close_clients(),
                3 if self.restart(runner)? => {}
                3.. if is_refused || Instant::now() >= deadline => break,
                _ => runner.interruption.pause(Duration::from_millis(200))?,
            }
        }
        Err(TestError::Untestable(
            "the server no longer answers a request as it did before the faults".into(),
        ))
    }
}

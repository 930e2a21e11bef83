//! Sends recorded requests again, as the operations of a run.

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use node_fault_rules::trace::TraceEvent;
use node_sql_types::schema::TableName;
use tempfile::NamedTempFile;

use super::Server;
use super::bookkeeping::Bookkeeping;
use super::clients::{Issuer, SentRequest, join_issuers};
use super::recorder::RequestId;
use super::recording;
use crate::TestError;
use crate::databases::State;
use crate::http::{Meaning, PendingResponse, Replacements, Request, Response};
use crate::judge::operation::{
    RETRIES_AFTER_CLEAN_FAILURE, RETRIES_AFTER_IDLE_DISCONNECT, kept_read_only_connection,
};
use crate::observation::changes::Changes;
use crate::observation::data::Data;
use crate::observation::run::{Execution, Exit, Run};
use crate::observation::trace::Polls;
use crate::plan::faults::{Effect, Fault};
use crate::plan::{Contract, RunPlan};
use crate::run::confirm::Confirmation;
use crate::run::execution::{Driver, Supervisor, Task, execute};
use crate::run::{Context, Workload};
use crate::workload::command::shell;

const RUNS_AFTER_RECOVERY: usize = 3;
/// One success after a failover proves little if the server's pool has several connections.
const RUNS_AFTER_FAILOVER: usize = 6;
/// Some pools check only the connections that have been idle for half a second.
const POOL_IDLE_TIME: Duration = Duration::from_secs(1);
const RECOVERY_RETRY_DELAY: Duration = Duration::from_millis(200);
const STALL_TIME: Duration = Duration::from_secs(10);
/// How long a server that has closed its connections may take to exit.
const EXIT_TIME: Duration = Duration::from_millis(200);

/// How a run gets to the state before its requests.
#[derive(Clone, PartialEq)]
pub(super) enum Approach {
    /// It only resets the data.
    Reset,
    /// It also repeats the requests that have issued the tokens. One that cannot work twice, such as a sign-up, needs
    /// its own earlier data, and then renews only a token that is not stored.
    Renewal { needs_earlier_data: bool },
    /// It also restarts the server, which empties its caches.
    Restart,
    /// The tests run after the reset until they send this request, which replaces the recorded one.
    Tests(RequestId),
    /// The server also restarts before them.
    RestartAndTests(RequestId),
}

impl Approach {
    pub(super) fn repeats_tests(&self) -> bool {
        matches!(self, Self::Tests(_) | Self::RestartAndTests(_))
    }

    pub(super) fn restarts(&self) -> bool {
        matches!(self, Self::Restart | Self::RestartAndTests(_))
    }
}

#[derive(Clone)]
pub(super) struct Replay<'a> {
    pub(super) server: &'a Server<'a>,
    /// By operation.
    pub(super) requests: Vec<SentRequest>,
    pub(super) state: Arc<State>,
    pub(super) approach: Approach,
    pub(super) bookkeeping: Arc<Bookkeeping>,
}

/// The runs that follow one reset.
struct Session<'a> {
    replay: &'a Replay<'a>,
    /// By operation, with their current tokens.
    requests: Vec<Arc<Request>>,
    before: Arc<Data>,
    written: BTreeSet<TableName>,
    began: Instant,
    started_at: jiff::Timestamp,
}

struct Exchange {
    pending: PendingResponse,
    exit: Option<Exit>,
}

impl Task for Exchange {
    fn poll(&mut self, _awaits_fault: bool) -> Result<Option<Exit>, TestError> {
        if let Some(response) = self.pending.poll() {
            self.exit = Some(response.map_or(Exit::Disconnected, Exit::Response));
        }
        Ok(self.exit.clone())
    }
}

impl Driver for Session<'_> {
    fn start(&self, operation: usize, _: bool, _: &NamedTempFile) -> Result<Box<dyn Task>, TestError> {
        let request = &self.requests[operation];
        Ok(Box::new(Exchange { pending: self.replay.server.proxy.replay(request.clone()), exit: None }))
    }

    /// Lets the server finish the work that its requests have queued.
    fn finish(&self, supervisor: &mut Supervisor<'_, '_>, _: bool) -> Result<(), TestError> {
        let server = self.replay.server;
        // A commit that still hangs must not take effect after the next reset.
        supervisor.disconnect_held_session();
        supervisor.wait_until_quiet()?;
        match &server.context.options.server.settle {
            Some(script) => supervisor.settle(|output| Ok(Box::new(server.spawn(&shell(script), output)?))),
            None => Ok(()),
        }
    }

    fn keeps_cluster(&self) -> bool {
        true
    }

    fn polls(&self) -> Polls {
        self.replay.server.polls.get().cloned().unwrap_or_default()
    }

    fn chooses_writers(&self) -> bool {
        self.replay.server.context.platform.mode() == ClusterMode::MultiMaster
    }
}

impl Session<'_> {
    /// The run's changes include those of the session's earlier runs.
    fn run(&mut self, plan: &RunPlan) -> Result<Run, TestError> {
        let Replay { server, bookkeeping, .. } = self.replay;
        let mut execution = execute(server.context, server.cluster, plan, self)?;
        self.notice_crash(&mut execution)?;
        self.written.extend(execution.trace.written_tables());
        let after = server.databases.read_again(&self.before, &self.written)?;
        let work =
            bookkeeping.remove(&self.before.tables, after.tables, self.started_at..=jiff::Timestamp::now());
        Ok(Run {
            changes: Changes::between(&self.before.tables, &work, false, self.started_at),
            before: self.before.clone(),
            checks: after.checks,
            wall_time: self.began.elapsed(),
            ..Run::new(execution)
        })
    }

    /// Adds the server's output to the execution, and restarts a server that has exited.
    fn notice_crash(&self, execution: &mut Execution) -> Result<(), TestError> {
        let server = self.replay.server;
        let mut process = server.process.lock();
        let Some(process) = process.as_mut() else { return Ok(()) };
        // A server that is exiting closes its connections first.
        let is_dropped = execution.exits.contains(&Exit::Disconnected)
            && execution.trace.steps.iter().any(|step| matches!(step.event, TraceEvent::Closed));
        let exit = process.exit(server.context, if is_dropped { EXIT_TIME } else { Duration::ZERO })?;
        process.move_output(&mut File::options().append(true).open(&execution.output)?)?;
        if let Some(exit) = exit {
            execution.exits.fill(Exit::Crash(Box::new(exit)));
            process.start(server.context, server.cluster, server.context.timeout)?;
        }
        Ok(())
    }
}

impl Replay<'_> {
    /// Returns `None` if the server does not answer.
    fn send(&self, request: Request) -> Result<Option<Response>, TestError> {
        let (began, pending) = (Instant::now(), self.server.proxy.replay(Arc::new(request)));
        self.context()
            .interruption
            .wait_for(|| Ok(pending.poll().or((began.elapsed() > STALL_TIME).then_some(None))))
    }

    /// Repeats the requests that have issued the tokens, and returns the operations with the new ones.
    fn renew(&self, needs_earlier_data: bool) -> Result<Vec<Arc<Request>>, TestError> {
        let failure = || TestError::Untestable("a token could not be renewed".into());
        let mut tokens = Replacements::new();
        for issuer in join_issuers(self.requests.iter().flat_map(|request| &request.issuers)) {
            let Issuer { request, state, response: old } = &*issuer;
            if needs_earlier_data {
                self.server.databases.reset(state)?;
            }
            let new = self.send(request.message.with_tokens(&tokens).ok_or_else(failure)?)?;
            let new = new
                .filter(|new| new == old && new.secrets().len() == old.secrets().len())
                .ok_or_else(failure)?;
            tokens.extend(old.secrets().iter().cloned().zip(new.secrets().iter().cloned()));
        }
        self.requests
            .iter()
            .map(|it| it.message.with_tokens(&tokens).map(Arc::new).ok_or_else(failure))
            .collect()
    }

    fn reset(&self) -> Result<Session<'_>, TestError> {
        let (began, server, databases) = (Instant::now(), self.server, self.server.databases);
        let known = match self.approach {
            Approach::Renewal { needs_earlier_data: true } => self.renew(true)?,
            _ => self.requests.iter().map(|request| request.message.clone()).collect(),
        };
        databases.reset(&self.state)?;
        if self.approach.restarts() {
            server.restart()?;
        }
        let (requests, before) = match &self.approach {
            Approach::Reset | Approach::Restart | Approach::Renewal { needs_earlier_data: true } => {
                (known, databases.data_of(&self.state)?)
            }
            Approach::Renewal { needs_earlier_data: false } => {
                (self.renew(false)?, Arc::new(databases.read()?))
            }
            Approach::Tests(id) | Approach::RestartAndTests(id) => {
                (vec![recording::reach(server, id)?], Arc::new(databases.read()?))
            }
        };
        let started_at = jiff::Timestamp::now();
        Ok(Session { replay: self, requests, before, written: BTreeSet::new(), began, started_at })
    }

    /// Sends a request that has failed once more, as a client would.
    fn run_with_retry(&self, plan: RunPlan, usual: &[Exit]) -> Result<Run, TestError> {
        let mut session = self.reset()?;
        let mut run = session.run(&plan)?;
        let is_answered = matches!(run.exits[0], Exit::Response(_) | Exit::Disconnected);
        if is_answered && run.exits[0].meaning(&Vec::from_iter(usual)) == Meaning::Failure {
            let is_clean = run.changes.changed_tables().is_empty();
            let retries = if is_clean { RETRIES_AFTER_CLEAN_FAILURE - 1 } else { 0 };
            run.retry = Some(Box::new(session.run(&RunPlan { injection: None, retries, ..plan })?));
        }
        Ok(run)
    }

    /// A failover also closes the idle connections, which a pool must not hand out.
    fn run_without_connections(&self, control: &RunPlan, exits: &[Exit]) -> Result<Run, TestError> {
        let disconnect = |retries| {
            self.recover(control, exits)?;
            let mut session = self.reset()?;
            self.server.databases.close_clients();
            self.context().interruption.pause(POOL_IDLE_TIME)?;
            session.run(&RunPlan { retries, ..control.clone() })
        };
        let mut run = disconnect(0)?;
        if !run.has_succeeded() {
            run.retry = Some(Box::new(disconnect(RETRIES_AFTER_IDLE_DISCONNECT)?));
            self.server.reconnect()?;
            self.recover(control, exits)?;
        }
        Ok(run)
    }

    /// A client repeats its request once a second, until the server has recovered.
    fn run_until_recovery(&self, fault: Fault, plan: RunPlan, control: &RunPlan) -> Result<Run, TestError> {
        let mut run = self.run(&RunPlan { retries: plan.recovery_timeout.as_secs() as usize, ..plan })?;
        if fault == Fault::Failover {
            let has_recovered = |run: &Run| run.has_succeeded() && kept_read_only_connection(run).is_none();
            while has_recovered(&run) && run.later.len() < RUNS_AFTER_FAILOVER {
                run.later.push(self.run(control)?);
            }
            if !has_recovered(&run) {
                self.server.reconnect()?;
            }
        }
        Ok(run)
    }
}

impl Workload for Replay<'_> {
    fn context(&self) -> &Context<'_> {
        self.server.context
    }

    fn contract(&self) -> Contract<'_> {
        Contract {
            is_repeatable: true,
            resets_data: true,
            is_atomic: true,
            outlives_run: true,
            is_idempotent: self.requests[0].message.is_idempotent_write(),
            has_idempotency_key: self.requests[0].message.has_idempotency_key(),
            runs_jobs: self.context().options.server.settle.is_some(),
            has_session: self.requests[0].message.has_cookie(),
            polls: self.server.polls.get(),
        }
    }

    /// A request needs few control runs, because its changes have no current times and its findings always recur.
    fn confirmation(&self) -> Confirmation {
        Confirmation {
            initial_controls: 1,
            controls: 3,
            controls_for_values: 10,
            spaces_controls: false,
            must_always_recur: true,
            stall_time: STALL_TIME.min(self.context().options.recovery_timeout()),
        }
    }

    fn run(&self, plan: &RunPlan) -> Result<Run, TestError> {
        self.reset()?.run(plan)
    }

    fn run_fault(
        &self,
        fault: Fault,
        plan: RunPlan,
        control: &RunPlan,
        usual: &[Exit],
    ) -> Result<Run, TestError> {
        if fault.is_per_transaction() {
            return self.run_with_retry(plan, usual);
        }
        if fault.spec().effect == Effect::CloseConnections {
            return self.run_without_connections(control, &usual[..1]);
        }
        let run = self.run_until_recovery(fault, plan, control)?;
        self.recover(control, &usual[..1]).map(|()| run)
    }

    fn recover(&self, control: &RunPlan, exits: &[Exit]) -> Result<(), TestError> {
        let Context { options, platform, interruption, .. } = self.context();
        let deadline = Instant::now() + options.recovery_timeout() + platform.failover_delay();
        for attempt in 0.. {
            // After a failure, another of the server's workers may still have a dead connection.
            let runs = if attempt == 0 { 1 } else { RUNS_AFTER_RECOVERY };
            let mut results = (0..runs).map(|_| self.run(control));
            let is_refused = match results.find(|run| !run.as_ref().is_ok_and(|it| it.exits == exits)) {
                None => return Ok(()),
                Some(Ok(run)) => run.exits[0].is_deliberate(),
                Some(Err(TestError::Untestable(_))) => false,
                Some(Err(error)) => return Err(error),
            };
            match attempt {
                0 => self.server.databases.close_clients(),
                3 if self.server.restart()? => {}
                3.. if is_refused || Instant::now() >= deadline => break,
                _ => interruption.pause(RECOVERY_RETRY_DELAY)?,
            }
        }
        Err(TestError::Untestable(
            "the server no longer answers a request as it did before the faults".into(),
        ))
    }
}

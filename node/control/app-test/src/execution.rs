//! Runs programs on a cluster, follows their statements, and injects one fault or race.

use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use node_fault_rules::trace::{ResumeAction, TraceEvent, TraceSettings};
use node_sql_types::faults::{FaultAction, FaultEvent, FaultRule, FaultTiming};
use tempfile::NamedTempFile;

use crate::activity::{Activity, QUIET_TIME, SETTLE_TIME_MAX};
use crate::http::{PendingResponse, Response};
use crate::links::{Links, with_links};
use crate::process::{Process, last_lines};
use crate::runner::{Action, Exit, Injection, Invocation, Program, RunPlan, Runner};
use crate::scheduler::{BLOCKED_TIME, Schedule, Scheduler};
use crate::trace::{SessionId, Step, StepBuilder, Trace};
use crate::{Cluster, SwitchoverStage, TestError};

const TICK: Duration = Duration::from_millis(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a test without a command watches the traffic, and how long it waits for the place of its fault.
const WATCH_TIMES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(15)];
/// How long an application may take to react to the command or to a fault.
const REACTION_TIME: Duration = Duration::from_secs(3);
/// How long a commit waits for a replica that is being added.
const REPLICA_START_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Execution {
    /// In the order in which the programs started. A retry replaces its program's entry.
    pub(crate) exits: Vec<Exit>,
    pub(crate) duration: Duration,
    pub(crate) output: NamedTempFile,
    pub(crate) trace: Trace,
    /// How many steps the trace had when the second program started.
    pub(crate) steps_of_first_program: usize,
    /// How many it had when the `--settle` command started.
    pub(crate) steps_before_settling: usize,
    pub(crate) schedule: Schedule,
    pub(crate) instances: Vec<String>,
}

impl Execution {
    pub(crate) fn has_succeeded(&self) -> bool {
        self.exits.iter().all(Exit::is_success)
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.exits.contains(&Exit::Timeout)
    }

    pub(crate) fn describe_exit(&self) -> String {
        match self.exits.iter().find(|exit| !exit.is_success()).unwrap_or(&self.exits[0]) {
            Exit::Timeout => format!("was still running after {} s", self.duration.as_secs()),
            exit => exit.describe(),
        }
    }

    pub(crate) fn last_output(&self) -> Vec<String> {
        last_lines(&self.output)
    }

    pub(crate) fn require_success(&self, subject: &str) -> Result<(), TestError> {
        if self.has_succeeded() {
            return Ok(());
        }
        let hint = match self.has_timed_out() {
            true => ". It must exit when its work is done; if it needs longer, raise --timeout",
            false => "",
        };
        let output: String = self.last_output().iter().map(|line| format!("\n  {line}")).collect();
        Err(TestError::Untestable(format!("{subject} {}{hint}{output}", self.describe_exit())))
    }

    /// Returns whether the client has given up the statement that the fault has held.
    pub(crate) fn is_fault_abandoned(&self) -> bool {
        let session = self.trace.fault_step().map(|step| step.session);
        self.trace
            .steps
            .iter()
            .any(|step| Some(step.session) == session && matches!(step.event, TraceEvent::Abandoned))
    }
}

/// A program that has started.
enum Task {
    Process(Process),
    Request(PendingResponse),
    Ended(Exit),
}

impl Task {
    fn exit(&mut self) -> Result<Option<Exit>, TestError> {
        let answer = match self {
            Self::Process(process) => return process.exit(),
            Self::Ended(exit) => return Ok(Some(exit.clone())),
            Self::Request(pending) => pending.poll(),
        };
        let exit = answer.map(|answer| {
            answer.map_or_else(|| Exit::Failure("lost its connection".to_owned()), Exit::Response)
        });
        Ok(exit.inspect(|exit| *self = Self::Ended(exit.clone())))
    }
}

struct Supervisor<'a, 'l> {
    runner: &'a Runner<'a>,
    cluster: &'a dyn Cluster,
    plan: &'a RunPlan<'a>,
    links: &'a mut Links<'l>,
    builder: &'a mut StepBuilder,
    /// The instances to bring back after the run.
    down: &'a mut Vec<usize>,
    output: &'a NamedTempFile,
    trace: Trace,
    steps_of_first_program: usize,
    steps_before_settling: usize,
    scheduler: Option<Scheduler>,
    /// How often the program has reached the injection's place.
    visits: usize,
    /// The step that the injection holds, and since when.
    held: Option<(Step, Instant)>,
    rival: Option<Task>,
    /// The statement of another session that has been running for longest while a step is held.
    running: Option<(SessionId, Instant)>,
    activity: Activity,
    deadline: Instant,
}

pub(crate) fn execute(
    runner: &Runner<'_>,
    cluster: &dyn Cluster,
    plan: &RunPlan<'_>,
) -> Result<Execution, TestError> {
    let output = NamedTempFile::with_prefix("borealis-test-output-")?;
    let settings = TraceSettings {
        user: runner.traced_user.clone(),
        holds_all: plan.order.is_some(),
        breakpoint: plan.injection.as_ref().and_then(|injection| injection.place.breakpoint()),
        replica_lag: plan.replica_lag,
        is_down: false,
        skipped_ids: plan.skipped_ids,
        records_accesses: plan.records_accesses,
        forwarding: None,
    };
    let (mut builder, mut down) = (StepBuilder::default(), Vec::new());
    let result = with_links(cluster, &settings, runner.interruption, |links| {
        let began = Instant::now();
        let mut supervisor = Supervisor {
            runner,
            cluster,
            plan,
            links,
            builder: &mut builder,
            down: &mut down,
            output: &output,
            trace: Trace::default(),
            steps_of_first_program: usize::MAX,
            steps_before_settling: usize::MAX,
            scheduler: plan.order.map(|order| Scheduler::new(order, plan.threads, plan.preemption.clone())),
            visits: 0,
            held: None,
            rival: None,
            running: None,
            activity: Activity::new(runner.polls()),
            deadline: began + plan.timeout,
        };
        let exits = supervisor.run()?;
        Ok((
            exits,
            began.elapsed(),
            supervisor.trace,
            [supervisor.steps_of_first_program, supervisor.steps_before_settling],
            supervisor.scheduler,
        ))
    });
    if runner.server.is_none() {
        cluster.end_daemons();
    }
    let down = down.iter().filter(|_| !runner.is_temporary());
    let restored =
        down.map(|instance| cluster.bring_back(&cluster.instances()[*instance])).fold(Ok(()), Result::and);
    let ((exits, duration, mut trace, [steps_of_first_program, steps_before_settling], scheduler), rest) =
        result?;
    // The programs have been killed by now, which looks like a client that gives up.
    let rest = rest.into_iter().filter(|(_, record)| !matches!(record.event, TraceEvent::Abandoned));
    rest.for_each(|(instance, record)| _ = trace.push(builder.build(instance, record)));
    let schedule = scheduler.map(|scheduler| scheduler.schedule).unwrap_or_default();
    if !schedule.preempted.is_empty() && plan.injection.is_none() {
        let is_preempted =
            |step: &Step| step.hold.is_some_and(|hold| schedule.preempted.contains(&(step.session, hold)));
        trace.fault = trace.steps.iter().position(is_preempted);
    }
    restored.map(|()| Execution {
        exits,
        duration,
        output,
        trace,
        steps_of_first_program,
        steps_before_settling,
        schedule,
        instances: cluster.instances().to_vec(),
    })
}

impl<'a> Supervisor<'a, '_> {
    fn run(&mut self) -> Result<Vec<Exit>, TestError> {
        if matches!(self.action(), Some(Action::AddReplicas)) {
            self.links.replicas().into_iter().try_for_each(|replica| self.take_down(replica))?;
        }
        let mut exits = Vec::new();
        for program in &self.plan.programs {
            if !exits.is_empty() {
                self.wait_until_quiet()?;
                self.steps_of_first_program = self.trace.steps.len();
            }
            let process = self.spawn(program)?;
            exits.push(self.complete(program, process)?);
        }
        if let (Some(process), Some(Action::Race { rival, .. })) = (self.rival.take(), self.action()) {
            exits.push(self.complete(rival, Some(process))?);
        }
        if self.runner.server.is_some() {
            self.settle()?;
        } else if !self.runner.is_temporary() {
            self.wait_for_application(exits.iter().all(Exit::is_success))?;
        }
        Ok(exits)
    }

    fn action(&self) -> Option<&'a Action<'a>> {
        self.plan.injection.as_ref().map(|injection| &injection.action)
    }

    fn spawn(&self, program: &Program) -> Result<Option<Task>, TestError> {
        Ok(match (&program.invocation, self.runner.server) {
            (Invocation::Request(request), Some(server)) => {
                Some(Task::Request(server.proxy.replay(request.clone())))
            }
            _ => self
                .runner
                .spawn(self.cluster, program, self.plan.has_one_writer, self.output)?
                .map(Task::Process),
        })
    }

    /// Lets a server finish the work that its requests have queued.
    fn settle(&mut self) -> Result<(), TestError> {
        // A commit that still hangs must not take effect after the next reset.
        if let Some((step, _)) = self.held.take() {
            self.resume(&step, disconnect());
        }
        self.wait_until_quiet()?;
        let Some(script) = self.runner.options.server.settle.clone() else { return Ok(()) };
        (self.steps_before_settling, self.deadline) =
            (self.trace.steps.len(), Instant::now() + self.runner.timeout);
        self.wait_for_exit(self.spawn(&Program { invocation: Invocation::Shell(script), writer: 0 })?)?;
        self.wait_until_quiet()
    }

    /// Waits for a program that has started, and runs it again if it fails and the plan has retries.
    fn complete(&mut self, program: &Program, process: Option<Task>) -> Result<Exit, TestError> {
        let mut exit = self.wait_for_exit(process)?;
        for _ in 0..self.plan.retries {
            if exit.is_transient() || exit.response().is_some_and(Response::is_failure) {
                if self.rival.is_none() && self.runner.server.is_none() {
                    self.cluster.end_daemons();
                }
                let end = Instant::now() + RETRY_DELAY;
                self.deadline = end + self.plan.timeout;
                self.follow_until(|_| Ok(Instant::now() >= end))?;
                exit = self.wait_for_exit(self.spawn(program)?)?;
            }
        }
        Ok(exit)
    }

    fn wait_for_exit(&mut self, mut process: Option<Task>) -> Result<Exit, TestError> {
        let (began, mut exit) = (Instant::now(), None);
        self.follow_until(|this| {
            let awaits_fault = this.plan.injection.is_some() && this.trace.fault.is_none();
            exit = match &mut process {
                Some(process) => process.exit()?,
                None => (began.elapsed() >= WATCH_TIMES[usize::from(awaits_fault)]).then_some(Exit::Success),
            };
            Ok(exit.is_some())
        })?;
        Ok(exit.unwrap_or(Exit::Timeout))
    }

    /// Waits for an application that outlives the command.
    fn wait_for_application(&mut self, has_succeeded: bool) -> Result<(), TestError> {
        let is_watching =
            self.plan.programs.iter().any(|it| matches!(it.invocation, Invocation::ExistingTraffic));
        self.deadline = self.deadline.min(Instant::now() + self.plan.recovery_timeout);
        self.follow_until(|this| {
            let commit = match this.action() {
                Some(Action::TakeDown) => this.trace.commit_on_other_instance(),
                _ => this.trace.commits_after_fault().next(),
            };
            Ok(this.held.is_none() && (!is_watching || this.trace.fault.is_none() || commit.is_some()))
        })?;
        if is_watching {
            return Ok(());
        }
        // An application that has accepted the work may still be retrying it in the background.
        let began = Instant::now();
        self.follow_until(|this| {
            let later = this.trace.fault.map(|fault| &this.trace.steps[fault + 1..]);
            let is_silent = later.is_some_and(|steps| steps.iter().all(|step| step.place.is_none()));
            let commits = this.trace.commits().count();
            let awaits_start =
                (is_silent || commits == 0 && !this.plan.is_script) && began.elapsed() < REACTION_TIME;
            Ok(!has_succeeded || !awaits_start && commits >= this.plan.expected_commits)
        })?;
        self.wait_until_quiet()
    }

    fn quiet_time(&self) -> Duration {
        self.plan.quiet_time.unwrap_or(QUIET_TIME)
    }

    fn wait_until_quiet(&mut self) -> Result<(), TestError> {
        let (began, deadline) = (Instant::now(), self.deadline);
        self.deadline = began + SETTLE_TIME_MAX + self.quiet_time();
        self.follow_until(|this| Ok(this.activity.is_quiet(began, this.quiet_time())))?;
        self.deadline = deadline + began.elapsed();
        Ok(())
    }

    /// Handles the program's statements until `is_done` or the deadline.
    fn follow_until(
        &mut self,
        mut is_done: impl FnMut(&mut Self) -> Result<bool, TestError>,
    ) -> Result<(), TestError> {
        while !is_done(self)? && Instant::now() < self.deadline {
            self.runner.interruption.check()?;
            let (began, mut timeout) = (Instant::now(), TICK);
            while began.elapsed() < 10 * TICK
                && let Some((instance, record)) = self.links.next(timeout)
            {
                let step = self.builder.build(instance, record);
                self.on_step(step)?;
                timeout = Duration::ZERO;
            }
            while let Some(step) =
                self.scheduler.as_mut().and_then(|scheduler| scheduler.next(Instant::now()))
            {
                self.resume_or_inject(step)?;
            }
            self.end_hold()?;
        }
        Ok(())
    }

    fn on_step(&mut self, step: Step) -> Result<(), TestError> {
        let now = Instant::now();
        self.activity.observe(&step, now);
        match step.event {
            TraceEvent::Statement { .. } | TraceEvent::Commit => {
                _ = self.running.get_or_insert((step.session, now))
            }
            _ => _ = self.running.take_if(|(session, _)| *session == step.session),
        }
        let waits_for_turn = step.hold.is_some() && !step.is_commit();
        let mut abandoned = match &mut self.scheduler {
            Some(scheduler) if waits_for_turn => {
                scheduler.hold(step, now);
                return Ok(());
            }
            scheduler => scheduler.as_mut().and_then(|scheduler| scheduler.observe(&step, now)),
        };
        if matches!(step.event, TraceEvent::Abandoned)
            && let Some((held, _)) = self.held.take_if(|(held, _)| held.session == step.session)
        {
            self.deadline = now + self.plan.timeout;
            abandoned = Some(held);
        }
        // As after a failover, the hung transaction and its locks are gone.
        abandoned.inspect(|held| self.resume(held, disconnect()));
        self.resume_or_inject(step)
    }

    fn resume(&mut self, step: &Step, action: ResumeAction) {
        if let Some(sequence) = step.hold {
            self.links.resume(step.session.instance, sequence, action);
        }
    }

    fn resume_or_inject(&mut self, step: Step) -> Result<(), TestError> {
        let plan = self.plan;
        let injection = plan
            .injection
            .as_ref()
            .filter(|it| step.hold.is_some() && step.place.as_ref() == Some(&it.place));
        self.visits += usize::from(injection.is_some());
        match injection.filter(|injection| self.visits == injection.ordinal + 1) {
            Some(injection) => self.inject(injection, step)?,
            None => {
                self.resume(&step, ResumeAction::Continue);
                self.trace.push(step);
            }
        }
        Ok(())
    }

    fn inject(&mut self, injection: &Injection<'_>, step: Step) -> Result<(), TestError> {
        let (instance, now) = (step.session.instance, Instant::now());
        match &injection.action {
            Action::Simulate(rule) => self.resume(&step, ResumeAction::Simulate(rule.clone())),
            Action::DiscardCommit => self.resume(&step, ResumeAction::DiscardCommit),
            Action::TakeDown => {
                self.take_down(instance)?;
                if !self.runner.platform.can_take_down() {
                    self.resume(&step, disconnect());
                }
            }
            Action::SwitchOver => {
                self.cluster.switch_over(SwitchoverStage::Decided)?;
                self.deadline += now.elapsed();
                self.resume(&step, disconnect());
            }
            Action::Delay(_) => {}
            Action::Hang => self.deadline = now + self.plan.recovery_timeout,
            Action::AddReplicas => {
                self.down
                    .iter()
                    .try_for_each(|replica| self.cluster.bring_back(&self.cluster.instances()[*replica]))?;
            }
            Action::Race { rival, .. } => {
                if self.chooses_writers() {
                    let target =
                        (instance + usize::from(!self.plan.has_one_writer)) % self.cluster.instances().len();
                    self.links.forward_to(Some(target))?;
                }
                (self.rival, self.running) = (self.spawn(rival)?, None);
                self.steps_of_first_program = self.trace.steps.len();
                // The step enters the trace when it is resumed, after the rival's statements.
                self.held = Some((step, now));
                return Ok(());
            }
        }
        if matches!(injection.action, Action::Hang | Action::TakeDown | Action::SwitchOver) {
            self.scheduler.iter_mut().for_each(Scheduler::end_turn);
            self.activity.forget_sessions();
        }
        if matches!(injection.action, Action::Hang | Action::AddReplicas | Action::Delay(_)) {
            self.held = Some((step.clone(), now));
        }
        self.trace.fault = Some(self.trace.push(step));
        Ok(())
    }

    /// Returns whether the test, instead of the application, decides on which writer a rival runs.
    fn chooses_writers(&self) -> bool {
        self.runner.server.is_some() && self.runner.platform.mode() == ClusterMode::MultiMaster
    }

    fn take_down(&mut self, instance: usize) -> Result<(), TestError> {
        if !self.runner.platform.can_take_down() {
            self.links.configure(instance, |settings| settings.is_down = true);
            return Ok(());
        }
        self.down.push(instance);
        self.cluster.take_down(&self.cluster.instances()[instance])
    }

    /// Resumes the held step once the rival has exited or is blocked, or once the replicas have started.
    fn end_hold(&mut self) -> Result<(), TestError> {
        let Some(waited) = self.held.as_ref().map(|(_, since)| since.elapsed()) else { return Ok(()) };
        let is_over = match self.plan.injection.as_ref().map(|injection| &injection.action) {
            Some(Action::AddReplicas) => {
                waited > REPLICA_START_TIME
                    || self.down.iter().all(|replica| self.links.is_attached(*replica))
            }
            Some(Action::Delay(time)) => waited > *time,
            Some(Action::Race { time, .. }) => {
                // A request may continue after its response.
                let is_silent = self.plan.quiet_time.is_none_or(|time| self.activity.last.elapsed() >= time);
                self.rival.as_mut().map_or(Ok(None), Task::exit)?.is_some() && is_silent
                    || self.running.is_some_and(|(_, since)| since.elapsed() > 2 * BLOCKED_TIME)
                    || waited > *time
            }
            _ => false,
        };
        if let Some((step, _)) = self.held.take_if(|_| is_over) {
            if self.rival.is_some() && self.chooses_writers() {
                self.links.forward_to(None)?;
            }
            self.resume(&step, ResumeAction::Continue);
            if self.trace.fault.is_none() {
                self.trace.fault = Some(self.trace.push(step));
            }
        }
        Ok(())
    }
}

fn disconnect() -> ResumeAction {
    ResumeAction::Simulate(FaultRule::new(FaultAction::Disconnect, FaultTiming::Before, FaultEvent::Commit))
}

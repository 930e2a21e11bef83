//! Runs operations on a cluster, follows their statements, and injects one fault or race.

use std::time::{Duration, Instant};

use node_fault_rules::trace::{ResumeAction, TraceEvent, TraceSettings};
use node_sql_types::faults::{FaultAction, FaultEvent, FaultRule, FaultTiming};
use tempfile::NamedTempFile;

use super::Context;
use super::activity::{Activity, QUIET_TIME, SETTLE_TIME_MAX};
use super::scheduler::Scheduler;
use crate::http::Response;
use crate::links::{Links, with_links};
use crate::observation::run::{Execution, Exit};
use crate::observation::trace::{Polls, SessionId, Step, StepBuilder, Trace};
use crate::plan::{Action, Injection, RunPlan};
use crate::{Cluster, SwitchoverStage, TestError};

const TICK: Duration = Duration::from_millis(5);
/// A shorter wait for a lock may be one for a background job.
const LOCK_WAIT_TIME: Duration = Duration::from_millis(20);
/// A rival that has used up its time gets at most the second value more, until it has been silent for the first.
const RIVAL_OVERTIME: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(2)];
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a commit waits for a replica that is being added.
const REPLICA_START_TIME: Duration = Duration::from_secs(2);

/// An operation that has started. Dropping it ends it.
pub(crate) trait Task {
    /// Returns its exit once it has one. `awaits_fault` says that the run's fault has not happened yet.
    fn poll(&mut self, awaits_fault: bool) -> Result<Option<Exit>, TestError>;
}

/// The workload's part in a run.
pub(crate) trait Driver {
    fn start(
        &self,
        operation: usize,
        has_one_writer: bool,
        output: &NamedTempFile,
    ) -> Result<Box<dyn Task>, TestError>;
    /// Waits for the work that continues after the last exit.
    fn finish(&self, supervisor: &mut Supervisor<'_, '_>, has_succeeded: bool) -> Result<(), TestError>;
    /// Ends what the operations have left behind.
    fn end_attempt(&self) {}
    /// Returns whether later runs use the same cluster.
    fn keeps_cluster(&self) -> bool;
    fn polls(&self) -> Polls {
        Polls::new()
    }
    /// Returns whether the test, instead of the application, decides on which writer a rival runs.
    fn chooses_writers(&self) -> bool {
        false
    }
}

pub(crate) struct Supervisor<'a, 'l> {
    context: &'a Context<'a>,
    driver: &'a dyn Driver,
    cluster: &'a dyn Cluster,
    plan: &'a RunPlan,
    links: &'a mut Links<'l>,
    builder: &'a mut StepBuilder,
    /// The instances to bring back after the run.
    down: &'a mut Vec<usize>,
    output: NamedTempFile,
    trace: Trace,
    steps_of_first_operation: usize,
    steps_before_settling: usize,
    scheduler: Option<Scheduler>,
    /// The plan's injection, until it is too late to start a rival.
    injection: Option<&'a Injection>,
    /// How often the operation has reached the injection's place.
    visits: usize,
    /// The step that the injection holds, and since when.
    held: Option<(Step, Instant)>,
    rival: Option<Box<dyn Task>>,
    /// The statement of another session that has been running for longest while a step is held.
    running: Option<(SessionId, Instant)>,
    activity: Activity,
    deadline: Instant,
}

pub(crate) fn execute(
    context: &Context<'_>,
    cluster: &dyn Cluster,
    plan: &RunPlan,
    driver: &dyn Driver,
) -> Result<Execution, TestError> {
    let output = NamedTempFile::with_prefix("borealis-test-output-")?;
    let settings = TraceSettings {
        user: context.traced_user.clone(),
        holds_all: plan.order.is_some(),
        breakpoint: plan.injection.as_ref().and_then(|injection| injection.place.breakpoint()),
        replica_lag: plan.replica_lag,
        is_down: false,
        skipped_ids: plan.skipped_ids,
        records_accesses: plan.records_accesses,
        forwarding: None,
    };
    let (mut builder, mut down) = (StepBuilder::default(), Vec::new());
    let result = with_links(cluster, &settings, &context.interruption, |links| {
        let began = Instant::now();
        let mut supervisor = Supervisor {
            context,
            driver,
            cluster,
            plan,
            links,
            builder: &mut builder,
            down: &mut down,
            output,
            trace: Trace::default(),
            steps_of_first_operation: usize::MAX,
            steps_before_settling: usize::MAX,
            scheduler: plan.order.map(|order| Scheduler::new(order, plan.threads, plan.preemption.clone())),
            injection: plan.injection.as_ref(),
            visits: 0,
            held: None,
            rival: None,
            running: None,
            activity: Activity::new(driver.polls()),
            deadline: began + plan.timeout,
        };
        let mut exits = supervisor.run()?;
        let duration = began.elapsed();
        exits.iter_mut().filter(|exit| exit.is_timeout()).for_each(|exit| *exit = Exit::Timeout(duration));
        let mut operations = plan.operations.clone();
        if let Some(Action::Race { rival, .. }) = supervisor.action()
            && exits.len() > operations.len()
        {
            operations.push(*rival);
        }
        Ok(Execution {
            operations,
            exits,
            duration,
            output: supervisor.output.into_temp_path(),
            trace: supervisor.trace,
            steps_of_first_operation: supervisor.steps_of_first_operation,
            steps_before_settling: supervisor.steps_before_settling,
            schedule: supervisor.scheduler.map(|scheduler| scheduler.schedule).unwrap_or_default(),
            instances: cluster.instances().to_vec(),
        })
    });
    driver.end_attempt();
    let mut restored = Ok(());
    if driver.keeps_cluster() {
        restored =
            down.iter().map(|it| cluster.bring_back(&cluster.instances()[*it])).fold(Ok(()), Result::and);
    }
    let (mut execution, rest) = result?;
    let Execution { trace, schedule, .. } = &mut execution;
    // The operations have been ended by now, which looks like a client that gives up.
    let rest = rest.into_iter().filter(|(_, record)| !matches!(record.event, TraceEvent::Abandoned));
    rest.for_each(|(instance, record)| _ = trace.push(builder.build(instance, record)));
    if !schedule.preempted.is_empty() && plan.injection.is_none() {
        let is_preempted =
            |step: &Step| step.hold.is_some_and(|hold| schedule.preempted.contains(&(step.session, hold)));
        trace.fault = trace.steps.iter().position(is_preempted);
    }
    restored.map(|()| execution)
}

impl<'a> Supervisor<'a, '_> {
    fn run(&mut self) -> Result<Vec<Exit>, TestError> {
        if matches!(self.action(), Some(Action::AddReplicas)) {
            self.links.replicas().into_iter().try_for_each(|replica| self.take_down(replica))?;
        }
        let mut exits = Vec::new();
        for &operation in &self.plan.operations {
            if !exits.is_empty() {
                self.wait_until_quiet()?;
                self.steps_of_first_operation = self.trace.steps.len();
            }
            let task = self.start(operation)?;
            exits.push(self.complete(operation, task)?);
        }
        if let Some(Action::Race { rival, .. }) = self.action() {
            exits.extend(self.complete_rival(*rival)?);
        }
        self.driver.finish(self, exits.iter().all(Exit::is_success))?;
        Ok(exits)
    }

    /// Returns `None` if the hold is never reached. A server may reach it after its response.
    fn complete_rival(&mut self, rival: usize) -> Result<Option<Exit>, TestError> {
        if self.rival.is_none() {
            self.wait_until_quiet_or(|this| this.rival.is_some())?;
        }
        self.follow_until(|this| Ok(this.held.is_none()))?;
        self.injection = None;
        self.rival.take().map(|task| self.complete(rival, task)).transpose()
    }

    pub(crate) fn plan(&self) -> &'a RunPlan {
        self.plan
    }

    fn action(&self) -> Option<&'a Action> {
        self.plan.injection.as_ref().map(|injection| &injection.action)
    }

    fn start(&self, operation: usize) -> Result<Box<dyn Task>, TestError> {
        self.driver.start(operation, self.plan.has_one_writer, &self.output)
    }

    pub(crate) fn disconnect_held_session(&mut self) {
        if let Some((step, _)) = self.held.take() {
            self.resume(&step, disconnect());
        }
    }

    /// Runs a task whose statements are not the operations' own.
    pub(crate) fn settle(
        &mut self,
        start: impl FnOnce(&NamedTempFile) -> Result<Box<dyn Task>, TestError>,
    ) -> Result<(), TestError> {
        self.steps_before_settling = self.trace.steps.len();
        self.deadline = Instant::now() + self.context.timeout;
        self.wait_for_exit(start(&self.output)?)?;
        self.wait_until_quiet()
    }

    /// Waits for an operation that has started, and runs it again if it fails and the plan has retries.
    fn complete(&mut self, operation: usize, task: Box<dyn Task>) -> Result<Exit, TestError> {
        let mut exit = self.wait_for_exit(task)?;
        for _ in 0..self.plan.retries {
            if exit.is_transient() || exit.response().is_some_and(Response::is_failure) {
                if self.rival.is_none() {
                    self.driver.end_attempt();
                }
                let end = Instant::now() + RETRY_DELAY;
                self.deadline = end + self.plan.timeout;
                self.follow_until(|_| Ok(Instant::now() >= end))?;
                exit = self.wait_for_exit(self.start(operation)?)?;
            }
        }
        Ok(exit)
    }

    fn wait_for_exit(&mut self, mut task: Box<dyn Task>) -> Result<Exit, TestError> {
        let (began, mut exit) = (Instant::now(), None);
        self.follow_until(|this| {
            exit = task.poll(this.plan.injection.is_some() && this.trace.fault.is_none())?;
            Ok(exit.is_some())
        })?;
        Ok(exit.unwrap_or(Exit::Timeout(began.elapsed())))
    }

    /// Waits until no session is held and `has_recovered`, for at most the plan's recovery timeout.
    pub(crate) fn await_recovery(&mut self, has_recovered: impl Fn(&Trace) -> bool) -> Result<(), TestError> {
        self.deadline = self.deadline.min(Instant::now() + self.plan.recovery_timeout);
        self.follow_until(|this| Ok(this.held.is_none() && has_recovered(&this.trace)))
    }

    fn quiet_time(&self) -> Duration {
        self.plan.quiet_time.unwrap_or(QUIET_TIME)
    }

    pub(crate) fn wait_until_quiet(&mut self) -> Result<(), TestError> {
        self.wait_until_quiet_or(|_| false)
    }

    fn wait_until_quiet_or(&mut self, is_done: impl Fn(&Self) -> bool) -> Result<(), TestError> {
        let (began, deadline) = (Instant::now(), self.deadline);
        self.deadline = began + SETTLE_TIME_MAX + self.quiet_time();
        self.follow_until(|this| {
            Ok(is_done(this)
                || this.activity.is_quiet(began, this.quiet_time()) && this.links.has_caught_up())
        })?;
        self.deadline = deadline + began.elapsed();
        Ok(())
    }

    /// Handles the statements until `is_done` or the deadline.
    fn follow_until(
        &mut self,
        mut is_done: impl FnMut(&mut Self) -> Result<bool, TestError>,
    ) -> Result<(), TestError> {
        while !is_done(self)? && Instant::now() < self.deadline {
            self.context.interruption.check()?;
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
        let injection =
            self.injection.filter(|it| step.hold.is_some() && step.place.as_ref() == Some(&it.place));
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

    fn inject(&mut self, injection: &Injection, step: Step) -> Result<(), TestError> {
        let (instance, now) = (step.session.instance, Instant::now());
        match &injection.action {
            Action::Simulate(rule) => self.resume(&step, ResumeAction::Simulate(rule.clone())),
            Action::DiscardCommit => self.resume(&step, ResumeAction::DiscardCommit),
            Action::TakeDown => {
                self.take_down(instance)?;
                if !self.context.platform.can_take_down() {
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
                if self.driver.chooses_writers() {
                    let target =
                        (instance + usize::from(!self.plan.has_one_writer)) % self.cluster.instances().len();
                    self.links.forward_to(Some(target))?;
                }
                self.rival = Some(self.start(*rival)?);
                self.running = None;
                self.deadline += RIVAL_OVERTIME[1];
                self.steps_of_first_operation = self.trace.steps.len();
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

    fn take_down(&mut self, instance: usize) -> Result<(), TestError> {
        if !self.context.platform.can_take_down() {
            self.links.configure(instance, |settings| settings.is_down = true);
            return Ok(());
        }
        self.down.push(instance);
        self.cluster.take_down(&self.cluster.instances()[instance])
    }

    fn is_rival_blocked(&mut self) -> bool {
        let running = self.running.filter(|(_, since)| since.elapsed() > LOCK_WAIT_TIME);
        running.is_some_and(|(session, _)| self.links.has_lock_wait(session.instance))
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
                let has_exited = self.rival.as_mut().map_or(Ok(None), |rival| rival.poll(false))?.is_some();
                let is_working = self.running.is_some() || self.activity.last.elapsed() < RIVAL_OVERTIME[0];
                let overtime = if is_working { RIVAL_OVERTIME[1] } else { Duration::ZERO };
                has_exited && is_silent && self.links.has_caught_up()
                    || self.is_rival_blocked()
                    || waited > *time + overtime
            }
            _ => false,
        };
        if let Some((step, _)) = self.held.take_if(|_| is_over) {
            if self.rival.is_some() && self.driver.chooses_writers() {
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

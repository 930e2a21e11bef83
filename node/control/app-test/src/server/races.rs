//! Runs two requests in both serial orders, and then with one of them held between its overlapping accesses.

mod verdict;

use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;

use crate::TestError;
use crate::accesses::Footprint;
use crate::baseline::Baseline;
use crate::deciding_steps::explain_race;
use crate::http::Request;
use crate::races::RIVAL_TIME_MARGIN;
use crate::runner::{Action, Injection, Invocation, Run, RunPlan, Runner};
use crate::verdict::{Outcome, Verdict};

/// A finding must occur this many more times if both requests succeed, because housekeeping could be the cause.
const REPEATS: usize = 2;

/// A request that takes this much longer than usual is stuck.
const STALL_TIME: Duration = Duration::from_secs(10);

/// The held request, and the position of its pause in the order that starts with it.
#[derive(Clone, Copy)]
struct Pause {
    held: usize,
    step: usize,
}

pub(super) struct Pair<'a> {
    runner: &'a Runner<'a>,
    /// Has both requests. They may be the same one.
    plan: RunPlan<'a>,
    /// The control runs of each order of the requests, and of each request alone once a race has made the other fail.
    orders: Vec<(Vec<usize>, Baseline<'a>)>,
}

/// One control run cannot show which values are generated, and two writers generate different IDs.
fn may_differ(verdict: &Verdict) -> bool {
    verdict.is_finding() || verdict.outcome == Outcome::CannotJudge
}

impl<'a> Pair<'a> {
    pub(super) fn new(runner: &'a Runner<'a>, plan: RunPlan<'a>) -> Self {
        Self { runner, plan, orders: Vec::new() }
    }

    fn requests(&self) -> [&'a Request; 2] {
        [0, 1].map(|index| match &self.plan.programs[index].invocation {
            Invocation::Request(request) => &**request,
            _ => unreachable!("a pair consists of requests"),
        })
    }

    /// A request that races with itself has only one order.
    fn canonical(&self, order: &[usize]) -> Vec<usize> {
        let is_same = std::ptr::eq(self.plan.programs[0], self.plan.programs[1]);
        if is_same { (0..order.len()).collect() } else { order.to_vec() }
    }

    fn known(&self, order: &[usize]) -> Option<&Baseline<'a>> {
        self.orders.iter().find(|(known, _)| *known == self.canonical(order)).map(|(_, baseline)| baseline)
    }

    fn serial(&self, first: usize) -> &Baseline<'a> {
        self.known(&[first, 1 - first]).expect("both orders have run")
    }

    fn learn(&mut self, order: &[usize]) -> Result<&Baseline<'a>, TestError> {
        if self.known(order).is_none() {
            let programs = order.iter().map(|index| self.plan.programs[*index]).collect();
            let (plan, began) = (RunPlan { programs, ..self.plan.clone() }, Instant::now());
            let baseline = Baseline::new(self.runner, plan.clone(), self.runner.run(&plan)?, false, began);
            self.orders.push((self.canonical(order), baseline));
        }
        Ok(self.known(order).expect("it has just been added"))
    }

    /// Returns the pauses, or none if the requests cannot both work or do not overlap.
    fn plan_pauses(&mut self) -> Result<Vec<Pause>, TestError> {
        for first in [1, 0] {
            let run = self.learn(&[first, 1 - first])?.first();
            let changed = run.changes.changed_tables();
            let mut commits =
                run.trace.commits().take_while(|commit| commit.index < run.steps_of_first_program);
            if run.exits[0].is_transient()
                || !commits.any(|commit| commit.changed.iter().any(|it| changed.contains(it)))
            {
                return Ok(Vec::new());
            }
        }
        let polls = self.runner.polls();
        let footprint = |request: usize, is_first: bool| {
            let run = self.serial(if is_first { request } else { 1 - request }).first();
            let is_own =
                |index| (index < run.steps_of_first_program) == is_first && index < run.steps_before_settling;
            let tables = run.changes.changed_tables();
            Footprint::new(
                &run.trace,
                |index, step| is_own(index) && step.statement().is_none_or(|it| !polls.contains(it)),
                &tables,
            )
        };
        let mut ranked = Vec::new();
        for held in self.orders.iter().map(|(order, _)| order[0]) {
            let [own, first, second] =
                [footprint(held, true), footprint(1 - held, true), footprint(1 - held, false)];
            let steps = own.pauses(&self.serial(held).first().trace, &[&first, &second]);
            ranked.extend(steps.into_iter().enumerate().map(|(rank, step)| (rank, held, step)));
        }
        ranked.sort_unstable();
        let is_slow = self.plan.start.as_ref().is_some_and(|start| start.restarts_server);
        ranked.truncate(if is_slow { 1 } else { usize::MAX });
        Ok(ranked.into_iter().map(|(_, held, step)| Pause { held, step }).collect())
    }

    /// Tries each pause until one fails. Returns `None` if the requests have no race to try.
    pub(super) fn test(&mut self) -> Result<Option<(Verdict, Run)>, TestError> {
        let (pauses, mut worst) = (self.plan_pauses()?, None::<(Verdict, Run)>);
        let is_multi_master = self.runner.platform.mode() == ClusterMode::MultiMaster;
        let severity = |verdict: &Verdict| {
            let outcomes = [
                Outcome::NotExercised,
                Outcome::Passed,
                Outcome::CannotJudge,
                Outcome::Error,
                Outcome::Failed,
            ];
            (outcomes.iter().position(|it| *it == verdict.outcome), !verdict.message.is_empty())
        };
        for &has_one_writer in &[true, false][..1 + usize::from(is_multi_master)] {
            for &pause in &pauses {
                if worst.as_ref().is_some_and(|(verdict, _)| verdict.outcome == Outcome::Failed) {
                    break;
                }
                let (mut verdict, run) = self.race(pause, has_one_writer)?;
                let is_worse = |verdict: &Verdict| {
                    worst.as_ref().is_none_or(|(other, _)| severity(verdict) > severity(other))
                };
                if may_differ(&verdict) && is_worse(&verdict) {
                    verdict = self.confirm(pause, has_one_writer, &run)?;
                    verdict.needs_several_writers = verdict.is_finding().then_some(!has_one_writer);
                }
                if is_worse(&verdict) {
                    worst = Some((verdict, run));
                }
            }
        }
        Ok(worst)
    }

    fn race(
        &mut self,
        Pause { held, step }: Pause,
        has_one_writer: bool,
    ) -> Result<(Verdict, Run), TestError> {
        let serial = self.serial(held).first();
        let place = serial.trace.steps[step].place.clone().expect("a pause has a place");
        let action =
            Action::Race { rival: self.plan.programs[1 - held], time: serial.duration + RIVAL_TIME_MARGIN };
        let run = self.runner.run(&RunPlan {
            programs: vec![self.plan.programs[held]],
            injection: Some(Injection { place, ordinal: serial.trace.ordinal(step), action }),
            timeout: 5 * serial.duration + STALL_TIME.min(self.runner.options.recovery_timeout()),
            has_one_writer,
            ..self.plan.clone()
        })?;
        let verdict = self.judge(held, has_one_writer, &run)?;
        Ok((verdict, run))
    }

    /// Adds control runs and repeats the race, and returns the first verdict that is no finding.
    fn confirm(&mut self, pause: Pause, has_one_writer: bool, run: &Run) -> Result<Verdict, TestError> {
        let mut verdict = self.judge(pause.held, has_one_writer, run)?;
        if let Some(server) = self.runner.server.filter(|_| run.has_timed_out()) {
            let serial = self.serial(pause.held);
            server.recover(self.runner, &serial.plan, &serial.first().exits)?;
        }
        while may_differ(&verdict) && self.orders.iter().any(|(_, baseline)| !baseline.is_complete()) {
            let incomplete = self.orders.iter_mut().filter(|(_, baseline)| !baseline.is_complete());
            incomplete.into_iter().try_for_each(|(_, baseline)| baseline.add_control())?;
            verdict = self.judge(pause.held, has_one_writer, run)?;
        }
        let repeats = if run.has_succeeded() { REPEATS } else { 1 };
        for _ in (0..repeats).filter(|_| verdict.is_finding()) {
            let (repeated, _) = self.race(pause, has_one_writer)?;
            if !repeated.is_finding() {
                return Ok(repeated);
            }
        }
        if verdict.is_finding() {
            explain_race(&mut verdict, run);
            let name = |request: usize| self.requests()[request].name();
            if name(0) != name(1) {
                verdict
                    .interleaving
                    .insert(0, format!("A is {}, and B is {}.", name(pause.held), name(1 - pause.held)));
            }
        }
        Ok(verdict)
    }
}

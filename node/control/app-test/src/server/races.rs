//! Races two requests, and compares their responses and rows with those of the serial orders.

use std::collections::BTreeSet;
use std::time::Instant;

use crds::cluster::ClusterMode;
use node_error_codes::{ER_DUP_ENTRY, ER_LOCK_DEADLOCK};
use node_fault_rules::trace::TraceEvent;

use super::verdict::unavailable;
use crate::TestError;
use crate::accesses::Footprint;
use crate::baseline::Baseline;
use crate::deciding_steps::explain_race;
use crate::expected::Comparison;
use crate::http::Meaning;
use crate::races::{RIVAL_TIME_MARGIN, diagnose};
use crate::runner::{Action, Injection, Invocation, Run, RunPlan, Runner};
use crate::verdict::{Judge, Outcome, Problem, RaceDetails, Verdict};

/// A finding must occur this many more times.
const REPEATS: usize = 2;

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

fn errors(run: &Run) -> BTreeSet<u16> {
    let error =
        |event: &TraceEvent| if let TraceEvent::Finished { error, .. } = event { *error } else { None };
    run.trace.steps.iter().filter_map(|step| error(&step.event)).collect()
}

impl<'a> Pair<'a> {
    pub(super) fn new(runner: &'a Runner<'a>, plan: RunPlan<'a>) -> Self {
        Self { runner, plan, orders: Vec::new() }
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
                if verdict.is_finding() && is_worse(&verdict) {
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
            timeout: 5 * serial.duration + self.runner.options.recovery_timeout(),
            has_one_writer,
            ..self.plan.clone()
        })?;
        let verdict = self.judge(held, has_one_writer, &run)?;
        Ok((verdict, run))
    }

    /// Adds control runs and repeats the race, and returns the first verdict that is no finding.
    fn confirm(&mut self, pause: Pause, has_one_writer: bool, run: &Run) -> Result<Verdict, TestError> {
        let mut verdict = self.judge(pause.held, has_one_writer, run)?;
        while verdict.is_finding() && self.orders.iter().any(|(_, baseline)| !baseline.is_complete()) {
            let incomplete = self.orders.iter_mut().filter(|(_, baseline)| !baseline.is_complete());
            incomplete.into_iter().try_for_each(|(_, baseline)| baseline.add_control())?;
            verdict = self.judge(pause.held, has_one_writer, run)?;
        }
        for _ in 0..if verdict.is_finding() { REPEATS } else { 0 } {
            let (repeated, _) = self.race(pause, has_one_writer)?;
            if !repeated.is_finding() {
                return Ok(repeated);
            }
        }
        if verdict.is_finding() {
            explain_race(&mut verdict, run);
            let name = |request: usize| match &self.plan.programs[request].invocation {
                Invocation::Request(request) => request.name(),
                _ => String::new(),
            };
            if name(0) != name(1) {
                verdict
                    .interleaving
                    .insert(0, format!("A is {}, and B is {}.", name(pause.held), name(1 - pause.held)));
            }
        }
        Ok(verdict)
    }

    fn judge(&mut self, held: usize, has_one_writer: bool, run: &Run) -> Result<Verdict, TestError> {
        let Some(resumed) = run.trace.fault.filter(|_| run.exits.len() == 2) else {
            return Ok(Verdict::new(Outcome::NotExercised, "The request did not reach its pause."));
        };
        if let Some(verdict) = unavailable(run) {
            return Ok(verdict);
        }
        let exits = [&run.exits[held], &run.exits[1 - held]];
        // For each request, what its answer means if it went first, and if it went second.
        let meanings = [0, 1]
            .map(|it| [self.serial(it).meaning(0, exits[it]), self.serial(1 - it).meaning(1, exits[it])]);
        let may_be_absent =
            [0, 1].map(|it| !meanings[it].contains(&Meaning::Same) || !exits[it].is_success());
        for request in (0..2).filter(|request| may_be_absent[1 - request]) {
            self.learn(&[request])?;
        }
        let can_be = |request: usize, position: usize| {
            meanings[request][position] == Meaning::Same || !meanings[request].contains(&Meaning::Same)
        };
        let orders = [&[0, 1][..], &[1, 0], &[0], &[1]]
            .into_iter()
            .filter(|order| order.len() == 2 || may_be_absent[1 - order[0]]);
        let outcomes = orders.filter_map(|order| {
            let (baseline, is_possible) =
                (self.known(order)?, order.iter().enumerate().all(|(position, it)| can_be(*it, position)));
            Some((baseline, is_possible, baseline.expected.compare(&run.changes, None)))
        });
        let distance = |(_, is_possible, comparison): &(_, bool, Comparison)| {
            (
                !comparison.differences.is_empty(),
                !is_possible,
                comparison.differences.len(),
                comparison.rows.len(),
            )
        };
        let (baseline, is_possible, comparison) =
            outcomes.min_by_key(distance).expect("there is a serial order");
        let is_untouched = may_be_absent == [true; 2] && run.changes.changed_tables().is_empty();
        let judge = Judge { runner: self.runner, baseline, expected: &baseline.expected, run };
        let (anomaly, fix) = diagnose(run, &comparison);
        let answers = format!("A {}, and B {}", run.exits[0].describe(), run.exits[1].describe());
        let is_crash = |it: &usize| exits[*it].is_transient() && !meanings[*it].contains(&Meaning::Same);
        let is_idempotent = self
            .plan
            .programs
            .iter()
            .all(|it| matches!(&it.invocation, Invocation::Request(it) if it.is_idempotent_write()));
        let verdict = if !is_possible
            && may_be_absent == [false; 2]
            && !(is_idempotent && comparison.differences.is_empty())
        {
            let second = &self.serial(held).first().exits[1];
            let second = second.describe() + if *second == run.exits[1] { " with other content" } else { "" };
            let text =
                format!("Both accepted: {answers}, as if each came first. In a serial order, B {second}.");
            Verdict {
                race: RaceDetails { has_impossible_responses: true, ..RaceDetails::default() },
                ..Verdict::failed(Problem::Race, text).with_rows(&comparison)
            }
        } else if !comparison.differences.is_empty() && !is_untouched {
            let label = if (0..2).any(|it| is_crash(&it)) { "Half applied in a race" } else { anomaly };
            Verdict::wrong_data(
                Problem::Race,
                &format!("{label}, which no serial order gives: {answers}"),
                &comparison,
            )
        } else if let Some(verdict) = judge.failed_check() {
            verdict
        } else {
            let codes = &errors(run) - &errors(baseline.first());
            return Ok(Self::without_wrong_data(
                run,
                resumed,
                (0..2).any(|it| is_crash(&it)),
                codes,
                has_one_writer,
                &answers,
            )
            .unwrap_or_else(|| Verdict::matching(&comparison)));
        };
        Ok(Verdict { fix: Some(fix.to_owned()), ..verdict })
    }

    fn without_wrong_data(
        run: &Run,
        resumed: usize,
        has_failed: bool,
        codes: BTreeSet<u16>,
        has_one_writer: bool,
        answers: &str,
    ) -> Option<Verdict> {
        if !has_one_writer && codes.contains(&ER_LOCK_DEADLOCK) {
            let result = if has_failed { "one fails" } else { "the server handles it" };
            let text = format!("On two writers they conflict, and {result}.");
            return Some(Verdict {
                race: RaceDetails { has_conflict: true, ..RaceDetails::default() },
                ..Verdict::new(Outcome::Passed, text)
            });
        }
        if has_failed {
            let cause = codes.first().map(|code| format!(" after error {code}")).unwrap_or_default();
            let fix = match codes.first() {
                Some(&ER_LOCK_DEADLOCK) => {
                    "Retry the whole transaction after error 1213, or take the locks in one order."
                }
                Some(&ER_DUP_ENTRY) => {
                    "After error 1062, use the row that the other request has inserted, or refuse."
                }
                _ => "Give the request that loses the race the answer that it would get afterwards.",
            };
            let fix = Some(fix.to_owned());
            return Some(Verdict {
                fix,
                ..Verdict::error(
                    format!("A race fails a request{cause}: {answers}. The data is right."),
                    true,
                )
            });
        }
        let has_overlapped = run.trace.steps[run.steps_of_first_program.min(resumed)..resumed]
            .iter()
            .any(|it| it.place.is_some());
        let text =
            "The server did not start the second request while the first was held. Give it a second worker.";
        (!has_overlapped).then(|| Verdict::new(Outcome::NotExercised, text))
    }
}

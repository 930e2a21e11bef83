//! Forces races, and compares their outcomes with those of serial orders. One session is held before each of its
//! statements and commits in turn, while the program's other threads or another command run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crds::cluster::ClusterMode;
use node_fault_rules::trace::Verb;

use crate::TestError;
use crate::baseline::Baseline;
use crate::changes::Change;
use crate::deciding_steps::explain_race;
use crate::expected::{Anomaly, Comparison, Expected};
use crate::runner::{Action, Exit, Injection, Program, Run, RunPlan, Runner};
use crate::scenarios::{Fault, Label, name_statement, owners};
use crate::scheduler::{Order, Preemption};
use crate::sql_text::has_select;
use crate::trace::{Position, ProgramPoint, Step, Trace, Writes};
use crate::verdict::{Judge, Outcome, Problem, Verdict};

/// A rival that waits for a named lock shows no statement. It gets twice its usual time, and this much more.
pub(crate) const RIVAL_TIME_MARGIN: Duration = Duration::from_millis(500);

pub(crate) struct Race<T> {
    pub(crate) label: Label,
    schedule: T,
}

/// Labels the races at the steps of one control run.
struct RaceLabeler<'a> {
    mode: ClusterMode,
    trace: &'a Trace,
    owners: BTreeMap<usize, usize>,
}

impl<'a> RaceLabeler<'a> {
    fn new(runner: &Runner<'_>, trace: &'a Trace) -> Self {
        Self { mode: runner.platform.mode(), trace, owners: owners(trace) }
    }

    /// Returns the label of a race in which a session is held at this step.
    fn label(&self, index: usize, prefix: &str, suffix: &str) -> Label {
        let (trace, step) = (self.trace, &self.trace.steps[index]);
        let commit = self.owners.get(&index).and_then(|owner| trace.steps[*owner].place.as_ref());
        let writes = commit.map_or_else(Writes::default, |it| it.writes.clone());
        let name = step.statement().map_or_else(|| "COMMIT".to_owned(), name_statement);
        let identity =
            format!("{prefix}{}", step.place.as_ref().map(ProgramPoint::identity).unwrap_or_default());
        Label::new(Fault::Race, self.mode, &identity, &writes, &format!(" {name}{suffix}")).at(trace, index)
    }
}

/// Names the anomaly and its fix. `comparison` is that with the nearest serial order.
pub(crate) fn diagnose(run: &Run, comparison: &Comparison) -> (&'static str, &'static str) {
    let own = run.trace.fault.map(|held| run.trace.since_commit(held)).unwrap_or_default();
    let statements = Vec::from_iter(own.iter().filter_map(|index| run.trace.steps[*index].statement()));
    let has_examined = |table| {
        statements.iter().any(|it| it.tables.contains(table) && (!it.verb.is_write() || has_select(&it.text)))
    };
    let inserts_twice =
        comparison.groups.iter().any(|(table, change, _)| *change == Change::Inserted && has_examined(table));
    let updates =
        Vec::from_iter(comparison.groups.iter().filter(|(_, change, _)| *change == Change::Updated));
    let only_inserts = comparison.groups.is_empty() && statements.iter().all(|it| it.verb != Verb::Update);
    if inserts_twice && updates.is_empty() || only_inserts {
        (
            "Check, then insert",
            "Add a unique key and handle error 1062, or check with SELECT … FOR UPDATE in the same transaction and retry error 1213.",
        )
    } else if comparison.groups.iter().any(|(.., added)| *added > 0) {
        (
            "Write skew",
            "Lock what the decision depends on with SELECT … FOR UPDATE, in the same transaction as the write.",
        )
    } else {
        (
            "Lost update",
            "Read with SELECT … FOR UPDATE in the same transaction, or compute the new value in the UPDATE.",
        )
    }
}

/// Returns the verdict for data that is wrong, if it is.
fn wrong_outcome(judge: &Judge<'_>, comparison: &Comparison) -> Option<Verdict> {
    let (anomaly, fix) = diagnose(judge.run, comparison);
    let label = format!("{anomaly}, which no serial order gives");
    let verdict = match judge.run.has_succeeded() {
        true => (!comparison.differences.is_empty())
            .then(|| Verdict::wrong_data(Problem::Race, &label, comparison)),
        false => judge.half_applied(comparison).map(|verdict| match verdict.problem {
            Some(Problem::AppliedTwice) => Verdict::wrong_data(Problem::Race, &label, comparison),
            _ => verdict,
        }),
    };
    let checked = judge
        .failed_check()
        .map(|check| Verdict::failed(Problem::Race, format!("{anomaly}. {}", check.message)));
    let verdict = checked.map(|verdict| verdict.with_rows(comparison)).or(verdict)?;
    Some(Verdict { fix: Some(fix.to_owned()), ..verdict })
}

fn failure(run: &Run, judged: bool) -> Verdict {
    let text = format!("the command {}, which it does in no serial order.", run.describe_exit());
    let verdict = match run.has_timed_out() {
        true => Verdict::failed(Problem::NoRecovery, format!("No recovery: {text}")),
        false => Verdict::error(format!("The race is not handled: {text}"), judged),
    };
    Verdict {
        fix: Some("Retry the whole transaction after error 1213, and handle error 1062.".to_owned()),
        ..verdict
    }
}

/// Adds the interleaving to a finding, and whether it also occurs on one writer.
fn explain_finding(
    runner: &Runner<'_>,
    mut verdict: Verdict,
    run: &Run,
    on_one_writer: impl FnOnce() -> Result<Verdict, TestError>,
) -> Result<Verdict, TestError> {
    if verdict.is_finding() {
        explain_race(&mut verdict, run);
        let writers = BTreeSet::from_iter(
            run.trace.steps.iter().filter(|it| it.place.is_some()).map(|it| it.session.instance),
        );
        verdict.needs_several_writers =
            match runner.platform.mode() == ClusterMode::MultiMaster && writers.len() > 1 {
                false => Some(false),
                // An application that is already running does not take its writers from the test.
                true if !runner.platform.is_temporary() => None,
                true => {
                    let other = on_one_writer()?;
                    other.judged.then_some(other.problem != verdict.problem)
                }
            };
    }
    if let (Some(true), Some(fix)) = (verdict.needs_several_writers, &mut verdict.fix) {
        fix.push_str(
            " Or set borealis_row_locks = CLUSTER, so that the writers wait for each other's locks.",
        );
    }
    Ok(verdict)
}

/// Returns the races among the program's own threads.
pub(crate) fn plan_threads(runner: &Runner<'_>, baseline: &Baseline<'_>) -> Vec<Race<Preemption>> {
    let (mut places, mut races) = (BTreeSet::new(), Vec::new());
    for run in &baseline.runs {
        let labeler = RaceLabeler::new(runner, &run.trace);
        for preemption in run.schedule.race_places.iter().filter(|it| places.insert(&it.place)) {
            let index =
                run.trace.steps.iter().position(|step| step.place.as_ref() == Some(&preemption.place));
            races.extend(
                index.map(|index| Race { label: labeler.label(index, "", ""), schedule: preemption.clone() }),
            );
        }
    }
    races
}

/// A fault or a preemption also changes the order of whole transactions, which is no error. Returns what is expected
/// if the other threads run just before the affected transaction and, with `may_follow`, just after it.
pub(crate) fn expect_reordered(
    runner: &Runner<'_>,
    baseline: &Baseline<'_>,
    run: &Run,
    may_follow: bool,
) -> Result<Expected, TestError> {
    let (trace, mut others) = (&run.trace, Vec::new());
    if let Some(held) = trace.fault.filter(|_| baseline.plan.order.is_some()) {
        let start = trace.steps[trace.since_commit(held)[0]].place.clone();
        let own = |step: &&Step| step.session == trace.steps[held].session && step.is_commit();
        let commit =
            trace.steps[held..].iter().find(own).and_then(|step| step.place.clone()).filter(|_| may_follow);
        for place in start.into_iter().chain(commit) {
            let preemption = Some(Preemption { place, entry: None });
            let other = runner.run(&RunPlan { preemption, ..baseline.plan.clone() })?;
            let is_right = other.has_succeeded() && other.checks == baseline.first().checks;
            others.extend(is_right.then_some(other));
        }
    }
    Ok(baseline.learn_with(&others))
}

pub(crate) fn test_threads(
    runner: &Runner<'_>,
    baseline: &mut Baseline<'_>,
    race: &Race<Preemption>,
) -> Result<(Verdict, Run), TestError> {
    let (verdict, run) = run_threads(runner, baseline, race, false)?;
    let on_one_writer = || Ok(run_threads(runner, baseline, race, true)?.0);
    Ok((explain_finding(runner, verdict, &run, on_one_writer)?, run))
}

fn run_threads(
    runner: &Runner<'_>,
    baseline: &mut Baseline<'_>,
    race: &Race<Preemption>,
    has_one_writer: bool,
) -> Result<(Verdict, Run), TestError> {
    let timeout = 3 * baseline.first().duration + runner.options.recovery_timeout();
    let preemption = Some(race.schedule.clone());
    let plan =
        RunPlan { preemption, has_one_writer, timeout, retries: runner.retries(), ..baseline.plan.clone() };
    let mut run = runner.run(&plan)?;
    if run.trace.fault.is_none() {
        run = runner.run(&RunPlan { order: Some(Order::NewestFirst), ..plan })?;
    }
    if run.trace.fault.is_none() {
        return Ok((
            Verdict::new(Outcome::NotExercised, "No other session ran while this one was held."),
            run,
        ));
    }
    let mut verdict = judge_threads(runner, baseline, &baseline.expected, &run);
    while verdict.depends_on_baseline && !baseline.is_complete() {
        baseline.add_control()?;
        verdict = judge_threads(runner, baseline, &baseline.expected, &run);
    }
    if verdict.depends_on_baseline {
        let expected = expect_reordered(runner, baseline, &run, run.schedule.was_blocked)?;
        verdict = judge_threads(runner, baseline, &expected, &run);
    }
    Ok((verdict, run))
}

pub(crate) fn judge_threads(
    runner: &Runner<'_>,
    baseline: &Baseline<'_>,
    expected: &Expected,
    run: &Run,
) -> Verdict {
    let (judge, comparison) =
        (Judge { runner, baseline, expected, run }, expected.compare(&run.changes, None));
    if let Some(verdict) = wrong_outcome(&judge, &comparison).or_else(|| judge.stale_check()) {
        return verdict;
    }
    let held = run.trace.fault_step().map(|step| step.session);
    let commit = run.trace.commits_after_fault().find(|commit| Some(commit.step.session) == held);
    let is_visible = commit
        .map_or(expected.shows_changes(), |it| it.changed.iter().any(|name| expected.shows_changes_of(name)));
    let doubt = match expected.unrepeatable_tables().next() {
        _ if !run.has_succeeded() => {
            return failure(run, judge.has_invariant() || judge.has_whole_operations(&comparison));
        }
        _ if !run.checks.is_empty() => None,
        _ if !baseline.is_serial() => Some(
            "The threads wait for each other within a transaction, so no serial order is known".to_owned(),
        ),
        Some(name) => {
            Some(format!("The number of rows in {} depends on the order of the threads", name.table))
        }
        None => (!is_visible).then(|| "The transaction leaves no data that can be compared".to_owned()),
    };
    doubt.map_or_else(
        || {
            Verdict::matching(&comparison)
                .unless_unverified(&judge.unverified_updates(Anomaly::Overwrite, |_| true))
        },
        |text| Verdict::new(Outcome::CannotJudge, text + ". Pass --check."),
    )
}

/// The serial orders of the program and one `--race` command.
pub(crate) struct Rivalry<'a> {
    runner: &'a Runner<'a>,
    programs: [&'a Program; 2],
    /// Both programs, starting with each of them, and then each program alone once a race has made one fail.
    orders: Vec<(Vec<usize>, Baseline<'a>)>,
}

/// The program that is held, and where.
#[derive(Clone)]
pub(crate) struct HeldProgram {
    program: usize,
    place: ProgramPoint,
    ordinal: usize,
}

impl<'a> Rivalry<'a> {
    pub(crate) fn learn(runner: &'a Runner<'a>, programs: [&'a Program; 2]) -> Result<Self, TestError> {
        let mut rivalry = Self { runner, programs, orders: Vec::new() };
        for order in [[0, 1], [1, 0]] {
            let baseline = rivalry.order(&order)?;
            if baseline.first().exits[0] != Exit::Success || baseline.first().has_timed_out() {
                baseline.first().require_success("without any race, a command of --race")?;
            }
            (0..runner.options.checks.len()).try_for_each(|check| baseline.require_check(check))?;
        }
        Ok(rivalry)
    }

    fn order(&mut self, order: &[usize]) -> Result<&mut Baseline<'a>, TestError> {
        let known = self.orders.iter().position(|(known, _)| known == order);
        if known.is_none() {
            let programs = Vec::from_iter(order.iter().map(|index| self.programs[*index]));
            self.orders.push((order.to_vec(), Baseline::of_sequence(self.runner, &programs)?));
        }
        let index = known.unwrap_or(self.orders.len() - 1);
        Ok(&mut self.orders[index].1)
    }

    /// `name` is the rival's command. If both programs have the same statements, only the first one is held.
    pub(crate) fn plan(&self, name: &str) -> Vec<Race<HeldProgram>> {
        let alone = |program: usize| {
            let run = self.orders[program].1.first();
            (&run.trace, run.trace.steps.iter().enumerate().take(run.steps_of_first_program))
        };
        let places = |program| Vec::from_iter(alone(program).1.filter_map(|(_, step)| step.place.as_ref()));
        let (mut races, mut written) = (Vec::new(), BTreeSet::new());
        for run in self.orders.iter().map(|(_, baseline)| baseline.first()) {
            let statements = run.trace.steps.iter().filter_map(Step::statement);
            written.extend(statements.filter(|it| it.verb != Verb::Select).flat_map(|it| &it.tables));
            // Triggers and cascades change tables that no statement names.
            let changed =
                run.changes.0.iter().filter(|(_, table)| table.rows.iter().any(|rows| !rows.is_empty()));
            written.extend(changed.map(|(name, _)| name));
        }
        for program in 0..if places(0) == places(1) { 1 } else { 2 } {
            let ((trace, steps), mut seen) = (alone(program), BTreeSet::new());
            let labeler = RaceLabeler::new(self.runner, trace);
            let last_commit =
                steps.clone().rfind(|(_, step)| step.is_commit()).map_or(usize::MAX, |(index, _)| index);
            let steps = Vec::from_iter(steps.filter_map(|(index, step)| Some((index, step.place.as_ref()?))));
            let suffix = [", with --race in between", " of --race, with the command in between"][program];
            for (&(_, previous), &(index, place)) in steps.iter().zip(steps.iter().skip(1)) {
                // After a statement on tables that never change, a hold has the same effect as before it.
                let matters = previous
                    .statement()
                    .is_none_or(|it| it.tables.iter().any(|table| written.contains(table)));
                if matters
                    && index < last_commit
                    && place.point != Position::AfterCommit
                    && seen.insert(place)
                {
                    let label = labeler.label(index, &format!("{name}\n{program}\n"), suffix);
                    races.push(Race {
                        label,
                        schedule: HeldProgram {
                            program,
                            place: place.clone(),
                            ordinal: trace.ordinal(index),
                        },
                    });
                }
            }
        }
        races
    }

    pub(crate) fn test(&mut self, race: &Race<HeldProgram>) -> Result<(Verdict, Run), TestError> {
        let (runner, (verdict, run)) = (self.runner, self.run(race, false)?);
        Ok((explain_finding(runner, verdict, &run, || Ok(self.run(race, true)?.0))?, run))
    }

    fn run(&mut self, race: &Race<HeldProgram>, has_one_writer: bool) -> Result<(Verdict, Run), TestError> {
        let (HeldProgram { program: held, place, ordinal }, runner) = (race.schedule.clone(), self.runner);
        let serial = self.orders[held].1.first();
        let action =
            Action::Race { rival: self.programs[1 - held], time: 2 * serial.duration + RIVAL_TIME_MARGIN };
        let run = runner.run(&RunPlan {
            injection: Some(Injection { place, ordinal, action }),
            timeout: 5 * serial.duration + runner.options.recovery_timeout(),
            retries: runner.retries(),
            has_one_writer,
            records_accesses: true,
            ..runner.plan(&[self.programs[held]])
        })?;
        if run.trace.fault.is_none() {
            let text =
                "The command did not reach this statement, or gave it up before the other one had run.";
            return Ok((Verdict::new(Outcome::NotExercised, text), run));
        }
        let succeeded = successes(&[held, 1 - held], &run);
        for program in
            (0..2).filter(|program| succeeded.len() < 2 && succeeded.iter().all(|other| other == program))
        {
            self.order(&[program])?;
        }
        let mut verdict = self.judge(&run, &succeeded);
        while verdict.depends_on_baseline
            && let Some((_, baseline)) =
                self.orders.iter_mut().filter(|(_, it)| !it.is_complete()).min_by_key(|(_, it)| it.runs.len())
        {
            baseline.add_control()?;
            verdict = self.judge(&run, &succeeded);
        }
        Ok((verdict, run))
    }

    /// The outcome must be that of an order in which at least the same programs succeed.
    fn judge(&self, run: &Run, succeeded: &BTreeSet<usize>) -> Verdict {
        let outcomes = self.orders.iter().map(|(order, baseline)| {
            (
                order,
                baseline,
                successes(order, baseline.first()),
                baseline.expected.compare(&run.changes, None),
            )
        });
        let distance = |(order, _, successes, comparison): &(&Vec<usize>, _, BTreeSet<usize>, Comparison)| {
            let is_possible = successes.is_superset(succeeded);
            let is_match = is_possible && comparison.differences.is_empty();
            (
                !is_match,
                is_match && (order.len() < 2 || successes != succeeded),
                order.len() < 2,
                !is_possible,
                comparison.rows.len(),
            )
        };
        let (order, baseline, successes, comparison) =
            outcomes.min_by_key(distance).expect("there are two orders");
        let judge = Judge { runner: self.runner, baseline, expected: &baseline.expected, run };
        let is_match = successes.is_superset(succeeded) && comparison.differences.is_empty();
        if let Some(verdict) = wrong_outcome(&judge, &comparison).or_else(|| judge.stale_check()) {
            return verdict;
        }
        if run.has_succeeded() && !is_match {
            let (anomaly, fix) = diagnose(run, &comparison);
            let text =
                format!("{anomaly}: both commands succeeded, but in a serial order the second one fails.");
            return Verdict { fix: Some(fix.to_owned()), ..Verdict::failed(Problem::Race, text) };
        }
        if !is_match || order.len() < 2 || successes != *succeeded {
            return failure(
                run,
                is_match || judge.has_invariant() || baseline.expected.is_untouched_by(&run.changes),
            );
        }
        match run.checks.is_empty() && !baseline.expected.shows_changes() && run.has_succeeded() {
            true => Verdict::new(
                Outcome::CannotJudge,
                "The commands leave no data that can be compared. Pass --check.",
            ),
            false => Verdict::matching(&comparison)
                .unless_unverified(&judge.unverified_updates(Anomaly::Overwrite, |_| true)),
        }
    }
}

/// Returns the programs that have succeeded, given the order in which they started.
fn successes(order: &[usize], run: &Run) -> BTreeSet<usize> {
    order
        .iter()
        .zip(&run.exits)
        .filter(|(_, exit)| **exit == Exit::Success)
        .map(|(program, _)| *program)
        .collect()
}

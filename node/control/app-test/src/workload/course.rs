//! The course of a test that has one set of control runs: first the faults, then the races, and last the lost reads.

use std::time::{Duration, Instant};

use crate::TestError;
use crate::judge::races::unforced_race;
use crate::observation::controls::Concurrency;
use crate::observation::run::Run;
use crate::observation::schedule::Order;
use crate::observation::trace::{Commit, Position, ProgramPoint};
use crate::plan::faults::Fault;
use crate::plan::label::{Holder, Label, Site};
use crate::plan::scenarios::{self, Evidence};
use crate::plan::{self, Action, Injection, RunPlan, SkipReason};
use crate::report::Progress;
use crate::run::baseline::{Baseline, require_known_names, require_success};
use crate::run::confirm::{Confirmation, Judged};
use crate::run::races::Races;
use crate::run::{Context, Pipeline, Workload, faults};

/// Without `--jobs`, scenarios run in parallel if they would take longer than this.
const SERIAL_TIME_MAX: Duration = Duration::from_secs(120);
const JOBS_MAX: usize = 8;

/// Two runs can agree by chance, and the runs of a whole program vary more than those of a request.
pub(super) fn confirmation(context: &Context<'_>) -> Confirmation {
    Confirmation {
        initial_controls: 2,
        controls: 5,
        controls_for_values: 5,
        spaces_controls: true,
        must_always_recur: false,
        stall_time: context.options.recovery_timeout(),
    }
}

/// The error for a control run without a commit. `reason` applies unless `--user` explains it.
pub(super) fn no_commit(context: &Context<'_>, reason: &str) -> TestError {
    TestError::Untestable(match &context.traced_user {
        Some(user) => format!("nothing was exercised, because no session of --user {user} committed a write"),
        None => format!("nothing was exercised, because {reason}"),
    })
}

/// Finds out whether the workload has threads, and runs it twice in a serial order. `require_work` sees the first run.
pub(super) fn learn<W: Workload>(
    workload: W,
    require_work: impl FnOnce(&Run) -> Result<(), TestError>,
) -> Result<Baseline<W>, TestError> {
    let (context, contract) = (workload.context(), workload.contract());
    let start = |plan: &RunPlan| Ok::<_, TestError>((Instant::now(), workload.run(plan)?));
    let mut plan = context.plan(&[0]);
    let probe = start(&RunPlan { order: Some(Order::Probe), ..plan.clone() })?;
    plan.threads = probe.1.schedule.threads;
    let (concurrency, usable) = if plan.threads > 1 {
        let (began, serial) = start(&RunPlan { order: Some(Order::OldestFirst), ..plan.clone() })?;
        if !contract.is_repeatable || serial.has_succeeded() && !serial.schedule.has_timeout {
            plan.order = Some(Order::OldestFirst);
            (Concurrency::Scheduled, Some((began, serial)))
        } else {
            (Concurrency::Free, None)
        }
    } else {
        // Without a reset, the first run may create rows that the later ones only update.
        (Concurrency::Sequential, (contract.resets_data && !probe.1.schedule.has_timeout).then_some(probe))
    };
    let (began, first) = usable.map_or_else(|| start(&plan), Ok)?;
    require_success(&first, "without any fault, the command")?;
    require_work(&first)?;
    let columns = first.changes.0.iter().map(|(name, table)| (name, &table.columns[..]));
    require_known_names("--ignore", &context.options.ignore, columns, true)?;
    let mut baseline = Baseline::new(workload, plan, first, concurrency, began);
    baseline.add_control()?;
    Ok(baseline)
}

/// `test_rivals` runs the races with other operations.
pub(super) fn test<W: Workload>(
    pipeline: &mut Pipeline<'_, '_>,
    mut baseline: Baseline<W>,
    jobs: Option<usize>,
    test_rivals: impl FnOnce(&mut Pipeline<'_, '_>) -> Result<(), TestError>,
) -> Result<(), TestError> {
    let context = pipeline.context;
    pipeline
        .report
        .keep(&format!("control-{}", context.platform.mode().argument()), baseline.controls.first())?;
    if report_unforced_race(pipeline, &baseline)? {
        return Ok(());
    }
    let (contract, evidence) = (baseline.workload.contract(), find_evidence(&baseline)?);
    let mut all = scenarios::plan(context.selection(), contract, baseline.controls.first(), &evidence, "");
    all.retain(|scenario| context.is_selected(&scenario.label));
    let jobs = choose_jobs(&baseline, jobs, all.len());
    if !all.is_empty() {
        Progress::Faults { count: all.len(), jobs }.print();
    }
    let (reads, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.label.fault == Fault::LostRead);
    faults::test_all(pipeline, &mut baseline, &others, jobs)?;
    if context.options.selects(Fault::Race) {
        baseline = test_threads(pipeline, baseline)?;
        test_rivals(pipeline)?;
    } else if baseline.controls.is_concurrent() {
        Progress::UntestedThreads.print();
    }
    faults::test_all(pipeline, &mut baseline, &reads, jobs)?;
    pipeline.report.ignored_columns.extend(baseline.controls.expected.uncompared_columns());
    Ok(())
}

/// Requires the checks to be true without faults. If threads have overlapped even then, that is a finding.
fn report_unforced_race<W: Workload>(
    pipeline: &mut Pipeline<'_, '_>,
    baseline: &Baseline<W>,
) -> Result<bool, TestError> {
    let Context { options, platform, .. } = pipeline.context;
    // With --race, a check may describe the result of both commands.
    let checks = if options.rivals.is_empty() { options.checks.len() } else { 0 };
    for check in 0..checks {
        if let Some((finding, run)) = unforced_race(&baseline.controls, check) {
            let label = Label::new(Fault::Race, platform.mode(), "", Site::ControlRun);
            pipeline.report.add(&label, finding.into(), Some(run), run.duration);
            return Ok(true);
        }
        baseline.require_check(check)?;
    }
    Ok(false)
}

/// Programs with a fixed port or file cannot run in parallel, so two simultaneous runs must first succeed.
fn choose_jobs<W: Workload>(baseline: &Baseline<W>, requested: Option<usize>, scenarios: usize) -> usize {
    let Baseline { workload, plan, controls, .. } = baseline;
    let is_long = controls.runs[1].wall_time.mul_f64(scenarios as f64) > SERIAL_TIME_MAX;
    match requested {
        _ if workload.contract().outlives_run => return 1,
        Some(jobs) => return jobs,
        // The turns of threads depend on timeouts, which a busy host would distort.
        None if !is_long || controls.is_concurrent() => return 1,
        None => {}
    }
    let is_like_control = || {
        workload.run(plan).is_ok_and(|run| {
            run.has_succeeded() && run.trace.commit_counts() == controls.first().trace.commit_counts()
        })
    };
    let is_safe = std::thread::scope(|scope| {
        let other = scope.spawn(is_like_control);
        is_like_control() & other.join().unwrap_or(false)
    });
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    if is_safe { (2 * cores).min(JOBS_MAX) } else { 1 }
}

fn test_threads<W: Workload>(
    pipeline: &mut Pipeline<'_, '_>,
    baseline: Baseline<W>,
) -> Result<Baseline<W>, TestError> {
    let (options, mode) = (pipeline.context.options, pipeline.context.platform.mode());
    let holds = plan::races::among_threads(mode, &baseline.controls);
    let is_requested = !options.scenarios.is_empty() && options.rivals.is_empty();
    if holds.is_empty() && (baseline.controls.is_concurrent() || is_requested) && options.only.is_empty() {
        let reason = match baseline.controls.concurrency {
            Concurrency::Free => SkipReason::UnschedulableThreads,
            _ => SkipReason::NoThreads,
        };
        let label = Label::new(Fault::Race, mode, "", Site::AnyStatement(Holder::Thread));
        pipeline.record(&label, Judged::without_run(reason), Duration::ZERO)?;
    }
    let mut races = Races::among_threads(baseline);
    for (label, hold) in &holds {
        pipeline.test(label, || races.test(hold))?;
    }
    Ok(races.into_baseline())
}

/// For each kind of transaction that leaves no visible change, loses one silently and sees whether anything notices.
fn find_evidence<W: Workload>(baseline: &Baseline<W>) -> Result<Vec<Evidence>, TestError> {
    let (options, contract) = (baseline.workload.context().options, baseline.workload.contract());
    let (first, expected) = (baseline.controls.first(), &baseline.controls.expected);
    let tests_faults = options.scenarios != [Fault::Race];
    let find = |commits: &Vec<Commit<'_>>| {
        if !tests_faults || commits[0].changed.iter().any(|table| expected.shows_changes_of(table)) {
            return Ok(Evidence::Data);
        }
        if !contract.resets_data || !contract.is_repeatable {
            return Ok(if options.checks.is_empty() { Evidence::Nothing } else { Evidence::Data });
        }
        let place = ProgramPoint { writes: commits[0].writes.clone(), point: Position::BeforeCommit };
        let injection = Some(Injection { place, ordinal: 0, action: Action::DiscardCommit });
        let timeout = 3 * first.duration + options.recovery_timeout();
        let run = baseline.workload.run(&RunPlan { injection, timeout, ..baseline.plan.clone() })?;
        let differs = run.checks != first.checks || expected.compare(&run.changes, None).differs();
        Ok(match (run.has_succeeded(), differs) {
            (true, false) => Evidence::Nothing,
            (false, _) if !expected.shows_changes() => Evidence::Assertions,
            _ => Evidence::Data,
        })
    };
    let kinds = scenarios::kinds(&first.trace, options.max_transactions);
    kinds.iter().take(options.max_transactions).map(find).collect()
}

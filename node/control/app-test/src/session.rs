//! The course of a test: control runs, fault scenarios, races, and the report.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use node_locks::RwLock;

use crate::baseline::Baseline;
use crate::faults::test_scenario;
use crate::output::{print_notice, redact_error};
use crate::races::{self, Rivalry};
use crate::report::{OUT_OF_TIME, Report};
use crate::runner::{Action, Injection, Invocation, Program, Run, RunPlan, Runner};
use crate::scenarios::{self, Evidence, Fault, Label, Scenario};
use crate::trace::{Commit, Position, ProgramPoint, Writes};
use crate::verdict::{Outcome, Problem, Verdict};
use crate::{
    Cluster, Interruption, Platform, RunningClusterOptions, TestError, TestOptions, databases, server,
    watchdog,
};

/// Without `--jobs`, scenarios run in parallel if they would take longer than this.
const SERIAL_TIME_MAX: Duration = Duration::from_secs(120);
const JOBS_MAX: usize = 8;

pub struct Test<'a> {
    options: &'a TestOptions,
    pub(crate) report: Report<'a>,
    interruption: Interruption,
    began: Instant,
    /// How long a run without faults may take.
    pub timeout: Duration,
    /// How many scenarios run at the same time on temporary clusters. `None` lets an experiment decide.
    pub jobs: Option<usize>,
    /// Only this user's sessions are tested.
    pub traced_user: Option<String>,
    /// The shell command that restores a running cluster's data.
    reset: Option<String>,
    /// The databases of a running cluster that a server's test may reset.
    pub(crate) reset_databases: Vec<String>,
}

pub(crate) type Tested = Result<(Verdict, Option<Run>), TestError>;

impl<'a> Test<'a> {
    /// Calls `work`, which passes each platform to [`Self::run_on`], and completes the report.
    pub fn conduct(
        options: &'a TestOptions,
        timeout: Duration,
        work: impl FnOnce(&mut Self) -> Result<(), TestError>,
    ) -> Result<(), TestError> {
        let (report, interruption) = (Report::new(options)?, Interruption::listen()?);
        let _watchdog = watchdog::start()?;
        let mut test = Self {
            options,
            report,
            interruption,
            began: Instant::now(),
            timeout,
            jobs: None,
            traced_user: None,
            reset: None,
            reset_databases: Vec::new(),
        };
        let result = test.report.read_accepted().and_then(|()| work(&mut test));
        test.report.finish(result).map_err(redact_error)
    }

    pub fn allow_resets(&mut self, options: &RunningClusterOptions) {
        (self.reset, self.reset_databases) = (options.reset.clone(), options.reset_databases.clone());
    }

    pub fn interruption(&self) -> Interruption {
        self.interruption.clone()
    }

    /// Runs a shell command without faults.
    pub fn run_setup(
        &self,
        platform: &dyn Platform,
        cluster: &dyn Cluster,
        script: &str,
    ) -> Result<(), TestError> {
        self.runner(platform, &self.interruption).run_script(cluster, script, "the setup command")
    }

    fn runner<'r>(&self, platform: &'r dyn Platform, interruption: &'r Interruption) -> Runner<'r>
    where
        'a: 'r,
    {
        let (options, timeout, traced_user, reset) =
            (self.options, self.timeout, self.traced_user.clone(), self.reset.clone());
        Runner {
            platform,
            options,
            interruption,
            timeout,
            traced_user,
            reset,
            initial: OnceLock::new(),
            databases: OnceLock::new(),
            server: None,
        }
    }

    pub fn run_on(&mut self, platform: &dyn Platform) -> Result<(), TestError> {
        let (options, interruption) = (self.options, self.interruption());
        if options.has_server() {
            // With --mode both, each mode has the whole time.
            self.began = if self.report.server.is_some() { Instant::now() } else { self.began };
            let runner = self.runner(platform, &interruption);
            return server::test(self, runner);
        }
        if options.scenarios.contains(&Fault::IdleDisconnect) {
            return Err(TestError::Untestable(
                "the scenario idle-disconnect needs --serve or --server".into(),
            ));
        }
        if !options.rivals.is_empty() && !options.selects(Fault::Race) {
            return Err(TestError::Untestable(
                "--race has no effect unless --scenarios includes `race`".into(),
            ));
        }
        let invocation = match options.command.is_empty() {
            false => Invocation::Command(options.command.clone()),
            true if options.checks.is_empty() => {
                return Err(TestError::Untestable(
                    "without a command, no run is repeatable, so pass --check to say what is right".into(),
                ));
            }
            true => Invocation::ExistingTraffic,
        };
        if !platform.is_temporary() {
            databases::require_no_other_test(&*platform.open()?, &interruption)?;
        }
        let (runner, program) = (self.runner(platform, &interruption), Program { invocation, writer: 0 });
        print_notice(if runner.has_command() {
            "Running the command without faults."
        } else {
            "Watching the traffic without faults."
        });
        let mut baseline = Baseline::of_program(&runner, &program)?;
        self.report.keep(&format!("control-{}", platform.mode().argument()), baseline.first())?;
        if self.report_unavoidable_race(&runner, &baseline)? {
            return Ok(());
        }
        let evidence = find_evidence(&runner, &baseline)?;
        let mut scenarios = scenarios::plan(&runner, baseline.first(), &evidence, "");
        scenarios.retain(|scenario| self.is_selected(&scenario.label));
        let (reads, others): (Vec<_>, Vec<_>) =
            scenarios.into_iter().partition(|it| it.label.fault == Fault::LostRead);
        let (count, jobs) =
            (reads.len() + others.len(), self.choose_jobs(&runner, &baseline, reads.len() + others.len()));
        if count > 0 {
            let parallel = if jobs > 1 { format!(", {jobs} at a time") } else { String::new() };
            print_notice(&format!(
                "Running {count} fault scenario{}{parallel}.",
                if count == 1 { "" } else { "s" }
            ));
        }
        self.test_faults(&runner, &mut baseline, &others, jobs)?;
        if options.selects(Fault::Race) {
            self.test_threads(&runner, &mut baseline)?;
            options.rivals.iter().try_for_each(|script| self.test_rival(&runner, &program, script))?;
        } else if baseline.is_concurrent {
            print_notice("\nThe command has threads. To test their races, add `race` to --scenarios.");
        }
        self.test_faults(&runner, &mut baseline, &reads, jobs)?;
        self.report.ignored_columns.extend(baseline.expected.uncompared_columns());
        Ok(())
    }

    pub(crate) fn is_selected(&self, label: &Label) -> bool {
        self.options.only.is_empty() || self.options.only.contains(&label.id)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.options.time_limit().map(|limit| self.began + limit)
    }

    pub(crate) fn is_out_of_time(&self) -> bool {
        self.deadline().is_some_and(|deadline| Instant::now() >= deadline)
    }

    pub(crate) fn record(
        &mut self,
        runner: &Runner<'_>,
        label: &Label,
        (result, took): (Tested, Duration),
    ) -> Result<(), TestError> {
        let (verdict, run) = result?;
        if let Some(run) = run.filter(|_| verdict.outcome != Outcome::Passed) {
            self.report.keep(&label.id, &run)?;
        }
        self.report.add(runner.platform.mode(), label, verdict, took);
        Ok(())
    }

    /// Requires the checks to be true without faults. If threads have overlapped even then, that is a finding.
    fn report_unavoidable_race(
        &mut self,
        runner: &Runner<'_>,
        baseline: &Baseline<'_>,
    ) -> Result<bool, TestError> {
        // With --race, a check may describe the result of both commands.
        let checks = 0..if self.options.rivals.is_empty() { self.options.checks.len() } else { 0 };
        for check in checks {
            let broken = baseline
                .runs
                .iter()
                .find(|run| run.checks[check] == Ok(false) && run.before.checks[check] == Ok(true));
            if let Some(run) = broken.filter(|_| !baseline.is_serial()) {
                let text = format!(
                    "The threads overlapped without any fault, and the check is false: {}",
                    self.options.checks[check]
                );
                let verdict = Verdict { output: run.last_output(), ..Verdict::failed(Problem::Race, text) };
                let label =
                    Label::new(Fault::Race, runner.platform.mode(), "", &Writes::default(), " any fault");
                self.report.add(runner.platform.mode(), &label, verdict, run.duration);
                return Ok(true);
            }
            baseline.require_check(check)?;
        }
        Ok(false)
    }

    /// Programs with a fixed port or file cannot run in parallel, so two simultaneous runs must first succeed.
    fn choose_jobs(&self, runner: &Runner<'_>, baseline: &Baseline<'_>, scenarios: usize) -> usize {
        let is_long = baseline.runs[1].wall_time.mul_f64(scenarios as f64) > SERIAL_TIME_MAX;
        match self.jobs {
            _ if !runner.platform.is_temporary() => return 1,
            Some(jobs) => return jobs,
            // The turns of threads depend on timeouts, which a busy host would distort.
            None if !is_long || baseline.is_concurrent => return 1,
            None => {}
        }
        let is_like_control = || {
            runner.run(&baseline.plan).is_ok_and(|run| {
                run.has_succeeded() && run.trace.commit_counts() == baseline.first().trace.commit_counts()
            })
        };
        let is_safe = std::thread::scope(|scope| {
            let other = scope.spawn(is_like_control);
            is_like_control() & other.join().unwrap_or(false)
        });
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        if is_safe { (2 * cores).min(JOBS_MAX) } else { 1 }
    }

    fn test_faults(
        &mut self,
        runner: &Runner<'_>,
        baseline: &mut Baseline<'_>,
        scenarios: &[Scenario],
        jobs: usize,
    ) -> Result<(), TestError> {
        let deadline = self.deadline();
        let (baseline, next, (sender, results)) = (RwLock::new(baseline), AtomicUsize::new(0), channel());
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                let (baseline, next, sender) = (&baseline, &next, sender.clone());
                scope.spawn(move || {
                    let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                    for (index, scenario) in indexes.map_while(|index| Some((index, scenarios.get(index)?))) {
                        let result = timed(deadline, || test_scenario(runner, baseline, scenario));
                        if result.0.is_err() {
                            next.store(scenarios.len(), Ordering::Relaxed);
                        }
                        _ = sender.send((index, result));
                    }
                });
            }
            drop(sender);
            let (mut finished, mut reported) = (BTreeMap::new(), 0);
            for (index, result) in results {
                finished.insert(index, result);
                while let Some(result) = finished.remove(&reported) {
                    let recorded = self.record(runner, &scenarios[reported].label, result);
                    recorded.inspect_err(|_| next.store(scenarios.len(), Ordering::Relaxed))?;
                    reported += 1;
                }
            }
            Ok(())
        })
    }

    fn test_threads(&mut self, runner: &Runner<'_>, baseline: &mut Baseline<'_>) -> Result<(), TestError> {
        let races = races::plan_threads(runner, baseline);
        let is_requested = !self.options.scenarios.is_empty() && self.options.rivals.is_empty();
        if races.is_empty() && (baseline.is_concurrent || is_requested) && self.options.only.is_empty() {
            let reason = match baseline.is_concurrent && baseline.plan.order.is_none() {
                true => {
                    "The command fails or times out if its sessions run one at a time. Name two commands with --race."
                }
                false => {
                    "The command has no transactions that run at the same time. Name another command with --race."
                }
            };
            let label =
                Label::new(Fault::Race, runner.platform.mode(), "", &Writes::default(), " any statement");
            self.report.add(
                runner.platform.mode(),
                &label,
                Verdict::new(Outcome::NotExercised, reason),
                Duration::ZERO,
            );
        }
        for race in &races {
            if self.is_selected(&race.label) {
                let test =
                    || races::test_threads(runner, baseline, race).map(|(verdict, run)| (verdict, Some(run)));
                self.record(runner, &race.label, timed(self.deadline(), test))?;
            }
        }
        Ok(())
    }

    fn test_rival(&mut self, runner: &Runner<'_>, program: &Program, script: &str) -> Result<(), TestError> {
        let rival = Program { invocation: Invocation::Shell(script.to_owned()), writer: 1 };
        if self.is_out_of_time() {
            let label = Label::new(
                Fault::Race,
                runner.platform.mode(),
                script,
                &Writes::default(),
                " any statement, with --race",
            );
            return self.record(
                runner,
                &label,
                (Ok((Verdict::new(Outcome::NotExercised, OUT_OF_TIME), None)), Duration::ZERO),
            );
        }
        print_notice(&format!("\nRunning the command and `{script}` in both orders."));
        let mut rivalry = Rivalry::learn(runner, [program, &rival])?;
        for race in rivalry.plan(script) {
            if self.is_selected(&race.label) {
                let test = || rivalry.test(&race).map(|(verdict, run)| (verdict, Some(run)));
                self.record(runner, &race.label, timed(self.deadline(), test))?;
            }
        }
        Ok(())
    }
}

pub(crate) fn timed(deadline: Option<Instant>, test: impl FnOnce() -> Tested) -> (Tested, Duration) {
    let began = Instant::now();
    let is_late = deadline.is_some_and(|deadline| began >= deadline);
    (
        if is_late { Ok((Verdict::new(Outcome::NotExercised, OUT_OF_TIME), None)) } else { test() },
        began.elapsed(),
    )
}

/// For each kind of transaction that leaves no visible change, loses one silently and sees whether anything notices.
fn find_evidence(runner: &Runner<'_>, baseline: &Baseline<'_>) -> Result<Vec<Evidence>, TestError> {
    let (trace, expected) = (&baseline.first().trace, &baseline.expected);
    let tests_faults = runner.options.scenarios != [Fault::Race];
    let find = |commits: &Vec<Commit<'_>>| {
        if !tests_faults || commits[0].changed.iter().any(|table| expected.shows_changes_of(table)) {
            return Ok(Evidence::Data);
        }
        if !runner.resets_data() || !runner.has_command() {
            return Ok(if runner.options.checks.is_empty() { Evidence::Nothing } else { Evidence::Data });
        }
        let place = ProgramPoint { writes: commits[0].writes.clone(), point: Position::BeforeCommit };
        let injection = Some(Injection { place, ordinal: 0, action: Action::DiscardCommit });
        let timeout = 3 * baseline.first().duration + runner.options.recovery_timeout();
        let run = runner.run(&RunPlan { injection, timeout, ..baseline.plan.clone() })?;
        let differs = run.checks != baseline.first().checks
            || !expected.compare(&run.changes, None).differences.is_empty();
        Ok(match (run.has_succeeded(), differs) {
            (true, false) => Evidence::Nothing,
            (false, _) if !expected.shows_changes() => Evidence::Assertions,
            _ => Evidence::Data,
        })
    };
    scenarios::kinds(trace, runner.options.max_transactions)
        .iter()
        .take(runner.options.max_transactions)
        .map(find)
        .collect()
}

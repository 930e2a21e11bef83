//! The `test` command (`docs/rfcs/0023-fault-rules.md`). It runs a program without faults to learn its transactions
//! and its data ([`baseline`]), runs it once for each fault ([`scenarios`], [`runner`]), and compares ([`verdict`]).
//!
//! Invariant: every run has a new cluster in a temporary directory, and no process or file outlives the command.

mod args;
mod baseline;
mod cluster;
mod data;
mod processes;
mod report;
mod runner;
mod scenarios;
mod trace;
mod verdict;

use std::path::{Path, PathBuf};
use std::time::Instant;

use crds::cluster::ClusterMode;
use node_setup::sql::SqlError;

pub(crate) use self::args::TestArgs;
use self::baseline::Baseline;
use self::cluster::{DATA_DIR_VARIABLE, Fixture};
use self::processes::Processes;
use self::report::{Outcome, Report, Verdict};
use self::runner::Runner;
use self::scenarios::Scenario;
use crate::commands::print_notice;
use crate::{ParameterValidator, PlaygroundError};

/// Two runs can agree by chance, so different data is reported only after this many runs without faults.
const CONTROL_RUNS_TO_CONFIRM: usize = 4;
/// With several threads, a rule can hit another transaction than in the control run.
const ATTEMPTS_MAX: usize = 3;

#[derive(Debug, thiserror::Error)]
pub enum TestError {
    #[error("{0} of the scenarios did not pass")]
    Failed(usize),
    #[error("the test was interrupted; its cluster and processes were removed")]
    Interrupted,
    #[error("{0}")]
    Untestable(String),
    #[error("cannot {action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: std::io::Error },
    #[error("cannot run the test")]
    Io(#[from] std::io::Error),
    #[error("cannot query the temporary cluster")]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Playground(Box<PlaygroundError>),
}

impl TestError {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Failed(_) => 1,
            Self::Interrupted => 130,
            _ => 2,
        }
    }

    fn playground(error: impl Into<PlaygroundError>) -> Self {
        Self::Playground(Box::new(error.into()))
    }

    fn file(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }
}

pub(crate) fn run(
    args: &TestArgs,
    data_dir: Option<&Path>,
    check: ParameterValidator,
) -> Result<(), TestError> {
    if data_dir.map(Path::as_os_str) != std::env::var_os(DATA_DIR_VARIABLE).as_deref() {
        return Err(TestError::Untestable(
            "`test` uses a temporary cluster: remove --data-dir, or set TMPDIR".into(),
        ));
    }
    let mut report = Report::new(args)?;
    let result = Fixture::read(args, check).and_then(|fixture| {
        let processes = Processes::new()?;
        args.modes(fixture.mode())
            .into_iter()
            .try_for_each(|mode| test_mode(args, &fixture, mode, &processes, &mut report))
    });
    report.finish(result)
}

fn test_mode(
    args: &TestArgs,
    fixture: &Fixture,
    mode: ClusterMode,
    processes: &Processes,
    report: &mut Report<'_>,
) -> Result<(), TestError> {
    print_notice(&format!("Starting a temporary {} cluster.", mode.argument()));
    let runner = Runner::prepare(args, fixture, mode, processes)?;
    print_notice("Running the command twice without faults.");
    let mut baseline = Baseline::new(runner.run_control()?, &args.ignore)?;
    baseline.add(runner.run_control()?)?;
    let scenarios = scenarios::plan(&baseline.first.trace, &runner.initial_data, mode, args);
    print_notice(&format!("Running {} scenarios.", scenarios.len()));
    for scenario in &scenarios {
        let began = Instant::now();
        let verdict = test_scenario(&runner, &mut baseline, scenario)?;
        report.add(mode, scenario, verdict, began.elapsed());
    }
    report.ignored_columns.extend(baseline.ignored_columns(&runner.initial_data));
    Ok(())
}

fn test_scenario(
    runner: &Runner<'_>,
    baseline: &mut Baseline<'_>,
    scenario: &Scenario,
) -> Result<Verdict, TestError> {
    if let Some(reason) = scenario.skip_reason {
        return Ok(Verdict::new(Outcome::NotExercised, reason));
    }
    let mut attempts = 0;
    loop {
        let run = runner.run_scenario(scenario, &baseline.first)?;
        let judge = |baseline: &Baseline<'_>| verdict::judge(scenario, &run, baseline, &runner.initial_data);
        while judge(baseline).depends_on_baseline() && baseline.runs < CONTROL_RUNS_TO_CONFIRM {
            baseline.add(runner.run_control()?)?;
        }
        attempts += 1;
        let verdict = judge(baseline);
        if verdict.outcome != Outcome::NotExercised || run.trace.fault().is_none() || attempts == ATTEMPTS_MAX
        {
            return Ok(verdict);
        }
    }
}

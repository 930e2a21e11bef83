//! The runs without faults, called control runs, and what they have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use node_fault_rules::trace::{TraceEvent, Verb};
use node_sql_types::schema::TableName;

use crate::TestError;
use crate::data::{CheckResult, Column};
use crate::expected::{CONCURRENT_CONTROLS, Expected, Learning, is_named};
use crate::runner::{Program, Run, RunPlan, Runner};
use crate::scheduler::Order;
use crate::trace::{TransactionKind, describe};
use crate::verdict::Problem;

/// Two runs can agree by chance, so a difference is reported only after this many.
const SEQUENTIAL_CONTROLS: usize = 5;
/// A request's findings are also repeated, and its runs have no current times.
const REQUEST_CONTROLS: usize = 3;
/// Control runs start at least this far apart, so that times in seconds differ.
const CONTROL_INTERVAL: Duration = Duration::from_millis(1_100);
/// Each further control run skips this many more IDs. It is no multiple of a common step or page size.
const SKIPPED_IDS: u64 = 37;

pub(crate) struct Baseline<'a> {
    runner: &'a Runner<'a>,
    /// What all control runs have in common.
    pub(crate) plan: RunPlan<'a>,
    pub(crate) runs: Vec<Run>,
    pub(crate) expected: Expected,
    /// Every kind of transaction that a control run has committed, with its count if that was always the same.
    pub(crate) commit_counts: BTreeMap<TransactionKind, Option<usize>>,
    /// Whether the program's sessions are active at the same time.
    pub(crate) is_concurrent: bool,
    /// The findings that have occurred again when their scenarios were repeated.
    pub(crate) confirmed: Vec<(Option<Problem>, BTreeSet<String>)>,
    /// False once the program has turned out to depend on certain IDs.
    skips_ids: bool,
    last_start: Instant,
}

impl<'a> Baseline<'a> {
    /// Finds out whether the program has threads, and runs it twice in a serial order.
    pub(crate) fn of_program(runner: &'a Runner<'a>, program: &'a Program) -> Result<Self, TestError> {
        let (mut plan, mut began) = (runner.plan(&[program]), Instant::now());
        let probe = runner.run(&RunPlan { order: Some(Order::Probe), ..plan.clone() })?;
        plan.threads = probe.schedule.threads;
        let is_concurrent = plan.threads > 1;
        // Without a reset, the first run may create rows that the later ones only update.
        let mut first =
            (!is_concurrent && runner.resets_data() && !probe.schedule.has_timeout).then_some(probe);
        if is_concurrent {
            began = Instant::now();
            let serial = runner.run(&RunPlan { order: Some(Order::OldestFirst), ..plan.clone() })?;
            if !runner.has_command() || serial.has_succeeded() && !serial.schedule.has_timeout {
                (plan.order, first) = (Some(Order::OldestFirst), Some(serial));
            }
        }
        let first = match first {
            Some(run) => run,
            None => {
                began = Instant::now();
                runner.run(&plan)?
            }
        };
        first.require_success("without any fault, the command")?;
        require_commits(&first, runner)?;
        let columns = first.changes.0.iter().map(|(name, table)| (name, &table.columns[..]));
        require_known_names("--ignore", &runner.options.ignore, columns, true)?;
        Self::new(runner, plan, first, is_concurrent, began).with_second_run()
    }

    /// Runs programs one after another. They may fail, as long as they always do.
    pub(crate) fn of_sequence(runner: &'a Runner<'a>, programs: &[&'a Program]) -> Result<Self, TestError> {
        let (plan, began) = (runner.plan(programs), Instant::now());
        let first = runner.run(&plan)?;
        Self::new(runner, plan, first, false, began).with_second_run()
    }

    pub(crate) fn new(
        runner: &'a Runner<'a>,
        plan: RunPlan<'a>,
        first: Run,
        is_concurrent: bool,
        last_start: Instant,
    ) -> Self {
        let learning = Learning { ignored: &runner.options.ignore, ids_vary: false, is_concurrent };
        let (expected, skips_ids) = (Expected::learn(&[&first.changes], learning), runner.resets_data());
        let runs = vec![first];
        let commit_counts = count_commits(&runs);
        Self {
            runner,
            plan,
            runs,
            expected,
            commit_counts,
            is_concurrent,
            confirmed: Vec::new(),
            skips_ids,
            last_start,
        }
    }

    fn with_second_run(mut self) -> Result<Self, TestError> {
        self.add_control().map(|()| self)
    }

    pub(crate) fn first(&self) -> &Run {
        &self.runs[0]
    }

    /// Returns whether each control run had one transaction at a time.
    pub(crate) fn is_serial(&self) -> bool {
        !self.is_concurrent
            || self.plan.order.is_some() && self.runs.iter().all(|run| !run.schedule.has_overlap)
    }

    pub(crate) fn fewest_commits(&self) -> usize {
        self.runs.iter().map(|run| run.trace.commits().count()).min().unwrap_or(0)
    }

    pub(crate) fn is_of_requests(&self) -> bool {
        self.first().exits[0].response().is_some()
    }

    pub(crate) fn is_complete(&self) -> bool {
        let sequential = if self.is_of_requests() { REQUEST_CONTROLS } else { SEQUENTIAL_CONTROLS };
        self.runs.len() >= if self.is_concurrent { CONCURRENT_CONTROLS } else { sequential }
    }

    fn run_control(&mut self, skipped_ids: u64) -> Result<Run, TestError> {
        let number = self.runs.len() as u64;
        let order =
            self.plan.order.map(|_| if number == 1 { Order::NewestFirst } else { Order::Random(number) });
        self.runner.interruption.pause(CONTROL_INTERVAL.saturating_sub(self.last_start.elapsed()))?;
        if !self.is_of_requests() {
            self.last_start = Instant::now();
        }
        self.runner.run(&RunPlan { order, skipped_ids, ..self.plan.clone() })
    }

    fn behaves_like_first(&self, run: &Run) -> bool {
        let changed = |run: &Run| Vec::from_iter(run.trace.commits().map(|commit| commit.changed.to_vec()));
        let first = self.first();
        run.exits == first.exits
            && run.checks == first.checks
            && if self.is_of_requests() {
                run.changes.changed_tables() == first.changes.changed_tables()
            } else {
                self.is_concurrent || changed(run) == changed(first)
            }
    }

    pub(crate) fn add_control(&mut self) -> Result<(), TestError> {
        let skipped_ids = if self.skips_ids { SKIPPED_IDS * self.runs.len() as u64 } else { 0 };
        let mut run = self.run_control(skipped_ids)?;
        if self.skips_ids && self.runs.len() == 1 && !self.behaves_like_first(&run) {
            // The program may rely on its first row having the ID 1. If it varies anyway, the IDs are not the cause.
            let again = self.run_control(0)?;
            if self.behaves_like_first(&again) || run.exits != self.first().exits {
                (self.skips_ids, run) = (false, again);
            }
        }
        if run.exits != self.first().exits {
            run.require_success(
                "the command is not repeatable: it succeeded once, but on the same initial data it",
            )?;
            return Err(TestError::Untestable(
                "the commands are not repeatable: in the same order, they failed only once".into(),
            ));
        }
        self.record_control(run)
    }

    pub(crate) fn record_control(&mut self, run: Run) -> Result<(), TestError> {
        self.runs.push(run);
        (self.expected, self.commit_counts) = (self.learn_with(&[]), count_commits(&self.runs));
        self.require_repeatable_rows()
    }

    /// Returns what the control runs and these other correct runs have in common.
    pub(crate) fn learn_with(&self, others: &[Run]) -> Expected {
        let ids_vary = self.skips_ids || !self.runner.resets_data();
        let learning =
            Learning { ignored: &self.runner.options.ignore, ids_vary, is_concurrent: self.is_concurrent };
        Expected::learn(&Vec::from_iter(self.runs.iter().chain(others).map(|run| &run.changes)), learning)
    }

    fn require_repeatable_rows(&self) -> Result<(), TestError> {
        let Some(name) = self.expected.unrepeatable_tables().next() else { return Ok(()) };
        if self.plan.order.is_some() || self.is_of_requests() || !self.runner.options.checks.is_empty() {
            return Ok(());
        }
        let [first, last] =
            [self.first(), &self.runs[self.runs.len() - 1]].map(|run| run.changes.0[name].added_rows());
        let (table, reset) = (&name.table, if self.runner.resets_data() { "" } else { "--reset, " });
        Err(TestError::Untestable(format!(
            "the command is not repeatable: without faults, it added {first} rows to {table} in one run and {last} in another. Make it do the same work in every run, or pass {reset}--check or --ignore {table}"
        )))
    }

    /// Returns whether a check is true after every control run.
    pub(crate) fn satisfies(&self, check: usize) -> bool {
        self.runs.iter().all(|run| run.checks[check] == Ok(true))
    }

    pub(crate) fn require_check(&self, check: usize) -> Result<(), TestError> {
        self.runs
            .iter()
            .try_for_each(|run| require_true(&run.checks[check], &self.runner.options.checks[check]))
    }
}

pub(crate) fn require_true(result: &CheckResult, check: &str) -> Result<(), TestError> {
    let state = match result {
        Ok(true) => return Ok(()),
        Ok(false) => "is false without any fault".to_owned(),
        Err(error) => format!("is invalid ({error})"),
    };
    Err(TestError::Untestable(format!("this --check {state}: {check}")))
}

/// Refuses a value of an option that names none of these tables.
pub(crate) fn require_known_names<'a>(
    option: &str,
    names: &[String],
    tables: impl Iterator<Item = (&'a TableName, &'a [Column])> + Clone,
    allows_columns: bool,
) -> Result<(), TestError> {
    let exists = |name: &str| {
        tables.clone().any(|(table, columns)| {
            is_named(name, table, None)
                || allows_columns && columns.iter().any(|column| is_named(name, table, Some(&column.name)))
        })
    };
    let Some(name) = names.iter().find(|name| !exists(name)) else { return Ok(()) };
    let columns = if allows_columns { " and no TABLE.COLUMN" } else { "" };
    Err(TestError::Untestable(format!("{option} {name} names no table{columns}")))
}

fn count_commits(runs: &[Run]) -> BTreeMap<TransactionKind, Option<usize>> {
    let counts = Vec::from_iter(runs.iter().map(|run| run.trace.commit_counts()));
    let stable = |kind: &TransactionKind| {
        counts[0].get(kind).copied().filter(|count| counts.iter().all(|other| other.get(kind) == Some(count)))
    };
    counts.iter().flat_map(BTreeMap::keys).map(|kind| (kind.clone(), stable(kind))).collect()
}

/// Refuses a program that commits nothing, and a test suite that commits only its own set-up.
fn require_commits(run: &Run, runner: &Runner<'_>) -> Result<(), TestError> {
    let has_command = runner.has_command();
    let refuse =
        |text: &str| Err(TestError::Untestable(format!("nothing was exercised, because the command {text}")));
    let Some(last_commit) = run.trace.commits().last() else {
        if let Some(user) = &runner.traced_user {
            return Err(TestError::Untestable(format!(
                "nothing was exercised, because no session of --user {user} committed a write"
            )));
        }
        if !has_command {
            return Err(TestError::Untestable("nothing was exercised, because no client committed a write. Pass a command that sends traffic".into()));
        }
        return refuse(
            "committed no write. It must connect to $DATABASE_URL, and must not roll back every transaction",
        );
    };
    let changed = BTreeSet::from_iter(run.trace.commits().flat_map(|commit| commit.changed));
    let has_own_tables = changed.iter().all(|name| !run.before.tables.contains_key(name));
    let later = &run.trace.steps[last_commit.index..];
    let mut statements = later.iter().filter_map(|step| step.statement());
    let uncommitted = statements
        .find(|one| one.verb == Verb::Insert && one.tables.iter().all(|name| !changed.contains(name)));
    let rolls_back = later
        .iter()
        .any(|step| matches!(step.event, TraceEvent::Finished { error: None, in_transaction: true }));
    match uncommitted.filter(|_| has_command && rolls_back && has_own_tables) {
        Some(write) => refuse(&format!(
            "commits only its set-up, and rolls back its tests, such as {}. Select tests that commit, such as Django's TransactionTestCase",
            describe(std::slice::from_ref(write))
        )),
        None => Ok(()),
    }
}

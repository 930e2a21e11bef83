//! Makes the control runs of one plan.

use std::time::{Duration, Instant};

use node_sql_types::schema::TableName;

use super::Workload;
use super::confirm::Confirmed;
use crate::TestError;
use crate::observation::controls::{Concurrency, Controls};
use crate::observation::data::{CheckResult, Column};
use crate::observation::expected::{CONCURRENT_CONTROLS, Comparison, Expected, is_named};
use crate::observation::run::{Execution, Run};
use crate::observation::schedule::{Order, Preemption};
use crate::observation::trace::Step;
use crate::plan::RunPlan;
use crate::process::quote_output;

/// Times in seconds differ between runs that start this far apart.
const CONTROL_INTERVAL: Duration = Duration::from_millis(1_100);
/// Each further control run skips this many more IDs. It is no multiple of a common step or page size.
const SKIPPED_IDS: u64 = 37;

pub(crate) struct Baseline<W> {
    pub(crate) workload: W,
    /// What all control runs have in common.
    pub(crate) plan: RunPlan,
    pub(crate) controls: Controls,
    pub(super) confirmed: Confirmed,
    /// False once the application has turned out to depend on certain IDs.
    skips_ids: bool,
    /// When the first and the last control run began.
    starts: [Instant; 2],
}

impl<W: Workload> Baseline<W> {
    /// Makes the first control run of operations without threads.
    pub(crate) fn start(workload: W, plan: RunPlan) -> Result<Self, TestError> {
        let (began, first) = (Instant::now(), workload.run(&plan)?);
        Ok(Self::new(workload, plan, first, Concurrency::Sequential, began))
    }

    pub(crate) fn new(
        workload: W,
        plan: RunPlan,
        first: Run,
        concurrency: Concurrency,
        began: Instant,
    ) -> Self {
        let controls = Controls::new(first, concurrency, &workload.context().options.ignore);
        let skips_ids = workload.contract().resets_data;
        Self { workload, plan, controls, confirmed: Confirmed::default(), skips_ids, starts: [began; 2] }
    }

    /// Returns how many control runs there must be before this difference is reported.
    pub(super) fn required_controls(&self, comparison: &Comparison) -> usize {
        let confirmation = self.workload.confirmation();
        if self.controls.is_concurrent() {
            CONCURRENT_CONTROLS
        } else if comparison.differs_only_in_values() {
            confirmation.controls_for_values
        } else {
            confirmation.controls
        }
    }

    /// Returns whether a run that began then could differ from all control runs only because the clock has advanced.
    pub(super) fn lacks_control_after(&self, began: Instant) -> bool {
        let [first, last] = self.starts;
        last < began && last < first + CONTROL_INTERVAL
    }

    fn run_control(&mut self, skipped_ids: u64) -> Result<Run, TestError> {
        let number = self.controls.runs.len() as u64;
        let order =
            self.plan.order.map(|_| if number == 1 { Order::NewestFirst } else { Order::Random(number) });
        if self.workload.confirmation().spaces_controls {
            let pause = CONTROL_INTERVAL.saturating_sub(self.starts[1].elapsed());
            self.workload.context().interruption.pause(pause)?;
        }
        self.starts[1] = Instant::now();
        self.workload.run(&RunPlan { order, skipped_ids, ..self.plan.clone() })
    }

    fn behaves_like_first(&self, run: &Run) -> bool {
        let changed = |run: &Run| Vec::from_iter(run.trace.commits().map(|commit| commit.changed.to_vec()));
        let first = self.controls.first();
        let has_same_writes = match self.workload.contract().is_atomic {
            true => run.changes.changed_tables() == first.changes.changed_tables(),
            false => self.controls.is_concurrent() || changed(run) == changed(first),
        };
        run.exits == first.exits && run.checks == first.checks && has_same_writes
    }

    pub(crate) fn add_control(&mut self) -> Result<(), TestError> {
        let count = self.controls.runs.len();
        let mut run = self.run_control(if self.skips_ids { SKIPPED_IDS * count as u64 } else { 0 })?;
        if self.skips_ids && count == 1 && !self.behaves_like_first(&run) {
            // The program may rely on its first row having the ID 1. If it varies anyway, the IDs are not the cause.
            let again = self.run_control(0)?;
            if self.behaves_like_first(&again) || run.exits != self.controls.first().exits {
                self.skips_ids = false;
                run = again;
            }
        }
        if run.exits != self.controls.first().exits {
            require_success(
                &run,
                "the command is not repeatable: it succeeded once, but on the same initial data it",
            )?;
            return Err(TestError::Untestable(
                "the commands are not repeatable: in the same order, they failed only once".into(),
            ));
        }
        self.controls.add(run, self.skips_ids || !self.workload.contract().resets_data);
        self.require_repeatable_rows()
    }

    /// A fault or a preemption also changes the order of whole transactions, which is no error. Returns what is expected
    /// if the other threads run just before the affected transaction and, with `may_follow`, just after it. Returns
    /// `None` if the test cannot choose that order.
    pub(super) fn expect_reordered(
        &self,
        run: &Run,
        may_follow: bool,
    ) -> Result<Option<Expected>, TestError> {
        let trace = &run.trace;
        let can_reorder = self.plan.order.is_some() && self.workload.contract().is_repeatable;
        let (true, Some(held)) = (can_reorder, trace.fault) else { return Ok(None) };
        let is_own_commit = |step: &&Step| step.session == trace.steps[held].session && step.is_commit();
        let start = &trace.steps[trace.since_commit(held)[0]];
        let commit = if may_follow { trace.steps[held..].iter().find(is_own_commit) } else { None };
        let mut others = Vec::new();
        for place in [start].into_iter().chain(commit).filter_map(|step| step.place.clone()) {
            let preemption = Some(Preemption { place, entry: None });
            let other = self.workload.run(&RunPlan { preemption, ..self.plan.clone() })?;
            if other.has_succeeded() && other.checks == self.controls.first().checks {
                others.push(other);
            }
        }
        Ok(Some(self.controls.learn_with(&others)))
    }

    fn require_repeatable_rows(&self) -> Result<(), TestError> {
        let Some(name) = self.controls.expected.unrepeatable_tables().next() else { return Ok(()) };
        let (contract, runs) = (self.workload.contract(), &self.controls.runs);
        if self.plan.order.is_some()
            || contract.is_atomic
            || !self.workload.context().options.checks.is_empty()
        {
            return Ok(());
        }
        let [first, last] = [&runs[0], &runs[runs.len() - 1]].map(|run| run.changes.0[name].added_rows());
        let (table, reset) = (&name.table, if contract.resets_data { "" } else { "--reset, " });
        Err(TestError::Untestable(format!(
            "the command is not repeatable: without faults, it added {first} rows to {table} in one run and {last} in another. Make it do the same work in every run, or pass {reset}--check or --ignore {table}"
        )))
    }

    pub(crate) fn require_check(&self, check: usize) -> Result<(), TestError> {
        let text = &self.workload.context().options.checks[check];
        self.controls.runs.iter().try_for_each(|run| require_true(&run.checks[check], text))
    }
}

/// `subject` starts the error's message.
pub(crate) fn require_success(execution: &Execution, subject: &str) -> Result<(), TestError> {
    if execution.has_succeeded() {
        return Ok(());
    }
    let hint = match execution.has_timed_out() {
        true => ". It must exit when its work is done; if it needs longer, raise --timeout",
        false => "",
    };
    let output = quote_output(&execution.output);
    Err(TestError::Untestable(format!("{subject} {}{hint}{output}", execution.exit())))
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

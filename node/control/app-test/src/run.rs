//! Runs scenarios on any [`Workload`], and passes their verdicts to the report.
//!
//! [`execution`] follows one run, [`baseline`] makes the control runs, and [`confirm`] is the loop that makes sure of a
//! finding. [`faults`] and [`races`] are the two kinds of trial that it runs.

pub(crate) mod activity;
pub(crate) mod baseline;
pub(crate) mod confirm;
pub(crate) mod execution;
pub(crate) mod faults;
pub(crate) mod races;
mod scheduler;

use std::time::{Duration, Instant};

use self::confirm::{Confirmation, Judged};
use crate::judge::verdict::Outcome;
use crate::observation::run::{Exit, Run};
use crate::plan::faults::Fault;
use crate::plan::label::Label;
use crate::plan::{Contract, RunPlan, Selection, SkipReason};
use crate::report::Report;
use crate::{Interruption, Platform, TestError, TestOptions};

/// How often `--retry` runs a failed command again.
const RETRIES: usize = 5;

/// What all runs on one platform share.
pub(crate) struct Context<'a> {
    pub(crate) platform: &'a dyn Platform,
    pub(crate) options: &'a TestOptions,
    pub(crate) interruption: Interruption,
    /// How long a run without faults may take.
    pub(crate) timeout: Duration,
    pub(crate) traced_user: Option<String>,
}

impl Context<'_> {
    /// Returns the plan that runs these operations without a fault.
    pub(crate) fn plan(&self, operations: &[usize]) -> RunPlan {
        RunPlan {
            operations: operations.to_vec(),
            timeout: self.timeout,
            recovery_timeout: self.options.recovery_timeout(),
            ..RunPlan::default()
        }
    }

    pub(crate) fn selection(&self) -> Selection<'_> {
        Selection {
            faults: &self.options.scenarios,
            max_transactions: self.options.max_transactions,
            mode: self.platform.mode(),
            can_take_down: self.platform.can_take_down(),
            can_switch_over: self.platform.is_temporary(),
            can_close_connections: false,
        }
    }

    pub(crate) fn is_selected(&self, label: &Label) -> bool {
        self.options.selects(label.fault)
            && (self.options.only.is_empty() || self.options.only.contains(&label.id))
    }

    fn retries(&self) -> usize {
        if self.options.retry { RETRIES } else { 0 }
    }
}

/// Numbered operations that can run repeatedly, such as commands or recorded requests.
pub(crate) trait Workload: Clone + Send + Sync {
    fn context(&self) -> &Context<'_>;
    fn contract(&self) -> Contract<'_>;
    fn confirmation(&self) -> Confirmation;

    /// Prepares the data, executes the plan, and reads what has changed.
    fn run(&self, plan: &RunPlan) -> Result<Run, TestError>;

    /// Runs a plan with a fault, to which the client reacts as it usually would. Afterwards, `control` works again, which
    /// is the plan without the fault. `usual` has its exit in each control run.
    fn run_fault(
        &self,
        fault: Fault,
        plan: RunPlan,
        control: &RunPlan,
        usual: &[Exit],
    ) -> Result<Run, TestError>;

    /// Makes `control` end with these exits again, after a run that got stuck.
    fn recover(&self, _control: &RunPlan, _exits: &[Exit]) -> Result<(), TestError> {
        Ok(())
    }
}

/// Where scenarios start and end: it applies `--only` and `--time-limit`, and reports each result.
pub(crate) struct Pipeline<'a, 'r> {
    pub(crate) context: &'a Context<'a>,
    pub(crate) report: &'a mut Report<'r>,
    pub(crate) deadline: Option<Instant>,
}

/// Calls `test` unless the deadline has passed, and measures it.
pub(crate) fn timed(
    deadline: Option<Instant>,
    test: impl FnOnce() -> Result<Judged, TestError>,
) -> Result<(Judged, Duration), TestError> {
    let began = Instant::now();
    let is_late = deadline.is_some_and(|deadline| began >= deadline);
    let judged = if is_late { Judged::without_run(SkipReason::OutOfTime) } else { test()? };
    Ok((judged, began.elapsed()))
}

impl Pipeline<'_, '_> {
    pub(crate) fn is_out_of_time(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// Runs and reports a scenario, if it is selected.
    pub(crate) fn test(
        &mut self,
        label: &Label,
        test: impl FnOnce() -> Result<Judged, TestError>,
    ) -> Result<(), TestError> {
        if !self.context.is_selected(label) {
            return Ok(());
        }
        let (judged, took) = timed(self.deadline, test)?;
        self.record(label, judged, took)
    }

    pub(crate) fn record(&mut self, label: &Label, judged: Judged, took: Duration) -> Result<(), TestError> {
        if let Some(run) = &judged.run
            && judged.verdict.outcome() != Outcome::Passed
        {
            self.report.keep(&label.id, run)?;
        }
        self.report.add(label, judged.verdict, judged.run.as_ref(), took);
        Ok(())
    }
}

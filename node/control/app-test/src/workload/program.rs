//! A command that does its work and exits. Operation 0 is the command, and the others are those of `--race`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;

use node_fault_rules::trace::{TraceEvent, Verb};

use super::command::{Commands, shell};
use super::course;
use super::snapshots::Snapshots;
use crate::observation::run::{Exit, Run};
use crate::observation::trace::describe;
use crate::plan::faults::Fault;
use crate::plan::label::{Holder, Label, Site};
use crate::plan::races::at_each_statement;
use crate::plan::{Action, Contract, RunPlan, SkipReason};
use crate::report::Progress;
use crate::run::baseline::require_success;
use crate::run::confirm::{Confirmation, Judged};
use crate::run::execution::execute;
use crate::run::races::Races;
use crate::run::{Context, Pipeline, Workload};
use crate::{SwitchoverStage, TestError};

struct Program<'a> {
    commands: Vec<Vec<OsString>>,
    snapshots: Snapshots<'a>,
}

pub(super) fn test(
    pipeline: &mut Pipeline<'_, '_>,
    reset: Option<&str>,
    jobs: Option<usize>,
) -> Result<(), TestError> {
    let (context, options) = (pipeline.context, pipeline.context.options);
    let rivals = options.rivals.iter().map(|script| shell(script));
    let commands = [options.command.clone()].into_iter().chain(rivals).collect();
    let program = Program { commands, snapshots: Snapshots::of_rows(context, reset) };
    Progress::RunningCommand.print();
    let baseline = course::learn(&program, |run| require_commits(context, run))?;
    course::test(pipeline, baseline, jobs, |pipeline| {
        (1..)
            .zip(&options.rivals)
            .try_for_each(|(rival, script)| test_rival(pipeline, &program, rival, script))
    })
}

fn test_rival(
    pipeline: &mut Pipeline<'_, '_>,
    program: &Program<'_>,
    rival: usize,
    script: &str,
) -> Result<(), TestError> {
    let (context, mode) = (pipeline.context, pipeline.context.platform.mode());
    if pipeline.is_out_of_time() {
        let label = Label::new(Fault::Race, mode, script, Site::AnyStatement(Holder::Command));
        return pipeline.record(&label, Judged::without_run(SkipReason::OutOfTime), Duration::ZERO);
    }
    Progress::SerialOrders { rival: script }.print();
    let mut races = Races::new(program, context.plan(&[]));
    for order in [[0, rival], [rival, 0]] {
        let baseline = races.learn(&order)?;
        let first = baseline.controls.first();
        if first.exits[0] != Exit::Success || first.has_timed_out() {
            require_success(first, "without any race, a command of --race")?;
        }
        (0..context.options.checks.len()).try_for_each(|check| baseline.require_check(check))?;
    }
    for (label, hold) in at_each_statement(mode, races.serial_runs([0, rival]), script) {
        pipeline.test(&label, || races.test(&hold))?;
    }
    Ok(())
}

/// Refuses a program that commits nothing, and a test suite that commits only its own set-up.
fn require_commits(context: &Context<'_>, run: &Run) -> Result<(), TestError> {
    let Some(last_commit) = run.trace.commits().last() else {
        let reason = "the command committed no write. It must connect to $DATABASE_URL, and must not roll back every transaction";
        return Err(course::no_commit(context, reason));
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
    match uncommitted {
        Some(write) if rolls_back && has_own_tables => Err(TestError::Untestable(format!(
            "nothing was exercised, because the command commits only its set-up, and rolls back its tests, such as {}. Select tests that commit, such as Django's TransactionTestCase",
            describe(std::slice::from_ref(write))
        ))),
        _ => Ok(()),
    }
}

impl Workload for &Program<'_> {
    fn context(&self) -> &Context<'_> {
        self.snapshots.context
    }

    fn contract(&self) -> Contract<'_> {
        Contract {
            is_repeatable: true,
            resets_data: self.snapshots.resets_data(),
            outlives_run: !self.context().platform.is_temporary(),
            ..Contract::default()
        }
    }

    fn confirmation(&self) -> Confirmation {
        course::confirmation(self.context())
    }

    fn run(&self, plan: &RunPlan) -> Result<Run, TestError> {
        let context = self.context();
        let switches_over = plan.injection.as_ref().is_some_and(|it| matches!(it.action, Action::SwitchOver));
        self.snapshots.around(|cluster| {
            if switches_over {
                cluster.switch_over(SwitchoverStage::Prepared)?;
            }
            let driver = Commands { context, cluster, commands: &self.commands, expects_commit: true };
            let execution = execute(context, cluster, plan, &driver)?;
            if switches_over && execution.trace.fault.is_some() {
                cluster.switch_over(SwitchoverStage::Completed)?;
            }
            Ok(execution)
        })
    }

    fn run_fault(
        &self,
        fault: Fault,
        plan: RunPlan,
        control: &RunPlan,
        _: &[Exit],
    ) -> Result<Run, TestError> {
        let run = self.run(&plan)?;
        if !fault.is_per_transaction() && self.contract().outlives_run {
            // The application's first request after such a fault may still meet a dead connection.
            self.run(control)?;
        }
        Ok(run)
    }
}

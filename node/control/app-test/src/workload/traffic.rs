//! The traffic that a running cluster already has. No two runs are alike, so only the checks judge the data.

use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use super::course;
use super::snapshots::Snapshots;
use crate::TestError;
use crate::observation::run::{Exit, Run};
use crate::plan::faults::Fault;
use crate::plan::{Action, Contract, RunPlan};
use crate::report::Progress;
use crate::run::confirm::Confirmation;
use crate::run::execution::{Driver, Supervisor, Task, execute};
use crate::run::{Context, Pipeline, Workload};

/// How long a run watches the traffic, and how long it waits for the place of its fault.
const WATCH_TIME: Duration = Duration::from_secs(2);
const FAULT_WAIT_TIME: Duration = Duration::from_secs(15);

pub(super) fn test(pipeline: &mut Pipeline<'_, '_>, reset: Option<&str>) -> Result<(), TestError> {
    let traffic = Traffic(Snapshots::of_checks(pipeline.context, reset));
    Progress::WatchingTraffic.print();
    let baseline = course::learn(&traffic, |run| match run.trace.commits().next() {
        Some(_) => Ok(()),
        None => Err(course::no_commit(
            pipeline.context,
            "no client committed a write. Pass a command that sends traffic",
        )),
    })?;
    course::test(pipeline, baseline, Some(1), |_| Ok(()))
}

struct Traffic<'a>(Snapshots<'a>);

struct Watch(Instant);

impl Task for Watch {
    fn poll(&mut self, awaits_fault: bool) -> Result<Option<Exit>, TestError> {
        let time = if awaits_fault { FAULT_WAIT_TIME } else { WATCH_TIME };
        Ok((self.0.elapsed() >= time).then_some(Exit::Success))
    }
}

impl Driver for Traffic<'_> {
    fn start(&self, _: usize, _: bool, _: &NamedTempFile) -> Result<Box<dyn Task>, TestError> {
        Ok(Box::new(Watch(Instant::now())))
    }

    fn finish(&self, supervisor: &mut Supervisor<'_, '_>, _: bool) -> Result<(), TestError> {
        let action = supervisor.plan().injection.as_ref().map(|injection| &injection.action);
        let needs_other_instance = matches!(action, Some(Action::TakeDown));
        supervisor.await_recovery(|trace| match trace.fault {
            None => true,
            Some(_) if needs_other_instance => trace.commit_on_other_instance().is_some(),
            Some(_) => trace.commits_after_fault().next().is_some(),
        })
    }

    fn keeps_cluster(&self) -> bool {
        true
    }
}

impl Workload for &Traffic<'_> {
    fn context(&self) -> &Context<'_> {
        self.0.context
    }

    fn contract(&self) -> Contract<'_> {
        Contract { resets_data: self.0.resets_data(), outlives_run: true, ..Contract::default() }
    }

    fn confirmation(&self) -> Confirmation {
        course::confirmation(self.context())
    }

    fn run(&self, plan: &RunPlan) -> Result<Run, TestError> {
        self.0.around(|cluster| execute(self.context(), cluster, plan, *self))
    }

    fn run_fault(&self, _: Fault, plan: RunPlan, _: &RunPlan, _: &[Exit]) -> Result<Run, TestError> {
        // Turns would slow the other clients down for as long as the recovery takes.
        self.run(&RunPlan { order: None, ..plan })
    }
}

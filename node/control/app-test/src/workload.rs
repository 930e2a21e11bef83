//! What is tested: a [`program`], the [`traffic`] that a cluster already has, or a [`server`]. Nothing else in the crate
//! knows which of them is running.

mod command;
mod course;
mod program;
mod server;
mod snapshots;
mod traffic;

use crate::plan::faults::Fault;
use crate::run::{Context, Pipeline};
use crate::{Cluster, RunningClusterOptions, TestError};

/// `jobs` is the number of scenarios that may run at the same time. `None` lets an experiment decide.
pub(crate) fn test(
    pipeline: &mut Pipeline<'_, '_>,
    resets: &Resets,
    jobs: Option<usize>,
) -> Result<(), TestError> {
    let (context, options) = (pipeline.context, pipeline.context.options);
    if options.has_server() {
        return server::test(pipeline, &resets.databases, jobs);
    }
    let refuse = |text: &str| Err(TestError::Untestable(text.to_owned()));
    if options.scenarios.contains(&Fault::IdleDisconnect) {
        return refuse("the scenario idle-disconnect needs --serve or --server");
    }
    if !options.rivals.is_empty() && !options.selects(Fault::Race) {
        return refuse("--race has no effect unless --scenarios includes `race`");
    }
    if options.command.is_empty() && options.checks.is_empty() {
        return refuse("without a command, no run is repeatable, so pass --check to say what is right");
    }
    if !context.platform.is_temporary() {
        crate::databases::require_no_other_test(&*context.platform.open()?, &context.interruption)?;
    }
    match options.command.is_empty() {
        true => traffic::test(pipeline, resets.script.as_deref()),
        false => program::test(pipeline, resets.script.as_deref(), jobs),
    }
}

/// How the user lets a test reset a running cluster.
#[derive(Default)]
pub(crate) struct Resets {
    /// The shell command that restores the data.
    script: Option<String>,
    /// The databases that a server's test may reset.
    databases: Vec<String>,
}

impl From<&RunningClusterOptions> for Resets {
    fn from(options: &RunningClusterOptions) -> Self {
        Self { script: options.reset.clone(), databases: options.reset_databases.clone() }
    }
}

/// Runs a shell command without faults.
pub(crate) fn run_setup(context: &Context<'_>, cluster: &dyn Cluster, script: &str) -> Result<(), TestError> {
    command::run_script(context, cluster, script, "the setup command")
}

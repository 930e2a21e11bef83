//! Runs commands as the operations of a run.

use std::ffi::OsString;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use crate::observation::run::Exit;
use crate::process::Process;
use crate::run::Context;
use crate::run::baseline::require_success;
use crate::run::execution::{Driver, Supervisor, Task, execute};
use crate::{Cluster, TestError};

/// How long an application may take to react to the command or to a fault.
const REACTION_TIME: Duration = Duration::from_secs(3);

pub(super) fn shell(script: &str) -> Vec<OsString> {
    vec!["sh".into(), "-c".into(), script.into()]
}

/// `configure` adds the command's environment.
pub(super) fn spawn(
    cluster: &dyn Cluster,
    words: &[OsString],
    output: &NamedTempFile,
    configure: impl FnOnce(&mut Command),
) -> Result<Process, TestError> {
    let mut command = Command::new(&words[0]);
    configure(command.args(&words[1..]).stdin(Stdio::null()));
    let output = File::options().append(true).open(output.path())?;
    Process::spawn(cluster, command, output).map_err(TestError::file("run", Path::new(&words[0])))
}

/// Runs a shell command that only prepares the data. `subject` names it in an error.
pub(super) fn run_script(
    context: &Context<'_>,
    cluster: &dyn Cluster,
    script: &str,
    subject: &str,
) -> Result<(), TestError> {
    let driver = Commands { context, cluster, commands: &[shell(script)], expects_commit: false };
    require_success(&execute(context, cluster, &context.plan(&[0]), &driver)?, subject)
}

impl Task for Process {
    fn poll(&mut self, _awaits_fault: bool) -> Result<Option<Exit>, TestError> {
        self.exit()
    }
}

pub(super) struct Commands<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) cluster: &'a dyn Cluster,
    /// In multi-master mode, the first one starts with another writer than the others.
    pub(super) commands: &'a [Vec<OsString>],
    pub(super) expects_commit: bool,
}

impl Driver for Commands<'_> {
    fn start(
        &self,
        operation: usize,
        has_one_writer: bool,
        output: &NamedTempFile,
    ) -> Result<Box<dyn Task>, TestError> {
        let writer = usize::from(operation > 0 && !has_one_writer);
        let configure =
            |command: &mut _| self.cluster.endpoints().set_environment(command, writer, has_one_writer);
        Ok(Box::new(spawn(self.cluster, &self.commands[operation], output, configure)?))
    }

    /// On a running cluster, the application outlives the command, and may still be retrying work that it has accepted.
    fn finish(&self, supervisor: &mut Supervisor<'_, '_>, has_succeeded: bool) -> Result<(), TestError> {
        if !self.keeps_cluster() {
            return Ok(());
        }
        supervisor.await_recovery(|_| true)?;
        let (began, expected_commits) = (Instant::now(), supervisor.plan().expected_commits);
        supervisor.await_recovery(|trace| {
            let later = trace.fault.map(|fault| &trace.steps[fault + 1..]);
            let is_silent = later.is_some_and(|steps| steps.iter().all(|step| step.place.is_none()));
            let commits = trace.commits().count();
            let awaits_start =
                (is_silent || commits == 0 && self.expects_commit) && began.elapsed() < REACTION_TIME;
            !has_succeeded || !awaits_start && commits >= expected_commits
        })?;
        supervisor.wait_until_quiet()
    }

    fn end_attempt(&self) {
        self.cluster.end_daemons();
    }

    fn keeps_cluster(&self) -> bool {
        !self.context.platform.is_temporary()
    }
}

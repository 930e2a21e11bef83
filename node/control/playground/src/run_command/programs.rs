//! Runs the user's programs from the reaper, one at a time, as if `run` had started them.

use std::io::{self, PipeReader};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::sync::Arc;

use node_app_test::{Interruption, TestError};
use node_locks::Mutex;
use node_os::processes::{self, ProcessTable};
use node_os::tied_child;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, setpgid, wait};

use super::RunError;
use super::signals::{self, PIPE_VARIABLE, RelayedSignal};

/// While it exists, this process is outside the process group of `run`.
pub(super) struct ProgramRunner {
    /// The process group of `run`. A group without an ID cannot be joined again, so this process stays in it.
    group: Option<Pid>,
    state: Arc<Mutex<RunnerState>>,
    interruption: Interruption,
}

#[derive(Default)]
struct RunnerState {
    program: Option<Pid>,
    last_signal: Option<Signal>,
}

impl ProgramRunner {
    /// Starts to pass the signals of `run` to the running program. After a signal, no further program starts.
    pub(super) fn start(mut pipe: PipeReader) -> io::Result<Self> {
        let runner =
            Self { group: signals::process_group(), state: Arc::default(), interruption: <_>::default() };
        if runner.group.is_some() {
            setpgid(None, None)?;
        }
        let (state, interruption) = (runner.state.clone(), runner.interruption());
        let handle_signal = move |RelayedSignal { signal, is_from_keyboard }| {
            let mut state = state.lock();
            state.last_signal = Some(signal);
            interruption.set();
            if let Some(program) = state.program.filter(|_| !is_from_keyboard) {
                let family = if signal == Signal::KILL { descendants_of(program) } else { Vec::new() };
                // The program may have just exited.
                _ = kill_process(program, signal);
                family.into_iter().for_each(|id| _ = processes::kill(id));
            }
        };
        std::thread::Builder::new().name("signals".into()).spawn(move || {
            std::iter::from_fn(|| signals::receive(&mut pipe)).for_each(&handle_signal);
            handle_signal(RelayedSignal { signal: Signal::KILL, is_from_keyboard: false });
        })?;
        Ok(runner)
    }

    pub(super) fn interruption(&self) -> Interruption {
        self.interruption.clone()
    }

    pub(super) fn last_signal(&self) -> Option<Signal> {
        self.state.lock().last_signal
    }

    /// Runs a program to its end. Must be called on the main thread.
    pub(super) fn run(&self, mut command: Command) -> Result<ExitStatus, RunError> {
        let program = self.spawn(command.env_remove(PIPE_VARIABLE))?;
        // The program's orphans become children of this process, and would remain as zombies.
        loop {
            let exited = retry_on_intr(|| wait(WaitOptions::empty())).map_err(io::Error::from)?;
            if let Some((_, status)) = exited.filter(|(child, _)| *child == program) {
                self.state.lock().program = None;
                return Ok(ExitStatus::from_raw(status.as_raw()));
            }
        }
    }

    fn spawn(&self, command: &mut Command) -> Result<Pid, RunError> {
        if let Some(group) = self.group {
            command.process_group(group.as_raw_nonzero().get());
        }
        let mut state = self.state.lock();
        if state.last_signal.is_some() {
            return Err(TestError::Interrupted.into());
        }
        let child = tied_child::spawn(command)
            .map_err(|source| RunError::Spawn { program: command.get_program().to_owned(), source })?;
        Ok(*state.program.insert(Pid::from_child(&child)))
    }
}

impl Drop for ProgramRunner {
    /// Returns to the foreground group, in which an error message can always reach the terminal.
    fn drop(&mut self) {
        if self.group.is_some() {
            // The group is gone if it was killed.
            _ = setpgid(None, self.group);
        }
    }
}

/// Where orphans cannot be adopted, the descendants of a program are easier to find while it runs.
fn descendants_of(program: Pid) -> Vec<u32> {
    let program = program.as_raw_nonzero().get().cast_unsigned();
    ProcessTable::read().map_or_default(|table| table.with_descendants(&table.children_of(program)))
}

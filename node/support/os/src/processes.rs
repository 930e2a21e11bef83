//! Finds and kills the processes that this one has started, directly or not.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

/// Only a parent can wait for the end of a process. Others check at this interval.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(1);

/// Makes orphaned descendants children of this process. Returns false where that is impossible, as on macOS and under
/// QEMU's user-mode emulation.
pub fn adopt_orphans() -> bool {
    cfg_select! {
        target_os = "linux" => rustix::process::set_child_subreaper(Some(rustix::process::getpid())).is_ok(),
        _ => false,
    }
}

/// A snapshot of processes.
pub struct ProcessTable(System);

impl ProcessTable {
    /// Reads all processes.
    pub fn read() -> io::Result<Self> {
        Self::read_with(ProcessesToUpdate::All, ProcessRefreshKind::nothing())
    }

    /// Reads one process.
    pub fn read_one(id: u32) -> io::Result<Self> {
        Self::read_with(ProcessesToUpdate::Some(&[sysinfo::Pid::from_u32(id)]), ProcessRefreshKind::nothing())
    }

    fn read_with(processes: ProcessesToUpdate<'_>, details: ProcessRefreshKind) -> io::Result<Self> {
        let mut system = System::new().map_err(|error| io::Error::other(error.to_string()))?;
        system.refresh_processes_specifics(processes, true, details.without_tasks());
        Ok(Self(system))
    }

    /// Returns the IDs of all processes in the table.
    pub fn ids(&self) -> BTreeSet<u32> {
        self.0.processes().keys().map(|id| id.as_u32()).collect()
    }

    /// Returns a process's parent.
    pub fn parent_of(&self, id: u32) -> Option<u32> {
        Some(self.0.process(sysinfo::Pid::from_u32(id))?.parent()?.as_u32())
    }

    /// Returns a process's children.
    pub fn children_of(&self, parent: u32) -> BTreeSet<u32> {
        self.ids().into_iter().filter(|id| self.parent_of(*id) == Some(parent)).collect()
    }

    /// Returns these processes, followed by their descendants. A descendant comes after its parent.
    pub fn with_descendants(&self, roots: &BTreeSet<u32>) -> Vec<u32> {
        let (mut all, mut next) = (Vec::from_iter(roots.iter().copied()), 0);
        while let Some(&parent) = all.get(next) {
            all.extend(self.children_of(parent).difference(roots));
            next += 1;
        }
        all
    }

    /// Returns the second in which a process started, unless it has exited.
    pub fn start_time(&self, id: u32) -> Option<u64> {
        let process = self.0.process(sysinfo::Pid::from_u32(id))?;
        (!matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead))
            .then(|| process.start_time())
    }

    /// Kills these processes and their descendants, and waits until they have exited. Reaps those that are or become
    /// children of this process. Returns whether any of `roots` could be killed.
    pub fn kill_and_wait(&self, roots: &BTreeSet<u32>) -> bool {
        let killed = Vec::from_iter(self.with_descendants(roots).into_iter().filter(|id| kill(*id)));
        for id in killed.iter().copied() {
            if waitpid(to_pid(id), WaitOptions::empty()).is_err() {
                while Self::read_one(id).is_ok_and(|table| table.start_time(id).is_some()) {
                    std::thread::park_timeout(EXIT_CHECK_INTERVAL);
                }
            }
        }
        killed.iter().any(|id| roots.contains(id))
    }
}

/// Returns those of the processes that were started with this `NAME=value` in their environment. macOS hides the
/// environment of some of its own programs.
pub fn with_variable(candidates: &BTreeSet<u32>, variable: &OsStr) -> io::Result<BTreeSet<u32>> {
    let ids = Vec::from_iter(candidates.iter().copied().map(sysinfo::Pid::from_u32));
    let details = ProcessRefreshKind::nothing().with_environ(UpdateKind::Always);
    let ProcessTable(system) = ProcessTable::read_with(ProcessesToUpdate::Some(&ids), details)?;
    let found =
        system.processes().values().filter(|process| process.environ().iter().any(|it| it == variable));
    Ok(found.map(|process| process.pid().as_u32()).collect())
}

/// Sends SIGKILL. Returns false if the process is gone or belongs to another user.
pub fn kill(id: u32) -> bool {
    to_pid(id).is_some_and(|pid| kill_process(pid, Signal::KILL).is_ok())
}

fn to_pid(id: u32) -> Option<Pid> {
    Pid::from_raw(id.try_into().ok()?)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    #[expect(clippy::zombie_processes, reason = "`kill_and_wait` reaps it")]
    fn killing_a_child_ends_its_stopped_child() {
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 600 & kill -STOP $!; echo $!; read -r _"]);
        let mut shell = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(shell.stdout.take().unwrap()).lines().next();
        let family = [shell.id(), line.unwrap().unwrap().parse().unwrap()];

        let (table, roots) = (ProcessTable::read().unwrap(), BTreeSet::from([shell.id()]));
        assert_eq!(table.parent_of(shell.id()), Some(std::process::id()));
        assert_eq!(table.with_descendants(&roots), family);
        assert!(table.kill_and_wait(&roots));
        let table = ProcessTable::read().unwrap();
        assert_eq!(family.map(|id| table.start_time(id)), [None, None]);
        assert!(!table.kill_and_wait(&roots));
    }

    #[test]
    fn variable_must_match_with_its_value() {
        let own = BTreeSet::from([std::process::id()]);
        let path = format!("PATH={}", std::env::var("PATH").unwrap());
        assert_eq!(with_variable(&own, path.as_ref()).unwrap(), own);
        assert_eq!(with_variable(&own, "PATH=".as_ref()).unwrap(), BTreeSet::new());
        assert_eq!(with_variable(&BTreeSet::new(), path.as_ref()).unwrap(), BTreeSet::new());
    }
}

//! Ends the processes that a temporary cluster and its programs have started, including daemons.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Child;
use std::{fs, io};

use node_locks::Mutex;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid};

use super::DATA_DIR_VARIABLE;

pub(crate) struct Processes {
    /// The children that a shell had started before it executed this program.
    inherited: BTreeSet<u32>,
    /// The supervisor of each running cluster.
    supervisors: Mutex<BTreeSet<u32>>,
}

impl Processes {
    pub(crate) fn new() -> io::Result<Self> {
        // Orphaned descendants become children of this process.
        set_child_subreaper(Some(getpid()))?;
        Ok(Self { inherited: children_of(std::process::id()), supervisors: Mutex::default() })
    }

    pub(crate) fn start_cluster(&self, spawn: impl FnOnce() -> io::Result<Child>) -> io::Result<Child> {
        let mut supervisors = self.supervisors.lock();
        spawn().inspect(|child| _ = supervisors.insert(child.id()))
    }

    /// Kills and reaps what the programs of one cluster have left. While other clusters run, it recognizes those
    /// processes by the cluster's directory in their environment, and leaves any other one to the last cluster.
    pub(crate) fn end_programs(&self, supervisor: u32, dir: &Path) {
        let supervisors = self.supervisors.lock();
        let variable = [DATA_DIR_VARIABLE.as_bytes(), b"=", dir.as_os_str().as_bytes()].concat();
        let is_own = |id: &u32| {
            supervisors.iter().all(|other| *other == supervisor)
                || fs::read(format!("/proc/{id}/environ"))
                    .is_ok_and(|all| all.split(|byte| *byte == 0).any(|one| one == variable))
        };
        let leftovers = || {
            let started = children_of(std::process::id()).into_iter();
            started.filter(|id| !self.inherited.contains(id) && !supervisors.contains(id) && is_own(id))
        };
        while kill_and_reap(leftovers()) {}
    }

    pub(crate) fn end_cluster(&self, supervisor: u32, dir: &Path) {
        let own = |id: &u32| children_of(std::process::id()).contains(id);
        let nodes = children_of(supervisor);
        // A supervisor that has failed to start is already reaped.
        kill_and_reap([supervisor].into_iter().filter(own));
        kill_and_reap((&nodes & &children_of(std::process::id())).into_iter());
        self.end_programs(supervisor, dir);
        self.supervisors.lock().remove(&supervisor);
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        while kill_and_reap((&children_of(std::process::id()) - &self.inherited).into_iter()) {}
    }
}

/// Returns whether there was any process.
fn kill_and_reap(children: impl Iterator<Item = u32>) -> bool {
    let pids = children.filter_map(|id| Pid::from_raw(id.try_into().ok()?));
    let killed: Vec<Pid> = pids.filter(|pid| kill_process(*pid, Signal::KILL).is_ok()).collect();
    // After a failure, the next round finds the process again.
    killed.iter().for_each(|pid| _ = waitpid(Some(*pid), WaitOptions::empty()));
    !killed.is_empty()
}

fn children_of(process: u32) -> BTreeSet<u32> {
    let as_child = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        let parent: u32 =
            String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?;
        (parent == process).then_some(id)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(as_child).collect()
}

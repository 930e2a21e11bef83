//! Ends the processes that a temporary cluster and its programs have started, including daemons.
//!
//! Where it can, this process adopts its orphaned descendants. Elsewhere it finds them by a variable in their
//! environment, and misses a daemon that has cleared or hides that.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{Child, Command};

use node_locks::Mutex;
use node_os::file::TEMPORARY_DATA_VARIABLE;
use node_os::processes::{ProcessTable, adopt_orphans, with_variable};
use node_os::tied_child::watchdog_id;

use super::DATA_DIR_VARIABLE;
use crate::process;

pub(crate) struct Processes {
    /// The children that a shell had started before it executed this program.
    inherited: BTreeSet<u32>,
    /// The supervisor of each running cluster.
    supervisors: Mutex<BTreeSet<u32>>,
    /// The name of the variable that marks descendants, unless this process adopts them.
    marker: Option<String>,
}

impl Processes {
    pub(crate) fn new() -> io::Result<Self> {
        let marker =
            (!adopt_orphans()).then(|| format!("BOREALIS_RUN_{:016X}", node_locks::runtime::random_u64()));
        let inherited = ProcessTable::read()?.children_of(std::process::id());
        Ok(Self { inherited, supervisors: Mutex::default(), marker })
    }

    /// Makes the descendants of a command recognizable. Call this for every command.
    pub(crate) fn mark(&self, command: &mut Command) {
        command.envs(self.marker.iter().map(|name| (name, "1")));
    }

    /// Spawns the supervisor of a temporary cluster.
    pub(crate) fn start_cluster(&self, mut up: Command, log: File) -> io::Result<Child> {
        self.mark(up.env(TEMPORARY_DATA_VARIABLE, "1"));
        let mut supervisors = self.supervisors.lock();
        process::spawn(up, None, log).inspect(|child| _ = supervisors.insert(child.id()))
    }

    /// Kills and reaps what the programs of one cluster have left. While other clusters run, it recognizes those
    /// processes by the cluster's directory in their environment, and leaves any other one to the last cluster.
    pub(crate) fn end_programs(&self, supervisor: u32, dir: &Path) {
        let supervisors = self.supervisors.lock();
        let variable = OsString::from_iter([DATA_DIR_VARIABLE.as_ref(), "=".as_ref(), dir.as_os_str()]);
        kill_repeatedly(|table| {
            let programs = &self.started(table)? - &BTreeSet::from_iter(table.with_descendants(&supervisors));
            match supervisors.iter().all(|other| *other == supervisor) {
                true => Ok(programs),
                false => with_variable(&programs, &variable),
            }
        });
    }

    pub(crate) fn end_cluster(&self, supervisor: u32, dir: &Path) {
        // A supervisor that has failed to start is already reaped.
        if let Ok(table) = ProcessTable::read()
            && table.parent_of(supervisor) == Some(std::process::id())
        {
            table.kill_and_wait(&[supervisor].into());
        }
        self.end_programs(supervisor, dir);
        self.supervisors.lock().remove(&supervisor);
    }

    /// Returns the processes that this one has started, adopted or marked.
    fn started(&self, table: &ProcessTable) -> io::Result<BTreeSet<u32>> {
        let mut started = &table.children_of(std::process::id()) - &self.inherited;
        if let Some(name) = &self.marker {
            started.extend(with_variable(&table.ids(), format!("{name}=1").as_ref())?);
        }
        Ok(&started - &BTreeSet::from_iter(watchdog_id()))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        kill_repeatedly(|table| self.started(table));
    }
}

/// Kills the selected processes and their descendants until none is left, because they may start more meanwhile.
fn kill_repeatedly(select: impl Fn(&ProcessTable) -> io::Result<BTreeSet<u32>>) {
    // The table was readable in `Processes::new`.
    while let Ok(table) = ProcessTable::read()
        && select(&table).is_ok_and(|selected| table.kill_and_wait(&selected))
    {}
}

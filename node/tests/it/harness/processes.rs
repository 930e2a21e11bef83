//! Inspects and signals the processes of a test.

use std::path::Path;
use std::process::{Command, Stdio};

use node_os::processes::ProcessTable;
use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};

use super::{DEFAULT_TIMEOUT, poll};

fn read(processes: ProcessesToUpdate<'_>, details: ProcessRefreshKind) -> System {
    let mut system = System::new().expect("the host is supported");
    system.refresh_processes_specifics(processes, true, details.without_tasks());
    system
}

fn parse(pid: &str) -> u32 {
    pid.parse().expect("a process ID")
}

/// Returns the IDs of the processes that have this working directory.
pub(crate) fn processes_in(dir: &Path) -> Vec<String> {
    let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
    let system = read(ProcessesToUpdate::All, ProcessRefreshKind::nothing().with_cwd(UpdateKind::Always));
    let inside = system.processes().values().filter(|process| process.cwd() == Some(&dir));
    inside.map(|process| process.pid().to_string()).collect()
}

pub(crate) fn command_line(pid: &str) -> Vec<String> {
    let (pid, details) =
        (Pid::from_u32(parse(pid)), ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always));
    let system = read(ProcessesToUpdate::Some(&[pid]), details);
    system.process(pid).expect("it runs").cmd().iter().map(|word| word.display().to_string()).collect()
}

/// Returns `None` once the process has been reaped.
pub(crate) fn parent_of(pid: &str) -> Option<String> {
    let table = ProcessTable::read_one(parse(pid)).expect("the host is supported");
    table.parent_of(parse(pid)).map(|parent| parent.to_string())
}

pub(crate) fn signal(name: &str, pids: &[String]) {
    if !pids.is_empty() {
        let mut kill = Command::new("kill");
        kill.arg(format!("-{name}")).args(pids).stderr(Stdio::null());
        kill.status().expect("kill starts");
    }
    // On Linux the signal is asynchronous, so on a busy host a process could still serve the test's next request.
    for pid in pids.iter().filter(|_| name == "STOP") {
        let has_stopped = |thread: std::fs::DirEntry| {
            let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with(['T', 'Z', 'X']))
        };
        let threads = || std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        poll(DEFAULT_TIMEOUT, || threads().all(has_stopped).then_some(())).expect("the process stops");
    }
}

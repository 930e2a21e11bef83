//! Ends the processes of a test when the test ends, also if it is killed.
//!
//! The watchdog is a shell that reads the test's process groups from a pipe, and kills them when the pipe closes. It
//! finds daemons, which have left their group, by a variable in their environment.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

use node_locks::Mutex;

use crate::output::print_notice;

/// A line lists the current groups, or is `end`, which the script answers once the processes are gone. The arguments
/// are the variable's name and the path of `/proc`. Without that directory, as on macOS, the script uses `ps`.
const SCRIPT: &str = r#"
trap '' HUP INT PIPE TERM
marked() {
  if [ -d "$2/self" ]; then
    for file in $(grep -l "$1" "$2"/[0-9]*/environ); do file=${file%/environ}; echo "${file##*/}"; done
  else
    ps axeww -o pid= -o command= | while read -r id rest; do case $rest in *" $1=1"*) echo "$id";; esac; done
  fi
}
end() {
  for group in $groups; do kill -s KILL -- "-$group" || kill -s KILL "-$group"; done
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    ids=$(marked "$@")
    [ -n "$ids" ] || break
    kill -s KILL $ids
  done
}
groups=
while read -r line; do
  if [ "$line" = end ]; then end "$@"; echo; else groups=$line; fi
done
end "$@"
"#;

struct Watchdog {
    shell: Child,
    /// The name of the variable that marks the test's processes.
    marker: String,
    groups: BTreeSet<u32>,
}

static WATCHDOG: LazyLock<Mutex<Option<Watchdog>>> = LazyLock::new(Mutex::default);

impl Watchdog {
    /// If the shell has been killed, the test still ends its process groups itself.
    fn send(&mut self, line: &str) {
        _ = self.shell.stdin.as_mut().map(|pipe| pipe.write_all(format!("{line}\n").as_bytes()));
    }

    fn send_groups(&mut self) {
        self.send(&Vec::from_iter(self.groups.iter().map(u32::to_string)).join(" "));
    }
}

/// Dropping it ends all processes that are left, and the watchdog.
pub(crate) struct WatchdogGuard(());

impl Drop for WatchdogGuard {
    fn drop(&mut self) {
        if let Some(mut watchdog) = WATCHDOG.lock().take() {
            // This closes the pipe first.
            _ = watchdog.shell.wait();
        }
    }
}

pub(crate) fn start() -> io::Result<WatchdogGuard> {
    let marker = format!("BOREALIS_TEST_{:016X}", node_locks::runtime::random_u64());
    let mut command = Command::new("sh");
    command.args(["-c", SCRIPT, "borealis-test-watchdog", &marker, "/proc"]).process_group(0);
    match command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn() {
        Ok(shell) => *WATCHDOG.lock() = Some(Watchdog { shell, marker, groups: BTreeSet::new() }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            print_notice("There is no `sh`, so the program's processes may survive if the test is killed.");
        }
        Err(error) => return Err(error),
    }
    Ok(WatchdogGuard(()))
}

/// Watches the process group that `spawn` starts for `command`, and all its descendants.
pub(crate) fn watch(
    mut command: Command,
    spawn: impl FnOnce(Command) -> io::Result<Child>,
) -> io::Result<Child> {
    command.envs(WATCHDOG.lock().as_ref().map(|watchdog| (watchdog.marker.clone(), "1")));
    let child = spawn(command)?;
    if let Some(watchdog) = WATCHDOG.lock().as_mut() {
        watchdog.groups.insert(child.id());
        watchdog.send_groups();
    }
    Ok(child)
}

/// Call this once a group has been killed, because its ID may be used again.
pub(crate) fn forget(leader: &Child) {
    if let Some(watchdog) = WATCHDOG.lock().as_mut() {
        watchdog.groups.remove(&leader.id());
        watchdog.send_groups();
    }
}

/// Kills all processes of the test, including daemons, and waits until they are gone.
pub(crate) fn end_processes() {
    if let Some(watchdog) = WATCHDOG.lock().as_mut() {
        watchdog.send("end");
        _ = watchdog.shell.stdout.as_mut().map(|pipe| pipe.read(&mut [0]));
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "macOS may hide the environment of its own programs")]
    fn marked_process_is_killed_with_and_without_proc() {
        for proc in ["/proc", "/missing"] {
            let marker = format!("BOREALIS_TEST_{:016X}", node_locks::runtime::random_u64());
            let mut marked = Command::new("cat")
                .env(&marker, "1")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            // Its environment is readable once it runs.
            marked.stdin.as_mut().unwrap().write_all(b"a").unwrap();
            marked.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
            Command::new("sh").args(["-c", SCRIPT, "watchdog", &marker, proc]).output().unwrap();
            assert_eq!(marked.wait().unwrap().signal(), Some(9), "{proc}");
        }
    }
}

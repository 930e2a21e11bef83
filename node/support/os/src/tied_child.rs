//! Starts children that are killed when this process ends, even if it is killed itself or they are stopped.
//!
//! Linux has a parent death signal for that. Elsewhere, this binary runs a second time as a *watchdog*. Each child
//! writes its ID to the watchdog's input before it executes its program. That input closes when the parent ends, and
//! the watchdog then kills the children.
#![allow(unsafe_code, reason = "there is no safe API for running code between fork and exec")]

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use crate::processes::{self, ProcessTable};

const WATCHDOG_ARGUMENT: &str = "--watchdog";

static WATCHDOG: Mutex<Option<Child>> = Mutex::new(None);

/// Spawns a child that cannot outlive this process. The binary's `main` must call [`run_watchdog_if_requested`].
///
/// Must be called on a thread that outlives the child: Linux kills the child when the *thread* exits.
pub fn spawn(command: &mut Command) -> io::Result<Child> {
    #[cfg(target_os = "linux")]
    if rustix::process::parent_process_death_signal().is_ok() {
        return spawn_with_parent_death_signal(command);
    }
    let pipe = watchdog_input()?;
    let register = move || Ok(rustix::io::write(&pipe, &std::process::id().to_ne_bytes()).map(drop)?);
    // SAFETY: only async-signal-safe functions may run between fork and exec. The closure calls getpid and write, and
    // builds an error from an errno, which does not allocate.
    unsafe { command.pre_exec(register) }.spawn()
}

#[cfg(target_os = "linux")]
fn spawn_with_parent_death_signal(command: &mut Command) -> io::Result<Child> {
    use rustix::process::{Signal, getpid, getppid, set_parent_process_death_signal};

    let parent = getpid();
    let set_signal = move || {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        // The parent may have died before the signal was set.
        if getppid() == Some(parent) { Ok(()) } else { Err(rustix::io::Errno::SRCH.into()) }
    };
    // SAFETY: only async-signal-safe functions may run between fork and exec. The closure calls prctl and getppid, and
    // builds an error from an errno, which does not allocate.
    unsafe { command.pre_exec(set_signal) }.spawn()
}

/// Returns the input of the watchdog, after starting one if none runs.
fn watchdog_input() -> io::Result<OwnedFd> {
    let mut slot = WATCHDOG.lock().unwrap_or_else(PoisonError::into_inner);
    slot.take_if(|watchdog| !matches!(watchdog.try_wait(), Ok(None)));
    let watchdog = match &mut *slot {
        Some(watchdog) => watchdog,
        None => {
            let mut command = Command::new(crate::host::current_binary()?);
            // A kill of this process by its group or its environment must miss the watchdog.
            command
                .arg0("borealis-node")
                .arg(WATCHDOG_ARGUMENT)
                .process_group(0)
                .env_clear()
                .current_dir("/");
            slot.insert(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)
        }
    };
    watchdog.stdin.as_ref().expect("the input is a pipe").as_fd().try_clone_to_owned()
}

/// Returns the ID of this process's watchdog, which is one of its children.
pub fn watchdog_id() -> Option<u32> {
    WATCHDOG.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(Child::id)
}

/// If this process was started as a watchdog, does that work and exits.
pub fn run_watchdog_if_requested() {
    if std::env::args_os().skip(1).eq([WATCHDOG_ARGUMENT]) {
        kill_children_at_end_of(io::stdin());
        std::process::exit(0);
    }
}

fn kill_children_at_end_of(mut input: impl Read) {
    // The start time tells a child from a later process with the same ID.
    let start_time = |id| ProcessTable::read_one(id).ok()?.start_time(id);
    let (mut children, mut id) = (BTreeMap::new(), [0; 4]);
    while input.read_exact(&mut id).is_ok() {
        let id = u32::from_ne_bytes(id);
        children.extend(start_time(id).map(|time| (id, time)));
    }
    for (id, time) in children {
        if start_time(id) == Some(time) {
            processes::kill(id);
        }
    }
}

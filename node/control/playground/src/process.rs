//! Spawning and signalling child processes.
//!
//! Each child runs in its own session, for two reasons. Ctrl-C in a terminal reaches only the supervisor,
//! which then shuts the children down gracefully. And Linux divides a busy CPU between sessions, so each
//! child gets a share like a pod on Kubernetes, whereas one share for the whole cluster would starve it.
//!
//! If the supervisor is killed, its children are killed too, so no orphan keeps ports or disks in use.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use node_mysql::HandoffReceiver;
pub(crate) use node_os::host::current_binary;
use node_os::tied_child;
use rustix::process::{Pid, Signal, kill_process, setsid};

/// Spawns a child process that writes its output to `log`. If an endpoint routes to the child, the child's
/// standard input is the channel over which the endpoint passes it client sockets.
///
/// Must be called on a thread that outlives the child, such as the supervisor's main thread.
pub(crate) fn spawn(
    mut command: Command,
    handoff_receiver: Option<HandoffReceiver>,
    log: File,
) -> io::Result<Child> {
    command.arg0("borealis-node").stdin(Stdio::null());
    if let Some(handoff_receiver) = handoff_receiver {
        command.arg("--socket-handoff").stdin(OwnedFd::from(handoff_receiver));
    }
    spawn_in_session(command, log)
}

/// Spawns any program in its own session, with the same lifetime as [`spawn`] gives a child.
#[allow(unsafe_code)] // There is no safe API for running code between fork and exec.
pub(crate) fn spawn_in_session(mut command: Command, log: File) -> io::Result<Child> {
    command.stdout(log.try_clone()?).stderr(log);
    // SAFETY: only async-signal-safe functions may run between fork and exec. The closure calls setsid, and builds an
    // error from an errno, which does not allocate.
    unsafe { command.pre_exec(|| Ok(setsid().map(drop)?)) };
    tied_child::spawn(&mut command)
}

/// Starts a new session, so that this process survives the terminal that started it.
pub(crate) fn detach_from_terminal() {
    // setsid fails only for a process group leader, which has already been detached.
    let _ = setsid();
}

/// Sends a signal to the child. Returns false if it has exited. The PID cannot have been reused, because only
/// this [`Child`] reaps the process.
pub(crate) fn send_signal(child: &mut Child, signal: Signal) -> bool {
    matches!(child.try_wait(), Ok(None)) && kill_process(Pid::from_child(child), signal).is_ok()
}

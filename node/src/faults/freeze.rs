//! Stops the threads of this process, as SIGSTOP would. The kernel ignores SIGSTOP for a container's main process
//! unless it comes from the host.
//!
//! The handler of SIGUSR2 sends that signal to the process again, and then waits. A thread blocks a signal while it
//! handles it, so each signal reaches another thread until all of them wait. The last signal stays pending.
//!
//! Invariant: the waiting threads read the clock themselves, so a freeze ends on time whatever locks they hold.
#![allow(unsafe_code, reason = "there is no safe API for a signal handler or a thread's signal mask")]

use std::ffi::c_int;
use std::mem::zeroed;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU64, Ordering};

use node_api::{Fault, FaultKind};
use rustix::event::{Timespec, poll};
use rustix::process::{Signal, getpid, kill_process};

/// How often a frozen thread checks whether the freeze has ended.
const CHECK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };

/// The end of the freeze, in milliseconds since the Unix epoch.
static FROZEN_UNTIL: AtomicU64 = AtomicU64::new(0);

/// Prepares the process for freezes. Call this on the main thread.
pub(super) fn install_handler() {
    // SAFETY: all zeros are a valid `sigaction` with an empty mask. The handler is async-signal-safe: it reads an
    // atomic and the clock, makes system calls, and restores `errno`.
    let result = unsafe {
        let mut action: libc::sigaction = zeroed();
        action.sa_sigaction = wait_while_frozen as extern "C" fn(c_int) as usize;
        action.sa_flags = libc::SA_RESTART;
        libc::sigaction(libc::SIGUSR2, &action, null_mut())
    };
    assert_eq!(result, 0, "SIGUSR2 can have a handler");
    // The main thread inherits the exemption if an exempt thread has replaced the process.
    change_signal_mask(libc::SIG_UNBLOCK);
}

/// Lets the calling thread, and the threads that it starts, run during a freeze. They should then take no lock that
/// another thread uses.
pub(crate) fn exempt_this_thread() {
    change_signal_mask(libc::SIG_BLOCK);
}

fn change_signal_mask(how: c_int) {
    // SAFETY: the set is initialized before use, and the call changes only this thread's mask.
    let result = unsafe {
        let mut signals = zeroed();
        libc::sigemptyset(&mut signals);
        libc::sigaddset(&mut signals, libc::SIGUSR2);
        libc::pthread_sigmask(how, &signals, null_mut())
    };
    assert_eq!(result, 0, "SIGUSR2 can be blocked and unblocked");
}

pub(super) fn freeze_until(unix_time_ms: u64) {
    FROZEN_UNTIL.store(unix_time_ms, Ordering::SeqCst);
    signal_next_thread();
}

pub(super) fn thaw() {
    FROZEN_UNTIL.store(0, Ordering::SeqCst);
}

/// Exits without the exit handlers, which could wait for a frozen thread.
pub(super) fn exit_immediately(code: c_int) -> ! {
    // SAFETY: `_exit` may be called at any time.
    unsafe { libc::_exit(code) }
}

fn signal_next_thread() {
    // A process may always signal itself.
    let _ = kill_process(getpid(), Signal::USR2);
}

fn is_frozen() -> bool {
    Fault { kind: FaultKind::Freeze, until: FROZEN_UNTIL.load(Ordering::SeqCst) }.remaining().is_some()
}

extern "C" fn wait_while_frozen(_signal: c_int) {
    let interrupted_errno = errno::errno();
    if is_frozen() {
        signal_next_thread();
    }
    while is_frozen() {
        let _ = poll(&mut [], Some(&CHECK_INTERVAL));
    }
    errno::set_errno(interrupted_errno);
}

//! Relays the signals of `run` to the reaper through a pipe, one byte for each. The pipe closes when `run` is killed.
#![allow(unsafe_code, reason = "no safe API reports a signal's sender, or adopts an inherited descriptor")]

use std::ffi::{c_int, c_void};
use std::io::{self, PipeReader, PipeWriter, Read};
use std::mem::zeroed;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::process::{Child, Command};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal};

/// Holds the number of the reaper's end of the pipe, and so tells the reaper from `run`.
pub(super) const PIPE_VARIABLE: &str = "BOREALIS_RUN_SIGNAL_FD";
/// The bit of a byte in the pipe that holds [`RelayedSignal::is_from_keyboard`].
const FROM_KEYBOARD: u8 = 0x80;

static PIPE: OnceLock<PipeWriter> = OnceLock::new();

pub(super) struct RelayedSignal {
    pub(super) signal: Signal,
    /// A terminal sends the signal of a key such as Ctrl-C to the whole process group, so the program already has it.
    pub(super) is_from_keyboard: bool,
}

/// Starts the reaper, and relays the signals that ask this process to end.
pub(super) fn spawn_and_relay(mut reaper: Command) -> io::Result<Child> {
    let (reader, writer) = io::pipe()?;
    fcntl_setfd(&reader, FdFlags::empty())?;
    PIPE.set(writer).expect("a process starts one reaper");
    for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM] {
        // SAFETY: all zeros are a valid `sigaction` with an empty mask. The handler is async-signal-safe: it reads an
        // atomic, makes system calls, and restores `errno`.
        unsafe {
            let mut action: libc::sigaction = zeroed();
            libc::sigaction(signal, null(), &mut action);
            // Under `nohup`, the program must inherit the ignored signal.
            if signal != libc::SIGHUP || action.sa_sigaction != libc::SIG_IGN {
                action.sa_sigaction = relay as extern "C" fn(c_int, &libc::siginfo_t, *mut c_void) as usize;
                action.sa_flags = libc::SA_RESTART | libc::SA_SIGINFO;
                libc::sigaction(signal, &action, null_mut());
            }
        }
    }
    reaper.env(PIPE_VARIABLE, reader.as_raw_fd().to_string()).spawn()
}

extern "C" fn relay(signal: c_int, info: &libc::siginfo_t, _context: *mut c_void) {
    let interrupted_errno = errno::errno();
    let is_from_keyboard =
        matches!(signal, libc::SIGINT | libc::SIGQUIT) && node_os::terminal::is_sender_of(info);
    if let Some(pipe) = PIPE.get() {
        // The write fails only if the reaper has exited.
        _ = rustix::io::write(pipe, &[signal as u8 | if is_from_keyboard { FROM_KEYBOARD } else { 0 }]);
    }
    errno::set_errno(interrupted_errno);
}

/// Returns the pipe if this process is a reaper. Call this only once.
pub(super) fn inherited_pipe() -> io::Result<Option<PipeReader>> {
    let number = std::env::var(PIPE_VARIABLE).ok().and_then(|text| text.parse::<RawFd>().ok());
    let Some(number) = number.filter(|number| *number > libc::STDERR_FILENO) else { return Ok(None) };
    // SAFETY: the parent has left this descriptor open for this process, in which nothing else uses it.
    let pipe = unsafe { PipeReader::from_raw_fd(number) };
    fcntl_setfd(&pipe, FdFlags::CLOEXEC)?;
    Ok(Some(pipe))
}

/// Waits for the next signal. Returns `None` once `run` has been killed.
pub(super) fn receive(pipe: &mut PipeReader) -> Option<RelayedSignal> {
    let mut byte = [0];
    pipe.read_exact(&mut byte).ok()?;
    let signal = Signal::from_named_raw((byte[0] & !FROM_KEYBOARD).into())?;
    Some(RelayedSignal { signal, is_from_keyboard: byte[0] & FROM_KEYBOARD != 0 })
}

/// Returns this process's group, unless that belongs to an outer PID namespace. rustix does not allow for that case.
pub(super) fn process_group() -> Option<Pid> {
    // SAFETY: the function has no preconditions.
    Pid::from_raw(unsafe { libc::getpgrp() })
}

//! Tells the signal of a key such as Ctrl-C from one that a process has sent.

/// Returns whether the terminal has sent this SIGINT or SIGQUIT to its foreground process group. It is
/// async-signal-safe.
#[cfg(target_os = "linux")]
pub fn is_sender_of(signal: &libc::siginfo_t) -> bool {
    signal.si_code == libc::SI_KERNEL
}

/// Returns whether the terminal has sent this SIGINT or SIGQUIT to its foreground process group. It is
/// async-signal-safe, but may change `errno`.
///
/// macOS names the process that wrote the key to the terminal as the sender, exactly as if it had called `kill`. That
/// process is outside the terminal's session. So is a shell in another terminal, whose `kill` is mistaken for a key.
#[cfg(target_os = "macos")]
#[allow(unsafe_code, reason = "rustix does not allow for the session 0")]
pub fn is_sender_of(signal: &libc::siginfo_t) -> bool {
    use rustix::fs::{Mode, OFlags, open};
    use std::os::fd::AsRawFd;

    let Ok(terminal) = open(c"/dev/tty", OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())
    else {
        return false;
    };
    // SAFETY: these functions take no pointers, and have no preconditions.
    unsafe {
        let is_in_foreground = libc::tcgetpgrp(terminal.as_raw_fd()) == libc::getpgrp();
        // A sender that has already exited, such as the program `kill`, has the session -1.
        is_in_foreground
            && (signal.si_pid == 0 || ![-1, libc::getsid(0)].contains(&libc::getsid(signal.si_pid)))
    }
}

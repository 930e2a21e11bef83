//! The priority of a single thread. `setpriority` would change that of the whole process on macOS.

use std::io;

/// Gives the calling thread less CPU time than the other threads, without starving it.
#[cfg(target_os = "linux")]
pub fn lower_priority() -> io::Result<()> {
    // A thread with this nice value gets about a tenth of the CPU time of a normal thread.
    Ok(rustix::process::setpriority_process(None, 10)?)
}

/// Gives the calling thread less CPU time than the other threads, without starving it.
#[cfg(target_os = "macos")]
#[allow(unsafe_code, reason = "there is no safe API for a thread's quality of service")]
pub fn lower_priority() -> io::Result<()> {
    // SAFETY: the function has no preconditions.
    match unsafe { libc::pthread_set_qos_class_self_np(libc::qos_class_t::QOS_CLASS_UTILITY, 0) } {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(code)),
    }
}

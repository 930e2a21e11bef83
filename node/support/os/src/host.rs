//! Facts about the host and the running program.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use sysinfo::{MemoryRefreshKind, RefreshKind, System};

/// A directory whose files are kept in memory, if the operating system has one.
pub const MEMORY_DIR: Option<&str> = if cfg!(target_os = "linux") { Some("/dev/shm") } else { None };

/// Returns the host name.
pub fn name() -> io::Result<String> {
    System::host_name().map_err(|error| io::Error::other(error.to_string()))
}

/// Returns the size of the host's memory, whatever the limit of a container.
pub fn memory_bytes() -> Option<usize> {
    static BYTES: LazyLock<Option<usize>> = LazyLock::new(|| {
        let memory = RefreshKind::nothing().with_memory(MemoryRefreshKind::nothing().with_ram());
        let bytes = System::new_with_specifics(memory).ok()?.total_memory();
        usize::try_from(bytes).ok().filter(|bytes| *bytes > 0)
    });
    *BYTES
}

/// Returns a path to the running binary. If a newer build has replaced the file, the path leads to the old build on
/// Linux, and to the new one on macOS.
pub fn current_binary() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    Ok(if cfg!(target_os = "linux") && !path.exists() { Path::new("/proc/self/exe").into() } else { path })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_that_of_uname() {
        let output = std::process::Command::new("uname").arg("-n").output().unwrap();
        assert_eq!(name().unwrap(), String::from_utf8(output.stdout).unwrap().trim());
    }

    #[test]
    fn memory_is_in_bytes() {
        assert!(memory_bytes().unwrap() > 256 << 20);
    }
}

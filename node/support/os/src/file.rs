//! Makes files durable, and allows many open ones.
//!
//! On macOS, `fsync` and `O_DSYNC` hand the data to the drive, which may keep it in its cache. Only `F_FULLFSYNC`
//! flushes that cache, and the standard library uses it for `sync_all` and `sync_data`. It is slow, so a process whose
//! data is temporary leaves it out.
#![allow(clippy::disallowed_methods, reason = "this module wraps `sync_all` and `sync_data`")]

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::LazyLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Is set in the environment of a process whose files are of no use after a power loss.
pub const TEMPORARY_DATA_VARIABLE: &str = "BOREALIS_TEMPORARY_DATA";

/// Whether `fsync` is not enough for this process.
static NEEDS_FULL_SYNC: LazyLock<bool> =
    LazyLock::new(|| cfg!(target_os = "macos") && std::env::var_os(TEMPORARY_DATA_VARIABLE).is_none());

/// Makes the contents and the metadata of a file or directory durable.
pub fn sync_all(file: &File) -> io::Result<()> {
    if cfg!(target_os = "linux") || *NEEDS_FULL_SYNC {
        return file.sync_all();
    }
    Ok(rustix::io::retry_on_intr(|| rustix::fs::fsync(file))?)
}

/// Makes a file's contents and length durable.
pub fn sync_data(file: &File) -> io::Result<()> {
    if cfg!(target_os = "linux") { file.sync_data() } else { sync_all(file) }
}

/// A file whose writes are durable when they return. On Linux, each takes one system call.
#[derive(Debug)]
pub struct SynchronousFile(File);

impl SynchronousFile {
    /// Opens an existing file for writing.
    pub fn open(path: &Path) -> io::Result<Self> {
        OpenOptions::new().write(true).custom_flags(libc::O_DSYNC).open(path).map(Self)
    }

    /// Writes all bytes at this offset.
    pub fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)?;
        if *NEEDS_FULL_SYNC { self.0.sync_data() } else { Ok(()) }
    }
}

/// Asks the kernel to serve the next reads of a file from the disk. macOS only stops caching, and still serves the
/// pages that it has.
pub fn bypass_page_cache(file: &File) {
    // Both calls are only hints.
    cfg_select! {
        target_os = "linux" => { _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed); }
        _ => { _ = rustix::fs::fcntl_nocache(file, true); }
    }
}

/// Raises the soft limit on open files to the hard limit, also for child processes. Each client connection needs
/// descriptors, and the usual limit is 1,024 on Linux and 256 on macOS.
pub fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    // If this fails, the existing limit is still enough for a small cluster.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
}

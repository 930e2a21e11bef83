//! Temporary files for statement data that does not fit in memory.
//!
//! SQLite uses them to sort and group (see [`vfs`]), and DML statements buffer the rows that they are about
//! to change (see [`row_buffer`]). The files are anonymous and live in the system's temporary directory, so
//! nothing is left behind when the process exits. All statements share one size limit, because the disk has
//! other users and Kubernetes evicts a pod that fills it.

pub(crate) mod row_buffer;
pub(crate) mod vfs;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

/// Maximum total size of all temporary files. The operator requests the same amount of disk for an instance.
const BYTES_MAX: u64 = 4 << 30;

/// The process-wide quota for temporary files.
static DISK_QUOTA: DiskQuota = DiskQuota::new(BYTES_MAX);

/// Tracks the bytes in temporary files against a limit.
#[derive(Debug)]
struct DiskQuota {
    used: AtomicU64,
    max: u64,
}

impl DiskQuota {
    const fn new(max: u64) -> Self {
        Self { used: AtomicU64::new(0), max }
    }
    fn reserve(&self, bytes: u64) -> io::Result<()> {
        let fits = |used: u64| used.checked_add(bytes).filter(|sum| *sum <= self.max);
        match self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, fits) {
            Ok(_) => Ok(()),
            Err(_) => Err(io::ErrorKind::StorageFull.into()),
        }
    }
    fn release(&self, bytes: u64) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// An anonymous file that is deleted when dropped.
#[derive(Debug)]
pub(crate) struct TemporaryFile {
    file: File,
    length: u64,
    quota: &'static DiskQuota,
}

impl TemporaryFile {
    pub(crate) fn create() -> io::Result<Self> {
        Self::with_quota(&DISK_QUOTA)
    }
    fn with_quota(quota: &'static DiskQuota) -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile()?, length: 0, quota })
    }
    pub(crate) fn length(&self) -> u64 {
        self.length
    }
    /// Writes all of `bytes`. Fails with [`io::ErrorKind::StorageFull`] if the disk is full or the shared
    /// quota is exhausted.
    pub(crate) fn write_at(&mut self, bytes: &[u8], at: u64) -> io::Result<()> {
        let end = at + bytes.len() as u64;
        if end > self.length {
            self.quota.reserve(end - self.length)?;
            self.length = end;
        }
        self.file.write_all_at(bytes, at)
    }
    /// Reads until the buffer is full or the file ends, and returns the number of bytes read.
    pub(crate) fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        let mut read = 0;
        while read < buffer.len() {
            match self.file.read_at(&mut buffer[read..], at + read as u64) {
                Ok(0) => break,
                Ok(more) => read += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(read)
    }
    pub(crate) fn truncate(&mut self, length: u64) -> io::Result<()> {
        if length < self.length {
            self.file.set_len(length)?;
            self.quota.release(self.length - length);
            self.length = length;
        }
        Ok(())
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        self.quota.release(self.length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_files_share_a_quota_and_release_it() {
        static SMALL: DiskQuota = DiskQuota::new(100);
        let mut one = TemporaryFile::with_quota(&SMALL).expect("a temporary directory");
        let mut other = TemporaryFile::with_quota(&SMALL).expect("a temporary directory");
        one.write_at(&[1; 60], 0).expect("there is room");
        // Overwriting existing bytes uses no more quota.
        one.write_at(&[2; 60], 0).expect("there is room");
        let full = |result: io::Result<()>| result.map_err(|error| error.kind());
        assert_eq!(full(other.write_at(&[3; 41], 0)), Err(io::ErrorKind::StorageFull));
        one.truncate(50).expect("it can be cut");
        other.write_at(&[3; 41], 0).expect("there is room again");
        drop(one);
        other.write_at(&[4; 59], 41).expect("all of it is free");
        let mut buffer = [0; 70];
        assert_eq!(other.read_at(&mut buffer, 40).expect("it can be read"), 60);
        assert_eq!((buffer[0], buffer[1], buffer[60]), (3, 4, 0));
    }
}

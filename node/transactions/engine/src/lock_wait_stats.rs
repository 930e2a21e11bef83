//! Counts row lock waits for metrics and status variables.

use node_locks::runtime;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The row lock requests that had to wait.
#[derive(Debug, Default)]
pub struct LockWaitStats {
    count: AtomicU64,
    total_us: AtomicU64,
}

impl LockWaitStats {
    /// Counts a wait that began at `since`. Its duration is added when the result is dropped.
    pub(crate) fn begin(&self, since: Instant) -> LockWait<'_> {
        self.count.fetch_add(1, Ordering::Relaxed);
        LockWait { stats: self, since }
    }
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
    /// Returns the total duration of the waits that have ended.
    pub fn total(&self) -> Duration {
        Duration::from_micros(self.total_us.load(Ordering::Relaxed))
    }
}

/// A lock wait in progress.
pub(crate) struct LockWait<'a> {
    stats: &'a LockWaitStats,
    since: Instant,
}

impl Drop for LockWait<'_> {
    fn drop(&mut self) {
        self.stats.total_us.fetch_add(
            u64::try_from(runtime::elapsed(self.since).as_micros()).unwrap_or(u64::MAX),
            Ordering::Relaxed,
        );
    }
}

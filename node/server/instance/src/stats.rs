//! Statistics about statements and commits, which the instance exports as metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node_locks::Mutex;

/// The upper bounds of a histogram's buckets, in microseconds. A further bucket has no upper bound.
const BUCKET_BOUNDS_US: [u64; 14] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 2_500_000,
    10_000_000, 60_000_000,
];

fn microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// A histogram of durations that takes no lock, because every statement updates one.
#[derive(Debug, Default)]
pub struct LatencyHistogram {
    counts: [AtomicU64; BUCKET_BOUNDS_US.len() + 1],
    total_us: AtomicU64,
}

impl LatencyHistogram {
    /// Records `count` operations that each took `duration`.
    pub(crate) fn record(&self, duration: Duration, count: u64) {
        let micros = microseconds(duration);
        let bucket = BUCKET_BOUNDS_US.partition_point(|bound| *bound < micros);
        self.counts[bucket].fetch_add(count, Ordering::Relaxed);
        self.total_us.fetch_add(micros.saturating_mul(count), Ordering::Relaxed);
    }
    /// Returns the sum of all durations, in microseconds.
    pub fn total_us(&self) -> u64 {
        self.total_us.load(Ordering::Relaxed)
    }
    /// Returns each bucket's upper bound in seconds and its count, which is not cumulative.
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let bounds = BUCKET_BOUNDS_US.iter().map(|bound| *bound as f64 / 1e6).chain([f64::INFINITY]);
        bounds.zip(self.counts.iter().map(|count| count.load(Ordering::Relaxed))).collect()
    }
}

/// The durations and errors of the statements that clients have sent.
#[derive(Debug, Default)]
pub struct StatementStats {
    pub latency: LatencyHistogram,
    errors: Mutex<BTreeMap<u16, u64>>,
}

impl StatementStats {
    /// The application chooses the code of a SIGNAL, so the number of codes needs a limit.
    const ERROR_CODES_MAX: usize = 100;

    pub(crate) fn record_error(&self, code: u16) {
        let mut errors = self.errors.lock();
        let has_room = errors.len() < Self::ERROR_CODES_MAX || errors.contains_key(&code);
        *errors.entry(if has_room { code } else { 0 }).or_default() += 1;
    }
    /// Returns the number of failed statements by MySQL error code. Code 0 counts those beyond the limit.
    pub fn errors(&self) -> BTreeMap<u16, u64> {
        self.errors.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_includes_its_upper_bound() {
        let histogram = LatencyHistogram::default();
        for (micros, count) in [(0, 1), (250, 2), (251, 4), (61_000_000, 1)] {
            histogram.record(Duration::from_micros(micros), count);
        }
        let used: Vec<_> = histogram.buckets().into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(used, [(0.00025, 3), (0.0005, 4), (f64::INFINITY, 1)]);
        assert_eq!(histogram.total_us(), 61_001_504);
    }

    #[test]
    fn error_codes_beyond_the_limit_share_one_counter() {
        let stats = StatementStats::default();
        (1..=150).chain([7]).for_each(|code| stats.record_error(code));
        let errors = stats.errors();
        assert_eq!((errors.len(), errors[&7], errors[&0]), (101, 2, 50));
    }
}

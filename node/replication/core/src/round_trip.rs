//! Derives a timeout from measured round trips, as TCP does for retransmissions (RFC 6298).
//!
//! The timeouts in question start extra work, such as a second voting round. With a fixed timeout, a slow
//! host would do that work for every commit and become slower still.

use crate::coordinator::Millis;

/// The timeout on a fast host, and before the first measurement.
pub(crate) const TIMEOUT_MIN_MS: Millis = 10;
/// The timeout's upper limit, which bounds the delay when a process has really stopped.
pub(crate) const TIMEOUT_MAX_MS: Millis = 100;
const MICROS_PER_MS: u64 = 1_000;

/// Moving averages of a round trip's duration and of its deviation.
#[derive(Debug, Default)]
pub(crate) struct RoundTripEstimator {
    mean_us: u64,
    deviation_us: u64,
}

impl RoundTripEstimator {
    pub(crate) fn record(&mut self, round_trip: Millis) {
        // Limit the sample, so that one outage does not raise the timeout for many later round trips.
        let sample_us = round_trip.min(TIMEOUT_MAX_MS) * MICROS_PER_MS;
        self.deviation_us = (3 * self.deviation_us + self.mean_us.abs_diff(sample_us)) / 4;
        self.mean_us = (7 * self.mean_us + sample_us) / 8;
    }
    /// Returns a duration that few round trips exceed.
    pub(crate) fn timeout(&self) -> Millis {
        ((2 * self.mean_us + 4 * self.deviation_us) / MICROS_PER_MS).clamp(TIMEOUT_MIN_MS, TIMEOUT_MAX_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_follows_the_round_trips_within_its_limits() {
        let mut estimator = RoundTripEstimator::default();
        let mut timeout_after = |count, round_trip| {
            (0..count).for_each(|_| estimator.record(round_trip));
            estimator.timeout()
        };
        assert_eq!(timeout_after(50, 1), TIMEOUT_MIN_MS);
        assert!(timeout_after(1, 20) > 20, "one slow round trip raises the timeout");
        assert!((39..=41).contains(&timeout_after(50, 20)));
        assert_eq!(timeout_after(1, 60_000), TIMEOUT_MAX_MS);
        assert_eq!(timeout_after(40, 1), TIMEOUT_MIN_MS);
    }
}

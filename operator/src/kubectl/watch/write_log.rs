//! Records the outcomes of the `watch` command's writes, and describes them. All times are measured from the
//! first attempt to write.

use std::collections::BTreeSet;
use std::time::Duration;

/// A gap of this length is reported even if no write failed.
const STALL_THRESHOLD: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct WriteLog {
    acknowledged: Vec<u64>,
    /// The instance that acknowledged the latest write, and the time of that write.
    last_write: Option<(String, Duration)>,
    /// The distinct errors since the latest acknowledged write.
    recent_errors: BTreeSet<String>,
    failed_attempts: u64,
    longest_gap: Duration,
}

impl WriteLog {
    /// Returns the IDs of the acknowledged rows.
    pub(super) fn acknowledged(&self) -> &[u64] {
        &self.acknowledged
    }

    /// Records an acknowledged write. Returns a line to print if the write is the first one or ends a gap.
    pub(super) fn record_write(&mut self, id: u64, instance: &str, now: Duration) -> Option<String> {
        self.acknowledged.push(id);
        let had_errors = !std::mem::take(&mut self.recent_errors).is_empty();
        let Some((_, previous)) = self.last_write.replace((instance.to_owned(), now)) else {
            return Some(format!("writing to {instance}"));
        };
        let gap = now - previous;
        self.longest_gap = self.longest_gap.max(gap);
        (had_errors || gap >= STALL_THRESHOLD)
            .then(|| format!("writing to {instance} after a gap of {} ms", gap.as_millis()))
    }

    /// Records a failed attempt. Returns a line to print, unless the same error has occurred in this gap.
    pub(super) fn record_error(&mut self, message: String) -> Option<String> {
        self.failed_attempts += 1;
        self.recent_errors.insert(message.clone()).then_some(message)
    }

    /// Returns the length of the current gap if the latest attempt failed.
    fn open_gap(&self, now: Duration) -> Option<Duration> {
        let since = self.last_write.as_ref().map_or(Duration::ZERO, |(_, time)| *time);
        (!self.recent_errors.is_empty()).then(|| now.saturating_sub(since))
    }

    /// Returns the text of the live line.
    pub(super) fn current_state(&self, now: Duration) -> String {
        let state = match (self.open_gap(now), &self.last_write) {
            (None, Some((instance, _))) => format!("{instance} is responding"),
            (gap, _) => format!("no write for {} ms", gap.unwrap_or(now).as_millis()),
        };
        format!(
            "{state} (rows: {}, longest gap: {} ms)",
            self.acknowledged.len(),
            self.longest_gap.as_millis()
        )
    }

    pub(super) fn summary(&self, now: Duration) -> String {
        let longest_gap = match self.open_gap(now).filter(|gap| *gap > self.longest_gap) {
            Some(gap) => format!("at least {} ms (writes had not resumed)", gap.as_millis()),
            None => format!("{} ms", self.longest_gap.as_millis()),
        };
        let (rows, failed) = (self.acknowledged.len(), self.failed_attempts);
        format!("Acknowledged rows: {rows}\nFailed attempts: {failed}\nLongest gap: {longest_gap}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_and_gaps_are_reported_once() {
        let (mut log, ms) = (WriteLog::default(), Duration::from_millis);
        let lost = || "shop-0: connection lost".to_owned();
        assert_eq!(log.record_write(1, "shop-0", ms(900)).unwrap(), "writing to shop-0");
        assert_eq!(log.record_write(2, "shop-0", ms(910)), None);
        assert_eq!([log.record_error(lost()), log.record_error(lost())], [Some(lost()), None]);
        assert_eq!(log.current_state(ms(1000)), "no write for 90 ms (rows: 2, longest gap: 10 ms)");
        assert_eq!(
            log.record_write(5, "shop-1", ms(1110)).unwrap(),
            "writing to shop-1 after a gap of 200 ms"
        );
        assert_eq!(
            log.record_write(6, "shop-1", ms(1710)).unwrap(),
            "writing to shop-1 after a gap of 600 ms"
        );
        assert_eq!(log.current_state(ms(1710)), "shop-1 is responding (rows: 4, longest gap: 600 ms)");
        assert_eq!(log.acknowledged(), [1, 2, 5, 6]);
        assert_eq!(log.summary(ms(1720)), "Acknowledged rows: 4\nFailed attempts: 2\nLongest gap: 600 ms");

        assert_eq!(log.record_error(lost()), Some(lost()));
        assert!(log.summary(ms(5710)).ends_with("at least 4000 ms (writes had not resumed)"));
    }
}

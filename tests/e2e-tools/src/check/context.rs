//! State shared by all clients of a run: the clock, the stop signal and the counters.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, OnceLock};
use std::time::{Duration, Instant};

use consistency_checker::{ClientOutcome, Micros};

use super::clients::liveness::ProbeCommits;
use super::progress::{Workload, WorkloadProgress};

/// How many distinct messages are kept per unexpected error code.
const ERROR_MESSAGES_MAX: usize = 3;
/// The most transactions in a run. The limit bounds the memory for the history, the size of the tables and the
/// time for the checks.
const TRANSACTIONS_MAX: u64 = 3_000_000;
/// Throttled clients all resume at a multiple of this interval, so that their transactions still overlap.
const BURST_MICROS: Micros = 100_000;

/// State shared by the clients and the fault injector of one run.
#[derive(Debug)]
pub(crate) struct RunContext {
    pub(crate) seed: u64,
    pub(crate) probe_commits: ProbeCommits,
    began: OnceLock<Instant>,
    /// The time over which [`TRANSACTIONS_MAX`] transactions are spread, or 0 for no limit.
    planned_micros: Micros,
    /// End time of the run, or `Micros::MAX` while it is running.
    finished: AtomicU64,
    over: Mutex<bool>,
    ended: Condvar,
    connections: AtomicU64,
    row_ids: AtomicU64,
    counts: [AtomicU64; 3],
    progress: Mutex<WorkloadProgress>,
    stalls: Vec<CommitStallTracker>,
    errors_by_code: Mutex<BTreeMap<u16, (u64, Vec<String>)>>,
    violations: Mutex<Vec<String>>,
}

/// The time of a client's last commit, and its longest time without a commit.
#[derive(Debug, Default)]
struct CommitStallTracker {
    last: AtomicU64,
    longest: AtomicU64,
}

impl RunContext {
    pub(crate) fn new(seed: u64, clients: usize) -> RunContext {
        RunContext {
            seed,
            probe_commits: ProbeCommits::default(),
            began: OnceLock::new(),
            planned_micros: 0,
            finished: AtomicU64::new(Micros::MAX),
            over: Mutex::new(false),
            ended: Condvar::new(),
            connections: AtomicU64::new(0),
            row_ids: AtomicU64::new(1),
            counts: Default::default(),
            progress: Mutex::default(),
            stalls: (0..clients).map(|_| CommitStallTracker::default()).collect(),
            errors_by_code: Mutex::default(),
            violations: Mutex::default(),
        }
    }

    /// Limits the rate of transactions, so that a run of this duration has a history of bounded size.
    pub(crate) fn with_duration(self, seconds: u64) -> RunContext {
        RunContext { planned_micros: seconds * 1_000_000, ..self }
    }

    /// The first call starts the clock, so that the set-up does not count as a stall.
    pub(crate) fn now(&self) -> Micros {
        Micros::try_from(self.began.get_or_init(Instant::now).elapsed().as_micros())
            .expect("the run's duration fits in u64 microseconds")
    }

    /// Sleeps for `time` or until the run ends. Returns true if the run has ended.
    pub(crate) fn wait(&self, time: Duration) -> bool {
        let over = self.over.lock().expect("the mutex is not poisoned");
        let waited = self.ended.wait_timeout_while(over, time, |over| !*over);
        *waited.expect("the mutex is not poisoned").0
    }

    /// Pauses a client between two transactions, for at least `pace`. Returns true if the run has ended.
    pub(crate) fn wait_for_turn(&self, pace: Duration) -> bool {
        self.wait(pace.max(self.throttle_delay(self.now())))
    }

    fn throttle_delay(&self, now: Micros) -> Duration {
        let due = self.counts().iter().sum::<u64>() * self.planned_micros / TRANSACTIONS_MAX;
        Duration::from_micros((due - due % BURST_MICROS).saturating_sub(now))
    }

    pub(crate) fn finish(&self) {
        self.finished.store(self.now(), Ordering::Relaxed);
        *self.over.lock().expect("the mutex is not poisoned") = true;
        self.ended.notify_all();
    }

    pub(crate) fn is_finished(&self) -> bool {
        *self.over.lock().expect("the mutex is not poisoned")
    }

    pub(crate) fn next_connection(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns an ID that no other call returns.
    pub(crate) fn next_row_id(&self) -> u64 {
        self.row_ids.fetch_add(1, Ordering::Relaxed)
    }

    /// Counts the outcome of a client's transaction, and updates the client's longest time without a commit.
    pub(crate) fn record_outcome(&self, client: u32, outcome: ClientOutcome) {
        self.counts[outcome as usize].fetch_add(1, Ordering::Relaxed);
        if outcome == ClientOutcome::Committed {
            let (now, stall) = (self.now(), &self.stalls[client as usize]);
            let gap = now.saturating_sub(stall.last.swap(now, Ordering::Relaxed));
            stall.longest.fetch_max(gap, Ordering::Relaxed);
        }
    }

    /// Counts the outcome of a transaction that writes. A commit is also progress of the workload.
    pub(crate) fn record_write(&self, client: u32, workload: Workload, outcome: ClientOutcome) {
        self.record_outcome(client, outcome);
        if outcome == ClientOutcome::Committed {
            self.record_progress(workload);
        }
    }

    pub(crate) fn record_progress(&self, workload: Workload) {
        self.progress.lock().expect("the mutex is not poisoned").record_commit(workload);
    }

    pub(crate) fn progress(&self) -> WorkloadProgress {
        *self.progress.lock().expect("the mutex is not poisoned")
    }

    /// Returns the numbers of committed, rejected and unknown transactions.
    pub(crate) fn counts(&self) -> [u64; 3] {
        [ClientOutcome::Committed, ClientOutcome::Refused, ClientOutcome::Unknown]
            .map(|outcome| self.counts[outcome as usize].load(Ordering::Relaxed))
    }

    /// Returns each client's longest time without a commit, including the time since its last commit.
    pub(crate) fn stalls(&self) -> Vec<Duration> {
        let now = self.now().min(self.finished.load(Ordering::Relaxed));
        let longest = |stall: &CommitStallTracker| {
            let lasting = now.saturating_sub(stall.last.load(Ordering::Relaxed));
            Duration::from_micros(lasting.max(stall.longest.load(Ordering::Relaxed)))
        };
        self.stalls.iter().map(longest).collect()
    }

    /// Records an error that applications are not expected to handle.
    pub(crate) fn record_unexpected_error(&self, code: u16, text: &str) {
        let mut others = self.errors_by_code.lock().expect("the mutex is not poisoned");
        let (count, texts) = others.entry(code).or_default();
        *count += 1;
        if texts.len() < ERROR_MESSAGES_MAX && !texts.iter().any(|known| known == text) {
            texts.push(text.to_owned());
        }
    }

    pub(crate) fn unexpected_errors(&self) -> BTreeMap<u16, (u64, Vec<String>)> {
        self.errors_by_code.lock().expect("the mutex is not poisoned").clone()
    }

    /// Records a consistency violation that was detected during the test run, rather than by checking the
    /// history afterwards.
    pub(crate) fn record_violation(&self, text: String) {
        self.violations.lock().expect("the mutex is not poisoned").push(text);
    }

    pub(crate) fn violations(&self) -> Vec<String> {
        self.violations.lock().expect("the mutex is not poisoned").clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_pause_only_when_they_are_ahead_of_the_transaction_limit() {
        let context = RunContext::new(1, 1).with_duration(1_800);
        context.counts[0].store(TRANSACTIONS_MAX / 2, Ordering::Relaxed);
        assert_eq!(context.throttle_delay(899_000_000), Duration::from_secs(1));
        assert_eq!(context.throttle_delay(900_000_000), Duration::ZERO);
    }
}

//! Statement instrumentation: each session's current and recent statements, and aggregate summaries.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use foldhash::HashMap;
use node_locks::Mutex;

use super::{Digest, PerformanceSchema};

/// Maximum stored statement length (`performance_schema_max_sql_text_length`).
const MAX_SQL_TEXT_BYTES: usize = 1024;
/// Statements retained per session (`performance_schema_events_statements_history_size`).
const HISTORY_SIZE: usize = 10;
const HISTORY_LONG_SIZE: usize = 10_000;
/// `performance_schema_digests_size`. Any further digests are aggregated in one overflow row.
const MAX_DIGESTS: usize = 10_000;
/// Number of latency histogram buckets. Each doubling of the latency in microseconds spans four buckets.
const LATENCY_BUCKETS: usize = 128;

/// The error and row counts of a finished statement.
#[derive(Clone, Debug, Default)]
pub struct StatementOutcome {
    /// Error number, SQLSTATE and message.
    pub error: Option<(u16, String, String)>,
    pub warnings: u64,
    pub rows_affected: u64,
    pub rows_sent: u64,
    pub rows_examined: u64,
    /// Number of full table scans.
    pub full_scans: u64,
}

/// A running or finished statement.
#[derive(Clone, Debug, Default)]
pub struct StatementEvent {
    pub number: u64,
    pub name: &'static str,
    pub text: String,
    pub digest: Option<Arc<Digest>>,
    pub schema: Option<String>,
    /// Start time, relative to instance startup.
    pub start_offset: Duration,
    /// `None` while the statement is running.
    pub duration: Option<Duration>,
    pub outcome: StatementOutcome,
}

/// Aggregated counters for a group of statements.
#[derive(Clone, Debug, Default)]
pub struct StatementTotals {
    pub count: u64,
    pub total_time: Duration,
    pub min_time: Duration,
    pub max_time: Duration,
    pub errors: u64,
    pub warnings: u64,
    pub rows_affected: u64,
    pub rows_sent: u64,
    pub rows_examined: u64,
    /// Number of statements that performed a full table scan.
    pub without_index: u64,
    pub full_scans: u64,
}

impl StatementTotals {
    fn add(&mut self, duration: Duration, outcome: &StatementOutcome) {
        let (errors, scanned) = (u64::from(outcome.error.is_some()), u64::from(outcome.full_scans > 0));
        self.merge(&StatementTotals {
            count: 1,
            total_time: duration,
            min_time: duration,
            max_time: duration,
            errors,
            warnings: outcome.warnings,
            rows_affected: outcome.rows_affected,
            rows_sent: outcome.rows_sent,
            rows_examined: outcome.rows_examined,
            without_index: scanned,
            full_scans: outcome.full_scans,
        });
    }
    pub fn merge(&mut self, other: &StatementTotals) {
        self.min_time = if self.count == 0 { other.min_time } else { self.min_time.min(other.min_time) };
        self.max_time = self.max_time.max(other.max_time);
        self.total_time += other.total_time;
        for (sum, more) in [
            (&mut self.count, other.count),
            (&mut self.errors, other.errors),
            (&mut self.warnings, other.warnings),
            (&mut self.rows_affected, other.rows_affected),
            (&mut self.rows_sent, other.rows_sent),
            (&mut self.rows_examined, other.rows_examined),
            (&mut self.without_index, other.without_index),
            (&mut self.full_scans, other.full_scans),
        ] {
            *sum += more;
        }
    }
}

/// Statistics for one digest in one database.
#[derive(Clone, Debug)]
pub struct DigestSummary {
    pub schema: Option<String>,
    /// `None` for the overflow row, which collects statements once the digest table is full.
    pub digest: Option<Arc<Digest>>,
    pub totals: StatementTotals,
    /// Unix time in microseconds.
    pub first_seen: i64,
    pub last_seen: i64,
    /// The text, end time and duration of the slowest statement.
    pub sample: (String, i64, Duration),
    latency_histogram: Box<[u32; LATENCY_BUCKETS]>,
}

fn latency_bucket(duration: Duration) -> usize {
    let micros = duration.as_micros().max(1) as f64;
    ((micros.log2() * 4.0) as usize).min(LATENCY_BUCKETS - 1)
}

impl DigestSummary {
    /// Estimates the duration within which the given fraction of the statements completed.
    pub fn quantile(&self, fraction: f64) -> Duration {
        let rank = (self.totals.count as f64 * fraction).ceil() as u64;
        let mut so_far = 0;
        let found = self.latency_histogram.iter().position(|count| {
            so_far += u64::from(*count);
            so_far >= rank
        });
        let upper = |step: usize| Duration::from_secs_f64(((step + 1) as f64 / 4.0).exp2() / 1e6);
        found.map_or(self.totals.max_time, upper)
    }
}

#[derive(Default)]
struct ThreadStatements {
    last_event_id: u64,
    current: StatementEvent,
    history: VecDeque<StatementEvent>,
    totals: HashMap<&'static str, StatementTotals>,
}

/// The instrumentation state of a client session.
pub struct InstrumentedThread {
    pub id: u64,
    pub user: String,
    pub host: String,
    /// Connection attributes sent by the client.
    pub attributes: Mutex<Vec<(String, String)>>,
    /// Whether the `INSTRUMENTED` and `HISTORY` columns of `performance_schema.threads` are turned off for
    /// this session.
    disabled: [AtomicBool; 2],
    inner: Mutex<ThreadStatements>,
}

impl InstrumentedThread {
    pub fn is_enabled(&self, history: bool) -> bool {
        !self.disabled[usize::from(history)].load(Ordering::Relaxed)
    }
    pub fn current(&self) -> StatementEvent {
        self.inner.lock().current.clone()
    }
    pub fn history(&self) -> Vec<StatementEvent> {
        self.inner.lock().history.iter().cloned().collect()
    }
    pub fn totals(&self) -> HashMap<&'static str, StatementTotals> {
        self.inner.lock().totals.clone()
    }
    /// Sets the event name and digest of the running statement once they are known.
    pub fn set_current_statement(&self, name: &'static str, digest: Option<&Arc<Digest>>) {
        let mut inner = self.inner.lock();
        inner.current.name = name;
        inner.current.digest = digest.cloned();
    }
}

/// Totals over an account's sessions.
#[derive(Clone, Default)]
struct AccountTotals {
    connections: u64,
    totals: HashMap<&'static str, StatementTotals>,
}

/// How often an error was raised, and its first and last time in Unix microseconds.
#[derive(Clone, Debug)]
pub struct ErrorSummary {
    pub sqlstate: String,
    pub count: u64,
    pub first_seen: i64,
    pub last_seen: i64,
}

/// User and host, current and total connections, and statement totals by event name.
pub(super) type AccountSummary = ((String, String), (u64, u64), HashMap<&'static str, StatementTotals>);

/// Identifies a row of the statement digest summary: the database name and the digest hash.
type DigestKey = (Option<String>, Option<Arc<str>>);

/// Statement statistics for the whole instance.
pub struct StatementStats {
    started_at: Instant,
    threads: Mutex<HashMap<u64, Arc<InstrumentedThread>>>,
    /// Totals of closed sessions, by user and host.
    closed_sessions: Mutex<HashMap<(String, String), AccountTotals>>,
    digests: Mutex<HashMap<DigestKey, DigestSummary>>,
    /// Error summaries by error number.
    errors: Mutex<BTreeMap<u16, ErrorSummary>>,
    history_long: Mutex<VecDeque<(u64, StatementEvent)>>,
}

impl Default for StatementStats {
    fn default() -> Self {
        Self {
            started_at: Instant::now(),
            threads: Mutex::default(),
            closed_sessions: Mutex::default(),
            digests: Mutex::default(),
            errors: Mutex::default(),
            history_long: Mutex::default(),
        }
    }
}

impl StatementStats {
    /// Registers a session until [`StatementStats::unregister_thread`] is called.
    pub fn register_thread(&self, id: u64, user: &str, host: &str) -> Arc<InstrumentedThread> {
        let thread = Arc::new(InstrumentedThread {
            id,
            user: user.to_owned(),
            host: host.to_owned(),
            attributes: Mutex::default(),
            disabled: Default::default(),
            inner: Mutex::default(),
        });
        self.threads.lock().insert(id, thread.clone());
        thread
    }
    pub fn unregister_thread(&self, thread: &Arc<InstrumentedThread>) {
        let mut threads = self.threads.lock();
        // COM_CHANGE_USER registers a new thread with the same ID before it unregisters this one.
        if threads.get(&thread.id).is_some_and(|known| Arc::ptr_eq(known, thread)) {
            threads.remove(&thread.id);
        }
        drop(threads);
        let mut ended = self.closed_sessions.lock();
        let account = ended.entry((thread.user.clone(), thread.host.clone())).or_default();
        account.connections += 1;
        for (name, totals) in &thread.inner.lock().totals {
            account.totals.entry(name).or_default().merge(totals);
        }
    }
    pub fn begin_statement(
        &self,
        thread: &InstrumentedThread,
        sql: &str,
        schema: Option<&String>,
        now: Instant,
    ) {
        let mut inner = thread.inner.lock();
        inner.last_event_id += 1;
        let text = sql[..sql.floor_char_boundary(MAX_SQL_TEXT_BYTES)].to_owned();
        inner.current = StatementEvent {
            number: inner.last_event_id,
            name: "statement/sql/error",
            text,
            schema: schema.cloned(),
            start_offset: now.saturating_duration_since(self.started_at),
            ..StatementEvent::default()
        };
    }
    pub fn end_statement(
        &self,
        thread: &InstrumentedThread,
        duration: Duration,
        outcome: StatementOutcome,
        now_micros: i64,
        config: &PerformanceSchema,
    ) {
        let mut inner = thread.inner.lock();
        let name = inner.current.name;
        if let Some((number, sqlstate, _)) = &outcome.error {
            self.record_error(*number, sqlstate, now_micros);
        }
        inner.totals.entry(name).or_default().add(duration, &outcome);
        (inner.current.duration, inner.current.outcome) = (Some(duration), outcome);
        if config.setup.history.load(Ordering::Relaxed) && thread.is_enabled(true) {
            if inner.history.len() == HISTORY_SIZE {
                inner.history.pop_front();
            }
            let event = inner.current.clone();
            inner.history.push_back(event);
        }
        if config.setup.history_long.load(Ordering::Relaxed) {
            let mut long = self.history_long.lock();
            if long.len() == HISTORY_LONG_SIZE {
                long.pop_front();
            }
            long.push_back((thread.id, inner.current.clone()));
        }
        if inner.current.digest.is_some() && config.setup.digests.load(Ordering::Relaxed) {
            self.record_digest(&inner.current, duration, now_micros);
        }
    }
    fn record_error(&self, number: u16, sqlstate: &str, now: i64) {
        let mut errors = self.errors.lock();
        let first =
            || ErrorSummary { sqlstate: sqlstate.to_owned(), count: 0, first_seen: now, last_seen: now };
        let error = errors.entry(number).or_insert_with(first);
        error.count += 1;
        error.last_seen = now;
    }
    /// Returns the error summaries by error number.
    pub fn errors(&self) -> BTreeMap<u16, ErrorSummary> {
        self.errors.lock().clone()
    }
    fn record_digest(&self, event: &StatementEvent, duration: Duration, now_micros: i64) {
        let mut all = self.digests.lock();
        let number = event.digest.as_ref().map(|digest| digest.hash.clone());
        let mut key = (event.schema.clone(), number);
        if all.len() >= MAX_DIGESTS && !all.contains_key(&key) {
            key = (None, None);
        }
        let digest = key.1.is_some().then(|| event.digest.clone()).flatten();
        let summary = all.entry(key).or_insert_with_key(|(schema, _)| DigestSummary {
            schema: schema.clone(),
            digest,
            totals: StatementTotals::default(),
            first_seen: now_micros,
            last_seen: now_micros,
            sample: (String::new(), 0, Duration::ZERO),
            latency_histogram: Box::new([0; LATENCY_BUCKETS]),
        });
        summary.totals.add(duration, &event.outcome);
        summary.last_seen = now_micros;
        summary.latency_histogram[latency_bucket(duration)] += 1;
        if duration >= summary.sample.2 {
            summary.sample = (event.text.clone(), now_micros, duration);
        }
    }
    pub fn threads(&self) -> Vec<Arc<InstrumentedThread>> {
        let mut all: Vec<_> = self.threads.lock().values().cloned().collect();
        all.sort_by_key(|thread| thread.id);
        all
    }
    pub fn thread(&self, id: u64) -> Option<Arc<InstrumentedThread>> {
        self.threads.lock().get(&id).cloned()
    }
    /// Returns the time since a statement started.
    pub fn age(&self, event: &StatementEvent) -> Duration {
        self.started_at.elapsed().saturating_sub(event.start_offset)
    }
    /// Applies an UPDATE of `performance_schema.threads`. Returns whether the value changed.
    pub fn set_thread_option(&self, id: u64, column: &str, on: bool) -> bool {
        let thread = self.thread(id);
        thread.is_some_and(|it| {
            it.disabled[usize::from(column == "HISTORY")].swap(!on, Ordering::Relaxed) == on
        })
    }
    /// Returns the most recent statements of all sessions, with their connection IDs.
    pub fn long_history(&self) -> Vec<(u64, StatementEvent)> {
        self.history_long.lock().iter().cloned().collect()
    }
    pub fn digests(&self) -> Vec<DigestSummary> {
        self.digests.lock().values().cloned().collect()
    }
    pub fn accounts(&self) -> Vec<AccountSummary> {
        let mut all: HashMap<(String, String), (u64, AccountTotals)> = self
            .closed_sessions
            .lock()
            .iter()
            .map(|(account, ended)| (account.clone(), (0, ended.clone())))
            .collect();
        for thread in self.threads() {
            let (now, so_far) = all.entry((thread.user.clone(), thread.host.clone())).or_default();
            *now += 1;
            so_far.connections += 1;
            for (name, totals) in thread.totals() {
                so_far.totals.entry(name).or_default().merge(&totals);
            }
        }
        let mut all: Vec<_> = all
            .into_iter()
            .map(|(account, (now, ended))| (account, (now, ended.connections), ended.totals))
            .collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }
    /// Resets the statistics shown by one of the `performance_schema` statement tables. Returns false for any
    /// other table.
    pub fn truncate_table(&self, table: &str) -> bool {
        match table {
            "events_statements_summary_by_digest" => self.digests.lock().clear(),
            "events_statements_history_long" => self.history_long.lock().clear(),
            "events_statements_history" => {
                self.threads().iter().for_each(|thread| thread.inner.lock().history.clear());
            }
            table if table.starts_with("events_statements_summary") => {
                self.threads().iter().for_each(|thread| thread.inner.lock().totals.clear());
                self.closed_sessions.lock().values_mut().for_each(|ended| ended.totals.clear());
            }
            "events_errors_summary_global_by_error" => self.errors.lock().clear(),
            "accounts" | "users" | "hosts" => self.closed_sessions.lock().clear(),
            _ => return false,
        }
        true
    }
}

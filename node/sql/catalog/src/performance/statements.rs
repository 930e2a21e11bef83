//! Statements: what each session is at and was at last, and the sums of all.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use node_locks::Mutex;

use super::{Digest, Performance};

/// Longest text that is kept of a statement (`performance_schema_max_sql_text_length`), in bytes.
const TEXT_MAX: usize = 1024;
/// Statements kept of each session, and of all (`performance_schema_events_statements_history_size` and `…_long_size`).
const HISTORY: usize = 10;
const HISTORY_LONG: usize = 10_000;
/// `performance_schema_digests_size`: all others count together.
const DIGESTS_MAX: usize = 10_000;
/// Durations are counted in steps of a quarter of a power of two of microseconds.
const STEPS: usize = 128;

/// What came of a statement.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Number, SQLSTATE and text.
    pub error: Option<(u16, String, String)>,
    pub warnings: u64,
    pub affected: u64,
    pub sent: u64,
    pub examined: u64,
    /// Tables read as a whole.
    pub scans: u64,
}

/// A statement, which may be under way.
#[derive(Clone, Debug, Default)]
pub struct Event {
    pub number: u64,
    pub name: &'static str,
    pub text: String,
    pub digest: Option<Arc<Digest>>,
    pub schema: Option<String>,
    /// Since the instance has begun.
    pub begun: Duration,
    /// `None` while it is under way.
    pub took: Option<Duration>,
    pub outcome: Outcome,
}

/// Sums of statements.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    pub count: u64,
    pub took: Duration,
    pub least: Duration,
    pub most: Duration,
    pub errors: u64,
    pub warnings: u64,
    pub affected: u64,
    pub sent: u64,
    pub examined: u64,
    /// Statements that have read a table as a whole.
    pub without_index: u64,
    pub scans: u64,
}

impl Totals {
    fn add(&mut self, took: Duration, outcome: &Outcome) {
        let (errors, whole) = (u64::from(outcome.error.is_some()), u64::from(outcome.scans > 0));
        self.merge(&Totals {
            count: 1,
            took,
            least: took,
            most: took,
            errors,
            warnings: outcome.warnings,
            affected: outcome.affected,
            sent: outcome.sent,
            examined: outcome.examined,
            without_index: whole,
            scans: outcome.scans,
        });
    }
    pub fn merge(&mut self, other: &Totals) {
        self.least = if self.count == 0 { other.least } else { self.least.min(other.least) };
        self.most = self.most.max(other.most);
        self.took += other.took;
        for (sum, more) in [
            (&mut self.count, other.count),
            (&mut self.errors, other.errors),
            (&mut self.warnings, other.warnings),
            (&mut self.affected, other.affected),
            (&mut self.sent, other.sent),
            (&mut self.examined, other.examined),
            (&mut self.without_index, other.without_index),
            (&mut self.scans, other.scans),
        ] {
            *sum += more;
        }
    }
}

/// The statements of one digest in one database.
#[derive(Clone, Debug)]
pub struct Summary {
    pub schema: Option<String>,
    /// `None`: of all that came when there was no room for another.
    pub digest: Option<Arc<Digest>>,
    pub totals: Totals,
    /// Microseconds since 1970.
    pub first_seen: i64,
    pub last_seen: i64,
    /// The one that took longest.
    pub sample: (String, i64, Duration),
    steps: Box<[u32; STEPS]>,
}

fn step_of(took: Duration) -> usize {
    let micros = took.as_micros().max(1) as f64;
    ((micros.log2() * 4.0) as usize).min(STEPS - 1)
}

impl Summary {
    /// Which share of them took no longer than that.
    pub fn quantile(&self, share: f64) -> Duration {
        let wanted = (self.totals.count as f64 * share).ceil() as u64;
        let mut so_far = 0;
        let found = self.steps.iter().position(|count| {
            so_far += u64::from(*count);
            so_far >= wanted
        });
        let upper = |step: usize| Duration::from_secs_f64(((step + 1) as f64 / 4.0).exp2() / 1e6);
        found.map_or(self.totals.most, upper)
    }
}

#[derive(Default)]
struct Inner {
    last: u64,
    current: Event,
    history: VecDeque<Event>,
    totals: HashMap<&'static str, Totals>,
}

/// A client's session.
pub struct Thread {
    pub id: u64,
    pub user: String,
    pub host: String,
    /// What the client has said of itself.
    pub attributes: Mutex<Vec<(String, String)>>,
    /// Whether its statements are measured, and which are kept (`INSTRUMENTED` and `HISTORY` of `threads`).
    off: [AtomicBool; 2],
    inner: Mutex<Inner>,
}

impl Thread {
    pub fn is_on(&self, history: bool) -> bool {
        !self.off[usize::from(history)].load(Ordering::Relaxed)
    }
    pub fn current(&self) -> Event {
        self.inner.lock().current.clone()
    }
    pub fn history(&self) -> Vec<Event> {
        self.inner.lock().history.iter().cloned().collect()
    }
    pub fn totals(&self) -> HashMap<&'static str, Totals> {
        self.inner.lock().totals.clone()
    }
    /// What the statement under way is, once that is known.
    pub fn know(&self, name: &'static str, digest: Option<&Arc<Digest>>) {
        let mut inner = self.inner.lock();
        inner.current.name = name;
        inner.current.digest = digest.cloned();
    }
}

/// An account's sessions that have ended.
#[derive(Clone, Default)]
struct Ended {
    connections: u64,
    totals: HashMap<&'static str, Totals>,
}

/// How often an error was raised, and when: microseconds since 1970.
#[derive(Clone, Debug)]
pub struct Raised {
    pub sqlstate: String,
    pub times: u64,
    pub first_seen: i64,
    pub last_seen: i64,
}

/// Of a user from a host: connections now and ever, and what their statements were.
pub(super) type Account = ((String, String), (u64, u64), HashMap<&'static str, Totals>);

/// The database and the number of a digest.
type Key = (Option<String>, Option<Arc<str>>);

/// All of them.
pub struct Statements {
    begun: Instant,
    threads: Mutex<HashMap<u64, Arc<Thread>>>,
    /// By user and host.
    ended: Mutex<HashMap<(String, String), Ended>>,
    digests: Mutex<HashMap<Key, Summary>>,
    /// By their numbers.
    errors: Mutex<BTreeMap<u16, Raised>>,
    long: Mutex<VecDeque<(u64, Event)>>,
}

impl Default for Statements {
    fn default() -> Self {
        Self {
            begun: Instant::now(),
            threads: Mutex::default(),
            ended: Mutex::default(),
            digests: Mutex::default(),
            errors: Mutex::default(),
            long: Mutex::default(),
        }
    }
}

impl Statements {
    /// A session begins. It is known until [`Statements::close`].
    pub fn open(&self, id: u64, user: &str, host: &str) -> Arc<Thread> {
        let thread = Arc::new(Thread {
            id,
            user: user.to_owned(),
            host: host.to_owned(),
            attributes: Mutex::default(),
            off: Default::default(),
            inner: Mutex::default(),
        });
        self.threads.lock().insert(id, thread.clone());
        thread
    }
    pub fn close(&self, thread: &Arc<Thread>) {
        let mut threads = self.threads.lock();
        // COM_CHANGE_USER opens another one of the same number before it closes this.
        if threads.get(&thread.id).is_some_and(|known| Arc::ptr_eq(known, thread)) {
            threads.remove(&thread.id);
        }
        drop(threads);
        let mut ended = self.ended.lock();
        let account = ended.entry((thread.user.clone(), thread.host.clone())).or_default();
        account.connections += 1;
        for (name, totals) in &thread.inner.lock().totals {
            account.totals.entry(name).or_default().merge(totals);
        }
    }
    pub fn begin(&self, thread: &Thread, sql: &str, schema: Option<&String>, now: Instant) {
        let mut inner = thread.inner.lock();
        inner.last += 1;
        let text = sql[..sql.floor_char_boundary(TEXT_MAX)].to_owned();
        inner.current = Event {
            number: inner.last,
            name: "statement/sql/error",
            text,
            schema: schema.cloned(),
            begun: now.saturating_duration_since(self.begun),
            ..Event::default()
        };
    }
    pub fn end(&self, thread: &Thread, took: Duration, outcome: Outcome, now_micros: i64, of: &Performance) {
        let mut inner = thread.inner.lock();
        let name = inner.current.name;
        if let Some((number, sqlstate, _)) = &outcome.error {
            self.raised(*number, sqlstate, now_micros);
        }
        inner.totals.entry(name).or_default().add(took, &outcome);
        (inner.current.took, inner.current.outcome) = (Some(took), outcome);
        if of.switches.history.load(Ordering::Relaxed) && thread.is_on(true) {
            if inner.history.len() == HISTORY {
                inner.history.pop_front();
            }
            let event = inner.current.clone();
            inner.history.push_back(event);
        }
        if of.switches.history_long.load(Ordering::Relaxed) {
            let mut long = self.long.lock();
            if long.len() == HISTORY_LONG {
                long.pop_front();
            }
            long.push_back((thread.id, inner.current.clone()));
        }
        if inner.current.digest.is_some() && of.switches.digests.load(Ordering::Relaxed) {
            self.count_digest(&inner.current, took, now_micros);
        }
    }
    fn raised(&self, number: u16, sqlstate: &str, now: i64) {
        let mut errors = self.errors.lock();
        let first = || Raised { sqlstate: sqlstate.to_owned(), times: 0, first_seen: now, last_seen: now };
        let error = errors.entry(number).or_insert_with(first);
        error.times += 1;
        error.last_seen = now;
    }
    /// Errors of statements, by their numbers.
    pub fn errors(&self) -> BTreeMap<u16, Raised> {
        self.errors.lock().clone()
    }
    fn count_digest(&self, event: &Event, took: Duration, now_micros: i64) {
        let mut all = self.digests.lock();
        let number = event.digest.as_ref().map(|digest| digest.number.clone());
        let mut key = (event.schema.clone(), number);
        if all.len() >= DIGESTS_MAX && !all.contains_key(&key) {
            key = (None, None);
        }
        let digest = key.1.is_some().then(|| event.digest.clone()).flatten();
        let summary = all.entry(key).or_insert_with_key(|(schema, _)| Summary {
            schema: schema.clone(),
            digest,
            totals: Totals::default(),
            first_seen: now_micros,
            last_seen: now_micros,
            sample: (String::new(), 0, Duration::ZERO),
            steps: Box::new([0; STEPS]),
        });
        summary.totals.add(took, &event.outcome);
        summary.last_seen = now_micros;
        summary.steps[step_of(took)] += 1;
        if took >= summary.sample.2 {
            summary.sample = (event.text.clone(), now_micros, took);
        }
    }
    pub fn threads(&self) -> Vec<Arc<Thread>> {
        let mut all: Vec<_> = self.threads.lock().values().cloned().collect();
        all.sort_by_key(|thread| thread.id);
        all
    }
    pub fn thread(&self, id: u64) -> Option<Arc<Thread>> {
        self.threads.lock().get(&id).cloned()
    }
    /// How long ago a statement began.
    pub fn age(&self, event: &Event) -> Duration {
        self.begun.elapsed().saturating_sub(event.begun)
    }
    /// UPDATE of `threads`; whether that changes anything.
    pub fn switch(&self, id: u64, column: &str, on: bool) -> bool {
        let thread = self.thread(id);
        thread.is_some_and(|it| it.off[usize::from(column == "HISTORY")].swap(!on, Ordering::Relaxed) == on)
    }
    /// The newest statements of all sessions, with the sessions' numbers.
    pub fn long_history(&self) -> Vec<(u64, Event)> {
        self.long.lock().iter().cloned().collect()
    }
    pub fn digests(&self) -> Vec<Summary> {
        self.digests.lock().values().cloned().collect()
    }
    pub fn accounts(&self) -> Vec<Account> {
        let mut all: HashMap<(String, String), (u64, Ended)> =
            self.ended.lock().iter().map(|(who, ended)| (who.clone(), (0, ended.clone()))).collect();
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
            .map(|(who, (now, ended))| (who, (now, ended.connections), ended.totals))
            .collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }
    /// TRUNCATE of a table; false: there is nothing of it here.
    pub fn forget(&self, table: &str) -> bool {
        match table {
            "events_statements_summary_by_digest" => self.digests.lock().clear(),
            "events_statements_history_long" => self.long.lock().clear(),
            "events_statements_history" => {
                self.threads().iter().for_each(|thread| thread.inner.lock().history.clear());
            }
            table if table.starts_with("events_statements_summary") => {
                self.threads().iter().for_each(|thread| thread.inner.lock().totals.clear());
                self.ended.lock().values_mut().for_each(|ended| ended.totals.clear());
            }
            "events_errors_summary_global_by_error" => self.errors.lock().clear(),
            "accounts" | "users" | "hosts" => self.ended.lock().clear(),
            _ => return false,
        }
        true
    }
}

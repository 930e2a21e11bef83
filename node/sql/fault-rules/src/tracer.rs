//! An instance's side of a trace: it buffers the sessions' events, and holds a session until the test resumes it.
//!
//! Invariant: nothing here is stored. A trace's effects end when its connection closes or its lease expires.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use node_error_codes::ER_UNKNOWN_ERROR;
use node_locks::{Condvar, Mutex, MutexGuard};
use node_sql_types::error::{SqlError, SqlResult};

use crate::trace::{
    ResumeAction, TRACE_LEASE, TRACE_VERSION, TraceCommand, TraceEvent, TraceRecord, TraceRequest,
    TraceSettings,
};
use crate::unix_time;

/// A trace that has more unread records ends, and its test fails.
const RECORDS_MAX: usize = 100_000;
const POLL_WAIT_MAX: Duration = Duration::from_secs(1);

struct ActiveTrace {
    token: u64,
    /// The connection that has attached, until it closes.
    owner: Option<u64>,
    expires_at: Instant,
    settings: TraceSettings,
    records: VecDeque<TraceRecord>,
    /// The held records, with the test's decision once it has arrived.
    held: BTreeMap<u64, Option<ResumeAction>>,
    tables_with_skipped_ids: BTreeSet<u32>,
}

impl ActiveTrace {
    fn configure(&mut self, settings: TraceSettings) {
        self.tables_with_skipped_ids.clear();
        self.settings = settings;
    }

    fn traces(&self, user: &str) -> bool {
        self.settings.user.as_ref().is_none_or(|name| name == user)
    }
}

#[derive(Default)]
struct State {
    trace: Option<ActiveTrace>,
    last_sequence: u64,
}

#[derive(Default)]
pub struct Tracer {
    /// Lets statements skip the lock. It stays set until an expired trace is noticed.
    is_active: AtomicBool,
    state: Mutex<State>,
    changed: Condvar,
}

fn refused(text: &str) -> SqlError {
    SqlError::new(ER_UNKNOWN_ERROR, text)
}

/// Parses the argument of `ALTER SYSTEM TRACE`.
pub fn parse_command(text: &str) -> SqlResult<TraceCommand> {
    let invalid = |_| refused("ALTER SYSTEM TRACE is only for the `test` command of Borealis");
    match serde_json::from_str::<TraceCommand<serde::de::IgnoredAny>>(text).map_err(invalid)?.version {
        TRACE_VERSION => serde_json::from_str(text).map_err(invalid),
        _ => Err(refused("The `test` command and the cluster must run the same release of Borealis")),
    }
}

impl Tracer {
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        state.trace.take_if(|trace| trace.expires_at <= Instant::now() || trace.records.len() > RECORDS_MAX);
        self.is_active.store(state.trace.is_some(), Ordering::Relaxed);
        state
    }

    fn with_trace<T: Default>(&self, read: impl FnOnce(&mut ActiveTrace) -> T) -> T {
        if self.is_active() { self.lock().trace.as_mut().map(read).unwrap_or_default() } else { T::default() }
    }

    /// Carries out a request that has arrived on `connection`, and returns the records that it asks for.
    pub fn execute(&self, command: TraceCommand, connection: u64) -> SqlResult<Vec<TraceRecord>> {
        let (TraceCommand { token, request, .. }, mut state) = (command, self.lock());
        let expires_at = Instant::now() + TRACE_LEASE;
        if matches!(request, TraceRequest::Attach(_)) {
            state.trace.take_if(|other| other.token != token && other.owner.is_none());
            state.trace.get_or_insert_with(|| ActiveTrace {
                token,
                owner: None,
                expires_at,
                settings: TraceSettings::default(),
                records: VecDeque::new(),
                held: BTreeMap::new(),
                tables_with_skipped_ids: BTreeSet::new(),
            });
        }
        let trace = state.trace.as_mut().ok_or_else(|| refused("The trace has ended"))?;
        if trace.token != token {
            return Err(refused("Another test is running on this cluster"));
        }
        trace.expires_at = expires_at;
        match request {
            TraceRequest::Attach(settings) => {
                trace.owner = Some(connection);
                trace.configure(settings);
            }
            TraceRequest::Configure(settings) if trace.owner.is_some() => trace.configure(settings),
            TraceRequest::Configure(_) => return Err(refused("The trace has no connection")),
            TraceRequest::Resume { sequence, action } => {
                trace.held.entry(sequence).and_modify(|decision| *decision = Some(action));
            }
            TraceRequest::AcceptForwarding | TraceRequest::ListLockWaits => {}
            TraceRequest::Stop => state.trace = None,
            TraceRequest::Poll { acknowledged, wait } => {
                trace.records.retain(|record| record.sequence > acknowledged);
                if trace.records.is_empty() {
                    state = self.changed.wait_for(state, wait.min(POLL_WAIT_MAX)).0;
                }
                let own = state.trace.iter().filter(|trace| trace.token == token);
                return Ok(own.flat_map(|trace| &trace.records).cloned().collect());
            }
        }
        self.is_active.store(state.trace.is_some(), Ordering::Relaxed);
        self.changed.notify_all();
        Ok(Vec::new())
    }

    /// Call this when a connection closes. The recording goes on, because a failover also closes connections.
    pub fn detach(&self, connection: u64) {
        self.with_trace(|trace| {
            if trace.owner.take_if(|owner| *owner == connection).is_some() {
                trace.configure(TraceSettings { user: trace.settings.user.clone(), ..Default::default() });
                trace.held.clear();
            }
        });
    }

    /// Records an event. If `is_held` accepts the settings, returns the sequence number for [`Self::wait`].
    pub fn record(
        &self,
        (connection, user): (u64, &str),
        event: TraceEvent,
        is_held: impl FnOnce(&TraceSettings) -> bool,
    ) -> Option<u64> {
        let mut state = self.lock();
        // The numbers keep increasing after a restart, so that a test's acknowledgement stays valid.
        let time = unix_time();
        state.last_sequence = (state.last_sequence + 1).max(u64::try_from(time.as_micros()).unwrap_or(0));
        let sequence = state.last_sequence;
        let trace = state.trace.as_mut().filter(|trace| trace.traces(user))?;
        let is_held = is_held(&trace.settings);
        trace.records.push_back(TraceRecord { sequence, time, connection, event, is_held });
        trace.held.extend(is_held.then_some((sequence, None)));
        self.changed.notify_all();
        is_held.then_some(sequence)
    }

    /// Returns the decision about a held event, or `None` if there is none yet after waiting for at most `timeout`.
    pub fn wait(&self, sequence: u64, timeout: Duration) -> Option<ResumeAction> {
        let take = |state: &mut State| match state.trace.as_mut().and_then(|it| it.held.get_mut(&sequence)) {
            Some(decision) => decision.take(),
            None => Some(ResumeAction::Continue),
        };
        let mut state = self.lock();
        take(&mut state).or_else(|| take(&mut self.changed.wait_for(state, timeout).0))
    }

    /// Forgets a held event once its session no longer waits.
    pub fn release(&self, sequence: u64) {
        self.with_trace(|trace| trace.held.remove(&sequence));
    }

    pub fn is_down_for(&self, user: &str) -> bool {
        self.with_trace(|trace| trace.settings.is_down && trace.traces(user))
    }

    pub fn forwarding_for(&self, user: &str) -> Option<u64> {
        self.with_trace(|trace| trace.settings.forwarding.filter(|_| trace.traces(user)))
    }

    pub fn records_accesses(&self) -> bool {
        self.with_trace(|trace| trace.settings.records_accesses)
    }

    pub fn replica_lag(&self) -> Duration {
        self.with_trace(|trace| trace.settings.replica_lag)
    }

    /// Returns how many IDs a table should skip now. Each table skips only once.
    pub fn take_skipped_ids(&self, table: u32) -> u64 {
        self.with_trace(|trace| match trace.tables_with_skipped_ids.insert(table) {
            true => trace.settings.skipped_ids.saturating_mul(trace.tables_with_skipped_ids.len() as u64),
            false => 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: (u64, &str) = (7, "app");

    fn request(tracer: &Tracer, token: u64, request: TraceRequest) -> SqlResult<Vec<TraceRecord>> {
        tracer.execute(TraceCommand { version: TRACE_VERSION, token, request }, token)
    }

    fn holding_tracer() -> (Tracer, u64) {
        let (tracer, settings) = (Tracer::default(), TraceSettings { holds_all: true, ..Default::default() });
        request(&tracer, 1, TraceRequest::Attach(settings)).unwrap();
        let sequence = tracer.record(CLIENT, TraceEvent::Commit, |settings| settings.holds_all).unwrap();
        assert_eq!(tracer.wait(sequence, Duration::ZERO), None);
        (tracer, sequence)
    }

    #[test]
    fn records_are_sent_again_until_they_are_acknowledged() {
        let (tracer, sequence) = holding_tracer();
        let poll = |acknowledged| {
            request(&tracer, 1, TraceRequest::Poll { acknowledged, wait: Duration::ZERO }).unwrap().len()
        };
        assert_eq!([poll(0), poll(0), poll(sequence)], [1, 1, 0]);
        request(&tracer, 1, TraceRequest::Resume { sequence, action: ResumeAction::DiscardCommit }).unwrap();
        assert_eq!(tracer.wait(sequence, Duration::ZERO), Some(ResumeAction::DiscardCommit));
    }

    #[test]
    fn closed_connection_releases_the_statements_and_admits_another_test() {
        let (tracer, sequence) = holding_tracer();
        let attach = || request(&tracer, 2, TraceRequest::Attach(TraceSettings::default()));
        assert!(attach().unwrap_err().message.contains("Another test"));
        tracer.detach(1);
        assert_eq!(tracer.wait(sequence, Duration::ZERO), Some(ResumeAction::Continue));
        assert_eq!(tracer.record(CLIENT, TraceEvent::Commit, |settings| settings.holds_all), None);
        attach().unwrap();
    }

    #[test]
    fn expired_lease_releases_the_statements() {
        let (tracer, sequence) = holding_tracer();
        tracer.state.lock().trace.as_mut().unwrap().expires_at = Instant::now();
        assert_eq!(tracer.wait(sequence, Duration::ZERO), Some(ResumeAction::Continue));
        assert!(!tracer.is_active());
    }

    #[test]
    fn other_versions_and_other_text_are_refused() {
        let message = |text| parse_command(text).unwrap_err().message;
        assert!(message(r#"{"version":99,"token":1,"request":"New"}"#).contains("same release"));
        assert!(message("on").contains("only for the `test` command"));
    }
}

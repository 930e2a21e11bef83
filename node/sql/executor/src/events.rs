//! The event scheduler, which runs scheduled events with their definers' privileges.
//!
//! Every writer checks for due events once a second, and tries to commit a row that records the run. Only the
//! writer whose commit succeeds executes the event, so each run happens once, even with several writers or
//! across a failover. A missed run is executed late if the event is a one-time event or the run is less than
//! a minute overdue. Otherwise the event waits for its next scheduled time.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::KillSignal;
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::programs::EventStatus;
use node_store_api::keys::index_prefix;
use node_store_api::row_store::{Key, LockWait, ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{all_events_range, decode, encode, event_key, scan_all};
use node_tables::definition::EVENT_RUNS_TABLE_ID;

use crate::binary_log::log_expired_event;
use crate::session::{Session, SessionInterrupt, SessionManager};

/// Maximum number of events that run concurrently.
const RUNNING_MAX: usize = 64;

/// Returns the key of the row that records an event's last run.
pub(crate) fn last_run_key(database: &str, name: &str) -> Key {
    let mut key = index_prefix(EVENT_RUNS_TABLE_ID, 0);
    key.extend_from_slice(database.as_bytes());
    key.push(0);
    key.extend_from_slice(name.to_lowercase().as_bytes());
    key.into()
}

/// Decodes a last-run row as seconds since the Unix epoch.
pub(crate) fn decode_last_run(row: &[u8]) -> Option<i64> {
    row.try_into().ok().map(i64::from_be_bytes)
}

/// Records that the runs which were due until the Unix time `end` have happened, on another cluster.
pub(crate) fn skip_runs_until(txn: &mut dyn StoreTxn, end: i64) -> SqlResult<()> {
    for (_, row) in scan_all(txn, &all_events_range(), ReadMode::Latest)? {
        let event: EventDef = decode(&row)?;
        if let Some(due) = event.due_time(end).filter(|_| event.status == EventStatus::Enabled) {
            txn.put(last_run_key(&event.database, &event.name), Bytes::copy_from_slice(&due.to_be_bytes()))?;
        }
    }
    Ok(())
}

/// Tries to claim the event's run at time `due`, and returns whether this instance should execute it. An
/// expired event is dropped or disabled.
fn claim_event_run(
    store: &dyn RowStore,
    stop: &KillSignal,
    event: &EventDef,
    due: i64,
    now: i64,
) -> SqlResult<bool> {
    let lock_wait = Duration::from_secs(1);
    let options = TxnOptions { lock_wait, killed: stop.flag(), ..TxnOptions::default() };
    let mut txn = store.begin(options);
    txn.begin_statement()?;
    let definition = event_key(&event.database, &event.name);
    let row = txn.get(&definition, ReadMode::Share)?;
    let same = |row: &Bytes| decode::<EventDef>(row).is_ok_and(|known| known == *event);
    if !row.as_ref().is_some_and(same) {
        return Ok(false);
    }
    let key = last_run_key(&event.database, &event.name);
    let last = txn.lock(&key, LockWait::UpTo(lock_wait))?;
    if last.as_deref().and_then(decode_last_run).is_some_and(|last| last >= due) {
        return Ok(false);
    }
    txn.put(key.clone(), Bytes::copy_from_slice(&due.to_be_bytes()))?;
    if event.is_finished(now) {
        if event.preserve {
            let disabled = EventDef { status: EventStatus::Disabled, ..event.clone() };
            txn.put(definition, encode(1, &disabled)?)?;
        } else {
            txn.delete(definition)?;
            txn.delete(key)?;
            log_expired_event(&mut *txn, event, now)?;
        }
    }
    txn.commit()?;
    Ok(true)
}

/// Runs scheduled events on a background thread until dropped.
pub struct EventScheduler {
    stop: Arc<KillSignal>,
    thread: Option<JoinHandle<()>>,
}

impl EventScheduler {
    /// Starts the scheduler thread.
    ///
    /// # Errors
    ///
    /// Fails if the thread cannot be spawned.
    pub fn start(sessions: Arc<SessionManager>) -> std::io::Result<Self> {
        let stop = Arc::new(KillSignal::default());
        let stopped = stop.clone();
        let work = move || {
            let mut scheduler = EventSchedulerLoop {
                sessions,
                stop: stopped.clone(),
                handled_runs: HashMap::new(),
                running: Vec::new(),
            };
            while !stopped.wait(until_next_second()) {
                scheduler.start_due_events();
            }
            scheduler.stop_running_events();
        };
        let thread = thread::Builder::new().name("events".to_owned()).spawn(work)?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for EventScheduler {
    fn drop(&mut self) {
        self.stop.set();
        // If the thread panicked, it has already reported that.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn until_next_second() -> Duration {
    Duration::from_secs(1) - Duration::from_nanos(now().subsec_nanos().into())
}

struct EventSchedulerLoop {
    sessions: Arc<SessionManager>,
    stop: Arc<KillSignal>,
    /// For each event and version of its definition, the latest scheduled time that has already been handled.
    handled_runs: HashMap<(String, String, i64), i64>,
    running: Vec<(JoinHandle<()>, Arc<SessionInterrupt>)>,
}

impl EventSchedulerLoop {
    fn start_due_events(&mut self) {
        self.running.retain(|(thread, _)| !thread.is_finished());
        let Some((store, view)) = self.sessions.scheduler_context() else { return };
        let Ok(events) = view.events() else { return };
        let now = i64::try_from(now().as_secs()).unwrap_or(i64::MAX);
        self.handled_runs.retain(|(database, name, altered), _| {
            events.iter().any(|it| it.database == *database && it.name == *name && it.altered == *altered)
        });
        for event in events.iter().filter(|event| event.status == EventStatus::Enabled) {
            let Some(due) = event.due_time(now) else { continue };
            let version = (event.database.clone(), event.name.clone(), event.altered);
            if self.handled_runs.get(&version).is_some_and(|handled_runs| *handled_runs >= due)
                || self.running.len() >= RUNNING_MAX
            {
                continue;
            }
            match claim_event_run(&*store, &self.stop, event, due, now) {
                Ok(claimed) => {
                    self.handled_runs.insert(version, due);
                    if claimed {
                        self.spawn_event(event.clone());
                    }
                }
                // If the claim conflicted with another instance's, that instance runs the event. After any
                // other error, the scheduler tries again in a second.
                Err(error) => {
                    tracing::debug!(event = event.name, %error, "cannot claim an event run; retrying on the next tick")
                }
            }
        }
    }

    fn spawn_event(&mut self, event: EventDef) {
        let failed = |event: &EventDef, error: &dyn std::fmt::Display| {
            tracing::info!(database = event.database, event = event.name, %error, "scheduled event failed");
        };
        let mut session: Session = match self.sessions.open_event_session(&event) {
            Ok(session) => session,
            Err(error) => return failed(&event, &error),
        };
        let interrupt = session.interrupt();
        let work = move || {
            if let Err(error) = session.run_event(&event) {
                failed(&event, &error);
            }
        };
        match thread::Builder::new().name("event".to_owned()).spawn(work) {
            Ok(thread) => self.running.push((thread, interrupt)),
            Err(error) => tracing::warn!(%error, "cannot start a thread for a scheduled event"),
        }
    }

    fn stop_running_events(self) {
        for (thread, interrupt) in self.running {
            interrupt.interrupt();
            let _ = thread.join();
        }
    }
}

//! Events: statements that run at their time, as their definers.
//!
//! Every instance that may write looks each second for what is due. Whoever writes first that an event has run at a time
//! runs it, so it runs once, whichever instance writes, and also after a failover. What nobody was there for runs late if
//! it was to run once, or within a minute; otherwise it waits for its next time.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::catalog_rows::{decode, encode, event_key};
use node_sql_catalog::context::Kill;
use node_sql_catalog::encoding::index_prefix;
use node_sql_catalog::schedule::{Scheduled, Status};
use node_sql_catalog::store::{Key, LockWait, ReadMode, Store, TxnOptions};
use node_sql_types::error::SqlResult;

use crate::session::{Session, SessionInterrupt, Sessions};

/// Events that run at the same time.
const RUNNING_MAX: usize = 64;
/// The number of the table that says when events have run: not the catalog's, which plans depend on.
const RUNS: u32 = 1;

/// The row that says when an event has last run.
pub(crate) fn run_key(database: &str, name: &str) -> Key {
    let mut key = index_prefix(RUNS, 0);
    key.extend_from_slice(database.as_bytes());
    key.push(0);
    key.extend_from_slice(name.to_lowercase().as_bytes());
    key.into()
}

/// What such a row says, in seconds since 1970.
pub(crate) fn time_of_run(row: &[u8]) -> Option<i64> {
    row.try_into().ok().map(i64::from_be_bytes)
}

/// Whether nobody has run the event for that time yet. One that is over is dropped or disabled.
fn claim(store: &dyn Store, stop: &Kill, event: &Scheduled, due: i64, now: i64) -> SqlResult<bool> {
    let lock_wait = Duration::from_secs(1);
    let options = TxnOptions { lock_wait, killed: stop.flag(), ..TxnOptions::default() };
    let mut txn = store.begin(options);
    txn.begin_statement()?;
    let definition = event_key(&event.database, &event.name);
    let row = txn.get(&definition, ReadMode::Share)?;
    let same = |row: &Bytes| decode::<Scheduled>(row).is_ok_and(|known| known == *event);
    if !row.as_ref().is_some_and(same) {
        return Ok(false);
    }
    let key = run_key(&event.database, &event.name);
    let last = txn.lock(&key, LockWait::Up(lock_wait))?;
    if last.as_deref().and_then(time_of_run).is_some_and(|last| last >= due) {
        return Ok(false);
    }
    txn.put(key.clone(), Bytes::copy_from_slice(&due.to_be_bytes()))?;
    if event.is_over(now) {
        if event.preserve {
            let disabled = Scheduled { status: Status::Disabled, ..event.clone() };
            txn.put(definition, encode(1, &disabled)?)?;
        } else {
            txn.delete(definition)?;
            txn.delete(key)?;
        }
    }
    txn.commit()?;
    Ok(true)
}

/// Runs events until it is dropped.
pub struct Scheduler {
    stop: Arc<Kill>,
    thread: Option<JoinHandle<()>>,
}

impl Scheduler {
    /// Begins to look for what is due.
    ///
    /// # Errors
    ///
    /// If there can be no thread.
    pub fn start(sessions: Arc<Sessions>) -> std::io::Result<Self> {
        let stop = Arc::new(Kill::default());
        let stopped = stop.clone();
        let work = move || {
            let mut looking =
                Looking { sessions, stop: stopped.clone(), seen: HashMap::new(), running: Vec::new() };
            while !stopped.wait(until_next_second()) {
                looking.look();
            }
            looking.end();
        };
        let thread = thread::Builder::new().name("events".to_owned()).spawn(work)?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.stop.set();
        // It has said so itself if it has failed.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn until_next_second() -> Duration {
    Duration::from_secs(1) - Duration::from_nanos(now().subsec_nanos().into())
}

struct Looking {
    sessions: Arc<Sessions>,
    stop: Arc<Kill>,
    /// Times that need not be looked at again, by event and version of it.
    seen: HashMap<(String, String, i64), i64>,
    running: Vec<(JoinHandle<()>, Arc<SessionInterrupt>)>,
}

impl Looking {
    fn look(&mut self) {
        self.running.retain(|(thread, _)| !thread.is_finished());
        let Some((store, view)) = self.sessions.for_events() else { return };
        let Ok(events) = view.events() else { return };
        let now = i64::try_from(now().as_secs()).unwrap_or(i64::MAX);
        self.seen.retain(|(database, name, altered), _| {
            events.iter().any(|it| it.database == *database && it.name == *name && it.altered == *altered)
        });
        for event in events.iter().filter(|event| event.status == Status::Enabled) {
            let Some(due) = event.due(now) else { continue };
            let version = (event.database.clone(), event.name.clone(), event.altered);
            if self.seen.get(&version).is_some_and(|seen| *seen >= due) || self.running.len() >= RUNNING_MAX {
                continue;
            }
            match claim(&*store, &self.stop, event, due, now) {
                Ok(mine) => {
                    self.seen.insert(version, due);
                    if mine {
                        self.run(event.clone());
                    }
                }
                // Whoever has won the vote runs it; otherwise it is tried again.
                Err(error) => tracing::debug!(event = event.name, %error, "an event is not run yet"),
            }
        }
    }

    fn run(&mut self, event: Scheduled) {
        let failed = |event: &Scheduled, error: &dyn std::fmt::Display| {
            tracing::info!(database = event.database, event = event.name, %error, "an event has failed");
        };
        let mut session: Session = match self.sessions.open_event(&event) {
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
            Err(error) => tracing::warn!(%error, "there is no thread for an event"),
        }
    }

    fn end(self) {
        for (thread, interrupt) in self.running {
            interrupt.interrupt();
            let _ = thread.join();
        }
    }
}

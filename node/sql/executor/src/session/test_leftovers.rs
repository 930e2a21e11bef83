//! Finds and closes the connections that a test has left with a transaction, a lock, a temporary table or a running
//! statement, and stops its running events. Other connections stay open, so that a pool can serve all tests.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use node_coordination::cluster_locks::{KillOutcome, KillRequest};
use node_coordination::table_locks::MetadataLockKey;
use node_locks::{Mutex, runtime};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{SessionKind, SessionState};

use super::kill::is_permitted;
use super::{Session, SessionInterrupt, SessionManager};

/// How long a running statement may take to finish. It may belong to a background job of the application.
const STATEMENT_GRACE: Duration = Duration::from_secs(1);
/// How long a closed connection may take to end. After that, the reset waits for its locks.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// What other threads can see of the session of a client or an event. It ends with the session.
pub(super) struct ClientActivity {
    state: Arc<Mutex<SessionState>>,
    /// Whether the last statement has left a transaction or table locks.
    is_holding: AtomicBool,
    /// Stops an event, which has no connection to close.
    event: Option<Arc<SessionInterrupt>>,
}

impl ClientActivity {
    pub(super) fn set_holding(&self, is_holding: bool) {
        self.is_holding.store(is_holding, Ordering::Relaxed);
    }
}

#[derive(Default)]
pub(super) struct ClientSessions(Mutex<Vec<Weak<ClientActivity>>>);

impl ClientSessions {
    pub(super) fn register(&self, session: &Session) -> Arc<ClientActivity> {
        let state = session.context.session.clone();
        let is_event = state.lock().kind == SessionKind::Event;
        let event = is_event.then(|| session.interrupt());
        let activity = Arc::new(ClientActivity { state, is_holding: false.into(), event });
        let mut all = self.0.lock();
        if all.len() == all.capacity() {
            all.retain(|other| other.strong_count() > 0);
        }
        all.push(Arc::downgrade(&activity));
        activity
    }
}

struct Leftover {
    connection: u64,
    session: Weak<ClientActivity>,
    is_running: bool,
}

impl SessionManager {
    /// Returns the busy sessions that have the database as their default, or a lock or temporary table in it.
    fn find_leftovers(&self, database: &str, own_connection: u64) -> Vec<Leftover> {
        // If the tables cannot be read, the reset fails too.
        let tables = self.catalog().all_tables(database).unwrap_or_default();
        let keys: HashSet<_> = tables.iter().map(|it| MetadataLockKey::table(database, &it.name)).collect();
        // A statement may end between these steps. Its session is then found by what it has left.
        let processes = self.instance.host.processes();
        let locks = self.instance.coordination.table_locks.list();
        let sessions = self.background.clients.0.lock().clone();
        let inspect = |session: Weak<ClientActivity>| {
            let activity = session.upgrade()?;
            let state = activity.state.lock();
            let (connection, is_in_database) =
                (state.connection_id, state.database.as_deref() == Some(database));
            let is_event = activity.event.is_some();
            let (is_other_client, has_temporary_table, cluster_locks) = (
                is_event || state.is_users_client() && connection != own_connection,
                state.temporary_tables.keys().any(|(name, _)| name == database),
                state.cluster_locks.clone(),
            );
            drop(state);
            let is_running =
                is_event || processes.iter().any(|it| it.id == connection && it.command != "Sleep");
            let has_table = has_temporary_table
                || locks.iter().any(|(key, _, holder, _)| *holder == connection && keys.contains(key));
            let is_busy = is_running
                || activity.is_holding.load(Ordering::Relaxed)
                || self.instance.named_locks.is_holder(connection, &cluster_locks);
            (is_other_client && (has_table || is_in_database && is_busy)).then_some(Leftover {
                connection,
                session,
                is_running,
            })
        };
        sessions.into_iter().filter_map(inspect).collect()
    }

    /// Closes this instance's leftovers, and waits until they have ended. `request.connection` is spared.
    pub(super) fn close_leftovers(&self, request: &KillRequest, database: &str) -> KillOutcome {
        let (began, mut closed) = (Instant::now(), Vec::<Leftover>::new());
        let mut leftovers = self.find_leftovers(database, request.connection);
        // Sessions that become busy only now belong to no earlier test.
        let connections: Vec<u64> = leftovers.iter().map(|it| it.connection).collect();
        while !leftovers.is_empty() {
            for leftover in leftovers.extract_if(.., |it| !it.is_running || began.elapsed() > STATEMENT_GRACE)
            {
                let request = KillRequest { connection: leftover.connection, ..request.clone() };
                if !is_permitted(&request, &self.instance, &self.catalog()) {
                    return KillOutcome::Denied;
                }
                match leftover.session.upgrade().and_then(|it| it.event.clone()) {
                    Some(event) => event.interrupt(),
                    None => _ = self.instance.host.kill(leftover.connection, true),
                }
                closed.push(leftover);
            }
            if !leftovers.is_empty() {
                runtime::park_timeout(POLL_INTERVAL);
                leftovers = self.find_leftovers(database, request.connection);
                let is_closed = |connection| closed.iter().any(|it| it.connection == connection);
                leftovers.retain(|it| connections.contains(&it.connection) && !is_closed(it.connection));
            }
        }
        while closed.iter().any(|it| it.session.strong_count() > 0) && began.elapsed() < CLOSE_TIMEOUT {
            runtime::park_timeout(POLL_INTERVAL);
        }
        if closed.is_empty() { KillOutcome::UnknownConnection } else { KillOutcome::Killed }
    }
}

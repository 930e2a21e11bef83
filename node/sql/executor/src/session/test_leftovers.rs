//! Finds and closes the connections that a test has left with a transaction, a lock, a temporary table or a running
//! statement. An idle connection without any of these stays open, so that a pool can serve all tests.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use node_coordination::cluster_locks::{KillOutcome, KillRequest};
use node_coordination::table_locks::MetadataLockKey;
use node_locks::{Mutex, runtime};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{SessionContext, SessionState};

use super::SessionManager;
use super::kill::is_permitted;

/// How long a running statement may take to finish. It may belong to a background job of the application.
const STATEMENT_GRACE: Duration = Duration::from_secs(1);
/// How long a closed connection may take to end. After that, the reset waits for its locks.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// What other threads can see of a client's session. It ends with the session.
pub(super) struct ClientActivity {
    state: Arc<Mutex<SessionState>>,
    /// Whether the last statement has left a transaction or table locks.
    is_holding: AtomicBool,
}

impl ClientActivity {
    pub(super) fn set_holding(&self, is_holding: bool) {
        self.is_holding.store(is_holding, Ordering::Relaxed);
    }
}

#[derive(Default)]
pub(super) struct ClientSessions(Mutex<Vec<Weak<ClientActivity>>>);

impl ClientSessions {
    pub(super) fn register(&self, context: &SessionContext) -> Arc<ClientActivity> {
        let activity = Arc::new(ClientActivity { state: context.session.clone(), is_holding: false.into() });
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
    /// Returns the busy sessions that have the database as their default, or a lock on one of its tables.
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
            let (is_other_client, has_temporary_tables, cluster_locks) = (
                state.is_users_client() && connection != own_connection,
                !state.temporary_tables.is_empty(),
                state.cluster_locks.clone(),
            );
            drop(state);
            let is_running = processes.iter().any(|it| it.id == connection && it.command != "Sleep");
            let has_table =
                locks.iter().any(|(key, _, holder, _)| *holder == connection && keys.contains(key));
            let is_busy = is_running
                || has_temporary_tables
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
                self.instance.host.kill(leftover.connection, true);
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

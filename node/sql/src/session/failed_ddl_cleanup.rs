//! Rolls back a failed schema change in the background, in multi-master mode.
//!
//! A session cannot roll back its own change if its cluster locks were revoked, or if its instance has lost the
//! storage nodes. The table then stays read-only. Other instances do not roll back the change of a running
//! instance, so their writes to the table would wait without end.

use std::thread;
use std::time::Duration;

use node_sql_catalog::context::KillSignal;
use node_sql_types::error::SqlResult;

use super::{Session, SessionManager};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Session {
    /// Starts a thread that rolls back whatever a failed schema change has left unfinished on these tables.
    pub(super) fn schedule_failed_ddl_cleanup(&self, tables: Vec<u32>) {
        // A single-master writer needs no thread, because its next write to the table rolls the change back.
        if tables.is_empty() || self.context.instance.cluster_locks.get().is_none() {
            return;
        }
        let sessions = self.session_manager();
        let work = move || {
            while roll_back(&sessions, &tables).is_err() {
                KillSignal::default().wait(RETRY_PAUSE);
            }
        };
        if let Err(error) = thread::Builder::new().name("ddl-cleanup".to_owned()).spawn(work) {
            tracing::warn!(%error, "cannot start the thread that rolls back a failed schema change");
        }
    }
}

/// Uses a new session, which has no revoked locks and waits for no metadata lock.
fn roll_back(sessions: &SessionManager, tables: &[u32]) -> SqlResult<()> {
    sessions.open_internal()?.with_ddl_executor(|executor| {
        tables.iter().try_for_each(|table| executor.roll_back_orphaned_change(*table))
    })
}

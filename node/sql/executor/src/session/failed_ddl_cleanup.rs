//! Rolls back a failed schema change in the background, in multi-master mode.
//!
//! A session cannot roll back its own change if its cluster locks were revoked, or if its instance has lost the
//! storage nodes. The table then stays read-only. Other instances do not roll back the change of a running
//! instance, so their writes to the table would wait without end.
//!
//! The garbage collector's thread does not do this work, because a rollback must not wait until a large dropped
//! table is deleted.

use std::collections::VecDeque;
use std::thread;
use std::time::Duration;

use node_locks::Mutex;
use node_sql_catalog::context::KillSignal;
use node_sql_types::error::SqlResult;

use super::{Session, SessionManager};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
struct CleanupQueue {
    /// The IDs of the tables that wait for a rollback, without duplicates.
    tables: VecDeque<u32>,
    has_thread: bool,
}

/// The pending rollbacks of an instance. At most one thread runs them, and only while there are any.
#[derive(Default)]
pub(super) struct FailedDdlCleanup {
    queue: Mutex<CleanupQueue>,
}

impl FailedDdlCleanup {
    /// Queues the tables. Returns true if the caller must start the thread.
    fn enqueue(&self, tables: &[u32]) -> bool {
        let mut queue = self.queue.lock();
        queue.tables.retain(|table| !tables.contains(table));
        queue.tables.extend(tables);
        !std::mem::replace(&mut queue.has_thread, true)
    }

    /// Runs the rollbacks until none is left. A table whose rollback fails goes to the end of the queue.
    fn run(&self, mut roll_back: impl FnMut(u32) -> bool) {
        while let Some(table) = self.next_table() {
            if !roll_back(table) {
                self.enqueue(&[table]);
            }
        }
    }

    fn next_table(&self) -> Option<u32> {
        let mut queue = self.queue.lock();
        queue.has_thread = !queue.tables.is_empty();
        queue.tables.pop_front()
    }
}

impl Session {
    /// Schedules the rollback of whatever a failed schema change has left unfinished on these tables.
    pub(super) fn schedule_failed_ddl_cleanup(&self, tables: &[u32]) {
        // A single-master writer needs no thread, because its next write to the table rolls the change back.
        if tables.is_empty()
            || self.context.instance.coordination.cluster_locks.get().is_none()
            || !self.background.failed_ddl_cleanup.enqueue(tables)
        {
            return;
        }
        let sessions = self.session_manager();
        let work = move || {
            sessions.background.failed_ddl_cleanup.run(|table| {
                roll_back(&sessions, table)
                    .inspect_err(|_| _ = KillSignal::default().wait(RETRY_PAUSE))
                    .is_ok()
            });
        };
        if let Err(error) = thread::Builder::new().name("ddl-cleanup".to_owned()).spawn(work) {
            self.background.failed_ddl_cleanup.queue.lock().has_thread = false;
            tracing::warn!(%error, "cannot start the thread that rolls back a failed schema change");
        }
    }
}

/// Uses a new session, which has no revoked locks and waits for no metadata lock.
fn roll_back(sessions: &SessionManager, table: u32) -> SqlResult<()> {
    sessions.open_internal()?.with_ddl_executor(|executor| executor.roll_back_orphaned_change(table))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thread_serves_all_tables_and_retries_a_failed_rollback_last() {
        let cleanup = FailedDdlCleanup::default();
        assert!(cleanup.enqueue(&[1, 2]));
        assert!(!cleanup.enqueue(&[2]));
        let mut attempts = Vec::new();
        cleanup.run(|table| {
            attempts.push(table);
            if attempts.len() == 2 {
                assert!(!cleanup.enqueue(&[3]), "the running thread takes the table");
            }
            attempts.len() > 1
        });
        assert_eq!(attempts, [1, 2, 1, 3]);
        assert!(cleanup.enqueue(&[1]), "the thread has ended");
    }
}

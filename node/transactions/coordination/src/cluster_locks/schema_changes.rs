//! Puts the schema changes of different instances in a first-come, first-served order.
//!
//! Each table has a queue of the same kind as a named lock. A statement joins it only if the table is already being
//! changed or waited for, so an uncontended change commits nothing here. The queue prevents starvation; no result
//! depends on it.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_error_codes::{ER_ERROR_DURING_COMMIT, ER_GET_ERRNO, ER_NOT_SUPPORTED_YET};
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::lock_rows::named_queue_key;
use node_store_api::row_store::ReadFreshness;

use super::queue::LockQueue;
use super::{ClusterLocks, SessionClusterLocks};
use crate::LockingSession;
use crate::lock_listing::LockedObject;
use crate::table_locks::LockWaitLimits;

fn queue_name(database: &str, table: &str) -> String {
    format!("\0{database}\0{table}")
}

/// Returns the table or the named lock that a queue is for.
pub(super) fn queued_object(name: &str) -> LockedObject {
    match name.strip_prefix('\0').and_then(|names| names.split_once('\0')) {
        Some((database, table)) => LockedObject::Table(database.to_owned(), table.to_owned()),
        None => LockedObject::Named(name.to_owned()),
    }
}

impl ClusterLocks {
    /// Waits until the schema changes that queued earlier for any of the tables have ended. `tables` says, for each
    /// database and table name, whether the table is being changed. Dropping the result lets the next change run.
    ///
    /// # Errors
    ///
    /// Error 1205 after `lock_wait_timeout`, and 1317 if the statement is killed.
    pub fn queue_schema_change(
        self: &Arc<Self>,
        tables: &BTreeMap<(&str, &str), bool>,
        session: &dyn LockingSession,
    ) -> SqlResult<SessionClusterLocks> {
        let LockWaitLimits { deadline, killed, connection } = session.wait_limits();
        // These locks are not the session's, so its commits do not fail if they are revoked.
        let locks = SessionClusterLocks::default();
        for ((database, table), is_changing) in tables {
            let name = queue_name(database, table);
            let queue =
                LockQueue::read(&mut *self.begin(ReadFreshness::Local, &killed)?, &named_queue_key(&name))?;
            if !is_changing && queue.requests.is_empty() {
                continue;
            }
            let _wait_state = session.coordination().table_locks.register_ddl_wait(connection);
            let wait = deadline.saturating_duration_since(runtime::now());
            match self.acquire_named(&name, (&locks, connection), Some(wait), &killed) {
                Ok(true) => {}
                Ok(false) => return Err(SqlError::lock_timeout()),
                // Run unordered if the disks are full, the request was revoked, or another release has no queues.
                Err(error)
                    if [ER_GET_ERRNO, ER_ERROR_DURING_COMMIT, ER_NOT_SUPPORTED_YET].contains(&error.code) =>
                {
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(locks)
    }
}

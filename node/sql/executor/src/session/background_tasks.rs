//! The work that sessions leave to background threads.

use node_locks::Mutex;

use super::failed_ddl_cleanup::FailedDdlCleanup;
use super::garbage_collector::GarbageCollector;
use super::stale_reads::StaleViews;
use super::statistics::StatisticsUpdater;
use super::test_leftovers::ClientSessions;
use super::{Session, SessionManager};
use crate::binary_log::LogAgentState;

/// The state of an instance's background threads, which all of its sessions share.
#[derive(Default)]
pub(super) struct BackgroundTasks {
    pub(super) garbage_collector: GarbageCollector,
    pub(super) failed_ddl_cleanup: FailedDdlCleanup,
    pub(super) statistics: StatisticsUpdater,
    /// A message for each table that needs a user's repair.
    pub(super) table_warnings: Mutex<Vec<String>>,
    pub(super) stale_views: StaleViews,
    pub(super) clients: ClientSessions,
    pub(super) log_agent: LogAgentState,
}

impl Session {
    /// Returns a manager with which a background thread can open its own sessions.
    pub(super) fn session_manager(&self) -> SessionManager {
        SessionManager {
            store: self.own_store.volume().clone(),
            instance: self.context.instance.clone(),
            schema: self.schema.clone(),
            incarnation: self.incarnation,
            background: self.background.clone(),
        }
    }
}

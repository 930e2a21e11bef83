//! The work that sessions leave to background threads.

use std::sync::atomic::AtomicBool;

use node_api::replication::ReplicationStatus;
use node_locks::Mutex;

use super::failed_ddl_cleanup::FailedDdlCleanup;
use super::garbage_collector::GarbageCollector;
use super::statistics::StatisticsUpdater;
use super::{Session, SessionManager};

/// The state of an instance's background threads, which all of its sessions share.
#[derive(Default)]
pub(super) struct BackgroundTasks {
    pub(super) garbage_collector: GarbageCollector,
    pub(super) failed_ddl_cleanup: FailedDdlCleanup,
    pub(super) statistics: StatisticsUpdater,
    /// The writer term in which this instance has last turned the binary log on or off, and which.
    pub(super) applied_log_request: Mutex<Option<(u64, bool)>>,
    /// A message for each table that needs a user's repair.
    pub(super) table_warnings: Mutex<Vec<String>>,
    pub(super) replication_status: Mutex<Option<ReplicationStatus>>,
    pub(super) is_stopping: AtomicBool,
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

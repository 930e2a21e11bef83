//! Scheduled snapshots, as configured in `spec.backup.snapshots`.

use std::time::Duration;

use jiff::Timestamp;
use tracing::{info, warn};

use super::{Supervisor, SupervisorEvent, restore};
use crate::error_chain;
use crate::snapshots::SnapshotDir;

/// Interval between checks of the snapshot schedule.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// Interval between checks of the snapshot schedule while the cluster starts. It is short, so that the first
/// snapshot is created as soon as the cluster is ready.
const STARTUP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl Supervisor {
    /// Creates the scheduled snapshots that are due, deletes expired ones, and schedules the next check.
    pub(super) fn run_snapshot_schedule(&mut self) {
        let Some(schedule) = self.setup.cluster.snapshots.clone() else { return };
        if !self.announced && self.started.elapsed() < CHECK_INTERVAL {
            return self.schedule_event(STARTUP_CHECK_INTERVAL, SupervisorEvent::ScheduleDue);
        }
        let (source, events) = (self.snapshot_source(), self.events.clone());
        if self.restoring || self.is_data_dir_moved() || !source.has_ready_storage_node() {
            return self.schedule_event(CHECK_INTERVAL, SupervisorEvent::ScheduleDue);
        }
        // Spawn the work in `tasks`, so that shutdown does not wait for it.
        self.tasks.spawn(async move {
            let snapshot_dir = SnapshotDir::new(&source.layout);
            match snapshot_dir.names() {
                Ok(names) => {
                    let due = schedule.due(names.iter().map(String::as_str), Timestamp::now());
                    if let Some(name) = due.make {
                        match restore::create_snapshot(&source, Some(&name), "").await {
                            Ok(name) => info!(name, "created scheduled snapshot"),
                            Err(error) => {
                                warn!(error = error_chain(&error), "failed to create scheduled snapshot")
                            }
                        }
                    }
                    for name in due.remove {
                        if let Err(error) = snapshot_dir.remove(&name) {
                            warn!(name, %error, "failed to delete expired snapshot");
                        }
                    }
                }
                Err(error) => warn!(%error, "failed to list snapshots for the snapshot schedule"),
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
            let _ = events.send(SupervisorEvent::ScheduleDue);
        });
    }
}

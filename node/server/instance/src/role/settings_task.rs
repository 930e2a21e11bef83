//! Synchronizes the settings with the volume on a separate thread, because that waits for the storage nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_sql_types::error::SqlResult;
use tokio::task::JoinHandle;
use tracing::warn;

use crate::settings::SettingsManager;

const RETRY_DELAY: Duration = Duration::from_millis(400);
/// Any schema change may have changed the settings, so a running server checks at most this often.
const INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct SettingsTask {
    running: Option<JoinHandle<SqlResult<()>>>,
    not_before: Instant,
    has_failed: bool,
}

impl SettingsTask {
    pub(super) fn new() -> Self {
        Self { running: None, not_before: Instant::now(), has_failed: false }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) fn begin_if_needed(&mut self, settings: &Arc<SettingsManager>) {
        if self.running.is_none() && self.not_before <= Instant::now() && settings.needs_synchronization() {
            let settings = settings.clone();
            self.running = Some(tokio::task::spawn_blocking(move || settings.synchronize()));
        }
    }

    /// Waits for the running attempt. Never completes if there is none.
    pub(super) async fn wait_for_attempt(&mut self) {
        let Some(task) = &mut self.running else { return std::future::pending().await };
        // The panic hook has already reported a panic.
        let result = task.await;
        if let (Ok(Err(error)), false) = (&result, self.has_failed) {
            warn!(%error, "cannot read or store the cluster's settings; retrying");
        }
        self.has_failed = !matches!(result, Ok(Ok(())));
        self.not_before = Instant::now() + if self.has_failed { RETRY_DELAY } else { INTERVAL };
        self.running = None;
    }
}

//! Reports the progress of `up` on standard error.

use std::time::{Duration, Instant};

use crate::commands::print_notice;
use crate::status::StatusReport;

/// Interval between messages about a slow start.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct StartupProgress {
    started: Instant,
    last_message: Instant,
    storage_ready: bool,
}

impl StartupProgress {
    pub(crate) fn begin(cluster: &str) -> StartupProgress {
        print_notice(&format!("Starting cluster {cluster}..."));
        StartupProgress { started: Instant::now(), last_message: Instant::now(), storage_ready: false }
    }

    pub(crate) fn update(&mut self, report: &StatusReport) {
        let nodes = report.storage.len();
        if !self.storage_ready && report.ready_storage_nodes() == nodes {
            self.storage_ready = true;
            print_notice(&format!("All {nodes} storage nodes are ready."));
        } else if !report.is_ready() && self.last_message.elapsed() >= PROGRESS_INTERVAL {
            let names: Vec<String> = report.unready_processes().into_iter().map(|(name, _)| name).collect();
            let awaited = if names.is_empty() { "a writer".to_owned() } else { names.join(", ") };
            print_notice(&format!(
                "Still waiting for {awaited} after {} s{}...",
                self.started.elapsed().as_secs(),
                report.startup_obstacle()
            ));
        } else {
            return;
        }
        self.last_message = Instant::now();
    }
}

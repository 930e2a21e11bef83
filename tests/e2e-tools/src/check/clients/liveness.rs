//! Liveness workload: measures how long a fault of one instance stalls the writers on the others. Each instance
//! has a client that writes to a table, which the faulty instance is rebuilding when its fault begins.

use std::sync::Mutex;
use std::time::Duration;

use consistency_checker::Micros;
use mysql::prelude::Queryable;

use crate::check::cluster::ClusterEndpoints;
use crate::check::connect::{self, Connector};
use crate::check::context::RunContext;
use crate::check::faults::FaultTargets;

/// The additional rows make a rebuild last long enough for a fault to interrupt it.
pub(crate) const SETUP: [&str; 2] = [
    "CREATE TABLE check_probes (instance VARCHAR(99) PRIMARY KEY, n BIGINT)",
    "INSERT INTO check_probes WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 999) SELECT i, 0 FROM s",
];
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
const REBUILD_HEAD_START: Duration = Duration::from_millis(150);
/// A writer is healthy at the start of a fault if it has committed this recently.
const HEALTHY_MICROS: Micros = 1_000_000;

/// The time and the instance of each commit, in order.
#[derive(Debug, Default)]
pub(crate) struct ProbeCommits(Mutex<Vec<(Micros, String)>>);

impl ProbeCommits {
    /// Returns the longest time in a period without a commit on the selected instances, or `None` if they were
    /// still recovering when it began.
    pub(crate) fn longest_stall(
        &self,
        (start, end): (Micros, Micros),
        selects: impl Fn(&str) -> bool,
    ) -> Option<Duration> {
        let commits = self.0.lock().expect("the mutex is not poisoned");
        let times = || commits.iter().filter(|(_, name)| selects(name)).map(|(time, _)| *time);
        times().find(|time| (start.saturating_sub(HEALTHY_MICROS)..=start).contains(time))?;
        let within = times().filter(|time| (start..end).contains(time));
        let times: Vec<Micros> = [start].into_iter().chain(within).chain([end]).collect();
        times.windows(2).map(|pair| Duration::from_micros(pair[1] - pair[0])).max()
    }
}

pub(crate) fn run(endpoints: &ClusterEndpoints, context: &RunContext) {
    std::thread::scope(|threads| {
        for (name, endpoint) in &endpoints.instances {
            threads.spawn(move || {
                let mut connector = Connector::new(std::slice::from_ref(endpoint), endpoints, context, 0);
                let write = format!(
                    "INSERT INTO check_probes VALUES ('{name}', 0) ON DUPLICATE KEY UPDATE n = n + 1"
                );
                while !context.wait(WRITE_INTERVAL) {
                    if connector.connection().is_some_and(|link| link.run(&write).is_ok()) {
                        context
                            .probe_commits
                            .0
                            .lock()
                            .expect("the mutex is not poisoned")
                            .push((context.now(), name.clone()));
                    }
                }
            });
        }
    });
}

/// Starts a rebuild on the instance at which a fault is aimed, and returns while it is likely to be running.
pub(crate) fn start_rebuild(endpoints: &ClusterEndpoints, targets: &FaultTargets) {
    let name = match targets {
        FaultTargets::Named(names) => names.first(),
        FaultTargets::PartialPartition(name, _) => name.as_ref(),
        FaultTargets::Writer => None,
    };
    let instance = endpoints.instances.iter().find(|(other, _)| Some(other) == name);
    if let Ok(mut conn) =
        connect::open(endpoints, instance.map_or(&endpoints.writers[0], |(_, endpoint)| endpoint))
    {
        let (sender, finished) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send(conn.query_drop("ALTER TABLE check_probes FORCE").is_ok()));
        // A replica refuses the statement at once.
        let _ = finished.recv_timeout(REBUILD_HEAD_START);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_includes_the_time_after_the_last_commit() {
        let commits = ProbeCommits(Mutex::new(
            [(5, "a"), (30, "a"), (60, "b")].map(|(at, on)| (at, on.to_owned())).into(),
        ));
        assert_eq!(commits.longest_stall((10, 100), |name| name == "a"), Some(Duration::from_micros(70)));
        assert_eq!(commits.longest_stall((10, 100), |_| true), Some(Duration::from_micros(40)));
        assert_eq!(commits.longest_stall((10, 100), |name| name == "b"), None);
    }
}

//! Counts the committed writes of each workload. A workload that commits nothing has an empty history, which
//! would pass every consistency check.

use std::fmt;

/// A kind of write that must make progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    Lists,
    /// The list transactions that run at SERIALIZABLE.
    Serializable,
    Bank,
    Ledger,
    NamedLocks,
    HotRows,
    JobQueue,
    Schema,
    Freshness,
    RandomDdl,
    RandomDdlWrites,
}

const WORKLOADS: [(Workload, &str); 11] = [
    (Workload::Lists, "lists"),
    (Workload::Serializable, "serializable"),
    (Workload::Bank, "bank"),
    (Workload::Ledger, "ledger"),
    (Workload::NamedLocks, "named locks"),
    (Workload::HotRows, "hot rows"),
    (Workload::JobQueue, "job queue"),
    (Workload::Schema, "schema changes"),
    (Workload::Freshness, "routines and grants"),
    (Workload::RandomDdl, "random DDL"),
    (Workload::RandomDdlWrites, "writes beside random DDL"),
];

/// The number of committed writes of each workload.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WorkloadProgress([u64; WORKLOADS.len()]);

impl WorkloadProgress {
    pub(crate) fn record_commit(&mut self, workload: Workload) {
        self.0[workload as usize] += 1;
    }

    /// Returns the names of the running workloads that have committed nothing since `earlier`.
    pub(crate) fn idle_since(
        &self,
        earlier: &WorkloadProgress,
        is_running: impl Fn(Workload) -> bool,
    ) -> Vec<&'static str> {
        WORKLOADS
            .into_iter()
            .filter(|(workload, _)| is_running(*workload))
            .filter(|(workload, _)| self.0[*workload as usize] == earlier.0[*workload as usize])
            .map(|(_, name)| name)
            .collect()
    }
}

impl fmt::Display for WorkloadProgress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = WORKLOADS.map(|(workload, name)| format!("{name} {}", self.0[workload as usize]));
        out.write_str(&counts.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workload_without_a_new_commit_is_idle() {
        let mut earlier = WorkloadProgress::default();
        earlier.record_commit(Workload::NamedLocks);
        let mut progress = earlier;
        for (workload, _) in WORKLOADS {
            if ![Workload::NamedLocks, Workload::Schema].contains(&workload) {
                progress.record_commit(workload);
            }
        }
        assert_eq!(progress.idle_since(&earlier, |_| true), ["named locks", "schema changes"]);
        assert_eq!(progress.idle_since(&earlier, |workload| workload != Workload::Schema), ["named locks"]);
    }
}

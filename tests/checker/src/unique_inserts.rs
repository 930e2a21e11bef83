//! Checks the ledger workload, in which clients insert rows with unique IDs, each only once. At the end of
//! the test run, every acknowledged row must exist exactly once and no rejected row may exist. A row whose
//! insert got no response may or may not exist.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use crate::{Anomaly, AnomalyKind, ClientOutcome, Micros};

/// One attempt to insert a row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InsertAttempt {
    /// Unique ID of the row.
    pub id: u64,
    /// ID of the client that inserted the row.
    pub client: u32,
    /// End time of the insert.
    pub ended: Micros,
    /// Outcome of the insert as the client saw it.
    pub outcome: ClientOutcome,
}

/// Compares the attempted inserts with the rows that exist at the end of the run.
pub fn check_inserted_rows(entries: &[InsertAttempt], rows: &[u64]) -> Vec<Anomaly> {
    let mut count: HashMap<u64, usize> = HashMap::new();
    for row in rows {
        *count.entry(*row).or_default() += 1;
    }
    let mut anomalies = Vec::new();
    for entry in entries {
        let InsertAttempt { id, client, ended, outcome } = entry;
        let times = count.remove(id).unwrap_or(0);
        let kind = match (outcome, times) {
            (ClientOutcome::Committed, 0) => AnomalyKind::LostWrite,
            (ClientOutcome::Refused, 1..) => AnomalyKind::RefusedPresent,
            (_, 2..) => AnomalyKind::Duplicate,
            (ClientOutcome::Committed | ClientOutcome::Unknown, 1)
            | (ClientOutcome::Refused | ClientOutcome::Unknown, 0) => continue,
        };
        let description = format!(
            "row {id} of client {client}, {outcome:?} at {ended} µs, occurs {times} times at the end"
        );
        anomalies.push(Anomaly { kind, description });
    }
    for (id, _) in count {
        anomalies.push(Anomaly {
            kind: AnomalyKind::Garbage,
            description: format!("row {id} was never inserted"),
        });
    }
    anomalies
}

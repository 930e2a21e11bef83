//! Merges the clients' histories, checks them, and prints the result of a run.

use std::collections::BTreeMap;
use std::path::Path;

use consistency_checker::counter::{self, CounterOperation};
use consistency_checker::job_queue::QueueHistory;
use consistency_checker::list_append::{self, History, Transaction};
use consistency_checker::unique_inserts::{self, InsertAttempt};
use consistency_checker::{Anomaly, AnomalyKind, bank, mutual_exclusion};

use super::clients::bank::{BankHistory, INITIAL_BALANCE};
use super::clients::hot_rows::COUNTERS;
use super::clients::named_locks::{LOCKS, lock_of};
use super::context::RunContext;
use super::faults::FaultKind;
use super::tables::FinalTableContents;
use super::{CheckError, print_line};

/// Maximum number of anomalies that are printed in full.
const PRINTED_ANOMALIES_MAX: usize = 10;

/// The operations that one client recorded.
pub(crate) enum ClientHistory {
    Lists(Vec<Transaction>),
    Bank(BankHistory),
    Ledger(Vec<InsertAttempt>),
    NamedLocks(Vec<InsertAttempt>),
    /// Each operation with the ID of its counter.
    HotRows(Vec<(u64, CounterOperation)>),
    JobQueue(QueueHistory),
}

/// Checks the histories of all clients. Also returns the list-append history, so that it can be saved.
pub(crate) fn check_histories(
    work: Vec<ClientHistory>,
    places: Vec<String>,
    single_master: bool,
    end: &FinalTableContents,
) -> (History, Vec<Anomaly>) {
    let mut history = History {
        instances: places,
        total_order: single_master,
        transactions: Vec::new(),
        final_lists: end.lists.clone(),
    };
    let (mut transfers, mut totals, mut entries) = (Vec::new(), Vec::new(), Vec::new());
    let (mut lock_attempts, mut queue) = (Vec::<InsertAttempt>::new(), QueueHistory::default());
    let mut counters: BTreeMap<u64, Vec<CounterOperation>> = BTreeMap::new();
    for work in work {
        match work {
            ClientHistory::Lists(transactions) => history.transactions.extend(transactions),
            ClientHistory::Bank(bank_history) => {
                transfers.extend(bank_history.transfers);
                totals.extend(bank_history.totals);
            }
            ClientHistory::Ledger(more) => entries.extend(more),
            ClientHistory::NamedLocks(attempts) => lock_attempts.extend(attempts),
            ClientHistory::HotRows(operations) => {
                for (id, operation) in operations {
                    counters.entry(id).or_default().push(operation);
                }
            }
            ClientHistory::JobQueue(worker) => {
                queue.enqueued.extend(worker.enqueued);
                queue.claims.extend(worker.claims);
            }
        }
    }
    let mut anomalies = list_append::check(&history);
    anomalies.extend(bank::check_bank_history(INITIAL_BALANCE, &transfers, &totals, &end.bank()));
    anomalies.extend(unique_inserts::check_inserted_rows(&entries, &end.ledger));
    for lock in 0..LOCKS {
        let attempts: Vec<InsertAttempt> =
            lock_attempts.iter().filter(|one| lock_of(one.client) == lock).cloned().collect();
        let rows = end.lock_log.iter().filter(|(log, ..)| *log == lock);
        let log: Vec<(u64, u64)> = rows.map(|(_, position, id)| (*position, *id)).collect();
        anomalies.extend(mutual_exclusion::check_lock_log(&attempts, &log));
    }
    anomalies.extend((0..COUNTERS).filter_map(|id| check_hot_row(id, &counters, single_master, end)));
    anomalies.extend(queue.check(&end.queued_jobs, &end.job_results));
    let (claims, duplicates) = (queue.claims.len(), queue.duplicate_claims());
    print_line(&format!(
        "job queue: {duplicates} of {claims} claims got a job that another worker had locked"
    ));
    (history, anomalies)
}

fn check_hot_row(
    id: u64,
    operations: &BTreeMap<u64, Vec<CounterOperation>>,
    single_master: bool,
    end: &FinalTableContents,
) -> Option<Anomaly> {
    let Anomaly { kind, description } = match end.counters.iter().find(|(counter, _)| *counter == id) {
        Some((_, value)) => {
            counter::check_counter(operations.get(&id).map_or(&[], Vec::as_slice), *value, single_master)?
        }
        None => Anomaly { kind: AnomalyKind::LostWrite, description: "the row is missing".to_owned() },
    };
    Some(Anomaly { kind, description: format!("counter {id}: {description}") })
}

/// Saves a list-append history to a file, so that `e2e-check history` can check it again.
pub(crate) fn write_history(history: &History, path: &Path) -> Result<(), CheckError> {
    let bytes = serde_json::to_vec(history).expect("a history of plain values serialises");
    std::fs::write(path, bytes).map_err(|source| CheckError::File { path: path.to_path_buf(), source })?;
    print_line(&format!("saved the list-append history to {}", path.display()));
    Ok(())
}

/// Prints the anomalies and a summary. Returns true if the run passed.
pub(crate) fn print_summary(
    context: &RunContext,
    faults: &BTreeMap<FaultKind, u64>,
    anomalies: &[Anomaly],
    clients: usize,
) -> bool {
    for anomaly in anomalies.iter().take(PRINTED_ANOMALIES_MAX) {
        print_line(&format!("ANOMALY {anomaly}"));
    }
    if anomalies.len() > PRINTED_ANOMALIES_MAX {
        print_line(&format!("and {} more", anomalies.len() - PRINTED_ANOMALIES_MAX));
    }
    let violations = context.violations();
    violations
        .iter()
        .take(PRINTED_ANOMALIES_MAX)
        .for_each(|violation| print_line(&format!("ANOMALY {violation}")));
    for (code, (count, texts)) in context.unexpected_errors() {
        print_line(&format!("other errors: {code}, {count} times: {}", texts.join(" | ")));
    }
    print_line(&format!("committed writes: {}", context.progress()));
    let stalls: Vec<String> = context.stalls().iter().map(|stall| stall.as_millis().to_string()).collect();
    print_line(&format!("longest stall of each of {clients} clients, in ms: {}", stalls.join(" ")));
    let [committed, refused, unknown] = context.counts();
    let kinds: Vec<String> = faults.iter().map(|(kind, count)| format!("{} {count}", kind.name())).collect();
    let kinds = if kinds.is_empty() { "none".to_owned() } else { kinds.join(", ") };
    let longest = context.stalls().into_iter().max().unwrap_or_default().as_millis();
    let of = |kind| anomalies.iter().filter(|anomaly| anomaly.kind == kind).count();
    let (lost, present) = (of(AnomalyKind::LostWrite), of(AnomalyKind::RefusedPresent));
    let others = anomalies.len() - lost - present + violations.len();
    print_line(&format!(
        "seed {}: {} transactions ({committed} committed, {refused} refused, {unknown} unknown), faults: {kinds}; \
         longest stall {longest} ms, anomalies {others}, lost {lost}, refused-but-present {present}",
        context.seed,
        committed + refused + unknown,
    ));
    anomalies.is_empty() && violations.is_empty()
}

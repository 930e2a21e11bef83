//! Merges the clients' histories, checks them, and prints the result of a run.

use std::collections::BTreeMap;
use std::path::Path;

use consistency_checker::list_append::{self, History, Transaction};
use consistency_checker::unique_inserts::{self, InsertAttempt};
use consistency_checker::{Anomaly, AnomalyKind, bank};

use super::clients::bank::{BankHistory, INITIAL_BALANCE};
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
    for work in work {
        match work {
            ClientHistory::Lists(transactions) => history.transactions.extend(transactions),
            ClientHistory::Bank(bank_history) => {
                transfers.extend(bank_history.transfers);
                totals.extend(bank_history.totals);
            }
            ClientHistory::Ledger(more) => entries.extend(more),
        }
    }
    let mut anomalies = list_append::check(&history);
    anomalies.extend(bank::check_bank_history(INITIAL_BALANCE, &transfers, &totals, &end.bank()));
    anomalies.extend(unique_inserts::check_inserted_rows(&entries, &end.ledger));
    (history, anomalies)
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

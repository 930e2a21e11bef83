//! The bank workload check. Clients transfer money between accounts. Every snapshot read and locking read
//! must show the same total, and the final balances must match the recorded transfers.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use crate::unique_inserts::{self, InsertAttempt};
use crate::{Anomaly, AnomalyKind, Micros};

/// A transfer between two accounts. Each transfer also inserts a row that records it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transfer {
    /// The row that records this transfer in the transfers table, and the outcome of the transfer's
    /// transaction.
    pub entry: InsertAttempt,
}

/// One client's read of all account balances.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BalanceRead {
    /// ID of the client that read the balances.
    pub client: u32,
    /// Name of the instance that served the read.
    #[serde(rename = "place")]
    pub instance: String,
    /// How the balances were read: in one statement, in a transaction, or with locks.
    #[serde(rename = "how")]
    pub method: String,
    /// Start time of the read.
    pub began: Micros,
    /// End time of the read.
    pub ended: Micros,
    /// Balances, indexed by account.
    pub balances: Vec<i64>,
}

/// Contents of the bank tables at the end of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FinalBalances {
    /// Balances, indexed by account.
    pub balances: Vec<i64>,
    /// Rows of the transfers table: ID, source account, target account and amount.
    pub transfers: Vec<(u64, usize, usize, i64)>,
}

/// Checks the totals that clients read during the run, and the final balances.
pub fn check_bank_history(
    initial: i64,
    transfers: &[Transfer],
    totals: &[BalanceRead],
    end: &FinalBalances,
) -> Vec<Anomaly> {
    let accounts = end.balances.len();
    let expected = initial * i64::try_from(accounts).expect("the number of accounts fits in i64");
    let mut anomalies = Vec::new();
    for total in totals {
        let BalanceRead { client, instance: place, method: how, began, ended, balances } = total;
        let sum: i64 = balances.iter().sum();
        if balances.len() != accounts || sum != expected || balances.iter().any(|balance| *balance < 0) {
            let description = format!(
                "client {client} read {balances:?} ({how}) on {place} from {began} to {ended} µs: the total is {sum}, expected {expected}"
            );
            anomalies.push(Anomaly { kind: AnomalyKind::WrongTotal, description });
        }
    }
    let entries: Vec<InsertAttempt> = transfers.iter().map(|transfer| transfer.entry.clone()).collect();
    let rows: Vec<u64> = end.transfers.iter().map(|(id, ..)| *id).collect();
    anomalies.extend(unique_inserts::check_inserted_rows(&entries, &rows));
    let mut expected_balances: HashMap<usize, i64> =
        (0..accounts).map(|account| (account, initial)).collect();
    for (_, from, to, amount) in &end.transfers {
        *expected_balances.entry(*from).or_default() -= amount;
        *expected_balances.entry(*to).or_default() += amount;
    }
    for (account, balance) in end.balances.iter().enumerate() {
        let expected = expected_balances[&account];
        if *balance != expected {
            let description = format!(
                "account {account} has a final balance of {balance}, but its transfers add up to {expected}"
            );
            anomalies.push(Anomaly { kind: AnomalyKind::WrongTotal, description });
        }
    }
    anomalies
}

//! Bank workload: clients transfer money between accounts and read all balances.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::bank::{BalanceRead, Transfer};
use consistency_checker::unique_inserts::InsertAttempt;

use super::super::connect::{ClientConnection, Connector, StatementError};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// Number of accounts.
pub(crate) const ACCOUNTS: usize = 8;
pub(crate) const INITIAL_BALANCE: i64 = 100;
const TRANSFERS_PER_CLIENT: u64 = 1_000_000_000;
const AMOUNT_MAX: u64 = 20;

/// The transfers and balance reads of one client.
#[derive(Default)]
pub(crate) struct BankHistory {
    pub(crate) transfers: Vec<Transfer>,
    pub(crate) totals: Vec<BalanceRead>,
}

/// Transfers money and reads balances until the test run ends. A read-only client only reads balances.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
    names: &[String],
    only_reads: bool,
) -> BankHistory {
    let mut random = Random::new(context.seed, client.into());
    let mut history = BankHistory::default();
    let mut next = u64::from(client) * TRANSFERS_PER_CLIENT;
    while !context.wait_for_turn(pace) {
        if random.percent_chance(1) {
            connector.switch_endpoint();
        }
        let Some(link) = connector.connection() else { continue };
        if only_reads || random.percent_chance(40) {
            let began = context.now();
            let (method, read) = read_balances(link, &mut random, only_reads);
            let outcome = if read.is_ok() { ClientOutcome::Committed } else { ClientOutcome::Refused };
            if let Ok(rows) = read {
                let balances = rows.into_iter().map(|(_, balance)| balance).collect();
                let (place, ended) = (names[link.instance].clone(), context.now());
                history.totals.push(BalanceRead {
                    client,
                    instance: place,
                    method: method.into(),
                    began,
                    ended,
                    balances,
                });
            } else {
                link.roll_back();
            }
            context.record_outcome(client, outcome);
            continue;
        }
        next += 1;
        let outcome = transfer(link, &mut random, next);
        if outcome == ClientOutcome::Refused {
            link.roll_back();
        }
        context.record_write(client, Workload::Bank, outcome);
        let entry = InsertAttempt { id: next, client, ended: context.now(), outcome };
        history.transfers.push(Transfer { entry });
    }
    history
}

type BalanceRows = Vec<(usize, i64)>;

/// Reads all account balances in a randomly chosen way: in one statement, in a transaction, or with locks.
fn read_balances(
    link: &mut ClientConnection<'_>,
    random: &mut Random,
    only_reads: bool,
) -> (&'static str, Result<BalanceRows, StatementError>) {
    const ALL: &str = "SELECT id, balance FROM check_accounts ORDER BY id";
    let half = ACCOUNTS / 2;
    let halves = [
        format!("SELECT id, balance FROM check_accounts WHERE id < {half} ORDER BY id"),
        format!("SELECT id, balance FROM check_accounts WHERE id >= {half} ORDER BY id"),
    ];
    let twice = |link: &mut ClientConnection<'_>, lock: &str| -> Result<BalanceRows, StatementError> {
        link.run("BEGIN")?;
        let mut rows: BalanceRows = link.query(&format!("{}{lock}", halves[0]))?;
        rows.extend(link.query::<(usize, i64)>(&format!("{}{lock}", halves[1]))?);
        link.run("COMMIT")?;
        Ok(rows)
    };
    match random.below(if only_reads { 2 } else { 4 }) {
        0 => ("one statement", link.query(ALL)),
        1 => ("two statements of one transaction", twice(link, "")),
        2 => ("FOR UPDATE in one statement", link.query(&format!("{ALL} FOR UPDATE"))),
        _ => ("FOR UPDATE in two statements of one transaction", twice(link, " FOR UPDATE")),
    }
}

/// Transfers a random amount between two accounts with a randomly chosen method.
fn transfer(link: &mut ClientConnection<'_>, random: &mut Random, id: u64) -> ClientOutcome {
    let from = random.index(ACCOUNTS);
    let to = (from + 1 + random.index(ACCOUNTS - 1)) % ACCOUNTS;
    let amount = i64::try_from(random.between(1, AMOUNT_MAX)).expect("small");
    let atomic = random.percent_chance(30);
    let moved = link
        .set_snapshot_isolation(atomic)
        .and_then(|()| move_money(link, random, (from, to, amount, id), atomic));
    match moved {
        Ok(true) => link.commit_with("COMMIT"),
        Ok(false) | Err(_) => ClientOutcome::Refused,
    }
}

/// Runs a transfer up to but not including the COMMIT. Returns false if the transaction should be rolled
/// back.
fn move_money(
    link: &mut ClientConnection<'_>,
    random: &mut Random,
    (from, to, amount, id): (usize, usize, i64, u64),
    atomic: bool,
) -> Result<bool, StatementError> {
    link.run("BEGIN")?;
    if random.percent_chance(50) {
        // With snapshot isolation, FOR UPDATE is not needed: writing the balance back fails if another
        // transaction has changed it since the read.
        let lock = if atomic { "" } else { " FOR UPDATE" };
        let query = format!("SELECT id, balance FROM check_accounts WHERE id IN ({from}, {to}){lock}");
        let rows: BalanceRows = link.query(&query)?;
        let balance_of =
            |account| rows.iter().find(|(id, _)| *id == account).map_or(0, |(_, balance)| *balance);
        if balance_of(from) < amount {
            return Ok(false);
        }
        let (less, more) = (balance_of(from) - amount, balance_of(to) + amount);
        link.run(&format!("UPDATE check_accounts SET balance = {less} WHERE id = {from}"))?;
        link.run(&format!("UPDATE check_accounts SET balance = {more} WHERE id = {to}"))?;
    } else {
        let enough = format!(
            "UPDATE check_accounts SET balance = balance - {amount} WHERE id = {from} AND balance >= {amount}"
        );
        if link.run(&enough)? == 0 {
            return Ok(false);
        }
        link.run(&format!("UPDATE check_accounts SET balance = balance + {amount} WHERE id = {to}"))?;
    }
    link.run(&format!("INSERT INTO check_transfers VALUES ({id}, {from}, {to}, {amount})"))?;
    // Roll back some transactions, to check that they leave no trace.
    Ok(!random.percent_chance(5))
}

//! Ledger workload: clients insert rows and record which inserts were acknowledged.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::unique_inserts::InsertAttempt;

use super::super::connect::{Connector, StatementError};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// Each client's row IDs start at a multiple of this value.
const ROWS_PER_CLIENT: u64 = 1_000_000_000;

/// Inserts rows with unique IDs until the test run ends, and records the outcome of each insert.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
) -> Vec<InsertAttempt> {
    let mut random = Random::new(context.seed, client.into());
    let mut entries = Vec::new();
    let mut next = u64::from(client) * ROWS_PER_CLIENT;
    let mut acknowledged = None;
    while !context.wait_for_turn(pace) {
        if random.percent_chance(1) {
            connector.switch_endpoint();
        }
        let Some(link) = connector.connection() else { continue };
        if let Some(existing_id) = acknowledged.filter(|_| random.percent_chance(5)) {
            // Inserting an existing row again must fail.
            if link.run(&format!("INSERT INTO check_ledger VALUES ({existing_id}, {client})")).is_ok() {
                context
                    .record_violation(format!("acknowledged row {existing_id} was inserted a second time"));
            }
            continue;
        }
        let count = if random.percent_chance(30) { random.between(2, 4) } else { 1 };
        let ids: Vec<u64> = (next..next + count).collect();
        next += count;
        let values: Vec<String> = ids.iter().map(|id| format!("({id}, {client})")).collect();
        let insert = format!("INSERT INTO check_ledger VALUES {}", values.join(", "));
        let outcome = match (count > 1 && random.percent_chance(50), random.percent_chance(10)) {
            (true, roll_back) => {
                let outcome = insert_in_transaction(link, &insert, roll_back);
                if outcome == ClientOutcome::Refused {
                    link.roll_back();
                }
                outcome
            }
            (false, _) => link.commit_with(&insert),
        };
        context.record_write(client, Workload::Ledger, outcome);
        if outcome == ClientOutcome::Committed {
            acknowledged = ids.first().copied();
        }
        let ended = context.now();
        entries.extend(ids.into_iter().map(|id| InsertAttempt { id, client, ended, outcome }));
    }
    entries
}

fn insert_in_transaction(
    link: &mut super::super::connect::ClientConnection<'_>,
    insert: &str,
    roll_back: bool,
) -> ClientOutcome {
    let done: Result<u64, StatementError> = link.run("BEGIN").and_then(|_| link.run(insert));
    if done.is_err() || roll_back {
        return ClientOutcome::Refused;
    }
    link.commit_with("COMMIT")
}

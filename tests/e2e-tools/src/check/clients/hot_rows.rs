//! Hot row workload: all clients increment and read the same counter, mostly in autocommit mode.

use std::time::Duration;

use consistency_checker::counter::{CounterAction, CounterOperation};
use consistency_checker::{ClientOutcome, Micros};

use super::super::connect::{ClientConnection, Connector, StatementError};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// Number of counters, which take turns at being the hot row. An increment with an unknown outcome can hide
/// one wrong increment of its counter, so a long run must not collect all such increments in one counter.
pub(crate) const COUNTERS: u64 = 200;
/// How long one counter is the hot row.
const TURN_MICROS: Micros = 10_000_000;

/// Increments and reads the hot row until the run ends. Returns each operation with the ID of its counter.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
) -> Vec<(u64, CounterOperation)> {
    let mut random = Random::new(context.seed, client.into());
    let mut operations = Vec::new();
    while !context.wait_for_turn(pace) {
        if random.percent_chance(1) {
            connector.switch_endpoint();
        }
        let Some(link) = connector.connection() else { continue };
        let began = context.now();
        let counter = began / TURN_MICROS % COUNTERS;
        let Some(action) = run_operation(link, &mut random, counter) else { continue };
        let (ended, instance) = (context.now(), link.instance);
        match action {
            CounterAction::Read(_) => context.record_outcome(client, ClientOutcome::Committed),
            CounterAction::Increment(outcome) => context.record_write(client, Workload::HotRows, outcome),
            CounterAction::IncrementTo(_) => {
                context.record_write(client, Workload::HotRows, ClientOutcome::Committed);
            }
        }
        operations.push((counter, CounterOperation { client, instance, began, ended, action }));
    }
    operations
}

/// Runs one randomly chosen operation. Returns `None` if a read failed.
fn run_operation(
    link: &mut ClientConnection<'_>,
    random: &mut Random,
    counter: u64,
) -> Option<CounterAction> {
    let read = format!("SELECT n FROM check_counters WHERE id = {counter}");
    let increment = format!("UPDATE check_counters SET n = n + 1 WHERE id = {counter}");
    Some(match random.below(100) {
        0..10 if !link.is_replica => CounterAction::Read(link.query(&read).ok()?.pop()?),
        10..15 => {
            let value = increment_in_transaction(link, &increment, &read);
            match value.ok().flatten().filter(|_| random.percent_chance(70)) {
                Some(value) => increment_action(link.commit_with("COMMIT"), value),
                None => {
                    link.roll_back();
                    CounterAction::Increment(ClientOutcome::Refused)
                }
            }
        }
        15..50 => CounterAction::Increment(link.commit_with(&increment)),
        _ => {
            let update = format!("UPDATE check_counters SET n = LAST_INSERT_ID(n + 1) WHERE id = {counter}");
            let outcome = link.commit_with(&update);
            increment_action(outcome, link.last_insert_id())
        }
    })
}

/// Starts a transaction, increments the counter, and returns the new value.
fn increment_in_transaction(
    link: &mut ClientConnection<'_>,
    increment: &str,
    read: &str,
) -> Result<Option<u64>, StatementError> {
    link.run("BEGIN")?;
    link.run(increment)?;
    Ok(link.query(read)?.pop())
}

/// Describes an increment. The returned value counts only if the commit was acknowledged.
fn increment_action(outcome: ClientOutcome, value: u64) -> CounterAction {
    match outcome {
        ClientOutcome::Committed => CounterAction::IncrementTo(value),
        ClientOutcome::Refused | ClientOutcome::Unknown => CounterAction::Increment(outcome),
    }
}

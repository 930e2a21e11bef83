//! Named lock workload: clients extend logs that only `GET_LOCK()` protects.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::unique_inserts::InsertAttempt;

use super::super::connect::{ClientConnection, Connector, StatementError};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// Number of named locks, each with its own log. With several locks, a fault usually hits some holder.
pub(crate) const LOCKS: u32 = 3;
/// The longest pause before a holder commits. The pause makes most faults hit a holder at the point where only
/// fencing can stop its write.
const HOLD_MS_MAX: u64 = 300;

/// Returns the lock that a client uses. Two consecutive clients, which start on different instances, share a lock.
pub(crate) fn lock_of(client: u32) -> u32 {
    client / 2 % LOCKS
}

/// Takes the lock and appends to the log until the run ends. Returns the attempted inserts.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
) -> Vec<InsertAttempt> {
    let mut random = Random::new(context.seed, client.into());
    let (lock, mut attempts) = (lock_of(client), Vec::new());
    while !context.wait_for_turn(pace) {
        let Some(link) = connector.connection() else { continue };
        let granted = link.query::<Option<u8>>(&format!("SELECT GET_LOCK('check_lock_{lock}', 5)"));
        if !granted.is_ok_and(|rows| rows == [Some(1)]) {
            context.record_outcome(client, ClientOutcome::Refused);
            connector.switch_endpoint();
            continue;
        }
        let id = context.next_row_id();
        let outcome = append(link, &mut random, context, lock, id);
        context.record_write(client, Workload::NamedLocks, outcome);
        attempts.push(InsertAttempt { id, client, ended: context.now(), outcome });
        // Closing the connection must release the lock too.
        if random.percent_chance(5) || link.run(&format!("DO RELEASE_LOCK('check_lock_{lock}')")).is_err() {
            connector.switch_endpoint();
        }
    }
    attempts
}

/// Inserts a row after the last one, either in autocommit mode or in a transaction.
fn append(
    link: &mut ClientConnection<'_>,
    random: &mut Random,
    context: &RunContext,
    lock: u32,
    id: u64,
) -> ClientOutcome {
    let Ok(last_statement) = prepare_append(link, random.percent_chance(70), lock, id) else {
        link.roll_back();
        return ClientOutcome::Refused;
    };
    context.wait(Duration::from_millis(random.below(HOLD_MS_MAX)));
    link.commit_with(&last_statement)
}

/// Runs all but the last statement of an append, and returns the last statement. The read takes no row lock.
fn prepare_append(
    link: &mut ClientConnection<'_>,
    in_transaction: bool,
    lock: u32,
    id: u64,
) -> Result<String, StatementError> {
    let read = format!("SELECT place FROM check_lock_log WHERE log = {lock} ORDER BY place DESC LIMIT 1");
    let position = link.query::<u64>(&read)?.first().map_or(1, |last| last + 1);
    let insert = format!("INSERT INTO check_lock_log VALUES ({lock}, {position}, {id})");
    if !in_transaction {
        return Ok(insert);
    }
    link.run("BEGIN")?;
    link.run(&insert)?;
    Ok("COMMIT".to_owned())
}

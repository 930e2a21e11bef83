//! Named lock workload: clients extend a log that only `GET_LOCK()` protects.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::unique_inserts::InsertAttempt;

use super::super::connect::{ClientConnection, Connector};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// The longest pause between a holder's read and its write. The pause makes most faults hit a holder at the
/// point where only fencing can stop its write.
const HOLD_MS_MAX: u64 = 60;

/// Takes the lock and appends to the log until the run ends. Returns the attempted inserts.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
) -> Vec<InsertAttempt> {
    let mut random = Random::new(context.seed, client.into());
    let mut attempts = Vec::new();
    while !context.wait(pace) {
        let Some(link) = connector.connection() else { continue };
        let granted = link.query::<Option<u8>>("SELECT GET_LOCK('check_lock', 3)");
        if !granted.is_ok_and(|rows| rows == [Some(1)]) {
            context.record_outcome(client, ClientOutcome::Refused);
            connector.switch_endpoint();
            continue;
        }
        let id = context.next_row_id();
        let outcome = append(link, &mut random, context, id);
        context.record_write(client, Workload::NamedLocks, outcome);
        attempts.push(InsertAttempt { id, client, ended: context.now(), outcome });
        // Closing the connection must release the lock too.
        if random.percent_chance(5) || link.run("DO RELEASE_LOCK('check_lock')").is_err() {
            connector.switch_endpoint();
        }
    }
    attempts
}

/// Inserts a row after the last one. Both statements run in autocommit mode and lock no common row.
fn append(
    link: &mut ClientConnection<'_>,
    random: &mut Random,
    context: &RunContext,
    id: u64,
) -> ClientOutcome {
    let Ok(last) = link.query::<u64>("SELECT place FROM check_lock_log ORDER BY place DESC LIMIT 1") else {
        return ClientOutcome::Refused;
    };
    context.wait(Duration::from_millis(random.below(HOLD_MS_MAX)));
    let position = last.first().map_or(1, |last| last + 1);
    link.commit_with(&format!("INSERT INTO check_lock_log VALUES ({position}, {id})"))
}

//! Job queue workload: workers claim jobs with `FOR UPDATE SKIP LOCKED`. A worker adds jobs only when it finds
//! none, so the queue stays short.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::job_queue::{JobClaim, QueueHistory};
use consistency_checker::unique_inserts::InsertAttempt;

use super::super::connect::{ClientConnection, Connector, StatementError};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// Number of jobs that a worker adds at a time.
const BATCH_SIZE: usize = 10;
/// The longest time that a worker spends on a job.
const WORK_MS_MAX: u64 = 30;

/// Runs jobs and adds new ones until the run ends.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
) -> QueueHistory {
    let mut random = Random::new(context.seed, client.into());
    let mut history = QueueHistory::default();
    while !context.wait_for_turn(pace) {
        if random.percent_chance(1) {
            connector.switch_endpoint();
        }
        let Some(link) = connector.connection() else { continue };
        let began = context.now();
        match claim_job(link, &mut random) {
            Ok(Some(job)) => {
                let (claimed, id) = (context.now(), context.next_row_id());
                context.wait(Duration::from_millis(random.below(WORK_MS_MAX)));
                let written = link
                    .run(&format!("DELETE FROM check_jobs WHERE id = {job}"))
                    .and_then(|_| link.run(&format!("INSERT INTO check_job_results VALUES ({id}, {job})")));
                let held_until = context.now();
                let outcome = if written.is_ok() && !random.percent_chance(5) {
                    link.commit_with("COMMIT")
                } else {
                    link.roll_back();
                    ClientOutcome::Refused
                };
                context.record_write(client, Workload::JobQueue, outcome);
                let result = InsertAttempt { id, client, ended: context.now(), outcome };
                history.claims.push(JobClaim {
                    job,
                    instance: link.instance,
                    began,
                    claimed,
                    held_until,
                    result,
                });
            }
            Ok(None) => {
                link.roll_back();
                history.enqueued.extend(enqueue(link, context, client));
            }
            Err(_) => {
                link.roll_back();
                context.record_outcome(client, ClientOutcome::Refused);
            }
        }
    }
    history
}

/// Starts a transaction, with or without gap locks, and locks the first job that is not locked.
fn claim_job(link: &mut ClientConnection<'_>, random: &mut Random) -> Result<Option<u64>, StatementError> {
    if random.percent_chance(50) {
        link.run("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")?;
    }
    link.run("BEGIN")?;
    Ok(link.query("SELECT id FROM check_jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")?.pop())
}

fn enqueue(
    link: &mut ClientConnection<'_>,
    context: &RunContext,
    client: u32,
) -> [InsertAttempt; BATCH_SIZE] {
    let ids: [u64; BATCH_SIZE] = std::array::from_fn(|_| context.next_row_id());
    let values = ids.map(|id| format!("({id})")).join(", ");
    let outcome = link.commit_with(&format!("INSERT INTO check_jobs VALUES {values}"));
    context.record_outcome(client, outcome);
    let ended = context.now();
    ids.map(|id| InsertAttempt { id, client, ended, outcome })
}

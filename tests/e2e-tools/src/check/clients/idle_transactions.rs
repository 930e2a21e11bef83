//! Idle transaction workload: a snapshot that stays open through faults must repeat its rows, or fail.

use std::time::Duration;

use crate::check::connect::Connector;
use crate::check::context::RunContext;

/// Longer than storage nodes keep the snapshots of a disconnected instance.
const IDLE_TIME: Duration = Duration::from_secs(30);
const BALANCES: &str = "SELECT balance FROM check_accounts ORDER BY id";

pub(crate) fn run(mut connector: Connector<'_>, context: &RunContext) {
    while !context.wait(Duration::from_millis(100)) {
        connector.switch_endpoint();
        let Some(link) = connector.connection() else { continue };
        let Ok(before) = link.run("BEGIN").and_then(|_| link.query::<i64>(BALANCES)) else { continue };
        context.wait(IDLE_TIME);
        if link.query::<i64>(BALANCES).is_ok_and(|after| after != before) {
            context.record_violation("an idle transaction's snapshot has changed".to_owned());
        }
    }
}

//! Schema change workload: one client alters a table that the others write, and checks the tables afterwards.

use std::time::{Duration, Instant};

use mysql::Conn;
use mysql::prelude::Queryable;

use super::super::connect::Connector;
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;
use super::super::tables::TABLES;

/// A table is read-only during a schema change, so pause between changes to let the other clients make
/// progress. The changes take longer as the table grows, so each pause lasts as long as the previous change,
/// within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The schema changes that the workload chooses from. They are valid in any order, and they build indexes,
/// copy rows, or change only metadata.
const CHANGES: [&str; 6] = [
    "ALTER TABLE check_ledger DROP KEY by_client, ADD KEY by_client (client)",
    "ALTER TABLE check_ledger DROP KEY by_client, ADD UNIQUE KEY by_client (client, id)",
    "ALTER TABLE check_ledger MODIFY client DECIMAL(10)",
    "ALTER TABLE check_ledger MODIFY client INT NOT NULL",
    "ALTER TABLE check_ledger FORCE",
    "ALTER TABLE check_ledger COMMENT 'changed'",
];

/// A result row of CHECK TABLE: table, operation, message type and message text.
type CheckTableRow = (String, String, String, String);

/// Runs schema changes until the run ends.
pub(crate) fn run(client: u32, mut connector: Connector<'_>, context: &RunContext) {
    let mut random = Random::new(context.seed, client.into());
    let mut pause = PAUSE_MIN;
    while !context.wait(pause) {
        connector.switch_endpoint();
        let Some(link) = connector.connection() else { continue };
        let began = Instant::now();
        let changed = link.run(CHANGES[random.index(CHANGES.len())]);
        pause = began.elapsed().clamp(PAUSE_MIN, PAUSE_MAX);
        if changed.is_ok() {
            context.record_progress(Workload::Schema);
            // Run CHECK TABLE now, because the next schema change might rebuild the table and hide any
            // corruption that this one caused.
            check_table_errors(link.query("CHECK TABLE check_ledger").unwrap_or_default())
                .for_each(|error| context.record_violation(error));
        }
    }
}

/// Returns the errors that CHECK TABLE reports for the workload tables.
pub(crate) fn check_all_tables(conn: &mut Conn) -> mysql::Result<Vec<String>> {
    Ok(check_table_errors(conn.query(format!("CHECK TABLE {}", TABLES.join(", ")))?).collect())
}

fn check_table_errors(rows: Vec<CheckTableRow>) -> impl Iterator<Item = String> {
    rows.into_iter()
        .filter(|row| row.3 != "OK")
        .map(|(table, _, _, message)| format!("CHECK TABLE {table}: {message}"))
}

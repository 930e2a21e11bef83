//! A client that changes the definitions of the tables that the others write, and checks the tables afterwards.

use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use super::super::connect::Way;
use super::super::random::Random;
use super::super::shared::Shared;

/// A table is read-only while it changes, and the other clients have to get on.
const PAUSE: Duration = Duration::from_millis(1_000);

/// Each of these is valid whatever has been done before. They build indexes, copy rows, or change only the definition.
const CHANGES: [&str; 6] = [
    "ALTER TABLE check_ledger DROP KEY by_client, ADD KEY by_client (client)",
    "ALTER TABLE check_ledger DROP KEY by_client, ADD UNIQUE KEY by_client (client, id)",
    "ALTER TABLE check_ledger MODIFY client DECIMAL(10)",
    "ALTER TABLE check_ledger MODIFY client INT NOT NULL",
    "ALTER TABLE check_ledger FORCE",
    "ALTER TABLE check_ledger COMMENT 'changed'",
];
const CHECK: &str = "CHECK TABLE check_lists, check_elements, check_accounts, check_transfers, check_ledger";

/// A row of CHECK TABLE: table, operation, kind of message, message.
type CheckRow = (String, String, String, String);

/// Changes definitions until the run is over. Returns how many changes have succeeded.
pub(crate) fn run(client: u32, mut way: Way<'_>, shared: &Shared) -> u64 {
    let mut random = Random::new(shared.seed, client.into());
    let mut changes = 0;
    while !shared.wait(PAUSE) {
        way.move_on();
        let Some(link) = way.link() else { continue };
        if link.run(CHANGES[random.between(0, CHANGES.len() as u64 - 1) as usize]).is_ok() {
            changes += 1;
            // The next change may rebuild what this one has left wrong.
            faults(link.query("CHECK TABLE check_ledger").unwrap_or_default())
                .for_each(|fault| shared.surprise(fault));
        }
    }
    changes
}

/// What CHECK TABLE finds wrong with the clients' tables.
pub(crate) fn check_all(conn: &mut Conn) -> mysql::Result<Vec<String>> {
    Ok(faults(conn.query(CHECK)?).collect())
}

fn faults(rows: Vec<CheckRow>) -> impl Iterator<Item = String> {
    rows.into_iter()
        .filter(|row| row.3 != "OK")
        .map(|(table, _, _, message)| format!("CHECK TABLE {table}: {message}"))
}

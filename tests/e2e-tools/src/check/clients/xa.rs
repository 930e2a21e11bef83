//! XA workload: a transaction manager increments a counter in two phases, and recovers after every failure. The
//! counter must equal the number of its decisions to commit.

use std::time::Duration;

use crate::check::connect::{ClientConnection, Connector, StatementError};
use crate::check::context::RunContext;

pub(crate) const SETUP: [&str; 2] =
    ["CREATE TABLE check_xa (id INT PRIMARY KEY, n BIGINT)", "INSERT INTO check_xa VALUES (1, 0)"];
const PREFIX: &str = "check_xa_";
/// How long a transaction stays prepared.
const PREPARED_TIME: Duration = Duration::from_millis(200);
const FINAL_ATTEMPTS: usize = 5;

pub(crate) fn run(mut connector: Connector<'_>, context: &RunContext) {
    let mut committed = Vec::new();
    let mut attempt = || {
        let has_succeeded =
            connector.connection().is_some_and(|link| increment(link, context, &mut committed).is_ok());
        if !has_succeeded {
            connector.switch_endpoint();
        }
        has_succeeded
    };
    while !context.wait(PREPARED_TIME / 4) {
        attempt();
    }
    if !(0..FINAL_ATTEMPTS).any(|_| attempt()) {
        context.record_violation("no XA transaction completes after the cluster has recovered".to_owned());
    }
}

fn increment(
    link: &mut ClientConnection<'_>,
    context: &RunContext,
    committed: &mut Vec<String>,
) -> Result<(), StatementError> {
    let finish = |xid: &String, committed: &[String]| {
        format!("XA {} '{xid}'", if committed.contains(xid) { "COMMIT" } else { "ROLLBACK" })
    };
    for (.., xid) in link.query::<(i64, i64, i64, String)>("XA RECOVER")? {
        if xid.starts_with(PREFIX) {
            // An earlier attempt may finish it first.
            link.accepts(&finish(&xid, committed));
        }
    }
    let id = context.next_row_id();
    let xid = format!("{PREFIX}{id}");
    link.run(&format!("XA START '{xid}'"))?;
    link.run("UPDATE check_xa SET n = n + 1 WHERE id = 1")?;
    let counter: Vec<usize> = link.query("SELECT n - 1 FROM check_xa")?;
    link.run(&format!("XA END '{xid}'"))?;
    link.run(&format!("XA PREPARE '{xid}'"))?;
    if counter != [committed.len()] {
        context.record_violation(format!("the XA counter is {counter:?} after {} commits", committed.len()));
    }
    committed.extend((!id.is_multiple_of(3)).then(|| xid.clone()));
    context.wait(PREPARED_TIME);
    link.run(&finish(&xid, committed)).map(drop)
}

//! Freshness workload: one client changes rows, privileges and routines. As soon as a change is acknowledged,
//! a client on each instance checks that it has taken effect there.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{Scope, scope};
use std::time::Duration;

use node_error_codes::ER_NO_REFERENCED_ROW_2;

use crate::check::cluster::ClusterEndpoints;
use crate::check::connect::{ClientConnection, Connector, StatementError};
use crate::check::context::RunContext;
use crate::check::progress::Workload;

const USER: &str = "check_fresh";
const CHANGE_INTERVAL: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Short, so that the changes continue on another instance during a fault.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn setup_statements(password: &str) -> Vec<String> {
    let statements = [
        "DROP DATABASE IF EXISTS check_fresh",
        "CREATE DATABASE check_fresh",
        "CREATE TABLE check_fresh.parent (id BIGINT PRIMARY KEY)",
        "CREATE TABLE check_fresh.child (id BIGINT PRIMARY KEY, parent BIGINT, newest BIGINT, FOREIGN KEY (parent) REFERENCES check_fresh.parent (id))",
        "CREATE TRIGGER check_fresh.copy BEFORE INSERT ON check_fresh.child FOR EACH ROW SET NEW.newest = (SELECT id FROM parent ORDER BY id DESC LIMIT 1)",
        &format!("DROP USER IF EXISTS {USER}"),
        &format!("CREATE USER {USER} IDENTIFIED BY {}", mysql::Value::from(password).as_sql(false)),
        &format!("GRANT SELECT ON check_fresh.* TO {USER}"),
    ];
    statements.map(str::to_owned).into()
}

/// The newest acknowledged version of each change. A version is never undone, so a late commit cannot hide it.
#[derive(Default)]
struct Acknowledged {
    inserted: AtomicU64,
    revoked: AtomicU64,
    dropped: AtomicU64,
}

pub(crate) fn run(endpoints: &ClusterEndpoints, context: &RunContext) {
    let user =
        ClusterEndpoints { user: USER.to_owned(), database: "check_fresh".to_owned(), ..endpoints.clone() };
    let done = Acknowledged::default();
    scope(|threads| {
        watch(threads, (endpoints, context), &done.inserted, check_insert);
        watch(threads, (&user, context), &done.revoked, check_call_fails);
        watch(threads, (endpoints, context), &done.dropped, check_call_fails);
        let connector = Connector::new(&endpoints.writers, endpoints, context, 0);
        make_changes(connector.with_statement_timeout(CHANGE_TIMEOUT), context, &done);
    });
}

fn make_changes(mut connector: Connector<'_>, context: &RunContext, done: &Acknowledged) {
    let mut attempt = |statement: &str| {
        let succeeded = connector.connection().is_some_and(|link| link.run(statement).is_ok());
        if !succeeded {
            connector.switch_endpoint();
        }
        succeeded
    };
    while !context.wait(POLL_INTERVAL) {
        let version = context.next_row_id();
        let function = format!("check_fresh.f{version}");
        // These two are not repeated, because an earlier attempt could still undo a later change.
        if !attempt(&format!("CREATE FUNCTION {function}() RETURNS INT NO SQL RETURN 1"))
            || !attempt(&format!("GRANT EXECUTE ON FUNCTION {function} TO {USER}"))
        {
            continue;
        }
        for (statement, acknowledged) in [
            (format!("INSERT IGNORE INTO check_fresh.parent VALUES ({version})"), &done.inserted),
            (format!("REVOKE IF EXISTS EXECUTE ON FUNCTION {function} FROM {USER}"), &done.revoked),
            (format!("DROP FUNCTION IF EXISTS {function}"), &done.dropped),
        ] {
            while !context.wait(CHANGE_INTERVAL) {
                if attempt(&statement) {
                    acknowledged.store(version, Ordering::SeqCst);
                    break;
                }
            }
        }
        context.record_progress(Workload::Freshness);
    }
}

/// Runs `check` on every instance for each new version. It returns the violation that it finds.
fn watch<'scope>(
    threads: &'scope Scope<'scope, '_>,
    (endpoints, context): (&'scope ClusterEndpoints, &'scope RunContext),
    acknowledged: &'scope AtomicU64,
    check: fn(&mut ClientConnection<'_>, &RunContext, u64) -> Option<String>,
) {
    for (name, endpoint) in &endpoints.instances {
        threads.spawn(move || {
            let mut connector = Connector::new(std::slice::from_ref(endpoint), endpoints, context, 0)
                .with_setting("SET SESSION aurora_replica_read_consistency = 'GLOBAL'");
            let mut checked = 0;
            while !context.wait(POLL_INTERVAL) {
                let version = acknowledged.load(Ordering::SeqCst);
                if std::mem::replace(&mut checked, version) != version
                    && let Some(violation) =
                        connector.connection().and_then(|link| check(link, context, version))
                {
                    context
                        .record_violation(format!("stale read by {} on {name}: {violation}", endpoints.user));
                }
            }
        });
    }
}

fn check_insert(link: &mut ClientConnection<'_>, context: &RunContext, version: u64) -> Option<String> {
    let id = context.next_row_id();
    let inserted = link.run(&format!("INSERT INTO check_fresh.child (id, parent) VALUES ({id}, {version})"));
    if matches!(inserted, Err(StatementError::Refused(ER_NO_REFERENCED_ROW_2))) {
        return Some(format!("a foreign key missed row {version}"));
    }
    let newest: Option<u64> =
        link.query(&format!("SELECT newest FROM check_fresh.child WHERE id = {id}")).ok()?.pop()?;
    (newest < Some(version)).then(|| format!("a trigger missed row {version}"))
}

fn check_call_fails(link: &mut ClientConnection<'_>, _: &RunContext, version: u64) -> Option<String> {
    link.accepts(&format!("DO check_fresh.f{version}()")).then(|| format!("f{version}() can still be called"))
}

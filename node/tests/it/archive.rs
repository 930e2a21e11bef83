//! Point-in-time recovery must restore exactly the acknowledged transactions, each in full, and nothing
//! later.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consistency_checker::bank::{self, FinalBalances, Transfer};
use consistency_checker::unique_inserts::InsertAttempt;
use consistency_checker::{ClientOutcome, Micros};
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use node_archive::{RestorePoint, TimeIndexEntry};

use crate::harness::{
    BACKTRACK_WINDOW, DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, name_of, poll, query_value, run,
};

const ACCOUNTS: usize = 20;
const INITIAL: i64 = 1_000;
const CLIENTS: u32 = 3;
/// Number of distinct restore points to test. `make suites SUITE=restore` tests a hundred.
const RESTORE_POINTS: usize = 3;

fn now() -> Micros {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_micros() as u64
}

/// A transfer and its start time.
type TimedTransfer = (Micros, InsertAttempt);

/// Transfers money until `stop` is set.
fn transfer(address: OptsBuilder, client: u32, stop: &AtomicBool) -> Vec<TimedTransfer> {
    let (mut attempts, mut connection) = (Vec::new(), None);
    for number in 1.. {
        if stop.load(Ordering::Relaxed) {
            return attempts;
        }
        let id = u64::from(client) * 1_000_000 + number;
        let (from, to) = (number as usize * 7 % ACCOUNTS, (number as usize * 7 + client as usize) % ACCOUNTS);
        let began = now();
        let outcome = match run_transfer(&mut connection, &address, id, from, to) {
            Ok(()) => ClientOutcome::Committed,
            // The outcome of the transfer is unknown.
            Err(_) => {
                connection = None;
                ClientOutcome::Unknown
            }
        };
        attempts.push((began, InsertAttempt { id, client, ended: now(), outcome }));
        thread::park_timeout(Duration::from_millis(3));
    }
    attempts
}

fn run_transfer(
    connection: &mut Option<Conn>,
    address: &OptsBuilder,
    id: u64,
    from: usize,
    to: usize,
) -> mysql::Result<()> {
    let open = match connection {
        Some(open) => open,
        None => connection.insert(Conn::new(address.clone())?),
    };
    // Lock the accounts in a fixed order to avoid deadlocks.
    let mut changes = [(from, "-"), (to, "+")];
    changes.sort_unstable();
    open.query_drop("BEGIN")?;
    for (account, sign) in changes {
        open.query_drop(format!("UPDATE accounts SET balance = balance {sign} 1 WHERE id = {account}"))?;
    }
    open.query_drop(format!("INSERT INTO transfers VALUES ({id}, {from}, {to}, 1)"))?;
    open.query_drop("COMMIT")
}

fn create_bank(connection: &mut Conn) {
    run(connection, "CREATE TABLE accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL)");
    run(connection, "CREATE TABLE transfers (id BIGINT PRIMARY KEY, a INT, b INT, amount BIGINT)");
    let rows: Vec<String> = (0..ACCOUNTS).map(|account| format!("({account}, {INITIAL})")).collect();
    run(connection, &format!("INSERT INTO accounts VALUES {}", rows.join(", ")));
}

/// Compares a cluster's data with what had been acknowledged at the time index entry. Returns the number of
/// transfers in the data.
fn assert_matches_history(end: &FinalBalances, attempts: &[TimedTransfer], mark: &TimeIndexEntry) -> usize {
    let (asked, answered) = (mark.requested_at.0 * 1_000, (mark.responded_at.0 + 1) * 1_000);
    let then = |(began, entry): &TimedTransfer| {
        let outcome = match entry.outcome {
            ClientOutcome::Committed if entry.ended < asked => ClientOutcome::Committed,
            _ if *began > answered => ClientOutcome::Refused,
            _ => ClientOutcome::Unknown,
        };
        Transfer { entry: InsertAttempt { outcome, ..entry.clone() } }
    };
    let transfers: Vec<Transfer> = attempts.iter().map(then).collect();
    let anomalies = bank::check_bank_history(INITIAL, &transfers, &[], end);
    assert!(anomalies.is_empty(), "at {mark:?}: {} such as {}", anomalies.len(), anomalies[0]);
    end.transfers.len()
}

fn read(cluster: &PlaygroundFixture) -> FinalBalances {
    let mut connection = cluster.connect("cluster");
    FinalBalances {
        balances: connection.query("SELECT balance FROM accounts ORDER BY id").expect("it reads"),
        transfers: connection.query("SELECT id, a, b, amount FROM transfers").expect("it reads"),
    }
}

#[test]
fn point_in_time_recovery_is_exact_under_load_and_faults() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, extra_spec: BACKTRACK_WINDOW, ..TestManifest::small() },
        &[],
    );
    create_bank(&mut cluster.connect("cluster"));
    let begin = cluster.wait_for_restore_point();
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let clients: Vec<_> = (1..=CLIENTS)
            .map(|client| {
                let (address, stop) = (cluster.address("cluster"), &stop);
                scope.spawn(move || transfer(address, client, stop))
            })
            .collect();
        cluster.wait_for_restore_point();
        cluster.playground(&["kill", "it-storage-0"]);
        cluster.wait_for_restore_point();
        let writer = cluster.writer();
        cluster.playground(&["kill", &writer]);
        cluster.wait_for_another_writer(&writer);
        cluster.playground(&["start", "it-storage-0"]);
        cluster.playground(&["start", &writer]);
        // The archiver must have no gap after its restart.
        cluster.playground(&["kill", "it-archive"]);
        thread::park_timeout(Duration::from_secs(7));
        cluster.playground(&["start", "it-archive"]);
        cluster.wait_until_ready();
        let end = cluster.wait_for_restore_point();
        let spans = cluster.archive().restorable_ranges().expect("it reads");
        assert!(spans.len() > 1 && spans[0].0 <= begin, "its absence is told: {spans:?}");
        let seed = |target_time| {
            cluster.archive().find(target_time).expect("it is there").base_backup.manifest().created_at_ms
        };
        assert_eq!(seed(begin), seed(end), "there is no gap");

        let mut target_times = BTreeMap::new();
        let mut chance = now();
        while target_times.len() < RESTORE_POINTS {
            chance = chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let wanted = RestorePoint(begin.0 + (chance >> 33) % (end.0 - begin.0));
            // No time index entries were written while the archiver was down.
            let Ok(found) = cluster.archive().find(wanted) else { continue };
            let cloned = || read(&cluster.clone_with(&["--at", &wanted.to_string()]));
            target_times
                .entry(found.time_entry.requested_at)
                .or_insert_with(|| (wanted, found.time_entry.clone(), cloned()));
        }
        stop.store(true, Ordering::Relaxed);
        let attempts: Vec<TimedTransfer> =
            clients.into_iter().flat_map(|client| client.join().expect("no panic")).collect();
        for (wanted, mark, cloned) in target_times.values() {
            let transfers = assert_matches_history(cloned, &attempts, mark);
            cluster.playground(&["backtrack", "--to", &wanted.to_string()]);
            assert_eq!(
                assert_matches_history(&read(&cluster), &attempts, mark),
                transfers,
                "in place as in a clone"
            );
            println!("{transfers} transfers of {} at {wanted}", attempts.len());
        }
    });
}

#[test]
fn backtrack_restores_dropped_table_and_is_reversible() {
    let cluster =
        PlaygroundFixture::up(&TestManifest { extra_spec: BACKTRACK_WINDOW, ..TestManifest::small() }, &[]);
    let mut client = cluster.connect("cluster");
    run(&mut client, "CREATE TABLE kept (id INT PRIMARY KEY, body LONGTEXT)");
    // The value is larger than one message can hold.
    run(&mut client, "INSERT INTO kept VALUES (1, REPEAT('large', 200000))");
    // Enough rows to leave a dead range.
    run(&mut client, "CREATE TABLE many (n INT)");
    run(&mut client, &format!("INSERT INTO many VALUES {}", ["(1)"; 1500].join(",")));
    let before = cluster.wait_for_restore_point();
    run(&mut client, "INSERT INTO kept VALUES (2, 'late')");
    let late = cluster.wait_for_restore_point();
    run(&mut client, "DROP TABLE kept, many");
    cluster.wait_for_restore_point();
    let said = cluster.playground(&["backtrack", "--to", &before.to_string()]);
    assert!(said.starts_with(&format!("Restored the cluster to {before} in")), "{said}");
    let mut client = cluster.connect("cluster");
    assert_eq!(query_value(&mut client, "SELECT COUNT(*) FROM kept"), 1);
    assert_eq!(query_value(&mut client, "SELECT LENGTH(body) FROM kept"), 1_000_000);
    assert_eq!(query_value(&mut client, "SELECT SUM(n) FROM many"), 1500);
    run(&mut client, "INSERT INTO kept VALUES (3, 'another way')");
    let other = cluster.wait_for_restore_point();
    println!("{}", cluster.playground(&["backtrack", "--to", &late.to_string()]));
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT SUM(id) FROM kept"), 3);
    println!("{}", cluster.playground(&["backtrack", "--to", &other.to_string()]));
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT SUM(id) FROM kept"), 4);
    let told = cluster.playground(&["snapshots"]);
    assert!(told.contains("before-restore-3") && told.contains("Restorable time ranges"), "{told}");
    let status = cluster.status();
    assert_eq!(name_of(&status["archive"]), "it-archive");
    let never = cluster.try_playground(&["backtrack", "2d"]);
    let said = String::from_utf8_lossy(&never.stderr);
    assert!(!never.status.success() && said.contains("the earliest restore point is"), "{said}");
}

#[test]
fn damaged_archive_fails_verify_and_backtrack_until_next_base_backup() {
    let cluster =
        PlaygroundFixture::up(&TestManifest { extra_spec: BACKTRACK_WINDOW, ..TestManifest::small() }, &[]);
    let mut client = cluster.connect("cluster");
    run(&mut client, "CREATE TABLE t (id INT PRIMARY KEY, body VARCHAR(20))");
    cluster.playground(&["snapshot", "monday"]);
    run(&mut client, "INSERT INTO t VALUES (1, 'intact')");
    cluster.wait_for_restore_point();
    run(&mut client, "INSERT INTO t VALUES (2, 'to-be-damaged')");
    run(&mut client, "INSERT INTO t VALUES (3, 'later')");
    let last = cluster.wait_for_restore_point();
    let said = cluster.playground(&["verify"]);
    assert!(
        said.contains("ok     snapshot monday: restored") && said.contains("ok     archive: restored"),
        "{said}"
    );

    cluster.playground(&["stop", "it-archive"]);
    let chunk = cluster.archive().find(last).expect("it is there").chunks.pop().expect("it has one");
    let mut bytes = std::fs::read(&chunk).expect("it reads");
    let endpoint =
        bytes.windows(13).position(|text| text == b"to-be-damaged").expect("the row is in the chunk");
    bytes[endpoint] ^= 1;
    std::fs::write(&chunk, bytes).expect("it is written");
    let damaged = format!("{} is damaged", chunk.display());
    let verified = cluster.try_playground(&["verify", "--only", "archive"]);
    assert!(
        !verified.status.success() && String::from_utf8_lossy(&verified.stdout).contains(&damaged),
        "{verified:?}"
    );
    let refused = cluster.try_playground(&["backtrack", "--to", &last.to_string()]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains(&damaged), "{said}");
    assert_eq!(query_value(&mut client, "SELECT COUNT(*) FROM t"), 3, "nothing has changed");

    cluster.playground(&["start", "it-archive"]);
    let repaired = || cluster.archive().find_verified(cluster.wait_for_restore_point()).ok().map(drop);
    assert!(poll(DEFAULT_TIMEOUT, repaired).is_some(), "the present becomes restorable again");
    let offered =
        said.split("before it is ").nth(1).and_then(|rest| rest.split(": ").next()).expect("one is named");
    cluster.playground(&["backtrack", "--to", offered]);
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT SUM(id) FROM t"), 1);
}

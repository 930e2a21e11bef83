//! Back to any moment: what is there then is what had been acknowledged, whole transactions and nothing later.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consistency_checker::bank::{self, End, Transfer};
use consistency_checker::ledger::Entry;
use consistency_checker::{Micros, Outcome};
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use node_archive::{Mark, Moment};

use crate::harness::{Cluster, DEADLINE, Manifest, WINDOW, name_of, poll, run, value};

const ACCOUNTS: usize = 20;
const INITIAL: i64 = 1_000;
const CLIENTS: u32 = 3;
/// Of different marks. `make moments` has a hundred.
const MOMENTS: usize = 3;

fn now() -> Micros {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_micros() as u64
}

/// A transfer, and when it began.
type Done = (Micros, Entry);

/// Transfers money until it is told to stop.
fn transfer(address: OptsBuilder, client: u32, stop: &AtomicBool) -> Vec<Done> {
    let (mut done, mut connection) = (Vec::new(), None);
    for number in 1.. {
        if stop.load(Ordering::Relaxed) {
            return done;
        }
        let id = u64::from(client) * 1_000_000 + number;
        let (from, to) = (number as usize * 7 % ACCOUNTS, (number as usize * 7 + client as usize) % ACCOUNTS);
        let began = now();
        let outcome = match pay(&mut connection, &address, id, from, to) {
            Ok(()) => Outcome::Committed,
            // Whether it happened nobody knows.
            Err(_) => {
                connection = None;
                Outcome::Unknown
            }
        };
        done.push((began, Entry { id, client, ended: now(), outcome }));
        thread::park_timeout(Duration::from_millis(3));
    }
    done
}

fn pay(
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
    // In one order, so that nobody waits for another in a circle.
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

/// Compares what there was in a cluster with what had been acknowledged at the mark. How many transfers it had.
fn judge(end: &End, done: &[Done], mark: &Mark) -> usize {
    let (asked, answered) = (mark.asked.0 * 1_000, (mark.answered.0 + 1) * 1_000);
    let then = |(began, entry): &Done| {
        let outcome = match entry.outcome {
            Outcome::Committed if entry.ended < asked => Outcome::Committed,
            _ if *began > answered => Outcome::Refused,
            _ => Outcome::Unknown,
        };
        Transfer { entry: Entry { outcome, ..entry.clone() } }
    };
    let transfers: Vec<Transfer> = done.iter().map(then).collect();
    let anomalies = bank::check(INITIAL, &transfers, &[], end);
    assert!(anomalies.is_empty(), "at {mark:?}: {} such as {}", anomalies.len(), anomalies[0]);
    end.transfers.len()
}

fn read(cluster: &Cluster) -> End {
    let mut connection = cluster.connect("cluster");
    End {
        balances: connection.query("SELECT balance FROM accounts ORDER BY id").expect("it reads"),
        transfers: connection.query("SELECT id, a, b, amount FROM transfers").expect("it reads"),
    }
}

#[test]
fn every_moment_of_a_busy_cluster_is_exact_whatever_happened_around_it() {
    let cluster = Cluster::up(&Manifest { instances: 2, more: WINDOW, ..Manifest::small() }, &[]);
    create_bank(&mut cluster.connect("cluster"));
    let begin = cluster.marked();
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let clients: Vec<_> = (1..=CLIENTS)
            .map(|client| {
                let (address, stop) = (cluster.address("cluster"), &stop);
                scope.spawn(move || transfer(address, client, stop))
            })
            .collect();
        cluster.marked();
        cluster.playground(&["kill", "it-storage-0"]);
        cluster.marked();
        let writer = cluster.writer();
        cluster.playground(&["kill", &writer]);
        cluster.wait_for_another_writer(&writer);
        cluster.playground(&["start", "it-storage-0"]);
        cluster.playground(&["start", &writer]);
        // It has missed nothing when it comes back.
        cluster.playground(&["kill", "it-archive"]);
        thread::park_timeout(Duration::from_secs(7));
        cluster.playground(&["start", "it-archive"]);
        cluster.wait_until_ready();
        let end = cluster.marked();
        let spans = cluster.archive().spans().expect("it reads");
        assert!(spans.len() > 1 && spans[0].0 <= begin, "its absence is told: {spans:?}");
        let seed = |moment| cluster.archive().find(moment).expect("it is there").seed.about().made;
        assert_eq!(seed(begin), seed(end), "there is no gap");

        let mut moments = BTreeMap::new();
        let mut chance = now();
        while moments.len() < MOMENTS {
            chance = chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let wanted = Moment(begin.0 + (chance >> 33) % (end.0 - begin.0));
            // While it was away there was nobody to say what is acknowledged.
            let Ok(found) = cluster.archive().find(wanted) else { continue };
            let cloned = || read(&cluster.clone_with(&["--at", &wanted.to_string()]));
            moments.entry(found.mark.asked).or_insert_with(|| (wanted, found.mark.clone(), cloned()));
        }
        stop.store(true, Ordering::Relaxed);
        let done: Vec<Done> =
            clients.into_iter().flat_map(|client| client.join().expect("no panic")).collect();
        for (wanted, mark, cloned) in moments.values() {
            let transfers = judge(cloned, &done, mark);
            cluster.playground(&["backtrack", "--to", &wanted.to_string()]);
            assert_eq!(judge(&read(&cluster), &done, mark), transfers, "in place as in a clone");
            println!("{transfers} transfers of {} at {wanted}", done.len());
        }
    });
}

#[test]
fn a_dropped_table_comes_back_and_the_way_forwards_is_open() {
    let cluster = Cluster::up(&Manifest { more: WINDOW, ..Manifest::small() }, &[]);
    let mut client = cluster.connect("cluster");
    run(&mut client, "CREATE TABLE kept (id INT PRIMARY KEY, body LONGTEXT)");
    // More than a message holds.
    run(&mut client, "INSERT INTO kept VALUES (1, REPEAT('large', 200000))");
    let before = cluster.marked();
    run(&mut client, "INSERT INTO kept VALUES (2, 'late')");
    let late = cluster.marked();
    run(&mut client, "DROP TABLE kept");
    cluster.marked();
    let said = cluster.playground(&["backtrack", "--to", &before.to_string()]);
    assert!(said.starts_with(&format!("The cluster is back at {before}, after")), "{said}");
    let mut client = cluster.connect("cluster");
    assert_eq!(value(&mut client, "SELECT COUNT(*) FROM kept"), 1);
    assert_eq!(value(&mut client, "SELECT LENGTH(body) FROM kept"), 1_000_000);
    run(&mut client, "INSERT INTO kept VALUES (3, 'another way')");
    let other = cluster.marked();
    println!("{}", cluster.playground(&["backtrack", "--to", &late.to_string()]));
    assert_eq!(value(&mut cluster.connect("cluster"), "SELECT SUM(id) FROM kept"), 3);
    println!("{}", cluster.playground(&["backtrack", "--to", &other.to_string()]));
    assert_eq!(value(&mut cluster.connect("cluster"), "SELECT SUM(id) FROM kept"), 4);
    let told = cluster.playground(&["snapshots"]);
    assert!(told.contains("before-restore-3") && told.contains("Every moment can be reached"), "{told}");
    let status = cluster.status();
    assert_eq!(name_of(&status["archive"]), "it-archive");
    let never = cluster.try_playground(&["backtrack", "2d"]);
    let said = String::from_utf8_lossy(&never.stderr);
    assert!(!never.status.success() && said.contains("the first moment is"), "{said}");
}

#[test]
fn damaged_history_is_named_by_verify_and_refused_by_backtrack_until_a_new_seed_replaces_it() {
    let cluster = Cluster::up(&Manifest { more: WINDOW, ..Manifest::small() }, &[]);
    let mut client = cluster.connect("cluster");
    run(&mut client, "CREATE TABLE t (id INT PRIMARY KEY, body VARCHAR(20))");
    cluster.playground(&["snapshot", "monday"]);
    run(&mut client, "INSERT INTO t VALUES (1, 'intact')");
    cluster.marked();
    run(&mut client, "INSERT INTO t VALUES (2, 'to-be-damaged')");
    run(&mut client, "INSERT INTO t VALUES (3, 'later')");
    let last = cluster.marked();
    let said = cluster.playground(&["verify"]);
    assert!(
        said.contains("ok     snapshot monday: restored") && said.contains("ok     archive: restored"),
        "{said}"
    );

    cluster.playground(&["stop", "it-archive"]);
    let chunk = cluster.archive().find(last).expect("it is there").chunks.pop().expect("it has one");
    let mut bytes = std::fs::read(&chunk).expect("it reads");
    let place = bytes.windows(13).position(|text| text == b"to-be-damaged").expect("the row is in the chunk");
    bytes[place] ^= 1;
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
    assert_eq!(value(&mut client, "SELECT COUNT(*) FROM t"), 3, "nothing has changed");

    cluster.playground(&["start", "it-archive"]);
    let repaired = || cluster.archive().find_verified(cluster.marked()).ok().map(drop);
    assert!(poll(DEADLINE, repaired).is_some(), "the present becomes restorable again");
    let offered =
        said.split("before it is ").nth(1).and_then(|rest| rest.split(": ").next()).expect("one is named");
    cluster.playground(&["backtrack", "--to", offered]);
    assert_eq!(value(&mut cluster.connect("cluster"), "SELECT SUM(id) FROM t"), 1);
}

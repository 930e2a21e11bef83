//! Named locks and table locks across three writers, with and without failures of their instances.

use std::collections::BTreeSet;
use std::thread::{Scope, ScopedJoinHandle, scope};
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, instance, poll, query_value, run, signal};

const WRITERS: [&str; 3] = ["it-0", "it-1", "it-2"];
const TIMEOUT: Duration = Duration::from_secs(60);
const LOCK_WAIT_TIMEOUT: Option<u16> = Some(1205);

fn start_cluster() -> PlaygroundFixture {
    let cluster = PlaygroundFixture::up(&TestManifest { storage: 3, ..TestManifest::multi_master() }, &[]);
    let mut client = cluster.connect(WRITERS[0]);
    run(&mut client, "CREATE TABLE booking (id INT PRIMARY KEY AUTO_INCREMENT, room INT)");
    run(&mut client, "CREATE TABLE other (id INT PRIMARY KEY AUTO_INCREMENT)");
    cluster
}

fn connect_to_all(cluster: &PlaygroundFixture) -> [Conn; 3] {
    WRITERS.map(|name| cluster.connect_with_long_timeout(name))
}

fn commit_count(client: &mut Conn) -> u64 {
    let row: Option<(String, u64)> =
        client.query_first("SHOW GLOBAL STATUS LIKE 'Borealis_commits'").expect("a status");
    row.expect("the counter exists").1
}

/// Runs a statement in the background, and returns once its lock request has committed. `observer` must be
/// connected to the same instance.
fn start_waiting<'scope>(
    threads: &'scope Scope<'scope, '_>,
    client: &'scope mut Conn,
    observer: &mut Conn,
    statement: &'static str,
) -> ScopedJoinHandle<'scope, mysql::Result<Option<i64>>> {
    let before = commit_count(observer);
    let waiter = threads.spawn(move || client.query_first(statement));
    poll(TIMEOUT, || (commit_count(observer) > before).then_some(())).expect("the request commits");
    waiter
}

pub(crate) fn wait_until_blocked(observer: &mut Conn, connection: u32) {
    let query = format!(
        "SELECT COUNT(*) FROM information_schema.processlist WHERE id = {connection} AND state LIKE 'Waiting for%'"
    );
    poll(TIMEOUT, || (query_value(observer, &query) == 1).then_some(())).expect("the statement waits");
}

/// Waits until `performance_schema.metadata_locks` lists these connections, with their statuses, for an object.
fn wait_until_listed(observer: &mut Conn, object: &str, expected: &[(u32, &str)]) {
    let query = format!(
        "SELECT owner_thread_id, lock_status FROM performance_schema.metadata_locks WHERE object_name = '{object}'"
    );
    let mut expected: Vec<_> = expected.iter().map(|(id, status)| (*id, (*status).to_owned())).collect();
    expected.sort();
    let is_listed = || {
        let mut rows: Vec<(u32, String)> = observer.query(&query).expect("the locks");
        rows.sort();
        (rows == expected).then_some(())
    };
    poll(TIMEOUT, is_listed).expect("the locks are listed");
}

/// Lets all writers book each of a few rooms if it is free, and checks that each room is booked once.
fn check_no_overbooking(clients: &mut [Conn; 3], lock: &str, unlock: &str) {
    const ROOMS: i64 = 4;
    run(&mut clients[0], "DELETE FROM booking");
    scope(|threads| {
        for client in clients.iter_mut() {
            threads.spawn(move || {
                for room in 0..ROOMS {
                    run(client, lock);
                    if query_value(client, &format!("SELECT COUNT(*) FROM booking WHERE room = {room}")) == 0
                    {
                        run(client, &format!("INSERT INTO booking (room) VALUES ({room} + SLEEP(0.02))"));
                    }
                    run(client, unlock);
                }
            });
        }
    });
    assert_eq!(query_value(&mut clients[0], "SELECT COUNT(*) FROM booking"), ROOMS, "{lock}");
}

fn check_named_locks([a, b, c]: &mut [Conn; 3], observers: &mut [Conn; 3]) {
    assert_eq!(query_value(a, "SELECT GET_LOCK('Job', 0) + GET_LOCK('job', 0)"), 2);
    assert_eq!(query_value(b, "SELECT IS_USED_LOCK('job')"), i64::from(a.connection_id()));
    let refused =
        "SELECT GET_LOCK('job', 0) + GET_LOCK('job', 0.05) + IS_FREE_LOCK('job') + RELEASE_LOCK('job')";
    assert_eq!(query_value(b, refused), 0);
    assert_eq!(query_value(a, "SELECT RELEASE_LOCK('job')"), 1);

    // Waiters get the lock in the order of their requests.
    let (b_id, c_id) = (b.connection_id(), c.connection_id());
    scope(|threads| {
        let first = start_waiting(threads, c, &mut observers[2], "SELECT GET_LOCK('job', 60)");
        let second = start_waiting(threads, b, &mut observers[1], "SELECT GET_LOCK('job', 60)");
        let requests = [(a.connection_id(), "GRANTED"), (b_id, "PENDING"), (c_id, "PENDING")];
        wait_until_listed(&mut observers[0], "job", &requests);
        assert_eq!(query_value(a, "SELECT RELEASE_ALL_LOCKS()"), 1);
        assert_eq!(first.join().expect("no panic").expect("the lock"), Some(1));
        assert_eq!(query_value(a, "SELECT IS_USED_LOCK('job')"), i64::from(c_id));
        // KILL reaches a waiter on another instance, and the waiter leaves the queue.
        run(a, &format!("KILL QUERY {b_id}"));
        assert_eq!(error_code(&second.join().expect("no panic")), Some(1317));
    });

    // The request that closes a cycle fails.
    assert_eq!(query_value(a, "SELECT GET_LOCK('second', 0)"), 1);
    scope(|threads| {
        let waiter = start_waiting(threads, c, &mut observers[2], "SELECT GET_LOCK('second', 60)");
        assert_eq!(error_code(&a.query_drop("SELECT GET_LOCK('job', 60)")), Some(3058));
        assert_eq!(query_value(a, "SELECT RELEASE_LOCK('second')"), 1);
        assert_eq!(waiter.join().expect("no panic").expect("the lock"), Some(1));
    });
    c.reset().expect("a new session");
    assert_eq!(query_value(a, "SELECT IS_FREE_LOCK('job') AND RELEASE_LOCK('second') IS NULL"), 1);
}

fn check_table_locks([a, b, c]: &mut [Conn; 3], observers: &mut [Conn; 3]) {
    let (a_id, b_id) = (a.connection_id(), b.connection_id());
    for (lock, allowed, blocked) in [
        ("LOCK TABLES booking WRITE", "INSERT INTO other VALUES ()", "SELECT * FROM booking"),
        ("LOCK TABLES booking READ", "LOCK TABLES booking READ; UNLOCK TABLES", "DELETE FROM booking"),
        ("LOCK TABLES booking READ", "SELECT * FROM booking", "ALTER TABLE booking COMMENT 'x'"),
        ("FLUSH TABLES WITH READ LOCK", "SELECT * FROM other", "INSERT INTO other VALUES ()"),
        ("LOCK TABLES other WRITE; RENAME TABLE other TO renamed", "DO 0", "SELECT * FROM renamed"),
    ] {
        lock.split("; ").for_each(|statement| run(a, statement));
        allowed.split("; ").for_each(|statement| run(b, statement));
        scope(|threads| {
            let waiter = threads.spawn(|| run(b, blocked));
            wait_until_blocked(&mut observers[1], b_id);
            run(a, "UNLOCK TABLES");
            waiter.join().expect("the statement succeeds");
        });
    }

    // A lock waits for an open transaction on another instance, and then sees its changes.
    run(c, "BEGIN");
    run(c, "INSERT INTO booking (room) VALUES (100)");
    run(a, "SET lock_wait_timeout = 1");
    assert_eq!(error_code(&a.query_drop("LOCK TABLES booking READ")), LOCK_WAIT_TIMEOUT);
    run(a, "SET lock_wait_timeout = 60");
    scope(|threads| {
        let waiter = threads.spawn(|| run(a, "LOCK TABLES booking WRITE"));
        wait_until_blocked(&mut observers[0], a_id);
        wait_until_listed(&mut observers[2], "booking", &[(c.connection_id(), "GRANTED"), (a_id, "PENDING")]);
        run(c, "COMMIT");
        waiter.join().expect("the lock");
    });
    assert_eq!(query_value(a, "SELECT COUNT(*) FROM booking WHERE room = 100"), 1);
    observers.iter_mut().for_each(|observer| wait_until_listed(observer, "booking", &[(a_id, "GRANTED")]));
    run(a, "UNLOCK TABLES");
}

/// Two transactions on different instances each block one table lock, and then wait for the other table lock.
fn check_table_lock_deadlock([a, b, c]: &mut [Conn; 3], observers: &mut [Conn; 3]) {
    let [observer_a, observer_b, locker] = observers;
    for (client, table) in [(&mut *a, "booking"), (&mut *b, "renamed")] {
        run(client, "BEGIN");
        run(client, &format!("INSERT INTO {table} VALUES ()"));
    }
    let commits = [commit_count(observer_a), commit_count(observer_b)];
    scope(|threads| {
        for (client, table) in [(c, "booking"), (locker, "renamed")] {
            threads.spawn(move || {
                run(client, &format!("LOCK TABLES {table} READ"));
                run(client, "UNLOCK TABLES");
            });
        }
        // Each instance acknowledges the request that its own transaction does not block.
        for (observer, before) in [observer_a, observer_b].into_iter().zip(commits) {
            poll(TIMEOUT, || (commit_count(observer) > before).then_some(())).expect("an acknowledgement");
        }
        let inserts = [(a, "renamed"), (b, "booking")].map(|(client, table)| {
            threads.spawn(move || {
                let inserted = client.query_drop(format!("INSERT INTO {table} VALUES ()"));
                run(client, "ROLLBACK");
                error_code(&inserted)
            })
        });
        assert!(inserts.map(|insert| insert.join().expect("no panic")).contains(&Some(1213)));
    });
}

#[test]
fn locks_exclude_sessions_on_other_writers() {
    let cluster = start_cluster();
    let (mut clients, mut observers) = (connect_to_all(&cluster), connect_to_all(&cluster));
    let ids: BTreeSet<u32> = clients.iter().chain(&observers).map(Conn::connection_id).collect();
    assert_eq!(ids.len(), 6, "connection IDs are unique in the cluster");
    check_named_locks(&mut clients, &mut observers);
    check_no_overbooking(&mut clients, "DO GET_LOCK('rooms', 60)", "DO RELEASE_LOCK('rooms')");
    check_no_overbooking(&mut clients, "LOCK TABLES booking WRITE", "UNLOCK TABLES");
    check_table_locks(&mut clients, &mut observers);
    check_table_lock_deadlock(&mut clients, &mut observers);

    // KILL on another instance checks privileges, and closing a connection releases its locks.
    let [a, b, _] = &mut clients;
    run(a, "CREATE USER guest IDENTIFIED BY 'guest-password'");
    run(b, "DO GET_LOCK('job', 0)");
    let guest =
        cluster.address(WRITERS[0]).user(Some("guest")).pass(Some("guest-password")).db_name(None::<String>);
    let kill = format!("KILL {}", b.connection_id());
    assert_eq!(error_code(&Conn::new(guest).expect("a login").query_drop(&kill)), Some(1095));
    run(a, &kill);
    assert_eq!(query_value(a, "SELECT GET_LOCK('job', 60)"), 1);
    assert_eq!(error_code(&a.query_drop("KILL 1000002")), Some(1094));
}

#[test]
fn locks_of_paused_and_killed_instances_are_released_and_fenced() {
    let cluster = start_cluster();
    let [mut survivor, mut paused_holder, mut killed_holder] = connect_to_all(&cluster);
    let mut paused_writer = cluster.connect_with_long_timeout(WRITERS[1]);
    run(&mut killed_holder, "DO GET_LOCK('killed', 0)");
    run(&mut killed_holder, "LOCK TABLES other WRITE");
    run(&mut killed_holder, "INSERT INTO other VALUES ()");
    run(&mut survivor, "CREATE TABLE job (id INT PRIMARY KEY)");
    for statement in ["DO GET_LOCK('paused', 0)", "BEGIN", "INSERT INTO job VALUES (1)"] {
        run(&mut paused_holder, statement);
    }
    run(&mut paused_writer, "BEGIN");
    run(&mut paused_writer, "INSERT INTO booking (room) VALUES (1)");

    let paused_pid = [instance(&cluster.status(), WRITERS[1])["pid"].to_string()];
    cluster.playground(&["kill", WRITERS[2]]);
    signal("STOP", &paused_pid);
    scope(|threads| {
        // These commits wait in the paused instance's sockets, and race its discovery of the takeover.
        let commits = [&mut paused_holder, &mut paused_writer]
            .map(|client| threads.spawn(move || client.query_drop("COMMIT")));
        let locks = survivor.query_first("SELECT GET_LOCK('killed', 60) + GET_LOCK('paused', 60)");
        let rows = survivor.query_first("SELECT COUNT(*) FROM other");
        let table_lock = survivor.query_drop("LOCK TABLES booking WRITE");
        signal("CONT", &paused_pid);
        assert_eq!((locks.expect("the locks"), rows.expect("the table is unlocked")), (Some(2), Some(1)));
        table_lock.expect("the table lock");
        let [holder, writer] = commits.map(|commit| commit.join().expect("no panic"));
        assert!(holder.is_err());
        assert_eq!(error_code(&writer), Some(1213));
    });
    run(&mut survivor, "UNLOCK TABLES");
    assert_eq!(
        query_value(&mut survivor, "SELECT (SELECT COUNT(*) FROM booking) + (SELECT COUNT(*) FROM job)"),
        0
    );
    poll(TIMEOUT, || paused_holder.ping().err()).expect("the former holder's connection is closed");
    assert_eq!(query_value(&mut paused_writer, "SELECT GET_LOCK('new', 0) + GET_LOCK('paused', 0)"), 1);

    // A global read lock also applies to an instance that starts later.
    run(&mut survivor, "FLUSH TABLES WITH READ LOCK");
    cluster.playground(&["start", WRITERS[2]]);
    let mut restarted = cluster.connect(WRITERS[2]);
    run(&mut restarted, "SET lock_wait_timeout = 1");
    let refused = error_code(&restarted.query_drop("INSERT INTO other VALUES ()"));
    assert!(matches!(refused, Some(1205 | 1213)), "{refused:?}");

    // Like a restored or cloned cluster, a restarted cluster has the lock rows but none of their holders.
    cluster.playground(&["down", "--keep-data"]);
    cluster.restart();
    let mut client = cluster.connect_with_long_timeout(WRITERS[1]);
    assert_eq!(query_value(&mut client, "SELECT GET_LOCK('killed', 0) + GET_LOCK('new', 0)"), 2);
    run(&mut client, "LOCK TABLES other WRITE");
}

#[test]
fn schema_change_of_a_fenced_holder_does_not_leave_its_table_read_only() {
    let cluster = start_cluster();
    let [mut survivor, mut holder] = [0, 1].map(|index| cluster.connect_with_long_timeout(WRITERS[index]));
    let mut observer = cluster.connect_with_long_timeout(WRITERS[1]);
    let pid = [instance(&cluster.status(), WRITERS[1])["pid"].to_string()];
    let congestion = |percent: u8| {
        format!(
            "ALTER SYSTEM SIMULATE {percent} PERCENT DISK CONGESTION BETWEEN 300 AND 300 MILLISECONDS \
             FOR INTERVAL 60 SECOND"
        )
    };
    run(&mut holder, "INSERT INTO booking (room) VALUES (1)");
    run(&mut holder, "DO GET_LOCK('migration', 0)");
    // Slow commits let the pause begin after the first commit of the schema change, and before the last.
    run(&mut observer, &congestion(100));
    scope(|threads| {
        let change = start_waiting(threads, &mut holder, &mut observer, "ALTER TABLE booking ADD KEY (room)");
        signal("STOP", &pid);
        let lock = survivor.query_first("SELECT GET_LOCK('migration', 60)");
        signal("CONT", &pid);
        assert_eq!(lock.expect("the lock"), Some(1));
        change.join().expect("no panic").ok();
    });
    run(&mut observer, &congestion(0));
    run(&mut survivor, "SET lock_wait_timeout = 30");
    run(&mut survivor, "INSERT INTO booking (room) VALUES (2)");
}

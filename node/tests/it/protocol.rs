//! Clients that send invalid input, disconnect, exceed limits or are very numerous must not affect other
//! clients.

use std::io::Write;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, LocalInfileHandler};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

/// Starts a small cluster with a table that has one row.
fn cluster_with_a_row() -> PlaygroundFixture {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut connection = cluster.connect("cluster");
    run(&mut connection, "CREATE TABLE items (id INT PRIMARY KEY, n INT)");
    run(&mut connection, "INSERT INTO items VALUES (1, 0)");
    cluster
}

#[test]
fn a_malformed_statement_gets_1064_and_a_wrong_password_1045() {
    let cluster = cluster_with_a_row();
    let mut connection = cluster.connect("cluster");
    for statement in ["SELEKT 1", "SELECT FROM WHERE", "INSERT INTO items VALUES (2,", "SELECT 'open"] {
        let refused = connection.query_drop(statement);
        assert_eq!(error_code(&refused), Some(1064), "{statement}: {refused:?}");
    }
    assert_eq!(query_value(&mut connection, "SELECT n FROM items WHERE id = 1"), 0);
    let refused = Conn::new(cluster.address("cluster").pass(Some("wrong")));
    assert_eq!(error_code(&refused), Some(1045));
}

#[test]
fn a_connection_dropped_in_a_transaction_releases_its_locks_and_leaves_nothing() {
    let cluster = cluster_with_a_row();
    let mut other = cluster.connect("cluster");
    let mut dropped = cluster.connect("cluster");
    run(&mut dropped, "BEGIN");
    run(&mut dropped, "UPDATE items SET n = 7 WHERE id = 1");
    drop(dropped);
    run(&mut other, "UPDATE items SET n = n + 1 WHERE id = 1");
    assert_eq!(query_value(&mut other, "SELECT n FROM items WHERE id = 1"), 1);
}

#[test]
fn oversized_packet_gets_1153_without_affecting_other_clients() {
    let cluster = cluster_with_a_row();
    let mut other = cluster.connect("cluster");
    let limit =
        usize::try_from(query_value(&mut other, "SELECT @@max_allowed_packet")).expect("it is positive");
    assert_eq!(limit, 64 << 20, "MySQL's default");
    let send = |bytes: usize| {
        let mut connection =
            Conn::new(cluster.address("cluster").max_allowed_packet(Some(1 << 30))).expect("it connects");
        connection.query_drop(format!("SELECT '{}'", "x".repeat(bytes)))
    };
    // Subtract the command byte and the SQL around the string.
    send(limit - 10).expect("as much as is allowed");
    let refused = send(limit - 9);
    assert_eq!(error_code(&refused), Some(1153), "{refused:?}");
    // The server rejects the packet before it is fully sent, so the client may only see a closed connection.
    let refused = send(2 * limit);
    let closed = matches!(refused, Err(mysql::Error::IoError(_) | mysql::Error::CodecError(_)));
    assert!(closed || error_code(&refused) == Some(1153), "{refused:?}");
    assert_eq!(query_value(&mut other, "SELECT n FROM items WHERE id = 1"), 0);
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT n FROM items WHERE id = 1"), 0);
}

#[test]
fn kill_query_ends_a_statement_that_waits_for_a_lock_and_keeps_its_connection() {
    let cluster = cluster_with_a_row();
    let mut holder = cluster.connect("it-0");
    run(&mut holder, "BEGIN");
    run(&mut holder, "UPDATE items SET n = 7 WHERE id = 1");
    let mut waiter = cluster.connect("it-0");
    let id = waiter.connection_id();
    let (end, ended) = mpsc::channel();
    let waiting = std::thread::spawn(move || {
        let result = waiter.query_drop("UPDATE items SET n = 8 WHERE id = 1");
        // The receiver is gone if the test has already failed.
        end.send(result).ok();
        waiter
    });
    assert!(ended.recv_timeout(Duration::from_millis(300)).is_err(), "it did not wait for the lock");
    let result = poll(DEFAULT_TIMEOUT, || {
        run(&mut holder, &format!("KILL QUERY {id}"));
        ended.recv_timeout(Duration::from_millis(500)).ok()
    });
    let result = result.expect("the statement was never ended");
    assert_eq!(error_code(&result), Some(1317), "{result:?}");
    run(&mut holder, "COMMIT");
    let mut waiter = waiting.join().expect("it does not panic");
    assert_eq!(query_value(&mut waiter, "SELECT n FROM items WHERE id = 1"), 7);
}

/// Measures the throughput of one client that reads and writes.
fn statements_per_second(connection: &mut Conn) -> f64 {
    const STATEMENTS: u32 = 1_000;
    let began = Instant::now();
    for number in 0..STATEMENTS {
        if number % 10 == 0 {
            run(connection, "UPDATE items SET n = n + 1 WHERE id = 1");
        } else {
            query_value(connection, "SELECT n FROM items WHERE id = 1");
        }
    }
    f64::from(STATEMENTS) / began.elapsed().as_secs_f64()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn idle_connections_use_no_threads_and_little_memory() {
    const IDLE: usize = 2_000;
    const THREADS_MAX: u64 = 64;
    const KIB_EACH_MAX: u64 = 192;
    let limit = getrlimit(Resource::Nofile);
    let limit = Rlimit { current: limit.maximum, ..limit };
    setrlimit(Resource::Nofile, limit).expect("a process may take what it may have");
    let manifest = TestManifest {
        extra_spec: "  parameters:\n    max_connections: \"3000\"\n",
        ..TestManifest::small()
    };
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    let mut busy = cluster.connect("it-0");
    run(&mut busy, "CREATE TABLE items (id INT PRIMARY KEY, n INT)");
    run(&mut busy, "INSERT INTO items VALUES (1, 0)");
    let (alone, before) = (statements_per_second(&mut busy), cluster.process_status_value("it-0", "VmRSS"));
    let began = Instant::now();
    // Every second connection goes through the cluster endpoint.
    let addresses = [cluster.address("it-0"), cluster.address("cluster")];
    let open = |number: usize| {
        let mut connection = Conn::new(addresses[number % 2].clone()).expect("there is room");
        query_value(&mut connection, "SELECT n FROM items WHERE id = 1");
        connection
    };
    let mut idle: Vec<Conn> = (0..IDLE).map(open).collect();
    println!("{IDLE} connections opened in {:?}", began.elapsed());
    let mut threads = 0;
    let parked = poll(DEFAULT_TIMEOUT, || {
        threads = cluster.process_status_value("it-0", "Threads");
        (threads <= THREADS_MAX).then_some(())
    });
    assert!(parked.is_some(), "{threads} threads for {IDLE} idle connections");
    let each = (cluster.process_status_value("it-0", "VmRSS") - before) / IDLE as u64;
    let amid = statements_per_second(&mut busy);
    println!("{threads} threads, {each} KiB for each idle connection");
    println!("a busy client: {alone:.0} statements/s alone, {amid:.0} among the idle ones");
    assert!(each <= KIB_EACH_MAX, "{each} KiB for each idle connection");
    let connected = "SELECT COUNT(*) FROM information_schema.processlist";
    assert_eq!(query_value(&mut busy, connected), i64::try_from(IDLE).expect("it is small") + 1);
    let written = query_value(&mut busy, "SELECT n FROM items WHERE id = 1");
    for connection in &mut idle {
        assert_eq!(query_value(connection, "SELECT n FROM items WHERE id = 1"), written);
    }
}

#[test]
fn load_data_local_is_atomic() {
    const ROWS: i64 = 50_000;
    let cluster = cluster_with_a_row();
    let mut connection = cluster.connect("cluster");
    connection.set_local_infile_handler(Some(LocalInfileHandler::new(|_, to| {
        (0..ROWS)
            .try_for_each(|id| writeln!(to, "{id}\t{}", "x".repeat(if id == ROWS / 2 { 90 } else { 80 })))
    })));
    run(
        &mut connection,
        "CREATE TABLE texts (id INT PRIMARY KEY, text VARCHAR(90)); CREATE TABLE short LIKE texts",
    );
    run(&mut connection, "LOAD DATA LOCAL INFILE 'texts' INTO TABLE texts");
    assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM texts WHERE LENGTH(text) >= 80"), ROWS);
    // The statement fails in the middle of the file, but the client still sends all of it.
    run(&mut connection, "ALTER TABLE short MODIFY text VARCHAR(85)");
    let refused = connection.query_drop("LOAD DATA LOCAL INFILE 'texts' REPLACE INTO TABLE short");
    assert_eq!(error_code(&refused), Some(1406), "{refused:?}");
    assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM short"), 0);
}

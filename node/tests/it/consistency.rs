//! Runs the examples of `docs/concepts/consistency.md` and `docs/concepts/multi-master.md`.

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, run};

const SELECT_N: &str = "SELECT n FROM t WHERE id = 1";

fn set_up(connection: &mut Conn) {
    for statement in [
        "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL)",
        "CREATE TABLE duty (id INT PRIMARY KEY, active INT NOT NULL)",
        "CREATE TABLE booking (id INT PRIMARY KEY, room INT NOT NULL)",
    ] {
        run(connection, statement);
    }
    reset(connection);
}

fn reset(connection: &mut Conn) {
    for statement in [
        "DELETE FROM t",
        "DELETE FROM duty",
        "DELETE FROM booking",
        "INSERT INTO t VALUES (1, 10)",
        "INSERT INTO duty VALUES (1, 1), (2, 1)",
    ] {
        run(connection, statement);
    }
}

fn set_snapshot_isolation(connection: &mut Conn, on: &str) {
    run(connection, &format!("SET SESSION innodb_snapshot_isolation = {on}"));
}

/// An UPDATE sees commits newer than its snapshot, and a value read without a lock can overwrite such a
/// commit.
fn repeatable_read(a: &mut Conn, b: &mut Conn) {
    reset(a);
    run(a, "BEGIN");
    assert_eq!(query_value(a, SELECT_N), 10);
    run(b, "UPDATE t SET n = 20 WHERE id = 1");
    assert_eq!(query_value(a, SELECT_N), 10);
    run(a, "UPDATE t SET n = n + 1 WHERE id = 1");
    assert_eq!(query_value(a, SELECT_N), 21);
    run(a, "COMMIT");

    reset(a);
    run(a, "BEGIN");
    assert_eq!(query_value(a, SELECT_N), 10);
    run(b, "UPDATE t SET n = 20 WHERE id = 1");
    run(a, "UPDATE t SET n = 11 WHERE id = 1");
    run(a, "COMMIT");
    assert_eq!(query_value(b, SELECT_N), 11);
}

/// With snapshot isolation, an UPDATE or a locking read of a row that changed since the snapshot fails.
fn snapshot_isolation(a: &mut Conn, b: &mut Conn) {
    set_snapshot_isolation(a, "ON");
    for statement in ["UPDATE t SET n = n + 1 WHERE id = 1", "SELECT n FROM t WHERE id = 1 FOR UPDATE"] {
        reset(b);
        run(a, "BEGIN");
        assert_eq!(query_value(a, SELECT_N), 10);
        run(b, "UPDATE t SET n = 20 WHERE id = 1");
        assert_eq!(error_code(&a.query_drop(statement)), Some(1213), "{statement}");
        assert_eq!(query_value(a, SELECT_N), 20, "the transaction is over");
    }
    set_snapshot_isolation(a, "OFF");
}

/// Runs the on-call example of write skew, with optional locking reads. Returns whether the second
/// transaction commits.
fn write_skew(a: &mut Conn, b: &mut Conn, lock: &str) -> bool {
    reset(a);
    let select_on_duty = format!("SELECT id FROM duty WHERE active = 1{lock}");
    run(a, "BEGIN");
    run(b, "BEGIN");
    assert_eq!(a.query::<i32, _>(&select_on_duty).expect("it reads").len(), 2);
    assert_eq!(b.query::<i32, _>(&select_on_duty).expect("it reads").len(), 2);
    run(a, "UPDATE duty SET active = 0 WHERE id = 1");
    let second = b.query_drop("UPDATE duty SET active = 0 WHERE id = 2");
    run(a, "COMMIT");
    let second = second.and_then(|()| b.query_drop("COMMIT"));
    let on_duty = query_value(a, "SELECT SUM(active) FROM duty");
    match error_code(&second) {
        None => assert_eq!((second.is_ok(), on_duty), (true, 0)),
        Some(number) => assert_eq!((number, on_duty), (1213, 1)),
    }
    second.is_ok()
}

/// Two sessions each check for a booking and then insert one. Returns the resulting number of bookings.
fn run_double_booking(a: &mut Conn, mut b: Conn) -> i64 {
    reset(a);
    const COUNT: &str = "SELECT COUNT(*) FROM booking WHERE room = 7 FOR UPDATE";
    run(a, "BEGIN");
    run(&mut b, "BEGIN");
    assert_eq!((query_value(a, COUNT), query_value(&mut b, COUNT)), (0, 0));
    // On a single instance, one session blocks until the other fails.
    let book = |connection: &mut Conn, id: i32| {
        let booked = connection.query_drop(format!("INSERT INTO booking VALUES ({id}, 7)"));
        booked.and_then(|()| connection.query_drop("COMMIT"))
    };
    let other = std::thread::spawn(move || book(&mut b, 2));
    for result in [book(a, 1), other.join().expect("it does not panic")] {
        assert!(matches!(error_code(&result), None | Some(1213)), "{result:?}");
    }
    query_value(a, "SELECT COUNT(*) FROM booking")
}

fn check_weaker_isolation_levels(a: &mut Conn, b: &mut Conn) {
    for level in ["READ-COMMITTED", "READ-UNCOMMITTED"] {
        reset(a);
        run(a, &format!("SET SESSION transaction_isolation = '{level}'"));
        run(a, "BEGIN");
        assert_eq!(query_value(a, SELECT_N), 10);
        run(b, "UPDATE t SET n = 20 WHERE id = 1");
        assert_eq!(query_value(a, SELECT_N), 20, "each statement has a snapshot of its own");
        run(a, "COMMIT");
        run(b, "BEGIN");
        run(b, "UPDATE t SET n = 30 WHERE id = 1");
        assert_eq!(query_value(a, SELECT_N), 20, "what is not committed is not seen");
        run(b, "ROLLBACK");
    }
    run(a, "SET SESSION transaction_isolation = 'REPEATABLE-READ'");
}

/// A duplicate key error rolls back only the statement, not the transaction.
fn check_statement_rollback(a: &mut Conn) {
    reset(a);
    run(a, "BEGIN");
    run(a, "INSERT INTO t VALUES (5, 5)");
    assert_eq!(error_code(&a.query_drop("INSERT INTO t VALUES (6, 6), (1, 1)")), Some(1062));
    run(a, "COMMIT");
    assert_eq!(query_value(a, "SELECT SUM(id) FROM t"), 1 + 5);
}

/// Checks the examples that behave the same on one instance and across two.
fn check_common_examples(a: &mut Conn, b: &mut Conn) {
    repeatable_read(a, b);
    snapshot_isolation(a, b);
    assert!(write_skew(a, b, ""), "write skew is possible");
    for on in ["ON", "OFF"] {
        set_snapshot_isolation(a, on);
        set_snapshot_isolation(b, on);
        assert!(write_skew(a, b, ""), "write skew is possible");
    }
    check_weaker_isolation_levels(a, b);
    check_statement_rollback(a);
}

#[test]
fn examples_of_the_consistency_page_hold_on_one_instance_and_its_replicas() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let (mut a, mut b) = (cluster.connect("cluster"), cluster.connect("cluster"));
    set_up(&mut a);
    check_common_examples(&mut a, &mut b);
    assert_eq!(run_double_booking(&mut a, cluster.connect("cluster")), 1, "one has locked the gap");

    reset(&mut a);
    run(&mut b, "SET SESSION innodb_lock_wait_timeout = 1");
    run(&mut a, "BEGIN");
    run(&mut a, "SELECT id FROM duty WHERE active = 1 FOR UPDATE");
    let waits = b.query_drop("SELECT id FROM duty WHERE active = 1 FOR UPDATE");
    assert_eq!(error_code(&waits), Some(1205), "a locking read waits on one instance");
    run(&mut a, "ROLLBACK");

    let mut replica = cluster.connect("reader");
    run(&mut replica, "SET SESSION aurora_replica_read_consistency = 'GLOBAL'");
    for id in 2..50 {
        run(&mut a, &format!("INSERT INTO t VALUES ({id}, 1)"));
        assert_eq!(query_value(&mut replica, "SELECT COUNT(*) FROM t"), id);
    }
    run(&mut replica, "SET SESSION aurora_replica_read_consistency = ''");
    for refused in ["UPDATE t SET n = 1", "SELECT n FROM t FOR UPDATE"] {
        assert_eq!(error_code(&replica.query_drop(refused)), Some(1290), "{refused}");
    }
}

#[test]
fn examples_of_the_consistency_page_hold_between_instances() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let (mut a, mut b) = (cluster.connect("it-0"), cluster.connect("it-1"));
    set_up(&mut a);
    check_common_examples(&mut a, &mut b);
    assert!(!write_skew(&mut a, &mut b, " FOR UPDATE"), "what was locked is checked at COMMIT");
    assert_eq!(run_double_booking(&mut a, cluster.connect("it-1")), 1, "gap locks hold between instances");

    run(&mut a, "CREATE TABLE parent (id INT PRIMARY KEY)");
    run(&mut a, "CREATE TABLE child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id))");
    run(&mut a, "INSERT INTO parent VALUES (1)");
    run(&mut a, "BEGIN");
    run(&mut b, "BEGIN");
    run(&mut a, "INSERT INTO child VALUES (1, 1)");
    run(&mut b, "DELETE FROM parent WHERE id = 1");
    run(&mut a, "COMMIT");
    assert_eq!(error_code(&b.query_drop("COMMIT")), Some(1213));

    reset(&mut a);
    for (connection, n) in [(&mut a, 11), (&mut b, 12)] {
        run(connection, "BEGIN");
        run(connection, &format!("UPDATE t SET n = {n} WHERE id = 1"));
    }
    run(&mut a, "COMMIT");
    assert_eq!(error_code(&b.query_drop("COMMIT")), Some(1213));
    assert_eq!(query_value(&mut b, SELECT_N), 11, "the row is the winner's");

    run(&mut b, "BEGIN");
    let inside = b.query_drop("SET SESSION aurora_mm_session_consistency_level = 'INSTANCE_RAW'");
    assert!(inside.is_err(), "outside a transaction only");
    run(&mut b, "COMMIT");
    run(&mut b, "SET SESSION aurora_mm_session_consistency_level = 'INSTANCE_RAW'");
    // A transaction may read stale data, but it cannot commit a write based on it.
    for round in 1..50 {
        run(&mut a, "UPDATE t SET n = n + 1 WHERE id = 1");
        run(&mut b, "UPDATE t SET n = n + 1 WHERE id = 1");
        assert_eq!(query_value(&mut a, SELECT_N), 11 + 2 * round);
    }
}

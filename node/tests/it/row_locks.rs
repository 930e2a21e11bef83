//! Row locks and metadata locks across three writers, with `borealis_row_locks = CLUSTER`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::scope;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, instance, poll, query_value, rounds, run,
    signal,
};

const WRITERS: [&str; 3] = ["it-0", "it-1", "it-2"];

fn run_all(client: &mut Conn, statements: &str) {
    statements.split("; ").for_each(|statement| run(client, statement));
}

fn fill(client: &mut Conn, table: &str, rows: usize) {
    let values: Vec<String> = (1..=rows).map(|id| format!("({id})")).collect();
    run(client, &format!("INSERT INTO {table} (id) VALUES {}", values.join(", ")));
}

/// Runs a statement that must block, calls `unblock` once `is_blocked` counts a row, and returns the
/// statement's error code.
fn run_blocked(
    (waiter, statement): (&mut Conn, &str),
    (observer, is_blocked): (&mut Conn, &str),
    unblock: impl FnOnce(&mut Conn),
) -> Option<u16> {
    scope(|threads| {
        let waiting = threads.spawn(|| waiter.query_drop(statement));
        poll(DEFAULT_TIMEOUT, || (query_value(observer, is_blocked) > 0).then_some(()))
            .unwrap_or_else(|| panic!("{statement} did not wait"));
        unblock(observer);
        let result = waiting.join().expect("no panic");
        assert!(result.is_ok() || error_code(&result).is_some(), "{statement}: {result:?}");
        error_code(&result)
    })
}

/// Like [`run_blocked`], for a statement that `performance_schema` must show as waiting for a row lock.
fn run_behind_lock(
    (waiter, statement): (&mut Conn, &str),
    observer: &mut Conn,
    unblock: impl FnOnce(&mut Conn),
) -> Option<u16> {
    let is_blocked = format!(
        "SELECT COUNT(*) FROM performance_schema.data_lock_waits w JOIN performance_schema.data_locks l \
         ON l.engine_lock_id = w.blocking_engine_lock_id WHERE w.requesting_thread_id = {}",
        waiter.connection_id()
    );
    run_blocked((waiter, statement), (observer, &is_blocked), unblock)
}

/// Each case has the holder's statements, the waiter's statement, its error, and the sum of `n` afterwards.
const WAIT_CASES: &[(&str, &str, Option<u16>, i64)] = &[
    ("UPDATE t SET n = 1 WHERE id = 1", "UPDATE t SET n = n + 1 WHERE id = 1", None, 2),
    ("UPDATE t SET n = 1 WHERE id = 2", "UPDATE t SET n = n + 1", None, 4),
    ("UPDATE t SET n = 1 WHERE id = 2", "UPDATE t SET n = n + 2 WHERE n = 0", None, 5),
    ("DELETE FROM t WHERE id = 2", "UPDATE t SET n = 1 WHERE id < 4", None, 2),
    ("SELECT * FROM t WHERE id = 1 FOR SHARE", "UPDATE t SET n = 1 WHERE id = 1", None, 1),
    ("SELECT * FROM t WHERE id > 2 FOR UPDATE", "INSERT INTO t VALUES (9, 1, NULL)", None, 1),
    ("INSERT INTO t VALUES (9, 1, NULL)", "UPDATE t SET n = n + 1 WHERE id > 3", None, 2),
    ("INSERT INTO t VALUES (9, 1, NULL)", "INSERT INTO t VALUES (9, 2, NULL)", Some(1062), 1),
    (
        "INSERT INTO t VALUES (8, 1, 7)",
        "INSERT INTO t VALUES (9, 5, 7) ON DUPLICATE KEY UPDATE n = n + 1",
        None,
        2,
    ),
    (
        "SELECT * FROM t; SAVEPOINT s; UPDATE t SET n = 5 WHERE id = 1; ROLLBACK TO s",
        "UPDATE t SET n = n + 1 WHERE id = 1",
        None,
        1,
    ),
    ("INSERT INTO child VALUES (1, 1)", "DELETE FROM t WHERE id = 1", Some(1451), 0),
    ("DELETE FROM t WHERE id = 1", "INSERT INTO child VALUES (1, 1)", Some(1452), 0),
];

fn check_waiters_see_the_holders_commit([a, b, c]: &mut [Conn; 3]) {
    let read_committed = WAIT_CASES[..4].iter().map(|case| ("READ COMMITTED", case));
    for (level, &(holder, waiter, error, sum)) in
        WAIT_CASES.iter().map(|it| ("REPEATABLE READ", it)).chain(read_committed)
    {
        run_all(
            a,
            "BEGIN; DELETE FROM child; DELETE FROM t; INSERT INTO t (id) VALUES (1), (2), (3); COMMIT",
        );
        run_all(a, &format!("BEGIN; {holder}"));
        run_all(b, &format!("SET TRANSACTION ISOLATION LEVEL {level}; BEGIN"));
        assert_eq!(run_behind_lock((b, waiter), c, |_| run(a, "COMMIT")), error, "{level}: {waiter}");
        run(b, "COMMIT");
        assert_eq!(query_value(c, "SELECT SUM(n) FROM t"), sum, "{level}: {waiter}");
    }
}

fn check_waits_that_end_without_the_lock([a, b, c]: &mut [Conn; 3]) {
    run_all(
        a,
        "DELETE FROM t; INSERT INTO t (id) VALUES (1), (2), (3); BEGIN; UPDATE t SET n = 1 WHERE id = 1",
    );
    run_all(b, "BEGIN; UPDATE t SET n = 1 WHERE id = 3");
    assert_eq!(error_code(&b.query_drop("SELECT * FROM t WHERE id < 3 FOR UPDATE NOWAIT")), Some(3572));
    assert_eq!(query_value(b, "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"), 2);
    run_all(a, "SELECT * FROM t WHERE id = 9 FOR UPDATE");
    assert_eq!(query_value(b, "SELECT COUNT(*) FROM t WHERE id = 9 FOR SHARE NOWAIT"), 0);
    let kill = format!("KILL QUERY {}", b.connection_id());
    assert_eq!(run_behind_lock((b, "DELETE FROM t WHERE id = 1"), c, |c| run(c, &kill)), Some(1317));
    run_all(c, "SET innodb_lock_wait_timeout = 1");
    assert_eq!(error_code(&c.query_drop("DELETE FROM t WHERE id = 1")), Some(1205));
    run_all(c, "SET innodb_lock_wait_timeout = DEFAULT");
    run(a, "COMMIT");
    run(b, "COMMIT");
    assert_eq!(query_value(c, "SELECT SUM(n) FROM t"), 2);

    // A transaction that waits for the first row of a range does not block the holder's insert into that range.
    run_all(a, "BEGIN; SELECT * FROM t FOR UPDATE");
    run(b, "BEGIN");
    let insert = |_: &mut Conn| run_all(a, "INSERT INTO t (id) VALUES (4); COMMIT");
    assert_eq!(run_behind_lock((b, "SELECT * FROM t FOR UPDATE"), c, insert), None);
    run_all(b, "DELETE FROM t WHERE id = 4; COMMIT");

    // The smaller transaction is the deadlock victim, although the larger one closes the cycle.
    run_all(a, "BEGIN; UPDATE t SET n = 7 WHERE id IN (1, 2)");
    run_all(b, "BEGIN; SELECT * FROM t WHERE id = 3 FOR UPDATE");
    let close_cycle = |_: &mut Conn| run_all(a, "UPDATE t SET n = 7 WHERE id = 3; COMMIT");
    assert_eq!(run_behind_lock((b, "DELETE FROM t WHERE id = 1"), c, close_cycle), Some(1213));
    let status: Option<(String, String, String)> =
        b.query_first("SHOW ENGINE INNODB STATUS").expect("a status");
    let (.., report) = status.expect("one row");
    assert!(
        report.contains("LATEST DETECTED DEADLOCK") && report.contains("DELETE FROM t WHERE id = 1"),
        "{report}"
    );

    // A function's handler can catch neither a lock wait timeout nor a deadlock.
    run(
        b,
        "CREATE FUNCTION careless() RETURNS INT DETERMINISTIC BEGIN \
         DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; DELETE FROM t WHERE id = 1; RETURN 1; END",
    );
    run_all(a, "BEGIN; UPDATE t SET n = 8 WHERE id IN (1, 2)");
    run(b, "SET innodb_lock_wait_timeout = 1");
    assert_eq!(error_code(&b.query_drop("SET @x = careless()")), Some(1205));
    run(b, "SET innodb_lock_wait_timeout = DEFAULT");
    run_all(b, "BEGIN; SELECT * FROM t WHERE id = 3 FOR UPDATE");
    let close_cycle = |_: &mut Conn| run_all(a, "UPDATE t SET n = 8 WHERE id = 3; COMMIT");
    assert_eq!(
        run_blocked(
            (b, "SET @x = careless()"),
            (c, "SELECT COUNT(*) FROM performance_schema.data_lock_waits"),
            close_cycle
        ),
        Some(1213)
    );

    // As in InnoDB, two transactions can both lock a missing row, and then deadlock when both insert it.
    run_all(a, "BEGIN; UPDATE t SET n = 0; SELECT * FROM child WHERE id = 5 FOR UPDATE");
    run_all(b, "BEGIN; SELECT * FROM child WHERE id = 5 FOR UPDATE");
    let insert = "INSERT INTO child VALUES (5, NULL)";
    assert_eq!(run_behind_lock((b, insert), c, |_| run_all(a, &format!("{insert}; COMMIT"))), Some(1213));
}

fn check_ddl_waits_for_other_writers(cluster: &PlaygroundFixture, [a, b, _]: &mut [Conn; 3]) {
    let mut observer = cluster.connect(WRITERS[0]);
    let is_blocked =
        "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for table%'";
    for (id, ddl) in (6..).zip([
        "ALTER TABLE child ADD INDEX (id, parent)",
        "ALTER TABLE t ADD note INT",
        "ANALYZE TABLE child UPDATE HISTOGRAM ON parent",
        "CREATE TABLE grandchild (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES child (id))",
    ]) {
        run_all(b, &format!("BEGIN; INSERT INTO child VALUES ({id}, 1)"));
        assert_eq!(run_blocked((a, ddl), (&mut observer, is_blocked), |_| run(b, "COMMIT")), None);
    }
    assert_eq!(query_value(a, "SELECT COUNT(*) FROM child WHERE parent = 1"), 4);
}

fn check_each_job_runs_once(clients: &mut [Conn; 3]) {
    let count = rounds(30, 1_000);
    run(
        &mut clients[0],
        "CREATE TABLE job (id INT PRIMARY KEY, done BOOL NOT NULL DEFAULT 0, KEY (done, id))",
    );
    fill(&mut clients[0], "job", count);
    // A worker locks no job beyond the one that it gets, even if no index supports its condition.
    for (client, id) in clients.iter_mut().zip(1..) {
        run(client, "BEGIN");
        let next = "SELECT id FROM job WHERE done + 1 = 1 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
        assert_eq!(query_value(client, next), id);
    }
    let work = |client: &mut Conn| {
        let mut started = Vec::new();
        loop {
            run(client, "BEGIN");
            let next = "SELECT id FROM job WHERE done = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
            let Some(id) = client.query_first::<usize, _>(next).expect("no error") else { break };
            started.push(id);
            run_all(client, &format!("UPDATE job SET done = 1 WHERE id = {id}; COMMIT"));
        }
        run(client, "COMMIT");
        started
    };
    let mut started: Vec<usize> = scope(|threads| {
        let workers = clients.each_mut().map(|client| threads.spawn(move || work(client)));
        workers.into_iter().flat_map(|worker| worker.join().expect("no panic")).collect()
    });
    started.sort_unstable();
    assert_eq!(started, (1..=count).collect::<Vec<_>>());
}

/// The rows are wide enough to make the long transaction a large one, whose writes other instances know only
/// as key ranges.
fn check_long_update_is_not_starved([a, b, c]: &mut [Conn; 3]) {
    const ROWS: usize = 2_000;
    run(
        a,
        "CREATE TABLE wide (id INT PRIMARY KEY, n INT NOT NULL DEFAULT 0, pad CHAR(150) NOT NULL DEFAULT '')",
    );
    fill(a, "wide", ROWS);
    let is_done = &AtomicBool::new(false);
    let write_until_done = |client: &mut Conn, first: usize| {
        let ids =
            (first..).step_by(397).map(|id| id % ROWS + 1).take_while(|_| !is_done.load(Ordering::Relaxed));
        let update = |id| format!("BEGIN; UPDATE wide SET n = n + 1 WHERE id BETWEEN {id} AND {id}; COMMIT");
        ids.map(|id| run_all(client, &update(id))).count()
    };
    let small_writes: usize = scope(|threads| {
        let writers = [(b, 0), (c, 1_000)]
            .map(|(client, first)| threads.spawn(move || write_until_done(client, first)));
        let has_started =
            poll(DEFAULT_TIMEOUT, || (query_value(a, "SELECT SUM(n) FROM wide") > 2).then_some(()));
        let statements = ["BEGIN", "UPDATE wide SET n = n + 1, pad = REPEAT('x', 150)", "COMMIT"];
        let result = statements.into_iter().try_for_each(|statement| a.query_drop(statement));
        is_done.store(true, Ordering::Relaxed);
        assert!(has_started.is_some() && result.is_ok(), "{result:?}");
        writers.into_iter().map(|writer| writer.join().expect("no panic")).sum()
    });
    assert_eq!(query_value(a, "SELECT SUM(n) FROM wide"), (ROWS + small_writes) as i64);
}

fn check_failures(cluster: &PlaygroundFixture, [a, b, c]: &mut [Conn; 3]) {
    run_all(b, "BEGIN; UPDATE t SET n = 100 WHERE id = 1");
    run_all(c, "BEGIN; UPDATE t SET n = 100 WHERE id = 2");

    // The next lock server knows the locks that were held when the first one failed.
    cluster.playground(&["kill", "it-storage-0"]);
    for client in [&mut *a, &mut *b, &mut *c] {
        let server =
            |client: &mut Conn| client.query_first("SHOW STATUS LIKE 'Borealis_lock_server'").ok()?;
        poll(DEFAULT_TIMEOUT, || server(client).filter(|(_, node): &(String, String)| node == "1"))
            .expect("the instance moves to the next lock server");
    }
    let locked = "SELECT COUNT(*) FROM performance_schema.data_locks WHERE index_name = 'PRIMARY'";
    poll(DEFAULT_TIMEOUT, || (query_value(a, locked) == 2).then_some(())).expect("the locks are restored");
    assert_eq!(query_value(a, "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"), 3);
    cluster.playground(&["start", "it-storage-0"]);

    // A dead instance and a paused instance lose their locks, and the vote rejects the paused holder.
    let paused = [instance(&cluster.status(), WRITERS[1])["pid"].to_string()];
    cluster.playground(&["kill", WRITERS[2]]);
    signal("STOP", &paused);
    let result = a.query_drop("UPDATE t SET n = n + 1");
    signal("CONT", &paused);
    result.expect("the locks are released");
    assert_eq!(error_code(&b.query_drop("COMMIT")), Some(1213));
    assert_eq!(query_value(b, "SELECT SUM(n) FROM t FOR UPDATE"), 3);
}

/// With locks on all writers, REPLACE fails as in MySQL if another transaction takes a key while it waits.
#[test]
fn replace_keeps_the_row_lock_setting_with_which_its_transaction_began() {
    let cluster = PlaygroundFixture::up(&TestManifest { mode: "MultiMaster", ..TestManifest::small() }, &[]);
    let [mut holder, mut waiter] = [(); 2].map(|()| cluster.connect_with_long_timeout(WRITERS[0]));
    run(&mut holder, "CREATE TABLE replaced (id INT PRIMARY KEY, u INT UNIQUE, v INT)");
    for (at_begin, later, expected) in [("CLUSTER", "INSTANCE", Some(1062)), ("INSTANCE", "CLUSTER", None)] {
        run_all(&mut holder, "DELETE FROM replaced; INSERT INTO replaced VALUES (5, 1, 0)");
        run(&mut holder, &format!("SET GLOBAL borealis_row_locks = {at_begin}"));
        for session in [&mut holder, &mut waiter] {
            run_all(session, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN; SELECT * FROM replaced");
        }
        run(&mut holder, "UPDATE replaced SET v = 1 WHERE id = 5");
        let waits = "SELECT COUNT(*) FROM performance_schema.data_lock_waits";
        let result = run_blocked(
            (&mut waiter, "REPLACE INTO replaced VALUES (7, 1, 2)"),
            (&mut holder, waits),
            |holder| {
                run(holder, &format!("SET GLOBAL borealis_row_locks = {later}"));
                run_all(holder, "INSERT INTO replaced VALUES (7, 6, 3); COMMIT");
            },
        );
        assert_eq!(result, expected, "the transaction began with {at_begin}");
        run(&mut waiter, "ROLLBACK");
    }
}

#[test]
fn row_locks_make_sessions_on_other_writers_wait() {
    let extra_spec = "  parameters:\n    borealis_row_locks: CLUSTER\n";
    let cluster = PlaygroundFixture::up(&TestManifest { extra_spec, ..TestManifest::multi_master() }, &[]);
    let mut clients = WRITERS.map(|name| cluster.connect_with_long_timeout(name));
    run_all(
        &mut clients[0],
        "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL DEFAULT 0, code INT UNIQUE, KEY (n)); \
         CREATE TABLE child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES t (id))",
    );
    check_waiters_see_the_holders_commit(&mut clients);
    check_waits_that_end_without_the_lock(&mut clients);
    check_ddl_waits_for_other_writers(&cluster, &mut clients);
    check_each_job_runs_once(&mut clients);
    check_long_update_is_not_starved(&mut clients);
    check_failures(&cluster, &mut clients);
}

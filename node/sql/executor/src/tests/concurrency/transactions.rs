//! Transactions, locks, savepoints, read-only instances, kills.

use std::thread::JoinHandle;

use node_store_api::row_store::StoreError;

use crate::tests::{TestClient, TestServer};

fn bank() -> TestServer {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)");
    client.run("INSERT INTO t VALUES (1, 10), (2, 20)");
    server
}

#[test]
fn a_transaction_sees_its_snapshot_and_its_own_changes() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("BEGIN");
    assert!(a.0.in_transaction());
    assert_eq!(a.rows("SELECT n FROM t WHERE id = 1"), "10");
    b.run("UPDATE t SET n = 11 WHERE id = 1");
    assert_eq!(a.rows("SELECT n FROM t WHERE id = 1"), "10");
    // A locking read sees the latest committed rows, as in InnoDB.
    assert_eq!(a.rows("SELECT n FROM t WHERE id = 1 FOR UPDATE"), "11");
    a.run("UPDATE t SET n = n + 1 WHERE id = 1");
    assert_eq!(a.rows("SELECT n FROM t WHERE id = 1"), "12");
    assert_eq!(b.rows("SELECT n FROM t WHERE id = 1"), "11");
    a.run("COMMIT");
    assert!(!a.0.in_transaction());
    assert_eq!(b.rows("SELECT n FROM t WHERE id = 1"), "12");
    b.run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN; SELECT * FROM t");
    a.run("UPDATE t SET n = 50 WHERE id = 2");
    assert_eq!(b.rows("SELECT n FROM t WHERE id = 2"), "50");
    b.run("ROLLBACK");
}

#[test]
fn failed_statement_and_savepoint_roll_back_their_changes() {
    let server = bank();
    let mut client = server.client();
    client.run("START TRANSACTION");
    client.run("INSERT INTO t VALUES (3, 30)");
    client.run("SAVEPOINT s1");
    client.run("UPDATE t SET n = 0");
    assert_eq!(client.error("INSERT INTO t VALUES (4, 40), (1, 1)").0, 1062);
    assert_eq!(client.rows("SELECT COUNT(*), SUM(n) FROM t"), "3,0");
    client.run("ROLLBACK TO SAVEPOINT s1");
    assert_eq!(client.rows("SELECT SUM(n) FROM t"), "60");
    client.run("RELEASE SAVEPOINT s1");
    assert_eq!(client.error("ROLLBACK TO s1"), (1305, "SAVEPOINT s1 does not exist".into()));
    client.run("ROLLBACK");
    assert_eq!(client.rows("SELECT SUM(n) FROM t"), "30");
}

#[test]
fn autocommit_off_starts_transactions_implicitly() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("SET autocommit = 0");
    a.run("UPDATE t SET n = 99 WHERE id = 1");
    assert_eq!(b.rows("SELECT n FROM t WHERE id = 1"), "10");
    a.run("ROLLBACK");
    assert_eq!(a.rows("SELECT n FROM t WHERE id = 1"), "10");
    a.run("UPDATE t SET n = 98 WHERE id = 1");
    a.run("SET autocommit = 1");
    assert_eq!(b.rows("SELECT n FROM t WHERE id = 1"), "98");
}

#[test]
fn lock_timeout_aborts_the_statement_but_not_the_transaction() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("BEGIN; UPDATE t SET n = 11 WHERE id = 1");
    b.run("SET innodb_lock_wait_timeout = 1; BEGIN; UPDATE t SET n = 21 WHERE id = 2");
    assert_eq!(b.error("UPDATE t SET n = 12 WHERE id = 1").0, 1205);
    assert!(b.0.in_transaction());
    b.run("COMMIT");
    a.run("COMMIT");
    assert_eq!(a.rows("SELECT n FROM t"), "11 21");
}

#[test]
fn a_deadlock_rolls_one_transaction_back() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("BEGIN; UPDATE t SET n = 11 WHERE id = 1");
    b.run("BEGIN; UPDATE t SET n = 21 WHERE id = 2");
    let waiting = std::thread::spawn(move || {
        a.run("UPDATE t SET n = 12 WHERE id = 2");
        a.run("COMMIT");
    });
    while !server.store.has_lock_waiters() {
        std::thread::yield_now();
    }
    let (code, message) = b.error("UPDATE t SET n = 13 WHERE id = 1");
    assert_eq!(
        (code, message.as_str()),
        (1213, "Deadlock found when trying to get lock; try restarting transaction")
    );
    assert!(!b.0.in_transaction());
    waiting.join().expect("the other one goes on");
    assert_eq!(b.rows("SELECT n FROM t"), "11 12");
}

/// Starts a statement that must block on a lock.
fn start_blocked(server: &TestServer, mut client: TestClient, statement: &str) -> JoinHandle<TestClient> {
    let statement = statement.to_owned();
    let waiting = std::thread::spawn(move || {
        client.run(&statement);
        client
    });
    while !server.store.has_lock_waiters() {
        assert!(!waiting.is_finished(), "it does not wait");
        std::thread::yield_now();
    }
    waiting
}

#[test]
fn locking_search_blocks_inserts_into_its_gaps() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE k (id INT PRIMARY KEY, n INT, u INT UNIQUE, KEY (n))");
    a.run("INSERT INTO k VALUES (1, 10, 1), (9, 90, 9)");
    // Each case is a search, an insert that it blocks, and one that it allows.
    for (looks, refused, free) in [
        ("SELECT * FROM k WHERE id > 5 FOR UPDATE", "(6, 6, 6)", "(5, 5, 5)"),
        ("SELECT * FROM k WHERE id = 5 FOR UPDATE", "(5, 5, 5)", "(6, 6, 6)"),
        ("UPDATE k SET u = 5 WHERE n = 50", "(5, 50, 6)", "(6, 51, 7)"),
        ("DELETE FROM k WHERE u = 5", "(5, 5, 5)", "(6, 5, 6)"),
        ("SELECT * FROM k WHERE u IS NULL FOR SHARE", "(5, 5, NULL)", "(6, 5, 5)"),
        ("SELECT * FROM k ORDER BY id LIMIT 1 FOR UPDATE", "(0, 0, 0)", "(5, 5, 5)"),
    ] {
        a.run(&format!("BEGIN; {looks}"));
        b.run(&format!("BEGIN; INSERT INTO k VALUES {free}"));
        let waiting = start_blocked(&server, b, &format!("INSERT INTO k VALUES {refused}; ROLLBACK"));
        a.run("ROLLBACK; SET TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN");
        b = waiting.join().expect("it goes on");
        a.run(looks);
        b.run(&format!("BEGIN; INSERT INTO k VALUES {refused}; ROLLBACK"));
        a.run("ROLLBACK");
    }
}

#[test]
fn locking_search_waits_for_uncommitted_rows() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    b.run("BEGIN; INSERT INTO t VALUES (5, 50)");
    assert_eq!(a.error("SELECT * FROM t WHERE id > 1 FOR UPDATE NOWAIT").0, 3572);
    assert_eq!(a.rows("SELECT id FROM t WHERE id > 1 FOR UPDATE SKIP LOCKED"), "2");
    assert_eq!(a.rows("SELECT id FROM t WHERE id < 5 FOR UPDATE"), "1 2");
    let waiting = start_blocked(&server, a, "UPDATE t SET n = 0 WHERE id > 1");
    b.run("COMMIT");
    waiting.join().expect("it goes on");
    assert_eq!(b.rows("SELECT n FROM t"), "10 0 0");
}

#[test]
fn concurrent_search_then_insert_of_one_row_deadlocks() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    for client in [&mut a, &mut b] {
        client.run("BEGIN");
        assert_eq!(client.rows("SELECT * FROM t WHERE id = 5 FOR UPDATE"), "");
    }
    let waiting = start_blocked(&server, a, "INSERT INTO t VALUES (5, 50); COMMIT");
    assert_eq!(b.error("INSERT INTO t VALUES (5, 51)").0, 1213);
    waiting.join().expect("it goes on");
    assert_eq!(b.rows("SELECT n FROM t WHERE id = 5"), "50");
}

#[test]
fn a_plain_read_locks_in_a_serializable_transaction_and_nowhere_else() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT * FROM t");
    b.run("UPDATE t SET n = 11 WHERE id = 1");
    for change in ["UPDATE t SET n = 12 WHERE id = 1", "INSERT INTO t VALUES (0, 0)"] {
        a.run("BEGIN; SELECT n FROM t WHERE id < 2");
        assert_eq!(b.rows("SELECT n FROM t WHERE id = 1 FOR SHARE"), "11");
        b.run("UPDATE t SET n = n + 1 WHERE id = 2; BEGIN");
        let waiting = start_blocked(&server, b, change);
        a.run("COMMIT");
        b = waiting.join().expect("it goes on");
        b.run("ROLLBACK");
    }
}

#[test]
fn serializable_is_refused_during_an_upgrade_and_writes_continue() {
    let server = bank();
    server
        .client()
        .run("CREATE FUNCTION f() RETURNS INT NO SQL BEGIN SET transaction_isolation = 3; RETURN 1; END");
    // A cluster parameter sets the global value without a check, like this statement before the upgrade.
    server.client().run("SET GLOBAL transaction_isolation = 'SERIALIZABLE'");
    server.store.set_upgrading(true);
    let mut client = server.client();
    assert_eq!(client.affected("UPDATE t SET n = 0"), 2);
    assert!(client.rows("SHOW WARNINGS").contains("1235"));
    for statement in [
        "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
        "SET SESSION transaction_isolation = 'serializable'",
        "SET GLOBAL transaction_isolation = 3",
        "SELECT f()",
    ] {
        assert_eq!(client.error(statement).0, 1235, "{statement}");
    }
}

#[test]
fn locking_read_follows_a_unique_value_that_changes_while_it_waits() {
    let server = TestServer::new();
    let (mut writer, mut reader) = (server.client(), server.client());
    writer.run("CREATE TABLE u (id INT PRIMARY KEY, code INT UNIQUE); INSERT INTO u VALUES (1, 5)");
    writer.run("BEGIN; REPLACE INTO u VALUES (2, 5)");
    reader.run("BEGIN");
    let search = "SELECT MAX(id) INTO @id FROM u FORCE INDEX (code) WHERE code BETWEEN 4 AND 6 FOR UPDATE";
    let waiting = start_blocked(&server, reader, search);
    writer.run("COMMIT");
    reader = waiting.join().expect("the search continues");
    assert_eq!(reader.rows("SELECT @id"), "2");

    reader.run("COMMIT; BEGIN");
    writer.run("BEGIN; DELETE FROM u WHERE id = 2");
    let waiting = start_blocked(&server, reader, "SELECT * FROM u WHERE code = 5 FOR UPDATE");
    writer.run("COMMIT");
    reader = waiting.join().expect("the lookup continues");
    let blocked_by_gap_lock = start_blocked(&server, writer, "INSERT INTO u VALUES (3, 5)");
    reader.run("COMMIT");
    blocked_by_gap_lock.join().expect("the insert continues");
}

#[test]
fn commit_conflict_is_retried_only_for_autocommit_statements() {
    let server = bank();
    let mut client = server.client();
    server.store.inject_conflicts(2);
    assert_eq!(client.affected("UPDATE t SET n = n + 1 WHERE id = 1"), 1);
    assert_eq!(client.rows("SELECT n FROM t WHERE id = 1"), "11");
    client.run("BEGIN; UPDATE t SET n = n + 1 WHERE id = 1");
    server.store.inject_conflicts(1);
    assert_eq!(client.error("COMMIT").0, 1213);
    assert!(!client.0.in_transaction());
    assert_eq!(client.rows("SELECT n FROM t WHERE id = 1"), "11");
    client.run("SET borealis_autocommit_retries = 0");
    server.store.inject_conflicts(1);
    assert_eq!(client.error("UPDATE t SET n = 5").0, 1213);
}

#[test]
fn query_with_a_writing_function_is_retried_without_repeating_its_effects() {
    let server = bank();
    let mut client = server.client();
    client.run(
        "CREATE FUNCTION next_number() RETURNS INT BEGIN UPDATE t SET n = n + 1 WHERE id = 1; \
         SET @calls = @calls + 1; DO GET_LOCK('counter', 0); \
         RETURN (SELECT n FROM t WHERE id = 1); END",
    );
    client.run("CREATE PROCEDURE assign() BEGIN DECLARE v INT; SELECT next_number() INTO v; SET @n = v; END");
    client.run("CREATE TABLE pair (a INT); INSERT INTO pair VALUES (1), (2)");
    client.run("PREPARE numbers FROM 'SELECT next_number() + ? FROM pair'; SET @zero = 0");
    for (statement, rows, variable, calls) in [
        ("SELECT next_number()", "1", 0, 1),
        ("EXECUTE numbers USING @zero", "1 2", 0, 2),
        ("SET @n = next_number()", "", 1, 1),
        ("SELECT next_number() INTO @n", "", 1, 1),
        ("DO next_number()", "", 0, 1),
        ("CALL assign()", "", 1, 1),
        ("UPDATE pair SET a = next_number()", "", 0, 2),
    ] {
        client.run("UPDATE t SET n = 0; SET @calls = 0, @n = 0");
        server.store.inject_conflicts(2);
        assert_eq!(client.rows(statement), rows, "{statement}");
        let effects = "SELECT @n, n, @calls, RELEASE_ALL_LOCKS() FROM t WHERE id = 1";
        assert_eq!(client.rows(effects), format!("{variable},{calls},{calls},{calls}"), "{statement}");
    }
    server.store.inject_conflicts(1);
    assert_eq!(client.rows("SELECT LAST_INSERT_ID(LAST_INSERT_ID() + 1), next_number() > 0"), "1,1");
    client.run("UPDATE t SET n = 0; DO GET_LOCK('earlier', 0)");
    assert_eq!(client.error("SELECT next_number() FROM pair INTO @n").0, 1172);
    // These cannot be undone: rows that were sent, and a lock that was released.
    for statement in [
        "SELECT next_number(), REPEAT('x', 600000) FROM pair",
        "SELECT next_number(), RELEASE_LOCK('earlier')",
    ] {
        server.store.inject_conflicts(1);
        assert_eq!(client.error(statement).0, 1213, "{statement}");
    }
    assert_eq!(client.rows("SELECT n FROM t WHERE id = 1"), "0");
}

#[test]
fn unknown_outcome_and_storage_errors_are_not_retried() {
    let server = bank();
    let mut client = server.client();
    client.run("CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, n INT)");
    let reason = || "no write quorum".to_owned();
    for statement in ["INSERT INTO log (n) VALUES (1)", "UPDATE t SET n = n + 1 WHERE id = 1"] {
        server.store.fail_next_commit(StoreError::OutcomeUnknown { reason: reason() }, true);
        assert_eq!(client.error(statement).0, 3024, "{statement}");
        server.store.fail_next_commit(StoreError::Unavailable { reason: reason() }, false);
        assert_eq!(client.error(statement).0, 1030, "{statement}");
    }
    assert_eq!(client.rows("SELECT COUNT(*) FROM log"), "1");
    assert_eq!(client.rows("SELECT n FROM t WHERE id = 1"), "11");
}

#[test]
fn read_only_instance_rejects_writes_like_mysql() {
    let server = bank();
    let mut client = server.client();
    server.store.set_writable(false);
    let text = "The MySQL server is running with the --read-only option so it cannot execute this statement";
    assert_eq!(client.error("INSERT INTO t VALUES (5, 5)"), (1290, text.into()));
    assert_eq!(client.error("CREATE TABLE u (id INT)"), (1290, text.into()));
    assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "2");
    server.store.set_writable(true);
    client.run("CREATE TEMPORARY TABLE own (a INT); START TRANSACTION READ ONLY; INSERT INTO own VALUES (1)");
    assert_eq!(client.error("DELETE FROM t").0, 1792);
    client.run("COMMIT AND CHAIN");
    assert_eq!(client.error("DELETE FROM t").0, 1792);
    client.run("COMMIT");
    assert_eq!(client.affected("DELETE FROM t"), 2);
}

#[test]
fn a_kill_ends_a_wait_and_a_long_query() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("BEGIN; UPDATE t SET n = 11 WHERE id = 1");
    let interrupt = b.0.interrupt();
    let waiting = std::thread::spawn(move || b.error("UPDATE t SET n = 12 WHERE id = 1").0);
    while !server.store.has_lock_waiters() {
        std::thread::yield_now();
    }
    interrupt.interrupt();
    assert_eq!(waiting.join().expect("the statement ends"), 1317);
    a.run("COMMIT");
    let rows: Vec<String> = (100..400).map(|i| format!("({i}, 0)")).collect();
    a.run(&format!("INSERT INTO t VALUES {}", rows.join(",")));
    let interrupt = a.0.interrupt();
    let (begun, has_begun) = std::sync::mpsc::channel();
    let long = std::thread::spawn(move || {
        begun.send(()).expect("the receiver is alive");
        a.error("SELECT COUNT(*) FROM t a, t b, t c, t d, t e WHERE a.n + b.n + c.n + d.n + e.n = 1").0
    });
    has_begun.recv().expect("it begins");
    while !long.is_finished() {
        interrupt.interrupt();
        std::thread::yield_now();
    }
    assert_eq!(long.join().expect("the query ends"), 1317);
}

#[test]
fn concurrent_transfers_keep_the_sum() {
    let server = bank();
    let workers: Vec<_> = (0..3)
        .map(|worker| {
            let mut client = server.client();
            std::thread::spawn(move || {
                let mut done = 0;
                while done < 30 {
                    let (from, to) = if (worker + done) % 2 == 0 { (1, 2) } else { (2, 1) };
                    let sql = format!(
                        "BEGIN; UPDATE t SET n = n - 1 WHERE id = {from}; UPDATE t SET n = n + 1 WHERE id = {to}; COMMIT"
                    );
                    match crate::tests::run(&mut client.0, &sql) {
                        Ok(_) => done += 1,
                        Err(error) => assert_eq!(error.code, 1213, "{error}"),
                    }
                }
            })
        })
        .collect();
    let mut reader = server.client();
    while !workers.iter().all(std::thread::JoinHandle::is_finished) {
        assert_eq!(reader.rows("SELECT SUM(n) FROM t"), "30");
    }
    for worker in workers {
        worker.join().expect("a worker");
    }
    assert_eq!(reader.rows("SELECT SUM(n) FROM t"), "30");
}

#[test]
fn an_update_under_read_committed_waits_only_for_rows_that_it_changes() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    b.run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED");
    a.run("BEGIN; UPDATE t SET n = 20 WHERE id = 1");
    assert_eq!(b.affected("UPDATE t SET n = 10 WHERE n = 20"), 1);
    // The matched row has changed by the time the UPDATE gets its lock.
    let waiting = start_blocked(&server, b, "UPDATE t SET n = n + 1 WHERE n = 10");
    a.run("COMMIT");
    waiting.join().expect("it goes on");
    assert_eq!(a.rows("SELECT n FROM t"), "20 11");
}

#[test]
fn a_child_waits_for_a_parent_that_is_not_committed() {
    let server = bank();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE child (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES t (id))");
    a.run("BEGIN; INSERT INTO t VALUES (5, 50)");
    b.run("BEGIN");
    let waiting = start_blocked(&server, b, "INSERT INTO child VALUES (1, 5); COMMIT");
    a.run("COMMIT");
    waiting.join().expect("it goes on");
    assert_eq!(a.error("DELETE FROM t WHERE id = 5").0, 1451);
}

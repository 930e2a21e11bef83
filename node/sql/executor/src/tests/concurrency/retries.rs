//! Statement retries, and statements that must not be retried.

use std::thread;

use crate::tests::{TestClient, TestServer};

/// Runs a statement that waits for a table, and calls `meanwhile` while it waits.
fn run_while_blocked(
    server: &TestServer,
    mut waiting: TestClient,
    sql: &str,
    meanwhile: impl FnOnce(),
) -> TestClient {
    thread::scope(|scope| {
        let waits = scope.spawn(move || {
            waiting.run(sql);
            waiting
        });
        while server.sessions().metadata_lock_waiters() == 0 && !waits.is_finished() {
            thread::yield_now();
        }
        meanwhile();
        waits.join().expect("no panic")
    })
}

#[test]
fn program_is_not_retried_for_any_signalled_error() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE log (n INT); CREATE TABLE t (a INT)");
    for code in [1205, 1213, 1290, 1412, 3024, 65534, 65535] {
        client.run(&format!(
            "CREATE PROCEDURE p() BEGIN INSERT INTO log VALUES (1); \
             SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = {code}, MESSAGE_TEXT = '7'; END"
        ));
        assert_eq!(client.error("CALL p()"), (code, "7".into()));
        assert_eq!(client.rows("SELECT COUNT(*) FROM log"), "1", "{code}");
        // Inside a transaction, whose other changes must survive.
        client.run("DELETE FROM log; BEGIN; INSERT INTO log VALUES (0)");
        assert_eq!(client.error("CALL p()").0, code);
        client.run("COMMIT");
        assert_eq!(client.rows("SELECT n FROM log"), "0 1", "{code}");
        client.run(&format!(
            "DELETE FROM log; DROP PROCEDURE p; SET @fired = 0; CREATE TRIGGER fails BEFORE INSERT ON t FOR EACH ROW \
             BEGIN SET @fired = @fired + 1; SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = {code}; END"
        ));
        client.run("BEGIN; INSERT INTO log VALUES (0)");
        assert_eq!(client.error("INSERT INTO t VALUES (1)").0, code);
        client.run("COMMIT; DROP TRIGGER fails");
        assert_eq!(client.rows("SELECT n, @fired FROM log"), "0,1", "{code}");
        client.run("DELETE FROM log");
    }
}

#[test]
fn procedure_continues_after_a_concurrent_schema_change() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run(
        "CREATE TABLE log (n INT); CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 1)",
    );
    a.run(
        "CREATE PROCEDURE p() BEGIN DECLARE n INT DEFAULT 0; \
           DECLARE EXIT HANDLER FOR SQLEXCEPTION INSERT INTO log VALUES (99); \
           INSERT INTO log VALUES (1); SET @calls = @calls + 1; \
           SET n = n + 1, n = n + (SELECT COUNT(*) FROM t); \
           UPDATE t SET v = v + n; END; SET @calls = 0",
    );
    b.run("LOCK TABLES t WRITE");
    let mut a = run_while_blocked(&server, a, "CALL p()", || {
        b.run("ALTER TABLE t ADD COLUMN w INT FIRST; UNLOCK TABLES");
    });
    assert_eq!(a.rows("SELECT *, @calls FROM log"), "1,1");
    assert_eq!(a.rows("SELECT * FROM t"), "NULL,1,3");
}

#[test]
fn procedure_is_not_retried_for_a_stale_snapshot() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE log (n INT); CREATE TABLE t (id INT PRIMARY KEY, v INT)");
    a.run("CREATE PROCEDURE p() BEGIN INSERT INTO log VALUES (1); SELECT id FROM t WHERE v = 1; END");
    a.run("BEGIN; SELECT * FROM log");
    b.run("CREATE INDEX kv ON t (v)");
    assert_eq!(a.error("CALL p()").0, 1412);
    assert_eq!(a.rows("SELECT * FROM log"), "1");
}

#[test]
fn update_that_waited_for_a_changed_row_has_each_side_effect_once() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY, v INT, n INT); INSERT INTO t VALUES (1, 1, 0), (2, 1, 0)");
    a.run("SET @n = 0; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED");
    a.run("CREATE TRIGGER counts BEFORE UPDATE ON t FOR EACH ROW SET @fired = COALESCE(@fired, 0) + 1");
    b.run("BEGIN; UPDATE t SET v = 2 WHERE id = 2");
    let mut a = thread::scope(|scope| {
        let waits = scope.spawn(move || {
            a.run("UPDATE t SET n = (@n := @n + 1) WHERE v > 0");
            a
        });
        while !server.store.has_lock_waiters() {
            thread::yield_now();
        }
        b.run("COMMIT");
        waits.join().expect("no panic")
    });
    assert_eq!(a.rows("SELECT id, v, n, @n, @fired FROM t"), "1,1,1,2,2 2,2,2,2,2");
}

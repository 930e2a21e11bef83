//! Tests of LOCK TABLES and other explicit locks.

use std::thread::JoinHandle;

use crate::tests::{TestClient, TestServer};

fn server() -> TestServer {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT PRIMARY KEY, b INT); CREATE TABLE u (a INT PRIMARY KEY)");
    client.run("CREATE TABLE log (a INT); INSERT INTO t VALUES (1, 1)");
    client.run("CREATE VIEW v AS SELECT * FROM t");
    client.run("CREATE TRIGGER tr AFTER INSERT ON u FOR EACH ROW INSERT INTO log VALUES (NEW.a)");
    server
}

/// Starts a statement that must block.
fn start_blocked(server: &TestServer, mut client: TestClient, statement: &str) -> JoinHandle<TestClient> {
    let statement = statement.to_owned();
    let waiting = std::thread::spawn(move || {
        client.run(&statement);
        client
    });
    while server.sessions().metadata_lock_waiters() == 0 {
        assert!(!waiting.is_finished(), "it does not wait");
        std::thread::yield_now();
    }
    waiting
}

#[test]
fn locked_tables_must_be_used_by_their_locked_name() {
    let server = server();
    let mut client = server.client();
    // Each case is a lock, a statement, and its expected error code, if any.
    for (lock, statement, code) in [
        ("t READ", "SELECT * FROM t", 0),
        ("t READ", "SELECT * FROM t FOR SHARE", 0),
        ("t READ", "SELECT * FROM t AS x", 1100),
        ("t READ", "SELECT * FROM t WHERE a IN (SELECT a FROM t)", 1100),
        ("t READ", "SELECT * FROM u", 1100),
        ("t READ", "SELECT * FROM nosuch", 1100),
        ("t READ", "SELECT * FROM v", 1100),
        ("t READ", "SELECT COUNT(*) FROM information_schema.tables", 0),
        ("t READ", "SELECT COUNT(*) FROM mysql.user", 1100),
        ("t READ", "INSERT INTO t VALUES (9, 9)", 1099),
        ("t READ", "UPDATE t SET b = 2", 1099),
        ("t READ", "SELECT * FROM t FOR UPDATE", 1099),
        ("t READ", "ALTER TABLE t ADD c INT", 1099),
        ("t READ", "DROP TABLE u", 1100),
        ("t READ", "CREATE TABLE w (a INT)", 1100),
        ("t READ", "CREATE VIEW w AS SELECT * FROM u", 1192),
        ("t READ", "CREATE DATABASE w", 1192),
        ("t READ", "CREATE USER w", 1100),
        ("t READ", "FLUSH TABLES WITH READ LOCK", 1192),
        ("t READ", "CREATE TEMPORARY TABLE tt AS SELECT * FROM t", 0),
        ("t AS x WRITE", "SELECT * FROM t", 1100),
        ("t AS x WRITE, t READ", "INSERT INTO t SELECT 7, 7 FROM t AS x", 1099),
        ("t WRITE, t AS x READ", "INSERT INTO t SELECT a + 6, 7 FROM t AS x", 0),
        ("t WRITE", "ALTER TABLE t DISABLE KEYS", 0),
        ("t WRITE", "UPDATE t SET b = 2", 0),
        ("t WRITE", "DELETE FROM t WHERE a = 7", 0),
        ("v READ", "SHOW FIELDS FROM v", 0),
        ("v READ", "SELECT * FROM v", 0),
        ("v READ", "SELECT * FROM t", 0),
        ("v WRITE", "INSERT INTO v VALUES (8, 8)", 0),
        ("u WRITE", "INSERT INTO u VALUES (1)", 0),
        ("u WRITE", "SELECT * FROM log", 0),
    ] {
        client.run(&format!("LOCK TABLES {lock}"));
        let result = client.try_run(statement).map_or_else(|error| error.code, |_| 0);
        assert_eq!(result, code, "{lock}: {statement}");
        client.run("UNLOCK TABLES");
    }
    for (lock, code) in [
        ("t READ, t WRITE", 1066),
        ("nosuch READ", 1146),
        ("t", 1064),
        ("information_schema.tables READ", 1044),
    ] {
        assert_eq!(client.error(&format!("LOCK TABLES {lock}")).0, code, "{lock}");
    }
}

#[test]
fn some_statements_cannot_be_prepared() {
    let server = server();
    let mut client = server.client();
    for statement in [
        "BEGIN",
        "SAVEPOINT a",
        "USE test",
        "LOCK TABLES t READ",
        "UNLOCK INSTANCE",
        "PREPARE x FROM \"SELECT 1\"",
        "SIGNAL SQLSTATE \"45000\"",
        "SHOW WARNINGS",
        "XA RECOVER",
        "DROP PROCEDURE p",
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO SELECT 1",
    ] {
        assert_eq!(client.error(&format!("PREPARE s FROM '{statement}'")).0, 1295, "{statement}");
    }
    for statement in ["COMMIT", "SET @a = 1", "CALL p()", "FLUSH TABLES WITH READ LOCK", "DROP TABLE t"] {
        client.run(&format!("PREPARE s FROM '{statement}'"));
    }
}

#[test]
fn other_sessions_wait_until_the_locks_are_released() {
    let server = server();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE p (a INT PRIMARY KEY); CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES p (a))");
    for (lock, free, waiting) in [
        ("LOCK TABLES t READ", "SELECT * FROM t", "UPDATE t SET b = b + 1"),
        ("LOCK TABLES v READ", "INSERT INTO u VALUES (2)", "UPDATE t SET b = b + 1"),
        ("LOCK TABLES t WRITE", "SELECT * FROM u", "SELECT * FROM t"),
        ("LOCK TABLES u WRITE", "SELECT * FROM t", "SELECT * FROM log"),
        ("LOCK TABLES c WRITE", "SELECT * FROM p", "INSERT INTO p VALUES (1)"),
        ("LOCK TABLES t WRITE", "SELECT * FROM u", "DROP TABLE IF EXISTS nosuch, t"),
        ("FLUSH TABLES WITH READ LOCK", "SELECT * FROM u", "DELETE FROM u"),
        ("LOCK INSTANCE FOR BACKUP", "DELETE FROM u", "CREATE TABLE w (a INT)"),
    ] {
        a.run(lock);
        b.run(free);
        let waiting = start_blocked(&server, b, waiting);
        a.run(if lock.starts_with("LOCK INSTANCE") { "UNLOCK INSTANCE" } else { "UNLOCK TABLES" });
        b = waiting.join().expect("it goes on");
    }
    // Ending the session, BEGIN and a new LOCK TABLES also release the locks.
    b.run("LOCK TABLES u WRITE");
    let waiting = start_blocked(&server, a, "SELECT * FROM u");
    drop(b);
    a = waiting.join().expect("it goes on");
    b = server.client();
    for release in ["BEGIN; COMMIT", "LOCK TABLES t READ", "LOCK TABLES nosuch READ"] {
        b.run("LOCK TABLES u WRITE");
        let _ = b.try_run(release);
        a.run("SET lock_wait_timeout = 1; INSERT INTO u VALUES (5); DELETE FROM u");
        b.run("UNLOCK TABLES");
    }
}

#[test]
fn a_lock_waits_for_transactions_that_use_the_table() {
    let server = server();
    let (mut a, mut b) = (server.client(), server.client());
    b.run("BEGIN; SELECT * FROM t");
    a.run("SET lock_wait_timeout = 1; LOCK TABLES t READ; UNLOCK TABLES");
    assert_eq!(a.error("LOCK TABLES t WRITE, u WRITE").0, 1205);
    b.run("INSERT INTO u VALUES (1)");
    let waiting = start_blocked(&server, a, "SET lock_wait_timeout = 50; LOCK TABLES t WRITE");
    // It would deadlock with the lock request that waits for it.
    assert_eq!(b.error("INSERT INTO t VALUES (2, 2)").0, 1213);
    assert!(!b.0.in_transaction());
    a = waiting.join().expect("it has the lock");
    a.run("INSERT INTO t VALUES (3, 3); UNLOCK TABLES");
    assert_eq!(b.rows("SELECT a FROM t"), "1 3");
}

/// Starts the statements in order; each must block on a table.
fn start_all_blocked(server: &TestServer, statements: &[&str]) -> Vec<JoinHandle<TestClient>> {
    let begin = |(place, statement): (usize, &&str)| {
        let (mut client, statement) = (server.client(), (*statement).to_owned());
        let connection = client.rows("SELECT CONNECTION_ID()").parse().expect("a number");
        let waiting = std::thread::spawn(move || {
            client.run(&statement);
            client
        });
        while server.sessions().wait_state(connection).is_none() {
            assert!(!waiting.is_finished(), "{place} does not wait");
            std::thread::yield_now();
        }
        assert_eq!(server.sessions().wait_state(connection), Some("Waiting for table metadata lock"));
        waiting
    };
    statements.iter().enumerate().map(begin).collect()
}

#[test]
fn ddl_has_priority_over_earlier_waiting_statements() {
    let server = server();
    let mut a = server.client();
    // As in gh-ost: the old table's new name is taken, so that the waiting RENAME can be observed.
    for round in 0..20 {
        a.run("CREATE TABLE s (a INT); CREATE TABLE _s_gho (a INT); CREATE TABLE _s_del (a INT)");
        a.run("LOCK TABLES s WRITE, _s_del WRITE");
        let waiting = start_all_blocked(
            &server,
            &[
                "INSERT INTO s VALUES (1)",
                "DELETE FROM s WHERE a = 9",
                "RENAME TABLE s TO _s_del, _s_gho TO s",
                "INSERT INTO s VALUES (2)",
                "SELECT * FROM s",
            ],
        );
        a.run("DROP TABLE _s_del; UNLOCK TABLES");
        waiting.into_iter().for_each(|waiting| drop(waiting.join().expect("it goes on")));
        assert_eq!(a.rows("SELECT COUNT(*) FROM _s_del"), "0", "{round}");
        assert_eq!(a.rows("SELECT a FROM s ORDER BY a"), "1 2", "{round}");
        a.run("DROP TABLE s, _s_del");
    }
    a.run("LOCK TABLES t WRITE");
    let waiting =
        start_all_blocked(&server, &["INSERT INTO t (a) VALUES (5)", "ALTER TABLE t ADD c INT DEFAULT 3"]);
    a.run("UNLOCK TABLES");
    waiting.into_iter().for_each(|waiting| drop(waiting.join().expect("it goes on")));
    assert_eq!(a.rows("SELECT a, c FROM t"), "1,3 5,3");
    // LOCK TABLES also has priority over statements, and DDL over LOCK TABLES.
    a.run("LOCK TABLES t WRITE");
    let waiting = start_all_blocked(
        &server,
        &[
            "UPDATE t SET b = c",
            "LOCK TABLES t WRITE; UPDATE t SET c = 7; UNLOCK TABLES",
            "ALTER TABLE t ALTER c SET DEFAULT 8",
        ],
    );
    a.run("UNLOCK TABLES");
    waiting.into_iter().for_each(|waiting| drop(waiting.join().expect("it goes on")));
    assert_eq!(a.rows("SELECT b, c, DEFAULT(c) FROM t"), "7,7,8 7,7,8");
}

#[test]
fn lock_and_unlock_tables_commit_the_transaction() {
    let server = server();
    let mut client = server.client();
    for (statements, there) in [
        ("BEGIN; INSERT INTO u VALUES (1); LOCK TABLES u READ; ROLLBACK", "1"),
        ("BEGIN; INSERT INTO u VALUES (1); UNLOCK TABLES; ROLLBACK", "0"),
        ("SET autocommit = 0; LOCK TABLES u WRITE; INSERT INTO u VALUES (1); UNLOCK TABLES; ROLLBACK", "1"),
        ("BEGIN; INSERT INTO u VALUES (1); FLUSH STATUS; ROLLBACK", "1"),
        ("START TRANSACTION READ ONLY; LOCK TABLES u WRITE; INSERT INTO u VALUES (1)", "1"),
    ] {
        client.run(statements);
        assert_eq!(client.rows("SELECT COUNT(*) FROM u"), there, "{statements}");
        client.run("UNLOCK TABLES; SET autocommit = 1; DELETE FROM u");
    }
    client.run("FLUSH TABLES WITH READ LOCK");
    assert_eq!(client.error("INSERT INTO u VALUES (1)").0, 1223);
    assert_eq!(client.error("CREATE TABLE w (a INT)").0, 1223);
    client.run("UNLOCK TABLES");
}

#[test]
fn lock_tables_on_a_replica_reads_a_snapshot_and_blocks_nothing() {
    let server = server();
    let (mut a, mut b) = (server.client(), server.client());
    b.run("SET lock_wait_timeout = 1");
    for (count, lock) in ["LOCK TABLES t READ", "FLUSH TABLES WITH READ LOCK"].into_iter().enumerate() {
        server.store.set_writable(false);
        assert_eq!(a.error("LOCK TABLES t WRITE").0, 1290);
        a.run(&format!("{lock}; SELECT * FROM t"));
        assert!(!a.0.in_transaction());
        // The replica becomes the writer.
        server.store.set_writable(true);
        b.run("INSERT INTO t SELECT MAX(a) + 1, 1 FROM t");
        let seen = |client: &mut TestClient| client.rows("SELECT COUNT(*) FROM t");
        assert_eq!(seen(&mut a), (count + 1).to_string());
        a.run("UNLOCK TABLES");
        assert_eq!(seen(&mut a), (count + 2).to_string());
    }
}

#[test]
fn deleting_the_newest_row_does_not_wait_for_an_unrelated_deletion() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO t VALUES (3)");
    a.run("BEGIN; DELETE FROM t WHERE id = 3");
    b.run("SET innodb_lock_wait_timeout = 1; INSERT INTO t VALUES (19); DELETE FROM t WHERE id = 19");
    a.run("COMMIT; ALTER TABLE t FORCE; INSERT INTO t VALUES ()");
    assert_eq!(a.rows("SELECT id FROM t"), "20");
}

#[test]
fn commit_under_a_read_lock_on_a_replica_ends_the_transaction() {
    let server = server();
    let mut client = server.client();
    server.store.set_writable(false);
    client.run("FLUSH TABLES WITH READ LOCK; BEGIN; SELECT * FROM t");
    assert!(client.0.in_transaction());
    client.run("COMMIT");
    assert!(!client.0.in_transaction());
}

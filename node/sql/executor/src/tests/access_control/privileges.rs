//! What the privilege matrix cannot show: sequences of statements, effects on rows, and passwords in logs.

use crate::tests::{TestClient, TestServer};

/// Returns sessions of the administrator and of `bob`, who has the given grants.
fn accounts(server: &TestServer, grants: &str) -> (TestClient, TestClient) {
    let mut root = server.client();
    root.run("CREATE TABLE t (id INT PRIMARY KEY, a INT) PARTITION BY HASH (id) PARTITIONS 1");
    root.run("INSERT INTO t VALUES (1, 1); CREATE DATABASE own");
    root.run("CREATE USER bob IDENTIFIED BY 'first'; GRANT ALL ON own.* TO bob");
    root.run(grants);
    (root, server.login("bob", "localhost").expect("an account"))
}

#[test]
fn views_and_partitions_do_not_let_an_account_overwrite_rows() {
    let server = TestServer::new();
    let (mut root, mut bob) = accounts(&server, "GRANT SELECT, INSERT ON test.* TO bob");
    root.run("CREATE VIEW shown AS SELECT * FROM t");
    bob.run("CREATE SQL SECURITY INVOKER VIEW own.i AS SELECT * FROM test.t");
    bob.run("CREATE VIEW own.d AS SELECT * FROM test.t; CREATE VIEW own.nested AS SELECT * FROM test.shown");
    bob.run("CREATE VIEW own.sorted AS SELECT * FROM test.t ORDER BY a");
    for view in ["own.i", "own.d", "own.nested", "own.sorted", "test.shown", "test.t PARTITION (p0)"] {
        for sql in [
            format!("UPDATE {view} SET a = 0"),
            format!("DELETE FROM {view}"),
            format!("REPLACE INTO {view} VALUES (1, 0)"),
            format!("INSERT INTO {view} VALUES (1, 0) ON DUPLICATE KEY UPDATE a = 0"),
        ] {
            let expected = if view.starts_with("own") { 1356 } else { 1142 };
            assert_eq!(bob.error(&sql).0, expected, "{sql}");
        }
    }
    bob.run("INSERT INTO own.nested VALUES (2, 2); INSERT INTO own.sorted VALUES (3, 3)");
    assert_eq!(root.rows("SELECT * FROM t"), "1,1 2,2 3,3");
}

#[test]
fn prepared_statements_and_programs_lose_revoked_privileges() {
    let server = TestServer::new();
    let (mut root, mut bob) = accounts(&server, "CREATE ROLE r; GRANT SELECT ON t TO r; GRANT r TO bob");
    bob.run(
        "SET DEFAULT ROLE r TO bob; SET ROLE r; PREPARE s FROM 'SELECT a FROM test.t'; HANDLER test.t OPEN",
    );
    bob.run("CREATE PROCEDURE own.p() SELECT a FROM test.t; CREATE VIEW own.v AS SELECT a FROM test.t");
    let uses =
        ["EXECUTE s", "CALL own.p()", "SELECT * FROM own.v", "HANDLER t READ FIRST", "SELECT a FROM test.t"];
    uses.iter().for_each(|sql| _ = bob.run(sql));
    root.run("REVOKE r FROM bob");
    assert_eq!(uses.map(|sql| bob.error(sql).0), [1142, 1142, 1356, 1142, 1142]);
}

#[test]
fn a_definers_privileges_end_with_its_program() {
    let server = TestServer::new();
    let (mut root, mut bob) = accounts(&server, "GRANT EXECUTE ON test.* TO bob");
    root.run("CREATE PROCEDURE p() BEGIN PREPARE s FROM 'SELECT a FROM test.t'; EXECUTE s; SIGNAL SQLSTATE '45000'; END");
    assert_eq!(bob.error("CALL test.p()").0, 1644);
    assert_eq!(bob.rows("SELECT CURRENT_USER()"), "bob@%");
    assert_eq!(bob.error("EXECUTE s").0, 1142);
    assert_eq!(bob.error("SELECT a FROM test.t").0, 1142);
    root.run("CREATE PROCEDURE change_mine() ALTER USER USER() IDENTIFIED BY 'second'");
    bob.run("CALL test.change_mine()");
    let fits = |user, password| {
        server.sessions().account(user, "localhost").expect("there").credential.verify_password(password)
    };
    assert!(fits("bob", "second") && fits("root", "secret"));
}

#[test]
fn a_view_or_trigger_does_not_borrow_the_privileges_of_its_user() {
    let server = TestServer::new();
    let (mut root, mut bob) = accounts(&server, "DO 1");
    bob.run("CREATE FUNCTION own.f() RETURNS INT SQL SECURITY INVOKER RETURN (SELECT MAX(a) FROM test.t)");
    bob.run("CREATE VIEW own.v AS SELECT own.f() AS a; CREATE TABLE own.o (a INT)");
    bob.run("CREATE TRIGGER own.copies BEFORE INSERT ON own.o FOR EACH ROW SET NEW.a = own.f()");
    assert_eq!(root.rows("SELECT own.f()"), "1");
    assert_eq!(root.error("SELECT * FROM own.v").0, 1142);
    assert_eq!(root.error("INSERT INTO own.o VALUES (0)").0, 1142);
}

#[test]
fn revoking_and_dropping_leave_no_grant_behind() {
    let server = TestServer::new();
    let (mut root, mut bob) = accounts(&server, "GRANT SELECT, SELECT (a) ON t TO bob");
    root.run("REVOKE SELECT ON t FROM bob");
    assert_eq!(bob.error("SELECT a FROM test.t").0, 1142);
    root.run("CREATE PROCEDURE p() BEGIN END; GRANT EXECUTE ON PROCEDURE P TO bob");
    bob.run("CALL test.p()");
    root.run("DROP PROCEDURE p; CREATE PROCEDURE p() DO 2");
    assert_eq!(bob.error("CALL test.p()").0, 1370);
}

#[test]
fn errors_do_not_reveal_hidden_objects() {
    let server = TestServer::new();
    let (_, mut bob) = accounts(&server, "DO 1");
    for (sql, code) in [
        ("SELECT missing FROM test.t", 1142),
        ("INSERT INTO test.t VALUES (1)", 1142),
        ("UPDATE test.t SET missing = 1", 1142),
        ("ALTER TABLE test.missing ADD b INT", 1142),
        ("GRANT SELECT (missing) ON test.t TO bob", 1142),
        ("SELECT test.missing()", 1370),
        ("SHOW CREATE DATABASE missing", 1044),
        ("SHOW TABLES FROM missing", 1044),
    ] {
        assert_eq!(bob.error(sql).0, code, "{sql}");
    }
}

#[test]
fn passwords_appear_in_no_log_or_statement_table() {
    let server = TestServer::new();
    let mut root = server.client();
    root.run("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = ON, GLOBAL slow_query_log = ON");
    root.run("SET long_query_time = 0, profiling = 1");
    root.run("UPDATE performance_schema.setup_consumers SET ENABLED = 'YES'");
    root.run("CREATE USER bob IDENTIFIED BY 'hunter2'; SET PASSWORD FOR bob = 'hunter2'");
    root.run("PREPARE s FROM 'ALTER USER bob IDENTIFIED BY ''hunter2'''; EXECUTE s");
    root.execute("ALTER USER bob IDENTIFIED BY 'hunter2' REPLACE 'hunter2'", &[]).expect("a new password");
    assert_eq!(root.error("ALTER USER missing IDENTIFIED BY 'hunter2'").0, 1396);
    assert_eq!(root.error("ALTER USER bob IDENTIFIED BY hunter2").0, 1064);
    assert_eq!(root.error("CHANGE MASTER TO MASTER_PASSWORD = 'hunter2'").0, 1235);
    for sql in [
        "SELECT * FROM performance_schema.events_statements_history",
        "SHOW PROFILES",
        "SELECT * FROM mysql.general_log",
        "SELECT * FROM mysql.slow_log",
        "SELECT * FROM performance_schema.events_statements_history_long",
        "SELECT * FROM performance_schema.events_statements_summary_by_digest",
    ] {
        let rows = root.rows(sql);
        assert!(rows.contains("IDENTIFIED BY <secret>") && !rows.contains("hunter2"), "{sql}: {rows}");
    }
}

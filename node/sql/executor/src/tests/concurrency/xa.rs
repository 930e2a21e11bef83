//! Tests of XA transaction branches and their states.

use crate::tests::TestServer;

#[test]
fn prepared_branch_outlives_its_session_and_any_session_can_end_it() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY)");
    for (xid, end, count) in [("'x'", "XA COMMIT", "1"), ("'x', 'y', 7", "XA ROLLBACK", "1")] {
        let mut client = server.client();
        client.run(&format!(
            "XA START {xid}; INSERT INTO t VALUES ({}); XA END {xid}; XA PREPARE {xid}",
            xid.len()
        ));
        assert!(!client.0.in_transaction());
        drop(client);
        assert_eq!(b.rows("SELECT COUNT(*) FROM t"), if end == "XA COMMIT" { "0" } else { "1" });
        assert_eq!(b.error(&format!("XA START {xid}")).0, 1440);
        b.run(&format!("{end} {xid}"));
        assert_eq!(b.rows("SELECT COUNT(*) FROM t"), count);
        assert_eq!(b.error(&format!("{end} {xid}")).0, 1397);
    }
    a.run("XA BEGIN 'long', x'6162', 7; XA END 'long', 'ab', 7; XA PREPARE 'long', 'ab', 7");
    assert_eq!(b.rows("XA RECOVER"), "7,4,2,longab");
    assert_eq!(b.rows("XA RECOVER CONVERT XID"), "7,4,2,0x6C6F6E676162");
    b.run("CREATE USER u");
    assert_eq!(server.login("u", "localhost").expect("a login").error("XA RECOVER").0, 1401);
}

#[test]
fn each_branch_state_allows_the_same_commands_as_mysql() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY); CREATE TEMPORARY TABLE own (id INT)");
    let refused = |client: &mut crate::tests::TestClient, code: u16, statements: &[&str]| {
        for statement in statements {
            assert_eq!(client.error(statement).0, code, "{statement}");
        }
    };
    refused(&mut client, 1399, &["XA END 'x'", "XA PREPARE 'x'"]);
    refused(&mut client, 1397, &["XA COMMIT 'x'", "XA ROLLBACK 'x'"]);
    refused(&mut client, 1398, &["XA START 'x' JOIN", "XA START 'x' RESUME"]);
    client.run("BEGIN");
    refused(&mut client, 1400, &["XA START 'x'"]);
    client.run("ROLLBACK; XA START 'x'; INSERT INTO t VALUES (1); SAVEPOINT s");
    refused(&mut client, 1399, &["COMMIT", "ROLLBACK", "BEGIN", "CREATE TABLE u (id INT)", "XA START 'y'"]);
    refused(&mut client, 1399, &["XA PREPARE 'x'", "XA COMMIT 'x'", "XA ROLLBACK 'x'", "XA COMMIT 'y'"]);
    refused(&mut client, 1398, &["XA END 'x' SUSPEND"]);
    refused(&mut client, 1397, &["XA END 'y'"]);
    refused(&mut client, 4091, &["INSERT INTO own VALUES (1)"]);
    assert_eq!(server.client().error("XA START 'x'").0, 1440);
    client.run("XA END 'x'");
    refused(&mut client, 1399, &["SELECT * FROM t", "INSERT INTO t VALUES (2)", "XA COMMIT 'x'", "COMMIT"]);
    client.run("XA START 'x' RESUME; INSERT INTO t VALUES (2); XA END 'x'; XA COMMIT 'x' ONE PHASE");
    client.run("XA START 'x'; INSERT INTO t VALUES (3); XA END 'x'; XA ROLLBACK 'x'");
    assert_eq!(client.rows("SELECT * FROM t"), "1 2");
    client.run("INSERT INTO own VALUES (1)");
}

#[test]
fn a_branch_that_lost_a_deadlock_can_only_be_rolled_back() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2, 2)");
    a.run("XA START 'x'; UPDATE t SET n = 3 WHERE id = 1");
    b.run("BEGIN; UPDATE t SET n = 3 WHERE id = 2");
    let waiting = std::thread::spawn(move || b.run("UPDATE t SET n = 4 WHERE id = 1; COMMIT"));
    while !server.store.has_lock_waiters() {
        std::thread::yield_now();
    }
    assert_eq!(a.error("UPDATE t SET n = 5 WHERE id = 2").0, 1213);
    waiting.join().expect("the other one goes on");
    assert_eq!(a.error("XA END 'x'").0, 1614);
    assert_eq!(a.error("XA PREPARE 'x'").0, 1399);
    a.run("XA ROLLBACK 'x'");
    assert_eq!(a.rows("SELECT n FROM t"), "4 3");
}

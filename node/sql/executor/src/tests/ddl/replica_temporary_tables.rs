//! Temporary tables on a replica, which keeps them in the session's memory.

use node_store_api::row_store::KeyRange;

use crate::tests::{TestClient, TestServer};

fn replica() -> (TestServer, TestClient) {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, v CHAR(5)); INSERT INTO t VALUES (1, 'a'), (2, 'b')");
    client.run(
        "CREATE PROCEDURE fill() BEGIN CREATE TEMPORARY TABLE p SELECT id FROM t; DELETE FROM p LIMIT 1; END",
    );
    client.run("CREATE FUNCTION wipe() RETURNS INT BEGIN DELETE FROM t; RETURN 1; END");
    server.store.set_writable(false);
    (server, client)
}

#[test]
fn rows_and_definitions_change_without_writing_to_the_volume() {
    let (server, mut client) = replica();
    let everything = KeyRange { start: Vec::new().into(), end: None };
    let stored_keys = server.store.count(&everything);
    client.run("CREATE TEMPORARY TABLE a (n INT AUTO_INCREMENT PRIMARY KEY, v CHAR(5) UNIQUE)");
    client.run("CREATE TEMPORARY TABLE b LIKE t; CREATE TEMPORARY TABLE c AS SELECT * FROM t");
    client.run(
        "INSERT INTO a (v) SELECT v FROM t; INSERT INTO b SELECT * FROM c; REPLACE INTO b VALUES (2, 'z')",
    );
    assert_eq!(client.error("INSERT INTO a VALUES (7, 'c'), (8, 'a')").0, 1062);
    client.run(
        "UPDATE c JOIN t USING (id) SET c.v = UPPER(t.v); DELETE c FROM c JOIN t USING (id) WHERE id = 1",
    );
    assert_eq!(
        client.rows("SELECT * FROM a JOIN b ON n = id LEFT JOIN c USING (id) ORDER BY n DESC"),
        "2,2,b,z,B 1,1,a,a,NULL"
    );

    client.run("ALTER TABLE c ADD w INT DEFAULT 4, ADD KEY (v); ALTER TABLE c MODIFY id BIGINT, RENAME TO d");
    assert_eq!(client.rows("SELECT * FROM d WHERE v = 'b'"), "2,B,4");
    assert_eq!(client.run("SHOW COLUMNS FROM d").rows.len(), 3);
    assert_eq!(client.run("SHOW INDEX FROM d").rows.len(), 1);
    assert!(client.rows("SHOW CREATE TABLE d").contains("CREATE TEMPORARY TABLE `d`"));
    assert_eq!(client.rows("SHOW TABLES"), "t");
    client.run("TRUNCATE a; INSERT INTO a (v) VALUES ('x'); CALL fill()");
    assert_eq!(client.rows("SELECT n, v, id FROM a, p"), "1,x,2");
    client.run("DROP TABLE a, b; DROP TEMPORARY TABLE IF EXISTS d, missing");
    assert_eq!(client.error("SELECT * FROM d").0, 1146);
    assert_eq!(server.store.count(&everything), stored_keys);
}

#[test]
fn permanent_tables_stay_read_only() {
    let (_server, mut client) = replica();
    client.run("CREATE TEMPORARY TABLE a AS SELECT * FROM t");
    for sql in [
        "INSERT INTO t SELECT id + 2, v FROM a",
        "UPDATE a JOIN t USING (id) SET a.v = 'x', t.v = 'x'",
        "DELETE a, t FROM a JOIN t USING (id)",
        "INSERT INTO a VALUES (3, 'c'), (wipe(), 'd')",
        "CREATE TABLE b LIKE a",
        "DROP TABLE a, t",
        "TRUNCATE t",
    ] {
        assert_eq!(client.error(sql).0, 1290, "{sql}");
    }
    assert_eq!(client.rows("SELECT * FROM a UNION ALL SELECT * FROM t"), "1,a 2,b 1,a 2,b");
}

#[test]
fn sessions_have_separate_tables_that_shadow_permanent_ones() {
    let (server, mut client) = replica();
    let mut other = server.client();
    client.run("CREATE TEMPORARY TABLE t (a INT); INSERT INTO t VALUES (9)");
    assert_eq!(other.rows("SELECT * FROM t"), "1,a 2,b");
    other.run("CREATE TEMPORARY TABLE t (b CHAR(1), c INT); INSERT INTO t VALUES ('x', 8)");
    assert_eq!((client.rows("SELECT * FROM t"), other.rows("SELECT * FROM t")), ("9".into(), "x,8".into()));
    client.run("DROP TABLE t");
    assert_eq!(client.rows("SELECT * FROM t"), "1,a 2,b");
}

#[test]
fn transactions_and_savepoints_apply() {
    let (_server, mut client) = replica();
    client.run("BEGIN; SELECT * FROM t; SAVEPOINT early; CREATE TEMPORARY TABLE a (n INT PRIMARY KEY)");
    client.run("INSERT INTO a VALUES (1); ROLLBACK TO early; INSERT INTO a VALUES (2); SAVEPOINT late");
    client.run("INSERT INTO a VALUES (3); ROLLBACK TO late; COMMIT");
    client.run("START TRANSACTION READ ONLY; UPDATE a SET n = 4; INSERT INTO a VALUES (5); ROLLBACK");
    assert_eq!(client.rows("SELECT * FROM a"), "2");
    client.run("LOCK TABLES t READ; INSERT INTO a VALUES (6); ROLLBACK; UNLOCK TABLES");
    assert_eq!(client.rows("SELECT * FROM a"), "2 6");
}

#[test]
fn tables_survive_a_promotion() {
    let (server, mut client) = replica();
    client.run("CREATE TEMPORARY TABLE a AS SELECT * FROM t");
    server.store.set_writable(true);
    client.run("CREATE TEMPORARY TABLE b LIKE a; ALTER TABLE a MODIFY id BIGINT");
    client.run("BEGIN; INSERT INTO t SELECT id + 2, v FROM a; DELETE FROM a");
    server.store.inject_conflicts(1);
    assert_eq!(client.error("COMMIT").0, 1213);
    client.run("INSERT INTO b SELECT * FROM a; INSERT INTO t SELECT id + 2, v FROM b; DROP TABLE a, b");
    assert_eq!(server.client().rows("SELECT * FROM t"), "1,a 2,b 3,a 4,b");
}

#[test]
fn memory_is_limited_and_freed() {
    let (_server, mut client) = replica();
    client.run("SET GLOBAL borealis_max_transaction_bytes = 1048576; CREATE TEMPORARY TABLE a (v LONGTEXT)");
    let insert = "INSERT INTO a VALUES (REPEAT('x', 600000))";
    for free in ["DELETE FROM a", "TRUNCATE a", "DROP TABLE a; CREATE TEMPORARY TABLE a (v LONGTEXT)"] {
        client.run(insert);
        assert_eq!(client.error(insert).0, 1114);
        client.run(free);
    }
    client.run(insert);
}

#[test]
fn statements_on_temporary_tables_are_never_forwarded() {
    let (_server, mut client) = replica();
    client.run("SET aurora_replica_read_consistency = 'SESSION'");
    client.run("CREATE TEMPORARY TABLE a SELECT * FROM t; DELETE FROM a WHERE id = 1; CALL fill()");
    assert_eq!(client.rows("SELECT * FROM a FOR UPDATE"), "2,b");
    for sql in [
        "INSERT INTO t SELECT * FROM a",
        "INSERT INTO t VALUES (1, 'x') ON DUPLICATE KEY UPDATE v = (SELECT v FROM a)",
        "DELETE FROM t WHERE id IN (SELECT id FROM a)",
        "SELECT * FROM a, t FOR UPDATE",
    ] {
        assert_eq!(client.error(sql).0, 1235, "{sql}");
    }
    // This replica has no writer to connect to.
    assert_eq!(client.error("DELETE FROM t").0, 1429);
    client.run("SET GLOBAL borealis_local_write_forwarding = OFF");
    assert_eq!(client.error("DELETE FROM t").0, 1290);
    assert_eq!(client.error("SET SESSION borealis_local_write_forwarding = ON").0, 1229);
}

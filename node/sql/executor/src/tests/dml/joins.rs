//! Adaptive hash joins must return the same rows as nested-loop joins with locking reads.

use crate::tests::{TestClient, TestServer};

/// Creates two tables of 300 rows with unindexed join columns, and a client in a non-UTC time zone.
fn client(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run("SET time_zone = '+05:00'");
    client.run(
        "CREATE TABLE a (id INT PRIMARY KEY, s VARCHAR(20), d DECIMAL(8,2), at TIMESTAMP NULL, n INT, w BIGINT UNSIGNED); \
         CREATE TABLE b (x INT, y INT, s VARCHAR(20), d DECIMAL(9,3), at TIMESTAMP NULL, n INT, w BIGINT UNSIGNED, v BLOB, \
         PRIMARY KEY (x, y), KEY n (n, y), KEY wide (n, s))",
    );
    let values = "id, CONCAT(IF(id % 2, 'Ä', 'a'), id % 50), id % 40 / 4, '2026-01-01' + INTERVAL id % 30 DAY, \
                  NULLIF(id % 60, 7), 18446744073709551615 - id % 20";
    client.run("SET cte_max_recursion_depth = 1000");
    let numbers = "WITH RECURSIVE n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 300)";
    client.run(&format!("INSERT INTO a {numbers} SELECT {values} FROM n"));
    client.run("INSERT INTO b SELECT id % 3, id, UPPER(s), d, at, n, w, s FROM a");
    client.run("ALTER TABLE b ADD late INT NOT NULL DEFAULT 5");
    client
}

/// Returns a query's rows and its number of store reads. With `locked`, it takes shared locks.
fn rows(server: &TestServer, client: &mut TestClient, query: &str, locked: bool) -> (String, u64) {
    client.run(&format!(
        "SET TRANSACTION ISOLATION LEVEL {}",
        if locked { "SERIALIZABLE" } else { "REPEATABLE READ" }
    ));
    client.run("BEGIN");
    let before = server.store.reads();
    let rows = client.rows(query);
    let reads = server.store.reads() - before;
    client.run("COMMIT");
    (rows, reads)
}

#[test]
fn hash_join_returns_the_same_rows_as_nested_loops() {
    let server = TestServer::new();
    let mut client = client(&server);
    for (from, ordered) in [
        ("a JOIN b ON a.s = b.s", false),
        ("a JOIN b ON a.d = b.d AND a.n = b.n", false),
        ("a JOIN b ON a.at = b.at AND b.y > 100", false),
        ("a JOIN b ON a.w = b.w AND b.x = 1", false),
        ("a LEFT JOIN b ON a.n = b.n AND b.late = a.id - 10", false),
        ("a JOIN b ON b.x = a.id % 3 AND b.y = a.id", false),
        ("a JOIN b ON b.x = a.id % 4", false),
        ("a JOIN b ON (a.s = b.s AND b.y > 290) OR (a.s = b.s AND b.n = 3)", false),
        ("a JOIN b ON a.s = b.s OR a.n = b.y", false),
        ("a JOIN b ON a.d = b.d WHERE (a.n = 3 AND b.x = 1) OR (a.n = 4 AND b.x = 2)", false),
        ("a STRAIGHT_JOIN b ON a.n = b.n", true),
    ] {
        let order = if ordered { "" } else { " ORDER BY a.id, b.x, b.y" };
        let query = format!("SELECT a.id, b.x, b.y, b.s, b.d, b.at, b.late, b.v FROM {from}{order}");
        let (gathered, few) = rows(&server, &mut client, &query, false);
        assert_eq!(rows(&server, &mut client, &query, true).0, gathered, "{from}");
        // An explicit locking clause prevents a hash join.
        let (alone, many) = rows(&server, &mut client, &format!("{query} FOR SHARE"), true);
        assert_eq!(gathered, alone, "{from}");
        assert!(few < many, "{from}: {few} reads, {many} without gathering");
    }
}

#[test]
fn subqueries_use_hash_joins_too() {
    let server = TestServer::new();
    let mut client = client(&server);
    for condition in [
        "EXISTS (SELECT 1 FROM b WHERE b.s = a.s AND b.y <> a.id)",
        "NOT EXISTS (SELECT 1 FROM b WHERE b.y = a.id + 1)",
        "a.id = (SELECT MAX(y) FROM b WHERE b.s = a.s)",
        "a.id = (SELECT y FROM b WHERE b.s = a.s ORDER BY x DESC, y DESC LIMIT 1)",
        "a.id = (SELECT y FROM b WHERE b.s = a.s ORDER BY x, y LIMIT 1 OFFSET 1)",
    ] {
        let query = format!("SELECT a.id FROM a WHERE {condition} ORDER BY id");
        let gathered = rows(&server, &mut client, &query, false).0;
        assert_eq!(gathered, rows(&server, &mut client, &query, true).0, "{condition}");
        let nested_loops = query.replace(") ORDER BY id", " FOR SHARE) ORDER BY id");
        assert_eq!(gathered, rows(&server, &mut client, &nested_loops, true).0, "{condition}");
    }
}

#[test]
fn hash_join_with_shared_locks_reads_the_latest_rows() {
    let server = TestServer::new();
    let mut client = client(&server);
    client.run("BEGIN; SELECT COUNT(*) FROM b");
    server.client().run("UPDATE b SET late = 300");
    let before = server.store.reads();
    client.run("SET @n = (SELECT COUNT(*) FROM a STRAIGHT_JOIN b ON b.late = a.id)");
    let reads = server.store.reads() - before;
    assert_eq!(client.rows("SELECT @n"), "300");
    assert!(reads < 3000, "{reads} reads");
}

#[test]
fn indexes_report_their_cardinality() {
    let server = TestServer::new();
    let mut client = client(&server);
    let shown = "SELECT INDEX_NAME, SEQ_IN_INDEX, CARDINALITY FROM information_schema.STATISTICS \
                 WHERE TABLE_NAME = 'b' ORDER BY 1, 2";
    client.run("ANALYZE TABLE b");
    // 59 numbers and NULL, each with its own strings.
    assert_eq!(client.rows(shown), "n,1,60 n,2,300 PRIMARY,1,3 PRIMARY,2,300 wide,1,60 wide,2,300");
}

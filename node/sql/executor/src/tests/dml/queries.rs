//! SELECT through the virtual tables: access paths, collations, types and system tables.

use node_sql_types::types::Value;

use crate::tests::TestServer;

#[test]
fn results_have_types_and_origins() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, u BIGINT UNSIGNED, d DECIMAL(5,2), b BLOB)");
    client.run("INSERT INTO t VALUES (1, 5, 2, x'00ff')");
    let answer = client.run("SELECT id AS i, u, d, b, COUNT(*) FROM t AS x GROUP BY id");
    let row = &answer.rows[0];
    assert_eq!(
        row[..4],
        [Value::Int(1), Value::UInt(5), Value::Text("2.00".into()), Value::Bytes(vec![0, 255])]
    );
    let first = &answer.columns[0];
    assert_eq!(
        (first.name.as_str(), first.org_name.as_str(), first.table.as_str(), first.org_table.as_str()),
        ("i", "id", "x", "t")
    );
}

#[test]
fn result_set_says_at_its_start_whether_another_result_follows() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE PROCEDURE p() BEGIN SELECT 1; SELECT 2; END");
    for (sql, expected) in [
        ("CALL p()", &[true, true][..]),
        ("PREPARE s FROM 'CALL p()'; EXECUTE s; SELECT 3", &[true, true, false]),
        ("SELECT 1; SELECT 2; DO 3", &[true, true]),
        ("SELECT 1; ; -- end", &[false]),
    ] {
        assert_eq!(client.run(sql).announced_more, expected, "{sql}");
    }
}

#[test]
fn the_statements_of_issue_are_answered() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE a (id INT PRIMARY KEY, g INT, KEY (g)); CREATE TABLE b (id INT PRIMARY KEY, a INT, KEY (a))");
    client.run(
        "INSERT INTO a VALUES (1, 1), (2, 1), (3, 2), (4, NULL); INSERT INTO b VALUES (1, 1), (2, 1), (3, 3)",
    );
    assert_eq!(client.rows("SELECT a.id, b.id FROM a JOIN b ON b.a = a.id ORDER BY 1, 2"), "1,1 1,2 3,3");
    assert_eq!(
        client.rows("SELECT a.id, COUNT(b.id) FROM a LEFT JOIN b ON b.a = a.id GROUP BY a.id ORDER BY a.id"),
        "1,2 2,0 3,1 4,0"
    );
    assert_eq!(client.rows("SELECT g, COUNT(*) FROM a GROUP BY g HAVING COUNT(*) > 1"), "1,2");
    assert_eq!(
        client.rows("SELECT id FROM a WHERE EXISTS (SELECT 1 FROM b WHERE b.a = a.id) ORDER BY id DESC"),
        "3 1"
    );
    assert_eq!(client.rows("SELECT id FROM a WHERE g IS NULL"), "4");
    assert_eq!(client.rows("SELECT id FROM a WHERE id IN (3, 1, 9) ORDER BY id LIMIT 1 OFFSET 1"), "3");
    assert_eq!(client.rows("SELECT id FROM a WHERE g <=> NULL"), "4");
    assert_eq!(client.rows("SHOW TABLES"), "a b");
    assert_eq!(
        client
            .rows("SELECT table_name FROM information_schema.tables WHERE table_schema = 'test' ORDER BY 1"),
        "a b"
    );
    assert_eq!(client.rows("SELECT DATABASE(), @@autocommit"), "test,1");
    client.run("SET @x = 2");
    assert_eq!(client.rows("SELECT id FROM a WHERE id = @x"), "2");
    client.run("PREPARE q FROM 'SELECT id FROM a WHERE id = ?'");
    assert_eq!(client.rows("EXECUTE q USING @x"), "2");
    client.run("DEALLOCATE PREPARE q");
    assert_eq!(client.error("EXECUTE q").0, 1243);
    assert_eq!(client.error("SELEC 1").0, 1064);
    assert_eq!(client.error("").0, 1065);
    assert_eq!(client.error("SELECT nothing FROM a").0, 1054);
}

#[test]
fn aurora_reports_volume_status_and_forwarded_sessions() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.rows("SHOW VOLUME STATUS"), "Disks,6 Nodes,6");
    let forwarded = "SELECT * FROM information_schema.aurora_forwarding_processlist";
    assert_eq!(client.run(forwarded).columns.len(), 13);
}

#[test]
fn recursive_cte_may_name_itself_in_another_case() {
    let query = "WITH RECURSIVE Cte (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM cte WHERE n < 3) SELECT SUM(n) FROM Cte";
    assert_eq!(TestServer::new().client().rows(query), "6");
}

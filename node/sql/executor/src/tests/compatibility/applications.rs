//! Behaviour whose difference from MySQL an application would not notice immediately.

use crate::tests::TestServer;

#[test]
fn decimals_in_json_keep_their_digits() {
    let server = TestServer::new();
    let mut client = server.client();
    client
        .run("CREATE TABLE t (id INT PRIMARY KEY, p DECIMAL(8,2), j JSON, n JSON AS (JSON_ARRAY(p)) STORED)");
    client.run("INSERT INTO t (id, p, j) VALUES (1, 3, '{\"p\": 10.50}'), (2, 4.1, JSON_OBJECT('p', 10.50))");
    for (sql, rows) in [
        ("SELECT j, n FROM t", r#"{"p": 10.5},[3.00] {"p": 10.50},[4.10]"#),
        ("SELECT JSON_OBJECTAGG(id, p), JSON_ARRAYAGG(p) FROM t", r#"{"1": 3.00, "2": 4.10},[3.00, 4.10]"#),
        (
            "SELECT j->>'$.p', JSON_VALUE(j, '$.p'), JSON_TYPE(j->'$.p') FROM t WHERE id = 2",
            "10.50,10.50,DECIMAL",
        ),
        (
            "SELECT JSON_ARRAY(1.50, 2e0, 1/3, AVG(1.1), IF(1, 1.50, 2))",
            "[1.50, 2.0, 0.333333333, 1.100000000, 1.50]",
        ),
        ("SELECT JSON_MERGE_PRESERVE(JSON_ARRAY(1.50), '[2.50]'), CAST('1.50' AS JSON)", "[1.50, 2.5],1.5"),
        ("SELECT id FROM t WHERE j->'$.p' = 10.5", "1 2"),
    ] {
        assert_eq!(client.rows(sql), rows, "{sql}");
    }
    client.run("UPDATE t SET j = JSON_SET(j, '$.q', p), p = j->'$.q' + 1 WHERE id = 1");
    client.run("INSERT INTO t (id, j) SELECT id + 2, j FROM t");
    assert_eq!(
        client.rows("SELECT p, j FROM t WHERE id IN (1, 3)"),
        r#"4.00,{"p": 10.5, "q": 3.00} NULL,{"p": 10.5, "q": 3.00}"#
    );
    let (code, text) = client.error("INSERT INTO t (id, j) VALUES (9, '[1,2')");
    assert!(
        code == 3140 && text.contains("\"Missing a comma or ']' after an array element.\" at position 4"),
        "{text}"
    );
}

#[test]
fn datetimes_with_an_offset_are_converted_to_the_session_time_zone() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET time_zone = '+03:00'; CREATE TABLE t (d DATETIME(3), s TIMESTAMP, a DATE, c TIME)");
    let datetime = "'2024-09-13T22:00:00.123+01:00'";
    client.run(&format!("INSERT INTO t VALUES ({datetime}, {datetime}, {datetime}, {datetime})"));
    let shown = "2024-09-14 00:00:00.123,2024-09-14 00:00:00,2024-09-14,00:00:00";
    assert_eq!(client.rows("SELECT * FROM t"), shown);
    for (sql, rows) in [
        (
            "SELECT s FROM t WHERE s = '2024-09-13 21:00:00+00:00' AND d > '2024-09-13 21:00:00+00:00'",
            "2024-09-14 00:00:00",
        ),
        ("SELECT HOUR('2024-09-13 08:00:00+00:00'), DATE('2024-09-13 23:00:00+00:00')", "11,2024-09-14"),
        (
            "SELECT TIMESTAMP'2024-09-13 08:00:00+05:00', UNIX_TIMESTAMP('1970-01-01 00:00:01+00:00')",
            "2024-09-13 06:00:00,1",
        ),
        ("SELECT CAST('2024-09-13 08:00+01:00' AS DATETIME)", "2024-09-13 08:00:01"),
    ] {
        assert_eq!(client.rows(sql), rows, "{sql}");
    }
    for wrong in ["2024-09-13 10:00:00-00:00", "2024-09-13 10:00:00+15:00", "2024-09-13 10:00:00+0200"] {
        assert_eq!(client.error(&format!("INSERT INTO t (d) VALUES ('{wrong}')")).0, 1292, "{wrong}");
    }
}

#[test]
fn result_types_match_mysql() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (d DATE, n INT, s TINYINT)");
    for (sql, types) in [
        ("SELECT YEAR(d) FROM t", "bigint"),
        ("SELECT YEAR(d) y, COUNT(*), MAX(n) FROM t GROUP BY y", "int bigint int"),
        ("SELECT YEAR(d) y, COUNT(DISTINCT n) FROM t GROUP BY y", "bigint bigint"),
        ("SELECT DISTINCT YEAR(d), n > 1, n + 1, 1 FROM t", "int int bigint bigint"),
        ("SELECT LAG(n) OVER (ORDER BY d), MAX(s) OVER (), MONTH(d) FROM t", "bigint int int"),
    ] {
        let columns = client.run(sql).columns;
        let got: Vec<String> = columns.iter().map(|column| column.ty.to_string()).collect();
        assert_eq!(got.join(" "), types, "{sql}");
    }
}

#[test]
fn numbers_are_compared_with_all_their_digits() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(30), b BIGINT)");
    client.run("INSERT INTO t VALUES (1, '12345678901234567', 12345678901234567), (2, '7', 12345678901234568), (3, '100.0', 100)");
    for (sql, rows) in [
        (
            "SELECT AVG(id = 1) > 0.3333, AVG(id = 1) = 0.3333, 2 / 3 >= 0.6667, 1 / 3 * 3 = 1 FROM t",
            "1,0,0,0",
        ),
        ("SELECT id FROM t WHERE v = 12345678901234567", "1"),
        ("SELECT id FROM t WHERE v = b", "1 3"),
        ("SELECT id FROM t WHERE b IN (SELECT v FROM t) AND v IN (SELECT b FROM t)", "1 3"),
        ("SELECT x.id, y.id FROM t x JOIN t y ON x.v = y.b ORDER BY 1", "1,1 3,3"),
        ("SELECT id FROM t WHERE b = 12345678901234567.0", "1"),
        ("SELECT 4115226300411522.5e0, 1e15", "4115226300411522.5,1e15"),
    ] {
        assert_eq!(client.rows(sql), rows, "{sql}");
    }
}

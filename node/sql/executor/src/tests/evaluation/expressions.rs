//! Expressions and their errors, with the results of MySQL 8.0.

use crate::tests::{TestClient, TestServer};

fn assert_results(client: &mut TestClient, all: &[(&str, &str)]) {
    for (expression, answer) in all {
        assert_eq!(client.rows(&format!("SELECT {expression}")), *answer, "{expression}");
    }
}

fn assert_errors(client: &mut TestClient, all: &[(&str, u16)]) {
    for (sql, code) in all {
        assert_eq!(client.error(sql).0, *code, "{sql}");
    }
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let server = TestServer::new();
    let mut client = server.client();
    let many = |part: &str| part.repeat(3000);
    assert_results(
        &mut client,
        &[
            (&format!("{}1", many("1 AND ")), "1"),
            (&format!("{}1", many("0 OR ")), "1"),
            (&format!("(1, 2) IN ({}(1, 2))", many("(3, 4), ")), "1"),
            (&format!("COUNT(*) FROM (SELECT 1 {}) q", many("UNION ALL SELECT 1 ")), "3001"),
            (&format!("1 {}", many("UNION SELECT 1 ")), "1"),
        ],
    );
    for (begin, part) in [("1", "+1"), ("1", "=1"), ("1", " IS NULL"), ("'a'", " COLLATE utf8mb4_bin")] {
        assert_eq!(client.error(&format!("SELECT {begin}{}", part.repeat(5000))).0, 1436, "{part}");
    }
    assert_eq!(client.error(&format!("SELECT {}1{}", "ABS(".repeat(5000), ")".repeat(5000))).0, 1436);
    assert_errors(
        &mut client,
        &[
            ("CREATE TABLE t (a INT DEFAULT (DEFAULT(a)))", 3773),
            ("CREATE TABLE t (a INT DEFAULT (DEFAULT(b)), b INT DEFAULT (DEFAULT(a)))", 3773),
            (&format!("SELECT 1 FROM (SELECT 1) a {}", "JOIN (SELECT 1) b ".repeat(70)), 1116),
        ],
    );
}

#[test]
fn chains_of_thousands_of_operators_work() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT, b DECIMAL(5,2)); INSERT INTO t VALUES (1, 0.25), (2, 0.50)");
    let many = |part: &str| part.repeat(3000);
    assert_results(
        &mut client,
        &[
            (&format!("1{}", many("+1")), "3001"),
            (&format!("1{}", "-1+2".repeat(1500)), "1501"),
            (&format!("a{} FROM t", many("+a")), "3001 6002"),
            (&format!("SUM(a{}) FROM t", many("+b")), "2253.00"),
            (&format!("SUM(a){} FROM t", many("+COUNT(*)")), "6003"),
            (&format!("1e0{}", many("+0.5")), "1501"),
            (&format!("64{}", many("/1")), "64.000000000000000000000000000000"),
            (&format!("1{}", many("|2")), "3"),
            (&format!("1{}", many("=1")), "1"),
            (&format!("a FROM t WHERE a{} > 4000", many("+a")), "2"),
            (&format!("IF(0, 18446744073709551615{}, 7)", many("+1")), "7"),
        ],
    );
    client.run("SET sql_mode = 'PIPES_AS_CONCAT'");
    assert_eq!(client.rows(&format!("SELECT LENGTH('a'{})", many("||'b'"))), "3001");
    for (begin, end) in [("ABS(", ")"), ("(", ")"), ("IF(1, ", ", 2)"), ("CASE WHEN 0 THEN 2 ELSE ", " END")]
    {
        let sql = format!("SELECT {}1{}", begin.repeat(400), end.repeat(400));
        assert_eq!(client.rows(&sql), "1", "{begin}");
    }
}

#[test]
fn numeric_precision_matches_mysql() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_results(
        &mut client,
        &[
            ("(SELECT 1/3) * 100", "33.3333"),
            ("CAST(10/3 AS DECIMAL(20,9))", "3.333333333"),
            ("ROUND(1.5, 5), TRUNCATE(1.999, 2), ROUND(1.25, 1)", "1.5,1.99,1.3"),
            ("-0.0, -0e0, 0 * -1e0, ROUND(-0.4e0)", "0.0,-0,-0,-0"),
            (
                "CAST('12345678901234567890.123456789012345678901234567890' AS DECIMAL(65,30)) / 7",
                "1763668414462081127.160493827001763668414462081127",
            ),
            (
                "CAST('99999999999999999999999999999999999999999999' AS DECIMAL(65)) * 3",
                "299999999999999999999999999999999999999999997",
            ),
            (
                "FLOOR(9999999999999999999999.5), CEILING(-9999999999999999999999.5)",
                "9999999999999999999999,-9999999999999999999999",
            ),
            ("CAST(x'31' AS SIGNED), CAST(_binary'31' AS SIGNED)", "49,31"),
            (
                "FORMAT(1234567.891, 2, 'de_DE'), FORMAT(1234567.891, 2, 'en_IN'), FORMAT(-1234.5, 0)",
                "1.234.567,89,12,34,567.89,-1,235",
            ),
        ],
    );
    client.run("CREATE TABLE t (n DECIMAL(65,30), f FLOAT); INSERT INTO t VALUES (12345678901234567890.5, 1.1), (3, 2.2)");
    assert_eq!(
        client.rows("SELECT SUM(n * 1000000000000) FROM t"),
        "12345678901234567893500000000000.000000000000000000000000000000"
    );
    assert_eq!(
        client.rows("SELECT SUM(n), LENGTH(MAX(f)) FROM t"),
        "12345678901234567893.500000000000000000000000000000,3"
    );
    client.run("SET @a = 0.1, div_precision_increment = 6");
    assert_results(
        &mut client,
        &[("@a, @a + 0.2", "0.1,0.300000000000000000000000000000"), ("1/3, AVG(1)", "0.333333,1.000000")],
    );
    client.run("SET sql_mode = 'NO_UNSIGNED_SUBTRACTION'");
    assert_results(&mut client, &[("CAST(1 AS UNSIGNED) - 2", "-1")]);
}

#[test]
fn expression_in_the_wrong_clause_is_rejected_like_mysql() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT, b INT); INSERT INTO t VALUES (1, 2), (2, 3)");
    assert_errors(
        &mut client,
        &[
            ("SELECT 1 FROM t ORDER BY COUNT(*)", 3029),
            ("SELECT a FROM t ORDER BY SUM(b)", 3029),
            ("SELECT 1 UNION SELECT 2 ORDER BY MAX(1)", 3028),
            ("SELECT SUM(SUM(a) OVER ()) FROM t", 3593),
            ("SELECT a FROM t WHERE ROW_NUMBER() OVER () = 1", 3593),
            ("SELECT SUM(a) OVER w FROM t", 3579),
            ("SELECT (SELECT SUM(t.a) FROM t x) FROM t", 1242),
            ("SELECT (SELECT b1), 1 AS b1", 1247),
            ("SELECT a x, b x FROM t HAVING x = 1", 1052),
            ("SELECT 1 IN (SELECT a FROM t LIMIT 1)", 1235),
            ("SELECT TIME'839:00:00'", 1525),
            ("SELECT DATE'2001-01-01 00:00:00'", 1525),
        ],
    );
    assert_eq!(client.rows("SELECT CHARSET(MAX(a)) FROM t"), "binary");
    assert_eq!(client.rows("(SELECT a FROM t ORDER BY a DESC) LIMIT 1"), "2");
}

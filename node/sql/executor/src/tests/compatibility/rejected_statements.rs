//! Statements that MySQL rejects must fail with the same error code.

use crate::tests::{TestClient, TestServer};

fn filled(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT PRIMARY KEY, b INT, c VARCHAR(10))");
    client.run("INSERT INTO t VALUES (1, 2, 'x'), (2, 3, 'y')");
    client.run("CREATE TABLE f (a FLOAT)");
    client.run("CREATE TABLE narrow (a VARCHAR(9) CHARACTER SET utf8mb3)");
    client.run("CREATE TABLE tiny (a TINYINT PRIMARY KEY AUTO_INCREMENT)");
    client.run("INSERT INTO tiny VALUES (127)");
    client
}

fn assert_rejected(statements: &[(&str, u16)]) {
    let server = TestServer::new();
    let mut client = filled(&server);
    for (statement, code) in statements {
        assert_eq!(client.error(statement).0, *code, "{statement}");
    }
}

#[test]
fn syntax_that_mysql_lacks_is_rejected() {
    assert_rejected(&[
        ("SELECT 1=!0", 1064),
        ("SELECT 1=>2", 1064),
        ("CREATE OR REPLACE TABLE r (a INT)", 1064),
        ("CREATE TABLE r (a INT DEFAULT ABS(1))", 1064),
        ("CREATE TABLE r (a DATE DEFAULT DATE'2020-01-02')", 1067),
        ("CREATE TABLE r (a INT AS (1) PERSISTENT)", 1064),
        ("CREATE TABLE r (a INT) ROW_FORMAT = page", 1064),
        ("CREATE TABLE r ()", 1064),
        (
            "CREATE TABLE r (a INT, FOREIGN KEY (a) REFERENCES t (a) ON DELETE CASCADE ON DELETE CASCADE)",
            1064,
        ),
        ("ALTER TABLE t MODIFY b INT REFERENCES t (a)", 1064),
        ("SELECT CAST(1 AS INT)", 1064),
        ("SELECT CAST(1 AS NUMERIC)", 1064),
        ("SELECT SQL_CACHE 1", 1064),
        ("SELECT a, * FROM t", 1064),
        ("SELECT a FROM t GROUP BY a ASC", 1064),
        ("SELECT a FROM t LIMIT -1", 1064),
        ("SELECT ALL DISTINCT a FROM t", 1221),
        ("SELECT * FROM ((SELECT a FROM t) AS x)", 1064),
        ("SELECT NOW", 1054),
        ("SELECT ?", 1064),
        ("SELECT MAX (a) FROM t", 1630),
        ("SELECT ABS(3 AS x)", 1583),
        ("SELECT 1e500", 1367),
        ("EXPLAIN EXTENDED SELECT 1", 1064),
        ("ANALYZE SELECT 1", 1064),
        ("SET TRANSACTION READ ONLY, READ WRITE", 1064),
        ("SET table = 1", 1064),
        ("SIGNAL SQLSTATE '45000' SET message_text = CONCAT('a')", 1064),
        ("USE a1234567890123456789012345678901234567890123456789012345678901234", 1059),
        ("DELETE t FROM t LIMIT 1", 1064),
        ("SELECT 1 UNION SELECT SQL_CALC_FOUND_ROWS 2", 1234),
    ]);
}

#[test]
fn functions_in_invalid_contexts_are_rejected() {
    assert_rejected(&[
        ("SELECT ROW_NUMBER() FROM t", 1064),
        ("SELECT LAG(a, -1) OVER () FROM t", 1064),
        ("SELECT LAG(a, b) OVER () FROM t", 1327),
        ("SELECT NTILE(0) OVER () FROM t", 1210),
        ("SELECT NTH_VALUE(a, 0) OVER () FROM t", 1210),
        ("SELECT NTH_VALUE(a, 1) FROM LAST OVER () FROM t", 1235),
        ("SELECT FIRST_VALUE(a) IGNORE NULLS OVER () FROM t", 1235),
        ("SELECT a FROM t WHERE ROW_NUMBER() OVER () = 1", 3593),
        ("SELECT SUM(a), COUNT(*) AS n FROM t GROUP BY n", 1056),
        ("SELECT NULL COLLATE utf8mb4_bin", 1253),
        ("SELECT CASE 1 WHEN 1 THEN 'a' COLLATE utf8mb4_bin ELSE 'b' COLLATE utf8mb4_general_ci END", 1267),
        ("SELECT STDDEV(n) FROM (SELECT 1e308 AS n UNION ALL SELECT -1e308) AS d", 1690),
        ("SELECT * FROM JSON_TABLE(x.c, '$' COLUMNS (a INT PATH '$')) AS j", 1109),
        ("SELECT * FROM JSON_TABLE('[]', '$' COLUMNS (a INT PATH '$', a INT PATH '$')) AS j", 1060),
        ("SELECT 'a' LIKE 'a' ESCAPE 'ab'", 1210),
        ("SELECT MIN(a) OVER () FROM t GROUP BY ROW_NUMBER() OVER ()", 3593),
        ("SELECT a FROM t GROUP BY ROW_NUMBER() OVER ()", 3593),
        ("SELECT CAST(1e40 AS FLOAT)", 1690),
        ("SELECT CAST(POW(2, 63) AS SIGNED)", 1690),
        ("SELECT EXP(50) | 0", 1690),
    ]);
}

#[test]
fn unknown_and_ambiguous_names_are_rejected() {
    assert_rejected(&[
        ("SELECT * FROM t JOIN t AS u ON v.a = u.a JOIN t AS v", 1054),
        ("SELECT u.a AS x, v.b AS y FROM t AS u JOIN t AS v ORDER BY a", 1052),
        ("SELECT a AS x, b AS x FROM t ORDER BY x + 1", 1052),
        ("SELECT a FROM t UNION SELECT b FROM t ORDER BY b", 1054),
        ("SELECT a FROM t UNION SELECT b FROM t ORDER BY t.a", 1250),
        (
            "INSERT INTO t (a) SELECT u.a FROM t AS u JOIN t AS v WHERE 1 ON DUPLICATE KEY UPDATE b = v.z",
            1054,
        ),
        ("WITH RECURSIVE r AS (SELECT a FROM r) SELECT * FROM r", 3573),
        ("WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT SUM(n) FROM r) SELECT * FROM r", 3575),
        (
            "WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT x.n FROM r AS x JOIN r AS y) SELECT * FROM r",
            3577,
        ),
        (
            "WITH RECURSIVE r AS (SELECT 'a' AS n UNION ALL SELECT CONCAT(n, 'b') FROM r WHERE LENGTH(n) < 3) SELECT * FROM r",
            1406,
        ),
        ("SELECT * FROM t FOR UPDATE OF u", 3568),
        ("SELECT * FROM t FOR UPDATE OF u FOR SHARE OF t", 3568),
        ("SELECT * FROM t FOR UPDATE OF t FOR SHARE", 3569),
        ("CREATE TEMPORARY TABLE t LIKE t", 1066),
        ("SELECT a FROM t HAVING d = 1", 1054),
        ("CREATE USER longer_than_32_45678901234567890123456789", 1470),
        ("SELECT @@session.max_connections", 1238),
        ("SHOW CREATE VIEW t", 1347),
    ]);
}

#[test]
fn invalid_values_are_rejected() {
    assert_rejected(&[
        ("SET @@max_statement_time = 1", 1193),
        ("SET sql_mode = 'NO_AUTO_CREATE_USER'", 1231),
        ("INSERT INTO t VALUES (9, LN(0), '')", 3020),
        ("INSERT INTO t VALUES (9, 1, CAST('abc' AS CHAR(2)))", 1292),
        ("INSERT INTO f VALUES (1e39)", 1264),
        ("INSERT INTO f VALUES (1), (2), (3e38 * 10)", 1264),
        ("INSERT INTO narrow VALUES (X'F09F9880')", 1366),
        ("INSERT INTO tiny VALUES (NULL)", 1062),
        (
            "WITH RECURSIVE r AS (SELECT a FROM tiny UNION ALL SELECT a + 1 FROM r WHERE a < 200) SELECT * FROM r",
            1264,
        ),
    ]);
}

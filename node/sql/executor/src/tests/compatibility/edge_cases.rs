//! Uncommon statements, with the results of MySQL 8.0.33.

use node_sql_types::types::ColumnMeta;

use crate::tests::{TestClient, TestServer};

fn assert_results(client: &mut TestClient, all: &[(&str, &str)]) {
    for (sql, answer) in all {
        assert_eq!(client.rows(sql), *answer, "{sql}");
    }
}

#[test]
fn numbers_with_fixed_digits_keep_them() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT, f FLOAT(7,2), d DOUBLE(10,3), e ENUM('a', 'b', 'c'), y YEAR)");
    client.run("INSERT INTO t VALUES (1, 2.25, 1.234, 'b', 0), (2, 0.1, 0.001, 'c', 2020)");
    assert_results(
        &mut client,
        &[
            ("SELECT CONCAT(SUM(f)), CONCAT(SUM(d)), CONCAT(AVG(d)) FROM t", "2.35,1.235,0.6175000"),
            (
                "SELECT CONCAT(f + 1), CONCAT(d / 2), CONCAT(d * 2) FROM t WHERE id = 2",
                "1.10,0.0005000,0.002",
            ),
            ("SELECT CONCAT(IFNULL(f, 1)), CONCAT(IF(1, f, d)) FROM t WHERE id = 1", "2.25,2.25"),
            (
                "SELECT CONCAT(PI() * 2), CONCAT(PI() + 0.00000000), CONCAT(ROUND(d, 1)) FROM t WHERE id = 1",
                "6.283185,3.14159265,1.2",
            ),
            ("SELECT AVG(e), MIN(y), CONCAT(MIN(id)) FROM t", "2.5,0,1"),
            ("SELECT CONCAT(y) FROM t", "0000 2020"),
            ("SELECT IFNULL(1, 1.5), CASE WHEN 1 THEN 1.5 ELSE 1.25 END", "1.0,1.5"),
            ("SELECT a FROM (SELECT IF(0, 1.5, 1) AS a) t", "1.0"),
            ("SELECT CAST(19999999999999999999 AS UNSIGNED), ROUND(0xFF, -1)", "18446744073709551615,260"),
            ("SELECT FORMAT(1e23, 1)", "100,000,000,000,000,000,000,000.0"),
        ],
    );
    client.run("CREATE TABLE s AS SELECT SUM(d) a, f + 1 b, MAX(e) c, MAX(y) m FROM t GROUP BY f");
    let shown = client.rows("SHOW CREATE TABLE s");
    for column in ["`a` double(20,3)", "`b` double(22,2)", "`c` enum('a','b','c')", "`m` year"] {
        assert!(shown.contains(column), "{column}: {shown}");
    }
    client.run("SET sql_mode = ''; CREATE TABLE large (f FLOAT); INSERT INTO large VALUES (1e50)");
    assert_eq!(client.rows("SELECT CONCAT(f) FROM large"), "3.40282e38");
}

#[test]
fn unusual_syntax_is_parsed() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2), (3)");
    assert_results(
        &mut client,
        &[
            ("SELECT 1.e(1), 1 1.e*2, !!0, ! ! 0", "1,2,1,0"),
            ("SELECT CHARSET(N'x'), CHARSET(USER()), CHARSET(VERSION())", "utf8mb3,utf8mb3,utf8mb3"),
            ("SELECT ((SELECT 1) UNION (SELECT 5) ORDER BY 1 DESC LIMIT 1) + a FROM t", "6 7 8"),
            ("SELECT (((SELECT 1) UNION (SELECT 5) ORDER BY 1 DESC LIMIT 1) + a) FROM t", "6 7 8"),
            ("SELECT LEFT('abcdef', '1e1'), BENCHMARK(-1, 1), CONV(10, 10, 4294967298)", "a,NULL,1010"),
            ("SELECT INET_ATON('1.0002.3.4'), INET_ATON('1.'), INET_ATON('.1')", "16909060,NULL,1"),
            ("SELECT * FROM JSON_TABLE('[1]', _utf8mb4'$[*]' COLUMNS (a INT PATH _utf8mb4'$')) j", "1"),
        ],
    );
    let names = client.run("SELECT NULL, _latin1'x', 1 AS ` b`").columns;
    assert_eq!(names.iter().map(|column| column.name.as_str()).collect::<Vec<_>>(), ["NULL", "x", "b"]);
    assert_eq!(client.error("START REPLICA").0, 1200);
    client.run("CREATE TABLE types (a NCHAR VARCHAR(5), b CHAR(3) BYTE, c YEAR DEFAULT 0)");
    assert!(
        client
            .rows("SHOW CREATE TABLE types")
            .contains("`b` binary(3) DEFAULT NULL,\n  `c` year DEFAULT '0000'")
    );
}

#[test]
fn a_replaced_column_stays_in_its_indexes() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (c CHAR(1), i INT AUTO_INCREMENT PRIMARY KEY, a INT, UNIQUE x (a, c))");
    client.run("INSERT INTO t VALUES ('a', 2, 1), ('b', 4, 1)");
    client.run("ALTER TABLE t DROP i, ADD i INT AUTO_INCREMENT, DROP a, ADD a INT DEFAULT 5");
    assert_eq!(client.rows("SELECT * FROM t"), "a,1,5 b,2,5");
    let shown = client.rows("SHOW CREATE TABLE t");
    assert!(shown.contains("PRIMARY KEY (`i`)") && shown.contains("UNIQUE KEY `x` (`a`,`c`)"), "{shown}");
}

#[test]
fn dropping_all_locked_tables_unlocks() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT, KEY i USING BTREE (id))");
    client.run("LOCK TABLES t WRITE");
    client.run("DROP TABLE t");
    client.run("CREATE TABLE t (a VARCHAR(10), b INT, KEY i USING BTREE (a(10), b))");
    assert!(client.rows("SHOW CREATE TABLE t").contains("KEY `i` (`a`,`b`) USING BTREE"));
    client.run("SET sql_mode = 'ANSI'");
    assert!(client.rows("SHOW CREATE TABLE t").ends_with(')'));
    assert_eq!(client.error("SET sql_mode = 'PAD_CHAR_TO_FULL_LENGTH'").0, 1235);
    client.run("SET sql_mode = 'REAL_AS_FLOAT'; CREATE TABLE reals (r REAL)");
    assert!(client.rows("SHOW CREATE TABLE reals").contains("`r` float DEFAULT NULL"));
    client.run("SET sql_mode = 'HIGH_NOT_PRECEDENCE'");
    assert_eq!(client.rows("SELECT NOT 1 BETWEEN 2 AND 3, NOT 5 = 0"), "0,1");
}

/// The lengths and flags are those of MySQL 8.0.33.
#[test]
fn tinyint_1_keeps_its_metadata() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (b BOOL, u TINYINT(1) UNSIGNED NOT NULL); CREATE VIEW v AS SELECT * FROM t");
    client.run(
        "CREATE VIEW l AS SELECT d.* FROM t, LATERAL (SELECT t.b, t.u) d; CREATE TABLE c SELECT * FROM l",
    );
    client.run("CREATE VIEW m AS SELECT DISTINCT * FROM v");
    let metadata = |columns: &[ColumnMeta]| -> Vec<_> {
        columns.iter().map(|it| (it.length.unwrap_or_else(|| it.ty.protocol_length()), it.flags)).collect()
    };
    for query in [
        "SELECT * FROM t",
        "SELECT * FROM v",
        "SELECT b, u FROM l",
        "SELECT * FROM m",
        "SELECT * FROM c",
        "SELECT * FROM (SELECT * FROM v LIMIT 1) d",
        "WITH d AS (SELECT * FROM t) SELECT b, u FROM d",
        "SELECT d.b, d.u FROM t, LATERAL (SELECT * FROM v WHERE v.b = t.b LIMIT 1) d",
    ] {
        let prepared = client.0.prepare(query).expect("a valid query");
        for columns in [client.run(query).columns, prepared.columns] {
            assert_eq!(metadata(&columns), [(1, 0), (1, 4129)], "{query}");
        }
    }
    assert_eq!(client.rows("SHOW COLUMNS FROM l"), "b,tinyint(1),YES,,NULL, u,tinyint unsigned,NO,,NULL,");
    for union in [
        "TABLE t UNION TABLE t",
        "WITH RECURSIVE d AS (SELECT * FROM t UNION SELECT * FROM d) SELECT * FROM d",
    ] {
        assert_eq!(metadata(&client.run(union).columns).iter().map(|it| it.0).collect::<Vec<_>>(), [4, 3]);
    }
}

#[test]
fn alter_table_reports_copied_rows() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE w (a INT, b VARCHAR(60), c INT)");
    client.run("INSERT INTO w VALUES (1, 'a', NULL), (2, 'b', NULL)");
    for (change, rows) in [
        ("MODIFY a BIGINT", 2),
        ("MODIFY a CHAR(9)", 2),
        ("MODIFY b VARCHAR(64)", 2),
        ("MODIFY b VARCHAR(70)", 0),
        ("ADD FOREIGN KEY (c) REFERENCES p (id)", 2),
        ("ADD d INT", 0),
        ("ADD e INT, ALGORITHM = COPY", 2),
    ] {
        assert_eq!(client.affected(&format!("ALTER TABLE w {change}")), rows, "{change}");
    }
    assert_eq!(client.error("ALTER TABLE w MODIFY a INT, ALGORITHM = INPLACE").0, 1846);
    client.run("CREATE TABLE h SELECT 1 AS n; CREATE TEMPORARY TABLE t SELECT 1 AS n");
    for change in ["h PARTITION BY HASH (n)", "h REMOVE PARTITIONING", "h ORDER BY n", "t ADD m INT"] {
        assert_eq!(client.affected(&format!("ALTER TABLE {change}")), 1, "{change}");
    }
    assert_eq!(client.run("ALTER TABLE w RENAME v").done[0].info, "");
}

#[test]
fn prepared_statements_are_counted() {
    let mut client = TestServer::new().client();
    client.run("PREPARE s FROM 'DO 1'; PREPARE t FROM 'DO 1'; EXECUTE s; EXECUTE s; DEALLOCATE PREPARE s");
    client.execute("DO 1", &[]).expect("a valid statement");
    assert_eq!(client.error("PREPARE u FROM 'SELECT missing'").0, 1054);
    let names = "'Com_stmt_close', 'Com_stmt_execute', 'Com_stmt_prepare', 'Prepared_stmt_count'";
    assert_eq!(
        client.rows(&format!("SHOW GLOBAL STATUS WHERE Variable_name IN ({names})")),
        "Com_stmt_close,2 Com_stmt_execute,3 Com_stmt_prepare,4 Prepared_stmt_count,1"
    );
}

#[test]
fn rejected_row_consumes_no_auto_increment_value() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT NOT NULL, u INT UNIQUE)");
    for (row, error) in
        [("('x', 1)", 1366), ("(1, 1)", 0), ("(1, 2), ('x', 3)", 1366), ("(1, 1)", 1062), ("(1, 4)", 0)]
    {
        let done = client.try_run(&format!("INSERT INTO t (v, u) VALUES {row}"));
        assert_eq!(done.map_or_else(|refused| refused.code, |_| 0), error, "{row}");
    }
    assert_eq!(client.rows("SELECT id FROM t"), "1 5");
}

#[test]
fn deprecated_features_raise_warnings() {
    let server = TestServer::new();
    let mut client = server.client();
    for (sql, warnings) in [
        ("CREATE TABLE t (a VARCHAR(9) CHARACTER SET utf8) DEFAULT CHARSET=utf8 COLLATE utf8_bin", 3),
        ("ALTER TABLE t CONVERT TO CHARACTER SET 'utf8mb3'", 1),
        ("SELECT _utf8'a' COLLATE utf8_bin, 'utf8', CONVERT('a' USING utf8)", 2),
        ("SET NAMES utf8 COLLATE utf8_bin", 2),
        ("SET CHARACTER SET utf8", 0),
        ("SET NAMES utf8mb4", 0),
        (
            "CREATE TABLE n (a INT(11), b BIGINT ZEROFILL, c DOUBLE(7,2) UNSIGNED, d BINARY(3), e DECIMAL(5,2))",
            4,
        ),
        ("INSERT INTO n (a, b) VALUES (1, 2) ON DUPLICATE KEY UPDATE b = VALUES(b)", 1),
        ("SELECT BINARY a, CAST(a AS BINARY), CONVERT(a, BINARY(3)), !a && a FROM n", 3),
        ("SELECT CAST(a AS DOUBLE) d, 1 FROM n", 0),
        ("SET @x := (SELECT @y := 1), @z := 2", 1),
        ("PREPARE s FROM 'SELECT FOUND_ROWS()'", 1),
        ("EXECUTE s", 0),
    ] {
        assert_eq!(client.run(sql).done[0].warnings, warnings, "{sql}");
    }
}

#[test]
fn keyword_and_database_pattern_queries_work() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.rows("SELECT COUNT(*), SUM(RESERVED) FROM information_schema.keywords"), "751,262");
    let found = client.run("SHOW DATABASES LIKE 'te%'");
    assert_eq!((&*found.columns[0].name, found.rows.len()), ("Database (te%)", 1));
}

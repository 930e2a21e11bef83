//! Parsing, computing and formatting of values.

use crate::tests::TestServer;

#[test]
fn generated_columns_use_only_earlier_columns_of_their_row() {
    let server = TestServer::new();
    let mut client = server.client();
    for (columns, code) in [
        ("a INT AS (a)", 3107),
        ("a INT AS (b), b INT AS (1)", 3107),
        ("id INT AUTO_INCREMENT PRIMARY KEY, a INT AS (id)", 3109),
        ("a INT, b INT AS ((SELECT 1))", 3102),
        ("a INT, b INT AS (SUM(a))", 1111),
        ("a INT, b INT AS (other.a)", 1054),
        ("a INT, b INT AS (a) DEFAULT 1", 1221),
        ("a INT INVISIBLE", 4028),
    ] {
        assert_eq!(client.error(&format!("CREATE TABLE t ({columns})")).0, code, "{columns}");
    }
    client.run("CREATE TABLE t (a INT)");
    assert_eq!(client.error("ALTER TABLE t ADD b INT AS (b)").0, 3107);
}

#[test]
fn numbers_are_formatted_with_their_zerofill_and_scale() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (d DECIMAL(6,2) ZEROFILL, f FLOAT)");
    client.run("INSERT INTO t VALUES (1.5, 1234567.8)");
    assert_eq!(client.rows("SELECT CONCAT(d), CONCAT(f) FROM t"), "0001.50,1234570");
    assert!(client.rows("SHOW CREATE TABLE t").contains("`d` decimal(6,2) unsigned zerofill"));
    assert_eq!(client.rows("SELECT 1.e1"), "10");
    for sql in ["1e308 + 1e308", "-1e300 * 1e300", "1e300 / 1e-300", "1e200 DIV 1"] {
        assert_eq!(client.error(&format!("SELECT {sql}")).0, 1690, "{sql}");
    }
}

#[test]
fn binary_strings_keep_their_bytes_and_no_result_takes_all_memory() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.rows("SELECT HEX(CONCAT(x'ff00', 'a'))"), "FF0061");
    assert_eq!(client.rows("SELECT REPLACE(REPEAT('a', 10000), 'a', REPEAT('b', 10000))"), "NULL");
}

#[test]
fn results_that_could_differ_from_mysqls_are_refused() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (s CHAR(3) CHARSET gbk) PARTITION BY KEY (s) PARTITIONS 2; INSERT INTO t VALUES ('a');
         SET @arctic = ST_GeomFromText('POLYGON((80 0,80 120,80 -120,80 0))', 4326),
             @one = ST_GeomFromText('POLYGON((40 0,40 2,42 2,42 0,40 0))', 4326),
             @other = ST_GeomFromText('POLYGON((41 1,41 3,43 3,43 1,41 1))', 4326)",
    );
    for sql in [
        "ALTER TABLE t TRUNCATE PARTITION p0",
        "SELECT ST_Contains(@arctic, ST_GeomFromText('POINT(85 10)', 4326))",
        "SELECT ST_Intersection(@one, @other)",
        r#"SELECT CAST('"2099-01-01"' AS JSON) > CURDATE()"#,
        "SELECT JSON_EXTRACT(JSON_ARRAY(NOW()), '$[0]') = NOW()",
        "SELECT CURDATE() MEMBER OF (JSON_ARRAY(CURDATE()))",
    ] {
        assert_eq!(client.error(sql).0, 1235, "{sql}");
    }
    client.run("ALTER TABLE t TRUNCATE PARTITION ALL");
    assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "0");
}

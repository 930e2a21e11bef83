//! Tests of INSERT, UPDATE, DELETE and REPLACE.

use node_sql_types::types::Value;
use node_store_api::keys::table_range;

use crate::tests::{TestServer, text_of};

const SBTEST: &str = "CREATE TABLE sbtest1(
  id INTEGER NOT NULL AUTO_INCREMENT,
  k INTEGER DEFAULT '0' NOT NULL,
  c CHAR(120) DEFAULT '' NOT NULL,
  pad CHAR(60) DEFAULT '' NOT NULL,
  PRIMARY KEY (id)
) /*! ENGINE = innodb */ ";

#[test]
fn sysbench_prepares_runs_and_cleans_up() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(SBTEST);
    let rows: Vec<String> =
        (1..=300).map(|i| format!("({}, 'c{:03}', 'pad{i}')", i % 17, i * 7 % 300)).collect();
    let insert = format!("INSERT INTO sbtest1(k, c, pad) VALUES{}", rows.join(", "));
    let answer = client.run(&insert);
    assert_eq!((answer.done[0].affected_rows, answer.done[0].last_insert_id), (300, 1));
    client.run("CREATE INDEX k_1 ON sbtest1(k)");

    let one = |i: i64| [Value::Int(i)];
    let two = |a: i64, b: i64| [Value::Int(a), Value::Int(b)];
    let mut text = |sql: &str, parameters: &[Value]| {
        let answer = client.execute(sql, parameters).unwrap_or_else(|error| panic!("{sql}: {error}"));
        text_of(&answer.rows)
    };
    assert_eq!(text("SELECT c FROM sbtest1 WHERE id=?", &one(5)), "c035");
    assert_eq!(text("SELECT c FROM sbtest1 WHERE id BETWEEN ? AND ?", &two(1, 3)), "c007 c014 c021");
    assert_eq!(text("SELECT SUM(k) FROM sbtest1 WHERE id BETWEEN ? AND ?", &two(1, 4)), "10");
    assert_eq!(
        text("SELECT c FROM sbtest1 WHERE id BETWEEN ? AND ? ORDER BY c", &two(42, 44)),
        "c001 c008 c294"
    );
    assert_eq!(
        text("SELECT DISTINCT c FROM sbtest1 WHERE id BETWEEN ? AND ? ORDER BY c", &two(42, 44)),
        "c001 c008 c294"
    );
    text("UPDATE sbtest1 SET k=k+1 WHERE id=?", &one(5));
    text("UPDATE sbtest1 SET c=? WHERE id=?", &["changed".into(), Value::Int(5)]);
    assert_eq!(text("SELECT k, c FROM sbtest1 WHERE id=?", &one(5)), "6,changed");
    assert_eq!(text("SELECT COUNT(*) FROM sbtest1 WHERE k=?", &one(6)), "19");
    text("DELETE FROM sbtest1 WHERE id=?", &one(5));
    assert_eq!(text("SELECT id FROM sbtest1 WHERE k=? AND id < 30", &one(6)), "6 23");
    text(
        "INSERT INTO sbtest1 (id, k, c, pad) VALUES (?, ?, ?, ?)",
        &[Value::Int(5), Value::Int(1), "x".into(), "y".into()],
    );
    assert_eq!(text("SELECT COUNT(*) FROM sbtest1", &[]), "300");
    // Every row has one index entry.
    assert_eq!(server.store.count(&table_range(16)), 600);
    client.run("DROP TABLE IF EXISTS sbtest1");
    server.store.wait_for(&table_range(16), 0);
}

#[test]
fn last_insert_id_is_unsigned() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 9223372036854775809",
    );
    client.run("INSERT INTO t VALUES (NULL)");
    assert_eq!(
        client.rows("SELECT LAST_INSERT_ID(), @@last_insert_id"),
        "9223372036854775809,9223372036854775809"
    );
    assert_eq!(client.rows("SELECT COUNT(*) FROM t WHERE id = LAST_INSERT_ID()"), "1");
    assert_eq!(client.rows("SELECT LAST_INSERT_ID(9223372036854775810)"), "9223372036854775810");
    assert_eq!(client.rows("SELECT LAST_INSERT_ID(-1)"), "18446744073709551615");
}

#[test]
fn auto_increment_continues_from_existing_rows() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT)");
    assert_eq!(client.run("INSERT INTO t (v) VALUES (1), (2)").done[0].last_insert_id, 1);
    client.run("INSERT INTO t VALUES (10, 3), (NULL, 4), (0, 5)");
    assert_eq!(client.rows("SELECT LAST_INSERT_ID()"), "11");
    assert_eq!(client.rows("SELECT id, v FROM t"), "1,1 2,2 10,3 11,4 12,5");
    let other = TestServer::with_store(&server.store);
    let mut other = other.client();
    other.run("INSERT INTO t (v) SELECT v FROM t WHERE v < 3");
    assert_eq!(other.rows("SELECT COUNT(*), MAX(v) FROM t"), "7,5");
    client.run("ALTER TABLE t AUTO_INCREMENT = 100; INSERT INTO t (v) VALUES (6), (7)");
    assert_eq!(client.rows("SELECT id FROM t WHERE v > 5"), "100 101");
    client.run("CREATE TABLE u (v INT) AUTO_INCREMENT = 5");
    client.run("INSERT INTO u VALUES (1), (1), (NULL)");
    assert_eq!(client.rows("SELECT COUNT(*), COUNT(v) FROM u"), "3,2");
    assert_eq!(client.affected("DELETE FROM u WHERE v = 1 LIMIT 1"), 1);
    assert_eq!(client.rows("SELECT COUNT(*) FROM u"), "2");
}

#[test]
fn updates_see_the_rows_as_they_were_before_the_statement() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, x INT, KEY kx (x))");
    client.run("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)");
    // The statement changes the index that it scans, and must not visit a row twice.
    let answer = client.run("UPDATE t SET x = x + 1 WHERE x >= 1");
    assert_eq!(
        (answer.done[0].affected_rows, answer.done[0].info.as_str()),
        (3, "Rows matched: 3  Changed: 3  Warnings: 0")
    );
    assert_eq!(client.rows("SELECT id, x FROM t"), "1,2 2,3 3,4");
    client.run("INSERT INTO t SELECT id + 10, x FROM t");
    assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "6");
    assert_eq!(client.affected("UPDATE t SET x = 4 WHERE id = 3"), 0);
    client.0.set_found_rows(true);
    assert_eq!(client.affected("UPDATE t SET x = 4 WHERE id = 3"), 1);
    client.run("UPDATE t SET x = 100 ORDER BY id DESC LIMIT 2");
    assert_eq!(client.rows("SELECT id FROM t WHERE x = 100"), "12 13");
    client.run("UPDATE t a JOIN t b ON b.id = a.id + 10 SET a.x = b.x + 1000 WHERE a.id < 10");
    assert_eq!(client.rows("SELECT id, x FROM t WHERE id < 10"), "1,1002 2,1100 3,1100");
    assert_eq!(client.affected("DELETE a FROM t a JOIN t b ON b.id = a.id + 10"), 3);
    assert_eq!(client.rows("SELECT id FROM t"), "11 12 13");
}

#[test]
fn load_data_inserts_the_rows_of_a_client_file() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(5) DEFAULT 'none', size INT NOT NULL, day DATE)",
    );
    let load =
        "LOAD DATA LOCAL INFILE 'rows.csv' INTO TABLE t FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '\"'";
    let file = "1,\"a,b\",7,2020-01-02\n2,\\N,x,\n1,again,3,\n3\n4,too long,5,2020-02-30,more\n";
    let said = client.load(load, file).expect("loaded");
    assert!(said.starts_with("Records: 5  Deleted: 0  Skipped: 1  Warnings: "), "{said}");
    let rows = "1,a,b,7,2020-01-02 2,NULL,0,0000-00-00 3,,0,NULL 4,too l,5,0000-00-00";
    assert!(client.rows("SHOW WARNINGS").contains("Warning,1262,Row 5 was truncated"));
    assert_eq!(client.rows("SELECT * FROM t"), rows);

    let load = "LOAD DATA LOCAL INFILE 'x' REPLACE INTO TABLE t IGNORE 1 LINES (id, @size, name) \
                SET size = @size * 2, day = '2021-01-01'";
    let said = client.load(load, "head\n1\t5\tnew\n7\t6\tseven").expect("loaded");
    assert_eq!(said, "Records: 2  Deleted: 1  Skipped: 0  Warnings: 0");
    assert_eq!(
        client.rows("SELECT * FROM t WHERE id IN (1, 7)"),
        "1,new,10,2021-01-01 7,seven,12,2021-01-01"
    );
    assert_eq!(client.rows("SELECT @size"), "6");
    // With REPLACE, an invalid value is an error and the earlier rows are rolled back.
    assert_eq!(client.load(load, "head\n8\t1\tfine\n9\t1\ttoo long").expect_err("too long").code, 1406);
    assert_eq!(client.rows("SELECT COUNT(*) FROM t WHERE id > 7"), "0");

    assert_eq!(client.error("LOAD DATA INFILE '/etc/passwd' INTO TABLE t").0, 1290);
    assert_eq!(
        client.0.prepare("LOAD DATA LOCAL INFILE 'x' INTO TABLE t").expect_err("not preparable").code,
        1295
    );
    client.run("SET GLOBAL local_infile = 0");
    assert_eq!(client.load(load, "1").expect_err("switched off").code, 3948);
}

#[test]
fn load_data_warns_about_each_missing_field() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE l (a INT, b VARCHAR(3), c TINYINT NOT NULL, d DATE)");
    let load = "LOAD DATA LOCAL INFILE 'x' INTO TABLE l FIELDS TERMINATED BY ','";
    let file = "1;a;5\n4,x,y\n5,x,\\N,2020-01-01,more\n";
    assert_eq!(client.load(load, file).expect("loaded"), "Records: 3  Deleted: 0  Skipped: 0  Warnings: 8");
    assert_eq!(client.rows("SELECT @@warning_count, @@error_count"), "8,0");
    client.load(load, file).expect("loaded");
    let short = |row: usize| format!("Warning,1261,Row {row} doesn't contain data for all columns");
    let null = "Column set to default value; NULL supplied to NOT NULL column 'c' at row 3";
    let expected = [
        "Warning,1265,Data truncated for column 'a' at row 1".to_owned(),
        short(1),
        short(1),
        short(1),
        "Warning,1366,Incorrect integer value: 'y' for column 'c' at row 2".to_owned(),
        short(2),
        format!("Warning,1263,{null}"),
        "Warning,1262,Row 3 was truncated; it contained more data than there were input columns".to_owned(),
    ];
    assert_eq!(client.rows("SHOW WARNINGS"), expected.join(" "));
    assert_eq!(client.rows("SELECT * FROM l LIMIT 3"), "1,NULL,0,NULL 4,x,0,NULL 5,x,0,2020-01-01");
    // A field that only sets a variable does not count as a column.
    let load = format!("{load} (a, @b, @c) SET b = @b");
    assert_eq!(client.load(&load, "7\n").expect("loaded"), "Records: 1  Deleted: 0  Skipped: 0  Warnings: 0");
}

#[test]
fn non_numeric_string_changes_no_rows_in_strict_mode() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(10), g INT AS (id + 1))");
    client.run("INSERT INTO t (id, s) VALUES (1, 'a'), (2, '2x')");
    assert_eq!(client.error("UPDATE t SET s = 'b' WHERE id = '1bad'").0, 1292);
    assert_eq!(client.error("DELETE FROM t WHERE id = 'all'").0, 1292);
    assert_eq!(client.rows("SELECT id FROM t WHERE id = '1bad'"), "1");
    assert_eq!(client.affected("UPDATE t SET s = 'b', g = DEFAULT WHERE id = ' 1.0 '"), 1);
    assert_eq!(client.affected("DELETE FROM t WHERE s = 'no number'"), 0);
    client.run("SET sql_mode = ''");
    assert_eq!(client.affected("DELETE FROM t WHERE id = '1bad'"), 1);
    assert_eq!(client.error("SELECT COT(0)").0, 1690);
    assert_eq!(client.rows("SELECT LN(0), LOG10(-1), SQRT(-1), LOG2(8)"), "NULL,NULL,NULL,3");
}

#[test]
fn invalid_values_are_rejected_or_truncated_with_mysqls_messages() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (n INT, s VARCHAR(3), d DOUBLE, m DECIMAL(4,1), b BIT(3), w DATE, h TIME, e ENUM('a', 'b'), y YEAR, j JSON)");
    for (column, value, strict, lenient) in [
        ("n", "'1x'", 1265, "1265: 1"),
        ("n", "'x'", 1366, "1366: 0"),
        ("s", "'abcd'", 1406, "1265: abc"),
        ("d", "'x'", 1265, "1265: 0"),
        ("m", "'1x'", 1366, "1265: 1.0"),
        ("b", "'1'", 1406, "1264: 7"),
        ("w", "'2001-02-30'", 1292, "1264: 0"),
        ("w", "'x'", 1292, "1265: 0"),
        ("h", "'850:00:00'", 1292, "1264: 8385959"),
        ("h", "'x'", 1292, "1265: 0"),
        ("e", "'c'", 1265, "1265: 0"),
        ("y", "'x'", 1366, "1366: 0"),
    ] {
        let insert = format!("INSERT INTO t ({column}) VALUES ({value})");
        client.run("SET sql_mode = DEFAULT; TRUNCATE t");
        assert_eq!(client.error(&insert).0, strict, "{insert}");
        client.run("SET sql_mode = ''");
        client.run(&insert);
        let code = client.rows("SHOW WARNINGS").split(',').nth(1).unwrap_or_default().to_owned();
        let shown = if column == "s" || column == "m" { column.to_owned() } else { format!("{column} + 0") };
        assert_eq!(
            format!("{code}: {}", client.rows(&format!("SELECT {shown} FROM t"))),
            lenient,
            "{insert}"
        );
    }
    assert_eq!(client.error("INSERT INTO t (j) VALUES (1)").0, 3140);
    client.run("SET sql_mode = DEFAULT; TRUNCATE t; INSERT INTO t (m, e, s) VALUES (1.25, 1.5, 'ab   ')");
    assert_eq!(client.rows("SELECT m, e, LENGTH(s) FROM t"), "1.3,a,3");
    client.run("INSERT INTO t (w) VALUES ('2001-02-03 04:05:06')");
    assert_eq!(
        client.rows("SHOW WARNINGS"),
        "Note,1292,Incorrect date value: '2001-02-03 04:05:06' for column 'w' at row 1"
    );
}

#[test]
fn load_data_assignments_read_converted_columns_and_other_tables() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(20), z INT DEFAULT 5); CREATE TABLE codes (code CHAR(1), id INT); INSERT INTO codes VALUES ('b', 42)");
    let load = "LOAD DATA LOCAL INFILE 'x' INTO TABLE t (id, @c, @c) SET k = (SELECT id FROM codes WHERE code = @c), s = CONCAT(id, '-', k + z)";
    client.load(load, "007\ta\tb\n").expect("loaded");
    assert_eq!(client.rows("SELECT * FROM t"), "7,42,7-47,5");
}

#[test]
fn missing_fields_of_a_file_get_zero_unless_the_default_is_null() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (id INT, a INT, b INT NOT NULL DEFAULT 5, c INT DEFAULT 6, d INT DEFAULT 7)");
    client.load("LOAD DATA LOCAL INFILE 'f' INTO TABLE t (id, a, b, c)", "1\n").expect("loaded");
    assert_eq!(client.rows("SELECT id, a IS NULL, b, c, d FROM t"), "1,1,0,0,7");
}

#[test]
fn duplicate_key_is_escaped_and_shortened_as_in_mysql() {
    let mut client = TestServer::new().client();
    for (ty, key, value, shown) in [
        ("BINARY(6)", "v", "0x419C0042", r"A\x9C\x00B".to_owned()),
        ("VARBINARY(9)", "v(3)", "0x01020304", r"\x01\x02\x03".to_owned()),
        ("BIT(8)", "v", "5", r"\x05".to_owned()),
        ("TEXT", "v(5)", "'éabcdefgh'", "éabcd".to_owned()),
        ("VARCHAR(300)", "v", "REPEAT('é', 250)", "é".repeat(32)),
    ] {
        client.run(&format!("DROP TABLE IF EXISTS t; CREATE TABLE t (v {ty}, UNIQUE k ({key}))"));
        let error = client.error(&format!("INSERT INTO t VALUES ({value}), ({value})"));
        assert_eq!(error, (1062, format!("Duplicate entry '{shown}' for key 't.k'")));
    }
}

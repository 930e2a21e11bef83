//! Regression tests for statements whose results must match MySQL's.

use crate::tests::TestServer;

#[test]
fn ok_packet_reports_the_id_of_the_written_row() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, n INT)");
    let mut told = |sql: &str| client.run(sql).done[0].last_insert_id;
    assert_eq!(told("INSERT INTO t VALUES (7, 1, 1)"), 7);
    assert_eq!(told("INSERT INTO t (u, n) VALUES (2, 1), (3, 1)"), 8);
    assert_eq!(told("INSERT INTO t (u, n) VALUES (1, 5) ON DUPLICATE KEY UPDATE n = 9"), 7);
    assert_eq!(client.rows("SELECT LAST_INSERT_ID()"), "8");
    client.run("ALTER TABLE t AUTO_INCREMENT = 100; INSERT INTO t (u) VALUES (50)");
    assert_eq!(client.rows("SELECT MAX(id) FROM t"), "100");
}

#[test]
fn binary_strings_keep_their_bytes() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (b BLOB, s VARCHAR(10))");
    let raw = b"INSERT INTO t (b) VALUES ('\xff\\0a\xfe\xc3\xa9'), (_binary'\x80')";
    client.run(&node_sql_parser::lexer::decode_statement(raw));
    assert_eq!(client.rows("SELECT HEX(b) FROM t"), "FF0061FEC3A9 80");
    let wrong = node_sql_parser::lexer::decode_statement(b"INSERT INTO t (s) VALUES ('\xff')").into_owned();
    assert_eq!(client.error(&wrong).0, 1366);
    client.run("SET sql_mode = 'NO_BACKSLASH_ESCAPES'");
    let answer = client.run("SELECT '\\' AS a, 'x; y' AS b");
    assert_eq!(crate::tests::text_of(&answer.rows), "\\,x; y");
    assert!(answer.done[0].no_backslash_escapes);
}

#[test]
fn named_locks_are_mutually_exclusive() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    assert_eq!(a.rows("SELECT GET_LOCK('Migrate', 10), GET_LOCK('migrate', 10)"), "1,1");
    assert_eq!(
        b.rows("SELECT GET_LOCK('migrate', 0), IS_FREE_LOCK('migrate'), RELEASE_LOCK('migrate')"),
        "0,0,0"
    );
    assert_eq!(a.rows("SELECT RELEASE_LOCK('migrate'), IS_USED_LOCK('migrate') = CONNECTION_ID()"), "1,1");
    let waiting = std::thread::spawn(move || b.rows("SELECT GET_LOCK('migrate', 20)"));
    drop(a);
    assert_eq!(waiting.join().expect("it gets the lock"), "1");
    let mut c = server.client();
    assert_eq!(c.rows("SELECT RELEASE_LOCK('unheld')"), "NULL");
    assert_eq!(c.error("SELECT GET_LOCK('', 1)").0, 3057);
}

#[test]
fn skip_locked_and_nowait_do_not_wait() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE jobs (id INT PRIMARY KEY, state INT, KEY (state)); INSERT INTO jobs VALUES (1, 0), (2, 0), (3, 0)");
    a.run("BEGIN");
    assert_eq!(a.rows("SELECT id FROM jobs WHERE state = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"), "1");
    b.run("BEGIN");
    assert_eq!(b.error("SELECT id FROM jobs WHERE id = 1 FOR UPDATE NOWAIT").0, 3572);
    assert_eq!(b.rows("SELECT id FROM jobs WHERE id < 3 FOR UPDATE SKIP LOCKED"), "2");
    assert_eq!(b.rows("SELECT id FROM jobs WHERE state = 0 FOR UPDATE SKIP LOCKED"), "2 3");
    a.run("COMMIT");
    b.run("COMMIT");
}

#[test]
fn alter_table_works_on_tables_with_rows() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT, name VARCHAR(10), n DECIMAL(5,1), KEY both_k (name, n))");
    client.run("INSERT INTO t VALUES (3, 'c', 1.5), (1, 'a', 2.5), (2, 'b', NULL)");
    client.run("ALTER TABLE t MODIFY name VARCHAR(50) NOT NULL, MODIFY n INT");
    assert_eq!(client.rows("SELECT * FROM t ORDER BY id"), "1,a,3 2,b,NULL 3,c,2");
    client.run("ALTER TABLE t ADD PRIMARY KEY (id)");
    assert_eq!(client.error("INSERT INTO t VALUES (1, 'x', 1)").0, 1062);
    assert_eq!(client.error("ALTER TABLE t MODIFY n INT NOT NULL").0, 1138);
    assert_eq!(client.error("ALTER TABLE t MODIFY name INT").0, 1366);
    client.run(
        "ALTER TABLE t DROP COLUMN n, DROP INDEX both_k, ADD COLUMN at DATETIME DEFAULT CURRENT_TIMESTAMP, MODIFY name TEXT FIRST",
    );
    assert_eq!(client.rows("SELECT name, id, at IS NULL FROM t WHERE name = 'b'"), "b,2,0");
    client.run("ALTER TABLE t DROP PRIMARY KEY, ADD COLUMN number INT AUTO_INCREMENT PRIMARY KEY");
    assert_eq!(client.rows("SELECT number, id FROM t ORDER BY number"), "1,1 2,2 3,3");
    client.run("INSERT INTO t (id, name) VALUES (1, 'again')");
    assert_eq!(client.rows("SELECT MAX(number), COUNT(*) FROM t"), "4,4");
    // No keys of the old table layouts remain.
    let begin = std::time::Instant::now();
    while server.store.count(&node_store_api::keys::table_range(16)) > 0 {
        assert!(begin.elapsed().as_secs() < 10, "rows stay that no definition names");
        std::thread::yield_now();
    }
}

#[test]
fn temporary_tables_belong_to_a_session() {
    let server = TestServer::new();
    let (mut client, mut other) = (server.client(), server.client());
    client.run("CREATE TABLE t (a INT); INSERT INTO t VALUES (1)");
    client.run("CREATE PROCEDURE p() SELECT a FROM t");
    assert_eq!(client.rows("CALL p()"), "1");
    // Creating, filling and dropping a temporary table leaves the transaction open.
    client.run("START TRANSACTION; INSERT INTO t VALUES (2)");
    client
        .run("CREATE TEMPORARY TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a INT) SELECT a * 10 AS a FROM t");
    client.run("INSERT INTO t VALUES (3, 30)");
    assert_eq!(client.rows("SELECT * FROM t"), "1,10 2,20 3,30");
    assert_eq!(client.rows("CALL p()"), "10 20 30");
    assert_eq!(other.rows("CALL p()"), "1");
    assert_eq!(other.rows("SELECT * FROM t"), "1");
    assert_eq!(client.error("CREATE TEMPORARY TABLE t (b INT)").0, 1050);
    assert!(client.rows("SHOW CREATE TABLE t").starts_with("t,CREATE TEMPORARY TABLE `t`"));
    assert!(client.rows("SHOW COLUMNS FROM t").starts_with("id,int,NO,PRI"));
    client.run("DROP TEMPORARY TABLE t");
    assert_eq!(client.rows("SELECT * FROM t"), "1 2");
    client.run("ROLLBACK");
    assert_eq!(client.rows("SELECT * FROM t"), "1");
    assert_eq!(client.error("DROP TEMPORARY TABLE t").0, 1051);
    // Temporary tables can be altered like others.
    client.run("CREATE TEMPORARY TABLE s LIKE t; INSERT INTO s VALUES (5), (6)");
    client.run("ALTER TABLE s ADD b INT NOT NULL DEFAULT 7, ADD PRIMARY KEY (a); CREATE INDEX i ON s (b)");
    assert_eq!(client.rows("SELECT * FROM s WHERE b = 7"), "5,7 6,7");
    client.run("TRUNCATE s; INSERT INTO s (a) VALUES (8)");
    assert_eq!(client.rows("SELECT a FROM s"), "8");
    assert_eq!(other.error("SELECT * FROM s").0, 1146);
    assert_eq!(other.rows("SHOW TABLES"), "t");
    client.run("CREATE TEMPORARY TABLE again (a INT)");
    drop(client);
    let mut client = server.client();
    assert_eq!(client.error("SELECT * FROM again").0, 1146);
    client.run("DROP DATABASE test");
}

#[test]
fn unsigned_integers_cover_mysqls_range() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id BIGINT UNSIGNED PRIMARY KEY, b BIT(64), s BIGINT, KEY (b))");
    client.run("INSERT INTO t VALUES (18446744073709551615, ~0, -1), (9223372036854775808, 1, 5), (5, 0, 9223372036854775807)");
    let all = "5 9223372036854775808 18446744073709551615";
    assert_eq!(client.rows("SELECT id FROM t ORDER BY id"), all);
    assert_eq!(client.rows("SELECT id FROM t FORCE INDEX (b) ORDER BY id + 0"), all);
    assert_eq!(client.rows("SELECT id FROM t WHERE id > 9223372036854775808"), "18446744073709551615");
    assert_eq!(client.rows("SELECT id FROM t WHERE id = 18446744073709551615"), "18446744073709551615");
    assert_eq!(client.rows("SELECT id FROM t WHERE id = '9223372036854775808'"), "9223372036854775808");
    assert_eq!(client.rows("SELECT id FROM t WHERE id < 5.5"), "5");
    assert_eq!(client.rows("SELECT a.id FROM t a JOIN t b ON a.id = b.s"), "5");
    assert_eq!(client.rows("SELECT a.id FROM t a JOIN t b ON b.s = a.id"), "5");
    assert_eq!(
        client.rows("SELECT MAX(id), MIN(id), SUM(id) FROM t"),
        "18446744073709551615,5,27670116110564327428"
    );
    assert_eq!(client.rows("SELECT HEX(b) FROM t ORDER BY b"), "0 1 FFFFFFFFFFFFFFFF");
    let found =
        client.execute("SELECT id FROM t WHERE id = ?", &[node_sql_types::types::Value::UInt(u64::MAX)]);
    assert_eq!(found.expect("it runs").rows, [[node_sql_types::types::Value::UInt(u64::MAX)]]);
    let text = client.execute("SELECT id FROM t WHERE id = ?", &["5".into()]).expect("it runs");
    assert_eq!(text.rows, [[node_sql_types::types::Value::UInt(5)]]);
    assert_eq!(client.error("INSERT INTO t (id) VALUES (18446744073709551616)").0, 1264);
    assert_eq!(client.error("SELECT id + 1 FROM t WHERE id > 9223372036854775808").0, 1690);
    assert_eq!(client.error("SELECT 5 - id FROM t WHERE id = 9223372036854775808").0, 1690);
    client.run("UPDATE t SET id = id - 1 WHERE id = 18446744073709551615");
    assert_eq!(
        client.rows("SELECT id, id % 10, id DIV 2 FROM t WHERE s = -1"),
        "18446744073709551614,4,9223372036854775807"
    );
}

#[test]
fn compressed_text_round_trips() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET @long = REPEAT('some text ', 10000)");
    assert_eq!(
        client.rows("SELECT UNCOMPRESS(COMPRESS(@long)) = @long, UNCOMPRESSED_LENGTH(COMPRESS(@long)), LENGTH(COMPRESS(@long)) < 1000"),
        "1,100000,1"
    );
    assert_eq!(
        client.rows("SELECT COMPRESS(''), UNCOMPRESS(''), UNCOMPRESS('no data'), UNCOMPRESS(NULL)"),
        ",,NULL,NULL"
    );
    assert!(client.rows("SHOW WARNINGS").starts_with("Warning,1256,Uncompressed data size too large"));
    // A few bytes that claim to be a gibibyte.
    assert_eq!(client.rows("SELECT UNCOMPRESS(CONCAT(X'FFFFFF3F', SUBSTRING(COMPRESS('a'), 5)))"), "NULL");
    assert!(client.rows("SHOW WARNINGS").starts_with("Warning,1256,Uncompressed data size too large"));
}

#[test]
fn joins_use_transitive_equalities() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE few (x INT PRIMARY KEY, y INT, KEY (y)); CREATE TABLE one (x INT PRIMARY KEY, y INT)",
    );
    client.run("CREATE TABLE many (id INT AUTO_INCREMENT PRIMARY KEY, x INT, KEY (x))");
    let numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT";
    for (into, chosen) in [("few", "i, i % 50"), ("one", "i, i"), ("many (x)", "i % 20")] {
        client.run(&format!("INSERT INTO {into} {numbers} {chosen} FROM n"));
    }
    let mut order = |joined: &str| {
        let plan = client.run(&format!("EXPLAIN SELECT COUNT(*) FROM {joined}")).rows;
        plan.iter().map(|row| row[2].text().into_owned()).collect::<Vec<_>>()
    };
    let last = ["few", "one", "many"];
    assert_eq!(order("few JOIN many ON few.x = many.x JOIN one ON one.x = many.x WHERE few.y = 3"), last);
    assert_eq!(order("few, many, one WHERE few.y = 3 AND many.x = few.x + 1 AND many.x = one.x"), last);
    // The NULL row of an outer join matches nothing.
    let count = client.rows(
        "SELECT COUNT(*) FROM few LEFT JOIN (many JOIN one ON one.x = many.x) ON few.x = many.x WHERE few.x > 18",
    );
    assert_eq!(count, "1031");
}

#[test]
fn explain_supports_mysqls_formats() {
    let server = TestServer::new();
    let mut client = server.client();
    client
        .run("CREATE TABLE a (id INT PRIMARY KEY, k INT NOT NULL, s VARCHAR(10), KEY by_k (k), UNIQUE (s))");
    client.run("CREATE TABLE b (id BIGINT PRIMARY KEY, a_id INT, KEY (a_id))");
    let row = |of: &str| format!("1,SIMPLE,{of}");
    assert_eq!(client.rows("EXPLAIN SELECT * FROM a"), row("a,NULL,ALL,NULL,NULL,NULL,NULL,10,100,NULL"));
    assert_eq!(
        client.rows("EXPLAIN SELECT * FROM a x WHERE id = 3"),
        row("x,NULL,const,PRIMARY,PRIMARY,4,const,1,100,NULL")
    );
    assert_eq!(
        client.rows("EXPLAIN SELECT * FROM a WHERE s = 'x'"),
        row("a,NULL,const,s,s,43,const,1,100,NULL")
    );
    assert!(
        client
            .rows("EXPLAIN SELECT * FROM a WHERE k = 3 ORDER BY s")
            .contains("ref,by_k,by_k,4,const,1,100,Using filesort")
    );
    assert_eq!(
        client.rows("EXPLAIN SELECT 1"),
        "1,SIMPLE,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,No tables used"
    );
    let join = "SELECT * FROM a JOIN b ON b.a_id = a.id WHERE a.k IN (SELECT MAX(k) FROM a GROUP BY s)";
    let rows = client.rows(&format!("EXPLAIN {join}"));
    assert!(
        rows.contains("PRIMARY,a") && rows.contains("PRIMARY,b") && rows.contains("SUBQUERY,a"),
        "{rows}"
    );
    let document: serde_json::Value =
        serde_json::from_str(&client.rows(&format!("EXPLAIN FORMAT=JSON {join}"))).expect("a document");
    assert_eq!(document["query_block"]["nested_loop"].as_array().map(Vec::len), Some(2), "{document}");
    let tree = client.rows("EXPLAIN FORMAT=TREE SELECT * FROM a WHERE id > 3");
    assert!(tree.starts_with("-> Index range scan on a using PRIMARY"), "{tree}");
    client.run("INSERT INTO a VALUES (1, 1, 'a'), (2, 1, 'b')");
    assert!(client.rows("EXPLAIN ANALYZE SELECT * FROM a").contains("rows=2 loops=1"));
    assert_eq!(client.error("EXPLAIN FORMAT=x SELECT 1").0, 1791);
}

#[test]
fn queries_of_language_drivers_work() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.run("-- nothing").done.len(), 1);
    assert_eq!(
        client.rows("SELECT CHAR(0xC9 USING utf16), CHAR(233 USING latin1), REGEXP_LIKE('aB', 'b', 'c')"),
        "É,é,0"
    );
    assert_eq!(
        client.rows("SELECT CAST('0000-00-00' AS TIME), CAST('12:30 o' AS TIME)"),
        "00:00:00,12:30:00"
    );
    client.run("CREATE TABLE f (a FLOAT(7,4), b DOUBLE(5,2), j JSON, KEY (a DESC, b))");
    client.run("INSERT INTO f VALUES (1.23456, 999.994, '{\"n\": -1}'), (2, 3, '{\"n\": -20}')");
    assert_eq!(client.error("INSERT INTO f (b) VALUES (1000)").0, 1264);
    assert_eq!(
        client.rows("SELECT ROUND(a, 5), b FROM f ORDER BY JSON_EXTRACT(j, '$.n')"),
        "2,3 1.2346,999.99"
    );
    let shown = client.rows("SHOW CREATE TABLE f");
    assert!(shown.contains("`a` float(7,4)") && shown.contains("(`a` DESC,`b`)"), "{shown}");
    assert_eq!(
        client.rows("SELECT collation FROM information_schema.statistics WHERE table_name = 'f'"),
        "D A"
    );
    client.run("ALTER TABLE f RENAME COLUMN a TO A");
    let nested = client.run("SELECT * FROM (SELECT 1 AS one) AS d");
    assert_eq!(nested.columns[0].table, "d");
    assert_eq!(client.rows("SELECT DATE_FORMAT(TIME'14:00:00.000000', '%H:%i')"), "14:00");
    client.run("SET SESSION TRANSACTION READ ONLY");
    assert_eq!(client.error("DROP TABLE f").0, 1792);
    client.run("SET SESSION TRANSACTION READ WRITE");
    assert_eq!(client.error("CREATE INDEX r ON f ((RAND()))").0, 3758);
    assert_eq!(client.error("CREATE TABLE g (a INT, b INT AS (a + RAND()))").0, 3763);
}

#[test]
fn queries_of_sqlalchemy_work() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.error("SELECT 1 LIMIT 2 + 3").0, 1064);
    let case = |document: &str| {
        format!("SELECT CASE JSON_EXTRACT('{document}', '$[0]') WHEN 'null' THEN 'n' ELSE 'e' END")
    };
    assert_eq!(client.rows("SELECT CASE JSON_EXTRACT('[true]', '$[0]') WHEN 'null' THEN 0 WHEN false THEN 1 WHEN true THEN 2 END"), "2");
    client.run("CREATE TABLE d (a DOUBLE DEFAULT -.001, b DECIMAL(10,6) DEFAULT 0, c DATETIME DEFAULT '2020-01-02', d INT DEFAULT '7')");
    assert_eq!(
        client.rows("SELECT column_default FROM information_schema.columns WHERE table_name = 'd' ORDER BY ordinal_position"),
        "-0.001 0.000000 2020-01-02 00:00:00 7"
    );
    assert_eq!((client.rows(&case("[null]")), client.rows(&case("[1]"))), ("n".to_owned(), "e".to_owned()));
    let divided =
        "CAST(5.02797279921331664759 AS DECIMAL(22,20)) / CAST(0.71828182845904523537 AS DECIMAL(22,20))";
    assert_eq!(
        client.rows(&format!("SELECT {divided}, -{divided}")),
        "7.000000000000000000000000,-7.000000000000000000000000"
    );
    client
        .run("CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE e (e ENUM('x', 'y') NOT NULL, a INT, b INT)");
    client.run("INSERT INTO e () VALUES ()");
    assert_eq!(client.rows("SELECT e FROM e"), "x");
    client.run("CREATE TABLE c (a INT REFERENCES p (id), b INT, CONSTRAINT z FOREIGN KEY (b) REFERENCES p (id), FOREIGN KEY (a) REFERENCES p (id))");
    let shown = client.rows("SHOW CREATE TABLE c");
    assert!(shown.contains("KEY `z` (`b`)") && shown.contains("KEY `a` (`a`)"), "{shown}");
    assert!(shown.find("CONSTRAINT `c_ibfk_1`") < shown.find("CONSTRAINT `z`"), "{shown}");
    client.run("CREATE VIEW v AS SELECT e FROM e; DROP TABLE e");
    assert_eq!(client.error("DESCRIBE v").0, 1356);
}

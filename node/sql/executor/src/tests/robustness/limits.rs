//! Statements that could use unbounded memory or time.

use node_sql_types::types::Value;

use crate::tests::TestServer;

/// Creates a table with more data than a statement buffers in memory.
fn filled(server: &TestServer) -> crate::tests::TestClient {
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(4000), KEY (v(20)))");
    client.run("INSERT INTO t (v) VALUES (REPEAT('a', 4000)), (REPEAT('b', 4000)), (REPEAT('c', 4000))");
    for rows in [3, 6, 12, 24, 48, 96, 192, 384] {
        let answer = client.run("INSERT INTO t (v) SELECT v FROM t");
        assert_eq!(answer.done[0].affected_rows, rows, "it does not read what it has written");
        assert_eq!(answer.done[0].info, format!("Records: {rows}  Duplicates: 0  Warnings: 0"));
    }
    client
}

#[test]
fn insert_select_copies_values_and_generates_new_ids() {
    let server = TestServer::new();
    let mut client = filled(&server);
    client.run("CREATE TABLE copy (id INT AUTO_INCREMENT PRIMARY KEY, old INT, made INT DEFAULT (1 + 1), UNIQUE (old))");
    let answer = client.run("INSERT INTO copy (old) SELECT id FROM t ORDER BY id DESC");
    assert_eq!((answer.done[0].affected_rows, answer.done[0].last_insert_id), (768, 1));
    assert_eq!(client.rows("SELECT COUNT(*), MIN(id), MAX(id), SUM(made) FROM copy"), "768,1,768,1536");
    let again = "INSERT INTO copy (old) SELECT id FROM t ON DUPLICATE KEY UPDATE made = made + 1";
    assert_eq!(client.affected(again), 1536);
    assert_eq!(client.rows("SELECT COUNT(*), SUM(made) FROM copy"), "768,2304");
    // An error in the middle rolls everything back.
    client.run("DELETE FROM copy WHERE old > 10");
    assert_eq!(client.error("INSERT INTO copy (old) SELECT id FROM t ORDER BY id DESC").0, 1062);
    assert_eq!(
        client.rows("SELECT COUNT(*) FROM copy"),
        client.rows("SELECT COUNT(*) FROM t WHERE id <= 10")
    );
}

#[test]
fn sorting_and_grouping_return_all_rows_when_spilling() {
    let server = TestServer::new();
    let mut client = filled(&server);
    let sorted = client.run("SELECT a.v FROM t a JOIN t b ON b.id <= 4 ORDER BY a.v, a.id").rows;
    assert_eq!(sorted.len(), 768 * 4);
    assert!(sorted.is_sorted_by_key(|row| row[0].display()));
    let grouped = "SELECT COUNT(*), SUM(n) FROM (SELECT CONCAT(id, v) k, COUNT(*) n FROM t GROUP BY k) g";
    assert_eq!(client.rows(grouped), "768,768");
    assert_eq!(client.rows("SELECT COUNT(*) FROM (SELECT DISTINCT CONCAT(v, id) FROM t) d"), "768");
}

#[test]
fn aggregate_result_is_limited_to_max_allowed_packet() {
    let server = TestServer::new();
    let mut client = filled(&server);
    assert_eq!(
        client.rows("SELECT JSON_LENGTH(JSON_ARRAYAGG(v)), JSON_LENGTH(JSON_OBJECTAGG(id, v)) FROM t"),
        "768,768"
    );
    let message = "Result of json_arrayagg() was larger than max_allowed_packet (67108864) - truncated";
    assert_eq!(client.error("SELECT JSON_ARRAYAGG(REPEAT(v, 100)) FROM t"), (1301, message.to_owned()));
    assert_eq!(client.error("SELECT JSON_OBJECTAGG(id, REPEAT(v, 100)) FROM t").0, 1301);
    assert_eq!(
        client.rows("SELECT LENGTH(GROUP_CONCAT(DISTINCT CONCAT(id, REPEAT(v, 100)))) FROM t"),
        "1024"
    );
}

#[test]
fn function_result_limit_follows_max_allowed_packet() {
    let server = TestServer::new();
    server.client().run("SET GLOBAL max_allowed_packet = 70000000");
    let lengths = "SELECT LENGTH(SPACE(70000000)), LENGTH(SPACE(70000001)), \
        LENGTH(UNCOMPRESS(COMPRESS(SPACE(68000000)))), JSON_LENGTH(JSON_ARRAYAGG(SPACE(68000000)))";
    assert_eq!(server.client().rows(lengths), "70000000,NULL,68000000,1");
    assert_eq!(server.client().error("SELECT REGEXP_REPLACE(REPEAT('a', 1024), 'a', SPACE(100000))").0, 3684);
}

#[test]
fn a_view_of_a_long_sum_is_read_and_names_its_table() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY)");
    client.run("INSERT INTO t VALUES (1)");
    client.run(&format!("CREATE VIEW v AS SELECT {} AS s FROM t", ["id"; 3000].join(" + ")));
    assert_eq!(client.rows("SELECT s FROM v"), "3000");
    let used = "SELECT TABLE_NAME FROM information_schema.VIEW_TABLE_USAGE WHERE VIEW_NAME = 'v'";
    assert_eq!(client.rows(used), "t");
}

#[test]
fn transaction_size_limit_is_a_bounded_global_variable() {
    let server = TestServer::new();
    let mut client = server.client();
    let shown = "SHOW GLOBAL VARIABLES LIKE 'borealis_max_transaction_bytes'";
    let name = "borealis_max_transaction_bytes";
    assert_eq!(client.rows(shown), format!("{name},1073741824"));
    client.run("SET GLOBAL borealis_max_transaction_bytes = 2097152");
    assert_eq!(client.rows(shown), format!("{name},2097152"));
    assert_eq!(client.rows("SELECT @@borealis_max_transaction_bytes"), "2097152");
    assert_eq!(client.error("SET borealis_max_transaction_bytes = 2097152").0, 1229);
    assert_eq!(client.error("SET GLOBAL borealis_max_transaction_bytes = 'much'").0, 1232);
    client.run("SET GLOBAL borealis_max_transaction_bytes = 1");
    assert_eq!(client.rows("SHOW WARNINGS"), format!("Warning,1292,Truncated incorrect {name} value: '1'"));
    assert_eq!(client.rows(shown), format!("{name},1048576"));
    client.run("SET sql_mode = 'STRICT_ALL_TABLES'");
    let error = format!("Variable '{name}' can't be set to the value of '-5'");
    assert_eq!(client.error("SET GLOBAL borealis_max_transaction_bytes = -5"), (1231, error));
    client.run("SET GLOBAL borealis_max_transaction_bytes = DEFAULT");
    assert_eq!(client.rows(shown), format!("{name},1073741824"));
}

#[test]
fn row_supports_as_many_expressions_as_parameters() {
    let server = TestServer::new();
    let mut client = server.client();
    let parameters: Vec<Value> = (0..65_535).map(Value::Int).collect();
    let list = vec!["?"; parameters.len()].join(",");
    let answer = client.execute(&format!("SELECT {list}"), &parameters).expect("a row");
    assert_eq!(answer.columns.len(), parameters.len());
    assert!(answer.rows[0].iter().map(Value::text).eq(parameters.iter().map(Value::text)));
}

#[test]
fn functions_accept_very_long_argument_lists() {
    let server = TestServer::new();
    let mut client = server.client();
    let list = |count: usize, one: &str| vec![one; count].join(",");
    for (call, value) in [
        (format!("LENGTH(CONCAT({}))", list(3000, "'ab'")), "6000"),
        (format!("COALESCE({}, 7)", list(3000, "NULL")), "7"),
        (format!("GREATEST({}, 9, 3)", list(2000, "5")), "9"),
        (format!("LEAST({}, 9, 3)", list(2000, "5")), "3"),
        (format!("JSON_LENGTH(JSON_ARRAY({}))", list(3000, "1")), "3000"),
        (format!("JSON_ARRAY({}, JSON_ARRAY(2)) ->> '$[2999][0]'", list(2999, "1")), "2"),
        (format!("JSON_OBJECT({}, 'b', 2) ->> '$.b'", list(3000, "'a', 1")), "2"),
        (format!("LENGTH(CONCAT_WS('-', {}))", list(3000, "'a'")), "5999"),
        (format!("ELT(2001, {}, 'b')", list(2000, "'a'")), "b"),
        (format!("FIELD('b', {}, 'b')", list(2000, "'a'")), "2001"),
        (format!("LENGTH(CHAR({}))", list(2000, "65")), "2000"),
        (format!("INTERVAL(5, {}, 9)", list(2000, "5")), "2000"),
    ] {
        assert_eq!(client.rows(&format!("SELECT {call}")), value);
    }
}

#[test]
fn queries_beyond_sqlites_limits_still_work() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT PRIMARY KEY, b VARCHAR(9)); INSERT INTO t VALUES (7, 'x'), (40000, 'y'), (50000, 'z')");
    client.run("CREATE FUNCTION f(n INT) RETURNS INT RETURN (SELECT COUNT(*) FROM t WHERE a <= n)");
    let parameters: Vec<Value> = (38_000..40_001).map(Value::Int).chain([Value::Int(2)]).collect();
    let list = vec!["?"; 2001].join(",");
    let sql = format!("SELECT a, f(a) FROM t WHERE a IN ({list}) OR a = 7 ORDER BY a LIMIT ?");
    let answer = client.execute(&sql, &parameters).expect("rows");
    assert_eq!(crate::tests::text_of(&answer.rows), "7,1 40000,2");
    let texts: Vec<String> = (0..2000).map(|n| format!("'{n}''?'")).chain(["'Z'".to_owned()]).collect();
    let texts = texts.join(",");
    assert_eq!(client.rows(&format!("SELECT a FROM t WHERE b IN ({texts}) AND a > 7 LIMIT 1")), "50000");
    assert_eq!(client.affected(&format!("UPDATE t SET b = 'w' WHERE b IN ({texts})")), 1);
    assert_eq!(client.affected(&format!("DELETE FROM t WHERE b NOT IN ({texts}, 'x')")), 2);
}

#[test]
fn list_length_is_limited_only_by_packet_size() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT PRIMARY KEY); INSERT INTO t VALUES (7), (99999), (100000)");
    let list: Vec<String> = (0..100_000).map(|n| n.to_string()).collect();
    assert_eq!(client.rows(&format!("SELECT a FROM t WHERE a IN ({})", list.join(","))), "7 99999");
}

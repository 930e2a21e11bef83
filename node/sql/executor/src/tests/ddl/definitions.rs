//! CREATE, DROP, TRUNCATE and ALTER, and their effect on rows and plans.

use node_sql_types::types::Value;
use node_store_api::keys::{index_range, table_range};
use node_store_api::row_store::{LockWait, RowStore};
use node_tables::catalog_rows::{
    KeysPendingDeletion, PendingDdl, decode, encode, pending_ddl_key, table_key, table_version_stamp,
};
use node_tables::definition::{TableDef, TableState};

use crate::tests::{TestClient, TestServer};

#[test]
fn create_and_drop_report_mysqls_errors() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.error("CREATE DATABASE test").0, 1007);
    assert_eq!(client.error("DROP DATABASE nothing").0, 1008);
    assert_eq!(client.error("USE nothing").0, 1049);
    client.run("CREATE DATABASE shop; USE shop; CREATE TABLE t (a INT)");
    assert_eq!(client.0.database().as_deref(), Some("shop"));
    assert_eq!(client.error("CREATE TABLE t (a INT)"), (1050, "Table 't' already exists".into()));
    client.run("CREATE TABLE IF NOT EXISTS t (a INT)");
    assert_eq!(client.rows("SHOW WARNINGS"), "Note,1050,Table 't' already exists");
    assert_eq!(client.error("DROP TABLE x"), (1051, "Unknown table 'shop.x'".into()));
    client.run("INSERT INTO t VALUES (1), (2)");
    client.run("DROP DATABASE shop");
    assert_eq!(client.0.database(), None);
    assert_eq!(client.error("SELECT * FROM t").0, 1046);
    server.store.wait_for(&table_range(16), 0);
    assert!(client.rows("SHOW CREATE DATABASE mysql").contains("CHARACTER SET utf8mb3 */"));
    let denied = "Access denied for user 'root'@'localhost' to database 'information_schema'";
    let insert = "INSERT INTO information_schema.tables (table_name) VALUES ('a')";
    assert_eq!(client.error(insert), (1044, denied.to_owned()));
}

#[test]
fn index_built_on_existing_rows_finds_every_row() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(20))");
    let rows: Vec<String> = (0..1300).map(|i| format!("({i}, {}, 's{}')", i % 7, i / 2)).collect();
    client.run(&format!("INSERT INTO t VALUES {}", rows.join(",")));
    client.run("CREATE INDEX k_1 ON t (k)");
    assert_eq!(server.store.count(&index_range(16, 2)), 1300);
    assert!(client.rows("EXPLAIN SELECT id FROM t WHERE k = 3").contains("k_1"));
    assert_eq!(client.rows("SELECT COUNT(*) FROM t WHERE k = 3"), "186");
    let (code, message) = client.error("CREATE UNIQUE INDEX us ON t (s)");
    assert_eq!((code, message.as_str()), (1062, "Duplicate entry 's0' for key 't.us'"));
    // The partial index is gone, and the table is writable again.
    server.store.wait_for(&table_range(16), 2600);
    client.run("UPDATE t SET s = CONCAT('x', id)");
    client.run("ALTER TABLE t ADD UNIQUE INDEX us (s), DROP INDEX k_1");
    assert_eq!(client.error("INSERT INTO t VALUES (5000, 1, 'x7')").0, 1062);
    server.store.wait_for(&table_range(16), 2600);
}

/// Puts `test.t` (table id 16) into the state of an unfinished index build.
fn simulate_unfinished_index_build(server: &TestServer, client: &TestClient, incarnation: u64) {
    let mut txn = server.store.begin(client.0.txn_options());
    txn.begin_statement().expect("a store in memory");
    let key = table_key("test", "t");
    let row = txn.lock(&key, LockWait::NoWait).expect("free").expect("it exists");
    let mut table: TableDef = decode(&row).expect("a table");
    table.state = TableState::ReadOnly;
    table.version += 1;
    txn.put(key, encode(table_version_stamp(&table), &table).expect("it can be written")).expect("a put");
    let pending = PendingDdl {
        database: "test".to_owned(),
        table: "t".to_owned(),
        owner: "shop-0".to_owned(),
        writer_term: incarnation,
        change_id: 0,
        unfinished: KeysPendingDeletion { table: table.id, index: Some(7) },
        more_unfinished: Vec::new(),
        created_table: false,
    };
    txn.put(pending_ddl_key(table.id), encode(1, &pending).expect("it can be written")).expect("a put");
    txn.commit().expect("there is no concurrent writer");
}

#[test]
fn write_waits_for_an_index_build_to_finish() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, k INT); INSERT INTO t VALUES (1, 1)");
    // A session of this instance failed to roll the build back.
    simulate_unfinished_index_build(&server, &client, server.reign);
    client.run("INSERT INTO t VALUES (3, 3); DELETE FROM t WHERE id = 3");
    simulate_unfinished_index_build(&server, &client, server.reign);
    server.sessions().simulate_schema_change(16);
    client.run("SET lock_wait_timeout = 1");
    assert_eq!(client.error("INSERT INTO t VALUES (2, 2)").0, 1205);
    assert_eq!(client.error("CREATE INDEX k ON t (k)").0, 1205);
    client.run("SET lock_wait_timeout = 50");
    // Another process considers the builder dead.
    let other = TestServer::with_store(&server.store);
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| client.run("INSERT INTO t (id, k) VALUES (2, 2)"));
        other.client().run("ALTER TABLE t ADD COLUMN c INT");
        waiting.join().expect("it goes on");
    });
    assert_eq!(other.client().rows("SELECT id, c FROM t"), "1,NULL 2,NULL");
}

#[test]
fn truncate_empties_a_table_and_resets_auto_increment() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT, KEY (v))");
    client.run("INSERT INTO t (v) VALUES (1), (2), (3)");
    client.run("TRUNCATE TABLE t");
    assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "0");
    client.run("INSERT INTO t (v) VALUES (9)");
    assert_eq!(client.rows("SELECT * FROM t"), "1,9");
    server.store.wait_for(&table_range(16), 0);
}

#[test]
fn plans_and_prepared_statements_follow_schema_changes() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY, v INT)");
    a.run("INSERT INTO t VALUES (1, 1)");
    let mut answer = crate::tests::CollectedResults::default();
    let prepared = a.0.prepare("SELECT * FROM t WHERE id = ?").expect("a statement");
    assert_eq!((prepared.parameters, prepared.columns.len()), (1, 2));
    a.0.execute(prepared.handle, &[Value::Int(1)], &[], &mut answer).expect("a row");
    b.run("ALTER TABLE t ADD COLUMN w INT DEFAULT 7");
    let mut answer = crate::tests::CollectedResults::default();
    a.0.execute(prepared.handle, &[Value::Int(1)], &[], &mut answer).expect("a row");
    assert_eq!(crate::tests::text_of(&answer.rows), "1,1,7");
    assert_eq!(a.rows("SELECT * FROM t"), "1,1,7");
    b.run("DROP TABLE t; CREATE TABLE t (id VARCHAR(5) PRIMARY KEY)");
    assert_eq!(a.rows("SELECT * FROM t"), "");
    assert_eq!(a.affected("INSERT INTO t VALUES ('x')"), 1);
}

#[test]
fn snapshot_older_than_a_definition_gives_an_error() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE TABLE u (id INT PRIMARY KEY)");
    a.run("INSERT INTO t VALUES (1, 1)");
    a.run("BEGIN; INSERT INTO u VALUES (1); SELECT * FROM u");
    b.run("CREATE INDEX kv ON t (v)");
    // The index has no entries at the transaction's snapshot.
    assert_eq!(
        a.error("SELECT id FROM t WHERE v = 1"),
        (1412, "Table definition has changed, please retry transaction".into())
    );
    assert!(a.0.in_transaction());
    assert_eq!(a.rows("SELECT id FROM t WHERE v = 1 FOR UPDATE"), "1");
    a.run("COMMIT");
    assert_eq!(a.rows("SELECT id FROM t WHERE v = 1"), "1");
}

#[test]
fn functional_indexes_are_supported() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE f (id INT PRIMARY KEY, name VARCHAR(20), UNIQUE KEY low ((LOWER(name))))");
    client.run("INSERT INTO f VALUES (1, 'Ann'), (2, 'Bob')");
    assert_eq!(client.error("INSERT INTO f VALUES (3, 'ANN')").0, 1062);
    assert_eq!(client.rows("SELECT * FROM f WHERE LOWER(name) = 'ann'"), "1,Ann");
    let plan = client.rows("EXPLAIN SELECT * FROM f WHERE LOWER(name) = 'ann'");
    assert!(plan.contains("low"), "{plan}");
    client.run("CREATE INDEX sum ON f ((id + 1), name)");
    assert_eq!(client.rows("SELECT id FROM f WHERE id + 1 = 3"), "2");
    let shown = client.rows("SHOW CREATE TABLE f");
    assert!(shown.contains("UNIQUE KEY `low` ((lower(`name`)))") && !shown.contains("hidden"), "{shown}");
    assert_eq!(client.rows("SHOW COLUMNS FROM f").matches(' ').count(), 1);
    client.run("DROP INDEX low ON f");
    client.run("INSERT INTO f VALUES (3, 'ANN')");
    assert_eq!(client.rows("SELECT COUNT(*) FROM f"), "3");
}

#[test]
fn definitions_have_a_line_for_each_column() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT COMMENT 'two\\nlines \\\\ it''s')");
    let shown = client.rows("SHOW CREATE TABLE t");
    assert!(shown.contains("COMMENT 'two\\nlines \\\\ it''s'"), "{shown}");
    client.run(&format!("DROP TABLE t; {}", shown.split_once(',').expect("two columns").1));
    assert_eq!(
        client.rows("SELECT column_comment FROM information_schema.columns WHERE table_name = 't'"),
        "two\nlines \\ it's"
    );
}

#[test]
fn columns_of_a_query_keep_their_defaults_in_tables_and_views() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE a (i INT AUTO_INCREMENT PRIMARY KEY, v INT NOT NULL, d INT NOT NULL DEFAULT 5 COMMENT 'five', e INT DEFAULT 3)",
    );
    client.run("CREATE TABLE b AS SELECT i, v, d, e, COUNT(*) AS n FROM a GROUP BY i");
    client.run("CREATE VIEW c AS SELECT i, v, d, e, COUNT(*) AS n FROM a GROUP BY i");
    assert_eq!(client.error("INSERT INTO b (d) VALUES (1)").0, 1364);
    for table in ["b", "c"] {
        let columns = "SELECT column_name, column_default, column_comment FROM information_schema.columns";
        assert_eq!(
            client.rows(&format!("{columns} WHERE table_name = '{table}' ORDER BY ordinal_position")),
            "i,0, v,NULL, d,5,five e,3, n,0,",
            "{table}"
        );
    }
}

#[test]
fn names_and_comments_replace_non_utf8mb3_characters() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE `t🐍` (`a🐍` INT COMMENT '☁️🐍') COMMENT 'x🐍'");
    assert_eq!(client.rows("SHOW TABLES"), "t?");
    let shown = client.rows("SHOW CREATE TABLE `t🐍`");
    assert!(
        shown.contains("`a?` int DEFAULT NULL COMMENT '☁️?'") && shown.ends_with("COMMENT='x?'"),
        "{shown}"
    );
    assert_eq!(client.run("SELECT '🐍'").columns[0].name, "?");
}

#[test]
fn duplicate_indexes_raise_a_warning() {
    let server = TestServer::new();
    let mut client = server.client();
    for (sql, named) in [
        ("CREATE TABLE t (a INT UNIQUE, b VARCHAR(9), INDEX (a), INDEX x (a), INDEX (b), INDEX (b(3)))", "x"),
        ("CREATE TABLE IF NOT EXISTS t (a INT, INDEX (a), INDEX (a))", ""),
        ("CREATE TABLE s LIKE t", ""),
        ("ALTER TABLE t ADD INDEX (a DESC), ADD INDEX y (a), ADD INDEX z (b)", "y z"),
        ("ALTER TABLE t ADD INDEX ((a + 1)), ADD INDEX ((a + 1)), ADD c INT", ""),
    ] {
        client.run(sql);
        let warnings = client.run("SHOW WARNINGS").rows;
        let twins = warnings.iter().filter(|row| row[1] == Value::Int(1831));
        let names: Vec<_> =
            twins.map(|row| row[2].text().split('\'').nth(1).unwrap_or_default().to_owned()).collect();
        assert_eq!(names.join(" "), named, "{sql}");
    }
}

#[test]
fn engines_without_foreign_keys_keep_their_indexes() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE p (a INT) ENGINE=MyISAM PASSWORD='x'");
    client.run("CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES p (a)) ENGINE=MyISAM");
    client.run("INSERT INTO c VALUES (1)");
    let shown = client.rows("SHOW CREATE TABLE c");
    assert!(shown.contains("KEY `a` (`a`)\n)"), "{shown}");
}

#[test]
fn implicit_foreign_key_index_is_dropped_when_redundant() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE p (a INT PRIMARY KEY); CREATE TABLE c (a INT, b INT, FOREIGN KEY (a) REFERENCES p (a))",
    );
    client.run("INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 2)");
    let indexes = "SELECT GROUP_CONCAT(index_name) FROM information_schema.statistics WHERE table_name = 'c' AND seq_in_index = 1";
    assert_eq!(client.rows(indexes), "a");
    client.run("CREATE INDEX ab ON c (a, b)");
    assert_eq!(client.rows(indexes), "ab");
    assert_eq!(client.error("DROP INDEX ab ON c").0, 1553);
    client.run("CREATE INDEX a ON c (a)");
    assert_eq!(client.rows(indexes), "ab,a");
    // A descending index supports the foreign key, but does not replace its implicit index.
    client.run(
        "CREATE TABLE d (a INT, b VARCHAR(9), KEY k (a DESC), CONSTRAINT f FOREIGN KEY (a) REFERENCES p (a))",
    );
    let indexes = indexes.replace("'c'", "'d'");
    assert_eq!(client.rows(&indexes), "k,f");
    client.run("CREATE INDEX l ON d (a DESC, b); DROP INDEX l ON d; DROP INDEX f ON d");
    assert_eq!(client.error("DROP INDEX k ON d").0, 1553);
    client.run("CREATE TABLE e (a INT, b VARCHAR(9), CONSTRAINT g FOREIGN KEY (a) REFERENCES p (a)); CREATE INDEX k ON e (a, b(3))");
    assert_eq!(client.rows(&indexes.replace("'d'", "'e'")), "k");
}

#[test]
fn information_schema_escapes_expressions() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a VARCHAR(9), b VARCHAR(9) AS (CONCAT(a, 'x')), CHECK (a <> 'x'), UNIQUE KEY ((CONCAT(a, 'x')), a))");
    for (column, table, answer) in [
        ("generation_expression", "columns WHERE generation_expression > ''", r"concat(`a`,_utf8mb4\'x\')"),
        ("check_clause", "check_constraints", r"(`a` <> _utf8mb4\'x\')"),
        ("CONCAT(column_name, ordinal_position)", "key_column_usage", "a2"),
        ("expression", "statistics WHERE expression > ''", r"concat(`a`,_utf8mb4\'x\')"),
    ] {
        assert_eq!(client.rows(&format!("SELECT {column} FROM information_schema.{table}")), answer);
    }
}

#[test]
fn columns_report_precision_and_character_and_byte_length() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a FLOAT(10,2), b DOUBLE, c TEXT, d TINYTEXT CHARACTER SET latin1, e CHAR(3) CHARACTER SET latin1, f VARCHAR(10))");
    let sizes = |unit: &str| {
        format!("SELECT {unit} FROM information_schema.columns WHERE table_name = 't' ORDER BY column_name")
    };
    assert_eq!(
        client.rows(&sizes("numeric_precision, numeric_scale")),
        "10,2 22,NULL NULL,NULL NULL,NULL NULL,NULL NULL,NULL"
    );
    assert_eq!(
        client.rows(&sizes("character_maximum_length, character_octet_length")),
        "NULL,NULL NULL,NULL 65535,65535 255,255 3,3 10,40"
    );
}

#[test]
fn cast_to_string_derives_its_length_from_the_operand() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT, b VARCHAR(9), c TEXT)");
    client.run("CREATE TABLE made AS SELECT CAST(a AS CHAR) a, CAST(b AS CHAR) b, CAST(c AS CHAR) c, CAST(b AS BINARY) d, CAST(a AS BINARY) e FROM t");
    assert_eq!(
        client.rows(
            "SELECT GROUP_CONCAT(column_type) FROM information_schema.columns WHERE table_name = 'made'"
        ),
        "varchar(11),varchar(9),longtext,varbinary(36),varbinary(11)"
    );
}

//! Storage format versions: newer ones are refused.

use std::thread;

use bytes::Bytes;
use node_sql_types::accounts::AccountName;
use node_store_api::row_store::{Key, ReadMode, RowStore, TxnOptions};
use node_tables::catalog_rows::{account_key, decode, event_key, pending_ddl_range, routine_key, table_key};
use node_tables::definition::TableDef;
use node_tables::format_versions::MAX_SUPPORTED;

use crate::tests::{TestClient, TestServer};

fn row_of(server: &TestServer, key: &Key) -> Bytes {
    let mut txn = server.store.begin(TxnOptions::default());
    txn.get(key, ReadMode::Latest).expect("readable").expect("it is there")
}

fn store(server: &TestServer, key: &Key, row: Bytes) {
    let mut txn = server.store.begin(TxnOptions::default());
    txn.put(key.clone(), row).expect("free");
    txn.commit().expect("there is no concurrent writer");
}

/// Opens a session without a default database on an instance with an empty cache.
fn client_on_fresh_instance(server: &TestServer) -> TestClient {
    TestClient(
        TestServer::with_store(&server.store)
            .sessions()
            .open(1, "root", "localhost", None)
            .expect("a session"),
    )
}

/// Release 0.2.0 counted one byte for each character of `gbk`.
#[test]
fn table_beyond_the_limits_of_its_character_set_stays_usable() {
    let server = TestServer::new();
    server.client().run("CREATE TABLE t (k VARCHAR(3000) PRIMARY KEY, v VARCHAR(40000)) COLLATE latin1_bin");
    let (key, row) = (table_key("test", "t"), row_of(&server, &table_key("test", "t")));
    let start = row.iter().skip(8).position(|byte| *byte == b'{').unwrap() + 8;
    let definition = std::str::from_utf8(&row[start..]).unwrap().replace("latin1_bin", "gbk_bin");
    store(&server, &key, [&row[..start], definition.as_bytes()].concat().into());
    let mut client = client_on_fresh_instance(&server);
    client.run("USE test; INSERT INTO t VALUES (REPEAT('中', 3000), REPEAT('中', 40000))");
    client.run("ALTER TABLE t ADD n INT; ALTER TABLE t FORCE");
    assert_eq!(client.rows("SELECT LENGTH(k), LENGTH(v) FROM t"), "6000,80000");
}

#[test]
fn newer_format_is_refused_with_its_version() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY); CREATE PROCEDURE p() SELECT 1");
    client.run("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DELETE FROM t; CREATE USER u@localhost");
    let rows = [
        (routine_key("test", "p", false), ["CALL test.p()", "ALTER PROCEDURE test.p COMMENT 'x'"]),
        (event_key("test", "e"), ["SHOW EVENTS FROM test", "ALTER EVENT test.e DISABLE"]),
        (table_key("test", "t"), ["SELECT * FROM test.t", "DROP TABLE test.t"]),
        (
            account_key(&AccountName::new("u", "localhost")),
            ["SHOW GRANTS FOR u@localhost", "GRANT SELECT ON *.* TO u@localhost"],
        ),
    ];
    for (key, [read, change]) in rows {
        let first = row_of(&server, &key);
        assert_eq!(first[8], b'{', "the first form is not named: every release reads it");
        let in_form = |form: u8| Bytes::from([&first[..8], &[0x80 | form], &first[8..]].concat());
        store(&server, &key, in_form(MAX_SUPPORTED));
        client_on_fresh_instance(&server).run(read);
        store(&server, &key, in_form(MAX_SUPPORTED + 1));
        for statement in [read, change] {
            let (code, text) = client_on_fresh_instance(&server).error(statement);
            assert_eq!(code, 1105, "{statement}: {text}");
            assert!(text.contains(&format!("format version {}", MAX_SUPPORTED + 1)), "{statement}: {text}");
            assert!(text.contains(&format!("up to {MAX_SUPPORTED}")), "{statement}: {text}");
        }
        assert_eq!(row_of(&server, &key), in_form(MAX_SUPPORTED + 1), "nothing was changed");
        store(&server, &key, first);
    }
}

#[test]
fn create_table_as_is_invisible_until_its_rows_commit() {
    let server = TestServer::new();
    let mut holder = server.client();
    holder.run("SELECT GET_LOCK('rows', 1)");
    let mut filler = server.client();
    let fills = thread::spawn(move || filler.run("CREATE TABLE s SELECT 7 AS a, GET_LOCK('rows', 50) AS b"));
    while server.store.count(&pending_ddl_range()) == 0 {
        thread::yield_now();
    }
    let other = TestServer::with_store(&server.store);
    assert_eq!(other.client().error("SELECT a FROM s").0, 1146);
    assert_eq!(other.client().rows("SHOW TABLES"), "");
    assert_eq!(
        server.client().rows("SELECT table_name FROM information_schema.tables WHERE table_schema = 'test'"),
        ""
    );
    let mut reader = server.client();
    let reads = thread::spawn(move || reader.rows("SELECT a FROM s"));
    while server.sessions().metadata_lock_waiters() == 0 {
        thread::yield_now();
    }
    holder.run("SELECT RELEASE_LOCK('rows')");
    fills.join().expect("the table is made");
    assert_eq!(reads.join().expect("it has waited"), "7");
    assert_eq!(other.client().rows("SELECT a FROM s"), "7");
    assert_eq!(other.client().rows("SHOW TABLES"), "s");
}

/// Runs a CREATE TABLE ... SELECT whose writer crashes before the rows are committed.
fn crash_during_create_table_as(server: &TestServer) -> TestClient {
    let mut client = server.client();
    server.store.crash_after(Some(1));
    assert!(client.try_run("CREATE TABLE s SELECT 7 AS a").is_err());
    server.store.crash_after(None);
    TestServer::with_store(&server.store).client()
}

#[test]
fn name_of_an_unfilled_table_can_be_reused() {
    let mut next = crash_during_create_table_as(&TestServer::new());
    assert_eq!(next.error("DROP TABLE s").0, 1051);
    next.run("CREATE TABLE s (id INT PRIMARY KEY); INSERT INTO s VALUES (1)");
    assert_eq!(next.rows("SELECT * FROM s"), "1");
}

#[test]
fn virtual_column_is_added_without_a_rebuild() {
    let results = ["ALGORITHM = COPY", "ALGORITHM = INSTANT"].map(|algorithm| {
        let server = TestServer::new();
        let mut client = server.client();
        client.run("CREATE TABLE t (id INT PRIMARY KEY)");
        client.run("INSERT INTO t WITH RECURSIVE s (n) AS (SELECT 1 UNION SELECT n + 1 FROM s WHERE n < 500) SELECT n FROM s");
        let table_id = || decode::<TableDef>(&row_of(&server, &table_key("test", "t"))).expect("a table").id;
        let before = table_id();
        client.run(&format!("ALTER TABLE t ADD twice INT AS (2 * id), {algorithm}"));
        assert_eq!(table_id() == before, algorithm.ends_with("INSTANT"));
        ["CHECK TABLE t", "CHECKSUM TABLE t", "SELECT SUM(a.twice) FROM t a JOIN t b USING (twice)"].map(|sql| client.rows(sql))
    });
    assert_eq!(results[0], results[1]);
}

//! Forms of what is stored: later ones are refused, and written only where all instances read them.

use std::thread;

use bytes::Bytes;
use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog_rows::{account_key, event_key, pending_range, routine_key, table_key};
use node_sql_catalog::forms::{FIRST, NEWEST};
use node_sql_catalog::store::{Key, ReadMode, Store, TxnOptions};

use super::{Client, Server};

fn row_of(server: &Server, key: &Key) -> Bytes {
    let mut txn = server.store.begin(TxnOptions::default());
    txn.get(key, ReadMode::Present).expect("readable").expect("it is there")
}

fn store(server: &Server, key: &Key, row: Bytes) {
    let mut txn = server.store.begin(TxnOptions::default());
    txn.put(key.clone(), row).expect("free");
    txn.commit().expect("nobody else writes");
}

/// Somebody without a default database, at an instance that has read nothing yet.
fn newcomer(server: &Server) -> Client {
    Client(Server::over(&server.store).sessions().open(1, "root", "localhost", None).expect("a session"))
}

#[test]
fn what_a_later_release_has_stored_is_refused_and_its_form_is_named() {
    let server = Server::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY); CREATE PROCEDURE p() SELECT 1");
    client.run("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DELETE FROM t; CREATE USER u@localhost");
    let rows = [
        (routine_key("test", "p", false), ["CALL test.p()", "ALTER PROCEDURE test.p COMMENT 'x'"]),
        (event_key("test", "e"), ["SHOW EVENTS FROM test", "ALTER EVENT test.e DISABLE"]),
        (table_key("test", "t"), ["SELECT * FROM test.t", "DROP TABLE test.t"]),
        (
            account_key(&Who::new("u", "localhost")),
            ["SHOW GRANTS FOR u@localhost", "GRANT SELECT ON *.* TO u@localhost"],
        ),
    ];
    for (key, [read, change]) in rows {
        let first = row_of(&server, &key);
        assert_eq!(first[8], b'{', "the first form is not named: every release reads it");
        let in_form = |form: u8| Bytes::from([&first[..8], &[0x80 | form], &first[8..]].concat());
        store(&server, &key, in_form(NEWEST));
        newcomer(&server).run(read);
        store(&server, &key, in_form(NEWEST + 1));
        for statement in [read, change] {
            let (code, text) = newcomer(&server).error(statement);
            assert_eq!(code, 1105, "{statement}: {text}");
            assert!(text.contains(&format!("form {}", NEWEST + 1)), "{statement}: {text}");
            assert!(text.contains(&format!("up to {NEWEST}")), "{statement}: {text}");
        }
        assert_eq!(row_of(&server, &key), in_form(NEWEST + 1), "nothing was changed");
        store(&server, &key, first);
    }
}

#[test]
fn a_table_that_is_being_filled_is_there_for_others_once_it_has_its_rows() {
    let server = Server::new();
    let mut holder = server.client();
    holder.run("SELECT GET_LOCK('rows', 1)");
    let mut filler = server.client();
    let fills = thread::spawn(move || filler.run("CREATE TABLE s SELECT 7 AS a, GET_LOCK('rows', 50) AS b"));
    while server.store.count(&pending_range()) == 0 {
        thread::yield_now();
    }
    let other = Server::over(&server.store);
    assert_eq!(other.client().error("SELECT a FROM s").0, 1146);
    assert_eq!(other.client().rows("SHOW TABLES"), "");
    assert_eq!(
        server.client().rows("SELECT table_name FROM information_schema.tables WHERE table_schema = 'test'"),
        ""
    );
    let mut reader = server.client();
    let reads = thread::spawn(move || reader.rows("SELECT a FROM s"));
    while server.sessions().waiting() == 0 {
        thread::yield_now();
    }
    holder.run("SELECT RELEASE_LOCK('rows')");
    fills.join().expect("the table is made");
    assert_eq!(reads.join().expect("it has waited"), "7");
    assert_eq!(other.client().rows("SELECT a FROM s"), "7");
    assert_eq!(other.client().rows("SHOW TABLES"), "s");
}

/// Its writer dies before the rows come.
fn half_made(server: &Server) -> Client {
    let mut client = server.client();
    server.store.die_after(Some(1));
    assert!(client.try_run("CREATE TABLE s SELECT 7 AS a").is_err());
    server.store.die_after(None);
    Server::over(&server.store).client()
}

#[test]
fn the_name_of_a_table_that_never_got_its_rows_is_free() {
    let mut next = half_made(&Server::new());
    assert_eq!(next.error("DROP TABLE s").0, 1051);
    next.run("CREATE TABLE s (id INT PRIMARY KEY); INSERT INTO s VALUES (1)");
    assert_eq!(next.rows("SELECT * FROM s"), "1");
}

#[test]
fn an_instance_of_the_release_before_is_spared_what_it_cannot_read() {
    let server = Server::beside(FIRST);
    half_made(&server);
    let row = row_of(&server, &table_key("test", "s"));
    assert_eq!(row[8], b'{');
    assert!(!String::from_utf8_lossy(&row).contains("Unfilled"));
}

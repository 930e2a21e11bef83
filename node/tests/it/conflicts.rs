//! Which transactions on different writers conflict, and how the loser learns the cause.

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, run};

/// Enough rows for a commit that the feed only summarizes.
const LARGE_ROWS: u32 = 2_000;

fn insert(ids: impl Iterator<Item = u32>) -> String {
    let rows: Vec<_> = ids.map(|id| format!("({id}, {}, 'u{id}', 0, REPEAT('x', 200))", id % 400)).collect();
    format!("INSERT INTO t VALUES {}", rows.join(","))
}

/// Returns a cluster whose table `t` has the even IDs up to twice [`LARGE_ROWS`], and a connection to two writers.
fn cluster_with_rows() -> (PlaygroundFixture, Conn, Conn) {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let (one, mut other) = (cluster.connect("it-0"), cluster.connect("it-1"));
    run(
        &mut other,
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, k INT, u VARCHAR(20), n INT, pad TEXT, KEY (k), UNIQUE name (u))",
    );
    run(&mut other, &insert((1..=LARGE_ROWS).map(|number| 2 * number)));
    (cluster, one, other)
}

/// Runs `open` in a transaction, lets the other writer commit `first`, and then commits.
fn commit_after(one: &mut Conn, open: &str, other: &mut Conn, first: &str) -> mysql::Result<()> {
    run(one, "BEGIN");
    run(one, open);
    run(other, first);
    one.query_drop("COMMIT")
}

/// Returns the note that explains the error 1213 of the last statement.
fn cause(connection: &mut Conn, result: &mysql::Result<()>) -> String {
    assert_eq!(error_code(result), Some(1213));
    let conditions: Vec<(String, u16, String)> = connection.query("SHOW WARNINGS").expect("the conditions");
    let [(error, 1213, _), (note, 1213, text)] = &conditions[..] else { panic!("{conditions:?}") };
    assert_eq!((error.as_str(), note.as_str()), ("Error", "Note"));
    text.clone()
}

#[test]
fn large_commit_fails_only_transactions_that_share_a_key_with_it() {
    let (_cluster, mut one, mut other) = cluster_with_rows();
    let backfill =
        "UPDATE t SET n = n + 1 WHERE id IN (SELECT id FROM (SELECT id FROM t WHERE id <> 1000) AS ids)";
    commit_after(&mut one, "UPDATE t SET n = 7 WHERE id = 1000", &mut other, backfill).expect("another row");
    let lost = commit_after(&mut one, "UPDATE t SET n = 7 WHERE id = 1002", &mut other, backfill);
    let text = "Write conflict: it-1 changed the same row first: table app.t, index PRIMARY, key (id = 1002)";
    assert_eq!(cause(&mut one, &lost), text);
    assert_eq!(query_value(&mut one, "SELECT n FROM t WHERE id = 1002"), 2);

    let import = insert((0..LARGE_ROWS).map(|number| 2 * number + 1).filter(|id| *id != 1001));
    commit_after(&mut one, &insert([1001].into_iter()), &mut other, &import).expect("other keys");
    let import = insert(10_000..10_000 + LARGE_ROWS);
    let lost = commit_after(&mut one, "INSERT INTO t (id, u) VALUES (9000, 'u10500')", &mut other, &import);
    assert!(cause(&mut one, &lost).ends_with("table app.t, index name, key (u = u10500)"));
}

#[test]
fn large_commit_conflicts_with_the_removal_of_a_parent_only_if_it_refers_to_that_parent() {
    let (_cluster, mut one, mut other) = cluster_with_rows();
    run(
        &mut one,
        "CREATE TABLE child (id INT PRIMARY KEY, u VARCHAR(20), pad TEXT, FOREIGN KEY (u) REFERENCES t (u))",
    );
    run(&mut one, "INSERT INTO t (id) VALUES (1)");
    let children = |offset: u32, parent: &str| {
        format!("INSERT INTO child SELECT id + {offset}, {parent}, pad FROM t WHERE id > 100")
    };
    commit_after(&mut one, "DELETE FROM t WHERE id = 2", &mut other, &children(0, "'u4'"))
        .expect("another parent");
    commit_after(&mut one, "UPDATE t SET id = 3 WHERE id = 1", &mut other, &children(10_000, "NULL"))
        .expect("no parent");
    let lost = commit_after(&mut one, "DELETE FROM t WHERE id = 6", &mut other, &children(20_000, "'u6'"));
    assert!(cause(&mut one, &lost).contains("it-1 added a reference to a row that this transaction removed"));
}

#[test]
fn writers_that_delete_their_newest_rows_neither_conflict_nor_reuse_ids() {
    let (cluster, one, other) = cluster_with_rows();
    let mut sessions = [one, cluster.connect("it-0"), other];
    let mut largest = 0;
    for session in &mut sessions {
        run(session, "BEGIN");
        run(session, "INSERT INTO t (n) VALUES (1)");
        largest = largest.max(session.last_insert_id());
        run(session, "DELETE FROM t WHERE id = LAST_INSERT_ID()");
    }
    sessions.iter_mut().rev().for_each(|session| run(session, "COMMIT"));
    let mut third = cluster.connect("it-2");
    run(&mut third, "INSERT INTO t (n) VALUES (1)");
    assert!(third.last_insert_id() > largest);
}

#[test]
fn cause_has_the_key_only_for_an_account_that_may_read_it() {
    let (cluster, mut one, mut other) = cluster_with_rows();
    run(&mut one, "CREATE USER loader IDENTIFIED BY 'secret'");
    run(&mut one, "GRANT INSERT ON t TO loader");
    let login = cluster.address("it-0").user(Some("loader")).pass(Some("secret"));
    let mut loader = Conn::new(login).expect("the account exists");
    let statement = "INSERT INTO t (id) VALUES (5)";
    let lost = commit_after(&mut loader, statement, &mut other, statement);
    assert!(cause(&mut loader, &lost).ends_with("first: table app.t, index PRIMARY"));

    let query = "SELECT CONCAT_WS('|', cause, table_schema, table_name, index_name, key_values, other_instance, autocommit)
        FROM information_schema.borealis_conflicts";
    assert_eq!(one.query::<String, _>(query).expect("the table"), ["ROW|app|t|PRIMARY|id = 5|it-1|NO"]);
    assert_eq!(error_code(&loader.query_drop(query)), Some(1227));
}

//! Generated IDs on the three writers of a multi-master cluster.

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, rounds, run,
};
use crate::multi_master::{query_text, run_concurrently, run_each};

const WRITERS: [&str; 3] = ["it-0", "it-1", "it-2"];
/// No unique index detects two rows of `event` with one ID.
const TABLES: [&str; 2] = ["item", "event"];

fn insert(table: &str, n: usize, rows: usize) -> String {
    format!("INSERT INTO {table} (n) VALUES {}", vec![format!("({n})"); rows].join(", "))
}

fn ids(writer: &mut Conn, n: usize) -> String {
    query_text(writer, &format!("SELECT GROUP_CONCAT(id ORDER BY id) FROM item WHERE n = {n}"))
}

fn wait_for_links(cluster: &PlaygroundFixture, counts: [u8; 3]) {
    let has_links = |(name, count)| cluster.metric(name, "direct_links") == f64::from(count);
    let is_reached = || WRITERS.into_iter().zip(counts).all(has_links).then_some(());
    assert!(poll(DEFAULT_TIMEOUT, is_reached).is_some(), "the writers do not have {counts:?} links");
}

fn steps_agree_with_the_ids(writer: &mut Conn) {
    let steps = "SELECT CONCAT(@@auto_increment_increment, ' ', @@auto_increment_offset)";
    assert_eq!(query_text(writer, steps), "1 2");
    run(writer, &insert("item", 1, 3));
    assert_eq!(ids(writer, 1), "1,2,3");
    (0..2).for_each(|_| run(writer, &insert("item", 2, 1)));
    assert_eq!(ids(writer, 2), "18,34", "a single row reserves nothing");
    run(writer, "INSERT INTO item (n) SELECT 3 FROM item LIMIT 3");
    assert_eq!(ids(writer, 3), "50,51,52");
    run(writer, "INSERT INTO item VALUES (NULL, 4), (100, 4), (NULL, 4)");
    assert_eq!(ids(writer, 4), "53,100,101");
    run(writer, "CREATE TEMPORARY TABLE draft LIKE item");
    (0..2).for_each(|_| run(writer, &insert("draft", 0, 1)));
    assert_eq!(query_text(writer, "SELECT GROUP_CONCAT(id) FROM draft"), "1,2");

    run(writer, "SET auto_increment_increment = 1");
    (0..2).for_each(|_| run(writer, &insert("item", 5, 1)));
    assert_eq!(ids(writer, 5), "102,103");
    run(writer, "SET auto_increment_increment = 16");
    run(writer, &insert("item", 6, 2));
    assert_eq!((query_text(writer, steps), ids(writer, 6)), ("16 2".to_owned(), "114,130".to_owned()));
    run(writer, "SET auto_increment_increment = DEFAULT");
}

fn new_start_value_applies_to_all_writers(a: &mut Conn, b: &mut Conn) {
    run_each(a, "DELETE FROM item; ALTER TABLE item AUTO_INCREMENT = 1");
    run(a, &insert("item", 7, 2));
    assert_eq!(ids(b, 7), "1,2");
}

fn reservation_avoids_uncommitted_ids(a: &mut Conn, b: &mut Conn) {
    for table in TABLES {
        run(b, "BEGIN");
        (0..3).for_each(|n| run(b, &insert(table, n, 1)));
        run(b, &format!("INSERT INTO {table} VALUES (LAST_INSERT_ID() + 5, 3)"));
        run(a, &insert(table, 9, 100));
        run(b, "COMMIT");
        let counts = format!("SELECT COUNT(*) - COUNT(DISTINCT id) FROM {table}");
        assert_eq!(query_value(a, &counts), 0, "{table}");
    }
}

/// Open transactions with single rows run beside inserts of several rows, and none fails.
fn concurrent_inserts_never_conflict(writers: &mut [Conn; 3], table: &str) {
    run(&mut writers[0], &format!("TRUNCATE {table}"));
    run_concurrently(writers, |number, writer| {
        for round in 0..rounds(15, 200) {
            let (n, rows) = (2 * (number * 1_000 + round), [2, 3, 40][round % 3]);
            let largest = query_value(writer, &format!("SELECT COALESCE(MAX(id), 0) FROM {table}"));
            run_each(
                writer,
                &format!("BEGIN; {}; {}; COMMIT", insert(table, n + 1, 1), insert(table, n, rows)),
            );
            let first = query_value(writer, "SELECT LAST_INSERT_ID()");
            assert!(first > largest, "{first} follows {largest}");
            let found = query_text(
                writer,
                &format!("SELECT CONCAT(MIN(id), ' ', MAX(id)) FROM {table} WHERE n = {n}"),
            );
            assert_eq!(found, format!("{first} {}", first + rows as i64 - 1));
        }
    });
    let writer = &mut writers[0];
    assert_eq!(query_value(writer, &format!("SELECT COUNT(*) - COUNT(DISTINCT id) FROM {table}")), 0);
    assert!(query_value(writer, &format!("SELECT MAX(id) DIV COUNT(*) FROM {table}")) < 16, "IDs are wasted");
}

fn ids_are_reserved_before_a_trigger_locks_rows(writer: &mut Conn) {
    run(writer, "CREATE TABLE counted LIKE item");
    let next = "SELECT auto_increment FROM information_schema.tables WHERE table_name = 'counted'";
    run(writer, &format!("CREATE TRIGGER peek BEFORE INSERT ON counted FOR EACH ROW SET NEW.n = ({next})"));
    run(writer, &insert("counted", 0, 3));
    assert_eq!(query_text(writer, "SELECT GROUP_CONCAT(id, '=', n > 3) FROM counted"), "1=1,2=1,3=1");
}

/// Without a link, a reserved range can contain a value that another writer has generated but not committed.
fn unlinked_writers_conflict_instead_of_sharing_an_id(
    cluster: &PlaygroundFixture,
    a: &mut Conn,
    b: &mut Conn,
) {
    for table in TABLES {
        run_each(b, &format!("TRUNCATE {table}; BEGIN; {}", insert(table, 1, 1)));
        run(a, &insert(table, 2, 20));
        assert_eq!(error_code(&b.query_drop("COMMIT")), Some(1213), "{table}");
    }
    // The other writer commits such a value while an upsert is waiting. The upsert must not overwrite the row.
    run_each(a, "CREATE TABLE gate (id INT PRIMARY KEY); INSERT INTO gate VALUES (1)");
    run(a, "CREATE FUNCTION pass_gate() RETURNS INT RETURN (SELECT id FROM gate FOR UPDATE)");
    run(a, "TRUNCATE item");
    run_each(b, "BEGIN; INSERT INTO item (n) VALUES (7)");
    let mut gate = cluster.connect("it-0");
    run_each(&mut gate, "BEGIN; SELECT * FROM gate FOR UPDATE");
    std::thread::scope(|scope| {
        scope
            .spawn(|| run(a, "INSERT INTO item (n) VALUES (1), (pass_gate()) ON DUPLICATE KEY UPDATE n = 0"));
        let waits = "SELECT COUNT(*) FROM performance_schema.data_lock_waits";
        let waiting = poll(DEFAULT_TIMEOUT, || (query_value(&mut gate, waits) > 0).then_some(()));
        run(b, "COMMIT");
        run(&mut gate, "COMMIT");
        assert!(waiting.is_some(), "the upsert waits after it has reserved its IDs");
    });
    assert_eq!(query_text(a, "SELECT GROUP_CONCAT(n ORDER BY id) FROM item"), "7,1,1");
}

#[test]
fn rows_of_one_insert_get_consecutive_ids_on_every_writer() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &["--partitionable"]);
    let mut writers = WRITERS.map(|name| cluster.connect(name));
    let [a, b, _] = &mut writers;
    run(a, "CREATE TABLE item (id INT AUTO_INCREMENT PRIMARY KEY, n INT)");
    run(a, "CREATE TABLE event (id INT AUTO_INCREMENT, n INT, PRIMARY KEY (id, n))");
    wait_for_links(&cluster, [2, 2, 2]);
    steps_agree_with_the_ids(b);
    new_start_value_applies_to_all_writers(a, b);
    reservation_avoids_uncommitted_ids(a, b);
    ids_are_reserved_before_a_trigger_locks_rows(a);
    TABLES.iter().for_each(|table| concurrent_inserts_never_conflict(&mut writers, table));

    cluster.playground(&["partition", "it-0", "it-1"]);
    let [a, b, _] = &mut writers;
    unlinked_writers_conflict_instead_of_sharing_an_id(&cluster, a, b);
}

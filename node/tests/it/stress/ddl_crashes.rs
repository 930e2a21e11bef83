//! Writer crashes during DDL statements on tables that contain rows.

use std::time::{Duration, Instant};

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, rounds, run, sleep,
};

const ROWS: i64 = 20_000;

/// Each entry is a DDL statement on table `t`, and the text that SHOW CREATE TABLE contains only after it.
const CHANGES: [(&str, &[&str]); 7] = [
    (
        "ALTER TABLE t ADD KEY by_a (a), ADD COLUMN z INT DEFAULT 5, MODIFY v VARCHAR(200)",
        &["KEY `by_a`", "`z` int", "varchar(200)"],
    ),
    (
        "ALTER TABLE t MODIFY a BIGINT, ADD UNIQUE KEY by_v (v), COMMENT 'new'",
        &["`a` bigint", "`by_v`", "'new'"],
    ),
    ("ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id), ADD COLUMN y INT", &["REFERENCES `p`", "`y` int"]),
    ("CREATE INDEX by_both ON t (a, v)", &["by_both"]),
    ("ALTER TABLE t ADD FULLTEXT KEY words (v), ADD COLUMN x INT", &["FULLTEXT KEY `words`", "`x` int"]),
    (
        "ALTER TABLE t DROP KEY v, ADD CHECK (a >= 0), COMMENT 'checked'",
        &["CONSTRAINT `t_chk_1`", "'checked'"],
    ),
    ("ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 4, COMMENT 'parts'", &["PARTITIONS 4", "'parts'"]),
];

fn definition(client: &mut Conn, table: &str) -> Option<String> {
    let row: mysql::Result<Option<(String, String)>> =
        client.query_first(format!("SHOW CREATE TABLE {table}"));
    row.ok().flatten().map(|(_, text)| text)
}

/// Asserts that every index contains every row.
fn assert_indexes_complete(client: &mut Conn, table: &str) {
    let names = format!(
        "SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_schema = 'app' AND table_name = '{table}' AND index_type = 'BTREE'"
    );
    let names: Vec<String> = client.query(names).expect("the catalog can be read");
    assert!(!names.is_empty());
    for name in names {
        let count = format!("SELECT COUNT(*) FROM {table} FORCE INDEX (`{name}`) WHERE id >= 0");
        assert_eq!(query_value(client, &count), ROWS, "{table} by {name}");
    }
}

/// Connects to the writer, with a recursion limit high enough to generate all rows in one query.
fn connect(cluster: &PlaygroundFixture) -> Conn {
    let mut client = cluster.connect("cluster");
    run(&mut client, &format!("SET cte_max_recursion_depth = {ROWS}"));
    client
}

/// Kills the writer some time into a statement. Returns whether the statement had completed.
fn kill_during(cluster: &PlaygroundFixture, statement: &str, after: Duration) -> bool {
    let writer = cluster.writer();
    let mut client = connect(cluster);
    let result = std::thread::scope(|scope| {
        let changing = scope.spawn(|| client.query_drop(statement));
        sleep(after);
        cluster.playground(&["kill", &writer]);
        changing.join().expect("it ends with its connection")
    });
    // The statement may lose its connection, but must not get a SQL error.
    assert_eq!(error_code(&result), None, "{result:?}");
    cluster.wait_for_another_writer(&writer);
    cluster.playground(&["start", &writer]);
    result.is_ok()
}

#[test]
fn alter_table_is_atomic_when_the_writer_crashes() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, ..TestManifest::single_master() },
        &[],
    );
    let mut client = connect(&cluster);
    run(&mut client, "CREATE TABLE p (id INT PRIMARY KEY)");
    run(&mut client, "CREATE TABLE model (id INT PRIMARY KEY, a INT, v VARCHAR(40), KEY (v))");
    let numbers = "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 19999)";
    run(&mut client, &format!("INSERT INTO p {numbers} SELECT i FROM n"));
    run(&mut client, &format!("INSERT INTO model {numbers} SELECT i, i, CONCAT('text ', i) FROM n"));
    let begin = Instant::now();
    run(&mut client, "CREATE TABLE t LIKE model");
    run(&mut client, "INSERT INTO t SELECT * FROM model");
    let filled = begin.elapsed();
    run(&mut client, CHANGES[0].0);
    let (mut died, longest) = (0, begin.elapsed() - filled);
    for round in 0..rounds(7, 105) {
        let (change, marks) = CHANGES[round % CHANGES.len()];
        let mut client = cluster.connect("cluster");
        run(&mut client, "DROP TABLE IF EXISTS t");
        run(&mut client, "CREATE TABLE t LIKE model");
        run(&mut client, "INSERT INTO t SELECT * FROM model");
        // Spread the kill times over the duration of an undisturbed change.
        let ended = kill_during(&cluster, change, longest * ((round as u32 * 37 + 11) % 100) / 100);
        died += usize::from(!ended);
        let mut client = cluster.connect("cluster");
        let now = definition(&mut client, "t").expect("the table is there");
        let there = marks.iter().filter(|mark| now.contains(**mark)).count();
        assert!(there == marks.len() || there == 0 && !ended, "{change}: {now}");
        assert_indexes_complete(&mut client, "t");
        let begin = Instant::now();
        run(&mut client, "ALTER TABLE t ADD COLUMN next INT, ADD KEY next (next)");
        run(&mut client, "UPDATE p SET id = id WHERE id = 1");
        assert!(begin.elapsed() < Duration::from_secs(10), "the next schema change is not blocked");
    }
    println!("{died} writers died before the change was true");
    assert!(died > 0, "none died in time");
}

#[test]
fn create_table_as_select_is_atomic_when_the_writer_crashes() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, ..TestManifest::single_master() },
        &[],
    );
    for round in 0..rounds(2, 20) {
        let filled = "CREATE TABLE made (PRIMARY KEY (id)) WITH RECURSIVE n (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < 19999) SELECT id FROM n";
        let ended = kill_during(&cluster, filled, Duration::from_millis(20 + 40 * round as u64));
        let mut client = cluster.connect("cluster");
        // The new writer first removes the incomplete table.
        let settled = poll(DEFAULT_TIMEOUT, || match definition(&mut client, "made") {
            Some(_) => {
                client.query_first("SELECT COUNT(*) FROM made").ok().flatten().filter(|count| *count == ROWS)
            }
            None => Some(0),
        });
        match settled {
            Some(0) => assert!(!ended, "it was told that the table is made"),
            _ => assert_indexes_complete(&mut client, "made"),
        }
        run(&mut client, "DROP TABLE IF EXISTS made");
    }
}

//! Limits on the resources that one statement can use on an instance.

use std::time::Instant;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, run};

/// How much an instance's memory may grow for statements that process more than 100 MB.
const MEMORY_KIB_MAX: u64 = 40 << 10;
/// 250,000 rows of more than 500 bytes, from a table of 500 numbers.
const LARGE_QUERY: &str =
    "SELECT CONCAT(a.id * 7919 % 1009, '-', b.id, REPEAT('x', 500)) AS v FROM n a JOIN n b";
const TOO_LARGE: Option<u16> = Some(1197);

fn assert_large_sort(client: &mut Conn) {
    let rows = client.query_iter(format!("{LARGE_QUERY} ORDER BY v")).expect("it can be sorted");
    let (mut last, mut count, mut bytes) = (String::new(), 0, 0);
    for row in rows {
        let next: String = mysql::from_row(row.expect("a row"));
        assert!(last <= next, "{} after {}", &next[..10], &last[..10]);
        (count, bytes) = (count + 1, bytes + next.len());
        last = next;
    }
    assert!(count == 250_000 && bytes > 100 << 20, "{count} rows, {bytes} bytes");
}

#[test]
fn a_statement_over_a_hundred_megabytes_takes_little_memory() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let writer = cluster.writer();
    let mut client = cluster.connect(&writer);
    run(&mut client, "CREATE TABLE n (id INT PRIMARY KEY)");
    let numbers: Vec<String> = (1..=500).map(|id| format!("({id})")).collect();
    run(&mut client, &format!("INSERT INTO n VALUES {}", numbers.join(",")));
    run(&mut client, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(600))");
    run(&mut client, "INSERT INTO t (v) VALUES ('first')");
    run(&mut client, "SET GLOBAL borealis_max_transaction_bytes = 8000000");

    let before = cluster.process_status_value(&writer, "VmHWM");
    let mut step = |what: &str, statement: &mut dyn FnMut(&mut Conn)| {
        let begin = Instant::now();
        statement(&mut client);
        let more = cluster.process_status_value(&writer, "VmHWM") - before;
        println!("{what}: {:.1} s, {more} KiB more at most", begin.elapsed().as_secs_f64());
        assert!(more < MEMORY_KIB_MAX, "{what} took {more} KiB");
    };
    step("ORDER BY", &mut assert_large_sort);
    step("DISTINCT", &mut |client| {
        assert_eq!(
            query_value(
                client,
                &format!("SELECT COUNT(*) FROM (SELECT DISTINCT v FROM ({LARGE_QUERY}) m) d")
            ),
            250_000
        );
    });
    step("INSERT … SELECT", &mut |client| {
        assert_eq!(error_code(&client.query_drop(format!("INSERT INTO t (v) {LARGE_QUERY}"))), TOO_LARGE);
    });
    step("INSERT … SELECT from the same table", &mut |client| {
        let again = format!("INSERT INTO t (v) {LARGE_QUERY} JOIN t");
        assert_eq!(error_code(&client.query_drop(again)), TOO_LARGE);
    });
    assert_eq!(query_value(&mut client, "SELECT COUNT(*) FROM t"), 1);
}

#[test]
fn transaction_size_limit_can_be_raised_after_an_error() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut client = cluster.connect(&cluster.writer());
    run(&mut client, "CREATE TABLE t (id INT PRIMARY KEY, v LONGTEXT)");
    run(&mut client, "SET GLOBAL borealis_max_transaction_bytes = 2000000");
    run(&mut client, "BEGIN");
    run(&mut client, "INSERT INTO t VALUES (1, REPEAT('a', 1000000))");
    let second = "INSERT INTO t VALUES (2, REPEAT('b', 1000000))";
    let refused = client.query_drop(second).expect_err("it goes beyond the limit").to_string();
    assert!(
        refused.contains("1197") && refused.contains("'borealis_max_transaction_bytes' (2000000)"),
        "{refused}"
    );
    run(&mut client, "SET GLOBAL borealis_max_transaction_bytes = 3000000");
    run(&mut client, second);
    run(&mut client, "COMMIT");
    assert_eq!(query_value(&mut client, "SELECT SUM(LENGTH(v)) FROM t"), 2_000_000);
}

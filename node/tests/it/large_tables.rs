//! Tables that are not in the cache: their statistics, and the size of the cache.

use mysql::Conn;

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, poll, query_value, run};

fn create_table(connection: &mut Conn, name: &str, rows: u32, row_bytes: u32) {
    run(connection, &format!("CREATE TABLE {name} (id INT PRIMARY KEY, kind INT, note TEXT, KEY (kind))"));
    run(connection, &format!("SET cte_max_recursion_depth = {rows}"));
    let numbers =
        format!("WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {rows})");
    run(
        connection,
        &format!("INSERT INTO {name} {numbers} SELECT n, n % 7, REPEAT('x', {row_bytes}) FROM s"),
    );
}

fn table_rows(connection: &mut Conn, name: &str) -> i64 {
    query_value(
        connection,
        &format!("SELECT table_rows FROM information_schema.tables WHERE table_name = '{name}'"),
    )
}

#[test]
fn statistics_reach_other_instances_and_survive_a_restart() {
    for manifest in [TestManifest { instances: 2, ..TestManifest::small() }, TestManifest::multi_master()] {
        let cluster = PlaygroundFixture::up(&manifest, &[]);
        let writers = cluster.write_endpoints();
        let other = writers.get(1).cloned().unwrap_or_else(|| cluster.replica());
        let mut writer = cluster.connect(&writers[0]);
        let tables = [("loaded", 3000), ("analyzed", 2000), ("small", 30)];
        for (name, rows) in tables {
            create_table(&mut writer, name, rows, 200);
        }
        run(&mut writer, "ANALYZE TABLE analyzed");
        run(&mut writer, "ALTER TABLE analyzed FORCE");
        let mut reader = cluster.connect(&other);
        poll(2 * DEFAULT_TIMEOUT, || (table_rows(&mut reader, "loaded") == 3000).then_some(()))
            .expect("the background update");

        cluster.playground(&["down", "--keep-data"]);
        cluster.restart();
        let mut writer = cluster.connect(&writers[0]);
        for (name, rows) in tables {
            assert_eq!(table_rows(&mut writer, name), i64::from(rows), "{name}");
        }
        let cardinality = "SELECT cardinality FROM information_schema.statistics WHERE table_name = 'loaded' AND index_name = 'kind'";
        assert_eq!(query_value(&mut writer, cardinality), 7);
        run(&mut writer, "TRUNCATE loaded");
        assert_eq!(table_rows(&mut writer, "loaded"), 0);
    }
}

#[test]
fn buffer_pool_size_limits_the_cache() {
    let extra_spec = "  parameters: {innodb_buffer_pool_size: 5242880}\n";
    let cluster = PlaygroundFixture::up(&TestManifest { extra_spec, ..TestManifest::small() }, &[]);
    let mut connection = cluster.connect("cluster");
    create_table(&mut connection, "t", 800, 10_000);
    let cached_after_scan = |connection: &mut Conn| {
        assert_eq!(query_value(connection, "SELECT SUM(LENGTH(note)) FROM t"), 8_000_000);
        cluster.cached_bytes(&cluster.writer())
    };
    assert!(cached_after_scan(&mut connection) <= f64::from(5 << 20));
    run(&mut connection, "SET GLOBAL innodb_buffer_pool_size = 64 * 1024 * 1024");
    assert!(cached_after_scan(&mut connection) > 8e6);
}

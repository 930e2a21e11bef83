//! A cluster that has got another UUID or server ID, and follows a fallback that has its earlier transactions.

use mysql::Conn;
use serde_json::{Value, json};

use super::{follow, login_of, require_equal_rows, under_load, wait_for_more_rows, wait_for_status};
use crate::binary_log::position;
use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, poll, query_value, run};
use crate::variables::result;

/// The table has no key, so a repeated transaction causes no error.
const ROWS: &str = "SELECT GROUP_CONCAT(n ORDER BY n) FROM t";
const GTIDS: &str = "  backtrackWindow: 1h\n  parameters: {binlog_format: ROW, gtid_mode: 'ON'}\n";
const ANONYMOUS: &str = "  backtrackWindow: 1h\n  parameters: {binlog_format: ROW}\n";

fn manifest(extra_spec: &'static str) -> TestManifest {
    TestManifest { extra_spec, ..TestManifest::small() }
}

fn end_of_log(cluster: &PlaygroundFixture) -> Value {
    let (file, position) = position(&mut cluster.connect("cluster"));
    json!({ "coordinates": { "file": file, "position": position } })
}

fn wait_for_rows(session: &mut Conn, expected: &str) {
    poll(DEFAULT_TIMEOUT, || (result(session, ROWS) == expected).then_some(()));
    assert_eq!(result(session, ROWS), expected, "{}", result(session, "SHOW REPLICA STATUS"));
}

/// A cluster and the fallback that follows it.
struct FallbackPair {
    cluster: PlaygroundFixture,
    fallback: PlaygroundFixture,
    /// Where the fallback's log starts.
    start: Value,
}

impl FallbackPair {
    fn up(extra_spec: &'static str, fallback_spec: &'static str) -> Self {
        let cluster = PlaygroundFixture::up(&manifest(extra_spec), &[]);
        let fallback = cluster.start_sibling(&manifest(fallback_spec).yaml(), &[]);
        let start = if fallback_spec == GTIDS { json!({ "after_gtids": "" }) } else { end_of_log(&fallback) };
        let pair = Self { cluster, fallback, start };
        pair.let_fallback_follow();
        run(&mut pair.cluster.connect("cluster"), "CREATE TABLE t (n INT)");
        pair
    }

    fn let_fallback_follow(&self) {
        follow(&mut self.fallback.connect("cluster"), &login_of(&self.cluster), &end_of_log(&self.cluster));
    }

    /// Inserts a row, and waits until the fallback has the expected ones.
    fn insert(&self, n: u32, expected: &str) {
        run(&mut self.cluster.connect("cluster"), &format!("INSERT INTO t VALUES ({n})"));
        wait_for_rows(&mut self.fallback.connect("cluster"), expected);
    }

    /// Lets a cluster read the fallback's whole log, and returns a session on it.
    fn replay_on(&self, cluster: &PlaygroundFixture) -> Conn {
        let mut session = cluster.connect("cluster");
        follow(&mut session, &login_of(&self.fallback), &self.start);
        session
    }

    fn restart_with(&self, extra_spec: &'static str) {
        self.cluster.playground(&["down", "--keep-data"]);
        self.cluster.replace_manifest(&manifest(extra_spec).yaml());
        self.cluster.restart();
    }
}

fn check_restores_in_a_row(extra_spec: &'static str, fallback_spec: &'static str) -> FallbackPair {
    let pair = FallbackPair::up(extra_spec, fallback_spec);
    pair.insert(1, "1");
    pair.cluster.playground(&["snapshot", "first"]);
    pair.insert(2, "1,2");
    pair.cluster.playground(&["restore", "first"]);
    pair.let_fallback_follow();
    pair.insert(3, "1,2,3");
    pair.cluster.playground(&["snapshot", "second"]);
    pair.insert(4, "1,2,3,4");
    pair.cluster.playground(&["restore", "second"]);
    pair.let_fallback_follow();
    wait_for_rows(&mut pair.replay_on(&pair.cluster), "1,2,3,4");
    // The rows that the restores have lost do not reach the fallback again.
    pair.insert(5, "1,2,3,4,5");
    run(&mut pair.fallback.connect("cluster"), "INSERT INTO t VALUES (6)");
    wait_for_rows(&mut pair.cluster.connect("cluster"), "1,2,3,4,5,6");
    pair
}

#[test]
fn restored_cluster_applies_only_what_it_lacks_by_gtids() {
    let pair = check_restores_in_a_row(GTIDS, GTIDS);
    let all = result(&mut pair.fallback.connect("cluster"), "SELECT @@gtid_executed");
    let is_subset = format!("SELECT GTID_SUBSET('{all}', @@gtid_executed)");
    assert_eq!(query_value(&mut pair.cluster.connect("cluster"), &is_subset), 1);
}

#[test]
fn restored_cluster_applies_only_what_it_lacks_by_position() {
    check_restores_in_a_row(ANONYMOUS, ANONYMOUS);
}

#[test]
fn transactions_of_an_abandoned_restore_are_applied_only_without_the_log() {
    let pair = FallbackPair::up(ANONYMOUS, ANONYMOUS);
    pair.insert(1, "1");
    pair.cluster.playground(&["snapshot", "first"]);
    pair.cluster.playground(&["restore", "first"]);
    pair.let_fallback_follow();
    pair.insert(2, "1,2");
    pair.cluster.playground(&["restore", "first"]);
    pair.let_fallback_follow();
    let mut session = pair.replay_on(&pair.cluster);
    wait_for_status(&mut session, "Last_SQL_Errno", "13117");
    assert_eq!(result(&mut session, ROWS), "1");
    pair.restart_with("  backtrackWindow: 1h\n");
    let mut session = pair.cluster.connect("cluster");
    run(&mut session, "START REPLICA");
    wait_for_rows(&mut session, "1,2");
    pair.restart_with(ANONYMOUS);
    pair.let_fallback_follow();
    pair.insert(3, "1,2,3");
}

#[test]
fn restored_cluster_that_keeps_its_server_id_applies_only_what_it_lacks() {
    check_restores_in_a_row("  parameters: {binlog_format: ROW, server_id: '77'}\n", ANONYMOUS);
}

#[test]
fn clone_and_exported_snapshot_know_the_transactions_of_their_source() {
    let pair = FallbackPair::up(GTIDS, GTIDS);
    pair.insert(1, "1");
    let file = pair.cluster.data().with_file_name("exported");
    let file = file.to_str().expect("temporary paths are text");
    pair.cluster.playground(&["snapshot", "--export", file]);
    pair.insert(2, "1,2");
    // This copy never turns its log on.
    let seeded = pair.cluster.start_sibling(&TestManifest::small().yaml(), &["--from-snapshot", file]);
    wait_for_rows(&mut pair.replay_on(&seeded), "1,2");
    drop(seeded);

    let clone = pair.cluster.clone_with(&[]);
    pair.insert(3, "1,2,3");
    run(&mut clone.connect("cluster"), "CALL mysql.rds_gtid_purged('')");
    wait_for_rows(&mut pair.replay_on(&clone), "1,2,3");
}

/// The clone has commits that its source numbers only later.
#[test]
fn clone_of_a_busy_cluster_applies_each_transaction_once_by_gtids() {
    let source = PlaygroundFixture::up(&manifest(GTIDS), &[]);
    run(&mut source.connect("cluster"), "CREATE TABLE t (session INT, n INT)");
    let clone = under_load(&source, || {
        wait_for_more_rows(&source);
        source.clone_with(&[])
    });
    follow(&mut clone.connect("cluster"), &login_of(&source), &json!({ "after_gtids": "" }));
    require_equal_rows(&source, &clone);
}

#[test]
fn cluster_knows_its_transactions_with_another_server_id_and_without_its_log() {
    let pair = FallbackPair::up("  parameters: {binlog_format: ROW, server_id: '77'}\n", ANONYMOUS);
    pair.insert(1, "1");
    let mut expected = "1".to_owned();
    for (n, extra_spec) in [(2, "  parameters: {binlog_format: ROW, server_id: '78'}\n"), (3, "")] {
        pair.restart_with(extra_spec);
        let mut fallback = pair.fallback.connect("cluster");
        run(&mut fallback, &format!("STOP REPLICA; INSERT INTO t VALUES ({n})"));
        let mut session = pair.cluster.connect("cluster");
        // The fallback's own rows are anonymous, so they arrive again.
        run(&mut session, "STOP REPLICA; SET sql_log_bin = 0; DELETE FROM t WHERE n > 1");
        follow(&mut session, &login_of(&pair.fallback), &pair.start);
        expected += &format!(",{n}");
        wait_for_rows(&mut session, &expected);
        run(&mut session, "STOP REPLICA");
    }
}

#[test]
fn replication_stops_at_a_transaction_that_a_restored_cluster_may_have() {
    let pair = FallbackPair::up(ANONYMOUS, ANONYMOUS);
    let mut session = pair.cluster.connect("cluster");
    run(&mut session, "XA START 'x'; INSERT INTO t VALUES (1); XA END 'x'; XA PREPARE 'x'");
    pair.cluster.playground(&["snapshot", "prepared"]);
    run(&mut session, "XA COMMIT 'x'");
    pair.insert(2, "1,2");
    pair.cluster.playground(&["restore", "prepared"]);
    let mut session = pair.replay_on(&pair.cluster);
    wait_for_status(&mut session, "Last_SQL_Errno", "13117");
    run(&mut session, "XA COMMIT 'x'; CALL mysql.rds_skip_repl_error");
    wait_for_rows(&mut session, "1,2");
}

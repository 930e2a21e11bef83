//! The rules for unknown outcomes, freshness and liveness in ARCHITECTURE.md, under injected faults.

use std::thread::scope;
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run, sleep,
};

const STORAGE: [&str; 6] =
    ["it-storage-0", "it-storage-1", "it-storage-2", "it-storage-3", "it-storage-4", "it-storage-5"];
/// Longer than a read lease, and shorter than failure detection.
const BRIEF_FAULT: Duration = Duration::from_millis(500);

fn start(manifest: TestManifest) -> PlaygroundFixture {
    let cluster = PlaygroundFixture::up(&TestManifest { instances: 2, ..manifest }, &["--partitionable"]);
    let mut client = cluster.connect(&cluster.write_endpoints()[0]);
    run_all(&mut client, "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0), (2, 0)");
    run(&mut client, "CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id))");
    cluster
}

fn writers(cluster: &PlaygroundFixture) -> [Conn; 2] {
    ["it-0", "it-1"].map(|name| cluster.connect_with_long_timeout(name))
}

fn run_all(client: &mut Conn, statements: &str) {
    statements.split(';').for_each(|statement| run(client, statement));
}

fn apply(cluster: &PlaygroundFixture, command: &str, nodes: &[&str]) {
    cluster.playground(&[&[command], nodes].concat());
}

fn cut_replies(cluster: &PlaygroundFixture, instance: &str, nodes: &[&str]) {
    for node in nodes {
        cluster.playground(&["partition", node, instance, "--one-way"]);
    }
}

#[test]
fn unknown_outcomes_keep_the_protection_of_their_locks() {
    let cluster = start(TestManifest::single_master());
    let [mut a, mut xa, mut b, mut c, mut d] = [(); 5].map(|()| cluster.connect_with_long_timeout("cluster"));
    run_all(&mut a, "DO GET_LOCK('job', 0); SELECT * FROM child; BEGIN; INSERT INTO child VALUES (1)");
    run_all(&mut xa, "XA START 'x'; UPDATE t SET n = 100 WHERE id = 2; XA END 'x'");
    apply(&cluster, "pause", &STORAGE[..3]);
    scope(|threads| {
        let prepare = threads.spawn(|| error_code(&xa.query_drop("XA PREPARE 'x'")));
        let delete = threads.spawn(|| error_code(&b.query_drop("DELETE FROM t WHERE id = 1")));
        let count = threads.spawn(|| {
            assert_eq!(query_value(&mut c, "SELECT GET_LOCK('job', 60)"), 1);
            query_value(&mut c, "SELECT COUNT(*) FROM child")
        });
        assert_eq!(error_code(&a.query_drop("COMMIT")), Some(3024));
        run(&mut a, "DO RELEASE_LOCK('job')");
        assert_eq!(prepare.join().expect("no panic"), Some(3024));
        threads.spawn(|| run(&mut d, "XA ROLLBACK 'x'"));
        sleep(BRIEF_FAULT);
        apply(&cluster, "resume", &STORAGE[..3]);
        assert_eq!(delete.join().expect("no panic"), Some(1451));
        assert_eq!(count.join().expect("no panic"), 1);
    });
    assert!(d.query::<mysql::Row, _>("XA RECOVER").expect("a list").is_empty());
    assert_eq!(query_value(&mut d, "SELECT n FROM t WHERE id = 2 FOR UPDATE NOWAIT"), 0);
}

#[test]
fn table_lock_requested_during_an_outage_blocks_other_instances() {
    let cluster = start(TestManifest { storage: 3, ..TestManifest::multi_master() });
    let [mut a, mut b] = writers(&cluster);
    // This level does not wait for storage before it plans.
    run_all(
        &mut a,
        "SET aurora_mm_session_consistency_level = 'INSTANCE_RAW'; LOCK TABLES t WRITE; UNLOCK TABLES",
    );
    apply(&cluster, "kill", &STORAGE[..3]);
    scope(|threads| {
        threads.spawn(|| run(&mut a, "LOCK TABLES t WRITE"));
        sleep(2 * BRIEF_FAULT);
        apply(&cluster, "start", &STORAGE[..3]);
    });
    run(&mut b, "SET lock_wait_timeout = 1");
    assert!(matches!(error_code(&b.query_drop("UPDATE t SET n = 1")), Some(1205 | 1213)));
}

#[test]
fn lagging_instance_uses_acknowledged_rows_programs_and_privileges() {
    let cluster = start(TestManifest { storage: 3, ..TestManifest::multi_master() });
    let [mut a, mut b] = writers(&cluster);
    run_all(
        &mut a,
        "CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1; CREATE USER u IDENTIFIED BY 'u'; GRANT SELECT, INSERT ON t TO u",
    );
    let mut user = Conn::new(cluster.address("it-1").user(Some("u")).pass(Some("u"))).expect("a login");
    let [mut inserter, mut reader, mut caller] = [(); 3].map(|()| cluster.connect("it-1"));
    run_all(&mut caller, "CREATE PROCEDURE p() DO 1; CALL p()");
    run(&mut user, "SELECT * FROM t");
    run_all(
        &mut b,
        "SELECT f(); INSERT INTO child VALUES (1); CREATE TABLE wide (a INT); SELECT * FROM wide",
    );
    run(&mut b, "CREATE TEMPORARY TABLE scratch SELECT 7 AS n");
    cluster.playground(&["partition", "it-1", "--refuse"]);
    run_all(
        &mut a,
        "INSERT INTO t VALUES (3, 0); REVOKE SELECT ON t FROM u; ALTER TABLE wide ADD b INT; TRUNCATE wide",
    );
    run_all(&mut a, "DROP PROCEDURE p; DROP FUNCTION f; CREATE FUNCTION f() RETURNS INT NO SQL RETURN 2");
    run_all(&mut b, "SELECT 1; SHOW STATUS; ROLLBACK");
    scope(|threads| {
        threads.spawn(|| run(&mut inserter, "INSERT INTO child VALUES (3)"));
        threads.spawn(|| assert_eq!(error_code(&caller.query_drop("CALL p()")), Some(1305)));
        threads.spawn(|| run(&mut reader, "SELECT b FROM wide"));
        threads.spawn(|| assert_eq!(query_value(&mut b, "SELECT f()"), 2));
        threads.spawn(|| assert_eq!(error_code(&user.query_drop("SELECT * FROM t")), Some(1142)));
        sleep(BRIEF_FAULT);
        cluster.playground(&["heal"]);
    });
    assert_eq!(query_value(&mut b, "SELECT n FROM scratch"), 7);
}

#[test]
fn instance_that_cannot_commit_loses_its_locks() {
    let extra_spec = "  parameters: {borealis_row_locks: CLUSTER}\n";
    let cluster = start(TestManifest { extra_spec, ..TestManifest::multi_master() });
    for nodes in [&STORAGE[3..], &STORAGE[..]] {
        let [mut a, mut b] = writers(&cluster);
        run_all(&mut a, "DO GET_LOCK('job', 60); BEGIN; UPDATE t SET n = n + 100");
        cut_replies(&cluster, "it-0", nodes);
        assert_eq!(query_value(&mut b, "SELECT GET_LOCK('job', 15)"), 1);
        run_all(
            &mut b,
            "SET innodb_lock_wait_timeout = 15; UPDATE t SET n = n + 1; LOCK TABLES t WRITE; UNLOCK TABLES",
        );
        cluster.playground(&["heal"]);
        a.query_drop("COMMIT").expect_err("the session has lost its locks");
    }
    assert_eq!(query_value(&mut cluster.connect("it-0"), "SELECT MAX(n) FROM t"), 2);
}

#[test]
fn schema_change_of_a_frozen_instance_is_rolled_back() {
    let cluster = start(TestManifest { storage: 3, ..TestManifest::multi_master() });
    let [mut a, mut b] = writers(&cluster);
    for power in 1..10 {
        run(&mut a, &format!("INSERT INTO t SELECT id + (1 << {power}), n FROM t"));
    }
    let mut second = cluster.connect_with_long_timeout("it-0");
    run_all(&mut second, "CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (1)");
    // Slow disks keep the change running until the instance is frozen.
    run(
        &mut a,
        "ALTER SYSTEM SIMULATE 100 PERCENT DISK CONGESTION BETWEEN 400 AND 400 MILLISECONDS FOR INTERVAL 8 SECOND",
    );
    run(&mut b, "SET lock_wait_timeout = 1");
    scope(|threads| {
        threads.spawn(|| run(&mut a, "ALTER TABLE t MODIFY n VARCHAR(20), ADD INDEX (n)"));
        let is_blocked =
            || (error_code(&b.query_drop("DELETE FROM t WHERE id = 0")) == Some(1205)).then_some(());
        poll(DEFAULT_TIMEOUT, is_blocked).expect("the change blocks writers");
        cluster.playground(&["pause", "it-0"]);
        run(&mut b, "SET lock_wait_timeout = 15");
        let inserted = b.query_drop("INSERT INTO t VALUES (0, 5)");
        cluster.playground(&["resume", "it-0"]);
        inserted.expect("the table is writable again");
        // The resumed change must not take this statement's claim on the table for its own.
        run(&mut second, "ALTER TABLE orders ADD FOREIGN KEY (id) REFERENCES t (id)");
    });
    assert_eq!(query_value(&mut b, "SELECT COUNT(*) FROM t"), 1025);
    assert_eq!(query_value(&mut b, "SELECT COUNT(*) FROM t WHERE n = '5'"), 1);
}

#[test]
fn schema_change_gets_its_turn_while_another_instance_alters_the_table_without_pause() {
    let cluster = start(TestManifest { storage: 3, ..TestManifest::multi_master() });
    let [mut a, mut b] = writers(&cluster);
    scope(|threads| {
        let migration = threads.spawn(|| {
            (0..5).for_each(|step| run(&mut b, &format!("ALTER TABLE t ADD c{step} INT, ADD KEY (c{step})")));
        });
        let rebuild = || {
            run(&mut a, "ALTER TABLE t FORCE");
            migration.is_finished().then_some(())
        };
        poll(DEFAULT_TIMEOUT, rebuild).expect("the migration ends");
    });
    assert_eq!(
        query_value(&mut a, "SELECT COUNT(*) FROM t FORCE INDEX (c0) WHERE c0 IS NULL AND c4 IS NULL"),
        2
    );
}

#[test]
fn write_that_waits_for_a_change_which_waits_for_its_transaction_is_a_deadlock() {
    let cluster = start(TestManifest { storage: 3, ..TestManifest::multi_master() });
    let [mut writer, mut changer] = ["it-0"; 2].map(|name| cluster.connect_with_long_timeout(name));
    run_all(&mut writer, "CREATE TABLE grandchild (id INT, FOREIGN KEY (id) REFERENCES child (id))");
    // The insert depends on the definition of `child`, which the rename must update.
    run_all(&mut writer, "INSERT INTO child VALUES (1); BEGIN; INSERT INTO grandchild VALUES (1)");
    scope(|threads| {
        threads.spawn(|| run(&mut changer, "ALTER TABLE t RENAME COLUMN id TO k, ADD INDEX (n)"));
        let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE '%metadata lock'";
        poll(DEFAULT_TIMEOUT, || (query_value(&mut writer, waiting) == 1).then_some(()))
            .expect("the change waits");
        assert_eq!(error_code(&writer.query_drop("INSERT INTO child VALUES (2)")), Some(1213));
    });
}

#[test]
fn writer_without_a_write_quorum_is_replaced() {
    let cluster = start(TestManifest::single_master());
    for nodes in [&STORAGE[3..], &STORAGE[..]] {
        let (writer, replica) = (cluster.writer(), cluster.replica());
        cut_replies(&cluster, &writer, nodes);
        let write = || Conn::new(cluster.address(&replica)).ok()?.query_drop("UPDATE t SET n = n + 1").ok();
        poll(Duration::from_secs(20), write).expect("the replica takes over");
        cluster.playground(&["heal"]);
        cluster.wait_for_replica(&writer);
        cluster.wait_until_ready();
    }
}

#[test]
fn expired_snapshot_fails_only_its_own_transaction() {
    let cluster = start(TestManifest { storage: 3, ..TestManifest::multi_master() });
    let [mut a, mut idle] = writers(&cluster);
    run_all(&mut a, "CREATE TABLE cold (id INT PRIMARY KEY); INSERT INTO cold VALUES (1)");
    run_all(&mut idle, "BEGIN; SELECT * FROM t");
    cluster.playground(&["partition", "it-1", "--refuse"]);
    run(&mut a, "UPDATE t SET n = 1");
    // The storage nodes keep a disconnected instance's row versions for ten seconds.
    sleep(Duration::from_secs(13));
    run(&mut a, "UPDATE t SET n = 2");
    cluster.playground(&["heal"]);
    assert_eq!(query_value(&mut cluster.connect("it-1"), "SELECT COUNT(*) FROM cold"), 1);
    assert_eq!(error_code(&idle.query_drop("SELECT * FROM t")), Some(1213));
}

//! Single-master clusters: one writer, replicas and failover.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, instance, members, name_of, poll,
    query_value, retry_on_cpu_steal, rounds, run,
};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table, median_and_worst};

/// Injects one fault into the writer under load, and waits until the cluster is healthy again. Returns the
/// write outage.
fn measure_writer_outage(cluster: &PlaygroundFixture, client: u64, fault: &str, repair: &str) -> Duration {
    let writer = cluster.writer();
    let load = WriteLoad::start(cluster.address("cluster"), client);
    load.wait_for_writes(50);
    let begin = Instant::now();
    cluster.playground(&[fault, &writer]);
    cluster.wait_for_another_writer(&writer);
    load.wait_for_writes(50);
    let end = Instant::now();
    cluster.playground(&[repair, &writer]);
    cluster.wait_for_replica(&writer);
    load.wait_for_writes(50);
    let refused = cluster.connect(&writer).query_drop("INSERT INTO journal VALUES (0, 'on a replica')");
    assert_eq!(error_code(&refused), Some(1290), "{refused:?}");
    let load_result = load.stop();
    // Drivers keep using a connection unless the error says that it is closed.
    let misleading_error = load_result
        .failures
        .iter()
        .find(|text| text.contains("read-only") || text.contains("Server shutdown"));
    assert_eq!(misleading_error, None, "{:?}", load_result.failures);
    let recovery = load_result.longest_outage(&(begin..end));
    println!("{fault} {writer}: {} writes, {recovery:?} until the next one", load_result.acknowledged.len());
    assert_no_lost_rows(cluster, "cluster", &load_result);
    cluster.wait_until_ready();
    recovery
}

/// An instance's first reads must not request a snapshot that storage has long since discarded.
#[test]
fn restarted_instance_is_ready_quickly_without_write_load() {
    const SOON: Duration = Duration::from_secs(5);
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    create_table(&mut cluster.connect("cluster"));
    for _ in 0..rounds(4, 20) {
        // Restart a replica first. It takes over while the writer restarts.
        for name in [cluster.replica(), cluster.writer()] {
            cluster.playground(&["stop", &name]);
            let begin = Instant::now();
            cluster.playground(&["start", &name]);
            cluster.wait_until_ready();
            let took = begin.elapsed();
            assert!(took < SOON, "{name} was ready after {took:?}");
        }
    }
}

fn check_writer_failure(fault: &str, repair: &str) {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    create_table(&mut cluster.connect("cluster"));
    let clients = 1..=u64::try_from(rounds(3, 20)).expect("few rounds");
    let all = clients.map(|client| measure_writer_outage(&cluster, client, fault, repair)).collect();
    println!("{fault}: without an acknowledged write from the fault on {}", median_and_worst(all));
}

#[test]
fn the_cluster_endpoint_accepts_writes_again_after_the_writer_was_killed() {
    check_writer_failure("kill", "start");
}

#[test]
fn the_cluster_endpoint_accepts_writes_again_after_the_writer_was_stopped() {
    check_writer_failure("stop", "start");
}

#[test]
fn the_cluster_endpoint_accepts_writes_again_after_the_writer_froze() {
    check_writer_failure("pause", "resume");
}

/// Tests Aurora's fault injection queries: a lagging replica, disk failures for the writer, and a writer
/// crash.
#[test]
fn alter_system_injects_aurora_faults() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let (old, behind) = (cluster.writer(), cluster.replica());
    let mut writer = cluster.connect("cluster");
    run(&mut writer, "CREATE TABLE t (id INT PRIMARY KEY)");
    run(
        &mut writer,
        &format!(
            "ALTER SYSTEM SIMULATE 100 PERCENT READ REPLICA FAILURE TO '{behind}' FOR INTERVAL 4 SECOND"
        ),
    );
    let mut replica = cluster.connect(&behind);
    // The first row may still be replicated together with the fault request.
    let seen_after = [1, 2].map(|id| {
        run(&mut writer, &format!("INSERT INTO t VALUES ({id})"));
        let began = Instant::now();
        poll(DEFAULT_TIMEOUT, || (query_value(&mut replica, "SELECT COUNT(*) FROM t") == id).then_some(()))
            .expect("it is seen");
        began.elapsed()
    });
    assert!(seen_after.iter().any(|time| *time > Duration::from_secs(1)), "{seen_after:?}");

    let fails =
        |disks: &str| format!("ALTER SYSTEM SIMULATE 100 PERCENT DISK FAILURE {disks} FOR INTERVAL 5 SECOND");
    let unknown = writer.query_drop(fails("IN DISK 6"));
    assert_eq!(error_code(&unknown), Some(1105), "{unknown:?}");
    run(&mut writer, &fails("IN DISK 0"));
    run(&mut writer, "INSERT INTO t VALUES (3)");
    run(&mut writer, &fails(""));
    cluster.wait_for_another_writer(&old);

    let next = cluster.writer();
    cluster.connect(&next).query_drop("ALTER SYSTEM CRASH").expect_err("the crashed writer cannot respond");
    cluster.wait_for_another_writer(&next);
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT COUNT(*) FROM t"), 3);
    cluster.wait_until_ready();
}

/// Returns each replica and its reported lag in milliseconds, as shown by the writer.
fn reported_lags(connection: &mut Conn) -> Vec<(String, Option<f64>)> {
    connection
        .query(
            "SELECT server_id, replica_lag_in_milliseconds FROM information_schema.replica_host_status \
             WHERE session_id <> 'MASTER_SESSION_ID'",
        )
        .expect("it reads")
}

/// Measures the lag both as the replicas report it and as the time until an acknowledged row is visible on a
/// replica.
#[test]
fn replica_lag_is_low_under_load_and_is_reported() {
    retry_on_cpu_steal(check_replica_lag);
}

fn check_replica_lag() {
    const SAMPLES: usize = 30;
    const ROWS: u64 = 300;
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let mut writer = cluster.connect("cluster");
    create_table(&mut writer);
    let loads: Vec<WriteLoad> =
        (1..=4).map(|client| WriteLoad::start(cluster.address("cluster"), client)).collect();
    let mut samples: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let enough = poll(DEFAULT_TIMEOUT, || {
        for (replica, lag) in reported_lags(&mut writer) {
            let load_result = samples.entry(replica).or_default();
            // A replica measures its lag twice a second, so a repeated value is not a new sample.
            load_result.extend(lag.filter(|lag| load_result.last() != Some(lag)));
        }
        (samples.len() == 2 && samples.values().all(|lags| lags.len() >= SAMPLES)).then_some(())
    });
    for (replica, lags) in &samples {
        let lags = lags.iter().map(|lag| Duration::from_secs_f64(lag / 1_000.0)).collect();
        println!("{replica} reports a lag under load of {}", median_and_worst(lags));
    }
    assert!(enough.is_some(), "too few reports: {samples:?}");
    assert!(samples.values().flatten().all(|lag| (0.0..1_000.0).contains(lag)), "{samples:?}");
    let name = cluster.replica();
    let page = cluster.http(&name, "/metrics");
    assert!(page.contains("borealis_node_replica_lag_seconds"), "{page}");

    let mut replica = cluster.connect(&name);
    let mut lags = Vec::new();
    for id in 1..=ROWS {
        run(&mut writer, &format!("INSERT INTO journal VALUES ({id}, 'awaited')"));
        let acknowledged = Instant::now();
        let query = format!("SELECT COUNT(*) FROM journal WHERE id = {id}");
        while query_value(&mut replica, &query) == 0 {
            assert!(acknowledged.elapsed() < DEFAULT_TIMEOUT, "row {id} never arrived");
        }
        lags.push(acknowledged.elapsed());
    }
    println!("a row is visible on a replica after its acknowledgement: {}", median_and_worst(lags));
    loads.into_iter().for_each(|load| drop(load.stop()));
}

#[test]
fn prepared_xa_transaction_can_be_committed_after_failover() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let mut connection = cluster.connect("cluster");
    create_table(&mut connection);
    for statement in [
        "INSERT INTO journal VALUES (1, 'old'), (2, 'old')",
        "XA START 'x'",
        "UPDATE journal SET body = 'new' WHERE id = 1",
        "XA END 'x'",
        "XA PREPARE 'x'",
    ] {
        run(&mut connection, statement);
    }
    let writer = cluster.writer();
    cluster.playground(&["kill", &writer]);
    cluster.wait_for_another_writer(&writer);
    let mut connection = cluster.connect("cluster");
    run(&mut connection, "SET innodb_lock_wait_timeout = 1");
    run(&mut connection, "UPDATE journal SET body = 'newer' WHERE id = 2");
    let waits = connection.query_drop("UPDATE journal SET body = 'newer' WHERE id = 1");
    assert_eq!(error_code(&waits), Some(1205), "it is still locked");
    let prepared: Vec<(u32, u32, u32, String)> = connection.query("XA RECOVER").expect("it reads");
    assert_eq!(prepared, [(1, 1, 0, "x".to_owned())]);
    run(&mut connection, "XA COMMIT 'x'");
    assert_eq!(
        query_value(&mut connection, "SELECT COUNT(*) FROM journal WHERE body IN ('new', 'newer')"),
        2
    );
    assert_eq!(error_code(&connection.query_drop("XA COMMIT 'x'")), Some(1397));
}

#[test]
fn planned_failover_promotes_the_named_instance() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    for _ in 0..2 {
        let state = cluster.status();
        let replicas = members(&state, "instances").filter(|one| one["role"] == "reader").map(name_of);
        let to = replicas.last().expect("two replicas");
        cluster.playground(&["failover", &to]);
        cluster.wait_for("the named writer", |state| instance(state, &to)["role"] == "writer");
        cluster.wait_until_ready();
    }
    let refused = cluster.try_playground(&["failover", &cluster.writer()]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("already the writer"), "{refused:?}");
}

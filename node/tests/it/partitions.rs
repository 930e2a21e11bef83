//! Network partitions, injected by the playground's fault proxies.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use mysql::Conn;
use mysql::prelude::Queryable;
use serde_json::Value;

use crate::harness::{PlaygroundFixture, TestManifest, members, name_of, query_value, run};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table};

/// How long a partitioned writer may keep serving reads: its lease, plus slack for a busy host.
const LEASE_AND_SLACK: Duration = Duration::from_millis(2_500);
/// Interval between reads on the old writer.
const READ_INTERVAL: Duration = Duration::from_millis(5);

/// Reads in a loop until the connection closes. Returns the time of the last response.
fn read_until_closed(mut connection: Conn, stop: &mpsc::Receiver<()>) -> Instant {
    let mut last = Instant::now();
    while stop.recv_timeout(READ_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let read: mysql::Result<Option<i64>> = connection.query_first("SELECT COUNT(*) FROM journal");
        match read {
            Ok(_) => last = Instant::now(),
            Err(_) => return last,
        }
    }
    last
}

fn check_writer_partition(more: &[&str]) {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &["--partitionable"]);
    create_table(&mut cluster.connect("cluster"));
    let writer = cluster.writer();
    let load = WriteLoad::start(cluster.address("cluster"), 1);
    load.wait_for_writes(50);
    let mut old = cluster.connect(&writer);
    // This loads the rows into the writer's cache, so only the lease can stop later reads.
    query_value(&mut old, "SELECT COUNT(*) FROM journal");
    let (stop, stopped) = mpsc::channel();
    let reader = std::thread::spawn(move || read_until_closed(old, &stopped));

    let partitioned_at = Instant::now();
    cluster.playground(&[&["partition", &writer], more].concat());
    assert!(cluster.status()["cuts"].as_array().is_some_and(|cuts| cuts.len() >= 6), "{}", cluster.status());
    cluster.wait_for_another_writer(&writer);
    load.wait_for_writes(50);
    cluster.playground(&["heal"]);
    cluster.wait_for_replica(&writer);
    load.wait_for_writes(50);
    // The demotion has closed the connection. The stop signal only matters if the test fails.
    stop.send(()).ok();
    let late = reader.join().expect("it does not panic").saturating_duration_since(partitioned_at);
    assert!(late < LEASE_AND_SLACK, "the old writer served a read {late:?} after the partition");
    let load_result = load.stop();
    load_result.print_summary(&format!("cut {more:?}"));
    assert_no_lost_rows(&cluster, "cluster", &load_result);
    cluster.wait_until_ready();
}

#[test]
fn silently_partitioned_writer_stops_reading_and_is_replaced() {
    check_writer_partition(&[]);
}

#[test]
fn disconnected_writer_stops_reading_and_is_replaced() {
    check_writer_partition(&["--refuse"]);
}

#[test]
fn one_way_partitioned_writer_stops_reading_and_is_replaced() {
    check_writer_partition(&["--one-way"]);
}

#[test]
fn partitioned_storage_node_catches_up_and_rejoins_the_quorum() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &["--partitionable"]);
    create_table(&mut cluster.connect("cluster"));
    let nodes: Vec<String> = members(&cluster.status(), "storage").map(name_of).collect();
    let load = WriteLoad::start(cluster.address("cluster"), 1);
    load.wait_for_writes(50);
    cluster.playground(&["partition", &nodes[0]]);
    load.wait_for_writes(300);
    cluster.playground(&["heal", &nodes[0]]);
    cluster.wait_until_ready();
    // Kill two other nodes, so that every write needs the node that was partitioned.
    for node in &nodes[1..3] {
        cluster.playground(&["kill", node]);
    }
    load.wait_for_writes(100);
    let load_result = load.stop();
    load_result.assert_no_failures("a storage node cut off");
    // An instance with an empty cache reads from storage, and this may be the only node in its zone.
    let reader = cluster.replica();
    cluster.playground(&["kill", &reader]);
    cluster.playground(&["start", &reader]);
    let mut connection = cluster.connect(&reader);
    run(&mut connection, "SET SESSION aurora_replica_read_consistency = 'GLOBAL'");
    let count = query_value(&mut connection, "SELECT COUNT(*) FROM journal");
    assert!(
        usize::try_from(count).is_ok_and(|count| count >= load_result.acknowledged.len()),
        "{count} rows"
    );
    assert_no_lost_rows(&cluster, "cluster", &load_result);
}

#[test]
fn partition_without_partitionable_flag_fails_with_a_hint() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let refused = cluster.try_playground(&["partition", "it-0"]);
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && said.contains("up --partitionable"), "{said}");
    assert_eq!(cluster.status()["cuts"], Value::Null);
}

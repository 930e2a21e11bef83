//! Auto-pause in the playground.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::harness::{PlaygroundFixture, TestManifest, members, poll, query_value, run};

fn up(mode: &'static str) -> PlaygroundFixture {
    let extra_spec = "  autoPause: {after: 1s}\n";
    PlaygroundFixture::up(&TestManifest { mode, instances: 2, storage: 3, extra_spec }, &[])
}

fn wait_until_paused(cluster: &PlaygroundFixture) {
    let state = cluster.wait_for("the pause", |state| state["auto_pause"]["stage"] == "Paused");
    assert!(members(&state, "instances").all(|one| one["pid"] == Value::Null), "{state}");
    assert_eq!(cluster.printed_status()["health"]["state"], "healthy");
}

#[test]
fn idle_single_master_cluster_pauses_and_a_connection_resumes_it() {
    let cluster = up("SingleMaster");
    let mut connection = cluster.connect("cluster");
    let writer = cluster.writer();
    run(&mut connection, "CREATE TABLE kept (id INT PRIMARY KEY)");
    run(&mut connection, "BEGIN");
    run(&mut connection, "INSERT INTO kept VALUES (7)");
    let has_paused = || (cluster.status()["auto_pause"]["stage"] != "Active").then_some(());
    assert_eq!(poll(Duration::from_millis(1_500), has_paused), None, "an open connection prevents a pause");
    run(&mut connection, "COMMIT");
    drop(connection);

    wait_until_paused(&cluster);
    cluster.playground(&["snapshot", "paused"]);
    assert_eq!(cluster.status()["auto_pause"]["stage"], "Paused", "a snapshot needs no instance");
    let mut connection = mysql::Conn::new(cluster.address("reader")).expect("the first attempt succeeds");
    assert_eq!(query_value(&mut connection, "SELECT id FROM kept WHERE @@innodb_read_only"), 7);
    assert_eq!(cluster.writer(), writer);
    drop(connection);

    wait_until_paused(&cluster);
    cluster.playground(&["failover"]);
    assert_ne!(cluster.writer(), writer);
}

#[test]
fn connection_to_an_instance_resumes_a_multi_master_cluster() {
    let cluster = up("MultiMaster");
    run(&mut cluster.connect("it-0"), "CREATE TABLE kept AS SELECT 7 AS id");
    wait_until_paused(&cluster);
    let mut connection = mysql::Conn::new(cluster.address("it-1")).expect("the first attempt succeeds");
    assert_eq!(query_value(&mut connection, "SELECT id FROM kept"), 7);
}

#[test]
fn realism_makes_a_resume_slow() {
    let cluster = up("MultiMaster");
    assert!(cluster.playground(&["realism", "resumeSeconds=3"]).contains("resumeSeconds=3"));
    wait_until_paused(&cluster);
    let began = Instant::now();
    mysql::Conn::new(cluster.address("it-0")).expect("the first attempt succeeds");
    assert!(began.elapsed() >= Duration::from_secs(3), "{:?}", began.elapsed());
}

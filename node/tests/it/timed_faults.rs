//! Faults with a duration, which the nodes apply to themselves.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, instance, poll, query_value, run, signal,
};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table};

const CLIENT_TIMEOUT: Duration = Duration::from_secs(1);

fn connect_with_timeout(cluster: &PlaygroundFixture, endpoint: &str) -> Conn {
    Conn::new(cluster.address(endpoint).read_timeout(Some(CLIENT_TIMEOUT))).expect("the instance is ready")
}

/// Runs a statement, and describes how it ended.
fn outcome(connection: &mut Conn, statement: &str) -> &'static str {
    let started = Instant::now();
    match connection.query_drop(statement) {
        Ok(()) => "ok",
        Err(mysql::Error::MySqlError(_)) => "error",
        Err(_) if started.elapsed() >= CLIENT_TIMEOUT => "no response",
        Err(_) => "closed",
    }
}

#[test]
fn each_fault_holds_against_open_connections_while_the_other_writers_continue() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    create_table(&mut cluster.connect("it-1"));
    run(&mut cluster.connect("it-0"), "CREATE TABLE probe (id INT AUTO_INCREMENT PRIMARY KEY)");
    let load = WriteLoad::start(cluster.address("it-1"), 1);
    for (command, kind, ping) in [
        ("keep-down", "keep-down", "closed"),
        ("freeze", "freeze", "no response"),
        ("isolate", "isolate", "ok"),
        ("isolate --direction inbound", "isolate-inbound", "ok"),
        ("isolate --direction outbound", "isolate-outbound", "ok"),
    ] {
        let [mut idle, mut writing] = [(); 2].map(|()| connect_with_timeout(&cluster, "it-0"));
        cluster.playground(&format!("break {command} it-0 --for 1h").split(' ').collect::<Vec<_>>());
        assert_eq!(outcome(&mut idle, "DO 1"), ping, "{command}");
        assert_ne!(outcome(&mut writing, "INSERT INTO probe VALUES ()"), "ok", "{command}");
        load.wait_for_writes(20);
        let status = cluster.printed_status();
        assert_eq!(
            (&status["faults"]["it-0"]["kind"], &status["health"]["state"]),
            (&kind.into(), &"degraded".into())
        );

        assert!(cluster.playground(&["break", "heal"]).starts_with("it-0 is no longer"));
        cluster.wait_until_ready();
        let has_written = || cluster.connect("it-0").query_drop("INSERT INTO probe VALUES ()").ok();
        assert!(poll(DEFAULT_TIMEOUT, has_written).is_some(), "{command}");
    }
    assert_no_lost_rows(&cluster, "it-0", &load.stop());
}

#[test]
fn frozen_writer_is_replaced_and_stays_frozen_across_a_restart_until_the_time_is_up() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    create_table(&mut cluster.connect("cluster"));
    let (writer, load) = (cluster.writer(), WriteLoad::start(cluster.address("cluster"), 1));
    load.wait_for_writes(20);
    cluster.playground(&["break", "freeze", "--for", "1h"]);
    cluster.wait_for_another_writer(&writer);
    load.wait_for_writes(20);

    assert!(
        !cluster.try_playground(&["break", "heal", "writer"]).status.success(),
        "another instance is the writer now"
    );

    let pid = instance(&cluster.status(), &writer)["pid"].clone();
    signal("QUIT", &[pid.to_string()]);
    cluster.wait_for("a new process that is frozen too", |status| {
        let old_writer = instance(status, &writer);
        old_writer["pid"] != pid && old_writer["state"] == "paused"
    });
    assert!(cluster.http(&writer, "/livez").contains(" 200 "));

    cluster.playground(&["break", "keep-down", &writer, "--for", "3s"]);
    let until = cluster.status()["faults"][&writer]["until"].as_u64();
    cluster.wait_for_replica(&writer);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    assert!(until.is_none_or(|until| now >= Duration::from_millis(until)), "the fault ended early");
    assert!(cluster.status()["faults"].is_null());
    assert_no_lost_rows(&cluster, &writer, &load.stop());
}

#[test]
fn statement_of_a_frozen_instance_finishes_when_the_freeze_ends() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut connection = cluster.connect("it-0");
    let started = Instant::now();
    cluster.playground(&["break", "freeze", "it-0", "--for", "3s"]);
    assert_eq!(query_value(&mut connection, "SELECT 7"), 7);
    assert!(started.elapsed() >= Duration::from_secs(3));

    // The commands for processes end the matching fault, and no fault outlasts the playground.
    for (fault, command) in [("freeze", "resume"), ("keep-down", "start")] {
        cluster.playground(&["break", fault, "it-0", "--for", "1h"]);
        cluster.playground(&[command, "it-0"]);
        cluster.wait_until_ready();
    }
    cluster.playground(&["break", "freeze", "zone-1", "--for", "1h"]);
    cluster.playground(&["down", "--keep-data"]);
    cluster.restart();
    for (arguments, message) in [("it-0 it-9", "unknown process \"it-9\""), ("it-0 --for 60", "with a unit")]
    {
        let output =
            cluster.try_playground(&format!("break freeze {arguments}").split(' ').collect::<Vec<_>>());
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(message),
            "{arguments}"
        );
    }
    assert!(cluster.status()["faults"].is_null());
}

#[test]
fn storage_nodes_with_a_fault_do_not_count_toward_the_quorum() {
    let manifest = TestManifest { instances: 2, ..TestManifest::small() };
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    create_table(&mut cluster.connect("cluster"));
    run(&mut cluster.connect("cluster"), "CREATE TABLE probe (id INT AUTO_INCREMENT PRIMARY KEY)");
    let load = WriteLoad::start(cluster.address("cluster"), 1);
    for second in ["isolate --direction inbound", "isolate --direction outbound", "freeze"] {
        // This zone has no instance.
        cluster.playground(&["break", "keep-down", "zone-3", "--for", "1h"]);
        load.wait_for_writes(20);
        let mut connection = connect_with_timeout(&cluster, "cluster");
        cluster.playground(&format!("break {second} it-storage-0 --for 1h").split(' ').collect::<Vec<_>>());
        assert_ne!(outcome(&mut connection, "INSERT INTO probe VALUES ()"), "ok", "{second}");
        assert_eq!(cluster.printed_status()["health"]["state"], "unavailable", "{second}");
        cluster.playground(&["break", "heal", "it-storage-0"]);
        load.wait_for_writes(20);
        cluster.playground(&["break", "heal"]);
        cluster.wait_until_ready();
    }

    let replica = cluster.replica();
    let mut forwarding = cluster.connect(&replica);
    run(&mut forwarding, "SET aurora_replica_read_consistency = 'EVENTUAL'");
    run(&mut forwarding, "INSERT INTO probe VALUES ()");
    cluster.playground(&["break", "isolate", &replica, "--direction", "outbound"]);
    assert!(error_code(&forwarding.query_drop("INSERT INTO probe VALUES ()")).is_some());
    assert_no_lost_rows(&cluster, "cluster", &load.stop());
}

//! Storage node failures, and a crash of the whole cluster.

use std::time::Instant;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, members, name_of, poll, query_value, signal,
};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table};

/// The error message for a write when three of six storage nodes are down.
const NO_QUORUM_MESSAGE: &str = "no write quorum: 3 of 6 storage nodes are connected and 4 are needed";

/// Kills zone-1 under load and asserts that no write fails. Returns the name of a storage node in another
/// zone.
fn kill_zone(cluster: &PlaygroundFixture, endpoint: &str) -> String {
    create_table(&mut cluster.connect(endpoint));
    let state = cluster.status();
    let (zone, others): (Vec<_>, Vec<_>) =
        members(&state, "storage").partition(|one| one["zone"] == "zone-1");
    assert_eq!((zone.len(), others.len()), (2, 4));
    let load = WriteLoad::start(cluster.address(endpoint), 1);
    load.wait_for_writes(50);
    zone.into_iter().for_each(|one| drop(cluster.playground(&["kill", &name_of(one)])));
    load.wait_for_writes(200);
    let load_result = load.stop();
    load_result.assert_no_failures("zone killed");
    assert_no_lost_rows(cluster, endpoint, &load_result);
    name_of(others[0])
}

fn insert(connection: &mut Conn, id: i64) -> mysql::Result<()> {
    connection.query_drop(format!("INSERT INTO journal VALUES ({id}, 'without a quorum')"))
}

fn count(cluster: &PlaygroundFixture, endpoint: &str, id: i64) -> i64 {
    query_value(&mut cluster.connect(endpoint), &format!("SELECT COUNT(*) FROM journal WHERE id = {id}"))
}

#[test]
fn write_without_quorum_fails_with_1030_or_resumes_with_the_quorum() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let third = kill_zone(&cluster, "cluster");
    let mut connection = cluster.connect_with_long_timeout("cluster");
    cluster.playground(&["kill", &third]);
    // On a busy host, the writer may propose the first write before it notices the lost quorum.
    let under_way = insert(&mut connection, -3);
    assert!(matches!(error_code(&under_way), Some(1030 | 3024)), "{under_way:?}");
    let began = Instant::now();
    let failed = insert(&mut connection, -1);
    println!("without a quorum a write fails after {:?}: {failed:?}", began.elapsed());
    assert_eq!(error_code(&failed), Some(1030), "{failed:?}");
    assert!(failed.is_err_and(|error| error.to_string().contains(NO_QUORUM_MESSAGE)));
    let rows = query_value(&mut connection, "SELECT COUNT(*) FROM journal WHERE id = -1");
    assert_eq!(rows, 0, "reads go on, and a write that failed with 1030 never happened");

    let writer = std::thread::spawn(move || insert(&mut connection, -2));
    let mut witness = cluster.connect("cluster");
    let waiting =
        "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'INSERT INTO journal%'";
    poll(DEFAULT_TIMEOUT, || (query_value(&mut witness, waiting) == 1).then_some(()))
        .expect("the write is under way");
    cluster.playground(&["start", &third]);
    writer.join().expect("the client does not panic").expect("the write goes on");
    assert_eq!((count(&cluster, "cluster", -1), count(&cluster, "cluster", -2)), (0, 1));
}

/// A frozen storage node is only detected after a while. A write proposed before then may or may not have
/// been accepted by a quorum.
#[test]
fn write_with_unknown_outcome_fails_with_3024_and_is_atomic() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let third = kill_zone(&cluster, "it-0");
    let mut connection = cluster.connect_with_long_timeout("it-0");
    // Load the rows into the cache. Otherwise the write would first read them, possibly from the frozen node.
    assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM journal WHERE id = -1"), 0);
    cluster.playground(&["pause", &third]);
    let began = Instant::now();
    let failed = insert(&mut connection, -1);
    println!("a write under way fails after {:?}: {failed:?}", began.elapsed());
    assert_eq!(error_code(&failed), Some(3024), "{failed:?}");
    assert!(failed.is_err_and(|error| error.to_string().contains(NO_QUORUM_MESSAGE)));
    cluster.playground(&["resume", &third]);
    let again = poll(DEFAULT_TIMEOUT, || insert(&mut cluster.connect_with_long_timeout("it-0"), -2).ok());
    assert!(again.is_some(), "no write worked after the storage node went on");
    let found = ["it-0", "it-1", "it-2"].map(|endpoint| count(&cluster, endpoint, -1));
    assert!(matches!(found, [0, 0, 0] | [1, 1, 1]), "{found:?}");
    assert_eq!(["it-0", "it-1", "it-2"].map(|endpoint| count(&cluster, endpoint, -2)), [1; 3]);
}

fn all_processes_die_at_once(manifest: &TestManifest) {
    let cluster = PlaygroundFixture::up(manifest, &[]);
    let endpoint = &cluster.write_endpoints()[0];
    create_table(&mut cluster.connect(endpoint));
    let loads = WriteLoad::start_on_all_writers(&cluster, 1);
    loads.iter().for_each(|load| load.wait_for_writes(200));
    let pids = cluster.pids();
    assert_eq!(pids.len(), 9);
    signal("KILL", &pids);
    cluster.wait_for("new processes", |state| {
        let pid = |one: &serde_json::Value| one["pid"].as_u64().map(|pid| pid.to_string());
        let all: Vec<_> = members(state, "instances").chain(members(state, "storage")).collect();
        all.iter().all(|one| one["state"] == "ready" && pid(one).is_some_and(|pid| !pids.contains(&pid)))
    });
    loads.iter().for_each(|load| load.wait_for_writes(20));
    for load in loads {
        let load_result = load.stop();
        load_result.print_summary("all killed");
        assert_no_lost_rows(&cluster, endpoint, &load_result);
    }
}

#[test]
fn acknowledged_rows_survive_full_crash_in_single_master_mode() {
    all_processes_die_at_once(&TestManifest::single_master());
}

#[test]
fn acknowledged_rows_survive_full_crash_in_multi_master_mode() {
    all_processes_die_at_once(&TestManifest::multi_master());
}

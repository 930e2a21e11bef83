//! Storage nodes that lose their disks permanently while applications write.

use std::time::{Duration, Instant};

use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, poll};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table};

/// Number of 100 kB rows, enough for a full copy to take many blocks while writes continue. The copy must not
/// depend on snapshots that the members discard in the meantime.
const LARGE_ROWS: usize = 400;
/// Readmission copies the whole volume, which is small in tests.
const READMISSION_TIMEOUT: Duration = Duration::from_secs(60);

/// Kills a storage node, deletes its data, restarts it, and waits until it votes again.
fn lose_disk(cluster: &PlaygroundFixture, name: &str) {
    cluster.playground(&["kill", name]);
    std::fs::remove_dir_all(cluster.storage_dir(name)).expect("its disk");
    let begin = Instant::now();
    cluster.playground(&["start", name]);
    let back = poll(READMISSION_TIMEOUT, || {
        let state = cluster.status();
        let found = crate::harness::members(&state, "storage")
            .any(|one| one["name"] == name && one["state"] == "ready");
        found.then_some(())
    });
    assert!(back.is_some(), "{name} was not readmitted");
    println!("{name}: readmitted after {:?}", begin.elapsed());
}

fn fill(cluster: &PlaygroundFixture, endpoint: &str) {
    let mut connection = cluster.connect(endpoint);
    connection
        .query_drop("CREATE TABLE large (id INT PRIMARY KEY, body LONGTEXT NOT NULL)")
        .expect("it is made");
    for first in (0..LARGE_ROWS).step_by(20) {
        let rows = (first..first + 20).map(|id| format!("({id}, REPEAT('{id:05}', 20000))"));
        let rows = rows.collect::<Vec<_>>().join(", ");
        connection.query_drop(format!("INSERT INTO large VALUES {rows}")).expect("they are written");
    }
}

/// Replaces two of six disks, one after the other. Then it kills two other nodes, so that every commit needs
/// both new disks.
fn check_loss_of_two_disks(manifest: &TestManifest) {
    let cluster = PlaygroundFixture::up(manifest, &[]);
    let endpoint = &cluster.write_endpoints()[0];
    create_table(&mut cluster.connect(endpoint));
    fill(&cluster, endpoint);
    let loads = WriteLoad::start_on_all_writers(&cluster, 1);
    loads.iter().for_each(|load| load.wait_for_writes(200));
    lose_disk(&cluster, "it-storage-1");
    loads.iter().for_each(|load| load.wait_for_writes(100));
    lose_disk(&cluster, "it-storage-5");
    loads.iter().for_each(|load| load.wait_for_writes(100));
    for name in ["it-storage-0", "it-storage-3"] {
        cluster.playground(&["kill", name]);
    }
    loads.iter().for_each(|load| load.wait_for_writes(200));
    for load in loads {
        let load_result = load.stop();
        load_result.assert_no_failures("disks lost");
        assert_no_lost_rows(&cluster, endpoint, &load_result);
    }
    let sums = "SELECT COUNT(*), CAST(SUM(LENGTH(body)) AS SIGNED) FROM large";
    let sums: Option<(usize, usize)> = cluster.connect(endpoint).query_first(sums).expect("it is read");
    assert_eq!(sums, Some((LARGE_ROWS, LARGE_ROWS * 100_000)));
}

#[test]
fn losing_two_disks_in_turn_loses_no_data_in_single_master_mode() {
    check_loss_of_two_disks(&TestManifest::single_master());
}

#[test]
fn losing_two_disks_in_turn_loses_no_data_in_multi_master_mode() {
    check_loss_of_two_disks(&TestManifest::multi_master());
}

//! Measures the cost of snapshots and clones for a cluster under write load. `bench/snapshots.sh` runs it and
//! tabulates the output.
//!
//! ```text
//! snapshots MANIFEST GIGABYTES ROUNDS
//! ```
//!
//! It writes GIGABYTES to every storage node and then keeps writing with several clients. Each output line is
//! one round: seconds to take a snapshot, seconds until a clone has answered a query, the clone's disk usage
//! as a percentage of its source's, and the longest write stall in milliseconds during these operations and
//! before them.

#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/harness.rs"]
mod harness;
#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/load.rs"]
mod load;

use std::collections::HashSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::{PlaygroundFixture, query_value, run, sleep};
use load::{LoadResult, WriteLoad, create_table};

const CLIENTS: u64 = 4;
const BASELINE_DURATION: Duration = Duration::from_secs(3);
/// Number of 1 kB rows inserted per statement.
const ROWS_PER_BATCH: u64 = 20_000;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [manifest, gigabytes, rounds] = &arguments[..] else { panic!("usage: see the head of this file") };
    let gigabytes: f64 = gigabytes.parse().expect("a number");
    let cluster = PlaygroundFixture::up_exclusive(&std::fs::read_to_string(manifest).expect("a manifest"));
    fill(&cluster, (gigabytes * 1e9) as u64);
    for round in 0..rounds.parse().expect("a number") {
        measure(&cluster, round);
    }
}

/// Returns the disk usage of the files whose inodes have not been counted yet.
fn disk_usage_bytes(dir: &Path, counted_inodes: &mut HashSet<u64>) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => disk_usage_bytes(&entry.path(), counted_inodes),
        Ok(found) if counted_inodes.insert(found.ino()) => found.blocks() * 512,
        // The file was just deleted, or is a hard link to a file that has been counted.
        Ok(_) | Err(_) => 0,
    };
    entries.map(size).sum()
}

fn fill(cluster: &PlaygroundFixture, bytes: u64) {
    let mut client = cluster.connect_with_long_timeout("cluster");
    run(&mut client, "CREATE TABLE filling (id INT AUTO_INCREMENT PRIMARY KEY, body VARBINARY(1024))");
    let row = "(RANDOM_BYTES(1000))";
    run(&mut client, &format!("INSERT INTO filling (body) VALUES {}", vec![row; 1_000].join(",")));
    let more = format!(
        "INSERT INTO filling (body) SELECT RANDOM_BYTES(1000) FROM filling a, (SELECT id FROM filling LIMIT {}) b \
         WHERE a.id <= 1000",
        ROWS_PER_BATCH / 1_000
    );
    let disk = cluster.storage_dir("shop-storage-0").join("rows");
    while disk_usage_bytes(&disk, &mut HashSet::new()) < bytes {
        run(&mut client, &more);
    }
}

fn measure(cluster: &PlaygroundFixture, round: u64) {
    if round == 0 {
        create_table(&mut cluster.connect("cluster"));
    }
    let address = || cluster.address("cluster");
    let loads: Vec<WriteLoad> =
        (0..CLIENTS).map(|client| WriteLoad::start(address(), round * CLIENTS + client)).collect();
    loads.iter().for_each(|load| load.wait_for_writes(1));
    let quiet = Instant::now();
    sleep(BASELINE_DURATION);
    let begin = Instant::now();
    cluster.playground(&["snapshot", "measured"]);
    let snapshot = begin.elapsed();
    let cloning = Instant::now();
    let clone = cluster.clone_with(&[]);
    assert!(query_value(&mut clone.connect("cluster"), "SELECT COUNT(*) FROM journal") > 0);
    let (cloned, end) = (cloning.elapsed(), Instant::now());
    let mut counted_inodes = HashSet::new();
    let (source, more) = (
        disk_usage_bytes(&cluster.data(), &mut counted_inodes),
        disk_usage_bytes(&clone.data(), &mut counted_inodes),
    );
    let mut longest = [Duration::ZERO; 2];
    for result in loads.into_iter().map(WriteLoad::stop) {
        assert_no_failures(&result);
        longest[0] = longest[0].max(result.longest_gap(begin..end));
        longest[1] = longest[1].max(result.longest_gap(quiet..begin));
    }
    drop(clone);
    cluster.playground(&["snapshots", "measured", "--delete"]);
    let [during, before] = longest.map(|gap| gap.as_secs_f64() * 1_000.0);
    let percent = 100.0 * more as f64 / source as f64;
    let (snapshot, cloned) = (snapshot.as_secs_f64(), cloned.as_secs_f64());
    println!("{snapshot:.2}\t{cloned:.2}\t{percent:.2}\t{during:.0}\t{before:.0}");
}

fn assert_no_failures(result: &LoadResult) {
    assert!(result.failures.is_empty(), "{:?}", result.failures);
}

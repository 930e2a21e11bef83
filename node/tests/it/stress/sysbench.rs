//! Runs sysbench's oltp_read_write, and checks that all instances have the same rows afterwards.

use std::process::Command;
use std::time::{Duration, Instant};

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, members, name_of, poll};
use crate::prerequisites::are_installed;

const TABLES: u32 = 4;
const THREADS: u32 = 8;
const SECONDS: u32 = 15;
const CACHE_BYTES: u64 = 8 << 20;
/// Memory limit for the cache, the binary, and what the allocator retains after four statements of half a
/// megabyte.
const RESIDENT_MAX: u64 = 384 << 20;

/// Runs sysbench against some of the cluster's ports.
struct Sysbench {
    arguments: Vec<String>,
}

impl Sysbench {
    fn new(cluster: &PlaygroundFixture, endpoints: &[String], rows: u32) -> Sysbench {
        let state = cluster.status();
        let port =
            |endpoint: &String| mysql::Opts::from(cluster.address(endpoint)).get_tcp_port().to_string();
        let ports: Vec<String> = endpoints.iter().map(port).collect();
        let text = |key: &str| state["credentials"][key].as_str().expect("it is text").to_owned();
        let arguments = vec![
            "oltp_read_write".to_owned(),
            "--mysql-host=127.0.0.1".to_owned(),
            format!("--mysql-port={}", ports.join(",")),
            format!("--mysql-user={}", text("user")),
            format!("--mysql-password={}", text("password")),
            format!("--mysql-db={}", text("database")),
            "--mysql-ignore-errors=1213,1205".to_owned(),
            // In multi-master mode AUTO_INCREMENT counts in steps, and sysbench expects ids without gaps.
            "--auto-inc=off".to_owned(),
            format!("--tables={TABLES}"),
            format!("--table-size={rows}"),
        ];
        Sysbench { arguments }
    }

    /// Runs a sysbench command that must succeed.
    fn run(&self, more: &[&str]) -> String {
        let output = Command::new("sysbench")
            .args(&self.arguments)
            .args(more)
            .output()
            .expect("sysbench is installed: make setup");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && !text.contains("FATAL"), "sysbench {more:?}: {text}{errors}");
        text
    }

    /// Runs the workload. Returns the numbers of transactions and of ignored errors (1213, 1205).
    fn load(&self, seconds: u32) -> (u64, u64) {
        let (threads, seconds) = (format!("--threads={THREADS}"), format!("--time={seconds}"));
        let output = self.run(&[&threads, &seconds, "run"]);
        let statistic = |name: &str| {
            let line =
                output.lines().find_map(|line| line.trim().strip_prefix(name)).expect("sysbench tells");
            let number = line.split_whitespace().next().expect("a number follows");
            number.parse().unwrap_or_else(|error| panic!("{line}: {error}"))
        };
        (statistic("transactions:"), statistic("ignored errors:"))
    }
}

type Checksum = Vec<(u64, u64, u64, u64, u64)>;

fn checksums(connection: &mut Conn) -> Checksum {
    let checksum = |table: u32| {
        let query =
            format!("SELECT COUNT(*), SUM(id), SUM(k), SUM(CRC32(c)), SUM(CRC32(pad)) FROM sbtest{table}");
        let found: Option<_> =
            connection.query_first(&query).unwrap_or_else(|error| panic!("{query}: {error}"));
        found.expect("an aggregate has a row")
    };
    (1..=TABLES).map(checksum).collect()
}

/// Asserts that all instances return the same rows. Replicas are given time to catch up.
fn assert_equal_everywhere(cluster: &PlaygroundFixture, first: &str) -> Checksum {
    let expected = checksums(&mut cluster.connect_with_long_timeout(first));
    for instance in members(&cluster.status(), "instances").map(name_of) {
        let mut connection = cluster.connect_with_long_timeout(&instance);
        let equal = poll(Duration::from_secs(20), || (checksums(&mut connection) == expected).then_some(()));
        assert!(equal.is_some(), "{instance} gives other rows than {first}");
    }
    expected
}

fn read_write(manifest: &TestManifest) {
    if !are_installed(&["sysbench"]) {
        return;
    }
    let cluster = PlaygroundFixture::up(manifest, &[]);
    let endpoints = cluster.write_endpoints();
    let sysbench = Sysbench::new(&cluster, &endpoints, 10_000);
    Sysbench::new(&cluster, &endpoints[..1], 10_000).run(&["prepare"]);
    let (transactions, refused) = sysbench.load(SECONDS);
    println!("{}: {transactions} transactions in {SECONDS} s, {refused} refused", manifest.mode);
    assert!(transactions > 100, "only {transactions} transactions");
    let rows = assert_equal_everywhere(&cluster, &endpoints[0]);
    // Each transaction deletes a row and inserts it again.
    assert!(rows.iter().all(|(count, ..)| *count == 10_000), "{rows:?}");
}

#[test]
fn oltp_read_write_in_single_master_mode() {
    read_write(&TestManifest::single_master());
}

#[test]
fn oltp_read_write_on_two_writers() {
    read_write(&TestManifest { instances: 2, ..TestManifest::multi_master() });
}

#[test]
fn oltp_read_write_on_three_writers() {
    read_write(&TestManifest::multi_master());
}

/// Runs sysbench on 40 MB of rows with an 8 MiB cache.
fn small_caches(manifest: &TestManifest) {
    if !are_installed(&["sysbench"]) {
        return;
    }
    const ROWS: u32 = 50_000;
    let cluster = PlaygroundFixture::up(manifest, &["--cache-bytes", &CACHE_BYTES.to_string()]);
    let endpoints = cluster.write_endpoints();
    let begin = Instant::now();
    Sysbench::new(&cluster, &endpoints[..1], ROWS).run(&["--threads=4", "prepare"]);
    println!("{}: prepared in {:?}", manifest.mode, begin.elapsed());
    let (transactions, refused) = Sysbench::new(&cluster, &endpoints, ROWS).load(10);
    println!("{}: {transactions} transactions in 10 s, {refused} refused", manifest.mode);
    let before = assert_equal_everywhere(&cluster, &endpoints[0]);
    assert!(before.iter().all(|(count, ..)| *count == u64::from(ROWS)), "{before:?}");
    let instances: Vec<String> = members(&cluster.status(), "instances").map(name_of).collect();
    for instance in &instances {
        let cached = cluster.cached_bytes(instance);
        let resident = cluster.process_status_value(instance, "VmRSS") * 1024;
        println!("{}: {instance} caches {cached} bytes, {resident} resident", manifest.mode);
        assert!(cached > 0.0 && cached <= CACHE_BYTES as f64, "{instance} caches {cached} bytes");
        assert!(resident < RESIDENT_MAX, "{instance} takes {resident} bytes of memory");
    }
    let restarted = &instances[instances.len() - 1];
    cluster.playground(&["kill", restarted]);
    cluster.playground(&["start", restarted]);
    cluster.wait_until_ready();
    assert_eq!(
        checksums(&mut cluster.connect_with_long_timeout(restarted)),
        before,
        "{restarted} with an empty cache"
    );
}

#[test]
fn small_caches_in_single_master_mode() {
    small_caches(&TestManifest { instances: 2, ..TestManifest::single_master() });
}

#[test]
fn small_caches_on_two_writers() {
    small_caches(&TestManifest { instances: 2, ..TestManifest::multi_master() });
}

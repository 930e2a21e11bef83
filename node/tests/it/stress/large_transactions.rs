//! Large transactions: imports, large values, and crashes during their commit.

use std::process::{Child, Command};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    PlaygroundFixture, TestManifest, members, name_of, query_value, retry_on_cpu_steal, rounds, run, signal,
    sleep,
};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table};

const MIB: usize = 1 << 20;
/// Number of 1 MiB rows in the transaction that a crash interrupts.
const VALUES: usize = 24;
/// Number of processes that only consume CPU: ten per core of the smallest supported host.
const CPU_HOGS: usize = 20;
/// Longest stall allowed for other clients while a large transaction commits, multiplied by five under CPU
/// contention. It is ten times the typical value, to allow for other load on the host.
const GAP_MAX: Duration = Duration::from_secs(2);

/// Other clients must write again within this time after a kill, whatever was left undecided. Most of it is
/// the dead writer's lease. It is three times the typical value, to allow for other load on the host.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(10);

/// Runs demanding statements: a row larger than an accept log segment followed by more rows, one transaction
/// with many small rows and two secondary indexes, and one large value.
fn import(cluster: &PlaygroundFixture, endpoint: &str) {
    let mut connection = cluster.connect_with_long_timeout(endpoint);
    run(&mut connection, "CREATE TABLE files (id INT AUTO_INCREMENT PRIMARY KEY, v LONGBLOB)");
    run(&mut connection, "INSERT INTO files (v) VALUES (REPEAT('x', 9000000))");
    for _ in 0..9 {
        run(&mut connection, "INSERT INTO files (v) VALUES (REPEAT('y', 1000000))");
    }
    run(
        &mut connection,
        "CREATE TABLE facts (id INT PRIMARY KEY, a INT, b INT, v CHAR(100), KEY (a), KEY (b))",
    );
    run(&mut connection, "BEGIN");
    for first in (0..70_000).step_by(1_000) {
        let rows: Vec<String> = (first..first + 1_000)
            .map(|id| format!("({id},{},{},'{id:080}')", id * 7 % 997, id % 97))
            .collect();
        run(&mut connection, &format!("INSERT INTO facts VALUES {}", rows.join(",")));
    }
    run(&mut connection, "COMMIT");
    run(&mut connection, "INSERT INTO files (v) VALUES (REPEAT('z', 14000000))");
}

/// Processes that consume all available CPU. Each has its own session, because Linux divides CPU time between
/// sessions first.
struct CpuHogs(Vec<Child>);

impl CpuHogs {
    fn start() -> CpuHogs {
        // The loops exit when this process does, however it ends.
        let burn = format!("while kill -0 {}; do :; done", std::process::id());
        let burner = |_| Command::new("setsid").args(["sh", "-c", &burn]).spawn().expect("Debian has setsid");
        CpuHogs((0..CPU_HOGS).map(burner).collect())
    }
}

impl Drop for CpuHogs {
    fn drop(&mut self) {
        for burner in &mut self.0 {
            burner.kill().and_then(|()| burner.wait()).expect("it is ours and runs");
        }
    }
}

fn check_import_does_not_block_writes(manifest: &TestManifest, endpoint: &str, other: &str, busy: bool) {
    let cluster = PlaygroundFixture::up_exclusive(&manifest.yaml());
    create_table(&mut cluster.connect(endpoint));
    let gap_max = GAP_MAX * if busy { 5 } else { 1 };
    // A client with a shorter timeout would hide the length of the stall.
    let load = WriteLoad::start_with_timeout(cluster.address(other), 1, 2 * gap_max);
    load.wait_for_writes(20);
    let burning = busy.then(CpuHogs::start);
    let began = Instant::now();
    import(&cluster, endpoint);
    let took = began.elapsed();
    drop(burning);
    load.wait_for_writes(20);
    let load_result = load.stop();
    load_result.assert_no_failures(&format!("beside an import of {took:?}, busy {busy}"));
    assert!(load_result.longest_gap(..) < gap_max, "others waited too long");
    assert_no_lost_rows(&cluster, endpoint, &load_result);
    // A replica must read the rows from storage, because the feed only gave it their key ranges.
    let mut connection = cluster.connect_with_long_timeout(&cluster.replica_or(other));
    run(&mut connection, "SET SESSION aurora_replica_read_consistency = 'GLOBAL'");
    assert_eq!(
        query_value(&mut connection, "SELECT COUNT(*) FROM facts FORCE INDEX (a) WHERE a >= 0"),
        70_000
    );
    assert_eq!(query_value(&mut connection, "SELECT SUM(LENGTH(v)) FROM files"), 32_000_000);
}

#[test]
fn single_master_import_does_not_block_other_writes() {
    retry_on_cpu_steal(|| {
        check_import_does_not_block_writes(&TestManifest::single_master(), "cluster", "cluster", false)
    });
}

#[test]
fn multi_master_import_does_not_block_other_writes() {
    retry_on_cpu_steal(|| {
        check_import_does_not_block_writes(&TestManifest::multi_master(), "it-0", "it-1", false)
    });
}

#[test]
fn single_master_import_succeeds_under_cpu_contention() {
    retry_on_cpu_steal(|| {
        check_import_does_not_block_writes(&TestManifest::single_master(), "cluster", "cluster", true)
    });
}

#[test]
fn multi_master_import_succeeds_under_cpu_contention() {
    retry_on_cpu_steal(|| {
        check_import_does_not_block_writes(&TestManifest::multi_master(), "it-0", "it-1", true)
    });
}

/// Commits one large transaction. Returns the duration of the COMMIT, or its error.
fn commit(mut connection: Conn, round: usize, ready: &mpsc::Sender<()>) -> mysql::Result<Duration> {
    connection.query_drop("BEGIN")?;
    for row in 0..VALUES {
        connection.query_drop(format!("INSERT INTO big VALUES ({round}, {row}, REPEAT('{row}', {MIB}))"))?;
    }
    ready.send(()).expect("the test is waiting for this signal");
    let began = Instant::now();
    connection.query_drop("COMMIT")?;
    Ok(began.elapsed())
}

/// Kills processes at a different point of each commit. The transaction must be atomic, any response must
/// match its outcome, and the cluster must keep accepting writes.
fn check_crash_during_large_commit(select_victims: fn(&PlaygroundFixture) -> Vec<String>) {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let mut connection = cluster.connect("cluster");
    create_table(&mut connection);
    run(&mut connection, "CREATE TABLE big (round INT, row_no INT, v LONGTEXT, PRIMARY KEY (round, row_no))");
    let (ready, waiting) = mpsc::channel();
    let usual = commit(cluster.connect_with_long_timeout("cluster"), 0, &ready)
        .expect("the commit succeeds without a fault");
    waiting.recv().expect("it was sent");
    let rounds = rounds(3, 20);
    let load = WriteLoad::start(cluster.address("cluster"), 1);
    load.wait_for_writes(20);
    let (mut committed, mut worst) = (0, Duration::ZERO);
    for round in 1..=rounds {
        let (client, ready) = (cluster.connect_with_long_timeout("cluster"), ready.clone());
        let committing = std::thread::spawn(move || commit(client, round, &ready));
        waiting.recv().expect("it gets that far");
        let victims = select_victims(&cluster);
        // There is no signal for the middle of a commit, so estimate it.
        sleep(usual.mul_f64((round as f64 - 0.5) / rounds as f64));
        let killed = Instant::now();
        signal("KILL", &victims);
        load.wait_for_writes(1);
        worst = worst.max(killed.elapsed());
        let answer = committing.join().expect("the client does not panic");
        cluster.wait_until_ready();
        let rows = query_value(
            &mut cluster.connect("cluster"),
            &format!("SELECT COUNT(*) FROM big WHERE round = {round}"),
        );
        let all = i64::try_from(VALUES).expect("few");
        assert!(rows == 0 && answer.is_err() || rows == all, "{rows} of {all} rows after {answer:?}");
        committed += usize::from(rows == all);
    }
    let load_result = load.stop();
    println!(
        "killed during {rounds} commits of {usual:?}: {committed} committed, other writes resumed within {worst:?}"
    );
    assert!(worst < RECOVERY_TIME_MAX, "others waited for {worst:?}");
    assert_no_lost_rows(&cluster, "cluster", &load_result);
}

fn pid(cluster: &PlaygroundFixture, kind: &str, is: impl Fn(&serde_json::Value) -> bool) -> Vec<String> {
    let state = cluster.status();
    let found = members(&state, kind).find(|one| is(one)).expect("there is one");
    vec![found["pid"].as_u64().expect("it runs").to_string()]
}

#[test]
fn large_commit_is_atomic_after_writer_crash() {
    check_crash_during_large_commit(|cluster| {
        let writer = cluster.writer();
        pid(cluster, "instances", |one| name_of(one) == writer)
    });
}

#[test]
fn large_commit_survives_storage_node_crash() {
    check_crash_during_large_commit(|cluster| pid(cluster, "storage", |_| true));
}

#[test]
fn large_commit_is_atomic_after_cluster_crash() {
    check_crash_during_large_commit(PlaygroundFixture::pids);
}
